//! Reads records with arbitrary field names through a [`Mapping`].
//!
//! A record is either an event, as in Rashomon's own format, or a whole operation with call and
//! return times, as in Porcupine. Operations are converted to events. A client with overlapping
//! operations, or one that continues after an operation that never returned, gets a new process
//! number, as in Jepsen. [`ProcessAllocator`] allocates the numbers.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::mapping::{Mapping, RecordField};
use super::unused_fields::UnusedFields;
use crate::history::error::Warning;
use crate::history::event::{Event, EventType, Process};
use crate::history::loading::batch::EventBatch;
use crate::history::loading::event_builder::{EventBuilder, is_transaction};
use crate::history::loading::process_allocator::ProcessAllocator;
use crate::history::parsing::records::{ParsedRecord, ParsedRecords};
use crate::history::parsing::syntax::ParseError;
use crate::history::parsing::time::{TimeUnit, has_fraction, to_nanoseconds};
use crate::history::value::Value;

/// Converts the records of a file to events. `is_user_mapping` is false for built-in field
/// mappings, whose field paths are guesses and need not exist.
pub(crate) fn convert_with_mapping(
    mut records: ParsedRecords,
    mapping: &Mapping,
    is_user_mapping: bool,
) -> Result<(EventBatch, Vec<Warning>), ParseError> {
    if records.is_probably_not_a_history(mapping)
        && let Some(other) = records.first_skipped_record
    {
        // No record is an event, so make the error refer to the first record.
        records.all.insert(records.all.partition_point(|it| it.at < other.at), other);
    }
    if let Some(first) = records.all.first().filter(|_| is_user_mapping) {
        let values = records.all.iter().map(|record| &record.value);
        mapping
            .check_paths(&values)
            .map_err(|message| ParseError::invalid_event(first.at, message))?;
    }
    let (mut batch, warnings) = read_records(&records.all, mapping)?;
    (batch.skipped, batch.cut_off) = (records.skipped, records.cut_off);
    Ok((batch, warnings))
}

/// Converts parsed records to events, without checking that the field paths in `mapping` exist.
pub(crate) fn read_records(
    records: &[ParsedRecord],
    mapping: &Mapping,
) -> Result<(EventBatch, Vec<Warning>), ParseError> {
    let processes = || records.iter().filter_map(|it| mapping.get(&it.value, RecordField::Process));
    let is_anonymous = processes().next().is_none();
    let has_outputs =
        records.iter().any(|it| mapping.get(&it.value, RecordField::Output).is_some());
    let mut reader = RecordReader {
        mapping,
        clients: ProcessAllocator::starting_after(processes()),
        is_anonymous,
        has_only_completions: records
            .iter()
            .all(|it| is_transaction_completion(&it.value, mapping)),
        result_field: if has_outputs { RecordField::Output } else { RecordField::Value },
        unit: mapping.unit.unwrap_or_else(|| guess_time_unit(records.iter(), mapping)),
        operations: Vec::new(),
    };
    let mut batch = EventBatch::with_capacity(records.len());
    batch.unused.present = UnusedFields::TRACKED_FIELDS.map(|field| mapping.has_entry_for(field));
    for record in records {
        let client = mapping.get(&record.value, RecordField::Process);
        if !client.is_some_and(|client| reader.is_non_client(&client)) {
            mapping.visit_unused_fields(&record.value, &[], &mut |name| {
                batch.unused.record_unused_field(name, record.line);
            });
        }
        if let Some(event) = reader
            .read_record(record)
            .map_err(|message| ParseError::invalid_event(record.at, message))?
        {
            batch.push(event);
        }
    }
    let RecordReader { operations, mut clients, .. } = reader;
    batch.origin = operations.iter().map(|operation| operation.call).min().unwrap_or(0);
    operations_to_events(operations, &mut clients)
        .into_iter()
        .for_each(|event| batch.push((event, false)));
    batch.clients = clients.names.into_iter().collect();
    Ok((batch, if is_anonymous { vec![Warning::Anonymous] } else { Vec::new() }))
}

