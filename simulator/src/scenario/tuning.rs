//! Where a simulated store gets the settings that its name does not give.
//!
//! Users construct [`Scenario`]s, so the choice cannot be a new field. It is a suffix of the store's
//! name, as in `raft:reads=lease@default`.

use rashomon_builtin::settings::parse_store;
use rashomon_harness::internal::streams::{Stream, stream};
use rashomon_stores::internal::catalogue::Store;
use rashomon_stores::internal::raft::settings::Election;
use rashomon_stores::internal::tuning::random_election_timeouts;

use super::Scenario;

/// The last suffix of a scenario's `store`, if its clocks agree at the start whatever its tuning.
pub(crate) const SYNCHRONISED: &str = "@synchronised";

/// The source of a built-in store's timeouts, quorums and limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tuning {
    /// The settings of a live run. As on one machine, the nodes' clocks agree at the start.
    Default,
    /// The seed chooses the settings that are not given, and each clock's offset.
    Random,
    /// Like `Random`, but the seed also overrides a given `election`. This has no suffix, so that
    /// stored scenarios keep their histories.
    Unmarked,
}

impl Tuning {
    fn suffix(self) -> &'static str {
        match self {
            Tuning::Default => "@default",
            Tuning::Random => "@random",
            Tuning::Unmarked => "",
        }
    }

    /// Splits the `store` of a scenario into the store's name and its tuning.
    pub fn split(store: &str) -> (&str, Tuning) {
        let store = store.strip_suffix(SYNCHRONISED).unwrap_or(store);
        let strip = |tuning: Tuning| Some((store.strip_suffix(tuning.suffix())?, tuning));
        strip(Tuning::Default).or(strip(Tuning::Random)).unwrap_or((store, Tuning::Unmarked))
    }

    /// Returns the `store` of a scenario with this tuning, which has a suffix only if it needs one.
    pub(crate) fn mark(self, name: &str) -> String {
        let needs_suffix = self == Tuning::Default || given_election(name).is_some();
        format!("{name}{}", if needs_suffix { self.suffix() } else { "" })
    }
}

fn given_election(name: &str) -> Option<Election> {
    let Ok(Store::Raft(settings)) = parse_store(name) else { return None };
    settings.election
}

impl Scenario {
    /// Returns whether all clocks agree at the start.
    pub(crate) fn has_synchronised_clocks(&self) -> bool {
        self.store.ends_with(SYNCHRONISED) || Tuning::split(&self.store).1 == Tuning::Default
    }

    /// Returns whether the seed overrides election timeouts that the store's name gives.
    pub fn ignores_election(&self) -> bool {
        given_election(Tuning::split(&self.store).0).is_some_and(|given| given != self.election())
    }

    /// Returns the election timeouts that are given and apply, or else those that the seed chooses.
    pub(crate) fn election(&self) -> Election {
        let (name, tuning) = Tuning::split(&self.store);
        let random = || random_election_timeouts(&mut stream(self.seed, Stream::Tuning));
        given_election(name).filter(|_| tuning != Tuning::Unmarked).unwrap_or_else(random)
    }
}
