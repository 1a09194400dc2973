//! Simulated systems, and oracles written from the definitions in `docs/collections.md`, the
//! glossary and the checkers' module comments. The mutation tests use them too.

pub(crate) mod bank;
pub(crate) mod echo;
pub(crate) mod lease;
pub(crate) mod queue;
pub(crate) mod set;
pub(crate) mod unique_ids;
pub(crate) mod watch;
