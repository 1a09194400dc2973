//! Tests leader changes and membership recovery in stores that a store file describes.

use crate::support::{CommandOutput, Need, TestDir};

/// Runs the template store of `rashomon init`, with `tables` appended to its store file.
fn test_template(dir: &TestDir, tables: &str, schedule: &str) -> CommandOutput {
    let created = dir.rashomon(&["init", "store.py", "store.toml"]);
    assert_eq!(created.code(), Some(0), "{}", created.full_output());
    let file = std::fs::read_to_string(dir.path().join("store.toml")).expect("a store file");
    dir.write("store.toml", file + tables);
    let load = ["--concurrency", "2", "--rate", "20", "--time-limit", "4s"];
    dir.rashomon(&[&["test", "--store", "store.toml", "--schedule", schedule], &load[..]].concat())
}

#[test]
#[ignore = "slow tier"]
fn recovery_runs_no_membership_step_for_certain_members() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    let members = r#"
[members]
add = [{ run = "echo add {node} >>steps; test {number} -gt 3 && mkdir joined-{node}" }]
remove = [{ run = "echo remove {node} >>steps; false" }]
lead = [{ run = "echo lead {node} >>steps; false" }]
"#;
    let run = test_template(&dir, members, "at 0.2s add");
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let steps = std::fs::read_to_string(dir.path().join("steps")).expect("a step ran");
    let (transfers, changes): (Vec<&str>, Vec<&str>) =
        steps.lines().partition(|step| step.starts_with("lead"));
    assert!(changes.iter().all(|step| *step == "add n4"), "{steps}");
    // The rotation for the final reads ends after two nodes have failed to take over.
    assert!(transfers.iter().all(|step| ["lead n1", "lead n2"].contains(step)), "{steps}");
}

#[test]
#[ignore = "slow tier"]
fn a_node_whose_addition_always_fails_is_reported_without_a_violation() {
    let members = "\n[members]\nadd = [{ run = \"false\" }]\nremove = [{ run = \"false\" }]\n";
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    let run = test_template(&dir, members, "at 0.2s add; at 1s pause n2 for 0.2s");
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("the final reads omit n4"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_paused_leader_without_a_term_is_replaced_although_it_keeps_its_claim() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    // n3 always claims to lead. n1 does so once the custom fault has created the file.
    let tables = r#"
[leader]
run = "test {number} = 3 -o {number} = 1 -a -e elected && echo yes || echo no"
is = "= yes"

[custom_faults.elect]
inject = "touch elected"
heal = "true"
"#;
    let schedule = "at 0.8s pause n3 for 0.5s; at 1s inject elect on n1; \
                    at 0.8s when leader changes pause n2";
    let run = test_template(&dir, tables, schedule);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let results = std::fs::read(dir.latest_run().join("results.json")).expect("results");
    let results: serde_json::Value = serde_json::from_slice(&results).expect("JSON");
    let field = |list: &str, name: &str| -> Vec<String> {
        let items = results["coverage"][list].as_array().expect("a list").iter();
        items.map(|item| item[name].as_str().expect("text").to_owned()).collect()
    };
    assert_eq!(field("leaders", "node"), ["n3", "n1"], "{}", run.full_output());
    assert!(field("faults", "done").contains(&"pause n2".into()), "{}", run.full_output());
    let report = std::fs::read_to_string(dir.latest_run().join("report.html")).expect("a report");
    assert!(!(report + &run.full_output()).contains("term 0"), "{}", run.full_output());
}