/// An operation read from a single record, with its call and return times.
#[derive(Clone, Debug)]
struct RecordedOperation {
    client: Process,
    call: i128,
    /// Return time, or `None` if no return was observed.
    ret: Option<i128>,
    kind: EventType,
    /// The invocation event. Its time and process are filled in later.
    invocation: Event,
    result: Value,
}

struct RecordReader<'m> {
    mapping: &'m Mapping,
    clients: ProcessAllocator,
    /// Whether no record has a process.
    is_anonymous: bool,
    /// Whether all records are completions of transactions.
    has_only_completions: bool,
    /// The field that holds an operation's result: `output`, or `value` if no record has an
    /// `output` field.
    result_field: RecordField,
    unit: TimeUnit,
    operations: Vec<RecordedOperation>,
}

impl RecordReader<'_> {
    /// Reads one record and returns its event. If the record holds both the call and the return of
    /// an operation, stores the operation and returns `None`.
    fn read_record(&mut self, record: &ParsedRecord) -> Result<Option<(Event, bool)>, String> {
        let get = |field| self.mapping.get(&record.value, field);
        if !matches!(record.value, Value::Map(_)) {
            return Err(format!("a record must be a map, but this one is {}", record.value));
        }
        let call = get(RecordField::Call);
        if self.mapping.is_empty()
            && [RecordField::Process, RecordField::Type, RecordField::Call].map(get)
                == [None, None, None]
        {
            return Err("the record has no `process` field".to_owned());
        }
        // Validate `type` first. Some recorders put the operation name there, which would otherwise
        // be reported as a missing `f`.
        if let (Some(_), Some(kind)) = (&call, get(RecordField::Type)) {
            self.parse_outcome(&kind)?;
        }
        let mut draft = EventBuilder::default();
        for field in [RecordField::F, RecordField::Key, RecordField::Value, RecordField::Node] {
            let value = get(field).unwrap_or_default();
            // Elle omits `f` for transactions.
            let is_implied = field == RecordField::F
                && value.is_nil()
                && get(RecordField::Value).is_some_and(|value| is_transaction(&value));
            if !is_implied {
                draft.set_field(field.name(), self.resolve_alias(field, value)?)?;
            }
        }
        let client = get(RecordField::Process);
        draft.set_field("process", self.process_of_record(client.as_ref(), call.is_some())?)?;
        let Some(call) = call else {
            for field in [RecordField::Index, RecordField::Error] {
                draft.set_field(field.name(), get(field).unwrap_or_default())?;
            }
            let time =
                get(RecordField::Time).map(|time| to_nanoseconds(&time, self.unit)).transpose()?;
            if let Some(time) = get(RecordField::Time).filter(|_| time > Some(u64::MAX.into())) {
                return Err(format!(
                    "the time {time} is too large (more than 584 years); times with a fraction \
                     count as seconds unless you name the unit, as in --map time-unit=ms"
                ));
            }
            draft.set_field("time", time.map_or(Value::Nil, integer_value))?;
            let kind = get(RecordField::Type)
                .ok_or("the record has neither a `type` field nor a `call` field")?;
            draft.set_field("type", self.resolve_alias(RecordField::Type, kind)?)?;
            let (mut event, has_index) = draft.finish(record.line)?;
            match client {
                None if self.has_only_completions => {}
                None => event.process = self.clients.infer_process(&event)?,
                Some(client) if event.kind == EventType::Info => {
                    self.clients.retire_process(&client);
                }
                Some(_) => {}
            }
            return Ok(Some((event, has_index)));
        };
        let ret =
            get(RecordField::Return).map(|time| to_nanoseconds(&time, self.unit)).transpose()?;
        let f = self.mapping.resolve_alias(get(RecordField::F).unwrap_or_default()).name();
        let is_read = ["get", "read", "r"].iter().any(|it| f.eq_ignore_ascii_case(it));
        let error = get(RecordField::Error).filter(|error| match error.as_text() {
            // In MIT 6.5840's labs, this is the definite answer that a key is absent.
            Some("ErrNoKey") => !is_read,
            Some(text) => !text.is_empty() && !text.eq_ignore_ascii_case("ok"),
            None => *error != Value::Bool(false),
        });
        let kind = match get(RecordField::Type) {
            Some(kind) => self.parse_outcome(&kind)?,
            None if error.is_some() => EventType::Info,
            None => EventType::Ok,
        };
        draft.set_field("type", "invoke".into())?;
        draft.set_field("error", error.unwrap_or_default())?;
        let (invocation, _) = draft.finish(record.line)?;
        self.operations.push(RecordedOperation {
            client: invocation.process.clone(),
            call: to_nanoseconds(&call, self.unit)?,
            // Go's `math.MaxInt64` marks an operation that never returned.
            ret: ret.filter(|ret| *ret < i128::from(i64::MAX)),
            kind,
            invocation,
            result: get(self.result_field).unwrap_or_default(),
        });
        Ok(None)
    }

    /// Parses the `type` field of a record that holds a whole operation, where it gives the
    /// outcome.
    fn parse_outcome(&self, kind: &Value) -> Result<EventType, String> {
        let remedy = match self.mapping.event_type(kind.clone()) {
            Some(EventType::Invoke) => {
                "if each record is a single event, add --map call=none".to_owned()
            }
            Some(outcome) => return Ok(outcome),
            None => format!(
                "if this field holds the operation name, add --map f={}; if it holds the outcome, \
                 translate the value, as in --map ok={}; to ignore the field, add --map type=none",
                self.mapping.field_name(RecordField::Type),
                kind.name().escape_debug()
            ),
        };
        Err(format!(
            "a record with a call time describes a whole operation, so its type must be ok, fail \
             or info, not {kind}; {remedy}"
        ))
    }

    /// Replaces a user-defined alias in a `type` or `f` field by the standard name. Other fields
    /// are unchanged.
    fn resolve_alias(&self, field: RecordField, value: Value) -> Result<Value, String> {
        match field {
            RecordField::Type => {
                let word = self.mapping.resolve_alias(value);
                Ok(word.as_text().map_or(word.clone(), |word| Value::text(word.to_lowercase())))
            }
            RecordField::F => match self.mapping.resolve_alias(value) {
                name @ Value::Text(_) if self.mapping.is_empty() => Ok(name),
                Value::Text(name) => Ok(Value::text(name.to_lowercase())),
                Value::Nil => {
                    Err("the record has no `f` field; specify which field holds the operation \
                         name, as in --map f=Input.op"
                        .to_owned())
                }
                other => Err(format!(
                    "the `f` field is {other}, which is not an operation name; specify which \
                     operation it stands for, as in --map read={other}"
                )),
            },
            _ => Ok(value),
        }
    }

    /// Returns whether `client` denotes a non-client process. `nemesis` always does; any other text
    /// name does unless the user gave a field mapping.
    fn is_non_client(&self, client: &Value) -> bool {
        client.as_text().is_some_and(|name| name == "nemesis" || self.mapping.is_empty())
    }

    /// Returns the process number for a record. If no record has a `process` field, a record that
    /// holds a whole operation gets a new number. A record that holds a single event then gets a
    /// placeholder, which is resolved later.
    fn process_of_record(
        &mut self,
        client: Option<&Value>,
        is_whole_operation: bool,
    ) -> Result<Value, String> {
        match client {
            Some(client) if !is_whole_operation && self.is_non_client(client) => Ok(client.clone()),
            Some(client) => Ok(self.clients.process_for_client(client)),
            None if self.is_anonymous && !is_whole_operation => Ok(integer_value(0)),
            None if self.is_anonymous => Ok(integer_value(self.clients.allocate_process().into())),
            None => Err("the record has no `process` field; specify which field identifies the \
                     client, as in --map process=client"
                .to_owned()),
        }
    }
}

