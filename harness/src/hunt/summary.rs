//! The result of a hunt: a function of its log alone.

use std::collections::BTreeMap;

use serde::Serialize;

use super::outcome::Weakness;
use super::space::Choices;
use super::state::{Group, Hunt};
use super::trial::Setup;
use crate::campaign::{self, Counts, Doubt, Ending, Shard, Signature};

/// The result of a hunt.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Summary {
    /// The version of this form.
    pub schema: u32,
    /// The verdict of the campaign, in which a documented weakness is no violation.
    pub verdict: Ending,
    /// How the runs ended, without those that minimised findings.
    #[serde(flatten)]
    pub counts: Counts,
    /// The distinct findings.
    pub findings: Vec<Finding>,
    /// The documented weaknesses that were seen.
    pub weaknesses: Vec<WeaknessSeen>,
    /// Runs without a verdict.
    pub doubts: Vec<Doubt>,
    /// What was and was not tested.
    pub coverage: Covered,
    /// Shards that are not complete.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<Shard>,
}

/// The violations that have one symptom and one crash point.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// The symptom.
    #[serde(flatten)]
    pub signature: Signature,
    /// The crash point, if there is one.
    pub point: Option<String>,
    /// The verdict of the run that found it, in a sentence.
    pub why: String,
    /// The number of the hunt's runs that showed it.
    pub seen: usize,
    /// How long the hunt had worked when the first of them ended, in seconds.
    pub found_after: f64,
    /// The cluster and the clients of the command.
    pub setup: Setup,
    /// The shortest schedule that showed it.
    pub schedule: Vec<String>,
    /// The command that runs that schedule.
    pub command: String,
    /// How many further runs of the command showed it.
    pub reproduced: u32,
    /// How many further runs were made.
    pub attempts: u32,
    /// The directory of a run that showed it, below that of the hunt.
    pub run: Option<String>,
    /// Other violations that were seen while minimising it, each with the directory of its run.
    pub others: Vec<(Signature, String)>,
}

/// A documented weakness, and the runs that showed it.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct WeaknessSeen {
    /// The weakness, as the first run showed it.
    #[serde(flatten)]
    pub weakness: Weakness,
    /// The number of runs.
    pub seen: usize,
    /// How long the hunt had worked when the first run ended, in seconds.
    pub found_after: f64,
    /// The cluster and the clients of the first run.
    pub setup: Setup,
    /// The schedule of the first run.
    pub schedule: Vec<String>,
    /// The command of the first run.
    pub command: String,
}

/// What a hunt has tested. Only runs that were valid or had a violation count as tests.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Covered {
    /// The choices that were tested. Faults and administrative actions must have taken effect.
    pub tested: Choices,
    /// The other choices that the store offers.
    pub untested: Choices,
    /// The number of steps that waited for a crash point.
    pub crashes_tried: usize,
    /// How many of them reached it.
    pub crashes_hit: usize,
    /// The crash points that are disk calls.
    pub disk_calls: PointCounts,
    /// The crash points that are functions or log lines.
    pub functions: PointCounts,
}

/// Numbers of distinct crash points.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct PointCounts {
    /// Points that a node reached.
    pub seen: usize,
    /// Of those, the ones reached only before the cluster first served.
    pub first_start_only: usize,
    /// Points that a step waited for.
    pub tried: usize,
    /// Points at which a step fired.
    pub hit: usize,
}

impl Finding {
    fn of(group: &Group<'_>) -> Self {
        let entry = group.entries[0];
        let (record, short) = (&entry.record, entry.note.reproduction.as_ref());
        Finding {
            signature: group.signature.clone(),
            point: group.point().map(ToString::to_string),
            why: record.why.clone(),
            seen: group.entries.len(),
            found_after: group
                .entries
                .iter()
                .map(|it| it.note.ended_after)
                .fold(f64::MAX, f64::min),
            setup: entry.note.trial.setup.clone(),
            schedule: entry.timeline().lines(),
            command: short.map_or(&record.command, |it| &it.command).clone(),
            reproduced: short.map_or(0, |it| it.minimised.reproduced),
            attempts: short.map_or(0, |it| it.minimised.runs),
            run: short.and_then(|it| it.run.clone()).or_else(|| record.run.clone()),
            others: short.map_or(Vec::new(), |it| it.others.clone()),
        }
    }
}

impl Hunt {
    /// Returns the result of the hunt, whose records add up to `campaign`.
    pub fn summary(&self, campaign: &campaign::Summary) -> Summary {
        let mut weaknesses: BTreeMap<(&String, &Vec<String>), WeaknessSeen> = BTreeMap::new();
        for entry in self.entries() {
            for weakness in &entry.note.outcome.weaknesses {
                let first = || WeaknessSeen {
                    weakness: weakness.clone(),
                    seen: 0,
                    found_after: entry.note.ended_after,
                    setup: entry.note.trial.setup.clone(),
                    schedule: entry.timeline().lines(),
                    command: entry.record.command.clone(),
                };
                let key = (&weakness.anomaly, &weakness.sources);
                weaknesses.entry(key).or_insert_with(first).seen += 1;
            }
        }
        let findings: Vec<Finding> = self.groups().iter().map(Finding::of).collect();
        Summary {
            schema: 1,
            verdict: if findings.is_empty() { campaign.verdict } else { Ending::Violation },
            counts: campaign.counts,
            findings,
            weaknesses: weaknesses.into_values().collect(),
            doubts: campaign.doubts.clone(),
            coverage: self.coverage(),
            missing: campaign.missing.clone(),
        }
    }

    /// Returns what has been tested so far.
    pub fn coverage(&self) -> Covered {
        let (mut tested, mut crashes_tried, mut crashes_hit) = (Choices::default(), 0, 0);
        for entry in self.entries() {
            if !matches!(entry.record.ending, Ending::Valid | Ending::Violation) {
                continue;
            }
            let trial = &entry.note.trial;
            tested.stores.insert(trial.setup.store.clone());
            tested.workloads.insert(trial.setup.workload.clone());
            tested.sizes.insert(trial.setup.nodes.to_string());
            tested.patterns.insert(trial.pattern.clone());
            for step in entry.note.outcome.steps(&trial.timeline) {
                match step.admin_action() {
                    Some(action) => tested.admin_actions.insert(action.to_owned()),
                    None => tested.faults.insert(step.verb().to_owned()),
                };
            }
            crashes_tried += trial.timeline.points().count();
            crashes_hit += entry.hits().count();
        }
        let untested = self.choices().map(|all| all.without(&tested)).unwrap_or_default();
        let [disk_calls, functions] = self.points().counts();
        Covered { tested, untested, crashes_tried, crashes_hit, disk_calls, functions }
    }
}
