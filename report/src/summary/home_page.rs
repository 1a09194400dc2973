//! The index page of all runs, which `rashomon serve` serves and `--site` writes. It embeds its
//! data and uses relative links, so it also works without a server.

use std::fmt::Write;
use std::path::Path;

use rashomon_harness::internal::text::figures::count;

use crate::document::escape::{escape_html, relative_url};
use crate::run::html::assets;
use crate::run::html::markup::script_safe_json;
use crate::summary::home::Home;

/// Renders the index page of all runs. If `is_live` is set, the page subscribes to updates from its
/// server.
pub fn render(home: &Home, is_live: bool) -> String {
    let script = assets::index_page_script();
    let style = assets::index_page_style();
    let connect = if is_live { "; connect-src 'self'" } else { "" };
    let live = if is_live { " data-live" } else { "" };
    let mut page = String::new();
    // Writing to a string cannot fail.
    let _ = write!(
        page,
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta http-equiv=\"Content-Security-Policy\" content=\"{}{connect}\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
         <meta name=\"color-scheme\" content=\"light dark\"><link rel=\"icon\" href=\"data:,\">\
         <title>Runs · Rashomon</title><style>{style}</style></head><body class=\"home\"{live}>\
         <header><h1>Rashomon</h1><p class=\"place\">{}</p><p class=\"tally\" id=\"tally\"></p></header>\
         <main><section id=\"campaigns\"></section><section id=\"trend\"></section><section id=\"runs\"></section>\
         <noscript><p>This page needs JavaScript; <code>rashomon runs</code> lists the same runs in a terminal.</p></noscript></main>\
         <script type=\"application/json\" id=\"home\">{}</script><script>{script}</script></body></html>\n",
        assets::content_security_policy(&script, &style),
        escape_html(&home.place),
        script_safe_json(home),
    );
    page
}

/// Renders the listing of a run's directory. Each entry is a name and a size in bytes, or `None`
/// for a subdirectory.
pub fn render_files(run: &str, files: &[(String, Option<u64>)]) -> String {
    let style = assets::index_page_style();
    let mut page = String::new();
    // Writing to a string cannot fail.
    let _ = write!(
        page,
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta http-equiv=\"Content-Security-Policy\" content=\"{}\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
         <meta name=\"color-scheme\" content=\"light dark\"><link rel=\"icon\" href=\"data:,\">\
         <title>{run} · Rashomon</title><style>{style}</style></head><body class=\"home\">\
         <header><h1>Rashomon</h1><p class=\"place\">{run}</p><a href=\"/\">All runs</a></header>\
         <main><table class=\"files\">",
        assets::content_security_policy("", &style),
        run = escape_html(run),
    );
    for (name, length) in files {
        let link = relative_url(Path::new(name));
        let (end, length) = match length {
            Some(length) => ("", count(*length as usize)),
            None => ("/", String::new()),
        };
        let name = escape_html(name);
        let _ = write!(
            page,
            "<tr><td><a href=\"{link}{end}\">{name}{end}</a></td><td class=\"number\">{length}</td></tr>"
        );
    }
    page + "</table></main></body></html>\n"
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
