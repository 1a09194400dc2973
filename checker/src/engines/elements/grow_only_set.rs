//! Linearizability check for a grow-only set. The results of reads must be totally ordered by set
//! inclusion, which determines the linearization.
//!
//! Reads are sorted by size, and each must include the previous one. For each element that only the
//! later of two reads has, one addition is placed between them. Further additions of an element
//! change nothing, and only need to follow the first. Elements that no read returned are added
//! after all reads. Finally, the order respects real time if no operation completed before an
//! earlier operation in the order was invoked.

use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};

use super::narrowing::{Selection, select_groups};
use super::run_engine;
use crate::history::operation::{NEVER, OpId};
use crate::history::value::intern::ValueId;
use crate::model::budget::Budget;
use crate::model::objects::grow_only_set::{GrowOnlySet, GrowOnlySetOperation};
use crate::model::problem::{Outcome, Problem};
use crate::model::{Call, Specification};
use GrowOnlySetOperation::{Add, Read};

/// Checks a grow-only set's history for linearizability. Supports every history.
pub(crate) fn decide(
    problem: &Problem<'_, GrowOnlySet>,
    budget: &Budget,
) -> Option<Outcome<Arc<[ValueId]>>> {
    // Memory needed per operation: an entry in the linearization, its sort key, and an element.
    let bytes = problem.calls.len() * 16 * size_of::<u32>();
    run_engine(budget, bytes, |meter| {
        if let Some(order) = linearize_prefix(problem, NEVER) {
            return Ok(Some(Ok(order)));
        }
        let mut returns: Vec<(u32, u32)> =
            problem.calls.iter().zip(0..).map(|(call, index)| (call.ret, index)).collect();
        returns.retain(|&(ret, _)| ret != NEVER);
        returns.sort_unstable();
        // Binary search for the first completion that makes the history non-linearizable. Its index
        // in `returns` is always in `first..=last`.
        let (mut first, mut last) = (0, returns.len() - 1);
        while first < last {
            meter.poll_deadline()?;
            let middle = first.midpoint(last);
            match linearize_prefix(problem, returns[middle].0 + 1) {
                Some(_) => first = middle + 1,
                None => last = middle,
            }
        }
        Ok(Some(Err(returns[last].1)))
    })
}

/// Narrows a violation down to few reads and elements, preferring those of the operations `proof`.
/// The last completion of `calls` must be the violation.
///
/// A history stays linearizable without a read, and without an element if the reads lose it too. Of
/// the additions of one element, only the first to be invoked and the first to complete matter.
pub(crate) fn narrow(
    calls: &[Call<GrowOnlySetOperation>],
    proof: &[OpId],
    budget: &Budget,
) -> Vec<Call<GrowOnlySetOperation>> {
    let mut by_completion = Vec::from_iter(calls);
    crate::common::sort::by_key(&mut by_completion, |call| call.ret);
    let mut essential = FxHashSet::default();
    let added = [Vec::from_iter(calls), by_completion.clone()].map(|calls| {
        let mut added = FxHashSet::default();
        let is_essential =
            |call: &&Call<_>| !matches!(call.operation, Add(element) if !added.insert(element));
        essential.extend(calls.into_iter().filter(is_essential).map(|call| call.id));
        added
    });
    let group_of = |call: &Call<_>| match call.operation {
        Add(element) => Group::Element(element),
        Read(_) => Group::Read(call.id),
    };
    let last = by_completion.iter().rfind(|call| call.ret != NEVER);
    let returned = last.map_or(&[][..], |last| match &last.operation {
        Read(elements) => elements,
        Add(_) => &[],
    });
    let never_added = returned.iter().filter(|element| !added[0].contains(element));
    let by_relevance = (last.map(|last| group_of(last)).into_iter())
        .chain(calls.iter().filter(|call| proof.contains(&call.id)).map(group_of))
        .chain(never_added.map(|&element| Group::Element(element)))
        .chain(calls.iter().rev().map(group_of));
    let mut numbers = FxHashMap::default();
    for group in by_relevance {
        let number = numbers.len() as u32;
        numbers.entry(group).or_insert(number);
    }
    let selected = |selection: &Selection| {
        let is_selected =
            |group| numbers.get(&group).is_some_and(|&number| selection.contains(number));
        let project = |call: &Call<GrowOnlySetOperation>| match &call.operation {
            Add(_) => call.clone(),
            Read(elements) => {
                let kept = elements.iter().filter(|&&element| is_selected(Group::Element(element)));
                call.with_operation(Read(kept.copied().collect()))
            }
        };
        let is_kept = |call: &&Call<_>| is_selected(group_of(call)) && essential.contains(&call.id);
        Vec::from_iter(calls.iter().filter(is_kept).map(project))
    };
    let start = &GrowOnlySet.init();
    let mut is_violation = |selection: &Selection| {
        let problem = Problem { specification: &GrowOnlySet, start, calls: &selected(selection) };
        !budget.is_exhausted() && linearize_prefix(&problem, NEVER).is_none()
    };
    selected(&select_groups(numbers.len() as u32, &mut is_violation))
}

