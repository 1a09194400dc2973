//! What Rashomon's other crates and its tests use, under the paths of its files. Any release may
//! change it.

pub mod builtin {
    pub mod cluster { pub use crate::builtin::cluster::*; }
    pub mod snapshot { pub use crate::builtin::snapshot::*; }
    pub mod system { pub use crate::builtin::system::*; }
}
pub mod entry { pub use crate::entry::*; }
pub mod maelstrom { pub use crate::maelstrom::*; }
pub mod registry { pub use crate::registry::*; }
pub mod store_file { pub use crate::store_file::*; }
