//! The sections of a comparison's page whose tables have one column per store.

use rashomon_harness::comparison::anomalies::{AnomalyCount, AnomalyKind};
use rashomon_harness::comparison::hierarchy::GuaranteeSummary;
use rashomon_harness::comparison::summary::{Availability, Cost, RequestStats, StoreSummary};
use rashomon_harness::comparison::tradeoff::{Choice, percent, writes};
use rashomon_harness::figures::{count, many, span};
use rashomon_harness::guarantees::Status;
use rashomon_harness::results::Latency;

use crate::comparison::{
    differing_guarantees, format_interval, format_worst_recovery, gentle_load_note, sticky_notes,
    store_row, unmet_guarantee_status,
};
use crate::document::{Block, Cell, Column, Table, Text};

/// Minimum number of runs for showing an anomaly rate. With fewer, its confidence interval is too
/// wide to be useful.
const MIN_RUNS_FOR_RATE: u64 = 10;

/// Returns the identifier of the section with the example of a store's anomaly.
pub(super) fn anomaly_id(column: usize, row: usize) -> String {
    format!("anomaly-{column}-{row}")
}

/// Returns the identifier of the section with a store's counterexample to a guarantee.
pub(super) fn counterexample_id(column: usize, row: usize) -> String {
    format!("example-{column}-{row}")
}

/// Returns a table without rows, whose first column has the heading `first`.
fn store_table(first: &str, stores: &[StoreSummary]) -> Table {
    let headings = [first].into_iter().chain(stores.iter().map(|store| store.name.as_str()));
    Table::new(headings.map(Column::new)).with_class("stores")
}

/// Returns the count of each anomaly with a link to its example, unless all counts are zero.
pub(super) fn anomalies(stores: &[StoreSummary]) -> Option<Block> {
    if stores.iter().flat_map(|store| &store.anomalies).all(|anomaly| anomaly.count == 0) {
        return None;
    }
    let mut table = store_table("Anomaly", stores);
    for kind in AnomalyKind::ALL {
        let name = Text::strong(kind.noun()) + Text::line_break() + Text::small(kind.description());
        let cells = stores.iter().enumerate();
        let cells = cells.map(|(column, store)| anomaly_cell(store, kind, column));
        table.push([Cell::from(name)].into_iter().chain(cells));
    }
    let mut blocks = vec![Block::Table(table)];
    if stores.iter().any(|store| !store.contention_runs.is_empty()) {
        blocks.push(Block::note(
            "Counted in a separate run under contention, in which clients move between nodes and \
             update the same few keys.",
        ));
    }
    Some(Block::section_with_id("anomalies", "What clients noticed", blocks))
}

fn anomaly_cell(store: &StoreSummary, kind: AnomalyKind, column: usize) -> Cell {
    let Some(row) = store.anomalies.iter().position(|anomaly| anomaly.kind == kind) else {
        return Cell::classed("unsure", "not counted");
    };
    let found = &store.anomalies[row];
    let times = count(found.count as usize);
    match found {
        AnomalyCount { count: 0, .. } => Cell::classed("held", "none"),
        AnomalyCount { example: None, .. } => Cell::classed("broken", times),
        _ => Cell::classed("broken", Text::link_to_section(&anomaly_id(column, row), times)),
    }
}

pub(super) fn guarantees(stores: &[StoreSummary]) -> Block {
    let all = stores.first().map_or(0, |store| store.ladder.0.len());
    let differing = differing_guarantees(stores);
    let identical: Vec<usize> = (0..all).filter(|row| !differing.contains(row)).collect();
    let mut blocks = vec![match differing.is_empty() {
        true => Block::paragraph("Every guarantee has the same result in all stores."),
        false => guarantee_table(stores, &differing),
    }];
    if !identical.is_empty() {
        let others = many(identical.len(), "guarantee");
        let summary = format!("{others} with the same result in all stores");
        blocks.push(Block::fold(summary, [guarantee_table(stores, &identical)]));
    }
    let mut note = Text::strong("●")
        + " The store claims this guarantee, so the test fails if it does not hold. Other \
           guarantees are shown for information. Links lead to a minimal counterexample.";
    if stores.iter().any(|store| store.runs.len() as u64 >= MIN_RUNS_FOR_RATE) {
        note += " The anomaly rate is a 95 % confidence interval for the share of runs with a \
                 counterexample.";
    }
    if gentle_load_note(stores).is_some() {
        note += " A gentle load can miss anomalies, so a store may not have a guarantee that held.";
    }
    for sticky in sticky_notes(stores) {
        note += format!(" {sticky}.");
    }
    blocks.push(Block::note(note));
    Block::section("Guarantees", blocks)
}

/// Returns a table of the guarantees whose indices are `rows`.
fn guarantee_table(stores: &[StoreSummary], rows: &[usize]) -> Block {
    let mut table = store_table("Guarantee", stores);
    for &row in rows {
        let name = Text::term(&stores[0].ladder.0[row].name);
        let cells = stores.iter().enumerate().map(|(column, store)| {
            guarantee_cell(&store.ladder.0[row], &counterexample_id(column, row))
        });
        table.push([Cell::from(name)].into_iter().chain(cells));
    }
    Block::Table(table)
}

