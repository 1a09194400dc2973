//! Former names of renamed items. See `docs/upgrading.md`.

#[cfg(target_os = "linux")]
use crate::inject::hosts::{Hosts, HostsError};
use crate::{
    CleanupJournal, Cluster, Fault, FaultKind, FaultKinds, FileFault, Grudge, Identity,
    InjectError, Injector, JournalEntry, JournalError, Launch, LinkError, LinkFault, LinkImpact,
    Links, Mixture, Network, Node, NodeFault, NodeProcess, Outcome, Part, ProcessError, Resource,
    Schedule,
};
#[cfg(target_os = "linux")]
use crate::{DiskError, FsyncFault, FsyncInjector, Volume};

/// Deprecated aliases that are re-exported from the crate root.
pub(crate) mod root {
    #[deprecated(note = "use `LinkImpact`")]
    #[doc(hidden)]
    pub type Bite = crate::LinkImpact;

    #[cfg(target_os = "linux")]
    #[deprecated(note = "use `ProcessClock`")]
    #[doc(hidden)]
    pub type ForeignClock = crate::ProcessClock;

    #[cfg(target_os = "linux")]
    #[deprecated(note = "use `FsyncInjector`")]
    #[doc(hidden)]
    pub type Fsyncs = crate::FsyncInjector;

    #[deprecated(note = "use `Direction`")]
    pub use crate::Direction as Ways;

    #[deprecated(note = "use `Resource`")]
    pub use crate::Resource as Holding;

    #[deprecated(note = "use `TextDuration`")]
    pub use crate::TextDuration as Moment;
}

/// Deprecated aliases that are re-exported from the `hosts` module.
#[cfg(target_os = "linux")]
pub(crate) mod hosts {
    use std::path::Path;
    use std::process::Command;

    use crate::inject::hosts::HostsError;

    #[deprecated(note = "use `privileged_sandbox`")]
    pub fn sandbox_of_root(program: &Path) -> Result<Command, HostsError> {
        crate::inject::hosts::privileged_sandbox(program)
    }
}

#[doc(hidden)]
impl Cluster {
    #[deprecated(note = "use `Cluster::MIN_MEMBERS`")]
    pub const FLOOR: usize = Cluster::MIN_MEMBERS;

    #[deprecated(note = "use `Cluster::MAX_MEMBERS`")]
    pub const CEILING: usize = Cluster::MAX_MEMBERS;
}

impl LinkImpact {
    #[deprecated(note = "use `LinkImpact::took_effect`")]
    pub fn bit(&self) -> bool {
        self.took_effect()
    }
}

impl Links {
    #[deprecated(note = "use `Links::impacts`")]
    pub fn bites(&self) -> Vec<LinkImpact> {
        self.impacts()
    }

    #[deprecated(note = "use `Links::inject`")]
    pub fn strike(&mut self, link_fault: LinkFault, grudge: &Grudge) -> Result<(), LinkError> {
        self.inject(link_fault, grudge)
    }

    #[deprecated(note = "use `Links::close`")]
    pub async fn shut(self) {
        self.close().await;
    }
}

#[cfg(target_os = "linux")]
impl Hosts {
    #[deprecated(note = "use `Hosts::impacts`")]
    pub async fn bites(&self) -> Result<Vec<LinkImpact>, HostsError> {
        self.impacts().await
    }

    #[deprecated(note = "use `Hosts::inject`")]
    pub async fn strike(
        &mut self,
        link_fault: LinkFault,
        grudge: &Grudge,
    ) -> Result<(), HostsError> {
        self.inject(link_fault, grudge).await
    }

    #[deprecated(note = "use `Hosts::attach_disk`")]
    pub fn equip(&mut self, node: Node, volume: Volume) {
        self.attach_disk(node, volume);
    }

    #[deprecated(note = "use `Hosts::open_with_journal`")]
    pub async fn open_under(
        nodes: impl IntoIterator<Item = Node>,
        journal: &CleanupJournal,
    ) -> Result<Self, HostsError> {
        Self::open_with_journal(nodes, journal).await
    }
}

#[cfg(target_os = "linux")]
impl FsyncInjector {
    #[deprecated(note = "use `FsyncInjector::attach`")]
    pub fn seize(pid: u32, fault: FsyncFault, journal: &CleanupJournal) -> Result<Self, DiskError> {
        Self::attach(pid, fault, journal)
    }
}

