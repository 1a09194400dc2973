//! Whose events they are, in records of other programs: clients that have names, and events that do not
//! say it at all.
//!
//! A history numbers its processes, so a name gets a number, and the history keeps the name for everything that
//! reads about it. Where no event says whose it is, a completion belongs to the one operation of its
//! function that is pending; if there are several, nobody can tell. Each such operation is a process of its
//! own: then nothing is claimed about sessions.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::event::{Event, EventType, Process};
use super::value::Value;

/// The clients of a recording, by number.
#[derive(Debug, Default)]
pub(super) struct Clients {
    /// Numbers for those that have names.
    numbers: FxHashMap<String, u64>,
    /// The next number that nobody has.
    next: u64,
    /// The names, by number.
    pub(super) names: FxHashMap<u64, Arc<str>>,
    /// Operations that nobody claimed and that are pending.
    pending: Vec<Pending>,
}

/// An operation of somebody.
#[derive(Debug)]
struct Pending {
    process: u64,
    f: Arc<str>,
    key: Option<Value>,
    line: u32,
}

impl Clients {
    /// The clients of a recording in which these are said to have done something.
    pub(super) fn of(processes: impl Iterator<Item = Value>) -> Self {
        let last = processes.filter_map(|process| number(&process)).max();
        Clients { next: last.map_or(0, |last| last.saturating_add(1)), ..Clients::default() }
    }

    /// The process of a client: the number that it is, or one for its name. The nemesis stays what it is.
    pub(super) fn process(&mut self, who: &Value) -> Value {
        match who.as_text() {
            Some("nemesis") | None => who.clone(),
            Some(name) => match number(who).or_else(|| self.numbers.get(name).copied()) {
                Some(number) => integer(number),
                None => {
                    let number = self.fresh();
                    self.numbers.insert(name.to_owned(), number);
                    self.names.insert(number, Arc::from(name));
                    integer(number)
                }
            },
        }
    }

    /// A process that nobody is yet.
    pub(super) fn fresh(&mut self) -> u64 {
        self.next += 1;
        self.next - 1
    }

    /// A new process of a client that does something else already.
    pub(super) fn another(&mut self, client: u64) -> u64 {
        let process = self.fresh();
        if let Some(name) = self.names.get(&client).cloned() {
            self.names.insert(process, name);
        }
        process
    }

    /// Takes note that a client is not sure of its operation: it goes on as a new process.
    pub(super) fn doubts(&mut self, who: &Value) {
        if let Some(name) = who.as_text() {
            self.numbers.remove(name);
        }
    }

    /// The process of an event that does not say whose it is.
    pub(super) fn claim(&mut self, event: &Event) -> Result<Process, String> {
        if event.kind == EventType::Invoke {
            let (process, line) = (self.fresh(), event.line);
            let (f, key) = (Arc::clone(&event.f), event.key.clone());
            self.pending.push(Pending { process, f, key, line });
            return Ok(Process::Client(process));
        }
        let is_it = |operation: &Pending| {
            operation.f == event.f && (event.key.is_none() || operation.key == event.key)
        };
        let mut candidates = self.pending.iter().enumerate().filter(|(_, it)| is_it(it));
        match (candidates.next(), candidates.next()) {
            (Some((place, _)), None) => {
                Ok(Process::Client(self.pending.swap_remove(place).process))
            }
            (Some((_, one)), Some((_, other))) => Err(format!(
                "it does not say whose it is, and two operations `{}` are pending (lines {} and {}); record \
                 who did it as `process`, or name the field: --map process=client",
                event.f, one.line, other.line
            )),
            (None, _) => Err(format!("it ends an operation `{}`, and none is pending", event.f)),
        }
    }
}

/// A number, also one that is written as text.
fn number(who: &Value) -> Option<u64> {
    match who {
        Value::Int(number) => u64::try_from(*number).ok(),
        _ => who.as_text()?.parse().ok(),
    }
}

fn integer(number: u64) -> Value {
    i64::try_from(number).map_or_else(|_| Value::Number(number.to_string().into()), Value::Int)
}

#[cfg(test)]
mod tests {
    use super::super::{History, Loaded, Mapping, ReadOptions, load_mapped, load_reader};

    fn load(text: &str, map: Option<&str>) -> Result<Loaded, String> {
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

    fn who(history: &History) -> Vec<String> {
        history.operations().map(|operation| operation.client()).collect()
    }

    #[test]
    fn clients_keep_their_names_and_share_none_with_a_number() {
        let events = |clients: [&str; 5]| -> String {
            let types = ["invoke", "info", "invoke", "ok", "invoke"];
            let event = |(client, kind): (&str, &str)| {
                format!("{{\"client\":{client},\"type\":\"{kind}\",\"f\":\"read\"}}\n")
            };
            clients.into_iter().zip(types).map(event).collect()
        };
        let text = events(["\"ann\"", "\"ann\"", "\"0\"", "\"0\"", "\"ann\""]);
        let history = load(&text, Some("process=client")).expect("a history").history;
        assert_eq!(who(&history), ["ann", "process 0", "ann"]);
        let mut processes: Vec<u64> = history.operations().map(|it| it.process()).collect();
        processes.sort_unstable();
        assert_eq!(processes, [0, 1, 2]);
    }

    #[test]
    fn events_that_do_not_say_whose_they_are_are_paired_if_that_is_certain() {
        let edn = "{:type :invoke :f :read} {:type :invoke :f :write :value 1} \
                   {:type :ok :f :write :value 1} {:type :ok :f :read :value 1}";
        let loaded = load(edn, None).expect("a history");
        assert_eq!((loaded.history.len(), loaded.warnings.len()), (2, 1));
        let json = "{\"type\":\"invoke\",\"f\":\"read\"}\n{\"type\":\"invoke\",\"f\":\"read\"}\n\
                    {\"type\":\"ok\",\"f\":\"read\",\"value\":1}\n";
        let error = load(json, None).unwrap_err();
        assert!(error.contains("history:3") && error.contains("(lines 1 and 2)"), "{error}");
        let error = load("{\"type\":\"ok\",\"f\":\"invoke\"}", None).unwrap_err();
        assert!(error.contains("none is pending"), "{error}");
    }

    /// Some say it and some do not: then it was forgotten, and nobody may guess.
    #[test]
    fn one_event_without_a_process_among_others_is_an_error() {
        let text = "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n{\"type\":\"ok\",\"f\":\"read\"}\n";
        for map in [None, Some("process=process")] {
            let error = load(text, map).unwrap_err();
            assert!(error.contains("history:2") && error.contains("no field process"), "{error}");
        }
    }
}
