//! The HTML report of a run: one self-contained file that needs no network and no server.
//!
//! The verdict, the counterexample, the tables and the plots are static HTML and SVG. Scripts
//! (`assets/`) add only the interactive parts, such as the timeline.
//!
//! Text from a history is never interpreted as markup. `document` escapes it, the scripts insert the
//! output of `script_data` and `encode` only as text nodes, and the Content Security Policy in
//! `assets` forbids any other script.

pub(crate) mod assets;
pub(crate) mod counterexample;
pub(crate) mod excerpt;
pub(crate) mod frame;
mod logs;
pub(crate) mod markup;
mod messages;
pub(crate) mod plots;
mod properties;
pub(crate) mod tables;
pub mod timeline;

#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::fmt::Write;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_checker::internal::explain::Explanation;
use rashomon_checker::internal::verdict::check::self_checked::SELF_CHECKED;
use rashomon_checker::internal::verdict::counterexample::Counterexample;
use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_checker::internal::verdict::finding::Findings;
use rashomon_checker::internal::verdict::guarantees::{self, LINEARIZABLE, Row};
use rashomon_harness::internal::operation::statistics::FunctionSummary;
use rashomon_harness::internal::results::cause::Cause;
use rashomon_harness::internal::results::statistics::Coverage;
use rashomon_harness::internal::text::figures;
use rashomon_harness::internal::workload::commands::properties::Properties;
use rashomon_harness::internal::workload::script::Script;
use rashomon_harness::results::Results;

use crate::document::escape::{escape_html, percent_encode, prose_html};
use crate::document::html::with_glossary_tooltip;
use counterexample::allowed_anomaly::AllowedAnomaly;
use counterexample::diagnosis::{NodeStyle, render_diagnosis};
use counterexample::displayed_operations::{self, DisplayedOperation};
use frame::{verdict_class_and_icon, write_page_start};
use timeline::operations::Operations;

/// The contents of a report, for a run or for an externally recorded history.
#[derive(Clone, Debug)]
pub struct Page<'a> {
    /// Name of the run or of the history file.
    pub name: String,
    /// A short description of what was checked, shown in the header.
    pub about: String,
    /// The verdict.
    pub verdict: VerdictKind,
    /// One sentence that explains the verdict.
    pub why: &'a str,
    /// A possible explanation of the violation other than a bug in the store.
    pub hint: Option<&'a str>,
    /// The checker's results for all isolation levels, as preformatted text. May be empty.
    pub proof: &'a str,
    /// Name of the model that the history was checked against.
    pub model: &'a str,
    /// The counterexample, if the history is not linearizable.
    pub counterexample: Option<&'a Counterexample>,
    /// The diagnosis of the violation, if there is one.
    pub cause: Option<&'a Cause>,
    /// The result for each guarantee that was checked.
    pub guarantees: &'a [Row],
    /// Every reason why the verdict is not VALID.
    pub findings: &'a Findings,
    /// What happened during the test: faults, leader changes, memory use and the number of
    /// successful reads.
    pub coverage: &'a Coverage,
    /// Outcome counts and latencies for each operation type.
    pub functions: &'a [FunctionSummary],
    /// Amount by which a client's process number increases after an indeterminate operation.
    pub stride: u16,
    /// The run's results, including its plan and recovery. `None` for an external history.
    pub run: Option<&'a Results>,
}

