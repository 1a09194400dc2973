//! Reads records with arbitrary field names through a [`Mapping`].
//!
//! A record is either an event, as in Rashomon's own format, or a whole operation with call and
//! return times, as in Porcupine. Operations are converted to events. A client with overlapping
//! operations, or one that continues after an operation that never returned, gets a new process
//! number, as in Jepsen. [`Clients`] allocates the numbers.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::batch::Batch;
use super::clients::Clients;
use super::draft::{Draft, is_transaction};
use super::error::Warning;
use super::event::{Event, EventType, Process};
use super::mapping::{Field, Mapping};
use super::records::{Record, Records};
use super::syntax::ParseError;
use super::time::{Unit, has_fraction, nanoseconds};
use super::unused::Unused;
use super::value::Value;

/// Converts the records of a file to a batch. `is_user_mapping` is false for built-in mappings,
/// whose paths are guesses and are not validated.
pub(super) fn read(
    mut records: Records,
    mapping: &Mapping,
    is_user_mapping: bool,
) -> Result<(Batch, Vec<Warning>), ParseError> {
    if records.lack_events(mapping)
        && let Some(other) = records.first_skipped_record
    {
        // No record is an event, so make the error refer to the first record.
        records.all.insert(records.all.partition_point(|it| it.at < other.at), other);
    }
    if let Some(first) = records.all.first().filter(|_| is_user_mapping) {
        let values = records.all.iter().map(|record| &record.value);
        mapping.check_paths(&values).map_err(|message| ParseError::event(first.at, message))?;
    }
    let (mut batch, warnings) = read_records(&records.all, mapping)?;
    (batch.skipped, batch.cut_off) = (records.skipped, records.cut_off);
    Ok((batch, warnings))
}

/// Converts parsed records to a batch, without validating the mapping's paths.
pub(super) fn read_records(
    records: &[Record],
    mapping: &Mapping,
) -> Result<(Batch, Vec<Warning>), ParseError> {
    let processes = || records.iter().filter_map(|it| mapping.get(&it.value, Field::Process));
    let is_anonymous = processes().next().is_none();
    let has_outputs = records.iter().any(|it| mapping.get(&it.value, Field::Output).is_some());
    let mut reader = Reader {
        mapping,
        clients: Clients::of(processes()),
        is_anonymous,
        has_only_completions: records
            .iter()
            .all(|it| is_transaction_completion(&it.value, mapping)),
        result_field: if has_outputs { Field::Output } else { Field::Value },
        unit: mapping.unit.unwrap_or_else(|| guess_unit(records.iter(), mapping)),
        operations: Vec::new(),
    };
    let mut batch = Batch::with_capacity(records.len());
    batch.unused.present = Unused::FIELDS.map(|field| mapping.maps(field));
    for record in records {
        let client = mapping.get(&record.value, Field::Process);
        if !client.is_some_and(|client| reader.is_named(&client)) {
            mapping.unused(&record.value, &[], &mut |name| batch.unused.add(name, record.line));
        }
        if let Some(event) =
            reader.take(record).map_err(|message| ParseError::event(record.at, message))?
        {
            batch.push(event);
        }
    }
    let Reader { operations, mut clients, .. } = reader;
    batch.origin = operations.iter().map(|operation| operation.call).min().unwrap_or(0);
    events(operations, &mut clients).into_iter().for_each(|event| batch.push((event, false)));
    batch.clients = clients.names.into_iter().collect();
    Ok((batch, if is_anonymous { vec![Warning::Anonymous] } else { Vec::new() }))
}

/// An operation read from a single record, with its call and return times.
#[derive(Clone, Debug)]
struct Operation {
    client: Process,
    call: i128,
    /// Return time, or `None` if no return was observed.
    ret: Option<i128>,
    kind: EventType,
    /// The invocation event. Its time and process are filled in later.
    invocation: Event,
    result: Value,
}

struct Reader<'m> {
    mapping: &'m Mapping,
    clients: Clients,
    /// Whether no record has a process.
    is_anonymous: bool,
    /// Whether all records are completions of transactions.
    has_only_completions: bool,
    /// The field with the result of a whole operation: `output`, or `value` if no record has that.
    result_field: Field,
    unit: Unit,
    operations: Vec<Operation>,
}

