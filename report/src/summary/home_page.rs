//! The index page of all runs, which `rashomon serve` serves and `--site` writes. It embeds its
//! data and uses relative links, so it also works without a server.

use std::path::Path;

use maud::html;
use rashomon_harness::internal::text::figures::count;

use crate::document::escape::relative_url;
use crate::run::html::assets;
use crate::run::html::frame::Shell;
use crate::run::html::markup::json_block;
use crate::summary::home::Home;

/// Renders the index page of all runs. If `is_live` is set, the page subscribes to updates from its
/// server.
pub fn render(home: &Home, is_live: bool) -> String {
    let (script, style) = (assets::index_page_script(), assets::index_page_style());
    let shell = Shell {
        script: &script,
        data: json_block("home", home),
        is_live,
        ..Shell::new("Runs", "home", &style)
    };
    shell.around(html! {
        header { h1 { "Rashomon" } p.place { (home.place) } p.tally id="tally" {} }
        main {
            div.toolbar id="filter" {}
            section #campaigns {}
            section #runs {}
            section #trend {}
            noscript { p { "This page needs JavaScript; " code { "rashomon runs" } " lists the same runs in a terminal." } }
        }
    })
}

/// Renders the listing of a run's directory. Each entry is a name and a size in bytes, or `None`
/// for a subdirectory.
pub fn render_files(run: &str, files: &[(String, Option<u64>)]) -> String {
    Shell::new(run, "home", &assets::index_page_style()).around(html! {
        header { h1 { "Rashomon" } p.place { (run) } }
        main { table.files {
            @for (name, length) in files {
                @let end = if length.is_some() { "" } else { "/" };
                tr {
                    td { a href={ (relative_url(Path::new(name))) (end) } { (name) (end) } }
                    td.number { @if let Some(length) = length { (count(*length as usize)) } }
                }
            }
        } }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_static_page_has_no_network_access() {
        let home = Home { place: "</script>".into(), ..Home::default() };
        let page = render(&home, false);
        assert!(!page.contains("connect-src") && !page.contains("data-live>"));
        assert_eq!(page.matches("</script>").count(), 2, "a name must not close the element");
        assert!(render(&home, true).contains("connect-src 'self'"));
        let files = [("a\">?.txt".to_owned(), Some(1_000)), ("nodes".to_owned(), None)];
        let page = render_files("<run>", &files);
        assert!(page.contains("href=\"./a%22%3E%3F.txt\"") && page.contains("1,000"), "{page}");
        assert!(page.contains("href=\"./nodes/\"") && !page.contains("<run>"), "{page}");
    }
}
