//! Warns if faults took out the leader, but no other node took over while they lasted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_checker::history::{History, Outcome};
use rashomon_nemesis::{Action, FaultKind, Node};

use super::evidence::injection_end;
use super::warnings::shortest_outage_ns;
use crate::facts::NoteKind;
use crate::facts::WarningKind::MissedFailover;
use crate::operation::Operation;
use crate::plan::{Plan, Request};
use crate::results::Coverage;
use crate::run::{longest_failover, lost_minority, nanoseconds};
use crate::system::System;
use crate::text::figures::span;

/// The time in nanoseconds at which the healing of each fault began, by the fault's ID. The history has
/// only the time at which it was complete, and the old leader may serve before that.
pub(crate) type HealingStarts = BTreeMap<u64, u64>;

/// Returns the nodes that count towards a majority.
fn counted_nodes(plan: &Plan, coverage: &Coverage) -> BTreeSet<Node> {
    let names = coverage.node_names();
    Node::first(plan.nodes).filter(|node| names.is_counted(*node)).collect()
}

/// A fault that left a majority of the nodes running and connected. Times are in nanoseconds.
struct Loss {
    /// The names of the nodes that were lost.
    nodes: BTreeSet<String>,
    from: u64,
    to: u64,
    /// The time from which the lost nodes may be back.
    healing_from: u64,
    is_partition: bool,
}

impl Loss {
    fn all(plan: &Plan, coverage: &Coverage, healing_starts: &HealingStarts) -> Vec<Loss> {
        let names = coverage.node_names();
        let members = counted_nodes(plan, coverage);
        let limit = nanoseconds(plan.time_limit());
        let losses = coverage.faults.iter().filter_map(|fault| {
            let action = fault.action()?;
            let lost = lost_minority(&action, &members)?;
            let to = fault.to_ns.unwrap_or(limit).min(limit);
            Some(Loss {
                nodes: lost.into_iter().map(|node| names.name_of(node)).collect(),
                from: injection_end(fault),
                to,
                healing_from: healing_starts.get(&fault.id).map_or(to, |start| to.min(*start)),
                is_partition: matches!(action, Action::Link(..)),
            })
        });
        losses.collect()
    }

    fn length(&self) -> u64 {
        self.to.saturating_sub(self.from)
    }

    /// Says that no other node took over.
    fn describe(&self, has_leader: bool) -> String {
        format!(
            "no other node {} while {} was {} for {}",
            if has_leader { "was elected" } else { "accepted a write" },
            self.nodes.iter().cloned().collect::<Vec<_>>().join(" with "),
            if self.is_partition { "cut off" } else { "down" },
            span(self.length()),
        )
    }

    /// Returns whether another node was elected, or `None` if the leader was not among the lost.
    fn had_election(&self, coverage: &Coverage) -> Option<bool> {
        let before = coverage.leaders.partition_point(|leader| leader.time_ns <= self.from);
        let (earlier, later) = coverage.leaders.split_at(before);
        earlier.last().filter(|leader| self.nodes.contains(&leader.node))?;
        let mut during = later.iter().take_while(|leader| leader.time_ns <= self.healing_from);
        Some(during.any(|leader| !self.nodes.contains(&leader.node)))
    }

    /// Returns whether the other nodes accepted writes again, or `None` if they never stopped for
    /// `outage_ns`. `writes` are the successful writes, in the order of their invocations.
    fn resumed_writes(&self, writes: &[Write<'_>], outage_ns: u64) -> Option<bool> {
        let (earlier, later) =
            writes.split_at(writes.partition_point(|write| write.from < self.from));
        // The history of a long run holds only its last operations.
        earlier.first()?;
        let is_elsewhere =
            |write: &&Write<'_>| write.node.is_none_or(|node| !self.nodes.contains(node));
        let during = later.iter().take_while(|write| write.from <= self.to);
        let first = during.filter(is_elsewhere).map(|write| write.to).min().unwrap_or(u64::MAX);
        (first.min(self.to) >= self.from + outage_ns).then_some(first <= self.healing_from)
    }
}

/// A successful write of the workload.
struct Write<'a> {
    from: u64,
    to: u64,
    node: Option<&'a str>,
}

fn successful_writes<'a>(plan: &Plan, history: &'a History) -> Vec<Write<'a>> {
    let writes = history.working_operations().filter(|operation| {
        let request = Operation::keyless(operation.f(), operation.input());
        operation.outcome() == Outcome::Ok && !plan.workload.is_read(&request)
    });
    let timed = writes.filter_map(|write| {
        Some(Write { from: write.call_time()?, to: write.return_time()?, node: write.node() })
    });
    timed.collect()
}

