//! What is said of many seeds, for programs and for people. It depends on the seeds alone.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::{Deserialize, Serialize};

use crate::cli::{look, print, print_results};
use rashomon_harness::figures::many;
use rashomon_harness::results::{Results, VerdictWord};
use rashomon_report::terminal::{self, Detail, Ink, Look, printable};
use rashomon_simulator::Scenario;
use rashomon_simulator::explore::{Coverage, Exploration};

/// The version of what `--json` prints, for many seeds and for a scenario that was shrunk.
pub(super) const SCHEMA: u32 = 2;

/// What came out of many seeds, for programs.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Summary {
    schema: u32,
    pub(super) verdict: VerdictWord,
    pub(super) coverage: Coverage,
    violations: Vec<u64>,
    unknown: Vec<(u64, String)>,
    /// The results of the least seed with a violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    first: Option<Box<Results>>,
    /// The invariant that it broke, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    broken: Option<String>,
    /// The command that replays it, exactly.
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
            verdict: verdict(&exploration.coverage),
            coverage: exploration.coverage,
            violations: exploration.violations,
            unknown: exploration.unknown,
            replay: first.as_ref().map(|results| results.reproduce.clone()),
            first,
            broken,
        }
    }

    /// Adds what came of later seeds.
    pub(super) fn add(&mut self, later: Summary) {
        self.coverage.add(later.coverage);
        self.verdict = verdict(&self.coverage);
        self.violations.extend(later.violations);
        self.unknown.extend(later.unknown);
        if self.first.is_none() {
            (self.first, self.broken, self.replay) = (later.first, later.broken, later.replay);
        }
    }
}

/// What all seeds come to. One that tested nothing says nothing of the others.
fn verdict(coverage: &Coverage) -> VerdictWord {
    match (coverage.violations, coverage.unknown, coverage.valid) {
        (1.., _, _) => VerdictWord::Violation,
        (_, 1.., _) | (_, _, 0) => VerdictWord::Unknown,
        _ => VerdictWord::Valid,
    }
}

/// What a scenario holds, in a few lines.
pub(super) fn of_scenario(scenario: &Scenario) -> String {
    let Scenario { seed, nodes, climate, store, workload, sessionless, .. } = scenario;
    let operations = &scenario.operations;
    let values = format!("{:?}", scenario.values).to_lowercase();
    let limits = if scenario.small_limits { "small" } else { "usual" };
    format!(
        "scenario   seed {seed}: {} operations of {} clients on {nodes} nodes, {} steps of faults\n\
         store      {store} with {limits} limits\n\
         clients    {workload}; values: {values}; {sessionless} without a session\n\
         climate    {climate}\n",
        operations.operations().len(),
        operations.clients(),
        scenario.schedule.steps().len(),
    ) + &scenario.mixture.as_ref().map_or(String::new(), |it| format!("mixture    {it}\n"))
}

/// Prints it.
pub(super) fn tell(summary: &Summary, json: bool) {
    if json { print_results(summary) } else { print(&text(summary, &look())) }
}

