//! Drives a run in real time by executing the effects that [`Run`] requests.
//!
//! Each client is a task that records its own invocations and completions, so latencies include no
//! other work. A separate task applies actions to the cluster one at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rashomon_checker::internal::verdict::finding::{
    Finding, FindingKind, Findings, WORKLOAD_STOPPED,
};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::internal::os::exchange::QuietRequest;
use rashomon_nemesis::internal::os::shortage::Shortage;
use tokio::sync::{Notify, OwnedRwLockReadGuard, RwLock, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep_until, timeout};

use super::client_problems::ClientProblems;
use super::client_task::ClientTask;
use super::commands::{CommandReport, DriverLink};
use super::directive_tasks::DirectiveTasks;
use super::late_writes::may_be_late;
use super::live::{RunControl, RunError, Tally, Watcher, wait_until_set, with_panic};
use super::memory::MemoryMonitor;
use super::monitor::has_evident_violation;
use super::stalls::{PATIENCE, StallAllowance, Stalls};
use super::timeouts::{CallTimeouts, with_timeout};
use crate::coordinator::clients::Worker;
use crate::coordinator::effects::{Alarm, Effect, Input, Query};
use crate::coordinator::live_hooks::RunStatus;
use crate::coordinator::machine::{Run, WATCH_INTERVAL};
use crate::coordinator::recovery::RecoveryBlocker;
use crate::coordinator::recovery::late_writes::LateWriteOutcome;
use crate::directory::run_dir::RunDir;
use crate::events::fault_log;
use crate::events::node_names::NodeNames;
use crate::judge::violation::FIRST_START;
use crate::operation::Operation;
use crate::operation::entry::nanoseconds;
use crate::plan::Plan;
use crate::results::recovery::Recovery;
use crate::run::history_file::recorder::Recorder;
use crate::run::history_file::retraction::Retraction;
use crate::run_files::redaction::redact;
use crate::system::cluster_state::Survivors;
use crate::system::membership::Reply;
use crate::system::{Applied, Cluster, Leader, SystemError, Unsettled};
use crate::text::figures::at_time;
use crate::workload::name::WorkloadName;

/// Time allowed for healing and the final reads after a stop request.
const STOP_GRACE: Duration = Duration::from_secs(3);
/// Time allowed for recovery once a violation is certain.
const VIOLATION_GRACE: Duration = Duration::from_secs(3);
/// Time that the reads of the surviving nodes may go without progress after that.
const SURVIVOR_GRACE: Duration = Duration::from_secs(15);
/// Delay before the first progress message while waiting for recovery.
const FIRST_REPORT_DELAY: Duration = Duration::from_secs(2);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// Time for which a step that is aimed at the leader waits to learn who leads now.
const LEADER_TIMEOUT: Duration = Duration::from_millis(500);
/// The same for any other step, whose description only mentions the leader.
const OPTIONAL_LEADER_TIMEOUT: Duration = Duration::from_millis(30);

/// Records a run's findings, such as node crashes, in the history. Also keeps them in memory, in
/// case the history cannot be written.
pub(super) struct FindingLog {
    pub(super) recorder: Arc<Recorder>,
    /// The names to use in the cluster's messages.
    names: NodeNames,
    findings: Mutex<Findings>,
    /// The first infrastructure failure that the cluster reported, such as a node killed
    /// externally.
    failure: OnceLock<String>,
    stalls: Stalls,
    /// The time at which the nodes were started.
    start: Instant,
}

impl FindingLog {
    pub(super) fn new(
        recorder: Arc<Recorder>,
        names: NodeNames,
        stalls: Stalls,
        start: Instant,
    ) -> Self {
        FindingLog {
            recorder,
            names,
            findings: Mutex::default(),
            failure: OnceLock::new(),
            stalls,
            start,
        }
    }

    pub(super) fn record_finding(&self, finding: Finding) {
        self.recorder.record(fault_log::finding(&finding));
        self.findings.lock().add(finding);
    }

