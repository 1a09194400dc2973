//! `rashomon snapshot`: captures the state of every node of a live cluster, and the messages in
//! flight.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use rashomon_nemesis::internal::language::duration::parse_duration;
use rashomon_stores::internal::node::snapshot::{InFlightMessage, PartBody};
use rashomon_stores::internal::observe::cut::Cut;
use rashomon_stores::replica::{NodeId, Role, Status};
use rashomon_systems::internal::builtin::snapshot::{
    SnapshotError, addresses, converged, missing_members, take,
};
use serde::Serialize;

use crate::cli::{print, print_error, print_json};
use crate::exit::Exit;

/// Take a consistent snapshot of a running cluster's nodes and in-flight messages
#[derive(Debug, Args)]
pub(crate) struct SnapshotArguments {
    /// Directory of a run in progress, such as runs/latest, or the base URLs of the nodes
    #[arg(required = true, value_name = "RUN|URL")]
    cluster: Vec<String>,
    /// Time to wait for a complete snapshot
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse_duration)]
    timeout: Duration,
    /// Print the snapshot as JSON on standard output
    #[arg(long, help_heading = "Output")]
    json: bool,
}

/// The `--json` output.
#[derive(Serialize)]
struct SnapshotJsonOutput<'a> {
    schema: u32,
    snapshot: u64,
    /// Whether all nodes have the same state and no in-flight message would change it. `None` for
    /// stores with a leader.
    converged: Option<bool>,
    on_its_way: usize,
    missing: u64,
    left_out: &'a BTreeSet<NodeId>,
    nodes: Vec<&'a PartBody>,
}

pub(crate) fn run(arguments: &SnapshotArguments) -> Exit {
    let result = addresses(&arguments.cluster).and_then(|urls| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(SnapshotError::Runtime)?;
        runtime.block_on(take(&urls, arguments.timeout))
    });
    let cut = match result {
        Ok(cut) => cut,
        Err(error) => {
            print_error(&error, None);
            return match error {
                SnapshotError::NoRun(_) | SnapshotError::Twice(_) => Exit::Usage,
                SnapshotError::Incomplete { .. } => Exit::Unknown,
                _ => Exit::Infrastructure,
            };
        }
    };
    let left_out = missing_members(&cut);
    for node in &left_out {
        print_stderr!("{node} is left out of the snapshot: no node responded with that ID");
    }
    if arguments.json {
        print_json(&SnapshotJsonOutput {
            schema: 1,
            snapshot: cut.snapshot,
            converged: converged(&cut),
            on_its_way: cut.in_flight().count(),
            missing: cut.missing(),
            left_out: &left_out,
            nodes: cut.parts.values().collect(),
        });
    } else {
        print(format_snapshot(&cut));
    }
    Exit::Valid
}

fn format_snapshot(cut: &Cut<Status, InFlightMessage>) -> String {
    let mut text = format!("snapshot {} of {} nodes\n\n", cut.snapshot, cut.parts.len());
    text += "node   starts  role       term  committed  applied  digest\n";
    for (node, part) in &cut.parts {
        let Status { role, term, commit_index, applied_index, digest, .. } = part.state;
        let role = match role {
            Role::Leader => "leader",
            Role::Follower => "follower",
            Role::Candidate => "candidate",
            Role::Peer => "peer",
        };
        text += &format!(
            "{:<5}  {:>6}  {role:<9}  {term:>4}  {commit_index:>9}  {applied_index:>7}  {digest:016x}\n",
            node.to_string(),
            part.incarnation,
        );
    }
    text += &format!("\nin flight: {} messages", cut.in_flight().count());
    text += &match cut.missing() {
        0 => "\n".to_owned(),
        missing => format!("; {missing} more were sent but are lost or delayed\n"),
    };
    for (from, to, message) in cut.in_flight() {
        let changes = if message.changes == Some(true) {
            "  (would change the receiver's state)"
        } else {
            ""
        };
        let about = message.key.as_ref().map_or(String::new(), |key| format!(" of {key}"));
        text += &format!("  {from} -> {to}  {}{about}{changes}\n", message.kind);
    }
    text += match converged(cut) {
        None => "",
        Some(true) => {
            "\nAll nodes have the same state, and no message in flight would change it.\n"
        }
        Some(false) => "\nThe nodes have not converged.\n",
    };
    text
}
