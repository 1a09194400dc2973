//! Invariant: a Paxos acceptor keeps its promises. Its promised ballot never decreases. Its
//! promises and accepted states are durable before it responds, and survive every crash. Likewise,
//! a proposer persists an upper bound on its ballots before it uses them.
//!
//! Lamport, *The Part-Time Parliament* (1998), §2.3, requires stable storage (notes "in the back of
//! the ledger"). Rystsov, *CASPaxos* (2018), §2.2: an acceptor "persists the ballot number as a
//! promise" and "the received tuple" before it responds.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use crate::kv::Key;
use crate::paxos::Paxos;
use crate::paxos::acceptor::{CONFIGURATION, RESERVED, Record, promise_slot, state_slot};
use crate::paxos::message::{Ballot, Body, Epoch, Message};
use crate::replica::NodeId;

use crate::witness::InvariantViolation;
use crate::witness::promise::Records;

const INVARIANT_NAME: &str = "kept promises";

/// The highest ballots that a node has reported as promised and accepted for a key.
#[derive(Clone, Copy, Debug, Default)]
struct ReportedBallots {
    promised: Ballot,
    accepted: Ballot,
}

/// The promises that each node has made.
#[derive(Clone, Debug, Default)]
pub(super) struct KeptPromises {
    nodes: BTreeMap<NodeId, FxHashMap<Key, ReportedBallots>>,
    /// The configuration epoch in which each node last joined the cluster. A joining node discards
    /// its earlier promises.
    joined_in: BTreeMap<NodeId, Epoch>,
    /// The latest epoch in which each node has made a promise.
    epochs: BTreeMap<NodeId, Epoch>,
    /// Ballot of each key's latest garbage-collected tombstone. Promises up to that ballot are
    /// erased with the tombstone, and need not be on disk.
    collected: FxHashMap<Key, Ballot>,
}

/// Returns `true` if `message` is a Paxos phase 1 or phase 2 message. The sender must persist the
/// ballots in these before sending them.
pub(super) fn is_promise(message: &Message) -> bool {
    matches!(
        message.body,
        Body::Prepare { .. } | Body::Accept { .. } | Body::Promise { .. } | Body::Accepted { .. }
    )
}

impl KeptPromises {
    /// Records that acceptors have started to garbage-collect the tombstone of `key` at ballot
    /// `tombstone`.
    pub(super) fn on_tombstone_gc(&mut self, key: &Key, tombstone: Ballot) {
        let known = self.collected.entry(key.clone()).or_default();
        *known = (*known).max(tombstone);
    }

    /// Records that `node` joined in `epoch` and discarded its earlier promises.
    pub(super) fn on_node_joined(&mut self, node: NodeId, epoch: Epoch) {
        self.nodes.remove(&node);
        self.joined_in.insert(node, epoch);
    }

