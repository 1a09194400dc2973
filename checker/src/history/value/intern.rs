//! Interning of values and names: each distinct one is stored once and referred to by a small id.
//!
//! The engines compare values far more often than they inspect them, so operations carry ids, and
//! only explanations convert ids back to values. Small integers, which dominate most histories, are
//! encoded in the id itself and need no table entry. Lists are stored as the ids of their items, so
//! many reads of a growing list share those items, and a model can inspect `[expected new]` without
//! building a [`Value`].

use std::hash::BuildHasher;
use std::ops::Range;
use std::sync::Arc;

use hashbrown::HashTable;
use indexmap::IndexSet;
use rustc_hash::FxBuildHasher;

use super::number::with_canonical_numbers;
use crate::history::value::Value;

/// Id of an interned value. Within one [`History`](crate::history::operation::History), ids are equal exactly when the
/// values are.
///
/// Ids are not dense: those from 2^31 up encode an integer inline, and the others count up from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct ValueId(pub(crate) u32);

impl ValueId {
    /// The id of [`Value::Nil`] in every history.
    pub(crate) const NIL: ValueId = ValueId(0);
    /// Placeholder for a value that does not occur in the history, such as a model's initial value.
    pub(crate) const NOT_INTERNED: ValueId = ValueId(u32::MAX);
    /// Id of the integer 0. Positive integers take the following ids, up to
    /// [`ValueId::NOT_INTERNED`].
    const ZERO: u32 = 1 << 31;

    /// Returns the id that encodes `int` directly, without a table entry, or `None` if `int` is out
    /// of range.
    #[inline]
    pub(crate) fn from_inline_int(int: i64) -> Option<Self> {
        let small = u32::try_from(int).ok().filter(|small| *small < u32::MAX - Self::ZERO);
        small.map(|small| ValueId(Self::ZERO + small))
    }

    /// Returns the integer that this id encodes directly, if any.
    #[inline]
    fn inline_int(self) -> Option<i64> {
        let is_int = self.0 >= Self::ZERO && self != Self::NOT_INTERNED;
        is_int.then(|| i64::from(self.0 - Self::ZERO))
    }
}

/// An entry of a [`ValueTable`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum TableEntry {
    Atom(Value),
    List(Box<[ValueId]>),
    /// A part of [`ValueTable::deferred_text`].
    Deferred(Range<usize>),
}

impl TableEntry {
    fn short_hash(&self) -> u32 {
        match self {
            TableEntry::Atom(Value::Text(text)) => FxBuildHasher.hash_one(text) as u32,
            other => FxBuildHasher.hash_one(other) as u32,
        }
    }
}

/// Refers to an entry. It has the hash, so that lookups and growth rarely need the entry itself.
#[derive(Clone, Copy, Debug)]
struct Slot {
    hash: u32,
    id: ValueId,
}

