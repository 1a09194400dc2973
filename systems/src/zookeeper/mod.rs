//! ZooKeeper, as it is installed on this machine.
//!
//! Its documentation ("ZooKeeper Internals", consistency guarantees) says that writes are linearizable, and that reads
//! are sequentially consistent but may be stale, since a server answers them from what it has. `sync=true` lets it
//! catch up with the leader before each read. That "does not strictly guarantee up-to-date data" either, for the
//! leader does not ask the others whether it still leads, so the guarantees stay the same.

mod admin;
mod client;

use std::ffi::OsString;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::transactions::Level;
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::judge::Caveat;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::inputs::Inputs;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::{Launch, Node};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::Listed;
use crate::api::{Api, Connection, Place, Places, Said, for_size};
use crate::configuration::Configuration;
use crate::hosted::{self, Database, Hosted};
use crate::program::{self, Choice, Program};
use crate::stress::Stress;
use client::Link;

/// ZooKeeper in the list of systems.
pub(crate) const ZOOKEEPER: Listed = Listed {
    name: "zookeeper",
    summary: "ZooKeeper as installed here (Debian: zookeeper), reads may be stale",
    settings: "sync=true, \
               snapshots=frequent, program=FOLDER, config=FILE",
    make: |text| Ok(Arc::new(text.parse::<ZooKeeper>()?)),
};

const PROGRAM: Program = Program {
    title: "ZooKeeper",
    file: "zookeeper.jar",
    package: "zookeeper",
    stresses: &[Stress::Snapshots],
};
const JAVA: Program = Program {
    title: "Java, which ZooKeeper needs,",
    file: "java",
    package: "default-jre-headless",
    stresses: &[],
};

const CLIENTS: u16 = 2181;
/// Where followers find their leader, and where leaders are elected.
const FOLLOWERS: u16 = 2888;
const ELECTIONS: u16 = 3888;

/// How long a node may take to say how it is: long, for Java is slow where others need the processor.
const STATUS_LIMIT: Duration = Duration::from_millis(1_500);

/// A cluster with these settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ZooKeeper {
    sync: bool,
    choice: Choice,
}

impl FromStr for ZooKeeper {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut zookeeper = ZooKeeper::default();
        for setting in program::settings(text) {
            match setting.split_once('=') {
                Some(("sync", "true")) => zookeeper.sync = true,
                Some(("sync", "false")) => zookeeper.sync = false,
                Some(("program", folder)) if Path::new(folder).is_dir() => {
                    let jar = released(Path::new(folder)).ok_or_else(|| {
                        format!("{setting}: there is no lib/zookeeper-VERSION.jar in this folder")
                    })?;
                    let jar = format!("program={}", jar.display());
                    zookeeper.choice.take(&jar, &PROGRAM)?;
                }
                _ if zookeeper.choice.take(setting, &PROGRAM)? => {}
                _ => {
                    return Err(format!(
                        "{setting:?}: zookeeper has the settings sync=true, sync=false, snapshots=frequent, \
                         program=FOLDER of a release, config=FILE"
                    ));
                }
            }
        }
        Ok(zookeeper)
    }
}

/// The server's file in an unpacked release of the Apache project.
fn released(folder: &Path) -> Option<PathBuf> {
    let files = std::fs::read_dir(folder.join("lib")).ok()?.flatten().map(|entry| entry.path());
    let is_server = |path: &PathBuf| {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let version = name.strip_prefix("zookeeper-").and_then(|rest| rest.strip_suffix(".jar"));
        version.is_some_and(|version| version.starts_with(|it: char| it.is_ascii_digit()))
    };
    files.into_iter().find(is_server)
}

