//! Fills the summary of many runs from a hunt's results.

use std::path::{Path, PathBuf};

use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::text::figures::many;
use rashomon_search::campaign::plan::Shard;
use rashomon_search::hunt::state::Reproduction;
use rashomon_search::hunt::summary::{Summary, SuspectedBug, WeaknessSeen};
use rashomon_search::triage::identity::describe_needs;

use super::coverage::{brief_rows, coverage_rows};
use super::{discoveries, elapsed, headline, reproduction_rate};
use crate::document::Block;
use crate::document::table::{Column, Table};
use crate::document::text::Text;
use crate::document::wording::properties::PropertyRow;
use crate::run::bug_report::repeat_advice;
use crate::summary::entry::{BUG_REPORT_FILE, BUG_REPORT_LABEL, Entry, REPORT_FILE};
use crate::summary::fact::{Fact, Link};
use crate::summary::page::kind_section_id;
use crate::summary::{Note, SummaryView, Topic, facts_in_full, leftovers, tally};

/// The reason given for a weakness that has no source in the store's documentation.
const NOT_CLAIMED: &str = "the store does not claim this guarantee with these settings";

/// A function that returns the directory of the run with a given name, if it exists.
pub type FindRun<'a> = &'a dyn Fn(&str) -> Option<PathBuf>;

/// Returns the summary of a hunt of `store`.
pub fn view(summary: &Summary, store: &str, find_run: FindRun<'_>) -> SummaryView {
    let mut view = SummaryView::new(summary.verdict, &summary.counts, &summary.tally);
    view.title = format!("hunt of {store}");
    view.extent = elapsed(summary.seconds);
    view.headline = headline(summary);
    if summary.counts.violations == 0 && !summary.bugs.is_empty() {
        view.sentence += &format!("; {} in reruns", many(summary.bugs.len(), "finding"));
    }
    view.sentence.extend(Shard::finding(&summary.missing).map(|gap| format!("; {}", gap.message)));
    view.sentence.extend(summary.missing_evidence.iter().map(|why| format!("; {why}")));
    view.overview.extend(ranking(&summary.bugs));
    let bugs = (1..).zip(&summary.bugs);
    view.kinds.extend(bugs.map(|(number, found)| bug_entry(number, found, find_run)));
    view.notes.extend(summary.weaknesses.iter().map(|seen| weakness_note(seen, find_run)));
    view.notes.extend(tally::error_notes(&summary.doubts, &summary.tally));
    view.notes.extend(leftovers::notes(
        &summary.waived,
        &summary.fatal_lines,
        &summary.unmatched_known_issues,
        &|run| report_path(run, find_run),
    ));
    view.properties = PropertyRow::of_hunt(&summary.properties);
    view.tested = coverage_rows(&summary.coverage);
    view.tested_briefly = Some(brief_rows(&summary.coverage));
    let plot = Block::Figure(discoveries::draw(&summary.bugs, summary.seconds));
    view.figures.push(Block::section("Findings over time", [plot]));
    view
}

/// Formats the result of minimising a run on real processes, in the form of a hunt's finding.
pub fn reproduction_text(
    signature: &Signature,
    found: &Reproduction,
    find_run: FindRun<'_>,
) -> String {
    let minimised = &found.minimised;
    let mut title = signature.to_string();
    title.extend(minimised.needs.iter().map(|needs| format!(" {}", describe_needs(needs))));
    facts_in_full(&[
        Fact::text("VIOLATION", title),
        Fact::schedule(&minimised.timeline.lines(), true),
        Fact::command(&found.command),
        Fact::text("rate", reproduction_rate(minimised.reproduced, minimised.runs)),
        report(found.run.as_deref(), find_run),
        other_violations(&found.others, find_run),
    ])
}

/// Returns the path of the HTML report of `run`, or a remark that it is missing.
fn report_path(run: &str, find_run: FindRun<'_>) -> String {
    file_path(run, REPORT_FILE, find_run)
}

fn file_path(run: &str, name: &str, find_run: FindRun<'_>) -> String {
    let path = find_run(run).map(|directory| directory.join(name)).filter(|path| path.is_file());
    path.map_or_else(|| format!("{run} (missing)"), |path| path.display().to_string())
}

fn report(run: Option<&str>, find_run: FindRun<'_>) -> Fact {
    Fact::report(run, &|run| report_path(run, find_run))
}

