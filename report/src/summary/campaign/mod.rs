//! Formats a campaign's summary as text, as Markdown for a CI job, and as JUnit XML.
//!
//! Violations come last, once per kind, each with the command that reproduces it.

pub mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;

use rashomon_harness::internal::text::figures::{count, many};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_search::campaign::kinds::Kind;
use rashomon_search::campaign::plan::Shard;
use rashomon_search::campaign::summary::{Row, Summary};
use rashomon_search::triage::checks::CheckReport;
use rashomon_search::triage::evidence::{Evidence, Line};
use rashomon_search::triage::record::{Cell, Ending, Record};

use crate::document::look::Look;
use crate::document::terminal::to_plain_text;
use crate::run::cases;
use crate::run::cases::{Case, Suite};
use crate::summary::outcomes::OutcomeGrid;
use view::view;

/// Formats a campaign's outcome counts as a text table, by store and workload.
pub fn table(cells: &[Row]) -> String {
    to_plain_text(&[OutcomeGrid::of(cells).text_table()])
}

/// Formats a campaign's summary for the terminal. `place` is the campaign's directory.
pub fn summary_text(summary: &Summary, place: &str) -> String {
    view(summary, Some(place)).to_styled(&Look::default()).into_ansi()
}

/// Summarises the campaign's result in one line.
pub(crate) fn sentence(summary: &Summary) -> String {
    let (counts, mut text) = (summary.counts, headline(summary));
    // The headline then counts only the valid runs.
    if summary.kinds.is_empty() && (1..counts.runs()).contains(&counts.valid) {
        let _ =
            write!(text, ", {} without a verdict", count((counts.runs() - counts.valid) as usize));
    }
    text + &remarks(summary)
}

/// Says what the campaign found. Runs without a verdict do not count as free of violations.
fn headline(summary: &Summary) -> String {
    let (counts, runs) = (summary.counts, many(summary.counts.runs() as usize, "run"));
    let mut text = match summary.kinds.len() {
        0 if counts.valid == 0 => format!("no verdict in {runs}"),
        0 => format!("{} without a violation", many(counts.valid as usize, "run")),
        kinds => {
            let violations = many(counts.violations as usize, "violation");
            format!("{violations} of {} in {runs}", many(kinds, "kind"))
        }
    };
    let known_issues =
        summary.leftovers.waived.iter().filter(|waived| waived.is_known_issue).count();
    if known_issues > 0 {
        let _ = write!(text, ", apart from {}", many(known_issues, "known issue"));
    }
    text
}

/// Names the runs and shards that are missing. Each remark starts with a semicolon.
fn remarks(summary: &Summary) -> String {
    let mut text = String::new();
    if summary.left_out() > 0 {
        let runs = many(summary.left_out() as usize, "more run");
        let verb = if summary.left_out() == 1 { "was" } else { "were" };
        let _ = write!(text, "; {runs} {verb} planned but not executed");
    }
    if let Some(incomplete) = Shard::finding(&summary.missing) {
        let _ = write!(text, "; {}", incomplete.message);
    }
    text
}

/// Returns the name of the subdirectory that holds the report for `kind`. The report is that of the
/// first simulated run with this kind of violation.
pub fn page_of(kind: &Kind) -> String {
    let first = &kind.first;
    report_directory(&kind.system, &first.workload, &first.faults, first.seed)
}

/// Returns the name of the subdirectory in which a campaign may save a simulated run.
pub fn report_directory(system: &str, workload: &str, faults: &str, seed: u64) -> String {
    RunDir::file_name(&format!("{system}-{workload}-{faults}-{seed}"))
}

/// Links each kind of violation to its report, if `directory` contains the report's subdirectory
/// (see [`page_of`]).
pub fn link(summary: &mut Summary, directory: &Path) {
    for kind in summary.kinds.iter_mut().filter(|kind| kind.first.run.is_none()) {
        let name = page_of(kind);
        if directory.join(&name).is_dir() {
            kind.first.run = Some(name);
        }
    }
}

/// Truncates a long explanation at a word boundary. The report has the full text.
pub fn short(why: &str) -> String {
    const MAX_LENGTH: usize = 240;
    let line = why.replace('\n', " ");
    match line.char_indices().nth(MAX_LENGTH) {
        Some((limit, _)) => {
            let end = line[..limit].rfind(' ').unwrap_or(limit);
            format!("{} …", line[..end].trim_end())
        }
        None => line,
    }
}

/// Truncates each line of the reason why a run has no verdict. A run that fails to start has no
/// report, and the node's error is on the last line.
pub(crate) fn short_lines(why: &str) -> Vec<String> {
    why.lines().map(short).collect()
}

