//! Register models: `read`, `write` and, for `cas-register`, `cas` (compare-and-set).

use std::hint::select_unpredictable;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::history::operation::{History, NEVER, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::built_in::{Model, NilRead};
use crate::model::cause::{Case, Diagnosed, ProvenCause};
use crate::model::problem::{Algorithms, Specialised};
use crate::model::{
    Call, ModelError, Part, Specification, malformed_argument_error, malformed_result_error,
    split_by_key, unknown_function_error,
};
use RegisterOperation::{Cas, CasMismatch, Read, ReadUnknown, Write};

/// A register, with or without compare-and-set.
#[derive(Clone, Debug)]
pub(crate) struct CasRegister {
    initial: ValueId,
    initial_value: Value,
    nil: NilRead,
    has_cas: bool,
}

/// An operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RegisterOperation {
    /// A read that returned this value.
    Read(ValueId),
    /// A write of this value.
    Write(ValueId),
    /// A successful compare-and-set, with the expected value and the new value.
    Cas(ValueId, ValueId),
    /// A compare-and-set that expected this value but found another.
    CasMismatch(ValueId),
    /// A read whose result is unknown.
    ReadUnknown,
}

impl RegisterOperation {
    /// Returns the value that the operation writes, or `None` if it leaves the register unchanged.
    pub(crate) fn produces(self) -> Option<ValueId> {
        match self {
            Write(value) => Some(value),
            Cas(expected, new) => (expected != new).then_some(new),
            Read(_) | ReadUnknown | CasMismatch(_) => None,
        }
    }

    /// Returns the value that the register must hold for the operation to be legal, if any.
    pub(crate) fn needs(self) -> Option<ValueId> {
        match self {
            Read(value) | Cas(value, _) => Some(value),
            Write(_) | ReadUnknown | CasMismatch(_) => None,
        }
    }
}

impl CasRegister {
    /// Returns the specification for `model`, or `None` if it is not a register model.
    pub(crate) fn of(model: &Model, history: &History) -> Option<Self> {
        match model {
            Model::Register { initial, nil } => Some(Self::new(history, initial, *nil, false)),
            Model::CasRegister { initial, nil } => Some(Self::new(history, initial, *nil, true)),
            _ => None,
        }
    }

    /// Returns a compare-and-set register that is independent of any history. Its initial value is
    /// `nil`, with the id [`ValueId::NOT_INTERNED`].
    pub(crate) fn plain() -> Self {
        let (initial, initial_value) = (ValueId::NOT_INTERNED, Value::Nil);
        CasRegister { initial, initial_value, nil: NilRead::Absent, has_cas: true }
    }

    pub(crate) fn new(history: &History, initial: &Value, nil: NilRead, has_cas: bool) -> Self {
        let id = history.values().find(initial).unwrap_or(ValueId::NOT_INTERNED);
        CasRegister { initial: id, initial_value: initial.clone(), nil, has_cas }
    }
}

/// The register operation that a function name denotes.
#[derive(Clone, Copy, Debug)]
enum RegisterFunction {
    Read,
    Write,
    Cas,
    Unknown,
}

/// Decodes a history's operations as register operations.
#[derive(Debug)]
pub(crate) struct RegisterDecoder<'a> {
    history: &'a History,
    register: &'a CasRegister,
    functions: Vec<RegisterFunction>,
    /// For each key, the position from which it has certainly been written. It is `None` unless the
    /// register has a named initial value, which a read of `nil` may then stand for.
    first_writes: Option<FxHashMap<Option<ValueId>, u32>>,
}

impl<'a> RegisterDecoder<'a> {
    pub(crate) fn new(history: &'a History, register: &'a CasRegister) -> Self {
        let function = |name| match name {
            "read" | "r" | "get" => RegisterFunction::Read,
            "write" | "w" | "put" => RegisterFunction::Write,
            "cas" if register.has_cas => RegisterFunction::Cas,
            _ => RegisterFunction::Unknown,
        };
        let functions = history.functions().map(function).collect();
        let mut decoder = RegisterDecoder { history, register, functions, first_writes: None };
        if !register.initial_value.is_nil() && register.nil == NilRead::Absent {
            decoder.first_writes = Some(decoder.find_first_writes());
        }
        decoder
    }

