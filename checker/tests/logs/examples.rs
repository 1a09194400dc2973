//! Small histories in the forms that users record, checked as `rashomon check` does.

use rashomon_checker::Spec;
use rashomon_checker::VerdictKind::{self, Unknown, Valid, Violation};
use rashomon_checker::verdict::Report;

/// Returns an operation in EDN. `f` may be followed by further fields.
fn op(process: u32, f: &str, input: &str, kind: &str, output: &str) -> String {
    let event =
        |kind, value| format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n");
    event("invoke", input) + &event(kind, output)
}

/// Process 0 sends `count` messages to key 1. The message at each offset is that offset plus 10.
fn sends(count: i64) -> String {
    let send = |at| {
        let message = at + 10;
        op(
            0,
            "send",
            &format!("[[:send 1 {message}]]"),
            "ok",
            &format!("[[:send 1 [{at} {message}]]]"),
        )
    };
    (0..count).map(send).collect()
}

fn poll(process: u32, kind: &str, offsets: &[i64]) -> String {
    let records: String = offsets.iter().map(|at| format!("[{at} {}]", at + 10)).collect();
    op(process, "poll", "[[:poll]]", kind, &format!("[[:poll {{1 [{records}]}}]]"))
}

fn report(parts: &[String]) -> Report {
    let text = parts.concat();
    Spec::new().check_reader(text.as_bytes(), "case").unwrap_or_else(|it| panic!("{it}\n{text}"))
}

#[track_caller]
fn expect(parts: &[String], verdict: VerdictKind, words: &str) {
    let report = report(parts);
    assert_eq!((&*report.model, report.verdict()), ("log", verdict), "{}", report.why());
    assert!(report.why().contains(words), "{}", report.why());
}

#[test]
fn a_message_at_the_head_can_be_lost() {
    expect(&[sends(3), poll(1, "ok", &[1, 2])], Violation, "sent 10 at offset 0 (line 2)");
}

#[test]
fn an_unread_tail_is_unknown() {
    let why = "sent 11 at offset 1 (line 4), but no consumer read that far; 2 more like this";
    expect(&[sends(4), poll(1, "ok", &[0]), poll(1, "ok", &[])], Unknown, why);
    expect(&[sends(2), poll(1, "fail", &[0, 1])], Unknown, "no consumer read that far");
    expect(&[sends(2)], Unknown, "no consumer read that far");
}

#[test]
fn the_sends_of_a_transaction_keep_their_order() {
    let txn = |output| op(0, "txn", "[[:send 1 10] [:send 1 11]]", "ok", output);
    expect(&[txn("[[:send 1 [1 10]] [:send 1 [0 11]]]")], Violation, "in-order");
    expect(&[txn("[[:send 1 [0 10]] [:send 1 [1 11]]]"), poll(1, "ok", &[0, 1])], Valid, "");
}

#[test]
fn a_consumer_keeps_its_position_across_an_assign_of_the_same_key() {
    for (f, keys, kind, next, verdict, words) in [
        ("assign", "[1 9]", "ok", 2, Valid, ""),
        ("assign", "[1 9]", "ok", 0, Valid, ""),
        ("assign", "[1 9]", "ok", 1, Violation, "in-order"),
        ("assign", "[1 9]", "ok", 3, Violation, "nothing-skipped"),
        ("assign", "[9]", "fail", 3, Violation, "nothing-skipped"),
        ("assign", "[9]", "ok", 3, Valid, ""),
        ("subscribe", "[1]", "ok", 3, Valid, ""),
    ] {
        let before = sends(4) + &poll(2, "ok", &[0, 1, 2, 3]) + &poll(1, "ok", &[0, 1]);
        expect(&[before, op(1, f, keys, kind, keys), poll(1, "ok", &[next])], verdict, words);
    }
}

