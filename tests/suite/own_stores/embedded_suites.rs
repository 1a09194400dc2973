//! Test suites that contain their database: their copy of the project, the evidence that they test
//! recovery, and random disk faults.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use std::thread;

use serde_json::Value;

use super::test_commands::{expect, read, write_script};
use crate::support::{Need, TestDir};

const SHORT: &str = "--rate 10 --time-limit 1s";
const KILL: &str = "--schedule 'at 300ms kill n1 for 50ms'";
const POWER_LOSS: &str = "--schedule 'at 300ms power-loss n1 for 50ms'";
const NOT_REOPENED: &str = "no command reopened data from before a restart";

/// Appends a row to `$1`, runs `$2` on that file, and fails if an acknowledged row is missing.
const APPEND: &str = r#"
acknowledged=$(ls "$RASHOMON_SCRATCH" | wc -l)
[ "$(cat "$1" | grep -c row)" -ge "$acknowledged" ] || { echo rows were lost; exit 1; }
echo row >>"$1" && $2 "$1" && touch "$RASHOMON_SCRATCH/$RASHOMON_COMMAND_NUMBER""#;

/// Runs `rashomon` without real root, so that power losses are simulated. Returns its output.
#[track_caller]
fn expect_without_root(dir: &TestDir, line: &str, code: i32) -> String {
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", env!("CARGO_BIN_EXE_rashomon")]);
    let run = dir.spawn(command.args(shlex::split(line).unwrap())).finish();
    assert_eq!(run.code(), Some(code), "rashomon {line}\n{}", run.full_output());
    run.full_output()
}

