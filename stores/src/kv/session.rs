//! Client sessions: a repeated write takes effect only once.
//!
//! Ongaro, *Consensus: Bridging Theory and Practice* (2014), §6.3: each client numbers its
//! commands, and the state machine keeps for each client the last number and its output. The table
//! is part of the replicated state, so all replicas recognise the same repetitions.
//!
//! A client has one command outstanding at a time; it may skip numbers but not go back.
//!
//! The table is bounded by [`SESSIONS_MAX`]: the session unused for longest (in the order of the
//! log, so every replica drops the same one) makes room for a new one. A repetition is therefore
//! recognised as long as fewer than that many other clients have written in between.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Output, Rejection};

/// The greatest number of sessions in the table.
pub const SESSIONS_MAX: usize = 4096;

/// The client and the number of a command.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Session {
    /// The client, by a name of its own choice.
    pub client: Arc<str>,
    /// The number of the command. It grows with each new command, and a repetition keeps it.
    pub sequence: u64,
}

/// The result of looking a command up in the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// It is new: execute it and [`Sessions::remember`] its output.
    New,
    /// It was executed, with this output.
    Repeated(Output),
    /// A later one was executed already, and the output of this one is no longer known.
    Stale {
        /// The number of that later one.
        last: u64,
    },
}

impl Lookup {
    /// Looks up a command by its number, given the client's last command.
    pub(crate) fn after(last: Option<(u64, &Output)>, sequence: u64) -> Self {
        match last {
            Some((last, output)) if last == sequence => Lookup::Repeated(output.clone()),
            Some((last, _)) if last > sequence => Lookup::Stale { last },
            _ => Lookup::New,
        }
    }

    /// The output for the client, if the command must not be executed.
    pub fn answer(self) -> Option<Output> {
        match self {
            Lookup::New => None,
            Lookup::Repeated(output) => Some(output),
            Lookup::Stale { last } => Some(Output::Rejected(Rejection::StaleSequence { last })),
        }
    }
}

/// The last command of each client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Clients")]
pub struct Sessions {
    /// In the order of their names. It is a list because Paxos copies it for every proposal.
    #[serde(serialize_with = "write_clients")]
    clients: Vec<Client>,
    #[serde(skip)]
    uses: u64,
}

type Client = (Arc<str>, LastCommand);

/// The serialized form of the table.
#[derive(Deserialize)]
struct Clients {
    #[serde(deserialize_with = "read_clients")]
    clients: Vec<Client>,
}

impl From<Clients> for Sessions {
    fn from(Clients { mut clients }: Clients) -> Self {
        clients.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        // This client is the latest, so it is not the one that is dropped.
        let uses = clients.iter().map(|(_, last)| last.used).max().unwrap_or(0);
        Sessions { clients, uses }
    }
}

/// Binary formats get rows without the names of fields: the table is most of what Paxos sends.
fn write_clients<S: Serializer>(clients: &[Client], serializer: S) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        return serializer.collect_map(clients.iter().map(|(name, last)| (name, last)));
    }
    serializer
        .collect_seq(clients.iter().map(|(name, it)| (name, it.sequence, &it.output, it.used)))
}

fn read_clients<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Client>, D::Error> {
    if deserializer.is_human_readable() {
        return BTreeMap::deserialize(deserializer).map(Vec::from_iter);
    }
    let client = |(name, sequence, output, used)| (name, LastCommand { sequence, output, used });
    Ok(Vec::deserialize(deserializer)?.into_iter().map(client).collect())
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LastCommand {
    sequence: u64,
    output: Output,
    used: u64,
}

impl Sessions {
    /// Looks up a command.
    pub fn look_up(&self, session: &Session) -> Lookup {
        let last = self.place(session).ok().map(|place| &self.clients[place].1);
        Lookup::after(last.map(|last| (last.sequence, &last.output)), session.sequence)
    }

    /// Where a client is, or would be.
    fn place(&self, session: &Session) -> Result<usize, usize> {
        // Names are too short for a call of `memcmp` to pay.
        self.clients.binary_search_by(|(name, _)| name.bytes().cmp(session.client.bytes()))
    }

    /// Stores the output of a new command in place of the client's previous one.
    pub fn remember(&mut self, session: &Session, output: Output) {
        self.remember_at_most(session, output, SESSIONS_MAX);
    }

    /// The same with another greatest number of sessions.
    pub fn remember_at_most(&mut self, session: &Session, output: Output, most: usize) {
        self.uses += 1;
        let last = LastCommand { sequence: session.sequence, output, used: self.uses };
        match self.place(session) {
            Ok(place) => self.clients[place].1 = last,
            Err(place) => self.clients.insert(place, (session.client.clone(), last)),
        }
        // The newest stays in any case: a table that is read back counts on from it.
        if self.len() > most.max(1)
            && let Some(oldest) = (0..self.len()).min_by_key(|place| self.clients[*place].1.used)
        {
            self.clients.remove(oldest);
        }
    }

    /// Adds sessions of clients that are gone, until there are so many.
    pub(super) fn fill(&mut self, count: usize) {
        for number in self.len()..count {
            let session = Session { client: format!("gone {number}").into(), sequence: 1 };
            self.remember(&session, Output::Done);
        }
    }

    /// The last command of each client and its output, the one unused for longest first.
    pub fn iter(&self) -> impl Iterator<Item = (Session, &Output)> {
        let mut by_use: Vec<&Client> = self.clients.iter().collect();
        by_use.sort_unstable_by_key(|(_, last)| last.used);
        by_use.into_iter().map(|(client, LastCommand { sequence, output, .. })| {
            (Session { client: client.clone(), sequence: *sequence }, output)
        })
    }

    /// The number of sessions.
    pub fn len(&self) -> usize {
        self.clients.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn session(client: usize, sequence: u64) -> Session {
        Session { client: client.to_string().into(), sequence }
    }

    #[test]
    fn the_longest_unused_session_makes_room() {
        let mut sessions = Sessions::default();
        for client in 0..SESSIONS_MAX {
            sessions.remember(&session(client, 1), Output::Done);
        }
        sessions.remember(&session(0, 2), Output::Done);
        sessions.remember(&session(SESSIONS_MAX, 1), Output::Done);
        assert_eq!(sessions.len(), SESSIONS_MAX);
        assert_eq!(sessions.iter().count(), SESSIONS_MAX);
        assert_eq!(sessions.look_up(&session(1, 1)), Lookup::New, "client 1 was unused longest");
        assert_eq!(sessions.look_up(&session(0, 2)), Lookup::Repeated(Output::Done));
        assert_eq!(sessions.look_up(&session(2, 1)), Lookup::Repeated(Output::Done));
        let json = serde_json::to_string(&sessions).expect("JSON");
        assert_eq!(serde_json::from_str::<Sessions>(&json).expect("sessions"), sessions);
    }

    #[test]
    fn a_table_of_any_size_is_read_back_as_it_was() {
        for most in 0..5 {
            let mut sessions = Sessions::default();
            for sequence in 1..20 {
                let client = (sequence * sequence % 7).to_string().into();
                sessions.remember_at_most(&Session { client, sequence }, Output::Done, most);
                let text = serde_json::to_string(&sessions).expect("it has a JSON form");
                assert_eq!(serde_json::from_str(&text).ok().as_ref(), Some(&sessions), "{most}");
            }
        }
    }
}
