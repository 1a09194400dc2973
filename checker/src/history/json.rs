//! JSON parser for histories. It keeps numbers exact and parses text in place.
//!
//! The grammar is that of RFC 8259. Values are decoded from the form that `Value`'s `Serialize`
//! writes.

use std::borrow::Cow;

use super::draft::Draft;
use super::serial::untagged;
use super::syntax::{Cursor, ParseError, Scratch};
use super::value::Value;

/// A parser of JSON text.
#[derive(Debug)]
pub(super) struct Json<'a, 's> {
    pub(super) cursor: Cursor<'a>,
    scratch: &'s mut Scratch,
}

impl<'a, 's> Json<'a, 's> {
    pub(super) fn new(text: &'a str, scratch: &'s mut Scratch) -> Self {
        Json { cursor: Cursor::new(text), scratch }
    }

    #[inline]
    pub(super) fn skip_space(&mut self) {
        // Fast path: recorders usually write no white space.
        if self.cursor.peek().is_some_and(|byte| byte > b' ') {
            return;
        }
        self.cursor.take_while(|byte| matches!(byte, b' ' | b'\t' | b'\r' | b'\n'));
    }

    /// Parses an object as the fields of an event.
    pub(super) fn event(&mut self) -> Result<Draft, ParseError> {
        let mut draft = Draft::default();
        self.object(|json, name| {
            let start = json.cursor.at;
            let value = json.value(1)?;
            draft.set(name, value).map_err(|message| ParseError::event(start, message))
        })?;
        Ok(draft)
    }

    /// Fails unless only white space remains.
    pub(super) fn end(&mut self) -> Result<(), ParseError> {
        self.skip_space();
        match self.cursor.peek() {
            None => Ok(()),
            Some(_) => Err(Cursor::syntax_error(self.cursor.at, "expected nothing more")),
        }
    }

    /// Parses any value. `depth` is the current nesting depth.
    pub(super) fn value(&mut self, depth: usize) -> Result<Value, ParseError> {
        self.cursor.check_depth(depth)?;
        match self.cursor.peek() {
            Some(b'"') => {
                let text = self.string()?;
                Ok(Value::Text(self.scratch.text(&text)))
            }
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(b'[') => self.list(depth),
            Some(b'{') => self.map(depth),
            Some(b'n') => self.word("null", Value::Nil),
            Some(b't') => self.word("true", Value::Bool(true)),
            Some(b'f') => self.word("false", Value::Bool(false)),
            _ => Err(self.cursor.expected("a value")),
        }
    }

    fn word(&mut self, word: &str, value: Value) -> Result<Value, ParseError> {
        for byte in word.bytes() {
            if !self.cursor.eat(byte) {
                return Err(self.cursor.expected(word));
            }
        }
        Ok(value)
    }

    fn number(&mut self) -> Result<Value, ParseError> {
        let start = self.cursor.at;
        let is_integer = self.scan_number()?;
        let spelling = &self.cursor.text[start..self.cursor.at];
        if is_integer && let Ok(int) = spelling.parse() {
            return Ok(Value::Int(int));
        }
        Ok(Value::Number(self.scratch.text(spelling)))
    }

    /// Consumes a number and returns whether it has neither a fraction nor an exponent.
    fn scan_number(&mut self) -> Result<bool, ParseError> {
        let cursor = &mut self.cursor;
        cursor.eat(b'-');
        // A leading zero ends the integer part, so 01 fails at the next token.
        if !cursor.eat(b'0') {
            digits(cursor)?;
        }
        let mut is_integer = true;
        if cursor.eat(b'.') {
            is_integer = false;
            digits(cursor)?;
        }
        if cursor.eat(b'e') || cursor.eat(b'E') {
            is_integer = false;
            let _sign = cursor.eat(b'+') || cursor.eat(b'-');
            digits(cursor)?;
        }
        Ok(is_integer)
    }

    fn string(&mut self) -> Result<Cow<'a, str>, ParseError> {
        let start = self.cursor.at;
        if !self.cursor.eat(b'"') {
            return Err(self.cursor.expected("a string"));
        }
        let mut is_plain = true;
        loop {
            self.cursor.take_while(|byte| byte != b'"' && byte != b'\\' && byte >= b' ');
            match self.cursor.peek() {
                Some(b'"') => break,
                Some(b'\\') if self.cursor.peek_second().is_some_and(|byte| byte.is_ascii()) => {
                    is_plain = false;
                    self.cursor.at += 2;
                }
                Some(b'\\') => {
                    self.cursor.at += 1;
                    return Err(self.cursor.expected("an escape"));
                }
                _ => return Err(self.cursor.expected("the rest of a string")),
            }
        }
        self.cursor.at += 1;
        let quoted = &self.cursor.text[start..self.cursor.at];
        if is_plain {
            return Ok(Cow::Borrowed(&quoted[1..quoted.len() - 1]));
        }
        let unescaped = serde_json::from_str(quoted);
        unescaped
            .map(Cow::Owned)
            .map_err(|_| Cursor::syntax_error(start, "a string with a bad escape"))
    }

    fn list(&mut self, depth: usize) -> Result<Value, ParseError> {
        let base = self.scratch.items.len();
        self.items(|json| {
            let item = json.value(depth + 1)?;
            json.scratch.push(item, json.cursor.at)
        })?;
        Ok(self.scratch.list(base))
    }

    /// Parses an array, calling `item` to consume each element.
    pub(super) fn items(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<(), ParseError>,
    ) -> Result<(), ParseError> {
        self.skip_space();
        if !self.cursor.eat(b'[') {
            return Err(self.cursor.expected("`[`"));
        }
        self.skip_space();
        if self.cursor.eat(b']') {
            return Ok(());
        }
        loop {
            self.skip_space();
            item(self)?;
            self.skip_space();
            if self.cursor.eat(b']') {
                return Ok(());
            }
            if !self.cursor.eat(b',') {
                return Err(self.cursor.expected("`,` or `]`"));
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Value, ParseError> {
        let base = self.scratch.items.len();
        self.object(|json, name| {
            let key = Value::Text(json.scratch.text(name));
            let value = json.value(depth + 1)?;
            json.scratch.items.push(key);
            json.scratch.push(value, json.cursor.at)
        })?;
        Ok(untagged(self.scratch.map(base)))
    }

    /// Parses an object, calling `field` with each name to consume its value.
    fn object(
        &mut self,
        mut field: impl FnMut(&mut Self, &str) -> Result<(), ParseError>,
    ) -> Result<(), ParseError> {
        if !self.cursor.eat(b'{') {
            return Err(self.cursor.expected("`{`"));
        }
        self.skip_space();
        if self.cursor.eat(b'}') {
            return Ok(());
        }
        loop {
            self.skip_space();
            let name = self.string()?;
            self.skip_space();
            if !self.cursor.eat(b':') {
                return Err(self.cursor.expected("`:`"));
            }
            self.skip_space();
            field(self, &name)?;
            self.skip_space();
            if self.cursor.eat(b'}') {
                return Ok(());
            }
            if !self.cursor.eat(b',') {
                return Err(self.cursor.expected("`,` or `}`"));
            }
        }
    }
}

fn digits(cursor: &mut Cursor<'_>) -> Result<(), ParseError> {
    match cursor.take_while(|byte| byte.is_ascii_digit()) {
        "" => Err(cursor.expected("a digit")),
        _ => Ok(()),
    }
}
