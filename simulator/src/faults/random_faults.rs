//! Random faults, which affect single nodes at unscheduled times.
//!
//! These faults arise within a node: a virtual machine is suspended, a clock is corrected, a disk
//! fills up. They are modelled on Jepsen's nemeses (pause, clock bump and strobe, full disk),
//! FoundationDB's simulation, and the disk faults of Ganesan et al. ("Redundancy Does Not Imply
//! Fault Tolerance", FAST 2017). An [`Environment`] sets the frequency of each fault. The run's
//! seed decides when each one starts and how long it lasts.
//!
//! [`Environment`]: crate::scenario::environment::Environment

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::internal::language::syntax::TextDuration;
use rashomon_nemesis::{FaultKind, FaultKinds};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A fault that affects one node at random times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RandomFault {
    /// The node pauses, as in a long garbage collection or when its process is stopped.
    Pause,
    /// The node's clock jumps forward, as after a virtual machine is suspended. It never jumps
    /// back, because nodes are given a monotonic clock.
    ClockJump,
    /// The node's clock changes its rate repeatedly for a while.
    ClockStrobe,
    /// For a while, the node takes longer to process each input, so inputs queue up. This happens
    /// on a shared machine or with an overheated CPU.
    SlowCpu,
    /// An fsync fails. The disk's contents are then unknown, so the node stops, and a supervisor
    /// restarts it (Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020).
    FsyncFailure,
    /// The disk is full for a while. Every write fails like an fsync failure, even after a restart.
    FullDisk,
    /// A record on the disk is corrupted. Checksums detect this at the next start, and the node
    /// stays down permanently, because a node that lost state must not rejoin under its old
    /// identity (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST
    /// 2018).
    BitRot,
}

impl RandomFault {
    /// All variants, in the order of their discriminants.
    pub const ALL: [RandomFault; 7] = [
        RandomFault::Pause,
        RandomFault::ClockJump,
        RandomFault::ClockStrobe,
        RandomFault::SlowCpu,
        RandomFault::FsyncFailure,
        RandomFault::FullDisk,
        RandomFault::BitRot,
    ];

    /// Returns the name used in scenarios and histories.
    pub fn name(self) -> &'static str {
        match self {
            RandomFault::Pause => "pause",
            RandomFault::ClockJump => "clock-jump",
            RandomFault::ClockStrobe => "clock-strobe",
            RandomFault::SlowCpu => "slow-cpu",
            RandomFault::FsyncFailure => "fsync-failure",
            RandomFault::FullDisk => "full-disk",
            RandomFault::BitRot => "bit-rot",
        }
    }

    /// Returns the fault kind that this fault belongs to.
    fn kind(self) -> FaultKind {
        match self {
            RandomFault::Pause => FaultKind::Pause,
            RandomFault::ClockJump | RandomFault::ClockStrobe => FaultKind::Clock,
            RandomFault::SlowCpu => FaultKind::Cpu,
            RandomFault::FsyncFailure | RandomFault::FullDisk | RandomFault::BitRot => {
                FaultKind::Disk
            }
        }
    }

    /// Returns the range from which a seed picks this fault's mean interval per node, in
    /// milliseconds.
    fn interval_range(self) -> Range<u64> {
        match self {
            RandomFault::Pause
            | RandomFault::ClockJump
            | RandomFault::ClockStrobe
            | RandomFault::SlowCpu => 1_500..15_000,
            RandomFault::FsyncFailure | RandomFault::FullDisk => 5_000..40_000,
            // Bit rot is rarer than the other faults, because the node is lost for the rest of the
            // run.
            RandomFault::BitRot => 10_000..60_000,
        }
    }

    /// Returns `true` if this fault exceeds the bound on clock drift that leases assume (Ongaro
    /// §6.4.1), so that lease reads need not be linearizable.
    fn breaks_leases(self) -> bool {
        self == RandomFault::ClockJump
    }
}

const MILLISECOND: u64 = 1_000_000;

/// The mean interval between occurrences of each [`RandomFault`] on a node. A fault without an
/// interval is disabled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RandomFaults([Option<u64>; RandomFault::ALL.len()]);

/// An error from parsing the name or interval of a [`RandomFault`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseRandomFaultError {
    /// The name is unknown.
    #[error("unknown random fault {0:?}; known: {known}", known = known_fault_names())]
    Unknown(String),
    /// The interval is malformed or out of range.
    #[error("invalid fault interval {0:?}; write a time like `2.5s`, from 1ms to an hour")]
    Time(String),
}

fn known_fault_names() -> String {
    RandomFault::ALL.map(RandomFault::name).join(", ")
}

impl RandomFaults {
    /// All random faults disabled.
    pub(crate) const NONE: RandomFaults = RandomFaults([None; RandomFault::ALL.len()]);

