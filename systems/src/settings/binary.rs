//! Locates a database's binary, and parses the settings that all databases share, such as
//! `program=` and `config=`.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rashomon_harness::internal::run_files::inputs::Inputs;
use rashomon_harness::system::SystemError;
use rashomon_nemesis::internal::os::runner;
use rashomon_nemesis::internal::os::tool::Tool;
use tokio::process::Command;

use crate::settings::config_file::Configuration;
use crate::settings::stress_settings;
use crate::settings::stress_settings::Stress;
use crate::settings::varied_settings::Chosen;

/// Timeout for a binary to print its version.
pub(crate) const VERSION_TIMEOUT: Duration = Duration::from_secs(10);

/// A description of a database's server binary.
#[derive(Debug)]
pub(crate) struct Binary {
    /// The database's display name.
    pub(crate) title: &'static str,
    /// The binary's file name.
    pub(crate) file: &'static str,
    /// The Debian and Ubuntu package that provides the binary.
    pub(crate) package: &'static str,
    /// The supported stress settings, such as `snapshots=frequent`, which exercise rarely used code
    /// paths.
    pub(crate) stresses: &'static [Stress],
}

impl Binary {
    /// Returns the settings that [`CommonSettings::parse_setting`] accepts, for error messages.
    pub(crate) fn settings(&self) -> String {
        let stresses: String = self.stresses.iter().flat_map(|it| [it.setting(), ", "]).collect();
        stresses + "program=PATH, config=FILE"
    }

    /// Returns variants of the store specification `name` with this database's stress settings
    /// added, such as `etcd:snapshots=frequent`.
    pub(crate) fn variants(&self, name: &str) -> Vec<String> {
        stress_settings::variants(
            name,
            &self.stresses.iter().map(|it| it.setting()).collect::<Vec<_>>(),
        )
    }

    /// Resolves `path`, the value of `setting`, to a file. If `path` is a directory, returns the
    /// binary in it. The result is absolute, because the nodes run in other working directories.
    fn resolve_file(&self, setting: &str, path: &str) -> Result<PathBuf, String> {
        let path = std::fs::canonicalize(path).map_err(|error| format!("{setting}: {error}"))?;
        require_file(if path.is_dir() { path.join(self.file) } else { path })
    }

    /// Returns the binary with its package, unless [`Self::find`] finds it.
    pub(crate) fn missing(&self, common: &CommonSettings, directories: Vec<PathBuf>) -> Vec<Tool> {
        match self.find(common, directories) {
            Ok(_) => Vec::new(),
            Err(_) => vec![Tool { name: self.file, package: self.package }],
        }
    }

    /// Returns the path of the binary: the user's choice, or else the first match in `PATH` or in
    /// `directories`.
    ///
    /// # Errors
    /// When the binary is not found. The message explains how to install it.
    pub(crate) fn find(
        &self,
        common: &CommonSettings,
        directories: Vec<PathBuf>,
    ) -> Result<PathBuf, SystemError> {
        if let Some(program) = &common.program {
            return Ok(program.clone());
        }
        let path = std::env::var_os("PATH").unwrap_or_default();
        let files = std::env::split_paths(&path).chain(directories).map(|it| it.join(self.file));
        files.into_iter().find(|file| file.is_file()).ok_or_else(|| {
            let Binary { title, package, .. } = self;
            let hint = format!("on Debian and Ubuntu: apt-get install {package}");
            SystemError::Missing(format!(
                "{title} is not installed; {hint}. Or give its path with `program=PATH`"
            ))
        })
    }
}

/// The user's values for the settings that all databases share.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CommonSettings {
    /// The binary to run instead of the installed one.
    pub(crate) program: Option<PathBuf>,
    /// The user's configuration file for the nodes. Its addresses and directories are overridden.
    pub(crate) config: Option<PathBuf>,
    /// The second binary of a rolling upgrade.
    pub(crate) upgrade: Option<PathBuf>,
    /// The enabled stress settings, such as `snapshots=frequent`.
    pub(crate) stresses: BTreeSet<Stress>,
    /// The values of the settings in the database's [`Table`](crate::settings::varied_settings::Table).
    pub(crate) chosen: Chosen,
}

