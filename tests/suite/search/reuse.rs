//! A campaign counts only the runs that tested what it now tests, and loses none of the others.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::{fs, thread};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use crate::support::{CommandOutput, Need, TestDir};

fn rashomon(dir: &TestDir, line: &str) -> CommandOutput {
    dir.rashomon(&shlex::split(line).unwrap())
}

/// Returns the exit code and the summary, without what depends on the directory and its past.
fn results(run: &CommandOutput) -> (Option<i32>, Value) {
    let mut summary: Value = serde_json::from_str(&run.stdout).expect(&run.stderr);
    summary
        .as_object_mut()
        .unwrap()
        .retain(|key, _| key != "warnings" && key != "earlier_violations");
    (run.code(), summary)
}

/// Returns the complete lines of all logs in `directory`.
fn logged(directory: &Path) -> BTreeSet<String> {
    let paths = fs::read_dir(directory).into_iter().flatten().map(|entry| entry.unwrap().path());
    let logs = paths.filter(|path| path.extension().is_some_and(|ending| ending == "jsonl"));
    let texts: Vec<String> = logs.map(|log| fs::read_to_string(log).unwrap()).collect();
    let lines = texts.iter().flat_map(|text| text.split_inclusive('\n'));
    lines.filter(|line| line.ends_with('\n')).map(str::to_owned).collect()
}

/// The alternatives for each part of a plan. The bug shows only on four nodes that are cut in half.
const CHOICES: [&[&str]; 5] = [
    &["--bug half-is-enough", "--store paxos", "--store raft,paxos --bug half-is-enough"],
    &["--nodes 4", "--nodes 3"],
    &["--seeds 1..2", "--seeds 2..4", "--seeds 5..6"],
    &["--rate 20", "--rate 30"],
    &["at 1s cut n1, n2 | rest for 2s", "at 1s pause n1 for 100ms"],
];

