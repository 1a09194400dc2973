//! On a cluster that is already running, a run injects only the faults that were asked for, touches
//! only its own keys, and leaves no fault behind.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use super::Network::Namespaces;
use super::{Machine, NODE, ONE_NODE, REQUESTS, assert_exits, assert_mentions, wait_for};
use crate::support::CommandOutput;

const PLAN: &str = "--store running.toml --rate 50 --concurrency 3 --seed 1";
/// Keeps a fault active until the test ends the run.
const LONG_PAUSE: &str = "--time-limit 2m --schedule 'at 100ms pause n1 for 100s'";

/// The value of a variable that the fault commands insert, and the command that exports it.
const FIRST_OPERATOR: &str = "osprey7293tern";
const AS_FIRST_OPERATOR: &str = "export OPERATOR=osprey7293tern";

/// Each command of `[faults]`, and what it does to the file that marks a node as down.
const FAULT_COMMANDS: [(&str, &str); 5] = [
    ("kill", "touch"),
    ("stop", "touch"),
    ("start", "rm -f"),
    ("pause", "touch"),
    ("resume", "rm -f"),
];

const QUEUE: &str = r#"
[operations]
enqueue = { request = "POST /jobs/push", body = "{value}" }
dequeue = { request = "POST /jobs/pop" }
drain = { request = "POST /jobs/all" }

[workloads.jobs]
model = "total-queue"
keys = 0
operations = [{ f = "enqueue", value = "{unique}", weight = 2 }, { f = "dequeue" }]
final_read = "drain"
"#;

/// The data that all nodes of a mock cluster share.
#[derive(Default)]
struct Data {
    keys: BTreeMap<String, String>,
    jobs: VecDeque<String>,
    /// The method and path of every request but `GET`.
    updates: Vec<(String, String)>,
}

impl Data {
    /// Applies a request, and returns the body of its response.
    fn apply(&mut self, method: &str, path: &str, body: String) -> String {
        if method != "GET" {
            self.updates.push((method.to_owned(), path.to_owned()));
        }
        let result = match (method, path) {
            ("GET", key) => self.keys.get(key).cloned(),
            ("PUT", key) => self.keys.insert(key.to_owned(), body).and(None),
            ("DELETE", key) => self.keys.remove(key).and(None),
            (_, "jobs/push") => {
                self.jobs.push_back(body);
                None
            }
            (_, "jobs/pop") => self.jobs.pop_front(),
            _ => Some(format!("[{}]", self.jobs.drain(..).collect::<Vec<_>>().join(","))),
        };
        result.unwrap_or_else(|| "null".to_owned())
    }
}

/// A linearizable cluster of three mock nodes, with the store file `running.toml`.
///
/// Its fault commands append a line such as `pause n1` to `faults.log`. A node that is down or
/// paused closes its connections without an answer.
struct Cluster {
    machine: Machine,
    data: Arc<Mutex<Data>>,
}

