//! Tests a key-value store on raft-rs, a state machine that its user drives with ticks and messages.

#[path = "../map/mod.rs"]
mod map;
mod storage;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use protobuf::ProtobufEnum;
use raft::eraftpb::{ConfChange, ConfChangeType, Message, MessageType};
use raft::{Config, RawNode, StateRole};
use rashomon::prelude::*;
use slog::Drain;
use storage::{Disk, StateMachine};

rashomon::virtual_std!();

#[test]
fn is_linearizable() {
    // This passes the library's log lines from `slog` on to the nodes' logs.
    let _ = tracing_log::LogTracer::init();
    Test::<Store>::new().simulated().run();
}

#[derive(Clone)]
struct Store {
    state: Arc<Mutex<(RawNode<Disk>, StateMachine)>>,
    network: Network<Store>,
}

impl Store {
    /// Calls `change`, and then does the work that Raft asks for.
    fn step<T>(&self, change: impl FnOnce(&mut RawNode<Disk>, &mut StateMachine) -> T) -> T {
        let (raft, machine) = &mut *self.state.lock().unwrap();
        let result = change(raft, machine);
        while raft.has_ready() {
            self.handle_ready(raft, machine);
        }
        result
    }

    fn handle_ready(&self, raft: &mut RawNode<Disk>, machine: &mut StateMachine) {
        let mut ready = raft.ready();
        self.send(ready.take_messages());
        let (number, promises) = (ready.number(), ready.take_persisted_messages());
        storage::handle_ready(raft, machine, ready);
        // A vote or an acknowledgement must wait for the disk.
        let (store, sync) = (self.clone(), raft.store().sync());
        tokio::spawn(async move {
            sync.await;
            store.send(promises);
            store.step(|raft, machine| storage::handle_synced(raft, machine, number));
        });
    }

    fn send(&self, messages: Vec<Message>) {
        for message in messages {
            let network = self.network.kind(message.msg_type.descriptor().name());
            network.send(Node(message.to as u16), move |peer| peer.receive(message));
        }
    }

    fn receive(&self, mut message: Message) -> raft::Result<()> {
        self.step(|raft, machine| {
            // A campaign reads the entries that Raft has not seen applied, and a snapshot has replaced them.
            let is_syncing_snapshot = machine.applied > raft.raft.raft_log.applied;
            if message.msg_type == MessageType::MsgTimeoutNow && is_syncing_snapshot {
                return Ok(());
            }
            // Without this, the cluster can get stuck; see docs/findings/raft-rs-stale-pre-vote.md.
            if message.msg_type == MessageType::MsgRequestPreVoteResponse && message.reject {
                message.term = message.term.max(raft.raft.term);
            }
            raft.step(message)
        })
    }

    async fn change_members(
        &self,
        change_type: ConfChangeType,
        node: Node,
    ) -> Result<(), StartError> {
        let change = ConfChange { change_type, node_id: node.0.into(), ..ConfChange::default() };
        self.step(|raft, machine| machine.propose(|id| raft.propose_conf_change(id, change)))
            .await?;
        // A node uses the new members only once it learns of the commit, which the next entry ensures.
        self.step(|raft, machine| machine.propose(|id| raft.propose(id, Vec::new()))).await?;
        Ok(())
    }
}

impl Embedded for Store {
    const NAME: &str = "raft-rs";
    const SURVIVES_MINORITY: bool = true;
    const ADMIN_ACTIONS: &[&str] = &["add", "remove", "transfer", "snapshot"];
    const ALLOWS_REORDERING: bool = true;

    async fn start(setup: Setup) -> Result<Self, StartError> {
        // A node that joins learns of itself from the log, or from a snapshot.
        let founders = setup.initial_members().map(|node| node.0.into());
        let disk = Disk::open(setup.buffered_disk("raft"), founders);
        let machine = StateMachine::recover(&disk, setup.seed(), setup.applied_log());
        let config = Config {
            applied: machine.applied,
            election_tick: 10,
            check_quorum: true,
            pre_vote: true,
            ..Config::new(setup.node.0.into())
        };
        let logger = slog::Logger::root(slog_stdlog::StdLog.fuse(), slog::o!());
        let raft = RawNode::new(&config, disk, &logger)?;
        let state = Arc::new(Mutex::new((raft, machine)));
        let store = Store { state, network: setup.network() };
        let ticked = store.clone();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(Duration::from_millis(20)).await;
                ticked.step(|raft, _| storage::tick(raft));
            }
        });
        Ok(store)
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        if self.leads().is_none() {
            return Attempt::Elsewhere { leader: None, why: "not the leader".into() };
        }
        let outcome = self.step(|raft, machine| machine.submit(raft, operation));
        outcome.await.unwrap_or(Attempt::Unsure("dropped".into()))
    }

    fn leads(&self) -> Option<u64> {
        let raft = &self.state.lock().unwrap().0.raft;
        (raft.state == StateRole::Leader).then_some(raft.term)
    }

    fn applied(&self) -> Option<u64> {
        Some(self.state.lock().unwrap().1.applied)
    }

    async fn admin(&self, action: &str, node: Node) -> Result<(), StartError> {
        match action {
            "add" => self.change_members(ConfChangeType::AddNode, node).await?,
            "remove" => self.change_members(ConfChangeType::RemoveNode, node).await?,
            "transfer" => self.step(|raft, _| raft.transfer_leader(node.0.into())),
            "snapshot" => self.step(|raft, machine| raft.store().compact(machine)),
            _ => unreachable!("it is not in `ADMIN_ACTIONS`"),
        }
        Ok(())
    }
}
