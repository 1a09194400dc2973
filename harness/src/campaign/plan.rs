//! Which runs a campaign has, and which of them belong to a shard.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::comparison::plan::Manner;

/// A store under a workload and kinds of fault: a row of seeds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Cell {
    /// The store with its settings.
    pub store: String,
    /// The planted bug, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    /// What the clients do.
    pub workload: String,
    /// The kinds of fault, as they were asked for.
    pub faults: String,
}

impl Cell {
    /// The store, with the bug that is planted in it.
    pub fn system(&self) -> String {
        let store = crate::plan::as_given(&self.store);
        match &self.bug {
            Some(bug) => format!("{store} with {bug}"),
            None => store.to_owned(),
        }
    }
}

/// A cell of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// What is run.
    #[serde(flatten)]
    pub cell: Cell,
    /// The command that runs seed 0 of it: it holds every other setting.
    pub command: String,
}

/// All runs of a campaign: every cell with every seed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The version of this form.
    pub schema: u32,
    /// Live or simulated.
    pub manner: Manner,
    /// What is run with every seed.
    pub parts: Vec<Part>,
    /// The first seed.
    pub first: u64,
    /// The last seed.
    pub last: u64,
    /// How often each run is made: a live one is never the same twice.
    pub repeat: u32,
    /// Into how many shards it is divided.
    pub shards: u32,
}

/// One run of a campaign. They are ordered as they are run: a seed of every cell, and then the next seed, so
/// that a campaign that ends early has tested everything alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot {
    /// The seed.
    pub seed: u64,
    /// How often it was run before.
    pub round: u32,
    /// The place of its cell in the plan.
    pub part: usize,
}

impl Plan {
    /// The current version of the form.
    pub const SCHEMA: u32 = 1;

    /// How many runs there are.
    pub fn runs(&self) -> u64 {
        self.runs_in(Shard::WHOLE)
    }

    /// How many seeds there are.
    pub fn seeds(&self) -> u64 {
        (self.last - self.first).saturating_add(1)
    }

    /// What it has beside its settings, in words.
    pub fn extent(&self) -> String {
        let Plan { first, last, repeat, shards, .. } = self;
        let cells = self.parts.len();
        format!("seeds {first}..{last}, each {repeat} times, of {cells} rows, in {shards} shards")
    }

    /// The runs of a shard, in order. They are dealt out one by one, and every seed begins with another shard:
    /// each shard has something of every cell.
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

    /// Whether [`Self::slots`] gives `shard` the run `slot` of this plan.
    pub(super) fn assigns(&self, shard: Shard, slot: Slot) -> bool {
        let row =
            u128::from(slot.seed - self.first) * u128::from(self.repeat) + u128::from(slot.round);
        (row + slot.part as u128) % u128::from(shard.count) == u128::from(shard.index - 1)
    }

    /// Returns how many runs `shard` has of each cell, without listing them.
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

    /// Whether the records of one can be those of the other: they may have other seeds and cells, but the same
    /// cell has the same settings.
    ///
    /// # Errors
    /// The two commands that differ.
    pub fn agrees_with(&self, other: &Plan) -> Result<(), [String; 2]> {
        for part in &self.parts {
            let same = other.parts.iter().find(|it| it.cell == part.cell);
            if let Some(same) = same.filter(|it| it.command != part.command) {
                return Err([part.command.clone(), same.command.clone()]);
            }
        }
        Ok(())
    }
}

/// One of several parts of the work, as in `3/64`: counted from 1, as test runners do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Shard {
    /// Which one.
    pub index: u32,
    /// Of how many.
    pub count: u32,
}

/// A text that names no shard.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShardError {
    /// It has another form.
    #[error(
        "write it as 3/64, the third of 64; or as auto, or auto/64 for tasks numbered 0 to 63; there are at most {SHARDS_MAX} shards"
    )]
    Form,
    /// Nothing in the environment says which one it is.
    #[error(
        "auto reads the number from the tasks of a Slurm array (SLURM_ARRAY_TASK_ID) or the pods of a \
         Kubernetes Indexed Job (JOB_COMPLETION_INDEX), and this is neither"
    )]
    Environment,
    /// The environment says which one it is, but not of how many.
    #[error(
        "nothing here says how many shards there are, and a Slurm array may repeat only some: write auto/64 for 64"
    )]
    Count,
}

impl Shard {
    /// All of the work.
    pub const WHOLE: Shard = Shard { index: 1, count: 1 };