/// The summary of many seeds, and the first violation.
fn text(summary: &Summary, look: &Look) -> String {
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = write_coverage(&mut text, &summary.coverage);
    let _ = write_seeds(&mut text, summary);
    let shown = summary.first.as_deref().map(terminal::shown).unwrap_or_default();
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
    for (guarantee, shown) in &coverage.not_guaranteed {
        writeln!(out, "not kept   {guarantee} in {shown} of {seeds} seeds (not guaranteed)")?;
    }
    let Coverage { operations, ok, fail, info, overlapping, .. } = coverage;
    writeln!(out, "operations {operations}: {ok} done, {fail} refused, {info} unknown")?;
    let faults: Vec<String> = coverage
        .faults
        .iter()
        .map(|(kind, (struck, effective))| format!("{struck} {kind}, {effective} with effect"))
        .collect();
    let faults = if faults.is_empty() { "none".to_owned() } else { faults.join("; ") };
    writeln!(out, "faults     {faults}; {overlapping} operations overlapped one")?;
    writeln!(
        out,
        "messages   {}: {} lost, {} stopped by cuts, {} twice, {} late, {} waited for a heal",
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
    write_rarest(out, &coverage.sometimes)
}

/// What was looked out for and was seen never or least: that may not have been tested enough. All of it is in the data.
fn write_rarest(out: &mut String, seen: &BTreeMap<Cow<'static, str>, u64>) -> std::fmt::Result {
    const SHOWN: usize = 5;
    let mut seen: Vec<(u64, &str)> = seen.iter().map(|(what, count)| (*count, &**what)).collect();
    seen.sort_unstable();
    let never: Vec<&str> =
        seen.extract_if(.., |(count, _)| *count == 0).map(|(_, what)| what).collect();
    if !never.is_empty() {
        writeln!(out, "never      {}", never.join(", "))?;
    }
    let rarest = seen.iter().take(SHOWN).map(|(count, what)| format!("{count} {what}"));
    let rarest = rarest.collect::<Vec<_>>().join(", ");
    match seen.len().saturating_sub(SHOWN) {
        _ if seen.is_empty() => Ok(()),
        0 => writeln!(out, "rarest     {rarest}"),
        more => writeln!(out, "rarest     {rarest}; {more} more with --json"),
    }
}

const SHOWN: usize = 10;

/// Which seeds have no verdict, and which a violation, if there are several.
fn write_seeds(out: &mut String, summary: &Summary) -> std::fmt::Result {
    for (seed, why) in summary.unknown.iter().take(SHOWN) {
        writeln!(out, "unknown    seed {seed}: {why}")?;
    }
    if summary.violations.len() > 1 {
        let seeds = summary.violations.iter().take(SHOWN).map(u64::to_string);
        let more = if summary.violations.len() > SHOWN { ", ..." } else { "" };
        writeln!(out, "violations seeds {}{more}", seeds.collect::<Vec<_>>().join(", "))?;
    }
    Ok(())
}

/// The verdict on all seeds, why the first violation happened, and how to see it again.
fn verdict_line(summary: &Summary, look: &Look) -> String {
    let word = summary.verdict.as_str();
    let Some(results) = &summary.first else {
        return match summary.verdict {
            VerdictWord::Unknown if summary.unknown.is_empty() => {
                let why = "nothing was tested: no fault took effect, or no read succeeded";
                look.field(Ink::Open, word, why)
            }
            VerdictWord::Unknown => look.field(Ink::Open, word, "some seeds could not be decided"),
            _ => look.field(Ink::Good, word, "no seed has a violation"),
        };
    };
    let why = format!("seed {}: {} ({})", results.plan.seed, results.why, results.model);
    let mut text = look.field(Ink::Bad, word, &why);
    if look.detail == Detail::Quiet {
        return text;
    }
    if let Some(cause) = &results.cause {
        text += &terminal::told(cause, look);
    }
    text += &look.field(Ink::Name, "replay", &results.reproduce);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_what_was_looked_out_for_the_rarest_is_told() {
        let told = |seen: &[(&'static str, u64)]| {
            let mut text = String::new();
            let seen = seen.iter().map(|(what, count)| (Cow::from(*what), *count)).collect();
            write_rarest(&mut text, &seen).expect("a string");
            text
        };
        assert_eq!(told(&[]), "");
        assert_eq!(told(&[("leases", 9), ("votes", 0)]), "never      votes\nrarest     9 leases\n");
        let many = [("a", 6), ("b", 5), ("c", 4), ("d", 3), ("e", 2), ("f", 1), ("g", 0)];
        assert_eq!(
            told(&many),
            "never      g\nrarest     1 f, 2 e, 3 d, 4 c, 5 b; 1 more with --json\n"
        );
    }
}
