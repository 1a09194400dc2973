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
//!
//! In place of the operations, a script may have one line that says how to generate them. See
//! [`SteadyLoad`].

use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::internal::language::duration::{DurationError, parse_duration};
use rustc_hash::FxHashSet;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::operation::OperationError;
use crate::workload::arrivals::{Arrivals, CLIENTS_MAX, Load, Planned, SteadyLoad, Variations};
use crate::workload::name::WorkloadName;

/// A list of operations sorted by time. Cheap to clone.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub struct Script {
    /// The load from which the operations are generated when they are needed, unless they were listed.
    steady: Option<SteadyLoad>,
    operations: OnceLock<Arc<[Planned]>>,
    pool: Option<u16>,
}

impl PartialEq for Script {
    fn eq(&self, other: &Self) -> bool {
        (self.steady, self.pool) == (other.steady, other.pool)
            && (self.steady.is_some() || self.operations() == other.operations())
    }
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
    #[error("invalid load {0:?}; write it as `{example}`", example = SteadyLoad::EXAMPLE)]
    Load(String),
    #[error("a script with a line `generate` can have no other operations")]
    Mixed,
    #[error(transparent)]
    Operation(OperationError),
}

impl Script {
    /// Returns whether no two operations write the same value to one key, other than nil.
    pub(crate) fn has_unique_values(&self) -> bool {
        let mut written = FxHashSet::default();
        self.operations().iter().all(|Planned { operation, .. }| {
            let value = operation.expected_and_new().map_or(&operation.value, |(_, new)| new);
            value.is_nil() || written.insert((&operation.key, value))
        })
    }

    /// Creates a script by sorting `operations` by time. The sort is stable.
    pub fn new(mut operations: Vec<Planned>) -> Self {
        operations.sort_by_key(|planned| planned.at);
        Script { steady: None, operations: Arc::<[Planned]>::from(operations).into(), pool: None }
    }

    /// Creates a script that generates the operations of `load` when they are needed.
    pub fn of_load(load: SteadyLoad) -> Self {
        Script { steady: Some(load), ..Script::default() }
    }

    /// Returns the load, if the script generates its operations.
    pub fn steady_load(&self) -> Option<SteadyLoad> {
        self.steady
    }

    /// Returns the same script with its operations listed, so that it depends on no generator.
    pub fn listed(self) -> Self {
        self.operations();
        Script { steady: None, ..self }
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

    /// Returns all operations, sorted by time. For a long steady load, use [`Self::iter`].
    pub fn operations(&self) -> &[Planned] {
        let generate = || self.steady.into_iter().flat_map(SteadyLoad::arrivals).collect();
        self.operations.get_or_init(generate)
    }

    /// Returns the operations in the order of their times, without keeping generated ones.
    pub fn iter(&self) -> impl Iterator<Item = Planned> {
        let listed = if self.steady.is_none() { self.operations() } else { &[] };
        self.steady.into_iter().flat_map(SteadyLoad::arrivals).chain(listed.iter().cloned())
    }

    /// Returns how many clients the script needs, including its pool.
    pub fn clients(&self) -> u16 {
        let named = match self.steady {
            Some(steady) => Some(steady.load.clients),
            None => self.operations().iter().map(|planned| planned.client + 1).max(),
        };
        named.max(self.pool).unwrap_or(0)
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
        let (burst, speedup) = [(1, 1), (1, 1), (10, 10), (40, 10)][rng.random_range(0..4)];
        let has_readers = rng.random_bool(0.5);
        let is_mostly_reads = rng.random_range(0..3) == 0;
        let variations = Variations { burst, speedup, has_readers, is_mostly_reads };
        let load = Load { workload, clients, rate, start: Duration::ZERO, length: time_limit };
        Script::new(Arrivals::new(load, variations, rng).collect())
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
        let load = Load { workload, clients, rate, start: Duration::ZERO, length: time_limit };
        Script::new(Arrivals::new(load, Variations::NONE, rng).collect())
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(clients) = self.pool {
            writeln!(f, "pool {clients}")?;
        }
        match self.steady {
            Some(load) => writeln!(f, "{load}"),
            None => self.operations().iter().try_for_each(|planned| writeln!(f, "{planned}")),
        }
    }
}

impl FromStr for Script {
    type Err = ScriptError;

    /// Parses one operation per line. `#` starts a comment.
    fn from_str(text: &str) -> Result<Self, ScriptError> {
        let mut operations = Vec::new();
        let mut pool = None;
        let mut steady = None;
        for (line, text) in (1..).zip(text.lines()) {
            let text = text.split('#').next().unwrap_or_default().trim();
            let error = |problem| ScriptError { line, problem };
            if let Some(size) = text.strip_prefix("pool ") {
                pool = Some(parse_pool_size(size.trim()).map_err(error)?);
            } else if text.is_empty() {
                continue;
            } else if steady.is_some() || text.starts_with("generate") && !operations.is_empty() {
                return Err(error(LineError::Mixed));
            } else if text.starts_with("generate") {
                let invalid = || error(LineError::Load(text.to_owned()));
                steady = Some(SteadyLoad::parse(text).ok_or_else(invalid)?);
            } else {
                operations.push(parse_line(text).map_err(error)?);
            }
        }
        Ok(Script { pool, ..steady.map_or_else(|| Script::new(operations), Script::of_load) })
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
    fn a_steady_load_is_one_line_and_has_the_operations_of_its_list() {
        let text = format!("pool 20\n{}\n", SteadyLoad::EXAMPLE);
        let script: Script = text.parse().expect("the script is valid");
        assert_eq!((script.to_string(), script.clients()), (text, 20));
        let listed: Script = script.clone().listed().to_string().parse().expect("a list");
        assert_eq!((listed.steady_load(), listed.pool()), (None, Some(20)));
        assert!((2_800..3_200).contains(&listed.operations().len()));
        assert!(script.iter().eq(listed.iter()));
    }

    #[test]
    fn errors_show_the_line_and_the_expected_form() {
        for (text, words) in [
            ("at 1s client 0 read x0\nat 2s client read x0", "operation 2: "),
            ("pool 0", "`pool 250`"),
            (&SteadyLoad::EXAMPLE.replace("200", "0"), "`generate register for 10 clients"),
            (&format!("{TEXT}{}", SteadyLoad::EXAMPLE), "operation 3: a script with"),
            (&format!("{}\n{TEXT}", SteadyLoad::EXAMPLE), "operation 2: a script with"),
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
