//! Linearizability check for queues without order.
//!
//! Items do not constrain each other, so each is enqueued as late as possible and dequeued as early as
//! possible. A dequeue that found the queue empty then needs only an instant at which no item was definitely
//! present, as in a [FIFO queue](super::queue).

use super::NONE;
use super::queue::empty_queue_instants;
use crate::common::sort;
use crate::history::operation::NEVER;
use crate::model::objects::container_items::Items;

/// The order of the operations within one instant.
#[derive(Clone, Copy)]
enum Phase {
    Take,
    IndeterminateTake,
    Empty,
    Put,
    /// The take of an item that is put in the same instant.
    ImmediateTake,
}

/// Finds a linearization of the history of a queue without order, and calls `emit` with each operation's
/// index in that order. Returns `false` if there is none.
pub(crate) fn order<T>(items: &Items<T>, mut emit: impl FnMut(u32)) -> bool {
    let Some(cuts) = empty_queue_instants(items) else { return false };
    let mut steps: Vec<(u32, Phase, u32)> = Vec::new();
    steps.extend(cuts.iter().map(|&(instant, empty)| (instant, Phase::Empty, empty)));
    for item in &items.list {
        // Instant `i` lies just after event `i`.
        let latest_put = item.put_ret - 1;
        if item.take_ret != NEVER {
            let phase =
                if item.take_call <= latest_put { Phase::ImmediateTake } else { Phase::Take };
            steps.push((latest_put.min(item.take_call), Phase::Put, item.put));
            steps.push((item.take_call, phase, item.take));
            continue;
        }
        // An indeterminate dequeue removes any one item, so it must wait until all of them are to go.
        let emptying = cuts.get(cuts.partition_point(|&(instant, _)| instant < item.put_ret));
        steps.push((latest_put, Phase::Put, item.put));
        if let Some(&(instant, _)) = emptying.filter(|_| item.take != NONE) {
            steps.push((instant, Phase::IndeterminateTake, item.take));
        }
    }
    sort::by_key(&mut steps, |&(instant, phase, _)| 8 * u64::from(instant) + phase as u64);
    steps.into_iter().for_each(|(_, _, index)| emit(index));
    true
}
