//! Queue workload: clients enqueue unique messages and dequeue them. The queue is drained at the
//! end.
//!
//! Every acknowledged message must eventually be dequeued, as in Jepsen's queue test (Kingsbury,
//! "Jepsen: RabbitMQ", 2014). The queue is kept short because draining takes time per message, but
//! rarely empty because only queued messages can be lost.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use crate::operation::{Operation, Outcome};
use crate::workload::{Generator, Reads, Workload, nil};

/// The `queue` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "queue",
    summary: "messages that are put into a queue and taken out",
    model: "total-queue",
    functions: &["enqueue", "dequeue", "drain"],
    reads: Reads::Whole("drain"),
    initial: nil,
    generator: || Box::new(QueueGenerator { length: 0, next_message: 1 }),
};

/// Target number of messages in the queue.
const TARGET_LENGTH: i64 = 30;

/// Generates dequeues, and enqueues of the messages `1`, `2`, …
#[derive(Debug)]
struct QueueGenerator {
    /// Queue length, estimated from the outcomes so far.
    length: i64,
    next_message: i64,
}

impl Generator for QueueGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        let dequeues = if self.length > TARGET_LENGTH { 0.7 } else { 0.3 };
        if rng.random_bool(dequeues) {
            return Operation::keyless("dequeue", Value::Nil);
        }
        self.next_message += 1;
        Operation::keyless("enqueue", Value::Int(self.next_message - 1))
    }

    fn observe(&mut self, operation: &Operation, outcome: &Outcome) {
        match (&*operation.f, outcome) {
            // An indeterminate enqueue may have succeeded.
            ("enqueue", Outcome::Ok(_) | Outcome::Info(_)) => self.length += 1,
            ("dequeue", Outcome::Ok(Value::Nil)) => self.length = 0,
            ("dequeue", Outcome::Ok(_)) => self.length -= 1,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn the_queue_stays_short_and_is_seldom_empty() {
        let mut generator = (WORKLOAD.generator)();
        let mut rng = ChaCha8Rng::seed_from_u64(7);
        let (mut queue, mut empty) = (std::collections::VecDeque::new(), 0);
        for _ in 0..2_000 {
            let operation = generator.next(&mut rng);
            let answer = match &*operation.f {
                "enqueue" => {
                    queue.push_back(operation.value.clone());
                    operation.value.clone()
                }
                _ => queue.pop_front().unwrap_or(Value::Nil),
            };
            empty += usize::from(answer.is_nil());
            generator.observe(&operation, &Outcome::Ok(answer));
            assert!(queue.len() < 100, "{} messages", queue.len());
        }
        assert!(empty < 50, "found empty {empty} times");
    }
}
