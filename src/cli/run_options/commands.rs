//! The options that make the user's own commands the workload of `test`, `hunt` or `campaign`.

use std::path::{Path, PathBuf};

use clap::Args;
use rashomon_checker::internal::common::text::quote;
use rashomon_harness::internal::planning::request;
use rashomon_harness::internal::workload::commands::outages::Outages;
use rashomon_harness::internal::workload::commands::template::find_template;
use rashomon_harness::internal::workload::commands::{self, Commands};
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::system::{System, Unsuitable};

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct CommandOptions {
    /// Directory of test commands to run as the workload, named by prefixes such as
    /// parallel_driver_. See docs/your-tests.md
    #[arg(long, value_name = "DIR", conflicts_with_all = ["workload", "command"], help_heading = "Your own tests")]
    commands: Option<PathBuf>,
    /// Model for the operations that the commands write to $RASHOMON_HISTORY. See `rashomon list
    /// models`. Default: detected from the operations
    #[arg(long, value_name = "MODEL", help_heading = "Your own tests")]
    model: Option<String>,
    /// Failure of a test that only means that the store was unavailable: a regular expression for its
    /// error, or exit=N for an exit status. It is indeterminate during a fault and the recovery from
    /// it. Can be repeated
    #[arg(long, value_name = "REGEX", help_heading = "Your own tests")]
    unavailable: Vec<String>,
    /// Command to run repeatedly as the workload, such as pytest. It must exit with status 0
    #[arg(
        last = true,
        value_name = "COMMAND",
        conflicts_with = "workload",
        help_heading = "Your own tests"
    )]
    command: Vec<String>,
}

impl CommandOptions {
    /// Whether the options give commands.
    pub(crate) fn has_commands(&self) -> bool {
        self.commands.is_some() || !self.command.is_empty()
    }

    pub(crate) fn is_given(&self) -> bool {
        self.has_commands() || self.model.is_some() || !self.unavailable.is_empty()
    }

    /// Returns the workloads that these options and the `named` ones select for `store`, if any.
    pub(crate) fn workloads(
        &self,
        store: &dyn System,
        named: &[String],
    ) -> Result<Vec<WorkloadName>, Unsuitable> {
        let own = store.properties().own_workloads;
        let mut workloads = match (&self.commands, &*self.command) {
            (Some(directory), _) => {
                let given =
                    || Commands::Directory(directory.clone()).workload(commands::WORKLOAD, None);
                vec![find_template(&own, directory).unwrap_or_else(given)]
            }
            (None, []) => {
                named.iter().map(|it| request::workload(store, it)).collect::<Result<_, _>>()?
            }
            (None, words) => {
                vec![Commands::Repeated(shell_command(words)).workload(commands::WORKLOAD, None)]
            }
        };
        let given =
            [("--model", self.model.is_some()), ("--unavailable", !self.unavailable.is_empty())];
        if let Some((flag, _)) = given.iter().find(|(_, is_given)| *is_given) {
            if workloads.is_empty() {
                workloads.extend(own.into_iter().filter(|it| it.commands().is_some()));
            }
            if workloads.is_empty() || workloads.iter().any(|it| it.commands().is_none()) {
                return Err(Unsuitable(format!(
                    "{flag} needs `-- COMMAND` or --commands; other workloads have their own"
                )));
            }
            Outages::parse(&self.unavailable)
                .map_err(|why| Unsuitable(format!("--unavailable: {why}")))?;
            for workload in &mut workloads {
                let model = self.model.as_deref().unwrap_or(workload.model);
                *workload = workload.with_model(model).with_outages(&self.unavailable);
            }
        }
        for workload in &workloads {
            workload
                .commands()
                .map_or(Ok(()), |it| it.check(workload.model))
                .map_err(Unsuitable)?;
        }
        Ok(workloads)
    }
}

/// Returns the shell command that runs `words`. A single word is one already, unless it names a file.
pub(in crate::cli) fn shell_command(words: &[String]) -> String {
    // `/bin/sh` may lack the `$'…'` in which `quote` puts control characters.
    let quoted = |word: &String| match quote(word) {
        plain if plain == *word => plain,
        _ => format!("'{}'", word.replace('\'', r"'\''")),
    };
    match words {
        [command] if !Path::new(command).is_file() => command.clone(),
        _ => Vec::from_iter(words.iter().map(quoted)).join(" "),
    }
}
