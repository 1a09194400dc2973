//! Tests a single server of the locally installed PostgreSQL, at any isolation level.
//!
//! According to its documentation, *read committed* allows lost updates, *repeatable read* is
//! snapshot isolation and allows write skew, and *serializable* allows neither (postgresql.org,
//! "Transaction Isolation").

pub(crate) mod admin;
mod schema;
pub(crate) mod session;
pub(crate) mod settings;
mod statements;

use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::verdict::{Guarantees, Level};
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::connection::{Connection, SessionKind};
use rashomon_harness::internal::client::status::{StatusResult, answer_within};
use rashomon_harness::internal::client::{DatabaseApi, Endpoint, Endpoints, NodeStatus};
use rashomon_harness::internal::run_files::inputs::Inputs;
use rashomon_harness::internal::run_files::transcript::note_setup;
use rashomon_harness::internal::system::properties::{Hosting, Properties};
use rashomon_harness::internal::system::requirements::Requirements;
use rashomon_harness::internal::system::variation::HuntOptions;
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::internal::inject::processes::process::Launch;
use rashomon_nemesis::{FaultKind, FaultKinds, Node};

use crate::client::api::check_table;
use crate::client::sql::{Session as _, SqlClient, SqlOptions};
use crate::cluster::managed_cluster::database::Database;
use crate::cluster::managed_cluster::{self};
use crate::cluster::monitor::rules::Rules;
use crate::databases::start::start_cluster;
use crate::entry::SystemEntry;
use crate::settings::binary;
use crate::settings::binary::{Binary, CommonSettings};
use crate::settings::config_file::Configuration;
use crate::settings::stress_settings::Stress;
use session::Session;
use settings::TUNING;

/// The registry entry for PostgreSQL.
pub(crate) const POSTGRES: SystemEntry = SystemEntry {
    name: "postgres",
    summary: "the locally installed PostgreSQL (Debian: postgresql), one server, serializable",
    settings: "isolation=read-committed|repeatable-read|serializable, \
               snapshots=frequent, statements=varied, connections=short, program=PATH, config=FILE",
    make: |text| Ok(Arc::new(text.parse::<Postgres>()?)),
};

pub(crate) const SERVER_BINARY: Binary = Binary {
    title: "PostgreSQL",
    file: "postgres",
    package: "postgresql",
    stresses: &[Stress::Snapshots, Stress::Statements, Stress::Connections],
};

pub(crate) const SERIALIZABLE: &str = "serializable";

/// PostgreSQL's isolation levels, and their equivalents in the literature.
const ISOLATION_LEVELS: [(&str, Isolation); 3] = [
    ("read-committed", Isolation::ReadCommitted),
    ("repeatable-read", Isolation::SnapshotIsolation),
    (SERIALIZABLE, Isolation::Serializable),
];

/// Parses an `isolation=` setting. Returns `None` unless it names one of [`ISOLATION_LEVELS`].
pub(crate) fn level(setting: &str) -> Option<&'static str> {
    let chosen = setting.strip_prefix("isolation=")?;
    ISOLATION_LEVELS.iter().map(|(name, _)| *name).find(|name| *name == chosen)
}

/// Records for bug reports that the clients' transactions run at `level`.
pub(crate) fn note_level(level: &str) {
    let level = level.replace('-', " ");
    note_setup(format_args!(
        "SET default_transaction_isolation = '{level}';  -- as an option of each connection"
    ));
}

/// Returns the isolation that PostgreSQL guarantees at `level`.
pub(crate) fn guaranteed_level(level: &str) -> Level {
    let known = ISOLATION_LEVELS.iter().find(|(name, _)| *name == level);
    Level::new(known.map_or(Isolation::ReadCommitted, |(_, isolation)| *isolation), Order::Free)
}

/// The settings of a PostgreSQL server.
#[derive(Debug)]
struct Postgres {
    level: &'static str,
    common: CommonSettings,
}

impl FromStr for Postgres {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut postgres = Postgres { level: SERIALIZABLE, common: CommonSettings::default() };
        for setting in binary::settings(text) {
            match level(setting) {
                Some(level) => postgres.level = level,
                None if postgres.common.parse_setting(setting, &SERVER_BINARY)? => {}
                None if TUNING.parse(&mut postgres.common, setting)? => {}
                None => {
                    let names = ISOLATION_LEVELS.map(|(name, _)| name).join("|");
                    return Err(format!(
                        "invalid postgres setting {setting:?}; valid settings: isolation={names}, {}",
                        TUNING.usage()
                    ));
                }
            }
        }
        Ok(postgres)
    }
}

