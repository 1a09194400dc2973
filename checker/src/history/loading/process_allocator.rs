//! Assigns process numbers to events whose client has a name or is not recorded.
//!
//! Processes in a history are numbered, so each name gets a number, and the history keeps the name
//! for reports. If no event has a process, a completion is paired with the only pending operation
//! of the same function; several candidates are an error. Each such operation gets its own process,
//! so no session order is implied.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::history::event::{Event, EventType, Process};
use crate::history::value::Value;

/// Allocates process numbers for the clients of a recording.
#[derive(Debug, Default)]
pub(crate) struct ProcessAllocator {
    /// Current process number of each named client.
    numbers: FxHashMap<String, u64>,
    /// Next unused process number.
    next: u64,
    /// Client names, by process number.
    pub(crate) names: FxHashMap<u64, Arc<str>>,
    /// Pending operations that were recorded without a process.
    pending: Vec<PendingInvocation>,
}

/// An invocation without a recorded process that awaits its completion.
#[derive(Debug)]
struct PendingInvocation {
    process: u64,
    f: Arc<str>,
    key: Option<Value>,
    line: u32,
}

impl ProcessAllocator {
    /// Creates an allocator whose new numbers start after the largest number in `processes`.
    pub(crate) fn starting_after(processes: impl Iterator<Item = Value>) -> Self {
        let last = processes.filter_map(|process| parse_process_number(&process)).max();
        ProcessAllocator {
            next: last.map_or(0, |last| last.saturating_add(1)),
            ..ProcessAllocator::default()
        }
    }

    /// Returns the process number for `client`, allocating one for a new name. `nemesis` is
    /// returned unchanged.
    pub(crate) fn process_for_client(&mut self, client: &Value) -> Value {
        match client.as_text() {
            Some("nemesis") | None => client.clone(),
            Some(name) => {
                match parse_process_number(client).or_else(|| self.numbers.get(name).copied()) {
                    Some(number) => process_value(number),
                    None => {
                        let number = self.allocate_process();
                        self.numbers.insert(name.to_owned(), number);
                        self.names.insert(number, Arc::from(name));
                        process_value(number)
                    }
                }
            }
        }
    }

    /// Allocates an unused process number.
    pub(crate) fn allocate_process(&mut self) -> u64 {
        self.next += 1;
        self.next - 1
    }

    /// Allocates another process number for the same client as the process `client`, and gives it
    /// that client's name.
    pub(crate) fn allocate_another_process(&mut self, client: u64) -> u64 {
        let process = self.allocate_process();
        if let Some(name) = self.names.get(&client).cloned() {
            self.names.insert(process, name);
        }
        process
    }

    /// Retires the process of a named client after an indeterminate operation. The client's next
    /// operation gets a new number.
    pub(crate) fn retire_process(&mut self, client: &Value) {
        if let Some(name) = client.as_text() {
            self.numbers.remove(name);
        }
    }

    /// Infers the process of an event that has no `process` field.
    pub(crate) fn infer_process(&mut self, event: &Event) -> Result<Process, String> {
        if event.kind == EventType::Invoke {
            let (process, line) = (self.allocate_process(), event.line);
            let (f, key) = (Arc::clone(&event.f), event.key.clone());
            self.pending.push(PendingInvocation { process, f, key, line });
            return Ok(Process::Client(process));
        }
        let matches_event = |operation: &PendingInvocation| {
            operation.f == event.f && (event.key.is_none() || operation.key == event.key)
        };
        let mut candidates = self.pending.iter().enumerate().filter(|(_, it)| matches_event(it));
        match (candidates.next(), candidates.next()) {
            (Some((index, _)), None) => {
                Ok(Process::Client(self.pending.swap_remove(index).process))
            }
            (Some((_, one)), Some((_, other))) => Err(format!(
                "the completion has no process, and two `{}` operations are pending (lines {} and \
                 {}); record the client as `process`, or specify the field that identifies \
                 it, as in --map process=client",
                event.f, one.line, other.line
            )),
            (None, _) => {
                Err(format!("the event completes a `{}` operation, but none is pending", event.f))
            }
        }
    }
}

/// Parses a process number from an integer or a numeric string.
fn parse_process_number(client: &Value) -> Option<u64> {
    match client {
        Value::Int(number) => u64::try_from(*number).ok(),
        _ => client.as_text()?.parse().ok(),
    }
}

fn process_value(number: u64) -> Value {
    i64::try_from(number).map_or_else(|_| Value::Number(number.to_string().into()), Value::Int)
}

#[cfg(test)]
mod tests {
    use crate::history::{History, Loaded, Mapping, ReadOptions, load_mapped, load_reader};

    fn load_text(text: &str, map: Option<&str>) -> Result<Loaded, String> {
        let options = ReadOptions::default();
        let loaded = match map {
            None => load_reader(text.as_bytes(), "history", options),
            Some(map) => {
                let map: Mapping = map.parse().expect("a mapping");
                load_mapped(text.as_bytes(), "history", options, &map)
            }
        };
        loaded.map_err(|error| error.to_string())
    }

    fn client_names(history: &History) -> Vec<String> {
        history.operations().map(|operation| operation.client()).collect()
    }

    #[test]
    fn named_clients_keep_their_names_and_get_unused_numbers() {
        let events = |clients: [&str; 5]| -> String {
            let types = ["invoke", "info", "invoke", "ok", "invoke"];
            let event = |(client, kind): (&str, &str)| {
                format!("{{\"client\":{client},\"type\":\"{kind}\",\"f\":\"read\"}}\n")
            };
            clients.into_iter().zip(types).map(event).collect()
        };
        let text = events(["\"ann\"", "\"ann\"", "\"0\"", "\"0\"", "\"ann\""]);
        let history = load_text(&text, Some("process=client")).expect("a history").history;
        assert_eq!(client_names(&history), ["ann", "process 0", "ann"]);
        let mut processes: Vec<u64> = history.operations().map(|it| it.process()).collect();
        processes.sort_unstable();
        assert_eq!(processes, [0, 1, 2]);
    }

    #[test]
    fn events_without_a_process_are_paired_if_unambiguous() {
        let edn = "{:type :invoke :f :read} {:type :invoke :f :write :value 1} \
                   {:type :ok :f :write :value 1} {:type :ok :f :read :value 1}";
        let loaded = load_text(edn, None).expect("a history");
        assert_eq!((loaded.history.len(), loaded.warnings.len()), (2, 1));
        let json = "{\"type\":\"invoke\",\"f\":\"read\"}\n{\"type\":\"invoke\",\"f\":\"read\"}\n\
                    {\"type\":\"ok\",\"f\":\"read\",\"value\":1}\n";
        let error = load_text(json, None).unwrap_err();
        assert!(error.contains("history:3") && error.contains("(lines 1 and 2)"), "{error}");
        let error = load_text("{\"type\":\"ok\",\"f\":\"invoke\"}", None).unwrap_err();
        assert!(error.contains("none is pending"), "{error}");
    }

    /// If only some events lack a `process` field, the field was probably forgotten, so the reader
    /// must not guess it.
    #[test]
    fn one_event_without_a_process_among_others_is_an_error() {
        let text = "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n{\"type\":\"ok\",\"f\":\"read\"}\n";
        for map in [None, Some("process=process")] {
            let error = load_text(text, map).unwrap_err();
            assert!(error.contains("history:2") && error.contains("no `process` field"), "{error}");
        }
    }
}
