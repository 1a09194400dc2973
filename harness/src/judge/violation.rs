//! Splits the results of a run into separate violations, and ranks them by severity.
//!
//! A node that crashed does not recover, so that is not a separate violation. Lost writes make reads
//! stale, so other anomalies in such a run are marked as possible consequences.

use std::cmp::Reverse;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::model::cause::Cause;
use rashomon_checker::internal::transactions::anomaly::Anomaly;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_checker::internal::verdict::guarantees::{self, LINEARIZABLE, Row, Status};
use rashomon_checker::internal::verdict::process_exit::ProcessExit;
use serde::{Deserialize, Serialize};

use super::failed_check::FailedCheck;
use super::fault_kinds::{self, Kinds};
use super::signature::Signature;
use crate::logs::fatal::{Fatal, is_generic};
use crate::logs::{errors, templates};
use crate::results::Results;
use crate::workload::commands::test_results::message::message_template;

/// The names of symptoms that several guarantees share.
pub mod symptoms {
    pub(crate) const ANY: &str = "any";
    /// An acknowledged write is gone.
    pub const LOST_WRITE: &str = "lost-write";
    /// A read missed an earlier write.
    pub const STALE_READ: &str = "stale-read";
    /// A node exited without a fault.
    pub const CRASH: &str = "crash";
    /// The healed cluster did not serve or agree.
    pub const NOT_RECOVERED: &str = "not-recovered";
}

/// The name of the finding that a cluster did not start after a crash during its first start.
pub const FIRST_START: &str = "first-start";
/// The name of the finding that a leader's term is lower than an earlier one.
pub const TERM_WENT_BACK: &str = "term-went-back";

/// The guarantees, other than linearizability, that any stale read violates.
const RECENCY_GUARANTEES: [&str; 3] = ["no-stale-reads", "regular", "safe"];
const REPLICAS_DIFFER: &str = "replicas-differ";

/// How much harm a violation does. The greatest value is the most severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Severity {
    /// The store did not recover.
    Outage,
    /// A node crashed, or logged a failed assertion.
    Crash,
    /// A client got a wrong result, or replicas differ.
    WrongResult,
    /// Acknowledged data is gone.
    DataLoss,
}

impl Severity {
    /// Returns the label shown in reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Severity::Outage => "outage",
            Severity::Crash => "crash",
            Severity::WrongResult => "wrong result",
            Severity::DataLoss => "data loss",
        }
    }
}

/// The reason why a violation does not count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Waiver {
    /// The name of the known issue, if the violation is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issue: Option<String>,
    /// The explanation that reports show.
    pub reason: String,
    /// Whether the store's documentation describes the violation.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_documented: bool,
    /// The kinds of fault that the waiver blames.
    #[serde(skip_serializing_if = "Kinds::is_empty")]
    pub blames: Kinds,
    /// Whether the violation may be real, so that the run is UNKNOWN.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub leaves_doubt: bool,
    /// Whether the known issue stands for every failure of the user's command.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub covers_suite: bool,
    /// Whether nothing excuses the violation, but it falls short of a proof.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_evidence: bool,
}

impl Waiver {
    /// Returns a waiver that is neither a known issue nor documented.
    pub fn because(reason: impl Into<String>) -> Self {
        Waiver { reason: reason.into(), ..Waiver::default() }
    }

    /// Returns the waiver of a finding that the run itself waived, such as a deliberate stop.
    pub fn expected() -> Self {
        Waiver::because("expected after the injected faults")
    }

    /// Returns the waiver of a violation that needs perfect clocks, which nobody has stated.
    pub fn unstated_clocks() -> Self {
        Waiver {
            leaves_doubt: true,
            ..Waiver::because("undecided until the store's clocks are stated")
        }
    }

    /// Returns the waiver of `finding`, if the run itself waived it.
    fn of_finding(finding: &Finding) -> Option<Self> {
        let evidence = || {
            let reason = "no injected fault explains this, so it may be a bug; it is no proof, \
                          because the reported term may lag or may not be stored";
            Waiver { is_evidence: true, ..Waiver::because(reason) }
        };
        let is_about_term = finding.name.as_deref() == Some(TERM_WENT_BACK);
        finding.waived.then(|| if is_about_term { evidence() } else { Waiver::expected() })
    }
}

