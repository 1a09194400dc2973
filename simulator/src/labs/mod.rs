//! The lab tests of MIT's distributed systems course (6.824, later 6.5840), run against this
//! project's Raft in the simulator.
//!
//! The tests' steps and requirements come from the course (Morris, Kaashoek and others; the Raft
//! labs follow Ongaro and Ousterhout's 2014 paper). Each test here was written from a description
//! of its steps and bounds, and keeps its original name. Time is virtual and one seed determines
//! the whole run, so a failure replays exactly and a thousand seeds are cheap to run.
//!
//! | module | purpose |
//! |---|---|
//! | `executor` | an executor that runs tests as futures in virtual time |
//! | `network` | message loss, delays and RPC counters |
//! | `fixture`, `helpers` | the simulated cluster, and the helpers that tests are built from |
//! | `apply_checker` | checks the entries that servers apply |
//! | `kv_client`, `kv` | key-value clients, and the shared driver of the key-value tests |
//! | `election` (2A), `replication` (2B), `persistence` (2C), `compaction` (2D) | the Raft tests |
//! | `kv_service` (3A), `kv_snapshots` (3B) | the key-value tests |
//! | `many_seeds` | runs one test with many seeds |
//!
//! Besides the differences noted in `network` and `fixture`: a message counts as its size plus 64
//! bytes, and still arrives if its sender crashes. Servers compact their logs every ten entries
//! rather than by size. Leaders send heartbeats every 100 ms. Clients pause for up to 20 ms between
//! operations, and wait 500 ms for a response. An undecided linearizability check fails the test.

mod apply_checker;
mod compaction;
mod election;
mod executor;
mod fixture;
mod helpers;
mod kv;
mod kv_client;
mod kv_service;
mod kv_snapshots;
pub mod many_seeds;
mod network;
mod persistence;
mod replication;
#[cfg(test)]
mod tests;

use std::fmt;
use std::pin::Pin;
use std::time::Duration;

use rashomon_stores::internal::raft::Options;
use rashomon_stores::internal::raft::mutants::Bug;

use fixture::Lab;
use kv::KvTest;

const MILLISECOND: u64 = 1_000_000;

/// Interval between a leader's heartbeats.
const HEARTBEAT: Duration = Duration::from_millis(100);

type TestBody = for<'a> fn(&'a Lab) -> Pin<Box<dyn Future<Output = Result<(), Failure>> + 'a>>;

/// A lab test.
#[derive(Clone, Copy, Debug)]
pub struct Test {
    /// The test's name in MIT's course, in snake case.
    pub name: &'static str,
    /// Number of servers.
    pub servers: u16,
    /// Whether the network loses and delays messages from the start.
    unreliable: bool,
    /// Number of entries between snapshots.
    snapshot_every: u64,
    script: TestBody,
}

/// Statistics of a test that passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Duration in virtual time.
    pub virtual_time: Duration,
    /// Number of RPCs delivered to servers.
    pub calls: u64,
    /// Total size of the delivered requests and responses, in bytes.
    pub bytes: u64,
    /// Number of committed commands.
    pub commands: u64,
    /// The quantities that the test measured, such as RPC counts, each with its limit.
    pub bounds: Vec<Bound>,
}

/// A measured count and its upper limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bound {
    /// Name of the measured quantity.
    pub what: &'static str,
    /// The measured value.
    pub count: u64,
    /// The largest allowed value.
    pub bound: u64,
}

/// The failure of a test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Virtual time of the failure.
    pub at: Duration,
    /// Description of the failure.
    pub why: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "after {:.3} s: {}", self.at.as_secs_f64(), self.why)
    }
}

impl std::error::Error for Failure {}

macro_rules! test {
    ($name:literal, $servers:literal, $script:expr) => {
        Test {
            name: $name,
            servers: $servers,
            unreliable: false,
            snapshot_every: u64::MAX,
            script: |lab| Box::pin($script(lab)),
        }
    };
}

