//! How a campaign goes: a table that fills on a terminal, and a few lines elsewhere.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use rashomon_harness::campaign::{Counts, Ending, Plan, Record, Row, Shard};
use rashomon_harness::figures::{count, many};
use rashomon_report::campaign::{short, table};

use crate::cli::printable;

/// How often a plain log says how far the campaign is.
const PLAIN_INTERVAL: Duration = Duration::from_secs(15);

/// Shows how a campaign goes.
pub(super) struct Board {
    bar: ProgressBar,
    state: Mutex<State>,
}

struct State {
    cells: Vec<Row>,
    planned: u64,
    /// What has been told of already: the 400th failure of a kind is no news.
    told: BTreeSet<String>,
    last: Instant,
}

impl Board {
    /// Says what is about to be done.
    pub(super) fn begin(plan: &Plan, shard: Shard, directory: &Path) -> Self {
        let planned = plan.runs_in(shard);
        let part = if shard == Shard::WHOLE { String::new() } else { format!(", shard {shard}") };
        let seeds = match plan.first == plan.last {
            true => format!("seed {}", plan.first),
            false => format!("seeds {}..{}", plan.first, plan.last),
        };
        let runs = many(planned as usize, &format!("{} run", plan.manner.as_str()));
        tell!("{runs}{part}, {seeds}, in {}", directory.display());
        let bar = if io::stderr().is_terminal() {
            let style =
                ProgressStyle::with_template("{msg}\n{elapsed:>4} {wide_bar} {pos}/{len}, {eta}");
            let bar = ProgressBar::new(planned);
            bar.set_style(style.expect("the template is well-formed"));
            bar.enable_steady_tick(Duration::from_millis(500));
            bar
        } else {
            ProgressBar::hidden()
        };
        let row = |part: &rashomon_harness::campaign::Part| Row {
            cell: part.cell.clone(),
            counts: Counts::default(),
        };
        let cells = plan.parts.iter().map(row).collect();
        let state = State { cells, planned, told: BTreeSet::new(), last: Instant::now() };
        Board { bar, state: Mutex::new(state) }
    }

    /// Counts a run that was made earlier.
    pub(super) fn known(&self, record: &Record) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.count(record);
        self.bar.inc(1);
    }

    /// Counts a run, and tells of it if nothing like it has been seen.
    pub(super) fn finished(&self, record: &Record) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.count(record);
        if record.ending != Ending::Valid {
            let what = record.kind.as_ref().map_or(String::new(), |kind| format!(" {kind}:"));
            let system = record.cell.system();
            if state.told.insert(format!("{system} {:?}{what}", record.ending)) {
                let (word, seed) = (record.ending.as_str(), record.seed);
                let why = short(&record.why);
                let line = format!("{word:10} {system}, seed {seed}:{what} {why}");
                self.say(&printable(&line));
            }
        }
        if !self.bar.is_hidden() {
            self.bar.set_message(printable(&table(&state.cells)).into_owned());
            self.bar.inc(1);
        } else if state.last.elapsed() >= PLAIN_INTERVAL {
            state.last = Instant::now();
            let sum =
                |of: &dyn Fn(&Counts) -> u64| state.cells.iter().map(|it| of(&it.counts)).sum();
            let (runs, violations): (u64, u64) = (sum(&Counts::runs), sum(&|it| it.violations));
            let violations = many(violations as usize, "violation");
            tell!(
                "{} of {} runs, {violations}",
                count(runs as usize),
                count(state.planned as usize)
            );
        }
    }

    fn say(&self, line: &str) {
        if self.bar.is_hidden() { tell!("{line}") } else { self.bar.println(line) }
    }

    pub(super) fn end(&self) {
        self.bar.finish_and_clear();
    }
}

impl State {
    fn count(&mut self, record: &Record) {
        if let Some(row) = self.cells.iter_mut().find(|row| row.cell == record.cell) {
            row.counts.count(record.ending);
        }
    }
}
