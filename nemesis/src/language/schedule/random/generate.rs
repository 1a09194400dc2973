//! Fault kinds, from which random schedules are generated. Each kind has a set of faults and a step
//! that heals them.
//!
//! Kinds correspond to Jepsen's nemesis packages (`jepsen.nemesis.combined`). Jepsen picks all
//! faults with equal probability. Here at least half the faults of each kind target the leader,
//! because most bugs in replicated stores show up when a leader is lost.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::language::fault::link_fault::{LinkFault, Rate};
use crate::language::fault::node_fault::Jump;
use crate::language::fault::node_fault::{NodeFault, Part, Percent};
use crate::language::fault::shutdown::Shutdown;
use crate::language::fault::{Fault, Partition};
use crate::language::nodes::{Node, NodeSet, Pick};
use crate::language::syntax::{Cursor, ParseError, impl_from_str_and_serde};

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum FaultKind {
    /// Network partitions.
    Partition,
    /// Process kills, followed by restarts.
    Kill,
    /// Process pauses.
    Pause,
    /// Clock jumps and clock drift.
    Clock,
    /// Slow, full or failing disks, and power loss.
    Disk,
    /// Link latency, bandwidth limits, message loss and broken connections.
    Link,
    /// Graceful restarts, rolling restarts and crash loops.
    Restart,
    /// Membership changes and leadership transfers. Each is healed by adding a node.
    Membership,
    /// CPU throttling.
    Cpu,
}

#[doc(hidden)]
impl FaultKind {
    /// All fault kinds.
    pub const ALL: [FaultKind; 9] = [
        FaultKind::Partition,
        FaultKind::Kill,
        FaultKind::Pause,
        FaultKind::Clock,
        FaultKind::Disk,
        FaultKind::Link,
        FaultKind::Restart,
        FaultKind::Membership,
        FaultKind::Cpu,
    ];

