//! Compares a campaign with an earlier one.
//!
//! A violation that has stopped appearing may be fixed, or merely rare. From its rate in the
//! earlier campaign, this module computes the probability that all new runs would miss it. The
//! violation is reported as gone only if that probability is small.

use serde::{Deserialize, Serialize};

use super::kinds::{Kind, conclusive_runs};
use super::summary::{Row, Summary};

/// The status of a kind of violation, compared with an earlier campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Trend {
    /// The earlier campaign did not find this kind of violation.
    New,
    /// Both campaigns found this kind of violation.
    Ongoing,
    /// The violation was not found again, and there were enough runs to make a miss unlikely.
    Gone,
    /// The violation was not found again, but there were too few runs to rule it out.
    Rare,
    /// The violation was not found again, but no run with the same store, workload and faults ended
    /// VALID or VIOLATION in this campaign.
    Untested,
}

impl Trend {
    /// Returns the label shown in reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Trend::New => "new",
            Trend::Ongoing => "ongoing",
            Trend::Gone => "gone",
            Trend::Rare => "rare",
            Trend::Untested => "not tested",
        }
    }
}

/// A kind of violation that only the earlier campaign found.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Past {
    /// The violation's entry in the earlier summary.
    pub kind: Kind,
    /// Whether the violation is gone, possibly rare, or untested.
    pub trend: Trend,
    /// Number of runs in the current campaign that could have found the violation.
    pub runs_now: u64,
    /// Probability that `runs_now` runs would all miss the violation, if it still occurred at its
    /// earlier rate.
    pub missed: f64,
}

/// A violation counts as gone if the probability of having missed it is at most this value.
const MAX_MISS_PROBABILITY: f64 = 0.05;

impl Summary {
    /// Marks each kind of violation as new, ongoing or gone by comparing this summary with the
    /// earlier summary `before`.
    #[must_use]
    pub fn against(mut self, before: &Summary) -> Self {
        let mut is_found = vec![false; before.kinds.len()];
        for (now, kind) in self.kinds.iter_mut().enumerate() {
            kind.trend = Some(Trend::New);
            for (old, earlier) in before.kinds.iter().enumerate() {
                if earlier.system == kind.system
                    && self.identified[now].identity.is_same(&before.identified[old].identity)
                {
                    (kind.trend, is_found[old]) = (Some(Trend::Ongoing), true);
                }
            }
        }
        let past = before.kinds.iter().zip(is_found).filter(|it| !it.1).map(|(kind, _)| {
            let runs_now = self.comparable_runs(before, kind);
            let rate = kind.violations as f64 / kind.runs.max(1) as f64;
            let missed = (1.0 - rate).powf(runs_now as f64);
            let trend = match runs_now {
                0 => Trend::Untested,
                _ if missed <= MAX_MISS_PROBABILITY => Trend::Gone,
                _ => Trend::Rare,
            };
            Past { kind: kind.clone(), trend, runs_now, missed }
        });
        self.past = past.collect();
        self
    }

    /// Counts the runs that could have reproduced the violation `kind`. These are the runs of the
    /// same store, with workloads and faults that both campaigns test. Returns 0 unless the
    /// workload and faults of the violation's example have a conclusive run.
    fn comparable_runs(&self, before: &Summary, kind: &Kind) -> u64 {
        let is_in = |rows: &[Row], row: &Row| rows.iter().any(|it| it.cell == row.cell);
        let shared: Vec<Row> =
            self.cells.iter().filter(|row| is_in(&before.cells, row)).cloned().collect();
        let is_first = |row: &Row| {
            let (cell, first) = (&row.cell, &kind.first);
            cell.system() == kind.system
                && (&cell.workload, &cell.faults) == (&first.workload, &first.faults)
                && row.counts.valid + row.counts.violations > 0
        };
        if shared.iter().any(is_first) { conclusive_runs(&shared, &kind.system) } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::super::plan::tests::plan;
    use super::*;
    use crate::campaign::plan::{Plan, Shard, Slot};
    use crate::triage::record::{Ending, Record};
    use rashomon_harness::internal::judge::signature::Signature;

    /// Returns the summary of a campaign in which every `every`th seed has a violation.
    fn summary_with_violations(plan: &Plan, every: u64) -> Summary {
        let run = |slot: Slot| {
            let cell = &plan.parts[slot.part].cell;
            let is_bad = slot.seed.is_multiple_of(every);
            let ending = if is_bad { Ending::Violation } else { Ending::Valid };
            let kind = Signature { guarantee: "linearizable".into(), cause: "stale-read".into() };
            Record {
                kind: is_bad.then_some(kind),
                ..Record::new(cell, slot.seed, ending, String::new(), String::new())
            }
        };
        Summary::of(plan, Shard::WHOLE, &plan.slots(Shard::WHOLE).map(run).collect::<Vec<_>>())
    }

    #[test]
    fn violation_is_gone_only_if_a_miss_is_unlikely() {
        let none = u64::MAX;
        let now = |stores: &[&str], seeds, every, before: &Summary| {
            summary_with_violations(&plan(stores, seeds), every).against(before)
        };
        let often = summary_with_violations(&plan(&["raft"], 100), 10);
        let seldom = summary_with_violations(&plan(&["raft"], 100), 100);
        assert_eq!(now(&["raft"], 100, 50, &often).kinds[0].trend, Some(Trend::Ongoing));
        let clean = summary_with_violations(&plan(&["raft"], 100), none);
        assert_eq!(now(&["raft"], 100, 50, &clean).kinds[0].trend, Some(Trend::New));
        let past =
            |summary: Summary| summary.past.iter().map(|past| past.trend).collect::<Vec<_>>();
        assert_eq!(past(now(&["raft"], 100, none, &often)), [Trend::Gone]);
        assert_eq!(past(now(&["raft"], 10, none, &often)), [Trend::Rare]);
        assert_eq!(past(now(&["raft"], 100, none, &seldom)), [Trend::Rare]);
        assert_eq!(past(now(&["paxos"], 100, none, &often)), [Trend::Untested]);
        let mut other = plan(&["raft"], 1000);
        other.parts[0].cell.workload = "set".into();
        let other = summary_with_violations(&other, none).against(&often);
        assert_eq!(past(other), [Trend::Untested], "runs of another workload do not count");
    }
}
