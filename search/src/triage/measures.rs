//! The figures that a summary of many runs needs of each run: how well the store served its
//! clients, and which faults it had.
//!
//! They are stored in every line of a log, so they are few. No verdict or grouping depends on them.

use std::collections::BTreeMap;

use rashomon_checker::History;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_checker::internal::history::read::read_file;
use rashomon_harness::internal::judge::fault_kinds;
use rashomon_harness::internal::judge::warnings::Outage;
use rashomon_harness::internal::notes::note::Note;
use rashomon_harness::internal::operation::statistics::Latency;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_nemesis::{FaultKind, FaultKinds};
use serde::{Deserialize, Serialize};

use super::evidence::Evidence;

/// Number of warnings that are kept of a run.
const WARNINGS_MAX: usize = 8;
/// Number of characters that are kept of a warning.
const WARNING_LENGTH_MAX: usize = 400;

/// The availability, latency, faults and warnings of one run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Measures {
    /// The guarantees that were checked, separated by commas.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub checked: String,
    /// Number of nodes at the start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<u16>,
    /// The share of the workload's time that was not part of an outage, in thousandths. Unknown for
    /// a long run, and for commands, which set their own pace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub available_permille: Option<u16>,
    /// The latency of the workload's successful operations. Unknown for a long run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
    /// The faults of each kind, which is named like the verb of a schedule step.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub faults: BTreeMap<String, FaultCount>,
    /// Number of changes of leader during the workload, if a leader was known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) new_leaders: Option<usize>,
    /// The kinds of random fault that the store supports, if a campaign recorded them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub supported: Option<FaultKinds>,
    /// The warnings and notes that limit what the run's verdict shows.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Note>,
}

/// The number of faults of one kind. It is stored as `[injected, effective]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[u32; 2]", into = "[u32; 2]")]
pub struct FaultCount {
    /// Number of faults that were injected.
    pub injected: u32,
    /// Number of those that were observed to take effect.
    pub effective: u32,
}

impl From<[u32; 2]> for FaultCount {
    fn from([injected, effective]: [u32; 2]) -> Self {
        FaultCount { injected, effective }
    }
}

impl From<FaultCount> for [u32; 2] {
    fn from(count: FaultCount) -> Self {
        [count.injected, count.effective]
    }
}

impl Measures {
    /// Measures the run with `results`. Availability and latency need its whole `history`.
    pub(super) fn of(results: &Results, history: Option<&History>) -> Self {
        let history = history.filter(|history| history.len() >= results.totals()[0]);
        let outage = history.and_then(|history| Outage::of(results, history));
        let shorten = |note: &Note| Note {
            text: note.text.chars().take(WARNING_LENGTH_MAX).collect(),
            ..note.clone()
        };
        let claimed = results.guarantees.iter().filter(|row| row.given);
        let warnings = results.notes.iter().filter(|note| note.kind.is_summarised());
        let mut measures = Measures {
            checked: Vec::from_iter(claimed.map(|row| &*row.guarantee)).join(","),
            nodes: Some(results.plan.nodes),
            available_permille: outage.and_then(available_permille),
            new_leaders: results.coverage.new_leaders(results.plan.time_limit()),
            latency: history.and_then(latency),
            warnings: warnings.take(WARNINGS_MAX).map(shorten).collect(),
            ..Measures::default()
        };
        for fault in results.coverage.actual_faults() {
            if let Some(kind) = fault_kinds::of_fault(fault) {
                measures.add_fault(&kind, fault.took_effect);
            }
        }
        measures
    }

    /// Like [`of`](Self::of), but reads the history from `run`.
    pub(super) fn of_run(results: &Results, run: &RunDir) -> Self {
        let recording = (!results.plan.is_long()).then(|| read_file(&run.history()).ok()).flatten();
        let history = recording.and_then(|recording| History::from_events(&recording.events).ok());
        Measures::of(results, history.as_ref())
    }

    /// Counts one injected fault of `kind`.
    pub fn add_fault(&mut self, kind: &str, took_effect: bool) {
        let count = self.faults.entry(kind.to_owned()).or_default();
        count.injected += 1;
        count.effective += u32::from(took_effect);
    }

