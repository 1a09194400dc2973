//! Code shared by the JSON and EDN parsers: a text cursor, parse errors that distinguish truncation
//! from bad syntax, and a cache of short strings.

use std::hash::Hasher;
use std::sync::Arc;

use rustc_hash::FxHasher;

use crate::history::error::Problem;
use crate::history::format::Format;
use crate::history::value::Value;

/// Maximum nesting depth of values. It prevents stack overflows when they are parsed, compared or
/// dropped.
pub(crate) const MAX_DEPTH: usize = 128;
/// Maximum number of items in a list or map, counting the items of enclosing lists and maps too. It
/// bounds memory use, because an item can take twelve times as much memory as its text.
pub(crate) const MAX_ITEMS: usize = 1 << 24;

/// An error from parsing history text.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ParseError {
    /// Byte offset from the start of the parsed text.
    pub(crate) at: usize,
    pub(crate) kind: ParseErrorKind,
    pub(crate) message: String,
}

/// The category of a [`ParseError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ParseErrorKind {
    /// The text ended unexpectedly and may be truncated.
    End,
    /// A syntax error that more text could not fix.
    Syntax,
    /// The syntax is valid, but the record is not a valid event.
    Event,
    /// The input contains a NUL byte or invalid UTF-8.
    Binary,
}

impl ParseError {
    /// Adds `offset` to the error's position.
    pub(crate) fn offset_by(mut self, offset: usize) -> Self {
        self.at += offset;
        self
    }

    /// Creates an error for a record that is not a valid event.
    pub(crate) fn invalid_event(at: usize, message: String) -> Self {
        ParseError { at, kind: ParseErrorKind::Event, message }
    }

    /// Converts the error to a [`Problem`] for a file in `format`.
    pub(crate) fn into_problem(self, format: Format) -> Problem {
        match self.kind {
            ParseErrorKind::Binary => Problem::Binary,
            ParseErrorKind::Event => Problem::Event(self.message),
            ParseErrorKind::End | ParseErrorKind::Syntax => {
                Problem::Syntax { format, message: self.message }
            }
        }
    }
}

/// Decodes `bytes` as UTF-8. If `may_be_truncated` is set, an incomplete character at the end is
/// dropped, since the event that contains it is incomplete too.
pub(crate) fn decode_utf8(bytes: &[u8], may_be_truncated: bool) -> Result<&str, ParseError> {
    let error = match std::str::from_utf8(bytes) {
        Ok(text) => return Ok(text),
        Err(error) => error,
    };
    match std::str::from_utf8(&bytes[..error.valid_up_to()]) {
        Ok(valid) if may_be_truncated && error.error_len().is_none() => Ok(valid),
        _ => Err(ParseError {
            at: error.valid_up_to(),
            kind: ParseErrorKind::Binary,
            message: "bytes that are not UTF-8".to_owned(),
        }),
    }
}

/// Forward-only cursor over text.
#[derive(Debug)]
pub(crate) struct Cursor<'a> {
    pub(crate) text: &'a str,
    pub(crate) at: usize,
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Cursor { text, at: 0 }
    }

    /// Returns the next byte without consuming it.
    #[inline]
    pub(crate) fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    /// Returns the byte after the next one without consuming anything.
    pub(crate) fn peek_second(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at + 1).copied()
    }

    /// Consumes the next byte if it equals `byte`, and returns whether it did.
    #[inline]
    pub(crate) fn eat(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        self.at += usize::from(found);
        found
    }

    /// Consumes and returns the longest prefix whose bytes satisfy `wanted`. The predicate must
    /// hold for all bytes of a non-ASCII character or for none.
    #[inline]
    pub(crate) fn take_while(&mut self, wanted: impl Fn(u8) -> bool) -> &'a str {
        let rest = &self.text.as_bytes()[self.at..];
        let length = rest.iter().position(|byte| !wanted(*byte));
        let start = self.at;
        self.at += length.unwrap_or(rest.len());
        &self.text[start..self.at]
    }

    /// Returns an "expected …, found …" error at the current position.
    pub(crate) fn expected_error(&self, expected: &str) -> ParseError {
        let found = self.text.get(self.at..).and_then(|rest| rest.chars().next());
        let (kind, found) = match found {
            None => (ParseErrorKind::End, "the end".to_owned()),
            Some('\0') => (ParseErrorKind::Binary, "a NUL byte".to_owned()),
            Some(found) => (ParseErrorKind::Syntax, format!("{found:?}")),
        };
        ParseError { at: self.at, kind, message: format!("expected {expected}, found {found}") }
    }

    /// Returns a syntax error at offset `at`.
    pub(crate) fn syntax_error(at: usize, message: impl Into<String>) -> ParseError {
        ParseError { at, kind: ParseErrorKind::Syntax, message: message.into() }
    }

    /// Fails when a value is nested too deeply.
    pub(crate) fn check_depth(&self, depth: usize) -> Result<(), ParseError> {
        if depth > MAX_DEPTH {
            let message = format!("values are nested more than {MAX_DEPTH} deep");
            return Err(Cursor::syntax_error(self.at, message));
        }
        Ok(())
    }
}

/// Parser buffers that are reused between events to avoid allocations: a cache of recent short
/// strings, and a stack for the items of unfinished lists.
#[derive(Debug)]
pub(crate) struct ParserBuffers {
    texts: Box<[Option<Arc<str>>]>,
    pub(crate) items: Vec<Value>,
}

/// Maximum length of a cached string. Longer strings rarely repeat.
const MAX_CACHED_LEN: usize = 32;
/// Number of slots in the string cache. A power of two, large enough that collisions are rare.
const CACHE_SLOTS: usize = 512;

impl ParserBuffers {
    pub(crate) fn new() -> Self {
        ParserBuffers { texts: vec![None; CACHE_SLOTS].into_boxed_slice(), items: Vec::new() }
    }

    /// Returns `text` as an `Arc`, reusing a cached allocation if possible.
    pub(crate) fn cached_string(&mut self, text: &str) -> Arc<str> {
        if text.len() > MAX_CACHED_LEN {
            return Arc::from(text);
        }
        let mut hasher = FxHasher::default();
        hasher.write(text.as_bytes());
        let slot = (hasher.finish() >> 7) as usize % CACHE_SLOTS;
        match &self.texts[slot] {
            Some(known) if **known == *text => Arc::clone(known),
            _ => {
                let fresh: Arc<str> = Arc::from(text);
                self.texts[slot] = Some(Arc::clone(&fresh));
                fresh
            }
        }
    }

    /// Adds an item, which ends at byte `at`, to the innermost unfinished list or map.
    #[inline]
    pub(crate) fn push_item(&mut self, item: Value, at: usize) -> Result<(), ParseError> {
        if self.items.len() >= MAX_ITEMS {
            let message = format!("a value exceeds the limit of {MAX_ITEMS} items");
            return Err(Cursor::syntax_error(at, message));
        }
        self.items.push(item);
        Ok(())
    }

    /// Pops the items above stack position `base` and returns them as a list, with one allocation.
    pub(crate) fn pop_list(&mut self, base: usize) -> Value {
        Value::List(self.items.drain(base..).collect())
    }

    /// Pops the items above stack position `base`, which are alternating keys and values, and
    /// returns them as a map.
    pub(crate) fn pop_map(&mut self, base: usize) -> Value {
        let mut items = self.items.drain(base..);
        let mut pairs = Vec::with_capacity(items.len() / 2);
        while let (Some(key), Some(value)) = (items.next(), items.next()) {
            pairs.push((key, value));
        }
        Value::map(pairs)
    }
}
