//! What the user of `rashomon cluster up` sees and types while the cluster runs.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, bail};
use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_harness::internal::text::figures::many;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{Cluster, System};
use rashomon_nemesis::{Node, Schedule};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use super::steps::Steps;
use crate::cli::shared::system::is_inside_sandbox;
use crate::cli::{print, print_error, write_stderr};

/// Interval between checks for nodes that have died.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

const HELP: &str = "\
Type a step such as `cut n1 | rest`, `heal`, `kill leader` or `restart`. `!COMMAND` runs a command
that can reach the nodes, such as `!curl -m 2 ADDRESS`. `quit` stops the cluster.\n";

/// A running cluster, and its user's input.
pub(super) struct Console<'a> {
    pub(super) store: &'a dyn System,
    pub(super) plan: &'a Plan,
    pub(super) directory: &'a RunDir,
    pub(super) cluster: &'a mut dyn Cluster,
    pub(super) input: File,
}

impl Console<'_> {
    /// Runs the shell `command` with the user's input, and fails unless that succeeds.
    pub(super) async fn run_command(&self, command: &str) -> anyhow::Result<()> {
        write_stderr(self.describe_nodes().await);
        let status = self.execute(command, self.input.try_clone()?.into()).await?;
        if !status.success() {
            bail!("the command ended with {status}");
        }
        Ok(())
    }

    /// Follows the user's input until `quit`, and reports each node that dies. The cluster outlives the
    /// end of the input, which a background job has at once.
    pub(super) async fn interact(&mut self) -> anyhow::Result<()> {
        let mut steps = Steps::new(self.store, self.plan.nodes);
        let mut restart_requests = signal(SignalKind::user_defined1())?;
        let mut lines = read_lines(self.input.try_clone()?);
        let has_terminal = self.input.is_terminal();
        let prompt = || {
            if has_terminal {
                write_stderr("> ");
            }
        };
        print(self.describe_nodes().await + "\n" + HELP);
        prompt();
        let mut has_crashed = false;
        loop {
            tokio::select! {
                Some(line) = lines.recv() => {
                    let result = match line.trim() {
                        "quit" | "exit" => return Ok(()),
                        "restart" if std::mem::take(&mut has_crashed) => {
                            self.restart_dead(&mut steps).await
                        }
                        line => self.follow(line, &mut steps).await,
                    };
                    if let Err(error) = result {
                        print_error(&*error, None);
                    }
                    prompt();
                }
                _ = restart_requests.recv() => self.restart_dead(&mut steps).await?,
                () = tokio::time::sleep(POLL_INTERVAL) => has_crashed |= self.report_findings().await?,
            }
        }
    }

    async fn follow(&mut self, line: &str, steps: &mut Steps<'_>) -> anyhow::Result<()> {
        if let Some(command) = line.strip_prefix('!') {
            // A command must not read the further steps. A shell would also take the terminal, and could
            // not give it back to a process group outside the sandbox.
            let status = self.execute(command, Stdio::null()).await?;
            if !status.success() {
                print_stderr!("the command ended with {status}");
            }
        } else if line == "help" {
            print(self.describe_nodes().await + "\n" + HELP);
        } else if !line.is_empty() && !line.starts_with('#') {
            let addresses = self.cluster.command_environment().addresses;
            print(steps.apply(line, self.cluster).await? + "\n");
            // A built-in node restarts on a new port.
            if self.cluster.command_environment().addresses != addresses {
                print(self.describe_nodes().await);
            }
        }
        Ok(())
    }

    async fn restart_dead(&mut self, steps: &mut Steps<'_>) -> anyhow::Result<()> {
        steps.restart_dead(self.cluster).await?;
        print(self.describe_nodes().await);
        Ok(())
    }

    /// Prints what has gone wrong with the nodes since the last call, and returns whether anything has.
    async fn report_findings(&mut self) -> anyhow::Result<bool> {
        let findings = self.cluster.take_findings();
        for finding in &findings {
            // The sandbox has its own process IDs.
            let by_signal = match is_inside_sandbox() {
                true => String::new(),
                false => format!(", or run `kill -USR1 {}`", std::process::id()),
            };
            let message = &finding.message;
            print_stderr!("warning: {message}; to restart dead nodes, type `restart`{by_signal}");
        }
        if self.cluster.has_due_restarts() {
            self.cluster.restart_due_nodes().await?;
        }
        Ok(!findings.is_empty())
    }

    /// Runs the shell `command` in the clients' network.
    async fn execute(&self, command: &str, input: Stdio) -> anyhow::Result<ExitStatus> {
        let environment = self.cluster.command_environment();
        let shell = ["/bin/sh", "-c", command].map(OsString::from);
        let words: Vec<OsString> = environment.wrapper.into_iter().chain(shell).collect();
        let mut child = tokio::process::Command::new(&words[0]);
        child.args(&words[1..]).stdin(input).kill_on_drop(true);
        child.envs(environment.variables).env("RASHOMON_NODES", environment.addresses.join(","));
        child.status().await.context("cannot run the command")
    }

    /// Lists the addresses of the nodes that serve clients. A built-in store also gets sample requests.
    async fn describe_nodes(&self) -> String {
        let properties = self.store.properties();
        let leader = self.cluster.leader().await.map(|leader| leader.node);
        let internal = self.cluster.internal_nodes();
        let serving = Node::first(self.plan.nodes).filter(|node| !internal.contains(node));
        let scheme = if properties.is_builtin { "http://" } else { "" };

        let nodes = many(self.plan.nodes.into(), "node");
        let mut text = format!("{} on {nodes}\n\n", as_given(&self.plan.store));
        let mut sample_url = String::new();
        for (node, address) in serving.zip(self.cluster.command_environment().addresses) {
            let name = Schedule::name_nodes(&node.to_string(), &properties.node_names);
            let is_leader = leader == Some(node);
            let role = if is_leader { "  leads" } else { "" };
            text += &format!("{name}  {scheme}{address}{role}\n");
            if is_leader || sample_url.is_empty() {
                sample_url = format!("{scheme}{address}");
            }
        }
        if properties.is_builtin {
            text += &format!(
                "\ncurl -X PUT -d '{{\"value\": 5}}' {sample_url}/kv/x\ncurl {sample_url}/kv/x\n\
                 curl {sample_url}/status\n"
            );
        }
        text + &format!("\nThe logs are in {}\n", self.directory.path().join("nodes").display())
    }
}

/// Starts a thread that reads the lines of `input`.
fn read_lines(input: File) -> mpsc::Receiver<String> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut lines = BufReader::new(input).split(b'\n').map_while(io::Result::ok);
        lines.try_for_each(|line| sender.blocking_send(String::from_utf8_lossy(&line).into_owned()))
    });
    receiver
}
