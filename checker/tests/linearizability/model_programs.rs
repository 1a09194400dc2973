//! The limits and hints of model programs.

use std::fs;
use std::time::Duration;

use rashomon_checker::verdict::{Limit, ModelProgram, Report};
use rashomon_checker::{Options, Spec, VerdictKind};
use rashomon_prerequisite::{Need, has};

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
#[ignore = "gate"]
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
#[ignore = "gate"]
fn the_time_limit_ends_a_step_from_many_states() {
    let time = Limit::Time(Duration::from_millis(500));
    let limits = Options { limit: time, explanation_limit: time, ..Options::default() };
    let states: Vec<String> = (0..100_000).map(|state| state.to_string()).collect();
    let report = check(&["big", "big-slow"], &states.join(","), limits);
    assert_eq!(report.verdict(), VerdictKind::Unknown);
    assert!(report.why().contains("undecided within 0.5 s of time"), "{}", report.why());
}

#[test]
#[ignore = "gate"]
fn states_may_be_nested_to_any_depth() {
    for (open, close) in [("{\"a\":", "}"), ("[", "]"), ("[\"a\",", "]"), ("[{\"a\":", "}]")] {
        let state = format!("{}1{}", open.repeat(20_000), close.repeat(20_000));
        let report = check(&["big", "bad"], &state, Options::default());
        assert_eq!(report.verdict(), VerdictKind::Violation, "{open}: {}", report.why());
        assert_eq!(report.counterexample.unwrap().explanation.key.as_deref(), Some("bad"));
    }
}

/// Checks `operations`, which are `(f, value, outcome)` and do not overlap, against a counter that
/// also has `set`. `init` is added to the response to `init`. Returns the number of requests too.
fn check_counter(
    operations: &[(&str, usize, &str)],
    init: &str,
    says_past: bool,
) -> (Result<Report, String>, usize) {
    let directory = tempfile::tempdir().unwrap();
    let model = r#"
import json, sys
log = open("requests", "w", buffering=1)
for it in map(json.loads, sys.stdin):
    print(file=log)
    if it["type"] == "init":
        answer = {"state": 0, "reads": ["read"], **json.loads(sys.argv[1])}
    elif it["f"] != "read":
        answer = {"states": [it["value"] + (it["state"] if it["f"] == "add" else 0)]}
    elif it["result"] == it["state"]:
        answer = {"states": [it["state"]]}
    else:
        answer = {"states": [], "past": sys.argv[2] == "true" and it["result"] < it["state"]}
    print(json.dumps(answer), flush=True)
"#;
    fs::write(directory.path().join("model.py"), model).unwrap();
    let events = |(process, (f, value, outcome)): (usize, &(&str, usize, &str))| {
        let event =
            |kind| format!(r#"{{"process":{process},"type":"{kind}","f":"{f}","value":{value}}}"#);
        format!("{}\n{}\n", event("invoke"), event(outcome))
    };
    let history: String = operations.iter().enumerate().map(events).collect();
    let python = Need::Python.probe().expect("the test declares Python");
    let program =
        ModelProgram::new(format!("{python} model.py '{{{init}}}' {says_past}"), directory.path());
    let limits = Options { limit: Limit::Steps(20_000), ..Options::default() };
    let report = Spec::new()
        .model_program(program)
        .limits(limits)
        .check_reader(history.as_bytes(), "history");
    let requests = fs::read(directory.path().join("requests")).unwrap().len();
    (report.map_err(|error| error.to_string()), requests)
}

#[test]
#[ignore = "gate"]
fn past_spares_the_search_every_subset_of_the_timeouts() {
    if !has(&[Need::Python]) {
        return;
    }
    let timeouts = (1..20).map(|power| ("add", 1 << power, "info"));
    let history = [vec![("add", 1, "ok")], timeouts.collect(), vec![("read", 0, "ok")]].concat();
    let verdict = |says_past| check_counter(&history, "", says_past).0.unwrap().verdict();
    assert_eq!([verdict(false), verdict(true)], [VerdictKind::Unknown, VerdictKind::Violation]);
}

#[test]
fn overwrites_shortens_the_counterexample() {
    if !has(&[Need::Python]) {
        return;
    }
    let rounds = (1..200)
        .flat_map(|it| [("set", 2 * it, "ok"), ("add", 1, "ok"), ("read", 2 * it + 1, "ok")]);
    let history = Vec::from_iter(rounds.chain([("read", 397, "ok")]));
    let (report, requests) = check_counter(&history, r#""overwrites":["set"]"#, false);
    let explanation = report.unwrap().counterexample.unwrap().explanation;
    assert!(explanation.minimal.len() <= 4 && explanation.start.is_none(), "{explanation:?}");
    assert!(requests < 10 * history.len(), "{requests} requests");
}

#[test]
fn a_wrong_overwrites_hint_is_an_error_that_quotes_the_request() {
    if !has(&[Need::Python]) {
        return;
    }
    let history = [("add", 1, "ok"), ("add", 2, "ok"), ("read", 3, "ok")];
    let error = check_counter(&history, r#""overwrites":["add"]"#, false).0.unwrap_err();
    assert!(error.contains("next states depend on the state"), "{error}");
    assert!(error.contains(r#""state":1,"f":"add""#), "{error}");
    let error = check_counter(&history, r#""overwrites":["read"]"#, false).0.unwrap_err();
    assert!(error.contains("no operation in both"), "{error}");
}

/// The reads fix the order of seven concurrent appends, so the violation is cheap to prove.
/// Without them, as the shrinker tries, the appends have 5,040 orders.
#[test]
#[ignore = "gate"]
fn an_explanation_makes_few_requests_and_never_costs_the_verdict() {
    if !has(&[Need::Python]) {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let script = r#"
        while read -r line; do
            echo >>requests
            state=${line#*'"state":'}; state=${state%%,*}
            value=${line#*'"value":'}; value=${value%%,*}
            case $line in
                *'"init"'*) echo '{"state":9,"reads":["get"]}' ;;
                *'"append"'*) echo "{\"states\":[$state$value]}" ;;
                *"\"result\":$state}") echo "{\"states\":[$state]}" ;;
                *) echo '{"states":[]}' ;;
            esac
        done"#;
    let event = |process: u32, kind: &str, f: &str, value: u32| {
        format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n")
    };
    let mut history = String::new();
    for number in 1..=7 {
        let seen = (1..=number).fold(9, |digits, it| 10 * digits + it);
        history += &event(number, "invoke", "append", number);
        history += &(event(0, "invoke", "get", 0) + &event(0, "ok", "get", seen));
    }
    history.extend((1..=7).map(|it| event(it, "ok", "append", it)));
    history += &(event(0, "invoke", "get", 0) + &event(0, "ok", "get", 91));
    for memory in [200 << 10, 400 << 10, 1 << 30] {
        fs::write(directory.path().join("requests"), "").unwrap();
        let spec = Spec::new().model_program(ModelProgram::new(script, directory.path()));
        let spec = spec.limits(Options { memory, ..Options::default() });
        let report = spec.check_reader(history.as_bytes(), "history").unwrap();
        assert_eq!(report.verdict(), VerdictKind::Violation, "{memory}: {}", report.why());
        let requests = fs::read(directory.path().join("requests")).unwrap().len();
        assert!(requests < 10_000, "{requests}");
    }
}
