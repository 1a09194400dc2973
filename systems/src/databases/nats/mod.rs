//! Tests the locally installed NATS with JetStream: its key-value store and its streams, which are
//! replicated with Raft.
//!
//! According to NATS's documentation (docs.nats.io, "JetStream"), writes are linearizable. Reads
//! are not: any replica may serve them, and "we don't guarantee read your writes". Reading from the
//! leader only gives "more consistent results" ("Key/Value Store"), because the leader does not
//! confirm that it still leads. The checked guarantee is therefore that writes are durable.

mod admin;
mod client;
mod config;
mod consumer;
mod log;
mod race;
mod replica_changes;
mod replica_digest;
mod requests;
mod settings;

use std::fs::File;
use std::io::{self, Read};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::verdict::{Guarantees, Level};
use rashomon_harness::internal::client::connection::Connection;
use rashomon_harness::internal::client::status::{NotServing, StatusResult};
use rashomon_harness::internal::client::{DatabaseApi, Endpoint, Endpoints, NodeStatus};
use rashomon_harness::internal::judge::caveat::{Caveat, Trigger};
use rashomon_harness::internal::run_files::inputs::Inputs;
use rashomon_harness::internal::system::properties::{Hosting, Properties};
use rashomon_harness::internal::system::requirements::Requirements;
use rashomon_harness::internal::system::variation::HuntOptions;
use rashomon_harness::internal::system::variation::Variation;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::clock::ProcessClock;
use rashomon_nemesis::internal::inject::processes::process::Launch;
use serde_json::Value as Json;

use crate::cluster::managed_cluster::database::Database;
use crate::cluster::managed_cluster::{self};
use crate::cluster::monitor::DataLossFault;
use crate::cluster::monitor::replicas::ReplicaProperties;
use crate::cluster::monitor::rules::{GO_PANIC_PATTERNS, Rules};
use crate::cluster::upgrade::{self, Binaries, NodeStart};
use crate::databases::start::start_cluster;
use crate::entry::SystemEntry;
use crate::settings::binary;
use crate::settings::binary::{Binary, CommonSettings};
use crate::settings::config_file::Configuration;
use crate::settings::stress_settings::{Padding, Stress};
use client::NatsConnection;
use replica_changes::StreamReplicas;
use requests::Choices;
use settings::{SMALL_BLOCKS_MAX_BYTES, TUNING};

/// The registry entry for NATS.
pub(crate) const NATS: SystemEntry = SystemEntry {
    name: "nats",
    summary: "the locally installed NATS JetStream (Debian: nats-server): key-value store and streams",
    settings: "reads=direct|leader, replicas=1, sync_interval=always, \
               values=large, program=PATH, config=FILE, upgrade=PATH",
    make: |text| Ok(Arc::new(text.parse::<Nats>()?)),
};

const SERVER_BINARY: Binary = Binary {
    title: "NATS",
    file: "nats-server",
    package: "nats-server",
    stresses: &[Stress::Values],
};

const CLIENT_PORT: u16 = 4222;
const ROUTE_PORT: u16 = 6222;
const MONITOR_PORT: u16 = 8222;

static FUNCTIONS: LazyLock<Vec<&str>> =
    LazyLock::new(|| [managed_cluster::FUNCTIONS, &["send", "fetch"]].concat());

/// Maximum number of replicas that JetStream supports.
const MAX_REPLICAS: u16 = 5;

/// Timeout of a status query.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
/// Time after which a silent replica stops counting as a follower. Leaders send heartbeats every
/// second, and an election starts after four seconds at the earliest.
const MAX_FOLLOWER_SILENCE: Duration = Duration::from_secs(3);
/// Timeout for creating the stream, including retries. Servers do not respond until they have
/// elected a leader.
const CREATE_TIMEOUT: Duration = Duration::from_secs(60);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The settings of a NATS cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Nats {
    /// Whether reads go to the leader instead of any replica.
    leader_reads: bool,
    replicas: Option<u16>,
    /// Interval at which a server syncs its files. With `always`, it syncs before acknowledging
    /// each write.
    sync_interval: Option<String>,
    common: CommonSettings,
}

