//! How far a campaign, a hunt or a comparison has got, and the page around its results.

use maud::{Html, html};
use rashomon_checker::VerdictKind;
use serde::{Deserialize, Serialize};

use crate::document::Block;
use crate::document::html::to_html;
use crate::document::text::Text;
use crate::run::html::assets;
use crate::run::html::frame::{Frame, Shell, verdict_class};

/// How far a command has got when its page is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    /// More runs will follow, so the page reloads itself.
    Running,
    /// A signal or an error ended it early.
    Interrupted,
    /// It ran to its end or to one of its limits.
    #[default]
    Finished,
}

impl Stage {
    /// Returns the word that stands in the place of a verdict before the end.
    pub fn word(self) -> Option<&'static str> {
        match self {
            Stage::Running => Some("IN PROGRESS"),
            Stage::Interrupted => Some("INTERRUPTED"),
            Stage::Finished => None,
        }
    }

    /// Returns a note that the results are incomplete, if they are. `progress` is as in `3 of 9 runs`.
    pub fn note(self, progress: &str) -> Option<Block> {
        let text = match self {
            // The script reloads a page that has the class `written`, and adds the time.
            Stage::Running => {
                Text::strong("In progress: ")
                    + format!("{progress} so far. This page reloads itself. ")
                    + Text::classed("written", "")
            }
            Stage::Interrupted => {
                Text::strong("Interrupted ")
                    + format!(
                        "after {progress}. To resume, repeat the command with this directory as "
                    )
                    + Text::code("--out")
                    + "."
            }
            Stage::Finished => return None,
        };
        Some(Block::Paragraph { text, class: "stage-note" })
    }

    /// Renders the page of a command that has no results to show at this stage.
    pub fn progress_page(self, title: &str, progress: &str) -> String {
        let word = self.word().unwrap_or_default();
        let frame = Frame {
            verdict: VerdictKind::Unknown,
            heading: html! { (word) },
            about: html! { (title) },
            class: Some("summary"),
        };
        summary_page(
            &format!("{word} · {title}"),
            frame,
            self.note(progress).as_slice(),
            Some(html! {}),
        )
    }
}

/// Renders a page with the style of a summary. It has a script if there is `data` for that.
pub(super) fn summary_page(
    title: &str,
    frame: Frame,
    blocks: &[Block],
    data: Option<Html>,
) -> String {
    let style = assets::summary_style();
    let script = if data.is_some() { assets::summary_script() } else { String::new() };
    let shell = Shell::new(title, verdict_class(frame.verdict), &style);
    Shell { script: &script, data: data.unwrap_or_default(), ..shell }
        .around(frame.around(&to_html(blocks)))
}
