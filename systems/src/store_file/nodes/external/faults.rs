//! Injects faults into external nodes by running the store file's commands, which may use `ssh`,
//! `kubectl` or any other tool.
//!
//! Every injected fault is healed when the run ends, when it fails, or when the cluster is dropped.
//! If this process is killed, `rashomon heal` finds the commands in the run's journal.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rashomon_checker::internal::common::text::quote_path;
use rashomon_harness::internal::client::{Endpoint, Endpoints};
use rashomon_harness::internal::run_files::redaction::{redact, redact_log};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::SystemError;
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::internal::os::proxy_variables;
use rashomon_nemesis::{Action, FaultKind, FaultKinds, Grudge, Node, NodeFault, Part, Shutdown};
use serde::Deserialize;
use tokio::task::JoinSet;

use super::healing_journal::HealingJournal;
use crate::store_file::format::template::{
    LinkScope, ListFormat, NodePlaceholders, NodeScope, PlaceholderScope, Template,
};
use crate::store_file::nodes::command;

/// Timeout of one command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of attempts for a command that heals a fault, and the delay between attempts.
const HEAL_ATTEMPTS: u32 = 5;
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Number of attempts for a command that heals a fault at the end of the test run, when there is
/// little time for retries.
const SHUTDOWN_HEAL_ATTEMPTS: u32 = 2;
/// Time for which `Drop` waits for the commands that heal faults. After that, the commands continue
/// in the background.
const DROP_TIMEOUT: Duration = Duration::from_secs(2);

/// Shell code that runs each of its arguments as a script, and fails if one does.
const RUN_EACH_ARGUMENT: &str =
    r#"code=0; for script; do /bin/sh -c "$script" || code=1; done; exit $code"#;

/// The `[faults]` table: command templates that each act on one node.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct FaultCommands {
    /// A command prefix that runs a command on the node's machine. If set, all other commands run
    /// through it. It is tried before the run. `ControlMaster auto` and `ControlPersist 60` in
    /// `~/.ssh/config` make commands faster.
    ssh: Option<Template<NodeScope>>,
    /// Prints the node's process ids, from which the defaults of `kill`, `stop`, `pause` and
    /// `resume` are derived.
    pid: Option<Template<NodeScope>>,
    /// Kills the node, for `--nemesis kill`. Requires `start`. Default with `pid` and `start`:
    /// sends SIGKILL and waits for the exit.
    kill: Option<Template<NodeScope>>,
    /// Stops the node gracefully, for `--nemesis restart`. Requires `start`. Default with `pid` and
    /// `start`: sends SIGTERM and waits for the exit.
    stop: Option<Template<NodeScope>>,
    /// Starts the node again.
    start: Option<Template<NodeScope>>,
    /// Pauses the node. Requires `resume`. Default with `pid`: sends SIGSTOP.
    pause: Option<Template<NodeScope>>,
    /// Resumes the node. Default with `pid`: sends SIGCONT.
    resume: Option<Template<NodeScope>>,
    /// Drops the packets that `{from}`, which is node `{from_number}`, sends to `{host}`. Requires
    /// `heal`. Set it if nodes reach
    /// each other at other addresses than those in `nodes`. Default with `ssh`, unless `heal` is
    /// set: an nftables rule.
    cut: Option<Template<LinkScope>>,
    /// Undoes every `cut` at the node. Default with `ssh`, unless `cut` is set: deletes the
    /// nftables rules.
    heal: Option<Template<NodeScope>>,
    /// Prints the number of packets that `cut` has dropped at the node. Default, if `cut` has its
    /// default: reads the nftables counters.
    dropped: Option<Template<NodeScope>>,
    /// Prints the node's log, which is saved in the run's `nodes/` directory.
    logs: Option<Template<NodeScope>>,
}

/// The default `cut` command, which drops the packets from another node with a rule in a dedicated
/// nftables table. The SSH port stays open, because the other node may be the machine that runs
/// Rashomon.
const DEFAULT_CUT_COMMAND: &str = r#"case {from} in *:*) IP=ip6;; *) IP=ip;; esac; SSH=${SSH_CONNECTION##* }
PATH=$PATH:/usr/sbin:/sbin nft "add table inet rashomon
add chain inet rashomon input { type filter hook input priority -10; }
add rule inet rashomon input tcp dport ${SSH:-22} accept
add rule inet rashomon input $IP saddr {from} counter drop""#;
const DEFAULT_HEAL_COMMAND: &str =
    "PATH=$PATH:/usr/sbin:/sbin nft 'add table inet rashomon; delete table inet rashomon'";
