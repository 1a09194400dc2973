//! Selects the lines in which a process says why it ended.

use super::shapes::{self, Shape};
use super::{Report, frames, is_indented, python, readable_lines};

/// Number of lines from the fatal line on, which may name its cause.
const MAX_CAUSE_LINES: usize = 40;
/// Number of log entries before an exit that may give its reason.
const LAST_ENTRIES: usize = 3;
/// Number of lines that are searched for those entries.
const MAX_SHUTDOWN_LINES: usize = 200;

/// Returns the reason for the exit with which `log` ends, without stack frames and source locations.
///
/// A panic or an exception carries its own reason, so an error that was logged before it is left
/// out: the program may have handled that error, and then hit a bug.
pub fn stated_reason(log: &str) -> Vec<String> {
    let lines = readable_lines(log);
    frames::without_code(&reason_lines(&lines, Report::last(&lines).as_ref()))
}

/// Returns the lines that report the exit with which `log` ends: those of its reason, the log entry
/// to which its exception belongs, and the last entries after these. They are not in order.
pub fn exit_report(log: &str) -> Vec<&str> {
    let lines = readable_lines(log);
    let report = Report::last(&lines);
    let mut selected = reason_lines(&lines, report.as_ref());
    if let Some(report) = report {
        selected.extend(entry_of_exception(&lines[..=report.line]));
        selected.extend(last_entries(&lines[report.line..]));
    }
    selected.extend(lines.last());
    selected
}

/// Returns the error entry that a logger printed above the exception at the end of `lines`.
fn entry_of_exception<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let is_part = |line: &str| {
        is_indented(line) || matches!(Shape::of(line), Some(Shape::Exception | Shape::Traceback))
    };
    let entry = lines.iter().rposition(|line| !is_part(line))?;
    (entry + 1 < lines.len() && !shapes::is_routine(lines[entry])).then_some(lines[entry])
}

fn reason_lines<'a>(lines: &[&'a str], report: Option<&Report>) -> Vec<&'a str> {
    let Some(report) = report else {
        let mut reason = last_entries(lines);
        reason.extend(lines.last().filter(|line| shapes::is_routine(line)));
        return reason;
    };
    let marker = report.markers.iter().copied().fold(report.line, usize::min);
    let start = python::start_of_chain(lines, marker);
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
