//! Counts the packets that carry data between each pair of hosts.
//!
//! The switch counts UDP packets, and TCP packets with the flag PSH, which Linux sets at the end of
//! every write, but not on handshakes, acknowledgements or resets. The counters are the elements of
//! an nftables set.

use std::collections::BTreeMap;
use std::io;

use parking_lot::Mutex;

use crate::inject::hosts::network::Network;
use crate::inject::hosts::nftables::rule::Field;
use crate::inject::hosts::nftables::socket::Socket;
use crate::inject::hosts::nftables::{Set, SetKind, Transaction};
use crate::inject::hosts::switch::packet_filter::{self, FORWARD, TABLE};
use crate::inject::hosts::{CONTROL, HostsError};
use crate::language::nodes::Node;

const DATA: Set =
    Set { name: "data", key: &[Field::Source, Field::Destination], kind: SetKind::Dynamic };
const PSH: u8 = 0x08;

/// The counters of one virtual network.
#[derive(Debug)]
pub struct DataCounters {
    network: Network,
    /// A netlink socket in the switch's namespace.
    socket: Mutex<Socket>,
}

impl DataCounters {
    pub(super) async fn open(network: &Network) -> Result<Self, HostsError> {
        let ipv4 = |protocol| packet_filter::ipv4().protocol(protocol);
        let rules = [
            ipv4(libc::IPPROTO_TCP).masked_equals(Field::TcpFlags, &[PSH], &[PSH]).count_in(DATA),
            ipv4(libc::IPPROTO_UDP).count_in(DATA),
        ];
        let mut changes = Transaction::new(TABLE);
        changes.add_set(DATA);
        changes.append_rules(FORWARD, &rules);
        changes.commit(network.switch_namespace()).await?;
        let socket = Mutex::new(Socket::open(&network.switch_namespace())?);
        let counters = DataCounters { network: network.clone(), socket };
        let failed =
            |error: io::Error| HostsError::failed("reading packet counters", error.to_string());
        counters.read().map_err(failed)?;
        Ok(counters)
    }

    /// Returns the number of packets with data for each sender and receiver so far, without those
    /// of the harness.
    ///
    /// # Errors
    /// Fails if the kernel refuses the request.
    pub fn read(&self) -> io::Result<BTreeMap<(Node, Node), u64>> {
        let mut socket = self.socket.lock();
        let mut links = socket.link_counts(&self.network, TABLE, &[DATA])?;
        links.retain(|&(from, to), _| from != CONTROL && to != CONTROL);
        Ok(links.into_iter().map(|(link, counts)| (link, counts.packets)).collect())
    }
}
