//! Linearizability checking: finds an order of the operations that is valid for the model and
//! respects real time (Herlihy & Wing, TOPLAS 1990).
//!
//! [`check`] splits the history into independent objects, such as keys (unless partitioning is
//! disabled). It checks each object's history with one of several algorithms, called engines, and
//! combines the outcomes into a [`Verdict`]. A violation on any object makes the whole history a
//! violation.

mod easy_keys;
mod fast_path;
pub(crate) mod meanings;
pub mod verdict;

use std::collections::BTreeMap;

use crate::common::stopwatch::Stopwatch;
use crate::common::threads;
use crate::engines::options::Options;
use crate::engines::witness::{self, Witness};
use crate::engines::{Decision, combined_objects, decide_object, scheduling};
use crate::explain::{ViolatedObject, explain};
use crate::history::operation::History;
use crate::history::value::Value;
use crate::model::budget::Budget;
use crate::model::built_in::Model;
use crate::model::certificate_error::CertificateError;
use crate::model::objects::keyspace::has_listings;
use crate::model::objects::keyspace::split::into_keys;
use crate::model::objects::kv;
use crate::model::problem::{Engine, Outcome};
use crate::model::{ModelError, Part, Specification, Visitor};
use crate::verifier::Accepted;
use easy_keys::Proved;
use verdict::{Bound, Examined, Verdict};

/// Checks whether a history is linearizable. The verdict does not depend on the number of threads,
/// except that a limit may be hit at a different point. Before a history is called valid, a verifier
/// that is independent of the search replays the order of each object.
///
/// # Errors
///
/// [`ModelError`] if the model cannot decode the history.
pub fn check(history: &History, model: &Model, options: &Options) -> Result<Verdict, ModelError> {
    Ok(examine(history, model, options)?.verdict)
}

/// Like [`check`], but also returns statistics about the engines that were used. If the results of a
/// key-value store's updates fit no meaning, the verdict is that of the one which fits longest.
///
/// # Errors
///
/// [`ModelError`] if the model cannot decode the history.
pub fn examine(
    history: &History,
    model: &Model,
    options: &Options,
) -> Result<Examined, ModelError> {
    let check = |history: &History| -> Result<Examined, ModelError> {
        Ok(examine_timed(history, model, options, &Stopwatch::default(), WholeOrder::Needed)?
            .examined)
    };
    let interpreted =
        meanings::with_each_meaning(history, model, check, |examined| Some(&examined.verdict))?;
    Ok(interpreted.misfit.unwrap_or(interpreted.checked))
}

/// Whether the orders of the objects are merged into the witness. Otherwise it may be empty.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WholeOrder {
    Needed,
    Omitted,
}

/// The result of a check, with the verifier's acceptance if the history is linearizable.
pub(crate) struct Checked {
    pub(crate) examined: Examined,
    pub(crate) accepted: Option<Accepted>,
}

/// Like [`examine`] with the history's own meanings of results, and adds the verifier's time to
/// `stopwatch`.
pub(crate) fn examine_timed(
    history: &History,
    model: &Model,
    options: &Options,
    stopwatch: &Stopwatch,
    order: WholeOrder,
) -> Result<Checked, ModelError> {
    let rejected = |error| ModelError::Rejected(Box::new(error));
    if let Some(checked) = fast_path::examine(history, model, options, stopwatch) {
        return checked.map_err(rejected);
    }
    let name = model.to_string();
    let mut check = LinearizabilityCheck::new(history, &name, options, Some(stopwatch));
    check.order = order;
    if let Some(keyspaces) = model.keyspaces_with_snapshots(history)? {
        // A violation that one key shows is found sooner, and has a cause that can be named.
        if options.engine.is_none() {
            let mut by_key = LinearizabilityCheck::new(history, &name, options, None);
            by_key.order = WholeOrder::Omitted;
            let examined = by_key.examine_each(&into_keys(&keyspaces)).map_err(rejected)?;
            if matches!(examined.verdict, Verdict::Invalid(_)) {
                return Ok(Checked { examined, accepted: None });
            }
        }
        return check.visit(keyspaces).map_err(rejected);
    }
    let checked = match model {
        Model::Kv { .. }
            if options.partition && options.engine.is_none() && !has_listings(history) =>
        {
            let keys = kv::recorded_keys(history)?;
            let (proved, others) =
                easy_keys::prove(history, &keys, &check.budget, stopwatch, order)
                    .map_err(rejected)?;
            drop(keys);
            check.proved = proved;
            check.visit(others)
        }
        _ => model.decode(history, check)?,
    };
    checked.map_err(rejected)
}

/// Like [`examine`], for a history that the user's model, named `model`, has already split into
/// `parts`. The caller verifies the witness with that model itself, not with its adapter.
pub(crate) fn examine_parts<S: Specification>(
    history: &History,
    model: &str,
    parts: Vec<Part<S>>,
    options: &Options,
) -> Examined {
    let check = LinearizabilityCheck::new(history, model, options, None);
    check.visit(parts).expect("only verification can fail").examined
}

struct LinearizabilityCheck<'a> {
    history: &'a History,
    model: &'a str,
    options: &'a Options,
    budget: Budget,
    /// The stopwatch for the verifier, or `None` if the caller verifies.
    verification: Option<&'a Stopwatch>,
    proved: Proved,
    order: WholeOrder,
}

