//! Tests the verdicts that rest on finding an order: sequential consistency, and every guarantee
//! when values repeat. Also tests histories of many sessions.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::history::Value;
use rashomon_checker::internal::consistency::check::check;
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::consistency::result::GuaranteeResult;
use rashomon_checker::internal::history::event::EventType;
use rashomon_checker::verdict::Guarantees;
use rashomon_checker::{Spec, VerdictKind};

use super::brute::Facts;
use super::hierarchy::definitions;
use super::scribe::{NODES, Op, history};
use crate::thorough::cases;

const KEYS: [&str; 3] = ["x", "y", "z"];
const MODELS: [Guarantee; 6] = [
    Guarantee::Sequential,
    Guarantee::CausalMemory,
    Guarantee::CausalConvergence,
    Guarantee::Causal,
    Guarantee::Pram,
    Guarantee::Coherence,
];
const SESSION_GUARANTEES: [Guarantee; 4] = [
    Guarantee::ReadYourWrites,
    Guarantee::MonotonicReads,
    Guarantee::MonotonicWrites,
    Guarantee::WritesFollowReads,
];

/// The shape of a sequentially consistent history.
#[derive(Clone, Copy)]
struct Shape {
    operations: u64,
    clients: u64,
    keys: usize,
    /// The number of different values, or `None` if each is written once.
    values: Option<i64>,
    has_cas: bool,
    /// The largest offset between the clocks of two clients, in operations. Without one, the
    /// history is linearizable.
    skew: u64,
}

const SMALL: Shape =
    Shape { operations: 7, clients: 3, keys: 2, values: None, has_cas: true, skew: 8 };

fn generate(rng: &mut ChaCha8Rng, shape: Shape) -> Vec<Op> {
    let offsets: Vec<u64> = (0..shape.clients).map(|_| rng.random_range(0..=shape.skew)).collect();
    let mut processes: Vec<u64> = (0..shape.clients).collect();
    let mut previous: Vec<Option<usize>> = vec![None; processes.len()];
    let mut stored = vec![Value::Nil; shape.keys];
    let mut ops: Vec<Op> = Vec::new();
    for number in 0..shape.operations {
        let (client, key) = (rng.random_range(0..processes.len()), rng.random_range(0..shape.keys));
        let new =
            Value::Int(shape.values.map_or(number as i64, |count| rng.random_range(0..count)));
        let (f, input) = match rng.random_range(0..6) {
            0 if shape.has_cas => ("cas", Value::list([stored[key].clone(), new.clone()])),
            0..3 => ("write", new.clone()),
            _ => ("read", Value::Nil),
        };
        let output = if f == "read" { stored[key].clone() } else { input.clone() };
        let times_out = f != "read" && rng.random_bool(0.1);
        if f != "read" && (!times_out || rng.random_bool(0.5)) {
            stored[key] = new;
        }
        // The operation takes effect at `now`. The low digits make all times unique.
        let now = 10 + number + offsets[client];
        let call = (now - rng.random_range(0..4)) * 10_000 + number;
        let ret = (now + rng.random_range(0..4)) * 10_000 + 5_000 + number;
        let mut op = Op {
            process: processes[client],
            node: NODES[0],
            f,
            key: KEYS[key],
            input,
            output,
            kind: if times_out { EventType::Info } else { EventType::Ok },
            error: None,
            call,
            ret,
        };
        if let Some(earlier) = previous[client].replace(ops.len())
            && ops[earlier].ret > call
        {
            ops[earlier].ret = now * 10_000 - 5_000 + earlier as u64;
            op.call = now * 10_000 + number;
        }
        processes[client] += if times_out { shape.clients } else { 0 };
        ops.push(op);
    }
    ops
}

/// Makes one read, if there is any, return the value of a random write of its key, or nothing.
fn corrupt_a_read(rng: &mut ChaCha8Rng, ops: &mut [Op]) {
    let start = rng.random_range(0..ops.len());
    let Some(read) = (start..ops.len()).find(|at| ops[*at].f == "read") else { return };
    let writes = ops.iter().filter(|op| op.f == "write" && op.key == ops[read].key);
    let values: Vec<Value> = writes.map(|op| op.input.clone()).chain([Value::Nil]).collect();
    ops[read].output = values[rng.random_range(0..values.len())].clone();
}

