//! Searches for a simpler run that still reproduces a violation.
//!
//! Live runs are slow and nondeterministic, so only a few candidates are tried, those that tell an
//! engineer most first. Steps are removed in *moves*: a fault with the waits that follow it.
//!
//! Real processes time each step differently, so a long walk reproduces less often than its
//! minimised form.

mod cycles;
mod fast_runs;
mod timed;

use rashomon_harness::internal::judge::fault_kinds::{Kinds, POWER_LOSS};
use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::Timing;
use rashomon_nemesis::internal::language::wait::Event;

use super::coverage::point_coverage::any_disk_call;
use super::minimise::{Attempts, Phase, Simplification};
use super::outcome::Outcome;
use super::timeline::step::{self, StepExt};
use super::timeline::{COOL_DOWN, Timeline, WARM_UP};

/// Maximum number of candidates for each way of removing steps.
const CANDIDATES_MAX: usize = 40;
/// Number of runs that must agree before a change is accepted that may only make the violation
/// rarer, or before a crash point counts as needed.
const CONFIRMATIONS: u32 = 2;
/// The shortest run that is tried, in milliseconds.
const LENGTH_MIN: u64 = 2_000;
/// Number of steps from which on a repeated cycle is worth the runs for removing its moves one by one.
const LONG_CYCLE: usize = 10;
/// The numbers of moves before the violation that are tried alone.
const LAST_MOVES: [usize; 3] = [3, 8, 20];
/// New seeds stay below this limit, so that commands remain easy to read.
const SEEDS_END: u64 = 1_000_000_000;

/// The state of the search. Its methods return `None` once the time is used up.
pub(super) struct ScheduleShrinker<'a> {
    attempts: &'a mut dyn Attempts,
    /// The latest fault schedule that reproduced the violation.
    pub(super) best: Timeline,
    /// Whether each kind of fault in `best` was shown to be needed.
    has_needed_kinds: bool,
    /// The crash point of `best`, if it was shown to be needed.
    pub(super) point: Option<CrashPoint>,
    /// The steps that `best` was built from. Those with a time keep their original one. If `best`
    /// repeats a cycle, these are the steps of that cycle.
    steps: Vec<Step>,
    /// The steps with a time that took effect in the original run, in order, each with that time.
    fired: Vec<(Step, u64)>,
    /// The cycles of a drill that may have caused the violation, in order.
    suspects: Vec<Vec<Step>>,
    /// The mean time of a step in the original run, in milliseconds.
    step_time: f64,
    /// Number of steps of the sequence that began after the violation.
    late_steps: usize,
    /// The time of the violation in the original run, in milliseconds.
    violation_time: Option<u64>,
    tried: Vec<Timeline>,
    candidates_left: usize,
    /// The number of new seeds with which each candidate is run. With none, it keeps the best one's.
    new_seeds: usize,
    /// The latest of those seeds.
    last_seed: u64,
}

impl<'a> ScheduleShrinker<'a> {
    /// Prepares to shrink `original`, a schedule that caused a violation in a run with `outcome`.
    pub(super) fn new(
        original: &Timeline,
        outcome: &Outcome,
        attempts: &'a mut dyn Attempts,
    ) -> Self {
        let best = outcome
            .trimmed(original)
            .edited(|schedule| schedule.settings.lists_crash_points = false);
        let timed = |(index, step): (usize, &Step)| {
            (step.clone(), outcome.effective_at.get(index).copied().unwrap_or(step.start()))
        };
        let mut fired = Vec::from_iter(outcome.effective_steps(original).enumerate().map(timed));
        fired.retain(|(step, _)| !step.is_background() && !step.is_in_sequence());
        let mut steps = best.schedule.steps.clone();
        if best.schedule.settings.spacing.is_some() {
            steps.retain(|step| step.crash_point().is_none());
            let points = fired.extract_if(.., |(step, _)| step.crash_point().is_some());
            steps.extend(in_sequence(points.map(|(step, _)| step), best.length));
        }
        let early = outcome.effective_before_violation().count();
        let first_late =
            outcome.effective.get(early).filter(|_| steps.len() == original.schedule.steps.len());
        ScheduleShrinker {
            new_seeds: 0,
            last_seed: original.schedule.seed.wrapping_add(attempts.seed_offset()),
            attempts,
            suspects: cycles::suspects(original, outcome),
            step_time: cycles::step_time(original, outcome),
            late_steps: first_late.map_or(0, |index| steps.len().saturating_sub(*index)),
            violation_time: outcome.violation_time(),
            has_needed_kinds: best.schedule.steps.is_empty(),
            best,
            point: None,
            steps,
            fired,
            tried: Vec::new(),
            candidates_left: CANDIDATES_MAX,
        }
    }

