//! A fixed list of operations, generated before the run and written one per line:
//!
//! ```text
//! at 0.731s client 2 write x0 5
//! at 0.742s client 0 read x0
//! ```
//!
//! An operation is skipped if its client is still busy when it is due, unless the script has a line
//! such as `pool 250`. The run then has that many clients, and hands the operation to an idle
//! client of the same node. The operation is skipped only if all clients of that node are busy.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::internal::language::duration::{DurationError, parse_duration};
use rashomon_nemesis::internal::language::syntax::TextDuration;
use rustc_hash::FxHashSet;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::operation::{Operation, OperationError, Outcome};
use crate::workload::name::WorkloadName;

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

/// A list of operations sorted by time. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub struct Script {
    operations: Arc<[Planned]>,
    pool: Option<u16>,
}

/// An error parsing a script.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("operation {line}: {problem}")]
pub struct ScriptError {
    /// Line number, starting at 1.
    line: usize,
    problem: LineError,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum LineError {
    #[error("invalid operation {0:?}; write it as `at 1.5s client 0 read x0`")]
    Form(String),
    #[error("{0:?}: {1}")]
    Time(String, DurationError),
    #[error("{0:?} is not a pool size; write it as `pool 250`, with 1 to {CLIENTS_MAX} clients")]
    Pool(String),
    #[error(transparent)]
    Operation(OperationError),
}

/// The (burst length, speed-up) pair for a load without bursts.
const NO_BURSTS: (usize, u64) = (1, 1);

impl Script {
    /// Returns whether no two operations write the same value to one key, other than nil.
    pub(crate) fn has_unique_values(&self) -> bool {
        let mut written = FxHashSet::default();
        self.operations.iter().all(|Planned { operation, .. }| {
            let value = operation.expected_and_new().map_or(&operation.value, |(_, new)| new);
            value.is_nil() || written.insert((&operation.key, value))
        })
    }

    /// Creates a script by sorting `operations` by time. The sort is stable.
    pub fn new(mut operations: Vec<Planned>) -> Self {
        operations.sort_by_key(|planned| planned.at);
        Script { operations: operations.into(), pool: None }
    }

    /// Returns the same operations with a pool of `clients` clients, at most [`CLIENTS_MAX`]. An
    /// operation whose client is busy goes to an idle client of the same node.
    pub fn with_pool(self, clients: u16) -> Self {
        Script { pool: Some(clients.clamp(1, CLIENTS_MAX)), ..self }
    }

    /// Returns the size of the client pool, if the script has one.
    pub fn pool(&self) -> Option<u16> {
        self.pool
    }

    /// Returns the operations, sorted by time.
    pub fn operations(&self) -> &[Planned] {
        &self.operations
    }

    /// Returns how many clients the script needs, including its pool.
    pub fn clients(&self) -> u16 {
        self.operations.iter().map(|planned| planned.client + 1).chain(self.pool).max().unwrap_or(0)
    }

    /// Generates a random script for `workload` at the given rate, assigning operations to clients
    /// round-robin.
    ///
    /// Outcomes are not known yet, so the generator assumes that every operation succeeds: a
    /// compare-and-set expects the last scheduled write, and fails if that write did not happen.
    /// Gaps are uniform between zero and twice the mean, to vary how clients overlap.
    ///
    /// Each script also gets a random selection of variations:
    ///
    /// - Bursts with idle periods between them, at the same overall rate. Within a burst, reads
    ///   immediately follow writes; while idle, clients are free and disks write only election
    ///   state.
    /// - Every other client only reads, and so keeps observing nodes that cannot accept writes.
    /// - Most operations are reads, so logs barely grow and a node that missed a leader's term can
    ///   still be elected.
    pub fn generate(
        workload: WorkloadName,
        (clients, rate): (u16, f64),
        time_limit: Duration,
        rng: &mut ChaCha8Rng,
    ) -> Self {
        let bursts = [NO_BURSTS, NO_BURSTS, (10, 10), (40, 10)][rng.random_range(0..4)];
        let more_reads = (rng.random_bool(0.5), rng.random_range(0..3) == 0);
        Self::generate_bursts(workload, (clients, rate), bursts, more_reads, time_limit, rng)
    }

    /// Like [`generate`](Self::generate), but with a steady rate and the workload's own mix of
    /// operations. Bursts and extra reads help to find bugs over many runs, but distort the
    /// measurements of a single run.
    pub fn generate_steady(
        workload: WorkloadName,
        (clients, rate): (u16, f64),
        time_limit: Duration,
        rng: &mut ChaCha8Rng,
    ) -> Self {
        Self::generate_bursts(workload, (clients, rate), NO_BURSTS, (false, false), time_limit, rng)
    }

