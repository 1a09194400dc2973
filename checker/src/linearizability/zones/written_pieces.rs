//! Splits the result of a get into the pieces that were put and appended.
//!
//! Concatenated text splits uniquely if no piece is a prefix of another (a prefix code). Histories
//! that do not meet this condition are left to other checking engines.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::UniqueValuesError;
use super::value_index::INITIAL_VALUE_INDEX;
use crate::history::ValueId;
use crate::model::{Call, Content, KvOperation};

/// The strings or list items that were put or appended to a key, each with the number of its write.
#[derive(Debug)]
pub(super) struct WrittenPieces {
    pieces: PieceIndex,
    /// For each write number, whether a value can start with that write: it is a put, or the
    /// non-empty initial value.
    roots: Vec<bool>,
}

#[derive(Debug)]
enum PieceIndex {
    /// The written strings with their write numbers, sorted so that binary search finds the one
    /// that a text starts with.
    Text(Vec<(Arc<str>, u32)>),
    /// The write number of each list item, and the full list of each write that had several items.
    List(FxHashMap<ValueId, u32>, FxHashMap<u32, Arc<[ValueId]>>),
}

/// Sentinel write number for a string or item that two operations wrote.
const AMBIGUOUS_WRITER: u32 = u32::MAX;

impl WrittenPieces {
    /// Collects the written strings or items from the initial value `start` and the writes in
    /// `calls`. Writes are numbered from 1.
    pub(super) fn new(
        start: &Content,
        calls: &[Call<KvOperation>],
    ) -> Result<Self, UniqueValuesError> {
        let mut written: Vec<(&Content, u32)> = Vec::new();
        let mut roots = vec![false];
        if content_length(start) > 0 {
            roots[INITIAL_VALUE_INDEX as usize] = true;
            written.push((start, INITIAL_VALUE_INDEX));
        }
        for call in calls {
            let (KvOperation::Put(content) | KvOperation::Append(content)) = &call.operation else {
                continue;
            };
            if content_length(content) == 0 {
                return Err(UniqueValuesError::Unsupported);
            }
            written.push((content, roots.len() as u32));
            roots.push(matches!(call.operation, KvOperation::Put(_)));
        }
        let pieces = match start {
            Content::Text(_) => index_texts(&written)?,
            Content::List(_) => index_lists(&written),
            Content::Whole(_) | Content::Unseen => return Err(UniqueValuesError::Unsupported),
        };
        Ok(WrittenPieces { pieces, roots })
    }

    /// Returns the number of writes, counting the initial value as one.
    pub(super) fn write_count(&self) -> usize {
        self.roots.len()
    }

    /// Returns the number of the put (or initial value) that `content` starts with, and the length
    /// of that put's value. Returns `None` if none matches.
    pub(super) fn leading_put(
        &self,
        content: &Content,
    ) -> Result<Option<(u32, usize)>, UniqueValuesError> {
        let starts_empty = !self.roots[INITIAL_VALUE_INDEX as usize];
        match self.write_at(content, 0)? {
            Some((slot, end)) if self.roots[slot as usize] => Ok(Some((slot, end))),
            Some(_) if starts_empty => Ok(Some((INITIAL_VALUE_INDEX, 0))),
            None if starts_empty && content_length(content) == 0 => {
                Ok(Some((INITIAL_VALUE_INDEX, 0)))
            }
            Some(_) | None => Ok(None),
        }
    }

    /// Returns the number of the append whose value appears in `content` at `position`, and the
    /// position at which that value ends. Returns `None` if no append matches.
    pub(super) fn append_at(
        &self,
        content: &Content,
        position: usize,
    ) -> Result<Option<(u32, usize)>, UniqueValuesError> {
        let piece = self.write_at(content, position)?;
        Ok(piece.filter(|&(slot, _)| !self.roots[slot as usize]))
    }

    /// Returns the number of the write whose value appears in `content` at `position`, and the
    /// position at which that value ends.
    fn write_at(
        &self,
        content: &Content,
        position: usize,
    ) -> Result<Option<(u32, usize)>, UniqueValuesError> {
        let found = match (&self.pieces, content) {
            (PieceIndex::Text(pieces), Content::Text(text)) => {
                let rest = &text.as_bytes()[position..];
                let after = pieces.partition_point(|(piece, _)| piece.as_bytes() <= rest);
                let begins = after.checked_sub(1).map(|before| &pieces[before]);
                let begins = begins.filter(|(piece, _)| rest.starts_with(piece.as_bytes()));
                begins.map(|(piece, slot)| (*slot, position + piece.len()))
            }
            (PieceIndex::List(writers, full_lists), Content::List(items)) => {
                let rest = &items[position..];
                let slot = rest.first().and_then(|item| writers.get(item)).copied();
                let whole = slot.and_then(|slot| full_lists.get(&slot));
                let len = whole.map_or(1, |whole| whole.len());
                let fits = whole.is_none_or(|whole| rest.starts_with(whole));
                slot.filter(|_| fits).map(|slot| (slot, position + len))
            }
            _ => None,
        };
        match found {
            Some((AMBIGUOUS_WRITER, _)) => Err(UniqueValuesError::Unsupported),
            _ => Ok(found),
        }
    }
}

/// Returns the length of `content`, in bytes or items.
pub(super) fn content_length(content: &Content) -> usize {
    match content {
        Content::Text(text) => text.len(),
        Content::List(items) => items.len(),
        Content::Whole(_) | Content::Unseen => 0,
    }
}

fn index_texts(written: &[(&Content, u32)]) -> Result<PieceIndex, UniqueValuesError> {
    let mut pieces: Vec<(Arc<str>, u32)> = Vec::with_capacity(written.len());
    for (content, slot) in written {
        let Content::Text(text) = content else { return Err(UniqueValuesError::Unsupported) };
        pieces.push((Arc::clone(text), *slot));
    }
    pieces.sort_unstable();
    pieces.dedup_by(|later, earlier| {
        let is_same = later.0 == earlier.0;
        if is_same {
            earlier.1 = AMBIGUOUS_WRITER;
        }
        is_same
    });
    let is_prefix = |pair: &[(Arc<str>, u32)]| pair[1].0.starts_with(&*pair[0].0);
    match pieces.windows(2).any(is_prefix) {
        true => Err(UniqueValuesError::Unsupported),
        false => Ok(PieceIndex::Text(pieces)),
    }
}

fn index_lists(written: &[(&Content, u32)]) -> PieceIndex {
    let mut writers = FxHashMap::default();
    let mut full_lists = FxHashMap::default();
    for &(content, slot) in written {
        let Content::List(items) = content else { continue };
        for item in items.iter() {
            let writer = writers.entry(*item).or_insert(slot);
            if *writer != slot {
                *writer = AMBIGUOUS_WRITER;
            }
        }
        if items.len() > 1 {
            full_lists.insert(slot, Arc::clone(items));
        }
    }
    PieceIndex::List(writers, full_lists)
}
