//! Diagnoses a violation: the state of the cluster at the time, and likely bugs to look for.
//!
//! The verdict describes *what* went wrong as seen by clients. The history also records which node
//! served each operation, which node was leader, and which nodes were partitioned, paused or
//! restarted. This module combines the two. It states only recorded facts ("was cut off when it
//! responded") and never claims causation. The result is data, which reports render.
//!
//! | module | purpose |
//! |---|---|
//! | `conflict` | finds the two conflicting operations and classifies the violation |
//! | `nodes` | reconstructs each node's state at a given time |
//! | `clocks` | computes clock offsets |
//! | `suspects` | selects the likely bugs |
//!
//! The approach is that of a post-mortem: Jepsen's analyses name the responding node and the active
//! partition, and Lu et al. (MUCHI, ASPLOS 2008) classify bugs by mechanism.

pub mod clocks;
mod conflict;
mod formatting;
pub mod nodes;
pub mod suspects;

#[cfg(test)]
mod tests;

use std::borrow::Cow;

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::history::{History, Operation, Outcome};
use rashomon_nemesis::{Action, Shutdown};
use serde::{Deserialize, Serialize};

use crate::guarantees::{self, LINEARIZABLE, Row};
use crate::operation::{TRANSACTION, is_read};
use crate::results::{Coverage, Finding, OperationLine};
use crate::run::FINAL_READERS;
use crate::run::fault_log::FaultSpan;
use conflict::{Conflict, LaterReadEvidence, Symptom};
use formatting::{format_time, join_with_and};
use nodes::{ActiveFault, AffectedComponent, ClusterTimeline, Interval};
use suspects::ViolationFacts;

/// The diagnosis of a violation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Diagnosis"))]
pub struct Cause {
    /// Facts about the cluster at the time of the violation, most relevant first.
    pub because: Vec<Statement>,
    /// Bugs to look for in the store's code, most likely first.
    pub look_for: Vec<Suspect>,
}

/// A fact taken from the history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Statement {
    /// The fact as a sentence.
    pub text: String,
    /// The nodes that the sentence mentions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
}

/// A kind of bug that could explain a violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Suspect {
    /// Short identifier, such as `follower-read`.
    pub name: Cow<'static, str>,
    /// Description of the bug, phrased to follow `look for`.
    pub what: Cow<'static, str>,
    /// Real systems that had such a bug; empty if there is no well-known example.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub seen_in: Cow<'static, str>,
}

/// The history and check results from which [`Cause::of`] diagnoses a violation.
#[derive(Clone, Copy, Debug)]
pub struct Case<'a> {
    /// The history that contains the violation.
    pub history: &'a History,
    /// The run's faults and leader changes.
    pub coverage: &'a Coverage,
    /// The linearizability violation, if there is one.
    pub finding: Option<&'a Finding>,
    /// The result of checking each guarantee.
    pub guarantees: &'a [Row],
    /// The system's name and settings; empty if unknown.
    pub system: &'a str,
}

impl Cause {
    /// Diagnoses the first violated guarantee. Returns `None` if there is no violation or nothing
    /// to report about it.
    pub fn of(case: &Case<'_>) -> Option<Self> {
        let row = guarantees::first_violated(case.guarantees);
        let conflict = match (case.finding, row) {
            // `case.guarantees` is empty if only linearizability was checked.
            (Some(finding), None) if case.guarantees.is_empty() => {
                Conflict::from_linearizability_violation(finding)
            }
            (Some(finding), Some(row)) if row.guarantee == LINEARIZABLE => {
                Conflict::from_linearizability_violation(finding)
            }
            (_, row) => Conflict::from_guarantee_violation(case.history, row?)?,
        };
        // Weaker guarantees allow replicas to diverge temporarily.
        let is_weak = |row: &Row| row.guarantee.parse::<Guarantee>().is_ok();
        let needs_agreement = row.is_none_or(|row| row.transactions.is_some() || !is_weak(row));
        let cause = CauseBuilder::new(case, conflict, needs_agreement).build();
        (!cause.because.is_empty() || !cause.look_for.is_empty()).then_some(cause)
    }

