//! Rewrites Python's special reports, so that only ordinary tracebacks remain.

use super::is_indented;
use super::shapes::{self, Shape};

const TRACEBACK: &str = "Traceback (most recent call last):";
const GROUP_HEADING: &str = "  + Exception Group Traceback (most recent call last):";
/// Starts the report of an exception in a finaliser, which does not stop the program.
const IGNORED_HEADING: &str = "Exception ignored ";
/// The lines between the traceback of a cause and that of its consequence.
const CHAIN_LINKS: [&str; 2] = [
    "The above exception was the direct cause of the following exception:",
    "During handling of the above exception, another exception occurred:",
];

/// Returns `lines` without ignored exceptions, and without the margins of exception groups.
pub(super) fn simplify<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let (mut simplified, mut rest) = (Vec::new(), lines);
    while let [line, later @ ..] = rest {
        let has_traceback = later.first() == Some(&TRACEBACK);
        let consumed = if line.starts_with(IGNORED_HEADING) && has_traceback {
            let frames = later[1..].iter().take_while(|frame| is_indented(frame)).count();
            // The frames lie between the traceback's heading and the exception.
            later.len().min(frames + 2)
        } else if *line == GROUP_HEADING {
            let length = later.iter().take_while(|member| has_margin(member)).count();
            simplified.push(TRACEBACK);
            simplified.extend(group_members(&later[..length]));
            length
        } else {
            simplified.push(*line);
            0
        };
        rest = &later[consumed..];
    }
    simplified
}

fn has_margin(line: &str) -> bool {
    is_indented(line) && line.trim_start().starts_with(['|', '+'])
}

/// Returns the text of an exception group. It ends with the first member that is a runtime error,
/// so that a later member cannot hide it.
fn group_members<'a>(group: &[&'a str]) -> Vec<&'a str> {
    let mut text = Vec::new();
    for member in group.split(|line| line.trim_start().starts_with('+')) {
        let start = text.len();
        text.extend(member.iter().copied().filter_map(|line| line.trim_start().strip_prefix("| ")));
        let exception =
            text[start..].iter().rfind(|line| Shape::of(line) == Some(Shape::Exception));
        if exception.is_some_and(|line| shapes::is_runtime_error(line)) {
            break;
        }
    }
    text
}

/// Returns the index of the first traceback in the chain that leads to the line at `index`, or
/// `index` if no chain does.
pub(super) fn start_of_chain(lines: &[&str], mut index: usize) -> usize {
    while lines[..index].last().is_some_and(|line| CHAIN_LINKS.contains(line))
        && let Some(cause) = lines[..index].iter().rposition(|line| *line == TRACEBACK)
    {
        index = cause;
    }
    index
}
