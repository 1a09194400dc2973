//! Without namespaces, nodes run on loopback addresses. A run with namespaces is the oracle.

use std::io::ErrorKind;
use std::net::{TcpListener, UdpSocket};
use std::os::unix::net::UnixListener;
use std::time::{Duration, Instant};

use rashomon_nemesis::internal::inject::hosts::loopback::protection::Protection;
use serde_json::Value as Json;

use super::{command, directory, run};
use crate::support::{CommandOutput, Need, TestDir};

pub(super) const NAMESPACES: &str = r#""$@""#;
pub(super) const LOOPBACK: &str = r#"python3 no_namespaces.py "$@""#;
const SHORT_RUN: &str = "test --store s.toml --nodes 2 --nemesis none --time-limit 1s --rate 40";

/// Returns a directory with a store file for `transports.py`. `before` and `after` surround its command.
fn store(before: &str, transport: &str, after: &str, settings: &str) -> Option<TestDir> {
    let dir = directory(&[])?;
    dir.write("transports.py", include_str!("transports.py"));
    let start = format!(
        "set -- {{nodes}}; {before} python3 transports.py {{host}} ${{1%%:*}} {transport} . {after}"
    );
    let requests = r#"
        port = 18473
        read = { request = "POST /", body = '["{key}"]', nil = ["200 = null"] }
        write = { request = "POST /", body = '["{key}", {value}]' }"#;
    dir.write("s.toml", format!("start = '{start}'\n{settings}{requests}"));
    Some(dir)
}

#[track_caller]
pub(super) fn assert_shows(run: &CommandOutput, code: i32, texts: &[&str]) {
    let output = run.full_output();
    assert_eq!(run.code(), Some(code), "{output}");
    texts.iter().for_each(|text| assert!(output.contains(text), "{text}\n{output}"));
}

pub(super) fn read(dir: &TestDir, file: &str) -> String {
    std::fs::read_to_string(dir.latest_run().join(file)).expect(file)
}

/// Returns the number of operations at n2 that began and succeeded before, during and after the first
/// fault.
pub(super) fn successes_at_n2(dir: &TestDir) -> [usize; 3] {
    let history = read(dir, "history.jsonl");
    let (mut counts, mut phase) = ([0; 3], 0);
    let mut began_in = std::collections::BTreeMap::new();
    for event in history.lines().map(|line| serde_json::from_str::<Json>(line).unwrap()) {
        let process = event["process"].to_string();
        match (event["process"] == "nemesis", event["type"].as_str(), event["f"].as_str()) {
            (true, _, Some("heal")) => phase = 2,
            (true, ..) => phase = phase.max(1),
            (false, Some("invoke"), _) => _ = began_in.insert(process, phase),
            (false, Some("ok"), _) if event["node"] == "n2" && began_in[&process] == phase => {
                counts[phase] += 1;
            }
            _ => {}
        }
    }
    counts
}

pub(super) fn cut(dir: &TestDir, network: &str, links: &str) -> CommandOutput {
    let schedule = format!("--schedule 'at 1s cut {links} for 2s' --time-limit 4s");
    run(
        dir,
        network,
        &format!("test --store s.toml --nodes 2 --rate 40 --concurrency 4 {schedule}"),
    )
}

