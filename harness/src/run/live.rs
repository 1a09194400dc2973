//! Runs a plan in real time, on real processes, and records its history. [`Runner`](super::runner::Runner) also checks it.

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind, Findings};
use rashomon_checker::internal::verdict::run_markers;
use rashomon_nemesis::Schedule;
use rashomon_nemesis::internal::os::shortage::{
    Shortage, WANTED_OPEN_FILES, raise_open_file_limit,
};
use tokio::sync::{RwLock, watch};
use tokio::task::JoinSet;

use super::commands::pool::CommandPool;
use super::commands::{CommandWorkload, CommandsOutcome};
use super::delay_probe::DelayProbe;
use super::driver::{FindingLog, LiveDriver};
use super::memory::MemoryMonitor;
use super::stalls::Stalls;
use super::timeouts::{CallTimeouts, with_timeout};
use crate::coordinator::liveness::LivenessOutcome;
use crate::coordinator::machine::Run;
use crate::coordinator::probe::log::ProbeLog;
use crate::coordinator::recovery::late_writes::LateWriteOutcome;
use crate::directory::run_dir::RunDir;
use crate::events::fault_log;
use crate::events::node_names::NodeNames;
use crate::logs::fatal::find_panic;
use crate::notes::note::{Note, NoteKind};
use crate::operation::Outcome;
use crate::plan::Plan;
use crate::plan::models::is_maelstrom;
use crate::planning::capabilities::Capabilities;
use crate::results::obstacle::Obstacle;
use crate::results::recovery::Recovery;
use crate::results::remarks::Remarks;
use crate::run::history_file::recorder::{HistoryLost, Recorder};
use crate::run_files::logs;
use crate::run_files::node_data::NodeDataDirs;
use crate::run_files::redaction::redact;
use crate::system::{BoxFuture, System, SystemError};
use crate::workload::commands::Commands;

/// Time allowed for the cluster to shut down after a stop request, before it is killed.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(2_500);

