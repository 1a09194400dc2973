use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread;

use rashomon_checker::{Recorder, SequentialModel};

/// The system under test: a number on two replicas.
#[derive(Default)]
struct Store([AtomicU64; 2]);

impl Store {
    fn write(&self, value: u64) {
        self.0[0].store(value, SeqCst);
        self.0[1].store(value, SeqCst);
    }

    fn read(&self) -> u64 {
        self.0[0].load(SeqCst)
    }
}

/// The sequential specification. Each value of this type is a state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Number(u64);

#[derive(Clone, Debug, PartialEq)]
enum Op {
    Read,
    Write(u64),
}

impl SequentialModel for Number {
    type Op = Op;
    type Ret = u64;

    /// Returns the possible states after `op` returned `ret`; empty if that result is illegal.
    fn step(&self, op: &Op, ret: Option<&u64>) -> Vec<Number> {
        let next = match op {
            Op::Read => self.0,
            Op::Write(value) => *value,
        };
        if ret.is_none_or(|ret| *ret == next) { vec![Number(next)] } else { vec![] }
    }
}

#[test]
fn the_store_is_linearizable() {
    let (store, recorder) = (Store::default(), Recorder::new());
    thread::scope(|scope| {
        for id in 0..3 {
            let (store, client) = (&store, recorder.client(id));
            scope.spawn(move || {
                for round in 1..=20 {
                    let value = 100 * id + round;
                    let call = client.invoke(Op::Write(value));
                    store.write(value);
                    call.ok(value);

                    let call = client.invoke(Op::Read);
                    let value = store.read();
                    call.ok(value);
                }
            });
        }
    });
    recorder.assert_linearizable(&Number(0));
}
