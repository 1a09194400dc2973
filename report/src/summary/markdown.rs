//! Arranges a summary as Markdown for a CI job: the verdict first, and then what a terminal shows.

use super::terminal::Limit;
use super::{SummaryView, brief};
use crate::document::Block;
use crate::document::look::{Detail, Look};
use crate::document::markdown::to_markdown;
use crate::document::terminal::to_plain_text;
use crate::document::text::Text;

impl SummaryView {
    /// Formats the summary as Markdown. Only [`Detail::Verbose`] shows every fact in full.
    pub fn markdown(&self, detail: Detail) -> String {
        let look = Look { detail, ..Look::default() };
        let verdict = Text::strong(self.verdict.as_str()) + ": " + &self.sentence;
        let mut blocks = vec![Block::paragraph(verdict)];
        if let Some(grid) = &self.outcomes {
            blocks.extend(grid.text_blocks());
        }
        blocks.extend(quoted(&[Block::rows(self.evidence.clone())]));
        let (shown, others) = Limit::KINDS.apply(&Vec::from_iter(&self.kinds), &look);
        for kind in shown {
            blocks.push(Block::heading(3, brief::heading(kind, &look)));
            blocks.extend(quoted(&[brief::rows(&kind.facts, &look, Limit::KINDS.lines)]));
        }
        blocks.push(Block::list(others));
        blocks.extend(quoted(&self.known_issue_blocks(&look)));
        blocks.extend(quoted(&self.note_blocks(&look)));
        to_markdown(&blocks)
    }
}

/// Returns the text that a terminal shows for `blocks` as preformatted text, unless it is empty.
fn quoted(blocks: &[Block]) -> Option<Block> {
    let text = to_plain_text(blocks);
    let text = text.trim_matches('\n');
    (!text.is_empty()).then(|| Block::preformatted(text))
}
