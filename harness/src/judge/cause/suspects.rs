//! Suggests likely bugs from the kind of violation and the state of the cluster at the time.
//!
//! A black-box test observes only a bug's effects. This module therefore suggests mechanisms, most
//! likely first, with real systems that had such a bug. The sources are the same as for the planted
//! bugs (docs/zoo.md).

use std::borrow::Cow;

use super::MAX_SUSPECTS;
use super::conflict::Symptom;
use crate::results::cause::Suspect;

/// A built-in store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BuiltIn {
    Raft,
    Paxos,
    Eventual,
    Single,
}

impl BuiltIn {
    /// Recognises a store's name, which may be followed by settings.
    pub(super) fn of(system: &str) -> Option<Self> {
        match system.split(':').next()? {
            "raft" => Some(BuiltIn::Raft),
            "paxos" => Some(BuiltIn::Paxos),
            "eventual" => Some(BuiltIn::Eventual),
            "single" => Some(BuiltIn::Single),
            _ => None,
        }
    }
}

/// Facts about the store and the cluster at the time of a violation, used to select likely bugs.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ViolationFacts {
    /// Whether the history comes from a Rashomon run, so the system's name is known.
    pub(super) has_system_name: bool,
    /// The store, if it is a built-in one.
    pub(super) built_in: Option<BuiltIn>,
    /// Whether any operation deleted a key.
    pub(super) deletes: bool,
    /// Whether the effect of either conflicting operation depends on the earlier value.
    pub(super) updates: bool,
    /// Whether a node that may have held the value lost power before the violation was observed.
    pub(super) lost_power: bool,
    /// Whether a later read returned the value that the wrong read missed.
    pub(super) seen_again: bool,
    /// Whether any leader was observed.
    pub(super) has_leader: bool,
    /// Whether the violated guarantee requires the replicas to agree on one order.
    pub(super) needs_agreement: bool,
    /// Whether the store is configured to serve reads under a leader lease.
    pub(super) leases: bool,
    /// Whether the operations are transactions.
    pub(super) transactions: bool,
    /// Whether the node that returned the wrong result was a former leader that had been replaced.
    pub(super) deposed: bool,
    /// Whether that former leader had recently been paused or partitioned.
    pub(super) was_isolated: bool,
    /// Whether the node that returned the wrong result had not led since it started, and another
    /// node was the leader.
    pub(super) is_follower: bool,
    /// Whether a node restarted between the two conflicting operations.
    pub(super) restarted: bool,
    /// Whether one of those restarts was of a node that may have held the value.
    pub(super) holder_restarted: bool,
    /// Whether the leader changed between the two conflicting operations.
    pub(super) elected: bool,
    /// Whether the diagnosis mentions a clock fault.
    pub(super) clocks: bool,
    /// Whether the same node served both conflicting operations.
    pub(super) same_node: bool,
    /// Whether the two conflicting operations are known to have been served by different nodes.
    pub(super) other_node: bool,
    /// Whether the wrong result was returned before the conflicting operation completed.
    pub(super) other_pending: bool,
}

impl ViolationFacts {
    /// Returns whether the history comes from a run of a store that is not built in.
    pub(super) fn is_external(&self) -> bool {
        self.built_in.is_none() && self.has_system_name
    }
}

macro_rules! suspects {
    ($($constant:ident = $name:literal, $what:literal, $seen_in:literal;)*) => {
        $(const $constant: Suspect = Suspect {
            name: Cow::Borrowed($name),
            what: Cow::Borrowed($what),
            seen_in: Cow::Borrowed($seen_in),
        };)*
        /// All kinds of bug that a diagnosis can suggest.
        pub const ALL: &[Suspect] = &[$($constant),*];
    };
}

