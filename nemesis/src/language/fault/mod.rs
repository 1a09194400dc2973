//! Faults as written in a schedule, and their resolution to actions.
//!
//! A [`Fault`] can target roles such as `leader` instead of specific nodes. Resolving it against
//! the current cluster yields an [`Action`] on concrete links and nodes, which either real
//! processes or the simulator execute. The kinds of fault follow Jepsen (partitioner, `db` kill and
//! start, membership); `node_fault` has the faults of running nodes. The text syntax is specific to
//! this crate.

pub mod crash_point;
pub(crate) mod file_fault;
pub(crate) mod link_fault;
pub(crate) mod message_kind;
pub mod node_fault;
pub(crate) mod shutdown;

use std::collections::BTreeSet;
use std::fmt;

use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;

use crate::language::action::{Action, Resolved, concrete_nodes};
use crate::language::grudge::{Direction, Grudge};
use crate::language::nodes::{Cluster, Node, NodeSet, NodeSetResolver, Pick};
use crate::language::role::Roles;
use crate::language::syntax::{Cursor, ParseError, impl_from_str_and_serde};
use file_fault::FileFault;
use link_fault::LinkFault;
use message_kind::MessageKind;
use node_fault::{NodeFault, Part};
use shutdown::Shutdown;

/// Selects the links between two sets of nodes. The sets may contain roles such as `leader`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Split {
    /// The senders.
    pub from: NodeSet,
    /// The receivers.
    pub to: NodeSet,
    /// Whether the reverse links are affected too.
    pub ways: Direction,
}

/// The links that a fault targets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Partition {
    /// All links that any of these splits selects, as in `leader | rest` or `n1 -> n2 and n3 | n4,
    /// n5`.
    Splits(Vec<Split>),
    /// Every node can reach a different majority (see `Grudge::ring`).
    Ring,
    /// Two halves that cannot reach each other, and one node that can reach both.
    Bridge,
}

/// A schedule operation that injects a fault, heals faults or reconfigures the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Fault {
    /// Injects a fault on these links until the network is healed.
    Link(LinkFault, Partition),
    /// Heals all link faults.
    Heal,
    /// Shuts down the processes of these nodes.
    Shutdown(Shutdown, NodeSet),
    /// Restarts stopped nodes with their existing data. `None` restarts all of them.
    Restart(Option<NodeSet>),
    /// Adds new nodes to the cluster. `None` adds one node with the next unused number.
    Add(Option<BTreeSet<Node>>),
    /// Removes these nodes from the cluster and leaves their processes running.
    Remove(NodeSet),
    /// Removes these nodes from the cluster, and stops their processes permanently once the removal
    /// is confirmed.
    Retire(NodeSet),
    /// Transfers leadership gracefully to another node.
    Transfer(NodeSet),
    /// Injects a process, clock or disk fault on running nodes.
    Node(NodeFault, NodeSet),
    /// Heals one category of node fault (process, clock or disk) on these nodes. `None` heals all.
    Cure(Part, Option<NodeSet>),
    /// Corrupts, saves or rolls back the data files of these nodes, if they are down.
    File(FileFault, NodeSet),
}

/// Error returned when a fault names a node that is not in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown node {node}: the cluster has n1 to n{size}")]
pub struct UnknownNode {
    /// The unknown node.
    pub node: Node,
    /// Number of nodes in the cluster.
    pub size: usize,
}

impl Partition {
    /// Returns the partition `from | to`, which affects both directions.
    pub fn both(from: impl Into<NodeSet>, to: impl Into<NodeSet>) -> Self {
        Self::split(from.into(), to.into(), Direction::Both)
    }

    /// Returns the partition `from -> to`, which affects one direction.
    pub fn one_way(from: impl Into<NodeSet>, to: impl Into<NodeSet>) -> Self {
        Self::split(from.into(), to.into(), Direction::One)
    }

    fn split(from: NodeSet, to: NodeSet, ways: Direction) -> Self {
        Partition::Splits(vec![Split { from, to, ways }])
    }

    fn node_sets(&self) -> Vec<&NodeSet> {
        match self {
            Partition::Splits(splits) => {
                splits.iter().flat_map(|split| [&split.from, &split.to]).collect()
            }
            Partition::Ring | Partition::Bridge => Vec::new(),
        }
    }

