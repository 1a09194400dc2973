//! Tests that the services of a Compose file run as they do in Docker, with each kind of user.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::store::{Programs, SOURCES};
use crate::support::{CommandOutput, Need, TestDir};

/// The nodes damage everything that they mount. `probe` prints what it sees, and has no part in the
/// store.
const COMPOSE: &str = r#"
x-node: &node
  image: IMAGE
  volumes: [./app:/app:ro, ./canary:/canary, ./canary/file:/etc/file]
  command:
    - sh
    - -c
    - |
      echo "node runs as $$(id -u)" >/dev/stderr; echo changed >/etc/file; echo changed >/canary/link; rm -f /canary/*
      exec PYTHON -BES node.py $$HOSTNAME:8080 db-1:8080,db-2:8080 /state number=$${HOSTNAME#db-} bug=${bug}
  healthcheck: {test: [CMD, cat, /state/first.log]}
  restart: always
services:
  db: {<<: *node, deploy: {replicas: 2}}
  prepare:
    image: IMAGE
    entrypoint: [sh, -c, '[ -e /tmp-tried ] || { : >/tmp-tried; exit 1; }; sleep 0.3; echo prepared >/shared/file; echo made >/new/file']
    volumes: [shared:/shared, ./new:/new]
  brief: {image: IMAGE, entrypoint: [id]}
  probe:
    image: IMAGE
    hostname: own-name
    user: "1234:5"
    working_dir: /new
    environment: {a.b: "${FROM_FILE}", A: "${UNSET:-default}"}
    ulimits: {nofile: {soft: 100, hard: 200}}
    volumes: [shared:/shared:ro, ./new/file:/made]
    configs: [{source: text, target: /etc/text}]
    networks: {default: {aliases: [alias], ipv4_address: 172.20.0.9}}
    depends_on: {prepare: {condition: service_completed_successfully}, db: {condition: service_healthy}}
    entrypoint:
      - PYTHON
      - -BESc
      - |
        import os, signal, socket
        limits = [it.split()[3:5] for it in open("/proc/self/limits") if "open files" in it]
        print(os.getuid(), os.getgid(), os.getcwd(), socket.gethostname(), socket.gethostbyname("alias"), limits,
              os.environ["a.b"], os.environ["A"], "HOST_VARIABLE" in os.environ, os.access("/shared", os.W_OK),
              open("/shared/file").read().strip(), open("/made").read().strip(), open("/etc/text").read(), flush=True)
        signal.pause()
volumes: {shared: }
configs: {text: {content: configured}}
"#;
const SEEN: &str = "1234 5 /new own-name 172.20.0.9 [['100', '200']] {env:FROM_FILE} default False False prepared made configured\n";

const STORE: &str = r#"compose = "compose.yaml"
operation_timeout_ms = 2000
elsewhere = ["503"]
settings.bug = "none"
services.clients = ["db"]
services.faults = ["db"]
operations.read = { request = "POST /do/read/{key}", body = "{value}" }
operations.add = { request = "POST /do/add/{key}", body = "{value}" }
"#;

/// A shell command that runs `"$@"` as an ordinary user.
const AS_NOBODY: &str = r#"exec setpriv --reuid 65534 --regid 65534 --clear-groups "$@""#;
/// Gives that user subordinate IDs, in a mount namespace.
const WITH_IDS: &str = "echo nobody:100000:65536 >ids && mount --bind ids /etc/subuid && mount --bind ids /etc/subgid &&";

/// Returns the contents, owner and mode of everything in `directory`.
fn snapshot(directory: &Path) -> BTreeMap<PathBuf, (Vec<u8>, u32, u32)> {
    let paths = fs::read_dir(directory).unwrap().map(|it| it.unwrap().path());
    let describe = |path: PathBuf| {
        let metadata = path.symlink_metadata().unwrap();
        (path.clone(), (fs::read(&path).unwrap_or_default(), metadata.uid(), metadata.mode()))
    };
    paths.chain([directory.to_owned()]).map(describe).collect()
}

fn run(programs: &Programs, prefix: &str, store: &str) -> (CommandOutput, TestDir) {
    let dir = programs.directory.sibling();
    fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o777)).unwrap();
    ["app", "canary"].iter().for_each(|it| fs::create_dir(dir.path().join(it)).unwrap());
    SOURCES.iter().for_each(|(name, text)| _ = dir.write(&format!("app/{name}"), text));
    let canary = dir.path().join("canary");
    symlink(dir.write("canary/file", "original"), canary.join("link")).unwrap();
    let compose = COMPOSE.replace("IMAGE", &programs.image());
    dir.write("compose.yaml", compose.replace("PYTHON", &programs.python));
    dir.write(".env", "FROM_FILE=dotenv\n");
    dir.write("store.toml", STORE);
    let before = snapshot(&canary);
    let schedule = "at 300ms kill db-2 for 100ms; at 1200ms power-loss db-1 for 100ms";
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", prefix, "sh"]).arg(&programs.rashomon);
    command.args(["test", "--store", store, "--workload", "set", "--schedule", schedule]);
    command.args("--time-limit 3s --rate 60 --concurrency 3 --seed 1".split(' '));
    let output = dir.spawn(command.env("HOME", dir.path()).env("HOST_VARIABLE", "1")).finish();
    assert_eq!(snapshot(&canary), before, "{}", output.full_output());
    (output, dir)
}

#[test]
#[ignore = "slow tier"]
fn services_run_as_in_docker_and_leave_the_mounted_files_unchanged() {
    let Some(programs) = Programs::shared() else { return };
    if !rashomon_prerequisite::has(&[Need::UserIds]) {
        return;
    }
    for prefix in [r#"exec "$@""#, AS_NOBODY, &format!("{WITH_IDS} {AS_NOBODY}")] {
        let (output, dir) = run(&programs, prefix, "store.toml");
        let text = format!("{prefix}\n{}", output.full_output());
        // On a busy machine, the store may not recover in time to give evidence.
        assert!(matches!(output.code(), Some(0 | 3)), "{text}");
        for words in ["db-1 lost power", "setup by prepare"] {
            assert!(text.contains(words), "{words}: {text}");
        }
        assert!(!text.contains("did not cover") && !text.contains("began although"), "{text}");
        let log =
            |name| fs::read_to_string(dir.latest_run().join(format!("nodes/{name}/log"))).unwrap();
        assert_eq!(log("probe"), SEEN, "{text}");
        assert_eq!(log("db-1").matches("node runs as 999").count(), 2, "{}", log("db-1"));
    }
    let (output, _dir) = run(&programs, AS_NOBODY, "store.toml:bug=lost-write");
    assert_eq!(output.code(), Some(1), "{}", output.full_output());
}

#[test]
#[ignore = "slow tier"]
fn roles_get_variables_mounts_and_host_names_with_or_without_an_image() {
    let Some(programs) = Programs::shared() else { return };
    let script = "echo $A $B $(cat /etc/new/file /proc/sys/kernel/hostname) {hostname}; echo x >/etc/new/file";
    let image = format!("image = {:?}", programs.image());
    for keys in [
        format!("start = \"sh -c '{script}'\""),
        format!("{image}\nstart = \"sh -c '{script}'\""),
        format!("{image}\ncommand = ['sh', '-c', '{script}']"),
    ] {
        let dir = programs.directory.sibling();
        dir.write("file", "mounted\n");
        let common = "confine = true\nhost_names = true\nenv = { A = 'a', B = 'b' }\nread.request = 'GET /'\nwrite.request = 'PUT /'";
        let role =
            "name = 'db'\nnames = ['own']\nenv.B = '{node}'\nmounts = ['file:/etc/new/file']";
        dir.write("store.toml", format!("{common}\n[[roles]]\n{role}\n{keys}"));
        let mut command = Command::new(&programs.rashomon);
        command
            .args(["test", "--store", "store.toml", "--nemesis", "none"])
            .env("HOME", dir.path());
        let output = dir.spawn(&mut command).finish();
        assert!(output.stderr.contains("a n1 mounted own own"), "{keys}\n{}", output.full_output());
        assert_eq!(fs::read_to_string(dir.path().join("file")).unwrap(), "mounted\n");
    }
}

#[test]
fn a_compose_file_alone_runs_the_template_inside_its_service() {
    let Some(programs) = Programs::shared() else { return };
    let compose = r#"
services:
  db: {image: IMAGE, entrypoint: [sleep, "1000"]}
  tests:
    image: IMAGE
    environment: {EXPECTED: "${expected}"}
    volumes: [./main:/opt/antithesis/test/v1/main]
    entrypoint:
      - sh
      - -c
      - |
        echo '{"antithesis_setup":{"status":"complete"}}' >>$$ANTITHESIS_OUTPUT_DIR/sdk.jsonl
        exec sleep 1000
"#;
    let dir = programs.directory.sibling();
    dir.write("compose.yaml", compose.replace("IMAGE", &programs.image()));
    fs::create_dir(dir.path().join("main")).unwrap();
    let check = r#"#!/bin/sh
test -e "$EXPECTED" || exit
echo '{"antithesis_assert":{"hit":true,"must_hit":true,"assert_type":"always","display_type":"Always","message":"found","id":"found","condition":true}}' >>"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
"#;
    let script = dir.write("main/eventually_check", check);
    fs::set_permissions(script, fs::Permissions::from_mode(0o755)).unwrap();
    // Only the image has `/entry`, and only this machine has the binary.
    let binary = programs.rashomon.to_str().unwrap();
    for (path, options, code) in [("/entry", &[][..], 0), (binary, &["--commands", "main"], 1)] {
        let mut command = Command::new(binary);
        command.args(["test", "--store", &format!("compose.yaml:expected={path}")]).args(options);
        command.args(["--time-limit", "1s", "--schedule", "at 100ms kill db for 100ms"]);
        let run = dir.spawn(command.env("HOME", dir.path())).finish();
        assert_eq!(run.code(), Some(code), "{}", run.full_output());
        assert!(!run.stderr.contains("starting anyway"), "{}", run.full_output());
    }
}
