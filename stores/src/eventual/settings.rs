//! Settings of the eventual store. They are written after the store's name, as in
//! `eventual:siblings,r=2,w=2`.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::unknown_name::UnknownName;

/// The conflict resolution policy for concurrent writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Conflicts {
    /// Last writer wins, by hybrid logical timestamp and then by node ID. All nodes keep the same
    /// value and discard the others.
    #[default]
    LastWriter,
    /// Concurrent values are all kept, as siblings, until a client reads them and overwrites them.
    Siblings,
}

/// The settings of an eventual store. Their text form is the part after `eventual:`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Settings {
    /// The conflict resolution policy for concurrent writes.
    pub conflicts: Conflicts,
    /// Read quorum size, including the coordinator (Dynamo's R).
    pub reads: u16,
    /// Number of replicas that must persist a write, including the coordinator (Dynamo's W).
    pub writes: u16,
    /// Whether clients get session guarantees, such as read your writes, even when they switch
    /// nodes.
    pub sessions: bool,
    /// Whether unacknowledged writes are resent (hinted handoff).
    pub handoff: bool,
}

impl Settings {
    /// The weakest guarantees: R = W = 1, last writer wins, and no sessions. Hinted handoff is on.
    pub(crate) const DEFAULT: Settings = Settings {
        conflicts: Conflicts::LastWriter,
        reads: 1,
        writes: 1,
        sessions: false,
        handoff: true,
    };

    /// Checks that a cluster of `nodes` nodes is large enough for these settings.
    ///
    /// # Errors
    /// Fails if the read or write quorum is larger than the cluster.
    pub(crate) fn check(&self, nodes: usize) -> Result<(), QuorumTooLarge> {
        let required = usize::from(self.reads.max(self.writes));
        if required <= nodes { Ok(()) } else { Err(QuorumTooLarge { settings: *self, nodes }) }
    }
}

impl Default for Settings {
    fn default() -> Self {
        Settings::DEFAULT
    }
}

/// Error for a read or write quorum that is larger than the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("eventual:{settings} needs more nodes than the {nodes} in the cluster")]
pub struct QuorumTooLarge {
    settings: Settings,
    nodes: usize,
}

const KNOWN_SETTINGS: [&str; 8] = [
    "lww",
    "siblings",
    "r=1",
    "w=1 (or larger quorum sizes)",
    "sessions",
    "sessions=off",
    "handoff=off",
    "handoff",
];

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut words = Vec::new();
        if self.conflicts == Conflicts::Siblings {
            words.push("siblings".to_owned());
        }
        if self.reads != 1 {
            words.push(format!("r={}", self.reads));
        }
        if self.writes != 1 {
            words.push(format!("w={}", self.writes));
        }
        if self.sessions {
            words.push("sessions".to_owned());
        }
        if !self.handoff {
            words.push("handoff=off".to_owned());
        }
        f.write_str(&words.join(","))
    }
}

impl FromStr for Settings {
    type Err = UnknownName;

    fn from_str(text: &str) -> Result<Self, UnknownName> {
        const NAME_IN_ERRORS: &str = "eventual setting";
        let mut settings = Settings::DEFAULT;
        let mut seen = BTreeMap::new();
        for word in text.split(',') {
            let unknown = || UnknownName::new(NAME_IN_ERRORS, word, KNOWN_SETTINGS.into_iter());
            let (name, value) = word.split_once('=').unwrap_or((word, ""));
            let setting = if name == "lww" { "siblings" } else { name };
            if let Some(earlier) = seen.insert(setting, word) {
                return Err(UnknownName::duplicate(NAME_IN_ERRORS, word, earlier));
            }
            let count = || value.parse().ok().filter(|count| *count > 0).ok_or_else(unknown);
            let switch = || match value {
                "" | "on" => Ok(true),
                "off" => Ok(false),
                _ => Err(unknown()),
            };
            match name {
                "lww" if value.is_empty() => settings.conflicts = Conflicts::LastWriter,
                "siblings" if value.is_empty() => settings.conflicts = Conflicts::Siblings,
                "r" => settings.reads = count()?,
                "w" => settings.writes = count()?,
                "sessions" => settings.sessions = switch()?,
                "handoff" => settings.handoff = switch()?,
                _ => return Err(unknown()),
            }
        }
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_parse_in_any_order_and_print_in_canonical_order() {
        let same = |text: &str| text.parse::<Settings>().map(|settings| settings.to_string());
        for text in ["siblings", "r=2,w=2", "sessions", "handoff=off", "siblings,r=3,sessions"] {
            assert_eq!(same(text).as_deref(), Ok(text));
        }
        assert_eq!(same("w=2,siblings,r=2").as_deref(), Ok("siblings,r=2,w=2"));
        assert_eq!("lww,r=1,w=1,handoff=on".parse(), Ok(Settings::DEFAULT));
    }

    #[test]
    fn invalid_settings_are_rejected_with_a_helpful_error() {
        for text in ["", "fast", "r=0", "r", "w=x", "handoff=so", "lww=1"] {
            let error = text.parse::<Settings>().unwrap_err().to_string();
            assert!(error.contains("siblings") && error.contains("handoff"), "{text:?}: {error}");
        }
        let both: Settings = "r=2,w=4".parse().expect("valid settings");
        assert!(both.check(4).is_ok());
        assert!(both.check(3).unwrap_err().to_string().contains("r=2,w=4"));
    }

    #[test]
    fn a_duplicate_setting_is_reported_with_the_earlier_one() {
        for (first, second) in [("r=1", "r=2"), ("lww", "siblings"), ("sessions", "sessions")] {
            let error = format!("{first},w=2,{second}").parse::<Settings>().unwrap_err();
            let expected = format!(
                "duplicate eventual setting {second:?}; {first:?} is already given, \
                 so remove one of them"
            );
            assert_eq!(error.to_string(), expected);
        }
    }
}
