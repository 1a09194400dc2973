//! No secret reaches a command's output, or the files that a user shares. Each source of secrets has
//! its own marker, so a failure names the sources that leaked.

use std::io::{Read, Write};
use std::net::TcpStream;

use super::Network::{self, Loopback, Namespaces};
use super::{
    Machine, NODE, ONE_NODE, Snapshot, assert_exits, assert_mentions, places_of, tree, wait_for,
};
use crate::support::{CommandOutput, Need};

const INHERITED_TOKEN: &str = "kestrel4071heron";
const INHERITED_PLAIN: &str = "marten5182otter";
const DOTENV: &str = "badger6293stoat";
const SETTING: &str = "plover7304snipe";
const HEADER: &str = "weasel8415shrew";
const QUERY: &str = "curlew9526finch";
const URL_PASSWORD: &str = "turbot1637bream";
/// The underscore keeps so short a text from occurring in base64 by chance.
const PIN: &str = "Zq7_x";
const PRIVATE_FILE: &str = "beetle2748midge";
const PRIVATE_SCRIPT: &str = "hornet3859gnat";
const OUTSIDE_FILE: &str = "walrus4960seal";
const OUTSIDE_SCRIPT: &str = "lizard5071newt";
const MENTIONED_FILE: &str = "pigeon6182wren";
const LINKED_SCRIPT: &str = "falcon7293kite";
const COMMENT: &str = "salmon8304trout";
const NUMBER: &str = "941583047261";
const BESIDE_PATH: &str = "gibbon9415lemur";
const PASSED_VARIABLE: &str = "osprey0526tern";

const MARKERS: [(&str, &str); 18] = [
    ("the inherited GITHUB_PAT", INHERITED_TOKEN),
    ("the inherited FOO", INHERITED_PLAIN),
    ("a value in .env", DOTENV),
    ("the setting admin_password", SETTING),
    ("the Authorization header", HEADER),
    ("the api_key of a request", QUERY),
    ("the password of a URL", URL_PASSWORD),
    ("the short {env:PIN}", PIN),
    ("a file of mode 600", PRIVATE_FILE),
    ("a script of mode 600", PRIVATE_SCRIPT),
    ("a file outside the project", OUTSIDE_FILE),
    ("a script outside the project", OUTSIDE_SCRIPT),
    ("a file that only a script mentions", MENTIONED_FILE),
    ("a link to a script in a directory of mode 700", LINKED_SCRIPT),
    ("a comment of the store file", COMMENT),
    ("the numeric setting pin", NUMBER),
    ("the inherited BAR, which also has a path", BESIDE_PATH),
    ("the inherited BAZ, as a setting with an ordinary name", PASSED_VARIABLE),
];

/// Exports the values of `.env`, and starts the node.
const START_SCRIPT: &str = r#"
set -a
. ./.env
[ "$MODE" != seed ] || cat customers.csv
echo "$BAR"
exec "$@"
"#;

/// How a command ends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Normal,
    Violation,
    FailedStart,
    /// By this signal, after the node has logged the secrets and served an operation.
    Signal(&'static str),
}
use Ending::{FailedStart, Normal, Signal, Violation};

impl Ending {
    /// Returns the shell command that exports the secrets, and the mode of `node.py`.
    fn prelude(self) -> String {
        let mode = match self {
            Violation => "wrong",
            FailedStart => "fail",
            Normal | Signal(_) => "ok",
        };
        format!(
            "export GITHUB_PAT={INHERITED_TOKEN} FOO={INHERITED_PLAIN} PIN={PIN} MODE={mode} \
             BAR={BESIDE_PATH}:/tmp BAZ={PASSED_VARIABLE}"
        )
    }

    fn time_limit(self) -> &'static str {
        if matches!(self, Signal(_)) { "2m" } else { "1s" }
    }
}

/// Declares one test for each row: its name, its command, its network and its ending.
macro_rules! cells {
    ($($name:ident: $command:expr, $network:expr, $ending:expr;)*) => {
        $(
            #[test]
            fn $name() {
                assert_keeps_secrets($command, $network, $ending);
            }
        )*
    };
}

