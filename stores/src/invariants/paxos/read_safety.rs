//! Read safety: a read is answered by a proposal at least as new as what any node knew to be chosen
//! when the read arrived.
//!
//! Rystsov, *CASPaxos* (2018), §2.2: a read is a change that changes nothing, and has to be chosen
//! like any other.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use crate::kv::Key;
use crate::paxos::message::Ballot;
use crate::replica::{NodeId, RequestId};
use crate::witness::Breach;

/// What is known to be chosen, and what reads must know.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadSafety {
    /// The last proposal for a key that each node had chosen.
    chosen: FxHashMap<Key, BTreeMap<NodeId, Ballot>>,
    /// The last one of any node when each read arrived that has no answer yet.
    reads: BTreeMap<RequestId, (Key, Ballot)>,
}

impl ReadSafety {
    /// A node's proposal was chosen.
    pub(super) fn chosen(&mut self, node: NodeId, key: &Key, ballot: Ballot) {
        if !self.chosen.contains_key(key) {
            self.chosen.insert(key.clone(), BTreeMap::new());
        }
        if let Some(nodes) = self.chosen.get_mut(key) {
            let known = nodes.entry(node).or_insert(ballot);
            *known = (*known).max(ballot);
        }
    }

    /// A node has heard from another what became of a request: it knows all that the other had chosen.
    pub(super) fn heard(&mut self, node: NodeId, key: &Key, by: NodeId) {
        let known = self.chosen.get(key).and_then(|nodes| nodes.get(&by)).copied();
        if let Some(ballot) = known {
            self.chosen(node, key, ballot);
        }
    }

    /// A read has arrived.
    pub(super) fn asked(&mut self, read: RequestId, key: &Key) {
        let last = self.chosen.get(key).and_then(|nodes| nodes.values().max());
        if let Some(last) = last {
            self.reads.insert(read, (key.clone(), *last));
        }
    }

    /// A node has answered a read.
    pub(super) fn answered(&mut self, node: NodeId, read: RequestId) -> Result<(), Breach> {
        let Some((key, least)) = self.reads.remove(&read) else { return Ok(()) };
        let own = self.chosen.get(&key).and_then(|nodes| nodes.get(&node)).copied();
        let own = match own {
            Some(own) if own >= least => return Ok(()),
            Some(own) => format!("its last proposal for it that was chosen is {own}"),
            None => "no proposal of its own for it was ever chosen".to_owned(),
        };
        let what = format!(
            "{node} answers a read of {key}, but {own}, and {least} was chosen when the read arrived"
        );
        Err(Breach::new("read safety", what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ballot(counter: u64, node: u16) -> Ballot {
        Ballot { epoch: 0, counter, node: NodeId(node) }
    }

    #[test]
    fn a_read_needs_a_proposal_of_its_node_that_is_as_new_as_what_was_chosen() {
        let (one, two) = (NodeId(1), NodeId(2));
        let (x, y): (Key, Key) = ("x".into(), "y".into());
        let mut reads = ReadSafety::default();
        reads.asked(RequestId(1), &x);
        assert_eq!(reads.answered(one, RequestId(1)), Ok(()), "nothing was chosen before it");
        reads.chosen(one, &x, ballot(3, 1));
        reads.chosen(two, &x, ballot(5, 2));
        reads.chosen(one, &y, ballot(9, 1));
        reads.asked(RequestId(2), &x);
        reads.asked(RequestId(3), &x);
        assert!(reads.answered(one, RequestId(2)).is_err(), "5 is newer, and 9 another key's");
        reads.chosen(one, &x, ballot(6, 1));
        assert_eq!(reads.answered(one, RequestId(3)), Ok(()));
        reads.asked(RequestId(4), &x);
        reads.heard(two, &x, one);
        assert_eq!(reads.answered(two, RequestId(4)), Ok(()), "one had it chosen");
    }
}
