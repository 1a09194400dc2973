//! PostgreSQL with streaming replication and failover by Patroni, as they are installed on this machine. One
//! server takes writes, the others copy them. Patroni agrees on who that is through etcd, which runs beside it.
//!
//! Without `synchronous_mode` "the cluster is allowed to lose some committed transactions", with it "Patroni will
//! not promote a standby unless it is certain that the standby contains all transactions that may have returned a
//! successful commit status to client" (patroni.readthedocs.io, "Replication modes").

mod client;

use std::ffi::OsString;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::judge::{Caveat, Trigger};
use rashomon_harness::plan::Plan;
use rashomon_harness::run::inputs::Inputs;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::{FaultKind, FaultKinds, Launch, Node};
use serde_json::{Map, Value as Json, json};

use crate::api::{Place, Places};
use crate::configuration::Configuration;
use crate::hosted::{self, Database, Hosted};
use crate::monitor::{ExpectedExit, Rules};
use crate::program::{self, Choice, Program};
use crate::stress::Stress;
use crate::{Listed, etcd, postgres};

/// Patroni in the list of systems.
pub(crate) const PATRONI: Listed = Listed {
    name: "patroni",
    summary: "PostgreSQL with replication and failover by Patroni (Debian: patroni, etcd-server)",
    settings: "synchronous_mode=off|on, isolation=read-committed|repeatable-read|serializable, \
               snapshots=frequent, statements=varied, connections=short, program=PATH, \
               config=FILE",
    make: |text| Ok(Arc::new(text.parse::<Patroni>()?)),
};

const PROGRAM: Program = Program {
    title: "Patroni",
    file: "patroni",
    package: "patroni",
    stresses: &[Stress::Snapshots, Stress::Statements, Stress::Connections],
};

/// The ports of PostgreSQL, of Patroni, and of etcd for its clients and its peers.
const SERVER: u16 = 5432;
const REST: u16 = 8008;
const ETCD: [u16; 2] = [2379, 2380];

/// The shortest life of the leader's lock that Patroni accepts, in seconds.
const TTL: u32 = 20;

/// A cluster with these settings.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Patroni {
    /// Whether a server waits for a copy of each transaction.
    is_synchronous: bool,
    /// The isolation level that clients ask for.
    level: &'static str,
    choice: Choice,
}

impl FromStr for Patroni {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (level, choice) = (postgres::SERIALIZABLE, Choice::default());
        let mut patroni = Patroni { is_synchronous: false, level, choice };
        for setting in program::settings(text) {
            match (setting, postgres::level(setting)) {
                ("synchronous_mode=on", _) => patroni.is_synchronous = true,
                ("synchronous_mode=off", _) => patroni.is_synchronous = false,
                (_, Some(level)) => patroni.level = level,
                _ if patroni.choice.take(setting, &PROGRAM)? => {}
                _ => {
                    return Err(format!(
                        "{setting:?}: patroni has the settings synchronous_mode=on or off, \
                         isolation=read-committed, repeatable-read or serializable, {}",
                        PROGRAM.settings()
                    ));
                }
            }
        }
        Ok(patroni)
    }
}

impl System for Patroni {
    fn name(&self) -> String {
        let own = [
            self.is_synchronous.then(|| "synchronous_mode=on".to_owned()),
            (self.level != postgres::SERIALIZABLE).then(|| format!("isolation={}", self.level)),
        ];
        program::named("patroni", own.into_iter().flatten().chain(self.choice.settings()))
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (3..=7, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        let mut guarantees = vec![Guarantee::NoValuesFromNowhere];
        if self.is_synchronous {
            // Not more: what was not acknowledged can be read before it is copied, and be lost then ("transaction
            // changes become visible for other backends", says the same page).
            guarantees.extend([Guarantee::NoLostWrites, Guarantee::NoResurrection]);
        }
        Ok(Profile {
            name: self.name(),
            // Pauses and clocks would concern the first process of a node alone.
            faults: FaultKinds(
                [FaultKind::Partition, FaultKind::Link, FaultKind::Kill, FaultKind::Restart].into(),
            ),
            guarantees: Guarantees::these(guarantees, Clocks::PERFECT),
            ..hosted::profile()
        })
    }

    fn admin_actions(&self) -> Vec<String> {
        postgres::session::ACTIONS.map(String::from).into()
    }

    /// Repeated switches remove the log that an absent replica needs, and an operator must then reinitialise it.
    fn is_unsuited_to(&self, name: &str) -> bool {
        name == "switch-wal"
    }

    fn stress_variants(&self) -> Vec<String> {
        PROGRAM.variants(&self.name())
    }

    /// The leader's lock expires after `ttl`. A replica notices within two loops, and needs a moment to be promoted.
    fn election_time(&self) -> Duration {
        let setting = |name, default| u64::from(self.choice.configured(name).unwrap_or(default));
        Duration::from_secs(setting("ttl", TTL).max(TTL.into()) + 2 * setting("loop_wait", 1) + 3)
    }

    fn needs_hosts(&self) -> bool {
        true
    }

    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        self.find().map(|programs| Some(programs.patroni))
    }

