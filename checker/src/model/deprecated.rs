//! Deprecated aliases for renamed items. See `docs/upgrading.md`.

#[doc(hidden)]
#[deprecated(note = "use `ReturnedSum`")]
pub use super::ReturnedSum as Tells;

#[cfg(feature = "program")]
impl super::ModelProgram {
    #[doc(hidden)]
    #[deprecated(note = "use `validate`")]
    pub fn try_out(&self) -> Result<(), crate::program::ProgramError> {
        self.validate()
    }
}
