//! Consistency levels for transactions: an isolation level combined with an ordering guarantee.
//!
//! Read committed, read atomic, causal and prefix consistency follow Biswas and Enea (OOPSLA 2019),
//! who define each by a total order of the transactions and an axiom that restricts reads. Adya's
//! names (PL-2, PL-2.99, PL-3; 1999) are accepted where they are equivalent.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// An isolation level, ordered from weakest to strongest.
///
/// Each level implies all earlier ones, with one exception. Repeatable read is Adya's PL-2.99, which
/// differs from serializability only in permitting phantoms. In a history with predicate reads, it
/// therefore implies only read committed and read uncommitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Isolation {
    /// Writes of different transactions do not interleave (no G0). Reads may return any value that
    /// was ever written.
    ReadUncommitted,
    /// Reads return only committed values, and are monotonic within a transaction.
    ReadCommitted,
    /// A transaction observes either all or none of another transaction's writes.
    ReadAtomic,
    /// Visibility is transitive: a transaction that observes transaction T also observes everything
    /// that T observed.
    Causal,
    /// Every transaction reads from a snapshot that is a prefix of a single commit order. Lost
    /// updates are allowed.
    PrefixConsistency,
    /// Every transaction reads from a snapshot of a single commit order, and of two concurrent
    /// transactions that write the same key, at most one commits.
    SnapshotIsolation,
    /// Adya's PL-2.99: serializable except for predicate reads.
    RepeatableRead,
    /// The transactions appear to execute one at a time.
    Serializable,
}

impl Isolation {
    /// All isolation levels, from weakest to strongest.
    pub const ALL: [Isolation; 8] = [
        Isolation::ReadUncommitted,
        Isolation::ReadCommitted,
        Isolation::ReadAtomic,
        Isolation::Causal,
        Isolation::PrefixConsistency,
        Isolation::SnapshotIsolation,
        Isolation::RepeatableRead,
        Isolation::Serializable,
    ];

    /// Returns the name used in options and reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Isolation::ReadUncommitted => "read-uncommitted",
            Isolation::ReadCommitted => "read-committed",
            Isolation::ReadAtomic => "read-atomic",
            Isolation::Causal => "causal",
            Isolation::PrefixConsistency => "prefix",
            Isolation::SnapshotIsolation => "snapshot-isolation",
            Isolation::RepeatableRead => "repeatable-read",
            Isolation::Serializable => "serializable",
        }
    }

    fn from_name(name: &str) -> Option<Self> {
        let named = Self::ALL.into_iter().find(|isolation| isolation.as_str() == name);
        named.or(match name {
            "ru" | "pl-1" => Some(Isolation::ReadUncommitted),
            "rc" | "pl-2" | "monotonic-atomic-view" => Some(Isolation::ReadCommitted),
            "ra" => Some(Isolation::ReadAtomic),
            "cc" | "causal-cerone" | "causal-consistency" | "transactional-causal-consistency" => {
                Some(Isolation::Causal)
            }
            "pc" | "prefix-consistency" | "consistent-prefix" => Some(Isolation::PrefixConsistency),
            "si" | "pl-si" => Some(Isolation::SnapshotIsolation),
            "rr" | "pl-2.99" => Some(Isolation::RepeatableRead),
            "ser" | "pl-3" | "serializability" | "conflict-serializable" => {
                Some(Isolation::Serializable)
            }
            _ => None,
        })
    }
}

/// The ordering guarantee that is added to an isolation level (none, session order or real-time
/// order), from weakest to strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// No ordering requirement.
    Free,
    /// A transaction observes the earlier transactions of its session (strong session).
    Session,
    /// A transaction observes all transactions that completed before it was invoked (strict, or
    /// strong).
    RealTime,
}

impl Order {
    /// All ordering guarantees, from weakest to strongest.
    pub const ALL: [Order; 3] = [Order::Free, Order::Session, Order::RealTime];

    /// Returns each way to split a level's `name` into an ordering guarantee, given by a prefix
    /// such as `strict-`, and the remaining name.
    pub(super) fn split_prefix(name: &str) -> impl Iterator<Item = (Order, &str)> {
        let prefixes = [
            ("strong-session-", Order::Session),
            ("session-", Order::Session),
            ("strict-", Order::RealTime),
            ("strong-", Order::RealTime),
            ("", Order::Free),
        ];
        prefixes.into_iter().filter_map(|(prefix, order)| Some((order, name.strip_prefix(prefix)?)))
    }

    /// Splits an Elle anomaly name such as `G1c-realtime` into its base name (`G1c`) and the
    /// ordering guarantee that the suffix names.
    pub(crate) fn split_anomaly(anomaly: &str) -> (&str, Order) {
        [("-realtime", Order::RealTime), ("-process", Order::Session)]
            .into_iter()
            .find_map(|(ending, order)| Some((anomaly.strip_suffix(ending)?, order)))
            .unwrap_or((anomaly, Order::Free))
    }

    pub(super) fn prefix(self) -> &'static str {
        match self {
            Order::Free => "",
            Order::Session => "session-",
            Order::RealTime => "strict-",
        }
    }
}

/// A consistency model for transactions: an isolation level and an ordering guarantee.
///
/// ```
/// use rashomon_checker::verdict::Level;
///
/// let level: Level = "strict-serializable".parse()?;
/// assert!(level.implies("session-snapshot-isolation".parse()?));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub struct Level {
    /// The isolation level.
    pub isolation: Isolation,
    /// The ordering guarantee: none, session order or real-time order.
    pub order: Order,
}

impl Level {
    /// The strongest level.
    pub const STRICT_SERIALIZABLE: Level =
        Level { isolation: Isolation::Serializable, order: Order::RealTime };

    /// Combines an isolation level with an ordering guarantee.
    pub const fn new(isolation: Isolation, order: Order) -> Self {
        Level { isolation, order }
    }

    /// Returns all levels.
    pub fn all() -> impl Iterator<Item = Level> {
        Isolation::ALL
            .into_iter()
            .flat_map(|isolation| Order::ALL.map(|order| Level { isolation, order }))
    }

    /// Returns whether every history that satisfies this level also satisfies `other`. See
    /// [`Isolation`] for an exception in histories with predicate reads.
    pub fn implies(self, other: Level) -> bool {
        self.isolation >= other.isolation && self.order >= other.order
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{}{}", self.order.prefix(), self.isolation.as_str()))
    }
}

/// The error returned when parsing an unknown level name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown consistency model for transactions {name:?}; expected one of {}, optionally \
     prefixed with `session-` or `strict-`",
    Isolation::ALL.map(Isolation::as_str).join(", ")
)]
pub struct UnknownLevel {
    name: String,
}

impl FromStr for Level {
    type Err = UnknownLevel;

    /// Parses the names that [`Display`](fmt::Display) produces, and Elle's names:
    /// `strong-session-…`, `strong-…`, `PL-SS`. Ignores letter case.
    fn from_str(name: &str) -> Result<Self, UnknownLevel> {
        let lower = name.to_ascii_lowercase();
        if lower == "pl-ss" {
            return Ok(Level::STRICT_SERIALIZABLE);
        }
        let level = Order::split_prefix(&lower)
            .find_map(|(order, name)| Some(Level::new(Isolation::from_name(name)?, order)));
        level.ok_or_else(|| UnknownLevel { name: name.to_owned() })
    }
}

impl Serialize for Level {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Level {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        name.parse().map_err(serde::de::Error::custom)
    }
}
