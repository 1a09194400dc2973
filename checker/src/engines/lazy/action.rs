//! Register operations in the form that the search uses, with values numbered 0, 1, 2, ...

use rustc_hash::FxHashMap;

use crate::history::value::intern::ValueId;
use crate::model::objects::cas_register::RegisterOperation;

/// An operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum RegisterAction {
    /// An operation that is valid for every value, and changes nothing.
    Nothing,
    /// A read that returned this value.
    Read(u32),
    /// A failed compare-and-set, which is valid for every value except this one.
    Mismatch(u32),
    /// A write of this value.
    Write(u32),
    /// A compare-and-set that replaces the first value with a different second value.
    Cas(u32, u32),
}

impl RegisterAction {
    /// Returns `true` if the operation is valid when the register holds `value`, and leaves the
    /// register unchanged: a read or a write of that value, or a failed compare-and-set that
    /// expected another one.
    pub(super) fn is_satisfied_by(self, value: u32) -> bool {
        match self {
            RegisterAction::Nothing => true,
            RegisterAction::Read(own) | RegisterAction::Write(own) => own == value,
            RegisterAction::Mismatch(other) => other != value,
            RegisterAction::Cas(..) => false,
        }
    }

    /// Returns the register's new value if this write or compare-and-set is applied to `value`.
    /// Returns `None` if the compare-and-set does not match, or if the operation does not write.
    pub(super) fn apply_to_value(self, value: u32) -> Option<u32> {
        match self {
            RegisterAction::Write(new) => Some(new),
            RegisterAction::Cas(expected, new) => (expected == value).then_some(new),
            RegisterAction::Nothing | RegisterAction::Read(_) | RegisterAction::Mismatch(_) => None,
        }
    }

    /// Returns the value that the operation writes, if it is a write or a successful
    /// compare-and-set.
    pub(super) fn written_value(self) -> Option<u32> {
        match self {
            RegisterAction::Write(new) | RegisterAction::Cas(_, new) => Some(new),
            RegisterAction::Nothing | RegisterAction::Read(_) | RegisterAction::Mismatch(_) => None,
        }
    }

    /// Returns the values that the operation refers to.
    pub(super) fn mentioned_values(self) -> [Option<u32>; 2] {
        match self {
            RegisterAction::Nothing => [None, None],
            RegisterAction::Read(value)
            | RegisterAction::Mismatch(value)
            | RegisterAction::Write(value) => [Some(value), None],
            RegisterAction::Cas(expected, new) => [Some(expected), Some(new)],
        }
    }

    /// Returns the value that the register must hold, if the operation requires a specific one.
    pub(super) fn required_value(self) -> Option<u32> {
        match self {
            RegisterAction::Read(value) | RegisterAction::Cas(value, _) => Some(value),
            RegisterAction::Nothing | RegisterAction::Mismatch(_) | RegisterAction::Write(_) => {
                None
            }
        }
    }

    /// Returns `true` if the operation is valid when the register holds `value`.
    pub(super) fn is_possible_at(self, value: u32) -> bool {
        self.is_satisfied_by(value) || self.apply_to_value(value).is_some()
    }
}

/// Numbers the values of one register consecutively from 0.
#[derive(Debug, Default)]
pub(super) struct ValueNumbering {
    numbers: FxHashMap<ValueId, u32>,
}

impl ValueNumbering {
    pub(super) fn value_number(&mut self, value: ValueId) -> u32 {
        let next = self.numbers.len() as u32;
        *self.numbers.entry(value).or_insert(next)
    }

    pub(super) fn len(&self) -> usize {
        self.numbers.len()
    }

    /// Converts an operation to use the consecutive value numbers. A compare-and-set that writes
    /// its expected value becomes a read.
    pub(super) fn encode_action(&mut self, operation: RegisterOperation) -> RegisterAction {
        match operation {
            RegisterOperation::ReadUnknown => RegisterAction::Nothing,
            RegisterOperation::Read(value) => RegisterAction::Read(self.value_number(value)),
            RegisterOperation::CasMismatch(value) => {
                RegisterAction::Mismatch(self.value_number(value))
            }
            RegisterOperation::Write(value) => RegisterAction::Write(self.value_number(value)),
            RegisterOperation::Cas(expected, new) if expected == new => {
                RegisterAction::Read(self.value_number(expected))
            }
            RegisterOperation::Cas(expected, new) => {
                RegisterAction::Cas(self.value_number(expected), self.value_number(new))
            }
        }
    }
}
