//! The parts of the manual that need the feature `schema`. `tests/cli/docs/` tests the rest.

mod generated_schemas;
