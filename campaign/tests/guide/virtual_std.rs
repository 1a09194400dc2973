//! Tests the clocks and random numbers that `virtual_std!` gives to nodes, and to nothing else.

use std::collections::{BTreeMap, HashSet};
use std::process::Command;
use std::sync::{Arc, Condvar, LazyLock, Mutex, Once};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use rashomon::prelude::*;

use crate::failure;

const CHECKS_CLOCKS: u8 = 0;
const RECORDS_RANDOM_NUMBERS: u8 = 1;
const HAS_A_LEASE: u8 = 2;
const USES_OTHER_CLOCKS: u8 = 3;

/// What the nodes have got from each source of randomness.
static RANDOM: Mutex<Vec<[String; 3]>> = Mutex::new(Vec::new());

/// A store whose node n1 has the only counter that clients should see.
struct Counter<const KIND: u8> {
    node: Node,
    count: Arc<Mutex<BTreeMap<String, i64>>>,
    started: Instant,
}

async fn check_clocks() {
    let (first, first_wall) = (Instant::now(), SystemTime::now());
    let mut latest_wall = first_wall;
    loop {
        tokio::time::sleep(Duration::from_millis(7)).await;
        assert_eq!(Instant::now(), tokio::time::Instant::now().into_std());
        let wall = SystemTime::now();
        assert!(latest_wall < wall && wall < SystemTime::now());
        latest_wall = wall;
        let drift = wall.duration_since(first_wall).unwrap().abs_diff(first.elapsed());
        assert!(drift < Duration::from_micros(100), "{drift:?}");
        let before = Instant::now();
        let in_blocking_work = tokio::task::spawn_blocking(Instant::now).await.unwrap();
        assert!((before..=Instant::now()).contains(&in_blocking_work));
        let before = SystemTime::now();
        let in_blocking_work = tokio::task::spawn_blocking(SystemTime::now).await.unwrap();
        assert!(before < in_blocking_work && in_blocking_work < SystemTime::now());
    }
}

/// Waits for a thread that takes a little real time, and checks that the wait does not end early.
fn wait_for_a_thread() {
    let (is_done, changed) = (Mutex::new(false), Condvar::new());
    thread::scope(|scope| {
        let guard = is_done.lock().unwrap();
        scope.spawn(|| {
            let start = Instant::now();
            thread::sleep(Duration::from_millis(20));
            assert!(start.elapsed() >= Duration::from_millis(20), "a store's thread has real time");
            *is_done.lock().unwrap() = true;
            changed.notify_one();
        });
        assert!(!changed.wait_timeout(guard, Duration::from_secs(15)).unwrap().1.timed_out());
    });
}

/// Does what fails if virtual clocks stand still, or disagree with those that are not replaced.
async fn use_other_clocks(setup: &Setup) {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    let file = setup.data.join("snapshot");
    std::fs::write(&file, "x").unwrap();
    assert!(file.metadata().unwrap().modified().unwrap().elapsed().is_ok());
    let before = START.elapsed();
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert!(START.elapsed() > before);
    let (calibration, mut wall) = (Instant::now(), SystemTime::now());
    while calibration.elapsed() < Duration::from_millis(2) {
        let earlier = std::mem::replace(&mut wall, SystemTime::now());
        assert!(earlier <= wall);
    }
}

fn random_numbers() -> [String; 3] {
    // Like the keys of `ahash`, this is drawn only in the first run of a process.
    static KEYS: Once = Once::new();
    KEYS.call_once(|| old_getrandom::getrandom(&mut [0; 64]).unwrap());
    // The crate `getrandom` 0.2, and so `rand` 0.8, makes the system call itself.
    let mut old = [0; 8];
    old_getrandom::getrandom(&mut old).unwrap();
    let order: HashSet<u32> = (0..32).collect();
    [rand::random::<u64>().to_string(), format!("{old:?}"), format!("{order:?}")]
}