    /// Withdraws outcomes and findings. The history is corrected when it is finished.
    pub(super) fn retract(&self, retraction: Retraction) {
        let mut findings = self.findings.lock();
        *findings =
            findings.iter().filter(|it| !retraction.findings.contains(it)).cloned().collect();
        self.recorder.retract_on_finish(retraction);
    }

    /// Takes the problems that the cluster has observed since the last call, and records each with
    /// the current time.
    pub(super) fn collect_from_cluster(&self, cluster: &dyn Cluster) {
        for mut finding in cluster.take_findings() {
            let time = at_time(self.recorder.elapsed());
            let message = self.names.rename_in_message(&redact(&finding.message));
            finding.message = format!("{time}, {message}");
            finding
                .details
                .iter_mut()
                .chain(&mut finding.name)
                .chain(&mut finding.declaration)
                .for_each(|it| *it = redact(it));
            if finding.kind == FindingKind::RunFailed {
                finding.details.clear();
            }
            // Without a fatal line to quote, a failed first start is only a missed deadline.
            let is_late_start =
                finding.name.as_deref() == Some(FIRST_START) && finding.details.is_empty();
            if is_late_start && self.stalls.total(Instant::now()) > self.start.elapsed() / 4 {
                finding.kind = FindingKind::Undecided;
                finding.message += "; but the machine was busy or suspended";
            }
            self.record_or_fail(finding);
        }
    }

    /// Ends the run because of a `shortage`.
    fn fail_if_short(&self, shortage: Option<Shortage>) {
        if let Some(shortage) = shortage {
            let _ = self.failure.set(shortage.to_string());
        }
    }

    /// Records `finding`, or ends the run if it is an infrastructure failure.
    pub(super) fn record_or_fail(&self, finding: Finding) {
        if finding.kind != FindingKind::RunFailed {
            return self.record_finding(finding);
        }
        let _ = self.failure.set([vec![finding.message], finding.details].concat().join("\n"));
    }

    /// Fails if the cluster has reported an infrastructure failure, or a resource of the machine has
    /// run out. After such a failure, the nodes' behaviour is no evidence about the store.
    pub(super) fn check_infrastructure(&self) -> Result<(), RunError> {
        self.fail_if_short(Shortage::since(self.start));
        self.failure.get().map_or(Ok(()), |why| Err(SystemError::Missing(why.clone()).into()))
    }

    /// Returns whether the cluster has reported a certain violation, such as a crash.
    fn has_violation(&self) -> bool {
        let findings = self.findings.lock();
        findings.iter().any(Finding::is_certain_violation)
    }

    pub(super) fn findings(&self) -> Findings {
        self.findings.lock().clone()
    }
}

/// Returns the finding that a signal has ended the workload of `plan` after `elapsed`.
fn workload_stopped(elapsed: Duration, plan: &Plan) -> Finding {
    let message = format!(
        "the workload was stopped after {:.1} s of {} s",
        elapsed.as_secs_f64(),
        plan.time_limit_s
    );
    Finding::new(FindingKind::Interrupted, message).named(WORKLOAD_STOPPED)
}

pub(super) type SharedCluster = Arc<RwLock<Box<dyn Cluster>>>;

/// A message from one of the driver's tasks to the [`Run`] state machine.
pub(super) type TaskResult = Result<Input, SystemError>;

/// An effect that changes the cluster.
struct QueuedClusterChange {
    effect: Effect,
    kept: KeptFaults,
}

