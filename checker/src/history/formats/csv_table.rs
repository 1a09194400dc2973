//! Splits CSV or TSV into records, using the header row for field names.

use std::ops::Range;

use rustc_hash::FxHashMap;

use super::records::ParsedRecords;
use crate::history::fields::datum::Datum;
use crate::history::fields::fragment::Fragment;
use crate::history::fields::mapping::{Mapping, RecordField};
use crate::history::formats::mapped_reader::RecordReader;
use crate::history::parsing::edn::EdnParser;
use crate::history::parsing::json::JsonParser;
use crate::history::parsing::syntax::{ParseError, ParserBuffers};
use crate::history::records::flat_record::{Cell, FlatRecord, ROOT};
use crate::history::rows::reading::Rule;
use crate::history::value::Value;
use crate::history::value::number::with_canonical_numbers;

/// Number of lines that are searched for the header.
const MAX_LINES_TO_HEADER: usize = 20;

const SEPARATORS: [u8; 4] = *b",;\t|";

/// Layout of a CSV or TSV file: the position of its header and its separator.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CsvLayout {
    /// Number of lines before the header.
    title_lines: usize,
    separator: u8,
}

impl CsvLayout {
    /// Looks for a header row that names the fields of an event, among the first lines of `head`,
    /// the start of a file.
    pub(crate) fn detect(head: &str, mapping: &Mapping) -> Option<Self> {
        let lines = head.lines().take(MAX_LINES_TO_HEADER).take_while(|line| !line.contains('{'));
        lines.enumerate().filter(|(_, line)| !line.starts_with(';')).find_map(|(above, line)| {
            let is_header = |separator: &u8| {
                let has = |field| {
                    let mut names = header_names(line, *separator);
                    let name = mapping.field_name(field);
                    names.any(|path| {
                        path.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case(name))
                    })
                };
                (has(RecordField::Type) || has(RecordField::Call))
                    && (has(RecordField::F) || has(RecordField::Process))
            };
            let separator = SEPARATORS.into_iter().find(is_header)?;
            Some(CsvLayout { title_lines: above, separator })
        })
    }

    /// Suggests a mapping with which the first line of `head` would be a header.
    pub(crate) fn suggest_mapping(head: &str, mapping: &Mapping) -> Option<String> {
        let line = head.lines().next()?;
        let separator = SEPARATORS.into_iter().find(|byte| line.contains(char::from(*byte)))?;
        let mut record = FlatRecord::new(mapping);
        for name in header_names(line, separator) {
            record.member(ROOT, name);
        }
        let timing = RecordField::Type.bit() | RecordField::Call.bit();
        if record.columns().iter().any(|column| column.used_by & timing != 0) {
            record.suggest_mapping(&[RecordField::F, RecordField::Process])
        } else {
            record.suggest_mapping(&[RecordField::Type, RecordField::Call])
        }
    }

    /// Passes each row of `text` to `reader`. Returns what was skipped.
    pub(crate) fn stream_records(
        self,
        text: &str,
        reader: &mut RecordReader<'_>,
    ) -> Result<ParsedRecords, ParseError> {
        let mut records = ParsedRecords::default();
        let mut start = 0;
        for (line, title) in (1..).zip(text.split_inclusive('\n').take(self.title_lines)) {
            if !title.trim().is_empty() {
                records.skipped.record_line(line, title);
            }
            start += title.len();
        }
        let mut table = csv::ReaderBuilder::new()
            .delimiter(self.separator)
            .flexible(true)
            .from_reader(&text.as_bytes()[start..]);
        let malformed = |error: csv::Error| ParseError::invalid_event(start, error.to_string());
        let mut header = table.headers().map_err(malformed)?.clone();
        header.trim();
        let columns = Vec::from_iter(header.iter().map(|name| reader.record.member(ROOT, name)));
        let (mut scratch, mut keys) = (ParserBuffers::new(), NumericKeys::default());
        let is_key =
            |column: &usize| reader.record.column(*column).used_by & RecordField::Key.bit() != 0;
        let key = columns.iter().position(is_key);
        let value_bits = RecordField::Value.bit() | RecordField::Output.bit();
        let (mut padded, mut decimals) = (0, 0);
        let mut row = csv::StringRecord::new();
        while table.read_record(&mut row).map_err(malformed)? {
            // The position that the CSV reader reports may point at the line endings before the
            // row.
            let position = row.position().cloned().unwrap_or_else(csv::Position::new);
            let mut at = start + position.byte() as usize;
            let mut line = position.line() + self.title_lines as u64;
            while let Some(end @ (b'\r' | b'\n')) = text.as_bytes().get(at) {
                line += u64::from(*end == b'\n');
                at += 1;
            }
            let (rest, line) = (&text[at..], u32::try_from(line).unwrap_or(u32::MAX));
            let is_text = row.len() == 1 && !rest.starts_with('"') && !row[0].contains("invoke");
            // A row with all columns is data, even if its first cell is a key such as `#b`.
            let is_comment = rest.starts_with('#') && row.len() != columns.len();
            // Most rows begin with a number, and so are neither blank nor a header.
            let may_be_filler = !rest.starts_with(|first: char| first.is_ascii_digit());
            let is_header = || may_be_filler && row.iter().map(str::trim).eq(&header);
            if may_be_filler && row.iter().all(|cell| cell.trim().is_empty()) {
                continue;
            } else if is_text || is_comment || is_header() {
                records.skipped.record_line(line, rest);
            } else if row.len() == columns.len() {
                let cells = row.as_slice();
                reader.record.clear();
                for (position, column) in columns.iter().enumerate() {
                    let range = row.range(position).unwrap_or_default();
                    if reader.record.column(*column).used_by & value_bits != 0 {
                        let cell = &cells[range.clone()];
                        padded +=
                            usize::from(cell.trim().len() != cell.len() && !cell.trim().is_empty());
                        decimals += usize::from(
                            cell.ends_with('0')
                                && cell.contains('.')
                                && !cell.ends_with(".0")
                                && cell.parse::<f64>().is_ok(),
                        );
                    }
                    set_cell(&mut reader.record, *column, (cells, range), &mut scratch);
                }
                if let Some(position) = key
                    && let Some(number @ (Datum::Int(_) | Datum::Other(Value::Number(_)))) =
                        reader.record.datum(columns[position], cells)
                {
                    keys.check_key_spelling(&number.to_value(), row[position].trim(), line)
                        .map_err(|message| ParseError::invalid_event(at, message))?;
                }
                reader.read_cells(cells, at, line);
                records.has_record = true;
                if !rest.contains('\n') && !rest.ends_with('"') {
                    let last_cell = row.iter().next_back().unwrap_or_default().trim();
                    reader.collector.reading.open_end = Some((line, last_cell.to_owned()));
                }
            } else if row.len() < columns.len() && !rest.contains('\n') {
                let complete = header.iter().zip(&row).take(row.len() - 1);
                let fields = complete
                    .map(|(name, cell)| format!("\"{name}\":\"{}\",", cell.replace('"', "")));
                records.cut_off = Some(Fragment::cut_off(line, &fields.collect::<String>()));
            } else {
                let message = format!(
                    "the row has {} columns and the header has {}; quote cells that contain the \
                     separator",
                    row.len(),
                    columns.len()
                );
                return Err(ParseError::invalid_event(at, message));
            }
        }
        for (count, recorded, meaning) in [
            (padded, "spaces around them", "trimmed"),
            (decimals, "zeros after the last decimal", "numbers"),
        ] {
            let advice = "; to keep their text, write them as JSON strings".to_owned();
            reader
                .collector
                .reading
                .add(Rule { advice, ..Rule::new("values", recorded, meaning) }, count);
        }
        Ok(records)
    }
}

