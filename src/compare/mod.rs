//! Runs a simulated comparison on all cores, and rebuilds a stored comparison.
#![doc(hidden)]

pub(crate) mod stored;

use std::ops::ControlFlow;
use std::path::Path;
use std::{fs, thread};

use rashomon_harness::comparison::plan::SharedPlan;
use rashomon_harness::comparison::summary::{Candidate, MeasuredRun, StoreSummary};
use rashomon_harness::judge::Judged;
use rashomon_harness::plan::{Capabilities, Plan};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_simulator::system::Stores;
use rashomon_simulator::verdict::{CheckedRun, run_tuned_plan};
use rashomon_simulator::{Tuning, pool};

pub use crate::deprecated::compare::*;

/// The files in a comparison's directory.
pub(crate) const DATA_FILE: &str = "comparison.json";
pub(crate) const PAGE_FILE: &str = "comparison.html";
/// The end of the name of a contention run's directory.
pub(crate) const CONTENTION_SUFFIX: &str = "-contention";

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
    let (summaries, unsaved) = simulate_all(shared, candidates, place, false, Tuning::Default)?;
    unsaved.into_iter().next().map_or(Ok(summaries), Err)
}

/// Like [`simulate`], but errors from saving runs are returned together with the results, so that
/// they cannot hide a violation.
pub(crate) fn simulate_all(
    shared: &SharedPlan,
    candidates: &[Candidate],
    place: Option<&Path>,
    has_contention: bool,
    tuning: Tuning,
) -> Result<(Vec<StoreSummary>, Vec<Failure>), Failure> {
    let (mut summaries, mut unsaved) = (Vec::new(), Vec::new());
    let threads = thread::available_parallelism().map_or(1, usize::from);
    for candidate in candidates {
        let name = &candidate.profile.name;
        let store = Capabilities::of_profile(candidate.profile.clone(), candidate.nodes);
        let run = |seed: u64| {
            let mut errors = Vec::new();
            let mut simulate = |plan: Plan, suffix: &str| {
                let mut run = run_tuned_plan(&Stores, &plan, tuning)
                    .map_err(|error| format!("{name}: {error}"))?;
                store
                    .comparison_waiver(&plan)
                    .into_iter()
                    .for_each(|kind| run.judged.results.waive(kind));
                let place = place.filter(|_| seed == shared.seed);
                let directory = place.map(|place| place.join(RunDir::file_name(name) + suffix));
                errors.extend(directory.and_then(|it| save_run(&mut run, &it).err()));
                Ok::<_, Failure>(run.judged)
            };
            let measured = MeasuredRun::new(simulate(shared.plan_of(candidate, seed), "")?);
            let plan = has_contention.then(|| shared.contention_plan_of(candidate, &store, seed));
            let contention = plan.map(|it| simulate(it, CONTENTION_SUFFIX)).transpose()?;
            Ok((measured, contention, errors))
        };
        let mut summary = StoreSummary::new(candidate, shared.workload);
        let add =
            |result: Result<(MeasuredRun, Option<Judged>, Vec<Failure>), Failure>| match result {
                Ok((measured, contention, errors)) => {
                    summary.add_with_contention(measured, contention.as_ref());
                    unsaved.extend(errors);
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
