//! Lists the runs of a campaign and assigns them to shards.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::comparison::plan::Mode;
use crate::triage::record::{Cell, Record};

/// One combination of store, workload and faults (a [`Cell`]), with the command that runs it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The store, workload and faults to test.
    #[serde(flatten)]
    pub cell: Cell,
    /// The command that runs this combination with seed 0. Its flags record all other settings.
    pub command: String,
}

/// All runs of a campaign: every combination of store, workload and faults, with every seed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Version of the file format.
    pub schema: u32,
    /// Whether the runs are live or simulated.
    pub manner: Mode,
    /// The combinations of store, workload and faults. Each is run with every seed.
    pub parts: Vec<Part>,
    /// The first seed.
    pub first: u64,
    /// The last seed, inclusive.
    pub last: u64,
    /// Number of times that each combination is run with each seed. Repeating is useful because
    /// live runs are not deterministic.
    pub repeat: u32,
    /// Number of shards that the campaign is divided into.
    pub shards: u32,
}

/// Identifies one run of a campaign. The sort order is the execution order: every test combination
/// runs with one seed before the next seed starts. A campaign that stops early has therefore tested
/// all combinations equally.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot {
    /// The seed.
    pub seed: u64,
    /// Repetition number of this combination and seed, starting at 0.
    pub round: u32,
    /// Index in [`Plan::parts`] of the store, workload and faults to test.
    pub part: usize,
}

impl Plan {
    /// Current version of the file format.
    pub const SCHEMA: u32 = 1;

    /// Returns whether the campaign compares its stores.
    pub fn is_comparison(&self) -> bool {
        self.parts.iter().any(|part| part.cell.faults == Cell::COMPARISON)
    }

    /// Returns the number of seeds.
    fn seeds(&self) -> u64 {
        (self.last - self.first).saturating_add(1)
    }

    /// Describes the plan's size: its numbers of seeds, repetitions, test combinations and shards.
    pub(crate) fn extent(&self) -> String {
        let Plan { first, last, repeat, shards, .. } = self;
        let cells = self.parts.len();
        format!(
            "seeds {first}..{last}, {repeat} runs per seed, {cells} combinations of store, \
             workload and faults, {shards} shards"
        )
    }

    /// Returns the runs of `shard` in execution order. Runs are assigned round-robin, starting at a
    /// different shard for each seed, so that every shard tests every combination.
    pub fn slots(&self, shard: Shard) -> impl Iterator<Item = Slot> + use<'_> {
        let rounds = (self.first..=self.last)
            .flat_map(|seed| (0..self.repeat).map(move |round| (seed, round)));
        rounds.enumerate().flat_map(move |(row, (seed, round))| {
            let first = (u64::from(shard.index - 1) + u64::from(shard.count)
                - row as u64 % u64::from(shard.count))
                % u64::from(shard.count);
            let parts = (first as usize..self.parts.len()).step_by(shard.count as usize);
            parts.map(move |part| Slot { seed, round, part })
        })
    }

    /// Returns whether `run` is one of the plan's, or a hunt's rerun of one.
    pub(super) fn includes(&self, run: &Record) -> bool {
        (self.first..=self.last).contains(&run.seed)
            && (run.round < self.repeat || run.is_rerun())
            && self.parts.iter().any(|part| part.cell == run.cell)
    }

    /// Returns whether [`Self::slots`] assigns `slot` to `shard`.
    pub(super) fn is_slot_in_shard(&self, shard: Shard, slot: Slot) -> bool {
        let row =
            u128::from(slot.seed - self.first) * u128::from(self.repeat) + u128::from(slot.round);
        (row + slot.part as u128) % u128::from(shard.count) == u128::from(shard.index - 1)
    }

    /// Returns, for each entry of [`Plan::parts`], the number of runs assigned to `shard`. Does not
    /// enumerate the runs.
    pub(super) fn runs_by_cell(&self, shard: Shard) -> impl Iterator<Item = u64> + use<> {
        let rows = u128::from(self.seeds()) * u128::from(self.repeat);
        let count = u128::from(shard.count);
        (0..self.parts.len() as u128).map(move |part| {
            let first = (u128::from(shard.index - 1) + count - part % count) % count;
            u64::try_from(rows.saturating_sub(first).div_ceil(count)).unwrap_or(u64::MAX)
        })
    }

    /// Returns how many runs `shard` has.
    pub fn runs_in(&self, shard: Shard) -> u64 {
        self.runs_by_cell(shard).fold(0, u64::saturating_add)
    }

    /// Checks that the two plans can share a directory of run records. Their seeds and test
    /// combinations may differ, but a combination that is in both must have the same settings.
    ///
    /// # Errors
    /// Returns the two commands that differ.
    pub(crate) fn agrees_with(&self, other: &Plan) -> Result<(), [String; 2]> {
        for part in &self.parts {
            let same = other.parts.iter().find(|it| it.cell == part.cell);
            if let Some(same) = same.filter(|it| *it != part) {
                return Err([part.command.clone(), same.command.clone()]);
            }
        }
        Ok(())
    }
}

