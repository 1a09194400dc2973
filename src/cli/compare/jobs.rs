//! The jobs of a comparison, each of which makes the runs of one store.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rashomon_campaign::internal::runner::Environment;
use rashomon_campaign::internal::runner::jobs::{Job, JobKind};
use rashomon_checker::consistency::Clocks;
use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::run::{Finished, Runner};
use rashomon_report::internal::document::look::Detail;
use rashomon_search::campaign::plan::{Shard, Slot};
use rashomon_search::comparison::measured_run::{MeasuredRun, RunKind, SeedRuns};
use rashomon_search::comparison::plan::Mode;
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::record::{Ending, Record};
use rashomon_simulator::internal::scenario::tuning::Tuning;

use super::resolve::{Resolved, ResolvedStore};
use crate::cli::shared::live_run::{print_new_warnings, run_and_save};
use crate::cli::shared::progress::RunCounter;
use crate::cli::shared::signals::Signals;
use crate::cli::{is_quiet, print_error, verbosity};
use crate::compare::measurements;
use crate::compare::simulated::Simulation;
use crate::exit::Exit;

/// What the jobs of a comparison share.
pub(super) struct ComparisonRuns {
    resolved: Resolved,
    place: PathBuf,
    signals: Signals,
    /// Shows the progress of live runs.
    progress: Option<RunCounter>,
    /// The worst exit code of an error so far.
    errors: Mutex<Exit>,
    /// The indices of the stores that could not be run. Their other seeds would fail alike.
    abandoned: Mutex<BTreeSet<usize>>,
}

/// The runs of one store and seed, as far as they got.
struct Attempt {
    runs: Option<SeedRuns>,
    /// The exit code of the error or the signal that cut them short.
    failure: Option<Exit>,
}

impl ComparisonRuns {
    /// Starts to show the progress of `shard`, whose log in `place` already has the `earlier` lines.
    pub(super) fn begin(
        resolved: Resolved,
        place: &Path,
        shard: Shard,
        earlier: &[&Line],
        signals: Signals,
    ) -> Arc<Self> {
        let plan = resolved.campaign_plan(shard);
        let is_pending = |slot: &Slot| {
            let mut records = earlier.iter().map(|line| &line.record);
            !records.any(|Record { cell, seed, ending, .. }| {
                *seed == slot.seed && *cell == plan.parts[slot.part].cell && ending.is_verdict()
            })
        };
        let runs_in = |slot: Slot| 1 + resolved.further_plans(slot.part, slot.seed).len() as u64;
        let progress = (plan.manner == Mode::Live).then(|| {
            RunCounter::begin(plan.slots(shard).filter(is_pending).map(runs_in).sum(), place)
        });
        Arc::new(ComparisonRuns {
            resolved,
            place: place.to_owned(),
            signals,
            progress,
            errors: Mutex::new(Exit::Valid),
            abandoned: Mutex::default(),
        })
    }

    /// Returns a job for each store.
    pub(super) fn jobs(self: &Arc<Self>) -> Vec<Job> {
        let job = |(index, store): (usize, &ResolvedStore)| {
            let runs = Arc::clone(self);
            let run =
                move |seed: u64, environment: &Environment<'_>| runs.run(index, seed, environment);
            Job {
                part: self.resolved.setup.part_of(&store.entry),
                work: JobKind::Compared(Box::new(run)),
            }
        };
        self.resolved.stores.iter().enumerate().map(job).collect()
    }

    /// Ends the display, and returns the worst exit code of any error.
    pub(super) fn end(&self) -> Exit {
        self.progress.iter().for_each(RunCounter::end);
        *self.errors.lock()
    }

    fn add_error(&self, exit: Exit) {
        let mut errors = self.errors.lock();
        *errors = errors.worst(exit);
    }

    fn report_error(&self, error: &anyhow::Error) {
        print_error(&**error, None);
        self.add_error(Exit::Infrastructure);
    }

