//! Compares every engine with a brute-force linearizability check on random small histories:
//! `cargo run --release -p rashomon-checker --example fuzz -- --cases 1000000`.
//!
//! The generators are shared with the tests. They produce several clients, crashed and failed
//! operations, equal timestamps, corrupted results, and both unique and repeated values. Every
//! engine must agree with the brute-force search on the verdict and on the first operation that
//! cannot be linearized. Every witness is verified. For a sample of the violations, the proof and
//! the minimality of the counterexample are verified too. A panic counts as a disagreement.
//!
//! Random state machines stand in for user-defined models. All of their explanations are verified.
//!
//! A disagreement is printed with the seed that reproduces it, and the exit code is 1.

#[path = "../tests/support/judge.rs"]
mod judge;
#[path = "../tests/support/machines.rs"]
mod machines;
#[path = "../tests/support/structures.rs"]
mod structures;
#[path = "../tests/support/mod.rs"]
mod support;
#[path = "../tests/support/unique.rs"]
mod unique;

use std::collections::BTreeMap;
use std::fmt;
use std::panic::{self, AssertUnwindSafe};
use std::process::ExitCode;
use std::str::FromStr;
use std::time::Instant;

use clap::Parser;
use rashomon_checker::internal::engines::brute;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::model::problem::Engine;
use rashomon_checker::verdict::Limit;
use rashomon_checker::{History, Options};
use rayon::prelude::*;

use judge::{Ruling, hold, rule};
use structures::{STRUCTURES, Structure, structure};
use support::{WORKLOADS, Workload, history};
use unique::{Unique, unique};

/// A history generator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Generator {
    /// Written values repeat.
    Repeated(Workload),
    /// Written values are mostly unique.
    Unique(Unique),
    Structure(Structure),
}

impl Generator {
    fn all() -> Vec<Generator> {
        use Unique::{CasRegister, KvList, KvText, KvWhole, Register};
        let unique = [Register, CasRegister, KvWhole, KvText, KvList].map(Generator::Unique);
        let repeated = WORKLOADS.into_iter().map(Generator::Repeated);
        repeated.chain(unique).chain(STRUCTURES.into_iter().map(Generator::Structure)).collect()
    }

    /// Generates a history, and returns it with its model's name and options.
    fn generate(self, seed: u64) -> (History, &'static str) {
        // Vary the size, because the largest histories dominate the brute-force time.
        let max = brute::LIMIT - (seed % 3) as usize;
        match self {
            Generator::Repeated(workload) => {
                let (history, mut rng) = history(workload, seed, max);
                (history, workload.model(&mut rng))
            }
            Generator::Unique(object) => {
                let (history, mut rng) = unique(object, seed, max);
                (history, object.model(&mut rng))
            }
            Generator::Structure(object_type) => structure(object_type, seed, max),
        }
    }

    /// Returns the model's name without options.
    fn model(self) -> &'static str {
        let (_, name) = self.generate(0);
        name.parse::<Model>().map_or(name, |model| model.name())
    }
}

impl fmt::Display for Generator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (family, name) = match self {
            Generator::Repeated(workload) => ("repeated", format!("{workload:?}")),
            Generator::Unique(object) => ("unique", format!("{object:?}")),
            Generator::Structure(family) => ("structure", format!("{family:?}")),
        };
        f.pad(&format!("{name} ({family})"))
    }
}

/// The engine configuration with which a history is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EngineConfig {
    /// The checker selects its algorithms automatically.
    Automatic,
    /// Only this engine is used.
    Only(Engine),
    /// All keys are checked as one object.
    Unpartitioned,
}

impl EngineConfig {
    const ALL: [EngineConfig; 6] = [
        EngineConfig::Automatic,
        EngineConfig::Only(Engine::Zones),
        EngineConfig::Only(Engine::Elements),
        EngineConfig::Only(Engine::Lazy),
        EngineConfig::Only(Engine::General),
        EngineConfig::Unpartitioned,
    ];

    fn as_str(self) -> &'static str {
        match self {
            EngineConfig::Automatic => "chosen",
            EngineConfig::Only(engine) => engine.as_str(),
            EngineConfig::Unpartitioned => "joined",
        }
    }

    /// Returns the checker's options. The checker minimises counterexamples only if `explain` is
    /// set.
    fn options(self, explain: bool) -> Options {
        let defaults = Options::default();
        let engine = if let EngineConfig::Only(engine) = self { Some(engine) } else { None };
        Options {
            engine,
            partition: self != EngineConfig::Unpartitioned,
            explanation_limit: if explain { defaults.explanation_limit } else { Limit::Steps(0) },
            ..defaults
        }
    }
}

impl FromStr for EngineConfig {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let strategy = EngineConfig::ALL.into_iter().find(|strategy| strategy.as_str() == name);
        strategy.ok_or_else(|| format!("unknown engine `{name}`"))
    }
}

/// Compare every engine with a brute-force linearizability check
#[derive(Debug, Parser)]
struct Arguments {
    /// Number of histories per generator
    #[arg(long, default_value_t = 10_000)]
    cases: u64,
    /// Use only this engine: chosen (automatic), zones, elements, lazy, general, or joined (all
    /// keys as one object)
    #[arg(long = "engine")]
    engines: Vec<EngineConfig>,
    /// Use only this model, such as register or kv; `own` selects random user-defined models
    #[arg(long)]
    model: Option<String>,
    /// First seed; combine with --cases 1 to reproduce a disagreement
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Verify the explanation for every Nth seed
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..))]
    explain: u64,
}

/// The `--model` value that selects random user-defined models.
const USER_MODELS: &str = "own";

