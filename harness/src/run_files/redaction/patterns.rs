//! Finds any of many texts, each character of which may be written plainly or as an escape sequence.
//!
//! Encoders differ in which characters they escape, so a list of encoded texts would miss some.
//! The texts are kept in a trie instead, and the search follows both readings of each sequence.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::escapes;
use super::secret::Reach;

/// Maximum number of nodes, which bounds the memory to 256 MiB.
const MAX_NODES: usize = 8 << 20;
/// The index of the root. As a link, it means that there is no node.
const ROOT: u32 = 0;
/// Number of bytes before a match that decide whether it starts a word.
pub(super) const CONTEXT_BYTES: usize = 16;

/// A set of labelled texts. Adding one takes time in proportion to its length.
#[derive(Clone)]
pub(super) struct Patterns {
    nodes: Vec<Node>,
    /// Whether a match can start with each pair of bytes. This rules out most of a log quickly.
    can_start: Vec<[bool; 256]>,
    /// Length of the longest text, in bytes.
    longest: usize,
}

#[derive(Clone, Default)]
struct Node {
    byte: u8,
    first_child: u32,
    next_sibling: u32,
    /// The label of the text that ends here.
    label: Option<Arc<Label>>,
}

/// What replaces a text, and where.
pub(super) struct Label {
    pub(super) text: Arc<str>,
    pub(super) reach: Reach,
}

/// An occurrence of a text.
pub(super) struct Match<'a> {
    pub(super) start: usize,
    pub(super) end: usize,
    pub(super) label: &'a Label,
}

/// The error for a text that would exceed [`MAX_NODES`].
pub(super) struct Full;

/// A reading of the searched bytes before `end`, which leads to `node`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Reading {
    node: u32,
    end: usize,
}

impl Default for Patterns {
    fn default() -> Self {
        let mut can_start = vec![[false; 256]; 256];
        for byte in escapes::FIRST_BYTES {
            can_start[usize::from(byte)] = [true; 256];
        }
        Patterns { nodes: vec![Node::default()], can_start, longest: 0 }
    }
}

impl Patterns {
    /// Adds `text`, which has at least two bytes. If it is already present, it keeps its label unless
    /// the new one reaches further.
    pub(super) fn insert(&mut self, text: &str, label: &Arc<Label>) -> Result<(), Full> {
        let [first, second, ..] = *text.as_bytes() else { return Ok(()) };
        let mut node = ROOT;
        for byte in text.bytes() {
            node = self.child(node, byte).map_or_else(|| self.add_child(node, byte), Ok)?;
        }
        let current = &mut self.nodes[node as usize].label;
        if current.as_ref().is_none_or(|current| current.reach < label.reach) {
            *current = Some(label.clone());
        }
        for next in [second].into_iter().chain(escapes::FIRST_BYTES).chain(escapes::QUOTES) {
            self.can_start[usize::from(first)][usize::from(next)] = true;
        }
        self.longest = self.longest.max(text.len());
        Ok(())
    }