impl FromStr for Nats {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut nats = Nats::default();
        for setting in binary::settings(text) {
            let count = |text: &str| text.parse().ok().filter(|it| (1..=MAX_REPLICAS).contains(it));
            match setting.split_once('=') {
                Some(("reads", "direct")) => nats.leader_reads = false,
                Some(("reads", "leader")) => nats.leader_reads = true,
                Some(("replicas", text)) if count(text).is_some() => nats.replicas = count(text),
                Some(("sync_interval", text)) if config::parse_sync_interval(text).is_some() => {
                    nats.sync_interval = Some(text.to_owned());
                }
                _ if TUNING.parse(&mut nats.common, setting)? => {}
                _ if nats.common.parse_setting_or_upgrade(setting, &SERVER_BINARY)? => {}
                _ => {
                    return Err(format!(
                        "invalid nats setting {setting:?}; valid settings: reads=direct|leader, \
                         replicas=1..{MAX_REPLICAS}, sync_interval=always|DURATION, upgrade=PATH, {}",
                        TUNING.usage()
                    ));
                }
            }
        }
        if nats.sync_interval.is_some() && nats.common.config.is_some() {
            return Err(
                "nats: sync_interval cannot be combined with config=FILE; set it in the jetstream \
                 block of that file"
                    .into(),
            );
        }
        Ok(nats)
    }
}

impl Nats {
    /// Returns the release of the older binary.
    fn release(&self) -> Option<(u32, u32)> {
        let programs = self.program().ok()?.into_iter().chain(self.common.upgrade.clone());
        programs.map(|program| TUNING.release_of(&program)).min()?
    }

    /// Whether the servers' clocks can be patched. A script's `exec` would undo that.
    fn can_speed_up_timers(&self) -> bool {
        let is_script = |program: PathBuf| {
            let mut start = [0; 2];
            File::open(program).and_then(|mut it| it.read_exact(&mut start)).is_ok()
                && &start == b"#!"
        };
        let programs = self.program().ok().flatten().into_iter();
        ProcessClock::is_supported() && !programs.chain(self.common.upgrade.clone()).any(is_script)
    }

    /// Whether `sync_interval`, which was added in 2.10, can be added to these settings.
    fn may_add_sync_interval(&self) -> bool {
        self.sync_interval.is_none()
            && self.common.config.is_none()
            && self.release() >= Some((2, 10))
    }

    /// Returns the time needed to replace a leader. A follower starts an election after four to
    /// nine seconds, which cannot be configured.
    fn election_time(&self) -> Duration {
        Duration::from_secs(11) / u32::from(settings::timer_speed(&self.common.chosen))
    }

    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        SERVER_BINARY.find(&self.common, binary_search_dirs()).map(Some)
    }

    fn stress_variants(&self) -> Vec<String> {
        let mut variants = SERVER_BINARY.variants(&self.name());
        // Add a variant with `sync_interval=always`. NATS claims to survive a power loss only with
        // this setting.
        if self.may_add_sync_interval() {
            variants.push(Nats { sync_interval: Some("always".into()), ..self.clone() }.name());
        }
        variants
    }

    fn variations(&self) -> Vec<Variation> {
        let mut variations = TUNING.variations(&self.common, self.program());
        // The timers in a user's configuration would run fast too.
        if !self.can_speed_up_timers() || self.common.config.is_some() {
            variations.retain(|it| it.name() != settings::TIMER_SPEED);
        }
        if self.may_add_sync_interval() {
            variations.push(Variation::choice("sync_interval", ["10ms", "500ms", "always"]));
        }
        variations
    }
}

