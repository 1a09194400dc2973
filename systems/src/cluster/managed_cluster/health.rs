//! Runs the nodes' health checks in the background: to learn which pass before the faults, when a
//! restarted node is ready, and whether all have recovered.
//!
//! Checks run only between fault actions, and only for nodes that are running and not paused. The
//! supervisor does not trace them, so their system calls are not crash points.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rashomon_harness::internal::client::Endpoint;
use rashomon_harness::internal::results::obstacle::Obstacle;
use rashomon_harness::system::Unsettled;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::hosts::confinement::Confinement;
use rashomon_nemesis::internal::inject::hosts::confinement::beside::run_beside;
use rashomon_nemesis::internal::os::runner::CommandError;
use tokio::task::JoinSet;

use super::ManagedCluster;
use super::database::Database;
use crate::cluster::monitor::Monitor;
use crate::cluster::monitor::fault_conditions::FaultCondition;
use crate::cluster::monitor::restarts::RestartLoop;

/// Pause between two checks of a node. It replaces their `interval`, which is often 30 s.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Time for which the workload waits for the first results of the checks.
const FIRST_RESULT_TIMEOUT: Duration = Duration::from_secs(5);
/// Passes before the faults that show a check to be repeatable. Some checks initialise their service,
/// and fail from then on.
const PASSES_BEFORE_FAULTS: u32 = 2;

/// A command that succeeds if a node is healthy.
#[derive(Clone)]
pub(crate) struct HealthCheck {
    pub(crate) program: String,
    pub(crate) arguments: Vec<String>,
    pub(crate) confinement: Confinement,
    pub(crate) time_limit: Duration,
    /// Whether the check has passed during the cluster's start.
    pub(crate) has_passed: bool,
}

impl HealthCheck {
    /// Runs the check in the container of the process `pid`.
    pub(crate) async fn run(&self, pid: u32) -> Result<(), CommandError> {
        let mut command = Command::new(&self.program);
        command.args(&self.arguments);
        run_beside(pid, &self.confinement, command, self.time_limit).await.map(drop)
    }

    pub(crate) fn command_line(&self) -> String {
        self.arguments.iter().fold(self.program.clone(), |line, argument| line + " " + argument)
    }
}

/// Returns the lines that show how a check has failed.
fn describe_failure(error: &CommandError) -> String {
    match error {
        CommandError::Failed { status, stderr } if stderr.is_empty() => status.to_string(),
        CommandError::Failed { status, stderr } => format!("{status}\noutput: {stderr}"),
        _ => error.to_string(),
    }
}

/// The state of the checks of one node's current process.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Health {
    Pending,
    /// Holds the lines that show how the check has failed.
    Failing(String),
    Passed,
}

/// Dropping this ends all checks.
#[derive(Default)]
pub(super) struct HealthChecks {
    state: Arc<Mutex<State>>,
    /// The task that checks each node. Dropping a set aborts its task.
    tasks: Mutex<BTreeMap<Node, JoinSet<()>>>,
}

#[derive(Default)]
struct State {
    /// The command line of each node's check.
    commands: BTreeMap<Node, String>,
    /// The number of times that each check passed before the faults.
    passes: BTreeMap<Node, u32>,
    /// The nodes whose last check before the faults passed.
    required: BTreeSet<Node>,
    /// Whether the cluster has started, and has had no fault action since.
    is_before_faults: bool,
    /// Whether a fault has been injected, as opposed to the final healing of a run without faults.
    has_had_fault: bool,
    /// The results since the last fault action, by node and process ID.
    results: BTreeMap<(Node, u32), Health>,
}

impl HealthChecks {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(super) fn on_fault(&self) {
        self.state().has_had_fault = true;
    }

    /// Ends all checks and forgets their results, because a fault action is about to outdate them.
    pub(super) async fn interrupt(&self) {
        self.state().begin_faults();
        let tasks = std::mem::take(&mut *self.tasks.lock());
        for mut task in tasks.into_values() {
            task.shutdown().await;
        }
        self.state().results.clear();
    }
}

