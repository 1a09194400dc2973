//! Nodes cannot write outside the run, whatever their configuration says.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::support::{CommandOutput, Need, TestDir};

/// A directory that stands in for the files of a production server, and must not change.
struct Canary {
    directory: tempfile::TempDir,
    before: Contents,
}

type Contents = BTreeMap<PathBuf, (SystemTime, Vec<u8>)>;

impl Canary {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        for name in [
            "data/dump.rdb",
            "data/ibdata1",
            "log/bin.000001",
            "log/bin.index",
            "log/server.log",
            "log/slow.log",
            "redo/ib_logfile0",
            "run/server.pid",
        ] {
            let file = directory.path().join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, format!("{}/log/bin.000001\n", directory.path().display())).unwrap();
        }
        Canary { before: contents(directory.path()), directory }
    }

    /// Replaces every `@` by the canary's path.
    fn expand(&self, text: &str) -> String {
        text.replace('@', self.directory.path().to_str().unwrap())
    }

    #[track_caller]
    fn assert_unchanged(&self) {
        assert_eq!(contents(self.directory.path()), self.before);
    }
}

fn contents(path: &Path) -> Contents {
    let modified = fs::metadata(path).unwrap().modified().unwrap();
    let mut all = Contents::from([(path.into(), (modified, fs::read(path).unwrap_or_default()))]);
    for entry in fs::read_dir(path).into_iter().flatten() {
        all.extend(contents(&entry.unwrap().path()));
    }
    all
}

