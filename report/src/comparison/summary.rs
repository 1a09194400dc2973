//! The one-screen summary of a comparison: a table with one row per store, and its legend.

use rashomon_harness::comparison::Comparison;
use rashomon_harness::comparison::summary::StoreSummary;
use rashomon_harness::comparison::tradeoff::percent;
use rashomon_harness::figures::{many, span};
use rashomon_harness::guarantees::Status;

use super::{
    gentle_load_note, group_store_names, has_partition_sides, healthy_latency, join_names,
    overload_warning, sticky_notes, strongest_held_guarantee,
};
use crate::document::{Block, Column, Row, Table, to_plain_text, to_terminal};
use crate::terminal::{Ink, Look};

/// Width of the labels in the legend, in characters.
const LEGEND_LABEL_WIDTH: usize = 14;
/// Headings of the columns that are omitted, in this order, while the terminal is too narrow.
const OPTIONAL_COLUMNS: [&str; 4] = ["p99", "max age", "claimed", "in faults"];

/// A column's heading, and the function that formats its cell for a store.
type Measure = (&'static str, fn(&StoreSummary) -> String);

/// Returns the table's columns, in groups under a shared heading.
fn column_groups(comparison: &Comparison) -> Vec<(&'static str, Vec<Measure>)> {
    let (plan, stores) = (&comparison.plan, &comparison.standings);
    let only_partitions = plan.schedule.is_none() && plan.nemesis.to_string() == "partition";
    let mut availability: Vec<(&str, Vec<Measure>)> = Vec::new();
    if !has_partition_sides(stores) {
        availability.push((
            "during faults",
            vec![
                ("reads", |store| percent(&store.reads.during)),
                ("writes", |store| percent(&store.writes.during)),
            ],
        ));
    } else {
        if !only_partitions {
            availability.push(("", vec![("in faults", |store| percent(&store.cost.during))]));
        }
        availability.push((
            "majority side",
            vec![
                ("reads", |store| percent(&store.reads.majority)),
                ("writes", |store| percent(&store.writes.majority)),
            ],
        ));
        availability.push((
            "minority side",
            vec![
                ("reads", |store| percent(&store.reads.minority)),
                ("writes", |store| percent(&store.writes.minority)),
            ],
        ));
    }
    let latency: Vec<Measure> = vec![
        ("median", |store| healthy_latency(store).map_or("–".into(), |it| span(it.p50_ns))),
        ("p99", |store| healthy_latency(store).map_or("–".into(), |it| span(it.p99_ns))),
    ];
    let mut groups: Vec<(&str, Vec<Measure>)> = vec![
        ("", vec![("store", |store| store.name.clone())]),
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
    strongest.map_or("none".into(), |guarantee| guarantee.name.to_string())
}

fn strongest_observed(store: &StoreSummary) -> String {
    let is_decided = store.ladder.0.iter().any(|guarantee| guarantee.status() != Status::Unknown);
    match strongest_held_guarantee(store) {
        Some((_, held)) => held.name.to_string(),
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
    let (mut columns, mut formatters) = (Vec::new(), Vec::new());
    for (group, mut measures) in column_groups(comparison) {
        measures.retain(|(heading, _)| !omitted.contains(heading));
        for (index, (heading, formatter)) in measures.into_iter().enumerate() {
            let column = Column::new(heading);
            columns.push(if index == 0 { column.starting_group(group) } else { column });
            formatters.push(formatter);
        }
    }
    let mut table = Table::new(columns);
    for store in &comparison.standings {
        table.push(formatters.iter().map(|formatter| formatter(store)));
    }
    to_plain_text(&[Block::Table(table)])
}

/// Formats the legend, the guarantees that did not hold, and any warning about the measurement.
pub(super) fn format_notes(comparison: &Comparison, look: &Look) -> String {
    let stores = &comparison.standings;
    let mut notes = Vec::new();
    for store in stores {
        let seen = store.anomalies.iter().filter(|anomaly| anomaly.count > 0);
        let seen = seen.map(|anomaly| many(anomaly.count as usize, anomaly.kind.noun()));
        let seen = Vec::from_iter(seen).join(", ");
        let when = if store.contention_runs.is_empty() { "" } else { " under contention" };
        if !seen.is_empty() {
            let text = format!("{}{when}: {seen}", store.name);
            notes.push(Row::text("anomalies", text).styled(Ink::Name));
        }
    }
    let note = |text: &str| Row::text("note", text).styled(Ink::Name);
    for (guarantees, names) in group_store_names(stores, list_unmet_unclaimed_guarantees) {
        let names = join_names(&names);
        notes.push(note(&format!("not claimed and not met by {names}: {guarantees}")));
    }
    notes.extend(sticky_notes(stores).map(|text| note(&text)));
    notes.extend(gentle_load_note(stores).map(note));
    if let Some(warning) = overload_warning(comparison) {
        notes.push(Row::text("warning", warning).styled(Ink::Open));
    }
    let mut blocks = vec![legend(stores)];
    if !notes.is_empty() {
        blocks.extend([Block::Gap, Block::rows(notes)]);
    }
    to_terminal(&blocks, look)
}

fn legend(stores: &[StoreSummary]) -> Block {
    let mut rows = vec![
        Row::text(
            "consistency",
            "the strongest guarantee that is claimed, and that held in all runs",
        ),
        match has_partition_sides(stores) {
            true => {
                Row::text("sides", "requests served on the larger and smaller side of a partition")
            }
            false => Row::text("during faults", "requests served while a fault was active"),
        },
        Row::text("latency", "response time without faults"),
    ];
    if was_staleness_measured(stores) {
        let meaning = "reads that returned a value which had already been overwritten";
        rows.push(Row::text("stale reads", meaning));
    }
    Block::Rows { rows, label_width: LEGEND_LABEL_WIDTH }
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
