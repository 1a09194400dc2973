//! Tests of single conversions. `tests/suite/compat/` opens whole files of every release.

use std::fs;
use std::path::{Path, PathBuf};

use rashomon_checker::internal::history::read::{ReadOptions, read_bytes_with};
use rashomon_checker::verdict::Guarantees;
use rashomon_nemesis::Schedule;
use regex::Regex;
use serde::Deserialize;
use serde_json::{Value, json};

use super::command::upgrade_command;
use super::verbs::{RENAMED_VERBS, upgrade_schedule, with_old_verbs};
use super::{Upgrade, campaign, comparison, history, plan, results, shards, upgraded_json, verbs};
use crate::events::fault_log;
use crate::events::fault_log::{Impact, Injected};
use crate::plan::Plan;

/// Example arguments for each of the [`RENAMED_VERBS`].
const ARGUMENTS: [&str; 8] =
    ["n1 | n2", "n1", "n1 at 10%", "n1 by 3s", "n1 at 150%", "n1 every 0.2s", "n1, n2", "n1"];

/// Converts `file`, and asserts that converting it again changes nothing.
#[track_caller]
fn upgraded_once(mut file: Value, convert: Upgrade) -> Value {
    convert(&mut file);
    let mut again = file.clone();
    convert(&mut again);
    assert_eq!(again, file);
    file
}

