//! Summary of a range of seeds, as text or JSON. The output is deterministic for the given seeds.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::{Deserialize, Serialize};

use crate::cli::{look, print, print_results};
use rashomon_harness::figures::many;
use rashomon_harness::results::{Results, VerdictKind};
use rashomon_harness::run::fault_log::SEQUENCE;
use rashomon_nemesis::verbs;
use rashomon_report::terminal::{self, Detail, Ink, Look, printable};
use rashomon_simulator::Scenario;
use rashomon_simulator::explore::{Coverage, Exploration};
use rashomon_simulator::labels;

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
}

impl Summary {
    pub(super) fn of(exploration: Exploration) -> Self {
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
        }
    }

    /// Merges in the summary of a later range of seeds.
    pub(super) fn add(&mut self, later: Summary) {
        self.coverage.add(later.coverage);
        self.verdict = overall_verdict(&self.coverage);
        self.violations.extend(later.violations);
        self.unknown.extend(later.unknown);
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
    let Scenario { seed, nodes, climate, store, workload, sessionless, .. } = scenario;
    let operations = &scenario.operations;
    let values = format!("{:?}", scenario.values).to_lowercase();
    let limits = if scenario.small_limits { "small" } else { "default" };
    format!(
        "scenario   seed {seed}: {} operations by {} clients on {nodes} nodes, {} fault steps\n\
         store      {store} with {limits} limits\n\
         clients    {workload}; values: {values}; {sessionless} clients without a session\n\
         conditions {climate}\n",
        operations.operations().len(),
        operations.clients(),
        scenario.schedule.steps().len(),
    ) + &scenario.mixture.as_ref().map_or(String::new(), |it| format!("fault mix  {it}\n"))
}

/// Prints `summary` as text or JSON.
pub(super) fn print_summary(summary: &Summary, json: bool) {
    if json { print_results(summary) } else { print(&format_summary(summary, &look())) }
}

/// Formats the summary and the first violation.
fn format_summary(summary: &Summary, look: &Look) -> String {
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = write_coverage(&mut text, &summary.coverage);
    let _ = write_unknown_and_violating_seeds(&mut text, summary);
    let shown = summary.first.as_deref().map(|it| terminal::counterexample_in(it, look.detail));
    let shown = shown.unwrap_or_default();
    if !shown.is_empty() {
        text += &format!("\n{shown}\n");
    }
    if look.detail == Detail::Quiet {
        text.clear();
    }
    printable(&text).into_owned() + &verdict_line(summary, look)
}

fn write_coverage(out: &mut String, coverage: &Coverage) -> std::fmt::Result {
    let Coverage { traffic, hardship, .. } = coverage;
    let Coverage { seeds, valid, violations, unknown, untested, .. } = coverage;
    let violations = many(*violations as usize, "violation");
    write!(out, "seeds      {seeds}: {valid} valid, {violations}, {unknown} unknown")?;
    let untested = match untested {
        0 => String::new(),
        _ => format!(", {untested} in which nothing was tested"),
    };
    writeln!(out, "{untested}")?;
    for (guarantee, count) in &coverage.not_guaranteed {
        writeln!(out, "not met    {guarantee} in {count} of {seeds} seeds (not claimed)")?;
    }
    let Coverage { operations, ok, fail, info, overlapping, .. } = coverage;
    writeln!(out, "operations {operations}: {ok} ok, {fail} failed, {info} indeterminate")?;
    // Count the old and new names of a fault together, such as `leap` and `clock-jump`.
    let mut by_verb = BTreeMap::new();
    for (kind, (injected, effective)) in &coverage.faults {
        let counts = by_verb.entry(verbs::current(kind)).or_insert((0, 0));
        *counts = (counts.0 + injected, counts.1 + effective);
    }
    let unfinished = by_verb.remove(SEQUENCE);
    let faults: Vec<String> = by_verb
        .iter()
        .map(|(kind, (injected, effective))| format!("{injected} {kind}, {effective} took effect"))
        .collect();
    let faults = if faults.is_empty() { "none".to_owned() } else { faults.join("; ") };
    writeln!(out, "faults     {faults}; {overlapping} operations overlapped a fault")?;
    if let Some((count, _)) = unfinished {
        writeln!(
            out,
            "sequence   unfinished in {count} of {seeds} seeds; use a longer --time-limit"
        )?;
    }
    writeln!(
        out,
        "messages   {}: {} lost, {} dropped by link faults, {} duplicated, {} delayed, {} held \
         until healed",
        traffic.sent,
        traffic.lost,
        traffic.stopped,
        traffic.duplicated,
        traffic.held,
        traffic.waited
    )?;
    writeln!(
        out,
        "nodes      {} crashes, {} of which lost unsynced data ({} batches), {} after disk failures; {} \
         nodes lost to bit rot; {} pauses",
        hardship.crashes,
        hardship.crashes_with_loss,
        hardship.lost_batches,
        hardship.disk_failures,
        hardship.lost_nodes,
        hardship.pauses
    )?;
    write_rarest_counters(out, &coverage.sometimes)
}

