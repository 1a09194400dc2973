//! Decides whatever depends on the whole file: outcomes, processes and the order of events.

use super::RowCollector;
use crate::history::event::EventType;
use crate::history::fields::datum::Datum;
use crate::history::fields::mapping::RecordField;
use crate::history::fields::recorded_outcome::OutcomeCounts;
use crate::history::fields::vocabulary::{FunctionKind, has_optional_argument};
use crate::history::operation::FINAL_READS;
use crate::history::parsing::syntax::ParseError;
use crate::history::records::flat_record::FlatRecord;
use crate::history::records::outcomes::is_zero_value;
use crate::history::records::timeline;
use crate::history::rows::batch::{EventBatch, EventRow, InternTables};
use crate::history::rows::reading::{INDETERMINATE, Rule};
use crate::history::rows::unused_fields::UnusedFields;
use crate::history::value::Value;
use crate::history::value::intern::{NameId, ValueId};

impl RowCollector<'_> {
    /// Returns whether no record has a process.
    pub(crate) fn is_anonymous(&self) -> bool {
        !self.has_process
    }

    /// Returns the error for records without a process, which only the whole file can show.
    pub(crate) fn error_about_processes(&mut self) -> Option<ParseError> {
        match self.first_anonymous {
            Some(at) if self.has_process => {
                let message = "the record has no `process` field, although other records have one";
                Some(ParseError::invalid_event(at, message.to_owned()))
            }
            _ => self.uninvoked.take().filter(|_| self.needs_invocations),
        }
    }

    /// Decides the outcomes and processes, and returns the events. `merged` has the outcomes of all
    /// files, if this is one of several.
    pub(crate) fn into_batch(
        mut self,
        record: &FlatRecord<'_>,
        merged: Option<&OutcomeCounts>,
    ) -> EventBatch {
        self.complete_operations(record);
        let names = &self.builder.tables.names;
        if self.mapping.is_empty() {
            for operation in &self.operations {
                self.processes.number_client(&mut self.rows[operation.row], names);
            }
        } else {
            self.rows.iter_mut().for_each(|row| self.processes.number_client(row, names));
        }
        self.reading.is_foreign |= !self.operations.is_empty() || !self.mapping.is_empty();
        self.reading.null_fields = Some(self.null_fields(record));
        self.apply_outcomes(record.columns(), merged);
        let unmatched = self
            .builder
            .unmatched
            .iter()
            .map(|(standard, word)| format!("{standard}={}", word.replace(',', "\\,")));
        self.reading.unmatched = Some(unmatched.collect());
        let (mut rows, mut tables) = (self.rows, self.builder.tables);
        let mut origin = 0;
        if self.operations.is_empty() {
            self.processes.split_after_info_events(&mut rows);
        } else {
            let mut is_event = vec![true; rows.len()];
            for operation in &self.operations {
                is_event[operation.row] = false;
                drop_placeholder(&mut rows[operation.row], &mut tables);
            }
            let mut events = timeline::to_events(
                &mut self.operations,
                &mut rows,
                &mut self.processes,
                &mut self.reading,
            );
            // The records may be in any order, so only its index places the marker.
            let markers =
                events.iter_mut().filter(|event| &**tables.names.get(event.f) == FINAL_READS);
            markers.for_each(|marker| marker.line = 0);
            if self.lacks_times {
                events.iter_mut().for_each(|event| event.time = None);
            }
            origin = self.operations.first().map_or(0, |operation| operation.call);
            let last_call = self.operations.last().map_or(0, |operation| operation.call);
            let single = rows.iter().zip(is_event).filter(|(_, is_event)| *is_event);
            let mut others = Vec::new();
            for (row, _) in single {
                let is_marker = &**tables.names.get(row.f) == FINAL_READS && !self.lacks_times;
                // A time outside the range of call times is unset, or comes from another clock.
                let time =
                    row.time.map(i128::from).filter(|time| origin < *time && *time <= last_call);
                let time = time.and_then(|time| u64::try_from(time - origin).ok());
                if is_marker && time.is_some() {
                    let position = events.partition_point(|event| event.time < time);
                    events.insert(position, EventRow { time, line: 0, ..*row });
                } else {
                    let rule =
                        Rule::new(FINAL_READS, "no time among the calls", "placed by its line");
                    self.reading.add(rule, usize::from(is_marker));
                    others.push(*row);
                }
            }
            events.splice(..0, others);
            rows = events;
        }
        let notes = Vec::from_iter(self.processes.split_warning());
        self.unused.present =
            UnusedFields::TRACKED_FIELDS.map(|field| self.mapping.has_entry_for(field));
        self.unused.has_whole_operations = !self.operations.is_empty();
        EventBatch {
            rows,
            tables,
            lacks_index: self.lacks_index || !self.operations.is_empty(),
            clients: self.processes.names.into_iter().collect(),
            unused: self.unused,
            origin,
            notes,
            reading: self.reading,
            ..EventBatch::with_capacity(0)
        }
    }

    /// Returns the names of the fields that whole operations need, and have only as null.
    fn null_fields(&self, record: &FlatRecord<'_>) -> Vec<String> {
        let is_read = |row: &EventRow| self.builder.function_kind(row.f) == FunctionKind::Read;
        let is_null = |field: &&RecordField| {
            !self.operations.is_empty()
                && !self.mapping.has_entry_for(**field)
                && record.has_column(field.name())
                && (**field != RecordField::Output || self.rows.iter().any(is_read))
        };
        self.valueless.iter().filter(is_null).map(|field| field.name().to_owned()).collect()
    }

    /// Settles which operations returned, and their results.
    fn complete_operations(&mut self, record: &FlatRecord<'_>) {
        #[derive(Clone, Default)]
        struct Function {
            has_argument: bool,
            has_output: bool,
            unreturned: usize,
        }
        let tables = &self.builder.tables;
        let mut functions = vec![Function::default(); tables.names.len()];
        for operation in &mut self.operations {
            let row = &mut self.rows[operation.row];
            let function = &mut functions[row.f.0 as usize];
            function.has_argument =
                function.has_argument || !is_zero_value(operation.argument, tables);
            function.has_output |= row.value != ValueId::NIL;
            // Go's `math.MaxInt64` marks an operation that never returned, and so may its zero.
            let is_never = |ret: i128| {
                ret >= i64::MAX.into() && ret - operation.call > (i64::MAX / 2).into()
                    || ret == 0 && self.has_unset_returns
            };
            operation.ret = operation.ret.filter(|ret| !is_never(*ret));
            if operation.ret.is_none() {
                (row.kind, function.unreturned) = (EventType::Info, function.unreturned + 1);
                row.error =
                    self.outcomes[operation.row].take().map_or(ValueId::NIL, |fields| fields.error);
            }
        }
        let mut results_in_value = 0;
        for operation in &mut self.operations {
            let row = &mut self.rows[operation.row];
            let Function { has_argument, has_output, .. } = functions[row.f.0 as usize];
            let is_in_value = has_argument
                && !has_output
                && !self.mapping.is_detected(RecordField::Output)
                && self.builder.function_kind(row.f) == FunctionKind::Read;
            if !self.has_outputs || is_in_value {
                row.value = operation.argument;
            }
            if is_in_value {
                operation.argument = ValueId::NIL;
                results_in_value += usize::from(self.has_outputs);
            }
        }
        self.reading
            .add(Rule::new("reads", "no output", "the value is the result"), results_in_value);
        for (f, function) in tables.names.iter().zip(functions).filter(|(_, it)| it.unreturned > 0)
        {
            let mut rule = Rule::new(f, "no return time", INDETERMINATE);
            match record.suggest_mapping(&[RecordField::Return]) {
                _ if self.operations.iter().any(|operation| operation.ret.is_some()) => {}
                Some(advice) => rule.advice = format!("; {advice}"),
                None => rule.advise("another field has it", "return=FIELD"),
            }
            self.reading.add(rule, function.unreturned);
        }
        if self.mapping.is_detected(RecordField::Output) && !self.mapping.is_for_own_model {
            self.drop_zero_values();
        }
    }

    /// Drops what Go writes for a field that was never set: an empty key, the 0 as the argument of a
    /// read, and an optional argument or the result of an update that is always 0.
    fn drop_zero_values(&mut self) {
        let is_zero = |value| value == ValueId::NIL || Some(value) == ValueId::from_inline_int(0);
        let empty_key = self.builder.value(Some(Datum::Text("")));
        let names = &self.builder.tables.names;
        let kinds = Vec::from_iter(names.iter().map(|name| FunctionKind::of(name)));
        let mut has_argument =
            Vec::from_iter(names.iter().map(|name| !has_optional_argument(name)));
        let mut has_result = vec![false; kinds.len()];
        for operation in &self.operations {
            let row = &self.rows[operation.row];
            has_argument[row.f.0 as usize] |= !is_zero(operation.argument);
            has_result[row.f.0 as usize] |= !is_zero(row.value);
        }
        // If one of a counter's functions returns the sum, so does the other, and a sum may be 0.
        let is_counting = |function: &usize| {
            matches!(&**names.get(NameId(*function as u32)), "increment" | "decrement")
        };
        let counting = || (0..kinds.len()).filter(is_counting);
        let returns_sums = counting().any(|function| has_result[function]);
        counting().for_each(|function| has_result[function] = returns_sums);
        // Likewise, if one of them has amounts, an amount of 0 is meant.
        let has_amounts = counting().any(|function| has_argument[function]);
        counting().for_each(|function| has_argument[function] = has_amounts);
        let mut unused_sums = 0;
        for operation in &mut self.operations {
            let row = &mut self.rows[operation.row];
            let function = row.f.0 as usize;
            let is_read = kinds[function] == FunctionKind::Read;
            if is_read && is_zero(operation.argument) || !has_argument[function] {
                operation.argument = ValueId::NIL;
            }
            let is_update = matches!(
                kinds[function],
                FunctionKind::Update | FunctionKind::Lock | FunctionKind::CompareAndSet
            );
            if is_update && !has_result[function] {
                unused_sums += usize::from(row.value != ValueId::NIL && is_counting(&function));
                row.value = ValueId::NIL;
            }
            if row.key == empty_key {
                row.key = ValueId::NIL;
            }
        }
        let mut rule = Rule::new("increment or decrement", "result 0", "no result");
        rule.advise("that is the sum", "output=Output.Value|Output.Val|Output");
        self.reading.add(rule, unused_sums);
    }
}

