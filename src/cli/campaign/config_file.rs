//! Reads a campaign file such as `rashomon.toml`. Its keys are the option names of `rashomon
//! campaign`, and each value is parsed as it would be on the command line. The key `command`
//! stands for the words after `--`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use rashomon_campaign::internal::options;
use rashomon_harness::internal::migrate;
use rashomon_harness::internal::text::text_file;
use toml::de::{DeTable, DeValue};

use super::file_paths::Base;
use crate::cli::{definition, first_line};

/// The options that select runs. Without one, an empty file is probably a mistake.
const SELECTING: [&str; 9] =
    ["sim", "seeds", "schedule", "store", "bug", "workload", "nemesis", "commands", "command"];

/// Adds the options in `file` to the command `line`, except those that its `given` ones override.
pub(in crate::cli) fn add_options(
    file: &Path,
    given: &[&str],
    line: &mut Vec<OsString>,
) -> anyhow::Result<()> {
    let is_given = |id: &&str| given.contains(id);
    let is_overridden = |id: &str| options::is_overridden(id, given);
    let name = file.display();
    if file.is_dir() {
        bail!("{name} is a directory; to resume a campaign, repeat its command with --out {name}");
    }
    let text = text_file::read(file).map_err(|error| anyhow!("cannot read {name}: {error}"))?;
    let table = DeTable::parse(&text).map_err(|error| anyhow!("{name}: {error}"))?;
    if table.get_ref().is_empty() {
        if !SELECTING.iter().any(is_given) {
            let remedy = "to use the defaults, omit the file argument";
            bail!("{name} has no options; {remedy}");
        }
        print_stderr!("warning: {name} has no options");
    }
    let (mut words, mut command) = (Vec::new(), Vec::new());
    let mut parser = definition();
    for (key, value) in table.get_ref() {
        let line = text[..key.span().start].matches('\n').count() + 1;
        if key.get_ref() == "command" {
            command = command_words(value.get_ref()).with_context(|| {
                format!(
                    "{name}:{line}: `command` must be a shell command such as \"pytest -x\", or a \
                     list of strings such as [\"pytest\", \"-x\"]"
                )
            })?;
            let is_rival = |key: &&str| table.get_ref().keys().any(|other| other.get_ref() == key);
            if let Some(rival) = ["commands", "workload"].into_iter().find(is_rival) {
                bail!("{name}:{line}: give either `command` or `{rival}`");
            }
            continue;
        }
        // Accept underscores too, because scenario and plan files use them in keys.
        let option =
            to_arguments(&key.get_ref().replace('_', "-"), value.get_ref(), &Base::of(file))
                .map_err(|error| anyhow!("{name}:{line}: {error}"))?;
        // Parse each option separately first, so that an error can name its line.
        let single = ["rashomon", "campaign"].into_iter().chain(option.iter().map(String::as_str));
        if let Err(error) = parser.try_get_matches_from_mut(single) {
            bail!("{name}:{line}: {}", first_line(&error));
        }
        if !is_overridden(&key.get_ref().replace('-', "_")) {
            words.extend(option.into_iter().map(OsString::from));
        }
    }
    let end = line.iter().position(|word| word == "--").unwrap_or(line.len());
    if !command.is_empty() && !is_overridden("command") {
        line.splice(end.., ["--".into()].into_iter().chain(command).map(OsString::from));
    }
    line.splice(end..end, words);
    Ok(())
}

/// Returns the JUnit file that `file` names, even if its other options are invalid.
pub(in crate::cli) fn junit_file(file: &Path) -> Option<PathBuf> {
    let text = text_file::read(file).ok()?;
    let (table, _errors) = DeTable::parse_recoverable(&text);
    let path = table.get_ref().get("junit")?.get_ref().as_str()?;
    Base::of(file).resolve("junit", path).ok().map(PathBuf::from)
}

/// Returns the words of `command`, unless it is blank or is neither a string nor a list of strings.
fn command_words(command: &DeValue<'_>) -> Option<Vec<String>> {
    let word = |value: &DeValue<'_>| value.as_str().map(str::to_owned);
    let words = match command {
        DeValue::Array(values) => {
            values.iter().map(|value| word(value.get_ref())).collect::<Option<Vec<_>>>()?
        }
        _ => vec![word(command)?],
    };
    let has_program = !words.first()?.trim().is_empty();
    has_program.then_some(words)
}

