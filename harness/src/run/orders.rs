//! Orders to the cluster: who becomes a member, who leaves, who is to lead.
//!
//! An order is given to the leader, or to a member where nobody leads. It is given again, for a bounded
//! time, when no answer comes or the cluster is busy. Each is pursued by itself, so that several meet in
//! one leader, and one order two leaders in turn.

use std::collections::BTreeSet;
use std::fmt;

use rashomon_nemesis::{Action, Cluster, Node};

use super::{Alarm, Effect, Outbox, Query};

const MILLISECOND: u64 = 1_000_000;
/// How long it waits for an answer before it asks again.
const PATIENCE: u64 = 1_000 * MILLISECOND;
/// How long it waits after a refusal: short, so that an order may meet a leader that is new.
const RETRY: u64 = 15 * MILLISECOND;
/// When it gives an order up.
const PERSISTENCE: u64 = 6_000 * MILLISECOND;

/// What is to be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Task {
    /// The node becomes a member.
    Add(Node),
    /// The node stops being a member.
    Remove(Node),
    /// The node stops being a member, and then its process ends.
    Retire(Node),
    /// The node is to lead.
    Transfer(Node),
}

impl Task {
    /// The orders that an action consists of.
    pub fn of(action: &Action) -> Vec<Task> {
        let (nodes, task): (&BTreeSet<Node>, fn(Node) -> Task) = match action {
            Action::Add(nodes) => (nodes, Task::Add),
            Action::Remove(nodes) => (nodes, Task::Remove),
            Action::Retire(nodes) => (nodes, Task::Retire),
            Action::Transfer(nodes) => (nodes, Task::Transfer),
            _ => return Vec::new(),
        };
        nodes.iter().copied().map(task).collect()
    }
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Task::Add(node) => write!(f, "add {node}"),
            Task::Remove(node) => write!(f, "remove {node}"),
            Task::Retire(node) => write!(f, "retire {node}"),
            Task::Transfer(node) => write!(f, "transfer to {node}"),
        }
    }
}

/// What a node says of the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The node.
    pub node: Node,
    /// Whether it leads; `None` where nobody does.
    pub leads: Option<bool>,
    /// Its term.
    pub term: u64,
    /// The members that vote, as far as it knows.
    pub voters: Vec<Node>,
    /// The members that do not vote yet.
    pub learners: Vec<Node>,
    /// Whether its data is damaged, so that it may never start again.
    pub damaged: bool,
}

impl Member {
    /// A node that is down, and whose data is known to be damaged.
    pub fn damaged(node: Node) -> Self {
        let (voters, learners) = (Vec::new(), Vec::new());
        Member { node, leads: Some(false), term: 0, voters, learners, damaged: true }
    }
}

/// What a node answered to an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// It is done.
    Done,
    /// It will never be done.
    Impossible,
    /// It was begun, and not finished in the node's time for it.
    Unfinished,
    /// Another node leads, if it says which.
    Elsewhere(Option<Node>),
    /// Nothing certain: the node is busy, or does not answer.
    Unknown,
}

/// An order that came to an end.
#[derive(Clone, Copy, Debug)]
pub(super) struct Concluded {
    pub(super) task: Task,
    /// The fault that it is a part of, if any.
    pub(super) fault: Option<u64>,
    /// Whether the cluster has done it.
    pub(super) done: bool,
    /// Whether it was about the leader when it was given last.
    pub(super) of_leader: bool,
}

#[derive(Clone, Debug)]
struct Order {
    number: u64,
    task: Task,
    fault: Option<u64>,
    until: u64,
    /// The leader, as a node said that does not lead.
    hint: Option<Node>,
    /// The request without an answer.
    asked: Option<u64>,
    of_leader: bool,
    /// Counts what was done about it, so that old alarms are ignored.
    age: u64,
}

/// Gives orders and learns what became of them.
#[derive(Clone, Debug, Default)]
pub(super) struct Orders {
    orders: Vec<Order>,
    given: u64,
    requests: u64,
}

impl Orders {
    /// Takes an order up; it is given at once, and given up when its time is over.
    pub(super) fn take(&mut self, task: Task, fault: Option<u64>, out: &mut Outbox) {
        self.given += 1;
        let (number, until) = (self.given, out.now + PERSISTENCE);
        let (hint, asked, of_leader, age) = (None, None, false, 0);
        self.orders.push(Order { number, task, fault, until, hint, asked, of_leader, age });
        out.wake(out.now, Alarm::Order { number, age });
    }

    /// Whether every order of a fault, or every one at all, came to an end.
    pub(super) fn is_done_with(&self, fault: Option<u64>) -> bool {
        !self.orders.iter().any(|order| fault.is_none() || order.fault == fault)
    }

