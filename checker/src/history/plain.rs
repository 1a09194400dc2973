//! Fast path for simple ("plain") JSON lines.
//!
//! Nearly every line of a large recording contains only integers, short strings and short lists of
//! those, so it can be matched 16 bytes at a time instead of parsed. Fields may come in any order;
//! the order of the previous line is tried first. All other lines fall back to
//! [`Json`](super::json::Json), and both parsers must agree on every line that this one accepts.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::batch::{Actor, Batch, Row, Tables};
use super::draft::known_function;
use super::event::EventType;
use super::intern::{NameId, ValueId};
use super::mapping::Field;
use super::syntax::MAX_ITEMS;
use super::value::Value;

/// The field whose value follows a [`Label`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Slot {
    Index,
    Time,
    Process,
    Type,
    F,
    Key,
    Value,
    Node,
    Error,
    /// An unknown field. The flag is whether it was already reported as unused.
    Other(bool),
    /// End of the line.
    End,
}

/// The text between two values, such as `, "time":`, or before the first, or after the last.
#[derive(Debug)]
struct Label {
    /// The first 16 bytes of `text`. `mask` selects the bytes that are in use.
    head: u128,
    mask: u128,
    text: Box<[u8]>,
    slot: Slot,
    /// Flags for detecting duplicates: one bit per known field, and one for the opening brace.
    bits: u16,
    /// Index of the label that followed this one last time.
    next: usize,
}

/// Flag for labels that start a line.
const LINE_START: u16 = 1 << 15;

impl Label {
    /// Parses the label at the beginning of `rest`.
    fn parse(rest: &[u8]) -> Option<Label> {
        let after = &mut { rest };
        let is_end = literal(after, b"}\n").or_else(|| literal(after, b"}\r\n")).is_some();
        let (slot, bits) = if is_end { (Slot::End, 0) } else { Label::field(after)? };
        let text = &rest[..rest.len() - after.len()];
        let mask = u128::MAX >> (8 * 16_usize.saturating_sub(text.len()));
        Some(Label { head: head(text), mask, text: text.into(), slot, bits, next: 0 })
    }

    /// Consumes a brace or comma followed by a field name and its colon.
    fn field(rest: &mut &[u8]) -> Option<(Slot, u16)> {
        let opens =
            literal(rest, b"{").map(|()| LINE_START).or_else(|| literal(rest, b",").map(|()| 0))?;
        skip_space(rest);
        let name = word(rest)?;
        literal(rest, b":")?;
        let (slot, bit) = match name {
            b"index" => (Slot::Index, 1),
            b"time" => (Slot::Time, 1 << 1),
            b"process" => (Slot::Process, 1 << 2),
            b"type" => (Slot::Type, 1 << 3),
            b"f" => (Slot::F, 1 << 4),
            b"key" => (Slot::Key, 1 << 5),
            b"value" => (Slot::Value, 1 << 6),
            b"node" => (Slot::Node, 1 << 7),
            b"error" => (Slot::Error, 1 << 8),
            b"final?" => return None,
            // The general parser accepts these names in any case, so leave the line to it.
            _ if Field::of_event(str::from_utf8(name).ok()?).is_some() => return None,
            _ => (Slot::Other(false), 0),
        };
        Some((slot, bit | opens))
    }

    /// Returns whether `rest` starts with this label. `head` must be [`head`] of `rest`.
    #[inline]
    fn is_prefix_of(&self, rest: &[u8], head: u128) -> bool {
        head & self.mask == self.head && (self.text.len() <= 16 || rest.starts_with(&self.text))
    }

    /// Returns the name of the field.
    fn name(&self) -> &[u8] {
        self.text.split(|byte| *byte == b'"').nth(1).unwrap_or_default()
    }
}

/// Cache from the strings seen in one field to their parsed values.
#[derive(Debug)]
struct StringCache<T> {
    /// Direct-mapped cache of strings of at most 14 bytes, stored with their quotes.
    recent: [Option<(u128, T)>; 64],
    all: FxHashMap<Box<[u8]>, T>,
}

