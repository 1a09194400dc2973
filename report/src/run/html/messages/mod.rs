//! Diagrams of the messages between nodes.

mod message_diagram;
pub(crate) mod message_excerpts;
mod message_record;
pub(crate) mod simulated_messages;
