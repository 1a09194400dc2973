//! Fits an entry into a number of lines of a terminal, whatever the size of its facts.

use rashomon_harness::internal::text::figures::many;

use super::entry::Entry;
use super::fact::{Fact, Value};
use crate::document::look::{Detail, Ink, LABEL_COLUMN_WIDTH, Look, wrap_at_spaces};
use crate::document::{Block, Row};
use crate::run::terminal::counterexample_diagram::MAX_DRAWN_OPERATIONS;
use crate::summary::campaign::short_lines;

/// Maximum width of a line that can be continued on the next, in columns.
const MAX_WIDTH: usize = 120;
/// A terminal that is narrower than this is taken to have this width.
pub(super) const MIN_WIDTH: usize = 60;
/// Maximum width of a diagram, and of a sentence in a file or pipe, where sentences are not wrapped.
const MAX_UNWRAPPED_WIDTH: usize = 160;
/// Maximum number of lines of a wrapped sentence.
const MAX_SENTENCE_LINES: usize = 2;
/// A counterexample of up to this many lines is shown whole: its operations, and a heading.
const MAX_WHOLE_DIAGRAM_LINES: usize = MAX_DRAWN_OPERATIONS + 1;
/// A counterexample gets this many lines before any other fact gets a second one.
const MIN_DIAGRAM_LINES: usize = 3;
/// Number of characters above which a command is replaced, if another has the same effect.
const MAX_COMMAND_LENGTH: usize = 300;
/// Number of characters above which a command is left out in any case.
const MAX_PRINTED_COMMAND_LENGTH: usize = 1_000;
/// The start of the command of a Rust test. Its summary cannot be shown again, so the command is whole.
const RUST_TEST_COMMAND: &str = "RASHOMON_OPTIONS=";
/// The text that follows the operation which a counterexample is about.
const MARK: &str = "<- ";
const NOT_MINIMISED: &str = "not fully minimised";

/// Returns the line that introduces `entry`. A long title is cut, but its frequency is kept.
pub(super) fn heading(entry: &Entry, look: &Look) -> String {
    let label = if entry.label.is_empty() { String::new() } else { format!("{}: ", entry.label) };
    if look.detail == Detail::Verbose {
        return label + &entry.heading();
    }
    let fixed = length(&label) + length(&entry.heading_with(""));
    let room = MAX_UNWRAPPED_WIDTH.saturating_sub(fixed).max(MIN_WIDTH);
    label + &entry.heading_with(&cut(&entry.title.replace('\n', " "), room))
}

/// Returns the rows of `facts` in at most `room` lines, but with at least one line for each fact,
/// and with all of a short counterexample.
/// Verbose output has no limit. The rows must not be wrapped again.
pub(super) fn rows(facts: &[Fact], look: &Look, room: usize) -> Block {
    // A styled row loses its indentation, which these values need.
    let row = |fact: &Fact, lines: Vec<String>| match fact.value {
        Value::Diagram(_) => Row::lines("", lines),
        Value::Error(_) => Row::lines(fact.label, lines),
        _ => Row::lines(fact.label, lines).styled(Ink::Name),
    };
    if look.detail == Detail::Verbose {
        return Block::rows(facts.iter().map(|fact| row(fact, all_lines(&fact.value))));
    }
    let facts = Vec::from_iter(facts.iter().filter(|fact| !fact.is_detail));
    let shares = share_lines(&facts, look, room);
    let fit = |(fact, share): (&Fact, usize)| row(fact, lines_within(&fact.value, look, share));
    Block::rows(facts.into_iter().zip(shares).filter(|(_, share)| *share > 0).map(fit))
}

