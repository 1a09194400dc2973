//! Runs unmodified nodes that speak Maelstrom's protocol: programs in any language that read
//! messages from standard input and write messages to standard output, as one line of JSON each
//! (<https://github.com/jepsen-io/maelstrom>, `doc/protocol.md`). See `docs/maelstrom.md` for the
//! guide.
//!
//! | module | purpose |
//! |---|---|
//! | `setup`, `options` | settings |
//! | `nodes` | the nodes' processes, and their kills, restarts and pauses |
//! | `network` | message delivery, with latency, loss and partitions, and the services that nodes use |
//! | `protocol` | the requests and responses of each workload |
//! | `client` | clients, and the writes that they saw acknowledged |
//! | `success_rules` | rules on how many operations must succeed |
//! | `violation_advice` | advice on violations that Maelstrom does not check for |
//!
//! As in Maelstrom, `lww-kv` has two replicas that never merge and ignores `create_if_not_exists`,
//! and services do not respond to unknown requests. Bodies pass between nodes byte for byte. `null`
//! counts as an empty list, and a negative committed offset as 0. Messages to a node are held until
//! it has written its first message, for at most five seconds. A request forwarded with a client's
//! name in `src` counts as a client message: it has no latency and crosses partitions. A single
//! node has no network faults and is not checked for convergence.

mod client;
pub mod network;
pub mod nodes;
pub mod options;
pub mod protocol;
pub mod setup;
mod success_rules;
mod violation_advice;

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rashomon_checker::internal::common::text::quote_path;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::events::final_readers::FINAL_READERS;
use rashomon_harness::internal::notes::note::Note;
use rashomon_harness::internal::plan::models::ConsistencyModel;
use rashomon_harness::internal::results::obstacle::Obstacle;
use rashomon_harness::internal::results::remarks::Remarks;
use rashomon_harness::internal::run_files::inputs::Inputs;
use rashomon_harness::internal::system::cluster_state::Ending;
use rashomon_harness::internal::system::properties::{Hosting, Properties};
use rashomon_harness::internal::workload::Generator;
use rashomon_harness::internal::workload::key_pool::KeyOptions;
use rashomon_harness::internal::workload::maelstrom::generator as maelstrom_generator;
use rashomon_harness::judge::Judged;
use rashomon_harness::operation::{Operation, Outcome};
use rashomon_harness::plan::{Plan, WorkloadName};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{
    Applied, BoxFuture, Client, Cluster, Profile, System, SystemError, Unsettled, Unsuitable,
};
use rashomon_nemesis::internal::inject::injector::Injector;
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::{Action, FaultKind, FaultKinds, Node};
use serde_json::json;
use tokio::task::JoinSet;

use crate::cluster::faults::FaultTracker;
use crate::cluster::monitor::Monitor;
use crate::entry::SystemEntry;
use crate::programs::command_line;
use crate::store_file::format::settings;
use client::acknowledged_writes::AcknowledgedWrites;
use client::exchange::Session;
use client::{NoResponse, NodeClient, RpcClient};
use network::Router;
use network::topology::Topology;
use nodes::console::Console;
use nodes::node_names::NodeNames;
use nodes::process_faults::Outages;
use nodes::processes::{NodeIncidents, NodeProcesses};
use options::WorkloadOptions;
use protocol::Protocol;
use setup::{Setup, parse_name};

/// The registry entry for Maelstrom nodes.
pub(crate) const MAELSTROM: SystemEntry = SystemEntry {
    name: "maelstrom",
    summary: "nodes that speak Maelstrom's protocol; see `rashomon maelstrom test`",
    settings: "bin=PROGRAM, args, workload, latency, latency-dist, topology, availability, recovery, names, \
               key-count, max-txn-length, max-writes-per-key, consistency-models, process-faults=on",
    make: |text| Ok(Arc::new(Maelstrom::parse(text)?)),
};

/// Maximum number of nodes in a run.
pub const NODES_MAX: u16 = 1_000;

/// Timeout for a node's response to `init`, as in Maelstrom.
const INIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum time that one check for lost messages spends polling the `kafka` workload's logs. There
/// may be thousands of logs, so the check then reports its progress, and the next one continues.
const MAX_POLL_TIME_PER_CHECK: Duration = Duration::from_secs(2);

struct Maelstrom {
    setup: Setup,
    /// The node names that the user chose, if any.
    names: Option<NodeNames>,
    console: Option<Console>,
    options: WorkloadOptions,
    /// Whether random faults may kill and pause nodes. This is off by default, because most nodes
    /// keep their state only in memory.
    has_process_faults: bool,
}

