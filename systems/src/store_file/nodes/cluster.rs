//! The runtime state of a cluster that a store file describes: its connections, commands and status
//! queries.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rashomon_harness::internal::client::connection::Connection;
use rashomon_harness::internal::client::status::StatusResult;
use rashomon_harness::internal::client::{DatabaseApi, Endpoint, Endpoints, NodeStatus, Target};
use rashomon_harness::internal::coordinator::probe::probe_clients_per_node;
use rashomon_harness::internal::system::command_environment::CommandEnvironment;
use rashomon_harness::internal::workload::Generator;
use rashomon_harness::internal::workload::custom::LIST;
use rashomon_harness::internal::workload::script::Script;
use rashomon_harness::plan::{Plan, WorkloadName};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, SystemError};
use rashomon_nemesis::Node;

use super::command::{self, NodeCommandTemplate};
use super::external::healing_journal::HealingJournal;
use super::external::own_keys::{KeyPrefixConnection, OwnKeys};
use super::external::request_stats::RequestStats;
use super::leader::LeaderCache;
use super::{custom_faults, external, steps};
use crate::store_file::clients::client_program::process::StartTime;
use crate::store_file::clients::client_program::{ClientProcesses, ColdClient, WarmClientPool};
use crate::store_file::clients::generator;
use crate::store_file::clients::http_client::{Http, HttpConnection};
use crate::store_file::clients::smoke_test_filter::SmokeTestDataFilter;
use crate::store_file::clients::tls::RunCertificates;
use crate::store_file::format::file::File;
use crate::store_file::format::template::{
    ListFormat, MemberScope, NodePlaceholders, NodeScope, PlaceholderScope, Template,
};

/// The [`DatabaseApi`] implementation for a store file. Clones share their state.
#[derive(Clone)]
pub(crate) struct StoreFileCluster {
    pub(crate) file: Arc<File>,
    /// The file of the new version, if there is a rolling upgrade.
    pub(crate) new_version: Option<Arc<File>>,
    pub(crate) http: Http,
    /// The working directory of commands.
    pub(crate) directory: Arc<Path>,
    pub(crate) run: RunDir,
    pub(super) workload: WorkloadName,
    /// The initial nodes of the cluster.
    pub(crate) endpoints: Arc<OnceLock<Endpoints>>,
    /// The shared counter of request ids.
    next_id: Arc<AtomicU64>,
    /// Number of concurrent workload clients.
    clients: u16,
    /// Whether those clients move between the nodes.
    roams: bool,
    probe_clients_per_node: usize,
    /// Client processes that were started before the workload.
    pool: WarmClientPool,
    start_time: StartTime,
    /// The run's keys, if the nodes are external.
    pub(crate) keys: Option<OwnKeys>,
    /// The journal of the commands that heal the faults of external nodes.
    pub(crate) journal: HealingJournal,
    /// Request statistics, collected only for external nodes.
    pub(crate) traffic: RequestStats,
    /// Whether the store's errors look like its answer for an absent key.
    pub(crate) has_ambiguous_errors: Arc<AtomicBool>,
    pub(crate) leader_cache: LeaderCache,
    pub(crate) active: custom_faults::ActiveFaults,
    #[cfg(target_os = "linux")]
    pub(crate) launched: crate::store_file::containers::dependencies::LaunchedNodes,
}

impl StoreFileCluster {
    pub(crate) fn new(
        file: &Arc<File>,
        directory: &Arc<Path>,
        plan: &Plan,
        run: &RunDir,
        journal: HealingJournal,
    ) -> Result<Self, SystemError> {
        let certificates = file.tls.as_ref().map(|it| RunCertificates::new(it, directory));
        let certificates = certificates.transpose().map_err(SystemError::Missing)?;
        let timeout = Duration::from_millis(plan.operation_timeout_ms);
        let http =
            Http::new(file.clone(), certificates, timeout).map_err(|error| SystemError::Other {
                what: "cannot build an HTTP client".into(),
                source: Box::new(error),
            })?;
        let first_id = if file.starts_nodes() { 0 } else { external::first_request_id() };
        Ok(StoreFileCluster {
            file: file.clone(),
            new_version: None,
            http,
            directory: directory.clone(),
            run: run.clone(),
            workload: plan.workload,
            endpoints: Arc::default(),
            next_id: Arc::new(AtomicU64::new(first_id)),
            clients: plan.operations.as_ref().map_or(0, Script::clients).max(plan.concurrency),
            roams: plan.roam,
            probe_clients_per_node: probe_clients_per_node(plan),
            pool: WarmClientPool::default(),
            start_time: StartTime::default(),
            keys: (!file.starts_nodes()).then(OwnKeys::new),
            journal,
            traffic: RequestStats::default(),
            has_ambiguous_errors: Arc::default(),
            leader_cache: LeaderCache::default(),
            active: custom_faults::ActiveFaults::default(),
            #[cfg(target_os = "linux")]
            launched: Default::default(),
        })
    }

