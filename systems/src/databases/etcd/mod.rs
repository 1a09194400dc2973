//! Tests the locally installed etcd, with each node in its own network namespace.
//!
//! Clients use the JSON gateway of etcd's API (`/v3/kv/…`), because the crate `etcd-client` cannot
//! be built without `protoc`. A compare-and-set is a transaction that compares the value. Reads are
//! linearizable by default. With `reads=serializable` a node serves them from its local data, which
//! may be stale according to etcd's documentation.

mod admin;
mod config;
mod lease;
mod lock;
mod log_filler;
mod long_lived_watch;
mod members;
mod race;
mod replica;
mod requests;
mod transaction;
mod version;
mod watch;

use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rashomon_checker::history::Value;
use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_checker::verdict::{Guarantees, Level};
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::connection::Connection;
use rashomon_harness::internal::client::status::StatusResult;
use rashomon_harness::internal::client::{DatabaseApi, Endpoint, Endpoints};
use rashomon_harness::internal::judge::caveat::Caveat;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::run_files::inputs::Inputs;
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::internal::system::properties::{Hosting, Properties};
use rashomon_harness::internal::system::requirements::Requirements;
use rashomon_harness::internal::system::variation::HuntOptions;
use rashomon_harness::internal::workload::{LOCKS, LONG_WATCHES};
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::internal::inject::processes::process::Launch;
use rashomon_nemesis::internal::os::shortage::Shortage;
use rashomon_nemesis::{FaultKind, FaultKinds, Node};
use serde_json::{Value as Json, json};
use tokio::sync::Mutex;

use crate::client::optimistic_transaction::OptimisticTransaction;
use crate::cluster::managed_cluster::database::{Database, MembershipRequest, MembershipResult};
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
use crate::settings::varied_settings::Chosen;
use config::{ELECTION_TICKS, TUNING, merge_config};
use long_lived_watch::LongLivedWatch;
use replica::RevisionChecker;
use version::Version;

/// The registry entry for etcd.
pub(crate) const ETCD: SystemEntry = SystemEntry {
    name: "etcd",
    summary: "the locally installed etcd (Debian: etcd-server), linearizable",
    settings: "reads=linearizable|serializable, fencing=on|off, \
               snapshots=frequent, values=large, progress=requested, program=PATH, config=FILE, upgrade=PATH",
    make: |text| Ok(Arc::new(text.parse::<Etcd>()?)),
};

pub(crate) const SERVER_BINARY: Binary = Binary {
    title: "etcd",
    file: "etcd",
    package: "etcd-server",
    stresses: &[Stress::Snapshots, Stress::Values, Stress::Progress],
};

/// The etcd setting that enables the JSON gateway. etcd 3.4 needs it when started with a
/// configuration file, and older releases reject it as a command-line flag.
const GATEWAY_SETTING: &str = "enable-grpc-gateway";

const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;
/// Timeout of a status query.
const STATUS_TIMEOUT: Duration = Duration::from_millis(300);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);

static FUNCTIONS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    [
        managed_cluster::FUNCTIONS,
        &[LOCKS, LONG_WATCHES, "grant", "renew", "revoke", "alive", "put", "watch"],
    ]
    .concat()
});

/// The settings of an etcd cluster.
#[derive(Debug, Default)]
struct Etcd {
    serializable: bool,
    /// Whether lock holders write without checking that they still hold the lock.
    unfenced: bool,
    common: CommonSettings,
}

impl FromStr for Etcd {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut etcd = Etcd::default();
        for setting in binary::settings(text) {
            match setting {
                "reads=linearizable" => etcd.serializable = false,
                "reads=serializable" => etcd.serializable = true,
                "fencing=on" => etcd.unfenced = false,
                "fencing=off" => etcd.unfenced = true,
                _ if TUNING.parse(&mut etcd.common, setting)? => {}
                _ if etcd.common.parse_setting_or_upgrade(setting, &SERVER_BINARY)? => {}
                _ => {
                    return Err(format!(
                        "invalid etcd setting {setting:?}; valid settings: reads=linearizable, \
                         reads=serializable, fencing=on, fencing=off, upgrade=PATH, {}",
                        TUNING.usage()
                    ));
                }
            }
        }
        Ok(etcd)
    }
}

