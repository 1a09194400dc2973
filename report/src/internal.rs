//! What Rashomon's other crates and its tests use, under the paths of its files. Any release may
//! change it.

pub mod comparison { pub use crate::comparison::*; }
pub mod document { pub use crate::document::*; }
pub mod glossary { pub use crate::glossary::*; }
pub mod run { pub use crate::run::*; }
pub mod summary { pub use crate::summary::*; }