    /// Returns the kind's name: `partition`, `kill`, `pause`, `clock`, `disk`, `link`, `restart`,
    /// `membership` or `cpu`.
    pub fn name(self) -> &'static str {
        match self {
            FaultKind::Partition => "partition",
            FaultKind::Kill => "kill",
            FaultKind::Pause => "pause",
            FaultKind::Clock => "clock",
            FaultKind::Disk => "disk",
            FaultKind::Link => "link",
            FaultKind::Restart => "restart",
            FaultKind::Membership => "membership",
            FaultKind::Cpu => "cpu",
        }
    }

    /// Returns a one-line description of the kind.
    pub fn summary(self) -> &'static str {
        match self {
            FaultKind::Partition => "partitions the network, then heals it",
            FaultKind::Kill => "kills and restarts processes",
            FaultKind::Pause => "pauses processes",
            FaultKind::Clock => "makes clocks jump, or run too fast or too slow",
            FaultKind::Disk => "makes disks slow, full or failing, and cuts the power of nodes",
            FaultKind::Link => "delays, throttles or drops messages, and breaks connections",
            FaultKind::Restart => {
                "restarts nodes: graceful stops, rolling restarts and crash loops"
            }
            FaultKind::Membership => "adds and removes members, and transfers leadership",
            FaultKind::Cpu => "limits the CPU time of processes",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        FaultKind::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Returns the kind of the random faults that a schedule writes as `verb`, such as `power-loss`.
    fn of_verb(verb: &str) -> Option<Self> {
        let rng = &mut ChaCha8Rng::seed_from_u64(0);
        let faults = FaultKind::ALL.into_iter().flat_map(|kind| {
            let others = kind.other_fault_sequences(5, rng).into_iter().flatten();
            others.map(|(_, fault)| fault).chain([kind.leader_fault()])
        });
        faults.filter(|it| it.verb() == verb).find_map(|it| Self::of(&it))
    }

    /// Returns the kind of `fault`, or `None` for file faults and for steps that only heal.
    pub fn of(fault: &Fault) -> Option<Self> {
        match fault {
            Fault::Link(link_fault, _) if link_fault.blocks_all_messages() => {
                Some(FaultKind::Partition)
            }
            Fault::Link(..) => Some(FaultKind::Link),
            Fault::Shutdown(Shutdown::Kill, _) => Some(FaultKind::Kill),
            Fault::Shutdown(Shutdown::Stop, _) => Some(FaultKind::Restart),
            Fault::Shutdown(Shutdown::PowerLoss, _) => Some(FaultKind::Disk),
            Fault::Node(NodeFault::SlowCpu(_), _) => Some(FaultKind::Cpu),
            Fault::Node(node_fault, _) => Some(match node_fault.part() {
                Part::Process => FaultKind::Pause,
                Part::Clock => FaultKind::Clock,
                Part::Disk => FaultKind::Disk,
            }),
            fault if fault.is_reconfiguration() => Some(FaultKind::Membership),
            _ => None,
        }
    }

    /// Returns the step that heals all faults of this kind.
    pub fn healing_step(self) -> Fault {
        match self {
            FaultKind::Partition | FaultKind::Link => Fault::Heal,
            FaultKind::Kill | FaultKind::Restart => Fault::Restart(None),
            FaultKind::Pause | FaultKind::Cpu => Fault::Cure(Part::Process, None),
            FaultKind::Clock => Fault::Cure(Part::Clock, None),
            FaultKind::Disk => Fault::Cure(Part::Disk, None),
            FaultKind::Membership => Fault::Add(None),
        }
    }

    /// Returns the fault of this kind that targets the leader.
    pub fn leader_fault(self) -> Fault {
        match self {
            FaultKind::Partition => Fault::cut(Partition::both(Pick::Leader, Pick::Rest)),
            FaultKind::Kill => Fault::kill(Pick::Leader),
            FaultKind::Pause => Fault::Node(NodeFault::Pause, Pick::Leader.into()),
            FaultKind::Clock => Fault::Node(clock_drift(25), Pick::Leader.into()),
            FaultKind::Disk => Fault::Node(SLOW_DISK, Pick::Leader.into()),
            FaultKind::Link => slow_links(Partition::both(Pick::Leader, Pick::Rest), LINK_DELAY),
            FaultKind::Restart => Fault::Shutdown(Shutdown::Stop, Pick::Leader.into()),
            FaultKind::Membership => Fault::Retire(Pick::Leader.into()),
            FaultKind::Cpu => Fault::Node(NodeFault::SlowCpu(Percent(10)), Pick::Leader.into()),
        }
    }

    /// Returns all faults of this kind other than [`FaultKind::leader_fault`], for a cluster of
    /// `nodes` nodes.
    fn other_fault_sequences(self, nodes: u16, rng: &mut ChaCha8Rng) -> Vec<FaultSequence> {
        let mut sequences: Vec<FaultSequence> =
            self.other_single_step_faults(nodes).into_iter().map(single_step_sequence).collect();
        if self == FaultKind::Disk {
            let picks = [Pick::Leader, Pick::Random(1), Pick::Minority, Pick::Everyone];
            sequences.extend(picks.map(power_loss));
            sequences.extend([Pick::Leader, Pick::Everyone].map(power_loss_on_slow_disks));
        }
        if self == FaultKind::Membership {
            sequences.extend(overlapping_membership_changes());
        }
        if self == FaultKind::Restart {
            sequences.push(rolling_restart(nodes));
            sequences.push(crash_loop(Node(rng.random_range(1..=nodes.max(1)))));
        }
        sequences
    }

    /// Returns the single-step faults of this kind, other than [`FaultKind::leader_fault`].
    fn other_single_step_faults(self, nodes: u16) -> Vec<Fault> {
        // The largest number of followers that form a minority together with the leader.
        let followers = (nodes.saturating_sub(1) / 2).saturating_sub(1);
        match self {
            FaultKind::Partition => {
                let mut partitions = vec![
                    Partition::one_way(Pick::Leader, Pick::Rest),
                    Partition::one_way(Pick::Rest, Pick::Leader),
                    Partition::both(Pick::Random(1), Pick::Rest),
                    Partition::both(Pick::Minority, Pick::Rest),
                ];
                if followers > 0 {
                    let minority = NodeSet(vec![Pick::Leader, Pick::Random(followers)]);
                    partitions.push(Partition::both(minority, Pick::Rest));
                }
                if nodes > 3 {
                    partitions.extend([Partition::Ring, Partition::Bridge]);
                }
                partitions.into_iter().map(Fault::cut).collect()
            }
            FaultKind::Kill => vec![
                Fault::kill(Pick::Random(1)),
                Fault::kill(Pick::Minority),
                Fault::kill(Pick::Everyone),
            ],
            FaultKind::Pause => vec![
                Fault::Node(NodeFault::Pause, Pick::Random(1).into()),
                Fault::Node(NodeFault::Pause, Pick::Minority.into()),
                Fault::Node(NodeFault::Pause, Pick::Everyone.into()),
            ],
            FaultKind::Cpu => vec![
                Fault::Node(NodeFault::SlowCpu(Percent(10)), Pick::Random(1).into()),
                Fault::Node(NodeFault::SlowCpu(Percent(30)), Pick::Everyone.into()),
            ],
            FaultKind::Clock => vec![
                Fault::Node(clock_drift(400), Pick::Random(1).into()),
                Fault::Node(clock_drift(50), Pick::Minority.into()),
                Fault::Node(NodeFault::ClockStrobe(STROBE_PERIOD), Pick::Leader.into()),
                Fault::Node(NodeFault::ClockJump(Jump::ahead(CLOCK_JUMP)), Pick::Random(1).into()),
                Fault::Node(NodeFault::ClockJump(Jump::ahead(CLOCK_JUMP)), Pick::Everyone.into()),
            ],
            FaultKind::Disk => vec![
                Fault::Node(SLOW_DISK, Pick::Minority.into()),
                Fault::Node(SLOW_DISK, Pick::Everyone.into()),
                Fault::Node(NodeFault::FullDisk, Pick::Random(1).into()),
                Fault::Node(NodeFault::FullDisk, Pick::Leader.into()),
                Fault::Node(NodeFault::FsyncFailure, Pick::Leader.into()),
                Fault::Node(NodeFault::FsyncFailure, Pick::Minority.into()),
            ],
            FaultKind::Link => vec![
                slow_links(Partition::one_way(Pick::Rest, Pick::Leader), LINK_DELAY),
                slow_links(Partition::both(Pick::Random(1), Pick::Rest), 2 * LINK_DELAY),
                slow_links(Partition::both(Pick::Everyone, Pick::Everyone), LINK_DELAY / 2),
                Fault::Link(LinkFault::Lose(LOSS_RATE), Partition::both(Pick::Leader, Pick::Rest)),
                Fault::Link(
                    LinkFault::Lose(LOSS_RATE),
                    Partition::both(Pick::Everyone, Pick::Everyone),
                ),
                Fault::Link(
                    LinkFault::Limit(LOW_BANDWIDTH),
                    Partition::one_way(Pick::Leader, Pick::Rest),
                ),
                Fault::Link(LinkFault::Reset, Partition::both(Pick::Everyone, Pick::Everyone)),
                Fault::Link(LinkFault::HalfOpen, Partition::both(Pick::Leader, Pick::Rest)),
            ],
            FaultKind::Restart => [Pick::Random(1), Pick::Minority, Pick::Everyone]
                .map(|pick| Fault::Shutdown(Shutdown::Stop, pick.into()))
                .into(),
            FaultKind::Membership => vec![
                Fault::Retire(Pick::Random(1).into()),
                Fault::Remove(Pick::Leader.into()),
                Fault::Remove(Pick::Random(1).into()),
                Fault::Transfer(Pick::Random(1).into()),
            ],
        }
    }
}

