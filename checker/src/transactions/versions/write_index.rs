//! An index of all writes by key and value.

use crate::history::operation::Outcome;
use crate::transactions::graph::jagged_array::JaggedArray;
use crate::transactions::input::error::InvalidHistory;
use crate::transactions::input::history::{Datum, History, Op, OpKind};

/// A write of one value, and its transaction.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct IndexedWrite {
    pub(crate) datum: Datum,
    pub(crate) txn: u32,
    /// Number of earlier writes to this key in the same transaction. The top two bits hold the
    /// flags [`FINAL_WRITE_FLAG`] and [`ABORTED_FLAG`].
    ordinal: u32,
}

const FINAL_WRITE_FLAG: u32 = 1 << 31;
const ABORTED_FLAG: u32 = 1 << 30;

impl IndexedWrite {
    /// Returns whether this is the last write to the key within its transaction.
    pub(crate) fn is_final_write(&self) -> bool {
        self.ordinal & FINAL_WRITE_FLAG != 0
    }

    /// Returns whether the transaction aborted.
    pub(crate) fn has_failed(&self) -> bool {
        self.ordinal & ABORTED_FLAG != 0
    }

    /// Returns the number of earlier writes to the key in the same transaction.
    pub(crate) fn ordinal(&self) -> u32 {
        self.ordinal & !(FINAL_WRITE_FLAG | ABORTED_FLAG)
    }
}

/// All writes, grouped by key and sorted by value.
#[derive(Clone, Debug, Default)]
pub(crate) struct WriteIndex {
    writes: JaggedArray<IndexedWrite>,
}

impl WriteIndex {
    /// Collects the writes of `history`.
    pub(crate) fn new(history: &History) -> Self {
        let keys = history.keys.len();
        let mut found: Vec<(u32, IndexedWrite)> = Vec::new();
        // For each key, the index in `found` of its last write, which may be from an earlier
        // transaction.
        let mut latest = vec![u32::MAX; keys];
        for txn in 0..history.txns.len() as u32 {
            let failed = history.txns[txn as usize].outcome == Outcome::Fail;
            for op in history.ops_of(txn).iter().filter(|op| op.kind.is_write()) {
                let mut ordinal = 0;
                if let Some((_, before)) = found.get_mut(latest[op.key as usize] as usize)
                    && before.txn == txn
                {
                    before.ordinal &= !FINAL_WRITE_FLAG;
                    ordinal = before.ordinal() + 1;
                }
                latest[op.key as usize] = found.len() as u32;
                let ordinal = ordinal | FINAL_WRITE_FLAG | if failed { ABORTED_FLAG } else { 0 };
                found.push((op.key, IndexedWrite { datum: op.datum, txn, ordinal }));
            }
        }
        let mut writes = JaggedArray::new(keys, found.iter().copied());
        drop(found);
        for key in 0..keys as u32 {
            let row = writes.row_mut(key);
            // If a failed transaction wrote the same value, sort it last, so that reads resolve to
            // the other write.
            let order = |write: &IndexedWrite| {
                (write.datum, write.has_failed(), std::cmp::Reverse(write.ordinal()))
            };
            if !row.is_sorted_by_key(order) {
                row.sort_unstable_by_key(order);
            }
        }
        WriteIndex { writes }
    }

    /// Returns the pairs of writes that a read cannot tell apart by their value, with their key.
    pub(crate) fn repeats(
        &self,
        history: &History,
    ) -> impl Iterator<Item = (u32, &[IndexedWrite])> {
        let pairs = (0..history.keys.len() as u32)
            .flat_map(|key| self.of_key(key).windows(2).map(move |pair| (key, pair)));
        pairs.filter(|(key, pair)| {
            let is_same = pair[0].datum == pair[1].datum && !pair[1].has_failed();
            is_same && (pair[0].txn != pair[1].txn || is_append(history, *key, &pair[0]))
        })
    }

    /// Checks that each value identifies a write.
    ///
    /// # Errors
    ///
    /// Returns [`InvalidHistory::WrittenTwice`] if one does not.
    pub(crate) fn check_unique(&self, history: &History) -> Result<(), InvalidHistory> {
        let Some((key, twice)) = self.repeats(history).next() else { return Ok(()) };
        let mut lines = [twice[0].txn, twice[1].txn].map(|txn| history.txns[txn as usize].line);
        lines.sort_unstable();
        Err(InvalidHistory::WrittenTwice {
            line: lines[1],
            since: lines[0],
            key: history.keys.get(key).clone(),
            value: history.data.value(twice[0].datum),
        })
    }

    /// Returns the writes to `key`, sorted by value.
    pub(crate) fn of_key(&self, key: u32) -> &[IndexedWrite] {
        self.writes.row(key)
    }

    /// Returns the position of the first write to `key` among all writes.
    pub(crate) fn first_index_of(&self, key: u32) -> u32 {
        self.writes.start(key)
    }

    /// Returns the total number of writes.
    pub(crate) fn len(&self) -> usize {
        self.writes.len()
    }

    /// Like [`find`](Self::find), but prefers another transaction's write to one by `reader`.
    #[inline]
    pub(crate) fn find_for(&self, reader: u32, key: u32, datum: Datum) -> Option<u32> {
        let first = self.find(key, datum)?;
        let mut equal =
            self.of_key(key)[first as usize..].iter().take_while(|write| write.datum == datum);
        Some(first + equal.position(|write| write.txn != reader).unwrap_or(0) as u32)
    }

    /// Returns the position of the write of `datum` among the writes to `key`.
    #[inline]
    pub(crate) fn find(&self, key: u32, datum: Datum) -> Option<u32> {
        let row = self.writes.row(key);
        let first = row.first()?.datum;
        // Values are usually consecutive integers, so try direct indexing first.
        let guess = usize::try_from(datum.wrapping_sub(first)).ok();
        if let Some(guess) = guess
            && row.get(guess).is_some_and(|write| write.datum == datum)
            && (guess == 0 || row[guess - 1].datum != datum)
        {
            return Some(guess as u32);
        }
        let position = row.partition_point(|write| write.datum < datum);
        (row.get(position)?.datum == datum).then_some(position as u32)
    }
}

fn is_append(history: &History, key: u32, write: &IndexedWrite) -> bool {
    let appends = |op: &Op| op.kind == OpKind::Append && op.key == key && op.datum == write.datum;
    history.ops_of(write.txn).iter().any(appends)
}
