//! The links from a page to those above it: its campaign's, and the home page.
//!
//! They are added to a finished page, because `serve` also shows stored reports, and only it knows where
//! the home page is.

use std::path::Path;

use maud::html;
use rashomon_search::campaign::log::Loaded;
use rashomon_search::campaign::plan::Plan;
use rashomon_search::hunt::is_hunt;

/// Name of the page in the directory of a campaign or hunt.
pub const CAMPAIGN_PAGE: &str = "index.html";
/// Name of the page in the directory of a comparison.
pub const COMPARISON_PAGE: &str = "comparison.html";

const LINKS_START: &str = "<nav class=\"note\">";
const LINKS_END: &str = "</nav>";

/// A link to a page above.
#[derive(Clone, Debug)]
pub struct LinkUp {
    /// The link's text.
    pub label: &'static str,
    /// The URL, relative to the page.
    pub url: String,
}

impl LinkUp {
    /// Returns the link from the report in the directory `run` to the page of its campaign, hunt or
    /// comparison, if it belongs to one.
    pub fn to_campaign_of(run: &Path) -> Option<Self> {
        let directory = run.parent()?;
        let plan = Loaded::plan_in(directory).ok()?;
        let page = if plan.is_comparison() { COMPARISON_PAGE } else { CAMPAIGN_PAGE };
        // Shards have a page only once they are merged.
        let has_page = plan.shards == 1 || directory.join(page).is_file();
        has_page.then(|| LinkUp { label: label_of_plan(&plan), url: format!("../{page}") })
    }

    /// Returns the text of a link to the page of the command whose log is in `directory`.
    pub fn label_of(directory: &Path) -> Option<&'static str> {
        Loaded::plan_in(directory).ok().map(|plan| label_of_plan(&plan))
    }
}

fn label_of_plan(plan: &Plan) -> &'static str {
    match (plan.is_comparison(), is_hunt(plan)) {
        (true, _) => "Comparison",
        (_, true) => "Hunt",
        _ => "Campaign",
    }
}

/// Returns `page` with `links` above its contents, in the place of any that it has.
pub fn with_links_up(mut page: String, links: &[LinkUp]) -> String {
    let main = page.find("<main").and_then(|start| Some(start + page[start..].find('>')? + 1));
    let Some(start) = main.filter(|_| !links.is_empty()) else { return page };
    let old = page[start..].strip_prefix(LINKS_START).and_then(|rest| rest.find(LINKS_END));
    let old_length = old.map_or(0, |length| LINKS_START.len() + length + LINKS_END.len());
    let links =
        html! { nav.note { @for link in links { a href=(link.url) { "‹ " (link.label) } " " } } };
    page.replace_range(start..start + old_length, &links.into_string());
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_replace_those_that_a_page_has() {
        let link = |url: &str| [LinkUp { label: "Up", url: url.into() }];
        let page = "<body><main class=\"a\"><p>text</p></main>".to_owned();
        assert_eq!(with_links_up(page.clone(), &[]), page);
        let twice = with_links_up(with_links_up(page, &link("old")), &link("new"));
        let expected = "<main class=\"a\"><nav class=\"note\"><a href=\"new\">‹ Up</a> </nav><p>";
        assert!(twice.contains(expected), "{twice}");
    }
}
