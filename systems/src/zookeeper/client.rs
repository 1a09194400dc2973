//! Clients of ZooKeeper: a key is a node of its tree, and has a version that grows with each write.
//!
//! Everything but plain reads and writes reads first, and writes if no version has changed. A transaction that only
//! reads has its versions confirmed too, which makes all transactions strictly serializable.
//!
//! A client that goes to another server begins a new session there. ZooKeeper orders reads only within a session,
//! and with `localSessionsEnabled` a follower opens one without the leader. So each session begins with a `sync`,
//! after which the server has all that the client has seen before.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_harness::operation::Operation;
use rashomon_harness::pursuit::Attempt;
use rashomon_harness::system::BoxFuture;
use zookeeper_client::{Acls, Client, CreateMode, Error, SessionState};

use crate::api::{Connection, Place, TIMEOUT, mismatch, unanswered};
use crate::connecting::Connecting;
use crate::optimistic::{State, Work};

/// How long an operation waits for a connection to one server. A server that has just lost the others accepts it and says nothing.
const CONNECT_LIMIT: Duration = Duration::from_millis(700);

/// A client's connection.
#[derive(Debug)]
pub(super) struct Link {
    /// Whether a server has to catch up before it answers a read.
    sync: bool,
    line: Option<(SocketAddr, Client)>,
    connecting: Connecting<Result<Client, Error>>,
    /// Whether a write is under way that may take effect.
    is_writing: bool,
}

/// The value of a key and its version.
struct Entry {
    value: Value,
    version: i32,
}

impl Connection for Link {
    fn send<'a>(
        &'a mut self,
        place: Place,
        operation: &'a Operation,
        within: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            self.is_writing = false;
            let done = tokio::time::timeout(within, self.perform(place, operation)).await;
            let why = match done {
                Ok(Ok(attempt)) => return attempt,
                Ok(Err(error)) => error.to_string(),
                Err(_) => TIMEOUT.into(),
            };
            // The next request must not wait behind this one.
            self.line = None;
            unanswered(self.is_writing, why)
        })
    }
}

impl Link {
    pub(super) fn new(sync: bool) -> Self {
        Link { sync, line: None, connecting: Connecting::default(), is_writing: false }
    }

    async fn perform(&mut self, place: Place, operation: &Operation) -> Result<Attempt, Error> {
        let is_open = |(address, client): &(SocketAddr, Client)| {
            *address == place.address && client.state() == SessionState::SyncConnected
        };
        if !self.line.as_ref().is_some_and(is_open) {
            let opened = self.connecting.wait(place.address, CONNECT_LIMIT, open(place.address));
            let client = opened.await.ok_or(Error::Timeout)??;
            client.sync("/").await?;
            self.line = Some((place.address, client));
        }
        let key = operation.key_name();
        if let Some(work) = Work::of(operation) {
            return self.transact(work, operation.key.is_some()).await;
        }
        match (&*operation.f, operation.expected_and_new()) {
            ("read", _) => {
                let found = self.read(&key).await?;
                Ok(Attempt::Done(found.map_or(Value::Nil, |entry| entry.value)))
            }
            ("write", _) => {
                self.write(&key, &operation.value).await?;
                Ok(Attempt::Done(operation.value.clone()))
            }
            ("cas", Some((expected, new))) => {
                let found = self.read(&key).await?;
                let Some(found) = found.filter(|found| found.value == *expected) else {
                    return Ok(mismatch());
                };
                match self.set(&key, new, Some(found.version)).await? {
                    true => Ok(Attempt::Done(operation.value.clone())),
                    false => Ok(mismatch()),
                }
            }
            (f, _) => Ok(Attempt::Refused(format!("zookeeper has no operation `{f}`"))),
        }
    }