#[test]
fn a_member_of_a_group_may_move_between_polls_but_not_within_one() {
    let before = sends(3) + &poll(2, "ok", &[1]) + &op(1, "subscribe", "[1]", "ok", "[1]");
    expect(&[before.clone(), poll(1, "ok", &[0]), poll(1, "ok", &[2])], Valid, "");
    expect(&[before, poll(1, "ok", &[0, 2])], Violation, "nothing-skipped");
}

#[test]
fn an_indeterminate_poll_may_have_consumed_what_was_sent_before_it_ended() {
    expect(&[sends(2), poll(1, "info", &[]), poll(2, "ok", &[1])], Unknown, "unknown result");
    expect(&[sends(2), poll(1, "info", &[0]), poll(2, "ok", &[1])], Valid, "");
    expect(&[poll(1, "info", &[]), sends(2), poll(2, "ok", &[1])], Violation, "no-lost-messages");
    expect(&[sends(2), poll(2, "ok", &[1]), poll(1, "info", &[])], Violation, "no-lost-messages");
}

#[test]
fn indeterminate_polls_are_placed_by_time_if_the_history_has_times() {
    for (ended, verdict) in [(5, Violation), (15, Unknown)] {
        let events = [
            (0, "invoke", "send", "7", 10),
            (0, "ok", "send", "[0 7]", 11),
            (0, "invoke", "send", "8", 12),
            (0, "ok", "send", "[1 8]", 13),
            (1, "invoke", "poll", "nil", 1),
            (1, "info", "poll", "nil", ended),
            (2, "invoke", "poll", "nil", 20),
            (2, "ok", "poll", "[[1 8]]", 21),
        ];
        let lines = events.map(|(process, kind, f, value, time)| {
            format!(
                "{{:process {process}, :type :{kind}, :f :{f}, :value {value}, :time {time}}}\n"
            )
        });
        expect(&lines, verdict, "");
    }
}

#[test]
fn every_shape_of_acknowledgement_is_understood() {
    let history = |response, at| {
        [op(0, "send", ":m", "ok", response), op(1, "poll", "nil", "ok", &format!("[[{at} :m]]"))]
    };
    for response in
        ["[3 :m]", "[3 nil]", "3", "\"3\"", "{:offset 3, :partition 0}", "{:Offset 3}", "{:seq 3}"]
    {
        expect(&history(response, 3), Valid, "");
        expect(&history(response, 4), Violation, "no-duplicates");
    }
    for response in ["[nil :m]", "[-1 :m]", "-1", ":m", "nil", "true"] {
        expect(&history(response, 4), Valid, "");
    }
    let pair = [op(0, "send", "[1 2]", "ok", "[1 2]"), op(1, "poll", "nil", "ok", "[[0 [1 2]]]")];
    expect(&pair, Valid, "");
    for (message, echo) in [("7", "\"7\""), ("{:seq 1}", "{:seq 1, :acked true}")] {
        let poll = op(1, "poll", "nil", "ok", &format!("[[0 {message}]]"));
        expect(&[op(0, "send", message, "ok", echo), poll], Valid, "");
    }
}

#[test]
fn a_message_that_was_sent_twice_may_be_stored_twice() {
    let sent = op(0, "send", ":m", "info", ":m") + &op(2, "send", ":m", "ok", "[1 :m]");
    let poll = |records| op(1, "poll", "nil", "ok", records);
    expect(&[sent.clone(), poll("[[0 :m] [1 :m]]")], Valid, "");
    expect(&[sent, poll("[[0 :m] [1 :m] [2 :m]]")], Violation, "no-duplicates");
}

#[test]
fn the_final_phase_of_jepsens_workload_is_accepted() {
    let debug = op(3, "debug-topic-partitions", "[1]", "ok", "{1 {:leader 2}}");
    // Jepsen's `crash` operations are always indeterminate. Even this many must not be reported as
    // a function that never succeeds.
    let crashes = (3..30).map(|process| op(process, "crash", "nil", "info", "nil")).collect();
    expect(&[sends(1), debug, crashes, poll(1, "ok", &[0])], Valid, "");
}