impl Etcd {
    fn admin_actions(&self) -> Vec<String> {
        let has_frequent_snapshots =
            self.common.has_stress(Stress::Snapshots) || self.common.chosen.has("snapshot-count");
        upgrade::admin_actions(&admin::actions(has_frequent_snapshots), &self.common)
    }

    /// Returns the time needed to replace a leader. A follower starts an election after one to two
    /// election timeouts, and a third timeout allows for the vote.
    fn election_time(&self) -> Duration {
        let timeout = match self.common.chosen.number("heartbeat-interval") {
            Some(heartbeat) => heartbeat * ELECTION_TICKS,
            None => self.common.configured_number("election-timeout").unwrap_or(1_000).into(),
        };
        Duration::from_millis(timeout) * 3
    }

    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        SERVER_BINARY.find(&self.common, Vec::new()).map(Some)
    }
}

impl System for Etcd {
    fn name(&self) -> String {
        let reads = self.serializable.then(|| "reads=serializable".to_owned());
        let fencing = self.unfenced.then(|| "fencing=off".to_owned());
        binary::name_with_settings(
            "etcd",
            reads.into_iter().chain(fencing).chain(self.common.settings()),
        )
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=7, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        Ok(Profile {
            name: self.name(),
            functions: &FUNCTIONS,
            faults: FaultKinds(
                managed_cluster::supported_faults()
                    .0
                    .into_iter()
                    .chain([FaultKind::Membership])
                    .collect(),
            ),
            guarantees: match self.serializable {
                // Transactions stay serializable despite stale reads, because one commits only if
                // the values that it read are still current.
                true => Guarantees {
                    isolation: Some(Level::new(Isolation::Serializable, Order::Free)),
                    ..Guarantees::eventual()
                },
                false => Guarantees::linearizable(),
            },
            has_leader: true,
            changes_members: true,
            hands_over: true,
            retries_safe: false,
            survives_disk_loss: true,
            trusts_clocks: false,
        })
    }

