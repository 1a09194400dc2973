//! Packages: kinds of fault that schedules are drawn from. Each has its faults and what undoes
//! them.
//!
//! Packages are Jepsen's (`jepsen.nemesis.combined`). Jepsen draws all faults with the same
//! probability. Here at least every other fault of a package hits the leader, because the loss of a
//! leader is what breaks most replicated stores.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use crate::fault::{Fault, Partition};
use crate::link_fault::{LinkFault, Rate};
use crate::node_fault::{NodeFault, Part, Percent};
use crate::nodes::{Node, NodeSet, Pick};
use crate::shutdown::Shutdown;
use crate::text::{Cursor, ParseError, text_form};

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum FaultKind {
    /// Partitions of the network, each healed.
    Partition,
    /// Killed processes, each restarted.
    Kill,
    /// Processes that are paused for a while.
    Pause,
    /// Clocks that jump or run at a wrong rate, and are then corrected.
    Clock,
    /// Disks that are slow, full or failing for a while; and power failures.
    Disk,
    /// Links that are slow, narrow, lossy or broken for a while.
    Link,
    /// Nodes that are stopped in order and restarted: some, all in turn, or one again and again.
    Restart,
    /// Changes of members and of the leader; then a new node is added.
    Membership,
    /// Processes that get less processor time than they need.
    Cpu,
}

impl FaultKind {
    /// Every package.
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

    /// The name: `partition`, `kill`, `pause`, `clock`, `disk`, `link`, `restart`, `membership`, `cpu`.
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

