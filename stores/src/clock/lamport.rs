//! Lamport clocks: a counter that always exceeds the timestamps of all received messages.
//!
//! Leslie Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System", CACM 21(7),
//! 1978. If one event happened before another, it has the smaller timestamp. The converse does not
//! hold: the events may be concurrent. Node IDs break ties (the paper's total order ⇒), so no two
//! events have the same timestamp.

use serde::{Deserialize, Serialize};

use crate::replica::NodeId;

/// A Lamport timestamp, ordered by counter and then by node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stamp {
    /// An upper bound on the length of the longest causal chain that ends in this event.
    pub counter: u64,
    /// The node on which the event occurred.
    pub node: NodeId,
}

/// A node's Lamport clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clock {
    last: Stamp,
}

impl Clock {
    /// Creates a clock for `node` that starts at zero.
    pub fn new(node: NodeId) -> Self {
        Clock { last: Stamp { counter: 0, node } }
    }

    /// Returns the timestamp for a local or send event (rule IR1).
    pub fn tick(&mut self) -> Stamp {
        self.last.counter += 1;
        self.last
    }

    /// Returns the timestamp for receiving a message with timestamp `sent` (rule IR2).
    pub fn receive(&mut self, sent: Stamp) -> Stamp {
        self.last.counter = self.last.counter.max(sent.counter);
        self.tick()
    }
}
