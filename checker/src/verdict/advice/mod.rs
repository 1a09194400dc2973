//! Warnings and hints that accompany a verdict or an error.

pub(crate) mod caveats;
pub(crate) mod hints;
pub(crate) mod unknown_functions;
pub(crate) mod unread_fields;
