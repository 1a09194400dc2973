//! Clients of Maelstrom nodes. Each sends one request at a time to its node, and waits for the
//! response.

pub(crate) mod acknowledged_writes;
pub(crate) mod exchange;
mod kafka;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rashomon_harness::operation::{Answer, Operation, Outcome};
use rashomon_harness::system::{BoxFuture, Client};
use rashomon_nemesis::Node;
use serde_json::Value as Json;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::network::{Message, Router};
use super::nodes::process_faults::Outages;
use super::nodes::processes::NodeIncidents;
use super::protocol::Protocol;
use acknowledged_writes::AcknowledgedWrites;
use exchange::Session;

/// A client's endpoint on the network, which sends requests and waits for their responses.
pub(super) struct RpcClient {
    name: String,
    router: Router,
    inbox: mpsc::UnboundedReceiver<Message>,
    last_msg_id: u64,
    /// The body of the last message that arrived during the latest call but did not answer the
    /// request. Used in error messages.
    pub(super) ignored: Option<Json>,
}

/// The reason why a request got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NoResponse {
    /// The request was definitely not delivered.
    NotSent,
    /// No response arrived in time.
    TimedOut,
}

impl RpcClient {
    pub(super) fn new(router: &Router) -> Self {
        let (name, inbox) = router.open_client();
        RpcClient { name, router: router.clone(), inbox, last_msg_id: 0, ignored: None }
    }

    /// Sends a request to a node, and returns the body of the response.
    pub(super) async fn call(
        &mut self,
        dest: &str,
        mut body: Json,
        timeout: Duration,
    ) -> Result<Json, NoResponse> {
        self.last_msg_id += 1;
        self.ignored = None;
        let id = self.last_msg_id;
        body["msg_id"] = id.into();
        let message = Message::new(&self.name, dest, &body);
        self.router.send(&self.name, message).map_err(|_| NoResponse::NotSent)?;
        let response = async {
            loop {
                match self.inbox.recv().await.map(|message| message.body()) {
                    Some(Ok(body)) if body["in_reply_to"] == id => return body,
                    // Ignore any other message. It is usually a late response to an earlier
                    // request.
                    Some(other) => self.ignored = other.ok(),
                    None => std::future::pending().await,
                }
            }
        };
        tokio::time::timeout(timeout, response).await.map_err(|_| NoResponse::TimedOut)
    }
}

impl Drop for RpcClient {
    fn drop(&mut self) {
        self.router.close_inbox(&self.name);
    }
}

/// A workload client that sends its operations to one Maelstrom node.
pub(super) struct NodeClient {
    pub(super) session: Session,
    pub(super) protocol: Protocol,
    pub(super) home: Node,
    /// The name under which the client's node is addressed in messages, such as `n0`.
    pub(super) address: String,
    pub(super) timeout: Duration,
    pub(super) observations: Arc<Mutex<AcknowledgedWrites>>,
    pub(super) incidents: NodeIncidents,
    pub(super) outages: Outages,
}

impl NodeClient {
    async fn execute(&mut self, operation: &Operation) -> Outcome {
        let indeterminate = |why: String| match operation.is_read() {
            // A read has no effect, so an indeterminate one counts as failed.
            true => Outcome::Fail(why),
            false => Outcome::Info(why),
        };
        if self.outages.is_down(self.home) {
            return Outcome::Fail(format!("{} is down", self.address));
        }
        let result = self.session.perform(&self.address, operation, self.timeout).await;
        if let Some(warning) = self.session.warning.take() {
            self.incidents.warn(&self.address, warning);
        }
        match result {
            Ok(parsed) => parsed.unwrap_or_else(|error| {
                self.incidents
                    .record_violation(&self.address, format!("sent an invalid response: {error}"));
                indeterminate(error)
            }),
            Err(reason) => {
                let mut observations = self.observations.lock();
                observations.successes.has_timeouts |= reason == NoResponse::TimedOut;
                let why = self.incidents.describe_incident(&self.address);
                let why = why.unwrap_or_else(|| format!("no response within {:?}", self.timeout));
                if reason == NoResponse::NotSent { Outcome::Fail(why) } else { indeterminate(why) }
            }
        }
    }
}

impl Client for NodeClient {
    fn home(&self) -> Node {
        self.home
    }

    fn renew(&mut self, _process: u64) {
        self.session.renew();
    }

    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
        Box::pin(async {
            let invoked_at = Instant::now();
            let outcome = self.execute(operation).await;
            let mut observations = self.observations.lock();
            let unavailable = self.outages.since(invoked_at, self.home);
            observations.successes.add(self.protocol, operation, &outcome, unavailable);
            observations.record(operation, &outcome, invoked_at);
            Answer { outcome, node: self.home }
        })
    }
}