impl<T: Copy> StringCache<T> {
    fn new() -> Self {
        StringCache { recent: [None; 64], all: FxHashMap::default() }
    }

    /// Consumes a quoted string and returns its cached value, calling `new` on a cache miss.
    #[inline]
    fn take(&mut self, rest: &mut &[u8], mut new: impl FnMut(&[u8]) -> Option<T>) -> Option<T> {
        const ONES: u128 = u128::MAX / 0xff;
        let head = head(rest);
        // Turn quotes into zero bytes, except the opening one. The lowest set bit of `quotes` then
        // marks the closing quote.
        let zeroed = (head ^ (ONES * u128::from(b'"'))) | 1;
        let quotes = zeroed.wrapping_sub(ONES) & !zeroed & (ONES << 7);
        let quoted = head & (quotes ^ quotes.wrapping_sub(1));
        let hash = (quoted as u64 ^ (quoted >> 64) as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let position = (hash >> 58) as usize;
        if let Some((known, parsed)) = self.recent[position]
            && known == quoted
        {
            *rest = &rest[quotes.trailing_zeros() as usize / 8 + 1..];
            return Some(parsed);
        }
        let parsed = self.look_up(word(rest)?, &mut new)?;
        if quotes != 0 {
            self.recent[position] = Some((quoted, parsed));
        }
        Some(parsed)
    }

    fn look_up(&mut self, word: &[u8], new: &mut dyn FnMut(&[u8]) -> Option<T>) -> Option<T> {
        if let Some(known) = self.all.get(word) {
            return Some(*known);
        }
        let parsed = new(word)?;
        self.all.insert(word.into(), parsed);
        Some(parsed)
    }
}

/// Parser for plain lines, with caches of the labels and strings seen so far.
#[derive(Debug)]
pub(super) struct PlainLines {
    labels: Vec<Label>,
    /// Index of the label that started the previous line.
    first: usize,
    kinds: StringCache<EventType>,
    functions: StringCache<NameId>,
    nodes: StringCache<NameId>,
    texts: StringCache<ValueId>,
}

/// Maximum string length in a plain line. Longer strings rarely repeat.
const MAX_STRING_LEN: usize = 32;
/// Every number of this many digits fits a `u64`.
const MAX_DIGITS: usize = 19;
/// Maximum number of cached labels. Lines with other labels use the general parser.
const MAX_LABELS: usize = 64;
/// Maximum list nesting in a plain line.
const MAX_LIST_DEPTH: usize = 3;

impl PlainLines {
    pub(super) fn new() -> Self {
        PlainLines {
            labels: Vec::new(),
            first: 0,
            kinds: StringCache::new(),
            functions: StringCache::new(),
            nodes: StringCache::new(),
            texts: StringCache::new(),
        }
    }

