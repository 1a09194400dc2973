//! The client side of a store whose requests go to one node at a time: connections, status queries and
//! retries. Databases, store files and embedded stores share it.
#![expect(missing_debug_implementations, reason = "the handles hold trait objects")]

pub mod connection;
mod leader_claims;
mod quorum;
#[cfg(target_os = "linux")]
pub mod race;
mod retrying;
pub mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::{Mutex, RwLock};
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::history::mismatch::ANOTHER_VALUE;
use rashomon_nemesis::Node;
use tokio::time::Instant;

use crate::events::final_readers::FINAL_READERS;
use crate::operation::error_code::ErrorCode;
use crate::plan::Plan;
use crate::results::obstacle::Obstacle;
use crate::retry::Attempt;
use crate::system::cluster_state::Survivors;
use crate::system::command_environment::CommandEnvironment;
use crate::system::{BoxFuture, Client, Leader, SystemError, Unsettled};
use crate::workload::Generator;
use crate::workload::name::WorkloadName;
use connection::Connection;
use leader_claims::LeaderClaims;
use retrying::{RetryingClient, SessionUse};
use status::{NotServing, StatusResult};

/// Timeout of an administrative action.
pub(crate) const ADMIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the error for an administrative action that does not exist.
pub fn unknown_action(action: &str) -> String {
    format!("unknown action `{action}`")
}

/// Returns the outcome of a compare-and-set that the store has served and refused, perhaps only
/// because of contention.
pub fn unchecked_refusal() -> Attempt {
    Attempt::Refused(ANOTHER_VALUE.into())
}

/// Returns the outcome of a request that got no response. If the request may have taken effect, the
/// outcome is indeterminate. Otherwise the client may retry at another node.
pub fn outcome_without_response(may_have_taken_effect: bool, why: String) -> Attempt {
    match may_have_taken_effect {
        true => Attempt::Unsure(why),
        false => Attempt::Elsewhere { leader: None, why },
    }
}

/// A node and the address at which it serves clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The node.
    pub node: Node,
    /// The address for its clients.
    pub address: SocketAddr,
}

/// The endpoints of all nodes of a cluster, ordered by node number.
pub type Endpoints = Arc<[Endpoint]>;

/// The target node of a custom fault, which is a fault that a store file defines.
#[derive(Clone, Debug)]
pub struct Target {
    /// The node at which the fault is aimed.
    pub endpoint: Endpoint,
    /// All nodes of the cluster.
    pub endpoints: Endpoints,
    /// The node's process id, or `None` if Rashomon did not start the node.
    pub pid: Option<u32>,
}

/// The current membership of a cluster. It is shared with the clients, so that they see nodes join
/// and leave.
#[derive(Clone, Debug)]
pub struct SharedMembership(Arc<RwLock<MemberList>>);

#[derive(Debug)]
struct MemberList {
    endpoints: Endpoints,
    /// Nodes that clients must not contact: nodes whose role is not to serve clients, and nodes
    /// that are still joining. A joining node might serve data that no other node has.
    hidden: BTreeSet<Node>,
    /// The number of clients that each node has been given as their home.
    clients: BTreeMap<Node, usize>,
}

impl SharedMembership {
    fn new(endpoints: Endpoints, hidden: BTreeSet<Node>) -> Self {
        let clients = BTreeMap::new();
        SharedMembership(Arc::new(RwLock::new(MemberList { endpoints, hidden, clients })))
    }

    /// Returns all nodes that were started and have not left the cluster.
    pub fn current(&self) -> Endpoints {
        self.0.read().endpoints.clone()
    }

    /// Returns the nodes that clients may contact.
    fn client_endpoints(&self) -> Endpoints {
        let MemberList { endpoints, hidden, .. } = &*self.0.read();
        if hidden.is_empty() {
            return endpoints.clone();
        }
        endpoints.iter().filter(|endpoint| !hidden.contains(&endpoint.node)).copied().collect()
    }

    /// Counts a client of `home`.
    fn add_client(&self, home: Node) {
        self.update_list(|list| *list.clients.entry(home).or_default() += 1);
    }

