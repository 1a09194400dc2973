//! Applies each update only once, however often its client sends it.

use std::collections::BTreeMap;
use std::fmt;

use rashomon::Session;
use rashomon::prelude::{Attempt, Operation};

use crate::map::Map;

/// An update in the log.
#[derive(Clone, Debug)]
pub struct Command {
    session: u64,
    request: u64,
    operation: Operation,
}

impl Command {
    pub fn of(operation: &Operation) -> Self {
        let session = Session::current().expect("`perform` has a session");
        Command { session: session.id(), request: session.request(), operation: operation.clone() }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.operation.fmt(f)
    }
}

/// The replicated data, which is also that of a snapshot.
#[derive(Clone, Default)]
pub struct Data {
    pub map: Map,
    /// The number and the result of each session's latest update.
    latest: BTreeMap<u64, (u64, Attempt)>,
}

impl Data {
    pub fn apply(&mut self, command: &Command) -> Attempt {
        match self.latest.get(&command.session) {
            Some((request, result)) if *request == command.request => result.clone(),
            Some((request, _)) if *request > command.request => Attempt::Unsure("too late".into()),
            _ => {
                let result = self.map.apply(&command.operation);
                self.latest.insert(command.session, (command.request, result.clone()));
                result
            }
        }
    }
}
