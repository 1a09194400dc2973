//! A cluster of external nodes, which are already running and which Rashomon does not start. Only
//! the [`faults`](super::faults) for which the store file defines commands can be injected.
//!
//! The nodes keep their data between test runs, so every run uses its own key prefix.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rashomon_checker::history::Value;
use rashomon_checker::verdict::Finding;
use rashomon_harness::operation::{Operation, TRANSACTION};
use rashomon_harness::plan::Plan;
use rashomon_harness::retry::Attempt;
use rashomon_harness::system::{
    Applied, BoxFuture, Client, Cluster, CommandEnvironment, Ended, Leader, Survivors, SystemError,
    Unsettled,
};
use rashomon_harness::workload::Generator;
use rashomon_nemesis::{Action, KeptFaults, Node, NodeFault};
use tokio::task::JoinSet;

use super::crash_detection::{CrashDetector, PortState, probe};
use super::faults::CommandFaultInjector;
use super::request_stats::RequestStats;
use crate::client::api::{ClusterHandle, Connection, Endpoint};
use crate::cluster::monitor::Rules;
use crate::store_file::clients::smoke_test_filter::map_watch_event_keys;

/// A cluster that was already running before the test.
pub(crate) struct ExternalCluster {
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
    pub(crate) fn new(
        handle: ClusterHandle,
        faults: CommandFaultInjector,
        traffic: RequestStats,
        rules: Rules,
    ) -> Self {
        let (ports, mut prober) = (CrashDetector::new(rules), JoinSet::new());
        prober.spawn(ports.clone().run(faults.endpoints.clone(), traffic.clone()));
        ExternalCluster { handle, faults, traffic, ports, _prober: prober, active: BTreeMap::new() }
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
        Some(Ended { fault: id, took_effect, observed })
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
        self.ports.take_findings()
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

/// Returns a key prefix for a new test run, from the current time. The random part separates runs
/// that start in the same millisecond.
pub(crate) fn new_key_prefix() -> Arc<str> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    format!("{:x}{:04x}-", now.as_millis(), first_request_id() & 0xffff).into()
}

/// Returns a random first request id, because the nodes may remember the ids of earlier test runs.
/// The id is below 2³⁰, so that clients can keep ids in a signed 32-bit integer.
pub(crate) fn first_request_id() -> u64 {
    RandomState::new().hash_one(SystemTime::now()) >> 34
}

/// A connection that adds a prefix to every key.
pub(crate) struct KeyPrefixConnection {
    pub(crate) connection: Box<dyn Connection>,
    pub(crate) prefix: Arc<str>,
}

impl KeyPrefixConnection {
    async fn send_with_prefixed_keys(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
        timeout: Duration,
    ) -> Attempt {
        let renamed = |key: &Value| Value::text(format!("{}{}", self.prefix, key.name()));
        let key = operation.key.as_ref().map(&renamed);
        let is_transaction = &*operation.f == TRANSACTION;
        let value = match is_transaction {
            true => rename_transaction_keys(&operation.value, |key| Some(renamed(key))),
            false => operation.value.clone(),
        };
        let sent = Operation { f: operation.f.clone(), key, value };
        match self.connection.send(endpoint, &sent, timeout).await {
            Attempt::Done(value) if is_transaction => {
                let requested = operation.steps();
                let original_key = |key: &Value| {
                    requested.iter().map(|it| &it.key).find(|it| renamed(it) == *key).cloned()
                };
                Attempt::Done(rename_transaction_keys(&value, original_key))
            }
            // A watch reports events for all keys, so drop the events for the keys of earlier test
            // runs. A key that is not text is damaged, and is left for the checker.
            Attempt::Done(value) if &*operation.f == "watch" => {
                let original_key = |key: &Value| match key.as_text() {
                    Some(text) => text.strip_prefix(&*self.prefix).map(Value::text),
                    None => Some(key.clone()),
                };
                Attempt::Done(map_watch_event_keys(&value, original_key))
            }
            attempt => attempt,
        }
    }
}

/// Replaces the key of each step for which `rename` returns one, and keeps the rest of `value`.
fn rename_transaction_keys(value: &Value, rename: impl Fn(&Value) -> Option<Value>) -> Value {
    let renamed = |step: &Value| {
        let [f, key, value] = step.as_list()? else { return None };
        Some(Value::list([f.clone(), rename(key)?, value.clone()]))
    };
    let Some(steps) = value.as_list() else { return value.clone() };
    Value::list(steps.iter().map(|step| renamed(step).unwrap_or_else(|| step.clone())))
}

impl Connection for KeyPrefixConnection {
    fn wrapped(&mut self) -> Option<&mut dyn Connection> {
        Some(&mut *self.connection)
    }

