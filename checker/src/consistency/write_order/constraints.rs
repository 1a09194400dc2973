//! The constraints of a claim, as a graph.
//!
//! An edge means "is not newer than". An observation has the age of its source, so the two have
//! edges in both directions once the source is chosen. A cycle is therefore a contradiction only if
//! it passes two accesses that [differ](Register::differ).
//!
//! "All earlier accesses of the session" and "all writes that had completed" would need a quadratic
//! number of edges. Each is a path of auxiliary nodes instead.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use petgraph::Direction::Incoming;
use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, NodeIndex};
use petgraph::visit::EdgeRef;
use rustc_hash::FxHashMap;

use super::Claim;
use super::register::{Access, Register};
use crate::consistency::clocks::Clocks;
use crate::consistency::guarantee::Guarantee;

/// Number of accesses of a cycle from which a shorter one is searched.
const MAX_CYCLE_STARTS: usize = 8;

/// The reason why one access is not newer than another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// An edge to an auxiliary node, which only passes an ordering on.
    Auxiliary,
    /// One is the source of the other.
    Source,
    /// The initial state precedes every write.
    Initial,
    /// The first completed before the second, a write, was invoked.
    Clock,
    /// The two are the condition and the write of a compare-and-set.
    Replaced,
    /// The second is a final read.
    FinalRead,
    /// A session performed them in this order, which a claimed guarantee keeps.
    Session,
    /// A session overwrote the first with the second, and then observed its value again.
    Overwritten,
}

/// A path from one access to the next, without its auxiliary nodes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub(super) older: Access,
    pub(super) newer: Access,
    pub(super) reason: Reason,
}

/// The chosen source of each observation.
pub(super) type Sources = Vec<Option<Access>>;

#[derive(Debug)]
pub(super) struct Constraints<'a> {
    pub(super) register: &'a Register<'a, 'a>,
    pub(super) claim: Claim<'a>,
    /// An auxiliary node has no access.
    pub(super) graph: DiGraph<Option<Access>, Reason>,
    /// For each node, the position in the history at which its operation completed.
    positions: Vec<u32>,
    /// The strongly connected components.
    pub(super) components: Vec<Vec<NodeIndex>>,
    /// The index in `components` of each node.
    pub(super) component_of: Vec<usize>,
}

impl<'a> Constraints<'a> {
    /// Builds the constraints of `claim`, if the observation `final_read` has the newest final value.
    pub(super) fn new(
        register: &'a Register<'a, 'a>,
        claim: Claim<'a>,
        final_read: Option<usize>,
        sources: &Sources,
    ) -> Self {
        let writes = (0..register.object.writes.len()).map(Access::Write);
        let observations = (0..register.observations.len()).map(Access::Observation);
        let mut constraints = Constraints {
            register,
            claim,
            graph: DiGraph::new(),
            positions: Vec::new(),
            components: Vec::new(),
            component_of: Vec::new(),
        };
        for access in [Access::Initial].into_iter().chain(writes.clone()).chain(observations) {
            constraints.graph.add_node(Some(access));
            constraints.positions.push(register.span(access).map_or(0, |span| span.ret));
        }
        writes.for_each(|write| constraints.add(Access::Initial, write, Reason::Initial));
        for (index, source) in sources.iter().enumerate() {
            let observation = Access::Observation(index);
            if let Some(source) = *source {
                constraints.add(source, observation, Reason::Source);
                constraints.add(observation, source, Reason::Source);
            }
            if let Some(cas) = register.observations[index].cas {
                constraints.add(observation, Access::Write(cas), Reason::Replaced);
            }
        }
        for session in &register.sessions {
            let session: Vec<Access> =
                session.iter().copied().filter(|access| constraints.counts(*access)).collect();
            constraints.add_session(&session);
        }
        constraints.add_clocks();
        if let Some(final_read) = final_read {
            let is_protected = |write: &usize| claim.protects(&register.object.writes[*write]);
            for write in register.settled_writes().filter(is_protected) {
                let newest = Access::Observation(final_read);
                constraints.add(Access::Write(write), newest, Reason::FinalRead);
            }
        }
        constraints.components = kosaraju_scc(&constraints.graph);
        constraints.component_of = vec![0; constraints.graph.node_count()];
        for (index, nodes) in constraints.components.iter().enumerate() {
            nodes.iter().for_each(|node| constraints.component_of[node.index()] = index);
        }
        constraints
    }

