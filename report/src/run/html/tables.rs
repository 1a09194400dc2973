//! The report's tables: statistics, findings, guarantees, faults and operations.

use std::fmt::Write;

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
use rashomon_harness::internal::text::figures::{count, instant, many, span};
use rashomon_harness::results::Results;

use super::Page;
use super::counterexample::displayed_operations::DisplayedOperation;
use super::timeline::operations::Operations;
use crate::document::Block;
use crate::document::escape::{escape_html, prose_html};
use crate::document::html::to_html;
use crate::document::table::{Cell, Column, Table};
use crate::document::text::Text;
use crate::document::wording::properties::outcome_words;
use crate::document::wording::unclaimed;
use crate::run::client_name::client_name;
use crate::run::terminal::details::{MEASURED, labelled_notes};

/// Maximum length of a label in a table, in characters.
const MAX_LABEL_CHARS: usize = 200;

/// Renders a line of statistics that shows how much the run tested.
pub(crate) fn render_statistics(page: &Page<'_>) -> String {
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
    let elections = match leaders.count().checked_sub(1) {
        Some(elections) => (many(elections, "election"), "after the initial one".to_owned()),
        None => ("elections".to_owned(), "unknown".to_owned()),
    };
    let (noun, words) = outcome_words(page.model);
    let outcomes = [ok, fail, info].into_iter().zip(words);
    let outcomes = Vec::from_iter(outcomes.map(|(it, word)| format!("{} {word}", count(it))));
    let mut facts = vec![(many(operations, noun), outcomes.join(", "))];
    if page.model == SELF_CHECKED {
        let overlapping = match coverage.overlapping {
            0 => String::new(),
            commands => format!("{} overlapped a fault", many(commands, noun)),
        };
        facts.extend([(faults, overlapping), elections]);
    } else {
        facts.extend([
            (faults, format!("{} overlapped a fault", many(coverage.overlapping, "operation"))),
            elections,
            (many(coverage.successful_reads, "read"), "succeeded".to_owned()),
        ]);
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
    let mut html = String::from("<ul class=\"facts\">");
    for (figure, rest) in facts {
        let _ = write!(
            html,
            "<li><b>{}</b> <span>{}</span></li>",
            escape_html(figure),
            escape_html(rest)
        );
    }
    html + "</ul>"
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
        (Some(ms), _) => ("recovered".to_owned(), format!("in {:.1} s", ms as f64 / 1e3)),
        (None, Some(missing)) => ("not recovered".to_owned(), missing.lines().take(1).collect()),
        (None, None) => {
            ("recovery unknown".to_owned(), "the run ended before recovery was checked".to_owned())
        }
    }
}

