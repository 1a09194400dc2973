//! The limits within which a campaign runs.

use std::thread;
use std::time::{Duration, Instant};

use rashomon_nemesis::internal::os::shortage::{WANTED_OPEN_FILES, raise_open_file_limit};
use rashomon_search::comparison::plan::Mode;

/// The default work for minimising a violation in virtual time.
const MINIMISING_TIME: Duration = Duration::from_secs(120);

/// Returns how many live runs with this many `nodes` and `clients` fit the limit of open files.
pub fn jobs_within_file_limit(nodes: u16, clients: u16) -> usize {
    jobs_within(raise_open_file_limit(WANTED_OPEN_FILES), nodes, clients)
}

fn jobs_within(open_files: u64, nodes: u16, clients: u16) -> usize {
    /// The descriptors for a run's files and pipes.
    const FIXED_FILES: u64 = 64;
    let nodes = u64::from(nodes);
    let clients = u64::from(clients);
    // A link's proxy has a listener and both ends of a connection. A client has a connection or
    // the pipes of a program for each node.
    let files = FIXED_FILES + 4 * nodes * nodes + 2 * clients * nodes;
    usize::try_from(open_files / files).unwrap_or(usize::MAX).max(1)
}

/// Concurrency, stop conditions and retry policy of a campaign.
#[derive(Clone, Copy, Debug)]
pub struct CampaignLimits {
    /// Number of concurrent runs.
    pub jobs: usize,
    /// Time after which no new run starts.
    pub deadline: Option<Instant>,
    /// Whether the campaign stops at the first violation.
    pub until_violation: bool,
    /// It also stops once this many runs could not be executed.
    pub errors_max: Option<u32>,
    /// Whether a violation in virtual time or in the simulator is repeated and minimised.
    pub repeats_violations: bool,
    /// The number of valid runs that stay in memory. Of the others, only the totals do.
    pub listed_runs_max: usize,
    /// The work allowed for minimising a violation in virtual time, as its time on an idle core.
    pub minimising_time: Duration,
    /// Maximum number of attempts for a run that hits an infrastructure failure.
    pub tries: u32,
    /// Whether to keep the directories of valid runs.
    pub keep_valid: bool,
    /// The value of `--recovery-timeout`.
    pub recovery_timeout: Option<Duration>,
}

impl CampaignLimits {
    /// Returns the limits of a campaign in `mode` for which the user has set none.
    pub fn for_campaign(mode: Mode) -> Self {
        let cpus = thread::available_parallelism().map_or(1, usize::from);
        // The nodes and clients of a live run use more than one CPU.
        let jobs = match mode {
            Mode::Sim => cpus,
            Mode::Live => (cpus / 2).max(1),
        };
        CampaignLimits {
            jobs,
            deadline: None,
            until_violation: false,
            errors_max: None,
            repeats_violations: true,
            listed_runs_max: usize::MAX,
            minimising_time: MINIMISING_TIME,
            tries: 3,
            keep_valid: false,
            recovery_timeout: None,
        }
    }

    /// Returns the limits of a campaign in virtual time. Each run has one thread, and another attempt
    /// would fail alike.
    pub(crate) fn for_virtual_time() -> Self {
        CampaignLimits { tries: 1, ..CampaignLimits::for_campaign(Mode::Sim) }
    }

    /// Returns the limits for a hunt, which decides for itself when to stop.
    pub fn for_hunt(jobs: usize, recovery_timeout: Option<Duration>) -> Self {
        CampaignLimits {
            jobs,
            deadline: None,
            until_violation: false,
            errors_max: None,
            repeats_violations: true,
            listed_runs_max: usize::MAX,
            minimising_time: MINIMISING_TIME,
            tries: 2,
            keep_valid: false,
            recovery_timeout,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_jobs_leave_room_for_what_runs_were_measured_to_use() {
        // The nodes and clients of a run of Raft, and its peak number of descriptors.
        for (nodes, clients, used) in [(5, 10, 161), (9, 18, 311)] {
            for limit in [256, 1_024, 10_240] {
                let jobs = jobs_within(limit, nodes, clients) as u64;
                assert!(jobs == 1 || jobs * used < limit, "{jobs} jobs within {limit}");
                assert!(jobs >= (limit / (3 * used)).max(1), "{jobs} jobs within {limit}");
            }
        }
    }
}
