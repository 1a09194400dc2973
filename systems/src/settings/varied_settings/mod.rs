//! The settings of a database and its clients that can vary without weakening its guarantees.
//!
//! Each database lists them in one [`Table`]. The table parses them, and offers them to hunts as
//! [`Variation`]s. The chosen values are part of the [`CommonSettings`].

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;
use rashomon_harness::internal::system::variation::Variation;
use rashomon_harness::system::SystemError;

use crate::settings::binary::{Binary, CommonSettings};
use crate::settings::stress_settings::Stress;

/// A major and a minor version.
pub(crate) type Release = (u32, u32);

/// The section of the settings that the server receives as they are.
pub(crate) const SERVER: &str = "server";
/// The section of the settings that only the adapter's own code reads, such as those of clients.
pub(crate) const ADAPTER: &str = "adapter";

/// Makes clients choose at random between requests that have the same effect.
pub(crate) const REQUESTS: Setting = Setting::varied("requests");
/// Runs the admin action `race` beside the workload; see [`Chosen::race_interval`].
pub(crate) const RACE_INTERVAL: Setting =
    Setting::range("race-interval", 100, 3_000, "ms").section(ADAPTER);

/// Returns the setting that pads values to different sizes of up to `bytes`; see
/// [`Padding`](crate::settings::stress_settings::Padding).
pub(crate) const fn max_value_size(bytes: u64) -> Setting {
    Setting::range("max-value-size", 16, bytes, "").section(ADAPTER).part_of(Stress::Values)
}

/// One row of a [`Table`]. A server's setting has the name of the database's own option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    name: &'static str,
    values: Values,
    section: &'static str,
    /// The first version of the database that has the setting.
    since: Option<Release>,
    /// The first version of the database that no longer has the setting.
    before: Option<Release>,
    speeds_up: bool,
    part_of: Option<Stress>,
    /// Other options of the database that depend on this setting.
    related: &'static [&'static str],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Values {
    Choice(&'static [&'static str]),
    /// The smallest and the largest number, and their unit.
    Range(u64, u64, &'static str),
}

impl Setting {
    const fn new(name: &'static str, values: Values) -> Self {
        let (since, before, part_of, related) = (None, None, None, &[]);
        Setting { name, values, section: SERVER, since, before, speeds_up: false, part_of, related }
    }

    /// Creates a setting that takes one of `values`.
    pub(crate) const fn choice(name: &'static str, values: &'static [&'static str]) -> Self {
        Self::new(name, Values::Choice(values))
    }

    /// Creates a setting that takes a whole number from `low` to `high`, followed by `unit`, which
    /// may be empty.
    pub(crate) const fn range(name: &'static str, low: u64, high: u64, unit: &'static str) -> Self {
        Self::new(name, Values::Range(low, high, unit))
    }

    /// Creates `name=varied`, which makes clients choose at random between equivalent requests.
    pub(crate) const fn varied(name: &'static str) -> Self {
        Self::choice(name, &["varied"]).section(ADAPTER)
    }

    /// Moves the setting from [`SERVER`] to another section; see [`Chosen::section`].
    pub(crate) const fn section(self, section: &'static str) -> Self {
        Setting { section, ..self }
    }

    /// Sets the first version of the database that has the setting.
    pub(crate) const fn since(self, major: u32, minor: u32) -> Self {
        Setting { since: Some((major, minor)), ..self }
    }

    /// Sets the first version of the database that no longer has the setting.
    pub(crate) const fn before(self, major: u32, minor: u32) -> Self {
        Setting { before: Some((major, minor)), ..self }
    }

    /// Marks a timer whose values shorten failover or start-up.
    pub(crate) const fn speeding_up(self) -> Self {
        Setting { speeds_up: true, ..self }
    }

    /// Marks an option that `stress` sets too. It is not varied if the user has chosen `stress`.
    /// If both are given, the adapter lets this setting win.
    pub(crate) const fn part_of(self, stress: Stress) -> Self {
        Setting { part_of: Some(stress), ..self }
    }

    /// Names the options that are derived from this setting, or that must agree with it. It is not
    /// varied if the user has set one of them.
    pub(crate) const fn related(self, related: &'static [&'static str]) -> Self {
        Setting { related, ..self }
    }