    /// Returns the one of `endpoints` that has the fewest clients, and counts a new client there.
    fn choose_home(&self, endpoints: &Endpoints) -> Option<Node> {
        let nodes = endpoints.iter().map(|endpoint| endpoint.node);
        let home = nodes.min_by_key(|node| self.0.read().clients.get(node).copied())?;
        self.add_client(home);
        Some(home)
    }

    /// Adds a node that is joining. Clients do not contact it until [`Self::mark_joined`] is called.
    pub fn add_joining(&self, endpoint: Endpoint) {
        self.update_list(|list| {
            list.endpoints = with_endpoint(&list.endpoints, endpoint);
            list.hidden.insert(endpoint.node);
        });
    }

    /// Marks `node` as a full member, which clients may contact.
    pub fn mark_joined(&self, node: Node) {
        self.update_list(|list| _ = list.hidden.remove(&node));
    }

    /// Takes `node` off the list, so that clients no longer contact it.
    pub fn remove_node(&self, node: Node) {
        self.update_list(|list| list.endpoints = without_node(&list.endpoints, node).collect());
    }

    fn update_list(&self, change: impl FnOnce(&mut MemberList)) {
        change(&mut self.0.write());
    }
}

/// Returns `endpoints` with `endpoint` added, ordered by node number.
fn with_endpoint(endpoints: &Endpoints, endpoint: Endpoint) -> Endpoints {
    let mut all: Vec<Endpoint> = without_node(endpoints, endpoint.node).chain([endpoint]).collect();
    sort::by(&mut all, |endpoint| endpoint.node);
    all.into()
}

fn without_node(endpoints: &Endpoints, node: Node) -> impl Iterator<Item = Endpoint> {
    endpoints.iter().filter(move |endpoint| endpoint.node != node).copied()
}

/// Returns the endpoint of `node`, or of the next node if `node` has left the cluster.
fn endpoint_or_next(endpoints: &Endpoints, node: Node) -> Endpoint {
    endpoints.iter().find(|endpoint| endpoint.node >= node).copied().unwrap_or(endpoints[0])
}

/// Returns the highest node number.
fn highest_node_number(endpoints: &Endpoints) -> u16 {
    endpoints.last().map_or(1, |endpoint| endpoint.node.0)
}

/// The status that a node reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// Whether the node considers itself the leader.
    pub leads: bool,
    /// The node's current term.
    pub term: u64,
    /// The node's position in the replicated log. Nodes with the same data report the same index.
    pub index: u64,
}

/// The database-specific part of querying nodes and connecting clients. It is used as a trait object,
/// so that the code that all databases share is compiled once.
pub trait DatabaseApi: Send + Sync + 'static {
    /// Queries a node's status. Fails with the reason if the node does not serve, or does not
    /// respond promptly.
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult>;

    /// Like [`Self::status`], but called after the workload has ended, so it may use slower
    /// requests to get an exact status.
    fn final_status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        self.status(endpoint)
    }

    /// Creates a client's connection. `home` is the node to which the client sends its first
    /// request.
    ///
    /// # Errors
    /// When the connection cannot be created.
    fn connect(
        &self,
        home: Endpoint,
        endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError>;

    /// Performs an administrative action, such as a compaction, at the node `at`. Returns a
    /// description of the result, or the reason for the failure. The caller applies the timeout.
    fn admin<'a>(
        &'a self,
        action: &'a str,
        _at: Endpoint,
        _endpoints: &'a Endpoints,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(async { Err(unknown_action(action)) })
    }

    /// Injects a custom fault, or heals it if `is_active` is false.
    fn custom_fault<'a>(
        &'a self,
        name: &'a str,
        _target: Target,
        _is_active: bool,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move { Err(format!("unknown fault `{name}`")) })
    }

    /// Heals the custom faults that are still active.
    fn heal_custom_faults(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Returns the operation generator for the test plan's workload, if that is a custom workload
    /// defined by the store.
    fn generator(&self, _plan: &Plan) -> Option<Box<dyn Generator>> {
        None
    }

    /// Adds what the user's commands need beyond the nodes' addresses.
    fn adjust_command_environment(&self, _environment: &mut CommandEnvironment) {}

    /// Whether clients talk to `node`.
    fn serves_clients(&self, _node: Node) -> bool {
        true
    }

    /// Returns the names of n1, n2 and so on, or nothing if they have no other names.
    fn node_names(&self) -> Vec<String> {
        Vec::new()
    }

    /// Whether `node` is spared and serves no clients, so that it does not count towards a majority.
    fn is_auxiliary(&self, _node: Node) -> bool {
        false
    }

    /// Whether `node` replicates the leader's log, so that its term and log index can be compared
    /// with those of the other nodes.
    fn is_replica(&self, _node: Node) -> bool {
        true
    }

    /// Whether the caller decides which node receives a request. If false, the connection picks a
    /// node itself, and may report which node responded.
    fn caller_selects_node(&self) -> bool {
        true
    }

    /// Whether the database has a leader.
    fn has_leader(&self) -> bool {
        true
    }

    /// Whether only a node that a majority follows can lead, so that a majority's answers identify
    /// the leader.
    fn leads_by_majority(&self) -> bool {
        false
    }

    /// Returns the interval at which the admin action `race` runs beside the workload, if it does.
    fn race_interval(&self) -> Option<Duration> {
        None
    }

    /// Whether the index in `status` is a real log position, and not a placeholder.
    fn has_log_position(&self, _status: &NodeStatus) -> bool {
        true
    }

    /// Whether a node reports a status only while it has every write that the cluster has
    /// acknowledged, as in a synchronous multi-primary cluster.
    fn serves_only_when_current(&self) -> bool {
        false
    }

    /// Whether a retried write takes effect at most once.
    fn retries_safe(&self) -> bool {
        false
    }

    /// Whether a final read (a read of one node after all faults are healed) must not be retried at
    /// another node after an error. This is needed if [`Self::status`] only checks that the port is
    /// open, because then only the final read can detect a node that does not serve requests.
    fn final_reads_stay_on_one_node(&self) -> bool {
        false
    }
}

