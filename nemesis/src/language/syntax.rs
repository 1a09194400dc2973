//! Tokenizer and parsing helpers for the text form of faults and schedules.
//!
//! The language is small enough for a hand-written recursive-descent parser. Errors give the
//! position, what was expected and what was found.

use std::fmt;
use std::time::Duration;

use crate::language::duration::{DURATION_SYNTAX_HINT, parse_duration, unit_nanoseconds};
use crate::language::fault::node_fault::Percent;

/// An error from parsing a schedule, fault, node set or list of fault kinds.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// An unexpected token.
    #[error("line {line}, column {column}: expected {expected}, found {found}")]
    Unexpected {
        /// The 1-based line number.
        line: usize,
        /// The 1-based column, in characters.
        column: usize,
        /// A description of the expected input.
        expected: String,
        /// A description of the token that was found.
        found: String,
    },
    /// An unknown name.
    #[error("{}unknown {what} \"{name}\"; {} names are {}", line_prefix(*line), suggestion(*nearest), join_names(names))]
    Unknown {
        /// The 1-based line number, if the text has more than one line.
        line: Option<usize>,
        /// The category of the name, such as `fault` or `kind of fault`.
        what: &'static str,
        /// The unknown name.
        name: String,
        /// The closest valid name, if it is similar enough to suggest a typo.
        nearest: Option<&'static str>,
        /// All valid names.
        names: Vec<&'static str>,
    },
}

impl ParseError {
    /// Returns whether the error is in place of a node, where a store's own name may be valid.
    pub fn expects_nodes(&self) -> bool {
        matches!(self, ParseError::Unexpected { expected, .. } if expected.contains("nodes"))
    }
}

/// The prefix that marks a word as a selector, although a node has the same name.
pub(crate) const SELECTOR_PREFIX: &str = "selector:";
/// The prefix that marks a word as a node's name, although it is also a selector.
pub(crate) const NODE_PREFIX: &str = "node:";

fn line_prefix(line: Option<usize>) -> String {
    line.map_or(String::new(), |line| format!("line {line}: "))
}

/// Returns the middle part of an unknown-name error: "did you mean X? Valid" if there is a close
/// match, otherwise "valid". The caller appends "names are …".
fn suggestion(nearest: Option<&str>) -> String {
    nearest.map_or("valid".into(), |nearest| format!("did you mean {nearest}? Valid"))
}

/// Joins names as `a, b and c`.
fn join_names(names: &[&str]) -> String {
    match names {
        [names @ .., last] if !names.is_empty() => format!("{} and {last}", names.join(", ")),
        _ => names.concat(),
    }
}

