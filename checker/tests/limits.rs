//! Tests the time and memory limits of the checks for transactions, collections and weaker
//! guarantees.

use std::time::Duration;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::internal::transactions::input::read::read_bytes;
use rashomon_checker::internal::transactions::report::{self, Answer};
use rashomon_checker::internal::verifier::transactions::verify;
use rashomon_checker::verdict::{Guarantees, Level, Report};
use rashomon_checker::{Options, Spec, VerdictKind};

fn operation(process: usize, f: &str, value: &str) -> String {
    let event = |kind| {
        format!("{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n")
    };
    event("invoke") + &event("ok")
}

/// Returns `count` transactions that ran one after the other, and read or blindly write registers.
fn serial_transactions(count: usize) -> Vec<String> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut state = std::collections::BTreeMap::new();
    let transaction = |number: usize| {
        let steps = (0..3).map(|step| {
            let key = number / 50 + rng.random_range(0..5);
            if rng.random_bool(0.5) {
                state.insert(key, 3 * number + step);
                format!("[\"w\",{key},{}]", 3 * number + step)
            } else {
                format!(
                    "[\"r\",{key},{}]",
                    state.get(&key).map_or("null".to_owned(), usize::to_string)
                )
            }
        });
        operation(number % 5, "txn", &format!("[{}]", steps.collect::<Vec<_>>().join(",")))
    };
    (0..count).map(transaction).collect()
}

fn zero_time_limit() -> Options {
    Options::within(Duration::ZERO)
}

fn zero_memory_limit() -> Options {
    Options { memory: 0, ..Options::default() }
}

fn check(spec: Spec, limits: Options, history: &str) -> Report {
    spec.limits(limits).check_reader(history.as_bytes(), "history").expect("a history")
}

fn assert_undecided(report: &Report, flag: &str) {
    assert_eq!(report.verdict(), VerdictKind::Unknown, "{}", report.why());
    assert!(report.why().contains(flag), "{}", report.why());
}

#[test]
#[ignore = "slow tier"]
fn a_search_for_the_order_of_writes_stops_at_either_limit() {
    let mut transactions = serial_transactions(1000);
    transactions.shuffle(&mut ChaCha8Rng::seed_from_u64(2));
    let history = transactions.concat();
    let spec = || Spec::new().levels(["serializable".parse::<Level>().unwrap()]);
    assert_undecided(&check(spec(), zero_time_limit(), &history), "--time-limit");
    assert_undecided(&check(spec(), zero_memory_limit(), &history), "--memory-limit");
    assert_eq!(check(spec(), Options::default(), &history).verdict(), VerdictKind::Valid);
}

#[test]
fn a_stale_read_is_found_even_with_zero_time_and_memory_limits() {
    let history = serial_transactions(2000).concat() + &operation(0, "txn", r#"[["r",0,null]]"#);
    for limits in [zero_time_limit(), zero_memory_limit()] {
        let report = check(Spec::new(), limits, &history);
        assert_eq!(report.verdict(), VerdictKind::Violation);
        assert!(report.why().contains("stale read"), "{}", report.why());
        let violation = report.guarantees[0].transactions.as_ref().unwrap();
        assert!(violation.steps.len() <= 8, "{violation}");
    }
    // Serializability without session order needs no vector clocks, so it is decided even with a
    // memory limit of zero.
    let history = read_bytes(history.as_bytes(), "history").unwrap();
    let report = rashomon_checker::internal::transactions::check::check(
        &history,
        &report::Options { memory: 0, ..Default::default() },
    );
    assert_eq!(report.answer("serializable".parse().unwrap()), Answer::Valid);
    report.witnesses.iter().for_each(|it| verify(&history, it).unwrap());
}

#[test]
fn watches_are_compared_with_changes_in_linear_time() {
    let watch = |key: usize| {
        let request = format!("{{:process 0 :f :watch :key \"k{key}\"");
        let event = format!("[{} \"k{key}\" 1]", key + 1);
        format!(
            "{request} :type :invoke :value {{:revision 1}}}}\n\
             {request} :type :ok :value [{{:events [{event}]}} {{:revision 1000}}]}}\n"
        )
    };
    let history: String = (0..600).flat_map(|key| [watch(key), watch(key)]).collect();
    assert_eq!(check(Spec::new(), zero_time_limit(), &history).verdict(), VerdictKind::Valid);

    // Each length of a prefix takes one more lookup per change, and that stops at the deadline.
    let prefix = |length: usize| {
        let request = format!("{{:prefix \"{}\" :revision 1}}", "x".repeat(length));
        format!(
            "{{:process 0 :f :watch :type :invoke :value {request}}}\n\
             {{:process 0 :f :watch :type :ok :value [{{:revision 1000}}]}}\n"
        )
    };
    let history = history + &String::from_iter((1..200).map(prefix));
    assert_undecided(&check(Spec::new(), zero_time_limit(), &history), "--time-limit");
    assert_eq!(check(Spec::new(), Options::default(), &history).verdict(), VerdictKind::Valid);
}

/// Returns a sequentially consistent history of many sessions that is not linearizable.
fn many_sessions() -> String {
    let each = |f| (1..600).map(move |process: usize| operation(process, f, &process.to_string()));
    each("write").chain(each("read")).collect()
}

fn guarantees(names: &str) -> Spec {
    Spec::new().guarantees(names.parse::<Guarantees>().unwrap())
}

#[test]
fn per_session_checks_stop_at_the_deadline() {
    let history = many_sessions();
    for name in ["sequential", "causal", "causal-memory", "causal-convergence", "pram"] {
        assert_undecided(&check(guarantees(name), zero_time_limit(), &history), "--time-limit");
        assert_eq!(
            check(guarantees(name), Options::default(), &history).verdict(),
            VerdictKind::Valid
        );
    }
    assert_eq!(
        check(guarantees("coherence"), zero_time_limit(), &history).verdict(),
        VerdictKind::Valid
    );
}

#[test]
fn a_violation_found_before_the_deadline_is_reported() {
    let history = operation(0, "write", "0") + &operation(0, "read", "null") + &many_sessions();
    for name in ["sequential", "causal", "causal-memory", "causal-convergence", "pram"] {
        assert_eq!(
            check(guarantees(name), zero_time_limit(), &history).verdict(),
            VerdictKind::Violation,
            "{name}"
        );
    }
}
