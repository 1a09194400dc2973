//! The options from which `sim` and `shrink` generate each seed's scenario.

use clap::Args;
use rashomon_campaign::internal::runner::Failure;
use rashomon_simulator::Settings;

use crate::cli::run_options::RunOptions;

#[derive(Clone, Debug, Args)]
#[command(mut_arg("sim", |flag| flag.default_value("true").hide(true)))]
pub(super) struct SettingsArguments {
    #[command(flatten)]
    pub(super) options: RunOptions,
}

impl SettingsArguments {
    /// Validates the options and converts them to simulator settings.
    pub(super) fn settings(&self) -> Result<Settings, Failure> {
        let SettingsArguments { options } = self;
        let store = options.stores()?.remove(0);
        // This default applies even with a schedule.
        let faults = options.plan.nemesis.first().map_or("all", String::as_str);
        options.note_added_faults(faults);
        options.search(&store, faults)
    }
}
