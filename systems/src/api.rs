//! How clients speak to the nodes of databases that others built, and what is known of those nodes: the same
//! for nodes that a run starts ([`hosted`](crate::hosted)) and for nodes that run already.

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

/// Why an operation ended that a node did not answer in time.
pub(crate) const TIMEOUT: &str = "timeout";

/// How long an administrative action may take.
const ADMIN_LIMIT: Duration = Duration::from_secs(10);

/// Returns the error for an administrative action that does not exist.
pub(crate) fn unknown_action(action: &str) -> String {
    format!("there is no action `{action}`")
}

/// Removes convergence from `guarantees` if there is a single node, because it could never be decided.
pub(crate) fn for_size(nodes: u16, mut guarantees: Guarantees) -> Guarantees {
    guarantees.others.retain(|guarantee| nodes > 1 || *guarantee != Guarantee::Convergence);
    guarantees
}

/// A compare-and-set that found another value, and does not say which.
pub(crate) fn mismatch() -> Attempt {
    Attempt::Refused(format!("{MISMATCH}another one"))
}

/// What an attempt came to that got no answer: one that may have taken effect must not be made again.
pub(crate) fn unanswered(may_have_taken_effect: bool, why: String) -> Attempt {
    match may_have_taken_effect {
        true => Attempt::Unsure(why),
        false => Attempt::Elsewhere { leader: None, why },
    }
}

/// A node, and where clients reach it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) node: Node,
    pub(crate) address: SocketAddr,
}

/// The places of a cluster: `n1` first.
pub(crate) type Places = Arc<[Place]>;

/// The node that a custom fault is for.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) place: Place,
    pub(crate) places: Places,
    /// The id of its process, if the run has started one.
    pub(crate) pid: Option<u32>,
}

/// The places of a cluster whose members may come and go: its clients see that.
#[derive(Clone, Debug)]
pub(crate) struct Members(Arc<RwLock<Roster>>);

#[derive(Debug)]
struct Roster {
    places: Places,
    /// The nodes that clients leave alone: those whose role serves none, and those that are not known to be members
    /// yet, and so might serve data that no other node has.
    guests: BTreeSet<Node>,
}

impl Members {
    fn new(places: Places, guests: BTreeSet<Node>) -> Self {
        Members(Arc::new(RwLock::new(Roster { places, guests })))
    }

    /// All that were started and have not left.
    pub(crate) fn now(&self) -> Places {
        self.0.read().unwrap_or_else(PoisonError::into_inner).places.clone()
    }

    /// Those that clients may ask.
    fn serving(&self) -> Places {
        let Roster { places, guests } = &*self.0.read().unwrap_or_else(PoisonError::into_inner);
        if guests.is_empty() {
            return places.clone();
        }
        places.iter().filter(|place| !guests.contains(&place.node)).copied().collect()
    }

    /// One is started that is to become a member.
    pub(crate) fn invite(&self, place: Place) {
        self.change(|roster| {
            roster.places = with(&roster.places, place);
            roster.guests.insert(place.node);
        });
    }

    /// It is one.
    pub(crate) fn join(&self, node: Node) {
        self.change(|roster| _ = roster.guests.remove(&node));
    }

    pub(crate) fn leave(&self, node: Node) {
        self.change(|roster| roster.places = without(&roster.places, node).collect());
    }

    fn change(&self, change: impl FnOnce(&mut Roster)) {
        change(&mut self.0.write().unwrap_or_else(PoisonError::into_inner));
    }
}

/// The same places and one more, in order.
fn with(places: &Places, place: Place) -> Places {
    let mut all: Vec<Place> = without(places, place.node).chain([place]).collect();
    all.sort_by_key(|place| place.node);
    all.into()
}

fn without(places: &Places, node: Node) -> impl Iterator<Item = Place> {
    places.iter().filter(move |place| place.node != node).copied()
}

/// The place of a node, or of the next one if it has left.
fn at(places: &Places, node: Node) -> Place {
    places.iter().find(|place| place.node >= node).copied().unwrap_or(places[0])
}

/// The node with the highest number.
fn last(places: &Places) -> u16 {
    places.last().map_or(1, |place| place.node.0)
}

