//! Parser for EDN, Clojure's data notation.
//!
//! The grammar is that of <https://github.com/edn-format/edn>, plus the extensions that Clojure
//! prints: ratios, hexadecimal integers, `##Inf` and namespaced maps. Distinctions that histories
//! do not need are dropped: keywords, symbols and characters become text, vectors become lists,
//! sets become sorted lists, and a tagged literal loses its tag.

use super::draft::Draft;
use super::number::canonical;
use super::syntax::{Cursor, ParseError, Scratch};
use super::value::Value;

/// A parser of EDN text.
#[derive(Debug)]
pub(super) struct Edn<'a, 's> {
    pub(super) cursor: Cursor<'a>,
    scratch: &'s mut Scratch,
}

/// Returns whether `byte` is white space, which in EDN includes commas.
pub(super) fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b',' | b'\t' | b'\n' | b'\r' | 0x0C)
}

fn ends_token(byte: u8) -> bool {
    is_space(byte) || matches!(byte, b'(' | b')' | b'[' | b']' | b'{' | b'}' | b'"' | b';')
}

impl<'a, 's> Edn<'a, 's> {
    pub(super) fn new(text: &'a str, scratch: &'s mut Scratch) -> Self {
        Edn { cursor: Cursor::new(text), scratch }
    }

    /// Skips space, commas, comments and discarded forms.
    pub(super) fn skip(&mut self, depth: usize) -> Result<(), ParseError> {
        loop {
            self.cursor.take_while(is_space);
            match (self.cursor.peek(), self.cursor.peek_second()) {
                (Some(b';'), _) => {
                    self.cursor.take_while(|byte| byte != b'\n');
                }
                (Some(b'#'), Some(b'_')) => {
                    self.cursor.at += 2;
                    self.form(depth + 1)?;
                }
                _ => return Ok(()),
            }
        }
    }

    /// Parses a map as the fields of an event.
    pub(super) fn event(&mut self) -> Result<Draft, ParseError> {
        // Newer Jepsen versions print tagged records: #jepsen.history.Op{…}.
        while self.cursor.peek() == Some(b'#') {
            self.tag()?;
            self.skip(1)?;
        }
        let mut draft = Draft::default();
        if !self.cursor.eat(b'{') {
            return Err(self.cursor.expected("a map"));
        }
        loop {
            self.skip(1)?;
            if self.cursor.eat(b'}') {
                return Ok(draft);
            }
            let name = self.form(1)?;
            self.skip(1)?;
            let start = self.cursor.at;
            let value = self.form(1)?;
            if let Some(name) = name.as_text() {
                draft.set(name, value).map_err(|message| ParseError::event(start, message))?;
            }
        }
    }

    /// Parses any form. `depth` is the current nesting depth.
    pub(super) fn form(&mut self, depth: usize) -> Result<Value, ParseError> {
        self.cursor.check_depth(depth)?;
        self.skip(depth)?;
        match self.cursor.peek() {
            Some(b'"') => self.string(),
            Some(b'\\') => self.character(),
            Some(b'[') => self.sequence(b']', depth),
            Some(b'(') => self.sequence(b')', depth),
            Some(b'{') => self.map(depth),
            Some(b'#') => self.dispatch(depth),
            Some(b':') => self.keyword(),
            Some(b'0'..=b'9') => self.number(),
            Some(b'+' | b'-') if self.cursor.peek_second().is_some_and(|b| b.is_ascii_digit()) => {
                self.number()
            }
            None | Some(b')' | b']' | b'}' | b'^' | b'@' | b'`' | b'~' | b'\'' | 0) => {
                Err(self.cursor.expected("a value"))
            }
            Some(_) => self.symbol(),
        }
    }

