//! `rashomon doctor`: which faults this machine can do.

use std::fmt::Write;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use clap::{Args, ValueEnum};

use super::signals::Signals;
use super::system::Chosen;
use super::{complain, heal, print_json, print_text, tell_text};
use crate::doctor::{Diagnosis, apparmor_profile, concerns, examine, find_program, prevents_runs};
use crate::exit::Exit;

/// Try every fault on this machine: which work, and what the others need
#[derive(Debug, Args)]
pub(super) struct DoctorArguments {
    /// Look only for what tests of this system need, its program first
    #[arg(long, value_name = "NAME")]
    store: Option<Chosen>,
    /// Print the findings as JSON on standard output
    #[arg(long)]
    json: bool,
    /// Print an AppArmor profile that allows this binary to create user namespaces, as Ubuntu 24.04 requires
    #[arg(long, conflicts_with_all = ["store", "json"])]
    apparmor_profile: bool,
    /// Where the command runs itself again, to try faults of hosts
    #[arg(long, hide = true, value_enum)]
    inside: Option<Inside>,
}

/// Where the command runs itself again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Inside {
    /// In a sandbox.
    Hosts,
    /// In a sandbox, as root.
    HostsAsRoot,
}

fn print_apparmor_profile() -> Exit {
    match std::env::current_exe() {
        Ok(binary) => {
            print_text(&apparmor_profile(&binary));
            Exit::Valid
        }
        Err(error) => {
            complain(&error, Some("the path of this binary is unknown; is /proc mounted?"));
            Exit::Infrastructure
        }
    }
}

pub(super) fn run(arguments: &DoctorArguments) -> Exit {
    if arguments.apparmor_profile {
        return print_apparmor_profile();
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            complain(&error, None);
            return Exit::Infrastructure;
        }
    };
    match arguments.inside {
        #[cfg(target_os = "linux")]
        Some(inside) => {
            use crate::doctor::Area;
            let area = match inside {
                Inside::Hosts => Area::Hosts,
                Inside::HostsAsRoot => Area::HostsAsRoot,
            };
            print_json(&runtime.block_on(crate::doctor::examine_inside(area)));
            Exit::Valid
        }
        #[cfg(not(target_os = "linux"))]
        Some(_) => Exit::Usage,
        None => diagnose(&runtime, arguments),
    }
}

fn diagnose(runtime: &tokio::runtime::Runtime, arguments: &DoctorArguments) -> Exit {
    heal::after_doctors(|account| tell_text(&format!("left by an earlier run: {account}")));
    let stop = Arc::new(AtomicBool::new(false));
    let signals = match Signals::listen_beside(stop.clone()) {
        Ok(signals) => signals,
        Err(error) => {
            complain(&error, None);
            return Exit::Infrastructure;
        }
    };
    let mut diagnosis = match runtime.block_on(examine(&stop)) {
        Ok(diagnosis) => diagnosis,
        Err(error) => {
            complain(&*error, Some("TMPDIR names the folder for temporary files"));
            return Exit::Infrastructure;
        }
    };
    let mut is_missing = false;
    if let Some(Chosen(system)) = &arguments.store {
        diagnosis.findings.retain(|finding| concerns(&**system, finding.area));
        diagnosis.findings.splice(0..0, find_program(&**system));
        is_missing = diagnosis.findings.iter().any(prevents_runs);
    }
    if arguments.json {
        print_json(&diagnosis);
    } else {
        print_text(&text(&diagnosis, arguments.store.as_ref()));
    }
    let ending = if is_missing { Exit::Infrastructure } else { Exit::Valid };
    signals.exit().unwrap_or(ending)
}

fn text(diagnosis: &Diagnosis, store: Option<&Chosen>) -> String {
    let Diagnosis { system, architecture, kernel, root, complete, findings, .. } = diagnosis;
    let kernel = kernel.as_ref().map(|kernel| format!(" {kernel}")).unwrap_or_default();
    let who = if *root { "root" } else { "an ordinary user" };
    let tried = if *complete { "everything was tried" } else { "stopped before all was tried" };
    let mut text = format!("{system}{kernel} on {architecture}, as {who}; {tried}\n");
    let widest = findings.iter().map(|finding| finding.faults.chars().count()).max().unwrap_or(0);
    let mut area = None;
    for finding in findings {
        if area.replace(finding.area) != Some(finding.area) {
            let _ = write!(text, "\n{}\n", finding.area.title());
        }
        let can = if finding.can { "yes" } else { "no " };
        let _ = writeln!(text, "  {can}  {:widest$}  {}", finding.faults, finding.said);
    }
    let cannot = findings.iter().filter(|finding| !finding.can).count();
    let _ = match cannot {
        0 if !complete => Ok(()),
        0 => match store {
            Some(store) => {
                writeln!(text, "\n{store} can be tested here, with all of these faults.")
            }
            None => writeln!(text, "\nAll of them work here."),
        },
        1 => writeln!(text, "\nOne of them does not work here; what it needs is on its line."),
        _ => {
            writeln!(text, "\n{cannot} of them do not work here; what they need is on their lines.")
        }
    };
    text
}
