//! Treats each of the user's failed tests, commands and assertions as a failure of its own.

use std::borrow::Cow;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::judge::violation::Violation;
use rashomon_harness::results::Results;

use super::evidence::Evidence;
use super::groups::Failure;

/// One of the user's tests, commands or assertions that failed in a run.
#[derive(Clone, Debug)]
pub struct CheckReport<'a> {
    /// The name that identifies the failure in every run.
    pub name: &'a str,
    /// One sentence that describes the failure.
    pub why: &'a str,
    /// The end of the failure's output.
    pub lines: &'a [String],
    /// The reason why the failure does not count, if it does not.
    pub excuse: Option<String>,
}

impl Evidence {
    /// Returns the user's tests, commands and assertions that failed.
    pub fn failed_checks(&self) -> Vec<CheckReport<'_>> {
        let checks = self.violations.iter().filter(|violation| violation.is_about_property());
        checks.map(report).collect()
    }

    /// Describes the worst violation that counts and that none of the user's checks reported.
    pub fn other_violation(&self) -> Option<&str> {
        let mut others = self.counted().filter(|violation| !violation.is_about_property());
        others.next().map(|violation| &*violation.why)
    }
}

fn report(violation: &Violation) -> CheckReport<'_> {
    CheckReport {
        name: &violation.signature.cause,
        why: &violation.why,
        lines: violation.check.as_ref().map_or(&[], |check| &check.lines),
        excuse: violation.waiver.as_ref().map(|waiver| match &waiver.issue {
            Some(issue) => format!("{issue} is {}", waiver.reason),
            None => waiver.reason.clone(),
        }),
    }
}

/// Returns the finding that makes a run UNKNOWN if only the user's checks failed, and these are
/// waived. A failed test does not explain why another one hung or was skipped, for example.
pub(super) fn doubt(results: &Results, violations: &[Violation]) -> Option<Finding> {
    let mut counted = violations.iter().filter(|violation| violation.waiver.is_none()).peekable();
    if counted.peek().is_none() || !counted.all(Violation::is_about_property) {
        return None;
    }
    let is_open = |finding: &Finding| match results.stopped_by {
        // The violation has cut the run short, which explains every gap in its evidence.
        Some(_) => finding.kind == FindingKind::Undecided,
        None => finding.kind.verdict() == VerdictKind::Unknown,
    };
    let finding =
        results.findings.clone().into_iter().find(|finding| !finding.waived && is_open(finding))?;
    Some(Finding::new(finding.kind, finding.message))
}

/// Splits `failure` into one failure for each failed check, and one for its other violations.
pub(super) fn separate(failure: Failure<'_>) -> Vec<Failure<'_>> {
    if !failure.evidence.counted().any(Violation::is_about_property) {
        return vec![failure];
    }
    let mut rest = Evidence::clone(&failure.evidence);
    let (checks, others): (Vec<_>, Vec<_>) =
        std::mem::take(&mut rest.violations).into_iter().partition(Violation::is_about_property);
    let parts = checks.into_iter().map(|check| vec![check]).chain([others]);
    let evidence = parts.map(|violations| Evidence { violations, ..rest.clone() });
    evidence
        .filter(|evidence| evidence.counted().next().is_some())
        .map(|evidence| Failure { evidence: Cow::Owned(evidence), ..failure })
        .collect()
}
