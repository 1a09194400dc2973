//! Decides whatever depends on the whole file: outcomes, processes and the order of events.

use rustc_hash::FxHashSet;

use super::RowCollector;
use crate::history::event::EventType;
use crate::history::formats::mapping::RecordField;
use crate::history::formats::unused_fields::UnusedFields;
use crate::history::loading::batch::EventBatch;
use crate::history::parsing::syntax::ParseError;
use crate::history::records::flat_record::FlatRecord;
use crate::history::records::outcomes::apply_signals;
use crate::history::records::timeline;
use crate::history::records::vocabulary::FunctionKind;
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

    /// Decides the outcomes and processes, and returns the events.
    pub(crate) fn into_batch(mut self, record: &FlatRecord<'_>) -> EventBatch {
        let mut notes = Vec::from_iter(self.complete_operations());
        let names = &self.builder.tables.names;
        if self.mapping.is_empty() {
            for operation in &self.operations {
                self.processes.number_client(&mut self.rows[operation.row], names);
            }
        } else {
            self.rows.iter_mut().for_each(|row| self.processes.number_client(row, names));
        }
        let (mut rows, mut tables) = (self.rows, self.builder.tables);
        if record.has_signals {
            notes.extend(apply_signals(&mut rows, &self.signals, record.columns(), &mut tables));
        }
        let mut origin = 0;
        if self.operations.is_empty() {
            self.processes.split_after_info_events(&mut rows);
        } else {
            let mut is_event = vec![true; rows.len()];
            self.operations.iter().for_each(|operation| is_event[operation.row] = false);
            let mut events =
                timeline::to_events(&mut self.operations, &mut rows, &mut self.processes);
            if self.lacks_times {
                events.iter_mut().for_each(|event| event.time = None);
            }
            origin = self.operations.first().map_or(0, |operation| operation.call);
            let single = rows.iter().zip(is_event).filter(|(_, is_event)| *is_event);
            events.splice(..0, single.map(|(row, _)| *row));
            rows = events;
        }
        notes.extend(self.processes.split_warning());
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
            ..EventBatch::with_capacity(0)
        }
    }

    /// Settles which operations returned, and their results. Returns a warning if return times were
    /// never set.
    fn complete_operations(&mut self) -> Option<String> {
        for operation in &mut self.operations {
            let row = &mut self.rows[operation.row];
            // Go's `math.MaxInt64` marks an operation that never returned, and so may its zero.
            let is_zero_unset = !self.unset_returns.is_empty();
            operation.ret = operation
                .ret
                .filter(|ret| *ret < i128::from(i64::MAX) && (*ret != 0 || !is_zero_unset));
            if operation.ret.is_none() {
                row.kind = EventType::Info;
            }
            if !self.has_outputs {
                row.value = operation.argument;
            }
        }
        if self.mapping.is_detected(RecordField::Output) && !self.mapping.is_for_own_model {
            self.drop_zero_values();
        }
        let (first, count) = (self.unset_returns.first()?, self.unset_returns.len());
        let operations = match count {
            1 => format!("the operation on line {first} counts"),
            _ => format!("{count} operations, of which the first is on line {first}, count"),
        };
        Some(format!("{operations} as indeterminate, because the return time was never set"))
    }

    /// Drops the argument of a read and the result of an update if it is always 0, which Go writes
    /// for a field that was never set.
    fn drop_zero_values(&mut self) {
        let is_zero = |value| value == ValueId::NIL || Some(value) == ValueId::from_inline_int(0);
        let mut with_results: FxHashSet<NameId> = FxHashSet::default();
        with_results.extend(self.rows.iter().filter(|row| !is_zero(row.value)).map(|row| row.f));
        let names = &self.builder.tables.names;
        let kinds = Vec::from_iter(names.iter().map(|name| FunctionKind::of(name)));
        for operation in &mut self.operations {
            let row = &mut self.rows[operation.row];
            match kinds[row.f.0 as usize] {
                FunctionKind::Read if is_zero(operation.argument) => {
                    operation.argument = ValueId::NIL
                }
                FunctionKind::Update | FunctionKind::Lock | FunctionKind::CompareAndSet
                    if !with_results.contains(&row.f) =>
                {
                    row.value = ValueId::NIL;
                }
                _ => {}
            }
        }
    }
}
