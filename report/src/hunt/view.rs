//! Fills the summary of many runs from a hunt's results.

use std::path::PathBuf;

use rashomon_harness::campaign::{InconclusiveRuns, Shard, Signature};
use rashomon_harness::figures::{count, many};
use rashomon_harness::hunt::{Reproduction, Summary, SuspectedBug, WeaknessSeen};
use rashomon_harness::triage::Leftovers;

use super::coverage::coverage_rows;
use super::{discoveries, elapsed, reproduction_rate, sentence};
use crate::campaign::{inconclusive_heading, short, short_lines};
use crate::document::{Block, CodeKind, Column, Row, Table, Text, to_plain_text};
use crate::finding::repeat_advice;
use crate::summary::{
    BUG_REPORT_FILE, Entry, Fact, Layout, Note, REPORT_FILE, SummaryView, Topic, kind_section_id,
    leftovers, link_into_run,
};
use crate::wording::properties::PropertyRow;

/// The reason given for a weakness that has no source in the store's documentation.
const NOT_CLAIMED: &str = "the store does not claim this guarantee with these settings";
/// Maximum number of lines of a counterexample in a terminal. The bug report has all of them.
const MAX_DIAGRAM_LINES: usize = 30;

/// A function that returns the directory of the run with a given name, if it exists.
pub type FindRun<'a> = &'a dyn Fn(&str) -> Option<PathBuf>;

/// Returns the summary of a hunt of `store`.
pub fn view(summary: &Summary, store: &str, find_run: FindRun<'_>) -> SummaryView {
    let findings = (1..).zip(&summary.findings);
    let not_counted = Leftovers {
        waived: summary.waived.clone(),
        fatal_lines: summary.fatal_lines.clone(),
        unmatched_known_issues: summary.unmatched_known_issues.clone(),
    };
    let mut notes: Vec<Note> =
        summary.weaknesses.iter().map(|seen| weakness_note(seen, find_run)).collect();
    notes.extend(leftovers::notes(&not_counted, &|run| report_path(run, find_run)));
    notes.extend(summary.doubts.iter().map(|runs| inconclusive_note(runs, find_run)));
    notes.extend(missing_shards_note(&summary.missing));
    let plot = Block::Figure(discoveries::draw(&summary.findings, summary.seconds));
    SummaryView {
        title: format!("hunt of {store}"),
        extent: elapsed(summary.seconds),
        overview: Vec::from_iter(ranking(&summary.findings)),
        kinds: findings.map(|(number, found)| finding_entry(number, found, find_run)).collect(),
        notes,
        properties: PropertyRow::of_hunt(&summary.properties),
        tested: coverage_rows(&summary.coverage),
        figures: vec![Block::section("Findings over time", [plot])],
        ..SummaryView::new(Layout::Detailed, summary.verdict, sentence(summary))
    }
}

/// Formats the result of minimising a run on real processes, in the form of a hunt's finding.
pub fn reproduction_text(
    signature: &Signature,
    found: &Reproduction,
    find_run: FindRun<'_>,
) -> String {
    let minimised = &found.minimised;
    let facts = [
        Fact::in_terminal(Row::text("VIOLATION", signature.to_string())),
        Fact::schedule(&minimised.timeline.lines(), true),
        Fact::command(&found.command),
        rate(minimised.reproduced, minimised.runs, true),
        report(found.run.as_deref(), find_run),
        other_violations(&found.others, find_run),
    ];
    to_plain_text(&[Block::rows(facts.into_iter().filter_map(|fact| fact.terminal))])
}

/// Returns the path of the HTML report of `run`, or a remark that it is missing.
fn report_path(run: &str, find_run: FindRun<'_>) -> String {
    existing_file(run, REPORT_FILE, find_run).unwrap_or_else(|| format!("{run} (missing)"))
}

fn existing_file(run: &str, name: &str, find_run: FindRun<'_>) -> Option<String> {
    let path = find_run(run)?.join(name);
    path.is_file().then(|| path.display().to_string())
}

fn report(run: Option<&str>, find_run: FindRun<'_>) -> Fact {
    Fact::report(run, &|run| report_path(run, find_run))
}

/// Returns a table of the findings with links to their sections, unless there are none.
fn ranking(findings: &[SuspectedBug]) -> Option<Block> {
    let headings = ["#", "Severity", "Finding", "Seen in", "Reproduced"];
    let mut table = Table::new(headings.map(Column::new)).with_class("ranking").without_scrolling();
    for (number, finding) in (1..).zip(findings) {
        let rate = match finding.attempts {
            0 => "not measured".to_owned(),
            runs => format!("{} of {runs}", finding.reproduced),
        };
        table.push([
            Text::from(number.to_string()),
            severity(finding),
            Text::link_to_section(&kind_section_id(number), &finding.title),
            Text::from(many(finding.seen, "run")),
            Text::from(rate),
        ]);
    }
    (!findings.is_empty()).then_some(Block::Table(table))
}

fn severity(finding: &SuspectedBug) -> Text {
    let label = finding.severity.as_str();
    Text::classed(format!("severity {}", label.replace(' ', "-")), label)
}