    /// Returns whether `access` takes part in the order. An observation without a source does not.
    pub(super) fn counts(&self, access: Access) -> bool {
        let Access::Observation(observation) = access else { return true };
        (self.claim.uses_cas || self.register.observations[observation].cas.is_none())
            && self.register.is_explained(observation)
    }

    fn node(&self, access: Access) -> NodeIndex {
        NodeIndex::new(match access {
            Access::Initial => 0,
            Access::Write(write) => 1 + write,
            Access::Observation(observation) => 1 + self.register.object.writes.len() + observation,
        })
    }

    pub(super) fn position_of(&self, node: NodeIndex) -> u32 {
        self.positions[node.index()]
    }

    /// Adds an auxiliary node with the position of `access`.
    fn add_auxiliary(&mut self, access: Access) -> NodeIndex {
        self.positions.push(self.position_of(self.node(access)));
        self.graph.add_node(None)
    }

    fn add(&mut self, older: Access, newer: Access, reason: Reason) {
        self.graph.add_edge(self.node(older), self.node(newer), reason);
    }

    fn is_acknowledged(&self, access: Access) -> bool {
        self.register.span(access).is_some_and(|span| span.is_acknowledged)
    }

    fn add_session(&mut self, session: &[Access]) {
        use Guarantee::{MonotonicReads, MonotonicWrites, ReadYourWrites, WritesFollowReads};
        self.order_after_earlier(session, false, ReadYourWrites, MonotonicReads);
        self.order_after_earlier(session, true, MonotonicWrites, WritesFollowReads);
        if self.claim.assumption.own_writes_overwrite {
            self.add_overwritten_values(session);
        }
        match self.claim.assumption.clocks {
            Clocks::PERFECT => self.add_ties(session),
            Clocks::Hybrid => {
                let mut by_node: BTreeMap<&str, Vec<Access>> = BTreeMap::new();
                for &access in session {
                    if let Some(node) = self.register.node(access) {
                        by_node.entry(node).or_default().push(access);
                    }
                }
                by_node.values().for_each(|accesses| self.add_ties(accesses));
            }
            Clocks::Within(_) | Clocks::Unknown => {}
        }
    }

    /// Orders the writes of `session`, or else its observations, after its earlier writes if
    /// `after_writes` is claimed, and after its earlier observations if `after_observations` is.
    fn order_after_earlier(
        &mut self,
        session: &[Access],
        orders_writes: bool,
        after_writes: Guarantee,
        after_observations: Guarantee,
    ) {
        let mut earlier: Option<NodeIndex> = None;
        for &access in session {
            let is_write = matches!(access, Access::Write(_));
            if let Some(earlier) = earlier.filter(|_| is_write == orders_writes) {
                self.graph.add_edge(earlier, self.node(access), Reason::Session);
            }
            let guarantee = if is_write { after_writes } else { after_observations };
            if self.claim.has(guarantee) && self.is_acknowledged(access) {
                let auxiliary = self.add_auxiliary(access);
                for older in earlier.replace(auxiliary).into_iter().chain([self.node(access)]) {
                    self.graph.add_edge(older, auxiliary, Reason::Auxiliary);
                }
            }
        }
    }

    /// For each version that `session` certainly observes after overwriting it, orders the overwritten
    /// accesses before the session's latest write.
    fn add_overwritten_values(&mut self, session: &[Access]) {
        let register = self.register;
        let mut overwritten: FxHashMap<_, Vec<Access>> = FxHashMap::default();
        // The latest write, and the observations after it.
        let mut latest: Vec<Access> = Vec::new();
        // Whether the claim keeps the session from going back behind that write.
        let mut is_binding = false;
        for &access in session {
            if !self.is_acknowledged(access) {
                continue;
            }
            match (access, latest.first().copied()) {
                (Access::Observation(observation), Some(write @ Access::Write(_))) => {
                    if !register.differ(write, access) {
                        is_binding = true;
                    } else if is_binding && register.has_no_new_source(observation, write) {
                        for older in overwritten.remove(&register.value(access)).unwrap_or_default()
                        {
                            self.add(older, write, Reason::Overwritten);
                        }
                    }
                }
                (Access::Write(_), _) => {
                    is_binding = self.claim.has(Guarantee::ReadYourWrites);
                    for older in latest.drain(..) {
                        overwritten.entry(register.value(older)).or_default().push(older);
                    }
                }
                _ => {}
            }
            latest.push(access);
        }
    }

