//! End-to-end tests of `rashomon convert`: round trips, lossy conversions and errors.

use std::fs;

use crate::support::TestDir;

const HISTORY: &str = r#"{"index":0,"time":10,"process":0,"type":"invoke","f":"write","key":"x","value":1,"node":"n1"}
{"index":1,"time":20,"process":"nemesis","type":"info","f":"cut","value":{"fault":1,"sentence":"n1 is alone"}}
{"index":2,"time":30,"process":1,"type":"invoke","f":"read","key":"x","value":null,"node":"n2"}
{"index":3,"time":40,"process":0,"type":"info","f":"write","key":"x","value":1,"error":"timeout"}
{"index":4,"time":50,"process":1,"type":"ok","f":"read","key":"x","value":1}
"#;

#[test]
fn a_round_trip_preserves_the_history() {
    let dir = TestDir::new();
    dir.write("history.jsonl", HISTORY);
    for name in ["history.rash", "history.edn", "history.json", "copy.jsonl"] {
        let convert = dir.rashomon(&["convert", "history.jsonl", name]);
        assert_eq!(convert.code(), Some(0), "{}", convert.full_output());
        assert_eq!(convert.stderr, "", "{name}");
        let prefix = format!("history.jsonl (jsonl, {} bytes) -> {name} (", HISTORY.len());
        assert!(convert.stdout.starts_with(&prefix), "{}", convert.full_output());
        assert!(convert.stdout.ends_with(" bytes): 5 events\n"), "{}", convert.full_output());

        let check = dir.rashomon(&["check", name]);
        assert_eq!(check.code(), Some(0), "{}", check.full_output());
        let back = dir.rashomon(&["convert", name, "back.jsonl"]);
        assert_eq!(back.code(), Some(0), "{}", back.full_output());
        assert_eq!(fs::read_to_string(dir.path().join("back.jsonl")).unwrap(), HISTORY, "{name}");
    }
    let partial_files: Vec<_> = fs::read_dir(dir.path())
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.ends_with(".partial"))
        .collect();
    assert_eq!(partial_files, [""; 0]);
}

