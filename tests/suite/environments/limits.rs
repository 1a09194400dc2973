//! A resource that runs out gives exit code 4 with its remedy, unless a violation is proved.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::{STORES, directory, run, write_maelstrom_node};
use crate::support::Need;

#[test]
#[ignore = "slow tier"]
fn too_few_local_ports_are_named() {
    let Some(dir) = directory(&[]) else { return };
    // With the first range, the proxies cannot listen. With the second, the clients cannot connect.
    for last_port in [40_005, 40_040] {
        let narrow = format!("echo 40000 {last_port} >/proc/sys/net/ipv4/ip_local_port_range");
        let script = format!(r#"private_network sh -c '{narrow}; exec "$@"' sh "$@""#);
        let options = "--nodes 3 --concurrency 150 --rate 150 --time-limit 1m --nemesis none";
        let run = run(&dir, &script, &format!("test {options}"));
        assert_eq!(run.code(), Some(4), "{}", run.full_output());
        assert!(run.stderr.contains("ip_local_port_range"), "{}", run.full_output());
    }
}

#[test]
#[ignore = "slow tier"]
fn too_few_processes_are_named() {
    let Some(dir) = directory(&[Need::Root]) else { return };
    // The limit does not apply to root, and the other user may be unable to reach the build.
    fs::copy(env!("CARGO_BIN_EXE_rashomon"), dir.path().join("rashomon")).unwrap();
    fs::set_permissions(dir.path(), PermissionsExt::from_mode(0o777)).unwrap();
    for (store, limit) in
        [(STORES[0].0, 1), (STORES[0].0, 4), (STORES[0].0, 8), (STORES[0].0, 14), (STORES[2].0, 24)]
    {
        let user = "setpriv --reuid 54329 --regid 54329 --clear-groups";
        let script =
            format!(r#"shift; PATH=/usr/bin {user} prlimit --nproc={limit} ./rashomon "$@""#);
        let run = run(&dir, &script, &format!("test {store} --concurrency 30 --nemesis none"));
        assert_eq!(run.code(), Some(4), "{limit}: {}", run.full_output());
        let remedy = format!("(`ulimit -u` is {limit})");
        assert!(run.stderr.contains(&remedy), "{limit}: {}", run.full_output());
    }
}

#[test]
fn a_violation_outranks_a_later_shortage() {
    let Some(dir) = directory(&[]) else { return };
    let script = r#": >log; "$@" 2>log & until grep -q 'a violation was found' log || ! kill -0 $!; do sleep 0.1; done
        prlimit --pid $! --nofile=24:24; wait $!; code=$?; cat log >&2; exit $code"#;
    let run =
        run(&dir, script, &format!("test {} --nodes 3 --rate 50 --time-limit 3m", STORES[0].1));
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stderr.contains("(`ulimit -n` is 24)"), "{}", run.full_output());
}

#[test]
fn a_full_disk_hides_no_violation_of_a_maelstrom_node() {
    let Some(dir) = directory(&[]) else { return };
    write_maelstrom_node(&dir);
    let set_up = "mkdir -p runs; mount -t tmpfs -o size=128k tmpfs runs";
    for (mode, expected) in [("", 4), ("-- --broken", 1)] {
        let options = "-w echo --bin m.py --node-count 1 --time-limit 100 --rate 200";
        let arguments = format!("maelstrom test {options} {mode}");
        let run = run(&dir, &format!(r#"private_run '{set_up}' "$@""#), &arguments);
        assert_eq!(run.code(), Some(expected), "{}", run.full_output());
        assert!(run.stderr.contains("No space left"), "{}", run.full_output());
    }
}

#[test]
fn a_violation_outranks_a_later_lack_of_processes() {
    let Some(dir) = directory(&[Need::Root]) else { return };
    fs::copy(env!("CARGO_BIN_EXE_rashomon"), dir.path().join("rashomon")).unwrap();
    fs::set_permissions(dir.path(), PermissionsExt::from_mode(0o777)).unwrap();
    let script = r#"shift; : >log; user="setpriv --reuid 54328 --regid 54328 --clear-groups"
        $user ./rashomon "$@" 2>log & until grep -q 'a violation was found' log || ! kill -0 $!; do sleep 0.1; done
        $user prlimit --pid $! --nproc=3; wait $!; code=$?; cat log >&2; exit $code"#;
    let run =
        run(&dir, script, &format!("test {} --nodes 3 --rate 50 --time-limit 3m", STORES[0].1));
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stderr.contains("(`ulimit -u` is 3)"), "{}", run.full_output());
}
