//! Fast parser for histories of transactions with one EDN or JSON event per line, as Jepsen writes
//! them.
//!
//! Most of a large history is list reads that repeat earlier reads, so this parser compares their
//! text instead of parsing it. It does not pair events or interpret those of named processes:
//! [`OutlineBuilder`] does. It accepts a subset of what the general parsers in
//! [`history`](crate::history) accept. On anything else it returns `None`, and they read the whole
//! file.

use super::history::{Datum, History, OpKind};
use super::history_builder::{HistoryBuilder, is_separator, parse_plain_int};
use crate::history::event::EventType;
use crate::history::format::Format;
use crate::history::operation::Outcome;
use crate::history::outline::{ClientEvent, MAX_OUTLINED_LINE, OutlineBuilder};
use crate::history::read::Loaded;
use crate::history::rows::unused_fields::needs_general_parser;
use crate::history::value::Value;

/// The result of the fast parser.
#[derive(Debug)]
pub(crate) struct Scanned {
    pub(crate) transactions: History,
    /// The general history, without the values of its operations.
    pub(crate) outline: Loaded,
}

/// Scans a history in chunks of complete lines.
#[derive(Debug)]
pub(crate) struct FastParser {
    builder: HistoryBuilder,
    outline: OutlineBuilder,
    line: u32,
    position: Position,
    /// The bracket that will close the list of events, if they are in one.
    close: Option<u8>,
}

/// The parser's position in the sequence of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Position {
    Start,
    BeforeEvent,
    /// After an event in a JSON array, where a comma must precede the next.
    BeforeComma,
    AfterList,
}

impl FastParser {
    /// Creates a parser for the file `name`, which begins with `start`.
    pub(crate) fn for_file(start: &[u8], name: &str) -> Option<Self> {
        let (builder, outline) =
            (HistoryBuilder::default(), OutlineBuilder::for_file(start, name)?);
        Some(FastParser { builder, outline, line: 0, position: Position::Start, close: None })
    }

    /// Scans complete `lines`. Returns `None` if one has unsupported syntax.
    pub(crate) fn parse_lines(&mut self, lines: &[u8]) -> Option<()> {
        let mut start = 0;
        while start < lines.len() {
            let newline = memchr::memchr(b'\n', &lines[start..]);
            let end = newline.map_or(lines.len(), |at| start + at);
            self.line = self.line.checked_add(1).filter(|_| end - start <= MAX_OUTLINED_LINE)?;
            match self.outline.format() {
                Format::Edn => self.parse_line::<false>(&lines[start..end])?,
                _ => self.parse_line::<true>(&lines[start..end])?,
            }
            start = end + 1;
        }
        Some(())
    }

    /// Returns the history, or `None` if it is incomplete, invalid, or has no reads or writes.
    pub(crate) fn finish(self) -> Option<Scanned> {
        let transactions = self.builder.finish(true).ok()?;
        (self.close.is_none() && transactions.operations() > 0)
            .then(|| Scanned { transactions, outline: self.outline.finish() })
    }

    /// Parses a line with at most one event, and the punctuation of the list of events around it.
    fn parse_line<const JSON: bool>(&mut self, mut text: &[u8]) -> Option<()> {
        use Position::{AfterList, BeforeComma, BeforeEvent, Start};
        let (is_array, mut has_event) = (self.outline.format() == Format::Json, false);
        while let Some(&byte) = text.first() {
            let mut length = 1;
            match (byte, self.position) {
                (b' ' | b'\t' | b'\r', _) => {}
                (b',', _) if !JSON => {}
                (b';', _) if !JSON => return str::from_utf8(text).ok().map(drop),
                (b',', BeforeComma) => self.position = BeforeEvent,
                (b'[', Start) if is_array || !JSON => {
                    (self.position, self.close) = (BeforeEvent, Some(b']'));
                }
                (b'{', Start | BeforeEvent)
                    if !has_event && (!is_array || self.close.is_some()) =>
                {
                    length = self.parse_event::<JSON>(text)?;
                    has_event = true;
                    self.position = if is_array { BeforeComma } else { BeforeEvent };
                }
                (_, position) if self.close == Some(byte) && (!JSON || position == BeforeComma) => {
                    (self.position, self.close) = (AfterList, None);
                }
                _ => return None,
            }
            text = &text[length..];
        }
        Some(())
    }

