//! What comes after the work: every fault is undone, and the system must serve and agree again.
//!
//! The members are restored, every key is read at every node, and the nodes must agree. A system fails
//! when it makes no progress for [`PATIENCE`], not when it is slow. Progress is a state that was not seen before,
//! a completed membership change, or a key read for the first time. Reading the same answers again is not.

use std::collections::BTreeSet;
use std::time::Duration;

use super::final_reads::FinalReads;
use super::{Effect, Query, Recovery, Run, chronicle, nanoseconds};
use crate::operation::Outcome;
use crate::system::{Ending, Unsettled};

/// How long a healed system may go on without progress, unless its cluster says otherwise. Generous: a slow machine must not turn a sound
/// store into a violation.
pub const PATIENCE: Duration = Duration::from_secs(30);
/// How long it may take with progress: some faults make a store change for ever.
const LIMIT: Duration = Duration::from_secs(600);
/// How long it is waited before something is tried again.
const POLL: Duration = Duration::from_millis(100);
/// How often a stuck recovery looks for nodes to restart.
const REVIVAL: Duration = Duration::from_secs(1);
/// How long the last orders to the cluster may take to arrive and to be carried out.
const LAST_ORDERS: Duration = Duration::from_secs(1);
/// The least time between two operations of the last reads: the second comes after.
const BREATH: Duration = Duration::from_micros(1);

/// Where a run is.
#[derive(Debug)]
pub(super) enum Phase {
    /// Clients begin operations, and faults strike.
    Working,
    /// Faults are undone.
    Undoing,
    /// The surroundings become calm.
    Calming,
    /// Clients end their last operations.
    Draining,
    /// The nodes are left alone before the final reads.
    Quiet,
    /// Everything after that.
    Recovering(Box<Recovering>),
    Over,
}

/// What happened, as far as it matters here.
#[derive(Debug)]
pub(super) enum Event {
    /// A pause is over.
    PauseOver,
    /// Every action was carried out.
    Applied,
    /// A client's operation ended.
    Ended(Outcome),
    /// A custom fault was injected or healed.
    CustomFault,
    /// Something became of an order.
    Ordered,
    /// The nodes said whether they agree.
    Settled(Result<(), Unsettled>),
}

#[derive(Debug)]
pub(super) struct Recovering {
    healed: u64,
    /// How long it may go on without progress.
    patience: u64,
    /// When it is given up, unless there is progress.
    limit: u64,
    /// What was last known of the progress that is made.
    orders_done: u64,
    /// Digests of the states seen so far.
    states: BTreeSet<u64>,
    rewards_progress: bool,
    /// Whether every key is being read for the first time.
    is_first_round: bool,
    /// When the system was healed, or last answered a read of the first round.
    since: u64,
    /// When nodes that exited by design were last restarted.
    revived: u64,
    /// What the run is waiting for.
    obstacle: Option<String>,
    missing: Option<String>,
    /// The clients that read in the end.
    readers: Vec<(usize, rashomon_nemesis::Node)>,
    reads: FinalReads,
    stage: Stage,
}

/// What is being done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Orders that were given up may still arrive.
    LastOrders,
    /// Members are restored.
    Restoring,
    /// The nodes are to agree, before the reads or after.
    Settling { after: bool, asked: bool },
    /// This reader is to have the leader on its side, if that can be had.
    Leading(usize),
    /// This reader reads the key at this place; or waits before it goes on, or tries again.
    Reading { reader: usize, place: usize, rests: bool },
    /// The nodes did not agree on everything: another round follows.
    NextRound,
    /// They are to agree on a consistent snapshot.
    Converging { asked: bool },
}

impl Recovering {
    /// There is progress: it may take longer.
    fn goes_on(&mut self, now: u64) {
        let last = self.healed.saturating_add(nanoseconds(LIMIT));
        self.limit = now.saturating_add(self.patience).min(last).max(self.limit);
    }
}

