//! Runs the nodes' processes, and connects their standard input and output to the network, one
//! message per line.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, create_dir_all};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rashomon_checker::verdict::{Finding, FindingKind};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::SystemError;
use rashomon_nemesis::{CleanupJournal, Identity, Node, Resource};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;

use super::console::Console;
use super::event_queue::{self, EventConsumer};
use super::network::{Message, Router, SendError, is_client};
use super::setup::Setup;
use crate::api::last_line;
use crate::message_limits::{MAX_UNDELIVERED_BYTES, MessageBudget};
use crate::monitor::exit_finding;
use crate::monitor::log::{LogSizeLimit, tail};
use crate::process_group::ProcessGroup;

/// Time that nodes get to exit after their input is closed.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum time for which messages from other nodes are buffered while a node has not responded to
/// `init`. There is a limit because the node may need such a message to finish its initialisation.
const INIT_BUFFER_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of warnings that a test run reports.
const WARNINGS_MAX: usize = 5;

/// Maximum number of characters quoted from a panic message.
const MAX_PANIC_CHARS: usize = 300;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The protocol violations and process exits of Maelstrom nodes. Only the first violation and the
/// first exit of each node are kept.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeIncidents(Arc<Mutex<IncidentLog>>);

#[derive(Debug, Default)]
struct IncidentLog {
    violations: BTreeMap<String, String>,
    exits: BTreeMap<String, String>,
    /// Unreported findings about nodes that exited, or that exceeded the memory limit for
    /// undelivered messages.
    unreported: Vec<Finding>,
    has_flooded: bool,
    /// Warnings about protocol mistakes that do not affect the verdict, each with the first node
    /// that made the mistake.
    warnings: BTreeMap<String, String>,
    /// The nodes whose output ends in the middle of a line.
    unfinished: BTreeSet<String>,
    /// The reason why some messages are missing from the message file, if any are.
    incomplete_record: Option<String>,
}

impl NodeIncidents {
    fn lock(&self) -> MutexGuard<'_, IncidentLog> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a protocol violation.
    pub(super) fn record_violation(&self, node: &str, what: String) {
        self.lock().violations.entry(node.to_owned()).or_insert(what);
    }

    /// Records a warning about a protocol mistake of `node` that does not affect the verdict.
    pub(super) fn warn(&self, node: &str, what: String) {
        let warnings = &mut self.lock().warnings;
        if warnings.len() < WARNINGS_MAX {
            warnings.entry(what).or_insert_with(|| node.to_owned());
        }
    }

    /// Returns the warnings, one line each.
    pub(super) fn warnings(&self) -> Vec<String> {
        let record = self.lock();
        let of_nodes = record.warnings.iter().map(|(what, node)| format!("warning: {node} {what}"));
        let incomplete = record.incomplete_record.iter();
        of_nodes
            .chain(
                incomplete
                    .map(|why| format!("warning: some network messages were not recorded: {why}")),
            )
            .collect()
    }

    /// Records why some messages are missing from the message file.
    pub(super) fn record_missing_messages(&self, why: String) {
        self.lock().incomplete_record = Some(why);
    }

    /// Whether the output of `node` currently ends in the middle of a line.
    pub(super) fn has_unfinished_line(&self, node: &str) -> bool {
        self.lock().unfinished.contains(node)
    }

    fn record_exit(&self, node: &str, status: ExitStatus, log: &Path) {
        let end = tail(log, 0);
        let mut finding = exit_finding(node, status, &end);
        let panic = panic_line(&String::from_utf8_lossy(&end));
        if let Some(panic) = &panic {
            finding.message = format!("{}: {panic}", finding.message);
        }
        let detail =
            panic.or_else(|| last_line(log)).map_or(String::new(), |line| format!(": {line}"));
        let mut record = self.lock();
        record.exits.insert(node.to_owned(), format!("exited with {status}{detail}"));
        record.unreported.push(finding);
    }

    /// Records that a message from `node` exceeded the memory limit for undelivered messages. This
    /// ends the test run.
    fn record_message_overflow(&self, node: &str) {
        let mut record = self.lock();
        if !std::mem::replace(&mut record.has_flooded, true) {
            let message = format!(
                "{node} sends messages faster than their receivers read them: {} MiB are waiting for delivery",
                MAX_UNDELIVERED_BYTES >> 20
            );
            record.unreported.push(Finding::new(FindingKind::RunFailed, message));
        }
    }

    /// Describes the protocol violation or exit of `node`, if there is one.
    pub(super) fn describe_incident(&self, node: &str) -> Option<String> {
        let record = self.lock();
        let what = record.violations.get(node).or(record.exits.get(node))?;
        Some(format!("{node} {what}"))
    }