/// Applies random actions to one directory, and compares it with a fresh one after each.
fn assert_like_a_fresh_directory(seed: u64, actions: usize) {
    let (dir, rng) = (TestDir::new(), &mut ChaCha8Rng::seed_from_u64(seed));
    let (mut plan, out) = (CHOICES.map(|choices| choices[0]), dir.path().join("out"));
    for step in 0..actions {
        let campaign = |dir: &TestDir, more: &str| {
            dir.write("schedule.txt", plan[4]);
            let fixed = "campaign --sim --time-limit 3s --schedule schedule.txt --out out --json";
            rashomon(dir, &format!("{fixed} {} {more}", plan[..4].join(" ")))
        };
        let (before, fresh) = (logged(&out), results(&campaign(&TestDir::new(), "")));
        let context = format!("seed {seed}, step {step}: {plan:?}");
        let run = match rng.random_range(0..3) {
            0 => campaign(&dir, ""),
            1 => {
                // An interruption leaves some of the runs, and half a line.
                campaign(&dir, "--shard 1/3");
                let log = out.join("runs-1-of-3.jsonl");
                fs::write(&log, fs::read_to_string(&log).unwrap() + r#"{"store":"#).unwrap();
                campaign(&dir, "")
            }
            _ => {
                campaign(&dir, "--shard 2/2");
                let (code, half) = results(&rashomon(&dir, "merge out --json"));
                assert!(code != Some(0) || half["valid"] == fresh.1["valid"], "{context}: {half}");
                campaign(&dir, "--shard 1/2");
                let merged = rashomon(&dir, "merge out --json");
                assert_eq!(merged.code(), rashomon(&dir, "report out").code(), "{context}");
                // `merge` also counts the violations of earlier plans.
                let has_earlier = merged.stderr.contains("that the latest command left out");
                if has_earlier { campaign(&dir, "") } else { merged }
            }
        };
        assert_eq!(results(&run), fresh, "{context}");
        let after = logged(&out);
        assert!(after.is_superset(&before), "{context}: a record was lost");
        let violations = after.iter().filter(|line| line.contains(r#""ending":"violation""#));
        assert_eq!(accounted_violations(&run), violations.count() as u64, "{context}");
        let has_unplanned = run.stdout.contains("is outside this plan");
        let expected = if has_unplanned { Some(1) } else { fresh.0 };
        assert_eq!(rashomon(&dir, "report out").code(), expected, "{context}");
        let again = campaign(&dir, "");
        let reused = format!("note: {} runs reused", fresh.1["planned"]);
        assert!(again.stderr.contains(&reused) && logged(&out) == after, "{context}");
        let changed = rng.random_range(0..CHOICES.len());
        plan[changed] = CHOICES[changed][rng.random_range(0..CHOICES[changed].len())];
    }
}

/// Returns the number of violations that a summary counts, or shows as earlier ones.
fn accounted_violations(run: &CommandOutput) -> u64 {
    let summary: Value = serde_json::from_str(&run.stdout).unwrap();
    let warnings = summary["warnings"].as_array().into_iter().flatten();
    let earlier =
        warnings.filter(|warning| warning["text"].to_string().contains("earlier violation"));
    let counts = earlier.map(|warning| &warning["runs"]).chain([&summary["violations"]]);
    counts.map(|count| count.as_u64().unwrap()).sum()
}

#[test]
#[ignore = "slow tier"]
fn a_used_directory_gives_the_results_of_a_fresh_one() {
    (1..=2).for_each(|seed| assert_like_a_fresh_directory(seed, 10));
}

#[test]
#[ignore = "slow tier"]
fn many_used_directories_give_the_results_of_fresh_ones() {
    (3..=14).for_each(|seed| assert_like_a_fresh_directory(seed, 20));
}

#[test]
#[ignore = "slow tier"]
fn a_changed_input_is_tested_again_and_cannot_be_merged() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    rashomon(&dir, "init store.toml store.py");
    let line = "campaign --store store.toml --nodes 1 --nemesis none --time-limit 1s --rate 20";
    let campaign = |more: &str| rashomon(&dir, &format!("{line} {more}")).stderr;
    campaign("--seed 1 --out out");
    campaign("--seeds 1..2 --shard 1/2 --out shards/1");
    let same = campaign("--seed 1 --out out");
    assert!(same.contains("1 run reused"), "{same}");
    for (file, runs) in [("store.toml", 2), ("store.py", 3)] {
        dir.write(file, fs::read_to_string(dir.path().join(file)).unwrap() + "# changed\n");
        let changed = campaign("--seed 1 --out out");
        assert!(changed.contains(&format!("not reused, because {file} changed")), "{changed}");
        assert_eq!(logged(&dir.path().join("out")).len(), runs);
    }
    let limited = campaign("--seed 1 --out out --recovery-timeout 1m");
    assert!(limited.contains("because --recovery-timeout changed"), "{limited}");
    campaign("--seeds 1..2 --shard 2/2 --out shards/2");
    let merged = rashomon(&dir, "merge shards");
    assert!(merged.code() == Some(2) && merged.stderr.contains("store.py"), "{}", merged.stderr);

    // A script can start anything.
    let store = fs::read_to_string(dir.path().join("store.toml")).unwrap();
    dir.write("store.toml", store.replace("python3 store.py", "sh start.sh"));
    dir.write("start.sh", r#"exec python3 store.py "$@""#);
    campaign("--seed 1 --out out");
    let doubtful = campaign("--seed 1 --out out");
    assert!(doubtful.contains("not reused, because no checksum identifies"), "{doubtful}");
}

#[test]
fn a_run_is_reused_only_if_its_build_is_identified() {
    let node = TcpListener::bind("127.0.0.1:0").unwrap();
    let store = format!(
        "nodes = ['{}']\ndisposable = true\nassume_contact = true\n",
        node.local_addr().unwrap()
    );
    // Each step has the store's build, the options, and the number of runs that are logged after it.
    let check = |version: &str, steps: &[(&str, &str, usize)]| {
        let dir = TestDir::new();
        dir.write("store.toml", format!("{store}{version}"));
        for (build, options, runs) in steps {
            dir.write("build", build);
            let line = "campaign --store store.toml --time-limit 1s --rate 1 --out out";
            let run = rashomon(&dir, &format!("{line} {options} -- true"));
            assert_eq!(run.code(), Some(0), "{}", run.full_output());
            assert_eq!(logged(&dir.path().join("out")).len(), *runs, "{}", run.full_output());
        }
        assert_eq!(rashomon(&dir, "merge out").code(), Some(0));
    };
    let [first, second] = ["--seeds 1..2 --shard 1/2", "--seeds 1..2 --shard 2/2"];
    thread::scope(|scope| {
        scope.spawn(|| check("", &[("a", "--seed 1", 1), ("a", "--seed 1", 2)]));
        scope.spawn(|| check("", &[("a", first, 1), ("a", second, 2)]));
        scope.spawn(|| check("", &[("a", "--seed 1", 1), ("b", "--seeds 1..2", 3)]));
        let steps = [("a", "--seed 1", 1), ("a", "--seed 1", 1), ("b", "--seed 1", 2)];
        check("version = 'cat buil?'", &steps);
    });
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow tier"]
fn another_build_of_rashomon_supersedes_the_runs_of_a_campaign_and_a_hunt() {
    let dir = TestDir::new();
    // The tenth byte of an ELF file is padding.
    let copy = r#"cp "$0" other; printf x | dd of=other bs=1 seek=9 conv=notrunc"#;
    dir.spawn(Command::new("sh").args(["-ec", copy, env!("CARGO_BIN_EXE_rashomon")])).finish();
    for command in ["campaign --time-limit 2s --out campaign", "hunt --time-budget 5s --out hunt"] {
        let line = format!("{command} --sim --seed 1 --bug follower-read");
        assert_eq!(rashomon(&dir, &line).code(), Some(1));
        let run = dir.spawn(Command::new(dir.path().join("other")).args(line.split(' '))).finish();
        let why = "because the rashomon binary changed";
        assert!(run.stderr.contains(&format!("not reused, {why}")), "{}", run.full_output());
        assert!(run.stdout.contains(&format!("superseded, {why}")), "{}", run.full_output());
    }
    assert!(dir.path().join("campaign/superseded").is_dir());
}
