//! The head, the coloured header and the definitions of terms that the pages share.

use maud::{Html, html};
use rashomon_checker::VerdictKind;

use super::assets;
use crate::document::escape::replace_unsafe_chars;
use crate::document::html::folded_section;
use crate::document::terms::definitions;

/// What a page has apart from its visible contents.
pub(crate) struct Shell<'a> {
    /// The title of the browser's tab.
    pub(crate) title: &'a str,
    /// The style sheet's class for the whole page.
    pub(crate) class: &'static str,
    pub(crate) style: &'a str,
    /// The only script that the page may run. May be empty.
    pub(crate) script: &'a str,
    /// The data blocks that the script reads.
    pub(crate) data: Html,
    /// Whether the script receives updates from the page's server.
    pub(crate) is_live: bool,
}

impl<'a> Shell<'a> {
    /// Returns the shell of a page without a script.
    pub(crate) fn new(title: &'a str, class: &'static str, style: &'a str) -> Self {
        Shell { title, class, style, script: "", data: Html::default(), is_live: false }
    }

    /// Renders a whole page. Control characters in `contents` are replaced, because they could reorder
    /// the surrounding text.
    pub(crate) fn around(self, contents: Html) -> String {
        let mut policy = assets::content_security_policy(self.script, self.style);
        if self.is_live {
            policy += "; connect-src 'self'";
        }
        let page = html! {
            (Html::from_already_escaped_const("<!doctype html>\n"))
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta http-equiv="Content-Security-Policy" content=(policy);
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    meta name="color-scheme" content="light dark";
                    link rel="icon" href="data:,";
                    title { (replace_unsafe_chars(self.title)) " · Rashomon" }
                    style { (Html::from_already_escaped(self.style.to_owned())) }
                }
                body class=(self.class) data-live[self.is_live] {
                    "\n"
                    (Html::from_already_escaped(replace_unsafe_chars(&contents.into_string())))
                    (self.data)
                    @if !self.script.is_empty() { script type="module" { (Html::from_already_escaped(self.script.to_owned())) } }
                }
            }
            "\n"
        };
        page.into_string()
    }
}

/// The header of a page with a verdict.
pub(crate) struct Frame {
    /// The verdict, which sets the header's icon.
    pub(crate) verdict: VerdictKind,
    /// The large text in the header.
    pub(crate) heading: Html,
    /// The small text in the header.
    pub(crate) about: Html,
    /// The style sheet's class for the contents.
    pub(crate) class: Option<&'static str>,
}

impl Frame {
    /// Writes the header, `contents`, and the definitions of the terms in both.
    pub(crate) fn around(self, contents: &Html) -> Html {
        let terms = definitions(html! { (self.heading) (contents) });
        html! {
            header {
                h1 { svg.sign viewBox="0 0 24 24" aria-hidden="true" { (icon(self.verdict)) } (self.heading) }
                p.run { (self.about) }
            }
            main class=[self.class] { (contents) (folded_section("terms", "Terms on this page", &terms)) }
        }
    }
}

/// Returns the style sheet's class for a page with `verdict`.
pub(crate) fn verdict_class(verdict: VerdictKind) -> &'static str {
    match verdict {
        VerdictKind::Valid => "valid",
        VerdictKind::Violation => "violation",
        VerdictKind::Unknown => "unknown",
    }
}

/// Draws the icon of `verdict`, which serves readers who cannot distinguish the colours.
fn icon(verdict: VerdictKind) -> Html {
    match verdict {
        VerdictKind::Valid => {
            html! { circle cx="12" cy="12" r="11" {} path d="m6.5 12.5 4 4 7-8" {} }
        }
        VerdictKind::Violation => html! {
            path.shape d="M7.5 1h9L23 7.5v9L16.5 23h-9L1 16.5v-9z" {}
            path d="m8 8 8 8m0-8-8 8" {}
        },
        VerdictKind::Unknown => html! {
            path.shape d="M12 .5 23.5 12 12 23.5.5 12z" {}
            path d="M9 9.3c.3-3.8 6-3.8 6 0 0 2-3 2.2-3 4.7m0 3v.5" {}
        },
    }
}
