//! Assigns process numbers to clients that have a name, that are not recorded, or that need several.
//!
//! Processes in a history are numbered, so each name gets a number, and the history keeps the name
//! for reports. A process has one operation at a time, and ends with an indeterminate one. A client
//! that breaks these rules is split into several processes, which share its name.
//!
//! If no event has a process, a completion is paired with the only pending operation of the same
//! function; several candidates are an error. Each such operation gets its own process, so no
//! session order is implied.
//!
//! A client that is split still owns its locks.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::common::text::one_line;
use crate::history::event::EventType;
use crate::history::rows::batch::{EventRow, InternedProcess};
use crate::history::value::intern::{NameId, NameTable, ValueId};

/// The reason why a client needs another process.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SplitCause {
    Overlap,
    UnknownOrder,
    Indeterminate,
}

#[derive(Clone, Copy, Debug)]
struct Split {
    client: u64,
    line: u32,
    cause: SplitCause,
}

/// Allocates process numbers for the clients of a recording.
#[derive(Debug, Default)]
pub(crate) struct ProcessAllocator {
    /// The first process number of each named client.
    numbers: FxHashMap<NameId, u64>,
    /// Next unused process number.
    next: u64,
    /// Client names, by process number.
    pub(crate) names: FxHashMap<u64, Arc<str>>,
    /// Pending operations that were recorded without a process.
    pending: Vec<EventRow>,
    splits: usize,
    first_split: Option<Split>,
}

impl ProcessAllocator {
    /// Records that the file uses the number `process`. This must precede every allocation.
    pub(crate) fn reserve(&mut self, process: u64) {
        self.next = self.next.max(process.saturating_add(1));
    }

    /// Allocates an unused process number.
    pub(crate) fn allocate_process(&mut self) -> u64 {
        let process = self.next;
        self.next = process.wrapping_add(1);
        process
    }

    /// Replaces the name of the client of `row` by its number. The nemesis is not a client.
    pub(crate) fn number_client(&mut self, row: &mut EventRow, names: &NameTable) {
        let InternedProcess::Named(name) = row.actor else { return };
        if &**names.get(name) == "nemesis" {
            return;
        }
        let number = self.numbers.get(&name).copied().unwrap_or_else(|| {
            let number = self.allocate_process();
            self.numbers.insert(name, number);
            self.names.insert(number, Arc::clone(names.get(name)));
            number
        });
        row.actor = InternedProcess::Client(number);
    }

    /// Allocates another process for `client`, from its operation on `line`. Both get the same name,
    /// so that reports show the client that the file names.
    pub(crate) fn split(&mut self, client: u64, line: u32, cause: SplitCause) -> u64 {
        let process = self.allocate_process();
        let name = self.names.entry(client).or_insert_with(|| format!("process {client}").into());
        let name = Arc::clone(name);
        self.names.insert(process, name);
        // The checks restore a client's order across an indeterminate operation.
        if !matches!(cause, SplitCause::Indeterminate) {
            self.splits += 1;
            self.first_split.get_or_insert(Split { client, line, cause });
        }
        process
    }

    /// Moves each client that continues after an `info` event to a new process.
    pub(crate) fn split_after_info_events(&mut self, rows: &mut [EventRow]) {
        struct Current {
            process: u64,
            has_ended: bool,
        }
        let mut clients: FxHashMap<u64, Current> = FxHashMap::default();
        for row in rows {
            let Some(client) = row.client() else { continue };
            if row.kind == EventType::Info {
                let first = Current { process: client, has_ended: true };
                clients.entry(client).or_insert(first).has_ended = true;
            }
            let Some(current) = clients.get_mut(&client) else { continue };
            if current.has_ended && row.kind == EventType::Invoke {
                let process = self.split(client, row.line, SplitCause::Indeterminate);
                *current = Current { process, has_ended: false };
            }
            row.actor = InternedProcess::Client(current.process);
        }
    }

    /// Returns a warning if the operations of any client cannot be ordered.
    pub(crate) fn split_warning(&self) -> Option<String> {
        let Split { client, line, cause } = self.first_split?;
        let client = one_line(self.names.get(&client)?);
        let cause = match cause {
            SplitCause::Overlap => "has several operations at once",
            _ => "has operations with equal times in an unknown order",
        };
        let splits = match self.splits {
            1 => "a client was split into two processes on".to_owned(),
            splits => format!("clients were split into more processes {splits} times, first on"),
        };
        Some(format!(
            "{splits} line {line}, where {client} {cause}; session order is checked only within \
             each process"
        ))
    }

    /// Infers the process of an event that has no `process` field. `advice` says how to name that
    /// field.
    pub(crate) fn infer_process(
        &mut self,
        event: &EventRow,
        names: &NameTable,
        advice: &dyn Fn() -> String,
    ) -> Result<InternedProcess, String> {
        if event.kind == EventType::Invoke {
            let actor = InternedProcess::Client(self.allocate_process());
            self.pending.push(EventRow { actor, ..*event });
            return Ok(actor);
        }
        let matches_event = |pending: &EventRow| {
            pending.f == event.f && (event.key == ValueId::NIL || pending.key == event.key)
        };
        let mut candidates =
            self.pending.iter().enumerate().filter(|(_, pending)| matches_event(pending));
        let f = names.get(event.f);
        match (candidates.next(), candidates.next()) {
            (Some((index, _)), None) => Ok(self.pending.swap_remove(index).actor),
            (Some((_, one)), Some((_, other))) => Err(format!(
                "the completion has no process, and two `{f}` operations are pending (lines {} and \
                 {}); {}",
                one.line,
                other.line,
                advice()
            )),
            (None, _) => Err(format!("the event completes a `{f}` operation, but none is pending")),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::history::fields::mapping::Mapping;
    use crate::history::operation::History;
    use crate::history::read::{Loaded, ReadOptions, load_mapped, load_reader};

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
