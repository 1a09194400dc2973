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

/// The number of races of each kind that a run needs. With seven nodes, one in seven ends at the node that
/// lags, so all miss it in about one run in 2,000.
const RACES_MIN: usize = 50;

/// The races of a history, by what the client did just before.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Races {
    /// The client used the same key, which tests the session guarantees.
    on_one_key: usize,
    /// The client used another key, which tests causality.
    across_keys: usize,
}

impl Races {
    /// Counts the races in the `history` of a cluster of `nodes` nodes.
    pub(super) fn of(history: &History, nodes: u16) -> Self {
        let requests = || history.operations().filter(|it| it.process() < FINAL_READERS);
        let mut acknowledged: FxHashMap<Option<Value>, Vec<u64>> = FxHashMap::default();
        for write in requests().filter(|request| is_acknowledged_write(*request)) {
            acknowledged.entry(write.key()).or_default().extend(write.return_time());
        }
        acknowledged.values_mut().for_each(|times| times.sort_unstable());

        let mut races = Races::default();
        let mut latest: FxHashMap<u64, Operation<'_>> = FxHashMap::default();
        for request in requests().filter(|request| request.outcome() == Outcome::Ok) {
            let Some(previous) = latest.insert(request.process(), request) else { continue };
            let has_stayed =
                nodes > 1 && request.node().is_some() && request.node() == previous.node();
            if has_stayed || request.f() == "write" {
                continue;
            }
            let times = acknowledged.get(&request.key()).map_or(&[][..], Vec::as_slice);
            // Only a write that preceded the client's last response can be in the client's past.
            let known = &times[..times.partition_point(|at| Some(*at) <= previous.return_time())];
            let Some((written, answered)) = known.last().zip(request.return_time()) else {
                continue;
            };
            if answered.saturating_sub(*written) < LAG.as_nanos() as u64 {
                match request.key() == previous.key() {
                    true => races.on_one_key += 1,
                    false => races.across_keys += 1,
                }
            }
        }
        races
    }

    /// Returns whether a store that lacks a guarantee would hardly have passed these races.
    pub(super) fn are_enough(&self) -> bool {
        self.on_one_key.min(self.across_keys) >= RACES_MIN
    }
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::history::read::read_bytes;

    use super::*;

    /// Returns the races of one client, which writes `x` and `y` at n1, and then reads `key` at `node`.
    fn races(key: &str, node: &str, [sent_ms, answered_ms]: [u64; 2]) -> [usize; 2] {
        let events = [
            ("invoke", "write", "x", "n1", 0),
            ("ok", "write", "x", "n1", 1),
            ("invoke", "write", "y", "n1", 2),
            ("ok", "write", "y", "n1", 3),
            ("invoke", "read", key, node, sent_ms),
            ("ok", "read", key, node, answered_ms),
        ];
        let lines = events.map(|(kind, f, key, node, ms)| {
            let time = ms * 1_000_000;
            format!(
                r#"{{"time":{time},"process":0,"type":"{kind}","f":"{f}","key":"{key}","value":1,"node":"{node}"}}"#
            )
        });
        let recording = read_bytes(lines.join("\n").as_bytes(), "a test", None).unwrap();
        let races = Races::of(&History::from_events(&recording.events).unwrap(), 3);
        [races.on_one_key, races.across_keys]
    }

    #[test]
    fn a_race_needs_a_prompt_response_from_another_node() {
        assert_eq!(races("y", "n2", [10, 20]), [1, 0]);
        assert_eq!(races("x", "n2", [10, 20]), [0, 1]);
        assert_eq!(races("y", "n1", [10, 20]), [0, 0], "the client has stayed");
        assert_eq!(races("z", "n2", [10, 20]), [0, 0], "nothing was written");
        assert_eq!(races("y", "n2", [10, 200]), [0, 0], "the client may have been slow");
    }
}
