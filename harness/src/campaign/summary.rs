//! What a campaign came to: a pure function of its plan and records.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::log::{Loaded, LogError, complete};
use super::plan::{Cell, Plan, Shard, Slot};
use super::record::{Ending, Record, Signature};
use super::trend::{Past, Trend};
use crate::comparison::ladder::Interval;
use crate::comparison::plan::Manner;

/// How many runs ended how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Nothing was violated.
    pub valid: u64,
    /// Something was.
    pub violations: u64,
    /// Nobody can tell.
    pub unknown: u64,
    /// The infrastructure failed.
    pub infrastructure: u64,
    /// Rashomon failed.
    pub bugs: u64,
}

impl Counts {
    /// Adds a run.
    pub fn count(&mut self, ending: Ending) {
        *match ending {
            Ending::Valid => &mut self.valid,
            Ending::Violation => &mut self.violations,
            Ending::Unknown => &mut self.unknown,
            Ending::Infrastructure => &mut self.infrastructure,
            Ending::Bug => &mut self.bugs,
        } += 1;
    }

    /// How many runs there were.
    pub fn runs(&self) -> u64 {
        self.valid + self.violations + self.unknown + self.infrastructure + self.bugs
    }
}

/// A store under a workload and faults, over all seeds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// What was run.
    #[serde(flatten)]
    pub cell: Cell,
    /// How it ended.
    #[serde(flatten)]
    pub counts: Counts,
}

/// The first run that shows something.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Example {
    /// The workload.
    pub workload: String,
    /// The faults, as they were asked for.
    pub faults: String,
    /// The seed.
    pub seed: u64,
    /// What happened, in a sentence.
    pub why: String,
    /// The operations that prove it, drawn with characters.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub proof: String,
    /// The command that runs it again.
    pub command: String,
    /// Its directory, below that of the campaign, if it was kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
}

impl Example {
    fn of(record: &Record) -> Self {
        Example {
            workload: record.cell.workload.clone(),
            faults: record.cell.faults.clone(),
            seed: record.seed,
            why: record.why.clone(),
            proof: record.proof.clone(),
            command: record.command.clone(),
            run: record.run.clone(),
        }
    }
}

/// All violations of one store that have the same cause.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Kind {
    /// The store, with the bug that is planted in it.
    pub system: String,
    /// What was broken, and by what.
    #[serde(flatten)]
    pub signature: Signature,
    /// In how many runs it was seen.
    pub violations: u64,
    /// Of how many runs of that store that have a verdict.
    pub runs: u64,
    /// In which share of them, with 95 % confidence.
    pub rate: Option<Interval>,
    /// The run with the least seed; if operations prove some, the first of those.
    pub first: Example,
    /// What has become of it since an earlier campaign, if there is one to compare with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trend: Option<Trend>,
}

/// Runs without a verdict that end alike.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Doubt {
    /// The store, with the bug that is planted in it.
    pub system: String,
    /// How they ended.
    pub ending: Ending,
    /// How many there are.
    pub runs: u64,
    /// The run with the least seed.
    pub first: Example,
}

/// What a campaign came to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Summary {
    /// The version of this form.
    pub schema: u32,
    /// The worst that happened. What was not run at all is not known.
    pub verdict: Ending,
    /// Live or simulated.
    pub manner: Manner,
    /// The first and the last seed.
    pub seeds: [u64; 2],
    /// How many runs were planned.
    pub planned: u64,
    /// How all runs ended.
    #[serde(flatten)]
    pub counts: Counts,
    /// The same for each store, workload and kinds of fault.
    pub cells: Vec<Row>,
    /// Violations, by kind; the most frequent ones first.
    pub kinds: Vec<Kind>,
    /// Runs without a verdict, by store.
    pub doubts: Vec<Doubt>,
    /// Shards that are not complete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<Shard>,
    /// What an earlier campaign had found and this one has not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub past: Vec<Past>,
}

impl Summary {
    /// The current version of the form.
    pub const SCHEMA: u32 = 1;