    /// Generates bursts of `burst` operations, each at `speedup` times the mean rate. With
    /// `readers`, every other client only reads; with `mostly_reads`, nine in ten operations become
    /// reads.
    fn generate_bursts(
        workload: WorkloadName,
        (clients, rate): (u16, f64),
        (burst, speedup): (usize, u64),
        (readers, mostly_reads): (bool, bool),
        time_limit: Duration,
        rng: &mut ChaCha8Rng,
    ) -> Self {
        let mut generator = workload.new_generator();
        let gap_us = (1e6 / rate) as u64;
        let (mut at, mut operations) = (Duration::ZERO, Vec::new());
        for (number, client) in (0..clients.clamp(1, CLIENTS_MAX)).cycle().enumerate() {
            let gap = rng.random_range(0..=2 * gap_us / speedup);
            let idle = if number % burst == 0 { gap * (speedup - 1) * burst as u64 } else { 0 };
            at += Duration::from_micros(gap + idle);
            if at >= time_limit {
                break;
            }
            let mut operation = generator.next(rng);
            if (readers && client % 2 == 1 || mostly_reads && rng.random_range(0..10) > 0)
                && let Some(read) = workload.reads.of(&operation.keys()).pop()
            {
                operation = read;
            }
            generator.observe(&operation, &Outcome::Ok(operation.value.clone()));
            operations.push(Planned { at, client, operation });
        }
        Script::new(operations)
    }
}

impl fmt::Display for Planned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {} client {} {}", TextDuration(self.at), self.client, self.operation)
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(clients) = self.pool {
            writeln!(f, "pool {clients}")?;
        }
        self.operations.iter().try_for_each(|planned| writeln!(f, "{planned}"))
    }
}

impl FromStr for Script {
    type Err = ScriptError;

    /// Parses one operation per line. `#` starts a comment.
    fn from_str(text: &str) -> Result<Self, ScriptError> {
        let (mut operations, mut pool) = (Vec::new(), None);
        for (line, text) in (1..).zip(text.lines()) {
            let text = text.split('#').next().unwrap_or_default().trim();
            let error = |problem| ScriptError { line, problem };
            if let Some(size) = text.strip_prefix("pool ") {
                pool = Some(parse_pool_size(size.trim()).map_err(error)?);
            } else if !text.is_empty() {
                operations.push(parse_line(text).map_err(error)?);
            }
        }
        Ok(Script { pool, ..Script::new(operations) })
    }
}

fn parse_pool_size(text: &str) -> Result<u16, LineError> {
    let size = text.parse().ok().filter(|size| (1..=CLIENTS_MAX).contains(size));
    size.ok_or_else(|| LineError::Pool(text.to_owned()))
}

fn parse_line(text: &str) -> Result<Planned, LineError> {
    let form = || LineError::Form(text.to_owned());
    let words: Vec<&str> = text.split_whitespace().collect();
    let ["at", time, "client", client, operation @ ..] = words.as_slice() else {
        return Err(form());
    };
    let at = parse_duration(time).map_err(|error| LineError::Time((*time).to_owned(), error))?;
    let client = client.parse().ok().filter(|client| *client < CLIENTS_MAX).ok_or_else(form)?;
    let operation = operation.join(" ").parse().map_err(LineError::Operation)?;
    Ok(Planned { at, client, operation })
}

/// Maximum number of clients in a script.
const CLIENTS_MAX: u16 = 10_000;

impl Serialize for Script {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Script {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "at 0.731s client 2 write x0 5\nat 1s client 0 read x0\n";

    #[test]
    fn script_round_trips() {
        let script: Script = TEXT.parse().expect("the script is valid");
        assert_eq!(script.to_string(), TEXT);
        assert_eq!(script.clients(), 3);
        let commented =
            "# first\n\n  at 1000ms client 0 read x0 # why\nat 731ms client 2 write x0 5";
        assert_eq!(commented.parse(), Ok(script), "in any order, with comments");
    }

    #[test]
    fn pool_size_round_trips() {
        let plain: Script = TEXT.parse().expect("the script is valid");
        assert_eq!(plain.pool(), None);
        let pooled = plain.with_pool(20);
        assert_eq!(pooled.to_string(), format!("pool 20\n{TEXT}"));
        assert_eq!(pooled.clients(), 20);
        assert_eq!(pooled.to_string().parse(), Ok(pooled));
    }

    #[test]
    fn errors_show_the_line_and_the_expected_form() {
        for (text, words) in [
            ("at 1s client 0 read x0\nat 2s client read x0", "operation 2: "),
            ("pool 0", "`pool 250`"),
            ("pool 10001", "`pool 250`"),
            ("at soon client 0 read x0", "write 30s, 500ms"),
            ("at 1s client 0 drop x0", "`write KEY INT`"),
            ("at 1s client 99999 read x0", "`at 1.5s client 0 read x0`"),
        ] {
            let error = text.parse::<Script>().unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn times_accept_every_form_of_duration() {
        for time in ["90", "90.", "90s", "1.5m", "1.5min", ".025h", "90000ms", "9e7us"] {
            let script: Script = format!("at {time} client 0 read x0").parse().expect(time);
            assert_eq!(script.operations()[0].at, Duration::from_secs(90), "{time}");
        }
    }
}
