//! Fast path for parsing simple JSON lines.
//!
//! Nearly every line of a large recording contains only integers, plain strings and short lists of
//! those, so it can be matched 16 bytes at a time instead of parsed. Fields may come in any order;
//! the order of the previous line is tried first. All other lines fall back to
//! [`JsonParser`](crate::history::parsing::json::JsonParser), and both parsers must agree on every line that this one
//! accepts.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::history::event::EventType;
use crate::history::fields::mapping::RecordField;
use crate::history::fields::vocabulary::is_jepsen_field;
use crate::history::parsing::syntax::MAX_ITEMS;
use crate::history::rows::batch::{EventBatch, EventRow, InternTables, InternedProcess};
use crate::history::rows::event_builder::lowercase_built_in_name;
use crate::history::value::Value;
use crate::history::value::intern::{NameId, ValueId, ValueTable};

/// The event field whose value comes next in a JSON line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LineField {
    Index,
    Time,
    Process,
    Type,
    F,
    Key,
    Value,
    Node,
    Error,
    /// An unknown field. The flag states whether it is one of Jepsen's, which are not reported.
    Other(bool),
    /// End of the line.
    End,
}

/// The fixed text before a field's value in a JSON line, such as `, "time":`, or the text that ends
/// the line.
#[derive(Debug)]
struct FieldNamePrefix {
    /// The first 16 bytes of `text`. `mask` selects the bytes that are in use.
    head: u128,
    mask: u128,
    text: Box<[u8]>,
    slot: LineField,
    /// Bit flags for detecting a field that occurs twice in a line: one bit per known field, and
    /// one for the opening brace.
    bits: u16,
}

/// Bit flag for a field prefix that starts a line, and so includes the opening brace.
const LINE_START: u16 = 1 << 15;

impl FieldNamePrefix {
    /// Parses the field prefix, such as `, "time":`, at the start of `rest`.
    fn parse(rest: &[u8]) -> Option<FieldNamePrefix> {
        let after = &mut { rest };
        let is_end =
            consume_literal(after, b"}\n").or_else(|| consume_literal(after, b"}\r\n")).is_some();
        let (slot, bits) =
            if is_end { (LineField::End, 0) } else { FieldNamePrefix::parse_field_name(after)? };
        let text = &rest[..rest.len() - after.len()];
        let mask = u128::MAX >> (8 * 16_usize.saturating_sub(text.len()));
        Some(FieldNamePrefix { head: first_16_bytes(text), mask, text: text.into(), slot, bits })
    }

    /// Consumes a brace or comma followed by a field name and its colon.
    fn parse_field_name(rest: &mut &[u8]) -> Option<(LineField, u16)> {
        let opens = consume_literal(rest, b"{")
            .map(|()| LINE_START)
            .or_else(|| consume_literal(rest, b",").map(|()| 0))?;
        skip_space(rest);
        let name = consume_short_string(rest)?;
        consume_literal(rest, b":")?;
        let (slot, bit) = match name {
            b"index" => (LineField::Index, 1),
            b"time" => (LineField::Time, 1 << 1),
            b"process" => (LineField::Process, 1 << 2),
            b"type" => (LineField::Type, 1 << 3),
            b"f" => (LineField::F, 1 << 4),
            b"key" => (LineField::Key, 1 << 5),
            b"value" => (LineField::Value, 1 << 6),
            b"node" => (LineField::Node, 1 << 7),
            b"error" => (LineField::Error, 1 << 8),
            b"final?" | b"seek-to-beginning?" | b"rebalance-log" => return None,
            // This is a standard field spelled with capitals. Only the general parser handles
            // those.
            _ if RecordField::from_event_field_name(str::from_utf8(name).ok()?).is_some() => {
                return None;
            }
            _ => (LineField::Other(is_jepsen_field(str::from_utf8(name).ok()?)), 0),
        };
        Some((slot, bit | opens))
    }

    /// Returns whether `rest` starts with this field prefix. `head` must hold the first 16 bytes of
    /// `rest`.
    #[inline]
    fn is_prefix_of(&self, rest: &[u8], head: u128) -> bool {
        head & self.mask == self.head && (self.text.len() <= 16 || rest.starts_with(&self.text))
    }