#[test]
fn edn_has_the_key_value_pairs_that_jepsen_reads() {
    let dir = TestDir::new();
    dir.write("history.jsonl", HISTORY);
    assert_eq!(dir.rashomon(&["convert", "history.jsonl", "history.edn"]).code(), Some(0));
    let written = fs::read_to_string(dir.path().join("history.edn")).unwrap();
    assert!(
        written.contains(r#":f :read, :value ["x" 1]"#) && !written.contains(":key"),
        "{written}"
    );
}

#[test]
fn formats_can_be_given_explicitly() {
    let dir = TestDir::new();
    dir.write("log", "0\t:invoke\t:write\t[7 1]\n0\t:ok\t:write\t[7 1]\n");
    let arguments =
        ["convert", "log", "out", "--from", "jepsen-log", "--keyed", "true", "--format", "jsonl"];
    let convert = dir.rashomon(&arguments);
    assert_eq!(convert.code(), Some(0), "{}", convert.full_output());
    let written = fs::read_to_string(dir.path().join("out")).unwrap();
    let first = r#"{"index":0,"process":0,"type":"invoke","f":"write","key":7,"value":1}"#;
    assert_eq!(written.lines().next(), Some(first));
}

#[test]
fn a_lossy_conversion_prints_a_warning() {
    let dir = TestDir::new();
    // In EDN, a string value of a failed operation is read back as its error. Without a key, it is no pair.
    let more = r#"{"index":5,"time":60,"process":2,"type":"invoke","f":"read","value":null}
{"index":6,"time":70,"process":2,"type":"fail","f":"read","value":"old"}
"#;
    dir.write("history.jsonl", HISTORY.to_owned() + more);
    let convert = dir.rashomon(&["convert", "history.jsonl", "history.edn"]);
    assert_eq!(convert.code(), Some(0), "{}", convert.full_output());
    let expected = "warning: history.edn: 1 of 7 events changed in the conversion; the first was\n  \
                    {\"index\":6,\"time\":70,\"process\":2,\"type\":\"fail\",\"f\":\"read\",\"value\":\"old\"}\n\
                    and is now\n  \
                    {\"index\":6,\"time\":70,\"process\":2,\"type\":\"fail\",\"f\":\"read\",\"value\":null,\"error\":\"old\"}\n";
    assert_eq!(convert.stderr, expected);
}

#[test]
fn a_failed_conversion_leaves_no_file() {
    let dir = TestDir::new();
    dir.write("good.jsonl", HISTORY);
    dir.write("bad.jsonl", HISTORY.to_owned() + "{?\n");
    let cases: [(&[&str], &str); 6] = [
        (&["bad.jsonl", "out.rash"], "bad.jsonl:6:2: not jsonl: expected a string, found '?'"),
        (&["none.jsonl", "out.rash"], "none.jsonl: cannot be read"),
        (
            &["good.jsonl", "out"],
            "cannot infer the format from the name out; specify it with --format",
        ),
        (&["good.jsonl", "out", "--format", "jepsen-log"], "cannot write out.partial"),
        (&["good.jsonl", "none/out.rash"], "cannot write none/out.rash"),
        (&["good.jsonl", "./good.jsonl"], "./good.jsonl is both the input and the output"),
    ];
    for (files, expected_error) in cases {
        let convert = dir.rashomon(&[&["convert"], files].concat());
        assert_eq!(convert.code(), Some(2), "{}", convert.full_output());
        assert!(convert.stderr.contains(expected_error), "{}", convert.full_output());
        assert_eq!(convert.stdout, "");
    }
    let mut files: Vec<_> =
        fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    files.sort();
    assert_eq!(files, ["bad.jsonl", "good.jsonl"]);
    assert_eq!(fs::read_to_string(dir.path().join("good.jsonl")).unwrap(), HISTORY);
}

#[test]
fn a_torn_binary_history_is_checked_up_to_its_last_complete_block() {
    let dir = TestDir::new();
    dir.write("history.jsonl", HISTORY);
    let convert = dir.rashomon(&["convert", "history.jsonl", "history.rash"]);
    assert_eq!(convert.code(), Some(0), "{}", convert.full_output());
    let mut bytes = fs::read(dir.path().join("history.rash")).unwrap();
    bytes.extend_from_slice(&[7; 9]);
    dir.write("torn.rash", &bytes);
    let check = dir.rashomon(&["check", "torn.rash"]);
    assert_eq!(check.code(), Some(0), "{}", check.full_output());
    let warning = format!("the last block, 9 bytes from byte {} on, is cut off", bytes.len() - 9);
    assert!(check.stderr.contains(&warning), "{}", check.full_output());
    bytes[40] ^= 1;
    dir.write("damaged.rash", &bytes);
    let check = dir.rashomon(&["check", "damaged.rash"]);
    assert_eq!(check.code(), Some(2), "{}", check.full_output());
    let expected_error = "damaged.rash: block 1, at byte 16, is damaged (its checksum is wrong)";
    assert!(check.stderr.contains(expected_error), "{}", check.full_output());
}

#[test]
fn convert_does_not_send_the_user_to_an_option_that_it_lacks() {
    let dir = TestDir::new();
    let record = r#"{"process":1,"f":"put","value":1,"status":"odd","call":1,"return":2}"#;
    dir.write("odd.jsonl", format!("{record}\n"));
    let odd = dir.rashomon(&["convert", "odd.jsonl", "odd.edn"]).stderr;
    assert!(odd.contains("indeterminate") && !odd.contains("--map"), "{odd}");
    dir.write("renamed.jsonl", format!("{}\n", record.replace(r#""f""#, r#""verb""#)));
    let renamed = dir.rashomon(&["convert", "renamed.jsonl", "renamed.edn"]).stderr;
    assert!(renamed.contains("`convert` has no --map"), "{renamed}");
}
