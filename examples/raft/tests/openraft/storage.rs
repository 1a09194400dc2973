//! The log and the state machine. The latest snapshot survives crashes, and the log as far as it is synced.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex};

use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft::{
    Config, EntryPayload, LogState, RaftLogReader, RaftSnapshotBuilder, SnapshotPolicy,
};
use rashomon::prelude::{AppliedLog, Attempt, BufferedDisk, Operation};

use crate::sessions::{Command, Data};

openraft::declare_raft_types!(pub Types: D = Command, R = Attempt, NodeId = u16);

/// Returns settings with frequent snapshots, so that a node that falls behind installs one.
pub fn config() -> Config {
    let snapshot_policy = SnapshotPolicy::LogsSinceLast(50);
    Config { snapshot_policy, max_in_snapshot_log_to_keep: 10, ..Config::default() }
}

#[derive(Clone, Default)]
pub struct LogData {
    vote: Option<VoteOf<Types>>,
    entries: BTreeMap<u64, EntryOf<Types>>,
    last_purged: Option<LogIdOf<Types>>,
}

#[derive(Clone)]
pub struct Log(pub BufferedDisk<LogData>);

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Debug>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        Ok(self.0.read(|log| log.entries.range(range).map(|(_, entry)| entry.clone()).collect()))
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.0.read(|log| log.vote))
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        Ok(self.0.read(|log| {
            let last = log.entries.values().next_back().map(|entry| entry.log_id);
            LogState { last_purged_log_id: log.last_purged, last_log_id: last.or(log.last_purged) }
        }))
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        let vote = Some(*vote);
        self.0.write(move |log| log.vote = vote);
        self.0.sync().await;
        Ok(())
    }

    async fn append<I: IntoIterator<Item = EntryOf<Types>>>(
        &mut self,
        entries: I,
        flushed: IOFlushed<Types>,
    ) -> io::Result<()> {
        let indexed: Vec<_> =
            entries.into_iter().map(|entry| (entry.log_id.index, entry)).collect();
        self.0.write(move |log| log.entries.extend(indexed));
        // Raft goes on meanwhile, and counts the entries as stored only after the callback.
        let sync = self.0.sync();
        tokio::spawn(async move {
            sync.await;
            flushed.io_completed(Ok(()));
        });
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.0.write(move |log| log.entries.split_off(&last.map_or(0, |last| last.index + 1)));
        self.0.sync().await;
        Ok(())
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        self.0.write(move |log| {
            log.entries = log.entries.split_off(&(last.index + 1));
            log.last_purged = Some(last);
        });
        self.0.sync().await;
        Ok(())
    }
}

/// The data after applying the entries that `meta` describes.
#[derive(Clone, Default)]
pub struct State {
    meta: SnapshotMetaOf<Types>,
    data: Data,
}

impl State {
    fn into_snapshot(self) -> SnapshotOf<Types, Data> {
        SnapshotOf::<Types, Data> { meta: self.meta, snapshot: self.data }
    }
}

#[derive(Clone)]
pub struct StateMachine {
    current: Arc<Mutex<State>>,
    snapshot: Arc<Mutex<Option<State>>>,
    applied: AppliedLog,
}

impl StateMachine {
    pub fn recover(snapshot: Arc<Mutex<Option<State>>>, applied: AppliedLog) -> Self {
        let current = snapshot.lock().unwrap().clone().unwrap_or_default();
        StateMachine { current: Arc::new(Mutex::new(current)), snapshot, applied }
    }

    pub fn applied(&self) -> Option<u64> {
        self.current.lock().unwrap().meta.last_log_id.map(|id| id.index)
    }

    pub fn read(&self, operation: &Operation) -> Attempt {
        self.current.lock().unwrap().data.map.apply(operation)
    }
}

impl RaftSnapshotBuilder<Types> for StateMachine {
    type SnapshotData = Data;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Data>> {
        let state = self.current.lock().unwrap().clone();
        *self.snapshot.lock().unwrap() = Some(state.clone());
        Ok(state.into_snapshot())
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = Data;
    type SnapshotBuilder = Self;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let meta = self.current.lock().unwrap().meta.clone();
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin,
    {
        while let Some((entry, responder)) = entries.next().await.transpose()? {
            let mut state = self.current.lock().unwrap();
            state.meta.last_log_id = Some(entry.log_id);
            let text = entry.to_string();
            let mut outcome = Attempt::Refused("not an operation".into());
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(command) => outcome = state.data.apply(&command),
                EntryPayload::Membership(members) => {
                    state.meta.last_membership =
                        StoredMembershipOf::<Types>::new(Some(entry.log_id), members);
                }
            }
            self.applied.record(entry.log_id.index, (text, &state.data.map));
            if let Some(responder) = responder {
                responder.send(outcome);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Types>,
        data: Data,
    ) -> io::Result<()> {
        let state = State { meta: meta.clone(), data };
        *self.snapshot.lock().unwrap() = Some(state.clone());
        *self.current.lock().unwrap() = state;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Data>>> {
        Ok(self.snapshot.lock().unwrap().clone().map(State::into_snapshot))
    }
}
