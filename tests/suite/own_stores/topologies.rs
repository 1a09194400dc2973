//! Tests of roles, custom faults, SQL by URL and container images, as described in
//! docs/topologies.md.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::{CommandOutput, Need, TestDir};

const ID_STORE: &str = r#"
confine = true
host_names = true
init = "echo init >> {data}/initialized"
after_restart = [{ run = "sh -c 'echo restarted {node} >> events'" }]
leader = { run = "echo {node}", is = "= n3" }

[[roles]]
name = "server"
port = 7000
member = "{hostname}:{port}"
run_as_root = false
start = "PYTHON ids.py {host} {port} {data}"
setup = [{ run = "sh -c 'echo set up {nodes} >> events'" }]

[[roles]]
name = "gateway"
count = 2
start = "PYTHON ids.py {host} {port} {data} {role:server}"

[operations.generate]
request = "POST /"
headers = { X-From = "client" }
value = "header X-Id"

[workloads.ids]
model = "unique-ids"
keys = 0
operations = [{ f = "generate" }]

[custom_faults.mark]
inject = "sh -c 'test -e /proc/$NODE_PID && echo inject {node} >> events'"
heal = "sh -c 'echo heal {node} >> events'"
"#;

fn with_id_store() -> Option<TestDir> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    let python = dir.python();
    dir.write("ids.py", include_str!("../nodes/ids.py"));
    dir.write("store.toml", ID_STORE.replace("PYTHON", &python));
    Some(dir)
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

