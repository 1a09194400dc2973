//! The phases after the workload: all faults are healed, and the system must serve requests and
//! converge.
//!
//! The membership is restored, every key is read at every node, and the nodes must agree. Recovery
//! fails when the system makes no progress for [`PROGRESS_TIMEOUT`](crate::system::properties::PROGRESS_TIMEOUT), not merely because it is slow.
//! Progress means that the nodes reach a state not seen before, a membership change completes, or a
//! key is read for the first time. Reading the same results again is not progress.

pub(crate) mod late_writes;
mod overlapped_reads;
mod rotation;
mod survivors;

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::mismatch;

use super::effects::{Effect, Query};
use super::final_reads::FinalReads;
use super::machine::Run;
use crate::events::fault_log;
use crate::operation::Outcome;
use crate::operation::entry::nanoseconds;
use crate::results::obstacle::Obstacle;
use crate::results::recovery::Recovery;
use crate::system::Unsettled;
use crate::system::cluster_state::Ending;
use rotation::LateRotation;
use survivors::PartialRecovery;

/// Maximum recovery time even with progress, because after some faults a store's state never stops
/// changing.
const MAX_RECOVERY_TIME: Duration = Duration::from_secs(600);
/// Delay between retries.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Interval at which nodes that have exited are restarted while recovery is blocked.
const RESTART_INTERVAL: Duration = Duration::from_secs(1);
/// Time allowed for abandoned membership requests to arrive and complete.
const LATE_REQUEST_GRACE: Duration = Duration::from_secs(1);
/// Minimum gap between two final reads, so that they are ordered in real time.
const READ_GAP: Duration = Duration::from_micros(1);

/// The phase of a run.
#[derive(Debug)]
pub(super) enum RunPhase {
    /// Clients run the workload, and faults are injected.
    Working,
    /// All faults are being healed.
    Undoing,
    /// The random faults of the simulated environment are being stopped.
    Calming,
    /// Clients are completing their pending operations.
    Draining,
    /// The cluster idles before the final reads.
    Quiet,
    /// Membership restoration, final reads and convergence checks.
    Recovering(Box<RecoveryState>),
    /// The recovery has ended. The probe and the final step may still be running.
    Over,
}

/// An event that can move the run to its next phase.
#[derive(Debug)]
pub(super) enum PhaseEvent {
    /// The deadline of the current phase or delay (`Run::pause`) has been reached.
    PauseOver,
    /// All queued fault actions have been applied to the cluster.
    Applied,
    /// The operation of the client with this index completed.
    Ended(usize, Outcome),
    /// A custom fault was injected or healed.
    CustomFault,
    /// The last of the user's commands has ended.
    CommandsDrained,
    /// A membership or leadership request may have changed state.
    Ordered,
    /// The cluster reported whether its nodes have converged.
    Settled(Result<(), Unsettled>),
}

#[derive(Debug)]
pub(super) struct RecoveryState {
    healed: u64,
    /// Time for which the machine has stalled since then, in nanoseconds.
    stalled: u64,
    /// Time allowed without progress, in nanoseconds.
    progress_timeout: u64,
    /// The deadline for recovery, which progress extends.
    limit: u64,
    /// Number of successful membership and leadership requests at the last check for progress.
    successful_requests: u64,
    /// Hashes of the cluster states seen so far. A new hash counts as progress.
    states: BTreeSet<u64>,
    progress_extends_deadline: bool,
    /// Whether every key is being read for the first time.
    is_first_round: bool,
    /// Start of the current wait: when the faults were healed, or the latest successful read in the
    /// first round of final reads.
    since: u64,
    /// Time of the last restart of nodes that had exited on purpose.
    last_restart: u64,
    /// Description of the condition that currently blocks recovery.
    obstacle: Option<String>,
    /// The reason why the recovery has failed, if it has.
    missing: Option<Unsettled>,
    /// For each client that performs final reads, its index and its node.
    readers: Vec<(usize, rashomon_nemesis::Node)>,
    reads: FinalReads,
    /// For each reader, the number of reads that it has completed at the same time as other readers.
    overlapped_reads: Vec<usize>,
    stage: RecoveryStage,
    partial: PartialRecovery,
    rotation: Option<LateRotation>,
}

