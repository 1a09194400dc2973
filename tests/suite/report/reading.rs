//! `report` finds and reads a history as `check` does.

use std::fs;

use crate::support::TestDir;

#[test]
fn the_page_of_a_directory_has_the_warnings_and_the_reading_of_its_history() {
    let dir = TestDir::new();
    fs::create_dir(dir.path().join("run")).unwrap();
    dir.write("run/results.edn", "{:valid? true}");
    dir.write(
        "run/history.csv",
        "process,f,value,call,return,status\n0,put,a,1,2,200\n1,get,,3,4,404\n1,get",
    );
    let [checked, reported] = ["check", "report"].map(|command| dir.rashomon(&[command, "run"]));
    assert_eq!([checked.code(), reported.code()], [Some(3); 2], "{}", reported.full_output());
    let page = fs::read_to_string(dir.path().join("run/history.html")).unwrap();
    for text in [checked.full_output(), reported.full_output(), page] {
        assert!(
            text.contains("1 get with status 404: absent") && text.contains("line 4 is cut off")
        );
    }
}

#[test]
fn an_advised_mapping_can_be_added_as_another_flag() {
    let dir = TestDir::new();
    dir.write(
        "h.csv",
        "process,op,value,start_ms,end_ms,status\n0,put,a,1,2,ok\n1,get,,3,4,vacant\n",
    );
    let mut words = vec!["check", "h.csv"];
    for map in ["f=op,call=start_ms,time-unit=ms,return=end_ms", "nil=vacant"] {
        let output = dir.rashomon(&words).full_output();
        assert!(output.contains(&format!("add --map {map}")), "{output}");
        words.extend(["--map", map]);
    }
    assert_eq!(dir.rashomon(&words).code(), Some(1));
}

#[test]
fn one_advice_names_every_field_even_if_the_first_record_lacks_it() {
    let dir = TestDir::new();
    for records in [
        r#"{"process":0,"cmd":{"tag":"Read"},"res":{"value":null},"begin":0,"end":1}
           {"process":0,"cmd":{"tag":"Write","val":5},"res":{},"begin":2,"end":3}
           {"process":1,"cmd":{"tag":"Read"},"res":{"value":READ},"begin":4,"end":5}"#,
        r#"{"method":"write","value":5,"result":"ok","start":0,"end":1}
           {"method":"read","result":READ,"start":2,"end":3}"#,
        r#"{"id":"a1","phase":"start","action":"write","value":5,"ts":1}
           {"id":"a1","phase":"end","seen":"timeout","ts":2}
           {"id":"a2","phase":"start","action":"read","ts":3}
           {"id":"a2","phase":"end","seen":"ok","ts":4}
           {"id":"a3","phase":"start","action":"read","ts":5}
           {"id":"a3","phase":"end","seen":"ok","value":READ,"ts":6}"#,
        r#"{"kind":"call","op":1,"worker":1,"body":{"cmd":"write","value":5}}
           {"kind":"return","op":1,"worker":1}
           {"kind":"call","op":2,"worker":2,"body":{"cmd":"read"}}
           {"kind":"return","op":2,"worker":2,"body":{"value":READ}}"#,
    ] {
        for (read, code) in [("5", 0), ("6", 1)] {
            dir.write("h.jsonl", records.replace("READ", read));
            let refusal = dir.rashomon(&["check", "h.jsonl"]).full_output();
            let advice = refusal.split("add --map ").nth(1).expect(&refusal);
            let checked = dir.rashomon(&[
                "check",
                "h.jsonl",
                "--map",
                advice.split_whitespace().next().unwrap(),
            ]);
            assert_eq!(checked.code(), Some(code), "{refusal}{}", checked.full_output());
        }
    }
}

#[test]
fn a_mapped_field_must_be_in_one_of_the_merged_files() {
    let dir = TestDir::new();
    dir.write("a.csv", "process,f,value,call,return,why\n0,put,a,1,2,slow\n");
    dir.write("b.csv", "process,f,value,call,return\n1,get,,3,4\n1,get,a,5,6\n");
    for (map, code) in [("error=why", 0), ("error=none", 1), ("error=typo", 2)] {
        let checked = dir.rashomon(&["check", "--merge", "a.csv", "b.csv", "--map", map]);
        assert_eq!(checked.code(), Some(code), "{}", checked.full_output());
        assert_eq!(checked.full_output().contains("no record has `typo`"), code == 2);
    }
}

#[test]
fn a_violation_does_not_rest_on_reads_whose_results_were_not_read() {
    let dir = TestDir::new();
    for (field, map, code) in [
        ("5", "node=none", 3),
        ("5", "output=seen", 0),
        ("5", "output=none", 1),
        (r#"{"body":5}"#, "node=none", 3),
        (r#"{"body":5}"#, "output=seen.body", 0),
        ("[5]", "node=none", 3),
        (r#"{"items":[5]}"#, "node=none", 3),
        (r#"{"about":"a header that is longer than the part that is kept","v":5}"#, "node=none", 3),
        (r#"{"a":"€€€€€€€€€€€€€€€€€€€€","v":5}"#, "node=none", 3),
        (r#"{"ab":"€€€€€€€€€€€€€€€€€€€€","v":5}"#, "node=none", 3),
        ("7", "node=none", 1),
    ] {
        let write = r#"{"process":0,"f":"write","value":5,"call":1,"return":2}"#;
        let read = format!(r#"{{"process":1,"f":"read","seen":{field},"call":3,"return":4}}"#);
        dir.write("h.jsonl", format!("{write}\n{read}\n"));
        dir.write("a.jsonl", format!("{write}\n"));
        let later = r#"{"process":1,"f":"write","value":6,"seen":"done","call":5,"return":6}"#;
        dir.write("b.jsonl", format!("{read}\n{later}\n"));
        for files in [&["h.jsonl"][..], &["--merge", "a.jsonl", "b.jsonl"]] {
            let checked = dir.rashomon(&[&["check", "--map", map], files].concat());
            assert_eq!(checked.code(), Some(code), "{files:?}: {}", checked.full_output());
        }
    }
}
