//! The former contents of [`crate::compare`], which re-exports them.

pub use rashomon_harness::comparison::{Comparison, ladder, measure, plan, reading};

#[deprecated(
    note = "use `rashomon::compare::simulate` and `rashomon_harness::comparison::summary`"
)]
pub mod contest {
    use std::error::Error;
    use std::path::Path;

    use rashomon_harness::comparison::standing::Candidate;
    pub use rashomon_harness::comparison::standing::{
        Age, Cost, Pace, Round, RunLine, Share, Standing,
    };
    use rashomon_systems::builtin;

    use super::contestant::Contestant;
    use super::plan::Common;
    use crate::contract::Contract;

    #[derive(Debug, thiserror::Error)]
    #[error(transparent)]
    pub struct ContestError(Box<dyn Error + Send + Sync>);

    #[derive(Clone, Debug)]
    pub struct Entry {
        pub contestant: Contestant,
        /// The guarantees to check instead of the store's own.
        pub expect: Option<Contract>,
    }

    /// Simulates every run of every entry. The first seed's runs are saved in `directory`, if
    /// given.
    pub fn simulate(
        common: &Common,
        entries: &[Entry],
        directory: Option<&Path>,
    ) -> Result<Vec<Standing>, ContestError> {
        let mut candidates = Vec::new();
        for Entry { contestant, expect } in entries {
            let nodes = contestant.nodes(common.nodes);
            let profile = builtin::profile(contestant.configured(), nodes);
            let profile = profile.map_err(|error| ContestError(error.into()))?;
            candidates.push(Candidate { profile, nodes, expect: expect.clone().map(Into::into) });
        }
        crate::compare::simulate(common, &candidates, directory).map_err(ContestError)
    }
}

#[deprecated(note = "use `rashomon_stores::catalogue::Store`, which includes the read mode")]
pub mod contestant {
    use std::fmt;
    use std::str::FromStr;

    use rashomon_stores::catalogue::Store;
    use rashomon_stores::raft::{ReadMode, Settings};
    use serde::{Serialize, Serializer};

    use crate::contract::Contract;

    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub struct Contestant {
        pub store: Store,
        pub reads: ReadMode,
    }

    impl Contestant {
        /// Returns the weaker guarantees to check if the store uses local reads, or `None`
        /// otherwise.
        pub fn contract(self) -> Option<Contract> {
            (self.reads == ReadMode::Local).then(Contract::of_local_reads)
        }

        pub fn nodes(self, requested: u16) -> u16 {
            if self.store.is_alone() { 1 } else { requested }
        }

        /// Returns the store with the read mode as one of its settings.
        pub(crate) fn configured(self) -> Store {
            match self.store {
                Store::Raft(settings) if self.reads != ReadMode::default() => {
                    Store::Raft(Settings { reads: self.reads, ..settings })
                }
                store => store,
            }
        }
    }

    impl fmt::Display for Contestant {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.pad(&self.configured().to_string())
        }
    }

    impl FromStr for Contestant {
        type Err = String;

        fn from_str(text: &str) -> Result<Self, String> {
            let default = ReadMode::default();
            Ok(match text.parse::<Store>().map_err(|error| error.to_string())? {
                Store::Raft(settings) => Contestant {
                    store: Store::Raft(Settings { reads: default, ..settings }),
                    reads: settings.reads,
                },
                store => Contestant { store, reads: default },
            })
        }
    }

    impl Serialize for Contestant {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.collect_str(self)
        }
    }
}