const DEFAULT_DROPPED_COMMAND: &str = r"PATH=$PATH:/usr/sbin:/sbin nft list table inet rashomon | sed -n 's/.*counter packets \([0-9]*\).*/\1/p'";

/// Shell code that waits until the processes `$PIDS` have exited, so that their ports and files are
/// free for a restart.
const WAIT_FOR_EXIT: &str =
    "for PID in $PIDS; do while ps -o stat= -p $PID | grep -qv Z; do sleep 0.05; done; done";

impl FaultCommands {
    /// Derives default commands from `ssh` and `pid` for those that the file does not set.
    pub(crate) fn add_defaults(&mut self) {
        if self.ssh.is_some() && self.cut.is_none() && self.heal.is_none() {
            (self.cut, self.heal) = (
                Template::parse(DEFAULT_CUT_COMMAND).ok(),
                Template::parse(DEFAULT_HEAL_COMMAND).ok(),
            );
            self.dropped = self.dropped.take().or(Template::parse(DEFAULT_DROPPED_COMMAND).ok());
        }
        let Some(pid) = &self.pid else { return };
        // systemd reports pid 0 for a stopped service, and `kill 0` would signal the whole process
        // group.
        let with_pids = |command: &str| {
            pid.wrapped("PIDS=$(", &format!(") && [ \"$PIDS\" != 0 ] && {command}"))
        };
        self.pause.get_or_insert(with_pids("kill -STOP $PIDS"));
        self.resume.get_or_insert(with_pids("kill -CONT $PIDS"));
        if self.start.is_some() {
            self.kill.get_or_insert(with_pids(&format!("kill -KILL $PIDS && {WAIT_FOR_EXIT}")));
            self.stop.get_or_insert(with_pids(&format!(
                "kill -CONT $PIDS && kill $PIDS && {WAIT_FOR_EXIT}"
            )));
        }
    }

    /// Returns the text of every command.
    pub(crate) fn command_texts(&self) -> impl Iterator<Item = String> {
        let FaultCommands { ssh, pid, kill, stop, start, pause, resume, cut, heal, dropped, logs } =
            self;
        let per_node = [ssh, pid, kill, stop, start, pause, resume, heal, dropped, logs];
        per_node.into_iter().flatten().map(Template::text).chain(cut.iter().map(Template::text))
    }

    /// Returns one tuple per kind of fault: the kind, whether the file has a command that injects
    /// it, whether it has one that heals it, and the error to report if the heal command is
    /// missing.
    fn inject_heal_pairs(&self) -> [(FaultKind, bool, bool, &'static str); 4] {
        let FaultCommands { kill, stop, start, pause, resume, cut, heal, .. } = self;
        let (starts, resumes, heals) = (start.is_some(), resume.is_some(), heal.is_some());
        [
            (FaultKind::Partition, cut.is_some(), heals, "`cut` needs `heal`"),
            (FaultKind::Kill, kill.is_some(), starts, "`kill` needs `start`"),
            (FaultKind::Restart, stop.is_some(), starts, "`stop` needs `start`"),
            (FaultKind::Pause, pause.is_some(), resumes, "`pause` needs `resume`"),
        ]
    }

    /// Returns the kinds of fault that can be both injected and healed.
    pub(crate) fn kinds(&self) -> FaultKinds {
        let inject_heal_pairs = self.inject_heal_pairs().into_iter();
        FaultKinds(
            inject_heal_pairs
                .filter(|(_, can_inject, can_heal, _)| *can_inject && *can_heal)
                .map(|it| it.0)
                .collect(),
        )
    }

    /// Returns an error message if some fault can be injected but not healed.
    pub(crate) fn missing_heal_command(&self) -> Option<&'static str> {
        self.inject_heal_pairs()
            .into_iter()
            .find(|(_, can_inject, can_heal, _)| *can_inject && !*can_heal)
            .map(|it| it.3)
    }
}

