//! Node ids, the cluster state against which faults are resolved, and symbolic node sets.
//!
//! A schedule is written before the leader is known, so it names roles (`leader`, `minority`,
//! `random 2`) that are resolved when the fault is injected. Jepsen's combined nemesis specifies
//! partitions and database faults the same way.

use std::collections::BTreeSet;
use std::fmt;

use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use crate::language::role::{Role, Roles};
use crate::language::syntax::{
    Cursor, NODE_PREFIX, ParseError, SELECTOR_PREFIX, impl_from_str_and_serde,
};

/// A node of the cluster. Nodes are numbered from 1 and printed as `n1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Node(pub u16);

impl Node {
    /// Returns the first `count` nodes: `n1`, `n2`, …
    pub fn first(count: u16) -> impl Iterator<Item = Node> {
        (1..=count).map(Node)
    }

    pub(crate) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        cursor.parse_token("a node such as `n1`", Self::from_word)
    }

    /// Parses a node's name or number. A name that has another meaning as well is an error.
    fn parse_name(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        let (marked, names) = (cursor.peek().strip_prefix(NODE_PREFIX), cursor.node_names.clone());
        let word = marked.unwrap_or(cursor.peek());
        let named = (1..).map(Node).zip(&*names).find(|(_, name)| *name == word).map(|it| it.0);
        let numbered = Node::from_word(word).filter(|node| usize::from(node.0) <= names.len());
        let expected = match (named, numbered) {
            (Some(_), _) if marked.is_none() && is_selector(word) => format!(
                "`{NODE_PREFIX}{word}` for the node, or `{SELECTOR_PREFIX}{word}` for the selector"
            ),
            (Some(node), Some(other)) if node != other => {
                format!("an unambiguous name (`{word}` is also the name of {node})")
            }
            (Some(node), _) | (None, Some(node)) => return cursor.parse_token("", |_| Some(node)),
            (None, None) => {
                format!("a selector such as `random 1`, or one of the nodes {}", names.join(", "))
            }
        };
        Err(cursor.error(&expected))
    }

    pub(crate) fn from_word(word: &str) -> Option<Self> {
        let digits = word.strip_prefix('n')?;
        let canonical = !digits.starts_with('0') && digits.bytes().all(|b| b.is_ascii_digit());
        if canonical { digits.parse().ok().map(Node) } else { None }
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl_from_str_and_serde!(Node);

/// The known state of the cluster when a fault is injected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// All members, whether up or down.
    pub nodes: BTreeSet<Node>,
    /// The leader, if it is known.
    pub leader: Option<Node>,
    /// Nodes that a fault has stopped and that have not been restarted.
    pub down: BTreeSet<Node>,
    /// Nodes that were removed from the cluster. Their numbers are not reused.
    pub gone: BTreeSet<Node>,
}

impl Cluster {
    /// Faults never shrink the cluster below this number of members.
    pub const MIN_MEMBERS: usize = 3;
    /// Faults never grow the cluster beyond this number of members.
    pub const MAX_MEMBERS: usize = 7;

    /// Creates a cluster of `size` running nodes with no known leader.
    pub fn new(size: u16) -> Self {
        let nodes = Node::first(size).collect();
        Cluster { nodes, leader: None, down: BTreeSet::new(), gone: BTreeSet::new() }
    }

    /// Returns the node after the highest one that has ever been a member.
    pub fn next(&self) -> Node {
        let last = self.nodes.iter().chain(&self.gone).max();
        Node(last.map_or(1, |node| node.0.saturating_add(1)))
    }

    /// Returns the members that are not down.
    pub fn up(&self) -> BTreeSet<Node> {
        self.nodes.difference(&self.down).copied().collect()
    }

    /// Returns the size of the smallest majority.
    pub fn majority(&self) -> usize {
        self.nodes.len() / 2 + 1
    }

    /// Returns the size of the largest minority, which is strictly less than half of the cluster.
    fn minority(&self) -> usize {
        self.nodes.len().saturating_sub(1) / 2
    }
}

/// One element of a [`NodeSet`]: a node, a role, or a number of random nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Pick {
    /// A specific node.
    Node(Node),
    /// The leader, or a random node if the leader is not known.
    Leader,
    /// This many random nodes, chosen among those that the fault does not already target. If fewer
    /// are left, all of them.
    Random(u16),
    /// The nodes that are in a certain state, such as `victim`.
    Role(Role),
    /// A random minority: the largest number of nodes that is less than half of the cluster.
    Minority,
    /// A random majority: the smallest number of nodes that is more than half of the cluster.
    Majority,
    /// Every node.
    Everyone,
    /// Every node that the fault does not otherwise select.
    Rest,
}

