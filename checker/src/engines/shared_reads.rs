//! Places the reads that belong to several objects, such as the listings of a key-value store.
//!
//! Such a read takes effect at another moment on each object, so a witness omits it. The order of the other
//! operations decides where it can be.

use crate::history::operation::NEVER;
use crate::model::{Part, Specification};

/// Returns the indices of the calls of `part` in the order of a witness, given the `positions` of the
/// operations in that.
pub(crate) fn order_in_witness<S: Specification>(
    part: &Part<S>,
    positions: &[Option<u32>],
) -> Vec<u32> {
    let position = |index: &u32| positions[part.calls[*index as usize].id.0 as usize];
    let mut order: Vec<u32> = (0..part.calls.len() as u32).collect();
    order.retain(|index| position(index).is_some());
    crate::common::sort::by_key(&mut order, |index| position(index).unwrap_or(0));
    with_shared_reads(part, order)
}

/// Inserts each shared read of `part` into `order` at the first place where it is legal and in time. That
/// gives a linearization if any choice of places does. A read without such a place is left out.
pub(crate) fn with_shared_reads<S: Specification>(
    Part { specification, calls, .. }: &Part<S>,
    order: Vec<u32>,
) -> Vec<u32> {
    let call = |index: &u32| &calls[*index as usize];
    let indices = 0..calls.len() as u32;
    let mut shared = indices.filter(|index| specification.is_shared(call(index).id)).peekable();
    if shared.peek().is_none() {
        return order;
    }
    // For each place, the first completion of the operations from there on.
    let mut deadlines = vec![NEVER; order.len() + 1];
    for (place, index) in order.iter().enumerate().rev() {
        deadlines[place] = deadlines[place + 1].min(call(index).ret);
    }
    let start = specification.init();
    let mut apply = specification.replayer(&start);
    let (mut whole, mut waiting) = (Vec::with_capacity(calls.len()), Vec::new());
    for (place, deadline) in deadlines.into_iter().enumerate() {
        waiting.retain(|read: &u32| {
            let is_legal = apply(&call(read).operation);
            whole.extend(is_legal.then_some(*read));
            !is_legal
        });
        let mut deadline = waiting.iter().map(|read| call(read).ret).fold(deadline, u32::min);
        while let Some(read) = shared.next_if(|read| call(read).call < deadline) {
            if apply(&call(&read).operation) {
                whole.push(read);
            } else {
                waiting.push(read);
                deadline = deadline.min(call(&read).ret);
            }
        }
        if let Some(index) = order.get(place) {
            apply(&call(index).operation);
            whole.push(*index);
        }
    }
    whole
}