/// Returns the name most similar to `word`, if it is similar enough.
fn most_similar_name(word: &str, names: &[&'static str]) -> Option<&'static str> {
    /// Jaro-Winkler threshold that accepts one or two wrong letters and rejects unrelated words.
    const MIN_SIMILARITY: f64 = 0.8;
    // `--nemesis` calls this kind of fault `partition`, so it is a natural guess for the verb.
    if word == "partition" && names.contains(&"cut") {
        return Some("cut");
    }
    let similarity = |name: &&str| strsim::jaro_winkler(word, name);
    let nearest = names.iter().copied().max_by(|a, b| similarity(a).total_cmp(&similarity(b)));
    nearest.filter(|name| similarity(name) > MIN_SIMILARITY)
}

/// A word or punctuation token, with its position.
#[derive(Clone, Copy, Debug)]
struct Token<'a> {
    text: &'a str,
    line: usize,
    column: usize,
}

/// Punctuation tokens, longest first. They also end a word, so `n1->n2` is three tokens.
const PUNCTUATION: [&str; 4] = ["->", "|", ",", ";"];

/// Splits `text` into words, punctuation and newlines. A double-quoted string is one token. Outside
/// quotes, `#` starts a comment that runs to the end of the line.
fn tokenize(text: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut end = (1, 1);
    for (index, line) in text.lines().enumerate() {
        let line_number = index + 1;
        if index > 0 {
            tokens.push(Token { text: "\n", line: end.0, column: end.1 });
        }
        let mut column = 1;
        let mut rest = line;
        while let Some(first) = rest.chars().next().filter(|first| *first != '#') {
            let length = if first.is_whitespace() { first.len_utf8() } else { token_length(rest) };
            let (token, after) = rest.split_at(length);
            if !first.is_whitespace() {
                tokens.push(Token { text: token, line: line_number, column });
            }
            column += token.chars().count();
            rest = after;
        }
        end = (line_number, column);
    }
    tokens.push(Token { text: "", line: end.0, column: end.1 });
    tokens
}

/// Returns the length in bytes of the first token of `text`, which must not start with white space.
pub fn token_length(text: &str) -> usize {
    if let Some(symbol) = PUNCTUATION.iter().find(|symbol| text.starts_with(**symbol)) {
        return symbol.len();
    }
    if text.starts_with('"') {
        let mut is_escaped = false;
        let end = text.char_indices().skip(1).find(|(_, c)| {
            let ends = *c == '"' && !is_escaped;
            is_escaped = *c == '\\' && !is_escaped;
            ends
        });
        return end.map_or(text.len(), |(at, _)| at + 1);
    }
    text.char_indices()
        .skip(1)
        .find(|(at, c)| {
            c.is_whitespace()
                || *c == '#'
                || PUNCTUATION.iter().any(|symbol| text[*at..].starts_with(symbol))
        })
        .map_or(text.len(), |(at, _)| at)
}

/// A position in a tokenized text. The parsing methods consume the tokens that they accept.
#[derive(Debug)]
pub(crate) struct Cursor<'a> {
    tokens: Vec<Token<'a>>,
    next: usize,
    /// The names that stand for n1, n2 and so on.
    pub(crate) node_names: std::sync::Arc<[String]>,
    /// The consumed tokens that are nodes or selectors, in order. Each is a slice of the text.
    pub(crate) targets: Vec<&'a str>,
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Cursor { tokens: tokenize(text), next: 0, node_names: [].into(), targets: Vec::new() }
    }

    fn next_token(&self) -> Token<'a> {
        // The last token is the end of the text, and the position never moves past it.
        self.tokens[self.next.min(self.tokens.len() - 1)]
    }

    /// Returns the next token without consuming it, or an empty string at the end of the text.
    pub(crate) fn peek(&self) -> &'a str {
        self.next_token().text
    }

    /// Returns the token that is `distance` tokens after the next; empty beyond the end of the
    /// text.
    pub(crate) fn peek_at(&self, distance: usize) -> &'a str {
        self.tokens.get(self.next + distance).map_or("", |token| token.text)
    }

    /// Moves past the next token.
    pub(crate) fn advance(&mut self) {
        self.next = (self.next + 1).min(self.tokens.len() - 1);
    }

    /// Moves past the next token if it is `text`. Returns whether it was.
    pub(crate) fn consume_if(&mut self, text: &str) -> bool {
        let found = self.peek() == text;
        if found {
            self.advance();
        }
        found
    }

    /// Like [`consume_if`](Self::consume_if), for a `keyword` in place of a node. If a node has
    /// that name, the keyword needs [`SELECTOR_PREFIX`].
    pub(crate) fn consume_selector(&mut self, keyword: &str) -> bool {
        let found = match self.peek().strip_prefix(SELECTOR_PREFIX) {
            Some(word) => word == keyword,
            None => self.peek() == keyword && self.node_names.iter().all(|name| name != keyword),
        };
        if found {
            self.targets.push(self.peek());
            self.advance();
        }
        found
    }

    /// Parses the next token with `read` and consumes it. `expected` describes valid input for the
    /// error.
    pub(crate) fn parse_token<T>(
        &mut self,
        expected: &str,
        read: impl FnOnce(&str) -> Option<T>,
    ) -> Result<T, ParseError> {
        let value = read(self.peek()).ok_or_else(|| self.error(expected))?;
        self.advance();
        Ok(value)
    }

    /// Parses an unsigned integer.
    pub(crate) fn parse_number<T: std::str::FromStr>(
        &mut self,
        expected: &str,
    ) -> Result<T, ParseError> {
        let digits_only = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        self.parse_token(expected, |text| digits_only(text).then(|| text.parse().ok()).flatten())
    }

    /// Parses a duration with [`parse_duration`]. The unit may be a separate token.
    pub(crate) fn parse_time(&mut self) -> Result<Duration, ParseError> {
        let tokens = if unit_nanoseconds(self.peek_at(1)).is_some() { 2 } else { 1 };
        let text = Vec::from_iter((0..tokens).map(|distance| self.peek_at(distance))).join(" ");
        let time = parse_duration(&text)
            .map_err(|_| self.error(&format!("a duration ({DURATION_SYNTAX_HINT})")))?;
        (0..tokens).for_each(|_| self.advance());
        Ok(time)
    }

    /// Parses the keyword `by` followed by a duration, as in `by 3s`.
    pub(crate) fn parse_by_duration(&mut self) -> Result<Duration, ParseError> {
        self.parse_token("`by` and a time, as in `by 3s`", |word| (word == "by").then_some(()))?;
        self.parse_time()
    }

    /// Like [`Cursor::parse_by_duration`], but also accepts `by -3s`. Returns whether the duration
    /// has a minus sign, and its size.
    pub(crate) fn parse_by_signed_duration(&mut self) -> Result<(bool, Duration), ParseError> {
        let size = self.peek_at(1).strip_prefix('-').filter(|size| !size.is_empty());
        if let Some(size) = size {
            let token = &mut self.tokens[self.next + 1];
            (token.text, token.column) = (size, token.column + 1);
        }
        Ok((size.is_some(), self.parse_by_duration()?))
    }

    /// Parses `every` and a duration of at least one millisecond.
    pub(crate) fn parse_period(&mut self) -> Result<Duration, ParseError> {
        self.parse_token("`every` and a time, as in `every 200ms`", |word| {
            (word == "every").then_some(())
        })?;
        let error = self.error("a time of at least `1ms`");
        self.parse_time().and_then(|time| if time.as_millis() > 0 { Ok(time) } else { Err(error) })
    }

    /// Parses `at` and a percentage up to `max`.
    pub(crate) fn parse_at_percent(&mut self, max: u16) -> Result<Percent, ParseError> {
        self.parse_token("`at` and a percentage, as in `at 50%`", |word| {
            (word == "at").then_some(())
        })?;
        self.parse_token(&format!("a percentage from `1%` to `{max}%`"), |word| {
            Percent::from_word(word).filter(|percent| percent.get() <= max)
        })
    }

    /// Checks that the text ends here.
    pub(crate) fn expect_end(&mut self, expected: &str) -> Result<(), ParseError> {
        if self.peek().is_empty() { Ok(()) } else { Err(self.error(expected)) }
    }

    /// Returns an error stating that the next token is not one of `names`.
    pub(crate) fn unknown_name_error(
        &self,
        what: &'static str,
        names: &[&'static str],
    ) -> ParseError {
        let token = self.next_token();
        if !token.text.starts_with(char::is_alphanumeric) {
            return self.error(&format!("a {what}: {}", join_names(names)));
        }
        let has_lines = self.tokens.iter().any(|token| token.text == "\n");
        ParseError::Unknown {
            line: has_lines.then_some(token.line),
            what,
            name: escape_and_truncate(token.text),
            nearest: most_similar_name(token.text, names),
            names: names.to_vec(),
        }
    }

    /// Returns an error stating that `expected` was expected in place of the next token.
    pub(crate) fn error(&self, expected: &str) -> ParseError {
        let token = self.next_token();
        ParseError::Unexpected {
            line: token.line,
            column: token.column,
            expected: expected.to_owned(),
            found: describe_token(token.text),
        }
    }
}

