//! Checks the `no-values-from-nowhere` guarantee: every value that a read returns comes from a
//! write that did not fail and was invoked before the read completed.
//!
//! This is the weakest guarantee. It forbids Adya's G1a (aborted reads) for single operations, and
//! *thin-air reads* (Bouajjani et al., "On Verifying Causal Consistency", POPL 2017).

use super::objects::{DataType, Object, ObjectsByKey, Read, Write};
use super::{GuaranteeResult, ResultAccumulator, Violation};
use crate::history::ValueId;

pub(super) fn check(objects: &ObjectsByKey<'_>) -> GuaranteeResult {
    let mut tally = ResultAccumulator::default();
    for object in &objects.all {
        if let Some(why) = object.unsupported_reason() {
            tally.mark_unknown(|| format!("{}{why}", objects.key_prefix(object)));
            continue;
        }
        let bounds =
            if object.kind == DataType::Counter { counter_bounds(object) } else { Vec::new() };
        for read in &object.reads {
            tally.tested += 1;
            let violation = match object.kind {
                DataType::Counter => check_counter(objects, object, &bounds, read),
                _ => read.seen.iter().find_map(|value| check_value(objects, object, read, *value)),
            };
            if let Some(violation) = violation {
                return GuaranteeResult::Violated(violation);
            }
        }
    }
    tally.finish()
}

/// Returns a violation if `read` returned a `value` that is neither initial nor explained by a write.
fn check_value(
    objects: &ObjectsByKey<'_>,
    object: &Object<'_>,
    read: &Read<'_>,
    value: ValueId,
) -> Option<Violation> {
    let writes = object.writers(value).iter().map(|place| &object.writes[*place]);
    let mut writes = writes.peekable();
    let later = writes.peek().copied();
    if object.is_initial(value) || writes.any(|write| write.span.call < read.span.ret) {
        return None;
    }
    let failed: Option<&Write<'_>> = object.failed.iter().find(|write| write.value == value);
    let (reader, value) = (objects.describe(read.span.id), objects.format_value(value));
    let prefix = objects.key_prefix(object);
    let mut proof = vec![read.span.id];
    let why = match (later, failed) {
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
    Some(Violation::new(format!("{prefix}{reader}, {why}"), proof))
}

/// Returns, for each n, the lowest and highest value that a counter can have if any subset of its
/// first n additions took effect.
fn counter_bounds(object: &Object<'_>) -> Vec<(i128, i128)> {
    let sums = object.writes.iter().scan((0, 0), |(least, most), write| {
        *least += write.amount.min(0);
        *most += write.amount.max(0);
        Some((*least, *most))
    });
    [(0, 0)].into_iter().chain(sums).collect()
}

/// Returns a violation if `read` returned a counter value outside the range that the additions
/// invoked before its completion can produce.
fn check_counter(
    objects: &ObjectsByKey<'_>,
    object: &Object<'_>,
    bounds: &[(i128, i128)],
    read: &Read<'_>,
) -> Option<Violation> {
    let invoked = object.writes.partition_point(|write| write.span.call < read.span.ret);
    let (least, most) = bounds[invoked];
    if (least..=most).contains(&read.number) {
        return None;
    }
    let (reader, prefix) = (objects.describe(read.span.id), objects.key_prefix(object));
    let sentence = format!(
        "{prefix}{reader}, but the additions invoked before this read completed can only sum to \
         between {least} and {most}"
    );
    Some(Violation::new(sentence, vec![read.span.id]))
}
