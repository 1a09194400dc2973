//! Tests a store as its README runs it: on localhost, with a port for each node, and with its files in
//! the working directory.

use std::net::TcpListener;

use super::loopback::{LOOPBACK, NAMESPACES, assert_shows, cut, read, successes_at_n2};
use super::{directory, run};
use crate::support::TestDir;

const PORTS: &str = "'1848{number}'";
const SHORT_RUN: &str = "test --store s.toml --nemesis none --time-limit 2s --rate 40";

fn store(host: &str, port: &str, habit: &str) -> Option<TestDir> {
    let dir = directory(&[])?;
    dir.write("localhost.py", include_str!("localhost.py"));
    let text = format!(
        "start = 'python3 localhost.py {{number}} {host} {habit}'\nport = {port}\nconfine = true\n\
         read = {{ request = 'GET /{{key}}', nil = ['200 = null'] }}\n\
         write = {{ request = 'PUT /{{key}}', body = '{{value}}' }}"
    );
    dir.write("s.toml", text);
    Some(dir)
}

#[test]
#[ignore = "slow tier"]
fn a_localhost_port_leads_to_its_node_and_obeys_the_link() {
    for (network, host, port) in [
        (NAMESPACES, "127.0.0.1", PORTS),
        (LOOPBACK, "0.0.0.0", "[18481, 18482]"),
        (NAMESPACES, "::1,127.0.0.1", PORTS),
        (NAMESPACES, "::,0.0.0.0", PORTS),
    ] {
        let Some(dir) = store(host, port, "") else { return };
        std::fs::create_dir(dir.path().join("data")).unwrap();
        let run = cut(&dir, network, "n1 | n2");
        assert_shows(&run, 0, &["all took effect"]);
        let [before, during, after] = successes_at_n2(&dir);
        assert!(before > 0 && during <= 2 && after > 0, "{host}: {}", run.full_output());
        assert!(read(&dir, "plan.toml").contains("without_namespaces = true"));
        assert_eq!(std::fs::read_dir(dir.path().join("data")).unwrap().count(), 0);
    }
}

#[test]
fn a_stale_read_on_localhost_is_a_violation() {
    let Some(dir) = store("127.0.0.1", PORTS, "stale") else { return };
    let arguments = "test --store s.toml --nemesis none --until-violation --time-limit 2m";
    assert_shows(&run(&dir, NAMESPACES, arguments), 1, &[]);
}

#[test]
fn an_address_and_port_of_localhost_belong_to_one_node() {
    let Some(dir) = store("127.0.0.1", PORTS, "aliases") else { return };
    assert_shows(&run(&dir, NAMESPACES, SHORT_RUN), 0, &[]);
}

#[test]
fn clients_follow_a_redirect_to_a_localhost_port() {
    let Some(dir) = store("127.0.0.1", PORTS, "redirect") else { return };
    assert_shows(&run(&dir, NAMESPACES, &format!("{SHORT_RUN} --concurrency 2")), 0, &[]);
    // No client starts at n3. Without the redirect's target, the one at n2 would go there next.
    let requests = |node: &str| read(&dir, &format!("nodes/{node}/log")).matches(" /x").count();
    assert!(requests("n3") < requests("n2"), "{} and {}", requests("n3"), requests("n2"));
}

#[test]
#[ignore = "slow tier"]
fn parallel_runs_share_their_ports_neither_with_each_other_nor_with_a_service() {
    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = service.local_addr().unwrap().port();
    let Some(dir) = store("127.0.0.1", PORTS, "") else { return };
    let probe = format!(
        "import socket, sys; sys.exit(socket.socket().connect_ex(('127.0.0.1', {port})) == 0)"
    );
    dir.write("probe.py", probe);
    let text = std::fs::read_to_string(dir.path().join("s.toml")).unwrap();
    dir.write("s.toml", text.replace("start = '", "start = 'python3 probe.py && "));
    let campaign = "campaign --store s.toml --seeds 1..2 --jobs 2 --time-limit 3s --rate 40 \
                    --workload register --schedule 'at 1s kill n1 for 100ms'";
    assert_shows(&run(&dir, NAMESPACES, campaign), 0, &["2 runs valid"]);
    service.set_nonblocking(true).unwrap();
    assert_eq!(service.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
}

#[test]
#[ignore = "slow tier"]
fn a_node_that_listens_elsewhere_is_named_with_the_line_to_change() {
    for network in [NAMESPACES, LOOPBACK] {
        let Some(dir) = store("127.0.0.1", "18481", "") else { return };
        let texts = ["n1 listens on 127.0.0.1:18481", "s.toml:2", "port = \"900{number}\""];
        let run = run(&dir, network, SHORT_RUN);
        assert_shows(&run, 4, &texts);
        assert!(!run.stderr.contains("after 60s"), "{}", run.stderr);
    }
    let Some(dir) = store("127.0.0.1", "[18481, 18482, 18484]", "") else { return };
    let text =
        "n3 listens on port 18483 and port 18493, not on port 18484: correct `port` in s.toml:2";
    assert_shows(&run(&dir, NAMESPACES, SHORT_RUN), 4, &[text]);
}

#[test]
fn the_exit_after_a_denied_write_is_no_violation() {
    for (network, port, host) in [(LOOPBACK, PORTS, "127.0.0.1"), (NAMESPACES, "18481", "0.0.0.0")]
    {
        let Some(dir) = store(host, port, "escapes") else { return };
        // It is outside the project and the temporary directories, of which a node has its own.
        let outside = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        std::os::unix::fs::symlink(outside.path(), dir.path().join("directory")).unwrap();
        let run = run(&dir, network, &format!("{SHORT_RUN} --nodes 1 --recovery-timeout 1s"));
        assert_shows(&run, 4, &["a confined node cannot write there"]);
        assert!(!outside.path().join("file").exists());
    }
}

#[test]
#[ignore = "slow tier"]
fn a_store_whose_absent_key_is_an_error_is_tested_on_its_written_keys() {
    let options = "--recovery-timeout 3s --operation-timeout 300ms --workload register:keys=200";
    let Some(dir) = store("127.0.0.1", PORTS, "one-error") else { return };
    let valid = run(&dir, NAMESPACES, &format!("{SHORT_RUN} {options} --verbose"));
    assert_shows(&valid, 0, &["reads of absent keys are not tested"]);
    let Some(dir) = store("127.0.0.1", PORTS, "forgets") else { return };
    let kill = SHORT_RUN.replace("--nemesis none", "--schedule 'at 1500ms kill n1 for 100ms'");
    assert_shows(&run(&dir, NAMESPACES, &format!("{kill} {options}")), 1, &["did not recover"]);
}

#[test]
fn a_store_file_must_say_how_an_absent_key_is_answered() {
    let Some(dir) = store("127.0.0.1", PORTS, "forgets") else { return };
    let file = std::fs::read_to_string(dir.path().join("s.toml")).unwrap();
    dir.write("s.toml", file.replace(", nil = ['200 = null']", ""));
    let stopped = run(&dir, NAMESPACES, &format!("{SHORT_RUN} --nodes 1"));
    assert_shows(&stopped, 4, &["an absent key gives 500 not the leader", "`nil = []`"]);
}
