//! Tests that a VALID verdict needs contact between commands and nodes, also after recovery, and that
//! commands reach a Compose file's published ports.

use std::net::TcpListener;
use std::process::Command;
use std::{fs, thread};

use super::compose::{run, with_image};
use crate::support::{CommandOutput, Need, TestDir};

/// A counter in memory on TCP and UDP port 7000, which answers each request with `ROLE COUNT`. After a
/// restart, a `slow` node drops its first requests, and a `mute` one drops all. A `writer` has a log.
const SERVER: &str = r#"
import os, socket, sys, threading
role, data = sys.argv[1:3]
drops = {"slow": 2, "mute": 1e9}.get(role, 0) if os.path.exists(data + "/started") else 0
open(data + "/started", "w").close()
count = 0
datagrams = socket.socket(type=socket.SOCK_DGRAM)
datagrams.bind(("", 7000))
def echo():
    while True:
        datagrams.sendto(role.encode(), datagrams.recvfrom(9)[1])
threading.Thread(target=echo, daemon=True).start()
def write_log():
    while not threading.Event().wait(0.1):
        with open(data + "/log", "w") as log:
            log.write("entry")
if role == "writer":
    threading.Thread(target=write_log, daemon=True).start()
listener = socket.create_server(("", 7000))
while True:
    with listener.accept()[0] as connection:
        try:
            if connection.recv(9) and (drops := drops - 1) < 0:
                count += 1
                connection.sendall(f"{role} {count}".encode())
        except OSError:
            pass
"#;

/// A test with the habit that its argument names. Most habits swallow every error.
const CLIENT: &str = r#"
import os, socket, sys
habit, nodes = sys.argv[1], [node.split(":") for node in os.environ["RASHOMON_NODES"].split(",")]
(host, port), answer = nodes[0], None
if habit == "ask-both":
    with socket.create_connection(nodes[1]) as other:
        other.send(b"add")
        other.recv(99)
try:
    with socket.socket(type=socket.SOCK_DGRAM if habit == "udp" else socket.SOCK_STREAM) as node:
        node.settimeout(2)
        node.connect(("127.0.0.1" if habit == "wrong-address" else host, int(port)))
        if habit != "handshake":
            node.send(b"add")
            answer = node.recv(99).split()
            if habit == "check" and answer[1:] == [b"1"] and os.environ["RASHOMON_COMMAND_NUMBER"] != "1":
                sys.exit("the count was lost")
except OSError:
    pass
if habit == "report-outage" and not answer:
    sys.exit(75)
"#;

/// The node stays down until the workload has ended.
const KILL: &str = "at 0s kill n1";

#[track_caller]
fn assert_outcome(output: &CommandOutput, code: i32, text: &str) {
    let unwrapped = output.full_output().split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(output.code(), Some(code), "{text}\n{}", output.full_output());
    assert!(unwrapped.contains(text), "{text}\n{}", output.full_output());
}

/// Tests a server with `role` and a client with `habit`, and checks the run's history too.
fn check(role: &str, habit: &str, schedule: &str, code: i32, text: &str) {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    let python = dir.python();
    dir.write("server.py", SERVER);
    dir.write("client.py", CLIENT);
    let start = format!("{python} -S server.py {role} {{data}}");
    dir.write("store.toml", format!("port = 7000\nstart = '{start}'"));
    let nodes = if schedule == KILL { 1 } else { 2 };
    let length = if schedule == KILL { "1s" } else { "2s" };
    let patience = if role == "mute" { "10s" } else { "60s" };
    let mut words =
        format!("test --store store.toml --nodes {nodes} --time-limit {length} --rate 1");
    words += &format!(" --recovery-timeout {patience} --unavailable exit=75");
    let more = ["--schedule", schedule, "--", &python, "-S", "client.py", habit];
    let output = run(&dir, &words, &more);
    assert_outcome(&output, code, text);
    let checked = dir.rashomon(&["check", "runs/latest/history.jsonl"]);
    assert_eq!(checked.code(), Some(code), "{}", checked.full_output());
}

