//! The version and the format number that are recorded in stored files.

use std::sync::OnceLock;

use serde::Serialize;

use crate::migrate::FormatNumber;

static BUILD_VERSION: OnceLock<&str> = OnceLock::new();

/// Returns the version of Rashomon, such as `1.2.3`, or `1.2.3+abcdef0` if the commit is known.
pub fn current() -> &'static str {
    BUILD_VERSION.get().copied().unwrap_or(env!("CARGO_PKG_VERSION"))
}

/// Sets the version string, including the commit hash. Only the first call has an effect.
///
/// The binary supplies the hash, because compiling it into this crate would rebuild every dependent
/// crate after each commit.
pub fn set_build(version: &'static str) {
    let _ = BUILD_VERSION.set(version);
}

/// Returns `true` if `version` belongs to a later release than this one. The commit hash is not
/// compared.
pub fn is_newer(version: &str) -> bool {
    let numbers = |text: &str| -> Option<Vec<u64>> {
        text.split(['+', '-']).next()?.split('.').map(|number| number.parse().ok()).collect()
    };
    numbers(version) > numbers(current())
}

/// Serialises as the fields of `T`, followed by the fields `format_number` and `version`.
#[derive(Debug, Serialize)]
pub struct Versioned<T> {
    #[serde(flatten)]
    contents: T,
    format_number: FormatNumber,
    version: &'static str,
}

impl<T: Serialize> Versioned<T> {
    /// Adds the current version to `contents`, which must serialise as a map.
    pub fn new(contents: T) -> Self {
        Versioned { contents, format_number: FormatNumber, version: current() }
    }

    /// Returns the text of a JSON file.
    ///
    /// # Panics
    /// If the contents have a map whose keys are not strings.
    pub fn to_pretty_json(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("all map keys are strings")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_compared_by_number() {
        for newer in ["0.100.0", "10.0.0+41b64f6", "10.0.0-rc.1"] {
            assert!(is_newer(newer), "{newer}");
        }
        for other in ["0.1.0", current(), &format!("{}+fffffff", current()), "", "latest"] {
            assert!(!is_newer(other), "{other}");
        }
    }
}
