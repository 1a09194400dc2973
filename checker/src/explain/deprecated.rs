//! Earlier names of renamed items. See `docs/upgrading.md`.

#[doc(hidden)]
#[deprecated(note = "use `Alternative`")]
pub type Other = super::Alternative;

#[doc(hidden)]
pub use super::ProvenCause as Finding;
