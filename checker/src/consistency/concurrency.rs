//! No false concurrency: a read never returns two siblings if the writer of one had seen the other.
//!
//! A store keeps siblings only for concurrent writes (Dynamo, section 4.4). If it also keeps
//! replaced values, clients must reconcile forever and the sibling lists grow (*sibling explosion*
//! in Riak). A writer has certainly seen the values that the latest read of its process returned,
//! because clients send the context of that read with the write.

use super::causality::{Contexts, unique};
use super::objects::{Kind, Object, Objects, Read};
use super::{Finding, Tally, Violation};
use crate::linearizability::{Budget, Resource};

pub(super) fn check(objects: &Objects<'_>, budget: &Budget) -> Finding {
    let mut tally = Tally::default();
    for object in &objects.all {
        if object.kind != Kind::Siblings {
            continue;
        }
        let contexts = Contexts::of(object);
        for read in object.reads.iter().filter(|read| read.seen.len() > 1) {
            tally.tested += 1;
            match check_read(objects, object, &contexts, read, budget) {
                Ok(None) => {}
                Ok(Some(violation)) => return Finding::Violated(violation),
                Err(limit) => return Finding::Unknown { why: limit.undecided() },
            }
        }
    }
    tally.finish()
}

fn check_read(
    objects: &Objects<'_>,
    object: &Object<'_>,
    contexts: &Contexts,
    read: &Read<'_>,
    budget: &Budget,
) -> Result<Option<Violation>, Resource> {
    let siblings: Vec<usize> =
        read.seen.iter().filter_map(|value| unique(object, *value)).collect();
    let first = siblings.iter().copied().min().unwrap_or(0);
    for &new in &siblings {
        let replaced = contexts.replaced(new, first);
        let Some(&(old, by)) = replaced.iter().find(|(old, _)| siblings.contains(old)) else {
            budget.work(replaced.len() * siblings.len())?;
            continue;
        };
        let [old_value, new_value] = [old, new].map(|it| objects.value(object.writes[it].value));
        let replacer = objects.describe(object.writes[by].span.id);
        let sentence = format!(
            "{}{} as siblings, but {new_value} supersedes {old_value}: {replacer} after reading \
             {old_value}",
            objects.prefix(object),
            objects.describe(read.span.id),
        );
        let ids = [old, by, new].map(|write| object.writes[write].span.id);
        let mut proof = ids.to_vec();
        proof.push(read.span.id);
        return Ok(Some(Violation::new(sentence, proof)));
    }
    Ok(None)
}
