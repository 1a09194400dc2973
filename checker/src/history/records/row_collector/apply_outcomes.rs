//! Applies the [table of outcomes](crate::history::records::outcomes) to the rows.

use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};

use super::RowCollector;
use crate::history::event::EventType;
use crate::history::fields::datum::Datum;
use crate::history::fields::mapping::{Alias, RecordField};
use crate::history::fields::outcome_words::{Signal, Status};
use crate::history::fields::recorded_outcome::{
    OutcomeCounts, RecordedOutcome, ResultKind, Source,
};
use crate::history::fields::vocabulary::{FunctionKind, has_optional_argument};
use crate::history::records::flat_record::{Column, ROOT};
use crate::history::records::outcomes::{Conventions, Decision, is_zero_value};
use crate::history::records::signals::{OutcomeFields, status_of_alias};
use crate::history::rows::batch::EventRow;
use crate::history::value::Value;
use crate::history::value::intern::ValueId;

impl RowCollector<'_> {
    /// Sets the outcomes and results of the completions. `merged` has the outcomes of all files, if this
    /// is one of several; they are empty until each file has been read.
    pub(super) fn apply_outcomes(&mut self, columns: &[Column], merged: Option<&OutcomeCounts>) {
        let can_state_unknown = self.mapping.is_disabled(RecordField::IsUnknown)
            || columns.iter().any(|column| match column.signal {
                Some(Signal::Unknown) => !self.unused.contains(&column.name),
                signal => matches!(signal, Some(Signal::Error | Signal::Status)),
            });
        let mut groups: FxHashMap<_, Vec<u32>> = FxHashMap::default();
        for position in 0..self.rows.len() {
            if self.is_mapped_success(&self.rows[position]) {
                self.rows[position].value = ValueId::NIL;
            }
            let row = self.rows[position];
            let Some(mut fields) = self.outcomes[position].filter(|_| row.client().is_some())
            else {
                continue;
            };
            if let Some((status, word)) = self.mapped_result(&row) {
                fields.set_status((Source::Mapping, status), ROOT, word);
            }
            let key = (row.f, row.kind, fields, self.result_kind(&row, &fields));
            groups.entry(key).or_default().push(position as u32);
        }
        (self.outcomes, self.written) = Default::default();
        let mut counts = OutcomeCounts::default();
        let groups =
            Vec::from_iter(groups.into_iter().map(|((f, kind, fields, result), positions)| {
                let (f, signals) = (Arc::clone(self.builder.tables.names.get(f)), fields.signals);
                let is_status_one = signals.source != Source::UnknownFlag
                    && Some(fields.reason) == ValueId::from_inline_int(1);
                let recorded =
                    RecordedOutcome { f, kind, signals, result, is_status_one, can_state_unknown };
                *counts.entry(recorded.clone()).or_default() += positions.len();
                (recorded, fields, positions)
            }));
        let conventions = Conventions::of(merged.filter(|all| !all.is_empty()).unwrap_or(&counts));
        let keeps_delete_results = self.mapping.keeps_delete_results;
        let decide = |recorded: &RecordedOutcome| match conventions.decide(recorded) {
            Decision::Returned(_) if keeps_delete_results && &*recorded.f == "delete" => {
                Decision::Succeeded
            }
            decision => decision,
        };
        self.reading.is_foreign |= counts.keys().any(|recorded| {
            recorded.kind == EventType::Ok && decide(recorded) != Decision::Succeeded
        });
        for (recorded, fields, positions) in groups {
            let decision = decide(&recorded);
            let Some(mut rule) =
                self.describe(&recorded, fields, (decision, &conventions), columns)
            else {
                continue;
            };
            rule.overrules_field &= self.reading.is_foreign;
            let values = &mut self.builder.tables.values;
            let error = match fields.signals.source {
                _ if rule.overrules_field => values.intern(&Value::text(&rule.recorded)),
                Source::UnknownFlag => {
                    values.intern(&Value::text(&columns[fields.column as usize].name))
                }
                _ => fields.reason,
            };
            for position in &positions {
                let row = &mut self.rows[*position as usize];
                row.kind = EventType::Ok;
                match decision {
                    Decision::Succeeded => {}
                    Decision::Absent => row.value = ValueId::NIL,
                    Decision::Returned(_) if values.atom(row.value) == Some(&Value::Bool(true)) => {
                    }
                    Decision::Returned(result) => row.value = values.intern(&Value::Bool(result)),
                    Decision::Failed => row.kind = EventType::Fail,
                    Decision::Indeterminate => row.kind = EventType::Info,
                }
                if rule.overrules_field || row.kind != EventType::Ok && row.error == ValueId::NIL {
                    row.error = error;
                }
            }
            self.reading.add(rule, if self.reading.is_foreign { positions.len() } else { 0 });
        }
        self.reading.outcomes = counts;
    }

    /// Returns whether `value` is the argument of an update, or the new value of a compare-and-set.
    fn is_written(&self, value: ValueId) -> bool {
        let tables = &self.builder.tables;
        let written = self.written.get_or_init(|| {
            let invocations = self.rows.iter().filter(|row| row.kind == EventType::Invoke);
            let of_events = invocations.map(|row| (row.f, row.value));
            let of_operations = self.operations.iter().map(|it| (self.rows[it.row].f, it.argument));
            FxHashSet::from_iter(of_events.chain(of_operations).filter_map(|(f, argument)| {
                match self.builder.function_kind(f) {
                    FunctionKind::Update if !has_optional_argument(tables.names.get(f)) => {
                        Some(argument)
                    }
                    FunctionKind::CompareAndSet => tables.values.items(argument)?.last().copied(),
                    _ => None,
                }
            }))
        });
        written.contains(&value)
    }

    fn result_kind(
        &self,
        row: &EventRow,
        OutcomeFields { signals, .. }: &OutcomeFields,
    ) -> ResultKind {
        let is_denied = [signals.ok, signals.found].contains(&Some(false))
            && self.builder.function_kind(row.f) == FunctionKind::Read;
        match row.value {
            value if is_zero_value(value, &self.builder.tables) => ResultKind::Zero,
            value if is_denied && self.is_written(value) => ResultKind::Written,
            _ => ResultKind::Other,
        }
    }

    /// Returns whether `row` completes an update with `true`, and the mapping makes `false` an outcome.
    /// Then `true` is one too, and no result.
    fn is_mapped_success(&self, row: &EventRow) -> bool {
        self.mapping.has_type_aliases()
            && row.kind == EventType::Ok
            && self.builder.function_kind(row.f) == FunctionKind::Update
            && self.builder.tables.values.get(row.value) == Value::Bool(true)
            && self.mapping.type_alias(&Datum::Other(Value::Bool(false))).is_some()
    }

    /// Returns the status that the mapping gives to the result of `row` or to one of its members, and
    /// that word. A value that was written is never such a word.
    fn mapped_result(&mut self, row: &EventRow) -> Option<(Status, ValueId)> {
        let result =
            self.mapping.has_type_aliases().then(|| self.builder.tables.values.get(row.value))?;
        let is_update = self.builder.function_kind(row.f) == FunctionKind::Update;
        let words = match &result {
            Value::Text(text) => vec![Datum::Text(text)],
            Value::Int(number) => vec![Datum::Int(*number)],
            Value::Bool(false) if is_update => vec![Datum::Other(result.clone())],
            Value::Map(members) => {
                members.iter().filter_map(|(_, it)| it.as_text()).map(Datum::Text).collect()
            }
            _ => return None,
        };
        words.into_iter().find_map(|word| {
            let alias = self.mapping.type_alias(&word)?.0;
            // In a file with numeric codes, `fail=2` is about those.
            let is_code = self.builder.has_codes
                && matches!((alias, &word), (_, Datum::Int(1..)) | (Alias::Type(_), Datum::Int(0)));
            let id = self.builder.value(Some(word.clone()));
            if is_code || self.is_written(id) || self.is_written(row.value) {
                return None;
            }
            let status = status_of_alias(self.builder.type_alias(&word)?)?;
            (status != Status::Success).then_some((status, id))
        })
    }
}
