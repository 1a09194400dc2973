//! Tests the locally installed PostgreSQL with streaming replication and failover by Patroni. One
//! server is the primary, and the others replicate it. Patroni elects the primary through etcd,
//! which runs on the same nodes.
//!
//! Without `synchronous_mode` "the cluster is allowed to lose some committed transactions". With
//! it, "Patroni will not promote a standby unless it is certain that the standby contains all
//! transactions that may have returned a successful commit status to client"
//! (patroni.readthedocs.io, "Replication modes").

mod client;

use std::ffi::OsString;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::client::{Endpoint, Endpoints};
use rashomon_harness::internal::judge::caveat::{Caveat, Trigger};
use rashomon_harness::internal::run_files::inputs::Inputs;
use rashomon_harness::internal::system::properties::{Hosting, Properties};
use rashomon_harness::internal::system::requirements::Requirements;
use rashomon_harness::internal::system::variation::HuntOptions;
use rashomon_harness::internal::system::variation::Variation;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::internal::inject::processes::process::Launch;
use rashomon_nemesis::internal::os::tool::Tool;
use rashomon_nemesis::{FaultKind, FaultKinds, Node};
use serde_json::{Map, Value as Json, json};

use crate::client::sql::SqlOptions;
use crate::cluster::managed_cluster::database::Database;
use crate::cluster::managed_cluster::{self};
use crate::cluster::monitor::rules::{ExpectedExit, Rules};
use crate::databases::postgres::settings::REPLICATED_TUNING;
use crate::databases::start::start_cluster;
use crate::databases::{etcd, postgres};
use crate::entry::SystemEntry;
use crate::settings::binary;
use crate::settings::binary::{Binary, CommonSettings};
use crate::settings::config_file::Configuration;
use crate::settings::stress_settings::Stress;
use crate::settings::varied_settings::{Setting, Table};

/// The registry entry for Patroni.
pub(crate) const PATRONI: SystemEntry = SystemEntry {
    name: "patroni",
    summary: "PostgreSQL with replication and failover by Patroni (Debian: patroni, etcd-server)",
    settings: "synchronous_mode=off|on, isolation=read-committed|repeatable-read|serializable, \
               snapshots=frequent, statements=varied, connections=short, program=PATH, \
               config=FILE",
    make: |text| Ok(Arc::new(text.parse::<Patroni>()?)),
};

const SERVER_BINARY: Binary = Binary {
    title: "Patroni",
    file: "patroni",
    package: "patroni python3-etcd",
    stresses: &[Stress::Snapshots, Stress::Statements, Stress::Connections],
};

/// The section of the settings that Patroni keeps in etcd.
const DYNAMIC: &str = "dynamic";

/// Patroni's own variable settings (patroni.readthedocs.io, "Dynamic Configuration Settings"). Those
/// of PostgreSQL, and the stress settings, are in [`REPLICATED_TUNING`].
#[rustfmt::skip]
const TUNING: Table = Table {
    binary: &Binary { stresses: &[], ..SERVER_BINARY },
    release: |path| binary::version(path, "patroni "),
    settings: &[&[
        // The lock must outlast `loop_wait` and twice `retry_timeout`.
        Setting::range("ttl", 7, 10, "").section(DYNAMIC).before(3, 2).speeding_up().related(&["loop_wait", "retry_timeout"]),
        Setting::choice("primary_start_timeout", &["0"]).section(DYNAMIC).since(3, 0).related(&["master_start_timeout"]),
        Setting::choice("check_timeline", &["true"]).section(DYNAMIC),
        Setting::choice("failsafe_mode", &["true"]).section(DYNAMIC).since(3, 0),
        Setting::choice("synchronous_mode_strict", &["true"]).section(DYNAMIC),
        Setting::choice("synchronous_node_count", &["2"]).section(DYNAMIC).since(2, 0),
        Setting::range("maximum_lag_on_syncnode", 1, 1 << 20, "").section(DYNAMIC).since(2, 1),
        Setting::choice("use_pg_rewind", &["false"]).section("postgresql"),
    ]],
};

const POSTGRES_PORT: u16 = 5432;
const REST_PORT: u16 = 8008;
/// etcd's client port and peer port.
const ETCD_PORTS: [u16; 2] = [2379, 2380];

/// The minimum lifetime of the leader lock that Patroni accepts, in seconds.
const MIN_TTL_S: u32 = 20;

