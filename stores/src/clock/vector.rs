//! Vector clocks, also used as version vectors when they count updates instead of events.
//!
//! Colin Fidge, "Timestamps in Message-Passing Systems That Preserve the Partial Ordering", 1988;
//! Friedemann Mattern, "Virtual Time and Global States of Distributed Systems", 1989. There is one
//! counter per node. An event happened before another if and only if its vector is smaller; the
//! vectors of concurrent events are incomparable. For version vectors, see Parker et al.,
//! "Detection of Mutual Inconsistency in Distributed Systems", 1983.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::node_id::NodeId;

/// A vector clock: the number of known events per node, with 0 for absent nodes. Vectors are
/// partially ordered component-wise.
///
/// A vector is serialised as text such as `n1:3,n2:5`; the empty vector is the empty string.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Vector(Vec<(NodeId, u64)>);

impl Vector {
    /// Creates an empty vector.
    pub fn new() -> Self {
        Vector::default()
    }

    /// Returns the counter of `node`.
    pub fn get(&self, node: NodeId) -> u64 {
        self.0.iter().find(|(other, _)| *other == node).map_or(0, |(_, count)| *count)
    }

    /// Increments the counter of `node` and returns it. Call this for each send, and for each
    /// receive after [`Vector::merge`].
    pub fn tick(&mut self, node: NodeId) -> u64 {
        let count = self.get(node) + 1;
        self.learn(node, count);
        count
    }

    /// Raises the counter of `node` to at least `count`.
    pub fn learn(&mut self, node: NodeId, count: u64) {
        match self.0.binary_search_by_key(&node, |(node, _)| *node) {
            Ok(index) => self.0[index].1 = self.0[index].1.max(count),
            Err(index) if count > 0 => self.0.insert(index, (node, count)),
            Err(_) => {}
        }
    }

    /// Removes the counter of `node`. Used only by a planted bug.
    pub(crate) fn remove_node(&mut self, node: NodeId) {
        self.0.retain(|(other, _)| *other != node);
    }

    /// Takes the component-wise maximum with `other`.
    pub fn merge(&mut self, other: &Vector) {
        for (node, count) in &other.0 {
            self.learn(*node, *count);
        }
    }

    /// Returns `true` if `other <= self` in every component.
    pub(crate) fn covers(&self, other: &Vector) -> bool {
        other.0.iter().all(|(node, count)| self.get(*node) >= *count)
    }

    /// Returns `true` if all counters are zero.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over the nodes and their counters, in node order.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, u64)> {
        self.0.iter().copied()
    }
}

impl PartialOrd for Vector {
    fn partial_cmp(&self, other: &Vector) -> Option<Ordering> {
        match (self.covers(other), other.covers(self)) {
            (true, true) => Some(Ordering::Equal),
            (true, false) => Some(Ordering::Greater),
            (false, true) => Some(Ordering::Less),
            (false, false) => None,
        }
    }
}

impl fmt::Display for Vector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (node, count)) in self.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            write!(f, "{comma}{node}:{count}")?;
        }
        Ok(())
    }
}

impl From<Vector> for String {
    fn from(vector: Vector) -> String {
        vector.to_string()
    }
}

/// Error for text that is not a valid version vector.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid version vector {0:?}; expected a form such as n1:3,n2:5")]
pub struct ParseVectorError(pub(crate) String);

impl FromStr for Vector {
    type Err = ParseVectorError;

    fn from_str(text: &str) -> Result<Self, ParseVectorError> {
        let entry = |entry: &str| {
            let (node, count) = entry.strip_prefix('n')?.split_once(':')?;
            let (node, count) = (node.parse().ok()?, count.parse().ok()?);
            (node > 0 && count > 0).then_some((NodeId(node), count))
        };
        if text.is_empty() {
            return Ok(Vector::new());
        }
        let entries: Option<BTreeMap<NodeId, u64>> = text.split(',').map(entry).collect();
        entries
            .map(|it| Vector(Vec::from_iter(it)))
            .ok_or_else(|| ParseVectorError(text.to_owned()))
    }
}

impl TryFrom<String> for Vector {
    type Error = ParseVectorError;

    fn try_from(text: String) -> Result<Self, ParseVectorError> {
        text.parse()
    }
}
