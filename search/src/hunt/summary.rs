//! The summary of a hunt, computed purely from its log.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::judge::violation::Severity;
use serde::{Deserialize, Serialize};

use super::coverage::drills::ActivityCounts;
use super::coverage::properties::PropertyRuns;
use super::coverage::untested::{UntestedFaults, missing_faults, untested_faults};
use super::outcome::Weakness;
use super::search_space::Choices;
use super::state::{Entry, Hunt};
use super::timeline::step::StepExt;
use super::trial::Setup;
use super::violation_group::ViolationGroup;
use crate::campaign::plan::Shard;
use crate::campaign::summary;
use crate::campaign::summary::{Counts, InconclusiveRuns};
use crate::campaign::tally::Tally;
use crate::triage::associations::{Association, ComparedKind, associate};
use crate::triage::record::Ending;
use crate::triage::waived::{FatalLine, Leftovers, WaivedGroup};

/// The result of a hunt.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Summary {
    /// Version of the file format.
    pub schema: u32,
    /// The overall verdict. Anomalies that the store documents do not count as violations.
    pub verdict: Ending,
    /// Number of runs with each outcome, excluding the runs used for minimising.
    #[serde(flatten)]
    pub counts: Counts,
    /// The distinct violations that were found, the most severe first.
    #[serde(rename = "findings")]
    pub bugs: Vec<SuspectedBug>,
    /// The anomalies that were seen but are documented or permitted by the store.
    pub weaknesses: Vec<WeaknessSeen>,
    /// The violations that do not affect the verdict: known issues, and those that a fault excuses.
    pub waived: Vec<WaivedGroup>,
    /// Log lines that look fatal, from runs without a violation. The rarest come first.
    pub fatal_lines: Vec<FatalLine>,
    /// The names of the known issues that matched nothing.
    pub unmatched_known_issues: Vec<String>,
    /// The hunt's elapsed time, in seconds.
    pub seconds: f64,
    /// Groups of inconclusive runs.
    pub doubts: Vec<InconclusiveRuns>,
    /// The tested and untested parts of the search space.
    pub coverage: Covered,
    /// The assertions and commands, with their results across the runs. The failed ones come first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub properties: Vec<PropertyRuns>,
    /// Shards that have not finished.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<Shard>,
    /// Why the verdict cannot be VALID, if no fault took effect in any run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_evidence: Option<String>,
    /// The untested runs, and the runs' warnings.
    #[serde(flatten)]
    pub tally: Tally,
}

/// A group of violations that the evidence attributes to one bug. Reports call it a finding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SuspectedBug {
    /// One line that names the symptom, its evidence and the faults that it was shown to need.
    pub title: String,
    /// The harm done by the worst symptom.
    pub severity: Severity,
    /// The log lines that identify the bug, such as a panic message and its top frames.
    pub evidence: Vec<String>,
    /// Text diagram of the counterexample, if there is one.
    pub proof: String,
    /// Every symptom of the bug, each with its number of runs. The worst comes first.
    pub symptoms: Vec<(Signature, usize)>,
    /// Whether `schedule` has been minimised.
    pub is_minimised: bool,
    /// Mean duration of one run of `command`, in seconds.
    pub seconds_per_run: f64,
    /// An entry for a file of known issues that matches this finding, as TOML.
    pub known_issue: String,
    /// The violated guarantee and the anomaly.
    #[serde(flatten)]
    pub signature: Signature,
    /// The crash point that minimisation showed to be needed, if there is one.
    pub point: Option<String>,
    /// One sentence that describes the violation.
    pub why: String,
    /// Number of runs that showed the violation, without the reruns of each.
    pub seen: usize,
    /// The hunt's elapsed time when the first run with this violation ended, in seconds.
    pub found_after: f64,
    /// The cluster and client settings used by `command`.
    pub setup: Setup,
    /// The shortest schedule that showed the violation.
    pub schedule: Vec<String>,
    /// The command that runs `schedule`.
    pub command: String,
    /// Number of reruns of `command` that reproduced the violation.
    pub reproduced: u32,
    /// Total number of reruns of `command`.
    pub attempts: u32,
    /// The directory of a run with the violation, relative to the hunt's directory.
    pub run: Option<String>,
    /// Other violations seen while minimising, each with the directory of its run.
    pub others: Vec<(Signature, String)>,
    /// The activity of the drill from which `schedule` comes, unless minimising has removed a fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drill: Option<String>,
    /// The faults, workloads and settings with which the violation is more frequent.
    #[serde(default)]
    pub associations: Vec<Association>,
}

/// An anomaly that the store documents or permits, and the runs that showed it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WeaknessSeen {
    /// The anomaly as observed in the first run that showed it.
    #[serde(flatten)]
    pub weakness: Weakness,
    /// Number of runs that showed the anomaly.
    pub seen: usize,
    /// The hunt's elapsed time when the first run with this anomaly ended, in seconds.
    pub found_after: f64,
    /// The cluster and client settings of the first run that showed the anomaly.
    pub setup: Setup,
    /// The fault schedule of the first run that showed the anomaly.
    pub schedule: Vec<String>,
    /// The command of the first run that showed the anomaly.
    pub command: String,
    /// The directory of a run that showed the anomaly, if one was kept.
    #[serde(default)]
    pub run: Option<String>,
}

