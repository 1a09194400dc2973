//! Summary of a range of seeds, as text or JSON. The output is deterministic for the given seeds.

use std::borrow::Cow;
use std::collections::BTreeMap;

use rashomon_checker::VerdictKind;
use rashomon_harness::internal::events::fault_log::SEQUENCE;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::text::figures::{count, many};
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::document::terminal::to_plain_text;
use rashomon_report::internal::document::{Block, Row};
use rashomon_report::internal::run::terminal::proof::counterexample_for_summary;
use rashomon_report::internal::summary::SummaryView;
use rashomon_report::internal::summary::entry::Entry;
use rashomon_report::internal::summary::fact::Fact;
use rashomon_search::campaign::summary::Counts;
use rashomon_search::campaign::survey::{Survey, SurveyedKind};
use rashomon_simulator::Scenario;
use rashomon_simulator::explore::Exploration;
use rashomon_simulator::internal::output::labels;
use rashomon_simulator::internal::search::explore::Coverage;
use serde::{Deserialize, Serialize};

use crate::cli::{look, print, print_results};

/// Schema version of the `--json` output of `rashomon sim --seeds` and `rashomon shrink`.
pub(super) const SCHEMA: u32 = 2;

/// The results of a range of seeds, as printed by `--json`.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::cli) struct Summary {
    schema: u32,
    pub(super) verdict: VerdictKind,
    pub(super) coverage: Coverage,
    violations: Vec<u64>,
    unknown: Vec<(u64, String)>,
    /// Results of the lowest seed with a violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    first: Option<Box<Results>>,
    /// The invariant violation in the run of the lowest violating seed, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    broken: Option<String>,
    /// The command that replays the lowest violating seed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replay: Option<String>,
    /// The kinds of violation and the warnings. A stored shard may lack them.
    #[serde(flatten)]
    survey: Survey,
}

impl Summary {
    pub(super) fn of(exploration: Exploration, survey: Survey) -> Self {
        let first = exploration.first;
        let broken = first.as_ref().and_then(|run| run.recorded.breach.as_ref());
        let broken = broken.map(ToString::to_string);
        let first = first.map(|run| Box::new(run.judged.results));
        Summary {
            schema: SCHEMA,
            verdict: overall_verdict(&exploration.coverage),
            coverage: exploration.coverage,
            violations: exploration.violations,
            unknown: exploration.unknown,
            replay: first.as_ref().map(|results| results.reproduce.clone()),
            first,
            broken,
            survey,
        }
    }

    /// Says how far the seeds got, if fewer than the `planned` number were run.
    pub(super) fn interruption(&self, planned: u64) -> Option<String> {
        let finished = self.coverage.seeds;
        (finished < planned).then(|| format!("interrupted after {finished} of {planned} seeds"))
    }

    /// Merges in the summary of a later range of seeds.
    pub(super) fn add(&mut self, later: Summary) {
        self.coverage.add(later.coverage);
        self.verdict = overall_verdict(&self.coverage);
        self.violations.extend(later.violations);
        self.unknown.extend(later.unknown);
        self.survey.append(later.survey);
        if self.first.is_none() {
            (self.first, self.broken, self.replay) = (later.first, later.broken, later.replay);
        }
    }
}

/// Returns the overall verdict of a range of seeds. Seeds that tested nothing, for example because
/// no fault took effect, are ignored unless no seed is valid.
fn overall_verdict(coverage: &Coverage) -> VerdictKind {
    let seeds = [
        (coverage.valid, VerdictKind::Valid),
        (coverage.unknown, VerdictKind::Unknown),
        (coverage.violations, VerdictKind::Violation),
    ];
    let verdicts = seeds.into_iter().filter(|(count, _)| *count > 0).map(|(_, verdict)| verdict);
    verdicts.reduce(VerdictKind::worst).unwrap_or(VerdictKind::Unknown)
}

