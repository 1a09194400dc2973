//! The virtual network: one namespace per host and one for the switch, named so that they can be
//! found and removed later.
//!
//! Everything lives inside these namespaces except one end of the control `veth` pair. The bridge
//! and its rules are in the switch's namespace, so the machine's firewall is never changed, even
//! when running as root.

pub(crate) mod external_tool;
pub(crate) mod fixed_addresses;

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::time::Duration;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tokio::net::TcpStream;

use super::{CONTROL, HostsError};
use crate::language::nodes::Node;
use crate::os::process_set::ProcessSet;
use crate::os::tool::IP;
use external_tool::ToolCommand;

/// The directory in which `ip netns` keeps named namespaces.
const NETNS_DIRECTORY: &str = "/run/netns";
/// Prefix of every network name, followed by the network's number.
const NAME_PREFIX: &str = "rashomon";

/// The names and addresses of one virtual network. A machine can have up to 250 at a time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Network {
    number: u8,
    /// The addresses that nodes have besides [`Network::address`].
    pub(super) fixed_addresses: Vec<(Node, Ipv4Addr)>,
}

impl Network {
    /// The highest node number that has an IP address.
    pub(super) const MAX_NODE: u16 = 250;

    /// Parses a name returned by [`Network::name`].
    pub(super) fn from_name(name: &str) -> Option<Self> {
        let number = name.strip_prefix(NAME_PREFIX)?.parse().ok()?;
        let network = Network { number, ..Network::default() };
        (network.name() == name).then_some(network)
    }

    /// Returns the network's name, which is also the prefix of its namespaces.
    pub(super) fn name(&self) -> String {
        format!("{NAME_PREFIX}{}", self.number)
    }

    /// Returns the name of the switch's namespace.
    pub(super) fn switch_namespace(&self) -> String {
        format!("{}-switch", self.name())
    }

    /// Returns the name of the node's namespace.
    pub(super) fn node_namespace(&self, node: Node) -> String {
        format!("{}-{node}", self.name())
    }