/// Returns whether each of `guarantees` holds, or `None` where the checker is undecided.
fn verdicts(ops: &[Op], guarantees: &[Guarantee]) -> Vec<Option<bool>> {
    let rows = check(&history(ops, None), guarantees, &Options::default());
    let verdict = |finding| match finding {
        GuaranteeResult::Held { .. } => Some(true),
        GuaranteeResult::Violated(_) => Some(false),
        GuaranteeResult::Unknown { .. } => None,
    };
    rows.into_iter().map(|row| verdict(row.result)).collect()
}

#[test]
fn sequential_consistency_is_exact_where_real_time_misleads() {
    let mut violations = 0;
    for seed in 0..cases(10_000) {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut ops = generate(rng, Shape { operations: 14, clients: 4, skew: 14, ..SMALL });
        corrupt_a_read(rng, &mut ops);
        let holds = definitions::holds(&ops, Guarantee::Sequential);
        assert_eq!(verdicts(&ops, &[Guarantee::Sequential]), [Some(holds)], "seed {seed}");
        violations += u64::from(!holds);
    }
    assert!(violations > cases(1_000), "{violations}");
}

#[test]
fn an_order_is_found_however_far_it_is_from_real_time() {
    for seed in 0..cases(500) {
        let shape = Shape { operations: 300, clients: 8, keys: 3, skew: 300, ..SMALL };
        let ops = generate(&mut ChaCha8Rng::seed_from_u64(seed), shape);
        assert_eq!(verdicts(&ops, &[Guarantee::Sequential]), [Some(true)], "seed {seed}");
    }
}

#[test]
fn a_linearizable_history_is_decided_whichever_values_repeat() {
    for seed in 0..cases(300) {
        let values = Some([3, 5, 100][seed as usize % 3]);
        let shape = Shape { operations: 200, clients: 5, values, skew: 0, ..SMALL };
        let ops = generate(&mut ChaCha8Rng::seed_from_u64(seed), shape);
        let guarantees = [&MODELS[..], &SESSION_GUARANTEES].concat();
        assert_eq!(verdicts(&ops, &guarantees), [Some(true); 10], "seed {seed}");
    }
}

#[test]
fn models_match_the_definitions_when_values_repeat() {
    let mut undecided = 0;
    for seed in 0..cases(10_000) {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut ops = generate(rng, Shape { values: Some(2), ..SMALL });
        corrupt_a_read(rng, &mut ops);
        let is_sequential = definitions::holds(&ops, Guarantee::Sequential);
        for (model, verdict) in MODELS.into_iter().zip(verdicts(&ops, &MODELS)) {
            if is_sequential {
                assert_eq!(verdict, Some(true), "seed {seed}: {model}");
            } else if let Some(holds) = verdict {
                assert_eq!(holds, definitions::holds(&ops, model), "seed {seed}: {model}");
            } else {
                undecided += 1;
            }
        }
    }
    assert!(undecided > 0, "no violation depended on a repeated value");
}

#[test]
fn session_guarantees_match_the_definitions_when_values_repeat() {
    let mut violated = 0;
    for seed in 0..cases(15_000) {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let shape =
            Shape { operations: 9, keys: 1, values: Some(2), has_cas: seed % 2 == 0, ..SMALL };
        let mut ops = generate(rng, Shape { skew: seed % 3, ..shape });
        corrupt_a_read(rng, &mut ops);
        let facts = Facts::of(&ops, u64::MAX, Clocks::PERFECT);
        // A read that no write explains can leave a guarantee undecided.
        let is_explained = facts.register_has(Guarantee::NoValuesFromNowhere) == Some(true);
        for (verdict, guarantee) in
            verdicts(&ops, &SESSION_GUARANTEES).into_iter().zip(SESSION_GUARANTEES)
        {
            if let Some(holds) = facts.register_has(guarantee) {
                if is_explained || verdict.is_some() {
                    assert_eq!(verdict, Some(holds), "seed {seed}: {guarantee}");
                }
                violated += u64::from(verdict == Some(false));
            }
        }
    }
    assert!(violated > 20, "only {violated} violations");
}

