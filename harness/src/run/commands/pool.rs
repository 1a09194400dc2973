//! Starts the user's commands, watches them, and turns their exits into properties and findings.
//! It also collects the assertions of the nodes, which built-in workloads need too.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Write;
use std::process::ExitStatus;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::processes::connection_watch::ConnectionWatch;
use rashomon_nemesis::internal::inject::processes::guest::{Guest, GuestCommand};
use rashomon_nemesis::internal::os::exchange::tail::ChangeNotifier;
use rashomon_nemesis::internal::os::exchange::{Exchange, Outbox, QuietRequest};
use rashomon_nemesis::internal::os::journal::MARK;

use super::outage_window::OutageWindow;
use super::property_log::{PropertyLog, quote};
use super::results::{CommandResults, ExitedCommand, obstacle, read_tests};
use crate::coordinator::machine::WATCH_INTERVAL;
use crate::directory::run_dir::RunDir;
use crate::events::node_names::NodeNames;
use crate::plan::Plan;
use crate::run::driver::SharedCluster;
use crate::run::live::Tally;
use crate::run::stalls::{StallAllowance, Stalls};
use crate::run_files::redaction::{redact, redact_log};
use crate::system::System;
use crate::system::command_environment::{CommandEnvironment, Excuse};
use crate::workload::commands::assertion_stream::{AssertionStream, Writer};
use crate::workload::commands::executions::{EndedExecution, ExecutionLog, ExecutionOutcome};
use crate::workload::commands::operations::{CommandOperations, unix_time};
use crate::workload::commands::outages::Outages;
use crate::workload::commands::output::Output;
use crate::workload::commands::template::{CommandKind, TestCommand};
use crate::workload::commands::test_results::TestReport;
use crate::workload::commands::test_results::junit::JunitFiles;
use crate::workload::commands::test_results::runner_variables::RunnerSettings;
use crate::workload::commands::{Commands, LOG_FILE};

/// Interval at which running commands are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Maximum number of bytes of a command's output that one poll reads.
const MAX_READ_BYTES: u64 = 2 << 20;
/// Size of the commands' log in bytes, beyond which it gets only the failed commands.
const MAX_LOG_BYTES: u64 = 64 << 20;
/// The name by which a crash point refers to the command of `-- COMMAND`.
const REPEATED_COMMAND_NAME: &str = "command";

/// One execution of a command.
struct Execution {
    command: TestCommand,
    /// The number of the execution in the run, from 1.
    number: u64,
    guest: Guest,
    outbox: Outbox,
    assertions: AssertionStream,
    output: Output,
    junit: JunitFiles,
    history_bytes: u64,
    /// Whether the history was last seen to end in an invocation.
    is_in_operation: bool,
    started: Instant,
    /// The time that the command may still take while no fault is active, if it is limited.
    time_left: Option<Duration>,
    /// The reason for which the harness has killed the command.
    killed: Option<&'static str>,
}

/// An execution that has ended.
#[derive(Debug)]
pub(crate) struct Completion {
    pub(super) kind: CommandKind,
    pub(crate) started: Instant,
    pub(crate) has_passed: bool,
    /// Whether the execution has checked anything: it passed, failed or evaluated an assertion.
    pub(super) is_evidence: bool,
}

pub(crate) struct CommandPool<'a> {
    plan: &'a Plan,
    directory: &'a RunDir,
    cluster: SharedCluster,
    pub(super) names: NodeNames,
    tally: Arc<Tally>,
    pub(super) environment: CommandEnvironment,
    /// The exchange of the commands on the clients' side, once one has started.
    exchange: Option<Exchange>,
    notifier: ChangeNotifier,
    /// The assertions of each node's latest process.
    node_assertions: BTreeMap<Node, (Outbox, AssertionStream)>,
    running: Vec<Execution>,
    started_count: u64,
    last_poll: Instant,
    pub(super) stall_allowance: StallAllowance,
    log: Option<(File, u64)>,
    runner_settings: RunnerSettings,
    pub(super) results: CommandResults,
    pub(super) properties: PropertyLog,
    pub(super) operations: CommandOperations,
    pub(super) executions: ExecutionLog,
    /// Whether a fault or the harness has ended a command.
    pub(super) has_killed: bool,
    /// Whether the user has stated that the commands use the store.
    pub(in crate::run) is_contact_assumed: bool,
    /// Whether a command has recorded an operation or evaluated an assertion.
    has_reported_results: bool,
    connections: ConnectionWatch,
}