impl Maelstrom {
    fn parse(text: &str) -> Result<Self, String> {
        let (_, given) = text.split_once(':').unwrap_or_default();
        let (mut names, mut options, mut others) = (None, WorkloadOptions::default(), Vec::new());
        let mut has_process_faults = false;
        for (name, value) in settings::read(given)? {
            if name == "names" {
                names = Some(NodeNames::parse(&value)?);
            } else if name == "process-faults" {
                has_process_faults = parse_name(&name, &[("on", true), ("off", false)], &value)?;
            } else if !options.set(&name, &value)? {
                others.push((name, value));
            }
        }
        let setup = Setup::from_settings(others)?;
        if !options.models.is_empty() && setup.workload.functions() != ["txn"] {
            return Err(format!(
                "consistency-models cannot be used with the workload {}, which has no transactions",
                setup.workload
            ));
        }
        Ok(Maelstrom { setup, names, options, console: None, has_process_faults })
    }
}

impl System for Maelstrom {
    fn name(&self) -> String {
        let names = self.names.as_ref().map(|names| format!(",names={}", names.ids().join("+")));
        let faults = if self.has_process_faults { ",process-faults=on" } else { "" };
        format!("{}{}{}{faults}", self.setup, names.unwrap_or_default(), self.options)
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        let named = self.names.as_ref().and_then(|names| u16::try_from(names.ids().len()).ok());
        named.map_or((1..=NODES_MAX, 5), |count| (count..=count, count))
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        let network = (nodes > 1).then_some([FaultKind::Partition, FaultKind::Link]);
        let process = self.has_process_faults.then_some([FaultKind::Kill, FaultKind::Pause]);
        Ok(Profile {
            name: self.name(),
            functions: self.setup.workload.functions(),
            faults: FaultKinds(network.into_iter().chain(process).flatten().collect()),
            guarantees: match self.options.models.is_empty() {
                true => self.setup.workload.guarantees(nodes),
                // Claim only the weakest model here. The checker reads the models to check from the
                // `consistency-models` setting.
                false => Guarantees {
                    linearizable: false,
                    ..Guarantees::isolated(ConsistencyModel::WEAKEST)
                },
            },
            has_leader: false,
            changes_members: false,
            hands_over: false,
            retries_safe: false,
            survives_disk_loss: false,
            trusts_clocks: false,
        })
    }

    fn properties(&self) -> Properties {
        let workload = self.setup.workload.workload().parse();
        Properties {
            is_selectable: true,
            hosting: Hosting::Embedded,
            own_workloads: vec![workload.expect("every protocol has a workload")],
            ..Properties::default()
        }
    }

    fn inputs(&self) -> Inputs {
        let mut inputs = Inputs::default();
        inputs.programs.push(self.setup.bin.clone().into());
        inputs
            .programs
            .extend(command_line::existing_input_files(&self.setup.arguments(), Path::new(".")));
        inputs.needs_working_directory = true;
        inputs
    }

    fn permits(&self, workload: WorkloadName) -> Result<(), Unsuitable> {
        let (name, supported) = (self.name(), self.setup.workload.workload());
        match workload.name == supported {
            true => Ok(()),
            false => Err(Unsuitable(format!(
                "{name} supports only the workload {supported}, not {workload}"
            ))),
        }
    }

