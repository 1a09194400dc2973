//! Earlier names of renamed items. See `docs/upgrading.md`.

use super::{Failure, Tested, TypedHistory, UntypedOp};
use crate::{History, Options, SequentialModel};

#[doc(hidden)]
#[deprecated(note = "use `UntypedOp`")]
pub type Words = UntypedOp;

impl<Op, Ret> TypedHistory<Op, Ret> {
    #[doc(hidden)]
    #[deprecated(note = "use `check_and_verify`")]
    pub fn judge<M>(&self, start: &M, options: &Options) -> Result<Tested, Failure>
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
    {
        self.check_and_verify(start, options)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `to_untyped`")]
    pub fn in_words(&self, convert: impl Fn(&Op, Option<&Ret>) -> Option<UntypedOp>) -> History {
        self.to_untyped(convert)
    }
}
