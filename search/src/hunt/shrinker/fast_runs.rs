//! The search in virtual time, where runs are cheap and repeatable.
//!
//! Any change to a walk shifts its timing, so a candidate that has all the needed faults may still
//! miss the violation. A short excerpt is therefore repeated throughout its run, and the search goes
//! in rounds, which try more and more seeds.

use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::wait::Event;

use super::{CANDIDATES_MAX, ScheduleShrinker, moves};
use crate::hunt::timeline::COOL_DOWN;
use crate::hunt::timeline::step;
use crate::hunt::timeline::step::StepExt;

/// The shortest length to which a run is cut, in milliseconds. A repeated cycle needs some time to be
/// lucky.
const CUT_LENGTH_MIN: u64 = 8_000;
/// The mean time between two repetitions of a single fault, in milliseconds.
const PAUSE: u64 = 100;
/// The longest wait for a majority to serve, in milliseconds. Its own deadline usually comes first.
const MAJORITY_WAIT: u64 = 60_000;
/// The number of steps up to which a schedule is easy to read.
const SHORT_STEPS: usize = 10;
/// The number of steps up to which a sequence is reduced step by step, instead of by excerpts.
const REDUCIBLE_STEPS: usize = 20;
/// The numbers of moves in an excerpt.
const EXCERPT_MOVES: [usize; 5] = [2, 4, 7, 12, 20];
/// Each round tries this many excerpts more than the one before, so the likeliest get the most seeds.
const EXCERPTS_PER_ROUND: usize = 8;
/// The number of chunks that a round tries to remove from a long sequence: its halves and quarters.
const CHUNKS_PER_ROUND: usize = 6;
/// Each pass over the steps of a schedule gives a candidate this many new seeds more than the last. The
/// first keeps the schedule's own seed, with which a harmless change is likeliest to fail again.
const SEEDS_PER_PASS: usize = 2;
/// The number of passes after which a short schedule counts as minimal.
const PASSES_MIN: usize = 2;
/// The number of rounds after which the search ends, even if the schedule is still long.
const ROUNDS_MAX: usize = 32;
/// The number of steps that are cut off first, in the search for a violation's cause.
const FIRST_CUT: usize = 4;

impl ScheduleShrinker<'_> {
    /// Tries a sequence without the steps and the time after its violation, which makes every later
    /// candidate cheaper.
    pub(super) fn try_ending_at_violation(&mut self) -> Option<()> {
        let Some(time) = self.violation_time.filter(|_| self.is_sequence()) else {
            return Some(());
        };
        let length = (time + COOL_DOWN).next_multiple_of(100).max(CUT_LENGTH_MIN);
        if self.try_prefix(self.early_steps().len(), length.min(self.best.length))? {
            self.late_steps = 0;
        }
        Some(())
    }

    /// Removes steps in rounds, until the schedule is short.
    pub(super) fn shrink_in_rounds(&mut self) -> Option<()> {
        let mut examined = Vec::new();
        let mut passes = 0;
        for round in 1..=ROUNDS_MAX {
            if self.is_long_sequence() {
                if self.steps != examined {
                    self.try_ending_at_cause()?;
                    examined.clone_from(&self.steps);
                }
                self.begin_round(1);
                self.try_excerpts(round * EXCERPTS_PER_ROUND)?;
            }
            if self.is_long_sequence() && round < ROUNDS_MAX {
                self.try_removing_moves(CHUNKS_PER_ROUND)?;
                continue;
            }
            self.begin_round(passes * SEEDS_PER_PASS);
            passes += 1;
            self.try_removing_kinds()?;
            if self.best.written_steps() > SHORT_STEPS {
                self.try_removing_moves(CANDIDATES_MAX)?;
            }
            self.try_removing_single_steps()?;
            if passes >= PASSES_MIN && self.best.written_steps() <= SHORT_STEPS {
                break;
            }
        }
        self.begin_round(0);
        if self.is_sequence() && !self.is_long_sequence() {
            // One repeated fault may be enough, although no single step can be removed.
            self.try_excerpts(CANDIDATES_MAX)?;
        }
        if self.best.repeated_cycle().is_some() {
            let once = self.best.with_steps(self.steps.clone());
            self.try_schedule(once, self.steps.clone())?;
        }
        Some(())
    }

    /// Gives each candidate this many `new_seeds`, even if it has been tried.
    fn begin_round(&mut self, new_seeds: usize) {
        self.new_seeds = new_seeds;
        self.tried.clear();
        self.candidates_left = usize::MAX;
    }

    pub(super) fn is_sequence(&self) -> bool {
        self.best.cycle.is_none() && self.steps.iter().all(|step| step.is_in_sequence())
    }

    fn is_long_sequence(&self) -> bool {
        self.is_sequence() && self.steps.len() > REDUCIBLE_STEPS
    }

    /// Tries the first `count` steps, for `length`. A step's random choices depend on its index, so
    /// the run is the same as far as they go.
    fn try_prefix(&mut self, count: usize, length: u64) -> Option<bool> {
        let steps = self.steps[..count].to_vec();
        let prefix = self.best.clone().edited(|schedule| schedule.steps.clone_from(&steps));
        self.try_schedule(prefix.with_length(length), steps)
    }

    /// Finds the shortest prefix that has the violation. Damage may show long after its cause, as
    /// that of a stuck follower does.
    fn try_ending_at_cause(&mut self) -> Option<()> {
        self.begin_round(0);
        // Most violations need their last steps, so try that before bisecting.
        let mut cut = FIRST_CUT;
        let mut too_short = 0;
        while too_short + cut < self.steps.len() {
            let count = self.steps.len() - cut;
            if !self.try_prefix(count, self.best.length)? {
                too_short = count;
            }
            cut = ((self.steps.len() - too_short) / 2).max(2);
        }
        Some(())
    }

    /// Tries repeating each of the `count` likeliest excerpts, until one has the violation.
    fn try_excerpts(&mut self, count: usize) -> Option<()> {
        let repeated = |cycle: Vec<Step>| (self.repeating(&cycle, self.best.length), cycle);
        let candidates = excerpts(&self.steps, count).into_iter().map(repeated).collect();
        self.try_schedules(candidates).map(drop)
    }

    /// Tries removing each step alone, also a wait, until none can be removed.
    fn try_removing_single_steps(&mut self) -> Option<()> {
        self.candidates_left = CANDIDATES_MAX;
        let mut next = 0;
        // The number of steps before `next` that were needed.
        let mut needed = 0;
        while needed < self.steps.len() {
            let count = self.steps.len();
            let mut removed = Vec::new();
            let mut candidates = Vec::new();
            for offset in 0..(count - needed).min(CANDIDATES_MAX) {
                let mut steps = self.steps.clone();
                steps.remove((next + offset) % count);
                // A run without faults has been tried first.
                if steps.iter().any(|step| step.fault_kind().is_some()) {
                    removed.push(offset);
                    candidates.push((self.candidate(&steps), steps));
                }
            }
            let Some(index) = self.try_schedules(candidates)? else { break };
            next = (next + removed[index]) % count;
            if self.steps.len() < count {
                needed = 0;
            } else {
                needed += removed[index] + 1;
                next += 1;
            }
        }
        Some(())
    }
}