#[test]
fn event_keys_separate_logs() {
    let send = |key, m| {
        op(
            0,
            &format!("txn, :key :{key}"),
            &format!("[[:send 1 {m}]]"),
            "ok",
            &format!("[[:send 1 [0 {m}]]]"),
        )
    };
    let poll = |key, m| {
        op(
            1,
            &format!("txn, :key :{key}"),
            "[[:poll]]",
            "ok",
            &format!("[[:poll {{1 [[0 {m}]]}}]]"),
        )
    };
    expect(&[send("a", 5), send("b", 6), poll("a", 5), poll("b", 6)], Valid, "");
    expect(
        &[send("a", 5), poll("b", 5)],
        Violation,
        "key b/1: process 1 read 5, which was never sent",
    );
}

#[test]
fn a_keyed_assign_returns_an_offset_in_its_log() {
    let resume = |start| op(2, "assign, :key 1", "nil", "ok", start);
    let history = |start| [sends(2), poll(1, "ok", &[0]), resume(start), poll(1, "ok", &[1])];
    expect(&history("1"), Valid, "");
    expect(&history("2"), Violation, "which no consumer had read");
}

#[test]
fn an_indeterminate_poll_excuses_nothing_in_another_log_or_after_a_seek() {
    let assign = |process, f, keys| op(process, f, keys, "ok", keys);
    for (keys, last, verdict) in [
        ("[1]", "assign", Unknown),
        ("[9]", "assign", Violation),
        ("[1]", "assign, :seek-to-beginning? false", Unknown),
        ("[1]", "assign, :seek-to-beginning? true", Violation),
    ] {
        let timeout = assign(1, "assign", keys) + &poll(1, "info", &[]);
        expect(
            &[sends(2), timeout, assign(2, last, "[1]"), poll(2, "ok", &[1])],
            verdict,
            "10 at offset 0",
        );
    }
}

#[test]
fn an_indeterminate_transaction_is_all_or_nothing() {
    let txn =
        op(5, "txn", "[[:send 1 10] [:send 1 11]]", "info", "[[:send 1 [0 10]] [:send 1 [1 11]]]");
    let later = op(6, "send", "[[:send 1 12]]", "ok", "[[:send 1 [2 12]]]");
    let history = |offsets| [txn.clone(), later.clone(), poll(1, "ok", offsets)];
    expect(&history(&[0, 1, 2]), Valid, "");
    expect(&history(&[2]), Valid, "");
    expect(&history(&[1, 2]), Violation, "10 at offset 0 in a transaction that line 6 shows");
}

#[test]
fn an_abort_need_not_rewind_the_consumer() {
    let unlisted = op(1, "poll", "[[:poll]]", "fail", "[[:poll]]");
    for (between, verdict) in [
        (poll(1, "fail", &[1]), Valid),
        (poll(1, "fail", &[1]) + &poll(1, "fail", &[0]), Valid),
        (unlisted, Valid),
        (poll(1, "fail", &[]), Violation),
    ] {
        for end in ["fail", "info"] {
            let polls = [poll(1, "ok", &[0]), between.clone(), poll(1, end, &[2])].concat();
            expect(&[sends(3), polls, poll(2, "ok", &[0, 1, 2])], verdict, "");
        }
    }
}

#[test]
fn an_interrupted_transaction_may_list_any_of_its_steps() {
    let steps = [
        ("[:poll]", "[:poll {}]"),
        ("[:send 1 10]", "[:send 1 [0 10]]"),
        ("[:send 1 11]", "[:send 1 [1 11]]"),
    ];
    for listed in 1..8 {
        let finished = (0..3).filter(|it| listed >> it & 1 == 1).map(|it| steps[it].1);
        let [invoked, finished] =
            [steps.map(|it| it.0).concat(), finished.collect()].map(|it| format!("[{it}]"));
        let txn = op(0, "txn", &invoked, "info", &finished);
        expect(&[txn.clone(), poll(2, "ok", &[0, 1])], Valid, "");
        let twice = op(2, "poll", "[[:poll]]", "ok", "[[:poll {1 [[0 10] [1 11] [2 11]]}]]");
        expect(&[txn, twice], Violation, "");
    }
}

