//! The crash points that are armed on a node, and their progress from an anchor to a later disk
//! call.

use std::collections::BTreeMap;

use tokio::sync::mpsc::UnboundedSender;

use super::ptrace::Tid;
use crate::language::fault::crash_point::{CrashPoint, Hit};

/// The processes whose disk calls count towards an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    Node,
    /// The execution of a command, identified by its first process.
    Execution(Tid),
}

/// Something that a traced thread is about to do.
#[derive(Clone, Copy, Debug)]
pub(super) struct Occurrence {
    /// The first process of the command or the node that the thread belongs to.
    pub(super) first: Tid,
    /// Whether it is a disk call that counts towards an offset.
    pub(super) is_counted: bool,
}

#[derive(Debug)]
struct ArmedPoint {
    point: CrashPoint,
    hits: UnboundedSender<Hit>,
    /// The number of disk calls that each scope has begun since it reached the anchor.
    calls: BTreeMap<Scope, u32>,
}

impl ArmedPoint {
    /// Counts `occurrence`, which may be the point's anchor. Returns whether the point is reached.
    fn advance(&mut self, occurrence: Occurrence, is_anchor: bool) -> bool {
        let offset = self.point.offset();
        if offset == 0 {
            return is_anchor;
        }
        let scope = match self.point.anchor() {
            CrashPoint::Command(_) => Scope::Execution(occurrence.first),
            _ => Scope::Node,
        };
        match self.calls.get_mut(&scope) {
            Some(calls) if occurrence.is_counted => {
                *calls = calls.saturating_add(1);
                *calls >= offset
            }
            None if is_anchor => {
                self.calls.insert(scope, 0);
                false
            }
            _ => false,
        }
    }
}

/// The armed crash points of one node, oldest first.
#[derive(Debug, Default)]
pub(super) struct ArmedPoints(Vec<ArmedPoint>);

impl ArmedPoints {
    /// Arms `point`, until it is reached or `hits` is closed.
    pub(super) fn arm(&mut self, point: CrashPoint, hits: UnboundedSender<Hit>) {
        self.0.push(ArmedPoint { point, hits, calls: BTreeMap::new() });
    }

    /// Returns the points without their offsets.
    pub(super) fn anchors(&self) -> impl Iterator<Item = &CrashPoint> {
        self.0.iter().map(|armed| armed.point.anchor())
    }

    /// Counts `occurrence` for every point; `is_anchor` selects the anchors that it matches. If
    /// that reaches any point, disarms the oldest one and returns its channel.
    pub(super) fn advance(
        &mut self,
        occurrence: Occurrence,
        is_anchor: impl Fn(&CrashPoint) -> bool,
    ) -> Option<UnboundedSender<Hit>> {
        self.0.retain(|armed| !armed.hits.is_closed());
        let mut reached = None;
        for (index, armed) in self.0.iter_mut().enumerate() {
            let is_anchor = is_anchor(armed.point.anchor());
            if armed.advance(occurrence, is_anchor) {
                reached.get_or_insert(index);
            }
        }
        Some(self.0.remove(reached?).hits)
    }

    /// Makes every point wait for its anchor again, because the node is starting.
    pub(super) fn on_node_start(&mut self) {
        self.0.iter_mut().for_each(|armed| armed.calls.clear());
    }

    /// Forgets the calls of the execution whose first process was `first`.
    pub(super) fn on_execution_ended(&mut self, first: Tid) {
        for armed in &mut self.0 {
            armed.calls.remove(&Scope::Execution(first));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the index of the event that reaches `point`. An event is `restart`, or the first
    /// process of an execution followed by `start`, `end` or the name of a disk call.
    fn reached_at(point: &str, events: &str) -> Option<usize> {
        let (hits, _receiver) = tokio::sync::mpsc::unbounded_channel();
        let mut points = ArmedPoints::default();
        points.arm(point.parse().unwrap(), hits);
        events.split(", ").position(|event| {
            let Some((first, name)) = event.split_once(' ') else {
                points.on_node_start();
                return false;
            };
            let first = first.parse().unwrap();
            if name == "end" {
                points.on_execution_ended(first);
                return false;
            }
            let is_anchor = |anchor: &CrashPoint| match anchor {
                CrashPoint::Call { call, .. } => call == name,
                _ => name == "start",
            };
            points.advance(Occurrence { first, is_counted: name != "start" }, is_anchor).is_some()
        })
    }

    #[test]
    fn an_offset_counts_the_calls_of_its_scope_since_the_anchor() {
        let (rename, command) = ("calls rename on * + 2 calls", "runs a + 2 calls");
        for (point, events, expected) in [
            (rename, "1 write, 1 rename, 2 start, 2 write, 1 rename", Some(4)),
            (rename, "1 rename, 1 write, restart, 2 write, 2 write", None),
            (rename, "1 rename, restart, 2 rename, 2 write, 2 write", Some(4)),
            ("runs a", "1 write, 2 start", Some(1)),
            (command, "1 write, 2 start, 1 write, 1 write, 2 write, 2 write", Some(5)),
            (command, "1 start, 2 start, 1 write, 2 write, 2 write", Some(4)),
            (command, "1 start, 1 write, 1 end, 1 start, 1 write, 1 write", Some(5)),
        ] {
            assert_eq!(reached_at(point, events), expected, "{point}: {events}");
        }
    }
}