impl<const KIND: u8> Embedded for Counter<KIND> {
    const NAME: &str = "counter";
    const FUNCTIONS: &[&str] = &["read", "increment"];
    const HAS_LEADER: bool = false;

    async fn start(setup: Setup) -> Result<Self, StartError> {
        match KIND {
            CHECKS_CLOCKS => {
                wait_for_a_thread();
                tokio::spawn(check_clocks());
            }
            RECORDS_RANDOM_NUMBERS => RANDOM.lock().unwrap().push(random_numbers()),
            USES_OTHER_CLOCKS => use_other_clocks(&setup).await,
            _ => {}
        }
        Ok(Counter { node: setup.node, count: setup.disk("count"), started: Instant::now() })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        let has_taken_over = KIND == HAS_A_LEASE && self.started.elapsed().as_secs() >= 60;
        if self.node != Node(1) && !has_taken_over {
            return Attempt::Elsewhere { leader: Some(Node(1)), why: "a backup".into() };
        }
        let mut counts = self.count.lock().unwrap();
        let count = counts.entry(operation.key_name()).or_default();
        *count += operation.value.as_int().unwrap_or(0);
        Attempt::Done(if operation.is_read() {
            Value::Int(*count)
        } else {
            operation.value.clone()
        })
    }
}

fn simulated<const KIND: u8>(seed: u64) -> Test<Counter<KIND>> {
    let test = Test::new().simulated().seeds(seed..=seed).time_limit(Duration::from_secs(2));
    test.options("--rate 50 --schedule 'at 500ms pause n1 for 300ms; at 1s kill n1 for 100ms'")
}

#[test]
fn the_standard_clocks_of_a_node_agree_with_tokio_through_pauses_and_restarts() {
    simulated::<CHECKS_CLOCKS>(1).run();
}

#[test]
fn the_standard_clocks_agree_with_files_and_statics_and_let_a_spin_end() {
    let real = Test::<Counter<USES_OTHER_CLOCKS>>::new().seeds(1..=1);
    real.options("--time-limit 1s --rate 50 --nemesis none").run();
    simulated::<USES_OTHER_CLOCKS>(1).run();
}

#[test]
fn random_numbers_depend_only_on_the_seed() {
    let of_seed = |seed| {
        simulated::<RECORDS_RANDOM_NUMBERS>(seed).run();
        std::mem::take(&mut *RANDOM.lock().unwrap())
    };
    let [first, other, again] = [1, 2, 1].map(of_seed);
    assert_eq!(first, again);
    for source in 0..3 {
        let values: HashSet<_> = first.iter().chain(&other).map(|all| &all[source]).collect();
        assert_eq!(values.len(), first.len() + other.len(), "source {source}");
    }
}

/// The command of a failure repeats its run as the first of a new process.
#[test]
fn the_first_run_of_a_process_has_the_same_random_numbers() {
    let mut alone = Command::new(std::env::current_exe().unwrap());
    alone.args(["--exact", "virtual_std::random_numbers_depend_only_on_the_seed"]);
    let output = String::from_utf8(alone.output().unwrap().stdout).unwrap();
    assert!(output.contains("1 passed"), "{output}");
}

#[test]
fn a_lease_on_the_standard_clock_expires_in_virtual_time() {
    let test = simulated::<HAS_A_LEASE>(1).time_limit(Duration::from_secs(80));
    let message = failure(test.options("--once --rate 5 --roam"));
    assert!(message.starts_with("VIOLATION"), "{message}");
}

#[test]
fn other_threads_keep_the_real_clocks_and_random_numbers() {
    let (start, wall) = (Instant::now(), SystemTime::now());
    thread::sleep(Duration::from_millis(5));
    assert!(start.elapsed().min(wall.elapsed().unwrap()) >= Duration::from_millis(5));
    let [one, other] = [(); 2].map(|()| thread::spawn(random_numbers).join().unwrap());
    assert!(one.iter().zip(&other).all(|(one, other)| one != other));
}
