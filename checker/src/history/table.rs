//! Splits CSV or TSV into records, using the header row for field names.

use rustc_hash::FxHashMap;

use super::edn::Edn;
use super::error::count_newlines;
use super::json::Json;
use super::mapping::{Field, Mapping};
use super::number::canonical;
use super::records::{Record, Records};
use super::syntax::{ParseError, Scratch};
use super::value::Value;

/// Number of lines that are searched for the header.
const HEADER_LINES: usize = 20;

/// Layout of a CSV or TSV file: the position of its header and its separator.
#[derive(Clone, Copy, Debug)]
pub(super) struct Table {
    /// Number of lines before the header.
    title_lines: usize,
    separator: u8,
}

impl Table {
    /// Finds a header that names the fields of an event among the first lines of `head`.
    pub(super) fn find(head: &str, mapping: &Mapping) -> Option<Self> {
        let lines = head.lines().take(HEADER_LINES).take_while(|line| !line.contains('{'));
        lines.enumerate().filter(|(_, line)| !line.starts_with(';')).find_map(|(above, line)| {
            let is_header = |separator: &u8| {
                let has = |field| {
                    let mut names = line.split(char::from(*separator));
                    let name = mapping.field_name(field);
                    names.any(|it| it.trim().trim_matches('"').eq_ignore_ascii_case(name))
                };
                (has(Field::Type) || has(Field::Call)) && (has(Field::F) || has(Field::Process))
            };
            let separator = b",;\t|".iter().copied().find(is_header)?;
            Some(Table { title_lines: above, separator })
        })
    }

    /// Returns the rows of `text` as records.
    pub(super) fn split(self, text: &str, mapping: &Mapping) -> Result<Records, ParseError> {
        let mut records = Records::default();
        let mut start = 0;
        for (line, title) in (1..).zip(text.split_inclusive('\n').take(self.title_lines)) {
            if !title.trim().is_empty() {
                records.skipped.add(line, title);
            }
            start += title.len();
        }
        let mut reader = csv::ReaderBuilder::new()
            .delimiter(self.separator)
            .flexible(true)
            .trim(csv::Trim::Headers)
            .from_reader(&text.as_bytes()[start..]);
        let malformed = |error: csv::Error| ParseError::event(start, error.to_string());
        let header = reader.headers().map_err(malformed)?.clone();
        let names: Vec<Value> = header.iter().map(Value::text).collect();
        let key = mapping.field_name(Field::Key);
        let key = header.iter().position(|name| name.eq_ignore_ascii_case(key));
        let (mut scratch, mut keys) = (Scratch::new(), NumericKeys::default());
        let (mut counted, mut line) = (0, 1u32);
        for row in reader.records() {
            let row = row.map_err(malformed)?;
            // The reported position may point at the line endings before the row.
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
                records.skipped.add(line, rest);
            } else if row.len() == names.len() {
                if let Some(key) = key.map(|column| row[column].trim()) {
                    let value = cell(key, &mut scratch);
                    keys.add(&value, key, line)
                        .map_err(|message| ParseError::event(at, message))?;
                }
                let cells = row.iter().map(|text| cell(text.trim(), &mut scratch));
                let value = Value::map(names.iter().cloned().zip(cells));
                records.all.push(Record { value, at, line });
            } else if row.len() < names.len() && !rest.contains('\n') {
                records.cut_off = Some(line);
            } else {
                let message = format!(
                    "the row has {} columns and the header has {}; quote cells that contain the \
                     separator",
                    row.len(),
                    names.len()
                );
                return Err(ParseError::event(at, message));
            }
        }
        Ok(records)
    }
}

/// The first spelling of each key that looks like a number, and its line.
#[derive(Default)]
struct NumericKeys(FxHashMap<Value, (String, u32)>);

impl NumericKeys {
    /// Fails if `key` was spelled differently before. A cell has no type, so `1.1` and `1.10` may
    /// be one number or two names.
    fn add(&mut self, key: &Value, spelling: &str, line: u32) -> Result<(), String> {
        if !matches!(key, Value::Int(_) | Value::Number(_)) {
            return Ok(());
        }
        let (first, first_line) =
            self.0.entry(canonical(key)).or_insert_with(|| (spelling.to_owned(), line));
        if first == spelling {
            return Ok(());
        }
        Err(format!(
            "the keys {spelling} and {first} (line {first_line}) are equal as numbers and differ \
             as text; spell them alike if they are one key, or else put a letter before each key"
        ))
    }
}

/// Reads a cell as JSON, or as an EDN vector or keyword, or else as text.
fn cell(text: &str, scratch: &mut Scratch) -> Value {
    if matches!(text, "" | "nil" | "NULL" | "None") {
        return Value::Nil;
    }
    let mut json = Json::new(text, scratch);
    if let Ok(value) = json.value(1)
        && json.end().is_ok()
    {
        return value;
    }
    scratch.items.clear();
    let mut edn = Edn::new(text, scratch);
    match text.starts_with(['[', ':']).then(|| edn.form(1)) {
        Some(Ok(value)) if edn.cursor.at == text.len() => value,
        _ => Value::Text(scratch.text(text)),
    }
}