/// The fault injector for external nodes.
pub(crate) struct CommandFaultInjector {
    pub(crate) commands: FaultCommands,
    pub(crate) endpoints: Endpoints,
    pub(crate) list_format: ListFormat,
    /// The working directory of commands.
    pub(crate) directory: Arc<Path>,
    pub(crate) run: RunDir,
    pub(crate) journal: HealingJournal,
    pub(crate) state: ActiveCommandFaults,
}

/// The faults that were injected and not yet healed.
#[derive(Debug, Default)]
pub(crate) struct ActiveCommandFaults {
    /// The nodes at either end of a cut link.
    cut: BTreeSet<Node>,
    down: BTreeSet<Node>,
    paused: BTreeSet<Node>,
    /// Whether the test run is ending.
    is_stopping: bool,
}

/// A way to heal a node, in the order in which they are applied.
#[derive(Clone, Copy)]
enum Healing {
    OpenLinks,
    Resume,
    Start,
}

impl Healing {
    const ALL: [Healing; 3] = [Healing::OpenLinks, Healing::Resume, Healing::Start];

    fn command(self, commands: &FaultCommands) -> Option<&Template<NodeScope>> {
        match self {
            Healing::OpenLinks => commands.heal.as_ref(),
            Healing::Resume => commands.resume.as_ref(),
            Healing::Start => commands.start.as_ref(),
        }
    }

    /// Returns the nodes that need this healing.
    fn nodes(self, state: &ActiveCommandFaults) -> &BTreeSet<Node> {
        match self {
            Healing::OpenLinks => &state.cut,
            Healing::Resume => &state.paused,
            Healing::Start => &state.down,
        }
    }

    fn purpose(self, node: Node) -> String {
        match self {
            Healing::OpenLinks => format!("open the links of {node}"),
            Healing::Resume => format!("resume {node}"),
            Healing::Start => format!("start {node}"),
        }
    }
}

/// A command with its placeholders filled in.
struct NodeCommand {
    description: String,
    script: String,
    /// The command prefix that reaches the remote machine, if the script runs on one.
    ssh: Option<String>,
}

impl NodeCommand {
    /// Returns the script for the local shell. A remote script is passed on standard input, so it
    /// needs no quoting.
    fn local_script(&self) -> String {
        let script = &self.script;
        match &self.ssh {
            Some(ssh) => format!("{ssh} sh <<'RASHOMON'\n{{ {script}\n}} </dev/null\nRASHOMON"),
            None => script.clone(),
        }
    }
}

impl CommandFaultInjector {
    /// Tests `ssh` against every node, so that a wrong host name or key is reported before any
    /// fault is injected.
    pub(crate) async fn check_ssh_access(&self) -> Result<(), SystemError> {
        let Some(ssh) = &self.commands.ssh else { return Ok(()) };
        let invocation = |endpoint: &Endpoint| {
            let description = format!("reach {}", endpoint.node);
            NodeCommand {
                ssh: None,
                ..self.build_command(description, &ssh.wrapped("", " true"), *endpoint, |_| None)
            }
        };
        self.run_concurrently(self.endpoints.iter().map(invocation).collect(), 1).await
    }

    /// Returns the nodes that cannot respond because they are down or paused.
    pub(crate) fn unresponsive(&self) -> BTreeSet<Node> {
        self.state.down.union(&self.state.paused).copied().collect()
    }

    /// Whether any link is cut.
    pub(crate) fn is_cut(&self) -> bool {
        !self.state.cut.is_empty()
    }

    /// Runs the commands for an action, and describes them. Returns `None` if the file has no command for it.
    pub(crate) async fn apply(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
    ) -> Result<Option<String>, SystemError> {
        let applied = match action {
            Action::Heal => self.heal_links().await.map(Some),
            Action::Restart(nodes) => self.restart_nodes(nodes.clone()).await.map(Some),
            Action::Cure(Part::Process) => self.resume_nodes(kept).await.map(Some),
            Action::Cure(_) => Ok(Some(String::new())),
            action => self.inject_fault(action).await,
        };
        self.update_journal().and(applied)
    }

    /// Returns the script of `healing` for `endpoint`, if that needs it.
    fn due_script(&self, healing: Healing, endpoint: Endpoint) -> Option<String> {
        let is_due = healing.nodes(&self.state).contains(&endpoint.node);
        let command = healing.command(&self.commands).filter(|_| is_due)?;
        Some(self.build_command(String::new(), command, endpoint, |_| None).local_script())
    }

