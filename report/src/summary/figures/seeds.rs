//! The data behind the grid of seeds: the outcome of each run, and the way to its report.
//!
//! The runs of a row usually share their command apart from the seed, so a run needs only one
//! character. What else is known of a run is included as far as there is room, failures first.

use std::cmp::Reverse;
use std::path::Path;

use maud::html;
use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::text::figures::count;
use rashomon_search::campaign::minimised::MinimisedRun;
use rashomon_search::campaign::plan::Part;
use rashomon_search::triage::record::{Ending, Record};
use serde::Serialize;

use super::performance::Performance;
use super::{Run, Runs};
use crate::document::Block;
use crate::document::escape::{relative_url, replace_unsafe_chars};
use crate::run::html::markup::script_safe_json;
use crate::summary::campaign::{report_directory, short};
use crate::summary::entry::{Entry, REPORT_FILE};
use crate::summary::home::{seed_rows, sign_of};

/// Number of cells in the grid.
const CELLS_MAX: usize = 1_000_000;
/// Number of bytes for the cells and the details of runs together.
const BYTES_MAX: usize = 3_200_000;
/// Number of those bytes that links and commands leave for descriptions.
const DESCRIPTION_BYTES_MIN: usize = 600_000;
/// Number of columns that the grid of a running campaign shows at least, if that many are planned.
const RUNNING_COLUMNS_MIN: usize = 100;

/// The input of the page's script.
#[derive(Serialize)]
pub(in crate::summary) struct Grid {
    /// The first seed. It is text, because a number in JavaScript has only 53 bits.
    first: String,
    rows: Vec<GridRow>,
    runs: Vec<Details>,
    /// The number of seeds that have runs but no column.
    #[serde(skip)]
    omitted_seeds: u64,
}

#[derive(Serialize)]
struct GridRow {
    name: String,
    /// One [sign](sign_of) for each seed.
    signs: String,
    command: Option<SharedCommand>,
}

/// The command of every run in a row.
#[derive(Serialize)]
struct SharedCommand {
    before: String,
    after: String,
}

/// What the grid does not tell about a run.
#[derive(Serialize)]
struct Details {
    at: String,
    sign: char,
    #[serde(skip_serializing_if = "Option::is_none")]
    report: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<String>,
    #[serde(flatten)]
    description: Option<Description>,
}

#[derive(Serialize)]
struct Description {
    why: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    permille: Option<u16>,
    /// The median and the 99th percentile, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    latency: Option<[u64; 2]>,
    /// The faults that took effect.
    #[serde(skip_serializing_if = "String::is_empty")]
    faults: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl Grid {
    /// If the campaign `is_running`, the grid also has room for its next seeds.
    pub(in crate::summary) fn of(
        runs: &Runs<'_>,
        kinds: &[Entry],
        plots: &Performance,
        is_running: bool,
    ) -> Self {
        let plan = runs.plan;
        let columns = runs.all.iter().map(|run| run.place.column.saturating_add(1)).max();
        let columns = columns.unwrap_or(1);
        let planned = (plan.last - plan.first).saturating_add(1);
        let wanted = match is_running && !runs.is_hunt() {
            true => planned.min(columns.saturating_mul(2).max(RUNNING_COLUMNS_MIN as u64)),
            false => columns,
        };
        let shown = wanted.min((CELLS_MAX / plan.parts.len().max(1)).max(1) as u64);
        let records = Vec::from_iter(runs.all.iter().map(|run| run.record));
        let mut commands = Vec::from_iter(plan.parts.iter().map(SharedCommand::of));
        for run in &runs.all {
            commands[run.place.row].take_if(|shared| !shared.stands_for(run.record));
        }
        let has_many_faults =
            plan.parts.iter().any(|part| part.cell.faults != plan.parts[0].cell.faults);
        let named_parts = if runs.is_hunt() { 1 } else { 2 + usize::from(has_many_faults) };
        let rows = seed_rows(plan, &records, shown as usize).into_iter().zip(commands);
        let rows = rows.map(|(row, command)| GridRow {
            name: replace_unsafe_chars(&row.name[..named_parts].join(" · ")),
            signs: row.signs,
            command,
        });
        let mut grid = Grid {
            first: plan.first.to_string(),
            rows: rows.collect(),
            runs: Vec::new(),
            omitted_seeds: columns.saturating_sub(shown),
        };
        grid.add_details(runs, kinds, plots);
        grid
    }

    /// Adds each run's link or command, and then its description, until there is no room left.
    fn add_details(&mut self, runs: &Runs<'_>, kinds: &[Entry], plots: &Performance) {
        let mut ranked = Vec::from_iter(&runs.all);
        sort::by(&mut ranked, |run| {
            let is_outlier = plots.outliers.contains(&run.place);
            let is_plotted = plots.plotted.contains(&run.place);
            (!is_outlier, Reverse(run.record.ending), !is_plotted)
        });
        let cells: usize = self.rows.iter().map(|row| row.signs.len()).sum();
        let mut room = BYTES_MAX.saturating_sub(cells + DESCRIPTION_BYTES_MIN);
        let mut all = Vec::new();
        for run in &ranked {
            let details = Details::of(run, runs, kinds, self.rows[run.place.row].command.is_some());
            let size = if details.is_empty() { 0 } else { json_size(&details) };
            let Some(left) = room.checked_sub(size) else { break };
            room = left;
            all.push(details);
        }
        room += DESCRIPTION_BYTES_MIN;
        for (details, run) in all.iter_mut().zip(&ranked) {
            let description = Description::of(run);
            let unpaid = if details.is_empty() { json_size(details) } else { 0 };
            let Some(left) = room.checked_sub(unpaid + json_size(&description)) else { break };
            room = left;
            details.description = Some(description);
        }
        all.retain(|details| !details.is_empty());
        self.runs = all;
    }

    /// Returns the place in which the script draws the grid.
    pub(in crate::summary) fn blocks(&self) -> Vec<Block> {
        let mut blocks = vec![Block::Figure(html! {
            div #grid { p.needs-script { "The grid needs JavaScript. The rest of this page works without it." } }
        })];
        if self.omitted_seeds > 0 {
            let omitted = count(self.omitted_seeds as usize);
            let note = format!(
                "The grid has no room for the last {omitted} seeds. The rest of this page covers them."
            );
            blocks.push(Block::note(note));
        }
        blocks
    }
}

fn json_size(value: &impl Serialize) -> usize {
    script_safe_json(value).len() + ",".len()
}

impl SharedCommand {
    /// Splits the command of `part`, which has the seed 0.
    fn of(part: &Part) -> Option<Self> {
        let (before, after) =
            part.command.rsplit_once(" --seed 0").filter(|_| !part.cell.is_hunt())?;
        Some(SharedCommand { before: format!("{before} --seed "), after: after.to_owned() })
    }

