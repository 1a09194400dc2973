//! The address of an external node.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

use serde::{Deserialize, Deserializer, de::Error as _};

/// The address of an external node, as in `127.0.0.1:7001` or `https://db1.staging:8200`.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub(crate) struct Address {
    pub(crate) socket: SocketAddr,
    /// The host name as written, unless it is an IP address.
    pub(crate) name: Option<String>,
    pub(crate) is_https: bool,
}

impl<'de> Deserialize<'de> for Address {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let invalid = |why: &dyn std::fmt::Display| {
            let remedy = "write 127.0.0.1:7001 or https://db1.example.com:8200";
            D::Error::custom(format!("invalid address {text:?}: {why}; {remedy}"))
        };
        let authority = if text.contains("://") {
            let url = reqwest::Url::parse(&text).map_err(|error| invalid(&error))?;
            let is_bare = url.as_str() == url.origin().ascii_serialization() + "/";
            match (url.scheme(), url.host_str(), url.port_or_known_default()) {
                ("http" | "https", Some(host), Some(port)) if is_bare => format!("{host}:{port}"),
                _ => {
                    return Err(invalid(
                        &"only http:// or https://, a host and a port are allowed",
                    ));
                }
            }
        } else {
            text.clone()
        };
        // Prefer IPv4, because servers on `localhost` often listen only on IPv4.
        let found = authority.to_socket_addrs().map_err(|error| invalid(&error))?;
        let socket = found
            .min_by_key(SocketAddr::is_ipv6)
            .ok_or_else(|| D::Error::custom(format!("{text:?} does not resolve to an address")))?;
        let host = authority.rsplit_once(':').map(|(host, _)| host);
        let name = host.filter(|it| !it.starts_with('[') && it.parse::<IpAddr>().is_err());
        let is_https = text.to_ascii_lowercase().starts_with("https://");
        Ok(Address { socket, name: name.map(str::to_ascii_lowercase), is_https })
    }
}
