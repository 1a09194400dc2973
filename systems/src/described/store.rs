//! The runtime state of a cluster that a store file describes: its connections, commands and status
//! queries.

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, SystemError};
use rashomon_harness::workload::{Generator, WorkloadName};
use rashomon_nemesis::Node;

use super::command::{self, Shell};
use super::external::{self, Prefixed};
use super::file::File;
use super::leader::LeaderCache;
use super::leftovers::WithoutLeftovers;
use super::program::{ClientProcesses, Pool};
use super::requests::{Http, Requests};
use super::template::{MemberScope, NodePlaceholders, NodeScope, Scope, Template};
use super::traffic::Traffic;
use super::{custom_faults, generator, steps};
use crate::api::{Api, Connection, Endpoint, Endpoints, NodeStatus, Target};

/// The [`Api`] implementation for a store file. Clones share their state.
#[derive(Clone)]
pub(super) struct Store {
    pub(super) file: Arc<File>,
    pub(super) http: Http,
    /// The working directory of commands.
    pub(super) directory: Arc<Path>,
    run: RunDir,
    workload: WorkloadName,
    /// The initial nodes of the cluster.
    pub(super) endpoints: Arc<OnceLock<Endpoints>>,
    /// The shared counter of request ids.
    next_id: Arc<AtomicU64>,
    /// Number of concurrent workload clients.
    clients: u16,
    /// Client processes that were started before the workload.
    pool: Pool,
    /// A prefix for every key, unique to this test run. Used only with external nodes, which still
    /// hold the keys of earlier runs.
    prefix: Option<Arc<str>>,
    /// Request statistics, collected only for external nodes.
    pub(super) traffic: Traffic,
    pub(super) leader_cache: LeaderCache,
    pub(super) active: custom_faults::ActiveFaults,
}

impl Store {
    pub(super) fn new(
        file: &Arc<File>,
        directory: &Arc<Path>,
        plan: &Plan,
        run: &RunDir,
    ) -> Result<Self, SystemError> {
        let http = Http::new(file.clone()).map_err(|error| SystemError::Other {
            what: "cannot build an HTTP client".into(),
            source: Box::new(error),
        })?;
        let first_id = if file.starts_nodes() { 0 } else { external::first_request_id() };
        Ok(Store {
            file: file.clone(),
            http,
            directory: directory.clone(),
            run: run.clone(),
            workload: plan.workload,
            endpoints: Arc::default(),
            next_id: Arc::new(AtomicU64::new(first_id)),
            clients: plan.concurrency,
            pool: Pool::default(),
            prefix: (!file.starts_nodes()).then(external::prefix),
            traffic: Traffic::default(),
            leader_cache: LeaderCache::default(),
            active: custom_faults::ActiveFaults::default(),
        })
    }

    /// Fills in the placeholders of a command or request for a node.
    pub(super) fn fill(
        &self,
        template: &Template<NodeScope>,
        endpoint: Endpoint,
        endpoints: &Endpoints,
    ) -> String {
        let lists = self.file.lists();
        template.fill(|name| match name {
            "data" => self.data(endpoint.node).display().to_string(),
            name => NodePlaceholders { endpoint, endpoints, lists: &lists }.get(name),
        })
    }

    /// Returns the data directory of `node`; empty for an external node.
    fn data(&self, node: Node) -> PathBuf {
        #[cfg(target_os = "linux")]
        if self.file.starts_nodes() {
            return crate::hosted::data(&self.run, node);
        }
        PathBuf::new()
    }

    /// Runs `command` to completion, and returns its standard output. `pid` is passed as
    /// `NODE_PID`.
    pub(super) async fn run(
        &self,
        command: &str,
        pid: Option<u32>,
        limit: Duration,
    ) -> Result<String, String> {
        command::run(command, &self.directory, pid, limit).await
    }

    /// Runs an SQL statement at a node, and returns the first value of the result.
    pub(super) async fn query(
        &self,
        endpoint: Endpoint,
        statement: &str,
    ) -> Result<String, String> {
        #[cfg(target_os = "linux")]
        if let Some(url) = &self.file.sql {
            return super::sql::query(url, endpoint, statement).await;
        }
        Err("SQL statements work only on Linux, and need a database URL in the store file's `sql`".into())
    }

