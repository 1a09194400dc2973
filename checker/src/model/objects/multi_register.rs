//! Model of several registers accessed by transactions, such as `txn` of `[[read x 1] [write y
//! 2]]`.
//!
//! As in Knossos, the micro-operations of a transaction execute atomically and in order, so later
//! ones see the effects of earlier ones. `[expect x 1]` is a condition: unlike a read, it also holds
//! if an indeterminate transaction takes effect.

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use crate::history::operation::{History, NEVER, OpId, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::built_in::NilRead;
use crate::model::cause::{Case, Diagnosed, ProvenCause};
use crate::model::problem::{Algorithms, Specialised};
use crate::model::{
    Accesses, Call, ModelError, Part, Specification, decode_part, group_by_key,
    malformed_argument_error, malformed_result_error, unknown_function_error,
};
use MicroOperation::{Read, Write};

/// Specification of a set of registers with atomic transactions.
#[derive(Clone, Debug)]
pub(crate) struct MultiRegister {
    registers: Vec<ValueId>,
    pub(crate) initial: Vec<ValueId>,
    initial_values: Vec<Value>,
}

/// One read or write within a transaction. Registers are identified by their index in the
/// specification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum MicroOperation {
    /// A read of this register that returned this value.
    Read(u32, ValueId),
    /// A write of this value to this register.
    Write(u32, ValueId),
}

/// The content of a register that satisfies every read. It is the last id of an interned value, which
/// no history that fits in memory reaches.
const ANY_VALUE: ValueId = ValueId(i32::MAX as u32);

type RegisterIndices = IndexMap<ValueId, (), FxBuildHasher>;

pub(crate) fn decode_parts(
    history: &History,
    initial: &[(Value, Value)],
    nil: NilRead,
) -> Result<Vec<Part<MultiRegister>>, ModelError> {
    group_by_key(history)
        .into_iter()
        .map(|(key, ids)| {
            let mut registers = RegisterIndices::default();
            let mut decoded = Vec::with_capacity(ids.len());
            for &id in &ids {
                decoded.push(decode_transaction(
                    history,
                    history.operation(id),
                    nil,
                    &mut registers,
                )?);
            }
            let specification =
                MultiRegister::new(history, registers.into_keys().collect(), initial);
            specification.accept_early_nil_reads(history, &ids, &mut decoded);
            let mut decoded = decoded.into_iter();
            decode_part(history, key, &ids, specification, |_, _| Ok(decoded.next().flatten()))
        })
        .collect()
}

/// Decodes the micro-operations of a transaction, omitting reads with unknown results. Returns
/// `None` if nothing remains.
fn decode_transaction(
    history: &History,
    operation: Operation<'_>,
    nil: NilRead,
    registers: &mut RegisterIndices,
) -> Result<Option<Vec<MicroOperation>>, ModelError> {
    if operation.f() != "txn" {
        return Err(unknown_function_error(operation, "multi-register"));
    }
    let is_ok = operation.outcome() == Outcome::Ok;
    let expected = "a list of [read register value] and [write register value]";
    let malformed = |operation| match is_ok {
        true => malformed_result_error(operation, expected),
        false => malformed_argument_error(operation, expected),
    };
    // A transaction that only writes needs no result.
    let has_result = is_ok && operation.output_id() != ValueId::NIL;
    let transaction = if has_result { operation.output_id() } else { operation.input_id() };
    let steps = history.values().items(transaction).ok_or_else(|| malformed(operation))?;
    let mut micro = Vec::with_capacity(steps.len());
    for &step in steps {
        let Some(&[f, register, value]) = history.values().items(step) else {
            return Err(malformed(operation));
        };
        let number = registers.insert_full(register, ()).0 as u32;
        match history.values().text(f) {
            Some("write" | "w") => micro.push(Write(number, value)),
            Some("expect") => micro.push(Read(number, value)),
            Some("read" | "r") if has_result || !is_ok => {
                let unknown = value == ValueId::NIL && nil == NilRead::Unknown;
                if is_ok && !unknown {
                    micro.push(Read(number, value));
                }
            }
            _ => return Err(malformed(operation)),
        }
    }
    Ok((!micro.is_empty()).then_some(micro))
}

