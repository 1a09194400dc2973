//! Formats the results of `rashomon zoo` as a table, and the bug catalogue as text or Markdown.

use rashomon_harness::internal::judge::signature::Signature;
use rashomon_report::internal::document::markdown::to_markdown;
use rashomon_report::internal::document::table::{Column, Table};
use rashomon_report::internal::document::terminal::to_plain_text;
use rashomon_report::internal::document::text::Text;
use rashomon_report::internal::document::{Block, Row};
use rashomon_stores::internal::mutant::{BugSymptom, Mutant};

use super::Report;

/// Width of the label before the command that replays a run, in characters.
const REPLAY_LABEL_WIDTH: usize = 8;
/// Width of the indented labels in the catalogue, in characters.
const CATALOGUE_LABEL_WIDTH: usize = 10;

/// Formats `reports` as a table with a summary line. Only the wall-clock times, in the last column
/// and the summary, depend on the machine.
pub(crate) fn render(reports: &[Report], control_seeds: u64) -> String {
    let mut table = Table::new([
        Column::new("bug"),
        Column::numeric("seeds"),
        Column::numeric("virtual"),
        Column::new("seen as"),
        Column::numeric("ops"),
        Column::new("invariant"),
        Column::new("outcome"),
        Column::numeric("wall"),
    ]);
    for report in reports {
        table.push(format_row(report));
    }
    let mut blocks = vec![Block::Table(table)];
    for report in reports.iter().filter(|report| !report.fate.is_good()) {
        let what = report.sentence.as_deref().unwrap_or("not found within the time limit");
        let rows = vec![Row::lines("replay", report.replay.as_deref())];
        blocks.extend([
            Block::Gap,
            Block::line(format!("{}: {what}", report.mutant.name)),
            Block::Rows { rows, label_width: REPLAY_LABEL_WIDTH },
        ]);
    }
    blocks.extend([Block::Gap, Block::line(format_summary(reports, control_seeds))]);
    to_plain_text(&blocks)
}

fn format_row(report: &Report) -> [String; 8] {
    let operations = report.operations.map_or("-".to_owned(), |count| count.to_string());
    let invariant = report
        .invariant
        .as_ref()
        .map(|(seed, name)| format!("{}, seed {seed}", Signature::invariant_label(name)));
    [
        report.mutant.name.to_owned(),
        report.seeds.to_string(),
        format!("{:.0} s", report.virtual_s),
        report.shown.as_deref().map_or("-", Signature::invariant_label).to_owned(),
        operations,
        invariant.unwrap_or_else(|| "-".into()),
        report.fate.as_str().to_owned(),
        format!("{:.2} s", report.wall_s),
    ]
}

fn format_summary(reports: &[Report], control_seeds: u64) -> String {
    let (controls, mutants): (Vec<&Report>, Vec<&Report>) =
        reports.iter().partition(|report| report.mutant.is_control());
    let good = |reports: &[&Report]| reports.iter().filter(|r| r.fate.is_good()).count();
    let mut wall_times: Vec<f64> = mutants.iter().map(|report| report.wall_s).collect();
    wall_times.sort_unstable_by(f64::total_cmp);
    let (median, slowest) = (wall_times.get(wall_times.len() / 2), wall_times.last());
    format!(
        "{} of {} mutants caught (search time: median {:.2} s, maximum {:.2} s); \
         {} of {} controls had no false positive in {control_seeds} seeds each",
        good(&mutants),
        mutants.len(),
        median.copied().unwrap_or_default(),
        slowest.copied().unwrap_or_default(),
        good(&controls),
        controls.len(),
    )
}

/// Describes the expected symptom of `mutant`.
fn describe_symptom(mutant: &Mutant) -> String {
    match mutant.shows {
        BugSymptom::Anomaly(what) => what.to_owned(),
        BugSymptom::Broken(guarantee) => format!("not {guarantee}"),
        BugSymptom::Invariant(what) => format!("no client-visible anomaly: {what}"),
        BugSymptom::Nothing(why) => format!("no violation, as the change is harmless: {why}"),
    }
}

/// Formats the catalogue for a terminal.
pub(crate) fn catalogue<'a>(entries: impl Iterator<Item = &'a Mutant>) -> String {
    let mut blocks = Vec::new();
    for mutant in entries {
        let kind = if mutant.is_control() { "control" } else { "mutant" };
        blocks.push(Block::line(format!("{} ({kind}, {})", mutant.name, mutant.area.name())));
        let rows = vec![
            Row::text("  does", mutant.broken),
            Row::text("  source", mutant.wild),
            Row::text("  shows", describe_symptom(mutant)),
            Row::text("  fault", mutant.fault),
        ];
        blocks.push(Block::Rows { rows, label_width: CATALOGUE_LABEL_WIDTH });
    }
    to_plain_text(&blocks)
}

/// Formats the catalogue as the Markdown table in `docs/zoo.md`.
pub(crate) fn markdown<'a>(entries: impl Iterator<Item = &'a Mutant>) -> String {
    let headings = ["name", "area", "what it does", "source", "what it shows", "fault"];
    let mut table = Table::new(headings.map(Column::new));
    for mutant in entries {
        table.push([
            Text::code(mutant.name),
            Text::markdown(mutant.area.name()),
            Text::markdown(mutant.broken),
            Text::markdown(mutant.wild),
            Text::markdown(describe_symptom(mutant)),
            Text::markdown(mutant.fault),
        ]);
    }
    to_markdown(&[Block::Table(table)])
}
