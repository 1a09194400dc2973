//! Decides whether a contention run could have caught a lagging replica.
//!
//! The plan cannot tell: slow clients, or ones that keep restarting, reach the next node only after it has
//! caught up. So this counts the *races* in the history. In a race, a client moves to another node, and
//! gets a response about a key so soon after a write to it that a slow link may still hold that write.

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::operation::{Operation, Outcome};
use rashomon_harness::internal::events::final_readers::FINAL_READERS;
use rustc_hash::FxHashMap;

use super::anomalies::is_acknowledged_write;
use super::contention::LAG;

/// The number of races on one key that a run needs. With seven nodes, one in seven ends at the node that
/// lags, so all miss it in about one run in 2,000.
const RACES_ON_ONE_KEY_MIN: usize = 50;
/// The same across keys. If quorums overlap, only a compare-and-set that expects the stale value can show
/// it, and about half of these races have one.
const RACES_ACROSS_KEYS_MIN: usize = 100;

/// The races of a history, by what the client did just before.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Races {
    /// The client used the same key, which tests the session guarantees.
    on_one_key: usize,
    /// The client read the writer's next write, which is to another key. That tests causality.
    across_keys: usize,
}

impl Races {
    /// Counts the races in the `history` of a cluster of `nodes` nodes.
    pub(super) fn of(history: &History, nodes: u16) -> Self {
        let is_served = |request: &Operation<'_>| {
            request.process() < FINAL_READERS && request.outcome() == Outcome::Ok
        };
        let requests: Vec<Operation<'_>> = history.operations().filter(is_served).collect();
        let writes = Writes::of(&requests);

        let mut races = Races::default();
        let mut latest: FxHashMap<u64, Operation<'_>> = FxHashMap::default();
        for request in requests {
            let Some(previous) = latest.insert(request.process(), request) else { continue };
            let has_stayed =
                nodes > 1 && request.node().is_some() && request.node() == previous.node();
            if has_stayed || request.f() == "write" {
                continue;
            }
            let is_prompt = |write: Operation<'_>| {
                let times = write.return_time().zip(request.return_time());
                let age = times.map(|(written, answered)| answered.saturating_sub(written));
                write.key() == request.key() && age.is_some_and(|age| age < LAG.as_nanos() as u64)
            };
            if request.key() == previous.key() {
                races.on_one_key +=
                    usize::from(writes.last_before(previous).is_some_and(is_prompt));
            } else {
                races.across_keys += usize::from(writes.cause_of(previous).is_some_and(is_prompt));
            }
        }
        races
    }

    /// Returns whether a store that lacks a guarantee would hardly have passed these races.
    pub(super) fn are_enough(&self) -> bool {
        self.on_one_key >= RACES_ON_ONE_KEY_MIN && self.across_keys >= RACES_ACROSS_KEYS_MIN
    }
}

/// The acknowledged writes of a history.
#[derive(Default)]
struct Writes<'a> {
    /// The writes to each key, in the order of their responses.
    by_key: FxHashMap<Option<Value>, Vec<Operation<'a>>>,
    /// For the key and value of each plain write, the same client's plain write before it.
    predecessors: FxHashMap<(Option<Value>, Value), Operation<'a>>,
}

impl<'a> Writes<'a> {
    fn of(requests: &[Operation<'a>]) -> Self {
        let mut writes = Writes::default();
        let mut latest: FxHashMap<u64, Operation<'a>> = FxHashMap::default();
        for &write in requests.iter().filter(|request| is_acknowledged_write(**request)) {
            writes.by_key.entry(write.key()).or_default().push(write);
            if write.f() == "write"
                && let Some(predecessor) = latest.insert(write.process(), write)
            {
                writes.predecessors.insert((write.key(), write.input()), predecessor);
            }
        }
        for of_key in writes.by_key.values_mut() {
            of_key.sort_unstable_by_key(|write| write.return_time());
        }
        writes
    }

    /// Returns the last write to the key of `request` that was acknowledged by its response. A later one
    /// cannot be in the client's past.
    fn last_before(&self, request: Operation<'_>) -> Option<Operation<'a>> {
        let of_key = self.by_key.get(&request.key())?;
        let count = of_key.partition_point(|write| write.return_time() <= request.return_time());
        of_key[..count].last().copied()
    }

    /// Returns the write that preceded the one which `request` has read, if it is a read.
    fn cause_of(&self, request: Operation<'_>) -> Option<Operation<'a>> {
        if request.f() != "read" {
            return None;
        }
        self.predecessors.get(&(request.key(), request.output())).copied()
    }
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::history::read::read_bytes;

    use super::*;

    /// Returns the races of a history in which one client writes 1 to `x` and then to `y`. Another reads
    /// `seen` from `y` at n1, and then reads `key` at `node`.
    fn races(seen: u8, key: &str, node: &str, [sent_ms, answered_ms]: [u64; 2]) -> [usize; 2] {
        let events = [
            (0, "invoke", "write", "x", 1, "n1", 0),
            (0, "ok", "write", "x", 1, "n1", 1),
            (0, "invoke", "write", "y", 1, "n1", 2),
            (0, "ok", "write", "y", 1, "n1", 3),
            (1, "invoke", "read", "y", seen, "n1", 4),
            (1, "ok", "read", "y", seen, "n1", 5),
            (1, "invoke", "read", key, 1, node, sent_ms),
            (1, "ok", "read", key, 1, node, answered_ms),
        ];
        let lines = events.map(|(process, kind, f, key, value, node, ms)| {
            let time = ms * 1_000_000;
            format!(
                r#"{{"time":{time},"process":{process},"type":"{kind}","f":"{f}","key":"{key}","value":{value},"node":"{node}"}}"#
            )
        });
        let recording = read_bytes(lines.join("\n").as_bytes(), "a test", None).unwrap();
        let races = Races::of(&History::from_events(&recording.events).unwrap(), 3);
        [races.on_one_key, races.across_keys]
    }

    #[test]
    fn a_race_needs_a_prompt_response_from_another_node() {
        assert_eq!(races(1, "y", "n2", [10, 20]), [1, 0]);
        assert_eq!(races(1, "x", "n2", [10, 20]), [0, 1]);
        assert_eq!(races(1, "y", "n1", [10, 20]), [0, 0], "the client has stayed");
        assert_eq!(races(1, "z", "n2", [10, 20]), [0, 0], "nothing was written");
        assert_eq!(races(1, "y", "n2", [10, 200]), [0, 0], "the client may have been slow");
    }

    #[test]
    fn a_race_across_keys_needs_a_write_that_the_client_knows_of() {
        assert_eq!(races(0, "x", "n2", [10, 20]), [0, 0], "the client has seen neither write");
        assert_eq!(races(1, "x", "n2", [10, 200]), [0, 0], "the client may have been slow");
    }
}
