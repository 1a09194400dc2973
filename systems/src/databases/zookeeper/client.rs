//! Clients of ZooKeeper. Each key is a znode, whose version increases with every write.
//!
//! Operations other than plain reads and writes read their keys first, and write only if no version
//! has changed. Read-only transactions validate their versions too, which makes all transactions
//! strictly serializable.
//!
//! A client that moves to another server opens a new session there. ZooKeeper orders reads only
//! within a session, and the client library cannot pass on the last zxid that the client has seen.
//! Each session therefore starts with a transaction that changes nothing. Its server applies that
//! after all earlier transactions, and so has everything that the client has seen. A `sync` is not
//! enough: a deposed leader answers it alone, and `localSessionsEnabled` lets it open the session.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use rand::RngExt;
use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::connection::Connection;
use rashomon_harness::internal::client::{Endpoint, outcome_without_response};
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::operation::Operation;
use rashomon_harness::system::BoxFuture;
use zookeeper_client::{
    Acls, Client, CreateMode, Error, MultiReadResult, MultiWriter, SessionState,
};

use crate::client::optimistic_transaction::{KeyValues, OptimisticTransaction};
use crate::client::pending_connections::PendingConnections;
use crate::settings::stress_settings;
use crate::settings::stress_settings::Padding;

/// Time for which an operation waits for a connection to one server. A server that has just lost
/// its quorum accepts connections but does not respond.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(700);

/// The version that every znode matches.
const ANY_VERSION: i32 = -1;

/// A client's session with one ZooKeeper server.
#[derive(Debug)]
pub(super) struct ZooKeeperConnection {
    /// Whether each read is preceded by a `sync`.
    sync: bool,
    /// Whether the client chooses at random between equivalent requests.
    varies_requests: bool,
    padding: Padding,
    session: Option<(SocketAddr, Client)>,
    connecting: PendingConnections<Result<Client, Error>>,
    /// Whether a write has been sent and may take effect.
    is_writing: bool,
}

/// The value of a key and its version.
struct VersionedValue {
    value: Value,
    version: i32,
}

impl Connection for ZooKeeperConnection {
    fn compares_versions(&mut self) -> bool {
        true
    }

    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            self.is_writing = false;
            let result = tokio::time::timeout(timeout, self.perform(endpoint, operation)).await;
            let why = match result {
                Ok(Ok(attempt)) => return attempt,
                Ok(Err(error)) => error.to_string(),
                Err(_) => ErrorCode::Timeout.into(),
            };
            // Close the session, so that the next request does not queue behind this one.
            self.session = None;
            outcome_without_response(self.is_writing, why)
        })
    }
}

impl ZooKeeperConnection {
    pub(super) fn new(sync: bool, varies_requests: bool, padding: Padding) -> Self {
        ZooKeeperConnection {
            sync,
            varies_requests,
            padding,
            session: None,
            connecting: PendingConnections::default(),
            is_writing: false,
        }
    }

