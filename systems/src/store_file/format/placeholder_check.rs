//! Rejects placeholders that have no value in a store file, such as `{data}` for external nodes.
//!
//! The check covers every string of the file, so that a new key cannot be forgotten.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::file::{File, FileError};
use super::template::BASE64_SUFFIX;

/// Top-level keys whose strings are not templates.
const LITERAL_KEYS: [&str; 6] =
    ["settings", "vary", "headers", "log_patterns", "expected_exits", "workloads"];

impl File {
    /// Returns each placeholder that has no value in this file, with the reason and the remedy.
    fn placeholders_without_value(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let data = "has no value for nodes that are already running: write the directory's path";
        let data = (!self.starts_nodes()).then_some(("data", data));
        data.into_iter().chain(self.tls_placeholders_without_value())
    }

    /// Checks the file, which was parsed from `text`.
    pub(crate) fn check_placeholders(&self, text: &str) -> Result<(), FileError> {
        let document = DeTable::parse(text).map_err(|error| FileError::of(&error, text))?;
        let mut strings = Vec::new();
        for (key, value) in document.get_ref() {
            // The `client` setting may have replaced the file's command.
            if !LITERAL_KEYS.contains(&&**key.get_ref()) && key.get_ref() != "client" {
                collect_strings(value, &mut strings);
            }
        }
        let client = self.client.as_ref().map(super::template::Template::text);
        let written = document.get_ref().get("client");
        let written = written.filter(|it| it.get_ref().as_str() == client.as_deref());
        strings.extend(client.as_deref().map(|client| (written.map(|it| it.span().start), client)));
        strings.sort_unstable();
        for (offset, string) in strings {
            let mut missing = self.placeholders_without_value();
            if let Some((name, why)) = missing.find(|(name, _)| uses(string, name)) {
                let message = format!("`{{{name}}}` {why}");
                return Err(match offset {
                    Some(offset) => FileError::at(offset, text, message),
                    None => format!("client: {message}").into(),
                });
            }
        }
        Ok(())
    }
}

/// Whether the template `text` needs the value of the placeholder `name`.
fn uses(text: &str, name: &str) -> bool {
    let forms = [format!("{{{name}}}"), format!("{{{name}{BASE64_SUFFIX}}}")];
    forms.iter().any(|form| text.contains(form))
}

/// Adds every string in `value` to `strings`, with its byte offset in the file.
fn collect_strings<'a>(
    value: &'a Spanned<DeValue<'_>>,
    strings: &mut Vec<(Option<usize>, &'a str)>,
) {
    match value.get_ref() {
        DeValue::String(text) => strings.push((Some(value.span().start), text)),
        DeValue::Array(items) => items.iter().for_each(|item| collect_strings(item, strings)),
        DeValue::Table(table) => table.values().for_each(|item| collect_strings(item, strings)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use rashomon_harness::run::run_dir::RunDir;

    use super::super::template::tests::endpoints;
    use super::super::template::{NodePlaceholders, NodeScope, PlaceholderScope};
    use super::*;

    /// A file with every key that takes a node's placeholders. Each `@` is such a place.
    #[cfg(feature = "postgres")]
    const EXTERNAL: &str = r#"nodes = ["127.0.0.1:1"]
client = "./client @"
sql = "postgres://{address}/db"
setup = [{ run = "@" }]
[[admin.a]]
request = "POST /@"
body = "@"
[[admin.a]]
sql = "@"
[custom_faults.wipe]
inject = "@"
heal = "@"
[faults]
ssh = "@"
pid = "@"
kill = "@"
stop = "@"
start = "@"
pause = "@"
resume = "@"
cut = "x"
heal = "@"
dropped = "@"
logs = "@"
"#;

    #[test]
    #[cfg(feature = "postgres")]
    fn a_placeholder_without_a_value_is_rejected_with_its_line_wherever_it_occurs() {
        let check = |text: &str| File::parse(text, &[]).map(drop).map_err(|it| format!("{it:?}"));
        assert_eq!(check(EXTERNAL), Ok(()));
        for (offset, _) in EXTERNAL.match_indices('@') {
            let line = EXTERNAL[..offset].matches('\n').count() + 1;
            for placeholder in ["{data}", "{data|base64}"] {
                let text = [&EXTERNAL[..offset], placeholder, &EXTERNAL[offset + 1..]].concat();
                let error = check(&text).expect_err(&text);
                let is_located = error.contains(&format!("Some({line})"));
                assert!(is_located && error.contains("has no value"), "line {line}: {error}");
            }
        }
        let given = [("client".to_owned(), "rm -r {data}/x".to_owned())];
        let error = format!("{:?}", File::parse(EXTERNAL, &given).unwrap_err());
        assert!(error.contains("client: `{data}` has no value"), "{error}");
    }

    #[test]
    #[cfg(all(feature = "tls", target_os = "linux"))]
    fn every_placeholder_of_a_started_node_has_a_value_of_its_own() {
        let file = File::parse("start = \"x\"\nclient = \"x\"\ntls.issue = true", &[]).unwrap();
        let parent = tempfile::tempdir().unwrap();
        let run = RunDir::create(parent.path(), "run", SystemTime::UNIX_EPOCH).unwrap();
        let (endpoints, mut list_format) = (endpoints(), file.list_format());
        let get = |list_format: &_, name| {
            NodePlaceholders { endpoint: endpoints[1], endpoints: &endpoints, list_format }
                .get(name)
        };
        assert_eq!(get(&list_format, "data"), "{data}", "a missing value is never empty");
        list_format.run = Some(run);
        for name in NodeScope::NAMES {
            let value = get(&list_format, name);
            assert!(!value.is_empty() && !value.contains('{'), "{name}: {value}");
            assert_eq!(value == "10.77.0.2:80", *name == "address", "{name}: {value}");
        }
    }
}
