//! The index of all runs and campaigns in a directory, as a text table and as data for the index
//! page.

use std::collections::BTreeMap;

use rashomon_checker::VerdictKind;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::text::figures::count;
use rashomon_harness::results::Results;
use rashomon_search::campaign::kinds::Kind;
use rashomon_search::campaign::plan::{Part, Plan};
use rashomon_search::campaign::summary::{Summary, runs_of};
use rashomon_search::triage::record::{Ending, Record};
use serde::{Deserialize, Serialize};

use crate::document::Block;
use crate::document::table::{Column, Table};
use crate::document::terminal::to_plain_text;
use crate::document::text::Text;
use crate::document::wording::faults::kind_name;
use crate::summary::campaign::{sentence, short};
use crate::summary::stage::Stage;

/// Status of a test run in the index of runs: still running, aborted, or finished with a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// The run is in progress.
    Running,
    /// The run ended without writing results.
    Aborted,
    /// The run found a violation.
    Violation,
    /// The run's verdict is UNKNOWN.
    Unknown,
    /// The run found no violation.
    Valid,
}

impl State {
    const ALL: [State; 5] =
        [State::Running, State::Aborted, State::Violation, State::Unknown, State::Valid];

    /// Returns the name used for display and filtering.
    fn as_str(self) -> &'static str {
        match self {
            State::Running => "running",
            State::Aborted => "aborted",
            State::Violation => "violation",
            State::Unknown => "unknown",
            State::Valid => "valid",
        }
    }
}

/// One row in the index of runs, which summarises a test run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// Path of the run's directory, relative to the directory of all runs.
    pub run: String,
    /// Time at which the run ended, in seconds since the Unix epoch.
    pub at: u64,
    /// Whether the run is in progress, was aborted, or has a verdict.
    pub state: State,
    /// Name of the store, including any planted bug.
    pub store: String,
    /// Name of the workload.
    pub workload: String,
    /// The kinds of fault that were injected, separated by spaces.
    pub faults: String,
    /// The run's seed.
    pub seed: u64,
    /// Number of operations in the history.
    pub operations: usize,
    /// The kind of violation. Empty if there is none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub cause: String,
    /// One sentence that explains the verdict.
    pub why: String,
}

impl Entry {
    /// Creates the entry for a finished run.
    pub fn of(run: String, at: u64, results: &Results) -> Self {
        let plan = &results.plan;
        let mut faults: Vec<&str> =
            results.coverage.actual_faults().map(|fault| fault.kind.as_str()).collect();
        faults.sort_unstable();
        faults.dedup();
        Entry {
            run,
            at,
            state: match results.verdict {
                VerdictKind::Valid => State::Valid,
                VerdictKind::Violation => State::Violation,
                VerdictKind::Unknown => State::Unknown,
            },
            store: match &plan.bug {
                Some(bug) => format!("{} with {bug}", plan.store),
                None => plan.store_title(),
            },
            workload: plan.workload.to_string(),
            faults: faults.join(" "),
            seed: plan.seed,
            operations: results.totals()[0],
            cause: Signature::of(results).map_or(String::new(), |kind| kind.to_string()),
            why: results.why.clone(),
        }
    }

    /// Returns `true` if each of `words` describes the entry, ignoring case. A verdict must be the entry's
    /// own, a number must be whole, and one after `seed` must be the seed. The filter of `assets/rows.js` has these rules too.
    pub fn matches(&self, words: &[String]) -> bool {
        let Entry { run, store, workload, faults, seed, cause, why, .. } = self;
        let names = faults.split(' ').map(kind_name).collect::<Vec<_>>().join(" ");
        let line = format!(
            "{run} {} {store} {workload} {faults} {names} {seed} {cause} {why}",
            self.state.as_str()
        );
        let line = line.to_lowercase();
        let is_seed =
            |index: usize| words[index].eq_ignore_ascii_case("seed") && index + 1 < words.len();
        (0..words.len()).filter(|index| !is_seed(*index)).all(|index| {
            let word = &*words[index].to_lowercase();
            let state = State::ALL.into_iter().find(|it| it.as_str() == word.trim_end_matches('s'));
            let wanted_seed = if index > 0 && is_seed(index - 1) {
                Some(word)
            } else {
                word.strip_prefix("seed ").or(word.strip_prefix("seed:"))
            };
            match (state, wanted_seed) {
                (Some(state), _) => state == self.state,
                (_, Some(number)) => number == seed.to_string(),
                // A longer number may be the date in a run's name.
                _ if word.len() < 6 && word.parse::<u64>().is_ok() => {
                    line.split(|c: char| !c.is_alphanumeric()).any(|part| part == word)
                }
                _ => line.contains(word),
            }
        })
    }
}

