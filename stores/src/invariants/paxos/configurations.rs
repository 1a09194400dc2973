//! Configurations: each has one number and one successor, and nothing that was chosen is left
//! behind: as many as promise in one meet all who have accepted the last chosen state of any key,
//! in whatever configuration that was chosen.
//!
//! Rystsov, *CASPaxos* (2018), §2.3. It is what the change of members in between is for, and seen
//! here whether or not a quorum that misses a state is ever asked.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::kv::Key;
use crate::paxos::membership::{Configuration, Members};
use crate::paxos::message::{Ballot, Epoch};
use crate::replica::NodeId;

use crate::witness::Breach;

/// The configurations that nodes have had.
#[derive(Clone, Debug, Default)]
pub(super) struct Configurations(BTreeMap<Epoch, Arc<Configuration>>);

impl Configurations {
    /// The configuration of this number, if a node has had it.
    pub(super) fn get(&self, epoch: Epoch) -> Option<&Configuration> {
        self.0.get(&epoch).map(|configuration| &**configuration)
    }

    /// A node has a configuration; `chosen` are the last chosen ballots of all keys that are not
    /// gone.
    pub(super) fn adopted<'a>(
        &mut self,
        node: NodeId,
        configuration: &Arc<Configuration>,
        chosen: impl Iterator<Item = (&'a Key, Ballot)>,
    ) -> Result<(), Breach> {
        let epoch = configuration.epoch;
        if let Some(known) = self.0.get(&epoch) {
            if known == configuration {
                return Ok(());
            }
            let what = format!("{node} adopts {configuration:?}, but {epoch} is {known:?}");
            return Err(Breach::new("one configuration", what));
        }
        self.0.insert(epoch, configuration.clone());
        for (key, ballot) in chosen {
            let Some(before) = self.0.get(&ballot.epoch) else { continue };
            if !meet(&configuration.members, before) {
                let what = format!(
                    "in configuration {epoch} a quorum may miss the state of {key}, which was chosen at {ballot}"
                );
                return Err(Breach::new("nothing left behind", what));
            }
        }
        Ok(())
    }
}

