//! Splits the result of a get into the pieces that were put and appended.
//!
//! Concatenated text splits uniquely if no piece is a prefix of another (a prefix code). Histories
//! that do not meet this condition are left to other checking engines.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::UniqueValuesError;
use super::value_index::INITIAL_VALUE_INDEX;
use crate::history::value::intern::ValueId;
use crate::model::Call;
use crate::model::objects::kv::{Content, KeyOperation};

/// The strings or list items that were put or appended to a key, each with the number of its write.
#[derive(Debug)]
pub(super) struct WrittenPieces {
    pieces: PieceIndex,
    /// For each write number, whether a value can start with that write: it is a put, or the
    /// non-empty initial value.
    roots: Vec<bool>,
    repeated: RepeatedAppends,
}

/// For the first append of each value that several appends and no put wrote, the numbers of all
/// those appends. The first stands for them all in a [`PieceIndex`].
type RepeatedAppends = FxHashMap<u32, Vec<u32>>;

#[derive(Debug)]
enum PieceIndex {
    /// The written strings with their write numbers, sorted so that binary search finds the one
    /// that a text starts with.
    Text(Vec<TextPiece>),
    /// The write number of each list item, and the full list of each write that had several items.
    List(FxHashMap<ValueId, u32>, FxHashMap<u32, Arc<[ValueId]>>),
}

/// A string that was put or appended. Pieces are ordered by their text.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TextPiece {
    /// The [`sort_key`] of `text`, which decides most comparisons without a cache miss.
    key: u128,
    text: Arc<str>,
    write: u32,
}

impl TextPiece {
    /// Returns whether `text`, whose [`sort_key`] is `key`, starts with this piece.
    fn is_prefix_of(&self, text: &[u8], key: u128) -> bool {
        let length = self.text.len();
        let equal_bytes = (self.key ^ key).leading_zeros() as usize / 8;
        match length <= size_of::<u128>() {
            true => length <= equal_bytes.min(text.len()),
            false => text.starts_with(self.text.as_bytes()),
        }
    }
}

/// Returns the first 16 bytes of `text`, padded with zeros, as a big-endian number. A smaller number
/// implies a smaller text.
fn sort_key(text: &[u8]) -> u128 {
    u128::from_be_bytes(text.first_chunk().copied().unwrap_or_else(|| {
        let mut padded = [0; size_of::<u128>()];
        padded[..text.len()].copy_from_slice(text);
        padded
    }))
}

/// Sentinel write number for a string or item that a put and another operation wrote.
const AMBIGUOUS_WRITER: u32 = u32::MAX;

impl WrittenPieces {
    /// Collects the written strings or items from the initial value `start` and the writes in
    /// `calls`. Writes are numbered from 1.
    pub(super) fn new(
        start: &Content,
        calls: &[Call<KeyOperation>],
    ) -> Result<Self, UniqueValuesError> {
        let mut written: Vec<(&Content, u32)> = Vec::new();
        let mut roots = vec![false];
        if content_length(start) > 0 {
            roots[INITIAL_VALUE_INDEX as usize] = true;
            written.push((start, INITIAL_VALUE_INDEX));
        }
        for call in calls {
            let (KeyOperation::Put(content) | KeyOperation::Append(content)) = &call.operation
            else {
                continue;
            };
            if content_length(content) == 0 {
                return Err(UniqueValuesError::Unsupported);
            }
            written.push((content, roots.len() as u32));
            roots.push(matches!(call.operation, KeyOperation::Put(_)));
        }
        let mut repeated = RepeatedAppends::default();
        let mut merge = |first: u32, other: u32| {
            if first == AMBIGUOUS_WRITER || roots[first as usize] || roots[other as usize] {
                return AMBIGUOUS_WRITER;
            }
            repeated.entry(first).or_insert_with(|| vec![first]).push(other);
            first
        };
        let pieces = match start {
            Content::Text(_) => index_texts(&written, &mut merge)?,
            Content::List(_) => index_lists(&written, &mut merge),
            Content::Whole(_) | Content::Unseen => return Err(UniqueValuesError::Unsupported),
        };
        Ok(WrittenPieces { pieces, roots, repeated })
    }

    /// Returns all appends of the value that [`Self::append_at`] attributes to `append`, if there
    /// are several.
    pub(super) fn equal_appends(&self, append: u32) -> Option<&[u32]> {
        self.repeated.get(&append).map(Vec::as_slice)
    }

    /// Returns the number of appends that have the same value as another.
    pub(super) fn repeated_append_count(&self) -> usize {
        self.repeated.values().map(Vec::len).sum()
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
                let key = sort_key(rest);
                let after = pieces.partition_point(|piece| match piece.key == key {
                    true => piece.text.as_bytes() <= rest,
                    false => piece.key < key,
                });
                let begins = pieces[..after].last().filter(|piece| piece.is_prefix_of(rest, key));
                begins.map(|piece| (piece.write, position + piece.text.len()))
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

/// Indexes strings. `merge` returns the write number that stands for two writes of the same one.
fn index_texts(
    written: &[(&Content, u32)],
    merge: &mut dyn FnMut(u32, u32) -> u32,
) -> Result<PieceIndex, UniqueValuesError> {
    let mut pieces = Vec::with_capacity(written.len());
    for &(content, write) in written {
        let Content::Text(text) = content else { return Err(UniqueValuesError::Unsupported) };
        pieces.push(TextPiece { key: sort_key(text.as_bytes()), text: Arc::clone(text), write });
    }
    pieces.sort_unstable();
    pieces.dedup_by(|later, earlier| {
        let is_same = later.key == earlier.key && later.text == earlier.text;
        if is_same {
            earlier.write = merge(earlier.write, later.write);
        }
        is_same
    });
    let is_prefix = |pair: &[TextPiece]| pair[0].is_prefix_of(pair[1].text.as_bytes(), pair[1].key);
    match pieces.windows(2).any(is_prefix) {
        true => Err(UniqueValuesError::Unsupported),
        false => Ok(PieceIndex::Text(pieces)),
    }
}

/// Like [`index_texts`], for the items of lists.
fn index_lists(written: &[(&Content, u32)], merge: &mut dyn FnMut(u32, u32) -> u32) -> PieceIndex {
    let mut writers = FxHashMap::default();
    let mut full_lists = FxHashMap::default();
    for &(content, slot) in written {
        let Content::List(items) = content else { continue };
        for item in items.iter() {
            let writer = writers.entry(*item).or_insert(slot);
            if *writer != slot {
                *writer = merge(*writer, slot);
            }
        }
        if items.len() > 1 {
            full_lists.insert(slot, Arc::clone(items));
        }
    }
    PieceIndex::List(writers, full_lists)
}
