//! Judges a fix, from runs of the old and the new version in turn.

mod tally;

use std::collections::BTreeSet;

use anyhow::bail;
use rashomon_harness::internal::text::figures::many;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::record::{Ending, Record};

use super::suite::{Conclusion, Judge, worst_of};
use crate::cli::shared::known::{CheckedRun, KnownOption};
use tally::Tally;

/// The indices of the two versions among the plans.
const OLD: usize = 0;
const NEW: usize = 1;
/// Their names.
pub(super) const VERSIONS: [&str; 2] = ["old version", "new version"];

pub(super) struct Proof {
    tally: Tally,
    known: KnownOption,
    /// What identifies the bug. A plan without its run has those of the old version's first failure.
    symptoms: BTreeSet<String>,
    /// Whether the old version has shown the bug in the current pair.
    has_old_failed: bool,
    /// The number of runs in which the old version had only other violations.
    other_failures: usize,
    /// Whether the new version has failed, but not with the bug's symptoms.
    has_new_symptom: bool,
    /// The version that could not be run, and its run.
    error: Option<(usize, Record)>,
}

impl Proof {
    /// Prepares to prove that the violation of the `original` run is fixed, within `limit` pairs of runs.
    ///
    /// # Errors
    /// Fails if the `known` issues waive that violation, in both versions.
    pub(super) fn new(
        original: Option<&RunDir>,
        limit: Option<u32>,
        known: &KnownOption,
    ) -> anyhow::Result<Self> {
        let checked = original.and_then(|run| check(run, known));
        if checked.as_ref().is_some_and(|checked| checked.is_known) {
            bail!("--known waives the violation whose fix is to be proved; remove its entry");
        }
        Ok(Proof {
            tally: Tally::new(limit),
            known: known.clone(),
            symptoms: symptoms_of(checked),
            has_old_failed: false,
            other_failures: 0,
            has_new_symptom: false,
            error: None,
        })
    }
}

fn check(run: &RunDir, known: &KnownOption) -> Option<CheckedRun> {
    Some(known.check_thoroughly(&Results::read(run).ok()??, run))
}

/// Returns the symptoms of the violations that are not known issues.
fn symptoms_of(run: Option<CheckedRun>) -> BTreeSet<String> {
    run.and_then(|run| run.line.evidence).map(|evidence| evidence.symptoms()).unwrap_or_default()
}

impl Judge for Proof {
    fn rounds(&self) -> u32 {
        self.tally.limit()
    }

    fn needs(&self, _plan: usize) -> bool {
        self.error.is_none() && !self.tally.is_finished()
    }

    fn count(&mut self, plan: usize, record: &Record, run: Option<&RunDir>) {
        if !record.ending.is_verdict() {
            self.error = Some((plan, record.clone()));
            return;
        }
        let has_failed = record.ending == Ending::Violation;
        let symptoms =
            symptoms_of(run.filter(|_| has_failed).and_then(|run| check(run, &self.known)));
        if self.symptoms.is_empty() {
            self.symptoms.clone_from(&symptoms);
        }
        let has_bug = !symptoms.is_disjoint(&self.symptoms);
        if plan == OLD {
            self.has_old_failed = has_bug;
            self.other_failures += usize::from(has_failed && !has_bug);
        } else {
            self.has_new_symptom = has_failed && !has_bug;
            self.tally.add_pair(std::mem::take(&mut self.has_old_failed), record.ending);
        }
    }

    fn conclude(&self, lines: &[Vec<Line>]) -> Conclusion {
        let (verdict, why) = match &self.error {
            Some((plan, run)) => {
                (run.ending, format!("the {} could not be run: {}", VERSIONS[*plan], run.why))
            }
            None if self.has_new_symptom => {
                (Ending::Violation, "the new version fails, with another symptom".into())
            }
            None => (self.tally.verdict(), self.tally.why()),
        };
        let mut remarks = self.tally.remarks();
        if self.other_failures > 0 {
            let runs = many(self.other_failures, "run");
            remarks
                .insert(0, format!("not counted: {runs} of the old version with another symptom"));
        }
        // The proof is one test case, which the failures of the old version must not fail.
        let cases = worst_of(&lines[NEW]).map(|mut case| {
            case.record.seconds = lines.iter().flatten().map(|line| line.record.seconds).sum();
            if verdict != Ending::Violation {
                (case.record.ending, case.record.why) = (verdict, why.clone());
            }
            case
        });
        let details = remarks.iter().map(|remark| format!("{remark}\n")).collect();
        Conclusion { verdict, why, details, cases: cases.into_iter().collect() }
    }
}
