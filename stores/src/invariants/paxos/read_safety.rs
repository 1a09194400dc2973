//! Invariant: CASPaxos reads are not stale. If any node knew of a chosen ballot when a read
//! arrived, the read is served from that ballot or a higher one.
//!
//! Rystsov, *CASPaxos* (2018), §2.2: a read proposes the current state unchanged, and that proposal
//! must be chosen like any other.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use crate::kv::Key;
use crate::paxos::message::Ballot;
use crate::replica::{NodeId, RequestId};
use crate::witness::InvariantViolation;

/// The chosen ballots that each node knows of, and the minimum ballot for each pending read.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadSafety {
    /// The highest ballot that each node knows to be chosen, by key.
    chosen: FxHashMap<Key, BTreeMap<NodeId, Ballot>>,
    /// For each pending read, its key and the highest chosen ballot when it arrived.
    reads: BTreeMap<RequestId, (Key, Ballot)>,
}

impl ReadSafety {
    /// Records that `node` knows `ballot` to be chosen.
    pub(super) fn on_chosen(&mut self, node: NodeId, key: &Key, ballot: Ballot) {
        if !self.chosen.contains_key(key) {
            self.chosen.insert(key.clone(), BTreeMap::new());
        }
        if let Some(nodes) = self.chosen.get_mut(key) {
            let known = nodes.entry(node).or_insert(ballot);
            *known = (*known).max(ballot);
        }
    }

    /// Records that `node` received the result of a request that it had forwarded to `by`. From
    /// then on, `node` counts as knowing the highest chosen ballot that `by` knows.
    pub(super) fn on_forwarded_reply(&mut self, node: NodeId, key: &Key, by: NodeId) {
        let known = self.chosen.get(key).and_then(|nodes| nodes.get(&by)).copied();
        if let Some(ballot) = known {
            self.on_chosen(node, key, ballot);
        }
    }

    /// Records the highest ballot chosen for `key` when `read` arrives. The read must not return an
    /// older state.
    pub(super) fn on_read_arrived(&mut self, read: RequestId, key: &Key) {
        let last = self.chosen.get(key).and_then(|nodes| nodes.values().max());
        if let Some(last) = last {
            self.reads.insert(read, (key.clone(), *last));
        }
    }

    /// Checks that `node` served `read` from a ballot at least as high as any chosen before the
    /// read arrived.
    pub(super) fn check_read(
        &mut self,
        node: NodeId,
        read: RequestId,
    ) -> Result<(), InvariantViolation> {
        let Some((key, required)) = self.reads.remove(&read) else { return Ok(()) };
        let own = self.chosen.get(&key).and_then(|nodes| nodes.get(&node)).copied();
        let own = match own {
            Some(own) if own >= required => return Ok(()),
            Some(own) => format!("its last chosen ballot for the key is {own}"),
            None => "none of its proposals for the key was chosen".to_owned(),
        };
        let what = format!(
            "{node} serves a stale read of {key}: {own}, but ballot {required} was already chosen \
             when the read arrived"
        );
        Err(InvariantViolation::new("read safety", what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ballot(counter: u64, node: u16) -> Ballot {
        Ballot { epoch: 0, counter, node: NodeId(node) }
    }

    #[test]
    fn read_needs_a_ballot_at_least_as_recent_as_the_last_chosen_one() {
        let (one, two) = (NodeId(1), NodeId(2));
        let (x, y): (Key, Key) = ("x".into(), "y".into());
        let mut reads = ReadSafety::default();
        reads.on_read_arrived(RequestId(1), &x);
        assert_eq!(
            reads.check_read(one, RequestId(1)),
            Ok(()),
            "nothing was chosen before the read"
        );
        reads.on_chosen(one, &x, ballot(3, 1));
        reads.on_chosen(two, &x, ballot(5, 2));
        reads.on_chosen(one, &y, ballot(9, 1));
        reads.on_read_arrived(RequestId(2), &x);
        reads.on_read_arrived(RequestId(3), &x);
        assert!(
            reads.check_read(one, RequestId(2)).is_err(),
            "ballot 5 is newer, and 9 is for another key"
        );
        reads.on_chosen(one, &x, ballot(6, 1));
        assert_eq!(reads.check_read(one, RequestId(3)), Ok(()));
        reads.on_read_arrived(RequestId(4), &x);
        reads.on_forwarded_reply(two, &x, one);
        assert_eq!(reads.check_read(two, RequestId(4)), Ok(()), "n1 served the forwarded read");
    }
}