    fn properties(&self) -> Properties {
        Properties {
            is_selectable: true,
            hosting: Hosting::Sandbox,
            pads_values: true,
            admin_actions: self.admin_actions(),
            disruptive_actions: &["compact-log"],
            election_time: self.election_time(),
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
            missing_programs: SERVER_BINARY.missing(&self.common, Vec::new()),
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
            let program = SERVER_BINARY.find(&self.common, Vec::new())?;
            let config = self.common.configuration()?;
            let http =
                reqwest::Client::builder().no_proxy().connect_timeout(CONNECT_TIMEOUT).build();
            let http = http.map_err(|error| SystemError::Other {
                what: "cannot build an HTTP client".into(),
                source: Box::new(error),
            })?;
            let (serializable, membership_lock) = (self.serializable, Arc::default());
            let (locks, fences) = (plan.workload.functions.contains(&LOCKS), !self.unfenced);
            TUNING.check(&self.common, &program)?;
            let version = Version::of(&program);
            if locks && version < Version::FIRST_WITH_LOCKS {
                let why = "the lock workload needs etcd 3.2 or newer";
                return Err(SystemError::Missing(format!("{}: {why}", program.display())));
            }
            let extra_settings = config::extra_settings(&program, &self.common).await;
            let gateway = EtcdGateway {
                http,
                serializable,
                locks,
                fences,
                padding: Padding::of(&self.common, plan),
                chosen: self.common.chosen.clone(),
                requests_progress: self.common.has_stress(Stress::Progress)
                    && version >= Version::FIRST_WITH_PROGRESS_REQUESTS,
                upgrade: Binaries::of(&program, &self.common),
                revisions: Arc::default(),
                compacting: Arc::default(),
                program,
                version,
                config,
                extra_settings,
                membership_lock,
            };
            let cluster = start_cluster(self, Arc::new(gateway), plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// A client of etcd's JSON gateway, with the settings of the cluster under test.
#[derive(Clone, Debug)]
struct EtcdGateway {
    http: reqwest::Client,
    serializable: bool,
    /// Whether clients hold an etcd lock while they update a key.
    locks: bool,
    /// Whether writes under a lock check that the lock is still held.
    fences: bool,
    padding: Padding,
    chosen: Chosen,
    /// Whether long-lived watches request a progress notification when they start.
    requests_progress: bool,
    program: PathBuf,
    upgrade: Option<Binaries>,
    version: Version,
    config: Option<Configuration>,
    /// Extra etcd settings for every member, such as the snapshot interval.
    extra_settings: Vec<(&'static str, String)>,
    /// A lock that is held during a membership change, so that only one runs at a time.
    membership_lock: Arc<Mutex<()>>,
    /// A lock that is held during the admin action `compact-log`, so that only one runs at a time.
    compacting: Arc<Mutex<()>>,
    revisions: Arc<RevisionChecker>,
}

impl Database for EtcdGateway {
    fn monitoring_rules(&self) -> Rules {
        // etcd logs the error that stops it at a fatal level, as JSON since version 3.5. A broken
        // invariant has the same level, but names no error.
        let stop = r#""level":"(fatal|panic)".*"error":| C \| .*(error|failed|cannot)"#;
        Rules::with_patterns(GO_PANIC_PATTERNS).with_deliberate_stops(stop)
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn port(&self) -> u16 {
        CLIENT_PORT
    }

    fn replica_properties(&self, at: Endpoint, _: bool) -> BoxFuture<'_, ReplicaProperties> {
        Box::pin(self.read_replica(at))
    }

    /// Allows replicas to differ after file corruption, because etcd's corruption checks are off by
    /// default, and only raise an alarm.
    fn faults_that_may_lose_data(&self) -> &'static [DataLossFault] {
        &[DataLossFault::DamagedFiles]
    }

    fn take_findings(&self) -> Vec<Finding> {
        self.revisions.take_finding().into_iter().collect()
    }

    fn new_version(
        &self,
        _: Endpoint,
        _: &Endpoints,
        old: &NodeStart,
    ) -> io::Result<Option<NodeStart>> {
        Ok(self.upgrade.as_ref().map(|binaries| binaries.upgrade(old)))
    }

    fn needs_clean_exit(&self) -> bool {
        false
    }

    fn caveats(&self) -> Vec<Caveat> {
        let mut caveats = Vec::new();
        if self.locks && !self.fences {
            caveats.push(Caveat::lost_writes(
                "a lock can expire, so it does not ensure mutual exclusion; fencing=on makes writes check the lock \
                 (https://github.com/etcd-io/etcd/issues/11457)",
            ));
        }
        if self.serializable {
            let caveat = Caveat::stale_reads(
                "serializable reads may be stale; reads=linearizable avoids that \
             (https://etcd.io/docs/v3.4/learning/api_guarantees/)",
            );
            caveats.push(caveat);
        }
        caveats
    }

    fn launch(&self, node: Node, endpoints: &Endpoints, directory: &RunDir) -> io::Result<Launch> {
        let all = endpoints.iter().map(|it| (it.node, url(*it, PEER_PORT)));
        let settings = settings(endpoints[usize::from(node.0) - 1], all, directory);
        let settings = [&settings[..], &self.extra_settings].concat();
        let data = managed_cluster::data_directory(directory, node);
        let node_dir = directory.node(&node.to_string());
        let args = match &self.config {
            // With a configuration file, etcd ignores all other arguments.
            Some(config) => {
                let file = node_dir.join("etcd.yml");
                std::fs::write(&file, merge_config(config.text(), &settings))?;
                vec!["--config-file".into(), file.into_os_string()]
            }
            None => settings
                .iter()
                .filter(|(name, _)| *name != GATEWAY_SETTING)
                .map(|(name, value)| format!("--{name}={value}").into())
                .collect(),
        };
        Ok(Launch { program: self.program.clone(), args, data, log: node_dir.join("log") })
    }

    fn launch_joining(&self, node: Node, _: &Endpoints, directory: &RunDir) -> io::Result<Launch> {
        Ok(members::join_command(&self.program, node, directory))
    }

    fn change_members(
        &self,
        request: MembershipRequest,
        directory: &RunDir,
    ) -> BoxFuture<'static, MembershipResult> {
        let (gateway, directory) = (self.clone(), directory.clone());
        Box::pin(async move { gateway.request_membership_change(request, &directory).await })
    }

    fn voters(&self, at: Endpoint) -> BoxFuture<'_, Option<Vec<Node>>> {
        Box::pin(async move {
            let members = self.members(at).await?;
            Some(members.into_iter().map(|peer| peer.node).collect())
        })
    }
}

fn url(endpoint: Endpoint, port: u16) -> String {
    format!("http://{}:{port}", endpoint.address.ip())
}

/// Returns the settings of the node `own`. `members` lists all members with their peer URLs.
fn settings(
    own: Endpoint,
    members: impl Iterator<Item = (Node, String)>,
    directory: &RunDir,
) -> [(&'static str, String); 8] {
    let members: Vec<String> = members.map(|(node, url)| format!("{node}={url}")).collect();
    [
        ("name", own.node.to_string()),
        ("data-dir", managed_cluster::data_directory(directory, own.node).display().to_string()),
        ("listen-peer-urls", url(own, PEER_PORT)),
        ("initial-advertise-peer-urls", url(own, PEER_PORT)),
        ("listen-client-urls", url(own, CLIENT_PORT)),
        ("advertise-client-urls", url(own, CLIENT_PORT)),
        ("initial-cluster", members.join(",")),
        (GATEWAY_SETTING, "true".into()),
    ]
}

impl DatabaseApi for EtcdGateway {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move { replica::parse_status(&self.query_status(endpoint).await?) })
    }

    fn final_status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(self.status_with_exact_index(endpoint))
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Endpoint,
        endpoints: &'a Endpoints,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(self.perform_admin_action(action, at, endpoints))
    }

