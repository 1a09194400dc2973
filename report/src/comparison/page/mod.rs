//! The HTML page of a comparison. It needs no scripts.

mod overview;
mod requests;
mod sections;
mod visibility;

use std::path::Path;

use maud::html;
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
use crate::document::html::{folded_section, to_html};
use crate::document::table::{Column, Table};
use crate::document::text::Text;
use crate::run::html::counterexample::{cycle, displayed_operations, figure};
use crate::run::html::frame::{Frame, Shell, verdict_class};
use crate::run::html::plots::fault_bands;
use crate::run::html::timeline::axis_unit::AxisUnit;
use crate::run::html::{assets, tables};

/// Renders the HTML page of a comparison, with links to the runs whose directories are inside
/// `place`. The page begins with the `note`, if there is one.
pub fn render(comparison: &Comparison, place: &Path, note: Option<Block>) -> String {
    let stores = &comparison.standings;
    let (title, settings) = (comparison_title(comparison), format_settings(&comparison.plan));
    let mut blocks = Vec::from_iter(note);
    blocks.push(Block::Figure(fault_bands::svg_definitions()));
    blocks.push(Block::note(format!("{title}. {settings}.")));
    for (verdict, why) in verdicts(comparison) {
        if verdict != VerdictKind::Valid {
            blocks.push(Block::lead(format!("{}: {why}", verdict.as_str())));
        }
    }
    blocks.push(summary::whole_table(comparison));
    blocks.push(Block::fold("What the columns mean", [summary::legend(comparison)]));
    blocks.extend(faultless_note(stores).map(|note| Block::note(format!("Note: {note}."))));
    blocks.extend(sections::warnings(stores));
    blocks.push(Block::Figure(requests::draw_requests_over_time(comparison)));
    blocks.push(Block::Figure(overview::draw_overview(comparison)));
    blocks.push(visibility::section(stores));
    blocks.extend(sections::anomalies(stores));
    blocks.extend([
        sections::guarantees(stores),
        Block::section(
            "Summary",
            [Block::sentences(comparison.sentences.iter().map(Text::explained))],
        ),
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
    let frame =
        Frame { verdict, heading: html! { (heading) }, about: html! { (about) }, class: None };
    Shell::new(&names, verdict_class(verdict), assets::STYLE)
        .around(frame.around(&to_html(&blocks)))
}

/// Returns a section that is closed until the reader opens it, or follows a link to `id`.
fn folded(id: &str, title: &str, blocks: &[Block]) -> Block {
    Block::Figure(folded_section(id, title, &to_html(blocks)))
}

fn anomaly_examples(stores: &[StoreSummary]) -> Vec<Block> {
    let mut blocks = Vec::new();
    for (column, store) in stores.iter().enumerate() {
        for (row, AnomalyCount { kind, example, .. }) in store.anomalies.iter().enumerate() {
            if let Some(example) = example {
                let title = format!("{}: example of a {}", store.label, kind.noun());
                blocks.push(folded(
                    &sections::anomaly_id(column, row),
                    &title,
                    &example_blocks(example),
                ));
            }
        }
    }
    blocks
}

/// Returns the counterexamples of the store in `column`. Those to guarantees that it does not claim are
/// in one fold.
fn counterexamples(column: usize, store: &StoreSummary) -> Vec<Block> {
    let mut guarantees: Vec<_> = store.ladder.0.iter().enumerate().collect();
    // Put claimed guarantees first, and then the strongest ones.
    sort::by(&mut guarantees, |(row, guarantee)| (!guarantee.given, *row));
    let (mut claimed, mut others) = (Vec::new(), Vec::new());
    for (row, guarantee) in guarantees {
        let Some(example) = &guarantee.example else { continue };
        let claim = if guarantee.given { "claims" } else { "does not claim" };
        let title =
            format!("{}: counterexample to {}, which it {claim}", store.label, guarantee.name);
        let blocks = if guarantee.given { &mut claimed } else { &mut others };
        let id = sections::counterexample_id(column, row);
        blocks.push(Block::section_with_id(&id, title, example_blocks(example)));
    }
    let title = format!(
        "{}: {} to guarantees that it does not claim",
        store.label,
        many(others.len(), "counterexample")
    );
    claimed.push(folded(&format!("unclaimed-{column}"), &title, &others));
    claimed
}

fn example_blocks(example: &Example) -> [Block; 3] {
    let counterexample = example.counterexample.as_ref();
    let shown = match counterexample {
        Some(counterexample) => displayed_operations::from_counterexample(counterexample),
        None => displayed_operations::from_lines(&example.operations),
    };
    let drawing = match &example.transactions {
        Some(violation) => cycle::render_cycle_figure(violation),
        None => html! {
            (figure::render(None, &shown, &example.coverage, AxisUnit::Time))
            (tables::render_order_cycle(&example.cycle))
        },
    };
    let origin = Text::small(format!("seed {}", example.seed));
    let table = tables::render_operation_table(&shown, AxisUnit::Time);
    [
        Block::paragraph(Text::explained(&example.why) + " " + origin),
        Block::Figure(drawing),
        Block::fold("The operations in a table", [Block::Figure(table)]),
    ]
}

fn runs_section(comparison: &Comparison, place: &Path) -> Block {
    let mut table = Table::new(["Run", "Verdict", "Reason"].map(Column::new)).with_class("runs");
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