/// What a node says of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Said {
    /// Whether it leads.
    pub(crate) leads: bool,
    /// Its term.
    pub(crate) term: u64,
    /// How far it has come: equal where nodes have the same.
    pub(crate) index: u64,
}

/// How to speak to the nodes of a database.
pub(crate) trait Api: Clone + Send + Sync + 'static {
    /// What a node says of itself, if it does within a short time.
    fn ask(&self, place: Place) -> BoxFuture<'_, Option<Said>>;

    /// Like [`Self::ask`], after the work has ended. May use slower requests for an exact answer.
    fn ask_at_rest(&self, place: Place) -> BoxFuture<'_, Option<Said>> {
        self.ask(place)
    }

    /// A client's connection, which is used at its home node first.
    ///
    /// # Errors
    /// When there can be none.
    fn connect(&self, home: Place, places: &Places) -> Result<Box<dyn Connection>, SystemError>;

    /// Performs an administrative action at one of `places`. Returns what was done, or why it failed. The caller
    /// limits the time.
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
        Box::pin(async move { Err(format!("there is no fault `{name}`")) })
    }

    /// Heals the custom faults that are still active.
    fn heal_custom_faults(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Returns the generator of the plan's workload, if that is the store's own.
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

    /// Whether a connection talks to the node that it is given. One that does not can still name the node that answered.
    fn chooses_nodes(&self) -> bool {
        true
    }

    /// Whether one of the nodes leads the others.
    fn has_leader(&self) -> bool {
        true
    }

    /// Whether a write that is sent again takes effect once.
    fn retries_safe(&self) -> bool {
        false
    }

    /// Whether a final read must not move on to another node after an error. Needed where [`Self::ask`] shows only
    /// that a node accepts connections, so that nothing else would notice a node that does not serve.
    fn pins_final_reads(&self) -> bool {
        false
    }
}

/// What a client keeps between its operations.
pub(crate) trait Connection: Send {
    /// Another operation begins; it may be sent several times.
    fn begin(&mut self) {}

    /// Sends an operation to a node once.
    fn send<'a>(
        &'a mut self,
        place: Place,
        operation: &'a Operation,
        within: Duration,
    ) -> BoxFuture<'a, Attempt>;

    /// The node that has answered the last time, if that may be another than the one that was asked.
    fn answered(&self) -> Option<Node> {
        None
    }
}

/// What the nodes of a cluster say; `None` for those that do not answer.
pub(crate) type Told = BTreeMap<Node, Option<Said>>;

/// The nodes of a running cluster, as its clients see them.
#[derive(Clone, Debug)]
pub(crate) struct Contact<A> {
    pub(crate) api: A,
    pub(crate) members: Members,
    timeout: Duration,
    workload: WorkloadName,
    /// Whether a client asks its home node alone: it is on the same side of every partition.
    stays: bool,
    /// Whether a client changes its home with each operation.
    roams: bool,
}

