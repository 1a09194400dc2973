//! One run of any system, as a state machine without clock, sockets or threads.
//!
//! Safety, then heal, then liveness: clients work while the schedule strikes; then every fault is undone,
//! and the system must serve and agree again (TigerBeetle's VOPR ends its simulations the same way).
//!
//! A driver tells a [`Run`] what happened, as [`Input`], and carries out what it asks for, as [`Effect`].
//! There are two: [`live`] for real processes, and the simulator for virtual time. Whatever is decided
//! here is decided alike for both.
//!
//! | module | what it decides |
//! |---|---|
//! | `clients` | which client performs what when, and what the history says of it |
//! | `faults` | which fault strikes when, and whether it took effect |
//! | `crash_points`, `armed` | crash points in the history ([`hits`]), and the threads that are held at them |
//! | [`orders`] | how members are added and removed, and leadership handed over |
//! | `recovery` | healing, the last reads, and whether the system serves and agrees again |
//! | [`Runner`], [`monitor`] | a live run from its plan to its verdict, and the check while it is under way |
//! | [`chronicle`] | how faults and leaders stand in the history |
//! | `names` | the names of nodes that are not called n1, n2 and so on |
//! | [`jepsen`] | how faults stand in histories of Jepsen's |
//! | [`recorder`], `packed`, [`run_dir`], [`logs`], [`node_data`] | the files of a live run |

mod active;
mod armed;
pub mod chronicle;
mod clients;
mod crash_points;
mod driver;
mod faults;
mod final_reads;
pub mod inputs;
pub mod jepsen;
mod limits;
pub mod live;
pub mod logs;
mod memory;
pub mod messages;
pub mod monitor;
mod names;
pub mod node_data;
pub mod orders;
mod packed;
pub mod recorder;
mod recovery;
pub mod run_dir;
mod runner;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use rashomon_checker::verdict::{Finding, FindingKind};
use rashomon_nemesis::{Action, KeptFaults, Node, Step};
use serde::{Deserialize, Serialize};

use crate::operation::{Answer, Operation, Outcome};
use crate::plan::Plan;
use crate::system::{Applied, Ending, Leader, Membership, Profile, Unsettled};
use clients::Clients;
pub use clients::Worker;
pub use crash_points::{RecordedHit, hits, hits_in};
use faults::{Faults, Report, Request};
pub(crate) use names::NodeNames;
use orders::{Member, Reply, Task};
use recorder::Entry;
pub use recovery::PATIENCE;
use recovery::{Event, Phase};
pub use runner::{Finished, Runner, RunnerError};

/// The processes of a run's last reads are numbered from here; all others are the clients'.
pub const FINAL_READERS: u64 = 1_000_000_000;

/// A sentence in which the processes of the final reads are called so, and not by their numbers.
pub fn name_final_readers(sentence: &str) -> String {
    name_readers(sentence, &[])
}

/// Like [`name_final_readers`], where `nodes` has the names of n1, n2 and so on.
fn name_readers(sentence: &str, nodes: &[String]) -> String {
    let mut parts = sentence.split("process ");
    let mut named = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
        let process = part[..part.len() - rest.len()].parse::<u64>();
        match process.ok().and_then(|process| process.checked_sub(FINAL_READERS)) {
            // The live check gives huge numbers to the writes that replace operations it has discarded.
            Some(reader) if reader > u64::from(u16::MAX) => {
                named += &format!("an earlier process{rest}");
            }
            Some(reader) => {
                let node = usize::try_from(reader).ok().and_then(|index| nodes.get(index));
                let node = node.cloned().unwrap_or_else(|| format!("n{}", reader + 1));
                named += &format!("the final reader at {node}{rest}");
            }
            None => named += &format!("process {part}"),
        }
    }
    named
}

/// What became of the system after every fault was undone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Recovery {
    /// How long it took until every node served and all agreed, in milliseconds from when the work
    /// had ended and every fault was undone; `None` if that never happened.
    pub took_ms: Option<u64>,
    /// What was still missing when it was given up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<String>,
}

impl Recovery {
    /// Returns the finding that the system did not recover, if it did not.
    pub fn finding(&self) -> Option<Finding> {
        let missing = self.missing.as_ref()?;
        let message = format!("after every fault was healed the store did not recover: {missing}");
        Some(Finding::new(FindingKind::NotRecovered, message))
    }
}