fn assert_cuts_agree(transport: &str, links: &[&str]) {
    for (network, links) in links.iter().flat_map(|it| [(NAMESPACES, it), (LOOPBACK, it)]) {
        let Some(dir) = store("", transport, "", "") else { return };
        let run = cut(&dir, network, links);
        assert_shows(&run, 0, &["all took effect"]);
        // An operation of each client may lie between a fault and its record in the history.
        let [before, during, after] = successes_at_n2(&dir);
        assert!(before > 0 && during <= 2 && after > 0, "{network} {links}: {}", run.full_output());
        let has_fallen_back = network == LOOPBACK;
        assert_eq!(read(&dir, "plan.toml").contains("without_namespaces = true"), has_fallen_back);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_cut_in_either_direction_stops_a_kept_connection() {
    assert_cuts_agree("kept-tcp", &["n1 -> n2", "n2 -> n1"]);
}

#[test]
#[ignore = "slow tier"]
fn a_cut_stops_new_connections_that_reuse_and_check_their_address() {
    for transport in ["tcp6", "blocking-tcp", "retried-tcp"] {
        assert_cuts_agree(transport, &["n1 | n2"]);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_cut_stops_datagrams() {
    for (transport, links) in [
        ("udp", "n1 -> n2"),
        ("udp-message", "n2 -> n1"),
        ("udp-batch", "n2 -> n1"),
        ("connected-udp", "n1 -> n2"),
        ("connected-udp", "n2 -> n1"),
        ("bound-udp", "n2 -> n1"),
    ] {
        assert_cuts_agree(transport, &[links]);
    }
}

#[test]
fn a_cut_that_traffic_can_bypass_does_not_count() {
    for (transport, channel) in [
        ("fixed-udp", "a UDP socket that binds a fixed port and then connects"),
        ("unix", "a Unix socket"),
    ] {
        // The Unix sockets are in the project.
        let Some(dir) = store("", transport, "", "confine = false") else { return };
        assert_shows(
            &cut(&dir, LOOPBACK, "n1 | n2"),
            3,
            &[&format!("n1 and n2 talk over {channel}")],
        );
    }
}

#[test]
#[ignore = "slow tier"]
fn socket_calls_have_the_same_results_and_reach_no_other_service() {
    let service = TcpListener::bind("0.0.0.0:0").unwrap();
    let port = service.local_addr().unwrap().port();
    let datagrams = UdpSocket::bind(("0.0.0.0", port)).unwrap();
    let after = format!("{port} service");
    let Some(dir) = store("", "tcp", &after, "") else { return };
    let unix = UnixListener::bind(dir.path().join("service")).unwrap();
    let survey = |network| {
        assert_shows(&run(&dir, network, SHORT_RUN), 0, &[]);
        let log = read(&dir, "nodes/n2/log");
        // A private copy of the project lacks its sockets, and an overlay has only their names.
        let log = log.replace("Unix socket: ENOENT", "Unix socket: ECONNREFUSED");
        Vec::from_iter(log.lines().filter(|line| line.starts_with("survey")).map(str::to_owned))
    };
    let expected = survey(NAMESPACES);
    assert_eq!(expected.len(), 29);
    assert_eq!(survey(LOOPBACK), expected);
    service.set_nonblocking(true).unwrap();
    datagrams.set_nonblocking(true).unwrap();
    unix.set_nonblocking(true).unwrap();
    let errors = [service.accept().err(), datagrams.recv(&mut [0]).err(), unix.accept().err()];
    assert_eq!(errors.map(|error| error.map(|it| it.kind())), [Some(ErrorKind::WouldBlock); 3]);
}

#[test]
fn a_client_program_gets_replies_over_udp() {
    let client = r#"
import json, socket, sys
for line in sys.stdin:
    operation = json.loads(line)
    if operation["f"] == "cas":
        print(json.dumps({"type": "fail", "in_reply_to": operation["msg_id"]}), flush=True)
        continue
    values = [operation["value"]] if operation["f"] == "write" else []
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(9)
        client.sendto(json.dumps([operation["key"], *values]).encode(), (sys.argv[1], 18474))
        value = json.loads(client.recv(999))
    print(json.dumps({"type": "ok", "value": value, "in_reply_to": operation["msg_id"]}), flush=True)
"#;
    let settings = "client = 'python3 udp_client.py {host}'\n";
    let Some(dir) = store("", "udp", "", settings) else { return };
    dir.write("udp_client.py", client);
    let arguments = SHORT_RUN.replace("--nodes 2", "--nodes 1 --concurrency 2");
    let text = std::fs::read_to_string(dir.path().join("s.toml")).unwrap();
    let (start, _) = text.split_once("read = ").unwrap();
    dir.write("s.toml", format!("{start}operations = {{ read = {{}}, write = {{}} }}"));
    assert_shows(&run(&dir, LOOPBACK, &arguments), 0, &[]);
}

#[test]
fn clients_never_reach_a_service_that_has_the_stores_port() {
    let service = TcpListener::bind("0.0.0.0:0").unwrap();
    let port = service.local_addr().unwrap().port().to_string();
    let Some(dir) = store("", "tcp", "", "") else { return };
    let text = std::fs::read_to_string(dir.path().join("s.toml")).unwrap();
    dir.write("s.toml", text.replace("18473", &port));
    assert_shows(&run(&dir, LOOPBACK, SHORT_RUN), 4, &[&port, "another program listens"]);
    service.set_nonblocking(true).unwrap();
    assert_eq!(service.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn a_confined_node_changes_no_file() {
    let changes = "sh changes.sh; touch {data}/own $TMPDIR/own || exit;";
    let Some(dir) = store(changes, "tcp", "", "") else { return };
    let truncate = format!("{} -c 'import os; os.truncate(\"kept\", 1)'", dir.python());
    // Landlock covers truncation from Linux 6.2 on.
    let truncate =
        if Protection::of_machine() == Protection::Contents { &truncate } else { "true" };
    dir.write("changes.sh", format!("{truncate}; echo x >> kept; rm kept; mkdir new"));
    let kept = dir.write("kept", "original");
    assert_shows(&run(&dir, LOOPBACK, SHORT_RUN), 0, &[]);
    assert_eq!(std::fs::read_to_string(kept).unwrap(), "original");
    assert!(!dir.path().join("new").exists());
    let refused = run(&dir, &format!("DENY=landlock {LOOPBACK}"), SHORT_RUN);
    assert_shows(&refused, 4, &["s.toml: confining its nodes needs", "`confine = false`"]);
}

#[test]
#[ignore = "slow tier"]
fn a_node_can_move_its_files_between_directories() {
    let changes = "mkdir {data}/a; touch {data}/a/f; ln {data}/a/f {data}/f || exit;";
    for settings in ["", "confine = false"] {
        let Some(dir) = store(changes, "tcp", "", settings) else { return };
        assert_shows(&run(&dir, LOOPBACK, SHORT_RUN), 0, &[]);
    }
}

#[test]
#[ignore = "slow tier"]
fn what_needs_mounts_is_refused_before_anything_starts() {
    for setting in [
        "image = 'x'",
        "host_names = true",
        "private_directories = ['/x']",
        "mounts = ['node.py:/x']",
    ] {
        let Some(dir) = store("", "tcp", "", &format!("{setting}\nconfine = true")) else { return };
        let refused = run(&dir, LOOPBACK, SHORT_RUN);
        assert_shows(&refused, 4, &["s.toml:2: ", "needs namespaces", "seccomp=unconfined"]);
        assert!(!dir.path().join("runs").exists());
        assert_shows(&run(&dir, LOOPBACK, "doctor --store s.toml"), 4, &["seccomp=unconfined"]);
    }
}

#[test]
fn a_node_that_the_network_cannot_serve_is_not_blamed() {
    for rule in ["debugging", "duplicate", "localhost"] {
        let Some(dir) = store(&format!("RULE={rule}"), "tcp", "", "") else { return };
        if rashomon_prerequisite::has(&[Need::Program("setpriv")]) {
            // Root may read any process.
            let user = r#"[ $(id -u) != 0 ] || as="setpriv --bounding-set -sys_ptrace""#;
            let run = run(&dir, &format!("{user}; $as {LOOPBACK}"), SHORT_RUN);
            assert_shows(&run, 4, &["could not use the network", rule]);
        }
    }
}

#[test]
fn a_failed_bind_gives_no_access_to_a_unix_socket() {
    let Some(dir) = store("RULE=taken", "tcp", "", "") else { return };
    let service = UnixListener::bind(dir.path().join("service")).unwrap();
    assert_shows(&run(&dir, LOOPBACK, SHORT_RUN), 4, &["FileNotFoundError"]);
    service.set_nonblocking(true).unwrap();
    assert_eq!(service.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn a_failed_start_names_the_limit_behind_it() {
    let service = TcpListener::bind("0.0.0.0:0").unwrap();
    let port = service.local_addr().unwrap().port();
    let listens = format!(r#"python3 -c "import socket; socket.create_server((str(), {port}))""#);
    for (command, cause) in [
        (&*listens, "another program listens"),
        ("touch /var/tmp/rashomon-denied", "a confined node cannot write there"),
    ] {
        let Some(dir) = store(&format!("{command} || exit;"), "tcp", "", "") else {
            return;
        };
        assert_shows(&run(&dir, LOOPBACK, SHORT_RUN), 4, &[cause]);
    }
}

#[test]
fn a_kill_reaches_a_daemon_and_leaves_no_zombie() {
    let daemon =
        "! kill -0 $(cat {data}/pid) || exit; (setsid env -i sleep 600 & echo $! > {data}/pid);";
    let Some(dir) = store(daemon, "tcp", "", "") else { return };
    let arguments = SHORT_RUN.replace("--nemesis none", "--schedule 'at 200ms kill n2 for 100ms'");
    assert_shows(&run(&dir, LOOPBACK, &arguments), 0, &["all took effect"]);
}

#[test]
fn no_node_survives_a_killed_harness() {
    let daemon = r#"(setsid env -i sh -c "sleep 600; : $PWD" &); echo {data};"#;
    let harness = r#"$(grep -ls "[u]nique-$$" /proc/[0-9]*/cmdline | cut -d/ -f3 | sort -n)"#;
    for victims in ["$!", "$(echo $all | tr ' ' '\\n' | grep -vx $!)", "$all"] {
        let Some(dir) = store(daemon, "tcp", "", "") else { return };
        let script = format!(
            "{LOOPBACK} --out unique-$$ & \
             until grep -s ^/ unique-$$/latest/nodes/n2/log >ready-n2; do sleep 0.1; done; \
             all={harness}; kill -KILL {victims}; wait"
        );
        dir.spawn(&mut command(&script, &SHORT_RUN.replace("1s", "10m"))).finish();
        assert_eq!(dir.processes_after(Duration::from_secs(30)), [""; 0], "{victims}");
        let data = std::fs::read_to_string(dir.path().join("ready-n2")).unwrap();
        let deadline = Instant::now() + Duration::from_secs(30);
        while std::path::Path::new(data.trim()).exists() {
            assert!(Instant::now() < deadline, "{victims}: {data} is left");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

#[test]
fn doctor_shows_the_fallback_and_tries_its_faults() {
    let Some(dir) = store("", "tcp", "", "") else { return };
    let doctor = run(&dir, LOOPBACK, "doctor --store s.toml");
    assert_shows(
        &doctor,
        0,
        &["two loopback addresses", "yes  cut", "yes  reset", "can be tested"],
    );
}

#[test]
#[ignore = "slow tier"]
fn parallel_runs_have_their_own_addresses() {
    let Some(dir) = store("", "tcp", "", "") else { return };
    let campaign = "campaign --store s.toml --nodes 2 --seeds 1..3 --jobs 3 --time-limit 3s --rate 40 \
                    --workload register --schedule 'at 1s slow n1 | n2 by 20ms for 1s; at 2s power-loss n2 for 100ms'";
    assert_shows(&run(&dir, LOOPBACK, campaign), 0, &[]);
}
