//! What to look for in the code of a system, given what went wrong and what was so at the time.
//!
//! From outside nobody sees a bug, only what it does. So this names mechanisms, the likeliest first, and
//! where such a bug was found; the sources are those of the planted bugs (docs/zoo.md).

use std::borrow::Cow;

use super::scene::Symptom;
use super::{MOST_SUSPECTS, Suspect};

/// What matters of the surroundings of a violation.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Circumstances {
    /// Whether it was a run of Rashomon's own, which names its system.
    pub(super) is_ours: bool,
    /// Whether the store is a built-in one, whose algorithm is known.
    pub(super) is_built_in: bool,
    /// Whether a node lost power before the violation showed.
    pub(super) lost_power: bool,
    /// Whether what was missed was seen again later.
    pub(super) seen_again: bool,
    /// Whether nodes were seen to lead others.
    pub(super) has_leader: bool,
    /// Whether one order was to explain everything, so that nodes must agree.
    pub(super) agrees: bool,
    /// Whether reads are answered by leases, as the settings say.
    pub(super) leases: bool,
    /// Whether the operations are transactions.
    pub(super) transactions: bool,
    /// Whether the node that answered had led before, and another one led since.
    pub(super) deposed: bool,
    /// Whether it had never been seen to lead, and another one led.
    pub(super) follows: bool,
    /// Whether it had begun to lead only after what it should have seen.
    pub(super) new_leader: bool,
    /// Whether nodes were down and came back between the two operations.
    pub(super) restarted: bool,
    /// Whether another node began to lead between them.
    pub(super) elected: bool,
    /// Whether members came or went.
    pub(super) members: bool,
    /// Whether clocks were wrong.
    pub(super) clocks: bool,
    /// Whether one node answered both operations.
    pub(super) at_one_node: bool,
    /// Whether the other operation had not ended when the first had.
    pub(super) undecided: bool,
}

macro_rules! suspects {
    ($($constant:ident = $name:literal, $what:literal, $seen_in:literal;)*) => {
        $(const $constant: Suspect = Suspect {
            name: Cow::Borrowed($name),
            what: Cow::Borrowed($what),
            seen_in: Cow::Borrowed($seen_in),
        };)*
        /// All that can be suspected.
        pub const ALL: &[Suspect] = &[$($constant),*];
    };
}

suspects! {
    UNCONFIRMED_READ = "unconfirmed-read",
        "reads that a leader answers without asking a quorum whether it still leads",
        "etcd 0.4 and Consul 0.4";
    FOLLOWER_READ = "follower-read",
        "reads that a node answers from its own copy, though it does not lead",
        "etcd 2.0 with quorum=false";
    NEW_LEADER_READ = "new-leader-read",
        "reads that a new leader answers before an entry of its own term is committed",
        "etcd#7331 and tikv#6340";
    LEASE = "lease",
        "read leases: how long they last, by whose clock, and whether voters wait for their end",
        "etcd#6005 and tikv#964";
    EXPIRY = "expiry",
        "who ends a lease: a former leader has not heard of its renewals, and a clock may be fast",
        "etcd#15247";
    DIRTY_READ = "dirty-read",
        "reads of what is not committed yet",
        "VoltDB 6.3 and MongoDB 2.6";
    COPY_READ = "copy-read",
        "reads that trust one copy, or quorums of reads and writes that need not meet",
        "CASSANDRA-12126";
    EARLY_CONFIRMATION = "early-confirmation",
        "writes that are confirmed before a majority has them",
        "Redis Sentinel";
    UNSYNCED = "unsynced",
        "writes that are confirmed before they are synced to disk",
        "etcd#14143 and dragonboat#201";
    AMNESIA = "amnesia",
        "what a node forgets over a restart: its votes and promises, its term, the end of its log",
        "RethinkDB 2.2.3 and nodedb#161";
    ELECTION = "election",
        "who can win an election: one vote a node and term, a true majority, a complete log",
        "hashicorp/raft#695";
    LOG_REPAIR = "log-repair",
        "how a follower's log is made equal to the leader's: what is compared, what is cut off",
        "akka-entity-replication#151";
    SNAPSHOT = "snapshot",
        "what a snapshot of the log leaves out, and what installing one replaces",
        "etcd#13766 and redisraft#14";
    MEMBERSHIP = "membership",
        "changes of members: one at a time, each committed, with majorities that meet",
        "the Raft dissertation, as corrected in 2015";
    PROPOSAL = "proposal",
        "proposals: whose value goes on, unique ballots, old ones refused, quorums that meet",
        "gryadka and CASSANDRA-12126";
    SENT_AGAIN = "sent-again",
        "how requests that are sent again are told from new ones, on every node",
        "redisraft#52 and MongoDB 4.2.6";
    FALSE_REFUSAL = "false-refusal",
        "errors that say `failed` where the write may still happen",
        "redisraft#23 and scylladb#25602";
    CHECK_THEN_ACT = "check-then-act",
        "values that are computed or compared on one state, and written to another",
        "TiDB 2.1.7";
    CONFLICTS = "conflicts",
        "how conflicting transactions are found: which keys are compared, since when",
        "MariaDB Galera Cluster (2015)";
    READ_CONFLICTS = "read-conflicts",
        "whether what a transaction only read is validated, too",
        "PostgreSQL 12.3";
    SNAPSHOT_READ = "snapshot-read",
        "whether a transaction reads all keys at one moment",
        "Dgraph 1.0.2";
    ATOMICITY = "atomicity",
        "whether all changes of a transaction are applied together, on every node",
        "";
    OWN_CHANGES = "own-changes",
        "reads that bypass the changes of their own transaction",
        "";
    ROLLBACK = "rollback",
        "what a transaction that failed leaves behind, on any node",
        "";
    MERGE = "merge",
        "how the states of two nodes become one: which value wins, and what is dropped",
        "Riak with allow_mult off";
    STAMPS = "stamps",
        "writes that are ordered by the clocks of their nodes",
        "Cassandra and Riak";
    TOMBSTONES = "tombstones",
        "tombstones: whether deletions leave them, and when they are erased",
        "Cassandra (gc_grace_seconds) and riak_kv#1094";
    ANTI_ENTROPY = "anti-entropy",
        "what repair between nodes leaves out, or brings back as new",
        "";
    SESSION = "session",
        "whether a node waits until it has what its client has seen",
        "";
}