    pub(super) fn start_programs(
        &self,
        command: &Template<NodeScope>,
        home: Endpoint,
        endpoints: &Endpoints,
    ) -> Result<ClientProcesses, SystemError> {
        let (lists, directory) = (self.file.lists(), self.directory.clone());
        let shell = Shell { command: command.clone(), lists, directory };
        let errors = self.run.path().join("clients.log");
        ClientProcesses::new(shell, (home, endpoints), self.workload, errors, self.next_id.clone())
    }

    /// Runs the `setup` steps, and starts all client processes: those of the workload, one per node
    /// for the final reads, and one for the smoke test.
    pub(super) async fn set_up_and_warm_up(
        &self,
        endpoints: &Endpoints,
    ) -> Result<(), SystemError> {
        self.endpoints.get_or_init(|| endpoints.clone());
        steps::set_up(self, endpoints).await?;
        let Some(command) = &self.file.client else { return Ok(()) };
        let serving =
            || endpoints.iter().filter(|endpoint| self.file.serves_clients(endpoint.node));
        let workers = serving().cycle().take(usize::from(self.clients));
        let homes = workers.chain(serving()).chain(serving().take(1));
        let start = |home: &Endpoint| Ok((*home, self.start_programs(command, *home, endpoints)?));
        let started = homes.map(start).collect::<Result<_, SystemError>>()?;
        self.pool.fill(started).await;
        Ok(())
    }

    fn open(
        &self,
        home: Endpoint,
        endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError> {
        if let Some(command) = &self.file.client {
            // Pass all nodes, because the placeholder `{role:NAME}` can list nodes that do not
            // serve clients.
            let all =
                self.endpoints.get().filter(|_| !self.file.roles.is_empty()).unwrap_or(endpoints);
            return Ok(Box::new(match self.pool.take(home.node) {
                Some(programs) => programs,
                None => self.start_programs(command, home, all)?,
            }));
        }
        #[cfg(target_os = "linux")]
        if let Some(url) = &self.file.sql {
            return super::sql::connect(&self.file, url).map_err(SystemError::Missing);
        }
        Ok(Box::new(Requests::new(
            self.http.clone(),
            endpoints.clone(),
            self.workload,
            self.next_id.clone(),
        )))
    }
}

impl Api for Store {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            match self.file.leader.as_ref().filter(|_| self.is_replica(endpoint.node)) {
                Some(leader) => self.query_leader(endpoint, leader).await,
                None => {
                    let status = NodeStatus { leads: false, term: 0, index: 0 };
                    self.is_ready(endpoint).await.then_some(status)
                }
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
        Box::pin(self.set_fault(name, target, is_active))
    }

    fn heal_custom_faults(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.heal_faults())
    }

    fn connect(
        &self,
        home: Endpoint,
        endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError> {
        let connection = self.open(home, endpoints)?;
        let connection = match self.prefix.clone() {
            Some(prefix) => self.traffic.observe(Box::new(Prefixed { connection, prefix })),
            None => connection,
        };
        Ok(match self.workload.custom() {
            Some(_) => connection,
            None => Box::new(WithoutLeftovers::new(connection)),
        })
    }

    fn generator(&self, plan: &Plan) -> Option<Box<dyn Generator>> {
        let workload = self.file.workloads.get(&plan.workload.custom()?.name)?.get_ref();
        Some(generator::of(workload, plan, &self.directory, &self.run.path().join("workload.log")))
    }

    fn serves_clients(&self, node: Node) -> bool {
        self.file.serves_clients(node)
    }

    fn is_replica(&self, node: Node) -> bool {
        let role = self.file.leader.as_ref().and_then(|leader| leader.role.as_ref());
        role.is_none_or(|role| self.file.role_of(node).is_some_and(|own| own.name == *role))
    }

    fn chooses_nodes(&self) -> bool {
        let is_single_node = self
            .endpoints
            .get()
            .is_some_and(|it| it.iter().filter(|it| self.serves_clients(it.node)).count() == 1);
        self.file.client.as_ref().is_none_or(|command| {
            is_single_node || MemberScope::NAMES.iter().any(|name| command.has(name))
        })
    }

    fn has_leader(&self) -> bool {
        self.file.leader.is_some()
    }

    fn pins_final_reads(&self) -> bool {
        true
    }

    fn retries_safe(&self) -> bool {
        self.file.retries_safe
    }
}
