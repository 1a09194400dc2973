//! The client-side interface to third-party databases: connections, status queries and retries. It
//! is shared by nodes that a run starts ([`hosted`](crate::hosted)) and by external nodes, which
//! are already running.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};

use rashomon_checker::consistency::{Guarantee, MISMATCH};
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::operation::{Answer, Operation};
use rashomon_harness::plan::Plan;
use rashomon_harness::pursuit::{Attempt, Next, PAUSE, Pursuit};
use rashomon_harness::run::FINAL_READERS;
use rashomon_harness::system::{BoxFuture, Client, Leader, SystemError, Unsettled};
use rashomon_harness::workload::{Generator, WorkloadName};
use rashomon_nemesis::Node;

/// The error text of an operation that timed out.
pub(crate) const TIMEOUT: &str = "timeout";

/// Timeout of an administrative action.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the error for an administrative action that does not exist.
pub(crate) fn unknown_action(action: &str) -> String {
    format!("unknown action `{action}`")
}

/// Removes convergence from `guarantees` if there is a single node, because it could never be decided.
pub(crate) fn for_size(nodes: u16, mut guarantees: Guarantees) -> Guarantees {
    guarantees.others.retain(|guarantee| nodes > 1 || *guarantee != Guarantee::Convergence);
    guarantees
}

/// Returns the outcome of a compare-and-set that failed without reporting the current value.
pub(crate) fn mismatch() -> Attempt {
    Attempt::Refused(format!("{MISMATCH}another one"))
}

/// Returns the outcome of an attempt that got no response. It is indeterminate if it may have taken
/// effect, and can otherwise be retried at another node.
pub(crate) fn unanswered(may_have_taken_effect: bool, why: String) -> Attempt {
    match may_have_taken_effect {
        true => Attempt::Unsure(why),
        false => Attempt::Elsewhere { leader: None, why },
    }
}

/// A node and the address at which it serves clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) node: Node,
    pub(crate) address: SocketAddr,
}

/// The endpoints of all nodes of a cluster, ordered by node number.
pub(crate) type Places = Arc<[Place]>;

/// The node into which a custom fault is injected.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) place: Place,
    pub(crate) places: Places,
    /// The node's process id, if the run started the node.
    pub(crate) pid: Option<u32>,
}

/// The current membership of a cluster. It is shared with the clients, so that they see nodes join
/// and leave.
#[derive(Clone, Debug)]
pub(crate) struct Members(Arc<RwLock<MemberList>>);

#[derive(Debug)]
struct MemberList {
    places: Places,
    /// Nodes that clients must not contact: nodes whose role serves no clients, and joining nodes,
    /// which might serve data that no other node has.
    hidden: BTreeSet<Node>,
}

impl Members {
    fn new(places: Places, hidden: BTreeSet<Node>) -> Self {
        Members(Arc::new(RwLock::new(MemberList { places, hidden })))
    }

    /// Returns all nodes that were started and have not left the cluster.
    pub(crate) fn now(&self) -> Places {
        self.0.read().unwrap_or_else(PoisonError::into_inner).places.clone()
    }

    /// Returns the nodes that clients may contact.
    fn serving(&self) -> Places {
        let MemberList { places, hidden } = &*self.0.read().unwrap_or_else(PoisonError::into_inner);
        if hidden.is_empty() {
            return places.clone();
        }
        places.iter().filter(|place| !hidden.contains(&place.node)).copied().collect()
    }

    /// Adds a node that is joining. Clients do not contact it until [`Self::join`] is called.
    pub(crate) fn add_joining(&self, place: Place) {
        self.change(|list| {
            list.places = with_place(&list.places, place);
            list.hidden.insert(place.node);
        });
    }

    /// Marks `node` as a full member, which clients may contact.
    pub(crate) fn join(&self, node: Node) {
        self.change(|list| _ = list.hidden.remove(&node));
    }

    pub(crate) fn leave(&self, node: Node) {
        self.change(|list| list.places = without_node(&list.places, node).collect());
    }

    fn change(&self, change: impl FnOnce(&mut MemberList)) {
        change(&mut self.0.write().unwrap_or_else(PoisonError::into_inner));
    }
}

/// Returns `places` with `place` added, ordered by node number.
fn with_place(places: &Places, place: Place) -> Places {
    let mut all: Vec<Place> = without_node(places, place.node).chain([place]).collect();
    all.sort_by_key(|place| place.node);
    all.into()
}

fn without_node(places: &Places, node: Node) -> impl Iterator<Item = Place> {
    places.iter().filter(move |place| place.node != node).copied()
}

/// Returns the endpoint of `node`, or of the next node if `node` has left the cluster.
fn place_or_next(places: &Places, node: Node) -> Place {
    places.iter().find(|place| place.node >= node).copied().unwrap_or(places[0])
}

