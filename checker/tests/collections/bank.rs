//! Tests of the `bank` checker.

use rashomon_checker::Spec;

use crate::collections::definitions::bank::*;
use crate::collections::support::*;

#[test]
fn a_correct_bank_is_valid() {
    assert_correct("bank", simulate_banks_with_any_totals);
    assert_correct("bank(total=9)", simulate_banks_with_equal_totals);
}

#[test]
fn agrees_with_the_oracle() {
    let properties = ["constant-total", "no-negative-balances"];
    let any: Vec<i64> = (-30..=12).collect();
    assert_agrees_on_bugs("bank", simulate_banks_with_any_totals, &properties, |ops, found| {
        *found == per_key(ops, |ops| oracle(ops, &any))
    });
    assert_agrees_on_bugs(
        "bank(total=9)",
        simulate_banks_with_equal_totals,
        &properties,
        |ops, found| *found == per_key(ops, |ops| oracle(ops, &[9])),
    );
}

fn reads(balances: &[&str]) -> String {
    lines(&balances.iter().map(|it| ("read", "", "null", *it)).collect::<Vec<_>>())
}

#[test]
fn a_single_read_is_checked_only_if_the_total_is_given() {
    assert_untested(&check(Some("bank"), &reads(&["[1,2,3]"])));
    assert_valid(&check(Some("bank(total=6)"), &reads(&["[1,2,3]"])));
}

#[test]
fn a_nil_balance_is_a_violation() {
    assert_violation(
        &check(Some("bank"), &reads(&["[1,null,3]"])),
        "nil as the balance of account 1",
    );
}

#[test]
fn a_malformed_read_is_an_error_but_masks_no_violation() {
    let malformed = r#"[1,"x",3]"#;
    assert_violation(
        &check(Some("bank"), &reads(&[malformed, "[1,2,3]", "[1,2,2]"])),
        "total of 5",
    );
    let spec = Spec::new().model(Some("bank".parse().expect("a model")));
    let error =
        spec.check_reader(reads(&["[1,2,3]", malformed]).as_bytes(), "history").unwrap_err();
    assert!(error.to_string().contains("not an integer"), "{error}");
}