/// The selectors other than a [`Role`], each with its keyword. A count follows `random`.
const SELECTORS: [(Pick, &str); 6] = [
    (Pick::Leader, "leader"),
    (Pick::Random(0), "random"),
    (Pick::Minority, "minority"),
    (Pick::Majority, "majority"),
    (Pick::Everyone, "everyone"),
    (Pick::Rest, "rest"),
];

/// Returns whether `word` is a keyword that can stand in place of a node.
pub(crate) fn is_selector(word: &str) -> bool {
    Role::ALL.iter().any(|(_, keyword)| *keyword == word)
        || SELECTORS.iter().any(|(_, keyword)| *keyword == word)
        || ["nobody", "ring", "bridge"].contains(&word)
}

impl Pick {
    /// Returns the order in which this selector is resolved: named nodes first, then the leader,
    /// then random nodes, then `rest`. The result of a partition therefore does not depend on which
    /// side is written first.
    fn resolution_order(self) -> u8 {
        match self {
            Pick::Node(_) | Pick::Everyone => 0,
            Pick::Leader => 1,
            Pick::Role(Role::Victim) => 2,
            Pick::Role(Role::Stalest) => 3,
            Pick::Role(Role::Others | Role::Followers) => 4,
            Pick::Role(Role::Follower) | Pick::Random(_) | Pick::Minority | Pick::Majority => 5,
            Pick::Rest => 6,
        }
    }

    fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        const EXPECTED: &str = "a node set: `leader`, `random 2`, `minority`, `majority`, \
                                `everyone`, `rest`, `nobody`, `follower`, `followers`, `victim`, \
                                `others`, `stalest` or nodes such as `n1, n2`";
        let roles = Role::ALL.map(|(role, word)| (Pick::from(role), word));
        let selector = roles.iter().chain(&SELECTORS).find(|it| cursor.consume_selector(it.1));
        match selector {
            Some((Pick::Random(_), _)) => {
                Ok(Pick::Random(cursor.parse_number("a number of nodes, such as `1`")?))
            }
            Some((pick, _)) => Ok(*pick),
            None => {
                let word = cursor.peek();
                let node = match cursor.node_names.is_empty() {
                    true => cursor.parse_token(EXPECTED, Node::from_word)?,
                    false => Node::parse_name(cursor)?,
                };
                cursor.targets.push(word);
                Ok(Pick::Node(node))
            }
        }
    }
}

impl fmt::Display for Pick {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Pick::Node(node) => node.fmt(f),
            Pick::Leader => f.write_str("leader"),
            Pick::Random(count) => write!(f, "random {count}"),
            Pick::Role(role) => f.write_str(role.keyword()),
            Pick::Minority => f.write_str("minority"),
            Pick::Majority => f.write_str("majority"),
            Pick::Everyone => f.write_str("everyone"),
            Pick::Rest => f.write_str("rest"),
        }
    }
}

/// A set of nodes described by selectors that are resolved when a fault is injected. For example,
/// `leader, random 1` is the leader and one other node.
///
/// The text form is comma-separated, and the empty set is written `nobody`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NodeSet(pub Vec<Pick>);

impl NodeSet {
    /// Creates a set of specific nodes.
    pub fn nodes(nodes: impl IntoIterator<Item = Node>) -> Self {
        NodeSet(nodes.into_iter().map(Pick::Node).collect())
    }

    /// Resolves the set to concrete nodes, choosing only among `candidates`. Selectors such as
    /// `victim` need the `roles`.
    pub fn resolve_with(
        &self,
        candidates: BTreeSet<Node>,
        (cluster, roles): (&Cluster, &Roles),
        rng: &mut ChaCha8Rng,
    ) -> BTreeSet<Node> {
        let [nodes] = NodeSetResolver::new(cluster, roles, candidates, rng).resolve([self]);
        nodes
    }

    /// Returns the nodes that the set names explicitly.
    pub fn named(&self) -> impl Iterator<Item = Node> {
        self.0.iter().filter_map(|pick| match pick {
            Pick::Node(node) => Some(*node),
            _ => None,
        })
    }

    pub(crate) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        if cursor.consume_selector("nobody") {
            return Ok(NodeSet(Vec::new()));
        }
        let mut picks = vec![Pick::parse(cursor)?];
        while cursor.consume_if(",") {
            picks.push(Pick::parse(cursor)?);
        }
        Ok(NodeSet(picks))
    }
}

impl fmt::Display for NodeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("nobody");
        }
        for (index, pick) in self.0.iter().enumerate() {
            let comma = if index == 0 { "" } else { ", " };
            write!(f, "{comma}{pick}")?;
        }
        Ok(())
    }
}

