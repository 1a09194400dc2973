//! Reader for Jepsen and Knossos histories: EDN maps in a stream, a vector or a list.
//!
//! Jepsen prints a stream with one map per line, and Knossos's examples are one vector or list.
//! Large files are parsed in parallel blocks when that gives the same result as a sequential read.
//!
//! If the history has times, the nemesis operations become the report's faults. Each is paired with
//! its end by name, such as `kill` with `start`. One with an unknown name is drawn only while it
//! runs.

use crate::history::error::count_newlines;
use crate::history::fields::fragment::Fragment;
use crate::history::loading::blocks::{self, FileBlock};
use crate::history::parsing::edn::{EdnParser, is_space};
use crate::history::parsing::syntax::{Cursor, ParseError, ParserBuffers};
use crate::history::records::numbering::is_one_line;
use crate::history::rows::batch::EventBatch;

/// Returns the characters of `text` without white space and comments, for format detection.
pub(crate) fn chars_without_space_or_comments(text: &str) -> impl Iterator<Item = char> + '_ {
    let lines = text.lines().map(|line| line.trim_start().split(';').next().unwrap_or_default());
    lines.flat_map(str::chars).filter(|character| !character.is_whitespace() && *character != ',')
}

/// Parses a whole EDN history.
pub(crate) fn read_history(bytes: &[u8]) -> Result<Vec<EventBatch>, ParseError> {
    let (start, close) = find_events_start(bytes);
    let blocks = blocks::split_into_blocks(bytes, start, |rest| {
        let rest = rest.strip_prefix(b" ").unwrap_or(rest);
        matches!(rest.first(), Some(b'{' | b'#'))
    });
    // If every block parses on its own, all block boundaries lie between events, and the result
    // equals that of a sequential read. If one fails (because of a newline inside a string, for
    // example), fall back to a sequential read.
    if blocks.len() > 1
        && let Ok(batches) =
            blocks::parse_in_parallel(&blocks, |block| read_block(bytes, block, start, close))
    {
        return Ok(batches);
    }
    Ok(vec![read_block(bytes, &FileBlock::rest_of_file(bytes, start), start, close)?])
}

/// Returns the byte offset at which the events start, and the expected closing bracket if they are
/// in a vector or list.
fn find_events_start(bytes: &[u8]) -> (usize, Option<u8>) {
    let mut at = 0;
    loop {
        match bytes.get(at) {
            Some(b';') => at += memchr::memchr(b'\n', &bytes[at..]).unwrap_or(bytes.len() - at),
            Some(byte) if is_space(*byte) => at += 1,
            Some(b'[') => return (at + 1, Some(b']')),
            Some(b'(') => return (at + 1, Some(b')')),
            _ => return (0, None),
        }
    }
}

/// Parses a block of whole events. `close` is the bracket that must end the last block, and `start`
/// is the offset after the opening bracket.
fn read_block(
    file: &[u8],
    block: &FileBlock,
    start: usize,
    close: Option<u8>,
) -> Result<EventBatch, ParseError> {
    let text = block.text(file)?;
    let shifted = |error: ParseError| error.offset_by(block.range.start);
    let mut batch = EventBatch::with_capacity(block.newlines as usize + 1);
    batch.numbers_records = block.line == 1 && block.is_last && is_one_line(file);
    let mut scratch = ParserBuffers::new();
    let mut edn = EdnParser::new(text, &mut scratch);
    let (mut line, mut counted) = (block.line, 0);
    loop {
        edn.skip_ignored(0).map_err(shifted)?;
        let at = edn.cursor.at;
        line = line.saturating_add(count_newlines(&text.as_bytes()[counted..at]));
        counted = at;
        match edn.cursor.peek() {
            None if block.is_last && close.is_some() => {
                let open = if close == Some(b']') { '[' } else { '(' };
                return Err(Cursor::syntax_error(
                    start - 1,
                    format!("this `{open}` is never closed"),
                ));
            }
            None => return Ok(batch),
            Some(byte) if block.is_last && close == Some(byte) => {
                edn.cursor.at += 1;
                edn.skip_ignored(0).map_err(shifted)?;
                return match edn.cursor.peek() {
                    None => Ok(batch),
                    Some(_) => Err(shifted(
                        edn.cursor.expected_error("the end of the file after the list of events"),
                    )),
                };
            }
            Some(_) => {}
        }
        match edn.parse_event() {
            Ok(draft) => batch
                .build_and_push(draft, line)
                .map_err(|message| shifted(ParseError::invalid_event(at, message)))?,
            // An invalid token at the very end of the file may be the start of a valid token that
            // was truncated.
            Err(_) if edn.cursor.at == text.len() && block.is_last && close.is_none() => {
                return handle_unclosed_event(batch, line, &text[at..], block.range.start + at);
            }
            Err(error) => return Err(shifted(error)),
        }
    }
}

/// Handles an event that is still open at the end of the file. If a later line starts another
/// event, a bracket is missing; otherwise the file is truncated.
fn handle_unclosed_event(
    mut batch: EventBatch,
    line: u32,
    rest: &str,
    at: usize,
) -> Result<EventBatch, ParseError> {
    if rest.contains("\n{") || rest.contains("\n#") {
        return Err(Cursor::syntax_error(at, "this map has no closing brace"));
    }
    batch.cut_off = Some(Fragment::cut_off(line, rest));
    Ok(batch)
}