    fn annotate(&self, judged: &mut Judged) {
        violation_advice::annotate(self.setup.workload, judged);
        let results = &mut judged.results;
        if results.plan.rate == 0.0 {
            // `rashomon test` cannot express a rate of zero operations, so suggest `rashomon again`
            // for reproducing the run.
            results.reproduce = format!("rashomon again {}", quote_path(results.run.display()));
        }
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async {
            let names = self.names.clone().unwrap_or_else(|| NodeNames::numbered(plan.nodes));
            let (console, keys) = (self.console, self.options.keys);
            let cluster =
                MaelstromCluster::start(&self.setup, names, console, keys, plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// Returns whether and how final reads are performed after the workload. As in Maelstrom
/// (`core.clj`), only some workloads wait for recovery and then perform final reads.
fn final_read_mode(setup: &Setup, plan: &Plan) -> Ending {
    let wait = Duration::from_secs(setup.recovery_s.into());
    let expects = |guarantee: &str| plan.expected && plan.guarantees.names().contains(guarantee);
    if setup.workload == Protocol::Kafka {
        // The final polls are repeated until they return all acknowledged messages.
        Ending::ReadUntilAgreed(wait)
    } else if setup.workload.is_eventual() || expects("convergence") || expects("no-lost-writes") {
        Ending::ReadOnce(wait)
    } else {
        Ending::NoReads
    }
}

/// Running nodes, and the network between them.
struct MaelstromCluster {
    protocol: Protocol,
    workload: WorkloadName,
    nodes: u16,
    names: NodeNames,
    keys: KeyOptions,
    /// The scheduled end of the workload.
    work_ends: Instant,
    timeout: Duration,
    router: Router,
    processes: NodeProcesses,
    /// The tasks that run Maelstrom's services, such as `lin-kv`. They are aborted on drop.
    _services: JoinSet<()>,
    faults: FaultTracker<Router>,
    incidents: NodeIncidents,
    outages: Outages,
    /// The topology that nodes receive after `init`, in the broadcast workload.
    topology: Option<Topology>,
    /// Whether a node crash, or a failure of the test itself, has been reported.
    has_findings: AtomicBool,
    /// Number of (node, log) pairs that are known to contain all acknowledged messages. The check
    /// for lost messages does not poll these pairs again.
    complete_logs: AtomicUsize,
    observations: Arc<Mutex<AcknowledgedWrites>>,
    /// The fraction of operations that must succeed, if any.
    availability: Option<f64>,
    recovery_timeout: Duration,
    ending: Ending,
    /// Whether a fault has been injected into any link.
    has_link_faults: bool,
    directory: RunDir,
}

impl MaelstromCluster {
    async fn start(
        setup: &Setup,
        names: NodeNames,
        console: Option<Console>,
        keys: KeyOptions,
        plan: &Plan,
        directory: &RunDir,
    ) -> Result<Self, SystemError> {
        let router = Router::new(names.clone(), setup.latency, plan.seed);
        let (mut services, incidents) = (JoinSet::new(), NodeIncidents::default());
        network::services::start(&router, &incidents, plan.seed, &mut services);
        let processes =
            NodeProcesses::start(setup, plan.nodes, directory, &router, &incidents, console)?;
        let mut cluster = MaelstromCluster {
            protocol: setup.workload,
            workload: plan.workload,
            nodes: plan.nodes,
            names,
            keys,
            work_ends: Instant::now(),
            timeout: setup.timeout(),
            faults: FaultTracker::new(
                Injector::new(router.clone(), []).seeded(plan.seed),
                Monitor::default(),
            ),
            router,
            processes,
            _services: services,
            incidents,
            outages: Outages::default(),
            topology: (setup.workload == Protocol::Broadcast).then_some(setup.topology),
            has_findings: AtomicBool::new(false),
            complete_logs: AtomicUsize::new(0),
            observations: Arc::default(),
            availability: setup.availability,
            recovery_timeout: Duration::from_secs(setup.recovery_s.into()),
            ending: final_read_mode(setup, plan),
            has_link_faults: false,
            directory: directory.clone(),
        };
        cluster.initialise(&Node::first(plan.nodes).collect()).await?;
        cluster.work_ends = Instant::now() + plan.time_limit();
        Ok(cluster)
    }

    /// Sends `nodes` the requests that precede the workload.
    async fn initialise(&self, nodes: &BTreeSet<Node>) -> Result<(), SystemError> {
        let ids = self.names.ids();
        self.request_from(nodes, "init", |id| json!({ "node_id": id, "node_ids": ids })).await?;
        let Some(topology) = self.topology else { return Ok(()) };
        let body = json!({ "topology": topology.neighbours(ids) });
        self.request_from(nodes, "topology", |_| body.clone()).await
    }

    /// Sends a request of type `kind` to `nodes`, and waits until all have acknowledged it.
    async fn request_from(
        &self,
        nodes: &BTreeSet<Node>,
        kind: &str,
        body: impl Fn(&str) -> serde_json::Value,
    ) -> Result<(), SystemError> {
        let mut responses = JoinSet::new();
        for &node in nodes {
            let (mut caller, name) = (RpcClient::new(&self.router), self.router.name(node));
            let mut body = body(&name);
            body["type"] = kind.into();
            let incidents = self.incidents.clone();
            responses.spawn(async move {
                let response = tokio::select! {
                    response = caller.call(&name, body, INIT_TIMEOUT) => response,
                    () = incidents.wait_for_incident(&name) => Err(NoResponse::NotSent),
                };
                (node, response, caller.ignored.take())
            });
        }
        while let Some(response) = responses.join_next().await {
            let (node, response, ignored) = response.expect("the request task does not panic");
            let name = self.router.name(node);
            let problem = match (response, self.incidents.describe_incident(&name), ignored) {
                (Ok(body), ..) if body["type"] == format!("{kind}_ok") => {
                    if let Some(warning) = self.protocol.unexpected_field(&body) {
                        self.incidents.warn(&name, warning);
                    }
                    continue;
                }
                (Ok(body), ..) => format!("it responded with {}", protocol::excerpt(&body)),
                (_, Some(incident), _) => incident,
                (_, _, Some(body)) => format!(
                    "it sent {}; set in_reply_to to the msg_id of the request",
                    protocol::excerpt(&body)
                ),
                _ if self.incidents.has_unfinished_line(&name) => {
                    "its output does not end in a newline; write one after each message".to_owned()
                }
                _ => format!(
                    "no response arrived within {INIT_TIMEOUT:?}; send it to the src of the request, and \
                     flush standard output after each message"
                ),
            };
            let log = self.directory.node(&name).join("log");
            let reason = format!("{name} must respond to {kind} with {kind}_ok, but {problem}");
            // Report the node under its Maelstrom name, which is also the name of its log
            // directory.
            return Err(match name.strip_prefix('n').and_then(|it| it.parse().ok()) {
                Some(number) => SystemError::NotUp { node: Node(number), reason, log },
                None => SystemError::Missing(format!("{reason}; its log is {}", log.display())),
            });
        }
        Ok(())
    }

    /// Describes an acknowledged message that is missing from a node's logs, if there is one. Only
    /// the `kafka` workload has logs to poll.
    async fn find_missing_message(&self, nodes: &BTreeSet<Node>) -> Option<String> {
        // Skip the check if a node has violated the protocol or exited, because that already
        // decides the verdict.
        if !self.incidents.is_empty() {
            return None;
        }
        let keys = self.observations.lock().keys();
        let reads = self.workload.reads.of(&keys);
        let names: Vec<String> = nodes.iter().map(|node| self.router.name(*node)).collect();
        let (started, all) = (Instant::now(), names.len() * reads.len());
        for index in self.complete_logs.load(Ordering::Relaxed)..all {
            if started.elapsed() > MAX_POLL_TIME_PER_CHECK {
                return Some(format!(
                    "only {index} of {all} logs have been checked for lost messages so far"
                ));
            }
            let (name, read) = (&names[index / reads.len()], &reads[index % reads.len()]);
            if let Some(missing) = self.missing_messages_at(name, read).await {
                return Some(format!("{name} {missing}"));
            }
            self.complete_logs.store(index + 1, Ordering::Relaxed);
        }
        None
    }

    /// Performs `read` at a node, and describes the acknowledged messages that the result lacks.
    async fn missing_messages_at(&self, name: &str, read: &Operation) -> Option<String> {
        let mut session = Session::new(&self.router, self.protocol);
        match session.perform(name, read, self.timeout).await {
            Ok(Ok(Outcome::Ok(value))) => {
                self.observations.lock().describe_missing_messages(read, &value)
            }
            Ok(Ok(Outcome::Fail(why) | Outcome::Info(why)) | Err(why)) => {
                Some(format!("failed to read its log: {why}"))
            }
            Ok(Ok(Outcome::Mismatch { .. })) | Err(_) => Some("does not answer".to_owned()),
        }
    }

    /// Returns message and latency statistics, as used in Maelstrom's challenges. Waives the
    /// lack of an effective fault if no link fault could have affected the nodes.
    fn collect_remarks(&self) -> Remarks {
        let (messages, observations) = (self.router.server_messages(), self.observations.lock());
        let per_operation = messages as f64 / observations.successes.operations().max(1) as f64;
        let mut figures = vec![format!(
            "{messages} messages between nodes, {per_operation:.2} for each operation"
        )];
        if let Some(delays) = observations.propagation_delays() {
            let ms = |ns: u64| ns / 1_000_000;
            let (median, p99, max) = (ms(delays.p50_ns), ms(delays.p99_ns), ms(delays.max_ns));
            figures.push(format!(
                "time until every read saw an acknowledged element: median {median} ms, 99th percentile \
                 {p99} ms, maximum {max} ms"
            ));
        }
        figures.extend(self.router.overload_warning());
        let mut notes: Vec<Note> = figures.into_iter().map(Note::measurement).collect();
        notes.extend(self.incidents.warnings());
        let mut findings = Vec::new();
        if self.has_link_faults && self.router.has_no_peer_traffic() {
            let message = "the nodes never sent each other a message, so they need no links";
            let mut finding = Finding::new(FindingKind::NoEffectiveFault, message);
            finding.waived = true;
            findings.push(finding);
        }
        Remarks { notes, findings, ..Remarks::default() }
    }
}

impl Cluster for MaelstromCluster {
    fn client(&self, number: u16, process: u64) -> Result<Box<dyn Client>, SystemError> {
        // As in Maelstrom, clients are assigned to nodes in the order of `node_ids`.
        let listed = self.names.node(&self.names.ids()[usize::from(number % self.nodes)]);
        let home =
            listed.filter(|_| process < FINAL_READERS).unwrap_or(Node(number % self.nodes + 1));
        Ok(Box::new(NodeClient {
            session: Session::new(&self.router, self.protocol),
            protocol: self.protocol,
            home,
            address: self.router.name(home),
            timeout: self.timeout,
            observations: self.observations.clone(),
            incidents: self.incidents.clone(),
            outages: self.outages.clone(),
        }))
    }

    fn begin(&self, origin: std::time::Instant) {
        self.router.begin(origin, self.nodes);
    }

    fn apply<'a>(
        &'a mut self,
        action: &'a Action,
        fault: Option<u64>,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(async move {
            if let Some(outcome) = self.apply_to_processes(action, &KeptFaults::default()).await? {
                return Ok(self.faults.record_outcome(action, outcome, (fault, ends)));
            }
            self.has_link_faults |= matches!(action, Action::Link(_, grudge) if !grudge.is_empty());
            self.faults.apply_or_skip(action, (fault, ends)).await
        })
    }

    fn apply_keeping<'a>(
        &'a mut self,
        action: &'a Action,
        kept: &'a KeptFaults,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(async move {
            match self.apply_to_processes(action, kept).await? {
                Some(outcome) => Ok(self.faults.record_outcome(action, outcome, (None, ends))),
                None => self.apply(action, None, ends).await,
            }
        })
    }

