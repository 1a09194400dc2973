//! Leads from each served or exported page back to its campaign and to the home page.

use std::path::Path;

use rashomon_report::internal::run::html::navigation::{LinkUp, with_links_up};

use super::summaries;

/// Adds the links to `page`, which is in the directory `place` below `root`. `home` is the file name of
/// the home page.
pub(super) fn linked(page: String, root: &Path, place: &Path, home: &str) -> String {
    let up = |levels: usize| format!("./{}", "../".repeat(levels));
    let mut links = vec![LinkUp { label: "All runs", url: up(place.iter().count()) + home }];
    // A shard has no page of its own, so the outermost directory counts.
    let parents = place.ancestors().enumerate().skip(1);
    let campaign = parents.filter(|(_, parent)| summaries::is_in(&root.join(parent))).last();
    if let Some((levels, parent)) = campaign {
        let label =
            summaries::logs_in(&root.join(parent)).first().and_then(|log| LinkUp::label_of(log));
        links.push(LinkUp {
            label: label.unwrap_or("Comparison"),
            url: up(levels) + summaries::PAGE_NAME,
        });
    }
    with_links_up(page, &links)
}
