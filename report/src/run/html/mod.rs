//! The HTML report of a run: one self-contained file that needs no network and no server.
//!
//! It answers one question: what happened, and why? The counterexample, its cause and the timeline come
//! first, and everything else is folded. The verdict, the counterexample, the tables and the plots are
//! static HTML and SVG. Scripts (`assets/`) add only the interactive parts, such as the timeline.
//!
//! Text from a history is never interpreted as markup. `maud` escapes it, the scripts insert the
//! output of `script_data` and `encode` only as text nodes, and the Content Security Policy in
//! `assets` forbids any other script.

pub(crate) mod assets;
pub(crate) mod counterexample;
pub(crate) mod excerpt;
mod explanation;
mod folds;
pub(crate) mod frame;
mod logs;
pub(crate) mod markup;
mod messages;
pub mod navigation;
pub(crate) mod plots;
mod properties;
pub(crate) mod tables;
pub mod timeline;

#[cfg(test)]
mod tests;

use maud::{Html, html};
use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::check::self_checked::SELF_CHECKED;
use rashomon_checker::internal::verdict::counterexample::Counterexample;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind, Findings};
use rashomon_checker::internal::verdict::guarantees::{self, LINEARIZABLE, Row};
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::operation::statistics::FunctionSummary;
use rashomon_harness::internal::results::cause::Cause;
use rashomon_harness::internal::results::statistics::Coverage;
use rashomon_harness::internal::text::figures;
use rashomon_harness::internal::workload::commands::properties::Properties;
use rashomon_harness::internal::workload::script::Script;
use rashomon_harness::results::Results;

use crate::document::terms::term_link;
use crate::glossary;
use counterexample::allowed_anomaly::AllowedAnomaly;
use counterexample::displayed_operations::{self, DisplayedOperation};
use frame::{Frame, Shell, verdict_class};
use logs::SelectedLogs;
use timeline::operations::Operations;
use timeline::script_data::ScriptData;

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
    /// The sentences that say how the fields of a history were interpreted.
    pub reading: &'a [String],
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
        let bug =
            plan.bug.as_ref().map_or(String::new(), |bug| format!(" with the planted bug {bug}"));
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
            reading: &[],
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

    /// Returns the time of a run's violation that has no counterexample, if it was recorded.
    fn violation_time(&self) -> Option<u64> {
        let is_unproved =
            self.verdict == VerdictKind::Violation && self.counterexample().is_empty();
        self.run.filter(|_| is_unproved)?.findings.decisive()?.time_ns
    }

    /// Returns the operations that the figure of the counterexample shows.
    fn counterexample(&self) -> Vec<DisplayedOperation<'a>> {
        match (self.counterexample, guarantees::first_violated(self.guarantees)) {
            (Some(finding), _) => displayed_operations::from_counterexample(finding),
            (None, Some(row)) => displayed_operations::from_lines(&row.operations),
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
    let (shown, unit) = (page.counterexample(), operations.clock());
    let is_violation = page.verdict == VerdictKind::Violation;
    let evidence = shown.iter().map(|it| it.line).filter(|_| is_violation).collect();
    let logs = SelectedLogs::read(page, evidence, operations);
    let statistics = tables::render_statistics(page);
    let contents = html! {
        (plots::fault_bands::svg_definitions())
        (explanation::render(page, warnings, &shown, unit))
        @if let Some(logs) = &logs { (logs.render_highlights()) }
        @if let Some(allowed) = &allowed { (allowed.render_note()) }
        (render_properties_and_findings(page, operations))
        // For a violation, the timeline matters more than the statistics, so it comes first.
        @if !is_violation { (statistics) }
        (render_timeline_container(page, operations))
        @if is_violation { (statistics) }
        @if let Some(logs) = &logs { (logs.render_section()) }
        (folds::render_evidence(page, &shown, operations))
        @if let Some(allowed) = &allowed { (allowed.render_section(page, unit)) }
        (folds::render_whole_run(page, operations))
    };
    let title = format!("{} · {}", page.verdict.as_str(), page.name);
    let script = assets::report_script();
    let shell = Shell {
        script: &script,
        data: render_data(page, &shown, operations),
        ..Shell::new(&title, verdict_class(page.verdict), assets::STYLE)
    };
    shell.around(header(page).around(&contents))
}

/// Renders both sections. The findings of commands name the failed tests, so they come first.
fn render_properties_and_findings(page: &Page<'_>, operations: &Operations) -> Html {
    let run = operations.directory();
    let table = run.map(Properties::read).unwrap_or_default();
    let properties =
        run.map(|run| properties::render_section(&table, run, page)).unwrap_or_default();
    let findings = tables::render_findings(page, &properties::findings_with_output(&table));
    match operations.executions() {
        [] => html! { (properties) (findings) },
        _ => html! { (findings) (properties) },
    }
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

/// Returns the sticky header: the verdict, its cause, and the name of the run.
fn header(page: &Page<'_>) -> Frame {
    let cause = match (guarantees::first_violated(page.guarantees), page.counterexample) {
        (Some(row), _) if row.guarantee != LINEARIZABLE => Some((&*row.guarantee, true)),
        (_, Some(finding)) => Some((finding.explanation.cause.as_str(), false)),
        _ if page.verdict == VerdictKind::Violation => page.findings.decisive().map(|finding| {
            let invariant =
                finding.name.as_deref().filter(|_| finding.kind == FindingKind::Invariant);
            invariant.map_or((finding.kind.as_str(), false), |name| {
                (Signature::invariant_label(name), glossary::is_store_invariant(name))
            })
        }),
        _ => None,
    };
    let verdict = page.verdict.as_str();
    Frame {
        verdict: page.verdict,
        heading: html! {
            (term_link(verdict, verdict))
            @if let Some((cause, is_guarantee)) = cause {
                " " span.cause { (term_link(&what_went_wrong(cause, is_guarantee), cause)) }
            }
        },
        about: html! { (page.name) br; span { (page.about) } },
        class: None,
    }
}

/// Renders the container for the timeline, which the script fills.
fn render_timeline_container(page: &Page<'_>, operations: &Operations) -> Html {
    let range = operations.range();
    html! {
        section #timeline data-commands[page.model == SELF_CHECKED] {
            h2 { "Timeline" }
            @if range.len() < operations.count() {
                p {
                    "Showing operations " (figures::count(range.start + 1)) " to " (figures::count(range.end))
                    " of " (figures::count(operations.count()))
                    ", because a page with all of them would be slow to open."
                }
            }
            @if operations.omitted_executions() > 0 {
                p {
                    "The timeline omits " (figures::many(operations.omitted_executions(), "execution"))
                    " in the middle of the run."
                }
            }
            p.needs-script { "The timeline needs JavaScript. The rest of this page works without it." }
        }
    }
}

/// Renders the data blocks of the script. Base64 needs no escaping.
fn render_data(page: &Page<'_>, shown: &[DisplayedOperation<'_>], operations: &Operations) -> Html {
    let (lines, executions, unit) =
        (operations.lines(), operations.executions(), operations.clock());
    let encoded = timeline::encode::encode_operations(lines.iter(), executions, unit);
    html! {
        (markup::json_block("report", &ScriptData::new(page, shown, lines, executions, unit)))
        script type="text/plain" id="operations" { (Html::from_already_escaped(encoded)) }
        script type="text/plain" id="orders" { (Html::from_already_escaped(operations.orders().to_owned())) }
    }
}
