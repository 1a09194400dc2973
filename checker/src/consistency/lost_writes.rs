//! Checks the final reads for lost acknowledged writes and for resurrected deleted values.
//!
//! **Registers.** A write may legitimately be missing if another write overwrote it, so it is lost
//! only if the final value is older in every [order of the writes](super::write_order).
//! Last-write-wins with unbounded clock skew may drop any write; in that case, only a value that a
//! compare-and-set replaced, or the absence of any value, proves a loss (Kingsbury, "The trouble with
//! timestamps", 2013).
//!
//! **Siblings.** Only a writer that has seen a value can replace it (Dynamo, section 4.4). An
//! acknowledged value is lost if no node returns it or a value whose writer may have seen it, and
//! no such writer deleted the key.
//!
//! **Collections and counters.** A collection must contain every acknowledged element, unless
//! it [has removals](super::set_removals). A counter must equal the sum of the acknowledged additions
//! and some subset of the indeterminate ones.
//!
//! A lost delete is a *resurrection*, as with Riak's doomstones, or Cassandra's tombstones when
//! they are collected too early.

use rustc_hash::FxHashSet;

use super::check::ResultAccumulator;
use super::convergence::unknown_without_final_reads;
use super::guarantee::Guarantee;
use super::objects::{DataType, Object, ObjectsByKey, Read, Write};
use super::possible_sums::{PossibleSums, TOO_MANY_SUMS};
use super::result::{GuaranteeResult, Violation};
use super::set_removals;
use super::sibling_causality::{CertainReplacements, PossibleReplacements, unique_write_of};
use super::write_order::{self, Assumption};
use crate::consistency::result::NOT_READ;
use crate::history::operation::OpId;
use crate::history::value::intern::ValueId;
use crate::model::budget::Budget;

/// Checks `guarantee`, which is `no-lost-writes` or `no-resurrection`.
pub(super) fn check(
    objects: &ObjectsByKey<'_>,
    guarantee: Guarantee,
    assumption: Assumption,
    budget: &Budget,
) -> GuaranteeResult {
    if !objects.has_final_reads {
        return unknown_without_final_reads();
    }
    let mut tally = ResultAccumulator::default();
    let mut has_reads = false;
    for object in &objects.all {
        let final_reads = object.final_reads();
        if final_reads.is_empty() {
            continue;
        }
        has_reads = true;
        let violation = match &object.kind {
            DataType::Unsupported(why) => {
                tally.mark_unknown(|| format!("{}{why}", objects.key_prefix(object)));
                None
            }
            DataType::Register => {
                write_order::check(objects, object, guarantee, assumption, &mut tally, budget)
            }
            DataType::SetWithRemovals => {
                let set = (object, &*final_reads);
                set_removals::check(objects, set, guarantee, assumption.clocks, &mut tally)
            }
            _ => {
                let is_about_deletes = guarantee == Guarantee::NoResurrection;
                LostWriteCheck { objects, object, final_reads: &final_reads, is_about_deletes }
                    .check(&mut tally, budget)
            }
        };
        if let Some(violation) = violation {
            return GuaranteeResult::Violated(violation);
        }
    }
    if !has_reads {
        tally.mark_unknown(|| NOT_READ.to_owned());
    }
    tally.finish()
}

/// The state for checking the final reads of a key that is not a register.
struct LostWriteCheck<'a, 'h> {
    objects: &'a ObjectsByKey<'h>,
    object: &'a Object<'h>,
    final_reads: &'a [&'a Read<'h>],
    is_about_deletes: bool,
}

impl LostWriteCheck<'_, '_> {
    fn check(&self, tally: &mut ResultAccumulator, budget: &Budget) -> Option<Violation> {
        let writes = self.object.writes.iter();
        tally.tested +=
            writes.filter(|write| self.must_appear_in_final_reads(write)).count() as u64;
        match &self.object.kind {
            DataType::Siblings if self.is_about_deletes => self.find_resurrected_sibling(),
            DataType::Siblings => {
                let causality = PossibleReplacements::new(self.object, budget);
                tally.violation_or_unknown(
                    causality.map(|causality| self.check_siblings(&causality)),
                )
            }
            DataType::Collection { .. } if !self.is_about_deletes => self.check_collection(),
            DataType::Counter if !self.is_about_deletes => self.check_counter(tally),
            _ => None,
        }
    }

    /// Returns whether the final reads must reflect `write`. They must if it was acknowledged
    /// before all of them were invoked, and it is of the kind being checked: a delete, or a write
    /// of a value.
    fn must_appear_in_final_reads(&self, write: &Write) -> bool {
        let span = write.span;
        span.is_acknowledged
            && write.is_delete() == self.is_about_deletes
            && self.final_reads.iter().all(|read| span.ret < read.span.call)
    }

