//! The evidence that only a simulated run has, and the test of whether a shorter run still shows
//! the same violation.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::verdict::FindingKind;
use serde::{Deserialize, Serialize};

use super::evidence::Evidence;
use crate::judge::fault_kinds;
use crate::judge::signature::Signature;
use crate::judge::violation::{Severity, Violation};

/// What the simulator saw of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Simulation {
    /// The cost of the run, which is the same on every machine.
    pub work: u64,
    /// The first violation of each invariant, in time order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub breaches: Vec<Breach>,
}

/// The violation of an internal invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Breach {
    /// The invariant's name.
    pub invariant: String,
    /// The time of the violation, in nanoseconds.
    pub at_ns: u64,
}

impl Evidence {
    /// Adds what the simulator saw. `environment` has the kinds of fault that the history does not
    /// record, each with the time from which it took effect, in nanoseconds. `why` describes the
    /// run's violation.
    pub fn add_simulation(
        &mut self,
        simulation: Simulation,
        environment: &BTreeMap<String, u64>,
        why: &str,
    ) {
        // One bug can cause many anomalies, so a run is identified by the first invariant that it
        // violates, which is closer to the cause.
        if let Some(first) = simulation.breaches.first() {
            self.add_invariant(&Signature::invariant(&first.invariant), why);
            self.violations[0].at_ns = Some(first.at_ns);
        }
        self.faults.extend(environment.keys().cloned());
        for violation in &mut self.violations {
            // As with other faults, a loss of data is final only at the end of the run.
            let end_ns = violation.at_ns.filter(|_| violation.severity < Severity::DataLoss);
            for (kind, from_ns) in environment {
                if end_ns.is_none_or(|end_ns| *from_ns <= end_ns) {
                    violation.faults.insert(kind.clone());
                }
            }
        }
        self.simulation = Some(simulation);
    }

    /// Returns the cost of the run, if a campaign simulated it.
    pub fn simulated_work(&self) -> Option<u64> {
        self.simulation.as_ref().map(|simulation| simulation.work)
    }

    /// Returns the first internal invariant that the run violated, even if it is waived.
    pub(super) fn root_cause(&self) -> Option<&Violation> {
        self.violations.iter().find(|violation| violation.is_root_cause)
    }

    /// Returns the signature of the violation that identifies the run: its first invariant, or else
    /// its worst violation. Waived violations are ignored.
    pub fn identifying_signature(&self) -> Option<&Signature> {
        self.counted().next().map(|violation| &violation.signature)
    }

    /// Returns this run's recurrence of the violation that identifies the `original` run.
    fn recurrence_of(&self, original: &Evidence) -> Option<&Violation> {
        let wanted = original.counted().next()?;
        let [own_cause, original_cause] =
            [self, original].map(|evidence| evidence.root_cause().map(|cause| &cause.signature));
        let [own_harm, original_harm] = [self, original]
            .map(|evidence| evidence.violations.iter().map(|violation| violation.severity).max());
        // Without an invariant, a worse symptom would make the run another kind of violation.
        let is_same_kind = own_cause == original_cause
            && (wanted.kind == FindingKind::Invariant || own_harm <= original_harm);
        let is_wanted = |violation: &&Violation| {
            violation.signature == wanted.signature && violation.severity == wanted.severity
        };
        self.violations.iter().find(is_wanted).filter(|_| is_same_kind)
    }

    /// Returns whether this run has the violation that identifies the `original` run.
    pub fn repeats(&self, original: &Evidence) -> bool {
        self.recurrence_of(original).is_some()
    }

    /// Returns the time by which this run had repeated `original`, in nanoseconds, if it is known.
    pub fn time_of_repeating(&self, original: &Evidence) -> Option<u64> {
        self.recurrence_of(original)?.at_ns
    }

    /// Returns the time by which the identifying violation had occurred, if it is known.
    pub fn time_of_violation(&self) -> Option<u64> {
        self.counted().next()?.at_ns
    }

    /// Returns the kinds of fault that took effect in the run, and those of its schedule's `steps`.
    pub fn fault_kinds_with(&self, steps: &[String]) -> BTreeSet<String> {
        let scheduled = steps.iter().filter_map(|step| fault_kinds::of_step(step));
        self.faults.iter().cloned().chain(scheduled).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::Ending;
    use super::super::tests::{run, waived};
    use super::*;

    #[test]
    fn a_fault_of_the_environment_excuses_only_the_violations_that_it_can_have_caused() {
        let entry = "[[issue]]\nname = 'n'\nsymptom = 'any'\nfaults = 'power-loss'";
        for (symptom, from_ns, expected) in [
            ("stale", 4, Ending::Valid),
            ("stale", 6, Ending::Violation),
            ("lost", 6, Ending::Valid),
        ] {
            let mut line = run(1, &[symptom], "pause");
            let evidence = line.evidence.as_mut().unwrap();
            evidence.violations[0].at_ns = Some(5);
            let environment = BTreeMap::from([("power-loss".to_owned(), from_ns)]);
            evidence.add_simulation(Simulation::default(), &environment, "");
            assert_eq!(waived(entry, line).record.ending, expected, "{symptom} {from_ns}");
        }
    }
}
