//! The built-in stores as entries of the registry.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use rashomon_builtin::profile::profile;
use rashomon_builtin::settings::parse_store;
use rashomon_harness::internal::system::properties::Properties;
use rashomon_harness::internal::system::variation::HuntOptions;
use rashomon_harness::internal::system::variation::Variation;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_stores::internal::catalogue::Store;
use rashomon_stores::internal::raft::{self, settings};

use super::cluster;
use crate::entry::SystemEntry;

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

/// Maximum cluster size.
const NODES_MAX: u16 = 15;

/// A built-in store as a system under test.
#[derive(Clone, Copy, Debug)]
pub struct Builtin(pub Store);

impl Builtin {
    fn election_time(&self) -> Duration {
        let election = match self.0 {
            Store::Raft(settings) => settings.election,
            _ => None,
        };
        // Twice the longest timeout allows for one split vote.
        2 * election
            .map_or(raft::Options::default().election_max, |it| Duration::from_millis(it.max_ms))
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
}

impl System for Builtin {
    fn name(&self) -> String {
        self.0.to_string()
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        if self.0.is_single_node() { (1..=1, 1) } else { (1..=NODES_MAX, 5) }
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        profile(self.0, nodes)
    }

    fn properties(&self) -> Properties {
        Properties {
            is_selectable: true,
            election_time: self.election_time(),
            setup_notes: self.setup_notes(),
            is_builtin: true,
            ..Properties::default()
        }
    }

    fn check_bug(&self, bug: &str) -> Result<(), Unsuitable> {
        self.0.check_bug(Some(bug)).map_err(|error| Unsuitable(error.to_string()))
    }

    fn hunt_options(&self) -> HuntOptions {
        HuntOptions { variations: self.variations(), ..HuntOptions::default() }
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        cluster::start(self.0.into(), plan, directory)
    }
}

#[cfg(test)]
mod tests {
    use rashomon_checker::verdict::Guarantees;
    use rashomon_harness::system::Profile;
    use rashomon_nemesis::FaultKind;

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
}
