//! Process, clock and disk faults of a running node.
//!
//! They follow Jepsen (`hammer-time`, `clock-nemesis`, `faketime`) and Ganesan et al., "Redundancy
//! Does Not Imply Fault Tolerance" (FAST 2017). Nothing else on the machine is affected: a process
//! is paused with a signal, and only the node itself sees the skewed clock or faulty disk.

use std::fmt;
use std::time::Duration;

use crate::language::nodes::{Node, NodeSet};
use crate::language::syntax::{Cursor, ParseError, display_time};

/// A process, clock or disk fault of a running node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NodeFault {
    /// The process is paused.
    Pause,
    /// Slow CPU: the process is paused repeatedly, so that it runs for only this share of the time.
    SlowCpu(Percent),
    /// Out of memory: the process cannot allocate more, and exits when it tries to.
    Squeeze,
    /// The clock jumps and keeps its rate. A backward jump does not affect monotonic clocks.
    ClockJump(Jump),
    /// The clock runs at this percentage of its normal rate.
    ClockDrift(Percent),
    /// The clock alternates between 190% and 10% of its normal rate, each for this duration.
    ClockStrobe(Duration),
    /// Slow disk: every write takes this much longer to become durable.
    Stall(Duration),
    /// Full disk: the next write fails, and the node stops.
    FullDisk,
    /// Fsync failure: the next sync fails, and the node stops. Unsynced data may be lost.
    FsyncFailure,
}

/// The signed size of a clock jump, which is at most 292 years in each direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Jump {
    /// In nanoseconds. It is negative for a backward jump.
    pub ns: i64,
}

#[doc(hidden)]
impl Jump {
    /// Returns a forward jump.
    pub fn ahead(size: Duration) -> Self {
        Jump { ns: i64::try_from(size.as_nanos()).unwrap_or(i64::MAX) }
    }

    /// Returns a backward jump.
    pub fn back(size: Duration) -> Self {
        Jump { ns: -Jump::ahead(size).ns }
    }

    /// Returns the size of the jump, without its direction.
    pub fn size(self) -> Duration {
        Duration::from_nanos(self.ns.unsigned_abs())
    }

    /// Returns whether the clock is set back.
    pub fn is_backward(self) -> bool {
        self.ns < 0
    }

    /// Returns `ahead` or `back`.
    pub fn direction(self) -> &'static str {
        if self.is_backward() { "back" } else { "ahead" }
    }
}

/// A percentage from 1 to 1000.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Percent(pub(crate) u16);

impl Percent {
    /// 100%.
    pub const WHOLE: Percent = Percent(100);

    /// Creates a percentage, or returns `None` if it is outside 1 to 1000.
    pub fn new(hundredths: u16) -> Option<Self> {
        (1..=1000).contains(&hundredths).then_some(Percent(hundredths))
    }

    pub(crate) fn from_word(word: &str) -> Option<Self> {
        word.strip_suffix('%')?.parse().ok().and_then(Percent::new)
    }

    /// Returns the percentage as a number.
    pub fn get(self) -> u16 {
        self.0
    }
}

impl fmt::Display for Percent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}%", self.0)
    }
}

/// The node faults to leave active when a step heals only some of the process, clock or disk
/// faults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeptFaults(Vec<(Node, NodeFault)>);

impl KeptFaults {
    /// Returns `true` if no fault is kept active.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns each fault to leave active, with its node.
    pub fn iter(&self) -> impl Iterator<Item = (Node, NodeFault)> {
        self.0.iter().copied()
    }

    /// Returns `true` if a fault of the same kind as `fault` is to stay active on `node`.
    /// Parameters are ignored. `clock-drift` and `clock-strobe` count as one kind, because they
    /// replace each other. So do `full-disk` and `fsync-failure`, because both stop the node.
    pub fn contains(&self, node: Node, fault: NodeFault) -> bool {
        let kind = |fault| match fault {
            NodeFault::ClockStrobe(_) => NodeFault::ClockDrift(Percent::WHOLE).verb(),
            NodeFault::FsyncFailure => NodeFault::FullDisk.verb(),
            fault => fault.verb(),
        };
        self.iter().any(|(target, kept)| target == node && kind(kept) == kind(fault))
    }
}

impl FromIterator<(Node, NodeFault)> for KeptFaults {
    fn from_iter<I: IntoIterator<Item = (Node, NodeFault)>>(faults: I) -> Self {
        KeptFaults(faults.into_iter().collect())
    }
}

