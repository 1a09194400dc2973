//! The input of the search for an order: register operations as atomic steps.

use crate::history::operation::OpId;
use crate::history::value::intern::ValueId;

/// The value of every register before its first write.
pub(in crate::consistency) const INITIAL: ValueId = ValueId::NOT_INTERNED;

/// A read, a write or a compare-and-set. A list of steps is sorted by process, and then by
/// invocation.
#[derive(Clone, Copy, Debug)]
pub(in crate::consistency) struct Step {
    pub(in crate::consistency) id: OpId,
    pub(in crate::consistency) process: u64,
    /// The number of the register, counted from 0.
    pub(in crate::consistency) key: u32,
    pub(in crate::consistency) call: u32,
    pub(in crate::consistency) ret: u32,
    /// The value that the register must hold before this step.
    pub(in crate::consistency) expects: Option<ValueId>,
    /// A value that the register must not hold, for a compare-and-set that was refused.
    pub(in crate::consistency) differs_from: Option<ValueId>,
    /// The value that the register holds after this step.
    pub(in crate::consistency) stores: Option<ValueId>,
    /// Whether an order must contain this step. It may omit an indeterminate write.
    pub(in crate::consistency) is_required: bool,
    pub(in crate::consistency) is_final_read: bool,
}

impl Step {
    /// Returns whether the step is possible while its register holds `value`.
    pub(super) fn is_possible_with(&self, value: ValueId) -> bool {
        self.expects.is_none_or(|expected| expected == value) && self.differs_from != Some(value)
    }
}

/// Selects the steps that must follow every step that completed before they were invoked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::consistency) enum RealTime {
    /// No step: plain sequential consistency.
    Ignored,
    /// Writes, while reads may be stale, as in a store whose replicas apply one log.
    Writes,
    WritesAndFinalReads,
}

impl RealTime {
    pub(super) fn applies_to(self, step: &Step) -> bool {
        let is_update = step.stores.is_some() || step.differs_from.is_some();
        match self {
            RealTime::Ignored => false,
            RealTime::Writes => is_update,
            RealTime::WritesAndFinalReads => is_update || step.is_final_read,
        }
    }
}

/// Returns the number of registers that `steps` may use.
pub(super) fn key_count(steps: &[Step]) -> usize {
    steps.iter().map(|step| step.key as usize + 1).max().unwrap_or(0)
}
