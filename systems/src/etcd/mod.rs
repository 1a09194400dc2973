//! etcd, as it is installed on this machine, on three to five hosts of their own.
//!
//! Clients use the JSON gateway of etcd's own API (`/v3/kv/…`), with the HTTP client that is here anyway: the
//! crate `etcd-client` cannot be built without `protoc`. A compare-and-set is a transaction
//! that compares the value. Reads are linearizable by default; `reads=serializable` lets a node answer from
//! what it has, which etcd's documentation says may be stale.

mod admin;
mod lease;
mod lock;
mod long_watch;
mod members;
mod replica;
mod transaction;
mod version;
mod watch;

use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rashomon_checker::consistency::MISMATCH;
use rashomon_checker::history::Value;
use rashomon_checker::transactions::{Isolation, Level, Order};
use rashomon_checker::verdict::Finding;
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::judge::Caveat;
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::Plan;
use rashomon_harness::pursuit::Attempt;
use rashomon_harness::run::inputs::Inputs;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_harness::workload::{LOCKS, LONG_WATCHES};
use rashomon_nemesis::{FaultKind, FaultKinds, Launch, Node};
use serde_json::{Value as Json, json};
use tokio::sync::Mutex;

use crate::Listed;
use crate::api::{Api, Connection, Place, Places, Said, TIMEOUT, for_size};
use crate::configuration::Configuration;
use crate::hosted::{self, Database, Hosted, Ordered};
use crate::monitor::{DataLoss, GO_PANICS, Replica, Rules};
use crate::optimistic::Work;
use crate::program::{self, Choice, Program};
use crate::stress::{self, Stress};
use crate::upgrade::{self, Upgrade};
use long_watch::LongWatch;
use replica::Revisions;
use version::Version;

/// etcd in the list of systems.
pub(crate) const ETCD: Listed = Listed {
    name: "etcd",
    summary: "etcd as installed here (Debian: etcd-server), linearizable",
    settings: "reads=linearizable|serializable, fencing=on|off, \
               snapshots=frequent, values=large, progress=requested, program=PATH, config=FILE, upgrade=PATH",
    make: |text| Ok(Arc::new(text.parse::<Etcd>()?)),
};

pub(crate) const PROGRAM: Program = Program {
    title: "etcd",
    file: "etcd",
    package: "etcd-server",
    stresses: &[Stress::Snapshots, Stress::Values, Stress::Progress],
};

/// The setting that enables the gateway. etcd 3.4 needs it in a file, and older releases reject it as a flag.
const GATEWAY: &str = "enable-grpc-gateway";

const CLIENTS: u16 = 2379;
const PEERS: u16 = 2380;
/// How long a node may take to say how it is.
const STATUS_LIMIT: Duration = Duration::from_millis(300);
const CONNECT_LIMIT: Duration = Duration::from_millis(300);

static FUNCTIONS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    [hosted::FUNCTIONS, &[LOCKS, LONG_WATCHES, "grant", "renew", "revoke", "alive", "put", "watch"]]
        .concat()
});

/// A cluster with these settings.
#[derive(Debug, Default)]
struct Etcd {
    serializable: bool,
    /// Whether holders of locks write without demanding that they still hold them.
    unfenced: bool,
    choice: Choice,
}

impl FromStr for Etcd {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut etcd = Etcd::default();
        for setting in program::settings(text) {
            match setting {
                "reads=linearizable" => etcd.serializable = false,
                "reads=serializable" => etcd.serializable = true,
                "fencing=on" => etcd.unfenced = false,
                "fencing=off" => etcd.unfenced = true,
                _ if etcd.choice.take_with_upgrade(setting, &PROGRAM)? => {}
                _ => {
                    return Err(format!(
                        "{setting:?}: etcd has the settings reads=linearizable, reads=serializable, \
                         fencing=on, fencing=off, upgrade=PATH, {}",
                        PROGRAM.settings()
                    ));
                }
            }
        }
        Ok(etcd)
    }
}

