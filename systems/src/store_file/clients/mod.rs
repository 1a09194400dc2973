//! The clients and workloads of a store file: HTTP, SQL, client programs and the user's commands.

pub(crate) mod client_program;
pub(crate) mod custom_workloads;
pub(crate) mod generator;
pub(crate) mod http_client;
mod outcome;
pub(crate) mod response;
pub(crate) mod smoke_test;
pub(crate) mod smoke_test_filter;
#[cfg(target_os = "linux")]
pub(crate) mod sql;
pub(crate) mod test_commands;
pub(crate) mod tls;
mod written_values;
