//! Convergence: once all faults are healed and writes have stopped, every node returns the same
//! value.
//!
//! Follows Burckhardt, "Principles of Eventual Consistency" (2014), chapter 5: replicas that have
//! seen the same updates return the same value (strong convergence), and every replica eventually
//! sees all updates (eventual visibility). The check compares the last final read of each key at
//! each node.

use std::borrow::Cow;

use super::check::ResultAccumulator;
use super::objects::{DataType, Object, ObjectsByKey, Read};
use super::result::{GuaranteeResult, Violation};
use crate::consistency::objects::FINAL_READS;
use crate::consistency::result::NOT_READ_TWICE;
use crate::history::operation::OpId;
use crate::history::value::Value;
use crate::history::value::intern::ValueId;

pub(super) fn check(objects: &ObjectsByKey<'_>) -> GuaranteeResult {
    if !objects.has_final_reads {
        return unknown_without_final_reads();
    }
    let mut tally = ResultAccumulator::default();
    for object in &objects.all {
        let reads = object.final_reads();
        // One final listing may contradict the reads of its keys.
        if let DataType::Unsupported(why) = &object.kind
            && !reads.is_empty()
        {
            tally.mark_unknown(|| format!("{}{why}", objects.key_prefix(object)));
            continue;
        }
        if reads.len() < 2 {
            continue;
        }
        tally.tested += reads.len() as u64;
        if let Some(violation) = find_divergence(objects, object, &reads) {
            return GuaranteeResult::Violated(violation);
        }
    }
    if tally.tested == 0 {
        tally.mark_unknown(|| NOT_READ_TWICE.to_owned());
    }
    tally.finish()
}

/// Returns the unknown result for a history without final reads (reads made after all faults are
/// healed and writes have stopped).
pub(super) fn unknown_without_final_reads() -> GuaranteeResult {
    let mark = FINAL_READS;
    GuaranteeResult::Unknown {
        why: format!("the history has no final reads: it lacks a `{mark}` event"),
    }
}

fn find_divergence(
    objects: &ObjectsByKey<'_>,
    object: &Object<'_>,
    reads: &[&Read<'_>],
) -> Option<Violation> {
    // Each distinct result, with the reads that returned it.
    let mut results: Vec<(ReadResult<'_>, Vec<&Read<'_>>)> = Vec::new();
    for read in reads {
        let result = normalise_read(objects, object, read);
        match results.iter_mut().find(|(known, _)| *known == result) {
            Some((_, nodes)) => nodes.push(read),
            None => results.push((result, vec![read])),
        }
    }
    if results.len() < 2 {
        return None;
    }
    let proof: Vec<OpId> = results.iter().map(|(_, reads)| reads[0].span.id).collect();
    if object.kind.is_set() {
        let prefix = objects.key_prefix(object);
        return Some(Violation::new(
            format!("{prefix}{}", describe_set_difference(objects, &results)),
            proof,
        ));
    }
    let clauses = results.iter().map(|(_, reads)| {
        let nodes: Vec<String> = reads.iter().map(|read| node_name(objects, read)).collect();
        let operation = objects.history.operation(reads[0].span.id);
        let place = operation.return_place().unwrap_or(operation.call_place());
        format!("{} returned {} ({place})", nodes.join(", "), operation.output())
    });
    let clauses = clauses.collect::<Vec<_>>().join(", but ");
    Some(Violation::new(
        format!("{}the final reads disagree: {clauses}", objects.key_prefix(object)),
        proof,
    ))
}

/// Returns the name of the node that served `read`, or of its client if the history does not record
/// the node.
fn node_name(objects: &ObjectsByKey<'_>, read: &Read<'_>) -> String {
    let client = || objects.history.operation(read.span.id).client();
    read.node.map_or_else(client, crate::common::text::one_line)
}

/// Describes one set element that some nodes returned and others did not. The whole sets would be
/// too long to print.
fn describe_set_difference(
    objects: &ObjectsByKey<'_>,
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
            format!("{} ({place})", node_name(objects, read))
        });
        clauses.collect::<Vec<_>>().join(", ")
    });
    let [have, lack] = sides;
    let value = objects.format_value(element);
    match lack.is_empty() {
        true => {
            format!("the final reads disagree on how many times {value} occurs: {have}")
        }
        false => format!("in the final reads, {value} is missing at {lack} but present at {have}"),
    }
}

/// The result of a read, normalised for comparison: sets and siblings are sorted.
type ReadResult<'a> = (Cow<'a, [ValueId]>, i128);

fn normalise_read<'a>(
    objects: &ObjectsByKey<'_>,
    object: &Object<'_>,
    read: &'a Read<'_>,
) -> ReadResult<'a> {
    let mut seen = Cow::Borrowed(&*read.seen);
    match object.kind {
        _ if object.kind == DataType::Siblings || object.kind.is_set() => {
            seen.to_mut().sort_unstable();
        }
        // An absent counter is 0.
        DataType::Counter if seen.is_empty() => {
            seen.to_mut().extend(objects.history.values().find(&Value::Int(0)));
        }
        _ => {}
    }
    (seen, read.number)
}