#[test]
fn roles_start_in_order_and_clients_connect_only_to_gateways() {
    let Some(dir) = with_id_store() else { return };
    let schedule = "at 0.5s kill n2 for 0.2s; at 1s inject mark on leader for 0.2s; at 2s inject mark on role:server";
    let arguments =
        ["--time-limit", "3s", "--rate", "60", "--schedule", schedule, "--operation-timeout", "2s"];
    let run = dir.test_database("store.toml", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let events = read(&dir.path().join("events"));
    let (restarts, others): (Vec<&str>, Vec<&str>) =
        events.lines().partition(|it| it.starts_with("restarted"));
    assert_eq!(restarts, ["restarted n2"]);
    let mut sorted = others.clone();
    sorted.sort_unstable();
    assert_eq!(sorted, ["heal n1", "heal n3", "inject n1", "inject n3", "set up n1:7000"]);
    assert_eq!(others[..2], ["set up n1:7000", "inject n3"]);
    let log = |node: &str| read(&dir.latest_run().join("nodes").join(node).join("log"));
    assert!(log("n1").starts_with("uid 65534 on n1 after ['init']\n"), "{}", log("n1"));
    assert_eq!(log("n2").matches("uid 0 on n2 after ['init']\n").count(), 2, "{}", log("n2"));
    let history = read(&dir.latest_run().join("history.jsonl"));
    let mut operations = history.lines().filter(|line| line.contains(r#""f":"generate""#));
    assert!(operations.all(|line| !line.contains(r#""node":"n1""#)));
    assert!(read(&dir.latest_run().join("plan.toml")).contains("operation_timeout_ms = 2000"));
}

#[test]
#[ignore = "slow tier"]
fn killing_a_role_causes_a_violation_of_a_built_in_model() {
    let Some(dir) = with_id_store() else { return };
    let arguments = [
        "--time-limit",
        "20s",
        "--until-violation",
        "--rate",
        "60",
        "--schedule",
        "at 1s kill role:server for 0.1s",
    ];
    let run = dir.test_database("store.toml", &arguments);
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    let checked = dir.rashomon(&["check", "runs/latest/history.jsonl"]);
    assert_eq!(checked.code(), Some(1), "{}", checked.full_output());
    assert!(checked.stdout.contains("unique-ids"), "{}", checked.full_output());
}

#[test]
fn invalid_topologies_are_rejected_before_anything_starts() {
    let dir = TestDir::new();
    for (right, wrong, schedule, words) in [
        ("", "", "at 1s kill role:master", "no role `master`; available: server, gateway"),
        ("", "", "at 1s inject other on n1", "mark"),
        ("{role:server}", "{role:master}", "at 1s heal", "line 19: unknown role `master`"),
        ("count = 2", "count = 0", "at 1s heal", "store.toml, line 16"),
        ("host_names = true", "", "at 1s heal", "needs `host_names = true`"),
        ("f = \"generate\"", "f = \"next\"", "at 1s heal", "[operations.next]"),
        ("unique-ids", "mutex", "at 1s heal", "has no operation `generate`"),
        (
            "confine = true",
            "confine = true\nsql = \"http://x\"",
            "at 1s heal",
            "line 3: `sql` must begin with postgres:// or mysql://",
        ),
    ] {
        dir.write("store.toml", ID_STORE.replacen(right, wrong, 1));
        let run = dir.rashomon(&["test", "--store", "store.toml", "--schedule", schedule]);
        assert_eq!(run.code(), Some(2), "{wrong}: {}", run.full_output());
        assert!(run.stderr.contains(words), "{wrong}: {}", run.full_output());
    }
}

const POSTGRES: &str = r#"
settings = { level = "serializable" }
sql = "postgres://test@{address}/postgres"
isolation = "{level}"
guarantees = "serializable"
port = 5432
confine = true
run_as_root = false
init = "BIN/initdb --no-sync -U test {data}/db && echo 'host all all all trust' >> {data}/db/pg_hba.conf"
start = "BIN/postgres -D {data}/db -h {host} -k '' -F"
"#;

#[test]
#[ignore = "slow tier"]
fn an_sql_url_enables_the_transaction_workloads() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Script("ls /usr/lib/postgresql/*")])
    else {
        return;
    };
    let installed = fs::read_dir("/usr/lib/postgresql").unwrap().next().unwrap().unwrap();
    dir.write(
        "store.toml",
        POSTGRES.replace("BIN", &installed.path().join("bin").to_string_lossy()),
    );
    let common = ["--nodes", "1", "--nemesis", "none", "--rate", "2000", "--until-violation"];
    for (level, workload, limit, code) in [
        ("serializable", "list-append:keys=3,txn-length=6", "2s", 0),
        ("repeatable-read", "write-skew", "30s", 1),
    ] {
        let arguments = [&common[..], &["--workload", workload, "--time-limit", limit]].concat();
        let run = dir.test_database(&format!("store.toml:level={level}"), &arguments);
        assert_eq!(run.code(), Some(code), "{}", run.full_output());
    }
}

/// Runs `rashomon test` on `image`, with the image cache inside the test directory.
fn test_image(dir: &TestDir, image: &str, arguments: &[&str]) -> CommandOutput {
    let store = include_str!("../../../examples/image/store.toml");
    dir.write("store.toml", store.replace("\"etcd.tar\"", &format!("{image:?}")));
    let mut command = Command::new(env!("CARGO_BIN_EXE_rashomon"));
    command.args(["test", "--store", "store.toml"]).args(arguments);
    dir.spawn(command.env("XDG_CACHE_HOME", dir.path().join("cache"))).finish()
}

#[test]
#[ignore = "slow tier"]
fn a_node_runs_from_an_archive_or_a_registry() {
    let Some(dir) = TestDir::with(&[
        Need::Sandbox,
        Need::Images,
        Need::Program("docker-registry"),
        Need::Script("dpkg -S /usr/bin/etcd"),
    ]) else {
        return;
    };
    let shell = |script: &str| {
        let finished = dir.spawn(Command::new("sh").args(["-c", script])).finish();
        assert_eq!(finished.code(), Some(0), "{}", finished.full_output());
    };
    shell(include_str!("../../../examples/image/build.sh"));
    let schedule = "at 1s when n1 calls fdatasync on wal/* then kill n1 for 0.2s";
    let arguments = ["--nodes", "1", "--time-limit", "4s", "--schedule", schedule];
    let run = test_image(&dir, "etcd.tar", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("all took effect"), "{}", run.full_output());
    let log = read(&dir.latest_run().join("nodes/n1/log"));
    assert!(log.contains("ETCD_ELECTION_TIMEOUT"), "the image's environment is used: {log}");

    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let storage = "storage: {filesystem: {rootdirectory: registry}}";
    dir.write("registry.yml", format!("version: 0.1\n{storage}\nhttp: {{addr: '{address}'}}\n"));
    let registry = dir.spawn(Command::new("docker-registry").args(["serve", "registry.yml"]));
    let started = Instant::now();
    while TcpStream::connect(address).is_err() {
        assert!(started.elapsed() < Duration::from_secs(60), "the registry did not start in time");
        std::thread::sleep(Duration::from_millis(20));
    }
    shell(&format!(
        "skopeo copy --quiet --dest-tls-verify=false oci-archive:etcd.tar docker://{address}/etcd:1"
    ));
    for (image, words) in [
        ("missing.tar".to_owned(), "cannot read"),
        (format!("{address}/etcd:2"), "manifest unknown"),
    ] {
        let run = test_image(&dir, &image, &[]);
        assert_eq!(run.code(), Some(4), "{}", run.full_output());
        assert!(
            run.stderr.contains(&format!("image {image}: ")) && run.stderr.contains(words),
            "{}",
            run.stderr
        );
    }
    // The host has `ls` and the image does not, so the output shows which file system the node
    // sees.
    let script = format!(
        "image = \"{address}/etcd:1\"\nstart = \"sh -c 'echo /bin/l[s] /usr/bin/etc[d]'\"\nread = {{ request = \"GET /\" }}\nclient = \"true\""
    );
    dir.write("other.toml", script);
    let list = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_rashomon"));
        command.args(["test", "--store", "other.toml", "--nodes", "1", "--nemesis", "none"]);
        let run = dir.spawn(command.env("XDG_CACHE_HOME", dir.path().join("cache"))).finish();
        assert!(run.stderr.contains("/bin/l[s] /usr/bin/etcd"), "{}", run.full_output());
    };
    list();
    // The second run must find the image in the cache.
    registry.signal("KILL");
    registry.finish();
    list();
}
