//! Interning of values and names: each distinct one is stored once and referred to by a small id.
//!
//! The engines compare values far more often than they inspect them, so operations carry ids, and
//! only explanations convert ids back to values. Small integers, which dominate most histories, are
//! encoded in the id itself and need no table entry. Lists are stored as the ids of their items, so
//! many reads of a growing list share those items, and a model can inspect `[expected new]` without
//! building a [`Value`].

use std::hash::{BuildHasher, Hash};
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
#[derive(Clone, Debug)]
enum TableEntry {
    /// A part of [`ValueTable::text`]. Most text occurs once or twice, and is not worth an allocation.
    Text(Range<usize>),
    /// Text that each [`Value`] shares, instead of copying it.
    SharedText(Arc<str>),
    /// A part of [`ValueTable::items`].
    List(Range<usize>),
    /// Any other value.
    Atom(Value),
}

/// The length of the longest [`TableEntry::Text`]. It limits the bytes that each lookup copies.
const MAX_COPIED_TEXT_BYTES: usize = 256;

#[inline]
fn short_hash(content: impl Hash) -> u32 {
    FxBuildHasher.hash_one(content) as u32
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
    entries: Vec<TableEntry>,
    slots: HashTable<Slot>,
    text: String,
    items: Vec<ValueId>,
}

impl Default for ValueTable {
    fn default() -> Self {
        ValueTable::with_capacity(0)
    }
}

impl ValueTable {
    pub(crate) fn with_capacity(entries: usize) -> Self {
        let mut table = ValueTable {
            entries: Vec::with_capacity(entries),
            slots: HashTable::with_capacity(entries),
            text: String::new(),
            items: Vec::new(),
        };
        table.intern_atom(Value::Nil);
        table
    }

    /// Returns the number of entries.
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Estimates the table's memory use in bytes: each entry with its hash, index slot and heap
    /// data.
    pub(crate) fn heap_bytes(&self) -> usize {
        let index = 2 * size_of::<Slot>();
        let owned = |entry: &TableEntry| match entry {
            TableEntry::Text(range) => range.len(),
            TableEntry::SharedText(text) => text.len(),
            TableEntry::List(range) => range.len() * size_of::<ValueId>(),
            TableEntry::Atom(value) => value.heap_bytes(),
        };
        let entries = self.entries.capacity() * (size_of::<TableEntry>() + index);
        entries + self.entries.iter().map(owned).sum::<usize>()
    }

    pub(crate) fn intern(&mut self, value: &Value) -> ValueId {
        match value {
            Value::Nil => ValueId::NIL,
            Value::Int(int) => self.intern_int(*int),
            Value::Text(text) => self.intern_shared_text(text, || Arc::clone(text)),
            Value::List(items) => {
                let items: Vec<ValueId> = items.iter().map(|item| self.intern(item)).collect();
                self.intern_items(&items)
            }
            atom => match with_canonical_numbers(atom) {
                Value::Int(int) => self.intern_int(int),
                atom => self.intern_atom(atom),
            },
        }
    }

    #[inline]
    pub(crate) fn intern_int(&mut self, int: i64) -> ValueId {
        ValueId::from_inline_int(int).unwrap_or_else(|| self.intern_atom(Value::Int(int)))
    }

    /// Interns `text`. Unless it is long, it gets no allocation of its own, and each [`Self::get`] copies it.
    #[inline]
    pub(crate) fn intern_text(&mut self, text: &str) -> ValueId {
        if text.len() > MAX_COPIED_TEXT_BYTES {
            return self.intern_shared_text(text, || text.into());
        }
        self.intern_hashed_text(text, short_hash(text))
    }

    #[inline]
    fn intern_hashed_text(&mut self, text: &str, hash: u32) -> ValueId {
        self.find_text(text, hash).unwrap_or_else(|| {
            let start = self.text.len();
            self.text += text;
            self.push(hash, TableEntry::Text(start..self.text.len()))
        })
    }