/// One violation of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    #[serde(flatten)]
    /// What it has in common with others of its kind.
    pub signature: Signature,
    /// The kind of its finding.
    pub kind: FindingKind,
    /// How much harm it does.
    pub severity: Severity,
    /// What happened, as a sentence.
    pub why: String,
    /// The fatal log line of a crash, followed by its top frames.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fatal: Vec<String>,
    /// The error that a node logged just before it exited without a fatal line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// How a crashed process ended. Without a fatal line, only that tells a segmentation fault from a
    /// deliberate exit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit: Option<ProcessExit>,
    /// Whether a node crashed while it was being stopped gracefully.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub during_stop: bool,
    /// The kinds of fault that took effect before the violation.
    #[serde(default, skip_serializing_if = "Kinds::is_empty")]
    pub faults: Kinds,
    /// The time by which the violation had occurred, in nanoseconds, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_ns: Option<u64>,
    /// Whether this is the first internal invariant that a simulation found violated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_root_cause: bool,
    /// Whether writes that were lost in the same run may explain this anomaly.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows_loss: bool,
    /// Whether this is a violation only with perfect clocks, which nobody has stated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_stated_clocks: bool,
    /// The user's test, command or assertion that reported the violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<FailedCheck>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    /// Why it does not count, if it does not.
    pub waiver: Option<Waiver>,
}

impl Violation {
    /// Returns the violations in `results`, the most severe first. Waived findings are included.
    pub fn all(results: &Results) -> Vec<Self> {
        let rows = || {
            results
                .guarantees
                .iter()
                .filter(|row| row.verdict == Status::Violated || row.needs_stated_clocks())
        };
        // Linearizability implies these guarantees, and only its first violation is reported.
        let is_implied = |row: &Row| {
            (is_durability(row) || row.guarantee.ends_with("-from-nowhere"))
                && rows().any(|it| it.given && it.guarantee == LINEARIZABLE)
        };
        let rows = rows().filter(|row| row.given || is_implied(row));
        let mut all: Vec<Self> = rows.map(|row| Self::of_row(row, results)).collect();
        for finding in results.findings.iter() {
            let has_row = finding.kind == FindingKind::Guarantee
                && all.iter().any(|it| finding.name.as_ref() == Some(&it.signature.guarantee));
            if finding.kind.verdict() == VerdictKind::Violation && !has_row {
                let end = finding.time_ns.unwrap_or(u64::MAX);
                let faults = fault_kinds::of_run(&results.coverage.faults, end);
                all.push(Violation { faults, ..Self::of_finding(finding) });
            }
        }
        // The faults of a cluster that never came up are not recorded.
        for violation in all.iter_mut().filter(|it| it.signature.cause == "first-start") {
            violation.faults.insert(fault_kinds::KILL.to_owned());
        }
        // A node that stopped because of a fault was restarted, as after a kill.
        let stop = all.iter().find(|it| it.kind == FindingKind::Crash && it.waiver.is_some());
        if let Some(before) = stop.map(|it| it.faults.clone()).filter(|it| !it.is_empty()) {
            let is_later =
                |it: &&mut Self| it.severity > Severity::Crash && before.is_subset(&it.faults);
            for violation in all.iter_mut().filter(is_later) {
                violation.faults.insert(fault_kinds::KILL.to_owned());
            }
        }
        without_consequences(all)
    }

    /// Returns the violation of the unclaimed guarantee in `row`, or else the loss that explains it.
    pub(crate) fn of_unclaimed(row: &Row, results: &Results) -> Vec<Self> {
        let is_loss = |it: &&Row| is_durability(it) && it.verdict == Status::Violated;
        let rows = results.guarantees.iter().filter(is_loss).chain([row]);
        let mut all = without_consequences(rows.map(|row| Self::of_row(row, results)).collect());
        all.retain(|it| !it.follows_loss);
        all
    }