    /// What it does, in a line.
    pub fn summary(self) -> &'static str {
        match self {
            FaultKind::Partition => "cuts the network between nodes, and heals it",
            FaultKind::Kill => "kills processes and starts them again",
            FaultKind::Pause => "pauses processes",
            FaultKind::Clock => "lets clocks jump, or run too fast or too slow",
            FaultKind::Disk => "makes disks slow, full or failing, and cuts the power of nodes",
            FaultKind::Link => "makes links slow, narrow, lossy or broken",
            FaultKind::Restart => "stops nodes in order: one, all in turn, or one again and again",
            FaultKind::Membership => "adds and removes members, and hands leadership over",
            FaultKind::Cpu => "gives processes less processor time than they need",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        // The first release's simulator called faults of links `network`.
        let name = if name == "network" { FaultKind::Link.name() } else { name };
        FaultKind::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// The package of a fault, if it has one. Steps that only undo faults have none.
    pub fn of(fault: &Fault) -> Option<Self> {
        match fault {
            Fault::Link(link_fault, _) if link_fault.closes() => Some(FaultKind::Partition),
            Fault::Link(..) => Some(FaultKind::Link),
            Fault::Shutdown(Shutdown::Kill, _) => Some(FaultKind::Kill),
            Fault::Shutdown(Shutdown::Stop, _) => Some(FaultKind::Restart),
            Fault::Shutdown(Shutdown::Unplug, _) => Some(FaultKind::Disk),
            Fault::Node(NodeFault::Throttle(_), _) => Some(FaultKind::Cpu),
            Fault::Node(node_fault, _) => Some(match node_fault.part() {
                Part::Process => FaultKind::Pause,
                Part::Clock => FaultKind::Clock,
                Part::Disk => FaultKind::Disk,
            }),
            fault if fault.is_order() => Some(FaultKind::Membership),
            _ => None,
        }
    }

    /// The step that undoes every fault of this package.
    pub fn mend(self) -> Fault {
        match self {
            FaultKind::Partition | FaultKind::Link => Fault::Heal,
            FaultKind::Kill | FaultKind::Restart => Fault::Restart(None),
            FaultKind::Pause | FaultKind::Cpu => Fault::Cure(Part::Process),
            FaultKind::Clock => Fault::Cure(Part::Clock),
            FaultKind::Disk => Fault::Cure(Part::Disk),
            FaultKind::Membership => Fault::Add(None),
        }
    }

    /// The fault that hits the leader.
    pub fn leader_strike(self) -> Fault {
        match self {
            FaultKind::Partition => Fault::cut(Partition::both(Pick::Leader, Pick::Rest)),
            FaultKind::Kill => Fault::kill(Pick::Leader),
            FaultKind::Pause => Fault::Node(NodeFault::Pause, Pick::Leader.into()),
            FaultKind::Clock => Fault::Node(drift(25), Pick::Leader.into()),
            FaultKind::Disk => Fault::Node(STALL, Pick::Leader.into()),
            FaultKind::Link => slow(Partition::both(Pick::Leader, Pick::Rest), SLOW),
            FaultKind::Restart => Fault::Shutdown(Shutdown::Stop, Pick::Leader.into()),
            FaultKind::Membership => Fault::Retire(Pick::Leader.into()),
            FaultKind::Cpu => Fault::Node(NodeFault::Throttle(Percent(10)), Pick::Leader.into()),
        }
    }

    /// All other faults, for a cluster of this size.
    fn other_strikes(self, nodes: u16, rng: &mut ChaCha8Rng) -> Vec<Strike> {
        let mut strikes: Vec<Strike> = self.other_faults(nodes).into_iter().map(at_once).collect();
        if self == FaultKind::Disk {
            let picks = [Pick::Leader, Pick::Random(1), Pick::Minority, Pick::Everyone];
            strikes.extend(picks.map(power_cut));
            strikes.extend([Pick::Leader, Pick::Everyone].map(power_cut_in_a_stall));
        }
        if self == FaultKind::Membership {
            strikes.extend(changes_that_meet());
        }
        if self == FaultKind::Restart {
            strikes.push(rolling_restart(nodes));
            strikes.push(crash_loop(Node(rng.random_range(1..=nodes.max(1)))));
        }
        strikes
    }

    /// Those of them that are a single step.
    fn other_faults(self, nodes: u16) -> Vec<Fault> {
        // The largest number of followers that are still in a minority together with the leader.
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
                Fault::Node(NodeFault::Throttle(Percent(10)), Pick::Random(1).into()),
                Fault::Node(NodeFault::Throttle(Percent(30)), Pick::Everyone.into()),
            ],
            FaultKind::Clock => vec![
                Fault::Node(drift(400), Pick::Random(1).into()),
                Fault::Node(drift(50), Pick::Minority.into()),
                Fault::Node(NodeFault::Strobe(STROBE), Pick::Leader.into()),
                Fault::Node(NodeFault::Leap(LEAP), Pick::Random(1).into()),
                Fault::Node(NodeFault::Leap(LEAP), Pick::Everyone.into()),
            ],
            FaultKind::Disk => vec![
                Fault::Node(STALL, Pick::Minority.into()),
                Fault::Node(STALL, Pick::Everyone.into()),
                Fault::Node(NodeFault::Fill, Pick::Random(1).into()),
                Fault::Node(NodeFault::Fill, Pick::Leader.into()),
                Fault::Node(NodeFault::Balk, Pick::Leader.into()),
                Fault::Node(NodeFault::Balk, Pick::Minority.into()),
            ],
            FaultKind::Link => vec![
                slow(Partition::one_way(Pick::Rest, Pick::Leader), SLOW),
                slow(Partition::both(Pick::Random(1), Pick::Rest), 2 * SLOW),
                slow(Partition::both(Pick::Everyone, Pick::Everyone), SLOW / 2),
                Fault::Link(LinkFault::Lose(LOSS), Partition::both(Pick::Leader, Pick::Rest)),
                Fault::Link(LinkFault::Lose(LOSS), Partition::both(Pick::Everyone, Pick::Everyone)),
                Fault::Link(LinkFault::Limit(NARROW), Partition::one_way(Pick::Leader, Pick::Rest)),
                Fault::Link(LinkFault::Reset, Partition::both(Pick::Everyone, Pick::Everyone)),
                Fault::Link(LinkFault::Strand, Partition::both(Pick::Leader, Pick::Rest)),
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

/// The steps of one fault, each with its time as a part of the fault's length.
pub(crate) type Strike = Vec<(f64, Fault)>;

fn at_once(fault: Fault) -> Strike {
    vec![(0.0, fault)]
}

/// Every node is stopped and started again, one after the other, as when a new version is
/// installed.
fn rolling_restart(nodes: u16) -> Strike {
    let turn = 1.0 / f64::from(nodes.max(1));
    let turns = Node::first(nodes).zip((0_u16..).map(f64::from));
    turns
        .flat_map(|(node, number)| {
            let set = NodeSet::from(Pick::Node(node));
            let stop = Fault::Shutdown(Shutdown::Stop, set.clone());
            [(number * turn, stop), ((number + 0.5) * turn, Fault::Restart(Some(set)))]
        })
        .collect()
}

/// Several changes of members at nearly the same time, or one that meets a new leader.
fn changes_that_meet() -> [Strike; 3] {
    let remove = |pick: Pick| Fault::Remove(pick.into());
    let lead = Fault::Transfer(Pick::Random(1).into());
    [
        vec![(0.0, Fault::Add(None)), (0.0, Fault::Retire(Pick::Leader.into()))],
        vec![(0.0, lead), (0.0, remove(Pick::Random(1)))],
        vec![(0.0, remove(Pick::Random(2))), (0.01, Fault::Add(None))],
    ]
}

/// The power fails, and comes back in the middle of the fault.
fn power_cut(nodes: Pick) -> Strike {
    let cut = Fault::Shutdown(Shutdown::Unplug, nodes.into());
    vec![(0.0, cut), (0.5, Fault::Restart(None))]
}

/// The power fails while disks are slow, so that much is written and not synced.
fn power_cut_in_a_stall(nodes: Pick) -> Strike {
    let mut strike = vec![(0.0, Fault::Node(STALL, Pick::Everyone.into()))];
    strike.extend(power_cut(nodes).into_iter().map(|(at, fault)| (0.3 + at, fault)));
    strike
}

/// A node crashes several times, each time soon after its start.
fn crash_loop(node: Node) -> Strike {
    const CRASHES: u8 = 5;
    let set = NodeSet::from(Pick::Node(node));
    let crashes = (0..CRASHES).map(|crash| f64::from(crash) / f64::from(CRASHES));
    let up = 0.3 / f64::from(CRASHES);
    crashes
        .flat_map(|at| {
            [(at, Fault::kill(set.clone())), (at + up, Fault::Restart(Some(set.clone())))]
        })
        .collect()
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// How long a strobing clock is fast, and then slow: about as long as leases and elections last.
const STROBE: Duration = Duration::from_millis(200);

/// How far a clock jumps: longer than an election takes.
const LEAP: Duration = Duration::from_secs(3);
/// The delay of a write on a slow disk: a leader makes hardly any progress and still counts as
/// alive.
const STALL: NodeFault = NodeFault::Stall(Duration::from_millis(120));

/// The share of messages that a lossy link loses: most get through, and elections begin all the
/// same.
const LOSS: Percent = Percent(30);
/// The bandwidth of a narrow link per second: enough for heartbeats, too little for replication.
const NARROW: Rate = Rate(20_000);

/// The delay of a slow link: about as long as a node waits for a heartbeat.
const SLOW: Duration = Duration::from_millis(100);

fn drift(percent: u16) -> NodeFault {
    NodeFault::Drift(Percent(percent))
}

fn slow(links: Partition, by: Duration) -> Fault {
    Fault::Link(LinkFault::Slow(by), links)
}

/// Some packages, written `partition,kill`, or `none`, or `all`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FaultKinds(pub BTreeSet<FaultKind>);

impl FaultKinds {
    fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        if cursor.take("none") {
            return Ok(FaultKinds::default());
        }
        if cursor.take("all") {
            return Ok(FaultKinds(FaultKind::ALL.into()));
        }
        let mut kinds = BTreeSet::new();
        loop {
            let Some(kind) = FaultKind::from_name(cursor.peek()) else {
                let names: Vec<&str> = FaultKind::ALL.map(FaultKind::name).into();
                return Err(cursor.unknown("kind of fault", &[names, vec!["all", "none"]].concat()));
            };
            cursor.advance();
            kinds.insert(kind);
            if !cursor.take(",") {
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

text_form!(FaultKinds);

/// How often a fault does not hit the leader, once enough others did.
const OTHERS: f64 = 0.7;

/// Draws the faults of one package.
#[derive(Clone, Debug)]
pub(crate) struct Deck {
    kind: FaultKind,
    /// How many more faults hit the leader than did not. Never negative.
    lead: usize,
    /// The last fault that did not hit the leader. It is not drawn twice in a row.
    last: Option<Strike>,
}

impl Deck {
    pub(crate) fn new(kind: FaultKind) -> Self {
        Deck { kind, lead: 0, last: None }
    }

    pub(crate) fn kind(&self) -> FaultKind {
        self.kind
    }

    pub(crate) fn draw(&mut self, nodes: u16, rng: &mut ChaCha8Rng) -> Strike {
        let mut others = self.kind.other_strikes(nodes, rng);
        others.retain(|strike| Some(strike) != self.last.as_ref());
        let other = others.choose(rng).filter(|_| rng.random_bool(OTHERS));
        match other.filter(|_| self.lead > 0) {
            Some(strike) => {
                self.lead -= 1;
                self.last = Some(strike.clone());
                strike.clone()
            }
            None => {
                self.lead += 1;
                at_once(self.kind.leader_strike())
            }
        }
    }
}
