//! Executes a plan on real processes, and checks the recorded history.
//!
//! Every command that runs a live test uses [`Runner`], so all of them reach the same verdict from
//! the same evidence.

use std::sync::Arc;
use std::time::Duration;
use std::{fs, io, thread};

use rashomon_checker::history::Value;
use rashomon_checker::internal::common::text::truncate_after;
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_checker::internal::verdict::error::EvaluationError;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind, Findings};
use rashomon_checker::internal::verdict::guarantees::has_provisional_violation;
use rashomon_checker::verdict::Limit;
use rashomon_checker::{Options, VerdictKind};
use rashomon_nemesis::FaultPlan;
use rashomon_nemesis::internal::os::shortage::Shortage;
use tokio::sync::{oneshot, watch};

use super::client_problems::DISCARDED_OUTCOMES;
use super::late_writes::{self, ObservedDelays};
use super::live::{self, RecordedRun, RunControl, RunError, Tally, Watcher, wait_until_set};
use super::monitor::{CheckerThread, LongRunSummary, final_results};
use super::own_program::own_program_command;
use crate::coordinator::probe::log::ProbeLog;
use crate::directory::run_dir::RunDir;
use crate::judge::Judged;
use crate::judge::check::Scope;
use crate::judge::coverage::error_responses_message;
use crate::judge::failover::missed_failover;
use crate::notes::note::{Note, NoteKind};
use crate::operation::Operation;
use crate::plan::Plan;
use crate::planning::inputs::inputs_of;
use crate::results::Results;
use crate::results::recovery::Recovery;
use crate::run_files::inputs::saving;
use crate::run_files::redaction::redact;
use crate::run_files::transcript::Transcript;
use crate::system::{System, SystemError};
use crate::workload::commands::template::skipped_files_warning;

/// After a stop request, the time allowed for the check in progress to finish. If it does not, a
/// quick check follows, with the same limit for each of its searches. Together with the driver's
/// timeouts, this gives a verdict within ten seconds.
const CHECK_GRACE: Duration = Duration::from_secs(1);

/// Value of [`Results::stopped_by`](crate::results::Results::stopped_by) when
/// [`Runner::until_violation`] ends a run.
const STOPPED_BY_VIOLATION: &str = "a violation";

/// Runs a plan and checks its history.
///
/// ```no_run
/// # use std::time::{Duration, SystemTime};
/// # use rashomon_harness::{plan::Plan, run::{Runner, run_dir::RunDir}, system::System};
/// # async fn test(system: &dyn System) -> Result<(), Box<dyn std::error::Error>> {
/// let plan = Plan::new(system.profile(3)?, 3, 1, Duration::from_secs(10));
/// let directory = RunDir::create("runs".as_ref(), "example", SystemTime::now())?;
/// let finished = Runner::new(system, &plan).run(&directory).await?;
/// println!("{}", finished.judged.results.why);
/// # Ok(()) }
/// ```
pub struct Runner<'a> {
    system: &'a dyn System,
    plan: &'a Plan,
    watcher: &'a dyn Watcher,
    tally: Arc<Tally>,
    control: RunControl,
    delays: Option<&'a ObservedDelays>,
    /// Replaces the plan's recovery timeout.
    recovery_timeout: Option<Duration>,
}

/// The result of a run that got as far as recording a history.
#[derive(Debug)]
#[non_exhaustive]
pub struct Finished {
    /// The verdict and the history.
    pub judged: Judged,
    /// The error, if the test itself failed midway. The verdict is then VIOLATION or UNKNOWN.
    pub failure: Option<RunError>,
    /// What the probe saw, if the run [had one](Runner::with_probe).
    pub probe: Option<ProbeLog>,
}

