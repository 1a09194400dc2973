//! Runs a workload of commands in three stages: before, during and after the faults.
//!
//! During the faults it runs beside the driver's event loop, with which it exchanges
//! [`CommandReport`]s and the [`RunStatus`]. Under any other workload, it only collects the nodes'
//! assertions.
//!
//! | module | purpose |
//! |---|---|
//! | `pool` | starts and watches the executions |
//! | `results`, `outage_window` | which failures of tests are violations, and which are outages |
//! | `property_log` | the counts and findings of assertions and commands |
//! | `contact` | whether the commands have reached the nodes that faults hit |
//! | `gaps` | what passing commands have not shown |

mod contact;
mod gaps;
mod outage_window;
pub(crate) mod pool;
mod property_log;
mod results;

use std::convert::Infallible;
use std::time::{Duration, Instant};

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::History;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_checker::internal::verdict::input::detect;
use rashomon_nemesis::internal::os::exchange::QuietRequest;
use tokio::sync::{mpsc, watch};

use super::commands::contact::{ContactLog, EffectiveFault, MissingContact};
use super::commands::pool::{CommandPool, Completion};
use super::driver::FindingLog;
use super::live::Watcher;
use crate::coordinator::live_hooks::RunStatus;
use crate::coordinator::machine::Run;
use crate::directory::run_dir::RunDir;
use crate::notes::note::{Note, NoteKind};
use crate::plan::Plan;
use crate::streams::{Stream, stream};
use crate::workload::commands::Commands;
use crate::workload::commands::operations::unix_time;
use crate::workload::commands::properties::{Property, PropertyKind};
use crate::workload::commands::schedule::{CommandSchedule, of_kind};
use crate::workload::commands::template::{CommandKind, TestCommand, misspelt_checker};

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
/// Pause before a command is repeated, because the recovered store did not serve it.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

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
    contact: ContactLog,
    /// The time from which commands ran after recovery, if they must make contact then.
    recovered: Option<Instant>,
    /// Whether the `finally_` commands were left out, because a command had been killed.
    has_skipped_finally: bool,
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
        CommandWorkload {
            plan,
            watcher,
            commands,
            pool,
            rng,
            quiet_period,
            contact: ContactLog::default(),
            recovered: None,
            has_skipped_finally: false,
        }
    }

    fn say(&self, what: &str) {
        let origin = self.pool.properties.origin;
        self.watcher.say(origin.map_or(Duration::ZERO, |it| it.elapsed()), what);
    }

    /// Runs what comes before the faults. Returns whether the workload may begin.
    pub(super) async fn prepare(&mut self) -> bool {
        let Some(commands) = self.plan.workload.commands() else { return true };
        self.pool.properties.is_embedded = self.pool.environment.embedded.is_some();
        self.wait_for_setup().await;
        if let Some(first) = of_kind(&self.commands, CommandKind::First).choose(&mut self.rng) {
            self.run_alone(first).await;
        }
        if let (Commands::Repeated(_), [command]) = (commands, &*self.commands.clone()) {
            let mut began = Instant::now();
            self.run_alone(command).await;
            if began.elapsed() < SHORT_COMMAND && !self.pool.properties.has_findings() {
                began = Instant::now();
                self.run_alone(command).await;
            }
            self.contact.set_usual_nodes(began);
        }
        !self.pool.properties.has_findings()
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

    /// Starts `command`, and returns whether it has started.
    fn start(&mut self, command: &TestCommand, time_left: Option<Duration>) -> bool {
        self.contact.sample(&self.pool.environment);
        self.pool.start(command, time_left)
    }

    /// Returns the commands that have ended, and records their contact with the nodes.
    fn poll(&mut self, has_active_faults: bool) -> Vec<Completion> {
        let completions = self.pool.poll(has_active_faults);
        let is_running = !self.pool.running_kinds().is_empty();
        if !completions.is_empty() || is_running && self.contact.is_sample_due() {
            self.contact.sample(&self.pool.environment);
        }
        for completion in completions.iter().filter(|completion| completion.is_evidence) {
            self.contact.add_evidence(completion.started);
        }
        completions
    }

    fn poll_without_faults(&mut self) -> Vec<Completion> {
        let completions = self.poll(false);
        for request in self.pool.take_quiet_requests() {
            let (since, length) = self.quiet_period;
            self.quiet_period =
                (Instant::now(), request.length.max(length.saturating_sub(since.elapsed())));
            request.grant();
        }
        completions
    }

    /// Runs `command` to its end, while there are no faults and no other commands.
    async fn run_alone(&mut self, command: &TestCommand) {
        self.announce(command);
        self.execute(command).await;
    }

    fn announce(&mut self, command: &TestCommand) {
        let number = self
            .pool
            .properties
            .table
            .entry(PropertyKind::Command, &command.name)
            .map_or(0, |it| it.passed);
        let again = if number > 0 { " again" } else { "" };
        self.say(&format!("running `{}`{again} without faults", command.name));
    }

    /// Runs `command`, and returns how it ended, unless it could not be started.
    async fn execute(&mut self, command: &TestCommand) -> Option<Completion> {
        let (began, timeout) = (Instant::now(), self.pool.timeout());
        while !self.pool.properties.has_run_failed() && !self.start(command, Some(timeout)) {
            if began.elapsed() > timeout {
                let why = format!("cannot start `{}`, because its node is down", command.name);
                self.pool.properties.fail_run(why);
            }
            self.pool.wait().await;
        }
        let mut completion = None;
        while !self.pool.running_kinds().is_empty() {
            self.pool.wait().await;
            completion = self.poll_without_faults().pop();
        }
        completion
    }

    /// Marks the start of the `run`, and records the findings so far.
    pub(super) fn begin(&mut self, run: &mut Run, journal: &FindingLog) {
        run.start_without_faults(self.quiet_period.1.saturating_sub(self.quiet_period.0.elapsed()));
        self.pool.properties.origin = Some(journal.recorder.began());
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
        let mut had_active_faults = false;
        let mut statuses = link.status.clone();
        loop {
            // Commands start as soon as their node has restarted.
            tokio::select! {
                () = self.pool.wait() => {}
                Ok(()) = statuses.changed() => {}
            }
            let status = *statuses.borrow_and_update();
            if had_active_faults != status.has_active_faults {
                had_active_faults = status.has_active_faults;
                self.contact.sample(&self.pool.environment);
            }
            self.pool.properties.has_injected = status.has_injected;
            self.pool.results.window.observe(&status, Instant::now());
            for completion in self.poll(status.has_active_faults) {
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
                self.start(&command, time_left).then(|| schedule.on_started(&command)).is_some()
            });
            if !has_started {
                *next_start = now;
                return;
            }
            *next_start += Duration::from_secs_f64(1.0 / self.plan.rate);
        }
    }

    /// Runs the commands that check the recovered system. Nodes may open their ports before they
    /// serve, so commands that find the store unavailable are repeated for up to `timeout`.
    pub(super) async fn conclude(&mut self, journal: &FindingLog, timeout: Duration) {
        self.pool.results.window.close();
        self.pool.stall_allowance.renew();
        let mut finally = of_kind(&self.commands, CommandKind::Finally);
        if self.pool.has_killed && !finally.is_empty() {
            self.has_skipped_finally = true;
            finally.clear();
        }
        let faults = effective_faults(journal);
        let mut checks = of_kind(&self.commands, CommandKind::Eventually);
        checks.shuffle(&mut self.rng);
        let is_embedded = self.pool.environment.embedded.is_some();
        // A check of an embedded database may only read it, which is no contact.
        let may_only_read = is_embedded && !checks.is_empty();
        if checks.is_empty() && self.pool.properties.has_injected {
            checks = self.repeatable_commands();
        }
        let began = Instant::now();
        self.recovered = (!checks.is_empty() && !may_only_read).then_some(began);
        self.pool.properties.has_recovered = true;
        // An embedded database needs no time to start.
        let may_be_starting = !is_embedded && self.pool.properties.has_injected;
        let deadline = began.checked_add(timeout).filter(|_| may_be_starting);
        self.pool.results.recovery_deadline = deadline;
        checks.iter().for_each(|command| self.announce(command));
        loop {
            let mut have_passed = true;
            for command in &checks {
                have_passed &= self.run_after_recovery(command, journal).await;
            }
            let missing = self.contact.missing(&faults, self.recovered);
            let lacks_contact = matches!(missing, Some(MissingContact::AfterRecovery(_)));
            let deadline = self.pool.results.recovery_deadline;
            let has_time = deadline.is_some_and(|deadline| Instant::now() < deadline);
            if !(lacks_contact && have_passed && has_time) {
                break;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        for command in &finally {
            self.announce(command);
            self.run_after_recovery(command, journal).await;
        }
    }

    /// Returns the commands that check the recovered system if there is no `eventually_` command: those
    /// that may run any number of times. Those of a template must have passed in this run.
    fn repeatable_commands(&mut self) -> Vec<TestCommand> {
        if matches!(self.plan.workload.commands(), Some(Commands::Repeated(_))) {
            return self.commands.clone();
        }
        let kinds = [CommandKind::ParallelDriver, CommandKind::SerialDriver, CommandKind::Anytime];
        let mut commands =
            Vec::from_iter(kinds.into_iter().flat_map(|kind| of_kind(&self.commands, kind)));
        commands.retain(|command| {
            let property = self.pool.properties.table.entry(PropertyKind::Command, &command.name);
            property.is_some_and(|property| property.passed > 0)
        });
        commands
    }

    /// Runs `command`, again while it skips tests or ends in a declared outage before the recovery
    /// timeout. Returns whether it has passed.
    async fn run_after_recovery(&mut self, command: &TestCommand, journal: &FindingLog) -> bool {
        loop {
            let completion = self.execute(command).await;
            self.record_findings(journal);
            if !std::mem::take(&mut self.pool.results.is_repeat_due) {
                return completion.is_some_and(|completion| completion.has_passed);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Ends the commands, and records what they have and have not shown.
    pub(super) fn finish(mut self, journal: &FindingLog, directory: &RunDir) -> CommandsOutcome {
        self.pool.close();
        let has_contact = self.has_signs_of_contact();
        let detected_model = self.record_operations(journal);
        if let Some(finding) = self.pool.results.gaps.unexplained_retries() {
            self.pool.properties.add_once(finding);
        }
        self.record_findings(journal);
        let mut notes = self.pool.results.gaps.warnings();
        if let Err(error) = self.pool.properties.table.save(directory) {
            let text = format!("the table of properties was not saved: {error}");
            notes.push(Note::setup("properties", text));
        }
        if let Err(error) = self.pool.executions.save(directory, journal.recorder.began()) {
            let text = format!("the record of the executions was not saved: {error}");
            notes.push(Note::setup("executions", text));
        }
        let faults = effective_faults(journal);
        let mut missing_evidence = Vec::from_iter(self.missing_evidence(&faults));
        if !self.commands.is_empty() {
            // A command that runs inside a faulted service has reached it.
            let hosts = self.commands.iter().filter_map(|command| command.node).collect();
            let is_inside_store = faults.iter().any(|fault| fault.hit_any(&hosts));
            let missing = match self.contact.is_observed() || has_contact || is_inside_store {
                true => self.contact.missing(&faults, self.recovered),
                false => Some(MissingContact::Unseen),
            };
            // The lack of any contact explains the lack of other evidence.
            match missing {
                Some(missing)
                    if missing_evidence.is_empty() || missing == MissingContact::Never =>
                {
                    let finding = missing.finding(&self.pool.environment, &self.pool.names);
                    missing_evidence.insert(0, finding);
                }
                Some(_) => {}
                None => notes.extend(self.unreached_nodes(&faults)),
            }
        }
        if missing_evidence.is_empty()
            && let Some(contact) = &self.pool.environment.contact
            && let Some(why) = contact.why_recovery_is_untested()
        {
            missing_evidence.push(Finding::new(FindingKind::NoReads, why).named("no-recovery"));
        }
        if let Some(finding) = misspelt_checker(&self.commands) {
            missing_evidence.insert(0, finding);
        }
        if self.has_skipped_finally {
            let text = "the `finally_` commands did not run, because a command was killed";
            let checks = [CommandKind::Eventually, CommandKind::Anytime];
            if checks.into_iter().all(|kind| of_kind(&self.commands, kind).is_empty()) {
                let message = format!("{text}; use `eventually_` to check after a kill");
                missing_evidence
                    .push(Finding::new(FindingKind::NoReads, message).named("no-check"));
            } else {
                notes.push(Note::new(NoteKind::SkippedTests, text).about("finally"));
            }
        }
        notes.extend(self.pool.results.gaps.never_run_note());
        if detected_model.is_none() {
            notes.extend(self.limits_of_own_checks(&faults));
        }
        CommandsOutcome { missing_evidence, notes, detected_model }
    }

    /// Returns whether the commands have used the store, as far as that shows without counting packets.
    fn has_signs_of_contact(&self) -> bool {
        // A command inside a service may only prompt that service to evaluate its assertions.
        let is_inside = self.commands.iter().all(|command| command.node.is_some());
        let is_evaluated = |property: &&Property| {
            property.kind != PropertyKind::Command && property.passed + property.failed > 0
        };
        self.pool.has_shown_contact()
            || is_inside && self.pool.properties.table.sorted().iter().any(is_evaluated)
    }

    /// Adds the operations that the commands have written to the history. Returns their model, if the
    /// plan names none.
    fn record_operations(&mut self, journal: &FindingLog) -> Option<String> {
        self.plan.workload.commands()?;
        let has_model = !self.plan.workload.is_self_checked();
        let operations = std::mem::take(&mut self.pool.operations);
        if !has_model && operations.is_empty() {
            return None;
        }
        let why = match operations.finish(unix_time(journal.recorder.began())) {
            Ok(events) if events.is_empty() => {
                let message =
                    "nothing was tested: no command wrote an operation to $RASHOMON_HISTORY";
                self.pool.properties.add_once(Finding::new(FindingKind::NoReads, message));
                return None;
            }
            Ok(events) if has_model => {
                journal.recorder.merge_on_finish(events);
                return None;
            }
            Ok(events) => {
                let history = History::from_events(&events).ok();
                if let Some(model) = history.as_ref().and_then(detect::suggest) {
                    journal.recorder.merge_on_finish(events);
                    return Some(model.to_string());
                }
                "their model cannot be detected; name it with --model".to_owned()
            }
            Err(why) => why,
        };
        let message = format!("the operations were not checked: {why}");
        let finding = Finding::new(FindingKind::Undecided, message).named("unreadable-history");
        self.pool.properties.add_once(finding);
        None
    }

    /// Returns the limits of a VALID verdict that a suite may have although it works as intended.
    fn limits_of_own_checks(&self, faults: &[EffectiveFault]) -> Vec<Note> {
        let gaps = &self.pool.results.gaps;
        let mut notes = Vec::new();
        let is_repeated = matches!(self.plan.workload.commands(), Some(Commands::Repeated(_)));
        if is_repeated && self.plan.workload.is_self_checked() {
            let properties = self.pool.properties.table.sorted();
            if properties.iter().all(|property| property.kind == PropertyKind::Command) {
                notes.extend(gaps.exit_status_note());
            }
            // An embedded database's commands must use earlier data anyway.
            if self.pool.environment.embedded.is_none() {
                notes.extend(gaps.durability_note(faults));
            }
        }
        notes
    }

    /// Returns a note about the faulted nodes that commands with enough contact have not reached.
    fn unreached_nodes(&self, faults: &[EffectiveFault]) -> Option<Note> {
        let names = self.pool.names.names_of(&self.contact.unreached(faults));
        if names.is_empty()
            || !self.contact.is_observed()
            || self.pool.environment.embedded.is_some()
        {
            return None;
        }
        let text =
            format!("no command reached these nodes after their last fault: {}", names.join(", "));
        Some(Note::setup("unreached-nodes", text))
    }

    /// Returns a finding unless a command passed or an assertion was evaluated after a fault.
    fn missing_evidence(&self, faults: &[EffectiveFault]) -> Option<Finding> {
        self.plan.workload.commands()?;
        let first_fault = faults.iter().map(|fault| fault.injected).min();
        let message = match (self.pool.properties.last_evidence, first_fault) {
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

fn effective_faults(journal: &FindingLog) -> Vec<EffectiveFault> {
    EffectiveFault::list(&journal.recorder.faults(), journal.recorder.began())
}

/// What the commands add to the end of a run.
pub(super) struct CommandsOutcome {
    pub(super) missing_evidence: Vec<Finding>,
    pub(super) notes: Vec<Note>,
    /// The model of the operations that the commands recorded, if the plan names none.
    pub(super) detected_model: Option<String>,
}
