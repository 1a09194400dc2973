//! The kinds of reason why a cluster has not recovered.

use rashomon_checker::internal::verdict::process_exit::ProcessExit;

/// What keeps a cluster from having recovered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Obstacle {
    /// A node does not serve requests.
    #[default]
    Unavailable,
    /// A node has failed, or has not passed its health check. The lines after the first of the
    /// description quote its output.
    Unhealthy,
    /// A node has exited. The lines after the first of the description quote its log.
    Exited(ProcessExit),
    /// The nodes serve, but differ in their data.
    Disagreement,
    /// The nodes serve, but none of them leads.
    NoLeader,
    /// A node that should be a member is none, or the reverse.
    Membership,
    /// A node has lost data that another node still has.
    ReplicaLost,
    /// A node has lost data, and no node is known to have it.
    DataLost,
}

impl Obstacle {
    /// Returns the name of the finding about a recovery that has failed for this reason.
    pub(crate) fn finding_name(self) -> &'static str {
        match self {
            Obstacle::Unavailable | Obstacle::Unhealthy | Obstacle::Exited(_) => "node-unavailable",
            Obstacle::Disagreement => "nodes-disagree",
            Obstacle::NoLeader => "no-leader",
            Obstacle::Membership => "membership-stuck",
            Obstacle::ReplicaLost => "replica-lost",
            Obstacle::DataLost => "data-missing",
        }
    }
}

/// The reason why a cluster has not converged yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unsettled {
    /// The kind of problem. By default, a node does not serve requests.
    pub kind: Obstacle,
    /// Description of the problem, such as `n2 does not answer`.
    pub why: String,
    /// A digest of the nodes' state. The cluster counts as making progress while this changes.
    pub state: u64,
}