/// Each session reads the value of the one before it and replaces it, except that one of them does
/// not read. The value before that one is lost unless the final read returns it.
#[test]
fn a_lost_sibling_is_found_in_any_of_many_sessions() {
    const SESSIONS: i64 = 120;
    let op = |process: i64, f, input, output, call: i64| Op {
        process: process as u64,
        node: NODES[0],
        f,
        key: "x",
        input,
        output,
        kind: EventType::Ok,
        error: None,
        call: call as u64,
        ret: call as u64 + 1,
    };
    for blind in [1, 16, 17, 80, 81, 100, SESSIONS - 1] {
        let mut ops = Vec::new();
        for session in 0..SESSIONS {
            if session != 0 && session != blind {
                let seen = Value::list([Value::Int(session - 1)]);
                ops.push(op(session, "read", Value::Nil, seen, 10 * session));
            }
            let value = Value::Int(session);
            ops.push(op(session, "write", value.clone(), value, 10 * session + 5));
        }
        for (also, holds) in [(blind - 1, true), (blind - 2, false)] {
            let values = [also, SESSIONS - 1].into_iter().filter(|value| *value >= 0);
            let seen = Value::list(values.map(Value::Int));
            let last = op(SESSIONS, "read", Value::Nil, seen, 10_010);
            let history = history(&[&ops[..], &[last]].concat(), Some(10_000));
            let rows = check(&history, &[Guarantee::NoLostWrites], &Options::default());
            match &rows[0].result {
                GuaranteeResult::Violated(violation) => {
                    let lost = format!("process {0} wrote {0} ", blind - 1);
                    assert!(!holds && violation.sentence.contains(&lost), "{violation:?}");
                }
                finding => assert!(holds && matches!(finding, GuaranteeResult::Held { .. })),
            }
        }
    }
}

/// Checks `guarantee` on `rows`, each of which is one operation.
fn verdict_of_table(guarantee: &str, clocks: Clocks, rows: &str) -> VerdictKind {
    let table = format!("process;node;f;key;value;call;return;status\n{}", rows.replace(' ', ""));
    let spec = Spec::new().guarantees(guarantee.parse::<Guarantees>().unwrap()).clocks(clocks);
    spec.check_reader(table.as_bytes(), "history.csv").unwrap().verdict()
}

/// Each key is linearizable, because each read touches the other client's write.
#[test]
fn store_buffering_is_not_sequential_when_times_touch() {
    let unique = "1; n1; write; x; 0; 3; 4; ok
                  2; n2; write; y; 0; 3; 4; ok
                  1; n1; write; x; 1; 10; 20; ok
                  2; n2; write; y; 1; 10; 20; ok
                  1; n1; read; y; 0; 20; 30; ok
                  2; n2; read; x; 0; 20; 30; ok";
    assert_eq!(verdict_of_table("sequential", Clocks::PERFECT, unique), VerdictKind::Violation);
    let repeated = format!("1; n1; write; x; 0; 1; 2; ok\n2; n2; write; y; 0; 1; 2; ok\n{unique}");
    assert_ne!(verdict_of_table("sequential", Clocks::PERFECT, &repeated), VerdictKind::Valid);
}

#[test]
fn a_guessed_write_does_not_hide_a_violation() {
    // Nobody writes 7, so the compare-and-set cannot explain the read.
    let impossible_write = "1; n1; write; x; 1; 1; 2; ok
                            1; n1; write; x; 2; 3; 4; ok
                            2; n1; cas; x; [7,1]; 5; 6; timeout
                            1; n1; read; x; 1; 7; 8; ok";
    let verdict = verdict_of_table("read-your-writes", Clocks::PERFECT, impossible_write);
    assert_ne!(verdict, VerdictKind::Valid);

    // The node n2 has seen both writes of 1 before it writes 2.
    let seen_by_clock = "1; n1; write; x; 1; 1; 2; ok
                         1; n1; write; x; 5; 3; 4; ok
                         1; n1; write; x; 1; 5; 6; ok
                         2; n2; read; x; 5; 7; 8; ok
                         2; n2; read; x; 1; 9; 10; ok
                         3; n2; write; x; 2; 11; 12; ok
                         4; n3; read; x; 2; 13; 14; ok
                         4; n3; read; x; 1; 15; 16; ok";
    let verdict = verdict_of_table("monotonic-reads", Clocks::Hybrid, seen_by_clock);
    assert_ne!(verdict, VerdictKind::Valid);
}
