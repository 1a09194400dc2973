//! A connection to MariaDB or MySQL.

use std::net::SocketAddr;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, Opts, OptsBuilder, Params, Row, Value};
use rashomon_harness::internal::run_files::transcript;
use rashomon_nemesis::internal::os::shortage::Shortage;

use super::schema::CREATE_TABLE;
use crate::client::sql::dialect::{Dialect, Preparation};
use crate::client::sql::{self, Server, ServerError, SqlOptions};

const STATUS_QUERY: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN ('wsrep_cluster_status', 'wsrep_ready', \
                      'wsrep_local_state_comment', 'wsrep_cluster_conf_id', 'wsrep_last_committed')";

/// Statements that force a round trip through the cluster. They fail unless the node is in the
/// primary component (the partition that has a quorum).
const CLUSTER_ROUND_TRIP: [&str; 3] = [
    "SET SESSION wsrep_sync_wait = 1",
    "SELECT 1 FROM rashomon.store LIMIT 1",
    "SET SESSION wsrep_sync_wait = DEFAULT",
];

/// MariaDB's deadlock error code, which Galera returns for a failed certification, or for an abort
/// in favour of another node's transaction. Galera also returns it if the node loses contact with
/// the cluster while the aborted transaction is being replicated: see `error_connection_failed` in
/// `certify_commit` of wsrep-lib's `transaction.cpp`.
const DEADLOCK_ERROR: u16 = 1213;
/// Error code of a node that has lost contact with the cluster, or has not joined it yet.
const NOT_READY_ERROR: u16 = 1047;
/// Error code of a read-only server, such as a replica.
const READ_ONLY_ERROR: u16 = 1290;

/// Returns the statements that create the key-value table on a server that the user specifies by
/// URL.
pub(crate) fn schema_for_user_database() -> String {
    format!("CREATE DATABASE IF NOT EXISTS rashomon; {CREATE_TABLE}")
}

fn options(server: &Server) -> Result<OptsBuilder, Error> {
    let options = OptsBuilder::from_opts(Opts::from_url(&server.url)?);
    #[cfg(feature = "tls")]
    if let Some(tls) = server.tls.as_ref().filter(|_| !server.url.contains("require_ssl=false")) {
        return Ok(options.ssl_opts(tls.mysql_options()));
    }
    Ok(options)
}

/// Runs `statement` at `server`, and returns the first value of the result.
pub(crate) async fn query(server: &Server, statement: &str) -> Result<String, String> {
    let first = async {
        let mut connection = Conn::new(options(server)?.prefer_socket(false)).await?;
        let mut result = connection.query_iter(statement).await?;
        let first = result.next().await?.and_then(|mut row| row.take_opt::<String, _>(0)?.ok());
        // Draining the result surfaces errors of later statements.
        result.drop_result().await?;
        connection.disconnect().await.map(|()| first.unwrap_or_default())
    };
    first.await.map_err(|error: Error| sql::describe(&error, error.to_string()))
}

/// Replaces the numbered parameters of `statement`, such as `$1`, by `?`. Also returns the text for
/// each `?`.
fn positional<'a>(statement: &str, texts: &[&'a str]) -> (String, Vec<&'a str>) {
    let mut parts = statement.split('$');
    let (mut text, mut ordered) = (parts.next().unwrap_or_default().to_owned(), Vec::new());
    for part in parts {
        ordered.push(texts[usize::from(part.as_bytes()[0] - b'1')]);
        text.extend(["?", &part[1..]]);
    }
    (text, ordered)
}

/// Replaces each `?` in `statement` with the next of `texts`, quoted.
fn inline_parameters(statement: &str, texts: &[&str]) -> String {
    let mut literals = texts.iter().map(|text| Value::from(*text).as_sql(false));
    statement
        .split('?')
        .flat_map(|part| [part.to_owned(), literals.next().unwrap_or_default()])
        .collect()
}

