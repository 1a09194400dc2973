use std::path::Path;

use rashomon_harness::judge::Judged;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;

use super::*;
use crate::campaign::plan::Shard;
use crate::hunt::plan;
use crate::hunt::scheduler::executor::Progress;
use crate::hunt::search_space::Space;
use crate::hunt::state::Hunt;
use crate::hunt::tests::store_without_checksums;
use crate::triage::node_logs::Ordinary;
use crate::triage::record::{Cell, Ending, Record};

/// An executor whose runs are valid, unless they are stopped early.
struct FakeExecutor(Ordinary);

impl Executor for FakeExecutor {
    fn run_live(
        &self,
        cell: &Cell,
        (_, plan): (&dyn System, &Plan),
        early_end: EarlyEnd<'_>,
        _: &mut dyn FnMut(&RunDir, &Results, &mut Record) -> bool,
    ) -> Option<Record> {
        // The hunt's clock has a resolution of a millisecond.
        std::thread::sleep(Duration::from_millis(2));
        let is_done = early_end.is_done.is_some_and(|is_done| is_done(&RunDir::open("run")));
        let ending = if is_done { Ending::Unknown } else { Ending::Valid };
        Some(Record::new(cell, plan.seed, ending, String::new(), String::new()))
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
        &self.0
    }

    fn report(&self, _: Progress<'_>) {}
}

#[test]
fn each_part_of_a_resumed_hunt_completes_a_run_before_late_runs_are_stopped() {
    let store: Arc<dyn System> = Arc::new(store_without_checksums());
    let (space, hunt) =
        (Space::of(&[&*store], None, Vec::new()).unwrap(), Mutex::<Hunt>::default());
    for part in 0..3 {
        let age = hunt.lock().age();
        let runner = TrialRunner {
            executor: &FakeExecutor(Ordinary::default()),
            cell: &plan("store", None, 0, Shard::WHOLE).parts[0].cell,
            hunt: &hunt,
            choices: &space.choices(),
            plan: Box::new(|trial| Ok((store.clone(), trial.plan(&*store, None)?))),
            log: &|_| {},
            has_excuses: true,
            age,
            clock: &Clock::real(),
            end: Duration::ZERO,
        };
        let run = |seed| {
            let trial = runner.state().trial(&space, seed);
            runner.run(trial, seed, EarlyEnd::default())
        };
        let mut failed = run(10 + part).expect("the first run is not stopped");
        failed.record.ending = Ending::Infrastructure;
        runner.add(failed);
        let first = run(part).expect("a failed run is no progress");
        assert_eq!(first.record.ending, Ending::Valid, "{}", first.record.why);
        runner.add(first);
        assert_eq!(run(part + 1), None);
    }
}
