//! Bounds on effort and memory, shared by everything that works on one check.
//!
//! Deciding linearizability is NP-complete (Gibbons & Korach, SIAM J. Comput. 1997), so a search
//! needs an end that is not an answer. Steps are counted and are the same on every machine; time
//! reads a clock, which simulators replace by their own, and is for the command line. Memory is one
//! account that every engine draws on before it grows.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::Engine;

/// How many steps pass between two looks at the clock or at the account of steps.
const STEPS_PER_LOOK: u32 = 1024;

/// How many steps an object has beside those of the limit, for each operation: a long history is not a
/// hard one.
const STEPS_PER_CALL: u64 = 10;

/// Units of [work](Budget::work) between two looks at the clock.
const WORK_PER_LOOK: u64 = 1 << 16;

/// How long something may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// So many steps of the search for each object, beside a few for each of its operations: no clock is
    /// read, and the answer is the same on every machine. A step is an operation looked at; a search that goes well takes about one for each event. Engines that do
    /// without a search are not limited.
    Steps(u64),
    /// So much time on the system's clock for all objects together.
    Time(Duration),
}

impl Limit {
    /// So many quarters of it.
    pub(crate) fn quarters(self, quarters: u32) -> Self {
        match self {
            Limit::Steps(steps) => Limit::Steps(steps / 4 * u64::from(quarters)),
            Limit::Time(time) => Limit::Time(time / 4 * quarters),
        }
    }
}

/// What was not enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Resource {
    /// The search did all the steps that it was allowed.
    Steps(u64),
    /// The deadline passed.
    Time(Duration),
    /// The engines may not hold more bytes than this.
    Memory(usize),
    /// The only engine that was allowed cannot decide operations such as these.
    Engine(Engine),
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Resource::Steps(limit) => write!(f, "{limit} steps"),
            Resource::Time(limit) => write!(f, "{} s of time", limit.as_secs_f64()),
            Resource::Memory(limit) => write!(f, "{} MiB of memory", limit >> 20),
            Resource::Engine(engine) => write!(f, "what the engine {engine} can do"),
        }
    }
}

impl Resource {
    /// Returns the reason for an unknown verdict, with the flag that raises the limit.
    pub(crate) fn undecided(self) -> String {
        match self {
            Resource::Time(_) => format!("undecided within {self} (--time-limit)"),
            Resource::Memory(_) => format!("undecided within {self} (--memory-limit)"),
            Resource::Steps(_) | Resource::Engine(_) => format!("undecided within {self}"),
        }
    }
}

/// The account of one check.
#[derive(Debug)]
pub struct Budget {
    limit: Limit,
    /// Steps beside those of the limit.
    extra: u64,
    /// How many steps there may be, whatever the limit.
    most: u64,
    /// When time is over; `None` if it is not limited.
    deadline: Option<Instant>,
    steps: AtomicU64,
    memory: Arc<Memory>,
}

