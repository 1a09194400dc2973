//! What the runs' outcomes alone do not say: which tested nothing, which pass only because of known
//! issues, and what they warned about.

use std::collections::BTreeSet;
use std::num::NonZero;

use rashomon_harness::internal::notes::note::{Note, NoteKind};
use serde::{Deserialize, Serialize};

use super::summary::Example;
use crate::triage::coverage::Coverage;
use crate::triage::evidence::Evidence;
use crate::triage::groups::Run;
use crate::triage::measures::Measures;
use crate::triage::record::{Cell, Ending, Record};

/// Finer counts of the runs than [`Counts`](super::summary::Counts) has, and their warnings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Tally {
    /// Number of UNKNOWN runs that tested nothing. The other UNKNOWN runs are undecided.
    pub untested: u64,
    /// Number of VALID runs that have a known issue.
    pub known: u64,
    /// Number of violations in the directory that are superseded, or outside the plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earlier_violations: Option<NonZero<u64>>,
    /// The first run that tested nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_untested: Option<Example>,
    /// The first undecided run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_undecided: Option<Example>,
    /// One element for each kind of warning, in the order in which they first occurred.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Warning>,
    /// What the runs tested.
    pub tested: Tested,
    /// The same in more detail, if the runs have recorded it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Coverage>,
}

/// The totals that show what some runs have tested.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Tested {
    /// The guarantees that some run checked.
    pub guarantees: BTreeSet<String>,
    /// Number of client operations.
    pub operations: usize,
    /// Number of faults that took effect.
    pub effective_faults: usize,
    /// Number of changes of leader during the workloads, if some run recorded its leaders.
    pub new_leaders: Option<usize>,
}

impl Tested {
    /// Returns the totals of one run. Not every log has its `measures`.
    pub fn of(record: &Record, measures: Option<&Measures>) -> Self {
        let effective = |measures: &Measures| {
            measures.faults.values().map(|faults| faults.effective as usize).sum()
        };
        let checked = measures.map_or("", |measures| &measures.checked);
        Tested {
            guarantees: checked.split_terminator(',').map(str::to_owned).collect(),
            operations: record.operations,
            effective_faults: measures.map_or(record.faults_effective, effective),
            new_leaders: measures.and_then(|measures| measures.new_leaders),
        }
    }

    fn add(&mut self, other: Tested) {
        self.guarantees.extend(other.guarantees);
        self.operations += other.operations;
        self.effective_faults += other.effective_faults;
        if let Some(leaders) = other.new_leaders {
            *self.new_leaders.get_or_insert(0) += leaders;
        }
    }
}

/// A kind of warning, and the runs that have it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Warning {
    /// The note of the first run.
    #[serde(flatten)]
    pub note: Note,
    /// The seed of the first run.
    pub seed: u64,
    /// Number of runs with this kind of warning.
    pub runs: u64,
}

