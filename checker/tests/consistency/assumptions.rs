//! Tests the rows of a report on short histories: which clocks a violation needs, and what the
//! guarantees show together.

use rashomon_checker::consistency::Clocks;
use rashomon_checker::internal::verdict::guarantees::has_provisional_violation;
use rashomon_checker::verdict::{Guarantees, Report};
use rashomon_checker::{Spec, VerdictKind};

use super::figures::parse;
use crate::scribe::history;

const SESSIONS: &str = "read-your-writes,monotonic-reads,monotonic-writes,writes-follow-reads";

/// Checks the operations in `text`, separated by semicolons, as `rashomon check` does.
fn check(text: &str, guarantees: &str, clocks: Option<&str>) -> Report {
    let (ops, end) = parse(&text.replace(';', "\n"));
    let spec = Spec::new().guarantees(guarantees.parse::<Guarantees>().unwrap());
    let clocks: Option<Clocks> = clocks.map(|clocks| clocks.parse().unwrap());
    spec.clocks(clocks).check(history(&ops, end)).unwrap()
}

#[track_caller]
fn assert_report(report: &Report, verdict: VerdictKind, ending: &str) {
    assert_eq!(report.verdict(), verdict, "{}", report.why());
    assert!(report.why().ends_with(ending), "{}", report.why());
}

#[test]
fn a_violation_names_the_weakest_assumption_that_proves_it() {
    let at_two_nodes = "1 n1 write 1; 2 n2 write 2; end; 8 n1 read 1";
    let at_one_node = "1 n1 write 1; 2 n1 write 2; end; 8 n1 read 1";
    let by_cas = "1 n1 write 1; 2 n2 cas [1,2]; end; 8 n1 read 1";
    let by_hybrid = "what its node has seen; --clocks unknown drops that)";
    for (text, clocks, verdict, ending) in [
        (at_two_nodes, None, VerdictKind::Unknown, "which is older"),
        (at_two_nodes, Some("perfect"), VerdictKind::Violation, "--clocks hybrid drops that)"),
        (at_two_nodes, Some("10ns"), VerdictKind::Violation, "10ns; --clocks unknown drops that)"),
        (at_two_nodes, Some("1us"), VerdictKind::Valid, "held"),
        (at_two_nodes, Some("hybrid"), VerdictKind::Valid, "held"),
        (at_one_node, None, VerdictKind::Violation, by_hybrid),
        (at_one_node, Some("perfect"), VerdictKind::Violation, by_hybrid),
        (at_one_node, Some("unknown"), VerdictKind::Valid, "held"),
        (by_cas, None, VerdictKind::Violation, "which is older"),
        (by_cas, Some("perfect"), VerdictKind::Violation, "which is older"),
    ] {
        assert_report(&check(text, "no-lost-writes", clocks), verdict, ending);
    }
}

#[test]
fn a_violation_for_any_design_is_shown_before_one_that_needs_perfect_clocks() {
    let text = "1 n1 write x 1; 2 n2 write x 2; 1 n1 write y 3; 2 n1 write y 4; end; \
                8 n1 read x 1; 8 n1 read y 3";
    for clocks in [None, Some("perfect")] {
        let report = check(text, "no-lost-writes", clocks);
        assert!(report.why().starts_with("no-lost-writes is violated: key y"), "{}", report.why());
    }
}

#[test]
fn a_client_that_reads_a_value_which_it_overwrote_needs_no_stated_clocks() {
    for text in [
        "1 n1 write 1; 1 n2 write 2; 1 n1 read 1",
        "2 n1 write 1; 1 n1 read 1; 1 n2 write 2; 1 n1 read 1",
        "1 n1 write 1; 1 n1 write 1; 1 n2 write 2; 1 n1 read 1",
    ] {
        let report = check(text, "read-your-writes", None);
        assert_report(&report, VerdictKind::Violation, "--clocks hybrid drops that)");
        assert_eq!(check(text, "read-your-writes", Some("hybrid")).verdict(), VerdictKind::Valid);
    }
    // Without that claim, a client may move to a node that lags.
    let text = "1 n1 write 1; 1 n2 write 2; 1 n1 read 1; end; 8 n1 read 1";
    assert_eq!(check(text, "no-lost-writes", None).verdict(), VerdictKind::Unknown);
}