    /// Makes the journal list the commands that the faults in `state` need. A fault is added there
    /// before it is injected.
    fn update_journal(&self) -> Result<(), SystemError> {
        for endpoint in self.endpoints.iter() {
            for healing in Healing::ALL {
                let purpose = healing.purpose(endpoint.node);
                match self.due_script(healing, *endpoint) {
                    Some(script) => self.journal.record(&purpose, &script)?,
                    None => self.journal.release(&purpose),
                }
            }
        }
        Ok(())
    }

    /// Returns the number of packets that partitions have dropped at `nodes`. If the `dropped`
    /// command fails at a node, that node counts as zero.
    pub(crate) async fn count_dropped_packets(&self, nodes: &BTreeSet<Node>) -> u64 {
        let Some(command) = &self.commands.dropped else { return 0 };
        let mut running = JoinSet::new();
        for endpoint in self.endpoints.iter().filter(|endpoint| nodes.contains(&endpoint.node)) {
            let script =
                self.build_command(String::new(), command, *endpoint, |_| None).local_script();
            let directory = self.directory.clone();
            running.spawn(async move { run_script(&script, &directory).await.unwrap_or_default() });
        }
        let text = running.join_all().await.join(&b' ');
        let text = String::from_utf8_lossy(&text);
        text.split_whitespace().filter_map(|word| word.parse().ok()).fold(0, u64::saturating_add)
    }

    /// Returns the number of attempts for a command that heals a fault.
    fn heal_attempts(&self) -> u32 {
        if self.state.is_stopping { SHUTDOWN_HEAL_ATTEMPTS } else { HEAL_ATTEMPTS }
    }

    /// Injects a fault and describes the result. Returns `None` if the file has no command for it.
    async fn inject_fault(&mut self, action: &Action) -> Result<Option<String>, SystemError> {
        match action {
            Action::Link(fault, grudge) if fault.blocks_all_messages() => {
                self.cut_links(grudge).await
            }
            Action::Shutdown(Shutdown::Kill, nodes) => {
                self.shut_down(self.commands.kill.clone(), nodes, "killed").await
            }
            Action::Shutdown(Shutdown::Stop, nodes) => {
                self.shut_down(self.commands.stop.clone(), nodes, "stopped").await
            }
            Action::Node(NodeFault::Pause, nodes) => self.pause_nodes(nodes).await,
            _ => Ok(None),
        }
    }

    async fn cut_links(&mut self, grudge: &Grudge) -> Result<Option<String>, SystemError> {
        let Some(cut) = &self.commands.cut else { return Ok(None) };
        let endpoint = |node: Node| self.endpoints[usize::from(node.0) - 1];
        let invocation = |(from, to): (Node, Node)| {
            let source = endpoint(from).address.ip().to_string();
            let extra_placeholder = |name: &str| match name {
                "from" => Some(source.clone()),
                "from_number" => Some(from.0.to_string()),
                _ => None,
            };
            self.build_command(
                format!("cut {to} off from {from}"),
                cut,
                endpoint(to),
                extra_placeholder,
            )
        };
        let invocations: Vec<NodeCommand> = grudge.links().map(invocation).collect();
        let links = invocations.len();
        self.state.cut.extend(grudge.links().flat_map(|(from, to)| [from, to]));
        self.update_journal()?;
        self.run_concurrently(invocations, 1).await?;
        Ok(Some(if links > 0 { format!("{links} links cut") } else { String::new() }))
    }

    async fn shut_down(
        &mut self,
        command: Option<Template<NodeScope>>,
        nodes: &BTreeSet<Node>,
        verb: &str,
    ) -> Result<Option<String>, SystemError> {
        let Some(command) = command else { return Ok(None) };
        let nodes: BTreeSet<Node> = nodes.difference(&self.state.down).copied().collect();
        self.state.down.extend(&nodes);
        self.update_journal()?;
        let summary = self.run_on_nodes(&command, &nodes, verb, 1).await?;
        self.state.paused.retain(|node| !nodes.contains(node));
        Ok(Some(summary))
    }

    async fn pause_nodes(&mut self, nodes: &BTreeSet<Node>) -> Result<Option<String>, SystemError> {
        let Some(command) = self.commands.pause.clone() else { return Ok(None) };
        let nodes: BTreeSet<Node> = nodes.difference(&self.unresponsive()).copied().collect();
        self.state.paused.extend(&nodes);
        self.update_journal()?;
        self.run_on_nodes(&command, &nodes, "paused", 1).await.map(Some)
    }

