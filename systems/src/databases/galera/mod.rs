//! Tests the locally installed MariaDB Galera Cluster. Every node accepts writes, and all nodes
//! apply the same transactions in the same order.
//!
//! MariaDB's documentation (mariadb.com/docs/galera-cluster) claims that a transaction is on every
//! node when it is acknowledged ("no data loss"). Its "Known Limitations" list anomalies that occur
//! even without faults: reads are stale unless `wsrep_sync_wait` is set, and read-modify-write
//! transactions can lose updates.

mod admin;
mod schema;
pub(crate) mod session;
mod settings;
mod statements;

use std::ffi::OsString;
use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::verdict::{Guarantees, Level};
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::connection::{Connection, SessionKind};
use rashomon_harness::internal::client::status::{NotServing, StatusResult, answer_within};
use rashomon_harness::internal::client::{DatabaseApi, Endpoint, Endpoints, NodeStatus};
use rashomon_harness::internal::judge::caveat::Caveat;
use rashomon_harness::internal::run_files::inputs::Inputs;
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::internal::system::properties::{Hosting, Properties};
use rashomon_harness::internal::system::requirements::Requirements;
use rashomon_harness::internal::system::variation::HuntOptions;
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::processes::process::Launch;
use rashomon_nemesis::internal::os::tool::Tool;

use crate::client::api::check_table;
use crate::client::sql::{Session as _, SqlClient, SqlOptions};
use crate::cluster::managed_cluster::database::Database;
use crate::cluster::managed_cluster::{self};
use crate::cluster::monitor::rules::{ExpectedExit, Rules};
use crate::databases::start::start_cluster;
use crate::entry::SystemEntry;
use crate::settings::binary;
use crate::settings::binary::{Binary, CommonSettings};
use crate::settings::config_file::Configuration;
use crate::settings::stress_settings::{Padding, Stress};
use session::Session;
use settings::TUNING;

/// The registry entry for Galera.
pub(crate) const GALERA: SystemEntry = SystemEntry {
    name: "galera",
    summary: "the locally installed MariaDB Galera Cluster (Debian: mariadb-server, galera-4), multi-primary",
    settings: "wsrep_sync_wait=0..15, isolation=read-committed|repeatable-read|serializable, \
               snapshots=frequent, statements=varied, connections=short, program=PATH, \
               config=FILE",
    make: |text| Ok(Arc::new(text.parse::<Galera>()?)),
};

const SERVER_BINARY: Binary = Binary {
    title: "MariaDB",
    file: "mariadbd",
    package: "mariadb-server galera-4",
    stresses: &[Stress::Snapshots, Stress::Statements, Stress::Connections],
};
const GALERA_LIBRARY: Binary =
    Binary { title: "Galera", file: "libgalera_smm.so", package: "galera-4", stresses: &[] };

/// Directories that are searched for the server binary.
const SERVER_DIRS: [&str; 2] = ["/usr/sbin", "/usr/libexec"];
/// Directories that are searched for the Galera library.
const LIBRARY_DIRS: [&str; 4] =
    ["/usr/lib/galera", "/usr/lib/galera-4", "/usr/lib64/galera-4", "/usr/lib64/galera"];

/// MariaDB's default isolation level.
const REPEATABLE_READ: &str = "repeatable-read";

/// Each MariaDB isolation level, with the isolation that it actually guarantees across nodes.
/// `repeatable-read` guarantees little, because a transaction that writes rows changed since its
/// snapshot "might see the table in a state that never existed in the database" (dev.mysql.com,
/// "Consistent Nonlocking Reads"). The locks of `serializable` are local to one node.
const ISOLATION_LEVELS: [(&str, Isolation); 3] = [
    ("read-committed", Isolation::ReadCommitted),
    (REPEATABLE_READ, Isolation::ReadUncommitted),
    ("serializable", Isolation::ReadCommitted),
];

/// The settings of a Galera cluster.
#[derive(Clone, Debug, Default)]
struct Galera {
    /// The `wsrep_sync_wait` setting: a bit mask of the statement types that first wait for the
    /// node to apply all transactions committed in the cluster.
    sync_wait: Option<u8>,
    /// The isolation level of the servers.
    level: Option<&'static str>,
    common: CommonSettings,
    /// Path of the Galera library. Set by [`Self::with_paths_and_config`].
    library: PathBuf,
    /// The user's configuration. Set by [`Self::with_paths_and_config`].
    config: Option<Configuration>,
    /// Set when the cluster starts.
    padding: Padding,
}