    fn inputs(&self) -> Inputs {
        self.choice.inputs(self.program())
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async {
            let http = client::http()?;
            let (programs, config) = (self.find()?, self.choice.configuration()?);
            let servers = Servers { programs, patroni: self.clone(), config, http };
            let cluster = Hosted::start(servers, plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// Where the programs are that a node is made of.
#[derive(Clone, Debug)]
struct Programs {
    patroni: PathBuf,
    etcd: PathBuf,
    /// The folder of PostgreSQL's.
    postgres: PathBuf,
}

impl Patroni {
    fn find(&self) -> Result<Programs, SystemError> {
        let none = Choice::default();
        // Some have links to a few of its programs on their path.
        let postgres = postgres::PROGRAM.find(&none, postgres::versions())?;
        let postgres = postgres.canonicalize().unwrap_or(postgres);
        Ok(Programs {
            patroni: PROGRAM.find(&self.choice, Vec::new())?,
            etcd: etcd::PROGRAM.find(&none, Vec::new())?,
            postgres: postgres.parent().map(PathBuf::from).unwrap_or_default(),
        })
    }
}

/// The servers of a run, and how its clients speak to them.
#[derive(Clone, Debug)]
struct Servers {
    programs: Programs,
    patroni: Patroni,
    config: Option<Configuration>,
    http: reqwest::Client,
}

/// A node is several processes, which Patroni and PostgreSQL put into sessions of their own. They have a PID
/// namespace, so that all of them end with the first, as those of a machine do that crashes. `unshare` heeds no
/// request to end, so this passes it on. Where the disk of another node is unmounted it is gone here as well: what
/// holds it keeps it without power. PostgreSQL refuses to run as root, which everybody is in a sandbox.
const MACHINE: &str = r#"
setpriv --pdeathsig KILL unshare --user --map-user=1000 --map-group=1000 --mount --propagation slave --pid --fork \
  --kill-child --mount-proc sh -c "$0" "$@" &
trap 'kill -TERM $(cat /proc/$!/task/$!/children)' TERM
wait $! || wait $! || exit 1
"#;

/// etcd, and Patroni as the first process, which then takes care of the others (as it does in a container).
/// Variables of the environment would outrank its configuration. What a killed server left of its socket names a
/// process that may be another one by now.
const START: &str = r#"
patroni=$1 config=$2 etcd=$3
shift 3
for name in $(env | sed -n 's/^\(PATRONI_[A-Z0-9_]*\)=.*/\1/p'); do unset "$name"; done
[ -d "$0" ] || mkdir -p "$0"
rm -f "$0"/.s.PGSQL.*
# It ends when its disk is full; wherever it matters somebody starts it again.
while :; do "$etcd" "$@"; sleep 1; done > "$config/etcd.log" 2>&1 &
exec "$patroni" "$config"
"#;

impl Database for Servers {
    fn rules(&self) -> Rules {
        // It exits if it starts while etcd has no quorum, and leaves the restart to its service manager.
        Rules::with_patterns(postgres::BUGS)
            .expecting(ExpectedExit::after_logging("EtcdConnectionFailed: No more machines"))
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn port(&self) -> u16 {
        SERVER
    }

    fn caveats(&self) -> Vec<Caveat> {
        let caveat = Caveat::lost_writes(
            "a failover may lose committed transactions; synchronous_mode=on avoids that \
             (https://patroni.readthedocs.io/en/latest/replication_modes.html)",
        );
        let applies = !self.patroni.is_synchronous && self.patroni.choice.config.is_none();
        Vec::from_iter(applies.then(|| caveat.after(Trigger::Failover)))
    }

    fn launch(&self, node: Node, places: &Places, directory: &RunDir) -> io::Result<Launch> {
        let Programs { patroni, etcd, .. } = &self.programs;
        let (data, folder) = (hosted::data(directory, node), directory.node(&node.to_string()));
        let own = &places[usize::from(node.0) - 1];
        // Patroni puts the files of a folder together; a later one overrules those before it.
        let configuration = [
            ("1-defaults.yml", Some(defaults().to_string())),
            ("2-yours.yml", self.config.as_ref().map(|config| config.text().to_owned())),
            ("3-elsewhere.yml", Some(elsewhere().to_string())),
            ("4-run.yml", Some(self.configuration(own, places, &data).to_string())),
        ];
        for (name, text) in configuration {
            text.map_or(Ok(()), |text| std::fs::write(folder.join(name), text))?;
        }
        let script = ["-c", MACHINE, START].map(OsString::from).into_iter();
        let programs = [data.clone(), patroni.clone(), folder.clone(), etcd.clone()];
        let args = script.chain(programs.map(Into::into)).chain(agreement(own, places, &data));
        Ok(Launch { program: "sh".into(), args: args.collect(), data, log: folder.join("log") })
    }

    fn set_up(&self, places: &Places) -> BoxFuture<'static, Result<(), SystemError>> {
        Box::pin(client::set_up(self.clone(), places.clone()))
    }

    /// A server that is made a copy again shows no progress meanwhile.
    fn patience(&self) -> Duration {
        Duration::from_secs(90)
    }
}

/// The arguments of a node's etcd.
fn agreement(own: &Place, places: &Places, data: &Path) -> Vec<OsString> {
    let url = |place: &Place, port: u16| format!("http://{}:{port}", place.address.ip());
    let all: Vec<String> =
        places.iter().map(|it| format!("{}={}", it.node, url(it, ETCD[1]))).collect();
    let settings = [
        ("name", own.node.to_string()),
        ("data-dir", data.join("etcd").display().to_string()),
        ("listen-peer-urls", url(own, ETCD[1])),
        ("initial-advertise-peer-urls", url(own, ETCD[1])),
        ("listen-client-urls", url(own, ETCD[0])),
        ("advertise-client-urls", url(own, ETCD[0])),
        ("initial-cluster", all.join(",")),
    ];
    settings.map(|(name, value)| format!("--{name}={value}").into()).into()
}

/// What the user's own configuration may say otherwise. Patroni waits for 30 s before it replaces a server that
/// does not answer, which is longer than most runs. Since 3.2 it raises any `ttl` below 20 s to that.
fn defaults() -> Json {
    json!({
        "bootstrap": { "dcs": {
            "ttl": TTL,
            "loop_wait": 1,
            "retry_timeout": 3,
            "postgresql": { "parameters": { "max_connections": 500, "deadlock_timeout": "100ms" } },
        } },
        // A server that comes back with transactions of its own is made a copy again.
        "postgresql": {
            "use_pg_rewind": true,
            "remove_data_directory_on_rewind_failure": true,
            "remove_data_directory_on_diverged_timelines": true,
        },
    })
}

/// What a user's configuration says of places outside the run, which is removed.
fn elsewhere() -> Json {
    let none = |names: &[&str]| -> Json {
        names.iter().map(|name| ((*name).to_owned(), Json::Null)).collect::<Map<_, _>>().into()
    };
    let stores = ["consul", "etcd", "etcd3", "exhibitor", "kubernetes", "raft", "zookeeper"];
    let mut all = none(&[&stores[..], &["namespace", "log", "ctl", "restapi", "citus"]].concat());
    all["bootstrap"] = none(&["method", "post_bootstrap", "post_init", "users", "initdb"]);
    all["bootstrap"]["dcs"] = none(&["standby_cluster"]);
    all["postgresql"] = none(&[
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

impl Servers {
    /// What holds in every run: names, addresses and folders, and what was asked for.
    fn configuration(&self, own: &Place, places: &Places, data: &Path) -> Json {
        let at = |place: &Place, port: u16| format!("{}:{port}", place.address.ip());
        let stores: Vec<String> = places.iter().map(|place| at(place, ETCD[0])).collect();
        let user = json!({ "username": "postgres" });
        let mut configuration = json!({
            "scope": "rashomon",
            "name": own.node.to_string(),
            "watchdog": { "mode": "off" },
            "restapi": { "listen": at(own, REST), "connect_address": at(own, REST) },
            "etcd3": { "hosts": stores.join(",") },
            "bootstrap": {
                "initdb": ["no-sync", { "auth": "trust" }, { "encoding": "UTF8" }, { "locale": "C" }],
            },
            "postgresql": {
                "listen": at(own, SERVER),
                "connect_address": at(own, SERVER),
                "data_dir": data.join("postgres"),
                "bin_dir": self.programs.postgres,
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
        if self.patroni.choice.has(Stress::Snapshots) {
            let sizes = [("min_wal_size", "2MB"), ("max_wal_size", "2MB")];
            for (name, value) in postgres::FREQUENT_CHECKPOINTS.into_iter().chain(sizes) {
                configuration["postgresql"]["parameters"][name] = value.into();
            }
            if let Json::Array(options) = &mut configuration["bootstrap"]["initdb"] {
                options.push(json!({ "wal-segsize": "1" }));
            }
        }
        configuration
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_those_of_patroni() {
        let text = "patroni:synchronous_mode=on,isolation=read-committed";
        let patroni: Patroni = text.parse().expect("its settings");
        assert!(patroni.is_synchronous);
        assert_eq!(patroni.name(), text);
        let error = "patroni:synchronous_mode=maybe".parse::<Patroni>().unwrap_err();
        assert!(error.contains("synchronous_mode=on or off"), "{error}");
    }
}