impl CommonSettings {
    /// Parses `setting` if it is one of the shared settings. Returns whether it was.
    ///
    /// # Errors
    /// When the setting names a file that does not exist.
    pub(crate) fn parse_setting(&mut self, setting: &str, binary: &Binary) -> Result<bool, String> {
        if let Some(stress) = binary.stresses.iter().find(|it| it.setting() == setting) {
            self.stresses.insert(*stress);
            return Ok(true);
        }
        let file = |path| binary.resolve_file(setting, path);
        match setting.split_once('=') {
            Some(("program", path)) => self.program = Some(file(path)?),
            Some(("config", path)) => self.config = Some(file(path)?),
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Like [`Self::parse_setting`], for a database that also accepts `upgrade=PATH`.
    pub(crate) fn parse_setting_or_upgrade(
        &mut self,
        setting: &str,
        binary: &Binary,
    ) -> Result<bool, String> {
        let Some(path) = setting.strip_prefix("upgrade=") else {
            return self.parse_setting(setting, binary);
        };
        self.upgrade = Some(binary.resolve_file(setting, path)?);
        Ok(true)
    }

    /// Formats each of these settings as `name=value`, as they are written after a store's name on
    /// the command line.
    pub(crate) fn settings(&self) -> impl Iterator<Item = String> {
        let setting = |name: &str, path: &Option<PathBuf>| {
            path.as_ref().map(|path| format!("{name}={}", path.display()))
        };
        let files = [
            setting("program", &self.program),
            setting("config", &self.config),
            setting("upgrade", &self.upgrade),
        ];
        let stresses = self.stresses.iter().map(|it| it.setting().to_owned());
        files.into_iter().flatten().chain(stresses).chain(self.chosen.settings())
    }

    /// Returns whether `stress`, a setting such as `snapshots=frequent`, is enabled.
    pub(crate) fn has_stress(&self, stress: Stress) -> bool {
        self.stresses.contains(&stress)
    }

    /// Returns the numeric value of the setting `name`, from the store's name or else from the
    /// user's configuration file.
    pub(crate) fn configured_number(&self, name: &str) -> Option<u32> {
        let chosen = self.chosen.number(name).and_then(|it| it.try_into().ok());
        chosen.or_else(|| find_numeric_setting(self.configuration().ok()??.text(), name))
    }

    /// Returns the files on which a test of this database depends: its configuration file and
    /// includes, `program` if that was found, and the upgrade binary.
    pub(crate) fn inputs(&self, program: Result<Option<PathBuf>, SystemError>) -> Inputs {
        let mut inputs = Inputs::default();
        inputs.files.extend(self.config.clone());
        let configuration = self.configuration().ok().flatten();
        inputs
            .supporting_files
            .extend(configuration.iter().flat_map(Configuration::included_files));
        inputs.programs.extend(program.into_iter().flatten().chain(self.upgrade.clone()));
        inputs
    }

    /// Reads the user's configuration, if there is one.
    ///
    /// # Errors
    /// When the file or one of its includes cannot be read.
    pub(crate) fn configuration(&self) -> Result<Option<Configuration>, SystemError> {
        self.config.as_deref().map(Configuration::read).transpose()
    }

    /// Returns the path of the configuration file as a command-line argument; empty if there is
    /// none.
    pub(crate) fn config_argument(&self) -> &OsStr {
        self.config.as_deref().map_or(OsStr::new(""), Path::as_os_str)
    }
}

/// Returns the last numeric value of the setting `name` in `config`, ignoring comments. Works with
/// the configuration syntax of every supported database, and skips the prefix `PT` of Galera's
/// durations.
fn find_numeric_setting(config: &str, name: &str) -> Option<u32> {
    let name = regex::escape(name);
    let pattern = format!(r#"(?m)^(?:[^#\n]*[^#\w.\n-])?{name}["']?[ \t:=]+["']?(?:PT)?(\d+)"#);
    let pattern = regex::Regex::new(&pattern).expect("the name is escaped");
    pattern.captures_iter(config).last()?[1].parse().ok()
}

fn require_file(path: PathBuf) -> Result<PathBuf, String> {
    if path.is_file() { Ok(path) } else { Err(format!("{} is not a file", path.display())) }
}

/// Joins a store's name and settings, as in `etcd:reads=serializable`.
pub(crate) fn name_with_settings(name: &str, settings: impl IntoIterator<Item = String>) -> String {
    let settings: Vec<String> = settings.into_iter().collect();
    if settings.is_empty() { name.to_owned() } else { format!("{name}:{}", settings.join(",")) }
}

/// Returns the comma-separated settings that follow the colon in `text`.
pub(crate) fn settings(text: &str) -> impl Iterator<Item = &str> {
    let settings = text.split_once(':').map_or("", |(_, settings)| settings);
    settings.split(',').filter(|setting| !setting.is_empty())
}

/// Returns the major and minor version that `program --version` prints after `prefix`.
pub(crate) fn version(program: &Path, prefix: &str) -> Option<(u32, u32)> {
    let output =
        runner::run_blocking(Command::new(program).arg("--version"), VERSION_TIMEOUT).ok()?;
    let output = String::from_utf8_lossy(&output);
    let mut numbers = output.split_once(prefix)?.1.split('.').map(|it| it.parse().ok());
    Some((numbers.next()??, numbers.next()??))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numeric_settings_are_found_in_every_configuration_syntax() {
        for (config, name, expected) in [
            ("dcs:\n  ttl: 40 # s\n  other_ttl: 5\n# ttl: 6", "ttl", Some(40)),
            ("tickTime=1\ntickTime=2000", "tickTime", Some(2000)),
            ("cluster-node-timeout 900", "cluster-node-timeout", Some(900)),
            ("options=\"a=1;evs.suspect_timeout=PT30S\"", "evs.suspect_timeout", Some(30)),
            ("#ttl: 5", "ttl", None),
        ] {
            assert_eq!(find_numeric_setting(config, name), expected, "{config}");
        }
    }
}