/// Describes `scenario` in a few lines.
pub(super) fn describe_scenario(scenario: &Scenario) -> String {
    let Scenario { seed, nodes, environment, store, workload, sessionless, .. } = scenario;
    let operations = &scenario.operations;
    let values = format!("{:?}", scenario.values).to_lowercase();
    let limits = if scenario.small_limits { "small" } else { "default" };
    let size = format!(
        "seed {seed}: {} operations by {} clients on {nodes} nodes, {} fault steps",
        operations.operations().len(),
        operations.clients(),
        scenario.schedule.steps().len(),
    );
    let clients = format!("{workload}; values: {values}; {sessionless} clients without a session");
    to_plain_text(&[Block::rows([
        Row::text("scenario", size),
        Row::text("store", format!("{store} with {limits} limits")),
        Row::text("clients", clients),
        Row::text("conditions", environment.to_string()),
        Row::lines("fault mix", scenario.mixture.as_ref().map(ToString::to_string)),
    ])])
}

/// Prints `summary` as text or JSON. `incomplete` says which seeds or shards are missing.
pub(super) fn print_summary(summary: &Summary, incomplete: Option<&str>, json: bool) {
    if json {
        return print_results(summary);
    }
    let mut view = view(summary);
    view.sentence.extend(incomplete.map(|shards| format!("; {shards}")));
    print(view.to_styled(&look()));
}

/// Fills the summary of many runs.
pub(super) fn view(summary: &Summary) -> SummaryView {
    let coverage = &summary.coverage;
    let counts = Counts {
        valid: coverage.valid,
        violations: coverage.violations,
        unknown: coverage.unknown + coverage.untested,
        ..Counts::default()
    };
    let mut tally = summary.survey.tally.clone();
    tally.untested = coverage.untested;
    let mut view = SummaryView::new(summary.verdict.into(), &counts, &tally);
    view.headline = headline(summary);
    view.tested.extend(outcome_rows(coverage));
    view.tested.extend(fault_rows(coverage));
    view.tested.extend(rarest_counter_rows(&coverage.sometimes));
    let undecided = Vec::from_iter(summary.unknown.iter().map(|(seed, _)| *seed));
    view.tested
        .push(Row::lines("undecided", (!undecided.is_empty()).then(|| list_seeds(&undecided))));
    let first_seed = summary.first.as_ref().map(|results| results.plan.seed);
    let (first_kind, others): (Vec<_>, Vec<_>) =
        summary.survey.kinds.iter().partition(|kind| Some(kind.first.seed) == first_seed);
    let first = summary.first.as_deref();
    view.kinds
        .extend(first.map(|results| first_entry(results, first_kind.first().copied(), coverage)));
    view.kinds.extend(others.into_iter().map(|kind| kind_entry(kind, coverage)));
    view
}

/// Says what the seeds showed.
fn headline(summary: &Summary) -> String {
    match summary.violations.len() {
        0 if summary.coverage.valid > 0 => "no seed has a violation".into(),
        0 if summary.unknown.is_empty() => {
            "nothing was tested: no fault took effect, or no read succeeded".into()
        }
        0 => "no seed has a verdict".into(),
        violations => {
            format!("{}: {}", many(violations, "violation"), list_seeds(&summary.violations))
        }
    }
}