/// An error that left a run without a verdict.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RunnerError {
    /// The plan or the system's input files could not be saved.
    #[error("cannot write to the run's directory")]
    Save(#[source] io::Error),
    /// The run failed before it recorded anything.
    #[error(transparent)]
    Run(#[from] RunError),
    /// The run was stopped before the system was ready.
    #[error("the run was stopped before the system was ready")]
    Stopped,
    /// The history could not be checked.
    #[error(transparent)]
    Check(#[from] EvaluationError),
    /// Virtual time has run ahead of something that a node waits for.
    #[error("the store cannot run in virtual time: {0}")]
    NeedsRealTime(String),
}

impl RunnerError {
    /// Returns whether this error indicates a bug in Rashomon. Model errors in a custom workload do
    /// not, because the user defines its operations and model.
    pub fn is_bug(&self, plan: &Plan) -> bool {
        match self {
            RunnerError::Check(
                EvaluationError::Model(_)
                | EvaluationError::Collection(_)
                | EvaluationError::Transactions(_),
            ) => plan.workload.custom().is_none(),
            error => matches!(error, RunnerError::Check(_)),
        }
    }
}

impl<'a> Runner<'a> {
    /// Prepares to run `plan` on `system`.
    pub fn new(system: &'a dyn System, plan: &'a Plan) -> Self {
        Runner {
            system,
            plan,
            watcher: &(),
            tally: Arc::default(),
            control: RunControl::default(),
            delays: None,
            recovery_timeout: None,
        }
    }

    /// Saves the plan and the system's input files in `directory`, runs the plan, and checks the
    /// history, even if the run fails midway.
    ///
    /// # Errors
    /// Fails if there is no history to check, or it cannot be checked.
    pub async fn run(self, directory: &RunDir) -> Result<Finished, RunnerError> {
        let Runner { system, plan, watcher, tally, mut control, delays, recovery_timeout } = self;
        let is_wait_shortened = control.late_write_limit.is_some();
        let mut plan = plan.resolved(system).map_err(|error| RunError::System(error.into()))?;
        // The stored plan says what applied to this run, so that a repetition does the same.
        plan.record_nodes(system);
        let timeout_ms =
            recovery_timeout.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        plan.recovery_timeout_ms = timeout_ms.or(plan.recovery_timeout_ms);
        plan.awaits_failovers &= plan.faults.has_default_timing();
        plan.requires_majority &= !system.properties().is_builtin;
        plan.unstated_clocks &=
            plan.guarantees.leave_clocks_open() && plan.guarantees.depend_on_clocks();
        let plan = &plan;
        let saved = fs::create_dir_all(directory.path()).and_then(|()| plan.write(directory));
        let inputs = inputs_of(system, &[plan.workload]);
        inputs.hide_secrets().map_err(|why| RunError::System(SystemError::Missing(why)))?;
        let saved = saved.and_then(|()| saving::save(&inputs, directory));
        let inputs_warning = saved.map_err(RunnerError::Save)?;
        let (violation_sender, violation) = watch::channel(None);
        control.violation = violation.clone();
        let transcript = Transcript::default();
        let requests = transcript.clone();
        let on_violation = move |found| {
            requests.keep_requests();
            _ = violation_sender.send(Some(found));
        };
        let is_followed = control.follows_history(system);
        let checker_thread =
            is_followed.then(|| CheckerThread::start(plan, directory, on_violation));
        let stop = control.stop.clone();
        let running = live::run_and_record(control, system, plan, directory, watcher, tally);
        let ending = transcript.enter(Box::pin(running)).await;
        let mut transcript_saved = transcript.save_server(directory);
        let RecordedRun {
            recovery,
            failure,
            findings,
            is_stopped_by_violation,
            data,
            deletion_of_keys,
            notes,
            detected_model,
            pinned_schedule,
            late_writes,
            probe,
        } = ending?.ok_or(RunnerError::Stopped)?;
        if !directory.plan().exists() {
            let deleted =
                io::Error::new(io::ErrorKind::NotFound, "its directory was deleted during the run");
            return Err(RunnerError::Save(deleted));
        }
        // The check during the run has seen any outcomes that were discarded later.
        let is_corrected = findings.iter().any(|it| it.name.as_deref() == Some(DISCARDED_OUTCOMES));
        let checker_thread = checker_thread.filter(|_| !is_corrected && detected_model.is_none());
        // `check`, `report` and `again` take the model from the stored plan.
        let mut plan = plan.clone();
        if let Some(model) = &detected_model {
            plan.workload = plan.workload.with_model(model);
            plan.write(directory).map_err(RunnerError::Save)?;
        }
        if let Some(schedule) = pinned_schedule {
            plan.faults = FaultPlan::Given(schedule);
            plan.write(directory).map_err(RunnerError::Save)?;
        }
        let plan = &plan;
        let check = FinalCheck { plan, directory, recovery, findings };
        let mut judged = match check.check_until_stopped(checker_thread, stop).await {
            Ok(judged) => judged,
            Err(error) => return Err(failure.map_or(error.into(), RunnerError::Run)),
        };
        let results = &mut judged.results;
        // A violation found during the run still counts if the final check is undecided.
        let is_undecided = results.verdict != VerdictKind::Violation
            && results.findings.iter().any(|it| it.kind == FindingKind::Undecided);
        if let Some(proved) = violation.borrow().clone().filter(|_| is_undecided && !is_corrected) {
            results.add_finding(proved);
        }
        if results.verdict == VerdictKind::Violation {
            results.notes.extend(decisive_responses(results, &transcript));
            let saved = data.save_to_run_dir(directory);
            results.notes.extend(saved.map(|text| Note::new(NoteKind::NodeData, text)));
        }
        // A long run waits without knowing whether a write is missing.
        let is_missing = has_provisional_violation(&results.guarantees);
        if let Some(outcome) = late_writes.filter(|outcome| outcome.have_appeared || is_missing) {
            let is_lost =
                |it: &Finding| it.kind == FindingKind::Guarantee && !it.is_certain_violation();
            delays.inspect(|delays| delays.add(outcome, results.findings.iter().any(is_lost)));
            results
                .notes
                .push(Note::measurement(late_writes::describe(outcome, is_wait_shortened)));
        }
        if results.verdict != VerdictKind::Violation {
            results.notes.extend(notes);
        }
        if results.verdict == VerdictKind::Valid {
            if let Some(deletion) = deletion_of_keys {
                results.notes.push(Note::measurement(redact(&deletion.await)));
            }
            let missed = missed_failover(system, results, &judged.history, plan.awaits_failovers);
            results.notes.extend(missed);
        }
        let commands = plan.workload.commands().and_then(|commands| commands.list().ok());
        for (name, warning) in [
            ("inputs", inputs_warning),
            ("skipped-files", commands.as_deref().and_then(skipped_files_warning)),
            ("unused-setting", system.properties().unused_setting),
            ("error-responses", error_responses_message(&judged.history, &results.coverage)),
        ] {
            results.notes.extend(warning.map(|text| Note::setup(name, text)));
        }
        if results.findings.iter().any(|it| it.kind.verdict() == VerdictKind::Violation) {
            transcript_saved = transcript_saved.and(transcript.save_requests(directory));
        }
        if let Err(error) = transcript_saved {
            let text = format!("the server's details or requests were not saved: {error}");
            results.notes.push(Note::setup("transcript", text));
        }
        results.stopped_by = is_stopped_by_violation.then(|| STOPPED_BY_VIOLATION.to_owned());
        if let Some(timeout) = plan.recovery_timeout() {
            results.reproduce += &format!(" --recovery-timeout {}s", timeout.as_secs_f64());
        }
        if !system.properties().is_selectable {
            results.reproduce = system.repeat_command(plan).unwrap_or_else(own_program_command);
            results.in_own_program = true;
        }
        system.annotate(&mut judged);
        Ok(Finished { judged, failure, probe })
    }
}

#[doc(hidden)]
impl<'a> Runner<'a> {
    /// Reports progress to `watcher`, and counts operations in `tally`.
    #[must_use]
    pub fn watch(self, watcher: &'a dyn Watcher, tally: Arc<Tally>) -> Self {
        Runner { watcher, tally, ..self }
    }

    /// Ends the run early when `stop` turns true. Healing and the final reads get a few seconds, and then whatever
    /// was recorded is checked.
    #[must_use]
    pub fn stop_on(mut self, stop: watch::Receiver<bool>) -> Self {
        self.control.stop = stop;
        self
    }

    /// Sets whether to stop the workload at the first violation that later events cannot undo.
    #[must_use]
    pub fn until_violation(mut self, until_violation: bool) -> Self {
        self.control.until_violation = until_violation;
        self
    }

    /// Sets how long the system may take to recover after all faults are healed; see
    /// [`Run::set_recovery_timeout`](crate::coordinator::machine::Run::set_recovery_timeout).
    #[must_use]
    pub fn recovery_timeout(mut self, timeout: Option<Duration>) -> Self {
        self.recovery_timeout = timeout;
        self
    }

    /// Adds what this run shows about late writes to `delays`. If it `may_end_early`, it waits for them
    /// only as long as those suggest.
    #[must_use]
    pub fn sharing(mut self, delays: &'a ObservedDelays, may_end_early: bool) -> Self {
        self.control.late_write_limit = delays.limit().filter(|_| may_end_early);
        Runner { delays: Some(delays), ..self }
    }

    /// Makes the run measure how long writes take to appear at every node, outside its history.
    #[must_use]
    pub fn with_probe(mut self, has_probe: bool) -> Self {
        self.control.has_probe = has_probe;
        self
    }

    pub(crate) fn sharing_recorder(mut self, recorder: live::SharedRecorder) -> Self {
        self.control.recorder = recorder;
        self
    }

    /// Keeps problems of these `kinds`, such as "no fault took effect", from making the verdict
    /// UNKNOWN. The history records that they were waived.
    #[must_use]
    pub fn waive(mut self, kinds: impl IntoIterator<Item = FindingKind>) -> Self {
        self.control.waived.extend(kinds);
        self
    }
}

/// Returns a note with the raw response of the operation that fails in the counterexample, and one for
/// the last update beside it. A store file that misreads either causes a false violation.
fn decisive_responses(results: &Results, transcript: &Transcript) -> Vec<Note> {
    const MAX_LABEL_CHARS: usize = 200;
    let proof = results.proof();
    let is_stuck = |line: &OperationLine| {
        results.counterexample.as_ref().is_some_and(|finding| finding.is_stuck(line))
    };
    let failing = proof.iter().max_by_key(|line| (is_stuck(line), line.call));
    let is_update = |line: &OperationLine| {
        !results.plan.workload.is_read(&Operation::keyless(&line.f, Value::Nil))
    };
    let others = proof.iter().filter(|line| Some(*line) != failing && is_update(line));
    let describe = |line: &&OperationLine| {
        let label = truncate_after(&line.label, MAX_LABEL_CHARS);
        let text = format!("to {label}: {}", transcript.response_to(line.from_ns?)?);
        Some(Note::new(NoteKind::Response, text))
    };
    failing.into_iter().chain(others.max_by_key(|line| line.call)).filter_map(describe).collect()
}

impl std::fmt::Debug for Runner<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Runner").field("plan", self.plan).finish_non_exhaustive()
    }
}

