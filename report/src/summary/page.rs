//! Arranges a summary as the `index.html` of its directory. It needs no scripts and no server.

use std::collections::BTreeSet;

use super::outcomes::OutcomeGrid;
use super::terminal::identity_text;
use super::{Entry, Layout, REPORT_FILE, SummaryView, Topic, link_into_run};
use crate::document::{Block, CodeKind, Text};
use crate::html::frame::Frame;
use crate::wording::properties;

impl SummaryView {
    /// Renders the summary as a page. Its links are relative to the directory of the runs.
    pub fn page(&self) -> String {
        let mut blocks = Vec::from_iter(self.outcomes.as_ref().map(OutcomeGrid::section));
        blocks.extend(self.overview.iter().cloned());
        let (about, class) = match self.layout {
            Layout::Compact => {
                blocks.extend(self.compact_sections());
                (&self.sentence, "")
            }
            Layout::Detailed | Layout::FirstViolation => {
                blocks.insert(0, Block::lead(&self.sentence));
                blocks.extend(self.detailed_sections());
                (&self.title, "hunt")
            }
        };
        blocks.push(Block::section("Coverage", [Block::rows(self.tested.clone())]));
        blocks.extend(self.figures.iter().cloned());
        let word = self.verdict.as_str();
        let frame = Frame {
            title: &format!("{word} · {}", self.title),
            verdict: self.verdict_kind(),
            heading: word,
            about: Text::from(about) + Text::line_break() + Text::classed("", &self.extent),
            class,
        };
        frame.around(&blocks)
    }

    fn compact_sections(&self) -> Vec<Block> {
        let mut sections: Vec<Block> = self.kinds.iter().map(example_section).collect();
        let leftovers = Block::preformatted(self.leftovers_text().trim());
        sections.push(Block::section("Not counted as violations", [leftovers]));
        sections.extend(self.notes_about(Topic::Inconclusive).map(example_section));
        let past = self.notes_about(Topic::Past).map(|past| past.with_trend(&past.page_title));
        sections.push(Block::section(Topic::Past.heading(), [Block::sentences(past)]));
        sections
    }

    fn detailed_sections(&self) -> Vec<Block> {
        let kind_section = |(number, kind): (usize, &Entry)| Block::Section {
            title: format!("{number}. {}", kind.with_trend(&kind.page_title)),
            id: kind_section_id(number),
            class: "finding",
            blocks: fact_blocks(kind),
        };
        let mut sections: Vec<Block> = (1..).zip(&self.kinds).map(kind_section).collect();
        sections.push(Block::section("Properties", properties::page_table(&self.properties)));
        let topics: BTreeSet<Topic> = self.notes.iter().map(|note| note.topic).collect();
        for topic in topics {
            let mut blocks = Vec::new();
            for entry in self.notes_about(topic) {
                if !entry.page_title.is_empty() {
                    blocks.push(Block::heading(3, entry.with_trend(&entry.page_title)));
                }
                blocks.extend(fact_blocks(entry));
            }
            sections.push(Block::section(topic.heading(), blocks));
        }
        sections
    }
}

/// Returns the identifier of the section about a kind of violation. The first has the `number` 1.
pub(crate) fn kind_section_id(number: usize) -> String {
    format!("finding-{number}")
}

/// Returns an entry's introduction, its facts, and its folded entry for a file of known issues.
fn fact_blocks(entry: &Entry) -> Vec<Block> {
    let facts = entry.facts.iter().filter_map(|fact| fact.page.clone());
    let summary = Text::from("Entry for a file of known issues (") + Text::code("--known") + ")";
    let mut blocks = entry.introduction.clone();
    blocks.push(Block::rows(facts.chain(entry.identity.iter().cloned())));
    blocks.push(Block::fold(summary, [Block::code(CodeKind::Log, &entry.known_issue)]));
    blocks
}

/// Returns a section about the first of several runs with the same outcome: its explanation, a link
/// to its report, and the command that reproduces it.
fn example_section(entry: &Entry) -> Block {
    let title = entry.with_trend(&entry.page_title);
    let Some(run) = &entry.example else { return Block::section(title, fact_blocks(entry)) };
    let mut blocks = vec![
        Block::paragraph(format!(
            "First seen with workload {} and seed {}: {}",
            run.workload, run.seed, run.why
        )),
        Block::preformatted(&run.proof),
        Block::preformatted(identity_text(entry)),
    ];
    if let Some(directory) = &run.run {
        let link = link_into_run(directory, REPORT_FILE, "Open this run's report");
        blocks.push(Block::paragraph(link));
    }
    let again = Text::classed("", "To repeat:") + Text::code(&run.command);
    blocks.push(Block::Paragraph { text: again, class: "again" });
    Block::section(title, blocks)
}