#[test]
#[ignore = "slow tier"]
fn the_command_runs_after_recovery_until_it_makes_contact() {
    check("slow", "check", KILL, 1, "after recovery");
}

#[test]
fn a_handshake_is_no_contact() {
    check("plain", "handshake", KILL, 3, "no command exchanged data with a node");
}

#[test]
#[ignore = "slow tier"]
fn a_later_fault_does_not_hide_a_node_that_stays_silent() {
    let schedule = "at 0s kill n1; at 100ms pause n2 for 100ms";
    check("mute", "ask-both", schedule, 3, "no command passed and reached n1");
}

#[test]
#[cfg(target_arch = "x86_64")]
#[ignore = "slow tier"]
fn a_crash_point_of_an_unused_node_tests_nothing() {
    let schedule = "at 0s when n2 calls write on log then kill n2";
    check("writer", "ask", schedule, 3, "the faults hit only n2");
}

#[test]
#[ignore = "slow tier"]
fn valid_needs_an_exchange_with_a_faulted_node_after_recovery() {
    check("plain", "ask", KILL, 0, "VALID");
    check("plain", "udp", KILL, 0, "VALID");
    check("slow", "ask", KILL, 0, "VALID");
    check("slow", "report-outage", KILL, 0, "VALID");
    check("mute", "report-outage", KILL, 1, "after recovery");
    check("plain", "wrong-address", KILL, 3, "$RASHOMON_NODES (10.77.");
    check("mute", "ask", KILL, 3, "after recovery, no command");
    check("plain", "ask", "at 0s kill n2", 3, "the faults hit only n2");
    check("slow", "ask-both", "at 0s kill n1; at 100ms pause n2 for 100ms", 0, "VALID");
}

#[test]
fn where_packets_are_not_counted_valid_needs_another_sign_of_contact() {
    let assertion = r#"{"assert_type":"always","message":"m","condition":true}"#;
    let asserting = format!("echo '{assertion}' >>$ANTITHESIS_SDK_LOCAL_OUTPUT");
    let rows = [
        ("true", 3),
        ("bash -c ': </dev/tcp/127.0.0.1/1; true'", 3),
        (
            "bash -c ': </dev/tcp/${RASHOMON_NODES/://}'",
            if cfg!(target_os = "linux") { 0 } else { 3 },
        ),
        (&asserting, 0),
    ];
    let check = |(command, code): (&str, i32)| {
        let words = "test --store raft --nodes 1 --nemesis none --time-limit 1s --rate 2 --";
        let words: Vec<&str> = words.split(' ').chain([command]).collect();
        let text = if code == 0 { "VALID" } else { "no command was seen to connect" };
        assert_outcome(&TestDir::new().rashomon(&words), code, text);
    };
    thread::scope(|scope| rows.map(|row| _ = scope.spawn(move || check(row))));
}

#[test]
fn a_store_file_can_state_that_its_commands_use_the_running_nodes() {
    let node = TcpListener::bind("127.0.0.1:0").unwrap();
    for (statement, code) in [("", 3), ("assume_contact = true", 0)] {
        let dir = TestDir::new();
        dir.write(
            "store.toml",
            format!("nodes = ['{}']\ndisposable = true\n{statement}", node.local_addr().unwrap()),
        );
        let words = "test --store store.toml --time-limit 1s --rate 2 -- true";
        let text = if code == 0 { "VALID" } else { "add `assume_contact = true`" };
        assert_outcome(&dir.rashomon(&Vec::from_iter(words.split(' '))), code, text);
    }
}

