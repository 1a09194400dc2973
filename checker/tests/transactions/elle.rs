//! Tests the consistency models, anomalies and checkers that elle-cli supports by name.

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Format;
use rashomon_checker::internal::history::read::read_bytes;
use rashomon_checker::internal::history::write::Writer;
use rashomon_checker::internal::transactions::elle_models::ElleLevel;
use rashomon_checker::internal::transactions::level::Isolation;
use rashomon_checker::internal::verdict::check::isolation::weakest_level_forbidding;
use rashomon_checker::internal::verdict::input::detect::ModelChoice;
use rashomon_checker::verdict::{Level, Report};
use rashomon_checker::{Spec, VerdictKind};

/// Returns a history in which all `transactions` are concurrent, each in a session of its own.
fn concurrent(transactions: &[impl AsRef<str>]) -> String {
    let events = |kind: &'static str| {
        transactions.iter().enumerate().map(move |(process, steps)| {
            format!("{{:process {process} :type :{kind} :f :txn :value [{}]}}\n", steps.as_ref())
        })
    };
    events("invoke").chain(events("ok")).collect()
}

fn check(level: &str, history: &str) -> Report {
    let spec = match ElleLevel::named(level) {
        Some(level) => Spec::new().elle_levels([level]),
        None => Spec::new().levels([level.parse::<Level>().expect(level)]),
    };
    spec.check_reader(history.as_bytes(), "history.edn").expect(history)
}

const ANOMALIES: [(&str, &[&str]); 9] = [
    (
        "G0",
        &[
            "[:append :x 1] [:append :y 1]",
            "[:append :x 2] [:append :y 2]",
            "[:r :x [1 2]] [:r :y [2 1]]",
        ],
    ),
    ("G1c", &["[:w :x 1] [:r :y 1]", "[:w :y 1] [:r :x 1]"]),
    ("backwards", &["[:w :x 1] [:w :y 1]", "[:r :x 1] [:r :y nil]"]),
    ("fractured", &["[:w :x 1] [:w :y 1]", "[:r :y nil] [:r :x 1]"]),
    ("causality", &["[:w :x 1]", "[:r :x 1] [:w :y 1]", "[:r :x nil] [:r :y 1]"]),
    ("lost-update", &["[:r :x nil] [:w :x 1]", "[:r :x nil] [:w :x 2]"]),
    (
        "G-single",
        &[
            "[:append :x 1] [:append :y 1]",
            "[:r :x []] [:append :y 2]",
            "[:r :x [1]] [:r :y [1 2]]",
        ],
    ),
    ("long-fork", &["[:w :x 1]", "[:w :y 1]", "[:r :x 1] [:r :y nil]", "[:r :x nil] [:r :y 1]"]),
    ("write-skew", &["[:r :x nil] [:w :y 1]", "[:r :y nil] [:w :x 1]"]),
];

#[test]
fn each_model_allows_exactly_its_anomalies() {
    for (names, allowed) in [
        (
            "read-uncommitted PL-1 strong-session-PL-1 strong-PL-1 strong-read-uncommitted",
            "G1c backwards fractured causality lost-update G-single long-fork write-skew",
        ),
        ("cursor-stability PL-CS", "backwards fractured causality G-single long-fork write-skew"),
        (
            "PL-2 strong-session-PL-2 strong-PL-2 monotonic-atomic-view monotonic-view PL-2L monotonic-snapshot-read PL-MSR",
            "fractured causality lost-update G-single long-fork write-skew",
        ),
        ("update-atomic", "causality G-single long-fork write-skew"),
        ("causal-cerone", "lost-update G-single long-fork write-skew"),
        (
            "consistent-view PL-2+ forward-consistent-view PL-FCV parallel-snapshot-isolation",
            "long-fork write-skew",
        ),
        ("update-serializable PL-3U", "long-fork"),
        ("PL-SI strong-session-snapshot-isolation strong-snapshot-isolation", "write-skew"),
        (
            "PL-2.99 PL-3 conflict-serializable view-serializable 1SR session-serializable strong-serializable PL-SS",
            "",
        ),
    ] {
        for name in names.split(' ') {
            for (anomaly, transactions) in ANOMALIES {
                let is_allowed = allowed.split(' ').any(|it| it == anomaly);
                let expected = if is_allowed { VerdictKind::Valid } else { VerdictKind::Violation };
                let report = check(name, &concurrent(transactions));
                assert_eq!(report.verdict(), expected, "{name}, {anomaly}: {}", report.proof);
            }
            let serial = concurrent(&["[:w :x 1]", "[:r :x 1] [:w :x 2]"]);
            assert_eq!(check(name, &serial).verdict(), VerdictKind::Valid, "{name}");
        }
    }
}