    /// Returns the violation of the guarantee in `row`, which is one of those of `results`.
    pub fn of_row(row: &Row, results: &Results) -> Self {
        let is_linearizability = row.guarantee == LINEARIZABLE;
        let counterexample = results.counterexample.as_ref().filter(|_| is_linearizability);
        let is_durable = |row: &Row| is_durability(row) && row.verdict == Status::Held;
        let is_loss = is_durability(row)
            || row.transactions.as_ref().is_some_and(|it| it.anomaly == Anomaly::LostAppend)
            || counterexample.is_some_and(|it| it.explanation.cause == Cause::LostUpdate)
                && !results.guarantees.iter().any(is_durable);
        // A later fault cannot have caused a violation that these operations prove.
        let proof = match counterexample {
            Some(counterexample) => counterexample.shown(),
            None => row.operations.iter().filter(|_| row.transactions.is_some()).collect(),
        };
        let end = proof.iter().filter_map(|it| it.to_ns.or(it.from_ns)).max();
        let at_ns = end.or_else(|| row.operations.iter().filter_map(|line| line.to_ns).max());
        let end = end.filter(|_| !is_loss);
        Violation {
            signature: Signature {
                guarantee: row.guarantee.to_string(),
                cause: results.cause_of(row),
            },
            kind: FindingKind::Guarantee,
            severity: if is_loss { Severity::DataLoss } else { Severity::WrongResult },
            why: guarantees::sentence(row),
            fatal: Vec::new(),
            last_error: None,
            exit: None,
            during_stop: false,
            faults: fault_kinds::of_run(&results.coverage.faults, end.unwrap_or(u64::MAX)),
            at_ns,
            is_root_cause: false,
            follows_loss: false,
            needs_stated_clocks: row.needs_stated_clocks(),
            check: None,
            waiver: row.needs_stated_clocks().then(Waiver::unstated_clocks),
        }
    }

    /// Returns the violation that `finding` reports.
    pub fn of_finding(finding: &Finding) -> Self {
        let severity = match (finding.kind, finding.name.as_deref()) {
            (FindingKind::Crash | FindingKind::LogPattern, _) => Severity::Crash,
            (FindingKind::NotRecovered, Some("data-missing")) => Severity::DataLoss,
            (FindingKind::NotRecovered, name) if name != Some(REPLICAS_DIFFER) => Severity::Outage,
            (_, Some(name)) if name.starts_with("no-lost-") => Severity::DataLoss,
            _ => Severity::WrongResult,
        };
        let fatal = match Fatal::find(&finding.details.join("\n")) {
            _ if severity > Severity::Crash => Vec::new(),
            Some(fatal) => [fatal.line].into_iter().chain(fatal.frames).collect(),
            None if finding.kind == FindingKind::LogPattern => {
                finding.details.iter().take(1).cloned().collect()
            }
            None => Vec::new(),
        };
        // A signal may strike long after the last error that was logged.
        let is_own_exit = matches!(finding.exit, Some(ProcessExit::Status(_)))
            || finding.name.as_deref() == Some(FIRST_START);
        let is_crash = finding.kind == FindingKind::Crash;
        let log = if is_own_exit && fatal.is_empty() { &finding.details[..] } else { &[] };
        Violation {
            signature: Signature::of_finding(finding),
            kind: finding.kind,
            severity,
            why: finding.message.clone(),
            fatal,
            last_error: errors::last_error(log).map(str::to_owned),
            exit: finding.exit.filter(|_| is_crash),
            during_stop: finding.during_stop && is_crash,
            faults: Kinds::new(),
            at_ns: None,
            is_root_cause: false,
            follows_loss: false,
            needs_stated_clocks: false,
            check: FailedCheck::of_finding(finding),
            waiver: Waiver::of_finding(finding),
        }
    }

    /// Returns a violation of which only the signature and the description are known.
    pub fn of_signature(signature: &Signature, why: &str) -> Self {
        Violation { signature: signature.clone(), ..Self::of_finding(&signature.to_finding(why)) }
    }

    /// Returns the text that identifies the violation whatever its symptoms, faults and commands:
    /// an [error's key](crash_key), or the name of an internal invariant or of a failed check.
    pub fn key(&self) -> Option<String> {
        match self.log_lines() {
            [line, frames @ ..] => Some(crash_key(line, frames)),
            [] => (self.is_root_cause || self.is_about_property())
                .then(|| self.command_key().unwrap_or_else(|| self.signature.cause.clone())),
        }
    }

    /// Returns the line in which a node says why it failed, followed by its top frames.
    pub fn log_lines(&self) -> &[String] {
        if self.fatal.is_empty() { self.last_error.as_slice() } else { &self.fatal }
    }

    /// Returns whether this violation keeps its run from being valid until something excuses it.
    pub fn needs_excuse(&self) -> bool {
        self.waiver.as_ref().is_none_or(|waiver| self.needs_stated_clocks && waiver.leaves_doubt)
    }

    /// Returns whether one of the user's tests, commands or assertions has failed.
    pub fn is_about_property(&self) -> bool {
        crate::workload::commands::names_property(&self.signature.cause)
    }

