//! Client code that databases and store files share: connections, retries, transactions and TLS.

pub(crate) mod api;
#[cfg(target_os = "linux")]
pub(crate) mod optimistic_transaction;
#[cfg(target_os = "linux")]
pub(crate) mod pending_connections;
#[cfg(target_os = "linux")]
pub(crate) mod sql;
#[cfg_attr(not(feature = "tls"), path = "tls/disabled.rs")]
pub(crate) mod tls;
pub(crate) mod tls_failure;
