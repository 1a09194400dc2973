//! Runs a workload of commands in three stages: before, during and after the faults.
//!
//! During the faults it runs beside the driver's event loop, with which it exchanges
//! [`CommandReport`]s and the [`RunStatus`]. Under any other workload, it only collects the nodes'
//! assertions.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::verdict::{Finding, FindingKind};
use rashomon_nemesis::QuietRequest;
use tokio::sync::{mpsc, watch};

use super::command_pool::{CommandPool, Completion};
use super::driver::FindingLog;
use super::live::Watcher;
use crate::judge::warnings;
use crate::plan::Plan;
use crate::plan::streams::{Stream, stream};
use crate::run::run_dir::RunDir;
use crate::run::{Run, RunStatus, fault_log, nanoseconds};
use crate::workload::commands::operations::unix_time;
use crate::workload::commands::schedule::{CommandSchedule, of_kind};
use crate::workload::commands::{CommandKind, Commands, PropertyKind, TestCommand};

/// Maximum time to wait for a service to report that its setup is complete.
const SETUP_TIMEOUT: Duration = Duration::from_secs(30);
/// Time to wait for the first line of nodes that drive themselves.
const FIRST_LINE_TIMEOUT: Duration = Duration::from_secs(2);
/// A repeated command that takes less time than this runs twice without faults, because the second
/// execution meets the data of the first.
const SHORT_COMMAND: Duration = Duration::from_secs(5);
/// Time that running commands get to finish before an `eventually_` command.
const EVENTUALLY_GRACE: Duration = Duration::from_secs(2);
/// Time that running commands get to finish after the run was stopped.
const STOP_GRACE: Duration = Duration::from_secs(1);

/// A message from the commands to the driver.
#[derive(Debug)]
pub(super) enum CommandReport {
    Completed(Completion),
    /// All commands of the workload have ended.
    Drained,
    Quiet(QuietRequest),
}

/// The commands' ends of the channels to the driver.
pub(super) struct DriverLink {
    pub(super) reports: mpsc::UnboundedSender<CommandReport>,
    pub(super) status: watch::Receiver<RunStatus>,
}

pub(super) struct CommandWorkload<'a> {
    plan: &'a Plan,
    watcher: &'a dyn Watcher,
    commands: Vec<TestCommand>,
    pool: CommandPool<'a>,
    rng: ChaCha8Rng,
    /// The start and length of the quiet period that was requested before the workload.
    quiet_period: (Instant, Duration),
    warnings: Vec<String>,
}