/// The row of a campaign, a hunt or a comparison in the index. A comparison has no rows or kinds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Campaign {
    /// Path of the campaign's directory, relative to the directory of all runs. Empty if the two
    /// are the same.
    pub run: String,
    /// Time at which the latest run ended, in seconds since the Unix epoch.
    pub at: u64,
    /// The campaign's overall verdict.
    pub verdict: Ending,
    /// How far it has got. Before the end, only a violation is a verdict.
    pub stage: Stage,
    /// One sentence that explains the verdict.
    pub sentence: String,
    /// The lowest seed in the campaign's range of seeds.
    pub first: u64,
    /// One row for each combination of store, workload and faults.
    pub rows: Vec<SeedRow>,
    /// Violations, grouped by kind.
    pub kinds: Vec<ViolationKind>,
}

/// The outcome of each seed for one combination of store, workload and faults.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SeedRow {
    /// The store, the workload and the faults.
    pub name: [String; 3],
    /// One character per seed: `v` for valid, `x` for a violation, `?` for unknown, `!` for an
    /// infrastructure or internal error, and `.` for not tested.
    pub signs: String,
}

/// A kind of violation that a campaign found.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ViolationKind {
    /// Heading that names the store, the anomaly and the violated guarantee.
    pub title: String,
    /// Number of runs that had this violation.
    pub violations: u64,
    /// Number of runs of the same store that ended VALID or VIOLATION.
    pub runs: u64,
    /// One sentence that describes the first run with this violation.
    pub why: String,
    /// The command that reproduces the first run with this violation.
    pub command: String,
    /// Directory of the first run with this violation, relative to the directory of all runs.
    /// `None` if it was not kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
}

impl Campaign {
    /// Creates the summary of a campaign.
    pub fn of(run: String, at: u64, plan: &Plan, records: &[Record], summary: &Summary) -> Self {
        let relative_path =
            |name: &String| if run.is_empty() { name.clone() } else { format!("{run}/{name}") };
        let found = |kind: &Kind| ViolationKind {
            title: format!("{}: {}", kind.system, kind.signature),
            violations: kind.violations,
            runs: kind.runs,
            why: short(&kind.first.why),
            command: kind.first.command.clone(),
            run: kind.first.run.as_ref().map(relative_path),
        };
        let runs = runs_of(plan, records);
        let last = runs.iter().map(|run| run.seed).max().unwrap_or(plan.first);
        let mut rows = seed_rows(plan, &runs, (last - plan.first).min(SEEDS_MAX - 1) as usize + 1);
        rows.iter_mut().for_each(|row| row.signs = row.signs.replace(TESTED_NOTHING, "."));
        Campaign {
            at,
            verdict: summary.verdict,
            stage: Stage::Finished,
            sentence: sentence(summary),
            first: plan.first,
            rows,
            kinds: summary.kinds.iter().map(found).collect(),
            run,
        }
    }
}

/// Number of seeds that a [`SeedRow`] has at most. The seeds in one directory can be far apart.
const SEEDS_MAX: u64 = 1_000_000;
/// The signs of a [`SeedRow`], from the best to the worst. A seed with several runs has the worst
/// of their signs.
const SIGNS: [u8; 6] = *b".ov?!x";
/// The sign of a run that tested nothing. The index shows it as not tested.
const TESTED_NOTHING: char = 'o';

