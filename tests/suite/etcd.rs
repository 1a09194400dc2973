//! A database that others built: etcd on three hosts, without root. Where it is not installed, or this machine
//! has no hosts, the tests say so.

use rashomon_harness::results::Results;

use crate::support::{Bench, Finished, violations_in};

fn test(bench: &Bench, store: &str, arguments: &[&str]) -> Option<Finished> {
    let common = ["--nodes", "3", "--rate", "150"];
    bench.test_installed(store, &[&common, arguments].concat())
}

#[test]
fn etcd_is_linearizable_under_every_kind_of_fault_that_it_can_have() {
    let bench = Bench::new();
    let schedule = "at 1s cut leader | rest; at 3s heal; at 4s kill leader; at 5s restart; \
                    at 6s pause random 1; at 7s resume; at 7.5s drift leader at 150%; at 8.5s steady";
    let Some(run) = test(&bench, "etcd", &["--time-limit", "10s", "--schedule", schedule]) else {
        return;
    };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(run.stdout.contains("4, all took effect"), "{}", run.everything());
    assert!(run.stdout.contains("operations are linearizable"), "{}", run.everything());
    assert!(bench.latest().join("nodes/n1/log").is_file(), "its logs are kept");
    assert!(bench.latest().join("report.html").is_file());
}

/// etcd refuses changes of its members for the first five seconds.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn members_of_etcd_come_and_go() {
    let bench = Bench::new();
    let schedule = "at 5.5s add; at 8s transfer to n2; at 10s retire leader";
    let arguments = ["--time-limit", "14s", "--schedule", schedule];
    let Some(run) = test(&bench, "etcd", &arguments) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(run.stderr.contains("add n4: done"), "{}", run.everything());
    assert!(run.stdout.contains("operations are linearizable"), "{}", run.everything());
}

/// A leader that is cut off answers serializable reads from what it has. Without root nothing else is known
/// of them; the run says so as an example, or as a violation if they are to be linearizable.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn serializable_reads_of_etcd_are_caught_stale() {
    let bench = Bench::new();
    let schedule = "every 3s from 1s until 9s cut leader | rest for 2s";
    let (store, arguments) =
        ("etcd:reads=serializable", ["--time-limit", "10s", "--schedule", schedule]);
    let expect = [&arguments[..], &["--expect", "linearizable", "--seed"]].concat();
    for run in violations_in(4, |seed| test(&bench, store, &[&expect[..], &[seed]].concat())) {
        let proofs = ["but that was stale", "would have to come first"];
        assert!(proofs.iter().any(|words| run.stdout.contains(words)), "{}", run.everything());
        assert!(run.stdout.contains("documented serializable reads"), "{}", run.everything());
    }
    let Some(own) = test(&bench, store, &arguments) else { return };
    assert_eq!(own.code(), Some(0), "it does not guarantee that\n{}", own.everything());
}

/// What the user's configuration says holds, but for names and places.
#[test]
fn etcd_is_tested_as_the_user_configures_it() {
    let bench = Bench::new();
    let config = "name: mine\nheartbeat-interval: 50 # ms\nelection-timeout: 500\n\
                  listen-client-urls: https://10.9.8.7:1\n";
    let wal = bench.path().join("wal");
    bench.write("mine.yml", format!("{config}wal-dir: {}\n", wal.display()));
    let arguments = ["--config", "mine.yml", "--time-limit", "1s", "--nemesis", "none"];
    let Some(run) = test(&bench, "etcd:reads=linearizable", &arguments) else {
        return;
    };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(!wal.exists(), "the run writes where the user's own cluster does");
    let node = bench.latest().join("nodes/n2");
    let merged = std::fs::read_to_string(node.join("etcd.yml")).expect("it is kept with the run");
    assert!(merged.starts_with("heartbeat-interval: 50 # ms\nelection-timeout: 500\nname: n2\n"));
    let plan = std::fs::read_to_string(bench.latest().join("plan.toml")).expect("the plan is kept");
    let file = std::fs::canonicalize(bench.path().join("mine.yml")).expect("it was written");
    assert!(plan.contains(&format!("etcd:config={}", file.display())), "{plan}");
    let none = bench.rashomon(&["test", "--store", "etcd", "--version", "no/such/etcd"]);
    assert_eq!(none.code(), Some(2), "{}", none.everything());
    assert!(none.stderr.contains("program=no/such/etcd: No such file"), "{}", none.stderr);
}

/// The same database, described by a file alone.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn etcd_can_be_tested_by_a_file() {
    let bench = Bench::new();
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/etcd.toml");
    // On a busy machine an election takes several tries.
    let schedule = "at 0.5s cut leader | rest; at 9.5s heal";
    let arguments = ["-v", "--time-limit", "10s", "--workload", "delete", "--schedule", schedule];
    let Some(run) = test(&bench, file, &arguments) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(run.stdout.contains("(leader) and"), "{}", run.everything());
    // Another election may follow when the old leader comes back.
    let cut = run.stdout.lines().find(|line| line.contains("no messages between"));
    assert!(cut.is_some_and(|line| line.contains("elected")), "{}", run.everything());
}

