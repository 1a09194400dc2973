//! Arranges a summary as the `index.html` of its directory: whether the runs passed, what makes them
//! fail, and what they tested. Only the grid of seeds needs a script, and nothing needs a server.

use std::path::{Path, PathBuf};

use maud::html;
use rashomon_checker::VerdictKind;
use rashomon_harness::internal::text::figures::count;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_search::triage::record::Ending;

use super::entry::{Entry, REPORT_FILE};
use super::fact::{Fact, Value};
use super::figures::Runs;
use super::figures::faults::Faults;
use super::figures::performance::Performance;
use super::figures::seeds::Grid;
use super::outcomes::OutcomeGrid;
use super::stage::{Stage, summary_page};
use super::{SummaryView, Topic};
use crate::document::html::{inline, is_empty};
use crate::document::text::Text;
use crate::document::wording::properties;
use crate::document::{Block, CodeKind};
use crate::run::html::excerpt::Excerpt;
use crate::run::html::frame::Frame;
use crate::run::html::markup::json_block;
use crate::run::html::plots::fault_bands::svg_definitions;
use crate::summary::campaign::short;

/// Number of kinds of violation whose counterexample is drawn. The others keep its text form.
const DRAWINGS_MAX: usize = 30;
/// Number of guarantees, or of faults that were never tested, that the top of the page names.
const NAMES_MAX: usize = 4;

impl SummaryView {
    /// Renders the summary as a page without the figures of its runs. Its links are relative to the
    /// directory of the runs.
    pub fn page(&self) -> String {
        let mut blocks = vec![self.lead(), self.remarks()];
        blocks.extend(self.kind_sections(None));
        blocks.extend(self.outcomes.as_ref().map(OutcomeGrid::section));
        blocks.extend(self.coverage_sections());
        blocks.extend(self.last_sections());
        self.framed(&blocks, None, Stage::Finished)
    }

    /// Renders the summary of `runs` as a page, with their grid, faults and plots.
    pub fn page_with_runs(&self, runs: &Runs<'_>, stage: Stage) -> String {
        let mut view = self.clone();
        view.remove_dead_links(runs.directory());
        view.render_with_runs(runs, stage)
    }

    /// Removes the links to files that are not in `directory`, the directory of the runs. A run may
    /// have been deleted, or may have failed before it had a report.
    pub fn remove_dead_links(&mut self, directory: &Path) {
        self.move_links(|file| directory.join(file).is_file().then(|| file.to_owned()));
    }

    /// Replaces the file of each link with the result of `locate`, or else removes the link.
    pub fn move_links(&mut self, locate: impl Fn(&Path) -> Option<PathBuf>) {
        let entries =
            self.kinds.iter_mut().chain(self.notes.iter_mut().map(|note| &mut note.entry));
        for fact in entries.flat_map(|entry| &mut entry.facts) {
            if let Value::Links(links) = &mut fact.value {
                links.retain_mut(|link| locate(&link.file).map(|file| link.file = file).is_some());
            }
        }
    }

    fn render_with_runs(&self, runs: &Runs<'_>, stage: Stage) -> String {
        let (faults, performance) = (Faults::of(runs), Performance::of(runs));
        let grid = Grid::of(runs, &self.kinds, &performance, stage == Stage::Running);
        let counts = self.outcomes.as_ref().map(OutcomeGrid::fold);
        let seeds = Vec::from_iter(grid.blocks().into_iter().chain(counts));
        let fault_blocks = faults.blocks();
        // An empty section is left out of the page.
        let has_section = |id: &str| match id {
            "seeds" => !seeds.is_empty(),
            "faults" => !fault_blocks.is_empty(),
            _ => !performance.blocks.is_empty(),
        };
        let mut blocks = Vec::from_iter(stage.note(&runs.progress()));
        if stage == Stage::Finished || !runs.is_empty() {
            blocks.extend([self.lead(), key_figures(runs, &faults, &has_section), self.remarks()]);
        }
        blocks.extend(self.kind_sections(Some(runs)));
        blocks.push(Block::section_with_id("seeds", "Runs by seed", seeds));
        blocks.push(Block::section_with_id("faults", "Faults", fault_blocks));
        blocks.extend(self.coverage_sections());
        let title = "Availability and latency";
        blocks.push(Block::section_with_id("performance", title, performance.blocks));
        blocks.extend(self.last_sections());
        self.framed(&blocks, Some(&grid), stage)
    }

