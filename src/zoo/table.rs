//! Formats the results of `rashomon zoo` as a table, and the bug catalogue as text or Markdown.

use std::fmt::Write as _;

use rashomon_simulator::labels;
use rashomon_stores::catalogue::{BugSymptom, Mutant};

use super::Report;

/// Formats `reports` as a table with a summary line. Only the wall-clock times, in the last column
/// and the summary, depend on the machine.
pub fn render(reports: &[Report], control_seeds: u64) -> String {
    let rows: Vec<[String; 8]> = reports.iter().map(format_row).collect();
    let head = ["bug", "seeds", "virtual", "seen as", "ops", "invariant", "outcome", "wall"];
    let head = head.map(str::to_owned);
    let width = |column: usize| {
        let cells = rows.iter().chain([&head]).map(|row| row[column].chars().count());
        cells.max().unwrap_or_default()
    };
    let widths: [usize; 8] = std::array::from_fn(width);
    let mut text = String::new();
    for row in [&head].into_iter().chain(&rows) {
        let cells = row.iter().zip(widths).enumerate().map(|(column, (cell, width))| {
            // Right-align the numeric columns.
            if [1, 2, 4, 7].contains(&column) {
                format!("{cell:>width$}")
            } else {
                format!("{cell:width$}")
            }
        });
        let line = cells.collect::<Vec<_>>().join("  ");
        let _ = writeln!(text, "{}", line.trim_end());
    }
    for report in reports.iter().filter(|report| !report.fate.is_good()) {
        let what = report.sentence.as_deref().unwrap_or("not found within the time limit");
        let _ = writeln!(text, "\n{}: {what}", report.mutant.name);
        if let Some(replay) = &report.replay {
            let _ = writeln!(text, "replay  {replay}");
        }
    }
    let _ = writeln!(text, "\n{}", format_summary(reports, control_seeds));
    text
}

fn format_row(report: &Report) -> [String; 8] {
    let operations = report.operations.map_or("-".to_owned(), |count| count.to_string());
    let invariant =
        report.invariant.map(|(seed, name)| format!("{}, seed {seed}", labels::invariant(name)));
    [
        report.mutant.name.to_owned(),
        report.seeds.to_string(),
        format!("{:.0} s", report.virtual_s),
        report.shown.as_deref().map_or("-", labels::invariant).to_owned(),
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
pub fn catalogue<'a>(entries: impl Iterator<Item = &'a Mutant>) -> String {
    let mut text = String::new();
    for mutant in entries {
        let kind = if mutant.is_control() { "control" } else { "mutant" };
        let _ = writeln!(text, "{} ({kind}, {})", mutant.name, mutant.area.name());
        let _ = writeln!(text, "  does    {}", mutant.broken);
        let _ = writeln!(text, "  source  {}", mutant.wild);
        let _ = writeln!(text, "  shows   {}", describe_symptom(mutant));
        let _ = writeln!(text, "  fault   {}", mutant.fault);
    }
    text
}

/// Formats the catalogue as the Markdown table in `docs/zoo.md`.
pub fn markdown<'a>(entries: impl Iterator<Item = &'a Mutant>) -> String {
    let mut text =
        String::from("| name | area | what it does | source | what it shows | fault |\n");
    text += "|---|---|---|---|---|---|\n";
    for mutant in entries {
        let Mutant { name, broken, wild, fault, .. } = mutant;
        let (area, shows) = (mutant.area.name(), describe_symptom(mutant));
        let _ = writeln!(text, "| `{name}` | {area} | {broken} | {wild} | {shows} | {fault} |");
    }
    text
}
