//! Tests a lock-free pool of numbers under shuttle, with 1,000 random thread schedules.

use rashomon_checker::{Recorder, SequentialModel};
use shuttle::sync::Arc;
use shuttle::sync::atomic::{AtomicU8, Ordering};
use shuttle::thread;

/// Bit set of the free numbers. The model is nondeterministic: `Take` may return any of them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct FreeNumbers(u8);

#[derive(Clone, Debug, PartialEq)]
enum Op {
    Take,
    Release(u8),
}

impl SequentialModel for FreeNumbers {
    type Op = Op;
    /// The number that was taken, if one was free.
    type Ret = Option<u8>;

    fn step(&self, op: &Op, ret: Option<&Option<u8>>) -> Vec<FreeNumbers> {
        let mut after: Vec<(Option<u8>, FreeNumbers)> = Vec::new();
        match op {
            Op::Release(number) => after.push((None, FreeNumbers(self.0 | 1 << number))),
            Op::Take if self.0 == 0 => after.push((None, FreeNumbers(0))),
            Op::Take => {
                let free = (0..8).filter(|number| self.0 & 1 << number != 0);
                after.extend(
                    free.map(|number| (Some(number), FreeNumbers(self.0 & !(1 << number)))),
                );
            }
        }
        after.retain(|(returned, _)| ret.is_none_or(|ret| ret == returned));
        after.into_iter().map(|(_, state)| state).collect()
    }
}

/// The system under test.
struct Pool(AtomicU8);

impl Pool {
    fn take(&self) -> Option<u8> {
        let mut free = self.0.load(Ordering::Acquire);
        while free != 0 {
            let number = free.trailing_zeros() as u8;
            let rest = free & !(1 << number);
            match self.0.compare_exchange(free, rest, Ordering::AcqRel, Ordering::Acquire) {
                Ok(_) => return Some(number),
                Err(now) => free = now,
            }
        }
        None
    }

    fn release(&self, number: u8) {
        self.0.fetch_or(1 << number, Ordering::AcqRel);
    }
}

#[test]
fn the_pool_is_linearizable() {
    let test = || {
        let (pool, recorder) = (Arc::new(Pool(AtomicU8::new(0b11))), Recorder::new());
        let threads = [0, 1, 2].map(|id| {
            let (pool, client) = (pool.clone(), recorder.client(id));
            thread::spawn(move || {
                for _ in 0..3 {
                    let call = client.invoke(Op::Take);
                    let taken = pool.take();
                    call.ok(taken);
                    if let Some(number) = taken {
                        let call = client.invoke(Op::Release(number));
                        pool.release(number);
                        call.ok(None);
                    }
                }
            })
        });
        for thread in threads {
            thread.join().unwrap();
        }
        recorder.assert_linearizable(&FreeNumbers(0b11));
    };
    shuttle::check_random(test, 1000);
}