impl FromStr for Galera {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut galera = Galera::default();
        for setting in binary::settings(text) {
            let (name, value) = setting.split_once('=').unwrap_or((setting, ""));
            let wait = value.parse().ok().filter(|wait| name == "wsrep_sync_wait" && *wait < 16);
            let level =
                ISOLATION_LEVELS.iter().find(|level| name == "isolation" && level.0 == value);
            if wait.is_some() {
                galera.sync_wait = wait;
            } else if let Some((level, _)) = level {
                galera.level = Some(level);
            } else if !galera.common.parse_setting(setting, &SERVER_BINARY)?
                && !TUNING.parse(&mut galera.common, setting)?
            {
                return Err(format!(
                    "invalid galera setting {setting:?}; valid settings: wsrep_sync_wait=0..15, \
                     isolation=read-committed|repeatable-read|serializable, {}",
                    TUNING.usage()
                ));
            }
        }
        Ok(galera)
    }
}

impl Galera {
    /// Returns the time needed to exclude an unreachable node, since Galera has no leader to elect.
    /// Nodes evict a silent node after `evs.suspect_timeout`, and then agree on a new membership
    /// view.
    fn election_time(&self) -> Duration {
        let configured = || self.common.configured_number(settings::SUSPECT_TIMEOUT).unwrap_or(5);
        let chosen = self.common.chosen.number(settings::SUSPECT_TIMEOUT);
        Duration::from_millis(chosen.unwrap_or_else(|| 1_000 * u64::from(configured())) + 3_000)
    }

    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        self.with_paths_and_config().map(|galera| galera.common.program)
    }

    fn missing_programs(&self) -> Vec<Tool> {
        let server = SERVER_BINARY.missing(&self.common, SERVER_DIRS.map(PathBuf::from).into());
        let library_dirs = LIBRARY_DIRS.map(PathBuf::from).into();
        [server, GALERA_LIBRARY.missing(&CommonSettings::default(), library_dirs)].concat()
    }
}