    fn token(&mut self) -> &'a str {
        self.cursor.take_while(|byte| !ends_token(byte))
    }

    fn symbol(&mut self) -> Result<Value, ParseError> {
        Ok(match self.token() {
            "nil" => Value::Nil,
            "true" => Value::Bool(true),
            "false" => Value::Bool(false),
            symbol => Value::Text(self.scratch.text(symbol)),
        })
    }

    fn keyword(&mut self) -> Result<Value, ParseError> {
        self.cursor.at += 1;
        match self.token() {
            "" => Err(self.cursor.expected("a keyword's name")),
            name => Ok(Value::Text(self.scratch.text(name))),
        }
    }

    fn number(&mut self) -> Result<Value, ParseError> {
        let start = self.cursor.at;
        let token = self.token();
        number(token)
            .map(|number| match number {
                Number::Int(int) => Value::Int(int),
                Number::Literal(spelling) => Value::Number(self.scratch.text(spelling)),
            })
            .ok_or_else(|| Cursor::syntax_error(start, format!("{token:?} is not a valid number")))
    }

    fn string(&mut self) -> Result<Value, ParseError> {
        self.cursor.at += 1;
        let plain = self.cursor.take_while(|byte| byte != b'"' && byte != b'\\');
        if self.cursor.eat(b'"') {
            return Ok(Value::Text(self.scratch.text(plain)));
        }
        let mut text = plain.to_owned();
        while !self.cursor.eat(b'"') {
            if self.cursor.eat(b'\\') {
                text.push(self.escape()?);
            } else if self.cursor.peek().is_none() {
                return Err(self.cursor.expected("the rest of a string"));
            }
            text.push_str(self.cursor.take_while(|byte| byte != b'"' && byte != b'\\'));
        }
        Ok(Value::Text(self.scratch.text(&text)))
    }

    /// Parses the escape sequence after a backslash in a string.
    fn escape(&mut self) -> Result<char, ParseError> {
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
                return self.utf16();
            }
            Some(b'0'..=b'7') => return self.octal(),
            _ => return Err(self.cursor.expected("an escape")),
        };
        self.cursor.at += 1;
        Ok(plain)
    }

    /// Parses the four hexadecimal digits after `\u`, and a second such escape for a surrogate
    /// pair.
    fn utf16(&mut self) -> Result<char, ParseError> {
        let start = self.cursor.at;
        let first = self.utf16_unit()?;
        let mut units = vec![first];
        if (0xD800..0xDC00).contains(&first) {
            for byte in [b'\\', b'u'] {
                if !self.cursor.eat(byte) {
                    return Err(self.cursor.expected("the second half of a surrogate pair"));
                }
            }
            units.push(self.utf16_unit()?);
        }
        let mut characters = char::decode_utf16(units);
        match characters.next() {
            Some(Ok(character)) => Ok(character),
            _ => Err(Cursor::syntax_error(start, "an unpaired surrogate is not a valid character")),
        }
    }

    fn utf16_unit(&mut self) -> Result<u16, ParseError> {
        let mut unit = 0;
        for _ in 0..4 {
            let digit = self.cursor.peek().and_then(|byte| char::from(byte).to_digit(16));
            let Some(digit) = digit else {
                return Err(self.cursor.expected("a hexadecimal digit"));
            };
            unit = unit * 16 + digit as u16;
            self.cursor.at += 1;
        }
        Ok(unit)
    }

    /// Parses an escape of one to three octal digits.
    fn octal(&mut self) -> Result<char, ParseError> {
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
    fn character(&mut self) -> Result<Value, ParseError> {
        let start = self.cursor.at;
        self.cursor.at += 1;
        // The first character is part of the literal even if it is a delimiter, as in `\(` and
        // `\;`.
        let first = self.cursor.text[self.cursor.at..].chars().next();
        let Some(first) = first else {
            return Err(self.cursor.expected("a character"));
        };
        let name_start = self.cursor.at;
        self.cursor.at += first.len_utf8();
        self.token();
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
                Ok(Value::Text(self.scratch.text(character.encode_utf8(&mut [0; 4]))))
            }
            None => Err(Cursor::syntax_error(start, format!("{name:?} is not a valid character"))),
        }
    }

    fn sequence(&mut self, close: u8, depth: usize) -> Result<Value, ParseError> {
        let base = self.scratch.items.len();
        self.items(close, depth)?;
        Ok(self.scratch.list(base))
    }

    fn map(&mut self, depth: usize) -> Result<Value, ParseError> {
        let start = self.cursor.at;
        let base = self.scratch.items.len();
        self.items(b'}', depth)?;
        if (self.scratch.items.len() - base) % 2 == 1 {
            return Err(Cursor::syntax_error(start, "a map with a key that has no value"));
        }
        Ok(self.scratch.map(base))
    }

    /// Parses the forms from an opening bracket to `close` and pushes them on the scratch stack.
    fn items(&mut self, close: u8, depth: usize) -> Result<(), ParseError> {
        self.cursor.at += 1;
        loop {
            self.skip(depth)?;
            if self.cursor.eat(close) {
                return Ok(());
            }
            if self.cursor.peek().is_none() {
                return Err(self.cursor.expected(&format!("`{}`", char::from(close))));
            }
            let item = self.form(depth + 1)?;
            self.scratch.push(item, self.cursor.at)?;
        }
    }

    /// Parses a form that starts with `#`: a set, symbolic number, namespaced map or tagged
    /// literal.
    fn dispatch(&mut self, depth: usize) -> Result<Value, ParseError> {
        let start = self.cursor.at;
        match self.cursor.peek_second() {
            Some(b'{') => {
                self.cursor.at += 1;
                let base = self.scratch.items.len();
                self.items(b'}', depth)?;
                self.scratch.items[base..].sort_by_cached_key(canonical);
                Ok(self.scratch.list(base))
            }
            Some(b'#') => match self.token() {
                number @ ("##Inf" | "##-Inf" | "##NaN") => {
                    Ok(Value::Number(self.scratch.text(number)))
                }
                other => {
                    Err(Cursor::syntax_error(start, format!("{other:?} is not a valid number")))
                }
            },
            _ => {
                let tag = self.tag()?;
                let form = self.form(depth + 1)?;
                Ok(tag.strip_prefix(':').map_or(form.clone(), |space| in_namespace(space, form)))
            }
        }
    }

    /// Parses a `#` and returns the tag that follows it.
    fn tag(&mut self) -> Result<&'a str, ParseError> {
        self.cursor.at += 1;
        match self.cursor.peek() {
            Some(byte) if byte.is_ascii_alphabetic() || byte == b':' => Ok(self.token()),
            _ => Err(self.cursor.expected("a tag")),
        }
    }
}

