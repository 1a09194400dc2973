//! What Rashomon's other crates and its tests use, under the paths of its files. Any release may
//! change it.

pub mod inject { pub use crate::inject::*; }
pub mod language { pub use crate::language::*; }
pub mod os { pub use crate::os::*; }