/// The settings of a Patroni cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Patroni {
    /// Whether a commit waits for a synchronous standby.
    is_synchronous: bool,
    /// The isolation level of the clients' transactions.
    level: &'static str,
    common: CommonSettings,
}

impl FromStr for Patroni {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (level, common) = (postgres::SERIALIZABLE, CommonSettings::default());
        let mut patroni = Patroni { is_synchronous: false, level, common };
        for setting in binary::settings(text) {
            match (setting, postgres::level(setting)) {
                ("synchronous_mode=on", _) => patroni.is_synchronous = true,
                ("synchronous_mode=off", _) => patroni.is_synchronous = false,
                (_, Some(level)) => patroni.level = level,
                _ if patroni.common.parse_setting(setting, &SERVER_BINARY)? => {}
                _ if TUNING.parse(&mut patroni.common, setting)? => {}
                _ if REPLICATED_TUNING.parse(&mut patroni.common, setting)? => {}
                _ => {
                    return Err(format!(
                        "invalid patroni setting {setting:?}; valid settings: synchronous_mode=on|off, \
                         isolation=read-committed|repeatable-read|serializable, {}{}",
                        REPLICATED_TUNING.usage(),
                        TUNING.usage().trim_start_matches(&TUNING.binary.settings())
                    ));
                }
            }
        }
        Ok(patroni)
    }
}

impl Patroni {
    /// Returns the time needed for a failover. The leader's lock expires after `ttl`. A replica
    /// notices within two `loop_wait` intervals, and its promotion takes a few more seconds.
    fn election_time(&self) -> Duration {
        let setting =
            |name, default| u64::from(self.common.configured_number(name).unwrap_or(default));
        let ttl = setting("ttl", MIN_TTL_S).max(MIN_TTL_S.into());
        let ttl = self.common.chosen.number("ttl").unwrap_or(ttl);
        Duration::from_secs(ttl + 2 * setting("loop_wait", 1) + 3)
    }

    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        self.find_binaries().map(|binaries| Some(binaries.patroni))
    }

    fn missing_programs(&self) -> Vec<Tool> {
        let no_settings = CommonSettings::default();
        let postgres = postgres::SERVER_BINARY.missing(&no_settings, postgres::debian_bin_dirs());
        let etcd = etcd::SERVER_BINARY.missing(&no_settings, Vec::new());
        [SERVER_BINARY.missing(&self.common, Vec::new()), postgres, etcd].concat()
    }

    fn variations(&self) -> Vec<Variation> {
        let postgres = self.find_binaries().map(|it| Some(it.postgres_server()));
        let own = TUNING.variations(&self.common, self.program());
        [own, REPLICATED_TUNING.variations(&self.common, postgres)].concat()
    }
}

