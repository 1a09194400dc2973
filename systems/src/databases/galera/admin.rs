//! Administrative actions, which race with the clients but keep their data.

use std::net::SocketAddr;

use rashomon_harness::internal::client::race::{RACE, race};
use rashomon_harness::internal::client::{Endpoint, Endpoints, unknown_action};
use rashomon_harness::internal::run_files::transcript;

use super::schema;
use super::session::Session;
use crate::client::sql::dialect::statements;
use crate::client::sql::{Session as _, names, row};
use crate::settings::binary::CommonSettings;

/// Each action, with its statements.
#[rustfmt::skip]
const ACTIONS: [(&str, &str); 9] = [
    ("flush-logs", "FLUSH LOGS"),
    ("optimize", "OPTIMIZE TABLE {table}"),
    ("analyze", "ANALYZE TABLE {table} PERSISTENT FOR ALL"),
    ("flush-tables", "FLUSH TABLES"),
    ("copy-table", "ALTER TABLE {table} FORCE, ALGORITHM=COPY"),
    ("alter-table", "ALTER TABLE {table} ADD IF NOT EXISTS spare INT INVISIBLE; ALTER TABLE {table} DROP IF EXISTS spare"),
    // One statement replaces the index, because the clients' hints fail without it.
    ("recreate-index", "ALTER TABLE {table} DROP INDEX IF EXISTS by_key, ADD {index}; \
                        CREATE INDEX IF NOT EXISTS by_value ON {table} (v(8)); DROP INDEX IF EXISTS by_value ON {table}"),
    ("churn", "DELETE FROM {table} WHERE k LIKE '______~'; {insert}; DELETE FROM {table} WHERE k LIKE '______~'"),
    ("resize-appliers", "SET GLOBAL wsrep_slave_threads = 1 + CAST(RAND() * 8 AS UNSIGNED)"),
];

/// Returns the names of the actions.
pub(super) fn actions() -> Vec<String> {
    names(&ACTIONS).into_iter().chain([RACE]).map(String::from).collect()
}

/// Performs one of [`actions`] at `at`. Galera replicates most of the statements to every node.
pub(super) async fn perform(
    action: &str,
    (at, endpoints): (Endpoint, &Endpoints),
    common: &CommonSettings,
) -> Result<String, String> {
    if action != RACE {
        return run(action, at.address, common).await;
    }
    let send =
        |action, _, at: Endpoint| async move { run(action, at.address, common).await.is_ok() };
    race(&names(&ACTIONS), (at, endpoints), send).await
}

async fn run(action: &str, address: SocketAddr, common: &CommonSettings) -> Result<String, String> {
    let text = row(&ACTIONS, Some(action)).ok_or_else(|| unknown_action(action))?;
    let text = text
        .replace("{table}", "rashomon.store")
        .replace("{index}", schema::index(common).unwrap_or("INDEX by_key (k)"))
        .replace("{insert}", &schema::insert_filler("100000_to_999999_step_499"));
    let mut session = Session::open(address, "").await.map_err(|error| error.to_string())?;
    for statement in statements(&text) {
        transcript::note(format_args!("{statement};"));
        session.maintain(statement).await?;
    }
    Ok(format!("ran {text}"))
}
