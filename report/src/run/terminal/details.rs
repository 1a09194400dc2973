//! The `--verbose` details of a run: operation counts, faults, guarantees and the counterexample.

use std::time::Duration;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::guarantees::{self, Status};
use rashomon_harness::internal::events::fault_log::MemoryUse;
use rashomon_harness::internal::notes::note::{Note, NoteKind};
use rashomon_harness::internal::results::statistics::Coverage;
use rashomon_harness::internal::text::figures::size;
use rashomon_harness::results::Results;

use super::proof::counterexample;
use crate::document::table::{Column, Table};
use crate::document::terminal::to_plain_text;
use crate::document::wording::properties::outcome_words;
use crate::document::wording::unclaimed;
use crate::document::{Block, Row};

/// Width of the column of operation types, in characters.
const FUNCTION_WIDTH: usize = 7;
/// Width of the column of guarantees, in characters.
const GUARANTEE_WIDTH: usize = 22;

/// Formats all details of a run as plain text, except the verdict line.
pub(super) fn format_details(results: &Results) -> String {
    let mut rows = vec![operations_row(results)];
    let (noun, _) = outcome_words(&results.model);
    rows.extend(fault_and_election_rows(&results.coverage, results.plan.time_limit(), noun));
    rows.push(recovery_row(results));
    rows.push(Row::lines("memory", format_memory_use(&results.coverage.memory)));
    rows.extend(results.warnings.iter().map(|warning| Row::text("documented", warning)));
    rows.extend(labelled_notes(results).map(|(label, note)| Row::text(label, &note.text)));
    if let Some(signal) = &results.stopped_by {
        rows.push(Row::text("stopped", format!("early, by {signal}")));
    }
    rows.push(guarantees_row(results));
    let mut blocks = vec![Block::Gap, Block::rows(rows)];
    let shown = counterexample(results);
    if !shown.is_empty() {
        blocks.extend([Block::Gap, Block::line(shown.trim_end())]);
    }
    // Print the full explanation, because the verdict line abbreviates it.
    if results.verdict == VerdictKind::Violation {
        blocks.extend([Block::Gap, Block::line(&results.why)]);
    }
    // Explain a counterexample to a guarantee that the store does not claim. Isolation levels need
    // no explanation, because their counterexamples name the anomaly.
    let allowed = results.explained().filter(|row| !row.given && row.transactions.is_none());
    if let Some(why) = allowed.and_then(|row| row.why.as_ref()) {
        blocks.extend([Block::Gap, Block::rows([Row::text("allowed", why)])]);
    }
    to_plain_text(&blocks)
}

fn operations_row(results: &Results) -> Row {
    let [operations, ok, fail, info] = results.totals();
    let totals = format!("{operations}: {ok} ok, {fail} failed, {info} indeterminate");
    let mut table =
        Table::new([Column::new("").fixed_width(FUNCTION_WIDTH).gap(1), Column::new("")]);
    for function in &results.functions {
        let (ok, fail, info) = (function.ok, function.fail, function.info);
        let counts = format!("{ok} ok, {fail} failed, {info} indeterminate");
        let latency = function.latency.map_or(String::new(), |latency| {
            let ms = |ns: u64| ns as f64 / 1e6;
            let (p50, p99, max) = (ms(latency.p50_ns), ms(latency.p99_ns), ms(latency.max_ns));
            format!("; p50 {p50:.1} ms, p99 {p99:.1} ms, max {max:.0} ms")
        });
        table.push([function.f.to_string(), counts + &latency]);
    }
    Row::new(
        if results.plan.workload.is_self_checked() { "commands" } else { "operations" },
        [Block::line(totals), Block::Table(table)],
    )
}

fn recovery_row(results: &Results) -> Row {
    let recovery = match (results.recovery.took_ms, &results.recovery.missing) {
        (Some(ms), _) => format!(
            "the cluster was serving again {:.1} s after the workload ended",
            ms as f64 / 1e3
        ),
        (None, Some(missing)) => {
            format!("did not recover: {}", missing.lines().next().unwrap_or_default())
        }
        (None, None) => "unknown: the run ended before recovery was checked".to_owned(),
    };
    Row::text("recovery", recovery)
}

/// Formats each process's memory use at the first and the last sample: `n1 9.1 to 9.6 MiB`.
fn format_memory_use(readings: &[MemoryUse]) -> Option<String> {
    let [first, .., last] = readings else { return None };
    let process = |(name, bytes): (&String, &u64)| {
        let size = |bytes: u64| size(usize::try_from(bytes).unwrap_or(usize::MAX));
        let (from, to) = (size(*first.bytes.get(name)?), size(*bytes));
        let (number, unit) = from.split_once(' ')?;
        let from = if to.ends_with(unit) { number } else { &from };
        Some(format!("{name} {from} to {to}"))
    };
    Some(last.bytes.iter().filter_map(process).collect::<Vec<_>>().join(", "))
}