/// Divides `room` lines among `facts`, which take turns until they are complete.
fn share_lines(facts: &[&Fact], look: &Look, room: usize) -> Vec<usize> {
    let wanted =
        Vec::from_iter(facts.iter().map(|fact| lines_within(&fact.value, look, room).len()));
    let mut shares = Vec::from_iter(wanted.iter().map(|wanted| (*wanted).min(1)));
    let diagram = facts.iter().position(|fact| fact.is_counterexample());
    let first_turns = diagram.into_iter().flat_map(|index| [index; MIN_DIAGRAM_LINES - 1]);
    for index in first_turns.chain((0..room).flat_map(|_| 0..facts.len())) {
        if shares[index] < wanted[index] && shares.iter().sum::<usize>() < room {
            shares[index] += 1;
        }
    }
    shares
}

fn all_lines(value: &Value) -> Vec<String> {
    match value {
        Value::Prose(lines) | Value::Log(lines) => lines.clone(),
        Value::Error(text) | Value::Diagram(text) | Value::Command { text, .. } => {
            text.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect()
        }
        Value::Steps { steps, is_minimised } => {
            let remark = (!is_minimised).then(|| format!("({NOT_MINIMISED})"));
            steps.iter().cloned().chain(remark).collect()
        }
        Value::Links(links) => links.iter().map(|link| link.path.clone()).collect(),
    }
}

/// Returns the most useful part of `value` in at most `room` lines. `room` is not 0.
fn lines_within(value: &Value, look: &Look, room: usize) -> Vec<String> {
    let within = |limit: usize| {
        look.width.map_or(limit, |width| width.clamp(MIN_WIDTH, limit)) - LABEL_COLUMN_WIDTH
    };
    match value {
        Value::Prose(sentences) | Value::Log(sentences) => {
            let (width, limit) = match look.width {
                Some(_) => (within(MAX_WIDTH), MAX_SENTENCE_LINES),
                None => (within(MAX_UNWRAPPED_WIDTH), 1),
            };
            let each = (room / sentences.len().max(1)).clamp(1, limit);
            let lines = sentences.iter().flat_map(|sentence| wrap(sentence, width, each));
            lines.take(room).collect()
        }
        Value::Error(message) => {
            let mut lines = short_lines(message);
            if lines.len() > room {
                lines.drain(1..=lines.len() - room);
            }
            lines
        }
        Value::Diagram(proof) => diagram(proof, within(MAX_UNWRAPPED_WIDTH), room),
        Value::Steps { steps, is_minimised } => {
            schedule(steps, *is_minimised, within(MAX_WIDTH), room)
        }
        Value::Command { text, alternative } => {
            let is_one_line = !text.contains('\n');
            vec![match alternative {
                _ if is_one_line && length(text) <= MAX_COMMAND_LENGTH => text.clone(),
                Some(alternative) => alternative.clone(),
                None if is_one_line && length(text) <= MAX_PRINTED_COMMAND_LENGTH => text.clone(),
                None if is_one_line && text.starts_with(RUST_TEST_COMMAND) => text.clone(),
                None if is_one_line => "the command is long (see --verbose)".to_owned(),
                None => "the command has several lines (see --verbose)".to_owned(),
            }]
        }
        Value::Links(links) => {
            links.iter().take(room).map(|link| link.path.replace('\n', " ")).collect()
        }
    }
}

/// Lists one step per line, or else as many steps as fit.
fn schedule(steps: &[String], is_minimised: bool, width: usize, room: usize) -> Vec<String> {
    let total = (steps.len() > room).then(|| many(steps.len(), "step"));
    let remarks = total.into_iter().chain((!is_minimised).then(|| NOT_MINIMISED.to_owned()));
    let remarks = Vec::from_iter(remarks).join(", ");
    let ending = if remarks.is_empty() { remarks } else { format!(" ({remarks})") };
    let mut lines: Vec<String> = Vec::new();
    for step in steps.iter().map(|step| step.replace('\n', " ")) {
        let is_last_line = lines.len() == room;
        let fits = |line: &str| steps.len() > room && length(line) + 2 + length(&step) <= width;
        match lines.last_mut() {
            Some(line) if is_last_line || fits(line) => *line += &format!("; {step}"),
            _ => lines.push(step),
        }
    }
    cut_lines(lines, &ending, width)
}