    /// Returns the kinds of fault that the violation was shown to need.
    pub(super) fn needs(&self) -> Option<Kinds> {
        self.has_needed_kinds.then(|| self.best.fault_kinds())
    }

    /// Returns the steps without those that began after the violation.
    fn early_steps(&self) -> &[Step] {
        &self.steps[..self.steps.len().saturating_sub(self.late_steps)]
    }

    pub(super) fn shrink(&mut self) -> Option<()> {
        let has_fast_runs = self.attempts.has_fast_runs();
        if has_fast_runs {
            self.try_ending_at_violation()?;
        }
        if !self.try_without_faults()? {
            if self.best.crashes_during_first_start() {
                self.point = self.best.targeted_crash_points().next().cloned();
                self.has_needed_kinds = true;
                self.check_first_start_tracking()?;
                self.attempts.on_faults_minimised();
                return Some(());
            }
            if self.best.cycle.is_some() {
                self.try_single_cycles()?;
            } else if !(has_fast_runs && self.is_sequence()) {
                self.try_plain_faults()?;
                self.try_last_moves()?;
            }
            if has_fast_runs {
                self.shrink_in_rounds()?;
            } else {
                self.try_removing_kinds()?;
                if self.best.cycle.is_none() || self.steps.len() >= LONG_CYCLE {
                    self.try_removing_moves(CANDIDATES_MAX)?;
                }
            }
            self.check_crash_point()?;
            self.check_first_start_tracking()?;
        }
        self.attempts.on_faults_minimised();
        self.attempts.simplify(Simplification::DefaultSettings, &self.best, CONFIRMATIONS)?;
        while self.try_half_the_length()? {}
        self.attempts.simplify(Simplification::LowerLoad, &self.best, CONFIRMATIONS)?;
        self.attempts.simplify(Simplification::DefaultClients, &self.best, CONFIRMATIONS)?;
        Some(())
    }

    pub(super) fn try_without_faults(&mut self) -> Option<bool> {
        self.has_needed_kinds |= self.try_schedule(self.best.with_steps([]), Vec::new())?;
        Some(self.has_needed_kinds)
    }

    /// Replaces the crash point steps with plain faults, at the times when they fired.
    fn try_plain_faults(&mut self) -> Option<()> {
        let replace = |step: &Step| match (
            self.fired.iter().find(|it| it.0 == *step),
            step.without_crash_point(),
        ) {
            (Some((_, at)), Some(plain)) => Some(plain.with_start_time(*at)),
            (None, Some(_)) if !step.is_in_sequence() => None,
            (_, plain) => Some(plain.unwrap_or_else(|| step.clone())),
        };
        if self.steps.iter().any(|step| step.without_crash_point().is_some()) {
            let steps =
                without_waits_for_crash_points(self.steps.iter().filter_map(replace).collect());
            let candidate = self
                .best
                .with_steps(steps.clone())
                .edited(|schedule| schedule.settings.spacing = None);
            if self.try_schedule(candidate, steps)? {
                for (step, at) in &mut self.fired {
                    *step = step
                        .without_crash_point()
                        .map_or(step.clone(), |it| it.with_start_time(*at));
                }
            }
        }
        Some(())
    }