impl<'a> CommandPool<'a> {
    pub(in crate::run) fn new(
        (plan, directory): (&'a Plan, &'a RunDir),
        cluster: SharedCluster,
        names: NodeNames,
        tally: Arc<Tally>,
        stalls: &Stalls,
    ) -> Self {
        let commands = plan.workload.commands();
        let mut pool = CommandPool {
            plan,
            directory,
            cluster,
            names,
            tally,
            environment: CommandEnvironment::default(),
            exchange: None,
            notifier: ChangeNotifier::open(),
            node_assertions: BTreeMap::new(),
            running: Vec::new(),
            started_count: 0,
            last_poll: Instant::now(),
            stall_allowance: StallAllowance::new(stalls, Instant::now()),
            log: None,
            runner_settings: commands.map(RunnerSettings::of).unwrap_or_default(),
            results: CommandResults::new(!matches!(commands, Some(Commands::Repeated(_)))),
            properties: PropertyLog::default(),
            operations: CommandOperations::default(),
            executions: ExecutionLog::new(),
            has_killed: false,
            is_contact_assumed: false,
            has_reported_results: false,
            connections: ConnectionWatch::default(),
        };
        pool.refresh_environment();
        pool
    }

    /// Applies the outages that the plan and the `system` declare.
    pub(crate) fn declare_outages(&mut self, system: &dyn System) -> Result<(), String> {
        let declarations =
            [self.plan.workload.outages(), &system.properties().declared_outages].concat();
        if !declarations.is_empty() && self.plan.workload.commands().is_some() {
            self.results.outages = Outages::parse(&declarations)?;
            self.results.window =
                OutageWindow::new(system.properties().election_time, &self.environment.addresses);
        }
        Ok(())
    }

    /// Asks the cluster for its current nodes, unless a fault is being applied to it.
    fn refresh_environment(&mut self) {
        if let Ok(cluster) = self.cluster.try_read() {
            self.environment = cluster.command_environment();
        }
    }

    /// Returns the time that a command may take while no fault is active.
    pub(super) fn timeout(&self) -> Duration {
        Duration::from_millis(self.plan.operation_timeout_ms)
    }

    /// Returns whether a command is known to have used the store, where packets are not counted.
    pub(super) fn has_shown_contact(&self) -> bool {
        self.is_contact_assumed || self.has_reported_results || self.connections.has_connected()
    }

    pub(super) fn running_kinds(&self) -> Vec<CommandKind> {
        self.running.iter().map(|it| it.command.kind).collect()
    }

    /// Starts `command`, and returns whether it has started. It does not while its node is down.
    pub(super) fn start(&mut self, command: &TestCommand, time_left: Option<Duration>) -> bool {
        match self.try_start(command, time_left) {
            Ok(execution) => execution.map(|it| self.running.push(it)).is_some(),
            Err(error) => {
                let hint = match error.raw_os_error() {
                    // ENOENT and ENOEXEC
                    Some(2 | 8) => "; check the interpreter in its `#!` line",
                    _ => "",
                };
                self.properties.fail_run(format!("cannot start `{}`: {error}{hint}", command.name));
                false
            }
        }
    }

    fn try_start(
        &mut self,
        command: &TestCommand,
        time_left: Option<Duration>,
    ) -> std::io::Result<Option<Execution>> {
        let shared_cluster = self.cluster.clone();
        let node = command.node.or(self.environment.embedded.as_ref().map(|it| it.0));
        let inside = match node.map(|node| (node, shared_cluster.try_read())) {
            Some((_, Err(_))) => return Ok(None),
            Some((node, Ok(cluster))) => Some((node, cluster)),
            None => None,
        };
        let exchange = match node.and_then(|node| self.environment.exchanges.get(&node)) {
            Some(exchange) => exchange.clone(),
            None => self.client_exchange()?,
        };
        let (outbox, number, started) =
            (exchange.open_outbox()?, self.started_count + 1, Instant::now());
        let assertions = AssertionStream::new(&outbox, &self.notifier);
        let mut guest = self.guest_command(command, (&exchange, &outbox), node.is_some());
        guest.variables.push(("RASHOMON_COMMAND_NUMBER".into(), number.to_string().into()));
        let junit = JunitFiles::new(&outbox);
        guest.variables.push(("RASHOMON_JUNIT".into(), junit.own_path().into()));
        // A service's container has settings of its own, which these variables would replace.
        if node.is_none() || self.environment.embedded.is_some() {
            let variables = self.runner_settings.variables(junit.requested_path()).into_iter();
            guest.variables.extend(variables.map(|(name, value)| (name.into(), value.into())));
        }
        let guest = match inside {
            Some((node, cluster)) => cluster.start_command(node, &guest)?,
            None if self.environment.contact.is_some() || self.has_shown_contact() => {
                Some(Guest::start(&guest)?)
            }
            None => Some(self.connections.start(&guest, &self.environment.addresses)?),
        };
        let Some(guest) = guest else {
            outbox.remove();
            return Ok(None);
        };
        self.started_count = number;
        let mut command = command.clone();
        command.node = node;
        Ok(Some(Execution {
            command,
            number,
            guest,
            outbox,
            assertions,
            output: Output::default(),
            junit,
            history_bytes: 0,
            is_in_operation: false,
            started,
            time_left,
            killed: None,
        }))
    }