impl System for Nats {
    fn name(&self) -> String {
        let own = [
            self.leader_reads.then(|| "reads=leader".to_owned()),
            self.replicas.map(|count| format!("replicas={count}")),
            self.sync_interval.as_ref().map(|interval| format!("sync_interval={interval}")),
        ];
        binary::name_with_settings("nats", own.into_iter().flatten().chain(self.common.settings()))
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=7, 3)
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        if let Some(replicas) = self.replicas.filter(|replicas| *replicas > nodes) {
            return Err(Unsuitable(format!(
                "nats: replicas={replicas} needs --nodes {replicas} or more"
            )));
        }
        Ok(Profile {
            name: self.name(),
            functions: &FUNCTIONS,
            guarantees: Guarantees {
                // Transactions stay serializable despite stale reads, because one commits only
                // if the values that it read are still current.
                isolation: Some(Level::new(Isolation::Serializable, Order::Free)),
                ..Guarantees::eventual()
            },
            ..managed_cluster::default_profile()
        })
    }

    fn properties(&self) -> Properties {
        Properties {
            is_selectable: true,
            hosting: Hosting::Sandbox,
            pads_values: true,
            admin_actions: upgrade::admin_actions(&admin::ADMIN_ACTIONS, &self.common),
            disruptive_actions: &["compact-log", "remove-peer", "rescale"],
            // It only repeats `step-down`.
            unsuited_to_hunts: &["transfer-leader"],
            election_time: self.election_time(),
            // Each message in JetStream's file store has a checksum.
            detects_corruption: true,
            // A stream survives the loss of any minority only if every node has a replica.
            survives_minority_of: self.replicas.unwrap_or(MAX_REPLICAS),
            ..Properties::default()
        }
    }

    fn hunt_options(&self) -> HuntOptions {
        HuntOptions {
            stress_variants: self.stress_variants(),
            variations: self.variations(),
            resumes_first_start: true,
        }
    }

    fn requirements(&self) -> Requirements {
        Requirements {
            program: self.program(),
            missing_programs: SERVER_BINARY.missing(&self.common, binary_search_dirs()),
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
            let program = SERVER_BINARY.find(&self.common, binary_search_dirs())?;
            TUNING.check(&self.common, &program)?;
            if self.common.chosen.has(settings::TIMER_SPEED) && !self.can_speed_up_timers() {
                return Err(SystemError::Missing(
                    "nats: timer-speed needs x86-64, and the server's binary instead of a script"
                        .into(),
                ));
            }
            let config = self.common.configuration()?;
            let http = reqwest::Client::builder().no_proxy().timeout(STATUS_TIMEOUT).build();
            let http = http.map_err(|error| SystemError::Other {
                what: "cannot build an HTTP client".into(),
                source: Box::new(error),
            })?;
            let replicas = self.replicas.unwrap_or(plan.nodes.min(MAX_REPLICAS));
            let is_fully_replicated = replicas == plan.nodes;
            let has_logs = plan.workload.functions.contains(&"send");
            let servers = NatsCluster {
                settings: self.clone(),
                upgrade: Binaries::of(&program, &self.common),
                peers: Arc::new(StreamReplicas::new(stream_name(has_logs), replicas)),
                compacting: Arc::default(),
                padding: Padding::of(&self.common, plan),
                choices: Choices::new(&self.common.chosen, self.release(), plan),
                program,
                config,
                http,
                replicas,
                is_fully_replicated,
                is_standalone: plan.nodes == 1,
                has_logs,
                last_sequence: Arc::default(),
            };
            let cluster = start_cluster(self, Arc::new(servers), plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// Returns the directory of Debian's server binary, which is not in every user's `PATH`.
fn binary_search_dirs() -> Vec<PathBuf> {
    vec!["/usr/sbin".into()]
}

/// Returns the name of the stream that clients use.
fn stream_name(has_logs: bool) -> &'static str {
    if has_logs { log::STREAM } else { client::STREAM }
}

/// A running NATS cluster.
#[derive(Clone, Debug)]
struct NatsCluster {
    settings: Nats,
    program: PathBuf,
    config: Option<Configuration>,
    http: reqwest::Client,
    replicas: u16,
    /// Whether every server has a replica of the stream.
    is_fully_replicated: bool,
    /// Whether there is a single, unclustered server.
    is_standalone: bool,
    /// Whether the stream holds append-only logs instead of a key-value bucket.
    has_logs: bool,
    padding: Padding,
    choices: Choices,
    /// The most recently reported sequence number of the stream's last message.
    last_sequence: Arc<AtomicU64>,
    upgrade: Option<Binaries>,
    peers: Arc<StreamReplicas>,
    /// A lock that is held during the admin action `compact-log`, so that only one runs at a time.
    compacting: Arc<tokio::sync::Mutex<()>>,
}

impl Database for NatsCluster {
    fn monitoring_rules(&self) -> Rules {
        Rules::with_patterns(GO_PANIC_PATTERNS).with_deliberate_stops(r"\[FTL\]")
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn port(&self) -> u16 {
        CLIENT_PORT
    }

    fn replica_properties(
        &self,
        at: Endpoint,
        is_damaged: bool,
    ) -> BoxFuture<'_, ReplicaProperties> {
        Box::pin(async move {
            let (report, name) =
                (self.monitoring_report(at).await.unwrap_or_default(), self.stream_name());
            let Some(state) = find_stream(&report, name).map(|it| &it["state"]) else {
                return ReplicaProperties::new();
            };
            let mut replica = replica_properties(state, self.upgrade.is_none());
            if is_damaged
                && self.replicas > 1
                && let Some(digest) = replica_digest::digest(at, name, state).await
            {
                replica.insert(
                    format!("stored messages up to sequence {}", state["last_seq"]),
                    digest,
                );
            }
            replica
        })
    }

    fn faults_that_may_lose_data(&self) -> &'static [DataLossFault] {
        if self.may_sync_every_write() { &[] } else { &[DataLossFault::PowerLoss] }
    }

    fn undo_interrupted_admin_action<'a>(&'a self, endpoints: &'a Endpoints) -> BoxFuture<'a, ()> {
        Box::pin(self.peers.restore_replica_count(endpoints))
    }

    fn new_version(
        &self,
        _: Endpoint,
        _: &Endpoints,
        old: &NodeStart,
    ) -> io::Result<Option<NodeStart>> {
        Ok(self.upgrade.as_ref().map(|binaries| binaries.upgrade(old)))
    }

    fn timer_speed(&self) -> u16 {
        settings::timer_speed(&self.settings.common.chosen)
    }

    fn needs_clean_exit(&self) -> bool {
        false
    }

    fn caveats(&self) -> Vec<Caveat> {
        let mut caveats = Vec::new();
        if !self.has_logs && !self.settings.leader_reads && self.config.is_none() {
            caveats.push(Caveat::stale_reads(
                "any replica serves reads, so they may be stale; reads=leader makes stale reads rarer \
             (https://docs.nats.io/nats-concepts/jetstream/key-value-store)",
            ));
        }
        if !self.may_sync_every_write() {
            let caveat = Caveat::lost_writes(
                "acknowledged writes that were not synced yet may be lost when servers lose power; \
                 sync_interval=always (since 2.10) avoids that (https://docs.nats.io/nats-concepts/jetstream)",
            );
            caveats.push(caveat.after(Trigger::PowerLoss));
        }
        caveats
    }

    fn launch(&self, node: Node, endpoints: &Endpoints, directory: &RunDir) -> io::Result<Launch> {
        let data = managed_cluster::data_directory(directory, node);
        let node_dir = directory.node(&node.to_string());
        let file = node_dir.join("nats.conf");
        let (user_config, interval) =
            (self.config.as_ref().map(Configuration::text), self.settings.sync_interval.as_deref());
        let chosen = &self.settings.common.chosen;
        let config = config::node_config(node, endpoints, user_config, interval, chosen);
        let mut args = vec!["--config".into(), file.clone().into_os_string(), "--jetstream".into()];
        args.extend(["--store_dir".into(), data.clone().into_os_string()]);
        std::fs::write(&file, config)?;
        Ok(Launch { program: self.program.clone(), args, data, log: node_dir.join("log") })
    }

    fn set_up(&self, endpoints: &Endpoints) -> BoxFuture<'static, Result<(), SystemError>> {
        let (servers, endpoints) = (self.clone(), endpoints.clone());
        Box::pin(async move {
            let mut stream = servers.stream_config();
            if servers.settings.common.chosen.has("blocks") {
                stream["max_bytes"] = SMALL_BLOCKS_MAX_BYTES.into();
                servers.configure_stream("CREATE", &stream, &endpoints).await?;
                stream["max_bytes"] = (-1).into();
                return servers.configure_stream("UPDATE", &stream, &endpoints).await;
            }
            servers.configure_stream("CREATE", &stream, &endpoints).await
        })
    }
}

