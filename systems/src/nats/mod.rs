//! NATS with JetStream, as it is installed on this machine: its key-value store and its streams, replicated by Raft.
//!
//! Writes are linearizable by NATS's documentation (docs.nats.io, "JetStream"). Reads are not: any replica may answer
//! them, "we don't guarantee read your writes", and only "more consistent results can be achieved" by asking the
//! leader ("Key/Value Store"), which does not make sure that it still leads. So what is guaranteed here is that
//! writes last.

mod admin;
mod client;
mod config;
mod contents;
mod log;
mod peers;

use std::io;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::{Duration, Instant};

use rashomon_checker::transactions::{Isolation, Level, Order};
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::judge::{Caveat, Trigger};
use rashomon_harness::plan::Plan;
use rashomon_harness::run::inputs::Inputs;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::{Launch, Node};
use serde_json::Value as Json;

use crate::Listed;
use crate::api::{Api, Connection, Place, Places, Said, for_size};
use crate::configuration::Configuration;
use crate::hosted::{self, Database, Hosted};
use crate::monitor::{DataLoss, GO_PANICS, Replica, Rules};
use crate::program::{self, Choice, Program};
use crate::stress::Stress;
use crate::upgrade::{self, Upgrade};
use client::Link;
use peers::Peers;

/// NATS in the list of systems.
pub(crate) const NATS: Listed = Listed {
    name: "nats",
    summary: "NATS JetStream as installed here (Debian: nats-server), its key-value store and streams",
    settings: "reads=direct|leader, replicas=1, sync_interval=always, \
               values=large, program=PATH, config=FILE, upgrade=PATH",
    make: |text| Ok(Arc::new(text.parse::<Nats>()?)),
};

const PROGRAM: Program = Program {
    title: "NATS",
    file: "nats-server",
    package: "nats-server",
    stresses: &[Stress::Values],
};

const CLIENTS: u16 = 4222;
const ROUTES: u16 = 6222;
const MONITOR: u16 = 8222;

static FUNCTIONS: LazyLock<Vec<&str>> =
    LazyLock::new(|| [hosted::FUNCTIONS, &["send", "fetch"]].concat());

/// JetStream keeps at most so many copies.
const MOST_REPLICAS: u16 = 5;

/// How long a node may take to say how it is.
const STATUS_LIMIT: Duration = Duration::from_millis(500);
/// A replica that has not been heard of for so long does not follow. Leaders send heartbeats every second, and
/// another one is elected after four at the earliest.
const SILENCE: Duration = Duration::from_secs(3);
/// How long it may take until there is a bucket. Servers that have no leader yet do not answer, so they are asked
/// again.
const CREATE_LIMIT: Duration = Duration::from_secs(60);
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// A cluster with these settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Nats {
    /// Whether the leader answers reads, and not any replica.
    leader_reads: bool,
    replicas: Option<u16>,
    /// How often a server syncs its files; `always` is before it confirms a write.
    sync_interval: Option<String>,
    choice: Choice,
}

impl FromStr for Nats {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut nats = Nats::default();
        for setting in program::settings(text) {
            let count =
                |text: &str| text.parse().ok().filter(|it| (1..=MOST_REPLICAS).contains(it));
            match setting.split_once('=') {
                Some(("reads", "direct")) => nats.leader_reads = false,
                Some(("reads", "leader")) => nats.leader_reads = true,
                Some(("replicas", text)) if count(text).is_some() => nats.replicas = count(text),
                Some(("sync_interval", text)) if config::is_interval(text) => {
                    nats.sync_interval = Some(text.to_owned());
                }
                _ if nats.choice.take_with_upgrade(setting, &PROGRAM)? => {}
                _ => {
                    return Err(format!(
                        "{setting:?}: nats has the settings reads=direct, reads=leader, replicas=1 to \
                         {MOST_REPLICAS}, sync_interval=always or a time such as 10s, upgrade=PATH, {}",
                        PROGRAM.settings()
                    ));
                }
            }
        }
        if nats.sync_interval.is_some() && nats.choice.config.is_some() {
            return Err("nats: write sync_interval into the configuration, under jetstream".into());
        }
        Ok(nats)
    }
}

