//! Invariants that must hold in every reachable state of a store. Each Raft invariant has its own
//! file here, which cites the literature. The CASPaxos invariants are in `paxos`, and those of the
//! eventual store in `eventual`.
//!
//! The simulator checks invariants on the nodes' internal state during a run, in addition to
//! checking the client history. A violation shows up long before its client-visible consequences,
//! and may have none in a given run.

mod commit_monotonic;
mod commit_quorum;
mod durable_promises;
mod election_safety;
pub(crate) mod eventual;
mod leader_completeness;
mod log_matching;
mod membership_safety;
pub(crate) mod paxos;
mod read_safety;
mod snapshot_safety;
mod state_machine_safety;

use crate::kv::Key;
use crate::raft::Raft;
use crate::raft::events::Note;
use crate::raft::message::Message;
use crate::raft::read::ReadMode;
use crate::replica::{NodeId, RequestId, Role};
use crate::witness::promise::Promise;
use crate::witness::promise::Records;
use crate::witness::{InvariantChecker, InvariantViolation};
use commit_monotonic::CommitMonotonic;
use commit_quorum::CommitQuorum;
use durable_promises::DurablePromises;
use election_safety::ElectionSafety;
use leader_completeness::LeaderCompleteness;
use membership_safety::MembershipSafety;
use read_safety::ReadSafety;
use snapshot_safety::SnapshotSafety;
use state_machine_safety::StateMachineSafety;

/// The invariant checker for Raft.
#[derive(Clone, Debug, Default)]
pub struct RaftInvariants {
    election_safety: ElectionSafety,
    leader_completeness: LeaderCompleteness,
    state_machine_safety: StateMachineSafety,
    snapshot_safety: SnapshotSafety,
    commit_monotonic: CommitMonotonic,
    durable_promises: DurablePromises,
    membership_safety: MembershipSafety,
    commit_quorum: CommitQuorum,
    read_safety: ReadSafety,
    /// The nodes' read mode. Local reads have no freshness guarantee and are not checked.
    reads: ReadMode,
    coverage: CoverageCounters,
}

impl RaftInvariants {
    /// Creates a checker for nodes that use the read mode `reads`.
    pub fn new(reads: ReadMode) -> Self {
        RaftInvariants { reads, ..RaftInvariants::default() }
    }

    /// Checks a node whose commit index has changed.
    fn on_commit_index_changed(
        &mut self,
        node: NodeId,
        core: &Raft,
    ) -> Result<(), InvariantViolation> {
        self.membership_safety.set_initial_config(core.members());
        let advanced = self.commit_monotonic.record_commit_index(node, core.commit_index())?;
        self.read_safety.record_commit_index(core.commit_index());
        if core.role() == Role::Leader {
            let last = (!advanced.is_empty()).then_some(*advanced.end());
            self.commit_quorum.check_leader_step(node, core, last)?;
        }
        let base = core.log().base();
        if let Some(snapshot) = core.snapshot().filter(|_| advanced.contains(&base.index)) {
            self.snapshot_safety.check_restored_snapshot(
                node,
                snapshot,
                self.state_machine_safety.entries(),
            )?;
        }
        for index in advanced.filter(|index| *index > base.index) {
            let entry = core.log().get(index);
            self.state_machine_safety.on_entry_committed(node, index, entry)?;
            if let Some(entry) = entry {
                self.leader_completeness.on_entry_committed(entry, core.hard_state().term);
                self.membership_safety.on_entry_committed(node, entry)?;
            }
        }
        Ok(())
    }
}

/// Counts of rare situations that occurred, which show how much of the protocol a run exercised.
#[derive(Clone, Debug, Default)]
struct CoverageCounters {
    pre_elections: u64,
    elections_started: u64,
    elections_won: u64,
    leaders_deposed: u64,
    deposed_with_writes: u64,
    deposed_with_reads: u64,
    entries_truncated: u64,
    logs_compacted: u64,
    snapshots_sent: u64,
    snapshots_installed: u64,
    promises_kept: u64,
    votes_kept: u64,
    members_changed: u64,
    pre_votes_by_removed_nodes: u64,
}

impl InvariantChecker<Raft> for RaftInvariants {
    fn noted(&mut self, node: NodeId, note: &Note, core: &Raft) -> Result<(), InvariantViolation> {
        let counters = &mut self.coverage;
        match note {
            Note::PreElectionStarted { .. } => {
                counters.pre_elections += 1;
                let removed = !self.membership_safety.is_voter(node);
                counters.pre_votes_by_removed_nodes += u64::from(removed);
            }
            Note::ElectionStarted { .. } => counters.elections_started += 1,
            Note::BecameLeader { term, .. } => {
                counters.elections_won += 1;
                self.election_safety.on_leader_elected(node, *term)?;
                self.leader_completeness.on_leader_elected(node, *term, core.log())?;
            }
            Note::SteppedDown { writes, reads, .. } => {
                counters.leaders_deposed += 1;
                counters.deposed_with_writes += u64::from(*writes > 0);
                counters.deposed_with_reads += u64::from(*reads > 0);
            }
            Note::Truncated { from, .. } => {
                counters.entries_truncated += 1;
                self.durable_promises.on_log_truncated(node, *from, core.log());
            }
            Note::Compacted { .. } => counters.logs_compacted += 1,
            Note::SnapshotSent { .. } => counters.snapshots_sent += 1,
            Note::SnapshotInstalled { .. } => {
                counters.snapshots_installed += 1;
                self.durable_promises.on_snapshot_installed(node, core.log());
            }
            Note::Nonsense { from, why } => {
                return Err(InvariantViolation::new(
                    "sense",
                    format!("{node} received an invalid message from {from}: {why}"),
                ));
            }
            Note::MembersChanged { .. } if core.role() == Role::Leader => {
                counters.members_changed += 1;
                self.membership_safety.on_config_adopted(node, core)?;
            }
            Note::VoteGranted { .. }
            | Note::Follows { .. }
            | Note::TimeoutNow { .. }
            | Note::MembersChanged { .. } => {}
        }
        Ok(())
    }