impl Postgres {
    /// Returns a short time, because a single server has no election for a fault to outlast.
    fn election_time(&self) -> Duration {
        Duration::from_secs(1)
    }

    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        SERVER_BINARY.find(&self.common, debian_bin_dirs()).map(Some)
    }

    /// Returns the settings variants for stress tests. They include the weaker isolation levels,
    /// because the conflict checks of `serializable`, the default here, can mask a bug in a weaker
    /// level.
    fn stress_variants(&self) -> Vec<String> {
        let weaker = ISOLATION_LEVELS
            .iter()
            .rev()
            .filter(|it| self.level == SERIALIZABLE && it.0 != self.level);
        let varied = weaker.map(|(level, _)| {
            let name = Postgres { level, common: self.common.clone() }.name();
            crate::settings::stress_settings::variants(&name, &[Stress::Statements.setting()])
                .pop()
                .unwrap_or(name)
        });
        varied.chain(SERVER_BINARY.variants(&self.name())).collect()
    }
}

impl System for Postgres {
    fn name(&self) -> String {
        let level = (self.level != SERIALIZABLE).then(|| format!("isolation={}", self.level));
        binary::name_with_settings("postgres", level.into_iter().chain(self.common.settings()))
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=1, 1)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        Ok(Profile {
            name: self.name(),
            // Pauses are not supported for this store.
            faults: FaultKinds([FaultKind::Kill, FaultKind::Restart].into()),
            guarantees: Guarantees::isolated(guaranteed_level(self.level)),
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
            stress_variants: self.stress_variants(),
            variations: TUNING.variations(&self.common, self.program()),
            ..HuntOptions::default()
        }
    }

