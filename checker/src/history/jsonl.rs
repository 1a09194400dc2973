//! Rashomon's native history format: one JSON object per line and event.
//!
//! ```json
//! {"index":0,"time":1200,"process":3,"type":"invoke","f":"write","key":"x","value":5,"node":"n1"}
//! ```
//!
//! A recorder appends one line at a time, so killing it leaves at most one truncated line at the
//! end. Lines are independent, so blocks of lines are parsed in parallel.

use std::io::{self, Read, Write};

use super::batch::Batch;
use super::blocks::{self, Block, Piece, Pieces};
use super::error::{LocatedProblem, Position, Problem, count_newlines};
use super::event::Event;
use super::format::Format;
use super::json::Json;
use super::mapping::Mapping;
use super::plain::PlainLines;
use super::printing::too_deep;
use super::records::{self, Notation};
use super::serial;
use super::syntax::{MAX_DEPTH, ParseError, ParseErrorKind, Scratch, text};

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
    if values.into_iter().flatten().any(|value| 1 + serial::depth(value) > MAX_DEPTH) {
        return Err(too_deep());
    }
    let mut line = Vec::with_capacity(160);
    serde_json::to_writer(&mut line, event)?;
    line.push(b'\n');
    out.write_all(&line)
}

/// Reads `stream` to its end and passes its batches to `take` in order.
pub(super) fn read(
    stream: impl Read + Send,
    take: impl FnMut(Batch) + Send,
) -> Result<(), LocatedProblem> {
    let mut pieces = Pieces::new(stream);
    let next = |used| pieces.next(used).map_err(|error| (None, Problem::Io(error)));
    let parse = |piece: &Piece| {
        blocks::read_all(&piece.blocks, |block| read_block(piece, block)).map_err(|error| {
            let mut position = Position::of(&piece.bytes, error.at);
            position.line = position.line.saturating_add(piece.line - 1);
            (Some(position), error.problem(Format::Jsonl))
        })
    };
    blocks::read_pieces(next, parse, take)
}

/// Reads a block of whole lines.
fn read_block(piece: &Piece, block: &Block) -> Result<Batch, ParseError> {
    let bytes = &piece.bytes[block.range.clone()];
    let mut batch = Batch::with_capacity(block.newlines as usize + 1);
    let mut scratch = Scratch::new();
    let mut plain = PlainLines::new();
    let mut number = block.line.saturating_add(piece.line - 1);
    let mut start = 0;
    while start < bytes.len() {
        if let Some(length) = plain.read(&bytes[start..], number, &mut batch) {
            number = number.saturating_add(1);
            start += length;
            continue;
        }
        let newline = memchr::memchr(b'\n', &bytes[start..]);
        let end = newline.map_or(bytes.len(), |length| start + length);
        let line = &bytes[start..end];
        // Only a line without a newline can be truncated.
        let may_be_truncated = newline.is_none();
        if !line.trim_ascii_start().is_empty() {
            match read_line(line, may_be_truncated, number, &mut scratch, &mut batch) {
                Ok(()) => {}
                Err(error) if may_be_truncated && error.kind == ParseErrorKind::End => {
                    batch.cut_off = Some(number);
                }
                Err(error) => return Err(error.shifted(block.range.start + start)),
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
    scratch: &mut Scratch,
    batch: &mut Batch,
) -> Result<(), ParseError> {
    let line = text(line, may_be_truncated)?;
    let mut read = |at: usize, must_end_line: bool, batch: &mut Batch| {
        let mut json = Json::new(line, scratch);
        json.cursor.at = at;
        let draft = json.event()?;
        if must_end_line {
            json.end()?;
        }
        batch.push_draft(draft, number).map_err(|message| ParseError::event(at, message))
    };
    let start = line.len() - line.trim_ascii_start().len();
    let Err(error) = read(start, true, batch) else { return Ok(()) };
    let records = records::split(line, Notation::Json, Some(&Mapping::default()))?;
    if records.cut_off.is_some() {
        let kind = if may_be_truncated { ParseErrorKind::End } else { error.kind };
        return Err(ParseError { kind, ..error });
    }
    if records.skipped.warning().is_some() {
        batch.skipped.add(number, line);
    }
    records.all.iter().try_for_each(|record| read(record.at, false, batch))
}

/// Reads a file that is one array of events, of any layout.
pub(super) fn read_array(text: &str) -> Result<Batch, ParseError> {
    let mut batch = Batch::with_capacity(0);
    let mut scratch = Scratch::new();
    let mut json = Json::new(text, &mut scratch);
    let (mut line, mut counted) = (1u32, 0);
    json.items(|json| {
        let at = json.cursor.at;
        line = line.saturating_add(count_newlines(&text.as_bytes()[counted..at]));
        counted = at;
        batch.push_draft(json.event()?, line).map_err(|message| ParseError::event(at, message))
    })?;
    json.end()?;
    Ok(batch)
}

#[cfg(test)]
mod tests {
    use rand::seq::{IndexedRandom, SliceRandom};
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::thorough::cases;

    const WORDS: [&str; 10] = [
        r#""read""#,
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
    const OTHERS: [&str; 10] = [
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
    const NAMES: [&str; 8] =
        ["index", "time", "key", "value", "node", "error", "extra", "a_very_long_name_1"];
    const RARE_NAMES: [&str; 5] = ["a_very_long_name_2", "Value", "f", "final?", "final"];

    /// Returns a line with its fields in a random order, which is sometimes damaged.
    fn random_line(rng: &mut ChaCha8Rng) -> Vec<u8> {
        let mut names = vec!["type", "f", "process"];
        names.extend(NAMES.into_iter().filter(|_| rng.random_bool(0.5)));
        names.extend(RARE_NAMES.into_iter().filter(|_| rng.random_bool(0.05)));
        names.shuffle(rng);
        let blank = if rng.random() { " " } else { "" };
        let field = |name: &str| {
            let number = (rng.random::<u64>() >> rng.random_range(0..64)).to_string();
            let value = match name {
                _ if rng.random_bool(0.03) => OTHERS.choose(rng),
                "type" => [r#""invoke""#, r#""ok""#, r#""fail""#, r#""info""#].choose(rng),
                "index" | "time" | "process" => None,
                "f" | "node" => WORDS.choose(rng),
                _ => [&WORDS[..], &OTHERS, &[]].choose(rng).and_then(|it| it.choose(rng)),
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
            let (mut plain, mut scratch) = (PlainLines::new(), Scratch::new());
            let (mut fast, mut general) = (Batch::with_capacity(0), Batch::with_capacity(0));
            let mut rest = &lines.concat()[..];
            for (number, line) in (1..).zip(&lines) {
                if let Some(length) = plain.read(rest, number, &mut fast) {
                    let shown = String::from_utf8_lossy(line);
                    assert_eq!(length, line.len(), "{shown}");
                    let read =
                        read_line(&line[..length - 1], false, number, &mut scratch, &mut general);
                    assert!(read.is_ok(), "{shown}");
                    let summary = |batch: &Batch| {
                        let event = batch.rows.last().map(|row| batch.tables.event(row));
                        (
                            event,
                            batch.lacks_index,
                            batch.finals.clone(),
                            format!("{:?}", batch.unused),
                        )
                    };
                    assert_eq!(summary(&fast), summary(&general), "{shown}");
                    accepted += 1;
                }
                rest = &rest[line.len()..];
            }
        }
        assert!(accepted > blocks, "only {accepted} lines were plain");
    }
}
