//! Decides when a leader query need not wait for the remaining nodes.
//!
//! A node that is starting accepts connections long before it answers, and would otherwise delay
//! every fault by the timeout of the status query.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_nemesis::Node;

use super::status::StatusResult;

/// Time for which the remaining nodes may still answer once the result is known.
pub(super) const GRACE_PERIOD: Duration = Duration::from_millis(30);
/// Minimum time for which the remaining nodes may answer after a majority, if one of them may lead.
pub(super) const SLOW_NODE_PERIOD: Duration = Duration::from_millis(500);

/// Returns whether the `answers` so far show who leads a cluster of `nodes` nodes: a majority is in
/// the term of a leader that has answered, or a majority does not serve.
pub(super) fn shows_leader(answers: &BTreeMap<Node, StatusResult>, nodes: usize) -> bool {
    let serving = || answers.values().flatten();
    let in_term = |term| serving().filter(|it| it.term == term).count();
    2 * (answers.len() - serving().count()) > nodes
        || serving().any(|it| it.leads && 2 * in_term(it.term) > nodes)
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::super::NodeStatus;
    use super::*;
    use crate::client::status::NotServing;

    #[test]
    fn only_a_majority_shows_the_leader() {
        // `L2` leads in term 2, `F2` follows in it, and `-` does not serve.
        for (answers, nodes, expected) in [
            ("L2 F2", 3, true),
            ("- -", 3, true),
            ("L2", 3, false),
            ("L1 F2", 3, false),
            ("F2 F2", 3, false),
            ("L2 -", 3, false),
            ("L2 F2", 4, false),
            ("- -", 4, false),
        ] {
            let status = |text: &str| match text[1..].parse() {
                Ok(term) => Ok(NodeStatus { leads: text.starts_with('L'), term, index: 0 }),
                Err(_) => Err(NotServing::silent("down")),
            };
            let statuses = (1..).map(Node).zip(answers.split(' ').map(status)).collect();
            assert_eq!(shows_leader(&statuses, nodes), expected, "{answers} of {nodes}");
        }
    }
}