    fn responding_node(&self) -> Option<Node> {
        self.connection.responding_node()
    }

    fn begin(&mut self) {
        self.connection.begin();
    }

    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(self.send_with_prefixed_keys(endpoint, operation, timeout))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store_file::clients::smoke_test_filter::SmokeTestDataFilter;
    use crate::store_file::format::template::tests::endpoints;

    /// A connection that returns the operation that it was sent.
    struct EchoConnection;

    impl Connection for EchoConnection {
        fn send<'a>(
            &'a mut self,
            _: Endpoint,
            sent: &'a Operation,
            _: Duration,
        ) -> BoxFuture<'a, Attempt> {
            let seen = Value::list([sent.key.clone().unwrap_or_default(), sent.value.clone()]);
            let is_transaction = &*sent.f == TRANSACTION;
            let answer = if is_transaction { sent.value.clone() } else { seen };
            Box::pin(async { Attempt::Done(answer) })
        }
    }

    #[tokio::test]
    async fn keys_are_prefixed_per_run() {
        let mut prefixed =
            KeyPrefixConnection { connection: Box::new(EchoConnection), prefix: "7-".into() };
        let mut answer = async |operation: Operation| {
            prefixed.send(endpoints()[0], &operation, Duration::ZERO).await
        };
        let seen = Value::list([Value::text("7-x"), Value::Int(5)]);
        assert_eq!(answer(Operation::new("write", "x".into(), 5)).await, Attempt::Done(seen));
        let txn: Operation = "txn r x, w y 1".parse().expect("an operation");
        assert_eq!(
            answer(txn.clone()).await,
            Attempt::Done(txn.value.clone()),
            "the prefix is removed from the result"
        );
        let sent = rename_transaction_keys(&txn.value, |key| {
            Some(Value::text(format!("7-{}", key.name())))
        });
        assert_eq!(sent.to_string(), r#"[["r" "7-x" nil] ["w" "7-y" 1]]"#);
    }

    /// A connection that returns the same result for every operation.
    struct FixedConnection(Value);

    impl Connection for FixedConnection {
        fn send<'a>(
            &'a mut self,
            _: Endpoint,
            _: &'a Operation,
            _: Duration,
        ) -> BoxFuture<'a, Attempt> {
            Box::pin(async { Attempt::Done(self.0.clone()) })
        }
    }

    #[tokio::test]
    async fn a_result_of_another_shape_is_passed_on_unchanged() {
        let damaged_event = r#"[{"events":[[1,5,2],[3]]},{"events":7}]"#;
        for operation in ["txn r x".parse().unwrap(), Operation::read("watch", "x".into())] {
            for result in [r#""Error""#, "null", "[7]", r#"[["r","z",1],5]"#, damaged_event] {
                let value: Value = serde_json::from_str(result).expect(result);
                let filter = SmokeTestDataFilter::new(Box::new(FixedConnection(value.clone())));
                let mut prefixed =
                    KeyPrefixConnection { connection: Box::new(filter), prefix: "7-".into() };
                let attempt = prefixed.send(endpoints()[0], &operation, Duration::ZERO).await;
                assert_eq!(attempt, Attempt::Done(value), "{operation}");
            }
        }
    }
}
