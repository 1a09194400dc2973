//! Writes the sentences of a diagnosis, and collects the facts from which bugs are suggested.
//!
//! Each sentence must be checkable against the history. A missing record is never evidence: a node
//! is called a follower only while another node is known to lead.

use rashomon_checker::History;
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_checker::internal::consistency::objects::FINAL_READS;
use rashomon_checker::internal::history::operation::{Operation, Outcome};
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_nemesis::Shutdown;

use super::conflict::{Conflict, Symptom};
use super::formatting::{format_time, join_with_and};
use super::lag::Lag;
use super::later_reads::{LaterReads, MissedWrite, is_delete};
use super::nodes::AffectedComponent;
use super::suspects::{self, BuiltIn, ViolationFacts};
use super::timeline::{ActiveFault, ClusterTimeline, Interval, Restart};
use super::{Case, reads_by_lease};
use crate::events::fault_log::LeaderChange;
use crate::events::jepsen;
use crate::operation::functions::is_read;
use crate::operation::transaction::TRANSACTION;
use crate::results::cause::{Cause, Statement};
use crate::text::figures::many;

/// Maximum number of faults reported per node.
const MAX_FAULTS_PER_NODE: usize = 2;
/// Time by which the record of a new leader may trail its election, because leaders are polled.
const LEADER_POLL_LAG_NS: u64 = 1_000_000_000;
/// Time after a pause or partition for which a former leader may be unaware of its successor.
const STEP_DOWN_TIME_NS: u64 = 5_000_000_000;

/// Builds a [`Cause`].
pub(super) struct CauseBuilder<'a> {
    history: &'a History,
    nodes: ClusterTimeline<'a>,
    symptom: Symptom,
    /// The operation that returned a wrong result.
    observer: Operation<'a>,
    /// The operation that the wrong result contradicts.
    other: Option<Operation<'a>>,
    /// The replica that is behind in a divergence. The two operations are then those of its lag.
    lag: Option<Lag<'a>>,
    /// Start of the final reads, if the history has any.
    final_reads_ns: Option<u64>,
    facts: ViolationFacts,
    because: Vec<Statement>,
    /// IDs of the faults that the diagnosis already mentions.
    mentioned_faults: Vec<u64>,
}

impl<'a> CauseBuilder<'a> {
    pub(super) fn new(case: &Case<'a>, conflict: Conflict, needs_agreement: bool) -> Self {
        let history = case.history;
        let lag = (conflict.symptom == Symptom::Diverged).then(|| Lag::largest(history)).flatten();
        let (observer, other) = match lag {
            Some(lag) => (lag.read, Some(lag.first_missed)),
            None => (
                history.operation(conflict.observer),
                conflict.other.map(|id| history.operation(id)),
            ),
        };
        let node = observer.answered_by();
        let is_update = |it: &Operation<'_>| !matches!(it.f(), "read" | "get" | "write" | "put");
        let facts = ViolationFacts {
            built_in: BuiltIn::of(case.system),
            has_system_name: !case.system.is_empty(),
            has_leader: !case.coverage.leaders.is_empty(),
            needs_agreement,
            leases: reads_by_lease(case.system),
            transactions: observer.f() == TRANSACTION,
            updates: other.iter().chain([&observer]).any(is_update),
            deletes: history.operations().any(|it| is_delete(&it)),
            same_node: node.is_some() && other.is_some_and(|it| it.answered_by() == node),
            other_node: node.is_some()
                && other.and_then(Operation::answered_by).is_some_and(|it| Some(it) != node),
            other_pending: other.is_some_and(|other| observer.ret() < other.ret()),
            ..ViolationFacts::default()
        };
        let final_reads = history.named_events().iter().rfind(|event| &*event.f == FINAL_READS);
        CauseBuilder {
            history,
            nodes: ClusterTimeline::new(case.coverage),
            symptom: conflict.symptom,
            observer,
            other,
            lag,
            final_reads_ns: final_reads.and_then(|event| event.time),
            facts,
            because: Vec::new(),
            mentioned_faults: Vec::new(),
        }
    }

