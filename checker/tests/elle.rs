//! Tests the consistency models, anomalies and checkers that elle-cli supports by name.

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::transactions::{ElleLevel, Level};
use rashomon_checker::verdict::ModelChoice;
use rashomon_checker::{Report, Spec, VerdictKind};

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