    async fn perform(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
    ) -> Result<Attempt, Error> {
        let is_open = |(address, client): &(SocketAddr, Client)| {
            *address == endpoint.address && client.state() == SessionState::SyncConnected
        };
        if !self.session.as_ref().is_some_and(is_open) {
            let opened =
                self.connecting.wait(endpoint.address, CONNECT_TIMEOUT, open(endpoint.address));
            let client = opened.await.ok_or(Error::Timeout)??;
            let mut barrier = client.new_multi_writer();
            barrier.add_check_version("/", ANY_VERSION)?;
            barrier.commit().await?;
            self.session = Some((endpoint.address, client));
        }
        let key = operation.key_name();
        if let Some(txn) = OptimisticTransaction::of(operation) {
            return self.transact(txn, operation.key.is_some()).await;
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
                let version = match found {
                    Some(found) if found.value == *expected => found.version,
                    Some(found) => return Ok(Attempt::Mismatch { found: Some(found.value) }),
                    None => return Ok(Attempt::Mismatch { found: Some(Value::Nil) }),
                };
                match self.set(&key, new, Some(version)).await? {
                    true => Ok(Attempt::Done(operation.value.clone())),
                    false => Ok(Attempt::Mismatch { found: None }),
                }
            }
            (f, _) => Ok(Attempt::Refused(format!("zookeeper has no operation `{f}`"))),
        }
    }

    /// Reads the keys of a transaction, and writes the results if no version has changed.
    async fn transact(
        &mut self,
        txn: OptimisticTransaction<'_>,
        is_single_key: bool,
    ) -> Result<Attempt, Error> {
        let (mut state, mut versions) = (KeyValues::new(), BTreeMap::new());
        for key in txn.keys() {
            // Create a missing key, so that it has a version to check.
            let found = match self.read(&key).await? {
                Some(found) => found,
                None => {
                    self.create(&key, &Value::Nil).await?;
                    VersionedValue { value: Value::Nil, version: 0 }
                }
            };
            state.insert(key.clone(), found.value);
            versions.insert(key, found.version);
        }
        let (changed, output) = txn.perform(&mut state);
        if changed.is_empty() && is_single_key {
            return Ok(Attempt::Done(output));
        }
        let client = self.client()?;
        let mut multi = client.new_multi_writer();
        for (key, version) in versions {
            let (path, value) = (path(&key), &state[&key]);
            if changed.contains(&key) {
                transcript::note(format_args!("multi: setData {path} {value}, version {version}"));
                self.add_write(&mut multi, &path, value, Some(version))?;
            } else {
                transcript::note(format_args!("multi: check {path}, version {version}"));
                multi.add_check_version(&path, version)?;
            }
        }
        match self.await_write(multi.commit()).await? {
            true => Ok(Attempt::Done(output)),
            false => Ok(Attempt::Refused("a key has changed since it was read".into())),
        }
    }

    fn client(&self) -> Result<Client, Error> {
        self.session.as_ref().map(|(_, client)| client.clone()).ok_or(Error::ConnectionLoss)
    }

    /// Awaits a write request. Returns `false` if the write was definitely rejected.
    async fn await_write<T>(
        &mut self,
        request: impl Future<Output = Result<T, impl Into<Error>>>,
    ) -> Result<bool, Error> {
        self.is_writing = true;
        let is_applied = match request.await.map_err(Into::into) {
            Ok(_) => true,
            // The leader detects these errors before it proposes a change: see
            // `PrepRequestProcessor` in ZooKeeper's source.
            Err(Error::NoNode | Error::NodeExists | Error::BadVersion) => false,
            Err(error) => return Err(error),
        };
        self.is_writing = false;
        Ok(is_applied)
    }

    async fn read(&self, key: &str) -> Result<Option<VersionedValue>, Error> {
        let (client, path) = (self.client()?, path(key));
        if self.sync {
            transcript::note(format_args!("sync {path}"));
            client.sync(&path).await?;
        }
        let found = if self.picks(0.3) {
            transcript::note(format_args!("multi: getChildren {path}, getData {path}"));
            let mut multi = client.new_multi_reader();
            multi.add_get_children(&path)?;
            multi.add_get_data(&path)?;
            match multi.commit().await?.pop() {
                Some(MultiReadResult::Data { data, stat }) => Ok((data, stat)),
                Some(MultiReadResult::Error { err }) => Err(err),
                other => Err(Error::UnexpectedError(format!("getData returned {other:?}"))),
            }
        } else if self.picks(0.4) {
            transcript::note(format_args!("getData {path} with a watch"));
            client.get_and_watch_data(&path).await.map(|(data, stat, _)| (data, stat))
        } else {
            transcript::note(format_args!("getData {path}"));
            client.get_data(&path).await
        };
        match found {
            Ok((json, stat)) => {
                Ok(Some(VersionedValue { value: decode(&json), version: stat.version }))
            }
            Err(Error::NoNode) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn write(&mut self, key: &str, value: &Value) -> Result<(), Error> {
        // Keys are never deleted, so if `create` finds that the key exists, the next `set`
        // succeeds.
        while !self.set(key, value, None).await? && !self.create(key, value).await? {}
        Ok(())
    }

    /// Writes a key. Returns `false` if the key is missing or has a different version.
    async fn set(&mut self, key: &str, value: &Value, version: Option<i32>) -> Result<bool, Error> {
        let path = path(key);
        transcript::note(format_args!("setData {path} {value}, version {}", version.unwrap_or(-1)));
        let client = self.client()?;
        if self.picks(0.15) {
            // The check fails, so no read may ever return this value.
            transcript::note(format_args!(
                "multi: setData {path} -1; check {path}, version {}",
                i32::MAX
            ));
            let mut aborted = client.new_multi_writer();
            aborted.add_set_data(&path, b"-1", None)?;
            aborted.add_check_version(&path, i32::MAX)?;
            self.await_write(aborted.commit()).await?;
        }
        if self.picks(0.5) {
            let mut multi = client.new_multi_writer();
            self.add_write(&mut multi, &path, value, version)?;
            return self.await_write(multi.commit()).await;
        }
        self.await_write(client.set_data(&path, &self.padding.apply(&encode(value)), version)).await
    }

    /// Returns true with the given `probability`, but only if requests vary.
    fn picks(&self, probability: f64) -> bool {
        self.varies_requests && stress_settings::rng().random_bool(probability)
    }

    /// Adds a write to `multi`. If requests vary, its version may be checked separately, and a
    /// temporary child may be created and deleted around it.
    fn add_write(
        &self,
        multi: &mut MultiWriter<'_>,
        path: &str,
        value: &Value,
        mut version: Option<i32>,
    ) -> Result<(), Error> {
        if let Some(version) = version.take_if(|_| self.picks(0.5)) {
            multi.add_check_version(path, version)?;
        }
        let child = self.picks(0.4).then(|| format!("{path}/child"));
        if let Some(child) = &child {
            transcript::note(format_args!("multi: create and delete {child} around the write"));
            let mode = if self.picks(0.5) { CreateMode::Ephemeral } else { CreateMode::Persistent };
            multi.add_create(child, b"", &mode.with_acls(Acls::anyone_all()))?;
        }
        multi.add_set_data(path, &self.padding.apply(&encode(value)), version)?;
        child.map_or(Ok(()), |child| multi.add_delete(&child, None))
    }

    /// Creates a key. Returns `false` if it already exists.
    async fn create(&mut self, key: &str, value: &Value) -> Result<bool, Error> {
        let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
        let path = path(key);
        transcript::note(format_args!("create {path} {value}"));
        let data = self.padding.apply(&encode(value));
        self.await_write(self.client()?.create(&path, &data, &options)).await
    }
}

/// Opens a session at one server.
pub(super) async fn open(address: SocketAddr) -> Result<Client, Error> {
    Client::connector().with_fail_eagerly().connect(&address.to_string()).await
}

fn path(key: &str) -> String {
    format!("/{key}")
}

/// Encodes a value as JSON. A deleted key remains as an empty znode, because a recreated znode
/// would reuse old versions, which a client could mistake for the version that it read.
fn encode(value: &Value) -> Vec<u8> {
    if value.is_nil() {
        return Vec::new();
    }
    serde_json::to_vec(value).expect("a value has a JSON form")
}

fn decode(json: &[u8]) -> Value {
    if json.is_empty() {
        return Value::Nil;
    }
    serde_json::from_slice(json).unwrap_or_else(|_| Value::text(String::from_utf8_lossy(json)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_version_and_existence_errors_prove_that_a_write_failed() {
        for (error, is_definite) in [
            (Error::NoNode, true),
            (Error::NodeExists, true),
            (Error::BadVersion, true),
            (Error::ConnectionLoss, false),
            (Error::SessionExpired, false),
            (Error::SessionMoved, false),
            (Error::Timeout, false),
        ] {
            let (mut connection, name) =
                (ZooKeeperConnection::new(false, false, Padding::default()), error.to_string());
            let outcome = connection.await_write(async { Err::<(), _>(error) }).await.ok();
            let expected = (is_definite.then_some(false), !is_definite);
            assert_eq!((outcome, connection.is_writing), expected, "{name}");
        }
    }
}
