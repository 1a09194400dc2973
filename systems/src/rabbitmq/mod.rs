//! RabbitMQ, as it is installed on this machine: one queue, replicated by Raft ("quorum queue") or mirrored.
//!
//! Its documentation says of quorum queues that a message is not lost once it was confirmed to the publisher, as long
//! as a majority of the nodes comes back (rabbitmq.com/docs/quorum-queues), and that consumers get messages at least
//! once, so some come twice (rabbitmq.com/docs/reliability). Classic queues can be mirrored until RabbitMQ 3.13; what
//! they lose when the network is partitioned is said in rabbitmq.com/docs/3.13/partitions.

mod admin;
mod client;
mod status;
mod version;

use std::ffi::OsString;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use amqprs::{FieldTable, FieldValue};
use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::judge::{Caveat, Trigger};
use rashomon_harness::plan::Plan;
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
use crate::stress::Stress;
use client::{Drained, Link};
use version::Version;

/// RabbitMQ in the list of systems.
pub(crate) const RABBITMQ: Listed = Listed {
    name: "rabbitmq",
    summary: "RabbitMQ as installed here (Debian: rabbitmq-server), a replicated queue",
    settings: "queue=quorum|mirrored, confirms=off, \
               snapshots=frequent, program=PATH, config=FILE",
    make: |text| Ok(Arc::new(text.parse::<RabbitMq>()?)),
};

const PROGRAM: Program = Program {
    title: "RabbitMQ",
    file: "rabbitmq-server",
    package: "rabbitmq-server",
    stresses: &[Stress::Snapshots],
};

/// Where Debian has the server itself. What it has on the path starts that as another user, in another folder.
const DEBIAN: &str = "/usr/lib/rabbitmq/bin";

const CLIENTS: u16 = 5672;

const QUEUE: &str = "rashomon";

/// How long it may take until there is a queue. Servers start one after the other, each in ten seconds or more.
const SET_UP_LIMIT: Duration = Duration::from_secs(240);
const POLL: Duration = Duration::from_millis(200);

/// A cluster with these settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct RabbitMq {
    /// Whether the queue is a classic one with a copy at every node.
    is_mirrored: bool,
    /// Whether clients take a message for enqueued when it is sent.
    unconfirmed: bool,
    choice: Choice,
}

impl FromStr for RabbitMq {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut rabbitmq = RabbitMq::default();
        for setting in program::settings(text) {
            match setting.split_once('=') {
                Some(("queue", "quorum")) => rabbitmq.is_mirrored = false,
                Some(("queue", "mirrored")) => rabbitmq.is_mirrored = true,
                Some(("confirms", "on")) => rabbitmq.unconfirmed = false,
                Some(("confirms", "off")) => rabbitmq.unconfirmed = true,
                _ if rabbitmq.choice.take(setting, &PROGRAM)? => {}
                _ => {
                    return Err(format!(
                        "{setting:?}: rabbitmq has the settings queue=quorum, queue=mirrored, confirms=on, \
                         confirms=off, {}",
                        PROGRAM.settings()
                    ));
                }
            }
        }
        Ok(rabbitmq)
    }
}

impl RabbitMq {
    fn server(&self) -> Result<PathBuf, SystemError> {
        let found = PROGRAM.find(&self.choice, vec![DEBIAN.into()])?;
        // conda's wrapper chooses the script to run by its own name, which resolving the link has changed.
        if found.ends_with("rabbitmq-script-wrapper") {
            return Ok(found.with_file_name(PROGRAM.file));
        }
        let itself = Path::new(DEBIAN).join(PROGRAM.file);
        let is_debians = found.parent() == Some(Path::new("/usr/sbin")) && itself.is_file();
        Ok(if is_debians { itself } else { found })
    }
}

