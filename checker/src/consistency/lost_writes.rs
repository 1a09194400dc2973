//! Checks the final reads for lost acknowledged writes and for resurrected deleted values.
//!
//! **Registers.** A write may legitimately be missing if another write overwrote it. The store
//! chooses the order of two writes unless that order is certain
//! ([`version_graph`](super::version_graph)). A write that completed before another was invoked is
//! certainly older only if the store orders writes in real time, or by clocks whose skew is smaller
//! than the gap between the writes. An acknowledged write is therefore lost if every final read
//! returns a value whose writes are all certainly older. Last-write-wins with unbounded clock skew
//! may legitimately drop a write; in that case, only a value that a compare-and-set replaced, or
//! the absence of any value, proves a loss (Kingsbury, "The trouble with timestamps", 2013).
//!
//! **Siblings.** Only a writer that has seen a value can replace it (Dynamo, section 4.4). An
//! acknowledged value is lost if no node returns it or a value whose writer may have seen it, and
//! no such writer deleted the key.
//!
//! **Collections and counters.** A collection must contain every acknowledged element. A counter
//! must equal the sum of the acknowledged additions and some subset of the indeterminate ones.
//!
//! A lost delete is a *resurrection*, as with Riak's doomstones, or Cassandra's tombstones when
//! they are collected too early.

use std::collections::BTreeSet;

use rustc_hash::FxHashSet;

use super::convergence::unknown_without_final_reads;
use super::objects::{DataType, Object, ObjectsByKey, Read, Write};
use super::sibling_causality::{CertainReplacements, PossibleReplacements, unique_write_of};
use super::version_graph::VersionGraph;
use super::{GuaranteeResult, Options, ResultAccumulator, Violation};
use crate::engines::Budget;
use crate::history::{OpId, ValueId};
use crate::linearizability::Resource;

/// The kind of write to check for loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LostWriteKind {
    /// Writes that store a value.
    Writes,
    /// Deletes.
    Deletes,
}

pub(super) fn check(
    objects: &ObjectsByKey<'_>,
    target: LostWriteKind,
    options: &Options,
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
        if let Some(why) = object.unsupported_reason() {
            tally.mark_unknown(|| format!("{}{why}", objects.key_prefix(object)));
            continue;
        }
        let loss = LostWriteCheck { objects, object, final_reads: &final_reads, target };
        tally.tested +=
            object.writes.iter().filter(|it| loss.must_appear_in_final_reads(it)).count() as u64;
        let violation = match (&object.kind, target) {
            (DataType::Register, _) => {
                let lost = tally.violation_or_unknown(loss.check_register(options, budget));
                // A value that was never written may be newer than the missing write.
                match (lost, loss.unexplained_read()) {
                    (Some(_), Some(read)) => {
                        tally.mark_unknown(|| objects.describe_unexplained_read(object, read));
                        None
                    }
                    (lost, _) => lost,
                }
            }
            (DataType::Siblings, LostWriteKind::Writes) => {
                let causality = PossibleReplacements::new(object, budget);
                tally.violation_or_unknown(
                    causality.map(|causality| loss.check_siblings(&causality)),
                )
            }
            (DataType::Siblings, LostWriteKind::Deletes) => loss.find_resurrected_sibling(),
            (DataType::Collection { .. }, LostWriteKind::Writes) => loss.check_collection(),
            (DataType::Counter, LostWriteKind::Writes) => loss.check_counter(),
            _ => None,
        };
        if let Some(violation) = violation {
            return GuaranteeResult::Violated(violation);
        }
    }
    if !has_reads {
        tally.mark_unknown(|| super::NOT_READ.to_owned());
    }
    tally.finish()
}

/// Maximum number of separate ranges that [`possible_sums`] tracks.
const MAX_SUM_RANGES: usize = 4_096;

/// Returns every value that `certain` plus some subset of `optional` can sum to, as ascending
/// inclusive ranges. If that takes more than [`MAX_SUM_RANGES`] ranges, they are merged into one.
fn possible_sums(certain: i128, mut optional: Vec<i128>) -> Vec<(i128, i128)> {
    // Add small amounts first: their sums merge into contiguous ranges, which keeps the number of
    // ranges low.
    optional.sort_unstable_by_key(|amount| amount.unsigned_abs());
    let mut ranges = vec![(certain, certain)];
    for amount in optional {
        let shifted: Vec<_> =
            ranges.iter().map(|(low, high)| (low + amount, high + amount)).collect();
        ranges.extend(shifted);
        ranges.sort();
        ranges.dedup_by(|next, range| {
            let touches = next.0 <= range.1 + 1;
            if touches {
                range.1 = range.1.max(next.1);
            }
            touches
        });
        if ranges.len() > MAX_SUM_RANGES {
            ranges = vec![(ranges[0].0, ranges[ranges.len() - 1].1)];
        }
    }
    ranges
}

