//! Rebuilds a comparison from its directory.
//!
//! `comparison.json` lacks the data of the charts, so the figures are computed again from the runs.
//! A simulated comparison keeps only its first seed, so its other runs are simulated again.

use std::fs;
use std::path::{Path, PathBuf};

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
use rashomon_search::comparison::measured_run::{Challenges, MeasuredRun};
use rashomon_search::comparison::plan::{Mode, SharedPlan};
use rashomon_search::comparison::summary::{Candidate, StoreSummary};
use rashomon_simulator::Simulated;
use rashomon_simulator::internal::scenario::file::ScenarioFile;
use rashomon_simulator::internal::scenario::tuning::Tuning;
use rashomon_simulator::internal::system::Stores;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{DATA_FILE, FurtherRuns, simulate_all};

/// The fields of `comparison.json` that identify its runs.
#[derive(Deserialize)]
pub(crate) struct StoredComparison {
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

impl StoredComparison {
    /// Reads the comparison in the directory `place`.
    pub(crate) fn read(place: &Path) -> anyhow::Result<Self> {
        let path = place.join(DATA_FILE);
        let failed = |why: &dyn std::fmt::Display| anyhow!("cannot read {}: {why}", path.display());
        let json = fs::read(&path).map_err(|error| failed(&error))?;
        let stored = migrate::from_json(&json, migrate::comparison::upgrade);
        let mut stored: Self = stored.map_err(|error| failed(&error))?;
        let plan = &stored.plan;
        let is_possible = (1.0..=3_600.0).contains(&plan.time_limit_s)
            && (0.01..=100_000.0).contains(&plan.rate)
            && (1..=100_000).contains(&plan.runs)
            && plan.nodes > 0
            && !stored.standings.is_empty();
        if !is_possible {
            return Err(failed(&"no `rashomon compare` command has this plan"));
        }
        migrate::comparison::upgrade_digest(&mut stored.digest, &|spell| plan.digest_with(spell));
        Ok(stored)
    }

    /// Names the stores that were compared.
    pub(crate) fn title(&self) -> String {
        let names = Vec::from_iter(self.standings.iter().map(|store| store.name.as_str()));
        format!("comparison of {}", names.join(" and "))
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
        let mut candidates = Vec::new();
        for store in &self.standings {
            let profile = Stores.profile(&store.name, store.nodes)?;
            let claimed = profile.guarantees.clone().for_cluster_size(store.nodes);
            let expect = store.guarantees.clone().filter(|stored| *stored != claimed);
            candidates.push(Candidate {
                profile,
                nodes: store.nodes,
                expect,
                client_programs: None,
            });
        }
        let further = FurtherRuns {
            contention: self.standings.iter().any(|store| !store.contention_runs.is_empty()),
            deletion: self.standings.iter().any(|store| !store.deletion_runs.is_empty()),
            probe: self.standings.iter().any(|store| store.visibility.is_some()),
        };
        let tuning = if self.has_random_settings { Tuning::Unmarked } else { Tuning::Default };
        let simulated = simulate_all(&self.plan, &candidates, None, further, tuning);
        let (mut summaries, _) = simulated?;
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
            let challenges = Challenges {
                contention: load_same_seed(&self.contention_runs)?,
                deletion: load_same_seed(&self.deletion_runs)?,
            };
            let summary = summary.get_or_insert_with(|| {
                let guarantees =
                    self.guarantees.as_ref().unwrap_or(&judged.results.plan.guarantees);
                StoreSummary::named(&self.name, self.nodes, guarantees.clone(), workload)
            });
            let probe = ProbeLog::read(&RunDir::open(&judged.results.run))?;
            summary.add_with_challenges(MeasuredRun::new(judged), &challenges);
            summary.add_probe(probe.as_ref());
        }
        Ok(summary.with_context(|| format!("{} has no runs", self.name))?.finished(shared))
    }
}

impl StoredRun {
    /// Returns the run's directory, if it is still in `place`, which may have been moved.
    fn directory_in(&self, place: &Path) -> Option<PathBuf> {
        let directory = place.join(self.directory.as_ref()?.file_name()?);
        RunDir::open(&directory).results().is_file().then_some(directory)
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
