//! A secret value, the parts of it that may appear by themselves, and their encoded forms.

use std::fmt;
use std::sync::Arc;

use percent_encoding::percent_decode_str;

use super::recognition::{is_harmless, is_secret, parsed_secrets, passwords_in};

/// Minimum length of a value that is hidden inside a word. A shorter one would match unrelated text.
pub(super) const MIN_BYTES: usize = 6;
/// Minimum length of a value that is hidden at all. Every log has many shorter numbers.
pub(super) const MIN_WORD_BYTES: usize = 3;
/// Maximum length of a value in lower case that is taken for an English word.
const MAX_WORD_BYTES: usize = 10;

const BASE64_DIGITS: &[u8; 64] =
    b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/// Where a value is hidden, from the fewest places to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    /// Only in logs and data. The value is a short word, which our messages may have too.
    Files,
    /// In the text and data of other programs, where it is a whole word.
    WholeWords,
    /// In the text and data of other programs. Our own words may equal the value by chance.
    ForeignText,
    /// Also in all that we print.
    Everywhere,
}

/// A value to hide, and the text that replaces it.
#[derive(Clone)]
pub struct Secret {
    pub(super) placeholder: Arc<str>,
    pub(super) value: String,
    pub(super) reach: Reach,
}

impl Secret {
    /// Returns the value of the environment variable `name`, which is known to be a secret.
    pub fn variable(name: &str, value: &str) -> Self {
        Self::new(&format!("{{env:{name}}}"), value)
    }

    /// Returns the contents of the secret file or Compose secret `name`.
    pub fn named(name: &str, value: &str) -> Self {
        Self::new(&format!("{{secret:{name}}}"), value)
    }

    fn new(placeholder: &str, value: &str) -> Self {
        Secret { placeholder: placeholder.into(), value: value.into(), reach: Reach::Everywhere }
    }

    /// Returns the secrets that arise when the variable `name` is inserted between the texts `before`
    /// and `after`. A short value is hidden as a word, and so is the word that it becomes part of.
    pub fn inserted(name: &str, value: &str, (before, after): (&str, &str)) -> Vec<Self> {
        let secret = Self::variable(name, value);
        if value.len() >= MIN_BYTES || value.len() < MIN_WORD_BYTES {
            return vec![secret];
        }
        let start = &before[before.trim_end_matches(char::is_alphanumeric).len()..];
        let end = &after[..after.len() - after.trim_start_matches(char::is_alphanumeric).len()];
        let word = Self::new(
            &format!("{start}{}{end}", secret.placeholder),
            &format!("{start}{value}{end}"),
        );
        // The word that another placeholder completes is not known yet.
        let is_beside_placeholder = before[..before.len() - start.len()].ends_with('}')
            || after[end.len()..].starts_with('{');
        let reach = if is_beside_placeholder { Reach::ForeignText } else { Reach::WholeWords };
        vec![Secret { reach: Reach::WholeWords, ..secret }, Secret { reach, ..word }]
    }

    /// Returns the secrets that the variable `name` may hold. Any value may be one, unless it is
    /// short, a path or known to be harmless.
    pub fn in_variable(name: &str, value: &str) -> Vec<Self> {
        let secret = Self::variable(name, value);
        if is_secret(name, value) {
            return vec![secret];
        }
        let mut secrets = Self::passwords_in(value);
        if value.len() >= MIN_BYTES && !is_harmless(name, value) {
            let is_word = value.len() <= MAX_WORD_BYTES
                && value.bytes().all(|byte| byte.is_ascii_lowercase());
            secrets.push(Secret {
                reach: if is_word { Reach::Files } else { Reach::ForeignText },
                ..secret
            });
        }
        secrets
    }

    /// Returns whether the whole `value` of the variable `name` is hidden in messages too.
    pub(super) fn is_hidden_in_messages(name: &str, value: &str) -> bool {
        let secrets = Self::in_variable(name, value);
        secrets.iter().any(|secret| secret.value == value && secret.reach >= Reach::ForeignText)
    }

    /// Returns the passwords of the URLs and connection strings in `text`.
    pub fn passwords_in(text: &str) -> Vec<Self> {
        passwords_in(text).flat_map(Self::password).collect()
    }

    /// Returns `password` as a URL has it, and decoded.
    pub(crate) fn password(password: &str) -> [Self; 2] {
        let decoded = percent_decode_str(password).decode_utf8_lossy();
        [Self::new("{password}", &decoded), Self::new("{password}", password)]
    }

    /// Returns the whole value, its lines and the secrets in it, if they are long enough.
    pub(super) fn parts(&self) -> Vec<Self> {
        // All keys and certificates in PEM format share their first and last lines.
        let is_boundary = |line: &str| line.starts_with("-----") && line.ends_with("-----");
        // A file's final line break is no part of the secret.
        let whole = self.value.trim_end_matches(['\r', '\n']);
        let lines = self.value.lines().map(str::trim).filter(|line| !is_boundary(line));
        let lines = lines.filter(|line| *line != whole && line.len() >= MIN_BYTES);
        let part = |text: &str| Secret { value: text.into(), ..self.clone() };
        let mut parsed = parsed_secrets(&self.placeholder, whole);
        parsed.retain(|secret| secret.len() >= MIN_BYTES);
        let parts =
            [whole].into_iter().chain(lines).chain(parsed.iter().map(String::as_str)).map(part);
        let is_long_enough = |part: &Secret| match part.reach {
            Reach::Everywhere => part.value.len() >= MIN_BYTES,
            _ => part.value.len() >= MIN_WORD_BYTES,
        };
        parts.chain(Self::passwords_in(&self.value)).filter(is_long_enough).collect()
    }

    /// Returns the texts to search for. The search undoes one level of escaping, so these are the
    /// value, the encodings that may be escaped again, and those that are not escapes.
    pub(super) fn forms(&self) -> Vec<String> {
        let json = serde_json::Value::from(self.value.as_str()).to_string();
        let in_json = json[1..json.len() - 1].to_owned();
        let in_shell = self.value.replace('\'', r"'\''");
        let in_url_path = self.value.replace('\\', "/");
        let mut forms = vec![self.value.clone(), in_json, in_shell, in_url_path];
        forms.dedup();
        if self.value.len() >= MIN_BYTES {
            forms.extend([0, 2, 4].map(|skipped| base64_digits(self.value.as_bytes(), skipped)));
        }
        forms
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.placeholder)
    }
}

/// Returns the base64 digits that depend on `bytes` alone, if these are part of a longer text, and
/// their first `skipped` bits share a digit with the text before them.
fn base64_digits(bytes: &[u8], skipped: usize) -> String {
    let digit = |bit: usize| {
        let next = bytes.get(bit / 8 + 1).copied().unwrap_or(0);
        let bits = u16::from_be_bytes([bytes[bit / 8], next]) >> (10 - bit % 8);
        char::from(BASE64_DIGITS[usize::from(bits % 64)])
    };
    (skipped..(8 * bytes.len()).saturating_sub(5)).step_by(6).map(digit).collect()
}