/// The current stage of the recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RecoveryStage {
    /// Waiting, because abandoned membership requests may still arrive.
    AwaitingLateRequests,
    /// Restoring the membership.
    Restoring,
    /// Waiting for the nodes to converge, either before or `after` the final reads.
    Settling { after: bool, asked: bool },
    /// Trying to transfer leadership to the node of the final reader at this index.
    Leading(usize),
    /// `reader` is performing the read at `index`, or pausing before it if `is_waiting`.
    Reading { reader: usize, index: usize, is_waiting: bool },
    /// Reading at all nodes at once, until a read `has_failed`.
    Overlapping { has_failed: bool },
    /// Pausing before another round of reads, because the nodes disagreed.
    NextRound,
    /// Waiting for the checker, or pausing before another round because the agreed reads lack a write.
    AwaitingLateWrites,
    /// Waiting for the nodes to agree on a consistent snapshot.
    Converging { asked: bool },
    /// Waiting for the last read of `reader`, after the run has stopped waiting for recovery.
    AwaitingRead { reader: usize },
    /// Asking which nodes still serve, before the final reads continue at the index `reader`.
    Surveying { reader: usize },
    /// Asking the cluster why a final read has failed.
    Explaining,
}

impl RecoveryState {
    /// Extends the deadline after progress.
    fn extend_deadline(&mut self, now: u64) {
        let last = (self.healed + self.stalled).saturating_add(nanoseconds(MAX_RECOVERY_TIME));
        self.limit = now.saturating_add(self.progress_timeout).min(last).max(self.limit);
    }

    /// Records the `value` that `reader` got for the read at `index`.
    fn record_read(&mut self, now: u64, (reader, index): (usize, usize), value: Value) {
        self.reads.record_result(index, self.readers[reader].1, value);
        if self.is_first_round {
            self.extend_deadline(now);
            (self.since, self.obstacle) = (now, None);
        }
    }
}

/// The condition that a recovering run is waiting for. Times are in nanoseconds since the start of
/// the run.
#[derive(Debug)]
pub(crate) struct RecoveryBlocker<'a> {
    pub(crate) obstacle: &'a str,
    /// Start time of the wait.
    pub(crate) since: u64,
    /// The deadline, unless the system makes progress.
    pub(crate) limit: u64,
}

