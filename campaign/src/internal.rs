//! What Rashomon's other crates and its tests use, under the paths of its files. Any release may
//! change it.

pub mod options { pub use crate::options::*; }
pub mod output { pub use crate::output::*; }
pub mod runner { pub use crate::runner::*; }

// For the macro `virtual_std`.
pub use rashomon_nemesis::internal::os::virtual_std as replacements;