/// Runs `store` and asserts that the canary is unchanged. In `config` and `included`, `@` is
/// replaced by the canary's path. `included` is written to `included.conf`.
fn assert_confined(store: &str, workload: &str, config: &str, included: &str) {
    let Some(dir) = TestDir::for_database(store) else { return };
    let canary = Canary::new();
    // A long file name must not lengthen the server's socket path, which is limited to 107 bytes.
    let name = "a-configuration-with-a-name-that-is-longer-than-most-are.conf";
    dir.write(name, canary.expand(config));
    dir.write("included.conf", canary.expand(included));
    let schedule = "at 1s kill n1; at 1.1s restart";
    let arguments = ["--config", name, "--workload", workload, "--schedule", schedule];
    let arguments = [&arguments[..], &["--time-limit", "3s", "--rate", "30"]].concat();
    let run = dir.test_database(store, &arguments);
    canary.assert_unchanged();
    // On a loaded machine, too few operations may succeed for a verdict.
    assert!(matches!(run.code(), Some(0 | 3)), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn etcd_cannot_write_outside_the_run() {
    let config = "data-dir: @/data\nwal-dir: @/redo\nlog-outputs: [@/log/server.log]\n\
        client-transport-security:\n  cert-file: @/a\n\n# The key\n  key-file: @/b\n";
    assert_confined("etcd", "register", config, "");
}

#[test]
#[ignore = "slow tier"]
fn galera_cannot_write_outside_the_run() {
    let config = "[mysqld]\nuser = mysql\ndatadir = @/data\npid-file = @/run/server.pid\n\
        socket = @/run/socket\ntmpdir = @/tmp\nlog_error = @/log/server.log\nslow_query_log = 1\n\
        slow_query_log_file = @/log/slow.log\ngeneral_log = 1\ngeneral_log_file = @/new/general.log\n\
        innodb_log_group_home_dir = @/redo\ninnodb_data_home_dir = @/data\n\
        innodb_undo_directory = @/undo\naria_log_dir_path = @/aria\nwsrep_data_home_dir = @/wsrep\n\
        innodb_log_file_size = 16M\nwsrep_provider_options = \"gcache.size=16M;gcache.dir=@/cache;socket.ssl_key=@/key\"\n\
        !include included.conf\n";
    let included = "[mysqld]\nlog_bin = @/log/bin\nlog_bin_index = @/log/bin.index\n";
    assert_confined("galera", "set", config, included);
}

#[test]
#[ignore = "slow tier"]
fn nats_cannot_write_outside_the_run() {
    let config = "pid_file: @/run/server.pid\nports_file_dir: @/run\ninclude ./included.conf\n";
    let included = "log_file: \"@/log/server.log\"\njetstream {\n  store_dir: \"@/data\"\n}\n";
    assert_confined("nats", "set", config, included);
}

#[test]
#[ignore = "slow tier"]
fn patroni_cannot_write_outside_the_run() {
    let config = "log:\n  dir: @/log\npostgresql:\n  data_dir: @/data\n  config_dir: @/data\n  \
        pgpass: @/run/pgpass\n  basebackup:\n    waldir: @/redo\n  parameters:\n    \
        external_pid_file: @/run/server.pid\n    unix_socket_directories: @/run\n    \
        log_directory: @/log\n    logging_collector: on\n";
    assert_confined("patroni:synchronous_mode=on", "set", config, "");
}

#[test]
#[ignore = "slow tier"]
fn postgres_cannot_write_outside_the_run() {
    let config = "data_directory = '@/data'\nhba_file = '@/data/pg_hba.conf'\n\
        external_pid_file = '@/run/server.pid'\nlc_time = 'xx_XX.utf8'\ninclude 'included.conf'\n";
    let included = "unix_socket_directories = '@/run'\nlogging_collector = on\nlog_directory = '@/log'\n\
        archive_mode = on\narchive_command = 'cp %p @/redo/%f'\n";
    assert_confined("postgres", "register", config, included);
}

#[test]
#[ignore = "slow tier"]
fn rabbitmq_cannot_write_outside_the_run() {
    let config = "log.dir = @/log\nlog.file = @/log/server.log\nraft.data_dir = @/data\n";
    assert_confined("rabbitmq", "queue", config, "");
}

#[test]
#[ignore = "slow tier"]
fn redis_cannot_write_outside_the_run() {
    let config = "dir @/data\npidfile @/run/server.pid\nappendonly yes\ninclude included.conf\n";
    let included = "logfile @/log/server.log\nunixsocket @/run/socket\nrequirepass secret\n\
        cluster-config-file @/data/nodes.conf\n";
    assert_confined("redis", "set", config, included);
    assert_confined("redis-cluster", "set", config, included);
}

#[test]
#[ignore = "slow tier"]
fn zookeeper_cannot_write_outside_the_run() {
    let config = "tickTime=1000\ninitLimit=10\nsyncLimit=5\ndataDir=@/data\ndataLogDir=@/redo\n";
    assert_confined("zookeeper", "set", config, "");
}

/// Runs the example store with `settings`, and returns the run and the nodes' logs. A node runs
/// `script` before every start, and n2 restarts after `fault`.
fn run_script(
    dir: &TestDir,
    settings: &str,
    fault: &str,
    script: &str,
) -> (CommandOutput, [String; 3]) {
    dir.rashomon(&["init", "store.toml", "store.py"]);
    let file = fs::read_to_string(dir.path().join("store.toml")).unwrap();
    let file = file.replace("python3 store.py", "sh start.sh {node} {data} python3 store.py");
    dir.write("store.toml", format!("{settings}\n{file}"));
    dir.write("start.sh", format!("node=$1 data=$2\n{script}\nshift 2\nexec \"$@\"\n"));
    let schedule = format!("at 0.5s {fault} n2; at 0.6s restart");
    let arguments = ["--schedule", &schedule, "--time-limit", "2s"];
    let run = dir.test_database("store.toml", &arguments);
    let log =
        |node| fs::read_to_string(dir.latest_run().join(format!("nodes/{node}/log"))).unwrap();
    (run, ["n1", "n2", "n3"].map(log))
}

#[test]
fn a_confined_node_cannot_change_a_file_by_any_path() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    let canary = Canary::new();
    std::os::unix::fs::symlink(canary.expand("@/log"), dir.path().join("link")).unwrap();
    let script = canary.expand(
        "exec 3>&2 2>$data/errors; mount -o remount,bind,rw @\n\
         for log in @/log link /proc/1/root@/log /proc/$PPID/root@/log; do\n\
           touch $log/new; echo x | tee -a $log/slow.log; chmod 0 $log; rm $log/bin.index\n\
         done\n\
         echo x | tee -a store.py; rm store.toml\n\
         exec 2>&3; echo denied: $(grep -c 'Read-only file system' $data/errors)\n\
         echo devices: $(find /dev -type b)\n\
         echo read: $(cat @/log/bin.index)",
    );
    // Prefer a power loss to a kill where possible. In a run with power losses the nodes
    // run as the machine's real root, which is the harder case to confine.
    let users = fs::read_to_string("/proc/self/uid_map").unwrap();
    let has_disks = users.contains("4294967295") && fs::File::open("/dev/loop-control").is_ok();
    let fault =
        if has_disks && rustix::process::geteuid().is_root() { "power-loss" } else { "kill" };
    let (run, logs) = run_script(&dir, "", fault, &script);
    canary.assert_unchanged();
    assert!(dir.path().join("store.toml").exists(), "{}", run.full_output());
    assert!(!fs::read_to_string(dir.path().join("store.py")).unwrap().ends_with("\nx\n"));
    for log in logs {
        assert!(!log.contains("denied: 0") && log.contains("devices:\n"), "{log}");
        assert!(log.contains(&canary.expand("read: @/log/bin.000001")), "{log}");
    }
}

#[test]
#[ignore = "slow tier"]
fn private_files_belong_to_one_node_and_survive_its_restart() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    let canary = Canary::new();
    let name = canary.directory.path().file_name().unwrap().to_str().unwrap();
    let (top, temporary) = (format!("/{name}/a"), format!("/tmp/{name}-"));
    let settings = format!("private_directories = ['@/data', '@/a/b', '{top}']");
    let prefixes = format!("$data/ ./ /run/ /var/tmp/{name}- {temporary} @/data/ @/a/b/ {top}/");
    let script = format!(
        "echo before: $(ls @/data)\n\
         for prefix in {prefixes}; do echo $node >> ${{prefix}}file; echo has: $(cat ${{prefix}}file); done"
    );
    let (run, logs) = run_script(&dir, &canary.expand(&settings), "kill", &canary.expand(&script));
    canary.assert_unchanged();
    for path in [PathBuf::from(top), format!("{temporary}file").into(), dir.path().join("file")] {
        assert!(!path.exists(), "{}", path.display());
    }
    let count = |log: &str, line: &str| log.lines().filter(|it| *it == line).count();
    assert_eq!(count(&logs[0], "has: n1"), 8, "{}\n{}", logs[0], run.full_output());
    assert_eq!([count(&logs[1], "has: n2"), count(&logs[1], "has: n2 n2")], [8, 8], "{}", logs[1]);
    assert_eq!(count(&logs[1], "before:"), 1, "{}", logs[1]);
    // The final step may restart n2 once more, and the run does not wait for that script.
    let most = 1 + usize::from(run.full_output().contains("succeeds without n2"));
    assert!((1..=most).contains(&count(&logs[1], "before: file")), "{}", logs[1]);
}