    /// Adds a violation of one of the store's internal invariants to the diagnosis. `what`
    /// describes the violation, and `suspects` names the likely bugs.
    pub fn add_invariant_violation(&mut self, what: &str, suspects: &[&str]) {
        let what = truncate_text(what, 120);
        self.because.push(Statement::new(
            format!("The first internal invariant violation was: {what}."),
            [],
        ));
        // List the invariant's most likely bug first, then the bugs suggested by the client
        // history, then the invariant's other bugs.
        let mut inside = suspects::find_by_names(suspects).into_iter();
        let first = inside.next();
        let seen = std::mem::take(&mut self.look_for);
        for suspect in first.into_iter().chain(seen).chain(inside) {
            if self.look_for.len() < MAX_SUSPECTS && !self.look_for.contains(&suspect) {
                self.look_for.push(suspect);
            }
        }
    }

    /// Creates a diagnosis for an invariant violation that clients did not observe. `suspects`
    /// names the likely bugs. Returns `None` if none of the names is known.
    pub fn suspecting(suspects: &[&str]) -> Option<Self> {
        let look_for = suspects::find_by_names(suspects);
        (!look_for.is_empty()).then(|| Cause { because: Vec::new(), look_for })
    }

    /// Returns the facts about the cluster as one paragraph.
    pub fn explanation(&self) -> String {
        self.because.iter().map(|it| &*it.text).collect::<Vec<_>>().join(" ")
    }

    /// Returns the likely bugs as one sentence, without a full stop.
    pub fn hints(&self) -> String {
        self.look_for.iter().map(ToString::to_string).collect::<Vec<_>>().join("; or ")
    }
}

impl std::fmt::Display for Suspect {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &*self.seen_in {
            "" => f.write_str(&self.what),
            seen_in => write!(f, "{} (as in {seen_in})", self.what),
        }
    }
}

impl Statement {
    fn new<'n>(text: String, nodes: impl IntoIterator<Item = &'n str>) -> Self {
        Statement { text, nodes: nodes.into_iter().map(str::to_owned).collect() }
    }
}

/// Returns whether a store's name has the setting `reads=lease`, as in `raft:reads=lease`.
fn reads_by_lease(system: &str) -> bool {
    let settings = system.split_once(':').map_or("", |(_, settings)| settings);
    settings.split(',').any(|setting| setting == "reads=lease")
}

/// Stores whose algorithms are known, so a likely bug can be suggested without direct evidence.
const BUILT_IN_STORES: [&str; 4] = ["raft", "paxos", "eventual", "single"];

/// Maximum number of likely bugs in a diagnosis.
const MAX_SUSPECTS: usize = 2;

/// Maximum number of faults reported per node.
const MAX_FAULTS_PER_NODE: usize = 2;

/// Builds a [`Cause`]: collects sentences about the cluster's state, and the facts used to select
/// likely bugs.
struct CauseBuilder<'a> {
    history: &'a History,
    nodes: ClusterTimeline<'a>,
    conflict: Conflict,
    facts: ViolationFacts,
    because: Vec<Statement>,
    /// IDs of the faults that the diagnosis already mentions.
    mentioned_faults: Vec<u64>,
}

