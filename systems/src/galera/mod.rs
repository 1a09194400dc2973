//! MariaDB Galera Cluster, as it is installed on this machine: every node takes writes, and all apply the same
//! transactions in the same order.
//!
//! What it promises is in MariaDB's documentation (mariadb.com/docs/galera-cluster): a transaction is on every node
//! when it is acknowledged ("no data loss"). Its "Known Limitations" name what to expect without any fault: reads are
//! stale unless `wsrep_sync_wait` is set, and updates are lost when transactions write what they have read.

pub(crate) mod session;

use std::ffi::OsString;
use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rashomon_checker::transactions::{Isolation, Level, Order};
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::judge::Caveat;
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::Plan;
use rashomon_harness::pursuit::Attempt;
use rashomon_harness::run::inputs::Inputs;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::{Launch, Node};

use crate::Listed;
use crate::api::{Api, Connection, Place, Places, Said};
use crate::configuration::Configuration;
use crate::hosted::{self, Database, Hosted};
use crate::monitor::{ExpectedExit, Rules};
use crate::program::{self, Choice, Program};
use crate::sql::{Link, Session as _};
use crate::stress::Stress;
use session::Session;

/// Galera in the list of systems.
pub(crate) const GALERA: Listed = Listed {
    name: "galera",
    summary: "MariaDB Galera Cluster as installed here (Debian: mariadb-server, galera-4), all nodes take writes",
    settings: "wsrep_sync_wait=0..15, isolation=read-committed|repeatable-read|serializable, \
               snapshots=frequent, statements=varied, connections=short, program=PATH, \
               config=FILE",
    make: |text| Ok(Arc::new(text.parse::<Galera>()?)),
};

const PROGRAM: Program = Program {
    title: "MariaDB",
    file: "mariadbd",
    package: "mariadb-server galera-4",
    stresses: &[Stress::Snapshots, Stress::Statements, Stress::Connections],
};
const LIBRARY: Program =
    Program { title: "Galera", file: "libgalera_smm.so", package: "galera-4", stresses: &[] };

/// Where Debian has the server, and where distributions have the library.
const SERVERS: [&str; 2] = ["/usr/sbin", "/usr/libexec"];
const LIBRARIES: [&str; 4] =
    ["/usr/lib/galera", "/usr/lib/galera-4", "/usr/lib64/galera-4", "/usr/lib64/galera"];

/// MariaDB's default.
const REPEATABLE_READ: &str = "repeatable-read";

/// What each level promises wherever its transactions run. A transaction that writes what others have changed since
/// its snapshot "might see the table in a state that never existed in the database" (dev.mysql.com, "Consistent
/// Nonlocking Reads"), hence so little for `repeatable-read`. Locks of `serializable` hold at one node only.
const LEVELS: [(&str, Isolation); 3] = [
    ("read-committed", Isolation::ReadCommitted),
    (REPEATABLE_READ, Isolation::ReadUncommitted),
    ("serializable", Isolation::ReadCommitted),
];

/// A cluster with these settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Galera {
    /// Which statements wait until the node has all that was committed anywhere; a sum of 1, 2, 4 and 8.
    sync_wait: Option<u8>,
    /// The isolation level of the servers.
    level: Option<&'static str>,
    choice: Choice,
    /// The library, once it was looked for.
    library: PathBuf,
    /// The configuration, once it was read.
    config: Option<Configuration>,
}

impl FromStr for Galera {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut galera = Galera::default();
        for setting in program::settings(text) {
            let (name, value) = setting.split_once('=').unwrap_or((setting, ""));
            let wait = value.parse().ok().filter(|wait| name == "wsrep_sync_wait" && *wait < 16);
            let level = LEVELS.iter().find(|level| name == "isolation" && level.0 == value);
            if wait.is_some() {
                galera.sync_wait = wait;
            } else if let Some((level, _)) = level {
                galera.level = Some(level);
            } else if !galera.choice.take(setting, &PROGRAM)? {
                return Err(format!(
                    "{setting:?}: galera has the settings wsrep_sync_wait=0 to 15, isolation=read-committed, \
                     repeatable-read or serializable, {}",
                    PROGRAM.settings()
                ));
            }
        }
        Ok(galera)
    }
}

