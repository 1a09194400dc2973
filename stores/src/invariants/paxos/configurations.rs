//! Configuration safety: each epoch has exactly one configuration, and no chosen state is lost in a
//! membership change. Every prepare quorum of a new configuration must intersect every accept
//! quorum of the configuration in which a key's last state was chosen.
//!
//! Rystsov, *CASPaxos* (2018), §2.3. The joint configuration exists to ensure this. The check
//! detects a violation even if no proposer ever uses a quorum that misses the state.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::kv::Key;
use crate::paxos::membership::{Configuration, Members};
use crate::paxos::message::{Ballot, Epoch};
use crate::replica::NodeId;

use crate::witness::InvariantViolation;

/// The configurations that nodes have adopted, by epoch.
#[derive(Clone, Debug, Default)]
pub(super) struct AdoptedConfigurations(BTreeMap<Epoch, Arc<Configuration>>);

impl AdoptedConfigurations {
    /// Returns the configuration of `epoch`, if any node has adopted it.
    pub(super) fn get(&self, epoch: Epoch) -> Option<&Configuration> {
        self.0.get(&epoch).map(|configuration| &**configuration)
    }

    /// Checks and records a configuration that `node` has adopted. `chosen` yields the last chosen
    /// ballot of each key that has not been garbage-collected.
    pub(super) fn on_config_adopted<'a>(
        &mut self,
        node: NodeId,
        configuration: &Arc<Configuration>,
        chosen: impl Iterator<Item = (&'a Key, Ballot)>,
    ) -> Result<(), InvariantViolation> {
        let epoch = configuration.epoch;
        if let Some(known) = self.0.get(&epoch) {
            if known == configuration {
                return Ok(());
            }
            let what = format!(
                "{node} adopts {} for epoch {epoch}, but that epoch already has {}",
                describe(configuration),
                describe(known)
            );
            return Err(InvariantViolation::new("one configuration", what));
        }
        self.0.insert(epoch, configuration.clone());
        for (key, ballot) in chosen {
            let Some(before) = self.0.get(&ballot.epoch) else { continue };
            if !quorums_intersect(&configuration.members, before) {
                let what = format!(
                    "a prepare quorum of configuration {epoch} may contain no node that accepted \
                     the state of {key} chosen at ballot {ballot}"
                );
                return Err(InvariantViolation::new("nothing left behind", what));
            }
        }
        Ok(())
    }
}

/// Returns `true` if every prepare quorum of `promising` intersects every accept quorum of
/// `accepting`. Computes how many nodes of `promising` an accept quorum can leave out; the quorums
/// intersect if those nodes are too few for a prepare quorum.
fn quorums_intersect(promising: &Members, accepting: &Configuration) -> bool {
    let Configuration { members, next, .. } = accepting;
    let next = next.as_ref().unwrap_or(members);
    // Number of members that an accept quorum can leave out, for the old and the new member set.
    let spare = |members: &Members| members.nodes.len().saturating_sub(members.accept);
    let (spare, spare_next) = (spare(members), spare(next));
    let count = |is_in: bool, is_in_next: bool| {
        let matches_membership = |node: &&NodeId| {
            (members.nodes.contains_key(node), next.nodes.contains_key(node)) == (is_in, is_in_next)
        };
        promising.nodes.keys().filter(matches_membership).count()
    };
    let (both, old, new) = (count(true, true), count(true, false), count(false, true));
    let max_avoided =
        |of_both: usize| of_both + old.min(spare - of_both) + new.min(spare_next - of_both);
    let max_avoided =
        (0..=both.min(spare).min(spare_next)).map(max_avoided).max().unwrap_or_default();
    max_avoided + count(false, false) < promising.prepare
}