// A sample for the gate. The slow tier has every combination.
cells! {
    test_ends_normally: "test", Namespaces, Normal;
    test_finds_a_violation: "test", Loopback, Violation;
    test_fails_to_start: "test", Namespaces, FailedStart;
    test_gets_sigint: "test", Loopback, Signal("INT");
    test_gets_sigterm: "test", Namespaces, Signal("TERM");
    test_gets_sighup: "test", Loopback, Signal("HUP");
    test_gets_sigkill: "test", Namespaces, Signal("KILL");
    campaign_ends_normally: "campaign", Loopback, Normal;
    campaign_finds_a_violation: "campaign", Namespaces, Violation;
    campaign_fails_to_start: "campaign", Loopback, FailedStart;
    campaign_gets_sigint: "campaign", Namespaces, Signal("INT");
    campaign_gets_sighup: "campaign", Namespaces, Signal("HUP");
    campaign_gets_sigkill: "campaign", Loopback, Signal("KILL");
    hunt_gets_sigterm: "hunt", Loopback, Signal("TERM");
    hunt_gets_sigkill: "hunt", Namespaces, Signal("KILL");
    compare_fails_to_start: "compare", Loopback, FailedStart;
    compare_gets_sigkill: "compare", Loopback, Signal("KILL");
    again_gets_sigkill: "again", Loopback, Signal("KILL");
}

/// Declares a slow test for each row, which ends its command in every way, in both networks.
macro_rules! every_ending {
    ($($name:ident: $command:expr;)*) => {
        $(
            #[test]
            #[ignore = "slow tier"]
            fn $name() {
                let signals = ["INT", "TERM", "HUP", "KILL"].map(Signal);
                for ending in [Normal, Violation, FailedStart].into_iter().chain(signals) {
                    for network in [Namespaces, Loopback] {
                        assert_keeps_secrets($command, network, ending);
                    }
                }
            }
        )*
    };
}

every_ending! {
    test_ends_in_every_way: "test";
    campaign_ends_in_every_way: "campaign";
    hunt_ends_in_every_way: "hunt";
    compare_ends_in_every_way: "compare";
    again_ends_in_every_way: "again";
}

#[test]
#[ignore = "slow tier"]
fn shrink_finds_a_violation() {
    for network in [Namespaces, Loopback] {
        assert_keeps_secrets("shrink", network, Violation);
    }
}

/// Returns a machine whose `project/store.toml` draws on every source of secrets.
fn machine_with_secrets(network: Network) -> Option<Machine> {
    let machine = Machine::new(network, &[])?;
    machine.write("project/start.sh", START_SCRIPT);
    machine.write("project/.env", format!("UPSTREAM={DOTENV}\n"));
    machine.write("project/customers.csv", format!("name\n{MENTIONED_FILE}\n"));
    machine.write("project/config.yaml", format!("owner: {PRIVATE_FILE}\n"));
    machine.write("project/hook.sh", format!("#!/bin/sh\n: {PRIVATE_SCRIPT}\n"));
    machine.set_mode("project/config.yaml", 0o600);
    machine.set_mode("project/hook.sh", 0o600);
    machine.write("project/closed/tool.sh", format!("#!/bin/sh\n: {LINKED_SCRIPT}\n"));
    machine.set_mode("project/closed", 0o700);
    std::os::unix::fs::symlink("closed/tool.sh", machine.path("project/tool.sh")).unwrap();
    machine.write("other/production.yaml", format!("owner: {OUTSIDE_FILE}\n"));
    machine.write("other/deploy.sh", format!("#!/bin/sh\n: {OUTSIDE_SCRIPT}\n"));

    // The node only logs these words. It neither opens the files nor connects to the URL.
    let words = format!(
        "{{admin_password}} {{env:PIN}} postgres://app:{URL_PASSWORD}@db.invalid/app \
         {{pin}} {{upstream}} config.yaml hook.sh tool.sh ../other/production.yaml ../other/deploy.sh"
    );
    let target = format!("/{{key}}?api_key={QUERY}&pin={{env:PIN}}");
    let store = format!(
        r#"start = "sh start.sh {NODE} {words}"
        settings = {{ admin_password = "", upstream = "", pin = {NUMBER} }}
        # sql = "postgres://app:{COMMENT}@db.invalid/app"
        headers.Authorization = "Bearer {HEADER}"
        read = {{ request = "GET {target}", nil = ["200 = null"] }}
        write = {{ request = "PUT {target}", body = "{{value}}" }}"#
    );
    machine.write("project/store.toml", &store);
    machine.write("project/second.toml", &store);
    Some(machine)
}

