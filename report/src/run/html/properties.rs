//! Renders a run's assertions and commands, and what surrounded each failure.

use maud::Html;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_harness::internal::results::statistics::Coverage;
use rashomon_harness::internal::run_files::logs;
use rashomon_harness::internal::text::figures::instant;
use rashomon_harness::internal::workload::commands::properties::{
    Failure, Properties, Property, PropertyKind,
};
use rashomon_harness::internal::workload::commands::{LOG_FILE, names_property};
use rashomon_harness::run::run_dir::RunDir;

use super::Page;
use crate::document::html::to_html;
use crate::document::text::Text;
use crate::document::wording::properties::{PropertyRow, page_table};
use crate::document::{Block, CodeKind, Row};

/// Maximum number of failures that are shown in detail.
const MAX_FAILURES: usize = 10;
/// Number of faults before a failure that are shown.
const FAULTS_SHOWN: usize = 5;
/// Number of bytes of each node's log around a failure that are shown.
const LOG_BYTES_SHOWN: u64 = 2_000;

/// Renders the section of a run's properties, or nothing if it has none.
pub(crate) fn render_section(properties: &Properties, run: &RunDir, page: &Page<'_>) -> Html {
    if properties.is_empty() {
        return Html::default();
    }
    let mut blocks = page_table(&PropertyRow::of_run(properties));
    for (property, failure) in shown_failures(properties) {
        let is_command = property.kind == PropertyKind::Command;
        let heading = match is_command {
            true => format!("First failure of {}", property.name),
            false => property.finding_name(),
        };
        let output = if is_command && has_quoted_output(page) { &[][..] } else { &failure.output };
        blocks.push(Block::heading(3, heading));
        blocks.push(failure_rows(property, failure, output, run, page.coverage));
    }
    if run.path().join(LOG_FILE).is_file() {
        let link = Text::link_to_file(LOG_FILE, LOG_FILE);
        blocks.push(Block::paragraph(Text::from("All output of the commands: ") + link + "."));
    }
    to_html(&[Block::section_with_id("properties", "Properties", blocks)])
}

fn shown_failures(properties: &Properties) -> impl Iterator<Item = (&Property, &Failure)> {
    let sorted = properties.sorted().into_iter();
    sorted.filter_map(|property| Some((property, property.failure.as_ref()?))).take(MAX_FAILURES)
}

/// Returns whether a finding already quotes a failed command.
fn has_quoted_output(page: &Page<'_>) -> bool {
    page.other_findings().any(|finding| {
        let is_about_command = finding.kind == FindingKind::RunFailed
            || finding.name.as_deref().is_some_and(names_property);
        is_about_command && !finding.details.is_empty()
    })
}

/// Returns the names of the findings whose output the section shows.
pub(crate) fn findings_with_output(properties: &Properties) -> Vec<String> {
    shown_failures(properties)
        .filter(|(property, failure)| {
            property.kind != PropertyKind::Command && !failure.output.is_empty()
        })
        .map(|(property, _)| property.finding_name())
        .collect()
}

fn failure_rows(
    property: &Property,
    failure: &Failure,
    output: &[String],
    run: &RunDir,
    coverage: &Coverage,
) -> Block {
    let time = failure.time_ns;
    let earlier = Vec::from_iter(coverage.actual_faults().filter(|fault| fault.from_ns <= time));
    let faults = earlier[earlier.len().saturating_sub(FAULTS_SHOWN)..].iter().map(|fault| {
        let end = fault
            .to_ns
            .filter(|end| *end <= time)
            .map_or("still active".to_owned(), |end| format!("until {}", instant(end)));
        format!("{}, {end}: {}", instant(fault.from_ns), fault.sentence)
    });
    let faults = if earlier.is_empty() { vec!["none".into()] } else { Vec::from_iter(faults) };
    let row = |label: &str, lines: &[String]| {
        Row::new(label, [Block::code(CodeKind::Log, lines.join("\n"))])
    };
    let mut rows = vec![
        row("Seen", &[format!("at {}, in {}", instant(time), failure.source)]),
        row("Location", property.location.as_slice()),
        row("Details", failure.details.as_slice()),
        row("Output", output),
        row("Latest faults", &faults),
    ];
    for node in logs::nodes(run) {
        let lines = logs::read(run, &node, &(time..=time), LOG_BYTES_SHOWN).unwrap_or_default();
        let lines = lines.iter().map(|line| format!("{} {}", instant(line.time_ns), line.text));
        rows.push(row(&format!("Log of {node}"), &Vec::from_iter(lines)));
    }
    Block::rows(rows)
}