/// etcd refuses with the status 200. A file that does not say so must not make that a violation.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_refusal_by_version_that_the_file_takes_for_success_is_told_before_the_run() {
    let bench = Bench::new();
    let right = include_str!("../../examples/etcd.toml")
        .replace(r#""VALUE","value":"{old|base64}""#, r#""MOD","mod_revision":"{version}""#)
        .replace("[read]\n", "[read]\nversion = \"/kvs/0/mod_revision\"\n");
    assert!(right.contains("{version}"));
    let wrong =
        right.lines().filter(|line| !line.contains("/succeeded")).collect::<Vec<_>>().join("\n");
    bench.write("right.toml", right);
    bench.write("wrong.toml", wrong);
    let arguments = ["--nemesis", "none", "--time-limit", "1s"];
    let Some(run) = test(&bench, "right.toml", &arguments) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    let run = bench.rashomon(&[&["test", "--store", "wrong.toml"], &arguments[..]].concat());
    assert_eq!(run.code(), Some(4), "{}", run.everything());
    assert!(run.stderr.contains("`fail` in `[cas]`"), "{}", run.everything());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn transactions_of_etcd_are_strictly_serializable() {
    let bench = Bench::new();
    let schedule = "at 1s cut leader | rest; at 3s heal";
    let arguments = ["--workload", "list-append", "--time-limit", "4s", "--schedule", schedule];
    let Some(run) = test(&bench, "etcd", &arguments) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(
        run.stdout.contains("keep every guarantee: strict-serializable"),
        "{}",
        run.everything()
    );
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn what_is_left_out_of_all_faults_is_told_once() {
    let bench = Bench::new();
    let Some(run) = test(&bench, "etcd", &["--time-limit", "1s", "--nemesis", "all"]) else {
        return;
    };
    let told = "--nemesis all: without disk, which etcd cannot have";
    assert_eq!(run.stderr.matches(told).count(), 1, "{}", run.everything());
}

#[test]
fn what_etcd_cannot_have_is_refused_with_a_word() {
    let bench = Bench::new();
    for (arguments, word) in [
        (["--nemesis", "disk"], "disk"),
        (["--bug", "stale-read"], "no bugs can be planted"),
        (["--nodes", "9"], "runs on 1 to 7"),
    ] {
        let run = bench.rashomon(&[&["test", "--store", "etcd"], &arguments[..]].concat());
        assert_eq!(run.code(), Some(2), "{}", run.everything());
        assert!(run.stderr.contains(word), "{}", run.everything());
    }
}

/// No fault is a pause, after which etcd lets leases expire early: docs/findings/etcd.md.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn locks_leases_and_watches_of_etcd_outlast_the_crash_of_a_node() {
    let bench = Bench::new();
    for (workload, f, tested) in [
        ("lock", "add", &["linearizable"][..]),
        ("lease", "renew", &["no-early-expiry", "no-revived-leases"]),
        ("watch", "put", &["in-order", "nothing-skipped", "no-events-from-nowhere"]),
        ("long-watch", "watch", &["nothing-late", "nothing-skipped", "no-events-from-nowhere"]),
    ] {
        let arguments = ["--workload", workload, "--time-limit", "4s", "--json"];
        let fault = ["--schedule", "at 3s kill n2"];
        let Some(run) = test(&bench, "etcd", &[&arguments[..], &fault].concat()) else { return };
        assert_eq!(run.code(), Some(0), "{}", run.everything());
        let results: Results = serde_json::from_str(&run.stdout).expect("results");
        assert!(results.functions.iter().any(|it| it.f == f && it.ok > 0), "{}", run.everything());
        for name in tested {
            let row = results.guarantees.iter().find(|row| row.guarantee == *name);
            assert!(row.is_some_and(|row| row.given && row.tested > Some(0)), "{name}: {row:?}");
        }
    }
}

/// Nothing but the lock keeps these writes from overwriting each other.
/// Without a lost write, the caveat is not shown.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn locks_of_etcd_exclude_others_while_nothing_fails() {
    let arguments = ["--workload", "lock", "--time-limit", "1s", "--nemesis", "none", "-v"];
    let Some(run) = test(&Bench::new(), "etcd:fencing=off", &arguments) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(!run.stdout.contains("a lock alone does not exclude others"), "{}", run.everything());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_failed_start_quotes_the_cause_and_not_the_usage_text() {
    use std::os::unix::fs::PermissionsExt;

    let bench = Bench::new();
    if test(&bench, "etcd", &["--time-limit", "1s", "--nemesis", "none"]).is_none() {
        return;
    }
    bench.write("etcd", "#!/bin/sh\nexec etcd --no-such-flag\n");
    let executable = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(bench.path().join("etcd"), executable).unwrap();
    let run = bench.rashomon(&["test", "--store", "etcd", "--version", "./etcd"]);
    assert_eq!(run.code(), Some(4), "{}", run.everything());
    assert!(run.stderr.contains("not defined: -no-such-flag"), "{}", run.everything());
}

/// Members send all the time, so some packet arrives while the delay is being removed.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_member_is_reachable_again_after_its_links_were_slow() {
    let schedule = "at 500ms slow n1 | rest by 200ms for 1s";
    let arguments = ["--workload", "set", "--time-limit", "3s", "--schedule", schedule];
    let Some(run) = Bench::new().test_installed("etcd", &arguments) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
}
