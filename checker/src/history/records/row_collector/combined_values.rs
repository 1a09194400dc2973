//! Restricts the pair in a mapping such as `value=old+new|value` to compare-and-set operations.
//!
//! Go writes all fields of a struct, so a write has the fields of a compare-and-set too. Whether the
//! pair is meant for writes as well, as in `value=key+value`, shows only in the whole file.

use super::{Fields, RowCollector};
use crate::history::event::EventType;
use crate::history::fields::mapping::RecordField;
use crate::history::fields::vocabulary::{FunctionKind, has_optional_argument};
use crate::history::parsing::syntax::ParseError;
use crate::history::records::flat_record::FlatRecord;
use crate::history::records::outcomes::is_zero_value;
use crate::history::rows::batch::EventRow;
use crate::history::value::intern::ValueId;

/// Where the value of a record is stored.
#[derive(Clone, Copy, Debug)]
pub(super) enum Slot {
    /// The value of the event at this position in the rows.
    Event(usize),
    /// The argument of the operation at this position.
    Argument(usize),
}

/// What the value of a record means to its operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    /// The argument that an update requires.
    Argument,
    /// The result of a read.
    Result,
    /// The operation needs no value here.
    Optional,
}

/// A read or update whose value combines several fields.
#[derive(Debug)]
struct PlainOperation {
    slot: Slot,
    /// Byte offset of the record.
    at: usize,
    role: Role,
    combined: ValueId,
    /// The value of the mapping's first alternative that is a single field, or nil.
    single: ValueId,
}

/// The values that the mapping has combined so far.
#[derive(Debug, Default)]
pub(super) struct CombinedValues {
    /// Whether the fields were the expected and the new value of a compare-and-set.
    are_for_cas: bool,
    plain: Vec<PlainOperation>,
}

/// The alternatives that a mapping gives for the value.
#[derive(Debug, Default)]
struct Alternatives {
    combined: Vec<Vec<String>>,
    single: Vec<String>,
    /// Whether `none` is one of them.
    may_be_missing: bool,
}

impl Alternatives {
    fn of(sources: Vec<Vec<String>>) -> Self {
        let mut alternatives = Alternatives::default();
        for source in sources {
            match &source[..] {
                [path] if path == "none" => alternatives.may_be_missing = true,
                [path] => alternatives.single.push(path.clone()),
                _ => alternatives.combined.push(source),
            }
        }
        alternatives
    }

    /// Says what to do about a record that has only the combined fields. `is_single_recorded` states
    /// whether any record has a single one.
    fn explain_missing_single(&self, is_single_recorded: bool) -> String {
        let single = self.single.join("` or `");
        let remedy = if is_single_recorded {
            format!(
                "and no `{single}`; record that field even if it is 0, or end the mapping with \
                 `|none` if it stands for nil"
            )
        } else if self.single.is_empty() {
            let combined = Vec::from_iter(self.combined.iter().map(|source| source.join("+")));
            format!(
                "and no value of its own; name that field too, as in --map 'value={}|FIELD'",
                combined.join("|")
            )
        } else {
            format!("and no record has `{single}`; correct the path")
        };
        format!(
            "the record is not a compare-and-set, but has the fields that --map combines for one, \
             {remedy}"
        )
    }
}

