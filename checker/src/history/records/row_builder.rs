//! Converts the fields of a [`FlatRecord`] to the parts of an [`EventRow`].

use std::hash::Hasher;
use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHasher};

use super::flat_record::FlatRecord;
use crate::common::text::quote;
use crate::history::event::{EventType, Process};
use crate::history::fields::datum::Datum;
use crate::history::fields::mapping::{Alias, Mapping, RecordField};
use crate::history::fields::outcome_words::{Status, parse_phase};
use crate::history::fields::vocabulary::FunctionKind;
use crate::history::rows::batch::{EventRow, InternTables, InternedProcess};
use crate::history::rows::event_builder::{
    is_transaction, lowercase_built_in_name, parse_process, parse_unsigned,
};
use crate::history::value::Value;
use crate::history::value::intern::{NameId, ValueId};

/// Number of slots in the cache of short texts.
const CACHE_SLOTS: usize = 2048;
/// Maximum length of a cached text. Longer ones rarely repeat.
const MAX_CACHED_BYTES: usize = 32;

/// The meaning of a record's `type` field.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordType {
    pub(crate) kind: EventType,
    /// Whether the field states the outcome, rather than only that the operation ended.
    pub(crate) is_stated: bool,
}

/// Interns the names and values of records, without allocating for those that repeat.
#[derive(Debug)]
pub(crate) struct RowBuilder<'m> {
    mapping: &'m Mapping,
    pub(crate) tables: InternTables,
    /// The standard name of each operation name, as it was recorded.
    functions: FxHashMap<Box<str>, NameId>,
    names: FxHashMap<Box<str>, NameId>,
    texts: Vec<Option<(Arc<str>, ValueId)>>,
    /// The aliases that nothing has matched so far, as [`Mapping::aliases`] returns them.
    pub(crate) unmatched: Vec<(&'m str, &'m str)>,
    /// Whether some type or outcome field holds a number.
    pub(crate) has_codes: bool,
    /// The fields for lack of which the latest record was refused.
    pub(crate) lacking: &'static [RecordField],
}

impl<'m> RowBuilder<'m> {
    pub(crate) fn new(mapping: &'m Mapping) -> Self {
        RowBuilder {
            mapping,
            tables: InternTables::new(),
            functions: FxHashMap::default(),
            names: FxHashMap::default(),
            texts: vec![None; CACHE_SLOTS],
            unmatched: mapping.aliases().collect(),
            has_codes: false,
            lacking: &[],
        }
    }

    /// Returns a row with the function, key, value, node and index of `record`, whose text is
    /// `text`. The other fields are placeholders.
    #[inline]
    pub(crate) fn row(
        &mut self,
        record: &FlatRecord<'_>,
        text: &str,
        line: u32,
    ) -> Result<EventRow, String> {
        let get = |field| record.get(field, text);
        let f = match get(RecordField::F) {
            Some(f) => self.function(&f)?,
            None => self.implied_function(record, text)?,
        };
        let index = match get(RecordField::Index) {
            Some(index) => parse_unsigned("index", &index.to_value())?,
            None => None,
        };
        let value = match get(RecordField::Value) {
            pair @ Some(Datum::Other(Value::List(_))) => pair,
            single if &**self.tables.names.get(f) == "cas" => {
                record.list_with_nulls(RecordField::Value, text).or(single)
            }
            value => value,
        };
        Ok(EventRow {
            index: index.unwrap_or(0),
            time: None,
            actor: InternedProcess::Client(0),
            kind: EventType::Ok,
            f,
            node: get(RecordField::Node).map(|node| self.name(&node.name())),
            key: self.value(get(RecordField::Key)),
            value: self.value(value),
            error: ValueId::NIL,
            line,
        })
    }

    #[inline]
    pub(crate) fn value(&mut self, datum: Option<Datum<'_>>) -> ValueId {
        match datum {
            None => ValueId::NIL,
            Some(Datum::Int(int)) => self.tables.values.intern_int(int),
            Some(Datum::Text(text)) => self.text(text),
            Some(Datum::Other(value)) => self.tables.values.intern(&value),
        }
    }

    fn text(&mut self, text: &str) -> ValueId {
        if text.len() > MAX_CACHED_BYTES {
            return self.tables.values.intern(&Value::text(text));
        }
        let mut hasher = FxHasher::default();
        hasher.write(text.as_bytes());
        match &mut self.texts[hasher.finish() as usize % CACHE_SLOTS] {
            Some((known, id)) if **known == *text => *id,
            slot => {
                let shared: Arc<str> = Arc::from(text);
                let id = self.tables.values.intern(&Value::Text(Arc::clone(&shared)));
                *slot = Some((shared, id));
                id
            }
        }
    }

