//! Tests the explanation of a violation that a node behind the clients' node caused.

use rashomon_checker::history::Format;
use rashomon_checker::internal::history::read::read_bytes;
use rashomon_checker::internal::linearizability::check;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::verdict::counterexample::Counterexample;
use rashomon_checker::{History, Options};
use rashomon_harness::internal::judge::cause::Case;
use rashomon_harness::internal::judge::coverage::coverage;
use rashomon_harness::internal::results::cause::Cause;

/// A history in which n1 loses a write while n2 has the fault `VERB`. Times are in milliseconds.
const HISTORY: &str = r#"{"process":0,"type":"invoke","f":"read","value":null,"node":"FIRST","time":500ms}
{"process":0,"type":"ok","f":"read","value":null,"node":"FIRST","time":510ms}
{"process":1,"type":"invoke","f":"write","value":1,"node":"n1","time":1000ms}
{"process":1,"type":"ok","f":"write","value":1,"node":"n1","time":1010ms}
{"process":"nemesis","type":"info","f":"VERB","value":{"fault":1,"asked":"VERB n2","done":"VERB n2","sentence":""},"time":1500ms}
{"process":2,"type":"invoke","f":"read","value":null,"node":"n1","time":2000ms}
{"process":"nemesis","type":"info","f":"heal","value":{"fault":1,"took_effect":true,"observed":""},"time":2100ms}
{"process":2,"type":"ok","f":"read","value":null,"node":"n1","time":2200ms}
"#;

/// Returns the explanation, and whether it suspects an unsynced write.
fn explain(verb: &str, first_server: &str) -> (String, bool) {
    let text =
        HISTORY.replace("VERB", verb).replace("FIRST", first_server).replace("ms}", "000000}");
    let events = read_bytes(text.as_bytes(), "h.jsonl", Some(Format::Jsonl)).unwrap().events;
    let history = History::from_events(&events).unwrap();
    let verdict = check(&history, &"register".parse().unwrap(), &Options::default()).unwrap();
    let Verdict::Invalid(explanation) = &verdict else { panic!("{verdict:?}") };
    let (counterexample, coverage) =
        (Counterexample::of(&history, explanation), coverage(&history));
    let case = Case {
        history: &history,
        coverage: &coverage,
        counterexample: Some(&counterexample),
        guarantees: &[],
        system: "store.toml",
    };
    let cause = Cause::of(&case).unwrap();
    (cause.explanation(), cause.look_for.iter().any(|suspect| suspect.what.contains("synced")))
}

#[test]
fn a_fault_of_a_node_that_no_client_uses_is_described() {
    for (verb, first_server, expected) in [
        ("power-loss", "n1", [true, true]),
        ("kill", "n1", [true, false]),
        ("power-loss", "n2", [false; 2]),
    ] {
        let (text, suspects_syncing) = explain(verb, first_server);
        let names_outage = text.contains("n2 was down from 1.50 s to 2.10 s.");
        assert_eq!([names_outage, suspects_syncing], expected, "{verb}, {first_server}: {text}");
    }
}
