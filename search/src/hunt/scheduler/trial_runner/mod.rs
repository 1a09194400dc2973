//! Executes the runs and reruns of a hunt, and adds them to its log.

use std::fs;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rashomon_checker::internal::history::event::Process;
use rashomon_checker::internal::history::read::read_file;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{System, Unsuitable};
use rashomon_nemesis::internal::language::fault::crash_point::SeenPoint;

use super::clock::{Clock, work};
use super::executor::{EarlyEnd, Executor};
use crate::hunt::coverage::point_coverage::is_outside_store;
use crate::hunt::outcome::Outcome;
use crate::hunt::outcome::late::late_steps;
use crate::hunt::search_space::Choices;
use crate::hunt::state::{Entry, Hunt};
use crate::hunt::timeline::Timeline;
use crate::hunt::trial::Trial;
use crate::pool;
use crate::triage::record::{Cell, Ending, Record};

/// Returns the store and the plan for a trial.
pub(super) type Planner<'a> =
    dyn Fn(&Trial) -> Result<(Arc<dyn System>, Plan), Unsuitable> + Sync + 'a;

/// Everything that is needed to execute a trial.
pub(super) struct TrialRunner<'a> {
    pub(super) executor: &'a dyn Executor,
    pub(super) cell: &'a Cell,
    pub(super) hunt: &'a Mutex<Hunt>,
    pub(super) choices: &'a Choices,
    pub(super) plan: Box<Planner<'a>>,
    /// Appends an entry to the hunt's log.
    pub(super) log: &'a (dyn Fn(&Entry) + Sync),
    /// Whether violations that the store documents, or that a fault excuses, are waived.
    pub(super) has_excuses: bool,
    /// The hunt's elapsed time in seconds when `clock` started.
    pub(super) age: f64,
    pub(super) clock: &'a Clock,
    /// The time at which runs are stopped, once one has had a verdict since `clock` started.
    /// Otherwise a hunt that is resumed with a short budget could repeat the same slow runs forever.
    pub(super) end: Duration,
}

