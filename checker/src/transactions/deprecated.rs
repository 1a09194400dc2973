//! Earlier names of renamed items. See `docs/upgrading.md`.

#[doc(hidden)]
#[deprecated(note = "use `InvalidHistory`")]
pub use super::InvalidHistory as Refusal;