#[doc(hidden)]
impl Fault {
    #[deprecated(note = "use `Fault::is_injection`")]
    pub fn is_strike(&self) -> bool {
        self.is_injection()
    }

    #[deprecated(note = "use `Fault::is_reconfiguration`")]
    pub fn is_order(&self) -> bool {
        self.is_reconfiguration()
    }

    #[deprecated(note = "use `Fault::healing_step`")]
    pub fn mend(&self) -> Option<Fault> {
        self.healing_step()
    }
}

impl<W: Network> Injector<W> {
    #[deprecated(note = "use `Injector::heal_all`")]
    pub async fn mend(&mut self) -> (Outcome, Vec<InjectError>) {
        self.heal_all().await
    }

    #[deprecated(note = "use `Injector::is_corrupted`")]
    pub fn is_spoilt(&self, node: Node) -> bool {
        self.is_corrupted(node)
    }

    #[deprecated(note = "use `Injector::set_removed`")]
    pub fn is_to_leave(&mut self, node: Node, leaves: bool) {
        self.set_removed(node, leaves);
    }
}

#[doc(hidden)]
impl FaultKind {
    #[deprecated(note = "use `FaultKind::healing_step`")]
    pub fn mend(self) -> Fault {
        self.healing_step()
    }

    #[deprecated(note = "use `FaultKind::leader_fault`")]
    pub fn leader_strike(self) -> Fault {
        self.leader_fault()
    }
}

impl FileFault {
    #[deprecated(note = "use `FileFault::corrupts`")]
    pub fn spoils(self) -> bool {
        self.corrupts()
    }
}

impl Grudge {
    #[deprecated(note = "use `Grudge::contains`")]
    pub fn silences(&self, from: Node, to: Node) -> bool {
        self.contains(from, to)
    }
}

#[doc(hidden)]
impl Outcome {
    #[deprecated(note = "use `Outcome::affected_links`")]
    pub fn bitten(&self) -> usize {
        self.affected_links()
    }
}

impl CleanupJournal {
    #[deprecated(note = "use `CleanupJournal::record`")]
    pub fn take(&self, holding: Resource) -> Result<JournalEntry, JournalError> {
        self.record(holding)
    }
}

impl Identity {
    #[deprecated(note = "use `Identity::is_running`")]
    pub fn lives(self) -> bool {
        self.is_running()
    }
}

#[doc(hidden)]
impl LinkFault {
    #[deprecated(note = "use `LinkFault::blocks_all_messages`")]
    pub fn closes(self) -> bool {
        self.blocks_all_messages()
    }
}

impl Part {
    #[deprecated(note = "use `Part::heal_verb`")]
    pub fn cure(self) -> &'static str {
        self.heal_verb()
    }
}

#[doc(hidden)]
impl NodeFault {
    #[deprecated(note = "use `NodeFault::exhausts_resource`")]
    pub fn starves(self) -> bool {
        self.exhausts_resource()
    }
}

impl NodeProcess {
    #[deprecated(note = "use `NodeProcess::send_line`")]
    pub async fn tell(&mut self, line: &str) -> Result<bool, ProcessError> {
        self.send_line(line).await
    }

    #[deprecated(note = "use `NodeProcess::limit_memory`")]
    pub fn squeeze(&mut self) -> Result<bool, ProcessError> {
        self.limit_memory()
    }

    #[deprecated(note = "use `NodeProcess::lift_limits`")]
    pub async fn free(&mut self) -> Result<bool, ProcessError> {
        self.lift_limits().await
    }

    #[deprecated(note = "use `NodeProcess::start_with_journal`")]
    pub fn start_under(
        node: Node,
        launch: Launch,
        journal: &CleanupJournal,
    ) -> Result<Self, ProcessError> {
        Self::start_with_journal(node, launch, journal)
    }
}

#[doc(hidden)]
impl Schedule {
    #[deprecated(note = "use `Schedule::without_unknown_nodes`")]
    pub fn sound(self, size: u16) -> Self {
        self.without_unknown_nodes(size)
    }
}

impl Mixture {
    #[deprecated(note = "use `Mixture::generate`")]
    pub fn draw(kinds: &FaultKinds, seed: u64) -> Self {
        Self::generate(kinds, seed)
    }
}
