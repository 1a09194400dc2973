//! The section that shows the statements or requests that were sent: those of the counterexample's
//! operations, and one example of every other kind of operation and admin action.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_harness::internal::run_files::transcript::{Purpose, Sent};
use rashomon_harness::internal::text::figures::instant;

use super::Example;
use super::page::{Page, abbreviate};
use crate::run::client_name::client_name;

/// Maximum number of operations that are shown from a counterexample, and of other examples.
const MAX_OPERATIONS: usize = 12;
/// Maximum number of requests that are shown for one operation.
const MAX_REQUESTS: usize = 24;
/// Minimum length of a repetition that is abbreviated, such as the padding of a large value.
const MIN_PADDING_BYTES: usize = 64;
/// The period of padding, in bytes. Base64 turns a repeated byte into four repeated characters.
const PADDING_PERIOD: usize = 4;

pub(super) fn write(page: &mut Page, example: &Example<'_>) {
    let mut proof = example.results.proof();
    sort::by(&mut proof, |operation| operation.call);
    let times: BTreeSet<u64> = proof.iter().filter_map(|it| it.from_ns).collect();
    let (mut of_proof, mut examples) = (BTreeMap::new(), BTreeMap::new());
    for sent in Sent::read(example.directory) {
        let name = sent.what.split(' ').next().unwrap_or_default().to_owned();
        match sent.purpose {
            Purpose::Time(time) if times.contains(&time) => _ = of_proof.insert(time, sent),
            Purpose::Time(_) => _ = examples.entry((false, name)).or_insert(sent),
            Purpose::Fault(_) => {
                // An action that failed may have sent only its first request.
                let distinct = |it: &Sent| BTreeSet::from_iter(&it.requests).len().min(2);
                if examples
                    .get(&(true, name.clone()))
                    .is_none_or(|it| distinct(it) < distinct(&sent))
                {
                    examples.insert((true, name), sent);
                }
            }
        }
    }
    if proof.is_empty() && examples.is_empty() {
        return;
    }
    page.heading(2, "Requests");
    if !proof.is_empty() {
        page.paragraph(
            "The operations that prove the violation, in the order in which they began. Each has \
             the values or the error that its client recorded, followed by its requests.",
        );
        // The last operations usually show the anomaly.
        let omitted = proof.len().saturating_sub(MAX_OPERATIONS);
        for (index, operation) in proof.iter().enumerate() {
            if (MAX_OPERATIONS / 2..MAX_OPERATIONS / 2 + omitted).contains(&index) {
                continue;
            }
            page.paragraph(describe_operation(
                page,
                operation,
                example.timeline.error_of(operation),
            ));
            if let Some(sent) = operation.from_ns.and_then(|time| of_proof.get(&time)) {
                write_requests(page, sent);
            }
        }
        if omitted > 0 {
            page.paragraph(format!("{omitted} operations in the middle are omitted."));
        }
        if of_proof.len() < times.len() {
            page.paragraph("Some of their requests were not recorded.");
        }
    }
    let is_shown = |name: &str| of_proof.values().any(|it| it.what.split(' ').next() == Some(name));
    examples.retain(|(is_admin, name), _| *is_admin || !is_shown(name));
    for ((is_admin, _), sent) in examples.iter().rev().take(MAX_OPERATIONS).rev() {
        let kind = if *is_admin { "The action" } else { "An example of an operation," };
        page.paragraph(format!("{kind} {}:", page.code(&sent.what)));
        write_requests(page, sent);
    }
}

fn describe_operation(page: &Page, operation: &OperationLine, error: Option<&str>) -> String {
    let key = operation.key.iter().map(|key| format!(" on key {}", page.code(key)));
    let node = operation.node.iter().map(|node| format!(" at {}", page.escape(node)));
    let from = operation.from_ns.map(|time| format!(", sent at {}", instant(time)));
    let to = operation.to_ns.map_or(String::new(), |time| format!(" at {}", instant(time)));
    let outcome = match operation.outcome {
        Outcome::Ok => format!("acknowledged{to}"),
        Outcome::Fail => format!("failed{to}"),
        Outcome::Info => "outcome unknown".to_owned(),
    };
    let error = error
        .map_or(String::new(), |it| format!(", with the error {}", page.code(&abbreviate(it))));
    format!(
        "Line {} of the history, {}: {}{}, {outcome}{error}.",
        operation.display_line(),
        page.escape(&client_name(operation)),
        page.code(&abbreviate(&operation.label)),
        key.chain(node).chain(from).collect::<String>()
    )
}

fn write_requests(page: &mut Page, sent: &Sent) {
    let describe = |equal: &[String]| match (abbreviate_padding(&equal[0]), equal.len()) {
        (request, 1) => request,
        (request, times) => format!("{request}\n… sent {times} times in a row"),
    };
    let requests: Vec<String> = sent.requests.chunk_by(|a, b| a == b).map(describe).collect();
    let omitted = requests.len().saturating_sub(MAX_REQUESTS);
    let note = (omitted > 0).then(|| format!("… {omitted} earlier requests\n"));
    let response =
        sent.response.as_ref().map(|response| format!("\n→ {}", abbreviate_padding(response)));
    let text =
        note.unwrap_or_default() + &requests[omitted..].join("\n") + &response.unwrap_or_default();
    page.fold_if_long("Requests", &text, |page| page.block("text", &text));
}

/// Replaces each long repetition in `request` with its start and a remark.
fn abbreviate_padding(request: &str) -> String {
    let (mut text, mut rest) = (String::new(), request);
    while let Some(first) = rest.chars().next() {
        let pairs = rest.bytes().zip(rest.bytes().skip(PADDING_PERIOD));
        let repeated = pairs.take_while(|(a, b)| a == b && a.is_ascii()).count();
        if repeated >= MIN_PADDING_BYTES {
            text.extend([&rest[..2 * PADDING_PERIOD], "…(padding)…"]);
            rest = &rest[repeated + PADDING_PERIOD..];
        } else {
            text.push(first);
            rest = &rest[first.len_utf8()..];
        }
    }
    text
}
