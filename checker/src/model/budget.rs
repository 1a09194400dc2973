//! Limits on steps, time and memory, shared by all engines in one check.
//!
//! Deciding linearizability is NP-complete (Gibbons & Korach, SIAM J. Comput. 1997), so a search
//! must be able to give up. A step limit gives the same result on every machine. A time limit is
//! meant for the command line: it reads the system clock, which simulators replace with their own.
//! Memory is a single pool, from which every engine reserves before it allocates.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::problem::Engine;

/// Number of search steps between checks of the deadline and the step limit.
const STEPS_PER_BUDGET_CHECK: u32 = 1024;

/// Extra search steps allowed per operation on top of the limit, so that a long but easy history is
/// still decided.
const EXTRA_STEPS_PER_OP: u64 = 10;

/// See [`Budget::with_patience`].
const PATIENCE_PER_OP: u64 = 12;

/// Number of elements that an algorithm may visit, as counted by [`Budget::work`], between checks
/// of the deadline.
const WORK_UNITS_PER_DEADLINE_CHECK: u64 = 1 << 16;

/// A limit on the duration of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Maximum number of search steps per object, plus a few for each of its operations. No clock
    /// is read, so the result is the same on every machine. A step examines one operation; an easy
    /// search takes about one step per event. Engines that need no search are not limited.
    Steps(u64),
    /// Maximum wall-clock time for all objects together.
    Time(Duration),
}

impl Limit {
    /// Returns `quarters / 4` of this limit.
    pub(crate) fn quarters(self, quarters: u32) -> Self {
        match self {
            Limit::Steps(steps) => Limit::Steps(steps / 4 * u64::from(quarters)),
            Limit::Time(time) => Limit::Time(time / 4 * quarters),
        }
    }
}

/// The limit that stopped a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Resource {
    /// The search used up this number of steps.
    Steps(u64),
    /// The deadline passed.
    Time(Duration),
    /// The engines needed more than this number of bytes.
    Memory(usize),
    /// The user requested an engine that does not support these operations.
    Engine(Engine),
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Resource::Steps(limit) => write!(f, "{limit} steps"),
            Resource::Time(limit) => write!(f, "{} s of time", limit.as_secs_f64()),
            Resource::Memory(limit) => write!(f, "{} MiB of memory", limit >> 20),
            Resource::Engine(engine) => write!(f, "the capabilities of the {engine} engine"),
        }
    }
}

impl Resource {
    /// Returns the message for a check that hit this limit, naming the flag that raises the limit
    /// if there is one.
    pub(crate) fn undecided(self) -> String {
        match self {
            Resource::Time(_) => format!("undecided within {self} (--time-limit)"),
            Resource::Memory(_) => format!("undecided within {self} (--memory-limit)"),
            Resource::Steps(_) | Resource::Engine(_) => format!("undecided within {self}"),
        }
    }
}

/// The step, time and memory budget of one check.
#[derive(Debug)]
pub struct Budget {
    limit: Limit,
    /// Steps allowed on top of `limit`.
    extra: u64,
    /// Cap on the number of steps, regardless of `limit`.
    step_cap: u64,
    /// See [`Self::with_patience`].
    patience: u64,
    /// The deadline, or `None` if time is not limited.
    deadline: Option<Instant>,
    steps: AtomicU64,
    memory: Arc<Memory>,
}

/// Memory accounting shared by all engines, in bytes.
#[derive(Debug)]
struct Memory {
    limit: usize,
    held: AtomicUsize,
    peak: AtomicUsize,
}

impl Budget {
    pub(crate) fn new(limit: Limit, memory: usize) -> Self {
        let deadline = match limit {
            Limit::Steps(_) => None,
            Limit::Time(time) => Instant::now().checked_add(time),
        };
        let (held, peak) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let memory = Arc::new(Memory { limit: memory, held, peak });
        let (step_cap, patience, steps) = (u64::MAX, u64::MAX, AtomicU64::new(0));
        Budget { limit, extra: 0, step_cap, patience, deadline, steps, memory }
    }

