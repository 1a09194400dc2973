//! Tests that equal times order the operations of one client, and no others.

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::Spec;
use rashomon_checker::VerdictKind::{Valid, Violation};
use serde_json::{Value, json};

use super::{check, try_check};
use crate::thorough::cases;

const HEADER: &str = "process,f,value,call,return\n";

#[derive(Clone, Copy, Debug)]
struct Access {
    client: u8,
    is_write: bool,
    value: u8,
    call: u8,
    ret: u8,
}

/// Returns each client's accesses to a register, in order, with many equal times.
fn random_accesses(rng: &mut ChaCha8Rng) -> Vec<Access> {
    let mut accesses = vec![Access { client: 9, is_write: true, value: 0, call: 0, ret: 0 }];
    for client in 0..rng.random_range(2..4) {
        let mut now = 1;
        for _ in 0..rng.random_range(2..4) {
            let call = now + u8::from(rng.random_bool(0.1));
            now = call + u8::from(rng.random_bool(0.3));
            let (is_write, value) = (rng.random(), rng.random_range(0..3));
            accesses.push(Access { client, is_write, value, call, ret: now });
        }
    }
    accesses.push(Access {
        client: 9,
        is_write: false,
        value: rng.random_range(0..3),
        call: 9,
        ret: 9,
    });
    accesses
}

/// Tries every order of `accesses` that keeps strictly ordered times, and optionally each client's order.
fn is_linearizable(accesses: &[Access], state: Option<u8>, keeps_clients: bool) -> bool {
    let can_be_first = |(position, access): (usize, &Access)| {
        let follows_own = accesses[..position].iter().any(|other| other.client == access.client);
        let must_wait =
            keeps_clients && follows_own || accesses.iter().any(|other| other.ret < access.call);
        if must_wait || !access.is_write && state != Some(access.value) {
            return false;
        }
        let rest = [&accesses[..position], &accesses[position + 1..]].concat();
        is_linearizable(&rest, Some(access.value), keeps_clients)
    };
    accesses.is_empty() || accesses.iter().enumerate().any(can_be_first)
}

fn function(access: &Access) -> &'static str {
    if access.is_write { "write" } else { "read" }
}

fn as_table(accesses: &[Access]) -> String {
    let row = |access: &Access| {
        let Access { client, value, call, ret, .. } = access;
        format!("{client},{},{value},{call},{ret}\n", function(access))
    };
    HEADER.to_owned() + &String::from_iter(accesses.iter().map(row))
}

fn as_events(accesses: &[Access]) -> String {
    let events = accesses.iter().flat_map(|access| {
        [("invoke", access.call), ("ok", access.ret)].map(|(kind, time)| {
            let (process, f, value) = (access.client, function(access), access.value);
            format!(
                "{}\n",
                json!({"process": process, "type": kind, "f": f, "value": value, "time": time})
            )
        })
    });
    events.collect()
}

#[test]
#[ignore = "gate"]
fn the_verdict_with_equal_times_is_that_of_brute_force() {
    let mut by_client_order = 0;
    for seed in 0..cases(10_000) {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut accesses = random_accesses(rng);
        let is_valid = is_linearizable(&accesses, None, true);
        by_client_order += u32::from(!is_valid && is_linearizable(&accesses, None, false));
        for text in [as_table(&accesses), as_events(&accesses)] {
            let report = check(&text, "");
            assert_eq!(report.verdict(), if is_valid { Valid } else { Violation }, "{text}");
            assert!(report.warnings.iter().all(|warning| !warning.contains("split")), "{text}");
        }
        // A shuffled file loses any order that the times do not show. Its last read comes first, so
        // that it cannot look sorted by chance.
        accesses.shuffle(rng);
        accesses.sort_by_key(|access| access.call != 9);
        let text = as_table(&accesses);
        assert!(!is_valid || check(&text, "").verdict() == Valid, "{text}");
    }
    assert!(by_client_order > 10, "{by_client_order}");
}

#[test]
fn a_violation_may_need_the_order_of_two_clients_at_one_time() {
    let rows = "1,write,1,0,5\n1,read,2,5,9\n2,write,2,0,5\n2,read,1,5,9\n";
    let report = check(&format!("{HEADER}{rows}"), "");
    assert_eq!(report.verdict(), Violation);
    assert!(report.warnings[0].contains("one of the orders"), "{:?}", report.warnings);
}