impl Reader<'_> {
    /// Reads one record. Returns its event, or `None` if it is a whole operation, which is stored
    /// instead.
    fn take(&mut self, record: &Record) -> Result<Option<(Event, bool)>, String> {
        let get = |field| self.mapping.get(&record.value, field);
        if !matches!(record.value, Value::Map(_)) {
            return Err(format!("a record must be a map, and this is {}", record.value));
        }
        let call = get(Field::Call);
        if self.mapping.is_empty()
            && [Field::Process, Field::Type, Field::Call].map(get) == [None, None, None]
        {
            return Err("it has no field process".to_owned());
        }
        // Validate `type` first: if it holds the function, that explains why `f` is missing.
        if let (Some(_), Some(kind)) = (&call, get(Field::Type)) {
            self.outcome(&kind)?;
        }
        let mut draft = Draft::default();
        for field in [Field::F, Field::Key, Field::Value, Field::Node] {
            let value = get(field).unwrap_or_default();
            // Elle omits `f` for transactions.
            let is_implied = field == Field::F
                && value.is_nil()
                && get(Field::Value).is_some_and(|value| is_transaction(&value));
            if !is_implied {
                draft.set(field.name(), self.translate(field, value)?)?;
            }
        }
        let client = get(Field::Process);
        draft.set("process", self.process(client.as_ref(), call.is_some())?)?;
        let Some(call) = call else {
            for field in [Field::Index, Field::Error] {
                draft.set(field.name(), get(field).unwrap_or_default())?;
            }
            let time = get(Field::Time).map(|time| nanoseconds(&time, self.unit)).transpose()?;
            if let Some(time) = get(Field::Time).filter(|_| time > Some(u64::MAX.into())) {
                return Err(format!(
                    "its time is {time}, which is more than 584 years; times with a fraction count \
                     as seconds unless you name the unit, as in --map time-unit=ms"
                ));
            }
            draft.set("time", time.map_or(Value::Nil, integer))?;
            let kind = get(Field::Type).ok_or("it has neither a field type nor a field call")?;
            draft.set("type", self.translate(Field::Type, kind)?)?;
            let (mut event, has_index) = draft.finish(record.line)?;
            match client {
                None if self.has_only_completions => {}
                None => event.process = self.clients.claim(&event)?,
                Some(client) if event.kind == EventType::Info => self.clients.retire(&client),
                Some(_) => {}
            }
            return Ok(Some((event, has_index)));
        };
        let ret = get(Field::Return).map(|time| nanoseconds(&time, self.unit)).transpose()?;
        let failed = !matches!(get(Field::Error), None | Some(Value::Bool(false)))
            && get(Field::Error).and_then(|error| error.as_text().map(str::is_empty)) != Some(true);
        let kind = match get(Field::Type) {
            Some(kind) => self.outcome(&kind)?,
            None if failed => EventType::Info,
            None => EventType::Ok,
        };
        draft.set("type", "invoke".into())?;
        draft.set("error", get(Field::Error).filter(|_| failed).unwrap_or_default())?;
        let (invocation, _) = draft.finish(record.line)?;
        self.operations.push(Operation {
            client: invocation.process.clone(),
            call: nanoseconds(&call, self.unit)?,
            // Go's `math.MaxInt64` marks an operation that never returned.
            ret: ret.filter(|ret| *ret < i128::from(i64::MAX)),
            kind,
            invocation,
            result: get(self.result_field).unwrap_or_default(),
        });
        Ok(None)
    }

    /// Parses the `type` field of a whole operation as its outcome.
    fn outcome(&self, kind: &Value) -> Result<EventType, String> {
        let remedy = match self.mapping.kind(kind.clone()) {
            Some(EventType::Invoke) => "if each record is one event: --map call=none".to_owned(),
            Some(outcome) => return Ok(outcome),
            None => format!(
                "if it is the function: --map f={}; if it is the outcome, map it, as in --map \
                 ok={}; to ignore it: --map type=none",
                self.mapping.field_name(Field::Type),
                kind.name().escape_debug()
            ),
        };
        Err(format!(
            "it has a call time, so it is a whole operation, whose type must be ok, fail or info, \
             not {kind}; {remedy}"
        ))
    }

    /// Translates the value of a `type` or `f` field through the mapping. Other fields are
    /// unchanged.
    fn translate(&self, field: Field, value: Value) -> Result<Value, String> {
        match field {
            Field::Type => {
                let word = self.mapping.translate(value);
                Ok(word.as_text().map_or(word.clone(), |word| Value::text(word.to_lowercase())))
            }
            Field::F => match self.mapping.translate(value) {
                name @ Value::Text(_) if self.mapping.is_empty() => Ok(name),
                Value::Text(name) => Ok(Value::text(name.to_lowercase())),
                Value::Nil => Err("it has no field f; name it, as in --map f=Input.op".to_owned()),
                other => Err(format!(
                    "its f is {other}, which is not a name; map it to a function, as in --map read={other}"
                )),
            },
            _ => Ok(value),
        }
    }

    /// Returns whether `client` is a named process rather than a client. Names denote clients only
    /// if a mapping is given.
    fn is_named(&self, client: &Value) -> bool {
        client.as_text().is_some_and(|name| name == "nemesis" || self.mapping.is_empty())
    }

    /// Returns the process of a record. If no record has one, each whole operation gets a new
    /// process, and an event gets a placeholder that is resolved later.
    fn process(
        &mut self,
        client: Option<&Value>,
        is_whole_operation: bool,
    ) -> Result<Value, String> {
        match client {
            Some(client) if !is_whole_operation && self.is_named(client) => Ok(client.clone()),
            Some(client) => Ok(self.clients.process(client)),
            None if self.is_anonymous && !is_whole_operation => Ok(integer(0)),
            None if self.is_anonymous => Ok(integer(self.clients.fresh().into())),
            None => Err("it has no field process; name it, as in --map process=client".to_owned()),
        }
    }
}

