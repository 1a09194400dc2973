//! The user's commands that heal the faults of a cluster which outlives the run.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::os::{proxy_variables, runner};

/// Timeout of one command.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A shell command that heals a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealingCommand {
    /// What the command does, such as `resume n1`.
    pub purpose: String,
    /// The command, with `{env:NAME}` in place of the values of variables.
    pub script: String,
    /// The file that defines it, in whose directory it runs.
    pub store_file: PathBuf,
}

/// A function that returns the value of a variable in the commands of a store file.
pub(crate) type FindVariable = fn(&Path, &str) -> Option<String>;

/// A script with the values of its variables.
struct Expanded<'a> {
    script: String,
    /// The inserted values, by the names of their variables.
    values: BTreeMap<&'a str, String>,
}

impl HealingCommand {
    /// Runs the command, and says so.
    pub(crate) fn run(&self, find_variable: FindVariable) -> Result<Vec<String>, String> {
        let failed = |why: String| format!("cannot {}: {why}", self.purpose);
        let Expanded { script, values } = self.expanded(find_variable).map_err(failed)?;
        let mut shell = Command::new("/bin/sh");
        proxy_variables::bypass(
            shell.args(["-c", &script]).current_dir(self.store_file.with_file_name(".")),
        );
        runner::run_in_new_group_blocking(&mut shell.into(), TIMEOUT).map_err(|error| {
            // The command's output may repeat a value.
            let hide = |text: String, (name, value): (&&str, &String)| {
                text.replace(value, &format!("{{env:{name}}}"))
            };
            failed(values.iter().fold(error.to_string(), hide))
        })?;
        Ok(vec![format!("ran the command to {}", self.purpose)])
    }

    fn expanded(&self, find_variable: FindVariable) -> Result<Expanded<'_>, String> {
        let mut pieces = self.script.split("{env:");
        let (mut script, mut values) =
            (pieces.next().unwrap_or_default().to_owned(), BTreeMap::new());
        for piece in pieces {
            let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            let Some((name, rest)) = piece.split_once('}').filter(|(name, _)| is_name(name)) else {
                script += &format!("{{env:{piece}");
                continue;
            };
            let value = find_variable(&self.store_file, name).filter(|value| !value.is_empty());
            let value = value.ok_or_else(|| format!("run `export {name}=...` first"))?;
            script += &format!("{value}{rest}");
            values.insert(name, value);
        }
        Ok(Expanded { script, values })
    }
}
