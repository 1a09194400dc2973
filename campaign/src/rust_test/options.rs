//! The options of a Rust test. They come in layers, of which later ones override earlier ones.

use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use clap::error::{ContextKind, ErrorKind};
use clap::parser::ValueSource;
use clap::{ArgAction, CommandFactory, Parser};
use rashomon_checker::consistency::Clocks;
use rashomon_checker::internal::common::text::quote;
use rashomon_checker::verdict::Guarantees;

use super::arguments::Arguments;
use crate::options::{Expectation, PlanOptions, is_overridden};

/// The value of one option.
#[derive(Clone, Debug)]
pub(super) enum Setting {
    Seeds(RangeInclusive<u64>),
    Nodes(u16),
    TimeLimit(Duration),
    Expect(Guarantees),
    Clocks(Clocks),
    /// The option with this identifier, as the words of a command line.
    Words {
        id: String,
        words: Vec<String>,
    },
}

impl Setting {
    fn id(&self) -> &str {
        match self {
            Setting::Seeds(_) => "seeds",
            Setting::Nodes(_) => "nodes",
            Setting::TimeLimit(_) => "time_limit",
            Setting::Expect(_) => "expect",
            Setting::Clocks(_) => "clocks",
            Setting::Words { id, .. } => id,
        }
    }

    fn words(&self) -> &[String] {
        match self {
            Setting::Words { words, .. } => words,
            _ => &[],
        }
    }

    /// Sets a typed value in `options`.
    fn apply(&self, options: &mut PlanOptions) -> anyhow::Result<()> {
        match self {
            Setting::Seeds(seeds) if seeds.is_empty() || *seeds.end() > u64::MAX / 2 => {
                let limit = u64::MAX / 2;
                bail!("seeds({seeds:?}): expected at least one seed, and none above {limit}");
            }
            Setting::Seeds(seeds) => options.seeds = Some(seeds.clone()),
            Setting::Nodes(nodes) => options.nodes = Some(*nodes),
            Setting::TimeLimit(limit) => options.time_limit = Some(*limit),
            Setting::Expect(guarantees) => {
                options.expect = vec![Expectation { store: None, guarantees: guarantees.clone() }];
            }
            Setting::Clocks(clocks) => options.clocks = Some(*clocks),
            Setting::Words { .. } => {}
        }
        Ok(())
    }
}

/// The options of a test.
#[derive(Clone, Debug, Default)]
pub(super) struct TestOptions(Vec<Setting>);

impl TestOptions {
    /// Adds a typed setting.
    pub(super) fn set(&mut self, setting: Setting) {
        self.add_layer(vec![setting]);
    }

    /// Adds the options in `text`, which is quoted as for a shell.
    pub(super) fn add(&mut self, text: &str) -> anyhow::Result<()> {
        let words =
            shlex::split(text).with_context(|| format!("a quote is not closed in `{text}`"))?;
        let mut parser = Arguments::command();
        let values =
            parser.try_get_matches_from_mut(words).map_err(|error| anyhow!(describe(&error)))?;
        let mut layer = Vec::new();
        for option in parser.get_arguments() {
            let id = option.get_id().as_str();
            let is_given = values.value_source(id) == Some(ValueSource::CommandLine);
            let Some(flag) = option.get_long().filter(|_| is_given) else { continue };
            let mut words = Vec::new();
            for value in values.get_raw(id).into_iter().flatten() {
                words.push(format!("--{flag}"));
                if !matches!(option.get_action(), ArgAction::SetTrue) {
                    words.push(value.to_string_lossy().into_owned());
                }
            }
            layer.push(Setting::Words { id: id.to_owned(), words });
        }
        self.add_layer(layer);
        Ok(())
    }

    /// Removes the option with the identifier `id`.
    pub(super) fn remove(&mut self, id: &str) {
        self.0.retain(|setting| setting.id() != id);
    }

    fn add_layer(&mut self, layer: Vec<Setting>) {
        let ids: Vec<&str> = layer.iter().map(Setting::id).collect();
        self.0.retain(|earlier| !is_overridden(earlier.id(), &ids));
        self.0.extend(layer);
    }

    /// Returns the value of every option.
    pub(super) fn arguments(&self) -> anyhow::Result<Arguments> {
        let words = self.0.iter().flat_map(Setting::words);
        let mut arguments =
            Arguments::try_parse_from(words).map_err(|error| anyhow!(describe(&error)))?;
        self.0.iter().try_for_each(|setting| setting.apply(&mut arguments.plan))?;
        Ok(arguments)
    }

    /// Returns the options that were added as text, for use within single quotes.
    pub(super) fn text(&self) -> String {
        let in_double_quotes = |word: &String| match quote(word) {
            quoted if quoted == *word || word.contains(['"', '\\', '$', '`']) => quoted,
            _ => format!("\"{word}\""),
        };
        let quoted: Vec<String> =
            self.0.iter().flat_map(Setting::words).map(in_double_quotes).collect();
        quoted.join(" ")
    }
}

/// Returns one line about a mistake in the options.
fn describe(error: &clap::Error) -> String {
    if let (ErrorKind::UnknownArgument, Some(name)) =
        (error.kind(), error.get(ContextKind::InvalidArg))
    {
        let parser = Arguments::command();
        let flags: Vec<&str> = parser.get_arguments().filter_map(clap::Arg::get_long).collect();
        return format!("{name} does not apply to a test, which has --{}", flags.join(", --"));
    }
    let text = error.to_string();
    text.lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned()
}
