//! Reports which isolation levels a recorded history of transactions satisfies.
//!
//! `cargo run --release -p rashomon-checker --example transactions -- history.edn`

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use clap::Parser;
use rashomon_checker::internal::transactions::check::check;
use rashomon_checker::internal::transactions::input::read::read_file;
use rashomon_checker::internal::transactions::report::{Answer, Options};
use rashomon_checker::internal::verifier::transactions::verify;
use rashomon_checker::verdict::Level;

/// Check a history of transactions against the isolation levels
#[derive(Debug, Parser)]
struct Arguments {
    /// History files: EDN, JSON lines, or lines of r(key,value,session,transaction)
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Level that determines the exit code; stronger isolation levels are not checked
    #[arg(long, default_value = "strict-serializable")]
    level: Level,
    /// Verify the witness of each level that holds, by replaying it
    #[arg(long)]
    verify: bool,
    /// Maximum number of search steps per level
    #[arg(long, default_value_t = Options::default().steps)]
    steps: u64,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let up_to = arguments.level.isolation;
    let options = Options { up_to, steps: arguments.steps, ..Options::default() };
    let mut code = 0;
    for file in &arguments.files {
        let started = Instant::now();
        let history = match read_file(file) {
            Ok(history) => history,
            Err(error) => {
                eprintln!("error: {error}");
                return ExitCode::from(2);
            }
        };
        let read_time = started.elapsed();
        let report = check(&history, &options);
        println!("{}: {} transactions", file.display(), history.len());
        println!("{report}");
        for witness in report.witnesses.iter().filter(|_| arguments.verify) {
            match verify(&history, witness) {
                Ok(()) => println!("verified: {}", witness.level),
                Err(error) => {
                    eprintln!("error: the witness for {} is invalid: {error}", witness.level);
                    return ExitCode::from(70);
                }
            }
        }
        eprintln!("read in {read_time:.3?}, checked in {:.3?}", started.elapsed() - read_time);
        code = code.max(match report.answer(arguments.level) {
            Answer::Valid => 0,
            Answer::Violation(_) => 1,
            Answer::Unknown(_) => 3,
        });
    }
    ExitCode::from(code)
}
