//! A simulated system and an oracle for the `lease-ttl` checker.

use rashomon_checker::history::Value;

use crate::collections::support::*;

/// The longest time to live that the simulated store grants, in milliseconds.
const MAX_TTL: i64 = 70;

pub(crate) fn simulate_lease_store(sim: &mut Sim) {
    // Start with a grant that requests 200 ms and receives `MAX_TTL`, so that the checker sees that
    // this store shortens leases.
    sim.record("grant", Some("first"), 200.into(), MAX_TTL.into(), End::Ok);
    sim.now += 50;
    sim.keys(|sim, key| {
        let (grant_at, mut until) = (sim.below(2), None);
        for step in 0..8 {
            let (mut end, takes_effect) = sim.step();
            let requested = [15, 50, 200][sim.below(3) as usize];
            let (ttl, now) = (requested.min(MAX_TTL), sim.now);
            let is_alive = until.is_some_and(|until| now < until) != sim.bug(0.1);
            let f = match sim.below(8) {
                _ if step == grant_at => "grant",
                0..3 => "renew",
                3 => "revoke",
                _ => "alive",
            };
            let (input, output) = match f {
                "alive" => (Value::Nil, Value::Bool(is_alive)),
                "revoke" => {
                    until = until.filter(|_| !takes_effect);
                    (Value::Nil, Value::Nil)
                }
                _ => {
                    if f == "renew" && !is_alive {
                        end = End::Fail;
                    } else if takes_effect {
                        until = Some(now + ttl as u64);
                    }
                    (requested.into(), ttl.into())
                }
            };
            sim.record(f, key, input, output, end);
        }
    });
}

#[derive(Clone, Copy, PartialEq)]
enum LeaseState {
    NotGranted,
    /// `since` is the latest invocation of a grant or renewal that has taken effect.
    Alive {
        since: u64,
        until: u64,
    },
    Gone,
}

fn apply_operation(state: LeaseState, op: &Op) -> Option<LeaseState> {
    let extend = |since: u64| {
        let (since, ttl) = (since.max(op.call), op.output.as_int().expect("a time to live"));
        LeaseState::Alive { since, until: since + ttl as u64 * MS }
    };
    match (op.f, state) {
        ("grant", LeaseState::NotGranted) => Some(extend(0)),
        ("renew", LeaseState::Alive { since, .. }) => Some(extend(since)),
        ("revoke", LeaseState::Alive { .. }) => Some(LeaseState::Gone),
        ("revoke", _) => Some(state),
        ("alive", _) => {
            (op.output == Value::Bool(matches!(state, LeaseState::Alive { .. }))).then_some(state)
        }
        _ => None,
    }
}

/// Tries every order of the operations and the expiry. Indeterminate operations may be left out.
fn has_valid_order(state: LeaseState, now: u64, rest: &[&Op]) -> bool {
    let deadline = rest.iter().filter(|op| op.end == End::Ok).map(|op| op.ret).min();
    let Some(deadline) = deadline else { return true };
    if now > deadline {
        return false;
    }
    let is_next = |i: usize| {
        let others = [&rest[..i], &rest[i + 1..]].concat();
        apply_operation(state, rest[i])
            .is_some_and(|next| has_valid_order(next, now.max(rest[i].call), &others))
    };
    (0..rest.len()).any(is_next)
        || matches!(state, LeaseState::Alive { until, .. } if has_valid_order(LeaseState::Gone, now.max(until), rest))
}

pub(crate) fn oracle(ops: &[Op]) -> Names {
    let possible: Vec<&Op> = ops.iter().filter(|op| op.end != End::Fail).collect();
    names([("some property", !has_valid_order(LeaseState::NotGranted, 0, &possible))])
}