pub(super) fn integer(number: i128) -> Value {
    i64::try_from(number).map_or_else(|_| Value::Number(number.to_string().into()), Value::Int)
}

/// Returns whether `record` is the completion of a transaction.
fn is_transaction_completion(record: &Value, mapping: &Mapping) -> bool {
    let kind = mapping.get(record, Field::Type).and_then(|kind| mapping.kind(kind));
    kind.is_some_and(|kind| kind != EventType::Invoke)
        && mapping.get(record, Field::Value).is_some_and(|value| is_transaction(&value))
}

/// Returns seconds if any time has a fraction, and otherwise nanoseconds.
fn guess_unit<'r>(records: impl Iterator<Item = &'r Record>, mapping: &Mapping) -> Unit {
    let mut times = records.flat_map(|record| {
        [Field::Time, Field::Call, Field::Return].map(|field| mapping.get(&record.value, field))
    });
    let in_seconds = times.any(|time| time.as_ref().is_some_and(has_fraction));
    if in_seconds { Unit::SECONDS } else { Unit::NANOSECONDS }
}

/// Converts operations to events sorted by time. At equal times, invocations come before
/// completions.
fn events(mut operations: Vec<Operation>, clients: &mut Clients) -> Vec<Event> {
    operations.sort_by_key(|operation| operation.call);
    let start = operations.first().map_or(0, |operation| operation.call);
    let time = |at: i128| u64::try_from(at - start).ok();
    let mut processes = Processes::of(&operations, clients);
    let mut events: Vec<(i128, bool, Event)> = Vec::with_capacity(2 * operations.len());
    for operation in operations {
        let process = processes.next(&operation);
        let Operation { call, ret, kind, mut invocation, result, .. } = operation;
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
struct Processes<'c> {
    /// Idle processes of each client, with the time at which each became idle.
    free: FxHashMap<u64, Vec<(i128, u64)>>,
    taken: BTreeSet<u64>,
    clients: &'c mut Clients,
}

impl<'c> Processes<'c> {
    fn of(operations: &[Operation], clients: &'c mut Clients) -> Self {
        let number = |operation: &Operation| match operation.client {
            Process::Client(number) => Some(number),
            Process::Named(_) => None,
        };
        let taken = operations.iter().filter_map(number).collect();
        Processes { free: FxHashMap::default(), taken, clients }
    }

    fn next(&mut self, operation: &Operation) -> Process {
        let Process::Client(client) = operation.client else { return operation.client.clone() };
        let free = self.free.entry(client).or_default();
        let idle = free.iter().position(|(since, _)| *since < operation.call);
        let process = match idle {
            Some(idle) => free.swap_remove(idle).1,
            None if self.taken.remove(&client) => client,
            None => self.clients.another(client),
        };
        if let (Some(ret), EventType::Ok | EventType::Fail) = (operation.ret, operation.kind) {
            free.push((ret, process));
        }
        Process::Client(process)
    }
}

#[cfg(test)]
mod tests {
    use super::super::records::{Notation, split};
    use super::super::{History, read_bytes};
    use super::*;

    /// Many recorders write two seconds as `2` in the same file as `1.5`.
    #[test]
    fn one_fraction_makes_all_times_seconds() {
        let event = |at: &str, kind: &str| {
            format!("{{\"process\":0,\"time\":{at},\"type\":\"{kind}\",\"f\":\"read\"}}\n")
        };
        let text = event("\"1.5\"", "invoke") + &event("2", "ok");
        let expected = ["0 invoke read nil at 1500000000", "0 ok read nil at 2000000000"];
        assert_eq!(read_events(&text, Some("time=time")), expected);
    }

    fn read_events(text: &str, map: Option<&str>) -> Vec<String> {
        let map = map.map_or_else(Mapping::of_porcupine, |map| map.parse().expect("a mapping"));
        let records = split(text, Notation::Json, Some(&map)).expect("JSON");
        let (batch, _) = read(records, &map, false).expect("records");
        let events: Vec<Event> = batch.rows.iter().map(|row| batch.tables.event(row)).collect();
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
    fn events_with_other_names_are_read_by_a_mapping() {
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
    fn without_any_output_the_value_is_the_result() {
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