/// The steps of a multi-step fault such as a rolling restart. Each step has its start time as a
/// fraction of the fault's duration.
pub(crate) type FaultSequence = Vec<(f64, Fault)>;

fn single_step_sequence(fault: Fault) -> FaultSequence {
    vec![(0.0, fault)]
}

/// Stops and restarts each node in turn, as in a rolling upgrade.
fn rolling_restart(nodes: u16) -> FaultSequence {
    let slot = 1.0 / f64::from(nodes.max(1));
    let slots = Node::first(nodes).zip((0_u16..).map(f64::from));
    slots
        .flat_map(|(node, number)| {
            let set = NodeSet::from(Pick::Node(node));
            let stop = Fault::Shutdown(Shutdown::Stop, set.clone());
            [(number * slot, stop), ((number + 0.5) * slot, Fault::Restart(Some(set)))]
        })
        .collect()
}

/// Returns membership changes that overlap with each other or with a leadership transfer.
fn overlapping_membership_changes() -> [FaultSequence; 3] {
    let remove = |pick: Pick| Fault::Remove(pick.into());
    let transfer = Fault::Transfer(Pick::Random(1).into());
    [
        vec![(0.0, Fault::Add(None)), (0.0, Fault::Retire(Pick::Leader.into()))],
        vec![(0.0, transfer), (0.0, remove(Pick::Random(1)))],
        vec![(0.0, remove(Pick::Random(2))), (0.01, Fault::Add(None))],
    ]
}