    /// Returns, for each key, the earliest completion of an operation that is impossible while the
    /// key has never been written.
    ///
    /// Any other operation that is invoked before that position can be ordered before all writes,
    /// because only such operations precede it. So exactly those reads of `nil` can be reads of the
    /// initial state.
    fn find_first_writes(&self) -> FxHashMap<Option<ValueId>, u32> {
        let initial = self.register.initial;
        let mut first_writes = FxHashMap::default();
        for operation in self.history.operations().filter(|it| it.outcome() == Outcome::Ok) {
            let shows_write = match self.decode(operation) {
                Ok(Some(Read(value))) => value != initial && value != ValueId::NIL,
                Ok(Some(CasMismatch(expected))) => expected == initial,
                Ok(Some(Write(_) | Cas(..))) => true,
                Ok(Some(ReadUnknown) | None) | Err(_) => false,
            };
            if shows_write {
                let first = first_writes.entry(operation.key_id()).or_insert(NEVER);
                *first = operation.ret().min(*first);
            }
        }
        first_writes
    }

    /// Returns whether a read of `nil` may be one of the named initial value.
    fn may_precede_writes(&self, read: Operation<'_>) -> bool {
        self.first_writes.as_ref().is_some_and(|first_writes| {
            first_writes.get(&read.key_id()).is_none_or(|first| read.call() < *first)
        })
    }

    /// Fast path: decodes a successful read or write of a non-nil value. Returns `None` for
    /// anything else.
    #[inline(always)]
    pub(crate) fn decode_plain(&self, operation: Operation<'_>) -> Option<RegisterOperation> {
        let function = self.functions[operation.function_id()];
        // Reads and writes alternate unpredictably, so avoid branching on the function.
        let wrote = matches!(function, RegisterFunction::Write);
        let value = select_unpredictable(wrote, operation.input_id(), operation.output_id());
        let is_plain = matches!(function, RegisterFunction::Read | RegisterFunction::Write)
            & (operation.outcome() == Outcome::Ok)
            & (value != ValueId::NIL);
        is_plain.then_some(if wrote { Write(value) } else { Read(value) })
    }

    /// Decodes any operation. Returns `None` for an indeterminate read, which imposes no
    /// constraint.
    pub(crate) fn decode(
        &self,
        operation: Operation<'_>,
    ) -> Result<Option<RegisterOperation>, ModelError> {
        Ok(match (self.functions[operation.function_id()], operation.outcome()) {
            (RegisterFunction::Read, Outcome::Info) => None,
            (RegisterFunction::Read, _) => Some(match (operation.output_id(), self.register.nil) {
                (ValueId::NIL, NilRead::Unknown) => ReadUnknown,
                (ValueId::NIL, _) if self.may_precede_writes(operation) => {
                    Read(self.register.initial)
                }
                (value, _) => Read(value),
            }),
            (RegisterFunction::Write, _) => Some(Write(operation.input_id())),
            (RegisterFunction::Cas, _) => Some(match decode_cas(self.history, operation)? {
                (expected, Some(new)) => Cas(expected, new),
                (expected, None) => CasMismatch(expected),
            }),
            (RegisterFunction::Unknown, _) => {
                return Err(self.unsupported_function_error(operation));
            }
        })
    }

    #[cold]
    fn unsupported_function_error(&self, operation: Operation<'_>) -> ModelError {
        match self.register.has_cas {
            true => unknown_function_error(operation, "cas-register"),
            false => unknown_function_error(operation, "register"),
        }
    }
}

/// Decodes a `cas`, whose argument is `[expected new]`. A result of the same pair, `true` or `nil`
/// means that it succeeded, and `false` that the comparison failed. Returns the expected value, and
/// the new one unless the comparison failed.
pub(super) fn decode_cas(
    history: &History,
    operation: Operation<'_>,
) -> Result<(ValueId, Option<ValueId>), ModelError> {
    let Some(&[expected, new]) = history.values().items(operation.input_id()) else {
        return Err(malformed_argument_error(operation, "a pair [expected new]"));
    };
    let output = operation.output_id();
    match history.values().atom(output) {
        _ if operation.outcome() != Outcome::Ok || output == operation.input_id() => {
            Ok((expected, Some(new)))
        }
        Some(Value::Nil | Value::Bool(true)) => Ok((expected, Some(new))),
        Some(Value::Bool(false)) => Ok((expected, None)),
        _ => Err(malformed_result_error(
            operation,
            "the result true, false, or its [expected new] argument",
        )),
    }
}