    /// Returns this cluster with the file of its new version, if it has one.
    #[cfg(target_os = "linux")]
    pub(super) fn upgraded(&self) -> Option<Self> {
        let file = self.new_version.clone()?;
        Some(StoreFileCluster { file, launched: Default::default(), ..self.clone() })
    }

    /// Fills in the placeholders of a command or request for a node.
    pub(crate) fn fill(
        &self,
        template: &Template<NodeScope>,
        endpoint: Endpoint,
        endpoints: &Endpoints,
    ) -> String {
        #[cfg(target_os = "linux")]
        let data = self.data_of_template(endpoint.node);
        #[cfg(not(target_os = "linux"))]
        let data: Option<PathBuf> = None;
        self.fill_with_data(template, endpoint, endpoints, data.as_deref())
    }

    /// Like [`Self::fill`], but `{data}` stands for `data`, if that is given.
    fn fill_with_data(
        &self,
        template: &Template<NodeScope>,
        endpoint: Endpoint,
        endpoints: &Endpoints,
        data: Option<&Path>,
    ) -> String {
        let list_format = self.list_format();
        template.fill(|name| match data {
            Some(data) if name == "data" => data.display().to_string(),
            _ => NodePlaceholders { endpoint, endpoints, list_format: &list_format }.get(name),
        })
    }

    fn list_format(&self) -> ListFormat {
        let run = self.file.starts_nodes().then(|| self.run.clone());
        ListFormat { run, ..self.file.list_format() }
    }

    /// Returns the `/etc/hosts` of clients and commands, if the nodes have host names of their own.
    pub(crate) fn hosts_file(&self) -> Option<PathBuf> {
        #[cfg(target_os = "linux")]
        if !self.file.topology.host_names().is_empty() {
            return Some(
                crate::cluster::managed_cluster::shared_directory(&self.run).join("hosts"),
            );
        }
        None
    }

    /// Runs `command` to completion, and returns its standard output. `pid` is passed as
    /// `NODE_PID`.
    pub(crate) async fn run(
        &self,
        command: &str,
        pid: Option<u32>,
        limit: Duration,
    ) -> Result<String, String> {
        let output =
            command::run(command, (&self.directory, self.hosts_file().as_deref()), pid, limit)
                .await?;
        Ok(String::from_utf8_lossy(&output).into_owned())
    }

    /// Runs an SQL statement at a node, and returns the first value of the result.
    #[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
    pub(crate) async fn query(
        &self,
        endpoint: Endpoint,
        statement: &str,
    ) -> Result<String, String> {
        #[cfg(target_os = "linux")]
        if let Some(url) = &self.file.sql {
            return crate::store_file::clients::sql::query(self, url, endpoint, statement).await;
        }
        Err("SQL statements work only on Linux, and need a database URL in the store file's `sql`"
            .into())
    }

    pub(crate) fn start_client_processes(
        &self,
        command: &Template<NodeScope>,
        home: Endpoint,
        endpoints: &Endpoints,
    ) -> Result<ClientProcesses, SystemError> {
        let (list_format, directory) = (self.list_format(), self.directory.clone());
        let shell = NodeCommandTemplate {
            command: command.clone(),
            list_format,
            directory,
            hosts_file: self.hosts_file(),
        };
        let errors = self.run.path().join("clients.log");
        ClientProcesses::new(
            shell,
            (home, endpoints),
            self.workload,
            errors,
            (self.next_id.clone(), self.start_time.clone()),
            self.http.written.clone(),
        )
    }

