//! Findings, and the one rule that turns them into a verdict.
//!
//! A finding is a reason why a result is not valid: either proof of a violation, or a gap in the
//! evidence. Verdicts are never assigned. [`Findings::verdict`] computes them by priority, as
//! Jepsen's `checker/merge-valid` does.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::guarantees::{self, Row, Status};
use super::process_exit::ProcessExit;
use crate::history::event::{Event, Process};
use crate::history::value::Value;

/// The name of the finding that a signal ended the workload early. The final reads may still follow.
pub const WORKLOAD_STOPPED: &str = "workload-stopped";

/// The overall verdict on a history or run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum VerdictKind {
    /// The guarantees were exercised, and they held.
    Valid,
    /// There is proof that the system is incorrect.
    Violation,
    /// The result is inconclusive: a limit was reached, or too little was tested.
    Unknown,
}

impl VerdictKind {
    /// Returns the verdict in capitals, as the terminal shows it.
    pub fn as_str(self) -> &'static str {
        match self {
            VerdictKind::Valid => "VALID",
            VerdictKind::Violation => "VIOLATION",
            VerdictKind::Unknown => "UNKNOWN",
        }
    }

    /// Combines two verdicts: a violation outranks unknown, which outranks valid.
    #[must_use]
    pub fn worst(self, other: VerdictKind) -> VerdictKind {
        match (self, other) {
            (VerdictKind::Valid, _) | (_, VerdictKind::Violation) => other,
            _ => self,
        }
    }
}

/// The category of a problem. Kinds are ordered by priority, and the problem with the highest
/// priority explains the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum FindingKind {
    /// A node violated the protocol that it must implement.
    Protocol,
    /// The history violates a guarantee that the system claims.
    Guarantee,
    /// A node exited without an injected fault causing it.
    Crash,
    /// A node logged a line that the store declares to be a bug, such as a failed assertion.
    LogPattern,
    /// The system did not become available or converge after every fault was healed.
    NotRecovered,
    /// An internal invariant of a store was violated.
    Invariant,
    /// The test itself failed midway: a fault command failed, or the disk was full.
    RunFailed,
    /// The run was stopped early because it exceeded a resource limit.
    OverBudget,
    /// The run was ended before the system had recovered and the final reads were complete.
    Interrupted,
    /// The check was split into shards by key, and some shards have no result.
    MissingShards,
    /// A guarantee could not be decided, usually because the search reached a limit.
    Undecided,
    /// No read succeeded during the workload, before the final reads.
    NoReads,
    /// No write succeeded during the workload.
    NoWrites,
    /// One kind of operation was tried often and never succeeded.
    AlwaysFailed,
    /// The history did not test the workload's main guarantee: no operation could have violated it.
    NotExercised,
    /// Faults were requested, and none was observed to take effect.
    NoEffectiveFault,
}

impl FindingKind {
    /// Every kind with its name, in order of priority.
    const NAMES: [(FindingKind, &'static str); 16] = [
        (FindingKind::Protocol, "protocol"),
        (FindingKind::Guarantee, "guarantee"),
        (FindingKind::Crash, "crash"),
        (FindingKind::LogPattern, "log-pattern"),
        (FindingKind::NotRecovered, "not-recovered"),
        (FindingKind::Invariant, "invariant"),
        (FindingKind::RunFailed, "run-failed"),
        (FindingKind::OverBudget, "over-budget"),
        (FindingKind::Interrupted, "interrupted"),
        (FindingKind::MissingShards, "missing-shards"),
        (FindingKind::Undecided, "undecided"),
        (FindingKind::NoReads, "no-reads"),
        (FindingKind::NoWrites, "no-writes"),
        (FindingKind::AlwaysFailed, "always-failed"),
        (FindingKind::NotExercised, "not-exercised"),
        (FindingKind::NoEffectiveFault, "no-effective-fault"),
    ];

    /// Returns every kind, in order of priority.
    pub fn all() -> impl Iterator<Item = FindingKind> {
        Self::NAMES.into_iter().map(|(kind, _)| kind)
    }

    /// Returns the name used in JSON and in histories, such as `no-writes`.
    pub fn as_str(self) -> &'static str {
        Self::NAMES[self as usize].1
    }

