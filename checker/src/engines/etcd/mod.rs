//! Linearizes etcd's requests by their revisions.
//!
//! A response names its revision, so the acknowledged requests need no search ([`schedule`]). What
//! remains open is which request created each revision that no response claims, and the order of
//! the requests on one lease within a revision. [`search`] tries those choices revision by revision.
//! It prunes them with what responses and watches prove about each key ([`facts`]), treats equal
//! indeterminate requests as one ([`pool`]), and tries the most likely one first ([`guidance`]).
//!
//! Each module says why it loses no linearization. An order that is found is replayed through the
//! model. Histories outside the method's assumptions are left to the general search.

mod conflict;
mod facts;
mod guidance;
pub(crate) mod narrowing;
mod pool;
mod resources;
pub(crate) mod run;
mod schedule;
mod search;

use rustc_hash::FxHashSet;

use self::facts::{Facts, KnownChange};
use self::guidance::Guidance;
use self::pool::{ClassId, Pool};
use self::resources::Resources;
use self::schedule::Schedule;
use crate::common::bisect::{Probe, first_failure};
use crate::history::operation::{NEVER, OpId};
use crate::history::value::Value;
use crate::model::budget::{Budget, Resource};
use crate::model::etcd::server::{Change, ServerState};
use crate::model::etcd::{EtcdOperation, EtcdSpecification, TxnOperation, VersionedValue};
use crate::model::problem::{Outcome, Problem};
use crate::model::{Call, Specification};
use crate::verifier;

/// Approximate memory of the tables that the search uses, per operation.
const TABLE_BYTES_PER_OPERATION: usize = 256;

/// Step limit for refuting a prefix of a refuted history: a base amount, plus a multiple of the steps
/// that the whole history took.
const PREFIX_STEPS: (u64, u64) = (100_000, 4);

/// What is known about the server's changes from outside the requests, such as from watches.
pub(crate) struct Observations<'a> {
    /// Changes that happened.
    pub(crate) changes: Vec<ObservedChange<'a>>,
    /// A revision that the server reached.
    pub(crate) reached: i64,
    /// Returns whether a key may have changed at a revision.
    pub(crate) may_change: &'a dyn Fn(&str, i64) -> bool,
}

/// A change that happened, with the details that are known.
pub(crate) struct ObservedChange<'a> {
    pub(crate) revision: i64,
    pub(crate) key: &'a str,
    /// The new value, or nil for a deletion.
    pub(crate) value: &'a Value,
    /// Whether a put created the key.
    pub(crate) is_create: Option<bool>,
    /// The value that the change replaced.
    pub(crate) previous: Option<&'a VersionedValue>,
    /// A key that changed earlier in the same revision.
    pub(crate) follows: Option<&'a str>,
}

impl Observations<'_> {
    fn none() -> Self {
        Observations { changes: Vec::new(), reached: 1, may_change: &|_, _| true }
    }
}

/// A revision that a linearization creates.
pub(crate) struct Revision {
    pub(crate) number: i64,
    pub(crate) creator: OpId,
    pub(crate) changes: Vec<Change>,
}

pub(super) struct Linearization {
    /// The indices of the operations, first to last.
    order: Vec<u32>,
    pub(super) revisions: Vec<Revision>,
}

/// The reason why no linearization was found.
pub(super) enum NoOrder {
    /// There is none. The contradiction is probably near this point.
    Impossible(Point),
    Exhausted {
        resource: Resource,
        reached: Point,
    },
    /// The operations are outside the method's assumptions.
    Unsupported,
}

/// A point of a run, as a revision and as a history position.
#[derive(Clone, Copy)]
pub(super) struct Point {
    pub(super) revision: i64,
    time: u32,
}

/// Operations in invocation order.
type Calls<'a> = [Call<&'a EtcdOperation>];

/// Everything about the operations that does not depend on the search's choices.
struct Tables<'a> {
    calls: &'a Calls<'a>,
    resources: &'a Resources,
    schedule: &'a Schedule,
    facts: &'a Facts<'a>,
    pool: &'a Pool<'a>,
}

impl<'a> Tables<'a> {
    /// If a value is known that `revision` put, returns the classes that put it.
    fn classes_with_known_put(&self, revision: usize) -> Option<&'a [ClassId]> {
        self.facts.at(revision).iter().find_map(|fact| match fact.change {
            Some(KnownChange::Put(Some(value))) => Some(self.pool.putting(fact.key, value)),
            _ => None,
        })
    }
}

