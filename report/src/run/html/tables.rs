//! The report's tables: statistics, findings, guarantees, faults and operations.

use maud::{Html, html};
use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_checker::internal::verdict::check::self_checked::SELF_CHECKED;
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_checker::internal::verdict::guarantees::{LINEARIZABLE, OrderConstraint, Row, Status};
use rashomon_harness::internal::events::fault_log::FaultSpan;
use rashomon_harness::internal::notes::note::{Note, NoteKind};
use rashomon_harness::internal::operation::statistics::FunctionSummary;
use rashomon_harness::internal::results::recovery::MAJORITY_STALLED;
use rashomon_harness::internal::results::statistics::Coverage;
use rashomon_harness::internal::text::figures::{count, many};
use rashomon_harness::results::Results;

use super::Page;
use super::counterexample::displayed_operations::DisplayedOperation;
use super::timeline::axis_unit::AxisUnit;
use super::timeline::operations::Operations;
use crate::document::Block;
use crate::document::html::to_html;
use crate::document::prose::prose;
use crate::document::table::{Cell, Column, Table};
use crate::document::text::Text;
use crate::document::wording::faults::fault_label;
use crate::document::wording::properties::outcome_words;
use crate::document::wording::unclaimed;
use crate::run::client_name::client_name;
use crate::run::terminal::details::{MEASURED, labelled_notes};

/// Maximum length of a label in a table, in characters.
const MAX_LABEL_CHARS: usize = 200;

/// Renders a line of statistics that shows how much the run tested.
pub(crate) fn render_statistics(page: &Page<'_>) -> Html {
    let total = |of: fn(&FunctionSummary) -> usize| page.functions.iter().map(of).sum::<usize>();
    let (ok, fail, info) = (total(|it| it.ok), total(|it| it.fail), total(|it| it.info));
    let operations = ok + fail + info;
    let coverage = page.coverage;
    let effective = coverage.faults.iter().filter(|fault| fault.took_effect).count();
    let faults = match coverage.actual_faults().count() {
        0 => "no faults".to_owned(),
        faults => format!("{effective} of {} took effect", many(faults, "fault")),
    };
    // Ignore leader changes after the workload ends, because the final reads deliberately transfer
    // leadership to each node in turn.
    let workload_ns = page.run.map_or(u128::MAX, |run| run.plan.time_limit().as_nanos());
    let leaders = coverage.leaders.iter().filter(|it| u128::from(it.time_ns) <= workload_ns);
    let elections = leaders.count().checked_sub(1);
    let elections = elections.map(|elections| {
        (many(elections, "election"), "during the workload, after the initial one".to_owned())
    });
    let (noun, words) = outcome_words(page.model);
    let outcomes = [ok, fail, info].into_iter().zip(words);
    let outcomes = Vec::from_iter(outcomes.map(|(it, word)| format!("{} {word}", count(it))));
    let mut facts = vec![(many(operations, noun), outcomes.join(", "))];
    let overlapping = match coverage.overlapping {
        0 => String::new(),
        operations => format!("{} overlapped a fault", many(operations, noun)),
    };
    facts.push((faults, overlapping));
    facts.extend(elections);
    if page.model != SELF_CHECKED {
        facts.push((many(coverage.successful_reads, "read"), "succeeded".to_owned()));
    }
    facts.extend(page.run.map(recovery_statistic));
    let warnings = page.run.into_iter().flat_map(|run| &run.warnings);
    facts.extend(warnings.map(|warning| ("documented".to_owned(), warning.clone())));
    let notes = page.run.into_iter().flat_map(labelled_notes);
    // The table of faults has the other notes.
    for (label, note) in notes.filter(|(_, note)| !is_about_faults(note)) {
        let label = if label.is_empty() { MEASURED } else { label };
        facts.push((label.to_owned(), note.text.clone()));
    }
    html! { ul.facts { @for (figure, rest) in facts { li { b { (figure) } " " span { (rest) } } } } }
}

fn recovery_statistic(results: &Results) -> (String, String) {
    match (results.recovery.took_ms, &results.recovery.missing) {
        _ if results
            .findings
            .iter()
            .any(|problem| problem.name.as_deref() == Some(MAJORITY_STALLED)) =>
        {
            ("not recovered".to_owned(), "a healthy majority accepted no write".to_owned())
        }
        (Some(ms), _) => {
            ("recovered".to_owned(), format!("{:.1} s after the workload", ms as f64 / 1e3))
        }
        (None, Some(missing)) => ("not recovered".to_owned(), missing.lines().take(1).collect()),
        (None, None) => {
            ("recovery unknown".to_owned(), "the run ended before recovery was checked".to_owned())
        }
    }
}