suspects! {
    UNCONFIRMED_READ = "unconfirmed-read",
        "a leader that serves reads without confirming its leadership with a quorum",
        "etcd 0.4 and Consul 0.4";
    FOLLOWER_READ = "follower-read",
        "a follower that serves reads from its local state",
        "etcd 2.0 with quorum=false";
    NEW_LEADER_READ = "new-leader-read",
        "a new leader that serves reads before it has committed an entry in its own term",
        "etcd#7331 and tikv#6340";
    STALE_READ_LEASE = "lease",
        "an old leader that still trusts its read lease after a new leader is elected",
        "etcd#6005 and tikv#964";
    EARLY_LEASE_EXPIRY = "expiry",
        "a lease that expires early because a clock runs fast or an old leader missed a renewal",
        "etcd#15247";
    DIRTY_READ = "dirty-read",
        "reads that return uncommitted writes",
        "VoltDB 6.3 and MongoDB 2.6";
    REPLICA_READ = "copy-read",
        "reads from a single replica, or read and write quorums that do not overlap",
        "CASSANDRA-12126";
    EARLY_ACK = "early-confirmation",
        "writes that are acknowledged before a majority has stored them",
        "Redis Sentinel";
    UNSYNCED_WRITE = "unsynced",
        "writes that are acknowledged before they are synced to disk",
        "etcd#14143 and dragonboat#201";
    STATE_LOST_ON_RESTART = "amnesia",
        "a node that loses its term, votes, promises or latest log entries when it restarts",
        "RethinkDB 2.2.3 and nodedb#161";
    UNSAFE_ELECTION = "election",
        "a node that votes twice in one term, or wins an election without a majority or without \
         an up-to-date log",
        "hashicorp/raft#695";
    LOG_REPAIR = "log-repair",
        "a follower that keeps log entries that conflict with the leader's, or truncates too many",
        "akka-entity-replication#151";
    SNAPSHOT = "snapshot",
        "a snapshot that omits state, or overwrites newer state when it is installed",
        "etcd#13766 and redisraft#14";
    MEMBERSHIP = "membership",
        "a membership change that starts before the previous one is committed, or whose old and \
         new majorities do not overlap",
        "the Raft dissertation, as corrected in 2015";
    UNSAFE_PAXOS_PROPOSAL = "proposal",
        "a proposer that ignores accepted values or reuses a ballot, an acceptor that accepts an \
         outdated ballot, or quorums that do not overlap",
        "gryadka and CASSANDRA-12126";
    DUPLICATED_RETRY = "sent-again",
        "retried requests that are not deduplicated correctly on every node",
        "redisraft#52 and MongoDB 4.2.6";
    FALSE_FAILURE = "false-refusal",
        "a write that is reported as failed although it can still take effect",
        "redisraft#23 and scylladb#25602";
    CHECK_THEN_ACT = "check-then-act",
        "a read-modify-write or compare-and-set that is not atomic",
        "TiDB 2.1.7";
    MISSED_CONFLICT = "conflicts",
        "transaction conflict detection that misses some keys or some concurrent commits",
        "MariaDB Galera Cluster (2015)";
    READ_CONFLICTS = "read-conflicts",
        "transactions that commit without validating the keys they only read, which snapshot \
         isolation allows",
        "PostgreSQL 12.3";
    SNAPSHOT_READ = "snapshot-read",
        "transactions that do not read all keys from the same snapshot",
        "Dgraph 1.0.2";
    ATOMICITY = "atomicity",
        "transactions whose writes are not applied atomically on every node",
        "";
    MISSED_OWN_WRITE = "own-changes",
        "reads that miss earlier writes of the same transaction",
        "";
    ROLLBACK = "rollback",
        "aborted transactions whose writes are not rolled back on every node",
        "";
    WRONG_MERGE = "merge",
        "a merge of two replicas that keeps or drops the wrong value",
        "Riak with allow_mult off";
    TIMESTAMPS = "stamps",
        "writes that are ordered by timestamps from skewed clocks",
        "Cassandra and Riak";
    TOMBSTONES = "tombstones",
        "deletes that leave no tombstone, or tombstones that are purged too early",
        "Cassandra (gc_grace_seconds) and riak_kv#1094";
    ANTI_ENTROPY = "anti-entropy",
        "anti-entropy repair that skips data, or treats outdated data as the latest",
        "";
    SESSION_LAG = "session",
        "a node that responds before it has caught up with the client's session",
        "";
}

/// Looks up kinds of bug by name, ignoring unknown names.
pub(super) fn find_by_names(names: &[&str]) -> Vec<Suspect> {
    let of = |name: &&str| ALL.iter().find(|suspect| suspect.name == **name).cloned();
    names.iter().filter_map(of).collect()
}

