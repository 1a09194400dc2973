//! Counts the runs for the verdict line, and describes those that have no verdict or a warning.

use rashomon_harness::internal::text::figures::{count, many};
use rashomon_search::campaign::summary::{Counts, Example, InconclusiveRuns};
use rashomon_search::campaign::tally::{Tally, Tested};
use rashomon_search::triage::record::Ending;

use super::entry::Entry;
use super::fact::Fact;
use super::{Note, Topic};
use crate::document::Row;
use crate::document::look::Ink;

/// The number of runs in each class. Every run is in exactly one.
struct Classes {
    valid: usize,
    known: usize,
    untested: usize,
    undecided: usize,
}

impl Classes {
    /// The tally of a hunt's shard also has the runs of other shards in its directory, so `counts`
    /// limits it.
    fn of(counts: &Counts, tally: &Tally) -> Self {
        let known = tally.known.min(counts.valid);
        let untested = tally.untested.min(counts.unknown);
        Classes {
            valid: (counts.valid - known) as usize,
            known: known as usize,
            untested: untested as usize,
            undecided: (counts.unknown - untested) as usize,
        }
    }
}

/// Counts the runs: `98 runs valid, 2 untested, 0 failed`. Rarer outcomes follow if there are any.
pub(super) fn sentence(counts: &Counts, tally: &Tally) -> String {
    let Classes { valid, known, untested, undecided } = Classes::of(counts, tally);
    let failed = count(counts.violations as usize);
    let mut text =
        format!("{} valid, {} untested, {failed} failed", many(valid, "run"), count(untested));
    for (runs, outcome) in [
        (undecided, "undecided"),
        (counts.infrastructure as usize, "could not be set up"),
        (counts.bugs as usize, "hit a bug in rashomon"),
        (known, "with only known issues"),
    ] {
        if runs > 0 {
            text += &format!(", {} {outcome}", count(runs));
        }
    }
    if let Some(earlier) = tally.earlier_violations {
        text += &format!("; {} not counted", many(earlier.get() as usize, "earlier violation"));
    }
    text
}

/// Returns the rows that say what the runs have `tested`, as the summary of one run does.
pub(crate) fn evidence(tested: &Tested) -> Vec<Row> {
    if tested.operations == 0 {
        return Vec::new();
    }
    let mut operations = many(tested.operations, "operation");
    if !tested.guarantees.is_empty() {
        let names: Vec<&str> = tested.guarantees.iter().map(String::as_str).collect();
        operations += &format!(", checked for: {}", names.join(", "));
    }
    let mut faults = match tested.effective_faults {
        0 => "none took effect".to_owned(),
        effective => format!("{} took effect", count(effective)),
    };
    faults.extend(tested.new_leaders.map(|leaders| format!("; {}", many(leaders, "new leader"))));
    [Row::text("tested", operations), Row::text("faults", faults)]
        .map(|row| row.styled(Ink::Faint))
        .into()
}

/// Returns the notes about the untested runs, the undecided runs and the warnings.
pub(super) fn notes(counts: &Counts, tally: &Tally) -> Vec<Note> {
    let Classes { untested, undecided, .. } = Classes::of(counts, tally);
    let mut notes = Vec::new();
    if let Some(first) = tally.first_untested.as_ref().filter(|_| untested > 0) {
        let facts = vec![
            Fact::text("untested", with_first_seed(untested, first.seed, &first.why)),
            Fact::command(&first.command),
        ];
        notes.push(Note { topic: Topic::Untested, entry: Entry::untitled(facts) });
    }
    if let Some(first) = tally.first_undecided.as_ref().filter(|_| undecided > 0) {
        notes.push(inconclusive_note(format!("{} undecided", many(undecided, "run")), first));
    }
    for warning in &tally.warnings {
        let text = with_first_seed(warning.runs as usize, warning.seed, &warning.note.text);
        let entry = Entry::untitled(vec![Fact::text("warning", text)]);
        notes.push(Note { topic: Topic::Warning, entry });
    }
    notes
}

/// Returns a note for each of `groups` that the notes about `tally` do not cover.
pub(crate) fn error_notes(groups: &[InconclusiveRuns], tally: &Tally) -> Vec<Note> {
    let covers_unknown = tally.first_untested.is_some() || tally.first_undecided.is_some();
    let note = |group: &InconclusiveRuns| {
        let outcome = match group.ending {
            Ending::Infrastructure => "could not be set up",
            Ending::Bug => "hit a bug in rashomon",
            _ if covers_unknown => return None,
            _ => "without a verdict",
        };
        let title = format!("{}: {} {outcome}", group.system, many(group.runs as usize, "run"));
        Some(inconclusive_note(title, &group.first))
    };
    groups.iter().filter_map(note).collect()
}

fn inconclusive_note(title: String, first: &Example) -> Note {
    let facts = vec![
        Fact::error(format!("seed {}: {}", first.seed, first.why)),
        Fact::command(&first.command),
        Fact::report(first.run.as_deref(), &|run| format!("in the subdirectory {run}"))
            .into_detail(),
    ];
    Note { topic: Topic::Inconclusive, entry: Entry { facts, ..Entry::titled(title, "") } }
}

/// Formats `text`, which is about the first of several `runs`.
fn with_first_seed(runs: usize, seed: u64, text: &str) -> String {
    let such_as = if runs == 1 { "" } else { "such as " };
    format!("{}, {such_as}seed {seed}: {text}", many(runs, "run"))
}
