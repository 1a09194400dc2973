//! Executes the campaign of a Rust test.

use std::env;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, anyhow};
use rashomon_harness::internal::embedded::in_process::TestSettings;
use rashomon_harness::internal::run::virtual_time::VirtualTime;
use rashomon_harness::internal::system::properties::Properties;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::System;
use rashomon_nemesis::internal::os::virtual_std;
use rashomon_search::triage::record::{Cell, Ending, Record};
use tokio::sync::watch;

use super::commands::{Commands, VARIABLE};
use super::options::TestOptions;
use super::summary::{print_past_capture, summarise};
use crate::output::OutputKind;
use crate::runner::campaign::Campaign;
use crate::runner::{Environment, Observer};

/// A test, without the type of its nodes.
pub(super) struct Invocation {
    pub(super) options: TestOptions,
    pub(super) is_simulated: bool,
    /// The command that runs the test.
    pub(super) command: String,
    pub(super) new_store: fn(TestSettings) -> Arc<dyn VirtualTime>,
}

/// Prints a violation before it is minimised, because a CI job may kill the test meanwhile. It shows no other
/// progress.
struct EarlyVerdict;

impl Observer for EarlyVerdict {
    fn minimising_schedule(&self, Record { cell, seed, why, .. }: &Record) {
        let (store, why) = (&cell.store, why.lines().next().unwrap_or_default());
        print_past_capture(format!("{store}: minimising the VIOLATION of seed {seed}: {why}\n"));
    }

    fn live_run_checked(&self, _cell: &Cell, _results: &Results) {}

    fn save_failed(&self, message: &str) {
        eprintln!("warning: {message}");
    }
}

/// Runs the campaign of `test`. Returns its verdict and its summary.
pub(super) fn run(test: Invocation) -> anyhow::Result<(Ending, String)> {
    let mut options = test.options;
    let overrides = env::var(VARIABLE).unwrap_or_default();
    options.add(&overrides).context(VARIABLE)?;
    let commands = Commands::new(test.command, &overrides, test.is_simulated)?;
    let arguments = options.arguments()?;
    arguments.junit.iter().try_for_each(|path| OutputKind::Junit.remove_earlier(path))?;
    if test.is_simulated && !arguments.without_virtual_std && !virtual_std::is_installed() {
        return Err(real_clocks_error());
    }
    let has_unstated_clocks = arguments.plan.clocks.is_none();
    let properties = Properties { has_unstated_clocks, ..Properties::default() };
    let of_store = commands.clone();
    let store = (test.new_store)(TestSettings {
        command: Some(Arc::new(move |plan, schedule| of_store.of_seed(plan.seed, schedule))),
        properties,
        has_virtual_time: test.is_simulated,
        prints_logs: arguments.once,
    });
    let (mut settings, notes) = arguments.settings(&(store.clone() as Arc<dyn System>))?;
    settings.virtual_time = test.is_simulated.then(|| store.clone());
    settings.short_command = Some(Box::new(move |plan| commands.of_plan(plan)));

    let parent = arguments.out.clone().unwrap_or_else(default_parent);
    let failed = |error| anyhow!("cannot create a directory in {}: {error}", parent.display());
    let directory =
        RunDir::create(&parent, &RunDir::name_of_store(&store.name()), SystemTime::now())
            .map_err(failed)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let (_never_stops, stop) = watch::channel(false);
    let environment =
        Environment { runtime: &runtime, stop, observer: &EarlyVerdict, simulate_plan: None };
    let result = Campaign::open(&settings, directory.path())?.run(environment);
    // A node that blocks must not keep the test from ending.
    runtime.shutdown_background();
    Ok(summarise(&arguments, &settings, notes, result?, directory.path()))
}

/// Explains why a simulated test does not run with the real standard clocks.
fn real_clocks_error() -> anyhow::Error {
    let is_supported = cfg!(all(
        target_os = "linux",
        target_env = "gnu",
        any(target_arch = "x86_64", target_arch = "aarch64")
    ));
    let remedy = match is_supported {
        true => "write `rashomon::virtual_std!();` once in this test binary, outside any function",
        false => {
            "`rashomon::virtual_std!()` has no effect on this system, so test on Linux with glibc"
        }
    };
    anyhow!(
        "`std::time` would hardly move in this simulated test, so no lease would expire: {remedy}. If \
         the store uses only `tokio::time`, you can instead add `.options(\"--without-virtual-std\")`"
    )
}

/// Returns the directory for a test's files: beside the `deps` of Cargo's profile, or else `runs`.
fn default_parent() -> PathBuf {
    let program = env::current_exe().unwrap_or_default();
    let deps = program.parent().filter(|parent| parent.ends_with("deps"));
    deps.map_or("runs".into(), |deps| deps.with_file_name("rashomon-runs"))
}