pub(crate) fn decode_parts(
    history: &History,
    model: &CasRegister,
) -> Result<Vec<Part<CasRegister>>, ModelError> {
    let decoder = RegisterDecoder::new(history, model);
    split_by_key(history, model, |operation| match decoder.decode_plain(operation) {
        None => decoder.decode(operation),
        plain => Ok(plain),
    })
}

impl Specification for CasRegister {
    type Operation = RegisterOperation;
    type State = ValueId;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> ValueId {
        self.initial
    }

    fn step(&self, state: &ValueId, operation: &RegisterOperation) -> Option<ValueId> {
        match *operation {
            Read(value) => (*state == value).then_some(value),
            ReadUnknown => Some(*state),
            Write(value) => Some(value),
            Cas(expected, new) => (*state == expected).then_some(new),
            CasMismatch(expected) => (*state != expected).then_some(*state),
        }
    }

    /// A `cas` whose new value equals the expected one counts as a read.
    fn is_read(&self, operation: &RegisterOperation) -> bool {
        operation.produces().is_none()
    }

    fn overwrites(&self, operation: &RegisterOperation) -> bool {
        operation.produces().is_some()
    }

    fn is_unconditional(&self, operation: &RegisterOperation) -> bool {
        matches!(operation, Write(_) | ReadUnknown)
    }

    fn observes(&self, observer: &RegisterOperation, mutator: &RegisterOperation) -> bool {
        let Some(written) = mutator.produces() else { return false };
        match *observer {
            Read(value) | Cas(value, _) => value == written,
            CasMismatch(value) => value != written,
            ReadUnknown | Write(_) => false,
        }
    }

    /// Finds the indeterminate writes and `cas` operations whose value no operation needs. They can
    /// be dropped: only another write could directly follow one of them, and a write is legal in
    /// any state.
    ///
    /// A value is needed if a successful operation read or expected it, or if a needed
    /// indeterminate `cas` expected it. A `cas` whose comparison failed can depend on any value
    /// except the expected one, so if there is such a `cas`, nothing is dropped.
    fn unneeded(&self, calls: &[Call<RegisterOperation>]) -> Vec<bool> {
        let mut needed = FxHashSet::default();
        let mut indeterminate_cas: Vec<(ValueId, ValueId)> = Vec::new();
        for call in calls {
            match call.operation {
                CasMismatch(_) => return vec![false; calls.len()],
                Cas(expected, new) if call.ret == NEVER => indeterminate_cas.push((expected, new)),
                Read(value) | Cas(value, _) => {
                    needed.insert(value);
                }
                ReadUnknown | Write(_) => {}
            }
        }
        loop {
            let before = indeterminate_cas.len();
            indeterminate_cas.retain(|&(expected, new)| {
                let wanted = needed.contains(&new);
                if wanted {
                    needed.insert(expected);
                }
                !wanted
            });
            if indeterminate_cas.len() == before {
                break;
            }
        }
        let unneeded = |call: &Call<RegisterOperation>| match call.operation {
            Write(value) | Cas(_, value) => call.ret == NEVER && !needed.contains(&value),
            _ => false,
        };
        calls.iter().map(unneeded).collect()
    }

    fn diagnose(&self, case: &Case<'_, RegisterOperation>) -> Option<ProvenCause> {
        self.proven_cause(case)
    }

    fn alternatives(
        &self,
        history: &History,
        states: &[ValueId],
        operation: &RegisterOperation,
    ) -> (Vec<String>, Vec<String>) {
        let described: Vec<String> =
            states.iter().map(|state| self.describe(history, state)).collect();
        let legal = match operation {
            Read(_) => described.clone(),
            CasMismatch(expected) if states.contains(expected) => vec![true.to_string()],
            CasMismatch(_) | Cas(..) | Write(_) | ReadUnknown => Vec::new(),
        };
        (described, legal)
    }

    fn describe(&self, history: &History, state: &ValueId) -> String {
        match *state {
            ValueId::NOT_INTERNED => self.initial_value.to_string(),
            value => history.values().get(value).to_string(),
        }
    }
}
