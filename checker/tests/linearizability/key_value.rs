//! Tests the model `kv` with every subset of its operations, against a definition that shares no code
//! with it.

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;
use rashomon_checker::internal::linearizability;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::model::problem::Engine;
use rashomon_checker::{History, Options, Spec, VerdictKind};

use super::assert_matches_oracle;
use crate::scribe::{NODES, Op, history};
use crate::thorough::cases;

const FUNCTIONS: [&str; 5] = ["get", "put", "append", "delete", "cas"];

/// The content of a key, as a list of pieces.
type Content = Vec<&'static str>;

fn to_value(content: &[&str], is_list: bool) -> Value {
    match content {
        [] => Value::Nil,
        _ if is_list => Value::list(content.iter().map(Value::text)),
        _ => Value::text(content.concat()),
    }
}

fn to_content(value: &Value) -> Content {
    let piece = |letter| if letter == 'a' { "a" } else { "b" };
    value.to_string().chars().filter(|letter| "ab".contains(*letter)).map(piece).collect()
}

/// Performs `op` on `content`. Returns whether its recorded result is possible.
fn perform(op: &Op, content: &mut Content) -> bool {
    let returned_false = op.kind == EventType::Ok && op.output == Value::Bool(false);
    match (op.f, op.input.as_list()) {
        ("get", _) => return op.kind != EventType::Ok || to_content(&op.output) == *content,
        ("put", _) => *content = to_content(&op.input),
        ("append", _) => content.extend(to_content(&op.input)),
        ("delete", _) if returned_false => return content.is_empty(),
        ("delete", _) => content.clear(),
        (_, Some([expected, _])) if returned_false => return to_content(expected) != *content,
        (_, Some([expected, new])) if to_content(expected) == *content => {
            *content = to_content(new);
        }
        _ => return false,
    }
    true
}

/// Returns whether `rest` can follow `content`. `must_precede` says which pairs keep their order.
fn has_order(content: &Content, rest: &[&Op], must_precede: fn(&Op, &Op) -> bool) -> bool {
    let required = || rest.iter().filter(|op| op.kind == EventType::Ok);
    required().next().is_none()
        || (0..rest.len()).any(|index| {
            let mut next = content.clone();
            !required().any(|other| must_precede(other, rest[index]))
                && perform(rest[index], &mut next)
                && has_order(&next, &[&rest[..index], &rest[index + 1..]].concat(), must_precede)
        })
}

/// Returns operations of a correct store, of which some have a wrong result.
fn generate(functions: &[&'static str], count: u64, error_rate: f64, seed: u64) -> Vec<Op> {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let is_list = functions.contains(&"append") && rng.random();
    let contents: [&[&str]; 4] = [&["a"], &["b"], &["a", "b"], &[]];
    let mut content = Content::new();
    let mut processes = [0, 1, 2];
    let operation = |number: u64| {
        let f = *functions.choose(rng).expect("a function");
        let any = contents.choose(rng).expect("a content").to_vec();
        let seen = if rng.random_bool(error_rate) { any.clone() } else { content.clone() };
        let new = contents[..2].choose(rng).expect("a content");
        let expected = if rng.random() { &any } else { &seen };
        let (input, output) = match f {
            "get" => (Value::Nil, to_value(&seen, is_list)),
            "put" => (to_value(new, is_list), Value::Nil),
            "append" => (to_value(new, false), Value::Nil),
            "delete" => (Value::Nil, Value::Bool(!seen.is_empty())),
            _ => {
                let pair = Value::list([to_value(expected, is_list), to_value(new, is_list)]);
                (pair, Value::Bool(*expected == seen))
            }
        };
        let kind = if rng.random_bool(0.15) { EventType::Info } else { EventType::Ok };
        let client = number as usize % processes.len();
        let call = 1_000 + 100 * number - rng.random_range(0..14) * 10;
        let ret = 1_005 + 100 * number + rng.random_range(0..14) * 10;
        let (process, node) = (processes[client], NODES[0]);
        let op = Op { process, node, f, key: "k", input, output, kind, error: None, call, ret };
        if kind == EventType::Ok || rng.random() {
            perform(&op, &mut content);
        }
        processes[client] += if kind == EventType::Info { 3 } else { 0 };
        op
    };
    (0..count).map(operation).collect()
}

fn subsets() -> impl Iterator<Item = Vec<&'static str>> {
    let subset =
        |mask: usize| (0..5).filter(move |bit| mask >> bit & 1 == 1).map(|bit| FUNCTIONS[bit]);
    (1..32).map(move |mask| subset(mask).collect())
}

