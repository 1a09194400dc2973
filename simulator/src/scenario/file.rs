//! Reads and writes scenario files.
//!
//! An unknown key is an error, because users edit these files. The exception is a file whose header
//! shows that a later release wrote it.

use std::path::Path;

use rashomon_harness::internal::migrate;
use rashomon_harness::internal::run_files::version;
use rashomon_harness::internal::text::text_file;
use serde::de::Error as _;
use serde_json::Value;

use super::{Scenario, ScenarioError};

/// Prefix of the header comment that records Rashomon's version.
const VERSION_HEADER_PREFIX: &str = "# rashomon ";

/// The valid top-level keys of a scenario file, separated by spaces.
const SCENARIO_KEYS: &str = "format_number store bug guarantees expect workload nodes seed time_limit operation_timeout mixture \
    schedule operations roam client_links values sessionless small_limits environment";
const ENVIRONMENT_KEYS: &str =
    "latency fsync loss duplication holding held_max uneven power_loss drift_ppm every";

/// The contents of a scenario file.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ScenarioFile {
    /// The scenario.
    pub scenario: Scenario,
    /// The version of Rashomon that wrote the file, if its header names one.
    pub version: Option<String>,
    /// Keys that were ignored because this build does not use them.
    pub ignored: Vec<String>,
}

impl ScenarioFile {
    /// Reads and validates a file.
    ///
    /// # Errors
    /// If it cannot be read, or is not a valid scenario.
    pub fn read(path: &Path) -> Result<Self, ScenarioError> {
        let text =
            text_file::read(path).map_err(|error| ScenarioError::Read(path.into(), error))?;
        let file = Self::parse(&text);
        let file = file.map_err(|error| ScenarioError::Form(path.into(), Box::new(error)))?;
        file.scenario.check().map_err(|error| ScenarioError::Sense(path.into(), error))?;
        Ok(file)
    }

    fn parse(text: &str) -> Result<Self, toml::de::Error> {
        let mut comments = text.lines().take_while(|line| line.starts_with('#'));
        let version =
            comments.find_map(|line| line.strip_prefix(VERSION_HEADER_PREFIX)).map(str::to_owned);
        let version = version.filter(|it| it.starts_with(|first: char| first.is_ascii_digit()));
        let written: Value = toml::from_str(text)?;
        let mut fields = written.clone();
        let mut ignored =
            migrate::scenario::upgrade(&mut fields).map_err(toml::de::Error::custom)?;
        if version.as_deref().is_some_and(version::is_newer) {
            remove_unknown_keys(&mut fields, SCENARIO_KEYS, "", &mut ignored);
            if let Some(environment) = fields.get_mut("environment") {
                remove_unknown_keys(environment, ENVIRONMENT_KEYS, "environment.", &mut ignored);
            }
        }
        // Errors include a line number only when the original text is parsed.
        let scenario = match fields == written {
            true => toml::from_str(text)?,
            false => serde_json::from_value(fields).map_err(toml::de::Error::custom)?,
        };
        Ok(ScenarioFile { scenario, version, ignored })
    }

    /// Returns the text of a file for `scenario`, with a header that names the current version.
    pub fn text(scenario: &Scenario) -> String {
        format!("{VERSION_HEADER_PREFIX}{}\n{}", version::current(), scenario.to_toml())
    }
}

