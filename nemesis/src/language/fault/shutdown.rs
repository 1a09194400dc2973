//! The ways in which a fault stops the process of a node.

/// The way in which a fault stops a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Shutdown {
    /// The process is killed without warning, as by SIGKILL.
    Kill,
    /// The process is shut down gracefully.
    Stop,
    /// Power loss: the process stops, and some or all of its unsynced data is lost.
    PowerLoss,
}

impl Shutdown {
    /// All kinds of shutdown.
    pub const ALL: [Shutdown; 3] = [Shutdown::Kill, Shutdown::Stop, Shutdown::PowerLoss];

    /// Returns the fault's keyword in a schedule, such as `kill`.
    pub fn verb(self) -> &'static str {
        match self {
            Shutdown::Kill => "kill",
            Shutdown::Stop => "stop",
            Shutdown::PowerLoss => "power-loss",
        }
    }

    /// Returns the past tense of the fault, for descriptions such as `n1 killed`.
    pub(crate) fn past_tense(self) -> &'static str {
        match self {
            Shutdown::Kill => "killed",
            Shutdown::Stop => "stopped",
            Shutdown::PowerLoss => "lost power",
        }
    }
}
