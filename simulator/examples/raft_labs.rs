//! Runs the lab tests of MIT's distributed systems course against this project's Raft, in virtual
//! time:
//! `cargo run --release -p rashomon-simulator --features labs --example raft_labs -- --help`.

use std::ops::RangeInclusive;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Parser;
use rashomon_simulator::internal::labs::many_seeds::Survey;
use rashomon_simulator::internal::labs::{TESTS, Test};
use rashomon_stores::internal::raft::mutants::Bug;

/// Run the lab tests of MIT 6.824 against Raft in the simulator
#[derive(Debug, Parser)]
struct Arguments {
    /// Seeds to run each test with: a single number, or an inclusive range such as 1..1000
    #[arg(long, value_parser = parse_seeds, default_value = "1")]
    seeds: RangeInclusive<u64>,
    /// Run only tests whose name contains this text, such as 2b
    #[arg(long, value_name = "NAME", default_value = "")]
    test: String,
    /// Bug to plant in Raft, such as stale-read
    #[arg(long, value_name = "NAME")]
    bug: Option<Bug>,
}

fn parse_seeds(text: &str) -> Result<RangeInclusive<u64>, String> {
    let number = |text: &str| text.parse::<u64>().map_err(|error| format!("{text:?}: {error}"));
    match text.split_once("..") {
        None => number(text).map(|seed| seed..=seed),
        Some((from, to)) => Ok(number(from)?..=number(to)?),
    }
    .and_then(|seeds| {
        if seeds.is_empty() { Err("the range of seeds is empty".into()) } else { Ok(seeds) }
    })
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let selected: Vec<&Test> =
        TESTS.iter().filter(|test| test.name.contains(&arguments.test)).collect();
    if selected.is_empty() {
        eprintln!("no test has {:?} in its name", arguments.test);
        return ExitCode::from(2);
    }
    let start = Instant::now();
    let passed = if arguments.seeds.start() == arguments.seeds.end() {
        run_one_seed(&selected, *arguments.seeds.start(), arguments.bug)
    } else {
        run_many_seeds(&selected, &arguments.seeds, arguments.bug)
    };
    println!("\n{} of {} tests passed, in {:.2?}", passed, selected.len(), start.elapsed());
    if passed == selected.len() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Prints the table that the original tests print, plus each test's wall-clock time. Returns the
/// number of tests that passed.
fn run_one_seed(tests: &[&Test], seed: u64, bug: Option<Bug>) -> usize {
    println!(
        "{:44} {:>9} {:>7} {:>8} {:>8} {:>9} {:>8}",
        "test", "virtual s", "servers", "RPCs", "commands", "bytes", "wall ms"
    );
    let mut passed = 0;
    for test in tests {
        let start = Instant::now();
        let result = test.run(seed, bug);
        let wall = milliseconds(start.elapsed());
        let (name, servers) = (test.name, test.servers);
        match result {
            Ok(outcome) => {
                passed += 1;
                println!(
                    "{name:44} {:9.3} {servers:7} {:8} {:8} {:9} {wall:8.1}",
                    outcome.virtual_time.as_secs_f64(),
                    outcome.calls,
                    outcome.commands,
                    outcome.bytes,
                );
            }
            Err(failure) => println!("{name:44} FAILED {failure}"),
        }
    }
    passed
}

/// Prints each test's worst counts and failing seeds. Returns the number of tests that passed with
/// every seed.
fn run_many_seeds(tests: &[&Test], seeds: &RangeInclusive<u64>, bug: Option<Bug>) -> usize {
    println!(
        "{:44} {:>6} {:>6} {:>9} {:>9} {:>8} {:>8}  worst counts",
        "test", "seeds", "failed", "mean s", "longest s", "RPCs max", "wall s"
    );
    let mut passed = 0;
    for test in tests {
        let start = Instant::now();
        let survey = test.survey(seeds.clone(), bug);
        passed += usize::from(survey.failures.is_empty());
        print_survey(test, &survey, start.elapsed());
    }
    passed
}

fn print_survey(test: &Test, survey: &Survey, wall: Duration) {
    const MAX_FAILURES_SHOWN: usize = 3;
    let failed = survey.failures.len();
    let worst: Vec<String> = survey
        .worst
        .iter()
        .map(|bound| format!("{} {} of {}", bound.what, bound.count, bound.bound))
        .collect();
    println!(
        "{:44} {:6} {failed:6} {:9.3} {:9.3} {:8} {:8.2}  {}",
        test.name,
        survey.seeds,
        survey.seconds / (survey.seeds - failed as u64).max(1) as f64,
        survey.seconds_max,
        survey.calls_max,
        wall.as_secs_f64(),
        worst.join(", ")
    );
    for (seed, failure) in survey.failures.iter().take(MAX_FAILURES_SHOWN) {
        println!("    seed {seed}: {failure}");
    }
    if failed > MAX_FAILURES_SHOWN {
        println!("    and {} more seeds", failed - MAX_FAILURES_SHOWN);
    }
}

fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}