    /// Returns the kind of `--nemesis` to which the faults called `name` in
    /// [`faults`](Self::faults) belong. File damage, admin actions and custom faults have none.
    pub fn nemesis_of(name: &str) -> Option<FaultKind> {
        Some(match name {
            "partition" | "hold" => FaultKind::Partition,
            "kill" => FaultKind::Kill,
            "stop" => FaultKind::Restart,
            "pause" | "squeeze" => FaultKind::Pause,
            "slow-cpu" => FaultKind::Cpu,
            "slow" | "lose" | "duplicate" | "limit" | "reset" | "half-open" | "drop" | "delay" => {
                FaultKind::Link
            }
            "clock-jump" | "clock-drift" | "clock-strobe" | "clock-offset" => FaultKind::Clock,
            "add" | "remove" | "retire" | "transfer" => FaultKind::Membership,
            "stall" | "slow-disk" | "full-disk" | "fsync-failure" | "disk-error" | "power-loss"
            | "bit-rot" => FaultKind::Disk,
            _ => return None,
        })
    }
}

fn available_permille(outage: Outage) -> Option<u16> {
    let available = u128::from(outage.workload_ns.saturating_sub(outage.total_ns));
    (1_000 * available).checked_div(outage.workload_ns.into())?.try_into().ok()
}

fn latency(history: &History) -> Option<Latency> {
    let successes =
        history.working_operations().filter(|operation| operation.outcome() == Outcome::Ok);
    let latencies = successes
        .filter_map(|operation| operation.return_time()?.checked_sub(operation.call_time()?));
    Latency::of(latencies.collect())
}

impl Evidence {
    /// Returns the run's measures, which a stored log may lack.
    pub fn measures(&self) -> Option<&Measures> {
        self.measures.as_ref()
    }

    /// Returns the run's measures, in order to add what its results do not show.
    pub fn measures_mut(&mut self) -> &mut Measures {
        self.measures.get_or_insert_default()
    }

    /// Returns the name of the run's workload.
    pub fn workload_name(&self) -> &str {
        &self.workload
    }

    /// Returns the warnings that limit what the run's verdict shows.
    pub(crate) fn warnings(&self) -> &[Note] {
        self.measures.as_ref().map_or(&[], |measures| &measures.warnings)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rashomon_nemesis::{FaultKind, FaultKinds, Schedule};

    use super::*;

    #[test]
    fn every_random_fault_belongs_to_the_kind_that_the_nemesis_gives_it() {
        let all = FaultKinds(FaultKind::ALL.into());
        let mut compared = 0;
        for seed in 0..20 {
            for step in Schedule::generate(&all, seed, Duration::from_secs(300), 5).steps() {
                let Some(name) = fault_kinds::of_verb(step.verb()) else { continue };
                assert_eq!(
                    Measures::nemesis_of(&name),
                    step.fault().and_then(FaultKind::of),
                    "{name}"
                );
                compared += 1;
            }
        }
        assert!(compared > 100, "{compared}");
    }

    #[test]
    fn measures_are_stored_compactly_and_are_optional() {
        let mut evidence: Evidence = serde_json::from_str(r#"{"store":"raft"}"#).unwrap();
        assert!(evidence.measures().is_none() && evidence.warnings().is_empty());
        for took_effect in [true, false] {
            evidence.measures_mut().add_fault("kill", took_effect);
        }
        let json = serde_json::to_string(&evidence).unwrap();
        assert!(json.contains(r#""measures":{"faults":{"kill":[2,1]}}"#), "{json}");
        assert_eq!(serde_json::from_str::<Evidence>(&json).unwrap(), evidence);
    }

    #[test]
    fn availability_is_the_share_of_the_time_without_an_outage() {
        let permille = |total_ns, workload_ns| available_permille(Outage { total_ns, workload_ns });
        assert_eq!(permille(0, 20), Some(1_000));
        assert_eq!(permille(5, 20), Some(750));
        assert_eq!(permille(20, 20), Some(0));
        assert_eq!(permille(0, 0), None);
    }
}
