//! Hosts without namespaces: each node has a loopback address, and its connections to the others pass
//! through the link proxies.
//!
//! A seccomp filter reports a node's socket calls to this process, which makes them
//! with other addresses. That needs no privilege, and works for programs in any language.

mod addresses;
pub(crate) mod host;
pub mod protection;
mod routes;
pub mod sandbox;
mod socket_calls;
mod udp_relay;

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, MutexGuard};
use rustix::io::Errno;

use super::HostsError;
use super::confinement::Confinement;
use crate::inject::link::LinkImpact;
use crate::language::fault::link_fault::LinkFault;
use crate::language::grudge::Grudge;
use crate::language::nodes::Node;
use crate::os::process_set::ProcessSet;
use addresses::Subnet;
use host::LoopbackHost;
use routes::Routes;

/// The routes of one network, which the threads that answer the nodes' calls share.
#[derive(Clone, Debug)]
struct SharedRoutes(Arc<Mutex<Routes>>);

impl SharedRoutes {
    fn lock(&self) -> MutexGuard<'_, Routes> {
        self.0.lock()
    }
}

#[derive(Clone, Debug, Default)]
struct WeakRoutes(Weak<Mutex<Routes>>);

impl WeakRoutes {
    fn upgrade(&self) -> Option<SharedRoutes> {
        self.0.upgrade().map(SharedRoutes)
    }
}

/// A network of loopback addresses. Dropping this kills every process on its hosts.
#[derive(Debug)]
pub(super) struct Loopback {
    subnet: Subnet,
    nodes: BTreeSet<Node>,
    routes: SharedRoutes,
    /// A socket whose name reserves the subnet, for all users of the machine, until it is closed.
    _claim: UnixDatagram,
}

impl Loopback {
    /// Reserves a subnet for `nodes`. Must be called within a tokio runtime.
    pub(super) fn open(nodes: &BTreeSet<Node>) -> Result<Self, HostsError> {
        let failed = |error: std::io::Error| {
            HostsError::failed("reserving loopback addresses", error.to_string())
        };
        sandbox::adopt_orphans().map_err(failed)?;
        // A random start keeps what is left of the previous run's clients away from the new nodes.
        let first: u8 = rand::random();
        let mut claimed = Err(Errno::ADDRINUSE.into());
        for subnet in (0..=u8::MAX).map(|offset| Subnet(first.wrapping_add(offset))) {
            let name = SocketAddr::from_abstract_name(subnet.name()).map_err(failed)?;
            claimed = UnixDatagram::bind_addr(&name).map(|claim| (subnet, claim));
            if claimed.is_ok() {
                break;
            }
        }
        let (subnet, _claim) = claimed.map_err(failed)?;
        let routes = SharedRoutes(Arc::new_cyclic(|own| {
            Mutex::new(Routes::new(subnet, WeakRoutes(own.clone())))
        }));
        let mut loopback = Loopback { subnet, nodes: BTreeSet::new(), routes, _claim };
        nodes.iter().for_each(|node| loopback.add(*node));
        Ok(loopback)
    }

    pub(super) fn add(&mut self, node: Node) {
        self.routes.lock().add(node);
        self.nodes.insert(node);
    }

    pub(super) fn share_localhost(&self) {
        self.routes.lock().shares_localhost = true;
    }

    /// Returns the address that `node` believes to have bound, where it really has `real`.
    pub(super) fn apparent_address(&self, node: Node, real: IpAddr) -> IpAddr {
        let localhosts = [IpAddr::from(Ipv4Addr::LOCALHOST), std::net::Ipv6Addr::LOCALHOST.into()];
        let stands_for = |localhost: &IpAddr| self.subnet.private_address(node, *localhost) == real;
        localhosts.into_iter().find(stands_for).unwrap_or(real)
    }

    pub(super) fn name(&self) -> String {
        self.subnet.name()
    }

    pub(super) fn address(&self, node: Node) -> Ipv4Addr {
        self.subnet.address(node)
    }

    pub(super) fn processes(&self, node: Node) -> ProcessSet {
        ProcessSet::Tagged(sandbox::tag_of(self.subnet, node))
    }

    pub(super) fn host(&self, node: Node, confinement: Option<Confinement>) -> LoopbackHost {
        let tag = sandbox::tag_of(self.subnet, node);
        LoopbackHost { node, tag, routes: self.routes.clone(), confinement }
    }

    pub(super) fn check_port(&self, node: Node, port: u16) -> Result<(), HostsError> {
        routes::try_binding(SocketAddrV4::new(self.address(node), port)).map_err(|error| {
            let problem = routes::port_problem(error).map_or(error.to_string(), str::to_owned);
            HostsError::failed(&format!("reserving port {port} for {node}"), problem)
        })
    }

    pub(super) fn inject(&self, link_fault: LinkFault, grudge: &Grudge) -> Result<(), HostsError> {
        let injected = self.routes.lock().inject(link_fault, grudge);
        injected.map_err(|error| HostsError::failed("injecting a link fault", error.to_string()))
    }

    pub(super) fn impacts(&self) -> Vec<LinkImpact> {
        self.routes.lock().impacts()
    }

    pub(super) fn heal(&self) -> Vec<LinkImpact> {
        self.routes.lock().heal()
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.routes.lock().failure.clone()
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        self.routes.lock().warnings()
    }
}

impl Drop for Loopback {
    fn drop(&mut self) {
        for node in &self.nodes {
            // The sandbox's guard tries again.
            let _ = super::kill_all(&self.processes(*node), &node.to_string());
        }
        sandbox::reap_orphans();
        self.routes.lock().close();
    }
}