    fn resolve(&self, resolver: &mut NodeSetResolver<'_>) -> Grudge {
        match self {
            Partition::Splits(splits) => {
                let mut grudge = Grudge::default();
                for Split { from, to, ways } in splits {
                    let [from, to] = resolver.resolve([from, to]);
                    grudge.extend(&Grudge::between(&from, &to, *ways));
                }
                grudge
            }
            Partition::Ring => Grudge::ring(&shuffled_nodes(resolver)),
            Partition::Bridge => Grudge::bridge(&shuffled_nodes(resolver)),
        }
    }

    fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        if cursor.consume_selector("ring") {
            return Ok(Partition::Ring);
        }
        if cursor.consume_selector("bridge") {
            return Ok(Partition::Bridge);
        }
        let mut splits = vec![Split::parse(cursor)?];
        while cursor.consume_if("and") {
            splits.push(Split::parse(cursor)?);
        }
        Ok(Partition::Splits(splits))
    }
}

fn shuffled_nodes(resolver: &mut NodeSetResolver<'_>) -> Vec<Node> {
    let mut nodes: Vec<Node> = resolver.exposed_members().into_iter().collect();
    nodes.shuffle(resolver.rng);
    nodes
}

impl Split {
    fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        let from = NodeSet::parse(cursor)?;
        let ways = cursor.parse_token("`|`, `->` or `,`", |word| match word {
            "|" => Some(Direction::Both),
            "->" => Some(Direction::One),
            _ => None,
        })?;
        Ok(Split { from, to: NodeSet::parse(cursor)?, ways })
    }
}

impl Fault {
    /// Returns a fault that drops all messages on `links`.
    pub fn cut(links: Partition) -> Self {
        Fault::Link(LinkFault::Cut, links)
    }

    /// Returns a fault that holds back all messages on `links` until they are healed.
    pub fn hold(links: Partition) -> Self {
        Fault::Link(LinkFault::Hold, links)
    }

    /// Returns a fault that kills `nodes`.
    pub fn kill(nodes: impl Into<NodeSet>) -> Self {
        Fault::Shutdown(Shutdown::Kill, nodes.into())
    }

