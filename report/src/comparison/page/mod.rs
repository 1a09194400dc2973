//! The HTML page of a comparison. It needs no scripts.

mod overview;
mod requests;
mod sections;
mod visibility;

use std::path::Path;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::text::figures::many;
use rashomon_search::comparison::Comparison;
use rashomon_search::comparison::anomalies::AnomalyCount;
use rashomon_search::comparison::hierarchy::Example;
use rashomon_search::comparison::summary::{RunLine, StoreSummary};

use crate::comparison::{
    comparison_title, describe_shared_inputs, faultless_note, format_settings, headline, summary,
    verdicts,
};
use crate::document::Block;
use crate::document::table::{Column, Table};
use crate::document::text::Text;
use crate::run::html::counterexample::displayed_operations;
use crate::run::html::counterexample::displayed_operations::DisplayedOperation;
use crate::run::html::counterexample::{counterexample_svg, cycle};
use crate::run::html::frame::Frame;
use crate::run::html::plots::fault_bands;
use crate::run::html::tables;

/// Renders the HTML page of a comparison, with links to the runs whose directories are inside
/// `place`.
pub fn render(comparison: &Comparison, place: &Path) -> String {
    let stores = &comparison.standings;
    let (title, settings) = (comparison_title(comparison), format_settings(&comparison.plan));
    let mut blocks = vec![
        Block::Figure(fault_bands::svg_definitions()),
        Block::note(format!("{title}. {settings}.")),
    ];
    for (verdict, why) in verdicts(comparison) {
        if verdict != VerdictKind::Valid {
            blocks.push(Block::lead(format!("{}: {why}", verdict.as_str())));
        }
    }
    blocks.push(summary::whole_table(comparison));
    blocks.push(Block::fold("What the columns mean", [summary::legend(comparison)]));
    blocks.extend(faultless_note(stores).map(|note| Block::note(format!("Note: {note}."))));
    blocks.extend(sections::warnings(stores));
    blocks.push(chart(|page| requests::draw_requests_over_time(page, comparison)));
    blocks.push(chart(|page| overview::draw_overview(page, comparison)));
    blocks.push(visibility::section(stores));
    blocks.extend(sections::anomalies(stores));
    blocks.extend([
        sections::guarantees(stores),
        Block::section("Summary", [Block::sentences(&comparison.sentences)]),
        sections::measurements(comparison),
    ]);
    blocks.extend(anomaly_examples(stores));
    for (column, store) in stores.iter().enumerate() {
        blocks.extend(counterexamples(column, store));
    }
    blocks.push(runs_section(comparison, place));

    let verdict = comparison.verdict();
    let met = format!("Every store {}", crate::comparison::describe_met_guarantees(stores));
    let about = match verdict {
        VerdictKind::Valid => &met,
        VerdictKind::Violation => "A store violated a guarantee that it claims",
        VerdictKind::Unknown => "Some stores could not be checked conclusively",
    };
    let names = stores.iter().map(|store| store.label.as_str()).collect::<Vec<_>>().join(" · ");
    let heading = headline(stores);
    let frame = Frame { title: &names, verdict, heading: &heading, about: about.into(), class: "" };
    frame.around(&blocks)
}

/// Returns the chart that `draw` writes.
fn chart(draw: impl FnOnce(&mut String)) -> Block {
    let mut html = String::new();
    draw(&mut html);
    Block::Figure(html)
}

fn anomaly_examples(stores: &[StoreSummary]) -> Vec<Block> {
    let mut blocks = Vec::new();
    for (column, store) in stores.iter().enumerate() {
        for (row, AnomalyCount { kind, example, .. }) in store.anomalies.iter().enumerate() {
            if let Some(example) = example {
                let title = format!("{}: a {}", store.label, kind.noun());
                blocks.push(example_section(&sections::anomaly_id(column, row), title, example));
            }
        }
    }
    blocks
}

/// Returns the counterexamples of the store in `column`. All but the first are folded.
fn counterexamples(column: usize, store: &StoreSummary) -> Vec<Block> {
    let mut guarantees: Vec<_> = store.ladder.0.iter().enumerate().collect();
    // Put claimed guarantees first, and then the strongest ones.
    sort::by(&mut guarantees, |(row, guarantee)| (!guarantee.given, *row));
    let mut blocks = Vec::new();
    for (row, guarantee) in guarantees {
        let Some(example) = &guarantee.example else { continue };
        let claim = if guarantee.given { "claims" } else { "does not claim" };
        let title =
            format!("{}: counterexample to {}, which it {claim}", store.label, guarantee.name);
        blocks.push(example_section(&sections::counterexample_id(column, row), title, example));
    }
    if blocks.len() > 1 {
        let others = blocks.split_off(1);
        let summary = format!("{} for {}", many(others.len(), "more counterexample"), store.label);
        blocks.push(Block::fold(summary, others));
    }
    blocks
}

fn example_section(id: &str, title: String, example: &Example) -> Block {
    let plain = |line| DisplayedOperation { line, role: None, culprit: false };
    let shown: Vec<DisplayedOperation<'_>> = match &example.counterexample {
        Some(counterexample) => displayed_operations::from_counterexample(counterexample),
        None => example.operations.iter().map(plain).collect(),
    };
    let figure = match &example.transactions {
        Some(violation) => cycle::render_cycle_figure(violation),
        None => format!(
            "<figure class=\"wide\"><div class=\"scroll\">{}</div></figure>{}",
            counterexample_svg::draw_counterexample(&shown, &example.coverage),
            tables::render_order_cycle(&example.cycle),
        ),
    };
    let anomaly = example.anomaly.map_or(String::new(), |name| format!("{}, ", name.as_str()));
    let origin = Text::small(format!("{anomaly}seed {}", example.seed));
    let table = format!("<div class=\"scroll\">{}</div>", tables::render_operation_table(&shown));
    let blocks = [
        Block::paragraph(Text::from(&example.why) + " " + origin),
        Block::Figure(figure),
        Block::fold("The operations in a table", [Block::Figure(table)]),
    ];
    Block::section_with_id(id, title, blocks)
}

fn runs_section(comparison: &Comparison, place: &Path) -> Block {
    let mut table = Table::new(["Run", "Verdict", "Reason"].map(Column::new));
    for store in &comparison.standings {
        let is_listed =
            |run: &RunLine| run.directory.is_some() || run.verdict != VerdictKind::Valid;
        for (run, kind) in store.all_runs().filter(|(run, _)| is_listed(run)) {
            let name = format!("{}{kind}, seed {}", store.label, run.seed);
            let name = match run.directory.as_deref().and_then(|path| path.strip_prefix(place).ok())
            {
                Some(path) => Text::link_to_file(path.join("report.html"), name),
                None => Text::from(name),
            };
            table.push([name, Text::from(run.verdict.as_str()), Text::from(&run.why)]);
        }
    }
    let introduction = Text::from(describe_shared_inputs(comparison) + ". To repeat: ")
        + Text::code(&comparison.reproduce);
    // Another build may have generated other faults from the same plan.
    let plan = Some(&comparison.plan).filter(|plan| plan.digest() == comparison.digest);
    let schedule = plan.map(|plan| Block::preformatted(plan.generate(plan.seed).1.to_string()));
    let data = Text::link_to_file("comparison.json", "comparison.json");
    let mut blocks = vec![Block::paragraph(introduction)];
    if let Some(schedule) = schedule {
        blocks.extend([schedule, Block::note("These times include one second of warm-up.")]);
    }
    blocks.extend([Block::Table(table), Block::paragraph(Text::from("Data: ") + data + ".")]);
    Block::section("Runs", blocks)
}