/// Returns a stored value as text. The driver's own conversion panics on a damaged value.
fn stored_text(value: Value) -> String {
    match value {
        Value::Bytes(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        other => other.as_sql(false),
    }
}

/// A connection to one server.
#[derive(Debug)]
pub(crate) struct Session {
    connection: Conn,
    is_closed: bool,
    /// The id of the primary component when the connection was opened.
    component: Option<String>,
    /// The isolation level that each transaction asks for, unless the server's own applies.
    requested_level: Option<String>,
}

impl Session {
    async fn connect(options: OptsBuilder) -> Result<Self, Error> {
        // Count matched rows instead of changed rows, so that a compare-and-set to the same value
        // succeeds.
        let options = options.client_found_rows(true).prefer_socket(false);
        let connection = Conn::new(options).await.inspect_err(Shortage::note)?;
        let mut session =
            Session { connection, is_closed: false, component: None, requested_level: None };
        session.component = session.primary_component().await?;
        Ok(session)
    }

    /// Runs a statement that maintains a table. Some of them report their errors as rows.
    pub(super) async fn maintain(&mut self, statement: &str) -> Result<(), String> {
        let rows: Vec<Row> = self.connection.query(statement).await.map_err(|it| it.to_string())?;
        let text = |row: &Row, column| row.as_ref(column).cloned().map(stored_text);
        let is_error = |row: &&Row| text(row, 2).is_some_and(|it| it.eq_ignore_ascii_case("error"));
        rows.iter().find(is_error).map_or(Ok(()), |row| Err(text(row, 3).unwrap_or_default()))
    }

    /// Runs a statement, and returns the first value of the result and the number of affected rows.
    async fn run(
        &mut self,
        statement: &str,
        texts: &[&str],
        preparation: Preparation,
    ) -> Result<(Option<String>, u64), Error> {
        let (statement, texts) = &positional(statement, texts);
        if preparation == Preparation::Unprepared {
            let statement = inline_parameters(statement, texts);
            transcript::note(format_args!("{statement};"));
            let found = self.connection.query_first(statement).await?;
            return Ok((found.map(stored_text), self.connection.affected_rows()));
        }
        sql::note(statement, texts, preparation);
        let prepared = self.connection.prep(statement.as_str()).await?;
        let values = Params::Positional(texts.iter().map(|text| Value::from(*text)).collect());
        let found = self.connection.exec_first(prepared.clone(), values).await?;
        let changed = self.connection.affected_rows();
        if preparation == Preparation::Fresh {
            // Closing the statement also removes it from the connection's statement cache.
            self.connection.close(prepared).await?;
        }
        Ok((found.map(stored_text), changed))
    }

    /// Returns the node's cluster status variables as name-value pairs.
    pub(super) async fn status(&mut self) -> Result<Vec<(String, String)>, Error> {
        self.connection.query(STATUS_QUERY).await
    }

    /// Returns the id of the node's primary component, which changes with every membership change.
    async fn primary_component(&mut self) -> Result<Option<String>, Error> {
        let status = self.status().await?;
        let variable = |name: &str| status.iter().find(|it| it.0 == name).map(|it| &*it.1);
        let is_primary = variable("wsrep_cluster_status") == Some("Primary");
        Ok(variable("wsrep_cluster_conf_id").filter(|_| is_primary).map(str::to_owned))
    }

    /// Marks the session as closed if `result` is a connection error.
    fn track_closed<T>(&mut self, result: Result<T, Error>) -> Result<T, Error> {
        self.is_closed |= result.as_ref().is_err_and(|error| !matches!(error, Error::Server(_)));
        result
    }
}

impl sql::Session for Session {
    type Error = Error;

    async fn open_url(server: &Server, level: &str) -> Result<Self, Error> {
        let session = Session::connect(options(server)?).await?;
        Ok(Session { requested_level: Some(level.to_owned()), ..session })
    }

    /// Opens a connection to a server that Rashomon has started and configured.
    async fn open(address: SocketAddr, _: &str) -> Result<Self, Error> {
        let options = OptsBuilder::default().ip_or_hostname(address.ip().to_string());
        Session::connect(options.tcp_port(address.port()).user(Some("root"))).await
    }

    fn dialect(&self, options: &SqlOptions) -> Dialect {
        super::statements::dialect(options, self.requested_level.as_deref())
    }

    fn is_closed(&self) -> bool {
        self.is_closed
    }

    async fn command(&mut self, text: &str) -> Result<(), Error> {
        transcript::note(format_args!("{text};"));
        let result = self.connection.query_drop(text).await;
        self.track_closed(result)
    }

    async fn select_value(
        &mut self,
        statement: &str,
        key: &str,
        preparation: Preparation,
    ) -> Result<Option<String>, Error> {
        let result = self.run(statement, &[key], preparation).await;
        Ok(self.track_closed(result)?.0)
    }

    async fn execute_write(
        &mut self,
        statement: &str,
        texts: &[&str],
        preparation: Preparation,
    ) -> Result<u64, Error> {
        let result = self.run(statement, texts, preparation).await;
        Ok(self.track_closed(result)?.1)
    }

    fn classify_error(error: &Error) -> ServerError {
        let sent = if let Error::Server(error) = error { Some(error) } else { None };
        let code = sent.map(|it| it.code);
        ServerError {
            why: error.to_string(),
            codes: sent.iter().flat_map(|it| [it.state.clone(), it.code.to_string()]).collect(),
            message: sent.map(|it| it.message.clone()).unwrap_or_default(),
            is_definite_abort: code == Some(DEADLOCK_ERROR),
            is_unavailable: matches!(code, Some(NOT_READY_ERROR | READ_ONLY_ERROR)),
        }
    }

    /// Returns whether a [`DEADLOCK_ERROR`] error proves that the commit failed. It does if the node has
    /// stayed in the same primary component. A round trip through the cluster is forced first,
    /// because the status variables may not show a lost connection yet.
    async fn is_commit_rejection_final(&mut self) -> bool {
        for statement in CLUSTER_ROUND_TRIP {
            if self.command(statement).await.is_err() {
                return false;
            }
        }
        let now = self.primary_component().await.ok().flatten();
        now.is_some() && now == self.component
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inlined_values_are_quoted() {
        assert_eq!(inline_parameters("f(?, ?)", &["a?", "it's"]), r"f('a?', 'it\'s')");
    }

    #[test]
    fn numbered_parameters_may_repeat_in_any_order() {
        assert_eq!(
            positional("f($2, $1, $2)", &["a", "b", "c"]),
            ("f(?, ?, ?)".into(), vec!["b", "a", "b"])
        );
    }

    #[test]
    fn a_damaged_value_is_returned_as_text() {
        assert_eq!(stored_text(Value::Bytes(b"[1,\xFF".to_vec())), "[1,\u{fffd}");
        assert_eq!(stored_text(Value::NULL), "NULL");
    }

    #[test]
    fn only_a_deadlock_can_reject_a_commit() {
        for (code, expected) in
            [(1213, true), (1047, false), (1180, false), (1205, false), (1317, false)]
        {
            let error =
                mysql_async::ServerError { code, message: String::new(), state: "40001".into() };
            let classified = <Session as sql::Session>::classify_error(&Error::Server(error));
            assert_eq!(classified.is_definite_abort, expected, "{code}");
            assert_eq!(classified.codes, ["40001".to_owned(), code.to_string()]);
        }
    }
}
