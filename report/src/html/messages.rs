//! Draws the messages that a simulated run records with a violation: the last ones between the
//! nodes involved.

use std::collections::BTreeSet;

use super::diagram::{Delivery, Lane, Mark, Row, draw};
use super::shown::Shown;
use rashomon_harness::figures;
use rashomon_harness::results::{DeliveryStatus, MessageLine};

/// Renders the section. Returns an empty string if no messages were recorded.
pub(super) fn section(messages: &[MessageLine], shown: &[Shown<'_>]) -> String {
    let Some(first) = messages.first() else { return String::new() };
    let names: BTreeSet<&String> = messages.iter().flat_map(|it| [&it.from, &it.to]).collect();
    let mut names: Vec<&String> = names.into_iter().collect();
    // Sort by length first, so that n10 comes after n9.
    names.sort_by_key(|name| (name.len(), *name));
    let lane = |name: &String| names.iter().position(|it| *it == name);
    let mut rows: Vec<Row> = messages
        .iter()
        .filter_map(|message| Some(arrow(message, lane(&message.from)?, lane(&message.to)?)))
        .collect();
    let dots =
        shown.iter().filter_map(|it| Some(operation_rows(it, lane(it.line.node.as_ref()?)?, 0)));
    rows.extend(dots.flatten().filter(|row| row.at >= first.time_ns));
    let lanes: Vec<Lane> =
        names.iter().map(|name| Lane { name: (*name).clone(), is_client: false }).collect();
    format!(
        "<section id=\"messages\"><h2>Messages between nodes</h2>\
         <p>The last messages up to the violation. Dashed arrows were not delivered.</p>{}</section>",
        draw(&lanes, rows)
    )
}

fn arrow(message: &MessageLine, from: usize, to: usize) -> Row {
    let (class, end, outcome) = match message.fate {
        DeliveryStatus::Arrived => ("arrived", Delivery::Arrived(message.time_ns), ""),
        DeliveryStatus::Lost => ("lost", Delivery::Lost, "lost: "),
        DeliveryStatus::Cut => ("lost", Delivery::Lost, "dropped by a partition: "),
        DeliveryStatus::Held => ("lost", Delivery::Lost, "held back: "),
    };
    Row {
        at: message.time_ns,
        time: figures::instant(message.time_ns),
        class,
        mark: Mark::Arrow { from, to, label: String::new(), end },
        description: format!("{outcome}{}", message.text),
        details: String::new(),
    }
}

/// Returns rows for an operation's invocation and completion. `origin` is the diagram time that
/// corresponds to time zero in the history.
pub(super) fn operation_rows(shown: &Shown<'_>, lane: usize, origin: u64) -> Vec<Row> {
    let line = shown.line;
    let row = |(at, event): (Option<u64>, &str)| {
        Some(Row {
            at: at?.saturating_add(origin),
            time: figures::instant(at?),
            class: if shown.culprit { "client culprit" } else { "client" },
            mark: Mark::Dot(lane),
            description: format!("{} {event}", line.label),
            details: String::new(),
        })
    };
    [(line.from_ns, "invoked"), (line.to_ns, "completed")].into_iter().filter_map(row).collect()
}