    fn requirements(&self) -> Requirements {
        Requirements {
            program: self.program(),
            missing_programs: SERVER_BINARY.missing(&self.common, debian_bin_dirs()),
            why_needs_namespaces: managed_cluster::why_root_needs_namespaces("postgres"),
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
            let program = SERVER_BINARY.find(&self.common, debian_bin_dirs())?;
            TUNING.check(&self.common, &program)?;
            // PostgreSQL's other binaries are in the same directory.
            let bin_dir = program.parent().map(PathBuf::from).unwrap_or_default();
            let config = self.common.configuration()?;
            note_level(self.level);
            let (options, clients) = (SqlOptions::new(&self.common, plan), plan.concurrency);
            let server = Server { bin_dir, level: self.level, config, options, clients };
            let cluster = start_cluster(self, Arc::new(server), plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// Returns Debian's directories of PostgreSQL binaries, newest version first.
pub(crate) fn debian_bin_dirs() -> Vec<PathBuf> {
    let dirs = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let mut dirs: Vec<PathBuf> = dirs.map(|entry| entry.path().join("bin")).collect();
    let number = |dir: &PathBuf| dir.parent()?.file_name()?.to_str()?.parse::<u32>().ok();
    sort::by(&mut dirs, |dir| std::cmp::Reverse(number(dir)));
    dirs
}

/// Log patterns that indicate a bug: a failed assertion, a panic, or a server process that a signal
/// killed, which the main process survives. SIGHUP, SIGINT, SIGQUIT and SIGTERM are left out,
/// because the server sends them itself. Rashomon's kills are never logged, because it first stops
/// the main process.
pub(crate) const BUG_LOG_PATTERNS: &[&str] = &[
    "^TRAP: ",
    r"\bPANIC:  ",
    "was terminated by signal 6:",
    "was terminated by signal 11",
    r"\(PID \d+\) was terminated by signal ([45789]|1[02346-9]|[2-6]\d)\b",
];

/// Matches the lines with which the server gives up after a failed system call.
pub(crate) const STOP_PATTERN: &str = r"\bPANIC:  could not |\bFATAL:  could not (write|open|create|read|fsync|map)|due to startup process failure";

/// Shell script that initialises the data directory if necessary, and starts the server.
///
/// The script runs as an unprivileged user, because every process in a sandbox is root and
/// PostgreSQL refuses to run as root. It creates the table in single-user mode, and retries until
/// the backend processes of a killed server have released the data directory. Paths and addresses
/// in the user's configuration are overridden, including the files that Debian's configuration
/// names.
const START_SCRIPT: &str = r#"
schema=$4 parameters=$5 small=$6 checksums=$7 segments=
if [ -n "$small" ] && "$1/initdb" --help | grep -q wal-segsize; then segments=--wal-segsize=1
elif [ -n "$small" ]; then parameters="$parameters -c min_wal_size=32MB -c max_wal_size=32MB"; fi
set -- "$1" "$2" "$3" $parameters -D "$0" -c data_directory="$0" -c hba_file="$0/pg_hba.conf" \
  -c ident_file="$0/pg_ident.conf" -c external_pid_file= -c ssl=off -c logging_collector=off \
  -c archive_mode=off \
  -c log_destination=stderr -c lc_messages=C
if [ ! -s "$0/PG_VERSION" ]; then
  "$1/initdb" -D "$0" -A trust -U postgres -E UTF8 --locale=C -N $segments $checksums || exit
  echo "host all all all trust" >> "$0/pg_hba.conf"
  printf "include '%s'\n" "$3" >> "$0/postgresql.conf"
fi
programs=$1 address=$2
shift 3
# In 9.5, backends outlive a killed server while their clients stay connected. Their titles contain this name.
cluster=rashomon-$(echo "$0" | cksum | tr ' ' -)
tries=0
until output=$(echo "$schema" |
  "$programs/postgres" --single "$@" postgres 2>&1); do
  case $output in
    *"lock file"* | *"shared memory block"*)
      kill -QUIT $(grep -las "^postgres: $cluster: " /proc/[0-9]*/cmdline | cut -d/ -f3) 2>/dev/null
      sleep 0.1
      # A crash can leave the lock file empty or half written. PostgreSQL then asks the operator to remove it.
      tries=$((tries + 1))
      [ $((tries % 10)) != 0 ] || { echo "$output"; rm -f "$0/postmaster.pid"; } ;;
    *) echo "$output"; exit 1 ;;
  esac
done
# Crash recovery happens in single-user mode, so its warnings would otherwise be lost.
echo "$output" | grep 'WARNING:  '
# The checkpointer starts during recovery, and ignores `archive_timeout` until something wakes it.
[ -z "$segments" ] || (
  (until grep -qs ^ready "$0/postmaster.pid"; do kill -0 $$ || exit; sleep 0.2; done; kill -HUP $$) 2>/dev/null &
)
exec "$programs/postgres" -c max_connections=500 -c deadlock_timeout=100ms "$@" -c listen_addresses="$address" \
  -c port=5432 -c cluster_name="$cluster" -c unix_socket_directories=
"#;

/// Comments out the `lc_` settings in `config`, because their locales may not be installed on this
/// machine.
fn without_locales(config: &str) -> String {
    let prefix = |line: &str| if line.trim_start().starts_with("lc_") { "#" } else { "" };
    config.lines().flat_map(|line| [prefix(line), line, "\n"]).collect()
}

/// Timeout of a status query.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for the server to start and create the table.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A running server, and the isolation level of its clients.
#[derive(Clone, Debug)]
struct Server {
    bin_dir: PathBuf,
    level: &'static str,
    config: Option<Configuration>,
    options: SqlOptions,
    /// The number of clients.
    clients: u16,
}

impl Database for Server {
    fn monitoring_rules(&self) -> Rules {
        Rules::with_patterns(BUG_LOG_PATTERNS).with_deliberate_stops(STOP_PATTERN)
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn port(&self) -> u16 {
        5432
    }

    /// Returns a long recovery timeout, because crash recovery syncs every file and replays the WAL
    /// without showing progress.
    fn recovery_timeout(&self) -> Duration {
        Duration::from_secs(90)
    }

    fn launch(&self, node: Node, endpoints: &Endpoints, directory: &RunDir) -> io::Result<Launch> {
        let data = managed_cluster::data_directory(directory, node);
        let shell = ["sh", "-c", START_SCRIPT].map(Into::into);
        let user = managed_cluster::as_ordinary_user(1000).into_iter().chain(shell);
        // Use a subdirectory: `initdb` needs an empty directory, and `data` also holds the node's
        // private copies of the paths in the user's configuration.
        let settings = [data.join("pgdata").into_os_string(), self.bin_dir.as_os_str().to_owned()];
        let address = endpoints[0].address.ip().to_string();
        let node_dir = directory.node(&node.to_string());
        let config = std::path::absolute(node_dir.join("postgresql.conf"))?;
        let text = self.config.as_ref().map_or("", Configuration::text);
        std::fs::write(&config, without_locales(text))?;
        let config = config.to_string_lossy().replace('\\', "\\\\").replace('\'', "''");
        let args = user.chain(settings).chain([address.into(), config.into()]);
        let common = &self.options.common;
        let parameters = settings::parameters(common, self.clients).into_iter();
        let parameters: Vec<_> = parameters.map(|(name, it)| format!("-c {name}={it}")).collect();
        let small = if settings::has_small_segments(common) { "small" } else { "" };
        let checksums = if common.chosen.has("data_checksums") { "--data-checksums" } else { "" };
        let parameters = parameters.join(" ");
        let mut args =
            args.chain([schema::CREATE_TABLE, &parameters, small, checksums].map(Into::into));
        let log = node_dir.join("log");
        Ok(Launch {
            program: args.next().unwrap_or_default().into(),
            args: args.collect(),
            data,
            log,
        })
    }

    /// Replaces the table that the start script creates, if the settings may select another schema.
    fn set_up(&self, endpoints: &Endpoints) -> BoxFuture<'static, Result<(), SystemError>> {
        let (common, level, address) =
            (self.options.common.clone(), self.level, endpoints[0].address);
        let is_plain =
            !common.has_stress(Stress::Statements) && common.chosen.settings().count() == 0;
        Box::pin(async move {
            let started = Instant::now();
            while !is_plain && !session::create_table(address, &common, level).await? {
                if started.elapsed() > START_TIMEOUT {
                    let (what, seconds) = ("create the table".into(), START_TIMEOUT.as_secs_f64());
                    return Err(SystemError::TooLate { what, seconds });
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            Ok(())
        })
    }
}

impl DatabaseApi for Server {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move {
            let session = Session::open(endpoint.address, self.level);
            answer_within(STATUS_TIMEOUT, session).await?;
            Ok(NodeStatus { leads: true, term: 1, index: 0 })
        })
    }

    fn final_status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move {
            let status = self.status(endpoint).await?;
            check_table::<Session>(endpoint, self.level, STATUS_TIMEOUT).await.map(|()| status)
        })
    }