fn header_names(line: &str, separator: u8) -> impl Iterator<Item = &str> {
    line.split(char::from(separator)).map(|name| name.trim().trim_matches('"'))
}

/// For each key that parses as a number, how it was first written and on which line.
#[derive(Default)]
struct NumericKeys(FxHashMap<Value, (String, u32)>);

impl NumericKeys {
    /// Records a key, and fails if the same number was written differently before. CSV cells have
    /// no type, so `1.1` and `1.10` could be the same number or two different names.
    fn check_key_spelling(&mut self, key: &Value, spelling: &str, line: u32) -> Result<(), String> {
        let (first, first_line) = self
            .0
            .entry(with_canonical_numbers(key))
            .or_insert_with(|| (spelling.to_owned(), line));
        if first == spelling {
            return Ok(());
        }
        Err(format!(
            "the keys {spelling} and {first} (line {first_line}) are equal as numbers and differ \
             as text; if they are the same key, write them identically; otherwise, prefix each \
             key with a letter"
        ))
    }
}

/// Fills a cell of `record` from the `range` of `cells`. Python and spreadsheets have their own
/// spellings of nil and booleans.
#[inline]
fn set_cell(
    record: &mut FlatRecord<'_>,
    column: usize,
    (cells, mut range): (&str, Range<usize>),
    scratch: &mut ParserBuffers,
) {
    let mut bytes = &cells.as_bytes()[range.clone()];
    if ![bytes.first(), bytes.last()].into_iter().flatten().all(u8::is_ascii_graphic) {
        let text = cells[range.clone()].trim_start();
        range.start = range.end - text.len();
        bytes = text.trim_end().as_bytes();
        range.end = range.start + bytes.len();
    }
    let cell = match bytes {
        b"" | b"nil" | b"null" | b"NULL" | b"None" | b"<nil>" => Cell::Nil,
        b"true" | b"True" | b"TRUE" => Cell::Value(Value::Bool(true)),
        b"false" | b"False" | b"FALSE" => Cell::Value(Value::Bool(false)),
        [b'0'..=b'9' | b'-' | b'"' | b'[' | b'(' | b'{' | b':', ..] => {
            match parse_int(&cells[range.clone()]) {
                Some(int) => Cell::Int(int),
                None => match parse_literal(&cells[range.clone()], scratch) {
                    Some(value) => return record.set_value(column, value),
                    None => Cell::Text(range),
                },
            }
        }
        _ => Cell::Text(range),
    };
    record.set(column, cell);
}

