//! Parser for EDN, Clojure's data notation.
//!
//! The grammar is that of <https://github.com/edn-format/edn>, plus the extensions that Clojure
//! prints: ratios, hexadecimal integers, `##Inf` and namespaced maps. Distinctions that histories
//! do not need are dropped: keywords, symbols and characters become text, vectors become lists,
//! sets become sorted lists, and a tagged literal loses its tag.

use super::syntax::{Cursor, ParseError, ParserBuffers};
use crate::history::rows::event_builder::EventBuilder;
use crate::history::value::Value;
use crate::history::value::number::with_canonical_numbers;

/// A parser of EDN text.
#[derive(Debug)]
pub(crate) struct EdnParser<'a, 's> {
    pub(crate) cursor: Cursor<'a>,
    scratch: &'s mut ParserBuffers,
}

/// Returns whether `byte` is white space, which in EDN includes commas.
pub(crate) fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b',' | b'\t' | b'\n' | b'\r' | 0x0C)
}

fn ends_token(byte: u8) -> bool {
    is_space(byte) || matches!(byte, b'(' | b')' | b'[' | b']' | b'{' | b'}' | b'"' | b';')
}

impl<'a, 's> EdnParser<'a, 's> {
    pub(crate) fn new(text: &'a str, scratch: &'s mut ParserBuffers) -> Self {
        EdnParser { cursor: Cursor::new(text), scratch }
    }

    /// Skips space, commas, comments and discarded forms.
    pub(crate) fn skip_ignored(&mut self, depth: usize) -> Result<(), ParseError> {
        loop {
            self.cursor.take_while(is_space);
            match (self.cursor.peek(), self.cursor.peek_second()) {
                (Some(b';'), _) => {
                    self.cursor.take_while(|byte| byte != b'\n');
                }
                (Some(b'#'), Some(b'_')) => {
                    self.cursor.at += 2;
                    self.parse_form(depth + 1)?;
                }
                _ => return Ok(()),
            }
        }
    }

    /// Parses a map as the fields of an event.
    pub(crate) fn parse_event(&mut self) -> Result<EventBuilder, ParseError> {
        // Newer Jepsen versions print tagged records: #jepsen.history.Op{…}.
        while self.cursor.peek() == Some(b'#') {
            self.parse_tag()?;
            self.skip_ignored(1)?;
        }
        let mut draft = EventBuilder::default();
        if !self.cursor.eat(b'{') {
            return Err(self.cursor.expected_error("a map"));
        }
        loop {
            self.skip_ignored(1)?;
            if self.cursor.eat(b'}') {
                return Ok(draft);
            }
            let name = self.parse_form(1)?;
            self.skip_ignored(1)?;
            let start = self.cursor.at;
            let value = self.parse_form(1)?;
            if let Some(name) = name.as_text() {
                draft
                    .set_field(name, value)
                    .map_err(|message| ParseError::invalid_event(start, message))?;
            }
        }
    }

    /// Parses any form. `depth` is the current nesting depth.
    pub(crate) fn parse_form(&mut self, depth: usize) -> Result<Value, ParseError> {
        self.cursor.check_depth(depth)?;
        self.skip_ignored(depth)?;
        match self.cursor.peek() {
            Some(b'"') => self.parse_string(),
            Some(b'\\') => self.parse_character(),
            Some(b'[') => self.parse_sequence(b']', depth),
            Some(b'(') => self.parse_sequence(b')', depth),
            Some(b'{') => self.parse_map(depth),
            Some(b'#') => self.parse_dispatch_form(depth),
            Some(b':') => self.parse_keyword(),
            Some(b'0'..=b'9') => self.parse_number(),
            Some(b'+' | b'-') if self.cursor.peek_second().is_some_and(|b| b.is_ascii_digit()) => {
                self.parse_number()
            }
            None | Some(b')' | b']' | b'}' | b'^' | b'@' | b'`' | b'~' | b'\'' | 0) => {
                Err(self.cursor.expected_error("a value"))
            }
            Some(_) => self.parse_symbol(),
        }
    }

