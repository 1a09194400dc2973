//! `rashomon hunt`: a campaign that chooses its own runs, and minimises what it finds.

mod hunter;
mod load;
mod replay;
pub(super) mod shrink;
mod text;

use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use clap::Args;
use rashomon_harness::campaign::{self, Loaded, Log, LogError, Record, Shard, runs_of};
use rashomon_harness::hunt::{self, Hunt, Space};
use rashomon_harness::shell::quote;
use rashomon_harness::system::System;

use super::campaign::cells::{Job, Work};
use super::campaign::crew::{Bounds, Crew};
use super::campaign::{Failure, directory, exit_of, write_junit};
use super::live::RecoveryTimeout;
use super::system::{self, Chosen};
use super::test::StoreOptions;
use super::{complain, duration, print_json, print_text, printable, tell_text};
use crate::exit::Exit;
pub(super) use hunter::Hunter;

/// Search a store for bugs without hints, and print a short schedule that reproduces each
#[derive(Clone, Debug, Args)]
#[command(disable_version_flag = true)]
pub(super) struct HuntArguments {
    #[command(flatten)]
    store: StoreOptions,
    /// A bug to plant in a built-in store, such as stale-read; see `rashomon list bugs`
    #[arg(long, value_name = "NAME", help_heading = "Store")]
    bug: Option<String>,
    /// Use only this cluster size; if not given, 1, 3 and 5 where the store allows them
    #[arg(long, value_name = "N", value_parser = system::count, help_heading = "Store")]
    nodes: Option<u16>,
    /// Start no run after this time
    #[arg(long, default_value = "10m", value_parser = duration::parse, help_heading = "How far")]
    time_budget: Duration,
    /// Seed of the hunt's choices
    #[arg(long, default_value_t = 1, help_heading = "How far")]
    seed: u32,
    /// Stop when the first finding has been minimised
    #[arg(long, help_heading = "How far")]
    until_violation: bool,
    /// Number of runs at the same time; if not given, one per processor, more while the machine is idle, and at most 8
    #[arg(long, help_heading = "How far")]
    jobs: Option<NonZeroU16>,
    /// Make only a part of the runs, such as 3/64, for `rashomon merge` (docs/campaigns.md)
    #[arg(long, value_name = "I/N", value_parser = super::shard, help_heading = "How far")]
    shard: Option<Shard>,
    #[command(flatten)]
    recovery: RecoveryTimeout,
    /// Directory of the hunt; the same command resumes it. A new one below runs/ if not given
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    out: Option<PathBuf>,
    /// Print the summary as JSON on standard output
    #[arg(long, help_heading = "Output")]
    json: bool,
    /// Write every run to this file as JUnit XML
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    junit: Option<PathBuf>,
}

/// The most runs at the same time, unless `--jobs` asks for more.
const JOBS_MAX: usize = 8;

pub(super) fn run(arguments: &HuntArguments) -> Exit {
    let (stores, space) = match stores(arguments) {
        Ok(resolved) => resolved,
        Err(error) => {
            complain(&*error, None);
            return Exit::Usage;
        }
    };
    if let Err(error) = stores[0].0.program() {
        complain(&error, None);
        return Exit::Infrastructure;
    }
    // In a sandbox the command starts again, so nothing is printed before.
    stores[0].enter_sandbox(false).unwrap_or_else(|| {
        carry_out(arguments, stores, space).unwrap_or_else(|error| exit_of(&error))
    })
}

/// Returns the store followed by its stress variants, and the choices that they offer.
fn stores(arguments: &HuntArguments) -> Result<(Vec<Chosen>, Space), Failure> {
    let store = arguments.store.chosen()?;
    store.check_bug(arguments.bug.as_deref())?;
    let mut stores = vec![store.clone()];
    for name in store.0.stress_variants() {
        let variant: Chosen = name.parse()?;
        if variant.check_bug(arguments.bug.as_deref()).is_ok() {
            stores.push(variant);
        }
    }
    let systems: Vec<&dyn System> = stores.iter().map(|store| &*store.0).collect();
    let space = Space::of_size(&systems, arguments.nodes)?;
    Ok((stores, space))
}