    /// Returns `true` if all random faults are disabled.
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::NONE
    }

    /// Returns the mean interval between occurrences of `fault` on a node, in nanoseconds.
    pub(crate) fn interval(&self, fault: RandomFault) -> Option<u64> {
        self.0[fault as usize]
    }

    /// Sets the mean interval of `fault`, in nanoseconds. `None` disables the fault.
    pub fn set(&mut self, fault: RandomFault, every: Option<u64>) {
        self.0[fault as usize] = every;
    }

    /// Generates random intervals for the faults that belong to `kinds`.
    ///
    /// If a kind has several faults, a random subset of them is enabled. Clock jumps are excluded
    /// if `leases` is set, and bit rot is excluded if `kinds` includes membership changes.
    pub(crate) fn generate(kinds: &FaultKinds, leases: bool, rng: &mut ChaCha8Rng) -> Self {
        let mut faults = RandomFaults::NONE;
        for fault in RandomFault::ALL {
            // With bit rot, removing members could leave only a minority with intact disks.
            let is_excluded = match fault {
                RandomFault::BitRot => kinds.0.contains(&FaultKind::Membership),
                _ => leases && fault.breaks_leases(),
            };
            let is_enabled = kinds.0.contains(&fault.kind()) && !is_excluded;
            let is_only_fault_of_kind = matches!(fault, RandomFault::Pause | RandomFault::SlowCpu);
            if is_enabled && (is_only_fault_of_kind || rng.random_bool(0.6)) {
                faults.set(fault, Some(rng.random_range(fault.interval_range()) * MILLISECOND));
            }
        }
        faults
    }

    fn enabled_faults(&self) -> impl Iterator<Item = (RandomFault, u64)> {
        RandomFault::ALL.into_iter().filter_map(|fault| Some((fault, self.interval(fault)?)))
    }
}

impl fmt::Display for RandomFaults {
    /// Writes clauses for the end of an environment's summary, such as `; a pause every 2300 ms`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.enabled_faults().try_for_each(|(fault, every)| {
            write!(f, "; a {} every {} ms", fault.name(), every / MILLISECOND)
        })
    }
}

impl Serialize for RandomFaults {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let time = |every| TextDuration(Duration::from_nanos(every));
        serializer
            .collect_map(self.enabled_faults().map(|(fault, every)| (fault.name(), time(every))))
    }
}

impl<'de> Deserialize<'de> for RandomFaults {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut faults = RandomFaults::NONE;
        for (name, time) in BTreeMap::<String, String>::deserialize(deserializer)? {
            let fault = name.parse::<RandomFault>().map_err(serde::de::Error::custom)?;
            faults.set(fault, Some(parse_interval(&time).map_err(serde::de::Error::custom)?));
        }
        Ok(faults)
    }
}

#[cfg(feature = "schema")]
impl schemars::JsonSchema for RandomFaults {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "RandomFaults".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let interval = |fault: RandomFault| {
            let description = format!(
                "Mean interval between `{}` faults on a node, such as `2.5s`. Default: never.",
                fault.name()
            );
            (fault.name(), schemars::json_schema!({ "description": description, "type": "string" }))
        };
        let properties = BTreeMap::from(RandomFault::ALL.map(interval));
        schemars::json_schema!({
            "type": "object",
            "properties": properties,
            "additionalProperties": false,
        })
    }
}

impl FromStr for RandomFault {
    type Err = ParseRandomFaultError;

    fn from_str(text: &str) -> Result<Self, ParseRandomFaultError> {
        let found = RandomFault::ALL.into_iter().find(|fault| fault.name() == text);
        found.ok_or_else(|| ParseRandomFaultError::Unknown(text.to_owned()))
    }
}

fn parse_interval(text: &str) -> Result<u64, ParseRandomFaultError> {
    const MAX_INTERVAL: u64 = 3_600_000 * MILLISECOND;
    let time =
        text.parse::<TextDuration>().ok().and_then(|time| u64::try_from(time.0.as_nanos()).ok());
    time.filter(|time| (MILLISECOND..=MAX_INTERVAL).contains(time))
        .ok_or_else(|| ParseRandomFaultError::Time(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rashomon_nemesis::FaultKinds;

    use super::*;

    #[test]
    fn faults_that_a_store_cannot_tolerate_are_excluded() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut count = |kinds: &str, leases, fault| {
            let kinds: FaultKinds = kinds.parse().expect("valid fault kinds");
            let mut generate = || RandomFaults::generate(&kinds, leases, &mut rng).interval(fault);
            (0..50).filter(|_| generate().is_some()).count()
        };
        assert_eq!(count("all", true, RandomFault::ClockJump), 0);
        assert!((20..45).contains(&count("all", false, RandomFault::ClockJump)));
        assert_eq!(count("disk,membership", false, RandomFault::BitRot), 0);
        assert!((20..45).contains(&count("disk,kill", false, RandomFault::BitRot)));
    }

    #[test]
    fn random_faults_round_trip_through_toml() {
        let mut faults = RandomFaults::NONE;
        for (number, fault) in (1..).zip(RandomFault::ALL) {
            assert_eq!(fault.name().parse(), Ok(fault));
            faults.set(fault, Some(number * 1_100 * MILLISECOND));
            let text = toml::to_string(&faults).expect("valid TOML");
            assert_eq!(toml::from_str::<RandomFaults>(&text), Ok(faults), "{text}");
        }
        for (text, word) in [
            ("flood = '1s'", "clock-jump"),
            ("pause = '0s'", "from 1ms"),
            ("pause = '2h'", "from 1ms"),
            ("pause = 5", "string"),
        ] {
            let error = toml::from_str::<RandomFaults>(text).unwrap_err().to_string();
            assert!(error.contains(word), "{error}");
        }
    }
}
