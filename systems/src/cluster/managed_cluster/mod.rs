//! Starts and controls clusters of third-party databases. Each node runs the database's own binary
//! on its own host, in a virtual network that is created for the test run
//! ([`hosts`](rashomon_nemesis::internal::inject::hosts)).
//!
//! A database defines how its nodes start ([`Database`]) and how to talk to them ([`DatabaseApi`]). This
//! module starts the nodes, injects faults and monitors the processes.

mod addresses;
mod command_network;
pub(crate) mod database;
mod denials;
pub(crate) mod health;
mod node_files;
mod node_start;
mod setup_jobs;
mod startup;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use rashomon_checker::consistency::Clocks;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::client::{ClusterHandle, Endpoint, Endpoints};
use rashomon_harness::internal::judge::caveat::Caveat;
use rashomon_harness::internal::notes::note::Note;
use rashomon_harness::internal::results::obstacle::Obstacle;
use rashomon_harness::internal::results::remarks::Remarks;
use rashomon_harness::internal::run_files::node_data;
use rashomon_harness::internal::run_files::redaction::masked::Masked;
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::internal::system::cluster_state::{Membership, Survivors};
use rashomon_harness::internal::system::command_environment::CommandEnvironment;
use rashomon_harness::internal::system::membership::{Member, Reply, Task};
use rashomon_harness::internal::workload::Generator;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{
    Applied, BoxFuture, Client, Cluster, Leader, Profile, SystemError, Unsettled, Unsuitable,
};
use rashomon_nemesis::internal::inject::disk::DiskError;
use rashomon_nemesis::internal::inject::disk::volume::Volume;
use rashomon_nemesis::internal::inject::hosts::command_host::CommandHost;
use rashomon_nemesis::internal::inject::hosts::confinement::Confinement;
use rashomon_nemesis::internal::inject::hosts::loopback::sandbox::{
    files_directory, has_namespaces,
};
use rashomon_nemesis::internal::inject::hosts::{Hosts, HostsError};
use rashomon_nemesis::internal::inject::injector::stop_interrupter::StopInterrupter;
use rashomon_nemesis::internal::inject::injector::{InjectError, Injector};
use rashomon_nemesis::internal::inject::processes::guest::{Guest, GuestCommand};
use rashomon_nemesis::internal::inject::processes::process::Launch;
use rashomon_nemesis::internal::inject::supervisor::Supervisor;
use rashomon_nemesis::internal::language::fault::crash_point::{CrashPoint, Hit};
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::internal::os::journal::CleanupJournal;
use rashomon_nemesis::internal::os::tool::can_mount_volumes;
use rashomon_nemesis::{Action, FaultKind, FaultKinds, Node, Shutdown};

use crate::cluster::after_restart::AfterRestartTasks;
use crate::cluster::faults::FaultTracker;
use crate::cluster::monitor::replicas::ReplicaProperties;
use crate::cluster::monitor::restarts::RestartPolicy;
use crate::cluster::monitor::{DataLossFault, Monitor};
use crate::cluster::supervision::{self, NodeSupervisors};
use crate::cluster::upgrade::Versions;
use database::{Database, MembershipRequest, MembershipResult};
use health::HealthChecks;
use node_files::NodeFiles;
use setup_jobs::SetupJobs;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Size of a node's virtual disk, in bytes.
const VIRTUAL_DISK_BYTES: u64 = 4 << 30;
/// Time that a node gets to exit at the end of a test run. It is short because the data is
/// discarded anyway.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The operations that most databases support. An operation without a native request is implemented
/// as a read and a conditional write.
pub(crate) const FUNCTIONS: &[&str] =
    &["read", "get", "write", "cas", "append", "add", "increment", "txn", "transfer"];

/// Returns the kinds of fault that can be injected into any process that runs in its own network
/// namespace.
pub(crate) fn supported_faults() -> FaultKinds {
    let kinds = [
        FaultKind::Partition,
        FaultKind::Link,
        FaultKind::Kill,
        FaultKind::Restart,
        FaultKind::Pause,
        FaultKind::Cpu,
        FaultKind::Clock,
    ];
    FaultKinds(kinds.into())
}

