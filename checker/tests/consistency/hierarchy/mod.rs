//! Compares the checks of the consistency hierarchy with their definitions.

pub(crate) mod atomicity;
pub(crate) mod definitions;
pub(crate) mod generator;

use std::collections::BTreeMap;
use std::ops::Range;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::history::Value;
use rashomon_checker::internal::consistency::check::check;
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::consistency::result::{GuaranteeResult, Violation};
use rashomon_checker::internal::history::event::EventType;
use rayon::prelude::*;

use crate::scribe::{NODES, Op, history};

/// The consistency models, each with the weaker models that it directly implies.
pub(crate) const MODELS: [(Guarantee, &[Guarantee]); 8] = [
    (
        Guarantee::Sequential,
        &[Guarantee::CausalMemory, Guarantee::CausalConvergence, Guarantee::Coherence],
    ),
    (Guarantee::CausalMemory, &[Guarantee::Causal, Guarantee::Pram]),
    (Guarantee::CausalConvergence, &[Guarantee::Causal]),
    (Guarantee::Causal, &[]),
    (Guarantee::Pram, &[]),
    (Guarantee::Coherence, &[]),
    (Guarantee::Regular, &[Guarantee::Safe]),
    (Guarantee::Safe, &[]),
];

/// Number of histories in which each model held, was violated and was undecided.
pub(crate) type Tally = BTreeMap<Guarantee, [u64; 3]>;

/// Compares the checker with the brute-force definitions, in parallel, on one random history of at
/// most `max_ops` operations per seed.
pub(crate) fn compare_all(seeds: Range<u64>, max_ops: usize) -> Tally {
    let compared = seeds.into_par_iter().fold(Tally::new, |mut tally, seed| {
        compare_seed(seed, max_ops, &mut tally);
        tally
    });
    compared.reduce(Tally::new, |mut all, partial| {
        for (model, counts) in partial {
            let sum = all.entry(model).or_default();
            sum.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
        }
        all
    })
}

/// Compares the checker's findings for the history of `seed` with the definitions.
///
/// # Panics
///
/// Panics if they disagree.
fn compare_seed(seed: u64, max_ops: usize, tally: &mut Tally) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let ops = generator::generate(&mut rng, max_ops);
    // The checker skips the weaker checks if a history is linearizable. To exercise them, half of
    // the cases get an extra stale read, which only the real-time models forbid.
    let models = MODELS.map(|(model, _)| model);
    let is_timed = |model: &Guarantee| matches!(model, Guarantee::Regular | Guarantee::Safe);
    let (timed, others): (Vec<_>, Vec<_>) = models.into_iter().partition(is_timed);
    let plain = history(&ops, None);
    let checked =
        if seed.is_multiple_of(2) { plain.clone() } else { history(&with_stale_read(&ops), None) };
    let options = Options::default();
    let rows = [check(&checked, &others, &options), check(&plain, &timed, &options)].concat();
    let findings: BTreeMap<Guarantee, GuaranteeResult> =
        rows.into_iter().map(|row| (row.guarantee, row.result)).collect();
    for (model, finding) in &findings {
        let count = match finding {
            GuaranteeResult::Held { .. } => 0,
            GuaranteeResult::Violated(_) => 1,
            GuaranteeResult::Unknown { .. } => 2,
        };
        tally.entry(*model).or_default()[count] += 1;
        let holds = definitions::holds(&ops, *model);
        match finding {
            GuaranteeResult::Held { .. } => {
                assert!(holds, "seed {seed}: {model} is violated: {}", format_ops(&ops));
            }
            GuaranteeResult::Violated(violation) => {
                assert!(!holds, "seed {seed}: {model} holds: {violation:#?} {}", format_ops(&ops));
                check_violation(seed, *model, &ops, violation);
            }
            // A check may be undecided only if the source of some read is ambiguous.
            GuaranteeResult::Unknown { why } => {
                assert!(is_ambiguous(&ops), "seed {seed}: {model}: {why}");
            }
        }
    }
    for (model, weaker) in MODELS {
        for weaker in weaker {
            let is_violated =
                |guarantee: &Guarantee| matches!(findings[guarantee], GuaranteeResult::Violated(_));
            let is_held = matches!(findings[&model], GuaranteeResult::Held { .. });
            assert!(!(is_held && is_violated(weaker)), "seed {seed}: {model} but not {weaker}");
        }
    }
}

/// Asserts that the counterexample violates `model` on its own, and that its cycle is closed.
fn check_violation(seed: u64, model: Guarantee, ops: &[Op], violation: &Violation) {
    let mut by_call: Vec<Op> = ops.to_vec();
    by_call.sort_by_key(|op| op.call);
    let is_ours = |id: &u32| (*id as usize) < by_call.len();
    let proof: Vec<Op> = violation
        .proof
        .iter()
        .filter(|id| is_ours(&id.0))
        .map(|id| by_call[id.0 as usize].clone())
        .collect();
    let rows = check(&history(&proof, None), &[model], &Options::default());
    let is_proof = matches!(rows[0].result, GuaranteeResult::Violated(_));
    assert!(
        is_proof,
        "seed {seed}: {model}: {violation:#?} is not a counterexample: {}",
        format_ops(ops)
    );
    for (index, edge) in violation.cycle.iter().enumerate() {
        let next = violation.cycle[(index + 1) % violation.cycle.len()];
        assert_eq!(edge.to, next.from, "seed {seed}: {model}: {violation:#?}");
    }
}

/// Returns whether a read's source may be ambiguous: a value was written twice, or there is a
/// delete.
fn is_ambiguous(ops: &[Op]) -> bool {
    let written = |op: &Op| match op.input.as_list() {
        Some([_, new]) => new.clone(),
        _ => op.input.clone(),
    };
    let mut written: Vec<(&str, Value)> = ops
        .iter()
        .filter(|op| op.f != "read" && op.kind != EventType::Fail)
        .map(|op| (op.key, written(op)))
        .collect();
    let count = written.len();
    written.sort();
    written.dedup();
    written.len() < count || written.iter().any(|(_, value)| value.is_nil())
}

/// Returns `ops` plus a write and a stale read by two extra processes. They come last, so that the
/// IDs of the other operations do not change.
fn with_stale_read(ops: &[Op]) -> Vec<Op> {
    let after = ops.iter().map(|op| op.ret).max().unwrap_or(0) + 1_000;
    let stale = |process, f, input: Value, call| Op {
        process,
        node: NODES[0],
        f,
        key: "stale",
        output: Value::Nil,
        input,
        kind: EventType::Ok,
        error: None,
        call,
        ret: call + 1,
    };
    let write = stale(1_000, "write", Value::Int(1), after);
    let read = stale(1_001, "read", Value::Nil, after + 10);
    ops.iter().cloned().chain([write, read]).collect()
}

/// Formats `ops` for a failure message, one per line.
fn format_ops(ops: &[Op]) -> String {
    let line = |op: &Op| {
        let Op { process, f, key, input, output, kind, call, ret, .. } = op;
        let value = if *f == "read" { output } else { input };
        format!("\n  {process} {f} {key} {value} {kind:?} {call}..{ret}")
    };
    ops.iter().map(line).collect()
}