pub(super) struct LiveDriver {
    limits: CallTimeouts,
    /// Hard timeout for a client's operation.
    operation_timeout: Duration,
    cluster: SharedCluster,
    journal: Arc<FindingLog>,
    recorder: Arc<Recorder>,
    tally: Arc<Tally>,
    tasks: JoinSet<()>,
    workload: WorkloadName,
    client_tasks: JoinSet<()>,
    /// Set to true to stop the client tasks.
    is_over: watch::Sender<bool>,
    client_problems: Arc<ClientProblems>,
    pub(super) late_writes: Option<LateWriteOutcome>,
    /// Operation queues, indexed by client.
    clients: Vec<mpsc::UnboundedSender<Operation>>,
    /// Queue of changes to apply to the cluster.
    commands: mpsc::UnboundedSender<QueuedClusterChange>,
    armed: DirectiveTasks,
    /// Interrupts leader queries so that a change can be applied. A node that is starting, cut off
    /// or suspended at a crash point may not respond to the query.
    interrupt: Arc<Notify>,
    /// The result of the latest leader query that has returned, if any has.
    latest_leader: watch::Sender<Option<Option<Leader>>>,
    inputs: mpsc::UnboundedSender<TaskResult>,
    inbox: mpsc::UnboundedReceiver<TaskResult>,
    /// Pending timers, ordered by time and then by creation.
    alarms: BTreeMap<(u64, u64), Alarm>,
    timers_set: u64,
    /// Time of the stop request, in nanoseconds since the start of the run.
    stopped_at: Option<u64>,
    has_seen_violation: bool,
    is_stopped_by_violation: bool,
    /// Earliest time for the next progress message about recovery.
    next_report: u64,
    /// The state of the run, for the user's commands.
    status: watch::Sender<RunStatus>,
    command_reports: mpsc::UnboundedReceiver<CommandReport>,
    /// The requests for a quiet period whose faults are still being healed.
    quiet_requests: Vec<QuietRequest>,
}

impl LiveDriver {
    pub(super) fn new(
        plan: &Plan,
        limits: CallTimeouts,
        memory: Option<MemoryMonitor>,
        cluster: SharedCluster,
        journal: Arc<FindingLog>,
        tally: Arc<Tally>,
    ) -> (Self, DriverLink) {
        let recorder = journal.recorder.clone();
        let (inputs, inbox) = mpsc::unbounded_channel();
        let (commands, command_queue) = mpsc::unbounded_channel();
        let mut tasks = JoinSet::new();
        let interrupt = Arc::new(Notify::new());
        tasks.spawn(apply_queued_cluster_changes(
            limits,
            cluster.clone(),
            journal.clone(),
            command_queue,
            interrupt.clone(),
            inputs.clone(),
        ));
        let (watched, findings, errors) = (cluster.clone(), journal.clone(), inputs.clone());
        tasks.spawn(async move {
            let mut probed = Instant::now();
            loop {
                tokio::time::sleep(WATCH_INTERVAL).await;
                // This starts a thread, so it keeps to real time even if tokio's is virtual.
                if probed.elapsed() >= WATCH_INTERVAL {
                    findings.fail_if_short(Shortage::probe());
                    probed = Instant::now();
                }
                findings.collect_from_cluster(&**watched.read().await);
                let processes = watched.read().await.processes();
                findings.stalls.set_node_pids(processes.into_iter().map(|(_, pid)| pid).collect());
                if watched.read().await.has_due_restarts() {
                    let (mut cluster, what) = (watched.write().await, || "restart a node".into());
                    let restarted = with_timeout(limits.action, what, cluster.restart_due_nodes());
                    if let Err(error) = restarted.await {
                        let _ = errors.send(Err(error));
                    }
                }
            }
        });
        if let Some(memory) = memory {
            let watch = memory.sample_until_limit_exceeded(
                cluster.clone(),
                journal.names.clone(),
                recorder.clone(),
                tally.clone(),
            );
            let stop = inputs.clone();
            tasks.spawn(async move {
                if watch.await {
                    let _ = stop.send(Ok(Input::Stop));
                }
            });
        }
        let clients = Vec::with_capacity(usize::from(plan.concurrency));
        let (status, (reports, command_reports)) =
            (watch::Sender::default(), mpsc::unbounded_channel());
        let link = DriverLink { reports, status: status.subscribe() };
        let driver = LiveDriver {
            limits,
            operation_timeout: Duration::from_millis(plan.operation_timeout_ms) + limits.operation,
            armed: DirectiveTasks::new(cluster.clone(), limits.action),
            workload: plan.workload,
            client_tasks: JoinSet::new(),
            is_over: watch::Sender::new(false),
            client_problems: Arc::new(ClientProblems::new(plan, recorder.began())),
            late_writes: None,
            interrupt,
            latest_leader: watch::Sender::new(None),
            cluster,
            journal,
            recorder,
            tally,
            tasks,
            clients,
            commands,
            inputs,
            inbox,
            alarms: BTreeMap::new(),
            timers_set: 0,
            stopped_at: None,
            has_seen_violation: false,
            is_stopped_by_violation: false,
            next_report: 0,
            status,
            command_reports,
            quiet_requests: Vec::new(),
        };
        (driver, link)
    }