    /// Returns whether this is the command of `record`. A run that panicked has the seed 0 in its own.
    fn stands_for(&self, record: &Record) -> bool {
        let rest = record.command.strip_prefix(&self.before);
        let seed: Option<u64> = rest.and_then(|rest| rest.strip_suffix(&self.after)?.parse().ok());
        seed == Some(record.seed) || seed == Some(0) && record.ending == Ending::Bug
    }
}

impl Details {
    fn of(run: &Run<'_>, runs: &Runs<'_>, kinds: &[Entry], has_shared_command: bool) -> Self {
        let record = run.record;
        // A simulated campaign saves the example of each kind of violation afterwards. The examples
        // of single shards are left out, so that the page does not depend on the sharding.
        let saved_later = || {
            let Record { cell, seed, .. } =
                Some(record).filter(|run| run.ending == Ending::Violation)?;
            let name = report_directory(&cell.system(), &cell.workload, &cell.faults, *seed);
            let examples = kinds.iter().flat_map(|kind| &kind.run);
            let mut whole_runs = examples.map(|run| run.trim_end_matches(MinimisedRun::SUFFIX));
            whole_runs.find(|run| Path::new(run).ends_with(&name)).map(str::to_owned)
        };
        let has_report = |name: &String| {
            runs.find(name).is_some_and(|directory| directory.join(REPORT_FILE).is_file())
        };
        let directory = record.run.clone().or_else(saved_later).filter(has_report);
        let report = directory.map(|name| relative_url(&Path::new(&name).join(REPORT_FILE)));
        let needs_command = report.is_none() && !has_shared_command;
        Details {
            at: run.place.to_string(),
            sign: sign_of(record),
            report,
            command: needs_command.then(|| record.command.clone()),
            description: None,
        }
    }

    fn is_empty(&self) -> bool {
        self.report.is_none() && self.command.is_none() && self.description.is_none()
    }
}

impl Description {
    fn of(run: &Run<'_>) -> Self {
        let measures = run.measures();
        let faults = measures.into_iter().flat_map(|measures| &measures.faults);
        let effective =
            faults.filter(|(_, faults)| faults.effective > 0).map(|(name, _)| name.as_str());
        let latency = measures.and_then(|measures| measures.latency);
        let warnings = measures.into_iter().flat_map(|measures| &measures.warnings);
        Description {
            why: replace_unsafe_chars(&short(&run.record.why)),
            permille: measures.and_then(|measures| measures.available_permille),
            latency: latency.map(|latency| [latency.p50_ns / 1_000, latency.p99_ns / 1_000]),
            faults: replace_unsafe_chars(&Vec::from_iter(effective).join(", ")),
            warnings: warnings.map(|warning| replace_unsafe_chars(&short(&warning.text))).collect(),
        }
    }
}
