//! Tests a cache that is shared by real tasks, in a plain `#[tokio::test]`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::{Recorder, SequentialModel};
use tokio::sync::Mutex;
use tokio::time::timeout;

/// Model of one cache entry. Keys are independent, so each is checked separately.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Entry(Option<u32>);

#[derive(Clone, Debug, PartialEq)]
enum Op {
    Get(&'static str),
    Put(&'static str, u32),
}

impl SequentialModel for Entry {
    type Op = Op;
    /// The value before the operation.
    type Ret = Option<u32>;

    fn step(&self, op: &Op, ret: Option<&Option<u32>>) -> Vec<Entry> {
        let next = match op {
            Op::Get(_) => self.clone(),
            Op::Put(_, value) => Entry(Some(*value)),
        };
        if ret.is_none_or(|ret| *ret == self.0) { vec![next] } else { vec![] }
    }

    fn key(op: &Op) -> Option<String> {
        let (Op::Get(key) | Op::Put(key, _)) = op;
        Some((*key).to_owned())
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Op::Get(_))
    }
}

/// The system under test.
#[derive(Default)]
struct Cache(Mutex<HashMap<&'static str, u32>>);

impl Cache {
    async fn call(&self, op: Op) -> Option<u32> {
        tokio::task::yield_now().await;
        let mut entries = self.0.lock().await;
        match op {
            Op::Get(key) => entries.get(key).copied(),
            Op::Put(key, value) => entries.insert(key, value),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_cache_is_linearizable() {
    let (cache, recorder) = (Arc::new(Cache::default()), Recorder::new());
    let tasks = (0..4).map(|id| {
        let (cache, client) = (cache.clone(), recorder.client(id));
        tokio::spawn(async move {
            for round in 0..100 {
                let key = ["x", "y"][round % 2];
                let value = 1000 * id as u32 + round as u32;
                let op = if round % 3 == 0 { Op::Put(key, value) } else { Op::Get(key) };
                let call = client.invoke(op.clone());
                // On a timeout, dropping `call` records the operation as indeterminate.
                if let Ok(found) = timeout(Duration::from_secs(1), cache.call(op)).await {
                    call.ok(found);
                }
            }
        })
    });
    for task in tasks.collect::<Vec<_>>() {
        task.await.unwrap();
    }
    recorder.assert_linearizable(&Entry::default());
}