#[test]
fn every_client_has_a_session_when_times_touch() {
    let claiming = |guarantee: &str| Spec::new().guarantees(Some(guarantee.parse().unwrap()));
    let modelled = |model: &str| Spec::new().model(Some(model.parse().unwrap()));
    let register = "2,write,7,0,5\n2,write,8,5,5\n1,write,1,1,5\n1,write,2,5,5\n1,read,@,5,5\n";
    let siblings = "3,write,7,0,5\n3,write,8,5,6\n1,write,1,1,2\n2,read,[1],3,5\n2,write,2,5,6\n\
                    1,read,@,7,8\n";
    let set = "2,add,7,0,5\n2,add,8,5,5\n1,add,1,1,5\n1,read,@,5,5\n3,read,[7 8 1],8,9\n";
    let counter = "2,read,0,0,5\n2,read,9,5,5\n1,read,2,1,5\n1,read,@,5,5\n";
    for (spec, rows, wrong, right) in [
        (claiming("read-your-writes"), register, "1", "2"),
        (claiming("regular"), register, "1", "2"),
        (claiming("read-your-writes"), siblings, "[7]", "[2]"),
        (modelled("set-full(linearizable)"), set, "[]", "[1]"),
        (modelled("monotonic"), counter, "1", "3"),
    ] {
        for (read, verdict) in [(wrong, Violation), (right, Valid)] {
            let text = HEADER.to_owned() + &rows.replace('@', read);
            let report = try_check(&spec, &text, "").unwrap();
            assert_eq!(report.verdict(), verdict, "{}\n{text}", report.why());
        }
    }
}

/// Returns a linearizable history of five clients that never pause, with a coarse clock.
fn busy_register(count: u32) -> String {
    let rng = &mut ChaCha8Rng::seed_from_u64(0);
    let (mut idle_since, mut value, mut text) = ([0; 5], 0, HEADER.to_owned());
    for now in 0..count {
        let client = (0..5).min_by_key(|client| idle_since[*client] + rng.random_range(0..3));
        let client = client.expect("a client");
        let is_write = now == 0 || rng.random();
        value = if is_write { now } else { value };
        let call = std::mem::replace(&mut idle_since[client], now);
        let f = if is_write { "write" } else { "read" };
        text += &format!("{client},{f},{value},{},{}\n", call / 8, now / 8);
    }
    text
}

#[test]
fn a_long_history_with_many_equal_times_has_a_witness_in_each_clients_order() {
    let report = try_check(&Spec::new().certify(true), &busy_register(1_000), "").unwrap();
    assert_eq!(report.verdict(), Valid, "{}", report.why());
    let mut latest = [None; 5];
    for id in report.witness.unwrap().order {
        let client = report.history.operation(id).process() as usize;
        assert!(latest[client].replace(id) < Some(id), "{id:?}");
    }
}

#[test]
fn a_client_with_overlapping_operations_is_split_with_one_warning() {
    let rows =
        "0,write,1,0,1\n0,read,1,2,4\n0,read,1,3,4\n0,write,2,5,6\n0,read,1,6,7\n0,read,1,6,7\n";
    let report = check(&format!("{HEADER}{rows}"), "");
    assert_eq!(report.verdict(), Valid, "{}", report.why());
    let [warning] = &report.warnings[..] else { panic!("{:?}", report.warnings) };
    assert!(warning.contains("2 times, first on line 4, where process 0 has several"), "{warning}");
}

#[test]
fn a_client_still_owns_its_lock_after_a_timeout() {
    let operations =
        "process,f,call,return,status\n1,acquire,1,2,ok\n1,renew,2,3,timeout\n@,release,3,4,ok\n";
    let events = "process,type,f\n1,invoke,acquire\n1,ok,acquire\n1,invoke,renew\n1,timeout,renew\n\
                  @,invoke,release\n@,ok,release\n";
    for text in [operations, events] {
        let report = check(&text.replace('@', "1"), "");
        assert_eq!(report.verdict(), Valid, "{}", report.why());
        assert_eq!(check(&text.replace('@', "2"), "").verdict(), Violation);
    }
}

#[test]
fn equal_times_order_transactions_only_within_a_client() {
    for (reader, verdict) in [(1, Violation), (2, Valid)] {
        let (append, read) = (json!([["append", "x", 1]]), json!([["r", "x", []]]));
        let transactions =
            [(1, append, 1, 5), (reader, read, 5, 8), (3, json!([["r", "x", [1]]]), 9, 9)];
        let (mut operations, mut events) = (String::new(), String::new());
        for (process, value, call, ret) in transactions {
            let record = json!({"process": process, "f": "txn", "value": value, "call": call, "return": ret});
            operations += &format!("{record}\n");
            for (kind, time) in [("invoke", call), ("ok", ret)] {
                let event = json!({"process": process, "type": kind, "f": "txn", "value": value, "time": time});
                events += &format!("{event}\n");
            }
        }
        for text in [operations, events] {
            for level in ["strict-serializable", "strict-causal", "strict-read-atomic"] {
                let spec = Spec::new().levels([level.parse().unwrap()]).certify(true);
                assert_eq!(
                    try_check(&spec, &text, "").unwrap().verdict(),
                    verdict,
                    "{level}: {text}"
                );
            }
        }
    }
}

