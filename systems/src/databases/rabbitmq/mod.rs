//! Tests the locally installed RabbitMQ with one queue, either replicated with Raft (a quorum
//! queue) or mirrored.
//!
//! According to its documentation, a quorum queue does not lose a confirmed message as long as a
//! majority of the nodes recovers (rabbitmq.com/docs/quorum-queues). Delivery is at least once, so
//! duplicates are allowed (rabbitmq.com/docs/reliability). Classic queues can be mirrored up to
//! RabbitMQ 3.13, and may lose messages in a partition (rabbitmq.com/docs/3.13/partitions).

mod admin;
mod client;
mod settings;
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
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::client::connection::Connection;
use rashomon_harness::internal::client::race::{RACE, race};
use rashomon_harness::internal::client::status::StatusResult;
use rashomon_harness::internal::client::{DatabaseApi, Endpoint, Endpoints};
use rashomon_harness::internal::judge::caveat::{Caveat, Trigger};
use rashomon_harness::internal::run_files::inputs::Inputs;
use rashomon_harness::internal::system::properties::{Hosting, Properties};
use rashomon_harness::internal::system::requirements::Requirements;
use rashomon_harness::internal::system::variation::HuntOptions;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::processes::process::Launch;

use crate::cluster::managed_cluster::database::Database;
use crate::cluster::managed_cluster::{self};
use crate::cluster::monitor::rules::{ExpectedExit, Rules};
use crate::databases::start::start_cluster;
use crate::entry::SystemEntry;
use crate::settings::binary;
use crate::settings::binary::{Binary, CommonSettings};
use crate::settings::config_file::Configuration;
use crate::settings::stress_settings::{Padding, Stress};
use crate::settings::varied_settings::{Chosen, SERVER};
use client::{ClientOptions, DrainedMessages, RabbitConnection};
use settings::TUNING;
use version::Version;

/// The registry entry for RabbitMQ.
pub(crate) const RABBITMQ: SystemEntry = SystemEntry {
    name: "rabbitmq",
    summary: "the locally installed RabbitMQ (Debian: rabbitmq-server), a replicated queue",
    settings: "queue=quorum|mirrored, confirms=off, \
               snapshots=frequent, program=PATH, config=FILE",
    make: |text| Ok(Arc::new(text.parse::<RabbitMq>()?)),
};

const SERVER_BINARY: Binary = Binary {
    title: "RabbitMQ",
    file: "rabbitmq-server",
    package: "rabbitmq-server",
    stresses: &[Stress::Snapshots],
};

/// The directory of Debian's real server script. The one in `PATH` is a wrapper that changes the
/// user and the working directory.
const DEBIAN_BIN_DIR: &str = "/usr/lib/rabbitmq/bin";

const CLIENT_PORT: u16 = 5672;

const QUEUE: &str = "rashomon";

/// Timeout for creating the queue. Servers start one at a time, and each takes ten seconds or more.
const SET_UP_TIMEOUT: Duration = Duration::from_secs(240);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The settings of a RabbitMQ cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct RabbitMq {
    /// Whether the queue is a classic queue with a mirror on every node.
    is_mirrored: bool,
    /// Whether clients treat a message as enqueued as soon as it is sent.
    unconfirmed: bool,
    common: CommonSettings,
}

impl FromStr for RabbitMq {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut rabbitmq = RabbitMq::default();
        for setting in binary::settings(text) {
            match setting.split_once('=') {
                Some(("queue", "quorum")) => rabbitmq.is_mirrored = false,
                Some(("queue", "mirrored")) => rabbitmq.is_mirrored = true,
                Some(("confirms", "on")) => rabbitmq.unconfirmed = false,
                Some(("confirms", "off")) => rabbitmq.unconfirmed = true,
                _ if rabbitmq.common.parse_setting(setting, &SERVER_BINARY)? => {}
                _ if TUNING.parse(&mut rabbitmq.common, setting)? => {}
                _ => {
                    return Err(format!(
                        "invalid rabbitmq setting {setting:?}; valid settings: queue=quorum, \
                         queue=mirrored, confirms=on, confirms=off, {}",
                        TUNING.usage()
                    ));
                }
            }
        }
        Ok(rabbitmq)
    }
}

