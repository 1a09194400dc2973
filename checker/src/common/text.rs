//! Escapes and shortens untrusted text from histories, nodes and file names, for terminals and shells.

use std::borrow::Cow;
use std::fmt::{Display, Write};

/// Returns whether `character` can move the cursor, start a new line, or change the direction of
/// the text around it.
pub(crate) fn is_unsafe(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escape_matching(text: &str, is_escaped: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&is_escaped) {
        return text.into();
    }
    let mut escaped = String::new();
    for character in text.chars() {
        if is_escaped(character) {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped.into()
}

/// Escapes control characters and Unicode bidirectional controls, so that a message is safe to
/// print. Newlines and tabs are kept.
pub fn printable(text: &str) -> Cow<'_, str> {
    escape_matching(text, |it| is_unsafe(it) && !matches!(it, '\n' | '\t'))
}

/// Like [`printable`], but also escapes newlines and tabs. Use it for a name that is put into a message.
///
/// ```
/// assert_eq!(rashomon_checker::internal::common::text::one_line("a\nb\u{202e}é"), r"a\nb\u{202e}é");
/// ```
pub fn one_line(name: impl Display) -> String {
    escape_matching(&name.to_string(), is_unsafe).into_owned()
}

/// Returns `word` as one argument for a POSIX shell, in single quotes unless it needs none. A word that
/// [`one_line`] would change gets the `$'…'` quotes of Bash, Zsh and POSIX.1-2024.
///
/// ```
/// use rashomon_checker::internal::common::text::quote;
///
/// assert_eq!(quote("eventual:r=1,w=1"), "eventual:r=1,w=1");
/// assert_eq!(quote("my runs;ls"), "'my runs;ls'");
/// assert_eq!(quote("it's\n"), r"$'it\047s\012'");
/// ```
pub fn quote(word: impl Display) -> String {
    let word = word.to_string();
    let is_plain = |it: char| it.is_alphanumeric() || "-_./:=,+@%".contains(it);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word;
    }
    if !word.contains(is_unsafe) {
        return format!("'{}'", word.replace('\'', r"'\''"));
    }
    let mut quoted = String::from("$'");
    for character in word.chars() {
        if is_unsafe(character) || matches!(character, '\'' | '\\') {
            for byte in character.encode_utf8(&mut [0; 4]).bytes() {
                // Writing to a string cannot fail.
                let _ = write!(quoted, "\\{byte:03o}");
            }
        } else {
            quoted.push(character);
        }
    }
    quoted + "'"
}

/// Like [`quote`], for a path that a command must not take for an option.
///
/// ```
/// use rashomon_checker::internal::common::text::quote_path;
///
/// assert_eq!(quote_path("-o/my run"), "'./-o/my run'");
/// assert_eq!(quote_path("runs/-o"), "runs/-o");
/// ```
pub fn quote_path(path: impl Display) -> String {
    let path = path.to_string();
    quote(if path.starts_with('-') { format!("./{path}") } else { path })
}

/// Returns the first `max_chars` characters of `text`, followed by an ellipsis if it has more.
///
/// ```
/// use rashomon_checker::internal::common::text::truncate_after;
///
/// assert_eq!(truncate_after("größer", 4), "größ…");
/// assert_eq!(truncate_after("größer", 6), "größer");
/// ```
pub fn truncate_after(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Like [`truncate_after`], but the ellipsis counts as one of the `max_chars` characters.
pub fn truncate_with_ellipsis(text: &str, max_chars: usize) -> String {
    match text.chars().nth(max_chars) {
        Some(_) => truncate_after(text, max_chars.saturating_sub(1)),
        None => text.to_owned(),
    }
}

/// Omits the middle of `text` if it has more than `max_chars` characters, and then states its length.
///
/// ```
/// use rashomon_checker::internal::common::text::abbreviate;
///
/// assert_eq!(abbreviate("größer", 4), "gr…er (6 characters)");
/// assert_eq!(abbreviate("größer", 6), "größer");
/// assert_eq!(abbreviate(&abbreviate("größer", 4), 2), "g…r (6 characters)");
/// ```
pub fn abbreviate(text: &str, max_chars: usize) -> Cow<'_, str> {
    let (value, length) = split_stated_length(text).unwrap_or((text, text.chars().count()));
    match ends_of(value, max_chars) {
        Some((head, tail)) => format!("{head}…{tail} ({length} characters)").into(),
        None => text.into(),
    }
}

/// Splits a result of [`abbreviate`] into the shortened text and its original length.
fn split_stated_length(text: &str) -> Option<(&str, usize)> {
    let (value, length) = text.strip_suffix(" characters)")?.rsplit_once(" (")?;
    Some((value, length.parse().ok()?)).filter(|_| value.contains('…'))
}

/// Returns the first and the last half of `max_chars` characters of `text`, if it has more.
fn ends_of(text: &str, max_chars: usize) -> Option<(&str, &str)> {
    if text.len() <= max_chars || text.chars().nth(max_chars).is_none() {
        return None;
    }
    let (head_end, _) = text.char_indices().nth(max_chars / 2)?;
    let (tail_start, _) = text.char_indices().nth_back((max_chars / 2).checked_sub(1)?)?;
    Some((&text[..head_end], &text[tail_start..]))
}

/// The number of characters above which a message shortens a word, and a line.
const MAX_WORD_CHARS: usize = 200;
const MAX_LINE_CHARS: usize = 2_000;

