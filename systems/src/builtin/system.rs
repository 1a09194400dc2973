//! The names, operations and guarantees of the built-in stores.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::verdict::{Guarantees, Level};
use rashomon_harness::internal::run::recovery::PROGRESS_TIMEOUT;
use rashomon_harness::internal::system::properties::Properties;
use rashomon_harness::internal::system::variation::Variation;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::internal::language::duration::parse_duration;
use rashomon_nemesis::{FaultKind, FaultKinds};
use rashomon_stores::internal::catalogue::{Store, UnknownName};
use rashomon_stores::internal::eventual::settings::{Conflicts, Settings};
use rashomon_stores::internal::raft::read::ReadMode;
use rashomon_stores::internal::raft::{self, isolation, settings};

use super::cluster;
use crate::registry::SystemEntry;

/// The built-in Raft store.
pub(crate) const RAFT: SystemEntry = SystemEntry {
    name: "raft",
    summary: "one leader, a replicated log, linearizable reads and writes",
    settings: "reads=read-index|lease|local, election=MIN..MAX, \
               isolation=read-committed|snapshot|serializable",
    make: make_system,
};

/// The built-in CASPaxos store.
pub(crate) const PAXOS: SystemEntry = SystemEntry {
    name: "paxos",
    summary: "CASPaxos: one linearizable register per key; any node can propose",
    settings: "prepare=N, accept=N, compete",
    make: make_system,
};

/// The built-in single-node store.
pub(crate) const SINGLE: SystemEntry = SystemEntry {
    name: "single",
    summary: "a single node without replication, as a baseline",
    settings: "",
    make: make_system,
};

/// The built-in eventually consistent store.
pub(crate) const EVENTUAL: SystemEntry = SystemEntry {
    name: "eventual",
    summary: "no leader: any node accepts any request and replicates it",
    settings: "siblings, r=N, w=N, sessions, handoff=off",
    make: make_system,
};

fn make_system(text: &str) -> Result<Arc<dyn System>, String> {
    match parse_store(text) {
        Ok(store) => Ok(Arc::new(Builtin(store))),
        Err(error) => Err(error.to_string()),
    }
}

/// Parses a built-in store and its settings. Unlike `Store`'s own parser, this accepts every form
/// of [`parse_duration`] in `election=MIN..MAX`.
///
/// # Errors
/// Fails if the store or one of its settings is unknown or invalid.
pub fn parse_store(text: &str) -> Result<Store, UnknownName> {
    text.parse().or_else(|error| {
        convert_election_timeouts_to_ms(text).and_then(|text| text.parse().ok()).ok_or(error)
    })
}

/// Rewrites the bounds of the `election=MIN..MAX` setting in milliseconds. Returns `None` if the
/// setting is missing or invalid.
fn convert_election_timeouts_to_ms(text: &str) -> Option<String> {
    let range = text.split([':', ',']).find_map(|setting| setting.strip_prefix("election="))?;
    let (min, max) = range.split_once("..")?;
    // Reject a range in which only one bound has a unit. It is ambiguous: in `1..2000ms`, the `1`
    // would mean one second.
    if min.ends_with(char::is_alphabetic) != max.ends_with(char::is_alphabetic) {
        return None;
    }
    let (min, max) = (parse_duration(min).ok()?.as_millis(), parse_duration(max).ok()?.as_millis());
    Some(text.replacen(range, &format!("{min}ms..{max}ms"), 1))
}

/// Returns how long a healed cluster may go without progress, given its longest election timeout. A
/// leader waits ten of those for a new member, and several elections may fail.
pub fn progress_timeout(election_max_ms: u64) -> Duration {
    PROGRESS_TIMEOUT.max(30 * Duration::from_millis(election_max_ms))
}

/// Maximum cluster size.
const NODES_MAX: u16 = 15;

/// A built-in store as a system under test.
#[derive(Clone, Copy, Debug)]
pub struct Builtin(pub Store);

/// Operations supported by stores that put the commands of all keys in one total order.
const TRANSACTIONAL_STORE_OPERATIONS: &[&str] =
    &["read", "write", "cas", "get", "append", "add", "increment", "txn", "transfer"];

/// Operations supported by stores that order the writes of each key separately.
const PER_KEY_ORDER_OPERATIONS: &[&str] =
    &["read", "write", "cas", "get", "append", "add", "increment"];

