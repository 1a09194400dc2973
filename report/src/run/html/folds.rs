//! The folded sections of a report, which follow its timeline.

use maud::{Html, html};
use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::check::self_checked::SELF_CHECKED;
use rashomon_harness::results::Results;

use super::counterexample::displayed_operations::DisplayedOperation;
use super::counterexample::step_table::render_step_table;
use super::explanation::render_reproduce_command;
use super::messages::message_excerpts::render_recorded_messages;
use super::messages::simulated_messages::render_simulated_messages;
use super::plots::memory::draw_memory_plot;
use super::plots::plot::draw_latency_and_throughput;
use super::timeline::operations::Operations;
use super::{Page, tables};
use crate::document::html::folded_section;
use crate::document::prose::prose;

/// Renders the sections that say more about the verdict.
pub(super) fn render_evidence(
    page: &Page<'_>,
    shown: &[DisplayedOperation<'_>],
    operations: &Operations,
) -> Html {
    let steps = page.counterexample.map(render_step_table).unwrap_or_default();
    let table = html! { @if !shown.is_empty() { (tables::render_operation_table(shown, operations.clock())) } };
    let messages = html! {
        @if let Some(run) = page.run { (render_simulated_messages(&run.messages, shown)) }
        (render_recorded_messages(page, shown, operations))
    };
    let levels = html! { @if !page.proof.is_empty() { pre { (page.proof) } } };
    let reading = html! { @for sentence in page.reading { p { (prose(sentence)) "." } } };
    html! {
        (folded_section("messages", "Messages", &messages))
        (folded_section("steps", "Step by step", &steps))
        (folded_section("counterexample", "Operations in the counterexample", &table))
        (folded_section("guarantees", "Guarantees", &tables::render_guarantees(page)))
        (folded_section("levels", "Results for all isolation levels", &levels))
        (folded_section("reading", "How the history was read", &reading))
    }
}

/// Renders the sections that describe the whole run.
pub(super) fn render_whole_run(page: &Page<'_>, operations: &Operations) -> Html {
    let latency = html! {
        @if let Some(plot) = draw_latency_and_throughput(operations.buckets(), page.coverage) {
            figure {
                div.scroll { (plot) }
                figcaption {
                    "Top: latency of ok operations, by time of invocation. Bottom: operations per second, "
                    i.key.ok {} " ok, " i.key.fail {} " failed, " i.key.info {} " indeterminate. "
                    "Shaded bands are faults, and dashed vertical lines are leader changes."
                }
            }
        }
    };
    let outcomes = html! {
        @if page.model != SELF_CHECKED { (tables::render_outcome_table(page, operations.clock())) }
    };
    let memory = html! {
        @if let Some(plot) = draw_memory_plot(&page.coverage.memory) {
            figure {
                div.scroll { (plot) }
                figcaption {
                    "Memory use of each node, including its child processes. The dashed line is Rashomon itself."
                }
            }
        }
    };
    let plan = page.run.map(|run| render_plan(page, run)).unwrap_or_default();
    html! {
        (folded_section("faults", "Faults", &tables::render_fault_table(page, operations)))
        (folded_section("plot", "Outcomes, latency and throughput", &html! { (outcomes) (latency) }))
        (folded_section("memory", "Memory", &memory))
        (folded_section("plan", "Plan and files", &plan))
    }
}

fn render_plan(page: &Page<'_>, run: &Results) -> Html {
    let history = run.history_name();
    html! {
        @if page.verdict == VerdictKind::Valid { (render_reproduce_command(page)) }
        @if let Ok(plan) = toml::to_string(&run.plan) { pre { (plan) } }
        p {
            "Files of this run: " a href=(history) { (history) } ", "
            a href="results.json" { "results.json" } ", " a href="plan.toml" { "plan.toml" } "."
        }
    }
}
