//! Tests the locally installed ZooKeeper.
//!
//! According to its documentation ("ZooKeeper Internals", consistency guarantees), writes are
//! linearizable. Reads are sequentially consistent but may be stale, because a server serves them
//! from its local data. `sync=true` makes the server catch up with the leader before each read.
//! That "does not strictly guarantee up-to-date data" either, because the leader does not confirm
//! that it still leads, so the guarantees stay the same.

mod admin;
mod client;
mod settings;

use std::ffi::OsString;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::verdict::{Guarantees, Level};
use rashomon_harness::internal::client::connection::Connection;
use rashomon_harness::internal::client::status::{NotServing, StatusResult, answer_within};
use rashomon_harness::internal::client::{DatabaseApi, Endpoint, Endpoints, NodeStatus};
use rashomon_harness::internal::judge::caveat::Caveat;
use rashomon_harness::internal::run_files::inputs::Inputs;
use rashomon_harness::internal::system::properties::{Hosting, Properties};
use rashomon_harness::internal::system::requirements::Requirements;
use rashomon_harness::internal::system::variation::HuntOptions;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::processes::process::Launch;
use rashomon_nemesis::internal::os::tool::Tool;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cluster::managed_cluster::database::Database;
use crate::cluster::managed_cluster::{self};
use crate::cluster::monitor::replicas::ReplicaProperties;
use crate::cluster::monitor::rules::Rules;
use crate::databases::start::start_cluster;
use crate::entry::SystemEntry;
use crate::settings::binary;
use crate::settings::binary::{Binary, CommonSettings};
use crate::settings::config_file::Configuration;
use crate::settings::stress_settings::{Padding, Stress};
use crate::settings::varied_settings::Chosen;
use client::ZooKeeperConnection;
use settings::{SYNC_LIMIT, TUNING};

/// The registry entry for ZooKeeper.
pub(crate) const ZOOKEEPER: SystemEntry = SystemEntry {
    name: "zookeeper",
    summary: "the locally installed ZooKeeper (Debian: zookeeper), reads may be stale",
    settings: "sync=true, \
               snapshots=frequent, program=DIR, config=FILE",
    make: |text| Ok(Arc::new(text.parse::<ZooKeeper>()?)),
};

const SERVER_BINARY: Binary = Binary {
    title: "ZooKeeper",
    file: "zookeeper.jar",
    package: "zookeeper",
    stresses: &[Stress::Snapshots],
};
const JAVA: Binary = Binary {
    title: "Java, which ZooKeeper needs,",
    file: "java",
    package: "default-jre-headless",
    stresses: &[],
};

const CLIENT_PORT: u16 = 2181;
/// The port on which followers connect to the leader.
const QUORUM_PORT: u16 = 2888;
const ELECTION_PORT: u16 = 3888;

/// Timeout of a status query. It is long because the JVM is slow on a busy machine.
const STATUS_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The settings of a ZooKeeper ensemble.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ZooKeeper {
    sync: bool,
    common: CommonSettings,
}

impl FromStr for ZooKeeper {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut zookeeper = ZooKeeper::default();
        for setting in binary::settings(text) {
            match setting.split_once('=') {
                Some(("sync", "true")) => zookeeper.sync = true,
                Some(("sync", "false")) => zookeeper.sync = false,
                Some(("program", dir)) if Path::new(dir).is_dir() => {
                    let jar = release_jar(Path::new(dir)).ok_or_else(|| {
                        format!(
                            "{setting}: this directory does not contain lib/zookeeper-VERSION.jar"
                        )
                    })?;
                    let jar = format!("program={}", jar.display());
                    zookeeper.common.parse_setting(&jar, &SERVER_BINARY)?;
                }
                _ if TUNING.parse(&mut zookeeper.common, setting)? => {}
                _ if zookeeper.common.parse_setting(setting, &SERVER_BINARY)? => {}
                _ => {
                    return Err(format!(
                        "invalid zookeeper setting {setting:?}; valid settings: sync=true, sync=false, \
                         {}",
                        TUNING.usage().replace("program=PATH", "program=RELEASE_DIRECTORY")
                    ));
                }
            }
        }
        Ok(zookeeper)
    }
}