/// A wake-up call that a run asks for, and gets back when its time has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alarm {
    /// The next operation is due.
    Operation,
    /// A step of the schedule is due.
    Step(usize),
    /// What a step of the schedule waited for has happened.
    Triggered(usize),
    /// More steps of the schedule are to be drawn.
    Schedule,
    /// Time to look which node leads.
    Watch,
    /// Time to see to an order.
    Order {
        /// The order's number.
        number: u64,
        /// Its age: an alarm of another age is outdated.
        age: u64,
    },
}

/// Why the nodes are asked something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Query {
    /// Which node leads, and which faults of links have taken effect: as a matter of routine.
    Watch,
    /// The same, before a fault strikes.
    Strike,
    /// Which members there are, for an order.
    Members {
        /// The order's number.
        order: u64,
        /// Its age.
        age: u64,
        /// A node that is said to lead. Of other followers with sound data the answer is not needed.
        hint: Option<Node>,
    },
    /// Whether the nodes agree.
    Settled {
        /// Whether they must do so on a consistent snapshot, and not by chance at one moment.
        thorough: bool,
    },
}

/// What a driver tells a run.
#[derive(Debug)]
pub enum Input {
    /// The run begins.
    Begin,
    /// An alarm rings.
    Alarm(Alarm),
    /// [`Run::pause`] is over.
    PauseOver,
    /// A client's operation has ended; the driver has recorded that.
    Ended {
        /// The client.
        client: usize,
        /// How.
        answer: Answer,
    },
    /// An answer to [`Query::Watch`] or [`Query::Strike`].
    Leader {
        /// What was asked.
        query: Query,
        /// The node that leads.
        leader: Option<Leader>,
        /// The faults of links that something has run into.
        took_effect: Vec<u64>,
    },
    /// An answer to [`Query::Members`].
    Members {
        /// The order's number.
        order: u64,
        /// Its age.
        age: u64,
        /// What every node that answers says.
        members: Vec<Member>,
    },
    /// An answer to [`Query::Settled`].
    Settled(Result<(), Unsettled>),
    /// [`Effect::Apply`] or [`Effect::Calm`] was carried out.
    Applied(Applied),
    /// A node answered an order.
    Replied {
        /// The request's number.
        request: u64,
        /// The answer.
        reply: Reply,
    },
    /// The run is to end early: healing and the last reads still happen.
    Stop,
}

/// What a run asks of its driver.
#[derive(Debug)]
pub enum Effect {
    /// Append this to the history.
    Record(Entry),
    /// Ring an alarm at a time, in nanoseconds since the run began.
    Wake {
        /// The time.
        at: u64,
        /// The alarm.
        alarm: Alarm,
    },
    /// Let a client perform an operation, and record both its ends.
    Invoke {
        /// The client.
        client: usize,
        /// The operation.
        operation: Operation,
    },
    /// Make a client for the last reads that asks this node first; clients are numbered in order.
    Reader(Node),
    /// Ask the nodes.
    Ask(Query),
    /// Carry out an action, or undo what was done; only one at a time is under way.
    Apply {
        /// The action.
        action: Action,
        /// The number of the fault that it is, if it is one.
        fault: Option<u64>,
        /// The faults that it ends.
        ends: Vec<u64>,
    },
    /// End what the surroundings do by themselves, where they do: all faults are undone.
    Calm,
    /// Give an order to a node.
    Order {
        /// The request's number.
        request: u64,
        /// The node.
        node: Node,
        /// What is ordered.
        task: Task,
    },
    /// Take note of what became of the members.
    Membership(Membership),
    /// Report the progress.
    Say(String),
    /// The run is over.
    Done(Recovery),
}

/// A run under way. Times are in nanoseconds since it began.
#[derive(Debug)]
pub struct Run {
    profile: Profile,
    /// How many nodes there are to be.
    size: u16,
    linearizable: bool,
    clients: Clients,
    faults: Faults,
    phase: Phase,
    /// Whether the first operation is waiting for the steps at time zero to be carried out.
    is_held: bool,
    /// How long the system may go on without progress when it is healed.
    patience: u64,
    /// Whether a change of state gives the system more time to recover.
    rewards_progress: bool,
    ending: Ending,
    names: NodeNames,
    /// The nodes that clients do not talk to, and at which nothing is read after the work.
    internal: BTreeSet<Node>,
    /// Until when everything goes on before [`Input::PauseOver`].
    pause: u64,
    out: Outbox,
}

/// How much a run tells of itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loudness {
    /// Nothing.
    Silent,
    /// Faults and leaders.
    #[default]
    News,
    /// Also what did not happen, and why.
    Everything,
}

/// What a run asks for, in order, and the time at which it does.
#[derive(Debug, Default)]
struct Outbox {
    now: u64,
    loudness: Loudness,
    effects: VecDeque<Effect>,
    requests: VecDeque<Request>,
    /// Why the test cannot go on, such as a workload program that has ended.
    failure: Option<String>,
}

