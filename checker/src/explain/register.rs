//! Diagnoses violations of a register. Each proof is based on the *sources* of a value: the writes
//! and compare-and-sets that may have written it, and the initial value.

use rustc_hash::{FxHashMap, FxHashSet};

use crate::history::operation::{NEVER, OpId};
use crate::history::value::intern::ValueId;
use crate::model::Call;
use crate::model::cause::{Case, Cause, ProvenCause, Role};
use crate::model::objects::cas_register::RegisterOperation;
use RegisterOperation::{Cas, CasMismatch, Read, ReadUnknown, Write};

type Op = Call<RegisterOperation>;

/// Maximum number of operations that may be listed as the proof of a violation's cause.
const MAX_OPS_IN_PROOF: usize = 6;

/// Maximum number of operations of each kind that are tried as evidence of a stale read.
const MAX_STALE_READ_CANDIDATES: usize = 64;

/// Returns the cause of a violation in one register, if a cause can be proved.
pub(crate) fn diagnose(
    initial: ValueId,
    case: &Case<'_, RegisterOperation>,
) -> Option<ProvenCause> {
    let (Read(wanted) | Cas(wanted, _)) = case.stuck.operation else { return None };
    // If the start of the history was dropped, the write of a value may be missing from `case`, so
    // nothing can be proved.
    case.whole.then_some(())?;
    let sources = ValueSources::of(wanted, initial, case);
    if sources.count() == 0 {
        return Some(diagnose_unwritten_value(wanted, case));
    }
    find_lost_update(wanted, &sources, case)
        .or_else(|| find_stale_read(wanted, &sources, case))
        .or_else(|| find_order_cycle(wanted, &sources, initial, case))
}

/// Everything that could have put one value in the register before the non-linearizable operation
/// completed: the initial state, writes and compare-and-sets.
struct ValueSources<'a> {
    initially: bool,
    producers: Vec<&'a Op>,
    /// The other operations that need the register to hold the value.
    readers: Vec<&'a Op>,
}

impl<'a> ValueSources<'a> {
    fn of(value: ValueId, initial: ValueId, case: &Case<'a, RegisterOperation>) -> Self {
        let (mut producers, mut readers) = (Vec::new(), Vec::new());
        for call in case.calls.iter().filter(|call| call.id != case.stuck.id) {
            if call.operation.produces() == Some(value) {
                producers.push(call);
            } else if call.operation.needs() == Some(value) {
                readers.push(call);
            }
        }
        ValueSources { initially: value == initial, producers, readers }
    }

    fn count(&self) -> usize {
        self.producers.len() + usize::from(self.initially)
    }

    /// Finds a write of the value that must have taken effect before the operation `newer`, although
    /// real time alone would allow it later. The proof is an operation that can only have read
    /// the value from this write: either `newer` itself, or one that completed before `newer` was
    /// invoked.
    fn find_observed_write(
        &self,
        newer: &'a Op,
        case: &Case<'a, RegisterOperation>,
    ) -> Option<ObservedWrite<'a>> {
        let mut open = self.producers.iter().filter(|producer| producer.ret > newer.call);
        let (producer, None) = (*open.next()?, open.next()) else { return None };
        let in_time = |call: &&Op| call.ret < newer.call || call.id == newer.id;
        let early = self.readers.iter().rev().copied().filter(in_time);
        let mut reader = early.take(MAX_STALE_READ_CANDIDATES);
        reader.find_map(|reader| {
            let mut overwrites = [None, last_update_before(reader, case)].into_iter();
            let cleared =
                overwrites.find(|cleared| self.is_only_source(producer, reader, *cleared))?;
            Some(ObservedWrite { producer, reader, cleared })
        })
    }

    /// Returns `true` if `producer` is the only write that `reader` could have observed. Every
    /// other write of the value was overwritten by the update `cleared`, or was invoked after
    /// `reader` completed.
    fn is_only_source(&self, producer: &Op, reader: &Op, cleared: Option<&Op>) -> bool {
        let is_earlier = |other: &Op| cleared.is_some_and(|cleared| other.ret < cleared.call);
        let others =
            self.producers.iter().filter(|other| ![producer.id, reader.id].contains(&other.id));
        let mut open = others.filter(|other| other.call < reader.ret && !is_earlier(other));
        open.next().is_none() && (!self.initially || cleared.is_some())
    }
}

/// Returns the most recently invoked update that completed before `reader` was invoked.
fn last_update_before<'a>(reader: &Op, case: &Case<'a, RegisterOperation>) -> Option<&'a Op> {
    let updates = case.calls.iter().rev().filter(|call| call.operation.produces().is_some());
    updates.into_iter().find(|update| update.ret < reader.call)
}

/// A write that must have taken effect because another operation observed it, although the write
/// may not have completed.
#[derive(Clone, Copy)]
struct ObservedWrite<'a> {
    producer: &'a Op,
    /// The operation that observed the write.
    reader: &'a Op,
    /// The update that overwrote all other writes that `reader` could have observed.
    cleared: Option<&'a Op>,
}