impl<'a> Page<'a> {
    /// Creates the page for a run.
    pub(crate) fn of(results: &'a Results) -> Self {
        let plan = &results.plan;
        let bug = plan.bug.as_ref().map_or(String::new(), |bug| format!(" with bug {bug}"));
        let has_commands = plan.workload.commands().is_some() || plan.workload.is_self_checked();
        let clients =
            if has_commands { String::new() } else { format!(" · {} clients", plan.concurrency) };
        let name = results.run.file_name().map(|name| name.to_string_lossy().into_owned());
        Page {
            name: name.unwrap_or_default(),
            about: format!(
                "{}{bug} · {} · {}{clients} · seed {}",
                plan.store_title(),
                plan.workload,
                figures::many(plan.nodes.into(), "node"),
                plan.seed
            ),
            verdict: results.verdict,
            why: &results.why,
            hint: None,
            proof: "",
            model: &results.model,
            counterexample: results.counterexample.as_ref(),
            cause: results.cause.as_ref(),
            guarantees: &results.guarantees,
            findings: &results.findings,
            coverage: &results.coverage,
            functions: &results.functions,
            stride: plan
                .concurrency
                .max(plan.operations.as_ref().map_or(1, Script::clients))
                .max(1),
            run: Some(results),
        }
    }

    /// Returns the findings that the table of guarantees does not show.
    fn other_findings(&self) -> impl Iterator<Item = &'a Finding> {
        let in_table = Findings::of_rows(self.guarantees);
        self.findings.iter().filter(move |other| in_table.iter().all(|own| own != *other))
    }

    /// Returns whether the store claims linearizability. Also returns `true` if linearizability is
    /// not among the listed guarantees.
    fn claims_linearizability(&self) -> bool {
        self.guarantees.iter().all(|row| row.given || row.guarantee != LINEARIZABLE)
    }

    /// Keeps the counterexample to linearizability only if it decides the verdict.
    fn without_allowed_anomaly(&self) -> Self {
        let is_counterexample_decisive = guarantees::first_violated(self.guarantees)
            .map_or(self.claims_linearizability(), |row| row.guarantee == LINEARIZABLE);
        Page {
            counterexample: self.counterexample.filter(|_| is_counterexample_decisive),
            why: self.why,
            ..self.clone()
        }
    }

    /// Returns the operations that the figure of the counterexample shows.
    fn counterexample(&self) -> Vec<DisplayedOperation<'a>> {
        match (self.counterexample, guarantees::first_violated(self.guarantees)) {
            (Some(finding), _) => displayed_operations::from_counterexample(finding),
            (None, Some(row)) => displayed_operations::from_guarantee_row(row),
            (None, None) => Vec::new(),
        }
    }
}

/// Renders the report of a run, with `operations` on its timeline.
pub fn render(results: &Results, operations: &Operations) -> String {
    render_page(&Page::of(results), operations)
}

/// Renders a report, with `operations` on its timeline.
pub fn render_page(page: &Page<'_>, operations: &Operations) -> String {
    let warnings = Vec::from_iter(page.run.into_iter().flat_map(Results::verdict_warnings));
    render_page_with_warnings(page, operations, &warnings)
}

/// Like [`render_page`], with these `warnings` below the verdict and its counterexample.
pub fn render_page_with_warnings(
    page: &Page<'_>,
    operations: &Operations,
    warnings: &[&str],
) -> String {
    let allowed = AllowedAnomaly::of(page);
    let page = &page.without_allowed_anomaly();
    let shown = page.counterexample();
    let mut html = String::new();
    write_report_start(&mut html, page);
    html += &plots::fault_bands::svg_definitions();
    write_header(&mut html, page);
    html += "<main>";
    let is_violation = page.verdict == VerdictKind::Violation;
    let evidence = shown.iter().map(|it| it.line).filter(|_| is_violation).collect();
    let logs = logs::SelectedLogs::read(page, evidence, operations);
    write_explanation(
        &mut html,
        page,
        warnings,
        &shown,
        &logs.as_ref().map_or(String::new(), logs::SelectedLogs::render_highlights),
    );
    html.extend(allowed.as_ref().map(AllowedAnomaly::render_note));
    write_properties_and_findings(&mut html, page, operations);
    // For a violation, the timeline matters more than the statistics, so it comes first.
    let facts = tables::render_statistics(page);
    html += if is_violation { "" } else { &facts };
    write_timeline_container(&mut html, page, operations);
    html += &logs.as_ref().map_or(String::new(), logs::SelectedLogs::render_section);
    html += &messages::message_excerpts::render_recorded_messages(page, &shown, operations);
    html += if is_violation { &facts } else { "" };
    html += &tables::render_guarantees(page);
    html.extend(allowed.map(|anomaly| anomaly.render_section(page)));
    write_details(&mut html, page, &shown, operations);
    html += "</main>";
    write_scripts(&mut html, page, &shown, operations);
    html += "</body></html>\n";
    html
}

