//! Finds the histories on which the cost of a check grows faster than their length.
//!
//! `cargo bench -p rashomon-checker --bench growth -- [FILTER]...` checks each cell of `cases.rs` at
//! N and at 10 N operations. `RASHOMON_BENCH_MAX` sets 10 N (default 20,000). The benchmark fails on
//! a wrong verdict, and on a cell that `judge.rs` flags unless it is [known to be slow](SLOW_CELLS).

mod cases;
mod cell;
mod collections;
mod guarantees;
mod isolation;
mod judge;
mod measure;
mod models;
mod script;
#[path = "../../tests/support/txn_store.rs"]
mod txn_store;

use std::cell::OnceCell;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{env, fs, io};

use clap::Parser;
use tempfile::NamedTempFile;

use cases::Enumeration;
use cell::{Case, Omission};
use judge::{CellResult, Size};

/// The cells that may be flagged: a filter, and the reason.
const SLOW_CELLS: &[(&str, &str)] = &[
    ("model/stack/many-repeats/", "repeated items make the check NP-complete"),
    ("queue/timeouts-2/late$", "the proof needs an item for each removal that timed out"),
    ("txn/predicates/*/clients-50/late$", AMBIGUOUS_READS),
    ("txn/predicates/causal/timeouts-2/", AMBIGUOUS_READS),
    ("txn/predicates+*/rw-register/baseline/", AMBIGUOUS_READS),
    (
        "txn/registers+permitted-stale-reads/serializable/one-key/",
        "without real time, the order of versions needs a search",
    ),
    ("model/etcd/many-keys/", "each state is a tree of all keys"),
    ("guarantee/registers/sequential/*/late$", MINIMISING),
    ("guarantee/registers/causal/*/late$", MINIMISING),
];
const AMBIGUOUS_READS: &str = "a key that a predicate read omits may have any of many versions";
const MINIMISING: &str = "minimising a late violation repeats the check";

/// After a history has exceeded the time limit this often, its other cells are flagged without being
/// measured. A filter that selects them alone measures them.
const MAX_OVER_LIMIT_PER_CASE: usize = 2;

/// Measure how the cost of each check grows, and flag the cliffs
#[derive(Parser)]
struct Arguments {
    /// Select the cells whose names contain one of these. `*` matches any text, and a final `$` the
    /// end of the name
    filters: Vec<String>,
    /// CPU seconds after which a check is ended and flagged
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..))]
    limit: u64,
    /// Print only the cells that are flagged or wrong
    #[arg(long)]
    flagged: bool,
    /// List the cells, and those that are left out, without measuring them
    #[arg(long)]
    list: bool,
    /// Write each cell's larger history, and its flags for `rashomon check`, into this directory
    /// without measuring it
    #[arg(long, value_name = "DIRECTORY")]
    write: Option<PathBuf>,
    /// Passed by `cargo bench`, but not by `cargo test --benches`
    #[arg(long, hide = true, overrides_with = "bench")]
    bench: bool,
}

impl Arguments {
    fn selects(&self, name: &str) -> bool {
        self.filters.is_empty() || self.filters.iter().any(|filter| matches(filter, name))
    }
}

#[derive(Default)]
struct Tally {
    cells: usize,
    flagged: usize,
    known: usize,
    wrong: usize,
}

