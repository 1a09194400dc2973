//! Follows everything that may have become of one key, while the [sweep](super::sweep) passes its events.
//!
//! An operation takes effect only when it completes, or when a read needs it. Postponing it loses no
//! order, because it can still take effect at once.

use std::collections::VecDeque;
use std::rc::Rc;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::history::operation::NEVER;
use crate::model::budget::{BudgetMeter, Resource};
use crate::model::objects::keyspace::split::KeyHistory;
use crate::model::objects::kv::{Content, KeyOperation, Kv};
use crate::model::{Call, Specification};

/// One possible state of the key and its pending operations, which are known by their sorted indices.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Configuration {
    content: Content,
    /// The operations that have taken effect, and will complete.
    applied: Vec<u32>,
    /// The indeterminate operations that have taken effect.
    used: Vec<u32>,
}

impl Configuration {
    /// Returns whether this can do all that `other` can.
    fn covers(&self, other: &Configuration) -> bool {
        self.is_like(other) && self.used.iter().all(|it| other.used.binary_search(it).is_ok())
    }

    fn is_like(&self, other: &Configuration) -> bool {
        self.content == other.content && self.applied == other.applied
    }
}

/// The possible configurations, sorted. The key has no valid order if there is none.
pub(super) type Configurations = Rc<[Configuration]>;

/// Returns whether one of the sorted `known` configurations covers `other`.
fn is_covered(known: &[Configuration], other: &Configuration) -> bool {
    let is_less =
        |it: &Configuration| (&it.content, &it.applied) < (&other.content, &other.applied);
    let alike = known[known.partition_point(is_less)..].iter().take_while(|it| it.is_like(other));
    alike.into_iter().any(|it| it.covers(other))
}

/// Returns whether `one` can do all that `other` can.
pub(super) fn covers(one: &Configurations, other: &Configurations) -> bool {
    Rc::ptr_eq(one, other) || other.iter().all(|configuration| is_covered(one, configuration))
}

/// Adds `new` to the sorted `known` configurations unless one covers it, and returns whether it did.
fn insert(known: &mut Vec<Configuration>, new: &Configuration) -> bool {
    let is_new = !is_covered(known, new);
    if is_new {
        known.insert(known.partition_point(|it| it < new), new.clone());
    }
    is_new
}

fn insert_index(indices: &mut Vec<u32>, index: u32) {
    indices.insert(indices.partition_point(|other| *other < index), index);
}

/// What must take effect now.
#[derive(Clone, Copy)]
pub(super) enum Goal {
    /// The pending operation with this index, which is completing.
    Completion(u32),
    /// The read with this index, which is part of a listing.
    Listing(u32),
}

/// A key, with the operations that are pending at the sweep's position.
pub(super) struct FollowedKey {
    specification: Kv,
    calls: Vec<Call<KeyOperation>>,
    /// The pending operations, except for the reads of listings that need a moment.
    pending: Vec<u32>,
    /// For each indeterminate operation, the previous one that is equal to it. That is used first.
    twins: FxHashMap<u32, u32>,
}

impl FollowedKey {
    pub(super) fn new(KeyHistory { key, calls, .. }: &KeyHistory<'_>) -> Self {
        let specification = key.specification.focus(calls);
        let specification = specification.unwrap_or_else(|| key.specification.clone());
        let calls = with_unseen_values_merged(calls, &specification.init());
        let (mut latest, mut twins) = (FxHashMap::default(), FxHashMap::default());
        for (index, call) in (0..).zip(&calls).filter(|(_, call)| call.ret == NEVER) {
            twins.extend(latest.insert(&call.operation, index).map(|twin| (index, twin)));
        }
        FollowedKey { specification, calls, pending: Vec::new(), twins }
    }

    pub(super) fn start(&self) -> Configurations {
        let content = self.specification.init();
        Rc::new([Configuration { content, applied: Vec::new(), used: Vec::new() }])
    }

    pub(super) fn on_invocation(&mut self, index: u32) {
        self.pending.push(index);
    }

