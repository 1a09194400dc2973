//! Exports traces for ShiViz, which draws them as space-time diagrams (Beschastnikh et al.,
//! "Visualizing Distributed System Executions", TOSEM 2020).
//!
//! The first line of the format is a regular expression with the groups `event`, `host` and
//! `clock`, which parses the rest. The second line is the delimiter between executions, and is
//! empty for a single one. Clocks are JSON objects. ShiViz requires each host's events to be
//! numbered consecutively from 1, as they are in node traces.

use std::fmt::Write;

use serde_json::{Map, Value};

use super::Traces;

/// The regular expression with which ShiViz parses the two lines of each event.
const PATTERN: &str = r"(?<event>.*)\n(?<host>\S*) (?<clock>{.*})";

/// Returns `traces` in ShiViz's input format.
pub fn export(traces: &Traces) -> String {
    let mut text = format!("{PATTERN}\n\n");
    for event in traces.merged() {
        let entry = |(node, count): (_, u64)| (format!("{node}"), Value::from(count));
        let clock: Map<String, Value> = event.clock.iter().map(entry).collect();
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{event}\n{} {}", event.node, Value::Object(clock));
    }
    text
}
