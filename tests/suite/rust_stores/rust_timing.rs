//! Tests what a Rust test has for bugs that need exact timing: applied entries, unsynced writes, faults on
//! one kind of message, waits for log lines, and the majority during a change of members.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rashomon::prelude::*;
use tokio::time::{Instant, sleep};

use super::rust_tests::{assert_fails, failure_in, files_named};
use crate::support::TestDir;

const CORRECT: u8 = 0;
const APPLIES_ANOTHER_ENTRY: u8 = 1;
const APPLIES_AGAIN: u8 = 2;
const ACKNOWLEDGES_BEFORE_SYNC: u8 = 3;
/// Records in [`RECOVERED`] what its crashes have left of a list of numbers.
const COUNTS_ON_DISK: u8 = 4;
/// Panics if pings arrive one by one, but no votes for 200 ms.
const NEEDS_VOTES: u8 = 5;
/// Loses its values if n1 loses a call that it makes just after a log line.
const FRAGILE_AFTER_LINE: u8 = 6;
/// The same, with a further log line.
const FRAGILE_AND_TALKATIVE: u8 = 7;
/// Serves nothing from the start of an `add` until it has reached all founders.
const ADDS_WITH_ALL: u8 = 8;
/// Never finishes an `add`, but serves meanwhile.
const NEVER_ADDS: u8 = 9;
const PANICS_UNDER_LOCK: u8 = 10;
/// Like [`FRAGILE_AFTER_LINE`], at other times in each run.
const FRAGILE_AT_RANDOM: u8 = 11;

/// The numbers that were synced and written before each crash, and that were found after it.
static RECOVERED: Mutex<Vec<[u64; 3]>> = Mutex::new(Vec::new());

/// A store whose node n1 has all values. Every node applies an entry, and n1 sends a ping and a vote to n2,
/// every 10 ms.
struct Primary<const KIND: u8> {
    setup: Setup,
    values: BufferedDisk<BTreeMap<String, Value>>,
    pings_without_vote: AtomicU64,
    last_ping: Mutex<Instant>,
    changes: Arc<tokio::sync::RwLock<()>>,
}

async fn apply_entries<const KIND: u8>(node: Node, log: AppliedLog) {
    for position in 1.. {
        sleep(Duration::from_millis(10 + u64::from(node.0))).await;
        match (KIND, node.0, position) {
            (APPLIES_ANOTHER_ENTRY, 3, 40..) => log.record(position, ("write", position + 1)),
            (APPLIES_AGAIN, 2, 40) => log.record(38, ("write", 38_u64)),
            _ => log.record(position, ("write", position)),
        }
    }
}

async fn count_on_disk(setup: Setup) {
    let numbers = setup.buffered_disk::<Vec<u64>>("numbers");
    let [synced, written] = ["synced", "written"].map(|name| setup.disk::<AtomicU64>(name));
    let found = numbers.read(Vec::clone);
    let count = found.len() as u64;
    assert!(found.into_iter().eq(1..=count), "a crash keeps the first writes");
    RECOVERED.lock().unwrap().push([synced.load(Relaxed), written.load(Relaxed), count]);
    let mut sync = None;
    for number in count + 1.. {
        numbers.write(move |numbers| numbers.push(number));
        written.store(number, Relaxed);
        // A sync covers the writes before its call, however late it is awaited.
        if number % 10 == 0
            && let Some((covered, earlier)) = sync.replace((number, numbers.sync()))
        {
            earlier.await;
            synced.store(covered, Relaxed);
        }
        sleep(Duration::from_millis(1)).await;
    }
}

async fn send_messages<const KIND: u8>(network: Network<Primary<KIND>>) {
    loop {
        sleep(Duration::from_millis(10)).await;
        network.kind("vote").send(Node(2), |peer| peer.pings_without_vote.store(0, Relaxed));
        let ping = async |peer: Arc<Primary<KIND>>| {
            let now = Instant::now();
            // The end of a `hold` delivers many pings at once, perhaps before the votes.
            let previous = std::mem::replace(&mut *peer.last_ping.lock().unwrap(), now);
            let is_alone = now - previous >= Duration::from_millis(5);
            let pings = peer.pings_without_vote.fetch_add(is_alone.into(), Relaxed);
            assert!(KIND != NEEDS_VOTES || pings < 20, "n2 hears no votes");
        };
        tokio::spawn({
            let network = network.clone();
            async move { network.call(Node(2), ping).await }
        });
    }
}