    /// Of a shard: its own runs.
    pub fn of(plan: &Plan, shard: Shard, records: &[Record]) -> Self {
        Self::count(plan, shard, &chosen_in(plan, shard, records))
    }

    /// Of a whole campaign: of all shards that have left something.
    pub fn merged(loaded: &Loaded) -> Self {
        let plan = &loaded.plan;
        let runs = chosen(plan, &loaded.records);
        let is_missing = |shard: &Shard| {
            let is_complete =
                loaded.complete.contains(shard) || loaded.complete.contains(&Shard::WHOLE);
            !is_complete && plan.slots(*shard).any(|slot| !runs.contains_key(&slot))
        };
        let shards = (1..=plan.shards).map(|index| Shard { index, count: plan.shards });
        let mut summary = Self::count(plan, Shard::WHOLE, &runs);
        summary.missing = shards.filter(is_missing).collect();
        if !summary.missing.is_empty() {
            summary.verdict = summary.verdict.max(Ending::Unknown);
        }
        summary
    }

    fn count(plan: &Plan, shard: Shard, runs: &BTreeMap<Slot, &Record>) -> Self {
        let planned: Vec<u64> = plan.runs_by_cell(shard).collect();
        let row = |part: &super::Part| Row { cell: part.cell.clone(), counts: Counts::default() };
        let mut cells: Vec<Row> = plan.parts.iter().map(row).collect();
        let mut counts = Counts::default();
        for (slot, record) in runs {
            counts.count(record.ending);
            cells[slot.part].counts.count(record.ending);
        }
        // A cell without a run was not tested, whatever the others came to.
        let is_left_out =
            cells.iter().zip(&planned).any(|(row, planned)| *planned > 0 && row.counts.runs() == 0);
        let least = if is_left_out { Ending::Unknown } else { Ending::Valid };
        // By chance no fault strikes in a run of a hundred. That is no doubt of what the others have tested.
        let counted = |(slot, record): (&Slot, &&Record)| match record.untested {
            true if cells[slot.part].counts.valid > 0 => Ending::Valid,
            _ => record.ending,
        };
        let verdict = runs.iter().map(counted).fold(least, Ending::max);
        Summary {
            schema: Self::SCHEMA,
            verdict,
            manner: plan.manner,
            seeds: [plan.first, plan.last],
            planned: planned.iter().sum(),
            counts,
            kinds: kinds(runs, &cells),
            doubts: doubts(runs),
            cells,
            missing: Vec::new(),
            past: Vec::new(),
        }
    }

    /// Runs that were planned and not made.
    pub fn left_out(&self) -> u64 {
        self.planned - self.counts.runs()
    }

    /// Writes it beside the records of its shard, which says that the shard is complete.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn complete(&self, directory: &Path, shard: Shard) -> Result<(), LogError> {
        complete(directory, shard, self)
    }
}

/// The record of each run that a plan has, in order.
pub fn runs_of<'a>(plan: &Plan, records: &'a [Record]) -> Vec<&'a Record> {
    chosen(plan, records).into_values().collect()
}

/// Returns the record of each run of `shard` that has one, in the order of the plan.
pub fn runs_of_shard<'a>(plan: &Plan, shard: Shard, records: &'a [Record]) -> Vec<&'a Record> {
    chosen_in(plan, shard, records).into_values().collect()
}

fn chosen_in<'a>(plan: &Plan, shard: Shard, records: &'a [Record]) -> BTreeMap<Slot, &'a Record> {
    let mut runs = chosen(plan, records);
    runs.retain(|slot, _| plan.assigns(shard, *slot));
    runs
}