/// The component of a node that a fault affects: its process, clock or disk. A healing step heals
/// the faults of one component.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Part {
    /// The process. Healing resumes it and lifts CPU and memory limits.
    Process,
    /// The clock. Healing restores its normal rate but does not undo jumps.
    Clock,
    /// The disk. Healing restores its speed and free space.
    Disk,
}

impl Part {
    /// All node components that a fault can affect.
    #[doc(hidden)]
    pub const ALL: [Part; 3] = [Part::Process, Part::Clock, Part::Disk];

    /// Returns the schedule keyword that heals this component's faults: `resume`, `steady` or
    /// `clear`.
    pub(crate) fn heal_verb(self) -> &'static str {
        match self {
            Part::Process => "resume",
            Part::Clock => "steady",
            Part::Disk => "clear",
        }
    }

    /// Returns the sentence that reports that this component's faults were healed.
    pub(crate) fn healed_sentence(self) -> &'static str {
        match self {
            Part::Process => "all go on",
            Part::Clock => "all clocks run true again",
            Part::Disk => "all disks are well again",
        }
    }
}

impl NodeFault {
    /// One fault of each kind, with placeholder parameters.
    const KINDS: [NodeFault; 9] = [
        NodeFault::Pause,
        NodeFault::SlowCpu(Percent::WHOLE),
        NodeFault::Squeeze,
        NodeFault::ClockJump(Jump { ns: 0 }),
        NodeFault::ClockDrift(Percent::WHOLE),
        NodeFault::ClockStrobe(Duration::ZERO),
        NodeFault::Stall(Duration::ZERO),
        NodeFault::FullDisk,
        NodeFault::FsyncFailure,
    ];

    /// Returns the schedule keywords of all node faults.
    pub(crate) fn names() -> [&'static str; 9] {
        NodeFault::KINDS.map(NodeFault::verb)
    }

    /// Returns the fault whose schedule keyword is `verb`, with a placeholder parameter that
    /// [`parse_arguments`](Self::parse_arguments) fills in.
    pub(crate) fn named(verb: &str) -> Option<Self> {
        NodeFault::KINDS.into_iter().find(|kind| kind.verb() == verb)
    }