    /// Reads the keys of an operation, and writes what it makes of them.
    async fn transact(&mut self, work: Work<'_>, is_single: bool) -> Result<Attempt, Error> {
        let (mut state, mut versions) = (State::new(), BTreeMap::new());
        for key in work.keys() {
            // What is not there has no version that could be checked.
            let found = match self.read(&key).await? {
                Some(found) => found,
                None => {
                    self.create(&key, &Value::Nil).await?;
                    Entry { value: Value::Nil, version: 0 }
                }
            };
            state.insert(key.clone(), found.value);
            versions.insert(key, found.version);
        }
        let (changed, told) = work.perform(&mut state);
        if changed.is_empty() && is_single {
            return Ok(Attempt::Done(told));
        }
        let client = self.client()?;
        let mut all = client.new_multi_writer();
        for (key, version) in versions {
            match changed.contains(&key) {
                true => all.add_set_data(&path(&key), &json(&state[&key]), Some(version))?,
                false => all.add_check_version(&path(&key), version)?,
            }
        }
        match self.change(all.commit()).await? {
            true => Ok(Attempt::Done(told)),
            false => Ok(Attempt::Refused("a key has changed since it was read".into())),
        }
    }

    fn client(&self) -> Result<Client, Error> {
        self.line.as_ref().map(|(_, client)| client.clone()).ok_or(Error::ConnectionLoss)
    }

    /// Waits for a request that changes something; `false` if it certainly did not.
    async fn change<T>(
        &mut self,
        request: impl Future<Output = Result<T, impl Into<Error>>>,
    ) -> Result<bool, Error> {
        self.is_writing = true;
        let is_done = match request.await.map_err(Into::into) {
            Ok(_) => true,
            // The leader finds these before it proposes a change: `PrepRequestProcessor` in ZooKeeper's source.
            Err(Error::NoNode | Error::NodeExists | Error::BadVersion) => false,
            Err(error) => return Err(error),
        };
        self.is_writing = false;
        Ok(is_done)
    }

    async fn read(&self, key: &str) -> Result<Option<Entry>, Error> {
        let (client, path) = (self.client()?, path(key));
        if self.sync {
            client.sync(&path).await?;
        }
        match client.get_data(&path).await {
            Ok((json, stat)) => Ok(Some(Entry { value: kept(&json), version: stat.version })),
            Err(Error::NoNode) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn write(&mut self, key: &str, value: &Value) -> Result<(), Error> {
        // Nobody removes keys, so the second attempt finds what the first one missed.
        while !self.set(key, value, None).await? && !self.create(key, value).await? {}
        Ok(())
    }

    /// Writes a key; `false` if there is none, or it has another version.
    async fn set(&mut self, key: &str, value: &Value, version: Option<i32>) -> Result<bool, Error> {
        self.change(self.client()?.set_data(&path(key), &json(value), version)).await
    }

    /// Creates a key; `false` if there is one.
    async fn create(&mut self, key: &str, value: &Value) -> Result<bool, Error> {
        let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
        self.change(self.client()?.create(&path(key), &json(value), &options)).await
    }
}

/// Opens a session at one server.
pub(super) async fn open(address: SocketAddr) -> Result<Client, Error> {
    Client::connector().with_fail_eagerly().connect(&address.to_string()).await
}

fn path(key: &str) -> String {
    format!("/{key}")
}

/// A value as it is kept. A key that is removed stays, without data: a new one would begin with the old versions
/// again, and a client could take it for what it has read.
fn json(value: &Value) -> Vec<u8> {
    if value.is_nil() {
        return Vec::new();
    }
    serde_json::to_vec(value).expect("a value has a JSON form")
}

fn kept(json: &[u8]) -> Value {
    if json.is_empty() {
        return Value::Nil;
    }
    serde_json::from_slice(json).unwrap_or_else(|_| Value::text(String::from_utf8_lossy(json)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_listed_errors_reject_a_write() {
        for (error, is_definite) in [
            (Error::NoNode, true),
            (Error::NodeExists, true),
            (Error::BadVersion, true),
            (Error::ConnectionLoss, false),
            (Error::SessionExpired, false),
            (Error::SessionMoved, false),
            (Error::Timeout, false),
        ] {
            let (mut link, name) = (Link::new(false), error.to_string());
            let outcome = link.change(async { Err::<(), _>(error) }).await.ok();
            let expected = (is_definite.then_some(false), !is_definite);
            assert_eq!((outcome, link.is_writing), expected, "{name}");
        }
    }
}
