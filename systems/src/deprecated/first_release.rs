//! The HTTP client and snapshot API of release 0.1.0 (commit 92e839f). The crate `rashomon` exports
//! them under their old paths. See `docs/upgrading.md`.
#![doc(hidden)]
#![allow(deprecated)]

#[deprecated(note = "use `rashomon_harness::system::{Client, Cluster}`")]
pub mod client {
    use std::net::SocketAddr;
    use std::time::Duration;

    use rashomon_harness::deprecated::request::Request;
    use rashomon_harness::operation::Outcome;
    use rashomon_harness::system::Client as _;
    use reqwest::{Method, RequestBuilder};

    use crate::builtin::http;

    #[derive(Clone, Debug, PartialEq)]
    pub struct Answer {
        pub outcome: Outcome,
        /// Zero-based index of the last node that was contacted.
        pub node: usize,
    }

    pub trait Client: Send {
        fn home(&self) -> usize;
        fn renew(&mut self, process: u64);
        fn perform(&mut self, request: &Request) -> impl Future<Output = Answer> + Send;
    }

    /// The addresses of a cluster's nodes, indexed from 0.
    #[derive(Clone, Debug)]
    pub struct Addresses(http::NodeAddresses);

    impl Addresses {
        pub fn new(cluster: &str, addresses: Vec<SocketAddr>) -> Self {
            Addresses(http::NodeAddresses::new(cluster, addresses))
        }

        pub fn request(
            &self,
            http: &reqwest::Client,
            method: Method,
            node: usize,
            path: &str,
        ) -> RequestBuilder {
            self.0.request(http, method, node, path)
        }

        pub fn get(&self, node: usize) -> SocketAddr {
            self.0.get(node)
        }

        pub fn set(&self, node: usize, address: SocketAddr) {
            self.0.set(node, address);
        }

        pub fn leave(&self, node: usize, leaves: bool) {
            self.0.set_removed(node, leaves);
        }

        pub fn add(&self, address: SocketAddr) {
            self.0.add(address);
        }

        pub fn count(&self) -> usize {
            self.0.count()
        }
    }

    #[derive(Debug)]
    pub struct HttpClient(http::HttpClient);

    impl HttpClient {
        pub fn new(
            addresses: Addresses,
            home: usize,
            session: u64,
            timeout: Duration,
        ) -> reqwest::Result<Self> {
            http::HttpClient::new(addresses.0, home, session, timeout).map(HttpClient)
        }

        pub fn repeating(self, repeats: bool) -> Self {
            HttpClient(self.0.with_indeterminate_retries(repeats))
        }

        pub fn roaming(self, roams: bool) -> Self {
            HttpClient(self.0.with_node_rotation(roams))
        }
    }

    impl Client for HttpClient {
        fn home(&self) -> usize {
            usize::from(self.0.home().0) - 1
        }

        fn renew(&mut self, process: u64) {
            self.0.renew(process);
        }

        async fn perform(&mut self, request: &Request) -> Answer {
            let answer = self.0.perform(&request.into()).await;
            let outcome = match answer.outcome {
                Outcome::Ok(value) => Outcome::Ok(request.action.saw(value)),
                other => other,
            };
            Answer { outcome, node: usize::from(answer.node.0) - 1 }
        }
    }
}

#[deprecated(note = "use `rashomon_systems::builtin::snapshot`")]
pub mod snapshot {
    use std::time::Duration;

    use rashomon_stores::node::InFlightMessage;
    use rashomon_stores::observe::cut::Cut;
    use rashomon_stores::replica::Status;

    use crate::builtin::snapshot;
    pub use crate::builtin::snapshot::{SnapshotError, addresses, converged};

    #[derive(Debug)]
    pub struct Snapshot {
        pub cut: Cut<Status, InFlightMessage>,
        /// The URLs at which no node responded.
        pub left_out: Vec<String>,
    }

    /// Takes a snapshot of the nodes that respond at `urls`, allowing `timeout` for each attempt.
    pub async fn take(urls: &[String], timeout: Duration) -> Result<Snapshot, SnapshotError> {
        let client =
            reqwest::Client::builder().no_proxy().timeout(snapshot::REQUEST_TIMEOUT).build();
        let nodes = snapshot::discover_nodes(&client.map_err(SnapshotError::Client)?, urls).await?;
        let answered: Vec<String> = nodes.values().cloned().collect();
        let cut = snapshot::take(&answered, timeout).await?;
        let is_in_cut =
            |url: &String| nodes.iter().any(|(id, at)| at == url && cut.parts.contains_key(id));
        let left_out = urls.iter().filter(|url| !is_in_cut(url)).cloned().collect();
        Ok(Snapshot { cut, left_out })
    }
}
