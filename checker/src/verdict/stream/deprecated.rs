//! Earlier names of renamed items. See `docs/upgrading.md`.

use std::path::Path;

use super::{ByKey, Growing, GrowingError, Repeated, Tail};
use crate::history::Event;
use crate::model::Model;
use crate::verdict::guarantees::Guarantees;

#[doc(hidden)]
#[deprecated(note = "use `StreamResult`")]
pub use super::StreamResult as Found;

impl ByKey {
    #[doc(hidden)]
    #[deprecated(note = "use `supports`")]
    pub fn can_judge(model: &Model, guarantees: &Guarantees) -> bool {
        Self::supports(model, guarantees)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `has_violation`")]
    pub fn is_broken(&self) -> bool {
        self.has_violation()
    }
}

impl Growing {
    #[doc(hidden)]
    #[deprecated(note = "use `has_violation`")]
    pub fn is_broken(&self) -> bool {
        self.has_violation()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `discards_events`")]
    pub fn forgets(&self) -> bool {
        self.discards_events()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `poll`")]
    pub fn more(&mut self) -> Result<Option<Vec<Event>>, GrowingError> {
        self.poll()
    }
}

impl Tail {
    #[doc(hidden)]
    #[deprecated(note = "use `poll`")]
    pub fn more(&mut self) -> Result<Option<Vec<Event>>, GrowingError> {
        self.poll()
    }
}

impl Repeated {
    #[doc(hidden)]
    #[deprecated(note = "use `check_if_grown`")]
    pub fn judge<T: Send>(&mut self, check: impl FnOnce(&Path) -> T + Send) -> Option<T> {
        self.check_if_grown(check)
    }
}
