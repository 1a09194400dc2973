//! Tests that operations which succeed only after the final heal do not count towards a VALID
//! verdict.

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::history::event::Process;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};

use super::driver::Completion;
use super::*;
use crate::coordinator::tests::driver::drive;
use crate::directory::run_dir::RunDir;
use crate::judge::check::{self, Scope, judge_events};
use crate::judge::evidence::Evidence;
use crate::operation::Operation;
use crate::plan::Plan;
use crate::results::recovery::Recovery;
use crate::workload::custom::Custom;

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

/// A simulated run does not record these problems as events.
#[test]
fn a_failed_recovery_and_a_saved_violation_count_without_an_event() {
    let (plan, run) = run_with_outage("", 0);
    let judge = |recovery| judge_events(&plan, &run.events, recovery, &Scope::live()).unwrap();
    let failed = Recovery { missing: Some("n1 serves nothing".into()), ..Recovery::default() };
    assert_eq!(finding_kinds(judge(failed).results.findings), [FindingKind::NotRecovered]);

    let dir = tempfile::tempdir().unwrap();
    let directory = RunDir::open(dir.path());
    std::fs::write(directory.remarks(), r#"{"broken": "n1 sent no JSON"}"#).unwrap();
    let judged = check::complete(judge(run.recovery.clone()), &directory, None).unwrap();
    assert_eq!(finding_kinds(judged.results.findings), [FindingKind::Protocol]);
}

#[test]
fn a_custom_workload_needs_a_success_after_its_first_fault_or_a_final_read() {
    let (plan, run) = run_with_outage("at 1s kill n1 for 100ms", 0);
    for (work_ends, final_read, missing) in [
        (900 * MS, None, &[FindingKind::NoEffectiveFault][..]),
        (900 * MS, Some("read".to_owned()), &[]),
        (1_500 * MS, None, &[]),
    ] {
        let mut custom = Custom::new("own", "cas-register");
        custom.writes = vec!["write".into()];
        custom.final_read = final_read;
        let mut evidence = Evidence::default();
        for event in &run.events {
            if event.time < Some(work_ends) || matches!(event.process, Process::Named(_)) {
                evidence.add(event);
            }
        }
        let plan = Plan { workload: custom.into(), ..plan.clone() };
        assert_eq!(finding_kinds(evidence.findings(&plan)), missing);
    }
}
