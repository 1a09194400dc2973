//! What a check may assume about the store, and how long it may search.

use super::clocks::Clocks;
use crate::history::operation::History;
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::built_in::{Model, NilRead};

/// Assumptions about the store that the history does not record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The clocks by which the store orders the writes to a key.
    pub clocks: Clocks,
    /// The value of a register before its first write. If it is the empty string, that and `nil` are
    /// the same value.
    pub initial: Value,
    /// The meaning of a read that returns `nil`.
    pub nil: NilRead,
}

impl Default for Options {
    /// Returns options with perfect clocks, registers that are initially absent, and `nil` meaning
    /// absent.
    fn default() -> Self {
        Options { clocks: Clocks::PERFECT, initial: Value::Nil, nil: NilRead::Absent }
    }
}

impl Options {
    /// Returns the options for objects of `model` in a store that uses `clocks`.
    pub fn of(model: &Model, clocks: Clocks) -> Self {
        match model {
            Model::Register { initial, nil } | Model::CasRegister { initial, nil } => {
                Options { clocks, initial: initial.clone(), nil: *nil }
            }
            // A counter that is only read looks like a register, so give registers the counter's
            // initial value, 0.
            Model::Counter => Options { clocks, initial: Value::Int(0), ..Options::default() },
            Model::Kv { .. } => Options { clocks, initial: Value::text(""), ..Options::default() },
            _ => Options { clocks, ..Options::default() },
        }
    }

    /// Returns whether registers start as the empty string, which then means the same as `nil`.
    pub(super) fn is_empty_text_absent(&self) -> bool {
        self.initial.as_text() == Some("")
    }

    /// Returns the initial value of registers, if it occurs in `history`.
    pub(super) fn initial_in(&self, history: &History) -> Option<ValueId> {
        let initial = if self.is_empty_text_absent() { &Value::Nil } else { &self.initial };
        history.values().find(initial)
    }
}
