//! Rashomon's native history format: one JSON object per line and event.
//!
//! ```json
//! {"index":0,"time":1200,"process":3,"type":"invoke","f":"write","key":"x","value":5,"node":"n1"}
//! ```
//!
//! A recorder appends one line at a time, so killing it leaves at most one truncated line at the
//! end. Lines are independent, so blocks of lines are parsed in parallel.

use std::io::{self, Read, Write};

use super::edn_writer::too_deep_error;
use super::jsonl_fast_path::FastLineParser;
use crate::history::error::{LocatedProblem, Position, Problem, count_newlines};
use crate::history::event::Event;
use crate::history::fields::fragment::Fragment;
use crate::history::fields::mapping::Mapping;
use crate::history::format::Format;
use crate::history::formats::records;
use crate::history::formats::records::RecordSyntax;
use crate::history::loading::blocks::{self, ChunkReader, FileBlock, StreamChunk};
use crate::history::parsing::json::JsonParser;
use crate::history::parsing::syntax::{
    MAX_DEPTH, ParseError, ParseErrorKind, ParserBuffers, decode_utf8,
};
use crate::history::records::numbering::is_one_line;
use crate::history::rows::batch::EventBatch;
use crate::history::value::value_serde;

/// Writes an event as one line, in a single write.
///
/// The event round-trips, except that [`Event::line`] is not stored and a key or error of
/// `Some(Nil)` is read back as `None`.
///
/// # Errors
///
/// Any error from `out`, or [`io::ErrorKind::InvalidInput`] if a value is nested too deeply to be
/// read back.
pub fn write_event(out: &mut (impl Write + ?Sized), event: &Event) -> io::Result<()> {
    let values = [Some(&event.value), event.key.as_ref(), event.error.as_ref()];
    // The event's own object counts as one nesting level.
    if values.into_iter().flatten().any(|value| 1 + value_serde::json_depth(value) > MAX_DEPTH) {
        return Err(too_deep_error());
    }
    let mut line = Vec::with_capacity(160);
    serde_json::to_writer(&mut line, event)?;
    line.push(b'\n');
    out.write_all(&line)
}

/// Reads `stream` to its end and passes its batches to `take` in order.
pub(crate) fn read_stream(
    stream: impl Read + Send,
    take: impl FnMut(EventBatch) + Send,
) -> Result<(), LocatedProblem> {
    let mut chunks = ChunkReader::new(stream);
    let next = |used| chunks.next(used).map_err(|error| (None, Problem::Io(error)));
    let parse = |chunk: &StreamChunk| {
        blocks::parse_in_parallel(&chunk.blocks, |block| read_block(chunk, block)).map_err(
            |error| {
                let mut position = Position::of(&chunk.bytes, error.at);
                position.line = position.line.saturating_add(chunk.line - 1);
                (Some(position), error.into_problem(Format::Jsonl))
            },
        )
    };
    blocks::parse_chunks(next, parse, take)
}

/// Reads a block of whole lines.
fn read_block(chunk: &StreamChunk, block: &FileBlock) -> Result<EventBatch, ParseError> {
    let bytes = &chunk.bytes[block.range.clone()];
    let mut batch = EventBatch::with_capacity(block.newlines as usize + 1);
    let mut scratch = ParserBuffers::new();
    let mut fast_parser = FastLineParser::new();
    let mut number = block.line.saturating_add(chunk.line - 1);
    // The general parser reports invalid text.
    let text = str::from_utf8(bytes).unwrap_or_default();
    let mut start = 0;
    while start < bytes.len() {
        let lines = text.get(start..).unwrap_or_default();
        if let Some(length) = fast_parser.try_parse_line(lines, number, &mut batch) {
            number = number.saturating_add(1);
            start += length;
            continue;
        }
        let newline = memchr::memchr(b'\n', &bytes[start..]);
        let end = newline.map_or(bytes.len(), |length| start + length);
        let line = &bytes[start..end];
        // Only the last line of a file can lack a newline, so only such a line can be truncated.
        let may_be_truncated = newline.is_none();
        if !line.trim_ascii_start().is_empty() {
            match read_line(line, may_be_truncated, number, &mut scratch, &mut batch) {
                Ok(()) => {}
                Err(error) if may_be_truncated && error.kind == ParseErrorKind::End => {
                    batch.cut_off = Some(Fragment::cut_off(number, &String::from_utf8_lossy(line)));
                }
                Err(error) => return Err(error.offset_by(block.range.start + start)),
            }
        }
        number = number.saturating_add(1);
        start = end + 1;
    }
    Ok(batch)
}

/// Adds the event on a line to `batch`, or counts the line as skipped.
fn read_line(
    line: &[u8],
    may_be_truncated: bool,
    number: u32,
    scratch: &mut ParserBuffers,
    batch: &mut EventBatch,
) -> Result<(), ParseError> {
    let line = decode_utf8(line, may_be_truncated)?;
    let mut read = |at: usize, must_end_line: bool, batch: &mut EventBatch| {
        let mut json = JsonParser::new(line, scratch);
        json.cursor.at = at;
        let draft = json.parse_event()?;
        if must_end_line {
            json.expect_end()?;
        }
        batch
            .build_and_push(draft, number)
            .map_err(|message| ParseError::invalid_event(at, message))
    };
    let start = line.len() - line.trim_ascii_start().len();
    let Err(error) = read(start, true, batch) else { return Ok(()) };
    let records = records::split_records(line, RecordSyntax::Json, Some(&Mapping::default()))?;
    if records.cut_off.is_some() {
        let kind = if may_be_truncated { ParseErrorKind::End } else { error.kind };
        return Err(ParseError { kind, ..error });
    }
    if records.skipped.warning().is_some() {
        batch.skipped.record_line(number, line);
    }
    records.all.iter().try_for_each(|record| read(record.at, false, batch))
}

