//! The part of a step that waits for a crash point, and says what happens there.
//!
//! ```text
//! at 2s when n2 calls fdatasync on wal/* hold 30ms then power-loss n2 for 200ms
//! at 1s until 3s when n1 logs "sending snapshot" cut n1 | rest
//! at 2s when n3 calls write on wal/* then fail ENOSPC
//! at 2s when n3 calls rename on * hold 1s then continue
//! at 2s when n1 runs parallel_driver_transfer + 3 calls then kill n1
//! at start when n1 calls rename on * then kill n1
//! ```

use std::time::Duration;

use crate::language::fault::Fault;
use crate::language::fault::crash_point::{CallError, CrashPoint};
use crate::language::nodes::{Node, NodeSet, Pick};
use crate::language::syntax::{Cursor, ParseError};

/// The crash point that triggers a step, and the action to take when a node reaches it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct When {
    /// The nodes that are watched for the crash point. The first to reach it triggers the step.
    pub nodes: NodeSet,
    /// The crash point.
    pub point: CrashPoint,
    /// How long the nodes are watched for the crash point, counted from the step's scheduled time.
    /// `None` means until the workload ends.
    pub window: Option<Duration>,
    /// How long the thread stays suspended at the crash point before the action in the field `then`
    /// is taken.
    pub hold: Duration,
    /// The action to take once the thread has been suspended for `hold`.
    pub then: Then,
    /// Whether this is an `at start` step. Such a step watches for the crash point while the
    /// cluster first starts, and restarts the crashed node immediately.
    pub is_first_start: bool,
}

/// The action to take after a thread has been suspended at a crash point.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Then {
    /// This fault is injected, and then the thread resumes.
    Fault(Fault),
    /// The disk call returns this error.
    Fail(CallError),
    /// The thread resumes, and no fault is injected.
    Continue,
}

impl When {
    /// Creates a crash point that `nodes` are watched for until the workload ends, and at which no
    /// thread is held.
    pub fn new(nodes: NodeSet, point: CrashPoint, then: Then) -> Self {
        When { nodes, point, window: None, hold: Duration::ZERO, then, is_first_start: false }
    }

    /// Returns `true` if the cursor is at the `when` of a crash point rather than at `when leader
    /// changes`.
    pub(crate) fn is_at_crash_point(cursor: &Cursor<'_>) -> bool {
        cursor.peek() == "when" && cursor.peek_at(2) != "changes"
    }

    /// Returns a copy of `fault` that targets `node`, the node that reached the crash point. Each
    /// role that also appears in [`When::nodes`], such as `leader`, is replaced by `node`.
    pub fn aim(&self, fault: &Fault, node: Node) -> Fault {
        let mut fault = fault.clone();
        for pick in fault.sets_mut().into_iter().flat_map(|set| &mut set.0) {
            if !matches!(pick, Pick::Node(_)) && self.nodes.0.contains(pick) {
                *pick = Pick::Node(node);
            }
        }
        fault
    }

    /// Parses a crash point and its action, from `when` up to the `for` clause.
    pub(super) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        cursor.advance();
        let nodes = NodeSet::parse(cursor).map_err(|error| {
            if !cursor.node_names.is_empty() {
                return error;
            }
            cursor
                .error("`leader changes`, or nodes and a crash point, as in `n1 calls fsync on *`")
        })?;
        let point = CrashPoint::parse(cursor)?;
        // `hold` is ambiguous: `hold 30ms` suspends the thread, and `hold n1 | n2` is a link fault.
        // Only a duration starts like a number.
        let has_time = cursor.peek_at(1).starts_with(|c: char| matches!(c, '0'..='9' | '.' | '+'));
        let hold = if has_time && cursor.consume_if("hold") {
            cursor.parse_time()?
        } else {
            Duration::ZERO
        };
        cursor.consume_if("then");
        let then = match cursor.peek() {
            "" | "\n" | ";" => {
                return Err(cursor.error("a fault, `fail EIO`, `fail ENOSPC` or `continue`"));
            }
            "continue" => {
                cursor.advance();
                Then::Continue
            }
            "fail" if point.is_disk_call() => {
                cursor.advance();
                Then::Fail(CallError::parse(cursor)?)
            }
            "fail" => {
                return Err(cursor
                    .error("a fault or `continue` (`fail` needs a crash point at a disk call, written with `calls` or `+ 1 call`)"));
            }
            _ => Then::Fault(Fault::parse(cursor)?),
        };
        Ok(When { hold, ..When::new(nodes, point, then) })
    }
}