    fn client_exchange(&mut self) -> std::io::Result<Exchange> {
        if let Some(exchange) = &self.exchange {
            return Ok(exchange.clone());
        }
        // What commands write may hold secrets, so it stays out of the run's directory.
        let parent =
            self.environment.temporary_directory.clone().unwrap_or_else(std::env::temp_dir);
        fs::create_dir_all(&parent)?;
        let root = tempfile::Builder::new().prefix("rashomon-commands-").tempdir_in(parent)?;
        let exchange = Exchange::create(&root.keep(), false)?;
        Ok(self.exchange.insert(exchange).clone())
    }

    fn guest_command(
        &self,
        command: &TestCommand,
        (exchange, outbox): (&Exchange, &Outbox),
        is_in_node: bool,
    ) -> GuestCommand {
        let CommandEnvironment { addresses, wrapper, variables, embedded, .. } = &self.environment;
        let data = embedded.as_ref().map(|it| it.1.clone());
        let is_repeated = matches!(self.plan.workload.commands(), Some(Commands::Repeated(_)));
        let mut paths = exchange.variables(outbox);
        paths.push(("RASHOMON_HISTORY", outbox.history()));
        paths.extend(data.clone().map(|data| ("RASHOMON_DATA", data)));
        // The mark lets `rashomon heal` find the command after a SIGKILL of the harness.
        let journal = std::path::absolute(self.directory.leases()).ok().filter(|_| !is_in_node);
        paths.extend(journal.map(|it| (MARK, it)));
        let texts = [
            ("RASHOMON_NODES", addresses.join(",")),
            ("RASHOMON_SEED", self.plan.seed.to_string()),
        ];
        let variables = (variables.iter().map(|(name, value)| (name.into(), value.into())))
            .chain(paths.into_iter().map(|(name, path)| (name.into(), path.into())))
            .chain(texts.into_iter().map(|(name, text)| (name.into(), text.into())));
        let words = (wrapper.iter().filter(|_| !is_in_node).cloned())
            .chain([command.program.clone().into()])
            .chain(command.args.iter().map(OsString::from));
        let mut args = Vec::from_iter(words);
        GuestCommand {
            name: if is_repeated { REPEATED_COMMAND_NAME.to_owned() } else { command.name.clone() },
            program: args.remove(0).into(),
            args,
            variables: variables.collect(),
            directory: data.or((!is_in_node).then(|| exchange.scratch())).filter(|_| !is_repeated),
        }
    }

    /// Waits until it is time to [poll](Self::poll) again.
    pub(super) async fn wait(&self) {
        let has_commands = self.plan.workload.commands().is_some();
        let interval = if has_commands { POLL_INTERVAL } else { WATCH_INTERVAL };
        tokio::select! {
            () = tokio::time::sleep(interval) => {}
            () = self.notifier.changed() => tokio::task::yield_now().await,
        }
    }

    /// Reads what the nodes and commands have written, and returns the commands that have ended.
    pub(super) fn poll(&mut self, has_active_faults: bool) -> Vec<Completion> {
        let elapsed = std::mem::replace(&mut self.last_poll, Instant::now()).elapsed();
        let stall = self.stall_allowance.take(self.last_poll);
        self.results.on_stall(stall, self.stall_allowance.latest);
        self.refresh_environment();
        self.read_node_assertions(Writer::Running);
        let mut completions = Vec::new();
        for mut execution in std::mem::take(&mut self.running) {
            if let Some(status) = execution.guest.exited() {
                completions.push(self.complete(execution, Some(status)));
                continue;
            }
            self.read_output(&mut execution, Writer::Running);
            execution.junit.poll();
            let counted = elapsed.min(execution.started.elapsed());
            if let Some(left) = execution.time_left.as_mut().filter(|_| !has_active_faults) {
                *left = (*left + stall).saturating_sub(counted);
            }
            self.enforce_limits(&mut execution);
            self.running.push(execution);
        }
        completions
    }

    pub(super) fn take_quiet_requests(&self) -> Vec<QuietRequest> {
        let exchanges = self.environment.exchanges.values().chain(&self.exchange);
        exchanges.flat_map(Exchange::take_quiet_requests).collect()
    }

