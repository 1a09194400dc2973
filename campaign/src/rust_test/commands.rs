//! The commands that repeat a run of a Rust test.

use std::path::Path;

use rashomon_checker::internal::common::text::quote;
use rashomon_harness::plan::Plan;

use super::options::TestOptions;

/// The environment variable that overrides a test's options.
pub(super) const VARIABLE: &str = "RASHOMON_OPTIONS";

/// Builds the commands of one test.
#[derive(Clone)]
pub(super) struct Commands {
    /// The command that runs the test as it is written.
    test: String,
    /// The options that every command has.
    options: TestOptions,
}

impl Commands {
    /// `overrides` is the value of [`VARIABLE`]. Only a test that `is_simulated` would otherwise run a
    /// failure more than once.
    pub(super) fn new(test: String, overrides: &str, is_simulated: bool) -> anyhow::Result<Self> {
        let mut options = TestOptions::default();
        options.add(overrides)?;
        options.remove("minimise_time");
        if is_simulated {
            options.add("--once")?;
        }
        Ok(Commands { test, options })
    }

    /// Returns the command for `seed`, with the `schedule` in a file in place of the seed's own.
    pub(super) fn of_seed(&self, seed: u64, schedule: Option<&Path>) -> String {
        let schedule = schedule.map(|path| format!(" --schedule {}", quote(path.display())));
        self.with(&format!("--seed {seed}{}", schedule.unwrap_or_default()))
    }

    /// Returns the command for `plan`, which differs from that of its seed in its faults, length or load.
    pub(super) fn of_plan(&self, plan: &Plan) -> String {
        self.with(&format!(
            "--seed {} --workload {} --time-limit {}s --rate {} --concurrency {} {}",
            plan.seed,
            quote(plan.workload),
            plan.time_limit_s,
            plan.rate,
            plan.concurrency,
            plan.faults.arguments(),
        ))
    }

    fn with(&self, options: &str) -> String {
        let mut merged = self.options.clone();
        let text = merged.add(options).map_or_else(|_| options.to_owned(), |()| merged.text());
        format!("{VARIABLE}={} {}", quote(text), self.test)
    }
}
