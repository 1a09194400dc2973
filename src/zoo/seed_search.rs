//! Finds the lowest seed whose simulated run shows a planted bug.

use std::num::NonZeroU16;
use std::time::Duration;

use rashomon_campaign::internal::runner::Environment;
use rashomon_campaign::internal::runner::campaign::{Campaign, CampaignSettings};
use rashomon_campaign::internal::runner::jobs::{Job, JobKind};
use rashomon_search::campaign::plan::Part;
use rashomon_search::triage::coverage::Coverage;
use rashomon_search::triage::evidence::{Evidence, Line};
use rashomon_search::triage::record::{Cell, Ending, Record};
use rashomon_simulator::Settings;
use rashomon_simulator::verdict::SeedError;

/// A search of the seeds from 1 on.
#[derive(Clone, Copy)]
pub(super) struct SeedSearch<'a> {
    pub(super) settings: &'a Settings,
    pub(super) environment: &'a Environment<'a>,
    /// Number of threads. Default: one per CPU.
    pub(super) jobs: Option<NonZeroU16>,
    /// The last seed to try.
    pub(super) last: u64,
    /// Time after which no new seed starts.
    pub(super) time_budget: Option<Duration>,
}

/// What one seed has shown.
pub(super) struct SeedOutcome<T> {
    /// The virtual time of its run, in nanoseconds.
    pub(super) virtual_ns: u64,
    pub(super) violation: Option<T>,
}

/// The result of a search.
#[derive(Debug)]
pub(super) struct SeedSearchResult<T> {
    /// Number of seeds tried, up to and including the first one with a violation.
    pub(super) tried: u64,
    /// Total virtual time of the seeds that were tried, in nanoseconds.
    pub(super) virtual_ns: u64,
    /// The lowest seed with a violation, and that violation.
    pub(super) caught: Option<(u64, T)>,
}

impl SeedSearch<'_> {
    /// Runs the seeds in order until `check` finds a violation. The result does not depend on the number
    /// of threads, unless the time runs out.
    ///
    /// # Errors
    /// Returns the error of the lowest seed that fails.
    pub(super) fn run<T>(
        self,
        check: impl Fn(&Settings, u64) -> Result<SeedOutcome<T>, SeedError>
        + Copy
        + Send
        + Sync
        + 'static,
    ) -> anyhow::Result<SeedSearchResult<T>> {
        if self.last == 0 {
            return Ok(SeedSearchResult { tried: 0, virtual_ns: 0, caught: None });
        }
        let settings = self.settings.clone();
        let run = move |cell: &Cell, seed| line_of(cell, seed, &check(&settings, seed));
        let cell = Cell {
            store: self.settings.profile.name.clone(),
            bug: self.settings.bug.clone(),
            workload: self.settings.workload.to_string(),
            faults: self.settings.nemesis.to_string(),
        };
        let part = Part { cell, command: self.settings.command(0) };
        let job = Job { part, work: JobKind::Custom(Box::new(run)) };
        let mut campaign = CampaignSettings::for_search(job, 1..=self.last, self.jobs)?;
        campaign.time_budget = self.time_budget;
        let result = Campaign::unsaved(&campaign).run(self.environment.clone())?;

        // The seed that ended the search is run again for its violation or its error.
        let mut caught = None;
        if let Some(line) = result.stored.runs().pop()
            && line.record.ending != Ending::Valid
        {
            let seed = line.record.seed;
            caught = check(self.settings, seed)?.violation.map(|violation| (seed, violation));
        }
        let virtual_ns = result.summary.tally.coverage.map_or(0, |coverage| coverage.virtual_ns);
        Ok(SeedSearchResult { tried: result.summary.counts.runs(), virtual_ns, caught })
    }
}

fn line_of<T>(cell: &Cell, seed: u64, outcome: &Result<SeedOutcome<T>, SeedError>) -> Line {
    let (ending, virtual_ns) = match outcome {
        Ok(SeedOutcome { virtual_ns, violation: None }) => (Ending::Valid, *virtual_ns),
        Ok(SeedOutcome { virtual_ns, violation: Some(_) }) => (Ending::Violation, *virtual_ns),
        Err(_) => (Ending::Bug, 0),
    };
    let mut evidence = Evidence::default();
    evidence.set_coverage(Coverage { virtual_ns, ..Coverage::default() });
    let record = Record::new(cell, seed, ending, String::new(), String::new());
    Line { record, evidence: Some(evidence) }
}