impl From<Pick> for NodeSet {
    fn from(pick: Pick) -> Self {
        NodeSet(vec![pick])
    }
}

impl_from_str_and_serde!(NodeSet);

/// Resolves the symbolic node sets of one fault to concrete nodes.
#[derive(Debug)]
pub(crate) struct NodeSetResolver<'a> {
    cluster: &'a Cluster,
    roles: &'a Roles,
    pub(crate) rng: &'a mut ChaCha8Rng,
    /// The nodes that the fault may affect.
    pool: BTreeSet<Node>,
    /// The node chosen at random in place of an unknown leader.
    pub(crate) stand_in: Option<Node>,
}

impl<'a> NodeSetResolver<'a> {
    /// Creates a resolver that chooses from `pool`.
    pub(crate) fn new(
        cluster: &'a Cluster,
        roles: &'a Roles,
        pool: BTreeSet<Node>,
        rng: &'a mut ChaCha8Rng,
    ) -> Self {
        NodeSetResolver { cluster, roles, rng, pool, stand_in: None }
    }

    /// Returns the members that are not [spared](Roles::spared).
    pub(crate) fn exposed_members(&self) -> BTreeSet<Node> {
        &self.cluster.nodes - &self.roles.spared
    }

    /// Resolves each of `sets` to concrete nodes. Random selectors and `rest` skip nodes that
    /// another selector has already chosen. Several sets are the sides of a partition.
    pub(crate) fn resolve<const N: usize>(&mut self, sets: [&NodeSet; N]) -> [BTreeSet<Node>; N] {
        let mut resolved = [const { BTreeSet::new() }; N];
        let mut selected = BTreeSet::new();
        for pass in 0..=Pick::Rest.resolution_order() {
            for (set, nodes) in sets.iter().zip(&mut resolved) {
                for pick in set.0.iter().filter(|pick| pick.resolution_order() == pass) {
                    let picked = self.resolve_selector(*pick, &selected, N > 1);
                    // `everyone` does not mark nodes as chosen, so random selectors may still
                    // choose any node.
                    if *pick != Pick::Everyone {
                        selected.extend(&picked);
                    }
                    nodes.extend(picked);
                }
            }
        }
        resolved
    }

    fn resolve_selector(
        &mut self,
        pick: Pick,
        selected: &BTreeSet<Node>,
        is_partition: bool,
    ) -> Vec<Node> {
        let Roles { victims, spared, .. } = self.roles;
        let is_eligible = |node: &Node| {
            !spared.contains(node)
                || pick == Pick::Rest && is_partition
                // A spared node is a victim only if a step has named it.
                || pick == Pick::Role(Role::Victim) && victims.contains(node)
        };
        let free = || Vec::from_iter(self.pool.difference(selected).copied().filter(is_eligible));
        let exposed = || Cluster { nodes: self.exposed_members(), ..Cluster::new(0) };
        match pick {
            Pick::Node(node) => self.pool.get(&node).copied().into_iter().collect(),
            Pick::Everyone => self.pool.difference(spared).copied().collect(),
            Pick::Rest => free(),
            Pick::Leader => self.leader_or_random_node(&free()).into_iter().collect(),
            Pick::Random(count) => self.sample(&free(), usize::from(count)),
            Pick::Role(role) => self.resolve_role(role, free()),
            Pick::Minority => self.sample(&free(), exposed().minority()),
            Pick::Majority => self.sample(&free(), exposed().majority()),
        }
    }

    /// Returns the nodes among `free` that have `role`.
    fn resolve_role(&mut self, role: Role, mut free: Vec<Node>) -> Vec<Node> {
        let Roles { victims, missed_writes, .. } = self.roles;
        let missed = |node: &Node| missed_writes.get(node).copied().unwrap_or(0);
        let most = free.iter().map(missed).max();
        free.retain(|node| match role {
            Role::Victim => victims.is_empty() || victims.contains(node),
            Role::Others => !victims.contains(node),
            Role::Stalest => Some(missed(node)) == most,
            Role::Follower | Role::Followers => Some(*node) != self.cluster.leader,
        });
        let is_single = matches!(role, Role::Stalest | Role::Follower)
            || role == Role::Victim && victims.is_empty();
        let lacks_exception = role == Role::Others && victims.is_empty()
            || role == Role::Followers && self.cluster.leader.is_none();
        if is_single {
            self.sample(&free, 1)
        } else if lacks_exception && free.len() >= self.exposed_members().len() {
            // Spare a random node in place of the victim or leader.
            self.sample(&free, free.len().saturating_sub(1))
        } else {
            free
        }
    }