/// Lists the findings that are not about a guarantee, such as a crashed node, with their details.
/// Those with the names `shown_elsewhere` are left out.
pub(crate) fn render_findings(page: &Page<'_>, shown_elsewhere: &[String]) -> Html {
    let mut findings: Vec<Finding> = page.other_findings().cloned().collect();
    findings
        .retain(|finding| finding.name.as_ref().is_none_or(|name| !shown_elsewhere.contains(name)));
    let causes = || page.cause.iter().flat_map(|cause| &cause.because);
    let is_said =
        |message: &str| message == page.why || causes().any(|it| it.text.contains(message));
    if findings.iter().all(|it| is_said(&it.message) && it.details.is_empty() && !it.waived) {
        return Html::default();
    }
    let mut blocks = Vec::new();
    for Finding { kind, message, mut details, waived, declaration, .. } in findings {
        details.extend(declaration);
        let waived = if waived { " (waived)" } else { "" };
        let kind = Text::strong(Text::term(kind.as_str()));
        blocks.push(Block::paragraph(kind + format!("{waived}: {message}")));
        blocks.push(Block::preformatted(details.join("\n")));
    }
    to_html(&[Block::section_with_id("findings", "Problems", blocks)])
}

/// Renders the result for each guarantee, with counterexamples. Renders nothing if only one guarantee
/// was checked, because the verdict already covers it.
pub(crate) fn render_guarantees(page: &Page<'_>) -> Html {
    if page.guarantees.len() < 2 {
        return Html::default();
    }
    let (claimed, others): (Vec<&Row>, Vec<&Row>) =
        page.guarantees.iter().partition(|row| row.given);
    let mut blocks = Vec::new();
    if !claimed.is_empty() {
        blocks.push(guarantee_table(&claimed));
    }
    if !others.is_empty() {
        let summary =
            format!("{} that the store does not claim", many(others.len(), "other guarantee"));
        blocks.push(Block::fold(summary, [guarantee_table(&others)]));
    }
    to_html(&blocks)
}

fn guarantee_table(rows: &[&Row]) -> Block {
    let mut table = Table::new(["Guarantee", "Claimed", "Result", "Details"].map(Column::new));
    for row in rows {
        let claimed = if row.given { "yes" } else { "no" };
        let why = match row.verdict {
            Status::Held => row.describe_tests(),
            _ => row.why.clone().unwrap_or_default(),
        };
        table.push([
            Cell::from(Text::term(&row.guarantee)),
            Cell::from(claimed),
            Cell::from(unclaimed::guarantee_status(row)),
            Cell::from(why).with_details(counterexample_list(row)),
        ]);
    }
    Block::Table(table)
}

/// Renders a cycle of ordering constraints, each with its reason.
pub(crate) fn render_order_cycle(cycle: &[OrderConstraint]) -> Html {
    let describe = |line: &OperationLine| {
        let label = truncate_with_ellipsis(&line.label, MAX_LABEL_CHARS);
        let key = line.key.as_ref().map_or(String::new(), |key| format!(" on {key}"));
        format!("{label}{key} ({}, line {})", client_name(line), line.display_line())
    };
    html! {
        @if !cycle.is_empty() {
            ol.cycle {
                @for OrderConstraint { from, to, reason } in cycle {
                    li { (describe(from)) " " em { (reason.as_str()) } " " (describe(to)) }
                }
            }
        }
    }
}

/// Lists the operations of a guarantee's counterexample. Returns nothing for linearizability and
/// isolation levels, whose counterexamples have a figure.
fn counterexample_list(row: &Row) -> Vec<Block> {
    if row.guarantee == LINEARIZABLE || row.transactions.is_some() || row.operations.is_empty() {
        return Vec::new();
    }
    let describe = |line: &OperationLine| {
        let node = line.node.as_ref().map_or(String::new(), |node| format!(" at {node}"));
        let label = truncate_with_ellipsis(&line.label, MAX_LABEL_CHARS);
        format!("{}{node}: {label} (line {})", client_name(line), line.display_line())
    };
    let cycle = Block::Figure(render_order_cycle(&row.cycle));
    vec![Block::list(row.operations.iter().map(describe)), cycle]
}

fn is_about_faults(note: &Note) -> bool {
    matches!(note.kind, NoteKind::Background | NoteKind::Clocks)
}

/// Renders the table of faults, with their effects and the leaders elected during them.
pub(crate) fn render_fault_table(page: &Page<'_>, operations: &Operations) -> Html {
    let (coverage, unit) = (page.coverage, operations.clock());
    // A simulation's history does not show what applied throughout the run.
    let stored = page.run.is_none().then(|| operations.stored_notes()).flatten();
    let notes = page.run.map(|run| &run.notes).or(stored.as_ref());
    let has_background = notes.into_iter().flatten().any(|note| note.kind == NoteKind::Background);
    let has_faults = coverage.actual_faults().next().is_some();
    html! {
        @if !has_faults && !has_background {
            p { @if notes.is_some() { "No faults were injected." } @else { "The history records no faults." } }
        }
        @for note in notes.into_iter().flatten().filter(|note| is_about_faults(note)) {
            p { "Note: " (note.text) "." }
        }
        @if has_faults {
            div.scroll { table {
                thead { tr {
                    th.number { "From" } th.number { "To" } th { "Fault" } th { "As a step of a schedule" }
                    th { "Took effect" } th { "Observed effect" } th { "Leaders elected" }
                } }
                tbody { @for fault in coverage.actual_faults() { (render_fault_row(fault, coverage, unit)) } }
            } }
        }
    }
}

