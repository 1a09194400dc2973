//! Detects node failures that clients cannot see: unexpected exits, log lines that indicate a bug,
//! decreasing terms and diverged replicas.
//!
//! The monitor only reports. It never restarts a node or ends a run.

pub(crate) mod evidence;
#[cfg(test)]
mod excuse_tests;
pub(crate) mod fault_conditions;
mod injected_errors;
pub(crate) mod log;
#[cfg(test)]
mod program_tests;
#[cfg(target_os = "linux")]
pub(crate) mod refusals;
#[cfg(target_os = "linux")]
pub(crate) mod replicas;
#[cfg(test)]
mod restart_tests;
pub(crate) mod restarts;
pub(crate) mod rules;
#[cfg(target_os = "linux")]
pub(crate) mod startup;
mod terms;
mod watched_node;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};
use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_harness::internal::results::obstacle::Obstacle;
use rashomon_harness::system::{Leader, Unsettled};
use rashomon_nemesis::internal::inject::injector::outcome::Outcome;
use rashomon_nemesis::{Action, FileFault, Node, Shutdown};

use fault_conditions::{FaultCondition, FaultConditions};
#[cfg(target_os = "linux")]
use refusals::describe_refusal;
#[cfg(target_os = "linux")]
use replicas::ReplicaProperties;
use restarts::{ExitCause, Outages};
use rules::Rules;
use watched_node::WatchedNode;

/// A fault that can destroy data which a node has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DataLossFault {
    DamagedFiles,
    PowerLoss,
}

/// Watches the nodes of one cluster. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Monitor(Arc<Mutex<MonitorState>>);

#[derive(Debug, Default)]
struct MonitorState {
    rules: Rules,
    fault_conditions: FaultConditions,
    nodes: BTreeMap<Node, WatchedNode>,
    /// Nodes that are not monitored, because a fault action on them is in progress, failed or was
    /// cancelled, so that their state is unknown.
    ignored: BTreeSet<Node>,
    /// The nodes for which an exit with status 0 is not a crash.
    may_complete: BTreeSet<Node>,
    /// Whether the cluster is starting for the first time.
    is_starting: bool,
    /// Whether a crash during a `stop` fault was reported.
    has_crashed_during_stop: bool,
    terms: terms::TermChecker,
    #[cfg(target_os = "linux")]
    replicas: replicas::ReplicaComparer,
    /// The kinds of data-destroying fault that were injected into any node.
    losses: BTreeSet<DataLossFault>,
    /// The time at which each node last got an injected I/O error.
    #[cfg(target_os = "linux")]
    last_io_errors: BTreeMap<Node, Instant>,
    findings: Vec<Finding>,
}

impl Monitor {
    pub(crate) fn new(rules: Rules) -> Self {
        let terms = terms::TermChecker::new(rules.has_raft_terms);
        Monitor(Arc::new(Mutex::new(MonitorState { rules, terms, ..MonitorState::default() })))
    }

