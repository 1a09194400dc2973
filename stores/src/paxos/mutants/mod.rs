//! Planted bugs in CASPaxos, and harmless changes that only look like bugs and serve as negative
//! controls. See [`crate::raft::mutants`].
//!
//! Each is implemented by `planted!` statements in the protocol code.

mod acceptor_bugs;
mod garbage_collection_bugs;
mod harmless_changes;
mod membership_bugs;
mod proposer_bugs;

use std::mem;
use std::str::FromStr;

use super::Paxos;
use super::key_state::{CachedChosenState, Proposal, RoundPhase};
use super::message::{Ballot, KeyOperation};
use crate::kv::register::Register;
use crate::kv::{Key, Output};
use crate::mutant::Mutant;
use crate::replica::effects::Effects;
use crate::unknown_name::UnknownName;

/// A planted bug in CASPaxos, or a harmless change that serves as a negative control. Its entry in
/// [`table`] has the same name in kebab case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// An acceptor accepts ballots below its promise.
    OldBallotAccepted,
    /// An acceptor accepts a ballot without raising its promise.
    AcceptUnpromised,
    /// An acceptor loses its promises in a crash.
    PromiseForgotten,
    /// An acceptor responds before its promise or accepted state is durable.
    AnswerBeforeFsync,
    /// A promise omits the accepted state if another node proposed it.
    PromiseWithoutValue,
    /// After phase 1, a proposer builds on the first state that it received instead of the one with
    /// the highest ballot.
    FirstValueChosen,
    /// Ballots omit the node ID, so different nodes use the same ballots.
    BallotsCollide,
    /// A proposer uses a ballot before persisting that it is taken, so it may reuse the ballot
    /// after a crash.
    BallotUnreserved,
    /// A read returns the state found in phase 1 without proposing it, so the state may never be
    /// chosen.
    ReadNotProposed,
    /// A preempted proposer retries from its cached state instead of running phase 1 again.
    CacheKept,
    /// A proposer counts acceptances of its earlier proposals towards the current one.
    OldAckCounted,
    /// A proposer treats a state as chosen after a single acceptance.
    OneAckIsEnough,
    /// Prepare and accept quorums might not intersect.
    QuorumsApart,
    /// A write that may still be chosen is reported as failed.
    CertainRefusal,
    /// When a proposer resends an `Accept`, it recomputes the state with the batched requests in a
    /// different order.
    ChangedWhenResent,
    /// A command that is proposed a second time is also executed a second time.
    AppliedAgain,
    /// A tombstone is garbage-collected before all acceptors have it.
    CollectedEarly,
    /// A proposer keeps its cached state of a garbage-collected key.
    CacheOutlivesTombstone,
    /// An acceptor accepts proposals that were sent before a tombstone was garbage-collected.
    AgeUnchecked,
    /// The client sessions of a garbage-collected key are discarded.
    SessionsBuried,
    /// A rejoining node keeps its stale state.
    OldStateKept,
    /// A membership change re-proposes only the first page of keys.
    FirstPageListed,
    /// A membership change completes without re-proposing the keys to the new members.
    NoRescan,
    /// The new members replace the old ones without a joint configuration.
    OneStepChange,
    /// Responses from non-members are counted.
    NonMemberCounted,
    /// Harmless change: ballot counters increase in steps of ten.
    BallotsInTens,
    /// Harmless change: every acknowledgement is sent twice.
    EverythingTwice,
    /// Harmless change: phase 1 is never skipped.
    TwoRoundsAlways,
    /// Harmless change: requests are not batched.
    OneAtATime,
}

const TABLES_BY_AREA: &[&[(Bug, Mutant)]] = &[
    acceptor_bugs::CATALOGUE_ENTRIES,
    proposer_bugs::CATALOGUE_ENTRIES,
    garbage_collection_bugs::CATALOGUE_ENTRIES,
    membership_bugs::CATALOGUE_ENTRIES,
    harmless_changes::CATALOGUE_ENTRIES,
];

fn entries() -> impl Iterator<Item = &'static (Bug, Mutant)> {
    TABLES_BY_AREA.iter().copied().flatten()
}

/// Returns the descriptions of all planted bugs, grouped by protocol area, followed by those of the
/// harmless changes.
pub(crate) fn table() -> impl Iterator<Item = &'static Mutant> {
    entries().map(|(_, mutant)| mutant)
}

impl FromStr for Bug {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        entries()
            .find(|(_, mutant)| mutant.name == name)
            .map(|(bug, _)| *bug)
            .ok_or_else(|| UnknownName::new("Paxos bug", name, entries().map(|(_, bug)| bug.name)))
    }
}

impl Paxos {
    /// Implements the planted bug [`Bug::CacheKept`]: caches the state on which an abandoned `proposal`
    /// was built, for a ballot above `winner`.
    pub(super) fn cache_base_of(
        &mut self,
        key: &Key,
        proposal: &Proposal,
        winner: Ballot,
        out: &mut Effects<Self>,
    ) {
        let ballot = self.next_ballot(winner, out);
        if let Some(key_state) = self.key_states.get_mut(key) {
            let (parent, state) = (proposal.parent, proposal.before.clone());
            key_state.cache = Some(CachedChosenState { ballot, parent, state });
        }
    }

    /// Implements the planted bug [`Bug::ChangedWhenResent`]: recomputes the current proposal with
    /// its requests in reverse order.
    pub(super) fn recompute_proposal_in_reverse(&mut self, key: &Key) {
        let key_state = self.key_states.get_mut(key);
        let Some(RoundPhase::Accept(proposal)) =
            key_state.and_then(|key_state| key_state.round.as_mut()).map(|round| &mut round.phase)
        else {
            return;
        };
        if proposal.chosen || proposal.batch.len() < 2 {
            return;
        }
        let (mut batch, mut state) = (mem::take(&mut proposal.batch), proposal.before.clone());
        batch.reverse();
        for (pending, output) in &mut batch {
            *output = self.execute_request(&pending.want, &mut state);
        }
        let key_state = self.key_states.get_mut(key);
        if let Some(RoundPhase::Accept(proposal)) =
            key_state.and_then(|key_state| key_state.round.as_mut()).map(|round| &mut round.phase)
        {
            (proposal.batch, proposal.state) = (batch, state);
        }
    }

    /// Implements the planted bug [`Bug::ReadNotProposed`]: serves the queued reads from `state`
    /// without proposing it first.
    pub(super) fn serve_reads_unproposed(
        &mut self,
        key: &Key,
        state: &Register,
        out: &mut Effects<Self>,
    ) {
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let (reads, writes) = key_state
            .queue
            .drain(..)
            .partition(|pending| matches!(pending.want, KeyOperation::Read));
        key_state.queue = writes;
        for read in reads {
            self.reply_to_origin(read.origin, key, Ok(Output::Value(state.value().clone())), out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bug_names_are_unique_and_descriptions_complete() {
        crate::mutant::checks::assert_catalogue_is_valid(entries().copied(), (8, 2));
    }
}