impl<'a> CauseBuilder<'a> {
    fn new(case: &Case<'a>, conflict: Conflict, needs_agreement: bool) -> Self {
        let observer = case.history.operation(conflict.observer);
        let since =
            conflict.other.and_then(|id| case.history.operation(id).call_time()).unwrap_or(0);
        let between = since..=observer.return_time().unwrap_or(u64::MAX);
        let is_power_loss = |fault: &FaultSpan| {
            fault.took_effect
                && matches!(fault.action(), Some(Action::Shutdown(Shutdown::Unplug, _)))
        };
        let facts = ViolationFacts {
            is_built_in: BUILT_IN_STORES
                .contains(&case.system.split(':').next().unwrap_or_default()),
            lost_power: case
                .coverage
                .faults
                .iter()
                .any(|it| is_power_loss(it) && between.contains(&it.from_ns)),
            has_system_name: !case.system.is_empty(),
            has_leader: !case.coverage.leaders.is_empty(),
            needs_agreement,
            leases: reads_by_lease(case.system),
            transactions: observer.f() == TRANSACTION,
            ..ViolationFacts::default()
        };
        let nodes = ClusterTimeline::new(case.coverage);
        let (because, mentioned_faults) = (Vec::new(), Vec::new());
        CauseBuilder { history: case.history, nodes, conflict, facts, because, mentioned_faults }
    }

    fn build(mut self) -> Cause {
        let observer = self.history.operation(self.conflict.observer);
        let other = self.conflict.other.map(|id| self.history.operation(id));
        self.refine_classification(&observer, other.as_ref());
        self.describe_serving_node(&observer, other.as_ref());
        if let Some(other) = &other {
            self.describe_conflicting_operation(other);
            self.describe_events_between(other, &observer);
        } else if !self.facts.is_built_in && self.facts.has_system_name {
            self.describe_last_restart(&observer);
        }
        self.describe_clocks(&observer);
        self.check_later_reads();
        if self.because.is_empty() && self.nodes.has_events() {
            let text = "No fault was active at that time.".to_owned();
            self.because.push(Statement::new(text, []));
        }
        // If nothing is known about the system or its faults, only a transaction anomaly is
        // specific enough to suggest a bug.
        let look_for = match self.nodes.has_events()
            || self.facts.transactions
            || self.facts.has_system_name
        {
            true => suspects::most_likely(self.conflict.symptom, &self.facts),
            false => Vec::new(),
        };
        Cause { because: self.because, look_for }
    }

    /// Refines the classification of the violation, using only the two conflicting operations.
    fn refine_classification(&mut self, observer: &Operation<'_>, other: Option<&Operation<'_>>) {
        let Some(other) = other else { return };
        let deletes = other.f() == "delete" || other.f() == "write" && other.input().is_nil();
        if deletes && matches!(self.conflict.symptom, Symptom::Stale | Symptom::Lost) {
            self.conflict.symptom = Symptom::Resurrected;
        }
        self.facts.same_node =
            other.answered_by().is_some() && other.answered_by() == observer.answered_by();
        self.facts.other_pending = observer.ret() < other.ret();
    }

    /// Describes the node that returned the wrong result of `observer`: whether it was the leader,
    /// and which faults affected it.
    fn describe_serving_node(&mut self, observer: &Operation<'_>, other: Option<&Operation<'_>>) {
        let (Some(node), Some(during)) = (observer.answered_by(), operation_interval(observer))
        else {
            return;
        };
        let mut clauses = Vec::new();
        let leader = self.nodes.leader_at(during.from);
        let before = other.copied().and_then(Operation::return_time).unwrap_or(0);
        match (leader, self.nodes.last_election_of(node, during.from)) {
            (Some(leader), _) if leader.node == node => {
                self.facts.new_leader = leader.time_ns > before;
                clauses.push(format!(
                    "had led term {} since {}",
                    leader.term,
                    format_time(leader.time_ns)
                ));
            }
            (Some(_), Some(own)) => {
                self.facts.deposed = true;
                clauses.push(format!("was the former leader (term {})", own.term));
            }
            (Some(_), None) => {
                self.facts.is_follower = true;
                clauses.push("was not a known leader".to_owned());
            }
            (None, _) => {}
        }
        clauses.extend(self.describe_faults(node, during));
        let verb = if observer.outcome() == Outcome::Ok { "served" } else { "was sent" };
        let text = match clauses.is_empty() {
            true => format!("{node} {verb} the request, and no fault affected it then."),
            false => format!("{node} {verb} the request: it {}.", join_with_and(&clauses)),
        };
        if !clauses.is_empty() || self.nodes.has_events() {
            self.because.push(Statement::new(text, [node]));
        }
        if let Some(leader) = leader.filter(|leader| leader.node != node) {
            let since = format_time(leader.time_ns);
            let text = format!("{} had led term {} since {since}.", leader.node, leader.term);
            self.because.push(Statement::new(text, [&*leader.node]));
        }
    }

