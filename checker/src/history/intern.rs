//! Interning of values and names: each distinct one is stored once and referred to by a small id.
//!
//! The engines compare values far more often than they inspect them, so operations carry ids, and
//! only explanations convert ids back to values. Small integers, which dominate most histories, are
//! encoded in the id itself and need no table entry. Lists are stored as the ids of their items, so
//! many reads of a growing list share those items, and a model can inspect `[expected new]` without
//! building a [`Value`].

use std::sync::Arc;

use indexmap::IndexSet;
use rustc_hash::FxBuildHasher;

use super::Value;
use super::number::canonical;

/// Id of an interned value. Within one [`History`](super::History), ids are equal exactly when the
/// values are.
///
/// Ids are not dense: those from 2^31 up encode an integer inline, and the others count up from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ValueId(pub(crate) u32);

impl ValueId {
    /// The id of [`Value::Nil`] in every history.
    pub const NIL: ValueId = ValueId(0);
    /// Placeholder for a value that does not occur in the history, such as a model's initial value.
    pub(crate) const NOT_INTERNED: ValueId = ValueId(u32::MAX);
    /// Id of the integer 0. Positive integers follow, up to [`ValueId::NOT_INTERNED`].
    const ZERO: u32 = 1 << 31;

    /// Returns the inline id of `int`, or `None` if it is out of range.
    #[inline]
    pub(super) fn of_int(int: i64) -> Option<Self> {
        let small = u32::try_from(int).ok().filter(|small| *small < u32::MAX - Self::ZERO);
        small.map(|small| ValueId(Self::ZERO + small))
    }

    /// Returns the integer that this id encodes inline, if any.
    #[inline]
    fn int(self) -> Option<i64> {
        let is_int = self.0 >= Self::ZERO && self != Self::NOT_INTERNED;
        is_int.then(|| i64::from(self.0 - Self::ZERO))
    }
}

/// An entry of a [`ValueTable`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Datum {
    Atom(Value),
    List(Box<[ValueId]>),
}

/// Interning table for the values of a history.
#[derive(Clone, Debug)]
pub(crate) struct ValueTable {
    data: IndexSet<Datum, FxBuildHasher>,
}

impl Default for ValueTable {
    fn default() -> Self {
        ValueTable::new()
    }
}

impl ValueTable {
    pub(crate) fn new() -> Self {
        let mut data = IndexSet::default();
        data.insert(Datum::Atom(Value::Nil));
        ValueTable { data }
    }

    /// Returns the number of entries.
    pub(super) fn len(&self) -> usize {
        self.data.len()
    }

    /// Estimates the table's memory use in bytes: each entry with its hash, index slot and heap
    /// data.
    pub(super) fn bytes(&self) -> usize {
        let index = size_of::<u64>() + 2 * size_of::<usize>();
        let owned = |datum: &Datum| match datum {
            Datum::Atom(value) => value.bytes(),
            Datum::List(items) => size_of_val(&**items),
        };
        let entries = self.data.capacity() * (size_of::<Datum>() + index);
        entries + self.data.iter().map(owned).sum::<usize>()
    }

    pub(crate) fn intern(&mut self, value: &Value) -> ValueId {
        match value {
            Value::Nil => ValueId::NIL,
            Value::Int(int) => self.intern_int(*int),
            Value::List(items) => {
                let items = items.iter().map(|item| self.intern(item)).collect();
                self.insert(Datum::List(items))
            }
            atom => match canonical(atom) {
                Value::Int(int) => self.intern_int(int),
                atom => self.insert(Datum::Atom(atom)),
            },
        }
    }

    #[inline]
    pub(super) fn intern_int(&mut self, int: i64) -> ValueId {
        ValueId::of_int(int).unwrap_or_else(|| self.insert(Datum::Atom(Value::Int(int))))
    }

