//! JSON parser for histories. It keeps numbers exact and parses text in place.
//!
//! The grammar is that of RFC 8259. Values are decoded from the form that `Value`'s `Serialize`
//! writes.

use std::borrow::Cow;

use super::syntax::{Cursor, ParseError, ParserBuffers};
use crate::history::rows::event_builder::EventBuilder;
use crate::history::value::Value;
use crate::history::value::value_serde::decode_tagged_object;

/// A parser of JSON text.
#[derive(Debug)]
pub(crate) struct JsonParser<'a, 's> {
    pub(crate) cursor: Cursor<'a>,
    scratch: &'s mut ParserBuffers,
}

impl<'a, 's> JsonParser<'a, 's> {
    pub(crate) fn new(text: &'a str, scratch: &'s mut ParserBuffers) -> Self {
        JsonParser { cursor: Cursor::new(text), scratch }
    }

    #[inline]
    pub(crate) fn skip_space(&mut self) {
        // Fast path: recorders usually write no white space.
        if self.cursor.peek().is_some_and(|byte| byte > b' ') {
            return;
        }
        self.cursor.take_while(|byte| matches!(byte, b' ' | b'\t' | b'\r' | b'\n'));
    }

    /// Parses an object as the fields of an event.
    pub(crate) fn parse_event(&mut self) -> Result<EventBuilder, ParseError> {
        let mut draft = EventBuilder::default();
        self.parse_object(|json, name| {
            let start = json.cursor.at;
            let value = json.parse_value(1)?;
            draft
                .set_field(name, value)
                .map_err(|message| ParseError::invalid_event(start, message))
        })?;
        Ok(draft)
    }

    /// Fails unless only white space remains.
    pub(crate) fn expect_end(&mut self) -> Result<(), ParseError> {
        self.skip_space();
        match self.cursor.peek() {
            None => Ok(()),
            Some(_) => Err(Cursor::syntax_error(self.cursor.at, "expected nothing more")),
        }
    }

    /// Parses any value. `depth` is the current nesting depth.
    pub(crate) fn parse_value(&mut self, depth: usize) -> Result<Value, ParseError> {
        self.cursor.check_depth(depth)?;
        match self.cursor.peek() {
            Some(b'"') => {
                let text = self.parse_string()?;
                Ok(Value::Text(self.scratch.cached_string(&text)))
            }
            Some(b'-' | b'0'..=b'9') => self.parse_number(),
            Some(b'[') => self.parse_list(depth),
            Some(b'{') => self.parse_map(depth),
            Some(b'n') => self.parse_literal("null", Value::Nil),
            Some(b't') => self.parse_literal("true", Value::Bool(true)),
            Some(b'f') => self.parse_literal("false", Value::Bool(false)),
            _ => Err(self.cursor.expected_error("a value")),
        }
    }

    fn parse_literal(&mut self, word: &str, value: Value) -> Result<Value, ParseError> {
        for byte in word.bytes() {
            if !self.cursor.eat(byte) {
                return Err(self.cursor.expected_error(word));
            }
        }
        Ok(value)
    }

    fn parse_number(&mut self) -> Result<Value, ParseError> {
        let start = self.cursor.at;
        let is_integer = self.scan_number()?;
        let spelling = &self.cursor.text[start..self.cursor.at];
        if is_integer && let Ok(int) = spelling.parse() {
            return Ok(Value::Int(int));
        }
        Ok(Value::Number(self.scratch.cached_string(spelling)))
    }

    /// Consumes a number and returns whether it has neither a fraction nor an exponent.
    fn scan_number(&mut self) -> Result<bool, ParseError> {
        let cursor = &mut self.cursor;
        cursor.eat(b'-');
        // A leading zero ends the integer part, so 01 fails at the next token.
        if !cursor.eat(b'0') {
            consume_digits(cursor)?;
        }
        let mut is_integer = true;
        if cursor.eat(b'.') {
            is_integer = false;
            consume_digits(cursor)?;
        }
        if cursor.eat(b'e') || cursor.eat(b'E') {
            is_integer = false;
            let _sign = cursor.eat(b'+') || cursor.eat(b'-');
            consume_digits(cursor)?;
        }
        Ok(is_integer)
    }

    #[inline]
    pub(crate) fn parse_string(&mut self) -> Result<Cow<'a, str>, ParseError> {
        let start = self.cursor.at;
        if !self.cursor.eat(b'"') {
            return Err(self.cursor.expected_error("a string"));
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
                    return Err(self.cursor.expected_error("an escape"));
                }
                _ => return Err(self.cursor.expected_error("the rest of a string")),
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

    fn parse_list(&mut self, depth: usize) -> Result<Value, ParseError> {
        let base = self.scratch.items.len();
        self.parse_array(|json| {
            let item = json.parse_value(depth + 1)?;
            json.scratch.push_item(item, json.cursor.at)
        })?;
        Ok(self.scratch.pop_list(base))
    }

    /// Parses an array, calling `item` to consume each element.
    pub(crate) fn parse_array(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<(), ParseError>,
    ) -> Result<(), ParseError> {
        self.skip_space();
        if !self.cursor.eat(b'[') {
            return Err(self.cursor.expected_error("`[`"));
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
                return Err(self.cursor.expected_error("`,` or `]`"));
            }
        }
    }

    fn parse_map(&mut self, depth: usize) -> Result<Value, ParseError> {
        let base = self.scratch.items.len();
        self.parse_object(|json, name| {
            let key = Value::Text(json.scratch.cached_string(name));
            let value = json.parse_value(depth + 1)?;
            json.scratch.items.push(key);
            json.scratch.push_item(value, json.cursor.at)
        })?;
        Ok(decode_tagged_object(self.scratch.pop_map(base)))
    }

    /// Parses an object, calling `field` with each name to consume its value.
    pub(crate) fn parse_object(
        &mut self,
        mut field: impl FnMut(&mut Self, &str) -> Result<(), ParseError>,
    ) -> Result<(), ParseError> {
        if !self.cursor.eat(b'{') {
            return Err(self.cursor.expected_error("`{`"));
        }
        self.skip_space();
        if self.cursor.eat(b'}') {
            return Ok(());
        }
        loop {
            self.skip_space();
            let name = self.parse_string()?;
            self.skip_space();
            if !self.cursor.eat(b':') {
                return Err(self.cursor.expected_error("`:`"));
            }
            self.skip_space();
            field(self, &name)?;
            self.skip_space();
            if self.cursor.eat(b'}') {
                return Ok(());
            }
            if !self.cursor.eat(b',') {
                return Err(self.cursor.expected_error("`,` or `}`"));
            }
        }
    }
}

fn consume_digits(cursor: &mut Cursor<'_>) -> Result<(), ParseError> {
    match cursor.take_while(|byte| byte.is_ascii_digit()) {
        "" => Err(cursor.expected_error("a digit")),
        _ => Ok(()),
    }
}
