//! Replaces `{env:NAME}` in the strings of a store file by the value of an environment variable.
//!
//! The values are registered with [`redaction`], which keeps them out of messages and runs.

use std::collections::BTreeMap;
use std::env::VarError;

use rashomon_harness::internal::run_files::redaction::secret::Secret;
use rashomon_harness::internal::run_files::redaction::{self, credentials};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::file::{File, FileError};
use super::template::has_placeholder;

const PREFIX: &str = "{env:";

/// Parses the store file `text`, with the variables replaced in every string.
pub(crate) fn parse(text: &str) -> Result<File, FileError> {
    let mut document = DeTable::parse(text).map_err(|error| FileError::of(&error, text))?;
    let mut fault_variables = BTreeMap::new();
    visit_strings(document.get_mut(), &mut |keys, offset, string| {
        if matches!(keys, ["faults" | "custom_faults", ..]) {
            // `expand` reports a variable that is not set.
            let _ = expand_with(string, |name, _| {
                fault_variables
                    .extend(credentials::variable(name).map(|value| (name.to_owned(), value)));
                Ok(String::new())
            });
        }
        match keys {
            // A setting's variables are replaced where the setting is used.
            _ if !string.contains(PREFIX) || matches!(keys, ["settings" | "vary", ..]) => Ok(()),
            ["name"] | ["roles", "name"] | ["workloads", _, "operations", ..] => {
                Err("`{env:NAME}` cannot be used in this text, which runs record: use a setting"
                    .into())
            }
            _ => expand(string, text).map(|expanded| *string = expanded),
        }
        .map_err(|message| FileError::at(offset, text, message))
    })?;
    let mut file: File = serde::Deserialize::deserialize(toml::de::Deserializer::from(document))
        .map_err(|error| FileError::of(&error, text))?;
    file.fault_variables = fault_variables;
    Ok(file)
}

/// A function of a string's keys, its byte offset in the file, and the string itself.
type Visitor<'a> = dyn FnMut(&[&str], usize, &mut String) -> Result<(), FileError> + 'a;

/// Calls `visit` for every string in `document`.
pub(crate) fn visit_strings(
    document: &mut DeTable<'_>,
    visit: &mut Visitor<'_>,
) -> Result<(), FileError> {
    fn walk(
        keys: &[&str],
        value: &mut Spanned<DeValue<'_>>,
        visit: &mut Visitor<'_>,
    ) -> Result<(), FileError> {
        let offset = value.span().start;
        match value.get_mut() {
            DeValue::String(string) => visit(keys, offset, string.to_mut()),
            DeValue::Array(items) => items.iter_mut().try_for_each(|it| walk(keys, it, visit)),
            DeValue::Table(table) => table
                .iter_mut()
                .try_for_each(|(key, it)| walk(&[keys, &[&**key.get_ref()]].concat(), it, visit)),
            _ => Ok(()),
        }
    }
    document.iter_mut().try_for_each(|(key, it)| walk(&[&**key.get_ref()], it, visit))
}

/// Replaces the variables in `string`, which belongs to the store file `text`.
pub(crate) fn expand(string: &str, text: &str) -> Result<String, String> {
    expand_with(string, |name, neighbours| {
        let value = credentials::variable(name).map_err(|error| match error {
            VarError::NotPresent if credentials::is_withheld(name) => format!(
                "runs do not save secrets, and {name} stands for one: run `export {name}=...` first"
            ),
            VarError::NotPresent => {
                format!("the environment variable {name} is not set: run `export {name}=...` first")
            }
            VarError::NotUnicode(_) => format!("the environment variable {name} is not UTF-8"),
        })?;
        if has_placeholder(&value) {
            return Err(format!(
                "the environment variable {name} contains a word in braces, which would be read \
                 as a placeholder: change its value"
            ));
        }
        // Every run saves the file, so text that the file spells out is no secret.
        redaction::register_unless_public(&Secret::inserted(name, &value, neighbours), text)?;
        Ok(value)
    })
}

/// Replaces each variable by the `value` for its name and the texts before and after it.
fn expand_with(
    string: &str,
    mut value: impl FnMut(&str, (&str, &str)) -> Result<String, String>,
) -> Result<String, String> {
    let (mut expanded, mut rest) = (String::new(), string);
    while let Some((before, after)) = rest.split_once(PREFIX) {
        expanded += before;
        let is_name = |name: &str| {
            !name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_')
        };
        // `${env:NAME}` belongs to another program, such as Log4j, and `{env: test}` may be YAML.
        let found = after.split_once('}').filter(|it| is_name(it.0) && !before.ends_with('$'));
        let Some((name, after)) = found else {
            expanded += PREFIX;
            rest = after;
            continue;
        };
        expanded += &value(name, (before, after))?;
        rest = after;
    }
    Ok(expanded + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_replaced_once_and_other_text_is_kept() {
        let expand = |text| expand_with(text, |name, _| Ok(format!("<{name}{{env:B}}>")));
        assert_eq!(expand("{env:A}{key}${env:C:-x}").unwrap(), "<A{env:B}>{key}${env:C:-x}");
        for text in ["{env:}", "{env:A", "{env:A B}", "{env:A|base64}"] {
            assert_eq!(expand(text).unwrap(), text);
        }
    }

    #[test]
    fn a_missing_variable_is_reported_with_its_line_in_every_kind_of_string() {
        for (line, words) in [
            ("headers.Token = '@'", "UNSET_1 is not set"),
            ("log_patterns = ['a', \"@\"]", "UNSET_1 is not set"),
            ("setup = [{ run = '''@''' }]", "UNSET_1 is not set"),
            ("init = '{secret}'", "UNSET_2 is not set"),
            ("name = '@'", "which runs record"),
            ("workloads.a.operations = [{ f = 'read', value = ['@'] }]", "which runs record"),
        ] {
            let line = line.replace('@', "{env:UNSET_1}");
            let text = format!("settings.secret = '{{env:UNSET_2}}'\nstart = 'x'\n{line}");
            let error = format!("{:?}", File::parse(&text, &[]).unwrap_err());
            assert!(error.contains("Some(3)") && error.contains(words), "{line}: {error}");
        }
    }
}
