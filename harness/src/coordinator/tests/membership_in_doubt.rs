//! Tests recovery in a correct cluster that rejects the addition of a member and the removal of a
//! non-member, and that does not list its members.

use std::collections::BTreeSet;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::history::event::EventType;
use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_nemesis::Node;

use super::*;
use crate::coordinator::tests::driver::drive;
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::system::membership::{Reply, Task};

const WORKLOAD_END: u64 = 10_000 * MS;

/// What happens to the scheduled request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Treatment {
    Accepted,
    /// The first attempt succeeds, but its response arrives after the retry was sent.
    AcceptedLate,
    /// Every attempt during the workload fails.
    Rejected,
    /// The first attempt takes effect without a response.
    TimedOutAndApplied,
    /// Every attempt during the workload is lost.
    TimedOutAndNotApplied,
}

struct StrictCluster {
    members: BTreeSet<Node>,
    treatment: Treatment,
    is_live: bool,
}

impl StrictCluster {
    fn apply(&mut self, task: Task) -> bool {
        match task {
            Task::Add(node) => self.members.insert(node),
            Task::Remove(node) | Task::Retire(node) => self.members.remove(&node),
            Task::Transfer(_) => true,
        }
    }
}

impl ClusterBehaviour for StrictCluster {
    fn rejects_repeated_orders(&self) -> bool {
        true
    }

    fn serves(&self, node: Node) -> bool {
        self.members.contains(&node)
    }

    fn is_live(&mut self) -> bool {
        self.is_live
    }

    fn order(&mut self, now: u64, _: Node, task: Task) -> Option<(u64, Reply)> {
        // As in a store file, a rejection looks the same as any other failure.
        let failure = Some((MS, Reply::Unknown));
        match if now < WORKLOAD_END { self.treatment } else { Treatment::Accepted } {
            Treatment::Rejected => failure,
            Treatment::TimedOutAndNotApplied => None,
            _ if !self.apply(task) => failure,
            Treatment::Accepted => Some((MS, Reply::Done)),
            Treatment::AcceptedLate => Some((1_500 * MS, Reply::Done)),
            Treatment::TimedOutAndApplied => None,
        }
    }
}

fn run_with(schedule: &str, treatment: Treatment) -> RecordedTestRun {
    run_on(schedule, treatment, false)
}

fn run_on(schedule: &str, treatment: Treatment, is_live: bool) -> RecordedTestRun {
    let plan = Plan { nodes: 5, time_limit_s: 10.0, rate: 10.0, ..plan(schedule) };
    let mut cluster = StrictCluster { members: Node::first(5).collect(), treatment, is_live };
    drive(&plan, &Profile { hands_over: true, ..profile() }, &mut cluster)
}

impl RecordedTestRun {
    fn recovery_requests(&self) -> BTreeSet<String> {
        let late = self.orders.iter().filter(|(at, ..)| *at > WORKLOAD_END + 100 * MS);
        let changes = late.filter(|(.., task)| !matches!(task, Task::Transfer(_)));
        changes.map(|(.., task)| task.to_string()).collect()
    }

    fn final_read_nodes(&self) -> BTreeSet<String> {
        let start = self.final_reads();
        let reads =
            self.events.iter().filter(|it| it.kind == EventType::Ok && it.time > Some(start));
        reads.filter_map(|event| Some(event.node.as_ref()?.to_string())).collect()
    }

    fn findings(&self) -> Vec<Finding> {
        self.events.iter().filter_map(Finding::of_event).collect()
    }
}

