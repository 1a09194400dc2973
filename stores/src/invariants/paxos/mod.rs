//! Invariants that must hold in every reachable state of CASPaxos. Each has its own file, which
//! cites the literature.

mod chosen_quorum;
mod chosen_state_lineage;
mod configurations;
mod kept_promises;
mod one_proposal_per_ballot;
mod quorums;
mod read_safety;

use crate::kv::Key;
use crate::paxos::Paxos;
use crate::paxos::events::Note;
use crate::paxos::message::Message;
use crate::replica::{NodeId, RequestId};
use crate::witness::promise::Promise;
use crate::witness::promise::Records;
use crate::witness::{InvariantChecker, InvariantViolation};
use chosen_quorum::ChosenQuorum;
use chosen_state_lineage::ChosenStateLineage;
use configurations::AdoptedConfigurations;
use kept_promises::KeptPromises;
use one_proposal_per_ballot::OneProposalPerBallot;
use read_safety::ReadSafety;

/// The invariant checker for CASPaxos.
#[derive(Clone, Debug, Default)]
pub(crate) struct PaxosInvariants {
    one_proposal_per_ballot: OneProposalPerBallot,
    chosen_state_lineage: ChosenStateLineage,
    configurations: AdoptedConfigurations,
    kept_promises: KeptPromises,
    chosen_quorum: ChosenQuorum,
    read_safety: ReadSafety,
    coverage: CoverageCounters,
}

/// Counts of rare situations that occurred, which show how much of the protocol a run exercised.
#[derive(Clone, Debug, Default)]
struct CoverageCounters {
    prepared: u64,
    skipped_prepare: u64,
    batches: u64,
    chosen: u64,
    forwarded: u64,
    preempted: u64,
    repeatedly_preempted: u64,
    timed_out: u64,
    collected: u64,
    not_collected: u64,
    stale_age: u64,
    configurations: u64,
    joined: u64,
    rescanned: u64,
    promises_kept: u64,
}

impl InvariantChecker<Paxos> for PaxosInvariants {
    fn noted(&mut self, node: NodeId, note: &Note, _: &Paxos) -> Result<(), InvariantViolation> {
        let counters = &mut self.coverage;
        match note {
            Note::Prepared { .. } => counters.prepared += 1,
            Note::Proposed { key, ballot, parent, promised, requests, at_once } => {
                counters.skipped_prepare += u64::from(*at_once);
                counters.batches += u64::from(*requests > 1);
                if !at_once {
                    quorums::check_prepare_quorum(
                        &self.configurations,
                        (node, key, *ballot),
                        promised,
                    )?;
                }
                self.one_proposal_per_ballot.on_proposal(node, key, *ballot)?;
                self.chosen_state_lineage.on_proposal(key, *ballot, *parent)?;
            }
            Note::Chosen { key, ballot, accepted } => {
                counters.chosen += 1;
                self.read_safety.on_chosen(node, key, *ballot);
                quorums::check_accept_quorum(&self.configurations, (node, key, *ballot), accepted)?;
                self.chosen_quorum.check_counted_acceptors(node, key, *ballot, accepted)?;
                self.chosen_state_lineage.on_chosen(key, *ballot)?;
            }
            Note::Entrusted { requests, .. } => counters.forwarded += *requests as u64,
            Note::Answered { key, by } => self.read_safety.on_forwarded_reply(node, key, *by),
            Note::Overtaken { times, .. } => {
                counters.preempted += 1;
                counters.repeatedly_preempted += u64::from(*times > 3);
            }
            Note::GaveUp { requests, .. } => counters.timed_out += *requests as u64,
            Note::Collecting { key, tombstone, retired } => {
                quorums::check_all_members_dropped_key(
                    &self.configurations,
                    (node, key, *tombstone),
                    retired,
                )?;
                self.chosen_state_lineage.on_tombstone_gc(key, *tombstone);
                self.kept_promises.on_tombstone_gc(key, *tombstone);
            }
            Note::Collected { .. } => counters.collected += 1,
            Note::NotCollected { .. } => counters.not_collected += 1,
            Note::TooYoung { .. } => counters.stale_age += 1,
            Note::Configured { configuration, anew } => {
                counters.configurations = counters.configurations.max(configuration.epoch);
                if *anew {
                    counters.joined += 1;
                    self.kept_promises.on_node_joined(node, configuration.epoch);
                }
                self.configurations.on_config_adopted(
                    node,
                    configuration,
                    self.chosen_state_lineage.latest_chosen_ballots(),
                )?;
            }
            Note::Rescans { keys } => counters.rescanned += *keys as u64,
            Note::Nonsense { from, why } => {
                return Err(InvariantViolation::new(
                    "sense",
                    format!("{node} received an invalid message from {from}: {why}"),
                ));
            }
        }
        Ok(())
    }

    fn stepped(&mut self, _: NodeId, _: &Paxos) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn is_promise(message: &Message) -> bool {
        kept_promises::is_promise(message)
    }

    fn said(&mut self, promise: &Promise<Message>) {
        self.chosen_quorum.record_sent(promise);
    }

    fn watches_reads(&self) -> bool {
        true
    }

    fn asked(&mut self, _: NodeId, read: RequestId, key: &Key) {
        self.read_safety.on_read_arrived(read, key);
    }

    fn answered(
        &mut self,
        node: NodeId,
        read: RequestId,
        _: &Paxos,
    ) -> Result<(), InvariantViolation> {
        self.read_safety.check_read(node, read)
    }

    fn promised(
        &mut self,
        promise: &Promise<Message>,
        _: &Paxos,
        disk: &Records<Paxos>,
    ) -> Result<(), InvariantViolation> {
        self.kept_promises.check_sent(promise.from, &promise.message, disk)
    }

    fn recovered(&mut self, node: NodeId, core: &Paxos) -> Result<(), InvariantViolation> {
        self.coverage.promises_kept += self.kept_promises.check_after_restart(node, core)?;
        // Nodes emit no event for the initial configuration, so record it here. No state can have
        // been chosen before it, hence the empty iterator.
        self.configurations.on_config_adopted(node, core.configuration(), std::iter::empty())
    }

    fn crashed(&mut self, _: NodeId) {}

    fn glanced(&mut self, _: &[(NodeId, &Paxos)], _: bool) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn sightings(&self) -> Vec<(&'static str, u64)> {
        let counters = &self.coverage;
        let mut all = vec![
            ("proposals prepared", counters.prepared),
            ("proposals at once", counters.skipped_prepare),
            ("proposals for several requests", counters.batches),
            ("proposals chosen", counters.chosen),
            ("requests that another node proposed", counters.forwarded),
            ("proposals overtaken", counters.preempted),
            ("proposals overtaken again and again", counters.repeatedly_preempted),
            ("requests given up", counters.timed_out),
            ("tombstones collected", counters.collected),
            ("tombstones not collected", counters.not_collected),
            ("proposals from before a collection", counters.stale_age),
            ("promises kept over a crash", counters.promises_kept),
        ];
        // Report the membership counters only for runs with membership changes.
        if counters.configurations > 0 {
            all.push(("configurations", counters.configurations));
            all.push(("nodes that joined", counters.joined));
            all.push(("keys proposed again for new members", counters.rescanned));
        }
        all
    }
}
