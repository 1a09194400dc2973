//! How the nodes of a simulated run are tuned: drawn from the seed, so that what a live node does
//! seldom happens all the time in some runs and never in others.

use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::catalogue::{Store, UnfitNodes, UnknownName};
use crate::eventual::Eventual;
use crate::invariants::{EventualWitness, PaxosWitness, RaftWitness};
use crate::paxos::{self, Paxos};
use crate::raft::mutants::Bug;
use crate::raft::{Options, Raft, ReadMode};
use crate::replica::Replica;
use crate::single::Single;
use crate::witness::{NoWitness, Witness};
use crate::{eventual, single};

/// What a run's nodes are tuned to.
#[derive(Clone, Copy, Debug)]
pub struct Conditions<'a> {
    /// Number of nodes.
    pub nodes: u16,
    /// The name of a planted bug.
    pub bug: Option<&'a str>,
    /// Whether members come and go.
    pub changes_members: bool,
    /// How much faster or slower clocks may run, in millionths.
    pub drift_ppm: u32,
    /// Whether a minority may lose its disks for good.
    pub loses_disks: bool,
    /// How long clients wait for an operation.
    pub timeout: Duration,
    /// About how many times as large as an integer a value is.
    pub bulk: usize,
    /// If tables and queues are to be so small that the run fills them: how many sessions its clients have.
    pub small_limits: Option<usize>,
}

/// Does something with a core, whichever it is.
pub trait Visitor {
    /// What comes of it.
    type Output;

    /// Does it, with the settings of every node and the witness of the run.
    fn visit<R: Replica, W: Witness<R>>(self, options: R::Options, witness: W) -> Self::Output;
}

/// Why a store cannot be simulated as asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TuningError {
    /// It has no such bug.
    #[error(transparent)]
    Unknown(#[from] UnknownName),
    /// It cannot run on so many nodes.
    #[error(transparent)]
    Nodes(#[from] UnfitNodes),
}

impl Store {
    /// Hands the core of this store to a visitor, with settings drawn from `rng`.
    ///
    /// # Errors
    /// When there is no such bug, or the store cannot run on so many nodes.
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
                let options = raft(bug, settings.reads, changes_members, drift_ppm, rng);
                let options = Options {
                    isolation: settings.isolation,
                    snapshot_chunk_bytes: options.snapshot_chunk_bytes * bulk,
                    sessions_max: small_limits,
                    ..options
                };
                let witness = RaftWitness::new(options.reads);
                visitor.visit::<Raft, _>(options, witness)
            }
            Store::Paxos(settings) => {
                let bug = bug.map(str::parse).transpose()?;
                let mut options = paxos(bug, nodes, loses_disks, rng);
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
                visitor.visit::<Paxos, _>(options, PaxosWitness::default())
            }
            // What clients see is all there is: the node has no peers to keep its word to.
            Store::Single => visitor.visit::<Single, _>(single(rng), NoWitness),
            Store::Eventual(settings) => {
                let bug = bug.map(str::parse).transpose()?;
                let mut options = eventual(settings, bug, timeout, rng);
                if small_limits.is_some() {
                    options.requests_max = rng.random_range(1..=4);
                    options.hints_max = rng.random_range(1..=4);
                    options.siblings_max = rng.random_range(2..=3);
                }
                visitor.visit::<Eventual, _>(options, EventualWitness::new(settings))
            }
        })
    }
}

/// The settings of Raft's nodes. They know how fast or slow their clocks may run, at most `drift_ppm`
/// millionths; `churn` says that members come and go.
fn raft(
    bug: Option<Bug>,
    reads: ReadMode,
    churn: bool,
    drift_ppm: u32,
    rng: &mut ChaCha8Rng,
) -> Options {
    // A short span between the least and the most time lets several nodes stand at a time.
    let election_min = Duration::from_millis([60, 150, 300, 600][rng.random_range(0..4)]);
    let election_span = Duration::from_millis([20, 100, 300, 300][rng.random_range(0..4)]);
    // In some runs followers only just bear it: any delay begins an election. Where clocks go very
    // differently they could not bear it at all.
    let seldom = rng.random_range(0..3) == 0 && drift_ppm <= 50_000;
    let heartbeat = election_min * if seldom { 4 } else { 1 } / 5;
    Options {
        heartbeat,
        election_min,
        election_max: election_min + election_span,
        append_bytes_max: [0, 300, 256 << 10, 256 << 10][rng.random_range(0..4)],
        append_window: [1, 8, 64, 1024, 1024][rng.random_range(0..5)],
        // Simulated disks take no longer for more bytes.
        snapshot_bytes_per_entry: usize::MAX,
        snapshot_every: [3, 10, 50, 250, 10_000][rng.random_range(0..5)],
        snapshot_chunk_bytes: [50, 500, 5_000][rng.random_range(0..3)],
        // Who is removed and does not know it would disturb the others without these (§4.2.3).
        pre_vote: rng.random_bool(0.5) || churn,
        check_quorum: rng.random_bool(0.5) || churn,
        bare_probes: rng.random_bool(0.5),
        clock_drift_ppm: drift_ppm,
        // Some writes are refused, and must not happen.
        requests_max: [2, 4096, 4096][rng.random_range(0..3)],
        reads,
        bug,
        ..Options::default()
    }
}

/// The settings of a single node.
fn single(rng: &mut ChaCha8Rng) -> single::Options {
    single::Options { snapshot_every: [1, 3, 50, 10_000][rng.random_range(0..4)] }
}

/// The settings of CASPaxos's nodes. Where nodes are lost for good quorums are majorities.
fn paxos(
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
        // Soon, so that it is done before the key is used again.
        collect_after: milliseconds([1, 10, 50, 300], rng),
        change_limit: milliseconds([1_000, 2_000, 2_000, 4_000], rng),
        listed_max: [1, 3, 1_000][rng.random_range(0..3)],
        // Half of the time all nodes compete.
        trust: milliseconds([0, 0, 30, 100], rng),
        bug,
        ..paxos::Options::default()
    }
}

/// The settings of the nodes of an eventual store whose clients wait so long. A short grace and a slow
/// exchange bring out what a live store does after hours.
fn eventual(
    settings: eventual::Settings,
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