/// A part of a history that can be left out.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Group {
    Element(ValueId),
    Read(OpId),
}

/// Summary of the additions of one element.
struct ElementAdditions {
    /// Index of the addition that was invoked first.
    first: u32,
    /// Whether any addition completed.
    is_certain: bool,
}

/// Returns a linearization of the operations invoked before the history position `end`, if there is
/// one. Operations that complete later are treated as indeterminate.
fn linearize_prefix(problem: &Problem<'_, GrowOnlySet>, end: u32) -> Option<Vec<u32>> {
    let calls = &problem.calls[..problem.calls.partition_point(|call| call.call < end)];
    let ret = |index: u32| match calls[index as usize].ret {
        ret if ret < end => ret,
        _ => NEVER,
    };
    let (mut steps, mut first_versions) =
        order_reads_by_inclusion(problem, calls.len(), |index| ret(index) != NEVER)?;
    let unread_version = steps.last().map_or(0, |&(version, ..)| version) + 1;
    let mut elements: FxHashMap<ValueId, ElementAdditions> = FxHashMap::default();
    let mut repeated_adds: Vec<(u32, ValueId)> = Vec::new();
    for (call, index) in calls.iter().zip(0..) {
        let Add(value) = call.operation else { continue };
        let is_certain = ret(index) != NEVER;
        let mut is_first = false;
        let element = elements.entry(value).or_insert_with(|| {
            is_first = problem.start.binary_search(&value).is_err();
            ElementAdditions { first: index, is_certain }
        });
        element.is_certain |= is_certain;
        if !is_first && is_certain {
            repeated_adds.push((index, value));
        }
    }
    for (value, element) in &elements {
        let version = first_versions.remove(value);
        if (version.is_some() || element.is_certain) && problem.start.binary_search(value).is_err()
        {
            steps.push((version.unwrap_or(unread_version), false, element.first));
        }
    }
    if !first_versions.is_empty() {
        return None;
    }
    steps.sort_unstable();
    let mut now = 0;
    let mut points = Vec::with_capacity(calls.len());
    let mut point_of = vec![0; calls.len()];
    for (_, _, index) in steps {
        now = now.max(calls[index as usize].call);
        point_of[index as usize] = now;
        points.push((now, index));
    }
    points.extend(repeated_adds.into_iter().map(|(index, value)| {
        let first = point_of[elements[&value].first as usize];
        (first.max(calls[index as usize].call), index)
    }));
    // The sort must be stable: operations with the same linearization point are already in a valid
    // order.
    points.sort_by_key(|&(point, _)| point);
    let in_time = points.iter().all(|&(point, index)| point < ret(index));
    in_time.then(|| points.into_iter().map(|(_, index)| index).collect())
}

/// Sort key of an operation: `(version of the set, is a read, operation index)`. So the additions
/// that create a version sort before the reads that return it.
type OrderKey = (u32, bool, u32);

/// Orders the completed reads by set inclusion, and numbers the distinct results as versions of the
/// set. Also returns the version in which each element first appears. Returns `None` if two results
/// are not subsets of one another.
fn order_reads_by_inclusion(
    problem: &Problem<'_, GrowOnlySet>,
    calls: usize,
    is_certain: impl Fn(u32) -> bool,
) -> Option<(Vec<OrderKey>, FxHashMap<ValueId, u32>)> {
    let mut reads: Vec<(&Arc<[ValueId]>, u32)> = Vec::new();
    for (call, index) in problem.calls[..calls].iter().zip(0..) {
        if let Read(elements) = &call.operation
            && is_certain(index)
        {
            reads.push((elements, index));
        }
    }
    reads.sort_by_key(|(elements, _)| elements.len());
    let mut first_versions = FxHashMap::default();
    let (mut version, mut all) = (0, problem.start);
    let mut steps = Vec::with_capacity(calls);
    for (elements, index) in reads {
        if elements != all {
            version += 1;
            let mut record_version = |element| {
                first_versions.insert(element, version);
            };
            if !is_superset(all, elements, &mut record_version) {
                return None;
            }
            all = elements;
        }
        steps.push((version, true, index));
    }
    Some((steps, first_versions))
}

/// Calls `on_new` for each element that `later` has and `earlier` lacks. Returns `false` if `later`
/// is not a superset of `earlier`, or has a duplicate. Both must be sorted.
fn is_superset(earlier: &[ValueId], later: &[ValueId], on_new: &mut impl FnMut(ValueId)) -> bool {
    let mut earlier = earlier.iter().peekable();
    let mut last = None;
    for element in later {
        if last.replace(element) == Some(element) {
            return false;
        }
        match earlier.peek() {
            Some(&common) if common == element => {
                earlier.next();
            }
            _ => on_new(*element),
        }
    }
    earlier.next().is_none()
}
