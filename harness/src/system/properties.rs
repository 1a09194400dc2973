//! The constant properties of a system.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_nemesis::Node;

use crate::plan::Plan;
use crate::workload::name::WorkloadName;

/// Default time that a healed system may go without progress. It is generous, so that a slow
/// machine does not cause a false violation.
pub const PROGRESS_TIMEOUT: Duration = Duration::from_secs(30);

/// The election time of a system that states none.
pub(crate) const DEFAULT_ELECTION_TIME: Duration = Duration::from_secs(3);

/// The constants that describe a system, whatever its size. The defaults suit a store that needs no
/// special setup.
#[derive(Clone, Debug)]
pub struct Properties {
    /// Whether `rashomon test --store` selects this system by its name. If not, only the program that
    /// defines the system can repeat its runs.
    pub is_selectable: bool,
    /// Where the nodes run and keep their data.
    pub hosting: Hosting,
    /// Whether the nodes run in virtual time, on tokio's paused clock.
    pub has_virtual_time: bool,
    /// Whether nodes change their user, as the entry points of container images do.
    pub needs_user_ids: bool,
    /// Whether each client is a separate process, which makes clients expensive.
    pub has_client_processes: bool,
    /// Whether a node's data may have any path, as in a container's volumes and own files.
    pub may_keep_data_anywhere: bool,
    /// The system's node roles, each with the nodes that have it. A fault schedule can refer to them as
    /// `role:NAME`.
    pub roles: Vec<(String, Vec<Node>)>,
    /// The names of n1, n2 and so on, or nothing if they have no other names. Schedules accept these
    /// names, and the history and reports show them. They must be distinct host names, and none may be
    /// the number of another node.
    pub node_names: Vec<String>,
    /// The names of the processes that run once before the workload. They are numbered after the
    /// [named](Self::node_names) nodes.
    pub setup_names: Vec<String>,
    /// The nodes that a fault targets only if a schedule names them. Selectors such as `majority` do
    /// not count them. At least one node must not be spared.
    pub spared_nodes: BTreeSet<Node>,
    /// The nodes whose data the other nodes may lack, such as the services beside a store's servers.
    /// Random faults do not damage their files.
    pub unreplicated_nodes: BTreeSet<Node>,
    /// The workloads that the system defines or was made for. The first is its default.
    pub own_workloads: Vec<WorkloadName>,
    /// Whether the clients support the workload option `value-size`, which pads values.
    pub pads_values: bool,
    /// The default client timeout for one operation.
    pub operation_timeout: Duration,
    /// The store's own declarations of which failures of test commands are outages.
    pub declared_outages: Vec<String>,
    /// The names of the system's [custom faults](super::Cluster::custom_fault).
    pub custom_faults: Vec<String>,
    /// The names of the system's [admin actions](super::Cluster::admin), such as `compact`.
    pub admin_actions: Vec<String>,
    /// The admin actions that take seconds or reduce redundancy. `rashomon hunt` uses them sparingly.
    pub disruptive_actions: &'static [&'static str],
    /// The workloads and admin actions that `rashomon hunt` should skip, although they are supported.
    pub unsuited_to_hunts: &'static [&'static str],
    /// Whether the system may reject a membership or leadership request whose change has already
    /// happened, such as adding a member. Recovery then sends no request that it can avoid, and a
    /// failed request is not a violation.
    pub rejects_repeated_orders: bool,
    /// How long a leader must be unavailable before it is certain to be replaced.
    pub election_time: Duration,
    /// Whether the user has stated the [election time](Self::election_time). Otherwise a fault waits
    /// longer than that for a failover.
    pub declares_election_time: bool,
    /// Whether the system may have a leader although its profile has none, because the user has not
    /// described it.
    pub may_hide_leader: bool,
    /// Whether the system checksums its files, so that a bit flip on one node must not violate a
    /// guarantee.
    pub detects_corruption: bool,
    /// Whether the store claims to survive power loss. Tests that were written for other faults meet it
    /// only then, or on request.
    pub claims_durability: bool,
    /// A warning about a setting that has no effect, if there is one.
    pub unused_setting: Option<String>,
    /// Sentences on how the user's description of the system was understood, such as which services get
    /// faults. A command that starts many runs prints them once.
    pub setup_notes: Vec<String>,
    /// Whether the user has not said how the store orders writes. The perfect clocks of its
    /// guarantees are then only a default. A request copies this into its plan.
    pub has_unstated_clocks: bool,
    /// The size of the largest cluster that claims to serve after the loss of any minority, or 0.
    pub survives_minority_of: u16,
    /// Whether the store says that it may need a minority, so that no majority has to serve alone.
    pub needs_minority: bool,
    /// The time in which the store claims to recover, which `--recovery-timeout` replaces.
    pub recovery_timeout: Option<Duration>,
    /// The place where the user states the store's claims.
    pub claims: ClaimSource,
    /// Whether the store runs with its usual number of nodes, unless the user asks for another.
    pub keeps_size: bool,
    /// Whether the store is one of Rashomon's own, whose recovery is tested by rotating the leader.
    pub is_builtin: bool,
    /// Whether the nodes share `localhost`, so that they must run on loopback addresses.
    pub shares_localhost: bool,
    /// Whether some threads of a paused node may keep running.
    pub has_partial_pauses: bool,
    /// Whether the user has stated that their commands use the store, where that cannot be counted.
    pub assumes_contact: bool,
}

