//! Confirms the guarantees that held without some [`Tie`]s, by checking other orders of the events.
//!
//! - An order with all ties only adds constraints. A guarantee that holds in it does hold.
//! - An order with the ties of clients that never share a time has only real constraints. A
//!   guarantee that is violated in it is violated.
//!
//! Any other guarantee is undecided, unless its violations involve the ties of only one client.

use std::collections::BTreeMap;

use rustc_hash::FxHashSet;

use crate::consistency::clocks::Clocks;
use crate::consistency::guarantee::Guarantee;
use crate::history::operation::{History, Operation};
use crate::history::ties::Tie;
use crate::model::budget::Budget;
use crate::model::built_in::Model;
use crate::verdict::advice::caveats::remedy_for_equal_times;
use crate::verdict::guarantees::{Row, Status, first_violated};

/// Maximum number of groups of clients that are checked.
const MAX_GROUPS: usize = 64;

/// Guarantees that are violated by the order of one operation and some others. Only the ties of that
/// operation's client matter.
const OF_ONE_CLIENT: [&str; 6] = [
    "no-values-from-nowhere",
    "no-elements-from-nowhere",
    "no-stale-reads",
    "monotonic",
    "monotonic-per-process",
    "writes-visible-in-order",
];

const UNDECIDED: &str = "it depends on the order of events with equal times, at which several \
    clients completed one operation and invoked the next";

/// Marks `row` as undecided because of ties.
pub(crate) fn mark_undecided(row: &mut Row, history: &History) {
    let why = format!("{UNDECIDED}; {}", remedy_for_equal_times(history));
    (row.verdict, row.tested, row.why) = (Status::Unknown, None, Some(why));
}

/// Returns whether the check of `row` takes each client's order from the client, not from real time.
pub(crate) fn keeps_ties(row: &Row, model: Option<&Model>, clocks: Clocks) -> bool {
    let is_register = matches!(model, Some(Model::Register { .. } | Model::CasRegister { .. }));
    match row.guarantee.parse() {
        Ok(Guarantee::Regular | Guarantee::Safe) | Err(_) => false,
        Ok(
            Guarantee::ReadYourWrites
            | Guarantee::MonotonicReads
            | Guarantee::MonotonicWrites
            | Guarantee::WritesFollowReads,
        ) => is_register && clocks != Clocks::Hybrid,
        Ok(guarantee) => Guarantee::hierarchy().contains(&guarantee),
    }
}

/// Corrects the claimed `rows` that held, except those that are `exact`. `check` returns the rows
/// for another order of the events of `history`.
pub(crate) fn confirm(
    rows: &mut [Row],
    (history, budget): (&History, &Budget),
    is_exact: &dyn Fn(&Row) -> bool,
    check: &dyn Fn(&History) -> Vec<Row>,
) {
    if !history.has_unordered_ties || first_violated(rows).is_some() {
        return;
    }
    let is_in_doubt = |row: &&mut Row| row.given && row.verdict == Status::Held && !is_exact(row);
    let mut doubted = Vec::from_iter(rows.iter_mut().filter(is_in_doubt));
    let groups = groups_of_ties(history);
    let with_all_ties: [&dyn Fn() -> History; 3] = [
        &|| history.with_ties_as_listed(),
        &|| history.with_ties(&mut groups.iter().flatten()),
        &|| history.with_ties(&mut groups.iter().rev().flatten()),
    ];
    for reordered in with_all_ties {
        if !doubted.is_empty() && !budget.is_exhausted() {
            let found = check(&reordered());
            doubted.retain(|row| counterpart(row, &found, Status::Held).is_none());
        }
    }
    let mut is_complete = groups.len() <= MAX_GROUPS;
    for group in groups.iter().take(MAX_GROUPS) {
        if doubted.is_empty() || budget.is_exhausted() {
            is_complete = false;
            break;
        }
        let found = check(&history.with_ties(&mut group.iter()));
        doubted.retain_mut(|row| {
            let Some(violated) = counterpart(row, &found, Status::Violated) else {
                is_complete &= counterpart(row, &found, Status::Held).is_some();
                return true;
            };
            row.clone_from(violated);
            false
        });
    }
    doubted.retain(|row| !(is_complete && OF_ONE_CLIENT.contains(&&*row.guarantee)));
    doubted.into_iter().for_each(|row| mark_undecided(row, history));
}

/// Returns the row of `found` for the guarantee of `row`, if it has the status `verdict`.
fn counterpart<'a>(row: &Row, found: &'a [Row], verdict: Status) -> Option<&'a Row> {
    found.iter().find(|other| other.guarantee == row.guarantee && other.verdict == verdict)
}

/// Divides the ties into groups, each with all ties of some clients that never share a time.
fn groups_of_ties(history: &History) -> Vec<Vec<Tie>> {
    #[derive(Default)]
    struct Group {
        times: FxHashSet<Option<u64>>,
        ties: Vec<Tie>,
    }
    let mut by_process = BTreeMap::<u64, Vec<Tie>>::new();
    for tie in history.ties_among(history.operations().map(Operation::id).collect()) {
        by_process.entry(history.operation(tie.first).process()).or_default().push(tie);
    }
    let mut groups: Vec<Group> = Vec::new();
    for ties in by_process.into_values() {
        let times = || ties.iter().map(|tie| history.operation(tie.second).call_time());
        let has_room = |group: &Group| !times().any(|time| group.times.contains(&time));
        let position = groups.iter().position(has_room).unwrap_or(groups.len());
        groups.resize_with(groups.len().max(position + 1), Group::default);
        groups[position].times.extend(times());
        groups[position].ties.extend(ties);
    }
    groups.into_iter().map(|group| group.ties).collect()
}