/// Describes a kind of violation by its lowest seed, whose results were not kept.
fn kind_entry(kind: &SurveyedKind, coverage: &Coverage) -> Entry {
    let conclusive = many((coverage.valid + coverage.violations) as usize, "run");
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

/// Describes the first violation, with its counterexample and its cause. A stored shard may lack
/// its `kind`.
fn first_entry(results: &Results, kind: Option<&SurveyedKind>, coverage: &Coverage) -> Entry {
    let mut facts = vec![Fact::example(format!("seed {}: {}", results.plan.seed, results.why))];
    // A run that violates an invariant may also have an anomaly that the store allows.
    if results.first_violated().is_some() {
        facts.push(Fact::counterexample(&counterexample_for_summary(results)));
    }
    if let Some(cause) = &results.cause {
        facts.extend([
            Fact::text("why", cause.explanation()),
            Fact::text("look for", cause.hints()),
        ]);
    }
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
    Entry { facts, ..kind.map_or_else(without_kind, |kind| kind_entry(kind, coverage)) }
}

/// Returns the anomalies that the store allows, and the outcomes of the operations.
fn outcome_rows(coverage: &Coverage) -> Vec<Row> {
    let (seeds, mut rows) = (coverage.seeds, Vec::new());
    for (guarantee, count) in &coverage.not_guaranteed {
        let text = format!("{guarantee} in {count} of {seeds} seeds (not claimed)");
        rows.push(Row::text("not met", text));
    }
    let Coverage { operations, ok, fail, info, .. } = coverage;
    let outcomes = format!("{operations}: {ok} ok, {fail} failed, {info} indeterminate");
    rows.push(Row::text("operations", outcomes));
    rows
}

/// Returns the faults, and what they did to messages and nodes.
fn fault_rows(coverage: &Coverage) -> [Row; 4] {
    let Coverage { seeds, overlapping, traffic, fault_stats, .. } = coverage;
    let mut by_verb = coverage.faults.clone();
    let unfinished = by_verb.remove(SEQUENCE).map(|(count, _)| {
        format!("unfinished in {count} of {seeds} seeds; use a longer --time-limit")
    });
    let faults: Vec<String> = by_verb
        .iter()
        .map(|(kind, (injected, effective))| format!("{injected} {kind}, {effective} took effect"))
        .collect();
    let faults = if faults.is_empty() { "none".to_owned() } else { faults.join("; ") };
    let messages = format!(
        "{}: {} lost, {} dropped by link faults, {} duplicated, {} delayed, {} held until healed",
        traffic.sent,
        traffic.lost,
        traffic.stopped,
        traffic.duplicated,
        traffic.held,
        traffic.waited
    );
    let nodes = format!(
        "{} crashes, {} of which lost unsynced data ({} batches), {} after disk failures; {} nodes \
         lost to bit rot; {} pauses",
        fault_stats.crashes,
        fault_stats.crashes_with_loss,
        fault_stats.lost_batches,
        fault_stats.disk_failures,
        fault_stats.lost_nodes,
        fault_stats.pauses
    );
    [
        Row::text("faults", format!("{faults}; {overlapping} operations overlapped a fault")),
        Row::lines("sequence", unfinished),
        Row::text("messages", messages),
        Row::text("nodes", nodes),
    ]
}

/// Returns the simulator's coverage counters that are zero or lowest, because the events that they
/// count may be undertested. The JSON output lists all counters.
fn rarest_counter_rows(seen: &BTreeMap<Cow<'static, str>, u64>) -> Vec<Row> {
    const MAX_LISTED_COUNTERS: usize = 5;
    let mut seen: Vec<(u64, &str)> =
        seen.iter().map(|(event, count)| (*count, labels::counter(event))).collect();
    seen.sort_unstable();
    let never: Vec<&str> =
        seen.extract_if(.., |(count, _)| *count == 0).map(|(_, event)| event).collect();
    let mut rows = Vec::new();
    if !never.is_empty() {
        rows.push(Row::text("never", never.join(", ")));
    }
    let rarest =
        seen.iter().take(MAX_LISTED_COUNTERS).map(|(count, event)| format!("{event} ({count})"));
    let rarest = rarest.collect::<Vec<_>>().join(", ");
    match seen.len().saturating_sub(MAX_LISTED_COUNTERS) {
        _ if seen.is_empty() => {}
        0 => rows.push(Row::text("rarest", rarest)),
        more => rows.push(Row::text("rarest", format!("{rarest}; use --json to see {more} more"))),
    }
    rows
}

/// Lists the first few of `seeds`.
fn list_seeds(seeds: &[u64]) -> String {
    const MAX_LISTED: usize = 10;
    let listed = Vec::from_iter(seeds.iter().take(MAX_LISTED).map(u64::to_string)).join(", ");
    let noun = if seeds.len() == 1 { "seed" } else { "seeds" };
    let more = if seeds.len() > MAX_LISTED { ", …" } else { "" };
    format!("{noun} {listed}{more}")
}

#[cfg(test)]
mod tests {
    use rashomon_report::internal::document::terminal::to_plain_text;

    use super::*;

    #[test]
    fn lists_the_rarest_coverage_events() {
        let render = |seen: &[(&'static str, u64)]| {
            let seen = seen.iter().map(|(event, count)| (Cow::from(*event), *count)).collect();
            to_plain_text(&[Block::rows(rarest_counter_rows(&seen))])
        };
        assert_eq!(render(&[]), "");
        assert_eq!(
            render(&[("leases", 9), ("votes", 0)]),
            "never      votes\nrarest     leases (9)\n"
        );
        let many = [("a", 6), ("b", 5), ("c", 4), ("d", 3), ("e", 2), ("f", 1), ("g", 0)];
        assert_eq!(
            render(&many),
            "never      g\nrarest     f (1), e (2), d (3), c (4), b (5); use --json to see 1 more\n"
        );
    }
}
