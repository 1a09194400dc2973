//! The first start of a cluster: launches its nodes in stages, and waits until they serve.

use std::collections::BTreeSet;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use rashomon_harness::internal::run::live::with_causes;
use rashomon_harness::system::{BoxFuture, Cluster, SystemError};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::language::fault::crash_point::Hit;

use super::addresses::AddressWatch;
use super::database::ProcessState;
use super::node_start::{attach_exchange, prepare_node_launch};
use super::{ManagedCluster, POLL_INTERVAL};
use crate::cluster::monitor::restarts::RestartLoop;
use crate::cluster::monitor::startup::startup_failure_lines;

/// Timeout for the cluster to start serving. It is long, so that a busy machine does not cause a
/// spurious failure.
const START_TIMEOUT: Duration = Duration::from_secs(60);

impl ManagedCluster {
    /// Starts the nodes of `stages`, and waits until they serve.
    pub(super) async fn start_nodes(&mut self, stages: &[Vec<Node>]) -> Result<(), SystemError> {
        self.faults.monitor.begin_start();
        let served = match self.start_in_stages(stages).await {
            Err(error) if !matches!(error, SystemError::NotUp { .. }) => {
                Err(self.restart_loop_failure(Some(&error)).unwrap_or(error))
            }
            served => served,
        };
        let mut unready = BTreeSet::new();
        if served.is_ok() && self.faults.monitor.has_restart_policies() {
            for endpoint in self.handle.members.current().iter() {
                let has_completed = self.faults.monitor.has_completed(endpoint.node);
                if !has_completed && !self.database.is_ready(*endpoint).await {
                    unready.insert(endpoint.node);
                }
            }
        }
        self.faults.monitor.end_start(&unready);
        served
    }

    async fn start_in_stages(&mut self, stages: &[Vec<Node>]) -> Result<(), SystemError> {
        let (database, endpoints) = (self.database.clone(), self.handle.members.current());
        let mut last_launch = Instant::now();
        for nodes in stages {
            for &node in nodes {
                let launch = || database.launch(node, &endpoints, &self.directory);
                let launch = prepare_node_launch(&self.directory, node, launch)?;
                match endpoints.iter().find(|it| it.node == node) {
                    Some(endpoint) => self.launch(*endpoint, launch).await?,
                    None => {
                        let hosts = self.faults.injector.hosts_mut();
                        attach_exchange(hosts, node, &launch)?;
                        self.jobs.start(hosts, &*self.database, node, launch)?;
                    }
                }
            }
            last_launch = Instant::now();
            self.wait_for_startup(database.wait_for_start_group(nodes, &endpoints), false).await?;
        }
        if last_launch.elapsed() >= START_TIMEOUT
            && let Some(error) = self.restart_loop_failure(None)
        {
            return Err(error);
        }
        self.wait_for_startup(database.set_up(&endpoints), true).await
    }

    /// Waits for the future `set_up` to complete and, if `must_serve` is set, for the cluster to
    /// serve requests. Fails if a node exits in the meantime, unless its restart policy applies.
    async fn wait_for_startup(
        &mut self,
        mut set_up: BoxFuture<'static, Result<(), SystemError>>,
        must_serve: bool,
    ) -> Result<(), SystemError> {
        let (mut started, mut is_set_up) = (Instant::now(), false);
        let mut addresses = AddressWatch::new();
        loop {
            if is_set_up && (!must_serve || self.has_started().await) {
                return Ok(());
            }
            // A crash point or a restart policy may have restarted a node.
            for (node, pid) in self.faults.injector.pids() {
                self.database.on_process(node, ProcessState::Running(pid));
            }
            let failed_job = self.jobs.poll(self.faults.injector.hosts(), &*self.database)?;
            let exits = self.faults.injector.crashed()?;
            let is_failure = |(node, status): &(Node, ExitStatus)| {
                let has_completed = status.success() && self.database.may_complete(*node);
                !self.awaits_restart(*node) && !has_completed
            };
            if let Some((node, status)) = exits.into_iter().find(is_failure).or(failed_job) {
                let mut error = self.startup_failure(node, status);
                if let SystemError::NotUp { reason, .. } = &mut error {
                    reason
                        .extend(self.describe_restarts().iter().map(|line| format!("\n  {line}")));
                }
                return Err(error);
            }
            self.faults.restart_due_nodes().await?;
            self.check_addresses(&mut addresses)?;
            if is_set_up && started.elapsed() > START_TIMEOUT {
                let (seconds, logs) =
                    (START_TIMEOUT.as_secs(), self.directory.path().join("nodes"));
                return Err(SystemError::NotServing { seconds, logs });
            }
            tokio::select! {
                done = &mut set_up, if !is_set_up => {
                    done?;
                    (started, is_set_up) = (Instant::now(), true);
                }
                Some(hit) = self.supervision.wait_for_first_start_crash_point() => self.crash_and_restart_at(&hit).await?,
                () = tokio::time::sleep(POLL_INTERVAL) => {}
            }
        }
    }

    /// Whether the cluster serves requests, and no service keeps exiting.
    async fn has_started(&self) -> bool {
        let monitor = &self.faults.monitor;
        if !self.handle.is_serving().await {
            return false;
        }
        if !monitor.has_restart_policies() {
            return true;
        }
        self.faults.check_nodes();
        monitor.have_services_stayed_up() && monitor.exited_nodes().is_empty()
    }

    /// Returns the error for a process that exited with `status` during the first start.
    fn startup_failure(&self, node: Node, status: ExitStatus) -> SystemError {
        let log = self.directory.node(&node.to_string()).join("log");
        let quoted: String =
            startup_failure_lines(&log).iter().map(|line| format!("\n  {line}")).collect();
        let intro = if quoted.is_empty() { "" } else { " and logged" };
        let mut reason = format!("the process ended with {status}{intro}{quoted}");
        reason += &self
            .database
            .startup_advice(node, status)
            .map(|it| format!("\n  {it}"))
            .unwrap_or_default();
        if quoted.contains("/run/")
            && ["No such file", "not found"].iter().any(|words| quoted.contains(words))
        {
            reason += "\n  the sandbox hides most of /run; to keep a directory, add it to PATH";
        }
        SystemError::NotUp { node, reason, log }
    }

    /// Crashes and restarts a node that has hit a crash point during its first start.
    async fn crash_and_restart_at(&mut self, hit: &Hit) -> Result<(), SystemError> {
        let Some(step) = &mut self.supervision.first_start else { return Ok(()) };
        for action in step.hold_then_crash_actions(hit).await {
            self.apply(&action, None, &[]).await?;
        }
        Ok(())
    }

    /// Returns the error for a service that keeps exiting, if there is one. `consequence` is the
    /// error that has ended the start.
    fn restart_loop_failure(&self, consequence: Option<&SystemError>) -> Option<SystemError> {
        let RestartLoop { node, status, exits } = *self.faults.monitor.restart_loops().first()?;
        let mut error = self.startup_failure(node, status);
        if let SystemError::NotUp { reason, .. } = &mut error {
            *reason = format!("it exited {exits} times and never stayed up; last, {reason}");
            if let Some(consequence) = consequence {
                *reason += &format!("\n  meanwhile, {}", with_causes(consequence));
            }
        }
        Some(error)
    }
}
