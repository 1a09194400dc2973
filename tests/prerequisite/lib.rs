//! Decides how much the tests run: their tier, and the prerequisites that this machine lacks. Every
//! test that can skip itself calls [`missing`].

use std::fmt::Display;
use std::io::{self, Write};
use std::path::PathBuf;
use std::{env, thread};

/// If this variable is set, as `.ci/run` does, a missing prerequisite fails the test.
pub const REQUIRED: &str = "RASHOMON_REQUIRE_PREREQUISITES";

/// Whether tests run all their seeds and random cases, rather than a share of them. `.ci/slow` sets
/// this variable when it compiles the tests.
pub const IS_SLOW_TIER: bool = option_env!("RASHOMON_SLOW_TIER").is_some();

/// Reports that the current test, or a part of it, cannot run for this `reason`.
///
/// # Panics
/// If [`REQUIRED`] is set.
#[track_caller]
pub fn missing(reason: impl Display) {
    assert!(env::var_os(REQUIRED).is_none(), "missing prerequisite: {reason}");
    report(&reason);
}

/// Returns the directory of other projects' recorded histories that `variable` names.
///
/// These files cannot be installed or redistributed, so their absence is reported and never fails a
/// test.
pub fn recorded_data(variable: &str) -> Option<PathBuf> {
    let directory = env::var_os(variable).map(PathBuf::from);
    if directory.is_none() {
        report(&format_args!("{variable} does not name a directory of recorded histories"));
    }
    directory
}

/// Writes to the real standard error: the test harness would hide the `eprintln!` of a passing
/// test.
fn report(reason: &dyn Display) {
    let test = thread::current();
    let line = format!("NOT TESTED: {}: {reason}\n", test.name().unwrap_or("a test"));
    let _ = io::stderr().write_all(line.as_bytes());
}