/// Returns the default capabilities of a database. Each database overrides the name, the guarantees
/// and any capability that differs.
pub(crate) fn default_profile() -> Profile {
    Profile {
        name: String::new(),
        functions: FUNCTIONS,
        faults: supported_faults(),
        guarantees: Guarantees::only([], Clocks::PERFECT),
        has_leader: true,
        changes_members: false,
        hands_over: false,
        retries_safe: false,
        survives_disk_loss: false,
        trusts_clocks: false,
    }
}

/// Returns the data directory of `node`. The directory is on an in-memory file system, because
/// databases preallocate large logs, which is slow on a real disk. Several test runs may share that
/// file system, so the path contains a hash of the run directory. A hash keeps the path short, as
/// the path of a Unix socket is limited to 107 bytes.
pub(crate) fn data_directory(directory: &RunDir, node: Node) -> PathBuf {
    let mut hasher = DefaultHasher::new();
    directory.path().hash(&mut hasher);
    files_directory().join(format!("{:016x}/{node}", hasher.finish()))
}

/// Returns the directory for files that the nodes of a run share. Disk faults do not affect it.
pub(crate) fn shared_directory(directory: &RunDir) -> PathBuf {
    data_directory(directory, Node(1)).with_file_name("shared")
}

/// Returns the directory for the temporary files of a sandboxed node. Disk faults do not affect
/// this directory.
pub(crate) fn scratch_directory(data: &Path) -> PathBuf {
    data.with_extension("scratch")
}

/// Returns the path at which a node's data is preserved after its cluster has stopped.
fn preserved_data_path(data: &Path) -> PathBuf {
    data.with_extension("left")
}

/// Returns a file system sandbox in which a node can write only to its own directories.
pub(crate) fn confinement(launch: &Launch, working_directory: &Path) -> Confinement {
    let mut confinement =
        Confinement::new(&launch.data, &scratch_directory(&launch.data), working_directory);
    let words = launch.args.iter().map(Path::new).chain([&*launch.program]);
    words.filter(|word| word.is_absolute()).for_each(|path| confinement.keep_visible(path));
    confinement
}

/// Returns the words before a program that keep it from running as root, as every program does in a
/// sandbox with namespaces. It then has the ID `user`. Without namespaces, it keeps the harness's.
pub(crate) fn as_ordinary_user(user: u32) -> Vec<OsString> {
    let ids = [format!("--map-user={user}"), format!("--map-group={user}")];
    let words = ["unshare".to_owned(), "--user".to_owned()].into_iter().chain(ids);
    words.filter(|_| has_namespaces()).map(OsString::from).collect()
}

/// Returns why `what`, which must not run as root, needs namespaces, if it does.
pub(crate) fn why_root_needs_namespaces(what: &str) -> Option<String> {
    let remedy = "unless you run Rashomon as an ordinary user";
    rustix::process::geteuid().is_root().then(|| format!("{what} needs namespaces, {remedy}"))
}

/// Saves the database's documented anomalies in the run directory, so that the verdict can mention
/// them.
fn save_caveats(database: &dyn Database, directory: &RunDir) -> Result<(), SystemError> {
    let caveats = database.caveats();
    if caveats.is_empty() {
        return Ok(());
    }
    let what = format!("cannot write {}", directory.caveats().display());
    Caveat::save(&caveats, directory).map_err(|source| SystemError::Io { what, source })
}

/// Mounts a separate file system for a node's data, so that full-disk and power-loss faults can be
/// injected. The file system is backed by a sparse file.
fn attach_disk(hosts: &mut Hosts, directory: &RunDir, node: Node) -> Result<(), InjectError> {
    let (data, journal) = (data_directory(directory, node), CleanupJournal::none());
    let volume = std::fs::create_dir_all(&data)
        .map_err(|source| DiskError::Io { path: data.clone(), source })
        .and_then(|()| {
            Volume::create(&data, &data.with_extension("disk"), VIRTUAL_DISK_BYTES, &journal)
        });
    hosts.attach_disk(node, volume.map_err(HostsError::from)?);
    Ok(())
}

/// Fails if the network has failed a node, so that the store is not blamed for the consequences.
fn check_network(hosts: &Hosts) -> Result<(), SystemError> {
    hosts.failure().map_or(Ok(()), |why| Err(SystemError::Missing(why)))
}

/// Adds the possible `causes` to `error`.
fn explain_failed_start(error: SystemError, mut causes: Vec<String>) -> SystemError {
    let text = error.to_string();
    causes.retain(|cause| !text.contains(cause));
    match causes.is_empty() {
        true => error,
        false => SystemError::Missing(format!("{}\n{}", text.trim_end(), causes.join("\n"))),
    }
}

