//! The final reads of a live cluster that has not recovered.
//!
//! The nodes that still serve are read, so that a crash cannot hide lost writes. But a write that
//! they lack may be safe on a node that is down. The reads therefore show the final state only if
//! the store is linearizable, or if the cluster reports that these nodes must have every
//! acknowledged write. Otherwise the run is marked as interrupted, which leaves the guarantees about
//! the final state undecided.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::Node;

use super::{POLL_INTERVAL, RecoveryStage, RunPhase};
use crate::coordinator::effects::{Effect, Query};
use crate::coordinator::machine::Run;
use crate::events::fault_log;
use crate::operation::entry::nanoseconds;
use crate::results::obstacle::Obstacle;
use crate::system::Unsettled;
use crate::system::cluster_state::{Ending, Survivors};

/// Time that the surviving nodes get to catch up after a violation, which covers an election.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for which a failing read at a surviving node is retried.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// The state of a recovery that has failed or was given up.
#[derive(Debug, Default)]
pub(super) struct PartialRecovery {
    /// The obstacle at the time when the run stopped waiting because of a violation.
    pub(super) given_up: Option<String>,
    /// Whether the driver must ask the cluster for its survivors.
    needs_query: bool,
    survivors: Option<Survivors>,
    /// Whether the final reads began before the run stopped waiting.
    has_earlier_reads: bool,
    /// The nodes at which every final read has succeeded.
    pub(super) fully_read: BTreeSet<Node>,
    /// Whether a node's final reads were abandoned.
    pub(super) has_failed_reader: bool,
    /// Whether the last round of final reads had different results.
    pub(super) reads_differ: bool,
    /// Whether the cluster was asked why a final read failed.
    is_explained: bool,
}

impl Run {
    /// Stops waiting for recovery, because a violation is certain, and reads the surviving nodes.
    /// Returns `false` if that has already happened.
    pub(crate) fn stop_waiting_for_recovery(&mut self, now: u64) -> bool {
        self.out.now = now;
        let Some(obstacle) = self.recovery_blocker().map(|it| it.obstacle.to_owned()) else {
            return false;
        };
        let is_reading = self.clients.busy_count() > 0;
        let recovering = self.recovery_state();
        if recovering.partial.given_up.is_some() {
            return false;
        }
        recovering.partial.given_up = Some(obstacle);
        recovering.partial.has_earlier_reads = !recovering.readers.is_empty();
        (recovering.since, recovering.limit) = (now, now + nanoseconds(CATCH_UP_TIMEOUT));
        recovering.progress_timeout = nanoseconds(READ_TIMEOUT);
        recovering.progress_extends_deadline = false;
        match recovering.stage {
            // A client has one operation at a time, so wait for the pending read.
            RecoveryStage::Reading { reader, is_waiting: false, .. } => {
                self.enter_stage(RecoveryStage::AwaitingRead { reader });
            }
            RecoveryStage::Reading { reader, .. } | RecoveryStage::Leading(reader) => {
                self.query_survivors(reader);
            }
            RecoveryStage::Overlapping { .. } if is_reading => {}
            RecoveryStage::Overlapping { .. } => self.query_survivors(0),
            RecoveryStage::Surveying { .. } | RecoveryStage::Explaining => {}
            _ if recovering.partial.has_earlier_reads => self.finish_recovery(None),
            _ => self.query_survivors(0),
        }
        true
    }

    /// Asks which nodes still serve. The final reads then continue at the index `reader`.
    pub(super) fn query_survivors(&mut self, reader: usize) {
        self.enter_stage(RecoveryStage::Surveying { reader });
        self.recovery_state().partial.needs_query = true;
    }

    /// Returns the nodes to pass to [`Cluster::survivors`](crate::system::Cluster::survivors), if
    /// the run needs its result.
    pub(crate) fn take_survivor_query(&mut self) -> Option<BTreeSet<Node>> {
        let RunPhase::Recovering(recovering) = &mut self.phase else { return None };
        std::mem::take(&mut recovering.partial.needs_query).then(|| self.living_members())
    }

