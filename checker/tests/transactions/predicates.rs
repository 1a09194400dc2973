//! Tests predicate reads, deletes and `init` against brute-force definitions of every level.

use rashomon_checker::internal::transactions::check::check;
use rashomon_checker::internal::transactions::elle_models::ElleLevel;
use rashomon_checker::internal::transactions::input::read::read_bytes;
use rashomon_checker::internal::transactions::report::{Answer, Options, Report};
use rashomon_checker::internal::verifier::transactions::verify;
use rashomon_checker::verdict::Level;
use rashomon_checker::{Spec, VerdictKind};

use crate::thorough::cases;
use crate::txn_predicates::Case;

pub(super) fn check_and_verify(text: &str) -> Report {
    let history = read_bytes(text.as_bytes(), "h").unwrap_or_else(|it| panic!("{it}\n{text}"));
    let report = check(&history, &Options::default());
    for witness in &report.witnesses {
        verify(&history, witness).unwrap_or_else(|it| panic!("{}: {it}\n{text}", witness.level));
    }
    report
}

#[test]
#[ignore = "gate"]
fn every_level_matches_its_definition() {
    // The number of valid, violated and undecided answers.
    let mut counts = [0u64; 3];
    let mut phantoms = 0;
    for seed in 0..cases(10_000) {
        let case = Case::generate(seed);
        for case in [case.mutated(seed), case] {
            let text = case.to_edn();
            let report = check_and_verify(&text);
            assert_eq!(report.answers, check_and_verify(&case.to_json()).answers, "{text}");
            for (level, answer) in &report.answers {
                match (answer, case.satisfies(*level)) {
                    (Answer::Valid, true) => counts[0] += 1,
                    (Answer::Violation(_), false) => counts[1] += 1,
                    (Answer::Unknown(_), _) => counts[2] += 1,
                    (_, holds) => panic!("seed {seed}: {level} holds: {holds}\n{text}\n{report}"),
                }
            }
            let holds = |level: &str| report.answer(level.parse().unwrap()) == Answer::Valid;
            phantoms += u64::from(holds("repeatable-read") && !holds("serializable"));
        }
    }
    let [valid, violated, unknown] = counts;
    println!("{valid} valid, {violated} violated, {unknown} unknown; {phantoms} have phantoms");
    assert!(phantoms > 0 && violated * 10 > valid && valid > violated, "{counts:?}");
    assert!(unknown == 0, "{counts:?}");
}

#[test]
#[ignore = "gate"]
fn serial_histories_are_valid() {
    for seed in 0..200 {
        // Most histories write each key once, like Elle's. The others overwrite keys many times.
        let case = Case::serial(seed, 8, if seed % 10 == 0 { 100 } else { 8 });
        for text in [case.to_edn(), case.to_json()] {
            let report = Spec::new().certify(true).check_reader(text.as_bytes(), "h").unwrap();
            assert_eq!(report.verdict(), VerdictKind::Valid, "{}\n{text}", report.why());
        }
    }
}

/// Returns a history of concurrent `transactions`, which start from the state `init`.
fn concurrent(init: &str, transactions: &[&str]) -> String {
    let mut text = String::new();
    for kind in ["invoke", "ok"] {
        text += &format!("{{:process 9 :type :{kind} :f :init :value {init}}}\n");
    }
    for kind in ["invoke", "ok"] {
        for (process, steps) in transactions.iter().enumerate() {
            text += &format!("{{:process {process} :type :{kind} :f :txn :value [{steps}]}}\n");
        }
    }
    text
}

fn verdict(level: &str, text: &str) -> (VerdictKind, String) {
    let spec = Spec::new().levels([level.parse::<Level>().unwrap()]).certify(true);
    let report = spec.check_reader(text.as_bytes(), "h").unwrap();
    (report.verdict(), report.proof)
}

