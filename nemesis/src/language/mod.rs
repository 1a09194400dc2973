//! The fault language: faults, node selectors, schedules and their syntax. Nothing here performs
//! I/O.

pub mod action;
pub mod duration;
pub mod fault;
pub(crate) mod grudge;
pub mod nodes;
pub mod role;
pub mod schedule;
pub mod syntax;
pub mod wait;
