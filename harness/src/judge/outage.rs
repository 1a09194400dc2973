//! Decides whether a majority of a cluster was ever down at once.
//!
//! A restarted node is down until it serves, because a process that has not rejoined its cluster
//! adds nothing to a quorum. If the history cannot show when a node serves, the node is down only
//! until its restart.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use rashomon_checker::History;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_nemesis::{Action, Node};

use crate::results::Results;
use crate::results::statistics::Coverage;

/// Returns whether more than half of the nodes were down at the same time.
pub(super) fn majority_was_down(results: &Results, history: &History) -> bool {
    let down = max_nodes_down(&results.coverage, history, results.plan.concurrency);
    let names = results.coverage.node_names();
    2 * down > Node::first(results.plan.nodes).filter(|node| names.is_counted(*node)).count()
}

/// Returns the maximum number of nodes that were down at the same time, in a run with `clients`
/// clients.
fn max_nodes_down(coverage: &Coverage, history: &History, clients: u16) -> usize {
    let answering = nodes_answering_before_faults(coverage, history);
    let names = coverage.node_names();
    let mut outages: Vec<(RangeInclusive<u64>, Node)> = Vec::new();
    for fault in &coverage.faults {
        let Some(Action::Shutdown(_, nodes)) = fault.action() else { continue };
        for node in nodes.into_iter().filter(|node| names.is_counted(*node)) {
            let name = names.name_of(node);
            // Clients are assigned to the nodes in order, so this node may have none.
            let has_client = node.0 <= clients;
            // If only the leader answers, a node that rejoins as a follower never does.
            let would_answer = has_client && answering.len() > 1 && answering.contains(&*name);
            let end = fault.to_ns.and_then(|restart| match would_answer {
                true => first_service(coverage, history, &name, restart),
                false => Some(restart),
            });
            outages.push((fault.from_ns..=end.unwrap_or(u64::MAX), node));
        }
    }
    let down_at = |time: &u64| {
        let active = outages.iter().filter(|(span, _)| span.contains(time));
        active.map(|(_, node)| node).collect::<BTreeSet<_>>().len()
    };
    outages.iter().map(|(span, _)| down_at(span.start())).max().unwrap_or(0)
}

/// Returns the nodes that completed an operation before the first fault. There are none in a very
/// long history, of which only the end is kept.
fn nodes_answering_before_faults<'a>(
    coverage: &Coverage,
    history: &'a History,
) -> BTreeSet<&'a str> {
    let first_fault = coverage.faults.iter().map(|fault| fault.from_ns).min();
    let early = history.operations().take_while(|it| it.call_time() < first_fault);
    let completed =
        early.filter(|it| it.outcome() == Outcome::Ok && it.return_time() < first_fault);
    completed.filter_map(|it| it.answered_by()).collect()
}

/// Returns the first time after `restart` at which the node called `name` completed an operation or
/// became the leader, if it ever did.
fn first_service(coverage: &Coverage, history: &History, name: &str, restart: u64) -> Option<u64> {
    let served = history
        .operations()
        .filter(|it| it.outcome() == Outcome::Ok && it.call_time() >= Some(restart))
        .find(|it| it.answered_by() == Some(name));
    let led = coverage.leaders.iter().find(|it| it.time_ns >= restart && it.node == name);
    served.and_then(|it| it.return_time()).into_iter().chain(led.map(|it| it.time_ns)).min()
}

#[cfg(test)]
mod tests {
    use rashomon_checker::History;
    use rashomon_checker::history::Value;
    use rashomon_checker::internal::history::event::{Event, EventType, Process};

    use super::super::coverage::tests::coverage_with_fault;
    use super::*;

    const MS: u64 = 1_000_000;

    /// Returns a history of reads, each with its time in milliseconds, its node and its outcome.
    fn history(reads: &[(u64, &str, EventType)]) -> History {
        let events = reads.iter().flat_map(|&(time, node, outcome)| {
            [EventType::Invoke, outcome].map(|kind| Event {
                index: 0,
                time: Some(time * MS),
                process: Process::Client(0),
                kind,
                f: "read".into(),
                key: None,
                value: Value::Nil,
                node: Some(node.into()),
                error: None,
                line: 0,
            })
        });
        History::from_events(&events.collect::<Vec<_>>()).unwrap()
    }

    #[test]
    fn a_restarted_node_is_down_until_it_serves() {
        use EventType::{Fail, Ok};
        // The `early` nodes answer before the first fault, which ends at the given second. n1 is
        // killed at 2 s.
        let all = &["n1", "n2", "n3"][..];
        for (early, first, end, read, leaders, clients, expected) in [
            (all, "kill n2", None, (1_500, "n2", Ok), &[][..], 3, 2),
            (all, "pause n2", None, (1_500, "n1", Ok), &[], 3, 1),
            (all, "kill n2", Some(1), (1_500, "n2", Ok), &[], 3, 1),
            (all, "kill n2", Some(1), (1_500, "n2", Fail), &[], 3, 2),
            (all, "kill n2", Some(1), (1_500, "n3", Ok), &[], 3, 2),
            (all, "kill n2", Some(1), (2_500, "n2", Ok), &[], 3, 2),
            (all, "kill n2", Some(1), (1_500, "n3", Ok), &[(1, "n2")], 3, 1),
            (all, "kill n2", Some(1), (1_500, "n1", Ok), &[], 1, 1),
            (&["n3"], "kill n2", Some(1), (1_500, "n3", Ok), &[], 3, 1),
            (&["n2"], "kill n2", Some(1), (1_500, "n3", Ok), &[], 3, 1),
            (&["n1", "n3"], "kill n2", Some(1), (1_500, "n3", Ok), &[], 3, 1),
            (&["n3"], "kill n2", Some(3), (1_500, "n3", Ok), &[], 3, 2),
        ] {
            let mut coverage = coverage_with_fault("kill n1", leaders);
            let mut earlier = coverage_with_fault(first, &[]).faults.remove(0);
            (earlier.from_ns, earlier.to_ns) = (MS, end.map(|second: u64| second * 1_000 * MS));
            coverage.faults.push(earlier);
            let reads: Vec<_> = early.iter().map(|node| (0, *node, Ok)).chain([read]).collect();
            let found = max_nodes_down(&coverage, &history(&reads), clients);
            assert_eq!(found, expected, "{early:?}, {first} until {end:?}, then {read:?}");
            let name = |node: &str| node.replace('n', "db-");
            coverage.faults.iter_mut().for_each(|it| it.done += " # n1=db-1 n2=db-2 n3=db-3");
            coverage.leaders.iter_mut().for_each(|it| it.node = name(&it.node));
            let names = Vec::from_iter(reads.iter().map(|it| name(it.1)));
            let reads = reads.iter().zip(&names).map(|(it, name)| (it.0, &**name, it.2));
            let named = history(&Vec::from_iter(reads));
            assert_eq!(max_nodes_down(&coverage, &named, clients), expected);
            coverage.faults.iter_mut().for_each(|it| it.done += " auxiliary=n2");
            assert_eq!(max_nodes_down(&coverage, &named, clients), 1);
        }
    }
}