impl DatabaseApi for NatsCluster {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move {
            let report = self.monitoring_report(endpoint).await?;
            if report["disabled"] == true {
                return Err(NotServing::because("JetStream is disabled"));
            }
            // A clustered server knows of no streams until a metadata leader is elected, so treat
            // it as not ready.
            let meta_leader = report["meta_cluster"]["leader"].as_str().unwrap_or_default();
            if !self.is_standalone && meta_leader.is_empty() {
                return Err(NotServing::because("it knows of no metadata leader"));
            }
            self.node_status(endpoint.node, find_stream(&report, self.stream_name()))
        })
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Endpoint,
        endpoints: &'a Endpoints,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(admin::perform(action, (at, endpoints), self))
    }

    fn leads_by_majority(&self) -> bool {
        true
    }

    fn race_interval(&self) -> Option<Duration> {
        self.settings.common.chosen.race_interval()
    }

    fn connect(
        &self,
        _home: Endpoint,
        _endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(NatsConnection::new(
            !self.settings.leader_reads,
            self.has_logs,
            self.padding,
            self.choices,
        )))
    }
}

impl NatsCluster {
    fn stream_name(&self) -> &'static str {
        stream_name(self.has_logs)
    }

    fn stream_config(&self) -> Json {
        let mut stream = if self.has_logs { log::stream_config() } else { client::bucket_config() };
        stream["num_replicas"] = self.replicas.into();
        settings::configure_stream(&mut stream, &self.settings.common.chosen);
        if self.choices.varies_requests {
            stream["allow_direct"] = true.into();
        }
        if self.choices.has_atomic_batches {
            stream["allow_atomic"] = true.into();
        }
        stream
    }

    /// Creates or updates the stream, and waits until no replica has another size limit.
    async fn configure_stream(
        &self,
        verb: &str,
        stream: &Json,
        endpoints: &Endpoints,
    ) -> Result<(), SystemError> {
        let attempt = || async {
            // A request that arrives before there is a metadata leader is never answered.
            let report = self.monitoring_report(endpoints[0]).await.unwrap_or_default();
            if !self.is_standalone
                && report["meta_cluster"]["leader"].as_str().is_none_or(str::is_empty)
            {
                return Err("there is no metadata leader".to_owned());
            }
            client::configure_stream(endpoints[0].address, verb, stream).await?;
            for endpoint in endpoints.iter().filter(|_| verb == "UPDATE") {
                let report =
                    self.monitoring_report(*endpoint).await.map_err(|it| it.to_string())?;
                let replica = find_stream(&report, self.stream_name());
                if replica.is_some_and(|it| it["config"]["max_bytes"] != stream["max_bytes"]) {
                    return Err(format!("{} has not applied the update", endpoint.node));
                }
            }
            Ok(())
        };
        let started = Instant::now();
        loop {
            let why = match tokio::time::timeout(RESPONSE_TIMEOUT, attempt()).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(why)) => why,
                Err(_) => "no response".into(),
            };
            if started.elapsed() > CREATE_TIMEOUT {
                return Err(SystemError::TooLate {
                    what: format!("create a stream ({why})"),
                    seconds: CREATE_TIMEOUT.as_secs_f64(),
                });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the stream report from a server's monitoring endpoint.
    async fn monitoring_report(&self, endpoint: Endpoint) -> reqwest::Result<Json> {
        let monitor = SocketAddr::new(endpoint.address.ip(), MONITOR_PORT);
        let url = format!("http://{monitor}/jsz?accounts=true&streams=true&config=true");
        self.http.get(url).send().await?.error_for_status()?.json().await
    }

    /// Whether servers may sync every write: `sync_interval=always` is set, or the user's
    /// configuration or a file that it includes might set it.
    fn may_sync_every_write(&self) -> bool {
        let config = self.config.as_ref().map_or("", Configuration::text).to_lowercase();
        let mut lines = config.lines().filter(|line| !line.trim_start().starts_with(['#', '/']));
        self.settings.sync_interval.as_deref() == Some("always")
            || lines.any(|line| line.contains("always") || line.contains("include"))
    }

    /// Derives a node's status from the `stream` entry of its monitoring report. If the stream has
    /// fewer replicas than there are servers, a server without a replica counts as up to date.
    /// NATS does not report Raft's terms.
    fn node_status(&self, node: Node, stream: Option<&Json>) -> StatusResult {
        let Some(stream) = stream else {
            let index = self.last_sequence.load(Ordering::Relaxed);
            return match self.is_fully_replicated {
                true => Err(NotServing::DataMissing("stream")),
                false => Ok(NodeStatus { leads: false, term: 0, index }),
            };
        };
        let index = stream["state"]["last_seq"]
            .as_u64()
            .ok_or_else(|| NotServing::because("the stream has no state"))?;
        self.last_sequence.store(index, Ordering::Relaxed);
        let leads = self.is_standalone || is_stream_leader(node, &stream["cluster"]);
        Ok(NodeStatus { leads, term: 0, index })
    }
}

