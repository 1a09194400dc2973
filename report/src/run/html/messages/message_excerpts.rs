//! Draws diagrams of the network messages that were recorded during a run. If there are many, only
//! excerpts are shown, to limit the size of the page.

use std::collections::BTreeSet;

use maud::{Html, html};
use rashomon_checker::VerdictKind;
use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_checker::internal::verdict::guarantees::first_violated;
use rashomon_harness::internal::text::figures::{count, instant, many, span};

use super::message_diagram::{Delivery, DiagramRow, Participant, RowSymbol, draw_message_diagram};
use super::message_record::{MessageRecord, RecordedMessage};
use super::simulated_messages::operation_rows;
use crate::document::wording::faults::fault_label;
use crate::run::html::Page;
use crate::run::html::counterexample::displayed_operations::DisplayedOperation;
use crate::run::html::timeline::operations::Operations;

/// Maximum number of messages for a run to be shown in full. For a longer run, the excerpt from its
/// start has half this many.
const MAX_MESSAGES_SHOWN_IN_FULL: usize = 2_000;
/// Number of messages in an excerpt, such as the one around the first error.
const EXCERPT_MESSAGES: usize = 200;
/// Total number of messages shown around a counterexample, and the maximum number before or after
/// each invocation or completion.
const COUNTEREXAMPLE_MESSAGES: usize = 1_200;
const MAX_MESSAGES_PER_SIDE: usize = 40;
/// Largest cluster for which all messages around a counterexample are shown. For larger ones, only
/// the messages of the nodes involved are.
const MAX_NODES_UNFILTERED: usize = 5;
/// Maximum total length of the message bodies in one diagram. The longest bodies are truncated to
/// fit.
const MAX_TOTAL_BODY_BYTES: usize = 200_000;

/// Renders the message diagrams, if the run recorded messages.
pub(crate) fn render_recorded_messages(
    page: &Page<'_>,
    shown: &[DisplayedOperation<'_>],
    operations: &Operations,
) -> Html {
    let record = operations.directory().map(MessageRecord::read).unwrap_or_default();
    let all = &record.messages;
    if all.is_empty() && record.gaps.is_empty() {
        return Html::default();
    }
    let is_violation = page.verdict == VerdictKind::Violation;
    let evidence =
        if is_violation { violating_operations(page, shown, operations) } else { Vec::new() };
    let view = ExcerptRenderer { record: &record, page, evidence: &evidence };
    let mut excerpts = Vec::new();
    let mut add = |title: &str, indices: Vec<usize>| {
        if !indices.is_empty() {
            excerpts.push((title.to_owned(), indices));
        }
    };
    let (title, indices) = view.counterexample_excerpt();
    add(&title, indices);
    let start = record.first_index_at_time(0);
    let is_whole = all.len() - start <= MAX_MESSAGES_SHOWN_IN_FULL;
    let around = |index: Option<usize>| {
        let first = index.map(|index| index.saturating_sub(EXCERPT_MESSAGES / 2));
        first.map_or(Vec::new(), |first| (first..all.len()).take(EXCERPT_MESSAGES).collect())
    };
    if is_whole {
        add("The whole run", (start..all.len()).collect());
    } else {
        add("The start of the run", (start..start + MAX_MESSAGES_SHOWN_IN_FULL / 2).collect());
        add("Around the first error", around(all.iter().position(RecordedMessage::is_error)));
        add(
            "Around the first lost message",
            around(all.iter().position(|it| it.end == Delivery::Lost)),
        );
        add("The end of the run", (all.len() - EXCERPT_MESSAGES..all.len()).collect());
    }
    add("Setup, before the first operation", (0..start.min(EXCERPT_MESSAGES)).collect());
    html! {
        (view.render_introduction())
        @for (position, (title, indices)) in excerpts.iter().enumerate() {
            details open[position == 0] {
                summary { (title) " (" (many(indices.len(), "message")) ")" }
                (view.render_diagram(indices))
            }
        }
    }
}

/// Returns the operations that prove the violation. The transactions of a dependency cycle are
/// looked up by line number.
fn violating_operations<'a>(
    page: &Page<'_>,
    shown: &[DisplayedOperation<'a>],
    operations: &'a Operations,
) -> Vec<DisplayedOperation<'a>> {
    let mut claimed = page.guarantees.iter().filter(|row| row.given);
    if let Some(cycle) = claimed.find_map(|row| row.transactions.as_ref()) {
        return operations_at_lines(
            &cycle.transactions.iter().map(|it| it.line).collect(),
            operations,
        );
    }
    if page.claims_linearizability() {
        return shown.to_vec();
    }
    // `shown` may be a linearizability counterexample although the store does not claim
    // linearizability, so use the counterexample of the violated guarantee.
    let lines = first_violated(page.guarantees).into_iter().flat_map(|row| &row.operations);
    operations_at_lines(&lines.map(|it| it.line).collect(), operations)
}

