//! Rounds times to milliseconds, and decides the histories in which times then touch.
//!
//! A client's own operations stay in order, and touching operations of different clients are
//! concurrent. The oracles need distinct times, so each millisecond is divided into all calls, then
//! the ties of some clients, and then all returns.

use std::collections::{BTreeMap, BTreeSet};

use crate::mutation::recording::{CRASHED, FINAL};
use crate::mutation::subjects::Subject;
use crate::scribe::Op;

pub(super) const MS: u64 = 1_000_000;
/// The nanosecond within each millisecond at which the ties begin, and at which the returns do.
const TIES_AT: u64 = 1_000;
const RETURNS_AT: u64 = 2_000;

/// Returns `ops` as recorded by a clock in milliseconds that ticks about once in `calls_per_tick`
/// calls. A history that is too short for that is slowed down.
pub(super) fn rounded(ops: &[Op], calls_per_tick: u64) -> Vec<Op> {
    let calls = || ops.iter().map(|op| op.call).filter(|call| *call < FINAL);
    let span = calls().max().unwrap_or(0) - calls().min().unwrap_or(0);
    let gap = 1 + calls_per_tick * span / ops.len() as u64;
    let grain = if gap < MS { gap } else { gap / MS * MS };
    let round = |time: u64| match time {
        CRASHED => CRASHED,
        FINAL.. => (time / MS + 1) * MS,
        _ => (time / grain + 1) * grain.max(MS),
    };
    ops.iter().map(|op| Op { call: round(op.call), ret: round(op.ret), ..op.clone() }).collect()
}

/// The positions of two operations of `process`, of which `second` is called when `first` returns.
#[derive(Clone, Copy)]
struct Tie {
    process: u64,
    first: usize,
    second: usize,
}

fn ties_by_time(ops: &[Op]) -> BTreeMap<u64, Vec<Tie>> {
    let mut ties = BTreeMap::<_, Vec<_>>::new();
    for (second, op) in ops.iter().enumerate() {
        let previous = ops[..second].iter().rposition(|other| other.process == op.process);
        if let Some(first) = previous.filter(|first| ops[*first].ret == op.call) {
            ties.entry(op.call).or_default().push(Tie { process: op.process, first, second });
        }
    }
    ties
}

/// Gives `ops` distinct times. `arrange` selects and sorts the ties of each millisecond.
fn with_distinct_times(ops: &[Op], arrange: &dyn Fn(&mut Vec<Tie>)) -> Vec<Op> {
    let spread = |(position, op): (u64, &Op)| {
        let ret = op.ret.saturating_add(RETURNS_AT + position);
        Op { call: op.call + position, ret, ..op.clone() }
    };
    let mut distinct = Vec::from_iter((0..).zip(ops).map(spread));
    for (time, mut ties) in ties_by_time(ops) {
        arrange(&mut ties);
        for (position, tie) in (0..).zip(ties) {
            distinct[tie.first].ret = time + TIES_AT + 2 * position;
            distinct[tie.second].call = time + TIES_AT + 2 * position + 1;
        }
    }
    distinct.sort_by_key(|op| op.call);
    distinct
}

/// Returns whether the rounded history `ops` is valid, or `None` if the oracle cannot say.
///
/// Keeping the ties of several clients at one time adds constraints, so it can only show validity.
/// Keeping those of one client leaves some out, so it can only show a violation.
pub(super) fn is_valid(subject: &Subject, ops: &[Op]) -> Option<bool> {
    // Only a node's last final read counts, and equal times leave open which that is.
    let finals = || ops.iter().filter(|op| op.call > FINAL);
    let differ_at_once = |one: &Op, other: &Op| {
        (one.node, one.key, one.call) == (other.node, other.key, other.call)
            && one.output != other.output
    };
    if finals().any(|one| finals().any(|other| differ_at_once(one, other))) {
        return None;
    }
    let holds =
        |arrange: &dyn Fn(&mut Vec<Tie>)| (subject.oracle)(&with_distinct_times(ops, arrange));
    let competes = |ties: &Vec<Tie>| ties.iter().any(|tie| tie.process != ties[0].process);
    let competing = ties_by_time(ops).into_values().filter(competes).flatten();
    let processes = BTreeSet::from_iter(competing.map(|tie| tie.process));
    let ascending = holds(&|ties| ties.sort_by_key(|tie| tie.process));
    if processes.is_empty() || ascending == Some(true) {
        return ascending;
    }
    if holds(&|ties| ties.sort_by_key(|tie| u64::MAX - tie.process)) == Some(true) {
        return Some(true);
    }
    let is_refuted = |preferred: u64| {
        let keep_one_client = |ties: &mut Vec<Tie>| {
            let kept = ties.iter().find(|tie| tie.process == preferred).unwrap_or(&ties[0]).process;
            ties.retain(|tie| tie.process == kept);
        };
        holds(&keep_one_client) == Some(false)
    };
    processes.into_iter().any(is_refuted).then_some(false)
}
