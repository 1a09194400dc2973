//! The row and the page of a campaign, a hunt or a comparison. They show what `rashomon report` does.

use std::fs;
use std::path::Path;

use rashomon_harness::campaign::{Ending, Loaded, Summary};
use rashomon_report::campaign::short;
use rashomon_report::home::Campaign;
use rashomon_report::html::comparison;
use rashomon_report::summary::{Stage, SummaryView};

use crate::campaign_runner::{Failure, Stored, applied_issues, render_page};
use crate::compare::{self, stored::StoredComparison};

/// The name under which a directory's page is served or exported. Its own `index.html` may be
/// missing or out of date, and the home page needs that name.
pub(super) const PAGE_NAME: &str = "summary.html";

/// Returns whether `directory` holds a campaign, a hunt or a comparison.
pub(super) fn is_in(directory: &Path) -> bool {
    Loaded::is_in(directory) || directory.join(compare::DATA_FILE).is_file()
}

/// Returns the row of `directory`, which is called `run` and last changed at `at`. If its files cannot
/// be read, the row says why.
pub(super) fn row(run: &str, at: u64, directory: &Path) -> Campaign {
    let without_seeds = |verdict, sentence| Campaign {
        run: run.to_owned(),
        at,
        verdict,
        sentence,
        first: 0,
        rows: Vec::new(),
        kinds: Vec::new(),
    };
    let row = if Loaded::is_in(directory) {
        read_campaign(directory).map(|(stored, summary, view)| Campaign {
            verdict: view.verdict,
            sentence: format!("{}: {}; {}", view.title, view.headline, view.sentence),
            ..Campaign::of(run.to_owned(), at, &stored.plan, &stored.records(), &summary)
        })
    } else {
        StoredComparison::read(directory)
            .map(|stored| without_seeds(stored.verdict().into(), stored.title()))
    };
    row.unwrap_or_else(|error| without_seeds(Ending::Unknown, short(&error.to_string())))
}

/// Returns the page of `directory`.
pub(super) fn page(directory: &Path) -> Option<String> {
    if !Loaded::is_in(directory) {
        let page = Some(directory.join(compare::PAGE_FILE)).filter(|page| !page.is_symlink());
        let rebuilt = || StoredComparison::read(directory).ok()?.rebuild(directory).ok();
        return fs::read_to_string(page?)
            .ok()
            .or_else(|| Some(comparison::render(&rebuilt()?, directory)));
    }
    let (stored, _, view) = read_campaign(directory).ok()?;
    Some(render_page(directory, &view, &stored, Stage::Finished))
}

fn read_campaign(directory: &Path) -> Result<(Stored, Summary, SummaryView), Failure> {
    let directories = [directory.to_owned()];
    let (stored, mut summary) =
        Stored::read_all(Loaded::read(directory)?, &directories, applied_issues(directory)?)?;
    let view = stored.view(&mut summary, &directories, directory);
    Ok((stored, summary, view))
}
