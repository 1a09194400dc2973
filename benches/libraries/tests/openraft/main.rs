//! Registers on openraft 0.10.0-alpha.18. The latest snapshot survives crashes, and the log as far
//! as it is synced.

#[path = "../../../../examples/raft/tests/map/mod.rs"]
mod map;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io::Cursor;
use std::ops::RangeBounds;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard};

use futures_util::{Stream, StreamExt};
use map::Map;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, v2::RaftNetworkV2};
use openraft::raft::*;
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias;
use openraft::{
    BasicNode, ChangeMembers, Config, EntryPayload, LogState, RaftLogReader, RaftSnapshotBuilder,
    SnapshotPolicy,
};
use rashomon::prelude::*;
use tokio::task::JoinHandle;

rashomon::virtual_std!();

#[test]
fn is_linearizable() {
    Test::<Store>::new().simulated().seeds(1..=1_000).run();
}

/// Returns whether the variable `STORE_OPTIONS` names `option`: `save-commit` or `lease-reads`. Both are
/// choices that openraft leaves to its users.
fn has_option(option: &str) -> bool {
    static OPTIONS: LazyLock<String> =
        LazyLock::new(|| std::env::var("STORE_OPTIONS").unwrap_or_default());
    OPTIONS.split(',').any(|named| named == option)
}

openraft::declare_raft_types!(pub Types: D = Operation, R = Attempt);

type Bytes = Cursor<Vec<u8>>;
type Cluster = Raft<Types, Machine>;
type Entry = alias::EntryOf<Types>;
type LogId = alias::LogIdOf<Types>;
type Members = alias::StoredMembershipOf<Types>;
type Meta = alias::SnapshotMetaOf<Types>;
type Snapshot = alias::SnapshotOf<Types>;
type Stored<T> = std::io::Result<T>;
type Vote = alias::VoteOf<Types>;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

struct Store {
    raft: Cluster,
    machine: Machine,
}

impl Embedded for Store {
    const NAME: &str = "openraft";
    const SURVIVES_MINORITY: bool = true;
    const ADMIN_ACTIONS: &[&str] = &["add", "remove", "transfer", "snapshot"];

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let id = u64::from(setup.node.0);
        let config = Config {
            snapshot_policy: SnapshotPolicy::LogsSinceLast(50),
            max_in_snapshot_log_to_keep: 10,
            ..Config::default()
        };
        let saved: Arc<Mutex<Option<Image>>> = setup.disk("snapshot");
        let image = lock(&saved).clone().unwrap_or_default();
        let machine =
            Machine { live: Arc::new(Mutex::new(image)), saved, applied: setup.applied_log() };
        let log = Log { data: setup.buffered_disk("log"), flush: None };
        let wire = Wire { network: setup.network(), to: id };
        let raft = Raft::new(id, Arc::new(config), wire, log, machine.clone()).await?;
        if id == 1 && !raft.is_initialized().await? {
            let members = setup.initial_members().map(|node| (node.0.into(), BasicNode::default()));
            raft.initialize(members.collect::<BTreeMap<_, _>>()).await?;
        }
        Ok(Store { raft, machine })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        if self.leads().is_none() {
            let leader = self.raft.current_leader().await.map(|id| Node(id as u16));
            return Attempt::Elsewhere { leader, why: "not the leader".into() };
        }
        if operation.is_read() {
            let policy = if has_option("lease-reads") {
                ReadPolicy::LeaseRead
            } else {
                ReadPolicy::ReadIndex
            };
            return match self.raft.ensure_linearizable(policy).await {
                Ok(_) => lock(&self.machine.live).map.apply(operation),
                Err(error) => Attempt::Unsure(error.to_string()),
            };
        }
        match self.raft.client_write(operation.clone()).await {
            Ok(response) => response.data,
            Err(error) => Attempt::Unsure(error.to_string()),
        }
    }

    fn leads(&self) -> Option<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.state.is_leader().then_some(metrics.current_term)
    }

    fn applied(&self) -> Option<u64> {
        lock(&self.machine.live).meta.last_log_id.map(|id| id.index)
    }

    async fn admin(&self, action: &str, node: Node) -> Result<(), StartError> {
        let raft = &self.raft;
        let id = u64::from(node.0);
        match action {
            "add" => {
                raft.add_learner(id, BasicNode::default(), true).await?;
                raft.change_membership(ChangeMembers::AddVoterIds([id].into()), false).await?;
            }
            "remove" => {
                raft.change_membership(ChangeMembers::RemoveVoters([id].into()), false).await?;
                // The node may have been only a learner.
                raft.change_membership(ChangeMembers::RemoveNodes([id].into()), false).await?;
            }
            "transfer" => raft.trigger().transfer_leader(id).await?,
            "snapshot" => raft.trigger().snapshot().await?,
            _ => unreachable!("it is not in `ADMIN_ACTIONS`"),
        }
        Ok(())
    }
}

