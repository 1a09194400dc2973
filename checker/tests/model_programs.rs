//! A model program that reaches one of the checker's limits leaves the history undecided.
#![cfg(feature = "program")]

use std::fs;
use std::time::Duration;

use rashomon_checker::linearizability::{Limit, Options};
use rashomon_checker::model::ModelProgram;
use rashomon_checker::{Report, Spec, VerdictKind};

/// Checks one successful operation for each of `functions`, on the key that precedes any `-` in its
/// name. The model rejects `bad`, answers `big` with `states`, and accepts everything else.
fn check(functions: &[&str], states: &str, limits: Options) -> Report {
    let directory = tempfile::tempdir().unwrap();
    let script = r#"
        while read -r line; do
            case $line in
                *'"init"'*) echo '{"state":0}' ;;
                *'"bad"'*) echo '{"states":[]}' ;;
                *'"big"'*) cat big ;;
                *'-slow"'*) sleep 0.05; echo '{"states":[1]}' ;;
                *) echo '{"states":[1]}' ;;
            esac
        done"#;
    fs::write(directory.path().join("big"), format!("{{\"states\":[{states}]}}\n")).unwrap();
    let event = |kind, f: &str| {
        let key = f.split('-').next().unwrap();
        format!(r#"{{"process":0,"type":"{kind}","f":"{f}","key":"{key}"}}"#) + "\n"
    };
    let history: String = functions.iter().map(|f| event("invoke", f) + &event("ok", f)).collect();
    let spec = Spec::new().model_program(ModelProgram::new(script, directory.path()));
    // With one thread, the keys are searched in order.
    let pool = rayon::ThreadPoolBuilder::new().num_threads(1).build().unwrap();
    let spec = spec.limits(limits).certify(true);
    pool.install(|| spec.check_reader(history.as_bytes(), "history")).unwrap()
}

#[test]
fn each_limit_gives_unknown_and_hides_no_proved_violation() {
    let small = Options { memory: 1 << 20, ..Options::default() };
    for (states, limits, expected) in [
        (format!("\"{}\"", "x".repeat(2 << 20)), small, "1 MiB of memory (--memory-limit)"),
        ("1,".repeat(300_000) + "1", small, "1 MiB of memory (--memory-limit)"),
        ("1,".repeat(1 << 20) + "1", Options::default(), "more than 1048576 states"),
    ] {
        for functions in [&["big"][..], &["good", "big"], &["big", "good"]] {
            let report = check(functions, &states, limits);
            assert_eq!(report.verdict(), VerdictKind::Unknown, "{functions:?}: {}", report.why());
            assert!(report.why().contains(expected), "{}", report.why());
            assert!(report.counterexample.is_none() && report.witness.is_none());
        }
        let report = check(&["bad", "big"], &states, limits);
        assert_eq!(report.verdict(), VerdictKind::Violation, "{}", report.why());
        let explanation = report.counterexample.unwrap().explanation;
        assert_eq!((explanation.key.as_deref(), explanation.also_violated.len()), (Some("bad"), 0));
    }
}

/// The step from 100,000 states would take the program more than an hour.
#[test]
fn the_time_limit_ends_a_step_from_many_states() {
    let time = Limit::Time(Duration::from_millis(500));
    let limits = Options { limit: time, explanation_limit: time, ..Options::default() };
    let states: Vec<String> = (0..100_000).map(|state| state.to_string()).collect();
    let report = check(&["big", "big-slow"], &states.join(","), limits);
    assert_eq!(report.verdict(), VerdictKind::Unknown);
    assert!(report.why().contains("undecided within 0.5 s of time"), "{}", report.why());
}

#[test]
fn states_may_be_nested_to_any_depth() {
    for (open, close) in [("{\"a\":", "}"), ("[", "]"), ("[\"a\",", "]"), ("[{\"a\":", "}]")] {
        let state = format!("{}1{}", open.repeat(20_000), close.repeat(20_000));
        let report = check(&["big", "bad"], &state, Options::default());
        assert_eq!(report.verdict(), VerdictKind::Violation, "{open}: {}", report.why());
        assert_eq!(report.counterexample.unwrap().explanation.key.as_deref(), Some("bad"));
    }
}
