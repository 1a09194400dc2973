//! Chooses the reader and the field mapping for a text file that is held in memory as a whole.

use super::csv_table::CsvLayout;
use super::records::{self, RecordSyntax};
use crate::history::error::Warning;
use crate::history::fields::mapping::{Mapping, RecordField, find_member};
use crate::history::fields::recorded_outcome::OutcomeCounts;
use crate::history::format::Format;
use crate::history::formats::detect::has_porcupine_events;
use crate::history::formats::mapped_reader::RecordReader;
use crate::history::formats::{etcd, jepsen, jepsen_log, jsonl, versioned_kv};
use crate::history::loading::blocks::FileBlock;
use crate::history::parsing::syntax::{Cursor, ParseError, ParseErrorKind};
use crate::history::records::numbering::is_one_line;
use crate::history::rows::batch::EventBatch;

/// What the meaning of a file's records depends on.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Interpretation<'m> {
    pub(crate) map: Option<&'m Mapping>,
    /// Whether a model program gets Porcupine's `Input` and `Output`, which must then stay as they were
    /// recorded.
    pub(crate) is_for_own_model: bool,
    /// Whether a `delete` keeps its recorded result, instead of returning whether it found a value.
    pub(crate) keeps_delete_results: bool,
    /// The outcomes of all files, if this is one of several.
    pub(crate) merged: Option<&'m OutcomeCounts>,
}

impl<'m> Interpretation<'m> {
    pub(crate) fn of(map: Option<&'m Mapping>) -> Self {
        Interpretation { map, ..Interpretation::default() }
    }

    fn apply_to(self, mapping: &Mapping) -> Mapping {
        let mut mapping = mapping.clone();
        mapping.keeps_delete_results = self.keeps_delete_results;
        mapping
    }
}

/// Parses the file `bytes`, and returns its events and any warnings.
pub(crate) fn parse_text(
    bytes: &[u8],
    format: Format,
    interpretation: Interpretation<'_>,
) -> Result<(Vec<EventBatch>, Vec<Warning>), ParseError> {
    let text = || FileBlock::rest_of_file(bytes, 0).text(bytes);
    let single_batch = |(batch, warnings)| (vec![batch], warnings);
    let general = |mapping: &Mapping| {
        let mapping = interpretation.apply_to(mapping);
        read_records(text()?, format, &mapping, interpretation.merged).map(single_batch)
    };
    let syntax = if format == Format::Json { RecordSyntax::Json } else { RecordSyntax::Edn };
    let fast = match (format, interpretation.map) {
        (Format::PorcupineEtcd | Format::JepsenLog, None) => {
            return jepsen_log::read_log(text()?).map(single_batch);
        }
        (Format::PorcupineEtcd | Format::JepsenLog, Some(map)) => {
            return jepsen_log::read_mapped(text()?, &interpretation.apply_to(map))
                .map(single_batch);
        }
        (Format::Operations, _) => {
            return read_porcupine(text()?, interpretation).map(single_batch);
        }
        (_, Some(map)) => return general(map),
        (Format::EtcdWatch, _) => return Ok((vec![etcd::read_watches(text()?)?], Vec::new())),
        (Format::Jsonl, _) => return general(&Mapping::default()),
        _ if text().is_ok_and(|text| records::has_whole_operations(text, syntax)) => {
            return general(&Mapping::default());
        }
        (Format::Json, _) => match jsonl::read_array(text()?) {
            Ok(batch) if batch.unused.has_outcomes() => return general(&Mapping::default()),
            read => read.map(|batch| vec![batch]),
        },
        _ => jepsen::read_history(bytes),
    };
    // The fast parsers accept only files without irregularities, so fall back to the general
    // parser. If both fail, report the error of the parser that got further.
    fast.map(|batches| (batches, Vec::new())).or_else(|error| {
        general(&Mapping::default()).map_err(|later| {
            let between = bytes.get(error.at..later.at).unwrap_or_default();
            let is_further =
                between.contains(&b'\n') || between.contains(&b'}') && is_one_line(bytes);
            // Both parsers hit the same syntax error, and the fast parser locates it better.
            let is_same = error.kind == ParseErrorKind::Syntax && later.kind == ParseErrorKind::End;
            if later.kind == ParseErrorKind::Event {
                // Only the general parser can suggest a mapping, but it points at the record's start.
                let is_same_record =
                    bytes.get(later.at..error.at).is_some_and(|start| !start.contains(&b'}'));
                return if is_same_record { ParseError { at: error.at, ..later } } else { later };
            }
            if is_further && !is_same { later } else { error }
        })
    })
}

