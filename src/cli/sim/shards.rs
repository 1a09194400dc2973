//! Reads the files `seeds-I-of-N.json`, which are the results of `rashomon sim` in release 0.7. They
//! have only totals, and so cannot become the log of a campaign.

use std::fmt;

use rashomon_checker::VerdictKind;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::migrate::{self, Upgrade};
use rashomon_harness::internal::text::figures::{count, many};
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::document::Row;
use rashomon_report::internal::run::terminal::proof::counterexample_for_summary;
use rashomon_report::internal::summary::entry::Entry;
use rashomon_report::internal::summary::fact::Fact;
use rashomon_report::internal::summary::{SummaryView, coverage};
use rashomon_search::campaign::plan::Shard;
use rashomon_search::campaign::summary::Counts;
use rashomon_search::triage::coverage::Coverage;
use serde::{Deserialize, Serialize};

use super::seed_results::{SeedKind, SeedResults, cause_facts, list_seeds};
use crate::cli::shared::shards::{ShardResult, Work};
use crate::cli::{look, print, print_results};
use crate::exit::Exit;

/// The full seed range and the settings that all shards share.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::cli) struct ShardedSeeds {
    /// The command that runs seed 0, which includes every setting.
    command: String,
    first: u64,
    last: u64,
}

impl fmt::Display for ShardedSeeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} and seeds {}..{}", self.command, self.first, self.last)
    }
}

impl Work for ShardedSeeds {
    const PREFIX: &str = "seeds";
    const UPGRADE: Upgrade = migrate::shards::upgrade_seeds;
    type Summary = SeedResults;

    fn add(results: &mut SeedResults, later: SeedResults) {
        results.tally.append(later.tally);
        results.verdict = overall_verdict(results.tally.coverage.get_or_insert_default());
        results.violations.extend(later.violations);
        results.unknown.extend(later.unknown);
        for kind in later.kinds {
            match results.kinds.iter_mut().find(|listed| listed.signature == kind.signature) {
                Some(listed) => listed.violations += kind.violations,
                None => results.kinds.push(kind),
            }
        }
        // The associations of each shard rest on only some of the runs.
        results.kinds.iter_mut().for_each(|kind| kind.associations.clear());
        if results.first.is_none() {
            results.first = later.first;
            results.broken = later.broken;
            results.replay = later.replay;
        }
    }

    fn is_empty_in(&self, shard: Shard) -> bool {
        shard.slice(self.first, self.last).is_none()
    }
}

/// Returns the verdict of seeds with this `coverage`. Those that tested nothing are ignored unless no seed
/// is valid.
fn overall_verdict(coverage: &Coverage) -> VerdictKind {
    if coverage.violations > 0 {
        VerdictKind::Violation
    } else if coverage.unknown == 0 && coverage.valid > 0 {
        VerdictKind::Valid
    } else {
        VerdictKind::Unknown
    }
}

/// Returns the results of the `merged` shards, and the message that says what is missing.
fn results_of(merged: ShardResult<ShardedSeeds>) -> (SeedResults, Option<String>) {
    let incomplete = merged.incomplete();
    let mut results = merged.summary;
    if let Some(finding) = &incomplete {
        results.verdict = results.verdict.worst(finding.kind.verdict());
    }
    // Only a signal ends the seeds early without a violation.
    let planned = merged.work.last.saturating_sub(merged.work.first).saturating_add(1);
    let finished = results.tally.coverage.as_ref().map_or(0, |coverage| coverage.seeds);
    let is_interrupted = finished < planned && results.violations.is_empty();
    if is_interrupted {
        results.verdict = results.verdict.worst(VerdictKind::Unknown);
    }
    let interruption =
        is_interrupted.then(|| format!("interrupted after {finished} of {planned} seeds"));
    (results, incomplete.map(|finding| finding.message).or(interruption))
}