#[test]
fn a_phantom_violates_serializability_but_not_repeatable_read() {
    let text =
        concurrent("{}", &["[:rp [:= 1] {}] [:insert :a 1]", "[:rp [:= 1] {}] [:insert :b 1]"]);
    assert_eq!(verdict("strict-repeatable-read", &text).0, VerdictKind::Valid);
    assert_eq!(
        check_and_verify(&text).violations[0].to_string(),
        "phantom (G2): violates serializable
  T1 (line 5, process 0)  rp(= 1) lacks a  rp(= 1) lacks b  w(a, 1)
    │ rw
    ▼ the predicate read of T1 saw b = nil, missing T2's write of 1
  T2 (line 6, process 1)  rp(= 1) lacks a  rp(= 1) lacks b  w(b, 1)
    │ rw
    ▼ the predicate read of T2 saw a = nil, missing T1's write of 1
  T1 again: it would have to come before itself
"
    );
}

#[test]
fn violations_say_what_the_read_shows() {
    let cases: [(&str, &str, &[&str], &str); 4] = [
        ("read-committed", "{:x 1}", &["[:rp :true {}]"], "T1 missed x, which `init` set to 1"),
        ("read-uncommitted", "{:x 1}", &["[:rp [:= 2] {:x 1}]"], "1 in x, which does not match"),
        (
            "repeatable-read",
            "{:x 0 :y 0}",
            &["[:rp :true {:x 0 :y 0}] [:r :y 0] [:w :x 1]", "[:r :x 0] [:w :y 1]"],
            "write skew (G2-item): violates repeatable-read",
        ),
        (
            "read-committed",
            "{:x 0}",
            &["[:r :x nil] [:w :y 1]", "[:r :y 1] [:delete :x]", "[:r :y 1] [:delete :x]"],
            "the other versions also lead to a violation",
        ),
    ];
    for (level, init, transactions, words) in cases {
        let (verdict, proof) = verdict(level, &concurrent(init, transactions));
        assert!(verdict == VerdictKind::Violation && proof.contains(words), "{proof}");
    }
}

#[test]
fn only_a_successful_init_is_certain() {
    let text = concurrent("{:x 1}", &["[:rp :true {}]"]);
    for outcome in [":fail", ":info"] {
        let text = text.replacen(":ok", outcome, 1);
        assert_eq!(verdict("strict-serializable", &text).0, VerdictKind::Valid, "{text}");
    }
}

#[test]
fn init_may_be_retried() {
    for outcome in ["fail", "info"] {
        let event = |process, kind| {
            format!("{{:process {process} :type :{kind} :f :init :value {{:x 1}}}}\n")
        };
        let attempts = [7, 8].map(|process| event(process, "invoke") + &event(process, outcome));
        let text = attempts.concat() + &concurrent("{:x 1}", &["[:r :x 1] [:w :x 2]"]);
        assert_eq!(verdict("strict-serializable", &text).0, VerdictKind::Valid, "{text}");
    }
}

/// The reads of `nil` may have seen the initial state or the delete, and either gives an anomaly.
#[test]
fn elles_models_do_not_hold_by_leaving_out_ambiguous_reads() {
    let lost_update = [
        "[:r :x nil] [:w :x 1] [:w :a 1]",
        "[:r :x nil] [:w :x 2] [:w :b 1]",
        "[:r :a 1] [:r :b 1] [:delete :x]",
    ];
    let text = concurrent("{:y 0}", &lost_update);
    for model in ["cursor-stability", "update-atomic", "consistent-view", "update-serializable"] {
        let spec = Spec::new().elle_levels(ElleLevel::named(model));
        let report = spec.check_reader(text.as_bytes(), "h").unwrap();
        assert_ne!(report.verdict(), VerdictKind::Valid, "{model}");
    }
}

#[test]
fn malformed_predicate_reads_are_refused() {
    for (step, words) in [
        ("[:rp [:> 1] {}]", "unsupported predicate"),
        ("[:rp [:mod 0 0] {}]", "unsupported predicate"),
        ("[:rp :true [[:x 1]]]", "is not a transaction"),
    ] {
        let error = read_bytes(concurrent("{}", &[step]).as_bytes(), "h").unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
    // This history has no keys.
    let failed = concurrent("{}", &["[:rp :true nil]"]).replace("0 :type :ok", "0 :type :fail");
    assert_eq!(verdict("serializable", &failed).0, VerdictKind::Unknown);
}