/// Returns a table of the findings with links to their sections, unless there are none.
fn ranking(bugs: &[SuspectedBug]) -> Option<Block> {
    let headings = ["#", "Severity", "Finding", "Seen in", "Reproduced"];
    let mut table = Table::new(headings.map(Column::new)).with_class("ranking").without_scrolling();
    for (number, bug) in (1..).zip(bugs) {
        let rate = match bug.attempts {
            0 => "not measured".to_owned(),
            runs => format!("{} of {runs}", bug.reproduced),
        };
        let severity = bug.severity.as_str();
        table.push([
            Text::from(number.to_string()),
            Text::classed(format!("severity {}", severity.replace(' ', "-")), severity),
            Text::link_to_section(&kind_section_id(number), &bug.title),
            Text::from(many(bug.seen, "run")),
            Text::from(rate),
        ]);
    }
    (!bugs.is_empty()).then_some(Block::Table(table))
}

fn bug_entry(number: usize, bug: &SuspectedBug, find_run: FindRun<'_>) -> Entry {
    let run = bug.run.as_deref();
    let directory = run.and_then(find_run);
    let symptom = |(symptom, runs): &(Signature, usize)| {
        format!("{symptom}, in {}, counting reruns", many(*runs, "run"))
    };
    let bug_report = |run| Link {
        file: Path::new(run).join(BUG_REPORT_FILE),
        label: BUG_REPORT_FILE.to_owned(),
        path: file_path(run, BUG_REPORT_FILE, find_run),
    };
    let mut facts = vec![
        Fact::example(&bug.why),
        Fact::counterexample(&bug.proof),
        Fact::logged(&bug.evidence),
        Fact::text("severity", bug.severity.as_str()).into_detail(),
        Fact::lines("symptoms", bug.symptoms.iter().map(symptom)).into_detail(),
        Fact::text("first seen", format!("after {}", elapsed(bug.found_after))).into_detail(),
        Fact::associations(&bug.associations),
        Fact::schedule(&bug.schedule, bug.is_minimised),
        Fact::command_of_run(&bug.command, directory.as_deref()),
        Fact::text("rate", reproduction_rate(bug.reproduced, bug.attempts)),
    ];
    // A rare finding needs a command that repeats its run until it recurs.
    let place = directory.map(|path| path.display().to_string()).or(bug.run.clone());
    let repeat = place.and_then(|place| repeat_advice(bug, &place));
    facts.extend(repeat.map(|command| Fact::command(&command).labelled("repeat")));
    facts.extend([
        report(run, find_run),
        Fact::links(BUG_REPORT_LABEL, run.map(bug_report)),
        other_violations(&bug.others, find_run).into_detail(),
    ]);
    let mut extent = format!("seen in {}", many(bug.seen, "run"));
    extent.extend(bug.drill.iter().map(|activity| format!(" (drill: {activity})")));
    Entry {
        label: format!("Finding {number}"),
        run: bug.run.clone(),
        guarantee: Some(bug.signature.guarantee.clone()),
        facts,
        known_issue: bug.known_issue.clone(),
        ..Entry::titled(&bug.title, extent)
    }
}

/// Returns the reports of the other violations that minimising found.
pub fn other_violations(others: &[(Signature, String)], find_run: FindRun<'_>) -> Fact {
    let link = |(other, run): &(Signature, String)| Link {
        file: Path::new(run).join(REPORT_FILE),
        label: other.to_string(),
        path: format!("{other}: {}", report_path(run, find_run)),
    };
    Fact::links("also seen", others.iter().map(link))
}

fn weakness_note(seen: &WeaknessSeen, find_run: FindRun<'_>) -> Note {
    let (weakness, run) = (&seen.weakness, seen.run.as_deref());
    let source = match &*weakness.sources {
        [] => Fact::text("allowed", NOT_CLAIMED),
        sources => Fact::lines("documented", sources.iter().cloned()),
    };
    let entry = Entry {
        label: "Documented weakness".into(),
        facts: vec![
            Fact::example(&weakness.why),
            source,
            Fact::command_of_run(&seen.command, run.and_then(find_run).as_deref()),
            report(run, find_run),
        ],
        ..Entry::titled(&weakness.anomaly, format!("seen in {}", many(seen.seen, "run")))
    };
    Note { topic: Topic::Weakness, entry }
}
