//! Delete workload: registers that are occasionally deleted. A deleted value must never reappear,
//! even after its tombstone is purged.
//!
//! A delete is checked as a write of nil. Each key is used less often than in `register`, so the
//! store has time to garbage-collect it between uses.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use super::register::{self, RegisterGenerator};
use crate::operation::{Operation, Outcome};
use crate::workload::keys::Keys;
use crate::workload::{Generator, Workload};

/// The `delete` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "delete",
    summary: "reads, writes, compare-and-sets and deletes of registers",
    generator: || Box::new(DeleteGenerator { register: RegisterGenerator::new(Keys::new(8, 60)) }),
    ..register::WORKLOAD
};

/// Generates register operations, and turns a quarter of them into deletes.
#[derive(Debug)]
struct DeleteGenerator {
    register: RegisterGenerator,
}

impl Generator for DeleteGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        let operation = self.register.next(rng);
        if rng.random_range(0..100) < 25 {
            return Operation { f: "write".into(), value: Value::Nil, ..operation };
        }
        operation
    }

    fn observe(&mut self, operation: &Operation, outcome: &Outcome) {
        self.register.observe(operation, outcome);
    }

    fn keys_mut(&mut self) -> Option<&mut Keys> {
        self.register.keys_mut()
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn keys_are_written_read_and_deleted() {
        let mut generator = (WORKLOAD.generator)();
        let mut rng = ChaCha8Rng::seed_from_u64(7);
        let mut deletes = 0;
        for _ in 0..1_000 {
            let operation = generator.next(&mut rng);
            deletes += usize::from(!operation.is_read() && operation.value.is_nil());
            generator.observe(&operation, &Outcome::Ok(operation.value.clone()));
        }
        assert!((200..300).contains(&deletes), "{deletes} deletes");
    }
}