#[test]
fn invalid_confinement_settings_are_explained() {
    let dir = TestDir::new();
    let read = "[read]\nrequest = 'GET /{key}'\n";
    for (settings, expected) in [
        (format!("confine = false\nprivate_directories = ['a']\n{read}"), "that are confined"),
        (format!("private_directories = ['.']\n{read}"), "plain paths"),
        (format!("private_directories = ['~/a']\n{read}"), "plain paths"),
        (format!("{read}confine = true"), "move it above the first `[table]`"),
    ] {
        dir.write("store.toml", format!("start = './store'\n{settings}"));
        let run = dir.rashomon(&["test", "--store", "store.toml"]);
        assert!(run.code() == Some(2) && run.stderr.contains(expected), "{}", run.full_output());
    }
}

#[test]
fn a_missing_include_is_reported_with_its_line() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    dir.write("redis.conf", "appendonly yes\ninclude missing.conf\n");
    let run = dir.rashomon(&[
        "test",
        "--store",
        "redis",
        "--binary",
        "/bin/sh",
        "--config",
        "redis.conf",
    ]);
    assert_eq!(run.code(), Some(4), "{}", run.full_output());
    let expected = ["redis.conf", "line 2 includes", "missing.conf"];
    assert!(expected.iter().all(|text| run.stderr.contains(text)), "{}", run.full_output());
}