    /// Returns the name of the symptom, as a file of known issues gives it.
    pub fn symptom(&self) -> String {
        let Signature { guarantee, cause } = &self.signature;
        match self.kind {
            FindingKind::Guarantee if self.severity == Severity::DataLoss => symptoms::LOST_WRITE,
            FindingKind::Guarantee if RECENCY_GUARANTEES.contains(&&**guarantee) => {
                symptoms::STALE_READ
            }
            FindingKind::Crash | FindingKind::LogPattern => symptoms::CRASH,
            _ if self.is_about_property() => cause,
            // `write skew (G2-item)` is named by the part in parentheses.
            _ => cause.rsplit_once('(').map_or(&**cause, |(_, code)| code.trim_end_matches(')')),
        }
        .replace(' ', "-")
    }

    /// Returns whether `name` is the symptom, the anomaly or the violated guarantee.
    pub fn is_named(&self, name: &str) -> bool {
        let Signature { guarantee, cause } = &self.signature;
        // Parentheses may be all that tells two of the user's tests or messages apart.
        let anomaly = match cause.split_once(" (") {
            Some((anomaly, _)) if !self.is_about_property() => anomaly,
            _ => cause.as_str(),
        };
        // Lost writes are not known merely because a weaker violation of their guarantee is.
        let guarantee = match self.severity {
            Severity::DataLoss if !guarantee.starts_with("no-lost-") => anomaly,
            _ => guarantee,
        };
        let is_name = |own: &&str| is_same_symptom(own, name);
        let loss = if self.follows_loss { symptoms::LOST_WRITE } else { symptoms::ANY };
        [symptoms::ANY, loss, &self.symptom(), anomaly, guarantee].iter().any(is_name)
            || self.exit_symptom().as_deref().as_ref().is_some_and(is_name)
            || self.test_name().as_deref().as_ref().is_some_and(is_name)
            || self.is_suite_named(name)
    }

    /// Returns whether `name` stands for every failure of the command that reported the violation.
    pub fn is_suite_named(&self, name: &str) -> bool {
        self.suite_name().is_some_and(|suite| is_same_symptom(&suite, name))
    }

    /// Returns the symptom of a crash that logged no fatal line, such as `crash-signal-11`.
    pub fn exit_symptom(&self) -> Option<String> {
        let exit = self.exit.filter(|_| self.fatal.is_empty())?;
        Some(format!("{}-{}", symptoms::CRASH, exit.to_string().replace(' ', "-")))
    }

    /// Returns what is left of the violation's identity if no log line identifies it. One bug
    /// causes many anomalies, so this is the violated guarantee.
    pub fn guarantee(&self) -> String {
        match self.kind {
            FindingKind::Guarantee if self.severity != Severity::DataLoss => {
                self.signature.guarantee.clone()
            }
            FindingKind::Crash => match self.exit {
                Some(exit) => format!("crash {exit}"),
                None => "crash ".to_owned(),
            },
            _ => self.symptom(),
        }
    }

    /// Returns whether this violation, from a similar run, may be a recurrence of `other`. A milder
    /// symptom is not: a wrong result does not show that the store can lose data.
    pub fn repeats(&self, other: &Violation) -> bool {
        let is_failure = |it: &Violation| it.severity <= Severity::Crash;
        match (self.key(), other.key()) {
            (Some(one), Some(other)) => one == other,
            _ if self.is_about_property() || other.is_about_property() => false,
            _ => is_failure(self) == is_failure(other) && self.severity >= other.severity,
        }
    }

    /// Returns whether stored data was lost, stale or diverged. Each workload reports that as a
    /// violation of its own guarantees.
    pub fn is_about_stored_data(&self) -> bool {
        let Signature { guarantee, cause } = &self.signature;
        self.severity == Severity::DataLoss
            || [LINEARIZABLE, "convergence"].contains(&&**guarantee)
            || RECENCY_GUARANTEES.contains(&&**guarantee)
            || Anomaly::ALL.iter().any(|it| it.as_str() == cause)
            || [REPLICAS_DIFFER, "revision-went-back"].contains(&&**cause)
    }

    /// Returns whether the store returned data that was never written, or wrote it twice. A lost
    /// write explains neither.
    fn is_invented_data(&self) -> bool {
        let Signature { guarantee, cause } = &self.signature;
        let anomalies = [Anomaly::ThinAirRead.as_str(), Anomaly::DuplicateElement.as_str()];
        [guarantee, cause].iter().any(|it| it.ends_with("-from-nowhere"))
            || guarantee == "no-duplicates"
            || anomalies.contains(&&**cause)
    }
}

/// Returns the [core](errors::core) of the error in `line`. A generic error has none, and is
/// identified by its template and its top frame. One bug can be reached from several callers, so the
/// other frames are left out.
pub fn crash_key(line: &str, frames: &[String]) -> String {
    errors::core(line).unwrap_or_else(|| {
        // A runtime quotes only values, but a program may quote the name of its invariant.
        let template =
            if is_generic(line) { message_template(line) } else { templates::template(line) };
        Vec::from_iter([template].into_iter().chain(frames.first().cloned())).join("\n")
    })
}

