//! `rashomon doctor`: reports which faults can be injected on this machine.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use clap::{Args, ValueEnum};
use rashomon_report::internal::document::styled::Styled;
use rashomon_report::internal::document::terminal::to_styled;
use rashomon_report::internal::document::{Block, Row};

use super::heal;
use crate::cli::shared::signals::Signals;
use crate::cli::shared::system::SelectedStore;
use crate::cli::{fail, look, print, print_error, print_json, write_stderr};
use crate::doctor::user_namespaces::apparmor_profile;
use crate::doctor::{
    Diagnosis, MOUNTS, ProbeReport, examine, find_program, is_relevant, prevents_runs,
};
use crate::exit::Exit;

/// Width of the column of faults, in characters. A longer list gets a line of its own.
const MAX_LABEL_WIDTH: usize = 42;

/// Test which faults work on this machine, and show what is missing
#[derive(Debug, Args)]
pub(crate) struct DoctorArguments {
    /// The same as --store
    #[arg(value_name = "STORE", conflicts_with = "store")]
    store_argument: Option<SelectedStore>,
    /// Report only what testing this store needs, including whether its binary is installed
    #[arg(long, value_name = "NAME")]
    store: Option<SelectedStore>,
    /// Print the results as JSON on standard output
    #[arg(long)]
    json: bool,
    /// Print an AppArmor profile that allows this binary to create user namespaces, as Ubuntu 24.04
    /// requires
    #[arg(long, conflicts_with_all = ["store", "store_argument", "json"])]
    apparmor_profile: bool,
    /// Internal: run the network fault probes inside the sandbox
    #[arg(long, hide = true, value_enum)]
    inside: Option<SandboxKind>,
}

impl DoctorArguments {
    fn store(&self) -> Option<&SelectedStore> {
        self.store_argument.as_ref().or(self.store.as_ref())
    }
}

/// The kind of sandbox in which `rashomon doctor` re-executes itself to test network faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum SandboxKind {
    /// An unprivileged sandbox.
    Hosts,
    /// A sandbox with root privileges.
    HostsAsRoot,
}

fn print_apparmor_profile() -> Exit {
    match std::env::current_exe() {
        Ok(binary) => {
            print(apparmor_profile(&binary));
            Exit::Valid
        }
        Err(error) => {
            print_error(&error, Some("the path of this binary is unknown; is /proc mounted?"));
            Exit::Infrastructure
        }
    }
}

pub(crate) fn run(arguments: &DoctorArguments) -> Exit {
    if arguments.apparmor_profile {
        return print_apparmor_profile();
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => return fail(Exit::Infrastructure, &error),
    };
    match arguments.inside {
        #[cfg(target_os = "linux")]
        Some(inside) => {
            use crate::doctor::Area;
            let area = match inside {
                SandboxKind::Hosts => Area::Hosts,
                SandboxKind::HostsAsRoot => Area::HostsAsRoot,
            };
            print_json(&runtime.block_on(crate::doctor::examine_inside(area)));
            Exit::Valid
        }
        #[cfg(not(target_os = "linux"))]
        Some(_) => Exit::Usage,
        None => run_probes(&runtime, arguments),
    }
}

fn run_probes(runtime: &tokio::runtime::Runtime, arguments: &DoctorArguments) -> Exit {
    heal::clean_up_doctor_leftovers(|actions| {
        write_stderr(format!("cleaning up after an earlier run: {actions}"));
    });
    let stop = Arc::new(AtomicBool::new(false));
    let signals = match Signals::listen_on_thread(stop.clone()) {
        Ok(signals) => signals,
        Err(error) => return fail(Exit::Infrastructure, &error),
    };
    let mut diagnosis = match runtime.block_on(examine(&stop)) {
        Ok(diagnosis) => diagnosis,
        Err(error) => {
            print_error(&*error, Some("set TMPDIR to a writable directory for temporary files"));
            return Exit::Infrastructure;
        }
    };
    let mut is_missing = false;
    if let Some(SelectedStore(system, _)) = arguments.store() {
        diagnosis.reports.retain(|report| is_relevant(&**system, report.area));
        diagnosis.reports.splice(0..0, find_program(&**system));
        let lacks_mounts = |report: &ProbeReport| report.faults == MOUNTS;
        match system.requirements().why_needs_namespaces {
            Some(_) => is_missing = diagnosis.reports.iter().any(lacks_mounts),
            None => diagnosis.reports.retain(|report| !lacks_mounts(report)),
        }
        is_missing |= diagnosis.reports.iter().any(prevents_runs);
    }
    if arguments.json {
        print_json(&diagnosis);
    } else {
        print(format_diagnosis(&diagnosis, arguments.store()));
    }
    let result = if is_missing { Exit::Infrastructure } else { Exit::Valid };
    signals.exit().unwrap_or(result)
}

fn format_diagnosis(diagnosis: &Diagnosis, store: Option<&SelectedStore>) -> Styled {
    let Diagnosis { system, architecture, kernel, root, complete, reports, .. } = diagnosis;
    let kernel = kernel.as_ref().map(|kernel| format!(" {kernel}")).unwrap_or_default();
    let user = if *root { "root" } else { "an ordinary user" };
    let tried = if *complete {
        "all faults were tried"
    } else {
        "interrupted before all faults were tried"
    };
    let mut blocks =
        vec![Block::line(format!("{system}{kernel} on {architecture}, as {user}; {tried}"))];
    for area in reports.chunk_by(|one, next| one.area == next.area) {
        let labels = area.iter().map(|report| {
            format!("  {}  {} ", if report.can { "yes" } else { "no " }, report.faults)
        });
        let widths = labels.clone().map(|label| label.len() + 1);
        let label_width = widths.max().unwrap_or(0).min(MAX_LABEL_WIDTH);
        blocks.extend([Block::Gap, Block::line(area[0].area.title())]);
        for (mut label, report) in labels.zip(area) {
            if label.len() >= label_width {
                blocks.push(Block::line(std::mem::take(&mut label).trim_end()));
            }
            blocks.push(Block::Rows { rows: vec![Row::text(label, &report.said)], label_width });
        }
    }
    let failed = reports.iter().filter(|report| !report.can).count();
    let conclusion = match (failed, store) {
        (0, _) if !complete => return to_styled(&blocks, &look()),
        (0, Some(store)) => {
            format!("{store} can be tested on this machine with all the faults listed above.")
        }
        (0, None) => "All faults work on this machine.".to_owned(),
        (1, _) => "1 probe failed; the line marked \"no\" shows what is missing.".to_owned(),
        _ => format!("{failed} probes failed; the lines marked \"no\" show what is missing."),
    };
    blocks.extend([Block::Gap, Block::line(conclusion)]);
    to_styled(&blocks, &look())
}
