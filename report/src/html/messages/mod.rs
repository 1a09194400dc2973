//! Diagrams of the messages between nodes.

pub(crate) mod message_diagram;
pub(crate) mod message_excerpts;
pub(crate) mod message_record;
pub(crate) mod simulated_messages;