    /// Describes the faults that affected `node`, network faults first, skipping any already
    /// mentioned.
    fn describe_faults(&mut self, node: &str, during: Interval) -> Vec<String> {
        let mut active_faults = self.nodes.active_faults(node, during);
        self.facts.clocks |= active_faults
            .iter()
            .any(|active_fault| active_fault.component() == AffectedComponent::Clock);
        active_faults.retain(|active_fault| !self.mentioned_faults.contains(&active_fault.fault));
        active_faults.sort_by_key(ActiveFault::component);
        active_faults.truncate(MAX_FAULTS_PER_NODE);
        self.mentioned_faults.extend(active_faults.iter().map(|active_fault| active_fault.fault));
        active_faults.into_iter().map(|active_fault| active_fault.phrase).collect()
    }

    /// Describes `other`, the operation that the wrong result contradicts, and the node that served
    /// it.
    fn describe_conflicting_operation(&mut self, other: &Operation<'_>) {
        let (Some(node), Some(during)) = (other.answered_by(), operation_interval(other)) else {
            return;
        };
        let label = truncate_text(&OperationLine::of(self.history, other.id()).label, 40);
        let reads = is_read(other.f(), || other.input());
        let at = format_time(during.to);
        let mut text = match other.outcome() {
            Outcome::Ok if reads => format!("{node} had returned `{label}` at {at}"),
            Outcome::Ok => format!("{node} had acknowledged `{label}` at {at}"),
            Outcome::Fail => format!("{node} had rejected `{label}` at {at}"),
            Outcome::Info => format!("{node} had been sent `{label}`, which is indeterminate"),
        };
        let active_faults = self.describe_faults(node, during);
        if !active_faults.is_empty() {
            text += &format!("; it {}", join_with_and(&active_faults));
        }
        self.because.push(Statement::new(text + ".", [node]));
    }

    /// Describes the last node restart before the operation `observer`. Used when the violation
    /// involves only this operation, so there is no interval between two operations to describe.
    fn describe_last_restart(&mut self, observer: &Operation<'_>) {
        let Some(during) = operation_interval(observer) else { return };
        let restarted = self.nodes.restarts_in(Interval { from: 0, to: during.to });
        let Some((names, how, restart_ns)) = restarted.last() else { return };
        let nodes: Vec<String> = names.iter().cloned().collect();
        let (who, at, how) = (join_with_and(&nodes), format_time(*restart_ns), how.verb());
        self.because.push(Statement {
            text: format!("Before that, {who} restarted at {at} ({how})."),
            nodes,
        });
    }

