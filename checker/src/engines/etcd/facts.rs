//! What responses and observations prove about each key at each revision.
//!
//! Every fact holds in every linearization, so the search may reject a state that contradicts one.
//! For example, a read at revision 9 that returns a value from revision 5 proves that the value was
//! put at 5, and that the key did not change from 6 to 9. Leaving out a fact is safe, because the
//! search also compares each response with the model's.

use std::collections::hash_map::Entry;

use rustc_hash::FxHashMap;

use super::resources::{ResourceId, Resources};
use super::schedule::Schedule;
use super::{Calls, Observations, ObservedChange, Point};
use crate::common::sort;
use crate::history::value::Value;
use crate::model::etcd::server::{Change, ServerState};
use crate::model::etcd::{
    EtcdOperation, KeyRange, Request, TxnCondition, TxnOperation, TxnOperationResult,
    VersionedValue,
};

/// A range read yields no facts about absent keys if they outnumber the returned keys by more than
/// this, so that the number of facts stays linear.
const MAX_ABSENT_KEYS: usize = 16;

/// An inclusive range of versions of a key. An absent key has the version 0.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Versions {
    pub(super) min: i64,
    pub(super) max: i64,
}

impl Versions {
    pub(super) const ANY: Versions = Versions { min: 0, max: i64::MAX };
    pub(super) const PRESENT: Versions = Versions { min: 1, max: i64::MAX };
    pub(super) const ABSENT: Versions = Versions { min: 0, max: 0 };
    pub(super) const NONE: Versions = Versions { min: 1, max: 0 };

    /// Returns the versions of a present key whose recorded `version` is 0 if it is unknown.
    fn recorded(version: i64) -> Self {
        if version == 0 { Versions::PRESENT } else { Versions { min: version, max: version } }
    }

    pub(super) fn intersect(self, other: Versions) -> Self {
        Versions { min: self.min.max(other.min), max: self.max.min(other.max) }
    }

    pub(super) fn is_empty(self) -> bool {
        self.min > self.max
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KnownChange<'a> {
    /// A put, with its value if that is known.
    Put(Option<&'a Value>),
    Delete,
}

/// What is known about one key at one revision.
#[derive(Clone, Copy)]
pub(super) struct Fact<'a> {
    pub(super) key: ResourceId,
    /// The change that this revision made to the key, if it is known to have made one.
    pub(super) change: Option<KnownChange<'a>>,
    pub(super) versions: Versions,
    /// The key does not change again up to and including this revision.
    unchanged_until: i64,
}

impl<'a> Fact<'a> {
    fn state(key: ResourceId, versions: Versions) -> Self {
        Fact { key, change: None, versions, unchanged_until: 0 }
    }

    fn put(key: ResourceId, value: Option<&'a Value>, versions: Versions) -> Self {
        let versions = versions.intersect(Versions::PRESENT);
        Fact { change: Some(KnownChange::Put(value)), ..Fact::state(key, versions) }
    }

    fn deletion(key: ResourceId) -> Self {
        Fact { change: Some(KnownChange::Delete), ..Fact::state(key, Versions::ABSENT) }
    }

