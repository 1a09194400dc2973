//! Tests of the `watch` checker.

use rashomon_checker::verdict::Report;

use crate::collections::definitions::watch::*;
use crate::collections::support::*;

const PROPERTIES: [&str; 8] = [
    "in-order",
    "no-duplicates",
    "revisions-whole",
    "nothing-late",
    "only-requested",
    "nothing-skipped",
    "same-events",
    "no-events-from-nowhere",
];

#[test]
fn a_correct_store_is_valid() {
    assert_correct("watch", simulate_watched_store);
}

#[test]
fn agrees_with_the_oracle() {
    assert_agrees_on_bugs("watch", simulate_watched_store, &PROPERTIES, |ops, found| {
        *found == oracle(ops)
    });
}

/// Checks a put of 5 to `k` at revision 2, followed by a watch.
fn check_put_then_watch(key: &str, request: &str, messages: &str) -> Report {
    check(None, &lines(&[("put", "k", "5", "[2,5]"), ("watch", key, request, messages)]))
}

const PUT: &str = r#"[{"events":[[2,"k",5]]}]"#;

#[test]
fn a_watch_receives_only_the_requested_events() {
    assert_violation(
        &check_put_then_watch("", r#"{"revision":90}"#, PUT),
        "watched from revision 90",
    );
    assert_violation(
        &check_put_then_watch("", r#"{"prefix":"cfg/"}"#, PUT),
        "did not watch that key",
    );
    assert_violation(&check_put_then_watch("other", "2", PUT), "did not watch that key");
    assert_valid(&check_put_then_watch("k", "2", PUT));
}

#[test]
fn a_put_has_one_revision_and_a_deletion_needs_no_operation() {
    assert_violation(
        &check_put_then_watch("", "2", r#"[{"events":[[2,"k",5],[3,"k",5]]}]"#),
        "at revision 2",
    );
    assert_valid(&check_put_then_watch("", "2", r#"[{"events":[[2,"k",5],[3,"k",null]]}]"#));
}

#[test]
fn a_progress_message_shows_that_a_watch_has_begun() {
    assert_violation(
        &check_put_then_watch("", "{}", r#"[{"revision":1},{"revision":3}]"#),
        "nothing-skipped",
    );
    assert_untested(&check_put_then_watch("", "{}", r#"[{"revision":2},{"revision":3}]"#));
}

#[test]
fn checking_for_missed_events_needs_a_second_operation() {
    assert_untested(&check_put_then_watch("", "2", "[]"));
    let watch = ("watch", "", "2", PUT);
    assert_untested(&check(None, &lines(&[watch])));
    assert_valid(&check(None, &lines(&[watch, watch])));
}
