//! History file formats and format detection.

use std::path::Path;

use super::{etcd, jepsen, jepsen_log, rash};
use crate::common::text::prefix_within;
use crate::history::error::{LocatedProblem, Position, Problem, excerpt};
use crate::history::fields::mapping::{Mapping, RecordField, find_member};
use crate::history::format::Format;
use crate::history::formats::csv_table::CsvLayout;
use crate::history::formats::records;
use crate::history::formats::records::RecordSyntax;
use crate::history::loading::compression::decompressed_name;
use crate::history::value::Value;

impl Format {
    /// Detects the format from the first bytes of a file, falling back to its `name`.
    pub(crate) fn detect(
        head: &[u8],
        name: &str,
        mapping: &Mapping,
    ) -> Result<Self, LocatedProblem> {
        if let Some(kind) = archive_kind(head) {
            return Err((None, Problem::Archive(kind)));
        }
        let path = decompressed_name(Path::new(name));
        let found = Self::detect_from_content(head, mapping).or_else(|| Self::of_path(path));
        let has_extension =
            |table| path.extension().is_some_and(|it| it.eq_ignore_ascii_case(table));
        found.ok_or_else(|| match unknown_format_problem(head) {
            Problem::UnknownFormat if has_extension("csv") || has_extension("tsv") => {
                let [kind, call, f, process] =
                    [RecordField::Type, RecordField::Call, RecordField::F, RecordField::Process]
                        .map(|field| mapping.field_name(field));
                let head = String::from_utf8_lossy(head);
                let advice = CsvLayout::suggest_mapping(&head, mapping);
                let advice = advice
                    .as_deref()
                    .unwrap_or("add a first line such as process,f,key,value,call,return");
                let message = format!(
                    "a table needs a header with the columns `{kind}` (or `{call}`) and `{f}` (or \
                     `{process}`), but this file begins with {:?}; {advice}",
                    excerpt(&head)
                );
                (Some(Position { line: 1, column: None }), Problem::Event(message))
            }
            problem => (None, problem),
        })
    }

    fn detect_from_content(head: &[u8], mapping: &Mapping) -> Option<Self> {
        if head.starts_with(&rash::MAGIC) {
            return Some(Format::Rash);
        }
        let head = String::from_utf8_lossy(head);
        // CSV and TSV have the same fields and semantics as JSON Lines.
        if CsvLayout::detect(&head, mapping).is_some() {
            return Some(Format::Jsonl);
        }
        if !head.starts_with("{\"")
            && let Some(is_porcupine) = jepsen_log::detect_log(&head)
        {
            return Some(if is_porcupine { Format::PorcupineEtcd } else { Format::JepsenLog });
        }
        let opening: String = jepsen::chars_without_space_or_comments(&head).take(3).collect();
        let has_events = |notation| {
            let sample = records::sample_records(&head, notation, mapping);
            sample.all.iter().any(|record| records::is_event(&record.value, mapping))
        };
        match opening.as_bytes() {
            [b'{', b'"', ..] | [b'[', b'{', b'"'] if has_porcupine_fields(&head) => {
                Some(Format::Operations)
            }
            [b'{', b'"', ..] | [b'[', b'{', b'"'] if has_porcupine_events(&head) => {
                Some(Format::Operations)
            }
            [b'{', b'"', ..] if etcd::is_watch_file(&head) => Some(Format::EtcdWatch),
            [b'{', b'"', ..] => Some(Format::Jsonl),
            [b'[', b'{', b'"'] => Some(Format::Json),
            [b'{', b':', ..] | [b'(' | b'[', b'{', b':'] => Some(Format::Edn),
            // Detect a JSON array even if a comment precedes it.
            _ if has_events(RecordSyntax::Json) => {
                let is_list = records::sample_records(&head, RecordSyntax::Json, mapping).has_list;
                Some(if is_list { Format::Json } else { Format::Jsonl })
            }
            _ if has_events(RecordSyntax::Edn) => Some(Format::Edn),
            _ if has_porcupine_fields(&head) => Some(Format::Operations),
            [b'{' | b'(' | b'[' | b'#', ..] => Some(Format::Edn),
            _ => None,
        }
    }
}

/// Returns whether `head`, the start of a file, contains the field names of Porcupine's `Operation`
/// struct.
fn has_porcupine_fields(head: &str) -> bool {
    [r#""ClientId""#, r#""Call""#, r#""Return""#].iter().all(|name| head.contains(name))
}

/// Returns whether `text` begins with a call in the form of Porcupine's `Event` struct.
pub(crate) fn has_porcupine_events(text: &str) -> bool {
    let head = prefix_within(text, HEAD_BYTES);
    let is_event = |record: Value| {
        ["Kind", "Value", "Id"].iter().all(|name| find_member(&record, name).is_some())
            && find_member(&record, "type").is_none()
    };
    head.contains(r#""Kind""#) && records::first_json_record(head).is_some_and(is_event)
}

/// Number of bytes at the start of a file that are used to detect its format.
pub(crate) const HEAD_BYTES: usize = 64 << 10;

/// Returns the kind of archive that begins with `head`, if it is one.
fn archive_kind(head: &[u8]) -> Option<&'static str> {
    const TAR_MAGIC_OFFSET: usize = 257;
    if head.starts_with(b"PK\x03\x04") {
        return Some("zip");
    }
    let magic = head.get(TAR_MAGIC_OFFSET..)?;
    (magic.starts_with(b"ustar\0") || magic.starts_with(b"ustar  \0")).then_some("tar")
}

/// Returns the error for a file whose first bytes match no format: it is binary, empty, or
/// unrecognised text.
fn unknown_format_problem(head: &[u8]) -> Problem {
    let is_text = match std::str::from_utf8(head) {
        Ok(_) => true,
        Err(error) => error.error_len().is_none(),
    };
    if !is_text || head.iter().any(|byte| *byte < 0x07) {
        Problem::Binary
    } else if head.trim_ascii().is_empty() {
        Problem::Empty
    } else {
        Problem::UnknownFormat
    }
}
