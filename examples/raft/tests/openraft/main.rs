//! Tests a key-value store on openraft, whose transport is a trait with requests and responses.

#[path = "../map/mod.rs"]
mod map;
mod storage;

use std::{collections::BTreeMap, sync::Arc};

use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, v2::RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse};
use openraft::raft::{VoteRequest, VoteResponse};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{BasicNode, Raft, ReadPolicy};
use rashomon::prelude::*;
use storage::{Log, Map, StateMachine, Types};

rashomon::virtual_std!();

#[test]
fn is_linearizable() {
    Test::<Store>::new().simulated().seeds(1..=100).run();
}

struct Store {
    raft: Raft<Types, StateMachine>,
    state: StateMachine,
}

impl Embedded for Store {
    const NAME: &str = "openraft";
    const SURVIVES_MINORITY: bool = true;

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let log = Log(setup.disk("log"));
        let state = StateMachine::recover(setup.disk("snapshot"));
        let link = Link { network: setup.network(), to: setup.node };
        let config = Arc::new(storage::config());
        let raft = Raft::new(setup.node.0, config, link, log, state.clone()).await?;
        if setup.node == Node(1) && !raft.is_initialized().await? {
            let members = setup.nodes().map(|node| (node.0, BasicNode::default()));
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
            let written = self.raft.client_write(operation.clone()).await;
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
    type SnapshotData = Map;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Rpc<AppendResult<Types>> {
        let append = async |peer: Arc<Store>| peer.raft.append_entries(request).await;
        Ok(flatten(self.network.call(self.to, append).await)?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        Ok(flatten(self.network.call(self.to, async |peer| peer.raft.vote(request).await).await)?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Map>,
        _: impl Future<Output = ReplicationClosed>,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let install =
            async move |peer: Arc<Store>| peer.raft.install_full_snapshot(vote, snapshot).await;
        Ok(flatten(self.network.call(self.to, install).await)?)
    }
}

/// Treats an error of the network or of the peer as an unreachable peer.
fn flatten<T>(
    response: std::io::Result<Result<T, impl std::error::Error + 'static>>,
) -> Result<T, Unreachable<Types>> {
    response.map_err(|error| Unreachable::new(&error))?.map_err(|error| Unreachable::new(&error))
}
