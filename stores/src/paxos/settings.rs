//! Settings of the CASPaxos store. They are written after the store's name, as in
//! `paxos:prepare=4,accept=2` or `paxos:compete`.

use std::fmt;
use std::str::FromStr;

use super::{QuorumError, Quorums};
use crate::unknown_name::UnknownName;

/// User-selectable CASPaxos settings: the quorum sizes (see [`Quorums::of`]), and whether nodes
/// forward requests to a single proposer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Settings {
    /// Size of a prepare (phase 1) quorum.
    pub prepare: Option<u16>,
    /// Size of an accept (phase 2) quorum.
    pub accept: Option<u16>,
    /// Whether request forwarding is disabled. Each node then proposes its own clients' requests,
    /// as in the CASPaxos paper.
    pub competes: bool,
}

impl Settings {
    /// Majority quorums, with request forwarding.
    pub(crate) const DEFAULT: Settings = Settings { prepare: None, accept: None, competes: false };

    /// Returns the quorum sizes for `nodes` nodes.
    ///
    /// # Errors
    /// Fails if the quorums might not intersect, or are larger than the cluster.
    pub(crate) fn quorums(self, nodes: usize) -> Result<Quorums, QuorumError> {
        Quorums::of(nodes, self.prepare.map(usize::from), self.accept.map(usize::from))
    }

    /// Returns these settings, with unset values taken from `other`.
    pub(crate) fn or(self, other: Settings) -> Settings {
        Settings {
            prepare: self.prepare.or(other.prepare),
            accept: self.accept.or(other.accept),
            competes: self.competes || other.competes,
        }
    }
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let format_size = |name: &str, size: Option<u16>| size.map(|size| format!("{name}={size}"));
        let competes = self.competes.then(|| "compete".to_owned());
        let words =
            [format_size("prepare", self.prepare), format_size("accept", self.accept), competes];
        f.write_str(&words.into_iter().flatten().collect::<Vec<_>>().join(","))
    }
}

impl FromStr for Settings {
    type Err = UnknownName;

    fn from_str(text: &str) -> Result<Self, UnknownName> {
        let mut settings = Settings::DEFAULT;
        for word in text.split(',') {
            let unknown = || {
                let known =
                    ["prepare=2", "accept=4 (or other sizes)", "compete (each at most once)"];
                UnknownName::new("paxos setting", word, known.into_iter())
            };
            if word == "compete" && !settings.competes {
                settings.competes = true;
                continue;
            }
            let (name, size) = word.split_once('=').ok_or_else(unknown)?;
            let size = size.parse().ok().filter(|size| *size > 0).ok_or_else(unknown)?;
            let field = match name {
                "prepare" => &mut settings.prepare,
                "accept" => &mut settings.accept,
                _ => return Err(unknown()),
            };
            if field.replace(size).is_some() {
                return Err(unknown());
            }
        }
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorum_sizes_round_trip_through_text_and_must_intersect() {
        for text in ["prepare=4,accept=2", "prepare=2", "accept=5", "accept=3,compete", "compete"] {
            let settings: Settings = text.parse().expect(text);
            assert_eq!(settings.to_string(), text);
        }
        let uneven: Settings = "accept=2,prepare=4".parse().expect("settings parse in any order");
        assert_eq!(uneven.quorums(5), Ok(Quorums { prepare: 4, accept: 2 }));
        assert!(uneven.quorums(6).is_err() && uneven.quorums(3).is_err());
        for text in [
            "",
            "prepare",
            "prepare=0",
            "accept=x",
            "prepare=2,prepare=3",
            "r=1",
            "compete,compete",
        ] {
            let error = text.parse::<Settings>().expect_err(text).to_string();
            assert!(error.contains("prepare") && error.contains("accept"), "{text}: {error}");
        }
    }
}
