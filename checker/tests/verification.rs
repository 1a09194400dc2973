//! The verifier and the counterexamples of transactions, against brute-force oracles.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::internal::engines::brute;
use rashomon_checker::internal::engines::witness::{Witness, certify};
use rashomon_checker::internal::history::operation::{NEVER, OpId};
use rashomon_checker::internal::linearizability::check;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::model::{Call, Part, Specification, Visitor};
use rashomon_checker::internal::transactions::input::history;
use rashomon_checker::internal::transactions::input::read::read_bytes;
use rashomon_checker::internal::transactions::level::Isolation;
use rashomon_checker::internal::transactions::report;
use rashomon_checker::internal::verifier::transactions::verify;
use rashomon_checker::verdict::Level;
use rashomon_checker::{History, Options, Spec};
use serde_json::{Value, json};

use crate::structures::{STRUCTURES, structure};
use crate::support::{WORKLOADS, history};
use crate::thorough::cases;
use crate::{txn_cases, txn_oracle};

/// Decides by the definition whether an order is a linearization.
struct IsLinearization<'a>(&'a History, &'a [OpId]);

impl Visitor for IsLinearization<'_> {
    type Output = bool;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> bool {
        let IsLinearization(history, order) = self;
        let is_known = |id: &OpId| parts.iter().flat_map(|part| &part.calls).any(|it| it.id == *id);
        let may_precede = |one: &OpId, other: &OpId| {
            one != other && history.operation(*one).call() < history.operation(*other).ret()
        };
        let is_legal = |part: &Part<S>| {
            // Brute force has only one order to try if the operations do not overlap.
            let placed = order.iter().filter_map(|id| part.calls.iter().find(|it| it.id == *id));
            let serial =
                (0..).zip(placed).map(|(n, it)| Call { call: 2 * n, ret: 2 * n + 1, ..it.clone() });
            part.calls.iter().all(|call| call.ret == NEVER || order.contains(&call.id))
                && brute::linearizable(&part.specification, &serial.collect::<Vec<_>>()).unwrap()
        };
        order.iter().all(is_known)
            && (0..order.len()).all(|n| order[..n].iter().all(|one| may_precede(one, &order[n])))
            && parts.iter().all(is_legal)
    }
}

#[test]
#[ignore = "gate"]
fn a_corrupted_order_is_accepted_only_if_it_is_still_a_linearization() {
    let mut counts = [0, 0];
    for seed in 0..cases(5_000) {
        let registers = WORKLOADS.map(|workload| {
            let (history, mut rng) = history(workload, seed, 7);
            (history, workload.model(&mut rng))
        });
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        for (history, model) in
            registers.into_iter().chain(STRUCTURES.map(|it| structure(it, seed, 7)))
        {
            let model: Model = model.parse().unwrap();
            let Verdict::Valid(valid) = check(&history, &model, &Options::default()).unwrap()
            else {
                continue;
            };
            for corruption in (0..8).filter(|_| !valid.order.is_empty()) {
                let mut order = valid.order.clone();
                let [one, other] = [(); 2].map(|()| rng.random_range(0..order.len()));
                let any = OpId(rng.random_range(0..=history.len() as u32));
                match corruption {
                    0 => drop(order.remove(one)),
                    1 => order.insert(one, any),
                    2 => order[one] = any,
                    3 | 4 => order.swap(one, other),
                    _ => order.swap(one, one.saturating_sub(1)),
                }
                let expected = model.decode(&history, IsLinearization(&history, &order)).unwrap();
                let result = certify(&history, &model, &Witness { order: order.clone() });
                assert_eq!(result.is_ok(), expected, "{model}, seed {seed}: {order:?}: {result:?}");
                counts[usize::from(expected)] += u64::from(order != valid.order);
            }
        }
    }
    assert!(counts.iter().all(|count| *count > cases(5_000)), "{counts:?}");
}

/// Returns whether the verifier accepts `witness` with some of the events that are `left` added to it.
fn accepts_any(history: &history::History, witness: &mut report::Witness, left: &mut [u8]) -> bool {
    verify(history, witness).is_ok()
        || (0..left.len()).any(|txn| {
            if left[txn] == 0 {
                return false;
            }
            left[txn] -= 1;
            witness.order.push(txn as u32);
            let is_accepted = accepts_any(history, witness, left);
            witness.order.pop();
            left[txn] += 1;
            is_accepted
        })
}

#[test]
fn the_verifier_accepts_some_order_of_transactions_exactly_if_the_level_holds() {
    let mut counts = [0, 0];
    for seed in 0..cases(15_000) {
        let text = txn_cases::case(seed, 3 + usize::from(seed % 3 > 0));
        let history = read_bytes(text.as_bytes(), "case").unwrap();
        for level in Level::all().filter(|level| level.isolation > Isolation::ReadUncommitted) {
            let has_snapshots = matches!(
                level.isolation,
                Isolation::PrefixConsistency | Isolation::SnapshotIsolation
            );
            if has_snapshots && history.len() > 3 {
                continue;
            }
            let witness = &mut report::Witness { level, order: Vec::new() };
            let events = &mut vec![1 + u8::from(has_snapshots); history.len()];
            let holds = txn_oracle::satisfies(&history, level);
            assert_eq!(accepts_any(&history, witness, events), holds, "{level}\n{text}");
            counts[usize::from(holds)] += 1;
        }
    }
    assert!(counts.iter().all(|count| *count > cases(15_000)), "{counts:?}");
}

