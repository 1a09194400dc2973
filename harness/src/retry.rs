//! Client retry logic: decides whether and where to resend an operation after each attempt.
//!
//! This module uses no clock or network, so live and simulated clients behave identically. A client
//! starts at its home node, even if that node is partitioned, and follows leader hints. An
//! indeterminate attempt is retried with the same session and sequence number, so that the store
//! can deduplicate it (Ongaro's dissertation, §6.3). After such an attempt, a write that finds no
//! node to accept it is indeterminate, not failed.

use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::mismatch;
use rashomon_nemesis::Node;

use crate::operation::error_code::ErrorCode;
use crate::operation::{Answer, Outcome};

/// Delay before trying the next node, to avoid flooding the cluster during an election.
pub const RETRY_DELAY: Duration = Duration::from_millis(50);

/// The result of sending an operation to one node. The checker trusts it, so a wrong variant causes a
/// false violation. Only [`Unsure`](Self::Unsure) is always correct.
#[derive(Clone, Debug, PartialEq)]
pub enum Attempt {
    /// The operation has taken effect, exactly once. This is the value that it read or, for an update,
    /// the operation's own `value`.
    Done(Value),
    /// A compare-and-set found another value than it expected, and so has not taken effect. It is
    /// checked like a read, so return [`Refused`](Self::Refused) if the cause may be contention.
    Mismatch {
        /// That value, if the store reports it.
        found: Option<Value>,
    },
    /// The operation has not taken effect and never will, for this reason. It is recorded as failed,
    /// and is not retried.
    Refused(String),
    /// This attempt has not taken effect and never will, so the client sends the operation to another
    /// node. A node that has already proposed or forwarded it must not return this.
    Elsewhere {
        /// The leader, if this node knows it.
        leader: Option<Node>,
        /// The node's error message.
        why: String,
    },
    /// The operation may have taken effect, or may do so at any later time, as after a timeout or a
    /// change of leader. It is recorded as indeterminate, with this reason.
    Unsure(String),
}

/// The client's next action after an attempt.
#[derive(Clone, Debug, PartialEq)]
pub enum Next {
    /// Retry immediately at [`RetryState::node`].
    Ask,
    /// Retry at [`RetryState::node`] after a [`RETRY_DELAY`].
    AskLater,
    /// The operation is complete.
    End(Answer),
}

/// The retry state of one operation in progress.
#[derive(Clone, Debug)]
pub struct RetryState {
    /// The node to send the next attempt to.
    pub node: Node,
    nodes: u16,
    /// Highest node number that a leader hint may name, including nodes added after the start.
    reachable: u16,
    is_read: bool,
    /// Whether the store deduplicates retries, so an indeterminate write can be resent.
    repeats: bool,
    /// Whether a rejected retry also proves that the earlier attempts at the operation failed.
    rejections_are_final: bool,
    /// Whether another node is tried if one does not respond.
    fails_over: bool,
    /// The error of the latest indeterminate attempt, if there was one.
    indeterminate_error: Option<String>,
}

impl RetryState {
    /// Starts an operation at `home`, the client's default node, in a cluster of `nodes` nodes.
    pub fn new(home: Node, nodes: u16, is_read: bool) -> Self {
        RetryState {
            node: home,
            nodes,
            reachable: nodes,
            is_read,
            repeats: true,
            rejections_are_final: true,
            fails_over: true,
            indeterminate_error: None,
        }
    }

    /// Lets the client follow leader redirects to nodes numbered up to `reachable`, which may have
    /// joined after the start.
    pub fn with_max_node(self, reachable: u16) -> Self {
        RetryState { reachable, ..self }
    }

    /// Sets whether indeterminate writes are retried. Pass `false` if the store does not
    /// deduplicate retries and would apply them twice.
    pub fn retry_indeterminate_writes(self, repeats: bool) -> Self {
        RetryState { repeats, ..self }
    }

    /// Treats the rejection of a retry as applying to that attempt only. A write whose earlier
    /// attempt was indeterminate then stays indeterminate. Use this unless the store is known to
    /// respond to every retry with the stored outcome of the first attempt.
    pub(crate) fn rejections_per_attempt(self) -> Self {
        RetryState { rejections_are_final: false, ..self }
    }

