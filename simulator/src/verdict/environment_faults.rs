//! Reports the faults that apply throughout a run, which its history does not record.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_checker::consistency::Clocks;
use rashomon_harness::internal::notes::note::{Note, NoteKind};
use rashomon_harness::internal::results::cause::Statement;
use rashomon_search::triage::measures::Measures;

use crate::scenario::Scenario;
use crate::scenario::environment::Environment;
use crate::scenario::environment::distributions::{Chance, Latency};
use crate::verdict::CheckedRun;
use crate::world::initial_clock_readings;

/// A latency that varies by this many nanoseconds is a fault, and not that of a quiet data centre.
const SLOW_SPREAD: u64 = 4_000_000;

impl Latency {
    /// Returns whether this latency is a fault, where `usual` is none.
    pub(crate) fn is_slow(self, usual: Latency) -> bool {
        self.least > usual.least || self.spread >= SLOW_SPREAD
    }
}

impl CheckedRun {
    /// Adds the faults of the environment to `measures`. Each applies throughout the run, and counts
    /// as one fault.
    pub fn add_environment_to(&self, measures: &mut Measures) {
        for (kind, took_effect) in self.environment() {
            measures.add_fault(kind, took_effect);
        }
    }

    /// Returns the kinds of fault of the environment that took effect.
    pub(crate) fn effective_environment(&self) -> impl Iterator<Item = &'static str> + use<> {
        let effective = self.environment().into_iter().filter(|(_, took_effect)| *took_effect);
        effective.map(|(kind, _)| kind).collect::<BTreeSet<_>>().into_iter()
    }

    /// Returns each fault of the environment, and whether it took effect.
    fn environment(&self) -> Vec<(&'static str, bool)> {
        let (environment, traffic) = (&self.scenario.environment, &self.recorded.traffic);
        let usual = Environment::FAULT_FREE;
        let has_slow_links =
            environment.latency.is_slow(usual.latency) || environment.uneven != usual.uneven;
        let faults = [
            ("lose", environment.loss != Chance::NEVER, traffic.lost > 0),
            ("duplicate", environment.duplication != Chance::NEVER, traffic.duplicated > 0),
            ("slow", environment.holding != Chance::NEVER, traffic.held > 0),
            ("slow", has_slow_links, true),
            ("slow-disk", environment.fsync.is_slow(usual.fsync), true),
            ("clock-drift", environment.drift_ppm > 0, true),
            ("clock-offset", self.has_clock_offsets(), true),
        ];
        let present = faults.into_iter().filter(|(_, is_present, _)| *is_present);
        present.map(|(kind, _, took_effect)| (kind, took_effect)).collect()
    }

    /// Returns whether the clocks start apart, and that counts as a fault.
    pub(crate) fn has_clock_offsets(&self) -> bool {
        self.compares_clocks() && !self.clock_offsets().is_empty()
    }

    /// Returns whether the store orders writes by its clocks. To any other, an offset is no fault,
    /// because monotonic clocks never share an epoch.
    fn compares_clocks(&self) -> bool {
        self.judged.results.plan.guarantees.clocks != Clocks::PERFECT
    }

    /// Returns how far each initial node's clock starts ahead of the earliest, or nothing if the
    /// clocks agree.
    fn clock_offsets(&self) -> Vec<Duration> {
        let Scenario { nodes, environment, seed, .. } = &self.scenario;
        if self.scenario.has_synchronised_clocks() || *nodes < 2 {
            return Vec::new();
        }
        let readings = initial_clock_readings(*nodes, environment, *seed);
        let earliest = readings.iter().min().copied().unwrap_or_default();
        readings.into_iter().map(|reading| reading - earliest).collect()
    }

    /// Adds the environment's faults and the clocks' offsets to the run's results.
    pub(crate) fn describe_environment(&mut self) {
        let kinds: Vec<&str> = self.effective_environment().collect();
        let offsets = self.clock_offsets();
        let compares_clocks = self.compares_clocks();
        let results = &mut self.judged.results;
        if !kinds.is_empty() {
            let text =
                format!("these faults applied throughout the simulation: {}", kinds.join(", "));
            results.notes.push(Note::new(NoteKind::Background, text));
        }
        let Some(largest) = offsets.iter().max() else { return };
        let describe =
            |(number, offset): (u16, &Duration)| format!("n{number} {:.1} s", offset.as_secs_f64());
        let all: Vec<String> = (1..).zip(&offsets).map(describe).collect();
        let text = format!("the seed set the clocks ahead by these offsets: {}", all.join(", "));
        results.notes.push(Note::new(NoteKind::Clocks, text));
        if let Some(cause) = results.cause.as_mut().filter(|_| compares_clocks) {
            let text = format!("The clocks started up to {:.0} s apart.", largest.as_secs_f64());
            cause.because.push(Statement { text, nodes: Vec::new() });
        }
    }
}