    /// Interns `text`, so that [`Self::get`] shares it. `share` returns it in that form.
    pub(crate) fn intern_shared_text(
        &mut self,
        text: &str,
        share: impl FnOnce() -> Arc<str>,
    ) -> ValueId {
        let hash = short_hash(text);
        let Some(id) = self.find_text(text, hash) else {
            return self.push(hash, TableEntry::SharedText(share()));
        };
        if let entry @ TableEntry::Text(_) = &mut self.entries[id.0 as usize] {
            *entry = TableEntry::SharedText(share());
        }
        id
    }

    /// Interns a list of already interned items.
    pub(crate) fn intern_items(&mut self, items: &[ValueId]) -> ValueId {
        let hash = short_hash(items);
        self.look_up(hash, |id| self.items(id) == Some(items)).unwrap_or_else(|| {
            let start = self.items.len();
            self.items.extend_from_slice(items);
            self.push(hash, TableEntry::List(start..self.items.len()))
        })
    }

    fn intern_atom(&mut self, atom: Value) -> ValueId {
        self.find_atom(&atom)
            .unwrap_or_else(|| self.push(short_hash(&atom), TableEntry::Atom(atom)))
    }

    #[inline]
    fn find_text(&self, text: &str, hash: u32) -> Option<ValueId> {
        self.look_up(hash, |id| self.text(id) == Some(text))
    }

    fn find_atom(&self, atom: &Value) -> Option<ValueId> {
        self.look_up(short_hash(atom), |id| self.atom(id) == Some(atom))
    }

    #[inline]
    fn look_up(&self, hash: u32, is_equal: impl Fn(ValueId) -> bool) -> Option<ValueId> {
        let slot = self.slots.find(widen(hash), |slot| slot.hash == hash && is_equal(slot.id));
        slot.map(|slot| slot.id)
    }

    #[inline]
    fn push(&mut self, hash: u32, entry: TableEntry) -> ValueId {
        let id = ValueId(self.entries.len() as u32);
        self.slots.insert_unique(widen(hash), Slot { hash, id }, |slot| widen(slot.hash));
        self.entries.push(entry);
        id
    }

    /// Loads the texts of `ids` into the CPU's cache. A loop this short waits for many loads at once,
    /// which the loop that compares the texts cannot.
    pub(crate) fn preload(&self, ids: &[ValueId]) {
        std::hint::black_box(ids.iter().filter_map(|id| self.text_length(*id)).sum::<usize>());
        let last_byte = |id: &ValueId| self.text(*id)?.bytes().next_back();
        std::hint::black_box(ids.iter().filter_map(last_byte).fold(0, u8::wrapping_add));
    }

    /// Merges `other` into this table and returns the mapping from its ids to the new ones.
    pub(crate) fn merge(&mut self, other: ValueTable) -> IdTranslation {
        let mut hashes = vec![0; other.len()];
        other.slots.iter().for_each(|slot| hashes[slot.id.0 as usize] = slot.hash);
        self.preload(&Vec::from_iter(
            hashes.iter().filter_map(|hash| self.look_up(*hash, |_| true)),
        ));
        let mut ids = IdTranslation { ids: Vec::with_capacity(other.len()) };
        let mut items = Vec::new();
        for (entry, hash) in other.entries.into_iter().zip(hashes) {
            let id = match entry {
                TableEntry::Text(range) => self.intern_hashed_text(&other.text[range], hash),
                TableEntry::SharedText(text) => {
                    self.intern_shared_text(&text, || Arc::clone(&text))
                }
                // A list's items are interned before the list itself, so their ids are already
                // translated.
                TableEntry::List(range) => {
                    items.clear();
                    items.extend(other.items[range].iter().map(|item| ids.translate(*item)));
                    self.intern_items(&items)
                }
                TableEntry::Atom(atom) => self.intern_atom(atom),
            };
            ids.ids.push(id);
        }
        ids
    }

