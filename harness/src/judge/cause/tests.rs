//! Tests the diagnosis of small, hand-written histories.

use rashomon_checker::history::Format;
use rashomon_checker::internal::consistency::options;
use rashomon_checker::internal::history::event::Event;
use rashomon_checker::internal::history::read::read_bytes;
use rashomon_checker::internal::linearizability::check;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::verdict::check::isolation;
use rashomon_checker::internal::verdict::counterexample::Counterexample;
use rashomon_checker::internal::verdict::guarantees::GuaranteeCheck;
use rashomon_checker::verdict::Guarantees;
use rashomon_checker::{History, Options};
use rashomon_nemesis::{Action, FileFault, Shutdown};

use super::*;
use crate::judge::coverage::coverage;

/// Returns the events of a successful operation served by `node`. Times are in milliseconds.
fn operation(
    process: u32,
    f: &str,
    value: &str,
    from: u32,
    to: u32,
    node: &str,
) -> Vec<(u32, String)> {
    let input = if f == "read" { "null" } else { value };
    let key = if f == "txn" { "null" } else { "\"x\"" };
    let event = |kind: &str, value: &str, at: u32| {
        let time = u64::from(at) * 1_000_000;
        let line = format!(
            "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"key\":{key},\"value\":{value},\
             \"time\":{time},\"node\":\"{node}\"}}"
        );
        (at, line)
    };
    vec![event("invoke", input, from), event("ok", value, to)]
}

/// Returns the events that inject and heal a fault. Times are in milliseconds.
fn fault(id: u32, done: &str, from: u32, to: u32) -> Vec<(u32, String)> {
    let kind = done.split(' ').next().expect("a verb");
    let event = |f: &str, value: String, at: u32| {
        let time = u64::from(at) * 1_000_000;
        let line = format!(
            "{{\"process\":\"nemesis\",\"type\":\"info\",\"f\":\"{f}\",\"value\":{value},\"time\":{time}}}"
        );
        (at, line)
    };
    let injected = format!(
        "{{\"fault\":{id},\"asked\":\"{done}\",\"done\":\"{done}\",\"sentence\":\"{done}\",\
         \"unscheduled\":{}}}",
        done.parse::<Action>().is_err()
    );
    let healed = format!("{{\"fault\":{id},\"took_effect\":true,\"observed\":\"it did\"}}");
    vec![event(kind, injected, from), event("heal", healed, to)]
}

fn leader_event(node: &str, term: u32, at: u32) -> Vec<(u32, String)> {
    let time = u64::from(at) * 1_000_000;
    let line = format!(
        "{{\"process\":\"monitor\",\"type\":\"info\",\"f\":\"leader\",\"time\":{time},\
         \"value\":{{\"node\":\"{node}\",\"term\":{term}}}}}"
    );
    vec![(at, line)]
}

fn events(parts: Vec<Vec<(u32, String)>>) -> Vec<Event> {
    let mut lines: Vec<(u32, String)> = parts.into_iter().flatten().collect();
    lines.sort_by_key(|(at, _)| *at);
    let text: String = lines.into_iter().map(|(_, line)| line + "\n").collect();
    read_bytes(text.as_bytes(), "h.jsonl", Some(Format::Jsonl)).expect("a history").events
}

/// Checks the history against `guarantees` and diagnoses the violation.
fn diagnose(parts: Vec<Vec<(u32, String)>>, guarantees: &str, system: &str) -> Cause {
    diagnose_events(&events(parts), guarantees, system)
}

fn diagnose_events(events: &[Event], guarantees: &str, system: &str) -> Cause {
    let history = History::from_events(events).expect("a history");
    let given: Guarantees = guarantees.parse().expect("guarantees");
    let verdict = check(&history, &"register".parse().expect("a model"), &Options::default());
    let verdict = verdict.expect("operations of a register");
    let options = options::Options::default();
    let guarantee_check = GuaranteeCheck { guarantees: &given, all: false, options: &options };
    let rows = guarantee_check.rows(&history, given.linearizable.then_some(&verdict));
    let counterexample = match &verdict {
        Verdict::Invalid(explanation) => Some(Counterexample::of(&history, explanation)),
        _ => None,
    };
    let coverage = coverage(&history);
    let (counterexample, guarantees) = (counterexample.as_ref(), &*rows);
    let case = Case { history: &history, coverage: &coverage, counterexample, guarantees, system };
    Cause::of(&case).expect("a guarantee is violated")
}

fn suspect_names(cause: &Cause) -> Vec<&str> {
    cause.look_for.iter().map(|suspect| &*suspect.name).collect()
}

