//! Commands that consist of many runs, and the triage of their violations.

#[doc(hidden)]
pub mod campaign;
#[doc(hidden)]
pub mod comparison;
#[doc(hidden)]
pub mod hunt;
#[doc(hidden)]
pub mod pool;
#[doc(hidden)]
pub mod triage;
