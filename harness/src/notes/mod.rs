//! What a run records besides its operations and findings. None of it can change a verdict.

pub(crate) mod fields;
pub mod note;
pub mod observation;