    /// Checks that the ballots in a sent message are backed by `disk`, the sender's durable
    /// records. Also remembers them, for the check after a restart.
    pub(super) fn check_sent(
        &mut self,
        node: NodeId,
        message: &Message,
        disk: &Records<Paxos>,
    ) -> Result<(), InvariantViolation> {
        let key = &message.key;
        let collected = self.collected.get(key).copied().unwrap_or_default();
        // A `Promise` also reports the acceptor's last accepted ballot, so that must be durable
        // too.
        let (ballot, accepted) = match message.body {
            Body::Promise { ballot, accepted, .. } => (ballot, accepted),
            Body::Accepted { ballot } => (ballot, ballot),
            Body::Prepare { ballot, .. } => return check_ballot_is_reserved(node, ballot, disk),
            Body::Accept { ballot, next, .. } => {
                return check_ballot_is_reserved(node, next.unwrap_or(ballot), disk);
            }
            _ => return Ok(()),
        };
        if self.joined_in.get(&node).is_some_and(|epoch| ballot.epoch < *epoch) {
            return Ok(());
        }
        let adopted = match disk.get(&CONFIGURATION) {
            Some(Record::Configuration(configuration)) => configuration.epoch,
            _ => 0,
        };
        let epoch = self.epochs.entry(node).or_default();
        *epoch = (*epoch).max(ballot.epoch);
        let known = self.nodes.entry(node).or_default().entry(key.clone()).or_default();
        let violation = |what: String| {
            Err(InvariantViolation::new(INVARIANT_NAME, format!("{node}, key {key}: {what}")))
        };
        if adopted < ballot.epoch {
            return violation(format!(
                "ballot {ballot} is promised before its configuration is durable; the disk has \
                 configuration {adopted}"
            ));
        }
        // A duplicate accept is acknowledged again, even if a higher ballot has been promised
        // since.
        let is_acceptance = matches!(message.body, Body::Accepted { .. });
        let is_repeated = is_acceptance && ballot == known.accepted;
        if ballot < known.promised && !is_repeated {
            return violation(format!(
                "ballot {ballot} is acknowledged after the higher ballot {} was promised",
                known.promised
            ));
        }
        known.promised = known.promised.max(ballot);
        known.accepted = known.accepted.max(accepted);
        match disk.get(&promise_slot(key)) {
            _ if ballot <= collected => {}
            Some(Record::Promised(stored)) if *stored >= ballot => {}
            found => {
                let stored = match found {
                    Some(Record::Promised(stored)) => format!("a promise of {stored}"),
                    _ => "none".to_owned(),
                };
                return violation(format!(
                    "ballot {ballot} is promised before the promise is durable; the disk has {stored}"
                ));
            }
        }
        match disk.get(&state_slot(key)) {
            _ if accepted <= collected => Ok(()),
            Some(Record::Accepted(stored, _)) if *stored >= accepted => Ok(()),
            _ => {
                violation(format!("ballot {accepted} is reported as accepted before it is durable"))
            }
        }
    }

    /// Checks that a restarted node still has the ballots that it had promised and accepted.
    /// Returns the number of keys checked.
    pub(super) fn check_after_restart(
        &self,
        node: NodeId,
        core: &Paxos,
    ) -> Result<u64, InvariantViolation> {
        let mut kept = 0;
        let (acceptor, epoch) = (core.acceptor(), core.configuration().epoch);
        if let Some(known) = self.epochs.get(&node).filter(|known| epoch < **known) {
            let what = format!(
                "{node} made promises in configuration {known}, but restarts in configuration \
                 {epoch}"
            );
            return Err(InvariantViolation::new(INVARIANT_NAME, what));
        }
        let sorted: BTreeMap<_, _> = self.nodes.get(&node).into_iter().flatten().collect();
        for (key, known) in sorted {
            let collected = self.collected.get(key).copied().unwrap_or_default();
            let cell = acceptor.cell(key).cloned().unwrap_or_default();
            let lost = |before: Ballot, now: Ballot| now < before && before > collected;
            if lost(known.promised, cell.promised) || lost(known.accepted, cell.accepted) {
                let what = format!(
                    "{node} had promised ballot {} and accepted ballot {} for {key}, but restarts \
                     with {} and {}",
                    known.promised, known.accepted, cell.promised, cell.accepted
                );
                return Err(InvariantViolation::new(INVARIANT_NAME, what));
            }
            kept += 1;
        }
        Ok(kept)
    }
}

