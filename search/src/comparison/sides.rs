//! Decides which side of a partition a node is on, from all faults that are active at a moment.

use std::collections::BTreeSet;

use rashomon_harness::internal::events::fault_log::FaultSpan;
use rashomon_nemesis::{Action, Grudge, Node, NodeFault};

/// A side of a partition. Its number is the index in [`Measures::sides`](super::measure::Measures).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Majority,
    Minority,
}

/// A recorded fault, with its action parsed.
pub(super) struct RecordedFault<'a> {
    pub(super) span: &'a FaultSpan,
    action: Option<Action>,
}

impl<'a> RecordedFault<'a> {
    pub(super) fn new(span: &'a FaultSpan) -> Self {
        RecordedFault { span, action: span.action() }
    }

    /// Returns whether the fault was active at some time from `from` to `until`.
    fn overlaps(&self, from: u64, until: u64) -> bool {
        self.span.from_ns <= until && self.span.to_ns.is_none_or(|to| from < to)
    }

    /// Returns the links that this fault blocks, if it is a partition.
    fn blocked_links(&self) -> Option<&Grudge> {
        match &self.action {
            Some(Action::Link(fault, links)) if fault.blocks_all_messages() => Some(links),
            _ => None,
        }
    }

    /// Returns the nodes that this fault names. Of a partition, returns only those that had no
    /// majority under `all` partitions just before it was healed, if there were any.
    pub(super) fn affected(&self, all: &[RecordedFault<'_>], nodes: u16) -> BTreeSet<Node> {
        if let Some(Action::Shutdown(_, targets) | Action::Node(_, targets)) = &self.action {
            return targets.clone();
        }
        let links = self.blocked_links().into_iter().flat_map(Grudge::links);
        let named: BTreeSet<Node> = links.flat_map(|(from, to)| [from, to]).collect();
        let last_moment = self.span.to_ns.unwrap_or(u64::MAX).saturating_sub(1);
        let partitions = all.iter().filter(|fault| fault.blocked_links().is_some());
        let side = |node: &Node| side_of(*node, partitions.clone(), nodes, last_moment);
        let cut_off: BTreeSet<Node> =
            named.iter().copied().filter(|node| side(node) == Some(Side::Minority)).collect();
        if cut_off.is_empty() { named } else { cut_off }
    }
}

/// Returns the side that `home` is on at time `at`, in a cluster of `nodes` nodes. A majority counts
/// the running nodes with which `home` has two-way links, and `home` itself.
///
/// There is no side outside partitions, for a node that is not running, or if the answer depends on
/// a node that a fault may have stopped, such as a full disk.
pub(super) fn side_of<'a, 'span: 'a>(
    home: Node,
    faults: impl IntoIterator<Item = &'a RecordedFault<'span>>,
    nodes: u16,
    at: u64,
) -> Option<Side> {
    let active = faults.into_iter().filter(|fault| fault.overlaps(at, at));
    let mut cuts = Vec::new();
    let mut stopped = Vec::new();
    let mut impaired = Vec::new();
    for action in active.filter_map(|fault| fault.action.as_ref()) {
        match action {
            Action::Link(fault, links) if fault.blocks_all_messages() => cuts.push(links),
            Action::Shutdown(_, targets) | Action::Node(NodeFault::Pause, targets) => {
                stopped.extend(targets.iter().copied());
            }
            Action::Node(fault, targets)
                if fault.exhausts_resource() || matches!(fault, NodeFault::Stall(_)) =>
            {
                impaired.extend(targets.iter().copied());
            }
            _ => {}
        }
    }
    if cuts.is_empty() || stopped.contains(&home) || impaired.contains(&home) {
        return None;
    }
    let is_cut = |node| cuts.iter().any(|cut| cut.contains(home, node) || cut.contains(node, home));
    let reached = || Node::first(nodes).filter(|node| !is_cut(*node) && !stopped.contains(node));
    let majority = usize::from(nodes) / 2 + 1;
    if reached().count() < majority {
        return Some(Side::Minority);
    }
    let healthy = reached().filter(|node| !impaired.contains(node));
    (healthy.count() >= majority).then_some(Side::Majority)
}

#[cfg(test)]
pub(super) mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    pub(in crate::comparison) fn span(done: &str, from: u64, to: u64) -> FaultSpan {
        FaultSpan {
            id: 1,
            kind: "cut".into(),
            asked: String::new(),
            done: done.into(),
            sentence: String::new(),
            from_ns: from,
            to_ns: Some(to),
            took_effect: true,
            took_effect_ns: None,
            observed: String::new(),
            observation: None,
            unscheduled: false,
        }
    }

    #[test]
    fn all_active_faults_together_decide_each_side() {
        // One letter for each node: `M` has a majority, `m` has none, and `-` has no side.
        for (faults, expected) in [
            ("cut n1, n2 | n3, n4, n5", "mmMMM"),
            ("cut n1, n2 | n3, n4", "mmmm"),
            // n3 is a bridge, so every node still reaches a majority.
            ("cut n1, n2 | n4, n5", "MMMMM"),
            ("cut n1 -> n2, n3", "mMM"),
            ("kill n1", "---"),
            ("cut n1 | n2, n3, n4, n5; cut n2 | n1, n3, n4, n5", "mmMMM"),
            ("cut n1, n2 | n3, n4, n5; hold n3 | n1, n2, n4, n5", "mmmmm"),
            ("cut n1, n2 | n3, n4, n5; kill n3", "mm-mm"),
            ("cut n1, n2 | n3, n4, n5; pause n3", "mm-mm"),
            ("cut n1 | n2, n3, n4, n5; kill n3", "mM-MM"),
            ("cut n1, n2 | n3, n4, n5; full-disk n3", "mm---"),
            ("cut n1 | n2, n3, n4, n5; full-disk n3", "mM-MM"),
            ("cut n1, n2 | n3, n4, n5; clock-jump n3 by 1s", "mmMMM"),
        ] {
            let spans: Vec<_> = faults.split("; ").map(|done| span(done, 10, 20)).collect();
            let recorded: Vec<_> = spans.iter().map(RecordedFault::new).collect();
            assert!(recorded.iter().all(|fault| fault.action.is_some()), "{faults}");
            let nodes = expected.len() as u16;
            let sides = |at| -> String {
                let letter = |node| match side_of(node, &recorded, nodes, at) {
                    Some(Side::Majority) => 'M',
                    Some(Side::Minority) => 'm',
                    None => '-',
                };
                Node::first(nodes).map(letter).collect()
            };
            assert_eq!(sides(10), expected, "{faults}");
            assert_eq!(sides(20), "-".repeat(expected.len()), "{faults}");
        }
    }
}
