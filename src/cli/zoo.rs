//! `rashomon zoo`: searches for every planted bug in the simulator, and checks that harmless
//! changes (controls) cause no false positives.

use std::num::NonZeroU16;
use std::time::Duration;

use clap::Args;
use rashomon_campaign::internal::runner::{Environment, Unobserved};
use rashomon_nemesis::internal::language::duration::parse_duration;
use rashomon_stores::internal::catalogue::Store;
use rashomon_stores::internal::mutant::Mutant;
use rashomon_stores::internal::unknown_name::UnknownName;
use serde::Serialize;

use super::campaign::interrupts::InterruptibleRuntime;
use super::{fail, print_error, print_json, print_summary};
use crate::exit::Exit;
use crate::zoo::{Outcome, Report, SearchLimits, hunt_until, table};

/// Self-test: check that the simulator finds every planted bug
///
/// Also checks for false positives by running the controls: harmless changes to a store, for which
/// no violation may be reported. Exits with 1 if a bug is missed or a control has a violation.
#[derive(Debug, Args)]
pub(super) struct ZooArguments {
    /// Comma-separated names of the planted bugs or harmless changes (controls) to run. See
    /// `rashomon list bugs`. Default: all
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    bug: Vec<String>,
    /// Number of threads. Default: one per CPU
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Maximum wall-clock time to search for each bug
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
    time_limit: Duration,
    /// Number of seeds to run for each harmless change (control)
    #[arg(long, default_value_t = 200, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    control_seeds: u64,
    /// Duration of each run's workload, in virtual time
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse_duration)]
    run_duration: Duration,
    /// Print the results as JSON on standard output
    #[arg(long)]
    json: bool,
}

pub(super) fn run(arguments: &ZooArguments) -> Exit {
    let selected = match select_bugs(&arguments.bug) {
        Ok(selected) => selected,
        Err(unknown) => {
            print_error(&unknown, Some("see `rashomon list bugs`"));
            return Exit::Usage;
        }
    };
    let limits = SearchLimits {
        jobs: arguments.jobs.and_then(NonZeroU16::new),
        time_limit: arguments.time_limit,
        control_seeds: arguments.control_seeds,
        run: arguments.run_duration,
        ..SearchLimits::default()
    };
    let runtime = match InterruptibleRuntime::start() {
        Ok(runtime) => runtime,
        Err(error) => return fail(Exit::Infrastructure, &error),
    };
    match search_for_all_bugs(&selected, limits, &runtime.environment(&Unobserved)) {
        Ok(reports) => {
            let exit = print_reports(&reports, arguments);
            runtime.signal_exit_code().map_or(exit, |signal| signal.worst(exit))
        }
        Err(error) => fail(Exit::Bug, &*error),
    }
}

/// Prints the command that catches each of the planted `bugs`, if their runs ended with an `exit` that
/// shows neither a violation nor an error.
pub(super) fn note_if_missed(bugs: &[String], exit: Exit) {
    if bugs.is_empty() || !matches!(exit, Exit::Valid | Exit::Unknown) {
        return;
    }
    for (store, bug) in select_bugs(bugs).unwrap_or_default() {
        let command = crate::zoo::settings(store, bug, SearchLimits::default().run).command(0);
        let (name, command) = (bug.name, command.replace("--seed 0", "--seeds 1..100000"));
        match bug.is_control() {
            true => status!("note: {name} is a harmless change, so there is no bug to catch"),
            false => status!(
                "note: the planted bug {name} was not caught; this catches it:\n  {command}"
            ),
        }
    }
}

/// Looks up the planted bugs called `names`. Returns all of them if `names` is empty.
fn select_bugs(names: &[String]) -> Result<Vec<(Store, &'static Mutant)>, UnknownName> {
    let all = || Store::ALL.iter().flat_map(|store| store.mutants().map(|entry| (*store, entry)));
    if names.is_empty() {
        return Ok(all().collect());
    }
    let unknown = |name: &str| UnknownName::new("bug", name, all().map(|(_, entry)| entry.name));
    let find =
        |name: &String| all().find(|(_, entry)| entry.name == name).ok_or_else(|| unknown(name));
    names.iter().map(find).collect()
}

fn search_for_all_bugs(
    selected: &[(Store, &'static Mutant)],
    limits: SearchLimits,
    environment: &Environment<'_>,
) -> anyhow::Result<Vec<Report>> {
    let mut reports = Vec::new();
    for (number, (store, mutant)) in selected.iter().enumerate() {
        let report = hunt_until(*store, mutant, limits, environment)?;
        // An interrupted search does not count as a missed bug.
        if *environment.stop.borrow() && report.fate != Outcome::Caught {
            break;
        }
        let Report { fate, seeds, wall_s, .. } = &report;
        let (at, of) = (number + 1, selected.len());
        let plural = if *seeds == 1 { "" } else { "s" };
        let fate = fate.as_str();
        status!("{at:3}/{of}  {}: {fate} after {seeds} seed{plural}, {wall_s:.2} s", mutant.name);
        reports.push(report);
    }
    Ok(reports)
}

fn print_reports(reports: &[Report], arguments: &ZooArguments) -> Exit {
    let good = reports.iter().all(|report| report.fate.is_good());
    let exit = if good { Exit::Valid } else { Exit::Violation };
    if arguments.json {
        let control_seeds = arguments.control_seeds;
        print_json(&ZooJsonOutput { schema: 1, good, control_seeds, reports });
    } else {
        print_summary(&table::render(reports, arguments.control_seeds), exit);
    }
    exit
}

/// The `--json` output.
#[derive(Serialize)]
struct ZooJsonOutput<'a> {
    schema: u32,
    /// Whether every planted bug was found, and no harmless change caused a false positive.
    good: bool,
    control_seeds: u64,
    reports: &'a [Report],
}