    /// Handles the response to the query from [`Run::take_survivor_query`].
    pub(crate) fn on_survivors(&mut self, now: u64, survivors: Option<Survivors>) {
        self.out.now = now;
        let RunPhase::Recovering(recovering) = &mut self.phase else { return };
        let RecoveryStage::Surveying { reader } = recovering.stage else { return };
        let is_catching_up =
            survivors.as_ref().is_some_and(|it| it.may_catch_up && !it.have_all_writes);
        recovering.partial.survivors = survivors;
        if is_catching_up && now < recovering.limit {
            self.pause_for(POLL_INTERVAL);
        } else if recovering.readers.is_empty() {
            self.begin_final_reads();
        } else {
            self.start_final_reader(reader);
        }
    }

    /// Starts the first reader from the index `reader` on whose node still serves.
    pub(super) fn start_surviving_reader(&mut self, reader: usize) {
        let now = self.out.now;
        let recovering = self.recovery_state();
        let survivors = recovering.partial.survivors.as_ref();
        let serves = |index: &usize| {
            survivors.is_none_or(|it| it.serving.contains(&recovering.readers[*index].1))
        };
        let Some(reader) = (reader..recovering.readers.len()).find(serves) else {
            return self.finish_final_read_round();
        };
        (recovering.since, recovering.limit) = (now, now + nanoseconds(READ_TIMEOUT));
        self.start_read(reader, 0);
    }

    fn can_query_live_nodes(&self) -> bool {
        self.faults.is_live && matches!(self.ending, Ending::ReadUntilAgreed(_))
    }

    /// Asks the cluster for its nodes' status if the recovery has failed only in a final read,
    /// whose error says little. Returns whether the run must wait for the response.
    pub(super) fn query_reason_for_failed_read(&mut self) -> bool {
        let can_ask = self.can_query_live_nodes();
        let recovering = self.recovery_state();
        let partial = &mut recovering.partial;
        let should_ask = can_ask
            && recovering.missing.is_some()
            && partial.has_failed_reader
            && partial.survivors.is_none()
            && !std::mem::replace(&mut partial.is_explained, true);
        if should_ask {
            self.enter_stage(RecoveryStage::Explaining);
            self.out.push(Effect::Ask(Query::Settled { thorough: false }));
        }
        should_ask
    }

    /// Ends the recovery with the cluster's reason, if that is lost data or quotes a node's log.
    pub(super) fn on_reason_for_failed_read(&mut self, settled: Result<(), Unsettled>) {
        if let Err(unsettled) = settled
            && !matches!(unsettled.kind, Obstacle::Unavailable | Obstacle::Disagreement)
        {
            self.recovery_state().missing = Some(unsettled);
        }
        self.finish_recovery(None);
    }

    /// Records what a failed or abandoned recovery has left undecided.
    pub(super) fn record_partial_recovery(&mut self) {
        let (members, is_linearizable) = (self.living_members(), self.linearizable);
        let RunPhase::Recovering(recovering) = &self.phase else { return };
        let partial = &recovering.partial;
        let have_all_writes = partial.survivors.as_ref().is_some_and(|it| it.have_all_writes);
        let was_read = !partial.fully_read.is_empty();
        // A serving node whose reads fail may be the only one that is not stale.
        let needs_every_read = partial.has_failed_reader && self.can_query_live_nodes();
        let is_missed = |node: &&Node| {
            if partial.survivors.as_ref().is_some_and(|it| !it.serving.contains(node)) {
                return !have_all_writes;
            }
            needs_every_read && !partial.fully_read.contains(node) && !self.internal.contains(node)
        };
        let finding = if let Some(obstacle) = &partial.given_up {
            let agree =
                !(partial.has_earlier_reads || partial.has_failed_reader || partial.reads_differ);
            let message =
                format!("the run did not wait for recovery after the violation: {obstacle}");
            match was_read && (is_linearizable || have_all_writes && agree) {
                true => Finding::new(FindingKind::Undecided, message).named("recovery"),
                false => Finding::new(FindingKind::Interrupted, message),
            }
        } else if !is_linearizable && let Some(node) = members.iter().find(is_missed) {
            let node = self.names.name_of(*node);
            let message = format!("{node} could not be read, and may have writes that others lack");
            Finding::new(FindingKind::Interrupted, message)
        } else {
            return;
        };
        self.out.record(fault_log::finding(&finding));
    }
}