/// `example_id` identifies the section that has the counterexample, if there is one.
fn guarantee_cell(guarantee: &GuaranteeSummary, example_id: &str) -> Cell {
    let all = guarantee.held + guarantee.violated + guarantee.unknown;
    let (class, mut text) = match guarantee.status() {
        Status::Held => ("held", Text::from(format!("held in {}/{all} runs", guarantee.held))),
        Status::Unknown => ("unsure", Text::from("undecided")),
        Status::Violated => {
            let class = if guarantee.given { "broken promised" } else { "broken" };
            let status = unmet_guarantee_status(guarantee);
            let words = format!("{status} in {}/{all} runs", guarantee.violated);
            (class, Text::link_to_section(example_id, words))
        }
    };
    if guarantee.given {
        text += Text::from(" ") + Text::strong("●").with_tooltip("claimed by the store");
    }
    if let Some(rate) = guarantee.broken_rate.filter(|_| all >= MIN_RUNS_FOR_RATE) {
        text += Text::line_break() + Text::small(format!("anomaly rate {}", format_interval(rate)));
    }
    Cell::classed(class, text).with_tooltip(guarantee.doubt.as_deref().unwrap_or_default())
}

pub(super) fn measurements(stores: &[StoreSummary]) -> Block {
    let mut table = store_table("", stores);
    let mut share = |label: String, requests: &dyn Fn(&StoreSummary) -> &RequestStats| {
        table.push(store_row(&label, stores, |store| format_availability(requests(store))));
    };
    for (when, of) in MEASUREMENT_PHASES {
        share(format!("Availability {when}"), &|store| of(&store.cost));
    }
    for (when, of) in FAULT_PHASES {
        share(format!("Reads served {when}"), &|store| of(&store.reads));
        share(format!("Writes served {when}"), &|store| of(&store.writes));
    }
    let mut row = |label: &str, figure: &dyn Fn(&StoreSummary) -> String| {
        table.push(store_row(label, stores, figure));
    };
    for (when, of) in MEASUREMENT_PHASES {
        row(&format!("Latency {when}"), &|store| format_quantiles(of(&store.cost).latency));
    }
    row("Responses per second", &|store| format!("{:.0}", store.cost.answers_per_s));
    row("Requests not sent (all clients busy)", &|store| {
        let Cost { before, during, after, .. } = &store.cost;
        count((before.left_out + during.left_out + after.left_out) as usize)
    });
    row("Time to recover from a fault (maximum)", &|store| {
        format_worst_recovery(store.cost.recovery, store.cost.not_recovered)
    });
    row("Time to converge at the end (maximum)", &|store| {
        format_worst_recovery(store.cost.convergence, store.cost.not_converged)
    });
    row("Stale reads", &|store| {
        format!("{} of {}", count(store.age.stale as usize), count(store.age.reads as usize))
    });
    row("Staleness in time (median / p99 / maximum)", &|store| {
        format_quantiles(Some(store.age.behind))
    });
    row("Staleness in writes (median / p99 / maximum)", &|store| {
        let [median, p99, max] = store.age.versions;
        format!("{median} / {p99} / {max}")
    });
    row("k-atomicity: each read returns one of the last k writes", &|store| writes(store.age.k));
    row("Δ-atomicity: each read is stale by at most the time Δ", &|store| {
        store.age.delta_ns.map_or("–".into(), span)
    });
    row("Favours during a partition", &|store| trade_off_label(store.reading.partition).to_owned());
    row("Favours without faults", &|store| trade_off_label(store.reading.calm).to_owned());
    let note = Block::note(
        "Latencies are median / p99 / maximum. Each client has a home node, and during a partition \
         it reaches only the nodes on that side. If all clients of a node were busy when a request \
         should have been sent, the request counts as not served. The last two rows are derived \
         from the rows above.",
    );
    Block::section("Availability, latency and staleness", [Block::Table(table), note])
}

type PhaseSelector<T> = fn(&T) -> &RequestStats;

const FAULT_PHASES: [(&str, PhaseSelector<Availability>); 3] = [
    ("during faults", |requests| &requests.during),
    ("on the majority side", |requests| &requests.majority),
    ("on the minority side", |requests| &requests.minority),
];

const MEASUREMENT_PHASES: [(&str, PhaseSelector<Cost>); 5] = [
    ("before faults", |cost| &cost.before),
    ("during faults", |cost| &cost.during),
    ("after faults", |cost| &cost.after),
    ("on the majority side", |cost| &cost.majority),
    ("on the minority side", |cost| &cost.minority),
];

fn format_availability(share: &RequestStats) -> Text {
    let counts = format!("{} of {}", count(share.answered as usize), count(share.due as usize));
    Text::from(percent(share)) + " " + Text::small(counts)
}

fn format_quantiles(latency: Option<Latency>) -> String {
    let figures =
        |latency: Latency| [latency.p50_ns, latency.p99_ns, latency.max_ns].map(span).join(" / ");
    latency.map_or("–".into(), figures)
}

fn trade_off_label(choice: Choice) -> &'static str {
    match choice {
        Choice::Consistency => "consistency",
        Choice::Availability => "availability",
        Choice::Latency => "latency",
        Choice::Both => "no trade-off observed",
        Choice::Neither => "neither",
        Choice::Untested => "not tested",
        Choice::Busy => "too few responses to classify",
    }
}
