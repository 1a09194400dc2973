//! Convergence: once all faults are healed and writes have stopped, every node returns the same
//! value.
//!
//! Follows Burckhardt, "Principles of Eventual Consistency" (2014), chapter 5: replicas that have
//! seen the same updates return the same value (strong convergence), and every replica eventually
//! sees all updates (eventual visibility). The check compares the last final read of each key at
//! each node.

use std::borrow::Cow;

use super::objects::{Kind, Object, Objects, Read};
use super::{Finding, Tally, Violation};
use crate::history::{OpId, ValueId};

pub(super) fn check(objects: &Objects<'_>) -> Finding {
    if !objects.has_final_reads {
        return no_final_reads();
    }
    let mut tally = Tally::default();
    for object in &objects.all {
        let reads = object.final_reads();
        if reads.len() < 2 {
            continue;
        }
        if let Some(why) = object.unsupported_reason() {
            tally.mark_unknown(|| format!("{}{why}", objects.prefix(object)));
            continue;
        }
        tally.tested += reads.len() as u64;
        if let Some(violation) = find_divergence(objects, object, &reads) {
            return Finding::Violated(violation);
        }
    }
    if tally.tested == 0 {
        tally.mark_unknown(|| super::NOT_READ_TWICE.to_owned());
    }
    tally.finish()
}

/// Returns the finding for a guarantee that needs final reads when the history has none.
pub(super) fn no_final_reads() -> Finding {
    let mark = super::FINAL_READS;
    Finding::Unknown { why: format!("the history has no final reads: no event `{mark}`") }
}

fn find_divergence(
    objects: &Objects<'_>,
    object: &Object<'_>,
    reads: &[&Read<'_>],
) -> Option<Violation> {
    // Each distinct result, with the reads that returned it.
    let mut results: Vec<(ReadResult<'_>, Vec<&Read<'_>>)> = Vec::new();
    for read in reads {
        let result = normalise(object, read);
        match results.iter_mut().find(|(known, _)| *known == result) {
            Some((_, nodes)) => nodes.push(read),
            None => results.push((result, vec![read])),
        }
    }
    if results.len() < 2 {
        return None;
    }
    let proof: Vec<OpId> = results.iter().map(|(_, reads)| reads[0].span.id).collect();
    if object.kind == (Kind::Collection { is_ordered: false }) {
        let prefix = objects.prefix(object);
        return Some(Violation::new(
            format!("{prefix}{}", describe_difference(objects, &results)),
            proof,
        ));
    }
    let clauses = results.iter().map(|(_, reads)| {
        let nodes: Vec<String> = reads.iter().map(|read| source(objects, read)).collect();
        let operation = objects.history.operation(reads[0].span.id);
        let place = operation.return_place().unwrap_or(operation.call_place());
        format!("{} returned {} ({place})", nodes.join(", "), operation.output())
    });
    let clauses = clauses.collect::<Vec<_>>().join(", but ");
    Some(Violation::new(
        format!("{}the final reads disagree: {clauses}", objects.prefix(object)),
        proof,
    ))
}

/// Returns the name of the node that served `read`, or of its client if the history does not record
/// the node.
fn source(objects: &Objects<'_>, read: &Read<'_>) -> String {
    let client = || objects.history.operation(read.span.id).client();
    read.node.map_or_else(client, crate::text::one_line)
}

/// Describes one element on which the nodes disagree, because whole sets are too long to print.
fn describe_difference(
    objects: &Objects<'_>,
    results: &[(ReadResult<'_>, Vec<&Read<'_>>)],
) -> String {
    let (one, other) = (&results[0].0.0, &results[1].0.0);
    let lacks = |set: &[ValueId], value: &ValueId| set.binary_search(value).is_err();
    let only_in_one = one.iter().filter(|value| lacks(other, value));
    let element = only_in_one.chain(other.iter().filter(|value| lacks(one, value))).next();
    // If the sets have the same elements, they differ in the number of duplicates.
    let element =
        element.or(one.iter().chain(other.iter()).next()).copied().unwrap_or(ValueId::NIL);
    let sides = [false, true].map(|is_missing| {
        let is_on_side =
            |result: &&(ReadResult<'_>, Vec<&Read<'_>>)| lacks(&result.0.0, &element) == is_missing;
        let reads = results.iter().filter(is_on_side).flat_map(|(_, reads)| reads);
        let clauses = reads.map(|read| {
            let operation = objects.history.operation(read.span.id);
            let place = operation.return_place().unwrap_or(operation.call_place());
            format!("{} ({place})", source(objects, read))
        });
        clauses.collect::<Vec<_>>().join(", ")
    });
    let [have, lack] = sides;
    let value = objects.value(element);
    match lack.is_empty() {
        true => {
            format!("the final reads disagree on how many times {value} occurs: {have}")
        }
        false => format!("in the final reads, {value} is missing at {lack} but present at {have}"),
    }
}

/// The result of a read, normalised for comparison: sets and siblings are sorted.
type ReadResult<'a> = (Cow<'a, [ValueId]>, i128);

fn normalise<'a>(object: &Object<'_>, read: &'a Read<'_>) -> ReadResult<'a> {
    let mut seen = Cow::Borrowed(&*read.seen);
    if let Kind::Siblings | Kind::Collection { is_ordered: false } = object.kind {
        seen.to_mut().sort_unstable();
    }
    (seen, read.number)
}
