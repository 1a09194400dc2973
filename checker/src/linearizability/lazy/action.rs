//! Register operations in the form that the search uses, with values numbered 0, 1, 2, ...

use rustc_hash::FxHashMap;

use crate::history::ValueId;
use crate::model::RegisterOperation;

/// An operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Action {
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

impl Action {
    /// Returns `true` if the operation is valid when the register holds `value`, and leaves the
    /// register unchanged: a read or a write of that value, or a failed compare-and-set that
    /// expected another one.
    pub(super) fn is_satisfied_by(self, value: u32) -> bool {
        match self {
            Action::Nothing => true,
            Action::Read(own) | Action::Write(own) => own == value,
            Action::Mismatch(other) => other != value,
            Action::Cas(..) => false,
        }
    }

    /// Returns the register's new value if this write or compare-and-set is applied to `value`.
    /// Returns `None` if the compare-and-set does not match, or if the operation does not write.
    pub(super) fn apply(self, value: u32) -> Option<u32> {
        match self {
            Action::Write(new) => Some(new),
            Action::Cas(expected, new) => (expected == value).then_some(new),
            Action::Nothing | Action::Read(_) | Action::Mismatch(_) => None,
        }
    }

    /// Returns the value that the operation writes, if it is a write or a successful
    /// compare-and-set.
    pub(super) fn produces(self) -> Option<u32> {
        match self {
            Action::Write(new) | Action::Cas(_, new) => Some(new),
            Action::Nothing | Action::Read(_) | Action::Mismatch(_) => None,
        }
    }

    /// Returns the values that the operation refers to.
    pub(super) fn mentions(self) -> [Option<u32>; 2] {
        match self {
            Action::Nothing => [None, None],
            Action::Read(value) | Action::Mismatch(value) | Action::Write(value) => {
                [Some(value), None]
            }
            Action::Cas(expected, new) => [Some(expected), Some(new)],
        }
    }

    /// Returns the value that the register must hold, if the operation requires a specific one.
    pub(super) fn needs(self) -> Option<u32> {
        match self {
            Action::Read(value) | Action::Cas(value, _) => Some(value),
            Action::Nothing | Action::Mismatch(_) | Action::Write(_) => None,
        }
    }

    /// Returns `true` if the operation is valid when the register holds `value`.
    pub(super) fn is_possible_at(self, value: u32) -> bool {
        self.is_satisfied_by(value) || self.apply(value).is_some()
    }
}

/// Numbers the values of one register consecutively from 0.
#[derive(Debug, Default)]
pub(super) struct Values {
    numbers: FxHashMap<ValueId, u32>,
}

impl Values {
    pub(super) fn number(&mut self, value: ValueId) -> u32 {
        let next = self.numbers.len() as u32;
        *self.numbers.entry(value).or_insert(next)
    }

    pub(super) fn len(&self) -> usize {
        self.numbers.len()
    }

    /// Converts an operation to use the consecutive value numbers. A compare-and-set that writes
    /// its expected value becomes a read.
    pub(super) fn action(&mut self, operation: RegisterOperation) -> Action {
        match operation {
            RegisterOperation::ReadUnknown => Action::Nothing,
            RegisterOperation::Read(value) => Action::Read(self.number(value)),
            RegisterOperation::CasMismatch(value) => Action::Mismatch(self.number(value)),
            RegisterOperation::Write(value) => Action::Write(self.number(value)),
            RegisterOperation::Cas(expected, new) if expected == new => {
                Action::Read(self.number(expected))
            }
            RegisterOperation::Cas(expected, new) => {
                Action::Cas(self.number(expected), self.number(new))
            }
        }
    }
}
