//! Collects one row for each event or operation of a file, and turns the rows into a batch of events.

mod apply_outcomes;
mod combined_values;
mod describe_outcome;
mod finish;
mod other_fields;

use std::cell::OnceCell;

use rustc_hash::{FxHashMap, FxHashSet};

use self::combined_values::{CombinedValues, Slot};
use super::flat_record::FlatRecord;
use super::process_allocator::ProcessAllocator;
use super::row_builder::{RecordType, RowBuilder};
use super::signals::OutcomeFields;
use super::timeline::RecordedOperation;
use crate::common::text::{one_line, quote};
use crate::history::event::EventType;
use crate::history::fields::datum::Datum;
use crate::history::fields::mapping::{Mapping, RecordField};
use crate::history::fields::time::{DateZones, TimeUnit, has_fraction, is_unset, to_nanoseconds};
use crate::history::parsing::syntax::ParseError;
use crate::history::rows::batch::{EventRow, InternedProcess};
use crate::history::rows::event_builder::is_transaction;
use crate::history::rows::reading::Reading;
use crate::history::rows::unused_fields::UnusedFields;
use crate::history::value::intern::ValueId;
use crate::history::value::number::integer_value;

/// The fields that cause false violations if a converter has left them null by mistake.
const NEVER_ALWAYS_NULL: [RecordField; 3] =
    [RecordField::Key, RecordField::Output, RecordField::Type];

/// The place of a record in its file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordPlace {
    /// Byte offset.
    pub(crate) at: usize,
    pub(crate) line: u32,
}

/// A record, with the text that its cells refer to.
#[derive(Clone, Copy)]
struct Fields<'r> {
    record: &'r FlatRecord<'r>,
    text: &'r str,
    place: RecordPlace,
}

impl<'r> Fields<'r> {
    #[inline]
    fn get(self, field: RecordField) -> Option<Datum<'r>> {
        self.record.get(field, self.text)
    }
}

/// The rows of the records that have been read so far.
#[derive(Debug)]
pub(crate) struct RowCollector<'m> {
    mapping: &'m Mapping,
    pub(crate) builder: RowBuilder<'m>,
    /// The events, and the completions of `operations`.
    rows: Vec<EventRow>,
    /// The outcome fields of each row that is a client's completion.
    outcomes: Vec<Option<OutcomeFields>>,
    /// The values that updates wrote, once they are needed.
    written: OnceCell<FxHashSet<ValueId>>,
    pub(crate) reading: Reading,
    operations: Vec<RecordedOperation>,
    /// Position in `operations` of each call that awaits the return with its ID.
    pending_calls: FxHashMap<ValueId, usize>,
    /// The unit of numeric times. Unless it is given, it changes to seconds at the first fraction.
    unit: TimeUnit,
    /// Whether the calls and returns have no times, so that their lines stand in for those.
    lacks_times: bool,
    lacks_index: bool,
    /// Whether the mapping takes one flag as `Found` for reads, and as `Ok` for other functions.
    has_shared_flag: bool,
    /// Whether any operation has an `output` field. If not, `value` holds the results.
    has_outputs: bool,
    /// Whether some return time is 0 or negative, because it was never set.
    has_unset_returns: bool,
    processes: ProcessAllocator,
    has_process: bool,
    /// Byte offset of the first record without a process.
    first_anonymous: Option<usize>,
    /// Whether some event without a process is not the completion of a transaction.
    needs_invocations: bool,
    /// The error for the first such completion, which applies if `needs_invocations`.
    uninvoked: Option<ParseError>,
    /// Those of [`NEVER_ALWAYS_NULL`] that no record has had a value for.
    valueless: Vec<RecordField>,
    unused: UnusedFields,
    combined: CombinedValues,
}

impl<'m> RowCollector<'m> {
    pub(crate) fn new(mapping: &'m Mapping) -> Self {
        RowCollector {
            mapping,
            builder: RowBuilder::new(mapping),
            rows: Vec::new(),
            outcomes: Vec::new(),
            written: OnceCell::new(),
            reading: Reading::default(),
            operations: Vec::new(),
            pending_calls: FxHashMap::default(),
            unit: mapping.unit.unwrap_or(TimeUnit::NANOSECONDS),
            lacks_times: false,
            lacks_index: false,
            has_shared_flag: mapping.is_given(RecordField::IsOk)
                && !mapping.is_disabled(RecordField::IsOk)
                && mapping.paths(RecordField::IsOk) == mapping.paths(RecordField::IsFound),
            has_outputs: false,
            has_unset_returns: false,
            processes: ProcessAllocator::default(),
            has_process: false,
            first_anonymous: None,
            needs_invocations: false,
            uninvoked: None,
            valueless: NEVER_ALWAYS_NULL.to_vec(),
            unused: UnusedFields::default(),
            combined: CombinedValues::default(),
        }
    }

