//! Exports the home page as a static site, with the reports and results that it links to.

use std::fs;
use std::io;
use std::path::Path;

use rashomon_campaign::internal::output::{self, OutputKind, path_stays_inside_root};
use rashomon_checker::internal::history::loading::rotated::Rotated;
use rashomon_harness::internal::text::text_file;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::summary::entry::BUG_REPORT_FILE;
use rashomon_report::internal::summary::home_page::render;

use super::index::Index;
use super::links::Links;
use super::summaries;
use crate::compare::DATA_FILE;

const HOME_PAGE: &str = "index.html";

/// Writes the home page of the runs in `root` to `site`, and copies the files that it links to.
/// Returns the number of runs.
///
/// # Errors
/// Fails if a file cannot be read or written.
pub(crate) fn write(root: &Path, site: &Path) -> io::Result<usize> {
    let page = site.join(HOME_PAGE);
    OutputKind::Page.check(&page)?;
    let is_site = page.is_file();
    // Copying a file onto itself would empty it.
    let is_in_place = site.exists() && site.canonicalize()? == root.canonicalize()?;
    let home = Index::open(root).home();
    let mut links = Links::new(root, HOME_PAGE);
    let runs = home.runs.iter().map(|entry| &entry.run);
    let runs = runs.chain(home.campaigns.iter().map(|campaign| &campaign.run));
    for run in runs.filter(|run| !is_in_place && path_stays_inside_root(root, run)) {
        let (from, to) = (RunDir::open(root.join(run)), RunDir::open(site.join(run)));
        output::create_directory_inside(site, run)?;
        let history = Rotated::parts(&from.history())?;
        for file in [
            from.report(),
            from.results(),
            from.plan(),
            from.path().join(BUG_REPORT_FILE),
            from.path().join(DATA_FILE),
        ]
        .iter()
        .chain(&history)
        {
            if file.is_file() && !file.is_symlink() {
                let copy = to.path().join(file.file_name().unwrap_or_default());
                let mut contents = fs::read(file)?;
                if *file == from.report() {
                    // The nodes' logs are not exported, so their links become plain text.
                    let page = String::from_utf8_lossy(&contents)
                        .replace("<a href=\"nodes/", "<a title=\"nodes/");
                    contents = links.add(page, Path::new(run)).into_bytes();
                }
                // An existing `index.html` shows that this directory is an earlier export, whose
                // files may be overwritten. An interrupted export has none, so also accept a file
                // that already has these contents.
                let is_ours = || is_site || fs::read(&copy).is_ok_and(|found| found == contents);
                if let Some(refusal) =
                    output::overwrite_error(&copy, "a file from an earlier --site export", is_ours)
                {
                    return Err(output::already_exists_error(refusal));
                }
                text_file::replace(&copy, contents)?;
            }
        }
    }
    fs::create_dir_all(site)?;
    for name in home.campaigns.iter().map(|campaign| &campaign.run) {
        let Some(summary) = summaries::page(&root.join(name)) else { continue };
        let file = site.join(name).join(summaries::PAGE_NAME);
        OutputKind::Page.write(&file, links.add(summary, Path::new(name)))?;
    }
    OutputKind::Page.write(&page, render(&home, false))?;
    Ok(home.runs.len())
}
