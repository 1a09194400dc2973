//! SQL clients for any database that speaks the PostgreSQL or MySQL protocol, configured by the URL
//! in a store file.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::Endpoint;
use rashomon_harness::internal::client::connection::{Connection, SessionKind};
use rashomon_harness::internal::run_files::{redaction, transcript};
use rashomon_harness::internal::system::client_state::SessionId;
use rashomon_harness::operation::Operation;
use rashomon_harness::system::BoxFuture;
use rashomon_nemesis::Node;

use crate::client::sql::{AbortRule, Server, Session, SqlClient, SqlOptions};
use crate::store_file::format::template::{MemberScope, Template, node_placeholder_value};
use crate::store_file::nodes::cluster::StoreFileCluster;

/// The client functions for one SQL wire protocol: PostgreSQL's or MySQL's.
struct SqlProtocol {
    query: for<'a> fn(&'a Server, &'a str) -> BoxFuture<'a, Result<String, String>>,
    schema: fn() -> String,
    connect: fn(&StoreFileCluster, &Template<MemberScope>) -> Box<dyn Connection>,
}

/// Returns the protocol of `url`, or an error if this build has no client for it.
fn protocol(url: &Template<MemberScope>) -> Result<SqlProtocol, String> {
    match url.text().starts_with("mysql:") {
        #[cfg(feature = "galera")]
        true => Ok(SqlProtocol {
            query: |url, statement| {
                Box::pin(crate::databases::galera::session::query(url, statement))
            },
            schema: crate::databases::galera::session::schema_for_user_database,
            connect: SqlConnection::<crate::databases::galera::session::Session>::boxed,
        }),
        #[cfg(not(feature = "galera"))]
        true => Err(crate::entry::needs_feature("the client for mysql:// URLs", "galera")),
        #[cfg(feature = "postgres")]
        false => Ok(SqlProtocol {
            query: |url, statement| {
                Box::pin(crate::databases::postgres::session::query(url, statement))
            },
            schema: crate::databases::postgres::session::schema_for_user_database,
            connect: SqlConnection::<crate::databases::postgres::session::Session>::boxed,
        }),
        #[cfg(not(feature = "postgres"))]
        false => Err(crate::entry::needs_feature("the client for postgres:// URLs", "postgres")),
    }
}

/// Checks that this build has a client for `url`.
pub(crate) fn check(url: &Template<MemberScope>) -> Result<(), String> {
    protocol(url).map(drop)
}

fn server_of(store: &StoreFileCluster, url: &Template<MemberScope>, endpoint: Endpoint) -> Server {
    let url = url.fill(|name| node_placeholder_value(&endpoint, name));
    Server { url, tls: store.connector(endpoint) }
}

/// Runs `statement` at a node, and returns the first value of the result.
pub(crate) async fn query(
    store: &StoreFileCluster,
    url: &Template<MemberScope>,
    endpoint: Endpoint,
    statement: &str,
) -> Result<String, String> {
    transcript::note(format_args!("{statement};  -- at {}", endpoint.address));
    let result = (protocol(url)?.query)(&server_of(store, url, endpoint), statement).await;
    result.map_err(|why| redaction::redact(&why))
}

/// Returns the idempotent statements that create the key-value table which the workloads use.
pub(crate) fn schema(url: &Template<MemberScope>) -> Result<String, String> {
    Ok((protocol(url)?.schema)())
}

/// Creates the SQL connection for one workload client.
pub(crate) fn connect(
    store: &StoreFileCluster,
    url: &Template<MemberScope>,
) -> Result<Box<dyn Connection>, String> {
    Ok((protocol(url)?.connect)(store, url))
}

struct SqlConnection<S> {
    store: StoreFileCluster,
    url: Template<MemberScope>,
    level: &'static str,
    abort_rule: Option<AbortRule>,
    clients: BTreeMap<Node, SqlClient<S>>,
}

impl<S: Session> SqlConnection<S> {
    fn boxed(store: &StoreFileCluster, url: &Template<MemberScope>) -> Box<dyn Connection> {
        let file = &store.file;
        let abort_rule = file.definite_sql_errors.clone().map(|listed| {
            AbortRule(Arc::new(move |error| {
                listed.get_ref().iter().any(|it| it.holds(&error.codes, &error.message))
            }))
        });
        let level = file.isolation.unwrap_or_default().sql();
        Box::new(Self {
            store: store.clone(),
            url: url.clone(),
            level,
            abort_rule,
            clients: BTreeMap::new(),
        })
    }

    fn client_for(&mut self, endpoint: Endpoint) -> &mut SqlClient<S> {
        self.clients.entry(endpoint.node).or_insert_with(|| {
            SqlClient::new(self.level, &SqlOptions::default())
                .with_server(server_of(&self.store, &self.url, endpoint))
                .with_abort_rule(self.abort_rule.clone())
        })
    }
}

impl<S: Session> Connection for SqlConnection<S> {
    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(self.client_for(endpoint).perform(endpoint.address, operation, timeout))
    }

    fn session(&mut self, endpoint: Endpoint) -> SessionKind {
        let number = self.client_for(endpoint).session_number(endpoint.address);
        SessionKind::Numbered(SessionId { node: Some(endpoint.node), number })
    }
}