/// The test coverage of a hunt. Only runs that ended VALID or VIOLATION count.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Covered {
    /// The settings, workloads and faults that were tested. Faults and admin actions count only if
    /// they took effect.
    pub tested: Choices,
    /// The supported settings, workloads and faults that were not tested.
    pub untested: Choices,
    /// Number of faults of each kind that took effect. An admin action that repeats throughout a
    /// run counts once, and a power loss that discarded nothing counts as a kill.
    #[serde(default)]
    pub effective_faults: BTreeMap<String, usize>,
    /// All other kinds of fault, grouped by the reason for which they were not tested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub untested_faults: Vec<UntestedFaults>,
    /// The activities of the store that drills provoke, with what they have tested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub activities: Vec<ActivityCounts>,
    /// Number of faults that were set to trigger at a crash point.
    pub crashes_tried: usize,
    /// Number of faults whose crash point was reached.
    pub crashes_hit: usize,
    /// Coverage of crash points at disk calls.
    pub disk_calls: PointCounts,
    /// Coverage of crash points at functions and log lines.
    pub functions: PointCounts,
}

/// Numbers of distinct crash points.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PointCounts {
    /// Number of crash points that a node reached.
    pub seen: usize,
    /// Number of crash points reached only before the cluster first served requests.
    pub first_start_only: usize,
    /// Number of crash points at which a fault was set to trigger.
    pub tried: usize,
    /// Number of crash points at which a fault was injected.
    pub hit: usize,
}

impl SuspectedBug {
    fn of(group: &ViolationGroup<'_>, associations: Vec<Association>) -> Self {
        let ViolationGroup { identity, entries, example, witness } = group;
        let reproduction = example.note.reproduction.as_ref();
        let minimised = reproduction.map(|it| &it.minimised);
        let point = minimised.and_then(|it| it.point.as_ref()).map(ToString::to_string);
        let why = witness.note.outcome.evidence.as_ref().and_then(|it| identity.why_in(it));
        // A run has one counterexample for a guarantee, however many symptoms it has.
        let has_proof = !witness.record.proof.is_empty()
            && (witness.record.kind.as_ref())
                .is_some_and(|kind| kind.guarantee == identity.worst().signature.guarantee);
        let seconds = reproduction.map(|it| it.seconds).filter(|it| *it > 0.0);
        let setup = reproduction.and_then(|it| it.setup.as_ref());
        // A log may lack the reruns.
        let is_logged =
            |run: &&String| entries.iter().any(|it| it.record.run.as_ref() == Some(run));
        let rerun = reproduction.and_then(|it| it.run.as_ref()).filter(|run| !is_logged(run));
        let timeline = example.timeline();
        let has_all_faults = !timeline.schedule.steps.is_empty()
            && timeline.fault_kinds().len() == example.note.trial.timeline.fault_kinds().len();
        let drill = example.note.trial.drill.as_ref().filter(|_| has_all_faults);
        SuspectedBug {
            title: identity.title(point.as_deref()),
            severity: identity.severity(),
            evidence: identity.lines().to_vec(),
            proof: witness.record.proof.clone(),
            symptoms: identity.symptoms(),
            is_minimised: example.is_minimised(),
            seconds_per_run: seconds.unwrap_or(example.record.seconds),
            known_issue: identity.known_issue(),
            signature: identity.worst().signature.clone(),
            point,
            why: why.filter(|_| !has_proof).unwrap_or(&witness.record.why).to_owned(),
            seen: BTreeSet::from_iter(entries.iter().map(|it| it.record.seed)).len(),
            found_after: entries.iter().map(|it| it.note.ended_after).fold(f64::MAX, f64::min),
            setup: setup.unwrap_or(&example.note.trial.setup).clone(),
            drill: drill.map(|drill| drill.activity.to_string()),
            schedule: timeline.lines(),
            command: reproduction.map_or(&example.record.command, |it| &it.command).clone(),
            reproduced: minimised.map_or(0, |it| it.reproduced),
            attempts: minimised.map_or(0, |it| it.runs),
            run: rerun.or(witness.record.run.as_ref()).cloned(),
            others: reproduction.map_or(Vec::new(), |it| it.others.clone()),
            associations,
        }
    }
}