    fn accepts(&self, value: &str) -> bool {
        match self.values {
            Values::Choice(values) => values.contains(&value),
            Values::Range(low, high, unit) => value
                .strip_suffix(unit)
                .and_then(|digits| digits.parse::<u64>().ok().filter(|it| it.to_string() == digits))
                .is_some_and(|number| (low..=high).contains(&number)),
        }
    }

    /// Returns the setting with its valid values, as in `timeout=1ms..50ms`.
    fn usage(&self) -> String {
        match self.values {
            Values::Choice(values) => format!("{}={}", self.name, values.join("|")),
            Values::Range(low, high, unit) => format!("{}={low}{unit}..{high}{unit}", self.name),
        }
    }

    /// Returns whether `release` has the setting. An unknown release has only those that all have.
    fn is_in(&self, release: Option<Release>) -> bool {
        self.since.is_none_or(|since| release.is_some_and(|it| it >= since))
            && self.before.is_none_or(|before| release.is_some_and(|it| it < before))
    }

    fn variation(&self) -> Variation {
        let variation = match self.values {
            Values::Choice(values) => Variation::choice(self.name, values.iter().copied()),
            Values::Range(low, high, unit) => Variation::range(self.name, low..=high, unit),
        };
        let variation = if self.section == ADAPTER { variation.for_clients() } else { variation };
        if self.speeds_up { variation.speeding_up() } else { variation }
    }
}

/// The variable settings of a database. Every combination of their values must start, and keep the
/// database's guarantees.
#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) binary: &'static Binary,
    /// Finds the release of a binary. It is called once for each path.
    pub(crate) release: fn(&Path) -> Option<Release>,
    /// The rows, in groups that several tables can share.
    pub(crate) settings: &'static [&'static [Setting]],
}