    async fn heal_links(&mut self) -> Result<String, SystemError> {
        let Some(heal) = self.commands.heal.clone().filter(|_| self.is_cut()) else {
            return Ok(String::new());
        };
        self.run_on_nodes(&heal, &self.state.cut, "healed", self.heal_attempts()).await?;
        self.state.cut.clear();
        Ok("all links open".into())
    }

    async fn restart_nodes(&mut self, nodes: BTreeSet<Node>) -> Result<String, SystemError> {
        let Some(start) = self.commands.start.clone() else { return Ok(String::new()) };
        let nodes: BTreeSet<Node> = nodes.intersection(&self.state.down).copied().collect();
        let started = self.run_on_nodes(&start, &nodes, "started", self.heal_attempts()).await?;
        self.state.down.retain(|node| !nodes.contains(node));
        Ok(started)
    }

    async fn resume_nodes(&mut self, kept: &KeptFaults) -> Result<String, SystemError> {
        let Some(resume) = self.commands.resume.clone() else { return Ok(String::new()) };
        let (still_paused, nodes): (BTreeSet<Node>, _) =
            self.state.paused.iter().partition(|node| kept.contains(**node, NodeFault::Pause));
        let resumed = self.run_on_nodes(&resume, &nodes, "resumed", self.heal_attempts()).await?;
        self.state.paused = still_paused;
        Ok(resumed)
    }

    /// Heals all faults and fetches the logs. Continues after errors, to leave the user's nodes as
    /// healthy as possible.
    pub(crate) async fn heal_all_and_fetch_logs(&mut self) {
        self.state.is_stopping = true;
        let down = self.state.down.clone();
        for result in [
            self.heal_links().await,
            self.resume_nodes(&KeptFaults::default()).await,
            self.restart_nodes(down).await,
            self.update_journal().map(|()| String::new()),
        ] {
            if let Err(error) = result {
                report(&format!(
                    "{error}; to try again, run `rashomon heal {}`",
                    quote_path(self.run.path().display())
                ));
            }
        }
        self.state = ActiveCommandFaults::default();
        let Some(logs) = &self.commands.logs else { return };
        for endpoint in self.endpoints.iter() {
            let invocation = self.build_command(
                format!("fetch the log of {}", endpoint.node),
                logs,
                *endpoint,
                |_| None,
            );
            let node_dir = self.run.node(&endpoint.node.to_string());
            let written = match self.run_node_command(&invocation).await {
                Ok(log) => std::fs::create_dir_all(&node_dir)
                    .and_then(|()| {
                        std::fs::write(
                            node_dir.join("log"),
                            redact_log(&String::from_utf8_lossy(&log)),
                        )
                    })
                    .map_err(|error| format!("cannot write to {}: {error}", node_dir.display())),
                Err(reason) => Err(format!("cannot {}: {reason}", invocation.description)),
            };
            if let Err(reason) = written {
                report(&reason);
            }
        }
    }

    /// Runs `command` for each of `nodes`, and returns a description such as "n1, n2 killed".
    async fn run_on_nodes(
        &self,
        command: &Template<NodeScope>,
        nodes: &BTreeSet<Node>,
        verb: &str,
        attempts: u32,
    ) -> Result<String, SystemError> {
        let endpoints = self.endpoints.iter().filter(|endpoint| nodes.contains(&endpoint.node));
        let description = |endpoint: &Endpoint| format!("get {} {verb}", endpoint.node);
        let invocations = endpoints.map(|endpoint| {
            self.build_command(description(endpoint), command, *endpoint, |_| None)
        });
        self.run_concurrently(invocations.collect(), attempts).await?;
        let names: Vec<String> = nodes.iter().map(Node::to_string).collect();
        Ok(if names.is_empty() { String::new() } else { format!("{} {verb}", names.join(", ")) })
    }

    fn build_command<S: PlaceholderScope>(
        &self,
        description: String,
        command: &Template<S>,
        endpoint: Endpoint,
        extra_placeholder: impl Fn(&str) -> Option<String>,
    ) -> NodeCommand {
        let names = NodePlaceholders {
            endpoint,
            endpoints: &self.endpoints,
            list_format: &self.list_format,
        };
        let ssh = self.commands.ssh.as_ref().map(|ssh| ssh.fill(|name| names.get(name)));
        NodeCommand {
            description,
            ssh,
            script: command.fill(|name| extra_placeholder(name).unwrap_or_else(|| names.get(name))),
        }
    }

