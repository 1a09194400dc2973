//! Rebuilds a comparison that has no log.
//!
//! `comparison.json` lacks the data of the charts, so the figures are computed again from the runs.
//! A simulated comparison keeps only its first seed, so its other runs are simulated again.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::{fs, thread};

use anyhow::{Context, anyhow, bail};
use rashomon_checker::VerdictKind;
use rashomon_checker::internal::history::read::{ReadOptions, load_file};
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::coordinator::probe::log::ProbeLog;
use rashomon_harness::internal::migrate;
use rashomon_harness::judge::Judged;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_search::comparison::Comparison;
use rashomon_search::comparison::measured_run::{MeasuredRun, SeedRuns};
use rashomon_search::comparison::plan::{Mode, SharedPlan};
use rashomon_search::comparison::summary::{Candidate, StoreSummary};
use rashomon_search::pool;
use rashomon_simulator::Simulated;
use rashomon_simulator::internal::scenario::file::ScenarioFile;
use rashomon_simulator::internal::scenario::tuning::Tuning;
use rashomon_simulator::internal::system::Stores;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::DATA_FILE;
use super::measurements::run_in;
use super::simulated::Simulation;

/// The fields of `comparison.json` that identify its runs.
#[derive(Deserialize)]
pub(crate) struct Unlogged {
    manner: Mode,
    plan: SharedPlan,
    digest: String,
    /// The command that repeats the comparison.
    pub(crate) reproduce: String,
    #[serde(default)]
    missing_stores: Vec<String>,
    #[serde(default)]
    missing_contention: Vec<String>,
    standings: Vec<StoredSummary>,
    /// Whether the seed chose the stores' settings.
    #[serde(default)]
    pub(crate) has_random_settings: bool,
}

#[derive(Deserialize)]
struct StoredSummary {
    name: String,
    nodes: u16,
    guarantees: Option<Guarantees>,
    verdict: VerdictKind,
    own_reads: Option<Vec<String>>,
    runs: Vec<StoredRun>,
    #[serde(default)]
    contention_runs: Vec<StoredRun>,
    #[serde(default)]
    deletion_runs: Vec<StoredRun>,
    visibility: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct StoredRun {
    seed: u64,
    directory: Option<PathBuf>,
}

impl Unlogged {
    /// Reads the comparison in the directory `place`.
    pub(crate) fn read(place: &Path) -> anyhow::Result<Self> {
        let path = place.join(DATA_FILE);
        let failed = |why: &dyn std::fmt::Display| anyhow!("cannot read {}: {why}", path.display());
        let json = fs::read(&path).map_err(|error| failed(&error))?;
        let stored = migrate::from_json(&json, migrate::comparison::upgrade);
        let mut stored: Self = stored.map_err(|error| failed(&error))?;
        let plan = &stored.plan;
        if !plan.is_possible() || stored.standings.is_empty() {
            return Err(failed(&"no `rashomon compare` command has this plan"));
        }
        // Such a digest covers all operations.
        let whole = |spell| plan.digest_with(spell, usize::MAX);
        migrate::comparison::upgrade_digest(&mut stored.digest, plan.digest(), &whole);
        Ok(stored)
    }

    pub(super) fn store_names(&self) -> impl Iterator<Item = &str> {
        self.standings.iter().map(|store| store.name.as_str())
    }

    /// Returns the worst verdict of any store, which is at least UNKNOWN if runs are missing.
    pub(crate) fn verdict(&self) -> VerdictKind {
        let is_finished = self.missing_stores.is_empty()
            && self.missing_contention.is_empty()
            && self.standings.iter().all(|store| store.runs.len() as u64 >= self.plan.runs);
        let of_plan = if is_finished { VerdictKind::Valid } else { VerdictKind::Unknown };
        self.standings.iter().map(|store| store.verdict).fold(of_plan, VerdictKind::worst)
    }

    /// Computes the comparison again. Fails if a run is missing and cannot be simulated.
    pub(crate) fn rebuild(&self, place: &Path) -> anyhow::Result<Comparison> {
        let mut runs = self.standings.iter().flat_map(StoredSummary::all_runs);
        let has_all_runs = runs.all(|run| run.directory_in(place).is_some());
        let summaries = if has_all_runs || self.manner == Mode::Live {
            let summaries = self.standings.iter().map(|store| store.load(&self.plan, place));
            summaries.collect::<Result<_, _>>()?
        } else {
            self.simulate(place)?
        };
        let mut stores = summaries.iter().zip(&self.standings);
        if let Some((store, _)) = stores.find(|(store, stored)| store.verdict != stored.verdict) {
            bail!("the runs of {} no longer give its verdict", store.name);
        }
        let comparison =
            Comparison::new(self.manner, self.plan.clone(), self.reproduce.clone(), summaries);
        Ok(Comparison {
            digest: self.digest.clone(),
            missing_stores: self.missing_stores.clone(),
            missing_contention: self.missing_contention.clone(),
            ..comparison
        })
    }

