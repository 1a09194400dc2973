//! The flags of `rashomon check` and `rashomon report` that configure the checker.

use std::time::Duration;

use clap::Args;
use rashomon_checker::consistency::Clocks;
use rashomon_checker::history::{Format, Mapping};
use rashomon_checker::internal::model::problem::Engine;
use rashomon_checker::internal::transactions::elle_models::ElleLevel;
use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::internal::verdict::check::isolation::weakest_level_forbidding;
use rashomon_checker::internal::verdict::input::detect::ModelChoice;
use rashomon_checker::verdict::{Guarantees, Level, Limit, ModelProgram};
use rashomon_checker::{Options, Spec};
use rashomon_nemesis::internal::language::duration::parse_duration;

/// Maximum time spent minimising a counterexample.
const MAX_EXPLANATION_TIME: Duration = Duration::from_secs(10);
const DEFAULT_TIME_LIMIT: &str = "60s";
const DEFAULT_MEMORY_LIMIT_MIB: usize = 2048;

#[derive(Clone, Debug, Args)]
pub(in crate::cli) struct SpecArguments {
    /// Data model to check against, such as register, cas-register(0), kv, mutex or bank. Default:
    /// detected from the history
    #[arg(short, long)]
    pub(super) model: Option<ModelChoice>,
    /// Command that implements a custom model in any language, such as 'python3 model.py'. See
    /// docs/own-workloads.md
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["model", "guarantees", "consistency_models", "anomalies", "engine"])]
    model_program: Option<String>,
    /// File format of the history, such as jsonl or edn. Default: detected from the content
    #[arg(short, long)]
    format: Option<Format>,
    /// Whether values are `[key value]` pairs, as written by jepsen.independent. Default: detected
    /// from the history
    #[arg(long, value_name = "BOOL")]
    keyed: Option<bool>,
    /// Read a history whose records use other field names, by mapping each event field to one of
    /// yours, such as process=client,value=Input.value. Also gives words a meaning, such as
    /// nil=NotFound or fail=busy. May be repeated. See docs/history.md
    #[arg(long, value_name = "FIELDS")]
    map: Vec<Mapping>,
    /// Comma-separated guarantees to check instead of linearizability, or `all`. See `rashomon list
    /// guarantees`
    #[arg(long, value_name = "LIST", help_heading = "Guarantees")]
    guarantees: Option<Guarantees>,
    /// How the store orders the writes to a key: perfect (in real time), hybrid (by hybrid logical or
    /// Lamport clocks), unknown, or a maximum skew such as 50ms. Default: those of the run's plan;
    /// without one, a violation that needs perfect clocks is undecided
    #[arg(long, help_heading = "Guarantees")]
    clocks: Option<Clocks>,
    /// Comma-separated isolation levels that transactions must satisfy. See docs/transactions.md.
    /// Default: strict-serializable
    #[arg(
        short,
        long,
        visible_alias = "consistency",
        value_name = "LEVELS",
        value_delimiter = ',',
        value_parser = parse_level,
        help_heading = "Transactions"
    )]
    consistency_models: Vec<RequiredLevel>,
    /// Comma-separated anomalies to forbid in addition to --consistency-models, such as G1c. Each
    /// is checked using the weakest isolation level that forbids it
    #[arg(
        short,
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        value_parser = parse_anomaly,
        help_heading = "Transactions"
    )]
    anomalies: Vec<RequiredLevel>,
    /// Algorithm that checks linearizability: zones, elements, lazy or general. Default: the
    /// fastest that can decide the history
    #[arg(long)]
    engine: Option<Engine>,
    /// Check all keys of a history together instead of one key at a time
    #[arg(long)]
    no_partition: bool,
    /// Name the guarantees whose order of operations the independent verifier accepted, and those
    /// that it cannot verify. The verifier always runs; with this flag it may use the whole time limit
    #[arg(long)]
    pub(super) certify: bool,
    /// Time limit for checking each history, not counting the time to read it. See docs/limits.md
    #[arg(long, value_name = "TIME", default_value = DEFAULT_TIME_LIMIT, value_parser = parse_duration, help_heading = "Limits")]
    time_limit: Duration,
    /// Memory limit for checking each history, in MiB
    #[arg(long, default_value_t = DEFAULT_MEMORY_LIMIT_MIB, value_name = "MIB", help_heading = "Limits")]
    memory_limit: usize,
}

