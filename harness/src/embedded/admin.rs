//! Passes membership changes, leader transfers and a store's own actions to [`Embedded::admin`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use rashomon_nemesis::Node;
use rashomon_nemesis::internal::language::nodes::Cluster;
use tokio::task::AbortHandle;
use tracing::Level;

use super::nodes::{NodeTask, Nodes, Target};
use super::{Embedded, lock};
use crate::client::{ADMIN_TIMEOUT, ClusterHandle};
use crate::system::cluster_state::Membership;
use crate::system::membership::{Member, Reply, Task};
use crate::system::{BoxFuture, Leader, Unsuitable};

pub(super) const ADD: &str = "add";
pub(super) const REMOVE: &str = "remove";
pub(super) const TRANSFER: &str = "transfer";
/// The target of the log lines about actions.
const LOG_TARGET: &str = "rashomon::admin";

/// Returns the actions of `E` that have no fixed meaning.
pub(super) fn own_actions<E: Embedded>() -> Vec<String> {
    let own = E::ADMIN_ACTIONS.iter().filter(|action| ![ADD, REMOVE, TRANSFER].contains(action));
    own.map(ToString::to_string).collect()
}

/// Checks that a schedule can use each action of `E`.
pub(super) fn check_actions<E: Embedded>() -> Result<(), Unsuitable> {
    let has = |action| E::ADMIN_ACTIONS.contains(&action);
    let is_name = |action: &str| {
        action.starts_with(|first: char| first.is_ascii_lowercase())
            && action.chars().all(|letter| matches!(letter, 'a'..='z' | '0'..='9' | '-'))
    };
    let mistake = match E::ADMIN_ACTIONS.iter().find(|action| !is_name(action)) {
        Some(action) => format!("rename `{action}`, with lower-case letters, digits and hyphens"),
        None if has(ADD) != has(REMOVE) => "list `add` and `remove` together".into(),
        None if has(TRANSFER) && !E::HAS_LEADER => "remove `transfer`, which needs a leader".into(),
        None => return Ok(()),
    };
    Err(Unsuitable(format!("`ADMIN_ACTIONS` of {}: {mistake}", E::NAME)))
}

/// A call of [`Embedded::admin`], which is cancelled when this is dropped.
pub(super) struct Call(NodeTask<Result<(), String>>);

impl Call {
    /// Starts `action` for `subject` on the node `at`.
    pub(super) fn start<E: Embedded>(at: Target<E>, action: &str, subject: Node) -> Self {
        let action = action.to_owned();
        let log = at.context.machine.log.clone();
        Call(at.spawn(async move |node| {
            let result = node.admin(&action, subject).await.map_err(|error| error.to_string());
            if log.is_enabled(LOG_TARGET, Level::INFO) {
                let outcome = result.as_ref().err().map_or("done", String::as_str);
                log.write(Level::INFO, format_args!("{LOG_TARGET}: {action} {subject}: {outcome}"));
            }
            result
        }))
    }

    pub(super) async fn result(mut self) -> Result<(), String> {
        self.0.join().await.unwrap_or_else(|| Err("the node was killed, or panicked".into()))
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.0.abort_handle().abort();
    }
}

/// The latest change of one node's membership.
#[derive(Default)]
struct Change {
    is_removal: bool,
    calls: Vec<AbortHandle>,
}

impl Change {
    /// Cancels the calls for the opposite change, which could otherwise undo this one later.
    fn set_removal(&mut self, is_removal: bool) {
        if std::mem::replace(&mut self.is_removal, is_removal) != is_removal {
            self.calls.drain(..).for_each(|call| call.abort());
        }
    }
}

/// Changes the members and the leader of a cluster.
pub(super) struct Operator<E> {
    handle: ClusterHandle,
    nodes: Arc<Nodes<E>>,
    changes: Mutex<BTreeMap<Node, Change>>,
    /// The nodes that certainly vote: they have joined, and no removal has been sent for them since.
    voters: Arc<Mutex<BTreeSet<Node>>>,
}

impl<E: Embedded> Operator<E> {
    pub(super) fn new(handle: ClusterHandle, nodes: Arc<Nodes<E>>) -> Self {
        let voters = handle.members.current().iter().map(|endpoint| endpoint.node).collect();
        Operator { handle, nodes, changes: Mutex::default(), voters: Arc::new(Mutex::new(voters)) }
    }

    /// Returns the current leader, if there is one.
    pub(super) async fn leader(&self) -> Option<Leader> {
        let leader = self.handle.leader(&BTreeSet::new()).await?;
        // Clients need the leader, even if the outcome of its `add` is unknown.
        self.handle.members.mark_joined(leader.node);
        Some(leader)
    }

    /// Returns the members that respond. Nodes do not report their views, so each gets the operator's.
    pub(super) async fn members(&self) -> Vec<Member> {
        self.leader().await;
        let statuses = self.handle.statuses(&BTreeSet::new()).await;
        let voters: Vec<Node> = lock(&self.voters).iter().copied().collect();
        let responses = statuses.into_iter().filter_map(|(node, status)| Some((node, status?)));
        let members = responses.map(|(node, status)| Member {
            node,
            leads: E::HAS_LEADER.then_some(status.leads),
            term: status.term,
            voters: voters.clone(),
            learners: Vec::new(),
            damaged: false,
        });
        members.collect()
    }

    /// Asks the node `at` to perform `task`.
    pub(super) fn request(&self, at: Node, task: Task) -> BoxFuture<'static, Reply> {
        let Some(at) = self.nodes.target(at) else {
            return Box::pin(async { Reply::Elsewhere(None) });
        };
        let (action, subject) = match task {
            Task::Add(node) => (ADD, node),
            Task::Remove(node) | Task::Retire(node) => (REMOVE, node),
            Task::Transfer(node) => (TRANSFER, node),
        };
        if action == REMOVE && !self.release_voter(subject) {
            return Box::pin(async { Reply::Elsewhere(None) });
        }
        let mut changes = lock(&self.changes);
        let change = changes.entry(subject).or_default();
        // Requests are retried independently, so one may outlast the decision to remove its node.
        if change.is_removal && action != REMOVE {
            return Box::pin(async { Reply::Impossible });
        }
        change.set_removal(action == REMOVE);
        let call = Call::start(at, action, subject);
        change.calls.push(call.0.abort_handle());
        let members = self.handle.members.clone();
        let voters = self.voters.clone();
        Box::pin(async move {
            if tokio::time::timeout(ADMIN_TIMEOUT, call.result()).await != Ok(Ok(())) {
                return Reply::Unknown;
            }
            if action == ADD {
                members.mark_joined(subject);
                lock(&voters).insert(subject);
            }
            Reply::Done
        })
    }

    /// Stops counting `node` as a voter. Returns `false` instead if too few would remain.
    fn release_voter(&self, node: Node) -> bool {
        let mut voters = lock(&self.voters);
        let is_needed = voters.contains(&node) && voters.len() <= Cluster::MIN_MEMBERS;
        if !is_needed {
            voters.remove(&node);
        }
        !is_needed
    }

    /// Notes the end of a removal.
    pub(super) fn note(&self, outcome: Membership) {
        match outcome {
            Membership::Left(node) | Membership::Retired(node) => {
                self.handle.members.remove_node(node);
            }
            Membership::Stays(node) => {
                lock(&self.changes).entry(node).or_default().set_removal(false);
            }
        }
    }
}