/// Writes both sections. The findings of commands name the failed tests, so they come first.
fn write_properties_and_findings(html: &mut String, page: &Page<'_>, operations: &Operations) {
    let run = operations.directory();
    let table = run.map(Properties::read).unwrap_or_default();
    let properties = run.map(|run| properties::render_section(&table, run, page));
    let findings = tables::render_findings(page, &properties::findings_with_output(&table));
    let mut sections = [properties.unwrap_or_default(), findings];
    if !operations.executions().is_empty() {
        sections.reverse();
    }
    html.extend(sections);
}

fn write_report_start(html: &mut String, page: &Page<'_>) {
    let title = format!("{} · {}", page.verdict.as_str(), page.name);
    write_page_start(html, &title, page.verdict, &assets::report_script(), assets::STYLE);
}

/// Names what went wrong, given the name of an anomaly or of a violated guarantee: `lost writes` for
/// `no-lost-writes`, and `not serializable` for `serializable`.
pub(crate) fn what_went_wrong(name: &str, is_guarantee: bool) -> String {
    let words = name.replace('-', " ");
    match words.strip_prefix("no ") {
        _ if !is_guarantee => words,
        Some(forbidden) => forbidden.to_owned(),
        None if name.ends_with("serializable") => format!("not {words}"),
        None => format!("{words} violated"),
    }
}

/// Writes the sticky header: the verdict, its cause, and the name of the run.
fn write_header(html: &mut String, page: &Page<'_>) {
    let (_, sign) = verdict_class_and_icon(page.verdict);
    let cause = match (guarantees::first_violated(page.guarantees), page.counterexample) {
        (Some(row), _) if row.guarantee != LINEARIZABLE => Some((&*row.guarantee, true)),
        (_, Some(finding)) => Some((finding.explanation.cause.as_str(), false)),
        _ => None,
    };
    let cause = cause.map_or(String::new(), |(cause, is_guarantee)| {
        let words = with_glossary_tooltip(&what_went_wrong(cause, is_guarantee), cause);
        format!(" <span class=\"cause\">{words}</span>")
    });
    let _ = write!(
        html,
        "<header><h1><svg class=\"sign\" viewBox=\"0 0 24 24\" aria-hidden=\"true\">{sign}</svg>{}{cause}</h1>\
         <p class=\"run\">{}<br><span>{}</span></p></header>",
        with_glossary_tooltip(page.verdict.as_str(), page.verdict.as_str()),
        escape_html(&page.name),
        escape_html(&page.about),
    );
}

