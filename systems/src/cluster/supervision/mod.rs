//! Attaches a [supervisor](Supervisor), which intercepts system calls, to each node that Rashomon
//! starts. Supervisors are needed only for crash points, and for simulating power losses without
//! virtual disks.

mod embedded_contact;
mod power_loss;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, MutexGuard};
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::judge::violation::FIRST_START;
use rashomon_harness::internal::notes::note::{Note, NoteKind};
use rashomon_harness::internal::results::remarks::Remarks;
use rashomon_harness::internal::run::live::with_causes;
use rashomon_harness::internal::run_files::redaction;
use rashomon_harness::internal::system::command_environment::ContactCounter;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{Applied, BoxFuture, SystemError, Unsuitable};
use rashomon_nemesis::internal::inject::hosts::Hosts;
use rashomon_nemesis::internal::inject::hosts::confinement::Confinement;
use rashomon_nemesis::internal::inject::hosts::confinement::data_use::DataUse;
use rashomon_nemesis::internal::inject::hosts::written_files::WrittenFiles;
use rashomon_nemesis::internal::inject::processes::process::Launch;
use rashomon_nemesis::internal::inject::supervisor::Supervisor;
use rashomon_nemesis::internal::language::fault::crash_point::{CrashPoint, Hit, SeenPoint};
use rashomon_nemesis::{Action, Node};

use crate::cluster::first_start_crash::FirstStartCrash;
use crate::cluster::monitor::evidence::{fatal_report, finding_with_log};
use crate::cluster::monitor::refusals::describe_refusal;
use crate::cluster::monitor::{self, Monitor};
use embedded_contact::EmbeddedContact;
use power_loss::PowerLossEvidence;

#[derive(Debug)]
pub(crate) struct NodeSupervisors {
    has_crash_points: bool,
    lists_functions: bool,
    has_power_loss: bool,
    models_power_loss: bool,
    tracks_first_start: bool,
    allows_async_io: bool,
    /// Whether the user's commands run between the first start and the workload.
    has_commands: bool,
    seed: u64,
    /// The names of n1, n2 and so on, if the nodes have their own.
    node_names: Vec<String>,
    pub(crate) first_start: Option<FirstStartCrash>,
    power_losses: Mutex<PowerLossEvidence>,
    embedded: OnceLock<Arc<EmbeddedContact>>,
    findings: Mutex<Vec<Finding>>,
}

impl NodeSupervisors {
    pub(crate) fn new(plan: &Plan, has_disks: bool, node_names: Vec<String>) -> Self {
        NodeSupervisors {
            has_crash_points: plan.faults.needs_supervisor(),
            lists_functions: plan.faults.lists_crash_points(),
            has_power_loss: plan.faults.has_power_loss(),
            // Power losses can be simulated only on x86-64 and ARM64. Elsewhere, they are skipped
            // with a message.
            models_power_loss: plan.faults.has_power_loss()
                && !has_disks
                && cfg!(any(target_arch = "x86_64", target_arch = "aarch64")),
            tracks_first_start: plan.faults.tracks_first_start(),
            allows_async_io: plan.faults.allows_async_io(),
            has_commands: plan.workload.commands().is_some(),
            seed: plan.seed,
            node_names,
            first_start: FirstStartCrash::of(plan),
            power_losses: Mutex::default(),
            embedded: OnceLock::new(),
            findings: Mutex::default(),
        }
    }

    /// Attaches a supervisor to `node`, if the test uses crash points or simulated power losses.
    pub(crate) fn attach_supervisor(
        &self,
        hosts: &mut Hosts,
        node: Node,
        launch: &Launch,
    ) -> Result<(), SystemError> {
        if !self.has_crash_points && !self.models_power_loss {
            return Ok(());
        }
        let failed = |source| SystemError::Io { what: format!("cannot supervise {node}"), source };
        let supervisor = Supervisor::new(node, launch).map_err(failed)?;
        if self.has_crash_points {
            supervisor.enable_crash_points(self.lists_functions);
        }
        if self.models_power_loss {
            let seed = power_loss::seed_of(node, &self.node_names, self.seed);
            supervisor.enable_power_loss(seed).map_err(failed)?;
            if self.tracks_first_start {
                supervisor.track_first_start();
            }
            if self.tracks_first_start || self.first_start.is_some() {
                supervisor.begin_setup();
            }
        } else if self.allows_async_io {
            supervisor.allow_async_io();
        }
        self.first_start.iter().for_each(|step| step.arm(node, &supervisor));
        hosts.supervise(node, supervisor);
        Ok(())
    }