    pub(super) async fn run_event_loop(
        &mut self,
        run: &mut Run,
        plan: &Plan,
        directory: &RunDir,
        is_real_time: bool,
        watcher: &dyn Watcher,
        control: &mut RunControl,
    ) -> Result<Recovery, RunError> {
        self.armed.stop_interrupter = self.cluster.read().await.stop_interrupter();
        let count = run.clients();
        for number in 0..count {
            self.spawn_client(number, Worker::new(number, count, plan.workload), run).await?;
        }
        let recorder = self.recorder.clone();
        let began = tokio::time::Instant::from_std(recorder.began());
        let now = || nanoseconds(began.elapsed());
        let tick = nanoseconds(WATCH_INTERVAL);
        let (survivors, mut survivor_reports) = mpsc::unbounded_channel();
        let signals = self.cluster.read().await.take_signals();
        let mut signals = signals.unwrap_or_else(|| mpsc::unbounded_channel().1);
        let mut allowance = None;
        run.step(0, Input::Begin);
        loop {
            if run.take_late_write_query() {
                recorder.flush();
                let is_missing =
                    may_be_late(plan, directory, run.completed_operations(), is_real_time).await;
                run.on_late_writes_checked(now(), is_missing);
                self.late_writes = run.late_write_outcome();
            }
            if run.take_history_query() {
                recorder.flush();
                let has_violation =
                    self.has_seen_violation || has_evident_violation(plan, directory).await;
                run.on_history_checked(now(), has_violation);
            }
            if let Some(finding) = run.take_missed_deadline() {
                self.record_missed_deadline(with_panic(finding, directory), allowance.as_ref());
            }
            if let Some(nodes) = run.take_survivor_query() {
                self.spawn_survivor_query(nodes, survivors.clone());
            }
            while let Some(request) = run.next_request() {
                self.armed.execute_request(request, &mut self.tasks);
            }
            while let Some(effect) = run.next_effect() {
                match effect {
                    Effect::Done(recovery) => return Ok(self.weigh(recovery, allowance.as_ref())),
                    Effect::Say(what) => {
                        watcher.say(began.elapsed(), &run.names().rename_in_text(&what));
                    }
                    Effect::Reader(node) => {
                        let worker = run.probe_worker(self.clients.len());
                        let worker = worker.unwrap_or_else(|| Worker::reader(node, plan.workload));
                        self.spawn_client(u64::from(node.0) - 1, worker, run).await?;
                    }
                    effect => self.execute_effect(effect, run),
                }
            }
            self.reap_finished_tasks();
            postpone_for_stalls(run, &mut allowance, &self.journal.stalls);
            self.journal.check_infrastructure()?;
            if let Some(why) = run.take_failure() {
                return Err(SystemError::Missing(why).into());
            }
            if control.until_violation && !self.has_seen_violation && self.journal.has_violation() {
                self.has_seen_violation = true;
                if run.is_working() {
                    self.is_stopped_by_violation = true;
                    recorder.mark_workload_stopped();
                    run.step(now(), Input::Stop);
                    continue;
                }
            }
            let is_late = |it: RecoveryBlocker| now() >= it.since + nanoseconds(VIOLATION_GRACE);
            if self.has_seen_violation
                && run.recovery_blocker().is_some_and(is_late)
                && run.stop_waiting_for_recovery(now())
            {
                continue;
            }
            if let Some(why) = self.check_recovery_progress(run, now(), watcher) {
                self.journal.record_finding(Finding::new(FindingKind::Interrupted, why));
                return Ok(Recovery::default());
            }
            // If a timer and the run's phase deadline are due at the same time, the deadline
            // (`PauseOver`) is handled first.
            let alarm = self.alarms.first_entry().filter(|alarm| alarm.key().0 < run.pause());
            let next = alarm.as_ref().map_or(run.pause(), |alarm| alarm.key().0);
            if next <= now() {
                let input = alarm.map_or(Input::PauseOver, |alarm| Input::Alarm(alarm.remove()));
                run.step(now(), input);
                continue;
            }
            self.inform_commands(run);
            let input = tokio::select! {
                // A fixed order keeps virtual time deterministic. Rare events come first.
                biased;
                Some(report) = self.armed.next_report() => {
                    run.on_directive_report(now(), report);
                    continue;
                }
                Some(report) = survivor_reports.recv() => {
                    run.on_survivors(now(), report);
                    continue;
                }
                Some(signal) = signals.recv() => {
                    run.on_signal(now(), signal);
                    continue;
                }
                lost = recorder.lost() => return Err(lost.into()),
                () = wait_until_set(&mut control.stop), if self.stopped_at.is_none() => {
                    self.stopped_at = Some(now());
                    if run.is_working() {
                        self.journal.record_finding(workload_stopped(began.elapsed(), plan));
                    }
                    Input::Stop
                }
                Some(found) = first_violation(&mut control.violation), if !self.has_seen_violation => {
                    self.has_seen_violation = true;
                    let found = run.names().name_final_readers(&found.message);
                    watcher.say(began.elapsed(), &format!("a violation was found: {found}"));
                    if !control.until_violation || !run.is_working() {
                        continue;
                    }
                    self.is_stopped_by_violation = true;
                    Input::Stop
                }
                Some(report) = self.command_reports.recv() => {
                    self.on_command_report(run, now(), report);
                    continue;
                }
                Some(result) = self.inbox.recv() => result?,
                () = sleep_until(to_instant(began, next.min(now() + tick))) => continue,
            };
            if matches!(input, Input::Stop) {
                recorder.mark_workload_stopped();
            }
            postpone_for_stalls(run, &mut allowance, &self.journal.stalls);
            run.step(now(), input);
        }
    }