    /// Adds `record`, whose cells refer to `text`.
    pub(crate) fn add(
        &mut self,
        record: &FlatRecord<'_>,
        text: &str,
        place: RecordPlace,
    ) -> Result<(), String> {
        let fields = Fields { record, text, place };
        self.valueless.retain(|field| fields.get(*field).is_none());
        if let Some(call) = fields.get(RecordField::Call) {
            return self.add_operation(fields, &call);
        }
        let Some(word) = fields.get(RecordField::Type) else {
            let problem = match fields.get(RecordField::Process) {
                None if self.mapping.is_empty() => "the record has no `process` field",
                _ => "the record has neither a `type` field nor a `call` field",
            };
            self.builder.lacking = &[RecordField::Process, RecordField::Type, RecordField::Call];
            return Err(problem.to_owned());
        };
        let Some(record_type) = self.builder.record_type(&word) else {
            return Err(format!(
                "the event type is {}, which is not one of invoke, ok, fail, info; specify which of \
                 them it stands for, as in --map {}",
                word.to_value(),
                quote(format!("info={}", word.name()))
            ));
        };
        match fields.get(RecordField::CallId) {
            Some(id) => self.add_call_or_return(fields, record_type, &id),
            None => self.add_event(fields, record_type),
        }
    }

    fn add_event(&mut self, fields: Fields<'_>, record_type: RecordType) -> Result<(), String> {
        let mut row = self.builder.row(fields.record, fields.text, fields.place.line)?;
        row.kind = record_type.kind;
        self.note_combined_value(fields, &row, Slot::Event(self.rows.len()));
        row.error = self.builder.value(fields.get(RecordField::Error));
        self.lacks_index |= !matches!(fields.get(RecordField::Index), Some(Datum::Int(0..)));
        if let Some(time) = fields.get(RecordField::Time) {
            let nanoseconds = self.time(&time).map_err(|why| why + USE_LINE_ORDER)?;
            if nanoseconds > i128::from(u64::MAX) {
                return Err(time_too_large(&time.name()));
            }
            row.time = u64::try_from(nanoseconds).ok();
        }
        let are_names_clients = !self.mapping.is_empty();
        row.actor = match self.process(fields, are_names_clients)? {
            Some(process) => process,
            None => self.infer_process(fields, &row)?,
        };
        let mut unread = RecordField::Call.bit() | RecordField::Return.bit();
        if !self.mapping.has_entry_for(RecordField::Output) {
            unread |= RecordField::Output.bit();
        } else if row.kind == EventType::Ok
            && fields.record.column_of(RecordField::Output).is_some()
        {
            row.value = self.output(fields);
        }
        self.rows.push(row);
        self.outcomes.push(None);
        let is_client = match row.actor {
            InternedProcess::Client(_) => true,
            InternedProcess::Named(name) => {
                are_names_clients && &**self.builder.tables.names.get(name) != "nemesis"
            }
        };
        if is_client {
            self.read_other_fields(fields, self.rows.len() - 1, record_type, unread);
        }
        Ok(())
    }

    /// Adds a record that holds a whole operation.
    fn add_operation(&mut self, fields: Fields<'_>, call: &Datum<'_>) -> Result<(), String> {
        // Validate `type` first. Some recorders put the operation name there, which would otherwise
        // be reported as a missing `f`.
        let record_type = match fields.get(RecordField::Type) {
            Some(word) => self.operation_type(&word)?,
            None => RecordType { kind: EventType::Ok, is_stated: false },
        };
        let recorded_return = fields.get(RecordField::Return);
        let ret = match &recorded_return {
            Some(Datum::Text(text)) if is_unset(text) => None,
            Some(Datum::Int(JAVASCRIPT_MAX_INTEGER)) => None,
            ret => ret.as_ref(),
        };
        // Either time may change the unit of both.
        ret.map(|ret| self.detect_unit(ret)).transpose()?;
        let call_time = self.time(call).map_err(|why| format!("in `call`, {why}"))?;
        let unreadable = |why| format!("in `return`, {why}; leave it out if there was no response");
        let mut return_time = ret.map(|ret| self.time(ret)).transpose().map_err(unreadable)?;
        if let (Some(ret), Some(time)) = (ret, return_time.filter(|time| *time < call_time)) {
            if time > 0 {
                return Err(format!(
                    "the operation's return time, {}, is before its call time, {}; take both from \
                     one monotonic clock, and leave out the return time if there was no response",
                    ret.name(),
                    call.name()
                ));
            }
            self.has_unset_returns = true;
            return_time = None;
        }
        let operation = self.start_operation(fields, call_time)?;
        self.end_operation(fields, operation, record_type, return_time);
        Ok(())
    }

