//! Invariant: a chosen state is never lost. Every proposal at a higher ballot is derived from it.
//!
//! Lamport, *The Part-Time Parliament* (1998), condition B3 and theorem 1. For rewritable
//! registers, see Rystsov, *CASPaxos* (2018), appendix A: each proposal builds on a state whose
//! ballot is at least as high as every lower ballot that was chosen. A proposal for an absent key
//! counts as building on the key's last garbage-collected tombstone.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::kv::Key;
use crate::paxos::message::Ballot;

use crate::witness::InvariantViolation;

/// The proposal history of every key.
#[derive(Clone, Debug, Default)]
pub(super) struct ChosenStateLineage(BTreeMap<Key, ProposalHistory>);

/// The proposals for a key.
#[derive(Clone, Debug, Default)]
struct ProposalHistory {
    /// For each proposed ballot, the ballot of the accepted state from which the proposal was
    /// computed.
    parents: BTreeMap<Ballot, Ballot>,
    /// The ballots that their proposers consider chosen.
    chosen: BTreeSet<Ballot>,
    /// Ballot of the key's latest tombstone that has been, or is being, garbage-collected.
    collected: Ballot,
}

impl ChosenStateLineage {
    /// Records a proposal at `ballot` that was computed from the state accepted at `parent`. Fails
    /// if that skips a state chosen at a ballot between the two.
    pub(super) fn on_proposal(
        &mut self,
        key: &Key,
        ballot: Ballot,
        parent: Ballot,
    ) -> Result<(), InvariantViolation> {
        let known = self.0.entry(key.clone()).or_default();
        let parent = if parent == Ballot::NONE { known.collected } else { parent };
        known.parents.insert(ballot, parent);
        let before = known.chosen.range(..ballot).next_back();
        before.map_or(Ok(()), |chosen| check_builds_on_chosen_state(key, ballot, parent, *chosen))
    }

    /// Records that `ballot` was chosen. Fails if a proposal at a higher ballot was computed from
    /// an older state.
    pub(super) fn on_chosen(
        &mut self,
        key: &Key,
        ballot: Ballot,
    ) -> Result<(), InvariantViolation> {
        let known = self.0.entry(key.clone()).or_default();
        known.chosen.insert(ballot);
        let mut later = known.parents.range((Bound::Excluded(ballot), Bound::Unbounded));
        later.try_for_each(|(later, parent)| {
            check_builds_on_chosen_state(key, *later, *parent, ballot)
        })
    }

    /// Iterates over the highest chosen ballot of each key, except for garbage-collected keys.
    pub(super) fn latest_chosen_ballots(&self) -> impl Iterator<Item = (&Key, Ballot)> {
        let last = |known: &ProposalHistory| {
            known.chosen.last().copied().filter(|it| *it > known.collected)
        };
        self.0.iter().filter_map(move |(key, known)| Some((key, last(known)?)))
    }

    /// Records that acceptors have started to garbage-collect the tombstone of `key` at ballot
    /// `tombstone`.
    pub(super) fn on_tombstone_gc(&mut self, key: &Key, tombstone: Ballot) {
        let known = self.0.entry(key.clone()).or_default();
        known.collected = known.collected.max(tombstone);
    }
}

fn check_builds_on_chosen_state(
    key: &Key,
    ballot: Ballot,
    parent: Ballot,
    chosen: Ballot,
) -> Result<(), InvariantViolation> {
    if parent >= chosen {
        return Ok(());
    }
    let what = format!(
        "the proposal for {key} at ballot {ballot} builds on the state from ballot {parent}, \
         ignoring the newer state chosen at ballot {chosen}"
    );
    Err(InvariantViolation::new("chosen stays", what))
}

#[cfg(test)]
mod tests {
    use crate::replica::NodeId;

    use super::*;

    fn ballot(counter: u64) -> Ballot {
        Ballot { epoch: 0, counter, node: NodeId(1) }
    }

    #[test]
    fn detects_a_proposal_that_ignores_a_chosen_state_in_either_order() {
        let key: Key = "x".into();
        let mut history = ChosenStateLineage::default();
        assert_eq!(history.on_proposal(&key, ballot(2), Ballot::NONE), Ok(()));
        assert_eq!(history.on_proposal(&key, ballot(5), Ballot::NONE), Ok(()));
        assert!(history.on_chosen(&key, ballot(2)).is_err(), "ballot 5 does not build on ballot 2");
        let mut history = ChosenStateLineage::default();
        assert_eq!(history.on_proposal(&key, ballot(2), Ballot::NONE), Ok(()));
        assert_eq!(history.on_chosen(&key, ballot(2)), Ok(()));
        assert_eq!(
            history.on_proposal(&key, ballot(1), Ballot::NONE),
            Ok(()),
            "a ballot below the chosen one may build on any state"
        );
        assert_eq!(history.on_proposal(&key, ballot(3), ballot(2)), Ok(()));
        assert!(history.on_proposal(&key, ballot(4), Ballot::NONE).is_err());
    }

    #[test]
    fn garbage_collected_key_may_start_from_the_empty_state() {
        let key: Key = "x".into();
        let mut history = ChosenStateLineage::default();
        assert_eq!(history.on_proposal(&key, ballot(2), Ballot::NONE), Ok(()));
        assert_eq!(history.on_chosen(&key, ballot(2)), Ok(()));
        history.on_tombstone_gc(&key, ballot(2));
        assert_eq!(history.on_proposal(&key, ballot(3), Ballot::NONE), Ok(()));
        assert_eq!(history.on_chosen(&key, ballot(3)), Ok(()));
        assert!(history.on_proposal(&key, ballot(4), Ballot::NONE).is_err());
    }
}