/// Returns the server's JAR file in an unpacked Apache release.
fn release_jar(dir: &Path) -> Option<PathBuf> {
    let files = std::fs::read_dir(dir.join("lib")).ok()?.flatten().map(|entry| entry.path());
    let is_server = |path: &PathBuf| {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let version = name.strip_prefix("zookeeper-").and_then(|rest| rest.strip_suffix(".jar"));
        version.is_some_and(|version| version.starts_with(|it: char| it.is_ascii_digit()))
    };
    files.into_iter().find(is_server)
}

impl ZooKeeper {
    /// Returns the time needed to replace a leader. Followers abandon a leader after `syncLimit`
    /// times `tickTime`. Three more `tickTime` intervals allow for the vote and for catching up.
    fn election_time(&self) -> Duration {
        let setting =
            |name, default| u64::from(self.common.configured_number(name).unwrap_or(default));
        let sync_limit = match self.common.chosen.has("tickTime") {
            true => SYNC_LIMIT.into(),
            false => setting("syncLimit", SYNC_LIMIT),
        };
        Duration::from_millis(setting("tickTime", 1_000).saturating_mul(sync_limit + 3))
    }

    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        java()?;
        SERVER_BINARY.find(&self.common, binary_search_dirs()).map(Some)
    }

    fn missing_programs(&self) -> Vec<Tool> {
        let java = JAVA.missing(&CommonSettings::default(), java_dirs());
        [SERVER_BINARY.missing(&self.common, binary_search_dirs()), java].concat()
    }
}

impl System for ZooKeeper {
    fn name(&self) -> String {
        let sync = self.sync.then(|| "sync=true".to_owned());
        binary::name_with_settings("zookeeper", sync.into_iter().chain(self.common.settings()))
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=7, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        let mut guarantees = Guarantees::eventual();
        // Sequential consistency implies the session guarantees, for any data type.
        guarantees.others.extend([
            Guarantee::ReadYourWrites,
            Guarantee::MonotonicReads,
            Guarantee::MonotonicWrites,
            Guarantee::WritesFollowReads,
        ]);
        guarantees.isolation = Some(Level::STRICT_SERIALIZABLE);
        Ok(Profile { name: self.name(), guarantees, ..managed_cluster::default_profile() })
    }

    fn properties(&self) -> Properties {
        Properties {
            is_selectable: true,
            hosting: Hosting::Sandbox,
            admin_actions: admin::ADMIN_ACTIONS.map(String::from).into(),
            election_time: self.election_time(),
            // ZooKeeper's transaction logs and snapshots have checksums.
            detects_corruption: true,
            survives_minority_of: Properties::ANY_SIZE,
            ..Properties::default()
        }
    }

    fn hunt_options(&self) -> HuntOptions {
        HuntOptions {
            stress_variants: SERVER_BINARY.variants(&self.name()),
            variations: TUNING.variations(&self.common, self.program()),
            resumes_first_start: true,
        }
    }

