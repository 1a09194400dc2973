//! Earlier names of renamed items. See `docs/upgrading.md`.

use super::{Collection, CollectionError, Property};
use crate::History;

impl Collection {
    #[doc(hidden)]
    #[deprecated(note = "use `check`")]
    pub fn judge(&self, history: &History) -> Result<Vec<Property>, CollectionError> {
        self.check(history)
    }
}
