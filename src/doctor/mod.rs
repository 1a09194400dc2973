//! Which faults this machine can do, found out by trying each of them, and what the others need.
//!
//! Nothing that runs on the machine already is touched. What is broken are processes, namespaces and
//! files made for the purpose; they are removed at the end, also after a signal. If the doctor is killed,
//! `rashomon heal` removes them by the journal in its folder.

#[cfg(target_os = "linux")]
mod disks;
mod folder;
#[cfg(target_os = "linux")]
mod hosts;
mod namespaces;
mod nodes;
#[cfg(target_os = "linux")]
mod programs;

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use folder::Folder;
use rashomon_harness::system::System;
use serde::{Deserialize, Serialize};

pub(crate) use folder::heal_left;
pub(crate) use namespaces::{apparmor_profile, sandbox_obstacle};

/// Why a fault does not work.
pub(crate) type Failure = Box<dyn std::error::Error + Send + Sync>;

/// What was observed when a fault was tried.
pub(crate) type Trial = Result<String, Failure>;

/// What has the fault, and how it is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Area {
    /// The program that the nodes of a system run.
    Program,
    /// Links between nodes of built-in stores, which are proxies.
    Links,
    /// Processes of any program.
    Processes,
    /// Clocks and disks of nodes of built-in stores.
    Nodes,
    /// A network for each node, in a sandbox without root.
    Hosts,
    /// The same as root.
    HostsAsRoot,
    /// Clocks of any program.
    Clocks,
    /// Disks of any program.
    Disks,
}

impl Area {
    /// What it is about, for people.
    pub fn title(self) -> &'static str {
        match self {
            Area::Program => "the program of the nodes",
            Area::Links => "links of built-in stores, by proxies",
            Area::Processes => "processes of any program",
            Area::Nodes => "clocks and disks of built-in stores",
            Area::Hosts => "links of any program, by a network for each node, without root",
            Area::HostsAsRoot => "links of any program, by a network for each node, as root",
            Area::Clocks => "clocks of any program",
            Area::Disks => "disks of any program",
        }
    }
}

/// Whether some faults work on this machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// What has the faults.
    pub area: Area,
    /// The faults, as they are called in schedules if they can be there.
    pub faults: String,
    /// Whether they worked.
    pub can: bool,
    /// What was observed, or what went wrong and what is needed.
    pub said: String,
}

/// What was found on a machine.
#[derive(Clone, Debug, Serialize)]
pub struct Diagnosis {
    /// The version of this form.
    pub schema: u32,
    /// The operating system.
    pub system: &'static str,
    /// The processor's architecture.
    pub architecture: &'static str,
    /// The release of the kernel, on Linux.
    pub kernel: Option<String>,
    /// Whether everything was tried as root.
    pub root: bool,
    /// Whether everything was tried: a signal may have come before.
    pub complete: bool,
    /// One for each fault, or for several that work alike.
    pub findings: Vec<Finding>,
}

impl Finding {
    pub(crate) fn of(area: Area, faults: &str, trial: Trial) -> Self {
        let (can, said) = match trial {
            Ok(said) => (true, said),
            Err(error) => (false, error.to_string()),
        };
        Finding { area, faults: faults.to_owned(), can, said }
    }
}

/// Tries everything, or what there is time for until `stop` is set. When it returns, everything that it
/// made is removed. Must be called within a tokio runtime of several threads with I/O and time enabled.
///
/// # Errors
/// When there is no room for temporary files.
pub async fn examine(stop: &AtomicBool) -> Result<Diagnosis, Failure> {
    let folder = Folder::create()?;
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").ok();
    #[cfg(unix)]
    let root = rustix::process::geteuid().is_root();
    #[cfg(not(unix))]
    let root = false;
    let mut findings = nodes::findings(folder.leases()).await;
    findings.extend(beyond(root, &folder, stop).await);
    let kernel = kernel.map(|release| release.trim().to_owned());
    let (system, architecture) = (std::env::consts::OS, std::env::consts::ARCH);
    let complete = !stop.load(Ordering::Relaxed);
    Ok(Diagnosis { schema: 1, system, architecture, kernel, root, complete, findings })
}

#[cfg(target_os = "linux")]
async fn beyond(root: bool, folder: &Folder, stop: &AtomicBool) -> Vec<Finding> {
    let mut findings = hosts::findings(root, folder.leases(), stop).await;
    if !stop.load(Ordering::Relaxed) {
        findings.extend(programs::findings(folder.leases()).await);
        findings.extend(disks::findings(folder).await);
    }
    findings
}

#[cfg(not(target_os = "linux"))]
async fn beyond(_root: bool, _folder: &Folder, _stop: &AtomicBool) -> Vec<Finding> {
    let areas = [Area::Hosts, Area::HostsAsRoot, Area::Clocks, Area::Disks];
    let linux = |area| Finding::of(area, "all", Err("only Linux has what it takes".into()));
    areas.map(linux).into()
}

/// What is only found out inside a sandbox: `rashomon doctor` runs itself there.
#[cfg(target_os = "linux")]
pub async fn examine_inside(area: Area) -> Vec<Finding> {
    hosts::trials(area).await
}

/// Which parts of a diagnosis concern a system.
pub fn concerns(system: &dyn System, area: Area) -> bool {
    match area {
        Area::Program => true,
        Area::Processes | Area::Clocks | Area::Hosts => system.needs_hosts(),
        Area::Links | Area::Nodes => !system.needs_hosts(),
        // They are for programs in tests of one's own.
        Area::HostsAsRoot | Area::Disks => false,
    }
}

/// Whether a finding means that no node of a system can be started, as opposed to one fault being unavailable.
pub(crate) fn prevents_runs(finding: &Finding) -> bool {
    let is_about_all_hosts = finding.area == Area::Hosts && finding.faults == "all";
    !finding.can && (finding.area == Area::Program || is_about_all_hosts)
}

/// Whether the program of a system is installed, and its version; `None` if it needs none.
pub fn find_program(system: &dyn System) -> Option<Finding> {
    let trial = match system.program() {
        Ok(None) => return None,
        Ok(Some(program)) => Ok(format!("{}{}", program.display(), version(&program))),
        Err(error) => Err(error.into()),
    };
    Some(Finding::of(Area::Program, &system.name(), trial))
}

/// What a program says of its version, behind a comma.
fn version(program: &Path) -> String {
    let said = Command::new(program).arg("--version").stdin(Stdio::null()).output();
    let said = said.map(|output| output.stdout).unwrap_or_default();
    let said = String::from_utf8_lossy(&said);
    said.lines().next().map_or(String::new(), |line| format!(", {line}"))
}

/// An error with this text.
#[cfg(target_os = "linux")]
pub(crate) fn wrong<T>(words: impl Into<String>) -> Result<T, Failure> {
    Err(words.into().into())
}
