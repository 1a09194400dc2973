//! What a cluster offers to the user's commands, and where its nodes write their assertions.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use rashomon_nemesis::Node;
use rashomon_nemesis::internal::os::exchange::Exchange;

/// The reason why a command's failure inside a node is not a bug of the store.
#[derive(Clone, Debug)]
pub enum Excuse {
    /// A fault that makes programs exit, as in ` after an injected I/O error`.
    Fault(&'static str),
    /// A limit of Rashomon, which fails the run.
    Harness(String),
}

/// Returns the excuse of a command that started at an instant inside a node, and has just failed.
type FindExcuse = dyn Fn(Node, Instant) -> Option<Excuse> + Send + Sync;

/// A sender or receiver of data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peer {
    /// All of the user's commands.
    Commands,
    /// The processes of a node.
    Node(Node),
}

/// Observes whether commands use the store.
pub trait ContactCounter: Send + Sync {
    /// Returns a number that grows whenever commands exchange data with a node, or write an embedded
    /// database's data. Returns `None` if that cannot be observed.
    fn count(&self) -> Option<u64>;

    /// Returns what is missing if an embedded database has restarted, but its commands have never
    /// returned to their earlier data.
    fn why_recovery_is_untested(&self) -> Option<String> {
        None
    }

    /// Returns such a number for each sender and receiver. By default, all contact is with `n1`.
    fn links(&self) -> Option<BTreeMap<(Peer, Peer), u64>> {
        let (count, node) = (self.count()?, Peer::Node(Node(1)));
        Some([((Peer::Commands, node), count), ((node, Peer::Commands), count)].into())
    }
}

type FindDenial = dyn Fn(&str) -> Option<String> + Send + Sync;

/// The surroundings of the user's commands.
#[derive(Clone, Default)]
pub struct CommandEnvironment {
    /// The `host:port` of each node that serves clients.
    pub addresses: Vec<String>,
    /// The words before a command on the clients' side, which give it its network and the nodes' names.
    pub wrapper: Vec<OsString>,
    /// Further environment variables.
    pub variables: Vec<(String, String)>,
    /// The directory through which each node sends its assertions.
    pub exchanges: BTreeMap<Node, Exchange>,
    /// For an embedded database, the node in which all commands run, and their data directory.
    pub embedded: Option<(Node, PathBuf)>,
    /// Tells which failures of commands inside nodes are not bugs.
    pub excuses: Option<Arc<FindExcuse>>,
    /// Finds a write that confinement has denied in the output of a command inside a node.
    pub denials: Option<Arc<FindDenial>>,
    /// A directory for temporary files that vanishes with the run, even if that is killed.
    pub temporary_directory: Option<PathBuf>,
    /// Observes the commands' contact with the store, where that is possible.
    pub contact: Option<Arc<dyn ContactCounter>>,
}

impl CommandEnvironment {
    pub(crate) fn excuse(&self, node: Node, started: Instant) -> Option<Excuse> {
        self.excuses.as_ref()?(node, started)
    }
}

impl fmt::Debug for CommandEnvironment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CommandEnvironment")
            .field("addresses", &self.addresses)
            .finish_non_exhaustive()
    }
}