/// What a healed system has yet to do. Times are in nanoseconds since the run began.
#[derive(Debug)]
pub(super) struct Waiting<'a> {
    pub(super) obstacle: &'a str,
    /// When the wait began.
    pub(super) since: u64,
    /// When the system is given up, unless it makes progress.
    pub(super) limit: u64,
}

impl Run {
    /// Returns what the run is waiting for, once all faults are healed.
    pub(super) fn waiting(&self) -> Option<Waiting<'_>> {
        let Phase::Recovering(recovering) = &self.phase else { return None };
        let obstacle = match (recovering.stage, &recovering.obstacle) {
            (Stage::LastOrders | Stage::Restoring, _) => "the members are being restored",
            (_, Some(obstacle)) => obstacle,
            (Stage::Leading(_), None) => "leadership is being transferred for the final reads",
            (Stage::Reading { .. }, None) => "a final read has not been answered",
            (_, None) => "the nodes have not reported that they agree",
        };
        Some(Waiting { obstacle, since: recovering.since, limit: recovering.limit })
    }

    /// While the recovery is stuck, restarts nodes that have exited by design. A node may do so only when it rejoins.
    pub(super) fn revive(&mut self) {
        let now = self.out.now;
        if let Phase::Recovering(recovering) = &mut self.phase
            && recovering.obstacle.is_some()
            && now >= recovering.revived.saturating_add(nanoseconds(REVIVAL))
        {
            recovering.revived = now;
            self.faults.revive(&mut self.out);
        }
    }

    /// Goes on after something happened.
    pub(super) fn go_on(&mut self, event: Event) {
        match (&self.phase, event) {
            (Phase::Working, Event::PauseOver) => {
                self.phase = Phase::Undoing;
                self.pause = u64::MAX;
                self.faults.undo_everything(&mut self.out);
            }
            (Phase::Undoing, Event::Applied) => {
                self.phase = Phase::Calming;
                self.faults.calm(&mut self.out);
            }
            (Phase::Calming, Event::Applied) => {
                self.phase = Phase::Draining;
                self.drained();
            }
            (Phase::Draining, Event::Ended(_) | Event::CustomFault) => self.drained(),
            (Phase::Quiet, Event::PauseOver) => self.begin_to_recover(),
            (Phase::Recovering(_), event) => self.recover(event),
            _ => {}
        }
    }

    /// Begins to recover when no client is busy any more, and all custom faults are healed.
    fn drained(&mut self) {
        if self.clients.busy() > 0 || self.faults.has_custom() {
            return;
        }
        match self.ending {
            Ending::ReadUntilAgreed(wait) | Ending::ReadOnce(wait) if !wait.is_zero() => {
                self.phase = Phase::Quiet;
                self.out.say(|| format!("waiting {} s before the final reads", wait.as_secs_f64()));
                self.rest(wait);
            }
            _ => self.begin_to_recover(),
        }
    }

    fn begin_to_recover(&mut self) {
        let now = self.out.now;
        let reads_once = self.linearizable || matches!(self.ending, Ending::ReadOnce(_));
        let restores = self.profile.changes_members && self.faults.changes_members();
        self.phase = Phase::Recovering(Box::new(Recovering {
            healed: now,
            patience: self.patience,
            limit: now.saturating_add(self.patience),
            orders_done: self.faults.orders_done(),
            states: BTreeSet::new(),
            rewards_progress: self.rewards_progress,
            is_first_round: true,
            since: now,
            revived: now,
            obstacle: None,
            missing: None,
            readers: Vec::new(),
            reads: FinalReads::new(self.clients.reads(), reads_once),
            stage: Stage::LastOrders,
        }));
        if restores {
            self.rest(LAST_ORDERS);
        } else {
            self.restored(None);
        }
    }

    fn recovering(&mut self) -> &mut Recovering {
        match &mut self.phase {
            Phase::Recovering(recovering) => recovering,
            phase => unreachable!("only called while recovering, not while {phase:?}"),
        }
    }

    /// Everything goes on for a while, and then the stage is seen to again.
    fn rest(&mut self, long: Duration) {
        self.pause = self.out.now + nanoseconds(long);
    }

    fn enter(&mut self, stage: Stage) {
        self.recovering().stage = stage;
        self.pause = u64::MAX;
    }

    /// Notes that there is progress, if there is, and says whether time is up.
    fn is_late(&mut self, state: Option<u64>) -> bool {
        let (now, done) = (self.out.now, self.faults.orders_done());
        let recovering = self.recovering();
        let is_new = state.is_some_and(|state| recovering.states.insert(state));
        let progress = is_new || done > recovering.orders_done;
        recovering.orders_done = done;
        if progress && recovering.rewards_progress {
            recovering.goes_on(now);
        }
        now >= recovering.limit
    }

    fn recover(&mut self, event: Event) {
        match (self.recovering().stage, event) {
            (Stage::LastOrders, Event::PauseOver) => self.restore(),
            (Stage::Restoring, Event::Ordered | Event::Applied) => self.see_to_members(false),
            (Stage::Restoring, Event::PauseOver) => self.see_to_members(true),
            (Stage::Settling { after, .. }, Event::PauseOver) => self.settle(after),
            (Stage::Settling { after, asked: true }, Event::Settled(settled)) => {
                if let Some(missing) = self.settled(settled) {
                    if after { self.read_and_settled(missing) } else { self.begin_to_read(missing) }
                }
            }
            (Stage::Leading(reader), Event::Ordered | Event::PauseOver) => self.led(reader),
            (Stage::Reading { reader, place, rests: false }, Event::Ended(outcome)) => {
                self.has_read(reader, place, outcome);
            }
            (Stage::Reading { reader, place, rests: true }, Event::PauseOver) => {
                self.read(reader, place);
            }
            (Stage::NextRound, Event::PauseOver) => self.lead(0),
            (Stage::Converging { .. }, Event::PauseOver) => self.converge(),
            (Stage::Converging { asked: true }, Event::Settled(settled)) => {
                if let Some(missing) = self.settled(settled) {
                    self.over(missing);
                }
            }
            _ => {}
        }
    }

    fn restore(&mut self) {
        self.enter(Stage::Restoring);
        self.faults.restore(self.size, &mut self.out);
        self.see_to_members(false);
    }

    /// Restores the members again, if need be and after a rest: refusals may come at once.
    fn see_to_members(&mut self, rested: bool) {
        let is_late = self.is_late(None);
        self.pause = self.recovering().limit;
        if self.faults.is_whole() {
            self.restored(None);
        } else if is_late {
            self.restored(Some("not every node that should be a member is one".into()));
        } else if self.faults.has_no_orders() {
            if rested { self.restore() } else { self.rest(POLL) }
        }
    }

    fn restored(&mut self, missing: Option<String>) {
        self.recovering().missing = missing;
        if self.ending == Ending::NoReads {
            self.over(None);
        } else if self.awaits_agreement() && !self.linearizable {
            // Reads may be alike by chance long before the nodes are.
            self.settle(false);
        } else {
            self.begin_to_read(None);
        }
    }

    /// Whether the cluster is to be asked if its nodes agree.
    fn awaits_agreement(&mut self) -> bool {
        self.recovering().missing.is_none() && matches!(self.ending, Ending::ReadUntilAgreed(_))
    }

    fn settle(&mut self, after: bool) {
        self.enter(Stage::Settling { after, asked: true });
        self.out.push(Effect::Ask(Query::Settled { thorough: false }));
    }

    /// Takes note of whether the nodes agree. Gives what is missing, if anything, once that is decided.
    fn settled(&mut self, settled: Result<(), Unsettled>) -> Option<Option<String>> {
        self.recovering().obstacle = settled.as_ref().err().map(|it| it.why.clone());
        let Err(Unsettled { why, state }) = settled else { return Some(None) };
        if self.is_late(Some(state)) {
            return Some(Some(why));
        }
        if let Stage::Settling { asked, .. } | Stage::Converging { asked } =
            &mut self.recovering().stage
        {
            *asked = false;
        }
        self.rest(POLL);
        None
    }

    fn begin_to_read(&mut self, missing: Option<String>) {
        let nodes = &self.faults.living_members() - &self.internal;
        let readers =
            nodes.into_iter().map(|node| (self.clients.add_reader(node, &mut self.out), node));
        let readers = readers.collect();
        self.out.record(chronicle::final_reads());
        let recovering = self.recovering();
        recovering.readers = readers;
        recovering.missing = recovering.missing.take().or(missing);
        self.lead(0);
    }

    /// Lets the node of a reader lead, if it can be had: replicas that differ look alike as long as the
    /// same one answers. After the last reader the round is over.
    fn lead(&mut self, reader: usize) {
        let Some((_, node)) = self.recovering().readers.get(reader).copied() else {
            return self.round_over();
        };
        if self.profile.hands_over {
            self.enter(Stage::Leading(reader));
            self.pause = self.recovering().limit;
            self.faults.let_lead(node, &mut self.out);
        } else {
            self.read(reader, 0);
        }
    }

    fn led(&mut self, reader: usize) {
        if self.faults.has_no_orders() || self.out.now >= self.recovering().limit {
            self.read(reader, 0);
        }
    }

    fn read(&mut self, reader: usize, place: usize) {
        let recovering = self.recovering();
        let client = recovering.readers[reader].0;
        let Some(read) = recovering.reads.get(place).cloned() else {
            return self.lead(reader + 1);
        };
        self.enter(Stage::Reading { reader, place, rests: false });
        self.clients.begin(client, read, &mut self.out);
    }

    fn has_read(&mut self, reader: usize, place: usize, outcome: Outcome) {
        let why = match outcome {
            Outcome::Ok(value) => {
                let now = self.out.now;
                let recovering = self.recovering();
                recovering.reads.answered(place, recovering.readers[reader].1, value);
                if recovering.is_first_round {
                    recovering.goes_on(now);
                    (recovering.since, recovering.obstacle) = (now, None);
                }
                recovering.stage = Stage::Reading { reader, place: place + 1, rests: true };
                return self.rest(BREATH);
            }
            Outcome::Fail(why) | Outcome::Info(why) => why,
        };
        let now = self.out.now;
        let node = self.recovering().readers[reader].1;
        let node = self.names.of(node);
        let recovering = self.recovering();
        recovering.obstacle =
            recovering.reads.get(place).map(|read| format!("{read} fails at {node}: {why}"));
        if now >= recovering.limit {
            recovering.missing = recovering.missing.take().or(recovering.obstacle.clone());
            return self.lead(reader + 1);
        }
        self.recovering().stage = Stage::Reading { reader, place, rests: true };
        self.rest(POLL);
    }

    fn round_over(&mut self) {
        let names = self.names.clone();
        let recovering = self.recovering();
        (recovering.is_first_round, recovering.obstacle) = (false, None);
        if let Some(Unsettled { why, state }) = recovering.reads.disagreement(&names) {
            let is_late = self.is_late(Some(state));
            let recovering = self.recovering();
            recovering.obstacle = Some(why.clone());
            if is_late {
                recovering.missing.get_or_insert(why);
            }
            if recovering.missing.is_none() {
                recovering.stage = Stage::NextRound;
                return self.rest(POLL);
            }
        }
        if self.awaits_agreement() { self.settle(true) } else { self.over(None) }
    }

    fn read_and_settled(&mut self, missing: Option<String>) {
        if missing.is_none() && !self.linearizable { self.converge() } else { self.over(missing) }
    }

    /// Agreeing at one moment may be chance: the nodes must do so on a consistent snapshot.
    fn converge(&mut self) {
        self.enter(Stage::Converging { asked: true });
        self.out.push(Effect::Ask(Query::Settled { thorough: true }));
    }

    fn over(&mut self, missing: Option<String>) {
        let now = self.out.now;
        let recovering = self.recovering();
        let missing = recovering.missing.take().or(missing);
        let took_ms = missing.is_none().then(|| (now - recovering.healed) / 1_000_000);
        self.phase = Phase::Over;
        self.pause = u64::MAX;
        self.out.push(Effect::Done(Recovery { took_ms, missing }));
    }
}