    /// Returns the budget for an object with `operations` operations. It shares the deadline and
    /// the memory pool, but counts its own steps, so that the order in which objects are checked
    /// does not matter.
    pub(crate) fn for_object(&self, operations: usize) -> Self {
        let (extra, memory) = (EXTRA_STEPS_PER_OP * operations as u64, Arc::clone(&self.memory));
        let &Budget { limit, deadline, step_cap, patience, .. } = self;
        Budget { limit, extra, step_cap, patience, deadline, steps: AtomicU64::new(0), memory }
    }

    /// Returns a separate budget capped at `steps` steps, for a speculative attempt.
    pub(crate) fn capped(&self, steps: u64) -> Self {
        Budget { step_cap: steps.min(self.step_cap), extra: self.extra, ..self.for_object(0) }
    }

    /// Returns a separate budget with which the general search gives up if it advances too slowly. All
    /// its attempts together may take `steps` steps, plus a few for each operation that they get past.
    pub(crate) fn with_patience(&self, steps: u64) -> Self {
        Budget { patience: steps, ..self.capped(u64::MAX) }
    }

    /// Returns the number of steps after which a general search that has got past `operations`
    /// operations gives up.
    pub(crate) fn patience_after(&self, operations: usize) -> u64 {
        Budget::steps_with_patience(self.patience, operations)
    }

    /// Like [`Self::patience_after`], for any `patience`.
    pub(crate) fn steps_with_patience(patience: u64, operations: usize) -> u64 {
        patience.saturating_add(PATIENCE_PER_OP * operations as u64)
    }

    /// Returns a tracker through which one algorithm charges steps and memory to this budget. The
    /// memory is released when the tracker is dropped.
    pub(crate) fn meter(&self) -> BudgetMeter<'_> {
        BudgetMeter { budget: self, until_check: 0, steps: 0, charged: 0, held: 0, spare: 0 }
    }

    /// Returns the peak memory use in bytes.
    pub(crate) fn peak(&self) -> usize {
        self.memory.peak.load(Ordering::Relaxed)
    }

    /// Returns the step or time limit, for reporting that it was hit.
    pub(crate) fn exhausted(&self) -> Resource {
        match self.limit {
            Limit::Steps(steps) => Resource::Steps(steps),
            Limit::Time(time) => Resource::Time(time),
        }
    }

    /// Returns `true` if all steps are used up or the deadline has passed.
    pub(crate) fn is_exhausted(&self) -> bool {
        let is_late = || self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        self.steps.load(Ordering::Relaxed) >= self.max_steps() || is_late()
    }

    /// Returns a budget without a deadline or a memory limit.
    pub(crate) fn unlimited() -> Self {
        Budget::new(Limit::Steps(u64::MAX), usize::MAX)
    }

    /// Returns a budget for optional work. It ends a quarter of the time limit from now, or at this
    /// budget's deadline if that is earlier.
    pub(crate) fn quarter(&self) -> Self {
        let deadline = Budget::new(self.limit.quarters(1), 0).deadline.min(self.deadline);
        Budget { deadline, ..self.for_object(0) }
    }

    /// Returns a budget for the work that follows a search. It gets the time that is left, but at
    /// least a quarter of the time limit, in case the search used it all.
    pub(crate) fn extended(&self) -> Self {
        let least = Budget::new(self.limit.quarters(1), 0).deadline;
        Budget {
            deadline: self.deadline.map(|it| it.max(least.unwrap_or(it))),
            ..self.for_object(0)
        }
    }

    /// Returns the time left until the deadline or, if there is no deadline, the full step limit.
    pub(crate) fn remaining(&self) -> Limit {
        let left = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
        self.deadline.map_or(self.limit, |deadline| Limit::Time(left(deadline)))
    }

    /// Records that an algorithm with superlinear cost has visited `units` elements, and checks the
    /// deadline from time to time.
    ///
    /// The per-operation allowance of [`for_object`](Self::for_object) is free even after the
    /// deadline, so an input that takes linear time is always decided. A step limit does not apply.
    ///
    /// # Errors
    ///
    /// [`Resource::Time`] if the deadline has passed. The caller must stop then: the clock is read
    /// only occasionally, so the next call may succeed again.
    pub(crate) fn work(&self, units: usize) -> Result<(), Resource> {
        let Some(deadline) = self.deadline else { return Ok(()) };
        let before = self.steps.fetch_add(units as u64, Ordering::Relaxed);
        let checks = |done: u64| done.saturating_sub(self.extra) / WORK_UNITS_PER_DEADLINE_CHECK;
        let is_due = checks(before) < checks(before + units as u64);
        if is_due && Instant::now() >= deadline { Err(self.exhausted()) } else { Ok(()) }
    }

    /// Returns the memory limit in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.memory.limit
    }

    /// Checks that a structure of `bytes` is within the memory limit.
    ///
    /// # Errors
    ///
    /// [`Resource::Memory`] if it is not.
    pub(crate) fn fits(&self, bytes: usize) -> Result<(), Resource> {
        if bytes <= self.memory() { Ok(()) } else { Err(Resource::Memory(self.memory())) }
    }

    /// Returns the number of steps allowed before the next budget check, which is at least one.
    fn steps_until_check(&self) -> u32 {
        let left = self.max_steps().saturating_sub(self.steps.load(Ordering::Relaxed));
        left.clamp(1, u64::from(STEPS_PER_BUDGET_CHECK)) as u32
    }

    /// Returns the number of steps that this budget allows in total.
    pub(crate) fn max_steps(&self) -> u64 {
        match self.limit {
            Limit::Steps(limit) => limit.saturating_add(self.extra).min(self.step_cap),
            Limit::Time(_) => self.step_cap,
        }
    }

    /// Returns the number of steps used.
    pub(crate) fn steps_used(&self) -> u64 {
        self.steps.load(Ordering::Relaxed)
    }

    /// Charges `steps` search steps to the budget.
    pub(crate) fn spend(&self, steps: usize) {
        self.steps.fetch_add(steps as u64, Ordering::Relaxed);
    }
}

