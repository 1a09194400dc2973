//! Narrows a long violation down to a few requests whose responses contradict each other.
//!
//! No write can simply be left out, because it may have created a revision. Instead, the requests
//! that are not selected become indeterminate, which only allows more orders. If the schedule or the
//! facts are still contradictory, the selected responses are impossible whichever of the other
//! requests took effect. A violation that only the search can prove is not narrowed.

use super::facts::{Fact, Facts, KnownChange, Versions};
use super::resources::{ResourceId, Resources};
use super::schedule::Schedule;
use super::{Calls, Observations, is_supported};
use crate::engines::elements::narrowing::{Selection, select_groups};
use crate::history::operation::NEVER;
use crate::model::Call;
use crate::model::budget::{Budget, BudgetMeter, Resource};
use crate::model::etcd::{EtcdOperation, Request, TxnOperation};

/// Shorter violations are not narrowed, because the general shrinker can name their starting state.
const MIN_NARROWED_OPS: usize = 50;
/// Limit on the requests that are tried as creators of revisions: a base amount, and an amount per
/// operation.
const NARROWING_STEPS: (u64, u64) = (1_000_000, 200);

/// Returns a few of `calls` that contradict each other. The last completion must be the violation.
pub(in crate::engines) fn narrow(
    calls: &[Call<EtcdOperation>],
    budget: &Budget,
) -> Option<Vec<Call<EtcdOperation>>> {
    let without_response = |call: &Call<EtcdOperation>| EtcdOperation {
        request: call.operation.request.clone(),
        response: None,
        rejection: None,
    };
    let requests = Vec::from_iter(calls.iter().map(without_response));
    if calls.len() < MIN_NARROWED_OPS || !requests.iter().all(is_supported) {
        return None;
    }
    let stuck = calls.iter().filter(|call| call.ret != NEVER).max_by_key(|call| call.ret)?.id;
    // Each request is a group of its own, and recent ones are preferred.
    let group = |index: usize| if calls[index].id == stuck { 0 } else { calls.len() - index };
    let weakened = |is_kept: &dyn Fn(u32) -> bool| {
        let pairs = calls.iter().zip(&requests).enumerate();
        Vec::from_iter(pairs.map(|(index, (call, request))| match is_kept(group(index) as u32) {
            true => call.with_operation(&call.operation),
            false => Call { ret: NEVER, ..call.with_operation(request) },
        }))
    };
    let resources = &Resources::new(&weakened(&|_| false));
    let budget = budget.capped(NARROWING_STEPS.0 + NARROWING_STEPS.1 * calls.len() as u64);
    let is_violation = |calls: &Calls<'_>| {
        !budget.is_exhausted()
            && is_contradictory(calls, resources, budget.meter()).unwrap_or(false)
    };
    if !is_violation(&weakened(&|_| true)) {
        return None;
    }
    let selection = select_groups(calls.len() as u32 + 1, &mut |selection: &Selection| {
        is_violation(&weakened(&|group| selection.contains(group)))
    });
    let selected = (0..calls.len()).filter(|&index| selection.contains(group(index) as u32));
    Some(selected.map(|index| calls[index].clone()).collect())
}

/// Returns `true` if `calls` can be refuted without a search.
fn is_contradictory(
    calls: &Calls<'_>,
    resources: &Resources,
    meter: BudgetMeter<'_>,
) -> Result<bool, Resource> {
    let observations = &Observations::none();
    let Ok(schedule) = &Schedule::new(calls, 1) else { return Ok(true) };
    let Ok(facts) = &Facts::new(calls, resources, schedule, observations) else { return Ok(true) };
    let mut creators = Creators { calls, resources, schedule, facts, meter };
    let mut keys = vec![KeyState { versions: Versions::ABSENT, since: 1 }; resources.key_count()];
    for revision in 1..=schedule.last() {
        let has_changes = facts.at(revision).iter().any(|fact| fact.change.is_some());
        if has_changes && !creators.exists(revision, &|_| true)? {
            return Ok(true);
        }
        for fact in facts.at(revision) {
            let KeyState { versions, since } = keys[fact.key];
            let expected = versions_after(versions, fact).intersect(fact.versions);
            let is_forbidden =
                fact.change.is_some() && !facts.may_change(fact.key, revision as i64);
            if is_forbidden
                || fact.versions.is_empty()
                || expected.is_empty() && !creators.may_hide_change(fact.key, since, revision)?
            {
                return Ok(true);
            }
            keys[fact.key] = match expected.is_empty() || expected == fact.versions {
                true => KeyState { versions: fact.versions, since: revision },
                false => KeyState { versions: expected, since },
            };
        }
    }
    Ok(false)
}

/// The `versions` that a key can have if all its changes after the revision `since` are known.
#[derive(Clone, Copy)]
struct KeyState {
    versions: Versions,
    since: usize,
}

/// Returns the versions of a key after the change in `fact`, given those `before` it.
fn versions_after(before: Versions, fact: &Fact<'_>) -> Versions {
    match fact.change {
        None => before,
        Some(KnownChange::Put(_)) => {
            Versions { min: before.min.saturating_add(1), max: before.max.saturating_add(1) }
        }
        Some(KnownChange::Delete) if before == Versions::ABSENT => Versions::NONE,
        Some(KnownChange::Delete) => Versions::ABSENT,
    }
}

/// Finds the requests that may have created a revision.
struct Creators<'a, 'budget> {
    calls: &'a Calls<'a>,
    resources: &'a Resources,
    schedule: &'a Schedule,
    facts: &'a Facts<'a>,
    meter: BudgetMeter<'budget>,
}

impl Creators<'_, '_> {
    /// Returns whether a request that `is_wanted` may have created `revision`.
    fn exists(
        &mut self,
        revision: usize,
        is_wanted: &dyn Fn(&EtcdOperation) -> bool,
    ) -> Result<bool, Resource> {
        let (calls, facts, slot) = (self.calls, self.facts, self.schedule.slot(revision));
        let fits = |index: usize| {
            is_wanted(calls[index].operation) && facts.may_create(calls[index].operation, revision)
        };
        if let Some(creator) = slot.creator {
            return Ok(fits(creator));
        }
        let indeterminate = &self.schedule.indeterminate;
        let invoked = indeterminate.partition_point(|&index| calls[index].call < slot.deadline);
        for &index in slot.unordered.iter().chain(indeterminate[..invoked].iter().rev()) {
            self.meter.step()?;
            if fits(index) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether `key` may have had an unknown change after the revision `since`, up to and
    /// including `until`.
    fn may_hide_change(
        &mut self,
        key: ResourceId,
        since: usize,
        until: usize,
    ) -> Result<bool, Resource> {
        let Creators { resources, facts, .. } = *self;
        let is_write = |step: &TxnOperation| step.written_key() == Some(resources.name(key));
        let writes_key = |operation: &EtcdOperation| match operation.request {
            Request::Revoke(lease) => resources.keys_of_lease(lease).binary_search(&key).is_ok(),
            _ => operation.branches().flatten().any(is_write),
        };
        let is_known = |fact: &Fact<'_>| fact.key == key && fact.change.is_some();
        for revision in (since + 1..=until).rev() {
            self.meter.step()?;
            if !facts.at(revision).iter().any(is_known)
                && facts.may_change(key, revision as i64)
                && self.exists(revision, &writes_key)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