    fn state(&self) -> MutexGuard<'_, MonitorState> {
        self.0.lock()
    }

    /// Starts watching a node. `address` is where it serves clients, if that is fixed.
    pub(crate) fn watch(&self, node: Node, log: PathBuf, address: Option<SocketAddr>) {
        self.state().nodes.insert(node, WatchedNode::new(log, address));
    }

    /// Records that `supervisor` traces a watched node, and so may be the cause of its failures.
    #[cfg(target_os = "linux")]
    pub(crate) fn set_supervisor(
        &self,
        node: Node,
        supervisor: Option<rashomon_nemesis::internal::inject::supervisor::Supervisor>,
    ) {
        self.state().nodes.entry(node).and_modify(|watched| watched.supervisor = supervisor);
    }

    /// Stops watching a node, because it was permanently removed or its failure to start is already
    /// reported as an error.
    pub(crate) fn forget(&self, node: Node) {
        self.state().nodes.remove(&node);
    }

    /// Records that a node is joining or leaving the cluster, or that it has become a member.
    #[cfg(target_os = "linux")]
    pub(crate) fn set_member(&self, node: Node, is_member: bool) {
        let fault_conditions = &mut self.state().fault_conditions;
        match is_member {
            true => fault_conditions
                .mark_healed(|of, it| (of, it) == (node, FaultCondition::Membership)),
            false => fault_conditions.mark_active(node, FaultCondition::Membership),
        }
    }

    /// Records that an I/O error is about to be injected into a system call of `node`. An exit of
    /// the node is then expected, and the node is restarted afterwards.
    #[cfg(target_os = "linux")]
    pub(crate) fn expect_io_error(&self, node: Node) {
        let mut state = self.state();
        state.fault_conditions.mark_active(node, FaultCondition::InjectedIoError);
        state.last_io_errors.insert(node, Instant::now());
    }

    /// Returns the reason why a command that has run inside `node` since `started` may have failed.
    #[cfg(target_os = "linux")]
    pub(crate) fn excuse_command(
        &self,
        node: Node,
        started: Instant,
    ) -> Option<rashomon_harness::internal::system::command_environment::Excuse> {
        use rashomon_harness::internal::system::command_environment::Excuse;
        let state = self.state();
        let refused = state.nodes.get(&node)?.supervisor.as_ref().and_then(|it| it.refused_call());
        if let Some(call) = refused.filter(|it| it.explains_failure) {
            return Some(Excuse::Harness(describe_refusal(node, call)));
        }
        // An error goes to one call, so it excuses no command that started later.
        let has_had_error = state.last_io_errors.get(&node).is_some_and(|time| *time >= started);
        let mut conditions = state.fault_conditions.since(node, started);
        conditions.retain(|it| has_had_error || *it != FaultCondition::InjectedIoError);
        conditions.into_iter().find_map(FaultCondition::as_excuse).map(Excuse::Fault)
    }

    /// Suspends monitoring of the nodes that `action` targets, until [`Monitor::after_action`] is called.
    pub(crate) fn before_action(&self, action: &Action) {
        let mut state = self.state();
        if let Action::Shutdown(_, nodes) | Action::Node(_, nodes) | Action::Restart(nodes) = action
        {
            state.ignored.extend(nodes);
        }
        if let Action::Restart(nodes) = action {
            for (_, watched) in state.nodes.iter_mut().filter(|(node, _)| nodes.contains(node)) {
                watched.before_restart();
            }
        }
    }

    /// Resumes monitoring after a fault action, and records which nodes the action affected.
    pub(crate) fn after_action(&self, outcome: &Outcome) {
        let mut state = self.state();
        state.ignored.clear();
        let applied = match &outcome.action {
            Some(Action::Node(fault, _)) => {
                Action::Node(*fault, outcome.ailing.iter().copied().collect())
            }
            Some(Action::File(fault, _)) => {
                Action::File(*fault, outcome.damaged.iter().map(|(node, _)| *node).collect())
            }
            Some(action) => action.clone(),
            None => return,
        };
        match applied {
            // A stop is no excuse for a node that had exited just before it.
            Action::Shutdown(Shutdown::Stop, _) => {
                for node in &outcome.ended {
                    state.fault_conditions.mark_active(*node, FaultCondition::Stopping);
                }
            }
            _ => state.fault_conditions.on_action(&applied),
        }
        if let Action::Shutdown(_, nodes) = &applied {
            let named = state.nodes.iter_mut().filter(|(node, _)| nodes.contains(node));
            for restarts in named.filter_map(|(_, watched)| watched.restarts.as_mut()) {
                restarts.is_held_down = true;
            }
        }
        for node in &outcome.ended {
            state.fault_conditions.mark_active(*node, FaultCondition::Recovering);
            if let Some(restarts) = state.nodes.get_mut(node).and_then(|own| own.restarts.as_mut())
            {
                restarts.on_shutdown();
            }
        }
        for node in &outcome.restarted {
            state.terms.on_restart(*node, Instant::now());
            state.nodes.entry(*node).and_modify(WatchedNode::after_restart);
        }
        if matches!(&applied, Action::File(fault, nodes) if *fault != FileFault::Save && !nodes.is_empty())
        {
            state.terms.disable();
            state.losses.insert(DataLossFault::DamagedFiles);
        }
        if matches!(&applied, Action::Shutdown(Shutdown::PowerLoss, _)) {
            state.losses.insert(DataLossFault::PowerLoss);
        }
    }

    /// Whether a data-destroying fault of the kind `loss` was injected into any node.
    #[cfg(target_os = "linux")]
    pub(crate) fn was_injected(&self, loss: DataLossFault) -> bool {
        self.state().losses.contains(&loss)
    }

    /// Records a finding about the replicas' data. `excused` lists the faults that the store does
    /// not claim to survive. If one of them was injected, the finding is reported but does not
    /// affect the verdict.
    #[cfg(target_os = "linux")]
    pub(crate) fn report_replica_finding(&self, mut finding: Finding, excused: &[DataLossFault]) {
        let mut state = self.state();
        if let Some(loss) = excused.iter().find(|loss| state.losses.contains(loss)) {
            finding.waived = true;
            finding.message += match loss {
                DataLossFault::DamagedFiles => {
                    "; the store does not claim to survive damaged files"
                }
                DataLossFault::PowerLoss => {
                    "; with these settings, the store does not claim to survive a power loss"
                }
            };
        }
        state.findings.push(finding);
    }

    /// Compares replicas that have applied the same log, and [reports](Self::report_replica_finding) a difference
    /// that has persisted.
    ///
    /// # Errors
    /// Describes a difference that is too recent to report, and may still go away.
    #[cfg(target_os = "linux")]
    pub(crate) fn compare_replicas(
        &self,
        replicas: &BTreeMap<Node, ReplicaProperties>,
        excused: &[DataLossFault],
    ) -> Result<(), String> {
        let comparison = self.state().replicas.observe(replicas, Instant::now());
        match comparison {
            replicas::ReplicaComparison::Done => {}
            replicas::ReplicaComparison::Pending(difference) => return Err(difference),
            replicas::ReplicaComparison::Diverged(finding) => {
                self.report_replica_finding(finding, excused);
            }
        }
        Ok(())
    }

    /// Compares the term of `leader` with those of earlier leaders. `sent_at` is the time at which
    /// the leader query was sent. `excused` lists the faults that the store does not claim to survive.
    pub(crate) fn check_leader_term(
        &self,
        leader: Leader,
        sent_at: Instant,
        excused: &[DataLossFault],
    ) {
        let MonitorState { fault_conditions, terms, findings, losses, .. } = &mut *self.state();
        if excused.iter().any(|loss| losses.contains(loss)) {
            terms.disable();
        }
        let is_partitioned = fault_conditions.is_active(leader.node, FaultCondition::Partition);
        findings.extend(terms.observe(leader, is_partitioned, (sent_at, Instant::now())));
    }

    /// Lets `node` exit with status 0, as a helper does that has done its job.
    #[cfg(target_os = "linux")]
    pub(crate) fn allow_completion(&self, node: Node) {
        self.state().may_complete.insert(node);
    }

    /// Whether `node` is a helper that has ever exited with status 0.
    #[cfg(target_os = "linux")]
    pub(crate) fn has_completed(&self, node: Node) -> bool {
        self.state().nodes.get(&node).is_some_and(|watched| watched.has_completed)
    }

    /// Checks the new lines of all logs for bug patterns, and checks whether `exits` are crashes.
    /// `exits` are the process exits that no kill, stop or power loss caused.
    pub(crate) fn check_nodes(&self, exits: &[(Node, ExitStatus)]) {
        let MonitorState {
            rules,
            fault_conditions,
            nodes,
            ignored,
            may_complete,
            is_starting,
            findings,
            ..
        } = &mut *self.state();
        let now = Instant::now();
        let is_completion =
            |node: &Node, status: &ExitStatus| status.success() && may_complete.contains(node);
        // Nodes that exit together are no excuse for each other, unless they report a lost connection.
        let current_outage = |(node, _): &(Node, ExitStatus)| {
            let outage =
                nodes.get(node)?.restarts.as_ref()?.outage_at(*node, fault_conditions, now);
            Some((*node, is_starting.then_some(ExitCause::Starting).or(outage)?))
        };
        let current_outages = BTreeMap::from_iter(exits.iter().filter_map(current_outage));
        for (node, _) in exits.iter().filter(|(node, status)| !is_completion(node, status)) {
            fault_conditions.mark_active(*node, FaultCondition::Recovering);
        }
        for (node, watched) in nodes.iter_mut().filter(|(node, _)| !ignored.contains(node)) {
            let mut exit = exits.iter().find(|(of, _)| of == node).map(|(_, status)| *status);
            if let Some(status) = exit.take_if(|status| is_completion(node, status)) {
                watched.on_completion(status);
            }
            let restarts = watched.restarts.as_ref().filter(|_| exit.is_some());
            let earlier = restarts.map(|own| own.outages_since_launch(*node, fault_conditions));
            let current = current_outages.get(node).copied();
            let outages = Outages { current, ..earlier.unwrap_or_default() };
            let conditions = fault_conditions.of(*node, now);
            let mut found = watched.check(*node, exit, rules, &conditions, outages);
            #[cfg(target_os = "linux")]
            if !found.is_empty()
                && let Some(call) = watched.supervisor.as_ref().and_then(|it| it.refused_call())
            {
                found.iter_mut().for_each(|it| refusals::attribute_to_refusal(it, *node, call));
            }
            findings.append(&mut found);
        }
    }

    /// Checks whether `node`, which was asked to stop and ended with `status`, crashed instead.
    pub(crate) fn check_stop(&self, node: Node, status: ExitStatus) {
        let crash = self.crash_during_stop(node, status);
        let mut state = self.state();
        state.has_crashed_during_stop |= crash.as_ref().is_some_and(Finding::is_certain_violation);
        state.findings.extend(crash);
    }

    /// Like [`check_stop`](Self::check_stop), but for the stop after the test. Returns the crash,
    /// unless it is waived or a `stop` fault has already shown one.
    #[cfg(target_os = "linux")]
    pub(crate) fn check_final_stop(&self, node: Node, status: ExitStatus) -> Option<Finding> {
        let crash = self.crash_during_stop(node, status).filter(Finding::is_certain_violation);
        crash.filter(|_| !self.state().has_crashed_during_stop)
    }

    fn crash_during_stop(&self, node: Node, status: ExitStatus) -> Option<Finding> {
        let MonitorState { rules, fault_conditions, nodes, .. } = &mut *self.state();
        let conditions = fault_conditions.of(node, Instant::now());
        let watched = nodes.get_mut(&node)?;
        // A service may lose its connection to another that is stopped with it.
        let restarts = watched.restarts.as_ref();
        let outages = restarts.map(|own| own.outages_since_launch(node, fault_conditions));
        watched.check_stop(node, status, rules, conditions, outages.unwrap_or_default())
    }

    /// Replaces the reason in `unsettled` if one of `nodes` has exited, which is more specific. The
    /// lines after the first quote that node's log.
    pub(crate) fn explain(&self, nodes: &BTreeSet<Node>, unsettled: Unsettled) -> Unsettled {
        let state = self.state();
        let exit = nodes.iter().find_map(|node| state.nodes.get(node)?.exit.as_ref());
        let is_missing_data = matches!(unsettled.kind, Obstacle::DataLost | Obstacle::ReplicaLost);
        match exit.filter(|_| !is_missing_data) {
            Some(Finding { message, details, exit, .. }) => {
                let kind = exit.map_or(Obstacle::Unhealthy, Obstacle::Exited);
                let why = details.iter().fold(message.clone(), |why, line| why + "\n" + line);
                Unsettled { kind, why, ..unsettled }
            }
            None => unsettled,
        }
    }

    /// Returns the nodes that have exited by themselves, and were not restarted.
    #[cfg(target_os = "linux")]
    pub(crate) fn exited_nodes(&self) -> BTreeSet<Node> {
        self.state().nodes.iter().filter(|it| it.1.exit.is_some()).map(|it| *it.0).collect()
    }

    /// Returns the nodes that made an expected exit since the last call, and need a restart.
    pub(crate) fn take_nodes_to_restart(&self) -> BTreeSet<Node> {
        let take = |(node, watched): (&Node, &mut WatchedNode)| {
            let is_held_down = watched.restarts.as_ref().is_some_and(|own| own.is_held_down);
            (std::mem::take(&mut watched.needs_restart) && !is_held_down).then_some(*node)
        };
        self.state().nodes.iter_mut().filter_map(take).collect()
    }

    /// Returns the nodes that the fault condition `condition` currently affects.
    pub(crate) fn nodes_affected_by(&self, condition: FaultCondition) -> BTreeSet<Node> {
        let (state, now) = (self.state(), Instant::now());
        let is_in = |node: &Node| state.fault_conditions.of(*node, now).contains(&condition);
        state.nodes.keys().copied().filter(is_in).collect()
    }

    pub(crate) fn take_findings(&self) -> Vec<Finding> {
        std::mem::take(&mut self.state().findings)
    }
}