    pub(super) fn build(mut self) -> Cause {
        match self.lag {
            Some(lag) => self.describe_lag(lag),
            // No replica is the odd one, so it does not matter which served a read.
            None if self.symptom == Symptom::Diverged => {}
            None => self.describe_serving_node(),
        }
        self.describe_backends();
        self.recognise_resurrection();
        self.describe_conflicting_operation();
        self.describe_restarts();
        self.describe_clocks();
        self.describe_later_reads();
        if self.because.is_empty() && self.nodes.has_events() {
            self.describe_any_fault();
        }
        // If nothing is known about the system or its faults, only a transaction anomaly is
        // specific enough to suggest a bug.
        let has_context =
            self.nodes.has_events() || self.facts.transactions || self.facts.has_system_name;
        let look_for = has_context.then(|| suspects::most_likely(self.symptom, &self.facts));
        let behind = self.lag.map(|lag| lag.node.to_owned());
        Cause { because: self.because, look_for: look_for.unwrap_or_default(), behind }
    }

    fn state<'n>(&mut self, text: String, nodes: impl IntoIterator<Item = &'n str>) {
        self.because.push(Statement::new(text, nodes));
    }

    /// Describes the replica that is behind, and the faults that affected it when it fell behind.
    fn describe_lag(&mut self, Lag { node, first_missed, keys, .. }: Lag<'_>) {
        let Some(during) = interval_of(&first_missed) else { return };
        let since = format_time(during.from);
        let faults = self.nodes.active_faults(node, during, false);
        let fault = faults.first().map(|fault| format!(", when it {}", fault.phrase));
        self.mentioned_faults.extend(faults.first().map(|fault| fault.fault));
        let text = format!(
            "{node} is behind on {}, and lacks writes from {since} on{}.",
            many(keys, "key"),
            fault.unwrap_or_default()
        );
        self.state(text, [node]);
    }

    /// Describes the node that returned the wrong result: whether it was the leader, and which
    /// faults affected it.
    fn describe_serving_node(&mut self) {
        let observer = self.observer;
        let (Some(node), Some(during)) = (observer.answered_by(), interval_of(&observer)) else {
            return;
        };
        let is_served = observer.outcome() == Outcome::Ok;
        let now = if is_served { during.to } else { during.from };
        let leader = self.nodes.leader_at(now);
        let next = self.nodes.leader_after(now).filter(|it| it.time_ns - now <= LEADER_POLL_LAG_NS);
        let mut clauses = Vec::from_iter(leader.map(|it| self.describe_role(node, it, next, now)));
        clauses.extend(self.describe_missed_election(node, during));
        clauses.extend(self.describe_faults(&observer, node, during));
        let verb = if is_served { "served" } else { "was sent" };
        if !clauses.is_empty() {
            let text = format!("{node} {verb} the request: it {}.", join_with_and(&clauses));
            self.state(text, [node]);
        } else if self.nodes.has_events()
            && self.nodes.is_unaffected(node, during)
            && !self.is_result_of_every_node()
        {
            self.state(
                format!("{node} {verb} the request, and no fault affected it then."),
                [node],
            );
        }
        if let Some(leader) = leader.filter(|leader| leader.node != node) {
            let clause = leadership(leader, self.nodes.was_interrupted(leader, now));
            self.state(format!("{} {clause}.", leader.node), [&*leader.node]);
        }
        // The election may have preceded the operation, although it was recorded later.
        let acknowledger = self.other.and_then(Operation::answered_by);
        let is_involved = |it: &&LeaderChange| it.node == node || Some(&*it.node) == acknowledger;
        let is_new = |next: &&LeaderChange| leader.is_none_or(|it| it.node != next.node);
        if let Some(next) = next.filter(is_involved).filter(is_new) {
            let (term, at) = (next.term_text(" of ", ""), format_time(next.time_ns));
            let text = format!("{} was first seen as the leader{term} at {at}.", next.node);
            self.state(text, [&*next.node]);
        }
    }

    /// Describes the faults of the backends during the operation that returned the wrong result.
    fn describe_backends(&mut self) {
        let Some(during) = interval_of(&self.observer) else { return };
        for node in self.nodes.faulty_nodes_in(during) {
            let faults = self.nodes.active_faults(&node, during, false);
            if let Some(fault) = faults.first().filter(|_| self.is_backend(&node)) {
                self.state(format!("{node} {}.", fault.phrase), [&*node]);
            }
        }
    }

    /// Returns whether `node` works behind the nodes that clients use, as a database does behind an
    /// application. In a store with a leader, the leader is described instead.
    fn is_backend(&self, node: &str) -> bool {
        self.facts.is_external()
            && !self.facts.has_leader
            && self.observer.answered_by().is_some()
            && self.history.operations().all(|operation| operation.answered_by() != Some(node))
    }

    /// Describes the role of `node` at time `now`, when `leader` was the last known leader. `next`
    /// is a leader that was recorded just afterwards.
    fn describe_role(
        &mut self,
        node: &str,
        leader: &LeaderChange,
        next: Option<&LeaderChange>,
        now: u64,
    ) -> String {
        if leader.node == node {
            return leadership(leader, self.nodes.has_restarted_since(leader, now));
        }
        // Without terms, a leader that was interrupted may have been replaced unnoticed. So may any
        // leader during the final reads, which move the leadership faster than it is polled.
        let is_certain = next.is_none_or(|next| next.node != node)
            && !self.is_final_read(&self.observer)
            && (leader.term > 0 || !self.nodes.was_interrupted(leader, now));
        let Some(own) = self.nodes.last_election_of(node, now) else {
            self.facts.is_follower = is_certain;
            return "was not seen to be the leader".to_owned();
        };
        // A node does not remain the leader across a restart.
        self.facts.deposed = !self.nodes.has_restarted_since(own, now);
        self.facts.is_follower = is_certain && !self.facts.deposed;
        let is_latest = self.nodes.successor_of(own).is_some_and(|it| it.node == leader.node);
        let article = if is_latest { "the" } else { "a" };
        format!("was {article} former leader{}", own.term_text(" (", ")"))
    }

    /// Determines whether a fault kept the former leader `node` from hearing of its successor.
    /// Describes that fault if it ended just before the operation.
    fn describe_missed_election(&mut self, node: &str, during: Interval) -> Option<String> {
        let own = self.nodes.last_election_of(node, during.to).filter(|_| self.facts.deposed)?;
        let replaced = self.nodes.successor_of(own)?.time_ns.saturating_sub(LEADER_POLL_LAG_NS);
        let from = replaced.max(during.from.saturating_sub(STEP_DOWN_TIME_NS));
        let fault = self.nodes.last_isolation(node, Interval { from, to: during.to })?;
        self.facts.was_isolated = true;
        fault.phrase_if_ended_before(during.from)
    }

    /// Describes the faults that affected `node` during `operation`, network faults first, skipping
    /// any already mentioned.
    fn describe_faults(
        &mut self,
        operation: &Operation<'_>,
        node: &str,
        during: Interval,
    ) -> Vec<String> {
        let mut faults = self.nodes.active_faults(node, during, operation.outcome() == Outcome::Ok);
        self.facts.clocks |= faults.iter().any(|it| it.component() == AffectedComponent::Clock);
        faults.retain(|fault| !self.mentioned_faults.contains(&fault.fault));
        sort::by(&mut faults, ActiveFault::component);
        faults.truncate(MAX_FAULTS_PER_NODE);
        self.mentioned_faults.extend(faults.iter().map(|fault| fault.fault));
        faults.into_iter().map(|fault| fault.phrase).collect()
    }

    /// Treats a missed delete as a resurrection if the serving node cannot simply have been behind:
    /// it acknowledged the delete itself, or the store is known to use tombstones.
    fn recognise_resurrection(&mut self) {
        let facts = &self.facts;
        let has_tombstones = matches!(facts.built_in, Some(BuiltIn::Paxos | BuiltIn::Eventual));
        if self.other.is_some_and(|other| is_delete(&other))
            && matches!(self.symptom, Symptom::Stale | Symptom::Lost)
            && (has_tombstones || facts.same_node && !facts.has_leader)
        {
            self.symptom = Symptom::Resurrected;
        }
    }

    /// Describes the operation that the wrong result contradicts, and the node that served it.
    fn describe_conflicting_operation(&mut self) {
        let Some(other) = self.other else { return };
        let (Some(node), Some(during)) = (other.answered_by(), interval_of(&other)) else { return };
        let label = truncate_with_ellipsis(&OperationLine::of(self.history, other.id()).label, 40);
        let at = format_time(during.to);
        let had = if other.ret() < self.observer.ret() { "had " } else { "" };
        let mut text = match other.outcome() {
            Outcome::Ok if is_read(other.f(), || other.input()) => {
                format!("{node} {had}returned `{label}` at {at}")
            }
            Outcome::Ok => format!("{node} {had}acknowledged `{label}` at {at}"),
            Outcome::Fail => format!("{node} was sent `{label}`, which failed at {at}"),
            Outcome::Info => format!("{node} was sent `{label}`, which is indeterminate"),
        };
        let faults = self.describe_faults(&other, node, during);
        if !faults.is_empty() {
            text += &format!("; it {}", join_with_and(&faults));
        }
        self.state(text + ".", [node]);
    }

    /// Describes the last restart between the two conflicting operations, or before the only one.
    /// Also notes the elections and power losses of that period.
    fn describe_restarts(&mut self) {
        let Some(own) = interval_of(&self.observer) else { return };
        let other = self.other.as_ref().and_then(interval_of);
        let within = match other {
            Some(other) => Interval { from: other.from.min(own.from), to: other.to.max(own.to) },
            None => Interval { from: 0, to: own.to },
        };
        let restarts = self.nodes.restarts_in(within);
        let has_lost_power = (self.nodes.shutdowns_in(Shutdown::PowerLoss, within))
            .any(|(node, at)| self.may_hold_value(&node, at));
        self.facts.lost_power = has_lost_power;
        let Some(other) = other else {
            let last = restarts.iter().rfind(|it| it.time_ns <= own.from);
            if let Some(last) = last.filter(|_| self.facts.is_external()) {
                self.state_restart("Before that", last);
            }
            return;
        };
        self.facts.restarted = !restarts.is_empty();
        // A new version may also fail to read what the old one has stored.
        self.facts.holder_restarted = !self.nodes.has_upgrade_before(within.to)
            && (restarts.iter().flat_map(|restart| &restart.nodes))
                .any(|node| self.may_hold_value(node, within.from));
        self.facts.elected = self.nodes.has_election_in(within);
        let is_stale = matches!(self.symptom, Symptom::Stale | Symptom::SessionAnomaly);
        if is_stale && self.facts.deposed {
            return;
        }
        let gap = other.to.min(own.to)..=other.from.max(own.from);
        if let Some(last) = restarts.iter().rfind(|it| gap.contains(&it.time_ns)) {
            self.state_restart("Between the two operations", last);
        }
    }

    fn state_restart(&mut self, when: &str, restart: &Restart) {
        let Restart { nodes, how, time_ns } = restart;
        // For several nodes, the history records only the first restart.
        let verb = if nodes.len() == 1 { "restarted at" } else { "were down until" };
        let (who, at, how) = (join_with_and(nodes), format_time(*time_ns), how.verb());
        self.state(format!("{when}, {who} {verb} {at} ({how})."), nodes.iter().map(String::as_str));
    }

    /// Returns whether `node` may have held the value at time `at`: it served either operation, is a
    /// backend, or was the leader.
    fn may_hold_value(&self, node: &str, at: u64) -> bool {
        let operations = self.other.iter().chain([&self.observer]);
        let served: Vec<&str> = operations.filter_map(|it| it.answered_by()).collect();
        let has_led = self.nodes.leader_at(at).is_some_and(|leader| leader.node == node);
        served.is_empty() || served.contains(&node) || has_led || self.is_backend(node)
    }

    /// Describes the latest clock fault on any node. Every node's clock matters if the store orders
    /// writes by timestamp.
    fn describe_clocks(&mut self) {
        if self.facts.needs_agreement || self.facts.clocks {
            return;
        }
        let during = interval_of(&self.observer);
        if let Some((node, phrase)) = during.and_then(|it| self.nodes.latest_clock_fault(it.to)) {
            self.facts.clocks = true;
            self.state(format!("{node} {phrase}."), [&*node]);
        }
    }

    /// Uses later reads to decide whether the value that a read missed was lost or only temporarily
    /// invisible.
    fn describe_later_reads(&mut self) {
        if !matches!(self.symptom, Symptom::Stale | Symptom::Lost | Symptom::Other) {
            return;
        }
        let Some(other) = self.other else { return };
        let Some(missed) = MissedWrite::find(self.history, other, self.observer) else { return };
        match missed.later_reads(|read| self.is_final_read(read)) {
            LaterReads::Returned(later) => self.describe_returned_value(&missed, &later),
            LaterReads::Missed(reads) => {
                // Other replicas may merely lag. The loss shows at the node that had the value, or
                // in the final reads, which follow recovery.
                let is_lost = reads.iter().any(|read| {
                    self.is_final_read(read)
                        || read.answered_by().is_some_and(|it| Some(it) == other.answered_by())
                });
                let reads = many(reads.len(), "later read");
                let text = if is_lost {
                    self.symptom = Symptom::Lost;
                    format!("The acknowledged value is lost: {reads} did not return it either.")
                } else {
                    format!("The value is also missing from {reads}.")
                };
                self.state(text, []);
            }
            LaterReads::Inconclusive => {}
        }
    }

    fn describe_returned_value(&mut self, missed: &MissedWrite<'_>, later: &Operation<'_>) {
        let has_diverged = later.answered_by() != self.observer.answered_by() && missed.is_gap();
        self.facts.seen_again = true;
        self.symptom = if has_diverged { Symptom::Reordered } else { Symptom::Stale };
        // If a former leader served the stale read, no further explanation is needed.
        if let (Some(node), Some(time)) = (later.answered_by(), later.return_time())
            && (has_diverged || !self.facts.deposed)
        {
            let at = format_time(time);
            self.state(format!("The value still existed: {node} returned it at {at}."), [node]);
        }
    }

    fn is_final_read(&self, read: &Operation<'_>) -> bool {
        self.final_reads_ns.is_some_and(|start| read.call_time() >= Some(start))
    }

    /// Returns whether the wrong result is that of several final reads, and of all. No node stands out then.
    fn is_result_of_every_node(&self) -> bool {
        let observer = self.observer;
        let is_alike = |read: &Operation<'_>| {
            (read.f(), read.key(), read.outcome()) == (observer.f(), observer.key(), Outcome::Ok)
        };
        let reads = self.history.operations().filter(|it| self.is_final_read(it) && is_alike(it));
        let results: Vec<_> = reads.map(|read| read.output()).collect();
        self.is_final_read(&observer)
            && results.len() > 1
            && results.iter().all(|result| *result == observer.output())
    }

    /// States whether any fault was active, for a history that does not name the serving nodes.
    fn describe_any_fault(&mut self) {
        let Some(during) = interval_of(&self.observer) else { return };
        let overlapping = Vec::from_iter(self.nodes.recorded_faults_in(during));
        let until_then = Interval { from: 0, ..during };
        let is_uncertain = self.nodes.recorded_faults_in(until_then).any(jepsen::is_unrecognised);
        let text = match overlapping.iter().rfind(|fault| fault.took_effect) {
            Some(fault) => format!("A fault was active at that time: {}.", fault.sentence),
            None if overlapping.is_empty() && !is_uncertain => {
                "No fault was active at that time.".to_owned()
            }
            None => return,
        };
        self.state(text, []);
    }
}

/// Describes a leader's tenure. After an interruption, only its start is known.
fn leadership(leader: &LeaderChange, was_interrupted: bool) -> String {
    let since = format_time(leader.time_ns);
    match was_interrupted {
        true => format!("was the last known leader ({}from {since})", leader.term_text("", ", ")),
        false => format!("had led{} since {since}", leader.term_text(" ", "")),
    }
}

/// Returns the interval from the operation's invocation to its completion.
fn interval_of(operation: &Operation<'_>) -> Option<Interval> {
    let from = operation.call_time()?;
    Some(Interval { from, to: operation.return_time().unwrap_or(from) })
}