/// Removes the fields whose names are not in the space-separated list `known`, and adds their names
/// to `removed`.
fn remove_unknown_keys(fields: &mut Value, known: &str, prefix: &str, removed: &mut Vec<String>) {
    let Value::Object(fields) = fields else { return };
    fields.retain(|key, _| {
        let is_known = known.split(' ').any(|it| it == key);
        removed.extend((!is_known).then(|| format!("{prefix}{key}")));
        is_known
    });
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::run_files::version;

    use super::*;

    const SCENARIO: &str = "store = 'raft'\nworkload = 'register'\nnodes = 3\nseed = 1\n\
        time_limit = '1s'\noperation_timeout = '1s'\noperations = ''\n";

    #[test]
    fn unknown_keys_are_errors_unless_a_later_release_wrote_the_file() {
        let body = format!("colour = 1\n{SCENARIO}[environment]\nwind = 2\n");
        let file =
            ScenarioFile::parse(&format!("{VERSION_HEADER_PREFIX}99.0.0+abcdef0\n{body}")).unwrap();
        assert_eq!(file.ignored, ["colour", "environment.wind"]);
        assert_eq!(file.scenario, ScenarioFile::parse(SCENARIO).unwrap().scenario);
        for header in
            ["", "# rashomon 0.1.0\n", &format!("{VERSION_HEADER_PREFIX}{}\n", version::current())]
        {
            let error = ScenarioFile::parse(&format!("{header}{body}")).unwrap_err();
            assert!(error.to_string().contains("unknown field"), "{error}");
        }
    }

    #[test]
    fn the_environment_is_read_under_either_name_and_written_under_the_new_one() {
        let tables = |key: &str| format!("[{key}]\ndrift_ppm = 7\n[{key}.every]\npause = '2s'\n");
        let parse = |tables: &str| ScenarioFile::parse(&format!("{SCENARIO}{tables}"));
        let scenario = parse(&tables("environment")).unwrap().scenario;
        assert_eq!(scenario.environment.drift_ppm, 7);
        assert_eq!(parse(&tables("climate")).unwrap().scenario, scenario);

        let text = ScenarioFile::text(&scenario);
        assert!(
            text.contains("\n[environment]\n") && text.contains("\n[environment.every]\n"),
            "{text}"
        );
        assert!(!text.contains("climate"), "{text}");
        assert!(ScenarioFile::parse(&text.replace("environment", "climate")).is_err());
        assert_eq!(ScenarioFile::parse(&text).unwrap().scenario, scenario);

        for both in
            [tables("climate") + &tables("environment"), "[environment]\n[climate.every]".into()]
        {
            let error = parse(&both).unwrap_err().to_string();
            assert!(error.contains("both [environment] and its older name [climate]"), "{error}");
        }
        let later = format!(
            "{VERSION_HEADER_PREFIX}99.0.0\n{SCENARIO}[environment]\ndrift_ppm = 7\nwind = 2\n"
        );
        let later = ScenarioFile::parse(&later).unwrap();
        assert_eq!(later.ignored, ["environment.wind"]);
        assert_eq!(later.scenario.environment.drift_ppm, 7);
    }

    /// Compares our lists of keys with those that serde prints in its error for an unknown key.
    #[test]
    fn known_key_lists_match_the_serde_fields() {
        for (text, known) in [("x = 1", SCENARIO_KEYS), ("[environment]\nx = 1", ENVIRONMENT_KEYS)]
        {
            let error = toml::from_str::<Scenario>(text).unwrap_err();
            let expected = error.message().split('`').skip(3).step_by(2);
            let mut expected: Vec<&str> = expected.collect();
            let mut known: Vec<&str> = known.split(' ').collect();
            expected.sort_unstable();
            known.sort_unstable();
            assert_eq!(known, expected);
        }
    }

    #[test]
    fn the_keys_of_a_file_without_a_format_number_are_converted() {
        let parse = |extra_keys: &str| ScenarioFile::parse(&format!("{extra_keys}\n{SCENARIO}"));
        let lease = parse("reads = 'lease'\nluck = '1s 7'").unwrap();
        assert_eq!(
            (&*lease.scenario.store, lease.ignored),
            ("raft:reads=lease", vec!["luck".into()])
        );
        let local = parse("reads = 'local'").unwrap().scenario;
        assert_eq!(local.guarantees.unwrap().to_string(), "linearizable");
        assert!(parse("reads = 'lease'\nsede = 1").is_err(), "a typo is still an error");
    }

    #[test]
    fn a_written_file_names_its_version() {
        let scenario = ScenarioFile::parse(SCENARIO).unwrap().scenario;
        let file = ScenarioFile::parse(&ScenarioFile::text(&scenario)).unwrap();
        assert_eq!((file.scenario, file.version.as_deref()), (scenario, Some(version::current())));
    }
}