    /// Orders each write of `session` after its earlier accesses, where equal times do not.
    fn add_ties(&mut self, session: &[Access]) {
        let mut since_last_write: Vec<Access> = Vec::new();
        for &access in session {
            if let (Access::Write(_), Some(write)) = (access, self.register.span(access)) {
                for older in std::mem::take(&mut since_last_write) {
                    let span = self.register.span(older);
                    if span.is_some_and(|span| span.id != write.id && span.ret > write.call) {
                        self.add(older, access, Reason::Clock);
                    }
                }
            }
            since_last_write.extend(self.is_acknowledged(access).then_some(access));
        }
    }

    /// Orders each write after the writes and reads that, by the store's clocks, preceded it.
    fn add_clocks(&mut self) {
        let object = self.register.object;
        let history = self.register.objects.history;
        let clocks = self.claim.assumption.clocks;
        let writes = (0..object.writes.len()).map(Access::Write);
        let accesses = writes.chain((0..object.reads.len()).map(Access::Observation));
        // Hybrid clocks order the operations of each node. Other clocks have one timeline.
        let mut timelines: BTreeMap<Option<&str>, Timeline> = BTreeMap::new();
        for access in accesses.filter(|access| self.counts(*access)) {
            let Some(span) = self.register.span(access) else { continue };
            let operation = history.operation(span.id);
            // Positions order the events even if they have no timestamps.
            let positions = (Some(u64::from(span.call)), Some(u64::from(span.ret)));
            let (node, (invoked, completed)) = match clocks {
                Clocks::Unknown => return,
                Clocks::Within(Duration::ZERO) => (None, positions),
                Clocks::Within(skew) => {
                    let skew = u64::try_from(skew.as_nanos()).unwrap_or(u64::MAX);
                    let completed = operation.return_time().map(|time| time.saturating_add(skew));
                    (None, (operation.call_time(), completed))
                }
                Clocks::Hybrid => match self.register.node(access) {
                    Some(node) => (Some(node), positions),
                    None => continue,
                },
            };
            let timeline = timelines.entry(node).or_default();
            let is_write = matches!(access, Access::Write(_));
            timeline.invocations.extend(invoked.filter(|_| is_write).map(|time| (time, access)));
            let completed = completed.filter(|_| span.is_acknowledged);
            timeline.completions.extend(completed.map(|time| (time, access)));
        }
        timelines.into_values().for_each(|timeline| self.add_timeline(timeline));
    }

    /// Orders each completion before every later invocation.
    fn add_timeline(&mut self, Timeline { mut invocations, completions }: Timeline) {
        invocations.sort_unstable();
        let auxiliaries: Vec<NodeIndex> =
            invocations.iter().map(|(_, write)| self.add_auxiliary(*write)).collect();
        for (index, (_, write)) in invocations.iter().enumerate() {
            self.graph.add_edge(auxiliaries[index], self.node(*write), Reason::Clock);
            if let Some(next) = auxiliaries.get(index + 1) {
                self.graph.add_edge(auxiliaries[index], *next, Reason::Auxiliary);
            }
        }
        for (completed, access) in completions {
            let next = invocations.partition_point(|(invoked, _)| *invoked <= completed);
            if let Some(auxiliary) = auxiliaries.get(next) {
                self.graph.add_edge(self.node(access), *auxiliary, Reason::Auxiliary);
            }
        }
    }

    /// Returns the accesses in the component with this index.
    pub(super) fn accesses_in(&self, component: usize) -> impl Iterator<Item = Access> {
        self.components[component].iter().filter_map(|node| self.graph[*node])
    }

