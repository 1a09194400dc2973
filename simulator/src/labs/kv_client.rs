//! The key-value clients of the lab tests, which MIT's course calls clerks. They retry each
//! operation until it succeeds.
//!
//! A client's RPCs follow the same rules as those between servers: they only get to reachable
//! servers, and an unreliable network may lose or delay them. A client follows leader hints, and
//! otherwise tries the servers in turn. Sessions (Ongaro's dissertation, §6.3) ensure that a
//! retried write takes effect once.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use rashomon_stores::internal::kv::session::Session;
use rashomon_stores::kv::{Command, Op, Output, Value};
use rashomon_stores::replica::{Refusal, Reply, Request};

use super::fixture::Lab;
use super::network::{DELAY_MAX, LOSS_PROBABILITY};
use super::{Failure, MILLISECOND};

/// Timeout for a response, in milliseconds.
const RPC_TIMEOUT: u64 = 500;

/// Maximum time to detect that a server is unreachable, in milliseconds.
const UNREACHABLE_DELAY_MAX: u64 = 100;

/// Delay after a client has tried all servers, in milliseconds.
const RETRY_DELAY: u64 = 50;

/// The servers that a client can reach. Shared, so that a test can change the set.
pub(super) type ReachableServers = Rc<RefCell<BTreeSet<usize>>>;

/// A client of the key-value store.
pub(super) struct KvClient {
    lab: Lab,
    name: Arc<str>,
    sequence: u64,
    server: usize,
    /// The servers that this client can reach.
    pub(super) reachable_servers: ReachableServers,
}

impl KvClient {
    /// Creates a client that can reach only the given servers.
    pub(super) fn new(lab: &Lab, reachable_servers: impl IntoIterator<Item = usize>) -> Self {
        let reachable_servers = Rc::new(RefCell::new(reachable_servers.into_iter().collect()));
        let name = format!("clerk {}", lab.next_client_id()).into();
        KvClient { lab: lab.clone(), name, sequence: 0, server: 0, reachable_servers }
    }

    /// Creates a client that can reach all servers.
    pub(super) fn with_all_servers(lab: &Lab) -> Self {
        KvClient::new(lab, 0..lab.servers())
    }

    /// Returns the value of `key`, or an empty string if it is absent.
    pub(super) async fn get(&mut self, key: &str) -> Result<String, Failure> {
        match self.call_with_retries(Request::Read(key.into())).await {
            Output::Value(Value::Text(text)) => Ok(text.to_string()),
            Output::Value(Value::Null) => Ok(String::new()),
            other => self.lab.fail(format!("get of {key} returned {other:?}")),
        }
    }

    /// Sets `key` to `value`.
    pub(super) async fn put(&mut self, key: &str, value: &str) -> Result<(), Failure> {
        self.write(Op::Put { key: key.into(), value: Value::text(value) }).await
    }

    /// Appends `value` to the value of `key`.
    pub(super) async fn append(&mut self, key: &str, value: &str) -> Result<(), Failure> {
        self.write(Op::Append { key: key.into(), value: Value::text(value) }).await
    }

    /// Checks that `key` has the value `expected`.
    pub(super) async fn check(&mut self, key: &str, expected: &str) -> Result<(), Failure> {
        let value = self.get(key).await?;
        self.lab.ensure(value == expected, || {
            format!("{key} is {}, not {}", format_last_chars(&value), format_last_chars(expected))
        })
    }

    async fn write(&mut self, op: Op) -> Result<(), Failure> {
        self.sequence += 1;
        let session = Some(Session { client: self.name.clone(), sequence: self.sequence });
        match self.call_with_retries(Request::Write(Command { session, op: op.clone() })).await {
            Output::Done => Ok(()),
            other => self.lab.fail(format!("{op:?} returned {other:?}")),
        }
    }

    /// Retries `request` until a server executes it.
    async fn call_with_retries(&mut self, request: Request) -> Output {
        let servers = self.lab.servers();
        for attempt in 1.. {
            match self.send_once(&request).await {
                Some(Ok(output)) => return output,
                Some(Err(
                    Refusal::NotLeader { leader: Some(leader) }
                    | Refusal::LostLeadership { leader: Some(leader) },
                )) => self.server = usize::from(leader.0) - 1,
                _ => self.server = (self.server + 1) % servers,
            }
            if attempt % servers == 0 {
                self.lab.sleep(RETRY_DELAY).await;
            }
        }
        unreachable!("attempts are not limited")
    }

    /// Sends `request` once. Returns `None` if the request or the response is lost, or on a
    /// timeout.
    async fn send_once(&self, request: &Request) -> Option<Reply> {
        let unreliable = self.lab.network.borrow().unreliable;
        if unreliable {
            let delay = self.lab.random(DELAY_MAX);
            self.lab.sleep_nanoseconds(delay).await;
        }
        let reachable =
            self.reachable_servers.borrow().contains(&self.server) && self.lab.is_up(self.server);
        if !reachable || unreliable && self.lab.chance(LOSS_PROBABILITY) {
            self.lab.sleep(self.lab.random(UNREACHABLE_DELAY_MAX)).await;
            return None;
        }
        let deadline = self.lab.now() + RPC_TIMEOUT * MILLISECOND;
        let reply = self.lab.send_request(self.server, request.clone(), deadline).await;
        let lost = unreliable && self.lab.chance(LOSS_PROBABILITY);
        reply.filter(|_| !lost)
    }
}

/// Formats the last characters of `text` for an error message.
pub(super) fn format_last_chars(text: &str) -> String {
    const MAX_CHARS: usize = 60;
    let skipped = text.chars().count().saturating_sub(MAX_CHARS);
    let end: String = text.chars().skip(skipped).collect();
    if skipped == 0 {
        format!("{end:?}")
    } else {
        format!("{end:?} (first {skipped} characters omitted)")
    }
}
