//! Replaces the credentials that a store file or a setting spells out by `{env:NAME}`.
//!
//! The rest of Rashomon then sees only the variable, and hides its value like that of any other. This
//! process remembers the value. Another one needs the original file, or the variable.

use std::collections::BTreeMap;
use std::env::VarError;
use std::ops::Range;
use std::path::Path;

use parking_lot::{Mutex, MutexGuard};
use rashomon_checker::internal::common::sort;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::recognition::{
    credentials_in, credentials_in_command, is_literal, is_secret, is_secret_number,
};
use super::secret::{MIN_BYTES, MIN_WORD_BYTES, Secret};
use crate::text::text_file;

/// The start of the names of the variables that stand for the credentials of a file.
const FILE_PREFIX: &str = "RASHOMON_SECRET_";
/// The same for those of the command line, which may override one of the file's.
const SETTING_PREFIX: &str = "RASHOMON_SETTING_";

/// The values of variables, by their names.
type Variables = BTreeMap<String, String>;

/// The variables that stand for credentials.
static WITHHELD: Mutex<Variables> = Mutex::new(Variables::new());

fn withheld() -> MutexGuard<'static, Variables> {
    WITHHELD.lock()
}

/// Returns the value of the environment variable `name`, or of the credential that it stands for.
///
/// # Errors
/// When there is neither, or the value is not text.
pub fn variable(name: &str) -> Result<String, VarError> {
    withheld().get(name).cloned().map_or_else(|| std::env::var(name), Ok)
}

/// Returns the value of the variable `name`, which may stand for a credential of `store_file`.
pub fn variable_of(store_file: &Path, name: &str) -> Option<String> {
    let mut credentials = Variables::new();
    replace_in_file(&text_file::read(store_file).unwrap_or_default(), &mut credentials);
    credentials.remove(name).or_else(|| std::env::var(name).ok())
}

/// Returns whether the variable `name` stands for a credential that a run did not save.
pub fn is_withheld(name: &str) -> bool {
    name.starts_with(FILE_PREFIX) || name.starts_with(SETTING_PREFIX)
}

/// Returns the `value` that the command line gives to the setting `name`, without its credentials.
/// `file` is the text of the store file.
pub fn withhold_from_setting(name: &str, value: &str, file: &str) -> String {
    let document = DeTable::parse(file).map(Spanned::into_inner).unwrap_or_default();
    if is_varied(&document, name) {
        return value.to_owned();
    }
    // A number such as a version may equal a variable by chance, and a recorded text cannot have one.
    let placeholder = format!("{{{name}}}");
    let records = |string: &FileString<'_>| {
        is_recorded(&document, &string.keys) && string.value.contains(&placeholder)
    };
    let is_ordinary =
        !value.contains(char::is_alphabetic) || strings_of(&document).iter().any(records);
    // If the shell has inserted a variable, a repeated run can use that too.
    let is_source = |(variable, text): &(String, String)| {
        let is_hidden = is_secret(variable, text) || !is_ordinary;
        let is_hidden = is_hidden && Secret::is_hidden_in_messages(variable, text);
        text == value && (is_secret(name, text) || is_hidden)
    };
    let mut inherited = std::env::vars_os().filter_map(|(variable, text)| {
        Some((variable.into_string().ok()?, text.into_string().ok()?))
    });
    let is_name = |variable: &str| variable.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if let Some((variable, _)) = inherited.find(is_source)
        && is_name(&variable)
        && value.len() >= MIN_BYTES
        && is_literal(value)
    {
        return format!("{{env:{variable}}}");
    }
    replace_in_string(SETTING_PREFIX, &["settings", name], value, &mut withheld())
}

/// Returns the `text` of a store file without its credentials. Every line keeps its number.
pub fn withhold_from_file(text: &str) -> String {
    replace_in_file(text, &mut withheld())
}

/// Like [`withhold_from_file`], for the copy that a run saves. Its variables have the names that they
/// get in a process that reads no other store file.
pub(crate) fn copy_without_credentials(text: &str) -> String {
    replace_in_file(text, &mut Variables::new())
}

/// Returns whether `[vary]` lists values for the setting `name`, which is then no secret.
fn is_varied(document: &DeTable<'_>, name: &str) -> bool {
    document.get("vary").is_some_and(|vary| vary.get_ref().get(name).is_some())
}

/// Returns whether runs record the string at `keys`, which therefore cannot have variables.
fn is_recorded(document: &DeTable<'_>, keys: &[&str]) -> bool {
    match keys {
        ["name"] | ["vary", ..] | ["workloads", _, "operations", ..] => true,
        ["settings", name] => is_varied(document, name),
        _ => false,
    }
}

