//! Converts generated operations to events, in the various ways that a recorder may write them.

use std::sync::Arc;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::{Event, EventType, Process};

/// A generated operation, with its outcome and its interval.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) f: &'static str,
    pub(crate) key: Option<Value>,
    pub(crate) input: Value,
    pub(crate) output: Value,
    pub(crate) kind: EventType,
    pub(crate) call: u32,
    pub(crate) ret: u32,
}

/// Converts `operations` to events. Chooses at random whether they have times, how coarse the clock
/// is, and the order of events with equal times. Process IDs are reused.
pub(crate) fn events(operations: &[Operation], rng: &mut ChaCha8Rng) -> Vec<Event> {
    let timed = rng.random_bool(0.7);
    let coarse = if timed { rng.random_range(1..4) } else { 1 };
    let mut points: Vec<(u32, u32, usize, bool)> = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        let (call, ret) = (operation.call / coarse, operation.ret / coarse);
        let (early, late) = (rng.random_range(0..1000), rng.random_range(1000..2000));
        // Events with equal times come in any order, except that a completion follows its
        // invocation.
        let call_line = if call == ret || rng.random_bool(0.5) { early } else { late };
        points.push((call, call_line, index, false));
        let missing = operation.kind == EventType::Info && rng.random_bool(0.3);
        if !missing {
            points.push((
                ret,
                if call == ret { late } else { rng.random_range(0..2000) },
                index,
                true,
            ));
        }
    }
    points.sort_unstable();
    let mut free: Vec<(u32, u64)> = Vec::new();
    let (mut process_of, mut processes) = (vec![0; operations.len()], 0);
    let mut events = Vec::new();
    for (line, &(time, _, index, is_return)) in points.iter().enumerate() {
        let operation = &operations[index];
        if !is_return {
            let reusable = free.iter().position(|&(since, _)| since < time);
            process_of[index] = match reusable {
                Some(position) => free.swap_remove(position).1,
                None => {
                    processes += 1;
                    processes
                }
            };
        } else if operation.kind != EventType::Info {
            free.push((time, process_of[index]));
        }
        events.push(Event {
            index: line as u64,
            time: timed.then_some(u64::from(time)),
            process: Process::Client(process_of[index]),
            kind: if is_return { operation.kind } else { EventType::Invoke },
            f: Arc::from(operation.f),
            key: operation.key.clone(),
            value: if is_return { operation.output.clone() } else { operation.input.clone() },
            node: None,
            error: None,
            line: line as u32 + 1,
        });
    }
    events
}
