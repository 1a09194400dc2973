//! The contention run, which looks for the anomalies that a steady load rarely shows.
//!
//! Its clients move between nodes, crowd on a few keys, and send conflicting compare-and-sets. Slow
//! links make some replicas lag. Partitions would not do, because a client that moves to a cut-off
//! node only waits for its timeout.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::history::Value;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::streams::{Stream, stream};
use rashomon_harness::internal::workload::arrivals::Planned;
use rashomon_harness::internal::workload::script::Script;
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::Plan;
use rashomon_nemesis::{FaultKind, FaultPlan, Schedule};

use super::plan::{SharedPlan, WARM_UP};
use super::summary::Candidate;

/// The length of the run, unless the comparison's time limit is shorter.
const LENGTH: Duration = Duration::from_secs(7);
/// The time by which one node lags behind all others, for most of the run.
pub(super) const LAG: Duration = Duration::from_millis(100);
/// The factors by which the rate and the number of clients exceed those of the measured run.
const RATE_FACTOR: f64 = 5.0;
const CLIENT_FACTOR: u16 = 2;
/// Maximum number of operations per second, and of clients, apart from [`message_passing`].
const RATE_MAX: f64 = 2_000.0;
const CLIENTS_MAX: u16 = 100;
/// The same for client programs, whatever the measured run has. Each client has a program for every node, so
/// they are few, but still faster than a replica lags.
const PROGRAM_RATE: f64 = 200.0;
const PROGRAM_CLIENTS: u16 = 6;
/// Number of keys that the random operations use. Each second has new ones.
const KEYS: usize = 6;
/// The probability that a client's next operation has another key. Anomalies within a session need
/// operations on one key, and causal anomalies need operations on several.
const KEY_CHANGE_SHARE: f64 = 0.25;
/// Writes are rare, so that most reads overlap none, as the guarantee `safe` requires.
const WRITE_SHARE: f64 = 0.03;
const CAS_SHARE: f64 = 0.25;
/// A compare-and-set expects one of this many latest writes, which a lagging replica may still have.
const EXPECTED_WRITES: usize = 3;
/// Number of clients of [`message_passing`].
const MESSAGE_CLIENTS: u16 = 4;
/// The time between two operations of such a client. A round takes less time than a replica lags.
const MESSAGE_STEP: Duration = Duration::from_millis(20);
/// The pairs of keys that [`message_passing`] uses in turn. Replicas catch up between two uses.
const MESSAGE_PAIRS: usize = 10;

/// The guarantees that depend on the order of one client's operations.
const SESSION_GUARANTEES: [Guarantee; 10] = [
    Guarantee::Sequential,
    Guarantee::CausalMemory,
    Guarantee::CausalConvergence,
    Guarantee::Causal,
    Guarantee::Pram,
    Guarantee::Coherence,
    Guarantee::ReadYourWrites,
    Guarantee::MonotonicReads,
    Guarantee::MonotonicWrites,
    Guarantee::WritesFollowReads,
];

impl SharedPlan {
    /// Returns the plan of a contention run of `candidate`, whose workload must be `register`.
    pub fn contention_plan_of(
        &self,
        candidate: &Candidate,
        store: &Capabilities,
        seed: u64,
    ) -> Plan {
        let length = LENGTH.min(Duration::from_secs_f64(self.time_limit_s));
        let (clients, rate) = match candidate.client_programs {
            Some(_) => (PROGRAM_CLIENTS, PROGRAM_RATE),
            None => (
                self.concurrency.saturating_mul(CLIENT_FACTOR).min(CLIENTS_MAX),
                (self.full_rate.unwrap_or(self.rate) * RATE_FACTOR).min(RATE_MAX),
            ),
        };
        let allows_faults =
            [FaultKind::Partition, FaultKind::Link].iter().any(|it| self.nemesis.0.contains(it));
        let schedule = slow_links(candidate.nodes, length)
            .filter(|it| allows_faults && store.check_faults(it).is_ok())
            .unwrap_or_else(|| Schedule::new(0, Vec::new()));
        let measured = self.plan_of(candidate, seed);
        // A store may promise a session guarantee only to a client that stays at one node.
        let mut guarantees = measured.guarantees.clone();
        guarantees.others.retain(|it| self.roam || !SESSION_GUARANTEES.contains(it));
        Plan {
            expected: measured.expected || guarantees != measured.guarantees,
            guarantees,
            concurrency: clients + MESSAGE_CLIENTS,
            rate: rate + f64::from(MESSAGE_CLIENTS) / MESSAGE_STEP.as_secs_f64(),
            time_limit_s: (WARM_UP + length).as_secs_f64(),
            roam: true,
            client_links: false,
            operations: Some(operations((clients, rate), length, seed)),
            faults: FaultPlan::Given(schedule.with_seed(seed)),
            ..measured
        }
    }
}

