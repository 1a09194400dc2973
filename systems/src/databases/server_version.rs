//! Records the version of a built-in database, and the commands that start its nodes.
//!
//! Most servers log their version when they start, and reading that costs nothing. A binary is run
//! with `--version` only if the log lacks it.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_nemesis::internal::os::runner;
use regex::Regex;
use tokio::process::Command;

use crate::settings::binary::VERSION_TIMEOUT;

/// Number of bytes that are searched at the start of the first node's log.
const LOG_BYTES: u64 = 256 << 10;
/// Matches a version. It follows the prefixes in a [`Component`].
const VERSION: &str = r"([0-9]+\.[0-9][0-9A-Za-z.+~]*(?:-[0-9A-Za-z.+~]+)*)";

/// A server or library, and the text before its version.
struct Component {
    title: &'static str,
    /// A regular expression for the log and the output of `--version`.
    prefix: &'static str,
    /// Whether the database's binary prints this version for `--version`, and then exits.
    has_flag: bool,
}

const fn binary(title: &'static str, prefix: &'static str) -> Component {
    Component { title, prefix, has_flag: true }
}

const fn logged(title: &'static str, prefix: &'static str) -> Component {
    Component { title, prefix, has_flag: false }
}

const REDIS: &[Component] = &[binary("Redis", "Redis version=|Redis server v=")];

/// The components of each database, by its name in the registry.
const DATABASES: [(&str, &[Component]); 9] = [
    ("etcd", &[binary("etcd", r#"etcd Version: |"etcd-version":""#)]),
    ("nats", &[binary("NATS Server", r"\[INF\]\s+Version:\s+|nats-server:? (?:version |v)")]),
    ("postgres", &[binary("PostgreSQL", r"starting PostgreSQL |\(PostgreSQL\) ")]),
    ("patroni", &[binary("Patroni", r"\Apatroni "), logged("PostgreSQL", "starting PostgreSQL ")]),
    (
        "galera",
        &[
            binary("MariaDB", r"Starting MariaDB |Version: '|\sVer "),
            logged("Galera", r"wsrep_load\(\): Galera "),
        ],
    ),
    ("rabbitmq", &[logged("RabbitMQ", "Starting RabbitMQ "), logged("Erlang", " on Erlang ")]),
    ("redis", REDIS),
    ("redis-cluster", REDIS),
    (
        "zookeeper",
        &[
            logged("ZooKeeper", r"environment:zookeeper\.version="),
            logged("Java", r"environment:java\.version="),
        ],
    ),
];

impl Component {
    fn find(&self, text: &str) -> Option<String> {
        let pattern = Regex::new(&format!("(?:{}){VERSION}", self.prefix));
        let version = pattern.expect("the pattern is valid").captures(text)?.get(1)?.as_str();
        Some(format!("{} {version}", self.title))
    }

    async fn ask(&self, program: &Path) -> Option<String> {
        self.has_flag.then_some(())?;
        let output =
            runner::run(Command::new(program).arg("--version"), VERSION_TIMEOUT).await.ok()?;
        self.find(&String::from_utf8_lossy(&output))
    }
}

fn components(store: &str) -> &'static [Component] {
    let name = store.split(':').next();
    DATABASES.iter().find(|it| Some(it.0) == name).map_or(&[], |it| it.1)
}

/// Records the versions of `store`, whose nodes have started in `run`. The first of the `programs`
/// is its binary, and the second that of an upgrade.
pub(crate) async fn note_versions(store: &str, programs: &[PathBuf], run: &RunDir) {
    let Some(server) = components(store).first() else { return };
    let mut log = Vec::new();
    // Without a log, the binary is asked.
    let _ =
        File::open(run.node("n1").join("log")).map(|it| it.take(LOG_BYTES).read_to_end(&mut log));
    let log = String::from_utf8_lossy(&log);
    for component in components(store) {
        let version = match (component.find(&log), programs.first()) {
            (None, Some(program)) => component.ask(program).await,
            (version, _) => version,
        };
        version.into_iter().for_each(transcript::note_version);
    }
    if let Some(upgrade) = programs.get(1)
        && let Some(version) = server.ask(upgrade).await
    {
        transcript::note_version(format_args!("upgraded to {version}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::FEATURES;

    #[test]
    fn every_database_has_its_version_found_in_logs_and_in_the_output_of_its_binary() {
        let cases = [
            ("etcd", "I | etcdmain: etcd Version: 3.4.23\nGo Version: go1.19", "etcd 3.4.23"),
            ("etcd:reads=serializable", r#"{"etcd-version":"3.6.0-rc.1","go"#, "etcd 3.6.0-rc.1"),
            ("nats", "[33] 10:37:46.945661 [INF]   Version:  2.9.10", "NATS Server 2.9.10"),
            ("nats", "nats-server: v2.10.17-RC.1", "NATS Server 2.10.17-RC.1"),
            ("postgres", "LOG:  starting PostgreSQL 15.18 (Debian 15.18-0)", "PostgreSQL 15.18"),
            ("postgres", "postgres (PostgreSQL) 9.6.24", "PostgreSQL 9.6.24"),
            ("patroni", "patroni 3.0.2\n", "Patroni 3.0.2"),
            ("patroni", "LOG:  starting PostgreSQL 15.18 on x86_64", "PostgreSQL 15.18"),
            ("galera", "/10.5/mariadbd  Ver 10.5.8-MariaDB for Linux", "MariaDB 10.5.8-MariaDB"),
            (
                "galera",
                "Starting MariaDB 10.11.6-MariaDB-0+deb12u1 source\nwsrep_load(): Galera 4.18(r1) by",
                "MariaDB 10.11.6-MariaDB-0+deb12u1, Galera 4.18",
            ),
            (
                "rabbitmq",
                " Starting RabbitMQ 3.10.8 on Erlang 25.2",
                "RabbitMQ 3.10.8, Erlang 25.2",
            ),
            ("redis", "# Redis version=7.0.15, bits=64", "Redis 7.0.15"),
            ("redis-cluster", "Redis server v=7.0.15 sha=0", "Redis 7.0.15"),
            ("zookeeper", "environment:zookeeper.version=3.8.0-${id}, built", "ZooKeeper 3.8.0"),
            ("etcd.toml", "etcd Version: 3.4.23", ""),
        ];
        for (store, text, expected) in cases {
            let found: Vec<_> = components(store).iter().filter_map(|it| it.find(text)).collect();
            assert_eq!(found.join(", "), expected, "{text}");
        }
        for (name, _) in FEATURES {
            assert!(cases.iter().any(|case| case.0 == name), "{name}");
        }
    }
}
