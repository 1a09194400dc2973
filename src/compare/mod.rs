//! Runs a simulated comparison on all cores, and rebuilds a stored comparison.

pub(crate) mod stored;

use std::ops::ControlFlow;
use std::path::Path;
use std::{fs, thread};

use anyhow::anyhow;
use rashomon_harness::internal::coordinator::probe::log::ProbeLog;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_search::comparison::measured_run::{Challenges, MeasuredRun};
use rashomon_search::comparison::plan::SharedPlan;
use rashomon_search::comparison::summary::{Candidate, StoreSummary};
use rashomon_search::pool;
use rashomon_simulator::internal::scenario::tuning::Tuning;
use rashomon_simulator::internal::system::{Stores, probe_plan};
use rashomon_simulator::internal::verdict::check::run_plan;
use rashomon_simulator::verdict::CheckedRun;

/// The files in a comparison's directory.
pub(crate) const DATA_FILE: &str = "comparison.json";
pub(crate) const PAGE_FILE: &str = "comparison.html";
/// The end of the name of a contention run's directory.
pub(crate) const CONTENTION_SUFFIX: &str = "-contention";
/// The same for a run with deletes.
pub(crate) const DELETION_SUFFIX: &str = "-deletes";

/// The runs that a simulated comparison makes for each seed, besides the measured one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FurtherRuns {
    pub(crate) contention: bool,
    pub(crate) deletion: bool,
    pub(crate) probe: bool,
}

/// The runs of one seed, and the errors from saving them.
struct SeedRuns {
    measured: MeasuredRun,
    challenges: Challenges,
    probe: Option<ProbeLog>,
    unsaved: Vec<anyhow::Error>,
}

/// Simulates every run of every store in `candidates`. If the directory `place` is given, each
/// store's first run is saved there. Errors from saving runs are returned together with the results,
/// so that they cannot hide a violation.
pub(crate) fn simulate_all(
    shared: &SharedPlan,
    candidates: &[Candidate],
    place: Option<&Path>,
    further: FurtherRuns,
    tuning: Tuning,
) -> anyhow::Result<(Vec<StoreSummary>, Vec<anyhow::Error>)> {
    let (mut summaries, mut unsaved) = (Vec::new(), Vec::new());
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let directory_names =
        RunDir::distinct_names(candidates.iter().map(|candidate| &*candidate.profile.name));
    for (candidate, directory_name) in candidates.iter().zip(directory_names) {
        let name = &candidate.profile.name;
        let store = Capabilities::of_profile(candidate.profile.clone(), candidate.nodes);
        let run = |seed: u64| {
            let mut unsaved = Vec::new();
            let place = place.filter(|_| seed == shared.seed);
            let directory = |suffix| Some(place?.join(directory_name.clone() + suffix));
            let mut simulate = |plan: &Plan, suffix| {
                let mut run =
                    run_plan(&Stores, plan, tuning).map_err(|error| anyhow!("{name}: {error}"))?;
                store
                    .comparison_waiver(plan)
                    .into_iter()
                    .for_each(|kind| run.judged.results.waive(kind));
                unsaved.extend(directory(suffix).and_then(|dir| save_run(&mut run, &dir).err()));
                anyhow::Ok(run.judged)
            };
            let plan = &shared.plan_of(candidate, seed);
            let measured = MeasuredRun::new(simulate(plan, "")?);
            let contention =
                further.contention.then(|| shared.contention_plan_of(candidate, &store, seed));
            let deletion =
                shared.deletion_plan_of(candidate, &store, seed).filter(|_| further.deletion);
            let challenges = Challenges {
                contention: contention
                    .map(|plan| simulate(&plan, CONTENTION_SUFFIX))
                    .transpose()?,
                deletion: deletion.map(|plan| simulate(&plan, DELETION_SUFFIX)).transpose()?,
            };
            let probe = if further.probe { probe_plan(plan, tuning)? } else { None };
            if let Some((log, directory)) = probe.as_ref().zip(directory("")) {
                unsaved.extend(log.write(&RunDir::open(directory)).err().map(anyhow::Error::from));
            }
            Ok(SeedRuns { measured, challenges, probe, unsaved })
        };
        let mut summary = StoreSummary::new(candidate, shared.workload);
        let add = |result: anyhow::Result<SeedRuns>| match result {
            Ok(runs) => {
                summary.add_with_challenges(runs.measured, &runs.challenges);
                summary.add_probe(runs.probe.as_ref());
                unsaved.extend(runs.unsaved);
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

fn save_run(run: &mut CheckedRun, directory: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(directory)?;
    let directory = RunDir::open(directory);
    run.write_into(&directory)?;
    Ok(rashomon_report::save(&run.judged, &directory)?)
}
