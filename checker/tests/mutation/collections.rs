//! Adapts the simulated collections and their oracles, and defines the remaining small checkers.

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;

use crate::collections::definitions::{bank, echo, lease, queue, set, unique_ids, watch};
use crate::collections::support::{self, End, Sim, per_key, simulate_operations};
use crate::mutation::recording::{CRASHED, each_key, op, with_false_as_failure};
use crate::mutation::{logs, objects};
use crate::scribe::Op;

/// Generates a valid history of the collection called `name`.
pub(crate) fn generate(name: &str, seed: u64) -> Vec<Op> {
    let system: fn(&mut Sim) = match name {
        "bank" => bank::simulate_banks_with_equal_totals,
        "set-full" => set::simulate_set,
        "total-queue" => queue::simulate_queue,
        "unique-ids" => unique_ids::simulate_id_generator,
        "echo" => echo::simulate_echo_server,
        "watch" => watch::simulate_watched_store,
        "lease-ttl" => lease::simulate_lease_store,
        "log" => return logs::generate(seed),
        _ => return objects::generate(name, seed, 8, 0),
    };
    let convert = |(process, it): (u64, support::Op)| {
        let (kind, ret, output) = match it.end {
            End::Ok => (EventType::Ok, it.ret, it.output),
            End::Fail => (EventType::Fail, it.ret, it.input.clone()),
            End::Info => (EventType::Info, it.ret, it.input.clone()),
            End::Unfinished => (EventType::Info, CRASHED, it.input.clone()),
        };
        Op { kind, call: it.call, ret, output, ..op(process, it.f, it.key.unwrap_or(""), it.input) }
    };
    let mut ops = Vec::from_iter((0..).zip(simulate_operations(seed, false, system)).map(convert));
    ops.sort_by_key(|op| op.call);
    ops
}

/// Returns whether `ops` satisfy the collection `model`, or `None` if its oracle does not cover them.
pub(crate) fn holds(model: &str, ops: &[Op]) -> Option<bool> {
    let (name, has_option) = model.split_once('(').map_or((model, false), |it| (it.0, true));
    let ops = &with_false_as_failure(ops, &["enqueue", "grant", "renew"]);
    let mut plain = Vec::from_iter(ops.iter().map(|op| support::Op {
        f: op.f,
        key: Some(op.key).filter(|key| !key.is_empty()),
        input: op.input.clone(),
        output: op.output.clone(),
        end: match op.kind {
            EventType::Ok => End::Ok,
            EventType::Fail => End::Fail,
            _ => End::Info,
        },
        call: op.call,
        ret: op.ret,
    }));
    let (mut violated, optional) = match name {
        "bank" => {
            let totals = if has_option { vec![9] } else { Vec::from_iter(-30..100) };
            (per_key(&plain, |ops| bank::oracle(ops, &totals)), "")
        }
        "set-full" => (per_key(&plain, set::oracle), "no-stale-reads"),
        "total-queue" => (per_key(&plain, queue::oracle), "no-duplicates"),
        "unique-ids" => (per_key(&plain, unique_ids::oracle), ""),
        "echo" => (echo::oracle(&plain), ""),
        "watch" => (watch::oracle(&plain), ""),
        "lease-ttl" => {
            each_key(ops, |ops| ops.iter().any(|op| op.f == "grant").then_some(true))?;
            set_granted_ttls(&mut plain);
            (per_key(&plain, lease::oracle), "")
        }
        "log" => return logs::holds(ops),
        _ => return each_key(ops, |ops| Some(holds_on_key(name, has_option, ops))),
    };
    violated.retain(|it| has_option || *it != optional);
    Some(violated.is_empty())
}

/// Sets the result of each grant and renewal to the time to live that its holder can rely on.
fn set_granted_ttls(ops: &mut [support::Op]) {
    let reduced = |op: &support::Op| {
        let ttl = op.output.as_int().filter(|_| op.end == End::Ok)?;
        (0..op.input.as_int()?).contains(&ttl).then_some(ttl)
    };
    let shortest = ops.iter().filter_map(reduced).min();
    for op in ops.iter_mut().filter(|op| ["grant", "renew"].contains(&op.f)) {
        let limit = if op.end == End::Ok { reduced(op) } else { shortest };
        op.output = limit.into_iter().chain(op.input.as_int()).min().into();
    }
}

fn holds_on_key(name: &str, is_per_process: bool, ops: &[Op]) -> bool {
    let acknowledged = || ops.iter().filter(|op| op.kind == EventType::Ok);
    let writes = |id: Value| ops.iter().filter(move |op| op.f == "write" && op.input == id);
    acknowledged().all(|op| match (name, op.output.as_list()) {
        ("monotonic", _) => acknowledged().all(|earlier| {
            let is_ordered =
                earlier.ret < op.call && (!is_per_process || earlier.process == op.process);
            !is_ordered || op.output.is_nil() || earlier.output <= op.output
        }),
        ("comments", Some(seen)) => seen.iter().all(|id| {
            let first = writes(id.clone()).map(|it| it.call).min().unwrap_or(0);
            acknowledged().all(|it| it.f != "write" || it.ret > first || seen.contains(&it.input))
        }),
        ("sequential", Some(result)) => {
            let subkeys = result.last().and_then(Value::as_list).unwrap_or_default();
            subkeys.windows(2).all(|pair| pair[0].is_nil() || !pair[1].is_nil())
        }
        ("comments" | "sequential", None) => true,
        _ => panic!("define {name} here"),
    })
}