/// Returns up to [`MAX_SUSPECTS`] kinds of bug for which the history has evidence, most likely first.
/// A fault or an election near a violation is no evidence, because most runs have many.
pub(super) fn most_likely(symptom: Symptom, facts: &ViolationFacts) -> Vec<Suspect> {
    let is_stale = matches!(symptom, Symptom::Stale | Symptom::SessionAnomaly);
    let is_torn = matches!(symptom, Symptom::Torn | Symptom::WrongBalance);
    let is_failed_write = symptom == Symptom::FailedWriteVisible;
    let is_lost_update = symptom == Symptom::LostUpdate;
    let may_be_loss = may_be_loss(symptom, facts);
    // Without a leader, two nodes disagreed about a value that was not lost.
    let replica_lagged = is_stale
        && !facts.has_leader
        && facts.other_node
        && (facts.seen_again || !facts.needs_agreement && !facts.restarted);
    // A node that kept running missed a write that it had acknowledged, and that appeared later.
    let missed_own_write = symptom == Symptom::Stale
        && facts.has_leader
        && facts.same_node
        && facts.seen_again
        && !facts.restarted;
    // A store may have neither votes nor terms, so the lost state is described in general words.
    let what = "state that a node keeps only in memory and loses when it restarts".into();
    let evidence = [
        (STALE_READ_LEASE, is_stale && facts.deposed && facts.leases),
        (UNCONFIRMED_READ, is_stale && facts.was_isolated),
        (UNSYNCED_WRITE, may_be_loss && facts.lost_power),
        (TOMBSTONES, symptom == Symptom::Resurrected && facts.deletes),
        (Suspect { what, ..STATE_LOST_ON_RESTART }, may_be_loss && facts.holder_restarted),
        (EARLY_ACK, symptom == Symptom::Lost && facts.elected || missed_own_write),
        (
            SESSION_LAG,
            symptom == Symptom::SessionAnomaly && !facts.needs_agreement && facts.other_node,
        ),
        (REPLICA_READ, replica_lagged),
        (FOLLOWER_READ, is_stale && facts.is_follower),
        (DUPLICATED_RETRY, symptom == Symptom::Duplicated),
        (ROLLBACK, is_failed_write && facts.transactions),
        (DIRTY_READ, is_failed_write && !facts.transactions && facts.other_pending),
        (FALSE_FAILURE, is_failed_write && !facts.transactions),
        (READ_CONFLICTS, symptom == Symptom::WriteSkew),
        (MISSED_CONFLICT, symptom == Symptom::WriteSkew || is_lost_update && facts.transactions),
        (CHECK_THEN_ACT, is_lost_update && !facts.transactions && facts.updates),
        (SNAPSHOT_READ, is_torn),
        (ATOMICITY, is_torn || is_failed_write && facts.transactions),
        (MISSED_OWN_WRITE, symptom == Symptom::OwnWriteMissed),
        (EARLY_LEASE_EXPIRY, symptom == Symptom::Expired),
        (ANTI_ENTROPY, symptom == Symptom::Diverged && !facts.has_leader),
        (
            WRONG_MERGE,
            symptom == Symptom::Diverged && !facts.has_leader || symptom == Symptom::Siblings,
        ),
    ];
    let supported = evidence.into_iter().filter(|(_, has_evidence)| *has_evidence);
    supported.map(|(suspect, _)| suspect).take(MAX_SUSPECTS).collect()
}

/// Returns whether `suspect` is only the commonest of many bugs that lose or delay a write. It is
/// worth suggesting only while nothing is known about the store's internals.
pub(super) fn is_circumstantial(suspect: &Suspect) -> bool {
    let circumstantial = [UNSYNCED_WRITE, STATE_LOST_ON_RESTART, EARLY_ACK, REPLICA_READ];
    circumstantial.iter().any(|other| other.name == suspect.name)
}

/// Returns whether the loss of stored data could produce the violation.
fn may_be_loss(symptom: Symptom, facts: &ViolationFacts) -> bool {
    match symptom {
        Symptom::Stale | Symptom::SessionAnomaly => !facts.seen_again && !facts.was_isolated,
        Symptom::Lost
        | Symptom::Other
        | Symptom::Reordered
        | Symptom::LostUpdate
        | Symptom::TwoOwners
        | Symptom::Resurrected
        | Symptom::Diverged => true,
        _ => false,
    }
}
