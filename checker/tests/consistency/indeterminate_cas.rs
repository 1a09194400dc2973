//! Tests chains of compare-and-sets that timed out, which random histories rarely contain.

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::history::Value;
use rashomon_checker::internal::consistency::check::check;
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::consistency::result::GuaranteeResult;
use rashomon_checker::internal::history::event::EventType;

use crate::scribe::{NODES, Op, history};

const FINAL_READS: u64 = 100;

fn op(process: u64, f: &'static str, value: i64, call: u64) -> Op {
    let output = Value::Int(value);
    let input = if f == "read" { Value::Nil } else { output.clone() };
    let kind = EventType::Ok;
    Op {
        process,
        node: NODES[0],
        f,
        key: "x",
        input,
        output,
        kind,
        error: None,
        call,
        ret: call + 1,
    }
}

/// Returns a compare-and-set from each of `values` to the next. The last is invoked first, at `start`.
fn chain(values: &[i64], start: u64) -> Vec<Op> {
    let cas = |(pair, call): (&[i64], u64)| {
        let input = Value::list(pair.iter().copied().map(Value::Int));
        Op { input, kind: EventType::Info, ..op(100 + call, "cas", 0, call) }
    };
    values.windows(2).rev().zip((start..).step_by(2)).map(cas).collect()
}

/// Returns the description of the violation, or `None` if `guarantee` holds.
fn violation(ops: &[Op], guarantee: Guarantee) -> Option<String> {
    match check(&history(ops, Some(FINAL_READS)), &[guarantee], &Options::default())
        .remove(0)
        .result
    {
        GuaranteeResult::Held { .. } => None,
        GuaranteeResult::Violated(violation) => Some(violation.sentence),
        GuaranteeResult::Unknown { why } => panic!("{why}"),
    }
}

#[test]
fn an_observed_cas_is_newer_than_the_value_that_it_replaced() {
    for values in [&[1, 2][..], &[1, 3, 2], &[1, 4, 3, 2]] {
        for (first, second) in [(1, 2), (2, 1)] {
            // Nobody observes the second chain, so its cycle must not hide the violation.
            let mut ops = [chain(values, 10), chain(&[8, 9, 8], 20)].concat();
            ops.extend([
                op(0, "write", 1, 30),
                op(1, "read", first, 40),
                op(1, "read", second, 50),
            ]);
            assert_eq!(
                violation(&ops, Guarantee::MonotonicReads).is_some(),
                first == 2,
                "{values:?}"
            );
        }
    }
}

#[test]
fn a_cas_that_contradicts_the_order_of_writes_hides_no_violation() {
    let cas = |from, to, call| Op { kind: EventType::Ok, ..chain(&[from, to], call).remove(0) };
    let mut rollback = chain(&[1, 3], 30);
    rollback.extend([op(0, "write", 1, 10), op(0, "write", 2, 20), cas(3, 4, 40)]);
    rollback.push(op(1, "read", 1, FINAL_READS + 10));
    assert!(violation(&rollback, Guarantee::MonotonicWrites).is_some());

    let mut stale = chain(&[3, 1], 10);
    stale.extend([
        cas(1, 2, 20),
        op(0, "write", 3, 30),
        op(0, "read", 3, 40),
        op(0, "read", 2, 50),
    ]);
    assert!(violation(&stale, Guarantee::ReadYourWrites).is_some());
    assert!(violation(&stale, Guarantee::MonotonicReads).is_some());
}

#[test]
fn a_cas_explains_a_regular_read_only_if_it_can_find_its_expected_value() {
    for (values, start, is_regular) in [
        (&[2, 1][..], 50, true),
        (&[2, 3, 4, 1], 50, true),
        (&[1, 3, 1], 20, true),
        (&[1, 3, 1], 50, false),
        (&[1, 1], 50, false),
        (&[1, 3], 50, false),
        (&[9, 1], 20, false),
        (&[9, 3, 4], 20, false),
    ] {
        let mut ops = chain(values, start);
        let last = values[values.len() - 1];
        ops.extend([op(0, "write", 1, 10), op(0, "write", 2, 40), op(0, "read", last, 70)]);
        let sentence = violation(&ops, Guarantee::Regular);
        assert_eq!(sentence.is_none(), is_regular, "{values:?} at {start}");
        assert!(sentence.is_none_or(|sentence| sentence.contains("cannot have found")));
        assert_eq!(violation(&ops, Guarantee::Safe), None);
    }
}