#[test]
fn every_level_that_holds_is_verified_without_being_asked() {
    for seed in 0..cases(5_000) {
        let text = txn_cases::case(seed, 7);
        let levels = Level::all().filter(|level| level.isolation > Isolation::ReadUncommitted);
        let report = Spec::new().levels(levels).check_reader(text.as_bytes(), "case").unwrap();
        for row in &report.guarantees {
            assert_eq!(
                report.is_verified(&row.guarantee),
                row.outcome() == "held",
                "{row:?}\n{text}"
            );
        }
        assert_eq!(report.certified.is_some(), report.verdict().as_str() == "VALID", "{text}");
    }
}

#[test]
#[ignore = "gate"]
fn a_cycle_names_its_processes_and_needs_no_result_that_it_does_not_list() {
    let mut completed = 0;
    for seed in 0..cases(40_000) {
        let parse = |line| serde_json::from_str::<Value>(line).unwrap();
        let text = txn_cases::case(seed, 6);
        let mut events: Vec<Value> = text.lines().map(parse).collect();
        for event in &mut events {
            event["process"] = json!(1_000 - event["process"].as_u64().unwrap());
        }
        let to_text =
            |events: &[Value]| events.iter().map(|it| it.to_string() + "\n").collect::<String>();
        let history = read_bytes(to_text(&events).as_bytes(), "case").unwrap();
        let violations = rashomon_checker::internal::transactions::check::check(
            &history,
            &report::Options::default(),
        )
        .violations;
        for violation in violations.iter().filter(|it| !it.steps.is_empty()) {
            let mut forgetful = events.clone();
            for (end, event) in events.iter().enumerate() {
                match violation.transactions.iter().find(|txn| txn.line as usize == end + 1) {
                    Some(listed) => assert_eq!(event["process"], listed.session),
                    None if event["type"] == "ok" => {
                        // A process cannot go on after a timeout, so this also forgets its session.
                        let start =
                            events[..end].iter().rposition(|it| it["process"] == event["process"]);
                        forgetful[start.unwrap()]["process"] = json!(end);
                        (forgetful[end]["process"], forgetful[end]["type"]) =
                            (json!(end), json!("info"));
                    }
                    None => {}
                }
            }
            let rest = read_bytes(to_text(&forgetful).as_bytes(), "case").unwrap();
            assert!(!txn_oracle::satisfies(&rest, violation.level), "{violation}\n{text}");
            completed += usize::from(violation.to_string().contains("also rest on"));
        }
    }
    assert!(completed > 0);
}

#[test]
fn the_verifier_imports_no_search() {
    let allowed = [
        "history::",
        "model::",
        "transactions::input::history::",
        "transactions::level::",
        "transactions::report::Witness;",
    ];
    for source in
        [include_str!("../src/verifier/mod.rs"), include_str!("../src/verifier/transactions.rs")]
    {
        for path in source.split("crate::").skip(1) {
            assert!(allowed.iter().any(|it| path.starts_with(it)), "{:?}", path.lines().next());
        }
    }
}

/// Each client writes one key and then misses the other's write, with times that touch.
#[test]
#[cfg(feature = "stream")]
fn no_way_of_checking_verifies_an_order_that_reverses_a_client() {
    use rashomon_checker::VerdictKind;
    use rashomon_checker::history::Share;
    use rashomon_checker::internal::verdict::input::detect::ModelChoice;

    let mut text = String::new();
    for (time, kind, f) in
        [(1, "invoke", "write"), (2, "ok", "write"), (2, "invoke", "read"), (3, "ok", "read")]
    {
        for process in 0..2 {
            let (key, value) = if f == "write" { (process, Some(1)) } else { (1 - process, None) };
            let event = json!({"process": process, "type": kind, "f": f, "key": key, "value": value, "time": time});
            text += &format!("{event}\n");
        }
    }
    let file = tempfile::Builder::new().suffix(".jsonl").tempfile().unwrap();
    std::fs::write(&file, text).unwrap();
    let spec = Spec::new().model("register".parse::<ModelChoice>().unwrap());
    assert_eq!(spec.check_file(&file).unwrap().verdict(), VerdictKind::Violation);

    let mut stream = spec.follow_file(&file).unwrap();
    while stream.poll().unwrap().is_some() {}
    assert_eq!(stream.finish().unwrap().verdict(), VerdictKind::Violation);

    let shard = spec.share(Share { index: 0, count: 2 }).check_file(&file).unwrap();
    assert!(!shard.is_verified("linearizable"));
    assert!(shard.warnings.iter().any(|warning| warning.contains("order across keys")));
}
