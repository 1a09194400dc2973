//! Lets every node lead during its final reads, because diverged replicas look identical while one
//! leader serves all reads.
//!
//! If a transfer can be repeated until it succeeds, it precedes each node's first final read. Any
//! other system, such as that of a store file, gets a *late rotation*: once it has recovered from a
//! fault, each node is briefly asked to lead, and is read again. A failure of those requests can
//! then neither delay the recovery, nor be caused by a node that is still starting.

use super::RecoveryStage;
use crate::coordinator::machine::Run;

/// Number of consecutive failed transfers after which a late rotation asks for no more.
const FAILURES_MAX: u8 = 2;

#[derive(Debug)]
pub(super) struct LateRotation {
    /// The time that the recovery had taken when the rotation began.
    pub(super) recovery_ns: u64,
    /// Number of successful requests when the latest transfer began.
    earlier_successes: u64,
    consecutive_failures: u8,
}

impl Run {
    /// Returns whether leadership is transferred to each node before its first final read.
    pub(super) fn transfers_before_reads(&self) -> bool {
        self.profile.hands_over && !self.faults.rejects_repeated_requests()
    }

    /// Begins a late rotation if one is due at the end of the recovery. Returns whether it did.
    pub(super) fn begin_late_rotation(&mut self) -> bool {
        let now = self.out.now;
        let is_wanted = self.profile.hands_over
            && !self.transfers_before_reads()
            && self.out.has_effective_fault;
        let futile_wait = self.late_writes.futile_wait();
        let recovering = self.recovery_state();
        let has_recovered = recovering.missing.is_none() && recovering.partial.given_up.is_none();
        let is_due = is_wanted
            && has_recovered
            && recovering.rotation.is_none()
            && recovering.readers.len() > 1
            && recovering.reads.can_repeat();
        if !is_due {
            return false;
        }
        recovering.rotation = Some(LateRotation {
            recovery_ns: (now - recovering.healed).saturating_sub(futile_wait),
            earlier_successes: 0,
            consecutive_failures: 0,
        });
        recovering.reads.repeat();
        // The rotation gets as much time as the recovery.
        (recovering.healed, recovering.since, recovering.is_first_round) = (now, now, true);
        recovering.extend_deadline(now);
        self.start_final_reader(0);
        true
    }

    /// Starts transferring leadership to the node of the final reader at index `reader`.
    pub(super) fn start_leader_transfer(&mut self, reader: usize) {
        let successes = self.faults.successful_requests();
        let recovering = self.recovery_state();
        let (_, node) = recovering.readers[reader];
        if let Some(rotation) = &mut recovering.rotation {
            if rotation.consecutive_failures >= FAILURES_MAX {
                return self.continue_without_transfer(reader);
            }
            rotation.earlier_successes = successes;
        }
        self.enter_stage(RecoveryStage::Leading(reader));
        self.pause = self.recovery_state().limit;
        self.faults.transfer_leadership(node, &mut self.out);
    }

    /// Starts the reads of `reader` if the transfer to its node has ended.
    pub(super) fn on_leader_transfer(&mut self, reader: usize) {
        let (now, successes) = (self.out.now, self.faults.successful_requests());
        if !self.faults.has_no_pending_requests() && now < self.recovery_state().limit {
            return;
        }
        let recovering = self.recovery_state();
        let Some(rotation) = &mut recovering.rotation else { return self.start_read(reader, 0) };
        let has_succeeded = successes > rotation.earlier_successes;
        rotation.consecutive_failures =
            if has_succeeded { 0 } else { rotation.consecutive_failures + 1 };
        if recovering.is_first_round {
            recovering.extend_deadline(now);
        }
        if has_succeeded {
            self.start_read(reader, 0);
        } else {
            self.continue_without_transfer(reader);
        }
    }

    /// Continues a late rotation in which the node of `reader` does not lead. Reading that node
    /// again is of use only if the nodes' results are compared.
    fn continue_without_transfer(&mut self, reader: usize) {
        if self.linearizable {
            self.start_final_reader(reader + 1);
        } else {
            self.start_read(reader, 0);
        }
    }
}
