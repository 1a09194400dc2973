//! The environment of a simulated run: latencies, message loss and other background faults that
//! apply throughout, in addition to the scheduled faults.
//!
//! Runs use *swarm testing* (Groce et al., "Swarm Testing", ISSTA 2012): the seed disables some
//! fault kinds and weights the others. A run with a little of everything misses bugs that need a
//! lot of one fault and none of another.

pub(crate) mod distributions;
pub mod kinds;
mod moderate;

use std::fmt;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::{FaultKind, FaultKinds};
use serde::{Deserialize, Serialize};

use crate::faults::random_faults::RandomFaults;
use distributions::{Chance, Latency};

/// Network, disk and clock conditions that apply throughout a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct Environment {
    /// Latency of a message between nodes.
    pub latency: Latency,
    /// Duration of an fsync.
    pub fsync: Latency,
    /// Probability that a message is lost.
    pub loss: Chance,
    /// Probability that a message is delivered twice.
    pub duplication: Chance,
    /// Probability that a message gets an extra delay of up to [`held_max`](Self::held_max).
    pub holding: Chance,
    /// Maximum extra delay of a message that is chosen for a long delay, in nanoseconds.
    pub held_max: u64,
    /// Maximum ratio between the latencies of the slowest and the fastest link. Each direction
    /// counts as a separate link.
    pub uneven: u32,
    /// Probability that a node loses power during an fsync or just after it.
    pub power_loss: Chance,
    /// Maximum drift of a node's clock from virtual time, in parts per million.
    pub drift_ppm: u32,
    /// Mean interval between random faults of each type on a node.
    #[serde(skip_serializing_if = "RandomFaults::is_empty")]
    pub every: RandomFaults,
}

impl fmt::Display for Environment {
    /// Writes a one-line summary: message and fsync latency, followed by the faults that are
    /// enabled.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "message latency {}, fsync latency {}", self.latency, self.fsync)?;
        let chances =
            [(self.loss, "lost"), (self.duplication, "duplicated"), (self.holding, "held")];
        for (chance, label) in chances {
            if chance != Chance::NEVER {
                write!(f, "; {chance} of messages {label}")?;
            }
        }
        if self.drift_ppm > 0 {
            write!(f, "; clocks up to {} ppm fast or slow", self.drift_ppm)?;
        }
        if self.uneven > 1 {
            write!(f, "; latency differs between links by up to {} times", self.uneven)?;
        }
        if self.power_loss != Chance::NEVER {
            write!(f, "; power is lost in {} of fsyncs", self.power_loss)?;
        }
        self.every.fmt(f)
    }
}

impl Default for Environment {
    fn default() -> Self {
        Environment::FAULT_FREE
    }
}

const MICROSECOND: u64 = 1_000;
const MILLISECOND: u64 = 1_000_000;

impl Environment {
    /// The fault-free environment of a quiet data centre. A run switches to it when all faults are
    /// healed at the end of the workload.
    pub(crate) const FAULT_FREE: Environment = Environment {
        latency: Latency { least: 150 * MICROSECOND, spread: 300 * MICROSECOND },
        fsync: Latency { least: 300 * MICROSECOND, spread: MILLISECOND },
        loss: Chance::NEVER,
        duplication: Chance::NEVER,
        holding: Chance::NEVER,
        held_max: 2_000 * MILLISECOND,
        uneven: 1,
        power_loss: Chance::NEVER,
        drift_ppm: 0,
        every: RandomFaults::NONE,
    };

    /// Maximum duration of a random pause, in nanoseconds. It is longer than an election.
    pub(crate) const PAUSE_MAX: u64 = 1_200 * MILLISECOND;
    /// Largest allowed value of [`Environment::drift_ppm`].
    pub(crate) const DRIFT_PPM_MAX: u32 = 500_000;

    /// Generates a random environment in which each of the fault `kinds` has a random intensity. If
    /// `leases` is set, clock faults stay within the assumptions of lease reads.
    pub(crate) fn generate(kinds: &FaultKinds, leases: bool, rng: &mut ChaCha8Rng) -> Self {
        let mut environment = Environment::FAULT_FREE;
        environment.latency.spread = rng.random_range(100..4_000) * MICROSECOND;
        environment.fsync.spread = rng.random_range(200..4_000) * MICROSECOND;
        if kinds.0.contains(&FaultKind::Link) {
            environment.randomise_network(rng);
        }
        if kinds.0.contains(&FaultKind::Kill) && rng.random_bool(0.5) {
            // The power loss probability is roughly log-uniform between 1 in 10,000 and 1 in 5.
            let scale = 1 << rng.random_range(0..11);
            environment.power_loss = Chance::in_10_000(scale * rng.random_range(1..=2));
        }
        if kinds.0.contains(&FaultKind::Disk) {
            environment.fsync.spread = rng.random_range(4_000..20_000) * MICROSECOND;
        }
        if kinds.0.contains(&FaultKind::Clock) {
            // The drift may far exceed that of real hardware. Each node knows the maximum drift, so
            // correct code widens its safety margins, and code without margins is caught.
            environment.drift_ppm = match rng.random_range(0..3) {
                0 => Self::DRIFT_PPM_MAX,
                1 => rng.random_range(50_000..Self::DRIFT_PPM_MAX),
                _ => rng.random_range(1_000..50_000),
            };
        }
        environment.every = RandomFaults::generate(kinds, leases, rng);
        environment
    }

    fn randomise_network(&mut self, rng: &mut ChaCha8Rng) {
        // Returns a probability of zero in a third of the runs, and otherwise a random one up to `1
        // / one_in`.
        let mut chance = |one_in: u16| match rng.random_range(0..3) {
            0 => Chance::NEVER,
            _ => Chance::in_10_000(rng.random_range(0..10_000 / one_in)),
        };
        (self.loss, self.duplication) = (chance(10), chance(10));
        self.holding = chance(20);
        // The longest message delay is about as long as a leader election, or much longer.
        self.held_max = [100, 400, 2_000][rng.random_range(0..3)] * MILLISECOND;
        if rng.random_bool(0.3) {
            // A wide-area network, where a message may take as long as an election.
            self.latency.least = rng.random_range(1..40) * MILLISECOND;
            self.latency.spread = rng.random_range(5..80) * MILLISECOND;
        }
        if rng.random_bool(0.3) {
            self.uneven = rng.random_range(2..=20);
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rashomon_nemesis::{FaultKind, FaultKinds};

    use super::*;

    #[test]
    fn environment_round_trips_through_toml() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for _ in 0..200 {
            let environment =
                Environment::generate(&FaultKinds(FaultKind::ALL.into()), false, &mut rng);
            let text = toml::to_string(&environment).expect("valid TOML");
            assert_eq!(toml::from_str::<Environment>(&text), Ok(environment), "{text}");
        }
        let text = "latency = '1ms..2ms'\nloss = '2.5%'";
        let environment: Environment = toml::from_str(text).expect("omitted keys have defaults");
        assert_eq!(environment.latency.to_string(), "1000us..2000us");
        assert_eq!(
            (environment.loss, environment.fsync),
            (Chance::in_10_000(250), Environment::FAULT_FREE.fsync)
        );
        for text in [
            "loss = '2.555%'",
            "loss = '101%'",
            "loss = '2'",
            "latency = '2ms..1ms'",
            "latency = '1ms'",
            "latency = '1ms..9999m'",
            "rain = '2%'",
        ] {
            assert!(toml::from_str::<Environment>(text).is_err(), "{text}");
        }
    }
}