    /// Returns the fault's keyword in a schedule: `heal`, `restart`, `add`, `remove`, `retire`,
    /// `transfer`, or the keyword of a [`LinkFault`], [`Shutdown`], [`NodeFault`], [`Part`] or
    /// [`FileFault`].
    pub fn verb(&self) -> &'static str {
        match self {
            Fault::Link(link_fault, _) => link_fault.verb(),
            Fault::Heal => "heal",
            Fault::Shutdown(shutdown, _) => shutdown.verb(),
            Fault::Restart(_) => "restart",
            Fault::Add(_) => "add",
            Fault::Remove(_) => "remove",
            Fault::Retire(_) => "retire",
            Fault::Transfer(_) => "transfer",
            Fault::Node(node_fault, _) => node_fault.verb(),
            Fault::Cure(part, _) => part.heal_verb(),
            Fault::File(file_fault, _) => file_fault.name(),
        }
    }

    /// Returns `true` if this injects a fault or reconfigures the cluster, and `false` if it heals
    /// a fault.
    pub fn is_injection(&self) -> bool {
        !matches!(self, Fault::Heal | Fault::Restart(_) | Fault::Cure(..))
    }

    /// Returns the step that heals this fault, if there is one.
    pub fn healing_step(&self) -> Option<Fault> {
        match self {
            Fault::Link(..) => Some(Fault::Heal),
            Fault::Shutdown(..) => Some(Fault::Restart(None)),
            Fault::Node(node_fault, _) => Some(Fault::Cure(node_fault.part(), None)),
            _ => None,
        }
    }

    /// Returns the kind of message that the fault acts on, if it acts on one kind.
    pub fn message_kind(&self) -> Option<MessageKind> {
        match self {
            Fault::Link(link_fault, _) => link_fault.message_kind(),
            _ => None,
        }
    }

    /// Returns `true` if this is a membership change or a leadership transfer.
    pub fn is_reconfiguration(&self) -> bool {
        matches!(self, Fault::Add(_) | Fault::Remove(_) | Fault::Retire(_) | Fault::Transfer(_))
    }

    /// Resolves the fault to an action on `cluster`. The result is deterministic for a given state
    /// of `rng`.
    ///
    /// # Errors
    /// Fails if the fault names a node that is not in the cluster.
    pub fn resolve(
        &self,
        cluster: &Cluster,
        rng: &mut ChaCha8Rng,
    ) -> Result<Resolved, UnknownNode> {
        self.resolve_with(cluster, &Roles::default(), rng)
    }

    /// Like [`resolve`](Self::resolve), with the state that selectors such as `victim` need.
    pub fn resolve_with(
        &self,
        cluster: &Cluster,
        roles: &Roles,
        rng: &mut ChaCha8Rng,
    ) -> Result<Resolved, UnknownNode> {
        self.check(&cluster.nodes.union(&cluster.gone).copied().collect())?;
        // Only running nodes can be stopped, and only stopped nodes can be restarted. Link faults
        // also apply to nodes that are down.
        let pool = match self {
            Fault::Shutdown(..) | Fault::Node(..) => {
                &(&cluster.nodes | &roles.leaving) - &cluster.down
            }
            Fault::Restart(_) | Fault::File(..) => cluster.down.clone(),
            // A node that the schedule names explicitly is a valid transfer target even if it is
            // down or already the leader.
            Fault::Transfer(set) => {
                let candidates =
                    cluster.up().into_iter().filter(|node| Some(*node) != cluster.leader);
                candidates.chain(set.named().filter(|node| cluster.nodes.contains(node))).collect()
            }
            // Include the leader even if it is not a member: a removed node may still act as
            // leader, briefly or because of a bug.
            Fault::Link(..) => {
                cluster.nodes.union(&roles.leaving).copied().chain(cluster.leader).collect()
            }
            _ => cluster.nodes.clone(),
        };
        let mut resolver = NodeSetResolver::new(cluster, roles, pool, rng);
        let action = match self {
            Fault::Link(link_fault, partition) => {
                let links = partition.resolve(&mut resolver);
                on_chosen_kind(*link_fault, links, &roles.message_kinds, resolver.rng)
            }
            Fault::Heal => Action::Heal,
            Fault::Shutdown(shutdown, set) => {
                Action::Shutdown(*shutdown, only_element(resolver.resolve([set])))
            }
            Fault::Restart(Some(set)) => Action::Restart(only_element(resolver.resolve([set]))),
            Fault::Restart(None) => Action::Restart(cluster.down.clone()),
            Fault::Add(named) => Action::Add(nodes_to_add(named.as_ref(), cluster)),
            Fault::Remove(set) => Action::Remove(nodes_to_remove(resolver.resolve([set]), cluster)),
            Fault::Retire(set) => Action::Retire(nodes_to_remove(resolver.resolve([set]), cluster)),
            Fault::Transfer(set) => Action::Transfer(
                only_element(resolver.resolve([set])).into_iter().take(1).collect(),
            ),
            Fault::Node(node_fault, set) => {
                Action::Node(*node_fault, only_element(resolver.resolve([set])))
            }
            Fault::Cure(part, _) => Action::Cure(*part),
            Fault::File(file_fault, set) => {
                Action::File(*file_fault, only_element(resolver.resolve([set])))
            }
        };
        let stand_in = resolver.stand_in;
        Ok(Resolved { asked: self.clone(), action, leader: cluster.leader, stand_in })
    }

    /// Checks that every node that the fault names is in `nodes`. Nodes that it adds are exempt.
    ///
    /// # Errors
    /// Returns the first unknown node.
    pub(crate) fn check(&self, nodes: &BTreeSet<Node>) -> Result<(), UnknownNode> {
        match self.sets().iter().flat_map(|set| set.named()).find(|node| !nodes.contains(node)) {
            Some(node) => Err(UnknownNode { node, size: nodes.len() }),
            None => Ok(()),
        }
    }

    /// Replaces n1, n2 and so on with `nodes`, which repeat if they are too few. Random faults are
    /// generated for a cluster of only the nodes that are not spared, and then renumbered.
    pub fn renumber(&mut self, nodes: &BTreeSet<Node>) {
        for pick in self.sets_mut().into_iter().flat_map(|set| &mut set.0) {
            if let Pick::Node(node) = pick {
                let index = usize::from(node.0.saturating_sub(1));
                *node = nodes.iter().cycle().nth(index).copied().unwrap_or(*node);
            }
        }
    }

    /// Returns the node sets that the fault names.
    pub fn sets(&self) -> Vec<&NodeSet> {
        match self {
            Fault::Link(_, partition) => partition.node_sets(),
            Fault::Shutdown(_, set)
            | Fault::Restart(Some(set))
            | Fault::Cure(_, Some(set))
            | Fault::Remove(set)
            | Fault::Retire(set)
            | Fault::Transfer(set)
            | Fault::Node(_, set)
            | Fault::File(_, set) => vec![set],
            Fault::Heal | Fault::Restart(None) | Fault::Add(_) | Fault::Cure(_, None) => Vec::new(),
        }
    }

    /// Like [`sets`](Self::sets), but mutable.
    pub fn sets_mut(&mut self) -> Vec<&mut NodeSet> {
        match self {
            Fault::Link(_, Partition::Splits(splits)) => {
                splits.iter_mut().flat_map(|split| [&mut split.from, &mut split.to]).collect()
            }
            Fault::Shutdown(_, set)
            | Fault::Restart(Some(set))
            | Fault::Cure(_, Some(set))
            | Fault::Remove(set)
            | Fault::Retire(set)
            | Fault::Transfer(set)
            | Fault::Node(_, set)
            | Fault::File(_, set) => vec![set],
            Fault::Link(..)
            | Fault::Heal
            | Fault::Restart(None)
            | Fault::Add(_)
            | Fault::Cure(_, None) => Vec::new(),
        }
    }

    pub(crate) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        let word = cursor.peek();
        if let Some(mut link_fault) = LinkFault::named(word) {
            cursor.advance();
            if link_fault.message_kind().is_some() {
                link_fault = link_fault.with_message_kind(MessageKind::parse(cursor)?);
            }
            let links = Partition::parse(cursor)?;
            return Ok(Fault::Link(link_fault.parse_argument(cursor)?, links));
        }
        if let Some(node_fault) = NodeFault::named(word) {
            cursor.advance();
            let (node_fault, set) = node_fault.parse_arguments(cursor)?;
            return Ok(Fault::Node(node_fault, set));
        }
        if let Some(shutdown) = Shutdown::ALL.into_iter().find(|shutdown| shutdown.verb() == word) {
            cursor.advance();
            return Ok(Fault::Shutdown(shutdown, NodeSet::parse(cursor)?));
        }
        if let Some(file_fault) =
            FileFault::ALL.into_iter().find(|file_fault| file_fault.name() == word)
        {
            cursor.advance();
            return Ok(Fault::File(file_fault, NodeSet::parse(cursor)?));
        }
        if let Some(part) = Part::ALL.into_iter().find(|part| part.heal_verb() == word) {
            cursor.advance();
            let names_nodes = !matches!(cursor.peek(), "" | "\n" | ";" | "for");
            let nodes = names_nodes.then(|| NodeSet::parse(cursor)).transpose()?;
            return Ok(Fault::Cure(part, nodes));
        }
        let unknown = cursor.unknown_name_error("fault", &fault_keywords());
        cursor.advance();
        let is_end_of_step = matches!(cursor.peek(), "" | "\n" | ";");
        Ok(match word {
            "heal" => Fault::Heal,
            "restart" if is_end_of_step => Fault::Restart(None),
            "restart" => Fault::Restart(Some(NodeSet::parse(cursor)?)),
            "add" if is_end_of_step => Fault::Add(None),
            "add" => Fault::Add(Some(parse_new_nodes(cursor)?)),
            "remove" => Fault::Remove(NodeSet::parse(cursor)?),
            "retire" => Fault::Retire(NodeSet::parse(cursor)?),
            "transfer" => {
                cursor.parse_token("`to`", |word| (word == "to").then_some(()))?;
                Fault::Transfer(NodeSet::parse(cursor)?)
            }
            _ => return Err(unknown),
        })
    }
}