/// Returns the faults for a cluster of `nodes` nodes, if it has links.
///
/// At first, n1's writes reach n2 at once and the others late, so a client that moves from n2 to n3 may
/// see a value and then its predecessor, even if quorums overlap. Then n1 lags behind all others.
fn slow_links(nodes: u16, length: Duration) -> Option<Schedule> {
    let (start, middle) = (WARM_UP.as_millis(), (WARM_UP + length * 2 / 7).as_millis());
    let others = Vec::from_iter((3..=nodes).map(|number| format!("n{number}"))).join(",");
    let first = match nodes {
        0 | 1 => return None,
        2 => format!("at {start}ms slow n1 -> n2 by 300ms"),
        _ => format!(
            "at {start}ms slow n1 -> {others} by 300ms; at {start}ms slow n2 -> {others} by 60ms"
        ),
    };
    let lag = LAG.as_millis();
    let steps = format!("{first}; at {middle}ms heal; at {middle}ms slow rest -> n1 by {lag}ms");
    Some(steps.parse().expect("the schedule is well-formed"))
}

/// Generates random operations for `clients` clients, and adds [`message_passing`]. The script has no
/// pool, so a busy client skips its operation, and its session goes on.
fn operations((clients, rate): (u16, f64), length: Duration, seed: u64) -> Script {
    let rng = &mut stream(seed, Stream::Operations);
    let mut slots = Vec::from_iter((0..clients).map(|_| rng.random_range(0..KEYS)));
    let mut written = vec![Vec::new(); KEYS * (length.as_secs() as usize + 1)];
    let mut operations = Vec::new();
    for (value, client) in (1..=(length.as_secs_f64() * rate) as i64).zip((0..clients).cycle()) {
        let at = Duration::from_micros(((value - 1) as f64 * 1e6 / rate) as u64);
        let slot = &mut slots[usize::from(client)];
        if rng.random_bool(KEY_CHANGE_SHARE) {
            *slot = rng.random_range(0..KEYS);
        }
        let number = at.as_secs() as usize * KEYS + *slot;
        let (key, earlier) = (Value::text(format!("x{number}")), &mut written[number]);
        let latest: &[i64] = &earlier[earlier.len().saturating_sub(EXPECTED_WRITES)..];
        let operation = match (latest.choose(rng).copied(), rng.random::<f64>()) {
            (Some(_), draw) if draw >= WRITE_SHARE + CAS_SHARE => Operation::read("read", key),
            (Some(expected), draw) if draw >= WRITE_SHARE => {
                Operation::new("cas", key, Value::list([expected.into(), value.into()]))
            }
            _ => {
                earlier.push(value);
                Operation::new("write", key, value)
            }
        };
        operations.push(Planned { at: WARM_UP + at, client, operation });
    }
    let messages = (0..).flat_map(|round| message_passing(round, clients, written.len()));
    operations.extend(messages.take_while(|planned| planned.at < WARM_UP + length));
    Script::new(operations)
}

/// Returns one round of the litmus test *message passing*: a client writes data and then a flag, and
/// the others read them in the opposite order.
///
/// Random operations rarely do that, so a store that keeps a session for each key would look causal.
/// Most readers use a compare-and-set, which finds a stale replica even if quorums overlap.
fn message_passing(round: usize, writer: u16, first_key: usize) -> Vec<Planned> {
    let data_key = first_key + round % MESSAGE_PAIRS * 2;
    let [data, flag] = [data_key, data_key + 1].map(|key| Value::text(format!("x{key}")));
    // Each client has its own value in each round. None is 0, which a store may take for a missing key.
    let value_in = |round: usize| (round as i64 + 1) * i64::from(MESSAGE_CLIENTS);
    let (previous, value) = (value_in(round), value_in(round + MESSAGE_PAIRS));
    // The writer begins the next round while the others read.
    let start = WARM_UP + MESSAGE_STEP * 2 * round as u32;
    let planned = |step: u32, client: u16, operation: Operation| Planned {
        at: start + MESSAGE_STEP * step,
        client,
        operation,
    };
    let mut operations = vec![
        planned(0, writer, Operation::new("write", data.clone(), value)),
        planned(1, writer, Operation::new("write", flag.clone(), value)),
    ];
    for reader in 1..MESSAGE_CLIENTS {
        let swap = Value::list([previous.into(), (value + i64::from(reader)).into()]);
        let read_data = match reader {
            1 => Operation::read("read", data.clone()),
            _ => Operation::new("cas", data.clone(), swap),
        };
        operations.push(planned(2, writer + reader, Operation::read("read", flag.clone())));
        operations.push(planned(3, writer + reader, read_data));
    }
    operations
}