    /// Runs `invocations` concurrently, each up to `attempts` times.
    async fn run_concurrently(
        &self,
        invocations: Vec<NodeCommand>,
        attempts: u32,
    ) -> Result<(), SystemError> {
        let mut running = JoinSet::new();
        for invocation in invocations {
            let directory = self.directory.clone();
            running.spawn(async move {
                for attempt in 1.. {
                    match run_script(&invocation.local_script(), &directory).await {
                        Ok(_) => break,
                        Err(reason) if attempt == attempts => {
                            return Err(format!(
                                "cannot {} with `{}`: {reason}",
                                invocation.description, invocation.script
                            ));
                        }
                        Err(_) => tokio::time::sleep(RETRY_DELAY).await,
                    }
                }
                Ok(())
            });
        }
        for result in running.join_all().await {
            result.map_err(SystemError::Missing)?;
        }
        Ok(())
    }

    async fn run_node_command(&self, invocation: &NodeCommand) -> Result<Vec<u8>, String> {
        run_script(&invocation.local_script(), &self.directory).await
    }
}

/// Heals the faults that are still active if [`CommandFaultInjector::heal_all_and_fetch_logs`] was not called or was cancelled.
impl Drop for CommandFaultInjector {
    fn drop(&mut self) {
        let mut children = Vec::new();
        for endpoint in self.endpoints.iter() {
            let due =
                Healing::ALL.into_iter().filter_map(|healing| self.due_script(healing, *endpoint));
            let scripts: Vec<String> = due.collect();
            if scripts.is_empty() {
                continue;
            }
            // The commands may outlive this process, so they cannot use the async runtime. Their
            // own process group shields them, and any node that they start, from Ctrl-C.
            let mut command = Command::new(command::SHELL);
            command.args(["-c", RUN_EACH_ARGUMENT, "sh"]).args(scripts);
            command.current_dir(&self.directory).process_group(0);
            proxy_variables::bypass(&mut command);
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
            match command.spawn() {
                Ok(child) => children.push((endpoint.node, child)),
                Err(error) => {
                    report(&format!("cannot heal the faults of {}: {error}", endpoint.node));
                }
            }
        }
        let started = Instant::now();
        while !children.is_empty() && started.elapsed() < DROP_TIMEOUT {
            std::thread::sleep(Duration::from_millis(10));
            children.retain_mut(|(node, child)| {
                let status = child.try_wait();
                if matches!(status, Ok(Some(status)) if status.success()) {
                    Healing::ALL
                        .iter()
                        .for_each(|healing| self.journal.release(&healing.purpose(*node)));
                }
                matches!(status, Ok(None))
            });
        }
    }
}

/// Prints an error. Unlike `eprintln!`, this does not panic once the terminal is closed.
fn report(message: &str) {
    let _ = writeln!(io::stderr(), "{}", redact(message));
}