/// Cuts the power, then restarts the nodes halfway through the fault.
fn power_loss(nodes: Pick) -> FaultSequence {
    let cut = Fault::Shutdown(Shutdown::PowerLoss, nodes.into());
    vec![(0.0, cut), (0.5, Fault::Restart(None))]
}

/// Cuts the power while disks are slow, so that a lot of data is unsynced.
fn power_loss_on_slow_disks(nodes: Pick) -> FaultSequence {
    let mut sequence = vec![(0.0, Fault::Node(SLOW_DISK, Pick::Everyone.into()))];
    sequence.extend(power_loss(nodes).into_iter().map(|(at, fault)| (0.3 + at, fault)));
    sequence
}

/// Kills a node repeatedly, each time shortly after it restarts.
fn crash_loop(node: Node) -> FaultSequence {
    const CRASHES: u8 = 5;
    let set = NodeSet::from(Pick::Node(node));
    let crashes = (0..CRASHES).map(|crash| f64::from(crash) / f64::from(CRASHES));
    let restart_delay = 0.3 / f64::from(CRASHES);
    crashes
        .flat_map(|at| {
            [
                (at, Fault::kill(set.clone())),
                (at + restart_delay, Fault::Restart(Some(set.clone()))),
            ]
        })
        .collect()
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Period of a clock that alternates between running fast and slow: each phase lasts roughly one
/// lease or election.
const STROBE_PERIOD: Duration = Duration::from_millis(200);

/// Size of a clock jump: longer than an election.
const CLOCK_JUMP: Duration = Duration::from_secs(3);
/// The slow-disk fault. With this write delay a leader barely makes progress but still appears
/// alive.
const SLOW_DISK: NodeFault = NodeFault::Stall(Duration::from_millis(120));

/// Loss rate of a lossy link: most messages arrive, but enough are lost to trigger elections.
const LOSS_RATE: Percent = Percent(30);
/// Bandwidth of a limited link in bytes per second: enough for heartbeats but not for replication.
const LOW_BANDWIDTH: Rate = Rate(20_000);

/// Delay of a slow link: roughly the heartbeat timeout.
const LINK_DELAY: Duration = Duration::from_millis(100);

fn clock_drift(percent: u16) -> NodeFault {
    NodeFault::ClockDrift(Percent(percent))
}

fn slow_links(links: Partition, by: Duration) -> Fault {
    Fault::Link(LinkFault::Slow(by), links)
}

/// A set of fault kinds, written as `partition,kill`, `none` or `all`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub struct FaultKinds(pub BTreeSet<FaultKind>);

impl FaultKinds {
    pub(crate) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        if cursor.consume_if("none") {
            return Ok(FaultKinds::default());
        }
        if cursor.consume_if("all") {
            return Ok(FaultKinds(FaultKind::ALL.into()));
        }
        let mut kinds = BTreeSet::new();
        loop {
            if cursor.peek() == "walk" {
                return Err(cursor.error(
                    "kinds of fault such as `partition,kill` or `all` (`walk` stands alone, and only in \
                     `rashomon sim` and `rashomon campaign --sim`; `rashomon hunt` does the same on real processes)",
                ));
            }
            let Some(kind) = FaultKind::from_name(cursor.peek()) else {
                let names: Vec<&str> = FaultKind::ALL.map(FaultKind::name).into();
                let names = [names, vec!["all", "none"]].concat();
                let mut error = cursor.unknown_name_error("kind of fault", &names);
                if let ParseError::Unknown { nearest, .. } = &mut error {
                    *nearest = FaultKind::of_verb(cursor.peek()).map(FaultKind::name).or(*nearest);
                }
                return Err(error);
            };
            cursor.advance();
            kinds.insert(kind);
            if !cursor.consume_if(",") {
                return Ok(FaultKinds(kinds));
            }
        }
    }
}