/// Writes the verdict's explanation and, for a violation, the counterexample and the command to
/// reproduce it.
fn write_explanation(
    html: &mut String,
    page: &Page<'_>,
    warnings: &[&str],
    shown: &[DisplayedOperation<'_>],
    log_lines: &str,
) {
    write_headline(html, page);
    write_transactions(html, page);
    if !shown.is_empty() {
        *html += &render_counterexample_figure(page, page.counterexample, shown);
    }
    for warning in warnings {
        let _ = write!(html, "<p><b>Warning:</b> {}.</p>", prose_html(warning));
    }
    if let Some(hint) = page.hint {
        let _ = write!(html, "<p>Hint: {}.</p>", prose_html(hint));
    }
    *html += &render_diagnosis(page.cause, NodeStyle::Button);
    *html += log_lines;
    if let Some(signal) = page.run.and_then(|run| run.stopped_by.as_ref()) {
        let _ = write!(html, "<p>The run was stopped early by {}.</p>", escape_html(signal));
    }
    write_crash_points(html, page, shown);
    if page.verdict != VerdictKind::Valid {
        write_reproduce_command(html, page);
    }
    *html +=
        &page.counterexample.map_or(String::new(), counterexample::step_table::render_step_table);
    *html += &page.run.map_or(String::new(), |run| {
        messages::simulated_messages::render_simulated_messages(&run.messages, shown)
    });
}

/// Writes the first paragraph. A long explanation is shortened, and follows in a fold.
fn write_headline(html: &mut String, page: &Page<'_>) {
    const MAX_CHARS: usize = 300;
    let is_long = page.why.chars().count() > MAX_CHARS;
    let explanation = page.counterexample.map(|finding| &finding.explanation);
    let shorter =
        explanation.filter(|it| is_long && it.sentence() == page.why).map(Explanation::headline);
    let headline = truncate_with_ellipsis(shorter.as_deref().unwrap_or(page.why), MAX_CHARS);
    let _ = write!(html, "<p class=\"why\">{}</p>", prose_html(&headline));
    if is_long {
        let _ = write!(
            html,
            "<details class=\"rest\"><summary>Full explanation</summary><p>{}</p></details>",
            prose_html(page.why)
        );
    }
}

/// Writes the last crash points (faults injected at a place in a node's code) that were hit before
/// a violation, with their call stacks.
fn write_crash_points(html: &mut String, page: &Page<'_>, shown: &[DisplayedOperation<'_>]) {
    const MAX_HITS: usize = 5;
    if page.verdict != VerdictKind::Violation {
        return;
    }
    let proof = shown.iter().map(|shown| shown.line);
    for (fault, stack) in crate::document::wording::crash_points::last_crash_point_hits(
        page.coverage,
        proof,
        MAX_HITS,
    ) {
        let (at, point) = (figures::instant(fault.from_ns), escape_html(&fault.sentence));
        let _ = write!(html, "<p>Crash point at {at}: <code>{point}</code></p>");
        if !stack.is_empty() {
            let _ = write!(html, "<pre>{}</pre>", escape_html(&stack.join("\n")));
        }
    }
}

/// Writes the transactions that violate a claimed isolation level, and the results for all levels.
fn write_transactions(html: &mut String, page: &Page<'_>) {
    let mut claimed = page.guarantees.iter().filter(|row| row.given);
    if let Some(violation) = claimed.find_map(|row| row.transactions.as_ref()) {
        *html += &counterexample::cycle::render_cycle_figure(violation);
    }
    if !page.proof.is_empty() {
        let proof = escape_html(page.proof);
        let _ = write!(
            html,
            "<details><summary>Results for all isolation levels</summary><pre>{proof}</pre></details>"
        );
    }
}

fn write_reproduce_command(html: &mut String, page: &Page<'_>) {
    if let Some(run) = page.run {
        let _ = write!(
            html,
            "<p class=\"again\"><span>Reproduce</span> <code id=\"command\">{}</code></p>",
            escape_html(&run.reproduce)
        );
    }
}