/// Returns the endpoint at which clients reach `node`.
fn endpoint(hosts: &Hosts, database: &dyn Database, node: Node) -> Endpoint {
    Endpoint { node, address: (hosts.address(node), database.port_of(node)).into() }
}

/// A running cluster of a database.
pub(crate) struct ManagedCluster {
    database: Arc<dyn Database>,
    handle: ClusterHandle,
    faults: FaultTracker<Hosts>,
    directory: RunDir,
    /// Whether each node has its own virtual disk.
    has_disks: bool,
    /// Whether some node may write only to its own directories.
    is_confined: bool,
    denied_writes: denials::DeniedWrites,
    supervision: NodeSupervisors,
    /// The data directories of the nodes.
    data: Vec<(Node, PathBuf)>,
    /// Whether the data is preserved when the cluster stops.
    preserves_data: bool,
    /// Time from the start of the first node until the cluster was serving requests.
    startup_duration: Duration,
    restarts: AfterRestartTasks,
    jobs: SetupJobs,
    versions: Versions,
    health: HealthChecks,
    /// The host of the commands on the clients' side, if there are any.
    command_host: Option<CommandHost>,
    /// Declared last, so that on drop the nodes are killed before their files are removed.
    files: NodeFiles,
}

impl ManagedCluster {
    /// Starts the nodes of a plan and waits until they serve.
    pub(crate) async fn start(
        database: Arc<dyn Database>,
        plan: &Plan,
        directory: &RunDir,
    ) -> Result<Self, SystemError> {
        save_caveats(&*database, directory)?;
        let files = NodeFiles::of(directory);
        let stages = database.start_groups(plan.nodes);
        let mut hosts = Hosts::open(stages.concat()).await.map_err(InjectError::from)?;
        hosts.filter_logs(|log| Box::new(Masked::log(log)));
        hosts.add_fixed_addresses(&database.fixed_addresses()).await.map_err(InjectError::from)?;
        if database.shares_localhost() {
            hosts.share_localhost().map_err(InjectError::from)?;
        }
        let has_disks = plan.faults.needs_disks() && can_mount_volumes();
        if has_disks {
            Node::first(plan.nodes)
                .try_for_each(|node| attach_disk(&mut hosts, directory, node))?;
        }
        let supervision = NodeSupervisors::new(plan, has_disks, database.node_names());
        let endpoint = |node| endpoint(&hosts, &*database, node);
        let endpoints: Endpoints = Node::first(plan.nodes).map(endpoint).collect();
        let mut rules = database.monitoring_rules();
        if database.faults_that_may_lose_data().contains(&DataLossFault::DamagedFiles) {
            rules = rules.trusting_its_files();
        }
        let monitor = Monitor::new(rules);
        let auxiliary = Node::first(plan.nodes).filter(|it| database.is_auxiliary(*it)).collect();
        let mut cluster = ManagedCluster {
            handle: ClusterHandle::new(database.clone(), endpoints, plan),
            database,
            faults: FaultTracker::new(
                Injector::new(hosts, Vec::new()).seeded(plan.seed).damaging_any_file(),
                monitor,
            ),
            directory: directory.clone(),
            has_disks,
            is_confined: false,
            denied_writes: denials::DeniedWrites::default(),
            supervision,
            data: Vec::new(),
            preserves_data: false,
            startup_duration: Duration::ZERO,
            restarts: AfterRestartTasks::default(),
            jobs: SetupJobs::default(),
            versions: Versions::default(),
            health: HealthChecks::default(),
            command_host: None,
            files,
        };
        cluster.faults.auxiliary = auxiliary;
        let started = Instant::now();
        let served = cluster.start_nodes(&stages).await;
        cluster.startup_duration = served.as_ref().map_or(Duration::ZERO, |()| started.elapsed());
        let hosts = cluster.faults.injector.hosts();
        check_network(hosts)?;
        if let Err(error) = cluster.supervision.on_first_start_finished(hosts, served) {
            let nodes = cluster.faults.injector.nodes();
            let mut causes = hosts.warnings();
            let rule = denials::broken_rule(&error.to_string()).filter(|_| cluster.is_confined);
            let in_log = || cluster.denied_writes.check().map(|denial| denial.message);
            causes.extend(rule.map(str::to_owned).or_else(in_log));
            // While one node has exited, the others may not have opened all their ports.
            if !matches!(error, SystemError::NotUp { .. }) {
                let endpoints = cluster.handle.members.current();
                causes
                    .extend(endpoints.iter().filter_map(|node| cluster.describe_addresses(*node)));
            }
            if matches!(error, SystemError::NotServing { .. })
                && let Err(unsettled) = cluster.handle.settled(&nodes, &BTreeSet::new()).await
            {
                let error = SystemError::Missing(format!("{}: {error}", unsettled.why));
                return Err(explain_failed_start(error, causes));
            }
            return Err(explain_failed_start(error, causes));
        }
        if command_network::is_needed(plan, &cluster.handle.command_environment()) {
            let host = CommandHost::open(hosts, &cluster.database.published_ports()).await;
            cluster.command_host = Some(host.map_err(InjectError::from)?);
        }
        cluster.run_first_health_checks().await;
        // Sync all disks, so that a power loss can only lose writes made after startup.
        hosts.sync_disks().map_err(InjectError::from)?;
        cluster.supervision.end_first_start(hosts, plan.nodes);
        Ok(cluster)
    }

