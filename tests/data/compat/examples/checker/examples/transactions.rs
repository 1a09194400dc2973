//! Which isolation does a recorded history of transactions satisfy?
//!
//! `cargo run --release -p rashomon-checker --example transactions -- history.edn`

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use clap::Parser;
use rashomon_checker::transactions::{Answer, Level, Options, check, read_file, verify};

/// Judge transactions at all isolation levels
#[derive(Debug, Parser)]
struct Arguments {
    /// The recorded histories: EDN, JSON lines, or lines of r(key,value,session,transaction)
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// The level that decides the exit code; no stronger isolation is looked at
    #[arg(long, default_value = "strict-serializable")]
    level: Level,
    /// Replay the orders that are the proof of what holds
    #[arg(long)]
    verify: bool,
    /// Steps of the search for each level
    #[arg(long, default_value_t = Options::default().steps)]
    steps: u64,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let up_to = arguments.level.isolation;
    let options = Options { up_to, steps: arguments.steps, ..Options::default() };
    let mut code = 0;
    for file in &arguments.files {
        let began = Instant::now();
        let history = match read_file(file) {
            Ok(history) => history,
            Err(error) => {
                eprintln!("error: {error}");
                return ExitCode::from(2);
            }
        };
        let read = began.elapsed();
        let report = check(&history, &options);
        println!("{}: {} transactions", file.display(), history.len());
        println!("{report}");
        for witness in report.witnesses.iter().filter(|_| arguments.verify) {
            match verify(&history, witness) {
                Ok(()) => println!("verified: {}", witness.level),
                Err(error) => {
                    eprintln!("error: the order for {} is wrong: {error}", witness.level);
                    return ExitCode::from(70);
                }
            }
        }
        eprintln!("read in {read:.3?}, checked in {:.3?}", began.elapsed() - read);
        code = code.max(match report.answer(arguments.level) {
            Answer::Valid => 0,
            Answer::Violation(_) => 1,
            Answer::Unknown(_) => 3,
        });
    }
    ExitCode::from(code)
}