    /// Adds what `other` says about the same key and revision. A contradiction leaves no version.
    fn merge(&mut self, other: &Fact<'a>) {
        self.versions = self.versions.intersect(other.versions);
        self.unchanged_until = self.unchanged_until.max(other.unchanged_until);
        match (self.change, other.change) {
            (None, change) | (Some(KnownChange::Put(None)), change @ Some(_)) => {
                self.change = change;
            }
            (Some(KnownChange::Put(Some(own))), Some(KnownChange::Put(Some(value))))
                if own != value =>
            {
                self.versions = Versions::NONE;
            }
            _ => {}
        }
    }
}

/// A key that does not change after the revision `since`, up to and including `until`.
#[derive(Clone, Copy)]
struct Unchanged {
    since: i64,
    until: i64,
}

pub(super) struct Facts<'a> {
    resources: &'a Resources,
    schedule: &'a Schedule,
    may_change: &'a dyn Fn(&str, i64) -> bool,
    /// The facts of each revision, by key.
    by_revision: Vec<Vec<Fact<'a>>>,
    /// The periods of each key, in ascending order of both ends.
    unchanged: Vec<Vec<Unchanged>>,
    /// Pairs of keys that a revision changed in this order.
    orders: FxHashMap<i64, Vec<[&'a str; 2]>>,
    /// Whether anything depends on versions, beyond whether a key exists.
    has_versions: bool,
}

impl<'a> Facts<'a> {
    /// Collects the facts. Fails if one concerns a revision or a key that cannot exist.
    pub(super) fn new(
        calls: &Calls<'a>,
        resources: &'a Resources,
        schedule: &'a Schedule,
        observations: &'a Observations<'a>,
    ) -> Result<Self, Point> {
        let mut collector = Collector { resources, schedule, facts: FxHashMap::default() };
        for revision in 1..=schedule.last() {
            let slot = schedule.slot(revision);
            for &index in slot.creator.iter().chain(&slot.reads).chain(&slot.unordered) {
                collector.add_response(calls[index].operation, revision as i64)?;
            }
        }
        let mut orders = FxHashMap::<_, Vec<_>>::default();
        for change in &observations.changes {
            collector.add_observation(change)?;
            if let Some(earlier) = change.follows {
                orders.entry(change.revision).or_default().push([earlier, change.key]);
            }
        }
        let mut by_revision = vec![Vec::new(); schedule.last() + 1];
        for ((revision, _), fact) in collector.facts {
            by_revision[revision as usize].push(fact);
        }
        let mut unchanged = vec![Vec::<Unchanged>::new(); resources.key_count()];
        for (since, facts) in (0..).zip(&mut by_revision) {
            sort::by_key(facts, |fact| fact.key as u64);
            for &Fact { key, unchanged_until: until, .. } in &*facts {
                if until > unchanged[key].last().map_or(since, |last| last.until.max(since)) {
                    unchanged[key].push(Unchanged { since, until });
                }
            }
        }
        let mut previous = observations.changes.iter().filter_map(|change| change.previous);
        let has_versions = calls.iter().any(|call| depends_on_versions(call.operation))
            || previous.any(|previous| previous.version != 0);
        let may_change = observations.may_change;
        Ok(Facts { resources, schedule, may_change, by_revision, unchanged, orders, has_versions })
    }

    pub(super) fn at(&self, revision: usize) -> &[Fact<'a>] {
        &self.by_revision[revision]
    }

    /// Returns whether `fact` holds in `server`, whose revision has just made `changes`.
    pub(super) fn holds(&self, fact: &Fact<'_>, server: &ServerState, changes: &[Change]) -> bool {
        let name = self.resources.name(fact.key);
        let stored = server.get(name);
        let has_change = match fact.change {
            None => true,
            Some(KnownChange::Put(value)) => stored.is_some_and(|stored| {
                stored.revision == server.revision && value.is_none_or(|put| *put == stored.value)
            }),
            Some(KnownChange::Delete) => changes.iter().any(|change| change.key == *name),
        };
        let version = stored.map_or(0, |stored| stored.version);
        has_change && (fact.versions.min..=fact.versions.max).contains(&version)
    }

    /// Returns the keys whose state at `revision` is the same in every linearization, as far as any
    /// request can tell.
    pub(super) fn known_keys(&self, revision: usize) -> impl Iterator<Item = ResourceId> {
        let has_creator = self.schedule.slot(revision).creator.is_some();
        let is_complete = move |fact: &&Fact<'_>| {
            let has_value = matches!(fact.change, Some(KnownChange::Put(Some(_))));
            let has_version = fact.versions.min == fact.versions.max || !self.has_versions;
            let has_lease = has_creator || !self.resources.is_leased(fact.key);
            fact.versions == Versions::ABSENT || has_value && has_version && has_lease
        };
        self.at(revision).iter().filter(is_complete).map(|fact| fact.key)
    }

    /// Returns whether `revision` may consist of `changes`, as far as keys and their order go.
    pub(super) fn allow(&self, revision: i64, changes: &[Change]) -> bool {
        let is_allowed = |change: &Change| {
            self.resources.find_key(&change.key).is_some_and(|key| self.may_change(key, revision))
        };
        let position = |key: &str| changes.iter().position(|change| *change.key == *key);
        let mut orders = self.orders.get(&revision).into_iter().flatten();
        changes.iter().all(is_allowed)
            && orders.all(|[first, second]| position(first) < position(second))
    }