impl System for RabbitMq {
    fn name(&self) -> String {
        let own = [
            self.is_mirrored.then(|| "queue=mirrored".to_owned()),
            self.unconfirmed.then(|| "confirms=off".to_owned()),
        ];
        program::named("rabbitmq", own.into_iter().flatten().chain(self.choice.settings()))
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (3..=5, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        let is_safe = !self.is_mirrored && !self.unconfirmed;
        let lasting = is_safe.then_some(Guarantee::NoLostWrites);
        let guaranteed = lasting.into_iter().chain([Guarantee::NoValuesFromNowhere]);
        Ok(Profile {
            name: self.name(),
            functions: &["enqueue", "dequeue", "drain"],
            guarantees: Guarantees::these(guaranteed, Clocks::PERFECT),
            ..hosted::profile()
        })
    }

    fn admin_actions(&self) -> Vec<String> {
        if self.is_mirrored { Vec::new() } else { admin::ACTIONS.map(String::from).into() }
    }

    fn stress_variants(&self) -> Vec<String> {
        PROGRAM.variants(&self.name())
    }

    /// A quorum queue elects a leader within ten seconds. Mirrors wait for up to 1.25 times `net_ticktime`.
    fn election_time(&self) -> Duration {
        let default = if self.choice.config.is_some() { 60 } else { 5 };
        let tick = u64::from(self.choice.configured("net_ticktime").unwrap_or(default));
        Duration::from_secs(if self.is_mirrored { (tick + tick / 4).max(10) } else { 10 } + 2)
    }

    fn needs_hosts(&self) -> bool {
        true
    }

    /// The folder of the release, whose name has the version: asked for that, the server would start.
    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        let server = self.server()?;
        let server = std::fs::canonicalize(&server).unwrap_or(server);
        Ok(server.ancestors().nth(2).map(Path::to_owned))
    }