/// Returns up to `limit` cycles that are made from parts of a sequence, the likeliest first. Those are
/// short, and near its end.
fn excerpts(steps: &[Step], limit: usize) -> Vec<Vec<Step>> {
    // A walk begins by waiting for the cluster to serve.
    let opening = steps.first().filter(|step| step.wait().is_some());
    let serving = opening.cloned().unwrap_or_else(|| step::random_wait(PAUSE));
    let moves = moves(steps);
    let at_distance = |distance: usize| {
        let mut cycles = Vec::new();
        let fault = &moves[moves.len() - 1 - distance][0];
        if let Some(heal) = fault.healing_step().filter(|_| fault.fault_kind().is_some()) {
            let pause = step::random_wait(PAUSE);
            cycles.push(vec![fault.clone(), serving.clone(), Step::then(heal), pause]);
        }
        for (skipped, count) in (0..=distance).rev().zip(EXCERPT_MOVES) {
            let end = moves.len() - skipped;
            let (before, excerpt) = moves[..end].split_at(end.saturating_sub(count));
            cycles.push(cycle_of(&serving, &before.concat(), &excerpt.concat()));
        }
        cycles
    };
    let mut distinct = Vec::new();
    for cycle in (0..moves.len()).flat_map(at_distance) {
        if distinct.len() == limit {
            break;
        } else if !distinct.contains(&cycle) {
            distinct.push(cycle);
        }
    }
    distinct
}

/// Returns a cycle that waits until the cluster is `serving`, injects the faults that the steps `before`
/// leave active, runs `excerpt`, and heals everything.
fn cycle_of(serving: &Step, before: &[Step], excerpt: &[Step]) -> Vec<Step> {
    let mut cycle = vec![serving.clone()];
    cycle.extend(step::active_after(before).cloned());
    cycle.extend(excerpt.iter().skip_while(|step| step.wait().is_some()).cloned());
    while cycle.len() > 1 && cycle.last() == Some(serving) {
        cycle.pop();
    }
    let heals = step::heals_of(&cycle);
    // The faults may have lasted long enough for a majority to miss its deadline.
    if !heals.is_empty() {
        cycle.push(step::wait(Some(Event::Majority), MAJORITY_WAIT));
    }
    cycle.extend(heals);
    cycle
}