    /// Returns the name of the field.
    fn name(&self) -> &[u8] {
        self.text.split(|byte| *byte == b'"').nth(1).unwrap_or_default()
    }
}

/// Cache from all strings seen in one field to their parsed values.
#[derive(Debug)]
struct StringCache<T> {
    /// A direct-mapped cache of the strings that fit in a `u128` with their quotes.
    recent: [Option<(u128, T)>; 64],
    all: FxHashMap<Box<[u8]>, T>,
}

impl<T: Copy> StringCache<T> {
    fn new() -> Self {
        StringCache { recent: [None; 64], all: FxHashMap::default() }
    }

    /// Consumes a short quoted string and returns its cached value, calling `new` on a cache miss.
    #[inline(always)]
    fn consume_string(
        &mut self,
        rest: &mut &[u8],
        mut new: impl FnMut(&[u8]) -> Option<T>,
    ) -> Option<T> {
        const ONE_IN_EACH_BYTE: u128 = u128::MAX / 0xff;
        let head = first_16_bytes(rest);
        // Turn quotes into zero bytes, except the opening one. The lowest set bit of `quotes` then
        // marks the closing quote.
        let zeroed = (head ^ (ONE_IN_EACH_BYTE * u128::from(b'"'))) | 1;
        let quotes = zeroed.wrapping_sub(ONE_IN_EACH_BYTE) & !zeroed & (ONE_IN_EACH_BYTE << 7);
        let quoted = head & (quotes ^ quotes.wrapping_sub(1));
        let hash = (quoted as u64 ^ (quoted >> 64) as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let position = (hash >> 58) as usize;
        if let Some((known, parsed)) = self.recent[position]
            && known == quoted
        {
            *rest = &rest[quotes.trailing_zeros() as usize / 8 + 1..];
            return Some(parsed);
        }
        let parsed;
        (parsed, *rest) = self.look_up(rest, &mut new)?;
        if quotes != 0 {
            self.recent[position] = Some((quoted, parsed));
        }
        Some(parsed)
    }

    /// Returns the value of the string at the start of `rest`, and what follows it.
    #[inline(never)]
    fn look_up<'a>(
        &mut self,
        mut rest: &'a [u8],
        new: &mut dyn FnMut(&[u8]) -> Option<T>,
    ) -> Option<(T, &'a [u8])> {
        let word = consume_short_string(&mut rest)?;
        if let Some(known) = self.all.get(word) {
            return Some((*known, rest));
        }
        let parsed = new(word)?;
        self.all.insert(word.into(), parsed);
        Some((parsed, rest))
    }
}

/// Fast parser for simple JSON lines, with caches of the field prefixes and strings seen so far.
#[derive(Debug)]
pub(crate) struct FastLineParser {
    prefixes: Vec<FieldNamePrefix>,
    /// For each field prefix, the index of the one that last followed it. The last is for the start of a line.
    successors: [usize; MAX_PREFIXES + 1],
    kinds: StringCache<EventType>,
    functions: StringCache<NameId>,
    nodes: StringCache<NameId>,
    /// The items of the unfinished list at each depth.
    items: [Vec<ValueId>; MAX_LIST_DEPTH],
}

/// Maximum length of a string that the fast parser accepts, unless it is a key, value or error.
const MAX_STRING_LEN: usize = 32;
/// Maximum number of digits in an integer. Any 19-digit number fits in a `u64`.
const MAX_DIGITS: usize = 19;
/// Maximum number of cached field prefixes. Lines with further prefixes use the general parser.
const MAX_PREFIXES: usize = 64;
/// Maximum nesting of lists that the fast parser accepts.
const MAX_LIST_DEPTH: usize = 3;

impl FastLineParser {
    pub(crate) fn new() -> Self {
        FastLineParser {
            prefixes: Vec::new(),
            successors: [0; MAX_PREFIXES + 1],
            kinds: StringCache::new(),
            functions: StringCache::new(),
            nodes: StringCache::new(),
            items: Default::default(),
        }
    }