    /// Returns `recovery`, without a failure for which the machine may be to blame.
    fn weigh(&self, mut recovery: Recovery, allowance: Option<&StallAllowance>) -> Recovery {
        if let Some(obstacle) = &recovery.missing
            && self.blames_machine(obstacle, allowance)
        {
            recovery.missing = None;
        }
        recovery
    }

    /// Records the `finding` that a majority has not served, unless a crash or the machine explains it.
    fn record_missed_deadline(&self, finding: Finding, allowance: Option<&StallAllowance>) {
        if !self.journal.has_violation()
            && !self.blames_machine(&finding.message, allowance)
            && self.journal.check_infrastructure().is_ok()
        {
            self.journal.record_finding(finding);
        }
    }

    /// Returns whether the machine may be to blame for `obstacle`, a missed deadline. If so, records that.
    fn blames_machine(&self, obstacle: &str, allowance: Option<&StallAllowance>) -> bool {
        self.journal.fail_if_short(Shortage::of_ports().or_else(Shortage::probe));
        let doubt = if allowance.is_some_and(StallAllowance::is_used_up) {
            format!(
                "the machine was too busy for over {} s to tell whether the store recovers; run \
                 fewer programs or jobs at once",
                PATIENCE.as_secs(),
            )
        } else if self.journal.stalls.is_overloaded(Instant::now()) {
            "the machine was too slow to tell whether the store recovers, as the nodes kept \
             its CPUs busy even before any fault; use an optimised build, fewer nodes or a lower --rate"
                .to_owned()
        } else {
            return false;
        };
        let message = format!("{doubt}: {}", redact(obstacle));
        self.journal.record_finding(Finding::new(FindingKind::Interrupted, message));
        true
    }