    /// If the first line of `lines` is plain, adds it to `batch` as line `number` and returns its
    /// length, including the newline.
    #[inline]
    pub(super) fn read(&mut self, lines: &[u8], number: u32, batch: &mut Batch) -> Option<usize> {
        let (rest, tables) = (&mut { lines }, &mut batch.tables);
        let (mut index, mut time, mut client) = (None, None, None);
        let (mut type_, mut f, mut node) = (None, None, None);
        let [mut key, mut value, mut error] = [ValueId::NIL; 3];
        let mut unreported = Vec::new();
        let mut at = self.label(rest, self.first)?;
        self.first = at;
        let mut seen = self.labels[at].bits;
        if seen & LINE_START == 0 {
            return None;
        }
        loop {
            let Label { slot, next, .. } = self.labels[at];
            if slot == Slot::End {
                break;
            }
            skip_space(rest);
            match slot {
                Slot::Index => index = Some(digits(rest)?),
                Slot::Time => time = Some(digits(rest)?),
                Slot::Process => client = Some(digits(rest)?),
                Slot::Type => type_ = Some(self.kinds.take(rest, kind)?),
                Slot::F => f = Some(self.functions.take(rest, |it| Some(function(it, tables)))?),
                Slot::Key => key = self.value(rest, tables, 0)?,
                Slot::Value => value = self.value(rest, tables, 0)?,
                Slot::Node => {
                    node = Some(self.nodes.take(rest, |it| Some(tables.names.intern(&text(it))))?);
                }
                Slot::Error => error = self.value(rest, tables, 0)?,
                Slot::Other(_) | Slot::End => {
                    if slot == Slot::Other(false) && !rest.starts_with(b"null") {
                        unreported.push(at);
                    }
                    skip(rest)?;
                }
            }
            let following = self.label(rest, next)?;
            self.labels[at].next = following;
            at = following;
            if seen & self.labels[at].bits != 0 {
                return None;
            }
            seen |= self.labels[at].bits;
        }
        batch.rows.push(Row {
            index: index.unwrap_or(0),
            time,
            actor: Actor::Client(client?),
            kind: type_?,
            f: f?,
            node,
            key,
            value,
            error,
            line: number,
        });
        batch.lacks_index |= index.is_none();
        for at in unreported {
            batch.unused.add(&text(self.labels[at].name()), number);
            self.labels[at].slot = Slot::Other(true);
        }
        Some(lines.len() - rest.len())
    }

    /// Consumes a label and returns its index. The label at `guess` is tried first.
    #[inline(always)]
    fn label(&mut self, rest: &mut &[u8], guess: usize) -> Option<usize> {
        let is_hit =
            self.labels.get(guess).is_some_and(|label| label.is_prefix_of(rest, head(rest)));
        let at = if is_hit { guess } else { self.find_label(rest)? };
        *rest = &rest[self.labels[at].text.len()..];
        Some(at)
    }

    fn find_label(&mut self, rest: &[u8]) -> Option<usize> {
        let head = head(rest);
        let known = self.labels.iter().position(|label| label.is_prefix_of(rest, head));
        if known.is_some() || self.labels.len() == MAX_LABELS {
            return known;
        }
        self.labels.push(Label::parse(rest)?);
        Some(self.labels.len() - 1)
    }

    /// Consumes and interns a simple value.
    #[inline(always)]
    fn value(&mut self, rest: &mut &[u8], tables: &mut Tables, depth: usize) -> Option<ValueId> {
        match rest.first()? {
            b'0'..=b'9' => Some(tables.values.intern_int(digits(rest)? as i64)),
            b'"' => self.texts.take(rest, |it| Some(tables.values.intern(&Value::Text(text(it))))),
            b'n' => literal(rest, b"null").map(|()| ValueId::NIL),
            b't' => literal(rest, b"true").map(|()| tables.values.intern(&Value::Bool(true))),
            b'f' => literal(rest, b"false").map(|()| tables.values.intern(&Value::Bool(false))),
            b'[' if depth < MAX_LIST_DEPTH => self.list(rest, tables, depth),
            _ => None,
        }
    }