    fn leads_by_majority(&self) -> bool {
        true
    }

    fn race_interval(&self) -> Option<Duration> {
        self.chosen.race_interval()
    }

    fn connect(
        &self,
        _home: Endpoint,
        _endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(EtcdConnection {
            gateway: self.clone(),
            watch: LongLivedWatch::new(),
            watch_node: None,
        }))
    }
}

/// A client's connection state.
struct EtcdConnection {
    gateway: EtcdGateway,
    watch: LongLivedWatch,
    /// The node that served the last operation, if that operation read from the client's long-lived
    /// watch.
    watch_node: Option<Node>,
}

impl Connection for EtcdConnection {
    fn responding_node(&self) -> Option<Node> {
        self.watch_node
    }

    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            let call = OperationAttempt {
                gateway: &self.gateway,
                endpoint,
                deadline: Instant::now() + timeout,
            };
            self.watch_node = None;
            if &*operation.f == "watch" && operation.value == Value::Int(0) {
                return match self.watch.read(&call).await {
                    Ok((node, messages)) => {
                        self.watch_node = Some(node);
                        Attempt::Done(messages)
                    }
                    Err(attempt) => attempt,
                };
            }
            call.perform(operation).await.unwrap_or_else(|attempt| attempt)
        })
    }
}

/// One attempt at an operation, which may take several requests to one node.
struct OperationAttempt<'a> {
    gateway: &'a EtcdGateway,
    endpoint: Endpoint,
    deadline: Instant,
}

impl OperationAttempt<'_> {
    async fn perform(&self, operation: &Operation) -> Result<Attempt, Attempt> {
        let result = match (&*operation.f, OptimisticTransaction::of(operation)) {
            (_, Some(txn)) if self.gateway.locks => {
                self.update_with_lock(operation.key_name(), txn).await
            }
            (_, Some(txn)) => self.transact(txn).await,
            ("grant" | "renew" | "revoke" | "alive", _) => {
                self.perform_lease_operation(operation).await
            }
            ("put", _) => self.put(operation).await,
            ("watch", _) => self.watch(operation.value.as_int()).await,
            (f, _) => {
                let unsupported = || Attempt::Refused(format!("etcd has no operation `{f}`"));
                let (path, body) = self.gateway.request_for(operation).ok_or_else(unsupported)?;
                return Ok(outcome_from_response(operation, &self.request(path, body).await?));
            }
        };
        result.map(Attempt::Done)
    }

    fn remaining(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Sends a request. Returns the response, or the outcome of the attempt if the request did not
    /// succeed.
    async fn request(&self, path: &str, body: Json) -> Result<Json, Attempt> {
        match self.gateway.chosen.varies_requests() {
            true => self.request_varied(path, body).await,
            false => self.request_exactly(path, body).await,
        }
    }

    /// Like [`Self::request`], but never sends an equivalent request instead.
    async fn request_exactly(&self, path: &str, body: Json) -> Result<Json, Attempt> {
        let floor = self.gateway.revisions.highest();
        let response = self.gateway.post(self.endpoint, path, &body, self.remaining()).await;
        let (status, response) = response.map_err(|error| transport_error(&error))?;
        let response = check_response(status, response)?;
        if replica::is_linearizable(path, &body) {
            self.gateway.revisions.check_response_revision(floor, self.endpoint.node, &response);
        }
        Ok(response)
    }

    /// Sends a request that precedes an operation's first write. If the request fails, the
    /// operation has had no effect and can be retried.
    async fn request_before_write(&self, path: &str, body: Json) -> Result<Json, Attempt> {
        self.request(path, body).await.map_err(|attempt| match attempt {
            Attempt::Unsure(why) => Attempt::Elsewhere { leader: None, why },
            attempt => attempt,
        })
    }

    /// Sends a request that follows an operation's first write. If the request fails, the operation
    /// has partly taken effect and is indeterminate.
    async fn request_after_write(&self, path: &str, body: Json) -> Result<Json, Attempt> {
        self.request(path, body).await.map_err(|attempt| match attempt {
            Attempt::Elsewhere { why, .. } => Attempt::Unsure(why),
            attempt => attempt,
        })
    }
}