    /// Returns the id of `value` without interning it. Returns `None` if the value is not in the
    /// table, unless it is a small integer, which needs no entry.
    pub(crate) fn find(&self, value: &Value) -> Option<ValueId> {
        match value {
            Value::List(items) => {
                let items: Vec<_> =
                    items.iter().map(|item| self.find(item)).collect::<Option<_>>()?;
                self.look_up(short_hash(&items), |id| self.items(id) == Some(&items))
            }
            Value::Text(text) => self.find_text(text, short_hash(text)),
            Value::Int(int) => ValueId::from_inline_int(*int).or_else(|| self.find_atom(value)),
            atom => match with_canonical_numbers(atom) {
                int @ Value::Int(_) => self.find(&int),
                atom => self.find_atom(&atom),
            },
        }
    }

    #[inline]
    fn entry(&self, id: ValueId) -> Option<&TableEntry> {
        self.entries.get(id.0 as usize)
    }

    /// Returns the value of `id`, or [`Value::Nil`] for [`ValueId::NOT_INTERNED`].
    pub(crate) fn get(&self, id: ValueId) -> Value {
        match self.entry(id) {
            Some(TableEntry::Text(range)) => Value::text(&self.text[range.clone()]),
            Some(TableEntry::SharedText(text)) => Value::Text(Arc::clone(text)),
            Some(TableEntry::List(range)) => {
                Value::list(self.items[range.clone()].iter().map(|&item| self.get(item)))
            }
            Some(TableEntry::Atom(value)) => value.clone(),
            None => id.inline_int().into(),
        }
    }

    /// Returns the item ids of a list, or `None` if `id` is not a list.
    #[inline]
    pub(crate) fn items(&self, id: ValueId) -> Option<&[ValueId]> {
        match self.entry(id)? {
            TableEntry::List(range) => Some(&self.items[range.clone()]),
            _ => None,
        }
    }

    /// Borrows the text of `id`, or returns `None` if it is not text.
    #[inline]
    pub(crate) fn text(&self, id: ValueId) -> Option<&str> {
        match self.entry(id)? {
            TableEntry::Text(range) => Some(&self.text[range.clone()]),
            TableEntry::SharedText(text) => Some(text),
            TableEntry::List(_) | TableEntry::Atom(_) => None,
        }
    }

    /// Returns the length of the text of `id` without loading it, or `None` if it is not text.
    #[inline]
    pub(crate) fn text_length(&self, id: ValueId) -> Option<usize> {
        match self.entry(id)? {
            TableEntry::Text(range) => Some(range.len()),
            TableEntry::SharedText(text) => Some(text.len()),
            TableEntry::List(_) | TableEntry::Atom(_) => None,
        }
    }

    /// Borrows the value of `id`. Returns `None` for text, for lists and for small integers that are
    /// encoded in the id.
    #[inline]
    pub(crate) fn atom(&self, id: ValueId) -> Option<&Value> {
        match self.entry(id)? {
            TableEntry::Atom(value) => Some(value),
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
        let mut table = ValueTable::default();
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
        let mut table = ValueTable::default();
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
    fn text_has_one_id_however_it_is_stored() {
        let mut table = ValueTable::default();
        let (first, second) = (table.intern_text("é"), table.intern(&Value::from("")));
        assert_eq!(table.find(&Value::from("é")), Some(first));
        assert_eq!([table.intern(&Value::from("é")), table.intern_text("")], [first, second]);
        assert_eq!([first, second].map(|id| table.get(id)), ["é", ""].map(Value::from));
    }

    #[test]
    fn merging_tables_translates_ids() {
        let values = [
            Value::from("x"),
            Value::list([Value::Int(-3), Value::list([Value::from("x"), Value::Int(3)])]),
            Value::Nil,
            Value::Int(5),
        ];
        let mut all = ValueTable::default();
        all.intern(&Value::from("first"));
        let mut own = ValueTable::default();
        let ids: Vec<_> = values.iter().map(|value| own.intern(value)).collect();
        let translation = all.merge(own);
        for (value, id) in values.iter().zip(ids) {
            let id = translation.translate(id);
            assert_eq!((all.get(id), all.find(value)), (value.clone(), Some(id)));
        }
    }
}
