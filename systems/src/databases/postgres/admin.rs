//! Administrative actions, which race with the clients but keep their data.
//!
//! `TRUNCATE` and the forms of `ALTER TABLE` that rewrite a table are left out. They are not
//! MVCC-safe: an earlier snapshot then sees an empty table (postgresql.org, "Caveats").

use std::net::SocketAddr;

use rashomon_harness::internal::client::race::{RACE, race};
use rashomon_harness::internal::client::{Endpoint, unknown_action};
use tokio_postgres::config::TargetSessionAttrs;

use super::schema::{Schema, insert_filler};
use super::session::Session;
use crate::client::sql::dialect::statements;
use crate::client::sql::{Session as _, names, row};
use crate::settings::binary::CommonSettings;

/// Each action, with its statements. `{rebuild}` drops and creates the schema's index.
#[rustfmt::skip]
const ACTIONS: [(&str, &str); 13] = [
    ("checkpoint", "CHECKPOINT"),
    ("vacuum", "VACUUM (FREEZE, ANALYZE) store"),
    ("reindex", "REINDEX TABLE store"),
    ("reindex-concurrently", "REINDEX TABLE CONCURRENTLY store"),
    ("recreate-index", "{rebuild}"),
    ("prune", "VACUUM store"),
    ("vacuum-full", "VACUUM FULL store"),
    ("cluster", "DROP INDEX IF EXISTS by_value; CREATE INDEX by_value ON store (md5(v)); \
                 CLUSTER store USING by_value; DROP INDEX by_value"),
    ("alter-table", "ALTER TABLE store DROP IF EXISTS spare; ALTER TABLE store ADD spare int; \
                     ALTER TABLE store ADD CONSTRAINT spare CHECK (spare IS NULL) NOT VALID; \
                     ALTER TABLE store VALIDATE CONSTRAINT spare"),
    ("churn", "DELETE FROM store WHERE k LIKE '______~%'; {insert}; DELETE FROM store WHERE k LIKE '______~%'"),
    // The remaining actions take no part in races.
    ("switch-wal", "SELECT pg_switch_wal()"),
    // An old snapshot keeps dead rows, and the predicate locks of every later transaction.
    ("hold-snapshot", "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT txid_current(), pg_sleep(2); COMMIT"),
    ("end-session", "SELECT pg_terminate_backend(pid) FROM (SELECT pid FROM pg_stat_activity WHERE datname = 'postgres' \
                     AND query LIKE '%store%' AND pid <> pg_backend_pid() ORDER BY random() LIMIT 1) victim"),
];

/// The number of [`ACTIONS`] that race with each other.
const RACING: usize = 10;

/// Returns the names of the actions.
pub(crate) fn actions() -> Vec<String> {
    names(&ACTIONS).into_iter().chain([RACE]).map(String::from).collect()
}

/// Performs one of [`actions`]. A replica supports only `checkpoint`. `common` and the clients'
/// isolation `level` select the schema.
pub(crate) async fn perform(
    action: &str,
    at: Endpoint,
    common: &CommonSettings,
    level: &str,
) -> Result<String, String> {
    if action != RACE {
        return run(action, at.address, common, level).await;
    }
    let send = |action, _, _| async move { run(action, at.address, common, level).await.is_ok() };
    race(&names(&ACTIONS)[..RACING], (at, &[at].into()), send).await
}

async fn run(
    action: &str,
    address: SocketAddr,
    common: &CommonSettings,
    level: &str,
) -> Result<String, String> {
    let text = row(&ACTIONS, Some(action)).ok_or_else(|| unknown_action(action))?;
    let why = |error| Session::classify_error(&error).why;
    // Set a lock timeout, because a statement that waits for an exclusive lock blocks clients.
    let session = Session::connect(address, "-c lock_timeout=2s", TargetSessionAttrs::Any);
    let mut session = session.await.map_err(why)?;
    let schema = Schema::new(common, level);
    let mode = if schema.is_partitioned() { "" } else { "CONCURRENTLY " };
    let create = schema.create_index(mode);
    let create = create.unwrap_or_else(|| format!("CREATE INDEX {mode}by_key ON store (k)"));
    let text = text
        .replace("{rebuild}", &format!("DROP INDEX {mode}IF EXISTS by_key; {create}"))
        .replace("{insert}", &insert_filler("100000, 999999, 499"))
        .replace("_wal()", if session.major < 10 { "_xlog()" } else { "_wal()" });
    for statement in statements(&text) {
        session.command(statement).await.map_err(why)?;
    }
    Ok(format!("ran {text}"))
}
