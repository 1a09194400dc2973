//! Tests a key-value store on openraft, whose transport is a trait with requests and responses.

#[path = "../map/mod.rs"]
mod map;
mod sessions;
mod storage;

use std::{collections::BTreeMap, sync::Arc};

use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, v2::RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse};
use openraft::raft::{TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{BasicNode, ChangeMembers, Raft, ReadPolicy};
use rashomon::prelude::*;
use sessions::{Command, Data};
use storage::{Log, StateMachine, Types};

rashomon::virtual_std!();

#[test]
fn is_linearizable() {
    Test::<Store>::new().simulated().run();
}

struct Store {
    raft: Raft<Types, StateMachine>,
    state: StateMachine,
}

impl Embedded for Store {
    const NAME: &str = "openraft";
    const SURVIVES_MINORITY: bool = true;
    const ADMIN_ACTIONS: &[&str] = &["add", "remove", "transfer", "snapshot"];
    const RETRIES_SAFE: bool = true;

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let log = Log(setup.buffered_disk("log"));
        let state = StateMachine::recover(setup.disk("snapshot"), setup.applied_log());
        let link = Link { network: setup.network(), to: setup.node };
        let config = Arc::new(storage::config());
        let raft = Raft::new(setup.node.0, config, link, log, state.clone()).await?;
        if setup.node == Node(1) && !raft.is_initialized().await? {
            let members = setup.initial_members().map(|node| (node.0, BasicNode::default()));
            raft.initialize(members.collect::<BTreeMap<_, _>>()).await?;
        }
        Ok(Store { raft, state })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        if !self.raft.is_leader() {
            let leader = self.raft.current_leader().await.map(Node);
            return Attempt::Elsewhere { leader, why: "not the leader".into() };
        }
        let result = if operation.is_read() {
            let confirmed = self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await;
            confirmed.map(|_| self.state.read(operation)).map_err(|error| error.to_string())
        } else {
            let written = self.raft.client_write(Command::of(operation)).await;
            written.map(|response| response.data).map_err(|error| error.to_string())
        };
        result.unwrap_or_else(Attempt::Unsure)
    }

    fn leads(&self) -> Option<u64> {
        self.raft.as_leader().ok().map(|leader| leader.leader_id().term)
    }

    fn applied(&self) -> Option<u64> {
        self.state.applied()
    }

    async fn admin(&self, action: &str, node: Node) -> Result<(), StartError> {
        let raft = &self.raft;
        match action {
            "add" => {
                raft.add_learner(node.0, BasicNode::default(), true).await?;
                raft.change_membership(ChangeMembers::AddVoterIds([node.0].into()), false).await?;
            }
            "remove" => {
                raft.change_membership(ChangeMembers::RemoveVoters([node.0].into()), false).await?;
                // The node may have been only a learner.
                raft.change_membership(ChangeMembers::RemoveNodes([node.0].into()), false).await?;
            }
            "transfer" => raft.trigger().transfer_leader(node.0).await?,
            "snapshot" => raft.trigger().snapshot().await?,
            _ => unreachable!("it is not in `ADMIN_ACTIONS`"),
        }
        Ok(())
    }
}

type Rpc<T> = Result<T, RPCError<Types>>;

struct Link {
    network: Network<Store>,
    to: Node,
}

impl RaftNetworkFactory<Types> for Link {
    type Network = Link;

    async fn new_client(&mut self, target: u16, _: &BasicNode) -> Link {
        Link { network: self.network.clone(), to: Node(target) }
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Data;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Rpc<AppendResult<Types>> {
        let append = async |peer: Arc<Store>| peer.raft.append_entries(request).await;
        Ok(flatten(self.network.kind("append").call(self.to, append).await)?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        let vote = async |peer: Arc<Store>| peer.raft.vote(request).await;
        Ok(flatten(self.network.kind("vote").call(self.to, vote).await)?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Data>,
        _: impl Future<Output = ReplicationClosed>,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let install =
            async move |peer: Arc<Store>| peer.raft.install_full_snapshot(vote, snapshot).await;
        Ok(flatten(self.network.kind("snapshot").call(self.to, install).await)?)
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Rpc<TransferLeaderResponse<Types>> {
        let transfer = async |peer: Arc<Store>| peer.raft.handle_transfer_leader(request).await;
        Ok(flatten(self.network.kind("transfer").call(self.to, transfer).await)?)
    }
}

/// Treats an error of the network or of the peer as an unreachable peer.
fn flatten<T>(
    response: std::io::Result<Result<T, impl std::error::Error + 'static>>,
) -> Result<T, Unreachable<Types>> {
    response.map_err(|error| Unreachable::new(&error))?.map_err(|error| Unreachable::new(&error))
}
