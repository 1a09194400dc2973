//! The last step of a live run with faults, which tests that the recovered cluster can survive the next.
//!
//! After the [final writes](super::final_writes), one minority after another is taken away, until every
//! node has been needed for a write. Followers go first, because an election can release a stuck one.
//! The nodes must accept a write before the first one, and again when they are back, because a store
//! with a dynamic quorum counts a node only once it has rejoined.
//! None of this is recorded in the history, so it never counts as one of the run's faults.

use std::collections::BTreeSet;

use rashomon_nemesis::Node;

use super::final_writes::{FinalWrites, NextWrite};
use crate::run::{Effect, Recovery, Run};

#[derive(Debug)]
pub(super) enum FinalStep {
    NotBegun,
    /// Waiting for the driver to check the history. After a violation, the nodes' data is evidence,
    /// which further writes must not change.
    Checking {
        recovery: Recovery,
        is_asked: bool,
    },
    Writing {
        recovery: Recovery,
        writes: Box<FinalWrites>,
    },
    Removing {
        recovery: Recovery,
        rounds: Rounds,
    },
    Over,
}

/// The progress through the minorities.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    /// The minorities that have been taken away.
    tried: Vec<BTreeSet<Node>>,
    /// Those of them without which the others have served.
    survived: Vec<BTreeSet<Node>>,
    /// The nodes that accepted a write before any was taken away.
    accepting: BTreeSet<Node>,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    NotBegun,
    /// Testing which nodes accept a write while none is away.
    Baseline,
    /// The last minority is away.
    Away,
    /// Its fault is being healed.
    Healing,
    /// Waiting for its nodes to accept a write.
    Rejoining,
}

impl FinalStep {
    /// Returns whether the step waits for writes of its own, while no node is away.
    pub(super) fn awaits_nodes(&self) -> bool {
        let awaits = |rounds: &Rounds| matches!(rounds.stage, Stage::Baseline | Stage::Rejoining);
        matches!(self, FinalStep::Removing { rounds, .. } if awaits(rounds))
    }
}

/// Returns the `members` that belong to all of the `minorities`, and so were never needed.
fn never_needed(members: &BTreeSet<Node>, minorities: &[BTreeSet<Node>]) -> BTreeSet<Node> {
    minorities.iter().fold(members.clone(), |nodes, minority| &nodes & minority)
}

impl Run {
    /// Ends the run with `recovery`, after the final step if that is due.
    pub(in crate::run) fn end_after_final_step(&mut self, recovery: Recovery) {
        let is_due = recovery.took_ms.is_some() && self.faults.has_injected();
        match self.liveness.as_mut().filter(|liveness| is_due && !liveness.is_stopped) {
            Some(liveness) => {
                liveness.final_step = FinalStep::Checking { recovery, is_asked: false }
            }
            None => {
                if is_due {
                    self.describe_rounds(&Rounds::default());
                }
                self.out.push(Effect::Done(recovery));
            }
        }
    }

    /// Returns whether the driver must check the history, and call [`Self::on_history_checked`].
    pub(crate) fn take_history_query(&mut self) -> bool {
        match self.liveness.as_mut().map(|liveness| &mut liveness.final_step) {
            Some(FinalStep::Checking { is_asked, .. }) => !std::mem::replace(is_asked, true),
            _ => false,
        }
    }

    /// Begins the final writes, unless the history `has_violation`.
    pub(crate) fn on_history_checked(&mut self, now: u64, has_violation: bool) {
        self.out.now = now;
        let nodes: Vec<Node> = (&self.living_members() - &self.internal).into_iter().collect();
        let Some(liveness) = &mut self.liveness else { return };
        let FinalStep::Checking { recovery, .. } = &liveness.final_step else { return };
        liveness.is_stopped |= has_violation || nodes.is_empty();
        let keys = liveness.updates.take();
        let writes = Box::new(FinalWrites::new(keys, nodes, liveness.recovery_timeout, now));
        liveness.final_step = FinalStep::Writing { recovery: recovery.clone(), writes };
        self.out.is_history_closed = true;
        self.advance_liveness();
    }

    pub(super) fn advance_final_step(&mut self) {
        let Some(liveness) = &mut self.liveness else { return };
        liveness.final_step = match std::mem::replace(&mut liveness.final_step, FinalStep::Over) {
            FinalStep::Writing { recovery, .. } if liveness.is_stopped => {
                return self.advance_rounds(recovery, Rounds::default());
            }
            FinalStep::Writing { recovery, mut writes } if liveness.writers.is_idle() => {
                match writes.next(&mut self.out) {
                    NextWrite::Send(node, update) => {
                        liveness.writers.write(node, update, &mut self.clients, &mut self.out);
                    }
                    NextWrite::Wait(time) => liveness.wake = time,
                    NextWrite::End(warning) => {
                        liveness.outcome.warning = warning;
                        return self.advance_rounds(recovery, Rounds::default());
                    }
                }
                FinalStep::Writing { recovery, writes }
            }
            FinalStep::Removing { recovery, rounds } => {
                return self.advance_rounds(recovery, rounds);
            }
            step => step,
        };
    }

