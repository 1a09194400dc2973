//! Requests to the cluster to add or remove a member, or to transfer leadership. The public API
//! calls such a request an order.
//!
//! A request goes to the leader, or to any member in a leaderless system. It is retried for a
//! bounded time if there is no response or the cluster is busy. Requests are retried independently,
//! so one leader may handle several at once, and one request may span a leader change.

use rashomon_nemesis::Node;
use rashomon_nemesis::internal::language::nodes::Cluster;

use super::effects::{Alarm, Effect, Query};
use super::machine::EffectQueue;
use crate::system::membership::{Member, Reply, Task};

const MILLISECOND: u64 = 1_000_000;
/// Time to wait for a response before retrying.
const RESPONSE_TIMEOUT: u64 = 1_000 * MILLISECOND;
/// Delay before retrying a rejected request. It is short so that requests can reach a newly elected
/// leader.
const RETRY_DELAY: u64 = 15 * MILLISECOND;
/// Delay before retrying a request that the system may reject every time, because an earlier
/// attempt took effect.
const UNSURE_RETRY_DELAY: u64 = 250 * MILLISECOND;
/// Time after which a request is abandoned.
const REQUEST_TIMEOUT: u64 = 6_000 * MILLISECOND;
/// Time after which an optional transfer is abandoned.
const OPTIONAL_TIMEOUT: u64 = 3_000 * MILLISECOND;
/// Number of failed attempts after which an optional transfer is abandoned.
const OPTIONAL_FAILURES_MAX: u8 = 2;
/// Interval at which the members are asked whether an accepted optional transfer is complete.
const CONFIRM_INTERVAL: u64 = 50 * MILLISECOND;

/// A membership or leadership request that has succeeded or been abandoned.
#[derive(Clone, Copy, Debug)]
pub(super) struct FinishedRequest {
    pub(super) task: Task,
    /// ID of the fault that the request belongs to, if any.
    pub(super) fault: Option<u64>,
    /// Whether the request succeeded.
    pub(super) done: bool,
    /// Whether an attempt was sent and not definitely rejected.
    pub(super) may_have_applied: bool,
    /// Whether the last attempt asked the leader to remove itself.
    pub(super) of_leader: bool,
}

#[derive(Clone, Debug)]
struct PendingRequest {
    number: u64,
    task: Task,
    fault: Option<u64>,
    deadline: u64,
    /// The leader named in the last redirect.
    hint: Option<Node>,
    /// ID of the attempt that is awaiting a response.
    asked: Option<u64>,
    /// IDs of the attempts that were sent and not definitely rejected.
    unrejected: Vec<u64>,
    of_leader: bool,
    /// Generation counter, used to ignore stale timers.
    age: u64,
    optional: Option<OptionalTransfer>,
}

/// The progress of a transfer that is abandoned early, because nothing requires it to succeed.
#[derive(Clone, Copy, Debug, Default)]
struct OptionalTransfer {
    failures: u8,
    /// Whether a node has accepted the request. The target may take over only later.
    is_accepted: bool,
}

/// Sends and retries membership and leadership requests, and tracks their outcomes.
#[derive(Clone, Debug, Default)]
pub(super) struct RequestTracker {
    orders: Vec<PendingRequest>,
    submitted: u64,
    requests: u64,
    /// Whether the system may reject a request whose change has already happened. A retry then
    /// cannot confirm an earlier attempt.
    pub(super) rejects_repeats: bool,
}

impl RequestTracker {
    /// Submits a request. It is sent immediately and retried until [`REQUEST_TIMEOUT`] has passed.
    pub(super) fn submit_request(&mut self, task: Task, fault: Option<u64>, out: &mut EffectQueue) {
        self.submitted += 1;
        let (number, deadline) = (self.submitted, out.now + REQUEST_TIMEOUT);
        let (hint, asked, of_leader, age) = (None, None, false, 0);
        self.orders.push(PendingRequest {
            number,
            task,
            fault,
            deadline,
            hint,
            asked,
            unrejected: Vec::new(),
            of_leader,
            age,
            optional: None,
        });
        out.set_timer(out.now, Alarm::Order { number, age });
    }

    /// Submits a transfer to `node` that is abandoned early. If the system reports its leader, the
    /// transfer succeeds only once `node` leads.
    pub(super) fn submit_optional_transfer(&mut self, node: Node, out: &mut EffectQueue) {
        self.submit_request(Task::Transfer(node), None, out);
        if let Some(order) = self.orders.last_mut() {
            order.deadline = out.now + OPTIONAL_TIMEOUT;
            order.optional = Some(OptionalTransfer::default());
        }
    }

    /// Returns whether all requests that belong to `fault` have ended. If `fault` is `None`,
    /// considers every request.
    pub(super) fn has_finished_requests_of(&self, fault: Option<u64>) -> bool {
        !self.orders.iter().any(|order| fault.is_none() || order.fault == fault)
    }

    /// Returns the tasks of the requests that have not ended.
    pub(super) fn pending_tasks(&self) -> impl Iterator<Item = Task> {
        self.orders.iter().map(|order| order.task)
    }

    /// Abandons all pending requests.
    pub(super) fn abandon_all(&mut self) -> Vec<FinishedRequest> {
        self.orders.drain(..).map(|order| order.into_finished(false)).collect()
    }

    /// Handles a request's timer. Abandons the request if it has expired, and otherwise starts
    /// another attempt by querying the cluster's members.
    pub(super) fn on_timer(
        &mut self,
        (number, age): (u64, u64),
        out: &mut EffectQueue,
    ) -> Option<FinishedRequest> {
        let index = self.find_pending_request(number, age)?;
        let order = &mut self.orders[index];
        order.asked = None;
        if out.now >= order.deadline {
            return Some(self.orders.remove(index).into_finished(false));
        }
        out.push(Effect::Ask(Query::Members { order: number, age, hint: order.hint }));
        None
    }