    pub(super) fn on_completion(&mut self, index: u32) {
        self.pending.retain(|other| *other != index);
    }

    fn step(&self, configuration: &Configuration, index: u32) -> Option<Content> {
        self.specification.step(&configuration.content, &self.calls[index as usize].operation)
    }

    /// Returns whether the read `index` is legal in all of `configurations`, as they are.
    pub(super) fn always_allows(&self, configurations: &Configurations, index: u32) -> bool {
        configurations.iter().all(|configuration| self.step(configuration, index).is_some())
    }

    /// Returns the configurations that reach `goal` from those `before`, through pending operations.
    pub(super) fn advance(
        &self,
        before: &Configurations,
        goal: Goal,
        meter: &mut BudgetMeter<'_>,
    ) -> Result<Configurations, Resource> {
        let (mut seen, mut reached) = (Vec::new(), Vec::new());
        // Breadth first, so that the configurations with fewer indeterminate operations come first.
        let mut queue: VecDeque<Configuration> = before.iter().cloned().collect();
        while let Some(mut configuration) = queue.pop_front() {
            meter.step()?;
            self.apply_legal_reads(&mut configuration);
            let is_reached = match goal {
                Goal::Completion(index) => {
                    let position = configuration.applied.binary_search(&index);
                    position.map(|position| configuration.applied.remove(position)).is_ok()
                }
                Goal::Listing(index) => self.step(&configuration, index).is_some(),
            };
            if is_reached {
                insert(&mut reached, &configuration);
            } else if insert(&mut seen, &configuration) {
                queue.extend(self.pending.iter().filter_map(|it| self.update(&configuration, *it)));
                meter.check_memory((seen.len() + queue.len()) * self.size(&configuration))?;
            }
        }
        Ok(reached.into())
    }

    fn size(&self, configuration: &Configuration) -> usize {
        let indices = configuration.applied.len() + configuration.used.len();
        size_of::<Configuration>()
            + self.specification.size(&configuration.content)
            + indices * size_of::<u32>()
    }

    /// Lets the pending reads take effect that can. That changes no content, so it never harms.
    fn apply_legal_reads(&self, configuration: &mut Configuration) {
        for &index in &self.pending {
            let call = &self.calls[index as usize];
            let is_open = call.ret != NEVER
                && self.specification.is_read(&call.operation)
                && !configuration.applied.contains(&index);
            if is_open && self.step(configuration, index).is_some() {
                insert_index(&mut configuration.applied, index);
            }
        }
    }

    /// Returns the configuration after the pending operation `index`, if that is an update and can be next.
    fn update(&self, before: &Configuration, index: u32) -> Option<Configuration> {
        let call = &self.calls[index as usize];
        let is_used = |index: &u32| before.used.binary_search(index).is_ok();
        let is_open = match call.ret {
            NEVER => !is_used(&index) && self.twins.get(&index).is_none_or(is_used),
            _ => !before.applied.contains(&index),
        };
        if !is_open || self.specification.is_read(&call.operation) {
            return None;
        }
        let content = self.step(before, index)?;
        let mut after = Configuration { content, ..before.clone() };
        insert_index(if call.ret == NEVER { &mut after.used } else { &mut after.applied }, index);
        Some(after)
    }
}

/// Returns `calls` with one content for all opaque values that are put but never compared, except `empty`.
fn with_unseen_values_merged(
    calls: &[Call<KeyOperation>],
    empty: &Content,
) -> Vec<Call<KeyOperation>> {
    let compared = calls.iter().filter_map(|call| call.operation.compared());
    let seen: FxHashSet<&Content> = compared.chain([empty]).collect();
    let merge = |call: &Call<KeyOperation>| match &call.operation {
        KeyOperation::Put(content @ Content::Whole(_)) if !seen.contains(content) => {
            call.with_operation(KeyOperation::Put(Content::Unseen))
        }
        _ => call.clone(),
    };
    calls.iter().map(merge).collect()
}
