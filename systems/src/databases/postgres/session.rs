//! A connection to PostgreSQL.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use rashomon_harness::internal::run::live::with_causes;
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::system::SystemError;
use rashomon_nemesis::internal::os::shortage::Shortage;
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::error::{Severity, SqlState};
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, Error, NoTls, Row, SimpleQueryMessage, Socket, Statement};

use super::schema::{CREATE_TABLE, Schema};
use super::statements;
use crate::client::sql::dialect::{Dialect, Preparation};
use crate::client::sql::{self, Server, ServerError, SqlOptions};
use crate::settings::binary::CommonSettings;

/// Lists the statements that finish abandoned prepared transactions. Their outcome is indeterminate
/// for their clients, so either is correct.
const ABANDONED_TRANSACTIONS: &str = "SELECT CASE WHEN random() < 0.5 THEN 'COMMIT' ELSE 'ROLLBACK' END \
    || ' PREPARED ' || quote_literal(gid) FROM pg_prepared_xacts WHERE prepared < now() - interval '0.3 s'";

/// Creates the key-value table that `common` selects for clients at the isolation `level`. Returns
/// `Ok(false)` if the server cannot do that yet.
///
/// # Errors
/// When the server rejects the schema.
pub(crate) async fn create_table(
    address: SocketAddr,
    common: &CommonSettings,
    level: &str,
) -> Result<bool, SystemError> {
    let session = Session::connect(address, "-c lock_timeout=0", TargetSessionAttrs::ReadWrite);
    let Ok(session) = session.await else { return Ok(false) };
    let statements = Schema::new(common, level).statements(session.major).join("; ");
    // A syntax error, an unsupported feature, an invalid value, and an object in use.
    let is_final =
        |code: &SqlState| ["42", "0A", "22", "55006"].iter().any(|it| code.code().starts_with(it));
    match session.client.batch_execute(&statements).await {
        Ok(()) => {
            transcript::note_setup(format_args!("{statements};"));
            Ok(true)
        }
        Err(error) if error.code().is_some_and(is_final) => Err(SystemError::Other {
            what: "cannot create the table".into(),
            source: Box::new(error),
        }),
        Err(_) => Ok(false),
    }
}

/// Returns the statements that create the key-value table, in a separate schema, in a database that
/// the user specifies by URL.
pub(crate) fn schema_for_user_database() -> String {
    format!(
        "CREATE SCHEMA IF NOT EXISTS rashomon; {}",
        CREATE_TABLE.replace(" store ", " rashomon.store ")
    )
}

/// Runs `statement` at `server`, and returns the first value of the result.
pub(crate) async fn query(server: &Server, statement: &str) -> Result<String, String> {
    let messages = async { Session::from_url(server).await?.client.simple_query(statement).await };
    let messages = messages.await.map_err(|error| sql::describe(&error, with_causes(&error)))?;
    let first = messages.iter().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.try_get(0).ok().flatten(),
        _ => None,
    });
    Ok(first.unwrap_or_default().to_owned())
}

/// The isolation level of a session, by where it is requested.
#[derive(Debug)]
enum Isolation {
    /// In the options of a connection to a server that Rashomon has started.
    OfConnection(String),
    /// By each transaction.
    OfTransaction(String),
}

/// A connection to one server.
#[derive(Debug)]
pub(crate) struct Session {
    client: Client,
    /// The server's major version.
    pub(super) major: u32,
    isolation: Isolation,
    cache: BTreeMap<String, Statement>,
}

impl Session {
    pub(super) async fn connect(
        address: SocketAddr,
        options: &str,
        target: TargetSessionAttrs,
    ) -> Result<Self, Error> {
        let mut config = Config::new();
        config
            .host(address.ip().to_string())
            .port(address.port())
            .user("postgres")
            .dbname("postgres")
            .options(options)
            .target_session_attrs(target);
        Session::from_config(&config, NoTls).await
    }

    async fn from_url(server: &Server) -> Result<Self, Error> {
        let config: Config = server.url.parse()?;
        #[cfg(feature = "tls")]
        if let Some(tls) = &server.tls {
            use tokio_postgres::config::SslMode;
            // The default mode would fall back to plain text.
            if config.get_ssl_mode() != SslMode::Disable {
                return Session::from_config(
                    config.clone().ssl_mode(SslMode::Require),
                    tls.clone(),
                )
                .await;
            }
        }
        Session::from_config(&config, NoTls).await
    }

    async fn from_config(
        config: &Config,
        tls: impl MakeTlsConnect<Socket, Stream: Send + 'static>,
    ) -> Result<Self, Error> {
        let (client, connection) = config.connect(tls).await.inspect_err(Shortage::note)?;
        let version = connection.parameter("server_version").unwrap_or_default();
        let major = version.split(|it: char| !it.is_ascii_digit()).next();
        let major = major.and_then(|it| it.parse().ok()).unwrap_or(0);
        // The connection task's result is not needed: it ends when the client is dropped, or on an
        // error that the client also returns.
        tokio::spawn(connection);
        let isolation = Isolation::OfConnection(String::new());
        Ok(Session { client, major, isolation, cache: BTreeMap::new() })
    }

    /// Prepares a statement with `count` parameters. Returns `None` if the transaction uses
    /// unprepared statements.
    async fn prepare(
        &mut self,
        text: &str,
        count: usize,
        preparation: Preparation,
    ) -> Result<Option<Statement>, Error> {
        match (preparation, self.cache.get(text)) {
            (Preparation::Unprepared, _) => Ok(None),
            (Preparation::Cached, Some(statement)) => Ok(Some(statement.clone())),
            _ => {
                let statement = self.client.prepare_typed(text, &vec![Type::TEXT; count]).await?;
                self.cache.entry(text.to_owned()).or_insert_with(|| statement.clone());
                Ok(Some(statement))
            }
        }
    }
}