    /// Returns the node's IP address.
    pub(super) fn address(&self, node: Node) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, self.number, u8::try_from(node.0).unwrap_or(u8::MAX))
    }

    /// Returns the node's fixed addresses.
    pub(super) fn fixed_addresses_of(&self, node: Node) -> impl Iterator<Item = Ipv4Addr> {
        self.fixed_addresses.iter().filter(move |it| it.0 == node).map(|it| it.1)
    }

    /// Returns all of the node's IP addresses. A link fault must match each of them.
    pub(super) fn addresses(&self, node: Node) -> impl Iterator<Item = Ipv4Addr> {
        [self.address(node)].into_iter().chain(self.fixed_addresses_of(node))
    }

    /// Returns all of the node's IP addresses, joined by `separator`.
    pub(super) fn address_list(&self, node: Node, separator: &str) -> String {
        Vec::from_iter(self.addresses(node).map(|it| it.to_string())).join(separator)
    }

    /// Returns the IP address of the clients and the harness, as seen from the nodes.
    pub(super) fn client_address(&self) -> Ipv4Addr {
        self.address(CONTROL)
    }

    /// Returns the node that has `address` in this network.
    pub(super) fn node_with_address(&self, address: Ipv4Addr) -> Option<Node> {
        let node = Node(u16::from(address.octets()[3]));
        let fixed = self.fixed_addresses.iter().find(|it| it.1 == address).map(|it| it.0);
        fixed.or((self.address(node) == address).then_some(node))
    }

    /// Returns the name of the switch port that connects to `node`.
    pub(super) fn port(&self, node: Node) -> String {
        if node == CONTROL { "control".to_owned() } else { node.to_string() }
    }

    /// Calls `run` on a thread inside `namespace`. Sockets opened there stay in that namespace.
    pub(super) fn run_in_namespace<T: Send>(
        namespace: &str,
        run: impl FnOnce() -> T + Send,
    ) -> Result<T, HostsError> {
        let failed =
            |message: String| HostsError::failed(&format!("entering {namespace}"), message);
        let file =
            fs::File::open(Self::namespace_path(namespace)).map_err(|e| failed(e.to_string()))?;
        let kind = Some(LinkNameSpaceType::Network);
        let entered = std::thread::scope(|scope| {
            let thread =
                scope.spawn(move || move_into_link_name_space(file.as_fd(), kind).map(|()| run()));
            thread.join()
        });
        match entered {
            Ok(result) => result.map_err(|error| failed(error.to_string())),
            Err(panic) => std::panic::resume_unwind(panic),
        }
    }

    /// Returns the path of a namespace's file.
    pub(super) fn namespace_path(namespace: &str) -> PathBuf {
        [NETNS_DIRECTORY, namespace].iter().collect()
    }

    /// Reserves the first unused network number by creating that network's switch namespace.
    /// Creation is atomic, so concurrent runs get different networks.
    pub(super) async fn claim() -> Result<Self, HostsError> {
        for number in 0..Self::MAX_NODE as u8 {
            let network = Network { number, ..Network::default() };
            if Self::namespace_path(&network.switch_namespace()).exists()
                || !network.is_subnet_unused().await?
            {
                continue;
            }
            match ToolCommand::new(IP, ["netns", "add", &network.switch_namespace()])?
                .run_async()
                .await
            {
                Ok(_) => return Ok(network),
                Err(error) if !error.output_contains("File exists") => return Err(error),
                Err(_) => {}
            }
        }
        Err(HostsError::Crowded)
    }

    /// Returns `true` if no route other than the default route overlaps this subnet.
    async fn is_subnet_unused(&self) -> Result<bool, HostsError> {
        let addresses = format!("10.77.{}.0/24", self.number);
        for which in ["root", "match"] {
            let routes = ToolCommand::new(IP, ["-4", "route", "show", which, &addresses])?
                .run_async()
                .await?;
            if routes.lines().any(|route| !route.starts_with("default")) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Creates the bridge, and a `veth` pair that connects the current namespace to it.
    pub(super) async fn create_switch(&self) -> Result<(), HostsError> {
        let (name, switch) = (self.name(), self.switch_namespace());
        let local_commands = format!(
            "link add {name} type veth peer name control netns {switch}\n\
             addr add {}/24 dev {name}\n\
             link set {name} up\n",
            self.client_address(),
        );
        ToolCommand::new(IP, ["-batch", "-"])?.with_input(local_commands).run_async().await?;
        let switch_commands = "link add bridge0 type bridge\nlink set bridge0 up\n\
                     link set control master bridge0 up\n";
        ToolCommand::new(IP, ["-n", &switch, "-batch", "-"])?
            .with_input(switch_commands.to_owned())
            .run_async()
            .await?;
        Ok(())
    }

    /// Creates a namespace for each node and connects it to the switch with a `veth` pair.
    pub(super) async fn add_hosts(&self, nodes: &BTreeSet<Node>) -> Result<(), HostsError> {
        let switch = self.switch_namespace();
        let local_commands: String = nodes
            .iter()
            .map(|node| format!("netns add {}\n", self.node_namespace(*node)))
            .collect();
        ToolCommand::new(IP, ["-batch", "-"])?.with_input(local_commands).run_async().await?;
        let mut switch_commands = String::new();
        for node in nodes {
            switch_commands += &format!(
                "link add {node} type veth peer name eth0 netns {}\n\
                 link set {node} master bridge0 up\n",
                self.node_namespace(*node),
            );
        }
        ToolCommand::new(IP, ["-n", &switch, "-batch", "-"])?
            .with_input(switch_commands)
            .run_async()
            .await?;
        for node in nodes {
            let host_commands = format!(
                "link set lo up\naddr add {}/24 dev eth0\nlink set eth0 up\n",
                self.address(*node),
            );
            ToolCommand::new(IP, ["-n", &self.node_namespace(*node), "-batch", "-"])?
                .with_input(host_commands)
                .run_async()
                .await?;
        }
        for node in nodes {
            self.wait_until_reachable(*node).await?;
        }
        Ok(())
    }

    /// Waits until the node's host responds, even if only with "connection refused". A new `veth`
    /// link takes a moment to come up.
    async fn wait_until_reachable(&self, node: Node) -> Result<(), HostsError> {
        let address = (self.address(node), 1);
        for _ in 0..100 {
            let connecting = TcpStream::connect(address);
            match tokio::time::timeout(Duration::from_millis(100), connecting).await {
                Ok(Err(error)) if error.kind() != ErrorKind::ConnectionRefused => {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                Ok(_) => return Ok(()),
                Err(_) => {}
            }
        }
        let message = format!("{} does not respond", self.address(node));
        Err(HostsError::failed(&format!("connecting to {node}'s network namespace"), message))
    }

    /// Kills every process in the network's namespaces, and removes the namespaces and the clients'
    /// `veth` link. Resources that are already gone are ignored.
    pub(super) fn remove(&self) -> Result<(), HostsError> {
        let name = self.name();
        let prefix = format!("{name}-");
        let mut namespaces: Vec<String> = fs::read_dir(NETNS_DIRECTORY)
            .into_iter()
            .flatten()
            .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
            .filter(|namespace| namespace.starts_with(&prefix))
            .collect();
        // Remove the switch last, because its namespace reserves the network's name.
        namespaces
            .sort_by_key(|namespace| (*namespace == self.switch_namespace(), namespace.clone()));
        let link = ToolCommand::new(IP, ["link", "del", &name])?.run();
        let mut result = match link {
            Err(error) if !error.output_contains("Cannot find device") => Err(error),
            _ => Ok(()),
        };
        for namespace in namespaces {
            let killed = kill_all(&namespace);
            let deleted = ToolCommand::new(IP, ["netns", "del", &namespace])?.run().map(drop);
            result = result.and(killed).and(deleted);
        }
        result
    }
}

/// Kills all processes in `namespace`, unless that is gone.
fn kill_all(namespace: &str) -> Result<(), HostsError> {
    match ProcessSet::in_namespace(&Network::namespace_path(namespace)) {
        Ok(processes) => super::kill_all(&processes, namespace),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(HostsError::failed(&format!("opening {namespace}"), error.to_string())),
    }
}
