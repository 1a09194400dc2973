//! The details that `compare --verbose` adds: every guarantee and measurement, one column per store.

use rashomon_harness::comparison::Comparison;
use rashomon_harness::comparison::hierarchy::GuaranteeSummary;
use rashomon_harness::comparison::summary::{Cost, RequestStats, Staleness, StoreSummary};
use rashomon_harness::comparison::tradeoff::{percent, writes};
use rashomon_harness::comparison::warnings::Figures::{self, Availability};
use rashomon_harness::figures::span;
use rashomon_harness::guarantees::Status;
use rashomon_harness::results::Latency;

use super::{
    common_status, differing_guarantees, format_worst_recovery, headline, marked, staleness_figure,
    store_row, unmet_guarantee_status, was_staleness_measured,
};
use crate::document::{Block, Column, Table, to_plain_text};

/// Width of the first column, which holds the row labels.
const LABEL_WIDTH: usize = 33;
/// Maximum width of a table, unless a single store needs more.
const TABLE_WIDTH: usize = 116;
/// Minimum width of a store's column.
const MIN_COLUMN_WIDTH: usize = 16;

const LEGEND: &str = "\
* the store claims this guarantee
PACELC: in a partition (P), a store favours consistency (C) or availability (A);
        else (E), it favours consistency (C) or latency (L)
";

/// Formats the detailed tables, their legend and the summary sentences.
pub(super) fn format_details(comparison: &Comparison) -> String {
    let stores = &comparison.standings;
    let mut blocks = vec![Block::line(headline(stores)), Block::Gap];
    let guarantees = differing_guarantees(stores);
    for stores in split_by_width(stores) {
        blocks.extend([Block::Table(table(stores, &guarantees)), Block::Gap]);
    }
    for (status, names) in guarantees_with_common_status(stores) {
        blocks.push(Block::line(format!("{status} in all stores: {}", names.join(", "))));
    }
    blocks.extend([
        Block::preformatted(LEGEND),
        Block::Gap,
        Block::sentences(&comparison.sentences),
    ]);
    blocks.push(Block::line(format!(
        "All stores got the same operations and faults (digest {}). Each had a pool of {} clients.",
        comparison.digest,
        comparison.plan.pool(),
    )));
    to_plain_text(&blocks)
}

/// Returns the guarantees that have the same status in all stores, grouped by that status.
fn guarantees_with_common_status(stores: &[StoreSummary]) -> Vec<(&'static str, Vec<&str>)> {
    let [first, _, ..] = stores else { return Vec::new() };
    let words =
        [(Status::Held, "held"), (Status::Violated, "not met"), (Status::Unknown, "undecided")];
    let names = |status: Status| {
        let guarantees = first.ladder.0.iter().enumerate();
        let shared = guarantees.filter(|(index, _)| common_status(stores, *index) == Some(status));
        shared.map(|(_, guarantee)| &*guarantee.name).collect::<Vec<_>>()
    };
    let groups = words.into_iter().map(|(status, word)| (word, names(status)));
    groups.filter(|(_, names)| !names.is_empty()).collect()
}

/// Splits the stores into groups whose columns fit into one table.
fn split_by_width(stores: &[StoreSummary]) -> Vec<&[StoreSummary]> {
    let (mut groups, mut first, mut width) = (Vec::new(), 0, LABEL_WIDTH);
    for (index, store) in stores.iter().enumerate() {
        let column = column_width(store);
        if width + column > TABLE_WIDTH && index > first {
            groups.push(&stores[first..index]);
            (first, width) = (index, LABEL_WIDTH);
        }
        width += column;
    }
    groups.push(&stores[first..]);
    groups
}

fn column_width(store: &StoreSummary) -> usize {
    store.name.len().max(MIN_COLUMN_WIDTH) + 2
}

fn table(stores: &[StoreSummary], guarantees: &[usize]) -> Table {
    let column = |heading: &str, width: usize| Column::new(heading).fixed_width(width - 1).gap(1);
    let columns = stores.iter().map(|store| column(&store.name, column_width(store)));
    let mut table = Table::new([column("", LABEL_WIDTH)].into_iter().chain(columns));
    let mut row = |label: &str, cell: &dyn Fn(&StoreSummary) -> String| {
        table.push(store_row(label, stores, cell));
    };
    for &index in guarantees {
        row(&stores[0].ladder.0[index].name, &|store| format_status(&store.ladder.0[index]));
    }
    row("", &|_| String::new());

    let mut cost = |label: &str, figures: Figures, cell: &dyn Fn(&Cost) -> String| {
        row(label, &|store| marked(store, figures, cell(&store.cost)));
    };
    cost("availability before faults", Availability, &|cost| percent(&cost.before));
    cost("  during faults", Availability, &|cost| percent(&cost.during));
    cost("    on the majority side", Availability, &|cost| percent(&cost.majority));
    cost("    on the minority side", Availability, &|cost| percent(&cost.minority));
    cost("    on neither side", Availability, &|cost| percent(&cost.on_neither_side()));
    cost("  after faults", Availability, &|cost| percent(&cost.after));
    cost("responses per second", Availability, &|cost| format!("{:.0}", cost.answers_per_s));
    let mut time =
        |label: &str, cell: &dyn Fn(&Cost) -> String| cost(label, Figures::Latency, cell);
    time("median latency before faults", &|cost| {
        format_latency(&cost.before, |latency| latency.p50_ns)
    });
    time("  during faults", &|cost| format_latency(&cost.during, |latency| latency.p50_ns));
    time("p99 latency before faults", &|cost| {
        format_latency(&cost.before, |latency| latency.p99_ns)
    });
    time("  during faults", &|cost| format_latency(&cost.during, |latency| latency.p99_ns));
    time("longest recovery from a fault", &|cost| {
        format_worst_recovery(cost.recovery, cost.not_recovered)
    });
    time("longest final convergence", &|cost| {
        format_worst_recovery(cost.convergence, cost.not_converged)
    });

    if !was_staleness_measured(stores) {
        return table;
    }
    let mut age = |label: &str, cell: &dyn Fn(&Staleness) -> String| {
        row(label, &|store| staleness_figure(store, cell(&store.age)));
    };
    age("stale reads", &|age| format!("{} of {}", age.stale, age.reads));
    age("staleness, p99", &|age| span(age.behind.p99_ns));
    age("  maximum", &|age| span(age.behind.max_ns));
    age("k-atomicity (writes)", &|age| writes(age.k));
    age("delta-atomicity (time)", &|age| age.delta_ns.map_or("–".into(), span));
    row("PACELC", &|store| store.reading.pacelc());
    table
}

/// Formats a guarantee's status, with the number of runs if there are several: `held 20/20 *`.
fn format_status(guarantee: &GuaranteeSummary) -> String {
    let mark = if guarantee.given { " *" } else { "" };
    let (word, runs) = match guarantee.status() {
        Status::Unknown => return format!("undecided{mark}"),
        Status::Held => ("held", guarantee.held),
        Status::Violated => (unmet_guarantee_status(guarantee), guarantee.violated),
    };
    match guarantee.held + guarantee.violated + guarantee.unknown {
        1 => format!("{word}{mark}"),
        total => format!("{word} {runs}/{total}{mark}"),
    }
}

fn format_latency(requests: &RequestStats, quantile: impl Fn(&Latency) -> u64) -> String {
    requests.latency.as_ref().map_or("–".into(), |latency| span(quantile(latency)))
}
