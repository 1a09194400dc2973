//! A connection to PostgreSQL.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use rand_chacha::ChaCha8Rng;
use rashomon_harness::run::live::with_causes;
use rashomon_harness::system::transcript;
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::error::{Severity, SqlState};
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, Error, NoTls, Row, SimpleQueryMessage, Statement};

use crate::api::unknown_action;
use crate::program::CommonSettings;
use crate::sql::{self, ServerError, SqlDialect, StatementPreparation, StatementStyle};
use crate::stress::Stress;

pub(crate) const ADMIN_ACTIONS: [&str; 4] = ["checkpoint", "vacuum", "switch-wal", "reindex"];

const CREATE_TABLE: &str =
    "CREATE TABLE IF NOT EXISTS store (k text PRIMARY KEY, v text NOT NULL);";

/// The statements that create the secondary index which [`INDEXED_DIALECT`] uses. The index includes a hash
/// of the value, so that every update modifies the index. Sequential scans are disabled, because
/// the planner would prefer them for such a small table.
const CREATE_INDEX: &str = "CREATE INDEX IF NOT EXISTS by_key ON store (reverse(k), md5(v)); \
                     ALTER DATABASE postgres SET enable_seqscan = off;";

const PLAIN_DIALECT: SqlDialect = <Session as sql::Session>::DIALECT;

/// SQL statements that find rows through a secondary index.
const INDEXED_DIALECT: SqlDialect = SqlDialect {
    read: "SELECT v FROM store WHERE reverse(k) = reverse($1)",
    delete: "DELETE FROM store WHERE reverse(k) = reverse($1)",
    swap: "UPDATE store SET v = $1 WHERE reverse(k) = reverse($2) AND v = $3",
    ..PLAIN_DIALECT
};

/// SQL statements that write with `MERGE` (PostgreSQL 15 and later). If two transactions insert the
/// same key, one fails before its commit.
const MERGE_DIALECT: SqlDialect = SqlDialect {
    write: "MERGE INTO store USING (SELECT $1 AS key) s ON k = s.key \
            WHEN MATCHED THEN UPDATE SET v = $2 WHEN NOT MATCHED THEN INSERT VALUES ($1, $2)",
    delete: "MERGE INTO store USING (SELECT $1 AS key) s ON k = s.key WHEN MATCHED THEN DELETE",
    append: "MERGE INTO store USING (SELECT $1 AS key) s ON k = s.key \
             WHEN MATCHED THEN UPDATE SET v = v || ',' || $2 WHEN NOT MATCHED THEN INSERT VALUES ($1, '[' || $2)",
    increment: "MERGE INTO store USING (SELECT $1 AS key) s ON k = s.key \
                WHEN MATCHED THEN UPDATE SET v = (v::bigint + $2::bigint)::text \
                WHEN NOT MATCHED THEN INSERT VALUES ($1, $2)",
    swap: "MERGE INTO store USING (SELECT $2 AS key) s ON k = s.key WHEN MATCHED AND v = $3 THEN UPDATE SET v = $1",
    ..PLAIN_DIALECT
};

/// Returns the idempotent statements that create the table, on one line.
pub(crate) fn schema(common: &CommonSettings) -> String {
    [CREATE_TABLE, if common.has_stress(Stress::Statements) { CREATE_INDEX } else { "" }].concat()
}

/// Performs the admin action `action`, which must be one of [`ADMIN_ACTIONS`]. A replica supports only
/// `checkpoint`.
pub(crate) async fn perform_admin_action(
    action: &str,
    address: SocketAddr,
) -> Result<String, String> {
    let why = |error| <Session as sql::Session>::classify_error(&error).why;
    // Set a lock timeout, because `REINDEX` blocks clients while it waits for its lock.
    let session = Session::connect(address, "-c lock_timeout=2s", TargetSessionAttrs::Any);
    let session = session.await.map_err(why)?;
    let statement = match action {
        "checkpoint" => "CHECKPOINT",
        "vacuum" => "VACUUM (FREEZE, ANALYZE) store",
        "switch-wal" if session.major < 10 => "SELECT pg_switch_xlog()",
        "switch-wal" => "SELECT pg_switch_wal()",
        "reindex" => "REINDEX TABLE store",
        _ => return Err(unknown_action(action)),
    };
    transcript::note(format_args!("{statement};"));
    session.client.batch_execute(statement).await.map_err(why)?;
    Ok(format!("ran {statement}"))
}

/// Returns the statements that create the key-value table, in a separate schema, in a database that
/// the user specifies by URL.
pub(crate) fn schema_for_user_database() -> String {
    format!(
        "CREATE SCHEMA IF NOT EXISTS rashomon; {}",
        CREATE_TABLE.replace(" store ", " rashomon.store ")
    )
}

/// Runs `statement` at `url`, and returns the first value of the result.
pub(crate) async fn query(url: &str, statement: &str) -> Result<String, String> {
    let messages =
        async { Session::from_config(&url.parse()?).await?.client.simple_query(statement).await };
    let messages = messages.await.map_err(|error| with_causes(&error))?;
    let first = messages.iter().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.try_get(0).ok().flatten(),
        _ => None,
    });
    Ok(first.unwrap_or_default().to_owned())
}

/// A connection to one server.
#[derive(Debug)]
pub(crate) struct Session {
    client: Client,
    /// The server's major version.
    major: u32,
    style: StatementStyle,
    cache: BTreeMap<&'static str, Statement>,
}