impl Outbox {
    fn push(&mut self, effect: Effect) {
        self.effects.push_back(effect);
    }

    fn record(&mut self, entry: Entry) {
        self.push(Effect::Record(entry));
    }

    fn wake(&mut self, at: u64, alarm: Alarm) {
        self.push(Effect::Wake { at, alarm });
    }

    fn say(&mut self, what: impl FnOnce() -> String) {
        if self.loudness >= Loudness::News {
            self.push(Effect::Say(what()));
        }
    }

    fn detail(&mut self, what: impl FnOnce() -> String) {
        if self.loudness == Loudness::Everything {
            self.push(Effect::Say(what()));
        }
    }
}

/// How often it is asked which node leads.
pub const WATCH_INTERVAL: Duration = Duration::from_millis(100);

impl Run {
    /// The run of a plan on a system.
    pub fn new(plan: &Plan, profile: &Profile) -> Self {
        Run {
            profile: profile.clone(),
            size: plan.nodes,
            linearizable: plan.guarantees.linearizable,
            clients: Clients::new(plan),
            faults: Faults::new(plan),
            phase: Phase::Working,
            is_held: false,
            patience: nanoseconds(PATIENCE),
            rewards_progress: true,
            ending: Ending::ReadUntilAgreed(Duration::ZERO),
            names: NodeNames::default(),
            internal: BTreeSet::new(),
            pause: nanoseconds(Duration::from_secs_f64(plan.time_limit_s)),
            out: Outbox::default(),
        }
    }

    /// A copy of this run that goes on by another plan, which is the same in all that was due before `now` and in
    /// the time of the next operation. It asks again for every [`Alarm::Step`] that has not rung.
    ///
    /// `None` if the work is over, or if the operations were not drawn up before.
    pub fn replanned(&self, plan: &Plan, now: u64) -> Option<Self> {
        let clients = self.clients.replanned(plan).filter(|_| self.is_working())?;
        let mut out = Outbox { now, loudness: self.out.loudness, ..Outbox::default() };
        let faults = self.faults.replanned(plan, &mut out);
        let &Run { patience, rewards_progress, .. } = self;
        Some(Run {
            clients,
            faults,
            out,
            patience,
            rewards_progress,
            is_held: self.is_held,
            ..Run::new(plan, &self.profile)
        })
    }

    /// What is to be done next, in this order.
    #[inline]
    pub fn next_effect(&mut self) -> Option<Effect> {
        self.out.effects.pop_front()
    }

    /// Until when everything is to go on before [`Input::PauseOver`]; what is due at that time comes after.
    pub fn pause(&self) -> u64 {
        self.pause
    }

    /// Takes note of what happened.
    pub fn step(&mut self, now: u64, input: Input) {
        self.out.now = now;
        match input {
            Input::Begin => self.begin(),
            Input::Alarm(alarm) => self.wake(alarm),
            Input::PauseOver => self.go_on(Event::PauseOver),
            Input::Stop if self.is_working() => self.go_on(Event::PauseOver),
            Input::Stop => {}
            Input::Ended { client, answer } => {
                let ended = self.clients.ended(client, &answer, &mut self.out);
                self.faults.count(ended, &mut self.out);
                if matches!(answer.outcome, Outcome::Ok(_)) {
                    self.faults.succeeded(&mut self.out);
                }
                self.go_on(Event::Ended(answer.outcome));
            }
            Input::Leader { query, leader, took_effect } => {
                self.faults.watched(leader, &took_effect, &mut self.out);
                match query {
                    Query::Strike => self.faults.strike(&self.profile, &mut self.out),
                    _ => self.out.wake(now + nanoseconds(WATCH_INTERVAL), Alarm::Watch),
                }
            }
            Input::Members { order, age, members } => {
                self.faults.members((order, age), &members, &mut self.out);
                self.go_on(Event::Ordered);
            }
            Input::Replied { request, reply } => {
                self.faults.replied(request, reply, &mut self.out);
                self.go_on(Event::Ordered);
            }
            Input::Settled(settled) => self.go_on(Event::Settled(settled)),
            Input::Applied(applied) => {
                self.faults.applied(applied, &mut self.out);
                if self.faults.is_idle() {
                    self.go_on(Event::Applied);
                }
            }
        }
        self.end_step();
    }

