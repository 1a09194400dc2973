//! Tests of `rashomon check` on several files: one file per client, the directory of a Jepsen run,
//! and skipped files.

use std::fs;

use serde_json::{Value, json};

use crate::support::TestDir;

/// Returns the invocation and completion lines of an operation invoked at `time`.
fn operation(time: u64, process: u64, f: &str, key: &str, value: u64) -> String {
    let line = |time: u64, kind: &str| json!({"time": time, "process": process, "type": kind, "f": f, "key": key, "value": value});
    format!("{}\n{}\n", line(time, "invoke"), line(time + 1, "ok"))
}

#[test]
fn per_client_files_are_merged_on_request() {
    let dir = TestDir::new();
    dir.write("a.jsonl", operation(10, 0, "write", "x", 1) + &operation(50, 0, "read", "x", 1));
    dir.write("b.jsonl", operation(20, 0, "write", "x", 2) + &operation(30, 0, "read", "x", 2));
    let separate = dir.rashomon(&["check", "a.jsonl", "b.jsonl"]);
    assert_eq!(separate.code(), Some(3), "{}", separate.full_output());
    assert!(separate.stdout.contains("add --merge"), "{}", separate.full_output());
    dir.write("c.jsonl", operation(60, 0, "write", "x", 3) + &operation(70, 0, "read", "x", 3));
    let either_way = dir.rashomon(&["check", "a.jsonl", "c.jsonl"]);
    assert_eq!((either_way.code(), &*either_way.stderr), (Some(0), ""));
    let merged = dir.rashomon(&["check", "--merge", "a.jsonl", "b.jsonl"]);
    assert_eq!(merged.code(), Some(1), "{}", merged.full_output());
}

#[test]
fn tables_in_a_directory_are_checked_and_merged_with_a_mapping() {
    let dir = TestDir::new();
    fs::create_dir(dir.path().join("all")).unwrap();
    dir.write("all/a.csv", "who,f,value,output,call,return\na,write,1,,1,2\na,write,2,,3,4\n");
    dir.write("all/b.TSV", "who\tf\toutput\tcall\treturn\nb\tread\t1\t5\t6\n");
    let merged = dir.rashomon(&["check", "--merge", "--map", "process=who", "all"]);
    assert_eq!(merged.code(), Some(1), "{}", merged.full_output());
    assert!(merged.stdout.contains("b read 1"), "{}", merged.full_output());
}

#[test]
fn a_jepsen_run_directory_is_one_history() {
    let dir = TestDir::new();
    fs::create_dir_all(dir.path().join("run/independent/0")).unwrap();
    let events = |read: u8| {
        [("invoke", "write", 1), ("ok", "write", 1), ("invoke", "read", 0), ("ok", "read", read)]
            .map(|(kind, f, value)| {
                format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n")
            })
            .concat()
    };
    dir.write("run/history.edn", events(1));
    dir.write("run/results.edn", "{:valid? true}\n");
    dir.write("run/independent/0/history.edn", events(2));
    let check = dir.rashomon(&["check", "--json", "run"]);
    assert_eq!(check.code(), Some(0), "{}", check.full_output());
    let document: Value = serde_json::from_str(&check.stdout).unwrap();
    assert_eq!(document["histories"].as_array().unwrap().len(), 1);
}

