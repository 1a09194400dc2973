//! Tests of when a hunt's jobs start and end, with runs that take no time.

use std::path::Path;

use parking_lot::Mutex;
use rashomon_harness::judge::Judged;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;

use super::*;
use crate::campaign::plan::Shard;
use crate::hunt::plan;
use crate::hunt::scheduler::executor::EarlyEnd;
use crate::hunt::state::Hunt;
use crate::hunt::tests::store_without_checksums;
use crate::triage::node_logs::Ordinary;
use crate::triage::record::{Cell, Ending, Record};

/// An executor whose runs never start. It records whether each was traced.
#[derive(Default)]
struct FailingExecutor {
    traced: Mutex<Vec<bool>>,
    ordinary: Ordinary,
}

impl Executor for FailingExecutor {
    fn run_live(
        &self,
        cell: &Cell,
        (_, plan): (&dyn System, &Plan),
        _: EarlyEnd<'_>,
        _: &mut dyn FnMut(&RunDir, &Results, &mut Record) -> bool,
    ) -> Option<Record> {
        self.traced.lock().push(is_traced(plan));
        Some(Record::new(cell, plan.seed, Ending::Infrastructure, String::new(), String::new()))
    }

    fn simulate(&self, _: &Cell, _: &Plan, _: &mut dyn FnMut(&Judged)) -> Record {
        unreachable!("the hunt is live")
    }

    fn is_stopped(&self) -> bool {
        false
    }

    fn directory(&self) -> &Path {
        unreachable!("the runs have no directories")
    }

    fn recovery_timeout(&self) -> Option<Duration> {
        None
    }

    fn ordinary(&self) -> &Ordinary {
        &self.ordinary
    }

    fn report(&self, _: Progress<'_>) {}
}

fn hunter(budget: Duration) -> Hunter {
    let finder = |_: &str| Ok(Arc::new(store_without_checksums()) as Arc<dyn System>);
    let stores = Stores::of(Arc::new(store_without_checksums()), None, finder).unwrap();
    let space = stores.space(Some(3)).unwrap();
    let limits = Limits { budget, until_violation: false, base_jobs: 2, is_simulated: false };
    Hunter::new(stores, space, Hunt::default(), limits)
}

/// Executes runs that fail, until the hunt would start no more. Returns whether each was traced.
fn fail_while_searching(hunter: &Hunter) -> Vec<bool> {
    let cell = plan("store", None, 0, Shard::WHOLE).parts.remove(0).cell;
    let executor = FailingExecutor::default();
    for seed in 0..100 {
        if !hunter.has_work(&hunter.state(), &hunter.scheduler()) {
            break;
        }
        hunter.run_and_minimise(&executor, &cell, seed, &|_| {});
    }
    executor.traced.into_inner()
}

const HOUR: Duration = Duration::from_secs(3_600);

#[test]
fn a_hunt_whose_runs_all_fail_gives_up_only_after_an_untraced_one() {
    let hunter = hunter(HOUR);
    let traced = fail_while_searching(&hunter);
    assert!(hunter.is_finished());
    assert!((MAX_FAILED_RUNS..=MAX_FAILED_TRACED_RUNS).contains(&traced.len()), "{traced:?}");
    assert!(traced.contains(&false) || traced.len() == MAX_FAILED_TRACED_RUNS, "{traced:?}");
}

#[test]
fn no_job_ends_while_a_run_in_progress_may_give_it_more_work() {
    let hunter = hunter(HOUR);
    assert!(hunter.try_start_job(1_000));
    let slow_run = RunningJobGuard(&hunter);
    fail_while_searching(&hunter);
    assert!(!hunter.is_finished() && !hunter.try_start_job(1_001));
    hunter.scheduler().verdicts += 1;
    drop(slow_run);
    assert!(!hunter.is_finished());
    assert!(hunter.try_start_job(1_001) && hunter.try_start_job(1_002));
}

#[test]
fn discarded_runs_do_not_use_up_the_budget_but_a_finished_hunt_stays_finished() {
    let [running, finished] = [Duration::ZERO; 2].map(hunter);
    assert!(finished.is_finished());
    for hunter in [&running, &finished] {
        hunter.extend_budget(HOUR);
    }
    assert_eq!(running.budget(), MAX_EXTENSION);
    assert!(!running.is_finished() && running.try_start_job(0));
    assert!(finished.is_finished() && !finished.try_start_job(0));
}