    /// Sets whether another node is tried if one does not respond. A node that responds can always
    /// send the client elsewhere.
    pub fn with_failover(self, fails_over: bool) -> Self {
        RetryState { fails_over, ..self }
    }

    /// Decides the next action after `attempt`. `left` is the time remaining until the operation
    /// times out.
    pub fn after(&mut self, attempt: Attempt, left: Duration) -> Next {
        let has_responded = matches!(&attempt, Attempt::Elsewhere { why, .. } if !ErrorCode::NoConnection.matches(why));
        let reason = match attempt {
            Attempt::Done(value) => return self.finish_with_outcome(Outcome::Ok(value)),
            Attempt::Mismatch { found } if self.indeterminate_error.is_none() => {
                return self.finish_with_outcome(Outcome::Mismatch { found });
            }
            // The retry may have found the value that an earlier attempt wrote.
            Attempt::Mismatch { found } => {
                return self.after(Attempt::Refused(mismatch::error_code(found.as_ref())), left);
            }
            Attempt::Refused(why) => {
                let outcome = match &self.indeterminate_error {
                    Some(earlier) if !self.is_read && !self.rejections_are_final => {
                        Outcome::Info(format!("{earlier}; the retry was rejected: {why}"))
                    }
                    _ => Outcome::Fail(why),
                };
                return self.finish_with_outcome(outcome);
            }
            Attempt::Elsewhere { leader: Some(leader), .. }
                if leader != self.node && leader.0 <= self.reachable =>
            {
                self.node = leader;
                if !left.is_zero() {
                    return Next::Ask;
                }
                "no leader found in time".to_owned()
            }
            Attempt::Elsewhere { why, .. } => why,
            Attempt::Unsure(why) if !self.repeats && !self.is_read => {
                return self.finish_with_outcome(Outcome::Info(why));
            }
            Attempt::Unsure(why) => self.indeterminate_error.insert(why).clone(),
        };
        if left <= RETRY_DELAY || !(self.fails_over || has_responded) {
            let outcome = match self.indeterminate_error.take() {
                Some(why) if !self.is_read => Outcome::Info(why),
                _ => Outcome::Fail(reason),
            };
            return self.finish_with_outcome(outcome);
        }
        self.node = Node(self.node.0 % self.nodes + 1);
        Next::AskLater
    }