    fn requirements(&self) -> Requirements {
        Requirements {
            program: self.program(),
            missing_programs: self.missing_programs(),
            ..Requirements::default()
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
            let (java, jar) = (java()?, SERVER_BINARY.find(&self.common, binary_search_dirs())?);
            TUNING.check(&self.common, &jar)?;
            let (config, chosen) = (self.common.configuration()?, self.common.chosen.clone());
            let extra_settings =
                if self.common.has_stress(Stress::Snapshots) { FREQUENT_SNAPSHOTS } else { "" };
            let extra_settings =
                [extra_settings, admin::settings(plan), &settings::lines(&chosen)].concat();
            let (sync, padding) = (self.sync, Padding::of(&self.common, plan));
            let servers =
                ZooKeeperEnsemble { sync, padding, chosen, extra_settings, java, jar, config };
            let cluster = start_cluster(self, Arc::new(servers), plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

fn java() -> Result<PathBuf, SystemError> {
    JAVA.find(&CommonSettings::default(), java_dirs())
}

fn java_dirs() -> Vec<PathBuf> {
    std::env::var_os("JAVA_HOME").iter().map(|home| PathBuf::from(home).join("bin")).collect()
}

/// Returns the directory of Debian's `zookeeper.jar`.
fn binary_search_dirs() -> Vec<PathBuf> {
    vec![DEBIAN_JARS.into()]
}

/// A running ZooKeeper ensemble.
#[derive(Clone, Debug)]
struct ZooKeeperEnsemble {
    sync: bool,
    padding: Padding,
    chosen: Chosen,
    /// Lines that are appended to each server's configuration.
    extra_settings: String,
    java: PathBuf,
    jar: PathBuf,
    config: Option<Configuration>,
}

/// The directory of Debian's Java libraries.
const DEBIAN_JARS: &str = "/usr/share/java";

/// JVM options for a small footprint, because several servers share one machine. Performance
/// counters are off, because their disk writes would add crash points.
const JAVA_OPTIONS: [&str; 6] = [
    "-XX:-UsePerfData",
    "-Xmx96m",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-Dzookeeper.jmx.log4j.disable=true",
    "-Dorg.slf4j.simpleLogger.showDateTime=true",
];

/// The settings that are used without a user configuration. The timeouts are half those of
/// ZooKeeper's sample configuration, so a server detects a lost quorum after five seconds.
const DEFAULT_SETTINGS: &str = "tickTime=1000\ninitLimit=10\nsyncLimit=5\n";

/// Settings for a snapshot and a new log after every 50 to 100 transactions. Logs grow in steps of
/// 64 KB instead of 64 MB. Each start purges all but the last three snapshots, and their logs.
const FREQUENT_SNAPSHOTS: &str = "snapCount=100\npreAllocSize=64\nautopurge.purgeInterval=1\n";

/// Prefixes of the settings that are removed from the user's configuration: paths outside the
/// test's directories, the user's own cluster, and access control.
const REMOVED_SETTINGS: [&str; 12] = [
    "admin.",
    "authProvider",
    "client",
    "data",
    "dynamicConfigFile",
    "group.",
    "metricsProvider.",
    "quorum.",
    "secureClient",
    "server.",
    "ssl",
    "weight.",
];

/// Returns the configuration file of `node`.
fn configuration(
    node: Node,
    endpoints: &Endpoints,
    data: &Path,
    user_config: Option<&str>,
) -> String {
    let own = endpoints[usize::from(node.0) - 1].address.ip();
    let is_kept =
        |line: &&str| !REMOVED_SETTINGS.iter().any(|name| line.trim_start().starts_with(name));
    let mut text: String = user_config.map_or(DEFAULT_SETTINGS.to_owned(), |user_config| {
        user_config.lines().filter(is_kept).map(|line| format!("{line}\n")).collect()
    });
    text += &format!(
        "dataDir={}\nclientPort={CLIENT_PORT}\nclientPortAddress={own}\nadmin.enableServer=false\n",
        data.display()
    );
    text.extend(endpoints.iter().map(|endpoint| server_line(*endpoint) + "\n"));
    text
}

/// Returns the line that declares a member of the ensemble.
fn server_line(endpoint: Endpoint) -> String {
    format!("server.{}={}:{QUORUM_PORT}:{ELECTION_PORT}", endpoint.node.0, endpoint.address.ip())
}

/// Shell script that writes the server's id to `myid` in its data directory, and then starts the
/// server.
const START_SCRIPT: &str =
    r#"[ -s "$0/myid" ] || { mkdir -p "$0" && echo "$1" > "$0/myid"; } && shift && exec "$@""#;

impl Database for ZooKeeperEnsemble {
    fn monitoring_rules(&self) -> Rules {
        // The codes 3 and 10 mean that the data directory or a snapshot cannot be written. Others
        // also stand for broken invariants, such as a commit that does not match its proposal.
        let stop = r"Severe unrecoverable error|exiting abnormally|Exiting JVM with code (3|10)\b";
        Rules::default().with_deliberate_stops(stop)
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn port(&self) -> u16 {
        CLIENT_PORT
    }

    /// Returns a long recovery timeout, because an election shows no progress. Servers resend their
    /// votes at intervals that grow to a minute (`fastleader.maxNotificationInterval`), and a
    /// failed attempt to follow a leader takes `initLimit` times `tickTime`.
    fn recovery_timeout(&self) -> Duration {
        let is_quick =
            ["tickTime", "fastleader.maxNotificationInterval"].map(|it| self.chosen.has(it));
        Duration::from_secs(if is_quick == [true; 2] { 45 } else { 120 })
    }

    fn needs_clean_exit(&self) -> bool {
        false
    }

    fn replica_properties(&self, at: Endpoint, _: bool) -> BoxFuture<'_, ReplicaProperties> {
        Box::pin(async move {
            let response = answer_within(STATUS_TIMEOUT, send_command(at, "srvr")).await;
            let response = response.unwrap_or_default();
            let values = field(&response, "Zxid:").zip(field(&response, "Node count:"));
            let count =
                values.map(|(zxid, count)| (format!("znode count at zxid {zxid}"), count.into()));
            let digests = answer_within(STATUS_TIMEOUT, send_command(at, "hash")).await;
            count.into_iter().chain(latest_digest(&digests.unwrap_or_default())).collect()
        })
    }

    fn caveats(&self) -> Vec<Caveat> {
        let caveat = Caveat::stale_reads(
            "reads may be stale; sync=true makes stale reads rare \
             (https://zookeeper.apache.org/doc/r3.9.3/zookeeperInternals.html#sc_consistency)",
        );
        let applies = !self.sync;
        Vec::from_iter(applies.then_some(caveat))
    }

    fn launch(&self, node: Node, endpoints: &Endpoints, directory: &RunDir) -> io::Result<Launch> {
        let data = managed_cluster::data_directory(directory, node);
        let node_dir = directory.node(&node.to_string());
        let file = node_dir.join("zoo.cfg");
        std::fs::write(
            &file,
            configuration(node, endpoints, &data, self.config.as_ref().map(Configuration::text))
                + &self.extra_settings,
        )?;
        let mut args: Vec<OsString> = vec!["-c".into(), START_SCRIPT.into(), data.clone().into()];
        args.push(node.0.to_string().into());
        args.push(self.java.clone().into());
        args.extend(JAVA_OPTIONS.map(Into::into));
        args.push("-Dzookeeper.4lw.commands.whitelist=srvr,hash".into());
        args.extend(["-cp".into(), self.class_path()]);
        args.push("org.apache.zookeeper.server.quorum.QuorumPeerMain".into());
        args.push(file.into());
        Ok(Launch { program: "sh".into(), args, data, log: node_dir.join("log") })
    }
}

impl ZooKeeperEnsemble {
    /// Returns the Java class path. An Apache release has all dependencies in one directory.
    /// Debian's JAR file references its dependencies itself, except for a logging backend and
    /// parts of Netty.
    fn class_path(&self) -> OsString {
        let dir = self.jar.parent().unwrap_or(Path::new(""));
        if dir.ends_with("lib") {
            return dir.join("*").into();
        }
        // A package that is only unpacked has its own Jute, and needs the installed libraries. Jute
        // comes first, because the server's JAR file refers to the installed one.
        let mut path = OsString::new();
        for library in
            ["zookeeper-jute.jar", "slf4j-simple.jar", "netty-codec.jar", "netty-resolver.jar"]
        {
            let is_unpacked = dir.join(library).exists();
            path.push(if is_unpacked { dir } else { Path::new(DEBIAN_JARS) }.join(library));
            path.push(":");
        }
        path.push(&self.jar);
        path
    }
}

impl DatabaseApi for ZooKeeperEnsemble {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move {
            let response = answer_within(STATUS_TIMEOUT, send_command(endpoint, "srvr")).await?;
            parse_status(&response).ok_or_else(|| NotServing::answering(&response))
        })
    }

    /// Makes a leader that has not written yet log a transaction. Until then, its followers report
    /// a zxid of an earlier epoch.
    fn final_status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move {
            let status = self.status(endpoint).await?;
            if status.leads && status.index == 0 {
                // The deletion fails, but gets a zxid. If it does not, the next query tries again.
                let write =
                    async { client::open(endpoint.address).await?.delete("/.no", None).await };
                let _ = answer_within(STATUS_TIMEOUT, write).await;
            }
            Ok(status)
        })
    }

