//! Faults on real processes, for every cluster that is made of some: carries actions out, and remembers
//! what each fault did until it ends.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::verdict::Finding;
use rashomon_harness::system::{Applied, Ended, SystemError};
use rashomon_nemesis::{
    Action, Bite, InjectError, Injector, KeptFaults, Network, Node, Outcome, Part, Shutdown,
};

use crate::monitor::{Circumstance, Monitor};

/// The processes of a cluster and what joins them.
#[derive(Debug)]
pub(crate) struct Faults<W> {
    pub(crate) injector: Injector<W>,
    pub(crate) monitor: Monitor,
    /// The faults that stand, by their numbers.
    standing: BTreeMap<u64, (Action, Outcome)>,
    /// The nodes that were reported as lost.
    lost: BTreeSet<Node>,
}

impl<W: Network> Faults<W> {
    pub(crate) fn new(injector: Injector<W>, monitor: Monitor) -> Self {
        Faults { injector, monitor, standing: BTreeMap::new(), lost: BTreeSet::new() }
    }

    /// Returns the crashes and log matches since the last call.
    pub(crate) fn take_findings(&self) -> Vec<Finding> {
        self.poll();
        self.monitor.take_findings()
    }

    /// Lets the monitor examine the nodes.
    pub(crate) fn poll(&self) {
        self.monitor.poll(&self.injector.take_exits());
    }

    /// Carries out an action. The nodes are examined first, so that the action cannot hide a crash.
    async fn inject(&mut self, action: &Action, kept: &KeptFaults) -> Result<Outcome, InjectError> {
        self.poll();
        self.monitor.before(action);
        let outcome = self.injector.apply_keeping(action, kept).await?;
        self.monitor.after(&outcome);
        // To the monitor, a cure ends the faults of all nodes.
        for (node, fault) in kept.iter() {
            let action = Action::Node(fault, [node].into());
            self.monitor.after(&Outcome { ailing: vec![node], ..Outcome::of(&action) });
        }
        Ok(outcome)
    }

    /// Carries out an action; see [`Cluster::apply`](rashomon_harness::system::Cluster::apply). What the
    /// nodes made of a restart is for the caller to find out and to put into the outcome.
    pub(crate) async fn apply(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
    ) -> Result<Outcome, SystemError> {
        Ok(self.inject(action, kept).await?)
    }

    /// The same for programs that others built: what cannot be done to them is skipped, with a word.
    pub(crate) async fn try_to_apply(
        &mut self,
        action: &Action,
        ids: (Option<u64>, &[u64]),
    ) -> Result<Applied, SystemError> {
        self.try_to_apply_keeping(action, &KeptFaults::default(), ids).await
    }

    /// Like [`Faults::try_to_apply`], but a cure leaves the faults in `kept` active.
    pub(crate) async fn try_to_apply_keeping(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
        (fault, ends): (Option<u64>, &[u64]),
    ) -> Result<Applied, SystemError> {
        match self.inject(action, kept).await {
            Ok(mut outcome) => {
                if matches!(action, Action::Heal | Action::Cure(_) | Action::Restart(_)) {
                    outcome.restarted.extend(self.restart_after_expected_exits().await?);
                    outcome.lost.extend(self.take_lost()?);
                }
                Ok(self.concluded(action, outcome, (fault, ends)))
            }
            Err(error) => self.skip_if_unsupported(action, error, (fault, ends)),
        }
    }

    /// Records a fault as skipped if the program or the platform cannot have it. Returns any other `error`.
    pub(crate) fn skip_if_unsupported(
        &mut self,
        action: &Action,
        error: InjectError,
        (fault, ends): (Option<u64>, &[u64]),
    ) -> Result<Applied, SystemError> {
        if fault.is_none() || !error.is_unsupported() {
            return Err(error.into());
        }
        self.monitor.after(&Outcome::default());
        let mut applied = self.concluded(action, Outcome::default(), (fault, ends));
        applied.observed = format!("skipped: {error}");
        Ok(applied)
    }

    /// Restarts the nodes that exited by design, as a supervisor would, and returns them. A node with a failed disk call
    /// is restarted even if it runs, because it may refuse to work until then.
    async fn restart_after_expected_exits(&mut self) -> Result<Vec<Node>, InjectError> {
        let mut failed = self.monitor.nodes_in(Circumstance::FailedCall);
        let down = self.injector.cluster(None).down;
        failed.retain(|node| !down.contains(node));
        if !failed.is_empty() {
            let kill = Action::Shutdown(Shutdown::Kill, failed.clone());
            self.inject(&kill, &KeptFaults::default()).await?;
        }
        let mut nodes = self.monitor.take_restartable();
        let exited = self.injector.crashed()?;
        nodes.retain(|node| exited.iter().any(|(exited, _)| exited == node));
        nodes.extend(failed);
        if nodes.is_empty() {
            return Ok(Vec::new());
        }
        Ok(self.inject(&Action::Restart(nodes), &KeptFaults::default()).await?.restarted)
    }