/// Returns the character that stands for `record` in a [`SeedRow`].
pub(crate) fn sign_of(record: &Record) -> char {
    match record.ending {
        _ if record.untested => TESTED_NOTHING,
        Ending::Valid => 'v',
        Ending::Violation => 'x',
        Ending::Unknown => '?',
        Ending::Infrastructure | Ending::Bug => '!',
    }
}

/// Returns a row for each part of `plan`, with the outcomes of the `runs` of its first `seeds` seeds.
pub(crate) fn seed_rows(plan: &Plan, runs: &[&Record], seeds: usize) -> Vec<SeedRow> {
    let empty_row = || vec![SIGNS[0]; seeds];
    let mut rows = BTreeMap::from_iter(plan.parts.iter().map(|part| (&part.cell, empty_row())));
    let rank = |sign: &u8| SIGNS.iter().position(|other| other == sign);
    for run in runs {
        let column = (run.seed - plan.first) as usize;
        if let Some(sign) = rows.get_mut(&run.cell).and_then(|row| row.get_mut(column)) {
            *sign = std::cmp::max_by_key(*sign, sign_of(run) as u8, rank);
        }
    }
    let row = |Part { cell, .. }: &Part| SeedRow {
        name: [cell.system(), cell.workload.clone(), cell.faults.clone()],
        signs: rows[cell].iter().copied().map(char::from).collect(),
    };
    plan.parts.iter().map(row).collect()
}

/// The index of all runs and campaigns in a directory.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Home {
    /// Path of the directory that holds all runs.
    pub place: String,
    /// The runs, newest first.
    pub runs: Vec<Entry>,
    /// The campaigns, newest first.
    pub campaigns: Vec<Campaign>,
}

/// Formats `entries` as a text table. `now` is in seconds since the Unix epoch.
pub fn table(entries: &[&Entry], now: u64) -> String {
    let mut table = Table::new([
        Column::new("age"),
        Column::new("verdict"),
        Column::new("store"),
        Column::new("workload"),
        Column::numeric("seed"),
        Column::numeric("operations"),
        Column::new("cause"),
        Column::new("run"),
    ]);
    for entry in entries {
        let why = if entry.cause.is_empty() { &entry.why } else { &entry.cause };
        let why = why.lines().next().unwrap_or_default();
        let why = if entry.state == State::Valid { "" } else { why };
        let cells = [
            format_age(now.saturating_sub(entry.at)),
            entry.state.as_str().to_owned(),
            entry.store.clone(),
            entry.workload.clone(),
            entry.seed.to_string(),
            count(entry.operations),
            why.to_owned(),
            entry.run.clone(),
        ];
        table.push(cells.map(Text::name));
    }
    to_plain_text(&[Block::Table(table)])
}

/// Formats an age in the most suitable unit, such as `4 min`.
fn format_age(seconds: u64) -> String {
    match seconds {
        0..100 => format!("{seconds} s"),
        100..6_000 => format!("{} min", seconds / 60),
        6_000..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_entry(run: &str, state: State) -> Entry {
        Entry {
            run: run.into(),
            at: 1_000,
            state,
            store: "raft with stale-read".into(),
            workload: "register".into(),
            faults: "cut".into(),
            seed: 7,
            operations: 2_407,
            cause: "stale read (not linearizable)".into(),
            why: "key x1: process 1 read 5".into(),
        }
    }

    #[test]
    fn runs_are_listed_in_a_table_and_filtered_by_words() {
        let (one, other) = (sample_entry("a", State::Violation), sample_entry("bb", State::Valid));
        let text = table(&[&one, &other], 1_240);
        let line = "4 min  violation  raft with stale-read  register     7       2,407  stale read (not linearizable)  a";
        assert_eq!(text.lines().nth(1), Some(line), "{text}");
        let has =
            |words: &str| one.matches(&words.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert!(has("Violation raft 7") && has("violations partition seed 7") && has("cut"));
        assert!(has("seed:7") && !has("seed:1"));
        assert!(!has("valid") && !has("paxos") && !has("seed 1") && !has("40"));
        assert!(one.matches(&["seed 7".into()]) && !one.matches(&["raft register".into()]));
    }
}