impl Hunt {
    /// Summarises the hunt. `campaign` is the campaign summary of the same records.
    pub fn summary(&self, campaign: &summary::Summary) -> Summary {
        let mut weaknesses: BTreeMap<(String, &Vec<String>), WeaknessSeen> = BTreeMap::new();
        for entry in self.entries() {
            for weakness in &entry.note.outcome.weaknesses {
                let first = || WeaknessSeen {
                    weakness: weakness.clone(),
                    seen: 0,
                    found_after: entry.note.ended_after,
                    setup: entry.note.trial.setup.clone(),
                    schedule: entry.timeline().lines(),
                    command: entry.record.command.clone(),
                    run: None,
                };
                let key = (weakness.anomaly.clone(), &weakness.sources);
                let listed = weaknesses.entry(key).or_insert_with(first);
                listed.seen += 1;
                listed.run = listed.run.take().or_else(|| entry.record.run.clone());
            }
        }
        let groups = self.violation_groups();
        let described = groups.iter().zip(self.associations(&groups));
        let mut bugs =
            Vec::from_iter(described.map(|(group, found)| SuspectedBug::of(group, found)));
        let titles = Vec::from_iter(bugs.iter().map(|it| it.title.clone()));
        for (bug, group) in bugs.iter_mut().zip(&groups) {
            let faults = Vec::from_iter(group.identity.common_faults()).join(", ");
            if !faults.is_empty() && titles.iter().filter(|it| **it == bug.title).count() > 1 {
                bug.title += &format!(" in runs with {faults}");
            }
        }
        let Leftovers { waived, fatal_lines, unmatched_known_issues } =
            Leftovers::of(&self.runs(), &self.known);
        let missing_faults =
            self.missing_faults().filter(|_| bugs.is_empty() && campaign.counts.valid > 0);
        Summary {
            schema: 1,
            verdict: self.verdict(campaign.verdict),
            missing_evidence: missing_faults.map(|finding| finding.message),
            counts: campaign.counts,
            bugs,
            weaknesses: weaknesses.into_values().collect(),
            waived,
            fatal_lines,
            unmatched_known_issues,
            seconds: self.age(),
            doubts: campaign.doubts.clone(),
            coverage: self.coverage(),
            properties: self.tally().properties.summary(),
            missing: campaign.missing.clone(),
            tally: Tally::of(&self.runs()),
        }
    }

    /// Returns the hunt's verdict, given the worst verdict `of_runs`. A valid run may have no faults,
    /// but a valid hunt must have some.
    pub fn verdict(&self, of_runs: Ending) -> Ending {
        if self.bug_count() > 0 {
            return Ending::Violation;
        }
        let at_best = |finding: Finding| of_runs.max(finding.kind.verdict().into());
        self.missing_faults().map_or(of_runs, at_best)
    }

    fn missing_faults(&self) -> Option<Finding> {
        missing_faults(self.choices()?, &self.coverage().effective_faults)
    }

    /// Returns the associations of each of `groups`. Reruns are not compared.
    fn associations(&self, groups: &[ViolationGroup<'_>]) -> Vec<Vec<Association>> {
        let runs = Vec::from_iter(self.entries().map(Entry::as_run));
        let nodes = Vec::from_iter(self.entries().map(|entry| entry.note.trial.setup.nodes));
        let index_of = |entry: &Entry| {
            runs.binary_search_by_key(&entry.record.seed, |run| run.record.seed).ok()
        };
        let members_of =
            |group: &ViolationGroup<'_>| Vec::from_iter(group.first_runs().filter_map(index_of));
        let members = Vec::from_iter(groups.iter().map(members_of));
        let kinds = groups.iter().enumerate().map(|(index, group)| ComparedKind {
            runs: &members[index],
            needs: group.example.as_run().needs.filter(|_| group.example.is_minimised()),
        });
        associate(&runs, &nodes, &Vec::from_iter(kinds))
    }

    /// Returns the coverage so far.
    pub(crate) fn coverage(&self) -> Covered {
        let (mut tested, mut crashes_tried, mut crashes_hit) = (Choices::default(), 0, 0);
        let mut effective_faults = BTreeMap::new();
        for entry in self.entries() {
            if !matches!(entry.record.ending, Ending::Valid | Ending::Violation) {
                continue;
            }
            let trial = &entry.note.trial;
            tested.stores.insert(trial.setup.fixed_store().to_owned());
            tested.varied.extend(trial.setup.varied_names().map(str::to_owned));
            tested.workloads.insert(trial.setup.workload_name().to_owned());
            tested.sizes.insert(trial.setup.nodes.to_string());
            tested.patterns.insert(trial.pattern.clone());
            for step in entry.note.outcome.tested_steps(&trial.timeline) {
                if let Some(kind) = step.fault_kind() {
                    *effective_faults.entry(kind).or_default() += 1;
                }
                match step.admin_action() {
                    Some(action) => tested.admin_actions.insert(action.to_owned()),
                    None => tested.faults.insert(step.verb().to_owned()),
                };
            }
            crashes_tried += trial.timeline.targeted_crash_points().count();
            crashes_hit += entry.fired_crash_points().count();
        }
        let untested = self.choices().map(|all| all.without(&tested)).unwrap_or_default();
        let [disk_calls, functions] = self.crash_point_coverage().coverage_counts();
        let count_drills = |choices: &Choices| {
            self.tally().drills.counts(&choices.activities, self.crash_point_coverage())
        };
        Covered {
            activities: self
                .choices()
                .filter(|it| !it.activities.is_empty())
                .map_or(Vec::new(), count_drills),
            tested,
            untested,
            untested_faults: self
                .choices()
                .map_or(Vec::new(), |choices| untested_faults(choices, &effective_faults, self)),
            effective_faults,
            crashes_tried,
            crashes_hit,
            disk_calls,
            functions,
        }
    }
}
