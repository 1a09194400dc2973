//! Checks linearizability when several clients each complete one operation and invoke the next at
//! the same time, as is common with a clock in milliseconds.
//!
//! Equal times order the operations of one client, but not those of different clients. No sequence
//! of events says that for two clients at once, so a [`History`] keeps only one client's order at
//! each time. That is sound for violations, because leaving out a constraint only admits more
//! linearizations. A witness, however, may reverse a [`Tie`]. The history is then checked again:
//!
//! 1. With another client's order at each time and object where a tie was reversed. Objects do not
//!    constrain each other, because linearizability is local. These constraints are all in the
//!    file, so a violation is real.
//! 2. With one more reversed tie at a time, in each position among the ties that are already
//!    enforced for its time and object. A linearization that keeps all ties also keeps the sequence
//!    in which it runs their first operations. So if every position is refuted, there is none.
//!
//! A witness that reverses no tie is exact. If the limits end the search before either result, the
//! first witness stands, with a warning.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use crate::history::{History, NEVER, Operation, Tie, ValueId};
use crate::linearizability::{self, Budget, Examined, Limit, Options, Verdict, Witness};
use crate::model::{Model, ModelError};

/// Maximum number of further checks, and of operations in all of them. One check is always allowed.
const MAX_CHECKS: usize = 256;
const MAX_RECHECKED_OPERATIONS: usize = 100_000;
/// Maximum number of checks in the first stage.
const MAX_ROTATIONS: usize = 6;
/// The step limit of each further check.
const STEPS_PER_CHECK: u64 = 20_000;

const PARTLY_CHECKED: &str = "several clients invoked an operation at the time at which their \
    previous one completed, and their own order at such times was checked only in part; a finer \
    clock avoids this";
const ONE_OF_SEVERAL_ORDERS: &str = "several clients have events with equal times, and no order of \
    those events is linearizable; the counterexample shows one of the orders";

/// A key, and for a set also an element.
type Object = (Option<ValueId>, ValueId);

/// One time on one object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Instant {
    time: u64,
    object: Object,
}

/// A tie, and how a witness treats it.
#[derive(Clone, Copy, Debug)]
struct ObservedTie {
    tie: Tie,
    process: u64,
    is_reversed: bool,
}

/// Like [`linearizability::examine`], but keeps each client's order where times are equal. Adds any
/// limitation to `warnings`.
pub(super) fn examine(
    history: &History,
    model: &Model,
    options: &Options,
    warnings: &mut Vec<String>,
) -> Result<Examined, ModelError> {
    if !history.has_unordered_ties {
        return linearizability::examine(history, model, options);
    }
    let budget = Budget::new(options.limit, options.memory);
    let examined = linearizability::examine(history, model, options)?;
    let Verdict::Valid(witness) = &examined.verdict else { return Ok(examined) };
    let ties = observe_ties(history, model, witness);
    if first_reversed(&ties).is_none() {
        return Ok(examined);
    }
    let mut search = Search {
        history: history.clone(),
        model,
        options: Options { limit: Limit::Steps(STEPS_PER_CHECK), ..*options },
        budget,
        checks_left: (MAX_RECHECKED_OPERATIONS / history.len()).clamp(1, MAX_CHECKS),
        enforced: BTreeMap::new(),
    };
    let mut decided = search.rotate_clients(ties);
    if decided.is_none() {
        decided = search.interleave_clients();
        if matches!(decided, Some(Verdict::Invalid(_))) {
            warnings.push(ONE_OF_SEVERAL_ORDERS.to_owned());
        }
    }
    warnings.extend(decided.is_none().then(|| PARTLY_CHECKED.to_owned()));
    Ok(Examined { verdict: decided.unwrap_or(examined.verdict), ..examined })
}

type ObservedTies = BTreeMap<Instant, Vec<ObservedTie>>;

