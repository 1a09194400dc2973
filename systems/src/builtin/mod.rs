//! The project's own stores as systems: one process a node, on this machine.
//!
//! This is the only place above the crate `stores` that knows them by name.

pub mod agree;
mod cluster;
#[doc(hidden)]
pub mod deprecated;
mod http;
pub mod node;
mod own;
pub mod request;
pub mod snapshot;
pub mod trace;
pub mod transactions;

use std::ops::RangeInclusive;
use std::sync::Arc;

use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::transactions::{Isolation, Level, Order};
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::{FaultKind, FaultKinds};
use rashomon_stores::catalogue::Store;
use rashomon_stores::eventual::{Conflicts, Settings};
use rashomon_stores::raft::{self, ReadMode};

use crate::Listed;
pub use cluster::address_file;
pub use own::OwnCore;

/// Raft.
pub const RAFT: Listed = Listed {
    name: "raft",
    summary: "one leader, a replicated log, linearizable reads and writes",
    settings: "reads=read-index|lease|local, election=MIN..MAX, \
               isolation=read-committed|snapshot|serializable",
    make,
};
/// CASPaxos.
pub const PAXOS: Listed = Listed {
    name: "paxos",
    summary: "CASPaxos: a register for every key, any node proposes, linearizable",
    settings: "prepare=N, accept=N",
    make,
};
/// A single node.
pub const SINGLE: Listed =
    Listed { name: "single", summary: "one node: the baseline", settings: "", make };
/// The eventual store.
pub const EVENTUAL: Listed = Listed {
    name: "eventual",
    summary: "no leader: every node takes every request, and tells the others",
    settings: "siblings, r=N, w=N, sessions, handoff=off",
    make,
};

fn make(text: &str) -> Result<Arc<dyn System>, String> {
    match text.parse::<Store>() {
        Ok(store) => Ok(Arc::new(Builtin(store))),
        Err(error) => Err(error.to_string()),
    }
}

/// The most nodes that can be asked for.
const NODES_MAX: u16 = 15;

/// One of the project's own stores.
#[derive(Clone, Copy, Debug)]
pub struct Builtin(pub Store);

/// What stores with one order of commands for all keys can do.
const TRANSACTIONAL: &[&str] =
    &["read", "write", "cas", "get", "append", "add", "increment", "txn", "transfer"];
/// What stores can do that order the writes of each key separately.
const KEY_BY_KEY: &[&str] = &["read", "write", "cas", "get", "append", "add", "increment"];
/// What stores without one order of writes can do: there is nothing that they could append to.
const UNORDERED: &[&str] = &["read", "write", "cas", "add", "increment"];

/// The functions of a store.
fn functions(store: Store) -> &'static [&'static str] {
    match store {
        _ if store.transacts() => TRANSACTIONAL,
        _ if store.appends() => KEY_BY_KEY,
        _ => UNORDERED,
    }
}

impl System for Builtin {
    fn name(&self) -> String {
        self.0.to_string()
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        if self.0.is_alone() { (1..=1, 1) } else { (1..=NODES_MAX, 5) }
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        profile(self.0, nodes)
    }

    fn check_bug(&self, bug: &str) -> Result<(), Unsuitable> {
        self.0.check_bug(Some(bug)).map_err(|error| Unsuitable(error.to_string()))
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        cluster::start(self.0.into(), plan, directory)
    }
}

/// What a store can do on so many nodes.
///
/// # Errors
/// When its settings do not allow that number.
pub fn profile(store: Store, nodes: u16) -> Result<Profile, Unsuitable> {
    store
        .check_nodes(usize::from(nodes))
        .map_err(|error| Unsuitable(format!("{store} cannot run on {nodes} nodes: {error}")))?;
    let reads = match store {
        Store::Raft(settings) => settings.reads,
        _ => ReadMode::default(),
    };
    let can_have = |kind: &FaultKind| match kind {
        FaultKind::Partition | FaultKind::Link => !store.is_alone(),
        FaultKind::Membership => store.changes_members(),
        _ => true,
    };
    Ok(Profile {
        name: store.to_string(),
        functions: functions(store),
        faults: FaultKinds(FaultKind::ALL.into_iter().filter(can_have).collect()),
        guarantees: match store {
            Store::Eventual(settings) => eventual(settings, nodes),
            Store::Raft(settings) => raft(settings),
            _ => Guarantees::linearizable(),
        },
        has_leader: store.has_leader(),
        changes_members: store.changes_members(),
        hands_over: store.hands_over(),
        retries_safe: store.executes_once(),
        survives_disk_loss: store.outlives_disks(nodes),
        trusts_clocks: reads == ReadMode::Lease,
    })
}