    /// Returns the leader. If it is unknown or spared, returns a random node, which stands in for
    /// the leader throughout this fault.
    fn leader_or_random_node(&mut self, free: &[Node]) -> Option<Node> {
        let is_eligible = |it: &Node| self.pool.contains(it) && !self.roles.spared.contains(it);
        let known = self.cluster.leader.filter(is_eligible);
        if known.is_some() {
            return known;
        }
        let is_preferred = |node: &Node| self.roles.stand_ins.contains(node);
        let preferred: Vec<Node> = free.iter().copied().filter(is_preferred).collect();
        let candidates = if preferred.is_empty() { free } else { &preferred };
        self.stand_in = self.stand_in.or_else(|| candidates.choose(self.rng).copied());
        self.stand_in
    }

    fn sample(&mut self, free: &[Node], count: usize) -> Vec<Node> {
        free.sample(self.rng, count).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::language::schedule::Schedule;

    /// Every position of a node set in a schedule, as `X`.
    const STEPS: [&str; 11] = [
        "at 1s kill X for 1s",
        "at 1s cut X | n1 and n1->n3,X",
        "at 1s slow n1 | X by 1s",
        "at 1s restart X",
        "at 1s resume X",
        "at 1s clock-drift X at 50%",
        "at 1s transfer to X",
        "at 1s admin db_1 on X; at 2s inject broker-2 on X",
        "at start when X calls fsync on redis.a then kill X",
        "when X logs \"broker-2\" then pause X # db_1",
        "then wait for answer from X within 1s",
    ];

    fn parse(step: &str, word: &str, name: &str) -> Result<Schedule, String> {
        let names = ["first", name, "third"].map(str::to_owned);
        Schedule::parse_with_names(&step.replace('X', word), &names).map_err(|it| it.to_string())
    }

    #[test]
    fn a_name_means_its_node_wherever_a_node_can_stand() {
        let names = ["broker-2", "db_1", "redis.a", "n0", "n2", "n7", "kill", "and", "at", "2"];
        for step in STEPS {
            let expected = step.replace('X', "n2").parse::<Schedule>().expect(step);
            for name in names {
                assert_eq!(parse(step, name, name).as_ref(), Ok(&expected), "{step}: {name}");
                assert_eq!(parse(step, "n2", name).as_ref(), Ok(&expected), "{step}: {name}");
            }
            let error = parse(step, "other", "second").expect_err(step);
            assert!(error.contains("first, second, third, found `other`"), "{error}");
            assert!(step.replace('X', "other").parse::<Schedule>().unwrap_err().expects_nodes());
        }
    }

    #[test]
    fn a_name_with_a_second_meaning_is_refused() {
        let keywords = "leader random minority majority everyone rest victim others stalest \
                        follower followers nobody ring bridge";
        for name in keywords.split_whitespace().chain(["n1", "n3"]) {
            for step in STEPS {
                assert!(parse(step, name, name).is_err(), "{step}: {name}");
            }
        }
        let error = parse(STEPS[0], "leader", "leader").unwrap_err();
        assert!(error.contains("`node:leader` for the node, or `selector:leader`"), "{error}");
        let step = "at 1s when leader changes kill X";
        let expected = step.replace('X', "leader").parse().unwrap();
        assert_eq!(parse(step, "selector:leader", "leader"), Ok(expected));
    }

    #[test]
    fn a_printed_schedule_follows_its_nodes_to_other_numbers() {
        for step in STEPS {
            for name in ["db", "kill", "2", "leader", "random", "ring", "nobody"] {
                let names = |all: [&str; 4]| all.map(str::to_owned);
                let (before, after) = (names(["a", name, "c", "d"]), names(["a", "d", "c", name]));
                let numbered = |node: &str| {
                    let text = step.replace('X', node) + "\nat 9s kill leader";
                    text.parse::<Schedule>().unwrap()
                };
                let printed = numbered("n2").for_nodes(&before).unwrap().to_string();
                assert!(!printed.contains("n1") && !printed.contains("n2"), "{printed}");
                let stored: Schedule = printed.parse().expect(&printed);
                let expected = numbered("n4").for_nodes(&after).unwrap();
                assert_eq!(stored.for_nodes(&after).as_ref(), Ok(&expected), "{printed}");
                let typed = Schedule::parse_with_names(&printed, &after).expect(&printed);
                assert_eq!(typed.for_nodes(&after), Ok(expected), "{printed}");
                assert_eq!(stored.for_nodes(&names(["a", "b", "c", "d"])), Err(name.to_owned()));
            }
        }
    }
}