impl System for Galera {
    fn name(&self) -> String {
        let own = [
            self.sync_wait.map(|wait| format!("wsrep_sync_wait={wait}")),
            self.level.map(|level| format!("isolation={level}")),
        ];
        program::named("galera", own.into_iter().flatten().chain(self.choice.settings()))
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (3..=7, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        let chosen = self.level.unwrap_or(REPEATABLE_READ);
        let level = LEVELS.iter().find(|(name, _)| *name == chosen);
        let isolation = level.map_or(Isolation::ReadUncommitted, |(_, isolation)| *isolation);
        let isolation = Level::new(isolation, Order::Free);
        let waits = self.sync_wait.is_some_and(|wait| wait % 2 == 1);
        Ok(Profile {
            name: self.name(),
            guarantees: match waits {
                true => Guarantees::isolated(isolation),
                false => Guarantees { isolation: Some(isolation), ..Guarantees::lasting() },
            },
            has_leader: false,
            ..hosted::profile()
        })
    }

    fn admin_actions(&self) -> Vec<String> {
        session::ACTIONS.map(String::from).into()
    }

    fn stress_variants(&self) -> Vec<String> {
        PROGRAM.variants(&self.name())
    }

    /// There is no leader. The others drop a silent node after `evs.suspect_timeout`, and then agree on a new view.
    fn election_time(&self) -> Duration {
        Duration::from_secs(
            u64::from(self.choice.configured("evs.suspect_timeout").unwrap_or(5)) + 3,
        )
    }

    fn needs_hosts(&self) -> bool {
        true
    }

    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        self.found().map(|found| found.choice.program)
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
            let cluster = Hosted::start(self.found()?, plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// Makes the first node's data if there are none; the others copy them. A node that comes back first looks how far it
/// had come, as the service of Debian does, and so gets from the others what it has missed. If all were down, they
/// find each other again. What the user's own configuration says of places is overruled. Only an ordinary user can
/// receive a copy (by rsync) in a sandbox.
const START: &str = r#"
server=$1 library=$2 own=$3 all=$4 config=$5
shift 5
# The server's own tools come before those of an installed release.
PATH=${server%/*}:${server%/*/*}/bin:${server%/*/*}/scripts:$PATH:/usr/sbin:/sbin
# Servers of other runs may have the same process ids, by which they name their files for the moment.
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
  # If none knew it, they would agree that they have the same, whatever they have. Half a copy has none.
  position=$("$server" "$@" --wsrep-recover 2>&1 | sed -n 's/.*WSREP: Recovered position: *//p')
  set -- "$@" ${position:+--wsrep-start-position="$position"}
  # The last node of a cluster that was stopped must found it again ("Restarting the Cluster" in Galera's manual).
  # A node that has never joined has the same mark, but no sequence number.
  state=$0/data/grastate.dat
  if grep -qs '^safe_to_bootstrap: 1' "$state" && grep -q '^seqno: *[0-9]' "$state"; then
    set -- "$@" --wsrep-new-cluster
  fi
else
  mkdir -p "$0/data" "$0/tmp"
  if [ "$own" = "${all%%,*}" ]; then
    # The error stands above a long advice.
    said=$(mariadb-install-db "$defaults" $engines --basedir="${server%/*/*}" --datadir="$0/data" --tmpdir="$0/tmp" \
      --user= --skip-log-error --skip-test-db --auth-root-authentication-method=normal 2>&1) || { echo "$said"; echo "$said" | grep ERROR; exit 1; }
    set -- "$@" --wsrep-new-cluster
  fi
fi
exec "$server" "$@"
"#;

/// How long a node may take to say how it is.
const ASK_LIMIT: Duration = Duration::from_secs(2);
/// How long all nodes may take to start: the first makes its data, and the others copy them one after the other.
const START_LIMIT: Duration = Duration::from_secs(300);

impl Galera {
    /// With the programs that it needs.
    fn found(&self) -> Result<Self, SystemError> {
        let folders = |names: &[&str]| names.iter().map(PathBuf::from).collect();
        let program = PROGRAM.find(&self.choice, folders(&SERVERS))?;
        let library = LIBRARY.find(&Choice::default(), folders(&LIBRARIES))?;
        let choice = Choice { program: Some(program), ..self.choice.clone() };
        Ok(Galera { config: choice.configuration()?, choice, library, ..self.clone() })
    }

    /// What the servers are started with: what was asked for, and without the user's own configuration smaller files
    /// than usual, since they are kept in memory.
    fn options(&self) -> Vec<OsString> {
        let mut options = Vec::new();
        let mut provider = match &self.config {
            Some(config) => provider_options(config.text()),
            None => {
                options.push("--innodb-log-file-size=32M".into());
                "gcache.size=32M".to_owned()
            }
        };
        if self.choice.has(Stress::Snapshots) {
            // The later setting wins. A node that has missed more than the cache holds gets a snapshot.
            options.push("--innodb-log-file-size=4M".into());
            let others =
                provider.split(';').filter(|it| !it.is_empty() && !it.starts_with("gcache."));
            provider = others
                .chain(["gcache.size=128K", "gcache.page_size=1M"])
                .collect::<Vec<_>>()
                .join(";");
        }
        if !provider.contains("pc.wait_prim_timeout") {
            // After the default of 30 s a node without a primary component exits, and would need another start.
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

/// Returns the last `wsrep_provider_options` of a configuration, without TLS and addresses.
fn provider_options(config: &str) -> String {
    const OVERRIDDEN: [&str; 5] =
        ["base_", "gmcast.listen_addr", "gmcast.mcast_", "ist.recv_", "socket.ssl"];
    let setting = |line: &str| {
        let (name, value) = line.split_once('=')?;
        let name = name.trim().replace('-', "_").to_lowercase();
        (name.trim_start_matches("loose_") == "wsrep_provider_options").then(|| value.to_owned())
    };
    let value = config.lines().rev().find_map(setting).unwrap_or_default();
    let options = value.split('#').next().unwrap_or_default().trim().trim_matches(['"', '\'']);
    let is_kept = |option: &&str| !OVERRIDDEN.iter().any(|name| option.starts_with(name));
    options.split(';').map(str::trim).filter(is_kept).collect::<Vec<_>>().join(";")
}

impl Database for Galera {
    /// A server aborts by design if it finds no primary component, or if its state transfer is interrupted.
    fn rules(&self) -> Rules {
        Rules::default().expecting(ExpectedExit::after_logging(
            "failed to reach primary view|failed to open gcomm backend|Will never receive state|\
             State transfer request failed|SST failed|Failed to prepare for .* SST|restart required",
        ))
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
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
            self.sync_wait.is_none_or(|wait| wait % 2 == 0) && self.choice.config.is_none();
        let outage = Caveat::no_recovery_after_outage(
            "after most nodes were down, an operator may have to bootstrap the primary component \
             (https://galeracluster.com/library/documentation/crash-recovery.html)",
        );
        applies.then_some(caveat).into_iter().chain([outage]).collect()
    }

    fn launch(&self, node: Node, places: &Places, directory: &RunDir) -> io::Result<Launch> {
        let data = hosted::data(directory, node);
        let address = |place: &Place| place.address.ip().to_string();
        let all: Vec<String> = places.iter().map(address).collect();
        let own = all[usize::from(node.0) - 1].clone();
        let user = ["--user", "--map-user=1000", "--map-group=1000", "sh", "-c", START];
        let program = self.choice.program.clone().unwrap_or_default();
        let args = user.into_iter().map(OsString::from);
        let args = args.chain([data.clone(), program, self.library.clone()].map(Into::into));
        let args = args.chain([own.into(), all.join(",").into()]);
        let args = args.chain([self.choice.config_argument().to_owned()]).chain(self.options());
        let log = directory.node(&node.to_string()).join("log");
        Ok(Launch { program: "unshare".into(), args: args.collect(), data, log })
    }

    /// A server that copies all data from another shows no progress meanwhile.
    fn patience(&self) -> Duration {
        Duration::from_secs(90)
    }

    /// Waits until all nodes have joined, and makes the table at one: the others get it too.
    fn set_up(&self, places: &Places) -> BoxFuture<'static, Result<(), SystemError>> {
        let (galera, places, began) = (self.clone(), places.clone(), Instant::now());
        Box::pin(async move {
            for place in places.iter().copied() {
                while galera.ask(place).await.is_none() {
                    if began.elapsed() > START_LIMIT {
                        let what =
                            "start all nodes; their logs are in `nodes` of the run's directory";
                        let seconds = START_LIMIT.as_secs_f64();
                        return Err(SystemError::TooLate { what: what.into(), seconds });
                    }
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
            }
            let is_indexed = galera.choice.has(Stress::Statements);
            let made = async {
                Session::open(places[0].address, "").await?.create_table(is_indexed).await
            };
            made.await.map_err(|error| SystemError::Other {
                what: "cannot make a table".into(),
                source: Box::new(error),
            })
        })
    }
}

impl Api for Galera {
    fn ask(&self, place: Place) -> BoxFuture<'_, Option<Said>> {
        Box::pin(async move {
            let status = async { Session::open(place.address, "").await?.status().await };
            let status = tokio::time::timeout(ASK_LIMIT, status).await.ok()?.ok()?;
            let of = |name: &str| status.iter().find(|it| it.0 == name).map(|it| &*it.1);
            let is_member = of("wsrep_cluster_status") == Some("Primary")
                && of("wsrep_ready") == Some("ON")
                && of("wsrep_local_state_comment") == Some("Synced");
            is_member.then_some(())?;
            Some(Said {
                leads: false,
                term: of("wsrep_cluster_conf_id")?.parse().ok()?,
                index: of("wsrep_last_committed")?.parse().ok()?,
            })
        })
    }

    fn has_leader(&self) -> bool {
        false
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Place,
        _: &'a Places,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(session::administer(action, at.address))
    }

    fn connect(&self, _home: Place, _: &Places) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(Link::<Session>::new("", &self.choice)))
    }
}

impl Connection for Link<Session> {
    fn send<'a>(
        &'a mut self,
        place: Place,
        operation: &'a Operation,
        within: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(self.perform(place.address, operation, within))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn provider_options_lose_tls_and_addresses() {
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
    fn only_the_last_node_of_a_stopped_cluster_founds_it_again() {
        let node = tempfile::tempdir().unwrap();
        std::fs::create_dir(node.path().join("data")).unwrap();
        for (seqno, mark, founds) in [(7, 1, true), (7, 0, false), (-1, 1, false)] {
            let state = format!("seqno:   {seqno}\nsafe_to_bootstrap: {mark}\n");
            std::fs::write(node.path().join("data/grastate.dat"), state).unwrap();
            let mut start = std::process::Command::new("sh");
            start.args(["-c", START]).arg(node.path()).args(["echo", "", "a", "a,b", ""]);
            let arguments = String::from_utf8(start.output().unwrap().stdout).unwrap();
            assert!(arguments.contains("gcomm://a,b"), "{arguments}");
            assert_eq!(arguments.contains("--wsrep-new-cluster"), founds, "{seqno} {mark}");
        }
    }

    #[test]
    fn settings_are_those_of_galera() {
        let text = "galera:wsrep_sync_wait=1,isolation=serializable";
        let galera: Galera = text.parse().expect("its settings");
        assert_eq!((galera.sync_wait, galera.level), (Some(1), Some("serializable")));
        assert_eq!(galera.name(), text);
        let error = "galera:wsrep_sync_wait=16".parse::<Galera>().unwrap_err();
        assert!(error.contains("wsrep_sync_wait=0 to 15"), "{error}");
    }
}
