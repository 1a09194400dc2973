//! The fault language: faults, node selectors, schedules and their syntax. Nothing here performs
//! I/O.

pub(crate) mod action;
pub(crate) mod directive;
pub(crate) mod duration;
pub(crate) mod fault;
pub(crate) mod grudge;
pub(crate) mod nodes;
pub(crate) mod role;
pub(crate) mod schedule;
pub(crate) mod syntax;
#[doc(hidden)]
pub mod verbs;
pub(crate) mod wait;