/// Returns the body of a successful response. Every error counts as indeterminate, because no etcd
/// error is trusted to prove that a write was never proposed.
fn check_response(status: u16, response: Json) -> Result<Json, Attempt> {
    // Every successful response has a `header` field, which streaming responses wrap in `result`.
    // The status is not enough, because streams report errors with HTTP status 200.
    if status == 200 && (response["header"].is_object() || response["result"].is_object()) {
        return Ok(response);
    }
    let error = &response["error"];
    let reason = response["message"].as_str().or(error.as_str()).or(error["message"].as_str());
    Err(Attempt::Unsure(format!("{status}: {}", reason.unwrap_or("no reason"))))
}

fn transport_error(error: &reqwest::Error) -> Attempt {
    Shortage::note(error);
    // Without a connection, the request cannot have arrived.
    if error.is_connect() {
        return Attempt::Elsewhere { leader: None, why: ErrorCode::NoConnection.into() };
    }
    Attempt::Unsure(if error.is_timeout() { ErrorCode::Timeout.into() } else { error.to_string() })
}

impl EtcdGateway {
    /// Sends a request, and waits for the response headers.
    async fn open(
        &self,
        endpoint: Endpoint,
        path: &str,
        body: &Json,
        timeout: Duration,
    ) -> reqwest::Result<reqwest::Response> {
        let request = self.request_to(endpoint, path, body);
        request.timeout(timeout).json(body).send().await
    }

    /// Starts a request, and notes it with the `body` that the caller attaches.
    fn request_to(
        &self,
        endpoint: Endpoint,
        path: &str,
        body: impl std::fmt::Display,
    ) -> reqwest::RequestBuilder {
        let url = format!("http://{}{}", endpoint.address, self.version.path(path));
        transcript::note(format_args!("POST {url} {body}"));
        self.http.post(url)
    }

    async fn post(
        &self,
        endpoint: Endpoint,
        path: &str,
        body: &Json,
        timeout: Duration,
    ) -> reqwest::Result<(u16, Json)> {
        let response = self.open(endpoint, path, body, timeout).await?;
        Ok((response.status().as_u16(), response.json().await?))
    }

    fn request_for(&self, operation: &Operation) -> Option<(&'static str, Json)> {
        let key = STANDARD.encode(operation.key_name());
        let put = |value: &Value| json!({ "key": key, "value": self.encode(value) });
        let delete = json!({ "key": key });
        Some(match (&*operation.f, operation.expected_and_new()) {
            ("read", _) => ("kv/range", json!({ "key": key, "serializable": self.serializable })),
            ("write", _) if operation.value.is_nil() => ("kv/deleterange", delete),
            ("write", _) => ("kv/put", put(&operation.value)),
            ("cas", Some((expected, new))) => {
                let compare =
                    json!({ "key": key, "target": "VALUE", "value": self.encode(expected) });
                let read = json!({ "request_range": { "key": key } });
                let transaction = json!({
                    "compare": [compare],
                    "success": [{ "request_put": put(new) }],
                    "failure": [read],
                });
                ("kv/txn", transaction)
            }
            _ => return None,
        })
    }