/// All tests, in the order of the labs.
pub const TESTS: &[Test] = &[
    test!("test_initial_election_2a", 3, election::initial_election),
    test!("test_reelection_2a", 3, election::reelection),
    test!("test_many_election_2a", 7, election::many_elections),
    test!("test_basic_agree_2b", 5, replication::basic_agreement),
    test!("test_rpc_bytes_2b", 3, replication::rpc_bytes),
    test!("test_follower_failure_2b", 3, replication::follower_failure),
    test!("test_leader_failure_2b", 3, replication::leader_failure),
    test!("test_fail_agree_2b", 3, replication::agreement_despite_follower_failure),
    test!("test_fail_no_agree_2b", 5, replication::no_agreement_without_majority),
    test!("test_concurrent_starts_2b", 3, replication::concurrent_submissions),
    test!("test_rejoin_2b", 3, replication::rejoin_of_partitioned_leader),
    test!("test_backup_2b", 5, replication::fast_log_backtracking),
    test!("test_count_2b", 3, replication::rpc_counts),
    test!("test_persist1_2c", 3, persistence::basic_persistence),
    test!("test_persist2_2c", 5, persistence::persistence_across_majorities),
    test!("test_persist3_2c", 3, persistence::leader_and_follower_crash),
    test!("test_figure_8_2c", 5, persistence::figure_8),
    test!("test_unreliable_agree_2c", 5, persistence::agreement_on_lossy_network).unreliable(),
    test!("test_figure_8_unreliable_2c", 5, persistence::figure_8_unreliable).unreliable(),
    test!("test_reliable_churn_2c", 5, persistence::random_crashes_under_load),
    test!("test_unreliable_churn_2c", 5, persistence::random_crashes_under_load).unreliable(),
    test!("test_snapshot_basic_2d", 3, compaction::compaction_without_faults)
        .compacting(compaction::SNAPSHOT_INTERVAL),
    test!("test_snapshot_install_2d", 3, compaction::catch_up_after_disconnect)
        .compacting(compaction::SNAPSHOT_INTERVAL),
    test!("test_snapshot_install_unreliable_2d", 3, compaction::catch_up_after_disconnect)
        .unreliable()
        .compacting(compaction::SNAPSHOT_INTERVAL),
    test!("test_snapshot_install_crash_2d", 3, compaction::catch_up_after_crash)
        .compacting(compaction::SNAPSHOT_INTERVAL),
    test!("test_snapshot_install_unreliable_crash_2d", 3, compaction::catch_up_after_crash)
        .unreliable()
        .compacting(compaction::SNAPSHOT_INTERVAL),
    test!("test_snapshot_all_crash_2d", 3, compaction::recover_after_all_crash)
        .unreliable()
        .compacting(compaction::SNAPSHOT_INTERVAL),
    test!("test_snapshot_init_2d", 3, compaction::snapshot_survives_two_restarts)
        .unreliable()
        .compacting(compaction::SNAPSHOT_INTERVAL),
    test!("test_basic_3a", 5, |lab| kv::clients_use_own_keys(lab, KvTest::clients(1))),
    test!("test_concurrent_3a", 5, |lab| kv::clients_use_own_keys(lab, KvTest::clients(5))),
    test!("test_unreliable_3a", 5, |lab| kv::clients_use_own_keys(lab, KvTest::clients(5)))
        .unreliable(),
    test!("test_unreliable_one_key_3a", 3, kv_service::concurrent_appends_to_one_key).unreliable(),
    test!("test_one_partition_3a", 5, kv_service::minority_partition_blocks_clients),
    test!("test_many_partitions_one_client_3a", 5, |lab| kv::clients_use_own_keys(
        lab,
        KvTest::clients(1).partitions()
    )),
    test!("test_many_partitions_many_clients_3a", 5, |lab| kv::clients_use_own_keys(
        lab,
        KvTest::clients(5).partitions()
    )),
    test!("test_persist_one_client_3a", 5, |lab| kv::clients_use_own_keys(
        lab,
        KvTest::clients(1).crashes()
    )),
    test!("test_persist_concurrent_3a", 5, |lab| kv::clients_use_own_keys(
        lab,
        KvTest::clients(5).crashes()
    )),
    test!("test_persist_concurrent_unreliable_3a", 5, |lab| kv::clients_use_own_keys(
        lab,
        KvTest::clients(5).crashes()
    ))
    .unreliable(),
    test!("test_persist_partition_3a", 5, |lab| kv::clients_use_own_keys(
        lab,
        KvTest::clients(5).crashes().partitions()
    )),
    test!("test_persist_partition_unreliable_3a", 5, |lab| kv::clients_use_own_keys(
        lab,
        KvTest::clients(5).crashes().partitions()
    ))
    .unreliable(),
    test!("test_persist_partition_unreliable_linearizable_3a", 7, |lab| kv::clients_share_keys(
        lab,
        KvTest::clients(15).crashes().partitions()
    ))
    .unreliable(),
    test!("test_speed_3a", 3, kv_service::sequential_operation_speed),
    test!("test_snapshot_rpc_3b", 3, kv_snapshots::lagging_server_installs_snapshot)
        .compacting(kv_snapshots::SNAPSHOT_INTERVAL),
    test!("test_snapshot_size_3b", 3, kv_snapshots::snapshot_size_is_bounded)
        .compacting(kv_snapshots::SNAPSHOT_INTERVAL),
    test!("test_speed_3b", 3, kv_service::sequential_operation_speed)
        .compacting(kv_snapshots::SNAPSHOT_INTERVAL),
    test!("test_snapshot_recover_3b", 5, |lab| kv::clients_use_own_keys(
        lab,
        KvTest::clients(1).crashes().compacting(kv_snapshots::LOG_BYTES_MAX)
    ))
    .compacting(kv_snapshots::SNAPSHOT_INTERVAL),
    test!("test_snapshot_recover_many_clients_3b", 5, |lab| kv::clients_use_own_keys(
        lab,
        KvTest::clients(20).crashes().compacting(kv_snapshots::LOG_BYTES_MAX)
    ))
    .compacting(kv_snapshots::SNAPSHOT_INTERVAL),
    test!("test_snapshot_unreliable_3b", 5, |lab| kv::clients_use_own_keys(
        lab,
        KvTest::clients(5).compacting(kv_snapshots::LOG_BYTES_MAX)
    ))
    .unreliable()
    .compacting(kv_snapshots::SNAPSHOT_INTERVAL),
    test!("test_snapshot_unreliable_recover_3b", 5, |lab| kv::clients_use_own_keys(
        lab,
        KvTest::clients(5).crashes().compacting(kv_snapshots::LOG_BYTES_MAX)
    ))
    .unreliable()
    .compacting(kv_snapshots::SNAPSHOT_INTERVAL),
    test!("test_snapshot_unreliable_recover_concurrent_partition_3b", 5, |lab| {
        kv::clients_use_own_keys(
            lab,
            KvTest::clients(5).crashes().partitions().compacting(kv_snapshots::LOG_BYTES_MAX),
        )
    })
    .unreliable()
    .compacting(kv_snapshots::SNAPSHOT_INTERVAL),
    test!("test_snapshot_unreliable_recover_concurrent_partition_linearizable_3b", 7, |lab| {
        kv::clients_share_keys(
            lab,
            KvTest::clients(15).crashes().partitions().compacting(kv_snapshots::LOG_BYTES_MAX),
        )
    })
    .unreliable()
    .compacting(kv_snapshots::SNAPSHOT_INTERVAL),
];

impl Test {
    const fn unreliable(self) -> Self {
        Test { unreliable: true, ..self }
    }

    const fn compacting(self, snapshot_every: u64) -> Self {
        Test { snapshot_every, ..self }
    }

    /// Returns the test called `name`.
    #[cfg(test)]
    pub(crate) fn named(name: &str) -> Option<&'static Test> {
        TESTS.iter().find(|test| test.name == name)
    }

    /// Runs the test with `seed`, optionally with a bug planted in Raft.
    ///
    /// # Errors
    /// If the test fails.
    pub fn run(&self, seed: u64, bug: Option<Bug>) -> Result<Outcome, Failure> {
        // The tests allow about ten heartbeats a second, so use `HEARTBEAT` instead of the default.
        let snapshot_every = self.snapshot_every;
        let options = Options { heartbeat: HEARTBEAT, snapshot_every, bug, ..Options::default() };
        let lab = Lab::new(usize::from(self.servers), self.unreliable, options, seed)?;
        let script = (self.script)(&lab);
        lab.run(script)?;
        lab.finish()
    }
}