    fn power_losses(&self) -> MutexGuard<'_, PowerLossEvidence> {
        self.power_losses.lock()
    }

    /// Prepares to observe where `node` writes, if it is an embedded database or the test uses
    /// power losses.
    pub(crate) fn watch_files(
        &self,
        node: Node,
        launch: &Launch,
        confinement: Option<&Confinement>,
    ) {
        if self.has_power_loss {
            self.power_losses().watch(node, WrittenFiles::new(node, launch, confinement));
        }
        if let Some(data_use) = DataUse::of_project(&launch.data) {
            self.embedded.get_or_init(|| Arc::new(EmbeddedContact::new(data_use)));
        }
    }

    /// Returns the commands' contact with an embedded database, if the cluster is one.
    pub(crate) fn embedded_contact(&self) -> Option<Arc<dyn ContactCounter>> {
        Some(self.embedded.get()?.clone())
    }

    /// Closes the files of an embedded database, so that its disk can be unmounted.
    pub(crate) fn release_files(&self) {
        self.embedded.get().into_iter().for_each(|contact| contact.data_use().before_shutdown());
    }

    /// Records that the first start of `node` is complete.
    fn begin_work(&self, hosts: &Hosts, node: Node) {
        self.power_losses().begin_work(hosts, node);
        hosts.supervisors().get(&node).into_iter().for_each(Supervisor::begin_work);
    }

    /// Records that the first start of the initial `nodes` is complete. The user's commands may go
    /// on setting them up, until [`Cluster::sync_data`](rashomon_harness::system::Cluster) is called.
    pub(crate) fn end_first_start(&self, hosts: &Hosts, nodes: u16) {
        Node::first(nodes).for_each(|node| self.begin_work(hosts, node));
        if self.tracks_first_start && self.has_commands {
            hosts.supervisors().values().for_each(Supervisor::begin_setup);
        }
    }

    /// Like `begin_work`, for a node that has just been launched to join the cluster.
    pub(crate) fn begin_joining(&self, hosts: &Hosts, node: Node) {
        self.begin_work(hosts, node);
        self.power_losses().on_start(node);
        if let Some(joining) = hosts.supervisors().get(&node) {
            hosts.supervisors().values().for_each(|other| joining.tolerate_refusals_like(other));
        }
    }

    /// Records the restarts that the nodes' processes `before` and `after` an action show.
    pub(crate) fn on_pids_changed(&self, before: &[(Node, u32)], after: &[(Node, u32)]) {
        for (node, _) in after.iter().filter(|process| !before.contains(process)) {
            self.power_losses().on_start(*node);
            self.embedded.get().into_iter().for_each(|contact| contact.data_use().on_restart());
        }
    }

    /// Makes the observations that `action` would destroy. A power loss can affect the nodes in
    /// `powered`.
    pub(crate) fn before_action(&self, hosts: &Hosts, action: &Action, powered: BTreeSet<Node>) {
        self.power_losses().before_action(hosts, action, powered);
        if matches!(action, Action::Shutdown(_, nodes) if !nodes.is_empty()) {
            self.release_files();
        }
    }

    /// Updates the supervisors after a fault action, and adds the observed effect of a power loss
    /// to `applied`.
    pub(crate) fn after_action(
        &mut self,
        hosts: &Hosts,
        action: &Action,
        fault: Option<u64>,
        applied: &mut Applied,
    ) -> Result<(), SystemError> {
        for (node, supervisor) in hosts.supervisors() {
            if matches!(action, Action::File(_, nodes) if nodes.contains(node)) {
                let what = format!("cannot read the data of {node}");
                supervisor.accept_files().map_err(|source| SystemError::Io { what, source })?;
            }
        }
        let findings = self.power_losses().after_action(hosts, action, fault, applied);
        self.findings.get_mut().extend(findings);
        Ok(())
    }

    /// Waits until a node reaches the crash point that the schedule sets for its first start (`at
    /// start`). Never completes if the schedule sets none.
    pub(crate) async fn wait_for_first_start_crash_point(&mut self) -> Option<Hit> {
        match &mut self.first_start {
            Some(step) => step.wait_until_reached().await,
            None => std::future::pending().await,
        }
    }

    /// Handles the result of the cluster's initial startup. If startup fails after an injected
    /// crash, that is reported as a failure of the store to recover, instead of a setup error.
    /// A failure that a refused system call explains is always a setup error.
    pub(crate) fn on_first_start_finished(
        &mut self,
        hosts: &Hosts,
        served: Result<(), SystemError>,
    ) -> Result<(), SystemError> {
        if let Err(error) = &served
            && let Some(refusal) = refusal_behind(error, hosts)
        {
            return Err(SystemError::Missing(format!("{}\n  {refusal}", with_causes(error))));
        }
        match (self.first_start.as_mut().and_then(FirstStartCrash::disarm), served) {
            (
                Some(node),
                Err(error @ (SystemError::NotUp { .. } | SystemError::NotServing { .. })),
            ) => {
                let finding = first_start_finding(node, &error).named(FIRST_START);
                self.findings.get_mut().push(finding);
                Ok(())
            }
            (_, served) => served,
        }
    }

    pub(crate) fn take_findings(&self, hosts: &Hosts) -> Vec<Finding> {
        self.power_losses().update(hosts);
        std::mem::take(&mut self.findings.lock())
    }

    /// Writes the warning and the note about the power losses, if any, to the run's directory.
    pub(crate) fn save_warning(&self, directory: &RunDir) {
        let warning = self.power_losses().warning.take();
        let mut remarks = Remarks::of_notes(warning.map(|text| Note::setup("power-loss", text)));
        if self.tracks_first_start && !self.models_power_loss {
            let reason = if self.has_power_loss {
                "root's real disks are synced before the workload; run as an ordinary user"
            } else {
                "the schedule has no power loss"
            };
            let text = format!("`track first-start` had no effect, because {reason}");
            remarks.notes.push(Note::new(NoteKind::UnusedFaults, text).about("first-start"));
        }
        if !remarks.notes.is_empty() {
            // An error is ignored, as in `save_reached_crash_points`.
            let _ = remarks.add_to(directory);
        }
    }

    /// Writes the crash points that any node has reached to the run's directory.
    pub(crate) fn save_reached_crash_points(&self, hosts: &Hosts, directory: &RunDir) {
        if !self.has_crash_points {
            return;
        }
        let mut points: BTreeMap<CrashPoint, SeenPoint> = BTreeMap::new();
        for seen in hosts.supervisors().values().flat_map(Supervisor::seen) {
            let sum =
                points.entry(seen.point.clone()).or_insert_with(|| SeenPoint::new(seen.point));
            sum.first_start += seen.first_start;
            sum.recovery += seen.recovery;
            sum.work += seen.work;
        }
        let mut lines: Vec<String> = points.values().flat_map(serde_json::to_string).collect();
        // A log line or a file's name may hold a secret, and would not be found again without it.
        lines.retain(|line| redaction::redact(line) == *line);
        // The error is ignored: if the run directory is not writable, writing the history has
        // failed too, and that error is reported.
        let _ = std::fs::write(directory.crash_points(), format!("[\n{}\n]\n", lines.join(",\n")));
    }
}

