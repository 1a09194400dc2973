//! The `[vary]` table of a store file: the values that a hunt may give to the file's settings.

use rashomon_harness::internal::system::variation::Variation;
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::file::{File, FileError};
use super::settings;

/// The values that a hunt may give to a setting: either `choices`, or the whole numbers from `min`
/// to `max`.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "SettingValues"))]
#[serde(deny_unknown_fields, remote = "Self")]
pub(crate) struct SettingValues {
    /// The possible values: strings, numbers or booleans.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Vec<serde_json::Value>>"))]
    choices: Option<Vec<toml::Value>>,
    /// The smallest value. Each order of magnitude up to `max` is equally likely.
    #[cfg_attr(feature = "schema", schemars(with = "Option<u64>"))]
    min: Option<toml::Value>,
    /// The largest value.
    #[cfg_attr(feature = "schema", schemars(with = "Option<u64>"))]
    max: Option<toml::Value>,
    /// Letters that follow the number, such as `ms`. Requires `min` and `max`.
    unit: Option<String>,
    /// Whether the setting is a timer whose values shorten failover. Most runs of a hunt then
    /// change it. Default: false.
    #[serde(default)]
    speeds_up: bool,
}

/// Accepts only a table. The derived code would take an array for the values of the fields.
impl<'de> Deserialize<'de> for SettingValues {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Table;

        impl<'de> Visitor<'de> for Table {
            type Value = SettingValues;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a table such as `{ min = 1, max = 100 }` or `{ choices = [1, 5] }`")
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<SettingValues, A::Error> {
                SettingValues::deserialize(MapAccessDeserializer::new(map))
            }
        }

        deserializer.deserialize_map(Table)
    }
}

impl SettingValues {
    /// Returns the variation of `name`. Omits `default` from the choices, unless the setting is a
    /// timer or has no other choice.
    fn variation(&self, name: &str, default: &toml::Value) -> Result<Variation, String> {
        let variation = match (&self.choices, &self.min, &self.max, &self.unit) {
            (Some(choices), None, None, None) if choices.is_empty() => {
                return Err("`choices` is empty: list at least one value".into());
            }
            (Some(choices), None, None, None) => {
                let is_needed = self.speeds_up || choices.iter().all(|it| it == default);
                let others = choices.iter().filter(|it| is_needed || *it != default);
                Variation::choice(name, others.map(choice).collect::<Result<Vec<_>, _>>()?)
            }
            (None, Some(min), Some(max), unit) => {
                let (min, max, unit) = (bound(min)?, bound(max)?, unit.as_deref().unwrap_or(""));
                if min > max {
                    return Err(format!("`min` is above `max`: write `min = {max}, max = {min}`"));
                }
                if !unit.chars().all(|it| it.is_ascii_alphabetic()) {
                    return Err(format!("invalid unit {unit:?}: use only letters, as in \"ms\""));
                }
                Variation::range(name, min..=max, unit)
            }
            _ => return Err("give either `choices`, or `min`, `max` and optionally `unit`".into()),
        };
        Ok(if self.speeds_up { variation.speeding_up() } else { variation })
    }
}

/// Formats one of `choices` as it is written on the command line.
fn choice(value: &toml::Value) -> Result<String, String> {
    if value.is_array() || value.is_table() {
        return Err(format!("invalid choice {value}: write a string, a number or a boolean"));
    }
    let text = settings::text_of(value);
    settings::check_value(&text).map_err(|why| format!("{why}; remove them"))?;
    Ok(settings::quote(&text))
}

fn bound(value: &toml::Value) -> Result<u64, String> {
    value.as_integer().and_then(|it| it.try_into().ok()).ok_or_else(|| {
        format!(
            "{value} is not a whole number of 0 or more: write as in `min = 1, max = 100, \
             unit = \"ms\"`, or list the values in `choices`"
        )
    })
}

impl File {
    /// Returns the variations of the settings that are not in `given`. The file was parsed from
    /// `text`, and must stay valid with each choice and with both ends of each range.
    pub(crate) fn read_variations(
        &self,
        text: &str,
        given: &[(String, String)],
    ) -> Result<Vec<Variation>, FileError> {
        let (mut variations, (applied, _)) = (Vec::new(), settings::apply(text, given)?);
        for (name, values) in &self.vary {
            let error =
                |why| FileError::at(values.span().start, &applied, format!("`vary.{name}`: {why}"));
            let Some(default) = self.settings.get(name) else {
                return Err(error(format!("give a default, as in `{name} = 1` in `[settings]`")));
            };
            if !settings::can_be_given(name) {
                let why = "rename the setting: use letters, digits, `-` and `_`, but not `client`";
                return Err(error(why.into()));
            }
            if !text.contains(&format!("{{{name}}}")) {
                return Err(error(format!(
                    "the setting has no effect: use `{{{name}}}` somewhere"
                )));
            }
            let variation = values.get_ref().variation(name, default).map_err(error)?;
            if given.iter().any(|it| it.0 == *name) {
                continue;
            }
            for extreme in variation.extremes() {
                let changed = [given, &settings::read(&extreme)?].concat();
                File::parse_values(text, &changed).map_err(|invalid| {
                    error(format!("remove {extreme}, which is invalid: {}", invalid.message))
                })?;
            }
            variations.push(variation);
        }
        Ok(variations)
    }
}