    fn simulate(&self, place: &Path) -> anyhow::Result<Vec<StoreSummary>> {
        if self.plan.digest() != self.digest {
            bail!("some runs are not stored, and this build would simulate others");
        }
        let threads = thread::available_parallelism().map_or(1, usize::from);
        let mut summaries = Vec::new();
        for store in &self.standings {
            let profile = Stores.profile(&store.name, store.nodes)?;
            let claimed = profile.guarantees.clone().for_cluster_size(store.nodes);
            let expect = store.guarantees.clone().filter(|stored| *stored != claimed);
            let candidate =
                Candidate { profile, nodes: store.nodes, expect, client_programs: None };
            let simulation = Simulation {
                shared: &self.plan,
                candidate: &candidate,
                has_contention: !store.contention_runs.is_empty(),
                has_deletion: !store.deletion_runs.is_empty(),
                has_probe: store.visibility.is_some(),
                tuning: if self.has_random_settings { Tuning::Unmarked } else { Tuning::Default },
            };
            let mut summary = StoreSummary::new(&candidate, self.plan.workload);
            let simulate = |seed| simulation.run(seed, None);
            let add = |simulated: anyhow::Result<(SeedRuns, _)>| match simulated {
                Ok((runs, _)) => {
                    summary.add(runs);
                    ControlFlow::Continue(())
                }
                Err(error) => ControlFlow::Break(error),
            };
            let ended = pool::ordered(threads, self.plan.seeds(), || false, simulate, add);
            if let ControlFlow::Break(error) = ended {
                return Err(error);
            }
            summaries.push(summary.finished(&self.plan));
        }
        for (summary, stored) in summaries.iter_mut().zip(&self.standings) {
            let lines = summary
                .runs
                .iter_mut()
                .chain(&mut summary.contention_runs)
                .chain(&mut summary.deletion_runs);
            for (line, run) in lines.zip(stored.all_runs()) {
                line.directory = run.directory_in(place);
            }
        }
        Ok(summaries)
    }
}

impl StoredSummary {
    fn all_runs(&self) -> impl Iterator<Item = &StoredRun> {
        self.runs.iter().chain(&self.contention_runs).chain(&self.deletion_runs)
    }

    fn load(&self, shared: &SharedPlan, place: &Path) -> anyhow::Result<StoreSummary> {
        // A stored plan does not say which operations of a store's own workload are reads.
        let mut workload = shared.workload;
        if let Some(mut own) = workload.custom().cloned() {
            own.reads = self.own_reads.clone().context("the workload's reads were not recorded")?;
            workload = own.into();
        }
        let mut summary = None;
        for run in &self.runs {
            let mut judged = run.load(&self.name, place)?;
            judged.results.plan.workload = workload;
            let load_same_seed = |others: &[StoredRun]| {
                let other = others.iter().find(|other| other.seed == run.seed);
                other.map(|other| other.load(&self.name, place)).transpose()
            };
            let summary = summary.get_or_insert_with(|| {
                let guarantees =
                    self.guarantees.as_ref().unwrap_or(&judged.results.plan.guarantees);
                StoreSummary::named(&self.name, self.nodes, guarantees.clone(), workload)
            });
            let probe = ProbeLog::read(&RunDir::open(&judged.results.run))?;
            summary.add(SeedRuns {
                measured: MeasuredRun::new(judged, probe.as_ref()),
                contention: load_same_seed(&self.contention_runs)?.map(Into::into),
                deletion: load_same_seed(&self.deletion_runs)?.map(Into::into),
            });
        }
        Ok(summary.with_context(|| format!("{} has no runs", self.name))?.finished(shared))
    }
}

impl StoredRun {
    fn directory_in(&self, place: &Path) -> Option<PathBuf> {
        run_in(place, self.directory.as_ref()?)
    }

    fn load(&self, store: &str, place: &Path) -> anyhow::Result<Judged> {
        let missing = || anyhow!("a run of {store} with seed {} is missing", self.seed);
        let directory = RunDir::open(self.directory_in(place).ok_or_else(missing)?);
        let mut results = Results::read(&directory)?.ok_or_else(missing)?;
        directory.path().clone_into(&mut results.run);
        // The operations of a simulated run may be only in its scenario.
        let scenario = directory.path().join("scenario.toml");
        if results.plan.operations.is_none() && scenario.is_file() {
            results.plan.operations = Some(ScenarioFile::read(&scenario)?.scenario.operations);
        }
        let history = load_file(&directory.history(), ReadOptions::default())?.history;
        Ok(Judged { results, history })
    }
}
