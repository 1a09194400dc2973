//! Vector clocks. They are called version vectors if they count changes instead of events.
//!
//! Colin Fidge, "Timestamps in Message-Passing Systems That Preserve the Partial Ordering", 1988;
//! Friedemann Mattern, "Virtual Time and Global States of Distributed Systems", 1989. One counter a
//! node: an event happened before another exactly if its vector is smaller, and two that neither
//! could have influenced are not comparable. Parker et al., "Detection of Mutual Inconsistency in
//! Distributed Systems", 1983, for the same numbers as the history of a datum.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::replica::NodeId;

/// For each node the number of its known events; 0 for nodes that are missing. The order is
/// inclusion, so it is partial.
///
/// It is sent as text: `n1:3,n2:5`, or an empty one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Vector(Vec<(NodeId, u64)>);

impl Vector {
    /// An empty vector.
    pub fn new() -> Self {
        Vector::default()
    }

    /// The number of known events of a node.
    pub fn get(&self, node: NodeId) -> u64 {
        self.0.iter().find(|(other, _)| *other == node).map_or(0, |(_, count)| *count)
    }

    /// Counts an event of a node. Sending a message is one, and so is receiving one, after
    /// [`Vector::merge`].
    pub fn tick(&mut self, node: NodeId) -> u64 {
        let count = self.get(node) + 1;
        self.learn(node, count);
        count
    }

    /// Adds a node's events up to this number.
    pub fn learn(&mut self, node: NodeId, count: u64) {
        match self.0.binary_search_by_key(&node, |(node, _)| *node) {
            Ok(place) => self.0[place].1 = self.0[place].1.max(count),
            Err(place) if count > 0 => self.0.insert(place, (node, count)),
            Err(_) => {}
        }
    }

    /// Forgets the events of a node: a planted bug.
    pub(crate) fn forget(&mut self, node: NodeId) {
        self.0.retain(|(other, _)| *other != node);
    }

    /// Adds all events of another vector.
    pub fn merge(&mut self, other: &Vector) {
        for (node, count) in &other.0 {
            self.learn(*node, *count);
        }
    }

    /// Whether it has all events of another: `other <= self`.
    pub fn covers(&self, other: &Vector) -> bool {
        other.0.iter().all(|(node, count)| self.get(*node) >= *count)
    }

    /// Whether each has events that the other has not.
    pub fn is_concurrent_with(&self, other: &Vector) -> bool {
        self.partial_cmp(other).is_none()
    }

    /// Whether it has no events.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The nodes in order, each with its number of events.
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
        for (place, (node, count)) in self.iter().enumerate() {
            let comma = if place == 0 { "" } else { "," };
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

/// A text that is no vector.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a version vector is like n1:3,n2:5, not {0:?}")]
pub struct NoVector(pub(crate) String);

impl FromStr for Vector {
    type Err = NoVector;

    fn from_str(text: &str) -> Result<Self, NoVector> {
        let entry = |entry: &str| {
            let (node, count) = entry.strip_prefix('n')?.split_once(':')?;
            let (node, count) = (node.parse().ok()?, count.parse().ok()?);
            (node > 0 && count > 0).then_some((NodeId(node), count))
        };
        if text.is_empty() {
            return Ok(Vector::new());
        }
        let entries: Option<BTreeMap<NodeId, u64>> = text.split(',').map(entry).collect();
        entries.map(|it| Vector(Vec::from_iter(it))).ok_or_else(|| NoVector(text.to_owned()))
    }
}

impl TryFrom<String> for Vector {
    type Error = NoVector;

    fn try_from(text: String) -> Result<Self, NoVector> {
        text.parse()
    }
}
