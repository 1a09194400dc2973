//! Deterministic simulation of protocol cores, clients and faults in virtual time. The same seed
//! always produces the same history, byte for byte.
//!
//! ```
//! use rashomon_simulator::verdict::run_seed;
//! use rashomon_simulator::{RecordOptions, Settings, Simulated, Stores};
//!
//! let settings = Settings {
//!     profile: Stores.profile("raft", 3)?,
//!     bug: None,
//!     workload: "register".parse()?,
//!     nemesis: "partition".parse()?,
//!     schedule: None,
//!     swarm: false,
//!     choices: None,
//!     nodes: 3,
//!     concurrency: 5,
//!     rate: 50.0,
//!     time_limit: std::time::Duration::from_secs(10),
//! };
//! let run = run_seed(&settings, 1, RecordOptions::NOTHING)?;
//! assert_eq!(run.judged.results.verdict.as_str(), "VALID");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! [`explore::explore`] runs many seeds, and [`shrink`] minimises a failing [`Scenario`]. To simulate
//! your own core, implement [`Subject`], as `examples/primary_backup.rs` does.
//!
//! A run never depends on the system clock, thread scheduling, the order of addresses or hashes, or
//! floating-point functions that differ between machines.
//!
//! Modules without a link are internal, and hidden from this documentation.
//!
//! | module | purpose |
//! |---|---|
//! | [`scenario`], `faults` | everything that a seed determines |
//! | [`system`] | what a core needs in order to be simulated |
//! | `world`, `run` | the simulated network, disks and clocks, and the driver of one run |
//! | `output`, [`verdict`] | what a run records, and its check |
//! | `search` | runs many seeds, and minimises and replays scenarios |
//! | `labs` | the Raft tests of MIT's distributed systems course |

mod faults;
#[cfg(any(test, feature = "labs"))]
pub mod labs;
mod output;
mod run;
pub mod scenario;
mod search;
pub mod system;
#[cfg(test)]
mod tests;
pub mod verdict;
mod world;

pub use search::explore;
pub use search::shrink;

use std::time::Duration;

use rashomon_nemesis::{FaultKinds, Schedule};

use rashomon_harness::plan::ClientFlags;
use rashomon_harness::system::Profile;
use rashomon_harness::workload::WorkloadName;
use scenario::choices::Parameters;

pub use output::recorded::{RecordOptions, Recorded};
pub use output::snapshots::Snapshots;
pub use scenario::Scenario;
pub use scenario::choices::Choices;
pub use scenario::tuning::Tuning;
pub use scenario::value_encoding::Values;
pub use system::{Simulated, Stores, Subject};
pub use world::network::Traffic;
pub use world::{FaultStats, TimeRange};

// For the other crates of this workspace.
#[doc(hidden)]
pub use self::{
    faults::random_faults,
    faults::walk::WALK,
    output::labels,
    scenario::choices,
    scenario::environment,
    search::checkpoints,
    search::hunt,
    search::replay,
    search::{campaign, shorten},
};

/// Simulation settings shared by all seeds. [`Scenario::generate`] combines them with a seed.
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
    /// [`Mixture`](rashomon_nemesis::Mixture)), as live runs do.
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

impl Settings {
    /// Returns the settings with the faults of `--nemesis walk`. They must allow all kinds of fault
    /// that the store supports, and have neither a schedule nor swarm testing.
    #[doc(hidden)]
    #[must_use]
    pub fn with_walk(mut self) -> Self {
        self.choices.get_or_insert_default().has_walk = true;
        self
    }

    /// Returns the settings with these `flags` in every seed.
    #[doc(hidden)]
    #[must_use]
    pub fn with_flags(mut self, flags: ClientFlags) -> Self {
        self.choices.get_or_insert_default().fixed = flags;
        self
    }

    /// Returns whether the faults are those of `--nemesis walk`.
    #[doc(hidden)]
    pub fn has_walk(&self) -> bool {
        self.choices.as_ref().is_some_and(|choices| choices.has_walk)
    }

    /// Returns the test parameters from which each seed picks, unless they are fixed.
    fn random_parameters(&self) -> Option<&Parameters> {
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
#[doc(hidden)]
pub use rashomon_harness::pool;