    fn finish_with_outcome(&self, outcome: Outcome) -> Next {
        Next::End(Answer { outcome, node: self.node })
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    const AMPLE_TIME: Duration = Duration::from_secs(1);

    #[test]
    fn without_failover_only_a_node_that_responds_can_send_a_client_elsewhere() {
        let elsewhere = |leader, why: &str| Attempt::Elsewhere { leader, why: why.into() };
        for (attempt, is_retried) in [
            (elsewhere(Some(Node(3)), "not the leader"), true),
            (elsewhere(None, "not the leader"), true),
            (elsewhere(None, ErrorCode::NoConnection.as_str()), false),
            (elsewhere(None, "no connection: handshake failed"), false),
            (Attempt::Unsure("connection lost".into()), false),
        ] {
            let mut retry = RetryState::new(Node(1), 3, true).with_failover(false);
            let next = retry.after(attempt.clone(), AMPLE_TIME);
            assert_eq!(!matches!(next, Next::End(_)), is_retried, "{attempt:?}");
        }
    }

    fn not_leader_reply(leader: Option<u16>) -> Attempt {
        Attempt::Elsewhere { leader: leader.map(Node), why: "not-leader".into() }
    }

    fn final_outcome(next: Next) -> Outcome {
        let Next::End(answer) = next else { panic!("expected the operation to end, got {next:?}") };
        answer.outcome
    }

    #[test]
    fn leader_hint_is_followed_at_once_and_other_nodes_after_a_pause() {
        let mut retry = RetryState::new(Node(2), 3, false);
        assert_eq!(retry.after(not_leader_reply(Some(1)), AMPLE_TIME), Next::Ask);
        assert_eq!(retry.node, Node(1));
        assert_eq!(
            retry.after(not_leader_reply(Some(1)), AMPLE_TIME),
            Next::AskLater,
            "the hint names the same node"
        );
        assert_eq!(retry.node, Node(2));
        assert_eq!(
            retry.after(not_leader_reply(Some(8)), AMPLE_TIME),
            Next::AskLater,
            "there is no n8"
        );
        assert_eq!(retry.after(not_leader_reply(None), AMPLE_TIME), Next::AskLater);
        assert_eq!(retry.node, Node(1));
    }

    #[test]
    fn added_node_is_reached_through_a_leader_hint() {
        let mut retry = RetryState::new(Node(2), 3, false).with_max_node(9);
        assert_eq!(retry.after(not_leader_reply(Some(8)), AMPLE_TIME), Next::Ask);
        assert_eq!(retry.node, Node(8));
        assert_eq!(retry.after(not_leader_reply(None), AMPLE_TIME), Next::AskLater);
        assert!(retry.node <= Node(3), "falls back to the initial nodes");
    }

    #[test]
    fn indeterminate_write_stays_indeterminate_when_no_node_accepts_it() {
        let mut write = RetryState::new(Node(1), 3, false);
        assert_eq!(write.after(Attempt::Unsure("timeout".into()), AMPLE_TIME), Next::AskLater);
        let end = final_outcome(write.after(not_leader_reply(Some(3)), Duration::ZERO));
        assert_eq!(end, Outcome::Info("timeout".into()));

        let mut sure = RetryState::new(Node(1), 3, false);
        let end = final_outcome(sure.after(not_leader_reply(None), RETRY_DELAY));
        assert_eq!(end, Outcome::Fail("not-leader".into()));
    }

    #[test]
    fn write_stays_indeterminate_after_a_rejected_retry() {
        let reject = |mut retry: RetryState, first: Attempt| {
            assert_eq!(retry.after(first, AMPLE_TIME), Next::AskLater);
            final_outcome(retry.after(Attempt::Refused("full".into()), AMPLE_TIME))
        };
        let new = |is_read| RetryState::new(Node(1), 3, is_read);
        let timeout = || Attempt::Unsure("timeout".into());
        let info = Outcome::Info("timeout; the retry was rejected: full".into());
        assert_eq!(reject(new(false).rejections_per_attempt(), timeout()), info);
        let fail = Outcome::Fail("full".into());
        assert_eq!(reject(new(false).rejections_per_attempt(), not_leader_reply(None)), fail);
        assert_eq!(reject(new(true).rejections_per_attempt(), timeout()), fail);
        assert_eq!(reject(new(false), timeout()), fail);
    }

    #[test]
    fn a_mismatch_is_checked_only_if_no_earlier_attempt_can_have_taken_effect() {
        let new = || RetryState::new(Node(1), 3, false);
        for retry in [new(), new().rejections_per_attempt()] {
            for (first, is_checked) in
                [(not_leader_reply(None), true), (Attempt::Unsure("timeout".into()), false)]
            {
                let mut retry = retry.clone();
                retry.after(first, AMPLE_TIME);
                let end = final_outcome(retry.after(Attempt::Mismatch { found: None }, AMPLE_TIME));
                assert_eq!(end == Outcome::Mismatch { found: None }, is_checked, "{end:?}");
            }
        }
    }

    #[test]
    fn write_is_not_retried_without_deduplication() {
        let mut write = RetryState::new(Node(1), 3, false).retry_indeterminate_writes(false);
        assert_eq!(
            write.after(not_leader_reply(None), AMPLE_TIME),
            Next::AskLater,
            "the write was not executed"
        );
        let end = final_outcome(write.after(Attempt::Unsure("timeout".into()), AMPLE_TIME));
        assert_eq!(end, Outcome::Info("timeout".into()));
        let mut read = RetryState::new(Node(1), 3, true).retry_indeterminate_writes(false);
        assert_eq!(read.after(Attempt::Unsure("timeout".into()), AMPLE_TIME), Next::AskLater);
    }

    #[test]
    fn timed_out_read_fails() {
        let mut read = RetryState::new(Node(1), 3, true);
        let end = final_outcome(read.after(Attempt::Unsure("timeout".into()), RETRY_DELAY));
        assert_eq!(end, Outcome::Fail("timeout".into()));
    }
}
