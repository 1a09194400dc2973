//! One run, from its scenario to its verdict: by the checker and the judge of live runs.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::time::SystemTime;

use rashomon_checker::history::{Event, jsonl};
use rashomon_checker::verdict::{Finding, FindingKind, Outcomes};
use rashomon_harness::cause::Cause;
use rashomon_harness::judge::{JudgeError, Judged, Scope, judge_events};
use rashomon_harness::plan::{Plan, PlanFile};
use rashomon_harness::results::{MessageLine, VerdictWord};
use rashomon_harness::run::chronicle;
use rashomon_harness::run::run_dir::RunDir;

use super::scenario::ScenarioFile;
use super::suspects::suspected;
use super::system::{SimError, Simulated, Stores};
use super::{RecordOptions, Recorded, Scenario, Settings, Stretch};

/// Why there is no verdict on a run.
#[derive(Debug, thiserror::Error)]
pub enum SeedError {
    /// It could not be simulated.
    #[error("seed {0} could not be simulated")]
    Simulate(u64, #[source] SimError),
    /// Its history could not be judged.
    #[error("the history of seed {0} could not be judged")]
    Judge(u64, #[source] JudgeError),
}

/// A scenario that was run and judged.
#[derive(Debug)]
pub struct Seed {
    /// The number of the seed.
    pub seed: u64,
    /// What was run.
    pub scenario: Scenario,
    /// What the run left.
    pub recorded: Recorded,
    /// The verdict; a broken invariant is a violation too.
    pub judged: Judged,
}

/// Runs a seed of a store of the project and judges it; tells of it what is asked for.
///
/// # Errors
/// When there is no such store or bug; or when it cannot be simulated or judged, a bug of ours.
pub fn run_seed(settings: &Settings, seed: u64, told: RecordOptions) -> Result<Seed, SeedError> {
    run_seed_of(&Stores, settings, seed, told)
}

/// [`run_seed`] for any system.
///
/// # Errors
/// As there.
pub fn run_seed_of(
    system: &dyn Simulated,
    settings: &Settings,
    seed: u64,
    told: RecordOptions,
) -> Result<Seed, SeedError> {
    let mut run = run_scenario(system, Scenario::generate(seed, settings), told)?;
    run.judged.results.reproduce = settings.command(seed);
    Ok(run)
}

/// Runs a scenario and judges it; tells of it what is asked for.
///
/// # Errors
/// When the scenario asks for what there is none of; or when it cannot be simulated or judged.
pub fn run_scenario(
    system: &dyn Simulated,
    scenario: Scenario,
    told: RecordOptions,
) -> Result<Seed, SeedError> {
    let recorded = system.simulate(&scenario, told);
    judge(system, scenario, recorded)
}

/// Simulates a plan whose operations are scripted, and checks every guarantee, given or not.
///
/// # Errors
/// As [`run_scenario`].
pub fn run_plan(system: &dyn Simulated, plan: &Plan) -> Result<Seed, SeedError> {
    let scenario = Scenario::of(plan);
    let recorded = system.simulate(&scenario, RecordOptions::NOTHING);
    let recorded = recorded.map_err(|error| SeedError::Simulate(plan.seed, error))?;
    check(plan, scenario, recorded, &Scope::simulated(true))
}

/// Checks what the run of a scenario has left.
pub(crate) fn judge(
    system: &dyn Simulated,
    scenario: Scenario,
    recorded: Result<Recorded, SimError>,
) -> Result<Seed, SeedError> {
    let seed = scenario.seed;
    let failed = |error| SeedError::Simulate(seed, error);
    let profile = system.profile(&scenario.store, scenario.nodes).map_err(failed)?;
    check(&scenario.plan(&profile), scenario, recorded.map_err(failed)?, &Scope::simulated(false))
}

fn check(
    plan: &Plan,
    scenario: Scenario,
    recorded: Recorded,
    scope: &Scope,
) -> Result<Seed, SeedError> {
    let seed = scenario.seed;
    let mut judged = judge_events(plan, &recorded.events, recorded.recovery.clone(), scope)
        .map_err(|error| SeedError::Judge(seed, error))?;
    let results = &mut judged.results;
    // A shrunk scenario has a few operations, which a correct store may all reject, and relies on the final reads
    // and the invariants. It must pass once the bug is fixed.
    if results.untested && (judged.history.working_operations().count() as u64) < Outcomes::OFTEN {
        results.waive(FindingKind::NoReads);
        results.waive(FindingKind::NoWrites);
    }
    if let Some(breach) = &recorded.breach {
        if let Some(cause) = &mut results.cause {
            cause.add_inside(&breach.to_string(), suspected(breach));
        }
        let mut message = breach.to_string();
        if results.verdict != VerdictWord::Violation {
            message += "; no client has seen anything of it";
            results.cause = Cause::suspecting(match breach.invariant {
                // Many bugs break it, so what clients saw would tell more.
                "read safety" => &["unconfirmed-read", "new-leader-read"],
                _ => suspected(breach),
            });
        }
        results.add_finding(Finding::new(FindingKind::Invariant, message).named(breach.invariant));
    }
    Ok(Seed { seed, scenario, recorded, judged })
}

/// Writes a history as a recorder would have.
///
/// # Errors
/// When the writer fails.
pub fn write_history(events: &[Event], out: &mut impl Write) -> io::Result<()> {
    events.iter().try_for_each(|event| jsonl::write_event(out, event))
}

/// More messages are not told of a violation.
const MOST_MESSAGES: usize = 30;

impl Seed {
    /// Adds to a violation the last messages between the nodes that it concerns, up to the operation that shows it.
    /// That takes another run, which is the same in all else.
    ///
    /// # Errors
    /// When it cannot be simulated any more.
    pub fn add_messages(&mut self, system: &dyn Simulated) -> Result<(), SeedError> {
        let results = &mut self.judged.results;
        let lines = results.proof();
        let ends = lines.iter().filter_map(|line| line.to_ns);
        let begins = lines.iter().filter_map(|line| line.from_ns);
        let Some((from_ns, to_ns)) = begins.min().zip(ends.max()) else { return Ok(()) };
        let named = results.cause.iter().flat_map(|cause| &cause.because).flat_map(|it| &it.nodes);
        let answered = lines.iter().filter_map(|line| line.node.as_ref());
        let nodes: BTreeSet<&String> = answered.chain(named).collect();
        let is_between =
            |line: &MessageLine| nodes.contains(&line.from) && nodes.contains(&line.to);
        let during = Some(Stretch { from_ns, to_ns });
        let told = RecordOptions { messages: during, ..RecordOptions::NOTHING };
        let recorded = system.simulate(&self.scenario, told);
        let recorded = recorded.map_err(|error| SeedError::Simulate(self.seed, error))?;
        let mut messages: Vec<MessageLine> =
            recorded.messages.into_iter().filter(is_between).collect();
        results.messages = messages.split_off(messages.len().saturating_sub(MOST_MESSAGES));
        Ok(())
    }

    /// Leaves a directory like that of a live run below `parent`: its plan, its scenario and its history.
    ///
    /// # Errors
    /// When a file cannot be written, with its name.
    pub fn write(&mut self, parent: &Path) -> Result<RunDir, WriteError> {
        let plan = &self.judged.results.plan;
        let name = format!("sim-{}-{}-{}", plan.store, plan.workload, plan.seed);
        let directory = RunDir::create(parent, &name, SystemTime::now());
        let directory =
            directory.map_err(|error| WriteError(parent.display().to_string(), error))?;
        self.write_into(&directory)?;
        Ok(directory)
    }

    /// The same in a directory that is there.
    ///
    /// # Errors
    /// As there.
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

    /// Returns events for the findings that the operations do not show, so that checking the history file gives
    /// the verdict of the run.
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
        numbered.map(|(finding, index)| chronicle::finding(&finding).event(index, time)).collect()
    }
}

/// A file of a run could not be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {0}")]
pub struct WriteError(String, #[source] io::Error);
