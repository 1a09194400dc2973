//! Tests the final reads of a live cluster in which n1 has crashed.

use std::collections::BTreeSet;

use rashomon_checker::internal::history::event::{Event, EventType};
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind, Findings};
use rashomon_checker::verdict::Guarantees;
use rashomon_nemesis::Node;

use super::driver::Completion;
use super::*;
use crate::coordinator::tests::driver::drive;
use crate::operation::Operation;
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::results::obstacle::Obstacle;
use crate::system::Unsettled;
use crate::system::cluster_state::Survivors;
use FindingKind::{Interrupted, Undecided};

const WORKLOAD_END: u64 = 2_000 * MS;
const GIVE_UP: u64 = WORKLOAD_END + 3_000 * MS;
const NEVER: u64 = u64::MAX;
const MISSING_TABLE: &str = "n1 no longer has the table";
const PANIC: &str = "n1 exited: panic: x\npanic: x";

struct Crashed {
    /// The time from which n2 and n3 must have every write.
    caught_up_at: u64,
    gives_up_at: u64,
    /// The reason why the nodes have not converged, or nothing if n1's status hides its failure.
    /// The node that it names has no status.
    reason: &'static str,
}

impl ClusterBehaviour for Crashed {
    fn serves(&self, node: Node) -> bool {
        node != Node(1)
    }

    fn settled(&mut self, _: u64) -> Result<(), Unsettled> {
        match self.reason {
            "" => Ok(()),
            why @ MISSING_TABLE => {
                Err(Unsettled { kind: Obstacle::DataLost, why: why.into(), state: 0 })
            }
            why @ PANIC => Err(Unsettled { kind: Obstacle::Unhealthy, why: why.into(), state: 0 }),
            why => Err(Unsettled { why: why.into(), state: 0, ..Unsettled::default() }),
        }
    }

    fn survivors(&mut self, now: u64) -> Option<Survivors> {
        let serving = Node::first(3).filter(|it| !self.reason.starts_with(&it.to_string()));
        let have_all_writes = now >= self.caught_up_at;
        Some(Survivors { serving: serving.collect(), have_all_writes, may_catch_up: true })
    }

    fn gives_up_at(&self) -> u64 {
        self.gives_up_at
    }
}

#[test]
fn survivors_are_read_but_show_the_final_state_only_if_they_must_have_every_write() {
    let (linearizable, eventual) = (Guarantees::linearizable, Guarantees::eventual);
    for (guarantees, caught_up_at, gives_up_at, expected) in [
        (linearizable(), NEVER, GIVE_UP, Some(Undecided)),
        (eventual(), 0, GIVE_UP, Some(Undecided)),
        (eventual(), GIVE_UP + 2_000 * MS, GIVE_UP, Some(Undecided)),
        (eventual(), NEVER, GIVE_UP, Some(Interrupted)),
        (linearizable(), NEVER, NEVER, None),
        (eventual(), 0, NEVER, None),
        (eventual(), NEVER, NEVER, Some(Interrupted)),
    ] {
        let case = format!("{guarantees:?}, {caught_up_at}, {gives_up_at}");
        let mut cluster = Crashed { caught_up_at, gives_up_at, reason: "n1 does not answer" };
        let run = drive(&Plan { guarantees, ..plan("") }, &profile(), &mut cluster);
        let is_read = |it: &&Event| it.time >= Some(run.final_reads()) && it.kind == EventType::Ok;
        let read: BTreeSet<_> =
            run.events.iter().filter(is_read).filter_map(|it| it.node.as_deref()).collect();
        assert_eq!(read, BTreeSet::from(["n2", "n3"]), "{case}");
        let kinds: Vec<_> =
            run.events.iter().filter_map(Finding::of_event).map(|it| it.kind).collect();
        assert_eq!(kinds, expected.as_slice(), "{case}");
        assert_eq!(run.recovery.took_ms, None, "{case}");
        assert_eq!(run.recovery.missing.is_some(), gives_up_at == NEVER, "{case}");
        assert!(run.over < gives_up_at.saturating_add(6_000 * MS), "{case}");
    }
}

