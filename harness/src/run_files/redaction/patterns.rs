//! Finds any of many texts, each character of which may be written plainly or as an escape sequence.
//!
//! Encoders differ in which characters they escape, so a list of encoded texts would miss some.
//! The texts are kept in a trie instead, and the search follows both readings of each sequence.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::escapes;

/// Maximum number of nodes, which bounds the memory to 256 MiB.
const MAX_NODES: usize = 8 << 20;
/// The index of the root. As a link, it means that there is no node.
const ROOT: u32 = 0;

/// A set of labelled texts. Adding one takes time in proportion to its length.
#[derive(Clone)]
pub(super) struct Patterns {
    nodes: Vec<Node>,
    /// Whether a match can start with each byte.
    can_start: [bool; 256],
    /// Length of the longest text, in bytes.
    longest: usize,
}

#[derive(Clone, Default)]
struct Node {
    byte: u8,
    first_child: u32,
    next_sibling: u32,
    /// The label of the text that ends here.
    label: Option<Arc<str>>,
}

/// An occurrence of a text.
pub(super) struct Match<'a> {
    pub(super) start: usize,
    pub(super) end: usize,
    pub(super) label: &'a str,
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
        let mut can_start = [false; 256];
        for byte in escapes::FIRST_BYTES {
            can_start[usize::from(byte)] = true;
        }
        Patterns { nodes: vec![Node::default()], can_start, longest: 0 }
    }
}

impl Patterns {
    /// Adds `text`. If it is already present, it keeps its label.
    pub(super) fn insert(&mut self, text: &str, label: &Arc<str>) -> Result<(), Full> {
        let Some(first) = text.bytes().next() else { return Ok(()) };
        let mut node = ROOT;
        for byte in text.bytes() {
            node = self.child(node, byte).map_or_else(|| self.add_child(node, byte), Ok)?;
        }
        self.nodes[node as usize].label.get_or_insert_with(|| label.clone());
        self.can_start[usize::from(first)] = true;
        self.longest = self.longest.max(text.len());
        Ok(())
    }

    /// Returns the length in bytes of the longest text, if all its characters are escaped.
    pub(super) fn longest_match(&self) -> usize {
        self.longest * escapes::MAX_LENGTH
    }

    /// Returns the longest of the first matches in `bytes` that start at `from` or later.
    pub(super) fn find(&self, bytes: &[u8], from: usize) -> Option<Match<'_>> {
        let mut start = from;
        while start < bytes.len() {
            if self.can_start[bytes[start] as usize]
                && let Some(found) =
                    self.matches_at(bytes, start).into_iter().max_by_key(|found| found.end)
            {
                return Some(found);
            }
            start += 1;
        }
        None
    }

    /// Returns the labels of all texts that occur in `bytes`.
    pub(super) fn labels_in(&self, bytes: &[u8]) -> BTreeSet<&str> {
        let starts = (0..bytes.len()).filter(|start| self.can_start[usize::from(bytes[*start])]);
        starts.flat_map(|start| self.matches_at(bytes, start)).map(|found| found.label).collect()
    }

    fn matches_at(&self, bytes: &[u8], start: usize) -> Vec<Match<'_>> {
        let mut matches = Vec::new();
        let mut record = |Reading { node, end }| {
            if let Some(label) = self.nodes[node as usize].label.as_deref() {
                matches.push(Match { start, end, label });
            }
        };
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
                    record(escaped);
                }
                if seen.insert(escaped) {
                    pending.push(escaped);
                }
            }
            plain = self.child(node, byte).map(|node| Reading { node, end: end + 1 });
            if let Some(reading) = plain {
                record(reading);
            }
        }
        matches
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
