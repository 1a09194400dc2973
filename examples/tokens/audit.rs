//! Simulates the token example, and checks on every snapshot that tokens are conserved.

use std::collections::BTreeSet;
use std::error::Error;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use rashomon_simulator::internal::faults::random_faults::RandomFault;
use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::internal::output::snapshots::Snapshots;
use rashomon_simulator::{Scenario, Settings, Simulated, Subject};
use rashomon_stores::internal::observe::cut::Cut;
use rashomon_stores::internal::observe::mutants::Bug;
use rashomon_stores::replica::NodeId;
use rashomon_stores::witness::{InvariantChecker, InvariantViolation};

use super::core::{INITIAL_BALANCE, Message, Tokens};

/// Any error that stops a simulated run.
pub(crate) type AnyError = Box<dyn Error + Send + Sync>;

/// Seeds that violated the invariant, each with a description of the violation.
pub(crate) type Violations = Vec<(u64, String)>;

/// Cluster size.
pub(crate) const NODES: u16 = 4;

/// Adapter that lets the simulator run the token-transfer nodes, with or without faults.
struct TokenSubject {
    fault_free: bool,
}

/// Invariant checker that counts the tokens in every snapshot.
#[derive(Clone, Debug)]
pub(crate) struct Auditor {
    fault_free: bool,
    audited: u64,
    in_flight: u64,
}

impl Auditor {
    /// Returns the sum of all balances and of the transfers that senders have recorded but
    /// receivers have not credited.
    fn total_from_ledgers(cut: &Cut<Tokens, Message>) -> u64 {
        let mut total = 0;
        for (from, part) in &cut.parts {
            let account = &part.state.account;
            total += account.balance;
            for (to, open) in &account.open {
                let receiver = &cut.parts[to].state.account;
                let open =
                    open.iter().filter(|(number, _)| !receiver.has_credited(*from, **number));
                total += open.map(|(_, amount)| amount).sum::<u64>();
            }
        }
        total
    }

    /// Returns two sums: all balances plus the uncredited transfers in flight, and those transfers
    /// alone.
    fn total_from_channels(cut: &Cut<Tokens, Message>) -> (u64, u64) {
        let balances: u64 = cut.parts.values().map(|part| part.state.account.balance).sum();
        let mut seen = BTreeSet::new();
        let mut in_flight = 0;
        for (from, to, message) in cut.in_flight() {
            let Message::Transfer { number, amount } = message else { continue };
            // A retransmitted transfer can appear twice; count it once.
            let receiver = &cut.parts[&to].state.account;
            if !receiver.has_credited(from, *number) && seen.insert((from, to, *number)) {
                in_flight += amount;
            }
        }
        (balances + in_flight, in_flight)
    }
}

impl InvariantChecker<Tokens> for Auditor {
    fn noted(&mut self, _: NodeId, _: &String, _: &Tokens) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn stepped(&mut self, _: NodeId, _: &Tokens) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn crashed(&mut self, _: NodeId) {}

    fn glanced(&mut self, _: &[(NodeId, &Tokens)], _: bool) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn cut(&mut self, cut: &Cut<Tokens, Message>) -> Result<(), InvariantViolation> {
        let expected = cut.parts.len() as u64 * INITIAL_BALANCE;
        let number = cut.snapshot;
        let violation = |message: String| Err(InvariantViolation::new("conservation", message));
        let ledgers = Auditor::total_from_ledgers(cut);
        if ledgers != expected {
            return violation(format!(
                "snapshot {number} has {ledgers} tokens in balances and pending transfers, not {expected}"
            ));
        }
        let (channels, in_flight) = Auditor::total_from_channels(cut);
        if self.fault_free && channels != expected {
            return violation(format!(
                "snapshot {number} has {channels} tokens in balances and channels, not {expected}"
            ));
        }
        self.audited += 1;
        self.in_flight += u64::from(in_flight > 0);
        Ok(())
    }

    fn sightings(&self) -> Vec<(&'static str, u64)> {
        vec![("audited", self.audited), ("audited with tokens on their way", self.in_flight)]
    }
}

impl Subject for TokenSubject {
    type Core = Tokens;
    type Witness = Auditor;

    fn options(&self) {}

    fn witness(&self) -> Auditor {
        Auditor { fault_free: self.fault_free, audited: 0, in_flight: 0 }
    }
}

/// Result of simulating one or more seeds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Audit {
    /// Description of the invariant violation, if any.
    pub(crate) violation: Option<String>,
    /// Event counters of the run, by name.
    pub(crate) seen: Vec<(&'static str, u64)>,
}

/// Returns whether `seed` runs without faults, which every fourth seed does.
pub(crate) fn is_fault_free(seed: u64) -> bool {
    seed.is_multiple_of(4)
}

/// Simulates one seed and checks its snapshots.
pub(crate) fn audit(seed: u64, bug: Option<Bug>) -> Result<Audit, AnyError> {
    let fault_free = is_fault_free(seed);
    let settings = Settings {
        profile: Subject::profile(&TokenSubject { fault_free }, "tokens", NODES),
        bug: None,
        workload: Default::default(),
        nemesis: if fault_free { "none" } else { "partition,kill,pause,link,disk,clock,cpu" }
            .parse()?,
        schedule: None,
        swarm: false,
        choices: None,
        nodes: NODES,
        concurrency: 1,
        rate: 1.0,
        time_limit: Duration::from_secs(8),
    };
    let mut scenario = Scenario::generate(seed, &settings);
    // Disable bit rot, because corrupting an account on disk would destroy tokens permanently.
    scenario.environment.every.set(RandomFault::BitRot, None);
    let snapshots = Some(Snapshots { every: Duration::from_millis(400), bug });
    let options = RecordOptions { snapshots, ..RecordOptions::NOTHING };
    let recorded = TokenSubject { fault_free }.simulate(&scenario, options)?;
    let violation = recorded.breach.map(|it| it.to_string());
    Ok(Audit { violation, seen: recorded.sightings })
}

/// Simulates `seeds` on all CPUs. Returns the violations in seed order, and the summed counters.
/// With `stop_at_first`, returns only the violation with the lowest seed.
pub(crate) fn audit_all(
    seeds: RangeInclusive<u64>,
    bug: Option<Bug>,
    stop_at_first: bool,
) -> Result<(Violations, Audit), AnyError> {
    let (next, end) = (AtomicU64::new(*seeds.start()), AtomicU64::new(*seeds.end()));
    let work = || {
        let mut audits = Vec::new();
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed > end.load(Ordering::Relaxed) {
                return Ok(audits);
            }
            let audit = audit(seed, bug)?;
            if stop_at_first && audit.violation.is_some() {
                end.fetch_min(seed, Ordering::Relaxed);
            }
            audits.push((seed, audit));
        }
    };
    let jobs = thread::available_parallelism().map_or(1, usize::from);
    let (mut violations, mut sum) = (Vec::new(), Audit::default());
    type WorkerResult = Result<Vec<(u64, Audit)>, AnyError>;
    let results: Vec<WorkerResult> = thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        workers.into_iter().map(|worker| worker.join().expect("a worker panicked")).collect()
    });
    for audits in results {
        for (seed, audit) in audits? {
            violations.extend(audit.violation.map(|violation| (seed, violation)));
            for (name, count) in audit.seen {
                match sum.seen.iter_mut().find(|(known, _)| *known == name) {
                    Some((_, sum)) => *sum += count,
                    None => sum.seen.push((name, count)),
                }
            }
        }
    }
    violations.sort();
    if stop_at_first {
        violations.truncate(1);
    }
    Ok((violations, sum))
}
