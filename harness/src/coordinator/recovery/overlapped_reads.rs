//! Speeds up the first round of a live run's final reads, by reading at all nodes at once.
//!
//! Each node stays one key behind the previous node. The reads of one key are then still ordered in
//! real time, which the checker needs to tell diverged replicas from a late write. After any
//! failure, the remaining reads are made one at a time, with retries.

use super::{READ_GAP, RecoveryStage};
use crate::coordinator::machine::Run;
use crate::operation::Outcome;

impl Run {
    /// Starts the next read at every node that may go on.
    pub(super) fn start_overlapped_reads(&mut self) {
        let recovering = self.recovery_state();
        let done = &recovering.overlapped_reads;
        let may_go_on = |reader: &usize| *reader == 0 || done[*reader] < done[reader - 1];
        let next = |reader: usize| {
            Some((recovering.readers[reader].0, recovering.reads.get(done[reader])?.clone()))
        };
        let reads = Vec::from_iter((0..done.len()).filter(may_go_on).filter_map(next));
        if reads.is_empty() {
            return self.start_final_reader(0);
        }
        self.enter_stage(RecoveryStage::Overlapping { has_failed: false });
        for (client, read) in reads {
            self.clients.invoke_operation(client, read, &mut self.out);
        }
    }

    /// Handles the result of a read by `client`. `has_failed` is set if an earlier read has failed.
    pub(super) fn on_overlapped_read(&mut self, client: usize, outcome: Outcome, has_failed: bool) {
        let (now, is_last) = (self.out.now, self.clients.busy_count() == 0);
        let has_failed = has_failed || !matches!(outcome, Outcome::Ok(_));
        let recovering = self.recovery_state();
        let reader = recovering.readers.iter().position(|it| it.0 == client);
        if let (Some(reader), Outcome::Ok(value)) = (reader, outcome) {
            recovering.record_read(now, (reader, recovering.overlapped_reads[reader]), value);
            recovering.overlapped_reads[reader] += 1;
        }
        recovering.stage = RecoveryStage::Overlapping { has_failed };
        match is_last {
            false => {}
            true if recovering.partial.given_up.is_some() => self.query_survivors(0),
            true if has_failed => self.start_final_reader(0),
            true => self.pause_for(READ_GAP),
        }
    }
}