    /// Records the event at the start of `text`, and returns its length in bytes.
    fn parse_event<const JSON: bool>(&mut self, text: &[u8]) -> Option<usize> {
        let FastParser { builder, outline, line, .. } = self;
        builder.ops.clear();
        let interned = builder.interned_count();
        let mut parser = EventParser::<JSON> { text, at: 1 };
        let parsed = parser.parse_client_event(*line, builder, outline);
        // Only invocations and results may introduce keys and values, as in the general reader.
        let is_inert = builder.interned_count() == interned;
        let Some(event) = parsed else {
            let is_untouched = is_inert && builder.ops.is_empty();
            return outline.add_named_event(text, *line).filter(|_| is_untouched);
        };
        outline.add_client_event(&event)?;
        let outcome = match event.kind {
            EventType::Invoke => {
                builder.record_invocation(event.process, event.time, *line);
                return Some(parser.at);
            }
            EventType::Ok => Outcome::Ok,
            EventType::Fail if is_inert => Outcome::Fail,
            EventType::Info if is_inert => Outcome::Info,
            _ => return None,
        };
        builder.record_completion(event.process, outcome, event.time, *line).ok()?;
        Some(parser.at)
    }
}

/// The text of an event in JSON or else EDN, and the parser's byte offset in it.
struct EventParser<'a, const JSON: bool> {
    text: &'a [u8],
    at: usize,
}

/// Lookup table of the bytes allowed in a keyword.
const KEYWORD_BYTES: [bool; 256] = {
    let mut names = [false; 256];
    let mut byte = 0;
    while byte < 256 {
        let plain = byte as u8;
        names[byte] = plain.is_ascii_alphanumeric()
            || matches!(plain, b'-' | b'_' | b'.' | b'?' | b'!' | b'/');
        byte += 1;
    }
    names
};

#[inline]
fn is_keyword_byte(byte: u8) -> bool {
    KEYWORD_BYTES[usize::from(byte)]
}

#[inline]
fn ends_token(byte: u8) -> bool {
    is_separator(byte) || matches!(byte, b']' | b')' | b'}')
}

/// A scalar token.
enum Token<'a> {
    Int(i64),
    Word(&'a [u8]),
    Nil,
}

/// Stores `value` in `field`. Returns `None` if the event has already set that field.
#[inline]
fn set_once<T>(field: &mut Option<T>, value: T) -> Option<()> {
    field.replace(value).is_none().then_some(())
}

impl<'a, const JSON: bool> EventParser<'a, JSON> {
    #[inline]
    fn peek(&self) -> Option<u8> {
        self.text.get(self.at).copied()
    }