/// Outcome counts for one engine configuration.
#[derive(Clone, Copy, Debug, Default)]
struct OutcomeCounts {
    cases: u64,
    applicable: u64,
    valid: u64,
    invalid: u64,
    explained: u64,
    disagreements: u64,
}

impl OutcomeCounts {
    fn merge_counts(self, other: OutcomeCounts) -> OutcomeCounts {
        OutcomeCounts {
            cases: self.cases + other.cases,
            applicable: self.applicable + other.applicable,
            valid: self.valid + other.valid,
            invalid: self.invalid + other.invalid,
            explained: self.explained + other.explained,
            disagreements: self.disagreements + other.disagreements,
        }
    }
}

type CountsByConfig = BTreeMap<EngineConfig, OutcomeCounts>;

/// Checks one history with every requested engine configuration.
fn check_history(generator: Generator, seed: u64, arguments: &Arguments) -> CountsByConfig {
    let (history, name) = generator.generate(seed);
    let model: Model = name.parse().expect(name);
    let expected = rule(&history, &model);
    let decide = |&strategy: &EngineConfig| {
        let explain = seed.is_multiple_of(arguments.explain);
        let context = format!("{generator} seed {seed} as {name}, {}", strategy.as_str());
        let result = panic::catch_unwind(AssertUnwindSafe(|| {
            hold(&history, &model, &strategy.options(explain), &expected, &context)
        }));
        (strategy, to_counts(result.ok(), explain, &expected))
    };
    let strategies =
        if arguments.engines.is_empty() { &EngineConfig::ALL[..] } else { &arguments.engines };
    strategies.iter().map(decide).collect()
}

/// Returns the outcome counts of a single check. `result` is `None` if the engine disagreed with
/// the brute-force search, and `Some(None)` if the engine does not support the history.
fn to_counts(result: Option<Option<bool>>, explain: bool, expected: &Ruling) -> OutcomeCounts {
    let one = OutcomeCounts { cases: 1, ..OutcomeCounts::default() };
    match result {
        None => OutcomeCounts { disagreements: 1, ..one },
        Some(None) => one,
        Some(Some(_)) if expected.linearizable => OutcomeCounts { applicable: 1, valid: 1, ..one },
        Some(Some(_)) => {
            OutcomeCounts { applicable: 1, invalid: 1, explained: u64::from(explain), ..one }
        }
    }
}

/// Checks one history of a random user-defined model.
fn check_user_model(seed: u64) -> OutcomeCounts {
    let one = OutcomeCounts { cases: 1, ..OutcomeCounts::default() };
    match panic::catch_unwind(|| machines::hold(seed)) {
        Err(_) => OutcomeCounts { disagreements: 1, ..one },
        Ok(true) => OutcomeCounts { applicable: 1, valid: 1, ..one },
        Ok(false) => OutcomeCounts { applicable: 1, invalid: 1, explained: 1, ..one },
    }
}

fn print_row(generator: &dyn fmt::Display, engine: &str, counts: &OutcomeCounts) {
    println!(
        "{generator:25} {engine:9} {:>9} {:>10} {:>9} {:>9} {:>9} {:>13}",
        counts.cases,
        counts.applicable,
        counts.valid,
        counts.invalid,
        counts.explained,
        counts.disagreements
    );
}

fn merge_counts(mut one: CountsByConfig, other: CountsByConfig) -> CountsByConfig {
    for (strategy, counts) in other {
        let joined = one.entry(strategy).or_default();
        *joined = joined.merge_counts(counts);
    }
    one
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let mut generators = Generator::all();
    generators.retain(|generator| {
        arguments.model.as_ref().is_none_or(|model| generator.model() == model)
    });
    let with_user_models = arguments.model.as_ref().is_none_or(|model| model == USER_MODELS);
    if generators.is_empty() && !with_user_models {
        eprintln!("error: no histories are generated for this model");
        return ExitCode::from(2);
    }
    // The panic message contains the history, so omit the backtrace.
    panic::set_hook(Box::new(|panic| eprintln!("DISAGREEMENT {panic}")));
    println!(
        "{:25} {:9} {:>9} {:>10} {:>9} {:>9} {:>9} {:>13}",
        "model", "engine", "cases", "applicable", "valid", "invalid", "explained", "disagreements"
    );
    let started = Instant::now();
    let mut total = OutcomeCounts::default();
    for generator in generators {
        let seeds = arguments.seed..arguments.seed.saturating_add(arguments.cases);
        let table = seeds
            .into_par_iter()
            .map(|seed| check_history(generator, seed, &arguments))
            .reduce(CountsByConfig::new, merge_counts);
        for (strategy, counts) in table {
            print_row(&generator, strategy.as_str(), &counts);
            total = total.merge_counts(counts);
        }
    }
    if with_user_models {
        let seeds = arguments.seed..arguments.seed.saturating_add(arguments.cases);
        let counts = seeds
            .into_par_iter()
            .map(check_user_model)
            .reduce(OutcomeCounts::default, OutcomeCounts::merge_counts);
        print_row(&USER_MODELS, Engine::General.as_str(), &counts);
        total = total.merge_counts(counts);
    }
    println!(
        "{} checks in {:.1} s, {} valid and verified, {} invalid, {} of these explained \
         (1 in {}), {} disagreements",
        total.cases,
        started.elapsed().as_secs_f64(),
        total.valid,
        total.invalid,
        total.explained,
        arguments.explain,
        total.disagreements
    );
    if total.disagreements == 0 { ExitCode::SUCCESS } else { ExitCode::from(1) }
}