/// Tracks the steps and memory that one algorithm uses, and charges them to a shared [`Budget`] in
/// batches.
#[derive(Debug)]
pub(crate) struct BudgetMeter<'a> {
    budget: &'a Budget,
    /// Steps remaining until the next budget check.
    until_check: u32,
    /// Steps not yet charged to the budget.
    steps: u32,
    charged: u64,
    /// Bytes reserved from the pool, and how many of them are still unused.
    held: usize,
    spare: usize,
}

/// Extra bytes that each reservation takes from the shared memory pool, so that small allocations
/// rarely touch the pool.
const RESERVATION_BATCH_BYTES: usize = 1 << 12;

impl BudgetMeter<'_> {
    /// Checks the deadline periodically. This is for algorithms without a search, to which the step
    /// limit does not apply.
    ///
    /// # Errors
    ///
    /// [`Resource::Time`] once the deadline has passed. The first call always reads the clock.
    pub(crate) fn poll_deadline(&mut self) -> Result<(), Resource> {
        match self.budget.limit {
            Limit::Time(_) => self.step(),
            Limit::Steps(_) => Ok(()),
        }
    }

    /// Checks that `bytes` more would fit in the memory limit, without reserving them.
    pub(crate) fn check_memory(&self, bytes: usize) -> Result<(), Resource> {
        self.budget.fits(bytes)
    }

    /// Returns the number of steps that this meter has counted.
    pub(crate) fn used(&self) -> u64 {
        self.charged + u64::from(self.steps)
    }

    /// Counts one search step.
    ///
    /// # Errors
    ///
    /// [`Resource::Steps`] or [`Resource::Time`] once the budget has run out.
    pub(crate) fn step(&mut self) -> Result<(), Resource> {
        if self.until_check == 0 {
            self.charged += u64::from(self.steps);
            self.budget.spend(std::mem::take(&mut self.steps) as usize);
            if self.budget.is_exhausted() {
                return Err(self.budget.exhausted());
            }
            self.until_check = self.budget.steps_until_check();
        }
        self.until_check -= 1;
        self.steps += 1;
        Ok(())
    }

    /// Reserves `bytes` of memory that the caller is about to allocate.
    ///
    /// # Errors
    ///
    /// [`Resource::Memory`] if that would exceed the memory limit.
    pub(crate) fn reserve(&mut self, bytes: usize) -> Result<(), Resource> {
        if let Some(spare) = self.spare.checked_sub(bytes) {
            self.spare = spare;
            return Ok(());
        }
        // Reserve extra bytes for later calls if possible. Near the limit, reserve only what is
        // needed.
        let more = bytes.saturating_add(RESERVATION_BATCH_BYTES);
        if self.budget.memory.try_reserve(more) {
            (self.held, self.spare) = (self.held + more, self.spare + more - bytes);
            return Ok(());
        }
        let missing = bytes - self.spare;
        if !self.budget.memory.try_reserve(missing) {
            return Err(Resource::Memory(self.budget.memory.limit));
        }
        (self.held, self.spare) = (self.held + missing, 0);
        Ok(())
    }
}