    /// Runs the `setup` steps, and starts all client processes: those of the workload and the probe,
    /// one per node for the final reads, and one for the smoke test.
    pub(crate) async fn run_setup_and_start_clients(
        &self,
        endpoints: &Endpoints,
    ) -> Result<(), SystemError> {
        self.endpoints.get_or_init(|| endpoints.clone());
        steps::set_up(self, endpoints).await?;
        let client = self.file.client.as_ref().filter(|_| self.workload.commands().is_none());
        let Some(command) = client else { return Ok(()) };
        let serving = || endpoints.iter().filter(|endpoint| self.serves_clients(endpoint.node));
        let workers = serving().cycle().take(usize::from(self.clients));
        let mut started = Vec::new();
        // The clients of the probe and the final reads follow the workers, and stay at their nodes.
        let staying = (0..=self.probe_clients_per_node).flat_map(|_| serving());
        for (number, home) in (0..).zip(workers.chain(staying).chain(serving().take(1))) {
            let is_roaming = self.roams && number < self.clients;
            let others = serving().filter(|other| is_roaming && other.node != home.node);
            started.push(ColdClient {
                programs: self.start_client_processes(command, *home, endpoints)?,
                home: *home,
                others: others.copied().collect(),
            });
        }
        self.pool.warm_up_and_add(started).await;
        Ok(())
    }

    /// Returns a connection to the nodes that serve clients, and the name under which they store
    /// `key`, if clients send HTTP requests.
    pub(crate) fn direct_connection(&self, key: &str) -> Option<(HttpConnection, String)> {
        let endpoints = self
            .endpoints
            .get()
            .filter(|_| self.file.client.is_none() && self.file.sql.is_none())?;
        let serving = endpoints
            .iter()
            .copied()
            .filter(|endpoint| self.serves_clients(endpoint.node))
            .collect();
        let connection =
            HttpConnection::new(self.http.clone(), serving, self.workload, self.next_id.clone());
        let prefix = self.keys.as_ref().map_or("", |keys| &keys.prefix);
        Some((connection, format!("{prefix}{key}")))
    }

    /// Starts the client program once more if all its starts so far were slow, because they may
    /// have waited for the store, which now serves.
    pub(crate) async fn measure_client_start(&self) -> Result<(), SystemError> {
        let (Some(command), Some(endpoints)) = (&self.file.client, self.endpoints.get()) else {
            return Ok(());
        };
        let home = endpoints.iter().find(|endpoint| self.serves_clients(endpoint.node));
        if let Some(home) = home.filter(|_| self.start_time.is_slow()) {
            self.start_client_processes(command, *home, endpoints)?.warm_up(*home).await;
        }
        Ok(())
    }

