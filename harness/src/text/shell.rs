//! Shell quoting for printed commands.

pub use rashomon_checker::text::quote;