impl Run {
    /// Returns what the run is waiting for, once all faults are healed.
    pub(crate) fn recovery_blocker(&self) -> Option<RecoveryBlocker<'_>> {
        let RunPhase::Recovering(recovering) = &self.phase else { return None };
        let obstacle = match (recovering.stage, &recovering.obstacle) {
            (RecoveryStage::AwaitingLateRequests | RecoveryStage::Restoring, _) => {
                "the cluster's membership is being restored"
            }
            (RecoveryStage::AwaitingLateWrites, _) => return None,
            // Later lines quote a log.
            (_, Some(obstacle)) => obstacle.lines().next().unwrap_or_default(),
            (RecoveryStage::Leading(_), None) => {
                "leadership is being transferred for the final reads"
            }
            (RecoveryStage::Reading { .. } | RecoveryStage::Overlapping { .. }, None) => {
                "a final read has not returned"
            }
            (_, None) => "the nodes have not reported that they agree",
        };
        Some(RecoveryBlocker { obstacle, since: recovering.since, limit: recovering.limit })
    }

    /// Returns whether the store's time to recover is running, after all faults or during one.
    pub(crate) fn awaits_recovery(&self) -> bool {
        matches!(self.phase, RunPhase::Quiet | RunPhase::Recovering(_) | RunPhase::Over)
            || self.awaits_majority()
    }

    /// Gives the store more time to recover, because the machine did not run it for `stall`.
    pub(crate) fn postpone_recovery_deadline(&mut self, stall: Duration) {
        let stall = nanoseconds(stall);
        self.liveness.iter_mut().for_each(|liveness| liveness.postpone(stall));
        match &mut self.phase {
            RunPhase::Quiet => self.pause = self.pause.saturating_add(stall),
            RunPhase::Recovering(recovering) => {
                let waits_for_deadline = self.pause == recovering.limit;
                recovering.stalled += stall;
                recovering.limit = recovering.limit.saturating_add(stall);
                if waits_for_deadline {
                    self.pause = recovering.limit;
                }
            }
            _ => {}
        }
    }

    /// While recovery is blocked, periodically restarts nodes that have exited on purpose. This is
    /// repeated because some nodes exit only after they have rejoined the cluster.
    pub(super) fn restart_exited_nodes(&mut self) {
        let now = self.out.now;
        if let RunPhase::Recovering(recovering) = &mut self.phase
            && recovering.obstacle.is_some()
            && now >= recovering.last_restart.saturating_add(nanoseconds(RESTART_INTERVAL))
        {
            recovering.last_restart = now;
            self.faults.restart_exited_nodes(&mut self.out);
        }
    }

    /// Handles `event`, moving the run to its next phase if the current one is complete.
    pub(super) fn advance_phase(&mut self, event: PhaseEvent) {
        match (&self.phase, event) {
            (RunPhase::Working, PhaseEvent::PauseOver) => {
                self.check_for_freeze();
                self.phase = RunPhase::Undoing;
                self.pause = u64::MAX;
                self.faults.heal_all(&mut self.out);
            }
            (RunPhase::Undoing, PhaseEvent::Applied) => {
                self.phase = RunPhase::Calming;
                self.faults.stop_random_faults(&mut self.out);
            }
            (RunPhase::Calming, PhaseEvent::Applied) => {
                self.phase = RunPhase::Draining;
                self.begin_recovery_if_idle();
            }
            (
                RunPhase::Draining,
                PhaseEvent::Ended(..) | PhaseEvent::CustomFault | PhaseEvent::CommandsDrained,
            ) => {
                self.begin_recovery_if_idle();
            }
            (RunPhase::Quiet, PhaseEvent::PauseOver) => self.begin_recovery(),
            (RunPhase::Recovering(_), event) => self.on_recovery_event(event),
            _ => {}
        }
    }

    /// Starts the recovery once all clients are idle and all custom faults are healed.
    fn begin_recovery_if_idle(&mut self) {
        if self.clients.busy_count() > 0 || self.faults.has_custom_faults() {
            return;
        }
        match self.ending {
            Ending::ReadUntilAgreed(wait) | Ending::ReadOnce(wait) if !wait.is_zero() => {
                self.phase = RunPhase::Quiet;
                self.out.print_progress(|| {
                    format!("waiting {} s before the final reads", wait.as_secs_f64())
                });
                self.pause_for(wait);
            }
            _ => self.begin_recovery(),
        }
    }

    fn begin_recovery(&mut self) {
        let now = self.out.now;
        let reads_once = self.linearizable || matches!(self.ending, Ending::ReadOnce(_));
        let restores = self.profile.changes_members && self.faults.changes_members();
        self.phase = RunPhase::Recovering(Box::new(RecoveryState {
            healed: now,
            stalled: 0,
            progress_timeout: self.progress_timeout,
            limit: now.saturating_add(self.progress_timeout),
            successful_requests: self.faults.successful_requests(),
            states: BTreeSet::new(),
            progress_extends_deadline: self.progress_extends_deadline,
            is_first_round: true,
            since: now,
            last_restart: now,
            obstacle: None,
            missing: None,
            readers: Vec::new(),
            overlapped_reads: Vec::new(),
            reads: FinalReads::new(self.clients.final_reads(), reads_once),
            stage: RecoveryStage::AwaitingLateRequests,
            partial: PartialRecovery::default(),
            rotation: None,
        }));
        if restores {
            self.pause_for(LATE_REQUEST_GRACE);
        } else {
            self.on_members_restored(None);
        }
    }

    fn recovery_state(&mut self) -> &mut RecoveryState {
        match &mut self.phase {
            RunPhase::Recovering(recovering) => recovering,
            phase => unreachable!("only called while recovering, not while {phase:?}"),
        }
    }

    /// Waits for `duration`, after which the current stage receives [`PhaseEvent::PauseOver`].
    fn pause_for(&mut self, duration: Duration) {
        self.pause = self.out.now + nanoseconds(duration);
    }

    fn enter_stage(&mut self, stage: RecoveryStage) {
        self.recovery_state().stage = stage;
        self.pause = u64::MAX;
    }

    /// Extends the recovery deadline if there was progress, and returns whether the deadline has
    /// passed.
    fn has_recovery_timed_out(&mut self, state: Option<u64>) -> bool {
        let (now, done) = (self.out.now, self.faults.successful_requests());
        let recovering = self.recovery_state();
        let is_new = state.is_some_and(|state| recovering.states.insert(state));
        // The transfers of a late rotation are repeated in every round.
        let has_new_success =
            done > recovering.successful_requests && recovering.rotation.is_none();
        let progress = is_new || has_new_success;
        recovering.successful_requests = done;
        if progress && recovering.progress_extends_deadline {
            recovering.extend_deadline(now);
        }
        now >= recovering.limit
    }

    fn on_recovery_event(&mut self, event: PhaseEvent) {
        match (self.recovery_state().stage, event) {
            (RecoveryStage::AwaitingLateRequests, PhaseEvent::PauseOver) => {
                self.restore_membership();
            }
            (RecoveryStage::Restoring, PhaseEvent::Ordered | PhaseEvent::Applied) => {
                self.check_membership(false);
            }
            (RecoveryStage::Restoring, PhaseEvent::PauseOver) => self.check_membership(true),
            (RecoveryStage::Settling { after, .. }, PhaseEvent::PauseOver) => {
                self.query_convergence(after);
            }
            (RecoveryStage::Settling { after, asked: true }, PhaseEvent::Settled(settled)) => {
                if let Some(missing) = self.on_convergence_result(settled) {
                    if after {
                        self.on_converged_after_reads(missing);
                    } else {
                        self.on_converged_before_reads(missing);
                    }
                }
            }
            (RecoveryStage::Leading(reader), PhaseEvent::Ordered | PhaseEvent::PauseOver) => {
                self.on_leader_transfer(reader);
            }
            (
                RecoveryStage::Reading { reader, index, is_waiting: false },
                PhaseEvent::Ended(_, outcome),
            ) => {
                self.on_read_result(reader, index, outcome);
            }
            (RecoveryStage::Reading { reader, index, is_waiting: true }, PhaseEvent::PauseOver) => {
                self.start_read(reader, index);
            }
            (RecoveryStage::Overlapping { has_failed }, PhaseEvent::Ended(client, outcome)) => {
                self.on_overlapped_read(client, outcome, has_failed);
            }
            (RecoveryStage::Overlapping { .. }, PhaseEvent::PauseOver) => {
                self.start_overlapped_reads();
            }
            (RecoveryStage::NextRound, PhaseEvent::PauseOver) => self.start_final_reader(0),
            (RecoveryStage::AwaitingLateWrites, PhaseEvent::PauseOver) => {
                self.read_again_for_late_writes();
            }
            (RecoveryStage::Converging { .. }, PhaseEvent::PauseOver) => {
                self.query_snapshot_convergence();
            }
            (RecoveryStage::Converging { asked: true }, PhaseEvent::Settled(settled)) => {
                if let Some(missing) = self.on_convergence_result(settled) {
                    self.finish_recovery(missing);
                }
            }
            (RecoveryStage::AwaitingRead { reader }, PhaseEvent::Ended(..))
            | (RecoveryStage::Surveying { reader }, PhaseEvent::PauseOver) => {
                self.query_survivors(reader);
            }
            (RecoveryStage::Explaining, PhaseEvent::Settled(settled)) => {
                self.on_reason_for_failed_read(settled);
            }
            _ => {}
        }
    }

    fn restore_membership(&mut self) {
        self.enter_stage(RecoveryStage::Restoring);
        self.faults.restore_membership(self.size, &mut self.out);
        self.check_membership(false);
    }

    /// Checks whether the cluster's membership has been restored, and tries again if not. A retry
    /// waits first, because a rejection may be immediate and would cause a busy loop.
    fn check_membership(&mut self, has_paused: bool) {
        if self.faults.rejects_repeated_requests() {
            return self.accept_membership_when_requests_end();
        }
        let has_recovery_timed_out = self.has_recovery_timed_out(None);
        self.pause = self.recovery_state().limit;
        if self.faults.is_membership_restored() {
            self.on_members_restored(None);
        } else if has_recovery_timed_out {
            let why = "the cluster's membership could not be restored".into();
            self.on_members_restored(Some(Unsettled { kind: Obstacle::Membership, why, state: 0 }));
        } else if self.faults.has_no_pending_requests() {
            if has_paused { self.restore_membership() } else { self.pause_for(POLL_INTERVAL) }
        }
    }

    /// Continues the recovery once every request has succeeded or timed out. A failed request
    /// proves nothing against a system that rejects repeated requests, so the time that it took
    /// does not count towards the recovery deadline.
    fn accept_membership_when_requests_end(&mut self) {
        if self.faults.has_no_pending_requests() {
            self.faults.leave_out_doubtful_members(&mut self.out);
            let now = self.out.now;
            self.recovery_state().extend_deadline(now);
            self.on_members_restored(None);
        }
    }

    fn on_members_restored(&mut self, missing: Option<Unsettled>) {
        self.recovery_state().missing = missing;
        if self.ending == Ending::NoReads {
            self.finish_recovery(None);
        } else if self.should_check_convergence() && !self.linearizable {
            // Wait for convergence first, because reads can agree by chance long before the
            // replicas do.
            self.query_convergence(false);
        } else {
            self.begin_final_reads();
        }
    }

    /// Returns whether to ask the cluster if its nodes have converged.
    fn should_check_convergence(&mut self) -> bool {
        let recovering = self.recovery_state();
        recovering.missing.is_none()
            && recovering.partial.given_up.is_none()
            && matches!(self.ending, Ending::ReadUntilAgreed(_))
    }

    fn query_convergence(&mut self, after: bool) {
        self.enter_stage(RecoveryStage::Settling { after, asked: true });
        self.out.push(Effect::Ask(Query::Settled { thorough: false }));
    }

    /// Handles a convergence result. Returns `Some(None)` on convergence, `Some(Some(reason))` on a
    /// timeout, and `None` to keep polling.
    fn on_convergence_result(
        &mut self,
        settled: Result<(), Unsettled>,
    ) -> Option<Option<Unsettled>> {
        self.recovery_state().obstacle = settled.as_ref().err().map(|it| it.why.clone());
        let Err(unsettled) = settled else { return Some(None) };
        if self.has_recovery_timed_out(Some(unsettled.state)) {
            return Some(Some(unsettled));
        }
        if let RecoveryStage::Settling { asked, .. } | RecoveryStage::Converging { asked } =
            &mut self.recovery_state().stage
        {
            *asked = false;
        }
        self.pause_for(POLL_INTERVAL);
        None
    }

    fn on_converged_before_reads(&mut self, missing: Option<Unsettled>) {
        let has_failed = missing.is_some();
        self.recovery_state().missing = missing;
        if has_failed && self.faults.is_live {
            self.query_survivors(0);
        } else {
            self.begin_final_reads();
        }
    }

    fn begin_final_reads(&mut self) {
        if self.clients.are_commands() {
            return self.start_final_reader(0);
        }
        let nodes = &self.faults.living_members() - &self.internal;
        let readers = nodes
            .into_iter()
            .map(|node| (self.clients.add_final_read_client(node, &mut self.out), node));
        let readers = readers.collect();
        self.out.record(fault_log::final_reads());
        let can_overlap = self.faults.is_live && !self.transfers_before_reads();
        let recovering = self.recovery_state();
        recovering.readers = readers;
        let is_healthy = recovering.missing.is_none() && recovering.partial.given_up.is_none();
        if can_overlap && is_healthy && recovering.reads.can_overlap() {
            recovering.overlapped_reads = vec![0; recovering.readers.len()];
            self.start_overlapped_reads();
        } else {
            self.start_final_reader(0);
        }
    }

    /// Starts the final reads of the reader at index `reader`, or ends the round after the last
    /// reader. During a [`rotation`], first transfers leadership to the reader's node.
    fn start_final_reader(&mut self, reader: usize) {
        if self.recovery_state().partial.given_up.is_some() {
            return self.start_surviving_reader(reader);
        }
        if reader >= self.recovery_state().readers.len() {
            self.finish_final_read_round();
        } else if self.transfers_before_reads() || self.recovery_state().rotation.is_some() {
            self.start_leader_transfer(reader);
        } else {
            self.start_read(reader, 0);
        }
    }

    fn start_read(&mut self, reader: usize, index: usize) {
        let recovering = self.recovery_state();
        let (client, node) = recovering.readers[reader];
        let index = index.max(recovering.overlapped_reads.get(reader).copied().unwrap_or(0));
        let Some(read) = recovering.reads.get(index).cloned() else {
            recovering.partial.fully_read.insert(node);
            return self.start_final_reader(reader + 1);
        };
        self.enter_stage(RecoveryStage::Reading { reader, index, is_waiting: false });
        self.clients.invoke_operation(client, read, &mut self.out);
    }

    fn on_read_result(&mut self, reader: usize, index: usize, outcome: Outcome) {
        let why = match outcome {
            Outcome::Ok(value) => {
                let now = self.out.now;
                let recovering = self.recovery_state();
                recovering.record_read(now, (reader, index), value);
                recovering.stage =
                    RecoveryStage::Reading { reader, index: index + 1, is_waiting: true };
                return self.pause_for(READ_GAP);
            }
            Outcome::Mismatch { found } => mismatch::error_code(found.as_ref()),
            Outcome::Fail(why) | Outcome::Info(why) => why,
        };
        let now = self.out.now;
        let node = self.recovery_state().readers[reader].1;
        let node = self.names.name_of(node);
        let recovering = self.recovery_state();
        recovering.obstacle =
            recovering.reads.get(index).map(|read| format!("{read} fails at {node}: {why}"));
        if now >= recovering.limit {
            recovering.partial.has_failed_reader = true;
            if recovering.partial.given_up.is_none() {
                let failed_read = recovering.obstacle.clone().map(|why| Unsettled {
                    kind: Obstacle::Unavailable,
                    why,
                    state: 0,
                });
                recovering.missing = recovering.missing.take().or(failed_read);
            }
            return self.start_final_reader(reader + 1);
        }
        self.recovery_state().stage = RecoveryStage::Reading { reader, index, is_waiting: true };
        self.pause_for(POLL_INTERVAL);
    }

    fn finish_final_read_round(&mut self) {
        let names = self.names.clone();
        let recovering = self.recovery_state();
        (recovering.is_first_round, recovering.obstacle) = (false, None);
        recovering.overlapped_reads.clear();
        if let Some(unsettled) = recovering.reads.end_round(&names) {
            if recovering.partial.given_up.is_some() {
                recovering.partial.reads_differ = true;
                return self.finish_recovery(None);
            }
            let has_recovery_timed_out = self.has_recovery_timed_out(Some(unsettled.state));
            let recovering = self.recovery_state();
            recovering.obstacle = Some(unsettled.why.clone());
            if has_recovery_timed_out {
                recovering.missing.get_or_insert(unsettled);
            }
            if recovering.missing.is_none() {
                recovering.stage = RecoveryStage::NextRound;
                return self.pause_for(POLL_INTERVAL);
            }
        }
        if !self.query_late_writes() {
            self.on_final_reads_complete();
        }
    }

    fn on_final_reads_complete(&mut self) {
        // A late rotation follows the checks for convergence.
        if self.should_check_convergence() && self.recovery_state().rotation.is_none() {
            self.query_convergence(true);
        } else {
            self.finish_recovery(None);
        }
    }

    fn on_converged_after_reads(&mut self, missing: Option<Unsettled>) {
        if missing.is_none() && !self.linearizable {
            self.query_snapshot_convergence();
        } else {
            self.finish_recovery(missing);
        }
    }

    /// Checks that the nodes agree in a consistent snapshot of the cluster, because momentary
    /// agreement may be coincidence.
    fn query_snapshot_convergence(&mut self) {
        self.enter_stage(RecoveryStage::Converging { asked: true });
        self.out.push(Effect::Ask(Query::Settled { thorough: true }));
    }

    fn finish_recovery(&mut self, missing: Option<Unsettled>) {
        let now = self.out.now;
        let recovering = self.recovery_state();
        recovering.missing = recovering.missing.take().or(missing);
        if self.query_reason_for_failed_read() || self.begin_late_rotation() {
            return;
        }
        self.record_partial_recovery();
        let futile_wait = self.late_writes.futile_wait();
        let recovering = self.recovery_state();
        let missing = recovering.missing.take();
        let has_recovered = missing.is_none() && recovering.partial.given_up.is_none();
        let took = recovering
            .rotation
            .as_ref()
            .map_or((now - recovering.healed).saturating_sub(futile_wait), |late| late.recovery_ns);
        let took_ms = has_recovered.then_some(took / 1_000_000);
        self.phase = RunPhase::Over;
        self.pause = u64::MAX;
        let recovered = || Recovery { took_ms, ..Recovery::default() };
        self.end_after_probe(missing.map_or_else(recovered, Recovery::failed));
    }
}
