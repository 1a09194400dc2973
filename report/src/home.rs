//! All runs and campaigns of a directory, a line each: for terminals, and as data for the page.

use std::fmt::Write;

use rashomon_harness::campaign::{Ending, Plan, Record, Signature, Summary, runs_of};
use rashomon_harness::figures::count;
use rashomon_harness::results::{Results, VerdictWord};
use serde::{Deserialize, Serialize};

use crate::campaign::{sentence, short};

/// What has become of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// It goes on.
    Running,
    /// It ended without results.
    Aborted,
    /// Something was violated.
    Violation,
    /// Nobody can tell.
    Unknown,
    /// Nothing was violated.
    Valid,
}

impl State {
    /// The word for it, as it is shown and searched for.
    pub fn as_str(self) -> &'static str {
        match self {
            State::Running => "running",
            State::Aborted => "aborted",
            State::Violation => "violation",
            State::Unknown => "unknown",
            State::Valid => "valid",
        }
    }
}

/// A run in a line.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// Its directory, below that of all runs.
    pub run: String,
    /// When it ended, in seconds since 1970.
    pub at: u64,
    /// What has become of it.
    pub state: State,
    /// The store, with the bug that is planted in it.
    pub store: String,
    /// What the clients did.
    pub workload: String,
    /// The kinds of fault that struck.
    pub faults: String,
    /// The seed.
    pub seed: u64,
    /// How many operations there were.
    pub operations: usize,
    /// What kind of violation it has, if one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub cause: String,
    /// What it came to, in a sentence.
    pub why: String,
}

impl Entry {
    /// The line of a run that has results.
    pub fn of(run: String, at: u64, results: &Results) -> Self {
        let plan = &results.plan;
        let mut faults: Vec<&str> =
            results.coverage.faults.iter().map(|fault| &*fault.kind).collect();
        faults.sort_unstable();
        faults.dedup();
        Entry {
            run,
            at,
            state: match results.verdict {
                VerdictWord::Valid => State::Valid,
                VerdictWord::Violation => State::Violation,
                VerdictWord::Unknown => State::Unknown,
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

    /// Whether all of these words stand somewhere in its line.
    pub fn has(&self, words: &[String]) -> bool {
        let Entry { run, store, workload, faults, seed, cause, why, .. } = self;
        let state = self.state.as_str();
        let line = format!("{run} {state} {store} {workload} {faults} {seed} {cause} {why}");
        let line = line.to_lowercase();
        words.iter().all(|word| line.contains(&word.to_lowercase()))
    }
}

/// A campaign, with how each of its runs ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Campaign {
    /// Its directory, below that of all runs; empty if it is that one.
    pub run: String,
    /// When a run of it last ended, in seconds since 1970.
    pub at: u64,
    /// What it came to.
    pub verdict: Ending,
    /// The same in a sentence.
    pub sentence: String,
    /// The first seed.
    pub first: u64,
    /// A row for each store, workload and kinds of fault.
    pub rows: Vec<Seeds>,
    /// Violations by kind.
    pub kinds: Vec<Found>,
}

/// How the runs of a cell ended, seed by seed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Seeds {
    /// The store, the workload and the faults.
    pub name: [String; 3],
    /// A sign a seed: `v`alid, `x` a violation, `?`, `!` for infrastructure, and `.` for what was not
    /// tested.
    pub signs: String,
}

/// A kind of violation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Found {
    /// Where and what it is.
    pub title: String,
    /// In how many runs.
    pub violations: u64,
    /// Of how many.
    pub runs: u64,
    /// The first of them, in a sentence.
    pub why: String,
    /// The command that repeats it.
    pub command: String,
    /// Its directory, below that of all runs, if it was kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
}

impl Campaign {
    /// The line of a campaign.
    pub fn of(run: String, at: u64, plan: &Plan, records: &[Record], summary: &Summary) -> Self {
        let below =
            |name: &String| if run.is_empty() { name.clone() } else { format!("{run}/{name}") };
        let found = |kind: &rashomon_harness::campaign::Kind| Found {
            title: format!("{}: {}", kind.system, kind.signature),
            violations: kind.violations,
            runs: kind.runs,
            why: short(&kind.first.why),
            command: kind.first.command.clone(),
            run: kind.first.run.as_ref().map(below),
        };
        Campaign {
            at,
            verdict: summary.verdict,
            sentence: sentence(summary),
            first: plan.first,
            rows: rows(plan, records),
            kinds: summary.kinds.iter().map(found).collect(),
            run,
        }
    }
}

