//! What Rashomon's other crates and its tests use, under the paths of its files. Any release may
//! change it.

pub mod builtin {
    pub mod agree { pub use crate::builtin::agree::*; }
    pub mod cluster { pub use crate::builtin::cluster::*; }
    pub mod request { pub use crate::builtin::request::*; }
    pub mod snapshot { pub use crate::builtin::snapshot::*; }
    pub mod system { pub use crate::builtin::system::*; }
    pub mod trace { pub use crate::builtin::trace::*; }
    pub mod transactions { pub use crate::builtin::transactions::*; }
}
pub mod maelstrom { pub use crate::maelstrom::*; }
pub mod registry { pub use crate::registry::*; }
pub mod store_file { pub use crate::store_file::*; }
