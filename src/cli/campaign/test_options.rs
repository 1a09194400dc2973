//! Turns the options of a Rust test into the settings of a campaign. The options come in layers, of
//! which later ones override earlier ones.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::{Arg, ArgAction};
use rashomon_checker::consistency::Clocks;
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::shell::quote;
use rashomon_harness::system::System;

use super::CampaignArguments;
use super::config_file::is_overridden;
use crate::campaign_runner::{CampaignSettings, Failure};
use crate::cli::run_options::Expectation;
use crate::cli::shared::known::KnownOption;
use crate::cli::shared::system::SelectedStore;
use crate::cli::{Command, definition, first_line, parse, scope};

/// The option that only a test has. It runs the first seed once, and prints the nodes' logs.
pub(crate) const ONCE: &str = "once";
/// The options that apply to a test.
const SUPPORTED: [&str; 25] = [
    "client-links",
    "clocks",
    "concurrency",
    "expect",
    "jobs",
    "junit",
    "keep-valid",
    "known",
    "nemesis",
    "nemesis-interval",
    "nodes",
    ONCE,
    "operation-timeout",
    "out",
    "rate",
    "recovery-timeout",
    "repeat",
    "roam",
    "schedule",
    "seed",
    "seeds",
    "time-budget",
    "time-limit",
    "verbose",
    "workload",
];

/// The value of one option.
#[derive(Clone, Debug)]
pub(crate) enum Setting {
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

    /// Sets a typed value in `arguments`.
    fn apply(&self, arguments: &mut CampaignArguments) -> Result<(), Failure> {
        let options = &mut arguments.options;
        match self {
            Setting::Seeds(seeds) if seeds.is_empty() || *seeds.end() > u64::MAX / 2 => {
                let limit = u64::MAX / 2;
                Err(format!(
                    "seeds({seeds:?}): expected at least one seed, and none above {limit}"
                ))?;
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
pub(crate) struct TestOptions(Vec<Setting>);

/// The campaign of a test, and where its results go.
pub(crate) struct TestCampaign {
    pub(crate) settings: CampaignSettings,
    /// How the campaign differs from what the user may expect.
    pub(crate) notes: Vec<String>,
    pub(crate) out: Option<PathBuf>,
    pub(crate) junit: Option<PathBuf>,
    pub(crate) known: KnownOption,
}

impl TestOptions {
    /// Adds a typed setting.
    pub(crate) fn set(&mut self, setting: Setting) {
        self.add_layer(vec![setting]);
    }

    /// Adds the options in `text`, which is quoted as for a shell.
    pub(crate) fn add(&mut self, text: &str) -> Result<(), String> {
        let words =
            shlex::split(text).ok_or_else(|| format!("a quote is not closed in `{text}`"))?;
        let once = Arg::new(ONCE).long(ONCE).action(ArgAction::SetTrue);
        let mut parser = definition().mut_subcommand("campaign", |command| command.arg(once));
        let line = ["rashomon".to_owned(), "campaign".to_owned()].into_iter().chain(words);
        let matches = parser.try_get_matches_from_mut(line).map_err(|error| first_line(&error))?;
        let (_, values) = matches.subcommand().expect("the line names a subcommand");
        let mut layer = Vec::new();
        for option in scope::given(&parser, &matches) {
            let id = option.get_id().as_str();
            let Some(flag) = option.get_long().filter(|flag| SUPPORTED.contains(flag)) else {
                let name = option.get_long().map_or(id.to_owned(), |flag| format!("--{flag}"));
                let supported = SUPPORTED.join(", --");
                return Err(format!("{name} does not apply to a test, which has --{supported}"));
            };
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

    fn add_layer(&mut self, layer: Vec<Setting>) {
        let ids: Vec<&str> = layer.iter().map(Setting::id).collect();
        self.0.retain(|earlier| !is_overridden(earlier.id(), &ids));
        self.0.extend(layer);
    }

    /// Returns whether the option with the identifier `id` is given.
    pub(crate) fn has(&self, id: &str) -> bool {
        self.0.iter().any(|setting| setting.id() == id)
    }

    /// Returns the campaign that these options ask of `store`.
    pub(crate) fn campaign(&self, store: Arc<dyn System>) -> Result<TestCampaign, Failure> {
        let of_campaign = self.0.iter().filter(|setting| setting.id() != ONCE);
        let words = of_campaign.flat_map(Setting::words).cloned();
        let command = parse(["campaign".to_owned()].into_iter().chain(words));
        let Command::Campaign(mut arguments) = command.map_err(|error| first_line(&error))? else {
            unreachable!("the line names the subcommand");
        };
        self.0.iter().try_for_each(|setting| setting.apply(&mut arguments))?;
        let name = store.name();
        arguments.options.own_store = Some(SelectedStore(store, name));
        let (mut settings, notes) = arguments.settings()?;
        settings.limits.until_violation = true;
        settings.limits.until_error = true;
        if self.has(ONCE) {
            settings.plan.last = settings.plan.first;
            settings.plan.repeat = 1;
            settings.limits.jobs = 1;
            settings.limits.tries = 1;
            settings.limits.repeats_violations = false;
        }
        let CampaignArguments { out, summary_options, .. } = *arguments;
        Ok(TestCampaign {
            settings,
            notes,
            out,
            junit: summary_options.junit,
            known: summary_options.known,
        })
    }

    /// Returns the options that were added as text, for use within single quotes.
    pub(crate) fn text(&self) -> String {
        let in_double_quotes = |word: &String| match quote(word) {
            quoted if quoted == *word || word.contains(['"', '\\', '$', '`']) => quoted,
            _ => format!("\"{word}\""),
        };
        let quoted: Vec<String> =
            self.0.iter().flat_map(Setting::words).map(in_double_quotes).collect();
        quoted.join(" ")
    }
}