    fn leads_by_majority(&self) -> bool {
        true
    }

    fn race_interval(&self) -> Option<Duration> {
        self.chosen.race_interval()
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Endpoint,
        endpoints: &'a Endpoints,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(admin::perform_admin_action(action, at, endpoints))
    }

    fn connect(
        &self,
        _home: Endpoint,
        _endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(ZooKeeperConnection::new(
            self.sync,
            self.chosen.varies_requests(),
            self.padding,
        )))
    }
}

/// Returns a server's response to a four-letter admin `command`, which is not part of the client
/// protocol.
async fn send_command(endpoint: Endpoint, command: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(endpoint.address).await?;
    stream.write_all(command.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

/// Returns the last digest in a response to `hash`, as a replica's property. Since 3.6, a server records
/// one for every 128th zxid. It also shows a difference that leaves the number of znodes equal.
fn latest_digest(response: &str) -> Option<(String, String)> {
    let (zxid, digest) = response.lines().last()?.split_once(": ")?;
    let zxid = u64::from_str_radix(zxid, 16).ok()?;
    Some((format!("digest of all znodes at zxid {zxid:#x}"), digest.to_owned()))
}

/// Returns the text after `name` in a response to `srvr`.
fn field<'a>(response: &'a str, name: &str) -> Option<&'a str> {
    response.lines().find_map(|line| line.strip_prefix(name)).map(str::trim)
}