#[test]
fn only_the_client_that_overwrote_a_version_is_bound_by_that() {
    // Process 1 may read the second delete, and process 2 wrote nothing.
    let text = "1 n2 delete nil; 1 n1 write 2; 1 n1 read 2; 2 n1 read 2; 2 n1 read nil; 4 n1 delete nil; 1 n1 read nil";
    assert_eq!(check(text, "monotonic-reads", None).verdict(), VerdictKind::Unknown);
    let text = "1 n2 write 1; 1 n1 write 2; 2 n1 read 2; 2 n1 read 1; 1 n2 read 1";
    assert_eq!(check(text, "monotonic-reads", None).verdict(), VerdictKind::Unknown);
    let text = "1 n2 write 1; 1 n1 write 2; 1 n1 read 2; 1 n2 read 1";
    assert_eq!(check(text, "monotonic-reads", None).verdict(), VerdictKind::Violation);
}

#[test]
fn equal_times_keep_the_order_of_a_client_at_one_node() {
    let table = "process;node;f;key;value;call;return
                 2;n2;write;y;1;1;2
                 2;n2;write;y;2;2;3
                 1;n1;write;x;1;1;2
                 1;n1;write;x;2;2;3
                 3;n1;read;x;2;4;5
                 3;n1;read;x;1;6;7
                 4;n1;read;y;2;4;5
                 4;n1;read;y;2;6;7";
    let spec = Spec::new().guarantees("monotonic-reads".parse::<Guarantees>().unwrap());
    let report = spec.check_reader(table.replace(' ', "").as_bytes(), "ties.csv").unwrap();
    assert_report(&report, VerdictKind::Violation, "--clocks unknown drops that)");
}

#[test]
fn a_loss_names_a_write_that_is_newer_than_the_latest_source() {
    let text = "1 n1 write 1; 1 n1 write 2; 3 n1 write 1; 1 n1 write 3; end; 8 n1 read 1";
    let report = check(text, "no-lost-writes", Some("perfect"));
    assert!(report.why().contains("key x: process 1 wrote 3 (line 8), but"), "{}", report.why());
}

#[test]
fn perfect_clocks_prove_whatever_hybrid_ones_do() {
    let text = "1 n1 write 1 info; 2 n1 read 1; 2 n1 delete nil; end; 8 n1 read 1";
    for clocks in [None, Some("perfect"), Some("hybrid")] {
        assert_eq!(check(text, "no-resurrection", clocks).verdict(), VerdictKind::Violation);
    }
}

#[test]
fn guarantees_that_hold_only_one_by_one_are_one_further_violation() {
    let report = check("1 n1 write 1; 1 n1 write 2; 1 n1 read 1", SESSIONS, Some("unknown"));
    assert_eq!(
        report.why(),
        "one-write-order is violated: key x: no order of the writes satisfies read-your-writes and \
         monotonic-writes together: process 1 wrote 1 (line 2) and then wrote 2 (line 4), but \
         process 1 wrote 2 (line 4) and then read 1 (line 6)"
    );
    assert_eq!(report.findings().iter().count(), 1);
}

#[test]
fn an_ambiguous_nil_is_decided() {
    let text = "3 n1 delete nil info; 1 n1 write 1; 2 n1 read 1; 2 n2 read nil";
    assert_eq!(check(text, "monotonic-reads", None).verdict(), VerdictKind::Valid);
    let again = check(&format!("{text}; 2 n1 read 1"), "monotonic-reads", None);
    assert_eq!(again.verdict(), VerdictKind::Violation);
    // Whichever delete is last, the other node's write is newer.
    let text = "1 n1 delete nil; 1 n1 write 1; 2 n2 delete nil; 2 n2 write 2; end; 8 n1 read nil";
    let report = check(text, "no-lost-writes", Some("hybrid"));
    assert_eq!(
        (report.verdict(), report.guarantees[0].operations.len()),
        (VerdictKind::Violation, 5)
    );
}