fn finding_entry(number: usize, finding: &SuspectedBug, find_run: FindRun<'_>) -> Entry {
    let (run, runs) = (finding.run.as_deref(), many(finding.seen, "run"));
    let seen = format!("in {runs}, first after {}", elapsed(finding.found_after));
    let counterexample = Fact::counterexample(&finding.proof, MAX_DIAGRAM_LINES);
    Entry {
        title: format!("Finding {number}: {}, seen in {runs}", finding.title),
        page_title: finding.title.clone(),
        introduction: vec![Block::paragraph(short(&finding.why))],
        facts: vec![
            Fact::on_page(Row::text("Severity", severity(finding))),
            Fact::in_terminal(Row::text("VIOLATION", short(&finding.why))),
            counterexample.clone().only_in_terminal(),
            Fact::logged(&finding.evidence),
            counterexample.only_on_page(),
            symptoms(&finding.symptoms),
            Fact::on_page(Row::text("Seen", seen)),
            Fact::schedule(&finding.schedule, finding.is_minimised),
            Fact::command(&finding.command),
            rate(finding.reproduced, finding.attempts, finding.is_minimised),
            repeat(finding, find_run),
            report(run, find_run).only_in_terminal(),
            files(run, find_run),
            other_violations(&finding.others, find_run),
        ],
        known_issue: finding.known_issue.clone(),
        ..Entry::default()
    }
}

/// A terminal lists the symptoms only if there are several, because the title names the first.
fn symptoms(symptoms: &[(Signature, usize)]) -> Fact {
    let described = |separator: &str| -> Vec<String> {
        let describe = |(symptom, runs): &(Signature, usize)| {
            format!("{symptom}{separator}in {}", many(*runs, "run"))
        };
        symptoms.iter().map(describe).collect()
    };
    let line = (symptoms.len() > 1).then(|| described(" ").join("; ") + ", counting reruns");
    Fact::new(Row::lines("symptoms", line), Row::new("Symptoms", [Block::list(described(", "))]))
}

fn rate(reproduced: u32, attempts: u32, is_minimised: bool) -> Fact {
    let rate = reproduction_rate(reproduced, attempts);
    let remark = if is_minimised { "" } else { "; not fully minimised" };
    Fact::new(Row::text("rate", format!("{rate}{remark}")), Row::text("Rate", rate))
}

/// Returns the command that repeats the run of a rare finding until it recurs.
fn repeat(finding: &SuspectedBug, find_run: FindRun<'_>) -> Fact {
    let run = finding.run.as_deref();
    let directory = run.and_then(find_run).map(|directory| directory.display().to_string());
    let from_here = directory.and_then(|directory| repeat_advice(finding, &directory));
    let from_hunt = run.and_then(|run| repeat_advice(finding, run)).map(|command| {
        let remark = Text::small("Run this command in the hunt's directory.");
        [Block::code(CodeKind::Command, command), Block::line(remark)]
    });
    let from_hunt = from_hunt.into_iter().flatten();
    Fact::new(Row::lines("repeat", from_here), Row::new("To repeat", from_hunt))
}

/// Returns the bug report of a finding. A page also links to the run's report here.
fn files(run: Option<&str>, find_run: FindRun<'_>) -> Fact {
    let path = run.and_then(|run| existing_file(run, BUG_REPORT_FILE, find_run));
    let links = run.map(|run| {
        let link = |file| link_into_run(run, file, file);
        link(REPORT_FILE) + " · " + link(BUG_REPORT_FILE)
    });
    Fact::new(Row::lines("to file", path), Row::lines("Files", links))
}

fn other_violations(others: &[(Signature, String)], find_run: FindRun<'_>) -> Fact {
    let paths =
        others.iter().map(|(other, run)| format!("{other}: {}", report_path(run, find_run)));
    let links =
        others.iter().map(|(other, run)| link_into_run(run, REPORT_FILE, &other.to_string()));
    Fact::new(Row::lines("also seen", paths), Row::new("Also seen", [Block::list(links)]))
}

fn weakness_note(seen: &WeaknessSeen, find_run: FindRun<'_>) -> Note {
    let weakness = &seen.weakness;
    let source = match &*weakness.sources {
        [] => Fact::new(Row::text("allowed", NOT_CLAIMED), Row::text("Allowed", NOT_CLAIMED)),
        sources => Fact::new(
            Row::lines("documented", sources),
            Row::new("Documented", [Block::list(sources)]),
        ),
    };
    let entry = Entry {
        facts: vec![
            Fact::example(&weakness.why),
            source,
            Fact::command(&seen.command),
            report(seen.run.as_deref(), find_run).only_in_terminal(),
        ],
        ..Entry::titled(format!("{}, seen in {}", weakness.anomaly, many(seen.seen, "run")))
    };
    Note { topic: Topic::Weakness, entry }
}

fn inconclusive_note(inconclusive: &InconclusiveRuns, find_run: FindRun<'_>) -> Note {
    let (first, runs) = (&inconclusive.first, many(inconclusive.runs as usize, "run"));
    let entry = Entry {
        title: format!("{runs} ended with the outcome {}", inconclusive.ending.as_str()),
        page_title: inconclusive_heading(inconclusive),
        facts: vec![
            Fact::new(Row::lines("first", short_lines(&first.why)), Row::text("First", &first.why)),
            Fact::command(&first.command),
            report(first.run.as_deref(), find_run).only_on_page(),
        ],
        ..Entry::default()
    };
    Note { topic: Topic::Inconclusive, entry }
}

/// Only a page has this note. In a terminal, the verdict line names the missing shards.
fn missing_shards_note(missing: &[Shard]) -> Option<Note> {
    let total = count(missing.first()?.count as usize);
    let names: Vec<String> = missing.iter().map(Shard::to_string).collect();
    let text = format!(
        "The results are incomplete, because {} of {total} shards did not finish: {}.",
        count(missing.len()),
        names.join(", ")
    );
    let entry = Entry { introduction: vec![Block::paragraph(text)], ..Entry::default() };
    Some(Note { topic: Topic::MissingShards, entry })
}