    /// Makes the runs of the store at `index` with `seed`, saves their measurements, and returns their line.
    fn run(&self, index: usize, seed: u64, environment: &Environment<'_>) -> Option<Line> {
        if self.abandoned.lock().contains(&index) {
            return None;
        }
        let (setup, entry) = (&self.resolved.setup, &self.resolved.stores[index].entry);
        let is_only_directory =
            seed == setup.plan.seed && (setup.plan.runs == 1 || setup.manner == Mode::Sim);
        let name = match is_only_directory {
            true => entry.directory.clone(),
            false => format!("{}-{seed}", entry.directory),
        };
        let name = measurements::unused_name(&self.place, &name);
        let Attempt { runs, mut failure } = match setup.manner {
            Mode::Live => self.run_live(index, seed, &name, environment),
            Mode::Sim => self.simulate(index, seed, &name),
        };
        let written = runs.as_ref().map(|runs| measurements::write(&self.place, &name, runs));
        match written {
            Some(Ok(())) => {}
            Some(Err(error)) => {
                self.report_error(&error);
                failure = failure.or(Some(Exit::Infrastructure));
            }
            None => _ = self.abandoned.lock().insert(index),
        }

        // Without a verdict, these runs are repeated when the comparison is resumed.
        let verdict = runs.map(|runs| runs.verdict()).map(|(verdict, why)| (verdict.into(), why));
        let (ending, why) = match (verdict, failure) {
            (Some(verdict @ (Ending::Violation, _)), _) | (Some(verdict), None) => verdict,
            (_, Some(Exit::Interrupted | Exit::Terminated)) => {
                (Ending::Infrastructure, "a signal stopped the run".to_owned())
            }
            (_, Some(Exit::Bug)) => (Ending::Bug, "a run failed".to_owned()),
            _ => (Ending::Infrastructure, "a run failed".to_owned()),
        };
        // Another store may have lowered the rate.
        let has_full_rate = setup.plan.full_rate == Some(setup.plan.rate);
        let stores = if has_full_rate { std::slice::from_ref(entry) } else { &setup.stores };
        let command = setup.command_for(stores, &format!("--seed {seed}"));
        let record = Record::new(&setup.part_of(entry).cell, seed, ending, why, command);
        Some(Record { run: Some(name), ..record }.into())
    }

    /// Simulates the runs of `seed`. Only those of the first seed are saved, under `name`.
    fn simulate(&self, index: usize, seed: u64, name: &str) -> Attempt {
        let Resolved { setup, stores, has_challenges, .. } = &self.resolved;
        let simulation = Simulation {
            shared: &setup.plan,
            candidate: &stores[index].candidate,
            has_contention: *has_challenges,
            has_deletion: *has_challenges,
            has_probe: true,
            tuning: Tuning::Default,
        };
        match simulation.run(seed, (seed == setup.plan.seed).then_some((&self.place, name))) {
            Ok((runs, unsaved)) => {
                unsaved.iter().for_each(|error| self.report_error(error));
                Attempt { runs: Some(runs), failure: None }
            }
            Err(error) => {
                self.report_error(&error);
                Attempt { runs: None, failure: Some(Exit::Infrastructure) }
            }
        }
    }

    /// Makes the runs of `seed` on real processes, in directories that begin with `name`. After an error
    /// or a signal, no further one starts.
    fn run_live(
        &self,
        index: usize,
        seed: u64,
        name: &str,
        environment: &Environment<'_>,
    ) -> Attempt {
        let store = &self.resolved.stores[index];
        let plan = self.resolved.setup.plan.plan_of(&store.candidate, seed);
        let (finished, mut failure) =
            self.run_once(store, plan, RunKind::Measured, name, environment);
        let Some(Finished { judged, probe, .. }) = finished else {
            return Attempt { runs: None, failure };
        };
        // Otherwise the warnings are printed below the table.
        if is_quiet() {
            print_new_warnings(&judged.results, false);
        }
        let mut runs = SeedRuns::from(MeasuredRun::new(judged, probe.as_ref()));
        for (kind, plan) in self.resolved.further_plans(index, seed) {
            if failure.is_some() {
                break;
            }
            let finished;
            (finished, failure) = self.run_once(store, plan, kind, name, environment);
            let judged = finished.map(|finished| finished.judged);
            match kind {
                RunKind::Contention => runs.contention = judged.map(Into::into),
                _ => runs.deletion = judged.map(Into::into),
            }
        }
        Attempt { runs: Some(runs), failure }
    }

    /// Makes one live run. Also returns the exit code of an error or a signal.
    fn run_once(
        &self,
        store: &ResolvedStore,
        plan: Plan,
        kind: RunKind,
        name: &str,
        environment: &Environment<'_>,
    ) -> (Option<Finished>, Option<Exit>) {
        let system = &*store.selected.0;
        let unstated_clocks =
            system.properties().has_unstated_clocks && plan.guarantees.clocks != Clocks::Unknown;
        let plan = Plan { unstated_clocks, ..plan };
        let directory = RunDir::open(self.place.join(name.to_owned() + kind.suffix()));
        let runner = Runner::new(system, &plan)
            .stop_on(environment.stop.clone())
            .recovery_timeout(self.resolved.recovery_timeout)
            .with_probe(kind == RunKind::Measured)
            .waive(store.capabilities.comparison_waiver(&plan));
        if let Some(progress) = &self.progress {
            let store = as_given(&plan.store);
            progress.on_run_started(format!("{store}{}, seed {}", kind.words(), plan.seed));
        }
        let is_narrated = verbosity() == Detail::Verbose;
        let run = run_and_save(runner, &plan, &directory, &self.signals, is_narrated);
        let (finished, exit) = environment.runtime.block_on(run);
        // A violation outranks an error, and the summary decides whether an undecided run counts.
        let error =
            Some(exit).filter(|exit| ![Exit::Valid, Exit::Unknown, Exit::Violation].contains(exit));
        error.into_iter().for_each(|error| self.add_error(error));
        (finished, self.signals.exit().or(error))
    }
}