    fn read_node_assertions(&mut self, writer: Writer) {
        for (node, exchange) in &self.environment.exchanges {
            let name = self.names.name_of(*node);
            for outbox in exchange.take_node_outboxes() {
                let stream = AssertionStream::new(&outbox, &self.notifier);
                if let Some((old, mut stream)) =
                    self.node_assertions.insert(*node, (outbox, stream))
                {
                    self.properties.add_messages(stream.read(Writer::Killed), &name, None);
                    old.remove();
                }
            }
            if let Some((_, stream)) = self.node_assertions.get_mut(node) {
                self.properties.add_messages(stream.read(writer), &name, None);
            }
        }
    }

    fn read_output(&mut self, execution: &mut Execution, writer: Writer) {
        let messages = execution.assertions.read(writer);
        execution.output.add(&execution.guest.read_output(MAX_READ_BYTES));
        let output = Some((execution.number, &execution.output));
        self.properties.add_messages(messages, &self.describe(&execution.command), output);
        let size = fs::symlink_metadata(execution.outbox.history()).map_or(0, |it| it.len());
        if std::mem::replace(&mut execution.history_bytes, size) != size {
            let Execution { command, outbox, is_in_operation, .. } = execution;
            self.operations.on_growth(&command.name, outbox, size, is_in_operation);
        }
    }

    /// Returns the command's name, with its node if it has its own.
    fn describe(&self, command: &TestCommand) -> String {
        match command.node.filter(|_| self.environment.embedded.is_none()) {
            Some(node) => format!("`{}` in {}", command.name, self.names.name_of(node)),
            None => format!("`{}`", command.name),
        }
    }

    /// Kills a command that has exceeded a limit. Its result is then unknown.
    fn enforce_limits(&mut self, execution: &mut Execution) {
        let (name, why) = if execution.killed.is_some() {
            return;
        } else if execution.output.is_flooded() {
            ("command-output", "printed over 32 MiB; make it print less".to_owned())
        } else if execution.assertions.is_flooded() {
            ("command-output", "exceeded a limit on assertions".to_owned())
        } else if execution.time_left.is_some_and(|it| it.is_zero()) {
            let limit = self.timeout().as_secs_f64();
            let remedy = "if it needs longer, raise --operation-timeout";
            ("command-timeout", format!("ran for {limit} s while no fault was active; {remedy}"))
        } else {
            return;
        };
        let message = format!("{} was killed, because it {why}", self.describe(&execution.command));
        let finding = Finding::new(FindingKind::Undecided, message).named(name);
        self.properties.add_once(finding.with_details(quote(&execution.output.last_lines())));
        execution.killed = Some("it exceeded a limit");
        execution.guest.kill();
    }

    /// Limits the time of the running commands that have no limit.
    pub(super) fn limit_time(&mut self) {
        let timeout = self.timeout();
        self.running.iter_mut().for_each(|it| _ = it.time_left.get_or_insert(timeout));
    }

    /// Kills the running commands. They have not failed.
    pub(super) fn kill_all(&mut self) {
        for execution in self.running.iter_mut().filter(|it| it.guest.exited().is_none()) {
            execution.killed.get_or_insert("the workload ended");
            execution.guest.kill();
        }
    }

