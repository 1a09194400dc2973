//! The proxy variables that each program of a run gets.

use std::fs;
use std::net::TcpListener;
use std::process::Command;

use super::{HTTP, PROGRAM, directory, run};

/// Sets variables that point to a port of a private network, on which nothing listens.
const PROXY: &str =
    "env http_proxy=http://127.0.0.1:9 HTTPS_PROXY=http://127.0.0.1:9 no_proxy=intranet";
const SHORT: &str = "--nemesis none --time-limit 1s --rate 50 --concurrency 2";

#[test]
fn a_node_and_a_command_get_only_the_variables_that_the_store_file_sets() {
    let Some(dir) = directory(&[]) else { return };
    let start = "start = 'export FROM_FILE={env:http_proxy} https_proxy=own; env >node.env; \
                 python3 node.py {address} {nodes} {data}'";
    dir.write("s.toml", format!("{start}\nconfine = false{HTTP}"));
    let arguments =
        "test --store s.toml --nodes 1 --nemesis none --time-limit 1s -- sh -c 'env >command.env'";
    let run = run(&dir, &format!(r#"private_network {PROXY} "$@""#), arguments);
    let variables = |file: &str| {
        let text = fs::read_to_string(dir.path().join(file));
        let text = text.unwrap_or_else(|error| panic!("{file}: {error}\n{}", run.full_output()));
        let is_shown = |line: &&str| {
            ["127.0.0.1:9", "=intranet", "=own"].iter().any(|end| line.ends_with(end))
        };
        let mut lines: Vec<String> = text.lines().filter(is_shown).map(str::to_owned).collect();
        lines.sort();
        lines
    };
    assert_eq!(variables("node.env"), ["FROM_FILE=http://127.0.0.1:9", "https_proxy=own"]);
    assert_eq!(variables("command.env"), [""; 0]);
}

#[test]
fn with_running_nodes_a_program_keeps_the_proxy_for_other_hosts() {
    let Some(dir) = directory(&[]) else { return };
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let node = dir.spawn(Command::new("python3").args(["node.py", &address, &address, "."]));
    let program = PROGRAM.replace("python3", "env >client.env; python3");
    dir.write("s.toml", format!("nodes = ['{address}']{program}"));
    // This proxy never answers.
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let variables = PROXY.replace("127.0.0.1:9", &proxy.local_addr().unwrap().to_string());
    let wait = "for _ in $(seq 600); do test -e started || sleep 0.1; done";
    let run =
        run(&dir, &format!(r#"{wait}; {variables} "$@""#), &format!("test --store s.toml {SHORT}"));
    node.signal("KILL");
    node.finish();
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    proxy.set_nonblocking(true).unwrap();
    assert!(proxy.accept().is_err(), "a request went to the proxy");
    let environment = fs::read_to_string(dir.path().join("client.env")).unwrap();
    for line in ["\nHTTPS_PROXY=http://", "\nno_proxy=127.0.0.1,::1,intranet,localhost\n"] {
        assert!(format!("\n{environment}").contains(line), "{line} is not in\n{environment}");
    }
}