impl<A: Api> Contact<A> {
    pub(crate) fn new(api: A, places: Places, plan: &Plan) -> Self {
        let timeout = Duration::from_millis(plan.operation_timeout_ms);
        let internal =
            places.iter().map(|it| it.node).filter(|it| !api.serves_clients(*it)).collect();
        let (members, workload) = (Members::new(places, internal), plan.workload);
        Contact { api, members, timeout, workload, stays: plan.client_links, roams: plan.roam }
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
                // It has left the cluster, and is healed when the run ends.
                None => Ok(()),
            }
        })
    }

    /// What all nodes say of themselves, asked at the same time; nothing of those that are known to be mute.
    pub(crate) async fn ask(&self, mute: &BTreeSet<Node>) -> Told {
        self.ask_with(A::ask, mute).await
    }

    async fn ask_with(
        &self,
        ask: fn(&A, Place) -> BoxFuture<'_, Option<Said>>,
        mute: &BTreeSet<Node>,
    ) -> Told {
        let places = self.members.now();
        let asked = places.iter().copied().map(|place| {
            let (api, is_mute) = (self.api.clone(), mute.contains(&place.node));
            let ask = async move { if is_mute { None } else { ask(&api, place).await } };
            (place.node, tokio::spawn(ask))
        });
        let mut told = Told::new();
        for (node, answer) in asked.collect::<Vec<_>>() {
            told.insert(node, answer.await.ok().flatten());
        }
        told
    }

    /// Performs an administrative action at `node`, within [`ADMIN_LIMIT`].
    pub(crate) fn admin(
        &self,
        action: &str,
        node: Node,
    ) -> BoxFuture<'static, Result<String, String>> {
        let (api, places, action) = (self.api.clone(), self.members.now(), action.to_owned());
        Box::pin(async move {
            let at = places.iter().find(|place| place.node == node);
            let at = at.ok_or_else(|| format!("{node} is not a member"))?;
            let result = tokio::time::timeout(ADMIN_LIMIT, api.admin(&action, *at, &places)).await;
            result.map_err(|_| format!("no answer within {ADMIN_LIMIT:?}"))?
        })
    }

    /// The node that leads.
    pub(crate) async fn leader(&self, mute: &BTreeSet<Node>) -> Option<Leader> {
        if self.api.has_leader() { leader(&self.ask(mute).await) } else { None }
    }

    /// Whether all nodes answer, and one leads if one should.
    pub(crate) async fn serves(&self) -> bool {
        let told = self.ask(&BTreeSet::new()).await;
        told.values().all(Option::is_some) && !self.lacks_leader(&told)
    }

    /// Whether these nodes serve and have applied the same.
    pub(crate) async fn settled(
        &self,
        nodes: &BTreeSet<Node>,
        mute: &BTreeSet<Node>,
    ) -> Result<(), Unsettled> {
        let mut told = self.ask_with(A::ask_at_rest, mute).await;
        told.retain(|node, _| nodes.contains(node));
        let state = progress(&told);
        let unsettled = |why: String| Err(Unsettled { why, state });
        if let Some((node, _)) = told.iter().find(|(_, said)| said.is_none()) {
            return unsettled(format!("{node} does not answer"));
        }
        told.retain(|node, _| self.api.is_replica(*node));
        let mut said = told.iter().filter_map(|(node, said)| said.map(|said| (node, said)));
        let Some((first, known)) = said.next() else { return Ok(()) };
        match said.find(|(_, said)| (said.term, said.index) != (known.term, known.index)) {
            Some((node, other)) => {
                let values = match known.term == other.term {
                    true => format!("positions {} and {}", known.index, other.index),
                    false => format!("terms {} and {}", known.term, other.term),
                };
                unsettled(format!("{first} and {node} have not applied the same ({values})"))
            }
            None if self.lacks_leader(&told) => unsettled("no node leads".into()),
            None => Ok(()),
        }
    }

    fn lacks_leader(&self, told: &Told) -> bool {
        self.api.has_leader() && leader(told).is_none()
    }

    /// A client; its number spreads the clients over the nodes.
    pub(crate) fn client(&self, number: u16, process: u64) -> Result<Box<dyn Client>, SystemError> {
        let places = self.members.serving();
        // The number of a final reader is that of its node, less one.
        let home = match process < FINAL_READERS && !self.internal_nodes().is_empty() {
            true => places[usize::from(number) % places.len()],
            false => at(&places, Node(number % last(&places) + 1)),
        };
        let connection = self.api.connect(home, &places)?;
        let is_pinned = process >= FINAL_READERS && self.api.pins_final_reads();
        Ok(Box::new(Pursuer { contact: self.clone(), connection, home: home.node, is_pinned }))
    }
}

/// The last line of a log: what a program said when it gave up.
pub(crate) fn last_line(log: &Path) -> Option<String> {
    let bytes = crate::monitor::log::tail(log, 0);
    let text = String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(4_096)..]);
    text.lines().map(str::trim).rfind(|line| !line.is_empty()).map(str::to_owned)
}

/// Changes while nodes come back, or while the last of them catches up. A leader may write something by itself, and
/// that brings nobody nearer.
fn progress(told: &Told) -> u64 {
    let last = told.values().flatten().map(|said| said.index).min().unwrap_or(0);
    let answering = told.values().flatten().count();
    // So many are gone for good if nothing changes; how far the others are does not matter then.
    let last = if answering == told.len() { last } else { 0 };
    last.wrapping_add((answering as u64) << 56)
}

