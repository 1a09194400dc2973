//! Prints the progress and the warnings of a hunt.

use rashomon_campaign::internal::runner::Observer;
use rashomon_harness::internal::text::figures::many;
use rashomon_harness::results::Results;
use rashomon_report::internal::summary::campaign::short;
use rashomon_report::internal::summary::hunt::{elapsed, reproduction_rate};
use rashomon_search::hunt::scheduler::executor::Progress;
use rashomon_search::triage::record::Cell;

use super::format_summary::format_progress;
use crate::cli::shared::live_run::print_new_warnings;

/// Progress display of a hunt: one line for each event.
pub(super) struct HuntProgress;

impl Observer for HuntProgress {
    fn live_run_checked(&self, cell: &Cell, results: &Results) {
        print_new_warnings(results, cell.is_hunt());
    }

    fn save_failed(&self, message: &str) {
        print_stderr!("warning: {message}");
    }

    fn hunt_progressed(&self, progress: Progress<'_>) {
        match progress {
            Progress::Dropped(part, why) => status!("note: not testing {part}: {}", short(why)),
            Progress::Run(record, _) if record.untested => {}
            Progress::Run(record, setup) => {
                let (word, nodes) = (record.ending.as_str(), many(setup.nodes.into(), "node"));
                // The summary explains a violation.
                let what =
                    record.kind.as_ref().map_or_else(|| short(&record.why), ToString::to_string);
                status!("{word:10} {} on {nodes}: {what}", setup.workload);
            }
            Progress::Status(left, [runs, bugs], covered) => {
                status!("{}", format_progress(left, runs, bugs, covered));
            }
            Progress::Minimising(title, time) => {
                status!("minimising for at most {}: {}", elapsed(time.as_secs_f64()), short(title));
            }
            Progress::Reproduced(title, minimised) => {
                let rate = reproduction_rate(minimised.reproduced, minimised.runs);
                status!(
                    "{}; {rate}: {}",
                    many(minimised.timeline.lines().len(), "step"),
                    short(title)
                );
            }
        }
    }
}