    /// Returns `false` if `operation` cannot have created `revision` from any state.
    pub(super) fn may_create(&self, operation: &EtcdOperation, revision: usize) -> bool {
        let number = revision as i64;
        let known = || self.at(revision).iter().filter_map(|fact| Some((fact.key, fact.change?)));
        if operation.response.as_ref().is_some_and(|response| response.revision != number) {
            return false;
        }
        if let Request::Revoke(lease) = operation.request {
            let keys = self.resources.keys_of_lease(lease);
            let is_made =
                |(key, change)| change == KnownChange::Delete && keys.binary_search(&key).is_ok();
            return known().all(is_made) && keys.iter().any(|&key| self.may_change(key, number));
        }
        let makes = |step: &TxnOperation, key: ResourceId, change: KnownChange<'_>| {
            let is_same_change = match (step, change) {
                (TxnOperation::Put { value, .. }, KnownChange::Put(put)) => {
                    put.is_none_or(|put| put == value)
                }
                (TxnOperation::Delete(_), KnownChange::Delete) => true,
                _ => false,
            };
            is_same_change && step.written_key() == Some(self.resources.name(key))
        };
        let may_write = |step: &TxnOperation| {
            self.resources.written_key(step).is_some_and(|key| self.may_change(key, number))
        };
        let must_write = |step: &&TxnOperation| matches!(step, TxnOperation::Put { lease: 0, .. });
        operation.branches().any(|steps| {
            known().all(|(key, change)| steps.iter().any(|step| makes(step, key, change)))
                && steps.iter().any(may_write)
                && steps.iter().filter(must_write).all(may_write)
        })
    }

    /// Returns `false` if `key` is known not to have changed at `revision`.
    pub(super) fn may_change(&self, key: ResourceId, revision: i64) -> bool {
        let periods = &self.unchanged[key];
        let earlier = &periods[..periods.partition_point(|period| period.since < revision)];
        earlier.last().is_none_or(|period| period.until < revision)
            && (self.may_change)(self.resources.name(key), revision)
    }
}

fn depends_on_versions(operation: &EtcdOperation) -> bool {
    let tests_version = matches!(&operation.request, Request::Txn { conditions, .. }
        if conditions.iter().any(|condition| condition.version != 0));
    let results = operation.body().into_iter().flat_map(|body| &body.results);
    tests_version || results.flat_map(|result| &result.keys).any(|(_, read)| read.version != 0)
}

/// Derives facts, and merges those about the same revision and key.
struct Collector<'a> {
    resources: &'a Resources,
    schedule: &'a Schedule,
    facts: FxHashMap<(i64, ResourceId), Fact<'a>>,
}

impl<'a> Collector<'a> {
    fn add(&mut self, revision: i64, fact: Fact<'a>) {
        match self.facts.entry((revision, fact.key)) {
            Entry::Occupied(mut known) => known.get_mut().merge(&fact),
            Entry::Vacant(place) => {
                place.insert(fact);
            }
        }
    }

    /// Returns the number of a key that exists at `revision`.
    fn existing_key(&self, name: &str, revision: i64) -> Result<ResourceId, Point> {
        self.resources.find_key(name).ok_or(self.schedule.point(revision))
    }

    /// Adds the fact `put` at the revision `since`, which is still the key's latest at `now`.
    fn add_latest_put(&mut self, put: Fact<'a>, since: i64, now: i64) -> Result<(), Point> {
        if !(2..=now).contains(&since) {
            return Err(self.schedule.point(now));
        }
        self.add(since, Fact { unchanged_until: now, ..put });
        Ok(())
    }

