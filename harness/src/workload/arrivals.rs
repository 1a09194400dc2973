//! Generates the operations of a script one at a time, so that a long one need not be in memory.

use std::borrow::BorrowMut;
use std::fmt;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::internal::language::duration::parse_duration;
use rashomon_nemesis::internal::language::syntax::TextDuration;

use super::Generator;
use super::name::WorkloadName;
use crate::operation::{Operation, Outcome};
use crate::streams::{Stream, stream};

/// Maximum number of clients in a script.
pub(super) const CLIENTS_MAX: u16 = 10_000;

/// An operation with its scheduled time and client.
#[derive(Clone, Debug, PartialEq)]
pub struct Planned {
    /// Invocation time, measured from the start of the run.
    pub at: Duration,
    /// Index of the client, starting at 0.
    pub client: u16,
    /// The operation to perform.
    pub operation: Operation,
}

impl fmt::Display for Planned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {} client {} {}", TextDuration(self.at), self.client, self.operation)
    }
}

/// How many operations of which workload arrive, and when.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Load {
    /// The workload, which must be a built-in one.
    pub workload: WorkloadName,
    /// Number of clients, to which operations are assigned round-robin.
    pub clients: u16,
    /// Mean number of operations per second.
    pub rate: f64,
    /// The time before which no operation arrives.
    pub start: Duration,
    /// The time from `start` for which operations arrive.
    pub length: Duration,
}

/// The ways in which a load may differ from a steady one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Variations {
    /// Number of operations in a burst.
    pub(super) burst: usize,
    /// The factor by which a burst exceeds the mean rate.
    pub(super) speedup: u64,
    /// Whether every other client only reads.
    pub(super) has_readers: bool,
    /// Whether nine in ten operations become reads.
    pub(super) is_mostly_reads: bool,
}

impl Variations {
    pub(super) const NONE: Variations =
        Variations { burst: 1, speedup: 1, has_readers: false, is_mostly_reads: false };
}

/// The operations of a [`Load`], in the order of their times.
#[derive(Debug)]
pub(crate) struct Arrivals<R = ChaCha8Rng> {
    load: Load,
    variations: Variations,
    generator: Box<dyn Generator>,
    rng: R,
    /// The time of the latest operation, from the start of the load.
    elapsed: Duration,
    generated: usize,
}

impl<R> Arrivals<R> {
    pub(super) fn new(load: Load, variations: Variations, rng: R) -> Self {
        let generator = load.workload.new_generator();
        Arrivals { load, variations, generator, rng, elapsed: Duration::ZERO, generated: 0 }
    }
}

impl<R: BorrowMut<ChaCha8Rng>> Iterator for Arrivals<R> {
    type Item = Planned;

    fn next(&mut self) -> Option<Planned> {
        let Load { workload, clients, rate, start, length } = self.load;
        let Variations { burst, speedup, has_readers, is_mostly_reads } = self.variations;
        let rng = self.rng.borrow_mut();
        let gap = rng.random_range(0..=2 * (1e6 / rate) as u64 / speedup);
        let begins_burst = self.generated.is_multiple_of(burst);
        let idle = if begins_burst { gap * (speedup - 1) * burst as u64 } else { 0 };
        self.elapsed += Duration::from_micros(gap + idle);
        if self.elapsed >= length {
            return None;
        }
        let client = (self.generated % usize::from(clients.clamp(1, CLIENTS_MAX))) as u16;
        self.generated += 1;
        let mut operation = self.generator.next(rng);
        if (has_readers && client % 2 == 1 || is_mostly_reads && rng.random_range(0..10) > 0)
            && let Some(read) = workload.reads.of(&operation.keys()).pop()
        {
            operation = read;
        }
        self.generator.observe(&operation, &Outcome::Ok(operation.value.clone()));
        Some(Planned { at: start + self.elapsed, client, operation })
    }
}

/// A load without variations, whose operations follow from a seed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SteadyLoad {
    /// The workload, rate and times.
    pub load: Load,
    /// The seed of the run.
    pub seed: u64,
}

impl SteadyLoad {
    /// The form of the line in a script.
    pub(super) const EXAMPLE: &str =
        "generate register for 10 clients at 200 per second from 1s for 15s with seed 7";

    pub(crate) fn arrivals(self) -> Arrivals {
        Arrivals::new(self.load, Variations::NONE, stream(self.seed, Stream::Operations))
    }

    /// Parses a line like [`Self::EXAMPLE`].
    pub(super) fn parse(line: &str) -> Option<Self> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let ["generate", workload, "for", clients, "clients", "at", rate, rest @ ..] = &words[..]
        else {
            return None;
        };
        let ["per", "second", "from", start, "for", length, "with", "seed", seed] = rest else {
            return None;
        };
        let is_built_in = |name: &WorkloadName| name.custom().is_none();
        let load = Load {
            workload: workload.parse().ok().filter(is_built_in)?,
            clients: clients.parse().ok().filter(|count| (1..=CLIENTS_MAX).contains(count))?,
            rate: rate.parse().ok().filter(|rate| (0.01..=100_000.0).contains(rate))?,
            start: parse_duration(start).ok()?,
            length: parse_duration(length).ok()?,
        };
        Some(SteadyLoad { load, seed: seed.parse().ok()? })
    }
}

impl fmt::Display for SteadyLoad {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Load { workload, clients, rate, start, length } = self.load;
        write!(
            f,
            "generate {workload} for {clients} clients at {rate} per second from {} for {} with seed {}",
            TextDuration(start),
            TextDuration(length),
            self.seed,
        )
    }
}