#[test]
fn a_suite_sees_its_whole_project_and_changes_only_a_copy() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    let project = dir.path().canonicalize().unwrap();
    let script = format!(
        r#"set -ex
        [ "$(pwd -P)" = '{}' ] && [ "$(cat lib/unnamed)" = original ] && [ ! -e runs ] || exit 1
        case $TMPDIR in "$RASHOMON_DATA"/*) touch "$TMPDIR/file" ;; *) exit 1 ;; esac
        rm -f lib/deleted; echo row >>"$PWD/my.db"; echo B=c >>.env
        [ $RASHOMON_COMMAND_NUMBER -lt 3 ]"#,
        project.display()
    );
    write_script(&dir, "test.sh", &script);
    fs::create_dir(project.join("lib")).unwrap();
    let files = ["lib/unnamed", "lib/deleted", "my.db", ".env"];
    for name in files {
        dir.write(name, "original");
    }
    expect(&dir, &format!("test {SHORT} {KILL} -- ./test.sh"), 1, &[]);
    let results: Value = serde_json::from_str(&read(&dir, "results.json")).unwrap();
    let reproduce = results["reproduce"].as_str().unwrap();
    expect(&dir, reproduce.strip_prefix("rashomon ").unwrap(), 1, &[]);
    for name in files {
        assert_eq!(fs::read_to_string(project.join(name)).unwrap(), "original", "{name}");
    }
    let saved = fs::read_dir(dir.latest_run().join("nodes/n1/data")).unwrap();
    let names = BTreeSet::from_iter(saved.map(|entry| entry.unwrap().file_name()));
    assert_eq!(Vec::from_iter(names), ["my.db", "tmp"]);
}

#[test]
#[ignore = "slow tier"]
fn the_working_directory_is_the_data_directory() {
    // Renaming and linking need one mount, and a project may have a `.tmp` of its own. Without
    // `sync`, the power loss may leave no file to reopen.
    let script = r#"set -ex
        [ "$(pwd -P)" = "$RASHOMON_DATA" ] || exit 1
        rm -rf .tmp
        new=$(mktemp); ln "$new" "$new.link"; ln -f "$new.link" "$RASHOMON_DATA/linked"
        echo $$ >>db; sync db .; [ "$(tail -n 1 "$RASHOMON_DATA/db")" = $$ ]"#;
    // The power loss needs data to damage, and on a busy machine the first command is slow.
    let options = "--rate 10 --time-limit 3s \
                   --schedule 'then wait for 1 writes within 2s; then power-loss n1 for 50ms'";
    for (name, commands) in [("test.sh", "-- ./test.sh"), ("t/serial_driver_a", "--commands t")] {
        let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
        write_script(&dir, name, script);
        expect_without_root(&dir, &format!("test {options} {commands}"), 0);
        assert!(["db", "linked"].iter().all(|name| !dir.path().join(name).exists()));
    }
}

#[test]
#[ignore = "slow tier"]
fn a_templates_data_directory_holds_only_its_own_files() {
    let first = r#"set -ex; [ -z "$(ls -A "$RASHOMON_DATA")" ]; chmod 700 .; echo row >db"#;
    let check = |dir: &TestDir, options: &str| {
        let driver = r#"[ "$(ls -A)" = db ] && [ "$(stat -c %a .)" = 700 ] || exit 1
            echo row >>db; : "$(mktemp)""#;
        write_script(dir, "t/first_create", first);
        write_script(dir, "t/serial_driver_append", driver);
        write_script(dir, "t/eventually_fail", "echo the end; exit 1");
        let output = expect_without_root(dir, &format!("test {SHORT} {options}"), 1);
        assert!(output.contains("the end"), "{output}");
        assert!(output.contains("properties 1 failed"), "{output}");
        let saved = fs::read_dir(dir.latest_run().join("nodes/n1/data")).unwrap();
        let names = BTreeSet::from_iter(saved.map(|entry| entry.unwrap().file_name()));
        assert_eq!(Vec::from_iter(names), ["db", "tmp"], "{output}");
        output
    };
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    dir.write("store.toml", "commands = 't'");
    let output = check(&dir, &format!("{POWER_LOSS} --seed 1 --store store.toml"));
    assert!(!output.contains(".rashomon-"), "{output}");
    let schedule = "when n1 calls write on db then kill n1 for 50ms";
    let output = check(&dir, &format!("--schedule '{schedule}' --commands t"));
    assert!(output.contains("crash point hit"), "{output}");
    assert!(!dir.path().join("db").exists());
}

#[test]
#[ignore = "slow tier"]
fn the_data_placeholder_names_the_commands_data_directory() {
    let script = r#"echo row >>"$DB" && [ "$DB" = "$RASHOMON_DATA/db" ]"#;
    for (name, commands) in [("test.sh", "-- ./test.sh"), ("t/serial_driver_a", "--commands t")] {
        let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
        write_script(&dir, name, script);
        dir.write("store.toml", "env = { DB = '{data}/db' }");
        expect(&dir, &format!("test {SHORT} {KILL} --store store.toml {commands}"), 0, &[]);
        assert!(!dir.path().join("db").exists());
    }
}

#[test]
#[ignore = "slow tier"]
fn a_command_in_the_root_directory_finds_the_paths_that_it_mentions() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    let options = format!("{SHORT} {KILL} -- 'bin/sh -c true && echo row >>$RASHOMON_DATA/db'");
    let mut command = Command::new("sh");
    let in_root = format!(r#"out=$PWD/runs; cd / && exec "$0" test --out "$out" {options}"#);
    let run = dir.spawn(command.args(["-c", &in_root, env!("CARGO_BIN_EXE_rashomon")])).finish();
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_crash_point_may_name_a_file_that_looks_like_a_tools() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    write_script(&dir, "test.sh", "echo row >>my.db; echo row >>coverage.db");
    let schedule = "--schedule 'when n1 calls write on coverage.db then kill n1 for 50ms'";
    expect(&dir, &format!("test {SHORT} {schedule} -- ./test.sh"), 0, &[]);
}

#[test]
fn nemesis_all_says_how_to_get_disk_faults() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    let run = dir.rashomon(&["test", "--time-limit", "1s", "--nemesis", "all", "--", "false"]);
    let notes = Vec::from_iter(run.stderr.lines().filter(|line| line.contains("skipping")));
    let about_disks = Vec::from_iter(notes.iter().filter(|note| note.contains("disk")));
    let is_advice = matches!(*about_disks, [note] if note.ends_with("--nemesis disk to test it"));
    assert!(is_advice, "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn valid_needs_data_that_is_used_again_after_the_restart() {
    let caches = "mkdir -p .pytest_cache target/debug; echo text >>test.log; \
                  for file in .pytest_cache/ids target/debug/a .coverage report.json; do echo $$ >>$file; cat $file; done";
    let cases = [
        ("echo row >>my.db", 0),
        ("echo row >>$TMPDIR/db", 0),
        // The file that was read is gone before anybody looks at it.
        ("grep row wal.log >$TMPDIR/new; echo row >>$TMPDIR/new; mv $TMPDIR/new wal.log", 0),
        ("echo row >$(mktemp -d)/db; echo passed in $$ ms >result.txt", 3),
        ("rm -f my.db; echo row >my.db; cat my.db", 3),
    ];
    let check = |fault: &str| {
        for (script, code) in cases {
            let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
            write_script(&dir, "test.sh", &format!("{caches}\n{script}"));
            let line = format!("test {SHORT} {fault} -- ./test.sh");
            let output = expect_without_root(&dir, &line, code);
            assert_eq!(output.contains(NOT_REOPENED), code == 3, "{script}\n{output}");
        }
    };
    thread::scope(|scope| [KILL, POWER_LOSS].map(|fault| _ = scope.spawn(move || check(fault))));
}

#[test]
fn damage_aims_at_the_suites_data() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    dir.write("untouched.db", "12:00:00\n".repeat(1_000));
    let script = r#"mkdir -p .pytest_cache; echo row >>my.db
        for file in .pytest_cache/ids $TMPDIR/a.o test.log untouched.db; do
            [ -e $file ] || yes 12:00:00 | head -n 1000 >$file
            grep -aqvx 12:00:00 $file && echo "harmed $file"
        done
        grep -aqvx row my.db && echo "damaged data"; true"#;
    write_script(&dir, "test.sh", script);
    let schedule = format!("then kill n1{}; then restart", "; then flip n1".repeat(5));
    expect(&dir, &format!("test {SHORT} --schedule '{schedule}' -- ./test.sh"), 0, &[]);
    let log = read(&dir, "commands.log");
    assert!(log.contains("damaged data") && !log.contains("harmed"), "{log}");
}

#[test]
#[ignore = "slow tier"]
fn random_disk_faults_discard_what_a_suite_has_not_synced() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    write_script(&dir, "test.sh", APPEND);
    dir.write("my.db", "header\n");
    let options = "--rate 20 --time-limit 3s --nemesis disk --nemesis-interval 200ms";
    let line = format!("test {options} --seed 1 -- ./test.sh my.db sync");
    let output = expect_without_root(&dir, &line, 0);
    assert!(output.contains("--nemesis disk: using power-loss; full-disk needs root"), "{output}");
    let line = format!("campaign {options} --seeds 1..1 --retries 0 -- ./test.sh my.db true");
    expect_without_root(&dir, &line, 1);
}

#[test]
#[ignore = "slow tier"]
fn random_disk_faults_use_the_disks_that_this_user_can_have() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    write_script(&dir, "test.sh", APPEND);
    dir.write("my.db", "header\n");
    let line = "test --rate 20 --time-limit 3s --nemesis disk --seed 1 -- ./test.sh my.db";
    let has_disks = Need::Disks.probe().is_some();
    let note = if has_disks { "using power-loss and full-disk" } else { "full-disk needs root" };
    expect(&dir, &format!("{line} sync"), 0, &[note]);
    expect(&dir, "again runs/latest", 0, &["power-loss"]);
    let line = line.replace("--seed", "--nemesis-interval 200ms --seed");
    expect(&dir, &format!("{line} true"), 1, &["rows were lost"]);
}
