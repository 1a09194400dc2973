//! What `rashomon check` and `rashomon report` may be told about a history.

use std::io;
use std::time::Duration;

use clap::Args;
use rashomon_checker::consistency::{self, Clocks};
use rashomon_checker::history::{
    Format, LoadError, Loaded, Mapping, Problem, ReadError, ReadOptions, Rotated, Share, load_file,
    load_mapped, load_reader,
};
use rashomon_checker::linearizability::{Engine, Options};
use rashomon_checker::model::Model;
use rashomon_harness::guarantees::Guarantees;

use super::sources::Source;
use super::subject::Asked;
use super::transactions::Levels;
use crate::cli::duration;

#[derive(Debug, Args)]
pub(in crate::cli) struct JudgeArguments {
    /// What the history is of, such as register, cas-register(0), kv, mutex or bank; recognised if not given
    #[arg(short, long)]
    pub(super) model: Option<Asked>,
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
    pub(super) guarantees: Option<Guarantees>,
    /// Clocks by which the store orders writes: perfect, hybrid, unknown, or how far they may differ, such as 50ms
    #[arg(long, value_parser = clocks, requires = "guarantees", help_heading = "Guarantees")]
    clocks: Option<Clocks>,
    #[command(flatten)]
    pub(super) levels: Levels,
    /// Use this engine alone: zones, elements, lazy or general; if not given, the fastest that can decide
    #[arg(long)]
    engine: Option<Engine>,
    /// Check all keys of a history together, not each by itself
    #[arg(long)]
    pub(super) no_partition: bool,
    /// Verify the order found for each valid history independently
    #[arg(long)]
    pub(super) certify: bool,
    /// Time for the verdict of each history
    #[arg(long, default_value = "60s", value_parser = duration::parse, help_heading = "Limits")]
    time_limit: Duration,
    /// Memory for the search in each history, in MiB
    #[arg(long, default_value_t = 2048, value_name = "MIB", help_heading = "Limits")]
    memory_limit: usize,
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
    /// Whether nothing was said that changes how a file is read, or as what it is judged if it is one of
    /// transactions.
    pub(super) fn is_plain(&self) -> bool {
        let reads_so = self.format.is_none() && self.map.is_none() && self.keyed.is_none();
        let judges_so = self.model.as_ref().is_none_or(Asked::is_transactional);
        reads_so && judges_so && self.guarantees.is_none()
    }

    /// Reads the operations of a source, or those on a share of its keys.
    pub(super) fn load(&self, source: &Source, share: Option<Share>) -> Result<Loaded, LoadError> {
        let options = ReadOptions { format: self.format, keyed: self.keyed, share };
        let name = source.name();
        match (source, &self.map) {
            (Source::Stdin, None) => load_reader(io::stdin(), &name, options),
            (Source::Stdin, Some(map)) => load_mapped(io::stdin(), &name, options, map),
            (Source::File(path) | Source::Perhaps(path), None) => load_file(path, options),
            (Source::File(path) | Source::Perhaps(path), Some(map)) => {
                let file = Rotated::open(path).map_err(|error| ReadError {
                    file: name.clone(),
                    position: None,
                    problem: Problem::Io(error),
                })?;
                load_mapped(file, &name, options, map)
            }
        }
    }

    /// Whether a history can be read and judged line by line.
    pub(super) fn suit_streams(&self) -> bool {
        let is_ours = self.map.is_none() && self.format.is_none_or(|it| it == Format::Jsonl);
        is_ours && self.keyed != Some(true) && !self.levels.are_given()
    }

    /// How registers are to be understood, given the model and the clocks of the guarantees.
    pub(super) fn consistency(
        &self,
        model: Option<&Model>,
        clocks: Clocks,
    ) -> consistency::Options {
        let clocks = self.clocks.unwrap_or(clocks);
        match model {
            Some(model) => consistency::Options::of(model, clocks),
            None => consistency::Options { clocks, ..Default::default() },
        }
    }

    pub(super) fn options(&self) -> Options {
        Options {
            memory: self.memory_limit << 20,
            engine: self.engine,
            partition: !self.no_partition,
            ..Options::within(self.time_limit)
        }
    }
}
