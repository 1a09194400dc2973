//! Checks the `no-false-concurrency` guarantee: a read never returns two sibling values if the
//! writer of one had seen the other.
//!
//! A Dynamo-style store keeps siblings only for concurrent writes (Dynamo, section 4.4). If it also
//! keeps replaced values, clients must reconcile forever and the sibling lists grow (*sibling
//! explosion* in Riak). A writer has certainly seen the values that the latest read of its process
//! returned, because clients send the causal context of that read with the write.

use super::check::ResultAccumulator;
use super::objects::{DataType, Object, ObjectsByKey, Read};
use super::result::{GuaranteeResult, Violation};
use super::sibling_causality::{CertainReplacements, unique_write_of};
use crate::model::budget::{Budget, Resource};

pub(super) fn check(objects: &ObjectsByKey<'_>, budget: &Budget) -> GuaranteeResult {
    let mut tally = ResultAccumulator::default();
    for object in &objects.all {
        if object.kind != DataType::Siblings {
            continue;
        }
        let contexts = CertainReplacements::new(object);
        for read in object.reads.iter().filter(|read| read.seen.len() > 1) {
            tally.tested += 1;
            match check_read(objects, object, &contexts, read, budget) {
                Ok(None) => {}
                Ok(Some(violation)) => return GuaranteeResult::Violated(violation),
                Err(limit) => return GuaranteeResult::Unknown { why: limit.undecided() },
            }
        }
    }
    tally.finish()
}

fn check_read(
    objects: &ObjectsByKey<'_>,
    object: &Object<'_>,
    contexts: &CertainReplacements,
    read: &Read<'_>,
    budget: &Budget,
) -> Result<Option<Violation>, Resource> {
    let siblings: Vec<usize> =
        read.seen.iter().filter_map(|value| unique_write_of(object, *value)).collect();
    let first = siblings.iter().copied().min().unwrap_or(0);
    for &new in &siblings {
        let replaced = contexts.replaced_by(new, first);
        let Some(&(old, by)) = replaced.iter().find(|(old, _)| siblings.contains(old)) else {
            budget.work(replaced.len() * siblings.len())?;
            continue;
        };
        let [old_value, new_value] =
            [old, new].map(|it| objects.format_value(object.writes[it].value));
        let replacer = objects.describe(object.writes[by].span.id);
        let sentence = format!(
            "{}{} as siblings, but {new_value} supersedes {old_value}: {replacer} after reading \
             {old_value}",
            objects.key_prefix(object),
            objects.describe(read.span.id),
        );
        let ids = [old, by, new].map(|write| object.writes[write].span.id);
        let mut proof = ids.to_vec();
        proof.push(read.span.id);
        return Ok(Some(Violation::new(sentence, proof)));
    }
    Ok(None)
}