/// Returns the keywords of all faults in the schedule syntax, such as `kill` and `heal`.
pub fn fault_keywords() -> Vec<&'static str> {
    let links = LinkFault::names().into_iter().chain(["heal"]);
    let shutdowns = Shutdown::ALL.map(Shutdown::verb).into_iter().chain(["restart"]);
    let nodes = NodeFault::names().into_iter().chain(Part::ALL.map(Part::heal_verb));
    let members = ["add", "remove", "retire", "transfer"];
    links
        .chain(shutdowns)
        .chain(nodes)
        .chain(FileFault::ALL.map(FileFault::name))
        .chain(members)
        .collect()
}

/// Returns the action of `fault` on `links`, with one of the `kinds` in place of `any`. It has no links
/// if no message has been sent yet.
fn on_chosen_kind(
    fault: LinkFault,
    links: Grudge,
    kinds: &[MessageKind],
    rng: &mut ChaCha8Rng,
) -> Action {
    if fault.message_kind() != Some(MessageKind::Any) {
        return Action::Link(fault, links);
    }
    match kinds.choose(rng) {
        Some(kind) => Action::Link(fault.with_message_kind(*kind), links),
        None => Action::Link(fault, Grudge::default()),
    }
}

fn only_element<T>([one]: [T; 1]) -> T {
    one
}