/// Formats a token for an error message.
fn describe_token(text: &str) -> String {
    match text {
        "" => "the end".to_owned(),
        "\n" => "the end of the line".to_owned(),
        _ => format!("`{}`", escape_and_truncate(text)),
    }
}

/// Escapes unprintable characters and truncates long words, for an error message.
fn escape_and_truncate(text: &str) -> String {
    const MAX_CHARS: usize = 40;
    let start: String = text.chars().take(MAX_CHARS).collect();
    let ellipsis = if start.len() < text.len() { "…" } else { "" };
    format!("{}{ellipsis}", start.escape_debug())
}

/// Formats a count with a singular or plural noun: `1 file`, `2 files`.
pub(crate) fn count_with_noun(number: u64, noun: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

/// Parses a word such as `5s±2s` into a duration and its jitter.
pub(crate) fn parse_jittered_duration(word: &str) -> Option<(Duration, Duration)> {
    let (time, jitter) = word.split_once('±')?;
    // `500±100ms` is ambiguous: the duration could be in seconds or in milliseconds.
    let has_unit = |text: &str| text.ends_with(char::is_alphabetic);
    let times = parse_duration(time).ok().zip(parse_duration(jitter).ok());
    times.filter(|_| has_unit(time) == has_unit(jitter))
}

/// Formats a duration in seconds at full precision, in a form that [`Cursor::parse_time`] parses.
pub(crate) fn display_time(time: Duration) -> String {
    let text = format!("{}.{:09}", time.as_secs(), time.subsec_nanos());
    format!("{}s", text.trim_end_matches('0').trim_end_matches('.'))
}

/// Like [`display_time`], but uses `ms` for a whole number of milliseconds below one second.
pub(crate) fn display_short_time(time: Duration) -> String {
    let millis = time.subsec_millis();
    let is_short = millis > 0 && time == Duration::from_millis(millis.into());
    if is_short { format!("{millis}ms") } else { display_time(time) }
}

/// Escape sequences in double quotes: the character after the backslash, and the character that it
/// represents.
const ESCAPES: [(char, char); 5] =
    [('"', '"'), ('\\', '\\'), ('n', '\n'), ('r', '\r'), ('t', '\t')];

/// Quotes and escapes `text` as a single token.
pub(crate) fn quote_token(text: &str) -> String {
    let mut token = String::from('"');
    for c in text.chars() {
        match ESCAPES.iter().find(|(_, meant)| *meant == c) {
            Some((written, _)) => token.extend(['\\', *written]),
            None => token.push(c),
        }
    }
    token + "\""
}

/// Removes the quotes and escapes that [`quote_token`] adds. Returns `None` if `token` is not
/// validly quoted.
pub(crate) fn unquote_token(token: &str) -> Option<String> {
    let mut chars = token.strip_prefix('"')?.strip_suffix('"')?.chars();
    let mut text = String::new();
    while let Some(mut c) = chars.next() {
        if c == '\\' {
            let next = chars.next()?;
            c = ESCAPES.iter().find(|(written, _)| *written == next)?.1;
        }
        text.push(c);
    }
    Some(text)
}

/// A duration that is read in any form that [`parse_duration`] accepts, and printed in seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TextDuration(pub Duration);

impl TextDuration {
    fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        cursor.parse_time().map(TextDuration)
    }
}

