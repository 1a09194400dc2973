//! Computes a comparison from the logs of its shards, whichever commands have written them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context, bail};
use rashomon_checker::VerdictKind;
use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_search::campaign::log::Loaded;
use rashomon_search::comparison::Comparison;
use rashomon_search::comparison::measured_run::SeedRuns;
use rashomon_search::comparison::summary::StoreSummary;
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::record::Ending;

use super::measurements;
use super::setup::Setup;

/// The runs of a comparison that are not superseded.
pub(crate) struct Logged {
    pub(crate) setup: Setup,
    /// The line that counts, by the index of its store and its seed.
    entries: BTreeMap<(usize, u64), Entry>,
}

struct Entry {
    line: Line,
    /// The directory whose log has the line.
    directory: PathBuf,
}

impl Logged {
    /// Reads the logs in `directories`, which must be those of one comparison.
    pub(crate) fn read(directories: &[PathBuf]) -> anyhow::Result<Self> {
        let setup = Setup::read(directories.first().context("the comparison has no log")?)?;
        let mut logged = Logged { setup, entries: BTreeMap::new() };
        for directory in directories {
            let [first, other] = [&logged.setup, &Setup::read(directory)?].map(Setup::command);
            if first != other {
                bail!(
                    "cannot merge shards that come from different commands:\n  {first}\n  {other}"
                );
            }
            for line in Loaded::lines(directory)? {
                logged.add(Entry { line, directory: directory.clone() });
            }
        }
        Ok(logged)
    }

    /// Keeps `entry`, unless its store and seed already have a violation, or a verdict that it lacks.
    fn add(&mut self, entry: Entry) {
        let Setup { stores, plan, .. } = &self.setup;
        let record = &entry.line.record;
        let store = stores.iter().position(|store| store.name == record.cell.store);
        let Some(store) = store.filter(|_| record.seed.wrapping_sub(plan.seed) < plan.runs) else {
            return;
        };
        let priority = |entry: &Entry| {
            let ending = entry.line.record.ending;
            (ending == Ending::Violation, ending.is_verdict())
        };
        let key = (store, record.seed);
        if self.entries.get(&key).is_none_or(|earlier| priority(earlier) <= priority(&entry)) {
            self.entries.insert(key, entry);
        }
    }

    /// Returns one line for each store and seed that has any.
    pub(crate) fn lines(&self) -> Vec<&Line> {
        self.entries.values().map(|entry| &entry.line).collect()
    }

    /// Returns the verdict of [`Self::comparison`], without reading the measurements.
    pub(crate) fn verdict(&self) -> VerdictKind {
        verdict_of(&self.lines(), self.planned())
    }

    /// Returns the number of combinations of store and seed.
    pub(crate) fn planned(&self) -> u64 {
        self.setup.stores.len() as u64 * self.setup.plan.runs
    }

    /// Returns whether some run has got far enough to be measured.
    pub(crate) fn has_measurements(&self) -> bool {
        self.entries.values().any(|entry| entry.line.record.ending.is_verdict() || entry.has_file())
    }

    /// Computes the figures of all stores. Fails if none has any.
    pub(crate) fn comparison(&self) -> anyhow::Result<Comparison> {
        let Setup { manner, plan, stores, .. } = &self.setup;
        let mut summaries = Vec::new();
        let mut missing_stores = Vec::new();
        let mut unfinished_stores = Vec::new();
        for (index, store) in stores.iter().enumerate() {
            let name = as_given(&store.name);
            let mut summary = None;
            let mut is_unfinished = false;
            for (_, entry) in self.entries.range((index, 0)..=(index, u64::MAX)) {
                let Some(runs) = entry.measurements()? else { continue };
                is_unfinished |= !entry.line.record.ending.is_verdict();
                summary.get_or_insert_with(|| StoreSummary::for_runs(name, &runs)).add(runs);
            }
            match summary {
                Some(summary) => summaries.push(summary.finished(plan)),
                None => missing_stores.push(name.to_owned()),
            }
            unfinished_stores.extend(is_unfinished.then(|| name.to_owned()));
        }
        if summaries.is_empty() {
            bail!("no run of the comparison has finished");
        }
        let comparison = Comparison::new(*manner, plan.clone(), self.setup.command(), summaries);
        Ok(Comparison { missing_stores, missing_contention: unfinished_stores, ..comparison })
    }
}

impl Entry {
    fn has_file(&self) -> bool {
        measurements::exist(&self.directory, &self.line.record)
    }

    /// Reads the measurements, which only a line without a verdict may lack.
    fn measurements(&self) -> anyhow::Result<Option<SeedRuns>> {
        let record = &self.line.record;
        let exists = self.has_file();
        if !exists && record.ending.is_verdict() {
            bail!(
                "the measurements of {} with seed {} are missing",
                record.cell.system(),
                record.seed
            );
        }
        let name = record.run.as_ref().filter(|_| exists);
        name.map(|name| measurements::read(&self.directory, name)).transpose()
    }
}

/// Returns the verdict of `lines`, which is at least UNKNOWN if there are fewer than `planned`.
pub(crate) fn verdict_of(lines: &[&Line], planned: u64) -> VerdictKind {
    let verdicts = lines.iter().map(|line| match line.record.ending {
        Ending::Valid => VerdictKind::Valid,
        Ending::Violation => VerdictKind::Violation,
        Ending::Unknown | Ending::Infrastructure | Ending::Bug => VerdictKind::Unknown,
    });
    let is_finished = lines.len() as u64 >= planned;
    let of_plan = if is_finished { VerdictKind::Valid } else { VerdictKind::Unknown };
    verdicts.fold(of_plan, VerdictKind::worst)
}
