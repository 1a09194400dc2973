//! Random node settings for simulated runs, generated from the seed. Varying timeouts and limits
//! makes code paths that a live node rarely takes frequent in some runs.

use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::catalogue::{ClusterSizeError, Store};
use crate::eventual::{self, Eventual, settings};
use crate::invariants::RaftInvariants;
use crate::invariants::eventual::EventualInvariants;
use crate::invariants::paxos::PaxosInvariants;
use crate::node::config::Config;
use crate::paxos::{self, Paxos};
use crate::raft::mutants::Bug;
use crate::raft::settings::{Election, Settings};
use crate::raft::{Options, Raft};
use crate::replica::Replica;
use crate::single::{self, Single};
use crate::unknown_name::UnknownName;
use crate::witness::{InvariantChecker, NoInvariants};

/// The properties of a simulated run that constrain its node settings.
#[derive(Clone, Copy, Debug)]
pub struct Conditions<'a> {
    /// Number of nodes.
    pub nodes: u16,
    /// The name of a planted bug.
    pub bug: Option<&'a str>,
    /// Whether the run includes membership changes.
    pub changes_members: bool,
    /// Maximum clock drift, in parts per million.
    pub drift_ppm: u32,
    /// Whether a minority of the nodes may permanently lose their disks.
    pub loses_disks: bool,
    /// Client timeout per operation.
    pub timeout: Duration,
    /// Approximate size of the values that the workload writes, as a multiple of the size of an
    /// integer value.
    pub bulk: usize,
    /// If set, the session table has this capacity, and some queues are made small too, so that the
    /// run fills them up.
    pub small_limits: Option<usize>,
}

/// A callback that is generic over the store's protocol type; see [`Store::visit`].
pub trait Visitor {
    /// Return type of the callback.
    type Output;

    /// Called with the options for all nodes of protocol `R`, and the invariant checker for the
    /// run.
    fn visit<R: Replica, W: InvariantChecker<R>>(
        self,
        options: R::Options,
        checker: W,
    ) -> Self::Output;
}

