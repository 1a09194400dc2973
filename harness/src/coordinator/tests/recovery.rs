//! Tests the recovery phase: faults are healed, every key is read at every node, and a system that
//! does not recover is reported.

use std::collections::BTreeSet;

use rashomon_checker::internal::history::event::{Event, EventType};
use rashomon_checker::verdict::Guarantees;
use rashomon_nemesis::Node;

use super::driver::{Completion, drive_until};
use super::*;
use crate::coordinator::tests::driver::drive;
use crate::events::final_readers::FINAL_READERS;
use crate::operation::Operation;
use crate::plan::Plan;
use crate::results::recovery::Recovery;
use crate::system::Unsettled;
use crate::system::membership::{Reply, Task};

/// End time of the workload.
const WORKLOAD_END: u64 = 2_000 * MS;

fn eventual_store_plan(schedule: &str) -> Plan {
    Plan { guarantees: Guarantees::eventual(), ..plan(schedule) }
}

/// A cluster whose nodes converge at the time in the first field. Until then, their state changes
/// periodically, with the second field as the period.
struct ConvergesAt(u64, u64);

impl ClusterBehaviour for ConvergesAt {
    fn settled(&mut self, now: u64) -> Result<(), Unsettled> {
        if now >= self.0 {
            return Ok(());
        }
        Err(Unsettled {
            why: "n2 does not answer".into(),
            state: now / self.1,
            ..Unsettled::default()
        })
    }
}

#[test]
fn every_key_is_read_at_every_node_when_all_have_recovered() {
    let plan = eventual_store_plan("at 1s kill n2; at 1.5s cut n1 | rest");
    let run = drive(&plan, &profile(), &mut ConvergesAt(WORKLOAD_END + 5_000 * MS, u64::MAX));
    assert!(run.final_reads() >= WORKLOAD_END + 5_000 * MS);
    assert_eq!(run.recovery.missing, None);
    assert!(run.recovery.took_ms.is_some_and(|took| (5_000..5_500).contains(&took)));

    let is_reader = |event: &&Event| client(event).is_some_and(|(it, _)| it >= FINAL_READERS);
    let (late, early): (Vec<&Event>, Vec<&Event>) =
        run.events.iter().partition(|event| event.time >= Some(run.final_reads()));
    let keys: BTreeSet<_> = early.iter().filter_map(|event| event.key.clone()).collect();
    let read = late.iter().copied().filter(|event| event.kind == EventType::Ok);
    let read: BTreeSet<_> = read.map(|event| (event.node.as_deref(), event.key.clone())).collect();
    assert_eq!(read.len(), 3 * keys.len());
    assert!(late.iter().copied().filter(|it| client(it).is_some()).all(|it| is_reader(&it)));
    assert!(!early.iter().any(is_reader));
}

#[test]
fn recovery_without_progress_fails_after_30_seconds() {
    let run = drive(
        &eventual_store_plan("at 1s kill n2"),
        &profile(),
        &mut ConvergesAt(u64::MAX, u64::MAX),
    );
    let missing = Some("n2 does not answer".to_owned());
    assert_eq!(run.recovery, Recovery { missing, ..Recovery::default() });
    assert!(
        (WORKLOAD_END + 30_000 * MS..WORKLOAD_END + 32_000 * MS).contains(&run.over),
        "{}",
        run.over
    );
    assert!(run.final_reads() > 0, "the final reads still happen");
}

#[test]
fn recovery_that_never_converges_fails_after_ten_minutes() {
    let run = drive(&eventual_store_plan(""), &profile(), &mut ConvergesAt(u64::MAX, 1_000 * MS));
    assert_eq!(run.recovery.missing.as_deref(), Some("n2 does not answer"));
    assert!(
        (WORKLOAD_END + 600_000 * MS..WORKLOAD_END + 602_000 * MS).contains(&run.over),
        "{}",
        run.over
    );
}

/// A cluster in which n2 never responds to the final reads.
struct UnresponsiveNode;

impl ClusterBehaviour for UnresponsiveNode {
    fn perform(&mut self, now: u64, client: usize, _: &Operation) -> Completion {
        if now > WORKLOAD_END && client == 4 { Completion::Lost } else { Completion::Done(MS) }
    }
}

#[test]
fn a_node_that_does_not_serve_again_is_reported() {
    let run = drive(&plan(""), &profile(), &mut UnresponsiveNode);
    assert_eq!(run.recovery.missing.as_deref(), Some("read x0 fails at n2: timeout"));
    assert!(
        (WORKLOAD_END + 30_000 * MS..WORKLOAD_END + 35_000 * MS).contains(&run.over),
        "{}",
        run.over
    );
    let mut by_third = run.events.iter().filter(|event| event.node.as_deref() == Some("n3"));
    assert!(
        by_third.next_back().is_some_and(|event| event.kind == EventType::Ok),
        "the other nodes are still read"
    );
}

/// A cluster that rejects every membership request immediately.
struct RejectsRequests;

impl ClusterBehaviour for RejectsRequests {
    fn order(&mut self, _: u64, _: Node, _: Task) -> Option<(u64, Reply)> {
        Some((0, Reply::Impossible))
    }

    fn action_latency(&mut self) -> u64 {
        0
    }
}

#[test]
fn members_that_cannot_be_restored_are_reported() {
    let run = drive(&plan("at 1s add"), &profile(), &mut RejectsRequests);
    let missing = "the cluster's membership could not be restored";
    assert_eq!(run.recovery.missing.as_deref(), Some(missing));
    assert!(
        (WORKLOAD_END + 30_000 * MS..WORKLOAD_END + 32_000 * MS).contains(&run.over),
        "{}",
        run.over
    );
    assert!(run.orders.len() < 3_000, "{} orders in half a minute", run.orders.len());
}

/// A cluster in which n2 never restarts.
struct NodeNeverRestarts;

impl ClusterBehaviour for NodeNeverRestarts {
    fn is_lost(&mut self, node: Node) -> bool {
        node == Node(2)
    }
}

#[test]
fn node_that_cannot_restart_is_replaced() {
    let plan = Plan { nodes: 5, ..plan("at 0.5s kill n2; at 1s add; at 1.5s restart") };
    let run = drive(&plan, &profile(), &mut NodeNeverRestarts);
    assert_eq!(run.recovery.missing, None);
    let late = run.events.iter().filter(|event| event.time >= Some(run.final_reads()));
    let read: BTreeSet<&str> = late.filter_map(|event| event.node.as_deref()).collect();
    assert_eq!(read, BTreeSet::from(["n1", "n3", "n4", "n5", "n6"]));
    let lost = run.faults().into_iter().find(|fault| fault.kind == "bit-rot");
    assert_eq!(lost.map(|fault| fault.done).as_deref(), Some("bit-rot n2"));
}

#[test]
fn stopped_run_still_heals_faults_and_makes_final_reads() {
    let (schedule, stop) = (plan("at 0.5s kill n2; at 1.5s kill n3"), 1_000 * MS);
    let run = drive_until(stop, &schedule, &profile(), &mut HealthyCluster);
    assert_eq!(run.faults().len(), 1);
    assert_eq!(run.recovery.missing, None);
    assert!(run.over < WORKLOAD_END && run.final_reads() > stop);
}