impl<'a> CommandWorkload<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        commands: Vec<TestCommand>,
        mut pool: CommandPool<'a>,
        watcher: &'a dyn Watcher,
    ) -> Self {
        for command in &commands {
            pool.properties.table.entry(PropertyKind::Command, &command.name);
        }
        let rng = stream(plan.seed, Stream::Workload);
        let quiet_period = (Instant::now(), Duration::ZERO);
        CommandWorkload { plan, watcher, commands, pool, rng, quiet_period, warnings: Vec::new() }
    }

    fn say(&self, what: &str) {
        let origin = self.pool.properties.origin;
        self.watcher.say(origin.map_or(Duration::ZERO, |it| it.elapsed()), what);
    }

    /// Runs what comes before the faults. Returns whether the workload may begin.
    pub(super) async fn prepare(&mut self) -> bool {
        let Some(commands) = self.plan.workload.commands() else { return true };
        self.link_project_files(commands);
        self.pool.properties.is_embedded = self.pool.environment.embedded.is_some();
        self.wait_for_setup().await;
        if let Some(first) = of_kind(&self.commands, CommandKind::First).choose(&mut self.rng) {
            self.run_alone(first).await;
        }
        if let (Commands::Repeated(_), [command]) = (commands, &*self.commands.clone()) {
            let (began, files) = (Instant::now(), commands.mentioned_files());
            self.run_alone(command).await;
            let changed = commands.mentioned_files().difference(&files).next().cloned();
            if let Some((path, _)) = changed.filter(|_| self.pool.environment.embedded.is_some()) {
                self.pool.properties.fail_run(format!(
                    "`{}` has changed {} in your directory, which all runs share and no fault covers; \
                     for its data and output, use paths that do not exist there",
                    command.name,
                    path.display()
                ));
            }
            if began.elapsed() < SHORT_COMMAND && !self.pool.properties.has_findings() {
                self.run_alone(command).await;
            }
        }
        !self.pool.properties.has_findings()
    }

    /// Makes the files that a command mentions visible in the data directory, where it runs.
    fn link_project_files(&self, commands: &Commands) {
        let Some((_, data)) = &self.pool.environment.embedded else { return };
        for name in commands.mentioned_paths().iter().filter_map(|path| path.iter().next()) {
            // Two paths may share their first part. Any other error makes the command fail.
            let _ = std::path::absolute(name)
                .and_then(|original| std::os::unix::fs::symlink(original, data.join(name)));
        }
    }

    /// Waits for the line `antithesis_setup`, if the services are expected to write it.
    async fn wait_for_setup(&mut self) {
        let (began, mut has_told) = (Instant::now(), false);
        let has_template = self.commands.iter().any(|it| it.node.is_some());
        loop {
            self.poll_without_faults();
            let log = &self.pool.properties;
            let may_have_sdk = log.has_seen_sdk
                || log.last_evidence.is_none() && began.elapsed() < FIRST_LINE_TIMEOUT;
            let is_expected = has_template || self.commands.is_empty() && may_have_sdk;
            if log.is_setup_complete || log.has_findings() || !is_expected {
                return;
            }
            if began.elapsed() > SETUP_TIMEOUT {
                return self.say("no service has reported `antithesis_setup`; starting anyway");
            }
            if began.elapsed() > 2 * FIRST_LINE_TIMEOUT && !std::mem::replace(&mut has_told, true) {
                self.say("waiting up to 30 s for a service to report `antithesis_setup`");
            }
            self.pool.wait().await;
        }
    }

    fn poll_without_faults(&mut self) {
        self.pool.poll(false);
        for request in self.pool.take_quiet_requests() {
            let (since, length) = self.quiet_period;
            self.quiet_period =
                (Instant::now(), request.length.max(length.saturating_sub(since.elapsed())));
            request.grant();
        }
    }

    /// Runs `command` to its end, while there are no faults and no other commands.
    async fn run_alone(&mut self, command: &TestCommand) {
        let number = self
            .pool
            .properties
            .table
            .entry(PropertyKind::Command, &command.name)
            .map_or(0, |it| it.passed);
        let again = if number > 0 { " again" } else { "" };
        self.say(&format!("running `{}`{again} without faults", command.name));
        let (began, timeout) = (Instant::now(), self.pool.timeout());
        while !self.pool.properties.has_run_failed() && !self.pool.start(command, Some(timeout)) {
            if began.elapsed() > timeout {
                let why = format!("cannot start `{}`, because its node is down", command.name);
                self.pool.properties.fail_run(why);
            }
            self.pool.wait().await;
        }
        while !self.pool.running_kinds().is_empty() {
            self.pool.wait().await;
            self.poll_without_faults();
        }
    }

    /// Marks the start of the `run`, and records the findings so far.
    pub(super) fn begin(&mut self, run: &mut Run, journal: &FindingLog) {
        run.start_without_faults(self.quiet_period.1.saturating_sub(self.quiet_period.0.elapsed()));
        self.pool.properties.origin = Some(journal.recorder.began());
        if self.plan.workload.is_self_checked() {
            journal.recorder.record(fault_log::commands_marker(false));
        }
        self.record_findings(journal);
    }

    fn record_findings(&mut self, journal: &FindingLog) {
        for finding in std::mem::take(&mut self.pool.properties.findings) {
            if finding.is_certain_violation() {
                self.say(&format!("a violation was found: {}", finding.message));
            }
            journal.record_or_fail(finding);
        }
    }

    /// Starts commands while faults are injected, and then waits for them to end. Cancel this when the
    /// run is over.
    pub(super) async fn drive(&mut self, journal: &FindingLog, link: DriverLink) -> Infallible {
        let mut schedule =
            CommandSchedule::new(&self.commands, self.plan.concurrency, self.rng.clone());
        let (mut next_start, mut next_anytime) = (Instant::now(), Instant::now());
        let (mut healed_at, mut stopped_at, mut is_drained) = (None, None, false);
        let has = |kind| self.commands.iter().any(|it| it.kind == kind);
        let is_patient = has(CommandKind::Finally) || !has(CommandKind::Eventually);
        // The driver outlives this future, so sending cannot fail.
        let report = |report| _ = link.reports.send(report);
        loop {
            self.pool.wait().await;
            let status = *link.status.borrow();
            self.pool.properties.has_injected = status.has_injected;
            for completion in self.pool.poll(status.has_active_faults) {
                if completion.kind == CommandKind::Anytime {
                    // The pause lets drivers run alone too.
                    let pause =
                        completion.started.elapsed().mul_f64(self.rng.random_range(0.0..2.0));
                    next_anytime = Instant::now() + pause;
                }
                report(CommandReport::Completed(completion));
            }
            self.pool.take_quiet_requests().into_iter().map(CommandReport::Quiet).for_each(report);
            if status.accepts_commands {
                self.start_due_commands(&mut schedule, &mut next_start, next_anytime);
            } else if status.is_healed && !is_drained {
                let has_passed = |since: &mut Option<Instant>, grace| {
                    since.get_or_insert_with(Instant::now).elapsed() > grace
                };
                self.pool.limit_time();
                if !is_patient && has_passed(&mut healed_at, EVENTUALLY_GRACE)
                    || status.is_stopped && has_passed(&mut stopped_at, STOP_GRACE)
                {
                    self.pool.kill_all();
                }
                is_drained = self.pool.running_kinds().is_empty();
                is_drained.then_some(CommandReport::Drained).into_iter().for_each(report);
            }
            self.record_findings(journal);
        }
    }

    /// Starts the commands that their kinds and the plan's rate allow.
    fn start_due_commands(
        &mut self,
        schedule: &mut CommandSchedule,
        next_start: &mut Instant,
        next_anytime: Instant,
    ) {
        let now = Instant::now();
        let is_repeated = matches!(self.plan.workload.commands(), Some(Commands::Repeated(_)));
        while *next_start <= now {
            let running = self.pool.running_kinds();
            let anytime = (next_anytime <= now).then(|| schedule.next_anytime(&running)).flatten();
            let mut candidates = anytime.into_iter().map(Some).chain([None]);
            let has_started = candidates.any(|anytime| {
                let Some(command) = anytime.or_else(|| schedule.next_driver(&running)) else {
                    return false;
                };
                // A template's driver may run for as long as the workload does.
                let is_limited = is_repeated || !command.kind.is_driver();
                let time_left = is_limited.then(|| self.pool.timeout());
                self.pool
                    .start(&command, time_left)
                    .then(|| schedule.on_started(&command))
                    .is_some()
            });
            if !has_started {
                *next_start = now;
                return;
            }
            *next_start += Duration::from_secs_f64(1.0 / self.plan.rate);
        }
    }

    /// Runs the commands that check the recovered system.
    pub(super) async fn conclude(&mut self, journal: &FindingLog) {
        let mut checks = of_kind(&self.commands, CommandKind::Eventually);
        checks.shuffle(&mut self.rng);
        match of_kind(&self.commands, CommandKind::Finally) {
            finally if finally.is_empty() => {}
            _ if self.pool.has_killed => self.warnings.push(warnings::skipped_finally()),
            finally => checks.extend(finally),
        }
        for command in checks {
            self.run_alone(&command).await;
            self.record_findings(journal);
        }
    }

    /// Ends the commands, and records what they have and have not shown. Returns the warnings.
    pub(super) fn finish(mut self, journal: &FindingLog, directory: &RunDir) -> CommandsOutcome {
        self.pool.close();
        let recorder = &journal.recorder;
        if self.plan.workload.commands().is_some() && !self.plan.workload.is_self_checked() {
            let operations = std::mem::take(&mut self.pool.operations);
            match operations.finish(unix_time(recorder.began())) {
                Ok(events) if events.is_empty() => {
                    let message =
                        "nothing was tested: no command wrote an operation to $RASHOMON_HISTORY";
                    self.pool.properties.add_once(Finding::new(FindingKind::NoReads, message));
                }
                Ok(events) => recorder.merge_on_finish(events),
                Err(why) => {
                    let message = format!("the operations were not checked: {why}");
                    let finding = Finding::new(FindingKind::Undecided, message);
                    self.pool.properties.add_once(finding.named("unreadable-history"));
                }
            }
        }
        if let Err(error) = self.pool.properties.table.save(directory) {
            self.warnings.push(format!("the table of properties was not saved: {error}"));
        }
        if self.pool.has_unchecked_operations {
            let warning = "the operations in $RASHOMON_HISTORY were not checked; name a --model";
            self.warnings.push(warning.into());
        }
        self.record_findings(journal);
        let missing_evidence = self.missing_evidence(journal);
        CommandsOutcome { missing_evidence, warnings: self.warnings }
    }

    /// Returns a finding unless a command passed or an assertion was evaluated after a fault.
    fn missing_evidence(&self, journal: &FindingLog) -> Option<Finding> {
        self.plan.workload.commands()?;
        let (recorder, last) = (&journal.recorder, self.pool.properties.last_evidence);
        let since_start = |it: Instant| nanoseconds(it.saturating_duration_since(recorder.began()));
        let message = match (last.map(since_start), recorder.first_effective_fault()) {
            (Some(last), Some(fault)) if last > fault => return None,
            (Some(_), None) => return None,
            (None, _) if self.commands.is_empty() => {
                "no node evaluated an assertion, so nothing was tested; give commands (`-- COMMAND` \
                 or --commands), or define the read request in `[read]`"
            }
            (None, _) => "no command passed and no assertion was evaluated, so nothing was tested",
            (Some(_), Some(_)) if self.commands.is_empty() => {
                "no assertion was reported after a fault took effect, so the faults were not tested; \
                 an SDK reports only the first pass in each process, so add an `eventually_` command"
            }
            (Some(_), Some(_)) => {
                "no command passed and no assertion was evaluated after a fault took effect, so the \
                 faults were not tested; add an `eventually_` command, or use a longer --time-limit"
            }
        };
        Some(Finding::new(FindingKind::NoReads, message))
    }
}

/// What the commands add to the end of a run.
pub(super) struct CommandsOutcome {
    pub(super) missing_evidence: Option<Finding>,
    pub(super) warnings: Vec<String>,
}
