//! Settings of the Raft store. They are written after the store's name, as in
//! `raft:reads=lease,election=2s..2.2s`.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use super::isolation::Isolation;
use super::read::ReadMode;
use crate::unknown_name::UnknownName;

/// User-selectable Raft settings: read mode, election timeouts and isolation level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Settings {
    /// Method used to serve reads.
    pub reads: ReadMode,
    /// Range of election timeouts, if not the default.
    pub election: Option<Election>,
    /// The isolation level of transactions. With `None`, they are strictly serializable.
    pub isolation: Option<Isolation>,
}

/// A range of election timeouts, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Election {
    /// Minimum timeout.
    pub min_ms: u64,
    /// Maximum timeout.
    pub max_ms: u64,
}

impl Settings {
    /// Read-index reads, default timeouts and strictly serializable transactions.
    pub(crate) const DEFAULT: Settings =
        Settings { reads: ReadMode::ReadIndex, election: None, isolation: None };
}

impl Election {
    /// Allowed range for the minimum and maximum election timeout, in milliseconds. Shorter
    /// timeouts cause constant elections on a busy machine; with longer ones, a run may end before
    /// a leader is elected.
    const BOUNDS_MS: RangeInclusive<u64> = 50..=10_000;
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reads = (self.reads != ReadMode::default()).then(|| format!("reads={}", self.reads));
        let election = self.election.map(|range| format!("election={range}"));
        let isolation = self.isolation.map(|level| format!("isolation={level}"));
        let words: Vec<String> = reads.into_iter().chain(election).chain(isolation).collect();
        f.write_str(&words.join(","))
    }
}

impl fmt::Display for Election {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}ms..{}ms", self.min_ms, self.max_ms)
    }
}

impl FromStr for Settings {
    type Err = UnknownName;

    fn from_str(text: &str) -> Result<Self, UnknownName> {
        let mut settings = Settings::DEFAULT;
        for word in text.split(',') {
            match word.split_once('=') {
                Some(("reads", mode)) => settings.reads = mode.parse()?,
                Some(("election", range)) => settings.election = Some(range.parse()?),
                Some(("isolation", level)) => settings.isolation = Some(level.parse()?),
                _ => {
                    let known = [
                        "reads=read-index",
                        "reads=lease",
                        "reads=local",
                        "election=2s..3s",
                        "isolation=read-committed",
                        "isolation=snapshot",
                        "isolation=serializable",
                    ];
                    return Err(UnknownName::new("Raft setting", word, known.into_iter()));
                }
            }
        }
        Ok(settings)
    }
}

impl FromStr for Election {
    type Err = UnknownName;

    fn from_str(text: &str) -> Result<Self, UnknownName> {
        let range = text.split_once("..").and_then(|(min, max)| {
            let (min_ms, max_ms) = (parse_milliseconds(min)?, parse_milliseconds(max)?);
            let fits =
                min_ms <= max_ms && [min_ms, max_ms].iter().all(|ms| Self::BOUNDS_MS.contains(ms));
            fits.then_some(Election { min_ms, max_ms })
        });
        let known = ["two durations from 50ms to 10s, the smaller one first, as in 2s..2.2s"];
        range.ok_or_else(|| UnknownName::new("election timeout range", text, known.into_iter()))
    }
}

/// Parses a duration such as `2s`, `2.2s` or `150ms` into milliseconds.
fn parse_milliseconds(text: &str) -> Option<u64> {
    let (number, unit) = match text.strip_suffix("ms") {
        Some(number) => (number, 0.001),
        None => (text.strip_suffix('s')?, 1.0),
    };
    let seconds = number.parse::<f64>().ok()? * unit;
    u64::try_from(Duration::try_from_secs_f64(seconds).ok()?.as_millis()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_round_trip_and_invalid_ones_are_rejected() {
        for text in [
            "reads=lease",
            "reads=local,election=2000ms..2200ms",
            "election=50ms..50ms",
            "reads=lease,isolation=snapshot",
        ] {
            let settings: Settings = text.parse().expect(text);
            assert_eq!(settings.to_string(), text);
        }
        let range = "election=2s..2.2s".parse::<Settings>().expect("seconds").election;
        assert_eq!(range, Some(Election { min_ms: 2000, max_ms: 2200 }));
        for text in [
            "",
            "fast",
            "reads=never",
            "isolation=none",
            "election=2s",
            "election=3s..2s",
            "election=49ms..2s",
        ] {
            assert!(text.parse::<Settings>().is_err(), "{text}");
        }
    }
}