impl System for ZooKeeper {
    fn name(&self) -> String {
        let sync = self.sync.then(|| "sync=true".to_owned());
        program::named("zookeeper", sync.into_iter().chain(self.choice.settings()))
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=7, 3)
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        let mut guarantees = for_size(nodes, Guarantees::lasting());
        // What sequential consistency means for a session, whatever the keys hold.
        guarantees.others.extend([
            Guarantee::ReadYourWrites,
            Guarantee::MonotonicReads,
            Guarantee::MonotonicWrites,
            Guarantee::WritesFollowReads,
        ]);
        guarantees.isolation = Some(Level::STRICT_SERIALIZABLE);
        Ok(Profile { name: self.name(), guarantees, ..hosted::profile() })
    }

    fn admin_actions(&self) -> Vec<String> {
        admin::ACTIONS.map(String::from).into()
    }

    fn stress_variants(&self) -> Vec<String> {
        PROGRAM.variants(&self.name())
    }

    /// Followers give a leader up after `syncLimit` ticks. Three more allow for the vote and for catching up.
    fn election_time(&self) -> Duration {
        let setting = |name, default| u64::from(self.choice.configured(name).unwrap_or(default));
        Duration::from_millis(
            setting("tickTime", 1_000).saturating_mul(setting("syncLimit", 5) + 3),
        )
    }

    fn resumes_first_start(&self) -> bool {
        true
    }

    /// Transaction logs and snapshots have checksums.
    fn detects_corruption(&self) -> bool {
        true
    }

    fn needs_hosts(&self) -> bool {
        true
    }

    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        java()?;
        PROGRAM.find(&self.choice, folders()).map(Some)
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
            let (java, jar) = (java()?, PROGRAM.find(&self.choice, folders())?);
            let config = self.choice.configuration()?;
            let tuning = if self.choice.has(Stress::Snapshots) { FREQUENT_SNAPSHOTS } else { "" };
            let tuning = [tuning, admin::settings(plan)].concat();
            let servers = Servers { sync: self.sync, tuning, java, jar, config };
            let cluster = Hosted::start(servers, plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

fn java() -> Result<PathBuf, SystemError> {
    let home = std::env::var_os("JAVA_HOME").map(|home| PathBuf::from(home).join("bin"));
    JAVA.find(&Choice::default(), home.into_iter().collect())
}

/// Where Debian has the server's file.
fn folders() -> Vec<PathBuf> {
    vec!["/usr/share/java".into()]
}

/// The servers of a cluster.
#[derive(Clone, Debug)]
struct Servers {
    sync: bool,
    /// Lines that end each server's configuration.
    tuning: String,
    java: PathBuf,
    jar: PathBuf,
    config: Option<Configuration>,
}

/// Small, because several servers run on one machine. Performance counters would add crash points of the JVM's own.
const JAVA_OPTIONS: [&str; 6] = [
    "-XX:-UsePerfData",
    "-Xmx96m",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-Dzookeeper.jmx.log4j.disable=true",
    "-Dorg.slf4j.simpleLogger.showDateTime=true",
];

/// What holds unless the user's configuration says something else: half the times of the example that comes with
/// ZooKeeper, so a server notices after five seconds that it is alone.
const DEFAULTS: &str = "tickTime=1000\ninitLimit=10\nsyncLimit=5\n";

/// A snapshot and a new log after 50 to 100 transactions. Logs grow in steps of 64 KB instead of 64 MB. Each
/// start purges all but the last three snapshots, and their logs.
const FREQUENT_SNAPSHOTS: &str = "snapCount=100\npreAllocSize=64\nautopurge.purgeInterval=1\n";

/// What a configuration says of places outside the run, of the cluster that it was written for, and of who may
/// connect.
const ELSEWHERE: [&str; 12] = [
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

/// The configuration of a node.
fn configuration(node: Node, places: &Places, data: &Path, users: Option<&str>) -> String {
    let own = places[usize::from(node.0) - 1].address.ip();
    let is_kept = |line: &&str| !ELSEWHERE.iter().any(|name| line.trim_start().starts_with(name));
    let mut text: String = users.map_or(DEFAULTS.to_owned(), |users| {
        users.lines().filter(is_kept).map(|line| format!("{line}\n")).collect()
    });
    text += &format!(
        "dataDir={}\nclientPort={CLIENTS}\nclientPortAddress={own}\nadmin.enableServer=false\n",
        data.display()
    );
    text.extend(places.iter().map(|place| server_line(*place) + "\n"));
    text
}

/// Returns the line that declares a member of the ensemble.
fn server_line(place: Place) -> String {
    format!("server.{}={}:{FOLLOWERS}:{ELECTIONS}", place.node.0, place.address.ip())
}

/// The number of a server must lie in its data.
const START: &str =
    r#"[ -s "$0/myid" ] || { mkdir -p "$0" && echo "$1" > "$0/myid"; } && shift && exec "$@""#;

impl Database for Servers {
    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn port(&self) -> u16 {
        CLIENTS
    }

    /// An election shows no progress. Servers repeat their votes at intervals that grow to a minute
    /// (`fastleader.maxNotificationInterval`), and a failed attempt to follow a leader takes `initLimit` ticks.
    fn patience(&self) -> Duration {
        Duration::from_secs(120)
    }

    fn caveats(&self) -> Vec<Caveat> {
        let caveat = Caveat::stale_reads(
            "reads may be stale; sync=true makes that rare \
             (https://zookeeper.apache.org/doc/r3.9.3/zookeeperInternals.html#sc_consistency)",
        );
        let applies = !self.sync;
        Vec::from_iter(applies.then_some(caveat))
    }

    fn launch(&self, node: Node, places: &Places, directory: &RunDir) -> io::Result<Launch> {
        let data = hosted::data(directory, node);
        let folder = directory.node(&node.to_string());
        let file = folder.join("zoo.cfg");
        std::fs::write(
            &file,
            configuration(node, places, &data, self.config.as_ref().map(Configuration::text))
                + &self.tuning,
        )?;
        let mut args: Vec<OsString> = vec!["-c".into(), START.into(), data.clone().into()];
        args.push(node.0.to_string().into());
        args.push(self.java.clone().into());
        args.extend(JAVA_OPTIONS.map(Into::into));
        args.extend(["-cp".into(), self.class_path()]);
        args.push("org.apache.zookeeper.server.quorum.QuorumPeerMain".into());
        args.push(file.into());
        Ok(Launch { program: "sh".into(), args, data, log: folder.join("log") })
    }
}

impl Servers {
    /// A release has all that it needs in one folder. Debian's file names what it needs, but for where to log.
    fn class_path(&self) -> OsString {
        let folder = self.jar.parent().unwrap_or(Path::new(""));
        if folder.ends_with("lib") {
            return folder.join("*").into();
        }
        let mut path = self.jar.clone().into_os_string();
        path.push(":");
        path.push(folder.join("slf4j-simple.jar"));
        path
    }
}

impl Api for Servers {
    fn ask(&self, place: Place) -> BoxFuture<'_, Option<Said>> {
        Box::pin(async move {
            let said = status(place);
            parsed(&tokio::time::timeout(STATUS_LIMIT, said).await.ok()?.ok()?)
        })
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Place,
        _: &'a Places,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(admin::administer(action, at))
    }

    fn connect(&self, _home: Place, _places: &Places) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(Link::new(self.sync)))
    }
}

