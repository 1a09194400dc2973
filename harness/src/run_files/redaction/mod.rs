//! The filter that keeps secrets out of messages and run directories.
//!
//! Secrets are registered for the whole process, as the environment is. They are hidden before a file
//! is written, so that a killed run has none either. Results of operations are never changed, because
//! the verdict depends on them.
//!
//! | module | purpose |
//! |---|---|
//! | `recognition` | the names and places that mark a secret |
//! | `secret` | a secret value, its parts and the forms that are searched for |
//! | `patterns`, `escapes` | finding values in text, however their characters are escaped |
//! | `masked` | hiding them in logs and data while these are written |
//! | `credentials` | replacing those that a store file or a setting spells out by variables |
//! | `files` | the files that are secret by their role |

pub mod credentials;
mod escapes;
pub mod files;
pub mod masked;
mod patterns;
pub mod recognition;
pub mod secret;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use parking_lot::RwLock;
use regex::bytes::{Captures, Regex};

use patterns::{Label, Patterns};
use secret::{Reach, Secret};

/// The forms of all secrets, each labelled with its placeholder.
static SECRETS: RwLock<Option<Arc<Patterns>>> = RwLock::new(None);
/// The secrets that are plain words, by their placeholders.
static WORDS: RwLock<BTreeMap<Arc<str>, String>> = RwLock::new(BTreeMap::new());

fn secrets() -> Option<Arc<Patterns>> {
    SECRETS.read().clone()
}

/// Registers the `value` of the variable `name`, also line by line, and as it is written in JSON,
/// TOML, a shell command, a URL, HTML, XML and base64.
///
/// # Errors
/// When the values are too long to search for.
pub fn register(name: &str, value: &str) -> Result<(), String> {
    register_unless_public(&[Secret::variable(name, value)], "")
}

/// Registers `secrets`, except the parts that occur in `public`, which is text that every run saves.
///
/// # Errors
/// When the values are too long to search for.
pub fn register_unless_public(secrets: &[Secret], public: &str) -> Result<(), String> {
    let parts: Vec<Secret> = secrets.iter().flat_map(Secret::parts).collect();
    let too_long = |part: &Secret| {
        format!("with {}, the secrets are too long to hide; remove some", part.placeholder)
    };
    let mut values = Patterns::default();
    for part in &parts {
        let label = Arc::new(Label { text: part.value.as_str().into(), reach: part.reach });
        values.insert(&part.value, &label).map_err(|_| too_long(part))?;
    }
    let public_values: BTreeSet<&str> = values.labels_in(public.as_bytes());
    let mut registered = SECRETS.write();
    let mut words = WORDS.write();
    for part in parts.iter().filter(|part| !public_values.contains(part.value.as_str())) {
        let patterns = Arc::make_mut(registered.get_or_insert_with(Arc::default));
        let label = Arc::new(Label { text: part.placeholder.clone(), reach: part.reach });
        for form in part.forms() {
            patterns.insert(&form, &label).map_err(|_| too_long(part))?;
        }
        if part.value.chars().all(|c| c.is_alphabetic() || " -_".contains(c)) {
            words.insert(part.placeholder.clone(), part.value.clone());
        }
    }
    Ok(())
}

/// Returns `text`, which comes from another program or quotes one, with a placeholder such as
/// `{env:NAME}` in place of each registered value.
pub fn redact(text: &str) -> String {
    replace_secrets(text, Reach::WholeWords)
}

/// Like [`redact`], for a whole log. It also hides the values that are short words.
pub fn redact_log(text: &str) -> String {
    replace_secrets(text, Reach::Files)
}

/// Like [`redact`], for all that Rashomon prints. It keeps the short values and those of ordinary
/// variables, which may equal its own words and numbers.
pub fn redact_output(text: &str) -> String {
    replace_secrets(text, Reach::Everywhere)
}

fn replace_secrets(text: &str, reach: Reach) -> String {
    let Some(secrets) = secrets() else { return text.to_owned() };
    let (text, mut redacted, mut end) = (text.as_bytes(), Vec::new(), 0);
    while let Some(found) = secrets.find(text, end, reach) {
        redacted.extend_from_slice(&text[end..found.start]);
        redacted.extend_from_slice(found.label.text.as_bytes());
        end = found.end;
    }
    redacted.extend_from_slice(&text[end..]);
    String::from_utf8_lossy(&redacted).into_owned()
}

/// Like [`redact_output`], for the string values of the compact JSON text `json`. Its syntax, field
/// names and numbers stay as they are.
pub fn redact_json(json: &str) -> String {
    if !has_secret(json.as_bytes()) {
        return json.to_owned();
    }
    let (mut redacted, mut rest) = (String::new(), json);
    while let Some(start) = rest.find('"') {
        let mut strings = serde_json::Deserializer::from_str(&rest[start..]).into_iter::<String>();
        let Some(Ok(text)) = strings.next() else { break };
        let (through, after) = rest.split_at(start + strings.byte_offset());
        if after.starts_with(':') {
            redacted += through;
        } else {
            redacted += &rest[..start];
            redacted += &serde_json::Value::from(redact_output(&text)).to_string();
        }
        rest = after;
    }
    redacted + &redact_output(rest)
}

