//! Parsers for the notations that several formats share: JSON and EDN.

pub(crate) mod edn;
pub mod exact_json;
pub(crate) mod json;
pub(crate) mod syntax;