impl TrialRunner<'_> {
    pub(super) fn state(&self) -> MutexGuard<'_, Hunt> {
        self.hunt.lock()
    }

    /// Executes `trial`, and returns its entry without logging it. Returns `None` if the run was
    /// interrupted.
    pub(super) fn run(&self, trial: Trial, seed: u64, early_end: EarlyEnd<'_>) -> Option<Entry> {
        self.run_and_learn(trial, seed, early_end, &|_| {})
    }

    /// Executes all `trials` at once in virtual time, and returns their entries without logging them. The
    /// clock does not count them, so that a search can drop those which it turns out not to need.
    pub(super) fn run_ahead(&self, trials: Vec<Trial>, seed: u64) -> Vec<Option<Entry>> {
        let run = |trial: Trial| {
            let clock = Clock::of_work();
            let plan = Box::new(|trial: &Trial| (self.plan)(trial));
            TrialRunner { clock: &clock, plan, ..*self }.run(trial, seed, EarlyEnd::default())
        };
        let mut entries = Vec::new();
        let collect = |entry| {
            entries.push(entry);
            ControlFlow::<()>::Continue(())
        };
        let _ = pool::ordered(trials.len(), trials.into_iter(), || false, run, collect);
        entries
    }

    /// Like [`run`](Self::run), but passes the system to `learn` if its run fails.
    fn run_and_learn(
        &self,
        mut trial: Trial,
        seed: u64,
        early_end: EarlyEnd<'_>,
        learn: &dyn Fn(&dyn System),
    ) -> Option<Entry> {
        let started = self.clock.now();
        let (mut outcome, mut seen) = (Outcome::default(), Vec::new());
        let mut record = match (self.plan)(&trial) {
            Ok((_, plan)) if self.clock.is_simulated() => {
                let mut review =
                    |judged: &_| outcome = Outcome::of_simulation(&trial.timeline, judged);
                self.executor.simulate(self.cell, &plan, &mut review)
            }
            Ok((system, plan)) => {
                if trial.timeline.schedule.names.is_empty() {
                    trial.timeline.schedule.names = system.properties().node_names;
                }
                let record =
                    self.run_live(&trial, (&*system, &plan), early_end, (&mut outcome, &mut seen))?;
                if record.ending == Ending::Infrastructure {
                    learn(&*system);
                }
                record
            }
            Err(error) => Record::new(self.cell, seed, Ending::Bug, error.0, String::new()),
        };
        self.clock.advance(record.seconds);
        let seconds = |time: Duration| (time.as_secs_f64() * 1e3).round() / 1e3;
        (record.seed, record.seconds) = (seed, seconds(self.clock.now() - started));
        let mut entry = self.state().entry(record, (trial, outcome), seen, self.choices);
        entry.note.ended_after = self.age + seconds(self.clock.now());
        Some(entry)
    }

    /// Executes `trial` on real processes, and fills in its `outcome` and the crash points `seen`.
    fn run_live(
        &self,
        trial: &Trial,
        (system, plan): (&dyn System, &Plan),
        early_end: EarlyEnd<'_>,
        (outcome, seen): (&mut Outcome, &mut Vec<SeenPoint>),
    ) -> Option<Record> {
        let is_late = std::cell::Cell::new(false);
        let is_done = |run: &RunDir| {
            is_late.set(self.clock.now() >= self.end && self.state().has_verdict_after(self.age));
            is_late.get() || early_end.is_done.is_some_and(|is_done| is_done(run))
        };
        // A known issue must not keep the run from finding anything else.
        let at_violation = !self.state().expects_known_issue(trial);
        let mut operations = 0;
        let mut review = |directory: &RunDir, results: &Results, record: &mut Record| {
            operations = results.functions.iter().map(|f| f.ok + f.fail + f.info).sum();
            *outcome = match self.has_excuses {
                true => Outcome::of(&trial.timeline, directory, results, record),
                false => Outcome::without_excuses(&trial.timeline, directory, results),
            };
            if self.has_excuses {
                outcome.excuse_damage(&trial.timeline, system, record);
            }
            outcome.late = late_steps(trial, results, directory);
            // A run in virtual time must not depend on those that are made beside it.
            let own = self.clock.counts_work().then(|| self.executor.ordinary().snapshot());
            outcome.add_logs(directory, record, own.as_ref().unwrap_or(self.executor.ordinary()));
            // Only runs traced for crash points have this file.
            let file = fs::read(directory.crash_points()).unwrap_or_default();
            *seen = serde_json::from_slice(&file).unwrap_or_default();
            let run = fs::canonicalize(directory.path()).unwrap_or_default();
            seen.retain(|seen| {
                !is_outside_store(&seen.point, &run, system.properties().may_keep_data_anywhere)
            });
            outcome.control(&trial.timeline).is_some()
                || self.state().is_first_to_show(record, outcome)
        };
        let early_end = EarlyEnd { at_violation, is_done: Some(&is_done) };
        let mut record =
            self.executor.run_live(self.cell, (system, plan), early_end, &mut review)?;
        if self.clock.counts_work() {
            record.seconds = work(plan, operations).as_secs_f64();
        }
        // Resuming the hunt repeats a run that the budget cut short.
        if is_late.get() && record.ending != Ending::Violation {
            self.delete_directory(&mut record);
            return None;
        }
        let shown = match record.ending {
            Ending::Valid | Ending::Violation => outcome.trimmed(&trial.timeline),
            _ if trial.timeline.cycle.is_some() => outcome.cycles_that_ran(&trial.timeline),
            _ => trial.timeline.clone(),
        };
        record.command = self.command(&shown, plan);
        Some(record)
    }

    /// Executes `trial`. If a fault is blamed for its violation, that excuse is checked with a run
    /// without the fault. Returns the entry to log for `seed`, and a rerun to log with it.
    pub(super) fn run_and_check_excuses(
        &self,
        trial: Trial,
        seed: u64,
        learn: &dyn Fn(&dyn System),
    ) -> Option<(Entry, Option<Entry>)> {
        let mut first = self.run_and_learn(trial, seed, EarlyEnd::default(), learn)?;
        let Some(timeline) = first.note.outcome.control(&first.note.trial.timeline) else {
            return Some((first, None));
        };
        let mut trial = first.note.trial.clone();
        trial.timeline = timeline;
        let Some(control) = self.run(trial, seed, EarlyEnd::default()) else {
            if !self.executor.is_stopped() {
                self.delete_directory(&mut first.record);
                return None;
            }
            let why = "interrupted".to_owned();
            let record = Record::new(self.cell, seed, Ending::Unknown, why, String::new());
            first.note.outcome.check_excuses(&mut first.record, (&record, &Outcome::default()));
            return Some((first, None));
        };
        // A known issue in the control says nothing about the excused violation.
        let mut checked = control.clone();
        self.state().waive_known_issues(&mut checked);
        if first
            .note
            .outcome
            .check_excuses(&mut first.record, (&checked.record, &checked.note.outcome))
        {
            // The run without the fault is the better example.
            return Some((control, Some(first)));
        }
        let is_shown = self.state().is_first_to_show(&first.record, &first.note.outcome);
        if first.record.ending == Ending::Valid && !is_shown {
            self.delete_directory(&mut first.record);
        }
        Some((first, Some(control)))
    }

    /// Adds `entry` to the hunt's state and log.
    pub(super) fn add(&self, entry: Entry) {
        (self.log)(&entry);
        self.state().add(entry);
    }

    /// Gives the rerun `entry` its round, and adds it to the hunt's state and log. `keeps` then
    /// says whether its directory is kept. Returns the entry as it was logged.
    pub(super) fn add_rerun(
        &self,
        mut entry: Entry,
        keeps: impl FnOnce(&Hunt, &Entry) -> bool,
    ) -> Entry {
        let mut hunt = self.state();
        entry.record.round = hunt.next_round(entry.record.seed);
        entry.note.points.clear();
        hunt.add(entry.clone());
        let is_kept = keeps(&hunt, &entry);
        drop(hunt);
        if !is_kept {
            self.delete_directory(&mut entry.record);
        }
        self.add(entry.clone());
        entry
    }

    /// Returns whether the run of `record` got as far as its workload.
    pub(super) fn has_operations(&self, record: &Record) -> bool {
        let run = record.run.as_ref().map(|run| RunDir::open(self.executor.directory().join(run)));
        let recording = run.and_then(|run| read_file(&run.history()).ok());
        recording.is_some_and(|it| {
            it.events.iter().any(|event| matches!(event.process, Process::Client(_)))
        })
    }

    pub(super) fn delete_directory(&self, record: &mut Record) {
        // A run whose directory could not be created has an empty name.
        if let Some(run) = record.run.take().filter(|run| !run.is_empty()) {
            let _ = RunDir::open(self.executor.directory().join(run)).remove();
        }
    }

    /// Returns the `rashomon test` command that runs `plan` with the fault schedule `timeline`.
    pub(super) fn command(&self, timeline: &Timeline, plan: &Plan) -> String {
        let mut command = match timeline.apply_to(plan) {
            Ok(plan) => timeline.shorten_command(&plan.command(), &plan),
            Err(_) => plan.command(),
        };
        if let Some(timeout) = self.executor.recovery_timeout() {
            command += &format!(" --recovery-timeout {}s", timeout.as_secs_f64());
        }
        command
    }
}

#[cfg(test)]
mod tests;