    /// Encodes a value as JSON, pads it to the configured size, and Base64-encodes it for etcd's
    /// JSON gateway.
    fn encode(&self, value: &Value) -> String {
        let json = serde_json::to_vec(value).expect("a value has a JSON form");
        STANDARD.encode(self.padding.apply(&json))
    }
}

/// Decodes the value in a range response. A missing key is nil.
fn decode(response: &Json) -> Option<Value> {
    let Some(value) = response["kvs"][0]["value"].as_str() else { return Some(Value::Nil) };
    serde_json::from_slice(&STANDARD.decode(value).ok()?).ok()
}

/// Decodes the value of `key` from the range response `found`, before an update. The operation
/// fails if the value is not valid JSON, because clients write only JSON.
fn decode_stored_value(key: &str, found: &Json) -> Result<Value, Attempt> {
    let why = || format!("{key} has a value that no client wrote: {found}");
    decode(found).ok_or_else(|| Attempt::Refused(why()))
}

/// Parses a number, which etcd's JSON gateway encodes as a string.
fn number<N: FromStr>(value: &Json) -> Option<N> {
    value.as_str()?.parse().ok()
}

fn outcome_from_response(operation: &Operation, response: &Json) -> Attempt {
    if operation.is_read() {
        return match decode(response) {
            Some(value) => Attempt::Done(value),
            None => Attempt::Unsure(format!("the response has an invalid value: {response}")),
        };
    }
    // etcd's JSON gateway omits fields whose value is false.
    if operation.expected_and_new().is_some() && response["succeeded"] != true {
        return Attempt::Mismatch { found: decode(&response["responses"][0]["response_range"]) };
    }
    Attempt::Done(operation.value.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_encoded_and_responses_decoded() {
        let gateway = EtcdGateway {
            http: reqwest::Client::new(),
            serializable: true,
            locks: false,
            fences: true,
            padding: Padding::default(),
            chosen: Chosen::default(),
            requests_progress: false,
            extra_settings: Vec::new(),
            program: PathBuf::new(),
            version: Version::FIRST_WITH_V3_PATHS,
            config: None,
            membership_lock: Arc::default(),
            upgrade: None,
            revisions: Arc::default(),
            compacting: Arc::default(),
        };
        let request = |text: &str| gateway.request_for(&text.parse().expect(text)).expect(text);
        let (path, read) = request("read x");
        assert_eq!((path, &read["serializable"]), ("kv/range", &json!(true)));
        assert_eq!(request("write x 5").1, json!({ "key": "eA==", "value": "NQ==" }));
        assert_eq!(request("delete x").0, "kv/deleterange");
        let cas: Operation = "cas x 5 6".parse().expect("an operation");
        assert_eq!(
            gateway.request_for(&cas).expect("a transaction").1["compare"][0]["value"],
            "NQ=="
        );
        assert_eq!(
            outcome_from_response(&cas, &json!({ "succeeded": true })),
            Attempt::Done(cas.value.clone())
        );
        let found = json!({ "kvs": [{ "value": "Nw==" }] });
        let failed = json!({ "responses": [{ "response_range": found }] });
        assert!(matches!(
            outcome_from_response(&cas, &failed),
            Attempt::Mismatch { found: Some(Value::Int(7)) }
        ));
        let read: Operation = "read x".parse().expect("an operation");
        assert_eq!(outcome_from_response(&read, &found), Attempt::Done(Value::Int(7)));
        assert_eq!(
            outcome_from_response(&read, &json!({ "count": "0" })),
            Attempt::Done(Value::Nil)
        );
    }

    #[test]
    fn every_error_is_indeterminate() {
        for (status, response, expected) in [
            (200, json!({ "header": {} }), None),
            (200, json!({ "result": {} }), None),
            (200, json!({}), Some("200: no reason")),
            (200, json!({ "error": { "message": "no leader" } }), Some("200: no leader")),
            (
                429,
                json!({ "error": "database space exceeded" }),
                Some("429: database space exceeded"),
            ),
            (503, json!({ "message": "leader changed" }), Some("503: leader changed")),
        ] {
            let expected = expected.map(|why| Attempt::Unsure(why.into()));
            assert_eq!(check_response(status, response).err(), expected);
        }
    }
}
