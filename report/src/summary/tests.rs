//! Tests of the order and the length of a summary's parts.

use rashomon_search::campaign::summary::Counts;
use rashomon_search::campaign::tally::Tally;
use rashomon_search::triage::record::Ending;
use serde_json::json;

use super::*;
use crate::document::look::{Detail, Look};
use crate::document::terminal::to_plain_text;

const VERBOSE: Look = Look { colour: false, width: None, detail: Detail::Verbose };

fn tally() -> Tally {
    let run = |seed: u64, why| {
        json!({"workload": "set", "faults": "all", "seed": seed, "why": why,
               "command": format!("rashomon sim --seed {seed}")})
    };
    let tally = json!({
        "untested": 2, "known": 3,
        "first_untested": run(4, "no read succeeded"), "first_undecided": run(7, "out of time"),
        "warnings": [{"text": "mostly unavailable", "seed": 9, "runs": 5}],
    });
    serde_json::from_value(tally).unwrap()
}

fn sample_view() -> SummaryView {
    let associations = json!([{
        "factor": "fault", "names": ["partition"], "p_value": 0.0, "is_confirmed": false,
        "with": {"failed": 12, "runs": 14}, "without": {"failed": 0, "runs": 26},
    }]);
    let kind = Entry {
        facts: vec![
            Fact::counterexample("|- read -|\n\nvalid results: 1\n"),
            Fact::text("severity", "wrong result").into_detail(),
            Fact::associations(&serde_json::from_value::<Vec<_>>(associations).unwrap()),
            Fact::schedule(&["at 1s cut n1 | rest".into()], true),
            Fact::command("rashomon sim"),
        ],
        known_issue: "[[issue]]\nname = 'a'\n".into(),
        ..Entry::titled("stale read", "in 12 of 43 runs")
    };
    let counts = Counts { valid: 31, violations: 12, unknown: 3, infrastructure: 0, bugs: 0 };
    SummaryView {
        headline: "12 violations".into(),
        kinds: vec![kind],
        tested: vec![Row::text("faults", "cut")],
        page_path: Some("out/index.html".into()),
        known_issues_path: Some("out/known-issues.toml".into()),
        ..SummaryView::new(Ending::Violation, &counts, &tally())
    }
}

const LAST_LINE: &str = "VIOLATION  28 runs valid, 2 untested, 12 failed, 1 undecided, \
                         3 with only known issues; see out/index.html\n";

#[test]
fn a_terminal_gets_the_notes_then_the_violations_and_then_the_verdict() {
    let expected = "\
12 violations

Coverage
faults          cut

untested   2 runs, such as seed 4: no read succeeded
again      rashomon sim --seed 4

warning    5 runs, such as seed 9: mostly unavailable

1 run undecided
example    seed 7: out of time
again      rashomon sim --seed 7

stale read, in 12 of 43 runs
           |- read -|
failed in  12 of 14 runs with a partition, 0 of 26 without (association)
schedule   at 1s cut n1 | rest
again      rashomon sim

to waive   entries for --known are in out/known-issues.toml
";
    assert_eq!(
        sample_view().to_styled(&Look::default()).into_ansi(),
        format!("{expected}{LAST_LINE}")
    );
    let quiet = Look { detail: Detail::Quiet, width: Some(40), colour: false };
    assert_eq!(sample_view().to_styled(&quiet).into_ansi(), LAST_LINE);
}

#[test]
fn only_verbose_output_has_details_and_entries() {
    let view = sample_view();
    for part in ["valid results: 1", "severity   wrong result", "\n[[issue]]\nname = 'a'\n"] {
        assert!(
            view.to_styled(&VERBOSE).into_ansi().contains(part)
                && view.markdown(Detail::Verbose).contains(part)
        );
        assert!(!view.markdown(Detail::Normal).contains(part), "{part}");
    }
    assert!(view.to_styled(&VERBOSE).into_ansi().ends_with(&format!("'a'\n\n{LAST_LINE}")));
}

#[test]
fn every_output_has_the_counts_the_warnings_and_the_associations() {
    let view = sample_view();
    for output in
        [view.to_styled(&Look::default()).into_ansi(), view.markdown(Detail::Normal), view.page()]
    {
        for part in [
            "28 runs valid, 2 untested, 12 failed",
            "2 runs, such as seed 4: no read succeeded",
            "5 runs, such as seed 9: mostly unavailable",
            "12 of 14 runs with a partition, 0 of 26 without",
        ] {
            assert!(output.contains(part), "{part}\n{output}");
        }
    }
}