/// Ten clients each invoke an operation as their last one returns. Each takes about three ticks.
#[test]
#[ignore = "gate"]
fn a_busy_queue_with_a_coarse_clock_is_valid() {
    let mut rng = ChaCha8Rng::seed_from_u64(0);
    let mut operations = Vec::new();
    for client in 0..10 {
        let mut call = 0;
        for _ in 0..60 {
            let ret = call + rng.random_range(300..6_000);
            operations.push((rng.random_range(call..ret), client, call, ret));
            call = ret;
        }
    }
    operations.sort_unstable();
    let mut queue = std::collections::VecDeque::new();
    let mut rows = Vec::new();
    for (item, (_, client, call, ret)) in operations.into_iter().enumerate() {
        let (f, value) = if queue.is_empty() || rng.random_bool(0.6) {
            queue.push_back(item);
            ("enqueue", item)
        } else {
            ("dequeue", queue.pop_front().unwrap())
        };
        rows.push((
            call,
            format!("{client},{f},{value},{},{}\n", 1 + call / 1_000, 1 + ret / 1_000),
        ));
    }
    rows.sort_unstable();
    let rows = String::from_iter(rows.into_iter().map(|(_, row)| row));
    let report = check(&format!("process,f,value,call,return\n{rows}"), "");
    assert_eq!(report.verdict(), Valid, "{}", report.why());
}

#[test]
fn times_decide_which_reads_are_final_wherever_their_records_are() {
    let record = |process: Value, f: &str, value: u8, call: u8, node: &str| {
        let ret = call + 1;
        json!({"process": process, "f": f, "value": value, "call": call, "return": ret, "node": node})
    };
    let spec = Spec::new().guarantees(Some("convergence".parse().unwrap()));
    let markers = [
        record("nemesis".into(), "final-reads", 0, 7, "n1"),
        json!({"time": 7, "process": "monitor", "type": "info", "f": "final-reads"}),
    ];
    for (marker, last) in markers.iter().flat_map(|marker| [(marker, 1), (marker, 2)]) {
        let is_valid = last == 2;
        let mut records = [
            record(0.into(), "write", 1, 1, "n1"),
            record(0.into(), "write", 2, 3, "n1"),
            record(3.into(), "read", 1, 5, "n3"),
            marker.clone(),
            record(1.into(), "read", 2, 9, "n1"),
            record(2.into(), "read", last, 9, "n2"),
        ];
        for _ in 0..records.len() {
            records.rotate_left(1);
            let text = String::from_iter(records.iter().map(|record| format!("{record}\n")));
            let verdict = try_check(&spec, &text, "").unwrap().verdict();
            assert_eq!(verdict, if is_valid { Valid } else { Violation }, "{text}");
        }
    }
}

#[test]
fn a_marker_whose_time_does_not_divide_the_calls_is_placed_by_its_line() {
    let spec = Spec::new().guarantees(Some("convergence".parse().unwrap()));
    // The first call, and the marker's time: earlier, unset, equal and later.
    let times = [(100_u64, 7_u64), (0, 0), (100, 0), (100, 100), (100, 110), (0, 41_000_000_000)];
    for ((start, time), last) in times.into_iter().flat_map(|it| [(it, Some(1)), (it, None)]) {
        let record = |process: u8, f: &str, value: Option<u8>, call: u64| {
            let (call, node) = (start + call, format!("n{process}"));
            json!({"process": process, "f": f, "value": value, "call": call, "return": call + 1, "node": node})
        };
        let records = [
            record(0, "write", Some(1), 0),
            record(3, "read", None, 3),
            json!({"time": time, "process": "monitor", "type": "info", "f": "final-reads"}),
            record(1, "read", Some(1), 9),
            record(2, "read", last, 9),
        ];
        let text = String::from_iter(records.iter().map(|record| format!("{record}\n")));
        let expected = if last.is_some() { Valid } else { Violation };
        assert_eq!(try_check(&spec, &text, "").unwrap().verdict(), expected, "{text}");
    }
}
