//! Finds the report of a fatal error in a node's log: the line that says why the process died, and
//! the top frames of its stack.
//!
//! The module knows the formats of common runtimes and logging libraries (`shapes`), and their
//! stack traces (`frames`). It does not decide whether an exit is a bug.

mod frames;
mod python;
pub mod reason;
pub(crate) mod shapes;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use rashomon_checker::internal::common::text::prefix_within;

use super::severity;
use shapes::Shape;

/// Maximum number of frames that identify a failure.
const MAX_FRAMES: usize = 3;
/// Number of log lines in an excerpt.
const EXCERPT_LINES: usize = 12;
/// Maximum length of a line in bytes. A JSON line holds its stack trace, so this is generous.
const MAX_LINE_BYTES: usize = 2_000;
/// Maximum number of lines between the start of a report and a later notice of the same failure.
const MAX_REPORT_LINES: usize = 200;
/// Maximum number of lines between two errors that belong to the same failure.
const MAX_ERROR_GAP: usize = 60;
/// Maximum number of lines between two reports of which the first directly causes the second.
const MAX_ADJACENT_GAP: usize = 8;
/// Maximum number of log entries after an exception that still counts as the cause of an exit.
const MAX_ENTRIES_AFTER_EXCEPTION: usize = 20;
/// Maximum number of routine log entries after a runtime error that still counts as the cause of an
/// exit. A deliberate stop may log a longer shutdown, of up to [`MAX_REPORT_LINES`] entries.
const MAX_ENTRIES_AFTER_RUNTIME_ERROR: usize = 50;
/// Stands for omitted lines in an excerpt.
const OMISSION: &str = "  [...]";

/// The report of a fatal error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fatal {
    /// The log line that says most about why the process died.
    pub line: String,
    /// Up to three top frames of the program's own code, without addresses.
    pub frames: Vec<String>,
    /// About 12 lines to show to a user. [`Fatal::find`] finds the same report in them.
    pub excerpt: Vec<String>,
    /// Whether the program hit a bug such as a null dereference, instead of stopping deliberately.
    pub is_runtime_error: bool,
    /// Whether the program died of a failed assertion, so that any signal only forces a core dump.
    pub is_failed_assertion: bool,
}

impl Fatal {
    /// Returns the report of the last failure in `log`, which is the end of a node's log.
    pub fn find(log: &str) -> Option<Fatal> {
        let lines = readable_lines(log);
        let report = Report::last(&lines)?;
        Some(Fatal {
            line: lines[report.line].trim_start().to_owned(),
            frames: report.frame_names(),
            excerpt: report.excerpt(&lines).into_iter().map(str::to_owned).collect(),
            is_runtime_error: report.is_runtime_error,
            is_failed_assertion: report.is_failed_assertion(&lines),
        })
    }
}

/// Returns the report of the first panic or uncaught exception of a thread in `log`. The process may
/// have outlived it, and later panics are often its consequences.
pub(crate) fn find_panic(log: &str) -> Option<Vec<String>> {
    let lines = readable_lines(log);
    let is_panic = |line: &&str| {
        line.starts_with("Exception in thread ")
            || line.contains("panic") && Shape::of(line).is_some()
    };
    let start = lines.iter().position(is_panic)?;
    let near = start..lines.len().min(start + MAX_ADJACENT_GAP);
    let report = near.into_iter().find_map(|at| Report::parse(&lines, at, Shape::of(lines[at])?));
    let end = report.map_or(start, |report| report.line);
    Some(quote(&lines, &[start, end].into()).into_iter().map(str::to_owned).collect())
}

/// Returns whether `line`, on its own, reports a fatal error or a runtime error.
pub fn is_fatal_line(line: &str) -> bool {
    let line = shorten(line);
    match Shape::of(line) {
        None => false,
        Some(Shape::Exception | Shape::Suspect) => shapes::is_runtime_error(line),
        Some(_) => true,
    }
}

/// Returns whether `line` is a runtime's own error or a notice of death, which any bug can cause.
pub(crate) fn is_generic(line: &str) -> bool {
    shapes::is_runtime_error(line) || Shape::of(line).is_some_and(Shape::is_notice)
}

/// Returns the lines of `log` in which reports are searched.
fn readable_lines(log: &str) -> Vec<&str> {
    python::simplify(&Vec::from_iter(log.lines().map(shorten).filter(|line| !line.is_empty())))
}

fn shorten(line: &str) -> &str {
    prefix_within(line, MAX_LINE_BYTES).trim_end()
}

fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

/// A failure, as indices into the lines of a log.
#[derive(Debug)]
struct Report {
    line: usize,
    frames: Vec<(usize, String)>,
    /// The lines that are needed to recognise the report, apart from `line` and `frames`.
    markers: Vec<usize>,
    is_runtime_error: bool,
}

impl Report {
    fn last(lines: &[&str]) -> Option<Report> {
        let (mut later_entries, mut routine_entries) = (0, 0);
        for (index, line) in lines.iter().enumerate().rev() {
            // Programs survive most exceptions, so only a recent one explains an exit.
            let is_recent = later_entries <= MAX_ENTRIES_AFTER_EXCEPTION;
            if let Some(shape) = Shape::of(line)
                && (is_recent || shape.is_always_fatal())
                && let Some(report) = Report::explain(lines, index, shape)
            {
                let has_survived =
                    report.is_runtime_error && routine_entries > MAX_ENTRIES_AFTER_RUNTIME_ERROR;
                return (!has_survived).then_some(report);
            }
            routine_entries += usize::from(shapes::is_routine(line));
            if routine_entries > MAX_REPORT_LINES {
                break;
            }
            later_entries += usize::from(!is_indented(line));
        }
        None
    }

    /// Parses the report that the line at `index` belongs to. If that line only announces the
    /// death of the process, prefers the earlier report that explains it.
    fn explain(lines: &[&str], index: usize, shape: Shape) -> Option<Report> {
        let own = Report::parse(lines, index, shape)?;
        let cause = if shape.is_notice() || shapes::is_secondary(lines[own.line]) {
            own.earlier_report(lines, index, shape).or_else(|| own.logged_error(lines))
        } else if shape == Shape::Terminate && !own.is_runtime_error {
            // A destructor may throw while the program is already aborting.
            let mut earlier = index.saturating_sub(MAX_ADJACENT_GAP)..index;
            let notice = earlier.rfind(|at| Shape::of(lines[*at]) == Some(Shape::Notice));
            notice.and_then(|notice| Report::explain(lines, notice, Shape::Notice))
        } else {
            None
        };
        let Some(mut cause) = cause else { return Some(own) };
        cause.markers.extend([index, own.line]);
        cause.is_runtime_error |= own.is_runtime_error && !shapes::is_assertion(lines[cause.line]);
        Some(cause)
    }

    /// Returns the report that precedes this notice, which is at `index`, if both are about the
    /// same failure.
    fn earlier_report(&self, lines: &[&str], index: usize, shape: Shape) -> Option<Report> {
        let earlier = (index.saturating_sub(MAX_REPORT_LINES)..index).rev();
        for (start, other) in earlier.filter_map(|at| Some((at, Shape::of(lines[at])?))) {
            // A second notice of the same kind ends the report of an earlier failure.
            if other == shape && shape.is_notice() {
                return None;
            }
            let entries = lines[start..index].iter().filter(|it| !is_indented(it)).count();
            if !other.is_always_fatal() && entries > MAX_ENTRIES_AFTER_EXCEPTION {
                continue;
            }
            let Some(report) = Report::parse(lines, start, other) else { continue };
            // Of several panics that an earlier one caused, only the first one matters.
            if other == shape && shapes::is_secondary(lines[report.line]) {
                continue;
            }
            // Some programs force a core dump with an invalid access after a failed assertion.
            let is_forced = other == Shape::Message && index - start <= MAX_ADJACENT_GAP;
            if self.is_runtime_error && !report.is_runtime_error && !is_forced {
                return None;
            }
            return if other > shape { None } else { Report::explain(lines, start, other) };
        }
        None
    }

    /// Returns the first of the errors that a program logged just before this deliberate stop. The
    /// stack of such a stop shows only the code that aborts, so the report has no frames.
    fn logged_error(&self, lines: &[&str]) -> Option<Report> {
        if self.is_runtime_error {
            return None;
        }
        let mut errors = vec![self.line];
        for index in (self.line.saturating_sub(MAX_REPORT_LINES)..self.line).rev() {
            let is_other_failure = Shape::of(lines[index]).is_some_and(Shape::is_always_fatal);
            if errors[errors.len() - 1] - index > MAX_ERROR_GAP || is_other_failure {
                break;
            }
            if severity::has_error_level(lines[index]) {
                errors.push(index);
            }
        }
        let line = *errors[1..].last()?;
        Some(Report { line, frames: Vec::new(), markers: Vec::new(), is_runtime_error: false })
    }