impl fmt::Display for FaultKinds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("none");
        }
        if self.0.len() == FaultKind::ALL.len() {
            return f.write_str("all");
        }
        let names: Vec<&str> = self.0.iter().map(|kind| kind.name()).collect();
        f.write_str(&names.join(","))
    }
}

impl_from_str_and_serde!(FaultKinds);

/// Probability of picking a fault other than [`FaultKind::leader_fault`]. Such a fault is picked
/// only if at least half of all picks would still target the leader.
const NON_LEADER_PROBABILITY: f64 = 0.7;

/// Picks random faults of one kind.
#[derive(Clone, Debug)]
pub(crate) struct FaultPicker {
    kind: FaultKind,
    /// Number of leader faults picked so far, minus the number of other faults.
    leader_surplus: usize,
    /// The most recently picked fault other than [`FaultKind::leader_fault`], kept to avoid picking
    /// it twice in a row.
    last: Option<FaultSequence>,
    /// Whether clocks may also jump backwards. Plans without an interval leave this off, because
    /// their stored seeds must keep giving the same faults.
    jumps_back: bool,
}

impl FaultPicker {
    pub(crate) fn new(kind: FaultKind) -> Self {
        FaultPicker { kind, leader_surplus: 0, last: None, jumps_back: false }
    }

    /// Adds backward jumps to the clock faults.
    pub(crate) fn with_backward_jumps(self) -> Self {
        FaultPicker { jumps_back: self.kind == FaultKind::Clock, ..self }
    }

    pub(crate) fn kind(&self) -> FaultKind {
        self.kind
    }

    pub(crate) fn pick_next(&mut self, nodes: u16, rng: &mut ChaCha8Rng) -> FaultSequence {
        let mut others = self.kind.other_fault_sequences(nodes, rng);
        if self.jumps_back {
            let jump =
                |pick: Pick| Fault::Node(NodeFault::ClockJump(Jump::back(CLOCK_JUMP)), pick.into());
            others.extend(
                [Pick::Leader, Pick::Random(1), Pick::Everyone].map(jump).map(single_step_sequence),
            );
        }
        others.retain(|sequence| Some(sequence) != self.last.as_ref());
        let other = others.choose(rng).filter(|_| rng.random_bool(NON_LEADER_PROBABILITY));
        match other.filter(|_| self.leader_surplus > 0) {
            Some(sequence) => {
                self.leader_surplus -= 1;
                self.last = Some(sequence.clone());
                sequence.clone()
            }
            None => {
                self.leader_surplus += 1;
                single_step_sequence(self.kind.leader_fault())
            }
        }
    }
}
