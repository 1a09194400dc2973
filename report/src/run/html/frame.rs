//! The head and the coloured header that the pages share.

use std::fmt::Write;

use rashomon_checker::VerdictKind;
use serde::Serialize;

use super::assets;
use super::markup::script_safe_json;
use crate::document::Block;
use crate::document::escape::escape_html;
use crate::document::html::to_html;
use crate::document::text::Text;

const PAGE_END: &str = "</body></html>\n";

/// The parts around the contents of a page.
pub(crate) struct Frame<'a> {
    /// The title of the browser's tab.
    pub(crate) title: &'a str,
    /// The verdict, which sets the header's colour and icon.
    pub(crate) verdict: VerdictKind,
    /// The large text in the header.
    pub(crate) heading: &'a str,
    /// The small text in the header.
    pub(crate) about: Text,
    /// The style sheet's class for the contents. May be empty.
    pub(crate) class: &'static str,
}

impl Frame<'_> {
    /// Renders a whole page without scripts, with `blocks` as its contents.
    pub(crate) fn around(self, blocks: &[Block]) -> String {
        self.render(blocks, "", assets::STYLE) + PAGE_END
    }

    /// Renders the page of a campaign or hunt. `grid` is the input of its script.
    pub(crate) fn around_summary(self, blocks: &[Block], grid: Option<&impl Serialize>) -> String {
        let Some(grid) = grid else {
            return self.render(blocks, "", &assets::summary_style()) + PAGE_END;
        };
        let script = assets::summary_script();
        format!(
            "{}<script type=\"application/json\" id=\"summary\">{}</script>\n\
             <script type=\"module\">{script}</script>{PAGE_END}",
            self.render(blocks, &script, &assets::summary_style()),
            script_safe_json(grid),
        )
    }

    /// Renders the page up to the place of its `script`.
    fn render(self, blocks: &[Block], script: &str, style: &str) -> String {
        let mut page = String::new();
        write_page_start(&mut page, self.title, self.verdict, script, style);
        let class = match self.class {
            "" => String::new(),
            class => format!(" class=\"{class}\""),
        };
        // Writing to a string cannot fail.
        let _ = write!(
            page,
            "<header><h1><svg class=\"sign\" viewBox=\"0 0 24 24\" aria-hidden=\"true\">{}</svg>{}</h1>\
             {}</header><main{class}>{}</main>",
            verdict_class_and_icon(self.verdict).1,
            escape_html(self.heading),
            to_html(&[Block::Paragraph { text: self.about, class: "run" }]),
            to_html(blocks),
        );
        page
    }
}

/// Returns a verdict's CSS class and SVG icon. The icon serves readers who cannot distinguish the
/// colours.
pub(crate) fn verdict_class_and_icon(verdict: VerdictKind) -> (&'static str, &'static str) {
    match verdict {
        VerdictKind::Valid => {
            ("valid", r#"<circle cx="12" cy="12" r="11"/><path d="m6.5 12.5 4 4 7-8"/>"#)
        }
        VerdictKind::Violation => (
            "violation",
            r#"<path class="shape" d="M7.5 1h9L23 7.5v9L16.5 23h-9L1 16.5v-9z"/><path d="m8 8 8 8m0-8-8 8"/>"#,
        ),
        VerdictKind::Unknown => (
            "unknown",
            r#"<path class="shape" d="M12 .5 23.5 12 12 23.5.5 12z"/><path d="M9 9.3c.3-3.8 6-3.8 6 0 0 2-3 2.2-3 4.7m0 3v.5"/>"#,
        ),
    }
}

/// Writes the start of an HTML page, with a Content Security Policy that allows only `script` and
/// `style`.
pub(crate) fn write_page_start(
    html: &mut String,
    title: &str,
    verdict: VerdictKind,
    script: &str,
    style: &str,
) {
    let (class, _) = verdict_class_and_icon(verdict);
    // Writing to a string cannot fail.
    let _ = write!(
        html,
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta http-equiv=\"Content-Security-Policy\" content=\"{}\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
         <meta name=\"color-scheme\" content=\"light dark\"><link rel=\"icon\" href=\"data:,\">\
         <title>{} · Rashomon</title><style>{style}</style></head><body class=\"{class}\">\n",
        assets::content_security_policy(script, style),
        escape_html(title),
    );
}