/// The status of each node of a cluster; `None` for a node that did not respond.
pub type NodeStatuses = BTreeMap<Node, Option<NodeStatus>>;

/// The purpose of a query for the status of all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StatusQuery {
    /// Waits for the [`DatabaseApi::status`] of every node.
    Current,
    /// Like `Current`, but waits only briefly for the rest once a majority has answered.
    Leader,
    /// Waits for the [`DatabaseApi::final_status`] of every node.
    Final,
}

/// A handle for querying the nodes of a running cluster and creating its clients.
#[derive(Clone)]
pub struct ClusterHandle {
    /// The database's protocol.
    pub api: Arc<dyn DatabaseApi>,
    /// The current members, which the clients share.
    pub members: SharedMembership,
    leader_claims: Arc<Mutex<LeaderClaims>>,
    timeout: Duration,
    final_read_timeout: Duration,
    workload: WorkloadName,
    /// Whether each client contacts only the node that it is assigned to, so that both are on the
    /// same side of every partition.
    sticky: bool,
    /// Whether each client is assigned to the next node after every operation.
    rotates_home: bool,
    session_use: SessionUse,
    /// Whether no value is written to a key twice, so that a new version means another value.
    has_unique_values: bool,
}

impl ClusterHandle {
    /// Creates a handle for the nodes at `endpoints`, with the timeouts and workload of `plan`.
    pub fn new(api: Arc<dyn DatabaseApi>, endpoints: Endpoints, plan: &Plan) -> Self {
        let timeout = Duration::from_millis(plan.operation_timeout_ms);
        let internal =
            endpoints.iter().map(|it| it.node).filter(|it| !api.serves_clients(*it)).collect();
        let (members, workload) = (SharedMembership::new(endpoints, internal), plan.workload);
        ClusterHandle {
            api,
            members,
            leader_claims: Arc::default(),
            timeout,
            final_read_timeout: plan.final_read_timeout(),
            workload,
            sticky: plan.client_links,
            rotates_home: plan.roam,
            session_use: SessionUse::of(plan),
            has_unique_values: plan.has_unique_values(),
        }
    }

    /// Returns the nodes that do not serve clients, according to their role in the cluster.
    pub fn internal_nodes(&self) -> BTreeSet<Node> {
        self.members
            .current()
            .iter()
            .map(|it| it.node)
            .filter(|it| !self.api.serves_clients(*it))
            .collect()
    }

