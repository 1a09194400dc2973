//! The names of the file formats.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

/// A history file format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Format {
    /// Rashomon's native format: one JSON object per line.
    Jsonl,
    /// One JSON array of event objects, as accepted by elle-cli.
    Json,
    /// EDN maps, as written by Jepsen and Knossos, in a stream, a vector or a list.
    Edn,
    /// Porcupine's key-value recordings: EDN maps that have a `:key`.
    PorcupineKv,
    /// Porcupine's etcd recordings, which are logs of an old Jepsen version.
    PorcupineEtcd,
    /// Jepsen's `history.txt` and `jepsen.log`.
    JepsenLog,
    /// Rashomon's compact binary format.
    Rash,
    /// Porcupine's `Operation` structs, serialised to JSON by Go.
    Operations,
    /// Watch responses recorded by etcd's robustness tests.
    EtcdWatch,
}

impl Format {
    /// All formats.
    pub const ALL: [Format; 9] = [
        Format::Jsonl,
        Format::Json,
        Format::Edn,
        Format::PorcupineKv,
        Format::PorcupineEtcd,
        Format::JepsenLog,
        Format::Rash,
        Format::Operations,
        Format::EtcdWatch,
    ];

    /// Returns the name used on the command line and in output.
    pub fn as_str(self) -> &'static str {
        match self {
            Format::Jsonl => "jsonl",
            Format::Json => "json",
            Format::Edn => "edn",
            Format::PorcupineKv => "porcupine-kv",
            Format::PorcupineEtcd => "porcupine-etcd",
            Format::JepsenLog => "jepsen-log",
            Format::Rash => "rash",
            Format::Operations => "operations",
            Format::EtcdWatch => "etcd-watch",
        }
    }

    /// Returns all format names, separated by commas.
    pub(crate) fn names() -> String {
        Self::ALL.map(Format::as_str).join(", ")
    }

    /// Returns whether the format follows Jepsen's conventions.
    pub(crate) fn is_jepsen_style(self) -> bool {
        match self {
            Format::Jsonl | Format::Json | Format::Rash => false,
            Format::Operations | Format::EtcdWatch => false,
            Format::Edn | Format::PorcupineKv | Format::PorcupineEtcd | Format::JepsenLog => true,
        }
    }

    /// Returns the format that the file extension suggests.
    pub fn of_path(path: &Path) -> Option<Self> {
        match path.extension()?.to_str()?.to_ascii_lowercase().as_str() {
            "jsonl" | "ndjson" => Some(Format::Jsonl),
            "json" => Some(Format::Json),
            "edn" => Some(Format::Edn),
            "rash" => Some(Format::Rash),
            _ => None,
        }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Error from parsing an unknown format name.
#[derive(Debug, thiserror::Error)]
#[error("unknown format {name:?}; the formats are {}", Format::names())]
pub struct UnknownFormat {
    name: String,
}

impl FromStr for Format {
    type Err = UnknownFormat;

    fn from_str(name: &str) -> Result<Self, UnknownFormat> {
        let named = Self::ALL.into_iter().find(|format| format.as_str() == name);
        named.ok_or_else(|| UnknownFormat { name: name.to_owned() })
    }
}
