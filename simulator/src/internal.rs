//! What Rashomon's other crates and its tests use, under the paths of its files. Any release may
//! change it.

pub mod faults { pub use crate::faults::*; }
#[cfg(any(test, feature = "labs"))]
pub mod labs { pub use crate::labs::*; }
pub mod output { pub use crate::output::*; }
pub mod run { pub use crate::run::*; }
pub mod scenario { pub use crate::scenario::*; }
pub mod search { pub use crate::search::*; }
pub mod system { pub use crate::system::*; }
pub mod verdict {
    pub mod check { pub use crate::verdict::check::*; }
    pub mod write { pub use crate::verdict::write::*; }
}
