//! Progress display of a campaign: a live table on a terminal, or periodic lines otherwise.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use parking_lot::Mutex;
use rashomon_campaign::internal::runner::Observer;
use rashomon_checker::internal::common::text::one_line;
use rashomon_harness::internal::text::figures::{count, many};
use rashomon_harness::results::Results;
use rashomon_report::internal::summary::campaign::{short, table};
use rashomon_search::campaign::plan::{Part, Plan, Shard};
use rashomon_search::campaign::summary::{Counts, Row};
use rashomon_search::triage::record::{Cell, Ending, Record};

use crate::cli::for_display;
use crate::cli::shared::live_run::print_new_warnings;
use crate::cli::shared::progress::progress_bar;

/// Interval between progress lines when standard error is not a terminal.
const PROGRESS_LINE_INTERVAL: Duration = Duration::from_secs(15);

/// Progress display of a campaign.
pub(super) struct Progress {
    bar: ProgressBar,
    state: Mutex<ProgressState>,
}

struct ProgressState {
    cells: Vec<Row>,
    planned: u64,
    /// Kinds of failure already reported. Each is printed only once.
    reported: BTreeSet<String>,
    last_printed: Instant,
}

impl Progress {
    /// Prints the campaign's header line and starts the display.
    pub(super) fn begin(plan: &Plan, shard: Shard, directory: Option<&Path>) -> Self {
        let planned = plan.runs_in(shard);
        let part = if shard == Shard::WHOLE { String::new() } else { format!(", shard {shard}") };
        let seeds = match plan.first == plan.last {
            true => format!("seed {}", plan.first),
            false => format!("seeds {}..{}", plan.first, plan.last),
        };
        let runs = many(planned as usize, &format!("{} run", plan.manner.as_str()));
        let place =
            directory.map(|path| format!(", in {}", one_line(path.display()))).unwrap_or_default();
        status!("{runs}{part}, {seeds}{place}");
        let bar = progress_bar(planned, "{msg}\n{elapsed:>4} {wide_bar} {pos}/{len}, {eta}");
        bar.enable_steady_tick(Duration::from_millis(500));
        let row =
            |part: &Part| Row { cell: part.cell.clone(), counts: Counts::default(), known: None };
        let cells = plan.parts.iter().map(row).collect();
        let state = ProgressState {
            cells,
            planned,
            reported: BTreeSet::new(),
            last_printed: Instant::now(),
        };
        Progress { bar, state: Mutex::new(state) }
    }
}

impl Observer for Progress {
    /// Counts a run that finished before the campaign was resumed.
    fn run_skipped(&self, record: &Record) {
        let mut state = self.state.lock();
        state.count_run(record);
        self.bar.inc(1);
    }

    /// Counts a finished run, and prints it if it is the first failure of its kind. The summary
    /// explains a violation, and counts the runs that tested nothing.
    fn run_finished(&self, record: &Record) {
        let mut state = self.state.lock();
        state.count_run(record);
        if record.ending != Ending::Valid && !record.untested {
            let (word, system) = (record.ending.as_str(), record.cell.system());
            let kind = record.kind.as_ref().map(ToString::to_string);
            if state.reported.insert(format!("{word} {system} {kind:?}")) {
                let what = kind.unwrap_or_else(|| short(&record.why));
                status!("{word:10} {system}, seed {}: {what}", record.seed);
            }
        }
        if !self.bar.is_hidden() {
            self.bar.set_message(for_display(table(&state.cells)));
            self.bar.inc(1);
        } else if state.last_printed.elapsed() >= PROGRESS_LINE_INTERVAL {
            state.last_printed = Instant::now();
            let sum =
                |of: &dyn Fn(&Counts) -> u64| state.cells.iter().map(|row| of(&row.counts)).sum();
            let (runs, violations): (u64, u64) =
                (sum(&Counts::runs), sum(&|counts| counts.violations));
            let violations = many(violations as usize, "violation");
            status!(
                "{} of {} runs, {violations}",
                count(runs as usize),
                count(state.planned as usize)
            );
        }
    }

    fn all_runs_finished(&self) {
        self.bar.finish_and_clear();
    }

    fn live_run_checked(&self, cell: &Cell, results: &Results) {
        print_new_warnings(results, cell.is_hunt());
    }

    fn save_failed(&self, message: &str) {
        print_stderr!("warning: {message}");
    }
}

impl ProgressState {
    fn count_run(&mut self, record: &Record) {
        if let Some(row) = self.cells.iter_mut().find(|row| row.cell == record.cell) {
            row.counts.count(record.ending);
        }
    }
}
