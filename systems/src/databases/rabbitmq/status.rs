//! Queries the status of the queue. The queries are served by the Erlang script `status.erl`, which
//! each server evaluates at startup.

use std::net::SocketAddr;
use std::time::Duration;

use rashomon_harness::internal::client::status::{NotServing, StatusResult, answer_within};
use rashomon_harness::internal::client::{Endpoint, Endpoints, NodeStatus};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

/// Erlang code that serves status queries. Each server evaluates it at startup.
pub(super) const SCRIPT: &str = include_str!("status.erl");

const PORT: u16 = 5673;

/// Timeout of a status query.
const STATUS_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The status that a server reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Status {
    /// Number of running servers, according to this server.
    pub(super) running: usize,
    /// The server's replica status and the number of messages, if the queue is available.
    pub(super) queue: Option<(NodeStatus, u64)>,
    /// Whether the server knows of no such queue.
    is_queue_missing: bool,
}

impl Status {
    /// Returns the status of the server's replica of the queue.
    pub(super) fn replica(self) -> StatusResult {
        match self.queue {
            Some((replica, _)) => Ok(replica),
            None if self.is_queue_missing => Err(NotServing::DataMissing("queue")),
            None => Err(NotServing::because("the queue is unavailable")),
        }
    }
}

pub(super) async fn query(endpoint: Endpoint) -> Result<Status, NotServing> {
    let response = async {
        let mut text = String::new();
        let mut stream = TcpStream::connect(SocketAddr::new(endpoint.address.ip(), PORT)).await?;
        stream.read_to_string(&mut text).await.map(|_| text)
    };
    let text = answer_within(STATUS_TIMEOUT, response).await?;
    parse(&text).ok_or_else(|| NotServing::answering(&text))
}

/// Whether the queue has no messages, including unacknowledged ones. Every server is queried,
/// because after a partition there may briefly be two leaders with different messages.
pub(super) async fn is_empty(endpoints: &Endpoints) -> bool {
    let mut has_leader = false;
    for endpoint in endpoints.iter() {
        match query(*endpoint).await {
            Ok(Status { queue: Some((replica, messages)), .. })
                if !replica.leads || messages == 0 =>
            {
                has_leader |= replica.leads;
            }
            _ => return false,
        }
    }
    has_leader
}

fn parse(text: &str) -> Option<Status> {
    let (running, queue) = text.split_once(' ').unwrap_or((text, ""));
    let is_queue_missing = queue == "missing";
    let queue = match *queue.split(' ').collect::<Vec<_>>() {
        [term, index, leads, messages] => {
            let number = |text: &str| text.parse::<u64>().ok();
            let replica =
                NodeStatus { leads: leads == "true", term: number(term)?, index: number(index)? };
            Some((replica, number(messages)?))
        }
        _ => None,
    };
    Some(Status { running: running.parse().ok()?, queue, is_queue_missing })
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::client::NodeStatus;

    use super::*;

    #[test]
    fn the_queue_status_is_optional() {
        let replica = NodeStatus { leads: true, term: 2, index: 17 };
        let status = Status { running: 3, queue: Some((replica, 5)), is_queue_missing: false };
        assert_eq!(parse("3 2 17 true 5"), Some(status));
        let reason = |text| parse(text).unwrap().replica().unwrap_err().to_string();
        assert_eq!(reason("1"), "does not serve: the queue is unavailable");
        assert_eq!(reason("3 missing"), "no longer has the queue");
        assert_eq!(parse(""), None);
    }
}