impl Memory {
    /// Reserves `bytes` more. Returns `false` if that would exceed the limit.
    fn try_reserve(&self, bytes: usize) -> bool {
        let before = self.held.fetch_add(bytes, Ordering::Relaxed);
        let held = before.checked_add(bytes).filter(|held| *held <= self.limit);
        match held {
            Some(held) => self.peak.fetch_max(held, Ordering::Relaxed),
            None => self.held.fetch_sub(bytes, Ordering::Relaxed),
        };
        held.is_some()
    }
}

impl Drop for BudgetMeter<'_> {
    fn drop(&mut self) {
        self.budget.spend(self.steps as usize);
        self.budget.memory.held.fetch_sub(self.held, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_shared_and_released_on_drop() {
        let budget = Budget::new(Limit::Steps(1), 100);
        let mut first = budget.meter();
        assert_eq!(first.reserve(60), Ok(()));
        assert_eq!(budget.for_object(1).meter().reserve(60), Err(Resource::Memory(100)));
        drop(first);
        assert_eq!(budget.for_object(1).meter().reserve(60), Ok(()));
        assert_eq!(budget.peak(), 60);
    }

    /// Memory is reserved in batches, but that must not make any of the memory limit unusable.
    #[test]
    fn all_memory_can_be_used() {
        let budget = Budget::new(Limit::Steps(1), 10 * RESERVATION_BATCH_BYTES);
        let mut meter = budget.meter();
        let reservations = (0..).take_while(|_| meter.reserve(100).is_ok()).count();
        assert_eq!(reservations, 10 * RESERVATION_BATCH_BYTES / 100);
        drop(meter);
        assert_eq!(budget.meter().reserve(10 * RESERVATION_BATCH_BYTES), Ok(()));
    }

    #[test]
    fn a_passed_deadline_is_noticed_at_the_first_step() {
        let budget = Budget::new(Limit::Time(Duration::ZERO), 100);
        assert_eq!(budget.meter().poll_deadline(), Err(Resource::Time(Duration::ZERO)));
        assert_eq!(budget.meter().step(), Err(Resource::Time(Duration::ZERO)));
    }

    #[test]
    fn steps_of_all_searches_on_an_object_add_up() {
        let budget = Budget::new(Limit::Steps(5000), 100);
        let done = (0..100).map(|_| {
            let mut meter = budget.meter();
            (0..100).take_while(|_| meter.step().is_ok()).count()
        });
        assert_eq!(done.sum::<usize>(), 5000);
        assert_eq!(budget.meter().step(), Err(Resource::Steps(5000)));
        assert_eq!(budget.meter().poll_deadline(), Ok(()), "polling must ignore the step limit");
        assert_eq!(budget.for_object(0).meter().step(), Ok(()), "each object has its own steps");
    }
}