/// Removes the result in `row` if its operation did not succeed. That result is a placeholder, unless
/// it lists the steps that were made before the operation ended.
fn drop_placeholder(row: &mut EventRow, tables: &mut InternTables) {
    if !matches!(row.kind, EventType::Fail | EventType::Info) {
        return;
    }
    let steps = match &**tables.names.get(row.f) {
        "txn" | "poll" => recorded_steps(&tables.values.get(row.value)),
        _ => None,
    };
    row.value = steps.map_or(ValueId::NIL, |steps| tables.values.intern(&steps));
}

/// Returns the steps that `result` lists, if any. A `send` at offset 0 may consist of unset fields. All
/// sends are then omitted, so that the checker takes them from the invocation.
fn recorded_steps(result: &Value) -> Option<Value> {
    let steps = result.as_list()?.iter().map(Value::as_list);
    let mut steps: Vec<&[Value]> = steps.collect::<Option<_>>()?;
    let is_send = |step: &[Value]| step.first().and_then(Value::as_text) == Some("send");
    let is_at_zero = |step: &[Value]| matches!(step, [_, _, Value::List(sent)] if sent.first() == Some(&Value::Int(0)));
    if steps.iter().any(|step| is_send(step) && is_at_zero(step)) {
        steps.retain(|step| !is_send(step));
    }
    let steps = Vec::from_iter(steps.into_iter().map(|step| Value::list(step.iter().cloned())));
    (!steps.is_empty()).then(|| Value::list(steps))
}