/// The node that leads: of two that claim to, the one with the later term.
fn leader(told: &Told) -> Option<Leader> {
    let leads = |(node, said): (&Node, &Option<Said>)| {
        let said = said.filter(|said| said.leads)?;
        Some(Leader { node: *node, term: said.term })
    };
    told.iter().filter_map(leads).max_by_key(|leader| leader.term)
}

/// A client that goes from node to node until its operation ends.
struct Pursuer<A> {
    contact: Contact<A>,
    connection: Box<dyn Connection>,
    home: Node,
    /// Whether it leaves a node only if that node sends it elsewhere.
    is_pinned: bool,
}

impl<A: Api> Pursuer<A> {
    async fn pursue(&mut self, operation: &Operation) -> Answer {
        let Contact { api, members, timeout, workload, stays, roams } = &self.contact;
        let places = members.serving();
        let deadline = Instant::now() + *timeout;
        let left = || deadline.saturating_duration_since(Instant::now());
        let nodes = last(&places);
        self.home = at(&places, self.home).node;
        let mut pursuit = Pursuit::new(self.home, nodes, workload.is_read(operation))
            .repeating(api.retries_safe())
            .rejections_per_attempt();
        if *roams {
            self.home = Node(self.home.0 % nodes + 1);
        }
        self.connection.begin();
        loop {
            let place = at(&places, pursuit.node);
            pursuit.node = place.node;
            let attempt = self.connection.send(place, operation, left()).await;
            let stays = *stays || self.is_pinned && matches!(attempt, Attempt::Unsure(_));
            match pursuit.after(attempt, left()) {
                Next::Ask => {}
                Next::AskLater => tokio::time::sleep(PAUSE).await,
                Next::End(answer) => {
                    let node = self.connection.answered().unwrap_or(answer.node);
                    return Answer { node, ..answer };
                }
            }
            if stays {
                pursuit.node = place.node;
            }
        }
    }
}

impl<A: Api> Client for Pursuer<A> {
    fn home(&self) -> Node {
        self.home
    }

    fn knows_node(&self) -> bool {
        self.contact.api.chooses_nodes() || self.connection.answered().is_some()
    }

    fn renew(&mut self, _process: u64) {}

    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
        Box::pin(self.pursue(operation))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_asks_a_node_that_has_left_comes_to_the_next() {
        let place = |node| Place { node: Node(node), address: ([10, 0, 0, 1], node).into() };
        let members = Members::new([1, 2, 3].map(place).into(), BTreeSet::new());
        members.leave(Node(2));
        members.invite(place(5));
        assert_eq!((members.now().len(), last(&members.serving())), (3, 3), "not a member yet");
        members.join(Node(5));
        let places = members.serving();
        let nodes = |numbers: &[u16]| -> Vec<u16> {
            numbers.iter().map(|number| at(&places, Node(*number)).node.0).collect()
        };
        assert_eq!((nodes(&[1, 2, 3, 4, 5, 6]), last(&places)), (vec![1, 3, 3, 5, 5, 1], 5));
    }

    #[test]
    fn what_a_leader_writes_by_itself_is_no_progress() {
        let told = |indices: &[Option<u64>]| -> u64 {
            let said = |index: u64| Said { leads: index > 90, term: 1, index };
            progress(&(1..).map(Node).zip(indices.iter().map(|it| it.map(said))).collect())
        };
        let stuck = told(&[Some(100), Some(99), Some(50)]);
        assert_eq!(told(&[Some(107), Some(107), Some(50)]), stuck, "the third stands still");
        assert_ne!(told(&[Some(107), Some(107), Some(51)]), stuck);
        let down = told(&[Some(100), Some(99), None]);
        assert_eq!(told(&[Some(107), Some(107), None]), down, "the third is still away");
        assert_ne!(stuck, down, "it has come back");
        assert_ne!(told(&[Some(100), None, None]), down);
    }
}
