//! The one-screen summary of a comparison: a table with one row per store, and its legend.

use rashomon_checker::text::printable;
use rashomon_harness::comparison::Comparison;
use rashomon_harness::comparison::summary::StoreSummary;
use rashomon_harness::comparison::tradeoff::percent;
use rashomon_harness::figures::{many, span};
use rashomon_harness::guarantees::Status;

use super::{
    gentle_load_note, group_store_names, has_partition_sides, healthy_latency, join_names,
    overload_warning, sticky_notes, strongest_held_guarantee,
};
use crate::terminal::{Ink, Look};

/// Number of spaces between columns.
const COLUMN_GAP: usize = 2;
/// Headings of the columns that are omitted, in this order, while the terminal is too narrow.
const OPTIONAL_COLUMNS: [&str; 4] = ["p99", "max age", "claimed", "in faults"];

/// A column's heading, and the function that formats its cell for a store.
type Column = (&'static str, fn(&StoreSummary) -> String);

/// Returns the table's columns, in groups under a shared heading.
fn column_groups(comparison: &Comparison) -> Vec<(&'static str, Vec<Column>)> {
    let (plan, stores) = (&comparison.plan, &comparison.standings);
    let only_partitions = plan.schedule.is_none() && plan.nemesis.to_string() == "partition";
    let mut availability: Vec<(&str, Vec<Column>)> = Vec::new();
    if !has_partition_sides(stores) {
        availability.push((
            "during faults",
            vec![
                ("reads", |it| percent(&it.reads.during)),
                ("writes", |it| percent(&it.writes.during)),
            ],
        ));
    } else {
        if !only_partitions {
            availability.push(("", vec![("in faults", |it| percent(&it.cost.during))]));
        }
        availability.push((
            "majority side",
            vec![
                ("reads", |it| percent(&it.reads.majority)),
                ("writes", |it| percent(&it.writes.majority)),
            ],
        ));
        availability.push((
            "minority side",
            vec![
                ("reads", |it| percent(&it.reads.minority)),
                ("writes", |it| percent(&it.writes.minority)),
            ],
        ));
    }
    let latency: Vec<Column> = vec![
        ("median", |store| healthy_latency(store).map_or("–".into(), |it| span(it.p50_ns))),
        ("p99", |store| healthy_latency(store).map_or("–".into(), |it| span(it.p99_ns))),
    ];
    let mut groups: Vec<(&str, Vec<Column>)> = vec![
        ("", vec![("store", |store| printable(&store.name).to_string())]),
        ("consistency", vec![("claimed", strongest_claimed), ("observed", strongest_observed)]),
    ];
    groups.extend(availability);
    groups.push(("latency", latency));
    // Staleness is not measured for transactions and collections.
    if was_staleness_measured(stores) {
        groups.push(("stale reads", vec![("share", stale_read_share), ("max age", max_staleness)]));
    }
    groups
}

fn was_staleness_measured(stores: &[StoreSummary]) -> bool {
    stores.iter().any(|store| store.age.reads > 0)
}

fn strongest_claimed(store: &StoreSummary) -> String {
    let strongest = store.ladder.0.iter().find(|guarantee| guarantee.given);
    strongest.map_or("none".into(), |guarantee| printable(&guarantee.name).to_string())
}

fn strongest_observed(store: &StoreSummary) -> String {
    let is_decided = store.ladder.0.iter().any(|guarantee| guarantee.status() != Status::Unknown);
    match strongest_held_guarantee(store) {
        Some((_, held)) => printable(&held.name).to_string(),
        None if is_decided => "none".into(),
        None => "undecided".into(),
    }
}

fn stale_read_share(store: &StoreSummary) -> String {
    match (store.age.stale, store.age.reads) {
        (_, 0) => "–".into(),
        (0, _) => "none".into(),
        // Round up, so that a rare stale read does not print as 0.0 %.
        (stale, reads) => format!("{:.1} %", (stale * 1000).div_ceil(reads) as f64 / 10.0),
    }
}

fn max_staleness(store: &StoreSummary) -> String {
    if store.age.stale == 0 { "–".into() } else { span(store.age.behind.max_ns) }
}

/// Formats the table. If it is wider than the terminal, the [`OPTIONAL_COLUMNS`] are left out.
pub(super) fn format_table(comparison: &Comparison, look: &Look) -> String {
    let table = |omitted| format_table_omitting_columns(comparison, &OPTIONAL_COLUMNS[..omitted]);
    let fits = |text: &String| {
        look.width.is_none_or(|width| text.lines().all(|it| it.chars().count() <= width))
    };
    (0..OPTIONAL_COLUMNS.len())
        .map(table)
        .find(fits)
        .unwrap_or_else(|| table(OPTIONAL_COLUMNS.len()))
}

/// Formats two lines of headings, then one line per store, without the columns named in `omitted`.
fn format_table_omitting_columns(comparison: &Comparison, omitted: &[&str]) -> String {
    let stores = &comparison.standings;
    let mut lines = vec![String::new(); stores.len() + 2];
    let pad = |lines: &mut [String]| {
        let width = lines.iter().map(|line| line.chars().count()).max().unwrap_or(0) + COLUMN_GAP;
        lines.iter_mut().for_each(|line| *line = format!("{line:width$}"));
    };
    for (group, mut columns) in column_groups(comparison) {
        columns.retain(|(heading, _)| !omitted.contains(heading));
        if columns.is_empty() {
            continue;
        }
        lines[0] += group;
        for (index, (heading, cell)) in columns.into_iter().enumerate() {
            if index > 0 {
                pad(&mut lines[1..]);
            }
            lines[1] += heading;
            lines[2..].iter_mut().zip(stores).for_each(|(line, store)| *line += &cell(store));
        }
        pad(&mut lines);
    }
    lines.iter().map(|line| format!("{}\n", line.trim_end())).collect()
}

/// Formats the legend, the guarantees that did not hold, and any warning about the measurement.
pub(super) fn format_notes(comparison: &Comparison, look: &Look) -> String {
    let stores = &comparison.standings;
    let mut out = String::from(
        "consistency   the strongest guarantee that is claimed, and that held in all runs\n",
    );
    out += match has_partition_sides(stores) {
        true => "sides         requests served on the larger and smaller side of a partition\n",
        false => "during faults requests served while a fault was active\n",
    };
    out += "latency       response time without faults\n";
    if was_staleness_measured(stores) {
        out += "stale reads   reads that returned a value which had already been overwritten\n";
    }
    let mut notes = String::new();
    for store in stores {
        let seen = store.anomalies.iter().filter(|it| it.count > 0);
        let seen =
            Vec::from_iter(seen.map(|it| many(it.count as usize, it.kind.noun()))).join(", ");
        let when = if store.contention_runs.is_empty() { "" } else { " under contention" };
        if !seen.is_empty() {
            notes += &look.field(Ink::Name, "anomalies", &format!("{}{when}: {seen}", store.name));
        }
    }
    for (guarantees, names) in group_store_names(stores, list_unmet_unclaimed_guarantees) {
        let note = format!("not claimed and not met by {}: {guarantees}", join_names(&names));
        notes += &look.field(Ink::Name, "note", &note);
    }
    notes.extend(sticky_notes(stores).map(|note| look.field(Ink::Name, "note", &note)));
    notes.extend(gentle_load_note(stores).map(|note| look.field(Ink::Name, "note", note)));
    notes.extend(overload_warning(comparison).map(|it| look.field(Ink::Open, "warning", &it)));
    if notes.is_empty() { out } else { format!("{out}\n{notes}") }
}

/// Lists the guarantees that a store does not claim and that have a counterexample, unless its
/// anomalies say more.
fn list_unmet_unclaimed_guarantees(store: &StoreSummary) -> Option<String> {
    let unmet = store.ladder.0.iter().filter(|it| !it.given && it.status() == Status::Violated);
    let names: Vec<&str> = unmet.map(|guarantee| &*guarantee.name).collect();
    (!names.is_empty() && store.anomalies.iter().all(|it| it.count == 0)).then(|| names.join(", "))
}

#[cfg(test)]
mod tests {
    use rashomon_harness::comparison::plan::Mode;
    use rashomon_harness::comparison::plan::SharedPlan;
    use rashomon_harness::comparison::summary::Candidate;
    use rashomon_harness::comparison::tradeoff::Choice;
    use rashomon_harness::guarantees::Guarantees;
    use rashomon_harness::system::Profile;
    use rashomon_harness::workload::WorkloadName;

    use super::*;

    /// Returns a comparison of one store, in which 1 of 10,000 reads was stale.
    fn sample_comparison() -> Comparison {
        let profile = Profile {
            name: "eventual".into(),
            functions: &[],
            faults: Default::default(),
            guarantees: Guarantees::linearizable(),
            has_leader: false,
            changes_members: false,
            hands_over: false,
            retries_safe: false,
            survives_disk_loss: false,
            trusts_clocks: false,
        };
        let workload = WorkloadName::default();
        let mut store = StoreSummary::new(&Candidate { profile, nodes: 5, expect: None }, workload);
        (store.age.reads, store.age.stale, store.cost.minority.due) = (10_000, 1, 100);
        let plan = SharedPlan {
            workload,
            nemesis: "partition".parse().expect("a kind of fault"),
            schedule: None,
            roam: false,
            nodes: 5,
            concurrency: 1,
            rate: 1.0,
            time_limit_s: 1.0,
            operation_timeout_ms: 1_000,
            seed: 1,
            runs: 1,
        };
        Comparison::new(Mode::Live, plan, String::new(), vec![store])
    }

    #[test]
    fn narrow_terminal_omits_only_the_optional_columns() {
        let table = |width| format_table(&sample_comparison(), &Look { width, ..Look::default() });
        let (full, narrow) = (table(None), table(Some(80)));
        assert!(full.contains("p99") && full.contains("max age"), "{full}");
        assert!(narrow.lines().all(|line| line.chars().count() <= 80), "{narrow}");
        assert!(narrow.contains("median") && narrow.contains(" 0.1 %"), "{narrow}");
        assert!(!narrow.contains("p99"), "{narrow}");
    }

    #[test]
    fn an_overloaded_store_gets_a_warning() {
        let mut comparison = sample_comparison();
        assert!(!format_notes(&comparison, &Look::default()).contains("warning"));
        comparison.standings[0].reading.partition = Choice::Busy;
        assert!(format_notes(&comparison, &Look::default()).contains("overloaded; lower --rate"));
    }
}
