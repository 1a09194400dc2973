//! The parts of a summary's page that are drawn from its runs.
//!
//! | module | purpose |
//! |---|---|
//! | `seeds` | the data behind the grid of seeds, which a script draws |
//! | `faults` | the faults that each store had, and those that it never had |
//! | `performance` | the plots of availability and latency |
//!
//! Each part has a limit on its size, so that a page stays below 5 MB however many runs it covers.

pub(crate) mod faults;
pub(crate) mod performance;
pub(crate) mod seeds;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use rashomon_harness::internal::text::figures::{count, many};
use rashomon_search::campaign::plan::{Plan, Shard};
use rashomon_search::hunt::is_hunt;
use rashomon_search::triage::evidence::{Evidence, Line};
use rashomon_search::triage::measures::Measures;
use rashomon_search::triage::record::{Cell, Record};

use crate::document::Block;

/// The runs of a campaign or hunt, for its page.
#[derive(Debug)]
pub struct Runs<'a> {
    plan: &'a Plan,
    all: Vec<Run<'a>>,
    directory: &'a Path,
}

/// A run, and its place in the grid of seeds.
#[derive(Clone, Copy, Debug)]
struct Run<'a> {
    record: &'a Record,
    evidence: Option<&'a Evidence>,
    place: Place,
}

/// A cell of the grid of seeds. It is displayed as `ROW.COLUMN`, which the page's links use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    /// The index of the plan's part.
    row: usize,
    /// The distance from the plan's first seed.
    column: u64,
}

impl std::fmt::Display for Place {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.row, self.column)
    }
}

/// The runs of one store, with its planted bug if it has one.
struct Store<'a> {
    name: String,
    runs: Vec<Run<'a>>,
}

impl<'a> Runs<'a> {
    /// Collects `lines`, the finished runs of `plan` in its order. The page is written to
    /// `directory`, which holds the runs that were kept.
    pub fn new(plan: &'a Plan, lines: &[&'a Line], directory: &'a Path) -> Self {
        let rows: BTreeMap<&Cell, usize> =
            plan.parts.iter().enumerate().map(|(row, part)| (&part.cell, row)).collect();
        let placed = |line: &&'a Line| {
            let Line { record, evidence } = *line;
            let (row, column) = (*rows.get(&record.cell)?, record.seed.checked_sub(plan.first)?);
            Some(Run { record, evidence: evidence.as_ref(), place: Place { row, column } })
        };
        Runs { plan, all: lines.iter().filter_map(placed).collect(), directory }
    }

    /// Returns the directory of the run at the relative path `name`, if it was kept. The path comes
    /// from a stored file, so it must not lead elsewhere, whether by `..` or by a symlink.
    pub(super) fn find(&self, name: &str) -> Option<PathBuf> {
        let mut path = self.directory.to_owned();
        let is_inside = Path::new(name).components().all(|component| {
            path.push(component);
            matches!(component, Component::Normal(_))
                && path.symlink_metadata().is_ok_and(|found| found.is_dir())
        });
        (is_inside && !name.is_empty()).then_some(path)
    }

    pub(super) fn directory(&self) -> &Path {
        self.directory
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    fn is_hunt(&self) -> bool {
        is_hunt(self.plan)
    }

    /// Returns how far the runs have got: `12 of 100 runs`. A hunt plans no number of runs.
    pub fn progress(&self) -> String {
        if self.is_hunt() {
            return many(self.all.iter().filter(|run| run.record.round == 0).count(), "run");
        }
        let planned = self.plan.runs_in(Shard::WHOLE);
        format!("{} of {}", count(self.all.len()), many(planned as usize, "run"))
    }

    /// Returns the stores and workloads that were run: `paxos, raft · 3 workloads`.
    pub(super) fn subjects(&self) -> String {
        let list = |names: BTreeSet<String>, noun| match names.len() {
            1 | 2 => Vec::from_iter(names).join(", "),
            number => many(number, noun),
        };
        // A hunt's plan names no workload.
        let workload = |run: &Run<'_>| match run.evidence.filter(|_| self.is_hunt()) {
            Some(evidence) => evidence.workload_name().to_owned(),
            None => run.record.cell.workload.clone(),
        };
        let stores = self.by_store().into_iter().map(|store| store.name).collect();
        let workloads = self.all.iter().map(workload).collect();
        format!("{} · {}", list(stores, "store"), list(workloads, "workload"))
    }

    /// Returns the guarantees that the runs checked.
    pub(super) fn guarantees(&self) -> Vec<String> {
        let measures = self.all.iter().filter_map(Run::measures);
        let names = measures.flat_map(|measures| measures.checked.split_terminator(','));
        BTreeSet::from_iter(names).into_iter().map(str::to_owned).collect()
    }

    /// Returns the sizes of the clusters, `5` or `3 to 7`, if the runs recorded them.
    pub(super) fn cluster_sizes(&self) -> Option<String> {
        let sizes = BTreeSet::from_iter(self.all.iter().filter_map(|run| run.measures()?.nodes));
        let (least, most) = (sizes.first()?, sizes.last()?);
        Some(if least == most { least.to_string() } else { format!("{least} to {most}") })
    }

    /// Returns the number of client operations in all runs.
    pub(super) fn operations(&self) -> usize {
        self.all.iter().map(|run| run.record.operations).sum()
    }

    /// Groups the runs by store, in the order of the plan. Stores without runs are omitted.
    fn by_store(&self) -> Vec<Store<'a>> {
        let (mut stores, mut store_of_row) = (Vec::<Store<'a>>::new(), Vec::new());
        for part in &self.plan.parts {
            let name = part.cell.system();
            let known = stores.iter().position(|store| store.name == name);
            store_of_row.push(known.unwrap_or(stores.len()));
            if known.is_none() {
                stores.push(Store { name, runs: Vec::new() });
            }
        }
        for run in &self.all {
            stores[store_of_row[run.place.row]].runs.push(*run);
        }
        stores.retain(|store| !store.runs.is_empty());
        stores
    }

    /// Returns a note that `what` is unknown for the runs without measures, if there are any.
    fn note_on_missing_measures(&self, what: &str) -> Option<Block> {
        let lacks_measures =
            |run: &&Run<'_>| run.record.ending.is_verdict() && run.measures().is_none();
        let unmeasured = self.all.iter().filter(lacks_measures).count();
        let runs = format!("{} of {}", count(unmeasured), many(self.all.len(), "run"));
        let note = format!("For {runs}, the log does not have {what}.");
        (unmeasured > 0).then(|| Block::paragraph(note))
    }
}

impl<'a> Run<'a> {
    fn measures(&self) -> Option<&'a Measures> {
        self.evidence?.measures()
    }
}
