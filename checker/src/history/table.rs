//! Splits CSV or TSV with a header into records. Columns are fields.

use super::edn::Edn;
use super::error::count_newlines;
use super::json::Json;
use super::mapping::{Field, Mapping};
use super::records::{Record, Records};
use super::syntax::{Fault, Scratch};
use super::value::Value;

/// How many lines are searched for the header.
const HEADER_LINES: usize = 20;

/// Where a table starts, and what separates its columns.
#[derive(Clone, Copy, Debug)]
pub(super) struct Table {
    /// How many lines stand above the header.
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
                    let name = mapping.last_step(field);
                    names.any(|it| it.trim().trim_matches('"').eq_ignore_ascii_case(name))
                };
                (has(Field::Type) || has(Field::Call)) && (has(Field::F) || has(Field::Process))
            };
            let separator = b",;\t".iter().copied().find(is_header)?;
            Some(Table { title_lines: above, separator })
        })
    }

    /// Returns the rows of `text` as records.
    pub(super) fn split(self, text: &str) -> Result<Records, Fault> {
        let mut records = Records::default();
        let mut start = 0;
        for (line, title) in (1..).zip(text.split_inclusive('\n').take(self.title_lines)) {
            if !title.trim().is_empty() {
                records.skipped.add(line);
            }
            start += title.len();
        }
        let mut reader = csv::ReaderBuilder::new()
            .delimiter(self.separator)
            .flexible(true)
            .trim(csv::Trim::Headers)
            .from_reader(&text.as_bytes()[start..]);
        let malformed = |error: csv::Error| Fault::event(start, error.to_string());
        let header = reader.headers().map_err(malformed)?.clone();
        let names: Vec<Value> = header.iter().map(Value::text).collect();
        let mut scratch = Scratch::new();
        let (mut counted, mut line) = (0, 1u32);
        for row in reader.records() {
            let row = row.map_err(malformed)?;
            // The position of a row may be that of the line ends before it.
            let at = start + row.position().map_or(0, |position| position.byte() as usize);
            let rest = text[at..].trim_start_matches(['\r', '\n']);
            let at = text.len() - rest.len();
            line = line.saturating_add(count_newlines(&text.as_bytes()[counted..at]));
            counted = at;
            let is_text = row.len() == 1 && !rest.starts_with('"') && !row[0].contains("invoke");
            // A full row is data, whose first cell may be a key such as `#b`.
            let is_comment = rest.starts_with('#') && row.len() != names.len();
            if row.iter().all(|cell| cell.trim().is_empty()) {
                continue;
            } else if is_text || is_comment || row.iter().map(str::trim).eq(&header) {
                records.skipped.add(line);
            } else if row.len() == names.len() {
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
                return Err(Fault::event(at, message));
            }
        }
        Ok(records)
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
