//! The one-screen summary of a comparison: a table with one row per store, and its legend.

use rashomon_harness::comparison::Comparison;
use rashomon_harness::comparison::plan::Mode;
use rashomon_harness::comparison::summary::StoreSummary;
use rashomon_harness::comparison::warnings::Figures;
use rashomon_harness::figures::many;
use rashomon_harness::guarantees::Status;

use super::figure::{Figure, RANGE_NOTE, Value};
use super::{
    NO_FIGURE, WARNING_MARK, anomaly_notes, count_guarantees, faultless_note, format_count_range,
    gentle_load_note, group_store_names, has_partition_sides, has_unranked_guarantees, join_names,
    marked, observed_guarantee, sticky_notes, warning_lines, was_staleness_measured,
};
use crate::document::{Block, Column, Row, Table, Text, to_plain_text, to_styled};
use crate::terminal::{Ink, Look, Styled};

/// Width of the labels in the legend, in characters.
const LEGEND_LABEL_WIDTH: usize = 14;
/// Headings of the columns that are omitted, in this order, while the terminal is too narrow.
const OPTIONAL_COLUMNS: [&str; 6] = ["p99", "max age", "all", "claimed", "in faults", "median"];

/// Returns the table's figures, in groups under a shared heading.
fn figure_groups(comparison: &Comparison) -> Vec<(&'static str, Vec<Figure>)> {
    let (plan, stores) = (&comparison.plan, &comparison.standings);
    let only_partitions = plan.schedule.is_none() && plan.nemesis.to_string() == "partition";
    let served =
        |reads, writes| vec![Figure::served("reads", reads), Figure::served("writes", writes)];
    let mut groups = Vec::new();
    if has_partition_sides(stores) {
        if !only_partitions {
            groups.push(("", vec![Figure::served("in faults", |all| &all.cost.during)]));
        }
        groups
            .push(("majority side", served(|all| &all.reads.majority, |all| &all.writes.majority)));
        groups
            .push(("minority side", served(|all| &all.reads.minority, |all| &all.writes.minority)));
    } else {
        groups.push(("during faults", served(|all| &all.reads.during, |all| &all.writes.during)));
    }
    groups.push(("latency", Figure::healthy_latencies(comparison)));
    if was_staleness_measured(stores) {
        let figures = vec![
            Figure::stale_during_faults("faults"),
            Figure::stale_outside_faults("no fault"),
            Figure::stale_overall("all"),
            Figure::oldest_read("max age"),
        ];
        groups.push(("stale reads", figures));
    }
    groups
}

fn strongest_claimed(store: &StoreSummary) -> String {
    if has_unranked_guarantees(store) {
        return count_guarantees(store, |guarantee| guarantee.given);
    }
    let strongest = store.ladder.0.iter().find(|guarantee| guarantee.given);
    strongest.map_or("none".into(), |guarantee| guarantee.name.to_string())
}

fn strongest_observed(store: &StoreSummary) -> String {
    let is_decided = store.ladder.0.iter().any(|guarantee| guarantee.status() != Status::Unknown);
    let missing = if is_decided { "none" } else { "undecided" };
    let observed = observed_guarantee(store).unwrap_or(missing.to_owned());
    marked(store, Figures::Consistency, observed)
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

/// Formats two lines of headings, then the lines of each store, without the columns named in `omitted`.
fn format_table_omitting_columns(comparison: &Comparison, omitted: &[&str]) -> String {
    let first = usize::from(omitted.contains(&"claimed"));
    let (mut columns, mut figures) = (vec![Column::new("store").starting_group("")], Vec::new());
    let mut add_columns = |group: &'static str, headings: &[&str]| {
        for (index, heading) in headings.iter().enumerate() {
            let column = Column::new(*heading);
            columns.push(if index == 0 { column.starting_group(group) } else { column });
        }
    };
    add_columns("consistency", &["claimed", "observed"][first..]);
    for (group, mut members) in figure_groups(comparison) {
        members.retain(|figure| !omitted.contains(&&*figure.label));
        add_columns(group, &members.iter().map(|figure| &*figure.label).collect::<Vec<_>>());
        figures.extend(members);
    }
    let mut table = Table::new(columns);
    let mut add_row = |name: &str, consistency: [String; 2], cell: &dyn Fn(&Figure) -> String| {
        let start = [name.to_owned()].into_iter().chain(consistency.into_iter().skip(first));
        table.push(start.chain(figures.iter().map(cell)));
    };
    for store in &comparison.standings {
        let consistency = [strongest_claimed(store), strongest_observed(store)];
        add_row(&store.name, consistency, &|figure| figure.text(store));
        if store.runs.len() > 1 {
            for (end, name) in ["  from", "  to"].into_iter().enumerate() {
                let text = |range: [Value; 2]| range[end].text.clone();
                let cell = |figure: &Figure| figure.range(store).map_or(NO_FIGURE.into(), text);
                add_row(name, Default::default(), &cell);
            }
        }
    }
    to_plain_text(&[Block::Table(table)])
}