#[test]
fn a_file_with_a_format_number_is_not_converted() {
    let convert: Upgrade = |file| file["converted"] = true.into();
    let read = |json: &str| upgraded_json(json.as_bytes(), convert).unwrap().into_owned();
    assert_eq!(read("{}"), br#"{"converted":true}"#);
    for numbered in [r#"{"format_number": 9}"#, r#"{"format_number": 10}"#] {
        assert_eq!(read(numbered), numbered.as_bytes());
    }
}

#[test]
fn no_conversion_panics_on_fields_of_other_types() {
    let conversions: [Upgrade; 7] = [
        plan::upgrade,
        results::upgrade,
        campaign::upgrade_plan,
        campaign::upgrade_line,
        comparison::upgrade,
        shards::upgrade_seeds,
        shards::upgrade_keys,
    ];
    let keys = "plan schedule coverage faults parts bases hunt summary first standings activity";
    let object_of = |field: &Value| keys.split(' ').map(|key| (key, field.clone())).collect();
    for mut field in [json!(null), json!(1), json!("text"), json!([1, "text", [], {}]), json!({})] {
        for _depth in 0..3 {
            field = object_of(&field);
            for convert in conversions {
                let converted = upgraded_json(field.to_string().as_bytes(), convert).map(drop);
                assert!(converted.is_ok(), "{field}");
            }
        }
    }
}

#[test]
fn old_verbs_are_parsed_only_after_their_conversion() {
    let starts = [
        "at 1s",
        "at 1s when leader changes",
        "at 1s after 5 operations",
        "at 1s when n1 enters f then",
    ];
    for ((old_verb, new_verb), arguments) in RENAMED_VERBS.into_iter().zip(ARGUMENTS) {
        for start in starts {
            let [old, new] =
                [old_verb, new_verb].map(|verb| format!("seed 1\n{start} {verb} {arguments}\n"));
            assert!(old.parse::<Schedule>().is_err(), "{old}");
            assert_eq!(verbs::hint(&old), Some(format!("`{old_verb}` is now called `{new_verb}`")));
            assert_eq!(upgrade_schedule(&old), new);
            assert_eq!(new.parse::<Schedule>().expect(&new).to_string(), new);
            let is_kept = new.contains("then power-loss");
            assert_eq!(with_old_verbs(&new), if is_kept { new } else { old });
        }
    }
}

#[test]
fn names_that_look_like_verbs_are_kept() {
    for name in ["fill", "full-disk"] {
        let text = format!(
            "at 1s inject {name} on n1; at 1s admin {name} on n1; when n1 enters {name} continue; \
             when n1 calls write on {name} continue; when n1 logs \"a {name} b\" continue"
        );
        assert!(text.parse::<Schedule>().is_ok(), "{text}");
        assert_eq!([upgrade_schedule(&text), with_old_verbs(&text)], [text.clone(), text]);
    }
    assert_eq!(
        upgrade_command("rashomon test --store fill --schedule 'at 1s fill n1' --out fill"),
        "rashomon test --store fill --schedule 'at 1s full-disk n1' --out fill"
    );
}

#[test]
fn only_the_verb_of_a_step_is_converted() {
    for (name, _) in RENAMED_VERBS {
        for template in [
            "nodes db, NAME\nat 1s kill NAME; at 2s VERB NAME, db",
            "at 1s cut db | NAME; at 2s cut db -> NAME\nat 3s transfer to NAME\nat 4s VERB db",
            "when NAME calls write on wal/* in NAME then VERB NAME",
            "when db, NAME enters kill hold 1s VERB NAME",
            "when db calls truncate on * then VERB db; when db runs NAME hold .5s VERB db",
            "when db runs transfer + 2 calls VERB db; when in enters on VERB db",
            "then wait for catch-up of NAME; then VERB NAME # NAME",
            "# a \"NAME\r\nat 1s VERB NAME\r\n",
        ] {
            let with = |verb| template.replace("NAME", name).replace("VERB", verb);
            assert_eq!(upgrade_schedule(&with("unplug")), with("power-loss"));
        }
    }
}

/// Returns a format 1 plan, extended with the fields of `extra`.
fn old_plan(extra: &Value) -> Value {
    let mut plan = json!({
        "version": "0.1.0", "seed": 1, "store": "raft", "nodes": 3, "concurrency": 2,
        "rate": 15.0, "time_limit_s": 3.0, "operation_timeout_ms": 1000,
        "workload": "register", "nemesis": "kill",
        "schedule": "seed 1\nat 0.54s kill leader\nat 1.77s restart\n",
    });
    plan.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
    plan
}

#[test]
fn old_plans_keep_their_settings_and_guarantees() {
    let lasting = Guarantees::eventual().names();
    let election = json!({ "min_ms": 2000, "max_ms": 2200 });
    for (extra, store, guarantees) in [
        (json!({}), "raft", "linearizable".to_owned()),
        (json!({ "reads": "local" }), "raft:reads=local", "linearizable".to_owned()),
        (json!({ "reads": "local", "contract": lasting }), "raft:reads=local", lasting.clone()),
        (
            json!({ "reads": "lease", "election": election }),
            "raft:reads=lease,election=2000ms..2200ms",
            "linearizable".to_owned(),
        ),
        (json!({ "store": "eventual" }), "eventual", format!("{lasting} by hybrid clocks")),
        (
            json!({ "store": "eventual", "contract": "pram" }),
            "eventual",
            "pram by hybrid clocks".to_owned(),
        ),
        (
            json!({ "store": "eventual:siblings,r=2,w=2" }),
            "eventual:siblings,r=2,w=2",
            format!("{lasting}, no-false-concurrency, read-your-writes by unknown clocks"),
        ),
    ] {
        let upgraded = upgraded_once(old_plan(&extra), plan::upgrade);
        let plan = Plan::deserialize(&upgraded).unwrap();
        assert_eq!((&*plan.store, plan.guarantees.to_string()), (store, guarantees));
    }
}

const OLD_HISTORY: &str = r#"{"index":0,"time":1,"process":"nemesis","type":"info","f":"fill","value":{"asked":"fill leader","done":"fill n2","fault":1,"sentence":"s"}}
{"index":1,"time":2,"process":"nemesis","type":"info","f":"bite","value":{"fault":1}}
{"index":2,"time":3,"process":"nemesis","type":"info","f":"full-disk","value":{"asked":"full-disk n2","done":"full-disk n2","fault":2,"sentence":"s"}}
{"index":3,"time":4,"process":"nemesis","type":"info","f":"heal","value":{"bit":true,"fault":2,"observed":"o"}}
"#;

#[test]
fn an_old_history_keeps_its_scheduled_and_random_faults_apart() {
    let upgrade = |text: &str| String::from_utf8(history::upgrade_file(text.as_bytes()).unwrap());
    let upgraded = upgrade(OLD_HISTORY).unwrap();
    assert_eq!(upgrade(&upgraded).unwrap(), upgraded);
    assert!(!upgraded.contains("fill") && !upgraded.contains("\"bit"), "{upgraded}");
    for text in [OLD_HISTORY, &upgraded] {
        let events =
            read_bytes_with(text.as_bytes(), "h.jsonl", ReadOptions::default()).unwrap().events;
        let [scheduled, random] = &fault_log::faults(&events)[..] else { panic!("{text}") };
        assert_eq!([&*scheduled.kind, &*scheduled.asked], ["full-disk", "full-disk leader"]);
        assert_eq!(scheduled.injected(), Injected::Action("full-disk n2".parse().unwrap()));
        assert_eq!(scheduled.took_effect_ns, Some(2));
        let nodes = vec!["n2".to_owned()];
        assert_eq!(random.injected(), Injected::Unscheduled { impact: Impact::Disk, nodes });
        assert!(random.took_effect);
    }
}

#[test]
fn a_history_that_ends_before_any_healing_is_converted() {
    let (truncated, _) = OLD_HISTORY.trim_end().rsplit_once('\n').unwrap();
    let upgraded = String::from_utf8(history::upgrade_file(truncated.as_bytes()).unwrap()).unwrap();
    assert_eq!(upgraded.matches("unscheduled").count(), 1, "{upgraded}");
}

#[test]
fn a_scheduled_fault_stays_so_however_often_its_results_are_opened() {
    let results = json!({ "schema": 2, "coverage": { "faults": [{ "kind": "fill" }] } });
    let expected = json!({ "schema": 3, "coverage": { "faults": [{ "kind": "full-disk" }] } });
    let upgraded = upgraded_once(results, results::upgrade);
    assert_eq!(
        (&upgraded["schema"], &upgraded["coverage"]),
        (&expected["schema"], &expected["coverage"])
    );
}

#[test]
fn the_command_of_an_old_run_gets_the_current_flags() {
    for (reads, expect) in [("lease", ""), ("local", " --expect linearizable")] {
        let old = format!("rashomon sim --store raft --nemesis kill,network --reads {reads}");
        let plan = old_plan(&json!({ "reads": reads }));
        let results = json!({ "schema": 1, "plan": plan, "reproduce": old });
        assert_eq!(
            upgraded_once(results, results::upgrade)["reproduce"],
            format!("rashomon sim --store raft:reads={reads} --nemesis kill,link{expect}")
        );
    }
}

#[test]
fn a_campaign_and_its_runs_agree_on_the_names_of_their_faults() {
    let part = |kinds: &str| json!({ "faults": kinds, "command": format!("x --nemesis {kinds}") });
    for (old, current) in [("kill,network", "kill,link"), ("swarm:network", "swarm:link")] {
        let plan = upgraded_once(json!({ "parts": [part(old)] }), campaign::upgrade_plan);
        assert_eq!(plan["parts"][0], part(current));
        assert_eq!(plan["bases"][0]["faults"], current);
        assert_eq!(upgraded_once(part(old), campaign::upgrade_line), part(current));
    }
}

#[test]
fn a_valid_run_loses_its_remark_about_an_expected_anomaly() {
    let held = "20 operations satisfy convergence";
    let stored = format!("{held}; not linearizable, as expected of this store: a stale read");
    for (verdict, why) in [("valid", held), ("violation", &stored)] {
        let results = upgraded_once(
            json!({ "schema": 2, "verdict": verdict, "why": stored }),
            results::upgrade,
        );
        assert_eq!(results["why"], why);
    }
}

#[test]
fn the_commands_of_a_campaign_and_of_its_bases_get_the_current_verbs() {
    let part =
        |verb: &str| json!({ "command": format!("rashomon sim --schedule 'at 1s {verb} n1'") });
    for bases in [json!(null), json!([part("unplug")])] {
        let plan = json!({ "parts": [part("unplug")], "bases": bases });
        let plan = upgraded_once(plan, campaign::upgrade_plan);
        for list in ["parts", "bases"] {
            assert_eq!(plan[list][0]["command"], part("power-loss")["command"]);
        }
    }
}

#[test]
fn a_hunts_steps_drills_and_anomalies_get_their_current_names() {
    let line = json!({ "hunt": {
        "choices": { "faults": ["drift", "kill"] },
        "steps": [{ "at": 1000, "action": "drift n1 at 25%" }],
        "weaknesses": [{ "anomaly": "no lost writes broken" }, { "anomaly": "pram broken" }],
        "drill": { "activity": { "rare-calls": "wal" }, "beside": "rare-log-lines", "method": "kills" },
    } });
    let hunt = &upgraded_once(line, campaign::upgrade_line)["hunt"];
    assert_eq!(hunt["choices"]["faults"], json!(["clock-drift", "kill"]));
    assert_eq!(hunt["steps"][0], "at 1000ms clock-drift n1 at 25%");
    assert_eq!(
        hunt["weaknesses"],
        json!([{ "anomaly": "lost writes" }, { "anomaly": "pram violated" }])
    );
    assert_eq!(hunt["drill"]["activity"], json!({ "other": "rare calls on wal" }));
}

#[test]
fn a_campaign_file_gets_the_current_names() {
    for (option, old, current) in [
        ("schedule", "at 1s leap n1 by 1s", "at 1s clock-jump n1 by 1s"),
        ("schedule", "leap", "leap"),
        ("nemesis", "kill,network", "kill,link"),
        ("store", "network", "network"),
    ] {
        assert_eq!(campaign::upgrade_option(option, old), current);
    }
}

#[test]
fn a_shard_counts_both_names_of_a_verb_together() {
    let coverage = json!({ "faults": { "leap": [2, 1], "clock-jump": [5, 4] }, "hardship": {} });
    let shard =
        upgraded_once(json!({ "summary": { "coverage": coverage } }), shards::upgrade_seeds);
    let expected = json!({ "faults": { "clock-jump": [7, 5] }, "fault_stats": {} });
    assert_eq!(shard["summary"]["coverage"], expected);
}

#[test]
fn only_the_digest_of_the_same_inputs_is_converted() {
    let digest_with = |spell: fn(&str) -> String| spell("at 1s power-loss n1");
    for (stored, expected) in
        [("at 1s unplug n1", "current"), ("at 1s power-loss n1", "current"), ("other", "other")]
    {
        let mut digest = stored.to_owned();
        comparison::upgrade_digest(&mut digest, "current".into(), &digest_with);
        assert_eq!(digest, expected);
    }
}

fn source_files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { source_files(&path) } else { vec![path] }).collect()
}

#[test]
fn no_other_module_mentions_an_earlier_release() {
    // The converter of node data is one exception, and the databases have releases of their own.
    let exempt = ["harness/src/migrate", "stores/src/node", "systems/src/databases"];
    let mention = r"(?i)(earlier|early|old|older|first|previous)\s+(//.?\s+)?release|#\[deprecated|\b(unplug|balk)\b";
    let mention = Regex::new(mention).unwrap();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let crates =
        ". builtin campaign checker harness nemesis report search simulator stores systems"
            .split(' ');
    let mut files: Vec<PathBuf> =
        crates.flat_map(|name| source_files(&root.join(name).join("src"))).collect();
    assert!(files.len() > 500, "{files:?}");
    files.retain(|file| {
        let is_exempt = exempt.iter().any(|directory| file.starts_with(root.join(directory)));
        !is_exempt && mention.is_match(&String::from_utf8_lossy(&fs::read(file).unwrap()))
    });
    assert!(files.is_empty(), "move what these know into `migrate`: {files:?}");
}
