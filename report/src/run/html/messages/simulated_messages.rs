//! Draws the last messages between the nodes involved in a violation, as recorded by a simulated
//! run.

use std::collections::BTreeSet;

use maud::{Html, html};
use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::results::messages::{DeliveryStatus, MessageLine};
use rashomon_harness::internal::text::figures;

use super::message_diagram::{Delivery, DiagramRow, Participant, RowSymbol, draw_message_diagram};
use crate::run::html::counterexample::displayed_operations::DisplayedOperation;

/// Renders the message diagram, if messages were recorded.
pub(crate) fn render_simulated_messages(
    messages: &[MessageLine],
    shown: &[DisplayedOperation<'_>],
) -> Html {
    let Some(first) = messages.first() else { return Html::default() };
    let mut names: BTreeSet<&String> = messages.iter().flat_map(|it| [&it.from, &it.to]).collect();
    names.extend(shown.iter().filter_map(|shown| shown.line.node.as_ref()));
    let mut names: Vec<&String> = names.into_iter().collect();
    // Sort by length first, so that n10 comes after n9.
    sort::by(&mut names, |name| (name.len(), *name));
    let lane = |name: &String| names.iter().position(|it| *it == name);
    let mut rows: Vec<DiagramRow> = messages
        .iter()
        .filter_map(|message| Some(message_row(message, lane(&message.from)?, lane(&message.to)?)))
        .collect();
    let dots =
        shown.iter().filter_map(|it| Some(operation_rows(it, lane(it.line.node.as_ref()?)?, 0)));
    rows.extend(dots.flatten());
    let lanes: Vec<Participant> =
        names.iter().map(|name| Participant { name: (*name).clone(), is_client: false }).collect();
    html! {
        p {
            "The operations of the violation, and the last messages of the nodes involved, from "
            (figures::instant(first.time_ns)) " on. Time runs downwards. Dashed arrows were not delivered."
        }
        (draw_message_diagram(&lanes, rows))
    }
}

fn message_row(message: &MessageLine, from: usize, to: usize) -> DiagramRow {
    let (class, end, outcome) = match message.fate {
        DeliveryStatus::Arrived => ("arrived", Delivery::Arrived(message.time_ns), ""),
        DeliveryStatus::Lost => ("lost", Delivery::Lost, "lost: "),
        DeliveryStatus::Cut => ("lost", Delivery::Lost, "dropped by a partition: "),
        DeliveryStatus::Held => ("lost", Delivery::Lost, "held back: "),
    };
    DiagramRow {
        at: message.time_ns,
        time: figures::instant(message.time_ns),
        class,
        mark: RowSymbol::Arrow { from, to, label: String::new(), end },
        description: format!("{outcome}{}", message.text.lines().next().unwrap_or_default()),
        details: String::new(),
    }
}

/// Returns diagram rows for an operation's invocation and completion. `origin` is the time on the
/// diagram's clock at which the history starts.
pub(crate) fn operation_rows(
    shown: &DisplayedOperation<'_>,
    lane: usize,
    origin: u64,
) -> Vec<DiagramRow> {
    let line = shown.line;
    let row = |(at, event): (Option<u64>, &str)| {
        Some(DiagramRow {
            at: at?.saturating_add(origin),
            time: figures::instant(at?),
            class: if shown.culprit { "client culprit" } else { "client" },
            mark: RowSymbol::Dot(lane),
            description: format!("{} {event}", line.label),
            details: String::new(),
        })
    };
    [(line.from_ns, "invoked"), (line.to_ns, "completed")].into_iter().filter_map(row).collect()
}