/// Names the members of `configuration`, and those to which it is changing.
fn describe(configuration: &Configuration) -> String {
    let members = [&configuration.members].into_iter().chain(&configuration.next).map(|members| {
        let nodes: Vec<String> = members.nodes.keys().map(NodeId::to_string).collect();
        format!("{} (quorums of {} and {})", nodes.join(", "), members.prepare, members.accept)
    });
    members.collect::<Vec<_>>().join(" changing to ")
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

    /// Brute-force reference for `quorums_intersect` that tries every prepare quorum.
    fn quorums_intersect_brute_force(promising: &Members, accepting: &Configuration) -> bool {
        let nodes: Vec<NodeId> = promising.nodes.keys().copied().collect();
        let all = accepting.acceptors();
        let quorums =
            (0_u32..1 << nodes.len()).filter(|it| it.count_ones() as usize == promising.prepare);
        quorums.into_iter().all(|quorum| {
            let indices = (0..nodes.len()).filter(|index| quorum & 1 << index != 0);
            let quorum: BTreeSet<NodeId> = indices.map(|index| nodes[index]).collect();
            !accepting.is_accept_quorum(
                &all.iter().filter(|node| !quorum.contains(node)).copied().collect(),
            )
        })
    }

    #[test]
    fn intersection_formula_matches_brute_force() {
        let group = |bits: u16, prepare: usize, accept: usize| {
            let nodes = (0..4).filter(|bit| bits >> bit & 1 != 0).map(|bit| (NodeId(bit), 0));
            Members { nodes: nodes.collect(), prepare, accept }
        };
        let (mut intersecting, mut disjoint) = (0, 0);
        // Try every subset of four nodes for each of three member sets: the one that promises, the
        // one that accepts, and the new members of a joint configuration (if any).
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
                    let expected = quorums_intersect_brute_force(&promising, &accepting);
                    assert_eq!(
                        quorums_intersect(&promising, &accepting),
                        expected,
                        "{promising:?} {accepting:?}"
                    );
                    *if expected { &mut intersecting } else { &mut disjoint } += 1;
                }
            }
        }
        assert!(intersecting > 1000 && disjoint > 1000, "{intersecting} {disjoint}");
        let many: Vec<u16> = (1..=200).collect();
        assert!(
            quorums_intersect(&members(&many), &configuration(0, &many, None)),
            "large clusters are supported"
        );
    }

    #[test]
    fn detects_a_chosen_state_that_a_quorum_may_miss() {
        let (three, key): (&[u16], Key) = (&[1, 2, 3], "x".into());
        let at = |epoch| Ballot { epoch, counter: 1, node: NodeId(1) };
        let adopt = |known: &mut AdoptedConfigurations, it: &Arc<Configuration>, chosen: Epoch| {
            known.on_config_adopted(NodeId(1), it, [(&key, at(chosen))].into_iter()).is_ok()
        };
        let mut known = AdoptedConfigurations::default();
        assert!(adopt(&mut known, &configuration(0, three, None), 0));
        assert!(adopt(&mut known, &configuration(1, three, Some(&[1, 2, 3, 4])), 0));
        assert!(
            adopt(&mut known, &configuration(2, &[1, 2, 3, 4], None), 0),
            "majorities of four and of three still intersect"
        );
        let five = configuration(3, &[1, 2, 3, 4, 5], None);
        assert!(!adopt(&mut known, &five, 0), "majorities of five and of three may not intersect");
        known.0.remove(&3);
        assert!(adopt(&mut known, &five, 1), "three of four nodes accepted the state");
    }

    #[test]
    fn detects_two_configurations_in_one_epoch() {
        let mut known = AdoptedConfigurations::default();
        let first = configuration(1, &[1, 2, 3], None);
        let none = || std::iter::empty::<(&Key, Ballot)>();
        assert_eq!(known.on_config_adopted(NodeId(1), &first, none()), Ok(()));
        assert_eq!(known.on_config_adopted(NodeId(2), &first, none()), Ok(()));
        assert!(
            known.on_config_adopted(NodeId(3), &configuration(1, &[1, 2], None), none()).is_err()
        );
    }
}