/// Formats the warnings, the legend, the anomalies, and the guarantees that did not hold.
pub(super) fn format_notes(comparison: &Comparison, look: &Look) -> Styled {
    let stores = &comparison.standings;
    let mut notes = Vec::new();
    for store in stores {
        let seen = store.anomalies.iter().filter(|anomaly| anomaly.count > 0);
        let seen = seen.map(|anomaly| {
            many(anomaly.count as usize, anomaly.kind.noun()) + &format_count_range(anomaly)
        });
        let seen = Vec::from_iter(seen).join(", ");
        if !seen.is_empty() {
            let text = format!("{}: {seen}", store.name);
            notes.push(Row::text("anomalies", text).styled(Ink::Name));
        }
    }
    let note = |text: &str| Row::text("note", text).styled(Ink::Name);
    notes.extend(anomaly_notes(stores).iter().map(|text| note(text)));
    for (guarantees, names) in group_store_names(stores, list_unmet_unclaimed_guarantees) {
        let names = join_names(&names);
        notes.push(note(&format!("not claimed and not met by {names}: {guarantees}")));
    }
    notes.extend(faultless_note(stores).map(|text| note(&text)));
    notes.extend(sticky_notes(stores).map(|text| note(&text)));
    notes.extend(gentle_load_note(stores).map(note));
    let mut blocks = Vec::new();
    let warnings = warning_lines(stores);
    if !warnings.is_empty() {
        let warning = |text| Row::text("warning", Text::name(text)).styled(Ink::Open);
        blocks.extend([Block::rows(warnings.into_iter().map(warning)), Block::Gap]);
    }
    blocks.push(legend(comparison));
    if !notes.is_empty() {
        blocks.extend([Block::Gap, Block::rows(notes)]);
    }
    to_styled(&blocks, look)
}

fn legend(comparison: &Comparison) -> Block {
    let stores = &comparison.standings;
    let model = if comparison.manner == Mode::Sim { ", in the simulator's model" } else { "" };
    let mut rows = vec![
        match stores.iter().any(has_unranked_guarantees) {
            true => Row::text("observed", "the workload's guarantees that held in all runs"),
            false => Row::text("observed", "the strongest guarantee that held in all runs"),
        },
        match has_partition_sides(stores) {
            true => Row::text(
                "sides",
                "requests served during partitions, by nodes with and without a majority",
            ),
            false => Row::text("during faults", "requests served while a fault was active"),
        },
        Row::text("latency", format!("response time without faults{model}")),
    ];
    rows.extend((comparison.plan.runs > 1).then(|| Row::text("from, to", RANGE_NOTE)));
    if was_staleness_measured(stores) {
        let meaning = "reads of an overwritten value, during faults and outside them";
        rows.push(Row::text("stale reads", meaning));
    }
    if stores.iter().any(|store| !store.warnings.is_empty()) {
        rows.push(Row::text(WARNING_MARK, "a figure that a warning above affects"));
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
    use rashomon_harness::comparison::plan::SharedPlan;
    use rashomon_harness::comparison::summary::Candidate;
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
    fn undecided_guarantees_are_not_shown_as_violated() {
        for (held, violated, expected) in
            [(0, 0, "undecided"), (0, 1, "none"), (1, 0, "linearizable")]
        {
            let mut store = sample_comparison().standings.remove(0);
            for guarantee in &mut store.ladder.0 {
                guarantee.held = held;
                guarantee.violated = violated;
            }
            assert_eq!(strongest_observed(&store), expected);
        }
    }
}