/// Returns a note if the faults should have tested a failover, and the run saw none. `is_paced` is
/// whether they waited for it.
pub(crate) fn missed_failover(
    (system, plan): (&dyn System, &Plan),
    (coverage, history): (&Coverage, &History),
    healing_starts: &HealingStarts,
    is_paced: bool,
) -> Option<(NoteKind, String)> {
    let has_leader = !coverage.leaders.is_empty();
    let writes = if has_leader { Vec::new() } else { successful_writes(plan, history) };
    let losses = Loss::all(plan, coverage, healing_starts);
    let mut missed = Vec::new();
    for loss in &losses {
        let has_failed_over = match has_leader {
            true => loss.had_election(coverage),
            false => loss.resumed_writes(&writes, shortest_outage_ns(plan)),
        };
        match has_failed_over {
            Some(true) => return None,
            // A schedule may restart or resume a node before an election on purpose.
            Some(false) if loss.is_partition || plan.faults.explicit_schedule().is_none() => {
                missed.push(loss);
            }
            _ => {}
        }
    }
    let limit: Duration = 3 * plan.time_limit().max(system.election_time());
    let longer_run =
        format!("--time-limit {}s", limit.max(Request::default().time_limit).as_secs());
    let warning = |remedy: &str, why: &str| {
        Some((NoteKind::Warning, format!("{MissedFailover}, and may need {remedy}: {why}")))
    };
    if let Some(longest) = missed.into_iter().max_by_key(|loss| loss.length()) {
        let remedy = if plan.faults.explicit_schedule().is_some() {
            "a longer partition"
        } else if !is_paced {
            "a longer --nemesis-interval"
        } else if longest.length() >= nanoseconds(longest_failover(system)) {
            "a higher `election_time_ms`"
        } else {
            &longer_run
        };
        return warning(remedy, &longest.describe(has_leader));
    }
    let kinds = plan.faults.kinds().0;
    let mut members =
        counted_nodes(plan, coverage).into_iter().map(|node| coverage.node_names().name_of(node));
    if !is_paced
        || members.len() < 3
        || kinds.is_disjoint(&[FaultKind::Partition, FaultKind::Kill].into())
    {
        None
    } else if has_leader {
        warning(&longer_run, "no fault took out the leader and left a majority")
    } else if !system.may_hide_leader() {
        None
    } else if writes.is_empty() || !plan.guarantees.linearizable {
        // Such a store may acknowledge writes without a leader.
        let why = "no leader is known, and no fault was seen to stop the other nodes' writes";
        Some((NoteKind::Caveat, format!("{MissedFailover}, or went unseen: {why}")))
    } else {
        let spared = members.find(|node| losses.iter().all(|loss| !loss.nodes.contains(node)))?;
        let why = format!("no leader is known, and no fault took out {spared} and left a majority");
        warning(&format!("`[leader]` or {longer_run}"), &why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::fault_log::LeaderChange;

    fn loss_of_n1() -> Loss {
        Loss {
            nodes: ["n1".to_owned()].into(),
            from: 100,
            to: 210,
            healing_from: 200,
            is_partition: true,
        }
    }

    #[test]
    fn only_the_election_of_another_node_during_the_fault_is_a_failover() {
        for (time_ns, node, expected) in [
            (50, "n2", None),
            (150, "n1", Some(false)),
            (150, "n2", Some(true)),
            (200, "n2", Some(true)),
            (201, "n2", Some(false)),
        ] {
            let leaders = vec![
                LeaderChange { time_ns: 0, node: "n1".into(), term: 1 },
                LeaderChange { time_ns, node: node.into(), term: 2 },
            ];
            let coverage = Coverage {
                faults: Vec::new(),
                leaders,
                memory: Vec::new(),
                overlapping: 0,
                successful_reads: 0,
            };
            assert_eq!(loss_of_n1().had_election(&coverage), expected, "{node} at {time_ns}");
        }
    }

    #[test]
    fn only_a_write_at_another_node_within_the_fault_is_a_failover() {
        for (from, to, node, expected) in [
            (101, 105, "n2", None),
            (150, 160, "n2", Some(true)),
            (101, 105, "n1", Some(false)),
            (150, 160, "n1", Some(false)),
            (90, 160, "n2", Some(false)),
            (150, 201, "n2", Some(false)),
        ] {
            let writes =
                [Write { from: 0, to: 1, node: None }, Write { from, to, node: Some(node) }];
            assert_eq!(
                loss_of_n1().resumed_writes(&writes, 20),
                expected,
                "{from}..{to} at {node}"
            );
        }
    }
}
