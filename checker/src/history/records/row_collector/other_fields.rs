//! Reads a record's result and outcome fields, and notes the fields that remain unread.

use super::{Fields, RowCollector};
use crate::history::event::EventType;
use crate::history::fields::mapping::RecordField;
use crate::history::fields::outcome_words::Signal;
use crate::history::fields::vocabulary::FunctionKind;
use crate::history::records::flat_record::FlatRecord;
use crate::history::records::row_builder::RecordType;
use crate::history::records::signals::OutcomeFields;
use crate::history::value::intern::ValueId;

impl RowCollector<'_> {
    /// Returns the column of Porcupine's `Output`, if it is a map that has no member for the result.
    fn whole_output(&self, record: &FlatRecord<'_>) -> Option<usize> {
        let is_detected = self.mapping.is_detected(RecordField::Output);
        let column = record.column_of(RecordField::Output).filter(|_| is_detected)?;
        (record.is_map(column) && record.column(column).is_fallback()).then_some(column)
    }

    /// Returns the result. For a built-in model, that is nil if `Output` has a null value, or only
    /// outcome fields.
    pub(super) fn output(&mut self, fields: Fields<'_>) -> ValueId {
        let record = fields.record;
        if let Some(output) = self.whole_output(record).filter(|_| !self.mapping.is_for_own_model) {
            let present = record.filled().iter().filter(|column| record.has_value(**column));
            let members = present.map(|column| record.column(*column));
            let is_result = |id: &usize| {
                *id != output && record.column(*id).used_by & RecordField::Output.bit() != 0
            };
            if record.filled().iter().any(is_result)
                || members
                    .filter(|member| member.parent == output)
                    .all(|member| member.signal.is_some())
            {
                return ValueId::NIL;
            }
        }
        self.builder.value(fields.get(RecordField::Output))
    }

    /// Reads the outcome fields for the row at `position`, and records the fields that remain
    /// unread. `unread` has the bits of the standard fields that this kind of record does not use.
    #[inline]
    pub(super) fn read_other_fields(
        &mut self,
        fields: Fields<'_>,
        position: usize,
        record_type: RecordType,
        unread: u32,
    ) {
        let Fields { record, text, place } = fields;
        let mut outcome = OutcomeFields::new(record_type.is_stated);
        let is_ok_found = self.has_shared_flag
            && self.builder.function_kind(self.rows[position].f) == FunctionKind::Read;
        outcome.signals.ok = is_ok_found.then_some(true);
        for &id in record.filled() {
            let column = record.column(id);
            let is_read = column.is_accounted_for || column.used_by & !unread != 0;
            if is_read
                && (column.signal.is_none()
                    || matches!(column.signal, Some(Signal::Output | Signal::StatusOrValue))
                        && record.is_map(id))
            {
                continue;
            }
            let Some(datum) = record.datum(id, text) else { continue };
            let row = self.rows[position];
            let function = self.builder.function_kind(row.f);
            let is_in_result = self.whole_output(record) == Some(column.parent);
            let is_for_model = is_in_result && self.mapping.is_for_own_model;
            let is_signal = match column.signal {
                None => false,
                Some(Signal::Error | Signal::Unknown) => true,
                // An update may echo its argument, whatever that is.
                Some(Signal::Output) => {
                    function == FunctionKind::Update
                        && self.builder.value(fields.get(RecordField::Value)) != row.value
                }
                Some(_) => !is_for_model,
            };
            let is_understood = is_signal
                && (record_type.kind == EventType::Invoke
                    || column.signal.is_some_and(|signal| {
                        let signal = if is_ok_found && signal == Signal::Ok {
                            Signal::Found
                        } else {
                            signal
                        };
                        outcome.add((id, signal, &datum), function, &mut self.builder)
                    }));
            let is_checked = is_for_model
                || is_in_result && function != FunctionKind::Update && row.value != ValueId::NIL;
            if !is_understood && !is_read && !is_checked {
                self.unused.record_unused_field(&column.name, &datum.name(), place.line);
            }
        }
        self.outcomes[position] = (record_type.kind != EventType::Invoke).then_some(outcome);
    }
}
