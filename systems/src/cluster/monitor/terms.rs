//! Detects leaders whose terms show that nodes forgot a term or a vote.
//!
//! Raft forbids two things outright: a node that leads in a lower term than it has led in, and two
//! leaders in one term. These are violations if the store declares that it reports Raft's terms.
//!
//! Other stores may report an epoch that lags or is reused, so there a lower term is only evidence.
//! A deposed leader legitimately keeps its old term until it hears of the new one. A lower term is
//! therefore evidence in only two cases: the same node had reported the higher term, or the node
//! was restarted after the higher term was seen.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::judge::violation::TERM_WENT_BACK;
use rashomon_harness::system::Leader;
use rashomon_nemesis::Node;

/// Time for which a leader must keep reporting a lower term before that is evidence. Some stores
/// report the term of their last applied entry, which lags behind the current term.
const MIN_LOWER_TERM_DURATION: Duration = Duration::from_secs(1);

/// The terms that the leaders of one cluster have reported.
#[derive(Debug, Default)]
pub(super) struct TermChecker {
    /// Whether the store reports each node's current Raft term.
    is_raft: bool,
    /// The latest response, and the time at which it first arrived.
    latest: Option<(Leader, Instant)>,
    /// The leader of each term that two successive queries have confirmed. A single response may
    /// pair a role with a term that the node adopted just afterwards.
    confirmed: BTreeMap<u64, Node>,
    /// The leader with the highest term seen, and the time at which it was first seen.
    highest: Option<(Leader, Instant)>,
    restarts: BTreeMap<Node, Instant>,
    /// A leader whose term is suspiciously lower than the highest one, and the time at which it was
    /// first seen.
    suspect: Option<(Leader, Instant)>,
    has_reported_evidence: bool,
    /// Whether a violation was reported, or a fault may have destroyed a node's term.
    is_disabled: bool,
}

fn term_went_back(leader: Leader, earlier: Leader) -> Finding {
    let message = format!(
        "the term went backwards: {} leads in term {}, although {} had led in term {}; check that \
         terms are stored durably",
        leader.node, leader.term, earlier.node, earlier.term
    );
    Finding::new(FindingKind::Protocol, message).named(TERM_WENT_BACK)
}

impl TermChecker {
    pub(super) fn new(is_raft: bool) -> Self {
        TermChecker { is_raft, ..TermChecker::default() }
    }

    pub(super) fn on_restart(&mut self, node: Node, now: Instant) {
        self.restarts.insert(node, now);
    }

    /// Disables all checks. Once any node has lost its data, a majority may legitimately have
    /// forgotten a term.
    pub(super) fn disable(&mut self) {
        self.is_disabled = true;
    }

    /// Checks the term in the response to a leader query that was sent at `sent_at` and returned at
    /// `now`. A finding that is only evidence is waived.
    pub(super) fn observe(
        &mut self,
        leader: Leader,
        is_partitioned: bool,
        (sent_at, now): (Instant, Instant),
    ) -> Option<Finding> {
        // Term 0 stands for a response without a term.
        if self.is_disabled || leader.term == 0 {
            return None;
        }
        if self.is_raft
            && self.confirms(leader, sent_at, now)
            && let Some(violation) = self.check_raft_rules(leader)
        {
            self.is_disabled = true;
            return Some(violation);
        }
        let earlier = self.forgotten_leader(leader, is_partitioned, sent_at, now)?;
        let is_new = !std::mem::replace(&mut self.has_reported_evidence, true);
        let mut evidence = term_went_back(leader, earlier);
        evidence.waived = true;
        is_new.then_some(evidence)
    }

    /// Returns whether the previous response was `leader` too, and arrived before `sent_at`.
    fn confirms(&mut self, leader: Leader, sent_at: Instant, now: Instant) -> bool {
        let previous = self.latest.filter(|(previous, _)| *previous == leader);
        self.latest = previous.or(Some((leader, now)));
        previous.is_some_and(|(_, arrived)| arrived <= sent_at)
    }