/// Returns whether `key` is `whole`, or lacks only its frame. A node can be stopped while it is
/// writing its stack trace.
pub fn is_part_of(key: &str, whole: &str) -> bool {
    key == whole || whole.split_once('\n').is_some_and(|(line, _)| line == key)
}

fn is_same_symptom(one: &str, other: &str) -> bool {
    one.replace(' ', "-").eq_ignore_ascii_case(&other.replace(' ', "-"))
}

fn is_durability(row: &Row) -> bool {
    row.guarantee.starts_with("no-lost-")
}

/// Sorts `all` by severity, removes repetitions, and marks the consequences of lost writes.
pub fn without_consequences(mut all: Vec<Violation>) -> Vec<Violation> {
    sort::by(&mut all, |violation| {
        (
            violation.waiver.is_some(),
            Reverse(violation.severity),
            violation.fatal.is_empty(),
            violation.kind,
        )
    });
    let line = |it: &Violation| it.fatal.first().map(|line| templates::template(line));
    // A loss that needs stated clocks is sorted after its consequences.
    let has_undecided_loss = all.iter().any(|violation| {
        violation.needs_stated_clocks && violation.symptom() == symptoms::LOST_WRITE
    });
    let mut kept: Vec<Violation> = Vec::new();
    for mut violation in all {
        let explains = |cause: &Violation| match (cause.key(), violation.key()) {
            // Each failed check is reported, and can be a known issue, under its own name.
            _ if cause.is_about_property() || violation.is_about_property() => {
                cause.signature == violation.signature
            }
            // A log pattern can match before the frames of the crash have been written.
            (Some(_), Some(_)) if violation.kind == FindingKind::LogPattern => {
                line(cause) == line(&violation)
            }
            (Some(one), Some(other)) => one == other,
            (_, Some(_)) => false,
            _ if cause.waiver.is_some() != violation.waiver.is_some() => false,
            _ if cause.severity == Severity::Crash && violation.severity == Severity::Outage => {
                true
            }
            (key, None) => {
                key.is_none()
                    && (cause.symptom(), cause.exit) == (violation.symptom(), violation.exit)
            }
        };
        if !kept.iter().any(explains) {
            let is_loss = |it: &Violation| it.symptom() == symptoms::LOST_WRITE;
            violation.follows_loss = (kept.iter().any(is_loss)
                || has_undecided_loss && !is_loss(&violation))
                && !violation.is_invented_data()
                && (violation.kind == FindingKind::Guarantee || violation.is_about_stored_data());
            kept.push(violation);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::history::read::read_bytes;

    use super::*;
    use crate::events::fault_log;
    use crate::judge::check::{Scope, judge_events};
    use crate::plan::Plan;
    use crate::results::recovery::Recovery;

    #[test]
    fn a_loss_explains_a_stale_read_whether_or_not_the_clocks_are_stated() {
        let table = "process,type,node,f,key,value,time
                     1,invoke,n1,write,x,1,1
                     1,ok,n1,write,x,1,2
                     2,invoke,n2,write,x,2,3
                     2,ok,n2,write,x,2,4
                     2,invoke,n2,read,x,,5
                     2,ok,n2,read,x,,6
                     monitor,info,,final-reads,,,7
                     8,invoke,n1,read,x,,8
                     8,ok,n1,read,x,1,9";
        let recording = read_bytes(table.replace(' ', "").as_bytes(), "h.csv", None).unwrap();
        let guarantees = "no-lost-writes,read-your-writes".parse().unwrap();
        let plan = Plan { guarantees, ..crate::coordinator::tests::plan("at 0s heal") };
        for is_stated in [true, false] {
            let mut events = recording.events.clone();
            events.extend((!is_stated).then(|| fault_log::unstated_clocks().event(9, 10)));
            let recovery = Recovery { took_ms: Some(1), ..Recovery::default() };
            let judged = judge_events(&plan, &events, recovery, &Scope::simulated(false)).unwrap();
            let all = Violation::all(&judged.results);
            let of = |name| all.iter().find(|found| found.signature.guarantee == name).unwrap();
            assert_eq!(of("no-lost-writes").needs_stated_clocks, !is_stated);
            assert!(of("read-your-writes").follows_loss && !of("no-lost-writes").follows_loss);
        }
    }
}
