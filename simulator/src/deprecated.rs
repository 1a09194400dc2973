//! The set of simulated fault kinds from release 0.1.0 (commit 92e839f). The crate `rashomon` exports it under its
//! old path. See `docs/upgrading.md`.
#![deprecated(note = "use `rashomon_nemesis::FaultKinds`")]
#![allow(deprecated)]

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use rand_chacha::ChaCha8Rng;
use rashomon_harness::system::System;
use rashomon_nemesis::{FaultKind, FaultKinds, ParseError};
use rashomon_stores::catalogue::Store;
use rashomon_systems::builtin::Builtin;

use crate::environment::{draw_kinds, scheduled, suiting};

/// Like [`FaultKinds`], but also parses `network` as `link`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Kinds(pub BTreeSet<FaultKind>);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct UnsuitableKind(String);

impl Kinds {
    /// Returns a random subset, which is empty only if `self` is.
    pub fn draw(&self, rng: &mut ChaCha8Rng) -> Self {
        Kinds(draw_kinds(&self.into(), rng).0)
    }

    /// Reduces `all` to the kinds that `store` supports. Any other unsupported kind is an error.
    pub fn suiting(self, store: Store) -> Result<Self, UnsuitableKind> {
        // The kinds do not depend on the cluster's size, so any valid size will do.
        let system = Builtin(store);
        let profile = system.nodes().0.find_map(|nodes| system.profile(nodes).ok());
        let invalid = || UnsuitableKind(format!("{store} cannot run on any number of nodes"));
        let kinds = suiting(FaultKinds(self.0), &profile.ok_or_else(invalid)?);
        kinds.map(|kinds| Kinds(kinds.0)).map_err(UnsuitableKind)
    }

    /// Returns the kinds that a schedule injects.
    pub fn packages(&self) -> FaultKinds {
        scheduled(&self.into())
    }
}

impl From<&Kinds> for FaultKinds {
    fn from(kinds: &Kinds) -> Self {
        FaultKinds(kinds.0.clone())
    }
}

impl FromStr for Kinds {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let rename = |name| if name == "network" { "link" } else { name };
        let names: Vec<&str> = text.split(',').map(str::trim).map(rename).collect();
        names.join(",").parse().map(|FaultKinds(kinds)| Kinds(kinds))
    }
}

impl fmt::Display for Kinds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        FaultKinds::from(self).fmt(f)
    }
}