fn render_fault_row(fault: &FaultSpan, coverage: &Coverage, unit: AxisUnit) -> Html {
    let took_effect = match (fault.took_effect, fault.took_effect_ns) {
        (false, _) => "no".to_owned(),
        (true, None) => "yes".to_owned(),
        (true, Some(at)) => format!("after {}", unit.format_span(at.saturating_sub(fault.from_ns))),
    };
    html! {
        tr {
            td.number { (unit.format_instant(fault.from_ns)) }
            td.number { (fault.to_ns.map_or("the end".to_owned(), |to| unit.format_instant(to))) }
            td { (prose(&fault_label(fault))) }
            td { code { (fault.done_text()) } }
            td { (took_effect) }
            td { (prose(&fault.observed)) }
            td { (leaders_elected_during(fault, coverage)) }
        }
    }
}

fn leaders_elected_during(fault: &FaultSpan, coverage: &Coverage) -> String {
    let during = fault.from_ns..=fault.to_ns.unwrap_or(u64::MAX);
    let leaders = coverage.leaders.iter().filter(|leader| during.contains(&leader.time_ns));
    let names = leaders.map(|leader| leader.node.clone() + &leader.term_text(" (", ")"));
    names.collect::<Vec<_>>().join(", ")
}

/// Renders outcome counts and latencies for each operation type.
pub(crate) fn render_outcome_table(page: &Page<'_>, unit: AxisUnit) -> Html {
    let figures = ["ok", "failed", "indeterminate", "p50 latency", "p99 latency", "max latency"];
    let mut table =
        Table::new([Column::new("Operation")].into_iter().chain(figures.map(Column::numeric)));
    for function in page.functions {
        let counts = [function.ok, function.fail, function.info].map(count);
        let latencies = match function.latency {
            Some(it) => [it.p50_ns, it.p99_ns, it.max_ns].map(|time| unit.format_span(time)),
            None => [const { String::new() }; 3],
        };
        table.push([function.f.clone()].into_iter().chain(counts).chain(latencies).map(Text::name));
    }
    to_html(&[Block::Table(table)])
}

/// Renders a counterexample's operations as a table, which is the accessible alternative to its
/// figure.
pub(crate) fn render_operation_table(shown: &[DisplayedOperation<'_>], unit: AxisUnit) -> Html {
    html! {
        div.scroll { table {
            thead { tr {
                th { "Process" } th { "Node" } th { "Key" } th { "Operation" } th { "Outcome" }
                th.number { "Invoked" } th.number { "Completed" } th.number { "History lines" } th { "Role" }
            } }
            tbody { @for shown in shown { (render_operation_row(shown, unit)) } }
        } }
    }
}

fn render_operation_row(shown: &DisplayedOperation<'_>, unit: AxisUnit) -> Html {
    let line = shown.line;
    let completed = match (line.to_ns, line.ret) {
        (Some(to), _) => unit.format_instant(to),
        (None, Some(_)) => String::new(),
        (None, None) => "unknown".to_owned(),
    };
    html! {
        tr class=[shown.culprit.then_some("culprit")] id={ "op=" (line.id.0) } {
            td { (client_name(line)) }
            td { (line.node.as_deref().unwrap_or_default()) }
            td { code { (line.key.as_deref().unwrap_or_default()) } }
            td { code { (truncate_with_ellipsis(&line.label, MAX_LABEL_CHARS)) } }
            td {
                (outcome_word(line.outcome))
                @if let Some(error) = &line.error { ": " (truncate_with_ellipsis(error, MAX_LABEL_CHARS)) }
            }
            td.number { (line.from_ns.map_or(String::new(), |from| unit.format_instant(from))) }
            td.number { (completed) }
            td.number { (format_line_numbers(line)) }
            td { (shown.caption) }
        }
    }
}

pub(super) fn outcome_word(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Ok => "ok",
        Outcome::Fail => "failed",
        Outcome::Info => "indeterminate",
    }
}

/// Formats the line numbers of an operation's invocation and completion in the history file.
fn format_line_numbers(line: &OperationLine) -> String {
    match (line.line, line.end_line) {
        (0, _) => String::new(),
        (from, to) if to == 0 || to == from => from.to_string(),
        (from, to) => format!("{from}, {to}"),
    }
}