    fn inform_commands(&mut self, run: &Run) {
        let status = run.status(self.stopped_at.is_some() || self.is_stopped_by_violation);
        self.status.send_if_modified(|known| std::mem::replace(known, status) != status);
        if !run.awaits_quiet_period() {
            self.quiet_requests.drain(..).for_each(QuietRequest::grant);
        }
    }

    fn on_command_report(&mut self, run: &mut Run, now: u64, report: CommandReport) {
        match report {
            CommandReport::Completed(completion) => {
                let started = completion.started.saturating_duration_since(self.recorder.began());
                run.on_command_completed(now, nanoseconds(started), completion.has_passed);
            }
            CommandReport::Drained => run.on_commands_drained(now),
            CommandReport::Quiet(request) => {
                run.request_quiet_period(now, request.length);
                self.quiet_requests.push(request);
            }
        }
    }

    /// Reports progress while waiting for recovery. Returns the reason to end the run now, if there
    /// is one.
    fn check_recovery_progress(
        &mut self,
        run: &Run,
        now: u64,
        watcher: &dyn Watcher,
    ) -> Option<String> {
        let has_passed = |time: Duration, since: u64| now >= since + nanoseconds(time);
        let waiting = run.recovery_blocker();
        if self.stopped_at.is_some_and(|since| has_passed(STOP_GRACE, since)) {
            if let Some(waited) = run.late_write_wait(now) {
                return Some(format!(
                    "the run was stopped after waiting {:.1} s for a write that the final reads lacked",
                    waited.as_secs_f64()
                ));
            }
            let obstacle =
                waiting.map_or("operations or faults were still in progress", |it| it.obstacle);
            return Some(format!("the run was stopped before the store had recovered: {obstacle}"));
        }
        if let Some(problem) = self.client_problems.final_read_obstacle() {
            return Some(format!("the final reads could not be completed, because {problem}"));
        }
        let RecoveryBlocker { obstacle, since, limit } = waiting?;
        if self.has_seen_violation && has_passed(SURVIVOR_GRACE, since) {
            return Some(format!(
                "the run did not wait for recovery after the violation: {obstacle}"
            ));
        }
        if !self.has_seen_violation
            && has_passed(FIRST_REPORT_DELAY, since)
            && now >= self.next_report
        {
            self.next_report = now + nanoseconds(REPORT_INTERVAL);
            let left = Duration::from_nanos(limit.saturating_sub(now)).as_secs_f64();
            let report =
                format!("waiting for recovery, {left:.0} s left (--recovery-timeout): {obstacle}");
            watcher.say(Duration::from_nanos(now), &report);
        }
        None
    }

    /// Returns whether the workload was stopped early because of a violation.
    pub(super) fn is_stopped_by_violation(&self) -> bool {
        self.is_stopped_by_violation
    }

    /// Stops all tasks, so that nothing else uses the cluster. Returns whether the workload was
    /// stopped early because of a violation.
    pub(super) async fn shut_down(mut self) -> bool {
        self.is_over.send_replace(true);
        self.tasks.shutdown().await;
        self.client_tasks.join_all().await;
        self.client_problems.finish(&self.journal);
        self.is_stopped_by_violation
    }

    /// Removes finished tasks, and propagates their panics.
    fn reap_finished_tasks(&mut self) {
        while let Some(ended) =
            self.tasks.try_join_next().or_else(|| self.client_tasks.try_join_next())
        {
            if let Err(error) = ended
                && error.is_panic()
            {
                std::panic::resume_unwind(error.into_panic());
            }
        }
    }