    /// Tries to parse the first line of `lines`. On success, adds the event to `batch` with the
    /// line number `number`, and returns the line's length including its newline.
    #[inline]
    pub(crate) fn try_parse_line(
        &mut self,
        lines: &str,
        number: u32,
        batch: &mut EventBatch,
    ) -> Option<usize> {
        let (rest, tables) = (&mut lines.as_bytes(), &mut batch.tables);
        let (mut index, mut time, mut client) = (None, None, None);
        let (mut type_, mut f, mut node) = (None, None, None);
        let [mut key, mut value, mut error] = [ValueId::NIL; 3];
        let mut unreported = Vec::new();
        let mut at = self.consume_prefix(rest, MAX_PREFIXES)?;
        let mut seen = self.prefixes[at].bits;
        if seen & LINE_START == 0 {
            return None;
        }
        loop {
            let slot = self.prefixes[at].slot;
            if slot == LineField::End {
                break;
            }
            skip_space(rest);
            match slot {
                LineField::Index => index = Some(consume_integer(rest)?),
                LineField::Time => time = Some(consume_integer(rest)?),
                LineField::Process => client = Some(consume_integer(rest)?),
                LineField::Type => type_ = Some(self.kinds.consume_string(rest, parse_event_type)?),
                LineField::F => {
                    f = Some(
                        self.functions
                            .consume_string(rest, |it| Some(intern_function_name(it, tables)))?,
                    );
                }
                LineField::Key => key = self.consume_value(lines, rest, &mut tables.values, 0)?,
                LineField::Value => {
                    value = self.consume_value(lines, rest, &mut tables.values, 0)?;
                }
                LineField::Node => {
                    node = Some(self.nodes.consume_string(rest, |it| {
                        Some(tables.names.intern(&to_shared_str(it)))
                    })?);
                }
                LineField::Error => {
                    error = self.consume_value(lines, rest, &mut tables.values, 0)?;
                }
                LineField::Other(_) | LineField::End => {
                    let start = *rest;
                    *rest = after_scalar(start)?;
                    if slot == LineField::Other(false) && !start.starts_with(b"null") {
                        unreported.push((at, &start[..start.len() - rest.len()]));
                    }
                }
            }
            at = self.consume_prefix(rest, at)?;
            if seen & self.prefixes[at].bits != 0 {
                return None;
            }
            seen |= self.prefixes[at].bits;
        }
        batch.rows.push(EventRow {
            index: index.unwrap_or(0),
            time,
            actor: InternedProcess::Client(client?),
            kind: type_?,
            f: f?,
            node,
            key,
            value,
            error,
            line: number,
        });
        batch.lacks_index |= index.is_none();
        for (at, value) in unreported {
            let [name, value] = [self.prefixes[at].name(), value].map(String::from_utf8_lossy);
            batch.unused.record_unused_field(&name, value.trim_matches('"'), number);
        }
        Some(lines.len() - rest.len())
    }

    /// Consumes a field prefix, such as `, "time":`, and returns its index in the cache. The one that
    /// last followed the prefix `previous` is tried first.
    #[inline(always)]
    fn consume_prefix(&mut self, rest: &mut &[u8], previous: usize) -> Option<usize> {
        let mut at = self.successors[previous];
        if !self.prefixes.get(at).is_some_and(|it| it.is_prefix_of(rest, first_16_bytes(rest))) {
            at = self.find_prefix(rest)?;
            self.successors[previous] = at;
        }
        *rest = &rest[self.prefixes[at].text.len()..];
        Some(at)
    }

    #[inline(never)]
    fn find_prefix(&mut self, rest: &[u8]) -> Option<usize> {
        let head = first_16_bytes(rest);
        let known = self.prefixes.iter().position(|label| label.is_prefix_of(rest, head));
        if known.is_some() || self.prefixes.len() == MAX_PREFIXES {
            return known;
        }
        self.prefixes.push(FieldNamePrefix::parse(rest)?);
        Some(self.prefixes.len() - 1)
    }

