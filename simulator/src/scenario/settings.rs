//! The settings that all seeds of a simulation share.

use std::time::Duration;

use rashomon_harness::internal::plan::client_flags::ClientFlags;
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::system::Profile;
use rashomon_nemesis::{FaultKinds, Schedule};

use crate::scenario::choices::{Choices, Parameters};
use crate::scenario::walk::WALK;

/// Simulation settings shared by all seeds. [`Scenario::generate`](crate::scenario::Scenario::generate) combines them with a seed.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// The name and capabilities of the store under test.
    pub profile: Profile,
    /// The planted bug, if any.
    pub bug: Option<String>,
    /// The workload that the clients run.
    pub workload: WorkloadName,
    /// The fault kinds that a seed may enable.
    pub nemesis: FaultKinds,
    /// A fixed fault schedule to use instead of a generated one. Steps after the time limit are
    /// dropped.
    pub schedule: Option<Schedule>,
    /// Whether each seed generates its fault schedule from a random weighting of fault kinds (a
    /// [`Mixture`](rashomon_nemesis::internal::language::schedule::random::swarm::Mixture)), as live runs do.
    pub swarm: bool,
    /// Number of nodes.
    pub nodes: u16,
    /// Number of concurrent clients.
    pub concurrency: u16,
    /// Operations per second, summed over all clients.
    pub rate: f64,
    /// Duration of the workload, in virtual time.
    pub time_limit: Duration,
    /// If set, each seed picks its own profile, workload, cluster size, concurrency and rate from
    /// these choices.
    pub choices: Option<Choices>,
}

#[doc(hidden)]
impl Settings {
    /// Returns the settings with the faults of `--nemesis walk`. They must allow all kinds of fault
    /// that the store supports, and have neither a schedule nor swarm testing.
    #[must_use]
    pub fn with_walk(mut self) -> Self {
        self.choices.get_or_insert_default().has_walk = true;
        self
    }

    /// Returns the settings with these `flags` in every seed.
    #[must_use]
    pub fn with_flags(mut self, flags: ClientFlags) -> Self {
        self.choices.get_or_insert_default().fixed = flags;
        self
    }

    /// Returns whether the faults are those of `--nemesis walk`.
    pub fn has_walk(&self) -> bool {
        self.choices.as_ref().is_some_and(|choices| choices.has_walk)
    }

    /// Returns the test parameters from which each seed picks, unless they are fixed.
    pub(crate) fn random_parameters(&self) -> Option<&Parameters> {
        self.choices.as_ref()?.parameters.as_ref()
    }

    /// Returns the command line that replays `seed` exactly.
    pub fn command(&self, seed: u64) -> String {
        let Settings { profile, workload, nodes, concurrency, rate, .. } = self;
        let faults = if self.has_walk() {
            WALK.to_owned()
        } else if self.swarm {
            "swarm".to_owned()
        } else {
            self.nemesis.to_string()
        };
        let random = self.schedule.as_ref().and_then(Schedule::random_arguments);
        let schedule = self.schedule.as_ref().filter(|_| random.is_none());
        let faults = random.unwrap_or_else(|| format!("--nemesis {faults}"));
        let options = match self.random_parameters() {
            Some(parameters) => format!("{} {faults}", parameters.command_line_options()),
            None => format!(
                "--store {} --workload {workload} {faults} --nodes {nodes} \
                 --concurrency {concurrency} --rate {rate}",
                profile.name
            ),
        };
        let seconds = self.time_limit.as_secs_f64();
        let mut command = format!("rashomon sim {options} --time-limit {seconds}s --seed {seed}");
        if let Some(schedule) = schedule {
            let steps = schedule.folded_lines();
            let seed = match schedule.seed() {
                0 => String::new(),
                seed => format!("seed {seed}; "),
            };
            command += &format!(" --schedule '{seed}{}'", steps.join("; "));
        }
        if let Some(bug) = &self.bug {
            command += &format!(" --bug {bug}");
        }
        command.extend(self.choices.iter().map(|choices| choices.fixed.arguments()));
        command
    }
}
