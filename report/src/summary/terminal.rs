//! Arranges a summary for a terminal, where the reader sees the end first. Markdown quotes parts of
//! this text.

use std::collections::BTreeSet;

use rashomon_checker::internal::common::text::one_line;
use rashomon_harness::internal::text::figures::count;

use super::entry::Entry;
use super::{SummaryView, Topic, brief};
use crate::document::look::{Detail, Ink, Look, wrap_at_spaces};
use crate::document::styled::Styled;
use crate::document::terminal::to_styled;
use crate::document::wording::properties;
use crate::document::{Block, Row};
use crate::run::terminal::run_summary::verdict_colour;

/// Maximum number of rows in the table of properties.
const MAX_PROPERTY_ROWS: usize = 30;
/// Width of the label column in the section on coverage, in characters.
const COVERAGE_LABEL_WIDTH: usize = 16;
/// Number of entries of one sort of which only the heading is shown. Further ones are counted.
const MAX_HEADINGS: usize = 5;
/// With the headline and the verdict, a hunt takes 40 lines apart from its findings.
const MAX_SECTION_LINES: usize = 36;

/// How much is shown of the entries of one sort, unless the output is verbose.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    /// Number of entries whose facts are shown.
    entries: usize,
    /// Number of lines for the facts of each.
    pub(super) lines: usize,
}

impl Limit {
    /// With its heading, a kind of violation takes 12 lines, as the summary of one run does.
    pub(super) const KINDS: Limit = Limit { entries: 5, lines: 11 };

    fn of(topic: Topic) -> Self {
        match topic {
            Topic::Untested => Limit { entries: 1, lines: 2 },
            Topic::Warning => Limit { entries: 8, lines: 1 },
            Topic::Inconclusive => Limit { entries: 3, lines: 8 },
            _ => Limit { entries: 2, lines: 4 },
        }
    }

    /// Splits `entries` into those whose facts are shown, and the lines that stand for the others.
    pub(super) fn apply<'a>(
        self,
        entries: &[&'a Entry],
        look: &Look,
    ) -> (Vec<&'a Entry>, Vec<String>) {
        let limit = if look.detail == Detail::Verbose { usize::MAX } else { self.entries };
        let (shown, others) = entries.split_at(entries.len().min(limit));
        // A heading that repeats an earlier one would say nothing without its facts.
        let mut names: BTreeSet<_> =
            shown.iter().map(|entry| (&entry.label, &entry.title)).collect();
        let titled = (others.iter())
            .filter(|entry| !entry.title.is_empty() && names.insert((&entry.label, &entry.title)));
        let mut lines =
            Vec::from_iter(titled.take(MAX_HEADINGS).map(|entry| brief::heading(entry, look)));
        if others.len() > lines.len() {
            lines.push(format!("and {} more (see --verbose)", count(others.len() - lines.len())));
        } else if !lines.is_empty() {
            lines.push("the details are left out (see --verbose)".to_owned());
        }
        (shown.to_vec(), lines)
    }
}

impl SummaryView {
    /// Formats the summary for a terminal. [`Detail::Quiet`] leaves only the verdict line, unless
    /// the runs ended with an error, which the rest explains.
    pub fn to_styled(&self, look: &Look) -> Styled {
        // The facts are already wrapped, and the verdict stays on the last line.
        let render = |blocks: &[Block]| to_styled(blocks, &Look { width: None, ..*look });
        let mut text = Styled::default();
        let mut blocks = Vec::new();
        if look.detail != Detail::Quiet || !self.verdict.is_verdict() {
            text += to_styled(&[Block::line(&self.headline)], look);
            if let Some(grid) = &self.outcomes {
                text += render(&[vec![Block::Gap], grid.text_blocks()].concat());
            }
            if !self.evidence.is_empty() {
                text += to_styled(&[Block::Gap, Block::rows(self.evidence.clone())], look);
            }
            let brief = self.tested_briefly.as_ref().filter(|_| look.detail != Detail::Verbose);
            let tested = self.tested_sections(brief.unwrap_or(&self.tested));
            let mut sections: Vec<_> =
                tested.iter().map(|blocks| to_styled(blocks, look)).collect();
            // A narrow terminal shows as much as a wide one.
            let wrapped_lines: usize = sections.iter().map(|text| text.lines().count()).sum();
            let added_lines = wrapped_lines - render(&tested.concat()).lines().count();
            sections.extend(self.note_sections(look).iter().map(|blocks| render(blocks)));
            let gaps = self.kinds.len().min(Limit::KINDS.entries);
            let room = brief.map_or(usize::MAX, |_| MAX_SECTION_LINES + added_lines - gaps);
            text += fit(&sections, room);
            blocks.extend(entry_blocks(&Vec::from_iter(&self.kinds), Limit::KINDS, look));
            blocks.push(Block::Gap);
            blocks.extend(self.known_issue_blocks(look));
        }
        let page =
            self.page_path.as_ref().map(|path| format!("; see {}", one_line(path.display())));
        let verdict =
            Row::text(self.verdict.as_str(), self.sentence.clone() + &page.unwrap_or_default());
        blocks.push(Block::rows([verdict.styled(verdict_colour(self.verdict_kind()))]));
        text + render(&blocks)
    }

