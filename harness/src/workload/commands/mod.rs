//! Workloads that consist of the user's own commands, which check the store themselves.
//! `docs/your-tests.md` is the guide.
//!
//! | module | purpose |
//! |---|---|
//! | `template` | a directory of commands, named by Antithesis's prefixes |
//! | `schedule` | which command starts next |
//! | `assertion`, `assertion_stream` | the lines that SDKs and scripts write |
//! | `properties` | the table of assertions and commands, with their counts |
//! | `output` | what a command prints |
//! | `test_results` | the individual tests of an execution, from JUnit XML or from its output |
//! | `outages` | the failures that the user has declared to mean "unavailable" |
//! | `executions`, `test_output` | the record of each execution, and each failed test's part of its output |
//! | `operations` | the histories that commands write for a model |
//!
//! `live_run` starts the commands.

pub(crate) mod assertion;
pub(crate) mod assertion_stream;
pub(crate) mod check_kind;
pub mod executions;
pub(crate) mod operations;
pub mod outages;
pub(crate) mod output;
pub mod properties;
pub(crate) mod schedule;
pub mod template;
pub(crate) mod test_output;
pub mod test_results;

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use rashomon_checker::internal::verdict::check::self_checked::SELF_CHECKED;
use rashomon_checker::verdict::subject::Subject;

use crate::run_files::inputs::Inputs;
use crate::run_files::inputs::project::has_source_extension;
use crate::run_files::inputs::saving::{MAX_FILES, files_below};
use crate::workload::custom::Custom;
use crate::workload::name::WorkloadName;
use check_kind::CheckKind;
use template::{TestCommand, read_template};

/// The name of the workload that the command line or a store file's `commands` gives.
pub const WORKLOAD: &str = "commands";
/// The file in a run's directory that holds the commands' output.
pub const LOG_FILE: &str = "commands.log";
/// Default time that a command may take while no fault is active.
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns whether `name` is the name of a finding about an assertion, a command or a test.
pub fn names_property(name: &str) -> bool {
    CheckKind::of(name).is_some()
}

/// The commands of a workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Commands {
    /// A shell command, which runs repeatedly.
    Repeated(String),
    /// A test template: a directory of commands, relative to the working directory.
    Directory(PathBuf),
    /// The commands that a store defines. Without any, the nodes drive themselves.
    Listed(Vec<TestCommand>),
}

impl Commands {
    /// Returns the workload `name` that runs these commands. If there is a `model`, the operations
    /// that the commands write are checked against it.
    pub fn workload(self, name: &str, model: Option<&str>) -> WorkloadName {
        Custom { commands: Some(self), ..Custom::new(name, model.unwrap_or(SELF_CHECKED)) }.into()
    }

    /// Parses a workload that spells out its commands: `commands:[model=MODEL,]run=COMMAND` or
    /// `commands:[model=MODEL,]dir=PATH`. Declared outages precede the other options.
    pub(crate) fn parse_workload(text: &str) -> Option<WorkloadName> {
        let (text, unavailable) = outages::split_options(text);
        let options = text.strip_prefix(WORKLOAD)?.strip_prefix(':')?;
        let (model, rest) = match options.strip_prefix("model=") {
            Some(rest) => {
                let end = [",run=", ",dir="].iter().filter_map(|key| rest.find(key)).min()?;
                (Some(&rest[..end]), &rest[end + 1..])
            }
            None => (None, options),
        };
        let commands = match rest.split_once('=')? {
            ("run", command) => Commands::Repeated(command.to_owned()),
            ("dir", path) => Commands::Directory(path.into()),
            _ => return None,
        };
        Some(commands.workload(WORKLOAD, model).with_outages(&unavailable))
    }

    /// Returns the option that spells out these commands, unless a store defines them.
    pub(crate) fn as_option(&self) -> Option<String> {
        match self {
            Commands::Repeated(command) => Some(format!("run={command}")),
            Commands::Directory(path) => Some(format!("dir={}", path.display())),
            Commands::Listed(_) => None,
        }
    }

    /// Returns the default number of commands that run at a time. An ordinary test suite does not
    /// expect a second instance of itself.
    pub fn default_concurrency(&self) -> u16 {
        if matches!(self, Commands::Repeated(_)) { 1 } else { 4 }
    }

    /// Returns the commands.
    ///
    /// # Errors
    /// Fails if the directory is not a test template.
    pub(crate) fn list(&self) -> Result<Vec<TestCommand>, String> {
        match self {
            Commands::Repeated(text) if text.trim().is_empty() => {
                Err("the command is empty; give one, as in `-- pytest -x`".into())
            }
            Commands::Repeated(text) => Ok(vec![TestCommand::of_shell(text)]),
            Commands::Directory(path) => read_template(path),
            Commands::Listed(commands) => Ok(commands.clone()),
        }
    }