    fn inputs(&self) -> Inputs {
        self.choice.inputs(self.server().map(Some))
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async {
            let program = self.server()?;
            if let Some(why) =
                Version::installed(&program).and_then(|it| it.obstacle(self.is_mirrored))
            {
                return Err(SystemError::Missing(why));
            }
            let config = self.choice.configuration()?;
            let drained = Drained::default();
            let servers = Servers { settings: self.clone(), program, config, drained };
            let cluster = Hosted::start(servers, plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// The servers of a cluster.
#[derive(Clone, Debug)]
struct Servers {
    settings: RabbitMq,
    program: PathBuf,
    config: Option<Configuration>,
    drained: Drained,
}

/// What holds unless the user's configuration says something else: servers notice after five seconds that others are
/// gone, and not after a minute, which is longer than most runs. Then nobody is there to start them again by hand.
const DEFAULTS: &str = "net_ticktime = 5\ncluster_partition_handling = autoheal\n";

/// Small write-ahead logs and segments for quorum queues.
const FREQUENT_ROTATION: &str = "raft.wal_max_size_bytes = 65536\nraft.segment_max_entries = 128\n";

/// What a configuration says of places outside the run, of the cluster that it was written for, of who may connect,
/// and of plugins, which are off.
const ELSEWHERE: [&str; 20] = [
    "amqp1_0.",
    "auth_",
    "cluster_formation.",
    "cluster_name",
    "cluster_tags.",
    "default_",
    "definitions.",
    "listeners.",
    "load_definitions",
    "log.",
    "loopback_users",
    "management",
    "mqtt.",
    "num_acceptors.",
    "prometheus.",
    "raft.data_dir",
    "ssl_",
    "stomp.",
    "stream.",
    "web_",
];

/// The name of a server.
fn name(place: &Place) -> String {
    format!("rabbit@{}", place.address.ip())
}

/// The configuration of a node.
fn configuration(node: Node, places: &Places, users: Option<&str>) -> String {
    let own = places[usize::from(node.0) - 1].address;
    let is_kept = |line: &&str| !ELSEWHERE.iter().any(|name| line.trim_start().starts_with(name));
    let mut text: String =
        users.unwrap_or(DEFAULTS).lines().filter(is_kept).map(|line| format!("{line}\n")).collect();
    text += &format!(
        "listeners.tcp.1 = {own}\nloopback_users = none\nlog.file = false\nlog.console = true\n\
         cluster_formation.peer_discovery_backend = classic_config\n\
         cluster_formation.discovery_retry_interval = 100\n"
    );
    for place in places.iter() {
        let (number, name) = (place.node.0, name(place));
        text += &format!("cluster_formation.classic_config.nodes.{number} = {name}\n");
    }
    text
}

/// Every node has a copy of every queue, unless that is of another kind.
const MIRRORING: &str = r#"
rabbit_policy:parse_set(<<"/">>, <<"all">>, <<".*">>, <<"{\"ha-mode\":\"all\",\"ha-sync-mode\":\"automatic\"}">>,
    <<"0">>, <<"queues">>, <<"rashomon">>).
"#;

/// Starts a server with nothing of the machine's own configuration. All of them must know the same word, the cookie.
/// With `RUNNING_UNDER_SYSTEMD` the program is the server itself, and not a script that waits for it.
const START: &str = r#"
data=$0 folder=$1 name=$2 program=$3
for variable in $(env | sed -n 's/^\(RABBITMQ_[A-Z0-9_]*\)=.*/\1/p'); do unset "$variable"; done
# conda has the matching Erlang beside the server.
case $program in */lib/rabbitmq/sbin/*) PATH=${program%/rabbitmq/sbin/*}/erlang/bin:$PATH ;; esac
[ -d "$data" ] || mkdir -p "$data"
[ -e "$data/.erlang.cookie" ] || (umask 277 && printf rashomon > "$data/.erlang.cookie")
export HOME="$data" ERL_CRASH_DUMP_SECONDS=0 ERL_INETRC="$folder/inetrc" RUNNING_UNDER_SYSTEMD=true
export RABBITMQ_NODENAME="$name" RABBITMQ_USE_LONGNAME=true RABBITMQ_CONF_ENV_FILE="$folder/none"
export RABBITMQ_CONFIG_FILE="$folder/rabbitmq.conf" RABBITMQ_ADVANCED_CONFIG_FILE="$folder/none"
export RABBITMQ_ENABLED_PLUGINS_FILE="$folder/plugins" RABBITMQ_PID_FILE="$data/pid"
export RABBITMQ_MNESIA_BASE="$data" RABBITMQ_LOG_BASE="$data"
exec "$program" +S 1 -eval "ok = file:eval(\"$folder/status.erl\")."
"#;

impl Database for Servers {
    /// A server gives up its start by design if its peers stay unreachable.
    fn rules(&self) -> Rules {
        Rules::default().expecting(ExpectedExit::after_logging("timeout_waiting_for_tables"))
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn port(&self) -> u16 {
        CLIENTS
    }

    fn caveats(&self) -> Vec<Caveat> {
        let mut caveats = Vec::new();
        if self.settings.unconfirmed {
            caveats.push(Caveat::lost_writes(
                "a message that nobody has confirmed may be lost; wait for confirms \
                 (https://www.rabbitmq.com/docs/confirms)",
            ));
        }
        if self.settings.is_mirrored {
            let caveat = Caveat::lost_writes(
                "mirrored queues may lose confirmed messages in a partition; quorum queues do not \
             (https://www.rabbitmq.com/docs/3.13/partitions)",
            );
            caveats.push(caveat.after(Trigger::Partition));
        }
        caveats
    }

    fn launch(&self, node: Node, places: &Places, directory: &RunDir) -> io::Result<Launch> {
        let data = hosted::data(directory, node);
        let folder = std::path::absolute(directory.node(&node.to_string()))?;
        let rest = if self.settings.is_mirrored { MIRRORING } else { admin::SCRIPT };
        std::fs::write(folder.join("status.erl"), format!("{}{rest}", status::SCRIPT))?;
        std::fs::write(folder.join("plugins"), "[].\n")?;
        // There are no names in the network of a run, and a server would ask for some until it gives up.
        std::fs::write(folder.join("inetrc"), "{lookup, [file]}.\n")?;
        let mut config = configuration(node, places, self.config.as_ref().map(Configuration::text));
        if self.settings.choice.has(Stress::Snapshots) {
            config += FREQUENT_ROTATION;
        }
        std::fs::write(folder.join("rabbitmq.conf"), config)?;
        let name = name(&places[usize::from(node.0) - 1]);
        let mut args: Vec<OsString> = vec!["-c".into(), START.into(), data.clone().into()];
        args.extend([folder.clone().into(), name.into(), self.program.clone().into()]);
        Ok(Launch { program: "sh".into(), args, data, log: folder.join("log") })
    }

    fn set_up(&self, places: &Places) -> BoxFuture<'static, Result<(), SystemError>> {
        let (places, is_mirrored) = (places.clone(), self.settings.is_mirrored);
        Box::pin(async move {
            let began = Instant::now();
            loop {
                let why = match running_version(&places).await {
                    Ok(version) => {
                        if let Some(why) = version.obstacle(is_mirrored) {
                            return Err(SystemError::Missing(why));
                        }
                        let Err(why) = create(&places, is_mirrored, version).await else {
                            return Ok(());
                        };
                        why
                    }
                    Err(why) => why,
                };
                if began.elapsed() > SET_UP_LIMIT {
                    return Err(SystemError::TooLate {
                        what: format!("create a queue ({why})"),
                        seconds: SET_UP_LIMIT.as_secs_f64(),
                    });
                }
                tokio::time::sleep(POLL).await;
            }
        })
    }

    /// A server needs ten seconds and more to start, and shows no progress meanwhile.
    fn patience(&self) -> Duration {
        Duration::from_secs(120)
    }
}

/// Returns the servers' version once all of them run, so that each gets a replica of the queue.
async fn running_version(places: &Places) -> Result<Version, String> {
    for place in places.iter() {
        let running = status::ask(*place).await.map_or(0, |status| status.running);
        if running < places.len() {
            return Err(format!("{} knows of {running} servers", place.node));
        }
    }
    let text = client::version(places[0].address).await.map_err(|error| error.to_string())?;
    Version::parse(&text).ok_or_else(|| format!("the server reports the unknown version {text:?}"))
}

/// Creates the queue. `Err` says why that cannot be done yet.
async fn create(places: &Places, is_mirrored: bool, version: Version) -> Result<(), String> {
    let mut arguments = FieldTable::new();
    let mut set = |name: &str, value: FieldValue| {
        arguments.insert(name.try_into().expect("a short name"), value);
    };
    if is_mirrored {
        set("x-queue-type", "classic".into());
    } else {
        set("x-queue-type", "quorum".into());
        // Three if nobody says.
        set("x-quorum-initial-group-size", FieldValue::l(places.len() as i64));
        if version.limits_deliveries() {
            // Each timeout of a client returns its message, and a dropped message would count as lost.
            set("x-delivery-limit", FieldValue::l(-1));
        }
    }
    client::declare(places[0].address, arguments).await.map_err(|error| error.to_string())?;
    match status::ask(places[0]).await.and_then(|status| status.queue) {
        None if is_mirrored => Err("the server has not applied the mirroring policy".into()),
        _ => Ok(()),
    }
}

impl Api for Servers {
    fn ask(&self, place: Place) -> BoxFuture<'_, Option<Said>> {
        Box::pin(async move { status::ask(place).await?.queue.map(|(said, _)| said) })
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Place,
        _: &'a Places,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(admin::administer(action, (at.address.ip(), admin::PORT).into()))
    }

    fn connect(&self, _home: Place, places: &Places) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(Link::new(!self.settings.unconfirmed, places, &self.drained)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_of_a_configuration_leads_out_of_the_run() {
        let place = |node| Place { node: Node(node), address: ([10, 0, 0, node as u8], 1).into() };
        let places: Places = [place(1), place(2)].into();
        let users = "listeners.tcp.default = 5672\nnet_ticktime = 10\nmanagement.tcp.port = 15672\n\
                     cluster_formation.classic_config.nodes.1 = rabbit@other\n";
        assert_eq!(
            configuration(Node(2), &places, Some(users)),
            "net_ticktime = 10\nlisteners.tcp.1 = 10.0.0.2:1\nloopback_users = none\nlog.file = false\n\
             log.console = true\ncluster_formation.peer_discovery_backend = classic_config\n\
             cluster_formation.discovery_retry_interval = 100\n\
             cluster_formation.classic_config.nodes.1 = rabbit@10.0.0.1\n\
             cluster_formation.classic_config.nodes.2 = rabbit@10.0.0.2\n"
        );
    }

    #[test]
    fn settings_are_those_of_rabbitmq() {
        let text = "rabbitmq:queue=mirrored,confirms=off";
        let rabbitmq: RabbitMq = text.parse().expect("its settings");
        assert_eq!(rabbitmq.name(), text);
        let error = "rabbitmq:queue=stream".parse::<RabbitMq>().unwrap_err();
        assert!(error.contains("queue=mirrored"), "{error}");
    }

    #[test]
    fn only_confirmed_messages_of_replicated_queues_are_sure_to_last() {
        let lasts = |text: &str| {
            let profile = text.parse::<RabbitMq>().expect("its settings").profile(3);
            profile.expect("three nodes").guarantees.others.contains(&Guarantee::NoLostWrites)
        };
        assert!(lasts("rabbitmq"));
        assert!(!lasts("rabbitmq:confirms=off") && !lasts("rabbitmq:queue=mirrored"));
    }
}
