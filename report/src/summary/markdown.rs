//! Arranges a summary as Markdown for a CI job: the verdict first, and the details in folds.

use super::outcomes::OutcomeGrid;
use super::terminal::{entry_text, identity_text};
use super::{Entry, SummaryView};
use crate::document::{Block, Text, to_markdown};

impl SummaryView {
    /// Formats the summary as Markdown.
    pub(crate) fn markdown(&self) -> String {
        let verdict = Text::strong(self.verdict.as_str()) + ": " + &self.sentence;
        let mut blocks = vec![Block::paragraph(verdict)];
        if let Some(grid) = &self.outcomes {
            blocks.extend([grid.text_table(), OutcomeGrid::text_legend()]);
        }
        blocks.extend(self.kinds.iter().flat_map(kind_blocks));
        let listed = self.notes.iter().filter(|note| !note.topic.is_leftover());
        let listed: Vec<String> = listed.map(|note| entry_text(&note.entry)).collect();
        blocks.push(if listed.is_empty() { Block::Gap } else { Block::list(listed) });
        let leftovers = self.leftovers_text();
        if !leftovers.is_empty() {
            let title = "known issues and waived violations";
            blocks.extend([Block::fold(title, [Block::preformatted(leftovers)]), Block::Gap]);
        }
        to_markdown(&blocks)
    }
}

fn kind_blocks(kind: &Entry) -> [Block; 2] {
    let trend = kind.trend.map_or(String::new(), |trend| format!(" {}", trend.as_str()));
    let title = Text::strong(format!("violation{trend}")) + ": " + &kind.title;
    let details = match &kind.example {
        Some(run) => {
            format!("{}\n\n{}\n{}\n{}", run.why, run.proof, run.command, identity_text(kind))
        }
        None => entry_text(kind),
    };
    [Block::list([title]), Block::fold("why", [Block::preformatted(details)])]
}
