//! Compares the result of a check with a brute-force oracle: the verdict, the first operation that
//! cannot be linearized, the witness, the proof and the minimal counterexample.

use rashomon_checker::internal::engines::brute;
use rashomon_checker::internal::engines::witness::certify;
use rashomon_checker::internal::explain::Explanation;
use rashomon_checker::internal::history::operation::{NEVER, OpId};
use rashomon_checker::internal::linearizability::check;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::budget::Resource;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::model::cause::{Cause, Role};
use rashomon_checker::internal::model::{Call, Part, Specification, Visitor};
use rashomon_checker::verdict::Limit;
use rashomon_checker::{History, Options};

/// Visitor that decides linearizability by brute force.
struct Oracle;

/// The oracle's result for a history.
#[derive(Debug)]
pub(crate) struct Ruling {
    pub(crate) linearizable: bool,
    /// For each object with a violation, the first operation that cannot be linearized, in
    /// completion order.
    first_violations: Vec<OpId>,
}

fn is_linearizable<S: Specification>(part: &Part<S>, calls: &[Call<S::Operation>]) -> bool {
    brute::linearizable(&part.specification, calls).expect("few operations")
}

/// Returns the calls of `part` as they were just after the completion at position `rank` in the
/// history.
fn prefix<S: Specification>(part: &Part<S>, rank: u32) -> Vec<Call<S::Operation>> {
    let invoked = part.calls.iter().filter(|call| call.call < rank).cloned();
    let cut = |call: Call<S::Operation>| Call {
        ret: if call.ret > rank { NEVER } else { call.ret },
        ..call
    };
    let is_pending_read =
        |call: &Call<_>| call.ret == NEVER && part.specification.is_read(&call.operation);
    invoked.map(cut).filter(|call| !is_pending_read(call)).collect()
}

impl Visitor for Oracle {
    type Output = Ruling;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> Ruling {
        let linearizable = parts.iter().all(|part| is_linearizable(part, &part.calls));
        let first_violation = |part: &Part<S>| {
            let completed = part.calls.iter().filter(|call| call.ret != NEVER);
            let first_violations =
                completed.filter(|call| !is_linearizable(part, &prefix(part, call.ret)));
            first_violations.map(|call| (call.ret, call.id)).min()
        };
        let mut first_violations: Vec<(u32, OpId)> =
            parts.iter().filter_map(first_violation).collect();
        first_violations.sort_unstable();
        Ruling {
            linearizable,
            first_violations: first_violations.into_iter().map(|(_, id)| id).collect(),
        }
    }
}

/// Visitor that decides by brute force whether the operations `of` are a violation, starting from
/// the state that the operations `before` produce.
struct ViolationOracle<'a> {
    before: &'a [OpId],
    of: &'a [OpId],
}

impl Visitor for ViolationOracle<'_> {
    type Output = bool;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> bool {
        parts.iter().any(|part| {
            let call = |id: &OpId| part.calls.iter().find(|call| call.id == *id);
            let start = self
                .before
                .iter()
                .filter_map(call)
                .fold(part.specification.init(), |state, call| {
                    part.specification.step(&state, &call.operation).expect("legal")
                });
            let kept = part.calls.iter().filter(|call| self.of.contains(&call.id));
            let kept: Vec<_> = kept.cloned().collect();
            brute::linearizable_from(&part.specification, &start, &kept) == Some(false)
        })
    }
}

/// Visitor that verifies the cause that an explanation states, in every order that the rest of the
/// history allows. The operation that cannot be linearized must be illegal once the newer write
/// named in the proof has taken effect. If the proof names no such write, it must be illegal from
/// the start.
struct CauseVerifier<'a>(&'a Explanation);

impl Visitor for CauseVerifier<'_> {
    type Output = bool;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> bool {
        let evidence = |role| self.0.proof.iter().find(|step| step.role == role);
        let after = [Role::Newer, Role::Missed].into_iter().find_map(evidence);
        let after = after.map(|step| step.operation);
        let stuck = |part: &Part<S>| {
            part.calls.iter().find(|call| call.id == self.0.operation).map(|call| call.ret)
        };
        let Some((part, rank)) = parts.iter().find_map(|part| Some((part, stuck(part)?))) else {
            return false;
        };
        let mut rest = prefix(part, rank);
        let at = rest
            .iter()
            .position(|call| call.id == self.0.operation)
            .expect("the operation is in its own prefix");
        let stuck = rest.remove(at);
        let in_time = |id: OpId| rest.iter().any(|call| call.id == id && call.ret < stuck.call);
        after.is_none_or(in_time)
            && stays_impossible(part, &part.specification.init(), &rest, &stuck, after)
    }
}

/// Returns whether the operation `stuck` is illegal in every reachable state in which the operation
/// `after` has taken effect.
fn stays_impossible<S: Specification>(
    part: &Part<S>,
    state: &S::State,
    rest: &[Call<S::Operation>],
    stuck: &Call<S::Operation>,
    after: Option<OpId>,
) -> bool {
    let counts = after.is_none_or(|after| rest.iter().all(|call| call.id != after));
    if counts && part.specification.step(state, &stuck.operation).is_some() {
        return false;
    }
    rest.iter().enumerate().all(|(index, next)| {
        let mut others = rest.to_vec();
        others.remove(index);
        let in_real_time = others.iter().all(|other| next.call < other.ret);
        let step = || part.specification.step(state, &next.operation);
        match in_real_time.then(step).flatten() {
            Some(state) => stays_impossible(part, &state, &others, stuck, after),
            None => true,
        }
    })
}

