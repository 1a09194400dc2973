//! The same page as files, for any web server: with the reports and results that it links to.

use std::fs;
use std::io;
use std::path::Path;

use rashomon_checker::history::Rotated;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::html::home::render;

use super::index::Index;

/// Writes the page of a directory of runs, and what it leads to. Gives how many runs there are.
///
/// # Errors
/// When a file cannot be read or written.
pub fn write(place: &Path, site: &Path) -> io::Result<usize> {
    let home = Index::open(place).home();
    let examples = home.campaigns.iter().flat_map(|campaign| &campaign.kinds);
    let examples = examples.filter_map(|found| found.run.as_ref());
    for run in home.runs.iter().map(|entry| &entry.run).chain(examples) {
        let (from, to) = (RunDir::open(place.join(run)), RunDir::open(site.join(run)));
        fs::create_dir_all(to.path())?;
        let history = Rotated::parts(&from.history())?;
        for file in [from.report(), from.results(), from.plan()].iter().chain(&history) {
            if file.is_file() {
                fs::copy(file, to.path().join(file.file_name().unwrap_or_default()))?;
            }
        }
    }
    fs::create_dir_all(site)?;
    fs::write(site.join("index.html"), render(&home, false))?;
    Ok(home.runs.len())
}