    /// Reads `3/64`, or `auto` and `auto/64`, for which `variable` gives the environment: Slurm says which task
    /// of how many it is, Kubernetes only which one.
    ///
    /// A Slurm array with a task for every shard may begin at any number. In one with fewer tasks, which repeats
    /// some shards, task `t` is shard `t + 1`. `auto` takes the count only from an array that looks complete:
    /// several tasks without gaps, from 0 or 1.
    ///
    /// # Errors
    /// When it is none of these, or the environment does not say it.
    pub fn read(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self, ShardError> {
        let Some(count) = text.strip_prefix("auto") else { return text.parse() };
        let number = |name: &str| variable(name)?.trim().parse::<u32>().ok();
        let given: Option<u32> = match count.strip_prefix('/') {
            Some(count) => Some(count.parse().map_err(|_| ShardError::Form)?),
            None if count.is_empty() => None,
            None => return Err(ShardError::Form),
        };
        let (place, count) = if let Some(task) = number("SLURM_ARRAY_TASK_ID") {
            let first = number("SLURM_ARRAY_TASK_MIN").unwrap_or(0);
            let last = number("SLURM_ARRAY_TASK_MAX");
            let tasks = number("SLURM_ARRAY_TASK_COUNT");
            let span = last.map(|last| last.saturating_sub(first));
            let looks_complete =
                |tasks: &u32| *tasks > 1 && first <= 1 && span.is_none_or(|span| span == tasks - 1);
            let count = given.or(tasks.filter(looks_complete)).ok_or(ShardError::Count)?;
            if tasks.is_some_and(|tasks| tasks < count) {
                // A task with the number `count` shows that the whole array began at 1.
                (task.saturating_sub(u32::from(last == Some(count))), count)
            } else {
                let step = number("SLURM_ARRAY_TASK_STEP").unwrap_or(1).max(1);
                (task.checked_sub(first).ok_or(ShardError::Environment)? / step, count)
            }
        } else {
            let place = number("JOB_COMPLETION_INDEX").ok_or(ShardError::Environment)?;
            (place, given.ok_or(ShardError::Count)?)
        };
        if place < count && count <= SHARDS_MAX {
            Ok(Shard { index: place + 1, count })
        } else {
            Err(ShardError::Form)
        }
    }

    /// The numbers of a range that belong to it: ranges of almost the same length, one after the other. `None`
    /// if there are fewer numbers than shards, and none for this one.
    pub fn slice(self, first: u64, last: u64) -> Option<(u64, u64)> {
        let length = u128::from(last - first) + 1;
        let until = |index: u32| (length * u128::from(index) / u128::from(self.count)) as u64;
        let (from, to) = (until(self.index - 1), until(self.index));
        (from < to).then(|| (first + from, first + to - 1))
    }

    /// What is added to the names of its files: nothing, if it is all there is.
    pub fn suffix(self) -> String {
        if self == Shard::WHOLE {
            return String::new();
        }
        format!("-{}-of-{}", self.index, self.count)
    }
}

/// `merge` lists the shards that are missing.
const SHARDS_MAX: u32 = 1_000_000;

impl FromStr for Shard {
    type Err = ShardError;

    fn from_str(text: &str) -> Result<Self, ShardError> {
        let (index, count) = text.split_once('/').ok_or(ShardError::Form)?;
        let number = |text: &str| text.parse::<u32>().map_err(|_| ShardError::Form);
        let (index, count) = (number(index)?, number(count)?);
        let is_one = (1..=count).contains(&index) && count <= SHARDS_MAX;
        if is_one { Ok(Shard { index, count }) } else { Err(ShardError::Form) }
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
            manner: Manner::Sim,
            parts: stores.iter().map(part).collect(),
            first: 1,
            last: seeds,
            repeat: 1,
            shards: 1,
        }
    }

    #[test]
    fn every_run_belongs_to_one_shard_and_every_shard_has_something_of_every_cell() {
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
                let assigned = plan.slots(Shard::WHOLE).filter(|slot| plan.assigns(shard, *slot));
                assert_eq!(assigned.collect::<Vec<_>>(), slots);
                assert_eq!(plan.runs_in(shard), slots.len() as u64);
                sum += slots.len();
                all.extend(slots);
            }
            assert_eq!((sum as u64, all.len()), (plan.runs(), sum));
        }
    }

    #[test]
    fn slices_are_all_of_a_range_in_order() {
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
    fn a_repeated_slurm_task_keeps_its_shard() {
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