impl MultiRegister {
    fn new(history: &History, registers: Vec<ValueId>, initial: &[(Value, Value)]) -> Self {
        let initial_value = |register: &ValueId| {
            let name = history.values().get(*register);
            initial
                .iter()
                .find(|(key, _)| *key == name)
                .map_or(Value::Nil, |(_, value)| value.clone())
        };
        let initial_values: Vec<Value> = registers.iter().map(initial_value).collect();
        let id = |value: &Value| history.values().find(value).unwrap_or(ValueId::NOT_INTERNED);
        MultiRegister {
            initial: initial_values.iter().map(id).collect(),
            initial_values,
            registers,
        }
    }

    /// Turns the reads of `nil` that may precede a register's first write into reads of its named
    /// initial value. `transactions` has the decoded form of each of `ids`.
    fn accept_early_nil_reads(
        &self,
        history: &History,
        ids: &[OpId],
        transactions: &mut [Option<Vec<MicroOperation>>],
    ) {
        let mut first_writes = vec![NEVER; self.registers.len()];
        let mut deleted = FxHashSet::default();
        for (id, steps) in ids.iter().zip(&*transactions) {
            let operation = history.operation(*id);
            for step in steps.iter().flatten().filter(|_| operation.outcome() != Outcome::Fail) {
                let (Read(register, value) | Write(register, value)) = *step;
                let is_initial = [ValueId::NIL, self.initial[register as usize]].contains(&value);
                if matches!(step, Write(..)) || !is_initial {
                    let first = &mut first_writes[register as usize];
                    *first = operation.ret().min(*first);
                }
                deleted.extend((*step == Write(register, ValueId::NIL)).then_some(register));
            }
        }
        for (id, steps) in ids.iter().zip(transactions) {
            let call = history.operation(*id).call();
            let Some(steps) = steps else { continue };
            let mut written = Vec::new();
            steps.retain_mut(|step| match *step {
                Write(register, _) => {
                    written.push(register);
                    true
                }
                Read(register, ValueId::NIL)
                    if call < first_writes[register as usize]
                        && !written.contains(&register)
                        && self.initial[register as usize] != ValueId::NIL =>
                {
                    *step = Read(register, self.initial[register as usize]);
                    // After a write of `nil`, the read may have seen either state.
                    !deleted.contains(&register)
                }
                Read(..) => true,
            });
        }
    }
}

/// Returns the last value that `transaction` writes to `register`, if any.
pub(crate) fn last_written_value(transaction: &[MicroOperation], register: u32) -> Option<ValueId> {
    transaction.iter().rev().find_map(|micro| match *micro {
        Write(r, value) if r == register => Some(value),
        Write(..) | Read(..) => None,
    })
}

/// Returns the reads in `steps` that see earlier transactions, and the writes that later ones can see.
pub(crate) fn external_accesses(steps: &[MicroOperation]) -> impl Iterator<Item = MicroOperation> {
    let is_external = |&(index, micro): &(usize, MicroOperation)| match micro {
        Read(register, _) => last_written_value(&steps[..index], register).is_none(),
        Write(register, _) => last_written_value(&steps[index + 1..], register).is_none(),
    };
    steps.iter().copied().enumerate().filter(is_external).map(|(_, micro)| micro)
}

/// Applies `steps` to `state` until one is illegal. Returns whether all were legal.
fn apply(state: &mut [ValueId], steps: &[MicroOperation]) -> bool {
    steps.iter().all(|micro| match *micro {
        Read(register, value) => [value, ANY_VALUE].contains(&state[register as usize]),
        Write(register, value) => {
            state[register as usize] = value;
            true
        }
    })
}

impl Specification for MultiRegister {
    type Operation = Vec<MicroOperation>;
    /// The value of each register, by register number.
    type State = Box<[ValueId]>;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> Box<[ValueId]> {
        self.initial.clone().into_boxed_slice()
    }

    fn step(
        &self,
        state: &Box<[ValueId]>,
        operation: &Vec<MicroOperation>,
    ) -> Option<Box<[ValueId]>> {
        let mut state = state.clone();
        apply(&mut state, operation).then_some(state)
    }

    fn replayer(&self, start: &Box<[ValueId]>) -> impl FnMut(&Vec<MicroOperation>) -> bool {
        let (mut state, mut attempt) = (start.clone(), start.clone());
        move |steps| {
            let is_legal = apply(&mut attempt, steps);
            let (from, to) = if is_legal { (&attempt, &mut state) } else { (&state, &mut attempt) };
            for &(Read(register, _) | Write(register, _)) in steps {
                to[register as usize] = from[register as usize];
            }
            is_legal
        }
    }

