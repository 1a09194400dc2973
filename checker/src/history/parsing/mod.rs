//! Parsers for the notations that several formats share: JSON, EDN, CSV and timestamps.

pub(crate) mod csv_table;
pub(crate) mod edn;
pub(crate) mod json;
pub(crate) mod records;
pub(crate) mod syntax;
pub(crate) mod time;
pub(crate) mod whole_text;