    /// Returns the addresses and variables with which the user's commands reach the cluster.
    pub fn command_environment(&self) -> CommandEnvironment {
        let addresses =
            self.members.client_endpoints().iter().map(|it| it.address.to_string()).collect();
        let mut environment = CommandEnvironment { addresses, ..CommandEnvironment::default() };
        self.api.adjust_command_environment(&mut environment);
        environment
    }

    /// Injects or heals a custom fault at `node`, whose process has the id `pid`.
    pub fn custom_fault(
        &self,
        name: &str,
        (node, pid): (Node, Option<u32>),
        is_active: bool,
    ) -> BoxFuture<'static, Result<(), String>> {
        let (api, endpoints, name) = (self.api.clone(), self.members.current(), name.to_owned());
        Box::pin(async move {
            match endpoints.iter().find(|endpoint| endpoint.node == node).copied() {
                Some(endpoint) => {
                    api.custom_fault(&name, Target { endpoint, endpoints, pid }, is_active).await
                }
                None if is_active => Err(format!("{node} is not a member")),
                // The node has left the cluster, so the fault is healed only when the test run
                // ends.
                None => Ok(()),
            }
        })
    }

    /// Queries the status of all nodes concurrently. Nodes in `unresponsive` are not queried, and
    /// map to `None`.
    pub async fn statuses(&self, unresponsive: &BTreeSet<Node>) -> NodeStatuses {
        without_reasons(&self.query_statuses(StatusQuery::Current, unresponsive).await)
    }

    async fn query_statuses(
        &self,
        query: StatusQuery,
        unresponsive: &BTreeSet<Node>,
    ) -> BTreeMap<Node, StatusResult> {
        let began = Instant::now();
        let endpoints = self.members.current();
        let queries = endpoints.iter().copied().map(|endpoint| {
            let (api, is_unresponsive) = (self.api.clone(), unresponsive.contains(&endpoint.node));
            let task = async move {
                match query {
                    _ if is_unresponsive => Err(NotServing::silent("it is down or paused")),
                    StatusQuery::Current | StatusQuery::Leader => api.status(endpoint).await,
                    StatusQuery::Final => api.final_status(endpoint).await,
                }
            };
            let answer = tokio::spawn(task);
            async move { (endpoint.node, answer.await.unwrap_or_else(|error| Err(error.into()))) }
        });
        let (mut queries, mut statuses) = (FuturesUnordered::from_iter(queries), BTreeMap::new());
        loop {
            let grace = if query != StatusQuery::Leader || 2 * statuses.len() <= endpoints.len() {
                Duration::MAX
            } else if self.api.leads_by_majority()
                && quorum::shows_leader(&statuses, endpoints.len())
            {
                quorum::GRACE_PERIOD
            } else {
                quorum::SLOW_NODE_PERIOD.max(began.elapsed())
            };
            let next = tokio::time::timeout(grace, queries.next()).await.ok();
            let Some((node, status)) = next.flatten() else { break };
            statuses.insert(node, status);
        }
        for endpoint in endpoints.iter() {
            statuses
                .entry(endpoint.node)
                .or_insert_with(|| Err(NotServing::silent(ErrorCode::Timeout.as_str())));
        }
        statuses
    }

    /// Performs an administrative action at `node`, within [`ADMIN_TIMEOUT`].
    pub fn admin(&self, action: &str, node: Node) -> BoxFuture<'static, Result<String, String>> {
        let (api, endpoints, action) =
            (self.api.clone(), self.members.current(), action.to_owned());
        Box::pin(async move {
            let at = endpoints.iter().find(|endpoint| endpoint.node == node);
            let at = at.ok_or_else(|| format!("{node} is not a member"))?;
            let result =
                tokio::time::timeout(ADMIN_TIMEOUT, api.admin(&action, *at, &endpoints)).await;
            result.map_err(|_| format!("no response within {ADMIN_TIMEOUT:?}"))?
        })
    }

    /// Returns the current leader, if there is one.
    pub async fn leader(&self, unresponsive: &BTreeSet<Node>) -> Option<Leader> {
        if !self.api.has_leader() {
            return None;
        }
        let sent_at = Instant::now();
        let statuses = self.query_statuses(StatusQuery::Leader, unresponsive).await;
        let statuses = without_reasons(&statuses);
        let mut claims = self.leader_claims.lock();
        claims.observe(&statuses, sent_at.into_std())
    }

    /// Whether all nodes respond and, if the database needs a leader, one is elected.
    pub async fn is_serving(&self) -> bool {
        let statuses = self.statuses(&BTreeSet::new()).await;
        statuses.values().all(Option::is_some) && !self.lacks_leader(&statuses)
    }

    /// Checks that all of `nodes` respond and have applied the same log entries.
    pub async fn settled(
        &self,
        nodes: &BTreeSet<Node>,
        unresponsive: &BTreeSet<Node>,
    ) -> Result<(), Unsettled> {
        self.check_agreement(nodes, &self.query_statuses(StatusQuery::Final, unresponsive).await)
    }

    /// Returns which of `nodes` serve, and whether they must have every acknowledged write. They
    /// must if they report the same log position and are a majority with a leader, because the
    /// leader's log then replaces that of any node that returns. `unresponsive` nodes are not
    /// expected to return.
    pub async fn survivors(
        &self,
        nodes: &BTreeSet<Node>,
        unresponsive: &BTreeSet<Node>,
    ) -> Survivors {
        let results = self.query_statuses(StatusQuery::Final, unresponsive).await;
        let serves = |node: &Node| results.get(node).is_some_and(Result::is_ok);
        let serving: BTreeSet<Node> = nodes.iter().copied().filter(serves).collect();
        let (replicas, others): (BTreeSet<Node>, BTreeSet<Node>) =
            results.keys().partition(|node| self.api.is_replica(**node));
        let may_have_log = serving.is_empty()
            || results.values().flatten().any(|status| self.api.has_log_position(status));
        let is_enough = |nodes: &BTreeSet<Node>| match self.api.serves_only_when_current() {
            true => !nodes.is_empty(),
            // A node outside the replicated log may hold data of its own.
            false => {
                self.api.has_leader()
                    && may_have_log
                    && 2 * (&replicas & nodes).len() > replicas.len()
                    && others.is_subset(nodes)
            }
        };
        Survivors {
            have_all_writes: is_enough(&serving)
                && self.check_agreement(&serving, &results).is_ok(),
            may_catch_up: is_enough(&(nodes - unresponsive)),
            serving,
        }
    }

    fn check_agreement(
        &self,
        nodes: &BTreeSet<Node>,
        results: &BTreeMap<Node, StatusResult>,
    ) -> Result<(), Unsettled> {
        let mut statuses = without_reasons(results);
        // The leader may be a node whose membership is in doubt, and which is not among `nodes`.
        let lacks_leader = self.lacks_leader(&statuses);
        statuses.retain(|node, _| nodes.contains(node));
        let state = recovery_fingerprint(&statuses);
        let disagreement =
            |why: String| Err(Unsettled { kind: Obstacle::Disagreement, why, state });
        statuses.retain(|node, _| self.api.is_replica(*node));
        let mut replicas =
            statuses.iter().filter_map(|(node, status)| status.map(|status| (node, status)));
        let failures = nodes.iter().filter_map(|it| Some((it, results.get(it)?.as_ref().err()?)));
        if let Some((node, why)) = failures.min_by_key(|(_, why)| !why.is_data_missing()) {
            let kept_by = replicas.next().map(|(other, _)| *other);
            let (kind, elsewhere) = match kept_by {
                _ if !why.is_data_missing() => (Obstacle::Unavailable, String::new()),
                Some(other) => (Obstacle::ReplicaLost, format!(", but {other} still has it")),
                None => (Obstacle::DataLost, String::new()),
            };
            return Err(Unsettled { kind, why: format!("{node} {why}{elsewhere}"), state });
        }
        let Some((first, reference)) = replicas.next() else { return Ok(()) };
        match replicas
            .find(|(_, status)| (status.term, status.index) != (reference.term, reference.index))
        {
            Some((node, other)) => disagreement(match reference.term == other.term {
                true => format!(
                    "{first} and {node} have not applied the same entries (log positions {} and {})",
                    reference.index, other.index
                ),
                false => format!(
                    "{first} and {node} are in different terms ({} and {})",
                    reference.term, other.term
                ),
            }),
            None if lacks_leader => Err(Unsettled {
                kind: Obstacle::NoLeader,
                why: "no node is the leader".into(),
                state,
            }),
            None => Ok(()),
        }
    }

    fn lacks_leader(&self, statuses: &NodeStatuses) -> bool {
        self.api.has_leader() && !statuses.values().flatten().any(|status| status.leads)
    }

    /// Creates a client. `number` selects the node that the client contacts first, so that clients
    /// are spread over the cluster.
    pub fn client(&self, number: u16, process: u64) -> Result<Box<dyn Client>, SystemError> {
        let endpoints = self.members.client_endpoints();
        // A client that performs final reads is tied to one node, and its `number` is the
        // zero-based index of that node.
        let home = match process < FINAL_READERS && !self.internal_nodes().is_empty() {
            true => endpoints[usize::from(number) % endpoints.len()],
            false => {
                endpoint_or_next(&endpoints, Node(number % highest_node_number(&endpoints) + 1))
            }
        };
        let mut connection = self.api.connect(home, &endpoints)?;
        connection.set_client_number(process);
        let is_final_reader = process >= FINAL_READERS;
        let timeout = if is_final_reader { self.final_read_timeout } else { self.timeout };
        let handle = ClusterHandle { timeout, ..self.clone() };
        let client = RetryingClient::new(handle, connection, home.node, is_final_reader);
        Ok(Box::new(client.starting_races(number == 0 && !is_final_reader)))
    }
}