    /// Detects restarted nodes by comparing their process ids with those in `before`, and starts
    /// their after-restart steps and health checks.
    fn start_after_restart_steps(&mut self, before: &[(Node, u32)]) {
        self.watch_recovering_nodes();
        let (database, endpoints) = (&*self.database, self.handle.members.current());
        let after = self.faults.injector.pids();
        if after != before {
            self.health.on_fault();
        }
        self.supervision.on_pids_changed(before, &after);
        self.restarts.on_pids_changed(before, &after, |node, progress| {
            database.after_restart(
                *endpoints.iter().find(|it| it.node == node)?,
                &endpoints,
                progress,
            )
        });
    }

    /// Whether `node` has exited without crashing, and its restart policy will restart it.
    fn awaits_restart(&self, node: Node) -> bool {
        if self.database.restart_policy(node) == RestartPolicy::Never {
            return false;
        }
        self.faults.check_nodes();
        self.faults.monitor.is_excused_until_restart(node)
    }

    /// Returns a sentence for each service that has exited under its restart policy.
    fn describe_restarts(&self) -> Vec<String> {
        let names = self.database.node_names();
        self.faults.monitor.describe_restarts(&|node| {
            names.get(usize::from(node.0) - 1).cloned().unwrap_or_else(|| node.to_string())
        })
    }

    /// Returns the nodes that cannot respond because they are down or paused.
    fn unresponsive(&self) -> BTreeSet<Node> {
        let injector = &self.faults.injector;
        injector.cluster(None).down.into_iter().chain(injector.paused()).collect()
    }
}

impl Cluster for ManagedCluster {
    fn client(&self, number: u16, process: u64) -> Result<Box<dyn Client>, SystemError> {
        self.handle.client(number, process)
    }

    fn begin(&self, origin: Instant) {
        self.versions.begin(origin);
    }

