//! Accounts for every run in a campaign's directory, including those that its plan does not count.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use rashomon_harness::internal::notes::note::{Note, NoteKind};
use rashomon_harness::internal::text::figures::many;

use super::basis::CampaignFile;
use super::log::{LogError, read_logs, read_plan_file};
use super::plan::{Plan, Shard};
use super::summary::runs_of_shard;
use super::tally::Warning;
use crate::campaign::plan::Part;
use crate::triage::record::{Ending, Record};

/// The runs in a directory, by whether they still count.
#[derive(Debug)]
pub struct EarlierRuns {
    file: CampaignFile,
    current: Vec<Record>,
    /// The superseded runs, by the reason.
    superseded: BTreeMap<String, Vec<Record>>,
}

impl EarlierRuns {
    /// Reads the campaign in `directory`.
    ///
    /// # Errors
    /// Fails if the directory contains no campaign or its files are invalid.
    pub fn read(directory: &Path) -> Result<Self, LogError> {
        let (mut current, mut superseded) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        read_logs(directory, &mut |line, why| {
            let runs =
                why.map_or(&mut current, |why| superseded.entry(why.to_owned()).or_default());
            serde_json::from_slice(line).map(|record| runs.push(record))
        })?;
        Ok(EarlierRuns { file: read_plan_file(directory)?, current, superseded })
    }

    /// Returns the runs that are not superseded.
    pub fn current(&self) -> &[Record] {
        &self.current
    }

    /// Says how many runs `shard` reuses, and why it does not reuse others.
    pub fn reuse_notes(&self, shard: Shard) -> Vec<String> {
        let (plan, mut seen) = (&self.file.plan, BTreeSet::new());
        let mut unseen_runs = |records| {
            let mut runs = runs_of_shard(plan, shard, records);
            runs.retain(|run| {
                run.ending.is_verdict() && seen.insert((&run.cell, run.seed, run.round))
            });
            Some(runs).filter(|runs| !runs.is_empty())
        };
        let (reused, mut notes) = (unseen_runs(&self.current), Vec::new());
        notes.extend(reused.iter().map(|runs| format!("note: {} reused", many(runs.len(), "run"))));
        // The latest reason comes first.
        for why in self
            .file
            .bases
            .iter()
            .rev()
            .flat_map(|basis| &basis.superseded)
            .chain(self.superseded.keys())
        {
            if let Some(runs) = self.superseded.get(why).and_then(|runs| unseen_runs(runs)) {
                notes.push(format!(
                    "note: {} not reused, because {why}",
                    many(runs.len(), "earlier run")
                ));
            }
        }
        notes
    }

    /// Returns a warning for each group of violations that `plan` does not count.
    pub fn uncounted_violations(&self, plan: &Plan) -> Vec<Warning> {
        let unplanned = self.current.iter().filter(|run| !plan.includes(run));
        let unplanned = unplanned.map(|run| ("is outside this plan".to_owned(), run));
        let superseded = self.superseded.iter().flat_map(|(why, runs)| {
            runs.iter().map(move |run| (format!("is superseded, because {why}"), run))
        });
        let mut violations: Vec<_> = unplanned.chain(superseded).collect();
        violations.retain(|(_, run)| run.ending == Ending::Violation && !run.is_rerun());
        violations.sort_by_cached_key(|(state, run)| (state.clone(), run.cell.system(), run.seed));
        // A hunt logs a run again once it has minimised it.
        violations.dedup_by(|one, next| {
            one.1.cell.is_hunt() && (&one.0, one.1.seed) == (&next.0, next.1.seed)
        });
        let groups = violations
            .chunk_by(|one, next| (&one.0, one.1.cell.system()) == (&next.0, next.1.cell.system()));
        let describe = |group: &[(String, &Record)]| {
            let (state, first) = &group[0];
            let text =
                format!("an earlier violation of {} {state}: {}", first.cell.system(), first.why);
            Warning {
                note: Note::new(NoteKind::Uncounted, text),
                seed: first.seed,
                runs: group.len() as u64,
            }
        };
        groups.map(describe).collect()
    }

    /// Extends `plan` to all runs that are not superseded, if one outside it has a violation.
    pub fn widen(&self, plan: &mut Plan) {
        if self.current.iter().all(|run| run.ending != Ending::Violation || plan.includes(run)) {
            return;
        }
        for run in &self.current {
            (plan.first, plan.last) = (plan.first.min(run.seed), plan.last.max(run.seed));
            plan.repeat = plan.repeat.max(run.round + 1);
            if !plan.includes(run) {
                plan.parts.push(Part { cell: run.cell.clone(), command: run.command.clone() });
            }
        }
    }

    /// Returns the checksum of the binary that made the current runs, if it was recorded.
    pub fn build(&self) -> Option<&String> {
        self.file.build()
    }

    /// Returns an input in which the same plan differs between this directory and `other`.
    pub fn differing_input<'a>(&'a self, other: &'a Self) -> Option<&'a String> {
        self.file.differing_input(&other.file)
    }
}