/// Shortens the words and lines of a message that quotes long keys or values. Doing so again changes nothing.
///
/// ```
/// use rashomon_checker::internal::common::text::abbreviate_message;
///
/// let message = abbreviate_message(format!("key a{}z: stale", "x".repeat(5_000)));
/// assert_eq!(message, format!("key a{0}…{1}z: stale", "x".repeat(39), "x".repeat(38)));
/// assert_eq!(abbreviate_message("1 ".repeat(5_000)).chars().count(), 1_001);
/// ```
pub fn abbreviate_message(message: String) -> String {
    if message.len() <= MAX_WORD_CHARS {
        return message;
    }
    let shorten = |text: &str, limit: usize, kept: usize| {
        let ends = ends_of(text, limit).and_then(|_| ends_of(text, kept));
        ends.map_or_else(|| text.to_owned(), |(head, tail)| format!("{head}…{tail}"))
    };
    let shorten_line = |line: &str| {
        let words: Vec<String> =
            line.split(' ').map(|word| shorten(word, MAX_WORD_CHARS, SHOWN_MAX)).collect();
        shorten(&words.join(" "), MAX_LINE_CHARS, MAX_LINE_CHARS / 2)
    };
    message.split('\n').map(shorten_line).collect::<Vec<_>>().join("\n")
}

/// Returns the longest prefix of `text` that has at most `max_bytes` bytes.
///
/// ```
/// use rashomon_checker::internal::common::text::prefix_within;
///
/// assert_eq!(prefix_within("größer", 3), "gr");
/// assert_eq!(prefix_within("größer", 99), "größer");
/// ```
pub fn prefix_within(text: &str, max_bytes: usize) -> &str {
    let end = (0..=max_bytes.min(text.len())).rfind(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}

/// Maximum number of characters for a value to be shown in full.
pub(crate) const SHOWN_MAX: usize = 80;

/// Describes how the printed collection `value` differs from the printed collection `base`, as in
/// `the same with 7, without 3, 4`. Returns `None` if `value` is short enough to print in full, or
/// has little in common with `base`.
pub fn difference(base: &str, value: &str) -> Option<String> {
    difference_in_pieces(base, value, &|_| false)
}

/// Like [`difference`]. If two strings differ by an insertion, there may be several ways to delimit
/// it, and this prefers one for which `is_piece` returns `true`.
pub(crate) fn difference_in_pieces(
    base: &str,
    value: &str,
    is_piece: &dyn Fn(&str) -> bool,
) -> Option<String> {
    let is_long_text = |text: &str| text.starts_with('"') && text.chars().count() > SHOWN_MAX;
    if !(base.starts_with('"') && is_long_text(value)) {
        return (value.chars().count() > SHOWN_MAX).then(|| difference_of_elements(base, value))?;
    }
    let [base, value] = [base, value].map(|text| Vec::from_iter(text.chars()));
    let is_same = |(one, other): &(&char, &char)| one == other;
    let prefix = base.iter().zip(&value).take_while(is_same).count();
    let suffix = base.iter().rev().zip(value.iter().rev()).take_while(is_same).count();
    let common = base.len().min(value.len());
    let quote = |piece: &[char]| format!("\"{}\"", String::from_iter(piece));
    if prefix + suffix < common {
        let [old, new] = [&base, &value].map(|text| quote(&text[prefix..text.len() - suffix]));
        return (2 * (prefix + suffix) > value.len())
            .then(|| format!("the same with {new} in place of {old}"));
    }
    let (word, longer) =
        if value.len() > base.len() { ("with", &value) } else { ("without", &base) };
    let pieces =
        (common - suffix..=prefix).map(|start| &longer[start..start + longer.len() - common]);
    let piece = pieces
        .clone()
        .take(SHOWN_MAX)
        .find(|it| is_piece(&String::from_iter(*it)))
        .or(pieces.clone().next_back())?;
    (!piece.is_empty()).then(|| format!("the same {word} {}", quote(piece)))
}

/// Like [`difference`], for lists and sets of any length.
pub(crate) fn difference_of_elements(base: &str, value: &str) -> Option<String> {
    const MAX_LISTED_ELEMENTS: usize = 6;
    fn split_elements(text: &str) -> Vec<&str> {
        text.split(|it: char| it.is_whitespace() || "[]{}#,".contains(it))
            .filter(|it| !it.is_empty())
            .collect()
    }
    fn extra_elements<'a>(of: &[&'a str], over: &[&str]) -> Vec<&'a str> {
        let mut counts = std::collections::BTreeMap::<&str, usize>::new();
        over.iter().for_each(|it| *counts.entry(it).or_default() += 1);
        let is_extra = |it: &&str| {
            counts.get_mut(*it).filter(|count| **count > 0).map(|count| *count -= 1).is_none()
        };
        of.iter().copied().filter(is_extra).collect()
    }
    let (base, value) = (split_elements(base), split_elements(value));
    let (added, removed) = (extra_elements(&value, &base), extra_elements(&base, &value));
    let listed = |word: &str, elements: &[&str]| {
        let more = elements.len().saturating_sub(MAX_LISTED_ELEMENTS);
        let more = if more == 0 { String::new() } else { format!(" and {more} more") };
        (!elements.is_empty()).then(|| {
            format!(
                "{word} {}{more}",
                elements[..elements.len().min(MAX_LISTED_ELEMENTS)].join(", ")
            )
        })
    };
    let changes: Vec<String> =
        listed("with", &added).into_iter().chain(listed("without", &removed)).collect();
    match base.iter().zip(&value).position(|(one, other)| one != other) {
        _ if 2 * added.len() > value.len() => None,
        _ if !changes.is_empty() => Some(format!("the same {}", changes.join(", "))),
        Some(place) => Some(format!("the same with {} before {}", value[place], base[place])),
        None => None,
    }
}