    /// Consumes and interns a simple value. `rest` is the end of `lines`.
    #[inline(always)]
    fn consume_value(
        &mut self,
        lines: &str,
        rest: &mut &[u8],
        values: &mut ValueTable,
        depth: usize,
    ) -> Option<ValueId> {
        match rest.first()? {
            b'0'..=b'9' => Some(values.intern_int(consume_integer(rest)? as i64)),
            b'"' => {
                let text = consume_text(lines, rest)?;
                // Many lists have the same items.
                Some(match depth {
                    0 => values.intern_text(text),
                    _ => values.intern_shared_text(text, || text.into()),
                })
            }
            b'n' => consume_literal(rest, b"null").map(|()| ValueId::NIL),
            b't' => consume_literal(rest, b"true").map(|()| values.intern(&Value::Bool(true))),
            b'f' => consume_literal(rest, b"false").map(|()| values.intern(&Value::Bool(false))),
            b'[' if depth < MAX_LIST_DEPTH => {
                let list;
                (list, *rest) = self.parse_list(lines, &rest[1..], values, depth)?;
                Some(list)
            }
            _ => None,
        }
    }

    /// Returns the list whose items `rest` starts with, and what follows it.
    #[inline(never)]
    fn parse_list<'a>(
        &mut self,
        lines: &str,
        mut rest: &'a [u8],
        values: &mut ValueTable,
        depth: usize,
    ) -> Option<(ValueId, &'a [u8])> {
        self.items[depth].clear();
        if consume_literal(&mut rest, b"]").is_none() {
            loop {
                let item = self.consume_value(lines, &mut rest, values, depth + 1)?;
                self.items[depth].push(item);
                let after;
                (after, rest) = rest.split_first()?;
                match after {
                    b',' if self.items[depth].len() < MAX_ITEMS => skip_space(&mut rest),
                    b']' => break,
                    _ => return None,
                }
            }
        }
        Some((values.intern_items(&self.items[depth]), rest))
    }
}

/// Interns an operation name. A built-in name, such as `Read`, is converted to lower case first.
fn intern_function_name(word: &[u8], tables: &mut InternTables) -> NameId {
    let name = to_shared_str(word);
    let known =
        word.iter().any(u8::is_ascii_uppercase).then(|| lowercase_built_in_name(&name)).flatten();
    tables.names.intern(&known.map_or_else(|| Arc::clone(&name), Arc::from))
}

/// Returns the first 16 bytes as a little-endian number, padded with zeros.
#[inline]
fn first_16_bytes(bytes: &[u8]) -> u128 {
    match bytes.first_chunk() {
        Some(chunk) => u128::from_le_bytes(*chunk),
        None => zero_padded_bytes(bytes),
    }
}

#[cold]
fn zero_padded_bytes(bytes: &[u8]) -> u128 {
    bytes.iter().rev().fold(0, |head, byte| head << 8 | u128::from(*byte))
}

/// Returns what follows the scalar value of an unknown field.
fn after_scalar(mut bytes: &[u8]) -> Option<&[u8]> {
    let rest = &mut bytes;
    match rest.first()? {
        b'0'..=b'9' => consume_integer(rest).map(drop),
        b'"' => consume_short_string(rest).map(drop),
        b'n' => consume_literal(rest, b"null"),
        b't' => consume_literal(rest, b"true"),
        b'f' => consume_literal(rest, b"false"),
        _ => None,
    }?;
    Some(bytes)
}

/// Skips the single space that some recorders put after colons and commas.
#[inline]
fn skip_space(rest: &mut &[u8]) {
    if let [b' ', after @ ..] = rest {
        *rest = after;
    }
}

fn to_shared_str(word: &[u8]) -> Arc<str> {
    Arc::from(String::from_utf8_lossy(word))
}

/// Consumes `expected` if `rest` starts with it.
#[inline]
fn consume_literal(rest: &mut &[u8], expected: &[u8]) -> Option<()> {
    *rest = rest.strip_prefix(expected)?;
    Some(())
}