    /// Handles the result of the membership query by sending the request to a suitable node.
    pub(super) fn on_members_response(
        &mut self,
        (number, age): (u64, u64),
        members: &[Member],
        out: &mut EffectQueue,
    ) -> Option<FinishedRequest> {
        let index = self.find_pending_request(number, age)?;
        let order = &mut self.orders[index];
        let hint = order.hint.take().or_else(|| current_leader(members));
        let asked = hint.or_else(|| pick_voter(members, order.number + order.age));
        // A transfer is complete if its target is already the leader. A system that reports no
        // leaders cannot show that.
        let knows_leaders = members.iter().any(|member| member.leads.is_some());
        if knows_leaders && asked.is_some_and(|asked| order.task == Task::Transfer(asked)) {
            return Some(self.orders.remove(index).into_finished(true));
        }
        if order.optional.is_some_and(|optional| optional.is_accepted) {
            if !knows_leaders && !members.is_empty() {
                return Some(self.orders.remove(index).into_finished(true));
            }
            order.set_timer(CONFIRM_INTERVAL, out);
            return None;
        }
        let Some(node) = asked.filter(|node| order.is_safe_to_send(*node, members)) else {
            order.set_timer(RETRY_DELAY, out);
            return None;
        };
        self.requests += 1;
        order.asked = Some(self.requests);
        order.unrejected.push(self.requests);
        order.of_leader = matches!(order.task, Task::Remove(it) | Task::Retire(it) if it == node);
        out.push(Effect::Order { request: self.requests, node, task: order.task });
        order.set_timer(RESPONSE_TIMEOUT, out);
        None
    }

    /// Handles a node's response to the attempt `request`.
    pub(super) fn on_reply(
        &mut self,
        request: u64,
        reply: Reply,
        out: &mut EffectQueue,
    ) -> Option<FinishedRequest> {
        let index = self.orders.iter().position(|order| order.unrejected.contains(&request))?;
        let order = &mut self.orders[index];
        if matches!(reply, Reply::Impossible | Reply::Elsewhere(_)) {
            order.unrejected.retain(|attempt| *attempt != request);
        }
        // If retries are rejected, a late response is the only proof of success.
        let is_only_proof = self.rejects_repeats && reply == Reply::Done;
        if order.asked != Some(request) && !is_only_proof {
            return None;
        }
        order.asked = None;
        if let Some(optional) = &mut order.optional {
            if reply == Reply::Done {
                optional.is_accepted = true;
                order.set_timer(0, out);
                return None;
            }
            optional.failures += 1;
            if optional.failures >= OPTIONAL_FAILURES_MAX {
                return Some(self.orders.remove(index).into_finished(false));
            }
        }
        let done = match reply {
            Reply::Done => true,
            Reply::Impossible => false,
            // A transfer that timed out has failed, whereas a new member may still catch up.
            Reply::Unfinished if matches!(order.task, Task::Transfer(_)) => false,
            Reply::Elsewhere(leader) => {
                order.hint = leader;
                order.set_timer(RETRY_DELAY, out);
                return None;
            }
            Reply::Unfinished | Reply::Unknown => {
                let delay = if self.rejects_repeats { UNSURE_RETRY_DELAY } else { RETRY_DELAY };
                order.set_timer(delay, out);
                return None;
            }
        };
        Some(self.orders.remove(index).into_finished(done))
    }

    fn find_pending_request(&self, number: u64, age: u64) -> Option<usize> {
        self.orders.iter().position(|order| (order.number, order.age) == (number, age))
    }
}

impl PendingRequest {
    fn set_timer(&mut self, delay: u64, out: &mut EffectQueue) {
        self.age += 1;
        let alarm = Alarm::Order { number: self.number, age: self.age };
        out.set_timer(out.now + delay, alarm);
    }

    /// Returns whether the request is safe to send to the node `at`. A removal is safe if, in that
    /// node's view, enough voters remain and a majority of them are undamaged.
    fn is_safe_to_send(&self, at: Node, members: &[Member]) -> bool {
        let (Task::Remove(node) | Task::Retire(node)) = self.task else { return true };
        members.iter().find(|member| member.node == at).is_none_or(
            |Member { voters, learners, .. }| {
                let is_damaged =
                    |node: &Node| members.iter().any(|it| it.node == *node && it.damaged);
                let others = voters.iter().chain(learners).filter(|member| **member != node);
                let damaged = others.filter(|member| is_damaged(member)).count();
                let enough = voters.len() > Cluster::MIN_MEMBERS && 2 * damaged < voters.len() - 1;
                !voters.contains(&node) || enough
            },
        )
    }

    fn into_finished(self, done: bool) -> FinishedRequest {
        let PendingRequest { task, fault, of_leader, .. } = self;
        let may_have_applied = !self.unrejected.is_empty();
        FinishedRequest { task, fault, done, may_have_applied, of_leader }
    }
}

/// In a leaderless system, picks a node that considers itself a voter. Successive values of `turn`
/// pick the nodes round-robin.
fn pick_voter(members: &[Member], turn: u64) -> Option<Node> {
    let is_member = |it: &&Member| it.leads.is_none() && it.voters.contains(&it.node);
    let peers: Vec<Node> = members.iter().filter(is_member).map(|it| it.node).collect();
    let index = turn.checked_rem(peers.len() as u64)?;
    peers.get(usize::try_from(index).ok()?).copied()
}

/// Returns the node that claims leadership with the highest term.
fn current_leader(members: &[Member]) -> Option<Node> {
    let leaders = members.iter().filter(|member| member.leads == Some(true));
    leaders.max_by_key(|member| member.term).map(|member| member.node)
}
