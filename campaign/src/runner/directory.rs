//! Opens the directory of a campaign or a hunt, which may hold earlier runs.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::SystemTime;

use anyhow::bail;
use rashomon_harness::internal::directory::run_dir::utc;
use rashomon_report::internal::summary::campaign::report_directory;
use rashomon_search::campaign::basis::Basis;
use rashomon_search::campaign::earlier_runs::EarlierRuns;
use rashomon_search::campaign::log::Log;
use rashomon_search::campaign::minimised::MinimisedRun;
use rashomon_search::campaign::plan::{Plan, Shard};
use rashomon_search::triage::record::{Ending, Record};

use super::minimised;
use crate::output::create_directory_inside;

/// The subdirectory for the reports and minimised scenarios of superseded simulated runs.
pub const SUPERSEDED: &str = "superseded";

/// Opens the log of `shard` for `plan`, whose parts have these `bases`. Also returns the runs that
/// `directory` already has.
pub fn open_log(
    directory: &Path,
    plan: &Plan,
    bases: Vec<Basis>,
    shard: Shard,
) -> anyhow::Result<(Log, EarlierRuns)> {
    let before = EarlierRuns::read(directory).map(|runs| file_names(&runs)).unwrap_or_default();
    let log = Log::open_with(directory, plan, bases, shard)?;
    let earlier = EarlierRuns::read(directory)?;
    // These files are named after a cell and a seed, so they would be taken for those of the new runs.
    let mut files = Vec::new();
    for (name, _) in before.difference(&file_names(&earlier)) {
        files.extend(
            ["", MinimisedRun::SUFFIX].map(|ending| directory.join(format!("{name}{ending}"))),
        );
        let short = |ending| directory.join(minimised::DIRECTORY).join(format!("{name}.{ending}"));
        files.extend(["json", "toml"].map(short));
    }
    files.retain(|file| file.exists());
    if !files.is_empty() {
        let archive = format!("{SUPERSEDED}/{}-{}", utc(SystemTime::now()), std::process::id());
        create_directory_inside(directory, &archive)?;
        for file in files {
            let moved = fs::rename(
                &file,
                directory.join(&archive).join(file.file_name().unwrap_or_default()),
            );
            // Another shard may have moved it.
            if let (Err(error), true) = (moved, file.exists()) {
                bail!("cannot move {}: {error}", file.display());
            }
        }
    }
    Ok((log, earlier))
}

/// Returns the name under which each current violation may have files, and its whole record.
fn file_names(runs: &EarlierRuns) -> BTreeSet<(String, String)> {
    let name = |run @ Record { cell, seed, .. }: &Record| {
        (report_directory(&cell.system(), &cell.workload, &cell.faults, *seed), format!("{run:?}"))
    };
    runs.current().iter().filter(|run| run.ending == Ending::Violation).map(name).collect()
}
