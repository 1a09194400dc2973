//! Measures how much cluster time a search needs to find each planted bug, in the simulator.
//! `benches/README.md` gives the method and the results.

use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use rashomon_checker::VerdictKind;
use rashomon_harness::internal::planning::request::{Nemesis, Request};
use rashomon_harness::system::Unsuitable;
use rashomon_nemesis::internal::language::duration::parse_duration;
use rashomon_nemesis::{FaultKind, FaultKinds};
use rashomon_search::hunt::outcome::Outcome;
use rashomon_search::hunt::scheduler::stores::Stores;
use rashomon_search::hunt::search_space::Finder;
use rashomon_search::hunt::state::Hunt;
use rashomon_search::triage::record::{Cell, Ending, Record};
use rashomon_simulator::internal::search::hunt::simulate;
use rashomon_stores::internal::catalogue::Store;
use rashomon_stores::internal::mutant::{BugSymptom, Mutant};
use rashomon_systems::internal::builtin::system::Builtin;
use rashomon_systems::internal::registry;
use rayon::prelude::*;

#[derive(Parser)]
struct Arguments {
    /// The planted bugs to search for
    #[arg(value_enum, default_value_t = Set::Tuning)]
    set: Set,
    #[arg(long, value_enum, default_value_t = Search::Hunt)]
    search: Search,
    /// Number of searches for each bug
    #[arg(long, default_value_t = 3)]
    seeds: u64,
    /// The seed of the first search
    #[arg(long, default_value_t = 1)]
    first_seed: u64,
    /// Cluster time after which a search gives up
    #[arg(long, default_value = "10m", value_parser = parse_duration)]
    limit: Duration,
    /// Print the times of each bug. Do not read those of the scored half while you tune the search
    #[arg(long)]
    details: bool,
    /// Passed by Cargo
    #[arg(long, hide = true)]
    bench: bool,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Set {
    /// The half of the bugs that clients can see on which the search is tuned
    Tuning,
    /// The other half
    Scored,
    /// The harmless changes, of which none may be found
    Controls,
}

#[derive(Clone, Copy, ValueEnum)]
enum Search {
    /// `rashomon hunt`
    Hunt,
    /// `rashomon test --nemesis all`, repeated
    Test,
}

/// Returns the set of `mutant`, or `None` if only an invariant can show it.
fn set_of(mutant: &Mutant) -> Option<Set> {
    let fnv = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    let is_odd = mutant.name.bytes().fold(0x811c_9dc5, fnv).count_ones() % 2 == 1;
    match mutant.shows {
        BugSymptom::Invariant(_) => None,
        BugSymptom::Nothing(_) => Some(Set::Controls),
        _ => Some(if is_odd { Set::Scored } else { Set::Tuning }),
    }
}

/// Returns the cluster time in seconds after which the search found a violation, and the violation.
fn search(arguments: &Arguments, store: Store, bug: &str, seed: u64) -> Option<(f64, String)> {
    let find: Finder = |name| registry::find(name).map_err(|it| Unsuitable(it.to_string()));
    let stores = Stores::of(Arc::new(Builtin(store)), Some(bug), find).expect("no variants");
    let space = stores.space(None).expect("a built-in store can be hunted");
    let (mut hunt, mut elapsed) = (Hunt::default(), 0.0);
    let choices = space.choices();
    for seed in seed * 1_000_000.. {
        let trial = matches!(arguments.search, Search::Hunt).then(|| hunt.trial(&space, seed));
        let mut request = Request::default();
        (request.bug, request.seed) = (Some(bug.to_owned()), Some(seed));
        request.nemesis = Some(Nemesis::Kinds(FaultKinds(FaultKind::ALL.into())));
        let plan = match &trial {
            Some(it) => find(&it.setup.store).and_then(|system| it.plan(&*system, Some(bug))),
            None => request.plan(stores.own()),
        };
        let plan = plan.expect("the run fits the store");
        let run = simulate(&plan).expect("the run can be simulated");
        let (results, seconds) = (&run.judged.results, run.recorded.virtual_ns as f64 / 1e9);
        elapsed += seconds;
        if elapsed > arguments.limit.as_secs_f64() {
            break;
        }
        if results.verdict == VerdictKind::Violation {
            return Some((elapsed, format!("seed {seed}: {}", results.why)));
        }
        if let Some(trial) = trial {
            let mut record = Record::of(&Cell::of(&plan), results);
            record.seconds = seconds;
            assert_ne!(record.ending, Ending::Violation);
            let outcome = Outcome::of_simulation(&trial.timeline, &run.judged);
            hunt.add(hunt.entry(record, (trial, outcome), Vec::new(), &choices));
        }
    }
    None
}

fn main() {
    let arguments = Arguments::parse();
    let of_store =
        |store: &Store| Vec::from_iter(store.mutants().map(|it| (store.with_settings_for(it), it)));
    let mut bugs = Vec::from_iter(Store::ALL.iter().flat_map(of_store));
    bugs.retain(|(_, mutant)| set_of(mutant) == Some(arguments.set));
    let seeds = arguments.first_seed..arguments.first_seed + arguments.seeds;
    // Bugs that shared their seeds would be found or missed together.
    let search_all = |(index, (store, mutant)): (usize, &(Store, &Mutant))| {
        let own = seeds.clone().map(|seed| 1_000 * seed + index as u64);
        Vec::from_iter(own.map(|seed| search(&arguments, *store, mutant.name, seed)))
    };
    let found: Vec<_> = bugs.par_iter().enumerate().map(search_all).collect();
    for ((store, mutant), found) in bugs.iter().zip(&found) {
        let mut line = format!("{:10}{:32}", store.name(), mutant.name);
        for found in found {
            let _ = match found {
                Some((_, why)) if arguments.set == Set::Controls => write!(line, " ALARM, {why}"),
                Some((seconds, _)) => write!(line, "{seconds:7.1}"),
                None => write!(line, "{:>7}", "-"),
            };
        }
        if arguments.details || line.contains("ALARM") {
            println!("{line}");
        }
    }
    let time = |found: &Option<(f64, String)>| found.as_ref().map_or(f64::INFINITY, |it| it.0);
    let mut times = Vec::from_iter(found.iter().flatten().map(time));
    times.sort_by(f64::total_cmp);
    let limit = arguments.limit.as_secs_f64();
    print!("{} bugs, {} seeds; found within", bugs.len(), arguments.seeds);
    for within in [10.0, 60.0, 600.0].into_iter().filter(|it| *it < limit).chain([limit]) {
        let share = times.partition_point(|it| *it <= within) as f64 / times.len() as f64;
        print!(" {within} s: {:.0}%;", 100.0 * share);
    }
    // A miss counts as twice the limit.
    let logs = times.iter().map(|it| it.min(2.0 * limit).ln());
    let mean = (logs.sum::<f64>() / times.len() as f64).exp();
    println!(" median {:.1} s; geometric mean {mean:.1} s", times[times.len() / 2]);
}
