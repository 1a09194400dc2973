//! The phases after the workload: all faults are healed, and the system must serve requests and
//! converge.
//!
//! The membership is restored, every key is read at every node, and the nodes must agree. Recovery
//! fails when the system makes no progress for [`PROGRESS_TIMEOUT`], not merely because it is slow.
//! Progress is a state not seen before, a completed membership change, or a key read for the first
//! time. Reading the same results again is not progress.

use std::collections::BTreeSet;
use std::time::Duration;

use super::final_reads::FinalReads;
use super::{Effect, Query, Recovery, Run, fault_log, nanoseconds};
use crate::operation::Outcome;
use crate::system::{Ending, Unsettled};

/// Default time that a healed system may go without progress. It is generous, so that a slow
/// machine does not cause a false violation.
pub const PROGRESS_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum recovery time even with progress, because some faults make a store change forever.
const MAX_RECOVERY_TIME: Duration = Duration::from_secs(600);
/// Delay between retries.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Interval at which a stuck recovery restarts nodes that have exited.
const RESTART_INTERVAL: Duration = Duration::from_secs(1);
/// Time allowed for abandoned membership requests to arrive and complete.
const LATE_REQUEST_GRACE: Duration = Duration::from_secs(1);
/// Minimum gap between two final reads, so that they are ordered in real time.
const READ_GAP: Duration = Duration::from_micros(1);

/// The phase of a run.
#[derive(Debug)]
pub(super) enum Phase {
    /// Clients run the workload, and faults are injected.
    Working,
    /// All faults are being healed.
    Undoing,
    /// Random environment faults are being stopped.
    Calming,
    /// Clients are completing their pending operations.
    Draining,
    /// The cluster idles before the final reads.
    Quiet,
    /// Membership restoration, final reads and convergence checks.
    Recovering(Box<Recovering>),
    Over,
}

/// An event that can advance the phase.
#[derive(Debug)]
pub(super) enum Event {
    /// The time in `Run::pause` has been reached.
    PauseOver,
    /// All queued actions have been applied.
    Applied,
    /// A client's operation completed.
    Ended(Outcome),
    /// A custom fault was injected or healed.
    CustomFault,
    /// A membership or leadership request may have changed state.
    Ordered,
    /// The cluster reported whether its nodes have converged.
    Settled(Result<(), Unsettled>),
}

#[derive(Debug)]
pub(super) struct Recovering {
    healed: u64,
    /// Time allowed without progress, in nanoseconds.
    progress_timeout: u64,
    /// The deadline for recovery, which progress extends.
    limit: u64,
    /// Number of successful cluster requests at the last progress check.
    orders_done: u64,
    /// Digests of the states seen so far.
    states: BTreeSet<u64>,
    progress_extends_deadline: bool,
    /// Whether every key is being read for the first time.
    is_first_round: bool,
    /// Time of healing, or of the latest successful read in the first round.
    since: u64,
    /// Time at which nodes that exited by design were last restarted.
    revived: u64,
    /// Description of the condition that currently blocks recovery.
    obstacle: Option<String>,
    missing: Option<String>,
    /// The client index and node of each final reader.
    readers: Vec<(usize, rashomon_nemesis::Node)>,
    reads: FinalReads,
    stage: Stage,
}

/// The current stage of the recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Waiting, because abandoned membership requests may still arrive.
    AwaitingLateRequests,
    /// Restoring the membership.
    Restoring,
    /// Waiting for the nodes to converge, either before or `after` the final reads.
    Settling { after: bool, asked: bool },
    /// Trying to transfer leadership to this reader's node.
    Leading(usize),
    /// `reader` is performing the read at `index`, or pausing before it if `is_waiting`.
    Reading { reader: usize, index: usize, is_waiting: bool },
    /// Pausing before another round of reads, because the nodes disagreed.
    NextRound,
    /// Waiting for the nodes to agree on a consistent snapshot.
    Converging { asked: bool },
}

impl Recovering {
    /// Extends the deadline after progress.
    fn extend_deadline(&mut self, now: u64) {
        let last = self.healed.saturating_add(nanoseconds(MAX_RECOVERY_TIME));
        self.limit = now.saturating_add(self.progress_timeout).min(last).max(self.limit);
    }
}

