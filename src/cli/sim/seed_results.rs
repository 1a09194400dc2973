//! The results of a range of seeds, as `rashomon sim --json` prints them. They are deterministic for the
//! given seeds.

use rashomon_checker::VerdictKind;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::results::Results;
use rashomon_report::internal::summary::fact::Fact;
use rashomon_search::campaign::summary::{Example, Summary};
use rashomon_search::campaign::tally::Tally;
use rashomon_search::triage::associations::Association;
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::record::Ending;
use rashomon_simulator::verdict::CheckedRun;
use serde::{Deserialize, Serialize};

/// Schema version of the `--json` output of `rashomon sim --seeds` and `rashomon shrink`.
pub(super) const SCHEMA: u32 = 2;

/// The results of a range of seeds.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::cli) struct SeedResults {
    schema: u32,
    pub(super) verdict: VerdictKind,
    /// The seeds with a violation.
    pub(super) violations: Vec<u64>,
    /// The undecided seeds, each with the reason.
    pub(super) unknown: Vec<(u64, String)>,
    /// Results of the lowest seed with a violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) first: Option<Box<Results>>,
    /// The invariant violation in the run of the lowest violating seed, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) broken: Option<String>,
    /// The command that replays the lowest violating seed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) replay: Option<String>,
    /// The kinds of violation. A stored shard may lack them.
    #[serde(default)]
    pub(super) kinds: Vec<SeedKind>,
    /// The coverage, the runs without a verdict, and the warnings.
    #[serde(flatten)]
    pub(super) tally: Tally,
}

/// The seeds that have one kind of violation.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SeedKind {
    #[serde(flatten)]
    pub(super) signature: Signature,
    pub(super) violations: u64,
    pub(super) first: Example,
    /// The conditions under which the violation is more frequent.
    #[serde(default)]
    pub(super) associations: Vec<Association>,
}

impl SeedResults {
    /// Returns the results of the `runs` that `summary` counts. `first` is their lowest violating seed.
    pub(super) fn of(summary: &Summary, runs: &[&Line], first: Option<CheckedRun>) -> Self {
        let (mut violations, mut unknown) = (Vec::new(), Vec::new());
        for Line { record, .. } in runs {
            match record.ending {
                Ending::Violation => violations.push(record.seed),
                Ending::Valid => {}
                _ if record.untested => {}
                _ => unknown.push((record.seed, record.why.clone())),
            }
        }
        let mut kinds = Vec::new();
        for (kind, identified) in summary.kinds.iter().zip(&summary.identified) {
            kinds.push(SeedKind {
                signature: kind.signature.clone(),
                violations: kind.violations,
                first: kind.first.clone(),
                associations: identified.associations.clone(),
            });
        }
        let breach = first.as_ref().and_then(|run| run.recorded.breach.as_ref());
        let mut tally = summary.tally.clone();
        tally.coverage.get_or_insert_default();
        SeedResults {
            schema: SCHEMA,
            verdict: match summary.verdict {
                Ending::Valid => VerdictKind::Valid,
                Ending::Violation => VerdictKind::Violation,
                Ending::Unknown | Ending::Infrastructure | Ending::Bug => VerdictKind::Unknown,
            },
            violations,
            unknown,
            broken: breach.map(ToString::to_string),
            replay: first.as_ref().map(|run| run.judged.results.reproduce.clone()),
            first: first.map(|run| Box::new(run.judged.results)),
            kinds,
            tally,
        }
    }
}

/// Returns the likely cause of the violation in `results`, if it has one.
pub(super) fn cause_facts(results: &Results) -> Vec<Fact> {
    let Some(cause) = &results.cause else { return Vec::new() };
    vec![Fact::text("why", cause.explanation()), Fact::text("look for", cause.hints())]
}

/// Lists the first few of `seeds`.
pub(super) fn list_seeds(seeds: &[u64]) -> String {
    const MAX_LISTED: usize = 10;
    let listed = Vec::from_iter(seeds.iter().take(MAX_LISTED).map(u64::to_string)).join(", ");
    let noun = if seeds.len() == 1 { "seed" } else { "seeds" };
    let more = if seeds.len() > MAX_LISTED { ", …" } else { "" };
    format!("{noun} {listed}{more}")
}
