//! Decides whether some sources and some order of the writes satisfy a claim.
//!
//! With unique values, each observation has one possible source, and the claim holds unless its
//! constraints have a contradiction. Otherwise the problem is NP-complete. The search tries to
//! construct an order, and if an observation is left without a source, tries each source for it.

use std::collections::BTreeSet;

use super::Claim;
use super::constraints::{Constraints, Reason, Sources, Step};
use super::construction::first_without_source;
use super::register::{Access, Register};
use crate::consistency::orders;
use crate::history::operation::NEVER;
use crate::model::budget::Budget;

/// The number of graph nodes that a search may visit: a base amount, and an amount per operation.
const EFFORT: (usize, usize) = (1_000_000, 60);

/// The number of graph nodes above which guesses are tried before the search, which rebuilds the graph
/// for each source that it tries.
const LARGE_GRAPH: usize = 2_000;

#[derive(Debug)]
pub(super) enum Decision {
    Satisfied,
    Refuted(Refutation),
    /// The search gave up, for this reason.
    Undecided(String),
}

/// The proof that no order satisfies a claim.
#[derive(Debug, Default)]
pub(super) struct Refutation {
    /// The steps of one contradiction.
    pub(super) cycle: Vec<Step>,
    /// The steps that rule out the other choices of sources.
    pub(super) other_steps: Vec<Step>,
    /// The observations for which several sources were ruled out.
    pub(super) ambiguous: BTreeSet<usize>,
    /// The observations whose chosen sources the proof relies on.
    relies_on: BTreeSet<usize>,
}

impl Refutation {
    fn of(cycle: Vec<Step>) -> Self {
        let sources = cycle.iter().filter(|step| step.reason == Reason::Source);
        let relies_on = sources.filter_map(|step| match step.older.max(step.newer) {
            Access::Observation(observation) => Some(observation),
            _ => None,
        });
        Refutation { relies_on: relies_on.collect(), cycle, ..Refutation::default() }
    }

    /// Adds the refutation of another choice.
    fn merge(&mut self, other: Refutation) {
        let steps = if self.cycle.is_empty() { &mut self.cycle } else { &mut self.other_steps };
        steps.extend(other.cycle);
        self.other_steps.extend(other.other_steps);
        self.ambiguous.extend(other.ambiguous);
        self.relies_on.extend(other.relies_on);
    }

    pub(super) fn steps(&self) -> impl Iterator<Item = &Step> {
        self.cycle.iter().chain(&self.other_steps)
    }
}

pub(super) fn decide(register: &Register<'_, '_>, claim: Claim<'_>, budget: &Budget) -> Decision {
    // If the nodes disagree, any of their values may be the newest.
    let writes = &register.object.writes;
    let mut final_reads: Vec<Option<usize>> = vec![None];
    if register.settled_writes().any(|write| claim.protects(&writes[write])) {
        let explained = register.final_reads.iter().filter(|read| register.is_explained(**read));
        final_reads = explained.map(|read| Some(*read)).collect();
    }
    let mut refutation = Refutation::default();
    let mut undecided = None;
    for final_read in final_reads {
        let effort_left = EFFORT.0 + EFFORT.1 * (writes.len() + register.observations.len());
        let sources = vec![None; register.observations.len()];
        let mut search = Search { register, claim, final_read, sources, effort_left, budget };
        match search.run() {
            Decision::Satisfied => return Decision::Satisfied,
            Decision::Refuted(other) => refutation.merge(other),
            Decision::Undecided(why) => undecided = Some(why),
        }
    }
    undecided.map_or(Decision::Refuted(refutation), Decision::Undecided)
}

struct Search<'a> {
    register: &'a Register<'a, 'a>,
    claim: Claim<'a>,
    final_read: Option<usize>,
    sources: Sources,
    effort_left: usize,
    budget: &'a Budget,
}

impl<'a> Search<'a> {
    fn run(&mut self) -> Decision {
        // A certain source can be an indeterminate compare-and-set, which then needs one too.
        let mut next = self.required_observations();
        while let Some(observation) = next.pop() {
            let mut candidates = self.register.candidates(observation);
            if let (Some(only), None) = (candidates.next(), candidates.next())
                && self.sources[observation].replace(only).is_none()
            {
                next.extend(self.condition_of(only));
            }
        }
        match self.try_sources(true) {
            Decision::Undecided(_) if self.is_satisfied_by_guess() => Decision::Satisfied,
            decision => decision,
        }
    }

