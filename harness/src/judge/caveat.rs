//! Matches a run's violation against anomalies that the system's documentation describes.

use std::collections::BTreeSet;
use std::{fs, io};

use rashomon_checker::explain::Cause;
use rashomon_checker::transactions::Anomaly;
use rashomon_checker::verdict::FindingKind;
use rashomon_checker::verdict::guarantees::{LINEARIZABLE, Row, Status};
use rashomon_nemesis::{Action, Shutdown};
use serde::{Deserialize, Serialize};

use crate::results::{Coverage, Results};
use crate::run::fault_log::FaultSpan;
use crate::run::run_dir::RunDir;

/// The guarantees that a lost write violates.
const DURABILITY_GUARANTEES: [&str; 3] = ["no-lost-writes", "no-lost-elements", "no-lost-messages"];
/// The guarantees, other than linearizability, that any stale read violates.
const RECENCY_GUARANTEES: [&str; 3] = ["no-stale-reads", "regular", "safe"];

/// An anomaly that the system's documentation describes. It is shown to the user only if a run has
/// a violation of the same kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caveat {
    symptom: Symptom,
    trigger: Option<Trigger>,
    text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Symptom {
    StaleRead,
    LostWrite,
    /// The store does not recover after a majority of its nodes was down.
    NoRecovery,
}

/// An event without which a documented anomaly cannot occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Trigger {
    /// A link between nodes failed.
    Partition,
    /// A new leader was elected.
    Failover,
    /// A node lost power.
    PowerLoss,
}

impl Caveat {
    /// Creates a caveat about stale reads. `text` names the anomaly, the remedy and the source.
    pub fn stale_reads(text: impl Into<String>) -> Self {
        Caveat { symptom: Symptom::StaleRead, trigger: None, text: text.into() }
    }

    /// Creates a caveat about acknowledged writes that are lost.
    pub fn lost_writes(text: impl Into<String>) -> Self {
        Caveat { symptom: Symptom::LostWrite, trigger: None, text: text.into() }
    }

    /// Creates a caveat stating that the store may need manual recovery after a majority of its
    /// nodes was down at once.
    pub fn no_recovery_after_outage(text: impl Into<String>) -> Self {
        Caveat { symptom: Symptom::NoRecovery, trigger: None, text: text.into() }
    }

    /// Restricts the caveat to runs in which `trigger` occurred.
    #[must_use]
    pub fn after(self, trigger: Trigger) -> Self {
        Caveat { trigger: Some(trigger), ..self }
    }

    /// Saves the system's documented anomalies in the run directory.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn save(caveats: &[Caveat], directory: &RunDir) -> io::Result<()> {
        fs::write(directory.caveats(), serde_json::to_vec(caveats)?)
    }

    /// Returns the descriptions of the documented anomalies that match the violation in `results`.
    pub(crate) fn explaining(directory: &RunDir, results: &Results) -> Vec<String> {
        matching_caveats(directory, results)
    }

    /// Returns the descriptions of the anomalies that the system documents for power loss, if a
    /// node lost power in the run.
    pub(crate) fn about_power_loss(directory: &RunDir, results: &Results) -> Vec<String> {
        let applies = |caveat: &Caveat| {
            caveat.trigger == Some(Trigger::PowerLoss)
                && trigger_occurred(Trigger::PowerLoss, &results.coverage)
        };
        load_caveats(directory).into_iter().filter(applies).map(|caveat| caveat.text).collect()
    }
}

fn load_caveats(directory: &RunDir) -> Vec<Caveat> {
    // Treat a missing or truncated file as empty, so that it cannot prevent the verdict from being
    // reported.
    let file = fs::read(directory.caveats()).unwrap_or_default();
    serde_json::from_slice(&file).unwrap_or_default()
}

/// Returns the descriptions of the documented anomalies, saved in `directory`, that match the
/// violation in `results`.
pub(super) fn matching_caveats(directory: &RunDir, results: &Results) -> Vec<String> {
    let cause = results.finding.as_ref().map(|finding| finding.explanation.cause);
    let symptom =
        results.explained().and_then(|row| classify_violation(row, cause, &results.guarantees));
    let is_stuck = results.recovery.missing.is_some()
        && results.findings().decisive().is_some_and(|it| it.kind == FindingKind::NotRecovered)
        && 2 * max_nodes_down(&results.coverage) > usize::from(results.plan.nodes);
    let symptom = if is_stuck { Some(Symptom::NoRecovery) } else { symptom };
    let applies = |caveat: &Caveat| {
        Some(caveat.symptom) == symptom
            && caveat.trigger.is_none_or(|trigger| trigger_occurred(trigger, &results.coverage))
    };
    load_caveats(directory).into_iter().filter(applies).map(|caveat| caveat.text).collect()
}