/// Diagnoses a read of a value that had not been written when the read completed: the write failed,
/// was invoked later, or does not exist.
fn diagnose_unwritten_value(wanted: ValueId, case: &Case<'_, RegisterOperation>) -> ProvenCause {
    let made = |call: &&Op| call.operation.produces() == Some(wanted);
    let failed = case.failed.iter().find(made);
    let later = case.all.iter().filter(made).find(|call| call.id != case.stuck.id);
    let (cause, producer) = match (failed, later) {
        (Some(failed), _) => (Cause::ReadOfFailedWrite, Some((failed.id, Role::Failed))),
        (None, Some(later)) => (Cause::ValueFromTheFuture, Some((later.id, Role::Later))),
        (None, None) => (Cause::ValueFromNowhere, None),
    };
    ProvenCause::new(cause, producer, case.stuck.id)
}

/// Detects a lost update: more compare-and-sets replaced the value `wanted` than there were writes
/// of that value.
fn find_lost_update(
    wanted: ValueId,
    sources: &ValueSources<'_>,
    case: &Case<'_, RegisterOperation>,
) -> Option<ProvenCause> {
    let replaces = |call: &&Op| {
        matches!(call.operation, Cas(from, to) if from == wanted && to != wanted)
            && call.ret != NEVER
    };
    let replacers: Vec<&Op> = case.calls.iter().filter(replaces).collect();
    let made = sources.producers.iter().map(|call| (call.id, Role::Made));
    let took = replacers.iter().map(|call| (call.id, Role::Took));
    let small = sources.producers.len() + replacers.len() <= MAX_OPS_IN_PROOF;
    // The proof lists the writes of the value, and has no way to add the initial state to them.
    let has_one_origin = !sources.initially || sources.producers.is_empty();
    (replacers.len() > sources.count() && replaces(&case.stuck) && small && has_one_origin)
        .then(|| ProvenCause::new(Cause::LostUpdate, made.chain(took), case.stuck.id))
}

/// Detects a stale read of the value `wanted`: an operation that completed before the read was
/// invoked shows that the value had been replaced, and no operation could have restored it since.
fn find_stale_read(
    wanted: ValueId,
    sources: &ValueSources<'_>,
    case: &Case<'_, RegisterOperation>,
) -> Option<ProvenCause> {
    // Only a value that the register can have held is old.
    let is_possible = |call: &&Op| call.ret != NEVER || matches!(call.operation, Write(_));
    if !sources.initially && !sources.producers.iter().chain(&sources.readers).any(is_possible) {
        return None;
    }
    // Look for an operation that shows that the value was replaced. Try the most recent ones first,
    // because fewer writes could have restored the value after them. Prefer a write, and then a
    // compare-and-set of this value. Any other operation needs further ones to explain its own result.
    let rank = |call: &Op| match call.operation {
        Write(_) => 0,
        Cas(expected, _) if expected == wanted => 1,
        Cas(..) => 2,
        Read(_) | ReadUnknown | CasMismatch(_) => 3,
    };
    let latest = |wanted_rank: u8| {
        let calls = case.calls.iter().rev().filter(|call| call.ret < case.stuck.call);
        calls.filter(move |call| rank(call) == wanted_rank).take(MAX_STALE_READ_CANDIDATES)
    };
    let candidates: Vec<&Op> = (0..=3).flat_map(latest).collect();
    let earliest = candidates.iter().map(|call| call.call).min()?;
    let is_recent = |call: &&Op| call.ret > earliest && call.id != case.stuck.id;
    let recent: Vec<&Op> = case.calls.iter().filter(is_recent).collect();
    candidates.into_iter().find_map(|newer| {
        let value = other_value_after(newer, wanted)?;
        let observed_write = sources.find_observed_write(newer, case);
        let producer = observed_write.map(|write| write.producer.id);
        if can_be_restored(wanted, newer, value, producer, &recent) {
            return None;
        }
        let is_earlier = |call: &&&Op| call.ret < newer.call || Some(call.id) == producer;
        let made = sources.producers.iter().filter(is_earlier).max_by_key(|call| call.ret);
        let made = made.map(|call| (call.id, Role::Made));
        let cleared = observed_write.and_then(|write| write.cleared);
        let cleared = cleared.map(|call| (call.id, Role::Cleared));
        let reader =
            observed_write.map(|write| write.reader).filter(|reader| reader.id != newer.id);
        let reader = reader.map(|call| (call.id, Role::Saw));
        let proof = cleared.into_iter().chain(made).chain(reader).chain([(newer.id, Role::Newer)]);
        Some(ProvenCause::new(Cause::StaleRead, proof, case.stuck.id))
    })
}

/// Returns the register's value after `call`, if it is known to differ from `wanted`. `Some(None)`
/// means that it differs, but is otherwise unknown.
fn other_value_after(call: &Op, wanted: ValueId) -> Option<Option<ValueId>> {
    match call.operation {
        Read(value) | Write(value) | Cas(_, value) => (value != wanted).then_some(Some(value)),
        CasMismatch(value) => (value == wanted).then_some(None),
        ReadUnknown => None,
    }
}