/// Decides `problem`, or returns `None` if it needs the general search.
pub(super) fn decide(
    problem: &Problem<'_, EtcdSpecification>,
    budget: &Budget,
) -> Option<Outcome<ServerState>> {
    let &Problem { specification, start, calls } = problem;
    if *start != specification.init() {
        return None;
    }
    let steps_before = budget.steps_used();
    let failure = match linearize(specification, calls, &Observations::none(), budget) {
        Ok(linearization) => return Some(Outcome::Linearizable(linearization.order)),
        Err(failure) => failure,
    };
    let mut completed = Vec::from_iter((0..calls.len()).filter(|&index| calls[index].ret != NEVER));
    crate::common::sort::by_key(&mut completed, |&index| calls[index].ret);
    let completed_before =
        |point: Point| completed.partition_point(|&index| calls[index].ret < point.time);
    match failure {
        NoOrder::Unsupported => None,
        NoOrder::Exhausted { resource, reached } => {
            let reached = completed.get(completed_before(reached)).or(completed.last());
            Some(Outcome::Exhausted { resource, reached: reached.map(|&index| index as u32) })
        }
        NoOrder::Impossible(near) => {
            let steps = PREFIX_STEPS.0 + PREFIX_STEPS.1 * (budget.steps_used() - steps_before);
            let last = completed.len().checked_sub(1)?;
            let first = first_failure(
                0..=last as i64,
                Some(completed_before(near) as i64),
                &mut |number| {
                    let end = calls[completed[number as usize]].ret;
                    Probe::fails_if(is_prefix_impossible(calls, end, &budget.capped(steps)))
                },
            );
            Some(Outcome::Violation { stuck: completed[first as usize] as u32, states: Vec::new() })
        }
    }
}

/// Returns `true` if the history up to the position `end` is proved not to be linearizable.
fn is_prefix_impossible(calls: &[Call<EtcdOperation>], end: u32, budget: &Budget) -> bool {
    let invoked = calls.iter().take_while(|call| call.call < end);
    let prefix = Vec::from_iter(invoked.map(|call| Call {
        ret: if call.ret > end { NEVER } else { call.ret },
        ..call.with_operation(&call.operation)
    }));
    !budget.is_exhausted()
        && matches!(find_order(&prefix, &Observations::none(), budget), Err(NoOrder::Impossible(_)))
}

/// Finds a linearization of `calls` whose changes agree with `observations`.
pub(super) fn linearize(
    specification: &EtcdSpecification,
    calls: &[Call<EtcdOperation>],
    observations: &Observations<'_>,
    budget: &Budget,
) -> Result<Linearization, NoOrder> {
    let borrowed = Vec::from_iter(calls.iter().map(|call| call.with_operation(&call.operation)));
    let order = find_order(&borrowed, observations, budget)?;
    let revisions = replay(specification, calls, &order).ok_or(NoOrder::Unsupported)?;
    Ok(Linearization { order, revisions })
}

fn find_order(
    calls: &Calls<'_>,
    observations: &Observations<'_>,
    budget: &Budget,
) -> Result<Vec<u32>, NoOrder> {
    if !calls.iter().all(|call| is_supported(call.operation)) {
        return Err(NoOrder::Unsupported);
    }
    let mut meter = budget.meter();
    meter.reserve(TABLE_BYTES_PER_OPERATION * calls.len()).map_err(|resource| {
        NoOrder::Exhausted { resource, reached: Point { revision: 1, time: 0 } }
    })?;
    let schedule = &Schedule::new(calls, observations.reached).map_err(NoOrder::Impossible)?;
    let resources = &Resources::new(calls);
    let facts = Facts::new(calls, resources, schedule, observations);
    let facts = &facts.map_err(NoOrder::Impossible)?;
    let pool = &Pool::new(calls, resources, schedule, observations);
    let tables = &Tables { calls, resources, schedule, facts, pool };
    let placements = search::find_placements(tables, &Guidance::new(tables), budget)?;
    Ok(schedule.complete_order(placements))
}

/// Returns whether `operation` uses at most one lease, and writes no key twice.
fn is_supported(operation: &EtcdOperation) -> bool {
    let writes_each_key_once = |steps: &[TxnOperation]| {
        let mut written = FxHashSet::default();
        let mut keys = steps.iter().filter_map(TxnOperation::written_key);
        steps.len() < 2 || keys.all(|key| written.insert(key))
    };
    operation.leases().min() == operation.leases().max()
        && operation.branches().all(writes_each_key_once)
}

/// Returns the revisions that `order` creates, or `None` if it is not a linearization of `calls`.
fn replay(
    specification: &EtcdSpecification,
    calls: &[Call<EtcdOperation>],
    order: &[u32],
) -> Option<Vec<Revision>> {
    let (mut server, mut revisions) = (specification.init(), Vec::new());
    let call_at = |index: usize| Some(calls[index].with_operation(&calls[index]));
    let verified = verifier::verify(order.iter().copied(), calls.len(), call_at, |call| {
        let mut changes = Vec::new();
        if !specification.apply(&mut server, &call.operation, &mut changes) {
            return Err(format!("revision {}", server.revision));
        }
        if !changes.is_empty() {
            changes.shrink_to_fit();
            revisions.push(Revision { number: server.revision, creator: call.id, changes });
        }
        Ok(())
    });
    verified.ok().map(|_| revisions)
}