#[test]
fn a_guarantee_that_cannot_fail_is_not_reported_as_tested() {
    let text = "1 n1 write 1; 1 n1 write 2; 2 n2 read 2; 2 n2 read 1";
    let report = check(text, "monotonic-writes", None);
    assert_eq!(report.verdict(), VerdictKind::Unknown);
    assert!(report.why().contains("cannot be checked without final reads"), "{}", report.why());
    for ending in ["1 n1 write y 5; end; 8 n1 read y 5", "end; 8 n1 read 1; 9 n2 read 2"] {
        let report = check(&format!("{text}; {ending}"), "monotonic-writes", None);
        assert_eq!(report.guarantees[0].tested, Some(0), "{ending}");
    }
}

#[test]
fn clocks_round_trip_through_text() {
    for text in ["perfect", "hybrid", "unknown", "1ns", "1500us", "50ms", "90s", "2m", "1h"] {
        assert_eq!(text.parse::<Clocks>().unwrap().to_string(), text);
    }
    for (text, same) in [("0", "perfect"), ("0.05", "50ms"), ("1.5 min", "90s"), (".3s", "300ms")] {
        assert_eq!(text.parse::<Clocks>(), same.parse());
    }
    for text in ["", "-1s", "vector", "5 weeks", "1e30", "nan"] {
        assert!(text.parse::<Clocks>().is_err(), "{text}");
    }
}

#[test]
fn two_guarantees_are_enough_to_need_one_order() {
    let text = "1 n1 write 1; 2 n2 write 2; 1 n1 read 2; 3 n3 read 2; 3 n3 read 1";
    for (guarantees, verdict) in [
        ("read-your-writes", VerdictKind::Valid),
        ("monotonic-reads", VerdictKind::Valid),
        ("read-your-writes,monotonic-reads", VerdictKind::Violation),
    ] {
        assert_eq!(check(text, guarantees, Some("unknown")).verdict(), verdict, "{guarantees}");
    }
}

#[test]
fn an_indeterminate_write_belongs_to_a_node_only_if_it_stayed_there() {
    for (invoked_at, verdict) in [("n2", VerdictKind::Violation), ("n1", VerdictKind::Valid)] {
        let table = format!(
            "process,type,node,f,key,value
             1,invoke,n2,write,x,1
             1,ok,n2,write,x,1
             2,invoke,{invoked_at},write,x,2
             2,info,n2,write,x,2
             3,invoke,n3,read,x,
             3,ok,n3,read,x,2
             3,invoke,n3,read,x,
             3,ok,n3,read,x,1"
        );
        let spec = Spec::new().guarantees("monotonic-reads".parse::<Guarantees>().unwrap());
        let spec = spec.clocks(Some("hybrid".parse().unwrap()));
        let report = spec.check_reader(table.replace(' ', "").as_bytes(), "moved.csv").unwrap();
        assert_eq!(report.verdict(), verdict, "{invoked_at}: {}", report.why());
    }
}

#[test]
fn a_value_needs_updates_that_produce_it() {
    for (updates, possible, impossible) in [
        ("1 n1 increment 5; 1 n1 increment 10", "10", "7"),
        ("1 n1 add 1; 1 n1 remove 7", "[1]", "[1,7]"),
    ] {
        for (read, verdict) in
            [(possible, VerdictKind::Valid), (impossible, VerdictKind::Violation)]
        {
            let report =
                check(&format!("{updates}; 2 n2 read {read}"), "no-values-from-nowhere", None);
            assert_eq!(report.verdict(), verdict, "{updates}: {}", report.why());
        }
    }
}

#[test]
fn later_reads_may_undo_a_loss_whether_or_not_the_clocks_are_stated() {
    for clocks in [None, Some("perfect")] {
        for (read, is_lost) in [(1, true), (2, false)] {
            let text = format!("1 n1 write 1; 2 n2 write 2; end; 8 n1 read {read}");
            let report = check(&text, "no-lost-writes", clocks);
            assert_eq!(has_provisional_violation(&report.guarantees), is_lost, "{clocks:?}");
        }
    }
}
