//! The passes that remove operations, clients, nodes and unusual settings. Those that remove the most
//! come first, and cosmetic ones last.

use std::time::Duration;

use rashomon_harness::internal::workload::arrivals::Planned;
use rashomon_nemesis::Node;

use super::edits::{
    active_clients, map_times, operations, steps, truncated_at, with_operations,
    with_rounded_times, with_steps, without_node,
};
use super::environment::environment_faults;
use super::shrinker::Shrinker;
use crate::scenario::Scenario;
use crate::scenario::environment::Environment;
use crate::scenario::tuning::{SYNCHRONISED, Tuning};
use crate::scenario::value_encoding::Values;

/// A candidate scenario with at most this many operations is retried with other seeds if it does
/// not fail. Larger ones are retried only after shrinking has stalled.
const SMALL_SCENARIO_OPERATIONS: usize = 30;
/// Number of other seeds with which a candidate scenario is rerun if it shows no violation.
const EXTRA_SEEDS: usize = 7;

impl Shrinker<'_> {
    /// Repeats these passes until none makes the scenario smaller. Returns `false` if
    /// shrinking is stopped before that.
    pub(super) fn shrink_to_fixpoint(&mut self) -> bool {
        loop {
            let before = self.best.clone();
            self.reduce_time_limit();
            self.shift_times_earlier();
            self.simplify_environment();
            self.synchronise_clocks();
            self.reset_parameters();
            self.remove_chunks(steps, with_steps);
            self.drop_clients();
            self.remove_chunks(operations, with_operations);
            self.drop_nodes();
            self.merge_clients();
            self.round_times();
            if self.should_stop() {
                return false;
            }
            if self.best == before {
                if self.retry_large || operations(&before).len() <= SMALL_SCENARIO_OPERATIONS {
                    return true;
                }
                // The remaining operations and faults may matter only for this seed's timing, so
                // try other seeds.
                self.retry_large = true;
            }
        }
    }

    /// Runs `candidate`, and keeps it if it shows the same kind of violation. A candidate may pass
    /// by chance, so a small one is retried with other seeds.
    fn try_candidate(&mut self, mut candidate: Scenario) -> bool {
        let retry = self.retry_large || operations(&candidate).len() <= SMALL_SCENARIO_OPERATIONS;
        for _ in 0..if retry { 1 + EXTRA_SEEDS } else { 1 } {
            if self.try_candidate_once(candidate.clone()) {
                return true;
            }
            candidate.seed = candidate.seed.wrapping_add(1);
        }
        false
    }

    /// Reduces the time limit as far as possible.
    fn reduce_time_limit(&mut self) {
        let mut reduction = self.best.time_limit / 2;
        while reduction >= Duration::from_millis(50) {
            let end = self.best.time_limit.saturating_sub(reduction);
            if !self.try_candidate(truncated_at(&self.best, end)) {
                reduction /= 2;
            }
        }
    }

    /// Shifts all steps and operations earlier, to shorten the idle time at the start.
    fn shift_times_earlier(&mut self) {
        let scenario = &self.best;
        let first_step = steps(scenario).first().map(|step| step.at);
        let first_operation = operations(scenario).first().map(|planned| planned.at);
        let mut earlier = first_step.into_iter().chain(first_operation).min().unwrap_or_default();
        while earlier >= Duration::from_millis(50) {
            if !self.try_candidate(map_times(&self.best, |time| time.saturating_sub(earlier))) {
                earlier /= 2;
            } else {
                return;
            }
        }
    }

    /// Tries the ordinary environment, and then each of its faults that the smaller scenario may not need.
    fn simplify_environment(&mut self) {
        self.try_candidate(Scenario { environment: Environment::FAULT_FREE, ..self.best.clone() });
        let mut kept = 0;
        while let Some(fault) = environment_faults(&self.best.environment).get(kept) {
            let candidate = Scenario { environment: fault.without, ..self.best.clone() };
            kept += usize::from(!self.try_candidate(candidate));
        }
    }

    /// Tries to reset the value encoding, sessions, limits and store settings to their defaults.
    fn reset_parameters(&mut self) {
        let changes: [fn(&mut Scenario); 4] = [
            |scenario| scenario.values = Values::Integers,
            |scenario| scenario.sessionless = 0,
            |scenario| scenario.small_limits = false,
            |scenario| {
                let (name, tuning) = Tuning::split(&scenario.store);
                let clocks = if scenario.store.ends_with(SYNCHRONISED) { SYNCHRONISED } else { "" };
                scenario.store = tuning.mark(name.split(':').next().unwrap_or(name)) + clocks;
            },
        ];
        for change in changes {
            let mut candidate = self.best.clone();
            change(&mut candidate);
            // If the scenario names its guarantees, keep the store's settings, because those
            // guarantees may hold only with them.
            let is_comparable =
                candidate.guarantees.is_none() || candidate.store == self.best.store;
            if is_comparable && candidate != self.best {
                self.try_candidate(candidate);
            }
        }
    }

    /// Tries to remove chunks of `items`, starting with halves and ending with single items.
    pub(super) fn remove_chunks<T: Clone>(
        &mut self,
        items: fn(&Scenario) -> &[T],
        with: fn(&Scenario, Vec<T>) -> Scenario,
    ) {
        let mut length = items(&self.best).len().div_ceil(2);
        while length > 0 {
            let mut from = 0;
            // Building a candidate copies every item, even if the candidate is not run.
            while from < items(&self.best).len() && !self.should_stop() {
                let all = items(&self.best);
                let to = all.len().min(from + length);
                let rest = [&all[..from], &all[to..]].concat();
                if !self.try_candidate(with(&self.best, rest)) {
                    from = to;
                }
            }
            length /= 2;
        }
    }

    /// Tries to remove all operations of each client in turn.
    pub(super) fn drop_clients(&mut self) {
        for client in active_clients(&self.best) {
            let others = operations(&self.best).iter();
            let others = others.filter(|planned| planned.client != client).cloned().collect();
            self.try_candidate(with_operations(&self.best, others));
        }
    }

    /// Tries to remove each node in turn, starting with the last.
    fn drop_nodes(&mut self) {
        let mut node = self.best.nodes;
        while node > 0 && self.best.nodes > 1 {
            self.try_candidate(without_node(&self.best, Node(node)));
            node -= 1;
        }
    }

    /// Tries to move each client's operations to another client, or else to give it a lower number.
    fn merge_clients(&mut self) {
        let all = active_clients(&self.best);
        for (index, client) in all.iter().enumerate().rev() {
            let merged = all[..index].iter().any(|other| self.rename_client(*client, *other));
            if !merged {
                let free = (0..*client).find(|number| !all.contains(number));
                if let Some(free) = free {
                    self.rename_client(*client, free);
                }
            }
        }
    }

    fn rename_client(&mut self, client: u16, name: u16) -> bool {
        let rename = |planned: &Planned| match planned.client == client {
            true => Planned { client: name, ..planned.clone() },
            false => planned.clone(),
        };
        let renamed = operations(&self.best).iter().map(rename).collect();
        self.try_candidate(with_operations(&self.best, renamed))
    }

    /// Tries to round all times, for readability.
    fn round_times(&mut self) {
        for unit in [100_000, 10_000, 1_000] {
            if self.try_candidate(with_rounded_times(&self.best, unit)) {
                return;
            }
        }
    }
}
