//! Earlier names of renamed items. See `docs/upgrading.md`.

use super::{Online, OnlineError, Violation};
use crate::model::Model;

impl Online {
    #[doc(hidden)]
    #[deprecated(note = "use `supports`")]
    pub fn can_judge(model: &Model) -> bool {
        Self::supports(model)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `check`")]
    pub fn look(&mut self) -> Result<Option<Violation>, OnlineError> {
        self.check()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `retained_events`")]
    pub fn kept(&self) -> usize {
        self.retained_events()
    }
}