/// Writes the simulator's coverage counters that are zero or lowest, because the events that they
/// count may be undertested. The JSON output lists all counters.
fn write_rarest_counters(
    out: &mut String,
    seen: &BTreeMap<Cow<'static, str>, u64>,
) -> std::fmt::Result {
    const MAX_LISTED_COUNTERS: usize = 5;
    let mut seen: Vec<(u64, &str)> =
        seen.iter().map(|(event, count)| (*count, labels::counter(event))).collect();
    seen.sort_unstable();
    let never: Vec<&str> =
        seen.extract_if(.., |(count, _)| *count == 0).map(|(_, event)| event).collect();
    if !never.is_empty() {
        writeln!(out, "never      {}", never.join(", "))?;
    }
    let rarest =
        seen.iter().take(MAX_LISTED_COUNTERS).map(|(count, event)| format!("{event} ({count})"));
    let rarest = rarest.collect::<Vec<_>>().join(", ");
    match seen.len().saturating_sub(MAX_LISTED_COUNTERS) {
        _ if seen.is_empty() => Ok(()),
        0 => writeln!(out, "rarest     {rarest}"),
        more => writeln!(out, "rarest     {rarest}; use --json to see {more} more"),
    }
}

/// Maximum number of seeds listed for each verdict.
const MAX_LISTED_SEEDS: usize = 10;

/// Lists the seeds with an UNKNOWN verdict, and the violating seeds if there is more than one.
fn write_unknown_and_violating_seeds(out: &mut String, summary: &Summary) -> std::fmt::Result {
    for (seed, why) in summary.unknown.iter().take(MAX_LISTED_SEEDS) {
        writeln!(out, "unknown    seed {seed}: {why}")?;
    }
    if summary.violations.len() > 1 {
        let seeds = summary.violations.iter().take(MAX_LISTED_SEEDS).map(u64::to_string);
        let more = if summary.violations.len() > MAX_LISTED_SEEDS { ", ..." } else { "" };
        writeln!(out, "violations seeds {}{more}", seeds.collect::<Vec<_>>().join(", "))?;
    }
    Ok(())
}

/// Formats the overall verdict, with the cause of the first violation and the command that replays
/// it.
fn verdict_line(summary: &Summary, look: &Look) -> String {
    let word = summary.verdict.as_str();
    let Some(results) = &summary.first else {
        return match summary.verdict {
            VerdictKind::Unknown if summary.unknown.is_empty() => {
                let why = "nothing was tested: no fault took effect, or no read succeeded";
                look.field(Ink::Open, word, why)
            }
            VerdictKind::Unknown => {
                look.field(Ink::Open, word, "the check was undecided for some seeds")
            }
            _ => look.field(Ink::Good, word, "no seed has a violation"),
        };
    };
    let why = format!("seed {}: {} ({})", results.plan.seed, results.why, results.model);
    let mut text = look.field(Ink::Bad, word, &why);
    if look.detail == Detail::Quiet {
        return text;
    }
    if let Some(cause) = &results.cause {
        text += &terminal::diagnosis(cause, look);
    }
    text += &look.field(Ink::Name, "replay", &results.reproduce);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_the_rarest_coverage_events() {
        let render = |seen: &[(&'static str, u64)]| {
            let mut text = String::new();
            let seen = seen.iter().map(|(event, count)| (Cow::from(*event), *count)).collect();
            write_rarest_counters(&mut text, &seen).expect("a string");
            text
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