    fn take_token(&mut self) -> &'a str {
        self.cursor.take_while(|byte| !ends_token(byte))
    }

    fn parse_symbol(&mut self) -> Result<Value, ParseError> {
        Ok(match self.take_token() {
            "nil" => Value::Nil,
            "true" => Value::Bool(true),
            "false" => Value::Bool(false),
            symbol => Value::Text(self.scratch.cached_string(symbol)),
        })
    }

    fn parse_keyword(&mut self) -> Result<Value, ParseError> {
        self.cursor.at += 1;
        match self.take_token() {
            "" => Err(self.cursor.expected_error("a keyword's name")),
            name => Ok(Value::Text(self.scratch.cached_string(name))),
        }
    }

    fn parse_number(&mut self) -> Result<Value, ParseError> {
        let start = self.cursor.at;
        let token = self.take_token();
        parse_number_token(token)
            .map(|number| match number {
                EdnNumber::Int(int) => Value::Int(int),
                EdnNumber::Literal(spelling) => Value::Number(self.scratch.cached_string(spelling)),
            })
            .ok_or_else(|| Cursor::syntax_error(start, format!("{token:?} is not a valid number")))
    }

    fn parse_string(&mut self) -> Result<Value, ParseError> {
        self.cursor.at += 1;
        let plain = self.cursor.take_while(|byte| byte != b'"' && byte != b'\\');
        if self.cursor.eat(b'"') {
            return Ok(Value::Text(self.scratch.cached_string(plain)));
        }
        let mut text = plain.to_owned();
        while !self.cursor.eat(b'"') {
            if self.cursor.eat(b'\\') {
                text.push(self.parse_escape()?);
            } else if self.cursor.peek().is_none() {
                return Err(self.cursor.expected_error("the rest of a string"));
            }
            text.push_str(self.cursor.take_while(|byte| byte != b'"' && byte != b'\\'));
        }
        Ok(Value::Text(self.scratch.cached_string(&text)))
    }

    /// Parses the escape sequence after a backslash in a string.
    fn parse_escape(&mut self) -> Result<char, ParseError> {
        let plain = match self.cursor.peek() {
            Some(b't') => '\t',
            Some(b'r') => '\r',
            Some(b'n') => '\n',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{C}',
            Some(b'\\') => '\\',
            Some(b'"') => '"',
            Some(b'u') => {
                self.cursor.at += 1;
                return self.parse_unicode_escape();
            }
            Some(b'0'..=b'7') => return self.parse_octal_escape(),
            _ => return Err(self.cursor.expected_error("an escape")),
        };
        self.cursor.at += 1;
        Ok(plain)
    }

    /// Parses the four hexadecimal digits after `\u`, and a second such escape for a surrogate
    /// pair.
    fn parse_unicode_escape(&mut self) -> Result<char, ParseError> {
        let start = self.cursor.at;
        let first = self.parse_utf16_unit()?;
        let mut units = vec![first];
        if (0xD800..0xDC00).contains(&first) {
            for byte in [b'\\', b'u'] {
                if !self.cursor.eat(byte) {
                    return Err(self.cursor.expected_error("the second half of a surrogate pair"));
                }
            }
            units.push(self.parse_utf16_unit()?);
        }
        let mut characters = char::decode_utf16(units);
        match characters.next() {
            Some(Ok(character)) => Ok(character),
            _ => Err(Cursor::syntax_error(start, "an unpaired surrogate is not a valid character")),
        }
    }

    fn parse_utf16_unit(&mut self) -> Result<u16, ParseError> {
        let mut unit = 0;
        for _ in 0..4 {
            let digit = self.cursor.peek().and_then(|byte| char::from(byte).to_digit(16));
            let Some(digit) = digit else {
                return Err(self.cursor.expected_error("a hexadecimal digit"));
            };
            unit = unit * 16 + digit as u16;
            self.cursor.at += 1;
        }
        Ok(unit)
    }

    /// Parses an escape of one to three octal digits.
    fn parse_octal_escape(&mut self) -> Result<char, ParseError> {
        let mut code = 0;
        for _ in 0..3 {
            match self.cursor.peek() {
                Some(digit @ b'0'..=b'7') if code < 0o40 => code = code * 8 + (digit - b'0'),
                _ => break,
            }
            self.cursor.at += 1;
        }
        Ok(char::from(code))
    }

    /// Parses a character literal, such as `\a`, `\newline`, `\u0041` or `\o101`.
    fn parse_character(&mut self) -> Result<Value, ParseError> {
        let start = self.cursor.at;
        self.cursor.at += 1;
        // The first character is part of the literal even if it is a delimiter, as in `\(` and
        // `\;`.
        let first = self.cursor.text[self.cursor.at..].chars().next();
        let Some(first) = first else {
            return Err(self.cursor.expected_error("a character"));
        };
        let name_start = self.cursor.at;
        self.cursor.at += first.len_utf8();
        self.take_token();
        let name = &self.cursor.text[name_start..self.cursor.at];
        let character = match name {
            "newline" => Some('\n'),
            "space" => Some(' '),
            "tab" => Some('\t'),
            "return" => Some('\r'),
            "backspace" => Some('\u{8}'),
            "formfeed" => Some('\u{C}'),
            _ if name.len() == first.len_utf8() => Some(first),
            _ => match (first, &name[first.len_utf8()..]) {
                ('u', digits) => u32::from_str_radix(digits, 16).ok().and_then(char::from_u32),
                ('o', digits) => u32::from_str_radix(digits, 8).ok().and_then(char::from_u32),
                _ => None,
            },
        };
        match character {
            Some(character) => {
                Ok(Value::Text(self.scratch.cached_string(character.encode_utf8(&mut [0; 4]))))
            }
            None => Err(Cursor::syntax_error(start, format!("{name:?} is not a valid character"))),
        }
    }

    fn parse_sequence(&mut self, close: u8, depth: usize) -> Result<Value, ParseError> {
        let base = self.scratch.items.len();
        self.parse_items(close, depth)?;
        Ok(self.scratch.pop_list(base))
    }

    fn parse_map(&mut self, depth: usize) -> Result<Value, ParseError> {
        let start = self.cursor.at;
        let base = self.scratch.items.len();
        self.parse_items(b'}', depth)?;
        if (self.scratch.items.len() - base) % 2 == 1 {
            return Err(Cursor::syntax_error(start, "the last key of this map has no value"));
        }
        Ok(self.scratch.pop_map(base))
    }

    /// Parses the forms from an opening bracket to `close` and pushes them on the scratch stack.
    fn parse_items(&mut self, close: u8, depth: usize) -> Result<(), ParseError> {
        self.cursor.at += 1;
        loop {
            self.skip_ignored(depth)?;
            if self.cursor.eat(close) {
                return Ok(());
            }
            if self.cursor.peek().is_none() {
                return Err(self.cursor.expected_error(&format!("`{}`", char::from(close))));
            }
            let item = self.parse_form(depth + 1)?;
            self.scratch.push_item(item, self.cursor.at)?;
        }
    }

    /// Parses a form that starts with `#`: a set, symbolic number, namespaced map or tagged
    /// literal.
    fn parse_dispatch_form(&mut self, depth: usize) -> Result<Value, ParseError> {
        let start = self.cursor.at;
        match self.cursor.peek_second() {
            Some(b'{') => {
                self.cursor.at += 1;
                let base = self.scratch.items.len();
                self.parse_items(b'}', depth)?;
                self.scratch.items[base..].sort_by_cached_key(with_canonical_numbers);
                Ok(self.scratch.pop_list(base))
            }
            Some(b'#') => match self.take_token() {
                number @ ("##Inf" | "##-Inf" | "##NaN") => {
                    Ok(Value::Number(self.scratch.cached_string(number)))
                }
                other => {
                    Err(Cursor::syntax_error(start, format!("{other:?} is not a valid number")))
                }
            },
            _ => {
                let tag = self.parse_tag()?;
                let form = self.parse_form(depth + 1)?;
                Ok(tag.strip_prefix(':').map_or(form.clone(), |space| qualify_keys(space, form)))
            }
        }
    }

    /// Parses a `#` and returns the tag that follows it.
    fn parse_tag(&mut self) -> Result<&'a str, ParseError> {
        self.cursor.at += 1;
        match self.cursor.peek() {
            Some(byte) if byte.is_ascii_alphabetic() || byte == b':' => Ok(self.take_token()),
            _ => Err(self.cursor.expected_error("a tag")),
        }
    }
}

