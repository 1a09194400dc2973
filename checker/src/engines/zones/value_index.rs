//! Maps register values to table indices, without hashing if their IDs are dense.

use indexmap::IndexSet;
use rustc_hash::FxBuildHasher;

use super::UniqueValuesError;
use super::operation_source::OperationSource;
use crate::history::value::intern::ValueId;

/// Value IDs are used directly as table indices if their range has at most this many IDs per
/// operation. Sparser IDs are hashed.
const MAX_DENSE_IDS_PER_OP: usize = 4;

/// The table index of the register's initial value.
pub(super) const INITIAL_VALUE_INDEX: u32 = 0;

/// A mapping between register values and table indices. Values that are never written may share an
/// index, because an operation that needs any of them is impossible.
#[derive(Debug)]
pub(super) enum ValueIndexMap {
    /// The value IDs are dense. The initial value has index 0, and the written values follow in ID
    /// order from `min_id`. The last index is for all IDs outside their range.
    Dense {
        /// The initial value.
        start: ValueId,
        /// The smallest ID of any other written value.
        min_id: u32,
        /// Number of table indices.
        count: usize,
    },
    /// The value IDs are sparse. A value's table index is its position in this set, or else the
    /// set's length.
    Sparse(IndexSet<ValueId, FxBuildHasher>),
}

impl ValueIndexMap {
    /// Assigns table indices to the initial value and to the values that `rows` write.
    pub(super) fn new(
        start: ValueId,
        rows: &impl OperationSource,
    ) -> Result<Self, UniqueValuesError> {
        let (mut min_id, mut max_id) = (u32::MAX, 0);
        for_each_written_value(rows, |value| {
            if value != start {
                (min_id, max_id) = (min_id.min(value.0), max_id.max(value.0));
            }
        })?;
        let count = (max_id + 1).saturating_sub(min_id) as usize + 2;
        if count / MAX_DENSE_IDS_PER_OP <= rows.len() {
            return Ok(ValueIndexMap::Dense { start, min_id, count });
        }
        let mut values = IndexSet::from_iter([start]);
        for_each_written_value(rows, |value| {
            values.insert(value);
        })?;
        Ok(ValueIndexMap::Sparse(values))
    }

    /// Returns the number of table indices.
    pub(super) fn len(&self) -> usize {
        match self {
            ValueIndexMap::Dense { count, .. } => *count,
            ValueIndexMap::Sparse(values) => values.len() + 1,
        }
    }

    /// Returns the table index of `value`.
    #[inline]
    pub(super) fn of(&self, value: ValueId) -> usize {
        match self {
            ValueIndexMap::Dense { start, .. } if value == *start => INITIAL_VALUE_INDEX as usize,
            ValueIndexMap::Dense { min_id, count, .. } => {
                (value.0.wrapping_sub(*min_id) as usize).min(count - 2) + 1
            }
            ValueIndexMap::Sparse(values) => values.get_index_of(&value).unwrap_or(values.len()),
        }
    }

    /// Returns the initial or written value with the table index `slot`.
    pub(super) fn value(&self, slot: usize) -> ValueId {
        match self {
            ValueIndexMap::Dense { start, .. } if slot == INITIAL_VALUE_INDEX as usize => *start,
            ValueIndexMap::Dense { min_id, .. } => ValueId(min_id + slot as u32 - 1),
            ValueIndexMap::Sparse(values) => values[slot],
        }
    }
}

/// Visits every value that an operation writes, including repeats.
#[inline]
fn for_each_written_value(
    rows: &impl OperationSource,
    mut visit: impl FnMut(ValueId),
) -> Result<(), UniqueValuesError> {
    rows.for_each_operation(|_, call| {
        call.operation.produces().into_iter().for_each(&mut visit);
        Ok(())
    })
}
