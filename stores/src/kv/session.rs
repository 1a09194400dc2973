//! Client sessions, which make a retried write take effect only once.
//!
//! Ongaro, *Consensus: Bridging Theory and Practice* (2014), §6.3: each client numbers its
//! commands, and the state machine stores each client's last sequence number and output. The table
//! is part of the replicated state, so all replicas detect the same duplicates.
//!
//! A client has one command outstanding at a time. Its sequence numbers may have gaps but must not
//! decrease.
//!
//! The table holds at most [`SESSIONS_MAX`] sessions and evicts the least recently used one.
//! Recency follows log order, so every replica evicts the same session. A duplicate is therefore
//! detected as long as fewer than [`SESSIONS_MAX`] other clients have written since the original.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Output, Rejection};

/// Maximum number of sessions in the table.
pub(crate) const SESSIONS_MAX: usize = 4096;

/// Identifies a command by its client and sequence number.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Session {
    /// Name chosen by the client.
    pub client: Arc<str>,
    /// Sequence number of the command. It increases with each new command and stays the same for a
    /// retry.
    pub sequence: u64,
}

/// The result of looking a command up in the session table, to detect retries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// The command is new: execute it and store its output with [`Sessions::remember`].
    New,
    /// The command is a duplicate; this is its cached output.
    Repeated(Output),
    /// The command is a stale retry: its client has since executed a later command, so the saved
    /// output is gone.
    Stale {
        /// Sequence number of the client's latest command.
        last: u64,
    },
}

impl Lookup {
    /// Determines whether the command with number `sequence` is new, a retry or stale. `last` is
    /// the sequence number and output of the client's last command.
    pub(crate) fn after(last: Option<(u64, &Output)>, sequence: u64) -> Self {
        match last {
            Some((last, output)) if last == sequence => Lookup::Repeated(output.clone()),
            Some((last, _)) if last > sequence => Lookup::Stale { last },
            _ => Lookup::New,
        }
    }

    /// Returns the output for a duplicate or stale command, or `None` if the command must be
    /// executed.
    pub(crate) fn cached_output(self) -> Option<Output> {
        match self {
            Lookup::New => None,
            Lookup::Repeated(output) => Some(output),
            Lookup::Stale { last } => Some(Output::Rejected(Rejection::StaleSequence { last })),
        }
    }
}

/// The session table: the last command of each client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "SerializedSessions")]
pub(crate) struct Sessions {
    /// Sessions sorted by client name. A `Vec` is cheap to clone, and Paxos clones the table for
    /// every proposal.
    #[serde(serialize_with = "serialize_clients")]
    clients: Vec<ClientEntry>,
    #[serde(skip)]
    uses: u64,
}

type ClientEntry = (Arc<str>, LastCommand);

/// The serialized form of the session table.
#[derive(Deserialize)]
struct SerializedSessions {
    #[serde(deserialize_with = "deserialize_clients")]
    clients: Vec<ClientEntry>,
}

impl From<SerializedSessions> for Sessions {
    fn from(SerializedSessions { mut clients }: SerializedSessions) -> Self {
        clients.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        // The LRU counter is not serialized. It equals the highest `used` value, because the most
        // recently used session is never evicted.
        let uses = clients.iter().map(|(_, last)| last.used).max().unwrap_or(0);
        Sessions { clients, uses }
    }
}

/// Serializes the session table. Binary formats get tuples without field names, because the table
/// makes up most of a Paxos message.
fn serialize_clients<S: Serializer>(
    clients: &[ClientEntry],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        return serializer.collect_map(clients.iter().map(|(name, last)| (name, last)));
    }
    serializer.collect_seq(
        clients.iter().map(|(name, last)| (name, last.sequence, &last.output, last.used)),
    )
}

