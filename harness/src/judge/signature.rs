//! The name of a kind of violation, which is the same in every run that has it.

use std::fmt;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use serde::{Deserialize, Serialize};

use crate::results::Results;

/// Value of [`Signature::guarantee`] for a store that did not recover in time.
const RECOVERY: &str = "recovery";

/// Identifies a kind of violation, for grouping violations across runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Signature {
    /// The violated property: a guarantee, `recovery`, `invariant`, or another kind of problem such
    /// as `crash`.
    pub guarantee: String,
    /// The anomaly that violated the property, such as `stale-read` or `G-single`.
    pub cause: String,
}

impl Signature {
    /// Returns the signature of the run's violation, if it has one.
    pub fn of(results: &Results) -> Option<Self> {
        if results.verdict != VerdictKind::Violation {
            return None;
        }
        Some(match (results.findings.decisive(), results.first_violated()) {
            (Some(finding), Some(row)) if finding.kind == FindingKind::Guarantee => {
                Signature { guarantee: row.guarantee.to_string(), cause: results.cause_of(row) }
            }
            (Some(finding), _) => Signature::of_finding(finding),
            (None, _) => return None,
        })
    }

    /// Returns the signature of a violation of which only `finding` is known.
    pub fn of_finding(finding: &Finding) -> Self {
        let (kind, name) = (finding.kind.as_str(), finding.name.as_deref());
        let (guarantee, cause) = match (finding.kind, name) {
            (FindingKind::Guarantee, Some(name)) => (name, name),
            (FindingKind::NotRecovered, None) => (RECOVERY, kind),
            _ => (kind, name.unwrap_or(kind)),
        };
        Signature { guarantee: guarantee.into(), cause: cause.into() }
    }

    /// Returns a finding that has this signature, with the description `why`.
    pub fn to_finding(&self, why: &str) -> Finding {
        match FindingKind::all().find(|kind| kind.as_str() == self.guarantee) {
            Some(kind) => Finding::new(kind, why).named(&self.cause),
            None if self.guarantee == RECOVERY => Finding::new(FindingKind::NotRecovered, why),
            None => Finding::new(FindingKind::Guarantee, why).named(&self.guarantee),
        }
    }

    /// Returns the label of the invariant `name`. A name that needs no label, or belongs to a
    /// user-defined protocol, is returned unchanged.
    pub fn invariant_label(name: &str) -> &str {
        match name {
            "sense" => "valid messages",
            "commit monotonic" => "monotonic commit index",
            "chosen stays" => "chosen values stay chosen",
            "one proposal" => "one proposal per ballot",
            "one configuration" => "one configuration per epoch",
            "nothing left behind" => "quorum intersection across configurations",
            "kept promises" => "acceptors keep promises",
            "quorums" => "sufficient quorums",
            "dots name changes" => "unique version dots",
            "told from the disk" => "durable acknowledgements",
            "only tombstones go" => "only tombstones are collected",
            _ => name,
        }
    }

    /// Returns the signature for a violation of the invariant `name`.
    pub fn invariant(name: &str) -> Self {
        Signature { guarantee: "invariant".into(), cause: name.into() }
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if crate::workload::commands::names_property(&self.cause) {
            return f.write_str(&self.cause);
        }
        let cause = Self::invariant_label(&self.cause).replace('-', " ");
        if self.cause == self.guarantee {
            let is_finding = FindingKind::all().any(|kind| kind.as_str() == self.cause);
            return match cause.strip_prefix("no ") {
                _ if is_finding => f.write_str(&cause),
                Some(forbidden) => f.write_str(forbidden),
                None => write!(f, "{cause} violated"),
            };
        }
        let is_adjective =
            ["linearizable", "serializable"].iter().any(|it| self.guarantee.ends_with(it));
        write!(f, "{cause} ({}{})", if is_adjective { "not " } else { "" }, self.guarantee)
    }
}