impl System for Etcd {
    fn name(&self) -> String {
        let reads = self.serializable.then(|| "reads=serializable".to_owned());
        let fencing = self.unfenced.then(|| "fencing=off".to_owned());
        program::named("etcd", reads.into_iter().chain(fencing).chain(self.choice.settings()))
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=7, 3)
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        Ok(Profile {
            name: self.name(),
            functions: &FUNCTIONS,
            faults: FaultKinds(
                hosted::faults().0.into_iter().chain([FaultKind::Membership]).collect(),
            ),
            guarantees: match self.serializable {
                // What is written was read at the latest revision, or not written.
                true => for_size(
                    nodes,
                    Guarantees {
                        isolation: Some(Level::new(Isolation::Serializable, Order::Free)),
                        ..Guarantees::lasting()
                    },
                ),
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

    fn admin_actions(&self) -> Vec<String> {
        upgrade::admin_actions(&admin::actions(self.choice.has(Stress::Snapshots)), &self.choice)
    }

    fn stress_variants(&self) -> Vec<String> {
        PROGRAM.variants(&self.name())
    }

    /// A follower campaigns after one to two election timeouts. The third allows for the vote.
    fn election_time(&self) -> Duration {
        Duration::from_millis(self.choice.configured("election-timeout").unwrap_or(1_000).into())
            * 3
    }

    fn is_disruptive(&self, action: &str) -> bool {
        action == "compact-log"
    }

    fn resumes_first_start(&self) -> bool {
        true
    }

    fn pads_values(&self) -> bool {
        true
    }

    fn needs_hosts(&self) -> bool {
        true
    }

    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        PROGRAM.find(&self.choice, Vec::new()).map(Some)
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
            let program = PROGRAM.find(&self.choice, Vec::new())?;
            let config = self.choice.configuration()?;
            let http = reqwest::Client::builder().no_proxy().connect_timeout(CONNECT_LIMIT).build();
            let http = http.map_err(|error| SystemError::Other {
                what: "cannot build an HTTP client".into(),
                source: Box::new(error),
            })?;
            let (serializable, changes) = (self.serializable, Arc::default());
            let (locks, fences) = (plan.workload.functions.contains(&LOCKS), !self.unfenced);
            let version = Version::of(&program).await;
            if locks && version < Version::LOCKS {
                let why = "the lock workload needs etcd 3.2 or newer";
                return Err(SystemError::Missing(format!("{}: {why}", program.display())));
            }
            let tuning = match self.choice.has(Stress::Snapshots) {
                true => frequent_snapshots(&program, self.choice.upgrade.as_deref()).await,
                false => Vec::new(),
            };
            let value_size = stress::value_size(&self.choice, plan);
            let gateway = Gateway {
                http,
                serializable,
                locks,
                fences,
                value_size,
                requests_progress: self.choice.has(Stress::Progress)
                    && version >= Version::PROGRESS,
                upgrade: Upgrade::of(&program, &self.choice),
                revisions: Arc::default(),
                compacting: Arc::default(),
                program,
                version,
                config,
                tuning,
                changes,
            };
            let cluster = Hosted::start(gateway, plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// Returns the settings for `snapshots=frequent`. A follower gets a snapshot if it lags by more than the catch-up
/// entries, which older releases fix at 5,000. The binary of an `upgrade` gets the same flags.
async fn frequent_snapshots(program: &Path, upgrade: Option<&Path>) -> Vec<(&'static str, String)> {
    let mut settings = vec![("snapshot-count", "50".to_owned())];
    for flag in ["snapshot-catchup-entries", "experimental-snapshot-catchup-entries"] {
        let argument = format!("--{flag}=50");
        if version::accepts(program, &argument).await
            && version::accepts(upgrade.unwrap_or(program), &argument).await
        {
            settings.push((flag, "50".into()));
            break;
        }
    }
    settings
}

/// What a configuration says of places outside the run, and of the cluster that it was written for.
const ELSEWHERE: [&str; 10] = [
    "wal-dir",
    "log-outputs",
    "initial-cluster-state",
    "discovery",
    "discovery-srv",
    "force-new-cluster",
    "listen-metrics-urls",
    "client-transport-security",
    "peer-transport-security",
    "proxy",
];

/// The user's configuration with these settings in the place of its own, and without [`ELSEWHERE`].
fn merged(config: &str, settings: &[(&str, String)]) -> String {
    let is_left_out =
        |name: &str| ELSEWHERE.contains(&name) || settings.iter().any(|(ours, _)| *ours == name);
    let (mut text, mut is_out) = (String::new(), false);
    for line in config.lines() {
        // Indented lines, list entries, comments and blank lines belong to the key before them.
        if !line.is_empty() && !line.starts_with([' ', '\t', '-', '#']) {
            let name = line.split(':').next().unwrap_or_default();
            is_out = is_left_out(name.trim().trim_matches(['"', '\'']));
        }
        if !is_out {
            text += &format!("{line}\n");
        }
    }
    settings.iter().fold(text, |text, (name, value)| text + &format!("{name}: {value}\n"))
}

/// The JSON gateway of etcd's API.
#[derive(Clone, Debug)]
struct Gateway {
    http: reqwest::Client,
    serializable: bool,
    /// Whether values are changed under locks, and whether such writes demand that the lock is still held.
    locks: bool,
    fences: bool,
    /// The size to which values are padded.
    value_size: usize,
    /// Whether long watches request a progress report.
    requests_progress: bool,
    program: PathBuf,
    upgrade: Option<Upgrade>,
    version: Version,
    config: Option<Configuration>,
    /// Settings that every member has in addition to its addresses.
    tuning: Vec<(&'static str, String)>,
    /// Held while members change.
    changes: Arc<Mutex<()>>,
    /// Held during the action `compact-log`, which makes many requests.
    compacting: Arc<Mutex<()>>,
    revisions: Arc<Revisions>,
}

impl Database for Gateway {
    fn rules(&self) -> Rules {
        Rules::with_patterns(GO_PANICS)
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn port(&self) -> u16 {
        CLIENTS
    }

    fn replica(&self, at: Place, _: bool) -> BoxFuture<'_, Replica> {
        Box::pin(self.read_replica(at))
    }

    /// etcd's corruption checks are off by default, and only raise an alarm.
    fn excused_losses(&self) -> &'static [DataLoss] {
        &[DataLoss::DamagedFiles]
    }

    fn take_findings(&self) -> Vec<Finding> {
        self.revisions.take_finding().into_iter().collect()
    }

    fn upgrade(&self) -> Option<&Upgrade> {
        self.upgrade.as_ref()
    }

    fn caveats(&self) -> Vec<Caveat> {
        let mut caveats = Vec::new();
        if self.locks && !self.fences {
            caveats.push(Caveat::lost_writes(
                "a lock alone does not exclude others, because it expires; with fencing=on writes check it \
                 (https://github.com/etcd-io/etcd/issues/11457)",
            ));
        }
        if self.serializable {
            let caveat = Caveat::stale_reads(
                "serializable reads may be stale; linearizable ones are not \
             (https://etcd.io/docs/v3.4/learning/api_guarantees/)",
            );
            caveats.push(caveat);
        }
        caveats
    }

    fn launch(&self, node: Node, places: &Places, directory: &RunDir) -> io::Result<Launch> {
        let all = places.iter().map(|it| (it.node, url(*it, PEERS)));
        let settings = settings(places[usize::from(node.0) - 1], all, directory);
        let settings = [&settings[..], &self.tuning].concat();
        let data = hosted::data(directory, node);
        let folder = directory.node(&node.to_string());
        let args = match &self.config {
            // With a file, etcd heeds no other argument.
            Some(config) => {
                let file = folder.join("etcd.yml");
                std::fs::write(&file, merged(config.text(), &settings))?;
                vec!["--config-file".into(), file.into_os_string()]
            }
            None => settings
                .iter()
                .filter(|(name, _)| *name != GATEWAY)
                .map(|(name, value)| format!("--{name}={value}").into())
                .collect(),
        };
        Ok(Launch { program: self.program.clone(), args, data, log: folder.join("log") })
    }

    fn join(&self, node: Node, _: &Places, directory: &RunDir) -> io::Result<Launch> {
        Ok(members::waiting(&self.program, node, directory))
    }

    fn order(&self, order: hosted::Order, directory: &RunDir) -> BoxFuture<'static, Ordered> {
        let (gateway, directory) = (self.clone(), directory.clone());
        Box::pin(async move { gateway.carry_out(order, &directory).await })
    }

    fn voters(&self, at: Place) -> BoxFuture<'_, Option<Vec<Node>>> {
        Box::pin(async move {
            let members = self.members(at).await?;
            Some(members.into_iter().map(|peer| peer.node).collect())
        })
    }
}

fn url(place: Place, port: u16) -> String {
    format!("http://{}:{port}", place.address.ip())
}

/// How a node is started in a cluster of these members, each with the address for its peers.
fn settings(
    own: Place,
    members: impl Iterator<Item = (Node, String)>,
    directory: &RunDir,
) -> [(&'static str, String); 8] {
    let members: Vec<String> = members.map(|(node, url)| format!("{node}={url}")).collect();
    [
        ("name", own.node.to_string()),
        ("data-dir", hosted::data(directory, own.node).display().to_string()),
        ("listen-peer-urls", url(own, PEERS)),
        ("initial-advertise-peer-urls", url(own, PEERS)),
        ("listen-client-urls", url(own, CLIENTS)),
        ("advertise-client-urls", url(own, CLIENTS)),
        ("initial-cluster", members.join(",")),
        (GATEWAY, "true".into()),
    ]
}

/// Reads a member's status. Returns `None` if it knows of no leader.
fn said(status: &Json) -> Option<Said> {
    let leader = number::<u64>(&status["leader"]).filter(|leader| *leader != 0)?;
    Some(Said {
        leads: Some(leader) == number(&status["header"]["member_id"]),
        term: number(&status["raftTerm"])?,
        index: number(&status["raftAppliedIndex"]).or(number(&status["raftIndex"]))?,
    })
}

impl Api for Gateway {
    fn ask(&self, place: Place) -> BoxFuture<'_, Option<Said>> {
        Box::pin(async move {
            said(&self.query(place, "maintenance/status", &json!({}), STATUS_LIMIT).await?)
        })
    }

    fn ask_at_rest(&self, place: Place) -> BoxFuture<'_, Option<Said>> {
        Box::pin(self.exact_status(place))
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Place,
        _: &'a Places,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(self.administer(action, at))
    }

    fn connect(&self, _home: Place, _places: &Places) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(Link { gateway: self.clone(), watch: LongWatch::new(), watched: None }))
    }
}