fn without_reasons(results: &BTreeMap<Node, StatusResult>) -> NodeStatuses {
    results.iter().map(|(node, result)| (*node, result.as_ref().ok().copied())).collect()
}

/// Returns a fingerprint of the cluster's recovery progress, which changes when a node responds
/// again or the slowest node's log advances. Entries that the leader writes in the background do
/// not change the fingerprint, because they do not bring the nodes closer to convergence.
fn recovery_fingerprint(statuses: &NodeStatuses) -> u64 {
    let slowest = statuses.values().flatten().map(|status| status.index).min().unwrap_or(0);
    let responding = statuses.values().flatten().count();
    // While a node is unresponsive, growth of the other nodes' logs does not count as progress.
    let slowest = if responding == statuses.len() { slowest } else { 0 };
    slowest.wrapping_add((responding as u64) << 56)
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    #[test]
    fn requests_for_a_departed_node_go_to_the_next_node() {
        let endpoint = |node| Endpoint { node: Node(node), address: ([10, 0, 0, 1], node).into() };
        let members = SharedMembership::new([1, 2, 3].map(endpoint).into(), BTreeSet::new());
        members.remove_node(Node(2));
        members.add_joining(endpoint(5));
        assert_eq!(
            (members.current().len(), highest_node_number(&members.client_endpoints())),
            (3, 3),
            "not a member yet"
        );
        members.mark_joined(Node(5));
        let endpoints = members.client_endpoints();
        let nodes = |numbers: &[u16]| -> Vec<u16> {
            numbers
                .iter()
                .map(|number| endpoint_or_next(&endpoints, Node(*number)).node.0)
                .collect()
        };
        assert_eq!(
            (nodes(&[1, 2, 3, 4, 5, 6]), highest_node_number(&endpoints)),
            (vec![1, 3, 3, 5, 5, 1], 5)
        );
    }

    #[test]
    fn background_writes_of_the_leader_are_not_progress() {
        let progress_of = |indices: &[Option<u64>]| -> u64 {
            let status = |index: u64| NodeStatus { leads: index > 90, term: 1, index };
            recovery_fingerprint(
                &(1..).map(Node).zip(indices.iter().map(|it| it.map(status))).collect(),
            )
        };
        let stuck = progress_of(&[Some(100), Some(99), Some(50)]);
        assert_eq!(progress_of(&[Some(107), Some(107), Some(50)]), stuck, "n3 makes no progress");
        assert_ne!(progress_of(&[Some(107), Some(107), Some(51)]), stuck);
        let down = progress_of(&[Some(100), Some(99), None]);
        assert_eq!(progress_of(&[Some(107), Some(107), None]), down, "n3 is still down");
        assert_ne!(stuck, down, "n3 has come back");
        assert_ne!(progress_of(&[Some(100), None, None]), down);
    }
}