/// Returns the entry for the stream `name` in a monitoring report.
fn find_stream<'a>(report: &'a Json, name: &str) -> Option<&'a Json> {
    let accounts = report["account_details"].as_array()?;
    let streams = accounts.iter().filter_map(|account| account["stream_detail"].as_array());
    streams.flatten().find(|stream| stream["name"] == name)
}

/// Returns the properties by which replicas are compared, from the stream's `state`. The size in
/// bytes is included only if `has_one_release` is set, because it is not comparable across NATS
/// releases.
fn replica_properties(state: &Json, has_one_release: bool) -> ReplicaProperties {
    let size = has_one_release.then_some(("bytes", "size in bytes"));
    let properties = [("messages", "message count"), ("num_subjects", "subject count")];
    let property = |(field, name): (&str, &str)| {
        let name = format!("{name} at sequence {}", state["last_seq"].as_u64()?);
        Some((name, state[field].as_u64()?.to_string()))
    };
    properties.into_iter().chain(size).filter_map(property).collect()
}

/// Whether `node` leads the stream: it reports itself as the leader, and a majority of the replicas
/// is following it.
fn is_stream_leader(node: Node, cluster: &Json) -> bool {
    let others = cluster["replicas"].as_array().map_or(&[][..], Vec::as_slice);
    let follows = |other: &&Json| {
        let silent = other["active"].as_u64().map(Duration::from_nanos);
        other["offline"] != true && silent.is_some_and(|silent| silent < MAX_FOLLOWER_SILENCE)
    };
    let following = others.iter().filter(follows).count() + 1;
    cluster["leader"] == node.to_string() && following > others.len().div_ceil(2)
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;
    use rashomon_nemesis::internal::inject::clock::ProcessClock;
    use serde_json::json;

    use super::*;

    #[test]
    fn settings_round_trip_and_invalid_ones_are_rejected() {
        let text = "nats:reads=leader,replicas=1,sync_interval=always";
        let nats: Nats = text.parse().unwrap();
        assert_eq!((nats.leader_reads, nats.replicas), (true, Some(1)));
        assert_eq!(nats.name(), text);
        for invalid in ["replicas=0", "replicas=6", "sync_interval=-1s", "sync_interval=x", "reads"]
        {
            let error = format!("nats:{invalid}").parse::<Nats>().unwrap_err();
            assert!(error.contains(invalid) && error.contains("sync_interval=always"), "{error}");
        }
    }

    #[test]
    fn replica_property_names_include_the_last_sequence() {
        let state = json!({ "last_seq": 9, "messages": 4, "bytes": 200 });
        let described = |has_one_release| json!(replica_properties(&state, has_one_release));
        assert_eq!(described(false), json!({ "message count at sequence 9": "4" }));
        assert_eq!(described(true)["size in bytes at sequence 9"], "200");
    }

    #[test]
    fn timers_are_sped_up_only_in_a_binary_without_a_users_configuration() {
        let directory = tempfile::tempdir().unwrap();
        let (script, config) = (directory.path().join("script"), directory.path().join("config"));
        std::fs::write(&script, "#!/bin/sh\n").unwrap();
        std::fs::write(&config, "debug: true\n").unwrap();
        let (script, config) = (script.display(), config.display());
        for (settings, expected) in [
            ("program=/bin/true".to_owned(), ProcessClock::is_supported()),
            (format!("program={script}"), false),
            (format!("program=/bin/true,upgrade={script}"), false),
            (format!("program=/bin/true,config={config}"), false),
        ] {
            let variations = format!("nats:{settings}").parse::<Nats>().unwrap().variations();
            let is_varied = variations.iter().any(|it| it.name() == settings::TIMER_SPEED);
            assert_eq!(is_varied, expected, "{settings}");
        }
    }

    #[test]
    fn a_node_is_leader_only_if_a_majority_follows_it() {
        let cluster = |silent: [u64; 2]| {
            let replicas = silent.map(|seconds| json!({ "active": seconds * 1_000_000_000 }));
            json!({ "leader": "n1", "replicas": replicas })
        };
        assert!(is_stream_leader(Node(1), &cluster([0, 9])));
        assert!(!is_stream_leader(Node(1), &cluster([9, 9])));
        assert!(!is_stream_leader(Node(2), &cluster([0, 0])));
        assert!(is_stream_leader(Node(1), &json!({ "leader": "n1" })), "the only replica");
    }
}