impl Cluster {
    /// Starts the nodes, and writes a store file with these `fields` and tables.
    #[track_caller]
    fn start(fields: &str) -> Option<Self> {
        let machine = Machine::new(Namespaces, &[])?;
        let data = Arc::new(Mutex::new(Data::default()));
        let mut addresses = Vec::new();
        for node in ["n1", "n2", "n3"] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            addresses.push(listener.local_addr().unwrap());
            let down = machine.path(&format!("{node}.down"));
            let data = Arc::clone(&data);
            thread::spawn(move || {
                for stream in listener.incoming().flatten().filter(|_| !down.exists()) {
                    let data = Arc::clone(&data);
                    thread::spawn(move || answer(&stream, &data));
                }
            });
        }
        let addresses: Vec<String> = addresses.iter().map(SocketAddr::to_string).collect();
        let faults = FAULT_COMMANDS.map(|(name, effect)| {
            let command = format!(
                "cd {}; {effect} {{node}}.down; echo {{env:OPERATOR}} >{name}.operator; \
                 echo {name} {{node}} >>faults.log",
                machine.dir.path().display()
            );
            format!("faults.{name} = '{command}'\n")
        });
        machine
            .write("running.toml", format!("nodes = {addresses:?}\n{}{fields}", faults.concat()));
        Some(Cluster { machine, data })
    }

    fn data(&self) -> MutexGuard<'_, Data> {
        self.data.lock().unwrap()
    }

    /// Returns the fault commands that have run, in order.
    fn fault_log(&self) -> Vec<String> {
        self.machine.read("faults.log").lines().map(str::to_owned).collect()
    }

    fn run(&self, arguments: &str) -> CommandOutput {
        self.machine.run(AS_FIRST_OPERATOR, arguments)
    }

    /// Starts `command`, and sends it `signal` while n1 is paused.
    #[track_caller]
    fn signal_during_a_fault(&self, command: &str, signal: &str) -> CommandOutput {
        let running =
            self.machine.start(AS_FIRST_OPERATOR, &format!("{command} {PLAN} {LONG_PAUSE}"));
        self.machine.signal_when(running, signal, || !self.fault_log().is_empty())
    }

    /// Asserts that n1 was paused and resumed, and that no other command has run.
    #[track_caller]
    fn assert_healed_by(&self, run: &CommandOutput) {
        let log = self.fault_log();
        assert!(
            log == ["pause n1", "resume n1"],
            "the commands were {log:?}\n{}",
            run.full_output()
        );
    }
}

