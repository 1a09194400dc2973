//! Compares Rashomon's checker with other linearizability checkers, on the same histories in the
//! same run.
//!
//! Prints tables of times and ratios. With `--plot`, also draws the times by history size.

mod compare;
mod end_to_end;
mod measure;
mod peers;
mod plot;
#[path = "../../../../checker/benches/workload/simulation.rs"]
mod simulation;
mod table;
mod workload;

use std::error::Error;
use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::Duration;

use clap::{Parser, Subcommand};

use compare::{Row, TOOLS, compare, name};
use peers::Peer;
use plot::{Curve, Plot};
use table::Report;
use workload::Workload;

/// Compare Rashomon's checker with other linearizability checkers
#[derive(Debug, Parser)]
struct Arguments {
    /// Time limit for each check, in seconds
    #[arg(long, default_value_t = 5.0, value_name = "SECONDS")]
    limit: f64,
    /// Maximum number of operations in a history
    #[arg(long, default_value_t = 10_000_000, value_name = "OPERATIONS")]
    most: usize,
    /// Path to the `rashomon` binary, to measure `rashomon check` end to end
    #[arg(long, value_name = "FILE")]
    cli: Option<PathBuf>,
    /// Directory with a checkout named `porcupine`, whose etcd histories are measured
    #[arg(long, value_name = "DIR")]
    histories: Option<PathBuf>,
    /// SVG file for a plot of the times by history size (docs/growth.svg)
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
    #[command(subcommand)]
    measurement: Option<Measurement>,
}

/// Internal subcommands, which run one measurement in a child process.
#[derive(Debug, Subcommand)]
enum Measurement {
    /// Check one file
    Measure {
        /// Index of the workload
        workload: usize,
        /// History file
        file: PathBuf,
        /// Checker to measure (default: Rashomon)
        #[arg(long)]
        peer: Option<Peer>,
    },
    /// Check a directory of recorded histories
    Recorded {
        /// Directory with a checkout named `porcupine`
        directory: PathBuf,
    },
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}

fn run(arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    let limit = Duration::try_from_secs_f64(arguments.limit)?;
    let output = match &arguments.measurement {
        Some(Measurement::Measure { workload, file, peer }) => {
            let workload = *Workload::ALL.get(*workload).ok_or("workload index out of range")?;
            serde_json::to_string(&measure::measure(*peer, workload, file, limit)?)?
        }
        Some(Measurement::Recorded { directory }) => {
            serde_json::to_string(&end_to_end::recorded(directory)?)?
        }
        None => {
            let report = run_all_measurements(arguments, limit)?;
            if let Some(plot) = &arguments.plot {
                fs::write(plot, growth_svg(&report.compared))?;
            }
            report.markdown()
        }
    };
    // `println!` would panic if the reader has closed the pipe.
    Ok(writeln!(std::io::stdout(), "{output}")?)
}

fn run_all_measurements(arguments: &Arguments, limit: Duration) -> Result<Report, Box<dyn Error>> {
    Workload::ALL.into_iter().try_for_each(measure::verify_checkers)?;
    let directory = tempfile::tempdir()?;
    let directory = directory.path();
    let runs = match &arguments.cli {
        Some(cli) => end_to_end::runs(cli, directory)?,
        None => Vec::new(),
    };
    let recorded = match &arguments.histories {
        Some(histories) => {
            let mut command = Command::new(std::env::current_exe()?);
            command.arg("recorded").arg(histories).env("RAYON_NUM_THREADS", "1");
            Some(serde_json::from_slice(&command.output()?.stdout)?)
        }
        None => None,
    };
    let mut compared = Vec::new();
    for workload in Workload::ALL {
        compared.push((workload, compare(workload, arguments.most, limit, directory)?));
    }
    Ok(Report { compared, runs, recorded })
}

/// Renders the growth curves as SVG: all checkers on three workloads, and Rashomon on all
/// workloads.
fn growth_svg(compared: &[(Workload, Vec<Row>)]) -> String {
    let points = |rows: &[Row], tool: usize, per_operation: bool| -> Vec<(f64, f64)> {
        let point = |row: &Row| {
            let operations = row.operations as f64;
            let seconds = row.results[tool].cost()?.checking;
            Some((operations, if per_operation { seconds / operations * 1e9 } else { seconds }))
        };
        rows.iter().filter_map(point).collect()
    };
    let comparison = |(workload, rows): &(Workload, Vec<Row>)| Plot {
        title: workload.title(),
        x: "operations",
        y: "CPU time",
        per_second: 1.0,
        curves: (0..TOOLS.len())
            .map(|tool| Curve {
                name: name(TOOLS[tool]).to_owned(),
                points: points(rows, tool, false),
            })
            .collect(),
    };
    let rashomon_curve = |(workload, rows): &(Workload, Vec<Row>)| Curve {
        name: workload.title(),
        points: points(rows, 0, true),
    };
    // Queue and stack get no plot: the other checkers time out after a few dozen operations.
    let mut plots: Vec<Plot> = compared.iter().take(3).map(comparison).collect();
    plots.push(Plot {
        title: "rashomon".to_owned(),
        x: "operations",
        y: "CPU time per operation",
        per_second: 1e9,
        curves: compared.iter().map(rashomon_curve).collect(),
    });
    plot::svg(&plots)
}