/// Lists the guarantees that are claimed or were not met. The row is empty if only one guarantee was
/// checked.
fn guarantees_row(results: &Results) -> Row {
    let mut table =
        Table::new([Column::new("").fixed_width(GUARANTEE_WIDTH).gap(1), Column::new("")]);
    let explained = results.explained();
    let rows = || results.guarantees.iter();
    let is_listed = |row: &&guarantees::Row| {
        rows().count() > 1 && (row.given || row.verdict == Status::Violated)
    };
    for row in rows().filter(is_listed) {
        // The explanation for this guarantee is printed after the table, so do not repeat it here.
        let is_repeated = Some(row) == explained;
        let claim = if row.given { "" } else { " (not claimed)" };
        let status = format!("{}{claim}", unclaimed::guarantee_status(row));
        let remark = match &row.why {
            _ if is_repeated => format!("{status}, see below"),
            _ if row.verdict == Status::Held => row.summary(),
            Some(why) => format!("{status}: {why}"),
            None => status,
        };
        table.push([row.guarantee.to_string(), remark]);
    }
    Row::new("guarantees", [Block::Table(table)])
}

/// The label of a figure that is of no special kind.
pub(crate) const MEASURED: &str = "measured";

/// Maximum number of faults that are listed individually.
const MAX_FAULTS_LISTED: usize = 20;

/// Returns each of the run's notes with its label, except the warnings. The measurements come first,
/// and share one label.
pub(crate) fn labelled_notes(results: &Results) -> impl Iterator<Item = (&'static str, &Note)> {
    let mut notes: Vec<&Note> = results.notes.iter().filter(|note| !note.is_warning()).collect();
    notes.sort_by_key(|note| note.kind != NoteKind::Measurement);
    notes.into_iter().enumerate().map(|(index, note)| {
        let label = match note.kind {
            NoteKind::Measurement if index == 0 => MEASURED,
            NoteKind::Measurement => "",
            NoteKind::NodeData => "data",
            NoteKind::Services => "services",
            NoteKind::Settings => "settings",
            NoteKind::Background => "background",
            NoteKind::Clocks => "clocks",
            NoteKind::Response => "response",
            _ => "note",
        };
        (label, note)
    })
}

/// Formats the kinds of fault that were injected: `cut 2 times, kill`.
fn format_fault_kinds(coverage: &Coverage) -> String {
    let mut kinds: Vec<(&str, usize)> = Vec::new();
    for fault in coverage.actual_faults() {
        let verb = fault.kind.as_str();
        match kinds.iter_mut().find(|(kind, _)| *kind == verb) {
            Some((_, times)) => *times += 1,
            None => kinds.push((verb, 1)),
        }
    }
    let describe = |(kind, times): &(&str, usize)| match times {
        1 => (*kind).to_owned(),
        _ => format!("{kind} {times} times"),
    };
    kinds.iter().map(describe).collect::<Vec<_>>().join(", ")
}

/// Formats the number of faults, their kinds, and how many took effect. The kinds come last only if
/// all faults took effect, as they would otherwise read as those that did.
pub(super) fn format_faults(coverage: &Coverage) -> String {
    let faults = coverage.actual_faults().count();
    let kinds = format_fault_kinds(coverage);
    let effect = format_effect(coverage);
    match faults {
        0 => "none".to_owned(),
        _ if coverage.actual_faults().all(|fault| fault.took_effect) => {
            format!("{faults}, {effect} ({kinds})")
        }
        _ => format!("{faults} ({kinds}), {effect}"),
    }
}

/// Formats how many faults took effect: `all took effect`.
fn format_effect(coverage: &Coverage) -> String {
    match coverage.actual_faults().filter(|fault| fault.took_effect).count() {
        0 => "none took effect".to_owned(),
        effective if effective == coverage.actual_faults().count() => "all took effect".to_owned(),
        effective => format!("{effective} took effect"),
    }
}