    /// Spawns a client task. `number` determines the node that the client connects to.
    async fn spawn_client(
        &mut self,
        number: u64,
        worker: Worker,
        run: &mut Run,
    ) -> Result<(), SystemError> {
        let home = u16::try_from(number).unwrap_or(u16::MAX);
        let mut client = self.cluster.read().await.client(home, worker.process())?;
        let (operations, work) = mpsc::unbounded_channel();
        let index = self.clients.len();
        self.clients.push(operations);
        // Another node's answer would hide that a restarted node lags.
        if run.is_unrecorded(index) {
            client.disable_failover();
        }
        run.on_client_created(client.knows_node().then(|| client.home()));
        let task = ClientTask {
            client,
            worker,
            workload: self.workload,
            is_recorded: !run.is_unrecorded(index),
            names: run.names().clone(),
            operation_timeout: self.operation_timeout,
            journal: self.journal.clone(),
            problems: self.client_problems.clone(),
            tally: self.tally.clone(),
        };
        self.client_tasks.spawn(task.run(
            index,
            work,
            self.inputs.clone(),
            self.is_over.subscribe(),
        ));
        Ok(())
    }

    fn execute_effect(&mut self, effect: Effect, run: &Run) {
        match effect {
            Effect::Record(entry) => {
                self.recorder.record(run.names().rename_in_entry(entry));
            }
            Effect::Wake { at, alarm } => {
                self.timers_set += 1;
                self.alarms.insert((at, self.timers_set), alarm);
            }
            Effect::Invoke { client, operation } => {
                // Client tasks exit only when the run ends.
                let _ = self.clients[client].send(operation);
            }
            Effect::Ask(query) => self.start_query(query, run),
            Effect::Order { request, node, task } => {
                let unknown = Input::Replied { request, reply: Reply::Unknown };
                self.spawn_query(unknown, move |cluster| {
                    let ordered = cluster.order(node, task);
                    // Release the lock so that faults can be injected while the node handles the
                    // request.
                    drop(cluster);
                    async move { Input::Replied { request, reply: ordered.await } }
                });
            }
            effect => {
                let kept = run.kept_faults().clone();
                let _ = self.commands.send(QueuedClusterChange { effect, kept });
            }
        }
    }

    fn start_query(&mut self, query: Query, run: &Run) {
        match query {
            Query::Watch | Query::Strike => {
                let limit = match query {
                    _ if self.latest_leader.borrow().is_none() && run.needs_leader() => {
                        self.limits.query
                    }
                    Query::Strike if run.needs_leader() => LEADER_TIMEOUT,
                    Query::Strike => OPTIONAL_LEADER_TIMEOUT,
                    _ => self.limits.query,
                };
                self.spawn_leader_query(query, limit, run.unobserved_link_faults().collect());
            }
            Query::Members { order, age, .. } => {
                let no_members = Input::Members { order, age, members: Vec::new() };
                self.spawn_query(no_members, move |cluster| async move {
                    Input::Members { order, age, members: cluster.members().await }
                });
            }
            // Only the simulator checks agreement on a consistent snapshot.
            Query::Settled { thorough: true } => {
                let _ = self.inputs.send(Ok(Input::Settled(Ok(()))));
            }
            Query::Settled { thorough: false } => {
                let nodes = run.living_members();
                let why = "the system did not report in time whether its nodes agree".into();
                let timed_out = Input::Settled(Err(Unsettled { why, ..Unsettled::default() }));
                self.spawn_query(timed_out, move |cluster| async move {
                    Input::Settled(cluster.settled(&nodes).await)
                });
            }
        }
    }

    /// Asks the cluster which of `nodes` still serve. If it does not respond in time, none does.
    fn spawn_survivor_query(
        &mut self,
        nodes: BTreeSet<Node>,
        reports: mpsc::UnboundedSender<Option<Survivors>>,
    ) {
        let (cluster, limit) = (self.cluster.clone(), self.limits.query);
        self.tasks.spawn(async move {
            let report = timeout(limit, cluster.read().await.survivors(&nodes)).await;
            let _ = reports.send(report.unwrap_or(Some(Survivors::default())));
        });
    }

