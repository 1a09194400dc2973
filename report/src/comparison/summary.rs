//! The one-screen summary of a comparison: a table with one row per store, and its legend.

use rashomon_checker::internal::verdict::guarantees::Status;
use rashomon_harness::internal::text::figures::many;
use rashomon_nemesis::{FaultKind, FaultPlan};
use rashomon_search::comparison::Comparison;
use rashomon_search::comparison::plan::{Mode, SharedPlan};
use rashomon_search::comparison::summary::StoreSummary;
use rashomon_search::comparison::visibility::Visibility;
use rashomon_search::comparison::warnings::Figures;

use super::figure::{Figure, RANGE_NOTE, Value};
use super::{
    NO_FIGURE, WARNING_MARK, anomaly_notes, count_guarantees, faultless_note, format_count_range,
    gentle_load_note, group_store_names, has_partition_sides, has_unranked_guarantees, join_names,
    lag_notes, lag_resolution_ms, marked, observed_guarantee, sticky_notes, warning_lines,
    was_lag_measured,
};
use crate::document::look::{Ink, Look};
use crate::document::table::{Column, Table};
use crate::document::terminal::to_plain_text;
use crate::document::text::Text;
use crate::document::{Block, Row};

/// Width of the labels in the legend, in characters.
const LEGEND_LABEL_WIDTH: usize = 15;
/// Maximum width of the table in characters, if the output is no terminal.
const TABLE_WIDTH: usize = 80;

/// The heading that forms one phrase with its column's.
const TIME_TO: &str = "time to";
const LAG: &str = "replication lag";

/// Columns of the table under a shared heading.
struct Group {
    heading: &'static str,
    columns: Vec<TableColumn>,
}

