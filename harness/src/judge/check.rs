//! Checks a run's history, and assembles its results.

use std::path::Path;
use std::path::PathBuf;
use std::time::Duration;

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::internal::history::event::Event;
use rashomon_checker::internal::history::read::{ReadOptions, load_file};
use rashomon_checker::internal::verdict::check::self_checked;
use rashomon_checker::internal::verdict::error::EvaluationError;
use rashomon_checker::internal::verdict::finding::Findings;
use rashomon_checker::internal::verdict::guarantees::has_provisional_violation;
use rashomon_checker::internal::verdict::run_markers;
use rashomon_checker::internal::verdict::spec::Extra;
use rashomon_checker::verdict::{Guarantees, Limit, ModelProgram, Report};
use rashomon_checker::{History, Options, Spec, VerdictKind};

use super::cause::Case;
use super::cause::log_line::quote_log;
use super::caveat::matching_caveats;
use super::coverage::{self, coverage, functions};
use super::machine_delay::MachineDelay;
use super::{Judged, evidence, warnings};
use crate::directory::run_dir::RunDir;
use crate::events::node_names::NodeNames;
use crate::notes::note::{Note, NoteKind};
use crate::operation::statistics::FunctionSummary;
use crate::plan::{Plan, models};
use crate::results::Results;
use crate::results::cause::Cause;
use crate::results::recovery::Recovery;
use crate::results::remarks::Remarks;
use crate::results::statistics::Coverage;
use crate::workload::commands::executions::Executions;
use crate::workload::commands::properties::Properties;

/// Options that control how thoroughly a run is checked.
#[derive(Clone, Debug)]
pub struct Scope {
    /// Whether to also check guarantees that the system does not claim, if the history is not
    /// linearizable.
    pub all: bool,
    /// Resource limits for the checker.
    pub limits: Options,
}

impl Scope {
    /// Returns the options for a live run: all guarantees, with a time limit of about a minute.
    pub fn live() -> Self {
        Scope { all: true, limits: Options::within(Duration::from_secs(60)) }
    }

    /// Returns the options for a simulated run. There is no time limit, so a seed gives the same
    /// verdict on any machine.
    pub fn simulated(all: bool) -> Self {
        // Limit the work spent on explaining a violation. Otherwise, enumerating the possible
        // states of a long list takes as long as a hundred runs.
        let explanation_limit = Limit::Steps(100_000);
        let limits =
            Options { limit: Limit::Steps(u64::MAX), explanation_limit, ..Options::default() };
        Scope { all, limits }
    }

    pub(super) fn checker_spec(&self, plan: &Plan) -> Result<Spec, EvaluationError> {
        let extra = match self.all {
            // For nodes that use Maelstrom's protocol, check only the requested guarantees.
            // Violations of others would just be noise.
            _ if models::is_maelstrom(&plan.store) => Extra::Nothing,
            // The checkers for weaker guarantees support only the operations of built-in workloads.
            _ if plan.workload.custom().is_some() => Extra::Nothing,
            true => Extra::Everything,
            false => Extra::Linearizability,
        };
        let spec = match model_program(plan) {
            Some(program) => Spec::new().model_program(program.clone()),
            None => Spec::new().system(plan.workload.model.parse()?, plan.guarantees.clone()),
        };
        let spec = models::require_listed_models(spec, &plan.store, &plan.guarantees);
        Ok(spec.limits(self.limits).extra(extra))
    }
}

fn model_program(plan: &Plan) -> Option<&'static ModelProgram> {
    plan.workload.custom()?.program.as_ref()
}

/// Checks `history` against the model of the plan's workload.
fn check_against_model(
    plan: &Plan,
    spec: &Spec,
    history: &History,
) -> Result<Report, EvaluationError> {
    match model_program(plan) {
        Some(program) => spec.check_by_program(program, history),
        None => spec.check_as(&plan.workload.model.parse()?, history),
    }
}

/// Checks the history of a finished run. `stopped_by` names the signal that ended it early, if any.
///
/// # Errors
/// Fails if the history cannot be read.
pub fn judge(
    plan: &Plan,
    directory: &RunDir,
    recovery: Recovery,
    stopped_by: Option<&str>,
) -> Result<Judged, EvaluationError> {
    let history = load_file(&directory.history(), ReadOptions::default())?.history;
    let findings = run_markers::missing_end(history.named_events()).into_iter().collect();
    let judged = check_history(plan, history, (recovery, findings), &Scope::live())?;
    complete(judged, directory, stopped_by)
}

/// The final state of a run: its recovery result, and findings that may be missing from the history
/// (for example because the disk was full).
pub(crate) type End = (Recovery, Findings);

pub(crate) fn judge_file(
    plan: &Plan,
    directory: &RunDir,
    end: End,
    scope: &Scope,
) -> Result<Judged, EvaluationError> {
    // Load the file straight into operations, which take far less memory than a list of events.
    let loaded = load_file(&directory.history(), ReadOptions::default())?;
    check_history(plan, loaded.history, end, scope)
}