#[test]
fn a_correct_cluster_recovers_whatever_happens_to_a_request() {
    use Treatment::*;
    let treatments = [Accepted, AcceptedLate, Rejected, TimedOutAndApplied, TimedOutAndNotApplied];
    for step in ["add", "remove n2", "retire n2", "transfer to n2"] {
        for treatment in treatments {
            // The node that recovery adds, the nodes that are read, and the node that is left out.
            let (added, read, left_out): (Option<u16>, &[u16], Option<u16>) =
                match (step, treatment) {
                    ("transfer to n2", _) => (None, &[1, 2, 3, 4, 5], None),
                    ("add", Accepted | AcceptedLate) => (None, &[1, 2, 3, 4, 5, 6], None),
                    ("add", TimedOutAndApplied) => (Some(6), &[1, 2, 3, 4, 5], Some(6)),
                    ("add", _) => (Some(6), &[1, 2, 3, 4, 5, 6], None),
                    (_, Accepted | AcceptedLate) => (Some(6), &[1, 3, 4, 5, 6], None),
                    (_, TimedOutAndApplied) => (Some(2), &[1, 2, 3, 4, 5], None),
                    _ => (Some(2), &[1, 3, 4, 5], Some(2)),
                };
            let run = run_with(&format!("at 1s {step}"), treatment);
            let case = format!("{step}, {treatment:?}");
            assert_eq!(run.recovery.missing, None, "{case}");
            let added = added.map(|node| format!("add n{node}"));
            assert_eq!(run.recovery_requests(), added.into_iter().collect(), "{case}");
            let read = read.iter().map(|node| format!("n{node}")).collect();
            assert_eq!(run.final_read_nodes(), read, "{case}");
            let findings = run.findings();
            assert_eq!(findings.len(), left_out.iter().len(), "{case}: {findings:?}");
            for (finding, node) in findings.iter().zip(left_out) {
                assert!(finding.waived && finding.message.contains(&format!("omit n{node},")));
            }
            let took_effect = matches!(treatment, Accepted | AcceptedLate);
            assert_eq!(run.faults()[0].took_effect, took_effect, "{case}");
        }
    }
}

#[test]
fn a_request_that_is_pending_when_the_workload_ends_is_in_doubt() {
    for step in ["add", "remove n2"] {
        for treatment in [Treatment::TimedOutAndApplied, Treatment::TimedOutAndNotApplied] {
            let run = run_with(&format!("at 9.9s {step}"), treatment);
            assert_eq!(run.recovery.missing, None, "{step}, {treatment:?}");
            assert_eq!(run.recovery_requests().len(), 1, "{step}, {treatment:?}");
        }
    }
}

#[test]
fn a_run_without_a_certain_member_is_undecided() {
    let schedule = "at 0s remove n1, n2; at 7s remove n3, n4; at 7s add; at 7s remove n5";
    let plan = Plan { nodes: 5, time_limit_s: 10.0, rate: 10.0, ..plan(schedule) };
    struct RejectsEverything;
    impl ClusterBehaviour for RejectsEverything {
        fn rejects_repeated_orders(&self) -> bool {
            true
        }

        fn order(&mut self, _: u64, _: Node, _: Task) -> Option<(u64, Reply)> {
            Some((MS, Reply::Unknown))
        }
    }
    let run = drive(&plan, &profile(), &mut RejectsEverything);
    let [finding] = &run.findings()[..] else { panic!("{:?}", run.findings()) };
    assert_eq!(finding.kind.verdict(), VerdictKind::Unknown, "{finding:?}");
    assert!(!finding.waived && run.recovery.missing.is_none());
}

#[test]
fn a_certain_member_that_serves_nothing_has_not_recovered() {
    let plan = Plan { nodes: 5, time_limit_s: 10.0, rate: 10.0, ..plan("at 1s add") };
    let members = [1, 2, 3, 5].map(Node).into();
    let mut cluster =
        StrictCluster { members, treatment: Treatment::TimedOutAndApplied, is_live: false };
    let missing = drive(&plan, &profile(), &mut cluster).recovery.missing;
    assert!(missing.as_ref().is_some_and(|why| why.contains("fails at n4")), "{missing:?}");
}

#[test]
fn a_fault_reaches_a_node_until_it_has_left_and_is_then_skipped_with_the_reason() {
    for (fault, action) in
        [("kill n1", "kill n1"), ("pause n1", "pause n1"), ("kill leader", "kill n1")]
    {
        let schedule = format!("at 1s remove n1; at 1.2s {fault} for 100ms");
        let pending = run_on(&schedule, Treatment::AcceptedLate, true);
        assert!(pending.done.iter().any(|(_, done)| done == action), "{:?}", pending.done);
        assert_eq!(pending.recovery.missing, None, "{fault}");
    }
    let left = run_on("at 1s remove n2; at 2s kill n2", Treatment::Accepted, true);
    let reason = "skipped, n2 has left the cluster: kill n2";
    assert!(left.messages.iter().any(|message| message.contains(reason)), "{:?}", left.messages);
}
