//! The last step of a live run with faults, which tests that the recovered cluster can survive the next.
//!
//! After the [final writes](super::final_writes), one minority after another is taken away, until every
//! node has been needed for a write. Followers go first, because an election can release a stuck one.
//! Before that, a baseline shows which nodes accept the step's writes at all. Nodes that are back get
//! time to rejoin, because a store with a dynamic quorum does not count them until then.
//! None of this is recorded in the history, so it never counts as one of the run's faults.

use std::collections::BTreeSet;

use rashomon_checker::internal::common::sort;
use rashomon_nemesis::Node;

use super::final_writes::{FinalWrites, NextWrite};
use crate::coordinator::effects::Effect;
use crate::coordinator::machine::Run;
use crate::results::recovery::Recovery;

/// The least time that a node gets to rejoin, as a multiple of the time that its exclusion took.
const REJOIN_FACTOR: u64 = 2;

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
    /// Whether none did.
    rejects_writes: bool,
    /// The time that the others took to serve without the last minority, unless they elected a leader.
    exclusion_time: u64,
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
    /// Testing whether any node accepts a write, after a majority has missed its deadline.
    Control,
    Over,
}

impl FinalStep {
    /// Returns whether the step waits for writes of its own, while no node is away.
    pub(super) fn awaits_nodes(&self) -> bool {
        let awaits = |rounds: &Rounds| {
            matches!(rounds.stage, Stage::Baseline | Stage::Rejoining | Stage::Control)
        };
        matches!(self, FinalStep::Removing { rounds, .. } if awaits(rounds))
    }
}

/// Returns the `members` that belong to all of the `minorities`, and so were never needed.
fn never_needed(members: &BTreeSet<Node>, minorities: &[BTreeSet<Node>]) -> BTreeSet<Node> {
    minorities.iter().fold(members.clone(), |nodes, minority| &nodes & minority)
}