    #[inline]
    fn expect_byte(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.at += 1)
    }

    #[inline]
    fn skip_space(&mut self) {
        while self.peek().is_some_and(|byte| byte == b' ' || !JSON && byte == b',') {
            self.at += 1;
        }
    }

    /// Moves to the next item of a list or map, or past its bracket `close`. Returns whether there
    /// is another item.
    #[inline]
    fn has_item(&mut self, close: u8, is_first: bool) -> Option<bool> {
        self.skip_space();
        if self.peek()? == close {
            self.at += 1;
            return Some(false);
        }
        if JSON && !is_first {
            self.expect_byte(b',')?;
            self.skip_space();
        }
        Some(true)
    }

    /// Parses a small integer, a keyword, a string without escapes, or `nil`.
    #[inline]
    fn parse_token(&mut self) -> Option<Token<'a>> {
        let start = self.at;
        match self.peek()? {
            b'0'..=b'9' => self.parse_digits(),
            b'"' => {
                let length = memchr::memchr(b'"', &self.text[start + 1..])?;
                let word = &self.text[start + 1..start + 1 + length];
                self.at = start + length + 2;
                let is_plain =
                    word.iter().all(|byte| matches!(byte, b' '..=b'~') && *byte != b'\\');
                is_plain.then_some(Token::Word(word))
            }
            b':' if !JSON => {
                self.at += 1;
                while is_keyword_byte(self.peek()?) {
                    self.at += 1;
                }
                let word = &self.text[start + 1..self.at];
                (!word.is_empty() && ends_token(self.text[self.at])).then_some(Token::Word(word))
            }
            _ => {
                self.at += self.text[start..].iter().position(|byte| ends_token(*byte))?;
                match &self.text[start..self.at] {
                    b"null" if JSON => Some(Token::Nil),
                    b"nil" if !JSON => Some(Token::Nil),
                    number => parse_plain_int(number).map(Token::Int),
                }
            }
        }
    }

    /// Parses an unsigned integer of at most 18 digits, without leading zeros.
    #[inline]
    fn parse_digits(&mut self) -> Option<Token<'a>> {
        let start = self.at;
        let mut value = 0i64;
        while let Some(digit @ b'0'..=b'9') = self.peek() {
            value = value.wrapping_mul(10).wrapping_add(i64::from(digit - b'0'));
            self.at += 1;
        }
        let most_digits = if self.text[start] == b'0' { 1 } else { 18 };
        (ends_token(self.peek()?) && self.at - start <= most_digits).then_some(Token::Int(value))
    }

    #[inline]
    fn parse_word(&mut self) -> Option<&'a [u8]> {
        let Token::Word(word) = self.parse_token()? else { return None };
        Some(word)
    }

    /// Parses an index or a time. The inner value is `None` for `nil`, and for Jepsen's -1.
    #[inline]
    fn parse_unsigned(&mut self) -> Option<Option<u64>> {
        match self.parse_token()? {
            Token::Int(number) => Some(u64::try_from(number).ok()),
            Token::Nil => Some(None),
            Token::Word(_) => None,
        }
    }

    /// Parses a value of any type with the general parser.
    fn parse_any_value(&mut self, outline: &mut OutlineBuilder) -> Option<Value> {
        let (value, length) = outline.parse_value(&self.text[self.at..])?;
        self.at += length;
        Some(value)
    }

    /// Parses the fields of a client's event, and leaves its reads and writes in `builder`.
    fn parse_client_event(
        &mut self,
        line: u32,
        builder: &mut HistoryBuilder,
        outline: &mut OutlineBuilder,
    ) -> Option<ClientEvent<'a>> {
        let (mut kind, mut index, mut time, mut process) = (None, None, None, None);
        let (mut f, mut implies_f, mut node, mut error) = (None, None, None, None);
        let mut is_first = true;
        while self.has_item(b'}', std::mem::take(&mut is_first))? {
            let name = self.parse_word()?;
            self.skip_space();
            if JSON {
                self.expect_byte(b':')?;
                self.skip_space();
            }
            match name {
                b"type" => set_once(&mut kind, event_type(self.parse_word()?)?)?,
                b"index" => set_once(&mut index, self.parse_unsigned()?)?,
                b"time" => set_once(&mut time, self.parse_unsigned()?)?,
                b"process" => set_once(&mut process, self.parse_unsigned()??)?,
                b"f" => set_once(&mut f, (self.parse_word()? == b"txn").then_some(())?)?,
                b"node" => set_once(&mut node, str::from_utf8(self.parse_word()?).ok()?)?,
                b"error" => set_once(&mut error, self.parse_any_value(outline)?)?,
                b"value" => set_once(&mut implies_f, self.parse_transaction(kind?, builder)?)?,
                b"key" | b"final?" => return None,
                _ if needs_general_parser(str::from_utf8(name).ok()?) => return None,
                _ => drop(self.parse_any_value(outline)?),
            }
        }
        let (process, kind, time) = (process?, kind?, time.flatten());
        let has_value = implies_f.is_some() || matches!(kind, EventType::Fail | EventType::Info);
        let has_index = index.flatten().is_some();
        (has_value && (f.is_some() || implies_f == Some(true))).then_some(ClientEvent {
            process,
            kind,
            time,
            has_index,
            node,
            error,
            line,
        })
    }

    /// Parses a list of `[f key value]`. Returns whether the list identifies the event as a
    /// transaction even without an `f` field.
    fn parse_transaction(&mut self, kind: EventType, builder: &mut HistoryBuilder) -> Option<bool> {
        let Some(close) = self.open_bracket() else {
            let needs_no_value = matches!(kind, EventType::Fail | EventType::Info);
            return (needs_no_value && matches!(self.parse_token()?, Token::Nil)).then_some(false);
        };
        let (mut is_first, mut all_have_values) = (true, true);
        while self.has_item(close, is_first)? {
            is_first = false;
            all_have_values &= self.parse_operation(kind == EventType::Ok, builder)?;
        }
        Some(all_have_values && !is_first)
    }

    /// Parses one `[f key value]`, and returns whether it has a value. The result of a read is kept
    /// only if the transaction committed.
    #[inline]
    fn parse_operation(&mut self, is_ok: bool, builder: &mut HistoryBuilder) -> Option<bool> {
        let close = self.open_bracket()?;
        self.skip_space();
        let kind = match self.parse_word()? {
            b"r" if is_ok => OpKind::Read,
            b"r" => OpKind::ReadUnknown,
            b"w" => OpKind::Write,
            b"append" => OpKind::Append,
            _ => return None,
        };
        self.has_item(close, false)?.then_some(())?;
        let key = match self.parse_token()? {
            Token::Int(key) => builder.int_key_id(key),
            Token::Word(name) => builder.key_id(&text_value(name)),
            Token::Nil => return None,
        };
        // Elle writes `[:r x]` for a read of nil.
        let has_value = self.has_item(close, false)?;
        if has_value && !kind.is_write() && self.peek()? == b'[' {
            self.parse_list_read(key, is_ok, builder)?;
        } else {
            let value = if has_value { self.parse_token()? } else { Token::Nil };
            let (kind, datum) = match (kind, value) {
                (OpKind::ReadUnknown, _) => (kind, 0),
                (OpKind::Read, Token::Nil) => (OpKind::ReadInitial, 0),
                (_, value) => (kind, datum(&value, builder)?),
            };
            builder.push_op(key, kind, datum);
        }
        (!has_value || !self.has_item(close, false)?).then_some(has_value)
    }

    #[inline]
    fn open_bracket(&mut self) -> Option<u8> {
        let close = match self.peek()? {
            b'[' => b']',
            b'(' if !JSON => b')',
            _ => return None,
        };
        self.at += 1;
        Some(close)
    }

    /// Parses the result of a list read.
    fn parse_list_read(
        &mut self,
        key: u32,
        is_ok: bool,
        builder: &mut HistoryBuilder,
    ) -> Option<()> {
        self.at += 1;
        let end = self.at + memchr::memchr(b']', &self.text[self.at..])?;
        if is_ok && builder.push_list_read_from_text(key, &self.text[self.at..end], JSON).is_some()
        {
            self.at = end + 1;
            return Some(());
        }
        let (mut elements, mut is_first) = (Vec::new(), true);
        while self.has_item(b']', std::mem::take(&mut is_first))? {
            let element = self.parse_token()?;
            if is_ok {
                elements.push(datum(&element, builder)?);
            }
        }
        match is_ok {
            true => builder.push_list_read(key, &elements),
            false => builder.push_op(key, OpKind::ReadUnknown, 0),
        }
        Some(())
    }
}

#[inline]
fn event_type(name: &[u8]) -> Option<EventType> {
    match name {
        b"invoke" => Some(EventType::Invoke),
        b"ok" => Some(EventType::Ok),
        b"fail" => Some(EventType::Fail),
        b"info" => Some(EventType::Info),
        _ => None,
    }
}

#[inline]
fn datum(token: &Token<'_>, builder: &mut HistoryBuilder) -> Option<Datum> {
    match token {
        Token::Int(value) => Some(*value),
        Token::Word(word) => Some(builder.history.data.datum(&text_value(word))),
        Token::Nil => None,
    }
}

fn text_value(word: &[u8]) -> Value {
    Value::text(String::from_utf8_lossy(word))
}