/// A client.
struct Link {
    gateway: Gateway,
    watch: LongWatch,
    /// The node that served the last operation, if that read the long watch.
    watched: Option<Node>,
}

impl Connection for Link {
    fn answered(&self) -> Option<Node> {
        self.watched
    }

    fn send<'a>(
        &'a mut self,
        place: Place,
        operation: &'a Operation,
        within: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            let call = Call { gateway: &self.gateway, place, deadline: Instant::now() + within };
            self.watched = None;
            if &*operation.f == "watch" && operation.value == Value::Int(0) {
                return match self.watch.read(&call).await {
                    Ok((node, messages)) => {
                        self.watched = Some(node);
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
struct Call<'a> {
    gateway: &'a Gateway,
    place: Place,
    deadline: Instant,
}

impl Call<'_> {
    async fn perform(&self, operation: &Operation) -> Result<Attempt, Attempt> {
        let done = match (&*operation.f, Work::of(operation)) {
            (_, Some(work)) if self.gateway.locks => self.locked(operation.key_name(), work).await,
            (_, Some(work)) => self.transact(work).await,
            ("grant" | "renew" | "revoke" | "alive", _) => self.lease(operation).await,
            ("put", _) => self.put(operation).await,
            ("watch", _) => self.watch(operation.value.as_int()).await,
            (f, _) => {
                let unknown = || Attempt::Refused(format!("etcd has no operation `{f}`"));
                let (path, body) = self.gateway.request(operation).ok_or_else(unknown)?;
                return Ok(answered(operation, &self.ask(path, body).await?));
            }
        };
        done.map(Attempt::Done)
    }

    fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// The answer to a request, or what is known of its fate without one.
    async fn ask(&self, path: &str, body: Json) -> Result<Json, Attempt> {
        let floor = self.gateway.revisions.highest();
        let answer = self.gateway.post(self.place, path, &body, self.left()).await;
        let (status, answer) = answer.map_err(|error| unanswered(&error))?;
        let answer = successful(status, answer)?;
        if replica::is_linearizable(path, &body) {
            self.gateway.revisions.observe(floor, self.place.node, &answer);
        }
        Ok(answer)
    }

    /// The same for a request before the write: without an answer the operation has not happened.
    async fn prepare(&self, path: &str, body: Json) -> Result<Json, Attempt> {
        self.ask(path, body).await.map_err(|attempt| match attempt {
            Attempt::Unsure(why) => Attempt::Elsewhere { leader: None, why },
            attempt => attempt,
        })
    }

    /// The same for a request after the first write: without an answer the operation has happened in part.
    async fn follow_up(&self, path: &str, body: Json) -> Result<Json, Attempt> {
        self.ask(path, body).await.map_err(|attempt| match attempt {
            Attempt::Elsewhere { why, .. } => Attempt::Unsure(why),
            attempt => attempt,
        })
    }
}

/// Returns the body of a successful response. No error of etcd is taken as proof that a write was not proposed.
fn successful(status: u16, answer: Json) -> Result<Json, Attempt> {
    // Every response has a header. Streams wrap theirs in `result`, and send errors with the status 200.
    if status == 200 && (answer["header"].is_object() || answer["result"].is_object()) {
        return Ok(answer);
    }
    let error = &answer["error"];
    let reason = answer["message"].as_str().or(error.as_str()).or(error["message"].as_str());
    Err(Attempt::Unsure(format!("{status}: {}", reason.unwrap_or("no reason"))))
}

fn unanswered(error: &reqwest::Error) -> Attempt {
    // Without a connection nothing can have arrived.
    if error.is_connect() {
        return Attempt::Elsewhere { leader: None, why: "no connection".into() };
    }
    Attempt::Unsure(if error.is_timeout() { TIMEOUT.into() } else { error.to_string() })
}

impl Gateway {
    /// Sends a request, and waits until its answer begins.
    async fn open(
        &self,
        place: Place,
        path: &str,
        body: &Json,
        within: Duration,
    ) -> reqwest::Result<reqwest::Response> {
        self.request_to(place, path).timeout(within).json(body).send().await
    }

    fn request_to(&self, place: Place, path: &str) -> reqwest::RequestBuilder {
        self.http.post(format!("http://{}{}", place.address, self.version.path(path)))
    }

    async fn post(
        &self,
        place: Place,
        path: &str,
        body: &Json,
        within: Duration,
    ) -> reqwest::Result<(u16, Json)> {
        let answer = self.open(place, path, body, within).await?;
        Ok((answer.status().as_u16(), answer.json().await?))
    }

    fn request(&self, operation: &Operation) -> Option<(&'static str, Json)> {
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

    /// A value as etcd keeps it: its JSON, in base 64 on the way.
    fn encode(&self, value: &Value) -> String {
        let json = serde_json::to_vec(value).expect("a value has a JSON form");
        STANDARD.encode(stress::padded(&json, self.value_size))
    }
}

/// The value in an answer; nil if there is none.
fn decode(answer: &Json) -> Option<Value> {
    let Some(value) = answer["kvs"][0]["value"].as_str() else { return Some(Value::Nil) };
    serde_json::from_slice(&STANDARD.decode(value).ok()?).ok()
}

/// Decodes what was read before a write. If no client wrote it, the write is refused.
fn value_of(key: &str, found: &Json) -> Result<Value, Attempt> {
    let why = || format!("{key} has a value that no client wrote: {found}");
    decode(found).ok_or_else(|| Attempt::Refused(why()))
}

/// The gateway writes numbers as text.
fn number<N: FromStr>(value: &Json) -> Option<N> {
    value.as_str()?.parse().ok()
}

fn answered(operation: &Operation, answer: &Json) -> Attempt {
    if operation.is_read() {
        return match decode(answer) {
            Some(value) => Attempt::Done(value),
            None => Attempt::Unsure(format!("an answer that is no value: {answer}")),
        };
    }
    // The gateway leaves out what is false.
    if operation.expected_and_new().is_some() && answer["succeeded"] != true {
        let found = decode(&answer["responses"][0]["response_range"]).unwrap_or_default();
        return Attempt::Refused(format!("{MISMATCH}{found}"));
    }
    Attempt::Done(operation.value.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_of_a_configuration_leads_out_of_the_run() {
        let config = "name: a\nwal-dir: /var/lib/wal\nlog-outputs:\n- /var/log/etcd\n'data-dir': /x\n\
                      client-transport-security:\n  cert-file: /c\nquota-backend-bytes: 7\n";
        let merged = merged(config, &[("name", "n1".into()), ("data-dir", "/run/n1".into())]);
        assert_eq!(merged, "quota-backend-bytes: 7\nname: n1\ndata-dir: /run/n1\n");
    }

    #[test]
    fn operations_are_requests_of_the_gateway_and_answers_are_understood() {
        let gateway = Gateway {
            http: reqwest::Client::new(),
            serializable: true,
            locks: false,
            fences: true,
            value_size: 0,
            requests_progress: false,
            tuning: Vec::new(),
            program: PathBuf::new(),
            version: Version::STABLE_GATEWAY,
            config: None,
            changes: Arc::default(),
            upgrade: None,
            revisions: Arc::default(),
            compacting: Arc::default(),
        };
        let request = |text: &str| gateway.request(&text.parse().expect(text)).expect(text);
        let (path, read) = request("read x");
        assert_eq!((path, &read["serializable"]), ("kv/range", &json!(true)));
        assert_eq!(request("write x 5").1, json!({ "key": "eA==", "value": "NQ==" }));
        assert_eq!(request("delete x").0, "kv/deleterange");
        let cas: Operation = "cas x 5 6".parse().expect("an operation");
        assert_eq!(gateway.request(&cas).expect("a transaction").1["compare"][0]["value"], "NQ==");
        assert_eq!(answered(&cas, &json!({ "succeeded": true })), Attempt::Done(cas.value.clone()));
        let found = json!({ "kvs": [{ "value": "Nw==" }] });
        let failed = json!({ "responses": [{ "response_range": found }] });
        assert!(matches!(answered(&cas, &failed), Attempt::Refused(why) if why.ends_with('7')));
        let read: Operation = "read x".parse().expect("an operation");
        assert_eq!(answered(&read, &found), Attempt::Done(Value::Int(7)));
        assert_eq!(answered(&read, &json!({ "count": "0" })), Attempt::Done(Value::Nil));
    }

    #[test]
    fn every_error_is_indeterminate() {
        for (status, answer, expected) in [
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
            assert_eq!(successful(status, answer).err(), expected);
        }
    }
}