/// An error that prevented a run from completing.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The system under test or the fault injection failed.
    #[error(transparent)]
    System(#[from] SystemError),
    /// The history could not be written.
    #[error(transparent)]
    History(#[from] HistoryLost),
}

/// Live counters of completed operations.
#[derive(Debug, Default)]
pub struct Tally {
    /// The run's start time, set when it starts.
    pub began: OnceLock<Instant>,
    /// Number of operations that succeeded.
    pub ok: AtomicU64,
    /// Number of operations that definitely failed.
    pub fail: AtomicU64,
    /// Number of indeterminate operations.
    pub info: AtomicU64,
}

impl Tally {
    pub(crate) fn count_outcome(&self, outcome: &Outcome) {
        let count = match outcome {
            Outcome::Ok(_) | Outcome::Mismatch { .. } => &self.ok,
            Outcome::Fail(_) => &self.fail,
            Outcome::Info(_) => &self.info,
        };
        count.fetch_add(1, Ordering::Relaxed);
    }
}

/// Receives progress messages from a run.
pub trait Watcher: Send + Sync {
    /// Reports the message `what`, at time `at` since the start of the run.
    fn say(&self, at: Duration, what: &str);
}

/// Discards all messages.
impl Watcher for () {
    fn say(&self, _at: Duration, _what: &str) {}
}

/// Calls `run` without progress messages or a stop signal. Useful in tests and for custom
/// systems.
///
/// # Errors
/// Fails if the system does not start, a fault cannot be injected, or the history cannot be
/// written.
pub async fn run_to_end(
    system: &dyn System,
    plan: &Plan,
    directory: &RunDir,
) -> Result<Recovery, RunError> {
    let (_, stop) = watch::channel(false);
    let recovery = run(system, plan, directory, &(), Arc::default(), stop).await?;
    Ok(recovery.expect("the run has no stop signal"))
}

/// Starts a system, runs the plan, and always stops the system afterwards. When `stop` turns true,
/// the workload ends early, and healing and the final reads get a few seconds. Returns `None` if
/// `stop` turns true before the system is ready.
///
/// # Errors
/// Fails if the system does not start, a fault cannot be injected, or the history cannot be
/// written.
pub(crate) async fn run(
    system: &dyn System,
    plan: &Plan,
    directory: &RunDir,
    watcher: &dyn Watcher,
    tally: Arc<Tally>,
    stop: watch::Receiver<bool>,
) -> Result<Option<Recovery>, RunError> {
    let control = RunControl { stop, ..RunControl::default() };
    let ending = run_and_record(control, system, plan, directory, watcher, tally).await?;
    ending.map(|ending| ending.failure.map_or(Ok(ending.recovery), Err)).transpose()
}

/// The stop signals and timeouts of a run.
#[derive(Debug)]
pub(crate) struct RunControl {
    pub(crate) limits: CallTimeouts,
    /// Becomes true to end the run early.
    pub(crate) stop: watch::Receiver<bool>,
    /// Receives the first violation that later events cannot undo.
    pub(crate) violation: watch::Receiver<Option<Finding>>,
    /// Whether to stop the workload at the first violation that later events cannot undo.
    pub(crate) until_violation: bool,
    /// The longest wait for a late write, if it is to end before the recovery deadline.
    pub(crate) late_write_limit: Option<Duration>,
    /// Whether the run measures how long writes take to appear at every node.
    pub(crate) has_probe: bool,
    /// Kinds of problem, such as "no fault took effect", that must not affect the verdict.
    pub(crate) waived: Vec<FindingKind>,
    pub(crate) recorder: SharedRecorder,
}

/// Receives a run's recorder, so that another thread can flush it if the run is blocked.
pub(crate) type SharedRecorder = Arc<OnceLock<Arc<Recorder>>>;

impl RunControl {
    /// Returns whether a thread checks the history while it is recorded. It would interrupt virtual
    /// time at a different point in each repetition.
    pub(super) fn follows_history(&self, system: &dyn System) -> bool {
        !system.properties().has_virtual_time || self.until_violation
    }
}

impl Default for RunControl {
    fn default() -> Self {
        RunControl {
            limits: CallTimeouts::default(),
            stop: watch::channel(false).1,
            violation: watch::channel(None).1,
            until_violation: false,
            late_write_limit: None,
            has_probe: false,
            waived: Vec::new(),
            recorder: Arc::default(),
        }
    }
}

/// Waits until `flag` is true. Never returns if the sender is dropped first.
pub(crate) async fn wait_until_set(flag: &mut watch::Receiver<bool>) {
    if flag.wait_for(|is_raised| *is_raised).await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// Waits until `grace` has passed since `stop` turned true.
async fn after_stop(stop: &mut watch::Receiver<bool>, grace: Duration) {
    wait_until_set(stop).await;
    tokio::time::sleep(grace).await;
}

/// The final state of a run that got as far as recording a history.
pub(crate) struct RecordedRun {
    pub(crate) recovery: Recovery,
    pub(crate) failure: Option<RunError>,
    /// The findings that were recorded, or would have been if the history had been writable.
    pub(crate) findings: Findings,
    pub(crate) is_stopped_by_violation: bool,
    pub(crate) data: NodeDataDirs,
    pub(crate) deletion_of_keys: Option<BoxFuture<'static, String>>,
    /// What the run could not test, or showed at its end. This matters only without a violation.
    pub(crate) notes: Vec<Note>,
    /// The model of the operations that the commands recorded, if the plan names none.
    pub(crate) detected_model: Option<String>,
    /// The schedule without the steps that depended on the nodes' messages and logs, if it had any.
    pub(crate) pinned_schedule: Option<Schedule>,
    pub(crate) late_writes: Option<LateWriteOutcome>,
    pub(crate) probe: Option<ProbeLog>,
}

/// Starts the system, runs the plan, records its findings, and always stops the system afterwards.
/// Returns `None` if the run was stopped before the system was ready.
pub(crate) async fn run_and_record(
    mut control: RunControl,
    system: &dyn System,
    plan: &Plan,
    directory: &RunDir,
    watcher: &dyn Watcher,
    tally: Arc<Tally>,
) -> Result<Option<RecordedRun>, RunError> {
    let limits = control.limits;
    let capabilities = || Capabilities::of(system, Some(plan.nodes)).map_err(SystemError::from);
    capabilities()?;
    let names = NodeNames::with_legend(
        [system.properties().node_names, system.properties().setup_names].concat(),
        BTreeSet::new(),
    );
    logs::link_names(directory, names.all()).map_err(|source| SystemError::Io {
        what: "cannot link the nodes' names to their directories".into(),
        source,
    })?;
    let commands = plan.workload.commands().map_or(Ok(Vec::new()), Commands::list);
    let commands = commands.map_err(SystemError::Missing)?;
    raise_open_file_limit(WANTED_OPEN_FILES);
    let start = Instant::now();
    // Measurements of the machine would make a run in virtual time differ from its repetition.
    let is_real = !system.properties().has_virtual_time;
    let delay_probe = is_real
        .then(DelayProbe::start)
        .transpose()
        .map_err(|source| SystemError::Io { what: "cannot start a thread".into(), source })
        .map_err(|error| with_shortage(error, start))?;
    let starting =
        with_timeout(limits.start, || "start its nodes".into(), system.start(plan, directory));
    let cluster = tokio::select! {
        started = starting => started.map_err(|error| redacted(with_names(with_shortage(error, start), &names).into()))?,
        // Dropping the future kills the nodes that have already started.
        () = wait_until_set(&mut control.stop) => return Ok(None),
    };
    // The smoke test has completed the capabilities.
    let capabilities = capabilities()?;
    let mut run = Run::on_cluster(plan, (system, &capabilities), &*cluster);
    if system.properties().rejects_repeated_orders {
        run.expect_repeated_orders_to_fail();
    }
    if plan.awaits_failovers {
        run.await_failovers(plan, system);
    }
    run.await_late_writes(plan, control.late_write_limit);
    if control.has_probe {
        run.enable_probe(plan);
    }
    let properties = system.properties();
    let stated_timeout = plan.recovery_timeout().or(properties.recovery_timeout);
    match stated_timeout {
        Some(timeout) => run.set_recovery_timeout(timeout),
        None => run.set_progress_timeout(cluster.patience()),
    }
    // Commands have no clients, and further requests would distort Maelstrom's message counts.
    if plan.workload.commands().is_none() && !is_maelstrom(&plan.store) {
        run.enable_final_step(plan, system, stated_timeout, cluster.patience());
        if plan.requires_majority && !properties.is_builtin && !properties.needs_minority {
            run.require_healthy_majority(plan.nodes <= properties.survives_minority_of);
        }
    }
    let recovery_timeout = stated_timeout.unwrap_or_else(|| cluster.patience());
    let cluster = Arc::new(RwLock::new(cluster));
    let stalls = &delay_probe.as_ref().map_or_else(Stalls::none, |probe| probe.stalls.clone());
    let mut pool =
        CommandPool::new((plan, directory), cluster.clone(), names.clone(), tally.clone(), stalls);
    pool.declare_outages(system).map_err(SystemError::Missing)?;
    pool.is_contact_assumed = properties.assumes_contact;
    let mut commands = CommandWorkload::new(plan, commands, pool, watcher);
    let is_prepared = tokio::select! {
        biased;
        is_prepared = commands.prepare() => Some(is_prepared),
        () = wait_until_set(&mut control.stop) => None,
    };
    if plan.workload.commands().is_some() {
        cluster.read().await.sync_data()?;
    }
    let history = directory.new_history(plan.is_long());
    let recorder = Arc::new(Recorder::create(&history, !control.follows_history(system))?);
    control.recorder.get_or_init(|| recorder.clone());
    tally.began.get_or_init(|| recorder.began());
    cluster.read().await.begin(recorder.began());
    recorder.record(fault_log::run_marker(plan.workload, run_markers::BEGIN));
    if plan.unstated_clocks {
        recorder.record(fault_log::unstated_clocks());
    }
    let mut stamping = JoinSet::new();
    if is_real {
        stamping.spawn(logs::record_timestamps(directory.clone(), recorder.began()));
    }
    let journal = Arc::new(FindingLog::new(recorder.clone(), names, stalls.clone(), start));
    commands.begin(&mut run, &journal);
    let memory = is_real.then(|| MemoryMonitor::of(plan));
    let (mut driver, link) =
        LiveDriver::new(plan, limits, memory, cluster.clone(), journal.clone(), tally);
    if let Some(probe) = &delay_probe {
        probe.begin_workload(plan.time_limit());
    }
    let result = match is_prepared {
        Some(true) => tokio::select! {
            biased;
            result = driver.run_event_loop(&mut run, plan, directory, is_real, watcher, &mut control) => result,
            never = commands.drive(&journal, link), if is_real => match never {},
        },
        _ => Ok(Recovery::default()),
    };
    let has_recovered = result.as_ref().is_ok_and(|it| it.took_ms.is_some());
    let is_complete = if has_recovered && !driver.is_stopped_by_violation() {
        tokio::select! {
            biased;
            () = commands.conclude(&journal, recovery_timeout) => true,
            () = after_stop(&mut control.stop, SHUTDOWN_GRACE) => false,
        }
    } else {
        is_prepared.is_some()
    };
    if !is_complete {
        let message = "the run was stopped while a command before or after the faults was running";
        journal.record_finding(Finding::new(FindingKind::Interrupted, message));
    }
    let LivenessOutcome { warning: unwritable, figure, caveat } = run.take_liveness_outcome();
    let late_writes = driver.late_writes;
    let is_stopped_by_violation = driver.shut_down().await;
    let CommandsOutcome { missing_evidence, notes: of_commands, detected_model } =
        commands.finish(&journal, directory);
    let stalled = stalls.total(Instant::now());
    if let Some(delay) = delay_probe.and_then(DelayProbe::finish) {
        // These quantiles do not affect the verdict, so a full disk may lose them.
        let _ = delay.save(directory);
    }
    let mut data = NodeDataDirs::default();
    let (mut final_finding, mut deletion_of_keys) = (None, None);
    if let Ok(mut cluster) = Arc::try_unwrap(cluster).map(RwLock::into_inner) {
        journal.collect_from_cluster(&*cluster);
        final_finding = cluster.final_finding(stalled);
        data.0 = cluster.leave_data();
        deletion_of_keys = cluster.deletion_of_keys();
        // Dropping the future kills any process that is still running.
        tokio::select! {
            _ = tokio::time::timeout(limits.stop, cluster.stop()) => {}
            () = after_stop(&mut control.stop, SHUTDOWN_GRACE) => {}
        }
    }
    drop(stamping);
    let result = result.map_err(|error| match error {
        RunError::System(error) => with_shortage(error, start).into(),
        error => error,
    });
    let (mut recovery, mut failure) =
        match result.and_then(|recovery| journal.check_infrastructure().map(|()| recovery)) {
            Ok(recovery) => (recovery, None),
            Err(error) => (Recovery::default(), Some(redacted(error))),
        };
    recovery.missing = recovery.missing.as_deref().map(redact);
    let is_eventual = !plan.guarantees.linearizable;
    if is_eventual && stated_timeout.is_none() && recovery.obstacle == Obstacle::Disagreement {
        recovery.deadline_advice = properties.claims.deadline_advice().map(str::to_owned);
    }
    // The cluster's findings come first, because they may waive a lack of evidence.
    let mut final_findings: Findings = Remarks::read(directory).unwrap_or_default().findings.into();
    final_findings.extend(recorder.missing_evidence(plan));
    final_findings.extend(missing_evidence);
    control.waived.iter().for_each(|kind| final_findings.waive(*kind));
    final_findings.extend(final_finding);
    final_findings.extend(recovery.finding().map(|finding| with_panic(finding, directory)));
    final_findings.extend(failure.as_ref().map(run_failure_finding));
    final_findings.into_iter().for_each(|finding| journal.record_finding(finding));
    recorder.record(fault_log::run_marker(plan.workload, run_markers::END));
    let mut findings = journal.findings();
    if let (Err(lost), None) = (recorder.finish(), &failure) {
        findings.add(run_failure_finding(failure.insert(lost.into())));
    }
    let mut notes =
        [unwritable.into_iter().collect(), capabilities.notes(plan), of_commands].concat();
    notes.extend(caveat.into_iter().chain(figure).map(|text| Note::new(NoteKind::Scope, text)));
    Ok(Some(RecordedRun {
        recovery,
        failure,
        findings,
        is_stopped_by_violation,
        data,
        deletion_of_keys,
        notes,
        detected_model,
        pinned_schedule: run.pinned_schedule().filter(|_| !is_real),
        late_writes,
        probe: run.take_probe_log(),
    }))
}

/// Quotes a panic in the `finding` of a failed recovery, because a node can outlive its threads. The
/// log of a node that the finding names is preferred.
pub(super) fn with_panic(mut finding: Finding, directory: &RunDir) -> Finding {
    let mut nodes = logs::nodes(directory);
    nodes.sort_by_key(|node| !finding.message.split([' ', ':']).any(|word| word == node));
    let quote = |node: &String| {
        let panic =
            find_panic(&logs::last_lines(directory, node, 0).collect::<Vec<_>>().join("\n"))?;
        Some([vec![format!("{node} has logged a panic:")], panic].concat())
    };
    // The finding about a node that has exited quotes its log already.
    if finding.exit.is_none() {
        finding
            .details
            .extend(nodes.iter().find_map(quote).iter().flatten().map(|line| redact(line)));
    }
    finding
}

/// Adds the limit and the remedy to `error`, if a resource has run out since `start`.
fn with_shortage(error: SystemError, start: Instant) -> SystemError {
    let shortage = Shortage::behind(&error).or(Shortage::since(start)).or_else(Shortage::probe);
    let message = with_causes(&error);
    match shortage.map(|shortage| shortage.to_string()) {
        Some(remedy) if remedy != message => SystemError::Missing(format!("{remedy}\n  {message}")),
        _ => error,
    }
}

/// Renames the nodes in the error of a cluster that did not start.
fn with_names(error: SystemError, names: &NodeNames) -> SystemError {
    let message = with_causes(&error);
    match names.rename_in_message(&message) {
        renamed if renamed == message || matches!(error, SystemError::Unsuitable(_)) => error,
        renamed => SystemError::Missing(renamed),
    }
}

/// Replaces `error` by its redacted message, if that has a secret.
fn redacted(error: RunError) -> RunError {
    let message = with_causes(&error);
    match redact(&message) {
        hidden if hidden != message => SystemError::Missing(hidden).into(),
        _ => error,
    }
}

fn run_failure_finding(failure: &RunError) -> Finding {
    Finding::new(FindingKind::RunFailed, format!("the run failed: {}", with_causes(failure)))
}

/// Returns the message of `error`, followed by those of its causes that it does not already include.
pub fn with_causes(error: &dyn Error) -> String {
    let mut message = error.to_string();
    for cause in std::iter::successors(error.source(), |cause| (*cause).source()) {
        let cause = cause.to_string();
        if !message.contains(&cause) {
            message += &format!(": {cause}");
        }
    }
    message
}