    /// Returns the longest of the first matches in `bytes` that start at `from` or later, among the
    /// texts that have at least this `reach`.
    pub(super) fn find(&self, bytes: &[u8], from: usize, reach: Reach) -> Option<Match<'_>> {
        let mut next = from;
        while let Some(start) = self.next_start(bytes, next) {
            let matches = self.matches_at(bytes, start).into_iter();
            let wanted = matches.filter(|found| found.label.reach >= reach);
            if let Some(found) = wanted.max_by_key(|found| found.end) {
                return Some(found);
            }
            next = start + 1;
        }
        None
    }

    /// Returns the labels of all texts that occur in `bytes`.
    pub(super) fn labels_in(&self, bytes: &[u8]) -> BTreeSet<&str> {
        let starts = std::iter::successors(self.next_start(bytes, 0), |start| {
            self.next_start(bytes, start + 1)
        });
        let matches = starts.flat_map(|start| self.matches_at(bytes, start));
        matches.map(|found| &*found.label.text).collect()
    }

    /// Returns the length of the start of `bytes` in which no match begins that further bytes could
    /// complete or extend. Each line of a text is a text too, so a complete line is always settled.
    pub(super) fn settled_length(&self, bytes: &[u8]) -> usize {
        let earliest = bytes.len().saturating_sub((self.longest + 1) * escapes::MAX_LENGTH);
        let last_line = bytes[earliest..].iter().rposition(|byte| *byte == b'\n');
        let is_cut_short = |end: usize| escapes::may_be_incomplete(&bytes[end..]);
        let may_continue = |start: &usize| {
            let mut may_continue = is_cut_short(*start);
            self.read_from(bytes, *start, |reading| may_continue |= is_cut_short(reading.end));
            may_continue
        };
        let mut starts = last_line.map_or(earliest, |end| earliest + end + 1)..bytes.len();
        starts.find(may_continue).unwrap_or(bytes.len())
    }

    fn next_start(&self, bytes: &[u8], from: usize) -> Option<usize> {
        // Iterators and indexing a `Vec` would make an unoptimised build several times slower.
        let (can_start, mut start) = (&self.can_start[..], from);
        while start + 1 < bytes.len() {
            if can_start[bytes[start] as usize][bytes[start + 1] as usize] {
                return Some(start);
            }
            start += 1;
        }
        None
    }

    fn matches_at(&self, bytes: &[u8], start: usize) -> Vec<Match<'_>> {
        let mut matches = Vec::new();
        self.read_from(bytes, start, |Reading { node, end }| {
            if let Some(label) = self.nodes[node as usize].label.as_deref()
                && (label.reach != Reach::WholeWords || is_whole_word(bytes, start, end))
            {
                matches.push(Match { start, end, label });
            }
        });
        matches
    }

    /// Calls `visit` for every reading of the bytes from `start` that is the beginning of a text.
    fn read_from(&self, bytes: &[u8], start: usize, mut visit: impl FnMut(Reading)) {
        // Without `seen`, a run of backslashes would have exponentially many readings.
        let (mut pending, mut seen) = (Vec::new(), BTreeSet::new());
        let mut plain = Some(Reading { node: ROOT, end: start });
        while let Some(Reading { node, end }) = plain.take().or_else(|| pending.pop()) {
            let Some(&byte) = bytes.get(end) else { continue };
            if let Some(escape) = escapes::read(&bytes[end..])
                && let Some(next) =
                    escape.bytes.iter().try_fold(node, |node, byte| self.child(node, *byte))
                && next != ROOT
            {
                let escaped = Reading { node: next, end: end + escape.length };
                if next != node {
                    visit(escaped);
                }
                if seen.insert(escaped) {
                    pending.push(escaped);
                }
            }
            plain = self.child(node, byte).map(|node| Reading { node, end: end + 1 });
            if let Some(reading) = plain {
                visit(reading);
            }
        }
    }

    fn child(&self, parent: u32, byte: u8) -> Option<u32> {
        let mut child = self.nodes[parent as usize].first_child;
        while child != ROOT && self.nodes[child as usize].byte != byte {
            child = self.nodes[child as usize].next_sibling;
        }
        (child != ROOT).then_some(child)
    }

    fn add_child(&mut self, parent: u32, byte: u8) -> Result<u32, Full> {
        if self.nodes.len() >= MAX_NODES {
            return Err(Full);
        }
        let child = self.nodes.len() as u32;
        let next_sibling = std::mem::replace(&mut self.nodes[parent as usize].first_child, child);
        self.nodes.push(Node { byte, next_sibling, ..Node::default() });
        Ok(child)
    }
}

/// Returns whether no letter or digit adjoins `bytes[start..end]`. Those that end an escape sequence or
/// a terminal's code for a colour do not count.
fn is_whole_word(bytes: &[u8], start: usize, end: usize) -> bool {
    let before = &bytes[start.saturating_sub(CONTEXT_BYTES)..start];
    let ends_sequence = |rest: &[u8]| match rest {
        [0x1b, b'[', codes @ .., b'm'] => !codes.iter().any(u8::is_ascii_alphabetic),
        _ => escapes::read(rest).is_some_and(|escape| escape.length == rest.len()),
    };
    let starts_word = !before.last().is_some_and(u8::is_ascii_alphanumeric)
        || (0..before.len()).any(|first| ends_sequence(&before[first..]));
    starts_word && !bytes.get(end).is_some_and(u8::is_ascii_alphanumeric)
}
