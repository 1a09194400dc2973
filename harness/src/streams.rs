//! The random streams of a run's seed: what is drawn from one never shifts what is drawn from another.
//!
//! All crates that draw from the seed of a run name their stream here, so that no two of them get the same
//! numbers: an enum with a number twice does not compile. Schedules of faults have a seed of their own.

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

/// What is drawn from a run's seed. The numbers are those of ChaCha's streams; a new stream gets a free
/// one, and a number that changes changes all runs that draw from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u64)]
pub enum Stream {
    /// The operations of a live run that has no script.
    Workload = 0,
    /// The simulated nodes: their clocks and seeds.
    World = 1,
    /// How the simulated network treats messages.
    Network = 2,
    /// What simulated disks lose.
    Disks = 3,
    /// Which simulated nodes have trouble by themselves, and when.
    RandomFaults = 4,
    /// What becomes of the markers of snapshots on their way.
    Markers = 5,
    /// The faults of a scenario, and its climate.
    LinkFault = 100,
    /// The script of operations.
    Operations = 101,
    /// The settings of the simulated nodes.
    Tuning = 102,
    /// How long the clients of a scenario wait for an answer.
    Patience = 103,
    /// Whether the clients of a scenario go from node to node.
    Roaming = 104,
    /// Who begins a snapshot when.
    Snapshots = 105,
    /// The workload, clients, nodes and values of a scenario, where they are left open.
    Choices = 106,
    /// What a lab test draws.
    Lab = 200,
}

/// The generator of a stream of a seed.
pub fn stream(seed: u64, stream: Stream) -> ChaCha8Rng {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(stream as u64);
    rng
}