/// Returns the highest node number.
fn highest_number(places: &Places) -> u16 {
    places.last().map_or(1, |place| place.node.0)
}

/// The status that a node reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Said {
    /// Whether the node considers itself the leader.
    pub(crate) leads: bool,
    /// The node's current term.
    pub(crate) term: u64,
    /// The node's position in the replicated log. Nodes with the same data report the same index.
    pub(crate) index: u64,
}

/// The database-specific part of querying nodes and connecting clients.
pub(crate) trait Api: Clone + Send + Sync + 'static {
    /// Queries a node's status. Returns `None` if the node does not respond promptly.
    fn ask(&self, place: Place) -> BoxFuture<'_, Option<Said>>;

    /// Like [`Self::ask`], but for use after the workload has ended. May use slower requests to get
    /// an exact status.
    fn ask_at_rest(&self, place: Place) -> BoxFuture<'_, Option<Said>> {
        self.ask(place)
    }

    /// Creates the connection of a client whose first request goes to `home`.
    ///
    /// # Errors
    /// When the connection cannot be created.
    fn connect(&self, home: Place, places: &Places) -> Result<Box<dyn Connection>, SystemError>;

    /// Performs an administrative action at one of `places`. Returns a description of the result,
    /// or the reason for the failure. The caller applies the timeout.
    fn admin<'a>(
        &'a self,
        action: &'a str,
        _at: Place,
        _places: &'a Places,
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

    /// Returns the generator of the plan's workload, if the store defines that workload.
    fn generator(&self, _plan: &Plan) -> Option<Box<dyn Generator>> {
        None
    }

    /// Whether clients talk to `node`.
    fn serves_clients(&self, _node: Node) -> bool {
        true
    }

    /// Whether `node` follows the leader's log, so that its term and position can be compared with the others'.
    fn is_replica(&self, _node: Node) -> bool {
        true
    }

    /// Whether a connection sends requests to the node that it is given. A connection that picks
    /// its own node can still report which node responded.
    fn chooses_nodes(&self) -> bool {
        true
    }

    /// Whether the database has a leader.
    fn has_leader(&self) -> bool {
        true
    }

    /// Whether a retried write takes effect at most once.
    fn retries_safe(&self) -> bool {
        false
    }

    /// Whether a final read must not move on to another node after an error. Needed where [`Self::ask`] shows only
    /// that a node accepts connections, so that nothing else would notice a node that does not serve.
    fn pins_final_reads(&self) -> bool {
        false
    }
}

/// A client's connection state, which is kept between operations.
pub(crate) trait Connection: Send {
    /// Marks the start of a new operation, which may be sent several times.
    fn begin(&mut self) {}

    /// Sends `operation` to a node once, without retrying.
    fn send<'a>(
        &'a mut self,
        place: Place,
        operation: &'a Operation,
        within: Duration,
    ) -> BoxFuture<'a, Attempt>;

    /// Returns the node that sent the last response, if it can differ from the node that was
    /// addressed.
    fn answered(&self) -> Option<Node> {
        None
    }
}

/// The status of each node of a cluster; `None` for a node that did not respond.
pub(crate) type Statuses = BTreeMap<Node, Option<Said>>;

/// A handle for querying the nodes of a running cluster and creating its clients.
#[derive(Clone, Debug)]
pub(crate) struct Contact<A> {
    pub(crate) api: A,
    pub(crate) members: Members,
    timeout: Duration,
    workload: WorkloadName,
    /// Whether each client contacts only its home node, so that it is on that node's side of every
    /// partition.
    sticky: bool,
    /// Whether each client moves to another home node after every operation.
    rotates_home: bool,
}

impl<A: Api> Contact<A> {
    pub(crate) fn new(api: A, places: Places, plan: &Plan) -> Self {
        let timeout = Duration::from_millis(plan.operation_timeout_ms);
        let internal =
            places.iter().map(|it| it.node).filter(|it| !api.serves_clients(*it)).collect();
        let (members, workload) = (Members::new(places, internal), plan.workload);
        Contact {
            api,
            members,
            timeout,
            workload,
            sticky: plan.client_links,
            rotates_home: plan.roam,
        }
    }

    /// Returns the nodes whose role serves no clients.
    pub(crate) fn internal_nodes(&self) -> BTreeSet<Node> {
        self.members
            .now()
            .iter()
            .map(|it| it.node)
            .filter(|it| !self.api.serves_clients(*it))
            .collect()
    }