impl System for Nats {
    fn name(&self) -> String {
        let own = [
            self.leader_reads.then(|| "reads=leader".to_owned()),
            self.replicas.map(|count| format!("replicas={count}")),
            self.sync_interval.as_ref().map(|interval| format!("sync_interval={interval}")),
        ];
        program::named("nats", own.into_iter().flatten().chain(self.choice.settings()))
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=7, 3)
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        if let Some(replicas) = self.replicas.filter(|replicas| *replicas > nodes) {
            return Err(Unsuitable(format!("nats: replicas={replicas} needs as many --nodes")));
        }
        Ok(Profile {
            name: self.name(),
            functions: &FUNCTIONS,
            guarantees: for_size(
                nodes,
                Guarantees {
                    // What is written was read at the latest revision, or not written.
                    isolation: Some(Level::new(Isolation::Serializable, Order::Free)),
                    ..Guarantees::lasting()
                },
            ),
            ..hosted::profile()
        })
    }

    fn admin_actions(&self) -> Vec<String> {
        upgrade::admin_actions(&admin::ACTIONS, &self.choice)
    }

    fn stress_variants(&self) -> Vec<String> {
        let mut variants = PROGRAM.variants(&self.name());
        // Only this setting, which came with 2.10, claims to survive a power loss.
        let program = PROGRAM.find(&self.choice, folders()).ok();
        if self.sync_interval.is_none()
            && self.choice.config.is_none()
            && program.and_then(|it| crate::program::version(&it, ": v")) >= Some((2, 10))
        {
            variants.push(Nats { sync_interval: Some("always".into()), ..self.clone() }.name());
        }
        variants
    }

    /// A follower campaigns after four to nine seconds, which cannot be configured.
    fn election_time(&self) -> Duration {
        Duration::from_secs(11)
    }

    /// As a background action, `step-down` does the same.
    fn is_unsuited_to(&self, name: &str) -> bool {
        name == "transfer-leader"
    }

    fn is_disruptive(&self, action: &str) -> bool {
        ["compact-log", "remove-peer", "rescale"].contains(&action)
    }

    fn resumes_first_start(&self) -> bool {
        true
    }

    /// Each message in the file store has a checksum.
    fn detects_corruption(&self) -> bool {
        true
    }

    fn pads_values(&self) -> bool {
        true
    }

    fn needs_hosts(&self) -> bool {
        true
    }

    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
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
            let program = PROGRAM.find(&self.choice, folders())?;
            let config = self.choice.configuration()?;
            let http = reqwest::Client::builder().no_proxy().timeout(STATUS_LIMIT).build();
            let http = http.map_err(|error| SystemError::Other {
                what: "cannot build an HTTP client".into(),
                source: Box::new(error),
            })?;
            let replicas = self.replicas.unwrap_or(plan.nodes.min(MOST_REPLICAS));
            let (settings, seen) = (self.clone(), Arc::default());
            let is_everywhere = replicas == plan.nodes;
            let has_logs = plan.workload.functions.contains(&"send");
            let servers = Servers {
                settings,
                upgrade: Upgrade::of(&program, &self.choice),
                peers: Arc::new(Peers::new(stream_name(has_logs), replicas)),
                compacting: Arc::default(),
                value_size: crate::stress::value_size(&self.choice, plan),
                program,
                config,
                http,
                replicas,
                is_everywhere,
                is_alone: plan.nodes == 1,
                has_logs,
                seen,
            };
            let cluster = Hosted::start(servers, plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// Where Debian has the server, which is not on everybody's path.
fn folders() -> Vec<PathBuf> {
    vec!["/usr/sbin".into()]
}

/// Returns the name of the stream that clients use.
fn stream_name(has_logs: bool) -> &'static str {
    if has_logs { log::STREAM } else { client::STREAM }
}

/// The servers of a cluster.
#[derive(Clone, Debug)]
struct Servers {
    settings: Nats,
    program: PathBuf,
    config: Option<Configuration>,
    http: reqwest::Client,
    replicas: u16,
    /// Whether every server has a copy.
    is_everywhere: bool,
    /// Whether there is one server, which is not clustered.
    is_alone: bool,
    /// Whether the stream holds logs, and is no bucket.
    has_logs: bool,
    /// The size to which values are padded.
    value_size: usize,
    seen: Arc<Mutex<Seen>>,
    upgrade: Option<Upgrade>,
    peers: Arc<Peers>,
    /// Held during the action `compact-log`, which writes much.
    compacting: Arc<tokio::sync::Mutex<()>>,
}

