//! Names the kinds of fault that a violation can need.
//!
//! A kind is the verb of a schedule step, such as `kill`, without nodes, times or a crash point. An
//! admin action or custom fault keeps its name: `admin compact`.

use std::collections::BTreeSet;

use rashomon_checker::History;

use super::outage::majority_was_down;
use crate::events::fault_log::{CRASH, FaultSpan};
use crate::results::Results;

/// The names of some kinds of fault.
pub type Kinds = BTreeSet<String>;

/// A node's process is killed.
pub const KILL: &str = "kill";
/// A node loses its process and its unsynced data.
pub const POWER_LOSS: &str = "power-loss";
/// A thread is held at a crash point, and then continues.
pub const SUSPEND: &str = "suspend";
/// The simulator starts the nodes' clocks at different times.
const CLOCK_OFFSET: &str = "clock-offset";
/// Any fault at all.
pub const ANY: &str = "any";
/// Any fault that changes a node's files.
const DAMAGE: &str = "damage";
/// Any fault that ends a node's process.
const RESTART: &str = "restart";
/// Any fault of the network.
pub(crate) const LINK: &str = "link";
/// The event that a new leader was elected.
pub(crate) const FAILOVER: &str = "failover";
/// The event that most nodes were down at the same time.
pub(crate) const MAJORITY_DOWN: &str = "majority-down";

/// Names that stand for any of several kinds. A power loss also kills the node.
const FAMILIES: [(&str, &[&str]); 9] = [
    (KILL, &[POWER_LOSS]),
    (RESTART, &[KILL, "stop", POWER_LOSS]),
    ("cut", &["partition"]),
    (
        LINK,
        &[
            "partition",
            "hold",
            "slow",
            "lose",
            "duplicate",
            "limit",
            "reset",
            "half-open",
            "drop",
            "delay",
        ],
    ),
    ("clock", &["clock-jump", "clock-drift", "clock-strobe"]),
    ("disk", &["stall", "slow-disk", "full-disk", "fsync-failure", "disk-error", POWER_LOSS]),
    (DAMAGE, &["flip", "truncate", "rollback", "bit-rot"]),
    ("membership", &["add", "remove", "retire", "transfer"]),
    ("cpu", &["slow-cpu"]),
];
/// The kinds and events that belong to no family.
const OTHERS: [&str; 7] = [ANY, "pause", "squeeze", CLOCK_OFFSET, SUSPEND, FAILOVER, MAJORITY_DOWN];

/// Returns the kind of the schedule step or action `text`, or `None` if it only ends a fault.
pub fn of_step(text: &str) -> Option<String> {
    let action = text.rsplit_once(" then ").map_or(text, |(_, action)| action);
    let mut words = action.split_whitespace();
    if action.starts_with("at ") {
        words.nth(1);
    } else if action.starts_with("then ") {
        words.next();
    }
    match words.next()? {
        verb @ ("admin" | "inject") => Some(format!("{verb} {}", words.next()?)),
        verb => of_verb(verb),
    }
}

/// Returns the kind of the faults that have this `verb`, or `None` if they only end a fault.
pub fn of_verb(verb: &str) -> Option<String> {
    Some(match verb {
        "cut" => "partition".into(),
        "fail" => "disk-error".into(),
        "continue" => SUSPEND.into(),
        "heal" | "restart" | "resume" | "steady" | "clear" | "save" | "wait" => return None,
        verb => verb.into(),
    })
}

/// Returns the kinds of the `faults` that took effect, and began no later than `until_ns`.
pub fn of_run(faults: &[FaultSpan], until_ns: u64) -> Kinds {
    let counts = |it: &&FaultSpan| it.took_effect && it.from_ns <= until_ns;
    faults.iter().filter(counts).filter_map(of_fault).collect()
}

/// Returns the kind of a recorded `fault`.
pub fn of_fault(fault: &FaultSpan) -> Option<String> {
    match fault.action() {
        // This crash only follows from another fault.
        None if fault.kind == CRASH => None,
        Some(action) => of_verb(action.fault().verb()),
        // A directive is recorded only as its step.
        None => of_step(&fault.asked),
    }
}

/// Returns what the faults of a run led to. Only its `history` can show that a majority was down.
pub fn events_of_run(results: &Results, history: Option<&History>) -> Kinds {
    let has_failover = results.coverage.leaders.len() > 1;
    let has_outage = results.recovery.missing.is_some()
        && history.is_some_and(|history| majority_was_down(results, history));
    let events = [has_failover.then_some(FAILOVER), has_outage.then_some(MAJORITY_DOWN)];
    events.into_iter().flatten().map(str::to_owned).collect()
}

/// Returns whether `kinds` has the kind `name`, or one of the family `name`.
pub fn contains(kinds: &Kinds, name: &str) -> bool {
    if name == ANY {
        return kinds.iter().any(|kind| ![FAILOVER, MAJORITY_DOWN].contains(&kind.as_str()));
    }
    let members = FAMILIES.iter().filter(|(family, _)| *family == name).flat_map(|it| it.1);
    members.chain([&name]).any(|kind| kinds.contains(*kind))
}

/// Returns the kinds that each of `sets` [`contains`].
pub fn common(sets: &BTreeSet<Kinds>) -> Kinds {
    let all = BTreeSet::from_iter(sets.iter().flatten().map(String::as_str).chain([RESTART]));
    let is_common = |kind: &&str| sets.iter().all(|set| contains(set, kind));
    let mut common = Kinds::from_iter(all.into_iter().filter(is_common).map(str::to_owned));
    if common.remove(RESTART) && !contains(&common, RESTART) {
        common.insert(RESTART.to_owned());
    }
    common
}

/// Returns whether a fault of this `kind` destroys data that a node has written.
pub fn destroys_data(kind: &str) -> bool {
    kind == POWER_LOSS || contains(&Kinds::from([kind.to_owned()]), DAMAGE)
}

/// Returns whether `name` is a kind, a family or an event.
pub fn is_name(name: &str) -> bool {
    let is_named = |verb| name.strip_prefix(verb).is_some_and(|it: &str| !it.is_empty());
    is_named("admin ") || is_named("inject ") || names().contains(name)
}

/// Returns every kind of fault that a schedule can inject, except admin actions, custom faults and
/// the mere holding of a thread.
pub fn all() -> BTreeSet<&'static str> {
    let members = FAMILIES.iter().flat_map(|(_, members)| members.iter().copied());
    let is_fault =
        |name: &&str| ![ANY, CLOCK_OFFSET, SUSPEND, FAILOVER, MAJORITY_DOWN].contains(name);
    members.chain(OTHERS).filter(is_fault).collect()
}

/// Returns every fixed name.
pub fn names() -> BTreeSet<&'static str> {
    let families = FAMILIES.iter().flat_map(|(family, members)| members.iter().chain([family]));
    families.copied().chain(OTHERS).collect()
}