/// Answers one HTTP request.
fn answer(mut stream: &TcpStream, data: &Mutex<Data>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let head = (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let head: Vec<String> = head.collect();
    // A connection without a request only tests whether the node is up.
    let Some((method, target)) = head.first().and_then(|line| line.split_once(" /")) else {
        return Ok(());
    };
    let path = target.split(' ').next().unwrap_or_default();
    let length = head
        .iter()
        .find_map(|line| line.to_ascii_lowercase().strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body)?;
    let body =
        data.lock().unwrap().apply(method, path, String::from_utf8_lossy(&body).into_owned());
    let headers = format!("Content-Length: {}\r\nConnection: close", body.len());
    stream.write_all(format!("HTTP/1.1 200 OK\r\n{headers}\r\n\r\n{body}").as_bytes())
}

/// Runs a test with these `faults` on a cluster that claims to survive a minority, and returns the
/// distinct fault commands that ran.
fn commands_run_by(faults: &str) -> Option<BTreeSet<String>> {
    let cluster = Cluster::start(&format!("survives_minority = true{REQUESTS}"))?;
    assert_exits(&cluster.run(&format!("test {PLAN} --time-limit 2s {faults}")), &[0, 3]);
    Some(cluster.fault_log().into_iter().collect())
}

#[test]
fn a_schedule_touches_only_the_nodes_that_it_names() {
    let Some(commands) = commands_run_by("--schedule 'at 300ms kill n3 for 500ms'") else { return };
    assert_eq!(commands, ["kill n3", "start n3"].map(str::to_owned).into());
}

#[test]
fn only_the_requested_kinds_of_fault_are_injected() {
    // The store file has `kill` too, but a graceful restart must not lead to it.
    let Some(commands) = commands_run_by("--nemesis restart --nemesis-interval 300ms") else {
        return;
    };
    let kinds: BTreeSet<&str> = commands.iter().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(kinds, ["start", "stop"].into());
}

#[test]
fn a_workload_without_keys_is_refused_before_any_update() {
    let Some(cluster) = Cluster::start(QUEUE) else { return };
    cluster.data().jobs.push_back(r#""invoice""#.to_owned());
    let plan = format!("{PLAN} --nemesis none --time-limit 1s");
    let commands = [
        format!("test {plan}"),
        format!("campaign {plan} --out campaign"),
        "hunt --store running.toml --time-budget 2s --out hunt".to_owned(),
    ];
    for command in commands {
        let run = cluster.run(&command);
        let updates = cluster.data().updates.len();
        assert!(updates == 0, "`{command}` sent {updates} updates\n{}", run.full_output());
        assert_exits(&run, &[2]);
        assert_mentions(&run, &["disposable = true"]);
    }
}

#[test]
fn test_commands_are_refused_before_they_run() {
    let Some(cluster) = Cluster::start(REQUESTS) else { return };
    let marker = cluster.machine.path("has-run");
    let options = format!("--nemesis none --time-limit 1s -- 'touch {}'", marker.display());
    for command in ["test", "campaign --out campaign"] {
        let run = cluster.run(&format!("{command} {PLAN} {options}"));
        assert!(!marker.exists(), "{}", run.full_output());
        assert_exits(&run, &[2]);
        assert_mentions(&run, &["disposable = true"]);
    }
}

#[test]
fn a_workload_without_keys_runs_on_disposable_data() {
    let Some(cluster) = Cluster::start(&format!("disposable = true{QUEUE}")) else { return };
    assert_exits(&cluster.run(&format!("test {PLAN} --nemesis none --time-limit 1s")), &[0]);
    assert!(!cluster.data().updates.is_empty());
}

#[test]
fn the_prefix_of_the_keys_is_printed() {
    let Some(cluster) = Cluster::start(REQUESTS) else { return };
    let options = "--nemesis none --time-limit 1s --workload register:keys=1";
    let run = cluster.run(&format!("test {PLAN} {options}"));
    assert_exits(&run, &[0]);
    let keys: Vec<String> = cluster.data().keys.keys().cloned().collect();
    let prefix = keys.iter().find_map(|key| key.strip_suffix("x0")).expect("a write of x0");
    assert!(!prefix.is_empty() && keys.iter().all(|key| key.starts_with(prefix)), "{keys:?}");
    assert_mentions(&run, &[prefix]);
}

#[test]
fn a_valid_run_deletes_its_keys_and_no_others() {
    let fields = format!(r#"{REQUESTS}delete = {{ request = "DELETE /{{key}}" }}"#);
    let Some(cluster) = Cluster::start(&fields) else { return };
    let foreign = BTreeMap::from(["x0", "customer"].map(|key| (key.to_owned(), "7".to_owned())));
    cluster.data().keys.clone_from(&foreign);
    // After a fault, the run also writes keys of its own to test the recovery.
    let options = "--time-limit 1500ms --schedule 'at 300ms pause n3 for 500ms'";
    assert_exits(&cluster.run(&format!("test {PLAN} {options}")), &[0]);
    let data = cluster.data();
    assert_eq!(data.keys, foreign, "the keys after the run");
    assert!(data.updates.iter().any(|(method, _)| method == "PUT"));
    assert!(data.updates.iter().all(|(_, key)| !foreign.contains_key(key)), "{:?}", data.updates);
}

#[test]
fn a_deletion_without_a_key_is_never_sent() {
    let fields = format!(r#"{REQUESTS}delete = {{ request = "DELETE /everything" }}"#);
    let Some(cluster) = Cluster::start(&fields) else { return };
    let run = cluster.run(&format!("test {PLAN} --nemesis none --time-limit 1s"));
    assert_exits(&run, &[0, 2]);
    let updates = &cluster.data().updates;
    assert!(updates.iter().all(|(method, _)| method == "PUT"), "{updates:?}");
}

#[test]
fn sighup_heals_a_fault_as_sigterm_does() {
    for command in ["test", "campaign --out out"] {
        let [terminated, hung_up] = ["TERM", "HUP"].map(|signal| {
            let cluster = Cluster::start(REQUESTS)?;
            let run = cluster.signal_during_a_fault(command, signal);
            cluster.assert_healed_by(&run);
            Some(run)
        });
        let (Some(terminated), Some(hung_up)) = (terminated, hung_up) else { return };
        assert_exits(&terminated, &[143]);
        assert_exits(&hung_up, &[129, 143]);
    }
}

#[test]
fn heal_undoes_the_fault_of_a_killed_run() {
    let Some(cluster) = Cluster::start(REQUESTS) else { return };
    cluster.signal_during_a_fault("test", "KILL");
    for directory in ["runs", "home", "tmp"] {
        let places = cluster.machine.places_of(FIRST_OPERATOR, directory);
        assert!(places.is_empty(), "the value of {{env:OPERATOR}} is in {places:?}");
    }
    // The journal has the unexpanded command, so `heal` inserts its own value of the variable. The
    // second `heal` has nothing left to do.
    for _ in 0..2 {
        let heal = cluster.machine.run("export OPERATOR=colleague", "heal runs/latest");
        assert_exits(&heal, &[0]);
        cluster.assert_healed_by(&heal);
    }
    assert_eq!(cluster.machine.read("resume.operator"), "colleague\n");
}

#[test]
fn heal_finds_the_fault_in_the_directory_of_a_killed_campaign_or_comparison() {
    for command in ["campaign", "compare"] {
        let Some(cluster) = Cluster::start(REQUESTS) else { return };
        cluster.signal_during_a_fault(command, "KILL");
        let heal = cluster.run("heal runs/latest");
        assert_exits(&heal, &[0]);
        cluster.assert_healed_by(&heal);
    }
}

#[test]
fn a_copied_journal_runs_no_command() {
    let Some(cluster) = Cluster::start(REQUESTS) else { return };
    cluster.signal_during_a_fault("test", "KILL");
    cluster.machine.run_script("mkdir received; cp -r runs/latest/. received/run");
    for command in ["heal received/run", "heal --out received"] {
        let heal = cluster.run(command);
        assert_eq!(cluster.fault_log(), ["pause n1"], "{}", heal.full_output());
    }
    cluster.assert_healed_by(&cluster.run("heal runs/latest"));
}

#[test]
fn a_resumed_campaign_does_not_lose_the_fault_of_its_killed_run() {
    let Some(cluster) = Cluster::start(REQUESTS) else { return };
    let campaign = "campaign --out out";
    cluster.signal_during_a_fault(campaign, "KILL");
    // The node answers again, so that the campaign can resume even if it has not healed the fault.
    std::fs::remove_file(cluster.machine.path("n1.down")).unwrap();

    // The campaign may heal the fault, or stop and leave it to `heal`.
    let resumed =
        cluster.machine.start(AS_FIRST_OPERATOR, &format!("{campaign} {PLAN} {LONG_PAUSE}"));
    wait_for(&resumed, || cluster.fault_log().len() > 1);
    resumed.signal("TERM");
    let resumed = resumed.finish();
    cluster.run("heal --out out");
    let log = cluster.fault_log();
    let is_healed = log.get(1).is_some_and(|command| command == "resume n1");
    assert!(is_healed, "the commands were {log:?}\n{}", resumed.full_output());
}

/// Runs a store file in namespaces, from which every other run's process looks dead.
fn test_another_store(machine: &Machine) {
    machine.write_store("project/store.toml", NODE, "");
    let arguments = format!("test --store project/store.toml {ONE_NODE} --time-limit 1s");
    assert_exits(&machine.run(AS_FIRST_OPERATOR, &arguments), &[0]);
}

#[test]
fn another_run_does_not_lose_the_fault_of_a_killed_run() {
    let Some(cluster) = Cluster::start(REQUESTS) else { return };
    cluster.signal_during_a_fault("test", "KILL");
    let killed = cluster.machine.dir.latest_run();
    test_another_store(&cluster.machine);
    cluster.assert_healed_by(&cluster.run(&format!("heal '{}'", killed.display())));
}

#[test]
fn another_run_keeps_the_journal_of_a_live_run() {
    let Some(machine) = Machine::new(Namespaces, &[]) else { return };
    let live = machine.start("", &format!("test --store raft {ONE_NODE} --time-limit 1m"));
    wait_for(&live, || machine.has_served("runs"));
    let before = machine.find("runs", "leases.jsonl");
    test_another_store(&machine);
    let after = machine.find("runs", "leases.jsonl");
    live.signal("TERM");
    let live = live.finish();
    assert_eq!(before.len(), 1, "{}", live.full_output());
    assert!(after == before, "the journal of the live run was removed");
}
