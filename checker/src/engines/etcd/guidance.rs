//! Estimates which indeterminate request created a revision. This only orders the search's choices.
//!
//! Working back from the versions that reads returned gives the version that each key should have
//! between its known changes. A request that brings a key closer to that version is likely, and one
//! that leads it away is not.

use std::cmp::{Ordering, Reverse};

use super::Tables;
use super::facts::{KnownChange, Versions};
use super::pool::ClassId;
use super::resources::ResourceId;
use crate::model::etcd::server::Change;
use crate::model::etcd::{EtcdOperation, Request, TxnOperation};

/// How promising a choice is, best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// It brings this many `keys` closer to their versions, the first of which is `due` then.
    Helpful {
        keys: Reverse<usize>,
        due: usize,
    },
    Harmless {
        uses_lease: bool,
    },
    Harmful,
    /// It cannot create the revision from the current state.
    Impossible,
}

/// What a revision is known or expected to do to one key.
#[derive(Clone, Copy)]
struct Mark {
    revision: usize,
    effect: Effect,
    /// At first the key's possible versions after the revision, and finally those that it should
    /// have before it.
    versions: Versions,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    None,
    Put,
    Delete,
}

pub(super) struct Guidance<'a> {
    tables: &'a Tables<'a>,
    /// The marks of each key, in ascending order.
    marks: Vec<Vec<Mark>>,
    /// For each class, the revisions that only it can have created, in ascending order.
    reserved: Vec<Vec<usize>>,
}

impl<'a> Guidance<'a> {
    pub(super) fn new(tables: &'a Tables<'a>) -> Self {
        let Tables { resources, schedule, facts, pool, .. } = *tables;
        let mut guidance = Guidance {
            tables,
            marks: vec![Vec::new(); resources.key_count()],
            reserved: vec![Vec::new(); pool.classes.len()],
        };
        if pool.classes.is_empty() {
            return guidance;
        }
        let mut leases = ExpectedLeases {
            of_key: vec![0; resources.key_count()],
            is_revoked: vec![false; resources.count()],
        };
        for revision in 1..=schedule.last() {
            for fact in facts.at(revision) {
                let effect = match fact.change {
                    None => Effect::None,
                    Some(KnownChange::Put(_)) => Effect::Put,
                    Some(KnownChange::Delete) => Effect::Delete,
                };
                guidance.marks[fact.key].push(Mark { revision, effect, versions: fact.versions });
            }
            guidance.add_expected_effects(revision, &mut leases);
        }
        guidance.marks.iter_mut().for_each(|marks| work_back(marks));
        guidance
    }

    /// Ranks a request of `class` that makes `changes` at `revision`, after `used` other members.
    pub(super) fn rank(
        &self,
        class: ClassId,
        used: usize,
        revision: usize,
        changes: &[Change],
    ) -> Rank {
        let Tables { resources, schedule, pool, .. } = *self.tables;
        let reserved = &self.reserved[class];
        match reserved.get(reserved.partition_point(|&own| own < revision)) {
            Some(&own) if own == revision => return Rank::Helpful { keys: Reverse(1), due: 0 },
            Some(&own) if pool.invoked(class, schedule.slot(own).deadline).len() <= used + 1 => {
                return Rank::Harmful;
            }
            _ => {}
        }
        let uses_lease = pool.classes[class].operation.leases().next().is_some();
        let (mut helped, mut due) = (0, usize::MAX);
        for change in changes {
            let Some(key) = resources.find_key(&change.key) else { continue };
            let marks = &self.marks[key];
            let next = marks.get(marks.partition_point(|mark| mark.revision <= revision));
            let Some(next) = next else { continue };
            let before = change.previous.as_ref().map_or(0, |previous| previous.version);
            let after = if change.value.is_nil() { 0 } else { before + 1 };
            // A key that must be deleted can get there through a put whose lease is then revoked.
            let after = if uses_lease && before > next.versions.max { 0 } else { after };
            match distance(after, next.versions).cmp(&distance(before, next.versions)) {
                Ordering::Less => (helped, due) = (helped + 1, due.min(next.revision)),
                Ordering::Equal => {}
                Ordering::Greater => return Rank::Harmful,
            }
        }
        match helped {
            0 => Rank::Harmless { uses_lease },
            keys => Rank::Helpful { keys: Reverse(keys), due },
        }
    }