impl sql::Session for Session {
    type Error = Error;

    async fn open_url(server: &Server, level: &str) -> Result<Self, Error> {
        let session = Session::from_url(server).await?;
        Ok(Session { isolation: Isolation::OfTransaction(level.to_owned()), ..session })
    }

    /// Opens a connection for the isolation `level`. Connecting to a replica fails, because its data
    /// may be stale.
    async fn open(address: SocketAddr, level: &str) -> Result<Self, Error> {
        let options = format!("-c default_transaction_isolation={}", level.replace('-', "\\ "));
        let session = Session::connect(address, &options, TargetSessionAttrs::ReadWrite).await?;
        Ok(Session { isolation: Isolation::OfConnection(level.to_owned()), ..session })
    }

    fn dialect(&self, options: &SqlOptions) -> Dialect {
        match &self.isolation {
            Isolation::OfConnection(level) => statements::dialect(options, level, self.major),
            Isolation::OfTransaction(level) => statements::stateless_dialect(level, self.major),
        }
    }

    async fn finish_prepared(&mut self) {
        for message in self.client.simple_query(ABANDONED_TRANSACTIONS).await.unwrap_or_default() {
            if let SimpleQueryMessage::Row(row) = message {
                // Another client may have finished the transaction first.
                let _ = self.command(row.get(0).unwrap_or_default()).await;
            }
        }
    }

    fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    async fn command(&mut self, text: &str) -> Result<(), Error> {
        transcript::note(format_args!("{text};"));
        self.client.batch_execute(text).await
    }

    async fn select_value(
        &mut self,
        statement: &str,
        key: &str,
        preparation: Preparation,
    ) -> Result<Option<String>, Error> {
        sql::note(statement, &[key], preparation);
        let rows = match self.prepare(statement, 1, preparation).await? {
            Some(prepared) => self.client.query(&prepared, &[&key]).await?,
            None => self.client.query_typed(statement, &[(&key, Type::TEXT)]).await?,
        };
        // The column is `NOT NULL`, so a null is a damaged value and not a missing key.
        let text = |row: &Row| row.try_get(0).map(|it: Option<String>| it.unwrap_or("NULL".into()));
        // Several rows for one key give a value that no client wrote.
        let texts: Vec<String> = rows.iter().map(text).collect::<Result<_, _>>()?;
        Ok(texts.into_iter().reduce(|first, next| format!("{first} and also {next}")))
    }

    async fn execute_write(
        &mut self,
        statement: &str,
        texts: &[&str],
        preparation: Preparation,
    ) -> Result<u64, Error> {
        sql::note(statement, texts, preparation);
        let texts: Vec<(&(dyn ToSql + Sync), Type)> =
            texts.iter().map(|text| (text as &(dyn ToSql + Sync), Type::TEXT)).collect();
        if let Some(prepared) = self.prepare(statement, texts.len(), preparation).await? {
            let texts: Vec<_> = texts.iter().map(|(text, _)| *text).collect();
            return self.client.execute(&prepared, &texts).await;
        }
        self.client.execute_typed(statement, &texts).await
    }

    fn classify_error(error: &Error) -> ServerError {
        let why = error.as_db_error().map(|it| it.message().to_owned());
        ServerError {
            why: why.clone().unwrap_or_else(|| with_causes(error)),
            codes: error.code().iter().map(|state| state.code().to_owned()).collect(),
            message: why.unwrap_or_default(),
            is_definite_abort: error.as_db_error().is_some_and(|it| {
                rejects_commit(it.parsed_severity(), it.code().code(), it.message())
            }),
            is_unavailable: error.code() == Some(&SqlState::READ_ONLY_SQL_TRANSACTION),
        }
    }
}

/// Returns whether this error in response to `COMMIT` proves that the transaction was rolled back.
///
/// Only serialization failures (40001), deadlocks (40P01) and violated constraints (class 23) do:
/// see <https://www.postgresql.org/docs/current/mvcc-serialization-failure-handling.html> and
/// <https://www.postgresql.org/docs/current/errcodes-appendix.html>. Any other error may follow the
/// commit record. For example, a failed sync of the log is a PANIC (`issue_xlog_fsync` in
/// `xlog.c`), and recovery may then commit.
///
/// YugabyteDB also gives 40001, with "expired or aborted", for any transaction that its coordinator no
/// longer knows, even a committed one (`HandleTransactionNotFound`).
fn rejects_commit(severity: Option<Severity>, code: &str, message: &str) -> bool {
    severity == Some(Severity::Error)
        && !message.contains("expired or aborted")
        && (matches!(code, "40001" | "40P01") || code.starts_with("23"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_conflict_and_constraint_errors_prove_that_a_commit_failed() {
        for code in ["40001", "40P01", "23505"] {
            assert!(rejects_commit(Some(Severity::Error), code, ""), "{code}");
            for severity in [Some(Severity::Fatal), Some(Severity::Panic), None] {
                assert!(!rejects_commit(severity, code, ""), "{severity:?} {code}");
            }
        }
        let expired = "Transaction 1 expired or aborted by a conflict";
        assert!(!rejects_commit(Some(Severity::Error), "40001", expired));
        for code in ["40003", "08006", "08007", "53100", "57P01", "58030", "XX000"] {
            assert!(!rejects_commit(Some(Severity::Error), code, ""), "{code}");
        }
    }
}
