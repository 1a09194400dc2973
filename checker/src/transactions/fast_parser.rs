//! Fast parser for histories of transactions with one EDN or JSON event per line, as Jepsen writes
//! them.
//!
//! Most of a large history is list reads that repeat earlier reads, so this parser compares their
//! text instead of parsing it. On any syntax that it does not support, it returns `None` instead of
//! guessing, and the general parsers in [`history`](crate::history) read the whole file.

use super::history::{Datum, OpKind};
use super::history_builder::{HistoryBuilder, is_separator, parse_int};
use crate::history::{Outcome, Value, needs_general_parser};

/// Scans a history in chunks of complete lines.
#[derive(Debug, Default)]
pub(super) struct FastParser {
    pub(super) builder: HistoryBuilder,
    line: u32,
}

impl FastParser {
    /// Scans complete `lines`. Returns `None` if one has unsupported syntax.
    pub(super) fn parse_lines(&mut self, lines: &[u8]) -> Option<()> {
        let mut start = 0;
        while start < lines.len() {
            let newline = memchr::memchr(b'\n', &lines[start..]);
            let end = newline.map_or(lines.len(), |at| start + at);
            self.line = self.line.checked_add(1)?;
            let text = lines[start..end].trim_ascii();
            start = end + 1;
            if !text.is_empty() && text[0] != b';' {
                LineParser { text: strip_list_syntax(text), at: 0 }
                    .parse_event(self.line, &mut self.builder)?;
            }
        }
        Some(())
    }
}

/// Strips a leading `[` and a trailing `]` or `,` from a line. They appear if the whole history is
/// one list with an event on each line.
fn strip_list_syntax(line: &[u8]) -> &[u8] {
    let line = line.strip_prefix(b"[").unwrap_or(line).trim_ascii_start();
    line.strip_suffix(b"]").or(line.strip_suffix(b",")).unwrap_or(line).trim_ascii_end()
}

/// A line of input, and the parser's byte offset in it.
struct LineParser<'a> {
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

/// A scalar token.
enum Token<'a> {
    Int(i64),
    Word(&'a [u8]),
    Nil,
}

impl<'a> LineParser<'a> {
    #[inline]
    fn peek(&self) -> Option<u8> {
        self.text.get(self.at).copied()
    }