    /// Records the end of `execution`. It has no `status` if the run ends before the process does.
    fn complete(&mut self, mut execution: Execution, status: Option<ExitStatus>) -> Completion {
        let by_fault = execution.guest.is_interrupted().then_some("a fault hit its node");
        let killed = execution.killed.or(by_fault);
        self.read_output(&mut execution, killed.map_or(Writer::Exited, |_| Writer::Killed));
        let Execution { command, number, outbox, output, junit, started, .. } = execution;
        let excuse = command.node.and_then(|node| self.environment.excuse(node, started));
        let (source, is_success) = (self.describe(&command), status.is_some_and(|it| it.success()));
        let exit =
            status.map_or("no exit status".to_owned(), |it| it.to_string().replace(": ", " "));
        let killed = killed.filter(|_| !is_success);
        let code = status.and_then(|status| status.code());
        let exited = ExitedCommand {
            name: &command.name,
            source: &source,
            number,
            started,
            exit: &exit,
            code,
            output: &output,
        };
        let mut report = match killed {
            None => read_tests(&mut self.properties, &exited, junit),
            Some(_) => None,
        };
        let has_failed_test = report.as_ref().is_some_and(|report| !report.failures.is_empty());
        let earlier_findings = self.properties.findings.len();
        let (outcome, result) = match (killed, excuse) {
            (Some(why), _) => {
                self.properties.on_command_interrupted(&command.name);
                (ExecutionOutcome::Killed, format!("was killed, because {why}"))
            }
            _ if is_success && !has_failed_test => {
                match self.results.on_success(&mut self.properties, &exited, report.as_ref()) {
                    ExecutionOutcome::Passed => (ExecutionOutcome::Passed, "passed".to_owned()),
                    outcome => (outcome, "skipped every test".to_owned()),
                }
            }
            (None, Some(Excuse::Fault(when))) => {
                let result = format!("ended with {exit}{when}");
                let sentence = format!("{source} {result}");
                self.properties.on_command_excused(&command.name, &sentence, (number, &output));
                let failures = report.iter_mut().flat_map(|report| &mut report.failures);
                failures.for_each(|failure| failure.is_outage = true);
                (ExecutionOutcome::Unavailable, result)
            }
            (None, excuse) => {
                let denial = || self.environment.denials.as_ref()?(&output.text());
                let obstacle = obstacle(excuse, &exited).or_else(denial);
                match self.results.on_failure(
                    &mut self.properties,
                    &exited,
                    report.as_mut(),
                    obstacle,
                ) {
                    ExecutionOutcome::Failed => {
                        (ExecutionOutcome::Failed, format!("failed with {exit}"))
                    }
                    outcome => (outcome, format!("ended with {exit} in a declared outage")),
                }
            }
        };
        let tests = report.as_ref().map(TestReport::results);
        if let (Some(tests), Some(report)) = (&tests, &report) {
            self.properties.count_tests(&command.name, tests, report.retry_count);
            self.results.check_tolerated(&mut self.properties, &exited, report);
        }
        self.executions.add(&EndedExecution {
            number,
            command: &command.name,
            node: command.node.map(|node| self.names.name_of(node)),
            started,
            outcome,
            tests: tests.as_ref(),
            output: &output,
            findings: &self.properties.findings[earlier_findings..],
        });
        let has_passed = outcome == ExecutionOutcome::Passed;
        let counter = match outcome {
            ExecutionOutcome::Passed => &self.tally.ok,
            ExecutionOutcome::Failed => &self.tally.fail,
            _ => &self.tally.info,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        self.has_reported_results |=
            execution.history_bytes > 0 || self.properties.has_evaluated_assertion(number);
        let is_evidence = matches!(outcome, ExecutionOutcome::Passed | ExecutionOutcome::Failed)
            || self.properties.has_evaluated_assertion(number);
        self.properties.on_execution_ended(number, &output);
        let is_killed = killed.is_some();
        self.has_killed |= is_killed;
        let lifetime = unix_time(started)..unix_time(Instant::now());
        self.operations.add(&command.name, &outbox, lifetime, is_killed);
        outbox.remove();
        let (at, took) = (self.properties.describe_time(started), started.elapsed().as_secs_f64());
        let heading = format!("--- #{number} {source} started {at}, ran {took:.2} s, and {result}");
        self.write_log(&heading, &output, outcome == ExecutionOutcome::Failed);
        Completion { kind: command.kind, started, has_passed, is_evidence }
    }

    fn write_log(&mut self, heading: &str, output: &Output, has_failed: bool) {
        if self.log.is_none() {
            self.log = File::create(self.directory.path().join(LOG_FILE)).ok().map(|it| (it, 0));
        }
        let limit = if has_failed { 2 * MAX_LOG_BYTES } else { MAX_LOG_BYTES };
        let Some((file, size)) = self.log.as_mut().filter(|it| it.1 <= limit) else { return };
        let entry = format!("{}\n{}", redact(heading), redact_log(&output.text()));
        let mut text = entry.trim_end().to_owned() + "\n";
        if *size + text.len() as u64 > limit {
            text += "--- the log has reached a limit, so later commands may be missing\n";
        }
        *size += text.len() as u64;
        // If the run's directory cannot be written, the history reports that.
        let _ = file.write_all(text.as_bytes());
    }

    /// Ends all commands, and reads what they and the nodes have written last.
    pub(super) fn close(&mut self) {
        self.kill_all();
        for execution in std::mem::take(&mut self.running) {
            let status = execution.guest.exited();
            self.complete(execution, status);
        }
        self.read_node_assertions(Writer::Killed);
        self.results.finish(&mut self.properties);
    }
}

impl Drop for CommandPool<'_> {
    fn drop(&mut self) {
        self.running.clear();
        if let Some(exchange) = &self.exchange {
            exchange.kill_remaining_processes();
            // What a command has made undeletable stays.
            let _ = fs::remove_dir_all(exchange.path());
        }
    }
}
