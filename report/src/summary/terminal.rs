//! Arranges a summary for a terminal, where the reader sees the end first. Markdown and compact
//! pages quote parts of this text.

use super::outcomes::OutcomeGrid;
use super::{Entry, Layout, SummaryView, Topic};
use crate::document::{Block, Row, to_plain_text, to_terminal};
use crate::terminal::{Detail, Look, verdict_colour};
use crate::wording::{known, properties};

/// Maximum number of rows in the table of properties.
const MAX_PROPERTY_ROWS: usize = 30;
/// Width of the label column in the section on coverage, in characters.
const COVERAGE_LABEL_WIDTH: usize = 16;

impl SummaryView {
    /// Formats the summary for a terminal. [`Detail::Quiet`] leaves only the verdict line.
    pub fn text(&self, look: &Look) -> String {
        let verdict = Row::text(self.verdict.as_str(), &self.sentence);
        let verdict = Block::rows([verdict.styled(verdict_colour(self.verdict_kind()))]);
        if look.detail == Detail::Quiet {
            return to_terminal(&[verdict], look);
        }
        let (outcomes, notes) = (self.outcome_blocks(), self.note_blocks());
        let kinds: Vec<Block> = self.kinds.iter().flat_map(entry_blocks).collect();
        let end = || vec![Block::Gap, verdict.clone()];
        let parts = match self.layout {
            Layout::Compact => vec![outcomes, self.tested_blocks(), notes, kinds, end()],
            Layout::Detailed => vec![outcomes, kinds, notes, self.tested_blocks(), end()],
            Layout::FirstViolation => {
                let tested = vec![Block::rows(self.tested.clone())];
                vec![outcomes, tested, notes, self.first_violation_around(verdict)]
            }
        };
        to_terminal(&parts.concat(), look)
    }

    /// Formats the notes about known issues and waived violations.
    pub(super) fn leftovers_text(&self) -> String {
        let leftovers = self.notes.iter().filter(|note| note.topic.is_leftover());
        to_plain_text(&leftovers.flat_map(|note| entry_blocks(&note.entry)).collect::<Vec<_>>())
    }

    fn outcome_blocks(&self) -> Vec<Block> {
        self.outcomes.as_ref().map_or(Vec::new(), |grid| {
            vec![Block::Gap, grid.text_table(), Block::Gap, OutcomeGrid::text_legend()]
        })
    }

    fn note_blocks(&self) -> Vec<Block> {
        let mut blocks = Vec::new();
        for notes in self.notes.chunk_by(|note, next| note.topic == next.topic) {
            // The titles of the other notes say what they are about.
            if notes[0].topic == Topic::Weakness {
                blocks.extend([Block::Gap, Block::heading(2, Topic::Weakness.heading())]);
            }
            blocks.extend(notes.iter().flat_map(|note| entry_blocks(&note.entry)));
        }
        blocks
    }

    fn tested_blocks(&self) -> Vec<Block> {
        let mut blocks = Vec::new();
        if !self.properties.is_empty() {
            let title = format!("Properties: {}", properties::totals(&self.properties));
            let table = properties::terminal_table(&self.properties, MAX_PROPERTY_ROWS);
            blocks.extend([Block::Gap, Block::section(title, table)]);
        }
        if !self.tested.is_empty() {
            let rows = Block::Rows { rows: self.tested.clone(), label_width: COVERAGE_LABEL_WIDTH };
            blocks.extend([Block::Gap, Block::section("Coverage", [rows])]);
        }
        blocks
    }

    /// Returns the first violation's counterexample, then `verdict`, and then the violation's facts.
    fn first_violation_around(&self, verdict: Block) -> Vec<Block> {
        let Some(first) = self.kinds.first() else { return vec![verdict] };
        let mut blocks = Vec::new();
        if !first.counterexample.is_empty() {
            blocks.extend([Block::Gap, Block::line(&first.counterexample)]);
        }
        blocks.extend([verdict, fact_rows(first), identity_rows(first)]);
        blocks
    }
}

/// Returns an entry's title, after an empty line, and its rows.
fn entry_blocks(entry: &Entry) -> Vec<Block> {
    let mut blocks = Vec::new();
    if !entry.title.is_empty() {
        blocks.extend([Block::Gap, Block::heading(3, entry.with_trend(&entry.title))]);
    }
    blocks.extend([fact_rows(entry), identity_rows(entry)]);
    blocks
}

fn fact_rows(entry: &Entry) -> Block {
    Block::rows(entry.facts.iter().filter_map(|fact| fact.terminal.clone()))
}

fn identity_rows(entry: &Entry) -> Block {
    Block::rows(entry.identity.iter().cloned().chain([known::entry_row(&entry.known_issue)]))
}

/// Formats an entry's title and rows.
pub(super) fn entry_text(entry: &Entry) -> String {
    to_plain_text(&entry_blocks(entry)).trim_start_matches('\n').to_owned()
}

/// Formats what identifies a violation, and its entry for a file of known issues.
pub(super) fn identity_text(entry: &Entry) -> String {
    to_plain_text(&[identity_rows(entry)])
}