    /// Before the end, only a violation is a verdict.
    fn framed(&self, blocks: &[Block], grid: Option<&Grid>, stage: Stage) -> String {
        let (word, verdict) = match stage.word().filter(|_| self.verdict != Ending::Violation) {
            Some(word) => (word, VerdictKind::Unknown),
            None => (self.verdict.as_str(), self.verdict_kind()),
        };
        let about = match self.extent.contains(&self.title) {
            true => Text::from(&self.extent),
            false => Text::from(&self.title) + Text::line_break() + Text::classed("", &self.extent),
        };
        let frame = Frame {
            verdict,
            heading: html! { (word) },
            about: inline(&about),
            class: Some("summary"),
        };
        let data = grid.map(|grid| json_block("summary", grid));
        summary_page(&format!("{word} · {}", self.title), frame, blocks, data)
    }

    fn lead(&self) -> Block {
        Block::lead(Text::strong(&self.headline) + " " + Text::classed("", &self.sentence))
    }

    /// Returns one line for each topic of the notes, which links to its section.
    fn remarks(&self) -> Block {
        let remark = |topic: Topic| {
            let notes = self.notes_about(topic).count();
            let number = if notes > 1 { format!(" ({notes})") } else { String::new() };
            let heading = Text::strong(format!("{}{number}", topic.heading()));
            let first = self.notes_about(topic).next().map_or(String::new(), gist);
            Text::link_to_section(&topic_section_id(topic), heading) + " " + short(&first)
        };
        Block::List { items: self.topics().into_iter().map(remark).collect(), class: "remarks" }
    }

    fn kind_sections(&self, runs: Option<&Runs<'_>>) -> Vec<Block> {
        let mut blocks = self.overview.clone();
        if blocks.is_empty() && self.kinds.len() > 1 {
            let link = |(number, kind): (usize, &Entry)| {
                let heading = format!("{number}. {}", kind.heading());
                Text::link_to_section(&kind_section_id(number), heading)
            };
            let items = (1..).zip(&self.kinds).map(link).collect();
            blocks.push(Block::List { items, class: "kind-links" });
        }
        if runs.is_some() && !self.kinds.is_empty() {
            blocks.push(Block::Figure(svg_definitions()));
        }
        for (number, kind) in (1..).zip(&self.kinds) {
            let directory = kind.run.as_ref().and_then(|run| runs?.find(run));
            let facts = Vec::from_iter(&kind.facts);
            let drawn = directory.filter(|_| number <= DRAWINGS_MAX);
            let excerpt = drawn.and_then(|directory| read_excerpt(kind, &directory));
            let mut contents = explained(&facts, excerpt);
            contents.push(known_issue_fold(kind));
            let prefix = if self.kinds.len() > 1 { format!("{number}. ") } else { String::new() };
            blocks.push(Block::Section {
                title: prefix + &kind.heading(),
                id: kind_section_id(number),
                class: "finding",
                blocks: contents,
            });
        }
        blocks
    }

    fn coverage_sections(&self) -> [Block; 2] {
        [
            Block::section("Properties", properties::page_table(&self.properties)),
            Block::section_with_id("coverage", "Coverage", [Block::rows(self.tested.clone())]),
        ]
    }

    /// Returns the notes, and the command's own figures.
    fn last_sections(&self) -> Vec<Block> {
        let mut sections = Vec::new();
        for topic in self.topics() {
            let mut blocks = Vec::new();
            for entry in self.notes_about(topic) {
                if !entry.title.is_empty() {
                    blocks.push(Block::heading(3, entry.heading()));
                }
                blocks.push(Block::rows(entry.facts.iter().map(Fact::row)));
                blocks.push(known_issue_fold(entry));
            }
            let id = topic_section_id(topic);
            sections.push(Block::section_with_id(&id, topic.heading(), blocks));
        }
        sections.extend(self.figures.iter().cloned());
        sections
    }
}

