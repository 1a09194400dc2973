//! Selects the lines in which a process says why it ended.

use super::shapes::{self, Shape};
use super::{Report, is_indented, python, readable_lines};

/// Number of lines from the fatal line on, which may name its cause.
const MAX_CAUSE_LINES: usize = 40;
/// Number of log entries before an exit that may give its reason.
const LAST_ENTRIES: usize = 3;
/// Number of lines that are searched for those entries.
const MAX_SHUTDOWN_LINES: usize = 200;

/// Returns the lines of `log` that give the reason for the exit with which it ends.
///
/// A panic or an exception carries its own reason, so an error that was logged before it is left
/// out: the program may have handled that error, and then hit a bug.
#[doc(hidden)]
pub fn stated_reason(log: &str) -> Vec<&str> {
    let lines = readable_lines(log);
    let Some(report) = Report::last(&lines) else {
        let mut reason = last_entries(&lines);
        reason.extend(lines.last().filter(|line| shapes::is_routine(line)));
        return reason;
    };
    let marker = report.markers.iter().copied().fold(report.line, usize::min);
    let start = python::start_of_chain(&lines, marker);
    let mut reason = if shapes::is_panic(lines[marker]) {
        // A logger such as zap prints the error in a fatal entry, and then panics without it.
        let previous = lines[..start].last().copied();
        Vec::from_iter(previous.filter(|line| Shape::of(line) == Some(Shape::Message)))
    } else {
        last_entries(&lines[..start])
    };
    reason.extend(&lines[start..lines.len().min(report.line + MAX_CAUSE_LINES)]);
    reason
}

/// Returns the last entries that are not marked as routine or as warnings.
fn last_entries<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let (mut selected, mut entries) = (Vec::new(), 0);
    for line in lines.iter().rev().take(MAX_SHUTDOWN_LINES) {
        if !shapes::is_routine(line) {
            selected.push(*line);
            entries += usize::from(!is_indented(line));
        }
        if entries == LAST_ENTRIES {
            break;
        }
    }
    selected.reverse();
    selected
}
