//! What Rashomon's other crates and its tests use, under the paths of its files. Any release may
//! change it.

pub mod cli { pub use crate::cli::*; }
pub mod exit { pub use crate::exit::*; }
#[cfg(feature = "schema")]
pub mod schema { pub use crate::schema::*; }
pub mod zoo { pub use crate::zoo::*; }
