//! Tests that the removals which the shrinker considers safe preserve linearizability.

use std::sync::Arc;

use super::*;
use crate::engines::brute;
use crate::history::operation::OpId;
use crate::machines;
use crate::model::budget::Limit;
use crate::model::built_in::Model;
use crate::model::{Part, Visitor};
use crate::structures::{STRUCTURES, structure};
use crate::support::{WORKLOADS, history};
use crate::thorough::cases;

/// Visitor that applies every removal that the shrinker considers safe to each linearizable
/// history, and asserts that the history stays linearizable. Returns the number of non-empty
/// results.
struct CheckRemovals;

impl Visitor for CheckRemovals {
    type Output = usize;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> usize {
        let budget = ShrinkBudgets::new(Limit::Steps(u64::MAX), 1 << 30, 0);
        parts.iter().map(|part| check_safe_removals(part, &budget)).sum()
    }
}

fn check_safe_removals<S: Specification>(part: &Part<S>, budget: &ShrinkBudgets) -> usize {
    let (specification, calls) = (&part.specification, part.calls.clone());
    if brute::linearizable(specification, &calls) != Some(true) {
        return 0;
    }
    let new_subject = || TypedSubject::new(specification, &calls, budget);
    let (subject, outline) = (new_subject(), outline(specification, &calls));
    let shrinking =
        CounterexampleShrinker::new(Box::new(new_subject()), &outline, OpId(u32::MAX), budget);
    let size = calls.len();
    let chunks = (0..size).flat_map(|start| (start + 1..=size).map(move |end| start..end));
    let unwanted = chunks.map(|chunk| (0..size).map(|index| chunk.contains(&index)).collect());
    let closed = unwanted.filter_map(|unwanted: Vec<bool>| shrinking.removal_closure(&unwanted));
    let positions = Vec::from_iter(calls.iter().rev().map(|call| call.call));
    let prefixes = subject.replaceable_prefixes(&positions, &shrinking.removed);
    let cuts = prefixes.filter_map(|prefix| shrinking.removed_by_truncation(prefix));
    let mut count = 0;
    let init = specification.init();
    let from_init = closed.chain(cuts).map(|removed| (init.clone(), removed));
    let known = subject.cuts(&positions, &calls);
    let based = known.configurations.iter().filter_map(|(position, configurations)| {
        let base = subject.common_start(configurations, &calls)?;
        let replayed = known.order_to(base).into_iter().try_fold(init.clone(), |state, index| {
            specification.step(&state, &calls[index as usize].operation)
        });
        assert_eq!(replayed.as_ref(), Some(&base.state), "{calls:#?} before {position}");
        Some((base.state.clone(), shrinking.removed_before(*position, None)))
    });
    for (start, removed) in from_init.chain(based) {
        let rest = kept_calls(&calls, &removed);
        assert_eq!(
            brute::linearizable_from(specification, &start, &rest),
            Some(true),
            "{specification:?}: {calls:#?} without {removed:?} from {start:?}"
        );
        count += usize::from(!rest.is_empty());
    }
    count
}

#[test]
fn safe_removals_preserve_linearizability() {
    for workload in WORKLOADS {
        let mut removals = 0;
        for seed in 0..cases(2_000) {
            let (history, mut rng) = history(workload, seed, brute::LIMIT);
            let model: Model = workload.model(&mut rng).parse().expect("a model");
            removals += model.decode(&history, CheckRemovals).expect("decodes");
        }
        assert!(removals > 100, "{workload:?}: only {removals} removals were tried");
    }
    let mut removals = 0;
    for seed in 0..cases(5_000) {
        let (start, history) = machines::draw(seed);
        let parts = history.parts(&start, false, &Arc::default());
        removals += CheckRemovals.visit(parts);
    }
    assert!(removals > 100, "custom models: only {removals} removals were tried");
    for of in STRUCTURES {
        let mut removals = 0;
        for seed in 0..cases(2_000) {
            let (history, name) = structure(of, seed, brute::LIMIT);
            let model: Model = name.parse().expect("a model");
            removals += model.decode(&history, CheckRemovals).expect("decodes");
        }
        assert!(removals > 100, "{of:?}: only {removals} removals were tried");
    }
}
