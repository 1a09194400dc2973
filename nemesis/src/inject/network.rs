//! The [`Network`] trait, which lets an [`Injector`](super::injector::Injector) work with either proxies or
//! network namespaces.

use std::future::Future;
use std::path::PathBuf;

#[cfg(target_os = "linux")]
use crate::inject::hosts::Hosts;
use crate::inject::injector::InjectError;
use crate::inject::link::{LinkImpact, Links};
use crate::language::fault::link_fault::LinkFault;
use crate::language::fault::node_fault::NodeFault;
use crate::language::fault::shutdown::Shutdown;
use crate::language::grudge::Grudge;
use crate::language::nodes::Node;

/// The network between the nodes: either TCP proxies, or a virtual host for each node.
pub trait Network: Send {
    /// Whether the processes are built-in nodes, which accept clock, disk and shutdown commands on
    /// their standard input. Other processes are stopped with SIGTERM.
    const HEARD: bool;

    /// Injects `link_fault` on the links in `grudge` until [`Network::heal`] is called.
    ///
    /// # Errors
    /// Fails if the fault cannot be injected. [`Network::heal`] undoes any partial change.
    fn strike(
        &mut self,
        link_fault: LinkFault,
        grudge: &Grudge,
    ) -> impl Future<Output = Result<(), InjectError>> + Send;

    /// Heals all link faults. Returns the traffic dropped or delayed on each link.
    ///
    /// # Errors
    /// Fails if a link cannot be healed or its counters cannot be read.
    fn heal(&mut self) -> impl Future<Output = Result<Vec<LinkImpact>, InjectError>> + Send;

    /// Returns the path of the node's own network namespace, if it has one. `kill`, `pause` and
    /// `slow-cpu` then affect every process in it, not just the one that was spawned.
    fn namespace(&self, _node: Node) -> Option<PathBuf> {
        None
    }

    /// Simulates a power loss on an external node: kills its processes and discards its unsynced
    /// data.
    ///
    /// # Errors
    /// Fails if the node's disk does not support power loss.
    fn cut_power(&mut self, _node: Node) -> Result<(), InjectError> {
        Err(InjectError::Unheard(Shutdown::PowerLoss))
    }

    /// Makes the node's disk available again after a power loss.
    ///
    /// # Errors
    /// Fails if the disk cannot be remounted.
    fn restore_power(&mut self, _node: Node) -> Result<(), InjectError> {
        Ok(())
    }

    /// Fills the disk of an external node.
    ///
    /// # Errors
    /// Fails if the node has no dedicated disk, or if the disk cannot be written.
    fn fill_disk(&mut self, _node: Node) -> Result<(), InjectError> {
        Err(InjectError::Deaf(NodeFault::FullDisk))
    }

    /// Frees the space taken by [`Network::fill_disk`] on all disks.
    ///
    /// # Errors
    /// Fails if the space cannot be freed.
    fn clear_disks(&mut self) -> Result<(), InjectError> {
        Ok(())
    }

    /// Frees the space taken by [`Network::fill_disk`] on one node's disk. The default
    /// implementation does so on all disks.
    ///
    /// # Errors
    /// Fails if the space cannot be freed.
    fn clear_disk(&mut self, _node: Node) -> Result<(), InjectError> {
        self.clear_disks()
    }

    /// Tears down the network and waits until it is gone.
    fn shut(self) -> impl Future<Output = ()> + Send;
}

impl Network for Links {
    const HEARD: bool = true;

    async fn strike(&mut self, link_fault: LinkFault, grudge: &Grudge) -> Result<(), InjectError> {
        Ok(Links::inject(self, link_fault, grudge)?)
    }

    async fn heal(&mut self) -> Result<Vec<LinkImpact>, InjectError> {
        Ok(Links::heal(self))
    }

    async fn shut(self) {
        Links::close(self).await;
    }
}

#[cfg(target_os = "linux")]
impl Network for Hosts {
    const HEARD: bool = false;

    async fn strike(&mut self, link_fault: LinkFault, grudge: &Grudge) -> Result<(), InjectError> {
        Ok(Hosts::inject(self, link_fault, grudge).await?)
    }

    async fn heal(&mut self) -> Result<Vec<LinkImpact>, InjectError> {
        Ok(Hosts::heal(self).await?)
    }

    fn namespace(&self, node: Node) -> Option<PathBuf> {
        Hosts::namespace(self, node)
    }

    fn cut_power(&mut self, node: Node) -> Result<(), InjectError> {
        match Hosts::cut_power(self, node)? {
            true => Ok(()),
            false => Err(InjectError::Unheard(Shutdown::PowerLoss)),
        }
    }

    fn restore_power(&mut self, node: Node) -> Result<(), InjectError> {
        Ok(Hosts::restore_power(self, node)?)
    }

    fn fill_disk(&mut self, node: Node) -> Result<(), InjectError> {
        match Hosts::fill_disk(self, node)? {
            true => Ok(()),
            false => Err(InjectError::Deaf(NodeFault::FullDisk)),
        }
    }

    fn clear_disks(&mut self) -> Result<(), InjectError> {
        Ok(Hosts::clear_disks(self)?)
    }

    fn clear_disk(&mut self, node: Node) -> Result<(), InjectError> {
        Ok(Hosts::clear_disk(self, node)?)
    }

    async fn shut(self) {
        // Drop on a blocking thread, because removing the namespaces runs external commands. If
        // that fails, `rashomon heal` can remove what is left.
        let _ = tokio::task::spawn_blocking(|| drop(self)).await;
    }
}