/// Qualifies the keys of a namespaced map: `#:space{:a 1}` becomes `{:space/a 1}`.
fn qualify_keys(space: &str, form: Value) -> Value {
    let Value::Map(pairs) = &form else { return form };
    let qualified = |(key, value): &(Value, Value)| {
        let key = match key.as_text() {
            Some(name) if !name.contains('/') => Value::text(format!("{space}/{name}")),
            _ => key.clone(),
        };
        (key, value.clone())
    };
    Value::map(pairs.iter().map(qualified))
}

/// Returns whether the number written as `spelling` survives being written as EDN and parsed again.
/// It is called only for numbers that are not an `i64`.
pub(crate) fn number_round_trips(spelling: &str) -> bool {
    let is_symbolic = matches!(spelling, "##Inf" | "##-Inf" | "##NaN");
    is_symbolic
        || matches!(parse_number_token(spelling), Some(EdnNumber::Literal(read)) if read == spelling)
}

/// A number in EDN.
enum EdnNumber<'a> {
    Int(i64),
    Literal(&'a str),
}

/// Parses `token` as a number. The `N` (big integer) suffix is dropped; `M` (decimal) numbers and
/// ratios keep their text.
fn parse_number_token(token: &str) -> Option<EdnNumber<'_>> {
    let unsigned = token.trim_start_matches(['+', '-']);
    if let Some(digits) = unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X")) {
        let digits = digits.strip_suffix('N').unwrap_or(digits);
        let magnitude = u128::from_str_radix(digits, 16).ok()?;
        let magnitude = i128::try_from(magnitude).ok()?;
        let int = if token.starts_with('-') { -magnitude } else { magnitude };
        return Some(i64::try_from(int).map_or(EdnNumber::Literal(token), EdnNumber::Int));
    }
    let spelling = token.strip_prefix('+').unwrap_or(token);
    let whole = spelling.strip_suffix('N').unwrap_or(spelling);
    if is_digits(whole.strip_prefix('-').unwrap_or(whole)) {
        let has_leading_zero =
            unsigned.starts_with('0') && unsigned.trim_end_matches('N').len() > 1;
        // Clojure reads 010 as octal and EDN forbids it. Reject it, since guessing could change
        // values.
        return (!has_leading_zero)
            .then(|| whole.parse().map_or(EdnNumber::Literal(whole), EdnNumber::Int));
    }
    let is_ratio = |(above, below): (&str, &str)| is_digits(above) && is_digits(below);
    let is_valid = unsigned.split_once('/').map_or_else(|| is_decimal(unsigned), is_ratio);
    is_valid.then_some(EdnNumber::Literal(spelling))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether `unsigned` is a decimal such as `1.5`, `1.`, `1e-9` or `1.5M`.
fn is_decimal(unsigned: &str) -> bool {
    let unsigned = unsigned.strip_suffix('M').unwrap_or(unsigned);
    let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, Some(exponent)),
        None => (unsigned, None),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    is_digits(whole)
        && (fraction.is_empty() || is_digits(fraction))
        && exponent
            .is_none_or(|digits| is_digits(digits.strip_prefix(['+', '-']).unwrap_or(digits)))
}
