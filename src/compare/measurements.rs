//! The file with the measurements of one store and seed.
//!
//! A file is never replaced, because an earlier line of the log may count again. So a repetition gets a
//! new name, which its run directories share.

use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use rashomon_campaign::internal::output::{create_directory_inside, path_stays_inside_root};
use rashomon_harness::internal::run_files::version::Versioned;
use rashomon_harness::internal::text::text_file;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_search::comparison::measured_run::SeedRuns;
use rashomon_search::triage::record::Record;

pub(crate) const DIRECTORY: &str = "measurements";

/// Returns the path of the measurements called `name` in the comparison at `place`.
fn path(place: &Path, name: &str) -> PathBuf {
    place.join(DIRECTORY).join(format!("{name}.json.gz"))
}

/// Returns whether `place` has the measurements that `record` names.
pub(crate) fn exist(place: &Path, record: &Record) -> bool {
    let exists = |name: &String| path_stays_inside_root(place, name) && path(place, name).is_file();
    record.run.as_ref().is_some_and(exists)
}

/// Returns `name`, with a number if an earlier attempt in `place` has used it.
pub(crate) fn unused_name(place: &Path, name: &str) -> String {
    let is_used = |name: &str| place.join(name).exists() || path(place, name).exists();
    let mut attempt = 1;
    let mut unused = name.to_owned();
    while is_used(&unused) {
        attempt += 1;
        unused = format!("{name}-attempt-{attempt}");
    }
    unused
}

pub(crate) fn write(place: &Path, name: &str, runs: &SeedRuns) -> anyhow::Result<()> {
    let path = path(place, name);
    let write = || {
        create_directory_inside(place, DIRECTORY)?;
        let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
        compressed.write_all(&serde_json::to_vec(&Versioned::new(runs))?)?;
        text_file::replace(&path, compressed.finish()?)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// Reads the measurements called `name`. Each run gets its directory in `place`, if that still exists.
pub(crate) fn read(place: &Path, name: &str) -> anyhow::Result<SeedRuns> {
    let path = path(place, name);
    let read = || {
        let mut json = Vec::new();
        GzDecoder::new(fs::File::open(&path)?).read_to_end(&mut json)?;
        anyhow::Ok(serde_json::from_slice::<SeedRuns>(&json)?)
    };
    let mut runs = read().with_context(|| format!("cannot read {}", path.display()))?;
    for results in runs.results_mut() {
        results.run = run_in(place, &results.run).unwrap_or_default();
    }
    Ok(runs)
}

/// Returns the directory of the run that was `saved` there, if it is in `place`, which may have been moved.
pub(super) fn run_in(place: &Path, saved: &Path) -> Option<PathBuf> {
    let directory = place.join(saved.file_name()?);
    RunDir::open(&directory).results().is_file().then_some(directory)
}