    fn open_connection(
        &self,
        home: Endpoint,
        endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError> {
        if let Some(command) = &self.file.client {
            // Pass all nodes, because the placeholder `{role:NAME}` can list nodes that do not
            // serve clients.
            let all = self
                .endpoints
                .get()
                .filter(|_| !self.file.topology.listed.is_empty())
                .unwrap_or(endpoints);
            return Ok(Box::new(match self.pool.take(home.node) {
                Some(programs) => programs,
                None => self.start_client_processes(command, home, all)?,
            }));
        }
        #[cfg(target_os = "linux")]
        if let Some(url) = &self.file.sql {
            return crate::store_file::clients::sql::connect(self, url)
                .map_err(SystemError::Missing);
        }
        Ok(Box::new(HttpConnection::new(
            self.http.clone(),
            endpoints.clone(),
            self.workload,
            self.next_id.clone(),
        )))
    }
}

impl DatabaseApi for StoreFileCluster {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move {
            let status = NodeStatus { leads: false, term: 0, index: 0 };
            match self.file.leader.as_ref().filter(|_| self.is_replica(endpoint.node)) {
                Some(leader) => self.query_leader(endpoint, leader).await,
                None if self.file.topology.node(endpoint.node).has_unknown_port => Ok(status),
                None => self.check_ready(endpoint).await.map(|()| status),
            }
        })
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Endpoint,
        endpoints: &'a Endpoints,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(steps::run_admin_action(self, action, at, endpoints))
    }

    fn custom_fault<'a>(
        &'a self,
        name: &'a str,
        target: Target,
        is_active: bool,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(self.inject_or_heal_fault(name, target, is_active))
    }

    fn heal_custom_faults(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.heal_faults())
    }

    fn connect(
        &self,
        home: Endpoint,
        endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError> {
        let connection = self.open_connection(home, endpoints)?;
        let connection = match self.keys.clone() {
            Some(keys) => {
                let (file, workload) = (self.file.clone(), self.workload);
                let prefixed = KeyPrefixConnection { connection, keys, file, workload };
                self.traffic.count_requests_of(Box::new(prefixed))
            }
            None => connection,
        };
        Ok(match self.workload.custom() {
            Some(_) if !self.workload.is_listing(LIST) => connection,
            _ => Box::new(SmokeTestDataFilter::new(connection)),
        })
    }

    fn generator(&self, plan: &Plan) -> Option<Box<dyn Generator>> {
        let custom = plan.workload.custom().filter(|it| it.commands.is_none())?;
        let workload = self.file.workloads.get(&custom.name)?.get_ref();
        Some(generator::for_workload(
            workload,
            plan,
            &self.directory,
            &self.run.path().join("workload.log"),
        ))
    }

    fn adjust_command_environment(&self, environment: &mut CommandEnvironment) {
        environment.wrapper = command::hosts_wrapper(self.hosts_file().as_deref());
        for (address, node) in environment.addresses.iter_mut().zip(&self.file.nodes) {
            // A certificate is valid for the name.
            node.name.iter().for_each(|name| *address = format!("{name}:{}", node.socket.port()));
        }
        let Some(endpoints) = self.endpoints.get() else { return };
        let list_format = self.list_format();
        let placeholders =
            NodePlaceholders { endpoint: endpoints[0], endpoints, list_format: &list_format };
        for name in ["tls_ca", "tls_client_certificate", "tls_client_key"] {
            let path =
                placeholders.path(name).map(|it| self.directory.join(it).display().to_string());
            environment
                .variables
                .extend(path.map(|it| (format!("RASHOMON_{}", name.to_uppercase()), it)));
        }
        #[cfg(target_os = "linux")]
        if let Some(directories) = self.directories_of_commands(endpoints[0].node) {
            let rashomon_nemesis::internal::inject::hosts::confinement::project_overlay::CommandDirectories { data, temporary } = directories;
            let node = endpoints[0].node;
            let fill = |(name, value): &(String, Template<NodeScope>)| {
                (name.clone(), self.fill_with_data(value, endpoints[0], endpoints, Some(&data)))
            };
            environment.variables.push(("TMPDIR".into(), temporary.display().to_string()));
            environment.variables.extend(self.file.topology.node(node).variables.iter().map(fill));
            environment.embedded = Some((node, data));
            environment.addresses.clear();
        }
    }

    fn serves_clients(&self, node: Node) -> bool {
        self.file.topology.node(node).serves_clients
    }

    fn node_names(&self) -> Vec<String> {
        self.file.topology.names()
    }

    fn is_auxiliary(&self, node: Node) -> bool {
        let description = self.file.topology.node(node);
        description.has_unknown_port || !description.takes_faults && !description.serves_clients
    }

    fn is_replica(&self, node: Node) -> bool {
        match self.file.leader.as_ref().and_then(|leader| leader.role.as_ref()) {
            Some(role) => self.file.topology.node(node).group == *role,
            None => self.file.topology.node(node).may_lead,
        }
    }

    fn caller_selects_node(&self) -> bool {
        let is_single_node = self
            .endpoints
            .get()
            .is_some_and(|it| it.iter().filter(|it| self.serves_clients(it.node)).count() == 1);
        self.file.client.as_ref().is_none_or(|command| {
            let mut names = MemberScope::NAMES.iter().chain(&["data"]);
            is_single_node || names.any(|name| command.uses_placeholder(name))
        })
    }

    /// The index is 0 if `[leader]` has no `index`, or if the response lacks that field.
    fn has_log_position(&self, status: &NodeStatus) -> bool {
        status.index > 0
    }

    fn has_leader(&self) -> bool {
        self.file.leader.is_some()
    }

    /// An ambiguous error may mean that the node is not the leader.
    fn final_reads_stay_on_one_node(&self) -> bool {
        !self.has_ambiguous_errors.load(Ordering::Relaxed)
    }

    fn retries_safe(&self) -> bool {
        self.file.retries_safe
    }
}
