//! Tests that a service's processes start, end and crash in a namespace of their own, and that an
//! entry point that restarts itself for ever is detected.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::support::{CommandOutput, Need, TestDir};

/// Builds the OCI layout `image`. `fail` crashes in the way that its argument names.
const BUILD_IMAGE: &str = r#"
mkdir -p root/bin root/etc root/tmp
cat >fail.c <<END
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>
static void again(int number) { signal(number, SIG_DFL); raise(number); }
int main(int count, char **words) {
  if (*words[1] == 'h') signal(SIGBUS, again), kill(getpid(), SIGBUS);
  if (*words[1] == 'a') abort();
  if (*words[1] == 's') *(volatile int *)0 = 0;
}
END
cc -o fail fail.c
for tool in sh cat id setpriv sleep ./fail; do
  path=$(PATH=/usr/bin:/bin; command -v $tool); cp "$path" root/bin/
  cp --parents -L $(ldd "$path" | grep -o '/[^ ]*') root/
done
printf 'root:x:0:0::/root:/bin/sh\napp:x:999:999::/:/bin/sh\n' >root/etc/passwd
echo '#!/bin/sh
[ $(id -u) = 0 ] && exec setpriv --reuid=app "$0" "$@"; exec "$@"' >root/bin/entry
printf '#!/bin/sh\nexec entry "$@"\n' >root/bin/wrapper
chmod +x root/bin/*
tar -C root --owner=0 --group=0 -cf layer.tar .
umoci init --layout image; umoci new --image image:1; umoci raw add-layer --image image:1 layer.tar
umoci config --image image:1 --config.env PATH=/bin; chmod -R a+rX image
"#;

/// A program that takes the only seccomp listener, as an outer container may, and runs its arguments.
const TAKE_LISTENER: &str = r"
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/syscall.h>
#include <unistd.h>
int main(int count, char **words) {
  struct sock_filter allow = BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW);
  struct sock_fprog filter = {1, &allow};
  dup(syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter));
  return execv(words[1], words + 1);
}
";

/// A script that runs its arguments where PID namespaces can be nested only one level deeper. A limit on
/// their number would not do, because the kernel still counts a namespace for a while after its end.
const LEAVE_ONE_LEVEL: &str = r#"
if unshare --pid --fork unshare --pid --fork true 2>/dev/null; then
  exec unshare --pid --fork --kill-child --mount-proc sh nest.sh "$@"
fi
"$@"; exit
"#;

/// The schedule that makes a [`service_that_later_runs`] its script.
const RESTART: &str = "at 100ms kill everyone for 100ms";

/// Returns a service that runs the shell script `script`, and is healthy once `/tmp/up` exists.
fn service(name: &str, script: &str) -> String {
    let health = "healthcheck: {test: [CMD, cat, /tmp/up]}";
    format!("\n  {name}: {{image: ./image, {health}, command: [sh, -c, '{script}']}}")
}

/// Returns a service that runs `script` only when it is restarted.
fn service_that_later_runs(name: &str, script: &str) -> String {
    service(name, &format!("if [ -e /tmp/up ]; then {script}; fi; : >/tmp/up; exec sleep 1000"))
}

struct Project(TestDir);

impl Project {
    fn new() -> Option<Self> {
        let dir = TestDir::with(&[Need::Sandbox, Need::Images, Need::Program("cc")])?;
        let shell = |script| dir.spawn(Command::new("sh").args(["-ec", script])).finish();
        let built = shell(BUILD_IMAGE);
        assert_eq!(built.code(), Some(0), "{}", built.full_output());
        Some(Project(dir))
    }

    /// Tests `services` in a user namespace with one user, after running the shell command `prepare`
    /// there.
    fn test(&self, prepare: &str, services: &str, options: &[&str]) -> CommandOutput {
        let Project(dir) = self;
        dir.write("compose.yaml", format!("services:{services}"));
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "sh", "-ec", &format!("{prepare}\nexec \"$@\""), "sh"]);
        command.arg(env!("CARGO_BIN_EXE_rashomon")).args(["test", "--store", "compose.yaml"]);
        command.args(options).env("XDG_CACHE_HOME", dir.path().join("cache"));
        dir.spawn(&mut command).finish()
    }

    fn log(&self, service: &str) -> String {
        fs::read_to_string(self.0.latest_run().join(format!("nodes/{service}/log"))).unwrap()
    }

    fn write_command(&self, name: &str, script: &str) {
        fs::create_dir_all(self.0.path().join("main")).unwrap();
        let path = self.0.write(&format!("main/{name}"), format!("#!/bin/sh\n{script}\n"));
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
}

#[test]
#[ignore = "slow tier"]
fn a_service_sees_only_its_own_processes() {
    let Some(project) = Project::new() else { return };
    let services = r#"
  first:
    image: ./image
    healthcheck: {test: [CMD, sh, -c, 'cat /tmp/up && cat /proc/1/comm >/proc/1/fd/1']}
    command:
      - sh
      - -c
      - kill $$$$; echo $$$$; trap exit TERM; echo >/tmp/up; sleep 1000 & wait
  second:
    image: ./image
    init: true
    healthcheck: {test: [CMD, cat, /tmp/up]}
    depends_on: {first: {condition: service_healthy}}
    command:
      - sh
      - -c
      - |
        echo $$$$ $$(cat /proc/1/comm)
        case $$(cat /proc/[0-9]*/cmdline 2>&-) in *'sleep'1000*) echo sees the first; esac
        orphan=$$(sh -c 'sleep 0.1 & echo $$!'); while [ -e /proc/$$orphan ]; do sleep 0.05; done
        trap 'echo forwarded; : >/tmp/up; exec sleep 1000' USR1; kill -USR1 1; while :; do sleep 0.05; done