fn rows(plan: &Plan, records: &[Record]) -> Vec<Seeds> {
    let runs = runs_of(plan, records);
    let last = runs.iter().map(|run| run.seed).max().unwrap_or(plan.first);
    let length = (last - plan.first + 1) as usize;
    let row = |part: &rashomon_harness::campaign::Part| {
        let cell = &part.cell;
        let mut endings: Vec<Option<Ending>> = vec![None; length];
        let tested = runs.iter().filter(|run| run.cell == *cell && !run.untested);
        for run in tested {
            // Of several runs with a seed, the worst.
            let place = &mut endings[(run.seed - plan.first) as usize];
            *place = (*place).max(Some(run.ending));
        }
        let sign = |ending| match ending {
            None => '.',
            Some(Ending::Valid) => 'v',
            Some(Ending::Violation) => 'x',
            Some(Ending::Unknown) => '?',
            Some(Ending::Infrastructure | Ending::Bug) => '!',
        };
        Seeds {
            name: [cell.system(), cell.workload.clone(), cell.faults.clone()],
            signs: endings.into_iter().map(sign).collect(),
        }
    };
    plan.parts.iter().map(row).collect()
}

/// All that there is.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Home {
    /// The directory.
    pub place: String,
    /// The runs, the latest first.
    pub runs: Vec<Entry>,
    /// The campaigns, the latest first.
    pub campaigns: Vec<Campaign>,
}

/// Runs as a table of text.
pub fn table(entries: &[&Entry], now: u64) -> String {
    let line = |entry: &&Entry| {
        let why = if entry.cause.is_empty() { &entry.why } else { &entry.cause };
        let why = why.lines().next().unwrap_or_default();
        let why = if entry.state == State::Valid { "" } else { why };
        [
            ago(now.saturating_sub(entry.at)),
            entry.state.as_str().to_owned(),
            entry.store.clone(),
            entry.workload.clone(),
            entry.seed.to_string(),
            count(entry.operations),
            why.to_owned(),
            entry.run.clone(),
        ]
        .map(crate::terminal::one_line)
    };
    let head =
        ["when", "", "store", "workload", "seed", "operations", "", "run"].map(str::to_owned);
    let lines: Vec<[String; 8]> = [head].into_iter().chain(entries.iter().map(line)).collect();
    let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max();
    let widths: Vec<usize> = (0..7).map(|column| width(column).unwrap_or(0)).collect();
    let mut text = String::new();
    for line in &lines {
        let mut row = String::new();
        for (place, cell) in line.iter().enumerate() {
            let width = widths.get(place).copied().unwrap_or(0);
            // Numbers end where their column ends. Writing to a string cannot fail.
            let _ = match place {
                4 | 5 => write!(row, "{cell:>width$}  "),
                _ => write!(row, "{cell:width$}  "),
            };
        }
        text += row.trim_end();
        text.push('\n');
    }
    text
}

/// So many seconds ago, roughly.
fn ago(seconds: u64) -> String {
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

    fn entry(run: &str, state: State) -> Entry {
        Entry {
            run: run.into(),
            at: 1_000,
            state,
            store: "raft with stale-read".into(),
            workload: "register".into(),
            faults: "partition".into(),
            seed: 7,
            operations: 2_407,
            cause: "stale read (linearizable)".into(),
            why: "key x1: process 1 read 5".into(),
        }
    }

    #[test]
    fn runs_are_a_table_and_words_choose_among_them() {
        let (one, other) = (entry("a", State::Violation), entry("bb", State::Valid));
        let text = table(&[&one, &other], 1_240);
        let line = "4 min  violation  raft with stale-read  register     7       2,407  stale read (linearizable)  a";
        assert_eq!(text.lines().nth(1), Some(line), "{text}");
        let has = |words: &str| one.has(&words.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert!(has("Violation raft 7") && !has("valid paxos"));
    }
}