/// Reads Porcupine's operations or events. The user's mapping adds to their usual field names.
fn read_porcupine(
    text: &str,
    interpretation @ Interpretation { map, is_for_own_model, merged, .. }: Interpretation<'_>,
) -> Result<(EventBatch, Vec<Warning>), ParseError> {
    let given = map.cloned().unwrap_or_default();
    let first = records::first_json_record(text).unwrap_or_default();
    let is_etcd = etcd::is_operations_file(text);
    if is_etcd && map.is_none() {
        return etcd::read_operations(text);
    }
    let names_fields = RecordField::all().into_iter().any(|field| given.has_entry_for(field));
    if !names_fields && let Some(read) = versioned_kv::read(text, &first, &given)? {
        return Ok(read);
    }
    // An own model may want all of `Input` and `Output`, and no keys.
    let is_complete = (is_for_own_model || is_etcd)
        && [RecordField::Process, RecordField::F]
            .into_iter()
            .all(|field| given.has_entry_for(field));
    let mut mapping = if is_complete {
        given
    } else if has_porcupine_events(text) {
        given.adding_to(Mapping::of_porcupine_events())
    } else if find_member(&first, "Input").is_some() || find_member(&first, "Call").is_none() {
        given.adding_to(Mapping::of_porcupine())
    } else {
        given.adding_to(Mapping::built_in("process=ClientId"))
    };
    mapping.is_for_own_model = is_for_own_model;
    read_records(text, Format::Operations, &interpretation.apply_to(&mapping), merged)
}

/// Splits `text` into records, and converts them to events with `mapping`. This accepts more than
/// the format-specific parsers.
fn read_records(
    text: &str,
    format: Format,
    mapping: &Mapping,
    merged: Option<&OutcomeCounts>,
) -> Result<(EventBatch, Vec<Warning>), ParseError> {
    let mut reader = RecordReader::new(mapping);
    reader.merged = merged;
    reader.numbers_records = is_one_line(text.as_bytes());
    let table = CsvLayout::detect(text, mapping).filter(|_| format == Format::Jsonl);
    let rest = match (table, format) {
        (Some(table), _) => table.stream_records(text, &mut reader)?,
        (None, Format::Edn | Format::PorcupineKv) => {
            records::stream_records(text, RecordSyntax::Edn, &mut reader)?
        }
        (None, _) => records::stream_records(text, RecordSyntax::Json, &mut reader)?,
    };
    let has_none = !rest.has_record && rest.first_skipped_record.is_none();
    if has_none && rest.skipped.warning().is_some() {
        let at = text.len() - text.trim_ascii_start().len();
        return Err(Cursor { text, at }.expected_error("`{`"));
    }
    reader.finish(rest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::read::{ReadOptions, load_interpreted};
    use crate::history::value::Value;

    #[test]
    fn only_a_built_in_model_gets_false_for_a_delete_that_found_nothing() {
        let map = "nil=missing".parse().unwrap();
        for text in [
            "INFO jepsen.util - 0 :invoke :delete nil\nINFO jepsen.util - 0 :ok :delete :missing\n",
            r#"{"process":0,"f":"delete","key":"x","call":1,"return":2,"status":404}"#,
            r#"[{"process":0,"f":"delete","key":"x","call":1,"return":2,"status":404}]"#,
            r#"{:process 0, :f :delete, :key "x", :call 1, :return 2, :status 404}"#,
            "process,f,key,call,return,status\n0,delete,x,1,2,404\n",
            r#"[{"ClientId":0,"Input":{"Op":"delete","Key":"x"},"Call":1,"Output":{"Status":404},"Return":2}]"#,
        ] {
            for keeps_delete_results in [false, true] {
                let interpretation =
                    Interpretation { keeps_delete_results, ..Interpretation::of(Some(&map)) };
                let options = ReadOptions::default();
                let loaded = load_interpreted(&mut text.as_bytes(), "h", options, interpretation);
                let result = loaded.unwrap().history.operations().next().unwrap().output();
                assert_eq!(result == Value::Bool(false), !keeps_delete_results, "{text}");
            }
        }
    }
}
