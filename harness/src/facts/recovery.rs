//! The facts in the reason why a cluster [has not recovered](crate::run::recovery::Recovery::missing).

use std::fmt;

use rashomon_nemesis::Node;

/// The words after a node's name that say that the node answers, but has lost the test's data.
const NO_LONGER_HAS: &str = "no longer has";
/// The words after a node's name that say that the node has the data that another node has lost.
const STILL_HAS_IT: &str = "still has it";

/// Data of the test that a node has lost. Its text follows the name of that node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MissingData<'a> {
    /// The kind of object that is gone, such as `table`.
    pub what: &'a str,
    /// Another node that still has the data.
    pub kept_by: Option<Node>,
}

impl fmt::Display for MissingData<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{NO_LONGER_HAS} the {}", self.what)?;
        self.kept_by.map_or(Ok(()), |node| write!(f, ", but {node} {STILL_HAS_IT}"))
    }
}

/// The kind of reason why a cluster has not recovered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnsettledKind {
    /// A node has lost data, and no node is known to have it.
    DataLost,
    /// A node has lost data that another node still has.
    ReplicaLost,
    /// A node has exited. The lines after the first quote its log.
    NodeExited,
    /// Any other reason.
    Other,
}

impl UnsettledKind {
    /// Returns the kind of the reason `why`.
    pub fn read(why: &str) -> Self {
        match reports_missing_data(why) {
            true if why.contains(STILL_HAS_IT) => UnsettledKind::ReplicaLost,
            true => UnsettledKind::DataLost,
            false if why.contains('\n') => UnsettledKind::NodeExited,
            false => UnsettledKind::Other,
        }
    }

    /// Returns whether some node has lost the test's data.
    pub fn is_missing_data(self) -> bool {
        matches!(self, UnsettledKind::DataLost | UnsettledKind::ReplicaLost)
    }
}

/// Returns whether `why`, the reason for a failed recovery, is that a node has lost the test's data.
fn reports_missing_data(why: &str) -> bool {
    why.split_once(' ').is_some_and(|(_node, reason)| reason.starts_with(NO_LONGER_HAS))
}