struct Wire {
    network: Network<Store>,
    to: u64,
}

impl RaftNetworkFactory<Types> for Wire {
    type Network = Wire;

    async fn new_client(&mut self, to: u64, _: &BasicNode) -> Wire {
        Wire { network: self.network.clone(), to }
    }
}

type Rpc<T> = Result<T, RPCError<Types>>;

impl Wire {
    async fn ask<T, E, F>(
        &self,
        kind: &'static str,
        handle: impl FnOnce(Arc<Store>) -> F + Send + 'static,
    ) -> Result<T, Unreachable<Types>>
    where
        T: Send + 'static,
        E: std::error::Error + Send + 'static,
        F: Future<Output = Result<T, E>> + Send + 'static,
    {
        match self.network.kind(kind).call(Node(self.to as u16), handle).await {
            Ok(answer) => answer.map_err(|error| Unreachable::new(&error)),
            Err(error) => Err(Unreachable::new(&error)),
        }
    }
}

impl RaftNetworkV2<Types> for Wire {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Rpc<AppendEntriesResponse<Types>> {
        Ok(self
            .ask("append", move |peer| async move { peer.raft.append_entries(rpc).await })
            .await?)
    }

    async fn vote(&mut self, rpc: VoteRequest<Types>, _: RPCOption) -> Rpc<VoteResponse<Types>> {
        Ok(self.ask("vote", move |peer| async move { peer.raft.vote(rpc).await }).await?)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        _: impl Future<Output = ReplicationClosed>,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        Ok(self
            .ask("snapshot", move |peer| async move {
                peer.raft.install_full_snapshot(vote, snapshot).await
            })
            .await?)
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Rpc<()> {
        Ok(self
            .ask("transfer", move |peer| async move { peer.raft.handle_transfer_leader(rpc).await })
            .await?)
    }
}

#[derive(Clone, Default)]
struct LogData {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    entries: BTreeMap<u64, Entry>,
}

impl LogData {
    fn end(&self) -> Option<LogId> {
        self.entries.last_key_value().map(|(_, entry)| entry.log_id).or(self.purged)
    }
}

struct Log {
    data: BufferedDisk<LogData>,
    /// The task that completes the latest append. Openraft requires writes to complete in order.
    flush: Option<JoinHandle<()>>,
}

impl Log {
    /// Makes a change at once. The result waits until it is durable and earlier appends are complete.
    fn change<F>(&mut self, change: F) -> impl Future<Output = Stored<()>> + Send + use<F>
    where
        F: FnOnce(&mut LogData) + Clone + Send + 'static,
    {
        self.data.write(change);
        let (sync, earlier) = (self.data.sync(), self.flush.take());
        async move {
            sync.await;
            if let Some(earlier) = earlier {
                earlier.await?;
            }
            Ok(())
        }
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Debug + Send>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry>> {
        Ok(self.data.read(|data| data.entries.range(range).map(|(_, it)| it.clone()).collect()))
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote>> {
        Ok(self.data.read(|data| data.vote))
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        Ok(self
            .data
            .read(|data| LogState { last_purged_log_id: data.purged, last_log_id: data.end() }))
    }

    async fn get_log_reader(&mut self) -> Log {
        Log { data: self.data.clone(), flush: None }
    }

    async fn save_vote(&mut self, vote: &Vote) -> Stored<()> {
        let vote = Some(*vote);
        self.change(move |data| data.vote = vote).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Stored<()> {
        if has_option("save-commit") {
            self.change(move |data| data.committed = committed).await?;
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId>> {
        Ok(self.data.read(|data| data.committed))
    }

    async fn append<I: IntoIterator<Item = Entry> + Send>(
        &mut self,
        entries: I,
        done: IOFlushed<Types>,
    ) -> Stored<()> {
        let indexed: Vec<_> = entries.into_iter().map(|it| (it.log_id.index, it)).collect();
        let durable = self.change(move |data| data.entries.extend(indexed));
        // Raft goes on meanwhile, and counts the entries as stored only after the callback.
        self.flush = Some(tokio::spawn(async move { done.io_completed(durable.await) }));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Stored<()> {
        let last = last.map(|it| it.index);
        self.change(move |data| data.entries.retain(|index, _| Some(*index) <= last)).await
    }

    async fn purge(&mut self, last: LogId) -> Stored<()> {
        let purge = move |data: &mut LogData| {
            data.entries.retain(|index, _| *index > last.index);
            data.purged = Some(last);
        };
        self.change(purge).await
    }
}

#[derive(Clone, Default)]
struct Image {
    meta: Meta,
    map: Map,
}

impl Image {
    fn encoded(&self) -> Snapshot {
        let bytes = Cursor::new(serde_json::to_vec(&self.map.0).unwrap());
        Snapshot { meta: self.meta.clone(), snapshot: bytes }
    }
}

#[derive(Clone)]
struct Machine {
    live: Arc<Mutex<Image>>,
    saved: Arc<Mutex<Option<Image>>>,
    applied: AppliedLog,
}

impl Machine {
    fn apply_one(&self, entry: Entry) -> Attempt {
        let mut image = lock(&self.live);
        image.meta.last_log_id = Some(entry.log_id);
        let text = entry.to_string();
        let mut outcome = Attempt::Unsure("not an operation".into());
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Normal(operation) => outcome = image.map.apply(&operation),
            EntryPayload::Membership(it) => {
                image.meta.last_membership = Members::new(Some(entry.log_id), it)
            }
        }
        self.applied.record(entry.log_id.index, (text, &image.map));
        outcome
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    async fn build_snapshot(&mut self) -> Stored<Snapshot> {
        let mut image = lock(&self.live).clone();
        image.meta.snapshot_id = format!("{:?}", image.meta.last_log_id);
        Ok(lock(&self.saved).insert(image).encoded())
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Machine;

    async fn applied_state(&mut self) -> Stored<(Option<LogId>, Members)> {
        let image = lock(&self.live);
        Ok((image.meta.last_log_id, image.meta.last_membership.clone()))
    }

    async fn apply<S: Stream<Item = Stored<EntryResponder<Types>>> + Unpin + Send>(
        &mut self,
        mut entries: S,
    ) -> Stored<()> {
        while let Some(next) = entries.next().await {
            let (entry, client) = next?;
            let outcome = self.apply_one(entry);
            if let Some(client) = client {
                client.send(outcome);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Machine {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Bytes> {
        Ok(Default::default())
    }

    async fn install_snapshot(&mut self, meta: &Meta, bytes: Bytes) -> Stored<()> {
        let image = Image {
            meta: meta.clone(),
            map: Map(serde_json::from_slice(bytes.get_ref()).unwrap()),
        };
        *lock(&self.saved) = Some(image.clone());
        *lock(&self.live) = image;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot>> {
        Ok(lock(&self.saved).as_ref().map(Image::encoded))
    }
}
