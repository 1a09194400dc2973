//! Reads one escape sequence of JSON, TOML, Rust, Markdown, a shell, a URL, a form, HTML or XML.

/// The first bytes of the sequences that stand for something.
pub(super) const FIRST_BYTES: [u8; 4] = *b"%+\\&";
/// The sequences that stand for nothing.
pub(super) const QUOTES: [u8; 2] = *b"'\"";
/// Maximum length of a sequence, in bytes, as in `\u{10ffff}`.
pub(super) const MAX_LENGTH: usize = 10;

/// An escape sequence.
pub(super) struct Escape {
    /// The bytes that it stands for.
    pub(super) bytes: Vec<u8>,
    /// Its own length in bytes.
    pub(super) length: usize,
}

/// Returns the escape sequence that `text` may start with. A quote stands for nothing, because a
/// shell's word may change its kind of quotes.
pub(super) fn read(text: &[u8]) -> Option<Escape> {
    let byte = |byte, length| Some(Escape { bytes: vec![byte], length });
    let character = |code, length| {
        Some(Escape { bytes: char::from_u32(code)?.to_string().into_bytes(), length })
    };
    match text {
        [b'\'' | b'"', ..] => Some(Escape { bytes: Vec::new(), length: 1 }),
        [b'+', ..] => byte(b' ', 1),
        [b'%', rest @ ..] => byte(number(rest.get(..2)?, 16)?.try_into().ok()?, 3),
        [b'\\', b'u', b'{', rest @ ..] => {
            let digits = before(b'}', rest)?;
            character(number(digits, 16)?, digits.len() + 4)
        }
        [b'\\', b'u', rest @ ..] => character(number(rest.get(..4)?, 16)?, 6),
        [b'\\', b'b', ..] => byte(0x08, 2),
        [b'\\', b'f', ..] => byte(0x0c, 2),
        [b'\\', b'n', ..] => byte(b'\n', 2),
        [b'\\', b'r', ..] => byte(b'\r', 2),
        [b'\\', b't', ..] => byte(b'\t', 2),
        [b'\\', plain, ..] if plain.is_ascii_punctuation() || *plain == b' ' => byte(*plain, 2),
        [b'&', rest @ ..] => {
            let name = before(b';', rest)?;
            let code = match name {
                b"amp" => u32::from('&'),
                b"apos" => u32::from('\''),
                b"gt" => u32::from('>'),
                b"lt" => u32::from('<'),
                b"quot" => u32::from('"'),
                [b'#', b'x', digits @ ..] => number(digits, 16)?,
                [b'#', digits @ ..] => number(digits, 10)?,
                _ => return None,
            };
            character(code, name.len() + 2)
        }
        _ => None,
    }
}

/// Returns whether `text` has no character yet: it is empty or the beginning of a sequence, apart from
/// quotes.
pub(super) fn may_be_incomplete(text: &[u8]) -> bool {
    let quotes = text.iter().take_while(|byte| QUOTES.contains(byte)).count();
    match &text[quotes..] {
        [] => true,
        rest @ [b'%' | b'\\' | b'&', ..] => rest.len() <= MAX_LENGTH && read(rest).is_none(),
        _ => false,
    }
}

/// Returns the bytes of `text` before `end`, if they are few enough for a sequence.
fn before(end: u8, text: &[u8]) -> Option<&[u8]> {
    text.get(..text.iter().take(MAX_LENGTH - 1).position(|byte| *byte == end)?)
}

fn number(digits: &[u8], radix: u32) -> Option<u32> {
    u32::from_str_radix(std::str::from_utf8(digits).ok()?, radix).ok()
}
