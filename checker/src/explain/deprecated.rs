//! Earlier names of renamed items. See `docs/upgrading.md`.

#[doc(hidden)]
#[deprecated(note = "use `Alternative`")]
pub type Other = super::Alternative;