    /// Asks the cluster for its leader, and which `unobserved_faults` on links have taken
    /// effect. Repeats the query if it is interrupted. After `limit`, reports the latest result.
    fn spawn_leader_query(&mut self, query: Query, limit: Duration, unobserved_faults: Vec<u64>) {
        let cluster = self.cluster.clone();
        let inputs = self.inputs.clone();
        let interrupt = self.interrupt.clone();
        let latest = self.latest_leader.clone();
        self.tasks.spawn(async move {
            let took_effect = loop {
                let interrupted = interrupt.notified();
                let cluster = cluster.read().await;
                let status = async {
                    latest.send_replace(Some(cluster.leader().await));
                    match unobserved_faults.is_empty() {
                        true => Vec::new(),
                        false => cluster.took_effect(unobserved_faults.clone()).await,
                    }
                };
                tokio::select! {
                    biased;
                    answer = timeout(limit, status) => break answer.unwrap_or_default(),
                    () = interrupted => {}
                }
            };
            let leader = latest.borrow().flatten();
            let _ = inputs.send(Ok(Input::Leader { query, leader, took_effect }));
        });
    }

    /// Runs a query against the cluster and sends the result to the run, or `fallback` on a
    /// timeout.
    fn spawn_query<F>(
        &mut self,
        fallback: Input,
        query: impl FnOnce(OwnedRwLockReadGuard<Box<dyn Cluster>>) -> F + Send + 'static,
    ) where
        F: Future<Output = Input> + Send,
    {
        let (cluster, inputs, limit) =
            (self.cluster.clone(), self.inputs.clone(), self.limits.query);
        self.tasks.spawn(async move {
            let cluster = cluster.read_owned().await;
            let input = timeout(limit, query(cluster)).await.unwrap_or(fallback);
            let _ = inputs.send(Ok(input));
        });
    }
}

/// Postpones the deadline of `run` by the latest stalls, while it waits for the store to recover.
fn postpone_for_stalls(run: &mut Run, allowance: &mut Option<StallAllowance>, stalls: &Stalls) {
    if run.awaits_recovery() {
        let now = Instant::now();
        let allowance = allowance.get_or_insert_with(|| StallAllowance::new(stalls, now));
        run.postpone_recovery_deadline(allowance.take(now));
    } else {
        *allowance = None;
    }
}

/// Waits for the first violation. Returns `None` if the sender is dropped first.
async fn first_violation(violation: &mut watch::Receiver<Option<Finding>>) -> Option<Finding> {
    violation.wait_for(Option::is_some).await.ok()?.clone()
}

/// Applies the queued changes to the cluster, one at a time.
async fn apply_queued_cluster_changes(
    limits: CallTimeouts,
    cluster: SharedCluster,
    journal: Arc<FindingLog>,
    mut commands: mpsc::UnboundedReceiver<QueuedClusterChange>,
    interrupt: Arc<Notify>,
    inputs: mpsc::UnboundedSender<TaskResult>,
) {
    while let Some(QueuedClusterChange { effect, kept }) = commands.recv().await {
        let applied = match effect {
            Effect::Apply { action, fault, ends } => {
                journal.stalls.end_baseline();
                // Leader queries hold the cluster's read lock. Request the write lock before
                // interrupting them, so that they cannot restart until this change has been
                // applied.
                let (mut cluster, ()) = tokio::join!(biased; cluster.write(), async {
                    interrupt.notify_waiters();
                });
                journal.collect_from_cluster(&**cluster);
                let apply = if kept.is_empty() {
                    cluster.apply(&action, fault, &ends)
                } else {
                    cluster.apply_keeping(&action, &kept, &ends)
                };
                let applied =
                    with_timeout(limits.action, || format!("carry out `{action}`"), apply).await;
                journal.collect_from_cluster(&**cluster);
                applied
            }
            Effect::Membership(change) => {
                cluster.write().await.note(change);
                continue;
            }
            // This is `Effect::Calm`, which stops the simulator's random faults. A real cluster has
            // none.
            _ => Ok(Applied::default()),
        };
        let _ = inputs.send(applied.map(Input::Applied));
    }
}

/// Converts nanoseconds since the start of the run to an instant, capped at one year from now.
fn to_instant(began: tokio::time::Instant, at: u64) -> tokio::time::Instant {
    let max_delay = Duration::from_secs(365 * 24 * 3_600);
    began + Duration::from_nanos(at).min(began.elapsed() + max_delay)
}
