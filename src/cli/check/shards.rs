//! `rashomon check --shard`: splits a large history by key, so that several machines can check it.
//!
//! Each shard reads the whole history, checks the operations on its own keys, and writes a result
//! file. The merged results give the verdict for the whole history, so this works only for
//! guarantees that can be checked one key at a time.

use std::fmt;
use std::path::{Path, PathBuf};

use rashomon_checker::Spec;
use rashomon_checker::history::Share;
use rashomon_checker::internal::verdict::check::requests::complete_merged;
use rashomon_harness::internal::migrate::{self, Upgrade};
use rashomon_search::campaign::plan::Shard;
use serde::{Deserialize, Serialize};

use super::arguments::SpecArguments;
use super::format_results::{self, HistoryResult, JsonOutput};
use super::history_check::{CheckError, CheckedHistory, HistoryCheck};
use super::sources::{HistorySource, HistorySources};
use crate::cli::shared::shards::{self, ShardResult, Work};
use crate::cli::{fail, look, print, print_error, print_results};
use crate::exit::Exit;

/// Identifies the history and the specification that all shards of one check share.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(in crate::cli) struct ShardedCheckInput {
    file: String,
    /// Number of invocations and `ok` or `fail` completions, across all keys.
    events: u32,
    model: String,
    guarantees: String,
}

impl fmt::Display for ShardedCheckInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ShardedCheckInput { file, events, model, guarantees } = self;
        write!(f, "{file} ({events} events), model {model}, guarantees {guarantees}")
    }
}

pub(super) fn run(
    paths: &[PathBuf],
    arguments: &SpecArguments,
    (shard, out): (Shard, &Path),
    json: bool,
) -> Exit {
    let source = match HistorySources::gather(paths).map(|sources| sources.histories) {
        Ok(histories) => match <[HistorySource; 1]>::try_from(histories) {
            Ok([source]) => source,
            Err(several) => {
                print_stderr!(
                    "error: --shard needs exactly one history, but {} were given",
                    several.len()
                );
                return Exit::Usage;
            }
        },
        Err(error) => return fail(Exit::Usage, &error),
    };
    let (identity, checked) = match check_shard(&source, arguments.spec(), shard) {
        Ok(checked) => checked,
        Err(error) => {
            print_error(&error, error.hint().as_deref());
            return error.exit();
        }
    };
    let exit = if checked.report.operations == 0 {
        print_stderr!("this shard is empty: there are fewer keys than shards");
        Exit::Valid
    } else {
        checked.exit()
    };
    if let Err(error) = shards::write_result(out, (identity, shard, &checked)) {
        print_error(&*error, None);
        return exit.worst(Exit::Infrastructure);
    }
    print_check_result(checked, json, arguments.certify);
    exit
}

/// Checks the keys that belong to one shard.
fn check_shard(
    source: &HistorySource,
    spec: Spec,
    Shard { index, count }: Shard,
) -> Result<(ShardedCheckInput, CheckedHistory), CheckError> {
    let task = HistoryCheck::new(source, spec.share(Share { index: index - 1, count }))?;
    let checked = task.check()?.without_witness();
    let (events, model) = (checked.report.history.ranks(), checked.report.model.clone());
    let guarantees = task.spec.required().to_string();
    Ok((ShardedCheckInput { file: source.name(), events, model, guarantees }, checked))
}

impl Work for ShardedCheckInput {
    const PREFIX: &str = "keys";
    const UPGRADE: Upgrade = migrate::shards::upgrade_keys;
    type Summary = CheckedHistory;

    fn add(summary: &mut CheckedHistory, later: CheckedHistory) {
        summary.merge_shard(later);
    }
}

/// Prints the merged results of shards, and returns the exit code.
pub(in crate::cli) fn print_merged(merged: ShardResult<ShardedCheckInput>, json: bool) -> Exit {
    let (incomplete, mut checked) = (merged.incomplete(), merged.summary);
    if let Ok(requested) = merged.work.guarantees.parse() {
        complete_merged(&mut checked.report, requested);
    }
    if let Some(finding) = incomplete {
        print_stderr!("{}", finding.message);
        checked.report.add(finding);
    }
    let exit = checked.exit();
    print_check_result(checked, json, false);
    exit
}

fn print_check_result(checked: CheckedHistory, json: bool, certify: bool) {
    if json {
        let milliseconds = checked.report.milliseconds.total();
        let entries = vec![HistoryResult::Checked(Box::new(checked))];
        print_results(&JsonOutput::new(entries, Vec::new(), milliseconds));
    } else {
        print(format_results::format_details(&checked, &look(), certify));
    }
}

impl CheckedHistory {
    /// Merges in the result for other keys of the same history.
    fn merge_shard(&mut self, other: CheckedHistory) {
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
    use rashomon_checker::VerdictKind;
    use rashomon_search::campaign::plan::Shard;

    use super::*;
    use crate::cli::{Command, parse};

    /// Generates a random register history in which some reads are stale.
    fn random_history(rng: &mut ChaCha8Rng) -> String {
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

    /// Returns the parts of a result that sharding must preserve. If several keys violate a
    /// guarantee, the reported key may differ.
    fn shard_independent_fields(
        CheckedHistory { report: checked, .. }: &CheckedHistory,
    ) -> (VerdictKind, [usize; 2], String) {
        let rows =
            checked.guarantees.iter().map(|row| format!("{} {:?}", row.guarantee, row.verdict));
        let rows: Vec<String> = rows.collect();
        let why = if rows.len() == 1 { checked.why().to_owned() } else { rows.join(", ") };
        (checked.verdict(), [checked.operations, checked.keys], why)
    }

    #[test]
    #[ignore = "gate"]
    fn merged_shards_give_the_same_verdict_as_one_check() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("history.jsonl");
        let source = HistorySource::File(path.clone());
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
            let spec = || arguments.spec_arguments.spec();
            for _ in 0..60 {
                let text = random_history(&mut rng);
                fs::write(&path, &text).expect("a file");
                let whole = super::super::history_check::check(&source, spec()).expect("a verdict");
                *seen.entry(format!("{:?}", whole.report.verdict())).or_default() += 1;
                for count in [1, 2, 3, 5] {
                    let shard = |index| {
                        check_shard(&source, spec(), Shard { index, count }).expect("a verdict").1
                    };
                    let merged = (1..=count).map(shard).reduce(|mut all, next| {
                        all.merge_shard(next);
                        all
                    });
                    let merged = merged.expect("at least one shard");
                    assert_eq!(
                        shard_independent_fields(&merged),
                        shard_independent_fields(&whole),
                        "{count} shards of\n{text}"
                    );
                }
            }
        }
        assert!(seen.len() == 3 && seen.values().all(|count| *count > 20), "{seen:?}");
    }
}
