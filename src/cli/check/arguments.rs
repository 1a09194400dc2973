//! The flags of `rashomon check` and `rashomon report` that make up a specification.

use std::time::Duration;

use clap::Args;
use rashomon_checker::consistency::Clocks;
use rashomon_checker::history::{Format, Mapping};
use rashomon_checker::linearizability::{Engine, Limit, Options};
use rashomon_checker::model::ModelProgram;
use rashomon_checker::transactions::{ElleLevel, Isolation, Level, Order};
use rashomon_checker::verdict::guarantees::Guarantees;
use rashomon_checker::verdict::isolation::forbidding;
use rashomon_checker::verdict::{ModelChoice, Spec};

use crate::cli::duration;

/// The longest time for minimising a counterexample.
const EXPLANATION_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Args)]
pub(in crate::cli) struct JudgeArguments {
    /// What the history is of, such as register, cas-register(0), kv, mutex or bank; recognised if not given
    #[arg(short, long)]
    pub(super) model: Option<ModelChoice>,
    /// A program in any language that is the model, as in 'python3 model.py' (docs/own-workloads.md)
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["model", "guarantees", "consistency_models", "anomalies", "engine"])]
    model_program: Option<String>,
    /// The format; recognised by the content if not given
    #[arg(short, long)]
    format: Option<Format>,
    /// Whether values are `[key value]` pairs of jepsen.independent; recognised if not given
    #[arg(long, value_name = "BOOL")]
    keyed: Option<bool>,
    /// Where records have their fields, as in process=client,value=Input.value (docs/history.md)
    #[arg(long, value_name = "FIELDS")]
    map: Option<Mapping>,
    /// What to judge by instead of linearizability, with commas, or all; see `rashomon list guarantees`
    #[arg(long, alias = "promises", value_name = "LIST", help_heading = "Guarantees")]
    guarantees: Option<Guarantees>,
    /// Clocks by which the store orders writes: perfect, hybrid, unknown, or how far they may differ, such as 50ms
    #[arg(long, value_parser = clocks, requires = "guarantees", help_heading = "Guarantees")]
    clocks: Option<Clocks>,
    /// Isolation levels that transactions must keep, with commas; strict-serializable if not given (docs/transactions.md)
    #[arg(
        short,
        long,
        visible_alias = "consistency",
        value_name = "LEVELS",
        value_delimiter = ',',
        value_parser = level,
        help_heading = "Transactions"
    )]
    consistency_models: Vec<Required>,
    /// Anomalies that must not occur, with commas, such as G1c, beside those that --consistency-models forbids; each is checked by the weakest level that forbids it
    #[arg(
        short,
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        value_parser = anomaly,
        help_heading = "Transactions"
    )]
    anomalies: Vec<Required>,
    /// Use this engine alone: zones, elements, lazy or general; if not given, the fastest that can decide
    #[arg(long)]
    engine: Option<Engine>,
    /// Check all keys of a history together, not each by itself
    #[arg(long)]
    no_partition: bool,
    /// Verify the order found for each valid history independently
    #[arg(long)]
    certify: bool,
    /// Time for the verdict of each history, after reading it (docs/limits.md)
    #[arg(long, default_value = "60s", value_parser = duration::parse, help_heading = "Limits")]
    time_limit: Duration,
    /// Memory for the search in each history, in MiB
    #[arg(long, default_value_t = 2048, value_name = "MIB", help_heading = "Limits")]
    memory_limit: usize,
}

/// An item of `--consistency-models` or `--anomalies`.
#[derive(Clone, Copy, Debug)]
enum Required {
    /// The empty text, by which elle-cli is given an empty list.
    Nothing,
    Level(Level),
    Elle(ElleLevel),
}

fn level(text: &str) -> Result<Required, String> {
    match ElleLevel::named(text) {
        Some(level) => Ok(Required::Elle(level)),
        None if text.is_empty() => Ok(Required::Nothing),
        None => text.parse().map(Required::Level).map_err(|error| {
            format!("{error}; and Elle's {}", ElleLevel::names().collect::<Vec<_>>().join(", "))
        }),
    }
}

fn anomaly(text: &str) -> Result<Required, String> {
    match ElleLevel::forbidding(text) {
        Some(level) => Ok(Required::Elle(level)),
        None if text.is_empty() => Ok(Required::Nothing),
        None => forbidding(text).map(Required::Level),
    }
}

fn clocks(text: &str) -> Result<Clocks, String> {
    match text {
        "perfect" => Ok(Clocks::PERFECT),
        "hybrid" => Ok(Clocks::Hybrid),
        "unknown" => Ok(Clocks::Unknown),
        apart => duration::parse(apart)
            .map(Clocks::Within)
            .map_err(|error| format!("perfect, hybrid, unknown, or a time: {error}")),
    }
}

impl JudgeArguments {
    pub(super) fn spec(&self) -> Spec {
        let limits = Options {
            memory: self.memory_limit.saturating_mul(1 << 20),
            engine: self.engine,
            partition: !self.no_partition,
            explanation_limit: Limit::Time((self.time_limit / 4).min(EXPLANATION_MAX)),
            ..Options::within(self.time_limit)
        };
        let (mut levels, mut elle_levels) = (Vec::new(), Vec::new());
        // As in elle-cli, anomalies add to the default level, which only -c replaces.
        if self.consistency_models.is_empty() && !self.anomalies.is_empty() {
            levels.push(Level::STRICT_SERIALIZABLE);
        }
        for required in self.consistency_models.iter().chain(&self.anomalies) {
            match *required {
                Required::Nothing => {}
                Required::Level(level) => levels.push(level),
                Required::Elle(level) => elle_levels.push(level),
            }
        }
        // What remains after `-c ""` is elle-cli's default anomaly, G0.
        if !self.consistency_models.is_empty() && levels.is_empty() && elle_levels.is_empty() {
            levels.push(Level::new(Isolation::ReadUncommitted, Order::Free));
        }
        Spec::new()
            .model(self.model.clone())
            .model_program(self.model_program.as_ref().map(|it| ModelProgram::new(it, ".")))
            .format(self.format)
            .keyed(self.keyed)
            .map(self.map.clone())
            .guarantees(self.guarantees.clone())
            .clocks(self.clocks)
            .levels(levels)
            .elle_levels(elle_levels)
            .certify(self.certify)
            .limits(limits)
    }
}
