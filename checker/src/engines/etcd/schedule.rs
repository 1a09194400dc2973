//! Assigns the acknowledged requests to revisions, and gives each the latest time at which it can
//! take effect.
//!
//! Revisions and compactions order these requests. A request must take effect before it returns and
//! before everything that follows it, which gives its *deadline*. If it was invoked after that, there
//! is no linearization. Otherwise it can take effect just before its deadline, which leaves the most
//! indeterminate requests available to the search.
//!
//! A compaction changes no key, and can only harm reads of old revisions and lower compactions. So
//! each is delayed until it returns or a rejection needs it, and a rejection uses the lowest
//! compaction that explains it.

use std::collections::BTreeMap;

use super::{Calls, Point};
use crate::common::sort;
use crate::history::operation::NEVER;
use crate::model::etcd::{Rejection, Request, TxnOperation};

/// The acknowledged requests of one revision, as indices of calls.
#[derive(Clone, Default)]
pub(super) struct Slot {
    /// The history position before which the revision must be created.
    pub(super) deadline: u32,
    /// The request whose response proves that it created the revision.
    pub(super) creator: Option<usize>,
    /// The requests that change nothing, and see the keys at this revision.
    pub(super) reads: Vec<usize>,
    /// The other requests that returned this revision, by lease and then by deadline. They use a
    /// lease or have no full response, so one of them may have created the revision.
    pub(super) unordered: Vec<usize>,
}

/// The position of a request in a linearization: by `time`, and then by `revision`.
#[derive(Clone, Copy)]
pub(super) struct Placement {
    pub(super) call: usize,
    /// The request takes effect just before this history position.
    pub(super) time: u32,
    /// The revision after the request, or else [`FIRST`] or [`LAST`].
    pub(super) revision: u32,
}

/// Values for [`Placement::revision`] that precede and follow all other requests with the same time.
const FIRST: u32 = 0;
const LAST: u32 = u32::MAX;

/// A compaction that takes effect just before the history position `time`.
struct Compaction {
    revision: i64,
    time: u32,
}

pub(super) struct Schedule {
    /// The requests of each revision that must exist, indexed by revision. The slot 0 is unused.
    slots: Vec<Slot>,
    /// The deadline of each call that has a slot.
    pub(super) deadlines: Vec<u32>,
    /// The writes, grants and revocations without a known revision, in invocation order.
    pub(super) indeterminate: Vec<usize>,
    /// The requests whose position does not depend on the search.
    placed: Vec<Placement>,
}

impl Schedule {
    /// Schedules `calls` for a server that gets at least to the revision `reached`.
    pub(super) fn new(calls: &Calls<'_>, reached: i64) -> Result<Self, Point> {
        let mut schedule = Schedule {
            slots: vec![Slot { deadline: NEVER, ..Slot::default() }; 2],
            deadlines: calls.iter().map(|call| call.ret).collect(),
            indeterminate: Vec::new(),
            placed: Vec::new(),
        };
        schedule.require_revision(reached.max(1), NEVER)?;
        let compactions = schedule.place_compactions(calls)?;
        let mut reads = Vec::new();
        for index in 0..calls.len() {
            reads.extend(schedule.assign(calls, index, &compactions)?);
        }
        // A revision is created before all later ones, and after the requests of the one before.
        for revision in (1..schedule.last()).rev() {
            let next = schedule.slots[revision + 1].deadline;
            let slot = &mut schedule.slots[revision];
            slot.deadline = slot.deadline.min(next);
        }
        for (index, call) in calls.iter().enumerate().filter(|(_, call)| call.ret != NEVER) {
            let operation = call.operation;
            // The request takes effect no later than the revision `next` is created.
            let next = match (&operation.response, operation.rejection, &operation.request) {
                (Some(response), ..) if operation.created_revision().is_some() => response.revision,
                (Some(response), ..) => response.revision + 1,
                (_, Some(Rejection::Future), Request::Range(_, at) | Request::Compact(at)) => *at,
                _ => continue,
            };
            let time = schedule.deadlines[index].min(schedule.point(next).time);
            if next < 2 || time < call.call {
                return Err(Point { revision: next, time: call.ret });
            }
            schedule.deadlines[index] = time;
            if operation.rejection.is_some() {
                schedule.placed.push(Placement { call: index, time, revision: FIRST });
            }
        }
        for read in reads {
            schedule.placed.push(Placement { time: schedule.deadlines[read.call], ..read });
        }
        let order = |&index: &usize| (lease_of(calls, index), schedule.deadlines[index]);
        for slot in schedule.slots.iter_mut().filter(|slot| slot.unordered.len() > 1) {
            sort::by(&mut slot.unordered, order);
        }
        Ok(schedule)
    }

    /// Returns the highest revision that must exist.
    pub(super) fn last(&self) -> usize {
        self.slots.len() - 1
    }

    pub(super) fn slot(&self, revision: usize) -> &Slot {
        &self.slots[revision]
    }

    /// Returns `revision` with its deadline.
    pub(super) fn point(&self, revision: i64) -> Point {
        let slot = usize::try_from(revision).ok().and_then(|revision| self.slots.get(revision));
        Point { revision, time: slot.map_or(NEVER, |slot| slot.deadline) }
    }