/// Returns a history in which `node` serves a value that was overwritten at another node.
fn stale_read(node: &str) -> Vec<Vec<(u32, String)>> {
    vec![
        leader_event("n2", 1, 100),
        operation(1, "write", "1", 1000, 1010, "n2"),
        leader_event("n3", 2, 1900),
        operation(2, "write", "2", 2000, 2010, "n3"),
        operation(3, "read", "1", 2500, 2510, node),
        operation(4, "read", "2", 2600, 2610, "n3"),
    ]
}

#[test]
fn reports_a_partitioned_former_leader() {
    let mut parts = stale_read("n2");
    parts.push(fault(1, "cut n2 | n1, n3", 1500, 4000));
    let cause = diagnose(parts, "linearizable", "raft");
    assert_eq!(
        cause.explanation(),
        "n2 served the request: it was the former leader (term 1) and was cut off from n1 and n3 \
         since 1.50 s. n3 had led term 2 since 1.90 s. n3 had acknowledged `write 2` at \
         2.01 s."
    );
    assert_eq!(suspect_names(&cause), ["unconfirmed-read"]);
    assert_eq!(cause.because[0].nodes, ["n2"]);
    assert!(cause.hints().contains("(as in etcd 0.4 and Consul 0.4)"), "{}", cause.hints());
}

#[test]
fn likely_bugs_depend_on_the_serving_node() {
    let of = |node, system| diagnose(stale_read(node), "linearizable", system);
    let follower = of("n1", "raft");
    assert!(
        follower
            .explanation()
            .starts_with("n1 served the request: it was not seen to be the leader. n3 had led"),
        "{}",
        follower.explanation()
    );
    assert_eq!(suspect_names(&follower), ["follower-read"]);
    assert_eq!(suspect_names(&of("n2", "raft:reads=lease"))[0], "lease");
}

#[test]
fn reports_every_kind_of_fault_while_it_is_active() {
    let faults = [
        "cut n2 | n1, n3",
        "cut n2 -> n1",
        "cut n1 -> n2",
        "hold n2 | n1",
        "slow n2 | n1 by 0.3s",
        "lose n2 | n1 at 50%",
        "limit n2 | n1 to 10kB/s",
        "reset n2 | n1",
        "half-open n2 | n1",
        "pause n2",
        "slow-cpu n2 at 10%",
        "squeeze n2",
        "clock-jump n2 by 3s",
        "clock-drift n2 at 200%",
        "clock-strobe n2 every 0.2s",
        "stall n2 by 0.2s",
        "full-disk n2",
        "fsync-failure n2",
        "kill n2",
        "stop n2",
        "power-loss n2",
        "clock-jump n2",
    ];
    for done in faults {
        let first_statement = |node, from, to| {
            let mut parts = stale_read(node);
            parts.push(fault(1, done, from, to));
            diagnose(parts, "linearizable", "raft").because[0].text.clone()
        };
        let quiet = "n2 served the request: it was the former leader (term 1).";
        assert_ne!(first_statement("n2", 1500, 4000), quiet, "{done}");
        assert_eq!(first_statement("n2", 3000, 4000), quiet, "{done} came later");
        // Every fault here targets n2, so only a link fault can also affect n1.
        let is_link = done.contains('|') || done.contains("->");
        if !is_link {
            assert!(
                !first_statement("n1", 1500, 4000).contains(" and "),
                "{done} does not affect n1"
            );
        }
    }
    // The list above must cover every kind of shutdown. It omits file faults, which are one-off
    // events rather than node states.
    for shutdown in Shutdown::ALL {
        assert!(faults.iter().any(|it| it.starts_with(shutdown.verb())));
    }
    assert!(FileFault::ALL.iter().all(|it| format!("{} n2", it.name()).parse::<Action>().is_ok()));
}