    fn name(&mut self, name: &str) -> NameId {
        self.names.get(name).copied().unwrap_or_else(|| {
            let id = self.tables.names.intern(&Arc::from(name));
            self.names.insert(name.into(), id);
            id
        })
    }

    pub(crate) fn function_kind(&self, f: NameId) -> FunctionKind {
        FunctionKind::of(self.tables.names.get(f))
    }

    #[inline]
    fn function(&mut self, f: &Datum<'_>) -> Result<NameId, String> {
        let recorded = f.name();
        if let Some(known) = self.functions.get(&*recorded) {
            return Ok(*known);
        }
        let name = match (self.function_alias(&f.to_value()), f) {
            (Some(standard), _) => standard.to_lowercase(),
            (None, Datum::Text(name)) if self.mapping.is_empty() => {
                lowercase_built_in_name(name).unwrap_or(name).to_owned()
            }
            (None, Datum::Text(name)) => name.to_lowercase(),
            (None, _) => {
                return Err(format!(
                    "the `f` field is {recorded}, which is not an operation name; specify which \
                     operation it stands for, as in --map {} if it is a read",
                    quote(format!("read={recorded}"))
                ));
            }
        };
        let id = self.name(&name);
        self.functions.insert(recorded.into(), id);
        Ok(id)
    }

    /// Returns the function of a record without one. Elle omits `f` for transactions.
    fn implied_function(&mut self, record: &FlatRecord<'_>, text: &str) -> Result<NameId, String> {
        match record.get(RecordField::Value, text) {
            Some(Datum::Other(value)) if is_transaction(&value) => Ok(self.name("txn")),
            _ => {
                self.lacking = &[RecordField::F];
                Err("the record has no `f` field".to_owned())
            }
        }
    }

    /// Parses a `process` field. A number in quotes is a number if `are_names_clients`.
    #[inline]
    pub(crate) fn process(
        &mut self,
        process: &Datum<'_>,
        are_names_clients: bool,
    ) -> Result<InternedProcess, String> {
        Ok(match process {
            Datum::Int(number @ 0..) => InternedProcess::Client(number.unsigned_abs()),
            Datum::Text(name) => match name.parse().ok().filter(|_| are_names_clients) {
                Some(number) => InternedProcess::Client(number),
                None => InternedProcess::Named(self.name(name)),
            },
            other => match parse_process(&other.to_value())? {
                Process::Client(number) => InternedProcess::Client(number),
                Process::Named(name) => InternedProcess::Named(self.name(&name)),
            },
        })
    }

    pub(crate) fn function_alias(&mut self, f: &Value) -> Option<&'m str> {
        let (standard, recorded) = self.mapping.function_alias(f)?;
        self.unmatched.retain(|(_, word)| word != recorded);
        Some(standard)
    }

    /// Returns the meaning that the mapping gives to `word`.
    #[inline]
    pub(crate) fn type_alias(&mut self, word: &Datum<'_>) -> Option<Alias> {
        let (alias, recorded) = self.mapping.type_alias(word)?;
        self.unmatched.retain(|(_, word)| word != recorded);
        Some(*alias)
    }

    /// Parses a `type` field.
    #[inline]
    pub(crate) fn record_type(&mut self, word: &Datum<'_>) -> Option<RecordType> {
        let stated = |kind| RecordType { kind, is_stated: true };
        let unstated = |kind| RecordType { kind, is_stated: false };
        self.has_codes |= matches!(word, Datum::Int(_));
        // An alias such as `fail=false` is meant for outcomes, not for the `Kind` of Porcupine's `Event`.
        let is_detected_kind = self.mapping.is_detected(RecordField::Type)
            && matches!(word, Datum::Other(Value::Bool(_)) | Datum::Int(0 | 1));
        if !is_detected_kind && let Some(Alias::Type(kind)) = self.type_alias(word) {
            return Some(unstated(kind));
        }
        match word {
            Datum::Text(word) => EventType::from_word(word)
                .map(stated)
                .or_else(|| parse_phase(word).map(unstated))
                .or_else(|| Status::of_word(word)?.event_type().map(stated)),
            // The `Kind` of Porcupine's `Event` is false for a call.
            _ if !self.mapping.has_entry_for(RecordField::CallId) => None,
            Datum::Other(Value::Bool(false)) | Datum::Int(0) => Some(unstated(EventType::Invoke)),
            Datum::Other(Value::Bool(true)) | Datum::Int(1) => Some(unstated(EventType::Ok)),
            _ => None,
        }
    }
}