#[test]
fn transactions_do_not_read_uncommitted_messages() {
    let event = |process: i64, kind, polled: &str| {
        let steps = format!("[[:send 1 {}] [:poll {polled}]]", process + 10);
        format!("{{:process {process}, :type :{kind}, :f :txn, :value {steps}}}\n")
    };
    let history = |polled: [&str; 2]| {
        let completions = event(0, "ok", polled[0]) + &event(1, "ok", polled[1]);
        [event(0, "invoke", ""), event(1, "invoke", ""), completions, poll(2, "ok", &[0, 1])]
    };
    let (none, first, second) = ("{}", "{1 [[0 10]]}", "{1 [[1 11]]}");
    expect(&history([none, first]), Valid, "");
    expect(&history([first, none]), Violation, "read 10 (line 3), which the same transaction sent");
    expect(&history([second, first]), Violation, "sent by the first of these transactions");
}

#[test]
fn only_a_rebalance_moves_a_consumer_within_a_transaction() {
    let (none, empty) = ("", ", :rebalance-log []");
    let some = ", :rebalance-log [{:type :revoked, :keys [1]}]";
    let txn = |process, log: &str, polled| {
        op(process, &format!("txn{log}"), "[[:poll] [:poll]]", "ok", polled)
    };
    let skips = "[[:poll {1 [[0 10]]}] [:poll {1 [[2 12]]}]]";
    for (own, other, verdict) in [
        (some, none, Valid),
        (none, none, Valid),
        (none, some, Violation),
        (empty, some, Violation),
    ] {
        let before =
            sends(3) + &poll(2, "ok", &[0, 1, 2]) + &op(1, "subscribe", "[1]", "ok", "[1]");
        let after = txn(3, other, "[[:poll {}] [:poll {}]]") + &poll(1, "ok", &[1]);
        expect(&[before, txn(1, own, skips), after], verdict, "");
    }
}

#[test]
fn an_indeterminate_completion_may_hold_any_part_of_the_result() {
    let steps = "[[:send 1 10] [:send 1 11] [:poll]]";
    for completion in [
        "nil",
        ":timeout",
        "[[:send 1 [0 10]]]",
        "[[:send 1 [0 10]] [:send 1 11] [:poll]]",
        "[[:send 1 [0 10]] [:send 1 [1 11]] [:poll :timeout]]",
    ] {
        expect(&[op(0, "txn", steps, "info", completion), poll(1, "ok", &[0, 1])], Valid, "");
    }
    expect(&[sends(2), poll(1, "ok", &[1]), poll(2, "info", &[0, 1])], Valid, "");
}

#[test]
fn only_seek_to_beginning_rewinds_a_consumer() {
    for (flag, verdict) in [(":final?", Valid), (":seek-to-beginning?", Violation)] {
        let assign = op(1, &format!("assign, {flag} true"), "[1]", "ok", "[1]");
        expect(&[sends(2), poll(1, "ok", &[0]), assign, poll(1, "ok", &[1])], verdict, "");
    }
}

#[test]
fn a_poll_that_does_not_commit_may_not_skip_a_message() {
    for kind in ["fail", "info"] {
        for (offset, verdict) in [(1, Valid), (2, Violation)] {
            let polls = poll(1, "ok", &[0]) + &poll(1, kind, &[offset]);
            expect(&[sends(3), polls, poll(2, "ok", &[0, 1, 2])], verdict, "");
        }
    }
}