/// Adds each credential to `variables`, unless it is there. Invalid TOML is left for its reader to report.
fn replace_in_file(text: &str, variables: &mut Variables) -> String {
    let Ok(document) = DeTable::parse(text) else { return text.to_owned() };
    let (mut replaced, mut end) = (String::new(), 0);
    for FileString { keys, span, value } in strings_of(document.get_ref()) {
        replaced += &replace_in_comments(&text[end..span.start]);
        end = span.end;
        let new_value = match is_recorded(document.get_ref(), &keys) {
            true => value.to_owned(),
            false => replace_in_string(FILE_PREFIX, &keys, value, variables),
        };
        replaced += &rewrite_string(&text[span], value, &new_value);
    }
    replaced + &replace_in_comments(&text[end..])
}

/// Replaces the credentials in comments. `toml` is the text between two strings, so `#` starts one. A
/// comment is often a line that was in use. Nothing needs its variables, so they are not remembered.
fn replace_in_comments(toml: &str) -> String {
    let mut replaced = String::new();
    for line in toml.split_inclusive('\n') {
        let Some((code, comment)) = line.split_once('#') else {
            replaced += line;
            continue;
        };
        let text = comment.trim_start_matches('#');
        let marks = &comment[..comment.len() - text.len()];
        // The table of a line that is commented out is unknown. Settings have the strictest rule.
        let as_setting = replace_in_file(&format!("[settings]\n{text}"), &mut Variables::new());
        let text = as_setting.split_once('\n').map_or(text, |(_header, line)| line);
        let text = replace_in_string(FILE_PREFIX, &["comment"], text, &mut Variables::new());
        replaced += &format!("{code}#{marks}{text}");
    }
    replaced
}

/// A string in a TOML file, or the secret number of a setting.
struct FileString<'a> {
    keys: Vec<&'a str>,
    /// The place of its source, with the quotes.
    span: Range<usize>,
    value: &'a str,
}

/// Returns the strings of `document`, in the order of its text.
fn strings_of<'a>(document: &'a DeTable<'_>) -> Vec<FileString<'a>> {
    let mut strings = Vec::new();
    for (key, value) in document {
        collect_strings(vec![key.get_ref()], value, &mut strings);
    }
    sort::by(&mut strings, |string| string.span.start);
    strings
}

fn collect_strings<'a>(
    keys: Vec<&'a str>,
    value: &'a Spanned<DeValue<'_>>,
    strings: &mut Vec<FileString<'a>>,
) {
    match value.get_ref() {
        DeValue::String(string) => {
            strings.push(FileString { keys, span: value.span(), value: string });
        }
        DeValue::Integer(number) => {
            let digits = number.as_str();
            if let [.., "settings", name] = keys[..]
                && number.radix() == 10
                && is_secret_number(name, digits)
            {
                strings.push(FileString { keys, span: value.span(), value: digits });
            }
        }
        DeValue::Array(items) => {
            items.iter().for_each(|item| collect_strings(keys.clone(), item, strings));
        }
        DeValue::Table(table) => {
            for (key, item) in table {
                collect_strings([&keys[..], &[key.get_ref()]].concat(), item, strings);
            }
        }
        _ => {}
    }
}

/// Returns TOML for the string `new`, with as many lines as the `source` of the string `old`.
fn rewrite_string(source: &str, old: &str, new: &str) -> String {
    if old == new {
        return source.to_owned();
    } else if source.starts_with(['"', '\'']) && source.contains(old) {
        return source.replacen(old, new, 1);
    }
    // JSON's escapes are valid in TOML, where a backslash also joins lines.
    let quoted = serde_json::Value::from(new).to_string();
    format!(
        "\"\"{}{}\"\"\"",
        &quoted[..quoted.len() - 1],
        "\\\n".repeat(source.matches('\n').count())
    )
}

/// Replaces the credentials in the `string` at `keys` by variables whose names start with `prefix`.
fn replace_in_string(
    prefix: &str,
    keys: &[&str],
    string: &str,
    variables: &mut Variables,
) -> String {
    let last_key = keys.last().copied().unwrap_or_default().to_ascii_uppercase();
    let stem = prefix.to_owned() + &last_key.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let mut found: Vec<&str> = match whole_credential(keys, string) {
        Some(credential) => vec![credential],
        None => credentials_in(string).chain(credentials_in_command(string)).collect(),
    };
    let offset = |part: &str| part.as_ptr().addr() - string.as_ptr().addr();
    sort::by(&mut found, |credential| offset(credential));
    let (mut replaced, mut end) = (String::new(), 0);
    for credential in found {
        if offset(credential) >= end {
            replaced += &string[end..offset(credential)];
            replaced += &format!("{{env:{}}}", name_variable(&stem, credential, variables));
            end = offset(credential) + credential.len();
        }
    }
    replaced + &string[end..]
}

