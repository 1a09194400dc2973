//! Fills the summary of many runs from a campaign's results.

use std::path::Path;

use rashomon_harness::internal::text::figures::{count, many};
use rashomon_search::campaign::kinds::Identified;
use rashomon_search::campaign::kinds::Kind;
use rashomon_search::campaign::minimised::MinimisedRun;
use rashomon_search::campaign::summary::Summary;
use rashomon_search::campaign::trend::{Past, Trend};

use super::{headline, remarks};
use crate::comparison::format_interval;
use crate::summary::entry::{Entry, REPORT_FILE};
use crate::summary::fact::Fact;
use crate::summary::outcomes::OutcomeGrid;
use crate::summary::{Note, SummaryView, Topic, coverage, leftovers, tally};

/// Returns the summary of a campaign. The paths of reports start with the directory `place`, or
/// else are relative to the campaign's directory.
pub fn view(summary: &Summary, place: Option<&str>) -> SummaryView {
    let left = &summary.leftovers;
    let place = Path::new(place.unwrap_or_default());
    let mut view = SummaryView::new(summary.verdict, &summary.counts, &summary.tally);
    let [first, last] = summary.seeds;
    view.title = "campaign".into();
    view.extent = format!("{} campaign, seeds {first} to {last}", summary.manner.as_str());
    view.headline = headline(summary);
    view.sentence += &remarks(summary);
    view.outcomes = Some(OutcomeGrid::of(&summary.cells));
    if let Some(coverage) = &summary.tally.coverage {
        view.tested = coverage::rows(coverage);
    } else if summary.kinds.is_empty() {
        view.evidence = tally::evidence(&summary.tally.tested);
    }
    for (index, kind) in summary.kinds.iter().enumerate() {
        view.kinds.push(kind_entry(kind, summary.identified.get(index), place));
    }
    view.notes.extend(tally::error_notes(&summary.doubts, &summary.tally));
    view.notes.extend(summary.past.iter().map(past_note));
    view.notes.extend(leftovers::notes(
        &left.waived,
        &left.fatal_lines,
        &left.unmatched_known_issues,
        &|run| report_path(place, run),
    ));
    view
}

fn report_path(place: &Path, run: &str) -> String {
    place.join(run).join(REPORT_FILE).display().to_string()
}

fn kind_entry(kind: &Kind, identified: Option<&Identified>, place: &Path) -> Entry {
    let Kind { system, signature, first, .. } = kind;
    let minimised = identified.and_then(|found| found.minimised_run.as_ref());
    let short = minimised.filter(|short| !short.why.is_empty() && short.seed == first.seed);
    let directory = first.run.as_ref().map(|run| place.join(run));
    let command = Fact::command_of_run(&first.command, directory.as_deref());
    let mut facts = match short {
        Some(short) => vec![
            Fact::example(format!("seed {}, minimised: {}", first.seed, short.why)),
            Fact::counterexample(&short.proof),
        ],
        None => vec![
            Fact::example(format!("seed {}: {}", first.seed, first.why)),
            Fact::counterexample(&first.proof),
        ],
    };
    if let Some(found) = identified {
        facts.extend([Fact::logged(&found.evidence), Fact::associations(&found.associations)]);
    }
    let mut run = first.run.clone();
    if let Some(short) = short {
        run = run.map(|name| name + MinimisedRun::SUFFIX);
        facts.extend([
            Fact::lines(
                "cluster",
                short.nodes.map(|nodes| {
                    format!(
                        "{}, as after the membership changes of the whole run",
                        many(nodes.into(), "node")
                    )
                }),
            ),
            Fact::schedule(&short.steps, short.is_minimal),
            Fact::command(&short.command),
            command.labelled("whole run").into_detail(),
        ]);
    } else {
        let describe =
            |short: &MinimisedRun| format!("only for {}: {}", short.violation, short.command);
        facts.extend([command, Fact::lines("minimised", minimised.map(describe))]);
    }
    facts.push(Fact::report(run.as_deref(), &|run| report_path(place, run)));
    let other_symptom = short.and_then(|short| short.other_symptom.as_ref());
    let mut title = identified.map_or_else(|| signature.to_string(), |found| found.title.clone());
    if let Some(symptom) = other_symptom {
        title += &format!(", minimised to {symptom}");
    }
    let drawn = other_symptom.or(short.map(|short| &short.violation)).unwrap_or(signature);
    let with_symptom = identified.map_or(kind.violations, |found| found.runs_with_symptom as u64);
    let mut frequency = format_frequency(with_symptom.min(kind.violations), kind);
    if with_symptom < kind.violations {
        frequency += &format!(
            "; other symptoms in {} more",
            count((kind.violations - with_symptom) as usize)
        );
    }
    let share = kind.rate.map(|rate| {
        format!(
            "with 95 % confidence, {} of seeds have this kind of violation",
            format_interval(rate)
        )
    });
    facts.push(Fact::lines("frequency", share).into_detail());
    Entry {
        trend: kind.trend,
        run,
        guarantee: Some(drawn.guarantee.clone()),
        facts,
        known_issue: identified.map_or(String::new(), |found| found.known_issue.clone()),
        ..Entry::titled(format!("{system}: {title}"), frequency)
    }
}

/// Formats how often `kind`, or one of its symptoms, occurred: `in 3 of 50 runs`.
fn format_frequency(violations: u64, kind: &Kind) -> String {
    format!("in {} of {}", count(violations as usize), many(kind.runs as usize, "run"))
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
    let frequency =
        format!("earlier {}; {status}", format_frequency(past.kind.violations, &past.kind));
    let entry = Entry::titled(format!("{system}: {signature}"), frequency);
    Note { topic: Topic::Past, entry: Entry { trend: Some(past.trend), ..entry } }
}
