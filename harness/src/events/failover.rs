//! The record of a failover: a period in which a minority of the nodes is lost, and how soon the others
//! take over.
//!
//! The waits of random faults, the warnings about a run's faults and the rule that a healthy majority
//! serves are all derived from this record. A live run writes it into its history.

use std::collections::BTreeSet;

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::Event;
use rashomon_nemesis::Node;

use super::fault_log::{events_of_process, map_value, non_client_entry};
use crate::notes::fields::{field, int_value, integer_field};
use crate::operation::entry::Entry;

/// The function of the history event.
const FUNCTION: &str = "failover";

/// A period in which faults have taken out a minority. Times are in nanoseconds since the start of the run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Failover {
    /// The nodes that are down, paused or unable to reach a majority.
    pub(crate) lost: BTreeSet<Node>,
    /// Whether any of them is still running.
    pub(crate) is_partition: bool,
    /// The time at which the faults were in place.
    pub(crate) from: u64,
    /// The time at which the next action began. The lost nodes may serve before it is complete.
    pub(crate) to: u64,
    /// The latest known leader at the time `from`.
    pub(crate) leader: Option<Node>,
    /// The time at which one of the other nodes was first seen as a new leader.
    pub(crate) elected: Option<u64>,
    /// The time at which one of the other nodes first acknowledged a write that was invoked after `from`.
    pub(crate) served: Option<u64>,
}

impl Failover {
    pub(crate) fn has_lost_leader(&self) -> bool {
        self.leader.is_some_and(|leader| self.lost.contains(&leader))
    }

    /// Returns the time by which the other nodes had accepted a write, and had replaced a lost leader.
    pub(crate) fn completed(&self) -> Option<u64> {
        let served = self.served?;
        if self.has_lost_leader() { Some(served.max(self.elected?)) } else { Some(served) }
    }

    pub(crate) fn length(&self) -> u64 {
        self.to.saturating_sub(self.from)
    }

    /// Returns for how long the other nodes accepted no write.
    pub(crate) fn outage(&self) -> u64 {
        self.served.unwrap_or(self.to).saturating_sub(self.from)
    }

    /// Returns the history entry, which has the nodes' numbers even if they have other names.
    pub(crate) fn to_entry(&self) -> Entry {
        let number = |node: Node| int_value(node.0.into());
        let value = map_value([
            ("lost", Value::list(self.lost.iter().copied().map(number))),
            ("partition", Value::Bool(self.is_partition)),
            ("from", int_value(self.from)),
            ("to", int_value(self.to)),
            ("leader", self.leader.map_or(Value::Nil, number)),
            ("elected", self.elected.map_or(Value::Nil, int_value)),
            ("served", self.served.map_or(Value::Nil, int_value)),
        ]);
        non_client_entry("monitor", FUNCTION, value)
    }

    /// Returns the failovers that a history's `events` record.
    pub(crate) fn all(events: &[Event]) -> Vec<Self> {
        let own = events_of_process(events, "monitor").filter(|event| &*event.f == FUNCTION);
        own.filter_map(|event| Failover::of_value(&event.value)).collect()
    }

    fn of_value(value: &Value) -> Option<Self> {
        let node = |number: &Value| Some(Node(number.as_int()?.try_into().ok()?));
        Some(Failover {
            lost: field(value, "lost")?.as_list()?.iter().filter_map(node).collect(),
            is_partition: field(value, "partition") == Some(&Value::Bool(true)),
            from: integer_field(value, "from")?,
            to: integer_field(value, "to")?,
            leader: field(value, "leader").and_then(node),
            elected: integer_field(value, "elected"),
            served: integer_field(value, "served"),
        })
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    #[test]
    fn a_failover_needs_a_write_and_an_election_if_the_leader_is_lost() {
        for (leader, elected, served, completed) in [
            (None, None, Some(5), Some(5)),
            (Some(2), None, Some(5), Some(5)),
            (Some(1), None, Some(5), None),
            (Some(1), Some(3), None, None),
            (Some(1), Some(3), Some(5), Some(5)),
            (Some(1), Some(7), Some(5), Some(7)),
        ] {
            let lost = [Node(1)].into();
            let leader = leader.map(Node);
            let failover =
                Failover { lost, is_partition: true, from: 1, to: 9, leader, elected, served };
            assert_eq!(failover.completed(), completed, "{failover:?}");
            assert_eq!(Failover::all(&[failover.to_entry().event(0, 9)]), [failover]);
        }
    }
}