fn operations_at_lines<'a>(
    lines: &BTreeSet<u32>,
    operations: &'a Operations,
) -> Vec<DisplayedOperation<'a>> {
    let is_named = |it: &&OperationLine| lines.contains(&it.line) || lines.contains(&it.end_line);
    let named = operations.lines().iter().filter(is_named).take(EXCERPT_MESSAGES / 2);
    named.map(DisplayedOperation::plain).collect()
}

fn is_client(name: &str) -> bool {
    name.strip_prefix('c').is_some_and(|rest| rest.bytes().all(|byte| byte.is_ascii_digit()))
}

struct ExcerptRenderer<'a> {
    record: &'a MessageRecord,
    page: &'a Page<'a>,
    evidence: &'a [DisplayedOperation<'a>],
}

impl ExcerptRenderer<'_> {
    fn render_introduction(&self) -> Html {
        let all = &self.record.messages;
        let lost = all.iter().filter(|it| it.end == Delivery::Lost).count();
        let errors = all.iter().filter(|it| it.is_error()).count();
        let reasons: BTreeSet<_> = self.record.gaps.values().collect();
        html! {
            p {
                (many(all.len(), "message")) " in " code { "messages/" } ": " (count(lost)) " lost, "
                (many(errors, "error")) ". Time runs downwards. Hover over a message to see its body. "
                "Client messages are blue, errors are magenta, and lost messages are orange and end in a cross."
                @for reason in reasons.into_iter().take(5) {
                    " " strong { "Some messages were not recorded: " (reason) "." }
                }
            }
        }
    }

    /// Returns a title, and the indices of the messages around each invocation and completion in
    /// the counterexample.
    fn counterexample_excerpt(&self) -> (String, Vec<usize>) {
        let MessageRecord { messages, nodes, .. } = self.record;
        let mut title = "Around the counterexample".to_owned();
        let is_filtered = nodes.len() > MAX_NODES_UNFILTERED;
        if is_filtered {
            title += ", only for the nodes involved";
        }
        let side =
            (COUNTEREXAMPLE_MESSAGES / (4 * self.evidence.len().max(1))).min(MAX_MESSAGES_PER_SIDE);
        let mut chosen = BTreeSet::new();
        for DisplayedOperation { line, .. } in self.evidence {
            let node = line
                .node
                .as_ref()
                .filter(|_| is_filtered)
                .map(|it| self.record.message_name_of_node(it));
            let is_relevant = |index: &usize| {
                let message = &messages[*index];
                node.is_none_or(|node| message.sender() == node || message.dest == node)
            };
            for time in [line.from_ns, line.to_ns].into_iter().flatten() {
                let index = self.record.first_index_at_time(time);
                let before = (self.record.first_index_at_time(0)..index).rev();
                chosen.extend(before.filter(is_relevant).take(side));
                chosen.extend((index..messages.len()).filter(is_relevant).take(side));
            }
        }
        (title, chosen.into_iter().collect())
    }

    /// Draws the messages at `indices`, which must be ascending and non-empty.
    fn render_diagram(&self, indices: &[usize]) -> Html {
        let MessageRecord { messages, origin, nodes, gaps } = self.record;
        let chosen: Vec<&RecordedMessage> = indices.iter().map(|index| &messages[*index]).collect();
        let mut names: Vec<&str> = chosen.iter().flat_map(|it| [it.sender(), &it.dest]).collect();
        names.extend(nodes.values().map(String::as_str));
        // Order the participants as clients, then nodes, then other services. Compare lengths
        // first, so that n10 comes after n9.
        let is_node = |name: &str| nodes.values().any(|node| node == name);
        names.sort_by_cached_key(|name| (!is_client(name), !is_node(name), name.len(), *name));
        names.dedup();
        let lane = |name: &str| names.iter().position(|it| *it == name);

        let max_body_chars = max_body_length(chosen.iter().map(|it| it.body.len()).collect());
        let mut rows = Vec::new();
        for (position, (&index, message)) in indices.iter().zip(&chosen).enumerate() {
            if let Some(previous) = position.checked_sub(1).map(|position| indices[position]) {
                let skipped = index - previous - 1;
                // Showing only some nodes' messages leaves many short gaps. Do not add a row for
                // each such gap, because the diagram's title already mentions the filter.
                let is_notable = skipped > MAX_MESSAGES_PER_SIDE
                    || skipped > 0 && nodes.len() <= MAX_NODES_UNFILTERED;
                let note = match gaps.range(previous + 1..=index).next() {
                    Some((_, reason)) => Some(format!("messages are missing: {reason}")),
                    None => is_notable.then(|| format!("{} not shown", many(skipped, "message"))),
                };
                let at = messages[previous].sent;
                rows.extend(note.map(|description| separator_row(at, String::new(), description)));
            }
            let ends = lane(message.sender()).zip(lane(&message.dest));
            rows.extend(ends.map(|ends| self.message_row(message, ends, max_body_chars)));
        }

        // An operation's completion is recorded just after its response message, so extend the time
        // range to the next message.
        let (first, last) = (indices[0], indices[indices.len() - 1]);
        let from = first.checked_sub(1).map_or(0, |index| messages[index].sent);
        let to = messages.get(last + 1).map_or(u64::MAX, |message| message.sent);
        let mut notes = Vec::new();
        for shown in self.evidence {
            let lane = shown
                .line
                .node
                .as_ref()
                .and_then(|node| lane(self.record.message_name_of_node(node)));
            notes.extend(lane.into_iter().flat_map(|lane| operation_rows(shown, lane, *origin)));
        }
        for fault in self.page.coverage.actual_faults() {
            for (time, event) in [(Some(fault.from_ns), "fault"), (fault.to_ns, "healed")] {
                let description = format!("{event}: {}", fault_label(fault));
                notes.extend(
                    time.map(|it| {
                        separator_row(it.saturating_add(*origin), instant(it), description)
                    }),
                );
            }
        }
        rows.extend(
            notes
                .into_iter()
                .filter(|row| (from..=to).contains(&row.at))
                .take(MAX_MESSAGES_SHOWN_IN_FULL),
        );
        let lanes =
            names.iter().map(|it| Participant { name: (*it).to_owned(), is_client: is_client(it) });
        draw_message_diagram(&lanes.collect::<Vec<_>>(), rows)
    }

    fn message_row(
        &self,
        message: &RecordedMessage,
        (from, to): (usize, usize),
        max_body_chars: usize,
    ) -> DiagramRow {
        let RecordedMessage { id, sent, src, dest, body, bytes, end, .. } = message;
        let class = match end {
            Delivery::Lost => "lost",
            _ if message.is_error() => "error",
            _ if is_client(src) || is_client(dest) => "outer",
            _ => "inner",
        };
        let outcome = match end {
            Delivery::Arrived(at) => format!("delivered after {}", span(at.saturating_sub(*sent))),
            Delivery::Lost => format!("lost: {}", message.reason),
            Delivery::Unknown => "no delivery was recorded".to_owned(),
        };
        let via = message.via.as_ref().map_or(String::new(), |via| format!(" via {via}"));
        let visible = truncate_with_ellipsis(body, max_body_chars);
        let mut details = format!("#{id} {src} → {dest}{via}, {outcome}\n{visible}");
        if visible != *body || body.len() < *bytes {
            details += &format!("\n(truncated: the full body has {})", many(*bytes, "byte"));
        }
        let time = match sent.checked_sub(self.record.origin) {
            Some(time) => instant(time),
            None => format!("-{}", instant(self.record.origin - sent)),
        };
        let prefix = if *end == Delivery::Lost { "lost: " } else { "" };
        DiagramRow {
            at: *sent,
            time,
            class,
            mark: RowSymbol::Arrow { from, to, label: message.kind.clone(), end: *end },
            description: format!("{prefix}{src}→{dest} {visible}"),
            details,
        }
    }
}

fn separator_row(at: u64, time: String, description: String) -> DiagramRow {
    DiagramRow {
        at,
        time,
        class: "rule",
        mark: RowSymbol::Rule,
        description,
        details: String::new(),
    }
}

/// Returns the largest length to which message bodies can be truncated so that their total fits
/// into [`MAX_TOTAL_BODY_BYTES`]. `lengths` are their full lengths.
fn max_body_length(mut lengths: Vec<usize>) -> usize {
    lengths.sort_unstable();
    let mut left = MAX_TOTAL_BODY_BYTES;
    for (index, length) in lengths.iter().enumerate() {
        let share = left / (lengths.len() - index);
        if *length > share {
            return share;
        }
        left -= length;
    }
    MAX_TOTAL_BODY_BYTES
}