async fn hand_over_regularly<const KIND: u8>(
    network: Network<Primary<KIND>>,
    values: BufferedDisk<BTreeMap<String, Value>>,
) {
    static RUNS: AtomicU64 = AtomicU64::new(0);
    if KIND == FRAGILE_AT_RANDOM {
        sleep(Duration::from_millis(7 * (RUNS.fetch_add(1, Relaxed) % 10))).await;
    }
    loop {
        sleep(Duration::from_millis(40)).await;
        if KIND == FRAGILE_AND_TALKATIVE {
            tracing::info!("about to hand over");
        }
        sleep(Duration::from_millis(31)).await;
        tracing::info!("handing over");
        let call = network.call(Node(3), async |_| sleep(Duration::from_millis(2)).await);
        if call.await.is_err() {
            values.write(BTreeMap::clear);
        }
    }
}

impl<const KIND: u8> Embedded for Primary<KIND> {
    const NAME: &str = "primary";
    const FUNCTIONS: &[&str] = &["read", "write"];
    const HAS_LEADER: bool = matches!(KIND, ADDS_WITH_ALL | NEVER_ADDS);
    const SURVIVES_MINORITY: bool = Self::HAS_LEADER;
    const ADMIN_ACTIONS: &[&str] = if Self::HAS_LEADER { &["add", "remove"] } else { &[] };

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let values = setup.buffered_disk("values");
        tokio::spawn(apply_entries::<KIND>(setup.node, setup.applied_log()));
        if setup.node == Node(1) {
            tokio::spawn(send_messages::<KIND>(setup.network()));
            if KIND == COUNTS_ON_DISK {
                tokio::spawn(count_on_disk(setup.clone()));
            } else if matches!(KIND, FRAGILE_AFTER_LINE | FRAGILE_AND_TALKATIVE | FRAGILE_AT_RANDOM)
            {
                tokio::spawn(hand_over_regularly::<KIND>(setup.network(), values.clone()));
            }
        }
        let (changes, last_ping) = (Arc::default(), Mutex::new(Instant::now()));
        Ok(Primary { setup, values, pings_without_vote: AtomicU64::new(0), last_ping, changes })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        if self.setup.node != Node(1) {
            return Attempt::Elsewhere { leader: Some(Node(1)), why: "a backup".into() };
        }
        if KIND == PANICS_UNDER_LOCK {
            let operations = self.setup.disk::<Mutex<u64>>("operations");
            let mut count = operations.lock().unwrap();
            *count += 1;
            assert!(*count < 20, "n1 and n2 differ in their logs");
        }
        drop(self.changes.read().await);
        let (key, value) = (operation.key_name(), operation.value.clone());
        let result = if operation.is_read() {
            self.values.read(|values| values.get(&key).cloned().unwrap_or_default())
        } else {
            self.values.write(move |values| values.insert(key, value));
            operation.value.clone()
        };
        let sync = self.values.sync();
        if KIND == ACKNOWLEDGES_BEFORE_SYNC {
            tokio::spawn(sync);
        } else {
            sync.await;
        }
        Attempt::Done(result)
    }

    fn leads(&self) -> Option<u64> {
        (self.setup.node == Node(1)).then_some(1)
    }

    async fn admin(&self, _action: &str, _node: Node) -> Result<(), StartError> {
        let _change = match KIND {
            ADDS_WITH_ALL => self.changes.write().await,
            _ => return Err("not now".into()),
        };
        sleep(Duration::from_millis(20)).await;
        for node in self.setup.initial_members() {
            while self.setup.network::<Self>().call(node, async |_| ()).await.is_err() {}
        }
        Ok(())
    }
}

fn seeds<E: Embedded>(seconds: u64) -> Test<E> {
    let test = Test::new().simulated().time_limit(Duration::from_secs(seconds));
    test.options("--without-virtual-std --rate 100")
}

