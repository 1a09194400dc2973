//! The inputs that a driver passes to a run, and the effects that it executes.

use rashomon_nemesis::{Action, Node};

use crate::operation::entry::Entry;
use crate::operation::{Answer, Operation};
use crate::results::recovery::Recovery;
use crate::system::cluster_state::Membership;
use crate::system::membership::{Member, Reply, Task};
use crate::system::{Applied, Leader, Unsettled};

/// Identifies a timer. A run sets it with [`Effect::Wake`], and receives it back as
/// [`Input::Alarm`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alarm {
    /// The next operation is due.
    Operation,
    /// A step of the schedule is due.
    Step(usize),
    /// The trigger or delay that a step was waiting for has occurred.
    Triggered(usize),
    /// The next batch of schedule steps should be generated.
    Schedule,
    /// A fault that was injected late has lasted long enough.
    Healing,
    /// The leader should be polled.
    Watch,
    /// A membership or leadership request should be sent, retried or abandoned.
    Order {
        /// ID of the request.
        number: u64,
        /// Generation counter of the request, used to ignore stale timers.
        age: u64,
    },
}

/// A status query to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Query {
    /// Periodic poll for the leader and for the link faults that have taken effect.
    Watch,
    /// Query for the leader and the link faults that have taken effect, made just before injecting
    /// a fault.
    Strike,
    /// Query for the cluster's members, made before a membership or leadership request.
    Members {
        /// ID of the request.
        order: u64,
        /// Generation counter of the request, used to ignore stale responses.
        age: u64,
        /// The node that is presumed to be the leader. If it is given, the driver may leave out
        /// followers whose data is undamaged.
        hint: Option<Node>,
    },
    /// Query whether the nodes have converged.
    Settled {
        /// Whether the nodes must agree in a consistent snapshot of the cluster, which rules out
        /// momentary agreement.
        thorough: bool,
    },
}

/// An event that a driver passes to [`Run::step`](super::machine::Run::step).
#[derive(Debug)]
pub enum Input {
    /// The run begins.
    Begin,
    /// A timer has fired.
    Alarm(Alarm),
    /// The run's current deadline, as returned by [`Run::pause`](super::machine::Run::pause), has been reached.
    PauseOver,
    /// A client's operation has completed, and the driver has recorded the completion.
    Ended {
        /// Index of the client.
        client: usize,
        /// The operation's outcome.
        answer: Answer,
    },
    /// The response to [`Query::Watch`] or [`Query::Strike`].
    Leader {
        /// The query that this responds to.
        query: Query,
        /// The current leader, if known.
        leader: Option<Leader>,
        /// IDs of the link faults that have affected any traffic.
        took_effect: Vec<u64>,
    },
    /// The response to [`Query::Members`].
    Members {
        /// ID of the request.
        order: u64,
        /// Generation counter of the request, copied from the query.
        age: u64,
        /// The membership view of each node that responded.
        members: Vec<Member>,
    },
    /// The response to [`Query::Settled`].
    Settled(Result<(), Unsettled>),
    /// An [`Effect::Apply`] or [`Effect::Calm`] has completed.
    Applied(Applied),
    /// A node responded to an [`Effect::Order`].
    Replied {
        /// ID of this attempt at the membership or leadership request.
        request: u64,
        /// The node's response.
        reply: Reply,
    },
    /// End the workload early. Healing and the final reads still happen.
    Stop,
}

/// An action that a run requests from its driver.
#[derive(Debug)]
pub enum Effect {
    /// Append this entry to the history.
    Record(Entry),
    /// Set a timer.
    Wake {
        /// Expiry time, in nanoseconds since the start of the run.
        at: u64,
        /// The timer to pass back as [`Input::Alarm`].
        alarm: Alarm,
    },
    /// Perform an operation on a client, and record its invocation and completion.
    Invoke {
        /// Index of the client.
        client: usize,
        /// The operation.
        operation: Operation,
    },
    /// Create a client that performs the final reads at this node. The client gets the next unused
    /// index.
    Reader(Node),
    /// Query the cluster.
    Ask(Query),
    /// Inject or heal a fault. Only one such action is in progress at a time.
    Apply {
        /// The action.
        action: Action,
        /// ID of the fault, if the action injects one.
        fault: Option<u64>,
        /// IDs of the faults that the action heals.
        ends: Vec<u64>,
    },
    /// Stop the random faults of the simulated environment, if there are any. Sent after all
    /// scheduled faults are healed.
    Calm,
    /// Send a membership or leadership request to a node.
    Order {
        /// ID of this attempt at the request.
        request: u64,
        /// The node to send the request to.
        node: Node,
        /// The requested change.
        task: Task,
    },
    /// Notify the cluster of a membership change.
    Membership(Membership),
    /// Print a progress message.
    Say(String),
    /// The run is over.
    Done(Recovery),
}