/// Returns the identifier of the section about a kind of violation. The first has the `number` 1.
pub(crate) fn kind_section_id(number: usize) -> String {
    format!("finding-{number}")
}

fn topic_section_id(topic: Topic) -> String {
    topic.heading().to_lowercase().replace(' ', "-")
}

/// Returns a note's heading, or else its first sentence.
fn gist(note: &Entry) -> String {
    match note.facts.first().map(|fact| &fact.value) {
        Some(Value::Prose(lines)) if note.title.is_empty() => lines.join(" "),
        _ => note.heading(),
    }
}

/// Returns a line that sums up what was tested, with links to the sections that say more.
fn key_figures(runs: &Runs<'_>, faults: &Faults, has_section: &dyn Fn(&str) -> bool) -> Block {
    let figure = |label: &str, section: &str, value: String| {
        let value = Text::strong(value);
        let value =
            if has_section(section) { Text::link_to_section(section, value) } else { value };
        Text::classed("", label) + " " + value
    };
    let mut items = vec![figure("Tested", "seeds", runs.subjects())];
    items.extend(first_names(runs.guarantees()).map(|names| figure("Checked", "seeds", names)));
    items.extend(runs.cluster_sizes().map(|sizes| figure("Nodes", "seeds", sizes)));
    items.push(figure("Operations", "performance", count(runs.operations())));
    items.push(figure("Effective faults", "faults", count(faults.effective())));
    let never = Vec::from_iter(faults.never_tested().into_iter().map(str::to_owned));
    items.extend(first_names(never).map(|names| figure("Faults not tested", "faults", names)));
    Block::List { items, class: "facts" }
}

/// Lists the first of `names`, and counts the others. Returns `None` if there are none.
fn first_names(mut names: Vec<String>) -> Option<String> {
    if names.len() > NAMES_MAX {
        let others = names.split_off(NAMES_MAX - 1).len();
        names.push(format!("{others} more"));
    }
    (!names.is_empty()).then(|| names.join(", "))
}

/// Explains the violation of `kind` as the report in `directory` does, if its results can be read.
fn read_excerpt(kind: &Entry, directory: &Path) -> Option<Excerpt> {
    let mut results = Results::read(&RunDir::open(directory)).ok()??;
    let explained = |results: &Results| results.first_violated().map(|row| row.guarantee.clone());
    if let Some(guarantee) = &kind.guarantee {
        let first = explained(&results);
        results.focus_on(guarantee);
        // A kind has no proof if the run's own counterexample is of a violation that was waived.
        let has_proof = kind.facts.iter().any(Fact::has_proof);
        if !has_proof && explained(&results).is_some_and(|shown| shown != *guarantee) {
            return None;
        }
        // The stored cause is that of the first violation.
        if explained(&results) != first {
            results.cause = None;
        }
    }
    Some(Excerpt::of(&results, &Path::new(kind.run.as_ref()?).join(REPORT_FILE)))
}

/// Returns `facts`, with `excerpt` in the place of their counterexample.
fn explained(facts: &[&Fact], excerpt: Option<Excerpt>) -> Vec<Block> {
    let rows = |facts: &[&Fact]| Block::rows(facts.iter().map(|fact| fact.row()));
    let position = facts.iter().position(|fact| fact.is_counterexample());
    let Some((position, excerpt)) = position.zip(excerpt) else { return vec![rows(facts)] };
    let Excerpt { drawing, cause } = excerpt;
    let rest = position + usize::from(!is_empty(&drawing));
    let figure = Block::Figure(html! { (drawing) (cause) });
    vec![rows(&facts[..position]), figure, rows(&facts[rest..])]
}

fn known_issue_fold(entry: &Entry) -> Block {
    let summary = Text::from("Entry for a file of known issues (") + Text::code("--known") + ")";
    Block::fold(summary, [Block::code(CodeKind::Log, &entry.known_issue)])
}
