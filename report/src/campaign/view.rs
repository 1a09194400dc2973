//! Fills the summary of many runs from a campaign's results.

use rashomon_harness::campaign::{Identified, InconclusiveRuns, Kind, Past, Trend, Triaged};
use rashomon_harness::figures::{count, many};

use super::{inconclusive_heading, short, short_lines, triaged_sentence};
use crate::comparison::format_interval;
use crate::document::Row;
use crate::summary::outcomes::OutcomeGrid;
use crate::summary::{Entry, Fact, Layout, Note, REPORT_FILE, SummaryView, Topic, leftovers};

/// Returns the summary of a campaign. The paths of reports start with the directory `place`, or
/// else are relative to the campaign's directory.
pub(crate) fn view(triaged: &Triaged, place: Option<&str>) -> SummaryView {
    let summary = &triaged.summary;
    let prefix = place.map_or(String::new(), |place| format!("{place}/"));
    let report_path = |run: &str| format!("{prefix}{run}/{REPORT_FILE}");
    let kinds = summary.kinds.iter().enumerate();
    let kinds =
        kinds.map(|(index, kind)| kind_entry(kind, triaged.findings.get(index), &report_path));
    let mut notes: Vec<Note> = summary.doubts.iter().map(inconclusive_note).collect();
    notes.extend(summary.past.iter().map(past_note));
    notes.extend(leftovers::notes(&triaged.leftovers, &report_path));
    let [first, last] = summary.seeds;
    SummaryView {
        title: "campaign".into(),
        extent: format!("{} campaign, seeds {first} to {last}", summary.manner.as_str()),
        outcomes: Some(OutcomeGrid::of(&summary.cells)),
        kinds: kinds.collect(),
        notes,
        ..SummaryView::new(Layout::Compact, summary.verdict, triaged_sentence(triaged))
    }
}

fn kind_entry(
    kind: &Kind,
    identified: Option<&Identified>,
    report_path: &dyn Fn(&str) -> String,
) -> Entry {
    let Kind { system, signature, first, .. } = kind;
    let why = format!("{}, seed {}: {}", first.workload, first.seed, short(&first.why));
    Entry {
        trend: kind.trend,
        example: Some(first.clone()),
        facts: vec![
            Fact::in_terminal(Row::text("first", why)),
            Fact::counterexample(&first.proof, usize::MAX),
            Fact::report(first.run.as_deref(), report_path),
            Fact::command(&first.command),
        ],
        identity: identified.map_or(Vec::new(), identity_rows),
        known_issue: identified.map_or(String::new(), |found| found.known_issue.clone()),
        ..Entry::titled(format!("{system}: {signature}, {}", format_frequency(kind)))
    }
}

fn identity_rows(found: &Identified) -> Vec<Row> {
    let faults = Vec::from_iter(found.faults.iter().map(String::as_str)).join(", ");
    vec![
        Row::text("finding", &found.title),
        Row::lines("logged", found.evidence.iter().map(|line| short(line))),
        Row::lines("after", (!faults.is_empty()).then_some(faults)),
    ]
}

/// Formats the frequency of a kind of violation: `in 3 of 50 runs (2–17 %)`.
fn format_frequency(kind: &Kind) -> String {
    let rate = kind.rate.map_or(String::new(), |rate| format!(" ({})", format_interval(rate)));
    format!("in {} of {}{rate}", count(kind.violations as usize), many(kind.runs as usize, "run"))
}

fn inconclusive_note(inconclusive: &InconclusiveRuns) -> Note {
    let first = &inconclusive.first;
    let mut why = short_lines(&first.why).into_iter();
    let start =
        format!("{}, seed {}: {}", first.workload, first.seed, why.next().unwrap_or_default());
    let entry = Entry {
        example: Some(first.clone()),
        facts: vec![
            Fact::in_terminal(Row::lines("first", [start].into_iter().chain(why))),
            Fact::command(&first.command),
        ],
        ..Entry::titled(inconclusive_heading(inconclusive))
    };
    Note { topic: Topic::Inconclusive, entry }
}

/// Describes a kind of violation that a previous campaign found, but the current campaign did not.
fn past_note(past: &Past) -> Note {
    let Kind { system, signature, .. } = &past.kind;
    let now = many(past.runs_now as usize, "run");
    let status = match past.trend {
        Trend::Untested => "not tested in this campaign".into(),
        Trend::Gone => format!("not seen in this campaign's {now}"),
        _ => {
            let missed = (past.missed * 100.0).round();
            format!(
                "not seen in this campaign's {now}, which had a {missed} % chance of missing it"
            )
        }
    };
    let then = format_frequency(&past.kind);
    let title = format!("{system}: {signature}, earlier {then}; {status}");
    Note { topic: Topic::Past, entry: Entry { trend: Some(past.trend), ..Entry::titled(title) } }
}