    pub(super) fn named(name: &str) -> Option<Self> {
        Self::all().find(|kind| kind.as_str() == name)
    }

    /// Returns the verdict that a finding of this kind causes, unless the finding is
    /// [waived](Finding::waived).
    pub fn verdict(self) -> VerdictKind {
        if self <= FindingKind::Invariant { VerdictKind::Violation } else { VerdictKind::Unknown }
    }

    /// Returns whether this kind means that the run or check finished, but tested too little for a
    /// VALID verdict.
    pub fn is_lack_of_evidence(self) -> bool {
        self >= FindingKind::NoReads
    }
}

impl fmt::Display for FindingKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A reason why the verdict is not VALID: a violation, or a gap in what was tested.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Finding {
    /// The problem's category.
    pub kind: FindingKind,
    /// The name of the guarantee, invariant, log pattern or operation that the problem is about, if
    /// any. Runs that show the same problem have the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// A one-line description.
    pub message: String,
    /// Supporting lines, such as the end of a node's log.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<String>,
    /// Whether the problem is reported without affecting the verdict.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waived: bool,
    /// The time at which the history records the problem, in nanoseconds since the start of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_ns: Option<u64>,
    /// How a node's process ended, if that is the problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit: Option<ProcessExit>,
    /// Whether a node crashed while it was being stopped gracefully.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub during_stop: bool,
    /// A line for the store file or the command line, which declares this behaviour as expected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub declaration: Option<String>,
}

impl Finding {
    /// The `process` field of the history events that record findings.
    pub const PROCESS: &'static str = "monitor";
    /// The name of the finding that replicas still differ, but nobody has stated a deadline for them.
    pub const NO_DEADLINE: &str = "no-deadline";
    /// The `f` field of the history events that record findings.
    pub const FUNCTION: &'static str = "finding";

    /// Creates a finding. Lines of `message` after the first become its details.
    pub fn new(kind: FindingKind, message: impl AsRef<str>) -> Self {
        let mut lines = message.as_ref().lines().map(str::to_owned);
        let message = lines.next().unwrap_or_default();
        Finding {
            kind,
            name: None,
            message,
            details: lines.collect(),
            waived: false,
            time_ns: None,
            exit: None,
            during_stop: false,
            declaration: None,
        }
    }

    /// Returns the finding that `row` implies, if it is a claimed guarantee that is violated or
    /// undecided.
    pub fn of_row(row: &Row) -> Option<Self> {
        let kind = match row.verdict {
            Status::Violated if row.given => FindingKind::Guarantee,
            Status::Unknown if row.given => FindingKind::Undecided,
            _ => return None,
        };
        let message = guarantees::sentence(row);
        Some(Finding { message, ..Finding::new(kind, "").named(&*row.guarantee) })
    }

    /// Sets the [name](Self::name).
    #[must_use]
    pub fn named(self, name: impl Into<String>) -> Self {
        Finding { name: Some(name.into()), ..self }
    }

    /// Appends lines to the [details](Self::details).
    #[must_use]
    pub fn with_details(mut self, lines: impl IntoIterator<Item = String>) -> Self {
        self.details.extend(lines);
        self
    }

    /// Returns `true` if this is a violation that no later events can undo.
    pub fn is_certain_violation(&self) -> bool {
        let is_provisional = self.kind == FindingKind::Guarantee
            && self.name.as_deref().is_some_and(guarantees::needs_final_state);
        self.kind.verdict() == VerdictKind::Violation && !self.waived && !is_provisional
    }

    /// Returns whether this shows that the run ended before the final reads were complete.
    pub(crate) fn cuts_run_short(&self) -> bool {
        matches!(self.kind, FindingKind::RunFailed | FindingKind::Interrupted)
            && self.name.as_deref() != Some(WORKLOAD_STOPPED)
    }

