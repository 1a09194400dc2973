//! The runs of a campaign or a hunt, with their known issues waived.

use std::collections::BTreeSet;
use std::path::PathBuf;

use rashomon_search::campaign::earlier_runs::EarlierRuns;
use rashomon_search::campaign::log::{Loaded, LogError};
use rashomon_search::campaign::omitted::Omitted;
use rashomon_search::campaign::plan::{Plan, Shard};
use rashomon_search::campaign::summary::Summary;
use rashomon_search::campaign::summary::lines_of_shard;
use rashomon_search::campaign::tally::Warning;
use rashomon_search::hunt::is_hunt;
use rashomon_search::hunt::state::{Entry, Hunt};
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::known::KnownIssues;
use rashomon_search::triage::record::Record;

use super::minimised::MinimisedRuns;
use super::reported::name_of_run;

/// The log of a campaign or a hunt.
pub struct Stored {
    /// The cells and seeds.
    pub plan: Plan,
    lines: Vec<Line>,
    /// The totals of the runs that `lines` leaves out.
    pub(super) omitted: Omitted,
    /// One rerun for each finding of a hunt that only reruns showed.
    reruns: Vec<Line>,
    pub(super) known: KnownIssues,
    /// The state of the hunt, if the log is a hunt's.
    pub hunt: Option<Hunt>,
    /// The minimised runs of its violations.
    pub minimised: MinimisedRuns,
    /// The violations in the log that are superseded, or outside the plan.
    pub uncounted: Vec<Warning>,
    /// Whether `plan` was extended to the runs of earlier commands.
    pub has_earlier_plans: bool,
}

impl Stored {
    /// `lines` are already checked against `known`.
    pub(crate) fn of_campaign(plan: Plan, lines: Vec<Line>, known: KnownIssues) -> Self {
        let (reruns, minimised, uncounted) = Default::default();
        Stored {
            plan,
            lines,
            omitted: Omitted::default(),
            reruns,
            known,
            hunt: None,
            minimised,
            uncounted,
            has_earlier_plans: false,
        }
    }

    /// `lines` supply the runs that `hunt` lacks, such as one that panicked.
    pub fn of_hunt(plan: Plan, mut lines: Vec<Line>, known: KnownIssues, hunt: Hunt) -> Self {
        let seeds = BTreeSet::from_iter(hunt.entries().map(|entry| entry.record.seed));
        lines.retain(|line| !seeds.contains(&line.record.seed));
        lines.extend(hunt.entries().map(Entry::to_line));
        let reruns = hunt.reruns_with_own_bug();
        Stored { reruns, hunt: Some(hunt), ..Stored::of_campaign(plan, lines, known) }
    }

    /// Reads the evidence of the campaign that was `loaded` from `directories`. Also returns the
    /// summary of all its shards.
    pub fn read(
        mut loaded: Loaded,
        directories: &[PathBuf],
        known: KnownIssues,
    ) -> Result<(Self, Summary), LogError> {
        let (plan, mut lines, mut uncounted) = (loaded.plan.clone(), Vec::new(), Vec::new());
        for directory in directories {
            for mut line in Loaded::lines(directory)? {
                if !is_hunt(&plan) {
                    known.waive(&mut line, std::slice::from_ref(directory));
                    let path = line.record.run.map(|run| directory.join(run));
                    line.record.run = path.map(|path| name_of_run(&path, directories));
                }
                lines.push(line);
            }
            uncounted.extend(EarlierRuns::read(directory)?.uncounted_violations(&plan));
        }
        let stored = if is_hunt(&plan) {
            let hunt = load_hunt(&plan, directories, known.clone())?;
            Stored::of_hunt(plan, lines, known, hunt)
        } else {
            let minimised = MinimisedRuns::read(directories);
            Stored { minimised, ..Stored::of_campaign(plan, lines, known) }
        };
        loaded.records = stored.records();
        Ok((Stored { uncounted, ..stored }, Summary::merged(&loaded)))
    }

    /// Returns the record of each finished run.
    pub fn records(&self) -> Vec<Record> {
        self.lines.iter().map(|line| line.record.clone()).collect()
    }

    /// Returns one line for each finished run, in the order of the plan, and the reruns that have
    /// findings of their own.
    pub fn runs(&self) -> Vec<&Line> {
        lines_of_shard(&self.plan, Shard::WHOLE, &self.lines)
            .into_iter()
            .chain(&self.reruns)
            .collect()
    }

    /// Returns one line for each finished run of `shard`, in the order of the plan.
    pub fn lines_of(&self, shard: Shard) -> Vec<&Line> {
        lines_of_shard(&self.plan, shard, &self.lines)
    }

    /// Groups the violations in `summary`, the summary of `shard`, by their evidence.
    pub fn triage(&self, mut summary: Summary, shard: Shard) -> Summary {
        if let Some(hunt) = &self.hunt {
            summary.verdict = hunt.verdict(summary.verdict);
        }
        let runs = match &self.hunt {
            Some(hunt) => hunt.runs(),
            None => self.lines_of(shard).into_iter().map(Line::as_run).collect(),
        };
        let mut summary = self.omitted.add_to(summary, |summary| {
            summary.with_evidence(&runs, &self.known, &self.minimised.results)
        });
        summary.tally.add_uncounted(&self.uncounted);
        summary
    }
}

/// Rebuilds the state of the hunt `plan` from the logs in `directories`.
pub fn load_hunt(
    plan: &Plan,
    directories: &[PathBuf],
    known: KnownIssues,
) -> Result<Hunt, LogError> {
    let mut hunt = Hunt::with_known_issues(known, directories);
    for directory in directories {
        let entries: Vec<Entry> = Loaded::lines_of(directory, &plan.parts[0].cell, "hunt")?;
        entries.into_iter().for_each(|entry| hunt.add(entry));
    }
    Ok(hunt)
}