/// Widens `hash` for the hash table, which uses both its lowest and its highest bits.
fn widen(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

/// Interning table for the values of a history.
#[derive(Clone, Debug)]
pub(crate) struct ValueTable {
    data: Vec<TableEntry>,
    slots: HashTable<Slot>,
    deferred_text: String,
}

impl Default for ValueTable {
    fn default() -> Self {
        ValueTable::new()
    }
}

impl ValueTable {
    pub(crate) fn new() -> Self {
        let mut table =
            ValueTable { data: Vec::new(), slots: HashTable::new(), deferred_text: String::new() };
        table.insert(TableEntry::Atom(Value::Nil));
        table
    }

    /// Returns the number of entries.
    pub(crate) fn len(&self) -> usize {
        self.data.len()
    }

    /// Estimates the table's memory use in bytes: each entry with its hash, index slot and heap
    /// data.
    pub(crate) fn heap_bytes(&self) -> usize {
        let index = 2 * size_of::<Slot>();
        let owned = |entry: &TableEntry| match entry {
            TableEntry::Atom(value) => value.heap_bytes(),
            TableEntry::List(items) => size_of_val(&**items),
            TableEntry::Deferred(range) => range.len(),
        };
        let entries = self.data.capacity() * (size_of::<TableEntry>() + index);
        entries + self.data.iter().map(owned).sum::<usize>()
    }

    pub(crate) fn intern(&mut self, value: &Value) -> ValueId {
        match value {
            Value::Nil => ValueId::NIL,
            Value::Int(int) => self.intern_int(*int),
            Value::List(items) => {
                let items = items.iter().map(|item| self.intern(item)).collect();
                self.insert(TableEntry::List(items))
            }
            atom => match with_canonical_numbers(atom) {
                Value::Int(int) => self.intern_int(int),
                atom => self.insert(TableEntry::Atom(atom)),
            },
        }
    }

    #[inline]
    pub(crate) fn intern_int(&mut self, int: i64) -> ValueId {
        ValueId::from_inline_int(int)
            .unwrap_or_else(|| self.insert(TableEntry::Atom(Value::Int(int))))
    }

    /// Stores `text` under a new id, without interning it. The table must then be
    /// [merged](Self::merge) into another before its ids are compared. Only that allocates a string, and
    /// only for new text.
    pub(crate) fn defer_text(&mut self, text: &str) -> ValueId {
        let start = self.deferred_text.len();
        self.deferred_text += text;
        self.data.push(TableEntry::Deferred(start..self.deferred_text.len()));
        ValueId(self.data.len() as u32 - 1)
    }

    /// Returns whether the table has [deferred text](Self::defer_text).
    pub(crate) fn needs_merge(&self) -> bool {
        self.slots.len() < self.data.len()
    }

    fn intern_text(&mut self, text: &str, hash: u32) -> ValueId {
        let is_equal = |entry: &TableEntry| matches!(entry, TableEntry::Atom(Value::Text(own)) if **own == *text);
        self.look_up(hash, is_equal)
            .unwrap_or_else(|| self.push(hash, TableEntry::Atom(Value::text(text))))
    }

    /// Interns a list of already interned items.
    pub(crate) fn intern_items(&mut self, items: Vec<ValueId>) -> ValueId {
        self.insert(TableEntry::List(items.into()))
    }

    fn insert(&mut self, entry: TableEntry) -> ValueId {
        let hash = entry.short_hash();
        self.look_up(hash, |own| *own == entry).unwrap_or_else(|| self.push(hash, entry))
    }

    fn look_up(&self, hash: u32, is_equal: impl Fn(&TableEntry) -> bool) -> Option<ValueId> {
        let matches = |slot: &Slot| slot.hash == hash && is_equal(&self.data[slot.id.0 as usize]);
        self.slots.find(widen(hash), matches).map(|slot| slot.id)
    }

    fn push(&mut self, hash: u32, entry: TableEntry) -> ValueId {
        let id = ValueId(self.data.len() as u32);
        self.slots.insert_unique(widen(hash), Slot { hash, id }, |slot| widen(slot.hash));
        self.data.push(entry);
        id
    }

    /// Loads the texts of `ids` into the CPU's cache. A loop this short waits for many loads at once,
    /// which the loop that compares the texts cannot.
    pub(crate) fn preload(&self, ids: &[ValueId]) {
        let ends = |id: &ValueId| match self.atom(*id)? {
            Value::Text(text) => {
                Some(Arc::strong_count(text) + usize::from(text.bytes().next_back()?))
            }
            _ => None,
        };
        std::hint::black_box(ids.iter().filter_map(ends).sum::<usize>());
    }

    /// Merges `other` into this table and returns the mapping from its ids to the new ones.
    pub(crate) fn merge(&mut self, other: ValueTable) -> IdTranslation {
        let mut ids = IdTranslation { ids: Vec::with_capacity(other.len()) };
        let texts = other.data.iter().filter_map(|entry| match entry {
            TableEntry::Deferred(range) => Some(&other.deferred_text[range.clone()]),
            _ => None,
        });
        let hashes: Vec<u32> = texts.map(|text| FxBuildHasher.hash_one(text) as u32).collect();
        self.preload(
            &hashes.iter().filter_map(|hash| self.look_up(*hash, |_| true)).collect::<Vec<_>>(),
        );
        let mut hashes = hashes.into_iter();
        for entry in other.data {
            let id = match entry {
                // A list's items are interned before the list itself, so their ids are already
                // translated.
                TableEntry::List(items) => {
                    self.intern_items(items.iter().map(|item| ids.translate(*item)).collect())
                }
                TableEntry::Deferred(range) => {
                    let hash = hashes.next().expect("each deferred text has a hash");
                    self.intern_text(&other.deferred_text[range], hash)
                }
                atom @ TableEntry::Atom(_) => self.insert(atom),
            };
            ids.ids.push(id);
        }
        ids
    }

    /// Returns the id of `value` without interning it. Returns `None` if the value is not in the
    /// table, unless it is a small integer, which needs no entry.
    pub(crate) fn find(&self, value: &Value) -> Option<ValueId> {
        let entry = match value {
            Value::List(items) => {
                TableEntry::List(items.iter().map(|item| self.find(item)).collect::<Option<_>>()?)
            }
            Value::Int(int) => match ValueId::from_inline_int(*int) {
                Some(id) => return Some(id),
                None => TableEntry::Atom(Value::Int(*int)),
            },
            atom => match with_canonical_numbers(atom) {
                int @ Value::Int(_) => return self.find(&int),
                atom => TableEntry::Atom(atom),
            },
        };
        self.look_up(entry.short_hash(), |own| *own == entry)
    }

    /// Returns the value of `id`, or [`Value::Nil`] for [`ValueId::NOT_INTERNED`].
    pub(crate) fn get(&self, id: ValueId) -> Value {
        if let Some(int) = id.inline_int() {
            return Value::Int(int);
        }
        match self.data.get(id.0 as usize) {
            Some(TableEntry::Atom(value)) => value.clone(),
            Some(TableEntry::List(items)) => Value::list(items.iter().map(|&item| self.get(item))),
            Some(TableEntry::Deferred(range)) => Value::text(&self.deferred_text[range.clone()]),
            None => Value::Nil,
        }
    }

    /// Returns the item ids of a list, or `None` if `id` is not a list.
    pub(crate) fn items(&self, id: ValueId) -> Option<&[ValueId]> {
        match self.data.get(id.0 as usize) {
            Some(TableEntry::List(items)) => Some(items),
            _ => None,
        }
    }

    /// Borrows the value of `id`. Returns `None` for lists and for small integers that are encoded
    /// in the id.
    pub(crate) fn atom(&self, id: ValueId) -> Option<&Value> {
        match self.data.get(id.0 as usize) {
            Some(TableEntry::Atom(value)) => Some(value),
            _ => None,
        }
    }
}

/// Mapping from the ids of one table to those of another.
#[derive(Debug)]
pub(crate) struct IdTranslation {
    ids: Vec<ValueId>,
}

impl IdTranslation {
    #[inline]
    pub(crate) fn translate(&self, id: ValueId) -> ValueId {
        // Small integers are encoded in the id, so they have the same id in every table.
        self.ids.get(id.0 as usize).copied().unwrap_or(id)
    }
}

/// Id of an interned function, node or process name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct NameId(pub(crate) u32);

/// Interning table for the names of a history.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameTable {
    names: IndexSet<Arc<str>, FxBuildHasher>,
}