    /// Returns the value of the history event that records this finding.
    pub fn to_value(&self) -> Value {
        let details = self.details.iter().map(Value::text);
        let fields = [
            ("kind", Some(Value::text(self.kind.as_str()))),
            ("name", self.name.as_ref().map(Value::text)),
            ("message", Some(Value::text(&self.message))),
            ("details", (details.len() > 0).then(|| Value::list(details))),
            ("waived", self.waived.then_some(Value::Bool(true))),
            ("exit", self.exit.map(ProcessExit::to_value)),
            ("during_stop", self.during_stop.then_some(Value::Bool(true))),
            ("declaration", self.declaration.as_ref().map(Value::text)),
        ];
        Value::map(fields.into_iter().filter_map(|(key, value)| Some((Value::text(key), value?))))
    }

    /// Parses the finding that a history event records, if any. A kind that this release does not
    /// know is read as [`FindingKind::Undecided`], so that it still prevents a VALID verdict.
    pub fn of_event(event: &Event) -> Option<Self> {
        if !matches!(&event.process, Process::Named(name) if &**name == Self::PROCESS) {
            return None;
        }
        let field = |name: &str| {
            let Value::Map(pairs) = &event.value else { return None };
            pairs.iter().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
        };
        let text = |name: &str| field(name).and_then(Value::as_text);
        match &*event.f {
            Self::FUNCTION => {
                let kind = text("kind").and_then(FindingKind::named);
                let message = match (kind, text("message")) {
                    (Some(_), Some(message)) => message.to_owned(),
                    _ => format!("the history records a problem: {}", event.value),
                };
                let details = field("details").and_then(Value::as_list).unwrap_or_default();
                let finding = Finding {
                    name: text("name").map(str::to_owned),
                    waived: field("waived") == Some(&Value::Bool(true)),
                    time_ns: event.time,
                    exit: field("exit").and_then(ProcessExit::of_value),
                    during_stop: field("during_stop") == Some(&Value::Bool(true)),
                    declaration: text("declaration").map(str::to_owned),
                    ..Finding::new(kind.unwrap_or(FindingKind::Undecided), message)
                };
                Some(finding.with_details(details.iter().map(Value::name)))
            }
            "over-budget" => {
                let message = format!("the run was ended early: {}", event.value.name());
                Some(Finding::new(FindingKind::OverBudget, message))
            }
            _ => None,
        }
    }
}

/// All problems in one history or run, in order of priority.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(from = "Vec<Finding>")]
pub struct Findings(Vec<Finding>);

impl Findings {
    /// Returns the findings recorded among `events`.
    pub fn of_events(events: &[Event]) -> Self {
        events.iter().filter_map(Finding::of_event).collect()
    }

    /// Returns the findings that a table of guarantees implies. See [`Finding::of_row`].
    pub fn of_rows(rows: &[Row]) -> Self {
        rows.iter().filter_map(Finding::of_row).collect()
    }

    /// Adds a finding, unless it is a duplicate. Findings that report too little testing are
    /// duplicates if their kind and name match, even if their messages differ.
    pub fn add(&mut self, finding: Finding) {
        let is_same = |known: &Finding| {
            (known.kind, &known.name) == (finding.kind, &finding.name)
                && (known.kind.is_lack_of_evidence() || known.message == finding.message)
        };
        if !self.0.iter().any(is_same) {
            self.0.insert(self.0.partition_point(|known| known.kind <= finding.kind), finding);
        }
    }

    /// Keeps the findings of `kind` on record, but stops them from affecting the verdict.
    pub fn waive(&mut self, kind: FindingKind) {
        self.waive_if(|finding| finding.kind == kind);
    }

    /// Like [`waive`](Self::waive), for the findings that `is_waived` selects.
    pub(crate) fn waive_if(&mut self, is_waived: impl Fn(&Finding) -> bool) {
        for finding in &mut self.0 {
            finding.waived |= is_waived(finding);
        }
    }

    /// Returns all findings, waived ones included.
    pub fn iter(&self) -> impl Iterator<Item = &Finding> {
        self.0.iter()
    }

    /// Returns `true` if there are no findings.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the finding that decides the verdict, or `None` if the verdict is valid.
    pub fn decisive(&self) -> Option<&Finding> {
        self.iter().find(|finding| !finding.waived)
    }

    /// Computes the verdict from the findings that are not waived: VIOLATION if one proves a
    /// violation, UNKNOWN if there is any other, and otherwise VALID.
    pub fn verdict(&self) -> VerdictKind {
        self.decisive().map_or(VerdictKind::Valid, |finding| finding.kind.verdict())
    }

