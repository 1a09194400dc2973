//! Tests that operations which succeed only after the final heal do not count towards a VALID
//! verdict.

use rashomon_checker::verdict::VerdictKind;

use super::driver::Completion;
use super::*;
use crate::judge::evidence::Evidence;
use crate::judge::{Scope, judge_events};

/// A cluster that completes no operation before the given time.
struct DownUntil(u64);

impl ClusterBehaviour for DownUntil {
    fn perform(&mut self, now: u64, _client: usize, _operation: &Operation) -> Completion {
        Completion::Done(self.0.saturating_sub(now) + MS)
    }
}

fn run_with_outage(schedule: &str, down_until: u64) -> (Plan, RecordedTestRun) {
    let plan = Plan { concurrency: 12, operation_timeout_ms: 5_000, ..plan(schedule) };
    let run = drive(&plan, &profile(), &mut DownUntil(down_until));
    (plan, run)
}

fn finding_kinds(findings: impl IntoIterator<Item = Finding>) -> Vec<FindingKind> {
    findings.into_iter().map(|finding| finding.kind).collect()
}

#[test]
fn operations_that_succeed_after_the_final_heal_do_not_count() {
    let neither = [FindingKind::NoReads, FindingKind::NoWrites];
    for (schedule, down_until, verdict, missing) in [
        ("at 0s kill n1", 1_000 * MS, VerdictKind::Valid, &[][..]),
        ("at 0s kill n1", 2_200 * MS, VerdictKind::Unknown, &neither),
        // Without a fault the store is merely slow, so its late successes count.
        ("", 2_200 * MS, VerdictKind::Valid, &[]),
    ] {
        let (plan, run) = run_with_outage(schedule, down_until);
        let mut evidence = Evidence::default();
        run.events.iter().for_each(|event| evidence.add(event));
        assert_eq!(finding_kinds(evidence.findings(&plan)), missing);
        let judged = judge_events(&plan, &run.events, run.recovery, &Scope::live()).unwrap();
        assert_eq!(judged.results.verdict, verdict);
    }
}

#[test]
fn operations_that_succeed_after_a_stop_do_not_count() {
    let (plan, run) = run_with_outage("", 1_000 * MS);
    let (before, after) =
        run.events.split_at(run.events.partition_point(|event| event.time < Some(500 * MS)));
    let mut evidence = Evidence::default();
    before.iter().for_each(|event| evidence.add(event));
    evidence.mark_workload_stopped();
    after.iter().for_each(|event| evidence.add(event));
    assert_eq!(
        finding_kinds(evidence.findings(&plan)),
        [FindingKind::NoReads, FindingKind::NoWrites]
    );
}