/// Answers with its argument on TCP and UDP port 7000. The image has no Python.
const PORT_SERVER: &str = r#"
#include <netinet/in.h>
#include <unistd.h>
int main(int count, char **words) {
    int is_tcp = fork() > 0, one = 1;
    int server = socket(AF_INET, is_tcp ? SOCK_STREAM : SOCK_DGRAM, 0);
    struct sockaddr_in address = {AF_INET, htons(7000)};
    setsockopt(server, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    bind(server, (void *)&address, sizeof address);
    listen(server, 16);
    for (char request[9];;) {
        socklen_t length = sizeof address;
        int client = is_tcp ? accept(server, 0, 0) : server;
        if (recvfrom(client, request, sizeof request, 0, (void *)&address, &length) > 0)
            sendto(client, words[1], 1, MSG_NOSIGNAL, (void *)&address, length);
        if (is_tcp) close(client);
    }
}
"#;

/// Prints who answers on each published port, and uses a server of its own, which cannot have one of
/// those ports.
const PORT_CLIENT: &str = r#"
import os, socket
def ask(host, port, kind=socket.SOCK_STREAM):
    family, _, _, _, address = socket.getaddrinfo(host, port, type=kind)[0]
    try:
        with socket.socket(family, kind) as node:
            node.settimeout(5)
            node.connect(address)
            node.send(b"add")
            return node.recv(99).split()[0].decode()
    except OSError as error:
        return type(error).__name__
tcp = [("localhost", 17000), ("127.0.0.1", 17002), ("127.0.0.2", 17000), ("192.0.2.1", 17003),
       ("localhost", 17003), ("localhost", 17005)]
print("tcp", *(ask(*address) for address in tcp), "udp", ask("localhost", 17005, socket.SOCK_DGRAM))
if os.path.exists("/proc/net/if_inet6") and "lo" in open("/proc/net/if_inet6").read():
    print("ipv6", ask("::1", 17000), ask("::1", 17005, socket.SOCK_DGRAM))
with socket.create_server(("127.0.0.1", 0)) as own:
    socket.create_connection(own.getsockname()).close()
try:
    socket.create_server(("", 17000))
    raise SystemExit("a published port was free")
except OSError:
    pass
"#;

#[test]
#[ignore = "slow tier"]
fn published_ports_lead_to_their_services_and_refuse_while_those_are_down() {
    let Some(dir) = with_image(&[Need::Python, Need::Program("cc")]) else { return };
    let python = dir.python();
    dir.write("server.c", PORT_SERVER);
    let mut compiler = Command::new("cc");
    compiler.args(["-o", "server", "server.c"]).current_dir(dir.path());
    assert!(compiler.status().unwrap().success());
    dir.write("client.py", PORT_CLIENT);
    dir.write(
        "compose.yaml",
        "services:
  a:
    {image: ./image, volumes: ['./server:/server:ro'], command: [/server, a], expose: [7000],
     ports: ['17000:7000', '17001-17002:6999-7000']}
  b:
    {image: ./image, volumes: ['./server:/server:ro'], command: [/server, b], expose: [7000],
     ports: ['127.0.0.2:17000:7000', '192.0.2.1:17003-17004:7000', {target: 7000, published: 17005, protocol: udp}]}",
    );
    let more = ["--schedule", "at 0s kill a", "--", &python, "-S", "client.py"];
    let output = run(&dir, "test --store compose.yaml --time-limit 2s --rate 1", &more);
    assert_outcome(&output, 0, "VALID");
    let log = fs::read_to_string(dir.latest_run().join("commands.log")).unwrap();
    let answers = Vec::from_iter(log.lines().filter(|line| line.starts_with("tcp")));
    let refused = "ConnectionRefusedError";
    let up = format!("tcp a a b b b {refused} udp b");
    let down = format!("tcp {refused} {refused} b b b {refused} udp b");
    assert_eq!([answers[0], answers[2], answers[answers.len() - 1]], [&up, &down, &up], "{log}");
    if rashomon_prerequisite::has(&[Need::Script("ls /proc/net/if_inet6")]) {
        assert_eq!(log.lines().find(|line| line.starts_with("ipv6")), Some("ipv6 a b"));
    }
}
