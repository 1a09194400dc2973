//! The general reader, which reads records with arbitrary field names through a [`Mapping`].
//!
//! A record is either an event, as in Rashomon's own format, or a whole operation with call and
//! return times, as in Porcupine. Each is reduced to one compact row as soon as it is parsed.
//! Whatever depends on the whole file is decided from those rows in [`RecordReader::finish`].

use crate::history::error::Warning;
use crate::history::fields::mapping::{Mapping, RecordField};
use crate::history::fields::recorded_outcome::OutcomeCounts;
use crate::history::formats::records::{ParsedRecord, ParsedRecords};
use crate::history::parsing::json::JsonParser;
use crate::history::parsing::syntax::ParseError;
use crate::history::records::flat_record::{FlatRecord, ROOT};
use crate::history::records::row_collector::{RecordPlace, RowCollector};
use crate::history::records::suggestions::{MAX_SAMPLED_RECORDS, suggest_mapping};
use crate::history::rows::batch::EventBatch;
use crate::history::value::Value;

/// Converts records that are already parsed to events.
pub(crate) fn read_records(
    records: &[ParsedRecord],
    mapping: &Mapping,
) -> Result<(EventBatch, Vec<Warning>), ParseError> {
    let mut reader = RecordReader::new(mapping);
    records.iter().for_each(|record| reader.read_parsed(record));
    reader.finish(ParsedRecords::default())
}

/// Converts the records of one file to events.
#[derive(Debug)]
pub(crate) struct RecordReader<'m> {
    pub(crate) mapping: &'m Mapping,
    /// The record to read next.
    pub(crate) record: FlatRecord<'m>,
    /// Whether to give each event the number of its record instead of its line.
    pub(crate) numbers_records: bool,
    /// The outcomes of all files, if this is one of several.
    pub(crate) merged: Option<&'m OutcomeCounts>,
    pub(crate) collector: RowCollector<'m>,
    /// The first records, which show what the fields mean if one is refused.
    samples: Vec<Value>,
    records: u32,
    /// Byte offset of the first record.
    first_at: Option<usize>,
    /// The first invalid record. It is reported last, because a syntax error or a wrong path in the
    /// mapping explains more.
    error: Option<ParseError>,
}

impl<'m> RecordReader<'m> {
    pub(crate) fn new(mapping: &'m Mapping) -> Self {
        RecordReader {
            mapping,
            record: FlatRecord::new(mapping),
            numbers_records: false,
            collector: RowCollector::new(mapping),
            merged: None,
            samples: Vec::new(),
            records: 0,
            first_at: None,
            error: None,
        }
    }

    /// Notes a record that is not clearly an event.
    pub(crate) fn sample(&mut self, record: &Value) {
        self.samples.extend((self.samples.len() < MAX_SAMPLED_RECORDS).then(|| record.clone()));
    }

    /// Takes the error about the first invalid record, and adds advice about the fields that it lacks.
    fn take_error(&mut self) -> Option<ParseError> {
        let (mut error, lacking) =
            (self.error.take()?, std::mem::take(&mut self.collector.builder.lacking));
        let suggested = suggest_mapping(self.mapping, &self.samples, lacking);
        if let Some(advice) = suggested.or_else(|| self.record.suggest_mapping(lacking)) {
            error.message += &format!("; {advice}");
        } else if lacking == [RecordField::F] {
            error.message += "; specify which field holds the operation name, as in --map f=FIELD";
            if self.mapping.is_detected(RecordField::F) {
                error.message += "; Go writes only the exported fields of a struct";
            }
        }
        Some(error)
    }

    /// Reads a record that has been parsed to a value.
    pub(crate) fn read_parsed(&mut self, ParsedRecord { value, at, line }: &ParsedRecord) {
        if matches!(value, Value::Map(_)) {
            self.record.clear();
            self.record.set_value(ROOT, value.clone());
            self.read_cells("", *at, *line);
        } else {
            let message = format!("a record must be a map, but this one is {value}");
            self.error.get_or_insert(ParseError::invalid_event(*at, message));
        }
    }

