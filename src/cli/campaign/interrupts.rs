//! Connects Ctrl-C and SIGTERM to the executor of a campaign, a hunt or a comparison.

use std::io;

use rashomon_campaign::internal::runner::{Environment, Observer};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use crate::cli::shared::signals::Signals;
use crate::exit::Exit;
use crate::simulated_runs::simulate_plan;

/// A runtime whose runs stop at the first signal.
pub(in crate::cli) struct InterruptibleRuntime {
    runtime: Runtime,
    signals: Signals,
    stop: watch::Receiver<bool>,
}

impl InterruptibleRuntime {
    /// Creates the runtime, and starts listening for signals.
    pub(in crate::cli) fn start() -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        let (signals, stop) = runtime.block_on(async { Signals::listen() });
        Ok(InterruptibleRuntime { runtime, signals, stop })
    }

    /// Returns the environment of an executor that reports to `observer`.
    pub(in crate::cli) fn environment<'a>(&'a self, observer: &'a dyn Observer) -> Environment<'a> {
        Environment {
            runtime: &self.runtime,
            stop: self.stop.clone(),
            observer,
            simulate_plan: Some(simulate_plan),
        }
    }

    pub(in crate::cli) fn signals(&self) -> Signals {
        self.signals.clone()
    }

    /// Returns the exit code of the signal that stopped the runs, if any.
    pub(in crate::cli) fn signal_exit_code(&self) -> Option<Exit> {
        self.signals.exit()
    }
}
