//! Fault injection for clusters of real processes. Applies actions, and tracks the effect of each
//! fault until it is healed.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_harness::system::{Applied, Ended, SystemError};
use rashomon_nemesis::internal::inject::injector::outcome::Outcome;
use rashomon_nemesis::internal::inject::injector::{InjectError, Injector};
use rashomon_nemesis::internal::inject::link::LinkImpact;
use rashomon_nemesis::internal::inject::network::Network;
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::{Action, Node, NodeFault, Part, Shutdown};

use crate::cluster::monitor::Monitor;
use crate::cluster::monitor::fault_conditions::FaultCondition;

/// The fault injector and monitor of one cluster, with its active faults. `W` is the network
/// between the nodes.
#[derive(Debug)]
pub(crate) struct FaultTracker<W> {
    pub(crate) injector: Injector<W>,
    pub(crate) monitor: Monitor,
    /// The active faults, by id.
    active: BTreeMap<u64, (Action, Outcome)>,
    /// The nodes that have already been reported as unable to restart with their damaged files.
    lost: BTreeSet<Node>,
    /// The nodes that do not count towards a majority.
    pub(crate) auxiliary: BTreeSet<Node>,
}

impl<W: Network> FaultTracker<W> {
    pub(crate) fn new(injector: Injector<W>, monitor: Monitor) -> Self {
        let (lost, auxiliary) = (BTreeSet::new(), BTreeSet::new());
        FaultTracker { injector, monitor, active: BTreeMap::new(), lost, auxiliary }
    }

    /// Returns the node crashes and the log lines matching a bug pattern that were found since the
    /// last call.
    pub(crate) fn take_findings(&self) -> Vec<Finding> {
        self.check_nodes();
        self.monitor.take_findings()
    }

    /// Passes new process exits to the monitor, and has it scan the logs.
    pub(crate) fn check_nodes(&self) {
        self.monitor.check_nodes(&self.injector.take_exits());
    }

    /// Applies `action`. Checks for exited nodes first, so that the action cannot hide an earlier
    /// crash.
    async fn apply_monitored(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
    ) -> Result<Outcome, InjectError> {
        self.check_nodes();
        self.monitor.before_action(action);
        let outcome = self.injector.apply_keeping(action, kept).await?;
        self.monitor.after_action(&outcome);
        if matches!(action, Action::Shutdown(Shutdown::Stop, _)) {
            for node in &outcome.ended {
                if let Some(status) = self.injector.exit_status(*node) {
                    self.monitor.check_stop(*node, status);
                }
            }
        }
        // The monitor assumes that a heal action ends a kind of fault on all nodes. The faults in
        // `kept` stay active, so register them with the monitor again.
        for (node, fault) in kept.iter() {
            let action = Action::Node(fault, [node].into());
            self.monitor.after_action(&Outcome { ailing: vec![node], ..Outcome::of(&action) });
        }
        Ok(outcome)
    }

    /// Applies `action`; see [`Cluster::apply`](rashomon_harness::system::Cluster::apply). The
    /// caller must check whether restarted nodes came up, and update the outcome.
    pub(crate) async fn apply(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
    ) -> Result<Outcome, SystemError> {
        Ok(self.apply_monitored(action, kept).await?)
    }

    /// Like [`FaultTracker::apply`], but skips a fault that a third-party binary does not support, and
    /// records the reason.
    pub(crate) async fn apply_or_skip(
        &mut self,
        action: &Action,
        ids: (Option<u64>, &[u64]),
    ) -> Result<Applied, SystemError> {
        self.apply_or_skip_keeping(action, &KeptFaults::default(), ids).await
    }

    /// Like [`FaultTracker::apply_or_skip`], but an action that heals faults leaves those in `kept`
    /// active.
    pub(crate) async fn apply_or_skip_keeping(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
        (fault, ends): (Option<u64>, &[u64]),
    ) -> Result<Applied, SystemError> {
        match self.apply_monitored(action, kept).await {
            Ok(mut outcome) => {
                if matches!(action, Action::Heal | Action::Cure(_) | Action::Restart(_)) {
                    outcome.restarted.extend(self.restart_after_expected_exits().await?);
                    outcome.lost.extend(self.take_unrecoverable_nodes()?);
                }
                Ok(self.record_outcome(action, outcome, (fault, ends)))
            }
            Err(error) => self.skip_if_unsupported(action, error, (fault, ends)),
        }
    }