/// One share of a campaign's runs, written as `3/64`. Shards are numbered from 1, as in test
/// runners.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Shard {
    /// Number of this shard, from 1 to `count`.
    pub index: u32,
    /// Total number of shards.
    pub count: u32,
}

/// An error parsing a shard specification.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShardError {
    /// The syntax is invalid or a number is out of range.
    #[error(
        "invalid shard; write 3/64 for the third of 64 shards, or auto or auto/64 to take the \
         number from a Slurm or Kubernetes task numbered from 0 (at most {SHARDS_MAX} shards)"
    )]
    Form,
    /// No environment variable gives the shard number.
    #[error(
        "cannot determine the shard number: `auto` works only in a Slurm array \
         (SLURM_ARRAY_TASK_ID) or a Kubernetes Indexed Job (JOB_COMPLETION_INDEX)"
    )]
    Environment,
    /// The environment gives the shard number but not the number of shards.
    #[error(
        "cannot determine how many shards there are (a Slurm array may rerun only some of them): \
         give the number, as in auto/64"
    )]
    Count,
}

impl Shard {
    /// The single shard of an unsharded campaign.
    pub const WHOLE: Shard = Shard { index: 1, count: 1 };

    /// Parses `3/64`, `auto` or `auto/64`. The `auto` forms look up environment variables with
    /// `variable`: Slurm provides the task number and the task count, Kubernetes only the number.
    ///
    /// A Slurm array with one task per shard may start at any number. An array with fewer tasks is
    /// taken to rerun some shards, and its task `t` is shard `t + 1`. Plain `auto` uses the task
    /// count as the shard count only if the array looks complete: several tasks without gaps,
    /// starting at 0 or 1.
    ///
    /// # Errors
    /// Fails if `text` is invalid or the environment does not identify the shard.
    pub fn read(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self, ShardError> {
        let Some(count) = text.strip_prefix("auto") else { return text.parse() };
        let number = |name: &str| variable(name)?.trim().parse::<u32>().ok();
        let given: Option<u32> = match count.strip_prefix('/') {
            Some(count) => Some(count.parse().map_err(|_| ShardError::Form)?),
            None if count.is_empty() => None,
            None => return Err(ShardError::Form),
        };
        let (offset, count) = if let Some(task) = number("SLURM_ARRAY_TASK_ID") {
            let first = number("SLURM_ARRAY_TASK_MIN").unwrap_or(0);
            let last = number("SLURM_ARRAY_TASK_MAX");
            let tasks = number("SLURM_ARRAY_TASK_COUNT");
            let span = last.map(|last| last.saturating_sub(first));
            let looks_complete =
                |tasks: &u32| *tasks > 1 && first <= 1 && span.is_none_or(|span| span == tasks - 1);
            let count = given.or(tasks.filter(looks_complete)).ok_or(ShardError::Count)?;
            if tasks.is_some_and(|tasks| tasks < count) {
                // Slurm tasks numbered from 0 never reach the shard count. If the last task does,
                // the array is numbered from 1.
                (task.saturating_sub(u32::from(last == Some(count))), count)
            } else {
                let step = number("SLURM_ARRAY_TASK_STEP").unwrap_or(1).max(1);
                (task.checked_sub(first).ok_or(ShardError::Environment)? / step, count)
            }
        } else {
            let offset = number("JOB_COMPLETION_INDEX").ok_or(ShardError::Environment)?;
            (offset, given.ok_or(ShardError::Count)?)
        };
        if offset < count && count <= SHARDS_MAX {
            Ok(Shard { index: offset + 1, count })
        } else {
            Err(ShardError::Form)
        }
    }

    /// Splits `first..=last` into one consecutive range per shard, of nearly equal lengths, and
    /// returns this shard's range. Returns `None` if the range is empty, which can happen with more
    /// shards than numbers.
    pub fn slice(self, first: u64, last: u64) -> Option<(u64, u64)> {
        let length = u128::from(last - first) + 1;
        let until = |index: u32| (length * u128::from(index) / u128::from(self.count)) as u64;
        let (from, to) = (until(self.index - 1), until(self.index));
        (from < to).then(|| (first + from, first + to - 1))
    }

    /// Returns the suffix for this shard's file names, which is empty for [`Shard::WHOLE`].
    pub(crate) fn suffix(self) -> String {
        if self == Shard::WHOLE {
            return String::new();
        }
        format!("-{}-of-{}", self.index, self.count)
    }
}

/// Maximum number of shards. The limit exists because `merge` lists every missing shard.
const SHARDS_MAX: u32 = 1_000_000;

impl FromStr for Shard {
    type Err = ShardError;