    /// Gives every order up.
    pub(super) fn give_up(&mut self) -> Vec<Concluded> {
        self.orders.drain(..).map(|order| order.concluded(false)).collect()
    }

    /// The time has come to see to an order: it is given up, or the members are asked for.
    pub(super) fn wake(
        &mut self,
        (number, age): (u64, u64),
        out: &mut Outbox,
    ) -> Option<Concluded> {
        let place = self.place(number, age)?;
        let order = &mut self.orders[place];
        order.asked = None;
        if out.now >= order.until {
            return Some(self.orders.remove(place).concluded(false));
        }
        out.push(Effect::Ask(Query::Members { order: number, age, hint: order.hint }));
        None
    }

    /// The nodes have said who leads and who is a member: the order is given.
    pub(super) fn members(
        &mut self,
        (number, age): (u64, u64),
        members: &[Member],
        out: &mut Outbox,
    ) -> Option<Concluded> {
        let place = self.place(number, age)?;
        let order = &mut self.orders[place];
        let hint = order.hint.take().or_else(|| leader(members));
        let asked = hint.or_else(|| peer(members, order.number + order.age));
        // Where no node can say who leads, the node that is asked need not be the leader.
        let knows_leaders = members.iter().any(|member| member.leads.is_some());
        if knows_leaders && asked.is_some_and(|asked| order.task == Task::Transfer(asked)) {
            return Some(self.orders.remove(place).concluded(true));
        }
        let Some(node) = asked.filter(|node| order.is_safe(*node, members)) else {
            order.wait(RETRY, out);
            return None;
        };
        self.requests += 1;
        order.asked = Some(self.requests);
        order.of_leader = matches!(order.task, Task::Remove(it) | Task::Retire(it) if it == node);
        out.push(Effect::Order { request: self.requests, node, task: order.task });
        order.wait(PATIENCE, out);
        None
    }

    /// An answer came.
    pub(super) fn answered(
        &mut self,
        request: u64,
        reply: Reply,
        out: &mut Outbox,
    ) -> Option<Concluded> {
        let place = self.orders.iter().position(|order| order.asked == Some(request))?;
        let order = &mut self.orders[place];
        order.asked = None;
        let done = match reply {
            Reply::Done => true,
            Reply::Impossible => false,
            // The cluster had its time for it; a member that does not catch up may do so yet.
            Reply::Unfinished if matches!(order.task, Task::Transfer(_)) => false,
            Reply::Elsewhere(leader) => {
                order.hint = leader;
                order.wait(RETRY, out);
                return None;
            }
            Reply::Unfinished | Reply::Unknown => {
                order.wait(RETRY, out);
                return None;
            }
        };
        Some(self.orders.remove(place).concluded(done))
    }

    fn place(&self, number: u64, age: u64) -> Option<usize> {
        self.orders.iter().position(|order| (order.number, order.age) == (number, age))
    }
}

impl Order {
    fn wait(&mut self, long: u64, out: &mut Outbox) {
        self.age += 1;
        let alarm = Alarm::Order { number: self.number, age: self.age };
        out.wake(out.now + long, alarm);
    }

    /// Whether enough voters remain, and enough of them with sound data, as the node knows them that is
    /// to be asked.
    fn is_safe(&self, at: Node, members: &[Member]) -> bool {
        let (Task::Remove(node) | Task::Retire(node)) = self.task else { return true };
        members.iter().find(|member| member.node == at).is_none_or(
            |Member { voters, learners, .. }| {
                let is_damaged =
                    |node: &Node| members.iter().any(|it| it.node == *node && it.damaged);
                let others = voters.iter().chain(learners).filter(|member| **member != node);
                let damaged = others.filter(|member| is_damaged(member)).count();
                let enough = voters.len() > Cluster::FLOOR && 2 * damaged < voters.len() - 1;
                !voters.contains(&node) || enough
            },
        )
    }

    fn concluded(self, done: bool) -> Concluded {
        Concluded { task: self.task, fault: self.fault, done, of_leader: self.of_leader }
    }
}

/// Where nobody leads: one of those that take themselves for members, another each time.
fn peer(members: &[Member], turn: u64) -> Option<Node> {
    let is_member = |it: &&Member| it.leads.is_none() && it.voters.contains(&it.node);
    let peers: Vec<Node> = members.iter().filter(is_member).map(|it| it.node).collect();
    let place = turn.checked_rem(peers.len() as u64)?;
    peers.get(usize::try_from(place).ok()?).copied()
}

/// The node that leads: of two that claim to, the one with the later term.
fn leader(members: &[Member]) -> Option<Node> {
    let leaders = members.iter().filter(|member| member.leads == Some(true));
    leaders.max_by_key(|member| member.term).map(|member| member.node)
}
