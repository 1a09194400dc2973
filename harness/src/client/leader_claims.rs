//! Decides which node is the leader when several claim to be.
//!
//! A leader that was paused or cut off keeps its claim until it hears of its successor. The higher
//! term wins. Between equal terms, as in a store that reports none, the more recent claim wins.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::system::Leader;
use rashomon_nemesis::Node;

use crate::client::NodeStatuses;

/// Time for which a successor must be silent before an older claim counts again. It keeps one
/// unanswered query from looking like two elections.
const SUCCESSOR_SILENCE: Duration = Duration::from_secs(1);

/// The claims to leadership that have not been withdrawn.
#[derive(Debug, Default)]
pub(crate) struct LeaderClaims {
    claims: BTreeMap<Node, Claim>,
    /// The start of the latest query, and its result.
    latest: Option<(Instant, Option<Leader>)>,
}

#[derive(Clone, Copy, Debug)]
struct Claim {
    term: u64,
    since: Instant,
    confirmed: Instant,
}

impl LeaderClaims {
    /// Returns the leader according to the `statuses` from a query that started at `sent_at`.
    pub(crate) fn observe(&mut self, statuses: &NodeStatuses, sent_at: Instant) -> Option<Leader> {
        if let Some((_, leader)) = self.latest.filter(|(latest, _)| *latest > sent_at) {
            return leader;
        }
        // A node that does not respond keeps its claim.
        self.claims
            .retain(|node, _| statuses.get(node).is_some_and(|it| it.is_none_or(|it| it.leads)));
        for (node, status) in statuses {
            if let Some(status) = status.filter(|status| status.leads) {
                let since = self.claims.get(node).map_or(sent_at, |claim| claim.since);
                self.claims.insert(*node, Claim { term: status.term, since, confirmed: sent_at });
            }
        }
        let leader = self.strongest_claim(sent_at);
        self.latest = Some((sent_at, leader));
        leader
    }

    fn strongest_claim(&mut self, now: Instant) -> Option<Leader> {
        let current = self.claims.iter().filter(|(_, claim)| claim.confirmed == now);
        let (&node, &claim) = current.max_by_key(|(_, claim)| (claim.term, claim.since))?;
        let successors =
            self.claims.values().filter(|it| it.term == claim.term && it.since > claim.since);
        if let Some(heard) = successors.map(|successor| successor.confirmed).max() {
            if now < heard + SUCCESSOR_SILENCE {
                return None;
            }
            self.claims.insert(node, Claim { since: now, ..claim });
        }
        Some(Leader { node, term: claim.term })
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;
    use crate::client::NodeStatus;

    /// Returns the leader after each poll. Polls are 400 ms apart and have one character per node:
    /// a digit claims leadership in that term, `f` is a follower and `.` does not respond.
    fn leaders(polls: &str, is_reversed: bool) -> String {
        let (mut claims, start) = (LeaderClaims::default(), Instant::now());
        let number = |node: u16| if is_reversed { 4 - node } else { node };
        let status = |c: char| {
            let term = c.to_digit(10).map(u64::from);
            (c != '.').then(|| NodeStatus {
                leads: term.is_some(),
                term: term.unwrap_or(0),
                index: 0,
            })
        };
        let observe = |(index, poll): (u32, &str)| {
            let statuses = (1..).map(number).map(Node).zip(poll.chars().map(status)).collect();
            let leader = claims.observe(&statuses, start + index * Duration::from_millis(400));
            leader.map_or("-".into(), |leader| number(leader.node.0).to_string())
        };
        (0..).zip(polls.split(' ')).map(observe).collect()
    }

    #[test]
    fn a_former_leader_does_not_displace_its_successor() {
        for (case, polls, expected) in [
            ("handover", "0ff f0f 0ff", "121"),
            ("paused, and resumes", "0ff .ff .0f 00f f0f", "1-222"),
            ("cut off", "0ff 00f 00f f0f", "1222"),
            ("the successor misses a poll", "0ff 00f 0.f 00f", "12-2"),
            ("the successor stays silent", "0ff 00f 0.f 0.f 0.f 00f", "12--11"),
            ("the successor steps down", "0ff 00f 0ff", "121"),
            ("paused, and not replaced", "0ff .ff 0ff", "1-1"),
            ("terms decide", "f2f 12f 1.f", "221"),
        ] {
            for is_reversed in [false, true] {
                assert_eq!(leaders(polls, is_reversed), expected, "{case}");
            }
        }
    }

    #[test]
    fn an_overtaken_query_is_ignored() {
        let only =
            |node| [(Node(node), Some(NodeStatus { leads: true, term: 0, index: 0 }))].into();
        let (mut claims, start) = (LeaderClaims::default(), Instant::now());
        let leader = claims.observe(&only(2), start + Duration::from_secs(1));
        assert_eq!(leader, Some(Leader { node: Node(2), term: 0 }));
        assert_eq!(claims.observe(&only(1), start), leader);
    }
}