/// Parses a file that is one JSON array of events, however it is split into lines.
pub(crate) fn read_array(text: &str) -> Result<EventBatch, ParseError> {
    let mut batch = EventBatch::with_capacity(0);
    batch.numbers_records = is_one_line(text.as_bytes());
    let mut scratch = ParserBuffers::new();
    let mut json = JsonParser::new(text, &mut scratch);
    let (mut line, mut counted) = (1u32, 0);
    json.parse_array(|json| {
        let at = json.cursor.at;
        line = line.saturating_add(count_newlines(&text.as_bytes()[counted..at]));
        counted = at;
        batch
            .build_and_push(json.parse_event()?, line)
            .map_err(|message| ParseError::invalid_event(at, message))
    })?;
    json.expect_end()?;
    Ok(batch)
}

#[cfg(test)]
mod tests {
    use rand::seq::{IndexedRandom, SliceRandom};
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::thorough::cases;

    const STRING_VALUES: [&str; 12] = [
        r#""read""#,
        r#""a string that is too long for the caches, with é and ∞""#,
        r#""a string that is too long for the caches, with \n and \\""#,
        r#""Write""#,
        r#""""#,
        r#""13 characters""#,
        r#""fourteen bytes""#,
        r#""fourteen bytes!""#,
        r#""fourteen bytes!?""#,
        r#""fourteen bytes!!""#,
        r#""a\"b""#,
        r#""é""#,
    ];
    const NON_STRING_VALUES: [&str; 10] = [
        "null",
        "true",
        "-1",
        "007",
        "1.0",
        "1e3",
        "[]",
        "[1, [2,\"x\"]]",
        "{}",
        "9223372036854775808",
    ];
    const OPTIONAL_FIELDS: [&str; 8] =
        ["index", "time", "key", "value", "node", "error", "extra", "a_very_long_name_1"];
    const RARE_FIELDS: [&str; 5] = ["a_very_long_name_2", "Value", "f", "final?", "final"];

    /// Returns a line with its fields in a random order, which is sometimes damaged.
    fn random_line(rng: &mut ChaCha8Rng) -> Vec<u8> {
        let mut names = vec!["type", "f", "process"];
        names.extend(OPTIONAL_FIELDS.into_iter().filter(|_| rng.random_bool(0.5)));
        names.extend(RARE_FIELDS.into_iter().filter(|_| rng.random_bool(0.05)));
        names.shuffle(rng);
        let blank = if rng.random() { " " } else { "" };
        let field = |name: &str| {
            let number = (rng.random::<u64>() >> rng.random_range(0..64)).to_string();
            let value = match name {
                _ if rng.random_bool(0.03) => NON_STRING_VALUES.choose(rng),
                "type" => [r#""invoke""#, r#""ok""#, r#""fail""#, r#""info""#].choose(rng),
                "index" | "time" | "process" => None,
                "f" | "node" => STRING_VALUES.choose(rng),
                _ => [&STRING_VALUES[..], &NON_STRING_VALUES, &[]]
                    .choose(rng)
                    .and_then(|it| it.choose(rng)),
            };
            format!("\"{name}\":{blank}{}", value.copied().unwrap_or(&number))
        };
        let fields: Vec<String> = names.into_iter().map(field).collect();
        let mut line = format!("{{{}}}", fields.join(&format!(",{blank}"))).into_bytes();
        if rng.random_bool(0.3) {
            let at = rng.random_range(0..line.len());
            let bytes = b"{}[],:\" 0/\\\0\xff\xb0";
            let byte = bytes.choose(rng).copied().filter(|_| rng.random_bool(0.8));
            line.splice(at..at + rng.random_range(0..2), byte);
        }
        line.extend_from_slice(if rng.random_bool(0.1) { b"\r\n" } else { b"\n" });
        line
    }

    #[test]
    fn the_fast_reader_agrees_with_the_general_one() {
        let (mut accepted, blocks) = (0, cases(10_000));
        for seed in 0..blocks {
            let rng = &mut ChaCha8Rng::seed_from_u64(seed);
            let lines: Vec<Vec<u8>> = (0..12).map(|_| random_line(rng)).collect();
            let (mut fast_parser, mut scratch) = (FastLineParser::new(), ParserBuffers::new());
            let (mut fast, mut general) =
                (EventBatch::with_capacity(0), EventBatch::with_capacity(0));
            let mut rest = &lines.concat()[..];
            for (number, line) in (1..).zip(&lines) {
                let text = rest.utf8_chunks().next().map_or("", |chunk| chunk.valid());
                if let Some(length) = fast_parser.try_parse_line(text, number, &mut fast) {
                    let shown = String::from_utf8_lossy(line);
                    assert_eq!(length, line.len(), "{shown}");
                    let read =
                        read_line(&line[..length - 1], false, number, &mut scratch, &mut general);
                    assert!(read.is_ok(), "{shown}");
                    let summary = |batch: &EventBatch| {
                        let event = batch.rows.last().map(|row| batch.tables.resolve_event(row));
                        (
                            event,
                            batch.lacks_index,
                            batch.flagged.clone(),
                            format!("{:?}", batch.unused),
                        )
                    };
                    assert_eq!(summary(&fast), summary(&general), "{shown}");
                    accepted += 1;
                }
                rest = &rest[line.len()..];
            }
        }
        assert!(accepted > blocks, "only {accepted} lines took the fast path");
    }
}