    #[inline]
    fn stepped(&mut self, node: NodeId, core: &Raft) -> Result<(), InvariantViolation> {
        if !self.commit_monotonic.is_unchanged(node, core.commit_index()) {
            return self.on_commit_index_changed(node, core);
        }
        if core.role() == Role::Leader {
            self.commit_quorum.check_leader_step(node, core, None)
        } else {
            Ok(())
        }
    }

    #[inline]
    fn is_promise(message: &Message) -> bool {
        durable_promises::is_promise(message)
    }

    #[inline]
    fn said(&mut self, promise: &Promise<Message>) {
        self.commit_quorum.record_sent(promise);
    }

    #[inline]
    fn promised(
        &mut self,
        promise: &Promise<Message>,
        core: &Raft,
        disk: &Records<Raft>,
    ) -> Result<(), InvariantViolation> {
        self.durable_promises.check_sent(promise, core, disk)
    }

    fn watches_reads(&self) -> bool {
        self.reads != ReadMode::Local
    }

    fn asked(&mut self, _: NodeId, read: RequestId, _: &Key) {
        self.read_safety.on_read_arrived(read);
    }

    fn answered(
        &mut self,
        node: NodeId,
        read: RequestId,
        core: &Raft,
    ) -> Result<(), InvariantViolation> {
        // The commit index is also the applied index, because a node applies entries as soon as
        // they are committed.
        self.read_safety.check_read(node, read, core.commit_index())
    }

    fn recovered(&mut self, node: NodeId, core: &Raft) -> Result<(), InvariantViolation> {
        let (any, vote) = self.durable_promises.check_after_restart(node, core)?;
        self.coverage.promises_kept += u64::from(any);
        self.coverage.votes_kept += u64::from(vote);
        Ok(())
    }

    fn crashed(&mut self, node: NodeId) {
        self.commit_monotonic.on_crash(node);
    }

    fn glanced(
        &mut self,
        cores: &[(NodeId, &Raft)],
        whole: bool,
    ) -> Result<(), InvariantViolation> {
        for (position, (a, left)) in cores.iter().enumerate() {
            for (b, right) in &cores[position + 1..] {
                // Entries that both nodes have committed were already compared at commit time.
                let common = left.commit_index().min(right.commit_index());
                let known = if whole { 0 } else { common };
                log_matching::check_log_pair((*a, left.log()), (*b, right.log()), known)?;
            }
        }
        Ok(())
    }

    fn sightings(&self) -> Vec<(&'static str, u64)> {
        let counters = &self.coverage;
        let mut all = vec![
            ("elections thought of", counters.pre_elections),
            ("elections started", counters.elections_started),
            ("elections won", counters.elections_won),
            ("leaders deposed", counters.leaders_deposed),
            ("leaders deposed with writes pending", counters.deposed_with_writes),
            ("leaders deposed with reads pending", counters.deposed_with_reads),
            ("logs truncated", counters.entries_truncated),
            ("logs compacted", counters.logs_compacted),
            ("snapshots sent", counters.snapshots_sent),
            ("snapshots installed", counters.snapshots_installed),
            ("promises kept over a crash", counters.promises_kept),
            ("votes kept over a crash in their term", counters.votes_kept),
        ];
        // Report the membership counters only for runs with membership changes.
        if counters.members_changed > 0 {
            all.push(("learners made voters", self.membership_safety.promoted));
            all.push((
                "removed servers that would stand for election",
                counters.pre_votes_by_removed_nodes,
            ));
        }
        all
    }
}

#[cfg(test)]
mod test_support {
    use std::time::Duration;

    use crate::raft::log::{Entry, HardState, Index, Payload, Record, Term, entry_slot};
    use crate::raft::{Options, Raft};
    use crate::replica::effects::Effects;
    use crate::replica::{NodeId, Replica, Setup, Slot};

    /// Returns a no-op entry.
    pub(super) fn entry(index: Index, term: Term) -> Entry {
        Entry { index, term, payload: Payload::Noop }
    }

    /// Returns the node of a single-node cluster whose log entries have the terms `terms`.
    pub(super) fn node(terms: &[Term]) -> Raft {
        node_in_cluster(1, terms)
    }

    /// Returns node 1 of a cluster of `nodes` nodes. Its log entries have the terms `terms`.
    pub(super) fn node_in_cluster(nodes: u16, terms: &[Term]) -> Raft {
        let term = terms.last().copied().unwrap_or_default();
        let hard = Record::Hard(HardState { term, vote: None });
        let entries = (1..)
            .zip(terms)
            .map(|(index, term)| (entry_slot(index), Record::Entry(entry(index, *term))));
        let disk = [(Slot::Numbered(0, 0), hard)].into_iter().chain(entries).collect();
        let setup = Setup { id: NodeId(1), members: (1..=nodes).map(NodeId).collect(), seed: 1 };
        let mut out = Effects::default();
        Raft::recover(setup, Options::default(), disk, Duration::ZERO, &mut out)
            .expect("recovery succeeds")
    }
}
