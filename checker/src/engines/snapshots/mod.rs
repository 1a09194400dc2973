//! Linearizability check for a [keyspace](crate::model::objects::keyspace) whose listings are snapshots.
//!
//! Only the listings connect the keys. Once each has a moment, every key can be checked on its own, by the
//! engines for one key. The [`sweep`] finds those moments. It has to follow only the keys that change
//! during a listing, or that indeterminate operations leave in doubt.

mod configurations;
pub(super) mod narrowing;
mod sweep;

use rustc_hash::FxHashMap;

use super::decide_object;
use super::witness::points_of;
use crate::common::{sort, threads};
use crate::history::operation::{NEVER, OpId};
use crate::model::budget::{Budget, Resource};
use crate::model::objects::keyspace::split::KeyHistory;
use crate::model::objects::keyspace::{Keyspace, KeyspaceOperation};
use crate::model::problem::{Outcome, Problem};
use crate::model::{Call, Specification};
use sweep::Moment;

/// The reason why no order was found.
#[derive(Debug)]
enum NoOrder {
    /// The operation with this index cannot be linearized.
    Stuck(u32),
    Exhausted(Resource),
}

impl From<Resource> for NoOrder {
    fn from(resource: Resource) -> Self {
        NoOrder::Exhausted(resource)
    }
}

/// Checks the history of a keyspace. Returns `None` (unsupported) if it does not start empty.
pub(super) fn decide(
    problem: &Problem<'_, Keyspace>,
    budget: &Budget,
) -> Option<Outcome<<Keyspace as Specification>::State>> {
    if !problem.start.is_empty() {
        return None;
    }
    Some(match find_order(problem.specification, problem.calls, budget) {
        Ok(order) => Outcome::Linearizable(order),
        Err(NoOrder::Stuck(stuck)) => Outcome::Violation { stuck, states: Vec::new() },
        Err(NoOrder::Exhausted(resource)) => Outcome::Exhausted { resource, reached: None },
    })
}

/// Returns the indices of `calls` in a valid order.
fn find_order(
    keyspace: &Keyspace,
    calls: &[Call<KeyspaceOperation>],
    budget: &Budget,
) -> Result<Vec<u32>, NoOrder> {
    // From here on, an operation's ID is its index.
    let numbered = (0..).zip(calls).map(|(index, call)| Call { id: OpId(index), ..call.clone() });
    let keys = keyspace.split(&numbered.collect::<Vec<_>>());
    let timeline = Timeline::new(sweep::find_moments(&keys, calls.len(), budget)?);

    // Each operation comes with its linearization point. What follows a listing has no earlier point.
    let mut points: Vec<(OpId, u32)> =
        timeline.moments.iter().map(|it| (it.listing, timeline.points[&it.listing])).collect();
    let mut first_stuck: Option<u32> = None;
    let mut exhausted = None;
    for result in threads::map(&keys, |key| points_on_key(key, &timeline, budget)) {
        match result {
            Ok(own) => points.extend(own),
            Err(NoOrder::Stuck(stuck)) => {
                let both = first_stuck.into_iter().chain([stuck]);
                first_stuck = both.min_by_key(|index| calls[*index as usize].ret);
            }
            Err(NoOrder::Exhausted(resource)) => exhausted = exhausted.or(Some(resource)),
        }
    }
    if let Some(reason) = first_stuck.map(NoOrder::Stuck).or(exhausted.map(NoOrder::Exhausted)) {
        return Err(reason);
    }
    let mut is_on_a_key = vec![false; calls.len()];
    for call in keys.iter().flat_map(|key| &key.calls) {
        is_on_a_key[call.id.0 as usize] = true;
    }
    // The remaining listings are legal at any moment.
    for (index, call) in (0..).zip(calls) {
        if !is_on_a_key[index as usize] && call.ret != NEVER {
            points.push((OpId(index), timeline.shift(call.call)));
        }
    }
    sort::by_key(&mut points, |(_, point)| *point);
    Ok(points.into_iter().map(|(id, _)| id.0).collect())
}

/// Orders the operations of one key around the listings' moments. Returns the points of those without one.
fn points_on_key(
    KeyHistory { key, calls, .. }: &KeyHistory<'_>,
    timeline: &Timeline,
    budget: &Budget,
) -> Result<Vec<(OpId, u32)>, NoOrder> {
    let mut own = calls.clone();
    for call in &mut own {
        (call.call, call.ret) = timeline.interval_of(call);
    }
    sort::by_key(&mut own, |call| call.call);
    let budget = (&budget.for_object(own.len()), u64::MAX);
    match decide_object(&key.specification, &own, None, budget).outcome {
        Outcome::Linearizable(order) => {
            let mut points = points_of(&own, &order);
            points.retain(|(id, _)| !timeline.points.contains_key(id));
            Ok(points)
        }
        Outcome::Violation { stuck, .. } => Err(NoOrder::Stuck(own[stuck as usize].id.0)),
        Outcome::Exhausted { resource, .. } => Err(resource.into()),
    }
}

/// The history's positions, with two new ones for each moment: its listing's invocation and completion.
struct Timeline {
    moments: Vec<Moment>,
    /// The new invocation of each listing that has a moment.
    points: FxHashMap<OpId, u32>,
}

impl Timeline {
    fn new(moments: Vec<Moment>) -> Self {
        let point = |(count, moment): (u32, &Moment)| (moment.listing, moment.before + 2 * count);
        Timeline { points: (0..).zip(&moments).map(point).collect(), moments }
    }

    /// Returns the new position of the event at `position`.
    fn shift(&self, position: u32) -> u32 {
        let earlier = self.moments.partition_point(|moment| moment.before <= position);
        position.saturating_add(2 * earlier as u32)
    }

    fn interval_of<O>(&self, call: &Call<O>) -> (u32, u32) {
        match self.points.get(&call.id) {
            Some(point) => (*point, point + 1),
            None => (self.shift(call.call), self.shift(call.ret)),
        }
    }
}