/// Formats the runs as JUnit XML, with one suite per store and one case per run. A run whose only
/// violations are known issues is skipped. Each of the user's tests, commands and assertions that
/// failed has a case of its own. If the `verdict` of all runs together is not VALID although no case
/// fails, as when a shard is missing, one more case fails with the reason `why`.
pub fn junit_with_verdict(runs: &[&Line], verdict: Ending, why: &str) -> String {
    let mut suites: BTreeMap<String, Vec<Case>> = BTreeMap::new();
    let valid = runs.iter().map(|line| &line.record).filter(|run| run.ending == Ending::Valid);
    let tested: BTreeSet<&Cell> = valid.map(|run| &run.cell).collect();
    for Line { record: run, evidence } in runs {
        let round = if run.round == 0 { String::new() } else { format!(" ({})", run.round + 1) };
        let place = format!("{} seed {}{round}", run.cell.faults, run.seed);
        let suite = suites.entry(run.cell.system()).or_default();
        let checks = evidence.as_ref().map(Evidence::failed_checks).unwrap_or_default();
        suite.extend(checks.iter().map(|check| case_of_check(check, run, &place, checks.len())));
        let why = match (evidence.as_ref().and_then(Evidence::other_violation), run.ending) {
            _ if checks.is_empty() => &*run.why,
            (Some(other), _) => other,
            (None, Ending::Valid | Ending::Violation) => continue,
            (None, _) => &*run.why,
        };
        suite.push(Case {
            name: format!("{} {place}", run.cell.workload),
            ending: match run.ending {
                Ending::Valid if evidence.as_ref().is_some_and(Evidence::has_known_issue) => {
                    cases::CaseOutcome::Skipped
                }
                Ending::Unknown if run.untested && tested.contains(&run.cell) => {
                    cases::CaseOutcome::Skipped
                }
                ending => case_outcome(ending),
            },
            why: why.to_owned(),
            details: match run.ending {
                Ending::Valid => String::new(),
                _ => format!("{why}\n{}\n{}", run.proof, run.command),
            },
            operations: run.operations,
            seconds: run.seconds,
        });
    }
    let passes = |case: &Case| {
        matches!(case.ending, cases::CaseOutcome::Valid | cases::CaseOutcome::Skipped)
    };
    if verdict != Ending::Valid && suites.values().flatten().all(passes) {
        suites.entry("rashomon".to_owned()).or_default().push(Case {
            name: "all runs".to_owned(),
            ending: case_outcome(verdict),
            why: why.to_owned(),
            details: why.to_owned(),
            operations: 0,
            seconds: 0.0,
        });
    }
    let suites = suites.iter().map(|(name, cases)| Suite { name, cases });
    cases::junit(&suites.collect::<Vec<_>>())
}

fn case_outcome(ending: Ending) -> cases::CaseOutcome {
    match ending {
        Ending::Valid => cases::CaseOutcome::Valid,
        Ending::Violation => cases::CaseOutcome::Violation,
        Ending::Unknown => cases::CaseOutcome::Unknown,
        Ending::Infrastructure | Ending::Bug => cases::CaseOutcome::Error,
    }
}

/// Returns the case of `check`, one of `check_count` that failed in `run`. `place` names the run.
fn case_of_check(check: &CheckReport<'_>, run: &Record, place: &str, check_count: usize) -> Case {
    let (ending, why) = match &check.excuse {
        Some(excuse) => (cases::CaseOutcome::Skipped, format!("{excuse}: {}", check.why)),
        None => (cases::CaseOutcome::Violation, check.why.to_owned()),
    };
    Case {
        name: format!("{} ({place})", check.name),
        ending,
        why,
        details: format!("{}\n{}\n{}", check.why, check.lines.join("\n"), run.command),
        operations: run.operations,
        seconds: run.seconds / check_count as f64,
    }
}

#[cfg(test)]
mod tests {
    use crate::document::look::Detail;
    use rashomon_harness::internal::judge::signature::Signature;
    use rashomon_search::campaign::plan::{Part, Plan, Shard, Slot};
    use rashomon_search::campaign::summary::Summary;
    use rashomon_search::comparison::plan::Mode;
    use rashomon_search::triage::record::{Cell, Ending, Record};

    use super::*;

    /// Returns a campaign of three configurations with ten seeds each. One configuration has three
    /// violations, and another fails to start once.
    fn sample_campaign() -> (Plan, Vec<Record>) {
        let cell = |store: &str, bug: Option<&str>, workload: &str| Cell {
            store: store.into(),
            bug: bug.map(Into::into),
            workload: workload.into(),
            faults: "all".into(),
        };
        let cells = [
            cell("raft", Some("stale|read"), "register"),
            cell("raft", Some("stale|read"), "set"),
            cell("paxos", None, "register"),
        ];
        let parts = cells.map(|cell| Part { cell, command: String::new() }).into();
        let (manner, schema) = (Mode::Sim, Plan::SCHEMA);
        let plan = Plan { schema, manner, parts, first: 1, last: 10, repeat: 1, shards: 1 };
        let run = |slot: Slot| {
            let (ending, why) = match (slot.part, slot.seed) {
                (0, 4..=6) => (Ending::Violation, "process 1 read <5>"),
                (2, 7) => (Ending::Infrastructure, "node n1 did not come up"),
                _ => (Ending::Valid, "fine"),
            };
            let kind = Signature { guarantee: "linearizable".into(), cause: "stale-read".into() };
            let command = format!("rashomon sim --seed {}", slot.seed);
            let cell = &plan.parts[slot.part].cell;
            Record {
                kind: (ending == Ending::Violation).then_some(kind),
                ..Record::new(cell, slot.seed, ending, why.into(), command)
            }
        };
        let records = plan.slots(Shard::WHOLE).map(run).collect();
        (plan, records)
    }

