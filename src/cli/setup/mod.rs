//! The subcommands that prepare a test, explain its terms and clean up after it.

pub(crate) mod doctor;
pub(crate) mod explain;
pub(crate) mod heal;
pub(crate) mod init;
pub(crate) mod list;
