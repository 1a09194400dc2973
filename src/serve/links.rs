//! Leads from each served or exported page back to its campaign and to the home page.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use rashomon_report::internal::run::html::navigation::{LinkUp, with_links_up};

use super::summaries;

/// Adds links to the pages below a root directory.
pub(super) struct Links<'a> {
    root: &'a Path,
    /// The file name of the home page.
    home: &'a str,
    /// The label of each directory's summary page, if it has one. Finding that out lists the
    /// directory, which is too slow to repeat for each of its runs.
    labels: HashMap<PathBuf, Option<&'static str>>,
}

impl<'a> Links<'a> {
    pub(super) fn new(root: &'a Path, home: &'a str) -> Self {
        Links { root, home, labels: HashMap::new() }
    }

    /// Adds the links to `page`, which is in the directory `place` below the root.
    pub(super) fn add(&mut self, page: String, place: &Path) -> String {
        let up = |levels: usize| format!("./{}", "../".repeat(levels));
        let home = LinkUp { label: "All runs", url: up(place.iter().count()) + self.home };
        // A shard has no page of its own, so the outermost directory counts.
        let parents = place.ancestors().enumerate().skip(1);
        let campaigns = parents.filter_map(|(levels, parent)| {
            Some(LinkUp { label: self.label(parent)?, url: up(levels) + summaries::PAGE_NAME })
        });
        with_links_up(page, &[home].into_iter().chain(campaigns.last()).collect::<Vec<_>>())
    }

    fn label(&mut self, place: &Path) -> Option<&'static str> {
        *self.labels.entry(self.root.join(place)).or_insert_with_key(|directory| {
            summaries::is_in(directory).then(|| {
                let logs = summaries::logs_in(directory);
                logs.first().and_then(|log| LinkUp::label_of(log)).unwrap_or("Comparison")
            })
        })
    }
}