    /// Adds an event that is paired by its ID. A return needs no function, key or process.
    fn add_call_or_return(
        &mut self,
        fields: Fields<'_>,
        record_type: RecordType,
        recorded_id: &Datum<'_>,
    ) -> Result<(), String> {
        let time = match fields.get(RecordField::Time) {
            Some(time) => self.time(&time).map_err(|why| why + USE_LINE_ORDER)?,
            None => {
                self.lacks_times = true;
                i128::try_from(fields.place.at).unwrap_or_default()
            }
        };
        if self.lacks_times && fields.get(RecordField::Time).is_some() {
            return Err(MIXED_TIMES.to_owned());
        }
        let id = self.builder.value(Some(recorded_id.clone()));
        let name = || one_line(recorded_id.name());
        if record_type.kind == EventType::Invoke {
            let operation = self.start_operation(fields, time)?;
            self.read_other_fields(fields, self.rows.len() - 1, record_type, 0);
            return match self.pending_calls.insert(id, operation) {
                None => Ok(()),
                Some(earlier) => Err(format!(
                    "the call has the ID {}, like the call on line {}, which has not returned; \
                     give each operation its own ID",
                    name(),
                    self.operations[earlier].call_line
                )),
            };
        }
        let operation = self.pending_calls.remove(&id);
        let Some(operation) = operation.filter(|known| self.operations[*known].call <= time) else {
            return Err(format!("the return has the ID {}, but no earlier call has it", name()));
        };
        self.end_operation(fields, operation, record_type, Some(time));
        Ok(())
    }

    /// Adds an operation that has not returned, and returns its position in `operations`.
    fn start_operation(&mut self, fields: Fields<'_>, call: i128) -> Result<usize, String> {
        let line = fields.place.line;
        let mut row = self.builder.row(fields.record, fields.text, line)?;
        row.actor = match self.process(fields, true)? {
            Some(process) => process,
            None => InternedProcess::Client(self.processes.allocate_process()),
        };
        self.note_combined_value(fields, &row, Slot::Argument(self.operations.len()));
        self.operations.push(RecordedOperation {
            row: self.rows.len(),
            call,
            ret: None,
            argument: row.value,
            call_line: line,
        });
        self.rows.push(EventRow { value: ValueId::NIL, ..row });
        self.outcomes.push(None);
        Ok(self.operations.len() - 1)
    }

    fn end_operation(
        &mut self,
        fields: Fields<'_>,
        operation: usize,
        record_type: RecordType,
        ret: Option<i128>,
    ) {
        let row = self.operations[operation].row;
        self.operations[operation].ret = ret;
        self.has_outputs |= fields.record.column_of(RecordField::Output).is_some();
        let (mut value, mut unread) = (self.output(fields), RecordField::Time.bit());
        if fields.get(RecordField::Call).is_none() {
            // The return is a record of its own, in which `value` may hold the result.
            (self.has_outputs, unread) = (true, 0);
            if value == ValueId::NIL {
                value = self.builder.value(fields.get(RecordField::Value));
                let completion = EventRow { kind: record_type.kind, value, ..self.rows[row] };
                self.note_combined_value(fields, &completion, Slot::Event(row));
            }
        }
        self.has_outputs |= value != ValueId::NIL;
        let (kind, line) = (record_type.kind, fields.place.line);
        self.rows[row] = EventRow { kind, value, line, ..self.rows[row] };
        self.read_other_fields(fields, row, record_type, unread);
    }

