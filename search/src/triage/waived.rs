//! Lists what a campaign or hunt saw without counting it as a violation.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::judge::violation::Violation;
use rashomon_harness::internal::logs::templates;
use serde::{Deserialize, Serialize};

use super::groups::Run;
use super::known::KnownIssues;

/// Number of fatal log lines that are listed.
const FATAL_LINES_MAX: usize = 10;
/// A line in more than this share of the runs is routine, unless it is in very few.
const RARE_SHARE: f64 = 0.25;
const FEW_RUNS: usize = 3;

/// Violations that are reported without affecting the verdict, for one reason.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WaivedGroup {
    /// The name of the known issue, or else the symptom.
    pub name: String,
    /// Why the violations do not count, with a link if there is one.
    pub reason: String,
    /// Whether the violations match an entry in the file of known issues.
    #[serde(default)]
    pub is_known_issue: bool,
    /// Whether the violations are signs of a bug that nothing excuses, but that prove nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_evidence: bool,
    /// One sentence that describes the first violation.
    pub why: String,
    /// Number of runs with such a violation.
    pub seen: usize,
    /// The command of the first run.
    pub command: String,
    /// The directory of the first run, relative to the output directory.
    pub run: Option<String>,
}

/// A log line that looks fatal, from runs without a violation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FatalLine {
    /// The line as the first run logged it.
    pub line: String,
    /// Number of runs with such a line.
    pub seen: usize,
    /// The directory of the first run, relative to the output directory.
    pub run: Option<String>,
}

/// Everything that deserves a look, but is not a finding.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Leftovers {
    /// The violations that do not affect the verdict, without those that the store documents.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waived: Vec<WaivedGroup>,
    /// Rare log lines that look fatal, the rarest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fatal_lines: Vec<FatalLine>,
    /// The names of the known issues that matched nothing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unmatched_known_issues: Vec<String>,
}

/// Returns the key by which a waived violation is listed, or `None` if it counts or is undecided.
fn waived_key(violation: &Violation) -> Option<String> {
    let waiver = violation.waiver.as_ref().filter(|_| !violation.needs_excuse())?;
    let own = || {
        let identity = violation.key().unwrap_or_else(|| violation.guarantee());
        format!("{identity}\n{}", templates::template(&waiver.reason))
    };
    Some(waiver.issue.clone().unwrap_or_else(own))
}

impl Run<'_> {
    /// Returns a key for each waived violation and each fatal line of the run.
    pub(crate) fn leftover_keys(&self) -> BTreeSet<String> {
        let Some(evidence) = self.evidence else { return BTreeSet::new() };
        let fatal = evidence.fatal_lines.iter().map(|line| templates::template(line));
        evidence.violations.iter().filter_map(waived_key).chain(fatal).collect()
    }
}

impl Leftovers {
    /// Collects the leftovers of `runs`, which were checked against the issues in `known`.
    pub fn of(runs: &[Run<'_>], known: &KnownIssues) -> Self {
        let (mut waived, mut fatal) = (BTreeMap::new(), BTreeMap::new());
        let mut matched = BTreeSet::new();
        for (record, evidence) in runs.iter().filter_map(|it| Some((it.record, it.evidence?))) {
            let mut keys = BTreeSet::new();
            for violation in &evidence.violations {
                let (Some(waiver), Some(key)) = (&violation.waiver, waived_key(violation)) else {
                    continue;
                };
                if waiver.is_documented || !keys.insert(key.clone()) {
                    continue;
                }
                matched.extend(&waiver.issue);
                let listed = waived.entry(key).or_insert_with(|| WaivedGroup {
                    name: waiver.issue.clone().unwrap_or_else(|| violation.signature.to_string()),
                    reason: waiver.reason.clone(),
                    is_known_issue: waiver.issue.is_some(),
                    is_evidence: waiver.is_evidence,
                    why: violation.why.clone(),
                    seen: 0,
                    command: record.command.clone(),
                    run: None,
                });
                listed.seen += 1;
                listed.run = listed.run.take().or_else(|| record.run.clone());
            }
            for line in &evidence.fatal_lines {
                let first = || FatalLine { line: line.clone(), seen: 0, run: None };
                let listed = fatal.entry(templates::template(line)).or_insert_with(first);
                listed.seen += 1;
                listed.run = listed.run.take().or_else(|| record.run.clone());
            }
        }
        let limit = FEW_RUNS.max((RARE_SHARE * runs.len() as f64) as usize);
        let mut fatal_lines = Vec::from_iter(fatal.into_values().filter(|it| it.seen <= limit));
        sort::by(&mut fatal_lines, |line| line.seen);
        fatal_lines.truncate(FATAL_LINES_MAX);
        let mut waived = Vec::from_iter(waived.into_values());
        sort::by(&mut waived, |violation| !violation.is_known_issue);
        Leftovers { waived, fatal_lines, unmatched_known_issues: known.unmatched(&matched) }
    }
}