/// The check of a history after its run has ended.
struct FinalCheck<'a> {
    plan: &'a Plan,
    directory: &'a RunDir,
    recovery: Recovery,
    findings: Findings,
}

impl FinalCheck<'_> {
    /// Checks the history. If `stop` turns true, the thorough check is abandoned after
    /// [`CHECK_GRACE`], and a quick check runs instead.
    async fn check_until_stopped(
        &self,
        checker_thread: Option<CheckerThread>,
        mut stop: watch::Receiver<bool>,
    ) -> Result<Judged, EvaluationError> {
        let is_long = checker_thread.as_ref().is_some_and(CheckerThread::summarizes_long_history);
        let thorough = self.check_on_thread(Scope::live(), move || checker_thread?.finish());
        // A history that is too long to load has no quick check, so its check is never abandoned.
        let abandon = async {
            wait_until_set(&mut stop).await;
            tokio::time::sleep(CHECK_GRACE).await;
        };
        tokio::select! {
            judged = thorough => return judged,
            () = abandon, if !is_long => {}
        }
        let limit = Limit::Time(CHECK_GRACE);
        let limits = Options { limit, explanation_limit: limit, ..Options::default() };
        self.check_on_thread(Scope { all: false, limits }, || None).await
    }

    /// Runs the check on a separate thread, which is detached if the future is dropped.
    async fn check_on_thread(
        &self,
        scope: Scope,
        summary: impl FnOnce() -> Option<LongRunSummary> + Send + 'static,
    ) -> Result<Judged, EvaluationError> {
        let (plan, directory) = (self.plan.clone(), self.directory.clone());
        let (recovery, findings) = (self.recovery.clone(), self.findings.clone());
        let (done, is_done) = oneshot::channel::<()>();
        let check = move || {
            let _done = done;
            final_results(&plan, &directory, summary(), (recovery, findings), &scope)
        };
        // A lack of threads must not hide a violation.
        if Shortage::probe().is_some() {
            return check();
        }
        let thread = thread::spawn(check);
        let _ = is_done.await;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}