    /// Reads the JSON object at the parser's position without building its value. Returns `false`,
    /// and reads nothing, if it is malformed or may not be an event.
    pub(crate) fn try_read_json(&mut self, json: &mut JsonParser<'_, '_>, line: u32) -> bool {
        let at = json.cursor.at;
        self.record.clear();
        let is_event = self.record.set_json_members(json, ROOT, 0).is_ok()
            && [RecordField::F, RecordField::CallId]
                .into_iter()
                .any(|field| self.record.column_of(field).is_some());
        if is_event {
            self.read_cells(json.cursor.text, at, line);
        }
        is_event
    }

    /// Reads [`Self::record`], whose cells refer to `text`, and which starts at byte offset `at`.
    #[inline]
    pub(crate) fn read_cells(&mut self, text: &str, at: usize, line: u32) {
        self.first_at.get_or_insert(at);
        self.records = self.records.saturating_add(1);
        let line = if self.numbers_records { self.records } else { line };
        if self.error.is_none()
            && let Err(message) = self.collector.add(&self.record, text, RecordPlace { at, line })
        {
            self.error = Some(ParseError::invalid_event(at, message));
        }
    }

    /// Returns the events and any warnings. `rest` describes the text between the records.
    pub(crate) fn finish(
        mut self,
        rest: ParsedRecords,
    ) -> Result<(EventBatch, Vec<Warning>), ParseError> {
        let mut errors = Vec::from_iter(self.take_error());
        // If no record is an event, say why the first is not.
        if let Some(other) = rest.first_skipped_record.as_ref().filter(|_| !rest.has_event) {
            self.read_parsed(other);
            self.first_at = self.first_at.min(Some(other.at));
            errors.extend(self.take_error());
        }
        let path_errors = self.record.path_errors();
        // Another of several files may have the path.
        if let Some((at, message)) = self.first_at.zip(path_errors.first())
            && (self.merged.is_none() || !errors.is_empty())
        {
            return Err(ParseError::invalid_event(at, message.clone()));
        }
        self.collector.reading.path_errors = Some(path_errors);
        errors.extend(self.collector.error_about_processes());
        errors.extend(self.collector.separate_combined_values(&self.record));
        if let Some(error) = errors.into_iter().min_by_key(|error| error.at) {
            return Err(error);
        }
        let warnings = Vec::from_iter(self.collector.is_anonymous().then_some(Warning::Anonymous));
        let mut batch = self.collector.into_batch(&self.record, self.merged);
        (batch.skipped, batch.cut_off) = (rest.skipped, rest.cut_off);
        batch.numbers_records = self.numbers_records;
        Ok((batch, warnings))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::event::Event;
    use crate::history::formats::records::{RecordSyntax, stream_records};
    use crate::history::operation::History;
    use crate::history::read::read_bytes;

    /// Many recorders omit a zero fraction, so one file can have both `1.5` and `2` as times in
    /// seconds.
    #[test]
    fn all_times_are_seconds_if_any_has_a_fraction() {
        let event = |at: &str, kind: &str| {
            format!("{{\"process\":0,\"time\":{at},\"type\":\"{kind}\",\"f\":\"read\"}}\n")
        };
        let text = event("\"1.5\"", "invoke") + &event("2", "ok");
        let expected = ["0 invoke read nil at 1500000000", "0 ok read nil at 2000000000"];
        assert_eq!(read_events(&text, Some("time=time")), expected);
    }

    fn read_events(text: &str, map: Option<&str>) -> Vec<String> {
        let map = map.map_or_else(Mapping::of_porcupine, |map| map.parse().expect("a mapping"));
        let mut reader = RecordReader::new(&map);
        let rest = stream_records(text, RecordSyntax::Json, &mut reader).expect("JSON");
        let (batch, _) = reader.finish(rest).expect("records");
        let events: Vec<Event> =
            batch.rows.iter().map(|row| batch.tables.resolve_event(row)).collect();
        History::from_events(&events).expect("a history");
        let event = |event: &Event| {
            let key = event
                .key
                .as_ref()
                .map_or(String::new(), |key| format!(" {}", crate::history::key_name(key)));
            let time = event.time.map_or(String::new(), |time| format!(" at {time}"));
            format!(
                "{} {} {}{key} {}{time}",
                event.process,
                event.kind.as_str(),
                event.f,
                event.value
            )
        };
        events.iter().map(event).collect()
    }

    #[test]
    fn custom_field_names_are_read_through_a_mapping() {
        let text = r#"{"client":"a","at":1.5,"phase":"start","call_name":"PUT","args":{"k":"x","v":5}}
                      {"client":"b","at":1.5,"phase":"start","call_name":"GET","args":{"k":"x"}}
                      {"client":"a","at":2.25,"phase":"finish","call_name":"PUT","args":{"k":"x"}}"#;
        let map = "process=client,time=at,type=phase,f=call_name,key=args.k,value=args.v,\
                   invoke=start,ok=finish,write=PUT,read=GET";
        let expected = [
            "0 invoke write x 5 at 1500000000",
            "1 invoke read x nil at 1500000000",
            "0 ok write x nil at 2250000000",
        ];
        assert_eq!(read_events(text, Some(map)), expected);
        assert_eq!(
            read_events(&format!("[{}]", text.replace("}}\n", "}},\n")), Some(map)),
            expected
        );
    }

    #[test]
    fn value_field_is_the_result_if_no_record_has_an_output() {
        let text = r#"[{"process":0,"f":"write","key":"x","value":1,"call":1,"return":2},
                       {"process":1,"f":"read","key":"x","value":1,"call":3,"return":4}]"#;
        assert_eq!(read_events(text, Some("f=f"))[3], "1 ok read x 1 at 3");
    }

