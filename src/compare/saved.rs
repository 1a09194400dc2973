//! A comparison in a directory, as `report`, `runs` and `serve` read it.

use std::path::{Path, PathBuf};

use anyhow::bail;
use rashomon_checker::VerdictKind;
use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_search::comparison::Comparison;

use super::DATA_FILE;
use super::logged::Logged;
use super::setup::Setup;
use super::unlogged::Unlogged;

/// A stored comparison.
pub(crate) enum SavedComparison {
    Logged(Logged),
    Unlogged(Unlogged),
}

impl SavedComparison {
    /// Returns whether `directory` itself holds a comparison.
    pub(crate) fn is_in(directory: &Path) -> bool {
        Setup::is_in(directory) || directory.join(DATA_FILE).is_file()
    }

    /// Reads the comparison in `place`, whose logs are in the directories `logs`, if it has any.
    pub(crate) fn read(place: &Path, logs: &[PathBuf]) -> anyhow::Result<Self> {
        match logs {
            // The merged results may be out of date.
            [] if Setup::has_shards_below(place) => {
                bail!(
                    "the shards of this comparison are incomplete or differ; see `rashomon merge`"
                )
            }
            [] => Unlogged::read(place).map(SavedComparison::Unlogged),
            logs => Logged::read(logs).map(SavedComparison::Logged),
        }
    }

    /// Names the stores that were compared.
    pub(crate) fn title(&self) -> String {
        let names: Vec<&str> = match self {
            SavedComparison::Logged(logged) => {
                logged.setup.stores.iter().map(|store| as_given(&store.name)).collect()
            }
            SavedComparison::Unlogged(unlogged) => unlogged.store_names().collect(),
        };
        format!("comparison of {}", names.join(" and "))
    }

    /// Returns the worst verdict of any store, which is at least UNKNOWN if runs are missing.
    pub(crate) fn verdict(&self) -> VerdictKind {
        match self {
            SavedComparison::Logged(logged) => logged.verdict(),
            SavedComparison::Unlogged(unlogged) => unlogged.verdict(),
        }
    }

    /// Returns the command that repeats the comparison.
    pub(crate) fn command(&self) -> String {
        match self {
            SavedComparison::Logged(logged) => logged.setup.command(),
            SavedComparison::Unlogged(unlogged) => unlogged.reproduce.clone(),
        }
    }

    /// Returns whether the seed chose the settings of the simulated stores.
    pub(crate) fn has_random_settings(&self) -> bool {
        matches!(self, SavedComparison::Unlogged(unlogged) if unlogged.has_random_settings)
    }

    /// Computes the comparison in `place` again.
    pub(crate) fn rebuild(&self, place: &Path) -> anyhow::Result<Comparison> {
        match self {
            SavedComparison::Logged(logged) => logged.comparison(),
            SavedComparison::Unlogged(unlogged) => unlogged.rebuild(place),
        }
    }
}
