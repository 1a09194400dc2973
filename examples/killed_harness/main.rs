//! Tests cleanup after a crash of the harness. Starts runs with all faults, kills the harness at a
//! random time, runs `rashomon heal`, and checks for leftover processes, ports, mounts, devices and
//! lease files:
//!
//! ```console
//! $ cargo run --example killed_harness -- --moments 50 --seed 1
//! ```
//!
//! Linux only, because it reads `/proc`.

#[cfg(target_os = "linux")]
mod moments;

#[cfg(target_os = "linux")]
use std::ffi::OsString;
use std::process::ExitCode;

#[cfg(target_os = "linux")]
fn main() -> ExitCode {
    use clap::Parser;

    let Arguments { moments, seed, rashomon } = Arguments::parse();
    if rashomon.is_empty() {
        kill_and_heal(seed, moments)
    } else {
        // This binary doubles as `rashomon` for the runs that it starts.
        ::rashomon::internal::cli::run().into()
    }
}

/// Kill the harness at random times, run `rashomon heal`, and check for leftovers
#[cfg(target_os = "linux")]
#[derive(Debug, clap::Parser)]
struct Arguments {
    /// Number of runs to kill
    #[arg(long, default_value_t = 50)]
    moments: u64,
    /// Seed of the first run; later runs use the following seeds
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Run this `rashomon` command instead (used internally)
    #[arg(trailing_var_arg = true, value_name = "RASHOMON")]
    rashomon: Vec<OsString>,
}

#[cfg(target_os = "linux")]
fn kill_and_heal(first: u64, moments: u64) -> ExitCode {
    let binary = std::env::current_exe().expect("the path of this binary is known");
    let mut failures = 0;
    for seed in (first..).take(moments as usize) {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let max_delay = std::time::Duration::from_secs(12);
        match moments::kill_and_heal(&binary, directory.path(), seed, max_delay) {
            Ok(report) => println!("seed {seed:>3} {report}"),
            Err(error) => {
                failures += 1;
                println!("seed {seed:>3} {error}");
            }
        }
    }
    println!("{moments} runs killed, {failures} failed");
    if failures == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

#[cfg(not(target_os = "linux"))]
fn main() -> ExitCode {
    eprintln!("this example needs Linux, because it reads /proc");
    ExitCode::from(2)
}
