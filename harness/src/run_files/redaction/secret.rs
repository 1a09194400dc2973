//! A secret value, the parts of it that may appear by themselves, and their encoded forms.

use std::fmt;
use std::sync::Arc;

use percent_encoding::percent_decode_str;

/// The endings of the last word of a secret variable's name.
const SECRET_ENDINGS: [&str; 15] = [
    "accesskey",
    "apikey",
    "authorization",
    "credential",
    "credentials",
    "masterauth",
    "passphrase",
    "passwd",
    "password",
    "privatekey",
    "pwd",
    "requirepass",
    "secret",
    "secretkey",
    "token",
];
/// Like [`SECRET_ENDINGS`], but too common at the end of other words.
const SECRET_WORDS: [&str; 7] = ["auth", "cookie", "creds", "key", "pass", "pw", "salt"];
/// Words that may follow the name of a secret, as in `SECRET_KEY_BASE`.
const SECRET_QUALIFIERS: [&str; 6] = ["base", "dev", "prod", "production", "staging", "test"];
/// The shell's variables for directories, whose names only look secret.
const DIRECTORY_VARIABLES: [&str; 2] = ["PWD", "OLDPWD"];
/// Values that switch a feature such as `AUTH` on or off. Hiding them would garble the logs.
const SWITCH_VALUES: [&str; 4] = ["disabled", "enabled", "optional", "required"];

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

    /// Returns `value` if the variable `name` sounds like a secret, and otherwise the passwords in it.
    pub fn in_variable(name: &str, value: &str) -> Vec<Self> {
        if is_secret(name, value) {
            vec![Self::variable(name, value)]
        } else {
            Self::passwords_in(value)
        }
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
            (name != "key" && is_secret(name, value)).then(|| value.trim_matches(['"', '\'']))
        });
        let passwords = in_logins
            .chain(text.split_whitespace().filter_map(password_in_address))
            .chain(in_parameters);
        let decoded = |password| percent_decode_str(password).decode_utf8_lossy().into_owned();
        let values = passwords.flat_map(|password| [decoded(password), password.to_owned()]);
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

/// Returns whether the variable or parameter `name` sounds like a secret.
pub fn is_secret(name: &str, value: &str) -> bool {
    let is_switch = SWITCH_VALUES.iter().any(|switch| value.eq_ignore_ascii_case(switch));
    if is_switch || DIRECTORY_VARIABLES.contains(&name) {
        return false;
    }
    let unnumbered = name.trim_end_matches(|last: char| !last.is_alphabetic());
    let word = unnumbered.rsplit(['_', '.', '-']).next().unwrap_or(name).to_ascii_lowercase();
    SECRET_ENDINGS.iter().any(|ending| word.ends_with(ending))
        || SECRET_WORDS.contains(&&*word)
        || SECRET_QUALIFIERS.contains(&&*word)
            && is_secret(&unnumbered[..unnumbered.len() - word.len()], value)
}

/// Returns the password in a `word` such as `app:password@tcp(db)/app`.
fn password_in_address(word: &str) -> Option<&str> {
    let (login, host) = word.rsplit_once('@').filter(|_| !word.contains("://"))?;
    let (before, password) = login.split_once(':')?;
    let user = before.rsplit(['=', '"', '\'']).next()?;
    // Lists of paths or peers, and images with a digest, have the same punctuation.
    (!user.contains(['/', '@'])
        && user != "mailto"
        && (!password.starts_with('/') || host.contains('('))
        && !host.starts_with("sha256:"))
    .then_some(password)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_names_of_secrets_are_recognised() {
        let secret = "SMTP_PWD DBPWD pwd DB_PW DB_PASS PASSWD KEY_PASSPHRASE AWS_CREDENTIALS \
                      NEO4J_AUTH ERLANG_COOKIE SESSION_SALT SECRETKEY SECRET_KEY_BASE DB_PASSWORD_PROD PASSWORD_2 db.password1";
        for name in secret.split(' ') {
            assert!(is_secret(name, "made-up"), "{name}");
        }
        for name in "PWD OLDPWD BYPASS MONKEY AUTHOR AUTH_METHOD PASSWORD_FILE _1".split(' ') {
            assert!(!is_secret(name, "made-up"), "{name}");
        }
        assert!(!is_secret("DB_AUTH", "Enabled"));
    }

    #[test]
    fn passwords_are_found_in_addresses_and_not_in_similar_text() {
        for text in [
            "db://app:made-up@db/app",
            "app:made-up@tcp(db:3306)/app",
            "--dsn=app:made-up@db",
            "Uid=app;Pwd=made-up;",
            "db/?token=made-up",
        ] {
            let found = Secret::passwords_in(text);
            assert!(!found.is_empty() && found.iter().all(|it| it.value == "made-up"), "{text}");
        }
        for text in
            ["redis:7.2.41@sha256:00ff", "1@a:9093,2@b:9093", "bin:/opt/node@18", "git@host:a/b"]
        {
            assert!(Secret::passwords_in(text).is_empty(), "{text}");
        }
    }
}
