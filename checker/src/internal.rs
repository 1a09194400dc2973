//! What Rashomon's other crates and its tests use, under the paths of its files. Any release may
//! change it.

pub mod collections { pub use crate::collections::*; }
pub mod common { pub use crate::common::*; }
pub mod consistency {
    pub mod check { pub use crate::consistency::check::*; }
    pub mod hierarchy { pub use crate::consistency::hierarchy::*; }
    pub mod objects { pub use crate::consistency::objects::*; }
    pub mod options { pub use crate::consistency::options::*; }
    pub mod result { pub use crate::consistency::result::*; }
    pub mod staleness { pub use crate::consistency::staleness::*; }
}
pub mod engines { pub use crate::engines::*; }
pub mod explain { pub use crate::explain::*; }
pub mod history {
    pub mod error { pub use crate::history::error::*; }
    pub mod event { pub use crate::history::event::*; }
    pub mod formats { pub use crate::history::formats::*; }
    pub mod loading { pub use crate::history::loading::*; }
    pub mod mismatch { pub use crate::history::mismatch::*; }
    pub mod operation { pub use crate::history::operation::*; }
    pub mod pairing { pub use crate::history::pairing::*; }
    pub mod parsing { pub use crate::history::parsing::*; }
    pub mod read { pub use crate::history::read::*; }
    pub mod write { pub use crate::history::write::*; }
}
pub mod linearizability { pub use crate::linearizability::*; }
pub mod model { pub use crate::model::*; }
#[cfg(feature = "stream")]
pub mod online { pub use crate::online::*; }
#[cfg(feature = "program")]
pub mod program { pub use crate::program::*; }
pub mod recorder {
    pub mod saved_violation { pub use crate::recorder::saved_violation::*; }
}
pub mod transactions { pub use crate::transactions::*; }
pub mod verdict {
    pub mod check { pub use crate::verdict::check::*; }
    pub mod counterexample { pub use crate::verdict::counterexample::*; }
    pub mod error { pub use crate::verdict::error::*; }
    pub mod finding { pub use crate::verdict::finding::*; }
    pub mod guarantees { pub use crate::verdict::guarantees::*; }
    pub mod input { pub use crate::verdict::input::*; }
    pub mod outcomes { pub use crate::verdict::outcomes::*; }
    pub mod process_exit { pub use crate::verdict::process_exit::*; }
    pub mod run_markers { pub use crate::verdict::run_markers::*; }
    pub mod spec { pub use crate::verdict::spec::*; }
    #[cfg(feature = "stream")]
    pub mod stream { pub use crate::verdict::stream::*; }
}
pub mod verifier { pub use crate::verifier::*; }
