//! Simulates the runs of one store and seed.

use std::fs;
use std::path::Path;

use anyhow::anyhow;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_search::comparison::measured_run::{MeasuredRun, RunKind, SeedRuns};
use rashomon_search::comparison::plan::SharedPlan;
use rashomon_search::comparison::summary::Candidate;
use rashomon_simulator::internal::scenario::tuning::Tuning;
use rashomon_simulator::internal::system::{Stores, probe_plan};
use rashomon_simulator::internal::verdict::check::run_plan;
use rashomon_simulator::verdict::CheckedRun;

/// A store in a simulated comparison, and the runs that it gets besides the measured one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Simulation<'a> {
    pub(crate) shared: &'a SharedPlan,
    pub(crate) candidate: &'a Candidate,
    pub(crate) has_contention: bool,
    pub(crate) has_deletion: bool,
    pub(crate) has_probe: bool,
    pub(crate) tuning: Tuning,
}

impl Simulation<'_> {
    /// Simulates the runs of `seed`. With a `destination`, saves them in that directory, under that name.
    /// Errors from saving are returned together with the results, so that they cannot hide a violation.
    pub(crate) fn run(
        &self,
        seed: u64,
        destination: Option<(&Path, &str)>,
    ) -> anyhow::Result<(SeedRuns, Vec<anyhow::Error>)> {
        let Simulation { shared, candidate, tuning, .. } = *self;
        let store = Capabilities::of_profile(candidate.profile.clone(), candidate.nodes);
        let directory = |kind: RunKind| {
            destination
                .map(|(place, name)| RunDir::open(place.join(name.to_owned() + kind.suffix())))
        };
        let mut unsaved = Vec::new();
        let mut simulate = |plan: &Plan, kind: RunKind| {
            let mut run = run_plan(&Stores, plan, tuning)
                .map_err(|error| anyhow!("{}: {error}", plan.store))?;
            if let Some(waived) = store.comparison_waiver(plan) {
                run.judged.results.waive(waived);
            }
            unsaved.extend(directory(kind).and_then(|directory| save(&mut run, &directory).err()));
            anyhow::Ok(run.judged)
        };

        let plan = shared.plan_of(candidate, seed);
        let probe = if self.has_probe { probe_plan(&plan, tuning)? } else { None };
        let measured = MeasuredRun::new(simulate(&plan, RunKind::Measured)?, probe.as_ref());
        let mut runs = SeedRuns::from(measured);
        if self.has_contention {
            let plan = shared.contention_plan_of(candidate, &store, seed);
            runs.contention = Some(simulate(&plan, RunKind::Contention)?.into());
        }
        if self.has_deletion
            && let Some(plan) = shared.deletion_plan_of(candidate, &store, seed)
        {
            runs.deletion = Some(simulate(&plan, RunKind::Deletion)?.into());
        }
        if let Some((log, directory)) = probe.zip(directory(RunKind::Measured)) {
            unsaved.extend(log.write(&directory).err().map(anyhow::Error::from));
        }
        Ok((runs, unsaved))
    }
}

fn save(run: &mut CheckedRun, directory: &RunDir) -> anyhow::Result<()> {
    fs::create_dir_all(directory.path())?;
    run.write_into(directory)?;
    Ok(rashomon_report::save(&run.judged, directory)?)
}