    /// Tries only the steps just before the violation. Those of a sequence are repeated, because a
    /// walk often needs luck with its timing.
    fn try_last_moves(&mut self) -> Option<()> {
        if let Some((last, _)) =
            self.fired.last().filter(|_| !self.steps.iter().any(|it| it.is_in_sequence()))
        {
            // Keep the faults that were still active at the last step.
            let overlaps =
                |it: &&Step| it.start() <= last.start() && it.end() > last.start() || *it == last;
            let steps = self.steps.iter().filter(|it| overlaps(it) || it.is_background());
            self.try_candidate(steps.cloned().collect())?;
            return Some(());
        }
        let early = self.early_steps().to_vec();
        for count in LAST_MOVES {
            let (mut kept, sequence): (Vec<_>, Vec<_>) =
                moves(&early).into_iter().partition(|it| !it[0].is_in_sequence());
            // The first move waits for the cluster to serve.
            if let Some((first, rest)) =
                sequence.split_first().filter(|(_, rest)| rest.len() > count)
            {
                kept.extend([first].into_iter().chain(&rest[rest.len() - count..]).cloned());
                let mut steps = kept.concat();
                // Members that are added again and again would make another cluster.
                let can_repeat =
                    steps.iter().all(|step| step.is_in_sequence() && !step.is_reconfiguration());
                steps.extend(step::heals_of(&steps).into_iter().filter(|_| can_repeat));
                let is_enough =
                    if can_repeat { self.try_cycle(steps) } else { self.try_candidate(steps) };
                if is_enough? {
                    break;
                }
            }
        }
        Some(())
    }

    /// Tries removing each kind of fault, the least frequent first. A kill is tried in place of the
    /// other shutdowns.
    fn try_removing_kinds(&mut self) -> Option<()> {
        let mut kinds = Vec::from_iter(self.best.fault_kinds());
        kinds.sort_by_cached_key(|kind| {
            self.steps.iter().filter(|it| it.fault_kind().as_ref() == Some(kind)).count()
        });
        for kind in kinds {
            self.candidates_left = CANDIDATES_MAX;
            let is_kind = |step: &Step| step.fault_kind().as_ref() == Some(&kind);
            let mut try_with = |change: &dyn Fn(&Step) -> Option<Step>| {
                let apply =
                    |step: &Step| if is_kind(step) { change(step) } else { Some(step.clone()) };
                self.try_candidate(self.steps.iter().filter_map(apply).collect())
            };
            if !try_with(&|_| None)? && [POWER_LOSS, "stop"].contains(&&*kind) {
                try_with(&|step| Some(step.as_kill()))?;
            }
        }
        self.has_needed_kinds = true;
        Some(())
    }

    /// Finds out whether the one remaining crash point is needed, by injecting its fault without it.
    fn check_crash_point(&mut self) -> Option<()> {
        let points = Vec::from_iter(self.best.targeted_crash_points().cloned());
        let Some(point) = points.first().filter(|first| points.iter().all(|it| it == *first))
        else {
            return Some(());
        };
        let replace = |step: &Step| step.without_crash_point().unwrap_or_else(|| step.clone());
        let steps = match self.best.repeated_cycle().and_then(cycles::at_random_time) {
            Some(cycle) => cycle,
            None => without_waits_for_crash_points(self.steps.iter().map(replace).collect()),
        };
        let plain = self.candidate(&steps);
        let can_replace = plain.targeted_crash_points().next().is_none()
            && plain.written_steps() <= self.best.written_steps();
        for _ in (0..CONFIRMATIONS).filter(|_| can_replace) {
            if self.attempts.attempt(&plain, Phase::Search)? {
                (self.best, self.steps) = (plain, steps);
                return Some(());
            }
        }
        // A disk error needs some call to fail, but no run has shown that it must be this one.
        self.point =
            Some(point.clone()).filter(|point| can_replace || *point.anchor() != any_disk_call());
        Some(())
    }

