//! Tests of the `echo` checker.

use rashomon_checker::history::Value;

use crate::support::*;

fn reply(payload: Value) -> Value {
    Value::map([("type".into(), "echo_ok".into()), ("echo".into(), payload)])
}

fn simulate_echo_server(sim: &mut Sim) {
    for _ in 0..4 {
        let ((end, _), sent) = (sim.step(), sim.below(3));
        let payload = Value::Int(if sim.bug(0.2) { sim.below(3) } else { sent });
        let output = if sim.below(2) == 0 { reply(payload) } else { payload };
        sim.record("echo", None, sent.into(), output, end);
    }
}

#[test]
fn a_correct_server_is_valid() {
    assert_correct("echo", simulate_echo_server);
}

#[test]
fn agrees_with_the_oracle() {
    let is_wrong = |op: &Op| {
        op.is_ok("echo") && ![op.input.clone(), reply(op.input.clone())].contains(&op.output)
    };
    assert_agrees_on_bugs("echo", simulate_echo_server, &["same-echo"], |ops, found| {
        *found == names([("same-echo", ops.iter().any(is_wrong))])
    });
}

#[test]
fn the_payload_is_the_whole_result_or_its_echo_field() {
    let echo = |sent, received| check(None, &lines(&[("echo", "", sent, received)]));
    assert_valid(&echo(r#""a""#, r#"{"type":"echo_ok","echo":"a","in_reply_to":1}"#));
    assert_valid(&echo(r#"{"echo":1}"#, r#"{"echo":1}"#));
    assert_violation(&echo(r#""a""#, r#"{"type":"echo_ok","echo":"b"}"#), r#"got "b" back"#);
    assert_violation(&echo(r#""a""#, r#"{"type":"echo_ok"}"#), "same-echo");
}