/// Renders the figure of a counterexample. `finding` is `None` for guarantees other than
/// linearizability.
fn render_counterexample_figure(
    page: &Page<'_>,
    finding: Option<&Counterexample>,
    shown: &[DisplayedOperation<'_>],
) -> String {
    let caption = finding.map_or(NOT_TO_SCALE_CAPTION.to_owned(), |finding| {
        counterexample_caption(finding, shown, page)
    });
    format!(
        "<figure class=\"wide\"><div class=\"scroll\">{}</div>\
         <figcaption>{caption}</figcaption></figure>",
        counterexample::counterexample_svg::draw_counterexample(shown, page.coverage),
    )
}

/// Caption that explains the time axis of a counterexample.
const NOT_TO_SCALE_CAPTION: &str =
    "The order and overlap of the bars are exact, but their lengths are not to scale.";

/// A caption folds its list of valid results if they are longer than this together.
const MAX_UNFOLDED_BYTES: usize = 100;

fn counterexample_caption(
    finding: &Counterexample,
    shown: &[DisplayedOperation<'_>],
    page: &Page<'_>,
) -> String {
    let explanation = &finding.explanation;
    let mut sentences = String::new();
    let key = shown.iter().find(|shown| shown.culprit).and_then(|shown| shown.line.key.as_ref());
    if let Some(key) = key {
        let _ = write!(
            sentences,
            "Key <code>{}</code>, checked against the <code>{}</code> model. ",
            escape_html(key),
            escape_html(page.model)
        );
    }
    if let Some(start) = &explanation.start {
        let _ = write!(sentences, "Starting state: <code>{}</code>. ", escape_html(&start.state));
    }
    let list = |list: &[String]| {
        let codes = list.iter().map(|item| format!("<code>{}</code>", escape_html(item)));
        codes.collect::<Vec<_>>().join(", ")
    };
    let (label, values) = match explanation.legal.is_empty() {
        true => ("Possible states before the marked operation", &explanation.states),
        false => ("Valid results for the marked operation", &explanation.legal),
    };
    let origin = match values.len() {
        0 | 1 => "",
        _ => {
            "They come from the full history, so they may depend on operations that are not drawn here. "
        }
    };
    let is_folded = values.concat().len() > MAX_UNFOLDED_BYTES;
    if !values.is_empty() && !is_folded {
        let _ = write!(sentences, "{label}: {}. {origin}", list(values));
    }
    sentences +=
        &describe_minimality(explanation.minimal.len(), shown.len(), explanation.is_minimal);
    sentences += NOT_TO_SCALE_CAPTION;
    if !explanation.also_violated.is_empty() {
        let link = |key: &String| {
            let filter = format!("key:{key}");
            format!(
                "<a href=\"#filter={}\"><code>{}</code></a>",
                percent_encode(&filter),
                escape_html(key)
            )
        };
        let keys: Vec<String> = explanation.also_violated.iter().map(link).collect();
        let _ = write!(sentences, " Other keys that are not linearizable: {}.", keys.join(", "));
    }
    if is_folded {
        let _ = write!(
            sentences,
            "<details><summary>{label}</summary>{}. {origin}</details>",
            list(values)
        );
    }
    sentences
}

/// Returns the caption sentence that states whether the drawn operations form a minimal
/// counterexample. `shown` operations are drawn, and the counterexample has `minimal`. The figure
/// may add operations that explain the cause, or omit some if there are too many.
fn describe_minimality(minimal: usize, shown: usize, is_minimal: bool) -> String {
    let operations = figures::many(minimal, "operation");
    let subject = match minimal.cmp(&shown) {
        Ordering::Less => format!("Of the {shown} operations drawn, {minimal}"),
        Ordering::Equal if minimal == 1 => "This operation".to_owned(),
        Ordering::Equal => format!("These {operations}"),
        Ordering::Greater => {
            return format!("The counterexample has {operations}; only the latest are drawn. ");
        }
    };
    let verb = if minimal == 1 { "forms" } else { "form" };
    match is_minimal {
        true => format!("{subject} {verb} a minimal counterexample. "),
        false => format!("{subject} {verb} a counterexample, which may not be minimal. "),
    }
}

/// Writes the container for the timeline, which the script fills.
fn write_timeline_container(html: &mut String, page: &Page<'_>, operations: &Operations) {
    let range = operations.range();
    *html += match page.model {
        SELF_CHECKED => "<section id=\"timeline\" data-commands><h2>Timeline</h2>",
        _ => "<section id=\"timeline\"><h2>Timeline</h2>",
    };
    if range.len() < operations.count() {
        let _ = write!(
            html,
            "<p>Showing operations {} to {} of {}, because a page with all of them would be slow to open.</p>",
            figures::count(range.start + 1),
            figures::count(range.end),
            figures::count(operations.count()),
        );
    }
    if operations.omitted_executions() > 0 {
        let omitted = figures::many(operations.omitted_executions(), "execution");
        let _ = write!(html, "<p>The timeline omits {omitted} in the middle of the run.</p>");
    }
    *html += "<p class=\"needs-script\">The timeline needs JavaScript. \
              The rest of this page works without it.</p></section>";
}

fn write_details(
    html: &mut String,
    page: &Page<'_>,
    shown: &[DisplayedOperation<'_>],
    operations: &Operations,
) {
    if !shown.is_empty() {
        let table = tables::render_operation_table(shown);
        let _ = write!(
            html,
            "<section><h2>Operations in the counterexample</h2><div class=\"scroll\">{table}</div></section>"
        );
    }
    if let Some(plot) =
        plots::plot::draw_latency_and_throughput(operations.buckets(), page.coverage)
    {
        let _ = write!(
            html,
            "<section id=\"plot\"><h2>Latency and throughput</h2><figure><div class=\"scroll\">{plot}</div><figcaption>\
             Top: latency of ok operations, by time of invocation. Bottom: operations per second, \
             <i class=\"key ok\"></i> ok, <i class=\"key fail\"></i> failed, <i class=\"key info\"></i> indeterminate. \
             Shaded bands are faults, and dashed vertical lines are leader changes.</figcaption></figure></section>"
        );
    }
    if let Some(plot) = plots::memory::draw_memory_plot(&page.coverage.memory) {
        let _ = write!(
            html,
            "<section id=\"memory\"><h2>Memory</h2><figure><div class=\"scroll\">{plot}</div><figcaption>\
             Memory use of each node, including its child processes. \
             The dashed line is Rashomon itself.</figcaption></figure></section>"
        );
    }
    let outcomes = (page.model != SELF_CHECKED).then(|| tables::render_outcome_table(page));
    let faults = Some(tables::render_fault_table(page, operations));
    for (title, table) in [("Operations", outcomes), ("Faults", faults)] {
        let Some(table) = table else { continue };
        let _ =
            write!(html, "<section><h2>{title}</h2><div class=\"scroll\">{table}</div></section>");
    }
    if let Some(run) = page.run {
        *html += "<section><h2>Plan</h2>";
        if page.verdict == VerdictKind::Valid {
            write_reproduce_command(html, page);
        }
        if let Ok(plan) = toml::to_string(&run.plan) {
            let _ = write!(html, "<pre>{}</pre>", escape_html(plan));
        }
        let history = run.history_name();
        let _ = write!(
            html,
            "<p>Files of this run: <a href=\"{history}\">{history}</a>, \
             <a href=\"results.json\">results.json</a>, <a href=\"plan.toml\">plan.toml</a>.</p></section>"
        );
    }
}

/// Writes the data blocks and the script. Browsers never execute blocks of a non-JavaScript type.
fn write_scripts(
    html: &mut String,
    page: &Page<'_>,
    shown: &[DisplayedOperation<'_>],
    operations: &Operations,
) {
    let (lines, clock) = (operations.lines(), operations.clock());
    let _ = write!(
        html,
        "<script type=\"application/json\" id=\"report\">{}</script>\n\
         <script type=\"text/plain\" id=\"operations\">{}</script>\n\
         <script type=\"text/plain\" id=\"orders\">{}</script>\n\
         <script type=\"module\">{}</script>\n",
        markup::script_safe_json(&timeline::script_data::ScriptData::new(
            page,
            shown,
            lines,
            operations.executions(),
            clock
        )),
        timeline::encode::encode_operations(lines.iter(), operations.executions(), clock),
        operations.orders(),
        assets::report_script(),
    );
}
