//! Runs the nodes' processes, and connects their standard input and output to the network, one
//! message per line.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, create_dir_all};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rashomon_checker::internal::program::standard_error::StandardError;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::notes::note::Note;
use rashomon_harness::internal::run_files::redaction::masked::Masked;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::SystemError;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::os::journal::identity::Identity;
use rashomon_nemesis::internal::os::journal::{CleanupJournal, Resource};
use rashomon_nemesis::internal::os::process_group::ProcessGroup;
use rustix::process::Signal;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinSet;

use super::console::Console;
use crate::client::api::last_line;
use crate::cluster::monitor::evidence::{exit_finding, fatal_report};
use crate::cluster::monitor::log::{LogSizeLimit, read_end};
use crate::maelstrom::network::event_queue::{self, EventConsumer};
use crate::maelstrom::network::{Message, Router, SendError, is_client};
use crate::maelstrom::setup::Setup;
use crate::programs::message_limits::{MAX_MESSAGE_BYTES, MAX_UNDELIVERED_BYTES, MessageBudget};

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
pub(crate) struct NodeIncidents(Arc<Mutex<IncidentLog>>);

#[derive(Debug, Default)]
struct IncidentLog {
    violations: BTreeMap<String, String>,
    exits: BTreeMap<String, String>,
    /// Unreported findings about nodes that exited, or that exceeded a limit.
    unreported: Vec<Finding>,
    /// The first node that exceeded one of Rashomon's limits, and a description.
    exceeded_limit: Option<(String, String)>,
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
        self.0.lock()
    }

    /// Records a protocol violation.
    pub(crate) fn record_violation(&self, node: &str, what: String) {
        self.lock().violations.entry(node.to_owned()).or_insert(what);
    }

    /// Records a warning about a protocol mistake of `node` that does not affect the verdict.
    pub(crate) fn warn(&self, node: &str, what: String) {
        let warnings = &mut self.lock().warnings;
        if warnings.len() < WARNINGS_MAX {
            warnings.entry(what).or_insert_with(|| node.to_owned());
        }
    }

    /// Returns the warnings, one line each.
    pub(crate) fn warnings(&self) -> Vec<Note> {
        let record = self.lock();
        let mut notes = Vec::new();
        for (what, node) in &record.warnings {
            notes.push(Note::setup(what, format!("{node} {what}")));
        }
        if let Some(why) = &record.incomplete_record {
            let text = format!("some network messages were not recorded: {why}");
            notes.push(Note::setup("messages", text));
        }
        notes
    }

    /// Records why some messages are missing from the message file.
    pub(crate) fn record_missing_messages(&self, why: String) {
        self.lock().incomplete_record = Some(why);
    }

    /// Whether the output of `node` currently ends in the middle of a line.
    pub(crate) fn has_unfinished_line(&self, node: &str) -> bool {
        self.lock().unfinished.contains(node)
    }

    fn record_exit(&self, node: &str, status: ExitStatus, log: &Path) {
        let end = read_end(log, 0);
        let finding = exit_finding(node, status, "", &end);
        let panic = fatal_report(&end).map(|it| it.line.chars().take(MAX_PANIC_CHARS).collect());
        let detail =
            panic.or_else(|| last_line(log)).map_or(String::new(), |line| format!(": {line}"));
        let mut record = self.lock();
        record.exits.insert(node.to_owned(), format!("exited with {status}{detail}"));
        record.unreported.push(finding);
    }

    /// Records that a message from `node` exceeded one of Rashomon's limits. This ends the test run,
    /// but is not the node's violation.
    fn record_limit(&self, node: &str, what: String) {
        let mut record = self.lock();
        if record.exceeded_limit.is_none() {
            record.unreported.push(Finding::new(FindingKind::RunFailed, format!("{node} {what}")));
            record.exceeded_limit = Some((node.to_owned(), what));
        }
    }

    /// Whether a message was dropped because it exceeded one of Rashomon's limits.
    pub(crate) fn has_exceeded_limit(&self) -> bool {
        self.lock().exceeded_limit.is_some()
    }

    /// Describes the protocol violation, exit or exceeded limit of `node`, if there is one.
    pub(crate) fn describe_incident(&self, node: &str) -> Option<String> {
        let record = self.lock();
        let limit = record.exceeded_limit.as_ref().filter(|it| it.0 == node).map(|it| &it.1);
        let what = record.violations.get(node).or(record.exits.get(node)).or(limit)?;
        Some(format!("{node} {what}"))
    }

    /// Waits until `node` violates the protocol or exits.
    pub(crate) async fn wait_for_incident(&self, node: &str) {
        while self.describe_incident(node).is_none() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Whether no node has violated the protocol or exited.
    pub(crate) fn is_empty(&self) -> bool {
        let record = self.lock();
        record.violations.is_empty() && record.exits.is_empty()
    }

    /// Returns a protocol violation, if there is one.
    pub(crate) fn protocol_violation(&self) -> Option<String> {
        self.lock().violations.iter().next().map(|(node, what)| format!("{node} {what}"))
    }

    /// Returns the findings since the last call about nodes that exited or exceeded a limit.
    pub(crate) fn take_findings(&self) -> Vec<Finding> {
        std::mem::take(&mut self.lock().unreported)
    }
}

