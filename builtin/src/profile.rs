//! The operations, faults and guarantees of each built-in store.

use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::verdict::{Guarantees, Level};
use rashomon_harness::system::{Profile, Unsuitable};
use rashomon_nemesis::{FaultKind, FaultKinds};
use rashomon_stores::internal::catalogue::Store;
use rashomon_stores::internal::eventual::settings::{Conflicts, Settings};
use rashomon_stores::internal::raft::read::ReadMode;
use rashomon_stores::internal::raft::{isolation, settings};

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
