//! Supports running the user's programs: their command lines, the files that they need, and the
//! limits on their messages.

pub(crate) mod command_line;
pub(crate) mod message_limits;
pub(crate) mod supporting_files;