    /// Records a fault as skipped if `error` means that the binary or the platform does not support
    /// it. Any other `error` is returned.
    pub(crate) fn skip_if_unsupported(
        &mut self,
        action: &Action,
        error: InjectError,
        (fault, ends): (Option<u64>, &[u64]),
    ) -> Result<Applied, SystemError> {
        if fault.is_none() || !error.is_unsupported() {
            return Err(error.into());
        }
        self.monitor.after_action(&Outcome::default());
        let mut applied = self.record_outcome(action, Outcome::default(), (fault, ends));
        applied.observed = format!("skipped: {error}");
        Ok(applied)
    }

    /// Restarts the nodes whose exit was expected, as a service manager would, and returns them. A
    /// node with an injected I/O error is restarted even if it is still running, because it may
    /// refuse to work until it is restarted.
    async fn restart_after_expected_exits(&mut self) -> Result<Vec<Node>, InjectError> {
        let mut failed = self.monitor.nodes_affected_by(FaultCondition::InjectedIoError);
        let down = self.injector.cluster(None).down;
        failed.retain(|node| !down.contains(node));
        if !failed.is_empty() {
            let kill = Action::Shutdown(Shutdown::Kill, failed.clone());
            self.apply_monitored(&kill, &KeptFaults::default()).await?;
        }
        let mut nodes = self.monitor.take_nodes_to_restart();
        let exited = self.injector.crashed()?;
        nodes.retain(|node| exited.iter().any(|(exited, _)| exited == node));
        nodes.extend(failed);
        if nodes.is_empty() {
            return Ok(Vec::new());
        }
        Ok(self.apply_monitored(&Action::Restart(nodes), &KeptFaults::default()).await?.restarted)
    }

    /// Restarts the nodes whose restart policy has waited long enough.
    #[cfg(target_os = "linux")]
    pub(crate) async fn restart_due_nodes(&mut self) -> Result<(), InjectError> {
        let nodes = self.monitor.due_restarts();
        if !nodes.is_empty() {
            self.apply_monitored(&Action::Restart(nodes), &KeptFaults::default()).await?;
        }
        Ok(())
    }

    /// Returns the nodes that cannot restart because their files are damaged, and that no earlier
    /// call has returned. Returns none unless such nodes are a minority, because only then can the
    /// test continue without them.
    fn take_unrecoverable_nodes(&mut self) -> Result<Vec<Node>, InjectError> {
        let damaged = self.monitor.nodes_affected_by(FaultCondition::DamagedFiles);
        let mut lost: Vec<Node> =
            self.injector.crashed()?.into_iter().map(|(node, _)| node).collect();
        lost.retain(|node| damaged.contains(node));
        let counted = &self.injector.cluster(None).nodes - &self.auxiliary;
        if 2 * lost.iter().filter(|node| counted.contains(node)).count() >= counted.len() {
            return Ok(Vec::new());
        }
        lost.retain(|node| self.lost.insert(*node));
        Ok(lost)
    }

    /// Records `fault` as active. Reports whether it took effect, and whether each of the faults
    /// that the action healed (`ends`) did.
    pub(crate) fn record_outcome(
        &mut self,
        action: &Action,
        outcome: Outcome,
        (fault, ends): (Option<u64>, &[u64]),
    ) -> Applied {
        let affected_nodes = !outcome.ended.is_empty()
            || outcome.ailing.iter().any(|node| self.can_notice(action, *node));
        let applied = Applied {
            took_effect: affected_nodes || !outcome.damaged.is_empty(),
            observed: outcome.to_string(),
            ended: ends.iter().filter_map(|id| self.finish_fault(*id, action, &outcome)).collect(),
            lost: outcome.lost.clone(),
        };
        if let Some(fault) = fault {
            self.active.insert(fault, (action.clone(), outcome));
        }
        applied
    }

    /// Returns `false` if `action` fills a disk on which an unmodified binary keeps no files.
    fn can_notice(&self, action: &Action, node: Node) -> bool {
        W::HEARD
            || !matches!(action, Action::Node(NodeFault::FullDisk, _))
            || self.injector.has_data_files(node)
    }