    /// Returns the fault's keyword in a schedule, such as `pause`.
    #[doc(hidden)]
    pub fn verb(self) -> &'static str {
        match self {
            NodeFault::Pause => "pause",
            NodeFault::SlowCpu(_) => "slow-cpu",
            NodeFault::Squeeze => "squeeze",
            NodeFault::ClockJump(_) => "clock-jump",
            NodeFault::ClockDrift(_) => "clock-drift",
            NodeFault::ClockStrobe(_) => "clock-strobe",
            NodeFault::Stall(_) => "stall",
            NodeFault::FullDisk => "full-disk",
            NodeFault::FsyncFailure => "fsync-failure",
        }
    }

    /// Returns the component of the node that the fault affects: its process, clock or disk.
    pub fn part(self) -> Part {
        match self {
            NodeFault::Pause | NodeFault::SlowCpu(_) | NodeFault::Squeeze => Part::Process,
            NodeFault::ClockJump(_) | NodeFault::ClockDrift(_) | NodeFault::ClockStrobe(_) => {
                Part::Clock
            }
            NodeFault::Stall(_) | NodeFault::FullDisk | NodeFault::FsyncFailure => Part::Disk,
        }
    }

    /// Returns `true` for out-of-memory, full-disk and fsync-failure faults. They have no effect
    /// until the node next allocates, writes or syncs, and then make it exit.
    #[doc(hidden)]
    pub fn exhausts_resource(self) -> bool {
        matches!(self, NodeFault::Squeeze | NodeFault::FullDisk | NodeFault::FsyncFailure)
    }

    /// Describes the fault as applied to the nodes in `names`.
    pub(crate) fn sentence(self, names: &str) -> String {
        // Choose singular or plural forms: `clock of n2 runs`, but `clocks of n2, n3 run`.
        let (noun_suffix, verb_suffix) = if names.contains(',') { ("s", "") } else { ("", "s") };
        match self {
            NodeFault::Pause => format!("{names} paused"),
            NodeFault::SlowCpu(share) => {
                format!("{names} limited to {share} of a processor's time")
            }
            NodeFault::Squeeze => format!("{names} cannot allocate more memory"),
            NodeFault::ClockJump(jump) => {
                let (direction, by) = (jump.direction(), jump.size());
                format!(
                    "clock{noun_suffix} of {names} jump{verb_suffix} {direction} by {}",
                    display_time(by)
                )
            }
            NodeFault::ClockDrift(rate) => {
                format!("clock{noun_suffix} of {names} run{verb_suffix} at {rate} speed")
            }
            NodeFault::ClockStrobe(period) => {
                let period = display_time(period);
                format!(
                    "clock{noun_suffix} of {names} run{verb_suffix} too fast and too slow in turns of {period}"
                )
            }
            NodeFault::Stall(by) => {
                format!(
                    "disk{noun_suffix} of {names} take{verb_suffix} {} longer to sync",
                    display_time(by)
                )
            }
            NodeFault::FullDisk if noun_suffix.is_empty() => format!("disk of {names} is full"),
            NodeFault::FullDisk => format!("disks of {names} are full"),
            NodeFault::FsyncFailure => {
                format!("disk{noun_suffix} of {names} fail{verb_suffix} to sync")
            }
        }
    }

    /// Parses the target nodes and the parameter that follow the fault's keyword, such as `n1 by
    /// 3s`.
    pub(crate) fn parse_arguments(
        self,
        cursor: &mut Cursor<'_>,
    ) -> Result<(Self, NodeSet), ParseError> {
        let set = NodeSet::parse(cursor)?;
        let node_fault = match self {
            NodeFault::Pause
            | NodeFault::Squeeze
            | NodeFault::FullDisk
            | NodeFault::FsyncFailure => self,
            NodeFault::SlowCpu(_) => NodeFault::SlowCpu(cursor.parse_at_percent(99)?),
            NodeFault::ClockJump(_) => match cursor.parse_by_signed_duration()? {
                (true, by) => NodeFault::ClockJump(Jump::back(by)),
                (false, by) => NodeFault::ClockJump(Jump::ahead(by)),
            },
            NodeFault::ClockDrift(_) => NodeFault::ClockDrift(cursor.parse_at_percent(1000)?),
            NodeFault::ClockStrobe(_) => NodeFault::ClockStrobe(cursor.parse_period()?),
            NodeFault::Stall(_) => NodeFault::Stall(cursor.parse_by_duration()?),
        };
        Ok((node_fault, set))
    }

    /// Formats the target nodes and the parameter that follow the fault's keyword, such as `n1 by
    /// 3s`.
    pub(crate) fn write(self, set: &NodeSet, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " {set}")?;
        match self {
            NodeFault::ClockJump(jump) => {
                let sign = if jump.is_backward() { "-" } else { "" };
                write!(f, " by {sign}{}", display_time(jump.size()))
            }
            NodeFault::Stall(by) => write!(f, " by {}", display_time(by)),
            NodeFault::ClockDrift(rate) | NodeFault::SlowCpu(rate) => write!(f, " at {rate}"),
            NodeFault::ClockStrobe(period) => write!(f, " every {}", display_time(period)),
            NodeFault::Pause
            | NodeFault::Squeeze
            | NodeFault::FullDisk
            | NodeFault::FsyncFailure => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::language::fault::Fault;

    #[test]
    fn clock_jumps_keep_their_size_and_direction() {
        for (text, ns, sentence) in [
            ("3s", 3_000_000_000, "jumps ahead by 3s"),
            ("-3s", -3_000_000_000, "jumps back by 3s"),
            ("-250 ms", -250_000_000, "jumps back by 0.25s"),
            ("-1", -1_000_000_000, "jumps back by 1s"),
            ("-0s", 0, "jumps ahead by 0s"),
            ("-1000h", -3_600_000_000_000_000, "jumps back by 3600000s"),
        ] {
            let fault: Fault = format!("clock-jump n1 by {text}").parse().expect(text);
            assert_eq!(fault.to_string().parse(), Ok(fault.clone()));
            let Fault::Node(jump, _) = fault else { panic!("{fault}") };
            assert_eq!(jump, NodeFault::ClockJump(Jump { ns }));
            assert_eq!(jump.sentence("n1"), format!("clock of n1 {sentence}"));
        }
        assert_eq!(Jump::back(Duration::MAX).ns, -i64::MAX);
        for text in ["clock-jump n1 by -", "clock-jump n1 by --1s", "stall n1 by -1s"] {
            assert!(text.parse::<Fault>().is_err(), "{text}");
        }
    }
}