    #[inline]
    fn expect_byte(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.at += 1)
    }

    #[inline]
    fn skip_separators(&mut self) {
        while self.peek().is_some_and(is_separator) {
            self.at += 1;
        }
    }

    /// Parses a small integer, a keyword, a string without escapes, or `nil`.
    #[inline]
    fn parse_token(&mut self) -> Option<Token<'a>> {
        self.skip_separators();
        let start = self.at;
        let ends = |byte: &u8| is_separator(*byte) || matches!(byte, b']' | b')' | b'}' | b':');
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
            b':' => {
                self.at += 1;
                while is_keyword_byte(self.peek()?) {
                    self.at += 1;
                }
                let word = &self.text[start + 1..self.at];
                (!word.is_empty() && ends(&self.text[self.at])).then_some(Token::Word(word))
            }
            b'n' => {
                let length = self.text[start..].iter().position(ends)?;
                self.at = start + length;
                matches!(&self.text[start..self.at], b"nil" | b"null").then_some(Token::Nil)
            }
            _ => {
                let length = self.text[start..].iter().position(ends)?;
                self.at = start + length;
                parse_int(&self.text[start..self.at]).map(Token::Int)
            }
        }
    }

    /// Parses an unsigned integer of at most 18 digits.
    #[inline]
    fn parse_digits(&mut self) -> Option<Token<'a>> {
        let start = self.at;
        let mut value = 0i64;
        while let Some(digit @ b'0'..=b'9') = self.peek() {
            value = value.wrapping_mul(10).wrapping_add(i64::from(digit - b'0'));
            self.at += 1;
        }
        let ends = matches!(self.peek()?, b' ' | b',' | b']' | b')' | b'}');
        (ends && self.at - start <= 18).then_some(Token::Int(value))
    }

    /// Parses one EDN map or JSON object, and records it as an event.
    fn parse_event(mut self, line: u32, builder: &mut HistoryBuilder) -> Option<()> {
        self.expect_byte(b'{')?;
        let (mut kind, mut time, mut process, mut has_operations) = (None, None, None, false);
        let mut is_transaction = true;
        builder.ops.clear();
        loop {
            self.skip_separators();
            if self.peek()? == b'}' {
                break;
            }
            let Token::Word(name) = self.parse_token()? else { return None };
            // JSON has a colon after the key; EDN does not.
            if self.text[self.at - 1] == b'"' {
                self.expect_byte(b':')?;
            }
            match name {
                b"type" => kind = Some(self.parse_token()?),
                b"index" => {
                    self.parse_token()?;
                }
                b"time" => time = Some(self.parse_token()?),
                b"process" => process = Some(self.parse_token()?),
                b"f" => {
                    is_transaction =
                        matches!(self.parse_token()?, Token::Nil | Token::Word(b"txn"));
                }
                b"value" => {
                    let Some(Token::Word(kind)) = kind else { return None };
                    let start = self.at;
                    has_operations = self.parse_operations(kind == b"ok", builder).is_some();
                    if !has_operations {
                        self.at = start;
                        self.skip_value()?;
                    }
                }
                _ if needs_general_parser(str::from_utf8(name).ok()?) => return None,
                _ => self.skip_value()?,
            }
        }
        self.at += 1;
        if self.at != self.text.len() {
            return None;
        }
        let process = match process? {
            Token::Int(process) => u64::try_from(process).ok()?,
            // Ignore the events of a process that has a name instead of a number, such as the
            // nemesis.
            Token::Word(_) => return Some(()),
            Token::Nil => return None,
        };
        if !has_operations || !is_transaction {
            return None;
        }
        let time = match time {
            Some(Token::Int(time)) => u64::try_from(time).ok(),
            Some(Token::Word(_)) => return None,
            _ => None,
        };
        let outcome = match kind? {
            Token::Word(b"invoke") => return builder.record_invocation(process, time, line),
            Token::Word(b"ok") => Outcome::Ok,
            Token::Word(b"fail") => Outcome::Fail,
            Token::Word(b"info") => Outcome::Info,
            _ => return None,
        };
        builder.record_completion(process, outcome, time, line)?.ok()
    }

    /// Parses a list of `[f key value]`. Read results are kept only if the transaction committed.
    fn parse_operations(&mut self, is_ok: bool, builder: &mut HistoryBuilder) -> Option<()> {
        self.skip_separators();
        let close = self.open_bracket()?;
        loop {
            self.skip_separators();
            if self.peek()? == close {
                self.at += 1;
                return Some(());
            }
            let close = self.open_bracket()?;
            let Token::Word(f) = self.parse_token()? else { return None };
            let key = match self.parse_token()? {
                Token::Int(key) => builder.int_key_id(key),
                Token::Word(name) => builder.key_id(&text_value(name)),
                Token::Nil => return None,
            };
            self.skip_separators();
            match f {
                // Elle writes `[:r x]` for a read of nil.
                b"r" if self.peek()? == close => {
                    builder.push_op(
                        key,
                        if is_ok { OpKind::ReadInitial } else { OpKind::ReadUnknown },
                        0,
                    );
                }
                b"r" if self.peek()? == b'[' => self.parse_list_read(key, is_ok, builder)?,
                b"r" => {
                    let (kind, datum) = match self.parse_token()? {
                        Token::Nil => (OpKind::ReadInitial, 0),
                        Token::Int(value) => (OpKind::Read, value),
                        Token::Word(value) => {
                            (OpKind::Read, builder.history.data.datum(&text_value(value)))
                        }
                    };
                    builder.push_op(key, if is_ok { kind } else { OpKind::ReadUnknown }, datum);
                }
                b"w" | b"append" => {
                    let datum = match self.parse_token()? {
                        Token::Int(value) => value,
                        Token::Word(value) => builder.history.data.datum(&text_value(value)),
                        Token::Nil => return None,
                    };
                    builder.push_op(
                        key,
                        if f == b"w" { OpKind::Write } else { OpKind::Append },
                        datum,
                    );
                }
                _ => return None,
            }
            self.expect_byte(close)?;
        }
    }

    fn open_bracket(&mut self) -> Option<u8> {
        let close = match self.peek()? {
            b'[' => b']',
            b'(' => b')',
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
        let start = self.at + 1;
        let end = start + memchr::memchr(b']', &self.text[start..])?;
        self.at = end + 1;
        if !is_ok {
            builder.push_op(key, OpKind::ReadUnknown, 0);
            return Some(());
        }
        if builder.push_list_read_from_text(key, &self.text[start..end]).is_some() {
            return Some(());
        }
        let mut items = LineParser { text: &self.text[start..=end], at: 0 };
        let mut elements: Vec<Datum> = Vec::new();
        loop {
            items.skip_separators();
            if items.peek()? == b']' {
                break;
            }
            let datum = match items.parse_token()? {
                Token::Int(value) => value,
                Token::Word(value) => builder.history.data.datum(&text_value(value)),
                Token::Nil => return None,
            };
            elements.push(datum);
        }
        builder.push_list_read(key, &elements);
        Some(())
    }

    /// Skips a value of any type.
    fn skip_value(&mut self) -> Option<()> {
        self.skip_separators();
        let mut depth = 0;
        loop {
            match self.peek()? {
                b'"' => {
                    self.at += 1;
                    while self.peek()? != b'"' {
                        self.at += if self.peek()? == b'\\' { 2 } else { 1 };
                    }
                    self.at += 1;
                }
                b'[' | b'(' | b'{' => {
                    depth += 1;
                    self.at += 1;
                }
                b']' | b')' | b'}' => {
                    depth -= 1;
                    self.at += 1;
                }
                // Leave character literals such as `\{`, comments and tags to the general parser.
                b'\\' | b';' | b'#' => return None,
                byte if is_separator(byte) => self.at += 1,
                _ => {
                    let ends = |byte: &u8| is_separator(*byte) || b"[](){}\"\\;".contains(byte);
                    self.at += self.text[self.at..].iter().position(ends)?;
                }
            }
            if depth == 0 {
                return Some(());
            }
        }
    }
}

fn text_value(word: &[u8]) -> Value {
    Value::text(String::from_utf8_lossy(word))
}