impl Table {
    fn rows(&self) -> impl Iterator<Item = &'static Setting> {
        self.settings.iter().copied().flatten()
    }

    /// Parses `setting` into `common` if its name is in this table. Returns whether it was.
    ///
    /// # Errors
    /// When the value is not one that the table lists.
    pub(crate) fn parse(&self, common: &mut CommonSettings, setting: &str) -> Result<bool, String> {
        let (name, value) = setting.split_once('=').unwrap_or((setting, ""));
        let Some(row) = self.rows().find(|row| row.name == name) else { return Ok(false) };
        if !row.accepts(value) {
            let (title, usage) = (self.binary.title, row.usage());
            return Err(format!("invalid {title} setting {setting:?}; use {usage}"));
        }
        common.chosen.0.insert(row.name, (row.section, value.to_owned()));
        Ok(true)
    }

    /// Returns the settings of the binary and of this table, for error messages.
    pub(crate) fn usage(&self) -> String {
        self.rows().fold(self.binary.settings(), |text, row| text + ", " + &row.usage())
    }

    /// Returns the release of `program`, which is looked up only once.
    pub(crate) fn release_of(&self, program: &Path) -> Option<Release> {
        static RELEASES: Mutex<BTreeMap<PathBuf, Release>> = Mutex::new(BTreeMap::new());
        let mut releases = RELEASES.lock();
        // A failure is not kept, because it may be a timeout on a busy machine.
        let release = releases.get(program).copied().or_else(|| (self.release)(program))?;
        releases.insert(program.to_owned(), release);
        Some(release)
    }

    /// Returns the stress settings and the rows that a hunt may add to `common`: those that the user
    /// has not set, and that both `program` and the upgrade binary have. `program` is the result of
    /// `System::program`.
    pub(crate) fn variations(
        &self,
        common: &CommonSettings,
        program: Result<Option<PathBuf>, SystemError>,
    ) -> Vec<Variation> {
        let programs = [program.ok().flatten()].into_iter().chain(common.upgrade.clone().map(Some));
        let releases: Vec<_> = programs.map(|it| self.release_of(&it?)).collect();
        let config = common.configuration().ok().flatten().unwrap_or_default();
        let is_set = |name: &str| common.chosen.has(name) || mentions(config.text(), name);
        let is_free = |row: &Setting| !is_set(row.name) && !row.related.iter().any(|it| is_set(it));
        let stresses = self.binary.stresses.iter().filter(|stress| {
            !common.has_stress(**stress)
                && self.rows().filter(|row| row.part_of == Some(**stress)).all(is_free)
        });
        let rows = self.rows().filter(|row| {
            is_free(row)
                && !row.part_of.is_some_and(|stress| common.has_stress(stress))
                && releases.iter().all(|release| row.is_in(*release))
        });
        let stresses = stresses.filter_map(|stress| stress.setting().split_once('='));
        let stresses = stresses.map(|(name, value)| Variation::choice(name, [value]));
        stresses.chain(rows.map(Setting::variation)).collect()
    }

    /// Checks that `program` and the upgrade binary have every setting in `common`.
    ///
    /// # Errors
    /// When the release of one is known, and lacks a setting.
    pub(crate) fn check(&self, common: &CommonSettings, program: &Path) -> Result<(), SystemError> {
        let is_limited = |row: &&Setting| common.chosen.has(row.name) && !row.is_in(None);
        for row in self.rows().filter(is_limited) {
            for program in [program].into_iter().chain(common.upgrade.as_deref()) {
                if let Some((major, minor)) = self.release_of(program)
                    && !row.is_in(Some((major, minor)))
                {
                    let (title, name, path) = (self.binary.title, row.name, program.display());
                    return Err(SystemError::Missing(format!(
                        "{path}: {title} {major}.{minor} does not have the setting {name}; remove \
                         the setting, or use another release"
                    )));
                }
            }
        }
        Ok(())
    }
}

/// Returns whether the configuration `text` has the option `name` outside a comment. Ignores case,
/// and the difference between `-` and `_`, as some databases do.
pub(crate) fn mentions(text: &str, name: &str) -> bool {
    let normalize = |text: &str| text.to_lowercase().replace('_', "-");
    let (text, name) = (normalize(text), normalize(name));
    let is_separator = |it: char| !it.is_alphanumeric() && !"-.".contains(it);
    let lines = text.lines().filter_map(|line| line.split('#').next());
    lines.flat_map(|line| line.split(is_separator)).any(|word| word == name)
}

/// The chosen values of a [`Table`]'s settings: the section and the value of each name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Chosen(BTreeMap<&'static str, (&'static str, String)>);

impl Chosen {
    /// Returns whether the setting `name` was given.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Returns the value of the setting `name`, with its unit.
    pub(crate) fn value(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|(_, value)| value.as_str())
    }

    /// Returns the number in the setting `name`, without its unit.
    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        self.value(name)?.trim_end_matches(|it: char| !it.is_ascii_digit()).parse().ok()
    }

    /// Returns the names and values of the settings in `section`, such as [`SERVER`].
    pub(crate) fn section(&self, section: &str) -> impl Iterator<Item = (&'static str, &str)> {
        let chosen = self.0.iter().filter(move |(_, (own, _))| *own == section);
        chosen.map(|(name, (_, value))| (*name, value.as_str()))
    }

    /// Returns the value of [`RACE_INTERVAL`].
    pub(crate) fn race_interval(&self) -> Option<Duration> {
        self.number(RACE_INTERVAL.name).map(Duration::from_millis)
    }

    /// Returns whether [`REQUESTS`] was given.
    pub(crate) fn varies_requests(&self) -> bool {
        self.has(REQUESTS.name)
    }

    /// Formats each setting as `name=value`.
    pub(crate) fn settings(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(name, (_, value))| format!("{name}={value}"))
    }
}
