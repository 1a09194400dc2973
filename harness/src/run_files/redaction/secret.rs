//! A secret value, the parts of it that may appear by themselves, and their encoded forms.

use std::fmt;
use std::sync::Arc;

use super::escapes::percent_decode;

const BASE64_DIGITS: &[u8; 64] =
    b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/// A value to hide, and the text that replaces it.
#[derive(Clone)]
pub struct Secret {
    pub(super) placeholder: Arc<str>,
    pub(super) value: String,
}

impl Secret {
    /// Returns the value of the environment variable `name`.
    pub fn variable(name: &str, value: &str) -> Self {
        Secret { placeholder: format!("{{env:{name}}}").into(), value: value.to_owned() }
    }

    /// Returns the contents of the Compose secret `name`.
    pub fn named(name: &str, value: &str) -> Self {
        Secret { placeholder: format!("{{secret:{name}}}").into(), value: value.to_owned() }
    }

    /// Returns the passwords of the URLs and connection strings in `text`.
    pub fn passwords_in(text: &str) -> Vec<Self> {
        let in_logins = text.split("://").skip(1).filter_map(|rest| {
            let authority = rest.split(['/', ' ', '\t', '\n']).next()?;
            let (login, _host) = authority.rsplit_once('@')?;
            login.split_once(':').map(|(_user, password)| password)
        });
        let in_parameters = text.split(['?', '&', ';', ' ', '\t', '\n']).filter_map(|parameter| {
            let (name, value) = parameter.split_once('=')?;
            name.eq_ignore_ascii_case("password").then(|| value.trim_matches(['"', '\'']))
        });
        let passwords = in_logins.chain(in_parameters);
        let values = passwords.flat_map(|password| [percent_decode(password), password.to_owned()]);
        values.map(|value| Secret { placeholder: "{password}".into(), value }).collect()
    }

    /// Returns the whole value, its lines and the passwords in it.
    pub(super) fn parts(&self) -> Vec<Self> {
        // All keys and certificates in PEM format share their first and last lines.
        let is_boundary = |line: &str| line.starts_with("-----") && line.ends_with("-----");
        let lines = self.value.lines().map(str::trim).filter(|line| !is_boundary(line));
        // A file's final line break is no part of the secret.
        let whole = self.value.trim_end_matches(['\r', '\n']);
        let texts = [whole].into_iter().chain(lines.filter(|line| *line != whole));
        let part =
            |text: &str| Secret { placeholder: self.placeholder.clone(), value: text.into() };
        texts.map(part).chain(Self::passwords_in(&self.value)).collect()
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
        forms.extend([0, 2, 4].map(|skipped| base64_digits(self.value.as_bytes(), skipped)));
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