#[test]
fn an_eventual_store_loses_no_write_while_a_serving_node_cannot_be_read() {
    let plan = Plan { guarantees: Guarantees::eventual(), ..plan("") };
    for (has_leader, caught_up_at, reason) in
        [(false, NEVER, ""), (true, NEVER, ""), (true, 0, "n3 does not answer")]
    {
        let mut cluster = Crashed { caught_up_at, gives_up_at: NEVER, reason };
        let run = drive(&plan, &Profile { has_leader, ..profile() }, &mut cluster);
        let findings = Findings::of_events(&run.events);
        assert!(findings.is_cut_short(), "{has_leader}, {reason}");
    }
}

#[test]
fn a_run_can_stop_waiting_at_any_moment() {
    for guarantees in [Guarantees::linearizable(), Guarantees::eventual()] {
        let plan = Plan { guarantees, ..plan("at 1s add") };
        for gives_up_at in (0..40).map(|step| WORKLOAD_END + step * 37 * MS) {
            let mut cluster = Crashed { caught_up_at: 0, gives_up_at, reason: "n1 is down" };
            let run = drive(&plan, &profile(), &mut cluster);
            assert!(run.final_reads() > 0 && run.over < gives_up_at + 2_000 * MS, "{gives_up_at}");
        }
    }
}

#[test]
fn a_failed_final_read_is_explained_by_missing_data_or_a_fatal_error() {
    for (reason, expected) in [
        (MISSING_TABLE, MISSING_TABLE),
        (PANIC, PANIC),
        ("n1 does not answer", "read x0 fails at n1: refused"),
    ] {
        let mut cluster = Crashed { caught_up_at: 0, gives_up_at: NEVER, reason };
        let run = drive(&plan(""), &profile(), &mut cluster);
        assert_eq!(run.recovery.missing.as_deref(), Some(expected));
    }
}

/// A live cluster whose reads take 100 ms after the workload. The one at the index `failing` fails.
struct SlowReads {
    failing: usize,
    count: usize,
    gives_up_at: u64,
}

impl ClusterBehaviour for SlowReads {
    fn perform(&mut self, now: u64, _: usize, _: &Operation) -> Completion {
        self.count += usize::from(now > WORKLOAD_END);
        match self.count.checked_sub(1) {
            None => Completion::Done(MS),
            Some(index) if index == self.failing => Completion::Failed(30 * MS),
            Some(_) => Completion::Done(100 * MS),
        }
    }

    fn survivors(&mut self, _: u64) -> Option<Survivors> {
        let serving = Node::first(3).collect();
        Some(Survivors { serving, have_all_writes: true, may_catch_up: true })
    }

    fn gives_up_at(&self) -> u64 {
        self.gives_up_at
    }
}

#[test]
fn final_reads_overlap_except_for_one_key_and_none_is_skipped_after_a_failure() {
    let give_ups = [NEVER, WORKLOAD_END + 50 * MS, WORKLOAD_END + 250 * MS];
    for (failing, gives_up_at) in (0..16).flat_map(|it| give_ups.map(|time| (it, time))) {
        let run = drive(&plan(""), &profile(), &mut SlowReads { failing, count: 0, gives_up_at });
        let (mut pending, mut most_pending, mut read) = (BTreeSet::new(), 0, BTreeSet::new());
        let operations = || run.events.iter().filter(|it| client(it).is_some());
        for event in operations().filter(|it| it.time >= Some(run.final_reads())) {
            if event.kind == EventType::Invoke {
                assert!(pending.insert(&event.key), "{failing}, {gives_up_at}: {event:?}");
                most_pending = most_pending.max(pending.len());
            } else if pending.remove(&event.key) && event.kind == EventType::Ok {
                read.insert((&event.key, &event.node));
            }
        }
        let keys = BTreeSet::from_iter(operations().map(|it| &it.key));
        assert_eq!(read.len(), 3 * keys.len(), "{failing}, {gives_up_at}");
        assert!(most_pending == 3 || failing < 3 || gives_up_at != NEVER, "{failing}");
    }
}
