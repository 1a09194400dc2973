//! Turns a user's request into a plan that the store can run on this machine.

pub mod capabilities;
pub mod inputs;
pub mod request;
pub mod roles;
mod targets;
pub mod upgrade;
