//! The value of `--old` or `--new`: a binary or a setting that makes a version of the store.

use std::convert::Infallible;
use std::path::{self, Path, PathBuf};
use std::str::FromStr;

use anyhow::bail;
use rashomon_harness::internal::run_files::inputs::restoring::binaries_of;
use rashomon_harness::run::run_dir::RunDir;

/// `PATH`, `NAME=PATH` or `SETTING=VALUE`. Only the run tells the last two apart.
#[derive(Clone, Debug)]
pub(super) struct Change {
    name: Option<String>,
    value: String,
}

impl FromStr for Change {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(match text.split_once('=').filter(|(name, _)| !name.contains('/')) {
            Some((name, value)) => Change { name: Some(name.into()), value: value.into() },
            None => Change { name: None, value: text.into() },
        })
    }
}

impl Change {
    /// Adds this to the replacements of the `binaries` of `run`, or to the store's `settings`.
    pub(super) fn add_to(
        &self,
        run: Option<&RunDir>,
        binaries: &mut Vec<(String, PathBuf)>,
        settings: &mut Vec<String>,
    ) -> anyhow::Result<()> {
        let Change { name, value } = self;
        let known = run.map(binaries_of).transpose()?.unwrap_or_default();
        let file_name = Path::new(value).file_name().unwrap_or_default().to_string_lossy();
        let binary = match (name, &known[..]) {
            (Some(name), _) if known.contains(name) => name.clone(),
            (Some(name), _) => {
                settings.push(format!("{name}={value}"));
                return Ok(());
            }
            (None, _) if known.iter().any(|known| *known == file_name) => file_name.into_owned(),
            (None, [only]) => only.clone(),
            (None, []) => bail!(
                "{value}: there is no binary to replace; name the directory of a run that has one, or \
                 give a setting of the store, such as program={value}"
            ),
            (None, several) => bail!(
                "{value}: the run has the binaries {}; name one, as in {}={value}",
                several.join(", "),
                several[0]
            ),
        };
        binaries.push((binary, path::absolute(value)?));
        Ok(())
    }
}