    fn has_leader(&self) -> bool {
        false
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Endpoint,
        _: &'a Endpoints,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(admin::perform(action, at, &self.options.common, self.level))
    }

    fn race_interval(&self) -> Option<Duration> {
        self.options.common.chosen.race_interval()
    }

    fn connect(&self, _home: Endpoint, _: &Endpoints) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(SqlClient::<Session>::new(self.level, &self.options)))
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
    fn warnings_of_the_recovery_before_the_start_are_logged() {
        use std::os::unix::fs::PermissionsExt;

        let directory = tempfile::tempdir().unwrap();
        let (path, program) = (directory.path(), directory.path().join("postgres"));
        std::fs::write(path.join("PG_VERSION"), "18\n").unwrap();
        let script =
            "#!/bin/sh\n[ $1 != --single ] || printf 'backend>\\n[7] WARNING:  lost\\n' >&2\n";
        // A file that this process has opened for writing may be busy in a concurrent fork.
        let mut write = std::process::Command::new("sh");
        write.args(["-c", r#"printf %s "$1" > "$0""#]).arg(&program).arg(script).status().unwrap();
        std::fs::set_permissions(&program, PermissionsExt::from_mode(0o755)).unwrap();
        let mut start = std::process::Command::new("sh");
        start.args(["-c", START_SCRIPT]).args([path, path]).args(["address", "config", "schema"]);
        let output = start.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(String::from_utf8(output.stdout).unwrap(), "[7] WARNING:  lost\n");
    }

    #[test]
    fn a_server_process_that_dies_of_any_fatal_signal_is_a_violation() {
        let is_violation = |log: &str| {
            crate::cluster::monitor::is_violation(Rules::with_patterns(BUG_LOG_PATTERNS), log, None)
        };
        for signal in 1..=64 {
            for process in ["server process", "checkpointer process", "startup process"] {
                let line =
                    format!("LOG:  {process} (PID 7) was terminated by signal {signal}: Name");
                assert_eq!(is_violation(&line), ![1, 2, 3, 15].contains(&signal), "{line}");
            }
        }
        assert!(is_violation(
            "12:00:00 UTC [7] PANIC:  could not locate a valid checkpoint record"
        ));
        assert!(!is_violation("FATAL:  the database system is starting up"));
        assert!(!is_violation("LOG:  background worker \"a\" (PID 7) exited with exit code 1"));
    }
}