    /// Marks the changes of the request that probably created `revision`.
    fn add_expected_effects(&mut self, revision: usize, leases: &mut ExpectedLeases) {
        let Tables { calls, resources, schedule, facts, .. } = *self.tables;
        let slot = schedule.slot(revision);
        let unordered = || slot.unordered.iter().map(|&index| calls[index].operation);
        let mut is_explained = false;
        for operation in unordered() {
            let Request::Revoke(lease) = operation.request else { continue };
            leases.is_revoked[resources.lease(lease)] = true;
            for &key in resources.keys_of_lease(lease).iter().filter(|_| slot.creator.is_none()) {
                if leases.of_key[key] == lease {
                    (leases.of_key[key], is_explained) = (0, true);
                    self.mark(key, revision, Effect::Delete);
                }
            }
        }
        if is_explained {
            return;
        }
        let is_likely = |operation: &&EtcdOperation| {
            operation.leases().all(|lease| !leases.is_revoked[resources.lease(lease)])
                && facts.may_create(operation, revision)
        };
        let creator = slot.creator.map(|index| calls[index].operation);
        let creator = creator.or_else(|| unordered().find(is_likely));
        let Some(creator) = creator.or_else(|| self.reserve_creator(revision)) else { return };
        for step in creator.branches().next().unwrap_or_default() {
            let Some(key) = resources.written_key(step) else { continue };
            let is_put = matches!(step, TxnOperation::Put { .. });
            leases.of_key[key] = step.lease().unwrap_or(0);
            self.mark(key, revision, if is_put { Effect::Put } else { Effect::Delete });
        }
    }

    /// If only one class can have put the values that were seen at `revision`, reserves it for that
    /// revision and returns its operation.
    fn reserve_creator(&mut self, revision: usize) -> Option<&'a EtcdOperation> {
        let Tables { facts, pool, .. } = *self.tables;
        let classes = self.tables.classes_with_known_put(revision)?.iter().copied();
        let mut classes =
            classes.filter(|&class| facts.may_create(&pool.classes[class].operation, revision));
        let (Some(class), None) = (classes.next(), classes.next()) else { return None };
        self.reserved[class].push(revision);
        Some(&pool.classes[class].operation)
    }

    fn mark(&mut self, key: ResourceId, revision: usize, effect: Effect) {
        match self.marks[key].last_mut().filter(|mark| mark.revision == revision) {
            Some(mark) if mark.effect == Effect::None => mark.effect = effect,
            Some(_) => {}
            None => self.marks[key].push(Mark { revision, effect, versions: Versions::ANY }),
        }
    }
}

/// The leases, if the expected requests took effect.
struct ExpectedLeases {
    of_key: Vec<i64>,
    /// Indexed by the lease's resource.
    is_revoked: Vec<bool>,
}

/// Replaces the versions of each mark by those that the key should have before it. Where later marks
/// contradict a mark, an unknown change lies between them, and the later ones are ignored.
fn work_back(marks: &mut [Mark]) {
    let mut wanted = Versions::ANY;
    for mark in marks.iter_mut().rev() {
        let own = match mark.effect {
            Effect::Put => mark.versions.intersect(Versions::PRESENT),
            Effect::None | Effect::Delete => mark.versions,
        };
        let after = if own.intersect(wanted).is_empty() { own } else { own.intersect(wanted) };
        wanted = match mark.effect {
            Effect::None => after,
            Effect::Put => Versions { min: after.min - 1, max: after.max.saturating_sub(1) },
            Effect::Delete => Versions::ANY,
        };
        mark.versions = wanted;
    }
}

/// Returns the number of changes that bring a key from `version` to one of the `wanted` versions.
fn distance(version: i64, wanted: Versions) -> i64 {
    if version > wanted.max {
        wanted.min.saturating_add(1)
    } else {
        wanted.min.max(version) - version
    }
}