#[test]
#[ignore = "gate"]
fn every_subset_of_operations_matches_the_definition() {
    for functions in subsets() {
        let mut violations = 0;
        for seed in 0..cases(2_000) {
            let mut ops = generate(&functions, 7, 0.4, seed);
            // `update_results` tests the deletes that say that they found a value.
            let found =
                ops.iter_mut().filter(|op| op.f == "delete" && op.output == Value::Bool(true));
            found.for_each(|delete| delete.output = Value::Nil);
            let in_real_time = |one: &Op, other: &Op| one.ret < other.call;
            let expected = has_order(&Vec::new(), &Vec::from_iter(&ops), in_real_time);
            let engine = [None, Some(Engine::General)][seed as usize % 2];
            let options = Options { engine, ..Options::default() };
            let context = format!("seed {seed} of {functions:?}");
            let model = "kv(results=found)".parse().unwrap();
            let verdict = assert_matches_oracle(&history(&ops, None), &model, &options, &context);
            assert_eq!(verdict, expected, "{context}");
            violations += u64::from(!expected);
        }
        let observes = functions.iter().any(|f| ["get", "cas"].contains(f))
            || functions.contains(&"delete") && functions.len() > 1;
        assert_eq!(violations > 0, observes, "{functions:?}");
    }
}

#[test]
fn a_long_history_of_any_subset_is_detected_and_decided() {
    for functions in subsets().filter(|functions| functions.len() > 2) {
        let history: History = history(&generate(&functions, 600, 0.0, 1), None);
        assert_eq!(Model::suggest(&history), Some(Model::KV), "{functions:?}");
        let verdict = linearizability::check(&history, &Model::KV, &Options::default()).unwrap();
        assert!(matches!(verdict, Verdict::Valid(_)), "{functions:?}: {verdict:?}");
    }
}

#[test]
fn sequential_consistency_is_verified_only_if_an_order_explains_every_refusal() {
    let subject = "kv".parse().unwrap();
    let (mut held, mut undecided, mut impossible) = (0, 0, 0);
    for seed in 0..cases(10_000) {
        let ops = generate(&["get", "put", "delete", "cas", "cas"], 7, 0.3, seed);
        let in_session =
            |one: &Op, other: &Op| one.process == other.process && one.call < other.call;
        let expected = has_order(&Vec::new(), &Vec::from_iter(&ops), in_session);
        for guarantee in ["sequential", "coherence"] {
            let spec = Spec::new().guarantees(Some(guarantee.parse().unwrap()));
            let report = spec.check_as(&subject, &history(&ops, None)).unwrap();
            let row = report.guarantees.iter().find(|row| row.guarantee == guarantee).unwrap();
            let wrong = if expected { "violated" } else { "held" };
            assert_ne!(row.outcome(), wrong, "{guarantee}, seed {seed}: {ops:?}");
            if guarantee == "sequential" {
                assert_eq!(report.is_verified(guarantee), row.outcome() == "held", "seed {seed}");
                held += u64::from(row.outcome() == "held");
                undecided += u64::from(expected && row.outcome() != "held");
                impossible += u64::from(!expected);
            }
        }
    }
    assert!(impossible > held / 10 && undecided * 50 < held, "{held} {undecided} {impossible}");
}

#[test]
fn an_indeterminate_cas_from_a_value_that_was_never_written_explains_no_read() {
    use rashomon_checker::internal::consistency::result::GuaranteeResult;

    let names = [
        "sequential",
        "causal-memory",
        "causal-convergence",
        "causal",
        "pram",
        "coherence",
        "regular",
    ];
    let guarantees = names.map(|name| name.parse().unwrap());
    let options = rashomon_checker::internal::consistency::options::Options::default();
    let check = |ops: &[Op]| {
        rashomon_checker::internal::consistency::check::check(
            &history(ops, None),
            &guarantees,
            &options,
        )
    };
    let mut violations = 0;
    for seed in 0..cases(10_000) {
        let mut ops = generate(&["get", "get", "put", "cas"], 6, 0.4, seed);
        let without_cas = check(&ops);
        let input = Value::list(["never written", "a"].map(Value::text));
        let concurrent = ops[seed as usize % ops.len()].clone();
        ops.push(Op { process: 100, f: "cas", input, kind: EventType::Info, ..concurrent });
        for (before, after) in without_cas.iter().zip(check(&ops)) {
            if matches!(before.result, GuaranteeResult::Violated(_)) {
                let holds = matches!(after.result, GuaranteeResult::Held { .. });
                assert!(!holds, "{}, seed {seed}: {ops:?}", after.guarantee);
                violations += 1;
            }
        }
    }
    assert!(violations > 0);
}

