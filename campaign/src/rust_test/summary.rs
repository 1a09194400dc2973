//! Shows the result of a Rust test's campaign.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use rashomon_harness::internal::notes::note::NoteKind;
use rashomon_harness::internal::run_files::redaction::redact_output;
use rashomon_harness::internal::text::figures::{count, many};
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::document::look::{Detail, Look};
use rashomon_report::internal::document::styled::Styled;
use rashomon_report::internal::run::bug_report::logs::last_distinct_lines;
use rashomon_report::internal::run::html::navigation::CAMPAIGN_PAGE;
use rashomon_report::internal::run::terminal::run_summary::printable;
use rashomon_report::internal::summary::campaign as report;
use rashomon_report::internal::summary::hunt::reproduction_rate;
use rashomon_report::internal::summary::hunt::view::{other_violations, reproduction_text};
use rashomon_search::campaign::summary::Summary;
use rashomon_search::triage::evidence::Evidence;
use rashomon_search::triage::record::Ending;

use super::arguments::Arguments;
use crate::output::OutputKind;
use crate::runner::campaign::{CampaignResult, CampaignSettings};
use crate::runner::jobs::Job;
use crate::runner::page::{save_entries, write_page};
use crate::runner::reported::find_run;

/// The number of log lines that precede a violation in the summary.
const LOG_LINES: usize = 30;

/// Returns the verdict and the summary of `result`, which follows the `parts` so far. Writes its page,
/// or else deletes `directory`.
pub(super) fn summarise(
    arguments: &Arguments,
    settings: &CampaignSettings,
    mut parts: Vec<String>,
    result: CampaignResult,
    directory: &Path,
) -> (Ending, String) {
    let CampaignResult { stored, summary, repeated, reproduction, stage, saved } = result;
    parts.extend(saved.err().map(|error| format!("warning: {error}")));
    let mut verdict = summary.verdict;
    let mut view = rashomon_report::internal::summary::campaign::view::view(
        &summary,
        Some(&directory.display().to_string()),
    );
    view.remove_dead_links(directory);
    if verdict != Ending::Valid || settings.limits.keep_valid || arguments.out.is_some() {
        let entries = save_entries(&mut view, directory, arguments.known.as_deref());
        parts.extend(entries.err().map(|error| format!("warning: {error}")));
        match write_page(
            directory,
            &rashomon_report::internal::summary::campaign::view::view(&summary, None),
            &stored,
            stage,
        ) {
            Ok(path) => view.page_path = Some(path),
            Err(error) => parts.push(format!("warning: cannot write {CAMPAIGN_PAGE}: {error}")),
        }
    } else {
        let _ = fs::remove_dir_all(directory);
    }
    if verdict == Ending::Valid {
        let store = settings.plan.parts.first().map_or("", |part| &part.cell.store);
        warn_past_capture(store, &summary);
    }
    let mut ending = String::new();
    if let Some((entry, kind)) = view.kinds.first_mut().zip(summary.kinds.first()) {
        let is_once = arguments.once;
        let is_minimised =
            summary.identified.first().is_some_and(|finding| finding.minimised_run.is_some());
        let is_virtual = settings.jobs.iter().any(Job::has_virtual_time);
        // With `--once`, every line has been printed.
        if let Some(run) = entry.run.as_ref().filter(|_| !is_once) {
            let has_details = is_minimised || !is_virtual || settings.limits.keep_valid;
            parts.extend(log_excerpt(&RunDir::open(directory.join(run)), has_details));
        }
        if let Some(how) = kind.first.run.as_ref().and_then(|run| repeated.get(run)) {
            ending += &format!("Seed {} is {how}.\n", kind.first.seed);
        } else if is_once && is_virtual {
            ending += "With --once, a failure is not repeated, nor confirmed in real time.\n";
        }
        let find_run = |run: &str| find_run(run, &[directory.to_owned()]);
        match reproduction {
            Some(found) if is_minimised => {
                entry.facts.push(other_violations(&found.others, &find_run));
                let rate = reproduction_rate(found.minimised.reproduced, found.minimised.runs);
                ending += &format!("Minimised schedule: {rate}.\n");
                if found.is_provisional {
                    let seconds =
                        settings.limits.minimising_time.as_secs().saturating_mul(2).max(1);
                    ending += &format!(
                        "To minimise it further, replace --once in its command by --minimise-time {seconds}s.\n"
                    );
                }
            }
            Some(found) => {
                ending +=
                    "Its minimised schedule fails rarely, so replace --once by --repeat 20:\n";
                ending += &reproduction_text(&kind.signature, &found, &find_run);
            }
            None => {}
        }
    }
    let detail = if arguments.verbose { Detail::Verbose } else { Detail::Normal };
    parts.push(for_display(view.to_styled(&Look { detail, ..Look::default() })) + &ending);
    if let Some(path) = &arguments.junit {
        let text = report::junit_with_verdict(&stored.runs(), verdict, &view.sentence);
        if let Err(error) = OutputKind::Junit.write(path, text) {
            parts.push(format!("error: cannot write {}: {error}", path.display()));
            verdict = verdict.max(Ending::Unknown);
        }
    }
    (verdict, parts.join("\n"))
}

/// Returns the log lines that precede the violation in `run`, if there are any.
fn log_excerpt(run: &RunDir, has_details: bool) -> Option<String> {
    let results = Results::read(run).ok()??;
    let proof_end = results.proof().iter().filter_map(|operation| operation.to_ns).max();
    let observed_ns = proof_end.or_else(|| Evidence::of_run(&results, run).time_of_violation());
    let lines = last_distinct_lines(run, observed_ns.unwrap_or(u64::MAX), LOG_LINES);
    let kind = if has_details { "log lines" } else { "warnings and errors" };
    let heading = format!("The last {kind} up to the violation, without repetitions:");
    let text = format!("{heading}\n  {}\n", lines.join("\n  "));
    (!lines.is_empty()).then(|| for_display(printable(&text).to_string()))
}

/// Warns if a VALID campaign tested much less than it should have, or its store stopped taking writes.
fn warn_past_capture(store: &str, summary: &Summary) {
    let runs = summary.counts.runs();
    let tested = &summary.tally.tested;
    let all = many(runs as usize, "run");
    let mut doubts = Vec::new();
    let has_one_leader = tested.new_leaders == Some(0) && tested.effective_faults > 0;
    if has_one_leader {
        doubts.push(format!("was tested little: its leader never changed in {all}"));
    }
    for listed in &summary.tally.warnings {
        let note = &listed.note;
        let is_common = 2 * listed.runs > runs && note.kind.is_about_coverage() && !has_one_leader;
        if is_common || note.kind == NoteKind::UnwritableKeys {
            doubts.push(format!("in {} of {all}, {}", count(listed.runs as usize), note.text));
        }
    }
    for doubt in doubts {
        print_past_capture(format!("warning: {store} is VALID, but {doubt}\n"));
    }
}

/// Prints `text` at once. Cargo holds back the output of a test, but only what the printing macros write.
pub(super) fn print_past_capture(text: String) {
    let _ = io::stderr().write_all(for_display(text).as_bytes());
}

fn for_display(text: impl Into<Styled>) -> String {
    redact_output(&text.into().into_ansi())
}
