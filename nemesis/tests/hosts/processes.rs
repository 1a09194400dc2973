//! Tests that a node fault affects all of the node's processes and no others.

use std::fs;
use std::path::Path;
use std::time::Duration;

use rashomon_nemesis::internal::inject::hosts::Hosts;
use rashomon_nemesis::internal::inject::injector::Injector;
use rashomon_nemesis::internal::inject::processes::process::{Launch, NodeProcess};
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::{Node, NodeFault, Percent};

use crate::support::sandboxed;

/// Spawns a daemon that is neither a child of the node's first process nor in its process group.
const DAEMON: &str = r#"(setsid sh -c 'echo $$ > "$0"; exec sleep 600' "$0" &); exec sleep 600"#;

/// Starts a node, and returns it with the id of its daemon.
async fn start(hosts: &Hosts, node: Node, directory: &Path) -> (NodeProcess, u32) {
    let [data, log] = ["pid", "log"].map(|name| directory.join(format!("{node}.{name}")));
    let args = vec!["-c".into(), DAEMON.into(), data.clone().into()];
    let launch = Launch { program: "sh".into(), args, data: data.clone(), log };
    let process = NodeProcess::start(node, hosts.launch(node, launch).expect("a host"));
    loop {
        if let Ok(pid) = fs::read_to_string(&data).unwrap_or_default().trim().parse() {
            return (process.expect("spawn the process"), pid);
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn state(pid: u32) -> &'static str {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    match stat.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next()) {
        Some('T') => "stopped",
        // An exiting process leaves its namespace before it becomes a zombie.
        _ if fs::metadata(format!("/proc/{pid}/ns/net")).is_err() => "gone",
        _ => "running",
    }
}

#[test]
fn a_daemon_is_paused_and_killed_with_its_node() {
    sandboxed("processes::a_daemon_is_paused_and_killed_with_its_node", &[], || async {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let hosts = Hosts::open(Node::first(2)).await.expect("two hosts");
        let (first, one) = start(&hosts, Node(1), directory.path()).await;
        let (second, other) = start(&hosts, Node(2), directory.path()).await;
        let mut injector = Injector::new(hosts, [first, second]);
        let pause = KeptFaults::from_iter([(Node(1), NodeFault::Pause)]);
        let throttle = KeptFaults::from_iter([(Node(1), NodeFault::SlowCpu(Percent::WHOLE))]);
        let none = KeptFaults::default();
        for (action, kept, expected) in [
            ("pause n1, n2", &none, ["stopped", "stopped"]),
            ("slow-cpu n1 at 99%", &none, ["stopped", "stopped"]),
            ("resume", &pause, ["stopped", "running"]),
            ("resume", &throttle, ["running", "running"]),
            ("kill n2", &none, ["running", "gone"]),
        ] {
            injector.apply_keeping(&action.parse().expect(action), kept).await.expect(action);
            // Poll, because a process that is blocked in the kernel does not stop immediately.
            // The timeout of the sandboxed test bounds this loop.
            while [one, other].map(state) != expected {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
    });
}
