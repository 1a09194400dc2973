//! Splits the result of a get into the pieces that were put and appended.
//!
//! Concatenated text splits uniquely if no piece is a prefix of another (a prefix code). Histories
//! that do not meet this condition are left to other checking engines.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::ZoneError;
use super::slots::START;
use crate::history::ValueId;
use crate::model::{Call, Content, KvOperation};

/// The strings or list items that were put or appended to a key, each with the number of its write.
#[derive(Debug)]
pub(super) struct Tokens {
    pieces: Pieces,
    /// For each write number, whether a value can start with that write: it is a put, or the
    /// non-empty initial value.
    roots: Vec<bool>,
}

#[derive(Debug)]
enum Pieces {
    /// The written strings with their write numbers, sorted so that binary search finds the one
    /// that a text starts with.
    Text(Vec<(Arc<str>, u32)>),
    /// The write number of each list item, and the full list of each write that had several items.
    List(FxHashMap<ValueId, u32>, FxHashMap<u32, Arc<[ValueId]>>),
}

/// Sentinel write number for a string or item that two operations wrote.
const AMBIGUOUS: u32 = u32::MAX;

impl Tokens {
    /// Collects the written strings or items from the initial value `start` and the writes in
    /// `calls`. Writes are numbered from 1.
    pub(super) fn new(start: &Content, calls: &[Call<KvOperation>]) -> Result<Self, ZoneError> {
        let mut written: Vec<(&Content, u32)> = Vec::new();
        let mut roots = vec![false];
        if length(start) > 0 {
            roots[START as usize] = true;
            written.push((start, START));
        }
        for call in calls {
            let (KvOperation::Put(content) | KvOperation::Append(content)) = &call.operation else {
                continue;
            };
            if length(content) == 0 {
                return Err(ZoneError::Unsupported);
            }
            written.push((content, roots.len() as u32));
            roots.push(matches!(call.operation, KvOperation::Put(_)));
        }
        let pieces = match start {
            Content::Text(_) => texts(&written)?,
            Content::List(_) => lists(&written),
            Content::Whole(_) | Content::Unseen => return Err(ZoneError::Unsupported),
        };
        Ok(Tokens { pieces, roots })
    }

    /// Returns the number of writes, counting the initial value as one.
    pub(super) fn slots(&self) -> usize {
        self.roots.len()
    }

    /// Returns the number of the put (or initial value) that `content` starts with, and the length
    /// of that put's value. Returns `None` if none matches.
    pub(super) fn root(&self, content: &Content) -> Result<Option<(u32, usize)>, ZoneError> {
        let starts_empty = !self.roots[START as usize];
        match self.at(content, 0)? {
            Some((slot, end)) if self.roots[slot as usize] => Ok(Some((slot, end))),
            Some(_) if starts_empty => Ok(Some((START, 0))),
            None if starts_empty && length(content) == 0 => Ok(Some((START, 0))),
            Some(_) | None => Ok(None),
        }
    }

    /// Returns the number of the append whose value appears in `content` at `position`, and the
    /// position at which that value ends. Returns `None` if no append matches.
    pub(super) fn appended(
        &self,
        content: &Content,
        position: usize,
    ) -> Result<Option<(u32, usize)>, ZoneError> {
        let piece = self.at(content, position)?;
        Ok(piece.filter(|&(slot, _)| !self.roots[slot as usize]))
    }

    /// Returns the number of the write whose value appears in `content` at `position`, and the
    /// position at which that value ends.
    fn at(&self, content: &Content, position: usize) -> Result<Option<(u32, usize)>, ZoneError> {
        let found = match (&self.pieces, content) {
            (Pieces::Text(pieces), Content::Text(text)) => {
                let rest = &text.as_bytes()[position..];
                let after = pieces.partition_point(|(piece, _)| piece.as_bytes() <= rest);
                let begins = after.checked_sub(1).map(|before| &pieces[before]);
                let begins = begins.filter(|(piece, _)| rest.starts_with(piece.as_bytes()));
                begins.map(|(piece, slot)| (*slot, position + piece.len()))
            }
            (Pieces::List(writers, full_lists), Content::List(items)) => {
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
            Some((AMBIGUOUS, _)) => Err(ZoneError::Unsupported),
            _ => Ok(found),
        }
    }
}

/// Returns the length of `content`, in bytes or items.
pub(super) fn length(content: &Content) -> usize {
    match content {
        Content::Text(text) => text.len(),
        Content::List(items) => items.len(),
        Content::Whole(_) | Content::Unseen => 0,
    }
}

fn texts(written: &[(&Content, u32)]) -> Result<Pieces, ZoneError> {
    let mut pieces: Vec<(Arc<str>, u32)> = Vec::with_capacity(written.len());
    for (content, slot) in written {
        let Content::Text(text) = content else { return Err(ZoneError::Unsupported) };
        pieces.push((Arc::clone(text), *slot));
    }
    pieces.sort_unstable();
    pieces.dedup_by(|later, earlier| {
        let is_same = later.0 == earlier.0;
        if is_same {
            earlier.1 = AMBIGUOUS;
        }
        is_same
    });
    let is_prefix = |pair: &[(Arc<str>, u32)]| pair[1].0.starts_with(&*pair[0].0);
    match pieces.windows(2).any(is_prefix) {
        true => Err(ZoneError::Unsupported),
        false => Ok(Pieces::Text(pieces)),
    }
}

fn lists(written: &[(&Content, u32)]) -> Pieces {
    let mut writers = FxHashMap::default();
    let mut full_lists = FxHashMap::default();
    for &(content, slot) in written {
        let Content::List(items) = content else { continue };
        for item in items.iter() {
            let writer = writers.entry(*item).or_insert(slot);
            if *writer != slot {
                *writer = AMBIGUOUS;
            }
        }
        if items.len() > 1 {
            full_lists.insert(slot, Arc::clone(items));
        }
    }
    Pieces::List(writers, full_lists)
}