pub(crate) fn integer_value(number: i128) -> Value {
    i64::try_from(number).map_or_else(|_| Value::Number(number.to_string().into()), Value::Int)
}

/// Returns whether `record` is the completion of a transaction.
fn is_transaction_completion(record: &Value, mapping: &Mapping) -> bool {
    let kind = mapping.get(record, RecordField::Type).and_then(|kind| mapping.event_type(kind));
    kind.is_some_and(|kind| kind != EventType::Invoke)
        && mapping.get(record, RecordField::Value).is_some_and(|value| is_transaction(&value))
}

/// Guesses the time unit: seconds if any time has a fraction, and otherwise nanoseconds.
fn guess_time_unit<'r>(
    records: impl Iterator<Item = &'r ParsedRecord>,
    mapping: &Mapping,
) -> TimeUnit {
    let mut times = records.flat_map(|record| {
        [RecordField::Time, RecordField::Call, RecordField::Return]
            .map(|field| mapping.get(&record.value, field))
    });
    let in_seconds = times.any(|time| time.as_ref().is_some_and(has_fraction));
    if in_seconds { TimeUnit::SECONDS } else { TimeUnit::NANOSECONDS }
}

/// Converts operations to events sorted by time. At equal times, invocations come before
/// completions.
fn operations_to_events(
    mut operations: Vec<RecordedOperation>,
    clients: &mut ProcessAllocator,
) -> Vec<Event> {
    operations.sort_by_key(|operation| operation.call);
    let start = operations.first().map_or(0, |operation| operation.call);
    let time = |at: i128| u64::try_from(at - start).ok();
    let mut processes = ProcessAssigner::of(&operations, clients);
    let mut events: Vec<(i128, bool, Event)> = Vec::with_capacity(2 * operations.len());
    for operation in operations {
        let process = processes.assign_process(&operation);
        let RecordedOperation { call, ret, kind, mut invocation, result, .. } = operation;
        invocation.process = process;
        let error = invocation.error.take();
        let completion = ret.map(|ret| {
            let value = if kind == EventType::Ok { result } else { Value::Nil };
            let event = Event { kind, value, time: time(ret), error, ..invocation.clone() };
            (ret, true, event)
        });
        events.push((call, false, Event { time: time(call), ..invocation }));
        events.extend(completion);
    }
    // The sort is stable, so simultaneous events of the same kind keep their order.
    events.sort_by(|one, other| match one.0.cmp(&other.0) {
        Ordering::Equal => one.1.cmp(&other.1),
        order => order,
    });
    events.into_iter().map(|(_, _, event)| event).collect()
}