    /// Waits until `node` violates the protocol or exits.
    pub(super) async fn wait_for_incident(&self, node: &str) {
        while self.describe_incident(node).is_none() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Whether no node has violated the protocol or exited.
    pub(super) fn is_empty(&self) -> bool {
        let record = self.lock();
        record.violations.is_empty() && record.exits.is_empty()
    }

    /// Returns a protocol violation, if there is one.
    pub(super) fn protocol_violation(&self) -> Option<String> {
        self.lock().violations.iter().next().map(|(node, what)| format!("{node} {what}"))
    }

    /// Returns the findings since the last call about nodes that exited or sent too many messages.
    pub(super) fn take_findings(&self) -> Vec<Finding> {
        std::mem::take(&mut self.lock().unreported)
    }
}

/// Returns the message of the last Go or Rust panic, or uncaught Java exception, in `log`. The last
/// line of the log would not do, because these languages print a stack trace after the message.
fn panic_line(log: &str) -> Option<String> {
    let lines: Vec<&str> = log.lines().collect();
    let reason = lines.iter().enumerate().rev().find_map(|(index, line)| {
        if line.starts_with("thread '") && line.contains(" panicked at ") {
            let message = lines.get(index + 1).filter(|_| line.ends_with(':'));
            return Some(format!("{line} {}", message.unwrap_or(&"")));
        }
        let starts = ["panic: ", "fatal error: ", "Exception in thread "];
        starts.iter().any(|start| line.starts_with(start)).then(|| (*line).to_owned())
    })?;
    Some(reason.trim_end().chars().take(MAX_PANIC_CHARS).collect())
}

/// The running nodes. Dropping this kills them.
#[derive(Debug)]
pub(super) struct NodeProcesses {
    names: Vec<String>,
    logs: Vec<PathBuf>,
    log_limit: LogSizeLimit,
    tasks: JoinSet<()>,
    /// The threads that write messages to the message file and the console. They finish after the
    /// nodes have stopped.
    _consumers: Vec<EventConsumer>,
}

impl NodeProcesses {
    /// Starts all nodes. They can receive messages as soon as this returns.
    pub(super) fn start(
        setup: &Setup,
        nodes: u16,
        directory: &RunDir,
        router: &Router,
        incidents: &NodeIncidents,
        console: Option<Console>,
    ) -> Result<Self, SystemError> {
        let journal = CleanupJournal::begin(&directory.leases())?;
        let names: Vec<String> = Node::first(nodes).map(|node| router.name(node)).collect();
        // Open all inboxes first, because a node may message the others as soon as it starts.
        let inboxes: Vec<_> = names.iter().map(|name| router.open_inbox(name)).collect();
        let logs: Vec<PathBuf> =
            names.iter().map(|name| directory.node(name).join("log")).collect();
        let consumers = std::iter::once(event_queue::record(directory, incidents.clone()))
            .chain(console.map(|console| console.start(&names, &logs)))
            .collect::<Result<Vec<_>, _>>()
            .map_err(|source| {
                let what = format!("cannot record messages in {}", directory.messages().display());
                SystemError::Io { what, source }
            })?;
        consumers.iter().for_each(|consumer| router.subscribe(consumer.queue.clone()));
        let (mut tasks, backlog) = (JoinSet::new(), MessageBudget::default());
        for ((name, log), inbox) in names.iter().zip(logs.clone()).zip(inboxes) {
            let mut child = spawn_node(setup, name, &log, &journal)?;
            let group = ProcessGroup::of(&child);
            let identity = Identity::of(child.id().unwrap_or_default());
            let entry = journal.record(Resource::Process { of: name.clone(), identity })?;
            let pipes = child.stdin.take().zip(child.stdout.take());
            let (input, output) = pipes.expect("both are piped");
            let relay = NodeRelay {
                name: name.clone(),
                log,
                router: router.clone(),
                incidents: incidents.clone(),
                backlog: backlog.clone(),
                initialized: Notify::new(),
            };
            tasks.spawn(async move {
                relay.relay_until_exit(child, input, output, inbox).await;
                drop((group, entry));
            });
        }
        Ok(NodeProcesses {
            names,
            logs,
            log_limit: LogSizeLimit::default(),
            tasks,
            _consumers: consumers,
        })
    }

    /// Returns a finding for each log that is too large.
    pub(super) fn oversized_logs(&self) -> impl Iterator<Item = Finding> {
        self.names.iter().zip(&self.logs).filter_map(|(name, log)| self.log_limit.check(name, log))
    }

    /// Closes the input of all nodes, and kills those that do not exit in time.
    pub(super) async fn stop(mut self, router: &Router) {
        self.names.iter().for_each(|name| router.close_inbox(name));
        let exited = async { while self.tasks.join_next().await.is_some() {} };
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, exited).await.is_err() {
            self.tasks.shutdown().await;
        }
    }
}

fn spawn_node(
    setup: &Setup,
    name: &str,
    log: &PathBuf,
    journal: &CleanupJournal,
) -> Result<Child, SystemError> {
    let failed = |what: String| move |source| SystemError::Io { what, source };
    let log_dir = log.parent().unwrap_or(log);
    create_dir_all(log_dir).map_err(failed(format!("cannot create {}", log_dir.display())))?;
    let errors = File::create(log).map_err(failed(format!("cannot write {}", log.display())))?;
    let mut command = Command::new(&setup.bin);
    command.args(setup.arguments()).envs(journal.mark());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors).kill_on_drop(true);
    // A separate process group shields the node from Ctrl-C, because the node still has to serve
    // the final reads after an interrupt.
    #[cfg(unix)]
    command.process_group(0);
    let what = format!("cannot start {name}: {} must be an executable", setup.bin);
    command.spawn().map_err(failed(what))
}

