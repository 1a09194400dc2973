//! Tests a key-value store on raft-rs, a state machine that its user drives with ticks and messages.

#[path = "../map/mod.rs"]
mod map;
mod storage;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use raft::eraftpb::{ConfChange, ConfChangeType, Message};
use raft::{Config, RawNode, StateRole};
use rashomon::prelude::*;
use storage::{Disk, StateMachine};

rashomon::virtual_std!();

#[test]
fn is_linearizable() {
    Test::<Store>::new().simulated().seeds(1..=100).run();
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
            for message in storage::handle_ready(raft, machine) {
                let to = Node(message.to as u16);
                self.network.send(to, move |peer| peer.receive(message));
            }
        }
        result
    }

    fn receive(&self, message: Message) -> raft::Result<()> {
        self.step(|raft, _| raft.step(message))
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

    async fn start(setup: Setup) -> Result<Self, StartError> {
        // A node that joins learns of itself from the log, or from a snapshot.
        let founders = setup.initial_members().map(|node| node.0.into());
        let disk = Disk::open(setup.disk("raft"), founders);
        let machine = StateMachine::recover(&disk, setup.seed());
        let config = Config {
            applied: machine.applied,
            election_tick: 10,
            check_quorum: true,
            pre_vote: true,
            ..Config::new(setup.node.0.into())
        };
        let raft = RawNode::new(&config, disk, &slog::Logger::root(slog::Discard, slog::o!()))?;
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