/// Returns a short counterexample whole, even beyond `room`. Of a longer one, returns the marked
/// operation with those before it, or else its first lines.
fn diagram(proof: &str, width: usize, room: usize) -> Vec<String> {
    let all = Vec::from_iter(proof.lines().take_while(|line| !line.is_empty()));
    let shown =
        if all.len() <= room.max(MAX_WHOLE_DIAGRAM_LINES) { all.len() } else { (room - 1).max(1) };
    let marked = all.iter().position(|line| line.contains(MARK));
    let start = marked.map_or(0, |marked| (marked + 1).saturating_sub(shown));
    let mut lines = Vec::from_iter(all[start..start + shown].iter().map(|line| (*line).to_owned()));
    if shown < all.len() || lines.iter().any(|line| length(line) > width) {
        lines = narrow_columns(&lines);
    }
    for line in &mut lines {
        *line = match line.split_once(MARK).filter(|_| length(line) > width) {
            // The operation's result matters more than the words after the arrow.
            Some((operation, _)) => {
                let arrow = format!("  {}", MARK.trim_end());
                cut(operation.trim_end(), width - length(&arrow)) + &arrow
            }
            None => cut(line, width),
        };
    }
    if shown < all.len() && shown < room {
        lines.push(format!("and {} (see --verbose)", many(all.len() - shown, "more line")));
    }
    lines
}

/// Removes the columns of a diagram in which every line only continues a bar or a gap. The order of
/// the bars' ends does not change.
fn narrow_columns(lines: &[String]) -> Vec<String> {
    let rows = Vec::from_iter(lines.iter().map(|line| Vec::from_iter(line.chars())));
    let continues = |row: &Vec<char>, column: usize| match row.get(column - 2..=column) {
        Some(run) => matches!(run, [' ', ' ', ' '] | ['-', '-', '-'] | ['=', '=', '=']),
        None => true,
    };
    let is_kept = |column: usize| column < 2 || !rows.iter().all(|row| continues(row, column));
    let narrow = |row: &Vec<char>| {
        let kept = row.iter().enumerate().filter(|(column, _)| is_kept(*column));
        kept.map(|(_, character)| *character).collect()
    };
    rows.iter().map(narrow).collect()
}

/// Wraps `text` into at most `room` lines, and cuts off the rest.
fn wrap(text: &str, width: usize, room: usize) -> Vec<String> {
    let mut lines = wrap_at_spaces(&text.replace('\n', " "), width);
    let last = lines.split_off(lines.len().min(room) - 1).join(" ");
    lines.push(last);
    cut_lines(lines, "", width)
}

/// Cuts each of `lines` to `width` characters, including the `ending` of the last.
fn cut_lines(mut lines: Vec<String>, ending: &str, width: usize) -> Vec<String> {
    let last = lines.pop().map(|last| cut(&last, width.saturating_sub(length(ending))) + ending);
    lines.iter().map(|line| cut(line, width)).chain(last).collect()
}

/// Cuts `text` to `width` characters, after a clause or a word if that loses little.
fn cut(text: &str, width: usize) -> String {
    const ELLIPSIS: &str = " …";
    const MAX_LOST_BYTES: usize = 36;
    if length(text) <= width {
        return text.to_owned();
    }
    let kept = String::from_iter(text.chars().take(width.saturating_sub(length(ELLIPSIS))));
    let loses_little = |end: &usize| kept.len() - end <= MAX_LOST_BYTES.min(kept.len() / 2);
    let clause = [", ", "; ", ". "].iter().filter_map(|mark| kept.rfind(mark)).max();
    let end = clause.filter(loses_little).or(kept.rfind(' ').filter(loses_little));
    kept[..end.unwrap_or(kept.len())].trim_end().to_owned() + ELLIPSIS
}

fn length(text: &str) -> usize {
    text.chars().count()
}