impl System for Galera {
    fn name(&self) -> String {
        let own = [
            self.sync_wait.map(|wait| format!("wsrep_sync_wait={wait}")),
            self.level.map(|level| format!("isolation={level}")),
        ];
        binary::name_with_settings(
            "galera",
            own.into_iter().flatten().chain(self.common.settings()),
        )
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (3..=7, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        let chosen = self.level.unwrap_or(REPEATABLE_READ);
        let level = ISOLATION_LEVELS.iter().find(|(name, _)| *name == chosen);
        let isolation = level.map_or(Isolation::ReadUncommitted, |(_, isolation)| *isolation);
        let isolation = Level::new(isolation, Order::Free);
        let reads_wait = self.sync_wait.is_some_and(|wait| wait % 2 == 1);
        Ok(Profile {
            name: self.name(),
            guarantees: match reads_wait {
                true => Guarantees::isolated(isolation),
                false => Guarantees { isolation: Some(isolation), ..Guarantees::eventual() },
            },
            has_leader: false,
            ..managed_cluster::default_profile()
        })
    }

    fn properties(&self) -> Properties {
        Properties {
            is_selectable: true,
            hosting: Hosting::Sandbox,
            pads_values: true,
            admin_actions: admin::actions(),
            election_time: self.election_time(),
            ..Properties::default()
        }
    }

    fn hunt_options(&self) -> HuntOptions {
        HuntOptions {
            stress_variants: SERVER_BINARY.variants(&self.name()),
            variations: TUNING.variations(&self.common, self.program()),
            ..HuntOptions::default()
        }
    }

    fn requirements(&self) -> Requirements {
        Requirements {
            program: self.program(),
            missing_programs: self.missing_programs(),
            why_needs_namespaces: Some("galera needs namespaces".into()),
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
            let padding = Padding::of(&self.common, plan);
            let galera = Galera { padding, ..self.with_paths_and_config()? };
            galera.common.program.iter().try_for_each(|it| TUNING.check(&self.common, it))?;
            let cluster = start_cluster(self, Arc::new(galera), plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// Shell script that starts a node.
///
/// On the first start, the first node initialises its data and the others copy it. A restarted node
/// first recovers its replication position, as Debian's service does, so that it can fetch the
/// transactions that it missed. If all nodes were down, they form the cluster again. Paths and
/// addresses in the user's configuration are overridden. The script runs as an unprivileged user,
/// because root cannot receive a state transfer (by rsync) in a sandbox.
const START_SCRIPT: &str = r#"
server=$1 library=$2 own=$3 all=$4 config=$5
shift 5
# The server's own tools come before those of an installed release.
PATH=${server%/*}:${server%/*/*}/bin:${server%/*/*}/scripts:$PATH:/usr/sbin:/sbin
# Temporary files are named after process ids, which servers of other runs may share.
export TMPDIR="$0/tmp"
defaults=--no-defaults
[ -z "$config" ] || defaults=--defaults-file=$config
# The donor of a state transfer by rsync looks for these files in the data directory only (`wsrep_sst_rsync`).
engines="--innodb-data-home-dir=$0/data --innodb-log-group-home-dir=$0/data --innodb-undo-directory=$0/data \
  --aria-log-dir-path=$0/data"
set -- "$defaults" $engines --datadir="$0/data" --tmpdir="$0/tmp" --socket="$0/socket" --pid-file="$0/pid" --bind-address="$own" --port=3306 \
  --skip-log-error --skip-grant-tables --skip-name-resolve --skip-ssl --max-connections=500 --binlog-format=ROW \
  --default-storage-engine=InnoDB --innodb-autoinc-lock-mode=2 --wsrep-on=ON --wsrep-provider="$library" \
  --wsrep-cluster-name=rashomon --wsrep-cluster-address="gcomm://$all" --wsrep-node-address="$own" --wsrep-node-name="$own" --wsrep-notify-cmd= \
  --wsrep-sst-method=rsync --wsrep-sst-receive-address=AUTO --wsrep-sst-donor= --wsrep-node-incoming-address=AUTO \
  --loose-require-secure-transport=OFF "$@"
if [ -e "$0/data" ]; then
  # Without positions, nodes would assume that their data is equal. An interrupted state transfer leaves none.
  position=$("$server" "$@" --wsrep-recover 2>&1 | sed -n 's/.*WSREP: Recovered position: *//p')
  set -- "$@" ${position:+--wsrep-start-position="$position"}
  # The last node of a cluster that was stopped must bootstrap it ("Restarting the Cluster" in Galera's manual).
  # A node that has never joined has the same flag, but no sequence number.
  state=$0/data/grastate.dat
  if grep -qs '^safe_to_bootstrap: 1' "$state" && grep -q '^seqno: *[0-9]' "$state"; then
    set -- "$@" --wsrep-new-cluster
  fi
else
  mkdir -p "$0/data" "$0/tmp"
  if [ "$own" = "${all%%,*}" ]; then
    # Repeat the error, because a long help text follows it.
    output=$(mariadb-install-db "$defaults" $engines --basedir="${server%/*/*}" --datadir="$0/data" --tmpdir="$0/tmp" \
      --user= --skip-log-error --skip-test-db --auth-root-authentication-method=normal 2>&1) || { echo "$output"; echo "$output" | grep ERROR; exit 1; }
    set -- "$@" --wsrep-new-cluster
  fi
fi
exec "$server" "$@"
"#;

/// Timeout of a status query.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for all nodes to start. The first node initialises its data directory, and the other
/// nodes copy that data one at a time.
const START_TIMEOUT: Duration = Duration::from_secs(300);

impl Galera {
    /// Returns a copy of these settings with the paths of the server binary and the Galera library
    /// filled in, and the user's configuration loaded.
    fn with_paths_and_config(&self) -> Result<Self, SystemError> {
        let paths = |names: &[&str]| names.iter().map(PathBuf::from).collect();
        let program = SERVER_BINARY.find(&self.common, paths(&SERVER_DIRS))?;
        let library = GALERA_LIBRARY.find(&CommonSettings::default(), paths(&LIBRARY_DIRS))?;
        let common = CommonSettings { program: Some(program), ..self.common.clone() };
        Ok(Galera { config: common.configuration()?, common, library, ..self.clone() })
    }

    /// Returns the server's command-line options. Without a user configuration, the redo log and
    /// the write-set cache are smaller than by default, because the data directory is in memory.
    fn options(&self) -> Vec<OsString> {
        let mut options = Vec::new();
        let mut provider = match &self.config {
            Some(config) => provider_options(config.text()),
            None => {
                options.push("--innodb-log-file-size=32M".into());
                "gcache.size=32M".to_owned()
            }
        };
        if self.common.has_stress(Stress::Snapshots) {
            // Shrink the redo log (a repeated option overrides the earlier one) and the write-set
            // cache. A node that has missed more transactions than the cache holds gets a full
            // state transfer.
            options.push("--innodb-log-file-size=4M".into());
            let others =
                provider.split(';').filter(|it| !it.is_empty() && !it.starts_with("gcache."));
            provider = others
                .chain(["gcache.size=128K", "gcache.page_size=1M"])
                .collect::<Vec<_>>()
                .join(";");
        }
        options.extend(settings::server_options(&self.common.chosen).map(OsString::from));
        provider = settings::with_provider_options(&provider, &self.common.chosen);
        if !provider.contains("pc.wait_prim_timeout") {
            // By default, a node that cannot reach a primary component (a quorum) exits after 30 s,
            // and would have to be restarted.
            provider += if provider.is_empty() { "" } else { ";" };
            provider += "pc.wait_prim_timeout=PT3600S";
        }
        options.push(format!("--wsrep-provider-options={provider}").into());
        options.extend(self.sync_wait.map(|wait| format!("--wsrep-sync-wait={wait}").into()));
        let level = self.level.map(str::to_uppercase);
        options.extend(level.map(|level| format!("--transaction-isolation={level}").into()));
        options
    }
}

/// Returns the value of the last `wsrep_provider_options` line in `config`, without the options for
/// TLS and network addresses.
fn provider_options(config: &str) -> String {
    const OVERRIDDEN_SETTINGS: [&str; 5] =
        ["base_", "gmcast.listen_addr", "gmcast.mcast_", "ist.recv_", "socket.ssl"];
    let setting = |line: &str| {
        let (name, value) = line.split_once('=')?;
        let name = name.trim().replace('-', "_").to_lowercase();
        (name.trim_start_matches("loose_") == "wsrep_provider_options").then(|| value.to_owned())
    };
    let value = config.lines().rev().find_map(setting).unwrap_or_default();
    let options = value.split('#').next().unwrap_or_default().trim().trim_matches(['"', '\'']);
    let is_kept = |option: &&str| !OVERRIDDEN_SETTINGS.iter().any(|name| option.starts_with(name));
    options.split(';').map(str::trim).filter(is_kept).collect::<Vec<_>>().join(";")
}

/// Log patterns that indicate a bug: a fatal signal, a failed assertion, replicas that differ, and
/// the library's fatal errors that no fault explains (`galera/src/replicator_smm.cpp`).
const BUG_LOG_PATTERNS: &[&str] = &[
    r"\[ERROR\] \S+ got signal \d+",
    "InnoDB: Assertion failure",
    "Inconsistency detected: |Inconsistent by consensus|Node consistency compromised",
    "(View|Synced) callback failed|and SST request is null|unexpected next state for non-prim",
];

/// Matches the lines that a server logs when it finds no primary component, or when its state
/// transfer is interrupted.
const EXPECTED_EXIT_PATTERN: &str = "failed to reach primary view|failed to open gcomm backend|\
    Will never receive state|State transfer request failed|SST failed|Failed to prepare for .* SST|\
    SST request callback failed|Application state transfer failed|IST failed, node restart required";

/// Returns the monitoring rules. After an expected failure, the server exits or the library calls
/// `abort` (`galerautils/src/gu_abort.c`).
fn monitoring_rules() -> Rules {
    let exit = ExpectedExit::with_log_line(EXPECTED_EXIT_PATTERN);
    let signal = Some(rustix::process::Signal::ABORT.as_raw());
    let abort = ExpectedExit { signal, excludes_crashes: false, ..exit.clone() };
    let stop = r"\[FATAL\] InnoDB|\[ERROR\].* Aborting|WSREP: \S+: Terminated";
    let rules = Rules::with_patterns(BUG_LOG_PATTERNS).with_deliberate_stops(stop);
    rules.with_expected_exit(exit).with_expected_exit(abort)
}

impl Database for Galera {
    fn monitoring_rules(&self) -> Rules {
        monitoring_rules()
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn needs_clean_exit(&self) -> bool {
        false
    }

    fn port(&self) -> u16 {
        3306
    }

    fn caveats(&self) -> Vec<Caveat> {
        let caveat = Caveat::stale_reads(
            "reads may be stale; wsrep_sync_wait=1 avoids that \
             (https://mariadb.com/docs/galera-cluster/reference/mariadb-galera-cluster-known-limitations)",
        );
        let applies =
            self.sync_wait.is_none_or(|wait| wait % 2 == 0) && self.common.config.is_none();
        let outage = Caveat::no_recovery_after_outage(
            "after most nodes were down, an operator may have to bootstrap the primary component \
             (https://galeracluster.com/library/documentation/crash-recovery.html)",
        );
        applies.then_some(caveat).into_iter().chain([outage]).collect()
    }

    fn launch(&self, node: Node, endpoints: &Endpoints, directory: &RunDir) -> io::Result<Launch> {
        let data = managed_cluster::data_directory(directory, node);
        let address = |endpoint: &Endpoint| endpoint.address.ip().to_string();
        let all: Vec<String> = endpoints.iter().map(address).collect();
        let own = all[usize::from(node.0) - 1].clone();
        let user = ["--user", "--map-user=1000", "--map-group=1000", "sh", "-c", START_SCRIPT];
        let program = self.common.program.clone().unwrap_or_default();
        let args = user.into_iter().map(OsString::from);
        let args = args.chain([data.clone(), program, self.library.clone()].map(Into::into));
        let args = args.chain([own.into(), all.join(",").into()]);
        let args = args.chain([self.common.config_argument().to_owned()]).chain(self.options());
        let log = directory.node(&node.to_string()).join("log");
        Ok(Launch { program: "unshare".into(), args: args.collect(), data, log })
    }

    /// Returns a long recovery timeout, because a server shows no progress during a full state
    /// transfer.
    fn recovery_timeout(&self) -> Duration {
        Duration::from_secs(90)
    }

    /// Waits until all nodes have joined, then creates the key-value table on the first node.
    /// Galera replicates the table to the other nodes.
    fn set_up(&self, endpoints: &Endpoints) -> BoxFuture<'static, Result<(), SystemError>> {
        let (galera, endpoints, started) = (self.clone(), endpoints.clone(), Instant::now());
        Box::pin(async move {
            for endpoint in endpoints.iter().copied() {
                while galera.status(endpoint).await.is_err() {
                    if started.elapsed() > START_TIMEOUT {
                        let what =
                            "start all nodes; their logs are in the run directory, under `nodes`";
                        let seconds = START_TIMEOUT.as_secs_f64();
                        return Err(SystemError::TooLate { what: what.into(), seconds });
                    }
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
            }
            let created = async {
                let session = Session::open(endpoints[0].address, "").await;
                let mut session = session.map_err(|error| error.to_string())?;
                for statement in schema::statements(&galera.common) {
                    transcript::note_setup(format_args!("{statement};"));
                    session.maintain(&statement).await?;
                }
                Ok(())
            };
            created.await.map_err(|why: String| SystemError::Other {
                what: "cannot create the table".into(),
                source: why.into(),
            })
        })
    }
}

impl DatabaseApi for Galera {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move {
            let query = async { Session::open(endpoint.address, "").await?.status().await };
            let status = answer_within(STATUS_TIMEOUT, query).await?;
            let variable = |name: &str| status.iter().find(|it| it.0 == name).map(|it| &*it.1);
            for (name, serving) in [
                ("wsrep_cluster_status", "Primary"),
                ("wsrep_local_state_comment", "Synced"),
                ("wsrep_ready", "ON"),
            ] {
                let value = variable(name).unwrap_or("missing");
                if value != serving {
                    return Err(NotServing::because(format!("{name} is {value}")));
                }
            }
            let number = |name| NotServing::number(name, variable(name));
            let (term, index) = (number("wsrep_cluster_conf_id")?, number("wsrep_last_committed")?);
            Ok(NodeStatus { leads: false, term, index })
        })
    }

    fn final_status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move {
            let status = self.status(endpoint).await?;
            check_table::<Session>(endpoint, "", STATUS_TIMEOUT).await.map(|()| status)
        })
    }

    /// Replication is synchronous, and a node is `Synced` only in the primary component, with at
    /// most a few transactions left to apply.
    fn serves_only_when_current(&self) -> bool {
        true
    }

    fn has_leader(&self) -> bool {
        false
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Endpoint,
        endpoints: &'a Endpoints,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(admin::perform(action, (at, endpoints), &self.common))
    }

    fn race_interval(&self) -> Option<Duration> {
        self.common.chosen.race_interval()
    }

    fn connect(&self, _home: Endpoint, _: &Endpoints) -> Result<Box<dyn Connection>, SystemError> {
        let options = SqlOptions { common: self.common.clone(), padding: self.padding };
        Ok(Box::new(SqlClient::<Session>::new("", &options)))
    }
}

impl Connection for SqlClient<Session> {
    fn session(&mut self, endpoint: Endpoint) -> SessionKind {
        self.only_session(endpoint.address)
    }

    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(self.perform(endpoint.address, operation, timeout))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_and_addresses_are_removed_from_provider_options() {
        let config = "wsrep_provider_options=a=1\n#wsrep_provider_options=b=2\n";
        assert_eq!(provider_options(config), "a=1");
        let last = "wsrep-provider-options = \"c=3; socket.ssl_key=/k;ist.recv_addr=x; d=4\" # e";
        assert_eq!(provider_options(&format!("{config}{last}")), "c=3;d=4");
        assert_eq!(provider_options("[mysqld]"), "");
    }

    #[test]
    fn nodes_keep_waiting_for_a_primary_component() {
        let expected = "--wsrep-provider-options=gcache.size=32M;pc.wait_prim_timeout=PT3600S";
        assert_eq!(Galera::default().options().last().unwrap(), expected);
    }

    #[test]
    fn chosen_provider_options_replace_others_and_bring_their_dependent_timers() {
        let galera: Galera =
            "galera:snapshots=frequent,gcache.size=256K,evs.suspect_timeout=1500ms"
                .parse()
                .unwrap();
        let options = galera.options().pop().unwrap().into_string().unwrap();
        assert_eq!(options.matches("gcache.size").count(), 1, "{options}");
        for option in ["gcache.size=256K;", "suspect_timeout=PT1.5S;", "keepalive_period=PT0.3S;"] {
            assert!(options.contains(option), "{options}");
        }
        assert_eq!(galera.election_time(), Duration::from_millis(4_500));
    }

    #[test]
    fn only_the_last_node_of_a_stopped_cluster_bootstraps_it() {
        let node = tempfile::tempdir().unwrap();
        std::fs::create_dir(node.path().join("data")).unwrap();
        for (seqno, mark, bootstraps) in [(7, 1, true), (7, 0, false), (-1, 1, false)] {
            let state = format!("seqno:   {seqno}\nsafe_to_bootstrap: {mark}\n");
            std::fs::write(node.path().join("data/grastate.dat"), state).unwrap();
            let mut start = std::process::Command::new("sh");
            start.args(["-c", START_SCRIPT]).arg(node.path()).args(["echo", "", "a", "a,b", ""]);
            let arguments = String::from_utf8(start.output().unwrap().stdout).unwrap();
            assert!(arguments.contains("gcomm://a,b"), "{arguments}");
            assert_eq!(arguments.contains("--wsrep-new-cluster"), bootstraps, "{seqno} {mark}");
        }
    }

    #[test]
    fn settings_round_trip_and_invalid_ones_are_rejected() {
        let text = "galera:wsrep_sync_wait=1,isolation=serializable";
        let galera: Galera = text.parse().unwrap();
        assert_eq!((galera.sync_wait, galera.level), (Some(1), Some("serializable")));
        assert_eq!(galera.name(), text);
        let error = "galera:wsrep_sync_wait=16".parse::<Galera>().unwrap_err();
        assert!(error.contains("wsrep_sync_wait=0..15"), "{error}");
    }

    #[test]
    fn only_a_lost_primary_component_or_state_transfer_excuses_an_exit() {
        let is_violation = |log: &str, status| {
            crate::cluster::monitor::is_violation(monitoring_rules(), log, status)
        };
        let (failure, abort, segmentation_fault) = (Some(1 << 8), Some(6), Some(11));
        let expected = [
            "failed to open gcomm backend connection: 110: failed to reach primary view",
            "Will never receive state. Need to abort.",
            "Receiving IST failed, node restart required: IST started with wrong seqno",
            "Application state transfer failed. This is unrecoverable condition, restart required.",
        ];
        // A donor logs this if its cache no longer has the writes that a running node asks for.
        assert!(!is_violation("[Warning] WSREP: SST request is null, SST canceled.", None));
        for line in expected {
            assert!(!is_violation(line, failure) && !is_violation(line, abort), "{line}");
            assert!(is_violation(line, segmentation_fault), "{line}");
        }
        for line in [
            "260101 12:00:00 [ERROR] mysqld got signal 11 ;",
            "260101 12:00:00 [ERROR] /usr/sbin/mariadbd got signal 6 ;",
            "InnoDB: Assertion failure in file trx0trx.cc line 1",
            "[ERROR] WSREP: Inconsistency detected: Inconsistent by consensus on 1:2",
            "View callback failed. This is unrecoverable, restart required.",
            "is different from group state UUID 1, and SST request is null: restart required.",
        ] {
            assert!(is_violation(line, None), "{line}");
            assert!(is_violation(&format!("{}\n{line}", expected[0]), abort), "{line}");
        }
    }
}