/// How much memory the engines hold.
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
        Budget { limit, extra: 0, most: u64::MAX, deadline, steps: AtomicU64::new(0), memory }
    }

    /// An account for an object with so many operations: with steps of its own, so that it does not
    /// matter which object comes first, but with the same deadline and the same memory.
    pub(crate) fn for_object(&self, operations: usize) -> Self {
        let (extra, memory) = (STEPS_PER_CALL * operations as u64, Arc::clone(&self.memory));
        let &Budget { limit, deadline, .. } = self;
        Budget { limit, extra, most: u64::MAX, deadline, steps: AtomicU64::new(0), memory }
    }

    /// An account of its own with so many steps, for something that may be worth a try.
    pub(crate) fn short(&self, steps: u64) -> Self {
        Budget { most: steps, extra: self.extra, ..self.for_object(0) }
    }

    /// What one engine does on this account; what it holds is given back when the meter drops.
    pub(crate) fn meter(&self) -> Meter<'_> {
        Meter { budget: self, unwatched: 0, steps: 0, held: 0, spare: 0 }
    }

    /// The most bytes that were held at one time.
    pub(crate) fn peak(&self) -> usize {
        self.memory.peak.load(Ordering::Relaxed)
    }

    /// What is not enough once the budget is over.
    pub(crate) fn exhausted(&self) -> Resource {
        match self.limit {
            Limit::Steps(steps) => Resource::Steps(steps),
            Limit::Time(time) => Resource::Time(time),
        }
    }

    /// Whether all steps are done, or the deadline has passed.
    pub(crate) fn is_over(&self) -> bool {
        let is_late = || self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        self.steps.load(Ordering::Relaxed) >= self.most_steps() || is_late()
    }

    /// Returns a budget without a deadline or a memory limit.
    pub(crate) fn unlimited() -> Self {
        Budget::new(Limit::Steps(u64::MAX), usize::MAX)
    }

    /// Returns a budget for optional work, which ends after a quarter of the time limit, or at this deadline.
    pub(crate) fn quarter(&self) -> Self {
        let deadline = Budget::new(self.limit.quarters(1), 0).deadline.min(self.deadline);
        Budget { deadline, ..self.for_object(0) }
    }

    /// Returns a budget for the phase after a search: the time that is left, and at least a quarter of the limit.
    pub(crate) fn extended(&self) -> Self {
        let least = Budget::new(self.limit.quarters(1), 0).deadline;
        Budget {
            deadline: self.deadline.map(|it| it.max(least.unwrap_or(it))),
            ..self.for_object(0)
        }
    }

    /// Returns the time that is left, or the limit on steps.
    pub(crate) fn remaining(&self) -> Limit {
        let left = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
        self.deadline.map_or(self.limit, |deadline| Limit::Time(left(deadline)))
    }

    /// Counts work of an algorithm that is not linear in the history; a unit is one element visited.
    ///
    /// The allowance of [`for_object`](Self::for_object) is free even after the deadline, so an input that takes
    /// linear time is always decided. A limit on steps does not apply.
    ///
    /// # Errors
    ///
    /// [`Resource::Time`] if the deadline has passed. The caller must stop, because the next call may succeed.
    pub(crate) fn work(&self, units: usize) -> Result<(), Resource> {
        let Some(deadline) = self.deadline else { return Ok(()) };
        let before = self.steps.fetch_add(units as u64, Ordering::Relaxed);
        let looks = |done: u64| done.saturating_sub(self.extra) / WORK_PER_LOOK;
        let is_due = looks(before) < looks(before + units as u64);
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

    /// How many steps are worth doing before the next look; at least one.
    fn steps_until_look(&self) -> u32 {
        let left = self.most_steps().saturating_sub(self.steps.load(Ordering::Relaxed));
        left.clamp(1, u64::from(STEPS_PER_LOOK)) as u32
    }

    fn most_steps(&self) -> u64 {
        match self.limit {
            Limit::Steps(limit) => limit.saturating_add(self.extra).min(self.most),
            Limit::Time(_) => self.most,
        }
    }

    /// How many steps were done.
    #[cfg(test)]
    pub(crate) fn spent(&self) -> u64 {
        self.steps.load(Ordering::Relaxed)
    }

    /// Counts work that is as much as so many steps of a search.
    pub(crate) fn spend(&self, steps: usize) {
        self.steps.fetch_add(steps as u64, Ordering::Relaxed);
    }
}

/// One engine's use of a [`Budget`].
#[derive(Debug)]
pub(crate) struct Meter<'a> {
    budget: &'a Budget,
    /// How many more steps may pass until the next look.
    unwatched: u32,
    /// Steps that the budget does not know of yet.
    steps: u32,
    /// Drawn from the account, and how much of that is not used yet.
    held: usize,
    spare: usize,
}

/// How much memory a meter draws at a time, while there is enough.
const BYTES_AT_ONCE: usize = 1 << 12;