    /// Returns a short cycle that is a contradiction, if there is any.
    pub(super) fn contradiction(&self) -> Option<Vec<Step>> {
        let contradictory = (0..self.components.len()).filter_map(|component| {
            let first = self.accesses_in(component).min()?;
            let differs =
                self.accesses_in(component).any(|other| self.register.differ(first, other));
            differs.then_some((self.components[component].len(), first, component))
        });
        let (_, first, component) = contradictory.min()?;
        let cycle_through = |start: Access| {
            let is_inside = |node: NodeIndex| self.component_of[node.index()] == component;
            self.older_than(start, &is_inside).path_from(start).collect::<Vec<Step>>()
        };
        let mut shortest = cycle_through(first);
        let starts: Vec<Access> =
            shortest.iter().skip(1).take(MAX_CYCLE_STARTS).map(|step| step.older).collect();
        let length =
            |cycle: &[Step]| cycle.iter().filter(|step| step.reason != Reason::Source).count();
        for cycle in starts.into_iter().map(cycle_through) {
            if !cycle.is_empty() && length(&cycle) < length(&shortest) {
                shortest = cycle;
            }
        }
        Some(shortest)
    }

    /// Finds the accesses that lead to `target` through another version, and so are strictly older.
    /// Uses only the nodes that `is_allowed` accepts.
    pub(super) fn older_than(
        &self,
        target: Access,
        is_allowed: &dyn Fn(NodeIndex) -> bool,
    ) -> Paths {
        // A state is a node, and whether the path from it has passed another version. It maps to the
        // length of that path, and to its next access.
        let start = (self.node(target), false);
        let mut best: FxHashMap<(NodeIndex, bool), (u32, Option<Hop>)> = FxHashMap::default();
        best.insert(start, (0, None));
        let mut queue = VecDeque::from([start]);
        while let Some(state @ (node, is_strict)) = queue.pop_front() {
            let (distance, onward) = best[&state];
            for edge in self.graph.edges_directed(node, Incoming) {
                let reason = *edge.weight();
                let hop =
                    self.graph[node].map(|access| Hop { access, is_strict, reason }).or(onward);
                let is_free = matches!(reason, Reason::Auxiliary | Reason::Source);
                let distance = distance + u32::from(!is_free);
                let older = self.graph[edge.source()];
                let differs = older.is_some_and(|older| self.register.differ(older, target));
                let previous = (edge.source(), is_strict || differs);
                if is_allowed(previous.0)
                    && best.get(&previous).is_none_or(|known| distance < known.0)
                {
                    best.insert(previous, (distance, hop));
                    if is_free { queue.push_front(previous) } else { queue.push_back(previous) }
                }
            }
        }
        let of_access = |((node, is_strict), (_, hop)): ((NodeIndex, bool), (u32, Option<Hop>))| {
            Some(((self.graph[node]?, is_strict), hop?))
        };
        Paths { visited: best.len(), hops: best.into_iter().filter_map(of_access).collect() }
    }
}

/// The times at which writes were invoked, and at which writes and reads completed.
#[derive(Default)]
struct Timeline {
    invocations: Vec<(u64, Access)>,
    completions: Vec<(u64, Access)>,
}

/// The next access of a path, and the reason for the step to it.
#[derive(Clone, Copy)]
struct Hop {
    access: Access,
    is_strict: bool,
    reason: Reason,
}

/// Shortest paths to one access, from those that are strictly older.
pub(super) struct Paths {
    hops: FxHashMap<(Access, bool), Hop>,
    /// The number of nodes that the search for them visited.
    pub(super) visited: usize,
}

impl Paths {
    pub(super) fn starts_at(&self, access: Access) -> bool {
        self.hops.contains_key(&(access, true))
    }

    /// Takes the steps from `start` that no earlier call has taken.
    pub(super) fn path_from(&mut self, start: Access) -> impl Iterator<Item = Step> {
        let mut state = (start, true);
        std::iter::from_fn(move || {
            let Hop { access, is_strict, reason } = self.hops.remove(&state)?;
            let (older, _) = std::mem::replace(&mut state, (access, is_strict));
            Some(Step { older, newer: access, reason })
        })
    }
}
