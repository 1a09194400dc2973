//! Warns if faults took out the leader, but no other node took over while they lasted.

use std::time::Duration;

use rashomon_checker::History;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_nemesis::{FaultKind, Node};

use super::warnings::shortest_outage_ns;
use crate::coordinator::faults::pacing::longest_failover;
use crate::events::failover::Failover;
use crate::events::node_names::NodeNames;
use crate::notes::note::{Note, NoteKind};
use crate::operation::Operation;
use crate::operation::entry::nanoseconds;
use crate::plan::Plan;
use crate::planning::request::Request;
use crate::results::Results;
use crate::system::System;
use crate::system::properties::Hosting;
use crate::text::figures::span;

/// Says that no other node took over during `failover`.
fn describe(failover: &Failover, names: &NodeNames) -> String {
    let lacks_election = failover.has_lost_leader() && failover.elected.is_none();
    format!(
        "no other node {} while {} was {} for {}",
        if lacks_election { "was elected" } else { "accepted a write" },
        names.names_of(&failover.lost).join(" with "),
        if failover.is_partition { "cut off" } else { "down" },
        span(failover.length()),
    )
}

fn has_successful_write(plan: &Plan, history: &History) -> bool {
    history.working_operations().any(|operation| {
        let request = Operation::keyless(operation.f(), operation.input());
        operation.outcome() == Outcome::Ok
            && !operation.is_mismatch()
            && !plan.workload.is_read(&request)
    })
}

/// Returns a note if the faults should have tested a failover, and the run saw none. `is_paced` is
/// whether they waited for it.
pub(crate) fn missed_failover(
    system: &dyn System,
    results: &Results,
    history: &History,
    is_paced: bool,
) -> Option<Note> {
    let plan = &results.plan;
    let names = results.coverage.node_names();
    let has_leader = !results.coverage.leaders.is_empty();
    let has_writes = has_successful_write(plan, history);
    let failovers = Failover::all(history.named_events());
    // An unknown leader shows itself by the outage that follows its loss.
    let took_leader = |failover: &&Failover| match has_leader {
        true => failover.has_lost_leader(),
        false => has_writes && failover.outage() >= shortest_outage_ns(plan),
    };
    // A workload without writes can show only the election.
    let is_complete =
        |failover: &Failover| failover.completed().or(failover.elected.filter(|_| !has_writes));
    if failovers.iter().filter(took_leader).any(|failover| is_complete(failover).is_some()) {
        return None;
    }
    // A schedule may restart or resume a node before an election on purpose.
    let is_missed =
        |failover: &&Failover| failover.is_partition || plan.faults.explicit_schedule().is_none();
    let missed = failovers.iter().filter(took_leader).filter(is_missed);
    let limit: Duration = 3 * plan.time_limit().max(system.properties().election_time);
    let longer_run =
        format!("--time-limit {}s", limit.max(Request::default().time_limit).as_secs());
    let warning = |remedy: &str, why: &str| {
        let text = format!("failover was not tested, and may need {remedy}: {why}");
        Some(Note::new(NoteKind::MissedFailover, text))
    };
    // A store without a known leader may have no failover, and then no other run can test one.
    let detail = |why: &str| {
        Some(Note::new(NoteKind::Scope, format!("failover was not tested, or went unseen: {why}")))
    };
    if let Some(longest) = missed.max_by_key(|failover| failover.length()) {
        if !has_leader {
            return detail(&describe(longest, &names));
        }
        let remedy = if plan.faults.explicit_schedule().is_some() {
            "a longer partition"
        } else if !is_paced {
            "a longer --nemesis-interval"
        } else if longest.length() < nanoseconds(longest_failover(system)) {
            &longer_run
        } else if system.properties().hosting == Hosting::Embedded {
            "a higher `ELECTION_TIME`"
        } else {
            "a higher `election_time_ms`"
        };
        return warning(remedy, &describe(longest, &names));
    }
    let kinds = plan.faults.kinds().0;
    let members: Vec<Node> =
        Node::first(plan.nodes).filter(|node| names.is_counted(*node)).collect();
    if !is_paced
        || members.len() < 3
        || kinds.is_disjoint(&[FaultKind::Partition, FaultKind::Kill].into())
    {
        None
    } else if has_leader {
        warning(&longer_run, "no fault took out the leader and left a majority")
    } else if !system.properties().may_hide_leader {
        None
    } else if !has_writes || !plan.guarantees.linearizable {
        // Such a store may acknowledge writes without a leader.
        detail("no leader is known, and no fault was seen to stop the other nodes' writes")
    } else {
        let is_spared =
            |node: &Node| failovers.iter().all(|failover| !failover.lost.contains(node));
        let spared = names.name_of(members.into_iter().find(is_spared)?);
        detail(&format!("no leader is known, and no fault took out {spared} and left a majority"))
    }
}