impl Meter<'_> {
    /// Looks at the clock from time to time, in what takes no search.
    ///
    /// # Errors
    ///
    /// [`Resource::Time`] once the deadline has passed; the first tick looks at the clock.
    pub(crate) fn tick(&mut self) -> Result<(), Resource> {
        match self.budget.limit {
            Limit::Time(_) => self.step(),
            Limit::Steps(_) => Ok(()),
        }
    }

    /// Counts a step of a search.
    ///
    /// # Errors
    ///
    /// [`Resource::Steps`] or [`Resource::Time`] once the budget is over.
    pub(crate) fn step(&mut self) -> Result<(), Resource> {
        if self.unwatched == 0 {
            self.budget.spend(std::mem::take(&mut self.steps) as usize);
            if self.budget.is_over() {
                return Err(self.budget.exhausted());
            }
            self.unwatched = self.budget.steps_until_look();
        }
        self.unwatched -= 1;
        self.steps += 1;
        Ok(())
    }

    /// Draws memory that is about to be allocated.
    ///
    /// # Errors
    ///
    /// [`Resource::Memory`] if the account does not cover it.
    pub(crate) fn draw(&mut self, bytes: usize) -> Result<(), Resource> {
        if let Some(spare) = self.spare.checked_sub(bytes) {
            self.spare = spare;
            return Ok(());
        }
        // Near the limit only what is needed.
        let more = bytes.saturating_add(BYTES_AT_ONCE);
        if self.budget.memory.hold(more) {
            (self.held, self.spare) = (self.held + more, self.spare + more - bytes);
            return Ok(());
        }
        let missing = bytes - self.spare;
        if !self.budget.memory.hold(missing) {
            return Err(Resource::Memory(self.budget.memory.limit));
        }
        (self.held, self.spare) = (self.held + missing, 0);
        Ok(())
    }
}

impl Memory {
    /// Holds so many bytes more, if there are so many.
    fn hold(&self, bytes: usize) -> bool {
        let before = self.held.fetch_add(bytes, Ordering::Relaxed);
        let held = before.checked_add(bytes).filter(|held| *held <= self.limit);
        match held {
            Some(held) => self.peak.fetch_max(held, Ordering::Relaxed),
            None => self.held.fetch_sub(bytes, Ordering::Relaxed),
        };
        held.is_some()
    }
}

impl Drop for Meter<'_> {
    fn drop(&mut self) {
        self.budget.spend(self.steps as usize);
        self.budget.memory.held.fetch_sub(self.held, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_one_account_and_comes_back() {
        let budget = Budget::new(Limit::Steps(1), 100);
        let mut first = budget.meter();
        assert_eq!(first.draw(60), Ok(()));
        assert_eq!(budget.for_object(1).meter().draw(60), Err(Resource::Memory(100)));
        drop(first);
        assert_eq!(budget.for_object(1).meter().draw(60), Ok(()));
        assert_eq!(budget.peak(), 60);
    }

    /// A meter draws more than it needs, but never so that others go without.
    #[test]
    fn all_memory_can_be_used() {
        let budget = Budget::new(Limit::Steps(1), 10 * BYTES_AT_ONCE);
        let mut meter = budget.meter();
        let draws = (0..).take_while(|_| meter.draw(100).is_ok()).count();
        assert_eq!(draws, 10 * BYTES_AT_ONCE / 100);
        drop(meter);
        assert_eq!(budget.meter().draw(10 * BYTES_AT_ONCE), Ok(()));
    }

    #[test]
    fn a_passed_deadline_is_noticed_at_the_first_step() {
        let budget = Budget::new(Limit::Time(Duration::ZERO), 100);
        assert_eq!(budget.meter().tick(), Err(Resource::Time(Duration::ZERO)));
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
        assert_eq!(budget.meter().tick(), Ok(()), "what takes no search goes on");
        assert_eq!(budget.for_object(0).meter().step(), Ok(()), "another object has its own");
    }
}
