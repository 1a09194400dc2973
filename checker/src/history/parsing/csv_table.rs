//! Splits CSV or TSV into records, using the header row for field names.

use rustc_hash::FxHashMap;

use super::edn::EdnParser;
use super::json::JsonParser;
use super::records::{ParsedRecord, ParsedRecords};
use super::syntax::{ParseError, ParserBuffers};
use crate::history::error::count_newlines;
use crate::history::formats::mapping::{Mapping, RecordField};
use crate::history::value::Value;
use crate::history::value::number::with_canonical_numbers;

/// Number of lines that are searched for the header.
const MAX_LINES_TO_HEADER: usize = 20;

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
                    let mut names = line.split(char::from(*separator));
                    let name = mapping.field_name(field);
                    names.any(|it| it.trim().trim_matches('"').eq_ignore_ascii_case(name))
                };
                (has(RecordField::Type) || has(RecordField::Call))
                    && (has(RecordField::F) || has(RecordField::Process))
            };
            let separator = b",;\t|".iter().copied().find(is_header)?;
            Some(CsvLayout { title_lines: above, separator })
        })
    }

    /// Returns the rows of `text` as records.
    pub(crate) fn parse_records(
        self,
        text: &str,
        mapping: &Mapping,
    ) -> Result<ParsedRecords, ParseError> {
        let mut records = ParsedRecords::default();
        let mut start = 0;
        for (line, title) in (1..).zip(text.split_inclusive('\n').take(self.title_lines)) {
            if !title.trim().is_empty() {
                records.skipped.record_line(line, title);
            }
            start += title.len();
        }
        let mut reader = csv::ReaderBuilder::new()
            .delimiter(self.separator)
            .flexible(true)
            .trim(csv::Trim::Headers)
            .from_reader(&text.as_bytes()[start..]);
        let malformed = |error: csv::Error| ParseError::invalid_event(start, error.to_string());
        let header = reader.headers().map_err(malformed)?.clone();
        let names: Vec<Value> = header.iter().map(Value::text).collect();
        let key = mapping.field_name(RecordField::Key);
        let key = header.iter().position(|name| name.eq_ignore_ascii_case(key));
        let (mut scratch, mut keys) = (ParserBuffers::new(), NumericKeys::default());
        let (mut counted, mut line) = (0, 1u32);
        for row in reader.records() {
            let row = row.map_err(malformed)?;
            // The position that the CSV reader reports may point at the line endings before the
            // row.
            let at = start + row.position().map_or(0, |position| position.byte() as usize);
            let rest = text[at..].trim_start_matches(['\r', '\n']);
            let at = text.len() - rest.len();
            line = line.saturating_add(count_newlines(&text.as_bytes()[counted..at]));
            counted = at;
            let is_text = row.len() == 1 && !rest.starts_with('"') && !row[0].contains("invoke");
            // A row with all columns is data, even if its first cell is a key such as `#b`.
            let is_comment = rest.starts_with('#') && row.len() != names.len();
            if row.iter().all(|cell| cell.trim().is_empty()) {
                continue;
            } else if is_text || is_comment || row.iter().map(str::trim).eq(&header) {
                records.skipped.record_line(line, rest);
            } else if row.len() == names.len() {
                if let Some(key) = key.map(|column| row[column].trim()) {
                    let value = parse_cell(key, &mut scratch);
                    keys.check_key_spelling(&value, key, line)
                        .map_err(|message| ParseError::invalid_event(at, message))?;
                }
                let cells = row.iter().map(|text| parse_cell(text.trim(), &mut scratch));
                let value = Value::map(names.iter().cloned().zip(cells));
                records.all.push(ParsedRecord { value, at, line });
            } else if row.len() < names.len() && !rest.contains('\n') {
                records.cut_off = Some(line);
            } else {
                let message = format!(
                    "the row has {} columns and the header has {}; quote cells that contain the \
                     separator",
                    row.len(),
                    names.len()
                );
                return Err(ParseError::invalid_event(at, message));
            }
        }
        Ok(records)
    }
}

/// For each key that parses as a number, how it was first written and on which line.
#[derive(Default)]
struct NumericKeys(FxHashMap<Value, (String, u32)>);

impl NumericKeys {
    /// Records a key, and fails if the same number was written differently before. CSV cells have
    /// no type, so `1.1` and `1.10` could be the same number or two different names.
    fn check_key_spelling(&mut self, key: &Value, spelling: &str, line: u32) -> Result<(), String> {
        if !matches!(key, Value::Int(_) | Value::Number(_)) {
            return Ok(());
        }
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

/// Reads a cell as JSON, or as an EDN vector or keyword, or else as text.
fn parse_cell(text: &str, scratch: &mut ParserBuffers) -> Value {
    if matches!(text, "" | "nil" | "NULL" | "None") {
        return Value::Nil;
    }
    let mut json = JsonParser::new(text, scratch);
    if let Ok(value) = json.parse_value(1)
        && json.expect_end().is_ok()
    {
        return value;
    }
    scratch.items.clear();
    let mut edn = EdnParser::new(text, scratch);
    match text.starts_with(['[', ':']).then(|| edn.parse_form(1)) {
        Some(Ok(value)) if edn.cursor.at == text.len() => value,
        _ => Value::Text(scratch.cached_string(text)),
    }
}