impl Default for Properties {
    fn default() -> Self {
        Properties {
            is_selectable: false,
            hosting: Hosting::Processes,
            has_virtual_time: false,
            needs_user_ids: false,
            has_client_processes: false,
            may_keep_data_anywhere: false,
            roles: Vec::new(),
            node_names: Vec::new(),
            setup_names: Vec::new(),
            spared_nodes: BTreeSet::new(),
            unreplicated_nodes: BTreeSet::new(),
            own_workloads: Vec::new(),
            pads_values: false,
            operation_timeout: Duration::from_millis(Plan::OPERATION_TIMEOUT_MS),
            declared_outages: Vec::new(),
            custom_faults: Vec::new(),
            admin_actions: Vec::new(),
            disruptive_actions: &[],
            unsuited_to_hunts: &[],
            rejects_repeated_orders: false,
            election_time: DEFAULT_ELECTION_TIME,
            declares_election_time: false,
            may_hide_leader: false,
            detects_corruption: false,
            claims_durability: true,
            unused_setting: None,
            setup_notes: Vec::new(),
            has_unstated_clocks: false,
            survives_minority_of: 0,
            needs_minority: false,
            recovery_timeout: None,
            claims: ClaimSource::System,
            keeps_size: false,
            is_builtin: false,
            shares_localhost: false,
            has_partial_pauses: false,
            assumes_contact: false,
        }
    }
}

/// Where a store's nodes run and keep their data, which decides the faults that can act on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Hosting {
    /// Each run starts its own processes, or simulates them. The system injects the faults itself.
    Processes,
    /// Each run starts unmodified binaries in a sandbox, where they can be traced. Their data is in
    /// directories of the run.
    Sandbox,
    /// The nodes are tasks in this process, or talk only to it through pipes. Only the kinds of
    /// fault in the profile can act on them.
    Embedded,
    /// The nodes are already running. Their data is out of reach, and all runs share them.
    External,
}

/// The place where a store's claims are stated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClaimSource {
    /// The code of its `System`, whose default recovery timeout is a claim too.
    System,
    /// A store file.
    StoreFile,
    /// An implementation of `Embedded`.
    RustTest,
}

impl ClaimSource {
    /// Returns how to say whether the store survives the loss of a minority, if the user can.
    pub(crate) fn minority_advice(self) -> Option<&'static str> {
        match self {
            ClaimSource::System => None,
            ClaimSource::StoreFile => Some(
                "add `survives_minority = true` to the store file if that is a bug, or `false` if not",
            ),
            ClaimSource::RustTest => {
                Some("set `SURVIVES_MINORITY` to true if that is a bug, or `NEEDS_MINORITY` if not")
            }
        }
    }

    /// Returns how to state the time in which replicas must converge, if the default is no claim.
    pub(crate) fn deadline_advice(self) -> Option<&'static str> {
        match self {
            ClaimSource::System => None,
            ClaimSource::StoreFile => Some("state it as `recovery_timeout_ms` in the store file"),
            ClaimSource::RustTest => Some("set `RECOVERY_TIMEOUT` in the test"),
        }
    }
}

impl Properties {
    /// The value of [`Self::survives_minority_of`] if the claim holds for every size.
    pub const ANY_SIZE: u16 = u16::MAX;

    /// Returns whether each node needs its own network namespace, in a network created for the run.
    /// If so, the whole run takes place in a sandbox, which does not need root.
    pub fn needs_hosts(&self) -> bool {
        self.hosting == Hosting::Sandbox
    }
}