/// Runs `script`, and returns its standard output if it succeeds.
async fn run_script(script: &str, directory: &Path) -> Result<Vec<u8>, String> {
    command::run(script, (directory, None), None, COMMAND_TIMEOUT).await
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use rashomon_harness::run::run_dir::RunDir;
    use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
    use rashomon_nemesis::{Node, NodeFault};

    use super::*;
    use crate::store_file::format::file::tests::file;
    use crate::store_file::format::template::tests::endpoints;

    /// Returns a fault injector for three nodes. Its commands inject nothing, and only log their
    /// name to a file.
    fn faults(directory: &Path) -> CommandFaultInjector {
        let note = |text: &str| format!("\"echo {text} >> done\"\n");
        let mut text = "nodes = [\"[::1]:1\"]\nclient = \"x\"\n[faults]\n".to_owned();
        for name in ["kill", "stop", "start", "pause", "resume", "heal"] {
            text += &format!("{name} = {}", note(&format!("{name} {{node}}")));
        }
        text += &format!(
            "cut = {}logs = \"echo all is well at {{host}}\"",
            note("{from_number} {from} {host}")
        );
        CommandFaultInjector {
            commands: file(&text).faults,
            endpoints: endpoints(),
            list_format: file(&text).list_format(),
            directory: directory.into(),
            run: RunDir::create(directory, "run", SystemTime::UNIX_EPOCH).expect("a directory"),
            journal: HealingJournal::none(),
            state: ActiveCommandFaults::default(),
        }
    }

    /// Returns the lines that commands have logged since the last call. They are sorted, because
    /// the commands of one fault run concurrently.
    fn take_log(directory: &Path) -> Vec<String> {
        let text = std::fs::read_to_string(directory.join("done")).unwrap_or_default();
        let _ = std::fs::remove_file(directory.join("done"));
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    }

    #[tokio::test]
    async fn commands_inject_and_heal_each_fault_once() {
        let directory = tempfile::tempdir().expect("a directory");
        let directory = directory.path();
        let mut faults = faults(directory);
        for (action, observed, commands) in [
            ("heal", "", vec![]),
            (
                "cut n1 -> n2, n3",
                "2 links cut",
                vec!["1 10.77.0.1 10.77.0.2", "1 10.77.0.1 10.77.0.3"],
            ),
            ("heal", "all links open", vec!["heal n1", "heal n2", "heal n3"]),
            ("heal", "", vec![]),
            ("pause n1, n2", "n1, n2 paused", vec!["pause n1", "pause n2"]),
            ("kill n2, n3", "n2, n3 killed", vec!["kill n2", "kill n3"]),
            ("stop n1, n2", "n1 stopped", vec!["stop n1"]),
            ("resume", "", vec![]),
            ("restart n2", "n2 started", vec!["start n2"]),
            ("pause n1, n2", "n2 paused", vec!["pause n2"]),
            ("slow n1 -> n2 by 1s", "skipped", vec![]),
        ] {
            let parsed = action.parse().expect(action);
            let applied =
                faults.apply(&parsed, &KeptFaults::default()).await.expect("commands that succeed");
            assert_eq!(applied.as_deref().unwrap_or("skipped"), observed, "{action}");
            assert_eq!(take_log(directory), commands, "{action}");
        }
        faults.heal_all_and_fetch_logs().await;
        assert_eq!(take_log(directory), ["resume n2", "start n1", "start n3"]);
        let log = std::fs::read_to_string(faults.run.node("n3").join("log")).expect("a log");
        assert_eq!(log, "all is well at 10.77.0.3\n");
        drop(faults);
        assert_eq!(take_log(directory), [""; 0], "nothing is undone twice");
    }

    #[tokio::test]
    async fn a_pause_exempt_from_resume_lasts_until_the_run_ends() {
        let directory = tempfile::tempdir().expect("a directory");
        let mut faults = faults(directory.path());
        let kept = KeptFaults::from_iter([(Node(1), NodeFault::Pause)]);
        for action in ["pause n1, n2", "resume"] {
            faults.apply(&action.parse().expect(action), &kept).await.expect(action);
        }
        assert_eq!(take_log(directory.path()), ["pause n1", "pause n2", "resume n2"]);
        faults.heal_all_and_fetch_logs().await;
        assert_eq!(take_log(directory.path()), ["resume n1"]);
    }

    #[tokio::test]
    async fn dropping_the_injector_heals_the_active_faults() {
        let directory = tempfile::tempdir().expect("a directory");
        let mut faults = faults(directory.path());
        for action in ["cut n1 -> n2", "pause n2", "kill n3"] {
            faults
                .apply(&action.parse().expect(action), &KeptFaults::default())
                .await
                .expect("commands that succeed");
        }
        take_log(directory.path());
        drop(faults);
        assert_eq!(take_log(directory.path()), ["heal n1", "heal n2", "resume n2", "start n3"]);
    }

    #[tokio::test]
    async fn a_failing_command_is_reported_with_its_stderr() {
        let directory = tempfile::tempdir().expect("a directory");
        let mut faults = faults(directory.path());
        let failing = "nodes = [\"[::1]:1\"]\nclient = \"x\"\n[faults]\nkill = \"echo no key >&2; exit 3\"\nstart = \"true\"";
        faults.commands = file(failing).faults;
        let error =
            faults.apply(&"kill n1".parse().expect("an action"), &KeptFaults::default()).await;
        let error = error.expect_err("the command fails").to_string();
        assert!(error.starts_with("cannot get n1 killed with `echo no key"), "{error}");
        assert!(error.ends_with("exit status: 3: no key"), "{error}");
    }
}
