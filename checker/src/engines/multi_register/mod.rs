//! Shortcuts for transactions on several registers, which otherwise get the general search.

pub(crate) mod narrowing;
mod serial_order;
mod sources;

use crate::history::value::intern::ValueId;
use crate::model::Call;
use crate::model::budget::Budget;
use crate::model::objects::multi_register::{MicroOperation, MultiRegister};
use crate::model::problem::{Outcome, Problem};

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