/// Returns the ties among the operations of `witness`. Those of one process are in order.
fn observe_ties(history: &History, model: &Model, witness: &Witness) -> ObservedTies {
    let mut positions = vec![None; history.len()];
    for (position, id) in (0u32..).zip(&witness.order) {
        positions[id.0 as usize] = Some(position);
    }
    let position = |operation: Operation<'_>| positions[operation.id().0 as usize];
    let mut latest: FxHashMap<(u64, Object), Operation<'_>> = FxHashMap::default();
    let mut ties = ObservedTies::new();
    for second in history.operations().filter(|operation| position(*operation).is_some()) {
        let object = match model {
            Model::Etcd => (None, ValueId::NIL),
            Model::Set => (second.key_id(), second.input_id()),
            _ => (second.key_id(), ValueId::NIL),
        };
        let process = second.process();
        if let Some(first) = latest.insert((process, object), second)
            && first.ret() != NEVER
            && let Some(time) = second.call_time().filter(|time| Some(*time) == first.return_time())
        {
            let tie = Tie { first: first.id(), second: second.id() };
            let is_reversed = position(second) < position(first);
            let observed = ObservedTie { tie, process, is_reversed };
            ties.entry(Instant { time, object }).or_default().push(observed);
        }
    }
    ties
}

fn first_reversed(ties: &ObservedTies) -> Option<(Instant, ObservedTie)> {
    ties.iter()
        .find_map(|(instant, ties)| Some((*instant, *ties.iter().find(|tie| tie.is_reversed)?)))
}

/// The state of the further checks. Their results are `None` if they decide nothing.
struct Search<'a> {
    history: History,
    model: &'a Model,
    options: Options,
    budget: Budget,
    checks_left: usize,
    /// The ties that the next check enforces, in the order of their events.
    enforced: BTreeMap<Instant, Vec<Tie>>,
}

impl Search<'_> {
    fn check(&mut self) -> Option<Verdict> {
        self.checks_left =
            self.checks_left.checked_sub(1).filter(|_| !self.budget.is_exhausted())?;
        self.history.order_ties(&mut self.enforced.values().flatten());
        let examined = linearizability::examine(&self.history, self.model, &self.options).ok()?;
        if matches!(examined.verdict, Verdict::Unknown(_)) {
            self.checks_left = 0;
            return None;
        }
        Some(examined.verdict)
    }

    /// Enforces the ties of one client at each instant, preferring a client whose tie was reversed.
    fn rotate_clients(&mut self, mut observed: ObservedTies) -> Option<Verdict> {
        for round in 0..MAX_ROTATIONS {
            for (instant, ties) in &observed {
                let reversed = Vec::from_iter(ties.iter().filter(|tie| tie.is_reversed));
                let process = match reversed.len() {
                    0 if self.enforced.contains_key(instant) => continue,
                    0 => ties[0].process,
                    count => reversed[round % count].process,
                };
                let own = ties.iter().filter(|observed| observed.process == process);
                self.enforced.insert(*instant, own.map(|observed| observed.tie).collect());
            }
            let verdict = self.check()?;
            let Verdict::Valid(witness) = &verdict else { return Some(verdict) };
            observed = observe_ties(&self.history, self.model, witness);
            if first_reversed(&observed).is_none() {
                return Some(verdict);
            }
        }
        None
    }

    /// Adds reversed ties to those that are enforced, in every possible position.
    fn interleave_clients(&mut self) -> Option<Verdict> {
        let verdict = self.check()?;
        let Verdict::Valid(witness) = &verdict else { return Some(verdict) };
        let observed = observe_ties(&self.history, self.model, witness);
        let Some((instant, ObservedTie { tie, process, .. })) = first_reversed(&observed) else {
            return Some(verdict);
        };
        let others = self.enforced.get(&instant).cloned().unwrap_or_default();
        let is_own = |other: &Tie| self.history.operation(other.first).process() == process;
        let after = others.iter().rposition(|other| is_own(other) && other.first < tie.first);
        let before = others.iter().position(|other| is_own(other) && other.first > tie.first);
        let mut refutation = None;
        for position in after.map_or(0, |after| after + 1)..=before.unwrap_or(others.len()) {
            let ties = [&others[..position], &[tie], &others[position..]].concat();
            self.enforced.insert(instant, ties);
            match self.interleave_clients()? {
                valid @ Verdict::Valid(_) => return Some(valid),
                invalid => refutation = refutation.or(Some(invalid)),
            }
        }
        self.enforced.insert(instant, others);
        refutation
    }
}
