//! Formats the known issues of a single run, and the entries that would match its violations.

use rashomon_search::triage::waived::Leftovers;

use crate::document::terminal::to_plain_text;
use crate::document::{Block, Row};

/// Returns the row with a violation's `entry` for a file of known issues.
fn entry_row(entry: &str) -> Row {
    Row::lines("--known", entry.lines())
}

/// Formats the known issues of a single run. `others` are its other violations, each as a title and
/// the entry that would match it. `is_known` says whether the run has only known violations.
pub fn run_text(leftovers: &Leftovers, others: &[(String, String)], is_known: bool) -> String {
    let unmatched = leftovers.unmatched_known_issues.iter();
    let unmatched = unmatched.map(|name| format!("{name}: not seen in this run"));
    let mut rows = vec![Row::lines("unmatched", unmatched)];
    for (title, entry) in others {
        rows.extend([Row::text("not known", title), entry_row(entry)]);
    }
    if is_known {
        let names = Vec::from_iter(leftovers.waived.iter().map(|waived| &*waived.name)).join("; ");
        let sentence = format!("every violation is a known issue, so the test passes: {names}");
        rows.push(Row::text("KNOWN", sentence));
    }
    to_plain_text(&[Block::rows(rows)])
}

/// Formats the result of a run that has only known violations, and is undecided because of `why`.
pub fn undecided_text(why: &str) -> String {
    let sentence = format!("every violation is a known issue, but {why}");
    to_plain_text(&[Block::rows([Row::text("UNKNOWN", sentence)])])
}
