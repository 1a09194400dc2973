//! Coherence: each key on its own is sequentially consistent ("cache consistency", Goodman 1989).
//!
//! A session's view of a key must never go backwards: if the session reads or writes one value and
//! then reads another, the first value is older. A history is coherent if these constraints,
//! session order and reads-from are acyclic for each key. The check takes O(n) time (Gibbons &
//! Korach 1997; Cantin, Lipasti & Smith, TPDS 2005).

use rustc_hash::FxHashMap;

use super::Counterexample;
use super::order::{Forced, Order};
use super::trace::{Access, Source, Trace};

pub(super) fn check(trace: &Trace) -> Option<Counterexample> {
    let mut forced = Vec::new();
    let mut session_edges = Vec::new();
    let mut stale_initial_read: Option<(u32, u32, u32)> = None;
    for session in 0..trace.sessions() {
        // For each object, the session's last node and the write that this node performed or
        // observed.
        let mut last: FxHashMap<u32, (u32, Option<u32>)> = FxHashMap::default();
        for node in trace.session(session) {
            let own = trace.node(node);
            let seen = match own.access {
                Access::Write => Some(node),
                Access::Read(Source::Initial) => None,
                Access::Read(Source::Of(write)) => Some(write),
            };
            let before = last.insert(own.object, (node, seen));
            let Some((before, older)) = before else { continue };
            session_edges.push((before, node));
            match (older, own.access, seen) {
                (Some(older), Access::Read(Source::Of(_)), Some(newer)) if older != newer => {
                    forced.push(Forced::by_read(older, newer, node, 1));
                }
                (Some(older), Access::Read(Source::Initial), _) => {
                    let found = (own.call, node, older);
                    stale_initial_read = Some(
                        stale_initial_read
                            .map_or(found, |stale_initial_read| stale_initial_read.min(found)),
                    );
                }
                _ => {}
            }
        }
    }
    let mut order = Order::without_sessions(trace, |_| true, &forced);
    session_edges.into_iter().for_each(|(before, node)| order.follow(before, node));
    if let Some((_, read, older)) = stale_initial_read {
        let path = order.path(older, read, 1).unwrap_or_default();
        return Some(Counterexample::missed(&order, None, read, older, path, None));
    }
    if order.sorted().is_some() {
        return None;
    }
    let cycle = order.cycle()?;
    Some(Counterexample::cycle(&order, cycle, None))
}
