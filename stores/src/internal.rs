//! What Rashomon's other crates and its tests use, under the paths of its files. Any release may
//! change it.

pub mod catalogue { pub use crate::catalogue::*; }
pub mod clock { pub use crate::clock::*; }
pub mod eventual { pub use crate::eventual::*; }
pub mod invariants { pub use crate::invariants::*; }
pub mod kv {
    pub mod context { pub use crate::kv::context::*; }
    pub mod session { pub use crate::kv::session::*; }
    pub mod transaction { pub use crate::kv::transaction::*; }
    pub mod value { pub use crate::kv::value::*; }
}
pub mod mutant { pub use crate::mutant::*; }
pub mod node {
    pub mod config { pub use crate::node::config::*; }
    pub mod faults { pub use crate::node::faults::*; }
    pub mod server { pub use crate::node::server::*; }
    pub mod snapshot { pub use crate::node::snapshot::*; }
    pub mod storage { pub use crate::node::storage::*; }
    pub mod volatile_file { pub use crate::node::volatile_file::*; }
}
pub mod observe { pub use crate::observe::*; }
pub mod raft { pub use crate::raft::*; }
pub mod replica {
    pub mod durability_gate { pub use crate::replica::durability_gate::*; }
    pub mod node_collections { pub use crate::replica::node_collections::*; }
}
pub mod single { pub use crate::single::*; }
pub mod tuning { pub use crate::tuning::*; }
pub mod unknown_name { pub use crate::unknown_name::*; }
pub mod witness {
    pub mod promise { pub use crate::witness::promise::*; }
}