/// The state for checking one key's final reads for lost writes or resurrected values.
struct LostWriteCheck<'a, 'h> {
    objects: &'a ObjectsByKey<'h>,
    object: &'a Object<'h>,
    final_reads: &'a [&'a Read<'h>],
    target: LostWriteKind,
}

impl LostWriteCheck<'_, '_> {
    /// Returns whether the final reads must reflect `write`. They must if it was acknowledged
    /// before all of them were invoked, and it is of the kind being checked: a delete, or a write
    /// of a value.
    fn must_appear_in_final_reads(&self, write: &Write<'_>) -> bool {
        let span = write.span;
        span.is_acknowledged
            && write.is_delete() == (self.target == LostWriteKind::Deletes)
            && self.final_reads.iter().all(|read| span.ret < read.span.call)
    }

    /// Returns a final read of a register whose value is neither initial nor ever written.
    fn unexplained_read(&self) -> Option<OpId> {
        let object = self.object;
        let is_explained =
            |value| object.may_predate_writes(value) || !object.writers(value).is_empty();
        let read = self.final_reads.iter().find(|read| !is_explained(read.value()))?;
        Some(read.span.id)
    }

    fn check_register(
        &self,
        options: &Options,
        budget: &Budget,
    ) -> Result<Option<Violation>, Resource> {
        let mut versions = VersionGraph::new(self.object);
        versions.order_by_clock(self.objects, options.clocks);
        // A write is lost if it is certainly newer than every write that a final read may have
        // observed.
        let expected = self
            .object
            .writes
            .iter()
            .enumerate()
            .filter(|(_, it)| self.must_appear_in_final_reads(it));
        let mut lost: FxHashSet<usize> = expected.map(|(at, _)| at).collect();
        let writers = self.final_reads.iter().flat_map(|read| self.object.writers(read.value()));
        let candidates: BTreeSet<usize> = writers.copied().collect();
        // Start with the newest write that a final read may have returned. Usually no write is
        // newer, so the loop ends at once.
        for &candidate in candidates.iter().rev() {
            if lost.is_empty() {
                return Ok(None);
            }
            budget.work(self.object.writes.len())?;
            let newer: FxHashSet<usize> = versions.newer_writes(candidate).into_iter().collect();
            lost.retain(|write| *write != candidate && newer.contains(write));
        }
        let Some(lost) = lost.into_iter().min() else { return Ok(None) };
        let write = &self.object.writes[lost];
        let returned = self.describe_final_reads();
        let why = match self.target {
            LostWriteKind::Writes => "which is older",
            LostWriteKind::Deletes => "a value from before the delete",
        };
        let nothing = self.final_reads.iter().all(|read| read.seen.is_empty());
        let why = if nothing { String::new() } else { format!(", {why}") };
        let mut proof = vec![write.span.id];
        for read in self.final_reads {
            proof.push(read.span.id);
            let writers = self.object.writers(read.value()).iter();
            proof.extend(writers.map(|write| self.object.writes[*write].span.id));
        }
        Ok(Some(self.loss_violation(
            write,
            &format!(", but in the final reads {returned}{why}"),
            proof,
        )))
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
            self.describe_final_reads()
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

    fn check_counter(&self) -> Option<Violation> {
        let amounts = |is_certain: bool| {
            let writes = self.object.writes.iter();
            writes
                .filter(move |write| self.must_appear_in_final_reads(write) == is_certain)
                .map(|write| write.amount)
        };
        let sums = possible_sums(amounts(true).sum(), amounts(false).collect());
        let is_possible = |sum| sums.iter().any(|(low, high)| (low..=high).contains(&&sum));
        if self.final_reads.iter().any(|read| is_possible(read.number)) {
            return None;
        }
        let (read, min_sum, max_sum) = (self.final_reads.first()?, sums.first()?.0, sums.last()?.1);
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

    /// Describes the results of the final reads, such as `n1, n2 returned 4`.
    fn describe_final_reads(&self) -> String {
        let mut groups: Vec<(String, Vec<String>)> = Vec::new();
        for read in self.final_reads {
            let values = read.seen.iter().map(|value| self.objects.format_value(*value));
            let values = values.collect::<Vec<_>>().join(" and ");
            let values = if values.is_empty() { "nothing".to_owned() } else { values };
            let node = crate::common::text::one_line(read.node.unwrap_or("the store"));
            match groups.iter_mut().find(|(known, _)| *known == values) {
                Some((_, nodes)) => nodes.push(node),
                None => groups.push((values, vec![node])),
            }
        }
        let clause = |(values, nodes): (String, Vec<String>)| {
            format!("{} returned {values}", nodes.join(", "))
        };
        groups.into_iter().map(clause).collect::<Vec<_>>().join(" and ")
    }

    fn loss_violation(&self, write: &Write<'_>, why: &str, proof: Vec<OpId>) -> Violation {
        let (prefix, what) =
            (self.objects.key_prefix(self.object), self.objects.describe(write.span.id));
        Violation::new(format!("{prefix}{what}{why}"), proof)
    }
}
