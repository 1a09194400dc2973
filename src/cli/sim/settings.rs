//! The options from which `sim` and `shrink` generate each seed's scenario.

use std::path::PathBuf;

use clap::Args;
use rashomon_campaign::internal::runner::Failure;
use rashomon_simulator::Settings;
use rashomon_stores::internal::raft::read::ReadMode;

use crate::cli::run_options::RunOptions;

#[derive(Clone, Debug, Args)]
#[command(mut_arg("sim", |flag| flag.default_value("true").hide(true)))]
pub(super) struct SettingsArguments {
    #[command(flatten)]
    pub(super) options: RunOptions,
    /// Deprecated: ignored, and implies --nemesis swarm
    #[arg(long, hide = true)]
    luck: Option<String>,
    /// Deprecated: ignored, and implies --nemesis swarm
    #[arg(long, hide = true)]
    corpus: Option<PathBuf>,
}

impl SettingsArguments {
    /// Validates the options and converts them to simulator settings.
    pub(super) fn settings(&self) -> Result<Settings, Failure> {
        let SettingsArguments { options, luck, corpus } = self;
        let store = options.stores()?.remove(0);
        if options.reads == Some(ReadMode::Local) && options.plan.expect.is_empty() {
            print_stderr!(
                "note: {store} allows stale reads, so it is not checked for linearizability; \
                 to see stale reads reported as a violation, use --bug stale-read instead of --reads local"
            );
        }
        // This default applies even with a schedule, because released commands keep their histories.
        let faults = options.plan.nemesis.first().map_or("all", String::as_str);
        options.search(&store, options.search_faults(faults, luck.is_some() || corpus.is_some()))
    }
}
