//! Minimises the schedule of a violation in virtual time.

use std::time::Duration;

use rashomon_harness::campaign::{Signature, Triaged};
use rashomon_harness::hunt::{Reproduction, scheduler};
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;

use super::CampaignExecutor;
use super::jobs::JobKind;

/// The real time after which minimising starts no further run.
const MINIMISING_TIME: Duration = Duration::from_secs(20);

impl CampaignExecutor<'_> {
    /// Minimises the first violation in `triaged`, if its store has virtual time.
    pub(super) fn shrink_first_violation(
        &self,
        triaged: &Triaged,
    ) -> Option<(Signature, Reproduction)> {
        let job = self.jobs.iter().find(|job| job.has_virtual_time())?;
        let JobKind::Live(store, _) = &job.work else { return None };
        let run = triaged.summary.kinds.first()?.first.run.as_ref()?;
        let run = RunDir::open(self.directory.join(run));
        let results = Results::read(&run).ok()??;
        let signature = Signature::of(&results)?;
        let found =
            scheduler::shrink(self, (store, &results.plan), (&run, &results), MINIMISING_TIME);
        Some((signature, found))
    }
}