fn deserialize_clients<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<ClientEntry>, D::Error> {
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
    /// Looks up whether the command identified by `session` is new, a retry or stale.
    pub(crate) fn look_up(&self, session: &Session) -> Lookup {
        let last = self.position(session).ok().map(|position| &self.clients[position].1);
        Lookup::after(last.map(|last| (last.sequence, &last.output)), session.sequence)
    }

    /// Returns the client's position in `clients`, or the position at which to insert it.
    fn position(&self, session: &Session) -> Result<usize, usize> {
        // Client names are short, so comparing their bytes inline is faster than calling `memcmp`.
        self.clients.binary_search_by(|(name, _)| name.bytes().cmp(session.client.bytes()))
    }

    /// Stores the output of a new command in place of the client's previous one.
    fn remember(&mut self, session: &Session, output: Output) {
        self.remember_at_most(session, output, SESSIONS_MAX);
    }

    /// Like [`remember`](Self::remember), but limits the table to `capacity` sessions.
    pub(crate) fn remember_at_most(&mut self, session: &Session, output: Output, capacity: usize) {
        self.uses += 1;
        let last = LastCommand { sequence: session.sequence, output, used: self.uses };
        match self.position(session) {
            Ok(position) => self.clients[position].1 = last,
            Err(position) => self.clients.insert(position, (session.client.clone(), last)),
        }
        // Never evict the newest session, because deserialization restores the LRU counter `uses`
        // from it.
        if self.len() > capacity.max(1)
            && let Some(oldest) =
                (0..self.len()).min_by_key(|position| self.clients[*position].1.used)
        {
            self.clients.remove(oldest);
        }
    }

    /// Adds dummy sessions until the table has `count` entries.
    pub(super) fn fill_with_dummy_sessions(&mut self, count: usize) {
        for number in self.len()..count {
            let session = Session { client: format!("gone {number}").into(), sequence: 1 };
            self.remember(&session, Output::Done);
        }
    }

    /// Iterates over each client's last command and its output, least recently used first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Session, &Output)> {
        let mut by_use: Vec<&ClientEntry> = self.clients.iter().collect();
        by_use.sort_unstable_by_key(|(_, last)| last.used);
        by_use.into_iter().map(|(client, LastCommand { sequence, output, .. })| {
            (Session { client: client.clone(), sequence: *sequence }, output)
        })
    }

    /// Returns the number of sessions.
    fn len(&self) -> usize {
        self.clients.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn session(client: usize, sequence: u64) -> Session {
        Session { client: client.to_string().into(), sequence }
    }

    #[test]
    fn full_table_evicts_the_least_recently_used_session() {
        let mut sessions = Sessions::default();
        for client in 0..SESSIONS_MAX {
            sessions.remember(&session(client, 1), Output::Done);
        }
        sessions.remember(&session(0, 2), Output::Done);
        sessions.remember(&session(SESSIONS_MAX, 1), Output::Done);
        assert_eq!(sessions.len(), SESSIONS_MAX);
        assert_eq!(sessions.iter().count(), SESSIONS_MAX);
        assert_eq!(
            sessions.look_up(&session(1, 1)),
            Lookup::New,
            "client 1 was least recently used"
        );
        assert_eq!(sessions.look_up(&session(0, 2)), Lookup::Repeated(Output::Done));
        assert_eq!(sessions.look_up(&session(2, 1)), Lookup::Repeated(Output::Done));
        let json = serde_json::to_string(&sessions).expect("JSON");
        assert_eq!(serde_json::from_str::<Sessions>(&json).expect("sessions"), sessions);
    }

    #[test]
    fn table_of_any_size_round_trips_through_json() {
        for capacity in 0..5 {
            let mut sessions = Sessions::default();
            for sequence in 1..20 {
                let client = (sequence * sequence % 7).to_string().into();
                sessions.remember_at_most(&Session { client, sequence }, Output::Done, capacity);
                let text = serde_json::to_string(&sessions).expect("the table serializes");
                assert_eq!(
                    serde_json::from_str(&text).ok().as_ref(),
                    Some(&sessions),
                    "{capacity}"
                );
            }
        }
    }
}
