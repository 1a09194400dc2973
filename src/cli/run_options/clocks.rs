//! Applies `--clocks`. For a store file it is shorthand for the setting `clocks`, and for any other
//! store it amends the guarantees to check.

use anyhow::bail;
use rashomon_campaign::internal::options::PlanOptions;

use super::RunOptions;
use crate::cli::shared::system::SelectedStore;

impl RunOptions {
    /// Returns `store` with the setting for `--clocks`, if it is a store file.
    pub(super) fn with_clocks_setting(
        &self,
        store: SelectedStore,
    ) -> anyhow::Result<SelectedStore> {
        let Some(clocks) = self.plan.clocks.filter(|_| store.is_file()) else {
            return Ok(store);
        };
        let changed = store.with_setting(&format!("clocks={clocks}"))?;
        // A file may lack a profile until `--client` completes it.
        let has_others = self.plan.claims(&*changed.0).is_ok_and(|claims| claims.clocks != clocks);
        if changed.0.properties().has_unstated_clocks || has_others {
            let remedy = format!("write `clocks = \"{clocks}\"` in the file");
            let name = &store.1;
            bail!("--clocks: a setting of {name} is in the way; {remedy}");
        }
        Ok(changed)
    }

    /// Warns if `--clocks` affects none of the guarantees to check in `stores`.
    pub(super) fn check_clocks_apply(&self, stores: &[SelectedStore]) -> anyhow::Result<()> {
        let mut applies = self.plan.clocks.is_none();
        for store in stores.iter().filter(|_| self.plan.clocks.is_some()) {
            applies |=
                self.expectation(store)?.unwrap_or(self.plan.claims(&*store.0)?).depend_on_clocks();
        }
        if !applies {
            print_stderr!("{}", PlanOptions::UNUSED_CLOCKS);
        }
        Ok(())
    }
}