/// What servers have said last. They do not tell the term of a leader, so leaders are counted.
#[derive(Debug, Default)]
struct Seen {
    leader: Option<Node>,
    leaders: u64,
    /// The last message in the bucket.
    last: u64,
}

impl Database for Servers {
    fn rules(&self) -> Rules {
        Rules::with_patterns(GO_PANICS)
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn port(&self) -> u16 {
        CLIENTS
    }

    fn replica(&self, at: Place, is_damaged: bool) -> BoxFuture<'_, Replica> {
        Box::pin(async move {
            let (status, name) = (self.status(at).await.unwrap_or_default(), self.stream_name());
            let Some(state) = stream(&status, name).map(|it| &it["state"]) else {
                return Replica::new();
            };
            let mut replica = replica(state, self.upgrade.is_none());
            if is_damaged
                && self.replicas > 1
                && let Some(digest) = contents::digest(at, name, state).await
            {
                replica
                    .insert(format!("readable content at sequence {}", state["last_seq"]), digest);
            }
            replica
        })
    }

    fn excused_losses(&self) -> &'static [DataLoss] {
        if self.may_sync_every_write() { &[] } else { &[DataLoss::PowerLoss] }
    }

    fn restore<'a>(&'a self, places: &'a Places) -> BoxFuture<'a, ()> {
        Box::pin(self.peers.restore(places))
    }

    fn upgrade(&self) -> Option<&Upgrade> {
        self.upgrade.as_ref()
    }

    fn caveats(&self) -> Vec<Caveat> {
        let mut caveats = Vec::new();
        if !self.has_logs && !self.settings.leader_reads && self.config.is_none() {
            caveats.push(Caveat::stale_reads(
                "any replica answers reads, also with what is old; reads=leader makes that rarer \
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

    fn launch(&self, node: Node, places: &Places, directory: &RunDir) -> io::Result<Launch> {
        let data = hosted::data(directory, node);
        let folder = directory.node(&node.to_string());
        let file = folder.join("nats.conf");
        let (users, interval) =
            (self.config.as_ref().map(Configuration::text), self.settings.sync_interval.as_deref());
        let config = config::of(node, places, users, interval);
        let mut args = vec!["--config".into(), file.clone().into_os_string(), "--jetstream".into()];
        args.extend(["--store_dir".into(), data.clone().into_os_string()]);
        std::fs::write(&file, config)?;
        Ok(Launch { program: self.program.clone(), args, data, log: folder.join("log") })
    }

    fn set_up(&self, places: &Places) -> BoxFuture<'static, Result<(), SystemError>> {
        let address = places[0].address;
        let mut stream = if self.has_logs { log::stream() } else { client::bucket() };
        stream["num_replicas"] = self.replicas.into();
        Box::pin(async move {
            let began = Instant::now();
            loop {
                let created = tokio::time::timeout(ANSWER_LIMIT, client::create(address, &stream));
                let why = match created.await {
                    Ok(Ok(())) => return Ok(()),
                    Ok(Err(why)) => why,
                    Err(_) => "no answer".into(),
                };
                if began.elapsed() > CREATE_LIMIT {
                    return Err(SystemError::TooLate {
                        what: format!("create a stream ({why})"),
                        seconds: CREATE_LIMIT.as_secs_f64(),
                    });
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        })
    }
}

impl Api for Servers {
    fn ask(&self, place: Place) -> BoxFuture<'_, Option<Said>> {
        Box::pin(async move {
            let status = self.status(place).await?;
            // While the servers have no leader of their own, they know of no stream.
            if !self.is_alone {
                status["meta_cluster"]["leader"].as_str().filter(|leader| !leader.is_empty())?;
            }
            self.said(place.node, stream(&status, self.stream_name()))
        })
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Place,
        _: &'a Places,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(admin::perform(action, at, self))
    }

    fn connect(&self, _home: Place, _places: &Places) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(Link::new(!self.settings.leader_reads, self.has_logs, self.value_size)))
    }
}

impl Servers {
    fn stream_name(&self) -> &'static str {
        stream_name(self.has_logs)
    }

    /// Returns what a server's monitoring endpoint reports of its own streams.
    async fn status(&self, place: Place) -> Option<Json> {
        let monitor = SocketAddr::new(place.address.ip(), MONITOR);
        let url = format!("http://{monitor}/jsz?accounts=true&streams=true");
        self.http.get(url).send().await.ok()?.json().await.ok()
    }

    /// Whether `sync_interval` is `always`, or might be in the user's configuration or in a file that it includes.
    fn may_sync_every_write(&self) -> bool {
        let config = self.config.as_ref().map_or("", Configuration::text).to_lowercase();
        let mut lines = config.lines().filter(|line| !line.trim_start().starts_with(['#', '/']));
        self.settings.sync_interval.as_deref() == Some("always")
            || lines.any(|line| line.contains("always") || line.contains("include"))
    }

    /// What a server says of the bucket. One that is to have no copy has come as far as the others.
    fn said(&self, node: Node, stream: Option<&Json>) -> Option<Said> {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(stream) = stream else {
            let said = Said { leads: false, term: seen.leaders, index: seen.last };
            return (!self.is_everywhere).then_some(said);
        };
        let leads = self.is_alone || leads(node, &stream["cluster"]);
        if leads && seen.leader != Some(node) {
            (seen.leader, seen.leaders) = (Some(node), seen.leaders + 1);
        }
        seen.last = stream["state"]["last_seq"].as_u64()?;
        Some(Said { leads, term: seen.leaders, index: seen.last })
    }
}

