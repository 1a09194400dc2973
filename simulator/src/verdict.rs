//! Runs one scenario and computes its verdict, with the same checks as for a live run.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::time::SystemTime;

use rashomon_checker::history::{Event, jsonl};
use rashomon_checker::verdict::{Finding, FindingKind, Outcomes};
use rashomon_harness::cause::Cause;
use rashomon_harness::facts::SETTINGS_NOTE;
use rashomon_harness::judge::{EvaluationError, Judged, Scope, judge_events};
use rashomon_harness::plan::{Plan, PlanFile};
use rashomon_harness::results::{MessageLine, VerdictKind};
use rashomon_harness::run::fault_log;
use rashomon_harness::run::own_program_command;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::script::Script;
use rashomon_harness::streams::{Stream, stream};

use super::scenario::ScenarioFile;
use super::system::{SimError, Simulated, Stores, chosen_settings};
use super::{RecordOptions, Recorded, Scenario, Settings, TimeRange, Tuning};
use crate::output::labels;

#[doc(hidden)]
pub use crate::world::crashes::without_environment_crashes;

/// The reason why a run has no verdict.
#[derive(Debug, thiserror::Error)]
pub enum SeedError {
    /// The seed could not be simulated.
    #[error("seed {0} could not be simulated")]
    Simulate(u64, #[source] SimError),
    /// The seed's history could not be checked.
    #[error("the history of seed {0} could not be checked")]
    Judge(u64, #[source] EvaluationError),
}

/// A scenario that has been run and checked.
#[derive(Debug)]
pub struct CheckedRun {
    /// The seed.
    pub seed: u64,
    /// The scenario that was run.
    pub scenario: Scenario,
    /// The run's history and other output.
    pub recorded: Recorded,
    /// The result of checking the run. An invariant violation also makes the verdict VIOLATION.
    pub judged: Judged,
}

/// Runs `seed` against a built-in store and checks it, recording the output that `record` selects.
///
/// # Errors
/// If the store or bug is unknown, or if an internal error prevents simulating or checking the run.
pub fn run_seed(
    settings: &Settings,
    seed: u64,
    record: RecordOptions,
) -> Result<CheckedRun, SeedError> {
    run_system_seed(&Stores, settings, seed, record)
}

/// Like [`run_seed`], but for any system.
///
/// # Errors
/// See [`run_seed`].
#[doc(hidden)]
pub fn run_system_seed(
    system: &dyn Simulated,
    settings: &Settings,
    seed: u64,
    record: RecordOptions,
) -> Result<CheckedRun, SeedError> {
    let mut run = run_scenario(system, Scenario::generate(seed, settings), record)?;
    if system.is_selectable() {
        run.judged.results.reproduce = settings.command(seed);
    }
    Ok(run)
}

/// Runs `scenario` and checks it, recording the output that `record` selects.
///
/// # Errors
/// If the scenario names an unknown store or bug, or cannot be simulated or checked.
#[doc(hidden)]
pub fn run_scenario(
    system: &dyn Simulated,
    scenario: Scenario,
    record: RecordOptions,
) -> Result<CheckedRun, SeedError> {
    let recorded = system.simulate(&scenario, record);
    check_recorded(system, scenario, recorded)
}

/// Simulates a plan with scripted operations, and checks every guarantee, including those that the
/// store does not claim.
///
/// # Errors
/// See [`run_scenario`].
#[doc(hidden)]
pub fn run_plan(system: &dyn Simulated, plan: &Plan) -> Result<CheckedRun, SeedError> {
    run_tuned_plan(system, plan, Tuning::Unmarked)
}

/// Like [`run_plan`], with this `tuning` of a built-in store. A plan without scripted operations gets
/// a steady load.
///
/// # Errors
/// See [`run_scenario`].
#[doc(hidden)]
pub fn run_tuned_plan(
    system: &dyn Simulated,
    plan: &Plan,
    tuning: Tuning,
) -> Result<CheckedRun, SeedError> {
    let mut scenario = Scenario { store: tuning.mark(&plan.store), ..Scenario::from_plan(plan) };
    if plan.operations.is_none() {
        let (load, rng) =
            ((plan.concurrency, plan.rate), &mut stream(plan.seed, Stream::Operations));
        scenario.operations = Script::generate_steady(plan.workload, load, plan.time_limit(), rng);
    }
    let recorded = system.simulate(&scenario, RecordOptions::NOTHING);
    let recorded = recorded.map_err(|error| SeedError::Simulate(plan.seed, error))?;
    check_against_plan(plan, scenario, recorded, &Scope::simulated(true))
}

/// Checks the recorded run of `scenario`.
pub(crate) fn check_recorded(
    system: &dyn Simulated,
    scenario: Scenario,
    recorded: Result<Recorded, SimError>,
) -> Result<CheckedRun, SeedError> {
    let seed = scenario.seed;
    let failed = |error| SeedError::Simulate(seed, error);
    let profile = system.profile(&scenario.store, scenario.nodes).map_err(failed)?;
    let (plan, recorded) = (scenario.plan(&profile), recorded.map_err(failed)?);
    let mut run = check_against_plan(&plan, scenario, recorded, &Scope::simulated(false))?;
    let results = &mut run.judged.results;
    if !system.is_selectable() {
        results.reproduce = own_program_command();
    } else if let chosen @ [_, ..] = &*chosen_settings(&run.scenario).unwrap_or_default() {
        results.figures.push(format!("{SETTINGS_NOTE} {}", chosen.join(", ")));
    }
    Ok(run)
}

fn check_against_plan(
    plan: &Plan,
    scenario: Scenario,
    recorded: Recorded,
    scope: &Scope,
) -> Result<CheckedRun, SeedError> {
    let seed = scenario.seed;
    let mut judged = judge_events(plan, &recorded.events, recorded.recovery.clone(), scope)
        .map_err(|error| SeedError::Judge(seed, error))?;
    let results = &mut judged.results;
    // A shrunk scenario has only a few operations, and even a correct store may reject all of them.
    // Such a scenario must pass once its bug is fixed, so do not require a successful read and
    // write. The final reads and the invariants still check it.
    if results.untested
        && (judged.history.working_operations().count() as u64) < Outcomes::MIN_ATTEMPTS
    {
        results.waive(FindingKind::NoReads);
        results.waive(FindingKind::NoWrites);
    }
    if let Some(violation) = &recorded.breach {
        let mut message = format!("{}: {}", labels::invariant(violation.invariant), violation.what);
        if let Some(cause) = &mut results.cause {
            cause.add_invariant_violation(&message, &[]);
        }
        if results.verdict != VerdictKind::Violation {
            message += "; no client observed an anomaly";
            // The finding itself says all that is known.
            results.cause = Some(Cause::default());
        }
        results
            .add_finding(Finding::new(FindingKind::Invariant, message).named(violation.invariant));
    }
    let mut run = CheckedRun { seed, scenario, recorded, judged };
    run.describe_environment();
    Ok(run)
}

/// Writes `events` in the format of a live run's history file.
///
/// # Errors
/// If writing fails.
#[doc(hidden)]
pub fn write_history(events: &[Event], out: &mut impl Write) -> io::Result<()> {
    events.iter().try_for_each(|event| jsonl::write_event(out, event))
}

/// Maximum number of messages attached to a violation.
const MAX_MESSAGES: usize = 30;

impl CheckedRun {
    /// Adds to the results of a violation the last messages between the nodes involved, up to the
    /// operation that exposes the violation. This reruns the scenario with message recording
    /// enabled.
    ///
    /// # Errors
    /// If the scenario cannot be simulated again.
    pub fn add_messages(&mut self, system: &dyn Simulated) -> Result<(), SeedError> {
        let results = &mut self.judged.results;
        let lines = results.proof();
        let ends = lines.iter().filter_map(|line| line.to_ns);
        let begins = lines.iter().filter_map(|line| line.from_ns);
        let Some((from_ns, to_ns)) = begins.min().zip(ends.max()) else { return Ok(()) };
        let named = results.cause.iter().flat_map(|cause| &cause.because).flat_map(|it| &it.nodes);
        let responding = lines.iter().filter_map(|line| line.node.as_ref());
        let nodes: BTreeSet<&String> = responding.chain(named).collect();
        let is_between =
            |line: &MessageLine| nodes.contains(&line.from) && nodes.contains(&line.to);
        let interval = Some(TimeRange { from_ns, to_ns });
        let record = RecordOptions { messages: interval, ..RecordOptions::NOTHING };
        let recorded = system.simulate(&self.scenario, record);
        let recorded = recorded.map_err(|error| SeedError::Simulate(self.seed, error))?;
        let mut messages: Vec<MessageLine> =
            recorded.messages.into_iter().filter(is_between).collect();
        results.messages = messages.split_off(messages.len().saturating_sub(MAX_MESSAGES));
        Ok(())
    }

    /// Creates a run directory under `parent`, like that of a live run, with the plan, the scenario
    /// and the history.
    ///
    /// # Errors
    /// If a file cannot be written. The error names the file.
    pub fn write(&mut self, parent: &Path) -> Result<RunDir, WriteError> {
        let plan = &self.judged.results.plan;
        let name = format!(
            "sim-{}-{}-{}",
            RunDir::name_of_store(&plan.store),
            plan.workload.name,
            plan.seed
        );
        let directory = RunDir::create(parent, &name, SystemTime::now());
        let directory =
            directory.map_err(|error| WriteError(parent.display().to_string(), error))?;
        self.write_into(&directory)?;
        Ok(directory)
    }

    /// Like [`Self::write`], but writes into an existing directory.
    ///
    /// # Errors
    /// See [`Self::write`].
    pub fn write_into(&mut self, directory: &RunDir) -> Result<(), WriteError> {
        let failed = |path: &Path| {
            let path = path.display().to_string();
            move |error| WriteError(path, error)
        };
        let written = PlanFile::new(self.judged.results.plan.clone(), None).write(directory);
        written.map_err(failed(&directory.plan()))?;
        let scenario = directory.path().join("scenario.toml");
        fs::write(&scenario, ScenarioFile::text(&self.scenario)).map_err(failed(&scenario))?;
        let mut history = Vec::new();
        let written = write_history(&self.recorded.events, &mut history)
            .and_then(|()| write_history(&self.finding_events(), &mut history))
            .and_then(|()| fs::write(directory.history(), &history));
        written.map_err(failed(&directory.history()))?;
        directory.path().clone_into(&mut self.judged.results.run);
        Ok(())
    }

    /// Returns history events for the findings that cannot be derived from the operations, such as
    /// invariant violations. With them, checking the history file gives the same verdict as the
    /// run.
    fn finding_events(&self) -> Vec<Event> {
        use FindingKind::{Invariant, NoEffectiveFault, NoReads, NoWrites, NotRecovered};
        let events = &self.recorded.events;
        let time = events.last().and_then(|event| event.time).unwrap_or(0);
        let findings = self.judged.results.findings().into_iter().filter(|it| {
            !it.waived
                && matches!(
                    it.kind,
                    Invariant | NotRecovered | NoReads | NoWrites | NoEffectiveFault
                )
        });
        let numbered = findings.zip(events.len() as u64..);
        numbered.map(|(finding, index)| fault_log::finding(&finding).event(index, time)).collect()
    }
}

/// An error from writing a file of a run.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {0}")]
#[doc(hidden)]
pub struct WriteError(String, #[source] io::Error);
