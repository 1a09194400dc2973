//! Generates histories of concurrent clients that share one object.
//!
//! Every operation takes effect at one instant between its invocation and its completion, so every
//! history is linearizable. The next client to act is chosen at random, which keeps about two
//! thirds of the clients busy. The seed is fixed, so histories are reproducible.

use std::io::{self, Write};
use std::sync::Arc;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::{Format, Value};
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::history::write::Writer;

/// An operation that a client invokes.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) f: &'static str,
    pub(crate) key: Option<Value>,
    pub(crate) value: Value,
}

/// A sequential object, together with the generator of its operations.
pub(crate) trait Object {
    /// Generates the next request of `client`. `fresh` is a number unique to this request, for use
    /// as a value.
    fn request(&mut self, client: usize, fresh: i64, rng: &mut ChaCha8Rng) -> Request;

    /// Applies `request` and returns its result, or `None` if the client must wait.
    fn apply(&mut self, client: usize, request: &Request) -> Option<Value>;
}

/// State of a simulated client.
#[derive(Debug)]
enum ClientState {
    Idle,
    Invoked(Request),
    Applied(Request),
    /// The client has finished, or is blocked with no operations left to unblock it.
    Finished,
}

/// Iterator over the events of a generated history.
#[derive(Debug)]
pub(crate) struct Simulation<O> {
    object: O,
    clients: Vec<ClientState>,
    nodes: Vec<Arc<str>>,
    /// Interned function names, shared by all events.
    names: Vec<Arc<str>>,
    rng: ChaCha8Rng,
    /// Number of operations to invoke in total.
    operations: usize,
    /// Number of operations invoked so far.
    invoked: usize,
    /// Number of clients that have not finished.
    active: usize,
    index: u64,
    time: u64,
}

/// Returns the events of `operations` operations on `object` by `clients` concurrent clients.
pub(crate) fn simulate<O: Object>(object: O, operations: usize, clients: usize) -> Simulation<O> {
    Simulation {
        object,
        clients: (0..clients).map(|_| ClientState::Idle).collect(),
        nodes: (1..=5).map(|number| format!("n{number}").into()).collect(),
        names: Vec::new(),
        rng: ChaCha8Rng::seed_from_u64(1),
        operations,
        invoked: 0,
        active: clients,
        index: 0,
        time: 0,
    }
}

impl<O: Object> Simulation<O> {
    fn intern_name(&mut self, f: &str) -> Arc<str> {
        let known = self.names.iter().find(|intern_name| ***intern_name == *f);
        known.cloned().unwrap_or_else(|| {
            let intern_name: Arc<str> = f.into();
            self.names.push(Arc::clone(&intern_name));
            intern_name
        })
    }

    fn event(&mut self, client: usize, kind: EventType, request: Request) -> Event {
        self.time += self.rng.random_range(200..40_000);
        self.index += 1;
        Event {
            index: self.index - 1,
            time: Some(self.time),
            process: Process::Client(client as u64),
            kind,
            f: self.intern_name(request.f),
            key: request.key,
            value: request.value,
            node: Some(Arc::clone(&self.nodes[client % self.nodes.len()])),
            error: None,
            line: 0,
        }
    }

    /// Advances `client` by one state, and returns the resulting event, if any.
    fn step(&mut self, client: usize) -> Option<Event> {
        match std::mem::replace(&mut self.clients[client], ClientState::Finished) {
            ClientState::Idle if self.invoked < self.operations => {
                self.invoked += 1;
                let request = self.object.request(client, self.invoked as i64, &mut self.rng);
                self.clients[client] = ClientState::Invoked(request.clone());
                Some(self.event(client, EventType::Invoke, request))
            }
            ClientState::Invoked(request) => {
                match self.object.apply(client, &request) {
                    Some(value) => {
                        self.clients[client] = ClientState::Applied(Request { value, ..request });
                    }
                    None if self.invoked < self.operations => {
                        self.clients[client] = ClientState::Invoked(request);
                    }
                    None => self.active -= 1,
                }
                None
            }
            ClientState::Applied(request) => {
                self.clients[client] = ClientState::Idle;
                Some(self.event(client, EventType::Ok, request))
            }
            ClientState::Idle => {
                self.active -= 1;
                None
            }
            ClientState::Finished => None,
        }
    }
}

impl<O: Object> Iterator for Simulation<O> {
    type Item = Event;

    fn next(&mut self) -> Option<Event> {
        while self.active > 0 {
            let client = self.rng.random_range(0..self.clients.len());
            if let Some(event) = self.step(client) {
                return Some(event);
            }
        }
        None
    }
}

/// Writes `events` to `out` and returns `out`.
pub(crate) fn write<W: Write>(
    out: W,
    events: impl Iterator<Item = Event>,
    format: Format,
) -> io::Result<W> {
    let mut writer = Writer::new(out, format)?;
    for event in events {
        writer.write_event(&event)?;
    }
    writer.finish()
}
