//! Independent random streams derived from a run's seed. Using one stream never affects the values
//! of another.
//!
//! Every crate that uses the run's seed declares its stream here, so the compiler rejects duplicate
//! stream numbers. Fault schedules have a separate seed.

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

/// Identifies a random stream. The discriminants are ChaCha stream numbers: give a new stream an
/// unused one, because changing a number changes every run that uses the stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u64)]
pub enum Stream {
    /// The operations of a live run that has no script.
    Workload = 0,
    /// The clocks and seeds of simulated nodes.
    World = 1,
    /// Message delays and losses in the simulated network.
    Network = 2,
    /// Data loss on simulated disks.
    Disks = 3,
    /// The targets and times of random faults on simulated nodes.
    RandomFaults = 4,
    /// The delivery of the marker messages of distributed snapshots.
    Markers = 5,
    /// All faults of a simulation scenario, and its environment settings. Despite the name, this is
    /// not limited to link faults.
    LinkFault = 100,
    /// The script of operations.
    Operations = 101,
    /// The random configuration of the simulated nodes.
    Tuning = 102,
    /// The client operation timeout of a simulation scenario.
    Patience = 103,
    /// Whether a scenario's clients switch nodes between operations.
    Roaming = 104,
    /// Which nodes start distributed snapshots, and when.
    Snapshots = 105,
    /// A scenario's workload, clients, nodes and values, if the user did not specify them.
    Choices = 106,
    /// Random choices in the simulator's Raft lab tests.
    Lab = 200,
}

/// Returns the random number generator for `stream` of `seed`.
pub fn stream(seed: u64, stream: Stream) -> ChaCha8Rng {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(stream as u64);
    rng
}