"#;
    let options = ["--time-limit", "1s", "--schedule", "at 100ms stop first for 100ms"];
    let run = project.test("", services, &options);
    // The services make no assertions, so there is no evidence for VALID.
    assert_eq!(run.code(), Some(3), "{}", run.full_output());
    let first = project.log("first");
    assert!(first.starts_with("1\nsh\n"), "{first}");
    assert_eq!(project.log("second"), "2 init\nforwarded\n");
}

#[test]
#[ignore = "slow tier"]
fn a_crash_of_process_1_is_reported_with_its_signal() {
    let Some(project) = Project::new() else { return };
    let crashes = [
        ("abort", "exec fail abort", "SIGABRT"),
        ("fault", "exec fail segfault", "SIGSEGV"),
        ("handler", "exec fail handler", "SIGBUS"),
        ("shell", "kill -ILL $$$$", "SIGILL"),
    ];
    let services = crashes.map(|(name, script, _)| service_that_later_runs(name, script)).concat();
    let traced = cfg!(target_arch = "x86_64").then(|| format!("list crash-points; {RESTART}"));
    for schedule in [RESTART].into_iter().chain(traced.as_deref()) {
        let options = ["--time-limit", "2s", "--recovery-timeout", "1s", "--schedule", schedule];
        let run = project.test("", &services, &options);
        assert_eq!(run.code(), Some(1), "{}", run.full_output());
        let history = fs::read_to_string(project.0.latest_run().join("history.jsonl")).unwrap();
        for (name, _, signal) in crashes {
            let is_report = |line: &str| line.contains("crashed with") && line.contains(signal);
            assert!(history.lines().any(is_report), "{name}, {schedule}: {history}");
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn a_command_inside_a_service_joins_its_namespace_and_ends_with_it() {
    let Some(project) = Project::new() else { return };
    project.write_command("parallel_driver_wait", "exec sleep 1000");
    project.write_command("eventually_check", "test $(cat /proc/1/comm) = sh -a -e /proc/$$");
    let services = r#"
  db:
    image: ./image
    volumes: [./main:/opt/antithesis/test/v1/main]
    command:
      - sh
      - -c
      - |
        echo '{"antithesis_setup":{"status":"complete"}}' >>$$ANTITHESIS_OUTPUT_DIR/sdk.jsonl
        trap exit TERM; sleep 1000 & wait
"#;
    let schedule = "at 300ms kill db for 100ms; at 1s stop db for 100ms";
    let options = ["--time-limit", "2s", "--schedule", schedule];
    let run = project.test("", services, &options);
    assert!(matches!(run.code(), Some(0 | 3)), "{}", run.full_output());
    assert!(run.stdout.contains("1 command passed"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn services_share_a_namespace_if_the_kernel_refuses_new_ones() {
    let Some(project) = Project::new() else { return };
    let services = "\n  db: {image: ./image, command: [sh, -c, 'echo $$$$; exec sleep 1000']}";
    project.0.write("nest.sh", LEAVE_ONE_LEVEL);
    let only_the_sandbox = r#"set -- sh nest.sh "$@""#;
    let options = ["-v", "--time-limit", "1s", "--schedule", "at 100ms stop db for 100ms"];
    let run = project.test(only_the_sandbox, services, &options);
    assert_eq!(run.code(), Some(3), "{}", run.full_output());
    assert!(run.stdout.contains("see each other's processes"), "{}", run.full_output());
    assert!(project.log("db").lines().next().unwrap().parse::<u32>().unwrap() > 1);
}

#[test]
#[ignore = "slow tier"]
fn a_run_without_a_seccomp_listener_has_a_note_and_still_skips_changes_of_user() {
    let Some(project) = Project::new() else { return };
    project.0.write("listen.c", TAKE_LISTENER);
    let prepare = r#"cc -o listen listen.c; set -- ./listen "$@""#;
    let script = "set\"\"priv --reuid=999 id -u; : >/tmp/up; trap exit TERM; sleep 1000 & wait";
    let options = ["-v", "--time-limit", "1s", "--schedule", RESTART];
    let services = service("db", script) + &service("other", script);
    let run = project.test(prepare, &services, &options);
    assert_eq!(run.code(), Some(3), "{}", run.full_output());
    let notes = run.stdout.matches("refuses a seccomp listener").count();
    assert_eq!(notes, 1, "{}", run.full_output());
    assert_eq!(project.log("db").lines().next(), Some("0"));
}

#[test]
#[ignore = "slow tier"]
fn an_entry_point_that_cannot_leave_root_is_started_as_its_user_or_reported() {
    let Some(project) = Project::new() else { return };
    let options = ["--time-limit", "1s", "--schedule", RESTART];
    // The quotes hide the names from the search for the user.
    let many_commands = "for a in 1 2 3 4; do for b in 1 2 3 4; do \
                         set\"\"priv --reuid=999 sleep 0; done; done; id -u";
    let serving = |name, script| service(name, &format!("{script}; : >/tmp/up; exec sleep 1000"));
    let services = serving("wrapped", "wrapper id -u") + &serving("busy", many_commands);
    let run = project.test("", &services, &options);
    assert_eq!(run.code(), Some(3), "{}", run.full_output());
    for (name, user) in [("wrapped", "999"), ("busy", "0")] {
        assert_eq!(project.log(name).lines().next(), Some(user), "{name}");
    }

    let forking = r#"export S="set""priv --reuid=999 sh -c \"\$$S\"; :"; sh -c "$$S""#;
    let options = ["--time-limit", "3s", "--schedule", RESTART];
    for services in [service("db", forking), service_that_later_runs("db", "exec en\"\"try id")] {
        let run = project.test("", &services, &options);
        assert_eq!(run.code(), Some(4), "{}", run.full_output());
        assert!(run.full_output().contains("set `user` to \"999\""), "{}", run.full_output());
    }
}