impl Tally {
    /// Counts `runs`, without the reruns of a hunt.
    pub(crate) fn of(runs: &[Run<'_>]) -> Self {
        let mut tally = Tally::default();
        runs.iter().filter(|run| !run.record.is_rerun()).for_each(|run| tally.add(run));
        tally
    }

    pub(super) fn add(&mut self, &Run { record, evidence, .. }: &Run<'_>) {
        self.tested.add(Tested::of(record, evidence.and_then(Evidence::measures)));
        if let Some(coverage) = evidence.and_then(Evidence::coverage) {
            self.coverage.get_or_insert_default().add(coverage);
        }
        match record.ending {
            Ending::Valid => {
                self.known += u64::from(evidence.is_some_and(Evidence::has_known_issue));
            }
            Ending::Unknown if record.untested => {
                self.untested += 1;
                self.first_untested.get_or_insert_with(|| Example::of(record));
            }
            Ending::Unknown => _ = self.first_undecided.get_or_insert_with(|| Example::of(record)),
            Ending::Violation | Ending::Infrastructure | Ending::Bug => {}
        }
        let notes = evidence.map_or(&[][..], Evidence::warnings);
        for (index, note) in notes.iter().enumerate() {
            // A hunt or a walk gives each run more faults than it has time for.
            let is_expected = match note.kind {
                NoteKind::UnusedFaults => record.cell.is_hunt() || record.cell.faults == Cell::WALK,
                NoteKind::MissedFailover => record.cell.is_hunt(),
                _ => false,
            };
            let is_repeated = notes[..index].iter().any(|earlier| earlier.repeats(note));
            if !is_expected && !is_repeated {
                self.add_warning(Warning { note: note.clone(), seed: record.seed, runs: 1 });
            }
        }
    }

    /// Adds the warnings about violations that do not count.
    pub fn add_uncounted(&mut self, violations: &[Warning]) {
        self.earlier_violations = NonZero::new(violations.iter().map(|group| group.runs).sum());
        self.warnings.splice(..0, violations.to_vec());
    }

    /// Adds the tally of later runs.
    pub fn append(&mut self, later: Tally) {
        self.untested += later.untested;
        self.known += later.known;
        self.tested.add(later.tested);
        if let Some(coverage) = &later.coverage {
            self.coverage.get_or_insert_default().add(coverage);
        }
        self.first_untested = self.first_untested.take().or(later.first_untested);
        self.first_undecided = self.first_undecided.take().or(later.first_undecided);
        later.warnings.into_iter().for_each(|warning| self.add_warning(warning));
    }

    fn add_warning(&mut self, warning: Warning) {
        match self.warnings.iter_mut().find(|listed| listed.note.repeats(&warning.note)) {
            Some(listed) => listed.runs += warning.runs,
            None => self.warnings.push(warning),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::triage::evidence::{Evidence, Line};
    use crate::triage::record::{Cell, Ending, Record};

    fn line(faults: &str, seed: u64, ending: Ending, warnings: &[&str]) -> Line {
        let cell =
            Cell { store: "raft".into(), bug: None, workload: "set".into(), faults: faults.into() };
        let mut evidence = Evidence::default();
        let note = |text: &&str| match &text[..4] {
            "most" => Note::new(NoteKind::Unavailable, *text),
            "thes" => Note::new(NoteKind::UnusedFaults, *text),
            name => Note::setup(name, *text),
        };
        evidence.measures_mut().warnings = warnings.iter().map(note).collect();
        let record = Record::new(&cell, seed, ending, String::new(), String::new());
        Line { record, evidence: Some(evidence) }
    }

    fn tally(lines: &[Line]) -> Tally {
        Tally::of(&Vec::from_iter(lines.iter().map(Line::as_run)))
    }

    #[test]
    fn warnings_are_counted_by_kind_and_run_however_the_runs_are_split() {
        let mut lines = [
            line("all", 1, Ending::Valid, &["most failed: 3 of 9", "most failed: 1 of 5"]),
            line("all", 2, Ending::Unknown, &["late by 432 ms"]),
            line("all", 3, Ending::Unknown, &["most failed: no reads", "late by 1.20 s"]),
            line("all", 4, Ending::Valid, &["most failed: 0 of 7"]),
        ];
        lines[2].record.untested = true;
        let whole = tally(&lines);
        let warnings =
            whole.warnings.iter().map(|warning| (&*warning.note.text, warning.seed, warning.runs));
        assert_eq!(
            Vec::from_iter(warnings),
            [("most failed: 3 of 9", 1, 3), ("late by 432 ms", 2, 2)]
        );
        let seeds =
            [&whole.first_undecided, &whole.first_untested].map(|run| run.as_ref().unwrap().seed);
        assert_eq!((whole.untested, seeds), (1, [2, 3]));
        for split in 0..=lines.len() {
            let mut joined = tally(&lines[..split]);
            joined.append(tally(&lines[split..]));
            assert_eq!(joined, whole);
        }
    }

    #[test]
    fn a_hunt_counts_neither_reruns_nor_unused_faults() {
        let unused = "these faults never took effect, so they were not tested: kill";
        let mut lines = [0, 1].map(|_| line(Cell::HUNT, 1, Ending::Valid, &[unused, "slow"]));
        lines[1].record.round = 1;
        assert_eq!(
            tally(&lines).warnings,
            [Warning { note: Note::setup("slow", "slow"), seed: 1, runs: 1 }]
        );
    }
}