    fn places(&self, operation: &Vec<MicroOperation>) -> Option<Vec<u64>> {
        let register = |micro: &MicroOperation| match *micro {
            Read(register, _) | Write(register, _) => u64::from(register),
        };
        Some(operation.iter().map(register).collect())
    }

    fn is_read(&self, operation: &Vec<MicroOperation>) -> bool {
        operation.iter().all(|micro| matches!(micro, Read(..)))
    }

    fn observes(&self, observer: &Vec<MicroOperation>, mutator: &Vec<MicroOperation>) -> bool {
        let written = |register| last_written_value(mutator, register);
        let sees = |micro: &MicroOperation| match *micro {
            Read(register, value) => written(register) == Some(value),
            Write(..) => false,
        };
        observer.iter().any(sees)
    }

    /// An indeterminate transaction is needed only if a value that it wrote may have been read.
    fn unneeded(&self, calls: &[Call<Vec<MicroOperation>>]) -> Vec<bool> {
        let mut last_reads: FxHashMap<MicroOperation, u32> = FxHashMap::default();
        for call in calls {
            for read in call.operation.iter().filter(|micro| matches!(micro, Read(..))) {
                let last = last_reads.entry(*read).or_default();
                *last = call.ret.max(*last);
            }
        }
        let is_read_after = |micro: &MicroOperation, position: u32| match *micro {
            Write(register, value) => last_reads.get(&Read(register, value)) > Some(&position),
            Read(..) => false,
        };
        let is_unneeded = |call: &Call<Vec<MicroOperation>>| {
            call.ret == NEVER && !call.operation.iter().any(|it| is_read_after(it, call.call))
        };
        calls.iter().map(is_unneeded).collect()
    }

    fn accesses(
        &self,
        state: &Box<[ValueId]>,
        steps: &Vec<MicroOperation>,
        accesses: &mut Accesses,
    ) {
        let number = |register: u32, value: ValueId| u64::from(register) << 32 | u64::from(value.0);
        let Accesses { reads, writes, overwrites } = accesses;
        [&mut *reads, writes, overwrites].into_iter().for_each(Vec::clear);
        for access in external_accesses(steps) {
            match access {
                Read(register, value) => reads.push(number(register, value)),
                Write(register, value) => {
                    let old = state[register as usize];
                    writes.push(number(register, value));
                    overwrites.extend((old != value).then(|| number(register, old)));
                }
            }
        }
    }

    fn any_state(&self) -> Option<Box<[ValueId]>> {
        Some(vec![ANY_VALUE; self.registers.len()].into())
    }

    fn first_impossible_call(
        &self,
        start: &Box<[ValueId]>,
        calls: &[Call<Vec<MicroOperation>>],
    ) -> Option<usize> {
        let steps = calls.iter().flat_map(|call| call.operation.iter().copied());
        let initial = (0..).zip(start.iter()).map(|(register, value)| Write(register, *value));
        let written: FxHashSet<MicroOperation> =
            steps.filter(|it| matches!(it, Write(..))).chain(initial).collect();
        let is_unwritten = |micro: &MicroOperation| matches!(*micro, Read(register, value) if !written.contains(&Write(register, value)));
        let completed = (0..calls.len()).filter(|index| calls[*index].ret != NEVER);
        completed
            .filter(|index| calls[*index].operation.iter().any(is_unwritten))
            .min_by_key(|index| calls[*index].ret)
    }

    fn diagnose(&self, case: &Case<'_, Vec<MicroOperation>>) -> Option<ProvenCause> {
        self.proven_cause(case)
    }

    fn size(&self, state: &Box<[ValueId]>) -> usize {
        size_of_val(state) + size_of_val::<[ValueId]>(state)
    }

    fn describe(&self, history: &History, state: &Box<[ValueId]>) -> String {
        let register = |(number, &value): (usize, &ValueId)| {
            let name = history.values().get(self.registers[number]);
            match value {
                ValueId::NOT_INTERNED => format!("{name} {}", self.initial_values[number]),
                value => format!("{name} {}", history.values().get(value)),
            }
        };
        let registers: Vec<String> = state.iter().enumerate().map(register).collect();
        format!("{{{}}}", registers.join(", "))
    }
}
