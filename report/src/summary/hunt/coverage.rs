//! Describes what a hunt tested, and what it did not.

use std::collections::BTreeSet;

use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_harness::internal::text::figures::{count, many};
use rashomon_search::hunt::coverage::drills::ActivityCounts;
use rashomon_search::hunt::search_space::Choices;
use rashomon_search::hunt::search_space::omission::Omission;
use rashomon_search::hunt::summary::{Covered, PointCounts};

use crate::document::table::{Column, Table};
use crate::document::text::Text;
use crate::document::{Block, Row};

/// Returns the rows of the section on coverage.
pub(crate) fn coverage_rows(covered: &Covered) -> Vec<Row> {
    let mut rows = choices_rows(covered, &covered.tested, covered.untested.clone());
    rows.extend(effective_row(covered));
    rows.extend(drills_row(&covered.activities));
    rows.extend(untested_row(covered));
    rows.extend(points_row("disk calls", covered.disk_calls));
    rows.extend(points_row("functions", covered.functions));
    let injected = match covered.crashes_tried {
        0 => "no fault was scheduled at a crash point".to_owned(),
        tried => format!(
            "{} scheduled at crash points; {} injected",
            many(tried, "fault"),
            count(covered.crashes_hit)
        ),
    };
    rows.push(Row::text("crash points", injected));
    rows
}

/// Like [`coverage_rows`], with a line in place of the table and without the details.
pub(super) fn brief_rows(covered: &Covered) -> Vec<Row> {
    let drilled = covered.activities.iter().filter(|activity| activity.runs > 0);
    let drills = format!(
        "{} of {} activities; {} of {} interrupted (see --verbose)",
        drilled.clone().count(),
        covered.activities.len(),
        count(drilled.clone().map(|activity| activity.interrupted).sum::<usize>()),
        many(drilled.map(|activity| activity.cycles).sum(), "cycle")
    );
    // The most important rows come first, because the end may be cut.
    let mut rows = Vec::from_iter(effective_row(covered));
    rows.extend((!covered.activities.is_empty()).then(|| Row::text("drills", drills)));
    rows.extend(untested_row(covered));
    rows.extend(points_row("disk calls", covered.disk_calls));
    let (mut tested, mut untested) = (covered.tested.clone(), covered.untested.clone());
    tested.patterns.clear();
    untested.patterns.clear();
    tested.faults.retain(|_| covered.untested_faults.is_empty());
    rows.extend(choices_rows(covered, &tested, untested));
    rows
}

fn choices_rows(covered: &Covered, tested: &Choices, mut untested: Choices) -> Vec<Row> {
    // The row `not tested` has the faults, with their reasons.
    untested.faults.retain(|_| covered.untested_faults.is_empty());
    let lists = tested.lists().into_iter().zip(untested.lists());
    let mut rows: Vec<Row> = lists
        .filter_map(|((title, tested), (_, untested))| choices_row(title, tested, untested))
        .collect();
    if let Some(row) = choices_row("varied", &tested.varied, &untested.varied) {
        rows.insert(rows.len().min(1), row);
    }
    rows
}

fn effective_row(Covered { effective_faults, .. }: &Covered) -> Option<Row> {
    let total: usize = effective_faults.values().sum();
    let each: Vec<String> =
        effective_faults.iter().map(|(kind, times)| format!("{kind} {}", count(*times))).collect();
    (total > 0).then(|| Row::text("took effect", format!("{}: {}", count(total), each.join(", "))))
}

fn untested_row(covered: &Covered) -> Option<Row> {
    let lines = covered.untested_faults.iter().map(|group| {
        let Omission { reason, remedy, .. } = &group.omission;
        format!("{}: {reason}; {remedy}", group.kinds.join(", "))
    });
    (!covered.untested_faults.is_empty()).then(|| Row::new("not tested", [Block::list(lines)]))
}

fn points_row(title: &str, points: PointCounts) -> Option<Row> {
    let [seen, start, tried, hit] =
        [points.seen, points.first_start_only, points.tried, points.hit].map(count);
    let line = format!(
        "{seen} crash points seen ({start} of them only during initial start-up); \
         {tried} were targeted by name, and {hit} of those were hit"
    );
    (points.seen > 0).then(|| Row::text(title, line))
}

/// Returns a table of the activities that have had drills, and a list of the others.
fn drills_row(activities: &[ActivityCounts]) -> Option<Row> {
    let (tested, untested): (Vec<_>, Vec<_>) = activities.iter().partition(|row| row.runs > 0);
    let columns = ["runs", "cycles", "interrupted", "steps", "crash points"].map(Column::numeric);
    let mut table = Table::new([Column::new("activity")].into_iter().chain(columns));
    for row in &tested {
        let figures =
            [row.runs, row.cycles, row.interrupted, row.steps_interrupted, row.crash_points];
        table.push([row.name.clone()].into_iter().chain(figures.map(count)).map(Text::from));
    }
    let names = Vec::from_iter(untested.iter().map(|row| &*row.name)).join(", ");
    let table = (!tested.is_empty()).then_some(Block::Table(table));
    let list = (!untested.is_empty()).then(|| Block::line(format!("not tested: {names}")));
    (!activities.is_empty()).then(|| Row::new("drills", table.into_iter().chain(list)))
}

/// Returns the coverage row for one list of choices, such as the workloads, unless it is empty.
fn choices_row(title: &str, tested: &BTreeSet<String>, untested: &BTreeSet<String>) -> Option<Row> {
    if tested.is_empty() && untested.is_empty() {
        return None;
    }
    // Separate the items with semicolons if they contain commas, as store settings do.
    let separator =
        if tested.iter().chain(untested).any(|name| name.contains(',')) { "; " } else { ", " };
    let (title, display): (&str, fn(&str) -> &str) = match title {
        "settings" => ("store settings", as_given),
        "sizes" => ("cluster sizes", as_given),
        "patterns" => ("fault patterns", pattern_label),
        "admin" => ("admin actions", as_given),
        _ => (title, as_given),
    };
    let list = |names: &BTreeSet<String>| {
        Vec::from_iter(names.iter().map(|name| display(name))).join(separator)
    };
    let tested = (!tested.is_empty()).then(|| list(tested));
    let untested = (!untested.is_empty()).then(|| format!("not tested: {}", list(untested)));
    Some(Row::new(title, [Block::list(tested.into_iter().chain(untested))]))
}

/// Returns the description shown for a fault pattern. `name` is the pattern's name in the hunt's
/// log.
fn pattern_label(name: &str) -> &str {
    match name {
        "repeated" => "one fault repeatedly",
        "in turn" => "different faults in turn",
        "all at once" => "all nodes down at once",
        "chain" => "staggered node failures",
        "catch-up" => "lagging node catches up",
        "membership" => "membership changes",
        "damage" => "file corruption",
        other => other,
    }
}
