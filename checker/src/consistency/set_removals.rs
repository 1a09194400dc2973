//! Checks `no-lost-writes` and `no-resurrection` for a set from which elements are removed.
//!
//! Stores differ in whether an add or a concurrent remove wins, so the final reads are judged only for
//! the elements on which both agree:
//!
//! - An element is *kept* if one acknowledged add follows every remove that may have taken effect. A
//!   remove that had not seen that add removes nothing.
//! - An element is *removed* if each add that may have taken effect was seen by an acknowledged remove.
//!
//! An operation has seen what its client did or read at the same node before. It has also seen what other
//! clients did or read there, if the clocks put that before it. It *follows* what it has seen, and what the
//! clocks put before it at any node: a store with such clocks lets the later add win.

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use super::check::ResultAccumulator;
use super::clocks::Clocks;
use super::guarantee::Guarantee;
use super::objects::{Object, ObjectsByKey, Read};
use super::result::Violation;
use crate::history::operation::{NEVER, OpId, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;

/// Checks `guarantee` on one set, which has `final_reads`.
pub(super) fn check(
    objects: &ObjectsByKey<'_>,
    (object, final_reads): (&Object<'_>, &[&Read<'_>]),
    guarantee: Guarantee,
    clocks: Clocks,
    tally: &mut ResultAccumulator,
) -> Option<Violation> {
    let order = Order {
        clocks,
        end: final_reads.iter().map(|read| read.span.call).min()?,
        binds_clients: final_reads.iter().any(|read| read.process_identifies_node),
    };
    let mut elements = elements_of(objects, object);
    if guarantee == Guarantee::NoResurrection {
        add_sightings(objects, object, &mut elements);
    }
    let returned: FxHashMap<ValueId, OpId> = final_reads
        .iter()
        .flat_map(|read| read.seen.iter().map(|element| (*element, read.span.id)))
        .collect();
    let (prefix, describe) =
        (objects.key_prefix(object), |it: &Operation<'_>| objects.describe(it.id()));
    for (value, element) in &elements {
        if guarantee == Guarantee::NoLostWrites {
            let Some(add) = element.lasting_add(order) else { continue };
            tally.tested += 1;
            if returned.contains_key(value) {
                continue;
            }
            let last_remove = element.removes.iter().max_by_key(|remove| remove.ret());
            let since = last_remove.map_or("nobody removed it".to_owned(), |remove| {
                format!("it was last removed before that, when {}", describe(remove))
            });
            let sentence =
                format!("{prefix}{}, and {since}, but no final read contains it", describe(&add));
            let updates = last_remove.into_iter().chain([&add]).map(|it| it.id());
            let proof = updates.chain(final_reads.iter().map(|read| read.span.id));
            return Some(Violation::new(sentence, proof.collect()));
        }
        let Some(removal) = element.last_removal(order) else { continue };
        tally.tested += 1;
        if let Some(read) = returned.get(value) {
            let Removal { add, sighting, remove } = removal;
            let sentence = format!(
                "{prefix}{}, and {} after seeing it, but it reappeared in a final read: {}",
                describe(&add),
                describe(&remove),
                objects.describe(*read)
            );
            let proof =
                [Some(add), sighting, Some(remove)].into_iter().flatten().map(Operation::id);
            return Some(Violation::new(sentence, proof.chain([*read]).collect()));
        }
    }
    None
}

/// What is certain about the order of two operations.
#[derive(Clone, Copy)]
struct Order {
    clocks: Clocks,
    /// The position at which the first final read was invoked.
    end: u32,
    /// Whether each client stays at one node that the history does not name, as in Jepsen.
    binds_clients: bool,
}

impl Order {
    /// Returns whether the final reads must reflect `update`. One that returned `false` changed nothing.
    fn is_settled(self, update: Operation<'_>) -> bool {
        update.ret() < self.end && flag_of(update) != Some(false)
    }

    fn has_seen(self, later: Operation<'_>, earlier: Operation<'_>) -> bool {
        if earlier.outcome() != Outcome::Ok || earlier.answered_by() != later.answered_by() {
            return false;
        }
        let has_node = later.answered_by().is_some();
        if earlier.process() == later.process() {
            return (has_node || self.binds_clients) && earlier.id() < later.id();
        }
        has_node
            && match self.clocks {
                Clocks::Hybrid => earlier.ret() < later.call(),
                _ => self.is_later_on_every_clock(later, earlier),
            }
    }

    fn is_later_on_every_clock(self, later: Operation<'_>, earlier: Operation<'_>) -> bool {
        match self.clocks {
            _ if earlier.outcome() != Outcome::Ok => false,
            Clocks::PERFECT if earlier.process() == later.process() => earlier.id() < later.id(),
            Clocks::PERFECT => earlier.ret() < later.call(),
            Clocks::Within(skew) => {
                earlier.return_time().zip(later.call_time()).is_some_and(|(completed, invoked)| {
                    u128::from(completed) + skew.as_nanos() < u128::from(invoked)
                })
            }
            Clocks::Hybrid | Clocks::Unknown => false,
        }
    }

    fn follows(self, later: Operation<'_>, earlier: Operation<'_>) -> bool {
        self.is_later_on_every_clock(later, earlier) || self.has_seen(later, earlier)
    }
}

/// Returns whether `update` changed the set, if its result says so.
fn flag_of(update: Operation<'_>) -> Option<bool> {
    match update.output() {
        Value::Bool(flag) if update.output_id() != update.input_id() => Some(flag),
        _ => None,
    }
}

/// The operations on one element that may have taken effect, in invocation order.
#[derive(Default)]
struct Element<'h> {
    adds: Vec<Operation<'h>>,
    removes: Vec<Operation<'h>>,
    /// For each client and node, the first read whose element only the first add can explain.
    sightings: Vec<Operation<'h>>,
}