impl Run {
    /// Ends the run with `recovery`, after the final step if that is due.
    pub(in crate::coordinator) fn end_after_final_step(&mut self, recovery: Recovery) {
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
        // After a missed deadline, the control is the only write.
        let keys = if liveness.suspicion.is_none() { liveness.updates.take() } else { [].into() };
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
                match writes.next(&mut liveness.updates, &mut self.out) {
                    NextWrite::Send(node, update) => {
                        liveness.writers.write(node, update, &mut self.clients, &mut self.out);
                    }
                    NextWrite::Wait(time) => liveness.wake = time,
                    NextWrite::End(warning) => {
                        liveness.outcome.warning = warning;
                        return self.advance_rounds(recovery, Rounds::default());
                    }
                    NextWrite::Unwritable(finding) => {
                        liveness.finding = Some(finding);
                        liveness.is_stopped = true;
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
        let is_ready =
            |run: &Run| run.faults.is_idle() && run.faults.failovers.obligation.is_none();
        while rounds.stage != Stage::Over && is_ready(self) {
            let Some(stage) = self.begin_next_stage(&mut rounds) else { break };
            rounds.stage = stage;
        }
        let Some(liveness) = &mut self.liveness else { return };
        if rounds.stage == Stage::Over || self.out.now >= liveness.end_by {
            liveness.demand = None;
            self.describe_rounds(&rounds);
            self.out.push(Effect::Done(recovery));
        } else {
            liveness.wake = liveness.wake.min(liveness.end_by);
            liveness.final_step = FinalStep::Removing { recovery, rounds };
        }
    }

    /// Begins the stage that follows that of `rounds`. Returns `None` if the current one must go on.
    fn begin_next_stage(&mut self, rounds: &mut Rounds) -> Option<Stage> {
        if rounds.stage == Stage::Away {
            let current = self.faults.failovers.current.as_ref();
            if let Some(failover) = current.filter(|_| self.faults.failovers.survived.is_some()) {
                rounds.survived.push(failover.lost.clone());
                rounds.exclusion_time =
                    if failover.has_lost_leader() { 0 } else { failover.outage() };
            }
            self.faults.bring_back(&mut self.out);
            return Some(Stage::Healing);
        }
        let now = self.out.now;
        let nodes = &self.living_members() - &self.internal;
        let liveness = self.liveness.as_mut()?;
        if liveness.suspicion.is_some() && !liveness.is_stopped {
            if rounds.stage == Stage::Control {
                return self.advance_control().then_some(Stage::Over);
            }
            liveness.begin_demand(nodes, now, liveness.allowed_time(&self.faults.failovers));
            return Some(Stage::Control);
        }
        let Some(minority) = self.next_minority(rounds) else { return Some(Stage::Over) };
        let liveness = self.liveness.as_mut()?;
        let failovers = &self.faults.failovers;
        match rounds.stage {
            Stage::NotBegun => {
                liveness.begin_demand(nodes, now, liveness.election_time);
                return Some(Stage::Baseline);
            }
            Stage::Healing => {
                let returned = rounds.tried.last().cloned().unwrap_or_default();
                // If only the leader accepts writes, it need not lead again.
                let awaited = (rounds.accepting.len() > 1).then(|| &returned & &rounds.accepting);
                let allowed = liveness.allowed_time(failovers);
                liveness.begin_demand(awaited.unwrap_or_default(), now, allowed);
                return Some(Stage::Rejoining);
            }
            _ => {}
        }
        let demand = liveness.demand.as_mut()?;
        if rounds.stage == Stage::Baseline && !demand.accepted.is_empty() {
            rounds.accepting.clone_from(&demand.accepted);
            // The other nodes may be followers that never accept a write.
            demand.shorten(now);
        }
        if !demand.is_over() {
            self.send_demanded_writes();
            return None;
        }
        if !failovers.claims_any_minority {
            // The precedents were writes of the workload, and the store may reject ours.
            if rounds.accepting.is_empty() {
                rounds.rejects_writes = true;
                return Some(Stage::Over);
            }
            // A write that a node redirects or forwards does not show that it has rejoined.
            let rejoined = demand.since + demand.stalled + REJOIN_FACTOR * rounds.exclusion_time;
            if now < rejoined {
                liveness.wake = rejoined;
                return None;
            }
        }
        liveness.demand = None;
        let nodes = self.list_nodes(&minority, "and");
        self.out.print_progress(|| format!("checking that a write succeeds without {nodes}"));
        rounds.tried.push(minority.clone());
        self.faults.take_away(minority, &mut self.out);
        Some(Stage::Away)
    }

    /// Returns a largest minority without which the others must serve, and some node is needed for the
    /// first time. It has the leader only if there is no other.
    fn next_minority(&self, rounds: &Rounds) -> Option<BTreeSet<Node>> {
        let liveness = self.liveness.as_ref().filter(|state| {
            !state.is_stopped && !state.is_limited_to_schedule && state.updates.has_template()
        })?;
        let members = self.faults.counted_members();
        let size = members.len().saturating_sub(1) / 2;
        let untested = never_needed(&members, &rounds.tried);
        let leader = self.faults.leader().or(liveness.writers.last_answered);
        let mut order: Vec<Node> = members.iter().copied().collect();
        sort::by(&mut order, |node| (untested.contains(node), leader == Some(*node)));
        let ideal: BTreeSet<Node> = order.into_iter().take(size).collect();
        let is_useful = |minority: &&BTreeSet<Node>| {
            size > 0
                && minority.len() == size
                && !untested.is_subset(minority)
                && self.faults.can_take_away(minority)
        };
        let candidates = std::iter::once(&ideal).chain(self.faults.failovers.survived_losses());
        let has_leader =
            |minority: &&BTreeSet<Node>| leader.is_some_and(|node| minority.contains(&node));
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
        let gap = match rounds.tried.is_empty() {
            true => {
                "no node was taken away after the final reads, so a stuck replica may go unnoticed"
                    .into()
            }
            false => format!(
                "no write after the final reads needed {}, which may be stuck unnoticed",
                self.list_nodes(&untested, "or")
            ),
        };
        let Some(liveness) = &mut self.liveness else { return };
        let can_write = liveness.updates.has_template() && !rounds.rejects_writes;
        let reason = if liveness.is_stopped {
            "the run was stopped first"
        } else if liveness.is_limited_to_schedule {
            "nodes that were already running get only the faults of the schedule"
        } else if !can_write {
            "the store accepted no write that this check could repeat; also run a workload of registers"
        } else if rounds.tried.len() > rounds.survived.len() {
            "no write showed that the others served alone"
        } else {
            self.faults.why_none_is_taken_away()
        };
        liveness.outcome.figure = figure;
        liveness.outcome.caveat = has_gap.then(|| format!("{gap}; {reason}"));
    }
}
