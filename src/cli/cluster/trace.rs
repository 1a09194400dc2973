//! `rashomon trace`: verifies, merges and queries node traces, which are the nodes' event logs with
//! vector clocks.

use std::path::PathBuf;

use anyhow::{Context, anyhow};
use clap::Args;
use rashomon_builtin::trace::verify::{Verified, VerifyError, verify};
use rashomon_builtin::trace::{EventId, Order, Traces, order, shiviz};
use rashomon_campaign::internal::output::OutputKind;
use rashomon_stores::internal::observe::trace::{Event, Kind};

use crate::cli::{fail, print};
use crate::exit::Exit;

/// Merge the nodes' event traces, verify their vector clocks, and compare events
#[derive(Debug, Args)]
pub(crate) struct TraceArguments {
    /// Node trace files, directories that contain them, or the directory of a run recorded with
    /// --trace-nodes
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Print which of two events happened first. n1:57 means the 57th event of node n1
    #[arg(long, num_args = 2, value_names = ["EVENT", "EVENT"])]
    order: Vec<EventId>,
    /// Print the events of all nodes in a causally consistent order
    #[arg(long)]
    merge: bool,
    /// Export the traces to this file in ShiViz format
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    shiviz: Option<PathBuf>,
}

pub(crate) fn run(arguments: &TraceArguments) -> Exit {
    let traces = match Traces::read(&arguments.files) {
        Ok(traces) => traces,
        Err(error) => return fail(Exit::Usage, &error),
    };
    for file in &traces.cut_off {
        print_stderr!("{}: ignoring the last line, which is truncated", file.display());
    }
    let verified = match verify(&traces) {
        Ok(verified) => verified,
        Err(VerifyError::Trace(error)) => return fail(Exit::Usage, &error),
        Err(wrong) => return fail(Exit::Violation, &wrong),
    };
    match write_requested_output(&traces, verified, arguments) {
        Ok(()) => Exit::Valid,
        Err(error) => fail(Exit::Usage, &*error),
    }
}

fn write_requested_output(
    traces: &Traces,
    verified: Verified,
    arguments: &TraceArguments,
) -> anyhow::Result<()> {
    if let Some(out) = &arguments.shiviz {
        let written = OutputKind::Shiviz.write(out, shiviz::export(traces));
        written.map_err(|error| anyhow!("cannot write {}: {error}", out.display()))?;
    }
    if arguments.merge {
        let lines = traces.merged().into_iter().map(|event| format_event(event) + "\n");
        print(lines.collect::<String>());
    }
    if let [one, other] = arguments.order[..] {
        let find = |name| traces.get(name).with_context(|| format!("unknown event {name}"));
        let (one, other) = (find(one)?, find(other)?);
        let relation = match order(one, other) {
            Order::Same => "they are the same event",
            Order::Before => "the first happened before the second",
            Order::After => "the second happened before the first",
            Order::Concurrent => "they are concurrent: neither could have influenced the other",
        };
        print(format!("{}\n{}\n{relation}\n", format_event(one), format_event(other)));
    } else if !arguments.merge {
        print(format_summary(traces, verified));
    }
    Ok(())
}

fn format_event(event: &Event) -> String {
    format!("{:<9} {event}   [{}]", EventId::of(event).to_string(), event.clock)
}

fn format_summary(traces: &Traces, verified: Verified) -> String {
    let mut text =
        format!("{:<5} {:>8} {:>7} {:>9} {:>9}\n", "node", "events", "starts", "sent", "received");
    for (node, events) in traces.nodes() {
        let count =
            |wanted: fn(&Kind) -> bool| events.iter().filter(|event| wanted(&event.kind)).count();
        let starts = count(|kind| matches!(kind, Kind::Start));
        let sent = count(|kind| matches!(kind, Kind::Send { .. }));
        let received = count(|kind| matches!(kind, Kind::Receive { .. }));
        text += &format!(
            "{:<5} {:>8} {starts:>7} {sent:>9} {received:>9}\n",
            node.to_string(),
            events.len()
        );
    }
    let Verified { events, sent, received, believed } = verified;
    text += &format!(
        "\nThe clocks of all {events} events are right: {sent} messages sent, {received} received.\n"
    );
    if believed > 0 {
        text += &format!(
            "{believed} more received messages are unverified: the sender's trace is missing.\n"
        );
    }
    text
}
