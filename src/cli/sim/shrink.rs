//! `rashomon shrink`: from a simulated run with a violation to the smallest that shows the same.

use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::progress::Progress;
use super::settings::SettingsArguments;
use super::summary::SCHEMA;
use super::{processors, read_scenario, seeds};
use crate::cli::signals::Signals;
use crate::cli::test::seed;
use crate::cli::{complain, duration, hunt, print_results, print_text};
use crate::exit::Exit;
use crate::output::{Output, SHRUNK};
use rashomon_harness::results::Results;
use rashomon_harness::shell::quote;
use rashomon_report::terminal;
use rashomon_simulator::explore::{Manner, explore};
use rashomon_simulator::scenario::ScenarioFile;
use rashomon_simulator::shrink::{Shrunk, Size, shrink_until};
use rashomon_simulator::{Scenario, Settings, Stores};

/// Find the smallest scenario that still shows a simulated violation, or a short schedule for a live one
#[derive(Debug, Args)]
pub(in crate::cli) struct ShrinkArguments {
    /// The directory of a live run, such as runs/latest; it is minimised by running it again
    #[arg(value_name = "RUN", conflicts_with_all = ["SettingsArguments", "seeds", "seed", "scenario", "tries", "out"])]
    run: Option<PathBuf>,
    /// Start no live run after this time; 5m if not given
    #[arg(long, requires = "run", value_parser = duration::parse)]
    time_budget: Option<Duration>,
    #[command(flatten)]
    settings: SettingsArguments,
    /// Seeds to search for a violation, such as 1..1000, both included
    #[arg(long, value_parser = seeds, default_value = "1..1000")]
    seeds: RangeInclusive<u64>,
    /// The seed to shrink
    #[arg(long, value_parser = seed, conflicts_with = "seeds")]
    seed: Option<u64>,
    /// Shrink the scenario in this file
    #[arg(long, value_name = "FILE", conflicts_with_all = ["SettingsArguments", "seeds", "seed"])]
    scenario: Option<PathBuf>,
    /// The most scenarios to try
    #[arg(long, default_value_t = 5_000)]
    tries: usize,
    /// File for the smallest scenario; if not given, STORE-BUG-SEED.toml
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    out: Option<PathBuf>,
    /// Print the results as JSON on standard output
    #[arg(long, help_heading = "Output")]
    json: bool,
}

impl ShrinkArguments {
    /// Returns the reason why the smallest scenario must not be written to `file`, if there is one.
    fn refusal(&self, file: &Path) -> Option<String> {
        let input = self.scenario.as_ref().and_then(|input| input.canonicalize().ok());
        if input.is_some() && input == file.canonicalize().ok() {
            return Some(format!(
                "{} is the scenario to shrink; name another file",
                file.display()
            ));
        }
        Output::Scenario.refusal(file)
    }
}

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

/// Runs the command.
pub(in crate::cli) fn run(arguments: &ShrinkArguments) -> Exit {
    if let Some(run) = &arguments.run {
        let budget = arguments.time_budget.unwrap_or(Duration::from_secs(300));
        return hunt::shrink::run(run, budget, arguments.json);
    }
    let fails = |exit: Exit| {
        move |error: Box<dyn std::error::Error>| {
            complain(&*error, None);
            exit
        }
    };
    if let Some(refusal) = arguments.out.as_deref().and_then(|out| arguments.refusal(out)) {
        return fails(Exit::Usage)(refusal.into());
    }
    let stop = Arc::new(AtomicBool::new(false));
    let signals = match Signals::listen_beside(stop.clone()) {
        Ok(signals) => signals,
        Err(error) => return fails(Exit::Infrastructure)(error.into()),
    };
    let scenario = match scenario(arguments, &stop) {
        Ok(Some(scenario)) => scenario,
        Ok(None) => return signals.exit().unwrap_or_else(nothing_to_shrink),
        Err(error) => return fails(Exit::Usage)(error),
    };
    let seed = scenario.seed;
    match shrink_until(&Stores, scenario, arguments.tries.max(1), &stop) {
        Ok(Some(shrunk)) => {
            let name = || file_name(arguments, &shrunk.run.scenario, seed);
            let file = arguments.out.clone().unwrap_or_else(name);
            let shown = show(shrunk, &file, arguments.json, signals.received());
            shown.unwrap_or_else(fails(Exit::Infrastructure))
        }
        Ok(None) => nothing_to_shrink(),
        Err(error) => fails(Exit::Bug)(error.into()),
    }
}