/// The condition that a recovering run is waiting for. Times are in nanoseconds since the start of
/// the run.
#[derive(Debug)]
pub(super) struct Waiting<'a> {
    pub(super) obstacle: &'a str,
    /// Start time of the wait.
    pub(super) since: u64,
    /// The deadline, unless the system makes progress.
    pub(super) limit: u64,
}

impl Run {
    /// Returns what the run is waiting for, once all faults are healed.
    pub(super) fn waiting(&self) -> Option<Waiting<'_>> {
        let Phase::Recovering(recovering) = &self.phase else { return None };
        let obstacle = match (recovering.stage, &recovering.obstacle) {
            (Stage::AwaitingLateRequests | Stage::Restoring, _) => "the members are being restored",
            (_, Some(obstacle)) => obstacle,
            (Stage::Leading(_), None) => "leadership is being transferred for the final reads",
            (Stage::Reading { .. }, None) => "a final read has not returned",
            (_, None) => "the nodes have not reported that they agree",
        };
        Some(Waiting { obstacle, since: recovering.since, limit: recovering.limit })
    }

    /// While recovery is stuck, restarts nodes that have exited by design. Some nodes exit only
    /// once they rejoin.
    pub(super) fn restart_exited(&mut self) {
        let now = self.out.now;
        if let Phase::Recovering(recovering) = &mut self.phase
            && recovering.obstacle.is_some()
            && now >= recovering.revived.saturating_add(nanoseconds(RESTART_INTERVAL))
        {
            recovering.revived = now;
            self.faults.restart_exited(&mut self.out);
        }
    }

    /// Advances the phase in response to `event`.
    pub(super) fn advance(&mut self, event: Event) {
        match (&self.phase, event) {
            (Phase::Working, Event::PauseOver) => {
                self.phase = Phase::Undoing;
                self.pause = u64::MAX;
                self.faults.heal_all(&mut self.out);
            }
            (Phase::Undoing, Event::Applied) => {
                self.phase = Phase::Calming;
                self.faults.stop_random_faults(&mut self.out);
            }
            (Phase::Calming, Event::Applied) => {
                self.phase = Phase::Draining;
                self.recover_if_drained();
            }
            (Phase::Draining, Event::Ended(_) | Event::CustomFault) => self.recover_if_drained(),
            (Phase::Quiet, Event::PauseOver) => self.begin_to_recover(),
            (Phase::Recovering(_), event) => self.recover(event),
            _ => {}
        }
    }

    /// Starts the recovery once all clients are idle and all custom faults are healed.
    fn recover_if_drained(&mut self) {
        if self.clients.busy() > 0 || self.faults.has_custom() {
            return;
        }
        match self.ending {
            Ending::ReadUntilAgreed(wait) | Ending::ReadOnce(wait) if !wait.is_zero() => {
                self.phase = Phase::Quiet;
                self.out.say(|| format!("waiting {} s before the final reads", wait.as_secs_f64()));
                self.pause_for(wait);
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
            progress_timeout: self.progress_timeout,
            limit: now.saturating_add(self.progress_timeout),
            orders_done: self.faults.orders_done(),
            states: BTreeSet::new(),
            progress_extends_deadline: self.progress_extends_deadline,
            is_first_round: true,
            since: now,
            revived: now,
            obstacle: None,
            missing: None,
            readers: Vec::new(),
            reads: FinalReads::new(self.clients.reads(), reads_once),
            stage: Stage::AwaitingLateRequests,
        }));
        if restores {
            self.pause_for(LATE_REQUEST_GRACE);
        } else {
            self.on_members_restored(None);
        }
    }

    fn recovering(&mut self) -> &mut Recovering {
        match &mut self.phase {
            Phase::Recovering(recovering) => recovering,
            phase => unreachable!("only called while recovering, not while {phase:?}"),
        }
    }

    /// Waits for `duration`, after which the current stage receives [`Event::PauseOver`].
    fn pause_for(&mut self, duration: Duration) {
        self.pause = self.out.now + nanoseconds(duration);
    }

    fn enter(&mut self, stage: Stage) {
        self.recovering().stage = stage;
        self.pause = u64::MAX;
    }

    /// Extends the deadline if there was progress, and returns whether the deadline has passed.
    fn is_overdue(&mut self, state: Option<u64>) -> bool {
        let (now, done) = (self.out.now, self.faults.orders_done());
        let recovering = self.recovering();
        let is_new = state.is_some_and(|state| recovering.states.insert(state));
        let progress = is_new || done > recovering.orders_done;
        recovering.orders_done = done;
        if progress && recovering.progress_extends_deadline {
            recovering.extend_deadline(now);
        }
        now >= recovering.limit
    }

    fn recover(&mut self, event: Event) {
        match (self.recovering().stage, event) {
            (Stage::AwaitingLateRequests, Event::PauseOver) => self.restore(),
            (Stage::Restoring, Event::Ordered | Event::Applied) => self.check_membership(false),
            (Stage::Restoring, Event::PauseOver) => self.check_membership(true),
            (Stage::Settling { after, .. }, Event::PauseOver) => self.settle(after),
            (Stage::Settling { after, asked: true }, Event::Settled(settled)) => {
                if let Some(missing) = self.settled(settled) {
                    if after { self.read_and_settled(missing) } else { self.begin_to_read(missing) }
                }
            }
            (Stage::Leading(reader), Event::Ordered | Event::PauseOver) => {
                self.on_leader_transfer(reader);
            }
            (Stage::Reading { reader, index, is_waiting: false }, Event::Ended(outcome)) => {
                self.on_read_result(reader, index, outcome);
            }
            (Stage::Reading { reader, index, is_waiting: true }, Event::PauseOver) => {
                self.read(reader, index);
            }
            (Stage::NextRound, Event::PauseOver) => self.start_reader(0),
            (Stage::Converging { .. }, Event::PauseOver) => self.converge(),
            (Stage::Converging { asked: true }, Event::Settled(settled)) => {
                if let Some(missing) = self.settled(settled) {
                    self.finish(missing);
                }
            }
            _ => {}
        }
    }

    fn restore(&mut self) {
        self.enter(Stage::Restoring);
        self.faults.restore(self.size, &mut self.out);
        self.check_membership(false);
    }

    /// Checks the membership restoration and retries it if needed, after a pause because rejections
    /// may be immediate.
    fn check_membership(&mut self, has_paused: bool) {
        let is_overdue = self.is_overdue(None);
        self.pause = self.recovering().limit;
        if self.faults.is_restored() {
            self.on_members_restored(None);
        } else if is_overdue {
            self.on_members_restored(Some("the cluster's membership could not be restored".into()));
        } else if self.faults.has_no_orders() {
            if has_paused { self.restore() } else { self.pause_for(POLL_INTERVAL) }
        }
    }

    fn on_members_restored(&mut self, missing: Option<String>) {
        self.recovering().missing = missing;
        if self.ending == Ending::NoReads {
            self.finish(None);
        } else if self.awaits_agreement() && !self.linearizable {
            // Wait for convergence first, because reads can agree by chance long before the
            // replicas do.
            self.settle(false);
        } else {
            self.begin_to_read(None);
        }
    }

    /// Returns whether to ask the cluster if its nodes have converged.
    fn awaits_agreement(&mut self) -> bool {
        self.recovering().missing.is_none() && matches!(self.ending, Ending::ReadUntilAgreed(_))
    }

    fn settle(&mut self, after: bool) {
        self.enter(Stage::Settling { after, asked: true });
        self.out.push(Effect::Ask(Query::Settled { thorough: false }));
    }

    /// Handles a convergence result. Returns `Some(None)` on convergence, `Some(Some(reason))` on a
    /// timeout, and `None` to keep polling.
    fn settled(&mut self, settled: Result<(), Unsettled>) -> Option<Option<String>> {
        self.recovering().obstacle = settled.as_ref().err().map(|it| it.why.clone());
        let Err(Unsettled { why, state }) = settled else { return Some(None) };
        if self.is_overdue(Some(state)) {
            return Some(Some(why));
        }
        if let Stage::Settling { asked, .. } | Stage::Converging { asked } =
            &mut self.recovering().stage
        {
            *asked = false;
        }
        self.pause_for(POLL_INTERVAL);
        None
    }

    fn begin_to_read(&mut self, missing: Option<String>) {
        let nodes = &self.faults.living_members() - &self.internal;
        let readers =
            nodes.into_iter().map(|node| (self.clients.add_reader(node, &mut self.out), node));
        let readers = readers.collect();
        self.out.record(fault_log::final_reads());
        let recovering = self.recovering();
        recovering.readers = readers;
        recovering.missing = recovering.missing.take().or(missing);
        self.start_reader(0);
    }

    /// Transfers leadership to the reader's node if possible, because diverged replicas look
    /// identical while one leader serves all reads. Ends the round after the last reader.
    fn start_reader(&mut self, reader: usize) {
        let Some((_, node)) = self.recovering().readers.get(reader).copied() else {
            return self.finish_round();
        };
        if self.profile.hands_over {
            self.enter(Stage::Leading(reader));
            self.pause = self.recovering().limit;
            self.faults.transfer_leadership(node, &mut self.out);
        } else {
            self.read(reader, 0);
        }
    }

    fn on_leader_transfer(&mut self, reader: usize) {
        if self.faults.has_no_orders() || self.out.now >= self.recovering().limit {
            self.read(reader, 0);
        }
    }

    fn read(&mut self, reader: usize, index: usize) {
        let recovering = self.recovering();
        let client = recovering.readers[reader].0;
        let Some(read) = recovering.reads.get(index).cloned() else {
            return self.start_reader(reader + 1);
        };
        self.enter(Stage::Reading { reader, index, is_waiting: false });
        self.clients.begin(client, read, &mut self.out);
    }

    fn on_read_result(&mut self, reader: usize, index: usize, outcome: Outcome) {
        let why = match outcome {
            Outcome::Ok(value) => {
                let now = self.out.now;
                let recovering = self.recovering();
                recovering.reads.answered(index, recovering.readers[reader].1, value);
                if recovering.is_first_round {
                    recovering.extend_deadline(now);
                    (recovering.since, recovering.obstacle) = (now, None);
                }
                recovering.stage = Stage::Reading { reader, index: index + 1, is_waiting: true };
                return self.pause_for(READ_GAP);
            }
            Outcome::Fail(why) | Outcome::Info(why) => why,
        };
        let now = self.out.now;
        let node = self.recovering().readers[reader].1;
        let node = self.names.of(node);
        let recovering = self.recovering();
        recovering.obstacle =
            recovering.reads.get(index).map(|read| format!("{read} fails at {node}: {why}"));
        if now >= recovering.limit {
            recovering.missing = recovering.missing.take().or(recovering.obstacle.clone());
            return self.start_reader(reader + 1);
        }
        self.recovering().stage = Stage::Reading { reader, index, is_waiting: true };
        self.pause_for(POLL_INTERVAL);
    }

    fn finish_round(&mut self) {
        let names = self.names.clone();
        let recovering = self.recovering();
        (recovering.is_first_round, recovering.obstacle) = (false, None);
        if let Some(Unsettled { why, state }) = recovering.reads.disagreement(&names) {
            let is_overdue = self.is_overdue(Some(state));
            let recovering = self.recovering();
            recovering.obstacle = Some(why.clone());
            if is_overdue {
                recovering.missing.get_or_insert(why);
            }
            if recovering.missing.is_none() {
                recovering.stage = Stage::NextRound;
                return self.pause_for(POLL_INTERVAL);
            }
        }
        if self.awaits_agreement() { self.settle(true) } else { self.finish(None) }
    }

    fn read_and_settled(&mut self, missing: Option<String>) {
        if missing.is_none() && !self.linearizable { self.converge() } else { self.finish(missing) }
    }

    /// Checks agreement on a consistent snapshot, because momentary agreement may be coincidence.
    fn converge(&mut self) {
        self.enter(Stage::Converging { asked: true });
        self.out.push(Effect::Ask(Query::Settled { thorough: true }));
    }

    fn finish(&mut self, missing: Option<String>) {
        let now = self.out.now;
        let recovering = self.recovering();
        let missing = recovering.missing.take().or(missing);
        let took_ms = missing.is_none().then(|| (now - recovering.healed) / 1_000_000);
        self.phase = Phase::Over;
        self.pause = u64::MAX;
        self.out.push(Effect::Done(Recovery { took_ms, missing }));
    }
}
