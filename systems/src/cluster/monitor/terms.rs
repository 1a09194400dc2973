//! Detects a leader whose term is lower than an earlier leader's, which suggests that nodes forgot
//! their term.
//!
//! A deposed leader legitimately keeps its old term until it hears of the new one. A lower term is
//! therefore suspicious in only two cases: the same node had reported the higher term, or the node
//! was restarted after the higher term was seen.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rashomon_checker::verdict::{Finding, FindingKind};
use rashomon_harness::system::Leader;
use rashomon_nemesis::Node;

/// Time for which a leader must keep reporting a lower term before that is flagged. Some stores
/// report the term of their last applied entry, which lags behind the current term.
const MIN_LOWER_TERM_DURATION: Duration = Duration::from_secs(1);

/// The terms that the leaders of one cluster have reported.
#[derive(Debug, Default)]
pub(super) struct TermChecker {
    /// The leader with the highest term seen, and the time at which it was first seen.
    highest: Option<(Leader, Instant)>,
    restarts: BTreeMap<Node, Instant>,
    /// A leader whose term is suspiciously lower than the highest one, and the time at which it was
    /// first seen.
    suspect: Option<(Leader, Instant)>,
    /// Whether the check for decreasing terms is disabled, because it has already reported one or
    /// because a fault has corrupted files.
    is_disabled: bool,
}

impl TermChecker {
    pub(super) fn on_restart(&mut self, node: Node, now: Instant) {
        self.restarts.insert(node, now);
    }

    /// Disables the check for decreasing terms. Once any node has lost its data, a majority may
    /// legitimately have forgotten a term.
    pub(super) fn disable(&mut self) {
        self.is_disabled = true;
    }

    /// Checks the term in the response to a leader query that was sent at `sent_at` and returned at
    /// `now`. A finding does not affect the verdict, because a store need not guarantee increasing
    /// terms.
    pub(super) fn observe(
        &mut self,
        leader: Leader,
        is_partitioned: bool,
        (sent_at, now): (Instant, Instant),
    ) -> Option<Finding> {
        let Some((highest, seen)) = self.highest.filter(|(known, _)| known.term >= leader.term)
        else {
            (self.highest, self.suspect) = (Some((leader, now)), None);
            return None;
        };
        if self.is_disabled || sent_at < seen {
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
        if sent_at < since + MIN_LOWER_TERM_DURATION {
            return None;
        }
        self.is_disabled = true;
        let message = format!(
            "the term went backwards: {} leads in term {}, although {} had led in term {}; check that terms are \
             stored durably",
            leader.node, leader.term, highest.node, highest.term
        );
        let mut finding = Finding::new(FindingKind::Protocol, message).named("term-went-back");
        finding.waived = true;
        Some(finding)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Feeds `steps`, a second apart, to the term check, and returns the number of findings. `2:5`
    /// means that n2 leads in term 5. `cut` marks a partitioned leader, and `late` marks a delayed
    /// response to a query sent at the start.
    fn findings(steps: &str) -> usize {
        let (mut terms, start) = (TermChecker::default(), Instant::now());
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
        (1..)
            .zip(steps.split(' '))
            .filter_map(feed_observations)
            .inspect(|it| assert!(it.waived))
            .count()
    }

    #[test]
    fn a_lower_term_is_reported_only_if_it_persists_at_the_same_or_a_restarted_node() {
        for (steps, expected) in [
            ("1:5 1:1 1:1 1:1 1:1", 1),
            ("1:5 restart:2 2:1 2:1", 1),
            ("1:5 restart:1 1:5 2:6 2:6", 0),
            // A deposed leader may keep its old term.
            ("restart:2 2:4 1:5 2:4 2:4 2:4", 0),
            ("1:5 restart:2 2:4,cut 2:4,cut", 0),
            ("1:5 1:4,late 1:4,late 1:4,late", 0),
            ("1:5 restart:1 1:4 1:6 1:6", 0),
            ("1:5 rollback restart:1 1:1 1:1", 0),
        ] {
            assert_eq!(findings(steps), expected, "{steps}");
        }
    }
}
