//! Shortcuts for transactions on several registers, which otherwise get the general search.

pub(super) mod narrowing;
mod serial_order;
mod sources;

use super::{Budget, Outcome, Problem};
use crate::history::ValueId;
use crate::model::objects::multi_register::external_accesses;
use crate::model::{Call, MicroOperation, MultiRegister};

type Transaction = Call<Vec<MicroOperation>>;

/// Looks for a stale read, and otherwise for a serial order.
pub(super) fn decide_hard_history(
    &Problem { start, calls, .. }: &Problem<'_, MultiRegister>,
    budget: &Budget,
) -> Option<Outcome<Box<[ValueId]>>> {
    match sources::first_stale_read(start, calls) {
        Some(stuck) => Some(Outcome::Violation { stuck: stuck as u32, states: Vec::new() }),
        None => serial_order::suggest(start, calls, budget).map(Outcome::Linearizable),
    }
}