/// Returns the credential that `string` is, if its `keys` say so. A header's scheme is no part of it.
fn whole_credential<'a>(keys: &[&str], string: &'a str) -> Option<&'a str> {
    let (name, credential) = match keys {
        [.., "headers", name] => match string.split_once(' ') {
            Some((scheme, rest)) if scheme.chars().all(char::is_alphabetic) => (name, rest),
            _ => (name, string),
        },
        [.., "settings" | "env", name] => (name, string),
        _ => return None,
    };
    (is_secret(name, credential)
        && !credential.contains(['{', '}'])
        && credential.len() >= MIN_WORD_BYTES)
        .then_some(credential)
}

/// Returns the name of a variable that has the value `credential`, and adds it if necessary.
fn name_variable(stem: &str, credential: &str, variables: &mut Variables) -> String {
    let mut name = stem.to_owned();
    for number in 2.. {
        if variables.entry(name.clone()).or_insert_with(|| credential.to_owned()) == credential {
            break;
        }
        name = format!("{stem}_{number}");
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_comments_lose_their_credentials_too() {
        let text = r#"# start = "db --password zq-1"
start = "db # --nodes 3" # or use db://app:zq-2@db
## admin_password = "zq-3"
# headers.Authorization = "Bearer zq-4"
# The key is a number.
# settings.pin = 482913
settings = { pin = 482913, max_key = 482914 }
"#;
        let replaced = replace_in_file(text, &mut Variables::new());
        assert!(!replaced.contains("zq-") && !replaced.contains("482913"), "{replaced}");
        assert_eq!(replaced.lines().count(), text.lines().count());
        assert!(replaced.contains("# The key is a number.\n"), "{replaced}");
        let file: toml::Table = replaced.parse().unwrap();
        assert_eq!(file["start"].as_str(), Some("db # --nodes 3"));
        assert_eq!(file["settings"]["pin"].as_str(), Some("{env:RASHOMON_SECRET_PIN}"));
        assert_eq!(file["settings"]["max_key"].as_integer(), Some(482_914));
    }

    #[test]
    fn credentials_become_variables_and_the_rest_of_the_file_stays() {
        let text = r#"start = """db --password zq-1 --initial-cluster-token=a \
            --secret=$WORD --tls-key=a.key"""
sql = 'postgres://zq-2:zq-2@{address}' # a comment
settings = { admin_password = "zq-3", auth = "on", per_key = "3" }
headers = { Authorization = "Bearer zq-4", Idempotency-Key = "{id}", Accept = "a" }
read.request = "GET /?key={key}&api_key=zq-5&x=1"
write.request = "PUT /?api_key=zq-6&token={env:A}"
init = "API_TOKEN=zq-7 curl -H 'X-Api-Key: zq-8'"
"#;
        let expected = r#"start = """db --password {env:@START} --initial-cluster-token=a --secret=$WORD --tls-key=a.key\
"""
sql = 'postgres://zq-2:{env:@SQL}@{address}' # a comment
settings = { admin_password = "{env:@ADMIN_PASSWORD}", auth = "on", per_key = "3" }
headers = { Authorization = "Bearer {env:@AUTHORIZATION}", Idempotency-Key = "{id}", Accept = "a" }
read.request = "GET /?key={key}&api_key={env:@REQUEST}&x=1"
write.request = "PUT /?api_key={env:@REQUEST_2}&token={env:A}"
init = "API_TOKEN={env:@INIT} curl -H 'X-Api-Key: {env:@INIT_2}'"
"#;
        let mut variables = Variables::new();
        let replaced = replace_in_file(text, &mut variables);
        assert_eq!(replaced, expected.replace("env:@", &format!("env:{FILE_PREFIX}")));
        assert_eq!(replace_in_file(&replaced, &mut variables), replaced);
        let expanded = variables
            .iter()
            .fold(replaced, |text, (name, value)| text.replace(&format!("{{env:{name}}}"), value));
        assert_eq!(expanded.parse::<toml::Table>().unwrap(), text.parse().unwrap());
    }
}
