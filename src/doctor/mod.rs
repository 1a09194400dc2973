//! Determines which faults work on this machine by trying each one, and reports what the others
//! require.
//!
//! The probes only affect processes, namespaces and files created for them. These are removed at
//! the end, even after a signal. If the process is killed, `rashomon heal` removes them using the
//! journal in the scratch directory.

#[cfg(target_os = "linux")]
mod clock_probes;
#[cfg(target_os = "linux")]
mod disk_probes;
#[cfg(target_os = "linux")]
pub(crate) mod network_probes;
mod process_probes;
pub(crate) mod scratch_dir;
pub(crate) mod user_namespaces;

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::anyhow;
use rashomon_harness::system::System;
use rashomon_nemesis::internal::os::tool::Tool;
use serde::{Deserialize, Serialize};

use scratch_dir::ScratchDir;

/// The label of the report about what only namespaces allow. It is present only if they are missing.
pub(crate) const MOUNTS: &str = "images, Compose files, host names";

/// The result of trying a fault: a description of the observed effect, or the failure.
pub(crate) type ProbeResult = anyhow::Result<String>;

/// A group of faults that share a target and an injection mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Area {
    /// The binary that a store's nodes run.
    Program,
    /// Network faults for built-in stores, injected by TCP proxies.
    Links,
    /// Process faults for any store.
    Processes,
    /// Clock and disk faults for built-in stores.
    Nodes,
    /// Network faults for any store, in an unprivileged sandbox. Each node has a network namespace,
    /// or else a loopback address.
    Hosts,
    /// Like [`Area::Hosts`], but with root privileges.
    HostsAsRoot,
    /// Clock faults for any store.
    Clocks,
    /// Disk faults for any store.
    Disks,
}

impl Area {
    /// Returns the heading under which `rashomon doctor` lists this group of faults.
    pub(crate) fn title(self) -> &'static str {
        match self {
            Area::Program => "node binary",
            Area::Links => "network faults for built-in stores (TCP proxies)",
            Area::Processes => "process faults for any store",
            Area::Nodes => "clock and disk faults for built-in stores",
            Area::Hosts => "network faults for any store (without root)",
            Area::HostsAsRoot => "network faults for any store (network namespaces, as root)",
            Area::Clocks => "clock faults for any store",
            Area::Disks => "faults of real disks (`power-loss` works without them)",
        }
    }
}

/// The result of probing one fault, or a group of related faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProbeReport {
    /// The group that the faults belong to.
    pub area: Area,
    /// The verbs of the faults.
    pub faults: String,
    /// Whether the faults work.
    pub can: bool,
    /// The observed effect, or the error and the missing requirement.
    pub said: String,
}

/// The results of all probes on one machine.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Diagnosis {
    /// Schema version of the JSON output.
    pub schema: u32,
    /// The operating system.
    pub system: &'static str,
    /// The CPU architecture.
    pub architecture: &'static str,
    /// The kernel release, on Linux.
    pub kernel: Option<String>,
    /// Whether the probes ran as root.
    pub root: bool,
    /// Whether all probes ran. `false` if a signal interrupted them.
    pub complete: bool,
    /// One result per fault, or per group of faults with the same mechanism.
    #[serde(rename = "findings")]
    pub reports: Vec<ProbeReport>,
}

impl ProbeReport {
    pub(crate) fn of(area: Area, faults: &str, probe: ProbeResult) -> Self {
        let (can, said) = match probe {
            Ok(said) => (true, said),
            Err(error) => (false, error.to_string()),
        };
        ProbeReport { area, faults: faults.to_owned(), can, said }
    }
}

/// Runs all probes, or stops early when `stop` is set. Everything created for the probes is removed
/// before this returns. Must be called on a multi-threaded tokio runtime with I/O and time enabled.
///
/// # Errors
/// Fails if the scratch directory cannot be created.
pub(crate) async fn examine(stop: &AtomicBool) -> anyhow::Result<Diagnosis> {
    let scratch = ScratchDir::create()?;
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").ok();
    #[cfg(unix)]
    let root = rustix::process::geteuid().is_root();
    #[cfg(not(unix))]
    let root = false;
    let mut reports = process_probes::run_probes(scratch.journal()).await;
    reports.extend(run_linux_probes(root, &scratch, stop).await);
    let kernel = kernel.map(|release| release.trim().to_owned());
    let (system, architecture) = (std::env::consts::OS, std::env::consts::ARCH);
    let complete = !stop.load(Ordering::Relaxed);
    Ok(Diagnosis { schema: 1, system, architecture, kernel, root, complete, reports })
}

#[cfg(target_os = "linux")]
async fn run_linux_probes(root: bool, scratch: &ScratchDir, stop: &AtomicBool) -> Vec<ProbeReport> {
    let mut reports = network_probes::run_probes(root, scratch.journal(), stop).await;
    if !stop.load(Ordering::Relaxed) {
        reports.extend(clock_probes::run_probes(scratch.journal()).await);
        reports.extend(disk_probes::run_probes(scratch).await);
    }
    reports
}

#[cfg(not(target_os = "linux"))]
async fn run_linux_probes(
    _root: bool,
    _scratch: &ScratchDir,
    _stop: &AtomicBool,
) -> Vec<ProbeReport> {
    let areas = [Area::Hosts, Area::HostsAsRoot, Area::Clocks, Area::Disks];
    let linux = |area| ProbeReport::of(area, "all", Err(anyhow!("needs Linux")));
    areas.map(linux).into()
}

/// Runs the probes that need a sandbox. `rashomon doctor` calls this after re-executing itself in
/// one.
#[cfg(target_os = "linux")]
pub(crate) async fn examine_inside(area: Area) -> Vec<ProbeReport> {
    network_probes::probe_all(area).await
}

/// Returns `true` if testing `system` uses the group of faults `area`.
pub(crate) fn is_relevant(system: &dyn System, area: Area) -> bool {
    match area {
        Area::Program => true,
        Area::Processes | Area::Clocks | Area::Hosts => system.properties().needs_hosts(),
        Area::Links | Area::Nodes => !system.properties().needs_hosts(),
        // No store requires these fault groups. They matter only to users who write their own tests
        // of external binaries.
        Area::HostsAsRoot | Area::Disks => false,
    }
}

/// Returns `true` if `report` means that no node can start, rather than that one fault is
/// unavailable.
pub(crate) fn prevents_runs(report: &ProbeReport) -> bool {
    let is_about_all_hosts = report.area == Area::Hosts && report.faults == "all";
    !report.can && (report.area == Area::Program || is_about_all_hosts)
}

/// Checks that the binary of `system` is installed, and reports its version. Returns `None` if the
/// store has no binary of its own, and lacks no program.
pub(crate) fn find_program(system: &dyn System) -> Option<ProbeReport> {
    let requirements = system.requirements();
    let probe = match requirements.program {
        Ok(None) => Err(anyhow!(Tool::installation_advice(&requirements.missing_programs)?)),
        Ok(Some(program)) => Ok(format!("{}{}", program.display(), version_suffix(&program))),
        Err(error) => Err(error.into()),
    };
    Some(ProbeReport::of(Area::Program, &system.name(), probe))
}

/// Returns `", "` followed by the first line of `program --version`, or an empty string.
fn version_suffix(program: &Path) -> String {
    let output = Command::new(program).arg("--version").stdin(Stdio::null()).output();
    let output = output.map(|it| it.stdout).unwrap_or_default();
    let output = String::from_utf8_lossy(&output);
    output.lines().next().map_or(String::new(), |line| format!(", {line}"))
}