    /// Returns the nodes that have newly refused to start with damaged files. The run goes on without them, if they are a
    /// minority.
    fn take_lost(&mut self) -> Result<Vec<Node>, InjectError> {
        let damaged = self.monitor.nodes_in(Circumstance::DamagedFiles);
        let mut lost: Vec<Node> =
            self.injector.crashed()?.into_iter().map(|(node, _)| node).collect();
        lost.retain(|node| damaged.contains(node));
        if 2 * lost.len() >= self.injector.cluster(None).nodes.len() {
            return Ok(Vec::new());
        }
        lost.retain(|node| self.lost.insert(*node));
        Ok(lost)
    }

    /// What an outcome says of this fault and of those that it ends.
    pub(crate) fn concluded(
        &mut self,
        action: &Action,
        outcome: Outcome,
        (fault, ends): (Option<u64>, &[u64]),
    ) -> Applied {
        let touched = [&outcome.ended, &outcome.ailing].iter().any(|nodes| !nodes.is_empty());
        let applied = Applied {
            took_effect: touched || !outcome.damaged.is_empty(),
            observed: outcome.to_string(),
            ended: ends.iter().filter_map(|id| self.ended(*id, action, &outcome)).collect(),
            lost: outcome.lost.clone(),
        };
        if let Some(fault) = fault {
            self.standing.insert(fault, (action.clone(), outcome));
        }
        applied
    }

    /// What is known of a fault that an action ends.
    fn ended(&mut self, fault: u64, action: &Action, outcome: &Outcome) -> Option<Ended> {
        let (struck, effect) = self.standing.remove(&fault)?;
        let (took_effect, observed) = match (&struck, action) {
            // What a broken link did is known when it is healed; what a kill did, when it struck.
            (Action::Link(..), _) => (ran_into(&struck, &outcome.healed), outcome.to_string()),
            (Action::Node(ailment, _), _) => {
                // A node that lacked memory or room suffered from it only if it ended. Databases of others may
                // refuse writes instead, which is not seen from here.
                let may_go_on = !W::HEARD && ailment.part() == Part::Disk;
                let suffered =
                    |node| !ailment.starves() || may_go_on || outcome.restarted.contains(node);
                (effect.ailing.iter().any(suffered), format!("{effect}; {outcome}"))
            }
            _ => (!effect.ended.is_empty(), effect.to_string()),
        };
        Some(Ended { fault, took_effect, observed })
    }

    /// Of these faults of links those that anything has run into.
    pub(crate) fn took_effect(&self, mut faults: Vec<u64>, bites: &[Bite]) -> Vec<u64> {
        let action = |fault: &u64| self.standing.get(fault).map(|(action, _)| action);
        faults.retain(|fault| action(fault).is_some_and(|action| ran_into(action, bites)));
        faults
    }
}

/// Whether a message ran into a fault of links.
pub(crate) fn ran_into(action: &Action, bites: &[Bite]) -> bool {
    let Action::Link(_, grudge) = action else { return false };
    bites.iter().any(|bite| bite.bit() && grudge.silences(bite.from, bite.to))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use rashomon_nemesis::{ClockError, Links, ProcessError};

    use super::*;
    use crate::monitor::Rules;

    #[tokio::test]
    async fn a_fault_that_the_platform_lacks_is_skipped_with_the_reason() {
        let links = Links::open([]).await.expect("no ports are needed");
        let mut faults = Faults::new(Injector::new(links, []), Monitor::new(Rules::default()));
        let action = "leap n1 by 1s".parse().expect("an action");
        let mut skip =
            |error: InjectError| faults.skip_if_unsupported(&action, error, (Some(1), &[]));
        let aarch64 = skip(ClockError::Processor { machine: 183 }.into()).expect("it is skipped");
        assert!(!aarch64.took_effect);
        assert!(
            aarch64
                .observed
                .starts_with("skipped: clocks of foreign processes can be moved on x86-64 only")
        );
        let source = std::io::ErrorKind::Unsupported.into();
        assert!(skip(ProcessError::End { node: Node(1), source }.into()).is_ok());
        assert!(skip(ClockError::Gone { pid: 1 }.into()).is_err());
    }
}