/// Whether every quorum of these that promises meets every one that accepts in a configuration:
/// whether the most nodes that can promise, and leave enough others to accept, are too few.
fn meet(promising: &Members, accepting: &Configuration) -> bool {
    let Configuration { members, next, .. } = accepting;
    let next = next.as_ref().unwrap_or(members);
    // How many of each may be missing when a state is accepted.
    let spare = |members: &Members| members.nodes.len().saturating_sub(members.accept);
    let (spare, spare_next) = (spare(members), spare(next));
    let count = |is_in: bool, is_in_next: bool| {
        let is = |node: &&NodeId| {
            (members.nodes.contains_key(node), next.nodes.contains_key(node)) == (is_in, is_in_next)
        };
        promising.nodes.keys().filter(is).count()
    };
    let (both, old, new) = (count(true, true), count(true, false), count(false, true));
    let most = |of_both: usize| of_both + old.min(spare - of_both) + new.min(spare_next - of_both);
    let most = (0..=both.min(spare).min(spare_next)).map(most).max().unwrap_or_default();
    most + count(false, false) < promising.prepare
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::iter;

    use super::*;

    fn members(nodes: &[u16]) -> Members {
        let majority = nodes.len() / 2 + 1;
        let nodes = nodes.iter().map(|node| (NodeId(*node), 0)).collect();
        Members { nodes, prepare: majority, accept: majority }
    }

    fn configuration(epoch: Epoch, nodes: &[u16], next: Option<&[u16]>) -> Arc<Configuration> {
        let (members, next) = (members(nodes), next.map(members));
        Arc::new(Configuration { epoch, members, next, addresses: BTreeMap::new() })
    }

    /// The same by trying every quorum.
    fn meet_each(promising: &Members, accepting: &Configuration) -> bool {
        let nodes: Vec<NodeId> = promising.nodes.keys().copied().collect();
        let all = accepting.acceptors();
        let quorums =
            (0_u32..1 << nodes.len()).filter(|it| it.count_ones() as usize == promising.prepare);
        quorums.into_iter().all(|quorum| {
            let places = (0..nodes.len()).filter(|place| quorum & 1 << place != 0);
            let quorum: BTreeSet<NodeId> = places.map(|place| nodes[place]).collect();
            !accepting
                .accepted(&all.iter().filter(|node| !quorum.contains(node)).copied().collect())
        })
    }

    #[test]
    fn quorums_meet_when_each_pair_of_them_does() {
        let group = |bits: u16, prepare: usize, accept: usize| {
            let nodes = (0..4).filter(|bit| bits >> bit & 1 != 0).map(|bit| (NodeId(bit), 0));
            Members { nodes: nodes.collect(), prepare, accept }
        };
        let (mut meeting, mut apart) = (0, 0);
        // Every promising set, every accepting one, and every next one or none.
        for sets in 0..1 << 12 {
            let [promising, members, next] = [sets & 15, sets >> 4 & 15, sets >> 8];
            for (prepare, accept) in [(1, 1), (1, 2), (2, 1), (2, 2), (3, 1), (3, 2)] {
                let promising = group(promising, prepare, 1);
                let next = (next > 0).then(|| group(next, 1, accept));
                let accepting = Configuration {
                    epoch: 1,
                    members: group(members, 1, accept),
                    next,
                    addresses: BTreeMap::new(),
                };
                let all = iter::once(&accepting.members).chain(&accepting.next);
                let fits = all.clone().all(|members| members.nodes.len() >= accept);
                if fits && promising.nodes.len() >= prepare {
                    let expected = meet_each(&promising, &accepting);
                    assert_eq!(
                        meet(&promising, &accepting),
                        expected,
                        "{promising:?} {accepting:?}"
                    );
                    *if expected { &mut meeting } else { &mut apart } += 1;
                }
            }
        }
        assert!(meeting > 1000 && apart > 1000, "{meeting} {apart}");
        let many: Vec<u16> = (1..=200).collect();
        assert!(meet(&members(&many), &configuration(0, &many, None)), "no number is too large");
    }

    #[test]
    fn a_state_that_a_quorum_may_miss_is_seen() {
        let (three, key): (&[u16], Key) = (&[1, 2, 3], "x".into());
        let at = |epoch| Ballot { epoch, counter: 1, node: NodeId(1) };
        let adopt = |known: &mut Configurations, it: &Arc<Configuration>, chosen: Epoch| {
            known.adopted(NodeId(1), it, [(&key, at(chosen))].into_iter()).is_ok()
        };
        let mut known = Configurations::default();
        assert!(adopt(&mut known, &configuration(0, three, None), 0));
        assert!(adopt(&mut known, &configuration(1, three, Some(&[1, 2, 3, 4])), 0));
        assert!(
            adopt(&mut known, &configuration(2, &[1, 2, 3, 4], None), 0),
            "majorities meet yet"
        );
        let five = configuration(3, &[1, 2, 3, 4, 5], None);
        assert!(!adopt(&mut known, &five, 0), "but not these");
        known.0.remove(&3);
        assert!(adopt(&mut known, &five, 1), "it was accepted by three of four");
    }

    #[test]
    fn two_configurations_of_one_number_are_seen() {
        let mut known = Configurations::default();
        let first = configuration(1, &[1, 2, 3], None);
        let none = || std::iter::empty::<(&Key, Ballot)>();
        assert_eq!(known.adopted(NodeId(1), &first, none()), Ok(()));
        assert_eq!(known.adopted(NodeId(2), &first, none()), Ok(()));
        assert!(known.adopted(NodeId(3), &configuration(1, &[1, 2], None), none()).is_err());
    }
}
