//! What Rashomon's other crates and its tests use, under the paths of its files. Any release may
//! change it.

pub mod client { pub use crate::client::*; }
pub mod embedded {
    pub mod in_process { pub use crate::embedded::in_process::*; }
}
pub mod judge {
    pub mod cause { pub use crate::judge::cause::*; }
    pub mod caveat { pub use crate::judge::caveat::*; }
    pub mod check { pub use crate::judge::check::*; }
    pub mod coverage { pub use crate::judge::coverage::*; }
    pub mod long_runs { pub use crate::judge::long_runs::*; }
    pub mod signature { pub use crate::judge::signature::*; }
    pub mod violation { pub use crate::judge::violation::*; }
}
pub mod live_run { pub use crate::live_run::*; }
pub mod logs { pub use crate::logs::*; }
pub mod migrate { pub use crate::migrate::*; }
pub mod operation {
    pub mod functions { pub use crate::operation::functions::*; }
    pub mod transaction { pub use crate::operation::transaction::*; }
}
pub mod plan {
    pub mod capabilities { pub use crate::plan::capabilities::*; }
    pub mod client_flags { pub use crate::plan::client_flags::*; }
    pub mod file { pub use crate::plan::file::*; }
    pub mod models { pub use crate::plan::models::*; }
    pub mod request { pub use crate::plan::request::*; }
    pub mod roles { pub use crate::plan::roles::*; }
    pub mod store_name { pub use crate::plan::store_name::*; }
    pub mod streams { pub use crate::plan::streams::*; }
}
pub mod results {
    pub mod messages { pub use crate::results::messages::*; }
    pub mod note { pub use crate::results::note::*; }
    pub mod remarks { pub use crate::results::remarks::*; }
    pub mod statistics { pub use crate::results::statistics::*; }
}
pub mod retry { pub use crate::retry::*; }
pub mod run {
    pub mod clients { pub use crate::run::clients::*; }
    pub mod crash_points { pub use crate::run::crash_points::*; }
    pub mod effects { pub use crate::run::effects::*; }
    pub mod entry { pub use crate::run::entry::*; }
    pub mod observation { pub use crate::run::observation::*; }
    pub mod fault_log { pub use crate::run::fault_log::*; }
    pub mod final_readers { pub use crate::run::final_readers::*; }
    pub mod machine { pub use crate::run::machine::*; }
    pub mod node_names { pub use crate::run::node_names::*; }
    pub mod orders { pub use crate::run::orders::*; }
    pub mod probe { pub use crate::run::probe::*; }
    pub mod recovery { pub use crate::run::recovery::*; }
}
pub mod run_files { pub use crate::run_files::*; }
pub mod search { pub use crate::search::*; }
pub mod system {
    pub mod obstacle { pub use crate::system::obstacle::*; }
    pub mod client_state { pub use crate::system::client_state::*; }
    pub mod cluster_state { pub use crate::system::cluster_state::*; }
    pub mod command_environment { pub use crate::system::command_environment::*; }
    pub mod properties { pub use crate::system::properties::*; }
    pub mod variation { pub use crate::system::variation::*; }
    pub mod virtual_time { pub use crate::system::virtual_time::*; }
}
pub mod text { pub use crate::text::*; }
pub mod workload { pub use crate::workload::*; }