/// Parses a response to `srvr`. The upper half of the last transaction id (zxid) is the leader's
/// epoch.
fn parse_status(response: &str) -> Option<NodeStatus> {
    let zxid = u64::from_str_radix(field(response, "Zxid: 0x")?, 16).ok()?;
    let leads = matches!(field(response, "Mode:")?, "leader" | "standalone");
    Some(NodeStatus { leads, term: zxid >> 32, index: zxid & u64::from(u32::MAX) })
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::client::{Endpoint, Endpoints, NodeStatus};
    use rashomon_nemesis::Node;

    use super::*;

    #[test]
    fn only_a_list_of_digests_gives_a_property() {
        let latest = ("digest of all znodes at zxid 0x200000100".into(), "-7".into());
        assert_eq!(latest_digest("200000080: 12\n200000100: -7\n"), Some(latest));
        for other in ["", "hash is not executed because it is not in the whitelist.\n", "Error: no"]
        {
            assert_eq!(latest_digest(other), None);
        }
    }

    #[test]
    fn external_settings_are_removed_from_the_configuration() {
        let endpoint =
            |node| Endpoint { node: Node(node), address: ([10, 0, 0, node as u8], 1).into() };
        let endpoints: Endpoints = [endpoint(1), endpoint(2)].into();
        let user_config = "dataDir=/var/lib/zookeeper\nsyncLimit=2\nserver.9=a:1:2\nclientPort=9\nmaxClientCnxns=0\n";
        assert_eq!(
            configuration(Node(2), &endpoints, Path::new("/run/n2"), Some(user_config)),
            "syncLimit=2\nmaxClientCnxns=0\ndataDir=/run/n2\nclientPort=2181\nclientPortAddress=10.0.0.2\n\
             admin.enableServer=false\nserver.1=10.0.0.1:2888:3888\nserver.2=10.0.0.2:2888:3888\n"
        );
    }

    #[test]
    fn srvr_responses_are_parsed() {
        let response = "Zookeeper version: 3.8.0\nZxid: 0x300000007\nMode: leader\nNode count: 5\n";
        assert_eq!(parse_status(response), Some(NodeStatus { leads: true, term: 3, index: 7 }));
        assert_eq!(
            parse_status("This ZooKeeper instance is not currently serving requests\n"),
            None
        );
    }

    #[test]
    fn settings_round_trip_and_invalid_ones_are_rejected() {
        let zookeeper: ZooKeeper = "zookeeper:sync=true".parse().unwrap();
        assert_eq!(zookeeper.name(), "zookeeper:sync=true");
        let error = "zookeeper:sync=yes".parse::<ZooKeeper>().unwrap_err();
        assert!(error.contains("sync=true"), "{error}");
        let error = "zookeeper:program=/".parse::<ZooKeeper>().unwrap_err();
        assert!(error.contains("lib/zookeeper-VERSION.jar"), "{error}");
    }
}