    /// Stops tracking `fault`, which `action` has healed, and reports whether the fault took
    /// effect.
    fn finish_fault(&mut self, fault: u64, action: &Action, outcome: &Outcome) -> Option<Ended> {
        let (injected, effect) = self.active.remove(&fault)?;
        let (took_effect, observed) = match (&injected, action) {
            // Whether a network fault affected any traffic is known only when it is healed. The
            // effect of a kill is known at injection.
            (Action::Link(..), _) => {
                (LinkImpact::any_of(&injected, &outcome.healed), outcome.to_string())
            }
            (Action::Node(node_fault, _), _) => {
                // A low-memory or full-disk fault took effect only if the node exited. Third-party
                // databases may instead reject writes, which cannot be observed here, so their disk
                // faults count as effective if they keep files on that disk.
                let may_keep_running = !W::HEARD && node_fault.part() == Part::Disk;
                let was_affected = |node: &Node| {
                    !node_fault.exhausts_resource()
                        || may_keep_running && self.can_notice(&injected, *node)
                        || outcome.restarted.contains(node)
                };
                (effect.ailing.iter().any(was_affected), format!("{effect}; {outcome}"))
            }
            _ => (!effect.ended.is_empty(), effect.to_string()),
        };
        Some(Ended { fault, took_effect, observed, discarded_nothing: false })
    }

    /// Stops all nodes at the end of a run, and returns a finding for each that crashes instead.
    /// `names` are those of n1, n2 and so on, if they have their own.
    #[cfg(target_os = "linux")]
    pub(crate) async fn stop(self, grace: std::time::Duration, names: &[String]) -> Vec<Finding> {
        self.check_nodes();
        let running = BTreeSet::from_iter(self.injector.pids().into_iter().map(|(node, _)| node));
        let running = &running - &self.monitor.exited_nodes();
        let mut crashes = Vec::new();
        for (node, ended) in self.injector.stop_each(grace).await {
            // A node that cannot be stopped is killed, so an error needs no handling.
            let status = ended.ok().filter(|_| running.contains(&node));
            let crash = status.and_then(|status| self.monitor.check_final_stop(node, status));
            let Some(mut crash) = crash else { continue };
            let number = node.to_string();
            let name = names.get(usize::from(node.0) - 1).unwrap_or(&number);
            crash.message = format!("after the test, {}", crash.message.replacen(&number, name, 1));
            crashes.push(crash);
        }
        crashes
    }

    /// Returns the link faults among `faults` that have affected any traffic.
    pub(crate) fn took_effect(&self, mut faults: Vec<u64>, impacts: &[LinkImpact]) -> Vec<u64> {
        let action = |fault: &u64| self.active.get(fault).map(|(action, _)| action);
        faults.retain(|fault| {
            action(fault).is_some_and(|action| LinkImpact::any_of(action, impacts))
        });
        faults
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use rashomon_nemesis::Node;
    use rashomon_nemesis::internal::inject::clock::ClockError;
    use rashomon_nemesis::internal::inject::injector::{InjectError, Injector};
    use rashomon_nemesis::internal::inject::link::Links;
    use rashomon_nemesis::internal::inject::processes::process::ProcessError;

    use super::*;
    use crate::cluster::monitor::rules::Rules;

    #[tokio::test]
    async fn an_unsupported_fault_is_skipped_and_the_reason_is_recorded() {
        let links = Links::open([]).await.expect("no ports are needed");
        let mut faults =
            FaultTracker::new(Injector::new(links, []), Monitor::new(Rules::default()));
        let action = "clock-jump n1 by 1s".parse().expect("an action");
        let mut skip =
            |error: InjectError| faults.skip_if_unsupported(&action, error, (Some(1), &[]));
        let aarch64 =
            skip(ClockError::Processor { machine: 183 }.into()).expect("the fault is skipped");
        assert!(!aarch64.took_effect);
        assert!(
            aarch64
                .observed
                .starts_with("skipped: clock faults for external processes need x86-64")
        );
        let source = std::io::ErrorKind::Unsupported.into();
        assert!(skip(ProcessError::End { node: Node(1), source }.into()).is_ok());
        assert!(skip(ClockError::Gone { pid: 1 }.into()).is_err());
    }
}