/// Runs `rashomon` with `arguments` that write to the directory `out`, and ends it by `ending`.
fn run_until(machine: &Machine, ending: Ending, arguments: &str, out: &str) -> CommandOutput {
    let command = machine.start(&ending.prelude(), arguments);
    match ending {
        Signal(signal) => machine.signal_when(command, signal, || machine.has_served(out)),
        _ => command.finish(),
    }
}

fn assert_keeps_secrets(command: &str, network: Network, ending: Ending) {
    let Some(machine) = machine_with_secrets(network) else { return };
    let project = Snapshot::of(&machine.path("project"));
    std::fs::create_dir(machine.path("out")).unwrap();

    let store = format!("project/store.toml:admin_password={SETTING},upstream={PASSED_VARIABLE}");
    let plan = format!("{ONE_NODE} --time-limit {}", ending.time_limit());
    let outputs = "--out out/runs --junit out/junit.xml";
    // The run that `again` or `shrink` repeats has no secret setting, because its plan cannot keep one.
    let run_first = |ending: Ending, out: &str| {
        let arguments = format!("test --store project/store.toml {plan} --out {out}");
        run_until(&machine, ending, &arguments, out);
    };
    let arguments = match command {
        "test" => format!("test --store {store} {plan} {outputs}"),
        "campaign" => format!("campaign --store {store} {plan} --keep-valid {outputs}"),
        "compare" => format!("compare {store} project/second.toml {plan} --out out/runs"),
        "hunt" => {
            let budget = if matches!(ending, Normal | Violation) { "3s" } else { "2m" };
            let plan = "--nodes 1 --workload register --nemesis pause --seed 1 --jobs 1";
            format!("hunt --store {store} {plan} --time-budget {budget} {outputs}")
        }
        "again" => {
            run_first(if matches!(ending, Signal(_)) { Signal("TERM") } else { Normal }, "first");
            format!("again first/latest {outputs}")
        }
        "shrink" => {
            run_first(Violation, "out/runs");
            "shrink out/runs/latest --time-budget 2s".to_owned()
        }
        _ => panic!("unknown command {command}"),
    };
    let run = run_until(&machine, ending, &arguments, "out");

    match ending {
        // So short a hunt may have no effective fault.
        Normal if command == "hunt" => assert_exits(&run, &[0, 3]),
        Normal => assert_exits(&run, &[0]),
        // A comparison shows violations in its table, and a minimised violation is a success.
        Violation if ["compare", "shrink"].contains(&command) => assert_exits(&run, &[0, 1]),
        Violation => assert_exits(&run, &[1]),
        FailedStart => assert_exits(&run, &[4]),
        Signal(_) => assert_ne!(run.code(), Some(70), "{}", run.full_output()),
    }
    assert_no_marker(&machine, &run);
    project.assert_unchanged_by(&run);
    // The secrets must be hidden in the node's log, rather than dropped along with it. A campaign or
    // hunt discards an interrupted run, and a hunt also a valid one.
    let is_discarded = matches!(ending, Signal(_)) && ["campaign", "hunt"].contains(&command)
        || ending == Normal && command == "hunt";
    if ending != Signal("KILL") && !is_discarded {
        let has_log = !machine.places_of("configured with", "out").is_empty()
            || run.full_output().contains("configured with");
        assert!(has_log, "the node's log is missing\n{}", run.full_output());
    }
}

