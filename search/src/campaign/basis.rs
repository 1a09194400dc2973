//! What a campaign's runs tested, so that a run counts only while that is unchanged.
//!
//! `campaign.json` lists every basis that its directory has had, and each line of a log names its own.
//! Superseding a run therefore changes no log, which another shard may be writing. A run counts again
//! if its basis returns, provided that the basis identifies the store's build.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_harness::internal::planning::inputs::inputs_of;
use rashomon_harness::internal::run_files::inputs::Inputs;
use rashomon_harness::internal::run_files::inputs::checksum::{own_checksum, short_checksum};
use rashomon_harness::internal::system::properties::Hosting;
use rashomon_harness::internal::workload::name::WorkloadName;
use rashomon_harness::system::System;
use rashomon_nemesis::internal::os::runner;
use serde::{Deserialize, Serialize};
use tokio::process::Command;

use super::plan::{Part, Plan};
use crate::triage::record::Cell;

/// The name of this program among the inputs. It holds the checker and the built-in stores.
const OWN_BINARY: &str = "the rashomon binary";

/// The name of the output of a store's `version` command among the inputs.
const VERSION: &str = "the output of `version`";
/// The reason why runs are superseded although no input has changed.
const UNIDENTIFIED: &str =
    "no checksum identifies the store's build (a `version` command in its file can)";
const VERSION_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the checksum of what the `version` command among `inputs` prints, if it prints anything.
fn version_checksum(inputs: &Inputs) -> Option<String> {
    let (script, directory) = inputs.version_command.as_ref()?;
    let mut command = Command::new("sh");
    command.args(["-c", script]).current_dir(directory);
    let output = runner::run_blocking(&mut command, VERSION_TIMEOUT).ok()?;
    (!output.trim_ascii().is_empty()).then(|| short_checksum(&output))
}

/// Everything but the seed that decides the runs of one [`Part`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Basis {
    /// Empty for the lines that name no basis.
    pub(super) id: String,
    #[serde(flatten)]
    pub(super) part: Part,
    /// The checksum of each file, and the value of each option that the part's command lacks.
    inputs: BTreeMap<String, String>,
    /// Whether the store may change although `inputs` do not.
    has_unseen_inputs: bool,
    /// Why these runs no longer count, if they do not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) superseded: Option<String>,
}

impl Basis {
    /// Returns the basis of `part` as it is now. `store` is `None` in a simulation.
    pub fn of(
        part: &Part,
        store: Option<(&dyn System, &[WorkloadName])>,
        recovery_timeout: Option<Duration>,
    ) -> Self {
        let mut basis = Basis::without_inputs(part);
        if let Some((store, workloads)) = store {
            let inputs = inputs_of(store, workloads);
            let is_complete;
            (basis.inputs, is_complete) = inputs.checksums();
            basis.has_unseen_inputs =
                !is_complete || store.properties().hosting == Hosting::External;
            if let Some(checksum) = version_checksum(&inputs) {
                basis.inputs.insert(VERSION.into(), checksum);
                basis.has_unseen_inputs = false;
            }
        }
        basis.inputs.insert(OWN_BINARY.into(), own_checksum().into());
        basis.inputs.extend(
            recovery_timeout.map(|time| ("--recovery-timeout".into(), format!("{time:?}"))),
        );
        basis
    }

    pub(super) fn without_inputs(part: &Part) -> Self {
        let (id, inputs) = Default::default();
        Basis { id, part: part.clone(), inputs, has_unseen_inputs: false, superseded: None }
    }

    /// Returns the names of the inputs that the two do not share unchanged.
    fn changed_inputs<'a>(&'a self, other: &'a Basis) -> impl Iterator<Item = &'a String> {
        let names = self.inputs.keys().chain(other.inputs.keys());
        names.filter(|name| self.inputs.get(*name) != other.inputs.get(*name))
    }