    fn took_effect(&self, faults: Vec<u64>) -> BoxFuture<'_, Vec<u64>> {
        Box::pin(async { self.faults.took_effect(faults, &self.router.impacts()) })
    }

    fn patience(&self) -> Duration {
        self.recovery_timeout
    }

    fn ending(&self) -> Ending {
        self.ending
    }

    fn generator(&self, plan: &Plan) -> Option<Box<dyn Generator>> {
        Some(maelstrom_generator(plan.workload, plan.concurrency / plan.nodes.max(1), self.keys))
    }

    fn node_names(&self) -> Vec<String> {
        Node::first(self.nodes).map(|node| self.router.name(node)).collect()
    }

    fn processes(&self) -> Vec<(Node, u32)> {
        self.faults.injector.pids()
    }

    fn take_findings(&self) -> Vec<Finding> {
        let mut findings = self.incidents.take_findings();
        findings.extend(self.processes.oversized_logs());
        self.has_findings.fetch_or(!findings.is_empty(), Ordering::Relaxed);
        findings
    }

    fn final_finding(&self, stalled: Duration) -> Option<Finding> {
        if let Some(why) = self.incidents.protocol_violation() {
            return Some(Finding::new(FindingKind::Protocol, why));
        }
        let observations = self.observations.lock();
        let successes = &observations.successes;
        // Report failed operations as a violation only if no crash or test failure explains them.
        // If the run was stopped early, an operation may not have been tried often enough to
        // succeed.
        let is_within_limits = !self.incidents.has_exceeded_limit();
        let is_unexplained = is_within_limits && !self.has_findings.load(Ordering::Relaxed);
        let is_complete = is_unexplained && Instant::now() >= self.work_ends;
        let shortfall = (self.availability.filter(|_| is_within_limits))
            .and_then(|required| successes.describe_unavailability(required))
            .or_else(|| successes.describe_lost_echoes().filter(|_| is_unexplained))
            .or_else(|| successes.describe_always_failed().filter(|_| is_complete))?;
        // A stall can use up nearly all the time that a request has.
        Some(match successes.has_timeouts && stalled >= self.timeout.mul_f64(0.8) {
            true => Finding::new(
                FindingKind::Undecided,
                format!("the machine was busy or suspended, and {shortfall}"),
            ),
            false => Finding::new(FindingKind::Protocol, shortfall),
        })
    }

    fn settled<'a>(&'a self, nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>> {
        Box::pin(async {
            let Some(why) = self.find_missing_message(nodes).await else { return Ok(()) };
            let mut state = DefaultHasher::new();
            why.hash(&mut state);
            Err(Unsettled { kind: Obstacle::Disagreement, why, state: state.finish() })
        })
    }

    fn stop(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            // These remarks hold no violation, so a full disk may lose them.
            let _ = self.collect_remarks().add_to(&self.directory);
            self.processes.stop(&self.router).await;
        })
    }
}