/// Repeats the check of the process `pid` until it passes, and then waits until the node is ready.
async fn check_until_ready(
    state: Arc<Mutex<State>>,
    database: Arc<dyn Database>,
    monitor: Monitor,
    endpoint: Endpoint,
    pid: u32,
) {
    let node = endpoint.node;
    while state.lock().needs_check(node) && !monitor.exited_nodes().contains(&node) {
        let Some(check) = database.health_check(node) else { break };
        let health = match check.run(pid).await {
            Ok(()) => Health::Passed,
            Err(error) => Health::Failing(describe_failure(&error)),
        };
        let has_failed = health != Health::Passed;
        if state.lock().record((node, pid), health) {
            break;
        }
        if has_failed {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
    while monitor.has_restart_policies()
        && monitor.is_recovering(node)
        && !monitor.exited_nodes().contains(&node)
    {
        match database.is_ready(endpoint).await {
            true => monitor.on_ready(node),
            false => tokio::time::sleep(CHECK_INTERVAL).await,
        }
    }
}

impl State {
    /// Before the faults, a check runs until it has proved repeatable. Later, only required ones run.
    fn needs_check(&self, node: Node) -> bool {
        match self.is_before_faults {
            true => self.passes.get(&node).is_none_or(|passes| *passes < PASSES_BEFORE_FAULTS),
            false => self.required.contains(&node),
        }
    }

    fn record_early_pass(&mut self, node: Node) {
        *self.passes.entry(node).or_default() += 1;
        self.required.insert(node);
    }

    /// Records the result of a check, and returns whether the process needs no more checks.
    fn record(&mut self, (node, pid): (Node, u32), health: Health) -> bool {
        let has_passed = health == Health::Passed;
        if self.is_before_faults && has_passed {
            self.record_early_pass(node);
            if self.needs_check(node) {
                return false;
            }
        } else if self.is_before_faults {
            self.required.remove(&node);
        }
        self.results.insert((node, pid), health);
        has_passed
    }

    /// Returns the nodes that must pass their checks at the end. A check that was too slow to be
    /// repeated before the workload is worth the wait only after a fault.
    fn required_at_end(&self) -> BTreeSet<Node> {
        let was_repeated = |node: &Node| {
            self.passes.get(node).is_some_and(|passes| *passes >= PASSES_BEFORE_FAULTS)
        };
        self.required
            .iter()
            .copied()
            .filter(|node| self.has_had_fault || was_repeated(node))
            .collect()
    }

    /// Fixes the set of required checks. A command that fails in one healthy node may test for a
    /// role such as leader, which a fault can move, so no node must pass it.
    fn begin_faults(&mut self) {
        if !std::mem::take(&mut self.is_before_faults) {
            return;
        }
        let failing = self.results.iter().filter(|((node, _), health)| {
            matches!(health, Health::Failing(_)) && !self.passes.contains_key(node)
        });
        let commands = Vec::from_iter(failing.map(|((node, _), _)| self.commands.get(node)));
        self.required.retain(|node| !commands.contains(&self.commands.get(node)));
    }
}

impl ManagedCluster {
    /// Returns the processes of the nodes that are running and not paused.
    fn checkable_processes(&self) -> BTreeMap<Node, u32> {
        let excluded = &self.unresponsive() | &self.faults.monitor.exited_nodes();
        self.faults
            .injector
            .pids()
            .into_iter()
            .filter(|(node, _)| !excluded.contains(node))
            .collect()
    }

    /// Starts to check the nodes that `is_wanted` accepts, unless that has already happened.
    fn start_health_checks(&self, is_wanted: impl Fn(Node) -> bool) {
        let (processes, endpoints) = (self.checkable_processes(), self.handle.members.current());
        for endpoint in endpoints.iter().filter(|endpoint| is_wanted(endpoint.node)) {
            let Some(&pid) = processes.get(&endpoint.node) else { continue };
            let mut state = self.health.state();
            if let Entry::Vacant(result) = state.results.entry((endpoint.node, pid)) {
                result.insert(Health::Pending);
                let (database, monitor) = (self.database.clone(), self.faults.monitor.clone());
                let (shared, mut task) = (self.health.state.clone(), JoinSet::new());
                task.spawn(check_until_ready(shared, database, monitor, *endpoint, pid));
                self.health.tasks.lock().insert(endpoint.node, task);
            }
        }
    }

    /// Learns which checks pass before the faults. Those that fail are repeated until the first fault.
    pub(super) async fn run_first_health_checks(&self) {
        self.health.interrupt().await;
        let mut checked = BTreeSet::new();
        for node in self.faults.injector.nodes() {
            let Some(check) = self.database.health_check(node) else { continue };
            let mut state = self.health.state();
            state.commands.insert(node, check.command_line());
            if check.has_passed {
                state.record_early_pass(node);
            }
            checked.insert(node);
        }
        self.health.state().is_before_faults = true;
        self.start_health_checks(|node| checked.contains(&node));
        self.watch_recovering_nodes();
        let is_pending = |((node, _), health): (&(Node, u32), &Health)| {
            checked.contains(node) && *health == Health::Pending
        };
        let deadline = Instant::now() + FIRST_RESULT_TIMEOUT;
        while self.health.state().results.iter().any(is_pending) && Instant::now() < deadline {
            tokio::time::sleep(super::POLL_INTERVAL).await;
        }
    }

    /// Reports to the monitor when each node that has been down is ready again.
    pub(super) fn watch_recovering_nodes(&self) {
        let monitor = &self.faults.monitor;
        if monitor.has_restart_policies() {
            self.start_health_checks(|node| monitor.is_recovering(node));
        }
    }

    /// Checks that the services among `nodes` stay up, and pass the health checks that they passed
    /// before the faults.
    pub(super) async fn check_services(&self, nodes: &BTreeSet<Node>) -> Result<(), Unsettled> {
        // A service may rightly fail without a node that has been removed or lost.
        if !self.faults.injector.nodes().is_subset(nodes) {
            return Ok(());
        }
        let was_before_faults = self.health.state().is_before_faults;
        if was_before_faults {
            self.health.interrupt().await;
        }
        let monitor = &self.faults.monitor;
        // A check does not see its service's changed clock, and may rightly report damaged files.
        let excused = &monitor.nodes_affected_by(FaultCondition::Clock)
            | &monitor.nodes_affected_by(FaultCondition::DamagedFiles);
        let required = &self.health.state().required_at_end() - &excused;
        self.start_health_checks(|node| required.contains(&node));
        let unsettled = |node: Node, kind: Obstacle, why: String| {
            Err(monitor.explain(&[node].into(), Unsettled { kind, why, state: 0 }))
        };
        if let Some(RestartLoop { node, .. }) = monitor.restart_loops().into_iter().next() {
            let why = format!("{node} has not stayed up since its last restart");
            return unsettled(node, Obstacle::Unavailable, why);
        }
        let processes = self.checkable_processes();
        for node in required.into_iter().filter(|node| !monitor.has_completed(*node)) {
            let result = |pid: &u32| self.health.state().results.get(&(node, *pid)).cloned();
            let Some(check) = self.database.health_check(node) else { continue };
            let command = check.command_line();
            let why = match processes.get(&node).and_then(result) {
                Some(Health::Passed) => continue,
                Some(Health::Failing(failure)) => format!(
                    "{node} fails its health check, which it passed before the faults\n\
                     check: {command}\n{failure}"
                ),
                Some(Health::Pending) => {
                    format!("the health check of {node} has not finished\ncheck: {command}")
                }
                None => {
                    return unsettled(
                        node,
                        Obstacle::Unavailable,
                        format!("{node} is not running"),
                    );
                }
            };
            return unsettled(node, Obstacle::Unhealthy, why);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    /// Returns the required nodes, given each node's command and its results before the faults.
    fn required_after(checks: &[(&str, &[bool])]) -> Vec<u16> {
        let mut state = State { is_before_faults: true, ..State::default() };
        for (node, (command, results)) in (1..).map(Node).zip(checks) {
            state.commands.insert(node, (*command).to_owned());
            for has_passed in *results {
                assert!(state.needs_check(node), "{checks:?}");
                let health =
                    if *has_passed { Health::Passed } else { Health::Failing(String::new()) };
                state.record((node, 1), health);
            }
        }
        state.begin_faults();
        state.required.iter().map(|node| node.0).collect()
    }

    #[test]
    fn a_slow_check_is_awaited_at_the_end_only_after_a_fault() {
        let mut state = State::default();
        [1, 2, 2].map(Node).into_iter().for_each(|node| state.record_early_pass(node));
        assert_eq!(state.required_at_end(), [Node(2)].into());
        state.has_had_fault = true;
        assert_eq!(state.required_at_end(), [Node(1), Node(2)].into());
    }

    #[test]
    fn a_check_is_required_unless_it_passes_only_once_or_only_in_some_nodes() {
        let (healthy, unhealthy): (&[bool], &[bool]) = (&[true, true], &[false, false]);
        assert_eq!(required_after(&[("ping", healthy), ("ping", &[false, true])]), [1, 2]);
        assert_eq!(required_after(&[("ping", &[true, false, true]), ("ping", &[])]), [1]);
        assert_eq!(required_after(&[("init", &[true, false]), ("ping", healthy)]), [2]);
        let with_roles = [("leads", healthy), ("leads", unhealthy), ("ping", healthy)];
        assert_eq!(required_after(&with_roles), [3]);
    }
}