impl Visitor for LinearizabilityCheck<'_> {
    type Output = Result<Checked, CertificateError>;

    fn visit<S: Specification>(mut self, parts: Vec<Part<S>>) -> Self::Output {
        let is_shared =
            |part: &Part<S>| part.calls.iter().any(|call| part.specification.is_shared(call.id));
        let examined = if !self.options.partition && parts.len() > 1 && !parts.iter().any(is_shared)
        {
            self.examine_combined(&parts)?
        } else {
            self.examine_each(&parts)?
        };
        let is_valid = matches!(examined.verdict, Verdict::Valid(_));
        Ok(Checked { examined, accepted: self.proved.accepted.filter(|_| is_valid) })
    }
}

impl<'a> LinearizabilityCheck<'a> {
    fn new(
        history: &'a History,
        model: &'a str,
        options: &'a Options,
        verification: Option<&'a Stopwatch>,
    ) -> Self {
        let budget = Budget::new(options.limit, options.memory);
        let proved = Proved::default();
        LinearizabilityCheck {
            history,
            model,
            options,
            budget,
            verification,
            proved,
            order: WholeOrder::Needed,
        }
    }

    /// Checks each object separately.
    fn examine_each<S: Specification>(
        &mut self,
        parts: &[Part<S>],
    ) -> Result<Examined, CertificateError> {
        let decisions = scheduling::decide_each_object(parts, self.options.engine, &self.budget);
        let of_proved = self.proved.orders.iter().map(|_| Engine::Zones);
        let mut engines = BTreeMap::new();
        for engine in of_proved.chain(decisions.iter().map(|decision| decision.engine)) {
            *engines.entry(engine).or_default() += 1;
        }
        let count = self.proved.orders.len() + parts.len();
        let outcomes = decisions.into_iter().map(|decision| decision.outcome).collect();
        let verdict = self.combine_outcomes(parts, outcomes)?;
        Ok(Examined { verdict, parts: count, engines, memory: self.budget.peak() })
    }

    /// Combines the outcomes for all objects into one verdict.
    fn combine_outcomes<S: Specification>(
        &mut self,
        parts: &[Part<S>],
        mut outcomes: Vec<Outcome<S::State>>,
    ) -> Result<Verdict, CertificateError> {
        // Explain the earliest of the violations found, regardless of which thread found it.
        let violation_position = |number: usize| match &outcomes[number] {
            Outcome::Violation { stuck, .. } => Some(parts[number].calls[*stuck as usize].ret),
            _ => None,
        };
        let mut violated: Vec<(u32, usize)> = Vec::new();
        for number in 0..parts.len() {
            if let Some(position) = violation_position(number) {
                violated.push((position, number));
            }
        }
        violated.sort_unstable();
        if let Some(&(_, first)) = violated.first()
            && let Outcome::Violation { stuck, states } = outcomes.swap_remove(first)
        {
            let mut others = Vec::new();
            for &(_, number) in &violated[1..] {
                others.extend(&parts[number].key);
            }
            return Ok(self.explain(&parts[first], stuck, &states, &others));
        }
        if let Some(bound) = Bound::of(self.history, parts, &outcomes) {
            let parts = self.proved.orders.len() + bound.parts;
            return Ok(Verdict::Unknown(Bound { parts, ..bound }));
        }
        let history = self.history;
        let orders = outcomes.into_iter().map(|outcome| outcome.into_order().unwrap_or_default());
        let ordered: Vec<(&Part<S>, Vec<u32>)> = parts.iter().zip(orders).collect();
        if let Some(stopwatch) = self.verification {
            let verify_all = || {
                threads::map(&ordered, |(part, order)| witness::verify_part(history, part, order))
            };
            for accepted in stopwatch.time(verify_all) {
                self.proved.accepted = Some(accepted?);
            }
        }
        if self.order == WholeOrder::Omitted {
            return Ok(Verdict::Valid(Witness { order: Vec::new() }));
        }
        let points = ordered.iter().map(|(part, order)| witness::own_points(part, order));
        self.proved.orders.extend(points);
        Ok(Verdict::Valid(Witness::merge(history, &self.proved.orders)))
    }

    fn explain<S: Specification>(
        &self,
        part: &Part<S>,
        stuck: u32,
        states: &[S::State],
        others: &[&Value],
    ) -> Verdict {
        let subject = ViolatedObject { history: self.history, model: self.model, part };
        let (limit, memory) = (self.options.explanation_limit, self.options.memory);
        Verdict::Invalid(Box::new(explain(&subject, stuck, states, others, limit, memory)))
    }

    /// Checks all objects together as one composite object. A violation is still explained in terms
    /// of the single object on which it occurs.
    fn examine_combined<S: Specification>(
        &mut self,
        parts: &[Part<S>],
    ) -> Result<Examined, CertificateError> {
        let joined = combined_objects::combine_objects(parts);
        let Decision { engine, outcome } = decide_object(
            &joined.specification,
            &joined.calls,
            self.options.engine,
            (&self.budget, u64::MAX),
        );
        let verdict = match &outcome {
            &Outcome::Violation { stuck, .. } => {
                let (number, stuck) =
                    combined_objects::locate_in_original_object(parts, &joined, stuck);
                self.explain(&parts[number], stuck, &[], &[])
            }
            _ => self.combine_outcomes(std::slice::from_ref(&joined), vec![outcome])?,
        };
        let engines = BTreeMap::from([(engine, 1)]);
        Ok(Examined { verdict, parts: 1, engines, memory: self.budget.peak() })
    }
}