    /// Finds out whether a power loss must discard what the first start wrote.
    fn check_first_start_tracking(&mut self) -> Option<()> {
        let synced =
            self.best.clone().edited(|schedule| schedule.settings.tracks_first_start = false);
        for _ in 0..CONFIRMATIONS {
            if self.best.schedule.settings.tracks_first_start
                && self.attempts.attempt(&synced, Phase::Search)?
            {
                self.best = synced.clone();
            }
        }
        Some(())
    }

    fn try_half_the_length(&mut self) -> Option<bool> {
        let length = self.best.length / 2;
        let fits = |step: &&Step| {
            step.is_in_sequence()
                || if step.is_background() { step.start() } else { step.end() } + COOL_DOWN
                    <= length
        };
        let shorter = match self.best.repeated_cycle() {
            Some(cycle) => self.repeating(cycle, length),
            None => self
                .best
                .with_steps(self.best.schedule.steps.iter().filter(fits).cloned())
                .with_length(length),
        };
        if length < LENGTH_MIN || shorter.fault_kinds() != self.best.fault_kinds() {
            return Some(false);
        }
        for _ in 0..CONFIRMATIONS {
            if !self.attempts.attempt(&shorter, Phase::Search)? {
                return Some(false);
            }
        }
        self.best = shorter;
        Some(true)
    }

    /// Tries removing up to `candidates` chunks of moves. Starts with the earliest chunk, and halves the
    /// chunk size each round.
    fn try_removing_moves(&mut self, candidates: usize) -> Option<()> {
        self.candidates_left = candidates;
        let mut size = moves(&self.steps).len().div_ceil(2);
        while size > 0 {
            let mut start = 0;
            loop {
                let mut parts = moves(&self.steps);
                if start >= parts.len() || self.candidates_left == 0 {
                    break;
                }
                // The wait for the cluster to serve is kept.
                let removed = Vec::from_iter(parts.drain(start..parts.len().min(start + size)));
                let opening = removed.into_iter().find(|it| it[0].wait().is_some());
                parts.splice(start..start, opening);
                let steps = parts.concat();
                if steps == self.steps || !self.try_candidate(steps)? {
                    start += size;
                }
            }
            size = if size == 1 { 0 } else { size.div_ceil(2) };
        }
        Some(())
    }

    /// Runs a schedule that is built from `steps`. See [`try_schedule`](Self::try_schedule).
    fn try_candidate(&mut self, steps: Vec<Step>) -> Option<bool> {
        // A run without faults has been tried first.
        if steps.iter().all(|step| step.fault_kind().is_none()) {
            return Some(false);
        }
        self.try_schedule(self.candidate(&steps), steps)
    }

    /// Returns the schedule that is built from `steps`, in the form of the best one.
    fn candidate(&self, steps: &[Step]) -> Timeline {
        if self.best.repeated_cycle().is_some() {
            return self.repeating(steps, self.best.length);
        } else if !steps.iter().any(|step| step.is_in_sequence()) {
            return timed::compact(&self.best, steps);
        }
        let candidate = self
            .best
            .with_steps(steps.to_vec())
            .edited(|schedule| schedule.settings.spacing = None);
        let enough =
            Timeline::new(candidate.schedule.seed, candidate.schedule.steps.clone()).length;
        candidate.with_length(self.best.length.min(enough.next_multiple_of(100)))
    }

    /// Runs `candidate`, which was built from `steps`. See [`try_schedules`](Self::try_schedules).
    fn try_schedule(&mut self, candidate: Timeline, steps: Vec<Step>) -> Option<bool> {
        Some(self.try_schedules(vec![(candidate, steps)])?.is_some())
    }

