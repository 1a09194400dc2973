//! The options from which `sim` and `shrink` generate each seed's scenario.

use clap::Args;
use rashomon_campaign::internal::runner::jobs::{ALL_FAULTS, Job, JobKind, SCHEDULE};
use rashomon_search::campaign::plan::Part;
use rashomon_search::triage::record::Cell;
use rashomon_simulator::Settings;
use rashomon_simulator::internal::scenario::choices::ANY;

use crate::cli::run_options::RunOptions;
use crate::simulated_runs::Simulated;

#[derive(Clone, Debug, Args)]
#[command(mut_arg("sim", |flag| flag.default_value("true").hide(true)))]
pub(super) struct SettingsArguments {
    #[command(flatten)]
    pub(super) options: RunOptions,
}

impl SettingsArguments {
    /// Validates the options and converts them to simulator settings.
    pub(super) fn settings(&self) -> anyhow::Result<Settings> {
        let SettingsArguments { options } = self;
        let store = options.stores()?.remove(0);
        // This default applies even with a schedule.
        let faults = options.plan.nemesis.first().map_or(ALL_FAULTS, String::as_str);
        options.note_added_faults(faults);
        options.search(&store, faults)
    }

    /// Returns the job that simulates each seed with `settings`, which come from these options.
    pub(super) fn job(&self, settings: &Settings) -> anyhow::Result<Job> {
        let options = &self.options;
        let workload = options.plan.workload.first().map_or(ANY, String::as_str);
        let faults = match &settings.schedule {
            Some(_) => SCHEDULE,
            None => options.plan.nemesis.first().map_or(ALL_FAULTS, String::as_str),
        };
        let cell = Cell {
            store: options.stores()?[0].to_string(),
            bug: settings.bug.clone(),
            workload: workload.to_owned(),
            faults: faults.to_owned(),
        };
        let simulated = Simulated { settings: settings.clone(), records_coverage: true };
        let part = Part { cell, command: settings.command(0) };
        Ok(Job { part, work: JobKind::Sim(Box::new(simulated)) })
    }
}