/// What a server's status says of the stream `name`.
fn stream<'a>(status: &'a Json, name: &str) -> Option<&'a Json> {
    let accounts = status["account_details"].as_array()?;
    let streams = accounts.iter().filter_map(|account| account["stream_detail"].as_array());
    streams.flatten().find(|stream| stream["name"] == name)
}

/// Describes a replica by its stream's `state`. Sizes are comparable only if one release has stored all messages.
fn replica(state: &Json, has_one_release: bool) -> Replica {
    let size = has_one_release.then_some(("bytes", "size in bytes"));
    let properties = [("messages", "message count"), ("num_subjects", "subject count")];
    let property = |(field, name): (&str, &str)| {
        let name = format!("{name} at sequence {}", state["last_seq"].as_u64()?);
        Some((name, state[field].as_u64()?.to_string()))
    };
    properties.into_iter().chain(size).filter_map(property).collect()
}

/// Whether a node leads the others that have a copy: it says so, and a majority follows it.
fn leads(node: Node, cluster: &Json) -> bool {
    let others = cluster["replicas"].as_array().map_or(&[][..], Vec::as_slice);
    let follows = |other: &&Json| {
        let silent = other["active"].as_u64().map(Duration::from_nanos);
        other["offline"] != true && silent.is_some_and(|silent| silent < SILENCE)
    };
    let following = others.iter().filter(follows).count() + 1;
    cluster["leader"] == node.to_string() && following > others.len().div_ceil(2)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn settings_are_those_of_nats() {
        let text = "nats:reads=leader,replicas=1,sync_interval=always";
        let nats: Nats = text.parse().expect("its settings");
        assert_eq!((nats.leader_reads, nats.replicas), (true, Some(1)));
        assert_eq!(nats.name(), text);
        for wrong in ["replicas=0", "replicas=6", "sync_interval=0.5s", "sync_interval=x", "reads"]
        {
            let error = format!("nats:{wrong}").parse::<Nats>().unwrap_err();
            assert!(error.contains(wrong) && error.contains("sync_interval=always"), "{error}");
        }
    }

    #[test]
    fn a_replica_is_described_at_its_last_sequence() {
        let state = json!({ "last_seq": 9, "messages": 4, "bytes": 200 });
        let described = |has_one_release| json!(replica(&state, has_one_release));
        assert_eq!(described(false), json!({ "message count at sequence 9": "4" }));
        assert_eq!(described(true)["size in bytes at sequence 9"], "200");
    }

    #[test]
    fn a_leader_that_nobody_follows_does_not_lead() {
        let cluster = |silent: [u64; 2]| {
            let replicas = silent.map(|seconds| json!({ "active": seconds * 1_000_000_000 }));
            json!({ "leader": "n1", "replicas": replicas })
        };
        assert!(leads(Node(1), &cluster([0, 9])));
        assert!(!leads(Node(1), &cluster([9, 9])));
        assert!(!leads(Node(2), &cluster([0, 0])));
        assert!(leads(Node(1), &json!({ "leader": "n1" })), "the only copy");
    }
}