/// Completes the results with information saved in the run directory: the cluster's warnings and
/// measurements, the machine's delay, and any documented anomalies that match the violation.
///
/// # Errors
/// Fails if the file of warnings and measurements cannot be parsed.
pub fn complete(
    mut judged: Judged,
    directory: &RunDir,
    stopped_by: Option<&str>,
) -> Result<Judged, EvaluationError> {
    let Remarks { warnings, notes, findings } = Remarks::read(directory)?;
    let results = &mut judged.results;
    results.warnings = warnings;
    results.notes.extend(notes);
    findings.into_iter().for_each(|finding| results.add_finding(finding));
    if let Some(cause) = &mut results.cause {
        quote_log(cause, &results.coverage, directory);
    }
    let properties = Properties::read(directory);
    if results.plan.workload.is_self_checked() {
        results.functions = properties.command_summaries();
        results.coverage.overlapping = coverage::overlapping_executions(
            &Executions::read(directory),
            &results.coverage.faults,
        );
        results.update_verdict();
    }
    let documented = matching_caveats(directory, results, Some(&judged.history));
    results.warnings.extend(documented);
    if results.verdict != VerdictKind::Violation {
        results.notes.extend(warnings::unfinished_sequence(results));
    }
    if results.verdict == VerdictKind::Valid {
        results.notes.extend(warnings::mostly_unavailable(results, &judged.history));
        results.notes.extend(warnings::ineffective_faults(results));
        results.notes.extend(warnings::untested_assertions(&properties));
    }
    results.notes.extend(MachineDelay::load(directory).and_then(|delay| delay.note()));
    results.stopped_by = stopped_by.map(str::to_owned);
    results.run = directory.path().to_owned();
    Ok(judged)
}

/// Checks the events of a run that has no directory yet.
///
/// # Errors
/// Fails if the events are not a valid history for the workload's model.
pub fn judge_events(
    plan: &Plan,
    events: &[Event],
    recovery: Recovery,
    scope: &Scope,
) -> Result<Judged, EvaluationError> {
    check_history(plan, History::from_events(events)?, (recovery, Findings::default()), scope)
}

/// Returns whether the final reads so far violate a guarantee in a way that later ones may undo.
pub(crate) fn lacks_final_writes(plan: &Plan, history: &Path) -> Result<bool, EvaluationError> {
    let history = load_file(history, ReadOptions::default())?.history;
    // Consistency models and isolation levels take longer, and no later read can repair them.
    let mut others = plan.guarantees.others.clone();
    others.retain(|guarantee| Guarantee::outside_hierarchy().contains(guarantee));
    let plan =
        &Plan { guarantees: Guarantees::only(others, plan.guarantees.clocks), ..plan.clone() };
    let report = check_against_model(plan, &live_spec(plan)?, &history)?;
    Ok(has_provisional_violation(&report.guarantees))
}

/// Returns the checker settings for checking a live run while it is in progress.
pub(crate) fn live_spec(plan: &Plan) -> Result<Spec, EvaluationError> {
    Ok(Scope::live().checker_spec(plan)?.extra(Extra::Nothing))
}

fn check_history(
    plan: &Plan,
    history: History,
    (recovery, mut findings): End,
    scope: &Scope,
) -> Result<Judged, EvaluationError> {
    let report = match self_checked::report_of(&history) {
        Some(report) => report,
        None => check_against_model(plan, &scope.checker_spec(plan)?, &history)?,
    };
    let mut figures = (coverage(&history), functions(&history));
    if let Some(custom) = plan.workload.custom().filter(|it| it.commands.is_none()) {
        let reads = figures.1.iter().filter(|it| custom.reads.contains(&it.f));
        figures.0.successful_reads = reads.map(|it| it.ok).sum();
    }
    let outcomes = report.outcomes();
    // A crash in the background does not show that the requested faults were tested.
    let mut requested = figures.0.faults.clone();
    requested.retain(|fault| !fault.is_background_crash());
    findings.extend(evidence::findings(plan, &history, outcomes, &requested));
    Ok(assemble_results(plan, report, history, (recovery, findings), figures))
}

/// Assembles the results of a run. `history` is the part to show in reports.
pub(super) fn assemble_results(
    plan: &Plan,
    mut report: Report,
    history: History,
    (recovery, findings): End,
    (mut coverage, functions): (Coverage, Vec<FunctionSummary>),
) -> Judged {
    let names = match models::is_maelstrom(&plan.store) {
        true => NodeNames::of_final_readers(&history),
        false if !coverage.node_names().all().is_empty() => coverage.node_names(),
        false => {
            NodeNames::of_named_operations(history.operations().map(|it| (it.process(), it.node())))
        }
    };
    for why in report.guarantees.iter_mut().filter_map(|row| row.why.as_mut()) {
        *why = names.name_final_readers(why);
    }
    findings.into_iter().chain(recovery.finding()).for_each(|finding| report.add(finding));
    let cause = Cause::of(&Case {
        history: &history,
        coverage: &coverage,
        counterexample: report.counterexample.as_ref(),
        guarantees: &report.guarantees,
        system: &plan.store,
    });
    coverage.forget_transfers(&history, plan.time_limit());
    let findings = report.findings().clone();
    let unknown_leader = coverage::unknown_leader_message(plan, &coverage);
    let unchecked_refusals = report.outcomes().unchecked_refusals();
    let mut results = Results {
        schema: Results::SCHEMA,
        verdict: findings.verdict(),
        untested: findings.is_untested(),
        why: String::new(),
        model: report.model,
        counterexample: report.counterexample,
        cause,
        guarantees: report.guarantees,
        findings,
        recovery,
        warnings: Vec::new(),
        notes: unknown_leader.map(|text| Note::new(NoteKind::Scope, text)).into_iter().collect(),
        coverage,
        functions,
        unchecked_refusals,
        messages: Vec::new(),
        stopped_by: None,
        reproduce: plan.command(),
        in_own_program: false,
        run: PathBuf::new(),
        plan: plan.clone(),
    };
    results.update_verdict();
    Judged { results, history }
}
