//! What Rashomon's other crates and its tests use, under the paths of its files. Any release may
//! change it.

pub mod campaign { pub use crate::campaign::*; }
pub mod cases { pub use crate::cases::*; }
pub mod comparison { pub use crate::comparison::*; }
pub mod document { pub use crate::document::*; }
pub mod finding { pub use crate::finding::*; }
pub mod home { pub use crate::home::*; }
pub mod html { pub use crate::html::*; }
pub mod hunt { pub use crate::hunt::*; }
pub mod summary { pub use crate::summary::*; }
pub mod terminal {
    pub mod proof { pub use crate::terminal::proof::*; }
    pub mod run_summary { pub use crate::terminal::run_summary::*; }
}
pub mod topics { pub use crate::topics::*; }
pub mod wording { pub use crate::wording::*; }
