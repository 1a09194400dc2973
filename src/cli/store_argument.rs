//! Lets each command take its store as an argument, as well as by `--store`.

use std::path::Path;

use anyhow::bail;
use clap::Arg;
use rashomon_harness::internal::text::text_file::{self, is_toml};
use rashomon_systems::internal::registry::{self, ALL};
use rashomon_systems::internal::store_file::is_file;

use super::Command;

/// The keys that a store file may have, and a campaign file cannot.
const STORE_FILE_KEYS: [&str; 9] =
    ["start", "roles", "compose", "image", "settings", "guarantees", "read", "sql", "operations"];

/// Returns whether `argument` names a store, and not a campaign file or a run.
pub(super) fn is_store(argument: &str) -> bool {
    if is_toml(argument) && !argument.contains(':') || Path::new(argument).is_file() {
        return is_file(argument) && (!is_toml(argument) || is_store_file(Path::new(argument)));
    }
    let name = argument.split(':').next().unwrap_or_default();
    let mut names = ALL.iter().map(|entry| entry.name).chain(registry::omitted());
    is_file(argument) || names.any(|known| known == name)
}

fn is_store_file(path: &Path) -> bool {
    let text = text_file::read(path).unwrap_or_default();
    let (table, _errors) = toml::de::DeTable::parse_recoverable(&text);
    let table = table.get_ref();
    // A campaign's `nodes` is a number.
    STORE_FILE_KEYS.iter().any(|key| table.contains_key(*key))
        || table.get("nodes").is_some_and(|nodes| nodes.get_ref().is_array())
}

/// Moves the stores among the arguments of `command` to its `--store`. `given` are its options.
pub(super) fn move_to_option(command: &mut Command, given: &[&Arg]) -> anyhow::Result<()> {
    match command {
        Command::Test(test) => test.options.store.extend(test.store_argument.take()),
        Command::Hunt(hunt) => hunt.options.store.extend(hunt.store_argument.take()),
        Command::Sim(sim) => sim.take_store_argument(),
        Command::Shrink(shrink) => shrink.take_store_argument(given)?,
        Command::Campaign(campaign) => {
            let arguments = std::mem::take(&mut campaign.arguments);
            let (stores, files): (Vec<_>, Vec<_>) =
                arguments.into_iter().partition(|argument| is_store(argument));
            if let [first, second, ..] = &files[..] {
                bail!("{first} and {second} are not stores, and a campaign has only one file");
            }
            campaign.options.store.splice(..0, stores);
        }
        _ => {}
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::cli::parse;

    fn parsed(line: &str) -> String {
        format!("{:?}", parse(shlex::split(line).unwrap()).expect(line))
    }

    #[test]
    fn a_store_means_the_same_as_an_argument_and_as_an_option() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("store.toml");
        fs::write(&file, "start = 'node'").unwrap();
        let file = file.display();
        let of_files = [file.to_string(), format!("{file}:a=1,b=2"), "compose.yaml".to_owned()];
        let built_in = ["paxos".to_owned(), "eventual:r=2,w=2".to_owned()];
        for command in ["test", "hunt", "campaign", "sim", "shrink"] {
            for store in built_in.iter().chain(&of_files) {
                let expected = parsed(&format!("{command} --store {store} --seed 1"));
                assert_eq!(parsed(&format!("{command} {store} --seed 1")), expected);
                assert_eq!(parsed(&format!("{command} --seed 1 {store}")), expected);
            }
        }
        assert_eq!(parsed("test paxos -- true"), parsed("test --store paxos -- true"));
        assert_eq!(parsed("campaign raft paxos"), parsed("campaign --store raft --store paxos"));
    }

    #[test]
    fn a_store_file_is_told_from_a_campaign_file_by_its_keys() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file.toml");
        for (text, expected) in [
            ("start = 'node'", true),
            ("nodes = ['127.0.0.1:1']\nclient = 'client'", true),
            ("start = 'node'\nthis is a mistake", true),
            ("nodes = 3\nclient = 'client'", false),
            ("commands = 'tests'", false),
            ("", false),
        ] {
            fs::write(&file, text).unwrap();
            assert_eq!(is_store(file.to_str().unwrap()), expected, "{text}");
        }
    }

    #[test]
    fn a_store_on_the_command_line_replaces_that_of_the_campaign_file() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("rashomon.toml");
        fs::write(&file, "store = 'raft'\nseeds = '1..2'").unwrap();
        let line = format!("campaign {} paxos", file.display());
        assert_eq!(parsed(&line), parsed("campaign paxos --seeds 1..2"));
    }

    #[test]
    fn a_second_store_or_file_is_refused() {
        for line in ["test raft --store paxos", "hunt raft paxos", "shrink runs/latest --seed 1"] {
            assert!(parse(shlex::split(line).unwrap()).is_err(), "{line}");
        }
    }
}