/// Classifies the violation in `row`. `cause` comes from the linearizability counterexample.
fn classify_violation(row: &Row, cause: Option<Cause>, rows: &[Row]) -> Option<Symptom> {
    if row.verdict != Status::Violated {
        return None;
    }
    let violated = || rows.iter().filter(|row| row.verdict == Status::Violated);
    let is_recency =
        |row: &Row| row.guarantee == LINEARIZABLE || RECENCY_GUARANTEES.contains(&&*row.guarantee);
    let is_loss = |row: &Row| {
        DURABILITY_GUARANTEES.contains(&&*row.guarantee)
            || row.transactions.as_ref().is_some_and(|it| it.anomaly == Anomaly::LostAppend)
    };
    // A read that misses a lost write also looks like a stale read, so check for lost writes first.
    if is_loss(row) || is_recency(row) && violated().any(is_loss) {
        return Some(Symptom::LostWrite);
    }
    let is_stale = match cause {
        _ if row.guarantee != LINEARIZABLE => is_recency(row),
        Some(Cause::LostUpdate) => {
            let is_durable = |row: &Row| {
                DURABILITY_GUARANTEES.contains(&&*row.guarantee) && row.verdict == Status::Held
            };
            return (!rows.iter().any(is_durable)).then_some(Symptom::LostWrite);
        }
        cause => cause == Some(Cause::StaleRead),
    };
    (is_stale && violated().all(|row| !row.given || is_recency(row))).then_some(Symptom::StaleRead)
}

/// Returns the maximum number of nodes that were down at the same time.
fn max_nodes_down(coverage: &Coverage) -> usize {
    let mut outages = Vec::new();
    for fault in &coverage.faults {
        if let Some(Action::Shutdown(_, nodes)) = fault.action() {
            outages.push((fault.from_ns..=fault.to_ns.unwrap_or(u64::MAX), nodes));
        }
    }
    let down_at = |time: &u64| {
        let active = outages.iter().filter(|(span, _)| span.contains(time));
        active.flat_map(|(_, nodes)| nodes).collect::<BTreeSet<_>>().len()
    };
    outages.iter().map(|(span, _)| down_at(span.start())).max().unwrap_or(0)
}

fn trigger_occurred(trigger: Trigger, coverage: &Coverage) -> bool {
    let faults = coverage.faults.iter().filter(|fault| fault.took_effect);
    let mut actions = faults.filter_map(FaultSpan::action);
    match trigger {
        Trigger::Partition => actions.any(|action| matches!(action, Action::Link(..))),
        Trigger::Failover => coverage.leaders.len() > 1,
        Trigger::PowerLoss => {
            actions.any(|action| matches!(action, Action::Shutdown(Shutdown::Unplug, _)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::coverage::tests::coverage_with_fault;
    use super::Symptom::*;
    use super::*;

    #[test]
    fn a_violation_is_classified_by_all_violated_guarantees() {
        let row = |name: &str| {
            let verdict = if name.starts_with('+') { "held" } else { "violated" };
            let name = name.trim_start_matches('+');
            let row = serde_json::json!({ "guarantee": name, "given": true, "verdict": verdict });
            serde_json::from_value::<Row>(row).unwrap()
        };
        // Each case lists violated guarantees, starting with the one that is reported. `+` marks a
        // guarantee that held.
        for (rows, cause, expected) in [
            ("linearizable +no-lost-writes", Cause::StaleRead, Some(StaleRead)),
            ("linearizable no-lost-writes", Cause::StaleRead, Some(LostWrite)),
            ("linearizable monotonic-reads", Cause::StaleRead, None),
            ("linearizable", Cause::LostUpdate, Some(LostWrite)),
            ("linearizable +no-lost-writes", Cause::LostUpdate, None),
            ("linearizable", Cause::ReadOfFailedWrite, None),
            ("no-lost-writes linearizable", Cause::StaleRead, Some(LostWrite)),
            ("no-lost-messages", Cause::NoOrder, Some(LostWrite)),
            ("no-stale-reads", Cause::NoOrder, Some(StaleRead)),
            ("convergence linearizable", Cause::StaleRead, None),
            ("+no-lost-writes", Cause::StaleRead, None),
        ] {
            let all: Vec<Row> = rows.split(' ').map(row).collect();
            assert_eq!(classify_violation(&all[0], Some(cause), &all), expected, "{rows}: {cause}");
        }
    }

    #[test]
    fn only_overlapping_outages_count_as_nodes_down_together() {
        for (second, end, expected) in
            [("kill n2", None, 2), ("kill n2", Some(1), 1), ("pause n2", None, 1)]
        {
            let mut coverage = coverage_with_fault("kill n1", &[]);
            let mut earlier = coverage_with_fault(second, &[]).faults.remove(0);
            (earlier.from_ns, earlier.to_ns) = (0, end);
            coverage.faults.push(earlier);
            assert_eq!(max_nodes_down(&coverage), expected, "{second} until {end:?}");
        }
    }

    #[test]
    fn each_trigger_matches_only_its_kind_of_event() {
        let all = [Trigger::Partition, Trigger::Failover, Trigger::PowerLoss];
        for (fault, leaders, expected) in [
            ("kill n1", &[(0, "n1")][..], [false, false, false]),
            ("cut n1 | n2, n3", &[(0, "n1"), (5, "n2")], [true, true, false]),
            ("unplug n1, n2", &[], [false, false, true]),
        ] {
            let coverage = coverage_with_fault(fault, leaders);
            assert_eq!(
                all.map(|trigger| trigger_occurred(trigger, &coverage)),
                expected,
                "{fault}"
            );
        }
    }
}