/// Checks that the proposer has persisted a counter bound above `ballot`, so that it cannot reuse
/// the ballot after a crash.
fn check_ballot_is_reserved(
    node: NodeId,
    ballot: Ballot,
    disk: &Records<Paxos>,
) -> Result<(), InvariantViolation> {
    match disk.get(&RESERVED) {
        Some(Record::Reserved(counter)) if *counter > ballot.counter => Ok(()),
        found => {
            let limit = if let Some(Record::Reserved(counter)) = found { *counter } else { 0 };
            let what = format!(
                "{node} uses ballot {ballot} before it is durably reserved; the disk reserves those below {limit}"
            );
            Err(InvariantViolation::new(INVARIANT_NAME, what))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::paxos::Options;
    use crate::replica::effects::Effects;
    use crate::replica::{Replica, Setup};

    const NODE: NodeId = NodeId(1);

    fn ballot(counter: u64) -> Ballot {
        Ballot { epoch: 0, counter, node: NodeId(2) }
    }

    fn promise(counter: u64, accepted: u64) -> Message {
        let accepted = if accepted == 0 { Ballot::NONE } else { ballot(accepted) };
        let body = Body::Promise { ballot: ballot(counter), accepted, state: Arc::default() };
        Message { key: "x".into(), body }
    }

    fn accepted(counter: u64) -> Message {
        Message { key: "x".into(), body: Body::Accepted { ballot: ballot(counter) } }
    }

    /// Returns a disk with a promised and an accepted ballot for key `x`, given by their counters.
    /// A counter of 0 omits that record.
    fn disk(promised: u64, accepted: u64) -> Records<Paxos> {
        let key: Key = "x".into();
        let mut disk = Records::<Paxos>::default();
        if promised > 0 {
            disk.insert(promise_slot(&key), Record::Promised(ballot(promised)));
        }
        if accepted > 0 {
            disk.insert(state_slot(&key), Record::Accepted(ballot(accepted), Arc::default()));
        }
        disk
    }

    fn recover_node(disk: Records<Paxos>) -> Paxos {
        let setup = Setup { id: NODE, members: vec![NODE], seed: 1 };
        let mut out = Effects::default();
        let disk = BTreeMap::from_iter(disk).into_iter().collect();
        Paxos::recover(setup, Options::default(), disk, Duration::ZERO, &mut out)
            .expect("recovery succeeds")
    }

    #[test]
    fn detects_a_promise_or_acceptance_that_is_not_durable() {
        let mut known = KeptPromises::default();
        assert!(known.check_sent(NODE, &promise(3, 0), &disk(2, 0)).is_err());
        let mut known = KeptPromises::default();
        assert_eq!(known.check_sent(NODE, &promise(3, 0), &disk(3, 0)), Ok(()));
        assert!(known.check_sent(NODE, &accepted(3), &disk(3, 0)).is_err());
        let mut known = KeptPromises::default();
        assert!(known.check_sent(NODE, &promise(3, 2), &disk(3, 0)).is_err());
    }

    #[test]
    fn detects_a_ballot_used_before_its_counter_is_persisted() {
        let prepare = |counter| Message {
            key: "x".into(),
            body: Body::Prepare { ballot: ballot(counter), age: 0 },
        };
        let mut known = KeptPromises::default();
        let mut disk = disk(0, 0);
        assert!(known.check_sent(NODE, &prepare(1), &disk).is_err());
        disk.insert(RESERVED, Record::Reserved(3));
        assert_eq!(known.check_sent(NODE, &prepare(2), &disk), Ok(()));
        assert!(known.check_sent(NODE, &prepare(3), &disk).is_err());
    }

    #[test]
    fn detects_a_decreasing_promise_but_allows_duplicates() {
        let mut known = KeptPromises::default();
        assert_eq!(known.check_sent(NODE, &accepted(2), &disk(3, 2)), Ok(()));
        assert_eq!(known.check_sent(NODE, &promise(3, 2), &disk(3, 2)), Ok(()));
        assert_eq!(
            known.check_sent(NODE, &accepted(2), &disk(3, 2)),
            Ok(()),
            "a duplicate acknowledgement is allowed"
        );
        assert!(known.check_sent(NODE, &promise(2, 2), &disk(3, 2)).is_err());
    }

    #[test]
    fn detects_state_lost_in_a_restart_unless_garbage_collected() {
        let mut known = KeptPromises::default();
        assert_eq!(known.check_sent(NODE, &accepted(3), &disk(3, 3)), Ok(()));
        assert_eq!(known.check_after_restart(NODE, &recover_node(disk(3, 3))), Ok(1));
        assert!(known.check_after_restart(NODE, &recover_node(disk(3, 2))).is_err());
        assert!(known.check_after_restart(NODE, &recover_node(disk(0, 0))).is_err());
        known.on_tombstone_gc(&"x".into(), ballot(3));
        assert_eq!(known.check_after_restart(NODE, &recover_node(disk(0, 0))), Ok(1));
    }
}
