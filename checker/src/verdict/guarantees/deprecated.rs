//! Earlier names of renamed items. See `docs/upgrading.md`.

use super::{Guarantees, Row};
use crate::consistency::{Clocks, Guarantee};

#[doc(hidden)]
#[deprecated(note = "use `Status`")]
pub use super::Status as Kept;

#[doc(hidden)]
#[deprecated(note = "use `GuaranteeCheck`")]
pub type Judgement<'a> = super::GuaranteeCheck<'a>;

#[doc(hidden)]
#[deprecated(note = "use `OrderConstraint`")]
pub type Before = super::OrderConstraint;

impl Guarantees {
    #[doc(hidden)]
    #[deprecated(note = "use `only`")]
    pub fn these(others: impl IntoIterator<Item = Guarantee>, clocks: Clocks) -> Self {
        Self::only(others, clocks)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `eventual`")]
    pub fn lasting() -> Self {
        Self::eventual()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `is_empty`")]
    pub fn is_nothing(&self) -> bool {
        self.is_empty()
    }
}

impl Row {
    #[doc(hidden)]
    #[deprecated(note = "use `summary`")]
    pub fn remark(&self) -> String {
        self.summary()
    }
}

#[doc(hidden)]
#[deprecated(note = "use `first_violated`")]
pub fn broken(rows: &[Row]) -> Option<&Row> {
    super::first_violated(rows)
}

#[doc(hidden)]
#[deprecated(note = "use `first_certain_violation`")]
pub fn broken_for_good(rows: &[Row]) -> Option<&Row> {
    super::first_certain_violation(rows)
}