/// The suspects of these names.
pub(super) fn named(names: &[&str]) -> Vec<Suspect> {
    let of = |name: &&str| ALL.iter().find(|suspect| suspect.name == **name).cloned();
    names.iter().filter_map(of).collect()
}

/// What to look for first, and second.
pub(super) fn of(symptom: Symptom, so: &Circumstances) -> Vec<Suspect> {
    let found = match symptom {
        Symptom::Stale if so.transactions && !so.deposed => vec![CONFLICTS, UNCONFIRMED_READ],
        Symptom::Stale | Symptom::Forgotten if so.agrees => stale(so),
        Symptom::Lost | Symptom::Other if so.agrees => lost(so),
        Symptom::Reordered if so.transactions && so.restarted => vec![UNSYNCED, AMNESIA],
        Symptom::Reordered if so.transactions => vec![CHECK_THEN_ACT, LOG_REPAIR],
        Symptom::Reordered if so.has_leader && so.members => vec![MEMBERSHIP, ELECTION],
        Symptom::Reordered if so.has_leader => vec![ELECTION, LOG_REPAIR],
        Symptom::Reordered if so.agrees => vec![PROPOSAL, AMNESIA],
        Symptom::Twice => vec![SENT_AGAIN, LOG_REPAIR],
        Symptom::Undead if so.transactions => vec![ROLLBACK, ATOMICITY],
        Symptom::Undead if so.undecided => vec![DIRTY_READ, FALSE_REFUSAL],
        Symptom::Undead => vec![FALSE_REFUSAL, DIRTY_READ],
        // The update was not overlooked: the node had forgotten it.
        Symptom::Clobbered if so.transactions && so.restarted && so.at_one_node => {
            vec![UNSYNCED, CONFLICTS]
        }
        Symptom::Clobbered if so.transactions => vec![CONFLICTS, SNAPSHOT_READ],
        Symptom::Clobbered if so.has_leader => vec![CHECK_THEN_ACT, ELECTION],
        Symptom::Clobbered => vec![PROPOSAL, CHECK_THEN_ACT],
        Symptom::Skewed => vec![READ_CONFLICTS, CONFLICTS],
        Symptom::Torn if so.deposed || so.follows => vec![UNCONFIRMED_READ, SNAPSHOT_READ],
        Symptom::Torn | Symptom::Uneven => vec![SNAPSHOT_READ, ATOMICITY],
        Symptom::Expired => vec![EXPIRY],
        Symptom::Blind => vec![OWN_CHANGES],
        Symptom::Buried if so.agrees => vec![TOMBSTONES, PROPOSAL],
        Symptom::Buried => vec![TOMBSTONES, ANTI_ENTROPY],
        Symptom::Nowhere | Symptom::Shared if so.agrees => lost(so),
        _ => apart(symptom, so),
    };
    if so.is_built_in {
        return found.into_iter().take(MOST_SUSPECTS).collect();
    }
    let may_be_loss = match symptom {
        Symptom::Stale | Symptom::Forgotten => !so.seen_again,
        Symptom::Lost
        | Symptom::Other
        | Symptom::Reordered
        | Symptom::Clobbered
        | Symptom::Shared
        | Symptom::Apart => true,
        _ => false,
    };
    if so.lost_power && may_be_loss {
        return vec![UNSYNCED];
    }
    // Without a power loss, a restart loses only what was in memory.
    let found = found.into_iter().map(|it| if it == UNSYNCED { AMNESIA } else { it });
    let others = [EARLY_CONFIRMATION, AMNESIA].into_iter().filter(|_| symptom == Symptom::Lost);
    let mut all = Vec::new();
    for suspect in found.chain(others) {
        if !all.contains(&suspect) {
            all.push(suspect);
        }
    }
    let supported = all.into_iter().filter(|it| is_supported(it, symptom, so));
    // It may have neither votes nor terms.
    let what = "what a node keeps only in memory, and so forgets in a restart";
    let general = |it| if it == AMNESIA { Suspect { what: what.into(), ..it } } else { it };
    supported.map(general).take(MOST_SUSPECTS).collect()
}

