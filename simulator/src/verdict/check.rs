//! Simulates a seed, a plan or a scenario, and checks its history.

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_checker::internal::verdict::outcomes::Outcomes;
use rashomon_harness::internal::judge::check::{Scope, judge_events};
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::notes::note::{Note, NoteKind};
use rashomon_harness::internal::results::cause::Cause;
use rashomon_harness::internal::run::own_program::own_program_command;
use rashomon_harness::internal::streams::{Stream, stream};
use rashomon_harness::internal::text::figures;
use rashomon_harness::internal::workload::script::Script;
use rashomon_harness::plan::Plan;

use super::{CheckedRun, SeedError};
use crate::output::recorded::{RecordOptions, Recorded};
use crate::scenario::Scenario;
use crate::scenario::settings::Settings;
use crate::scenario::tuning::Tuning;
use crate::system::{SimError, Simulated, Stores, chosen_settings};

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
pub fn run_scenario(
    system: &dyn Simulated,
    scenario: Scenario,
    record: RecordOptions,
) -> Result<CheckedRun, SeedError> {
    let recorded = system.simulate(&scenario, record);
    check_recorded(system, scenario, recorded)
}

/// Simulates a plan with this `tuning` of a built-in store, and checks every guarantee, including
/// those that the store does not claim. A plan without scripted operations gets a steady load.
///
/// # Errors
/// See [`run_scenario`].
pub fn run_plan(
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
        results.in_own_program = true;
    } else if let chosen @ [_, ..] = &*chosen_settings(&run.scenario).unwrap_or_default() {
        let text = format!("the seed chose these internal options: {}", chosen.join(", "));
        results.notes.push(Note::new(NoteKind::Settings, text));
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
        let mut message =
            format!("{}: {}", Signature::invariant_label(violation.invariant), violation.what);
        message.extend(recorded.breach_ns.map(|at| format!(" (at {})", figures::instant(at))));
        if let Some(cause) = &mut results.cause {
            cause.add_invariant_violation(&message, &[]);
        }
        if results.verdict != VerdictKind::Violation {
            message += "; no client observed an anomaly";
            // The finding itself says all that is known.
            results.cause = Some(Cause::default());
        }
        let mut finding = Finding::new(FindingKind::Invariant, message).named(violation.invariant);
        finding.time_ns = recorded.breach_ns;
        results.add_finding(finding);
    }
    let mut run = CheckedRun { seed, scenario, recorded, judged };
    run.describe_environment();
    Ok(run)
}
