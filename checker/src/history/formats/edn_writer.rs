//! Writes events as EDN in Jepsen's style, one map per line.
//!
//! The names of functions, processes and the steps of transactions become keywords where possible, and
//! all other text becomes strings, as expected by tools that distinguish the two.

use std::io::{self, Write};

use crate::history::event::{Event, Process};
use crate::history::parsing::edn::number_round_trips;
use crate::history::parsing::syntax::MAX_DEPTH;
use crate::history::value::Value;

/// Writes an event as one line.
///
/// A number that EDN cannot represent is written as a string.
pub(crate) fn write_edn(out: &mut impl Write, event: &Event) -> io::Result<()> {
    let values = [Some(&event.value), event.key.as_ref(), event.error.as_ref()];
    // The event's own map counts as one nesting level.
    if values.into_iter().flatten().any(|value| 1 + value.depth() > MAX_DEPTH) {
        return Err(too_deep_error());
    }
    let mut line = Vec::with_capacity(160);
    write!(line, "{{:index {}", event.index)?;
    if let Some(time) = event.time {
        write!(line, ", :time {time}")?;
    }
    line.write_all(b", :process ")?;
    match &event.process {
        Process::Client(number) => write!(line, "{number}")?,
        Process::Named(name) => write_name(&mut line, name)?,
    }
    write!(line, ", :type :{}, :f ", event.kind.as_str())?;
    write_name(&mut line, &event.f)?;
    if let Some(key) = &event.key {
        line.write_all(b", :key ")?;
        write_value(&mut line, key)?;
    }
    line.write_all(b", :value ")?;
    write_steps_or_value(&mut line, &event.value)?;
    if let Some(node) = &event.node {
        line.write_all(b", :node ")?;
        write_string(&mut line, node)?;
    }
    if let Some(error) = &event.error {
        line.write_all(b", :error ")?;
        write_value(&mut line, error)?;
    }
    line.write_all(b"}\n")?;
    out.write_all(&line)
}

/// Returns the error for a value that is nested too deeply to be read back.
pub(crate) fn too_deep_error() -> io::Error {
    let message = format!("a value is nested more than {MAX_DEPTH} deep");
    io::Error::new(io::ErrorKind::InvalidInput, message)
}

/// The steps of the transactions that Elle, Knossos and Jepsen's `kafka` workload check.
const STEP_NAMES: [&str; 11] =
    ["r", "w", "read", "write", "append", "add", "insert", "delete", "rp", "send", "poll"];

/// Writes `value`. If it is a transaction, the name of each step becomes a keyword.
fn write_steps_or_value(out: &mut Vec<u8>, value: &Value) -> io::Result<()> {
    fn step(value: &Value) -> Option<(&str, &[Value])> {
        let (name, arguments) = value.as_list()?.split_first()?;
        Some((name.as_text().filter(|name| STEP_NAMES.contains(name))?, arguments))
    }
    let steps = value.as_list().and_then(|it| it.iter().map(step).collect::<Option<Vec<_>>>());
    let Some(steps) = steps else { return write_value(out, value) };
    out.write_all(b"[")?;
    for (position, (name, arguments)) in steps.into_iter().enumerate() {
        write!(out, "{}[:{name}", if position == 0 { "" } else { " " })?;
        for (position, argument) in arguments.iter().enumerate() {
            out.write_all(b" ")?;
            match (name, position) {
                ("rp", 0) => write_predicate(out, argument)?,
                _ => write_value(out, argument)?,
            }
        }
        out.write_all(b"]")?;
    }
    out.write_all(b"]")
}

/// Writes the predicate of a predicate read, with its name as a keyword.
fn write_predicate(out: &mut Vec<u8>, predicate: &Value) -> io::Result<()> {
    match (predicate.as_text(), predicate.as_list()) {
        (Some("true"), _) => out.write_all(b":true"),
        (_, Some([Value::Text(name), arguments @ ..])) if matches!(&**name, "=" | "mod") => {
            write!(out, "[:{name}")?;
            for argument in arguments {
                out.write_all(b" ")?;
                write_value(out, argument)?;
            }
            out.write_all(b"]")
        }
        _ => write_value(out, predicate),
    }
}

fn write_value(out: &mut Vec<u8>, value: &Value) -> io::Result<()> {
    match value {
        Value::Nil => out.write_all(b"nil"),
        Value::Bool(flag) => write!(out, "{flag}"),
        Value::Int(int) => write!(out, "{int}"),
        Value::Number(spelling) if number_round_trips(spelling) => {
            out.write_all(spelling.as_bytes())
        }
        Value::Number(text) | Value::Text(text) => write_string(out, text),
        Value::List(items) => {
            out.write_all(b"[")?;
            for (position, item) in items.iter().enumerate() {
                out.write_all(if position == 0 { b"" } else { b" " })?;
                write_value(out, item)?;
            }
            out.write_all(b"]")
        }
        Value::Map(pairs) => {
            out.write_all(b"{")?;
            for (position, (key, value)) in pairs.iter().enumerate() {
                out.write_all(if position == 0 { b"" } else { b", " })?;
                write_value(out, key)?;
                out.write_all(b" ")?;
                write_value(out, value)?;
            }
            out.write_all(b"}")
        }
    }
}

/// Writes `name` as a keyword if every EDN parser would accept it, and otherwise as a string.
fn write_name(out: &mut Vec<u8>, name: &str) -> io::Result<()> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.?!*+<>=".contains(&byte);
    let is_keyword = name.bytes().all(is_allowed) && name.starts_with(|c: char| c.is_alphabetic());
    if is_keyword { write!(out, ":{name}") } else { write_string(out, name) }
}

fn write_string(out: &mut Vec<u8>, text: &str) -> io::Result<()> {
    out.write_all(b"\"")?;
    for character in text.chars() {
        match character {
            '"' | '\\' => write!(out, "\\{character}")?,
            '\n' => out.write_all(b"\\n")?,
            '\t' => out.write_all(b"\\t")?,
            '\r' => out.write_all(b"\\r")?,
            control if control.is_control() => write!(out, "\\u{:04x}", u32::from(control))?,
            other => write!(out, "{other}")?,
        }
    }
    out.write_all(b"\"")
}