/// Returns `true` if the register can hold `wanted` again after the operation `newer` left it at
/// `value`. That takes a write or a sequence of compare-and-sets among `recent` that may take
/// effect after `newer`.
fn can_be_restored(
    wanted: ValueId,
    newer: &Op,
    value: Option<ValueId>,
    observed_write: Option<OpId>,
    recent: &[&Op],
) -> bool {
    let possible = |call: &&Op| {
        call.ret > newer.call && call.id != newer.id && Some(call.id) != observed_write
    };
    let mut possible: Vec<&Op> = recent.iter().copied().filter(possible).collect();
    if possible.iter().all(|call| call.operation.produces() != Some(wanted)) {
        return false;
    }
    let mut values: FxHashSet<ValueId> = value.into_iter().collect();
    loop {
        let before = possible.len();
        possible.retain(|call| {
            let enabled = match call.operation {
                // `value` is `None` after a failed compare-and-set. The register's value is then
                // unknown, so assume that any compare-and-set could match.
                Cas(expected, _) => value.is_none() || values.contains(&expected),
                Write(_) => true,
                Read(_) | ReadUnknown | CasMismatch(_) => return false,
            };
            if enabled {
                values.extend(call.operation.produces());
            }
            !enabled
        });
        if values.contains(&wanted) || possible.len() == before {
            return values.contains(&wanted);
        }
    }
}

/// The interval during which a value that was written once must have been the register's state (a
/// *zone* in Gibbons & Korach). All operations on that value are contiguous in any valid order.
#[derive(Clone, Copy, Default)]
struct ValueInterval<'a> {
    writes: usize,
    /// The operation that completed first, and the one that was invoked last.
    first_return: Option<&'a Op>,
    last_call: Option<&'a Op>,
}

impl<'a> ValueInterval<'a> {
    fn add_operation(&mut self, call: &'a Op) {
        if self.first_return.is_none_or(|first| call.ret < first.ret) {
            self.first_return = Some(call);
        }
        if self.last_call.is_none_or(|last| call.call > last.call) {
            self.last_call = Some(call);
        }
    }

    /// Returns two operations that prove that this value came before the value of `other`: one on
    /// this value completed before one on the other value was invoked.
    fn proof_of_preceding(&self, other: &ValueInterval<'a>) -> Option<[&'a Op; 2]> {
        let (first, last) = (self.first_return?, other.last_call?);
        (first.ret < last.call).then_some([first, last])
    }
}

/// Detects a cycle in the order of two values that were each written once: real time requires
/// `wanted` to come both before and after another value.
fn find_order_cycle(
    wanted: ValueId,
    sources: &ValueSources<'_>,
    initial: ValueId,
    case: &Case<'_, RegisterOperation>,
) -> Option<ProvenCause> {
    if sources.producers.len() > 1 {
        return None;
    }
    // The other value must have an operation that was invoked after one on `wanted` completed.
    let first_return =
        sources.producers.iter().chain(&sources.readers).map(|call| call.ret).min()?;
    let values =
        |call: &Op| [call.operation.produces(), call.operation.needs()].into_iter().flatten();
    let later = case.calls.iter().rev().take_while(|call| call.call > first_return);
    let candidates: FxHashSet<ValueId> = later.flat_map(values).chain([wanted]).collect();
    let is_candidate = |call: &&Op| values(call).any(|value| candidates.contains(&value));
    let mut zones: FxHashMap<ValueId, ValueInterval<'_>> = FxHashMap::default();
    let mut order: Vec<ValueId> = Vec::new();
    for call in case.calls.iter().filter(is_candidate) {
        if let Some(value) = call.operation.produces() {
            let zone = zones.entry(value).or_default();
            zone.writes += 1;
            order.push(value);
            if call.ret != NEVER {
                zone.add_operation(call);
            }
        }
        if let Some(value) = call.operation.needs()
            && call.ret != NEVER
        {
            zones.entry(value).or_default().add_operation(call);
        }
    }
    let once =
        |value: ValueId| zones.get(&value).filter(|zone| zone.writes == 1 && value != initial);
    let zone = once(wanted)?;
    order.iter().filter(|&&value| value != wanted).find_map(|&value| {
        let other = once(value)?;
        let (first, second) = (zone.proof_of_preceding(other)?, other.proof_of_preceding(zone)?);
        let mut proof: Vec<(OpId, Role)> = Vec::new();
        for call in first.into_iter().chain(second) {
            if proof.iter().all(|&(id, _)| id != call.id) {
                let concerns = |value| {
                    [call.operation.produces(), call.operation.needs()].contains(&Some(value))
                };
                let role = if concerns(wanted) { Role::Saw } else { Role::Other };
                proof.push((call.id, role));
            }
        }
        Some(ProvenCause::new(Cause::OrderCycle, proof, case.stuck.id))
    })
}
