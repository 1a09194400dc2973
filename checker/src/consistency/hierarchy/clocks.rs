//! Vector clocks (Fidge 1988, Mattern 1989), computed for one block of sessions at a time.
//!
//! Each node has two clocks. The first counts, per session, the nodes that precede it. The second
//! holds, per session, the position of the first node that follows it. Every query needs only one
//! session's entry, so the clocks of a block can be dropped before the next block is computed.
//! Memory is therefore proportional to the number of nodes, regardless of the number of sessions.

use std::ops::Range;

use super::order::Forced;
use super::trace::Trace;
use crate::linearizability::{Budget, Resource};

/// Number of sessions per block.
const BLOCK: usize = 32;

/// The clocks of all nodes, restricted to one block of sessions.
#[derive(Debug)]
pub(super) struct Clocks {
    pub(super) sessions: Range<usize>,
    seen: Vec<u32>,
    next: Vec<u32>,
}

impl Clocks {
    /// Returns the number of nodes of `session` that precede or equal `node`.
    pub(super) fn seen(&self, node: u32, session: usize) -> u32 {
        self.seen[self.at(node, session)]
    }

    /// Returns the position of the first node of `session` that follows or equals `node`, or
    /// `u32::MAX` if there is none.
    pub(super) fn next(&self, node: u32, session: usize) -> u32 {
        self.next[self.at(node, session)]
    }

    fn at(&self, node: u32, session: usize) -> usize {
        node as usize * self.sessions.len() + session - self.sessions.start
    }
}

/// Calls `visit` with the clocks of each block of sessions. `sorted` must be in topological order.
/// `visit` returns the number of bytes that it has retained so far.
///
/// # Errors
/// Returns the limit that was reached before the last block.
pub(super) fn visit(
    trace: &Trace,
    sorted: &[u32],
    forced: &[Forced],
    budget: &Budget,
    mut visit: impl FnMut(&Clocks) -> usize,
) -> Result<(), Resource> {
    let mut retained_bytes = 0;
    let mut by_target: Vec<Forced> = forced.to_vec();
    crate::sort::by_key(&mut by_target, |edge| edge.to);
    let into = |node: u32| {
        let from = by_target.partition_point(|edge| edge.to < node);
        by_target[from..].iter().take_while(move |edge| edge.to == node).map(|edge| edge.from)
    };
    for first in (0..trace.sessions()).step_by(BLOCK) {
        let sessions = first..trace.sessions().min(first + BLOCK);
        let width = sessions.len();
        budget.work(trace.len() * width)?;
        budget.fits(retained_bytes)?;
        let mut clocks = Clocks {
            sessions,
            seen: vec![0; trace.len() * width],
            next: vec![u32::MAX; trace.len() * width],
        };
        for &node in sorted {
            let own = trace.node(node);
            if clocks.sessions.contains(&(own.session as usize)) {
                let at = clocks.at(node, own.session as usize);
                (clocks.seen[at], clocks.next[at]) = (own.position + 1, own.position);
            }
            let causes = trace.before(node).into_iter().chain(trace.source(node)).chain(into(node));
            for cause in causes {
                join(&mut clocks.seen, width, node, cause, u32::max);
            }
        }
        for &node in sorted.iter().rev() {
            let causes = trace.before(node).into_iter().chain(trace.source(node)).chain(into(node));
            for cause in causes {
                join(&mut clocks.next, width, cause, node, u32::min);
            }
        }
        retained_bytes = visit(&clocks);
    }
    Ok(())
}

fn join(clocks: &mut [u32], width: usize, into: u32, from: u32, combine: impl Fn(u32, u32) -> u32) {
    let (into, from) = (into as usize * width, from as usize * width);
    for column in 0..width {
        clocks[into + column] = combine(clocks[into + column], clocks[from + column]);
    }
}