/// Visitor that finds a redundant operation in a supposedly minimal counterexample. An operation is
/// redundant if the cause does not name it, it overwrites nothing, no other operation can have
/// observed it, and the rest is still a violation without it.
struct RedundantOperationFinder<'a>(&'a Explanation);

impl Visitor for RedundantOperationFinder<'_> {
    type Output = Option<OpId>;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> Option<OpId> {
        let RedundantOperationFinder(explanation) = self;
        let is_stuck = |call: &Call<S::Operation>| call.id == explanation.operation;
        let part = parts.iter().find(|part| part.calls.iter().any(is_stuck))?;
        let specification = &part.specification;
        let find = |id: &OpId| part.calls.iter().find(|call| call.id == *id);
        let before = explanation.start.as_ref().map_or(&[][..], |start| &start.operations);
        let start = before.iter().filter_map(find).fold(specification.init(), |state, call| {
            specification.step(&state, &call.operation).expect("legal")
        });
        let until = prefix(part, part.calls.iter().find(|call| is_stuck(call))?.ret);
        let minimal = until.iter().filter(|call| explanation.minimal.contains(&call.id));
        let minimal: Vec<Call<S::Operation>> = minimal.cloned().collect();
        let is_redundant = |call: &&Call<S::Operation>| {
            let needs = |other: &Call<S::Operation>| {
                specification.observes(&other.operation, &call.operation)
                    || specification.inseparable(&other.operation, &call.operation)
            };
            let others = || minimal.iter().filter(|other| other.id != call.id);
            let rest: Vec<_> = others().cloned().collect();
            !is_stuck(call)
                && explanation.proof.iter().all(|evidence| evidence.operation != call.id)
                && !specification.overwrites(&call.operation)
                && !others().any(needs)
                && brute::linearizable_from(specification, &start, &rest) == Some(false)
        };
        minimal.iter().find(is_redundant).map(|call| call.id)
    }
}

/// Decides `history` by brute force.
pub(crate) fn rule(history: &History, model: &Model) -> Ruling {
    let expected = model.decode(history, Oracle).expect("the model decodes its generated history");
    assert_eq!(expected.linearizable, expected.first_violations.is_empty(), "{expected:?}");
    expected
}

/// Asserts that the check agrees with `expected`. Returns whether `history` is linearizable, or
/// `None` if the requested engine cannot decide it. The explanation is verified unless its limit is
/// zero steps.
pub(crate) fn hold(
    history: &History,
    model: &Model,
    options: &Options,
    expected: &Ruling,
    context: &str,
) -> Option<bool> {
    match check(history, model, options).expect(context) {
        Verdict::Valid(witness) => {
            assert!(
                expected.linearizable,
                "{context}: the engine accepts a history that is not linearizable"
            );
            certify(history, model, &witness)
                .unwrap_or_else(|error| panic!("{context}: {error}: {witness:?}"));
            Some(true)
        }
        Verdict::Invalid(explanation) => {
            assert!(!expected.linearizable, "{context}: the engine rejects a linearizable history");
            // If the test forces one engine, that engine may not support the object with the
            // earliest violation. Then accept any object's first violation.
            let first = if options.engine.is_none() { 1 } else { expected.first_violations.len() };
            let is_first = expected
                .first_violations
                .iter()
                .take(first)
                .any(|&first_violations| first_violations == explanation.operation);
            assert!(is_first, "{context}: {expected:?} but {explanation:?}");
            if options.explanation_limit != Limit::Steps(0) {
                check_explanation(history, model, &explanation, context);
            }
            Some(false)
        }
        Verdict::Unknown(bound) => {
            assert_eq!(options.engine.map(Resource::Engine), Some(bound.resource), "{context}");
            None
        }
    }
}

fn check_explanation(history: &History, model: &Model, explanation: &Explanation, context: &str) {
    let is_violation = |of: &[OpId]| {
        let before = explanation.start.as_ref().map_or(&[][..], |start| &start.operations);
        model.decode(history, ViolationOracle { before, of }).expect(context)
    };
    assert!(explanation.is_minimal, "{context}: {explanation:?}");
    assert!(is_violation(&explanation.minimal), "{context}: {explanation:?}");
    assert!(explanation.minimal.contains(&explanation.operation), "{context}: {explanation:?}");
    if let Some(redundant) =
        model.decode(history, RedundantOperationFinder(explanation)).expect(context)
    {
        panic!("{context}: {redundant:?} could be left out: {explanation:?}");
    }
    let has_claim = match explanation.cause {
        Cause::ValueFromNowhere | Cause::ValueFromTheFuture | Cause::ReadOfFailedWrite => true,
        _ => explanation.proof.iter().any(|step| [Role::Newer, Role::Missed].contains(&step.role)),
    };
    if has_claim {
        let holds = model.decode(history, CauseVerifier(explanation)).expect(context);
        assert!(holds, "{context}: {explanation:?}");
    }
    if let Some(last) = explanation.proof.last() {
        assert_eq!(last.operation, explanation.operation, "{context}: {explanation:?}");
        let proof: Vec<OpId> = explanation.proof.iter().map(|step| step.operation).collect();
        assert!(is_violation(&proof), "{context}: {explanation:?}");
    }
    assert!(explanation.sentence().ends_with('.'), "{context}: {}", explanation.sentence());
}