/// The record of each run. Where there are several, a violation stands, and else the last verdict.
fn chosen<'a>(plan: &Plan, records: &'a [Record]) -> BTreeMap<Slot, &'a Record> {
    let places: BTreeMap<&Cell, usize> =
        plan.parts.iter().enumerate().map(|(place, part)| (&part.cell, place)).collect();
    let weight = |record: &Record| (record.ending == Ending::Violation, record.ending.is_verdict());
    let mut runs: BTreeMap<Slot, &Record> = BTreeMap::new();
    for record in records {
        let Some(part) = places.get(&record.cell) else { continue };
        let is_planned =
            (plan.first..=plan.last).contains(&record.seed) && record.round < plan.repeat;
        if is_planned {
            let slot = Slot { seed: record.seed, round: record.round, part: *part };
            let known = runs.entry(slot).or_insert(record);
            if weight(record) >= weight(known) {
                *known = record;
            }
        }
    }
    runs
}

fn kinds(runs: &BTreeMap<Slot, &Record>, cells: &[Row]) -> Vec<Kind> {
    let mut kinds: BTreeMap<(String, &Signature), Kind> = BTreeMap::new();
    for record in runs.values() {
        let Some(signature) = &record.kind else { continue };
        let system = record.cell.system();
        let kind = kinds.entry((system.clone(), signature)).or_insert_with(|| Kind {
            runs: decided(cells, &system),
            system,
            signature: signature.clone(),
            violations: 0,
            rate: None,
            first: Example::of(record),
            trend: None,
        });
        if kind.first.proof.is_empty() && !record.proof.is_empty() {
            kind.first = Example::of(record);
        }
        kind.violations += 1;
        kind.rate = Interval::of(kind.violations, kind.runs);
    }
    let mut kinds: Vec<Kind> = kinds.into_values().collect();
    kinds.sort_by_key(|kind| std::cmp::Reverse(kind.violations));
    kinds
}

/// How many runs of a store have a verdict for or against it.
pub(super) fn decided(cells: &[Row], system: &str) -> u64 {
    let of_it = cells.iter().filter(|row| row.cell.system() == system);
    of_it.map(|row| row.counts.valid + row.counts.violations).sum()
}

