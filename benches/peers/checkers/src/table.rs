//! Formats the measurements as Markdown tables.

use std::fmt::Write;

use crate::compare::{Outcome, Row, TOOLS, name, seconds};
use crate::end_to_end::{Recorded, Run};
use crate::workload::Workload;

/// All measurements of one benchmark run.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) compared: Vec<(Workload, Vec<Row>)>,
    pub(crate) runs: Vec<Run>,
    pub(crate) recorded: Option<Recorded>,
}

impl Report {
    /// Renders all tables.
    pub(crate) fn markdown(&self) -> String {
        let mut text = String::new();
        for (workload, rows) in &self.compared {
            let _ = writeln!(text, "### {}\n\n{}", workload.title(), comparison_table(rows));
        }
        text += "### Cost per operation\n\n";
        text += &self.per_operation_table();
        if !self.runs.is_empty() || self.recorded.is_some() {
            text += "\n### End-to-end runs\n\n| run | time |\n|---|---:|\n";
        }
        for run in &self.runs {
            let _ = writeln!(
                text,
                "| `rashomon check` of {} operations, {} ({} MB), wall-clock time | {} |",
                format_thousands(run.operations),
                run.format,
                run.bytes / 1_000_000,
                seconds(run.seconds),
            );
        }
        if let Some(recorded) = self.recorded {
            let (files, operations) = (recorded.files, format_thousands(recorded.operations));
            let timings =
                [("checked", recorded.decided), ("checked and explained", recorded.explained)];
            for (label, time) in timings {
                let time = seconds(time);
                let _ = writeln!(
                    text,
                    "| all {files} recorded etcd logs ({operations} operations) {label}, one core | {time} |"
                );
            }
        }
        text
    }

    /// Renders Rashomon's time and memory per operation, for histories of at least 10,000
    /// operations.
    fn per_operation_table(&self) -> String {
        let mut text = String::from(
            "| workload | operations | checking | loading `.rash` | memory |\n|---|---:|---:|---:|---:|\n",
        );
        for (workload, rows) in &self.compared {
            for row in rows.iter().filter(|row| row.operations >= 10_000) {
                let Some(cost) = row.results[0].cost() else { continue };
                let operations = row.operations as f64;
                let per_op = |seconds: f64| format!("{:.1} ns", seconds * 1e9 / operations);
                // For small histories, the process's fixed overhead dominates memory use.
                let memory = cost.memory.filter(|_| row.operations >= 100_000);
                let memory = memory.map_or("–".to_owned(), |bytes| {
                    format!("{:.0} B", bytes as f64 / operations)
                });
                let _ = writeln!(
                    text,
                    "| {} | {} | {} | {} | {memory} |",
                    workload.title(),
                    format_thousands(row.operations),
                    per_op(cost.checking),
                    per_op(cost.loading),
                );
            }
        }
        text
    }
}

/// Renders each checker's time and its ratio to Rashomon's.
fn comparison_table(rows: &[Row]) -> String {
    let names = TOOLS.map(name).join(" | ");
    let mut text = format!("| operations | {names} |\n|---:{}|\n", "|---:".repeat(TOOLS.len()));
    for row in rows {
        let [ours, peers @ ..] = &row.results;
        let cells: Vec<String> = peers.iter().map(|peer| cell_with_ratio(ours, peer)).collect();
        let _ = writeln!(
            text,
            "| {} | {ours} | {} |",
            format_thousands(row.operations),
            cells.join(" | ")
        );
    }
    text
}

fn cell_with_ratio(ours: &Outcome, peer: &Outcome) -> String {
    match (ours.cost(), peer.cost()) {
        (Some(ours), Some(cost)) => {
            let ratio = cost.checking / ours.checking;
            let ratio =
                if ratio < 10.0 { format!("{ratio:.1}") } else { format_thousands(ratio as usize) };
            format!("{peer} ({ratio} ×)")
        }
        _ => peer.to_string(),
    }
}

/// Formats a number with a comma as the thousands separator.
pub(crate) fn format_thousands(number: usize) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}