fn carry_out(
    arguments: &HuntArguments,
    stores: Vec<Chosen>,
    space: Space,
) -> Result<Exit, Failure> {
    let directory = directory(arguments.out.as_deref(), Path::new("runs"), "hunt")?;
    let shard = arguments.shard.unwrap_or(Shard::WHOLE);
    let mut plan =
        hunt::plan(&stores[0].to_string(), arguments.bug.as_deref(), arguments.seed, shard);
    if let Some(nodes) = arguments.nodes {
        plan.parts[0].command += &format!(" --nodes {nodes}");
    }
    // A campaign may gain stores and seeds, but the summary of a hunt would then lose the earlier findings.
    if let Ok(earlier) = Loaded::read(&directory)
        && earlier.plan.parts != plan.parts
    {
        let command = earlier.plan.parts.first().map_or("", |part| &part.command);
        let error = Failure::from(format!("{} belongs to `{command}`", directory.display()));
        complain(&*error, Some("give that command, or another directory with --out"));
        return Ok(Exit::Usage);
    }
    let (log, known) = Log::open(&directory, &plan, shard)?;
    let places = [directory.clone()];
    let processors = thread::available_parallelism().map_or(1, usize::from);
    let asked = arguments.jobs.map(|jobs| usize::from(jobs.get()));
    let steady = asked.unwrap_or(processors.min(JOBS_MAX));
    // Runs that wait for elections leave room for others.
    let jobs = asked.unwrap_or((3 * processors).min(JOBS_MAX));
    let bounds = Bounds {
        until_violation: arguments.until_violation,
        ..Bounds::of_hunt(jobs, arguments.time_budget, arguments.recovery.timeout)
    };
    talk!(
        "hunting {} for {}, in {}",
        plan.parts[0].cell.system(),
        text::time(arguments.time_budget),
        directory.display()
    );
    let hunter =
        Hunter::new(stores, space, read(&plan, &places)?, arguments.time_budget, bounds, steady);
    let jobs = [Job { part: plan.parts[0].clone(), work: Work::Hunt(Box::new(hunter)) }];
    let crew = Crew::new(&directory, &jobs, bounds)?;
    let (records, written) = crew.work(&plan, shard, log, known);
    let signal = crew.signal();
    let summary = campaign::Summary::of(&plan, shard, &records);
    let saved = written.and_then(|()| match signal {
        None => summary.complete(&directory, shard),
        Some(_) => Ok(()),
    });
    let [Job { work: Work::Hunt(hunter), .. }] = &jobs else { unreachable!("it is a hunt") };
    let output = (arguments.json, arguments.junit.as_deref());
    let mut exit = report(&hunter.state(), &summary, &runs_of(&plan, &records), &places, output);
    if let Err(error) = &saved {
        complain(error, None);
        exit = exit.worst(Exit::Infrastructure);
    }
    talk!("to hunt further, give the same command with --out {}", quote(directory.display()));
    Ok(signal.map_or(exit, |signal| signal.worst(exit)))
}

/// Rebuilds the state of the hunt `plan` from the logs in `places`.
pub(super) fn read(plan: &campaign::Plan, places: &[PathBuf]) -> Result<Hunt, LogError> {
    let mut hunt = Hunt::default();
    for place in places {
        let entries: Vec<hunt::Entry> = Loaded::lines_of(place, &plan.parts[0].cell, "hunt")?;
        entries.into_iter().for_each(|entry| hunt.add(entry));
    }
    Ok(hunt)
}

/// Prints the summary of a hunt whose directories are `places`, and returns the exit code.
pub(super) fn report(
    hunt: &Hunt,
    campaign: &campaign::Summary,
    runs: &[&Record],
    places: &[PathBuf],
    (json, junit): (bool, Option<&Path>),
) -> Exit {
    let summary = hunt.summary(campaign);
    let text = text::summary(&summary, places);
    if json {
        tell_text(&printable(&text));
        print_json(&summary);
    } else {
        print_text(&text);
    }
    Exit::from(summary.verdict).worst(write_junit(junit, runs))
}