/// Operations supported by stores that do not order writes, and therefore cannot append.
const UNORDERED_STORE_OPERATIONS: &[&str] = &["read", "write", "cas", "add", "increment"];

/// Returns the names of the operations that `store` supports.
fn supported_operations(store: Store) -> &'static [&'static str] {
    match store {
        _ if store.supports_transactions() => TRANSACTIONAL_STORE_OPERATIONS,
        _ if store.appends() => PER_KEY_ORDER_OPERATIONS,
        _ => UNORDERED_STORE_OPERATIONS,
    }
}

impl System for Builtin {
    fn name(&self) -> String {
        self.0.to_string()
    }

    fn is_selectable(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        let mut properties = Properties::default();
        properties.is_builtin = true;
        properties
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        if self.0.is_single_node() { (1..=1, 1) } else { (1..=NODES_MAX, 5) }
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        profile(self.0, nodes)
    }

    fn check_bug(&self, bug: &str) -> Result<(), Unsuitable> {
        self.0.check_bug(Some(bug)).map_err(|error| Unsuitable(error.to_string()))
    }

    fn setup_notes(&self) -> Vec<String> {
        let Store::Raft(settings::Settings { election, .. }) = self.0 else { return Vec::new() };
        let fixed = election.iter().filter(|range| range.min_ms == range.max_ms);
        fixed
            .map(|range| format!("with election={range}, split votes can repeat for ever"))
            .collect()
    }

    fn variations(&self) -> Vec<Variation> {
        let is_open = matches!(self.0, Store::Raft(settings) if settings.election.is_none());
        let timeouts = Variation::choice("election", ["60ms..80ms", "60ms..160ms", "150ms..250ms"]);
        Vec::from_iter(is_open.then(|| timeouts.speeding_up()))
    }

    fn election_time(&self) -> Duration {
        let election = match self.0 {
            Store::Raft(settings) => settings.election,
            _ => None,
        };
        // Twice the longest timeout allows for one split vote.
        2 * election
            .map_or(raft::Options::default().election_max, |it| Duration::from_millis(it.max_ms))
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        cluster::start(self.0.into(), plan, directory)
    }
}

/// Returns the capabilities of `store` in a cluster of `nodes` nodes.
///
/// # Errors
/// When the store's settings do not allow that cluster size.
pub fn profile(store: Store, nodes: u16) -> Result<Profile, Unsuitable> {
    store
        .check_nodes(usize::from(nodes))
        .map_err(|error| Unsuitable(format!("{store} cannot run on {nodes} nodes: {error}")))?;
    let reads = match store {
        Store::Raft(settings) => settings.reads,
        _ => ReadMode::default(),
    };
    let is_supported = |kind: &FaultKind| match kind {
        FaultKind::Partition | FaultKind::Link => !store.is_single_node(),
        FaultKind::Membership => store.changes_members(),
        _ => true,
    };
    Ok(Profile {
        name: store.to_string(),
        functions: supported_operations(store),
        faults: FaultKinds(FaultKind::ALL.into_iter().filter(is_supported).collect()),
        guarantees: match store {
            Store::Eventual(settings) => eventual_guarantees(settings, nodes),
            Store::Raft(settings) => raft_guarantees(settings),
            _ => Guarantees::linearizable(),
        },
        has_leader: store.has_leader(),
        changes_members: store.changes_members(),
        hands_over: store.transfers_leadership(),
        retries_safe: store.executes_once(),
        survives_disk_loss: store.survives_minority_disk_loss(nodes),
        trusts_clocks: reads == ReadMode::Lease,
    })
}

/// Returns the guarantees that the Raft store claims with `settings`. Transactions never read from
/// followers, so they respect real-time order even with `reads=local`.
fn raft_guarantees(settings: settings::Settings) -> Guarantees {
    let local = settings.reads == ReadMode::Local;
    let keys = if local { Guarantees::eventual() } else { Guarantees::linearizable() };
    let isolation = match settings.isolation {
        // Linearizability already implies strict serializability.
        None if !local => return keys,
        Some(isolation::Isolation::ReadCommitted) => Isolation::ReadCommitted,
        Some(isolation::Isolation::Snapshot) => Isolation::SnapshotIsolation,
        None | Some(isolation::Isolation::Serializable) => Isolation::Serializable,
    };
    Guarantees { isolation: Some(Level::new(isolation, Order::RealTime)), ..keys }
}