    #[test]
    fn operations_of_porcupine_become_events() {
        let text = r#"[{"ClientId":0,"Input":{"op":"put","key":"x","value":"1"},"Call":10,"Output":{},"Return":20},
                       {"ClientId":1,"Input":{"op":"get","key":"x"},"Call":15,"Output":{"value":"1"},"Return":20}]"#;
        let expected = [
            "0 invoke put x \"1\" at 0",
            "1 invoke get x nil at 5",
            "0 ok put x nil at 10",
            "1 ok get x \"1\" at 10",
        ];
        assert_eq!(read_events(text, None), expected);
    }

    /// Porcupine allows overlapping operations of one client, but a history does not.
    #[test]
    fn client_gets_a_new_process_after_an_indeterminate_operation() {
        let line = |call: u32, ret: &str| {
            format!(
                "{{\"ClientId\":3,\"Input\":{{\"f\":\"read\"}},\"Call\":{call},\"Return\":{ret}}}\n"
            )
        };
        let text =
            [line(1, "9223372036854775807"), line(5, "9"), line(7, "8"), line(10, "11")].concat();
        let processes: Vec<String> =
            read_events(&text, None).iter().map(|event| event[..8].to_owned()).collect();
        assert_eq!(processes[..3], ["3 invoke", "4 invoke", "5 invoke"]);
        assert_eq!(processes[5], "4 invoke");
        assert_eq!(processes.len(), 7);
    }

    #[test]
    fn incomplete_record_error_suggests_a_mapping() {
        let error =
            |text: &str| read_bytes(text.as_bytes(), "h.json", None).unwrap_err().to_string();
        let record = r#"{"ClientId":0,"Input":{"op":1},"Call":10,"Return":20}"#;
        assert!(error(record).contains("--map read=1"), "{}", error(record));
        let record = r#"{"ClientId":0,"Input":{"cmd":"get"},"Call":10,"Return":20}"#;
        assert!(error(record).contains("--map f=Input.cmd"), "{}", error(record));
    }
}