fn once<E: Embedded>(seconds: u64, schedule: &str) -> Test<E> {
    seeds(seconds).options(&format!("--once --seed 1 --schedule '{schedule}'"))
}

/// Returns a schedule that kills n1 again and again.
const KILLS: &str = "then wait 60ms±30ms; then kill n1 for 1ms; then repeat 30 times";

#[test]
fn nodes_that_apply_the_same_entries_pass_although_they_start_again_from_the_first() {
    once::<Primary<CORRECT>>(2, KILLS).run();
}

#[test]
fn the_first_entry_that_differs_is_shown_with_both_digests() {
    let shown = r#"n3 has ("write", 41) at position 40, but n1 had ("write", 40) there"#;
    let test = once::<Primary<APPLIES_ANOTHER_ENTRY>>(1, "at 0.9s kill n2 for 1ms");
    let message = assert_fails(test, "VIOLATION", &[shown, "applied entries differ"]);
    assert!(!message.contains("position 41"), "{message}");
}

#[test]
fn a_position_that_goes_back_without_a_restart_is_a_violation() {
    let test = once::<Primary<APPLIES_AGAIN>>(1, "at 0.9s kill n3 for 1ms");
    assert_fails(test, "VIOLATION", &["n2 applied position 38 after 39, without a restart"]);
}

#[test]
fn a_store_that_acknowledges_before_its_sync_loses_writes() {
    let test = once::<Primary<ACKNOWLEDGES_BEFORE_SYNC>>(2, KILLS).options("--rate 500");
    assert_fails(test, "VIOLATION", &[]);
}

#[test]
fn a_crash_keeps_what_is_synced_and_any_number_of_the_next_writes() {
    once::<Primary<COUNTS_ON_DISK>>(2, KILLS).run();
    let crashes = RECOVERED.lock().unwrap().split_off(1);
    assert!(crashes.len() >= 20, "{crashes:?}");
    let count = |test: fn(u64, u64, u64) -> bool| {
        crashes.iter().filter(|[synced, written, found]| test(*synced, *written, *found)).count()
    };
    assert_eq!(count(|synced, written, found| found < synced || found > written), 0, "{crashes:?}");
    assert!(count(|synced, written, found| found == synced && synced < written) > 0, "{crashes:?}");
    assert!(count(|synced, written, found| synced < found && found < written) > 0, "{crashes:?}");
}

#[test]
fn a_fault_on_one_kind_lets_the_others_through() {
    let during =
        |fault: &str| once::<Primary<NEEDS_VOTES>>(1, &format!("at 0.1s {fault} for 0.5s"));
    assert_fails(during("drop vote on n1 -> rest"), "VIOLATION", &["n2 hears no votes"]);
    during("cut n1 -> rest").run();
}

#[test]
fn a_kind_that_was_never_sent_is_unknown_and_the_others_are_listed() {
    let test =
        once::<Primary<CORRECT>>(1, "at 0.1s kill n3 for 1ms; at 0.2s drop voet on n1 | rest");
    let kinds = format!("the schedule's kind voet; they sent vote, {}:", file!());
    assert_fails(test, "UNKNOWN", &[&kinds]);
}

#[test]
fn only_a_library_has_kinds_of_message_and_rare_log_lines() {
    let dir = TestDir::new();
    for schedule in ["at 1s drop any on n1 | rest", "then wait for rare-log-line from n1 within 1s"]
    {
        for manner in [&["--sim"][..], &[]] {
            let refused = dir.rashomon(&[&["test", "--schedule", schedule], manner].concat());
            assert_eq!(refused.code(), Some(2), "{}", refused.full_output());
            assert!(refused.stderr.contains("Rust test"), "{}", refused.stderr);
        }
    }
}

/// Returns the history of `test`, which must fail, and the command that it prints.
fn history_and_command<E: Embedded>(test: Test<E>, dir: &TestDir) -> (String, String) {
    let message = failure_in(test, dir.path());
    assert!(message.starts_with("VIOLATION"), "{message}");
    let command = message.split_once("RASHOMON_OPTIONS=").expect(&message).1;
    let options = shlex::split(command.lines().next().unwrap()).unwrap().remove(0);
    (files_named("history.jsonl", dir.path()).concat(), options)
}

