//! A verdict is about the store, not about the machine: in every environment, a correct store is
//! never a violation, and a store with stale reads is never valid.

mod deadlines;
mod limits;
mod localhost;
mod loopback;
mod variables;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::sync::Mutex;

use crate::support::{CommandOutput, Need, TestDir};

/// Declares one test for each environment: its name, its setting, and the shell script that runs
/// `"$@"` in it.
macro_rules! environments {
    ($($(#[$tier:meta])* $name:ident: $setting:ident, $script:expr;)*) => {
        $(
            #[test]
            $(#[$tier])*
            fn $name() {
                test_every_store(Setting::$setting, $script);
            }
        )*
    };
}

environments! {
    #[ignore = "slow tier"] colour_terminal: Terminal, r#""$@""#;
    #[ignore = "slow tier"] few_open_files: ManyClients, r#"ulimit -Sn 64; "$@""#;
    #[ignore = "slow tier"] low_hard_limit_of_open_files: TooFewFiles, r#"ulimit -n 48; "$@""#;
    #[ignore = "slow tier"] company_proxy: Ordinary, r#"private_network env http_proxy=http://127.0.0.1:9 HTTP_PROXY=http://127.0.0.1:9 no_proxy=localhost "$@""#;
    #[ignore = "slow tier"] suspended: Ordinary, r#"sh suspend.sh 11 "$@""#;
    #[ignore = "slow tier"] programs_under_run: Ordinary, r#"private_run 'n=0; for d in $(echo "$PATH" | tr : " "); do n=$((n + 1)); ln -s "$d" /run/sw$n; p=$p:/run/sw$n; done; PATH=${p#:}' "$@""#;
    #[ignore = "slow tier"] project_under_run: Ordinary, r#"private_run 'mkdir -p /run/media/disk; mount --bind . /run/media/disk; cd /run/media/disk' "$@""#;
    #[ignore = "slow tier"] container: Ordinary, r#"python3 no_namespaces.py "$@""#;
    #[ignore = "slow tier"] busy: Busy, r#"for _ in $(seq 30); do while kill -0 $$; do :; done >/dev/null 2>&1 & done; exec "$@""#;
    #[ignore = "slow tier"] suspended_during_workload: Ordinary, r#"AFTER=invoke sh suspend.sh 11 "$@""#;
    #[ignore = "slow tier"] every_proxy_variable: Ordinary, r#"p=http://127.0.0.1:9; private_network env http_proxy=$p HTTPS_PROXY=$p https_proxy=$p ALL_PROXY=$p all_proxy=$p "$@""#;
    #[ignore = "slow tier"] odd_directory: Ordinary, r#"enter "a b'c\"d,e=f:é"; "$@""#;
    #[ignore = "slow tier"] deep_directory: Ordinary, r#"enter "$(seq -s / 100000 100040)"; "$@""#;
    #[ignore = "slow tier"] linked_directory: Ordinary, r#"mkdir real; ln -s real link; enter link; "$@""#;
    #[ignore = "slow tier"] no_home: Ordinary, r#"unset HOME; "$@""#;
    #[ignore = "slow tier"] missing_home: Ordinary, r#"HOME=/nonexistent "$@""#;
    #[ignore = "slow tier"] unknown_user: Ordinary, r#"unshare --user --map-user=54321 --map-group=54321 "$@""#;
    #[ignore = "slow tier"] linked_tmpdir: Ordinary, r#"mkdir t; ln -s t link; TMPDIR=$PWD/link "$@""#;
    #[ignore = "slow tier"] odd_tmpdir: Ordinary, r#"mkdir "t é"; TMPDIR="$PWD/t é/" "$@""#;
    #[ignore = "slow tier"] deep_tmpdir: Ordinary, r#"t=$PWD/$(seq -s / 100000 100020); mkdir -p "$t"; TMPDIR=$t "$@""#;
    #[ignore = "slow tier"] tmpdir_without_programs: Ordinary, r#"private_run 'mkdir /run/t; mount -t tmpfs -o noexec tmpfs /run/t; export TMPDIR=/run/t' "$@""#;
    #[ignore = "slow tier"] one_core: Ordinary, r#"taskset -c "$(taskset -cp $$ | sed 's/.*[ ,-]//')" "$@""#;
    #[ignore = "slow tier"] private_umask: Ordinary, r#"umask 077; "$@""#;
    #[ignore = "slow tier"] plain_locale: Ordinary, r#"LANG=C LC_ALL=C TERM=dumb "$@""#;
    #[ignore = "slow tier"] no_ipv6: Ordinary, r#"private_network sh -c 'echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6; exec "$@"' sh "$@""#;
    #[ignore = "slow tier"] first_process: Ordinary, r#"unshare --user --map-root-user --pid --fork --mount-proc "$@""#;
}

/// The shell functions that the environments use.
const FUNCTIONS: &str = r#"
private_network() { unshare --user --map-root-user --net sh -ec 'PATH=$PATH:/usr/sbin ip link set lo up; exec "$@"' sh "$@"; }
private_run() { set_up=$1; shift; unshare --user --map-root-user --mount sh -ec "mount -t tmpfs tmpfs /run; $set_up; exec \"\$@\"" sh "$@"; }
enter() { mkdir -p "$1" && cp ./*.py ./*.toml "$1" && cd "$1" || exit; }
"#;

/// How the stores are run in an environment.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Setting {
    Ordinary,
    Terminal,
    /// With the lock on [`CPUS`].
    Busy,
    /// With more clients than the soft limit of open files allows.
    ManyClients,
    /// With more clients than the hard limit allows, so that no run can succeed.
    TooFewFiles,
}

/// The options for each kind of store: for the correct one, and for the one with stale reads.
const STORES: [(&str, &str); 4] = [
    ("--store raft", "--store eventual --expect linearizable --schedule 'at 0s cut n2 | rest'"),
    ("--store http.toml", "--store http-stale.toml --nemesis none"),
    ("--store program.toml", "--store program-stale.toml --nemesis none"),
    (
        "--store etcd",
        "--store etcd:reads=serializable --expect linearizable --schedule 'at 1s cut follower | rest'",
    ),
];
/// Leaves a node to recover after the workload.
const CORRECT: &str = "--time-limit 2s --schedule 'at 1s kill n2' --recovery-timeout 10s";
const STALE: &str = "--until-violation --time-limit 2m";

/// What Rashomon and etcd say about the hard limit of open files.
const LIMIT_MESSAGES: [&str; 2] = ["(`ulimit -n` is 48)", "file descriptor limit[48]"];

/// Keeps the test that makes the machine busy apart from those that need it to be calm.
static CPUS: Mutex<()> = Mutex::new(());

const HTTP: &str = r#"
read = { request = "GET /{key}", nil = ["200 = null"] }
write = { request = "PUT /{key}", body = "{value}" }
"#;
const PROGRAM: &str = r#"
client = "python3 client.py {address}"
operations = { read = {}, write = {} }
"#;

/// Returns a directory with the programs of these tests, or `None` if a need is not met.
fn directory(further_needs: &[Need]) -> Option<TestDir> {
    let dir = TestDir::with(&[&[Need::Sandbox, Need::Python], further_needs].concat())?;
    dir.write("node.py", include_str!("node.py"));
    dir.write("client.py", include_str!("client.py"));
    dir.write("no_namespaces.py", include_str!("no_namespaces.py"));
    dir.write("suspend.sh", include_str!("suspend.sh"));
    for (name, access) in [("http", HTTP), ("program", PROGRAM)] {
        write_store(&dir, name, "", access);
        write_store(&dir, &format!("{name}-stale"), "stale", access);
    }
    Some(dir)
}

fn write_store(dir: &TestDir, name: &str, mode: &str, access: &str) {
    let start = format!("start = 'python3 node.py {{address}} {{nodes}} {{data}} {mode}'");
    dir.write(&format!("{name}.toml"), start + access);
}

fn write_maelstrom_node(dir: &TestDir) {
    let node = format!("#!{}\n{}", dir.python(), include_str!("../nodes/node.py"));
    fs::set_permissions(dir.write("m.py", node), PermissionsExt::from_mode(0o755)).unwrap();
}

/// Returns a command that runs `script`, with `rashomon` and its `arguments` as `"$@"`.
fn command(script: &str, arguments: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("{FUNCTIONS}{script}"), "sh", env!("CARGO_BIN_EXE_rashomon")]);
    command.args(shlex::split(arguments).expect("a command line"));
    command
}

fn run(dir: &TestDir, script: &str, arguments: &str) -> CommandOutput {
    dir.spawn(&mut command(script, arguments)).finish()
}

fn test_every_store(setting: Setting, script: &str) {
    let _cpus = (setting == Setting::Busy).then(|| CPUS.lock());
    let has_many_clients = matches!(setting, Setting::ManyClients | Setting::TooFewFiles);
    for (correct, stale) in STORES {
        let clients = match (has_many_clients, correct.contains("program")) {
            (false, _) => 4,
            // Each program has three pipes.
            (true, true) => 16,
            (true, false) => 64,
        };
        for (store, options, is_correct) in [(correct, CORRECT, true), (stale, STALE, false)] {
            let Some(dir) = directory(&[Need::Database("etcd")]) else { return };
            let arguments =
                format!("test {store} {options} --nodes 3 --rate 50 --concurrency {clients}");
            let run = match setting {
                Setting::Terminal => dir.run_on_terminal(command(script, &arguments), 80),
                _ => run(&dir, script, &arguments),
            };
            let output = format!("{arguments}: {}", run.full_output());
            assert!(!output.contains("u{1b}"), "{output}");
            // A machine that is busy with other tests can leave a run without evidence.
            let is_expected = match (run.code(), setting == Setting::TooFewFiles) {
                (Some(0), _) => is_correct,
                (Some(1), _) => !is_correct && !output.contains("did not recover"),
                (Some(3), false) => output.contains("the machine was"),
                (Some(4), true) => {
                    LIMIT_MESSAGES.iter().any(|message| run.stderr.contains(message))
                }
                _ => false,
            };
            assert!(is_expected, "{output}");
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn the_sandbox_shows_a_project_under_run_but_no_sockets_beside_it() {
    let Some(dir) = directory(&[]) else { return };
    let set_up = "mkdir -p /run/user/1/disk/project /run/service; mount --bind . /run/user/1/disk/project; \
        mkdir -p /run/user/2/agent; ln -s .. /run/host; PATH=$PATH:/run/../usr/bin; \
        touch /run/user/1/disk/neighbour; for s in /run/user/1/bus /run/user/2/agent/s /run/service/socket; do \
        python3 -c \"import socket; socket.socket(socket.AF_UNIX).bind(\\\"$s\\\")\"; done; \
        cd /run/user/1/disk/project";
    let checks = "test -e ../neighbour && ! test -e /run/user/1/bus && ! test -e /run/user/2 && ! test -e /run/host/run/service && test -L /run/host";
    for (confine, may_write) in [(false, ""), (true, "!")] {
        let start = format!(
            "start = '{checks} && {may_write} touch ../neighbour 2>/dev/null && python3 node.py {{address}} {{nodes}} {{data}}'"
        );
        dir.write("s.toml", format!("{start}\nconfine = {confine}{HTTP}"));
        let arguments = "test --store s.toml --nodes 1 --nemesis none --time-limit 1s --rate 50";
        let run = run(&dir, &format!(r#"private_run '{set_up}' "$@""#), arguments);
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
        assert!(dir.latest_run().join("report.html").is_file());
    }
}
