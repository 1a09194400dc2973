//! The settings of a store file: placeholders in its text, whose values the command line can
//! override, as in `store.toml:stale=true`.

use std::collections::BTreeMap;
use std::fmt::Write;

use super::file::FileError;
use super::template::{NodeScope, OperationScope, PlaceholderScope};

/// The name of the `client=` setting, which every store file accepts and which overrides its client
/// program.
const CLIENT_SETTING: &str = "client";

/// The name of the `clocks=` setting, which overrides the key of that name, unless the file has a
/// setting of its own with it.
pub(super) const CLOCKS_SETTING: &str = "clocks";

/// The name of the `confine=` setting, for which the same holds.
pub(crate) const CONFINE_SETTING: &str = "confine";

/// The keys of a store file that the command line overrides.
#[derive(Debug, Default)]
pub(crate) struct Overrides<'a> {
    pub(crate) client: Option<&'a str>,
    pub(crate) clocks: Option<&'a str>,
    pub(crate) confine: Option<bool>,
}

/// Parses settings such as `reads=local,client='./client.py {address}'`.
pub(crate) fn read(text: &str) -> Result<Vec<(String, String)>, String> {
    let (mut settings, mut rest) = (Vec::new(), text);
    while !rest.is_empty() {
        let (name, after) = rest.split_once('=').ok_or_else(|| {
            format!("invalid setting {rest:?}: write it as in `store.toml:reads=local`")
        })?;
        let (value, others) = match after.strip_prefix('\'') {
            Some(quoted) => {
                let end = quoted
                    .split_once('\'')
                    .ok_or_else(|| format!("the closing quote is missing in {after}"))?;
                (end.0, end.1.strip_prefix(',').unwrap_or(end.1))
            }
            // The shell has removed the quotes, so the client command extends to the end of the
            // text.
            None if name == CLIENT_SETTING => (after, ""),
            None => after.split_once(',').unwrap_or((after, "")),
        };
        check_value(value)?;
        settings.push((name.to_owned(), value.to_owned()));
        rest = others;
    }
    Ok(settings)
}

/// Checks that `value` can be written on the command line and substituted in a TOML string.
pub(crate) fn check_value(value: &str) -> Result<(), String> {
    if value.contains(['"', '\\', '\'']) || value.contains(char::is_control) {
        return Err(format!(
            "a setting cannot contain quotes, backslashes or control characters: {value:?}"
        ));
    }
    Ok(())
}

/// Whether the file's setting `name` can be overridden on the command line without quotes.
pub(crate) fn can_be_given(name: &str) -> bool {
    name != CLIENT_SETTING && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}

