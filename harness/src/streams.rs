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
    /// The simulated network's handling of messages.
    Network = 2,
    /// Data loss on simulated disks.
    Disks = 3,
    /// The targets and times of random faults on simulated nodes.
    RandomFaults = 4,
    /// The delivery of snapshot markers.
    Markers = 5,
    /// All faults of a scenario, not only link faults, and its environment settings.
    LinkFault = 100,
    /// The script of operations.
    Operations = 101,
    /// The settings of the simulated nodes.
    Tuning = 102,
    /// The operation timeout of a scenario.
    Patience = 103,
    /// Whether a scenario's clients switch nodes between operations.
    Roaming = 104,
    /// The initiators and times of snapshots.
    Snapshots = 105,
    /// A scenario's workload, clients, nodes and values, if the user did not specify them.
    Choices = 106,
    /// Random choices in lab tests.
    Lab = 200,
}

/// Returns the random number generator for `stream` of `seed`.
pub fn stream(seed: u64, stream: Stream) -> ChaCha8Rng {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(stream as u64);
    rng
}