    fn check_siblings(&self, causality: &PossibleReplacements) -> Option<Violation> {
        let lost = self.object.writes.iter().enumerate().find(|(at, write)| {
            let covers =
                |read: &&&Read<'_>| causality.read_reflects_write(&read.seen, read.span.ret, *at);
            self.must_appear_in_final_reads(write)
                && !self.final_reads.iter().any(|read| covers(&read))
        });
        let (_, write) = lost?;
        let why = format!(
            ", but in the final reads {}, and the written value was not replaced by any write that \
             could have seen it",
            describe_final_reads(self.objects, self.final_reads)
        );
        let mut proof = vec![write.span.id];
        proof.extend(self.final_reads.iter().map(|read| read.span.id));
        Some(self.loss_violation(write, &why, proof))
    }

    fn find_resurrected_sibling(&self) -> Option<Violation> {
        let contexts = CertainReplacements::new(self.object);
        let returned = self.final_reads.iter().flat_map(|read| read.seen.iter());
        let first = returned.filter_map(|value| unique_write_of(self.object, *value)).min()?;
        let deletes = self
            .object
            .writes
            .iter()
            .enumerate()
            .filter(|(_, it)| self.must_appear_in_final_reads(it));
        for (at, delete) in deletes {
            for (old, by) in contexts.replaced_by(at, first) {
                let value = self.object.writes[old].value;
                let returns_value = |read: &&&Read<'_>| {
                    read.seen.contains(&value) && unique_write_of(self.object, value).is_some()
                };
                if let Some(read) = self.final_reads.iter().find(|read| returns_value(read)) {
                    let ids = [old, by, at].map(|write| self.object.writes[write].span.id);
                    let mut proof = ids.to_vec();
                    proof.push(read.span.id);
                    let resurrected = self.objects.format_value(value);
                    let why = format!(
                        " after seeing {resurrected}, but {resurrected} reappeared in a final \
                         read: {}",
                        self.objects.describe(read.span.id)
                    );
                    return Some(self.loss_violation(delete, &why, proof));
                }
            }
        }
        None
    }

    fn check_collection(&self) -> Option<Violation> {
        let returned: FxHashSet<ValueId> =
            self.final_reads.iter().flat_map(|read| read.seen.iter().copied()).collect();
        let mut writes = self.object.writes.iter();
        let write = writes.find(|write| {
            self.must_appear_in_final_reads(write) && !returned.contains(&write.value)
        })?;
        let mut proof = vec![write.span.id];
        proof.extend(self.final_reads.iter().map(|read| read.span.id));
        Some(self.loss_violation(write, ", but no final read contains it", proof))
    }

    fn check_counter(&self, tally: &mut ResultAccumulator) -> Option<Violation> {
        let amounts = |is_certain: bool| {
            let writes = self.object.writes.iter();
            writes
                .filter(move |write| self.must_appear_in_final_reads(write) == is_certain)
                .map(|write| write.amount)
        };
        let mut sums = PossibleSums::new(amounts(true).sum());
        // Add small amounts first: their sums merge into contiguous ranges, which keeps the number of
        // ranges low.
        let mut optional: Vec<i128> = amounts(false).collect();
        optional.sort_unstable_by_key(|amount| amount.unsigned_abs());
        optional.into_iter().for_each(|amount| sums.add_optional(amount));
        let are_sums: Vec<Option<bool>> =
            self.final_reads.iter().map(|read| sums.contains(read.number)).collect();
        if are_sums.contains(&Some(true)) {
            return None;
        } else if are_sums.contains(&None) {
            tally.mark_unknown(|| self.objects.key_prefix(self.object) + TOO_MANY_SUMS);
            return None;
        }
        let read = self.final_reads.first()?;
        let (min_sum, max_sum) = sums.bounds();
        let gap = match (min_sum..=max_sum).contains(&read.number) {
            true => ", and no subset of the indeterminate additions gives that value",
            false => "",
        };
        let sentence = format!(
            "{}in the final reads {}, but the additions sum to between {min_sum} and \
             {max_sum}{gap}",
            self.objects.key_prefix(self.object),
            self.objects.describe(read.span.id),
        );
        Some(Violation::new(sentence, vec![read.span.id]))
    }

    fn loss_violation(&self, write: &Write, why: &str, proof: Vec<OpId>) -> Violation {
        let (prefix, what) =
            (self.objects.key_prefix(self.object), self.objects.describe(write.span.id));
        Violation::new(format!("{prefix}{what}{why}"), proof)
    }
}

/// Describes the results of the final reads, such as `n1, n2 returned 4`.
pub(super) fn describe_final_reads(objects: &ObjectsByKey<'_>, reads: &[&Read<'_>]) -> String {
    let mut groups: Vec<(String, Vec<String>)> = Vec::new();
    for read in reads {
        let values = read.seen.iter().map(|value| objects.format_value(*value));
        let values = values.collect::<Vec<_>>().join(" and ");
        let values = if values.is_empty() { "nothing".to_owned() } else { values };
        let node = crate::common::text::one_line(read.node.unwrap_or("the store"));
        match groups.iter_mut().find(|(known, _)| *known == values) {
            Some((_, nodes)) => nodes.push(node),
            None => groups.push((values, vec![node])),
        }
    }
    let clause =
        |(values, nodes): (String, Vec<String>)| format!("{} returned {values}", nodes.join(", "));
    groups.into_iter().map(clause).collect::<Vec<_>>().join(" and ")
}