fn main() -> io::Result<ExitCode> {
    let words: Vec<String> = env::args().skip(1).collect();
    if let [flag, request] = &words[..]
        && flag == measure::CHILD_FLAG
    {
        measure::serve(request);
        return Ok(ExitCode::SUCCESS);
    }
    // `cargo test --benches` passes no `--bench`, and must not take minutes.
    if !words.iter().any(|word| word == "--bench") {
        return Ok(ExitCode::SUCCESS);
    }
    let arguments = Arguments::parse();
    let Ok(largest) = env::var("RASHOMON_BENCH_MAX").map_or(Ok(20_000), |text| text.parse()) else {
        eprintln!("RASHOMON_BENCH_MAX must be a number of operations, such as 20000");
        return Ok(ExitCode::FAILURE);
    };
    let Enumeration { mut cases, omissions } = Enumeration::new();
    for case in &mut cases {
        let mut selected = case.requirements.clone();
        selected.retain(|requirement| arguments.selects(&case.cell_name(requirement)));
        case.requirements = selected;
    }
    cases.retain(|case| !case.requirements.is_empty());
    if arguments.list {
        list_cells(&cases, &omissions, &arguments);
    } else if cases.is_empty() {
        eprintln!("no cell matches the filters; --list shows the names");
        return Ok(ExitCode::FAILURE);
    } else if let Some(directory) = &arguments.write {
        write_cells(&cases, largest, directory)?;
    } else {
        println!("{:76} {:>15} {:>13}", format!("N = {}", largest / 10), "CPU seconds", "MiB");
        let mut tally = Tally::default();
        cases.iter().for_each(|case| run_case(case, largest, &arguments, &mut tally));
        let Tally { cells, flagged, known, wrong } = tally;
        println!("{cells} cells: {wrong} wrong, {flagged} flagged, {known} known to be slow");
        if wrong + flagged > 0 {
            return Ok(ExitCode::FAILURE);
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns whether `name` contains the parts of `filter` between its `*`s, in order.
fn matches(filter: &str, name: &str) -> bool {
    let terminated = format!("{name}$");
    let mut parts = filter.split('*');
    parts.try_fold(&*terminated, |rest, part| Some(rest.split_once(part)?.1)).is_some()
}

fn list_cells(cases: &[Case], omissions: &[Omission], arguments: &Arguments) {
    for case in cases {
        for requirement in &case.requirements {
            println!("{}", case.cell_name(requirement));
        }
    }
    for Omission { family, requirement, variation, reason } in omissions {
        let name = format!("{family}/{}/{}", requirement.name(), variation.name());
        if arguments.selects(&name) {
            println!("{name} is left out: {reason}");
        }
    }
}

fn write_cells(cases: &[Case], operations: usize, directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    for case in cases {
        let history = (case.generate)(operations);
        for requirement in &case.requirements {
            let stem = directory.join(case.cell_name(requirement).replace('/', "_"));
            let (file, flag) = (stem.with_extension("history"), requirement.flag());
            fs::write(&file, &history)?;
            fs::write(stem.with_extension("flags"), format!("{flag}\n"))?;
            println!("rashomon check {flag} {}", file.display());
        }
    }
    Ok(())
}

/// Measures and prints the cells of `case`, which share one file of each size.
fn run_case(case: &Case, largest: usize, arguments: &Arguments, tally: &mut Tally) {
    let files = [OnceCell::new(), OnceCell::new()];
    let file_of = |size: Size| {
        files[size as usize].get_or_init(|| {
            let operations = [largest / 10, largest][size as usize];
            let file = NamedTempFile::new().expect("a temporary file can be created");
            fs::write(&file, (case.generate)(operations)).expect("the history can be written");
            file
        })
    };
    let mut over_limit = 0;
    for requirement in &case.requirements {
        let result = if over_limit < MAX_OVER_LIMIT_PER_CASE {
            judge::judge(case.expected, &|size| {
                let file = file_of(size).path();
                measure::in_child_process(requirement, case.expected, file, arguments.limit)
            })
        } else {
            let flag = "not measured: other cells of this history are over the time limit";
            CellResult { flags: vec![flag.to_owned()], ..CellResult::default() }
        };
        over_limit += usize::from(result.is_over_limit);
        let name = case.cell_name(requirement);
        let remark = tally.count(&name, &result);
        if !(arguments.flagged && remark.is_empty()) {
            println!("{}", format!("{name:76} {}  {remark}", format_costs(&result)).trim_end());
        }
    }
}

impl Tally {
    /// Counts the cell `name`, and returns the remark for its row. That is empty if the cell passed.
    fn count(&mut self, name: &str, result: &CellResult) -> String {
        self.cells += 1;
        let flags = result.flags.join("; ");
        if let Some(wrong) = &result.wrong {
            self.wrong += 1;
            format!("WRONG: {wrong}")
        } else if flags.is_empty() {
            flags
        } else if let Some((_, reason)) = SLOW_CELLS.iter().find(|(slow, _)| matches(slow, name)) {
            self.known += 1;
            format!("known: {flags} ({reason})")
        } else {
            self.flagged += 1;
            format!("FLAGGED: {flags}")
        }
    }
}

fn format_costs(result: &CellResult) -> String {
    let [small, large] = [0, 1].map(|size| result.measurements.get(size));
    let [small_time, large_time] = [small, large]
        .map(|check| check.map_or("-".to_owned(), |check| format!("{:.3}", check.seconds)));
    let [small_memory, large_memory] = [small, large]
        .map(|check| check.map_or("-".to_owned(), |check| format!("{:.0}", check.mebibytes)));
    format!("{small_time:>7} {large_time:>7} {small_memory:>6} {large_memory:>6}")
}
