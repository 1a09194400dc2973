//! `rashomon check --shard`: a history too large for one machine, judged key by key on several.
//!
//! Each shard reads all of the history, keeps the operations on its keys, and leaves what it found. Together that
//! is the verdict on the whole, so only what keys decide by themselves can be judged this way.

use std::fmt;
use std::path::{Path, PathBuf};

use rashomon_checker::Spec;
use rashomon_checker::history::Share;
use rashomon_checker::verdict::{Finding, FindingKind};
use rashomon_harness::campaign::Shard;
use serde::{Deserialize, Serialize};

use super::arguments::JudgeArguments;
use super::judge::{CheckError, Checked, Task};
use super::show::{self, Document, Entry};
use super::sources::{Source, Sources};
use crate::cli::shards::{self, Merged};
use crate::cli::{complain, look, print, print_results};
use crate::exit::Exit;

/// How the names of these files begin.
const STEM: &str = "keys";

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

/// A history and what it is judged by, of which each shard has some keys.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Whole {
    file: String,
    /// How many invocations and certain completions there are, on whichever key.
    events: u32,
    model: String,
    guarantees: String,
}

impl fmt::Display for Whole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Whole { file, events, model, guarantees } = self;
        write!(f, "{file} with {events} events as {model}, {guarantees}")
    }
}

pub(super) fn run(
    paths: &[PathBuf],
    arguments: &JudgeArguments,
    (shard, out): (Shard, &Path),
    json: bool,
) -> Exit {
    let source = match Sources::gather(paths).map(|sources| sources.taken) {
        Ok(taken) => match <[Source; 1]>::try_from(taken) {
            Ok([source]) => source,
            Err(several) => {
                tell!("error: --shard divides one history, and {} were given", several.len());
                return Exit::Usage;
            }
        },
        Err(error) => {
            complain(&error, None);
            return Exit::Usage;
        }
    };
    let (whole, checked) = match check(&source, arguments.spec(), shard) {
        Ok(checked) => checked,
        Err(error) => {
            complain(&error, error.hint().as_deref());
            return error.exit();
        }
    };
    let exit = if checked.report.operations == 0 {
        tell!("there are fewer keys than shards, and none for this one");
        Exit::Valid
    } else {
        checked.exit()
    };
    if let Err(error) = shards::complete(out, STEM, (whole, shard, &checked)) {
        complain(&*error, None);
        return exit.worst(Exit::Infrastructure);
    }
    tell(checked, json);
    exit
}

/// Checks the keys of a shard.
fn check(
    source: &Source,
    spec: Spec,
    Shard { index, count }: Shard,
) -> Result<(Whole, Checked), CheckError> {
    let task = Task::new(source, spec.share(Share { index: index - 1, count }))?;
    let checked = task.check()?.without_witness();
    let (events, model) = (checked.report.history.ranks(), checked.report.model.clone());
    let guarantees = task.spec.required().to_string();
    Ok((Whole { file: source.name(), events, model, guarantees }, checked))
}

/// Tells what all shards in some directories came to; `None` if there are none.
pub(in crate::cli) fn merge(directories: &[PathBuf], json: bool) -> Fallible<Option<Exit>> {
    let left = shards::read::<Whole, Checked>(directories, STEM)?;
    let Some(Merged { summary: mut checked, missing, .. }) = shards::merge(left, Checked::add)?
    else {
        return Ok(None);
    };
    if !missing.is_empty() {
        let missing = shards::not_complete(&missing);
        checked.report.add(Finding::new(FindingKind::MissingShards, &missing));
        tell!("{missing}");
    }
    let exit = checked.exit();
    tell(checked, json);
    Ok(Some(exit))
}

fn tell(checked: Checked, json: bool) {
    if json {
        let milliseconds = checked.report.milliseconds.total();
        let entries = vec![Entry::Checked(Box::new(checked))];
        print_results(&Document::new(entries, Vec::new(), milliseconds));
    } else {
        print(&show::picture(&checked, &look()));
    }
}

impl Checked {
    /// Adds what was found on other keys of the same history.
    fn add(&mut self, other: Checked) {
        if self.report.merge(other.report) {
            self.cause = other.cause;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use rashomon_checker::VerdictWord;

    use super::*;
    use crate::cli::{Command, parse};

    /// Clients write and read registers, and some reads return what was there before.
    fn history(rng: &mut ChaCha8Rng) -> String {
        let keys = rng.random_range(1..6);
        let stale = [0.0, 0.1, 0.3][rng.random_range(0..3)];
        let reads = [0.0, 0.3, 0.6][rng.random_range(0..3)];
        let (mut text, mut values) = (String::new(), vec![[0, 0]; keys]);
        let mut event = |process: u32, kind: &str, f: &str, key: usize, value: &str| {
            text += &format!(
                "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"key\":\"k{key}\",\"value\":{value}}}\n"
            );
        };
        for step in 1..rng.random_range(2..40) {
            let (key, process) = (rng.random_range(0..keys), rng.random_range(0..3));
            if rng.random_bool(reads) {
                let [old, new] = values[key];
                let seen = if rng.random_bool(stale) { old } else { new };
                let seen = if seen == 0 { "null".to_owned() } else { seen.to_string() };
                event(process, "invoke", "read", key, "null");
                event(process, "ok", "read", key, &seen);
            } else {
                event(process, "invoke", "write", key, &step.to_string());
                event(process, "ok", "write", key, &step.to_string());
                values[key] = [values[key][1], step];
            }
        }
        text
    }

    /// What was found out. Of several keys that break a guarantee, another one may be told.
    fn found(Checked { report: checked, .. }: &Checked) -> (VerdictWord, [usize; 2], String) {
        let rows =
            checked.guarantees.iter().map(|row| format!("{} {:?}", row.guarantee, row.verdict));
        let rows: Vec<String> = rows.collect();
        let why = if rows.len() == 1 { checked.why().to_owned() } else { rows.join(", ") };
        (checked.verdict(), [checked.operations, checked.keys], why)
    }

    #[test]
    fn shards_come_to_the_verdict_on_the_whole() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("history.jsonl");
        let source = Source::File(path.clone());
        let mut rng = ChaCha8Rng::seed_from_u64(19);
        let mut seen = std::collections::BTreeMap::<String, u32>::new();
        for guarantees in
            [None, Some("regular,monotonic-reads"), Some("linearizable,read-your-writes")]
        {
            let mut words = vec!["check", "history.jsonl", "--model=register"];
            words.extend(guarantees.into_iter().flat_map(|names| ["--guarantees", names]));
            let Ok(Command::Check(arguments)) = parse(words.into_iter().map(str::to_owned)) else {
                panic!("a command");
            };
            let spec = || arguments.judging.spec();
            for _ in 0..60 {
                let text = history(&mut rng);
                fs::write(&path, &text).expect("a file");
                let whole = super::super::judge::check(&source, spec()).expect("a verdict");
                *seen.entry(format!("{:?}", whole.report.verdict())).or_default() += 1;
                for count in [1, 2, 3, 5] {
                    let shard = |index| {
                        check(&source, spec(), Shard { index, count }).expect("a verdict").1
                    };
                    let merged = (1..=count).map(shard).reduce(|mut all, next| {
                        all.add(next);
                        all
                    });
                    let merged = merged.expect("there is one");
                    assert_eq!(found(&merged), found(&whole), "{count} shards of\n{text}");
                }
            }
        }
        assert!(seen.len() == 3 && seen.values().all(|count| *count > 20), "{seen:?}");
    }
}
