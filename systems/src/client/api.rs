//! The harness's interface to a store's clients, and the checks of a node's status that need this crate.

use std::path::Path;

use rashomon_harness::internal::client::Endpoint;
use rashomon_harness::internal::client::status::NotServing;

/// Returns the last non-empty line of a log, which usually explains why the process exited.
pub(crate) fn last_line(log: &Path) -> Option<String> {
    let bytes = crate::cluster::monitor::log::tail(log);
    let text = String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(4_096)..]);
    text.lines().map(str::trim).rfind(|line| !line.is_empty()).map(str::to_owned)
}

/// Fails if the SQL server at `endpoint` reports that the workload's table does not exist. Any
/// other error is left to the final reads.
#[cfg(all(target_os = "linux", any(feature = "galera", feature = "postgres")))]
pub(crate) async fn check_table<S: super::sql::Session>(
    endpoint: Endpoint,
    settings: &str,
    timeout: std::time::Duration,
) -> Result<(), NotServing> {
    /// The SQLSTATEs of PostgreSQL and of MariaDB for a missing table.
    const NO_SUCH_TABLE: [&str; 2] = ["42P01", "42S02"];
    let read = async {
        let mut session = S::open(endpoint.address, settings).await?;
        let dialect = session.dialect(&super::sql::SqlOptions::default());
        session.select_value(dialect.plain_read(), "", dialect.preparation).await
    };
    let Ok(Err(error)) = tokio::time::timeout(timeout, read).await else { return Ok(()) };
    match S::classify_error(&error).codes.iter().any(|code| NO_SUCH_TABLE.contains(&&**code)) {
        true => Err(NotServing::DataMissing("table")),
        false => Ok(()),
    }
}