/// Returns a kind with every sort of fact, each of `size` lines of `size` words.
fn kind_of_size(size: usize) -> Entry {
    let line = "wörd\u{301} ".repeat(size);
    let (lines, text) = (vec![line.clone(); size], format!("{line}\n").repeat(size));
    let proof = format!("{text}p1  |= {line}=|  <- cannot be linearized\n{text}");
    Entry {
        facts: vec![
            Fact::example(&text),
            Fact::counterexample(&proof),
            Fact::logged(&lines),
            Fact::lines("failed in", lines.clone()),
            Fact::schedule(&lines, false),
            Fact::command_of_run(&format!("rashomon {text}"), Some("out/run".as_ref())),
            Fact::text("rate", "x".repeat(size)),
            Fact::command("rashomon again out/run --repeat 9").labelled("repeat"),
            Fact::report(Some("run"), &|run| format!("out/{run}/report.html")),
            Fact::report(Some("run"), &|run| format!("out/{run}/finding.md")),
        ],
        ..Entry::titled(&text, "in 1 of 2 runs")
    }
}

fn view_of(kinds: Vec<Entry>) -> SummaryView {
    SummaryView {
        kinds,
        ..SummaryView::new(Ending::Violation, &Counts::default(), &Tally::default())
    }
}

#[test]
fn a_kind_of_any_size_takes_at_most_twelve_lines_unless_a_short_proof_needs_more() {
    for size in [1, 2, 3, 4, 5, 10, 100] {
        for width in [None, Some(1), Some(80), Some(300)] {
            let text = view_of(vec![kind_of_size(size)])
                .to_styled(&Look { width, ..Look::default() })
                .into_ansi();
            // A terminal's heading is wrapped, and counts as one line.
            let (heading, facts) =
                text.split("\n\n").nth(1).unwrap().split_once("\nexample").unwrap();
            let kind = format!("{}\nexample{facts}", heading.replace('\n', " "));
            let proof_lines = 2 * size + 1;
            let is_short = proof_lines <= 9;
            let extra = if is_short { proof_lines - 2 } else { 0 };
            assert!(kind.lines().count() <= 12 + extra, "{text}");
            assert_eq!(kind.contains("more lines (see"), !is_short, "{text}");
            assert!(kind.lines().all(|line| line.chars().count() <= 160), "{text}");
            for part in [", in 1 of 2 runs\n", "  <-", "not fully minimised", "finding.md"] {
                assert!(kind.contains(part), "{part}\n{text}");
            }
        }
    }
}

#[test]
fn a_long_counterexample_keeps_its_marked_operation_and_the_order_of_its_bars() {
    let proof = "\
p1  |- write 1 -|
p2                  |- write 2 -|
p3                                  |- write 3 -------------|
p4                                                |= read -> 1 =========|  <- cannot be linearized
";
    let earlier = "p0  |- write 0 -|\n".repeat(6);
    let rows = brief::rows(&[Fact::counterexample(&(earlier + proof))], &Look::default(), 3);
    let text = to_plain_text(&[rows]);
    let expected = [
        "p3  |- write 3 ------------|",
        "p4               |= read -> 1 ==|  <- cannot be linearized",
        "and 8 more lines (see --verbose)",
    ];
    assert_eq!(Vec::from_iter(text.lines().map(str::trim)), expected);
}

#[test]
fn many_kinds_and_notes_are_counted_instead_of_printed() {
    let mut view = view_of(vec![kind_of_size(10); 200]);
    let note = Note {
        topic: Topic::Waived,
        entry: Entry { facts: vec![Fact::example("a")], ..Entry::titled("b", "") },
    };
    view.notes = vec![note; 100];
    let notes = view.notes.iter_mut().map(|note| &mut note.entry);
    for (number, entry) in view.kinds.iter_mut().chain(notes).enumerate() {
        entry.title += &number.to_string();
    }
    let text = view.to_styled(&Look::default()).into_ansi();
    assert!(text.lines().count() < 100, "{text}");
    assert!(text.contains("and 190 more (see") && text.contains("and 93 more (see"), "{text}");
    assert_eq!(view.to_styled(&VERBOSE).into_ansi().matches("in 1 of 2 runs").count(), 200);
}