/// Converts a key and its value to command-line arguments. Its paths are relative to `base`.
fn to_arguments(key: &str, value: &DeValue<'_>, base: &Base<'_>) -> anyhow::Result<Vec<String>> {
    let one = |text: &str| vec![format!("--{key}={text}")];
    Ok(match value {
        DeValue::String(text) => {
            one(&base.resolve(key, &migrate::campaign::upgrade_option(key, text))?)
        }
        DeValue::Integer(number) => one(number.as_str()),
        DeValue::Float(number) => one(number.as_str()),
        DeValue::Boolean(true) => vec![format!("--{key}")],
        DeValue::Boolean(false) => Vec::new(),
        DeValue::Array(values) => {
            let words = values.iter().map(|value| to_arguments(key, value.get_ref(), base));
            words.collect::<anyhow::Result<Vec<_>>>()?.concat()
        }
        DeValue::Datetime(_) | DeValue::Table(_) => {
            bail!("expected a string, a number, a boolean, or an array of these");
        }
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use crate::cli::campaign::CampaignArguments;
    use crate::cli::{Command, parse};

    fn parse_file_text(text: &str) -> Result<CampaignArguments, String> {
        parse_with_file(text, "")
    }

    fn parse_with_file(text: &str, line: &str) -> Result<CampaignArguments, String> {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("rashomon.toml");
        fs::write(&path, text).expect("the file is writable");
        match parse(shlex::split(&format!("campaign {} {line}", path.display())).unwrap()) {
            Ok(Command::Campaign(arguments)) => Ok(*arguments),
            other => Err(other.expect_err("the command is a campaign").to_string()),
        }
    }

    #[test]
    fn file_keys_are_option_names_and_the_command_line_overrides_them() {
        let text = "sim = true\nstore = [\"raft\", \"eventual:r=2,w=2\"]\nworkload = \"set,register\"\n\
                    nemesis = [\"all\", \"partition,kill\"]\nseeds = \"1..50\"\nrate = 50\ntime-limit = \"8s\"\n";
        let arguments = parse_file_text(text).expect("a valid campaign file").options;
        assert!(arguments.sim && arguments.plan.rate == Some(50.0));
        assert_eq!(arguments.store, ["raft", "eventual:r=2,w=2"]);
        assert_eq!(arguments.plan.workload, ["set", "register"]);
        assert_eq!(arguments.plan.nemesis, ["all", "partition,kill"]);
        let merged = parse_with_file(text, "--seeds 7..7 --store paxos").unwrap().options;
        assert_eq!((merged.plan.seeds, merged.store), (Some(7..=7), vec!["paxos".to_owned()]));
    }

    #[test]
    fn an_option_on_the_command_line_replaces_its_alternatives_in_the_file() {
        for (text, line) in [
            ("nemesis = 'kill'\nnemesis_interval = '2s'", "--schedule 'at 1s kill n1'"),
            ("schedule = 'at 1s kill n1'", "--nemesis pause"),
            ("command = 'true'", "--workload set"),
            ("workload = 'set'", "-- true"),
            ("command = 'false'", "-- true"),
            ("seeds = '1..2'", "--seed 3"),
            ("json = true", "--markdown"),
            ("verbose = true\nroam = true", "-q --roam"),
        ] {
            let words = shlex::split(&format!("campaign {line}")).unwrap();
            let Ok(Command::Campaign(alone)) = parse(words) else { panic!("{line}") };
            assert_eq!(format!("{:?}", parse_with_file(text, line).unwrap()), format!("{alone:?}"));
        }
    }

    #[test]
    fn commands_in_a_file_equal_those_on_the_command_line() {
        for (text, line) in [
            ("command = 'pytest -x && true'", "-- 'pytest -x && true'"),
            ("command = ['a b', '--seeds', '--', '']", "-- 'a b' --seeds -- ''"),
            ("command = ['test']\nmodel = 'register'", "--model register -- test"),
            ("commands = '/v1/bank'\nmodel = 'register'", "--model register --commands /v1/bank"),
        ] {
            let file = parse_file_text(&format!("{text}\nseeds = '1..2'")).expect(text);
            let words = shlex::split(&format!("campaign --seeds 1..2 {line}")).unwrap();
            let Ok(Command::Campaign(given)) = parse(words) else { panic!("{line}") };
            assert_eq!(format!("{file:?}"), format!("{given:?}"));
        }
    }

    #[test]
    fn errors_include_the_line_number() {
        for (text, words) in [
            ("sim = true\nstoer = \"raft\"\n", ":2: unexpected argument '--stoer'"),
            ("seeds = \"9..1\"\n", ":1: invalid value '9..1'"),
            ("\n\nseeds = { from = 1 }\n", ":3: expected a string"),
            ("seeds = \n", "line 1"),
            ("\ncommand = []", ":2: `command` must be"),
            ("command = ' '", ":1: `command` must be"),
            ("command = ['sleep', 1]", ":1: `command` must be"),
            ("commands = 'a'\ncommand = 'b'", ":2: give either `command` or `commands`"),
        ] {
            let error = parse_file_text(text).expect_err(text);
            assert!(error.contains(words), "{error}");
        }
    }
}