    /// Parses the report of the given `shape` whose marker is the line at `index`.
    fn parse(lines: &[&str], index: usize, shape: Shape) -> Option<Report> {
        // The message of a Rust panic may look like a report itself, as `assertion failed` does.
        if shape == Shape::Message
            && let Some(previous) = index.checked_sub(1)
            && lines[previous].ends_with(':')
            && Shape::of(lines[previous]) == Some(Shape::RustPanic)
        {
            return Report::parse(lines, previous, Shape::RustPanic);
        }
        let next = Some(index + 1).filter(|next| *next < lines.len());
        let unindented = |at: &usize| !is_indented(lines[*at]);
        let (mut line, mut markers, mut frames) = (index, vec![index], Vec::new());
        match shape {
            Shape::RustPanic => {
                frames.extend(frames::panic_location(lines[index]).map(|name| (index, name)));
                line = next.filter(|_| lines[index].ends_with(':')).unwrap_or(index);
            }
            Shape::Terminate => {
                line = next.filter(|next| lines[*next].contains("what():")).unwrap_or(index);
            }
            Shape::Traceback => line = (index + 1..lines.len()).find(unindented).unwrap_or(index),
            Shape::Exception => {
                let start = (0..index).rfind(unindented);
                if let Some(start) = start
                    && Shape::of(lines[start]) == Some(Shape::Traceback)
                {
                    return Report::parse(lines, start, Shape::Traceback);
                }
                let has_stack = next.is_some_and(|next| is_indented(lines[next]));
                let is_last = index + 1 == lines.len();
                let is_report = has_stack || is_last || lines[index].starts_with("Caused by: ");
                if !is_report || shapes::is_handled_exception(&lines[..=index]) {
                    return None;
                }
                markers.extend(next);
            }
            _ => {}
        }
        match shape {
            Shape::Traceback => frames.extend(frames::of_traceback(lines, index..line)),
            _ => frames.extend(frames::after(lines, line)),
        }
        frames.truncate(MAX_FRAMES);
        let is_runtime_error = [index, line].iter().any(|at| shapes::is_runtime_error(lines[*at]));
        Some(Report { line, frames, markers, is_runtime_error })
    }

    /// Whether this is a failed assertion that a notice of death, or the end of the log, follows.
    fn is_failed_assertion(&self, lines: &[&str]) -> bool {
        let is_notice = |at: &usize| Shape::of(lines[*at]).is_some_and(Shape::is_notice);
        !self.is_runtime_error
            && shapes::is_assertion(lines[self.line])
            && (self.markers.iter().any(is_notice) || lines.len() - self.line <= MAX_ADJACENT_GAP)
    }

    fn frame_names(&self) -> Vec<String> {
        self.frames.iter().map(|(_, name)| name.clone()).collect()
    }

    /// Returns the lines of this report, with as much context as leaves the report recognisable.
    fn excerpt<'a>(&self, lines: &[&'a str]) -> Vec<&'a str> {
        let frames = self.frames.iter().map(|(index, _)| *index);
        let needed: BTreeSet<usize> =
            frames.clone().chain(self.markers.iter().copied()).chain([self.line]).collect();
        let first = needed.first().copied().unwrap_or(self.line);
        // The line after a frame often has its file name, and the line before a panic its cause.
        let context = frames.map(|index| index + 1).chain(first.checked_sub(1));
        let mut selected = needed;
        for index in context.chain(first..lines.len()).take(4 * EXCERPT_LINES) {
            if selected.len() < EXCERPT_LINES
                && index < lines.len()
                && selected.insert(index)
                && !self.is_found_in(lines, &selected)
            {
                selected.remove(&index);
            }
        }
        quote(lines, &selected)
    }

    fn is_found_in(&self, lines: &[&str], selected: &BTreeSet<usize>) -> bool {
        let quoted = quote(lines, selected);
        Report::last(&quoted).is_some_and(|found| {
            (quoted[found.line], found.frame_names(), found.is_runtime_error)
                == (lines[self.line], self.frame_names(), self.is_runtime_error)
        })
    }
}

/// Returns the `selected` lines, with a mark in place of the lines between them.
fn quote<'a>(lines: &[&'a str], selected: &BTreeSet<usize>) -> Vec<&'a str> {
    let mut quoted = Vec::new();
    for &index in selected {
        if !quoted.is_empty() && !selected.contains(&(index - 1)) {
            quoted.push(OMISSION);
        }
        quoted.push(lines[index]);
    }
    quoted
}
