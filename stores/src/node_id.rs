//! The number of a node.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

/// A node of the cluster, numbered from 1 and printed as `n1`, `n2`, ...
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeId(pub u16);

impl Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}