/// What Raft guarantees with these settings. Transactions never read from followers.
fn raft(settings: raft::Settings) -> Guarantees {
    let local = settings.reads == ReadMode::Local;
    let keys = if local { Guarantees::lasting() } else { Guarantees::linearizable() };
    let isolation = match settings.isolation {
        // Being linearizable implies it.
        None if !local => return keys,
        Some(raft::Isolation::ReadCommitted) => Isolation::ReadCommitted,
        Some(raft::Isolation::Snapshot) => Isolation::SnapshotIsolation,
        None | Some(raft::Isolation::Serializable) => Isolation::Serializable,
    };
    Guarantees { isolation: Some(Level::new(isolation, Order::RealTime)), ..keys }
}

/// What an eventual store guarantees; `docs/eventual.md` says why.
fn eventual(settings: Settings, nodes: u16) -> Guarantees {
    let mut others = Guarantees::lasting().others;
    let keeps_all = settings.conflicts == Conflicts::Siblings;
    // What is read by a quorum has every acknowledged write in it; where the last writer wins, that may
    // be one of the same client's before.
    let overlap = settings.reads + settings.writes > nodes && keeps_all;
    if keeps_all {
        others.push(Guarantee::NoFalseConcurrency);
    }
    if settings.sessions || overlap {
        others.push(Guarantee::ReadYourWrites);
    }
    if settings.sessions {
        others.extend([
            Guarantee::MonotonicReads,
            Guarantee::MonotonicWrites,
            Guarantee::WritesFollowReads,
        ]);
    }
    // Where all are kept no clock decides, and a write replaces only what its client had seen.
    let clocks = if keeps_all { Clocks::Unknown } else { Clocks::Hybrid };
    Guarantees::these(others, clocks)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(store: &str) -> Profile {
        crate::find(store).expect(store).profile(3).expect("it runs on three nodes")
    }

    #[test]
    fn every_store_gives_the_guarantees_of_its_settings() {
        for store in ["raft", "raft:reads=lease", "paxos"] {
            assert_eq!(of(store).guarantees, Guarantees::linearizable(), "{store}");
        }
        let base = "convergence, no-lost-writes, no-resurrection, no-values-from-nowhere";
        let sessions = "read-your-writes, monotonic-reads, monotonic-writes, writes-follow-reads";
        for (store, beside) in [
            ("raft:reads=local", ", strict-serializable".into()),
            ("eventual", " by hybrid clocks".into()),
            ("eventual:r=2,w=2", " by hybrid clocks".into()),
            ("eventual:sessions", format!(", {sessions} by hybrid clocks")),
            ("eventual:siblings", ", no-false-concurrency by unknown clocks".into()),
            (
                "eventual:siblings,r=2,w=2",
                ", no-false-concurrency, read-your-writes by unknown clocks".into(),
            ),
            (
                "eventual:siblings,sessions",
                format!(", no-false-concurrency, {sessions} by unknown clocks"),
            ),
        ] {
            assert_eq!(of(store).guarantees.to_string(), format!("{base}{beside}"), "{store}");
        }
    }

    #[test]
    fn transactions_have_the_isolation_of_the_settings() {
        for (store, level) in [
            ("raft", "strict-serializable"),
            ("raft:isolation=read-committed", "strict-read-committed"),
            ("raft:isolation=snapshot", "strict-snapshot-isolation"),
            ("raft:isolation=serializable", "strict-serializable"),
            ("raft:reads=local", "strict-serializable"),
        ] {
            let given = of(store).guarantees.level().map(|level| level.to_string());
            assert_eq!(given.as_deref(), Some(level), "{store}");
            for workload in ["list-append", "bank"] {
                let workload = workload.parse().expect("a workload");
                assert_eq!(of(store).check_workload(workload), Ok(()));
                assert!(of("paxos").check_workload(workload).is_err());
                assert!(of("eventual").check_workload(workload).is_err());
            }
        }
    }

    #[test]
    fn stores_say_what_they_cannot_do() {
        let single = crate::find("single").expect("there is one").profile(1).expect("one node");
        assert!(!single.faults.0.contains(&FaultKind::Partition));
        assert!(crate::find("single").expect("there is one").profile(3).is_err());
        assert!(crate::find("eventual:r=4").expect("there is one").profile(3).is_err());
        let append = "append".parse().expect("a workload");
        assert!(of("eventual").check_workload(append).is_err());
        assert_eq!(of("raft").check_workload(append), Ok(()));
        assert!(of("raft:reads=lease").trusts_clocks && !of("raft").trusts_clocks);
        let error = crate::find("rafts").err().expect("there is none").to_string();
        assert!(error.contains("raft, paxos, single, eventual"), "{error}");
        assert!(crate::find("raft:reads=never").is_err());
    }
}
