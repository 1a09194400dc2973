//! Tests of the `echo` checker.

use crate::collections::definitions::echo::*;
use crate::collections::support::*;

#[test]
fn a_correct_server_is_valid() {
    assert_correct("echo", simulate_echo_server);
}

#[test]
fn agrees_with_the_oracle() {
    assert_agrees_on_bugs("echo", simulate_echo_server, &["same-echo"], |ops, found| {
        *found == oracle(ops)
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
