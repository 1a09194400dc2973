//! The rows that say what simulated runs have tested.

use std::borrow::Cow;
use std::collections::BTreeMap;

use rashomon_harness::internal::events::fault_log::SEQUENCE;
use rashomon_search::triage::coverage::Coverage;

use crate::document::Row;

/// Returns the rows for `coverage`.
pub fn rows(coverage: &Coverage) -> Vec<Row> {
    let mut rows = outcome_rows(coverage);
    rows.extend(fault_rows(coverage));
    rows.extend(rarest_counter_rows(&coverage.sometimes));
    rows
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
        seen.iter().map(|(event, count)| (*count, counter_label(event))).collect();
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

/// Returns the label of the coverage counter `key`: a plural noun phrase that can follow a count. A
/// key that needs no label, or belongs to a user-defined protocol, is returned unchanged.
fn counter_label(key: &str) -> &str {
    match key {
        // Counters for injected faults.
        "clocks leapt ahead" => "clock jumps",
        "deadlines leapt over" => "timer deadlines skipped by clock jumps",
        "clocks changed their rate" => "clock rate changes",
        "processors were slow" => "slow CPU periods",
        "disks failed" => "disk failures",
        "writes found a full disk" => "writes to a full disk",
        "mishaps of leaders" => "random faults on leaders",
        "changes of membership given up" => "membership changes abandoned",
        "leaderships handed over" => "leadership transfers",
        "leaderships not handed over" => "failed leadership transfers",
        // Counters for requests and cluster snapshots.
        "requests given up" => "requests timed out",
        "requests refused as busy" => "requests rejected as busy",
        "snapshots taken" => "cluster snapshots completed",
        "snapshots with messages on their way" => "cluster snapshots with in-flight messages",
        "snapshots void by a crash" => "cluster snapshots invalidated by a crash",
        "snapshots given up" => "cluster snapshots timed out",
        // Counters of the Raft store.
        "elections thought of" => "pre-vote rounds",
        "promises kept over a crash" => "promises that survived a crash",
        "votes kept over a crash in their term" => "current-term votes that survived a crash",
        "learners made voters" => "learners promoted to voters",
        "removed servers that would stand for election" => "pre-vote rounds by non-voters",
        // Counters of the CASPaxos store.
        "proposals at once" => "proposals that skipped the prepare phase",
        "proposals for several requests" => "batched proposals",
        "requests that another node proposed" => "forwarded requests",
        "proposals overtaken" => "proposals preempted",
        "proposals overtaken again and again" => "proposals preempted repeatedly",
        "proposals from before a collection" => {
            "stale proposals ignored after tombstone collection"
        }
        "keys proposed again for new members" => "keys re-proposed in membership changes",
        // Counters of the eventually consistent store.
        "concurrent values kept" => "conflicts kept as siblings",
        "messages too old to be taken" => "expired messages ignored",
        "reads that repaired" => "read repairs",
        "differences found" => "differing keys found by anti-entropy",
        "deleted keys collected" => "tombstones collected",
        "states confirmed" => "replica acknowledgements",
        _ => key,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::Block;
    use crate::document::terminal::to_plain_text;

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
        assert_eq!(render(&[("elections thought of", 0)]), "never      pre-vote rounds\n");
        let many = [("a", 6), ("b", 5), ("c", 4), ("d", 3), ("e", 2), ("f", 1), ("g", 0)];
        assert_eq!(
            render(&many),
            "never      g\nrarest     f (1), e (2), d (3), c (4), b (5); use --json to see 1 more\n"
        );
    }
}