    /// Checks that the commands exist, and that `model` is one.
    ///
    /// # Errors
    /// Says what is wrong.
    pub fn check(&self, model: &str) -> Result<(), String> {
        if model != SELF_CHECKED {
            model.parse::<Subject>().map_err(|error| format!("--model: {error}"))?;
        }
        self.list().map(drop)
    }

    /// Returns the existing paths in the working directory that a shell command mentions.
    pub fn mentioned_paths(&self) -> BTreeSet<PathBuf> {
        let Commands::Repeated(text) = self else { return BTreeSet::new() };
        let unquoted = shlex::split(text).unwrap_or_default();
        let in_quotes = text.split(['\'', '"']).chain(unquoted.iter().map(String::as_str));
        let words = text.split(|it: char| it.is_whitespace() || "'\";|&()<>=:,".contains(it));
        let path = |word: &str| {
            let parts = Path::new(word).components().filter(|it| *it != Component::CurDir);
            let is_below = parts.clone().all(|it| matches!(it, Component::Normal(_)));
            Some(PathBuf::from_iter(parts)).filter(|it| is_below && it.exists())
        };
        words.chain(in_quotes).filter_map(path).collect()
    }

    /// Adds what a repeated run needs of commands that the store does not define.
    pub(crate) fn add_inputs(&self, inputs: &mut Inputs) {
        let (paths, files) = match self {
            Commands::Repeated(_) => (self.mentioned_paths(), &mut inputs.programs),
            Commands::Directory(path) => ([path.clone()].into(), &mut inputs.supporting_files),
            Commands::Listed(_) => return,
        };
        for path in paths.iter().flat_map(std::path::absolute) {
            // A test runner is often given a directory, which may also hold data.
            let is_wanted = |file: &PathBuf| {
                *file == path
                    || matches!(self, Commands::Directory(_))
                    || has_source_extension(file)
            };
            files.extend(files_below(&path).into_iter().filter(is_wanted).take(MAX_FILES + 1));
        }
        inputs.commands.push(self.to_string());
        inputs.needs_working_directory = true;
    }
}

/// Describes the commands for messages.
impl fmt::Display for Commands {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Commands::Repeated(text) => f.write_str(text),
            Commands::Directory(path) => write!(f, "the commands in {}", path.display()),
            Commands::Listed(commands) if commands.is_empty() => f.write_str("no commands"),
            Commands::Listed(_) => f.write_str("the store's commands"),
        }
    }
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::verdict::check::self_checked::SELF_CHECKED;

    use super::*;
    use crate::workload::name::WorkloadName;

    #[test]
    fn a_workload_keeps_its_declared_outages_in_text_and_in_a_plan() {
        let declared = ["a,run=b", "%2C:model=x", "exit=75"].map(String::from);
        let own = Commands::Listed(Vec::new()).workload("bank", None);
        for plain in [own, Commands::Repeated("x,unavailable=y".into()).workload(WORKLOAD, None)] {
            for model in [SELF_CHECKED, "register"] {
                let workload = plain.with_outages(&declared).with_model(model);
                let (text, stored) =
                    (workload.to_string(), serde_json::to_string(&workload).unwrap());
                let named = || WorkloadName::among(&[own], &text).unwrap();
                let parsed = Commands::parse_workload(&text).unwrap_or_else(named);
                for copy in [parsed, serde_json::from_str(&stored).unwrap()] {
                    assert_eq!((copy, copy.outages()), (workload, &declared[..]));
                }
            }
        }
    }

    #[test]
    fn a_workload_keeps_its_commands_and_model_in_text_and_in_a_plan() {
        let texts =
            ["a", "a b", "x,dir=y", "x,run=y", "sh -c 'a:model=b'", "model=x,run=y", "é\n="];
        for text in texts {
            for commands in [Commands::Repeated(text.into()), Commands::Directory(text.into())] {
                for model in [None, Some("register"), Some("bank(accounts=2,total=9)")] {
                    let workload = commands.clone().workload(WORKLOAD, model);
                    let stored = serde_json::to_string(&workload).unwrap();
                    let parsed = Commands::parse_workload(&workload.to_string()).unwrap();
                    for copy in [parsed, serde_json::from_str(&stored).unwrap()] {
                        assert_eq!(copy.commands(), Some(&commands));
                        assert_eq!(copy.model, model.unwrap_or(SELF_CHECKED));
                    }
                }
            }
        }
    }
}