impl RabbitMq {
    fn find_server_script(&self) -> Result<PathBuf, SystemError> {
        let found = SERVER_BINARY.find(&self.common, vec![DEBIAN_BIN_DIR.into()])?;
        // conda's `rabbitmq-server` is a symbolic link to a wrapper, which uses its own file name
        // to choose the script to run. Resolving the link changed that name, so restore it.
        if found.ends_with("rabbitmq-script-wrapper") {
            return Ok(found.with_file_name(SERVER_BINARY.file));
        }
        let debian_server = Path::new(DEBIAN_BIN_DIR).join(SERVER_BINARY.file);
        let is_debian_wrapper =
            found.parent() == Some(Path::new("/usr/sbin")) && debian_server.is_file();
        Ok(if is_debian_wrapper { debian_server } else { found })
    }

    fn admin_actions(&self) -> Vec<String> {
        let for_quorum = admin::ADMIN_ACTIONS.into_iter().filter(|_| !self.is_mirrored);
        for_quorum.chain([RACE]).map(String::from).collect()
    }

    /// Returns the time needed to replace a leader. A quorum queue elects one within ten seconds,
    /// or sooner if its failure detector polls more often. A mirrored queue takes up to 1.25 times
    /// `net_ticktime` to notice the failure.
    fn election_time(&self) -> Duration {
        let default = if self.common.config.is_some() { 60 } else { 5 };
        let tick = u64::from(self.common.configured_number("net_ticktime").unwrap_or(default));
        let polling = self.common.chosen.number(settings::POLL_INTERVAL);
        let quorum = polling.map_or(10, |interval| 2 + interval.div_ceil(500));
        Duration::from_secs(if self.is_mirrored { (tick + tick / 4).max(10) } else { quorum } + 2)
    }

    /// Returns RabbitMQ's installation directory instead of a binary, because the directory's name
    /// contains the version. Passing `--version` to the server script would start the server.
    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        let server = self.find_server_script()?;
        let server = std::fs::canonicalize(&server).unwrap_or(server);
        Ok(server.ancestors().nth(2).map(Path::to_owned))
    }
}