    /// Merges the `placements` that the search found with the others, and returns the order.
    pub(super) fn complete_order(&self, mut placements: Vec<Placement>) -> Vec<u32> {
        placements.extend(&self.placed);
        sort::by_key(&mut placements, |at| u64::from(at.time) << 32 | u64::from(at.revision));
        placements.iter().map(|placement| placement.call as u32).collect()
    }

    /// Requires that `revision` exists before the position `time`, and returns its slot.
    fn require_revision(&mut self, revision: i64, time: u32) -> Result<&mut Slot, Point> {
        // Each request creates at most one revision.
        if !(1..=self.deadlines.len() as i64 + 1).contains(&revision) {
            return Err(Point { revision, time });
        }
        let revision = revision as usize;
        if revision > self.last() {
            self.slots.resize(revision + 1, Slot { deadline: NEVER, ..Slot::default() });
        }
        let slot = &mut self.slots[revision];
        slot.deadline = slot.deadline.min(time);
        Ok(slot)
    }

    /// Adds the call `index` to its slot. If it is a read, returns its preliminary placement.
    fn assign(
        &mut self,
        calls: &Calls<'_>,
        index: usize,
        compactions: &[Compaction],
    ) -> Result<Option<Placement>, Point> {
        let (operation, mut time) = (calls[index].operation, calls[index].ret);
        let Some(response) = operation.response.as_ref().filter(|_| time != NEVER) else {
            if !operation.request.is_read() && !matches!(operation.request, Request::Compact(_)) {
                self.indeterminate.push(index);
            }
            return Ok(None);
        };
        let (revision, mut seen) = (response.revision, response.revision);
        if let Request::Range(_, at @ 1..) = operation.request {
            let harmless = compactions.partition_point(|compaction| compaction.revision <= at);
            time = compactions.get(harmless).map_or(time, |compaction| compaction.time.min(time));
            (self.deadlines[index], seen) = (time, at);
        }
        let here = Point { revision, time };
        if seen > revision {
            return Err(here);
        }
        let slot = self.require_revision(revision, time)?;
        if operation.created_revision().is_some() {
            let is_impossible = slot.creator.replace(index).is_some() || revision == 1;
            return if is_impossible { Err(here) } else { Ok(None) };
        }
        let writes = |step: &TxnOperation| step.written_key().is_some();
        let may_write = response.body.is_none() && operation.branches().flatten().any(writes);
        if may_write || operation.leases().next().is_some() {
            slot.unordered.push(index);
            return Ok(None);
        }
        self.slots[seen as usize].reads.push(index);
        Ok(Some(Placement { call: index, time, revision: revision as u32 }))
    }

    /// Places the compactions, and the requests that were rejected because of one. Returns the
    /// compactions that take effect, in ascending order.
    fn place_compactions(&mut self, calls: &Calls<'_>) -> Result<Vec<Compaction>, Point> {
        // `demands` holds the calls that need a compaction, with its lowest possible revision.
        let (mut requests, mut demands, mut acknowledged) = (vec![], vec![], BTreeMap::new());
        for (index, call) in calls.iter().enumerate() {
            let (here, is_acknowledged) =
                (Point { revision: 1, time: call.ret }, call.ret != NEVER);
            match (&call.operation.request, call.operation.rejection) {
                (&Request::Compact(at), None) => {
                    requests.push((index, at));
                    if is_acknowledged {
                        demands.push((index, at));
                        if acknowledged.insert(at, index).is_some() {
                            return Err(here);
                        }
                    }
                }
                (request, Some(Rejection::Compacted)) if is_acknowledged => match *request {
                    Request::Compact(at) => demands.push((index, at)),
                    Request::Range(_, at @ 1..) => demands.push((index, at.saturating_add(1))),
                    _ => return Err(here),
                },
                _ => {}
            }
        }
        sort::by_key(&mut demands, |&(index, _)| calls[index].ret);
        let (mut requests, mut invoked) = (requests.into_iter().peekable(), BTreeMap::new());
        let mut compactions: Vec<Compaction> = Vec::new();
        for (demand, needed) in demands {
            let time = calls[demand].ret;
            let here = Point { revision: needed, time };
            while let Some((index, at)) = requests.next_if(|&(index, _)| calls[index].call < time) {
                invoked.insert(at, index);
            }
            if compactions.last().is_none_or(|latest| latest.revision < needed) {
                let (&target, &lowest) = invoked.range(needed..).next().ok_or(here)?;
                // An acknowledged compaction would fail after a higher or equal one.
                acknowledged.entry(target).or_insert(lowest);
                while let Some(due) = acknowledged.first_entry().filter(|due| *due.key() <= target)
                {
                    let (revision, call) = due.remove_entry();
                    if time < calls[call].call {
                        return Err(here);
                    }
                    self.require_revision(revision.max(1), time)?;
                    self.placed.push(Placement { call, time, revision: LAST });
                    compactions.push(Compaction { revision, time });
                }
            }
            if calls[demand].operation.rejection.is_some() {
                self.placed.push(Placement { call: demand, time, revision: LAST });
            }
        }
        Ok(compactions)
    }
}

/// Returns the lease that the call `index` uses, or 0 if it uses none.
pub(super) fn lease_of(calls: &Calls<'_>, index: usize) -> i64 {
    calls[index].operation.leases().next().unwrap_or(0)
}