fn nothing_to_shrink() -> Exit {
    tell!("no violation: there is nothing to shrink");
    Exit::Valid
}

/// What is to be shrunk, if any seed has a violation.
fn scenario(arguments: &ShrinkArguments, stop: &AtomicBool) -> Fallible<Option<Scenario>> {
    if let Some(file) = &arguments.scenario {
        return read_scenario(file).map(|file| Some(file.scenario));
    }
    let settings = arguments.settings.settings()?;
    match arguments.seed {
        Some(seed) => Ok(Some(Scenario::generate(seed, &settings))),
        None => find(&settings, arguments.seeds.clone(), stop),
    }
}

fn find(
    settings: &Settings,
    seeds: RangeInclusive<u64>,
    stop: &AtomicBool,
) -> Fallible<Option<Scenario>> {
    let done = Arc::new(AtomicU64::new(0));
    let manner = Manner { jobs: processors(), keep_going: false, stop, done: &done };
    let progress = Progress::begin(&seeds, done.clone());
    let explored = explore(settings, seeds, manner);
    progress.end();
    Ok(explored?.first.map(|first| first.scenario))
}

/// Returns the default name of the output, with a number if that name may not be used.
fn file_name(arguments: &ShrinkArguments, scenario: &Scenario, seed: u64) -> PathBuf {
    let bug = scenario.bug.as_ref().map_or(String::new(), |bug| format!("-{bug}"));
    let stem = format!("{}{bug}-{seed}", scenario.store);
    let (mut file, mut number) = (PathBuf::from(format!("{stem}.toml")), 1);
    while arguments.refusal(&file).is_some() {
        number += 1;
        file = format!("{stem}-{number}.toml").into();
    }
    file
}

/// What came out, for programs.
#[derive(Serialize)]
struct Summary<'a> {
    schema: u32,
    from: Size,
    to: Size,
    tries: usize,
    is_minimal: bool,
    scenario: &'a Path,
    replay: &'a str,
    results: &'a Results,
}

fn show(mut shrunk: Shrunk, file: &Path, json: bool, signal: Option<&str>) -> Fallible<Exit> {
    let text = format!(
        "{SHRUNK}# {}\n{}",
        shrunk.run.judged.results.why.replace('\n', " "),
        ScenarioFile::text(&shrunk.run.scenario)
    );
    let written = fs::write(file, text);
    written.map_err(|error| format!("cannot write {}: {error}", file.display()))?;
    let replay = format!("rashomon sim --scenario {}", quote(file.display()));
    shrunk.run.judged.results.reproduce.clone_from(&replay);
    let (from, to) = (shrunk.from, Size::of(&shrunk.run.scenario));
    let results = &shrunk.run.judged.results;
    if json {
        let Shrunk { tries, is_minimal, .. } = shrunk;
        let (schema, scenario, replay) = (SCHEMA, file, &*replay);
        print_results(&Summary { schema, from, to, tries, is_minimal, scenario, replay, results });
        return Ok(Exit::Violation);
    }
    let mut out = String::new();
    out += &terminal::shown(results);
    out += "\n";
    out += "            faults  nodes  clients  operations  seconds\n";
    for (name, size) in [("from", from), ("to", to)] {
        out += &format!(
            "{name:11} {:6}  {:5}  {:7}  {:10}  {:7.2}\n",
            size.faults,
            size.nodes,
            size.clients,
            size.operations,
            size.time_limit_ms as f64 / 1e3,
        );
    }
    let minimal = match signal {
        _ if shrunk.is_minimal => "nothing more can go".to_owned(),
        Some(signal) => format!("stopped by {signal}"),
        None => "--tries was reached".to_owned(),
    };
    out += &format!("tried       {} scenarios; {minimal}\n\n", shrunk.tries);
    out += &format!("VIOLATION   {} ({})\n", results.why, results.model);
    if let Some(cause) = &results.cause {
        for (name, told) in [("why", cause.told()), ("look for", cause.hints())] {
            if !told.is_empty() {
                out += &format!("{name:12}{told}\n");
            }
        }
    }
    out += &format!("scenario    {}\nreplay      {replay}\n", file.display());
    print_text(&out);
    Ok(Exit::Violation)
}
