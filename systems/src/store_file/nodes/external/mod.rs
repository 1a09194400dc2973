//! A cluster of external nodes, which are already running and which Rashomon does not start. Only
//! the [`faults`](super::external::faults) for which the store file defines commands can be injected.

pub(crate) mod faults;
pub(crate) mod healing_journal;
pub(crate) mod own_keys;
pub(crate) mod request_stats;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::SystemTime;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::client::{ClusterHandle, Endpoint};
use rashomon_harness::internal::system::cluster_state::Survivors;
use rashomon_harness::internal::system::command_environment::CommandEnvironment;
use rashomon_harness::internal::workload::Generator;
use rashomon_harness::plan::Plan;
use rashomon_harness::system::{
    Applied, BoxFuture, Client, Cluster, Ended, Leader, SystemError, Unsettled,
};
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::{Action, Node, NodeFault};
use tokio::task::JoinSet;

use super::cluster::StoreFileCluster;
use super::crash_detection::{CrashDetector, PortState, probe};
use super::external::faults::CommandFaultInjector;
use super::external::request_stats::RequestStats;

/// A cluster that was already running before the test.
pub(crate) struct ExternalCluster {
    store: StoreFileCluster,
    handle: ClusterHandle,
    faults: CommandFaultInjector,
    traffic: RequestStats,
    ports: CrashDetector,
    /// The background task that probes the nodes' ports. Dropping the `JoinSet` aborts the task.
    _prober: JoinSet<()>,
    /// The active faults, by id.
    active: BTreeMap<u64, ActiveFault>,
}

struct ActiveFault {
    action: Action,
    /// A description of the commands that were run to inject the fault.
    description: String,
    /// For a kill or stop fault, the target nodes whose ports were open before the fault.
    open_before: Vec<Endpoint>,
    /// A description of the fault's effect, once one has been observed.
    effect: Option<String>,
}

impl ExternalCluster {
    pub(crate) fn new(store: StoreFileCluster, faults: CommandFaultInjector, plan: &Plan) -> Self {
        let handle = ClusterHandle::new(Arc::new(store.clone()), faults.endpoints.clone(), plan);
        let (traffic, rules) = (store.traffic.clone(), store.file.monitoring_rules());
        let (ports, mut prober) = (CrashDetector::new(rules), JoinSet::new());
        prober.spawn(ports.clone().run(faults.endpoints.clone(), traffic.clone()));
        ExternalCluster {
            store,
            handle,
            faults,
            traffic,
            ports,
            _prober: prober,
            active: BTreeMap::new(),
        }
    }

    async fn apply_action(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
        fault: Option<u64>,
        ends: &[u64],
    ) -> Result<Applied, SystemError> {
        let mut ended = Vec::new();
        for id in ends {
            ended.extend(self.finish_fault(*id).await);
        }
        let mut open_before = Vec::new();
        if let Action::Shutdown(_, nodes) = action {
            for endpoint in
                self.faults.endpoints.iter().filter(|endpoint| nodes.contains(&endpoint.node))
            {
                open_before
                    .extend(self.ports.is_open_before_fault(*endpoint).await.then_some(*endpoint));
            }
        }
        fault.into_iter().for_each(|id| self.traffic.on_fault_injected(id));
        self.ports.set_nodes_under_fault(self.nodes_under_fault(Some(action)));
        let description = self.faults.apply(action, kept).await?;
        self.ports.set_nodes_under_fault(self.nodes_under_fault(None));
        let is_injected = description.as_ref().is_some_and(|description| !description.is_empty());
        for id in ends.iter().copied().chain(fault.filter(|_| !is_injected)) {
            self.traffic.on_fault_healed(id);
        }
        // If the client program chooses the node, another one may answer for a stopped node.
        if let (Action::Node(NodeFault::Pause, nodes) | Action::Shutdown(_, nodes), Some(id)) =
            (action, fault)
            && is_injected
            && self.handle.api.caller_selects_node()
        {
            self.traffic.on_nodes_stopped(id, nodes.clone());
        }
        if is_injected {
            self.ports.record_action(action);
            kept.iter()
                .for_each(|(node, it)| self.ports.record_action(&Action::Node(it, [node].into())));
        }
        let description = description
            .unwrap_or_else(|| "skipped: `[faults]` has no command for this fault".to_owned());
        let effect = describe_closed_port(&open_before).await.filter(|_| is_injected);
        let took_effect = effect.is_some();
        if let Some(id) = fault {
            let active = ActiveFault {
                action: action.clone(),
                description: description.clone(),
                open_before,
                effect,
            };
            self.active.insert(id, active);
        }
        Ok(Applied { took_effect, observed: description, ended, lost: Vec::new() })
    }