    /// Describes the restarts and elections between the two conflicting operations, and records
    /// whether the membership changed.
    fn describe_events_between(&mut self, other: &Operation<'_>, observer: &Operation<'_>) {
        let (Some(first), Some(last)) = (operation_interval(other), operation_interval(observer))
        else {
            return;
        };
        let within = Interval { from: first.from.min(last.from), to: first.to.max(last.from) };
        self.facts.members = self.nodes.members_changed(Interval { from: 0, ..within });
        let restarted = self.nodes.restarts_in(within);
        let elected: Vec<_> = self.nodes.elections_in(within).collect();
        (self.facts.restarted, self.facts.elected) = (!restarted.is_empty(), !elected.is_empty());
        if matches!(self.conflict.symptom, Symptom::Stale | Symptom::SessionAnomaly)
            && self.facts.deposed
        {
            return;
        }
        let mut events = Vec::new();
        let mut nodes: Vec<String> = Vec::new();
        if let Some((names, how, restart_ns)) = restarted.last() {
            let names: Vec<&String> = names.iter().collect();
            events.push(format!(
                "{} restarted at {} ({})",
                join_with_and(&names),
                format_time(*restart_ns),
                how.verb()
            ));
            nodes.extend(names.into_iter().cloned());
        }
        let leader = self.nodes.leader_at(within.to);
        if let Some(leader) = elected.last().filter(|it| Some(**it) != leader) {
            events.push(format!("{} became leader of term {}", leader.node, leader.term));
            nodes.push(leader.node.clone());
        }
        if !events.is_empty() {
            let text = format!("Between the two operations, {}.", join_with_and(&events));
            self.because.push(Statement { text, nodes });
        }
    }

    /// Describes the latest clock fault on any node. Every node's clock matters if the store orders
    /// writes by timestamp.
    fn describe_clocks(&mut self, observer: &Operation<'_>) {
        let Some(during) = operation_interval(observer)
            .filter(|_| !self.facts.needs_agreement && !self.facts.clocks)
        else {
            return;
        };
        if let Some((node, active_fault)) = self.nodes.latest_clock_fault(during.to) {
            self.facts.clocks = true;
            self.because.push(Statement::new(format!("{node} {}.", active_fault.phrase), [&*node]));
        }
    }

    /// Uses later reads to decide whether the value that a read missed was lost or only temporarily
    /// invisible.
    fn check_later_reads(&mut self) {
        let symptom = self.conflict.symptom;
        if !matches!(symptom, Symptom::Stale | Symptom::Lost | Symptom::Other) {
            return;
        }
        // By the final reads, every node has had time to catch up, so a value missing then is not
        // due to lag.
        let is_final = self.history.operation(self.conflict.observer).process() >= FINAL_READERS;
        let replica_has_diverged = is_final || self.conflict.replica_has_diverged(self.history);
        match self.conflict.later_read_evidence(self.history) {
            LaterReadEvidence::SeenAgain(later) if replica_has_diverged => {
                self.conflict.symptom = Symptom::Reordered;
                let node = self.history.operation(later).answered_by().unwrap_or("another node");
                let text = format!("The replicas have diverged: {node} still has the value.");
                self.because.push(Statement::new(text, [node]));
            }
            LaterReadEvidence::SeenAgain(later) => {
                (self.conflict.symptom, self.facts.seen_again) = (Symptom::Stale, true);
                // If a former leader served the stale read, no further explanation is needed.
                let later = self.history.operation(later);
                if self.facts.deposed {
                    return;
                }
                if let (Some(node), Some(time)) = (later.answered_by(), later.return_time()) {
                    let text = format!(
                        "The value was not lost: {node} returned it at {}.",
                        format_time(time)
                    );
                    self.because.push(Statement::new(text, [node]));
                }
            }
            LaterReadEvidence::Gone(reads) => {
                self.conflict.symptom = Symptom::Lost;
                let reads = crate::figures::many(reads, "later read");
                let text =
                    format!("The acknowledged value is lost: {reads} did not return it either.");
                self.because.push(Statement::new(text, []));
            }
            LaterReadEvidence::Unknown => {}
        }
    }
}

/// Returns the interval from the operation's invocation to its completion.
fn operation_interval(operation: &Operation<'_>) -> Option<Interval> {
    let from = operation.call_time()?;
    Some(Interval { from, to: operation.return_time().unwrap_or(from) })
}

/// Truncates `text` to `max_chars` characters, ending with an ellipsis if it was cut.
fn truncate_text(text: &str, max_chars: usize) -> String {
    match text.chars().count() > max_chars {
        true => text.chars().take(max_chars - 1).chain(['…']).collect(),
        false => text.to_owned(),
    }
}