    /// Runs the `candidates` in order, each with the steps that it was built from, except those that were
    /// already tried or are longer than the best. The first with which the violation recurs becomes the
    /// new best schedule. Returns its index.
    fn try_schedules(
        &mut self,
        mut candidates: Vec<(Timeline, Vec<Step>)>,
    ) -> Option<Option<usize>> {
        let best = candidates.iter().position(|(candidate, _)| *candidate == self.best);
        let (indices, mut runs): (Vec<usize>, Vec<Timeline>) =
            self.runs_of(&candidates[..best.unwrap_or(candidates.len())]).into_iter().unzip();
        let failing = self.attempts.first_failing(&runs)?;
        let made = failing.map_or(runs.len(), |run| run + 1);
        if self.new_seeds > 0 && made > 0 {
            self.last_seed = runs[made - 1].schedule.seed;
        }
        for of_candidate in indices[..made].chunk_by(|one, next| one == next) {
            self.candidates_left -= 1;
            self.tried.push(candidates[of_candidate[0]].0.clone());
        }
        let Some(index) = failing.map(|run| indices[run]).or(best) else { return Some(None) };
        let (candidate, steps) = candidates.swap_remove(index);
        self.best = failing.map_or(candidate, |run| runs.swap_remove(run));
        self.steps = match self.best.repeated_cycle() {
            Some(cycle) => cycle.to_vec(),
            None if self.best.has_sequence() => self.best.schedule.steps.clone(),
            None => steps,
        };
        Some(Some(index))
    }

    /// Returns the runs that `candidates` get if none has the violation: each one's index, and its
    /// schedule with each of its seeds.
    fn runs_of(&self, candidates: &[(Timeline, Vec<Step>)]) -> Vec<(usize, Timeline)> {
        let is_new = |(index, candidate): &(usize, &Timeline)| {
            // Crash points that are spaced need waits to become a sequence.
            let is_longer = candidate.written_steps() > self.best.written_steps()
                && self.best.schedule.settings.spacing.is_none();
            let mut earlier = self.tried.iter().chain(candidates[..*index].iter().map(|it| &it.0));
            !is_longer && earlier.all(|tried| tried != *candidate)
        };
        let timelines = candidates.iter().map(|(candidate, _)| candidate).enumerate();
        let mut runs = Vec::new();
        let mut seed = self.last_seed;
        for (index, candidate) in timelines.filter(is_new).take(self.candidates_left) {
            if self.new_seeds == 0 {
                runs.push((index, candidate.clone()));
            }
            for _ in 0..self.new_seeds {
                seed = seed.wrapping_add(1) % SEEDS_END;
                runs.push((index, candidate.clone().edited(|schedule| schedule.seed = seed)));
            }
        }
        runs
    }
}

/// Splits `steps` before each one that is not a wait.
fn moves(steps: &[Step]) -> Vec<Vec<Step>> {
    steps
        .chunk_by(|step, next| step.is_in_sequence() && next.wait().is_some())
        .map(<[Step]>::to_vec)
        .collect()
}

/// Drops the waits for crash points from `steps`, if no crash point is left.
fn without_waits_for_crash_points(mut steps: Vec<Step>) -> Vec<Step> {
    if steps.iter().all(|step| step.crash_point().is_none()) {
        steps.retain(|step| !step.waits_for_crash_point());
    }
    steps
}

/// Returns a sequence in which the crash points of `steps` fire one after another, as they do with
/// `space crash-points`.
fn in_sequence(steps: impl Iterator<Item = Step>, length: u64) -> Vec<Step> {
    let mut sequence = vec![step::wait(None, WARM_UP)];
    for mut step in steps.map(|step| step.with_start_time(0)) {
        step.timing = Timing::Sequence;
        step.crash_point_mut().into_iter().for_each(|when| when.window = None);
        let waits = [Event::CrashPoint, Event::Writes(1)].map(|it| step::wait(Some(it), length));
        sequence.extend([step].into_iter().chain(waits));
    }
    sequence
}