    /// Stops tracking the fault `id`, which is about to be healed, and reports whether it had an
    /// observable effect.
    async fn finish_fault(&mut self, id: u64) -> Option<Ended> {
        let ActiveFault { action, description, open_before, effect } = self.active.remove(&id)?;
        let mut effect = effect.or_else(|| self.traffic.describe_fault_effect(id, true));
        if effect.is_none() {
            effect = match &action {
                Action::Link(fault, grudge) if fault.blocks_all_messages() => {
                    let packets = self
                        .faults
                        .count_dropped_packets(&grudge.links().map(|(_, to)| to).collect())
                        .await;
                    (packets > 0).then(|| format!("{packets} packets were dropped"))
                }
                _ => describe_closed_port(&open_before).await,
            };
        }
        let took_effect = effect.is_some();
        let observed = match effect {
            _ if description.is_empty() => description,
            Some(effect) => format!("{description}; {effect}"),
            None => format!(
                "{description}; no effect was observed: check the command, or use a longer fault \
                 or more clients"
            ),
        };
        Some(Ended { fault: id, took_effect, observed, discarded_nothing: false })
    }

    /// Returns the nodes that may be unreachable because of the active faults or the action `next`.
    /// During a partition these are all nodes, because the user's `cut` command may block clients
    /// too.
    fn nodes_under_fault(&self, next: Option<&Action>) -> BTreeSet<Node> {
        let mut nodes = self.faults.unresponsive();
        if let Some(Action::Shutdown(_, targets) | Action::Node(_, targets)) = next {
            nodes.extend(targets);
        }
        if self.faults.is_cut() || matches!(next, Some(Action::Link(..))) {
            nodes.extend(self.faults.endpoints.iter().map(|endpoint| endpoint.node));
        }
        nodes
    }
}

/// Describes the first of `endpoints` that does not accept connections.
async fn describe_closed_port(endpoints: &[Endpoint]) -> Option<String> {
    for endpoint in endpoints {
        if probe(endpoint.address).await != PortState::Open {
            return Some(format!("{} stopped accepting connections", endpoint.node));
        }
    }
    None
}

impl Cluster for ExternalCluster {
    fn client(&self, number: u16, process: u64) -> Result<Box<dyn Client>, SystemError> {
        self.handle.client(number, process)
    }

    fn leader(&self) -> BoxFuture<'_, Option<Leader>> {
        Box::pin(async { self.handle.leader(&self.faults.unresponsive()).await })
    }

    fn apply<'a>(
        &'a mut self,
        action: &'a Action,
        fault: Option<u64>,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(
            async move { self.apply_action(action, &KeptFaults::default(), fault, ends).await },
        )
    }

    fn apply_keeping<'a>(
        &'a mut self,
        action: &'a Action,
        kept: &'a KeptFaults,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(self.apply_action(action, kept, None, ends))
    }

    fn took_effect(&self, mut faults: Vec<u64>) -> BoxFuture<'_, Vec<u64>> {
        faults.retain(|fault| self.traffic.describe_fault_effect(*fault, false).is_some());
        Box::pin(async { faults })
    }

    fn admin(&self, action: &str, node: Node) -> BoxFuture<'static, Result<String, String>> {
        self.handle.admin(action, node)
    }

    fn custom_fault(
        &self,
        name: &str,
        node: Node,
        is_active: bool,
    ) -> BoxFuture<'static, Result<(), String>> {
        self.handle.custom_fault(name, (node, None), is_active)
    }

    fn generator(&self, plan: &Plan) -> Option<Box<dyn Generator>> {
        self.handle.api.generator(plan)
    }

    fn command_environment(&self) -> CommandEnvironment {
        self.handle.command_environment()
    }

    fn take_findings(&self) -> Vec<Finding> {
        let refusal = self.store.keys.as_ref().and_then(|keys| keys.take_refusal());
        let mut findings = self.ports.take_findings();
        findings.extend(refusal.map(|why| Finding::new(FindingKind::RunFailed, why)));
        findings
    }

    fn deletion_of_keys(&self) -> Option<BoxFuture<'static, String>> {
        self.store.keys.as_ref()?.deletion(self.store.clone(), || self.handle.client(0, 0).ok())
    }

    fn settled<'a>(&'a self, nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>> {
        Box::pin(async { self.handle.settled(nodes, &self.faults.unresponsive()).await })
    }

    fn survivors<'a>(&'a self, nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Option<Survivors>> {
        Box::pin(async { Some(self.handle.survivors(nodes, &self.faults.unresponsive()).await) })
    }

    fn stop(mut self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.handle.api.heal_custom_faults().await;
            self.faults.heal_all_and_fetch_logs().await;
        })
    }
}

/// Returns a random first request id, because the nodes may remember the ids of earlier test runs.
/// The id is below 2³⁰, so that clients can keep ids in a signed 32-bit integer.
pub(crate) fn first_request_id() -> u64 {
    RandomState::new().hash_one(SystemTime::now()) >> 34
}