/// Returns the guarantees that the eventual store claims with `settings`. `docs/stores.md` lists
/// them.
fn eventual_guarantees(settings: Settings, nodes: u16) -> Guarantees {
    let mut others = Guarantees::eventual().others;
    let keeps_siblings = settings.conflicts == Conflicts::Siblings;
    // With overlapping quorums, a read sees every acknowledged write. That implies read-your-writes
    // only if concurrent writes are kept as siblings: under last-writer-wins, an earlier write of
    // the same client may win.
    let reads_own_writes = settings.reads + settings.writes > nodes && keeps_siblings;
    if keeps_siblings {
        others.push(Guarantee::NoFalseConcurrency);
    }
    if settings.sessions || reads_own_writes {
        others.push(Guarantee::ReadYourWrites);
    }
    if settings.sessions {
        others.extend([
            Guarantee::MonotonicReads,
            Guarantee::MonotonicWrites,
            Guarantee::WritesFollowReads,
        ]);
    }
    // If concurrent writes are kept as siblings, no timestamp orders them: a write replaces only
    // the values that its client had read.
    let clocks = if keeps_siblings { Clocks::Unknown } else { Clocks::Hybrid };
    Guarantees::only(others, clocks)
}

#[cfg(test)]
mod tests {
    use rashomon_checker::verdict::Guarantees;
    use rashomon_harness::system::Profile;
    use rashomon_nemesis::FaultKind;

    use super::*;
    use crate::registry;

    fn profile_of(store: &str) -> Profile {
        registry::find(store).expect(store).profile(3).expect("it runs on three nodes")
    }

    #[test]
    fn claimed_guarantees_depend_on_the_store_settings() {
        for store in ["raft", "raft:reads=lease", "paxos"] {
            assert_eq!(profile_of(store).guarantees, Guarantees::linearizable(), "{store}");
        }
        let base = "convergence, no-lost-writes, no-resurrection, no-values-from-nowhere";
        let sessions = "read-your-writes, monotonic-reads, monotonic-writes, writes-follow-reads";
        for (store, extra) in [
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
            assert_eq!(
                profile_of(store).guarantees.to_string(),
                format!("{base}{extra}"),
                "{store}"
            );
        }
    }

    #[test]
    fn the_isolation_setting_determines_the_claimed_level() {
        for (store, level) in [
            ("raft", "strict-serializable"),
            ("raft:isolation=read-committed", "strict-read-committed"),
            ("raft:isolation=snapshot", "strict-snapshot-isolation"),
            ("raft:isolation=serializable", "strict-serializable"),
            ("raft:reads=local", "strict-serializable"),
        ] {
            let claimed = profile_of(store).guarantees.level().map(|level| level.to_string());
            assert_eq!(claimed.as_deref(), Some(level), "{store}");
            for workload in ["list-append", "bank"] {
                let workload = workload.parse().expect("a workload");
                assert_eq!(profile_of(store).check_workload(workload), Ok(()));
                assert!(profile_of("paxos").check_workload(workload).is_err());
                assert!(profile_of("eventual").check_workload(workload).is_err());
            }
        }
    }

    #[test]
    fn stores_reject_unsupported_sizes_workloads_and_settings() {
        let single = registry::find("single").expect("a known store").profile(1).expect("one node");
        assert!(!single.faults.0.contains(&FaultKind::Partition));
        assert!(registry::find("single").expect("a known store").profile(3).is_err());
        assert!(registry::find("eventual:r=4").expect("a known store").profile(3).is_err());
        let append = "append".parse().expect("a workload");
        assert!(profile_of("eventual").check_workload(append).is_err());
        assert_eq!(profile_of("raft").check_workload(append), Ok(()));
        assert!(profile_of("raft:reads=lease").trusts_clocks && !profile_of("raft").trusts_clocks);
        let error = registry::find("rafts").err().expect("an unknown store").to_string();
        assert!(error.contains("raft, paxos, single, eventual"), "{error}");
        assert!(registry::find("raft:reads=never").is_err());
    }

    #[test]
    fn election_timeouts_accept_plain_seconds() {
        let name = |text: &str| parse_store(text).ok().map(|store| store.to_string());
        assert!(name("raft:election=1..2").is_some());
        assert_eq!(name("raft:election=1..2"), name("raft:election=1s..2s"));
        assert_eq!(name("raft:election=1..2000ms"), None);
    }
}