/// Whether the history itself points at `suspect`, in a store of whose algorithm nothing is known.
fn is_supported(suspect: &Suspect, symptom: Symptom, so: &Circumstances) -> bool {
    let is_stale = matches!(symptom, Symptom::Stale | Symptom::Forgotten);
    let conditions = [
        (PROPOSAL, false),
        (AMNESIA, so.restarted),
        (EARLY_CONFIRMATION, symptom == Symptom::Lost && so.elected),
        (ELECTION, so.elected && symptom == Symptom::Reordered),
        (LOG_REPAIR, so.elected && symptom == Symptom::Reordered),
        (MEMBERSHIP, so.members),
        (UNCONFIRMED_READ, is_stale && so.deposed),
        (FOLLOWER_READ, is_stale && so.follows),
        (COPY_READ, is_stale && !so.at_one_node && (so.seen_again || !so.restarted)),
        (SENT_AGAIN, symptom == Symptom::Twice),
        (CHECK_THEN_ACT, symptom == Symptom::Clobbered),
        (CONFLICTS, matches!(symptom, Symptom::Clobbered | Symptom::Skewed)),
        (SESSION, symptom == Symptom::Forgotten),
        (MERGE, matches!(symptom, Symptom::Apart | Symptom::Siblings)),
        (ANTI_ENTROPY, matches!(symptom, Symptom::Apart | Symptom::Buried) && !so.has_leader),
    ];
    // The others follow from the symptom alone.
    conditions.into_iter().find(|(it, _)| it == suspect).is_none_or(|(_, holds)| holds)
}

/// Nodes need not agree at once, and one of them did not keep even what is left then.
fn apart(symptom: Symptom, so: &Circumstances) -> Vec<Suspect> {
    match symptom {
        _ if so.clocks => vec![STAMPS, MERGE],
        Symptom::Lost | Symptom::Other | Symptom::Reordered if so.restarted => {
            vec![UNSYNCED, AMNESIA]
        }
        Symptom::Forgotten | Symptom::Stale => vec![SESSION, COPY_READ],
        Symptom::Apart => vec![ANTI_ENTROPY, MERGE],
        _ => vec![MERGE, ANTI_ENTROPY],
    }
}

/// What was seen was old, and newer values were there.
fn stale(so: &Circumstances) -> Vec<Suspect> {
    match so {
        Circumstances { has_leader: false, restarted: true, .. } => vec![COPY_READ, UNSYNCED],
        Circumstances { has_leader: false, .. } => vec![COPY_READ, PROPOSAL],
        Circumstances { leases: true, .. } => vec![LEASE, UNCONFIRMED_READ],
        Circumstances { at_one_node: true, follows: true, .. } => {
            vec![FOLLOWER_READ, EARLY_CONFIRMATION]
        }
        Circumstances { at_one_node: true, .. } => vec![EARLY_CONFIRMATION, CHECK_THEN_ACT],
        Circumstances { new_leader: true, .. } => vec![NEW_LEADER_READ, ELECTION],
        Circumstances { deposed: true, .. } => vec![UNCONFIRMED_READ, ELECTION],
        Circumstances { follows: true, .. } => vec![FOLLOWER_READ, UNCONFIRMED_READ],
        _ => vec![UNCONFIRMED_READ, FOLLOWER_READ],
    }
}

/// What was confirmed is gone.
fn lost(so: &Circumstances) -> Vec<Suspect> {
    match so {
        Circumstances { members: true, .. } => vec![MEMBERSHIP, ELECTION],
        Circumstances { restarted: true, .. } => vec![UNSYNCED, AMNESIA],
        Circumstances { has_leader: false, .. } => vec![PROPOSAL, EARLY_CONFIRMATION],
        Circumstances { elected: true, .. } => vec![EARLY_CONFIRMATION, ELECTION],
        _ => vec![EARLY_CONFIRMATION, SENT_AGAIN],
    }
}