/// The connection between one node's process and the network.
struct NodeRelay {
    name: String,
    log: PathBuf,
    router: Router,
    incidents: NodeIncidents,
    backlog: MessageBudget,
    /// Notified when the node first sends a message to a client or another node, which shows that
    /// it has processed `init`.
    initialized: Notify,
}

impl NodeRelay {
    /// Relays messages to and from a node until it exits.
    async fn relay_until_exit(
        &self,
        mut child: Child,
        input: ChildStdin,
        output: ChildStdout,
        inbox: mpsc::UnboundedReceiver<Message>,
    ) {
        let mut reading = std::pin::pin!(self.read_output(output));
        // A closed inbox means that the node is being stopped.
        let read_result = tokio::select! {
            () = self.write_input(input, inbox) => None,
            read_result = &mut reading => Some(read_result),
        };
        let (is_stopping, read_result) = match read_result {
            Some(read_result) => (false, read_result),
            None => (true, reading.await),
        };
        if let Err(error) = read_result {
            let what = format!("wrote unreadable data to its standard output: {error}");
            return self.incidents.record_violation(&self.name, what);
        }
        if let (Ok(status), false) = (child.wait().await, is_stopping) {
            self.incidents.record_exit(&self.name, status, &self.log);
        }
    }

    /// Forwards each line of the node's standard output to the network, until the output ends.
    async fn read_output(&self, output: ChildStdout) -> std::io::Result<()> {
        let mut output = crate::message_limits::lines(output).into_inner();
        while !output.fill_buf().await?.is_empty() {
            let mut line = String::new();
            self.incidents.lock().unfinished.insert(self.name.clone());
            output.read_line(&mut line).await?;
            self.incidents.lock().unfinished.remove(&self.name);
            if let Err(what) = self.send_line(line.trim_end()) {
                self.incidents.record_violation(&self.name, what);
            }
        }
        Ok(())
    }

    /// Validates and sends one line of a node's output.
    fn send_line(&self, line: &str) -> Result<(), String> {
        if line.trim().is_empty() {
            return Ok(());
        }
        let excerpt: String = line.chars().take(100).collect();
        let mut message = Message::from_line(line).map_err(|error| {
            format!(
                "wrote {excerpt:?} to its standard output, which is not a message ({error}); a message is a \
                 line of JSON with src, dest and body, and all other output belongs on standard error"
            )
        })?;
        if !self.router.is_valid_sender(&message.src) {
            return Err(format!(
                "sent a message with the unknown src {:?}: {excerpt}",
                message.src
            ));
        }
        let is_for_node = self.router.is_node(&message.dest);
        if !is_for_node {
            let body = message.body().map_err(|error| {
                format!("sent {} a body that cannot be read ({error}): {excerpt}", message.dest)
            })?;
            if is_client(&message.dest) && body["in_reply_to"].as_u64().is_none() {
                let what = "sent a client a message without a number in in_reply_to, which is ignored; \
                            set it to the msg_id of the request";
                self.incidents.warn(&self.name, what.to_owned());
            }
        }
        if is_for_node || is_client(&message.dest) {
            self.initialized.notify_one();
        }
        message.reservation = self.backlog.reserve(line.len());
        if message.reservation.is_none() {
            self.incidents.record_message_overflow(&self.name);
            return Ok(());
        }
        let dest = message.dest.clone();
        match self.router.send(&self.name, message) {
            Err(SendError::Unknown) => {
                Err(format!("sent a message to the unknown dest {dest:?}: {excerpt}"))
            }
            // As on a real network, the sender is not notified that the receiver has exited.
            Ok(()) | Err(SendError::Gone) => Ok(()),
        }
    }

    /// Writes messages to the node's standard input until its inbox is closed. Messages from other
    /// nodes are buffered until the node is initialised. Messages from services are delivered at
    /// once, because nodes use services while they handle `init`.
    async fn write_input(
        &self,
        mut input: ChildStdin,
        mut inbox: mpsc::UnboundedReceiver<Message>,
    ) {
        let mut held = Vec::new();
        let mut release =
            std::pin::pin!(tokio::time::timeout(INIT_BUFFER_TIMEOUT, self.initialized.notified()));
        loop {
            let message = tokio::select! {
                biased;
                _ = &mut release => break,
                message = inbox.recv() => message,
            };
            match message {
                Some(message) if self.router.is_node(&message.src) => held.push(message),
                Some(message) => write_line(&mut input, &message).await,
                None => return,
            }
        }
        for message in held {
            write_line(&mut input, &message).await;
        }
        while let Some(message) = inbox.recv().await {
            write_line(&mut input, &message).await;
        }
    }
}

async fn write_line(input: &mut ChildStdin, message: &Message) {
    if input.write_all(message.envelope().to_line().as_bytes()).await.is_err() {
        // The node has closed its standard input, so stop writing. The relay ends when the node's
        // standard output closes.
        std::future::pending::<()>().await;
    }
}