    /// Handles the live driver's answer to a [`Request`].
    fn report(&mut self, now: u64, report: Report) {
        self.out.now = now;
        let is_custom = matches!(report, Report::Custom { .. });
        self.faults.reported(report, &mut self.out);
        if is_custom {
            self.go_on(Event::CustomFault);
        }
        self.end_step();
    }

    /// Begins what an input has made possible.
    fn end_step(&mut self) {
        self.faults.fire(&self.profile, &mut self.out);
        if self.is_held && !self.faults.is_starting() {
            self.is_held = false;
            self.wake(Alarm::Operation);
        }
    }

    /// How long the system may go on without progress when it is healed, until it is given up.
    pub fn set_patience(&mut self, patience: Duration) {
        self.patience = nanoseconds(patience);
    }

    /// Gives the system `timeout` to recover after all faults are healed, even if its state keeps changing. The
    /// time starts again with each key that a node answers in the first round of final reads.
    pub fn set_recovery_timeout(&mut self, timeout: Duration) {
        (self.patience, self.rewards_progress) = (nanoseconds(timeout), false);
    }

    /// How much is told by [`Effect::Say`], which costs time where nobody reads it.
    pub fn set_loudness(&mut self, loudness: Loudness) {
        self.out.loudness = loudness;
    }

    /// Takes note of which node leads and which faults of links took effect, out of turn.
    pub fn watched(&mut self, now: u64, leader: Option<Leader>, took_effect: &[u64]) {
        self.out.now = now;
        self.faults.watched(leader, took_effect, &mut self.out);
    }

    /// Something went wrong with a node that no schedule asked for; gives its number in the history.
    pub fn mishap(&mut self, now: u64, kind: &'static str, node: Node, sentence: &str) -> u64 {
        self.out.now = now;
        self.faults.mishap(kind, node, sentence, &mut self.out)
    }

    /// A node is lost for good, because its data is damaged; or it is back after all.
    pub fn set_lost(&mut self, node: Node, is_lost: bool) {
        self.faults.set_lost(node, is_lost);
    }

    /// The members that are to serve in the end: all but those that are lost.
    pub fn living_members(&self) -> BTreeSet<Node> {
        self.faults.living_members()
    }

    /// The faults of links that stand, and have not been seen to take effect.
    pub fn unproven(&self) -> impl Iterator<Item = u64> {
        self.faults.unproven()
    }

    /// Whether a fault that stands makes nodes lack something, of which they suffer only when they need it.
    pub fn starves(&self, fault: u64) -> bool {
        self.faults.starves(fault)
    }

    /// Whether a step of the schedule waits for the next change of leader.
    pub fn awaits_leader(&self) -> bool {
        self.faults.awaits_leader()
    }

    /// Whether clients still begin operations and faults strike.
    fn is_working(&self) -> bool {
        matches!(self.phase, Phase::Working)
    }

    /// How many clients there are.
    pub fn clients(&self) -> u64 {
        self.clients.len()
    }

    /// Returns the faults that the latest [`Effect::Apply`] must leave active. There are some only if its action is
    /// an [`Action::Cure`] by a step with a [`Scope`](rashomon_nemesis::Scope).
    pub fn kept_faults(&self) -> &KeptFaults {
        &self.faults.kept
    }

    /// The faults as they struck, on the nodes that they struck.
    pub fn struck(&self) -> &[Step] {
        self.faults.struck()
    }

    /// Which operations of the plan's script were begun, by their place.
    pub fn begun(&self) -> &[usize] {
        self.clients.begun()
    }

    /// What became of the orders to the cluster, with counts; empty if there were none.
    pub fn orders(&self) -> Vec<(&'static str, u64)> {
        self.faults.order_counts()
    }

    fn begin(&mut self) {
        self.faults.draw_steps(&mut self.out);
        self.out.wake(0, Alarm::Watch);
        self.clients.plan_next(&mut self.out);
    }

    fn wake(&mut self, alarm: Alarm) {
        let (working, out) = (self.is_working(), &mut self.out);
        match alarm {
            Alarm::Operation if self.faults.is_starting() => self.is_held = true,
            Alarm::Operation if working => self.clients.due(out),
            Alarm::Step(number) if working => self.faults.due(number, self.clients.count(), out),
            Alarm::Triggered(number) if working => self.faults.triggered(number, out),
            Alarm::Schedule if working => self.faults.draw_steps(out),
            Alarm::Watch => {
                out.push(Effect::Ask(Query::Watch));
                self.revive();
            }
            Alarm::Order { number, age } => {
                self.faults.wake_order((number, age), out);
                self.go_on(Event::Ordered);
            }
            _ => {}
        }
    }
}

/// A duration in nanoseconds; the longest that there is for one that is longer.
pub fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