const CUTS_AT_LINES: &str = "then wait 100ms; then wait for rare-log-line from n1 within 5s; \
                             then cut n1 | rest; then wait 1ms; then heal; then repeat 3 times";

#[test]
fn the_command_for_a_store_that_is_not_deterministic_still_waits_for_its_log_lines() {
    let test = seeds::<Primary<FRAGILE_AT_RANDOM>>(3);
    let test = test.options(&format!("--seed 1 --minimise-time 0s --schedule '{CUTS_AT_LINES}'"));
    let (_, options) = history_and_command(test, &TestDir::new());
    assert_eq!(options, "--once --seed 1");
}

#[test]
fn a_cut_at_a_log_line_is_saved_as_ordinary_steps_that_another_line_does_not_change() {
    let aimed = CUTS_AT_LINES;
    let [first, logged, repeated] = [(); 3].map(|()| TestDir::new());
    let (history, options) =
        history_and_command(once::<Primary<FRAGILE_AFTER_LINE>>(3, aimed), &first);
    assert!(!files_named("plan.toml", first.path()).concat().contains("rare-log-line"));

    let talkative = seeds::<Primary<FRAGILE_AND_TALKATIVE>>(3).options(&options);
    assert_eq!(history_and_command(talkative, &repeated).0, history);

    // A campaign's seeds log only warnings, and `--once` logs everything.
    let quiet = seeds::<Primary<FRAGILE_AFTER_LINE>>(3);
    let quiet = quiet.options(&format!("--seed 1 --minimise-time 0s --schedule '{aimed}'"));
    assert_eq!(history_and_command(quiet, &logged).0, history);
}

/// Cuts `nodes` off while n4 is being added.
fn cut_during_add(nodes: &str) -> String {
    format!(
        "then wait 300ms; then add; then wait 5ms; then cut {nodes} | rest; \
         then wait 10s; then heal"
    )
}

#[test]
fn a_majority_of_each_possible_membership_must_serve_during_a_change() {
    let stuck = once::<Primary<ADDS_WITH_ALL>>(12, &cut_during_add("n3"));
    assert_fails(stuck, "VIOLATION", &["n1, n2 and n4 accepted no write", "with n3 cut off"]);
}

#[test]
fn nodes_that_are_no_majority_of_one_possible_membership_need_not_serve() {
    once::<Primary<ADDS_WITH_ALL>>(12, &cut_during_add("n3, n4")).run();
}

#[test]
fn an_abandoned_change_does_not_end_the_check() {
    let schedule = "then wait 300ms; then add; then wait for membership within 10s; \
                    then kill n1; then wait for majority within 20s; then heal";
    let test = once::<Primary<NEVER_ADDS>>(20, schedule);
    assert_fails(test, "VIOLATION", &["n2, n3 and n4 accepted no write", "with n1 down"]);
}

#[test]
fn a_panic_under_a_lock_is_one_finding_that_keeps_its_whole_message() {
    let test = once::<Primary<PANICS_UNDER_LOCK>>(1, "at 0.6s kill n1 for 1ms");
    let message = assert_fails(test, "VIOLATION", &["primary: crash without faults: "]);
    assert!(!message.contains("PoisonError") && !message.contains("2 kinds"), "{message}");
    let title = message.lines().find(|line| line.starts_with("primary: crash")).unwrap();
    assert!(title.contains("n1 and n2 differ"), "{message}");
}

#[test]
#[ignore = "slow tier"]
fn the_default_faults_find_and_name_a_kind_with_any_number_of_threads() {
    let fail = |options: &str| {
        let test = seeds::<Primary<NEEDS_VOTES>>(5).options(options);
        assert_fails(test, "VIOLATION", &["n2 hears no votes"])
    };
    let steps = |message: &str| {
        message.split("\nschedule").nth(1).unwrap().split("\nagain").next().unwrap().to_owned()
    };
    let first = fail("--jobs 1");
    let seed = first.split_once("-minimised/").unwrap().0.rsplit('-').next().unwrap();
    let one = steps(&first);
    assert!(one.contains(" vote on ") && one.lines().count() <= 10, "{one}");
    assert_eq!(steps(&fail(&format!("--seed {seed} --jobs 3"))), one);
}
