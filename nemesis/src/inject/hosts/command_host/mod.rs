//! The virtual host of the user's commands.
//!
//! Commands get a network namespace and an address of their own, so that their packets can be told
//! from those of the harness, and ports can be published on their `localhost` alone. No link fault
//! matches that address, so like the clients they reach both sides of a partition.

pub mod data_counters;
mod ipv6_relay;
pub mod published_ports;

use std::ffi::OsString;
use std::sync::Arc;

use super::network::Network;
use super::switch::packet_filter;
use super::{Hosts, HostsError};
use crate::language::nodes::Node;
use crate::os::tool::NSENTER;
use data_counters::DataCounters;
use published_ports::{BoundPorts, PublishedPort};

/// A network namespace for commands, on the switch of a [`Hosts`], which also removes it.
#[derive(Debug)]
pub struct CommandHost {
    wrapper: Vec<OsString>,
    counters: Arc<DataCounters>,
    _ports: Option<BoundPorts>,
}

impl CommandHost {
    /// The pseudo-node that stands for the commands.
    pub const NODE: Node = Node(253);

    /// Connects a host for commands to `hosts`, and publishes `ports` on it. Of several ports with
    /// the same address and number, the first one is published.
    ///
    /// # Errors
    /// Fails if a tool is missing or fails.
    pub async fn open(hosts: &Hosts, ports: &[PublishedPort]) -> Result<Self, HostsError> {
        let network = hosts.switch("a host for commands")?.network();
        let namespace = network.node_namespace(Self::NODE);
        let mut option = OsString::from("--net=");
        option.push(Network::namespace_path(&namespace));
        let wrapper = vec![NSENTER.find()?.into(), option, "--".into()];
        network.add_hosts(&[Self::NODE].into()).await?;
        packet_filter::filter_ports(network, [Self::NODE]).await?;
        let counters = Arc::new(DataCounters::open(network).await?);
        let bound = published_ports::publish(network, ports).await?;
        Ok(CommandHost { wrapper, counters, _ports: bound })
    }

    /// Returns the words before a program that make it run on this host.
    pub fn wrapper(&self) -> &[OsString] {
        &self.wrapper
    }

    /// Returns the counters of the data that this host and the nodes send to each other.
    pub fn counters(&self) -> Arc<DataCounters> {
        self.counters.clone()
    }
}
