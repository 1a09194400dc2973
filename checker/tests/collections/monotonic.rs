//! Tests of the `monotonic` checker.

use rashomon_checker::Spec;

use crate::collections::support::*;

fn reads(first: &str, second: &str) -> String {
    lines(&[("read", "", "null", first), ("read", "", "null", second)])
}

#[test]
fn integers_beyond_64_bits_are_compared_exactly() {
    let (low, high) = ("9223372036854775809", "9223372036854775813");
    assert_valid(&check(Some("monotonic"), &reads(low, high)));
    assert_valid(&check(Some("monotonic"), &reads("-1", high)));
    assert_violation(&check(Some("monotonic"), &reads(high, low)), "got 9223372036854775809");
}

#[test]
fn an_unusable_number_is_rejected_with_the_cause() {
    for (number, cause) in
        [("1.5".to_owned(), "not an integer"), ("9".repeat(40), "outside the range")]
    {
        let spec = Spec::new().model(Some("monotonic".parse().expect("a model")));
        let error = spec.check_reader(reads("1", &number).as_bytes(), "history").unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
}
