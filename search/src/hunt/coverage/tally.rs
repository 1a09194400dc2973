//! Counts what a hunt's runs have tested. A hunt has time for few runs, so it prefers what it has
//! tested least.

use std::collections::BTreeMap;

use super::drills::DrillTally;
use super::properties::PropertyTally;
use crate::hunt::state::Entry;
use crate::hunt::timeline::step::StepExt;
use crate::hunt::trial::Trial;
use crate::triage::record::Ending;

#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    /// Number of walks with each workload.
    runs: BTreeMap<String, u32>,
    /// The workload of each walk in progress, by seed.
    running: BTreeMap<u64, String>,
    /// Number of steps of each kind that took effect. Each run that had the kind adds one too, so
    /// that a kind which never takes effect does not get every run.
    faults: BTreeMap<String, usize>,
    /// For each valid run, the time that was not part of its workload, in milliseconds and in order.
    overheads: Vec<u64>,
    throughput: Option<u64>,
    /// For each workload of commands, the time that they took in each run, in milliseconds and in order.
    command_times: BTreeMap<String, Vec<u64>>,
    /// For each shortened client timeout, the numbers of runs without and with a definite verdict.
    timeouts: BTreeMap<u64, [u32; 2]>,
    /// Number of runs, and their total duration in seconds.
    total: (u32, f64),
    pub(crate) properties: PropertyTally,
    pub(crate) drills: DrillTally,
}

impl Tally {
    /// Counts a run that is starting. Otherwise all jobs would choose the same workload.
    pub(crate) fn add_start(&mut self, seed: u64, trial: &Trial) {
        self.drills.add_run(seed, trial);
        if trial.drill.is_none() {
            self.running.insert(seed, trial.setup.workload_name().to_owned());
        }
    }

    /// Counts a new run, even if it failed. Otherwise a failing workload would get every run.
    pub(crate) fn add_end(&mut self, entry: &Entry, is_new: bool) {
        self.running.remove(&entry.record.seed);
        let trial = &entry.note.trial;
        self.drills.add_run(entry.record.seed, trial);
        let workload = trial.setup.workload_name().to_owned();
        *self.runs.entry(workload).or_default() += u32::from(is_new && trial.drill.is_none());
    }

    /// Counts what a run with a verdict has tested.
    pub(crate) fn add(&mut self, Entry { record, note }: &Entry) {
        let timeline = &note.trial.timeline;
        // The hundreds of kills in drills say nothing about what walks have tested.
        let effective = note.outcome.tested_steps(timeline).filter_map(|step| step.fault_kind());
        for kind in effective.chain(timeline.fault_kinds()) {
            *self.faults.entry(kind).or_default() += usize::from(note.trial.drill.is_none());
        }
        self.drills.add_result(&note.trial, &note.outcome);
        // A waived failure to recover lasts until a timeout, which says nothing about other runs.
        if record.ending == Ending::Valid && !note.outcome.is_excused {
            let overhead = ((record.seconds * 1e3) as u64).saturating_sub(timeline.length);
            let throughput = record.operations as u64 * 1_000 / timeline.length.max(1);
            self.throughput = self.throughput.max(Some(throughput));
            self.overheads.insert(self.overheads.partition_point(|it| *it < overhead), overhead);
        }
        if let Some(time) = note.outcome.command_ms {
            let workload = note.trial.setup.workload_name().to_owned();
            let times = self.command_times.entry(workload).or_default();
            times.insert(times.partition_point(|other| *other < time), time);
        }
        if let Some(timeout) = note.trial.setup.operation_timeout_ms {
            self.timeouts.entry(timeout).or_default()
                [usize::from(record.ending != Ending::Unknown)] += 1;
        }
        self.properties.add(&note.outcome.properties);
        self.total = (self.total.0 + 1, self.total.1 + record.seconds);
    }

    pub(crate) fn runs_of(&self, workload: &str) -> f64 {
        let running = self.running.values().filter(|it| *it == workload).count();
        self.runs.get(workload).copied().map_or(0.0, f64::from) + running as f64
    }

    pub(crate) fn has_tried_faults(&self) -> bool {
        !self.faults.is_empty()
    }

    pub(crate) fn faults_of(&self, kind: &str) -> usize {
        self.faults.get(kind).copied().unwrap_or(0)
    }

    /// Returns whether two or more, and over a quarter, of the runs with about this client `timeout`
    /// were UNKNOWN, as they are if a slow store never answers in time.
    pub(crate) fn is_too_short(&self, timeout: u64) -> bool {
        let runs = |index: usize| -> u32 {
            self.timeouts.range(timeout * 2 / 3..=2 * timeout).map(|(_, runs)| runs[index]).sum()
        };
        runs(0) > 1 && 3 * runs(0) > runs(1)
    }

    /// Returns the median time that a run spends outside its workload, in milliseconds.
    pub(crate) fn overhead(&self) -> Option<u64> {
        self.overheads.get(self.overheads.len() / 2).copied()
    }

    /// Returns the median time that a command of `workload` takes in milliseconds, or 0 if none has
    /// passed.
    pub(crate) fn command_time(&self, workload: &str) -> u64 {
        self.command_times.get(workload).map_or(0, |times| times[times.len() / 2])
    }

    /// Returns the most operations per second of any valid run.
    pub(crate) fn throughput(&self) -> Option<u64> {
        self.throughput
    }

    /// Returns the mean duration of a run, in seconds.
    pub(crate) fn mean_seconds(&self) -> f64 {
        self.total.1 / f64::from(self.total.0.max(1))
    }
}
