//! Tests the reasons that a cluster gives for not recovering, and its judgement of survivors.

use std::collections::BTreeSet;
use std::sync::Arc;

use rashomon_nemesis::Node;

use super::*;
use crate::client::connection::Connection;
use crate::client::retrying::SessionUse;
use crate::client::{ClusterHandle, DatabaseApi, Endpoint, Endpoints, SharedMembership};
use crate::results::recovery::Recovery;
use crate::system::{BoxFuture, SystemError};

/// A cluster with one character per node: `L` leads, `f` follows, `b` is behind, `e` has no leader,
/// `m` has lost its data and `.` refuses connections.
struct Scripted {
    design: &'static str,
    nodes: &'static str,
}

impl DatabaseApi for Scripted {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        let status = match self.nodes.as_bytes()[usize::from(endpoint.node.0) - 1] {
            b'.' => Err(std::io::Error::from(std::io::ErrorKind::ConnectionRefused).into()),
            b'e' => Err(NotServing::because("it knows of no leader")),
            b'm' => Err(NotServing::DataMissing("stream")),
            state => {
                Ok(NodeStatus { leads: state == b'L', term: 1, index: (state != b'b').into() })
            }
        };
        Box::pin(async { status })
    }

    fn connect(&self, _: Endpoint, _: &Endpoints) -> Result<Box<dyn Connection>, SystemError> {
        Err(SystemError::Missing("no connections".into()))
    }

    fn has_leader(&self) -> bool {
        self.design.starts_with("leader")
    }

    fn has_log_position(&self, _: &NodeStatus) -> bool {
        self.design != "leader without a log"
    }

    fn serves_only_when_current(&self) -> bool {
        self.design == "synchronous"
    }
}

fn cluster(design: &'static str, nodes: &'static str) -> (ClusterHandle, BTreeSet<Node>) {
    let all: BTreeSet<Node> = Node::first(nodes.len() as u16).collect();
    let endpoints = all.iter().map(|&node| Endpoint { node, address: ([127, 0, 0, 1], 0).into() });
    let handle = ClusterHandle {
        api: Arc::new(Scripted { design, nodes }),
        members: SharedMembership::new(endpoints.collect(), BTreeSet::new()),
        leader_claims: Default::default(),
        timeout: Duration::ZERO,
        final_read_timeout: Duration::ZERO,
        workload: Default::default(),
        sticky: false,
        rotates_home: false,
        session_use: SessionUse::Unused,
        has_unique_values: false,
    };
    (handle, all)
}

#[tokio::test]
async fn a_failed_recovery_has_the_node_s_reason_and_missing_data_comes_first() {
    for (nodes, reason, name) in [
        ("L.f", "n2 does not answer: connection refused", "node-unavailable"),
        ("Lfe", "n3 does not serve: it knows of no leader", "node-unavailable"),
        (".em", "n3 no longer has the stream", "data-missing"),
        ("mmm", "n1 no longer has the stream", "data-missing"),
        ("Lfm", "n3 no longer has the stream, but n1 still has it", "replica-lost"),
        (".mf", "n2 no longer has the stream, but n3 still has it", "replica-lost"),
    ] {
        let (handle, all) = cluster("leader", nodes);
        let unsettled = handle.settled(&all, &BTreeSet::new()).await.unwrap_err();
        assert_eq!(unsettled.why, reason);
        let finding = Recovery::failed(unsettled).finding().unwrap();
        assert_eq!(finding.name.as_deref(), Some(name));
    }
}

#[tokio::test]
async fn survivors_have_all_writes_only_if_the_store_s_design_says_so() {
    for (design, nodes, have_all_writes, may_catch_up) in [
        ("leader", ".Lf", true, true),
        ("leader", ".Lb", false, true),
        ("leader", ".ff", false, true),
        ("leader", ".Le", false, true),
        ("leader", "..L", false, false),
        ("leader", "..Lf", false, false),
        ("leader", ".ee", false, true),
        ("leader without a log", ".Lf", false, false),
        ("synchronous", ".f.", true, true),
        ("synchronous", ".fb", false, true),
        ("synchronous", ".e.", false, true),
        ("synchronous", "...", false, false),
        ("eventual", ".ff", false, false),
    ] {
        let (handle, all) = cluster(design, nodes);
        let with = |states: &str| -> BTreeSet<Node> {
            let nodes = all.iter().zip(nodes.chars());
            nodes.filter(|(_, state)| states.contains(*state)).map(|(node, _)| *node).collect()
        };
        let expected = crate::system::cluster_state::Survivors {
            serving: with("Lfb"),
            have_all_writes,
            may_catch_up,
        };
        assert_eq!(handle.survivors(&all, &with(".")).await, expected, "{design} {nodes}");
    }
}