/// Puts the values that are plain words back into a `log`, so that it can be judged. A variable whose
/// value is `memory` must not conceal that a node ran out of memory. [`redact`] what is quoted from it.
pub fn reveal_words(log: Vec<u8>) -> Vec<u8> {
    static PLACEHOLDER: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(?-u)\{env:\w+\}").expect("the pattern is valid"));
    let words = WORDS.read();
    if words.is_empty() {
        return log;
    }
    let reveal = |found: &Captures<'_>| {
        let word = words.get(&*String::from_utf8_lossy(&found[0]));
        word.map_or(&found[0], String::as_bytes).to_vec()
    };
    PLACEHOLDER.replace_all(&log, reveal).into_owned()
}

/// Whether `bytes` contain a value that is known to be a secret.
pub(crate) fn has_secret(bytes: &[u8]) -> bool {
    secrets().is_some_and(|secrets| secrets.find(bytes, 0, Reach::Everywhere).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_hidden_in_every_form_unless_it_is_short() {
        let value = "zq's \"é\\ one\nzq second line";
        for (name, value) in [("A", value), ("B", "zq-prefix"), ("C", "zq-prefix-2"), ("D", "zq")] {
            register(name, value).unwrap();
        }
        assert_eq!(redact(&format!("{value} {value:?}")), "{env:A} \"{env:A}\"");
        assert_eq!(redact(&value.replace('\'', r"'\''")), "{env:A}");
        assert_eq!(
            redact("zq second line; zq-prefix-2 zq-prefix zq"),
            "{env:A}; {env:C} {env:B} zq"
        );
    }

    #[test]
    fn a_value_is_hidden_in_every_encoding() {
        let value = "zq<é'\"& +/?#^\\`$\t%x";
        register("F", value).unwrap();
        let json = |text: &str| serde_json::Value::from(text).to_string();
        let in_shell = format!("'{}'", value.replace('\'', r"'\''"));
        let in_html = value.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;");
        let mut encodings = vec![
            json(value),
            json(&json(value)),
            json(&in_shell),
            json(value).replace('é', "\\u00e9"),
            value.escape_default().to_string(),
            toml::Value::from(value).to_string(),
            shlex::try_quote(value).unwrap().into_owned(),
            in_shell,
        ];
        encodings.extend(["&#39;", "&#x27;", "&apos;"].map(|quote| in_html.replace('\'', quote)));
        // Each part of a URL leaves other characters as they are.
        for kept in ["", "&+/?^\\`$%", "'&+/^$%", "'&+/?#^\\$%"] {
            let encode = |byte: u8| match char::from(byte) {
                plain if plain.is_ascii_alphanumeric() || kept.contains(plain) => plain.to_string(),
                _ => format!("%{byte:02X}"),
            };
            let in_url = String::from_iter(value.bytes().map(encode));
            encodings.extend([in_url.replace("%20", "+"), in_url.to_lowercase(), in_url]);
        }
        for encoded in encodings {
            assert_eq!(redact(&encoded).trim_matches(['"', '\'', '\\']), "{env:F}", "{encoded}");
        }
    }

    #[test]
    fn a_password_in_a_url_is_hidden_by_itself_and_in_basic_authentication() {
        register("G", "db://app:zq%40word@db/a?x=1&password=zq-query&y=2").unwrap();
        assert_eq!(
            redact("zq@word zq%40word zq-query app"),
            "{password} {password} {password} app"
        );
        // The user names are `a`, `ab` and `abc`, which give the password each possible alignment.
        for (login, expected) in [
            ("YTp6cUB3b3Jk", "YTp{password}"),
            ("YWI6enFAd29yZA==", "YWI6{password}A=="),
            ("YWJjOnpxQHdvcmQ=", "YWJjOn{password}Q="),
        ] {
            assert_eq!(redact(login), expected);
        }
    }

    #[test]
    fn many_values_are_hidden_except_those_that_a_saved_file_spells_out() {
        let secret = |number| Secret::variable(&format!("K{number}"), &format!("zq-{number}-many"));
        let mut secrets = Vec::from_iter((0..5_000).map(secret));
        secrets.push(Secret::variable("URL", "db://app:zq-public@db"));
        register_unless_public(&secrets, "a: zq-7-many\nb: zq-public").unwrap();
        assert_eq!(redact("zq-4999-many zq-7-many zq-public"), "{env:K4999} zq-7-many zq-public");
    }

    #[test]
    fn a_short_value_is_hidden_as_a_word_and_where_it_was_inserted() {
        register_unless_public(&Secret::inserted("H", "zq7x", ("db -p", " up")), "").unwrap();
        assert_eq!(
            redact("zq7x -pzq7x a%20zq7x \x1b[1mzq7x\x1b[0m zq7xy azq7x"),
            "{env:H} -p{env:H} a%20{env:H} \x1b[1m{env:H}\x1b[0m zq7xy azq7x"
        );
        assert_eq!(redact_output("zq7x"), "zq7x");
    }

    #[test]
    fn an_ordinary_variable_is_hidden_only_in_the_text_of_other_programs() {
        register_unless_public(&Secret::in_variable("ORDINARY", "zq-memory"), "").unwrap();
        assert_eq!(redact("out of zq-memory"), "out of {env:ORDINARY}");
        assert_eq!(redact_output("out of zq-memory"), "out of zq-memory");
        assert_eq!(reveal_words(b"out of {env:ORDINARY}".to_vec()), b"out of zq-memory");
        register_unless_public(&Secret::in_variable("JOB", "zqexited"), "").unwrap();
        assert_eq!(redact("n1 zqexited"), "n1 zqexited");
    }
}
