//! Reads `.env` and the files of `env_file`. Errors never quote a value, which may be a secret.

use std::path::Path;
use std::str::Chars;

use super::reading::{Reading, display_name};
use super::variables::{Variables, interpolate};

/// Adds the file's variables to `defined`. References are looked up in `outer`, then in `defined`.
/// With `is_raw`, quotes, comments after values and dollar signs have no special meaning.
pub(super) fn read(
    path: &Path,
    is_raw: bool,
    outer: &Variables,
    defined: &mut Variables,
    reading: &mut Reading,
) -> Result<(), String> {
    let text = reading.text(path)?;
    super::references::find_in_env_file(&text, &mut reading.references.in_env_files);
    reading.secrets.files.push(path.to_owned());
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let start = text.len() - rest.len();
        let fail = |message: String| {
            let line = text[..start].matches('\n').count() + 1;
            format!("{}, line {line}: {message}", display_name(path))
        };
        let (line, next) = rest.split_once('\n').unwrap_or((rest, ""));
        if line.starts_with('#') {
            rest = next.trim_start();
            continue;
        }
        let separator = line.find(['=', ':']);
        let name = &line[..separator.unwrap_or(line.len())];
        let exported = name.strip_prefix("export").filter(|name| name.starts_with([' ', '\t']));
        let name = exported.unwrap_or(name).trim();
        if name.is_empty() || !name.chars().all(|it| it.is_alphanumeric() || "_.-[]".contains(it)) {
            return Err(fail("expected `NAME=value`; start a comment with `#`".into()));
        }
        let (value, next) = match separator {
            None => (outer.get(name).cloned(), next),
            Some(at) if is_raw => (Some(line[at + 1..].to_owned()), next),
            Some(at) => {
                let (value, next) = value(&rest[at + 1..], &[outer, defined], reading)
                    .map_err(|error| fail(format!("`{name}`: {error}")))?;
                (Some(value), next)
            }
        };
        reading.note_variable(name, value.as_ref());
        defined.extend(value.map(|value| (name.to_owned(), value)));
        rest = next.trim_start();
    }
    Ok(())
}

/// Returns the value at the start of `text`, and the text after it.
fn value<'a>(
    text: &'a str,
    scopes: &[&Variables],
    reading: &mut Reading,
) -> Result<(String, &'a str), String> {
    let text = text.trim_start_matches(|it: char| it != '\n' && it.is_whitespace());
    let mut characters = text.chars();
    let Some(quote @ ('"' | '\'')) = characters.next() else {
        let (line, next) = text.split_once('\n').unwrap_or((text, ""));
        let value = line.split_once(" #").map_or(line, |(value, _)| value).trim_end();
        return Ok((interpolate(value, scopes, reading)?, next));
    };
    let mut value = String::new();
    let next = |characters: &mut Chars| {
        characters.next().ok_or(format!("the quote is not closed; add {quote}"))
    };
    loop {
        match next(&mut characters)? {
            character if character == quote => break,
            '\\' => match (next(&mut characters)?, quote) {
                (escaped, _) if escaped == quote => value.push(quote),
                ('0', '"') => match octal(characters.as_str()) {
                    Some((character, rest)) => {
                        value.push(character);
                        characters = rest.chars();
                    }
                    None => value += "\\0",
                },
                ('$', '"') => value += "$$",
                (escaped, '"') if unescape(escaped).is_some() => value.extend(unescape(escaped)),
                (other, _) => value.extend(['\\', other]),
            },
            character => value.push(character),
        }
    }
    let value = if quote == '"' { interpolate(&value, scopes, reading)? } else { value };
    Ok((value, characters.as_str()))
}

/// Returns the character that a backslash and `letter` stand for in double quotes.
fn unescape(letter: char) -> Option<char> {
    "\x07\x08\x0c\n\r\t\x0b\\".chars().nth("abfnrtv\\".find(letter)?)
}

/// Splits `text` after three octal digits that encode an ASCII character other than NUL.
fn octal(text: &str) -> Option<(char, &str)> {
    let (digits, rest) = text.split_at_checked(3).filter(|_| !text.starts_with('+'))?;
    let code = u8::from_str_radix(digits, 8).ok().filter(|code| (1..128).contains(code))?;
    Some((code.into(), rest))
}