/// Lists the findings that are not about a guarantee, such as a crashed node, with their details.
/// Those with the names `shown_elsewhere` are left out.
pub(crate) fn render_findings(page: &Page<'_>, shown_elsewhere: &[String]) -> String {
    let mut findings: Vec<Finding> = page.other_findings().cloned().collect();
    findings
        .retain(|finding| finding.name.as_ref().is_none_or(|name| !shown_elsewhere.contains(name)));
    if findings.iter().all(|it| it.message == page.why && it.details.is_empty()) {
        return String::new();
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

/// Renders the result for each guarantee, with counterexamples. Returns an empty string if only one
/// guarantee was checked, because the verdict already covers it.
pub(crate) fn render_guarantees(page: &Page<'_>) -> String {
    let rows = || page.guarantees.iter();
    if rows().count() < 2 {
        return String::new();
    }
    // Show the guarantees that are claimed or were not met, and collapse the rest.
    let is_prominent = |row: &&Row| row.given || row.verdict == Status::Violated;
    let (prominent, others): (Vec<&Row>, Vec<&Row>) = rows().partition(is_prominent);
    let mut blocks = Vec::new();
    if !prominent.is_empty() {
        blocks.push(guarantee_table(&prominent));
    }
    if !others.is_empty() {
        let summary =
            format!("{} that the store does not claim", many(others.len(), "other guarantee"));
        blocks.push(Block::fold(summary, [guarantee_table(&others)]));
    }
    to_html(&[Block::section_with_id("guarantees", "Guarantees", blocks)])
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
pub(crate) fn render_order_cycle(cycle: &[OrderConstraint]) -> String {
    if cycle.is_empty() {
        return String::new();
    }
    let mut html = String::from("<ol class=\"cycle\">");
    for OrderConstraint { from, to, reason } in cycle {
        let describe = |line: &OperationLine| {
            let label = truncate_with_ellipsis(&line.label, MAX_LABEL_CHARS);
            let key = line.key.as_ref().map_or(String::new(), |key| format!(" on {key}"));
            format!("{label}{key} ({}, line {})", client_name(line), line.display_line())
        };
        let _ = write!(
            html,
            "<li>{} <em>{}</em> {}</li>",
            escape_html(describe(from)),
            reason.as_str(),
            escape_html(describe(to)),
        );
    }
    html + "</ol>"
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
pub(crate) fn render_fault_table(page: &Page<'_>, operations: &Operations) -> String {
    let coverage = page.coverage;
    // A simulation's history does not show what applied throughout the run.
    let stored = page.run.is_none().then(|| operations.stored_notes()).flatten();
    let notes = page.run.map(|run| &run.notes).or(stored.as_ref());
    let has_background = notes.into_iter().flatten().any(|note| note.kind == NoteKind::Background);
    let has_faults = coverage.actual_faults().next().is_some();
    let mut html = match notes {
        _ if has_faults || has_background => String::new(),
        Some(_) => "<p>No faults were injected.</p>".to_owned(),
        None => "<p>The history records no faults.</p>".to_owned(),
    };
    for note in notes.into_iter().flatten().filter(|note| is_about_faults(note)) {
        let _ = write!(html, "<p>Note: {}.</p>", escape_html(&note.text));
    }
    if !has_faults {
        return html;
    }
    html.push_str(
        "<table><thead><tr><th class=\"number\">From</th><th class=\"number\">To</th><th>Fault</th><th>Took effect</th>\
         <th>Observed effect</th><th>Leaders elected</th></tr></thead><tbody>",
    );
    for fault in coverage.actual_faults() {
        let to = fault.to_ns.map_or("the end".to_owned(), instant);
        let took_effect = match (fault.took_effect, fault.took_effect_ns) {
            (false, _) => "no".to_owned(),
            (true, None) => "yes".to_owned(),
            (true, Some(at)) => format!("after {}", span(at.saturating_sub(fault.from_ns))),
        };
        let _ = write!(
            html,
            "<tr><td class=\"number\">{}</td><td class=\"number\">{to}</td><td>{} <code>{}</code></td><td>{took_effect}</td><td>{}</td><td>{}</td></tr>",
            instant(fault.from_ns),
            prose_html(&fault.sentence),
            prose_html(&fault.done_text()),
            prose_html(&fault.observed),
            escape_html(leaders_elected_during(fault, coverage)),
        );
    }
    html + "</tbody></table>"
}

fn leaders_elected_during(fault: &FaultSpan, coverage: &Coverage) -> String {
    let during = fault.from_ns..=fault.to_ns.unwrap_or(u64::MAX);
    let leaders = coverage.leaders.iter().filter(|leader| during.contains(&leader.time_ns));
    let names = leaders.map(|leader| leader.node.clone() + &leader.term_text(" (", ")"));
    names.collect::<Vec<_>>().join(", ")
}

/// Renders outcome counts and latencies for each operation type.
pub(crate) fn render_outcome_table(page: &Page<'_>) -> String {
    let mut html = String::from("<table><thead><tr><th>Operation</th>");
    for head in ["ok", "failed", "indeterminate", "p50 latency", "p99 latency", "max latency"] {
        let _ = write!(html, "<th class=\"number\">{head}</th>");
    }
    html += "</tr></thead><tbody>";
    for function in page.functions {
        let _ = write!(html, "<tr><td>{}</td>", escape_html(&function.f));
        let counts = [function.ok, function.fail, function.info].map(count);
        let latency = match function.latency {
            Some(latency) => [latency.p50_ns, latency.p99_ns, latency.max_ns].map(span),
            None => [const { String::new() }; 3],
        };
        for figure in counts.iter().chain(&latency) {
            let _ = write!(html, "<td class=\"number\">{figure}</td>");
        }
        html += "</tr>";
    }
    html + "</tbody></table>"
}

/// Renders a counterexample's operations as a table, which is the accessible alternative to its
/// figure.
pub(crate) fn render_operation_table(shown: &[DisplayedOperation<'_>]) -> String {
    let mut html = String::from(
        "<table><thead><tr><th>Process</th><th>Node</th><th>Key</th><th>Operation</th><th>Outcome</th>\
         <th class=\"number\">Invoked</th><th class=\"number\">Completed</th><th class=\"number\">History lines</th>\
         <th>Role</th></tr></thead><tbody>",
    );
    for shown in shown {
        let line = shown.line;
        let (class, outcome) = match line.outcome {
            _ if shown.culprit => (" class=\"culprit\"", "ok"),
            Outcome::Ok => ("", "ok"),
            Outcome::Fail => ("", "failed"),
            Outcome::Info => ("", "indeterminate"),
        };
        let from = line.from_ns.map_or(String::new(), instant);
        let to = match (line.to_ns, line.ret) {
            (Some(to), _) => instant(to),
            (None, Some(_)) => String::new(),
            (None, None) => "unknown".to_owned(),
        };
        let _ = write!(
            html,
            "<tr id=\"op={}\"{class}><td>{}</td><td>{}</td><td><code>{}</code></td><td><code>{}</code></td><td>{outcome}</td>\
             <td class=\"number\">{from}</td><td class=\"number\">{to}</td><td class=\"number\">{}</td><td>{}</td></tr>",
            line.id.0,
            escape_html(client_name(line)),
            escape_html(line.node.as_deref().unwrap_or_default()),
            escape_html(line.key.as_deref().unwrap_or_default()),
            escape_html(truncate_with_ellipsis(&line.label, MAX_LABEL_CHARS)),
            format_line_numbers(shown),
            shown.caption(),
        );
    }
    html + "</tbody></table>"
}

/// Formats the line numbers of an operation's invocation and completion in the history file.
fn format_line_numbers(shown: &DisplayedOperation<'_>) -> String {
    match (shown.line.line, shown.line.end_line) {
        (0, _) => String::new(),
        (from, 0) => from.to_string(),
        (from, to) => format!("{from}, {to}"),
    }
}