#[cfg(test)]
mod tests {
    use rashomon_harness::system::System;

    use super::*;
    use crate::store_file::StoreFileDefinition;

    const STORE: &str = r#"start = "./store {wait} {mode} {limits}"
client = "./client"
guarantees = "{claim}"
[settings]
wait = "1s"
mode = "a"
claim = "linearizable"
limits = { default = 5, min = 1, max = 9 }
unused = 1
client = "x"
[vary]
"#;

    #[test]
    fn every_offered_value_can_be_appended_to_the_name_and_is_then_not_offered() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("store.toml");
        let vary = "wait = { min = 0, max = 50, unit = 'ms', speeds_up = true }\n\
                    mode = { choices = ['b c,d', 'a', '', 1.5, true] }";
        for (header, given) in [("", ""), ("name = 'x'\n", ""), ("", ":client=./other")] {
            std::fs::write(&path, [header, STORE, vary].concat()).unwrap();
            let store = StoreFileDefinition::open(&format!("{}{given}", path.display())).unwrap();
            let start = |it: &StoreFileDefinition| it.file.start.as_ref().unwrap().text();
            assert_eq!(start(&store), "./store 1s a { default = 5, max = 9, min = 1 }");
            let variations = store.hunt_options().variations;
            assert!(variations[0].probability(0.0) < variations[1].probability(0.0));
            let expected = ["1s b c,d", "1s ", "1s 1.5", "1s true", "0ms a", "50ms a"];
            let extremes: Vec<_> = variations.iter().flat_map(Variation::extremes).collect();
            assert_eq!(extremes.len(), expected.len());
            for (extreme, expected) in extremes.iter().zip(expected) {
                let separator = if store.name().contains(':') { ',' } else { ':' };
                let name = format!("{}{separator}{extreme}", store.name());
                let varied = StoreFileDefinition::open(&name).unwrap();
                assert!(start(&varied).starts_with(&format!("./store {expected} {{")), "{name}");
                let client = |it: &StoreFileDefinition| it.file.client.as_ref().unwrap().text();
                assert_eq!(client(&varied), client(&store));
                let rest = varied.hunt_options().variations;
                assert!(rest.len() == 1 && !extreme.starts_with(rest[0].name()), "{name}");
            }
        }
    }

    #[test]
    fn bad_values_are_rejected_with_their_line_and_a_remedy() {
        for (line, words) in [
            ("wait = 5", "{ min = 1, max = 100 }"),
            ("wait = '1..5'", "{ min = 1, max = 100 }"),
            ("wait = [1, 5]", "{ choices = [1, 5] }"),
            ("wait = {}", "give either"),
            ("wait = { min = 1 }", "give either"),
            ("wait = { choices = [1], max = 2 }", "give either"),
            ("wait = { choices = [1], unit = 's' }", "give either"),
            ("wait = { min = 1, maximum = 2 }", "expected one of"),
            ("wait = { min = 9, max = 2 }", "min = 2, max = 9"),
            ("wait = { min = -1, max = 2 }", "list the values"),
            ("wait = { min = 0.5, max = 2 }", "list the values"),
            ("wait = { min = '1ms', max = '2s' }", "unit = \"ms\""),
            ("wait = { min = 1, max = 2, unit = 'a,b' }", "only letters"),
            ("wait = { choices = [] }", "at least one"),
            ("wait = { choices = [[1]] }", "write a string"),
            ("wait = { choices = [\"it's\"] }", "remove them"),
            ("wiat = { choices = [1] }", "in `[settings]`"),
            ("unused = { choices = [1] }", "use `{unused}`"),
            ("client = { choices = [1] }", "rename"),
            ("claim = { choices = ['speed'] }", "remove claim=speed"),
        ] {
            let error = File::parse(&[STORE, line].concat(), &[]).expect_err(line);
            let is_located = format!("{error:?}").contains("Some(12)");
            assert!(is_located && error.message.contains(words), "{line}: {error:?}");
        }
    }
}