/// The running nodes. Dropping this kills them.
#[derive(Debug)]
pub(crate) struct NodeProcesses {
    setup: Setup,
    router: Router,
    incidents: NodeIncidents,
    backlog: MessageBudget,
    names: Vec<String>,
    logs: Vec<PathBuf>,
    log_limit: LogSizeLimit,
    /// The latest process of each node.
    handles: BTreeMap<Node, NodeHandle>,
    tasks: JoinSet<()>,
    journal: CleanupJournal,
    /// The threads that write messages to the message file and the console. They finish after the
    /// nodes have stopped.
    _consumers: Vec<EventConsumer>,
}

/// A signal for a node, and the channel on which its delivery is confirmed.
type SignalRequest = (Signal, oneshot::Sender<()>);

/// Controls the task that runs a node's process.
#[derive(Debug)]
struct NodeHandle {
    signals: mpsc::Sender<SignalRequest>,
    initialized: Arc<Notify>,
}

impl NodeProcesses {
    /// Starts all nodes. They can receive messages as soon as this returns.
    pub(crate) fn start(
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
        let mut processes = NodeProcesses {
            setup: setup.clone(),
            router: router.clone(),
            incidents: incidents.clone(),
            backlog: MessageBudget::default(),
            names,
            logs,
            log_limit: LogSizeLimit::default(),
            handles: BTreeMap::new(),
            tasks: JoinSet::new(),
            journal,
            _consumers: consumers,
        };
        Node::first(nodes)
            .zip(inboxes)
            .try_for_each(|(node, inbox)| processes.spawn(node, inbox))?;
        Ok(processes)
    }

    /// Starts a node that was killed, with an empty inbox. Messages from other nodes are held until
    /// [`NodeProcesses::release_held_messages`], or until the node sends one of them a message.
    pub(crate) fn restart(&mut self, node: Node) -> Result<(), SystemError> {
        while self.tasks.try_join_next().is_some() {}
        self.spawn(node, self.router.open_inbox(&self.router.name(node)))
    }

    fn spawn(
        &mut self,
        node: Node,
        inbox: mpsc::UnboundedReceiver<Message>,
    ) -> Result<(), SystemError> {
        let index = usize::from(node.0 - 1);
        let (name, log) = (self.names[index].clone(), self.logs[index].clone());
        let (child, group, errors) = spawn_node(&self.setup, &name, &log, &self.journal)?;
        let identity = Identity::of(child.id().unwrap_or_default());
        let entry = self.journal.record(Resource::Process { of: name.clone(), identity })?;
        let ((signals, requests), initialized) = (mpsc::channel(1), Arc::new(Notify::new()));
        let handle = NodeHandle { signals, initialized: initialized.clone() };
        let relay = NodeRelay {
            name,
            log,
            errors,
            router: self.router.clone(),
            incidents: self.incidents.clone(),
            backlog: self.backlog.clone(),
            is_restarted: self.handles.insert(node, handle).is_some(),
            initialized,
        };
        self.tasks.spawn(async move {
            relay.run(child, &group, inbox, requests).await;
            drop((group, entry));
        });
        Ok(())
    }

    /// Delivers the messages that other nodes sent to `node` while it was being initialised.
    pub(crate) fn release_held_messages(&self, node: Node) {
        self.handles[&node].initialized.notify_one();
    }

    /// Sends `signal` to all processes of `node`, and waits for its exit if the signal is SIGKILL.
    /// Returns `false` if the node was not running.
    pub(crate) async fn signal(&self, node: Node, signal: Signal) -> bool {
        let Some(handle) = self.handles.get(&node) else { return false };
        let (done, is_done) = oneshot::channel();
        handle.signals.send((signal, done)).await.is_ok() && is_done.await.is_ok()
    }

    /// Returns a finding for each log that is too large.
    pub(crate) fn oversized_logs(&self) -> impl Iterator<Item = Finding> {
        self.names.iter().zip(&self.logs).filter_map(|(name, log)| self.log_limit.check(name, log))
    }

