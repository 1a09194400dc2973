//! Tests of how the services of a Compose file are chosen, set up and stopped.

use std::fs;
use std::process::Command;

use rashomon_search::campaign::log::Loaded;

use crate::support::{CommandOutput, Need, TestDir};

/// Builds the OCI layout `image`, with a shell and a few tools of this machine.
const BUILD_IMAGE: &str = r#"
mkdir -p root/bin root/etc root/seed root/tmp
for tool in sh cat flock ls sleep; do
  path=$(PATH=/usr/bin:/bin; command -v $tool); cp "$path" root/bin/
  cp --parents -L $(ldd "$path" | grep -o '/[^ ]*') root/
done
printf 'root:x:0:0::/root:/bin/sh\napp:x:1000:1000::/home/app:/bin/sh\n' >root/etc/passwd
echo builder >root/etc/hostname; : >root/seed/old
tar -C root --owner=0 --group=0 -cf layer.tar .
umoci init --layout image; umoci new --image image:1; umoci raw add-layer --image image:1 layer.tar
umoci config --image image:1 --config.user app --config.stopsignal SIGUSR1 --config.env PATH=/bin
"#;

/// `wrapped` starts its server without `exec`. The other two report the signal that stops them.
const COMPOSE: &str = r#"
x-common: &common {image: ./image, user: root, healthcheck: {test: [CMD, cat, /tmp/up]}}
services:
  wrapped:
    <<: *common
    volumes: [/data, ./shared:/shared, ./file:/file, memory:/memory]
    command:
      - sh
      - -c
      - |
        echo nested >/shared/out/x; echo single >/file; echo volume >/memory/x
        flock -n /data/lock sh -c 'echo locked; : >/tmp/up; exec sleep 1000'; echo ended
  probe:
    <<: *common
    hostname: own
    volumes: [./shared/out:/out, ./file:/other, memory:/memory, "empty:/seed:nocopy"]
    depends_on: {wrapped: {condition: service_healthy}}
    command:
      - sh
      - -c
      - |
        echo $$HOME $$(cat /etc/hostname /out/x /other /memory/x) "[$$(ls /seed)]"
        trap 'echo USR1; exit' USR1; : >/tmp/up; sleep 1000 & wait
  other:
    <<: *common
    stop_signal: SIGQUIT
    environment: {HOME: /given}
    command: [sh, -c, "trap 'echo QUIT $$HOME; exit' QUIT; : >/tmp/up; sleep 1000 & wait"]
volumes: {empty: , memory: {driver_opts: {type: tmpfs}}}
"#;

pub(super) fn with_image(more: &[Need]) -> Option<TestDir> {
    let dir = TestDir::with(&[&[Need::Sandbox, Need::Images], more].concat())?;
    let shell = |script| dir.spawn(Command::new("sh").args(["-ec", script])).finish();
    let built = shell(BUILD_IMAGE);
    assert_eq!(built.code(), Some(0), "{}", built.full_output());
    Some(dir)
}

/// Runs `rashomon` with its cache in `dir`.
pub(super) fn run(dir: &TestDir, words: &str, more: &[&str]) -> CommandOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rashomon"));
    command.args(words.split(' ')).args(more).env("XDG_CACHE_HOME", dir.path().join("cache"));
    dir.spawn(&mut command).finish()
}

#[test]
#[ignore = "slow tier"]
fn services_start_share_files_and_stop_as_in_docker() {
    let Some(dir) = with_image(&[]) else { return };
    dir.write("compose.yaml", COMPOSE);
    dir.write("file", "original");
    fs::create_dir_all(dir.path().join("shared/out")).unwrap();
    let schedule = ["--schedule", "at 100ms stop everyone for 100ms"];
    let run = run(&dir, "test --store compose.yaml --time-limit 3s", &schedule);
    // The services make no assertions, so there is no evidence for VALID.
    assert_eq!(run.code(), Some(3), "{}", run.full_output());
    let log =
        |name| fs::read_to_string(dir.latest_run().join(format!("nodes/{name}/log"))).unwrap();
    let (wrapped, probe, other) = (log("wrapped"), log("probe"), log("other"));
    assert!(wrapped.starts_with("locked\nlocked\n"), "{wrapped}");
    assert!(probe.starts_with("/root own nested single volume []\nUSR1\n"), "{probe}");
    assert!(other.starts_with("QUIT /given\n"), "{other}");
    assert_eq!(fs::read_to_string(dir.path().join("file")).unwrap(), "original");
}

#[test]
#[ignore = "slow tier"]
fn every_command_prints_the_default_targets() {
    let Some(dir) = with_image(&[]) else { return };
    // The services exit at once, which ends each command.
    dir.write(
        "compose.yaml",
        "services:
  db: {image: ./image, user: root, expose: [7000], command: [sh, -c, 'exit ${CODE:-1}']}
  worker: {image: ./image, user: root, volumes: [/data], command: [ls, /missing]}",
    );
    let requests = "read.request = 'GET /'\nwrite.request = 'PUT /'\nsettings.CODE = 1";
    dir.write("store.toml", format!("compose = 'compose.yaml'\nport = 7000\n{requests}"));
    for words in [
        "campaign --store store.toml --seeds 1..1 --time-limit 1s --nemesis kill --out campaign",
        "hunt --store store.toml --jobs 1 --time-budget 1s --out hunt",
        "compare store.toml store.toml:CODE=2 --time-limit 1s",
    ] {
        let run = run(&dir, words, &[]);
        let choice = "clients use db; random faults hit db, worker";
        assert!(run.stderr.contains(choice), "{words}: {}", run.full_output());
    }
}