/// Consumes a non-negative integer that fits an `i64` and has no leading zero. The caller must
/// check what follows.
#[inline(always)]
fn consume_integer(rest: &mut &[u8]) -> Option<u64> {
    const POWERS_OF_TEN: [u64; 9] =
        [1, 10, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000];
    let (mut number, mut length) = parse_leading_digits(rest);
    let mut count = length;
    while count == 8 && length <= MAX_DIGITS {
        let more;
        (more, count) = parse_leading_digits(&rest[length..]);
        number = number.wrapping_mul(POWERS_OF_TEN[count]).wrapping_add(more);
        length += count;
    }
    let has_leading_zero = length > 1 && rest[0] == b'0';
    *rest = &rest[length..];
    let fits = (1..=MAX_DIGITS).contains(&length) && i64::try_from(number).is_ok();
    (fits && !has_leading_zero).then_some(number)
}

/// Parses up to eight leading digits of `bytes` and returns their value and count.
#[inline(always)]
fn parse_leading_digits(bytes: &[u8]) -> (u64, usize) {
    const ONE_IN_EACH_BYTE: u64 = u64::MAX / 0xff;
    let values = first_16_bytes(bytes) as u64 ^ (ONE_IN_EACH_BYTE * u64::from(b'0'));
    // Adding 118 sets the top bit of every byte above 9, which marks the bytes that are not digits.
    let others = (values.wrapping_add(ONE_IN_EACH_BYTE * 118) | values) & (ONE_IN_EACH_BYTE << 7);
    let count = others.trailing_zeros() / 8;
    let ones = values.checked_shl(64 - 8 * count).unwrap_or(0);
    // Each multiplication merges adjacent groups of digits, giving numbers of two, four and then
    // eight digits.
    let twos = (ones.wrapping_mul(10 << 8 | 1) >> 8) & 0x00ff_00ff_00ff_00ff;
    let fours = (twos.wrapping_mul(100 << 16 | 1) >> 16) & 0x0000_ffff_0000_ffff;
    (fours.wrapping_mul(10_000 << 32 | 1) >> 32, count as usize)
}

/// Consumes a short quoted string of printable ASCII without escapes.
#[inline]
fn consume_short_string<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let inside = rest.strip_prefix(b"\"")?;
    let length = inside.iter().take(MAX_STRING_LEN + 1).position(|byte| *byte == b'"')?;
    let (word, after) = inside.split_at(length);
    *rest = &after[1..];
    word.iter().all(|byte| matches!(byte, b' '..=b'~') && *byte != b'\\').then_some(word)
}

/// Consumes a string of any length without escapes. `rest` is the end of `lines`, from the opening quote.
#[inline(always)]
fn consume_text<'a>(lines: &'a str, rest: &mut &[u8]) -> Option<&'a str> {
    const ONE_IN_EACH_BYTE: u64 = u64::MAX / 0xff;
    // Sets the top bit of the first byte of `word` that is below `limit`, and of none before it.
    let below = |word: u64, limit: u64| word.wrapping_sub(ONE_IN_EACH_BYTE * limit) & !word;
    let start = lines.len() - rest.len() + 1;
    *rest = &rest[1..];
    loop {
        let word = first_16_bytes(rest) as u64;
        let equal = |byte: u8| below(word ^ (ONE_IN_EACH_BYTE * u64::from(byte)), 1);
        let special =
            (below(word, b' '.into()) | equal(b'"') | equal(b'\\')) & (ONE_IN_EACH_BYTE << 7);
        if special != 0 {
            *rest = rest[special.trailing_zeros() as usize / 8..].strip_prefix(b"\"")?;
            return Some(&lines[start..lines.len() - rest.len() - 1]);
        }
        *rest = &rest[8..];
    }
}

fn parse_event_type(word: &[u8]) -> Option<EventType> {
    match word {
        b"invoke" => Some(EventType::Invoke),
        b"ok" => Some(EventType::Ok),
        b"fail" => Some(EventType::Fail),
        b"info" => Some(EventType::Info),
        _ => None,
    }
}
