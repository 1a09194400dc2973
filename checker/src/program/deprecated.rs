//! Earlier names of renamed items. See `docs/upgrading.md`.

use super::{Program, ProgramError};

impl Program {
    #[doc(hidden)]
    #[deprecated(note = "use `expect_no_output`")]
    pub fn expect_silence(&mut self) -> Result<(), ProgramError> {
        self.expect_no_output()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `invalid_response`")]
    pub fn wrong_answer(&self, line: &str, expected: &str) -> ProgramError {
        self.invalid_response(line, expected)
    }
}
