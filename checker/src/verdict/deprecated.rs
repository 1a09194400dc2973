//! Earlier names of renamed items. See `docs/upgrading.md`.

use super::{OperationLine, Outcomes};

#[doc(hidden)]
#[deprecated(note = "use `EvaluationError`")]
pub use super::EvaluationError as JudgeError;

#[doc(hidden)]
#[deprecated(note = "use `VerdictKind`")]
pub use super::VerdictKind as VerdictWord;

impl OperationLine {
    #[doc(hidden)]
    #[deprecated(note = "use `display_line`")]
    pub fn told_line(&self) -> u32 {
        self.display_line()
    }
}

impl Outcomes {
    #[doc(hidden)]
    #[deprecated(note = "use `MIN_ATTEMPTS`")]
    pub const OFTEN: u64 = Self::MIN_ATTEMPTS;

    #[doc(hidden)]
    #[deprecated(note = "use `error_clause`")]
    pub fn remark(&self) -> String {
        self.error_clause()
    }
}