/// Returns whether `rules` report a violation for a node that logs `log`, and then ends with the
/// wait status `status`, if one is given.
#[cfg(test)]
pub(crate) fn is_violation(rules: Rules, log: &str, status: Option<i32>) -> bool {
    use std::os::unix::process::ExitStatusExt;

    let (file, monitor) = (tempfile::NamedTempFile::new().unwrap(), Monitor::new(rules));
    std::fs::write(&file, format!("{log}\n")).unwrap();
    monitor.watch(Node(1), file.path().to_owned(), None);
    monitor.check_nodes(status.map(|raw| (Node(1), ExitStatus::from_raw(raw))).as_slice());
    monitor.take_findings().iter().any(Finding::is_certain_violation)
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::TcpListener;
    use std::os::unix::process::ExitStatusExt;
    use std::time::Duration;

    use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
    use rashomon_nemesis::Node;
    use rashomon_nemesis::internal::inject::injector::outcome::Outcome;
    use rustix::process::Signal;

    use super::*;
    use crate::cluster::monitor::evidence::exit_finding;
    use crate::cluster::monitor::rules::ExpectedExit;

    const N1: Node = Node(1);

    fn messages(monitor: &Monitor, exits: &[(Node, ExitStatus)]) -> Vec<String> {
        monitor.check_nodes(exits);
        monitor.take_findings().into_iter().map(|finding| finding.message).collect()
    }

    #[test]
    fn a_log_pattern_is_reported_once_and_is_ignored_during_a_power_loss() {
        let mut log = tempfile::NamedTempFile::new().unwrap();
        let monitor = Monitor::new(Rules::with_patterns(&["^panic"]));
        monitor.watch(N1, log.path().to_owned(), None);
        monitor.after_action(&Outcome::of(&"power-loss n1".parse().unwrap()));
        writeln!(log, "panic: I/O error").unwrap();
        assert_eq!(messages(&monitor, &[]), [""; 0]);
        monitor.after_action(&Outcome::of(&"restart n1".parse().unwrap()));
        writeln!(log, "do not panic").unwrap();
        assert_eq!(messages(&monitor, &[]), [""; 0]);
        writeln!(log, "panic: one\npanic: two").unwrap();
        assert_eq!(messages(&monitor, &[]), ["n1 logged a line that matches `^panic`: panic: one"]);
        writeln!(log, "panic: three").unwrap();
        assert_eq!(messages(&monitor, &[]), [""; 0]);
    }

    #[test]
    fn a_log_pattern_is_found_anywhere_in_a_burst_of_output() {
        let dump = format!("{}\n", "x".repeat(1023)).repeat(5 << 10);
        for (before, after) in [("", &*dump), (&*dump, ""), (&*dump, &*dump)] {
            let mut log = tempfile::NamedTempFile::new().unwrap();
            let monitor = Monitor::new(Rules::with_patterns(&["^panic"]));
            monitor.watch(N1, log.path().to_owned(), None);
            write!(log, "{before}panic: one\n{after}").unwrap();
            let expected = "n1 logged a line that matches `^panic`: panic: one";
            assert_eq!(messages(&monitor, &[]), [expected]);
        }
    }

    #[test]
    fn a_daemonised_server_counts_as_crashed_when_its_port_closes() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let monitor = Monitor::new(Rules { may_detach: true, ..Rules::default() });
        monitor.watch(N1, PathBuf::new(), server.local_addr().ok());
        assert_eq!(messages(&monitor, &[(N1, ExitStatus::from_raw(0))]), [""; 0]);
        drop(server);
        // Poll repeatedly, because a child process that another test is spawning can inherit the
        // socket and keep the port open for a moment.
        let polls = (0..200).map(|_| {
            std::thread::sleep(Duration::from_millis(10));
            messages(&monitor, &[])
        });
        let found = polls.flatten().next().expect("a finding");
        assert!(found.starts_with("n1 stopped accepting connections"), "{found}");
        assert_eq!(messages(&monitor, &[]), [""; 0]);
    }

    #[test]
    fn a_log_beyond_the_size_limit_fails_the_run() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let monitor = Monitor::default();
        monitor.watch(N1, log.path().to_owned(), None);
        // A sparse file takes no space.
        log.as_file().set_len(1 << 30).unwrap();
        assert_eq!(messages(&monitor, &[]), [""; 0]);
        log.as_file().set_len(2 << 30).unwrap();
        monitor.check_nodes(&[]);
        let [finding] = &monitor.take_findings()[..] else { panic!("one finding") };
        assert_eq!(finding.kind, FindingKind::RunFailed);
        assert!(finding.message.starts_with("n1 wrote more than 1"), "{}", finding.message);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_replica_finding_is_waived_only_after_a_fault_that_may_lose_data() {
        for (action, excused, is_waived) in [
            ("power-loss n1", DataLossFault::PowerLoss, true),
            ("power-loss n1", DataLossFault::DamagedFiles, false),
            ("kill n1", DataLossFault::PowerLoss, false),
        ] {
            let monitor = Monitor::default();
            monitor.after_action(&Outcome::of(&action.parse().unwrap()));
            monitor
                .report_replica_finding(Finding::new(FindingKind::Invariant, "differ"), &[excused]);
            assert_eq!(monitor.take_findings()[0].waived, is_waived, "{action}");
        }
    }

    #[test]
    fn a_built_in_log_line_excuses_an_exit_but_not_a_crash() {
        let rules = Rules::default().with_expected_exit(ExpectedExit::with_log_line("no quorum"));
        for code in [0, 1, 2, 255] {
            assert!(!is_violation(rules.clone(), "no quorum", Some(code << 8)), "{code}");
            assert!(is_violation(rules.clone(), "other", Some(code << 8)), "{code}");
        }
        for signal in [Signal::ABORT, Signal::BUS, Signal::FPE, Signal::ILL, Signal::SEGV] {
            for status in [signal.as_raw(), (128 + signal.as_raw()) << 8] {
                assert!(is_violation(rules.clone(), "no quorum", Some(status)), "{status}");
            }
        }
    }

    #[test]
    fn an_exit_by_sigterm_is_not_a_crash() {
        let finding = |signal| exit_finding("n1", ExitStatus::from_raw(signal), "", b"");
        assert_eq!(finding(11).message, "n1 crashed with signal 11 (SIGSEGV)");
        assert_eq!(
            (finding(9).kind, finding(15).kind),
            (FindingKind::Crash, FindingKind::RunFailed)
        );
    }
}