fn doubts(runs: &BTreeMap<Slot, &Record>) -> Vec<Doubt> {
    let mut doubts: BTreeMap<(Ending, String), Doubt> = BTreeMap::new();
    for record in runs.values() {
        let ending = record.ending;
        if matches!(ending, Ending::Valid | Ending::Violation) {
            continue;
        }
        let system = record.cell.system();
        let doubt = doubts.entry((ending, system.clone())).or_insert_with(|| Doubt {
            system,
            ending,
            runs: 0,
            first: Example::of(record),
        });
        doubt.runs += 1;
    }
    doubts.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::super::plan::tests::plan;
    use super::*;

    fn record(plan: &Plan, part: usize, seed: u64, ending: Ending) -> Record {
        let cause = if seed.is_multiple_of(2) { "stale-read" } else { "lost-update" };
        let kind = Signature { guarantee: "linearizable".into(), cause: cause.into() };
        let (cell, why) = (&plan.parts[part].cell, format!("seed {seed}"));
        Record {
            kind: (ending == Ending::Violation).then_some(kind),
            ..Record::new(cell, seed, ending, why, format!("rashomon sim --seed {seed}"))
        }
    }

    #[test]
    fn failures_are_told_by_kind_with_the_least_seed() {
        let plan = plan(&["raft", "paxos"], 100);
        let all = (1..=100).rev().flat_map(|seed| {
            let ending = if seed > 90 { Ending::Violation } else { Ending::Valid };
            [record(&plan, 0, seed, ending), record(&plan, 1, seed, Ending::Valid)]
        });
        let summary = Summary::of(&plan, Shard::WHOLE, &all.collect::<Vec<_>>());
        assert_eq!((summary.verdict, summary.counts.violations), (Ending::Violation, 10));
        let told = |kind: &Kind| (kind.signature.cause.clone(), kind.violations, kind.first.seed);
        let told: Vec<_> = summary.kinds.iter().map(told).collect();
        assert_eq!(told, [("lost-update".into(), 5, 91), ("stale-read".into(), 5, 92)]);
        assert_eq!(summary.kinds[0].runs, 100, "those of the other store say nothing");
    }

    #[test]
    fn nothing_masks_a_violation_and_no_verdict_is_not_valid() {
        let plan = plan(&["raft"], 3);
        let verdict = |endings: &[Ending]| {
            let record =
                |(place, ending): (usize, &Ending)| record(&plan, 0, place as u64 % 3 + 1, *ending);
            let records: Vec<Record> = endings.iter().enumerate().map(record).collect();
            Summary::of(&plan, Shard::WHOLE, &records).verdict
        };
        use Ending::{Bug, Infrastructure, Unknown, Valid, Violation};
        assert_eq!(verdict(&[]), Unknown);
        assert_eq!(verdict(&[Valid, Valid, Valid]), Valid);
        assert_eq!(verdict(&[Valid, Unknown, Valid]), Unknown);
        assert_eq!(verdict(&[Valid, Unknown, Infrastructure]), Infrastructure);
        assert_eq!(verdict(&[Violation, Bug, Infrastructure]), Violation);
        // The same run again: what failed is replaced, a violation is not.
        assert_eq!(verdict(&[Infrastructure, Valid, Valid, Valid]), Valid);
        assert_eq!(verdict(&[Violation, Valid, Valid, Valid]), Violation);
        assert_eq!(verdict(&[Valid, Valid, Valid, Infrastructure]), Valid);
    }

    #[test]
    fn what_tested_nothing_is_no_doubt_of_what_others_tested() {
        let plan = plan(&["raft"], 2);
        let untested = |seed| Record { untested: true, ..record(&plan, 0, seed, Ending::Unknown) };
        let verdict = |records: &[Record]| Summary::of(&plan, Shard::WHOLE, records).verdict;
        assert_eq!(verdict(&[untested(1), untested(2)]), Ending::Unknown);
        assert_eq!(verdict(&[untested(1), record(&plan, 0, 2, Ending::Valid)]), Ending::Valid);
    }

    #[test]
    fn a_shard_is_valid_without_the_cells_of_others() {
        let plan = Plan { shards: 2, ..plan(&["raft", "paxos"], 1) };
        let shard = Shard { index: 1, count: 2 };
        let own: Vec<Record> = plan
            .slots(shard)
            .map(|slot| record(&plan, slot.part, slot.seed, Ending::Valid))
            .collect();
        assert_eq!(own.len(), 1);
        assert_eq!(Summary::of(&plan, shard, &own).verdict, Ending::Valid);
        assert_eq!(Summary::of(&plan, Shard::WHOLE, &own).verdict, Ending::Unknown);
    }

    #[test]
    fn shards_add_up_to_what_one_process_would_have_said() {
        let count = 4;
        let plan = Plan { shards: count, ..plan(&["raft", "paxos", "single"], 10) };
        let record = |slot: Slot| {
            let is_bad = (slot.seed + slot.part as u64).is_multiple_of(5);
            let ending = if is_bad { Ending::Violation } else { Ending::Valid };
            record(&plan, slot.part, slot.seed, ending)
        };
        let shards = (1..=count).map(|index| Shard { index, count });
        let complete: Vec<Shard> = shards.clone().collect();
        let records: Vec<Record> =
            shards.rev().flat_map(|shard| plan.slots(shard).map(record)).collect();
        let whole: Vec<Record> = plan.slots(Shard::WHOLE).map(record).collect();
        let merged = Summary::merged(&Loaded { plan: plan.clone(), records, complete });
        assert_eq!(merged, Summary::of(&plan, Shard::WHOLE, &whole));

        let lost = Shard { index: 3, count };
        let left = (1..=count).filter(|index| *index != 3).map(|index| Shard { index, count });
        let valid = |slot: Slot| Record { ending: Ending::Valid, kind: None, ..record(slot) };
        let records = left.clone().flat_map(|shard| plan.slots(shard).map(valid)).collect();
        let merged =
            Summary::merged(&Loaded { plan: plan.clone(), records, complete: left.collect() });
        assert_eq!((merged.verdict, merged.missing), (Ending::Unknown, vec![lost]));
    }
}