    /// Returns why the runs of `earlier` no longer count once these have begun, if they do not.
    fn why_supersedes(&self, earlier: &Basis) -> Option<String> {
        let (cell, earlier_cell) = (&self.part.cell, &earlier.part.cell);
        if cell == earlier_cell && self.part != earlier.part {
            return Some("the options changed".into());
        } else if cell == earlier_cell && earlier.inputs.is_empty() {
            return Some("the checksums of their inputs were not recorded".into());
        }
        // Another workload of the same store may have further inputs.
        let is_shared = |name: &&String| {
            let is_in_both = self.inputs.contains_key(*name) && earlier.inputs.contains_key(*name);
            cell == earlier_cell
                || is_in_both && (cell.store == earlier_cell.store || *name == OWN_BINARY)
        };
        if let Some(name) = self.changed_inputs(earlier).find(is_shared) {
            return Some(format!("{name} changed"));
        }
        (cell == earlier_cell).then(|| UNIDENTIFIED.into())
    }
}

/// The contents of `campaign.json`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct CampaignFile {
    #[serde(flatten)]
    pub(super) plan: Plan,
    /// At most one basis of each cell is not superseded.
    pub(super) bases: Vec<Basis>,
}

impl CampaignFile {
    /// Returns the file for `plan`, whose parts have the `current` bases, in a directory that has had
    /// the `earlier` ones. This command would build on earlier runs of the `resumed` cells.
    pub(super) fn new(
        plan: &Plan,
        mut current: Vec<Basis>,
        mut earlier: Vec<Basis>,
        resumed: &BTreeSet<&Cell>,
    ) -> Self {
        for basis in &mut current {
            // A resumed hunt always makes new runs, and may never repeat an earlier finding. So it
            // keeps the runs that have no checksums.
            let is_same = |old: &Basis| {
                let is_adopted = old.inputs.is_empty() && old.part.cell.is_hunt();
                // Shards that share the directory keep one basis, until one of them comes again.
                let is_identified = !basis.has_unseen_inputs
                    || old.superseded.is_none() && !resumed.contains(&old.part.cell);
                old.part == basis.part
                    && (old.inputs == basis.inputs && is_identified || is_adopted)
            };
            let same = earlier.iter().position(is_same).map(|index| earlier.remove(index));
            let generation = basis.has_unseen_inputs.then_some(earlier.len());
            let text = format!("{:?}", (&basis.part.command, &basis.inputs, generation));
            basis.id = same.map_or_else(|| short_checksum(text.as_bytes()), |old| old.id);
        }
        for old in earlier.iter_mut().filter(|old| old.superseded.is_none()) {
            old.superseded = current.iter().find_map(|basis| basis.why_supersedes(old));
        }
        CampaignFile { plan: plan.clone(), bases: [earlier, current].concat() }
    }

    pub(super) fn current(&self) -> impl Iterator<Item = &Basis> {
        self.bases.iter().filter(|basis| basis.superseded.is_none())
    }

    /// Returns the basis that new runs of `cell` have.
    pub(super) fn basis_of(&self, cell: &Cell) -> Option<&Basis> {
        self.current().find(|basis| basis.part.cell == *cell)
    }

    /// Returns why a run of `cell` with the basis `id` does not count, if it does not.
    pub(super) fn why_superseded(&self, cell: &Cell, id: &str) -> Option<&str> {
        match self.bases.iter().find(|basis| basis.id == id && basis.part.cell == *cell) {
            Some(basis) => basis.superseded.as_deref(),
            // The options of a cell that once left the plan may be missing.
            None => self.basis_of(cell).map(|_| "its options were not recorded"),
        }
    }

    /// Returns the checksum of the binary that made the current runs, if it was recorded.
    pub(super) fn build(&self) -> Option<&String> {
        self.current().last()?.inputs.get(OWN_BINARY)
    }

    /// Returns an input in which the same plan in `other` differs. Each shard may have built its own
    /// Rashomon, and a basis may have no inputs.
    pub(super) fn differing_input<'a>(&'a self, other: &'a CampaignFile) -> Option<&'a String> {
        self.plan.parts.iter().find_map(|part| {
            let known = |file: &'a CampaignFile| {
                file.basis_of(&part.cell).filter(|basis| !basis.inputs.is_empty())
            };
            known(self)?.changed_inputs(known(other)?).find(|name| *name != OWN_BINARY)
        })
    }
}