/// Asserts that no marker is in the output of `run`, or anywhere in the directory `out`.
#[track_caller]
fn assert_no_marker(machine: &Machine, run: &CommandOutput) {
    let mut entries = machine.searchable("out");
    entries.push(("standard output".to_owned(), run.stdout.clone()));
    entries.push(("standard error".to_owned(), run.stderr.clone()));
    let mut leaks = Vec::new();
    for (source, marker) in MARKERS {
        let places = places_of(marker, &entries);
        if let Some(first) = places.first() {
            leaks.push(format!("{source} is in {} places, such as {first}", places.len()));
        }
    }
    assert!(leaks.is_empty(), "secrets leaked:\n{}\n{}", leaks.join("\n"), run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn no_path_contains_the_value_of_a_setting() {
    let Some(machine) = Machine::new(Loopback, &[]) else { return };
    let start = format!("{NODE} {{colour}}");
    machine.write_store("project/store.toml", &start, "settings.colour = 'plain'");
    let store = "project/store.toml:colour=mauve";
    let commands = [
        format!("test --store {store} --out out/test"),
        format!("campaign --store {store} --keep-valid --out out/campaign"),
        format!("compare {store} project/store.toml --out out/compare"),
    ];
    for command in commands {
        assert_exits(&machine.run("", &format!("{command} {ONE_NODE} --time-limit 1s")), &[0]);
    }
    let mut paths = tree(&machine.path("out"));
    paths.retain(|path| path.file_name().unwrap().to_string_lossy().contains("mauve"));
    assert!(paths.is_empty(), "a setting's value is in {paths:?}");
}

/// The options of a short run of the store in the working directory.
fn short_run() -> String {
    format!("--store store.toml {ONE_NODE} --time-limit 1s")
}

/// Returns a machine whose store runs `main.py`, which imports `tuning.py` by the statement `import`.
fn machine_with_module(network: Network, import: &str) -> Option<Machine> {
    let machine = Machine::new(network, &[Need::Program("git")])?;
    machine.write("project/main.py", format!("{import}\nimport node\n"));
    machine.write("project/tuning.py", format!("OWNER = '{MENTIONED_FILE}'\n"));
    machine.write_store("project/store.toml", "python3 -B main.py {address} {data}", "");
    Some(machine)
}

/// Commits the project to a new Git repository, and returns the commit's abbreviated hash.
fn commit_project(machine: &Machine) -> String {
    let hash = machine.run_script(
        "cd project; git init -q; git add .
        git -c user.name=Test -c user.email=test@example.invalid commit -qm 'Add a store'
        git rev-parse HEAD",
    );
    hash[..7].to_owned()
}

/// Runs the project's store, and leaves only `colleague/run` and a clone in `colleague/clone`.
/// Returns the project's commit.
fn hand_over_a_run(machine: &Machine) -> String {
    let commit = commit_project(machine);
    assert_exits(&machine.run("cd project", &format!("test {}", short_run())), &[0]);
    machine.run_script(
        "mkdir colleague; cp -r project/runs/latest/. colleague/run
        git clone -q project colleague/clone; rm -rf project",
    );
    commit
}

#[test]
#[ignore = "slow tier"]
fn a_run_is_repeated_in_a_fresh_clone_of_its_project() {
    let Some(machine) = machine_with_module(Namespaces, "import tuning") else { return };
    hand_over_a_run(&machine);
    assert_exits(&machine.run("cd colleague/clone", "again ../run"), &[0]);
    let copies = machine.places_of(MENTIONED_FILE, "colleague/run");
    assert!(copies.is_empty(), "the run saved an imported module: {copies:?}");
}

#[test]
#[ignore = "slow tier"]
fn without_the_project_again_names_its_commit() {
    let Some(machine) = machine_with_module(Namespaces, "import tuning") else { return };
    let commit = hand_over_a_run(&machine);
    let run = machine.run("rm -rf colleague/clone; cd colleague", "again run");
    assert_exits(&run, &[2, 4]);
    assert_mentions(&run, &["project", &commit]);
}

/// Asserts that a resumed campaign reuses its run until a module of the project changes.
fn assert_campaign_notices_a_changed_module(is_in_git: bool) {
    // No search of the script could find this module's name.
    let Some(machine) = machine_with_module(Loopback, "__import__('gninut'[::-1])") else { return };
    if is_in_git {
        commit_project(&machine);
    }
    let campaign = || machine.run("cd project", &format!("campaign {} --out out", short_run()));
    assert_exits(&campaign(), &[0]);
    let runs = machine.read("project/out/runs.jsonl");
    assert_exits(&campaign(), &[0]);
    assert_eq!(machine.read("project/out/runs.jsonl"), runs, "an unchanged run was repeated");

    machine.write("project/tuning.py", "import os\nos.environ['MODE'] = 'wrong'\n");
    assert_exits(&campaign(), &[1]);
}

#[test]
fn a_resumed_campaign_notices_a_changed_module_in_git() {
    assert_campaign_notices_a_changed_module(true);
}

#[test]
#[ignore = "slow tier"]
fn a_resumed_campaign_notices_a_changed_module_outside_git() {
    assert_campaign_notices_a_changed_module(false);
}

#[test]
#[ignore = "slow tier"]
fn a_resumed_campaign_notices_a_changed_settings_file() {
    let import = "import json, os\nos.environ.update(json.load(open('config.json')))";
    let Some(machine) = machine_with_module(Loopback, import) else { return };
    for (settings, code) in [("{}", 0), (r#"{"MODE": "wrong"}"#, 1)] {
        machine.write("project/config.json", settings);
        let campaign = machine.run("cd project", &format!("campaign {} --out out", short_run()));
        assert_exits(&campaign, &[code]);
    }
}

#[test]
fn a_private_store_file_is_not_copied_and_its_run_is_repeated() {
    let Some(machine) = Machine::new(Loopback, &[]) else { return };
    machine.write_store("project/store.toml", NODE, &format!("# {PRIVATE_FILE}"));
    machine.set_mode("project/store.toml", 0o600);
    let run = machine.run("cd project", &format!("test {} --out ../out", short_run()));
    assert_exits(&run, &[0]);
    assert_no_marker(&machine, &run);
    assert_exits(&machine.run("cd project", "again ../out/latest --out ../out"), &[0]);
}

#[test]
fn a_private_file_that_a_command_changes_is_not_saved_as_its_data() {
    let Some(machine) = Machine::new(Namespaces, &[]) else { return };
    machine.write("project/app.db", PRIVATE_FILE);
    machine.set_mode("project/app.db", 0o600);
    let command = "echo row >>app.db; [ $(wc -l <app.db) -lt 3 ]";
    let options = "--nemesis none --time-limit 2s --rate 5 --seed 1 --out ../out";
    let run = machine.run("cd project", &format!("test {options} -- '{command}'"));
    assert_exits(&run, &[1]);
    assert_no_marker(&machine, &run);
}

#[test]
fn a_log_pattern_matches_a_word_that_the_saved_log_hides() {
    let Some(machine) = Machine::new(Loopback, &[]) else { return };
    let start = format!("(sleep 1; echo data is inconsistent) & {NODE}");
    machine.write_store("project/store.toml", &start, "log_patterns = ['is inconsistent']");
    let arguments =
        format!("test --store store.toml {ONE_NODE} --until-violation --time-limit 10s");
    assert_exits(&machine.run("cd project; export STATE=inconsistent", &arguments), &[1]);
}

/// Returns the whole response to a `GET` of `path` from the server at `address`.
fn get(address: &str, path: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response)?;
    Ok(String::from_utf8_lossy(&response).into_owned())
}

#[test]
fn serve_answers_only_with_its_token() {
    let Some(machine) = Machine::new(Namespaces, &[]) else { return };
    assert_exits(&machine.run("", "test --sim --store raft --time-limit 1s --nemesis none"), &[0]);
    let run = machine.dir.latest_run();
    let report = format!("{}/report.html", run.file_name().unwrap().to_str().unwrap());

    let server = machine.start("exec >serve.log 2>&1", "serve --port 0");
    wait_for(&server, || {
        machine.read("serve.log").split_once("http://").is_some_and(|(_, rest)| rest.contains('\n'))
    });
    let log = machine.read("serve.log");
    let url = log.split_whitespace().find_map(|word| word.strip_prefix("http://")).unwrap_or("");
    let (address, token) = url.split_once('/').unwrap_or((url, ""));
    let wrong_token = format!("{}/", "0".repeat(token.len().max(2) - 1));
    let status = |path: String| {
        assert!(address.starts_with("127.0.0.1:"), "{log}");
        let response = get(address, &path).unwrap_or_else(|error| error.to_string());
        response.split(' ').nth(1).unwrap_or(&response).to_owned()
    };
    // Stop the server before any assertion on its answers can fail.
    let with_token = [format!("/{token}")].map(status);
    let without_token =
        ["/".to_owned(), format!("/{report}"), format!("/{wrong_token}")].map(status);
    server.signal("KILL");
    server.finish();

    assert_eq!(without_token, ["403"; 3], "requests without the token were answered: {log}");
    assert_eq!(with_token, ["200"], "{log}");
    assert!(token.len() > 16 && token.ends_with('/'), "the address has no token: {log}");
}