impl fmt::Display for TextDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&display_time(self.0))
    }
}

impl_from_str_and_serde!(TextDuration);

/// Implements `FromStr` using the type's `parse(&mut Cursor)` function, and serde using the same
/// text form.
macro_rules! impl_from_str_and_serde {
    ($type:ty) => {
        impl std::str::FromStr for $type {
            type Err = $crate::language::syntax::ParseError;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                let mut cursor = $crate::language::syntax::Cursor::new(text);
                let value = Self::parse(&mut cursor)?;
                cursor.expect_end("end of input")?;
                Ok(value)
            }
        }

        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = <std::borrow::Cow<'de, str>>::deserialize(deserializer)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}
pub(crate) use impl_from_str_and_serde;

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn columns_count_characters() {
        let mut cursor = Cursor::new("a # é comment\n  é->b");
        for expected in ["a", "\n", "é", "->"] {
            assert_eq!(cursor.peek(), expected);
            cursor.advance();
        }
        let error = cursor.error("something else");
        assert_eq!(error.to_string(), "line 2, column 6: expected something else, found `b`");
    }

    proptest! {
        #[test]
        fn any_duration_round_trips(seconds: u64, nanoseconds in 0u32..1_000_000_000) {
            let time = Duration::new(seconds, nanoseconds);
            let text = display_time(time);
            prop_assert_eq!(Cursor::new(&text).parse_time(), Ok(time));
        }

        #[test]
        fn the_tokenizer_accepts_any_text(text in "\\PC*|[ -~\\n]*") {
            let mut cursor = Cursor::new(&text);
            let mut steps = 0;
            while !cursor.peek().is_empty() {
                cursor.advance();
                steps += 1;
            }
            prop_assert!(steps <= text.chars().count());
        }
    }
}