/// A server's answer to the command `srvr`, which is for operators and no part of the clients' protocol.
async fn status(place: Place) -> io::Result<String> {
    let mut stream = TcpStream::connect(place.address).await?;
    stream.write_all(b"srvr").await?;
    let mut said = String::new();
    stream.read_to_string(&mut said).await?;
    Ok(said)
}

/// What a server says of itself. The number of its last transaction begins with that of its leader.
fn parsed(said: &str) -> Option<Said> {
    let line = |name: &str| said.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    let last = u64::from_str_radix(line("Zxid: 0x")?, 16).ok()?;
    let leads = matches!(line("Mode:")?, "leader" | "standalone");
    Some(Said { leads, term: last >> 32, index: last & u64::from(u32::MAX) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_of_a_configuration_leads_out_of_the_run() {
        let place = |node| Place { node: Node(node), address: ([10, 0, 0, node as u8], 1).into() };
        let places: Places = [place(1), place(2)].into();
        let users = "dataDir=/var/lib/zookeeper\nsyncLimit=2\nserver.9=a:1:2\nclientPort=9\nmaxClientCnxns=0\n";
        assert_eq!(
            configuration(Node(2), &places, Path::new("/run/n2"), Some(users)),
            "syncLimit=2\nmaxClientCnxns=0\ndataDir=/run/n2\nclientPort=2181\nclientPortAddress=10.0.0.2\n\
             admin.enableServer=false\nserver.1=10.0.0.1:2888:3888\nserver.2=10.0.0.2:2888:3888\n"
        );
    }

    #[test]
    fn a_server_tells_whether_it_leads() {
        let said = "Zookeeper version: 3.8.0\nZxid: 0x300000007\nMode: leader\nNode count: 5\n";
        assert_eq!(parsed(said), Some(Said { leads: true, term: 3, index: 7 }));
        assert_eq!(parsed("This ZooKeeper instance is not currently serving requests\n"), None);
    }

    #[test]
    fn settings_are_those_of_zookeeper() {
        let zookeeper: ZooKeeper = "zookeeper:sync=true".parse().expect("its settings");
        assert_eq!(zookeeper.name(), "zookeeper:sync=true");
        let error = "zookeeper:sync=yes".parse::<ZooKeeper>().unwrap_err();
        assert!(error.contains("sync=true"), "{error}");
        let error = "zookeeper:program=/".parse::<ZooKeeper>().unwrap_err();
        assert!(error.contains("lib/zookeeper-VERSION.jar"), "{error}");
    }
}