enum TableColumn {
    Guarantee(&'static str, fn(&StoreSummary) -> String),
    Figure(Figure),
}

impl TableColumn {
    fn label(&self) -> &str {
        match self {
            TableColumn::Guarantee(heading, _) => heading,
            TableColumn::Figure(figure) => &figure.label,
        }
    }
}

impl Group {
    fn of_figures(heading: &'static str, figures: impl IntoIterator<Item = Figure>) -> Self {
        Group { heading, columns: figures.into_iter().map(TableColumn::Figure).collect() }
    }
}

/// Returns the table's columns, in parts that must stay together if the table is too wide.
fn table_parts(comparison: &Comparison) -> Vec<Vec<Group>> {
    let (plan, stores) = (&comparison.plan, &comparison.standings);
    let mut guarantees = vec![TableColumn::Guarantee("observed", strongest_observed)];
    if !was_lag_measured(stores) {
        guarantees.insert(0, TableColumn::Guarantee("claimed", strongest_claimed));
    }
    let served = match has_partition_sides(stores) && has_only_partitions(plan) {
        true => [
            Figure::served("major", |all| &all.cost.majority),
            Figure::served("minor", |all| &all.cost.minority),
        ],
        false => [
            Figure::served("reads", |all| &all.reads.during),
            Figure::served("writes", |all| &all.writes.during),
        ],
    };
    let latency = Figure::healthy_latencies(comparison).into_iter().take(1);
    let mut parts = vec![
        vec![Group { heading: "consistency", columns: guarantees }],
        vec![Group::of_figures("availability", served), Group::of_figures("latency", latency)],
    ];
    if was_lag_measured(stores) {
        let lags = [
            Figure::lag("median", |probe| probe.median_lag),
            Figure::lag("worst", |probe| probe.worst_lag),
            Figure::lag("faults", |probe| probe.worst_lag_in_faults),
        ];
        let agreement = Group::of_figures(TIME_TO, [Figure::time_to_agree("agree")]);
        parts.push(vec![Group::of_figures(LAG, lags), agreement]);
    }
    parts
}

/// Returns whether partitions are the only faults, so that each request during a fault has a side.
fn has_only_partitions(plan: &SharedPlan) -> bool {
    let kinds = plan
        .schedule
        .clone()
        .map_or(plan.nemesis.clone(), |schedule| FaultPlan::Given(schedule).kinds());
    kinds.0.iter().all(|kind| *kind == FaultKind::Partition)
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

/// Formats the table. The parts that do not fit beside the others continue in a table below.
pub(super) fn format_table(comparison: &Comparison, look: &Look) -> String {
    let stores = &comparison.standings;
    let width = look.width.unwrap_or(TABLE_WIDTH);
    let parts = table_parts(comparison);
    let mut tables = Vec::new();
    let mut rest = &parts[..];
    while !rest.is_empty() {
        let fits = |count: &usize| {
            format_parts(stores, &rest[..*count]).lines().all(|line| line.chars().count() <= width)
        };
        let (shown, others) = rest.split_at((1..=rest.len()).rfind(fits).unwrap_or(1));
        tables.push(format_parts(stores, shown));
        rest = others;
    }
    tables.join("\n")
}

/// Formats two lines of headings, and then the lines of each store.
fn format_parts(stores: &[StoreSummary], parts: &[Vec<Group>]) -> String {
    let mut headings = vec![Column::new("store").starting_group("")];
    for group in parts.iter().flatten() {
        for (index, column) in group.columns.iter().enumerate() {
            let column = Column::new(column.label());
            headings.push(if index == 0 { column.starting_group(group.heading) } else { column });
        }
    }
    to_plain_text(&[Block::Table(filled_table(headings, stores, parts))])
}

/// Returns the whole table with one line of headings, for a page or a document.
pub(super) fn whole_table(comparison: &Comparison) -> Block {
    let parts = table_parts(comparison);
    let mut headings = vec![Column::new("store")];
    for Group { heading, columns } in parts.iter().flatten() {
        let separator = if *heading == TIME_TO { " " } else { ": " };
        for column in columns {
            // A terminal has room only for short labels.
            let label = match (*heading, column.label()) {
                (_, "major") => "majority side",
                (_, "minor") => "minority side",
                (LAG, "worst") => "worst without faults",
                (LAG, "faults") => "worst during faults",
                (_, label) => label,
            };
            headings.push(Column::new(format!("{heading}{separator}{label}")));
        }
    }
    let mut table = Table::new(headings).with_class("answers").stacking();
    for store in &comparison.standings {
        let columns = parts.iter().flatten().flat_map(|group| &group.columns);
        let cells = columns.map(|column| match column {
            TableColumn::Guarantee(_, text) => Text::from(text(store)),
            TableColumn::Figure(figure) => with_range(figure, store),
        });
        table.push([Text::from(&store.label)].into_iter().chain(cells));
    }
    Block::Table(table)
}

/// Returns the `figure` of `store`, and its range if the runs differ.
fn with_range(figure: &Figure, store: &StoreSummary) -> Text {
    let text = Text::from(figure.text(store));
    match figure.range(store) {
        Some([low, high]) if low.text != high.text => {
            text + " " + Text::small(format!("(from {} to {})", low.text, high.text))
        }
        _ => text,
    }
}

fn filled_table(headings: Vec<Column>, stores: &[StoreSummary], parts: &[Vec<Group>]) -> Table {
    let mut table = Table::new(headings);
    let columns = || parts.iter().flatten().flat_map(|group| &group.columns);
    for store in stores {
        let cells = columns().map(|column| match column {
            TableColumn::Guarantee(_, text) => text(store),
            TableColumn::Figure(figure) => figure.text(store),
        });
        table.push([store.label.clone()].into_iter().chain(cells));
        for (end, name) in
            ["  from", "  to"].into_iter().enumerate().filter(|_| store.runs.len() > 1)
        {
            let text = |range: [Value; 2]| range[end].text.clone();
            let cells = columns().map(|column| match column {
                TableColumn::Guarantee(..) => String::new(),
                TableColumn::Figure(figure) => figure.range(store).map_or(NO_FIGURE.into(), text),
            });
            table.push([name.to_owned()].into_iter().chain(cells));
        }
    }
    table
}

/// Returns the warnings, the legend, the anomalies, and the guarantees that did not hold.
pub(super) fn notes(comparison: &Comparison) -> Vec<Block> {
    let stores = &comparison.standings;
    let mut notes = Vec::new();
    for store in stores {
        let seen = store.anomalies.iter().filter(|anomaly| anomaly.count > 0);
        let seen = seen.map(|anomaly| {
            many(anomaly.count as usize, anomaly.kind.noun()) + &format_count_range(anomaly)
        });
        let seen = Vec::from_iter(seen).join(", ");
        if !seen.is_empty() {
            let text = format!("{}: {seen}", store.label);
            notes.push(Row::text("anomalies", text).styled(Ink::Name));
        }
    }
    let note = |text: &str| Row::text("note", text).styled(Ink::Name);
    if !notes.is_empty() {
        notes.push(note(match stores.iter().any(|store| !store.contention_runs.is_empty()) {
            true => {
                "these counts depend on the workload, and include a second run under contention"
            }
            false => "these counts depend on the workload",
        }));
    }
    notes.extend(lag_notes(stores).iter().map(|text| note(text)));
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
    blocks
}

pub(super) fn legend(comparison: &Comparison) -> Block {
    let stores = &comparison.standings;
    let model = if comparison.manner == Mode::Sim { ", in the simulator's model" } else { "" };
    let mut rows = vec![
        match stores.iter().any(has_unranked_guarantees) {
            true => Row::text("observed", "the workload's guarantees that held in all runs"),
            false => Row::text("observed", "the strongest guarantee that held in all runs"),
        },
        Row::text(
            "availability",
            match has_partition_sides(stores) && has_only_partitions(&comparison.plan) {
                true => "requests served on the majority and minority side of partitions",
                false => "requests served while a fault was active",
            },
        ),
        Row::text("latency", format!("response time without faults{model}")),
    ];
    if let Some(resolution) = lag_resolution_ms(stores) {
        let lag = [
            "how long after its acknowledgement a read can still miss a write".to_owned(),
            "(the median and worst without faults, and the worst during them)".to_owned(),
        ];
        let agreement = [
            "from healing all faults until every node shows the earlier writes".to_owned(),
            format!("(the worst; like the worst lag, to a resolution of {resolution} ms)"),
        ];
        rows.extend([Row::lines("lag", lag), Row::lines("time to agree", agreement)]);
    }
    if stores.iter().filter_map(|store| store.visibility.as_ref()).any(has_lower_bound) {
        rows.push(Row::text("over", "a fault began, or the run ended, while a write was missing"));
    }
    rows.extend((comparison.plan.runs > 1).then(|| Row::text("from, to", RANGE_NOTE)));
    if stores.iter().flat_map(|store| &store.warnings).any(|warning| !warning.affects.is_empty()) {
        rows.push(Row::text(WARNING_MARK, "a figure that a warning above affects"));
    }
    Block::Rows { rows, label_width: LEGEND_LABEL_WIDTH }
}

fn has_lower_bound(probe: &Visibility) -> bool {
    let delays =
        [probe.median_lag, probe.worst_lag, probe.worst_lag_in_faults, probe.time_to_agree];
    delays.into_iter().flatten().any(|delay| delay.is_lower_bound)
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
    use rashomon_checker::verdict::Guarantees;
    use rashomon_harness::plan::WorkloadName;
    use rashomon_harness::system::Profile;
    use rashomon_search::comparison::Comparison;
    use rashomon_search::comparison::plan::{Mode, SharedPlan};
    use rashomon_search::comparison::summary::{Candidate, StoreSummary};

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
        let mut store = StoreSummary::new(
            &Candidate { profile, nodes: 5, expect: None, client_programs: None },
            workload,
        );
        (store.age.reads, store.age.stale, store.cost.minority.due) = (10_000, 1, 100);
        let plan = SharedPlan {
            spare_clients: 0,
            workload,
            nemesis: "partition".parse().expect("a kind of fault"),
            schedule: None,
            roam: false,
            nodes: 5,
            concurrency: 1,
            rate: 1.0,
            full_rate: None,
            time_limit_s: 1.0,
            operation_timeout_ms: 1_000,
            seed: 1,
            runs: 1,
        };
        Comparison::new(Mode::Live, plan, String::new(), vec![store])
    }

    #[test]
    fn a_table_that_is_too_wide_continues_below_with_every_figure() {
        let table = |width| format_table(&sample_comparison(), &Look { width, ..Look::default() });
        let (full, narrow) = (table(None), table(Some(40)));
        let rows = |table: &str| table.lines().filter(|line| line.starts_with("eventual ")).count();
        assert_eq!((rows(&full), rows(&narrow)), (1, 2), "{full}{narrow}");
        assert!(narrow.lines().all(|line| line.chars().count() <= 40), "{narrow}");
        assert!(full.split_whitespace().all(|word| narrow.contains(word)), "{full}{narrow}");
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