    /// Interns a list of already interned items.
    pub(super) fn intern_items(&mut self, items: Vec<ValueId>) -> ValueId {
        self.insert(Datum::List(items.into()))
    }

    fn insert(&mut self, datum: Datum) -> ValueId {
        ValueId(self.data.insert_full(datum).0 as u32)
    }

    /// Merges `other` into this table and returns the mapping from its ids to the new ones.
    pub(super) fn merge(&mut self, other: ValueTable) -> Translation {
        let mut ids = Translation { ids: Vec::with_capacity(other.len()) };
        for datum in other.data {
            let datum = match datum {
                // The items of a list were interned before it.
                Datum::List(items) => {
                    Datum::List(items.iter().map(|item| ids.translate(*item)).collect())
                }
                atom => atom,
            };
            let id = self.insert(datum);
            ids.ids.push(id);
        }
        ids
    }

    /// Returns the id of `value` without interning it, or `None` if it is neither in the table nor
    /// an inline integer.
    pub(crate) fn find(&self, value: &Value) -> Option<ValueId> {
        let datum = match value {
            Value::List(items) => {
                Datum::List(items.iter().map(|item| self.find(item)).collect::<Option<_>>()?)
            }
            Value::Int(int) => match ValueId::of_int(*int) {
                Some(id) => return Some(id),
                None => Datum::Atom(Value::Int(*int)),
            },
            atom => match canonical(atom) {
                int @ Value::Int(_) => return self.find(&int),
                atom => Datum::Atom(atom),
            },
        };
        self.data.get_index_of(&datum).map(|index| ValueId(index as u32))
    }

    /// Returns the value of `id`, or [`Value::Nil`] for [`ValueId::NOT_INTERNED`].
    pub(crate) fn get(&self, id: ValueId) -> Value {
        if let Some(int) = id.int() {
            return Value::Int(int);
        }
        match self.data.get_index(id.0 as usize) {
            Some(Datum::Atom(value)) => value.clone(),
            Some(Datum::List(items)) => Value::list(items.iter().map(|&item| self.get(item))),
            None => Value::Nil,
        }
    }

    /// Returns the item ids of a list, or `None` if `id` is not a list.
    pub(crate) fn items(&self, id: ValueId) -> Option<&[ValueId]> {
        match self.data.get_index(id.0 as usize) {
            Some(Datum::List(items)) => Some(items),
            _ => None,
        }
    }

    /// Borrows the value of `id`. Returns `None` for lists and inline integers.
    pub(crate) fn atom(&self, id: ValueId) -> Option<&Value> {
        match self.data.get_index(id.0 as usize) {
            Some(Datum::Atom(value)) => Some(value),
            _ => None,
        }
    }
}

/// Mapping from the ids of one table to those of another.
#[derive(Debug)]
pub(super) struct Translation {
    ids: Vec<ValueId>,
}

impl Translation {
    #[inline]
    pub(super) fn translate(&self, id: ValueId) -> ValueId {
        // Inline integers have the same id in every table.
        self.ids.get(id.0 as usize).copied().unwrap_or(id)
    }
}

/// Id of an interned function, node or process name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct NameId(pub(super) u32);

/// Interning table for the names of a history.
#[derive(Clone, Debug, Default)]
pub(super) struct NameTable {
    names: IndexSet<Arc<str>, FxBuildHasher>,
}

impl NameTable {
    pub(super) fn intern(&mut self, name: &Arc<str>) -> NameId {
        let known = self.names.get_index_of(name);
        let index = known.unwrap_or_else(|| self.names.insert_full(Arc::clone(name)).0);
        NameId(index as u32)
    }

    pub(super) fn len(&self) -> usize {
        self.names.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<str>> {
        self.names.iter()
    }

    /// Returns the name of `id`, which must come from this table.
    pub(super) fn get(&self, id: NameId) -> &Arc<str> {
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
        // The first three integers are inline. The table holds the others, plus nil.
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