/// Describes the refused system call that explains why the cluster did not start, if there is one.
fn refusal_behind(error: &SystemError, hosts: &Hosts) -> Option<String> {
    hosts.supervisors().iter().find_map(|(node, supervisor)| {
        let is_affected = !matches!(error, SystemError::NotUp { node: down, .. } if down != node);
        let call = supervisor.refused_call().filter(|it| it.explains_failure && is_affected)?;
        Some(describe_refusal(*node, call))
    })
}

/// Sets the crash point `point` on each of `nodes`, and returns a future that completes when one of
/// them reaches it. Implements [`Cluster::arm`](rashomon_harness::system::Cluster::arm).
pub(crate) fn arm_crash_point(
    hosts: &Hosts,
    monitor: Monitor,
    nodes: &BTreeSet<Node>,
    point: &CrashPoint,
) -> Result<BoxFuture<'static, Hit>, Unsuitable> {
    let (sender, mut hits) = tokio::sync::mpsc::unbounded_channel();
    let arm = |node: &Node| match hosts.supervisors().get(node) {
        Some(supervisor) => supervisor.arm(point, sender.clone()),
        None => Err(format!("{node} is not supervised")),
    };
    // Nodes of different roles run different programs, so one node with the point is enough.
    let armed = nodes.iter().map(arm).reduce(Result::or);
    armed.transpose().map_err(Unsuitable)?;
    Ok(Box::pin(async move {
        let Some(hit) = hits.recv().await else { return std::future::pending().await };
        Hit::new(hit.node, hit.stack.clone(), move |error| {
            if let Some(error) = error {
                monitor.expect_io_error(hit.node);
                hit.fail(error);
            }
        })
    }))
}

/// Returns the finding for a cluster that failed to start after `crashed` was crashed.
fn first_start_finding(crashed: Node, error: &SystemError) -> Finding {
    let cause = format!("after {crashed} crashed during its first start");
    if let SystemError::NotUp { node, log, .. } = error
        && let log = monitor::log::read_end(log, 0)
        && fatal_report(&log).is_some()
    {
        let message = format!("{cause}, node {node} did not come up");
        return finding_with_log(FindingKind::NotRecovered, &message, &log);
    }
    Finding::new(FindingKind::NotRecovered, format!("{cause}, {error}"))
}