    /// Whether the verdict is unknown only because too little was tested.
    pub fn is_untested(&self) -> bool {
        self.decisive().is_some_and(|finding| finding.kind.is_lack_of_evidence())
    }

    /// Returns whether a finding shows that the run ended before the final reads were complete.
    pub fn is_cut_short(&self) -> bool {
        self.iter().any(Finding::cuts_run_short)
    }
}

impl Extend<Finding> for Findings {
    fn extend<I: IntoIterator<Item = Finding>>(&mut self, findings: I) {
        findings.into_iter().for_each(|finding| self.add(finding));
    }
}

impl FromIterator<Finding> for Findings {
    fn from_iter<I: IntoIterator<Item = Finding>>(findings: I) -> Self {
        let mut all = Findings::default();
        all.extend(findings);
        all
    }
}

impl From<Vec<Finding>> for Findings {
    fn from(findings: Vec<Finding>) -> Self {
        findings.into_iter().collect()
    }
}

impl IntoIterator for Findings {
    type Item = Finding;
    type IntoIter = std::vec::IntoIter<Finding>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::event::{Event, EventType, Process};

    fn event(value: Value) -> Event {
        Event {
            index: 0,
            time: None,
            process: Process::Named(Finding::PROCESS.into()),
            kind: EventType::Info,
            f: Finding::FUNCTION.into(),
            key: None,
            value,
            node: None,
            error: None,
            line: 0,
        }
    }

    #[test]
    fn every_finding_kind_round_trips_through_events_and_json() {
        for (position, kind) in FindingKind::all().enumerate() {
            assert_eq!(kind as usize, position);
            assert_eq!(serde_json::json!(kind), kind.as_str());
            let plain = Finding::new(kind, "n3 exited: status 134");
            let full = plain.clone().named("a: b").with_details(["panic".into(), "at x".into()]);
            let typed = |exit| Finding {
                waived: true,
                exit: Some(exit),
                during_stop: true,
                declaration: Some("expected_exits = []".into()),
                ..full.clone()
            };
            for finding in [plain, typed(ProcessExit::Status(2)), typed(ProcessExit::Signal(11))] {
                assert_eq!(Finding::of_event(&event(finding.to_value())).as_ref(), Some(&finding));
                assert_eq!(Finding::deserialize(serde_json::json!(finding)).unwrap(), finding);
            }
        }
    }

    #[test]
    fn the_verdict_is_the_worst_of_all_findings_that_are_not_waived() {
        assert_eq!(Findings::default().verdict(), VerdictKind::Valid);
        for one in FindingKind::all() {
            for other in FindingKind::all().filter(|other| *other != one) {
                let mut both: Findings =
                    [one, other].map(|it| Finding::new(it, "")).to_vec().into();
                assert_eq!(both.verdict(), one.verdict().worst(other.verdict()));
                both.waive(one);
                assert_eq!(both.verdict(), other.verdict());
                both.waive(other);
                assert_eq!((both.verdict(), both.iter().count()), (VerdictKind::Valid, 2));
            }
        }
    }

    #[test]
    fn a_finding_of_a_newer_release_is_not_ignored() {
        let value = Value::map([(Value::text("kind"), Value::text("bad-weather"))]);
        let findings = Findings::of_events(&[event(value)]);
        assert_eq!(findings.verdict(), VerdictKind::Unknown);
        assert!(findings.decisive().unwrap().message.contains("bad-weather"));
    }

    #[test]
    fn a_waived_violation_is_not_certain_and_hides_no_other() {
        for kind in FindingKind::all().filter(|kind| kind.verdict() == VerdictKind::Violation) {
            let waived = Finding { waived: true, ..Finding::new(kind, "n1 exited") };
            let real = Finding::new(kind, "n2 exited");
            assert!(real.is_certain_violation() && !waived.is_certain_violation());
            let findings = Findings::from(vec![waived, real.clone(), real.clone()]);
            assert_eq!(findings.decisive(), Some(&real));
            assert_eq!(findings.iter().count(), 2);
        }
    }
}
