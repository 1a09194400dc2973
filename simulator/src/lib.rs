//! Simulated runs: protocol cores, clients and faults in virtual time. One seed decides everything, and
//! the same seed gives the same history, byte for byte.
//!
//! Begin with [`explore::explore`] for many seeds, [`verdict::run_seed`] for one, and [`shrink`] for the
//! smallest run that shows the same violation. A core of your own becomes a [`Subject`];
//! `examples/primary_backup.rs` has one.
//!
//! | module | what it is for |
//! |---|---|
//! | [`scenario`] | a run as data that people can read and edit |
//! | [`system`] | what can be simulated: the built-in stores, or any core |
//! | `run` | the driver in virtual time of the harness's [`Run`](rashomon_harness::run::Run) |
//! | `world`, `network`, `disk`, `clock` | nodes, and what they run on |
//! | [`environment`], [`random_faults`], `churn`, `strikes` | the faults that a seed draws |
//! | [`choices`], `values` | all else that it draws: nodes, workload, clients, values |
//! | `cuts` | consistent snapshots during a run |
//! | [`verdict`], [`explore`] | one run with its verdict, and many on all processors |
//! | [`replay`] | stored runs, which another version may run differently |
//! | [`pool`] | the threads that run seeds in parallel |
//! | [`shrink`], [`checkpoints`] | smaller scenarios with the same violation, and runs that begin in the middle |
//! | `labs` | the lab tests of MIT's course on distributed systems; needs the feature `labs` |
//!
//! No clock of the machine, no thread within a run, no order of addresses or hashes, and no
//! floating-point function that differs between machines has any influence.

mod budget;
pub mod checkpoints;
pub mod choices;
mod churn;
mod client;
mod clock;
mod cuts;
#[doc(hidden)]
pub mod deprecated;
mod disk;
pub mod environment;
pub mod explore;
mod guard;
#[cfg(any(test, feature = "labs"))]
pub mod labs;
mod network;
pub mod pool;
mod queue;
pub mod random_faults;
pub mod replay;
mod run;
pub mod scenario;
pub mod shrink;
mod story;
mod strikes;
mod suspects;
pub mod system;
#[cfg(test)]
mod tests;
mod values;
pub mod verdict;
mod world;

use std::time::Duration;

use rashomon_nemesis::{FaultKinds, Schedule};

use rashomon_harness::system::Profile;
use rashomon_harness::workload::WorkloadName;

pub use choices::Choices;
pub use cuts::Snapshots;
pub use network::Traffic;
pub use run::{RecordOptions, Recorded};
pub use scenario::Scenario;
pub use system::{Simulated, Stores, Subject};
pub use values::Values;
pub use world::{Hardship, Stretch};

/// What a user asks of the simulator, for any number of seeds: [`Scenario::generate`] makes a
/// scenario of it and a seed.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// What the system under test can do; its name is that of the store.
    pub profile: Profile,
    /// The planted bug, if any.
    pub bug: Option<String>,
    /// What the clients do.
    pub workload: WorkloadName,
    /// The kinds of trouble that a seed may have.
    pub nemesis: FaultKinds,
    /// Which fault strikes when, if not every seed is to draw that; what is after the time limit
    /// does not strike.
    pub schedule: Option<Schedule>,
    /// Whether every seed's schedule is that of a live run of a [`Mixture`](rashomon_nemesis::Mixture)
    /// of its own.
    pub swarm: bool,
    /// Number of nodes.
    pub nodes: u16,
    /// Number of clients that work at the same time.
    pub concurrency: u16,
    /// Operations per second, all clients together.
    pub rate: f64,
    /// How long the clients work, in the world's time.
    pub time_limit: Duration,
    /// What every seed draws in place of the profile, the workload, the nodes, the clients and their rate.
    pub choices: Option<Choices>,
}

impl Settings {
    /// The command that replays a seed, exactly.
    pub fn command(&self, seed: u64) -> String {
        let Settings { profile, workload, nodes, concurrency, rate, .. } = self;
        let faults = if self.swarm { "swarm".to_owned() } else { self.nemesis.to_string() };
        let options = match &self.choices {
            Some(choices) => format!("{} --nemesis {faults}", choices.options()),
            None => format!(
                "--store {} --workload {workload} --nemesis {faults} --nodes {nodes} \
                 --concurrency {concurrency} --rate {rate}",
                profile.name
            ),
        };
        let seconds = self.time_limit.as_secs_f64();
        let mut command = format!("rashomon sim {options} --time-limit {seconds}s --seed {seed}");
        if let Some(schedule) = &self.schedule {
            let steps = schedule.lines();
            let seed = match schedule.seed() {
                0 => String::new(),
                seed => format!("seed {seed}; "),
            };
            command += &format!(" --schedule '{seed}{}'", steps.join("; "));
        }
        if let Some(bug) = &self.bug {
            command += &format!(" --bug {bug}");
        }
        command
    }
}