    /// Adds the facts in the response of `operation`, which belongs to the slot `revision`.
    fn add_response(&mut self, operation: &'a EtcdOperation, revision: i64) -> Result<(), Point> {
        let Some(body) = operation.body() else { return Ok(()) };
        let conditions = match (&operation.request, body.results.first()) {
            (Request::Range(range, _), Some(result)) => {
                return self.add_read(range, result, revision);
            }
            (Request::Txn { conditions, .. }, _) => conditions,
            _ => return Ok(()),
        };
        // The revision that the transaction started from, unless that depends on a lease.
        let before = match operation.created_revision() {
            Some(_) => Some(revision - 1),
            None => operation.leases().next().is_none().then_some(revision),
        };
        if let Some(before) = before.filter(|_| !body.has_failed) {
            conditions.iter().try_for_each(|condition| self.add_condition(condition, before))?;
        }
        let steps = operation.branches().next().unwrap_or_default();
        let first_write = steps.iter().position(|step| step.written_key().is_some());
        let last_write = steps.iter().rposition(|step| step.written_key().is_some());
        for (position, (step, result)) in steps.iter().zip(&body.results).enumerate() {
            match (step, self.resources.written_key(step), before) {
                (TxnOperation::Range(range), ..) if last_write < Some(position) => {
                    self.add_read(range, result, revision)?;
                }
                (TxnOperation::Range(range), _, Some(before)) if Some(position) < first_write => {
                    self.add_read(range, result, before)?;
                }
                (TxnOperation::Put { value, lease: 0, .. }, Some(key), _) => {
                    self.add(revision, Fact::put(key, Some(value), Versions::PRESENT));
                }
                (TxnOperation::Delete(_), Some(key), Some(before)) => {
                    let (fact, earlier) = match result.deleted {
                        1.. => (Fact::deletion(key), Versions::PRESENT),
                        _ => (Fact::state(key, Versions::ABSENT), Versions::ABSENT),
                    };
                    self.add(revision, fact);
                    self.add(before, Fact::state(key, earlier));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Adds a condition that held at `revision`.
    fn add_condition(&mut self, condition: &TxnCondition, revision: i64) -> Result<(), Point> {
        let key = self.existing_key(&condition.key, revision)?;
        match (condition.version, condition.revision) {
            (0, 0) => self.add(revision, Fact::state(key, Versions::ABSENT)),
            (0, since) => {
                self.add_latest_put(Fact::put(key, None, Versions::PRESENT), since, revision)?;
            }
            (version, _) => self.add(revision, Fact::state(key, Versions::recorded(version))),
        }
        Ok(())
    }

    fn add_read(
        &mut self,
        range: &KeyRange,
        result: &'a TxnOperationResult,
        revision: i64,
    ) -> Result<(), Point> {
        let listed = if range.limit > 0 { result.count.min(range.limit) } else { result.count };
        if listed != result.keys.len() as i64 {
            return Err(self.schedule.point(revision));
        }
        let mut keys = self.resources.keys_in(range);
        for (name, read) in &result.keys {
            let key = self.existing_key(name, revision)?;
            let value = (!range.keys_only).then_some(&read.value);
            let put = Fact::put(key, value, Versions::recorded(read.version));
            self.add_latest_put(put, read.revision, revision)?;
        }
        if let Some((last, _)) = result.keys.last()
            && (1..=result.keys.len() as i64).contains(&range.limit)
        {
            keys.end = keys.end.min(self.existing_key(last, revision)?);
        }
        if keys.len() <= MAX_ABSENT_KEYS + 2 * result.keys.len() {
            for key in keys {
                let name = self.resources.name(key);
                // A result that is not sorted is impossible, and so proves anything.
                if result.keys.binary_search_by(|(listed, _)| listed.cmp(name)).is_err() {
                    self.add(revision, Fact::state(key, Versions::ABSENT));
                }
            }
        }
        Ok(())
    }

    fn add_observation(&mut self, change: &ObservedChange<'a>) -> Result<(), Point> {
        let revision = change.revision;
        if !(2..=self.schedule.last() as i64).contains(&revision) {
            return Err(self.schedule.point(revision));
        }
        let key = self.existing_key(change.key, revision)?;
        let fact = match change.value {
            Value::Nil => Fact::deletion(key),
            value => Fact::put(key, Some(value), Versions::PRESENT),
        };
        self.add(revision, fact);
        if let Some(is_create) = change.is_create {
            let earlier = if is_create { Versions::ABSENT } else { Versions::PRESENT };
            self.add(revision - 1, Fact::state(key, earlier));
        }
        let Some(VersionedValue { value, revision: since, version }) = change.previous else {
            return Ok(());
        };
        let put = Fact::put(key, Some(value), Versions::recorded(*version));
        self.add_latest_put(put, *since, revision - 1)
    }
}
