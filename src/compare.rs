//! Runs a simulated comparison on all cores.

use std::ops::ControlFlow;
use std::path::Path;
use std::{fs, thread};

use rashomon_harness::comparison::plan::SharedPlan;
use rashomon_harness::comparison::summary::{Candidate, MeasuredRun, StoreSummary};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_simulator::pool;
use rashomon_simulator::system::Stores;
use rashomon_simulator::verdict::{CheckedRun, run_plan};

#[doc(hidden)]
pub use crate::deprecated::compare::*;

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Simulates every run of every store in `candidates`. If the directory `place` is given, each
/// store's first run is saved there.
///
/// # Errors
/// Returns the first error, in order of stores and seeds.
pub fn simulate(
    shared: &SharedPlan,
    candidates: &[Candidate],
    place: Option<&Path>,
) -> Result<Vec<StoreSummary>, Failure> {
    let (summaries, unsaved) = simulate_all(shared, candidates, place)?;
    unsaved.into_iter().next().map_or(Ok(summaries), Err)
}

/// Like [`simulate`], but errors from saving runs are returned together with the results, so that
/// they cannot hide a violation.
pub(crate) fn simulate_all(
    shared: &SharedPlan,
    candidates: &[Candidate],
    place: Option<&Path>,
) -> Result<(Vec<StoreSummary>, Vec<Failure>), Failure> {
    let (mut summaries, mut unsaved) = (Vec::new(), Vec::new());
    let threads = thread::available_parallelism().map_or(1, usize::from);
    for candidate in candidates {
        let run = |seed: u64| {
            let plan = shared.plan_of(candidate, seed);
            let name = &candidate.profile.name;
            let mut run = run_plan(&Stores, &plan).map_err(|error| format!("{name}: {error}"))?;
            if let Some(kind) = MeasuredRun::waiver(&plan, &candidate.profile) {
                run.judged.results.waive(kind);
            }
            let place = place.filter(|_| seed == shared.seed);
            let saved = place.map(|place| save_run(&mut run, &place.join(RunDir::file_name(name))));
            Ok((MeasuredRun::new(run.judged), saved.and_then(Result::err)))
        };
        let mut summary = StoreSummary::new(candidate, shared.workload);
        let add = |result: Result<(MeasuredRun, Option<Failure>), Failure>| match result {
            Ok((round, error)) => {
                summary.add(round);
                unsaved.extend(error);
                ControlFlow::Continue(())
            }
            Err(error) => ControlFlow::Break(error),
        };
        if let ControlFlow::Break(error) =
            pool::ordered(threads, shared.seeds(), || false, run, add)
        {
            return Err(error);
        }
        summaries.push(summary.finished(shared));
    }
    Ok((summaries, unsaved))
}

fn save_run(run: &mut CheckedRun, directory: &Path) -> Result<(), Failure> {
    fs::create_dir_all(directory)?;
    let directory = RunDir::open(directory);
    run.write_into(&directory)?;
    Ok(rashomon_report::save(&run.judged, &directory)?)
}