/// Returns those of the weaker guarantees that `ops` violate.
fn violated_guarantees(ops: &[Op]) -> Vec<String> {
    let names = "regular,safe,causal,pram,read-your-writes,monotonic-reads,monotonic-writes,\
                 writes-follow-reads";
    let spec = Spec::new().guarantees(Some(names.parse().unwrap()));
    let rows = spec.check_as(&"kv".parse().unwrap(), &history(ops, None)).unwrap().guarantees;
    let violated = rows.iter().filter(|row| row.given && row.outcome() == "violated");
    violated.map(|row| row.guarantee.to_string()).collect()
}

#[test]
fn no_proof_against_a_weaker_guarantee_needs_a_tombstone() {
    use rashomon_checker::internal::consistency::result::GuaranteeResult;

    let guarantees = ["regular", "causal", "read-your-writes"].map(|name| name.parse().unwrap());
    let mut proofs = 0;
    for seed in 0..cases(10_000) {
        let history = history(&generate(&["get", "put", "delete"], 16, 0.4, seed), None);
        for row in rashomon_checker::internal::consistency::check::check(
            &history,
            &guarantees,
            &rashomon_checker::internal::consistency::options::Options::default(),
        ) {
            let GuaranteeResult::Violated(violation) = row.result else { continue };
            let mut results = violation.proof.iter().map(|id| history.operation(*id).output());
            assert!(
                results.all(|result| result != Value::Bool(false)),
                "seed {seed}: {violation:?}"
            );
            proofs += 1;
        }
    }
    assert!(proofs > 0);
}

#[test]
#[ignore = "gate"]
fn a_weaker_guarantee_is_violated_if_it_is_whether_or_not_empty_deletes_write() {
    let found_nothing = |op: &Op| op.kind == EventType::Ok && op.output == Value::Bool(false);
    for seed in 0..cases(10_000) {
        let mut ops = generate(&["get", "put", "delete"], 8, 0.3, seed);
        let actual = violated_guarantees(&ops);
        ops.iter_mut().filter(|op| found_nothing(op)).for_each(|op| op.output = Value::Nil);
        let mut expected = violated_guarantees(&ops);
        ops.retain(|op| op.f != "delete" || !op.output.is_nil());
        let without_tombstones = violated_guarantees(&ops);
        expected.retain(|guarantee| without_tombstones.contains(guarantee));
        assert_eq!(actual, expected, "seed {seed}");
    }
}

#[test]
fn every_form_of_an_empty_key_is_the_same_under_weaker_guarantees() {
    for seed in 0..cases(2_000) {
        for empty in [Value::Nil, Value::text(""), Value::list([])] {
            let mut ops = generate(&["get", "put", "delete"], 8, 0.0, seed);
            for delete in ops.iter_mut().filter(|op| op.f == "delete") {
                (delete.f, delete.input, delete.output) = ("put", empty.clone(), Value::Nil);
            }
            assert_eq!(violated_guarantees(&ops), [""; 0], "seed {seed}, {empty}");
        }
    }
}

/// Five values have 12 timed-out writes each, which makes the search exponential. Then reads alternate
/// between the values.
#[test]
fn a_value_that_returns_too_often_is_refuted_by_counting() {
    for (rounds, verdict) in [(12, VerdictKind::Valid), (13, VerdictKind::Violation)] {
        for [read, write] in [["read", "write"], ["get", "put"]] {
            let mut log = format!("0 :invoke :{write} 9\n0 :ok :{write} 9\n");
            for number in 0..60 {
                let (process, value) = (number + 1, number % 5);
                log += &format!(
                    "{process} :invoke :{write} {value}\n{process} :info :{write} {value}\n"
                );
            }
            for number in 0..5 * rounds {
                log += &format!("0 :invoke :{read} nil\n0 :ok :{read} {}\n", number % 5);
            }
            let report = Spec::new().check_reader(log.as_bytes(), "history.log").unwrap();
            assert_eq!(report.verdict(), verdict);
            let count = "the value 0 returned more often than its writes can explain. These 13 operations \
                         saw it after another value: line 124 after line 2, line 134 after line 132,";
            assert_eq!(report.why().contains(count), rounds == 13, "{}", report.why());
        }
    }
}