    /// Brings a minority back once the others have served, and then takes the next one away.
    fn advance_rounds(&mut self, recovery: Recovery, mut rounds: Rounds) {
        while self.faults.is_idle() && self.faults.failovers.obligation.is_none() {
            let next = self.next_minority(&rounds);
            let (now, nodes) = (self.out.now, &self.living_members() - &self.internal);
            let Some(liveness) = &mut self.liveness else { return };
            let failovers = &self.faults.failovers;
            rounds.stage = match (rounds.stage, next) {
                (Stage::Away, _) => {
                    let served = failovers.current.as_ref().filter(|it| it.served.is_some());
                    rounds.survived.extend(served.map(|failover| failover.lost.clone()));
                    self.faults.bring_back(&mut self.out);
                    Stage::Healing
                }
                (_, None) => {
                    liveness.demand = None;
                    self.describe_rounds(&rounds);
                    return self.out.push(Effect::Done(recovery));
                }
                (Stage::NotBegun, _) => {
                    liveness.begin_demand(nodes, now, None);
                    Stage::Baseline
                }
                (Stage::Healing, _) => {
                    let returned = rounds.tried.last().map(|nodes| nodes & &rounds.accepting);
                    // If only the leader accepts writes, it need not lead again.
                    let awaited = returned.filter(|_| rounds.accepting.len() > 1);
                    liveness.begin_demand(awaited.unwrap_or_default(), now, Some(failovers));
                    Stage::Rejoining
                }
                (stage, Some(minority)) => {
                    let Some(demand) = liveness.demand.take_if(|demand| demand.is_over()) else {
                        self.send_demanded_writes();
                        break;
                    };
                    if stage == Stage::Baseline {
                        rounds.accepting = demand.accepted;
                    }
                    // The precedents were writes of the workload, and the store may reject ours.
                    if rounds.accepting.is_empty() && !failovers.claims_any_minority {
                        liveness.is_stopped = true;
                        continue;
                    }
                    let nodes = self.list_nodes(&minority, "and");
                    self.out.print_progress(|| {
                        format!("checking that a write succeeds without {nodes}")
                    });
                    rounds.tried.push(minority.clone());
                    self.faults.take_away(minority, &mut self.out);
                    Stage::Away
                }
            };
        }
        if let Some(liveness) = &mut self.liveness {
            liveness.final_step = FinalStep::Removing { recovery, rounds };
        }
    }

    /// Returns a largest minority without which the others must serve, and some node is needed for the
    /// first time. It has the leader only if there is no other.
    fn next_minority(&self, rounds: &Rounds) -> Option<BTreeSet<Node>> {
        let liveness =
            self.liveness.as_ref().filter(|it| !it.is_stopped && it.updates.has_template())?;
        let members = self.faults.counted_members();
        let size = members.len().saturating_sub(1) / 2;
        let untested = never_needed(&members, &rounds.tried);
        let leader = self.faults.leader().or(liveness.writers.last_answered);
        let mut order: Vec<Node> = members.iter().copied().collect();
        rashomon_checker::sort::by(&mut order, |node| {
            (untested.contains(node), leader == Some(*node))
        });
        let ideal: BTreeSet<Node> = order.into_iter().take(size).collect();
        let is_useful = |minority: &&BTreeSet<Node>| {
            size > 0
                && minority.len() == size
                && !untested.is_subset(minority)
                && self.faults.can_take_away(minority)
        };
        let candidates = std::iter::once(&ideal).chain(self.faults.failovers.survived_losses());
        let has_leader =
            |minority: &&BTreeSet<Node>| leader.is_some_and(|it| minority.contains(&it));
        candidates.filter(is_useful).min_by_key(has_leader).cloned()
    }

    /// Says which minorities were taken away, and which nodes may be stuck unnoticed.
    fn describe_rounds(&mut self, rounds: &Rounds) {
        let members = self.faults.counted_members();
        let without = |nodes: &BTreeSet<Node>| format!("without {}", self.list_nodes(nodes, "and"));
        let survived: Vec<String> = rounds.survived.iter().map(without).collect();
        let figure = (!survived.is_empty()).then(|| {
            format!("after the final reads, a write succeeded {}", survived.join(", and "))
        });
        // The final reads of other stores show each node's own state.
        let may_hide_replicas = self.linearizable || self.profile.has_leader;
        let untested = never_needed(&members, &rounds.survived);
        let has_gap = may_hide_replicas
            && self.faults.failovers.is_enforced
            && members.len() > 2
            && !untested.is_empty();
        let caveat = has_gap.then(|| match rounds.survived.is_empty() {
            true => {
                "no node was taken away after the final reads, so a stuck replica may go unnoticed"
                    .into()
            }
            false => format!(
                "no write after the final reads needed {}, which may be stuck unnoticed",
                self.list_nodes(&untested, "or")
            ),
        });
        if let Some(liveness) = &mut self.liveness {
            liveness.outcome.figure = figure;
            liveness.outcome.caveat = caveat;
        }
    }
}