/// Parses an integer without leading zeros, which would make it a name.
#[inline]
fn parse_int(text: &str) -> Option<i64> {
    text.parse().ok().filter(|_| !matches!(text.as_bytes(), [b'0', _, ..] | [b'-', b'0', ..]))
}

/// Reads a cell as JSON, as Python's list, tuple or dictionary, or as an EDN vector or keyword.
fn parse_literal(text: &str, scratch: &mut ParserBuffers) -> Option<Value> {
    let mut parse_json = |text: &str| {
        scratch.items.clear();
        let mut json = JsonParser::new(text, scratch);
        json.parse_value(1).ok().filter(|_| json.expect_end().is_ok())
    };
    let is_python = text.starts_with(['[', '{']) || text.starts_with('(') && text.contains(',');
    let parsed =
        parse_json(text).or_else(|| parse_json(&is_python.then(|| python_to_json(text))??));
    if parsed.is_some() || !text.starts_with(['[', ':']) {
        return parsed;
    }
    scratch.items.clear();
    let mut edn = EdnParser::new(text, scratch);
    edn.parse_form(1).ok().filter(|_| edn.cursor.at == text.len())
}

/// Rewrites Python's `repr` of a container as JSON. Returns `None` if a string is not closed.
fn python_to_json(text: &str) -> Option<String> {
    const SPELLINGS: [(&str, &str); 6] = [
        ("None", "null"),
        ("True", "true"),
        ("False", "false"),
        (",)", "]"),
        ("(", "["),
        (")", "]"),
    ];
    let (mut json, mut rest) = (String::new(), text);
    while !rest.is_empty() {
        let (code, quoted) = rest.split_at(rest.find(['\'', '"']).unwrap_or(rest.len()));
        let respelled = |code: String, (python, json): (&str, &str)| code.replace(python, json);
        json += &SPELLINGS.into_iter().fold(code.to_owned(), respelled);
        let mut characters = quoted.chars();
        let Some(quote) = characters.next() else { break };
        json.push('"');
        loop {
            match characters.next()? {
                end if end == quote => break,
                '"' => json += "\\\"",
                '\\' => match characters.next()? {
                    '\'' => json.push('\''),
                    escaped => json.extend(['\\', escaped]),
                },
                other => json.push(other),
            }
        }
        json.push('"');
        rest = characters.as_str();
    }
    Some(json)
}