    fn constraints(&self) -> Constraints<'a> {
        Constraints::new(self.register, self.claim, self.final_read, &self.sources)
    }

    /// Returns the observation that must have a source if `version` took effect.
    fn condition_of(&self, version: Access) -> Option<usize> {
        let Access::Write(write) = version else { return None };
        let observations = &self.register.observations;
        let index = observations.partition_point(|observation| observation.cas < Some(write));
        (self.claim.uses_cas && observations.get(index)?.cas == Some(write)).then_some(index)
    }

    /// Returns the observations that certainly happened, given the chosen sources, but have none.
    fn required_observations(&self) -> Vec<usize> {
        let observations = self.register.observations.iter().enumerate();
        let acknowledged = observations.filter(|(_, observation)| {
            observation.span.is_acknowledged && (self.claim.uses_cas || observation.cas.is_none())
        });
        let conditions = self.sources.iter().filter_map(|source| self.condition_of((*source)?));
        let required = acknowledged.map(|(index, _)| index).chain(conditions);
        required
            .filter(|index| self.sources[*index].is_none() && self.register.is_explained(*index))
            .collect()
    }

    /// Decides the claim with the sources that are chosen so far.
    fn try_sources(&mut self, is_first_attempt: bool) -> Decision {
        let constraints = self.constraints();
        if let Some(cycle) = constraints.contradiction() {
            return Decision::Refuted(Refutation::of(cycle));
        }
        let required = self.required_observations();
        let Some(observation) = first_without_source(&constraints, &self.sources, &required) else {
            return Decision::Satisfied;
        };
        // In a long history, the construction may fail long before the real violation.
        if is_first_attempt
            && let Some(refutation) = self.find_stale_observation(&constraints, &required)
        {
            return Decision::Refuted(refutation);
        }
        let (mut refutation, candidates) = self.rule_out_older(&constraints, observation);
        let size = constraints.graph.node_count();
        drop(constraints);
        if is_first_attempt && size > LARGE_GRAPH && self.is_satisfied_by_guess() {
            return Decision::Satisfied;
        }
        for candidate in candidates {
            if let Err(why) = self.charge(size, observation) {
                return Decision::Undecided(why);
            }
            self.sources[observation] = Some(candidate);
            let decision = self.try_sources(false);
            self.sources[observation] = None;
            match decision {
                Decision::Refuted(other) if other.relies_on.contains(&observation) => {
                    refutation.merge(other);
                }
                decision => return decision,
            }
        }
        // An indeterminate compare-and-set needs a source only because it is one.
        if let Some(cas) = self.register.observations[observation].cas {
            let observers = 0..self.sources.len();
            let observers =
                observers.filter(|index| self.sources[*index] == Some(Access::Write(cas)));
            refutation.relies_on.extend(observers);
        }
        Decision::Refuted(refutation)
    }

    /// Uses up `effort` for `observation`. Fails with the reason if the search must give up.
    fn charge(&mut self, effort: usize, observation: usize) -> Result<(), String> {
        let Register { objects, object, observations, .. } = self.register;
        let observation = observations[observation];
        let ambiguity =
            || objects.describe_ambiguous_read(object, observation.span.id, observation.value);
        self.effort_left = self.effort_left.checked_sub(effort).ok_or_else(ambiguity)?;
        self.budget.work(effort).map_err(|limit| limit.undecided())
    }

    /// Refutes the candidates that are strictly older than `observation`, and returns the others.
    fn rule_out_older(
        &self,
        constraints: &Constraints<'_>,
        observation: usize,
    ) -> (Refutation, Vec<Access>) {
        let mut paths = constraints.older_than(Access::Observation(observation), &|_| true);
        let (older, others): (Vec<Access>, Vec<Access>) = self
            .register
            .candidates(observation)
            .partition(|candidate| paths.starts_at(*candidate));
        let mut refutation = Refutation::default();
        refutation.ambiguous.extend((older.len() + others.len() > 1).then_some(observation));
        for candidate in older {
            refutation.merge(Refutation::of(paths.path_from(candidate).collect()));
        }
        (refutation, others)
    }

    /// Looks among `required` for an observation that is strictly newer than all its candidates.
    fn find_stale_observation(
        &mut self,
        constraints: &Constraints<'_>,
        required: &[usize],
    ) -> Option<Refutation> {
        let register = self.register;
        for &observation in required {
            // Rule out the latest candidate first, which needs only the operations since then.
            let latest = register.candidates(observation).next()?;
            let Some(written) = register.span(latest).filter(|span| span.ret < NEVER) else {
                continue;
            };
            let is_recent = |node| constraints.position_of(node) >= written.call;
            let paths = constraints.older_than(Access::Observation(observation), &is_recent);
            self.charge(paths.visited, observation).ok()?;
            if paths.starts_at(latest) {
                let (refutation, others) = self.rule_out_older(constraints, observation);
                if others.is_empty() {
                    return Some(refutation);
                }
                self.charge(constraints.graph.node_count(), observation).ok()?;
            }
        }
        None
    }

    /// Returns whether the sources of some sequential order satisfy the claim. Such an order is easy
    /// to find in a long history whose values repeat too often for the search.
    fn is_satisfied_by_guess(&mut self) -> bool {
        let register = self.register;
        let certain = self.sources.clone();
        let is_satisfied = orders::guess_sources(register.object, self.budget).any(|guesses| {
            for (index, observation) in register.observations.iter().enumerate() {
                let guess = guesses.get(&observation.span.id);
                let guess = guess.map(|write| write.map_or(Access::Initial, Access::Write));
                let counts = self.claim.uses_cas || observation.cas.is_none();
                self.sources[index] =
                    guess.filter(|guess| counts && register.can_observe(index, *guess));
            }
            let constraints = self.constraints();
            constraints.contradiction().is_none()
                && first_without_source(&constraints, &self.sources, &self.required_observations())
                    .is_none()
        });
        self.sources = certain;
        is_satisfied
    }
}
