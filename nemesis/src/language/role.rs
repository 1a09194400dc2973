//! Node selectors that depend on the course of a run, such as the node that the last fault hit.

use std::collections::{BTreeMap, BTreeSet};

use crate::language::fault::message_kind::MessageKind;
use crate::language::nodes::{Node, NodeSet, Pick};

/// A selector for the nodes that are in a certain state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// The nodes that the last step stopped, restarted, cut off or otherwise acted on. Before any
    /// such step, a random node.
    Victim,
    /// Every node except the victim, or except a random one if there is no victim yet.
    Others,
    /// The node that has missed the most writes while it was down, paused or cut off.
    Stalest,
    /// A random node that is not the leader.
    Follower,
    /// Every node except the leader, or except a random one if all run and no leader is known.
    Followers,
}

impl Role {
    /// Every role with its keyword, in the order of the variants.
    pub(crate) const ALL: [(Role, &str); 5] = [
        (Role::Victim, "victim"),
        (Role::Others, "others"),
        (Role::Stalest, "stalest"),
        (Role::Follower, "follower"),
        (Role::Followers, "followers"),
    ];

    pub(crate) fn keyword(self) -> &'static str {
        Role::ALL[self as usize].1
    }
}

impl From<Role> for Pick {
    fn from(role: Role) -> Self {
        Pick::Role(role)
    }
}

impl From<Role> for NodeSet {
    fn from(role: Role) -> Self {
        Pick::from(role).into()
    }
}

/// The state of a run from which a [`Role`] is resolved.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Roles {
    /// The nodes that the last step acted on.
    pub victims: BTreeSet<Node>,
    /// An estimate of how many writes each node lacks.
    pub missed_writes: BTreeMap<Node, u64>,
    /// The nodes that selectors neither count nor select, except for `rest` in a partition.
    pub spared: BTreeSet<Node>,
    /// The nodes that are preferred in place of an unknown leader.
    pub stand_ins: BTreeSet<Node>,
    /// The nodes that no longer count as members, but may still vote. Faults include them.
    pub leaving: BTreeSet<Node>,
    /// The kinds of message that the nodes have sent, in the order of their first use.
    pub message_kinds: Vec<MessageKind>,
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::language::action::Action;
    use crate::language::fault::Fault;
    use crate::language::nodes::Cluster;

    #[test]
    fn roles_select_among_the_nodes_that_a_fault_can_act_on() {
        let cluster =
            Cluster { leader: Some(Node(1)), down: [Node(4), Node(5)].into(), ..Cluster::new(5) };
        let missed_writes = [(Node(3), 2), (Node(4), 7), (Node(5), 9)].into();
        let roles = Roles { victims: [Node(2), Node(4)].into(), missed_writes, ..Roles::default() };
        for (fault, expected) in [
            ("kill victim", "kill n2"),
            ("restart victim", "restart n4"),
            ("kill others", "kill n1, n3"),
            ("kill stalest", "kill n3"),
            ("restart stalest", "restart n5"),
            ("pause followers", "pause n2, n3"),
            ("pause n2, follower", "pause n2, n3"),
            ("cut victim -> rest", "cut n2, n4 -> n1, n3, n5"),
        ] {
            let (parsed, rng) =
                (fault.parse::<Fault>().unwrap(), &mut ChaCha8Rng::seed_from_u64(1));
            assert_eq!(parsed.to_string(), fault);
            assert_eq!(
                parsed.resolve_with(&cluster, &roles, rng).unwrap().action.to_string(),
                expected
            );
        }
    }

    /// Returns the nodes that `fault` acts on, or the sources and targets of its links.
    fn resolve(fault: &str, state: (&Cluster, &Roles), seed: u64) -> [BTreeSet<Node>; 2] {
        let (parsed, rng) = (fault.parse::<Fault>().unwrap(), &mut ChaCha8Rng::seed_from_u64(seed));
        match parsed.resolve_with(state.0, state.1, rng).unwrap().action {
            Action::Link(_, links) => <[_; 2]>::from(links.links().unzip::<_, _, BTreeSet<_>, _>()),
            Action::Shutdown(_, nodes) => [nodes, BTreeSet::new()],
            action => panic!("{action}"),
        }
    }

    #[test]
    fn a_role_and_its_complement_split_the_cluster_in_any_order_and_state() {
        let pairs = [
            ("victim", "others"),
            ("leader", "followers"),
            ("victim", "rest"),
            ("stalest", "rest"),
            ("follower", "rest"),
            ("rest", "others"),
            ("rest", "followers"),
        ];
        for seed in 0..40 {
            let leader = (seed % 2 == 0).then_some(Node(1));
            let victims = BTreeSet::from_iter((seed % 4 < 2).then_some(Node(2)));
            let cluster = Cluster { leader, ..Cluster::new(5) };
            let state = (&cluster, &Roles { victims, ..Roles::default() });
            for (one, many) in pairs {
                let sizes = |fault: String| resolve(&fault, state, seed).map(|it| it.len());
                assert_eq!(sizes(format!("cut {one} -> {many}")), [1, 4], "{one} {state:?}");
                assert_eq!(sizes(format!("cut {many} -> {one}")), [4, 1], "{many} {state:?}");
            }
            for (role, word) in Role::ALL {
                let size = if matches!(role, Role::Others | Role::Followers) { 4 } else { 1 };
                assert_eq!(resolve(&format!("kill {word}"), state, seed)[0].len(), size, "{word}");
            }
        }
    }

    #[test]
    fn selectors_neither_count_nor_select_spared_nodes() {
        let spared = BTreeSet::from([Node(1), Node(4)]);
        let sizes = [("majority", 2), ("everyone", 3), ("random 9", 3), ("rest", 3), ("others", 2)];
        let single = ["leader", "minority", "random 1", "victim", "stalest", "follower"];
        for seed in 0..60 {
            let leader = [None, Some(Node(2)), Some(Node(4))][seed as usize % 3];
            let cluster = Cluster { leader, ..Cluster::new(5) };
            let victims = BTreeSet::from_iter((seed % 2 == 0).then_some(Node(3)));
            let missed_writes = [(Node(1), 9)].into();
            let state = (
                &cluster,
                &Roles { victims, missed_writes, spared: spared.clone(), ..Roles::default() },
            );
            let followers = ("followers", if leader == Some(Node(4)) { 3 } else { 2 });
            for (word, size) in single.map(|it| (it, 1)).into_iter().chain(sizes).chain([followers])
            {
                let [killed, _] = resolve(&format!("kill {word}"), state, seed);
                assert!(killed.len() == size && killed.is_disjoint(&spared), "{word}: {killed:?}");
                if word != "rest" {
                    let [side, rest] = resolve(&format!("cut {word} -> rest"), state, seed);
                    assert!(side.is_disjoint(&spared) && spared.is_subset(&rest), "{word}");
                }
            }
            for links in ["bridge", "ring", "everyone | everyone"] {
                assert!(resolve(&format!("cut {links}"), state, seed)[0].is_disjoint(&spared));
            }
            assert_eq!(resolve("kill n1, n4", state, seed)[0], spared);
        }
    }
}