/// Returns the faults and elections, which show whether a passing run really stressed the store.
/// `noun` names what the run counts: operations or commands.
fn fault_and_election_rows(coverage: &Coverage, workload_time: Duration, noun: &str) -> [Row; 2] {
    let plural = if coverage.overlapping == 1 { "" } else { "s" };
    let overlapping = format!("; {} {noun}{plural} overlapped a fault", coverage.overlapping);
    let faults = coverage.actual_faults().count();
    let mut lines = vec![match faults {
        0 => "none".to_owned(),
        _ => format!("{faults}, {}{overlapping}", format_effect(coverage)),
    }];
    // Faults that had no effect, and any beyond `MAX_FAULTS_LISTED`, appear only in the HTML
    // report.
    let shown = coverage.faults.iter().filter(|fault| fault.took_effect).take(MAX_FAULTS_LISTED);
    let omitted = faults - shown.clone().count();
    for fault in shown {
        let seconds = |ns: u64| ns as f64 / 1e9;
        let until = fault.to_ns.map_or("the end".into(), |to| format!("{:.1}s", seconds(to)));
        // Leaders that were elected while the fault was active.
        let elected: Vec<String> = coverage
            .leaders
            .iter()
            .filter(|leader| {
                fault.from_ns < leader.time_ns && leader.time_ns <= fault.to_ns.unwrap_or(u64::MAX)
            })
            .map(|leader| leader.node.clone() + &leader.term_text(" in ", ""))
            .collect();
        let elected = match elected.as_slice() {
            [] => String::new(),
            elected => format!("; elected: {}", elected.join(", ")),
        };
        let from = seconds(fault.from_ns);
        lines.push(format!("{from:.1}s-{until} {}{elected}", fault.sentence));
    }
    if omitted > 0 {
        lines.push(format!("and {omitted} more in the report"));
    }
    let elections = coverage
        .new_leaders(workload_time)
        .map_or("unknown".to_owned(), |elections| format!("{elections} after the initial one"));
    [Row::lines("faults", lines), Row::text("elections", elections)]
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::events::fault_log::FaultSpan;

    use super::*;
    use crate::document::terminal::to_plain_text;

    #[test]
    fn memory_shows_the_first_and_last_sample() {
        let reading = |bytes: [u64; 2]| MemoryUse {
            time_ns: 0,
            bytes: ["n1", "n2"].map(String::from).into_iter().zip(bytes).collect(),
        };
        let readings = [[9 << 20, 1 << 19], [70 << 20, 9], [10 << 20, 1 << 20]].map(reading);
        let text = format_memory_use(&readings);
        assert_eq!(text.as_deref(), Some("n1 9.0 to 10.0 MiB, n2 512.0 KiB to 1.0 MiB"));
        assert_eq!(format_memory_use(&readings[..1]), None);
    }

    fn pause_fault(id: u64, took_effect: bool) -> FaultSpan {
        FaultSpan {
            id,
            kind: "pause".into(),
            asked: String::new(),
            done: String::new(),
            sentence: format!("n{id} is paused"),
            from_ns: id,
            to_ns: Some(id + 1),
            took_effect,
            took_effect_ns: None,
            observed: String::new(),
            observation: None,
            unscheduled: false,
        }
    }

    #[test]
    fn kinds_follow_the_effect_only_if_all_faults_had_one() {
        let cases: [(&[bool], &str); 4] = [
            (&[], "none"),
            (&[true, true], "2, all took effect (pause 2 times)"),
            (&[true, false], "2 (pause 2 times), 1 took effect"),
            (&[false], "1 (pause), none took effect"),
        ];
        for (effects, expected) in cases {
            let faults = effects.iter().map(|took_effect| pause_fault(1, *took_effect)).collect();
            let (leaders, memory) = (Vec::new(), Vec::new());
            let coverage =
                Coverage { faults, leaders, memory, overlapping: 0, successful_reads: 0 };
            assert_eq!(format_faults(&coverage), expected);
        }
    }

    #[test]
    fn only_the_first_effective_faults_are_listed() {
        let render = |faults: Vec<FaultSpan>| {
            let tested = Coverage {
                faults,
                leaders: Vec::new(),
                memory: Vec::new(),
                overlapping: 5,
                successful_reads: 0,
            };
            to_plain_text(&[Block::rows(fault_and_election_rows(
                &tested,
                Duration::from_secs(1),
                "operation",
            ))])
        };
        let text = render((1..=60).map(|id| pause_fault(id, id % 2 == 0)).collect());
        assert!(text.contains("60, 30 took effect; 5 operations overlapped a fault"), "{text}");
        assert_eq!(text.matches("is paused").count(), 20, "{text}");
        assert!(text.contains("n40 ") && !text.contains("n41 ") && !text.contains("n3 "), "{text}");
        assert!(text.contains("and 40 more in the report"), "{text}");
        assert!(!render(vec![pause_fault(1, true)]).contains("more"));
        let all = render(vec![pause_fault(1, true), pause_fault(2, true)]);
        assert!(all.contains("2, all took effect;"), "{all}");
        let none = render(vec![pause_fault(1, false)]);
        assert!(none.contains("1, none took effect;"), "{none}");
    }
}