fn parse_new_nodes(cursor: &mut Cursor<'_>) -> Result<BTreeSet<Node>, ParseError> {
    let error = cursor.error("new nodes such as `n6`, or nothing to add the next unused node");
    concrete_nodes(&NodeSet::parse(cursor)?).ok_or(error)
}

/// Returns the nodes to add: `named`, or else the next unused node. Skips nodes that exist or were
/// removed, and stops at [`Cluster::MAX_MEMBERS`] members.
fn nodes_to_add(named: Option<&BTreeSet<Node>>, cluster: &Cluster) -> BTreeSet<Node> {
    let capacity = Cluster::MAX_MEMBERS.saturating_sub(cluster.nodes.len());
    let next = BTreeSet::from([cluster.next()]);
    let known = |node: &Node| cluster.nodes.contains(node) || cluster.gone.contains(node);
    let new = named.unwrap_or(&next).iter().copied().filter(|node| !known(node));
    new.take(capacity).collect()
}

/// Returns as many of `nodes` as can be removed while keeping [`Cluster::MIN_MEMBERS`] members.
fn nodes_to_remove([nodes]: [BTreeSet<Node>; 1], cluster: &Cluster) -> BTreeSet<Node> {
    let removable = cluster.nodes.len().saturating_sub(Cluster::MIN_MEMBERS);
    nodes.into_iter().take(removable).collect()
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Partition::Ring => f.write_str("ring"),
            Partition::Bridge => f.write_str("bridge"),
            Partition::Splits(splits) if splits.is_empty() => f.write_str("nobody | nobody"),
            Partition::Splits(splits) => {
                for (index, Split { from, to, ways }) in splits.iter().enumerate() {
                    let and = if index == 0 { "" } else { " and " };
                    write!(f, "{and}{from} {} {to}", ways.sign())?;
                }
                Ok(())
            }
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.verb())?;
        match self {
            Fault::Link(link_fault, partition) => {
                link_fault.message_kind().iter().try_for_each(|kind| write!(f, " {kind} on"))?;
                write!(f, " {partition}")?;
                link_fault.write(f)
            }
            Fault::Shutdown(_, set)
            | Fault::Restart(Some(set))
            | Fault::Cure(_, Some(set))
            | Fault::Remove(set)
            | Fault::Retire(set)
            | Fault::File(_, set) => write!(f, " {set}"),
            Fault::Add(Some(nodes)) => write!(f, " {}", NodeSet::nodes(nodes.iter().copied())),
            Fault::Transfer(set) => write!(f, " to {set}"),
            Fault::Node(node_fault, set) => node_fault.write(set, f),
            Fault::Heal | Fault::Restart(None) | Fault::Add(None) | Fault::Cure(_, None) => Ok(()),
        }
    }
}

impl_from_str_and_serde!(Fault);