    /// Parses the `type` field of a record that holds a whole operation, where it gives the outcome.
    fn operation_type(&mut self, word: &Datum<'_>) -> Result<RecordType, String> {
        let remedy = match self.builder.record_type(word) {
            Some(RecordType { kind: EventType::Invoke, .. }) => {
                "if each record is a single event, add --map call=none".to_owned()
            }
            Some(outcome) => return Ok(outcome),
            None => format!(
                "if this field holds the operation name, add --map f={}; if it holds the outcome, \
                 translate the value, as in --map {}; to ignore the field, add --map type=none",
                self.mapping.field_name(RecordField::Type),
                quote(format!("ok={}", word.name()))
            ),
        };
        Err(format!(
            "a record with a call time describes a whole operation, so its type must be ok, fail \
             or info, not {}; {remedy}",
            word.to_value()
        ))
    }

    #[inline]
    fn process(
        &mut self,
        fields: Fields<'_>,
        are_names_clients: bool,
    ) -> Result<Option<InternedProcess>, String> {
        let Some(process) = fields.get(RecordField::Process) else {
            self.first_anonymous.get_or_insert(fields.place.at);
            return Ok(None);
        };
        self.has_process = true;
        let process = self.builder.process(&process, are_names_clients)?;
        if let InternedProcess::Client(number) = process {
            self.processes.reserve(number);
        }
        Ok(Some(process))
    }

    fn infer_process(
        &mut self,
        fields: Fields<'_>,
        row: &EventRow,
    ) -> Result<InternedProcess, String> {
        let tables = &self.builder.tables;
        self.needs_invocations = self.needs_invocations
            || row.kind == EventType::Invoke
            || !is_transaction(&tables.values.get(row.value));
        let advice = || process_advice(fields.record);
        match self.processes.infer_process(row, &tables.names, &advice) {
            Err(_) if self.has_process => Ok(InternedProcess::Client(0)),
            Err(message) if !self.needs_invocations => {
                self.uninvoked.get_or_insert(ParseError::invalid_event(fields.place.at, message));
                Ok(InternedProcess::Client(0))
            }
            inferred => inferred,
        }
    }

    /// Converts a time to nanoseconds.
    #[inline]
    fn time(&mut self, time: &Datum<'_>) -> Result<i128, String> {
        if let Datum::Int(int) = time {
            return Ok(i128::from(*int) * self.unit.nanoseconds());
        }
        self.detect_unit(time)?;
        to_nanoseconds(&time.to_value(), self.unit, &mut self.reading.zones)
    }

    /// Changes the unit of all times to seconds, if none is given and `time` has a fraction.
    fn detect_unit(&mut self, time: &Datum<'_>) -> Result<(), String> {
        let is_settled = self.mapping.has_unit() || self.unit == TimeUnit::SECONDS;
        if is_settled || matches!(time, Datum::Int(_)) || !has_fraction(&time.to_value()) {
            return Ok(());
        }
        self.unit = TimeUnit::SECONDS;
        let in_seconds = |time: i128| {
            to_nanoseconds(&integer_value(time), TimeUnit::SECONDS, &mut DateZones::default())
        };
        for operation in &mut self.operations {
            operation.call = in_seconds(operation.call)?;
            operation.ret = operation.ret.map(in_seconds).transpose()?;
        }
        for time in self.rows.iter_mut().filter_map(|row| row.time.as_mut()) {
            let scaled = u64::try_from(in_seconds(i128::from(*time))?);
            *time = scaled.map_err(|_| time_too_large(&time.to_string()))?;
        }
        Ok(())
    }
}

/// `Number.MAX_SAFE_INTEGER`, which as a return time means never.
const JAVASCRIPT_MAX_INTEGER: i64 = (1 << 53) - 1;

/// The remedy for an event whose time cannot be read. Whole operations need their times.
const USE_LINE_ORDER: &str = "; to use the order of the lines instead: --map time=none";

const MIXED_TIMES: &str = "the record has a time, but an earlier one has none; to use the order of \
                           the records instead, add --map time=none";

fn time_too_large(time: &str) -> String {
    format!(
        "the time {time} is too large (more than 584 years); times with a fraction count as seconds \
         unless you name the unit, as in --map time-unit=ms"
    )
}

/// Says how to give records a process.
fn process_advice(record: &FlatRecord<'_>) -> String {
    record.suggest_mapping(&[RecordField::Process]).unwrap_or_else(|| {
        "record the client as `process`, or specify the field that identifies it, as in --map \
         process=client"
            .to_owned()
    })
}