/// Assigns each client's operations to processes so that no process has overlapping operations.
struct ProcessAssigner<'c> {
    /// Idle processes of each client, with the time at which each became idle.
    free: FxHashMap<u64, Vec<(i128, u64)>>,
    taken: BTreeSet<u64>,
    clients: &'c mut ProcessAllocator,
}

impl<'c> ProcessAssigner<'c> {
    fn of(operations: &[RecordedOperation], clients: &'c mut ProcessAllocator) -> Self {
        let number = |operation: &RecordedOperation| match operation.client {
            Process::Client(number) => Some(number),
            Process::Named(_) => None,
        };
        let taken = operations.iter().filter_map(number).collect();
        ProcessAssigner { free: FxHashMap::default(), taken, clients }
    }

    fn assign_process(&mut self, operation: &RecordedOperation) -> Process {
        let Process::Client(client) = operation.client else { return operation.client.clone() };
        let free = self.free.entry(client).or_default();
        let idle = free.iter().position(|(since, _)| *since < operation.call);
        let process = match idle {
            Some(idle) => free.swap_remove(idle).1,
            None if self.taken.remove(&client) => client,
            None => self.clients.allocate_another_process(client),
        };
        if let (Some(ret), EventType::Ok | EventType::Fail) = (operation.ret, operation.kind) {
            free.push((ret, process));
        }
        Process::Client(process)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::parsing::records::{RecordSyntax, split_records};
    use crate::history::{History, read_bytes};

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
        let records = split_records(text, RecordSyntax::Json, Some(&map)).expect("JSON");
        let (batch, _) = convert_with_mapping(records, &map, false).expect("records");
        let events: Vec<Event> =
            batch.rows.iter().map(|row| batch.tables.resolve_event(row)).collect();
        History::from_events(&events).expect("a history");
        let event = |event: &Event| {
            let key = event
                .key
                .as_ref()
                .map_or(String::new(), |key| format!(" {}", crate::explain::key_name(key)));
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
            "0 ok put x {} at 10",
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
        let record = r#"{"ClientId":0,"Input":5,"Call":10,"Return":20}"#;
        assert!(error(record).contains("--map f=Input.op"), "{}", error(record));
    }
}