#[test]
fn violations_are_named_and_the_method_is_stated() {
    for (level, anomaly, words) in [
        ("cursor-stability", 5, "lost update: violates"),
        ("consistent-view", 6, "read skew (G-single): violates"),
        ("update-serializable", 8, "write skew (G2-item): violates"),
        ("monotonic-view", 8, "note: monotonic-view is checked as read-committed"),
    ] {
        let proof = check(level, &concurrent(ANOMALIES[anomaly].1)).proof;
        assert!(proof.contains(words), "{proof}");
    }
}

#[test]
fn orders_and_models_of_single_objects() {
    let stale = concurrent(&["[:w :x 1]"]) + &concurrent(&["[:r :x nil]"]);
    let fresh = concurrent(&["[:w :x 1]"]) + &concurrent(&["[:r :x 1]"]);
    assert_eq!(check("consistent-view", &stale).verdict(), VerdictKind::Valid);
    for name in ["strong-session-consistent-view", "strong-update-serializable"] {
        assert_eq!(check(name, &fresh).verdict(), VerdictKind::Valid, "{name}");
        assert_eq!(check(name, &stale).verdict(), VerdictKind::Violation, "{name}");
    }
    let names = "linearizable sequential PRAM writes-follow-reads monotonic-reads monotonic-writes read-your-writes";
    for name in names.split(' ') {
        assert_eq!(check(name, &fresh).verdict(), VerdictKind::Valid, "{name}");
        assert_eq!(check(name, &stale).verdict(), VerdictKind::Unknown, "{name}");
        assert_eq!(
            check(name, &concurrent(ANOMALIES[0].1)).verdict(),
            VerdictKind::Violation,
            "{name}"
        );
    }
}

/// Returns the name of every level and model, and of the one that forbids each anomaly.
fn all_names() -> Vec<String> {
    let bases = Isolation::ALL.map(Isolation::as_str).into_iter().chain(ElleLevel::names());
    let prefixes = ["", "session-", "strong-session-", "strict-", "strong-"];
    let mut names = Vec::from_iter(bases.flat_map(|base| prefixes.map(|it| format!("{it}{base}"))));
    names.retain(|name| name.parse::<Level>().is_ok() || ElleLevel::named(name).is_some());
    let anomalies = "G0 G1a G1b G1c G-single G-single-item G-nonadjacent G-SIb G-cursor G-update \
                     lost-update G2-item G2";
    for anomaly in anomalies.split(' ') {
        for name in ["", "-process", "-realtime"].map(|suffix| format!("{anomaly}{suffix}")) {
            let level = weakest_level_forbidding(&name).expect("an anomaly").to_string();
            names.push(ElleLevel::forbidding(&name).map_or(level, |it| it.to_string()));
        }
    }
    names
}

/// Returns a history of completions, each given as its process, type and steps.
fn completions(transactions: &[(u32, &str, &str)]) -> String {
    let line = |(process, kind, steps): &(u32, &str, &str)| {
        format!("{{:process {process} :type :{kind} :f :txn :value [{steps}]}}\n")
    };
    transactions.iter().map(line).collect()
}

#[test]
fn completions_show_session_order_but_not_real_time() {
    let (write, stale, fresh) = ("[:append :x 1]", "[:r :x]", "[:r :x [1]]");
    let valid = completions(&[(3, "ok", write), (3, "ok", fresh), (4, "ok", stale)]);
    let broken = completions(&[(3, "ok", write), (3, "info", "[:append :y 1]"), (3, "ok", stale)]);
    let anonymous = broken.replace(":process 3 ", "");
    for name in all_names() {
        let is_strict = name.starts_with("strict-")
            || name.starts_with("strong-") && !name.starts_with("strong-session-")
            || name == "linearizable";
        let is_single_object =
            ElleLevel::named(&name).is_some_and(|it| it.note().contains("stronger"));
        let is_ordered = is_strict || is_single_object || name.contains("session-");
        let unknown_if = |it: bool| if it { VerdictKind::Unknown } else { VerdictKind::Valid };
        assert_eq!(check(&name, &valid).verdict(), unknown_if(is_strict), "{name}");
        assert_eq!(check(&name, &anonymous).verdict(), unknown_if(is_ordered), "{name}");
        // With invocations, `broken` is serial, so real time adds nothing to its session order.
        let invoked = concurrent(&[write]) + &concurrent(&[stale]);
        let expected = match check(&name, &invoked).verdict() {
            VerdictKind::Valid => unknown_if(is_strict),
            other => other,
        };
        assert_eq!(check(&name, &broken).verdict(), expected, "{name}");
    }
    let table = Spec::new().check_reader(valid.as_bytes(), "h").expect("a history").proof;
    assert_eq!(table.matches("valid     valid  no times").count(), Isolation::ALL.len(), "{table}");
}