/// Returns the text that replaces the placeholder of a setting with this `value`.
pub(crate) fn text_of(value: &toml::Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Encloses `value` in quotes, unless it is a plain word or path.
pub(crate) fn quote(value: &str) -> String {
    let is_plain = value.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:/".contains(c));
    if is_plain { value.to_owned() } else { format!("'{value}'") }
}

/// Like [`format()`], for a name to which more settings may be appended. The client command is always
/// quoted, because it would otherwise extend over them.
pub(crate) fn format_extensible(settings: &[(String, String)]) -> String {
    format_with(settings, |name, value| match name {
        CLIENT_SETTING => format!("'{value}'"),
        _ => quote(value),
    })
}

/// Formats settings so that [`read`] parses them back, even after a shell has removed the quotes.
pub(crate) fn format(settings: &[(String, String)]) -> String {
    format_with(settings, |_, value| quote(value))
}

fn format_with(settings: &[(String, String)], quote: fn(&str, &str) -> String) -> String {
    let mut text = String::new();
    for (index, (name, value)) in settings.iter().enumerate() {
        let separator = if index == 0 { ':' } else { ',' };
        write!(text, "{separator}{name}={}", quote(name, value))
            .expect("writing to a string cannot fail");
    }
    text
}

/// Replaces each setting's placeholder in the store file `text` with its value. The settings in
/// `given` override the file's defaults. Also returns the settings that override keys.
pub(crate) fn apply<'a>(
    text: &str,
    given: &'a [(String, String)],
) -> Result<(String, Overrides<'a>), FileError> {
    let table: toml::Table = toml::from_str(text).map_err(|error| FileError::of(&error, text))?;
    let mut values = BTreeMap::new();
    if let Some(settings) = table.get("settings").and_then(toml::Value::as_table) {
        for (name, value) in settings {
            // `hostname` and the TLS placeholders are not reserved, because older store files may
            // define settings of these names.
            let mut reserved = NodeScope::NAMES
                .iter()
                .chain(OperationScope::NAMES)
                .filter(|it| **it != "hostname" && !it.starts_with("tls_"));
            if reserved.any(|known| known == name) {
                return Err(
                    format!("{{{name}}} is a built-in placeholder: rename the setting").into()
                );
            }
            values.insert(name.clone(), text_of(value));
        }
    }
    let mut overrides = Overrides::default();
    for (name, value) in given {
        match values.get_mut(name) {
            _ if name == CLIENT_SETTING => overrides.client = Some(value),
            Some(known) => known.clone_from(value),
            None if name == CLOCKS_SETTING => overrides.clocks = Some(value),
            None if name == CONFINE_SETTING => {
                let invalid = |_| format!("{name}={value}: write `true` or `false`");
                overrides.confine = Some(value.parse().map_err(invalid)?);
            }
            None => {
                let known: Vec<&str> = values
                    .keys()
                    .map(String::as_str)
                    .chain([CLIENT_SETTING, CLOCKS_SETTING, CONFINE_SETTING])
                    .collect();
                let known = known.join(", ");
                return Err(format!("unknown setting {name:?}; known: {known}").into());
            }
        }
    }
    Ok((replace_placeholders(text, &values)?, overrides))
}

fn replace_placeholders(
    original: &str,
    values: &BTreeMap<String, String>,
) -> Result<String, String> {
    /// A value may name other settings, so the text can grow exponentially.
    const MAX_GROWTH: usize = 16 << 20;
    let mut text = original.to_owned();
    for (name, value) in values {
        let placeholder = format!("{{{name}}}");
        let added = text.matches(&placeholder).count().saturating_mul(value.len());
        if text.len().saturating_add(added) > original.len() + MAX_GROWTH {
            return Err(format!(
                "with {placeholder}, the settings add more than {} MiB to the file; check whether they \
                 name each other by mistake",
                MAX_GROWTH >> 20
            ));
        }
        text = text.replace(&placeholder, value);
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_name_each_other_are_expanded_up_to_a_limit() {
        let file = |levels: u8| {
            let setting =
                |level: u8| format!("s{level} = '{}'\n", format!("{{s{}}}", level + 1).repeat(20));
            let settings: String = (0..levels).map(setting).collect();
            format!("start = '{{s0}}'\n[settings]\n{settings}s{levels} = 'x'\n")
        };
        let expand = |levels| {
            apply(&file(levels), &[]).map(|(text, _)| text).map_err(|error| format!("{error:?}"))
        };
        assert!(expand(2).unwrap().starts_with(&format!("start = '{}'", "x".repeat(400))));
        assert!(expand(9).unwrap_err().contains("more than 16 MiB"));
    }

    #[test]
    fn settings_round_trip_with_and_without_quotes() {
        for text in ["", ":stale=true", ":stale=true,client='./client.py {address}, {nodes}'"] {
            let settings = read(text.trim_start_matches(':')).expect(text);
            assert_eq!(format(&settings), text);
            let unquoted = text.replace('\'', "");
            let again = read(unquoted.trim_start_matches(':'));
            assert_eq!(again.as_ref(), Ok(&settings), "{unquoted}");
        }
        assert!(read("stale").unwrap_err().contains("store.toml:reads=local"));
        assert!(read("client='./client.py").is_err());
    }
}