    /// Injects or heals a custom fault at `node`, whose process has the id `pid`.
    pub(crate) fn custom_fault(
        &self,
        name: &str,
        (node, pid): (Node, Option<u32>),
        is_active: bool,
    ) -> BoxFuture<'static, Result<(), String>> {
        let (api, places, name) = (self.api.clone(), self.members.now(), name.to_owned());
        Box::pin(async move {
            match places.iter().find(|place| place.node == node).copied() {
                Some(place) => {
                    api.custom_fault(&name, Target { place, places, pid }, is_active).await
                }
                None if is_active => Err(format!("{node} is not a member")),
                // The node has left the cluster. Its fault is healed when the run ends.
                None => Ok(()),
            }
        })
    }

    /// Queries the status of all nodes concurrently. Nodes in `unresponsive` are not queried, and
    /// map to `None`.
    pub(crate) async fn ask(&self, unresponsive: &BTreeSet<Node>) -> Statuses {
        self.ask_with(A::ask, unresponsive).await
    }

    async fn ask_with(
        &self,
        ask: fn(&A, Place) -> BoxFuture<'_, Option<Said>>,
        unresponsive: &BTreeSet<Node>,
    ) -> Statuses {
        let places = self.members.now();
        let queries = places.iter().copied().map(|place| {
            let (api, is_unresponsive) = (self.api.clone(), unresponsive.contains(&place.node));
            let ask = async move { if is_unresponsive { None } else { ask(&api, place).await } };
            (place.node, tokio::spawn(ask))
        });
        let mut statuses = Statuses::new();
        for (node, answer) in queries.collect::<Vec<_>>() {
            statuses.insert(node, answer.await.ok().flatten());
        }
        statuses
    }

    /// Performs an administrative action at `node`, within [`ADMIN_TIMEOUT`].
    pub(crate) fn admin(
        &self,
        action: &str,
        node: Node,
    ) -> BoxFuture<'static, Result<String, String>> {
        let (api, places, action) = (self.api.clone(), self.members.now(), action.to_owned());
        Box::pin(async move {
            let at = places.iter().find(|place| place.node == node);
            let at = at.ok_or_else(|| format!("{node} is not a member"))?;
            let result =
                tokio::time::timeout(ADMIN_TIMEOUT, api.admin(&action, *at, &places)).await;
            result.map_err(|_| format!("no answer within {ADMIN_TIMEOUT:?}"))?
        })
    }

    /// Returns the current leader, if there is one.
    pub(crate) async fn leader(&self, unresponsive: &BTreeSet<Node>) -> Option<Leader> {
        if self.api.has_leader() { leader(&self.ask(unresponsive).await) } else { None }
    }

    /// Whether all nodes respond and, if the database needs a leader, one is elected.
    pub(crate) async fn serves(&self) -> bool {
        let statuses = self.ask(&BTreeSet::new()).await;
        statuses.values().all(Option::is_some) && !self.lacks_leader(&statuses)
    }

    /// Checks that all of `nodes` respond and have applied the same log entries.
    pub(crate) async fn settled(
        &self,
        nodes: &BTreeSet<Node>,
        unresponsive: &BTreeSet<Node>,
    ) -> Result<(), Unsettled> {
        let mut statuses = self.ask_with(A::ask_at_rest, unresponsive).await;
        statuses.retain(|node, _| nodes.contains(node));
        let state = progress(&statuses);
        let unsettled = |why: String| Err(Unsettled { why, state });
        if let Some((node, _)) = statuses.iter().find(|(_, status)| status.is_none()) {
            return unsettled(format!("{node} does not answer"));
        }
        statuses.retain(|node, _| self.api.is_replica(*node));
        let mut replicas =
            statuses.iter().filter_map(|(node, status)| status.map(|status| (node, status)));
        let Some((first, reference)) = replicas.next() else { return Ok(()) };
        match replicas
            .find(|(_, status)| (status.term, status.index) != (reference.term, reference.index))
        {
            Some((node, other)) => {
                let values = match reference.term == other.term {
                    true => format!("positions {} and {}", reference.index, other.index),
                    false => format!("terms {} and {}", reference.term, other.term),
                };
                unsettled(format!(
                    "{first} and {node} have not applied the same entries ({values})"
                ))
            }
            None if self.lacks_leader(&statuses) => unsettled("no node leads".into()),
            None => Ok(()),
        }
    }

    fn lacks_leader(&self, statuses: &Statuses) -> bool {
        self.api.has_leader() && leader(statuses).is_none()
    }

    /// Creates a client. `number` selects its home node, which spreads clients over the cluster.
    pub(crate) fn client(&self, number: u16, process: u64) -> Result<Box<dyn Client>, SystemError> {
        let places = self.members.serving();
        // For a final reader, `number` is its node's number minus one.
        let home = match process < FINAL_READERS && !self.internal_nodes().is_empty() {
            true => places[usize::from(number) % places.len()],
            false => place_or_next(&places, Node(number % highest_number(&places) + 1)),
        };
        let connection = self.api.connect(home, &places)?;
        let is_pinned = process >= FINAL_READERS && self.api.pins_final_reads();
        Ok(Box::new(RetryingClient {
            contact: self.clone(),
            connection,
            home: home.node,
            is_pinned,
        }))
    }
}

