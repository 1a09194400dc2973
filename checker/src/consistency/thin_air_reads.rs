//! Checks the `no-values-from-nowhere` guarantee: every value that a read returns, or a
//! compare-and-set finds, comes from a write that did not fail and was invoked before that completed.
//!
//! This is the weakest guarantee. It forbids Adya's G1a (aborted reads) for single operations, and
//! *thin-air reads* (Bouajjani et al., "On Verifying Causal Consistency", POPL 2017).

use std::iter;

use super::check::ResultAccumulator;
use super::objects::{DataType, Object, ObjectsByKey, OperationSpan, Read, Write};
use super::possible_sums::{PossibleSums, TOO_MANY_SUMS};
use super::result::{GuaranteeResult, Violation};
use super::write_order;
use crate::history::value::intern::ValueId;
use crate::model::budget::Budget;

pub(super) fn check(objects: &ObjectsByKey<'_>, budget: &Budget) -> GuaranteeResult {
    let mut tally = ResultAccumulator::default();
    for object in &objects.all {
        tally.tested += object.reads.len() as u64;
        let violation = match &object.kind {
            DataType::Unsupported(why) => {
                tally.mark_unknown(|| format!("{}{why}", objects.key_prefix(object)));
                None
            }
            DataType::Counter => check_counter(objects, object, &mut tally),
            DataType::Register => check_reads(objects, object)
                .or_else(|| write_order::check_cas_sources(objects, object, &mut tally, budget)),
            _ => check_reads(objects, object),
        };
        if let Some(violation) = violation {
            return GuaranteeResult::Violated(violation);
        }
    }
    tally.finish()
}

/// Returns a violation if a read returned a value that is neither initial nor explained by a write.
fn check_reads(objects: &ObjectsByKey<'_>, object: &Object<'_>) -> Option<Violation> {
    object.reads.iter().find_map(|read| {
        let is_explained = |value: ValueId| {
            object.is_initial(value) || !object.writers_before(value, read.span.ret).is_empty()
        };
        let value = read.seen.iter().find(|value| !is_explained(**value))?;
        Some(violation(objects, object, read.span, *value))
    })
}

/// Describes the operation `observer`, which observed a `value` that no earlier write explains.
pub(super) fn violation(
    objects: &ObjectsByKey<'_>,
    object: &Object<'_>,
    observer: OperationSpan,
    value: ValueId,
) -> Violation {
    let mut writes = object.writers(value).iter().map(|place| &object.writes[*place]);
    let later = writes.find(|write| write.span.id != observer.id);
    let failed: Option<&Write> = object.failed.iter().find(|write| write.value == value);
    let reader = objects.describe(observer.id);
    let value = objects.format_value(value);
    let prefix = objects.key_prefix(object);
    let mut proof = vec![observer.id];
    let why = match (later, failed) {
        (Some(cas), _) if objects.history.operation(cas.span.id).call() < observer.ret => {
            proof.push(cas.span.id);
            let place = objects.history.operation(cas.span.id).call_place();
            let expected = objects.format_value(cas.found.unwrap_or(ValueId::NIL));
            format!(
                "but the cas that writes {value} ({place}) expects {expected}, which was only written later"
            )
        }
        (Some(later), _) => {
            proof.push(later.span.id);
            format!("but {value} was only written later: {}", objects.describe(later.span.id))
        }
        (None, Some(failed)) => {
            proof.push(failed.span.id);
            let place = objects.history.operation(failed.span.id).call_place();
            format!("but {value} was never written: the attempt to write it failed ({place})")
        }
        (None, None) => format!("but {value} was never written"),
    };
    Violation::new(format!("{prefix}{reader}, {why}"), proof)
}

/// Returns a violation if a read returned a value that is no sum of additions invoked before its
/// completion.
fn check_counter(
    objects: &ObjectsByKey<'_>,
    object: &Object<'_>,
    tally: &mut ResultAccumulator,
) -> Option<Violation> {
    let mut reads: Vec<&Read<'_>> = object.reads.iter().collect();
    crate::common::sort::by_key(&mut reads, |read| read.span.ret);
    let mut additions = object.writes.iter().peekable();
    let mut sums = PossibleSums::new(0);
    let unusual = reads_with_unusual_sums(object, &reads);
    let read = unusual.into_iter().find(|read| {
        while let Some(addition) = additions.next_if(|write| write.span.call < read.span.ret) {
            sums.add_optional(addition.amount);
        }
        let is_sum = sums.contains(read.number);
        if is_sum.is_none() {
            tally.mark_unknown(|| objects.key_prefix(object) + TOO_MANY_SUMS);
        }
        is_sum == Some(false)
    })?;
    let (least, most) = sums.bounds();
    let why = match (least..=most).contains(&read.number) {
        true => {
            "no subset of the additions invoked before this read completed has that sum".to_owned()
        }
        false => format!(
            "the additions invoked before this read completed can only sum to between {least} and {most}"
        ),
    };
    let (reader, prefix) = (objects.describe(read.span.id), objects.key_prefix(object));
    Some(Violation::new(format!("{prefix}{reader}, but {why}"), vec![read.span.id]))
}

/// Returns the `reads`, which are in the order of their completions, whose value may not be the sum
/// of the additions that had completed and some of the others. That is the usual case, and is far
/// quicker to test than every subset.
fn reads_with_unusual_sums<'a, 'h>(
    object: &Object<'h>,
    reads: &[&'a Read<'h>],
) -> Vec<&'a Read<'h>> {
    /// Maximum number of additions whose subsets are tried for one read.
    const MAX_OPEN: usize = 32;
    // For each read, the earliest invocation of it or a later one.
    let mut earliest: Vec<u32> = reads.iter().map(|read| read.span.call).collect();
    for index in (1..earliest.len()).rev() {
        earliest[index - 1] = earliest[index - 1].min(earliest[index]);
    }
    let mut additions = object.writes.iter().peekable();
    let mut open = Vec::new();
    let mut completed = 0;
    let mut unusual = Vec::new();
    for (position, (read, earliest)) in reads.iter().zip(earliest).enumerate() {
        open.extend(iter::from_fn(|| additions.next_if(|write| write.span.call < read.span.ret)));
        let ended = open.extract_if(.., |write| write.span.ret < earliest);
        completed += ended.map(|write| write.amount).sum::<i128>();
        if open.len() > MAX_OPEN {
            unusual.extend(&reads[position..]);
            break;
        }
        let mut sums = PossibleSums::new(completed);
        open.iter().for_each(|write| sums.add_optional(write.amount));
        if sums.contains(read.number) != Some(true) {
            unusual.push(*read);
        }
    }
    unusual
}