    fn junit(runs: &[&Record]) -> String {
        let lines: Vec<Line> = runs.iter().map(|run| Line::from((*run).clone())).collect();
        junit_with_verdict(&lines.iter().collect::<Vec<_>>(), Ending::Valid, "")
    }

    #[test]
    fn violations_of_one_kind_are_reported_once() {
        let (plan, records) = sample_campaign();
        let text = summary_text(&Summary::of(&plan, Shard::WHOLE, &records), "out");
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines.contains(&"raft with stale|read   7 ok  3 ✗   10 ok"), "{text}");
        assert!(lines.contains(&"paxos                  9 ok  1 !"), "{text}");
        assert!(text.contains("stale read (not linearizable), in 3 of 20 runs"), "{text}");
        assert_eq!(text.matches("again ").count(), 2, "{text}");
        assert!(text.contains("again      rashomon sim --seed 4"), "{text}");
        assert_eq!(lines[0], "3 violations of 1 kind in 30 runs");
        let last = "VIOLATION  26 runs valid, 0 untested, 3 failed, 1 could not be set up";
        assert_eq!(lines.last(), Some(&last));
    }

    #[test]
    fn the_sentence_accounts_for_every_run() {
        let (plan, mut records) = sample_campaign();
        let sentence_of = |records: &[Record]| sentence(&Summary::of(&plan, Shard::WHOLE, records));
        assert_eq!(sentence_of(&records), "3 violations of 1 kind in 30 runs");
        records.retain(|record| record.ending != Ending::Violation);
        assert_eq!(
            sentence_of(&records),
            "26 runs without a violation, 1 without a verdict; 3 more runs were planned but not executed"
        );
        let (plan, records) = sample_campaign();
        let text = sentence(&Summary::of(&plan, Shard::WHOLE, &records[1..]));
        assert!(text.ends_with("; 1 more run was planned but not executed"), "{text}");
    }

    #[test]
    fn long_explanations_are_truncated_between_words() {
        let short = short(&"returned ".repeat(40));
        assert!(short.ends_with(" returned …") && short.chars().count() <= 242, "{short}");
    }

    #[test]
    fn a_run_without_a_verdict_shows_the_last_line_of_a_long_error() {
        let (plan, mut records) = sample_campaign();
        records[0].ending = Ending::Infrastructure;
        records[0].why = format!("{}\n  ValueError: abc", "a long path ".repeat(30));
        let text = summary_text(&Summary::of(&plan, Shard::WHOLE, &records), "");
        assert!(text.contains(" …\n             ValueError: abc\n"), "{text}");
    }

    #[test]
    fn the_page_lists_violations_and_links_to_their_reports() {
        let (plan, records) = sample_campaign();
        let mut summary = Summary::of(&plan, Shard::WHOLE, &records);
        summary.kinds[0].first.run = Some("run#4".into());
        let page = view(&summary, None).page();
        for expected in [
            "3 violations of 1 kind in 30 runs",
            "<td>7 ok, 3 ✗</td>",
            "process 1 read &lt;5&gt;",
            "href=\"./run%234/report.html\"",
            ">rashomon sim --seed 4<",
            "paxos: 1 run could not be set up",
        ] {
            assert!(page.contains(expected), "{expected}\n{page}");
        }
    }

    #[test]
    fn markdown_and_junit_include_every_result() {
        let (plan, records) = sample_campaign();
        let summary = Summary::of(&plan, Shard::WHOLE, &records);
        let text = view(&summary, None).markdown(Detail::Normal);
        assert!(text.contains("| raft with stale\\|read | 7 ok  3 ✗ | 10 ok |"), "{text}");
        assert!(text.contains("```text\nexample    seed 4: process 1 read <5>"), "{text}");
        let xml = junit(&records.iter().collect::<Vec<_>>());
        assert!(xml.contains("tests=\"30\" failures=\"3\" errors=\"1\""), "{xml}");
        assert!(xml.contains("<testsuite name=\"paxos\" tests=\"10\" failures=\"0\""), "{xml}");
        assert!(xml.contains("classname=\"paxos\" name=\"register all seed 7\""), "{xml}");
    }

    #[test]
    fn junit_skips_an_untested_run_only_if_one_with_the_same_settings_is_valid() {
        let (plan, _) = sample_campaign();
        let run = |part: usize, seed, ending| {
            Record::new(&plan.parts[part].cell, seed, ending, String::new(), String::new())
        };
        let untested = Record { untested: true, ..run(0, 1, Ending::Unknown) };
        for (part, element) in [(0, "<skipped"), (1, "<error"), (2, "<error")] {
            let xml = junit(&[&untested, &run(part, 2, Ending::Valid)]);
            assert!(xml.contains(element), "{xml}");
        }
    }
}