/// Returns the last non-empty line of a log, which usually explains why the process exited.
pub(crate) fn last_line(log: &Path) -> Option<String> {
    let bytes = crate::monitor::log::tail(log, 0);
    let text = String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(4_096)..]);
    text.lines().map(str::trim).rfind(|line| !line.is_empty()).map(str::to_owned)
}

/// Returns a value that changes when a node comes back or the slowest node catches up. Entries that
/// a leader writes in the background do not change it, because they are not progress towards
/// convergence.
fn progress(statuses: &Statuses) -> u64 {
    let slowest = statuses.values().flatten().map(|status| status.index).min().unwrap_or(0);
    let responding = statuses.values().flatten().count();
    // While a node is unresponsive, the positions of the others do not count as progress.
    let slowest = if responding == statuses.len() { slowest } else { 0 };
    slowest.wrapping_add((responding as u64) << 56)
}

/// Returns the leader. If several nodes claim to lead, the one with the highest term wins.
fn leader(statuses: &Statuses) -> Option<Leader> {
    let leads = |(node, status): (&Node, &Option<Said>)| {
        let status = status.filter(|status| status.leads)?;
        Some(Leader { node: *node, term: status.term })
    };
    statuses.iter().filter_map(leads).max_by_key(|leader| leader.term)
}

/// A client that retries an operation at other nodes until it has an outcome or times out.
struct RetryingClient<A> {
    contact: Contact<A>,
    connection: Box<dyn Connection>,
    home: Node,
    /// Whether the client stays at its node after an indeterminate attempt, and moves on only if it
    /// is redirected.
    is_pinned: bool,
}

impl<A: Api> RetryingClient<A> {
    async fn perform_with_retries(&mut self, operation: &Operation) -> Answer {
        let Contact { api, members, timeout, workload, sticky, rotates_home } = &self.contact;
        let places = members.serving();
        let deadline = Instant::now() + *timeout;
        let remaining = || deadline.saturating_duration_since(Instant::now());
        let nodes = highest_number(&places);
        self.home = place_or_next(&places, self.home).node;
        let mut retry = Pursuit::new(self.home, nodes, workload.is_read(operation))
            .repeating(api.retries_safe())
            .rejections_per_attempt();
        if *rotates_home {
            self.home = Node(self.home.0 % nodes + 1);
        }
        self.connection.begin();
        loop {
            let place = place_or_next(&places, retry.node);
            retry.node = place.node;
            let attempt = self.connection.send(place, operation, remaining()).await;
            let sticky = *sticky || self.is_pinned && matches!(attempt, Attempt::Unsure(_));
            match retry.after(attempt, remaining()) {
                Next::Ask => {}
                Next::AskLater => tokio::time::sleep(PAUSE).await,
                Next::End(answer) => {
                    let node = self.connection.answered().unwrap_or(answer.node);
                    return Answer { node, ..answer };
                }
            }
            if sticky {
                retry.node = place.node;
            }
        }
    }
}

impl<A: Api> Client for RetryingClient<A> {
    fn home(&self) -> Node {
        self.home
    }

    fn knows_node(&self) -> bool {
        self.contact.api.chooses_nodes() || self.connection.answered().is_some()
    }

    fn renew(&mut self, _process: u64) {}

    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
        Box::pin(self.perform_with_retries(operation))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_for_a_departed_node_go_to_the_next_node() {
        let place = |node| Place { node: Node(node), address: ([10, 0, 0, 1], node).into() };
        let members = Members::new([1, 2, 3].map(place).into(), BTreeSet::new());
        members.leave(Node(2));
        members.add_joining(place(5));
        assert_eq!(
            (members.now().len(), highest_number(&members.serving())),
            (3, 3),
            "not a member yet"
        );
        members.join(Node(5));
        let places = members.serving();
        let nodes = |numbers: &[u16]| -> Vec<u16> {
            numbers.iter().map(|number| place_or_next(&places, Node(*number)).node.0).collect()
        };
        assert_eq!(
            (nodes(&[1, 2, 3, 4, 5, 6]), highest_number(&places)),
            (vec![1, 3, 3, 5, 5, 1], 5)
        );
    }

    #[test]
    fn background_writes_of_the_leader_are_not_progress() {
        let progress_of = |indices: &[Option<u64>]| -> u64 {
            let status = |index: u64| Said { leads: index > 90, term: 1, index };
            progress(&(1..).map(Node).zip(indices.iter().map(|it| it.map(status))).collect())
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