    fn list(&mut self, rest: &mut &[u8], tables: &mut Tables, depth: usize) -> Option<ValueId> {
        literal(rest, b"[")?;
        let mut items = Vec::new();
        if literal(rest, b"]").is_none() {
            loop {
                items.push(self.value(rest, tables, depth + 1)?);
                let (after, left) = rest.split_first()?;
                *rest = left;
                match after {
                    b',' if items.len() < MAX_ITEMS => skip_space(rest),
                    b']' => break,
                    _ => return None,
                }
            }
        }
        Some(tables.values.intern_items(items))
    }
}

/// Returns the name of a function, in its usual spelling if it is a known one.
fn function(word: &[u8], tables: &mut Tables) -> NameId {
    let name = text(word);
    let known = word.iter().any(u8::is_ascii_uppercase).then(|| known_function(&name)).flatten();
    tables.names.intern(&known.map_or_else(|| Arc::clone(&name), Arc::from))
}

/// Returns the first 16 bytes as a little-endian number, padded with zeros.
#[inline]
fn head(bytes: &[u8]) -> u128 {
    match bytes.first_chunk() {
        Some(chunk) => u128::from_le_bytes(*chunk),
        None => short_head(bytes),
    }
}

#[cold]
fn short_head(bytes: &[u8]) -> u128 {
    bytes.iter().rev().fold(0, |head, byte| head << 8 | u128::from(*byte))
}

/// Skips the scalar value of an unknown field.
fn skip(rest: &mut &[u8]) -> Option<()> {
    match rest.first()? {
        b'0'..=b'9' => digits(rest).map(drop),
        b'"' => word(rest).map(drop),
        b'n' => literal(rest, b"null"),
        b't' => literal(rest, b"true"),
        b'f' => literal(rest, b"false"),
        _ => None,
    }
}

/// Skips the single space that some recorders put after colons and commas.
#[inline]
fn skip_space(rest: &mut &[u8]) {
    if let [b' ', after @ ..] = rest {
        *rest = after;
    }
}

fn text(word: &[u8]) -> Arc<str> {
    Arc::from(String::from_utf8_lossy(word))
}

/// Consumes `expected` if `rest` starts with it.
#[inline]
fn literal(rest: &mut &[u8], expected: &[u8]) -> Option<()> {
    *rest = rest.strip_prefix(expected)?;
    Some(())
}

/// Consumes a non-negative integer that fits an `i64` and has no leading zero. The caller must
/// check what follows.
#[inline(always)]
fn digits(rest: &mut &[u8]) -> Option<u64> {
    const POWERS: [u64; 9] =
        [1, 10, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000];
    let (mut number, mut length) = leading_digits(rest);
    let mut count = length;
    while count == 8 && length <= MAX_DIGITS {
        let more;
        (more, count) = leading_digits(&rest[length..]);
        number = number.wrapping_mul(POWERS[count]).wrapping_add(more);
        length += count;
    }
    let has_leading_zero = length > 1 && rest[0] == b'0';
    *rest = &rest[length..];
    let fits = (1..=MAX_DIGITS).contains(&length) && i64::try_from(number).is_ok();
    (fits && !has_leading_zero).then_some(number)
}

/// Parses up to eight leading digits of `bytes` and returns their value and count.
#[inline(always)]
fn leading_digits(bytes: &[u8]) -> (u64, usize) {
    const ONES: u64 = u64::MAX / 0xff;
    let values = head(bytes) as u64 ^ (ONES * u64::from(b'0'));
    // Adding 118 sets the top bit of a byte above 9.
    let others = (values.wrapping_add(ONES * 118) | values) & (ONES << 7);
    let count = others.trailing_zeros() / 8;
    let ones = values.checked_shl(64 - 8 * count).unwrap_or(0);
    // Each step combines neighbours, giving numbers of two, four and then eight digits.
    let twos = (ones.wrapping_mul(10 << 8 | 1) >> 8) & 0x00ff_00ff_00ff_00ff;
    let fours = (twos.wrapping_mul(100 << 16 | 1) >> 16) & 0x0000_ffff_0000_ffff;
    (fours.wrapping_mul(10_000 << 32 | 1) >> 32, count as usize)
}

/// Consumes a short quoted string of printable ASCII without escapes.
#[inline]
fn word<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let inside = rest.strip_prefix(b"\"")?;
    let length = inside.iter().take(MAX_STRING_LEN + 1).position(|byte| *byte == b'"')?;
    let (word, after) = inside.split_at(length);
    *rest = &after[1..];
    word.iter().all(|byte| matches!(byte, b' '..=b'~') && *byte != b'\\').then_some(word)
}

fn kind(word: &[u8]) -> Option<EventType> {
    match word {
        b"invoke" => Some(EventType::Invoke),
        b"ok" => Some(EventType::Ok),
        b"fail" => Some(EventType::Fail),
        b"info" => Some(EventType::Info),
        _ => None,
    }
}