type Elements<'h> = IndexMap<ValueId, Element<'h>, FxBuildHasher>;

/// A remove that has seen an add, perhaps through a read.
struct Removal<'h> {
    add: Operation<'h>,
    sighting: Option<Operation<'h>>,
    remove: Operation<'h>,
}

fn elements_of<'h>(objects: &ObjectsByKey<'h>, object: &Object<'_>) -> Elements<'h> {
    let history = objects.history;
    let mut elements: Elements<'h> = IndexMap::default();
    for add in &object.writes {
        elements.entry(add.value).or_default().adds.push(history.operation(add.span.id));
    }
    for remove in object.removals.iter().map(|id| history.operation(*id)) {
        if let Some(element) = elements.get_mut(&remove.input_id()) {
            element.removes.push(remove);
        }
    }
    elements
}

fn add_sightings<'h>(objects: &ObjectsByKey<'h>, object: &Object<'_>, elements: &mut Elements<'h>) {
    let mut sighted = FxHashSet::default();
    for read in &object.reads {
        let operation = objects.history.operation(read.span.id);
        for value in read.seen.iter() {
            if let Some(element) = elements.get_mut(value)
                && element.removes.last().is_some_and(|remove| operation.call() < remove.call())
                && element.has_one_add_before(operation)
                && sighted.insert((*value, session_of(operation)))
            {
                element.sightings.push(operation);
            }
        }
    }
}

fn session_of(operation: Operation<'_>) -> (u64, Option<&str>) {
    (operation.process(), operation.answered_by())
}

/// Returns `operations` without those that their client has repeated at the same node.
fn latest_of_each_session<'h>(
    operations: impl Iterator<Item = Operation<'h>>,
) -> Vec<Operation<'h>> {
    let mut latest: IndexMap<_, Operation<'h>, FxBuildHasher> = IndexMap::default();
    for operation in operations {
        // An indeterminate operation may take effect after any later one.
        let unordered = (operation.ret() == NEVER).then_some(operation.id());
        latest.insert((session_of(operation), unordered), operation);
    }
    latest.into_values().collect()
}

impl<'h> Element<'h> {
    /// Returns whether exactly one add was invoked before `observer` completed.
    fn has_one_add_before(&self, observer: Operation<'_>) -> bool {
        self.adds.partition_point(|add| add.call() < observer.ret()) == 1
    }

    /// Returns an add that follows every remove, if the element is kept.
    fn lasting_add(&self, order: Order) -> Option<Operation<'h>> {
        let removes = latest_of_each_session(self.removes.iter().copied());
        let mut settled = self.adds.iter().copied().filter(|add| order.is_settled(*add));
        settled.rfind(|add| removes.iter().rev().all(|remove| order.follows(*add, *remove)))
    }

    /// Returns the removal of the last add, if the element is removed.
    fn last_removal(&self, order: Order) -> Option<Removal<'h>> {
        let settled = || self.removes.iter().copied().filter(|remove| order.is_settled(*remove));
        let removes = latest_of_each_session(settled());
        let direct = |add: Operation<'h>| {
            let remove = *removes.iter().rfind(|remove| order.has_seen(**remove, add))?;
            Some(Removal { add, sighting: None, remove })
        };
        let observed = |add: Operation<'h>| {
            settled().find_map(|remove| {
                let sighting = self.sightings.iter().find(|read| order.has_seen(remove, **read));
                let has_found_it = flag_of(remove) == Some(true) && self.has_one_add_before(remove);
                (sighting.is_some() || has_found_it).then_some(Removal {
                    add,
                    sighting: sighting.copied(),
                    remove,
                })
            })
        };
        let removal_of = |add: Operation<'h>| {
            direct(add).or_else(|| observed(Some(add).filter(|it| it.id() == self.adds[0].id())?))
        };
        let adds = latest_of_each_session(self.adds.iter().copied());
        let removals: Vec<Removal<'h>> = adds.into_iter().map(removal_of).collect::<Option<_>>()?;
        removals.into_iter().max_by_key(|removal| removal.add.call())
    }
}