/// Returns the view of the `merged` shards for a page, and the exit code.
pub(in crate::cli) fn merged_view(merged: ShardResult<ShardedSeeds>) -> (SummaryView, Exit) {
    let (results, incomplete) = results_of(merged);
    (view(&results, incomplete), results.verdict.into())
}

/// Prints the merged results of shards, and returns the exit code.
pub(in crate::cli) fn print_merged(merged: ShardResult<ShardedSeeds>, json: bool) -> Exit {
    let (results, incomplete) = results_of(merged);
    if let Some(shards) = &incomplete {
        print_stderr!("{shards}");
    }
    if json {
        print_results(&results);
    } else {
        print(view(&results, incomplete).to_styled(&look()));
    }
    results.verdict.into()
}

fn view(results: &SeedResults, incomplete: Option<String>) -> SummaryView {
    let coverage = results.tally.coverage.clone().unwrap_or_default();
    let counts = Counts {
        valid: coverage.valid,
        violations: coverage.violations,
        unknown: coverage.unknown + coverage.untested,
        ..Counts::default()
    };
    let mut tally = results.tally.clone();
    tally.untested = coverage.untested;
    let mut view = SummaryView::new(results.verdict.into(), &counts, &tally);
    view.title = "simulation".into();
    view.headline = match &results.violations[..] {
        [] if coverage.valid > 0 => "no seed has a violation".into(),
        [] => "no seed has a verdict".into(),
        seeds => format!("{}: {}", many(seeds.len(), "violation"), list_seeds(seeds)),
    };
    view.sentence.extend(incomplete.map(|shards| format!("; {shards}")));
    view.tested = coverage::rows(&coverage);
    let undecided: Vec<u64> = results.unknown.iter().map(|(seed, _)| *seed).collect();
    if !undecided.is_empty() {
        view.tested.push(Row::text("undecided", list_seeds(&undecided)));
    }
    let first_seed = results.first.as_ref().map(|first| first.plan.seed);
    let first_kind = results.kinds.iter().find(|kind| Some(kind.first.seed) == first_seed);
    view.kinds.extend(results.first.iter().map(|first| first_entry(first, first_kind, &counts)));
    for kind in results.kinds.iter().filter(|kind| Some(kind.first.seed) != first_seed) {
        view.kinds.push(kind_entry(kind, &counts));
    }
    view
}

/// Describes a kind of violation by its lowest seed, whose results were not kept.
fn kind_entry(kind: &SeedKind, counts: &Counts) -> Entry {
    let conclusive = many((counts.valid + counts.violations) as usize, "run");
    let frequency = format!("in {} of {conclusive}", count(kind.violations as usize));
    Entry {
        facts: vec![
            Fact::example(format!("seed {}: {}", kind.first.seed, kind.first.why)),
            Fact::associations(&kind.associations),
            Fact::command(&kind.first.command),
        ],
        ..Entry::titled(kind.signature.to_string(), frequency)
    }
}

/// Describes the first violation, with its counterexample and its cause. A shard may lack its `kind`.
fn first_entry(results: &Results, kind: Option<&SeedKind>, counts: &Counts) -> Entry {
    let mut facts = vec![Fact::example(format!("seed {}: {}", results.plan.seed, results.why))];
    // A run that violates an invariant may also have an anomaly that the store allows.
    if results.first_violated().is_some() {
        facts.push(Fact::counterexample(&counterexample_for_summary(results)));
    }
    facts.extend(cause_facts(results));
    facts.extend(kind.map(|kind| Fact::associations(&kind.associations)));
    facts.push(Fact::command(&results.reproduce));
    if !results.run.as_os_str().is_empty() {
        let run = RunDir::open(&results.run);
        facts.push(Fact::report(Some(&run.name()), &|_| run.report().display().to_string()));
    }
    let without_kind = || {
        let title = Signature::of(results).map(|signature| signature.to_string());
        Entry::titled(title.unwrap_or_default(), "")
    };
    Entry { facts, ..kind.map_or_else(without_kind, |kind| kind_entry(kind, counts)) }
}