/// A service that crashes whenever it is restarted.
const DB: &str = "  db: {image: ./image, user: root, volumes: [/data], \
    command: [sh, -c, '[ -e /data/up ] && exit 7; : >/data/up; exec sleep 1000']}\n";
const CACHE: &str = "  cache: {image: ./image, user: root, command: [sleep, '1000']}\n";
const KILL_DB: [&str; 2] = ["--schedule", "at 1s kill db for 100ms"];

/// Asserts that `text` has no word such as `n1`, except in a path.
fn assert_no_node_number(text: &str) {
    let mut words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '/');
    let number = words.find(|word| word.parse::<rashomon_nemesis::Node>().is_ok());
    assert_eq!(number, None, "{text}");
}

#[test]
#[ignore = "slow tier"]
fn a_plan_hits_the_same_service_or_is_refused() {
    let Some(dir) = with_image(&[]) else { return };
    dir.write("compose.yaml", ["services:\n", DB, CACHE].concat());
    let first = run(&dir, "test -v --store compose.yaml --time-limit 2s", &KILL_DB);
    assert_eq!(first.code(), Some(1), "{}", first.full_output());
    let plan = fs::read_to_string(dir.latest_run().join("plan.toml")).unwrap();
    assert_no_node_number(&(first.full_output() + &plan));
    let numbered = plan.replace("nodes db, cache\n", "").replace("kill db", "kill n2");
    let random = plan.replace("kill db", "kill random 1");
    let [victim, followers] =
        ["kill victim", "kill followers"].map(|step| plan.replace("kill db", step));
    let other = CACHE.replace("cache", "other");
    for (plan, services, code, words) in [
        (&plan, [&*other, CACHE, DB], 1, "db killed"),
        (&plan, [CACHE, "", ""], 2, "names the node db, which"),
        (&random, [CACHE, DB, ""], 2, "the targets are now cache, db"),
        (&victim, [CACHE, DB, ""], 2, "the targets are now cache, db"),
        (&followers, [CACHE, DB, ""], 2, "the targets are now cache, db"),
        (&random, [CACHE, &other, ""], 2, "db is no longer one of the targets"),
        (&numbered, [CACHE, DB, ""], 1, "now n1 is cache, n2 is db"),
    ] {
        dir.write("compose.yaml", format!("services:\n{}", services.concat()));
        dir.write("regress.toml", plan);
        let again = run(&dir, "again -v regress.toml", &[]);
        let output = again.full_output();
        assert_eq!(again.code(), Some(code), "{output}");
        assert!(Vec::from_iter(output.split_whitespace()).join(" ").contains(words), "{output}");
    }
}

#[test]
#[ignore = "slow tier"]
fn searches_print_the_names_of_services() {
    let Some(dir) = with_image(&[]) else { return };
    dir.write("compose.yaml", ["services:\n", DB, CACHE].concat());
    for (words, more) in [
        ("test --store compose.yaml --time-limit 2s", &KILL_DB[..]),
        ("shrink runs/latest --time-budget 5s", &[]),
        ("campaign --store compose.yaml --seeds 1..1 --time-limit 2s --out campaign", &KILL_DB),
    ] {
        let run = run(&dir, words, more);
        assert_eq!(run.code(), Some(1), "{words}: {}", run.full_output());
        assert_no_node_number(&run.full_output());
    }
}

#[test]
#[ignore = "slow tier"]
fn a_failed_assertion_names_its_setup_service() {
    let Some(dir) = with_image(&[]) else { return };
    let assertion = r#"{"antithesis_assert":{"assert_type":"always","message":"m","id":"m","hit":true,"condition":false}}"#;
    dir.write("assertion", format!("{assertion}\n"));
    let setup = "  init: {image: ./image, user: root, volumes: ['./assertion:/assertion:ro'], \
        command: [sh, -c, 'cat /assertion >>$$ANTITHESIS_OUTPUT_DIR/sdk.jsonl']}\n";
    dir.write("compose.yaml", ["services:\n", CACHE, setup].concat());
    let run = run(&dir, "test --store compose.yaml --time-limit 1s --nemesis none", &[]);
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stdout.contains("init failed an assertion"), "{}", run.full_output());
    assert_no_node_number(&run.full_output());
    // No fault records the names, and the setup service has no row on the timeline.
    let page = fs::read_to_string(dir.latest_run().join("report.html")).unwrap();
    assert!(page.contains(r#""nodes":["cache"]"#));
}

#[test]
fn a_shard_stores_the_plan_that_releases_store() {
    let Some(dir) = with_image(&[]) else { return };
    dir.write("compose.yaml", ["services:\n", DB, CACHE].concat());
    let words = "campaign --store compose.yaml --seeds 1..1 --time-limit 2s --shard 2/2 --out out";
    let run = run(&dir, words, &KILL_DB);
    let stored = Loaded::plan_in(&dir.path().join("out"));
    let stored = stored.unwrap_or_else(|error| panic!("{error}: {}", run.full_output()));
    let command = &stored.parts[0].command;
    assert!(command.contains("at 1s kill n1"), "{command}");
}

#[test]
#[ignore = "slow tier"]
fn an_unknown_setting_gets_a_warning() {
    let Some(dir) = with_image(&[]) else { return };
    dir.write("compose.yaml", "services: {db: {image: ./image, user: root, command: 'sleep ${MODE}', healthcheck: {test: [CMD, ls]}}}");
    let run =
        run(&dir, "test --store compose.yaml:MODE=99,MODEE=b --time-limit 1s --nemesis none", &[]);
    let is_warning =
        |line: &str| line.starts_with("warning") && line.contains("unknown setting \"MODEE\"");
    assert!(run.stdout.lines().any(is_warning), "{}", run.full_output());
}