impl System for Patroni {
    fn name(&self) -> String {
        let own = [
            self.is_synchronous.then(|| "synchronous_mode=on".to_owned()),
            (self.level != postgres::SERIALIZABLE).then(|| format!("isolation={}", self.level)),
        ];
        binary::name_with_settings(
            "patroni",
            own.into_iter().flatten().chain(self.common.settings()),
        )
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (3..=7, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        let mut guarantees = vec![Guarantee::NoValuesFromNowhere];
        if self.is_synchronous {
            // No stronger guarantee holds: an unacknowledged transaction can be read before it is
            // replicated, and then be lost ("transaction changes become visible for other
            // backends", in Patroni's "Replication modes").
            guarantees.extend([Guarantee::NoLostWrites, Guarantee::NoResurrection]);
        }
        Ok(Profile {
            name: self.name(),
            // Pauses and clock faults are not supported for this store.
            faults: FaultKinds(
                [FaultKind::Partition, FaultKind::Link, FaultKind::Kill, FaultKind::Restart].into(),
            ),
            guarantees: Guarantees::only(guarantees, Clocks::PERFECT),
            ..managed_cluster::default_profile()
        })
    }

    fn properties(&self) -> Properties {
        Properties {
            is_selectable: true,
            hosting: Hosting::Sandbox,
            pads_values: true,
            admin_actions: postgres::admin::actions(),
            // Repeated switches remove segments that a disconnected replica still needs, and an
            // operator must then reinitialise the replica.
            unsuited_to_hunts: &["switch-wal"],
            election_time: self.election_time(),
            ..Properties::default()
        }
    }

    fn hunt_options(&self) -> HuntOptions {
        HuntOptions {
            stress_variants: SERVER_BINARY.variants(&self.name()),
            variations: self.variations(),
            ..HuntOptions::default()
        }
    }

    fn requirements(&self) -> Requirements {
        Requirements {
            program: self.program(),
            missing_programs: self.missing_programs(),
            why_needs_namespaces: Some("patroni needs namespaces".into()),
        }
    }

    fn inputs(&self) -> Inputs {
        self.common.inputs(self.program())
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async {
            let http = client::http_client()?;
            let (binaries, config) = (self.find_binaries()?, self.common.configuration()?);
            TUNING.check(&self.common, &binaries.patroni)?;
            REPLICATED_TUNING.check(&self.common, &binaries.postgres_server())?;
            postgres::note_level(self.level);
            let (options, clients) = (SqlOptions::new(&self.common, plan), plan.concurrency);
            let servers =
                PatroniCluster { binaries, patroni: self.clone(), config, http, options, clients };
            let cluster = start_cluster(self, Arc::new(servers), plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// Paths of the binaries that make up a node.
#[derive(Clone, Debug)]
struct Binaries {
    patroni: PathBuf,
    etcd: PathBuf,
    /// The directory of PostgreSQL's binaries.
    postgres: PathBuf,
}

impl Binaries {
    fn postgres_server(&self) -> PathBuf {
        self.postgres.join(postgres::SERVER_BINARY.file)
    }
}

impl Patroni {
    fn find_binaries(&self) -> Result<Binaries, SystemError> {
        let no_settings = CommonSettings::default();
        // Resolve symbolic links, because some installations link only a few of the binaries into
        // `PATH`.
        let postgres = postgres::SERVER_BINARY.find(&no_settings, postgres::debian_bin_dirs())?;
        let postgres = postgres.canonicalize().unwrap_or(postgres);
        Ok(Binaries {
            patroni: SERVER_BINARY.find(&self.common, Vec::new())?,
            etcd: etcd::SERVER_BINARY.find(&no_settings, Vec::new())?,
            postgres: postgres.parent().map(PathBuf::from).unwrap_or_default(),
        })
    }
}

/// A running Patroni cluster.
#[derive(Clone, Debug)]
struct PatroniCluster {
    binaries: Binaries,
    patroni: Patroni,
    config: Option<Configuration>,
    http: reqwest::Client,
    options: SqlOptions,
    /// The number of clients.
    clients: u16,
}

/// Shell script that runs a node in its own user, mount and PID namespaces.
///
/// A node consists of several processes, which Patroni and PostgreSQL put into separate sessions.
/// The PID namespace kills them all when the first one exits, as a machine crash would. `unshare`
/// ignores `SIGTERM`, so the script forwards it. The script's exit status shows whether Patroni
/// crashed. Unmounts of other nodes' disks propagate into the namespace,
/// because a disk that is still mounted cannot be powered on again. The user namespace
/// is needed because every process in a sandbox is root, and PostgreSQL refuses to run as root.
const NAMESPACE_SCRIPT: &str = r#"
setpriv --pdeathsig KILL unshare --user --map-user=1000 --map-group=1000 --mount --propagation slave --pid --fork \
  --kill-child --mount-proc sh -c "$0" "$@" &
trap 'kill -TERM $(cat /proc/$!/task/$!/children); wait $!; exit $?' TERM
wait $!
"#;

/// Shell script that starts etcd in the background, and then runs Patroni as PID 1, as in a
/// container. `PATRONI_*` variables are unset because they would override the configuration. Stale
/// socket files are removed because the process id in them may have been reused.
const START_SCRIPT: &str = r#"
patroni=$1 config=$2 etcd=$3
shift 3
for name in $(env | sed -n 's/^\(PATRONI_[A-Z0-9_]*\)=.*/\1/p'); do unset "$name"; done
[ -d "$0" ] || mkdir -p "$0"
rm -f "$0"/.s.PGSQL.*
# etcd exits when its disk is full. In production a service manager would restart it.
while :; do "$etcd" "$@"; sleep 1; done > "$config/etcd.log" 2>&1 &
exec "$patroni" "$config"
"#;

impl Database for PatroniCluster {
    fn monitoring_rules(&self) -> Rules {
        // Patroni exits if it starts while etcd has no quorum, and relies on a service manager to
        // restart it, so that exit is expected.
        Rules::with_patterns(postgres::BUG_LOG_PATTERNS)
            .with_deliberate_stops(postgres::STOP_PATTERN)
            .with_expected_exit(ExpectedExit::with_log_line(
                "EtcdConnectionFailed: No more machines",
            ))
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn port(&self) -> u16 {
        POSTGRES_PORT
    }

    fn caveats(&self) -> Vec<Caveat> {
        let caveat = Caveat::lost_writes(
            "a failover may lose committed transactions; synchronous_mode=on avoids that \
             (https://patroni.readthedocs.io/en/latest/replication_modes.html)",
        );
        let applies = !self.patroni.is_synchronous && self.patroni.common.config.is_none();
        Vec::from_iter(applies.then(|| caveat.after(Trigger::Failover)))
    }

    fn launch(&self, node: Node, endpoints: &Endpoints, directory: &RunDir) -> io::Result<Launch> {
        let Binaries { patroni, etcd, .. } = &self.binaries;
        let (data, node_dir) =
            (managed_cluster::data_directory(directory, node), directory.node(&node.to_string()));
        let own = &endpoints[usize::from(node.0) - 1];
        // Patroni merges the files of a directory in order, and later files override earlier ones.
        let configuration = [
            ("1-defaults.yml", Some(default_configuration().to_string())),
            ("2-yours.yml", self.config.as_ref().map(|config| config.text().to_owned())),
            ("3-elsewhere.yml", Some(removed_settings().to_string())),
            ("4-run.yml", Some(self.configuration(own, endpoints, &data).to_string())),
        ];
        for (name, text) in configuration {
            text.map_or(Ok(()), |text| std::fs::write(node_dir.join(name), text))?;
        }
        let script = ["-c", NAMESPACE_SCRIPT, START_SCRIPT].map(OsString::from).into_iter();
        let binaries = [data.clone(), patroni.clone(), node_dir.clone(), etcd.clone()];
        let args =
            script.chain(binaries.map(Into::into)).chain(etcd_arguments(own, endpoints, &data));
        Ok(Launch { program: "sh".into(), args: args.collect(), data, log: node_dir.join("log") })
    }

    fn set_up(&self, endpoints: &Endpoints) -> BoxFuture<'static, Result<(), SystemError>> {
        Box::pin(client::set_up(self.clone(), endpoints.clone()))
    }

    /// Returns a long recovery timeout, because a server shows no progress while it is being
    /// reinitialised as a replica.
    fn recovery_timeout(&self) -> Duration {
        Duration::from_secs(90)
    }
}

/// Returns the arguments of a node's etcd.
fn etcd_arguments(own: &Endpoint, endpoints: &Endpoints, data: &Path) -> Vec<OsString> {
    let url = |endpoint: &Endpoint, port: u16| format!("http://{}:{port}", endpoint.address.ip());
    let all: Vec<String> =
        endpoints.iter().map(|it| format!("{}={}", it.node, url(it, ETCD_PORTS[1]))).collect();
    let settings = [
        ("name", own.node.to_string()),
        ("data-dir", data.join("etcd").display().to_string()),
        ("listen-peer-urls", url(own, ETCD_PORTS[1])),
        ("initial-advertise-peer-urls", url(own, ETCD_PORTS[1])),
        ("listen-client-urls", url(own, ETCD_PORTS[0])),
        ("advertise-client-urls", url(own, ETCD_PORTS[0])),
        ("initial-cluster", all.join(",")),
    ];
    settings.map(|(name, value)| format!("--{name}={value}").into()).into()
}

/// Returns Rashomon's defaults for Patroni, which the user's configuration may override. They
/// shorten the failover: by default Patroni waits 30 s before it replaces an unresponsive primary,
/// which is longer than most tests. Since 3.2, Patroni raises any `ttl` below 20 s to 20 s.
fn default_configuration() -> Json {
    json!({
        "bootstrap": { "dcs": {
            "ttl": MIN_TTL_S,
            "loop_wait": 1,
            "retry_timeout": 3,
            "postgresql": { "parameters": { "max_connections": 500, "deadlock_timeout": "100ms" } },
        } },
        // A former primary that rejoins with diverged transactions is rewound with `pg_rewind`, or
        // cloned again.
        "postgresql": {
            "use_pg_rewind": true,
            "remove_data_directory_on_rewind_failure": true,
            "remove_data_directory_on_diverged_timelines": true,
        },
    })
}

/// Returns a configuration that sets to null every setting which refers to paths or services
/// outside the test. Merging it removes those settings from the user's configuration.
fn removed_settings() -> Json {
    let nulls = |names: &[&str]| -> Json {
        names.iter().map(|name| ((*name).to_owned(), Json::Null)).collect::<Map<_, _>>().into()
    };
    let stores = ["consul", "etcd", "etcd3", "exhibitor", "kubernetes", "raft", "zookeeper"];
    let mut all = nulls(&[&stores[..], &["namespace", "log", "ctl", "restapi", "citus"]].concat());
    all["bootstrap"] = nulls(&["method", "post_bootstrap", "post_init", "users", "initdb"]);
    all["bootstrap"]["dcs"] = nulls(&["standby_cluster"]);
    all["postgresql"] = nulls(&[
        "authentication",
        "callbacks",
        "config_dir",
        "create_replica_methods",
        "custom_conf",
        "pg_hba",
        "pg_ident",
        "proxy_address",
        "recovery_conf",
        "use_unix_socket",
        "use_unix_socket_repl",
    ]);
    all
}

impl PatroniCluster {
    /// Returns the Patroni settings that override the user's configuration: names, addresses,
    /// directories, and the options given after `patroni:` on the command line.
    fn configuration(&self, own: &Endpoint, endpoints: &Endpoints, data: &Path) -> Json {
        let at = |endpoint: &Endpoint, port: u16| format!("{}:{port}", endpoint.address.ip());
        let etcd_hosts: Vec<String> =
            endpoints.iter().map(|endpoint| at(endpoint, ETCD_PORTS[0])).collect();
        let user = json!({ "username": "postgres" });
        let mut configuration = json!({
            "scope": "rashomon",
            "name": own.node.to_string(),
            "watchdog": { "mode": "off" },
            "restapi": { "listen": at(own, REST_PORT), "connect_address": at(own, REST_PORT) },
            "etcd3": { "hosts": etcd_hosts.join(",") },
            "bootstrap": {
                "initdb": ["no-sync", { "auth": "trust" }, { "encoding": "UTF8" }, { "locale": "C" }],
            },
            "postgresql": {
                "listen": at(own, POSTGRES_PORT),
                "connect_address": at(own, POSTGRES_PORT),
                "data_dir": data.join("postgres"),
                "bin_dir": self.binaries.postgres,
                "pgpass": data.join("pgpass"),
                "authentication": { "superuser": user, "replication": user },
                "pg_hba": ["host all all all trust", "host replication all all trust"],
                "parameters": {
                    "unix_socket_directories": data,
                    "archive_mode": "off",
                    "logging_collector": "off",
                    "ssl": "off",
                },
            },
        });
        if self.patroni.is_synchronous {
            configuration["bootstrap"]["dcs"] = json!({ "synchronous_mode": true });
        }
        let common = &self.patroni.common;
        // Patroni reads some parameters only from etcd, and prefers its own file for the others.
        for (name, value) in postgres::settings::parameters(common, self.clients) {
            configuration["bootstrap"]["dcs"]["postgresql"]["parameters"][name] = json!(value);
            configuration["postgresql"]["parameters"][name] = json!(value);
        }
        let typed = |value| serde_json::from_str::<Json>(value).expect("a number or a boolean");
        for (name, value) in common.chosen.section(DYNAMIC) {
            configuration["bootstrap"]["dcs"][name] = typed(value);
        }
        for (name, value) in common.chosen.section("postgresql") {
            configuration["postgresql"][name] = typed(value);
        }
        if let Json::Array(options) = &mut configuration["bootstrap"]["initdb"] {
            let has_small_segments = postgres::settings::has_small_segments(common);
            options.extend(has_small_segments.then(|| json!({ "wal-segsize": "1" })));
            options.extend(common.chosen.has("data_checksums").then(|| json!("data-checksums")));
        }
        configuration
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_round_trip_and_invalid_ones_are_rejected() {
        let text = "patroni:synchronous_mode=on,isolation=read-committed";
        let patroni: Patroni = text.parse().unwrap();
        assert!(patroni.is_synchronous);
        assert_eq!(patroni.name(), text);
        let error = "patroni:synchronous_mode=maybe".parse::<Patroni>().unwrap_err();
        assert!(error.contains("synchronous_mode=on|off"), "{error}");
    }
}