    /// Closes the input of all nodes, and kills those that do not exit in time.
    pub(crate) async fn stop(mut self, router: &Router) {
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
) -> Result<(Child, ProcessGroup, StandardError), SystemError> {
    let failed = |what: String| move |source| SystemError::Io { what, source };
    let log_dir = log.parent().unwrap_or(log);
    create_dir_all(log_dir).map_err(failed(format!("cannot create {}", log_dir.display())))?;
    let (errors, error_pipe) = File::options()
        .create(true)
        .append(true)
        .open(log)
        .and_then(|file| StandardError::capture(Some(Box::new(Masked::log(file)))))
        .map_err(failed(format!("cannot write {}", log.display())))?;
    let mut command = Command::new(&setup.bin);
    command.args(setup.arguments()).envs(journal.mark());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(error_pipe);
    let what = format!("cannot start {name}: {} must be an executable", setup.bin);
    // A separate process group shields the node from Ctrl-C, because the node still has to serve
    // the final reads after an interrupt.
    let (child, group) = ProcessGroup::spawn(&mut command).map_err(failed(what))?;
    Ok((child, group, errors))
}

/// The connection between one node's process and the network.
struct NodeRelay {
    name: String,
    log: PathBuf,
    errors: StandardError,
    router: Router,
    incidents: NodeIncidents,
    backlog: MessageBudget,
    /// Whether an earlier process of this node was killed.
    is_restarted: bool,
    /// Notified when the node first sends a message to a client or another node, which shows that
    /// it has processed `init`. A restarted node may also need `topology`, so its responses to
    /// clients do not count.
    initialized: Arc<Notify>,
}

impl NodeRelay {
    /// Relays messages and signals until the node exits or is killed.
    async fn run(
        &self,
        mut child: Child,
        group: &ProcessGroup,
        inbox: mpsc::UnboundedReceiver<Message>,
        mut requests: mpsc::Receiver<SignalRequest>,
    ) {
        // SIGKILL is sent before the relay is dropped, because the node would otherwise see the end
        // of its input and exit by itself.
        let signal_until_killed = async {
            loop {
                let (signal, done) = requests.recv().await?;
                if !group.signal(signal) {
                    // The process group is gone.
                    continue;
                }
                if signal == Signal::KILL {
                    return Some(done);
                }
                let _ = done.send(());
            }
        };
        let done = tokio::select! {
            () = self.relay_until_exit(&mut child, inbox) => return,
            Some(done) = signal_until_killed => done,
        };
        self.incidents.lock().unfinished.remove(&self.name);
        match child.wait().await {
            Ok(status) if status.signal() != Some(Signal::KILL.as_raw()) => {
                self.record_exit(status);
            }
            _ => _ = done.send(()),
        }
    }

    fn record_exit(&self, status: ExitStatus) {
        self.errors.catch_up();
        self.incidents.record_exit(&self.name, status, &self.log);
    }

    /// Relays messages to and from a node until it exits.
    async fn relay_until_exit(&self, child: &mut Child, inbox: mpsc::UnboundedReceiver<Message>) {
        let (input, output) = child.stdin.take().zip(child.stdout.take()).expect("both are piped");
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
            let what = format!(
                "wrote output that Rashomon cannot read ({error}); end each message with a newline, \
                 and keep it below {} MiB",
                MAX_MESSAGE_BYTES >> 20
            );
            return self.incidents.record_limit(&self.name, what);
        }
        if let (Ok(status), false) = (child.wait().await, is_stopping) {
            self.record_exit(status);
        }
    }

    /// Forwards each line of the node's standard output to the network, until the output ends.
    async fn read_output(&self, output: ChildStdout) -> std::io::Result<()> {
        let mut output = crate::programs::message_limits::lines(output).into_inner();
        while !output.fill_buf().await?.is_empty() {
            let mut line = Vec::new();
            self.incidents.lock().unfinished.insert(self.name.clone());
            output.read_until(b'\n', &mut line).await?;
            self.incidents.lock().unfinished.remove(&self.name);
            let line = str::from_utf8(&line)
                .map_err(|error| format!("wrote unreadable data to its standard output: {error}"));
            if let Err(what) = line.and_then(|line| self.send_line(line.trim_end())) {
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
            // The body is valid JSON, so only a limit of the parser can make this fail.
            let body = match message.body() {
                Ok(body) => body,
                Err(error) => {
                    let what = format!(
                        "sent {} a body that Rashomon cannot read ({error}); nest it at most 127 \
                         deep, and use only Unicode strings: {excerpt}",
                        message.dest
                    );
                    self.incidents.record_limit(&self.name, what);
                    return Ok(());
                }
            };
            if is_client(&message.dest) && body["in_reply_to"].as_u64().is_none() {
                let what = "sent a client a message without a number in in_reply_to, which is ignored; \
                            set it to the msg_id of the request";
                self.incidents.warn(&self.name, what.to_owned());
            }
        }
        if is_for_node || is_client(&message.dest) && !self.is_restarted {
            self.initialized.notify_one();
        }
        message.reservation = self.backlog.reserve(line.len());
        if message.reservation.is_none() {
            let what = format!(
                "sends messages faster than their receivers read them: {} MiB are waiting for delivery",
                MAX_UNDELIVERED_BYTES >> 20
            );
            self.incidents.record_limit(&self.name, what);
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
                Some(message) if message.is_from_node => held.push(message),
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
