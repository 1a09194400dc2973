//! Tests Rashomon against a reference store, in every pair of their features.
//!
//! | module | purpose |
//! |---|---|
//! | `dimensions`, `faults` | what varies, and which combinations cannot work |
//! | `generator`, `array` | the cells |
//! | `slice` | the cells that the gate runs |
//! | `store`, `commands` | running a cell; the store's Python sources are in `store/` |
//! | `suites` | the store's own tests for each runner, and the verdicts that they must get |
//! | `rules`, `oracle`, `reports` | what every cell must satisfy |
//! | `containers` | the details of images and Compose files, with the same store |
//! | `container_files` | disk faults in containers without a volume |
//! | `secrets` | planting secrets, and searching for them |

mod array;
mod commands;
mod container_files;
mod containers;
mod dimensions;
mod faults;
pub(crate) mod generator;
mod oracle;
mod reports;
mod rules;
mod secrets;
mod slice;
mod store;
mod suites;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::time::Instant;
use std::{env, thread};

use crate::support::Need;
use array::{CELLS, Cell, DIMENSIONS};
use generator::matches;
use rules::Outcome;
use store::Programs;

/// Selects the cells to run: `all`, or numbers, ranges and conditions, as in `7,20..30` or
/// `fault=kill|pause bug=none`. Default: `all`.
const SELECTION: &str = "RASHOMON_CELLS";
/// Names the binary to test. Default: the one that Cargo built.
const BINARY: &str = "RASHOMON_CELLS_BINARY";
/// Names a directory that receives a copy of the files of each failed cell.
const KEEP: &str = "RASHOMON_CELLS_KEEP";
/// Sets the number of cells that run at once.
const JOBS: &str = "RASHOMON_CELLS_JOBS";

/// The percentage of the testable cells with a correct store that must be VALID.
const VALID_PERCENT_MIN: usize = 60;
/// The percentage of the testable cells with a bug that must show it.
const SHOWN_PERCENT_MIN: usize = 20;
/// A cell mostly waits, so several can share a CPU.
const JOBS_PER_CPU: usize = 3;
const JOBS_MAX: usize = 16;

#[test]
#[ignore = "slow tier: .ci/slow array"]
fn cells_satisfy_the_rules() {
    let Some(programs) = Programs::shared() else { return };
    let selection = env::var(SELECTION).unwrap_or_else(|_| "all".to_owned());
    let mut cells = select(&selection);
    assert!(!cells.is_empty(), "{SELECTION} selects none of the {} cells", CELLS.len());
    if !rashomon_prerequisite::has(&[Need::Disks]) {
        cells.retain(|cell| cell.is("user=ordinary"));
    }
    cells.retain(|cell| suites::can_run(cell));
    let outcomes = run_all(&cells, &programs);
    let failed = outcomes.iter().filter(|(_, outcome)| !outcome.failures.is_empty());
    let mut failures: Vec<String> = failed
        .map(|(cell, outcome)| {
            let command = format!(
                "{SELECTION}={} cargo test --test suite covering::cells -- --ignored",
                cell.number
            );
            format!("FAILED {cell}\nrepeat: {command}\n{}", outcome.failures.join("\n"))
        })
        .collect();
    if selection == "all" {
        failures.extend(too_little_evidence(&outcomes));
        failures.extend(values_without_evidence(&outcomes));
    }
    let (count, total) = (failures.len(), cells.len());
    assert!(failures.is_empty(), "{}\n{count} failures in {total} cells", failures.join("\n\n"));
}

fn select(selection: &str) -> Vec<&'static Cell> {
    let number = |text: &str| -> usize {
        text.parse().unwrap_or_else(|_| panic!("{SELECTION}: {text:?} is not a cell's number"))
    };
    let is_selected = |cell: &Cell, word: &str| match word {
        "all" => true,
        _ if word.contains('=') => cell.is(word),
        _ => word.split(',').any(|range| {
            let (first, last) = range.split_once("..").unwrap_or((range, range));
            (number(first)..=number(last)).contains(&cell.number)
        }),
    };
    CELLS
        .iter()
        .filter(|it| selection.split_whitespace().all(|word| is_selected(it, word)))
        .collect()
}

/// Runs `cell`, and reports a panic as one of its failures.
fn run_cell(cell: &Cell, programs: &Programs) -> Outcome {
    let outcome = catch_unwind(AssertUnwindSafe(|| rules::run_cell(cell, programs)));
    outcome.unwrap_or_else(|panic| {
        let message = panic.downcast_ref::<String>().map_or("a panic", String::as_str);
        Outcome { failures: vec![message.to_owned()], ..Outcome::default() }
    })
}