impl NameTable {
    pub(crate) fn intern(&mut self, name: &Arc<str>) -> NameId {
        let known = self.names.get_index_of(name);
        let index = known.unwrap_or_else(|| self.names.insert_full(Arc::clone(name)).0);
        NameId(index as u32)
    }

    pub(crate) fn len(&self) -> usize {
        self.names.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<str>> {
        self.names.iter()
    }

    /// Returns the name of `id`, which must come from this table.
    pub(crate) fn get(&self, id: NameId) -> &Arc<str> {
        &self.names[id.0 as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_values_share_an_id_and_round_trip() {
        let mut table = ValueTable::new();
        let pair = Value::list([Value::Int(0), Value::list([Value::from("x"), Value::Nil])]);
        let id = table.intern(&pair);
        assert_eq!(table.intern(&pair.clone()), id);
        assert_eq!(table.find(&pair), Some(id));
        assert_eq!(table.get(id), pair);
        let zero = table.find(&Value::Int(0)).expect("an item of an interned list");
        assert_eq!(table.items(id).map(|items| items[0]), Some(zero));
        assert_eq!(table.find(&Value::Int(-7)), None);
        assert_eq!(table.intern(&Value::Nil), ValueId::NIL);
        assert_eq!(table.get(ValueId::NOT_INTERNED), Value::Nil);
    }

    #[test]
    fn integers_of_any_size_have_distinct_ids() {
        let mut table = ValueTable::new();
        let edge = i64::from(u32::MAX - ValueId::ZERO);
        let ints = [0, 1, edge - 1, edge, edge + 1, -1, i64::MIN, i64::MAX];
        let ids = ints.map(|int| table.intern(&Value::Int(int)));
        for (int, id) in ints.into_iter().zip(ids) {
            assert_eq!(table.get(id), Value::Int(int));
            assert_eq!(ids.iter().filter(|other| **other == id).count(), 1);
            assert_ne!(id, ValueId::NOT_INTERNED);
        }
        // The first three integers are encoded in their ids. The table holds the others, plus nil.
        assert_eq!(table.len(), ints.len() - 3 + 1);
    }

    #[test]
    fn merging_tables_translates_ids() {
        let values = [
            Value::from("x"),
            Value::list([Value::Int(-3), Value::list([Value::from("x"), Value::Int(3)])]),
            Value::Nil,
            Value::Int(5),
        ];
        let mut all = ValueTable::new();
        all.intern(&Value::from("first"));
        let mut own = ValueTable::new();
        let ids: Vec<_> = values.iter().map(|value| own.intern(value)).collect();
        let translation = all.merge(own);
        for (value, id) in values.iter().zip(ids) {
            let id = translation.translate(id);
            assert_eq!((all.get(id), all.find(value)), (value.clone(), Some(id)));
        }
    }
}