impl System for RabbitMq {
    fn name(&self) -> String {
        let own = [
            self.is_mirrored.then(|| "queue=mirrored".to_owned()),
            self.unconfirmed.then(|| "confirms=off".to_owned()),
        ];
        binary::name_with_settings(
            "rabbitmq",
            own.into_iter().flatten().chain(self.common.settings()),
        )
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (3..=5, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        let is_safe = !self.is_mirrored && !self.unconfirmed;
        let durability = is_safe.then_some(Guarantee::NoLostWrites);
        let guaranteed = durability.into_iter().chain([Guarantee::NoValuesFromNowhere]);
        Ok(Profile {
            name: self.name(),
            functions: &["enqueue", "dequeue", "drain"],
            guarantees: Guarantees::only(guaranteed, Clocks::PERFECT),
            ..managed_cluster::default_profile()
        })
    }

    fn properties(&self) -> Properties {
        Properties {
            is_selectable: true,
            hosting: Hosting::Sandbox,
            admin_actions: self.admin_actions(),
            election_time: self.election_time(),
            survives_minority_of: if self.is_mirrored { 0 } else { Properties::ANY_SIZE },
            ..Properties::default()
        }
    }

    fn hunt_options(&self) -> HuntOptions {
        HuntOptions {
            stress_variants: SERVER_BINARY.variants(&self.name()),
            variations: TUNING.variations(&self.common, self.find_server_script().map(Some)),
            ..HuntOptions::default()
        }
    }

    fn requirements(&self) -> Requirements {
        Requirements {
            program: self.program(),
            missing_programs: SERVER_BINARY.missing(&self.common, vec![DEBIAN_BIN_DIR.into()]),
            ..Requirements::default()
        }
    }

    fn inputs(&self) -> Inputs {
        self.common.inputs(self.find_server_script().map(Some))
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async {
            let program = self.find_server_script()?;
            if let Some(why) =
                Version::installed(&program).and_then(|it| it.unsupported_reason(self.is_mirrored))
            {
                return Err(SystemError::Missing(why));
            }
            TUNING.check(&self.common, &program)?;
            let config = self.common.configuration()?;
            let drained = DrainedMessages::default();
            let client = ClientOptions {
                confirms: !self.unconfirmed,
                is_varied: self.common.chosen.varies_requests(),
                padding: Padding::of(&self.common, plan),
            };
            let servers =
                RabbitCluster { settings: self.clone(), program, config, drained, client };
            let cluster = start_cluster(self, Arc::new(servers), plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// A running RabbitMQ cluster.
#[derive(Clone, Debug)]
struct RabbitCluster {
    settings: RabbitMq,
    program: PathBuf,
    config: Option<Configuration>,
    drained: DrainedMessages,
    client: ClientOptions,
}

/// The settings that are used without a user configuration. Servers detect a lost peer after five
/// seconds instead of a minute, which is longer than most runs. Partitions heal automatically,
/// because no operator is there to restart nodes.
const DEFAULT_SETTINGS: &str = "net_ticktime = 5\ncluster_partition_handling = autoheal\n";

/// Settings that make the write-ahead logs and segments of quorum queues small, so that they are
/// rotated often.
const FREQUENT_LOG_ROTATION: &str =
    "raft.wal_max_size_bytes = 65536\nraft.segment_max_entries = 128\n";

/// Prefixes of the settings that are removed from the user's configuration: paths outside the
/// test's directories, the user's own cluster, access control, and plugins, which are disabled.
const REMOVED_SETTINGS: [&str; 20] = [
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

/// Returns the Erlang node name of a server.
fn erlang_node_name(endpoint: &Endpoint) -> String {
    format!("rabbit@{}", endpoint.address.ip())
}

/// Returns the configuration file of `node`.
fn configuration(node: Node, endpoints: &Endpoints, user_config: Option<&str>) -> String {
    let own = endpoints[usize::from(node.0) - 1].address;
    let is_kept =
        |line: &&str| !REMOVED_SETTINGS.iter().any(|name| line.trim_start().starts_with(name));
    let mut text: String = user_config
        .unwrap_or(DEFAULT_SETTINGS)
        .lines()
        .filter(is_kept)
        .map(|line| format!("{line}\n"))
        .collect();
    text += &format!(
        "listeners.tcp.1 = {own}\nloopback_users = none\nlog.file = false\nlog.console = true\n\
         cluster_formation.peer_discovery_backend = classic_config\n\
         cluster_formation.discovery_retry_interval = 100\n"
    );
    for endpoint in endpoints.iter() {
        let (number, name) = (endpoint.node.0, erlang_node_name(endpoint));
        text += &format!("cluster_formation.classic_config.nodes.{number} = {name}\n");
    }
    text
}

/// Erlang code that sets a policy to mirror every classic queue on all nodes.
const MIRRORING_POLICY_SCRIPT: &str = r#"
rabbit_policy:parse_set(<<"/">>, <<"all">>, <<".*">>, <<"{\"ha-mode\":\"all\",\"ha-sync-mode\":\"automatic\"}">>,
    <<"0">>, <<"queues">>, <<"rashomon">>).
"#;

/// Shell script that starts a server, isolated from the machine's own configuration. All servers
/// must share an Erlang cookie. `RUNNING_UNDER_SYSTEMD` makes the launcher replace itself with the
/// server instead of waiting for it.
const START_SCRIPT: &str = r#"
data=$0 folder=$1 name=$2 program=$3
for variable in $(env | sed -n 's/^\(RABBITMQ_[A-Z0-9_]*\)=.*/\1/p'); do unset "$variable"; done
# In a conda installation, use the Erlang runtime that is installed next to RabbitMQ.
case $program in */lib/rabbitmq/sbin/*) PATH=${program%/rabbitmq/sbin/*}/erlang/bin:$PATH ;; esac
[ -d "$data" ] || mkdir -p "$data"
[ -e "$data/.erlang.cookie" ] || (umask 277 && printf rashomon > "$data/.erlang.cookie")
export HOME="$data" ERL_CRASH_DUMP_SECONDS=0 ERL_INETRC="$folder/inetrc" RUNNING_UNDER_SYSTEMD=true
export RABBITMQ_NODENAME="$name" RABBITMQ_USE_LONGNAME=true RABBITMQ_CONF_ENV_FILE="$folder/none"
export RABBITMQ_CONFIG_FILE="$folder/rabbitmq.conf" RABBITMQ_ADVANCED_CONFIG_FILE="$folder/advanced.config"
export RABBITMQ_ENABLED_PLUGINS_FILE="$folder/plugins" RABBITMQ_PID_FILE="$data/pid"
export RABBITMQ_MNESIA_BASE="$data" RABBITMQ_LOG_BASE="$data"
exec "$program" +S 1 -eval "ok = file:eval(\"$folder/status.erl\")."
"#;

impl Database for RabbitCluster {
    /// Returns the monitoring rules. An exit is expected if a starting server times out waiting for
    /// its peers.
    fn monitoring_rules(&self) -> Rules {
        Rules::default()
            .with_deliberate_stops(
                "BOOT FAILED|Kernel pid terminated|reached_max_restart_intensity",
            )
            .with_expected_exit(ExpectedExit::with_log_line("timeout_waiting_for_tables"))
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn needs_clean_exit(&self) -> bool {
        false
    }

    fn port(&self) -> u16 {
        CLIENT_PORT
    }

    fn caveats(&self) -> Vec<Caveat> {
        let mut caveats = Vec::new();
        if self.settings.unconfirmed {
            caveats.push(Caveat::lost_writes(
                "an unconfirmed message may be lost; wait for publisher confirms \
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

    fn launch(&self, node: Node, endpoints: &Endpoints, directory: &RunDir) -> io::Result<Launch> {
        let data = managed_cluster::data_directory(directory, node);
        let node_dir = std::path::absolute(directory.node(&node.to_string()))?;
        let extra_script =
            if self.settings.is_mirrored { MIRRORING_POLICY_SCRIPT } else { admin::SCRIPT };
        std::fs::write(node_dir.join("status.erl"), format!("{}{extra_script}", status::SCRIPT))?;
        std::fs::write(node_dir.join("plugins"), "[].\n")?;
        // Disable DNS lookups: the test's network has no DNS server, so RabbitMQ would retry them
        // until they time out.
        std::fs::write(node_dir.join("inetrc"), "{lookup, [file]}.\n")?;
        let mut config =
            configuration(node, endpoints, self.config.as_ref().map(Configuration::text));
        if self.settings.common.has_stress(Stress::Snapshots) {
            config += FREQUENT_LOG_ROTATION;
        }
        let chosen = &self.settings.common.chosen;
        // The last value of a setting wins.
        config.extend(chosen.section(SERVER).map(|(name, value)| format!("{name} = {value}\n")));
        std::fs::write(node_dir.join("advanced.config"), settings::advanced_configuration(chosen))?;
        std::fs::write(node_dir.join("rabbitmq.conf"), config)?;
        let name = erlang_node_name(&endpoints[usize::from(node.0) - 1]);
        let mut args: Vec<OsString> = vec!["-c".into(), START_SCRIPT.into(), data.clone().into()];
        args.extend([node_dir.clone().into(), name.into(), self.program.clone().into()]);
        Ok(Launch { program: "sh".into(), args, data, log: node_dir.join("log") })
    }

    fn set_up(&self, endpoints: &Endpoints) -> BoxFuture<'static, Result<(), SystemError>> {
        let (endpoints, is_mirrored) = (endpoints.clone(), self.settings.is_mirrored);
        let chosen = self.settings.common.chosen.clone();
        Box::pin(async move {
            let started = Instant::now();
            loop {
                let why = match version_once_all_running(&endpoints).await {
                    Ok(version) => {
                        if let Some(why) = version.unsupported_reason(is_mirrored) {
                            return Err(SystemError::Missing(why));
                        }
                        let Err(why) =
                            create_queue(&endpoints, is_mirrored, version, &chosen).await
                        else {
                            return Ok(());
                        };
                        why
                    }
                    Err(why) => why,
                };
                if started.elapsed() > SET_UP_TIMEOUT {
                    return Err(SystemError::TooLate {
                        what: format!("create a queue ({why})"),
                        seconds: SET_UP_TIMEOUT.as_secs_f64(),
                    });
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
    }

    /// Returns a long recovery timeout, because a server takes ten seconds or more to start, and
    /// shows no progress meanwhile.
    fn recovery_timeout(&self) -> Duration {
        Duration::from_secs(120)
    }
}

/// Returns the RabbitMQ version. Fails until all servers have joined the cluster, because a queue
/// created earlier would not get a replica on every server.
async fn version_once_all_running(endpoints: &Endpoints) -> Result<Version, String> {
    for endpoint in endpoints.iter() {
        let running = status::query(*endpoint).await.map_or(0, |status| status.running);
        if running < endpoints.len() {
            return Err(format!("{} sees only {running} running servers", endpoint.node));
        }
    }
    let text = client::version(endpoints[0].address).await.map_err(|error| error.to_string())?;
    Version::parse(&text).ok_or_else(|| format!("the server reports the unknown version {text:?}"))
}

/// Creates the queue. Fails if the cluster is not ready yet.
async fn create_queue(
    endpoints: &Endpoints,
    is_mirrored: bool,
    version: Version,
    chosen: &Chosen,
) -> Result<(), String> {
    let mut arguments = FieldTable::new();
    let mut set = |name: &str, value: FieldValue| {
        arguments.insert(name.try_into().expect("a short name"), value);
    };
    if is_mirrored {
        set("x-queue-type", "classic".into());
    } else {
        set("x-queue-type", "quorum".into());
        // Put a replica on every node. The default is three replicas.
        set("x-quorum-initial-group-size", FieldValue::l(endpoints.len() as i64));
        if version.limits_deliveries() {
            // Disable the limit on redeliveries. Each client timeout requeues a message, and a
            // message dropped at the limit would count as lost.
            set("x-delivery-limit", FieldValue::l(-1));
        }
    }
    if let Some(limit) = chosen.number(settings::MAX_LENGTH) {
        // By default, a full queue would drop its oldest messages.
        set("x-overflow", "reject-publish".into());
        set(settings::MAX_LENGTH, FieldValue::l(limit as i64));
    }
    client::declare_queue(endpoints[0].address, arguments)
        .await
        .map_err(|error| error.to_string())?;
    match status::query(endpoints[0]).await.ok().and_then(|status| status.queue) {
        None if is_mirrored => Err("the server has not applied the mirroring policy".into()),
        _ => Ok(()),
    }
}

impl DatabaseApi for RabbitCluster {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move { status::query(endpoint).await?.replica() })
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Endpoint,
        endpoints: &'a Endpoints,
    ) -> BoxFuture<'a, Result<String, String>> {
        if action == RACE {
            let is_mirrored = self.settings.is_mirrored;
            let send = move |request, queue, at: Endpoint| async move {
                client::use_scratch_queue(request, queue, at.address, is_mirrored).await.is_ok()
            };
            return Box::pin(race(&client::SCRATCH_REQUESTS, (at, endpoints), send));
        }
        Box::pin(admin::perform_admin_action(action, (at.address.ip(), admin::PORT).into()))
    }

    fn race_interval(&self) -> Option<Duration> {
        self.settings.common.chosen.race_interval()
    }

    fn leads_by_majority(&self) -> bool {
        !self.settings.is_mirrored
    }

    fn connect(
        &self,
        _home: Endpoint,
        endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(RabbitConnection::new(self.client, endpoints, &self.drained)))
    }
}

#[cfg(test)]
mod tests {
    use rashomon_checker::consistency::Guarantee;
    use rashomon_harness::internal::client::{Endpoint, Endpoints};
    use rashomon_nemesis::Node;

    use super::*;

    #[test]
    fn external_settings_are_removed_from_the_configuration() {
        let endpoint =
            |node| Endpoint { node: Node(node), address: ([10, 0, 0, node as u8], 1).into() };
        let endpoints: Endpoints = [endpoint(1), endpoint(2)].into();
        let user_config = "listeners.tcp.default = 5672\nnet_ticktime = 10\nmanagement.tcp.port = 15672\n\
                     cluster_formation.classic_config.nodes.1 = rabbit@other\n";
        assert_eq!(
            configuration(Node(2), &endpoints, Some(user_config)),
            "net_ticktime = 10\nlisteners.tcp.1 = 10.0.0.2:1\nloopback_users = none\nlog.file = false\n\
             log.console = true\ncluster_formation.peer_discovery_backend = classic_config\n\
             cluster_formation.discovery_retry_interval = 100\n\
             cluster_formation.classic_config.nodes.1 = rabbit@10.0.0.1\n\
             cluster_formation.classic_config.nodes.2 = rabbit@10.0.0.2\n"
        );
    }

    #[test]
    fn settings_round_trip_and_invalid_ones_are_rejected() {
        let text = "rabbitmq:queue=mirrored,confirms=off";
        let rabbitmq: RabbitMq = text.parse().unwrap();
        assert_eq!(rabbitmq.name(), text);
        let error = "rabbitmq:queue=stream".parse::<RabbitMq>().unwrap_err();
        assert!(error.contains("queue=mirrored"), "{error}");
    }

    #[test]
    fn only_confirmed_messages_in_quorum_queues_are_durable() {
        let is_durable = |text: &str| {
            let profile = text.parse::<RabbitMq>().unwrap().profile(3);
            profile.expect("three nodes").guarantees.others.contains(&Guarantee::NoLostWrites)
        };
        assert!(is_durable("rabbitmq"));
        assert!(!is_durable("rabbitmq:confirms=off") && !is_durable("rabbitmq:queue=mirrored"));
    }
}