impl Session {
    async fn connect(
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
        Session::from_config(&config).await
    }

    async fn from_config(config: &Config) -> Result<Self, Error> {
        let (client, connection) = config.connect(NoTls).await?;
        let version = connection.parameter("server_version").unwrap_or_default();
        let major = version.split(|it: char| !it.is_ascii_digit()).next();
        let major = major.and_then(|it| it.parse().ok()).unwrap_or(0);
        // The connection task's result is not needed: it ends when the client is dropped, or on an
        // error that the client also returns.
        tokio::spawn(connection);
        let style = StatementStyle {
            dialect: &PLAIN_DIALECT,
            preparation: StatementPreparation::Unprepared,
        };
        Ok(Session { client, major, style, cache: BTreeMap::new() })
    }

    /// Prepares a statement with `count` parameters. Returns `None` if the transaction uses
    /// unprepared statements.
    async fn prepare(
        &mut self,
        text: &'static str,
        count: usize,
    ) -> Result<Option<Statement>, Error> {
        match (self.style.preparation, self.cache.get(text)) {
            (StatementPreparation::Unprepared, _) => Ok(None),
            (StatementPreparation::Cached, Some(statement)) => Ok(Some(statement.clone())),
            _ => {
                let statement = self.client.prepare_typed(text, &vec![Type::TEXT; count]).await?;
                self.cache.entry(text).or_insert_with(|| statement.clone());
                Ok(Some(statement))
            }
        }
    }
}

impl sql::Session for Session {
    type Error = Error;
    const DIALECT: SqlDialect = SqlDialect {
        read: "SELECT v FROM store WHERE k = $1",
        write: "INSERT INTO store VALUES ($1, $2) ON CONFLICT (k) DO UPDATE SET v = $2",
        delete: "DELETE FROM store WHERE k = $1",
        append: "INSERT INTO store VALUES ($1, '[' || $2) \
                 ON CONFLICT (k) DO UPDATE SET v = store.v || ',' || $2",
        increment: "INSERT INTO store VALUES ($1, $2) \
                    ON CONFLICT (k) DO UPDATE SET v = (store.v::bigint + $2::bigint)::text",
        swap: "UPDATE store SET v = $1 WHERE k = $2 AND v = $3",
    };

    /// Opens a connection. `level` is either an isolation level, or an isolation level and a URL
    /// from [`sql::pack_level_and_url`]. Without a URL, connecting to a replica fails, because its data
    /// may be stale.
    async fn open(address: SocketAddr, level: &str) -> Result<Self, Error> {
        if let Some((level, url)) = sql::unpack_level_and_url(level) {
            let session = Session::from_config(&url.parse()?).await?;
            let settings = format!(
                "SET search_path = rashomon; SET default_transaction_isolation = '{}'",
                level.to_lowercase()
            );
            transcript::note_setup(format_args!("{settings};  -- on each connection"));
            return session.client.batch_execute(&settings).await.map(|()| session);
        }
        let options = format!("-c default_transaction_isolation={}", level.replace('-', "\\ "));
        Session::connect(address, &options, TargetSessionAttrs::ReadWrite).await
    }

    fn dialect(&self) -> &'static SqlDialect {
        self.style.dialect
    }

    fn randomise_statement_style(&mut self, rng: &mut ChaCha8Rng) {
        let dialects = [&PLAIN_DIALECT, &INDEXED_DIALECT, &MERGE_DIALECT];
        self.style = StatementStyle::random(&dialects[..if self.major < 15 { 2 } else { 3 }], rng);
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
        statement: &'static str,
        key: &str,
    ) -> Result<Option<String>, Error> {
        self.style.note(statement, &[key]);
        let rows = match self.prepare(statement, 1).await? {
            Some(prepared) => self.client.query(&prepared, &[&key]).await?,
            None => self.client.query_typed(statement, &[(&key, Type::TEXT)]).await?,
        };
        // The column is `NOT NULL`, so a null is a damaged value and not a missing key.
        let text = |row: &Row| row.try_get(0).map(|it: Option<String>| it.unwrap_or("NULL".into()));
        rows.first().map(text).transpose()
    }

    async fn execute_write(
        &mut self,
        statement: &'static str,
        texts: &[&str],
    ) -> Result<u64, Error> {
        self.style.note(statement, texts);
        let texts: Vec<(&(dyn ToSql + Sync), Type)> =
            texts.iter().map(|text| (text as &(dyn ToSql + Sync), Type::TEXT)).collect();
        if let Some(prepared) = self.prepare(statement, texts.len()).await? {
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
            is_definite_abort: error
                .as_db_error()
                .is_some_and(|it| rejects_commit(it.parsed_severity(), it.code().code())),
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
fn rejects_commit(severity: Option<Severity>, code: &str) -> bool {
    severity == Some(Severity::Error)
        && (matches!(code, "40001" | "40P01") || code.starts_with("23"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_conflict_and_constraint_errors_prove_that_a_commit_failed() {
        for code in ["40001", "40P01", "23505"] {
            assert!(rejects_commit(Some(Severity::Error), code), "{code}");
            for severity in [Some(Severity::Fatal), Some(Severity::Panic), None] {
                assert!(!rejects_commit(severity, code), "{severity:?} {code}");
            }
        }
        for code in ["40003", "08006", "08007", "53100", "57P01", "58030", "XX000"] {
            assert!(!rejects_commit(Some(Severity::Error), code), "{code}");
        }
    }
}