fn run_all<'a>(cells: &[&'a Cell], programs: &Programs) -> Vec<(&'a Cell, Outcome)> {
    let cpus = thread::available_parallelism().map_or(1, usize::from);
    let jobs = env::var(JOBS).map(|it| it.parse().expect("a number of jobs"));
    let (waiting, outcomes) = (Mutex::new(cells.iter()), Mutex::new(Vec::new()));
    let next = || waiting.lock().unwrap().next().copied();
    let work = || {
        while let Some(cell) = next() {
            let started = Instant::now();
            let outcome = run_cell(cell, programs);
            let status = if outcome.failures.is_empty() { "passed" } else { "failed" };
            println!("{status} in {:.1?}, {cell}\n   {}", started.elapsed(), outcome.summary);
            outcomes.lock().unwrap().push((cell, outcome));
        }
    };
    thread::scope(|scope| {
        for _ in 0..jobs.clone().unwrap_or((JOBS_PER_CPU * cpus).min(JOBS_MAX)) {
            scope.spawn(work);
        }
    });
    let mut outcomes = outcomes.into_inner().unwrap();
    outcomes.sort_by_key(|(cell, _)| cell.number);
    outcomes
}

/// Returns, for each cell that matches `pattern` and has no obstacle, whether it gave positive
/// evidence: a correct store was VALID, or a bug showed in the history.
fn evidence(outcomes: &[(&Cell, Outcome)], pattern: &str) -> Vec<bool> {
    let cells = outcomes.iter().filter(|(cell, _)| cell.is(pattern) && cell.obstacles().is_empty());
    cells.map(|(cell, it)| if cell.is("bug=none") { it.is_valid } else { it.shows_bug }).collect()
}

/// UNKNOWN breaks no rule, so this check keeps the array from passing without verdicts.
fn too_little_evidence(outcomes: &[(&Cell, Outcome)]) -> Vec<String> {
    let kinds = [
        ("bug=none", "were VALID", VALID_PERCENT_MIN),
        ("bug=!none", "showed their bug", SHOWN_PERCENT_MIN),
    ];
    let shortfall = |(pattern, what, percent): (&str, &str, usize)| {
        let evidence = evidence(outcomes, pattern);
        let count = evidence.iter().filter(|it| **it).count();
        let text = format!("{count} of {} testable cells with {pattern} {what}", evidence.len());
        println!("{text}");
        (100 * count < percent * evidence.len()).then(|| format!("only {text}"))
    };
    kinds.into_iter().filter_map(shortfall).collect()
}

/// Lists the values that were never part of a VALID run, and the bugs that never showed.
fn values_without_evidence(outcomes: &[(&Cell, Outcome)]) -> Vec<String> {
    let patterns = DIMENSIONS.iter().flat_map(|dimension| {
        let others = if dimension.name == "bug" { "" } else { " bug=none" };
        let (name, scope) = (dimension.name, dimension.scope);
        dimension.values.iter().map(move |value| format!("{name}={value}{others} {scope}"))
    });
    let lacks_evidence = |pattern: &String| {
        let evidence = evidence(outcomes, pattern);
        !evidence.is_empty() && !evidence.contains(&true)
    };
    patterns.filter(lacks_evidence).map(|it| format!("no cell with {it} gave evidence")).collect()
}

#[test]
fn every_pair_occurs_where_nothing_masks_it() {
    let masks = array::masks();
    let is_masked = |cell: &Cell| masks.iter().any(|mask| matches(&cell.row, mask));
    let unmasked: Vec<&Cell> = CELLS.iter().filter(|cell| !is_masked(cell)).collect();
    for pair in array::required() {
        let Some(cell) = CELLS.iter().find(|cell| matches(&cell.row, &pair)) else {
            panic!("no cell has {pair:?}");
        };
        if unmasked.iter().any(|cell| matches(&cell.row, &pair)) {
            continue;
        }
        // The pair must be masked by itself, whatever the other values are.
        for other in unmasked.iter().take(20) {
            let mut row = other.row.clone();
            pair.iter().for_each(|(dimension, _)| row[*dimension] = cell.row[*dimension]);
            assert!(
                is_masked(&Cell { number: 0, row, stretch: 1 }),
                "{pair:?} is masked in {cell}"
            );
        }
    }
    // The pairs are listed again here, without the generator's code.
    for (first, one) in DIMENSIONS.iter().enumerate() {
        for (second, other) in DIMENSIONS.iter().enumerate().take(first) {
            let Some(scope) = dimensions::scope_of_pairs(one, other) else { continue };
            let scope = array::pattern(scope);
            let cells = CELLS.iter().filter(|cell| matches(&cell.row, &scope));
            let family =
                |cell: &Cell| (&one.families[cell.row[first]], &other.families[cell.row[second]]);
            let seen: std::collections::BTreeSet<_> = cells.map(family).collect();
            for pair in one.families.iter().flat_map(|a| other.families.iter().map(move |b| (a, b)))
            {
                assert!(seen.contains(&pair), "{} and {} lack {pair:?}", one.name, other.name);
            }
        }
    }
    println!("{} cells, of which {} have no bug or obstacle", CELLS.len(), unmasked.len());
}
