//! Executes the campaign of a Rust test, and writes its summary.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;
use std::{env, fs};

use rashomon_harness::campaign::{Cell, Ending, Signature};
use rashomon_harness::hunt::Reproduction;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::shell::quote;
use rashomon_harness::system::{Properties, System};
use rashomon_report::campaign as report;
use rashomon_report::hunt::reproduction_text;
use rashomon_report::terminal::{Detail, Look};
use rashomon_systems::embedded::TestSettings;
use tokio::sync::watch;

use crate::campaign_runner::{Campaign, CampaignResult, Environment, Failure, Observer, find_run};
use crate::cli::campaign::test_options::{TestCampaign, TestOptions};
use crate::cli::campaign::{output, pages, write_junit};
use crate::cli::for_display;
use crate::exit::Exit;

/// The environment variable that overrides a test's options.
const VARIABLE: &str = "RASHOMON_OPTIONS";

/// A test, without the type of its nodes.
pub(super) struct Invocation {
    pub(super) options: TestOptions,
    pub(super) is_simulated: bool,
    /// The command that runs the test.
    pub(super) command: String,
    pub(super) new_store: fn(TestSettings) -> Arc<dyn System>,
}

/// Builds the commands that repeat a test.
#[derive(Clone)]
struct Repeat {
    /// The options from the environment.
    overrides: TestOptions,
    test_command: String,
}

impl Repeat {
    /// Returns the command that runs the test with these further `options`.
    fn command(&self, options: &str) -> String {
        let mut merged = self.overrides.clone();
        let text = merged.add(options).map_or_else(|_| options.to_owned(), |()| merged.text());
        format!("{VARIABLE}={} {}", quote(text), self.test_command)
    }
}

/// A test shows no progress.
struct Silent;

impl Observer for Silent {
    fn live_run_checked(&self, _cell: &Cell, _results: &Results) {}

    fn save_failed(&self, message: &str) {
        eprintln!("warning: {message}");
    }
}

/// Runs the campaign of `test`. Returns its verdict and its summary.
pub(super) fn run(test: Invocation) -> Result<(Ending, String), Failure> {
    let mut options = test.options;
    let mut repeat = Repeat { overrides: TestOptions::default(), test_command: test.command };
    let overrides = env::var(VARIABLE).unwrap_or_default();
    options.add(&overrides).map_err(|error| format!("{VARIABLE}: {error}"))?;
    repeat.overrides.add(&overrides)?;
    let mut properties = Properties::default();
    properties.has_unstated_clocks = !options.has("clocks");
    let of_seed = repeat.clone();
    let store = (test.new_store)(TestSettings {
        command: Arc::new(move |plan: &Plan| of_seed.command(&format!("--seed {}", plan.seed))),
        properties,
        has_virtual_time: test.is_simulated,
    });
    let name = store.name();
    let mut campaign = options.campaign(store)?;
    campaign.settings.limits.until_violation = true;
    campaign.settings.limits.until_error = true;

    let parent = campaign.out.clone().unwrap_or_else(default_parent);
    let failed = |error| format!("cannot create a directory in {}: {error}", parent.display());
    let directory = RunDir::create(&parent, &name, SystemTime::now()).map_err(failed)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let (_never_stops, stop) = watch::channel(false);
    let environment = Environment { runtime: &runtime, stop, observer: &Silent };
    let result = Campaign::open(&campaign.settings, directory.path())?.run(environment);
    // A node that blocks must not keep the test from ending.
    runtime.shutdown_background();
    let detail = if options.has("verbose") { Detail::Verbose } else { Detail::Normal };
    Ok(summarise(campaign, result?, directory.path(), &repeat, detail))
}

/// Returns the directory for a test's files: beside the `deps` of Cargo's profile, or else `runs`.
fn default_parent() -> PathBuf {
    let program = env::current_exe().unwrap_or_default();
    let deps = program.parent().filter(|parent| parent.ends_with("deps"));
    deps.map_or("runs".into(), |deps| deps.with_file_name("rashomon-runs"))
}

/// Returns the verdict and the summary of `result`. Writes its page, or else deletes `directory`.
fn summarise(
    campaign: TestCampaign,
    result: CampaignResult,
    directory: &Path,
    repeat: &Repeat,
    detail: Detail,
) -> (Ending, String) {
    let CampaignResult { stored, triaged, repeated, reproduction, stage, saved } = result;
    let TestCampaign { settings, mut notes, out, junit, known } = campaign;
    notes.extend(saved.err().map(|error| format!("warning: {error}")));
    let verdict = triaged.summary.verdict;
    let mut view = report::view(&triaged, Some(&directory.display().to_string()));
    view.remove_dead_links(directory);
    if verdict != Ending::Valid || settings.limits.keep_valid || out.is_some() {
        output::save_entries(&mut view, directory, &known);
        view.page_path = pages::write_index(directory, &triaged, None, &stored, stage);
    } else {
        let _ = fs::remove_dir_all(directory);
    }
    notes.push(for_display(view.to_styled(&Look { detail, ..Look::default() })));
    if let Some(first) = triaged.summary.kinds.first().map(|kind| &kind.first)
        && let Some(run) = &first.run
    {
        notes.extend(repeated.get(run).map(|how| format!("Seed {} is {how}.\n", first.seed)));
        notes.extend(reproduction.and_then(|found| describe(found, directory, run, repeat)));
    }
    let written = write_junit(junit.as_deref(), &stored.runs(), verdict, &view.sentence);
    let verdict = if written == Exit::Valid { verdict } else { verdict.max(Ending::Unknown) };
    (verdict, notes.join("\n"))
}

/// Describes the short form of the violation in the subdirectory `run`.
fn describe(
    (signature, mut found): (Signature, Reproduction),
    directory: &Path,
    run: &str,
    repeat: &Repeat,
) -> Option<String> {
    let results = Results::read(&RunDir::open(directory.join(run))).ok()??;
    let short = found.minimised.timeline.apply_to(&results.plan).ok()?;
    let load = found
        .setup
        .as_ref()
        .map(|setup| format!("--rate {} --concurrency {}", setup.rate, setup.concurrency));
    found.command = repeat.command(&format!(
        "--seed {} --workload {} {} --time-limit {}s {}",
        short.seed,
        quote(short.workload),
        short.faults.arguments(),
        short.time_limit_s,
        load.unwrap_or_default(),
    ));
    let text = reproduction_text(&signature, &found, &|run| find_run(run, &[directory.to_owned()]));
    let extent = match found.is_provisional {
        true => ", but not fully; its command continues from here, and --release is faster",
        false => "",
    };
    Some(format!("Minimised{extent}:\n{text}"))
}
