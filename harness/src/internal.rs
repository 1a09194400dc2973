//! What Rashomon's other crates and its tests use, under the paths of its files. Any release may
//! change it.

pub mod client { pub use crate::client::*; }
pub mod coordinator { pub use crate::coordinator::*; }
pub mod directory { pub use crate::directory::*; }
pub mod embedded {
    pub mod in_process { pub use crate::embedded::in_process::*; }
}
pub mod events { pub use crate::events::*; }
pub mod judge {
    pub mod cause { pub use crate::judge::cause::*; }
    pub mod caveat { pub use crate::judge::caveat::*; }
    pub mod check { pub use crate::judge::check::*; }
    pub mod coverage { pub use crate::judge::coverage::*; }
    pub mod failed_check { pub use crate::judge::failed_check::*; }
    pub mod fault_kinds { pub use crate::judge::fault_kinds::*; }
    pub mod long_runs { pub use crate::judge::long_runs::*; }
    pub mod machine_delay { pub use crate::judge::machine_delay::*; }
    pub mod signature { pub use crate::judge::signature::*; }
    pub mod violation { pub use crate::judge::violation::*; }
    pub mod warnings { pub use crate::judge::warnings::*; }
}
pub mod logs { pub use crate::logs::*; }
pub mod migrate { pub use crate::migrate::*; }
pub mod notes { pub use crate::notes::*; }
pub mod operation {
    pub mod entry { pub use crate::operation::entry::*; }
    pub mod error_code { pub use crate::operation::error_code::*; }
    pub mod functions { pub use crate::operation::functions::*; }
    pub mod statistics { pub use crate::operation::statistics::*; }
    pub mod transaction { pub use crate::operation::transaction::*; }
}
pub mod plan {
    pub mod client_flags { pub use crate::plan::client_flags::*; }
    pub mod file { pub use crate::plan::file::*; }
    pub mod models { pub use crate::plan::models::*; }
    pub mod profile { pub use crate::plan::profile::*; }
}
pub mod planning { pub use crate::planning::*; }
pub mod results {
    pub mod cause { pub use crate::results::cause::*; }
    pub mod messages { pub use crate::results::messages::*; }
    pub mod obstacle { pub use crate::results::obstacle::*; }
    pub mod recovery { pub use crate::results::recovery::*; }
    pub mod remarks { pub use crate::results::remarks::*; }
    pub mod statistics { pub use crate::results::statistics::*; }
}
pub mod retry { pub use crate::retry::*; }
pub mod run {
    pub mod late_writes { pub use crate::run::late_writes::*; }
    pub mod live { pub use crate::run::live::*; }
    pub mod own_program { pub use crate::run::own_program::*; }
    pub mod virtual_time { pub use crate::run::virtual_time::*; }
}
pub mod run_files { pub use crate::run_files::*; }
pub mod streams { pub use crate::streams::*; }
pub mod system {
    pub mod client_state { pub use crate::system::client_state::*; }
    pub mod cluster_state { pub use crate::system::cluster_state::*; }
    pub mod command_environment { pub use crate::system::command_environment::*; }
    pub mod membership { pub use crate::system::membership::*; }
    pub mod missing_operation { pub use crate::system::missing_operation::*; }
    pub mod properties { pub use crate::system::properties::*; }
    pub mod requirements { pub use crate::system::requirements::*; }
    pub mod variation { pub use crate::system::variation::*; }
}
pub mod text { pub use crate::text::*; }
pub mod workload { pub use crate::workload::*; }
