//! The messages between nodes that a report shows.

use serde::Deserialize;
use serde::Serialize;

/// A message between two nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MessageLine {
    /// Time at which the message arrived or was blocked, in nanoseconds since the start of the run.
    pub time_ns: u64,
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// Whether the message was delivered.
    pub fate: DeliveryStatus,
    /// The message's contents. If there are several lines, the first is a short label.
    pub text: String,
}

/// The delivery status of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum DeliveryStatus {
    /// The message was delivered.
    Arrived,
    /// The network dropped the message.
    Lost,
    /// A partition blocked the message.
    Cut,
    /// The message is delayed until its link is restored.
    Held,
}
