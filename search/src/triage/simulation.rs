//! The evidence that only a simulated run has, and the test of whether a shorter run still shows
//! the same violation.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_harness::internal::judge::fault_kinds;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::judge::violation::{Severity, Violation};
use serde::{Deserialize, Serialize};

use super::coverage::Coverage;
use super::evidence::Evidence;

/// What the simulator saw of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Simulation {
    /// The cost of the run, which is the same on every machine.
    pub work: u64,
    /// The first violation of each invariant, in time order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub breaches: Vec<Breach>,
    /// What the run has tested. It is large, so only `rashomon sim` keeps it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Box<Coverage>>,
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

    /// Records what the simulated run has tested.
    pub fn set_coverage(&mut self, coverage: Coverage) {
        self.simulation.get_or_insert_default().coverage = Some(Box::new(coverage));
    }

    /// Returns what the simulated run has tested, if that was recorded.
    pub(crate) fn coverage(&self) -> Option<&Coverage> {
        self.simulation.as_ref()?.coverage.as_deref()
    }

    /// Returns the cost of the run, if a campaign simulated it.
    pub fn simulated_work(&self) -> Option<u64> {
        self.simulation.as_ref().map(|simulation| simulation.work)
    }

    /// Returns the first internal invariant that the run violated, even if it is waived.
    pub(super) fn root_cause(&self) -> Option<&Violation> {
        self.violations.iter().find(|violation| violation.is_root_cause)
    }

    /// Returns the run's symptom: the worst violation that clients saw, or else its first invariant.
    /// Waived violations are ignored.
    pub(crate) fn symptom(&self) -> Option<&Violation> {
        self.counted().min_by_key(|violation| violation.is_root_cause)
    }

    /// Returns the signature of the run's symptom.
    pub fn identifying_signature(&self) -> Option<&Signature> {
        self.symptom().map(|violation| &violation.signature)
    }

    /// Returns the sentence that describes the run's violation with `signature`.
    pub fn why_of(&self, signature: &Signature) -> Option<&str> {
        Some(&self.violations.iter().find(|violation| violation.signature == *signature)?.why)
    }

    /// Returns this run's recurrence of the symptom of the `original` run.
    fn recurrence_of(&self, original: &Evidence) -> Option<&Violation> {
        let wanted = original.symptom()?;
        let harm = |evidence: &Evidence| {
            let seen = evidence.violations.iter().filter(|violation| !violation.is_root_cause);
            seen.map(|violation| violation.severity).max()
        };
        // Unless an invariant groups the runs, a worse symptom is another kind of violation.
        let may_be_worse = original.root_cause().is_some() && !wanted.is_root_cause;
        let is_wanted = |violation: &&Violation| {
            violation.signature == wanted.signature && violation.severity == wanted.severity
        };
        self.violations
            .iter()
            .find(is_wanted)
            .filter(|_| may_be_worse || harm(self) <= harm(original))
    }

    /// Returns whether this run has the symptom of the `original` run.
    pub fn repeats(&self, original: &Evidence) -> bool {
        self.recurrence_of(original).is_some()
    }

    /// Returns the time by which this run had repeated `original`, in nanoseconds, if it is known.
    pub fn time_of_repeating(&self, original: &Evidence) -> Option<u64> {
        self.recurrence_of(original)?.at_ns
    }

    /// Returns the time by which the symptom had occurred, if it is known.
    pub fn time_of_violation(&self) -> Option<u64> {
        self.symptom()?.at_ns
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