/// Error for a store that cannot be simulated under the given conditions.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TuningError {
    /// The store has no such planted bug.
    #[error(transparent)]
    Unknown(#[from] UnknownName),
    /// The store does not support the cluster size.
    #[error(transparent)]
    Nodes(#[from] ClusterSizeError),
}

impl Store {
    /// Calls `visitor` with this store's protocol type and random node options generated from
    /// `rng`.
    ///
    /// # Errors
    /// Fails if the bug is unknown or the store does not support the cluster size.
    pub fn visit<V: Visitor>(
        self,
        conditions: &Conditions<'_>,
        rng: &mut ChaCha8Rng,
        visitor: V,
    ) -> Result<V::Output, TuningError> {
        let Conditions { bug, changes_members, drift_ppm, loses_disks, timeout, .. } = *conditions;
        let Conditions { bulk, small_limits, .. } = *conditions;
        let nodes = usize::from(conditions.nodes);
        self.check_nodes(nodes)?;
        self.check_bug(bug)?;
        Ok(match self {
            Store::Raft(settings) => {
                let bug = bug.map(str::parse).transpose()?;
                let options = random_raft_options(bug, settings, changes_members, drift_ppm, rng);
                let options = Options {
                    snapshot_chunk_bytes: options.snapshot_chunk_bytes * bulk,
                    sessions_max: small_limits,
                    ..options
                };
                let checker = RaftInvariants::new(options.reads);
                visitor.visit::<Raft, _>(options, checker)
            }
            Store::Paxos(settings) => {
                let bug = bug.map(str::parse).transpose()?;
                let mut options = random_paxos_options(bug, nodes, loses_disks, rng);
                if (settings.prepare, settings.accept) != (None, None) {
                    options.prepare_quorum = settings.prepare.map(usize::from);
                    options.accept_quorum = settings.accept.map(usize::from);
                }
                if settings.competes {
                    options.trust = Duration::ZERO;
                }
                if small_limits.is_some() {
                    options.requests_max = rng.random_range(1..=4);
                    options.sessions_max = small_limits;
                }
                visitor.visit::<Paxos, _>(options, PaxosInvariants::default())
            }
            // A single node has no peers, so there are no protocol invariants to check.
            Store::Single => visitor.visit::<Single, _>(random_single_options(rng), NoInvariants),
            Store::Eventual(settings) => {
                let bug = bug.map(str::parse).transpose()?;
                let mut options = random_eventual_options(settings, bug, timeout, rng);
                if small_limits.is_some() {
                    options.requests_max = rng.random_range(1..=4);
                    options.hints_max = rng.random_range(1..=4);
                    options.siblings_max = rng.random_range(2..=3);
                }
                visitor.visit::<Eventual, _>(options, EventualInvariants::new(settings))
            }
        })
    }
}

impl Config {
    /// Like [`Store::visit`], but with the options of a live node that has this configuration.
    ///
    /// # Errors
    /// Fails if the store or the bug is unknown.
    pub fn visit<V: Visitor>(&self, visitor: V) -> Result<V::Output, UnknownName> {
        Ok(match self.store.parse()? {
            Store::Raft(settings) => visitor
                .visit::<Raft, _>(self.raft_options(settings)?, RaftInvariants::new(self.reads)),
            Store::Paxos(settings) => {
                visitor.visit::<Paxos, _>(self.paxos_options(settings)?, PaxosInvariants::default())
            }
            Store::Single => visitor.visit::<Single, _>(self.single_options(), NoInvariants),
            Store::Eventual(settings) => {
                let options = self.eventual_options(settings)?;
                visitor.visit::<Eventual, _>(options, EventualInvariants::new(settings))
            }
        })
    }
}

/// Generates the election timeouts of a Raft store, which are its first random settings. A narrow
/// range makes concurrent candidates likely.
pub fn random_election_timeouts(rng: &mut ChaCha8Rng) -> Election {
    let min_ms = [60, 150, 300, 600][rng.random_range(0..4)];
    Election { min_ms, max_ms: min_ms + [20, 100, 300, 300][rng.random_range(0..4)] }
}

/// Generates Raft settings. The nodes assume a clock drift of at most `drift_ppm` parts per
/// million. `churn` is set if the run includes membership changes.
fn random_raft_options(
    bug: Option<Bug>,
    settings: Settings,
    churn: bool,
    drift_ppm: u32,
    rng: &mut ChaCha8Rng,
) -> Options {
    // Always generate a range, so that giving one does not change the other settings.
    let Election { min_ms, max_ms } = settings.election.unwrap_or(random_election_timeouts(rng));
    let election_min = Duration::from_millis(min_ms);
    // In some runs the heartbeat interval is just below the election timeout, so any delay triggers
    // an election. This is skipped with high clock drift, where such a cluster could not keep a
    // leader at all.
    let rare_heartbeats = rng.random_range(0..3) == 0 && drift_ppm <= 50_000;
    let heartbeat = election_min * if rare_heartbeats { 4 } else { 1 } / 5;
    Options {
        heartbeat,
        election_min,
        election_max: Duration::from_millis(max_ms),
        append_bytes_max: [0, 300, 256 << 10, 256 << 10][rng.random_range(0..4)],
        append_window: [1, 8, 64, 1024, 1024][rng.random_range(0..5)],
        // Do not make snapshots of large states rarer: a simulated disk write takes the same time
        // whatever its size.
        snapshot_bytes_per_entry: usize::MAX,
        snapshot_every: [3, 10, 50, 250, 10_000][rng.random_range(0..5)],
        snapshot_chunk_bytes: [50, 500, 5_000][rng.random_range(0..3)],
        // Without pre-vote and check quorum, a removed server would disrupt the cluster (§4.2.3).
        pre_vote: rng.random_bool(0.5) || churn,
        check_quorum: rng.random_bool(0.5) || churn,
        bare_probes: rng.random_bool(0.5),
        clock_drift_ppm: drift_ppm,
        // A low limit makes the leader reject some writes, which tests that rejected writes have no
        // effect.
        requests_max: [2, 4096, 4096][rng.random_range(0..3)],
        reads: settings.reads,
        isolation: settings.isolation,
        bug,
        ..Options::default()
    }
}

/// Generates settings for the single-node store.
fn random_single_options(rng: &mut ChaCha8Rng) -> single::Options {
    single::Options { snapshot_every: [1, 3, 50, 10_000][rng.random_range(0..4)] }
}

/// Generates CASPaxos settings. `majorities` forces majority quorums, for runs in which nodes lose
/// their disks permanently.
fn random_paxos_options(
    bug: Option<paxos::mutants::Bug>,
    nodes: usize,
    majorities: bool,
    rng: &mut ChaCha8Rng,
) -> paxos::Options {
    let milliseconds = |choices: [u64; 4], rng: &mut ChaCha8Rng| {
        Duration::from_millis(choices[rng.random_range(0..4)])
    };
    let uneven = rng.random_bool(0.3) && !majorities;
    paxos::Options {
        accept_quorum: uneven.then(|| rng.random_range(1..=nodes)),
        prepare_quorum: None,
        one_round: rng.random_bool(0.75),
        resend: milliseconds([20, 100, 100, 400], rng),
        backoff_min: milliseconds([1, 5, 20, 50], rng),
        backoff_max: milliseconds([100, 300, 300, 800], rng),
        courtesy: milliseconds([0, 5, 30, 100], rng),
        patience: milliseconds([300, 1_000, 2_000, 4_000], rng),
        batch_max: [1, 4, 256, 256][rng.random_range(0..4)],
        // Short delays, so that garbage collection finishes before the key is reused.
        collect_after: milliseconds([1, 10, 50, 300], rng),
        change_limit: milliseconds([1_000, 2_000, 2_000, 4_000], rng),
        listed_max: [1, 3, 1_000][rng.random_range(0..3)],
        // A forwarding timeout of zero disables request forwarding, so in half of the runs all
        // nodes compete as proposers.
        trust: milliseconds([0, 0, 30, 100], rng),
        bug,
        ..paxos::Options::default()
    }
}

/// Generates settings for the eventual store, given the client `timeout`. A short tombstone grace
/// period and slow anti-entropy expose behaviour that a live store shows only after hours.
fn random_eventual_options(
    settings: settings::Settings,
    bug: Option<eventual::mutants::Bug>,
    timeout: Duration,
    rng: &mut ChaCha8Rng,
) -> eventual::Options {
    let ms = |choices: [u64; 3], rng: &mut ChaCha8Rng| {
        Duration::from_millis(choices[rng.random_range(0..3)])
    };
    eventual::Options {
        settings,
        exchange_every: ms([50, 200, 1_000], rng),
        look_every: ms([20, 50, 100], rng),
        resend_after: ms([50, 200, 500], rng),
        patience: timeout * 4 / 5,
        grace: ms([1_500, 4_000, 30_000], rng),
        leaves: [1, 16, 256][rng.random_range(0..3)],
        keys_max: [4, 32, 512][rng.random_range(0..3)],
        bug,
        ..eventual::Options::default()
    }
}