#[test]
fn skipped_files_are_listed_for_continuous_integration() {
    let dir = TestDir::new();
    fs::create_dir(dir.path().join("all")).unwrap();
    let history = operation(10, 0, "write", "x", 1) + &operation(20, 0, "read", "x", 1);
    dir.write("all/A.JSONL", history);
    dir.write("all/notes.txt", "prose\n");
    let check = dir.rashomon(&["check", "--markdown", "--junit", "out.xml", "all"]);
    assert_eq!(check.code(), Some(0), "{}", check.full_output());
    assert!(check.stdout.contains("notes.txt"), "{}", check.full_output());
    let xml = fs::read_to_string(dir.path().join("out.xml")).unwrap();
    assert!(
        xml.contains(r#"tests="2" failures="0" errors="0""#) && xml.contains(r#"skipped="1""#),
        "{xml}"
    );
}

#[test]
fn a_key_cannot_forge_a_line_of_output() {
    let dir = TestDir::new();
    for key in ["a\nVALID", "a\rVALID", "a\u{202e}VALID"] {
        dir.write("h.jsonl", operation(10, 0, "write", key, 1) + &operation(20, 1, "read", key, 2));
        let check = dir.rashomon(&["check", "--guarantees", "all", "h.jsonl"]);
        assert!(check.stdout.contains(&format!("{key:?}")), "{}", check.full_output());
        assert!(!check.full_output().contains(key), "{}", check.full_output());
    }
}

/// Returns the invocation and completion lines of an operation in Jepsen's EDN. `extra` holds
/// further fields.
fn jepsen_operation(process: u8, f: &str, argument: &str, result: &str, extra: &str) -> String {
    [("invoke", argument), ("ok", result)]
        .map(|(kind, value)| {
            format!("{{:process {process} :type :{kind} :f :{f} :value {value} {extra}}}\n")
        })
        .concat()
}

/// Writes the directory `run` as Jepsen leaves it when started with `options`.
fn write_run(dir: &TestDir, options: &str, history: &str) {
    fs::create_dir_all(dir.path().join("run")).unwrap();
    dir.write("run/history.edn", history);
    dir.write(
        "run/jepsen.log",
        format!("INFO jepsen.core: Command line:\nlein run test {options}\n"),
    );
}

/// Returns a counter history: additions of 2 and 3, a stale read of 0, and two reads that return
/// `last` and have the extra fields `flag`.
fn late_counter(last: [&str; 2], flag: &str) -> String {
    jepsen_operation(0, "add", "2", "2", "")
        + &jepsen_operation(1, "add", "3", "3", "")
        + &jepsen_operation(2, "read", "nil", "0", "")
        + &jepsen_operation(0, "read", "nil", last[0], flag)
        + &jepsen_operation(1, "read", "nil", last[1], flag)
}

#[test]
fn a_maelstrom_counter_only_has_to_converge() {
    let dir = TestDir::new();
    let flag = ":final? true";
    let converged = late_counter(["5", "5"], flag);
    let add_after_final_reads = converged.clone() + &jepsen_operation(2, "add", "1", "1", "");
    for (history, code, message) in [
        (converged.clone(), 0, "--guarantees convergence,no-lost-writes"),
        (converged.replace('\n', " "), 0, "VALID"),
        (late_counter(["2", "5"], flag), 1, "process 0 returned 2"),
        (late_counter(["5", "2"], flag), 1, "process 1 returned 2"),
        (late_counter(["2", "2"], flag), 1, "between 5 and 5"),
        (late_counter(["5", "5"], ":final? false"), 3, "no final reads"),
        (add_after_final_reads, 3, "UNKNOWN"),
    ] {
        write_run(&dir, "-w g-counter --bin node", &history);
        let check = dir.rashomon(&["check", "run"]);
        assert_eq!(check.code(), Some(code), "{history}{}", check.full_output());
        assert!(check.full_output().contains(message), "{history}{}", check.full_output());
    }
    write_run(&dir, "--bin node --workload=pn-counter", &converged);
    assert_eq!(dir.rashomon(&["check", "run"]).code(), Some(0));
    assert_eq!(dir.rashomon(&["check", "--guarantees", "linearizable", "run"]).code(), Some(1));
    for (last, options, code) in
        [("2", "1", 0), ("1", "1", 1), ("2", "3", 3), ("2", "1 --concurrency 2n", 3)]
    {
        let one_client = jepsen_operation(0, "add", "2", "2", "")
            + &jepsen_operation(0, "read", "nil", last, flag);
        write_run(&dir, &format!("-w g-counter --bin node --node-count {options}"), &one_client);
        let check = dir.rashomon(&["check", "run"]);
        assert_eq!(check.code(), Some(code), "{options}: {}", check.full_output());
    }
    // Without `--bin` the directory is not recognised as a Maelstrom run, so `-w g-counter` does
    // not excuse the stale read.
    write_run(&dir, "-w g-counter", &converged);
    assert_eq!(dir.rashomon(&["check", "run"]).code(), Some(1));
}

#[test]
fn a_maelstrom_run_without_a_log_is_recognised_by_its_path() {
    let dir = TestDir::new();
    fs::create_dir_all(dir.path().join("g-set/1")).unwrap();
    let history = jepsen_operation(0, "add", "7", "7", "")
        + &jepsen_operation(1, "read", "nil", "[]", "")
        + &jepsen_operation(1, "read", "nil", "[7]", "");
    dir.write("g-set/1/history.edn", history);
    for (results, code) in [("{:net {:all {:msgs-per-op 2.0}}}", 0), ("{:valid? true}", 1)] {
        dir.write("g-set/1/results.edn", results);
        let strict = dir.rashomon(&["check", "--guarantees", "linearizable", "g-set/1"]);
        assert_eq!(strict.code(), Some(1), "{}", strict.full_output());
        let check = dir.rashomon(&["check", "g-set/1"]);
        assert_eq!(check.code(), Some(code), "{}", check.full_output());
    }
}

#[test]
fn maelstrom_transactions_are_checked_at_the_isolation_level_of_their_run() {
    let dir = TestDir::new();
    let stale = jepsen_operation(0, "txn", "[[:w 1 1]]", "[[:w 1 1]]", "")
        + &jepsen_operation(1, "txn", "[[:r 1 nil]]", "[[:r 1 nil]]", "")
        + &jepsen_operation(1, "txn", "[[:r 1 nil]]", "[[:r 1 1]]", "");
    for (levels, flags, code, message) in [
        ("", &[][..], 1, "strict-serializable"),
        ("--consistency-models read-committed", &[], 0, "defaults to -c read-committed"),
        ("--consistency-models read-committed", &["-c", "strict-serializable"], 1, "VIOLATION"),
        (
            "--consistency-models strict-serializable --consistency-models serializable",
            &[],
            0,
            "VALID",
        ),
        ("--consistency-models frob", &[], 1, "--consistency-models frob; pass"),
    ] {
        write_run(&dir, &format!("-w txn-rw-register --bin node {levels}"), &stale);
        let check = dir.rashomon(&[&["check", "run"], flags].concat());
        assert_eq!(check.code(), Some(code), "{levels}: {}", check.full_output());
        assert!(check.full_output().contains(message), "{levels}: {}", check.full_output());
    }
}
