//! Tests of the `lease-ttl` checker.

use crate::collections::definitions::lease::*;
use crate::collections::support::*;

#[test]
fn a_correct_store_is_valid() {
    assert_correct("lease-ttl", simulate_lease_store);
}

#[test]
fn agrees_with_the_oracle() {
    assert_agrees_on_bugs(
        "lease-ttl",
        simulate_lease_store,
        &["no-early-expiry", "no-revived-leases"],
        |ops, found| found.is_empty() == per_key(ops, oracle).is_empty(),
    );
}

const GRANT: (&str, &str, &str, &str) = ("grant", "l", "5000", "5000");
const RENEW: (&str, &str, &str, &str) = ("renew", "l", "5000", "5000");
const ALIVE: (&str, &str, &str, &str) = ("alive", "l", "null", "true");
const GONE: (&str, &str, &str, &str) = ("alive", "l", "null", "false");

#[test]
fn a_revoked_lease_is_not_renewed() {
    let history = lines(&[GRANT, ALIVE, ("revoke", "l", "null", "null"), GONE, RENEW]);
    assert_violation(&check(None, &history), "no-revived-leases");
}

#[test]
fn a_lease_is_checked_once_something_proves_that_it_exists() {
    let indeterminate_grant = |proof| {
        lines(&[GRANT, proof, GONE]).replacen(r#""ok""#, r#""info""#, 1).replacen(
            r#""process":0"#,
            r#""process":1"#,
            2,
        )
    };
    assert_violation(&check(None, &indeterminate_grant(RENEW)), "no-early-expiry");
    assert_violation(&check(None, &indeterminate_grant(ALIVE)), "no-early-expiry");
    assert_untested(&check(None, &indeterminate_grant(GONE)));
    assert_violation(&check(Some("lease-ttl"), &lines(&[RENEW, GONE])), "no-early-expiry");
    assert_valid(&check(Some("lease-ttl"), &lines(&[RENEW, ALIVE])));
}

#[test]
fn a_shorter_renewal_or_result_shortens_the_lease() {
    for renewal in [("renew", "l", "4", "4"), ("renew", "l", "5000", "4")] {
        assert_valid(&check(None, &lines(&[GRANT, renewal, ALIVE, GONE])));
        assert_violation(&check(None, &lines(&[GRANT, renewal, GONE])), "renewed it for 4 ms");
    }
}
