//! Deprecated aliases that keep code written for release 0.1.0 (commit 92e839f) compiling. See
//! `docs/upgrading.md`.
#![doc(hidden)]

#[deprecated(
    note = "unused by Rashomon; use `Schedule::generate` or `Mixture` for random schedules"
)]
pub(crate) mod mutate;
pub(crate) mod renamed;

use std::collections::BTreeSet;

use crate::{
    Action, CleanupJournal, Fault, FaultKind, FaultKinds, FileFault, Injector, JournalEntry,
    JournalError, Links, Mixture, Node, NodeFault, NodeSet, Shutdown,
};

pub use renamed::root::*;

// These old names are re-exports, so they produce no deprecation warning. Type aliases would warn,
// but would break `use Trouble::*`, `Packages(set)` and `impl Wires`.
#[cfg(target_os = "linux")]
pub use crate::FsyncFault as Mishap;
#[deprecated(note = "see docs/upgrading.md")]
pub use crate::{
    FaultKind as Package, FaultKinds as Packages, FileFault as Damage, InjectError as HandsError,
    LinkFault as Trouble, Network as Wires, NodeFault as Ailment, Shutdown as Ending,
};

#[deprecated(note = "use `Injector`")]
pub type Hands<W = Links> = Injector<W>;

#[deprecated(note = "use `CleanupJournal`")]
pub type Leases = CleanupJournal;

#[deprecated(note = "use `JournalEntry`")]
pub type Lease = JournalEntry;

#[deprecated(note = "use `JournalError`")]
pub type LeaseError = JournalError;

#[allow(non_snake_case, reason = "these functions stand in for renamed variants")]
#[doc(hidden)]
impl Fault {
    #[deprecated(note = "use `Fault::Shutdown`")]
    pub const fn End(shutdown: Shutdown, nodes: NodeSet) -> Self {
        Fault::Shutdown(shutdown, nodes)
    }

    #[deprecated(note = "use `Fault::Node`")]
    pub const fn Ail(fault: NodeFault, nodes: NodeSet) -> Self {
        Fault::Node(fault, nodes)
    }

    #[deprecated(note = "use `Fault::File`")]
    pub const fn Damage(fault: FileFault, nodes: NodeSet) -> Self {
        Fault::File(fault, nodes)
    }
}

#[allow(non_snake_case, reason = "these functions stand in for renamed variants")]
#[doc(hidden)]
impl Action {
    #[deprecated(note = "use `Action::Shutdown`")]
    pub const fn End(shutdown: Shutdown, nodes: BTreeSet<Node>) -> Self {
        Action::Shutdown(shutdown, nodes)
    }

    #[deprecated(note = "use `Action::Node`")]
    pub const fn Ail(fault: NodeFault, nodes: BTreeSet<Node>) -> Self {
        Action::Node(fault, nodes)
    }

    #[deprecated(note = "use `Action::File`")]
    pub const fn Damage(fault: FileFault, nodes: BTreeSet<Node>) -> Self {
        Action::File(fault, nodes)
    }
}

#[allow(non_upper_case_globals, reason = "this constant stands in for a renamed variant")]
#[doc(hidden)]
impl FaultKind {
    #[deprecated(note = "use `FaultKind::Link`")]
    pub const Network: Self = FaultKind::Link;
}

impl Mixture {
    #[deprecated(note = "use `Mixture::kinds`")]
    pub fn packages(&self) -> FaultKinds {
        self.kinds()
    }
}
