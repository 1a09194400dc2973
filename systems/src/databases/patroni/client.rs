//! Clients of PostgreSQL under Patroni. Each client asks Patroni on its node for the primary, and
//! stays with that server until the connection breaks.

use std::time::{Duration, Instant};

use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::connection::{Connection, SessionKind};
use rashomon_harness::internal::client::race::RACE;
use rashomon_harness::internal::client::status::{NotServing, StatusResult};
use rashomon_harness::internal::client::{DatabaseApi, Endpoint, Endpoints, NodeStatus};
use rashomon_harness::operation::Operation;
use rashomon_harness::system::{BoxFuture, SystemError};
use rashomon_nemesis::Node;
use serde_json::Value as Json;

use super::{PatroniCluster, REST_PORT};
use crate::client::api::check_table;
use crate::client::sql::SqlClient;
use crate::databases::postgres::admin;
use crate::databases::postgres::session::{self, Session};

/// Timeout of a request to Patroni's REST API.
const REST_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for all servers to start. The primary is initialised first, and the replicas then clone
/// it.
const START_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) fn http_client() -> Result<reqwest::Client, SystemError> {
    let http = reqwest::Client::builder().no_proxy().timeout(REST_TIMEOUT).build();
    http.map_err(|error| SystemError::Other {
        what: "cannot build an HTTP client".into(),
        source: Box::new(error),
    })
}

/// Waits until all servers are running and, in synchronous mode, one of them is a synchronous
/// standby. Then creates the key-value table.
pub(super) async fn set_up(
    servers: PatroniCluster,
    endpoints: Endpoints,
) -> Result<(), SystemError> {
    let started = Instant::now();
    loop {
        if let Some(leader) = servers.primary_if_ready(&endpoints).await
            && session::create_table(leader.address, &servers.patroni.common, servers.patroni.level)
                .await?
        {
            return Ok(());
        }
        if started.elapsed() > START_TIMEOUT {
            let what = "start a primary and its replicas";
            return Err(SystemError::TooLate {
                what: what.into(),
                seconds: START_TIMEOUT.as_secs_f64(),
            });
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

impl PatroniCluster {
    async fn get(&self, endpoint: Endpoint, path: &str) -> reqwest::Result<Json> {
        let url = format!("http://{}:{REST_PORT}/{path}", endpoint.address.ip());
        self.http.get(url).send().await?.error_for_status()?.json().await
    }

    /// Returns the cluster members according to Patroni on one node.
    async fn members(&self, endpoint: Endpoint) -> Option<Vec<Json>> {
        self.get(endpoint, "cluster").await.ok()?["members"].as_array().cloned()
    }

    /// Returns the primary, if the whole cluster is ready.
    async fn primary_if_ready(&self, endpoints: &Endpoints) -> Option<Endpoint> {
        let members = self.members(endpoints[0]).await?;
        let is_running =
            |member: &Json| ["running", "streaming"].iter().any(|it| member["state"] == *it);
        let is_sync_standby = |member: &Json| member["role"] == "sync_standby";
        let is_ready = members.iter().filter(|member| is_running(member)).count()
            == endpoints.len()
            && (!self.patroni.is_synchronous || members.iter().any(is_sync_standby));
        leader(&members, endpoints).filter(|_| is_ready)
    }
}

fn leader(members: &[Json], endpoints: &Endpoints) -> Option<Endpoint> {
    let leader = members.iter().find(|member| member["role"] == "leader")?;
    endpoints.iter().copied().find(|endpoint| leader["name"] == endpoint.node.to_string())
}

impl DatabaseApi for PatroniCluster {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move {
            let report = self.get(endpoint, "patroni").await?;
            let xlog = &report["xlog"];
            let index = xlog["location"].as_u64().or(xlog["replayed_location"].as_u64());
            let (term, index) = report["timeline"].as_u64().zip(index).ok_or_else(|| {
                NotServing::because(format!("PostgreSQL's state is {}", report["state"]))
            })?;
            // The name of the primary's role depends on Patroni's version.
            let leads = ["master", "primary"].iter().any(|role| report["role"] == *role);
            Ok(NodeStatus { leads, term, index })
        })
    }

    fn final_status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move {
            let status = self.status(endpoint).await?;
            if status.leads {
                check_table::<Session>(endpoint, self.patroni.level, REST_TIMEOUT).await?;
            }
            Ok(status)
        })
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Endpoint,
        endpoints: &'a Endpoints,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(async move {
            // A race needs the primary, because its requests change the table.
            let members = if action == RACE { self.members(at).await } else { None };
            let at = members.and_then(|it| leader(&it, endpoints)).unwrap_or(at);
            admin::perform(action, at, &self.patroni.common, self.patroni.level).await
        })
    }

    fn race_interval(&self) -> Option<Duration> {
        self.patroni.common.chosen.race_interval()
    }

    fn connect(
        &self,
        _home: Endpoint,
        endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError> {
        let sql = SqlClient::new(self.patroni.level, &self.options);
        Ok(Box::new(Client {
            servers: self.clone(),
            endpoints: endpoints.clone(),
            sql,
            primary: None,
        }))
    }
}

/// A client's connection state.
struct Client {
    servers: PatroniCluster,
    endpoints: Endpoints,
    sql: SqlClient<Session>,
    /// The server that the client is connected to.
    primary: Option<Endpoint>,
}

impl Connection for Client {
    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            let started = Instant::now();
            if !self.sql.is_open() {
                let members = tokio::time::timeout(timeout, self.servers.members(endpoint)).await;
                let members = members.ok().flatten().unwrap_or_default();
                self.primary = leader(&members, &self.endpoints);
            }
            let Some(server) = self.primary else {
                return Attempt::Elsewhere { leader: None, why: "no leader is known".into() };
            };
            let remaining = timeout.saturating_sub(started.elapsed());
            self.sql.perform(server.address, operation, remaining).await
        })
    }

    fn session(&mut self, endpoint: Endpoint) -> SessionKind {
        self.sql.only_session(self.primary.unwrap_or(endpoint).address)
    }

    fn responding_node(&self) -> Option<Node> {
        self.primary.map(|endpoint| endpoint.node)
    }
}