    fn leader(&self) -> BoxFuture<'_, Option<Leader>> {
        Box::pin(async {
            let sent_at = Instant::now();
            let leader = self.handle.leader(&self.unresponsive()).await?;
            let excused = self.database.faults_that_may_lose_data();
            self.faults.monitor.check_leader_term(leader, sent_at, excused);
            Some(leader)
        })
    }

    fn apply<'a>(
        &'a mut self,
        action: &'a Action,
        fault: Option<u64>,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(async move {
            check_network(self.faults.injector.hosts())?;
            if fault.is_some() {
                self.health.on_fault();
            }
            // During recovery, a restart without nodes is sent each second. Checks may take longer.
            if !matches!(action, Action::Restart(nodes) if nodes.is_empty()) {
                self.health.interrupt().await;
            }
            let Action::Add(nodes) = action else {
                let before = self.faults.injector.pids();
                let powered = self.faults.injector.nodes_with_power();
                self.supervision.before_action(self.faults.injector.hosts(), action, powered);
                let mut applied = self.faults.apply_or_skip(action, (fault, ends)).await?;
                self.start_after_restart_steps(&before);
                self.supervision.after_action(
                    self.faults.injector.hosts(),
                    action,
                    fault,
                    &mut applied,
                )?;
                return Ok(applied);
            };
            for node in nodes {
                self.start_joining_node(*node).await?;
            }
            Ok(Applied::default())
        })
    }

    fn apply_keeping<'a>(
        &'a mut self,
        action: &'a Action,
        kept: &'a KeptFaults,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(async move {
            self.health.interrupt().await;
            let before = self.faults.injector.pids();
            let applied = self.faults.apply_or_skip_keeping(action, kept, (None, ends)).await;
            self.start_after_restart_steps(&before);
            applied
        })
    }

    fn has_due_restarts(&self) -> bool {
        !self.faults.monitor.due_restarts().is_empty()
    }

    fn restart_due_nodes(&mut self) -> BoxFuture<'_, Result<(), SystemError>> {
        Box::pin(async {
            let before = self.faults.injector.pids();
            self.faults.restart_due_nodes().await?;
            self.start_after_restart_steps(&before);
            Ok(())
        })
    }

    fn stop_interrupter(&self) -> Option<StopInterrupter> {
        Some(self.faults.injector.stop_interrupter())
    }

    fn arm(
        &self,
        nodes: &BTreeSet<Node>,
        point: &CrashPoint,
    ) -> Result<BoxFuture<'static, Hit>, Unsuitable> {
        if let Some(earlier_hit) = self
            .supervision
            .first_start
            .as_ref()
            .and_then(|it| it.take_crash_point_result(nodes, point))
        {
            return earlier_hit;
        }
        supervision::arm_crash_point(
            self.faults.injector.hosts(),
            self.faults.monitor.clone(),
            nodes,
            point,
        )
    }

    fn took_effect(&self, faults: Vec<u64>) -> BoxFuture<'_, Vec<u64>> {
        Box::pin(async {
            let impacts = self.faults.injector.hosts().impacts().await.unwrap_or_default();
            self.faults.took_effect(faults, &impacts)
        })
    }

    fn admin(&self, action: &str, node: Node) -> BoxFuture<'static, Result<String, String>> {
        match self.versions.perform(action, node) {
            Some(result) => Box::pin(std::future::ready(result)),
            None => self.handle.admin(action, node),
        }
    }

    fn custom_fault(
        &self,
        name: &str,
        node: Node,
        is_active: bool,
    ) -> BoxFuture<'static, Result<(), String>> {
        let pid = self.processes().into_iter().find(|it| it.0 == node).map(|it| it.1);
        self.handle.custom_fault(name, (node, pid), is_active)
    }

    fn internal_nodes(&self) -> BTreeSet<Node> {
        self.handle.internal_nodes()
    }

    fn node_names(&self) -> Vec<String> {
        self.database.node_names()
    }

    fn generator(&self, plan: &Plan) -> Option<Box<dyn Generator>> {
        self.database.generator(plan)
    }

    fn command_environment(&self) -> CommandEnvironment {
        let monitor = self.faults.monitor.clone();
        let mut environment = self.handle.command_environment();
        environment.contact = self.supervision.embedded_contact();
        if let Some(host) = &self.command_host {
            command_network::apply(host, &mut environment);
        }
        let embedded = environment.embedded.as_ref();
        if let Some(directory) =
            embedded.and_then(|(node, _)| self.database.directory_of_confined(*node))
        {
            let describe = move |output: &str| denials::describe_denied_write(output, &directory);
            environment.denials = Some(Arc::new(describe));
        }
        CommandEnvironment {
            temporary_directory: Some(shared_directory(&self.directory)),
            exchanges: self.faults.injector.hosts().exchanges().clone(),
            excuses: Some(Arc::new(move |node, started| monitor.excuse_command(node, started))),
            ..environment
        }
    }

    fn start_command(&self, node: Node, command: &GuestCommand) -> io::Result<Option<Guest>> {
        let guest = self.faults.injector.start_guest(node, command)?;
        if guest.is_none()
            && self.database.may_complete(node)
            && !self.unresponsive().contains(&node)
            && !self.awaits_restart(node)
        {
            return Err(io::Error::other(
                "its service has exited; give that a command that keeps running, such as `sleep infinity`",
            ));
        }
        Ok(guest)
    }

    fn sync_data(&self) -> Result<(), SystemError> {
        let hosts = self.faults.injector.hosts();
        hosts.supervisors().values().for_each(Supervisor::begin_work);
        Ok(hosts.sync_disks().map_err(InjectError::from)?)
    }

    fn patience(&self) -> Duration {
        // Allow at least twice the initial startup time: a restarting node shows no progress, and
        // on a busy machine a restart can take as long as the first start.
        self.database.recovery_timeout().max(2 * self.startup_duration)
    }

    fn processes(&self) -> Vec<(Node, u32)> {
        self.faults.injector.pids()
    }

    fn take_findings(&self) -> Vec<Finding> {
        let database = &*self.database;
        for finding in database.take_findings() {
            self.faults
                .monitor
                .report_replica_finding(finding, database.faults_that_may_lose_data());
        }
        let mut findings = self.faults.take_findings();
        if let Some(denial) = self.denied_writes.check() {
            findings.insert(0, denial);
        }
        // The setup has then failed, and what the nodes do is no evidence about the store.
        if self.denied_writes.has_any() {
            findings.retain(|finding| finding.kind == FindingKind::RunFailed);
        }
        // A faulty disk can become read-only too.
        if self.is_confined && !self.has_disks {
            findings.iter_mut().for_each(denials::attribute_to_confinement);
        }
        findings.extend(self.supervision.take_findings(self.faults.injector.hosts()));
        findings
    }

    fn settled<'a>(&'a self, nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>> {
        Box::pin(async {
            let (database, endpoints) = (&*self.database, self.handle.members.current());
            database.undo_interrupted_admin_action(&endpoints).await;
            if let Some(why) = self.restarts.unfinished() {
                return Err(Unsettled { why, ..Unsettled::default() });
            }
            let services = self.check_services(nodes).await;
            let settled = self.handle.settled(nodes, &self.unresponsive()).await;
            let is_damaged = self.faults.monitor.was_injected(DataLossFault::DamagedFiles);
            // If the nodes have not yet applied the same log, pass an empty set of replicas to the
            // monitor. That makes it forget any difference that it saw earlier.
            let queried = endpoints.iter().filter(|it| settled.is_ok() && nodes.contains(&it.node));
            let queried = queried.map(|at| async move {
                (at.node, database.replica_properties(*at, is_damaged).await)
            });
            let replicas: BTreeMap<Node, ReplicaProperties> =
                join_all(queried).await.into_iter().collect();
            let compared = self
                .faults
                .monitor
                .compare_replicas(&replicas, database.faults_that_may_lose_data());
            settled.map_err(|unsettled| self.faults.monitor.explain(nodes, unsettled))?;
            compared.map_err(|why| {
                let mut hasher = DefaultHasher::new();
                why.hash(&mut hasher);
                Unsettled { kind: Obstacle::Disagreement, why, state: hasher.finish() }
            })?;
            services
        })
    }

    fn survivors<'a>(&'a self, nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Option<Survivors>> {
        Box::pin(async {
            let unresponsive = &self.unresponsive() | &self.faults.monitor.exited_nodes();
            Some(self.handle.survivors(nodes, &unresponsive).await)
        })
    }

    fn members(&self) -> BoxFuture<'_, Vec<Member>> {
        Box::pin(async {
            let (statuses, endpoints) =
                (self.handle.statuses(&self.unresponsive()).await, self.handle.members.current());
            let mut members = Vec::new();
            for endpoint in endpoints.iter() {
                let Some(Some(status)) = statuses.get(&endpoint.node) else { continue };
                let all = || endpoints.iter().map(|endpoint| endpoint.node).collect();
                members.push(Member {
                    node: endpoint.node,
                    leads: self.database.has_leader().then_some(status.leads),
                    term: status.term,
                    voters: self.database.voters(*endpoint).await.unwrap_or_else(all),
                    learners: Vec::new(),
                    damaged: false,
                });
            }
            members
        })
    }

    fn order(&self, node: Node, task: Task) -> BoxFuture<'static, Reply> {
        let (Task::Add(target)
        | Task::Remove(target)
        | Task::Retire(target)
        | Task::Transfer(target)) = task;
        let endpoint = |node| endpoint(self.faults.injector.hosts(), &*self.database, node);
        let (at, target) = (endpoint(node), endpoint(target));
        let request =
            MembershipRequest { at, task, target, members: self.handle.members.current() };
        let response = self.database.change_members(request, &self.directory);
        let (members, monitor) = (self.handle.members.clone(), self.faults.monitor.clone());
        if matches!(task, Task::Remove(_) | Task::Retire(_)) {
            // Mark the node as a non-member now, so that its exit is not reported as a crash. It
            // may exit before the reply to the removal arrives, or without any reply.
            self.faults.check_nodes();
            monitor.set_member(target.node, false);
        }
        Box::pin(async move {
            let result = response.await;
            match (task, result) {
                (Task::Add(_), MembershipResult::Reply(Reply::Done)) => {
                    members.mark_joined(target.node);
                    monitor.set_member(target.node, true);
                }
                (_, MembershipResult::Gone) => members.remove_node(target.node),
                _ => {}
            }
            match result {
                MembershipResult::Reply(reply) => reply,
                // The cluster continues without the node, so the request counts as complete.
                MembershipResult::Gone => Reply::Done,
            }
        })
    }

    fn note(&mut self, change: Membership) {
        let (Membership::Left(node) | Membership::Stays(node) | Membership::Retired(node)) = change;
        let stays = matches!(change, Membership::Stays(_));
        let injector = &mut self.faults.injector;
        injector.set_removed(node, !stays);
        if !stays {
            self.handle.members.remove_node(node);
        }
        if matches!(change, Membership::Retired(_)) {
            injector.retire(node);
            self.faults.monitor.forget(node);
        }
    }

    fn leave_data(&mut self) -> Vec<(Node, PathBuf)> {
        self.preserves_data = true;
        self.data.iter().map(|(node, data)| (*node, preserved_data_path(data))).collect()
    }

    fn stop(mut self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async {
            self.files.keep();
            self.health.interrupt().await;
            let mut figures = self.describe_restarts();
            figures.extend(self.database.note_on_shared_files());
            figures.extend(self.versions.describe(&self.database.node_names()));
            if !figures.is_empty() {
                let notes = figures.into_iter().map(Note::measurement);
                // An unwritable run directory is reported when the history is written.
                let _ = Remarks::of_notes(notes).add_to(&self.directory);
            }
            self.supervision.save_warning(&self.directory);
            self.supervision.release_files();
            self.database.heal_custom_faults().await;
            self.supervision
                .save_reached_crash_points(self.faults.injector.hosts(), &self.directory);
            if self.preserves_data && self.has_disks {
                // The virtual disks are destroyed when the fault injector stops, so copy the data
                // first. Data that cannot be copied is later reported as missing.
                let kill = Action::Shutdown(
                    Shutdown::Kill,
                    self.processes().iter().map(|it| it.0).collect(),
                );
                let _ = self.faults.apply_or_skip(&kill, (None, &[])).await;
                for (_, data) in &self.data {
                    _ = node_data::preserve(data, &preserved_data_path(data));
                }
            }
            let waits = self.preserves_data || self.database.needs_clean_exit();
            let grace = if waits { SHUTDOWN_TIMEOUT } else { Duration::ZERO };
            let names = self.database.node_names();
            let warnings = self.faults.injector.hosts().warnings().into_iter();
            let mut remarks = Remarks::of_notes(warnings.map(|text| Note::setup("network", text)));
            remarks.findings = self.faults.stop(grace, &names).await;
            if remarks != Remarks::default() {
                let _ = remarks.add_to(&self.directory);
            }
            drop(self.jobs);
            let _ = std::fs::remove_dir_all(shared_directory(&self.directory));
            for (_, data) in self.data {
                if self.preserves_data && !self.has_disks {
                    let _ = std::fs::rename(&data, preserved_data_path(&data));
                }
                // Errors are ignored: the data is on an in-memory file system, which is freed when
                // the sandbox exits.
                let _ = std::fs::remove_dir_all(&data);
                let _ = std::fs::remove_dir_all(scratch_directory(&data));
                let _ = std::fs::remove_file(data.with_extension("disk"));
            }
        })
    }
}

/// Records the command of `launch`.
fn note_launch(launch: &Launch) {
    let words = [launch.program.as_os_str()].into_iter().chain(launch.args.iter().map(|it| &**it));
    let quote = |word: &std::ffi::OsStr| {
        let word = word.to_string_lossy();
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_=+.,:/@%".contains(it);
        match !word.is_empty() && word.chars().all(is_plain) {
            true => word.into_owned(),
            // Unlike other quoting, this keeps the lines of a script.
            false => format!("'{}'", word.replace('\'', r"'\''")),
        }
    };
    transcript::note_start(words.map(quote).collect::<Vec<_>>().join(" "));
}