    fn check_raft_rules(&mut self, leader: Leader) -> Option<Finding> {
        let Leader { node, term } = leader;
        let first = *self.confirmed.entry(term).or_insert(node);
        let own_latest = self.confirmed.range(term..).rfind(|(_, other)| **other == node);
        if let Some((&higher, _)) = own_latest.filter(|(own, _)| **own > term) {
            return Some(term_went_back(leader, Leader { node, term: higher }));
        }
        (first != node).then(|| {
            let message = format!(
                "both {first} and {node} have led in term {term}; check that terms and votes are \
                 stored durably"
            );
            Finding::new(FindingKind::Protocol, message).named("two-leaders-in-a-term")
        })
    }

    /// Returns the leader of a higher term that `leader` should know of, once it has persisted.
    fn forgotten_leader(
        &mut self,
        leader: Leader,
        is_partitioned: bool,
        sent_at: Instant,
        now: Instant,
    ) -> Option<Leader> {
        let Some((highest, seen)) = self.highest.filter(|(known, _)| known.term >= leader.term)
        else {
            (self.highest, self.suspect) = (Some((leader, now)), None);
            return None;
        };
        if sent_at < seen {
            return None;
        }
        let was_restarted = self.restarts.get(&leader.node).is_some_and(|at| *at > seen);
        let should_know = leader.node == highest.node || was_restarted;
        if leader.term == highest.term || is_partitioned || !should_know {
            self.suspect = None;
            return None;
        }
        let first = self.suspect.filter(|(suspect, _)| *suspect == leader);
        let (_, since) = *self.suspect.insert(first.unwrap_or((leader, now)));
        (sent_at >= since + MIN_LOWER_TERM_DURATION).then_some(highest)
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    /// Feeds `steps`, a second apart, to the term check, and returns an `e` for each piece of
    /// evidence and a `V` for each violation. `2:5` means that n2 leads in term 5. `cut` marks a
    /// partitioned leader, and `late` marks a delayed response to a query sent at the start.
    fn findings(steps: &str, is_raft: bool) -> String {
        let (mut terms, start) = (TermChecker::new(is_raft), Instant::now());
        let feed_observations = |(second, step): (u64, &str)| {
            let now = start + Duration::from_secs(second);
            match step.split([':', ',']).collect::<Vec<_>>()[..] {
                ["restart", node] => terms.on_restart(Node(node.parse().unwrap()), now),
                [node, term, ref marks @ ..] => {
                    let leader =
                        Leader { node: Node(node.parse().unwrap()), term: term.parse().unwrap() };
                    let sent_at = if marks == ["late"] { start } else { now };
                    return terms.observe(leader, marks == ["cut"], (sent_at, now));
                }
                _ => terms.disable(),
            }
            None
        };
        let findings = (1..).zip(steps.split(' ')).filter_map(feed_observations);
        findings.map(|finding| if finding.waived { 'e' } else { 'V' }).collect()
    }

    #[test]
    fn a_lower_term_is_evidence_and_only_what_raft_forbids_is_a_violation() {
        for (steps, expected, expected_of_raft) in [
            ("1:5 1:5 1:1 1:1 1:1 1:1", "e", "V"),
            ("1:5 1:5 2:6 2:6 restart:1 1:4,cut 1:4,cut", "", "V"),
            ("1:5 1:5 restart:2 2:5 2:5 2:5", "", "V"),
            ("1:5 1:5 restart:2 2:1 2:1", "e", "e"),
            ("1:5 1:5 restart:1 1:5 1:5 2:6 2:6", "", ""),
            // A single response proves nothing.
            ("1:5 1:1 1:1 1:1", "e", "e"),
            ("1:5 1:5 1:6 2:6 2:6", "", ""),
            ("1:5 1:5 restart:1 1:4 1:6 1:6", "", ""),
            // A deposed leader may keep its old term.
            ("restart:2 2:4 2:4 1:5 1:5 2:4 2:4 2:4", "", ""),
            ("1:5 1:5 restart:2 2:4,cut 2:4,cut", "", ""),
            ("1:5 1:5 1:4,late 1:4,late 1:4,late", "", ""),
            ("1:5 1:5 1:0 1:0 2:0 2:0", "", ""),
            ("1:5 1:5 rollback restart:1 1:1 1:1 2:5 2:5", "", ""),
        ] {
            let found = [false, true].map(|is_raft| findings(steps, is_raft));
            assert_eq!(found, [expected, expected_of_raft], "{steps}");
        }
    }
}