/// An isolation level that `--consistency-models` or `--anomalies` requires.
#[derive(Clone, Copy, Debug)]
enum RequiredLevel {
    /// The empty string, which elle-cli takes as an empty list.
    Nothing,
    Level(Level),
    Elle(ElleLevel),
}

fn parse_level(text: &str) -> Result<RequiredLevel, String> {
    match ElleLevel::named(text) {
        Some(level) => Ok(RequiredLevel::Elle(level)),
        None if text.is_empty() => Ok(RequiredLevel::Nothing),
        None => text.parse().map(RequiredLevel::Level).map_err(|error| {
            format!(
                "{error}; Elle's level names are also accepted: {}",
                ElleLevel::names().collect::<Vec<_>>().join(", ")
            )
        }),
    }
}

fn parse_anomaly(text: &str) -> Result<RequiredLevel, String> {
    match ElleLevel::forbidding(text) {
        Some(level) => Ok(RequiredLevel::Elle(level)),
        None if text.is_empty() => Ok(RequiredLevel::Nothing),
        None => weakest_level_forbidding(text).map(RequiredLevel::Level),
    }
}

impl SpecArguments {
    /// Returns the entries of every `--map` as one mapping.
    fn mapping(&self) -> Option<Mapping> {
        let entries = Vec::from_iter(self.map.iter().map(Mapping::to_string)).join(" ,");
        (!self.map.is_empty()).then(|| entries.parse().expect("each entry is valid"))
    }

    /// Returns the first flag that changes a default.
    pub(in crate::cli) fn first_given_flag(&self) -> Option<&'static str> {
        let flags = [
            ("--model", self.model.is_some()),
            ("--model-program", self.model_program.is_some()),
            ("--format", self.format.is_some()),
            ("--keyed", self.keyed.is_some()),
            ("--map", !self.map.is_empty()),
            ("--guarantees", self.guarantees.is_some()),
            ("--clocks", self.clocks.is_some()),
            ("--consistency-models", !self.consistency_models.is_empty()),
            ("--anomalies", !self.anomalies.is_empty()),
            ("--engine", self.engine.is_some()),
            ("--no-partition", self.no_partition),
            ("--certify", self.certify),
            ("--time-limit", parse_duration(DEFAULT_TIME_LIMIT).ok() != Some(self.time_limit)),
            ("--memory-limit", self.memory_limit != DEFAULT_MEMORY_LIMIT_MIB),
        ];
        flags.into_iter().find(|(_, is_given)| *is_given).map(|(flag, _)| flag)
    }

    pub(super) fn spec(&self) -> Spec {
        let limits = Options {
            memory: self.memory_limit.saturating_mul(1 << 20),
            engine: self.engine,
            partition: !self.no_partition,
            explanation_limit: Limit::Time((self.time_limit / 4).min(MAX_EXPLANATION_TIME)),
            ..Options::within(self.time_limit)
        };
        let (mut levels, mut elle_levels) = (Vec::new(), Vec::new());
        // As in elle-cli, anomalies are checked in addition to the default level. Only `-c`
        // replaces it.
        if self.consistency_models.is_empty() && !self.anomalies.is_empty() {
            levels.push(Level::STRICT_SERIALIZABLE);
        }
        for required in self.consistency_models.iter().chain(&self.anomalies) {
            match *required {
                RequiredLevel::Nothing => {}
                RequiredLevel::Level(level) => levels.push(level),
                RequiredLevel::Elle(level) => elle_levels.push(level),
            }
        }
        // With `-c ""`, only elle-cli's default anomaly, G0, is checked.
        if !self.consistency_models.is_empty() && levels.is_empty() && elle_levels.is_empty() {
            levels.push(Level::new(Isolation::ReadUncommitted, Order::Free));
        }
        Spec::new()
            .model(self.model.clone())
            .model_program(self.model_program.as_ref().map(|it| ModelProgram::new(it, ".")))
            .format(self.format)
            .keyed(self.keyed)
            .map(self.mapping())
            .guarantees(self.guarantees.clone())
            .clocks(self.clocks)
            .levels(levels)
            .elle_levels(elle_levels)
            .certify(self.certify)
            .limits(limits)
    }
}
