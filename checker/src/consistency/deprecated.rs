//! Earlier names of renamed items. See `docs/upgrading.md`.

use super::{Guarantee, Options, Row};
use crate::History;

// A plain re-export: a deprecated type alias would give callers a warning, but would break `use
// Promise::*`.
pub use super::Guarantee as Promise;

#[doc(hidden)]
pub use super::GuaranteeResult as Finding;

#[doc(hidden)]
#[deprecated(note = "use `UnknownGuarantee`")]
pub use super::UnknownGuarantee as UnknownPromise;

#[doc(hidden)]
#[deprecated(note = "use `check`")]
pub fn judge(history: &History, guarantees: &[Guarantee], options: &Options) -> Vec<Row> {
    super::check(history, guarantees, options)
}

impl Guarantee {
    #[doc(hidden)]
    #[deprecated(note = "use `hierarchy`")]
    pub fn rungs() -> &'static [Guarantee] {
        Self::hierarchy()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `outside_hierarchy`")]
    pub fn beside() -> &'static [Guarantee] {
        Self::outside_hierarchy()
    }
}
