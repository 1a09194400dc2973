//! The `--log-*` options of `rashomon maelstrom test`.

use clap::Args;
use rashomon_systems::internal::maelstrom::nodes::console::Console;

use crate::cli::shared::system::SelectedStore;
use crate::cli::write_stderr;

#[derive(Debug, Args)]
pub(super) struct LogArguments {
    /// Print each message when it is sent. If printing falls more than 8 MiB behind, lines are
    /// dropped and counted
    #[arg(long, help_heading = "Output")]
    log_net_send: bool,
    /// Print each message when it is delivered. If printing falls more than 8 MiB behind, lines are
    /// dropped and counted
    #[arg(long, help_heading = "Output")]
    log_net_recv: bool,
    /// Print the nodes' standard error. It is always saved in the run directory
    #[arg(long, help_heading = "Output")]
    log_stderr: bool,
}

impl LogArguments {
    /// Returns `store` with the requested logging enabled. Logging is not part of the plan, because
    /// it does not affect the run.
    pub(super) fn enable_logging(&self, store: SelectedStore) -> anyhow::Result<SelectedStore> {
        if !(self.log_net_send || self.log_net_recv || self.log_stderr) {
            return Ok(store);
        }
        let mut console = Console::new(|lines| write_stderr(lines));
        console.sent = self.log_net_send;
        console.received = self.log_net_recv;
        console.stderr = self.log_stderr;
        let system = console.system(&store.0.name()).map_err(anyhow::Error::msg)?;
        Ok(SelectedStore(system, store.1))
    }
}