    /// Returns the notes, with an empty line before each topic.
    pub(super) fn note_blocks(&self, look: &Look) -> Vec<Block> {
        self.note_sections(look).concat()
    }

    fn note_sections(&self, look: &Look) -> Vec<Vec<Block>> {
        let blocks_about =
            |topic| entry_blocks(&Vec::from_iter(self.notes_about(topic)), Limit::of(topic), look);
        self.topics().into_iter().map(blocks_about).collect()
    }

    /// Says where the entries for a file of known issues are. Verbose output also has the entries,
    /// without indentation so that they can be pasted.
    pub(super) fn known_issue_blocks(&self, look: &Look) -> Vec<Block> {
        let entries = self.kinds.iter().map(|kind| &kind.known_issue);
        let entries = Vec::from_iter(entries.filter(|entry| !entry.is_empty()));
        let is_verbose = look.detail == Detail::Verbose;
        let place = match &self.known_issues_path {
            _ if entries.is_empty() => return Vec::new(),
            Some(path) => format!("entries for --known are in {}", one_line(path.display())),
            None if is_verbose => "add these entries to a file for --known".to_owned(),
            None => "--verbose prints the entries for --known".to_owned(),
        };
        let mut blocks = vec![Block::rows([Row::text("to waive", place).styled(Ink::Name)])];
        if is_verbose {
            blocks.extend(
                entries.into_iter().flat_map(|entry| [Block::Gap, Block::preformatted(entry)]),
            );
            blocks.push(Block::Gap);
        }
        blocks
    }

    fn tested_sections(&self, tested: &[Row]) -> Vec<Vec<Block>> {
        let mut blocks = Vec::new();
        if !self.properties.is_empty() {
            let title = format!("Properties: {}", properties::totals(&self.properties));
            let table = properties::terminal_table(&self.properties, MAX_PROPERTY_ROWS);
            blocks.push(vec![Block::Gap, Block::section(title, table)]);
        }
        if !tested.is_empty() {
            let rows = Block::Rows { rows: tested.to_vec(), label_width: COVERAGE_LABEL_WIDTH };
            blocks.push(vec![Block::Gap, Block::section("Coverage", [rows])]);
        }
        blocks
    }
}

/// Joins `sections` in at most `room` lines, by cutting the longest ones.
fn fit(sections: &[Styled], room: usize) -> Styled {
    let lengths = Vec::from_iter(sections.iter().map(|section| section.lines().count()));
    let fits =
        |limit: &usize| lengths.iter().map(|length| length.min(limit)).sum::<usize>() <= room;
    let limit = (1..=lengths.iter().sum()).rfind(fits).unwrap_or(1);
    let mut text = Styled::default();
    for (section, length) in sections.iter().zip(&lengths) {
        let shown = if *length > limit { limit - 1 } else { *length };
        text += section.lines().take(shown).collect::<Styled>();
        if shown < *length {
            text += format!("and {} more lines (see --verbose)\n", length - shown);
        }
    }
    text
}

/// Returns the headings and facts of `entries`. An empty line precedes the first entry, and each
/// that has both.
fn entry_blocks(entries: &[&Entry], limit: Limit, look: &Look) -> Vec<Block> {
    let (shown, others) = limit.apply(entries, look);
    let is_block = |entry: &Entry| !entry.title.is_empty() && !entry.facts.is_empty();
    let mut blocks = Vec::new();
    for (index, entry) in shown.iter().enumerate() {
        if index == 0 || is_block(entry) {
            blocks.push(Block::Gap);
        }
        if !entry.title.is_empty() {
            let heading = brief::heading(entry, look);
            let lines = wrap_at_spaces(
                &heading,
                look.width.map_or(usize::MAX, |width| width.max(brief::MIN_WIDTH)),
            );
            blocks.extend(lines.into_iter().map(Block::line));
        }
        blocks.push(brief::rows(&entry.facts, look, limit.lines));
    }
    if !others.is_empty() && is_block(shown[0]) {
        blocks.push(Block::Gap);
    }
    blocks.extend(others.into_iter().map(Block::line));
    blocks
}