#[test]
fn a_node_that_restarts_during_a_read_is_not_described_as_down() {
    for (from, expected) in [
        (2100, "it restarted at 2.70 s (during the operation)"),
        (2600, "it went down at 2.60 s and restarted at 2.70 s (during the operation)"),
    ] {
        let parts = vec![
            operation(1, "write", "1", 1000, 1010, "n1"),
            operation(2, "write", "2", 2000, 2010, "n1"),
            fault(1, "kill n1", from, 2700),
            operation(3, "read", "1", 2500, 2800, "n1"),
        ];
        let text = diagnose(parts, "linearizable", "single").explanation();
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn distinguishes_lost_writes_from_stale_reads() {
    let mut parts = vec![
        leader_event("n2", 1, 100),
        operation(1, "write", "1", 1000, 1010, "n2"),
        operation(2, "write", "2", 2000, 2010, "n2"),
        fault(1, "kill n1, n2", 2100, 2300),
        leader_event("n3", 2, 2400),
        operation(3, "read", "1", 2500, 2510, "n3"),
        operation(4, "read", "1", 2600, 2610, "n2"),
    ];
    let lost = diagnose(parts.clone(), "linearizable", "raft");
    let text = lost.explanation();
    assert!(text.contains("n1 and n2 were down until 2.30 s (kill)"), "{text}");
    assert!(
        text.ends_with("The acknowledged value is lost: 1 later read did not return it either."),
        "{text}"
    );
    assert_eq!(suspect_names(&lost), ["amnesia", "early-confirmation"]);
    parts.pop();
    parts.push(operation(4, "read", "2", 2600, 2610, "n1"));
    let stale = diagnose(parts, "linearizable", "raft");
    assert_eq!(
        suspect_names(&stale),
        [""; 0],
        "an election is no evidence: {}",
        stale.explanation()
    );
}

#[test]
fn diagnosis_of_a_transaction_lost_after_a_kill_mentions_the_restart() {
    let txn = |process, steps: &str, at| operation(process, "txn", steps, at, at + 10, "n1");
    let kill = || fault(1, "kill n1", 1500, 1600);
    // The second transaction's write is missing from a list, or overwritten without being read.
    let lists = vec![
        txn(1, r#"[["append","x",1]]"#, 1000),
        txn(2, r#"[["append","x",2]]"#, 1100),
        txn(5, r#"[["r","x",[1,2]]]"#, 1200),
        kill(),
        txn(3, r#"[["append","x",3]]"#, 2000),
        txn(4, r#"[["r","x",[1,3]]]"#, 2100),
    ];
    let registers = vec![
        txn(1, r#"[["w","x",1]]"#, 1000),
        txn(2, r#"[["r","x",1],["w","x",2]]"#, 1100),
        kill(),
        txn(3, r#"[["r","x",1],["w","x",3]]"#, 2000),
    ];
    for parts in [lists, registers] {
        let events = events(parts);
        let history = History::from_events(&events).expect("a history");
        let levels = ["serializable".parse().expect("a level")];
        let judged = isolation::check(&history, (&levels, &[]), true).expect("transactions");
        let (coverage, guarantees) = (coverage(&history), &*judged.rows);
        let (history, coverage) = (&history, &coverage);
        let case = Case { history, coverage, counterexample: None, guarantees, system: "postgres" };
        let cause = Cause::of(&case).unwrap_or_else(|| panic!("{guarantees:#?}"));
        assert!(
            cause
                .explanation()
                .contains("Between the two operations, n1 restarted at 1.60 s (kill)"),
            "{cause:?}"
        );
        // A kill loses nothing that was written to a file, synced or not.
        assert_eq!(suspect_names(&cause)[0], "amnesia");
    }
}

#[test]
fn external_store_gets_only_hints_supported_by_its_history() {
    let hints = |step: Option<&str>, system| {
        let write = operation(1, "write", "1", 1000, 1010, "n1");
        let read = operation(2, "read", "null", 2000, 2010, "n1");
        let faults = step.map(|step| fault(1, step, 1500, 1600));
        diagnose([write, read].into_iter().chain(faults).collect(), "linearizable", system).hints()
    };
    let after_power_loss = hints(Some("power-loss n1"), "store.toml");
    assert!(after_power_loss.contains("synced"), "{after_power_loss}");
    for step in [None, Some("kill n1"), Some("pause n1"), Some("cut n1 | n2")] {
        let hints = hints(step, "store.toml");
        assert!(!["ballot", "votes", "synced"].iter().any(|it| hints.contains(it)), "{hints}");
    }
}

#[test]
fn violations_of_weaker_guarantees_are_diagnosed() {
    let parts = || {
        vec![
            operation(1, "write", "1", 1000, 1010, "n1"),
            operation(1, "write", "2", 2000, 2010, "n1"),
            operation(1, "read", "1", 2500, 2510, "n2"),
        ]
    };
    let mut no_skew = parts();
    no_skew.push(fault(1, "kill n3", 100, 200));
    let no_skew = diagnose(no_skew, "read-your-writes", "eventual");
    assert_eq!(suspect_names(&no_skew), ["session", "copy-read"]);
    let mut skewed = parts();
    skewed.push(fault(1, "clock-jump n2 by 3s", 100, 200));
    let cause = diagnose(skewed, "read-your-writes", "eventual");
    assert!(
        cause.explanation().contains("a clock that jumped 3.0 s ahead at 0.10 s"),
        "{}",
        cause.explanation()
    );
    assert_eq!(suspect_names(&cause), ["session", "copy-read"], "a clock fault is no evidence");
}

/// Returns a history of a store without terms, in which n3 is paused and replaced by n1, and then
/// serves a stale read between the times `from` and `to`.
fn paused_leader(from: u32, to: u32) -> Vec<Vec<(u32, String)>> {
    vec![
        leader_event("n3", 0, 100),
        operation(1, "write", "1", 500, 510, "n3"),
        fault(1, "pause n3", 1000, 4000),
        leader_event("n1", 0, 2500),
        operation(2, "write", "2", 2450, 2460, "n1"),
        operation(3, "read", "1", from, to, "n3"),
    ]
}

#[test]
fn names_a_paused_former_leader_whenever_it_serves_the_read() {
    for (from, to, pause) in [
        // The read begins before the successor is recorded.
        (2470, 4010, "was paused from 1.00 s to 4.00 s"),
        (3900, 4010, "was paused from 1.00 s to 4.00 s"),
        // The response arrives before the end of the pause is recorded.
        (3900, 3999, "had been paused at 1.00 s"),
        (4050, 4060, "was paused from 1.00 s to 4.00 s"),
    ] {
        let cause = diagnose(paused_leader(from, to), "linearizable", "store.toml");
        let expected = format!(
            "n3 served the request: it was the former leader and {pause}. n1 had led since 2.50 s. \
             n1 had acknowledged `write 2` at 2.46 s."
        );
        assert_eq!(cause.explanation(), expected);
        assert_eq!(suspect_names(&cause), ["unconfirmed-read"]);
    }
    let much_later = diagnose(paused_leader(20_000, 20_010), "linearizable", "store.toml");
    assert_eq!(suspect_names(&much_later), [""; 0], "{}", much_later.explanation());
}

#[test]
fn a_follower_read_is_suggested_only_while_another_leader_is_known() {
    let first = || leader_event("n1", 0, 30);
    for (records, is_suggested) in [
        (vec![first()], true),
        (vec![], false),
        // A stored run may have only the first leader of a store without terms.
        (vec![first(), fault(1, "kill n1", 200, 300)], false),
        (vec![first(), fault(1, "pause n1", 200, 300)], false),
        (vec![first(), fault(1, "cut n1 | n2, n3", 200, 300)], false),
        (vec![first(), fault(1, "cut n3 | n1, n2", 200, 3000)], true),
        // The serving node may already have been elected.
        (vec![first(), leader_event("n3", 0, 2100)], false),
    ] {
        let mut parts = records;
        parts.push(operation(1, "write", "1", 1000, 1010, "n1"));
        parts.push(operation(2, "read", "null", 2000, 2010, "n3"));
        let cause = diagnose(parts, "linearizable", "store.toml");
        assert_eq!(suspect_names(&cause).contains(&"follower-read"), is_suggested, "{cause:?}");
        assert!(!cause.explanation().contains("term"), "{cause:?}");
    }
}

#[test]
fn lost_state_is_suggested_if_an_involved_node_restarted_and_the_value_never_returned() {
    let later_read = || operation(3, "read", "1", 3000, 3010, "n1");
    for (kill, later, is_suggested) in [
        ("kill n1, n2, n3", None, true),
        ("kill n1, n2, n3", Some(later_read()), false),
        ("kill n1", None, true),
        ("kill n2", None, false),
    ] {
        let mut parts = vec![
            leader_event("n1", 1, 30),
            operation(1, "write", "1", 1000, 1010, "n1"),
            fault(1, kill, 1200, 1500),
            operation(2, "read", "null", 2000, 2010, "n3"),
        ];
        parts.extend(later);
        let cause = diagnose(parts, "linearizable", "raft");
        assert_eq!(suspect_names(&cause).contains(&"amnesia"), is_suggested, "{kill}: {cause:?}");
    }
}

#[test]
fn a_value_is_called_lost_only_if_later_reads_prove_it() {
    let read = |value, node| operation(4, "read", value, 3000, 3010, node);
    let write = |value| operation(5, "write", value, 2700, 2710, "n1");
    for (later, expected) in [
        (vec![read("1", "n1")], Some("The acknowledged value is lost")),
        (vec![read("1", "n2")], Some("The value is also missing from 1 later read")),
        (vec![read("2", "n1")], Some("The value still existed: n1 returned it at 3.01 s")),
        (vec![], None),
        // Another write explains each of these results.
        (vec![write("1"), read("1", "n1")], None),
        (vec![write("2"), read("2", "n1")], None),
        (vec![write("3"), read("3", "n1")], None),
    ] {
        let mut parts = vec![
            operation(1, "write", "1", 1000, 1010, "n1"),
            operation(2, "write", "2", 2000, 2010, "n1"),
            operation(3, "read", "1", 2500, 2510, "n2"),
        ];
        parts.extend(later);
        let text = diagnose(parts, "linearizable", "store.toml").explanation();
        assert_eq!(text.contains("value"), expected.is_some(), "{text}");
        assert!(text.contains(expected.unwrap_or_default()), "{text}");
    }
}

#[test]
fn a_value_in_any_final_read_is_not_lost() {
    let start = r#"{"process":"monitor","type":"info","f":"final-reads","time":1500000000}"#;
    for holder in 1..=3 {
        let mut parts =
            vec![operation(1, "write", "1", 1000, 1010, "n1"), vec![(1500, start.into())]];
        for node in 1..=3 {
            let (value, at) = (if node == holder { "1" } else { "null" }, 2000 + 100 * node);
            parts.push(operation(node + 1, "read", value, at, at + 10, &format!("n{node}")));
        }
        let text = diagnose(parts, "linearizable", "store.toml").explanation();
        assert!(!text.contains("lost"), "{text}");
    }
}

#[test]
fn tombstones_are_suggested_only_if_a_delete_was_undone() {
    let hints = |second: &str, reader| {
        let parts = vec![
            operation(1, "write", "1", 1000, 1010, "n1"),
            operation(2, "write", second, 2000, 2010, "n1"),
            operation(3, "read", "1", 2500, 2510, reader),
        ];
        diagnose(parts, "linearizable", "store.toml").hints()
    };
    assert!(hints("null", "n1").contains("tombstone"));
    assert!(!hints("null", "n2").contains("tombstone"), "n2 may not have received the delete");
    assert!(!hints("2", "n1").contains("tombstone"));
}

#[test]
fn suspect_names_are_unique() {
    for suspect in suspects::ALL {
        let same = suspects::ALL.iter().filter(|other| other.name == suspect.name);
        assert_eq!(same.count(), 1, "{}", suspect.name);
    }
}

#[test]
fn lease_reads_are_detected_only_from_the_setting() {
    assert!(super::reads_by_lease("raft:reads=lease"));
    assert!(super::reads_by_lease("raft:election=2000ms..2200ms,reads=lease"));
    assert!(!super::reads_by_lease("target/release/store.toml"));
}

#[test]
fn naming_the_nodes_changes_only_the_names_in_a_diagnosis() {
    use crate::events::node_names::NodeNames;
    use crate::operation::entry::Entry;

    let faults = [
        "cut n2 | n1, n3",
        "cut n1 -> n2",
        "slow n2 | n3 by 1s",
        "kill n2",
        "kill n1",
        "power-loss n2, n3",
        "pause n2",
        "clock-jump n2 by 3s",
        "flip n2",
        "admin n1",
        "admin n2",
        "crash-point n2",
    ];
    let names = ["db-n3", "leader", "redis.a_"].map(str::to_owned);
    let names = NodeNames::with_legend(names.into(), [].into());
    let rename = |event: &Event| {
        let event = event.clone();
        let node = event.node.map(|node| names.rename_in_text(&node).into());
        let (process, kind, f, key) = (event.process, event.kind, event.f, event.key);
        let entry = Entry { process, kind, f, key, value: event.value, node, error: None };
        names.rename_in_entry(entry).event(event.index, event.time.expect("a time"))
    };
    for (done, reader) in faults.iter().flat_map(|done| ["n1", "n2", "n3"].map(|it| (done, it))) {
        for end in [1800, 2505, 4000] {
            let events = events([stale_read(reader), vec![fault(1, done, 1500, end)]].concat());
            let numbered = diagnose_events(&events, "linearizable", "raft");
            let named = Vec::from_iter(events.iter().map(rename));
            let named = diagnose_events(&named, "linearizable", "raft");
            assert_eq!(named.explanation(), names.rename_in_text(&numbered.explanation()));
            assert_eq!(named.look_for, numbered.look_for, "{done}, read at {reader}");
        }
    }
}

#[test]
fn a_violated_invariant_replaces_circumstantial_suggestions_and_is_quoted_whole() {
    let look_for = suspects::find_by_names(&["unsynced", "sent-again"]);
    let mut cause = Cause { because: Vec::new(), look_for, behind: None };
    let what = "a long message, ".repeat(20) + "to its end";
    cause.add_invariant_violation(&what, &[]);
    assert_eq!(suspect_names(&cause), ["sent-again"]);
    assert!(cause.explanation().contains(&what));
}
