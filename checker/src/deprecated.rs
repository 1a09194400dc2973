//! Deprecated aliases for renamed items. See `docs/upgrading.md`.

#[doc(hidden)]
#[deprecated(note = "use `VerdictKind`")]
pub use crate::VerdictKind as VerdictWord;