#[test]
fn the_session_order_of_completions_follows_their_times() {
    let text = "{:time 2 :process 0 :type :ok :value [[:r :x 1]]}
                {:time 1 :process 0 :type :ok :value [[:w :x 1]]}\n";
    assert_eq!(check("session-serializable", text).verdict(), VerdictKind::Valid);
    // A transaction that timed out keeps its place after the earlier ones of its process only.
    let text =
        completions(&[(0, "info", "[:w :x 1]"), (0, "ok", "[:r :x nil]"), (0, "ok", "[:r :x 1]")]);
    assert_eq!(check("session-serializable", &text).verdict(), VerdictKind::Valid);
}

#[test]
fn plain_causal_mentions_a_violated_session_order() {
    let hint = |read: &str| {
        let report = check("causal", &(concurrent(&["[:w :x 1]"]) + &concurrent(&[read])));
        assert_eq!(report.verdict(), VerdictKind::Valid);
        report.hint
    };
    assert!(hint("[:r :x nil]").is_some_and(|it| it.contains("session-causal is violated")));
    assert_eq!(hint("[:r :x 1]"), None);
}

/// Elle and Knossos compare the names of steps and predicates with keywords.
#[test]
fn written_edn_has_keywords_for_steps_and_predicates() {
    for (json, edn) in [
        (r#"[["append","r",1],["r",2,["w"]]]"#, r#"[[:append "r" 1] [:r 2 ["w"]]]"#),
        (r#"[["read",1,null],["write",1,2]]"#, "[[:read 1 nil] [:write 1 2]]"),
        (r#"[["rp","true",null],["delete",1]]"#, "[[:rp :true nil] [:delete 1]]"),
        (r#"[["rp",["=",1],{}],["rp",["mod",2,0],{}]]"#, "[[:rp [:= 1] {}] [:rp [:mod 2 0] {}]]"),
        (r#"[["r",1],["other",1]]"#, r#"[["r" 1] ["other" 1]]"#),
    ] {
        let line =
            format!("{{\"process\":0,\"type\":\"invoke\",\"f\":\"txn\",\"value\":{json}}}\n");
        let events = read_bytes(line.as_bytes(), "h", None).expect(json).events;
        let mut writer = Writer::new(Vec::new(), Format::Edn).expect("EDN is writable");
        writer.write_event(&events[0]).expect("writing to a Vec cannot fail");
        let text = String::from_utf8(writer.finish().expect("as above")).expect("UTF-8");
        assert_eq!(
            text,
            format!("{{:index 0, :process 0, :type :invoke, :f :txn, :value {edn}}}\n")
        );
        assert_eq!(read_bytes(text.as_bytes(), "h", None).expect(edn).events, events);
    }
}

/// Returns whether `edges` contain a path from `from` to `to`.
fn reaches(edges: &[(usize, usize)], from: usize, to: usize) -> bool {
    let mut reached = vec![from];
    for _ in 0..edges.len() {
        for (one, other) in edges {
            if reached.contains(one) && !reached.contains(other) {
                reached.push(*other);
            }
        }
    }
    reached.contains(&to)
}

/// Generates list histories whose last read reveals the order of all appends, so that Adya's
/// dependency graph is known.
#[test]
#[ignore = "gate"]
fn verdicts_agree_with_adyas_definitions() {
    let mut rng = ChaCha8Rng::seed_from_u64(7);
    let mut distinct = std::collections::BTreeSet::new();
    for _ in 0..1500 {
        let count = rng.random_range(2..=5);
        let mut steps = vec![String::new(); count + 1];
        let (mut flow, mut anti, mut writers, mut has_lost_update) =
            (Vec::new(), Vec::new(), Vec::new(), false);
        for key in 0..3 {
            let mut order: Vec<usize> = (0..count).filter(|_| rng.random_bool(0.3)).collect();
            if rng.random_bool(0.2) {
                order.shuffle(&mut rng);
            }
            flow.extend(order.windows(2).map(|pair| (pair[0], pair[1])));
            let mut updated = Vec::new();
            for (txn, steps) in steps.iter_mut().enumerate() {
                let own = order.iter().position(|writer| *writer == txn);
                if txn == count || rng.random_bool(0.4) {
                    let seen = if txn == count {
                        order.len()
                    } else {
                        rng.random_range(0..=own.unwrap_or(order.len()))
                    };
                    *steps += &format!("[:r {key} {:?}]", &order[..seen]);
                    flow.extend(order[..seen].last().map(|writer| (*writer, txn)));
                    anti.extend(
                        order.get(seen).filter(|next| **next != txn).map(|next| (txn, *next)),
                    );
                    has_lost_update |= own.is_some() && updated.contains(&seen);
                    updated.extend(own.map(|_| seen));
                }
                if own.is_some() {
                    *steps += &format!("[:append {key} {txn}]");
                }
            }
            writers.extend(order);
        }
        let closes =
            |edges: &[(usize, usize)], &(from, to): &(usize, usize)| reaches(edges, to, from);
        let g1 = flow.iter().any(|edge| closes(&flow, edge));
        let single = anti.iter().any(|edge| closes(&flow, edge));
        let update = (0..=count).any(|reader| {
            let is_in = |txn: &usize| *txn == reader || writers.contains(txn);
            let edges: Vec<_> = flow
                .iter()
                .chain(&anti)
                .copied()
                .filter(|(from, to)| is_in(from) && is_in(to))
                .collect();
            edges.iter().any(|edge| closes(&edges, edge))
        });
        steps.retain(|steps| !steps.is_empty());
        let history = concurrent(&steps);
        let expected = [
            ("cursor-stability", g1 || has_lost_update),
            ("consistent-view", g1 || single),
            ("update-serializable", g1 || update),
        ];
        for (level, is_violated) in expected {
            let verdict = if is_violated { VerdictKind::Violation } else { VerdictKind::Valid };
            assert_eq!(check(level, &history).verdict(), verdict, "{level}\n{history}");
        }
        distinct.insert(expected);
    }
    assert_eq!(distinct.len(), 4, "the histories separate all three levels");
}

fn verdict(model: &str, history: &str) -> VerdictKind {
    let spec = Spec::new().model(model.parse::<ModelChoice>().expect(model));
    spec.check_reader(history.as_bytes(), "history").expect(history).verdict()
}

#[test]
fn the_long_fork_checker_reports_only_long_forks() {
    let stale = concurrent(&["[:w :x 1]"]) + &concurrent(&["[:r :x nil]"]);
    assert_eq!(verdict("long-fork", &stale), VerdictKind::Valid);
    assert_eq!(verdict("long-fork", &concurrent(ANOMALIES[7].1)), VerdictKind::Violation);
}

#[test]
fn the_comments_checker_requires_real_time_order() {
    let ordered = "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :write 2\n1 :info :write 2\n";
    let overlapping = "0 :invoke :write 1\n1 :invoke :write 2\n0 :ok :write 1\n1 :ok :write 2\n";
    for (writes, seen, expected) in [
        (ordered, "#{1 2}", VerdictKind::Valid),
        (ordered, "#{2}", VerdictKind::Violation),
        (ordered, "#{}", VerdictKind::Unknown),
        (overlapping, "#{2}", VerdictKind::Unknown),
    ] {
        let history = format!("2 :invoke :read nil\n{writes}2 :ok :read {seen}\n");
        assert_eq!(verdict("comments", &history), expected, "{history}");
    }
}

#[test]
fn subkeys_are_visible_in_the_order_of_their_writes() {
    for (seen, expected) in [
        (r#"[nil "0_1" "0_0"]"#, VerdictKind::Valid),
        (r#"["0_2" nil "0_0"]"#, VerdictKind::Violation),
        ("[nil nil nil]", VerdictKind::Unknown),
    ] {
        let history = format!(
            "0 :invoke :write 0\n1 :invoke :read 0\n1 :ok :read [0 {seen}]\n0 :ok :write 0\n"
        );
        assert_eq!(verdict("sequential", &history), expected, "{history}");
    }
}

#[test]
fn an_ambiguous_read_in_a_serial_history_leaves_no_model_undecided() {
    let serial = ["[:w :x 1]", "[:delete :x]", "[:r :x nil]"].map(|it| concurrent(&[it])).concat();
    for level in ["cursor-stability", "update-atomic", "consistent-view", "update-serializable"] {
        assert_eq!(check(level, &serial).verdict(), VerdictKind::Valid, "{level}");
    }
}