impl RowCollector<'_> {
    /// Notes the value of `row`, which is stored in `slot`, if it combines several of `fields`.
    #[inline]
    pub(super) fn note_combined_value(&mut self, fields: Fields<'_>, row: &EventRow, slot: Slot) {
        if !fields.record.is_combined(RecordField::Value, fields.text) {
            return;
        }
        let is_argument = matches!(slot, Slot::Argument(_)) || row.kind == EventType::Invoke;
        let is_completion = match slot {
            Slot::Event(_) => row.kind == EventType::Ok,
            Slot::Argument(_) => fields.get(RecordField::Call).is_some(),
        };
        let is_result = is_completion && fields.record.column_of(RecordField::Output).is_none();
        let tables = &self.builder.tables;
        let needs_argument = !has_optional_argument(tables.names.get(row.f));
        let role = match self.builder.function_kind(row.f) {
            FunctionKind::CompareAndSet => {
                let values = &tables.values;
                let is_flat_pair = matches!(values.items(row.value), Some(&[_, new]) if values.items(new).is_none());
                self.combined.are_for_cas |= is_argument && is_flat_pair;
                return;
            }
            FunctionKind::Update if is_argument && needs_argument => Role::Argument,
            FunctionKind::Read if is_result => Role::Result,
            FunctionKind::Read | FunctionKind::Update => Role::Optional,
            _ => return,
        };
        let column = fields.record.column_of(RecordField::Value);
        let datum = column.and_then(|column| fields.record.datum(column, fields.text));
        let single = self.builder.value(datum);
        let at = fields.place.at;
        self.combined.plain.push(PlainOperation { slot, at, role, combined: row.value, single });
    }

    /// Gives reads and updates their single field, if the combined ones are for compare-and-sets.
    /// Returns an error if one of them lacks that field.
    pub(crate) fn separate_combined_values(
        &mut self,
        record: &FlatRecord<'_>,
    ) -> Option<ParseError> {
        let CombinedValues { are_for_cas, plain } = std::mem::take(&mut self.combined);
        let alternatives = Alternatives::of(self.mapping.paths(RecordField::Value));
        if plain.is_empty() || !are_for_cas && !self.is_single_meant(&plain, &alternatives) {
            return None;
        }
        for operation in &plain {
            let value = match operation.slot {
                Slot::Event(row) => &mut self.rows[row].value,
                Slot::Argument(operation) => &mut self.operations[operation].argument,
            };
            // An `output` field may have replaced the value of a completion.
            if *value == operation.combined {
                *value = operation.single;
            }
        }
        let is_single_recorded = alternatives.single.iter().any(|path| record.has_column(path));
        let lacks_value = |operation: &&PlainOperation| match operation.role {
            Role::Argument if !is_single_recorded => true,
            Role::Argument => operation.single == ValueId::NIL && !alternatives.may_be_missing,
            Role::Result if alternatives.single.is_empty() => !alternatives.may_be_missing,
            Role::Result => !is_single_recorded,
            Role::Optional => false,
        };
        let at = plain.iter().find(lacks_value)?.at;
        Some(ParseError::invalid_event(at, alternatives.explain_missing_single(is_single_recorded)))
    }

    /// Returns whether a file without compare-and-sets shows that its reads and updates use a single
    /// field: the combined fields add nothing to it, it is another field that updates have, or reads
    /// do not return pairs.
    fn is_single_meant(&self, plain: &[PlainOperation], alternatives: &Alternatives) -> bool {
        // A user's model may expect the pairs.
        if self.mapping.is_for_own_model || alternatives.single.is_empty() {
            return false;
        }
        let tables = &self.builder.tables;
        let adds_nothing = |operation: &PlainOperation| {
            let items = tables.values.items(operation.combined).unwrap_or_default();
            let mut set = items.iter().filter(|item| !is_zero_value(**item, tables));
            set.next().is_none_or(|item| *item == operation.single) && set.next().is_none()
        };
        let has_single = |operation: &PlainOperation| {
            operation.role == Role::Argument && operation.single != ValueId::NIL
        };
        let is_single_combined =
            alternatives.combined.iter().flatten().any(|path| alternatives.single.contains(path));
        plain.iter().all(adds_nothing)
            || !is_single_combined && plain.iter().any(has_single)
            || self.do_reads_return_single_values()
    }

    fn do_reads_return_single_values(&self) -> bool {
        let is_result = |row: &&EventRow| {
            let is_read = self.builder.function_kind(row.f) == FunctionKind::Read;
            is_read && row.kind == EventType::Ok && row.value != ValueId::NIL
        };
        let mut results = self.rows.iter().filter(is_result).peekable();
        let values = &self.builder.tables.values;
        results.peek().is_some() && results.all(|row| values.items(row.value).is_none())
    }
}