/// Qualifies the keys of a namespaced map: `#:space{:a 1}` becomes `{:space/a 1}`.
fn in_namespace(space: &str, form: Value) -> Value {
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

/// Returns whether `spelling`, a number that is not an `i64`, survives a round trip through EDN.
pub(super) fn round_trips(spelling: &str) -> bool {
    let is_symbolic = matches!(spelling, "##Inf" | "##-Inf" | "##NaN");
    is_symbolic || matches!(number(spelling), Some(Number::Literal(read)) if read == spelling)
}

/// A number in EDN.
enum Number<'a> {
    Int(i64),
    Literal(&'a str),
}

/// Parses `token` as a number. The `N` (big integer) suffix is dropped; `M` (decimal) numbers and
/// ratios keep their text.
fn number(token: &str) -> Option<Number<'_>> {
    let unsigned = token.trim_start_matches(['+', '-']);
    if let Some(digits) = unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X")) {
        let digits = digits.strip_suffix('N').unwrap_or(digits);
        let magnitude = u128::from_str_radix(digits, 16).ok()?;
        let magnitude = i128::try_from(magnitude).ok()?;
        let int = if token.starts_with('-') { -magnitude } else { magnitude };
        return Some(i64::try_from(int).map_or(Number::Literal(token), Number::Int));
    }
    let spelling = token.strip_prefix('+').unwrap_or(token);
    let whole = spelling.strip_suffix('N').unwrap_or(spelling);
    if is_digits(whole.strip_prefix('-').unwrap_or(whole)) {
        let has_leading_zero =
            unsigned.starts_with('0') && unsigned.trim_end_matches('N').len() > 1;
        // Clojure reads 010 as octal and EDN forbids it. Reject it, since guessing could change
        // values.
        return (!has_leading_zero)
            .then(|| whole.parse().map_or(Number::Literal(whole), Number::Int));
    }
    let is_ratio = |(above, below): (&str, &str)| is_digits(above) && is_digits(below);
    let is_valid = unsigned.split_once('/').map_or_else(|| is_decimal(unsigned), is_ratio);
    is_valid.then_some(Number::Literal(spelling))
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