    fn from_str(text: &str) -> Result<Self, ShardError> {
        let (index, count) = text.split_once('/').ok_or(ShardError::Form)?;
        let number = |text: &str| text.parse::<u32>().map_err(|_| ShardError::Form);
        let (index, count) = (number(index)?, number(count)?);
        let is_valid = (1..=count).contains(&index) && count <= SHARDS_MAX;
        if is_valid { Ok(Shard { index, count }) } else { Err(ShardError::Form) }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::collections::BTreeSet;

    use super::*;

    pub(in super::super) fn plan(stores: &[&str], seeds: u64) -> Plan {
        let part = |store: &&str| Part {
            cell: Cell {
                store: (*store).into(),
                bug: None,
                workload: "register".into(),
                faults: "all".into(),
            },
            command: format!("rashomon sim --store {store} --seed 0"),
        };
        Plan {
            schema: Plan::SCHEMA,
            manner: Mode::Sim,
            parts: stores.iter().map(part).collect(),
            first: 1,
            last: seeds,
            repeat: 1,
            shards: 1,
        }
    }

    #[test]
    fn shards_partition_the_runs_and_each_covers_every_cell() {
        for (stores, seeds, repeat, count) in
            [(3, 10, 1, 1), (3, 10, 1, 3), (4, 9, 2, 4), (1, 7, 1, 3), (5, 2, 1, 64)]
        {
            let names = ["a", "b", "c", "d", "e"];
            let plan = Plan { repeat, ..plan(&names[..stores], seeds) };
            let (mut all, mut sum) = (BTreeSet::new(), 0);
            for index in 1..=count {
                let slots: Vec<Slot> = plan.slots(Shard { index, count }).collect();
                assert!(slots.is_sorted(), "{slots:?}");
                let parts: BTreeSet<usize> = slots.iter().map(|slot| slot.part).collect();
                let rounds = seeds * u64::from(repeat);
                assert!(parts.len() == stores || rounds < u64::from(count), "{slots:?}");
                let shard = Shard { index, count };
                let assigned =
                    plan.slots(Shard::WHOLE).filter(|slot| plan.is_slot_in_shard(shard, *slot));
                assert_eq!(assigned.collect::<Vec<_>>(), slots);
                assert_eq!(plan.runs_in(shard), slots.len() as u64);
                sum += slots.len();
                all.extend(slots);
            }
            assert_eq!((sum as u64, all.len()), (plan.runs_in(Shard::WHOLE), sum));
        }
    }

    #[test]
    fn plans_agree_only_if_their_schedules_do() {
        let with = |fault: &str| {
            let mut plan = plan(&["raft"], 1);
            plan.parts[0].command += &format!(" --schedule 'seed 0; at 1s {fault}'");
            plan
        };
        assert_eq!(with("full-disk n1").agrees_with(&with("full-disk n1")), Ok(()));
        assert!(with("full-disk n1").agrees_with(&with("fsync-failure n1")).is_err());
    }

    #[test]
    fn shard_slices_cover_the_range_in_order() {
        for (first, last, count) in [(1, 1000, 7), (5, 5, 1), (1, 3, 8), (0, u64::MAX / 2, 64)] {
            let mut next = first;
            for index in 1..=count {
                if let Some((from, to)) = (Shard { index, count }).slice(first, last) {
                    assert!(from == next && to >= from, "{from}..{to} after {next}");
                    next = to + 1;
                }
            }
            assert_eq!(next, last + 1);
        }
    }

    #[test]
    fn rerun_slurm_task_gets_the_same_shard() {
        let shards = |text: &str, tasks: &[u32]| {
            let shard = |task: &u32| {
                Shard::read(text, |name| match name.strip_prefix("SLURM_ARRAY_TASK_")? {
                    "ID" => Some(task.to_string()),
                    "MIN" => tasks.first().map(u32::to_string),
                    "MAX" => tasks.last().map(u32::to_string),
                    "STEP" => tasks.get(1).map(|second| (second - tasks[0]).to_string()),
                    "COUNT" => Some(tasks.len().to_string()),
                    _ => None,
                })
            };
            tasks.iter().map(|task| Ok(shard(task)?.index)).collect::<Result<Vec<_>, ShardError>>()
        };
        for text in ["auto", "auto/4"] {
            assert_eq!(shards(text, &[0, 1, 2, 3]), Ok(vec![1, 2, 3, 4]));
            assert_eq!(shards(text, &[1, 2, 3, 4]), Ok(vec![1, 2, 3, 4]));
        }
        assert_eq!(shards("auto/4", &[2]), Ok(vec![3]));
        assert_eq!(shards("auto/4", &[2, 4]), Ok(vec![2, 4]));
        assert_eq!(shards("auto/8", &[0, 2, 4, 6]), Ok(vec![1, 3, 5, 7]));
        for partial in [&[0][..], &[2], &[0, 2, 4, 6], &[0, 1, 5], &[4, 5, 6]] {
            assert_eq!(shards("auto", partial), Err(ShardError::Count), "{partial:?}");
        }
        assert_eq!(shards("auto/4", &[0, 2, 4, 6]), Ok(vec![1, 2, 3, 4]));
        assert_eq!(shards("auto/0", &[0]), Err(ShardError::Form));
    }

    #[test]
    fn shards_are_read_from_text_and_from_the_environment() {
        let nothing = |_: &str| None;
        assert_eq!(Shard::read("3/64", nothing), Ok(Shard { index: 3, count: 64 }));
        for text in ["", "3", "0/4", "5/4", "a/b", "-1/3", "1/0"] {
            assert_eq!(Shard::read(text, nothing), Err(ShardError::Form), "{text}");
        }
        assert_eq!(Shard::read("auto", nothing), Err(ShardError::Environment));
        let auto = |text: &str, variables: &[(&str, &str)]| {
            let known = |name: &str| variables.iter().find(|(it, _)| *it == name);
            Shard::read(text, |name| known(name).map(|(_, value)| (*value).to_owned()))
        };
        let array = |id, least| {
            let task = ("SLURM_ARRAY_TASK_ID", id);
            auto("auto", &[task, ("SLURM_ARRAY_TASK_MIN", least), ("SLURM_ARRAY_TASK_COUNT", "8")])
        };
        assert_eq!(array("0", "0"), Ok(Shard { index: 1, count: 8 }));
        assert_eq!(array("8", "1"), Ok(Shard { index: 8, count: 8 }));
        assert_eq!(array("8", "0"), Err(ShardError::Form));
        let indexed = [("JOB_COMPLETION_INDEX", "63")];
        assert_eq!(auto("auto/64", &indexed), Ok(Shard { index: 64, count: 64 }));
        assert_eq!(auto("auto", &indexed), Err(ShardError::Count));
        assert_eq!(auto("auto/x", &indexed), Err(ShardError::Form));
    }
}
